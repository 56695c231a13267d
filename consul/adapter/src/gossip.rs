//! What a server does in its gossip pools for a client: user events, keyring operations and WAN coordinates.

use serde_json::Value as Json;
use uwasa_consul_core::agent::keyring::{KeyOp, KeyringResult, Pool, PoolReport};
use uwasa_consul_core::store::restore::consul::object::{Object, map};
use uwasa_consul_core::store::restore::consul::to_json;

use crate::caller::Adapter;
use crate::error::Error;
use crate::{json, wire};

/// A user event as Consul's agents gossip it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// A UUID.
    pub id: String,
    /// The user's bytes.
    pub payload: Vec<u8>,
    /// The expressions for node, service and tag.
    pub filters: [String; 3],
}

const FILTERS: [&str; 3] = ["nf", "sf", "tf"];

impl Event {
    /// `None` if the bytes are no such event.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let read = |it: Object<'_>| Self {
            id: it.text("ID"),
            payload: it.bytes("p").into(),
            filters: FILTERS.map(|name| it.text(name)),
        };
        Object::read(&wire::decode(&mut bytes).ok()?, read).ok()
    }

    pub(crate) fn encode(&self, name: &str) -> Vec<u8> {
        let filters = FILTERS.into_iter().zip(self.filters.iter().map(|it| (**it).into()));
        let fields = [
            ("ID", (*self.id).into()),
            ("n", name.into()),
            ("p", self.payload[..].into()),
            ("v", 1.into()),
        ];
        let mut bytes = Vec::new();
        wire::encode(
            &map(fields.into_iter().chain(filters).filter(|it| !json::is_unset(&it.1))),
            &mut bytes,
        );
        bytes
    }
}

/// Fires an event in a datacenter; an empty name means the own one.
///
/// # Errors
/// The server has refused it, or its outcome is unknown.
pub async fn fire(
    adapter: &Adapter,
    datacenter: &str,
    token: &str,
    name: &str,
    event: &Event,
) -> Result<(), Error> {
    let fields = vec![("Name", name.into()), ("Payload", event.encode(name).into())];
    adapter.caller(datacenter, token).stale(None).call("Internal.EventFire", fields).await.map(drop)
}

/// Runs a keyring operation in all pools.
///
/// # Errors
/// The server has refused it, or its outcome is unknown.
pub async fn keyring(adapter: &Adapter, token: &str, op: &KeyOp) -> Result<KeyringResult, Error> {
    let (verb, key) = match op {
        KeyOp::List => ("list", ""),
        KeyOp::Install(key) => ("install", &**key),
        KeyOp::Use(key) => ("use", &**key),
        KeyOp::Remove(key) => ("remove", &**key),
    };
    let fields = vec![("Operation", verb.into()), ("Key", key.into())];
    let answer = adapter.caller("", token).call("Internal.KeyringOperation", fields).await?;
    let (mut reports, mut errors) = (Vec::new(), Vec::new());
    answer.each("Responses", &mut |it| {
        let pool = if it.is("WAN") { Pool::Wan } else { Pool::Lan(it.text("Datacenter")) };
        if !it.text("Error").is_empty() {
            errors.push(format!("{pool} error: {}", it.text("Error")));
            errors.extend(
                it.text_map("Messages").iter().map(|(node, text)| format!("{node}: {text}")),
            );
        }
        let counts = |name| {
            let counts = it.object_or_empty(name).fields().iter();
            counts
                .filter_map(|(key, count)| {
                    Some((to_json(key).as_str()?.into(), count.as_u64()?.try_into().ok()?))
                })
                .collect()
        };
        let mut report = PoolReport::default();
        (report.keys, report.primary_keys) = (counts("Keys"), counts("PrimaryKeys"));
        report.nodes = it.natural("NumNodes").try_into().unwrap_or(u32::MAX);
        reports.push((pool, report));
    })?;
    Ok(if errors.is_empty() { Ok(reports) } else { Err(errors) })
}

/// The body of `/v1/coordinate/datacenters`.
///
/// # Errors
/// The call has failed.
pub async fn wan_coordinates(adapter: &Adapter) -> Result<Json, Error> {
    let answer = adapter.caller("", "").call("Coordinate.ListDatacenters", Vec::new()).await?;
    Ok(json::list(to_json(&answer.whole()?)).into())
}
