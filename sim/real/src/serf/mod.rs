//! Drives an agent that has Serf's RPC: follows its events, answers its queries, and gives it the scenario's work.

mod rpc;
mod work;

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use bytes::Bytes;
use rmpv::Value;
use tokio::sync::mpsc;
use uwasa_core::event::UserEvent;
use uwasa_sim_scenario::{Answer, NodeIndex, WorkKind};

use crate::cluster::{Cluster, Event};
use crate::journal::Fact;
use rpc::{Connection, bytes, object, text};
pub(crate) use work::work;

/// Subscribes to the events and queries of an agent that has just started.
pub(crate) async fn attach(cluster: &Rc<Cluster>, host: NodeIndex) -> io::Result<()> {
    let (mut stream, events) =
        (Connection::open(cluster, host).await?, Connection::open(cluster, host).await?);
    stream.call("stream", object([("Type", "user,query".into())])).await?;
    let (sender, queue) = mpsc::unbounded_channel();
    let (one, other, mut it) = (Rc::clone(cluster), Rc::clone(cluster), cluster.host(host));
    it.events = Some(sender);
    it.agent_tasks.spawn_local(async move { _ = follow(&one, host, stream).await });
    it.agent_tasks.spawn_local(async move { _ = send_events(&other, host, events, queue).await });
    Ok(())
}

async fn follow(cluster: &Cluster, host: NodeIndex, mut stream: Connection) -> io::Result<()> {
    loop {
        let record = stream.receive().await?;
        let (name, payload) = (text(&record, "Name"), bytes(&record, "Payload"));
        let (kind, ltime) = (bytes(&record, "Event"), record["LTime"].as_u64().unwrap_or(0));
        if kind == b"user" {
            let (payload, coalesce) =
                (Bytes::copy_from_slice(payload), record["Coalesce"].as_bool() == Some(true));
            let event = UserEvent { ltime, name: name.into(), payload, coalesce };
            cluster.journal.add(host, Fact::EventDelivered(event));
        } else if kind == b"query" {
            let answer = answer(cluster, host, &name, payload);
            cluster
                .journal
                .add(host, Fact::QueryDelivered { ltime, name, payload: payload.to_vec() });
            if let Some(answer) = answer {
                let body =
                    object([("ID", record["ID"].clone()), ("Payload", answer.into_bytes().into())]);
                stream.send("respond", body).await?;
            }
        }
    }
}

/// What the scenario has a host answer to the latest query with this name and payload.
fn answer(cluster: &Cluster, host: NodeIndex, name: &str, payload: &[u8]) -> Option<String> {
    let query = cluster.queries.borrow().iter().rev().find_map(|work| {
        let WorkKind::Query(query) = &cluster.scenario().workload[*work as usize].kind else {
            return None;
        };
        (query.name == name && query.payload == payload).then_some(query)
    })?;
    match &query.answer {
        Answer::Name => Some(cluster.name(host).to_owned()),
        Answer::Text(text) => Some(text.clone()),
        Answer::Silence => None,
    }
}

/// The events of a host share one connection, which keeps their order.
async fn send_events(
    cluster: &Cluster,
    host: NodeIndex,
    mut connection: Connection,
    mut queue: mpsc::UnboundedReceiver<Event>,
) -> io::Result<()> {
    while let Some((name, payload, coalesce)) = queue.recv().await {
        let body = object([
            ("Name", name.into()),
            ("Payload", payload.into()),
            ("Coalesce", coalesce.into()),
        ]);
        note_refusal(cluster, host, "an event", connection.call("event", body).await);
    }
    Ok(())
}

/// Other errors mean that the agent has ended, which is reported elsewhere.
fn note_refusal(cluster: &Cluster, host: NodeIndex, what: &str, result: io::Result<()>) {
    if let Some(error) = result.err().filter(|it| it.kind() == io::ErrorKind::Other) {
        cluster.note(host, &format!("refused {what}: {}", error.to_string().replace('\n', " ")));
    }
}

/// An agent serves the requests of a connection in order, so each slow one gets its own.
async fn command(cluster: &Cluster, host: NodeIndex, name: &str, body: Value) {
    let result = async { Connection::open(cluster, host).await?.call(name, body).await };
    note_refusal(cluster, host, name, result.await);
}

/// Returns whether a seed has answered.
pub(crate) async fn join(
    cluster: &Cluster,
    host: NodeIndex,
    seeds: &[SocketAddr],
    replays: bool,
) -> bool {
    let Ok(mut connection) = Connection::open(cluster, host).await else { return false };
    let seeds = Value::Array(seeds.iter().map(|it| it.to_string().into()).collect());
    // The count follows also after an error, which one silent seed is enough for.
    let _some_are_silent =
        connection.call("join", object([("Existing", seeds), ("Replay", replays.into())])).await;
    connection.receive().await.is_ok_and(|it| it["Num"].as_u64() > Some(0))
}

pub(crate) async fn leave(cluster: &Cluster, host: NodeIndex) {
    command(cluster, host, "leave", Value::Nil).await;
}
