//! The `[[work]]` of a gossip scenario, as requests to its agents.

use std::io;
use std::rc::Rc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rmpv::Value;
use uwasa_core::tags::Tags;
use uwasa_sim_base::{NodeSet, nanos_text};
use uwasa_sim_engine::fact::HostState;
use uwasa_sim_scenario::{KeyVerb, NodeIndex, Query, WorkKind};

use super::rpc::{Connection, bytes, object, text};
use super::{command, join, note_refusal};
use crate::cluster::Cluster;
use crate::journal::Fact;

/// Issues the work at this position. The conductor handles leaves itself.
pub(crate) fn work(cluster: &Rc<Cluster>, index: u32) {
    let scenario = cluster.scenario();
    let is_flagged = scenario.workload[index as usize].is_flagged;
    match &scenario.workload[index as usize].kind {
        WorkKind::Event { from, name, payload } => {
            let Some(host) = actor(cluster, *from, &format!("event `{name}`")) else { return };
            // A real agent always has a coalescer, and a scenario can switch that of its nodes off.
            let is_coalesced = is_flagged && scenario.has_coalescer();
            let issued =
                Fact::EventIssued { name: name.clone(), payload: payload.clone(), is_coalesced };
            cluster.journal.add(host, issued);
            let event = (name.clone(), payload.clone(), is_coalesced);
            spawn(cluster, host, async move |cluster| {
                cluster.host(host).events.iter().for_each(|it| _ = it.send(event.clone()))
            });
        }
        WorkKind::Query(query) => ask(cluster, index, query),
        WorkKind::Join { nodes, seeds } => {
            for &host in nodes {
                let seeds = Vec::from_iter(
                    seeds.iter().filter(|it| **it != host).map(|it| cluster.addr(*it)),
                );
                spawn(cluster, host, async move |cluster| {
                    if !join(cluster, host, &seeds, is_flagged).await {
                        cluster.note(host, "could not join any seed");
                    }
                });
            }
        }
        WorkKind::SetTags { nodes, tags } => {
            nodes.iter().for_each(|host| set_tags(cluster, *host, tags))
        }
        WorkKind::Keys { from, verb, key, .. } => {
            let Some(host) = actor(cluster, *from, "a key operation") else { return };
            let body = object([("Key", STANDARD.encode(key).into())]);
            let (name, body) = match verb {
                KeyVerb::Install => ("install-key", body),
                KeyVerb::Use => ("use-key", body),
                KeyVerb::Remove => ("remove-key", body),
                KeyVerb::List => ("list-keys", Value::Nil),
            };
            spawn(cluster, host, async move |cluster| command(cluster, host, name, body).await);
        }
        WorkKind::ForceLeave { from, node, prune } => {
            let Some(host) = actor(cluster, *from, "force_leave") else { return };
            cluster.journal.add(host, Fact::Disturbed);
            let body = object([("Node", cluster.name(*node).into()), ("Prune", (*prune).into())]);
            spawn(cluster, host, async move |cluster| {
                command(cluster, host, "force-leave", body).await
            });
        }
        WorkKind::Leave { .. } => unreachable!("the conductor handles leaves"),
    }
}

/// Runs a request as soon as the host's agent answers, unless that ends first.
fn spawn(cluster: &Rc<Cluster>, host: NodeIndex, request: impl AsyncFnOnce(&Cluster) + 'static) {
    let own = Rc::clone(cluster);
    if cluster.is_up(host) {
        cluster.host(host).agent_tasks.spawn_local(async move {
            own.ready(host).await;
            request(&own).await;
        });
    }
}

/// The host that the work names, or a live one.
fn actor(cluster: &Cluster, from: Option<NodeIndex>, what: &str) -> Option<NodeIndex> {
    let live = Vec::from_iter(
        cluster.all().filter(|it| cluster.host(*it).is_live && cluster.state(*it) == HostState::Up),
    );
    let host = from.or_else(|| live.get(cluster.rng().index(live.len().max(1))).copied());
    let host = host.filter(|it| cluster.is_up(*it));
    if host.is_none() {
        let (at, who) = (nanos_text(cluster.now()), from.map_or("no node", |it| cluster.name(it)));
        let not = if from.is_some() { "not " } else { "" };
        cluster
            .notes
            .borrow_mut()
            .push(format!("{what} at {at} was not sent: {who} is {not}running."));
    }
    host
}

fn set_tags(cluster: &Rc<Cluster>, host: NodeIndex, tags: &Tags) {
    let before = std::mem::replace(&mut cluster.host(host).tags, tags.clone());
    let removed =
        before.iter().filter(|(name, _)| tags.get(name).is_none()).map(|(name, _)| name.into());
    let set = tags.iter().map(|(name, value)| (name.into(), value.into()));
    let body = object([
        ("Tags", Value::Map(set.collect())),
        ("DeleteTags", Value::Array(removed.collect())),
    ]);
    spawn(cluster, host, async move |cluster| command(cluster, host, "tags", body).await);
}

fn ask(cluster: &Rc<Cluster>, work: u32, query: &Query) {
    let Some(host) = actor(cluster, query.from, &format!("query `{}`", query.name)) else { return };
    let mut audience = NodeSet::new(cluster.all().len());
    for other in cluster.all().filter(|it| query.nodes.is_empty() || query.nodes.contains(it)) {
        let it = cluster.host(other);
        let mut filters = query.tags.iter();
        audience.set(
            other,
            it.is_live
                && filters.all(|tag| {
                    tag.regex.is_match(it.tags.get(&tag.tag).unwrap_or_default().as_bytes())
                }),
        );
    }
    let number = u32::try_from(cluster.queries.borrow().len()).expect("fewer than 2^32 queries");
    cluster.queries.borrow_mut().push(work);
    cluster.journal.add(host, Fact::QueryIssued { work, name: query.name.clone(), audience });
    let nodes = Vec::from_iter(query.nodes.iter().map(|it| cluster.name(*it).into()));
    let body = object([
        ("Name", query.name.as_str().into()),
        ("Payload", query.payload.clone().into()),
        ("FilterNodes", if nodes.is_empty() { Value::Nil } else { Value::Array(nodes) }),
        (
            "FilterTags",
            Value::Map(
                query
                    .tags
                    .iter()
                    .map(|it| (it.tag.as_str().into(), it.regex.as_str().into()))
                    .collect(),
            ),
        ),
        ("RequestAck", query.ack.into()),
        ("RelayFactor", query.relay_factor.into()),
        ("Timeout", query.timeout.into()),
    ]);
    spawn(cluster, host, async move |cluster| {
        let result = collect_replies(cluster, host, number, body).await;
        cluster.journal.add(host, Fact::QueryDone { query: number, is_refused: result.is_err() });
        note_refusal(cluster, host, "a query", result);
    });
}

async fn collect_replies(
    cluster: &Cluster,
    host: NodeIndex,
    query: u32,
    body: Value,
) -> io::Result<()> {
    let mut connection = Connection::open(cluster, host).await?;
    connection.call("query", body).await?;
    loop {
        let record = connection.receive().await?;
        match bytes(&record, "Type") {
            b"done" => return Ok(()),
            kind @ (b"ack" | b"response") => {
                cluster.journal.add(
                    host,
                    Fact::QueryReply { query, from: text(&record, "From"), is_ack: kind == b"ack" },
                );
            }
            _ => {}
        }
    }
}
