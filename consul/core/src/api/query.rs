//! Prepared queries: the rules for a definition, its JSON form, and its execution.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;
use uwasa_core::duration;
use uwasa_core::rng::Rng;

use super::health::HealthShape;
use super::read::Viewer;
use super::repeats::Repeats;
use super::shape::given;
use super::{Body, Consistency, Error, Format, Selection};
use crate::acl::{Authorizer, Denied, HIDDEN, Resource};
use crate::entry::{PreparedQuery, QueryOptions};
use crate::filter::schema;
use crate::json::Lazy;
use crate::query::{self, Failover, Instance, ResolveError, Resolved, Source, TemplateError};
use crate::store::{QueryRow, Scope, Store};

/// The only type of template.
pub(crate) const PREFIX_MATCH: &str = "name_prefix_match";
/// Longest name that is looked up, in bytes: a template copies it into every interpolation.
const NAME_BYTES_MAX: usize = 1_024;

/// Why a well-formed definition is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidQuery {
    #[error("Must provide a Service name to query")]
    NoService,
    #[error("ID {0:?} must be empty when creating a query, and that of the path when updating one")]
    Id(String),
    #[error("Bad DNS TTL '{0}': {1}")]
    Ttl(String, String),
    #[error("Bad Failover.NearestN {0}: it must not be negative")]
    Nearest(i64),
    #[error("Bad Template.Type {0:?}: the only type is {PREFIX_MATCH}")]
    TemplateType(String),
    #[error("Template.Regexp and Template.RemoveEmptyTags need Template.Type {PREFIX_MATCH}")]
    NoTemplateType,
    #[error(
        "Bad Token '{HIDDEN}': the definition was read without acl = \"write\"; give the secret, or leave Token out"
    )]
    HiddenToken,
    #[error(transparent)]
    Template(#[from] TemplateError),
}

impl From<InvalidQuery> for Error {
    fn from(why: InvalidQuery) -> Self {
        Self::Invalid(format!("Invalid prepared query: {why}"))
    }
}

/// Checks a definition before it is stored.
pub(crate) fn check_query(
    query: &PreparedQuery,
    options: &QueryOptions,
) -> Result<(), InvalidQuery> {
    if query.service.is_empty() {
        return Err(InvalidQuery::NoService);
    }
    if options.token == HIDDEN {
        return Err(InvalidQuery::HiddenToken);
    }
    if query.nearest < 0 {
        return Err(InvalidQuery::Nearest(query.nearest));
    }
    if !query.ttl.is_empty() {
        let bad = |why| InvalidQuery::Ttl(query.ttl.clone(), why);
        if duration::parse(&query.ttl).map_err(bad)? < 0 {
            return Err(bad("it must not be negative".to_owned()));
        }
    }
    if options.is_template {
        Ok(query::validate_template(query, options)?)
    } else if options.regexp.is_empty() && !options.remove_empty_tags {
        Ok(())
    } else {
        Err(InvalidQuery::NoTemplateType)
    }
}

/// A query with the indexes of `row`.
fn shape(
    row: &QueryRow,
    query: &PreparedQuery,
    options: &QueryOptions,
    caller: &Authorizer,
) -> Value {
    let shows_token = options.token.is_empty() || caller.allows(Resource::Acl.write(""));
    let listed = |texts: &[String]| if texts.is_empty() { Value::Null } else { json!(texts) };
    json!({
        "ID": query.id.to_string(),
        "Name": query.name,
        "Session": query.session,
        "Token": if shows_token { &options.token } else { HIDDEN },
        "Template": {
            "Type": if options.is_template { PREFIX_MATCH } else { "" },
            "Regexp": options.regexp,
            "RemoveEmptyTags": options.remove_empty_tags,
        },
        "Service": {
            "Service": query.service,
            "Failover": {"NearestN": query.nearest, "Datacenters": listed(&query.datacenters)},
            "OnlyPassing": query.only_passing,
            "IgnoreCheckIDs": listed(&options.ignore_check_ids),
            "Near": query.near,
            "Tags": listed(&query.tags),
            "NodeMeta": given(&query.node_meta),
            "ServiceMeta": given(&query.service_meta),
            "Connect": false,
        },
        "DNS": {"TTL": query.ttl},
        "CreateIndex": row.create_index,
        "ModifyIndex": row.modify_index,
    })
}

fn stored(store: &Store, row: &QueryRow, caller: &Authorizer) -> Value {
    let none = QueryOptions::default();
    shape(row, &row.query, store.queries().options(row.query.id).unwrap_or(&none), caller)
}

fn unresolved(error: ResolveError) -> Error {
    match error {
        ResolveError::NotFound => Error::NotFound(error.to_string()),
        ResolveError::TemplateById => Error::Invalid(error.to_string()),
    }
}

/// Judges a read of one query's definition.
pub(super) fn require_read(store: &Store, id: Uuid, caller: &Authorizer) -> Result<(), Denied> {
    let name = store.query_name(id).filter(|_| !caller.allows(Resource::Acl.write("")));
    name.map_or(Ok(()), |name| caller.require_stored(Resource::Query.read(name)))
}

pub(super) fn all(
    store: &Store,
    format: Format<'_>,
    (caller, is_filtered): Viewer<'_>,
) -> Result<Body, Error> {
    let sees_all = caller.allows(Resource::Acl.write(""));
    let is_visible = |row: &&QueryRow| {
        let name = store.query_name(row.query.id);
        let is_visible =
            sees_all || name.is_some_and(|name| caller.allows(Resource::Query.read(name)));
        *is_filtered |= !is_visible && name.is_some();
        is_visible
    };
    let rows = store.queries().all().filter(is_visible);
    format.large_json(&rows.map(|row| stored(store, row, caller)).collect::<Vec<_>>())
}

pub(super) fn one(
    store: &Store,
    id: Uuid,
    caller: &Authorizer,
    format: Format<'_>,
) -> Result<Body, Error> {
    let row = store.queries().get(id).ok_or_else(|| unresolved(ResolveError::NotFound))?;
    Ok(format.json(&[stored(store, row, caller)]))
}

pub(crate) fn resolve<'a>(store: &'a Store, name: &str) -> Result<Resolved<'a>, Error> {
    if name.len() > NAME_BYTES_MAX && store.queries().named(name).is_none() {
        let why = format!("the name of the query is longer than {NAME_BYTES_MAX} bytes");
        return Err(Error::Invalid(why));
    }
    query::resolve(store, name).map_err(unresolved)
}

/// Adds the fields that Consul adds here. The headers have the real values.
fn with_query_meta(mut answer: Value, consistency: Consistency) -> Value {
    answer["Index"] = json!(0);
    answer["LastContact"] = json!(0);
    answer["KnownLeader"] = json!(true);
    answer["ConsistencyLevel"] = json!(consistency.as_str());
    answer
}

/// The result of a prepared query.
#[derive(Serialize)]
struct Executed<Nodes> {
    #[serde(flatten)]
    rest: Value,
    #[serde(rename = "Nodes")]
    nodes: Nodes,
}

pub(super) fn explain(
    store: &Store,
    name: &str,
    consistency: Consistency,
    caller: &Authorizer,
    format: Format<'_>,
) -> Result<Body, Error> {
    let Resolved { row, query, options } = resolve(store, name)?;
    let answer = json!({"Query": shape(row, &query, &options, caller)});
    Ok(format.json(&with_query_meta(answer, consistency)))
}

/// A request to run a prepared query.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Execution {
    /// The name or id of the query.
    pub name: String,
    /// Most instances in the reply.
    pub limit: Option<usize>,
    /// Its `near` overrides that of the query, and may be `_agent` or `_ip`.
    pub selection: Selection,
    /// The node name of the agent that was asked.
    pub agent: String,
    /// The address of its client.
    pub source_ip: Option<IpAddr>,
    /// Seeds the order of the instances.
    pub seed: Uuid,
    /// The query, if it has failed over from the datacenter that stores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<Box<Failover>>,
}

impl Execution {
    /// The instances of a query that the request's tags and node metadata leave.
    pub(crate) fn instances<'a>(
        &self,
        store: &'a Store,
        query: &PreparedQuery,
        options: &QueryOptions,
    ) -> Vec<Instance<'a>> {
        let mut found = query::execute(store, query, &options.ignore_check_ids).instances;
        found.retain(|one| {
            self.selection.fits_node(one.node) && self.selection.fits_service(&one.row.service)
        });
        found
    }

    pub(super) fn run(
        &self,
        store: &Store,
        consistency: Consistency,
        format: Format<'_>,
        (caller, is_filtered): Viewer<'_>,
    ) -> Result<Body, Error> {
        let Self { name, limit, selection, agent, source_ip, .. } = self;
        let Failover { query, options, count } = match &self.failover {
            Some(failover) => (**failover).clone(),
            None => resolve(store, name).map(|Resolved { query, options, .. }| Failover {
                query,
                options,
                count: 0,
            })?,
        };
        let (mut found, viewer) =
            (self.instances(store, &query, &options), caller.within(&[Scope::Catalog]));
        if !viewer.is_open() {
            let hidden = store.services().named(&query.service).filter(|row| {
                !(viewer.allows(Resource::Service.read(&row.service.name))
                    && store.shows_node(&row.node, viewer))
            });
            let hidden: Vec<_> = hidden.map(|row| (&row.node, &row.service.id)).collect();
            found
                .retain(|one| hidden.binary_search(&(&one.row.node, &one.row.service.id)).is_err());
            *is_filtered |= !hidden.is_empty();
        }
        let mut seed = [0; 32];
        seed[..16].copy_from_slice(self.seed.as_bytes());
        Rng::from_seed(seed).shuffle(&mut found);
        let near = selection.near.as_ref().unwrap_or(&query.near);
        query::sort_by_distance(store, &mut found, near, Source::new(agent, *source_ip));
        let limit = limit.unwrap_or(usize::MAX);
        if selection.filter.is_none() {
            found.truncate(limit);
        }
        let mut repeats = Repeats::new(store);
        found.iter().try_for_each(|one| repeats.health(one.node, one.row))?;
        let shape = |&(node, row): &_| HealthShape::bare(store, (node, row), format);
        let found = selection.select(
            &schema::HEALTH,
            found.iter().map(|one| (one.node, one.row)),
            limit,
            shape,
        )?;
        let rest = json!({
            "Service": query.service, "DNS": {"TTL": query.ttl}, "Datacenter": format.datacenter, "Failovers": count,
        });
        let nodes = Lazy(|| found.iter().map(shape));
        format.large_json(&Executed { rest: with_query_meta(rest, consistency), nodes })
    }
}
