//! Clients that put, swap and read keys. Every request is recorded in the history before it is sent.
//!
//! A write is a transaction that also creates a key of its own under [`WRITTEN`], so that the servers can list after the run every
//! write that they have kept.

use std::rc::Rc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::StatusCode;
use serde_json::{Value, json};
use uwasa_sim_engine::fact::{self, Answered, CallKind, CallResult, KvOperation, ServerFact};
use uwasa_sim_scenario::{Clients, Nanos, ReadMode, Verb};

use super::http::{Api, mode_parameter};
use crate::cluster::Cluster;
use crate::history::{ABSENT, Action, Call, DAMAGED, Outcome};

pub(super) const KEYS: &str = "sim/keys";
pub(super) const WRITTEN: &str = "sim/written/";

/// A key's name in a scenario may be anything, such as `../a`, so its position names it.
pub(super) fn stored_key(key: u32) -> String {
    format!("{KEYS}/{key}")
}

/// What a read has found.
#[derive(Clone, Copy)]
struct Row {
    /// The client hands the modify index back in a compare-and-set. No check believes it.
    index: u64,
    value: u64,
}

/// One client, and the key of its current operation.
struct KeyUser {
    api: Api,
    client: u32,
    key: u32,
    /// The bytes that `value_size` adds to its values.
    padding: usize,
}

pub(super) async fn run(api: Api, client: u32, group: Clients) {
    let (cluster, host) = (Rc::clone(&api.cluster), api.host);
    let mut user = KeyUser { api, client, key: 0, padding: padding(&cluster, client) };
    cluster.sleep_until(group.at).await;
    while cluster.now() < group.until.min(cluster.scenario().duration) {
        let (key, began) = (group.keys[cluster.rng().index(group.keys.len())], cluster.now());
        user.key = key;
        let (kind, result) = user.operate(&group).await;
        let call = |result| ServerFact::Call(fact::Call::new(client, key, kind, began, result));
        cluster.emit(host, call(result.as_ref().map_or_else(Clone::clone, |_| CallResult::Ok)));
        match result {
            // Only the metrics read this fact, and they need no log index.
            Ok(Some((value, deed))) => cluster
                .emit(host, ServerFact::Answered(Answered { began, key, index: 0, value, deed })),
            Ok(None) => {}
            Err(_) => cluster.emit(host, ServerFact::Silent { writes: kind == CallKind::Write }),
        }
        cluster.pause(group.every).await;
        cluster.unpaused(host).await;
    }
}

fn padding(cluster: &Cluster, client: u32) -> usize {
    let servers = cluster.servers();
    let mut groups =
        servers.clients.iter().enumerate().flat_map(|(group, it)| it.on.iter().map(move |_| group));
    groups.nth(client as usize).map_or(0, |group| servers.loads.of_clients(group).padding)
}

fn encode(value: u64, padding: usize) -> String {
    STANDARD.encode([&value.to_le_bytes()[..], &vec![0; padding]].concat())
}

/// The value in an entry of the KV API. It is [`DAMAGED`] unless a client has written exactly those bytes.
pub(super) fn value_of(cluster: &Cluster, entry: &Value) -> u64 {
    decode(entry, &cluster.paddings.borrow())
}

fn decode(entry: &Value, paddings: &[usize]) -> u64 {
    let written = || {
        let bytes = STANDARD.decode(entry["Value"].as_str()?).ok()?;
        let (value, rest) =
            bytes.split_first_chunk().map(|(it, rest)| (u64::from_le_bytes(*it), rest))?;
        let padding = *paddings.get(usize::try_from(value).ok()?.checked_sub(1)?)?;
        (rest.len() == padding && rest.iter().all(|it| *it == 0)).then_some(value)
    };
    if entry.is_null() { ABSENT } else { written().unwrap_or(DAMAGED) }
}

impl KeyUser {
    /// The result is the value that was written or read, and `None` if a swap has lost its race.
    async fn operate(
        &mut self,
        group: &Clients,
    ) -> (CallKind, Result<Option<(u64, KvOperation)>, CallResult>) {
        if let Verb::Read { mode, strict } = group.verb {
            let (kind, deed) = if mode == ReadMode::Stale {
                (CallKind::StaleRead, KvOperation::ReadStale)
            } else {
                (CallKind::Read, KvOperation::Read)
            };
            let action =
                if mode == ReadMode::Stale && !strict { Action::StaleRead } else { Action::Read };
            return (
                kind,
                self.read(mode, action, group.timeout).await.map(|row| Some((row.value, deed))),
            );
        }
        let ends = self.api.cluster.now() + group.timeout;
        let result = async {
            let before = match group.verb {
                Verb::Swap => {
                    Some(self.read(ReadMode::Default, Action::Read, group.timeout).await?)
                }
                Verb::Put | Verb::Read { .. } | Verb::Lock { .. } => None,
            };
            let value = self.write(before, ends.saturating_sub(self.api.cluster.now())).await?;
            let deed = before.map_or(KvOperation::Put, |it| KvOperation::Swap { after: it.index });
            Ok(value.map(|value| (value, deed)))
        };
        (CallKind::Write, result.await)
    }

    /// Records the start of a call, and returns its position. If the host loses power, the outcome stays unknown.
    fn begin(&self, action: Action) -> usize {
        let (Self { client, key, .. }, Api { cluster, host, .. }) = (self, &self.api);
        let mut calls = cluster.calls.borrow_mut();
        calls.push(Call {
            client: *client,
            host: *host,
            key: *key,
            action,
            outcome: Outcome::Unknown,
            began: cluster.now(),
            ended: None,
        });
        calls.len() - 1
    }

    fn end(&self, position: usize, action: Action, outcome: Outcome) {
        let call = &mut self.api.cluster.calls.borrow_mut()[position];
        *call = Call { action, outcome, ended: Some(self.api.cluster.now()), ..*call };
    }

    async fn read(
        &mut self,
        mode: ReadMode,
        action: fn(u64) -> Action,
        timeout: Nanos,
    ) -> Result<Row, CallResult> {
        let position = self.begin(action(ABSENT));
        let found = self
            .api
            .get(&format!("/v1/kv/{}?{}", stored_key(self.key), mode_parameter(mode)), timeout)
            .await;
        let row = found.map(|it| Row {
            index: it[0]["ModifyIndex"].as_u64().unwrap_or(0),
            value: value_of(&self.api.cluster, &it[0]),
        });
        match row {
            Ok(row) => self.end(position, action(row.value), Outcome::Done),
            Err(_) => self.end(position, action(ABSENT), Outcome::Unknown),
        }
        row
    }

    /// With `before`, it writes only if the key has not changed since that read.
    async fn write(
        &mut self,
        before: Option<Row>,
        timeout: Nanos,
    ) -> Result<Option<u64>, CallResult> {
        self.api.cluster.paddings.borrow_mut().push(self.padding);
        let value = self.api.cluster.paddings.borrow().len() as u64;
        let (verb, index, action) = match before {
            Some(row) => ("cas", row.index, Action::Swap { from: row.value, to: value }),
            None => ("set", 0, Action::Put(value)),
        };
        let body = json!([
            {"KV": {"Verb": verb, "Key": stored_key(self.key), "Value": encode(value, self.padding), "Index": index}},
            {"KV": {"Verb": "set", "Key": format!("{WRITTEN}{value}"), "Value": encode(value, 0)}},
        ]);
        let position = self.begin(action);
        let response = self.api.call("PUT", "/v1/txn", body.to_string().into(), timeout).await;
        let outcome = match response.as_ref().map(|it| it.status) {
            Ok(StatusCode::OK) => Outcome::Done,
            // The API's only promise that a transaction was rolled back. After any other error it may still be committed.
            Ok(StatusCode::CONFLICT) => Outcome::Refused,
            // The refusal of a compare-and-set would also claim that the key has changed.
            Err(_) if !self.api.has_sent && before.is_none() => Outcome::Refused,
            Ok(_) | Err(_) => Outcome::Unknown,
        };
        self.end(position, action, outcome);
        match (outcome, response?) {
            (Outcome::Done, _) => Ok(Some(value)),
            (Outcome::Refused, _) if before.is_some() => Ok(None),
            (_, response) => Err(response.error()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_bytes_of_a_write_count_as_its_value() {
        let read = |text: String| decode(&json!({ "Value": text }), &[0, 3]);
        assert_eq!(
            [read(encode(1, 0)), read(encode(2, 3)), decode(&Value::Null, &[])],
            [1, 2, ABSENT]
        );
        let flipped = STANDARD.encode([2, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0]);
        for damaged in
            [encode(2, 2), encode(3, 0), encode(0, 0), flipped, String::new(), "!".into()]
        {
            assert_eq!(read(damaged), DAMAGED);
        }
    }
}
