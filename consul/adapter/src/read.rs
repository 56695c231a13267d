//! Reads of the HTTP API. The server selects and sorts the rows, and the agent's own code renders them.

use serde_json::json;
use uuid::Uuid;
use uwasa_consul_core::api::{
    self, Body, Consistency, Format, Query, Read, Reply, Request, Selection,
};
use uwasa_consul_core::store::ORIGIN;
use uwasa_consul_core::store::restore::consul::object::map;
use uwasa_consul_core::store::restore::consul::values::Fields;
use uwasa_consul_core::store::restore::consul::{rows, to_json};

use crate::answer::Answer;
use crate::caller::Caller;
use crate::error::Error;
use crate::rows::{HEALTH, Listing, Rows};
use crate::{acl, json, txn};

pub(crate) async fn run(
    caller: Caller<'_>,
    request: &Request,
    read: &Read,
) -> Result<Reply, Error> {
    let format = Format::of(request, caller.datacenter);
    let (answer, body) = match &read.query {
        Query::Acl(wanted) => Box::pin(acl::read(caller, wanted, format)).await?,
        Query::Transaction(steps) => return Box::pin(txn::run(caller, steps, true, format)).await,
        Query::Keys { prefix, separator } => {
            let fields = vec![("Prefix", prefix[..].into()), ("Seperator", (**separator).into())];
            let answer = caller.call("KVS.ListKeys", fields).await?;
            let keys = json::list(to_json(&answer.field("Keys")?));
            (
                answer,
                if keys.is_empty() && !prefix.is_empty() {
                    Body::Absent
                } else {
                    format.json(&keys)
                },
            )
        }
        Query::Prepared(id) => queries(
            caller.call("PreparedQuery.Get", vec![("QueryID", id.to_string().into())]).await?,
            format,
        )?,
        Query::CaRoots => {
            let answer = caller.call("ConnectCA.Roots", Vec::new()).await?;
            let mut roots = Vec::new();
            answer.each("Roots", &mut |it| roots.push(ca_root(it)))?;
            let (active, domain) = (answer.text("ActiveRootID")?, answer.text("TrustDomain")?);
            (
                answer,
                format
                    .json(&json!({"ActiveRootID": active, "TrustDomain": domain, "Roots": roots})),
            )
        }
        Query::AllPrepared => {
            queries(caller.call("PreparedQuery.List", Vec::new()).await?, format)?
        }
        Query::Explain(name) => {
            let answer = caller
                .call("PreparedQuery.Explain", vec![("QueryIDOrName", (**name).into())])
                .await?;
            let (query, level) = (to_json(&answer.field("Query")?), read.consistency.as_str());
            (answer, format.json(&json!({"Query": query, "Index": 0, "LastContact": 0, "KnownLeader": true, "ConsistencyLevel": level})))
        }
        _ => {
            let (mut rows, mut local) = (Rows::default(), read.clone());
            let answer = fetch(caller, &mut rows, &mut local.query).await?;
            // A prepared query may have failed over.
            let other = answer.text("Datacenter").ok().filter(|it| !it.is_empty());
            let format = other.as_ref().map_or(format, |it| Format::of(request, it));
            let body = local.answer(&rows.0.store(1), format, answer.meta()).result?;
            (answer, body)
        }
    };
    let mut reply = Reply::from(body);
    (reply.read, reply.is_filtered) =
        (Some((answer.index(), answer.meta())), answer.is("ResultsFilteredByACLs"));
    Ok(reply)
}

/// Runs a blocking query that the agent has repeated. Consul's servers would let it wait for an index from before their rebuild
/// or rollback, so the leader is first asked for the current index.
pub(crate) async fn repeat(
    caller: Caller<'_>,
    request: &Request,
    read: &Read,
) -> Result<Reply, Error> {
    let consistency = match caller.consistency {
        Consistency::Stale => Consistency::Leader,
        asked => asked,
    };
    let leader = Caller { consistency, max_stale: None, ..caller.at_once() };
    match run(leader, request, read).await {
        Ok(reply) if reply.read.is_some_and(|(index, _)| index != read.index) => Ok(reply),
        // A stale query needs no leader, and any other gets its error from the second call.
        _ => run(caller, request, read).await,
    }
}

/// Only named fields are passed on, because the row has one for the key.
fn ca_root(it: uwasa_consul_core::store::restore::consul::object::Object<'_>) -> serde_json::Value {
    json!({
        "ID": it.text("ID"), "Name": it.text("Name"), "RootCert": it.text("RootCert"), "Active": it.is("Active"),
        "IntermediateCerts": it.texts("IntermediateCerts"), "PrivateKeyType": it.text("PrivateKeyType"),
        "PrivateKeyBits": it.natural("PrivateKeyBits"), "CreateIndex": it.natural("CreateIndex"), "ModifyIndex": it.natural("ModifyIndex"),
    })
}

fn queries(answer: Answer, format: Format<'_>) -> Result<(Answer, Body), Error> {
    let body = format.json(&json::list(to_json(&answer.field("Queries")?)));
    Ok((answer, body))
}

pub(crate) async fn renew(
    caller: Caller<'_>,
    id: Uuid,
    format: Format<'_>,
) -> Result<Reply, Error> {
    let mut rows = Rows::default();
    let answer = caller.call("Session.Renew", vec![("SessionID", id.to_string().into())]).await?;
    answer.each("Sessions", &mut |it| rows.0.sessions.push(rows::session(it, 0)))?;
    Ok(api::renewed(&rows.0.store(1), id, format))
}

/// Fetches the rows of a query, and leaves in it what is still to be done with them.
async fn fetch(caller: Caller<'_>, rows: &mut Rows, query: &mut Query) -> Result<Answer, Error> {
    let (method, list, argument) = match query {
        Query::Key(key) | Query::Value(key) => {
            ("KVS.Get", "Entries", Some(("Key", key[..].into())))
        }
        Query::Tree(prefix) => ("KVS.List", "Entries", Some(("Key", prefix[..].into()))),
        Query::Session(id) => {
            ("Session.Get", "Sessions", Some(("SessionID", id.to_string().into())))
        }
        Query::NodeSessions(node) => {
            ("Session.NodeSessions", "Sessions", Some(("Node", (**node).into())))
        }
        Query::Sessions => ("Session.List", "Sessions", None),
        Query::Coordinates { node: Some(node), .. } => {
            ("Coordinate.Node", "Coordinates", Some(("Node", (**node).into())))
        }
        Query::Coordinates { node: None, .. } => ("Coordinate.ListNodes", "Coordinates", None),
        Query::Execute(it) => {
            let Selection { tags, node_meta, near, filter } = &mut it.selection;
            let limit =
                it.limit.filter(|_| tags.is_empty() && node_meta.is_empty() && filter.is_none());
            let near = near.take().unwrap_or_default();
            let (answer, query) =
                rows.execute(caller, &it.name, (&near, it.source_ip), limit.unwrap_or(0)).await?;
            it.failover = Some(Box::new(query));
            return Ok(answer);
        }
        _ => return fetch_catalog(caller, rows, query).await,
    };
    let answer = caller.call(method, Vec::from_iter(argument)).await?;
    answer.each(list, &mut |it| match list {
        "Entries" => rows.0.add_key(rows::key(it, 0)),
        "Sessions" => rows.0.sessions.push(rows::session(it, 0)),
        _ => rows.0.coordinates.push(rows::coordinate(it)),
    })?;
    Ok(answer)
}

async fn fetch_catalog(
    caller: Caller<'_>,
    rows: &mut Rows,
    query: &mut Query,
) -> Result<Answer, Error> {
    let (listing, argument, selection) = match query {
        Query::Nodes(selection) => (Listing::Nodes, None, selection),
        Query::Services(selection) if selection.filter.is_none() => {
            (Listing::Names, None, selection)
        }
        // Consul 1.8 ignores the filter of this list.
        Query::Services(_) | Query::NodeSummary | Query::ServiceSummary => {
            return rows.fetch(caller, Listing::Dump, Vec::new()).await;
        }
        Query::Instances { service, selection } => {
            (Listing::Instances, Some(("ServiceName", service)), selection)
        }
        Query::Health { service, selection, .. } => {
            (HEALTH, Some(("ServiceName", service)), selection)
        }
        Query::Node { node, selection } | Query::NodeServices { node, selection } => {
            (Listing::Node, Some(("Node", node)), selection)
        }
        Query::NodeChecks { node, selection } => {
            (Listing::Checks("Health.NodeChecks"), Some(("Node", node)), selection)
        }
        Query::ServiceChecks { service, selection } => {
            (Listing::Checks("Health.ServiceChecks"), Some(("ServiceName", service)), selection)
        }
        Query::Checks { status, selection } => {
            (Listing::Checks("Health.ChecksInState"), Some(("State", status)), selection)
        }
        Query::Summary(_) => return Err(Error::unsupported("the web UI")),
        Query::Proxies | Query::GatewayServices => {
            return Err(Error::unsupported("a list of the service mesh"));
        }
        _ => return Err(Error::unsupported("this report")),
    };
    let mut fields = arguments(caller, selection);
    fields.extend(argument.map(|(name, value)| (name, (**value).into())));
    let answer = rows.fetch(caller, listing, fields).await?;
    **selection = Selection {
        near: selection.near.as_ref().map(|_| ORIGIN.to_owned()),
        ..Selection::default()
    };
    if selection.near.is_some() {
        rows.keep_order();
    }
    Ok(answer)
}

fn arguments(
    caller: Caller<'_>,
    Selection { tags, node_meta, near, filter }: &Selection,
) -> Fields {
    let mut fields = Fields::new();
    if !tags.is_empty() {
        fields.extend([
            ("ServiceTags", tags.iter().map(String::as_str).collect()),
            ("TagFilter", true.into()),
        ]);
    }
    if !node_meta.is_empty() {
        fields.push((
            "NodeMetaFilters",
            map(node_meta.iter().map(|(key, value)| (&**key, (**value).into()))),
        ));
    }
    fields.extend(near.as_ref().map(|node| ("Source", caller.source(node, None))));
    fields.extend(filter.as_ref().map(|it| ("Filter", (*it.text).into())));
    fields
}
