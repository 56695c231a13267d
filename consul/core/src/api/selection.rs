//! The parameters that filter and sort a list: `?tag`, `?node-meta`, `?near` and `?filter`.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Body, Error, Format, is_default};
use crate::entry::Service;
use crate::filter::schema::Kind;
use crate::filter::{Budget, Fields, Filter};
use crate::json::Lazy;
use crate::store::{NodeRow, Store};

/// Which rows a list holds, and in which order.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Selection {
    /// Tags that an instance must have.
    #[serde(skip_serializing_if = "is_default")]
    pub tags: BTreeSet<String>,
    /// Metadata that its node must have.
    #[serde(skip_serializing_if = "is_default")]
    pub node_meta: BTreeSet<(String, String)>,
    /// The node by whose round-trip time the rows are sorted.
    #[serde(skip_serializing_if = "is_default")]
    pub near: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<FilterText>,
}

/// The longest filter: what a request target holds.
const FILTER_BYTES_MAX: usize = 64 << 10;

/// A filter expression. It travels as text.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FilterText {
    pub text: String,
    #[serde(skip)]
    compiled: OnceLock<Result<Arc<Filter>, String>>,
}

impl FilterText {
    /// Compiles a filter for rows of this kind; `None` if the text is blank.
    pub(crate) fn parse(text: &str, kind: &Kind) -> Result<Option<Self>, Error> {
        if text.trim().is_empty() {
            return Ok(None);
        }
        let mut filter = Self { text: text.to_owned(), compiled: OnceLock::new() };
        filter.compile(kind)?;
        if text.contains("matches") {
            // Regular expressions take megabytes, which a query must not hold while it blocks.
            filter.compiled.take();
        }
        Ok(Some(filter))
    }

    /// Whether it takes little time for one row.
    pub(super) fn is_cheap(&self) -> bool {
        self.text.len() <= 1_024 && !self.text.contains("matches")
    }

    fn compile(&self, kind: &Kind) -> Result<&Filter, Error> {
        if self.text.len() > FILTER_BYTES_MAX {
            return Err(Error::Invalid(format!(
                "the filter is longer than {FILTER_BYTES_MAX} bytes"
            )));
        }
        let compiled = self.compiled.get_or_init(|| Filter::parse(&self.text, kind).map(Arc::new));
        compiled.as_deref().map_err(|why| Error::Invalid(why.clone()))
    }
}

impl Selection {
    /// Whether it leaves out no row.
    pub(super) fn is_all(&self) -> bool {
        self.tags.is_empty() && self.node_meta.is_empty() && self.filter.is_none()
    }

    pub(super) fn fits_node(&self, row: &NodeRow) -> bool {
        self.node_meta.iter().all(|(key, value)| row.node.meta.get(key) == Some(value))
    }

    pub(super) fn fits_service(&self, service: &Service) -> bool {
        let has = |tag: &String| {
            service.tags.iter().any(|own| own.eq_ignore_ascii_case(tag) && !tag.is_empty())
        };
        self.tags.iter().all(has)
    }

    /// Sorts rows by network distance, those without a coordinate last.
    pub(super) fn sort<T>(&self, store: &Store, rows: &mut [T], node: impl Fn(&T) -> &str) {
        let Some(from) = self.near.as_ref().and_then(|near| store.coordinates().get(near)) else {
            return;
        };
        let distance = |row: &T| {
            let to = store.coordinates().get(node(row));
            to.map_or(i64::MAX, |to| crate::query::distance(&from.coordinate, &to.coordinate))
        };
        rows.sort_by_cached_key(distance);
    }

    /// The first `limit` rows whose shapes, which are of this kind, pass the filter.
    pub(super) fn select<T, S: Serialize + Fields>(
        &self,
        kind: &Kind,
        rows: impl IntoIterator<Item = T>,
        limit: usize,
        shape: impl Fn(&T) -> S,
    ) -> Result<Vec<T>, Error> {
        let Some(filter) = &self.filter else { return Ok(rows.into_iter().take(limit).collect()) };
        let (filter, mut rows) = (filter.compile(kind)?, Vec::from_iter(rows));
        let (mut budget, mut granted, mut passed) = (Budget::default(), 0, Vec::new());
        for (at, row) in rows.iter().enumerate() {
            if passed.len() >= limit {
                break;
            }
            let (before, own) = (budget.clone(), shape(row));
            // Measuring a row costs more than most filters, so its steps are granted only when they are needed.
            let passes = filter.test(&own, &mut budget).or_else(|_| {
                budget = before;
                rows[granted..=at].iter().for_each(|row| budget.grant(&json!(shape(row))));
                granted = at + 1;
                filter.test(&own, &mut budget)
            });
            if passes.map_err(|error| Error::Invalid(error.to_string()))? {
                passed.push(at);
            }
        }
        passed.iter().enumerate().for_each(|(to, from)| rows.swap(to, *from));
        rows.truncate(passed.len());
        Ok(rows)
    }

    /// The list of the shapes that pass the filter.
    pub(super) fn list<T, S: Serialize + Fields>(
        &self,
        kind: &Kind,
        rows: Vec<T>,
        shape: impl Fn(&T) -> S,
        format: Format<'_>,
    ) -> Result<Body, Error> {
        let rows = self.select(kind, rows, usize::MAX, &shape)?;
        format.large_json(&Lazy(|| rows.iter().map(&shape)))
    }
}
