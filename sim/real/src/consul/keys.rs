//! Clients that put, swap and read keys.
//!
//! A write is a transaction, because only that returns its log index. The transaction also creates a key of its own under
//! [`WRITTEN`], so that the servers can list after the run every write that they have kept.

use std::rc::Rc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::StatusCode;
use serde_json::{Value, json};
use uwasa_core::time::SECOND;
use uwasa_sim_engine::fact::{
    Answered, Call, CallKind, CallResult, CommittedEntry, KvOperation, ServerFact,
};
use uwasa_sim_scenario::{Clients, Nanos, ReadMode, Verb};

use super::http::{Api, mode_parameter};
use crate::cluster::{Cluster, sleep};

const WRITTEN: &str = "sim/written/";
/// How often the servers are asked for that list, once a second.
const LIST_ATTEMPTS: u32 = 60;
const LIST_TIMEOUT: Nanos = 10 * SECOND;

/// The log index and the number of a write; both are 0 for a key that does not exist.
type Row = (u64, u64);

/// A key's name in a scenario may be anything, such as `../a`, so its position names it.
fn stored_key(key: u32) -> String {
    format!("sim/keys/{key}")
}

pub(super) async fn run(mut api: Api, client: u32, group: Clients) {
    let (cluster, host) = (Rc::clone(&api.cluster), api.host);
    cluster.sleep_until(group.at).await;
    while cluster.now() < group.until {
        let (key, began) = (group.keys[cluster.rng().index(group.keys.len())], cluster.now());
        let (kind, result) = operate(&mut api, client, &group, key).await;
        let call = |result| ServerFact::Call(Call::new(client, key, kind, began, result));
        cluster.emit(host, call(result.as_ref().map_or_else(Clone::clone, |_| CallResult::Ok)));
        match result {
            Ok(Some(((index, value), deed))) => cluster
                .emit(host, ServerFact::Answered(Answered { began, key, index, value, deed })),
            Ok(None) => {}
            Err(_) => cluster.emit(host, ServerFact::Silent { writes: kind == CallKind::Write }),
        }
        cluster.pause(group.every).await;
        cluster.unpaused(host).await;
    }
}

/// The result is `None` if a swap has lost its race.
async fn operate(
    api: &mut Api,
    client: u32,
    group: &Clients,
    key: u32,
) -> (CallKind, Result<Option<(Row, KvOperation)>, CallResult>) {
    if let Verb::Read { mode, .. } = group.verb {
        let (kind, deed) = if mode == ReadMode::Stale {
            (CallKind::StaleRead, KvOperation::ReadStale)
        } else {
            (CallKind::Read, KvOperation::Read)
        };
        return (kind, read(api, key, mode, group.timeout).await.map(|row| Some((row, deed))));
    }
    let (ends, padding) = (api.cluster.now() + group.timeout, padding(&api.cluster, client));
    let result = async {
        let after = match group.verb {
            Verb::Swap => Some(read(api, key, ReadMode::Default, group.timeout).await?.0),
            Verb::Put | Verb::Read { .. } | Verb::Lock { .. } => None,
        };
        let row = write(api, (key, padding), after, ends.saturating_sub(api.cluster.now())).await?;
        Ok(row
            .map(|row| (row, after.map_or(KvOperation::Put, |after| KvOperation::Swap { after }))))
    };
    (CallKind::Write, result.await)
}

/// The bytes that `value_size` adds to the values of a client.
fn padding(cluster: &Cluster, client: u32) -> usize {
    let servers = cluster.servers();
    let mut groups =
        servers.clients.iter().enumerate().flat_map(|(group, it)| it.on.iter().map(move |_| group));
    groups.nth(client as usize).map_or(0, |group| servers.loads.of_clients(group).padding)
}

/// A damaged value reads as a number that nobody has written.
fn row(entry: &Value) -> Row {
    let bytes = STANDARD.decode(entry["Value"].as_str().unwrap_or_default()).unwrap_or_default();
    (
        entry["ModifyIndex"].as_u64().unwrap_or(0),
        bytes.first_chunk().map_or(0, |it| u64::from_le_bytes(*it)),
    )
}

async fn read(api: &mut Api, key: u32, mode: ReadMode, timeout: Nanos) -> Result<Row, CallResult> {
    Ok(row(&api
        .get(&format!("/v1/kv/{}?{}", stored_key(key), mode_parameter(mode)), timeout)
        .await?[0]))
}

/// `after`: it writes only if that is the key's modify index.
async fn write(
    api: &mut Api,
    (key, padding): (u32, usize),
    after: Option<u64>,
    timeout: Nanos,
) -> Result<Option<Row>, CallResult> {
    let number = api.cluster.last_value.get() + 1;
    api.cluster.last_value.set(number);
    let value = STANDARD.encode([&number.to_le_bytes()[..], &vec![0; padding]].concat());
    let verb = if after.is_some() { "cas" } else { "set" };
    let body = json!([
        {"KV": {"Verb": verb, "Key": stored_key(key), "Value": value, "Index": after.unwrap_or(0)}},
        {"KV": {"Verb": "set", "Key": format!("{WRITTEN}{number}"), "Value": STANDARD.encode(number.to_le_bytes())}},
    ]);
    let response = api.call("PUT", "/v1/txn", body.to_string().into(), timeout).await?;
    match response.status {
        StatusCode::CONFLICT if after.is_some() => Ok(None),
        StatusCode::OK => Ok(Some((row(&response.json()?["Results"][0]["KV"]).0, number))),
        _ => Err(response.error()),
    }
}

/// Every write that the cluster has now; `None`: it has no leader.
pub(crate) async fn written(cluster: &Rc<Cluster>) -> Option<Vec<CommittedEntry>> {
    for host in (0..cluster.servers().count).cycle().take(LIST_ATTEMPTS as usize) {
        if let Ok(list) = Api::new(cluster, host)
            .get(&format!("/v1/kv/{WRITTEN}?recurse&consistent"), LIST_TIMEOUT)
            .await
        {
            let entry = |(index, value): Row| CommittedEntry {
                index,
                term: 0,
                hash: value,
                value: Some(value),
            };
            return Some(list.as_array().into_iter().flatten().map(row).map(entry).collect());
        }
        sleep(SECOND).await;
    }
    None
}
