//! Whether a batch of changes concerns a blocking query. The query runs on the touched rows alone, before and after.
//!
//! A change concerns a query if it alters the result, or a row that the result stands for. A router waits on a list of checks,
//! services or keys, and reads the details when that returns. So the new port of an instance must end its wait, although no such
//! list shows a port.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use super::{Body, Error, Format, Query, QueryMeta, Read, Selection, catalog, health};
use crate::acl::{Authorizer, RulesId};
use crate::entry;
use crate::store::{CheckRow, Store, Watched};

/// The rows that may be examined for one batch, because Raft waits meanwhile. Further queries wake.
const ROWS_MAX: usize = 8_192;
/// So many bytes of a result cost as much as a row.
const ROW_BYTES: usize = 512;

pub(crate) struct Impact<'a> {
    stores: [&'a Store; 2],
    changes: &'a [Watched],
    datacenter: &'a str,
    excerpts: OnceCell<Option<([Store; 2], usize)>>,
    verdicts: BTreeMap<(Vec<u8>, RulesId), bool>,
    examined: usize,
}

impl<'a> Impact<'a> {
    pub(crate) fn new(stores: [&'a Store; 2], changes: &'a [Watched], datacenter: &'a str) -> Self {
        Self {
            stores,
            changes,
            datacenter,
            excerpts: OnceCell::new(),
            verdicts: BTreeMap::new(),
            examined: 0,
        }
    }

    /// Whether the changes certainly do not concern a query. It is judged with the caller's rights, or a filter could probe hidden rows.
    pub(crate) fn spares(&mut self, read: &Read, caller: &Authorizer) -> bool {
        if self.changes.is_empty() {
            return true;
        }
        if !read.query.may_be_spared(!caller.is_open()) {
            return false;
        }
        let excerpts = self
            .excerpts
            .get_or_init(|| Store::excerpts(self.stores[0], self.stores[1], self.changes));
        let Some((excerpts, rows)) = excerpts else { return false };
        let mut query = Vec::new();
        entry::encode(&read.query, &mut query);
        *self.verdicts.entry((query, caller.rules_id())).or_insert_with(|| {
            self.examined += rows;
            self.examined <= ROWS_MAX && {
                let format = Format::new(self.datacenter, false);
                let [before, after] = excerpts
                    .each_ref()
                    .map(|it| read.answer_as(it, format, QueryMeta::LEADER, caller).result);
                if let Ok(Body::Json(body)) = &after {
                    self.examined += body.len() / ROW_BYTES;
                }
                after.is_ok() && before == after && {
                    let [before, after] =
                        excerpts.each_ref().map(|it| read.query.sources(it, format, caller));
                    after.is_ok() && before == after
                }
            }
        })
    }
}

impl Read {
    /// Whether [`Impact`] examines it for any caller.
    pub(crate) fn is_list(&self) -> bool {
        self.query.may_be_spared(true)
    }
}

/// The modify indexes of the nodes of these checks, and of the instances to which they apply.
fn checked(store: &Store, checks: &[&CheckRow]) -> Vec<u64> {
    let mut indexes = Vec::new();
    for CheckRow { node, check, .. } in checks {
        indexes.extend(store.nodes().get(node).map(|row| row.modify_index));
        if check.service_id.is_empty() {
            indexes.extend(store.services().of_node(node).map(|row| row.modify_index));
        } else {
            indexes.extend(store.services().get(node, &check.service_id).map(|it| it.modify_index));
        }
    }
    indexes
}

impl Query {
    /// The modify indexes of the rows that the result stands for without showing them, as far as the caller may see them.
    #[expect(clippy::wildcard_enum_match_arm, reason = "any other result shows its rows")]
    fn sources(
        &self,
        store: &Store,
        format: Format<'_>,
        caller: &Authorizer,
    ) -> Result<Vec<u64>, Error> {
        let store = &*store.visible(self.authorize(store, caller)?, caller);
        let (checks, selection) = match self {
            Self::Keys { prefix, .. } => {
                return Ok(store.keys().all(prefix).map(|(_, row)| row.modify_index).collect());
            }
            Self::Services(selection) => {
                let mut indexes = Vec::new();
                for (node, row) in catalog::listed_instances(store, selection, format)? {
                    indexes.push(row.modify_index);
                    indexes.extend((!selection.is_all()).then_some(node.modify_index));
                }
                return Ok(indexes);
            }
            Self::NodeChecks { node, selection } => {
                (store.checks().of_node(node).collect(), selection)
            }
            Self::ServiceChecks { service, selection } => {
                (health::of_service(store, service), selection)
            }
            Self::Checks { status, selection } => (health::with_status(store, status), selection),
            _ => return Ok(Vec::new()),
        };
        Ok(checked(store, &health::selected(store, checks, selection)?))
    }

    /// Whether it is a list by node or key that shows less than its topic covers.
    #[expect(clippy::wildcard_enum_match_arm, reason = "a query that is not examined wakes")]
    fn may_be_spared(&self, has_acls: bool) -> bool {
        let is_cheap = |selection: &Selection| {
            selection.near.is_none() && selection.filter.as_ref().is_none_or(|it| it.is_cheap())
        };
        match self {
            Self::Tree(_) | Self::Keys { .. } => has_acls,
            Self::Health { selection, only_passing: false, .. } | Self::Nodes(selection)
                if selection.is_all() =>
            {
                has_acls && is_cheap(selection)
            }
            Self::Nodes(selection)
            | Self::Services(selection)
            | Self::Instances { selection, .. }
            | Self::Node { selection, .. }
            | Self::NodeServices { selection, .. }
            | Self::NodeChecks { selection, .. }
            | Self::ServiceChecks { selection, .. }
            | Self::Checks { selection, .. }
            | Self::Health { selection, .. } => is_cheap(selection),
            _ => false,
        }
    }
}
