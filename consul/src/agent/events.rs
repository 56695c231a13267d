//! User events: firing them, and the recent ones that this agent has received.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::watch;
use uwasa_agent::event::AgentEvent;
use uwasa_agent::go::base64;
use uwasa_consul_adapter::gossip;
use uwasa_consul_core::acl::{Resource, Secret};
use uwasa_consul_core::agent::{Claim, ClusterError};
use uwasa_consul_core::api::{self, Reply};
use uwasa_consul_core::http::{Event, Response, filtered};
use uwasa_consul_core::local::Local;
use uwasa_core::pattern::TagPattern;

use crate::agent::RunningAgent;
use crate::agent::relay::{self, Call, EVENT_PREFIX, RelayError};

/// The event that announces a command of `consul exec`.
pub(crate) const EXEC_EVENT: &str = "_rexec";
/// How many recent events are kept.
const EVENTS_MAX: usize = 256;

/// The payload of a user event in gossip.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Message {
    #[serde(rename = "i")]
    id: String,
    #[serde(rename = "p", with = "text")]
    payload: Vec<u8>,
    #[serde(rename = "n", default, skip_serializing_if = "String::is_empty")]
    node: String,
    #[serde(rename = "s", default, skip_serializing_if = "String::is_empty")]
    service: String,
    #[serde(rename = "t", default, skip_serializing_if = "String::is_empty")]
    tag: String,
}

/// Bytes as base64.
mod text {
    use serde::{Deserialize as _, Deserializer, Serializer};
    use uwasa_agent::go::base64;

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&base64::encode(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<u8>, D::Error> {
        base64::decode(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

#[derive(Clone, Debug)]
struct Received {
    name: String,
    message: Message,
    ltime: u64,
    /// The index of a list that ends with this event.
    index: u64,
}

/// The payload of an event that the agent acts on itself, and hides from lists and watches.
pub(crate) enum Internal {
    Exec(Vec<u8>),
    Claim(Vec<u8>),
}

/// The recent events that matched this agent.
#[derive(Debug, Default)]
pub(crate) struct Events {
    received: watch::Sender<VecDeque<Received>>,
}

/// The index of an event: the XOR of the halves of its id. Go clients compute it themselves, to wait for what follows an
/// event that they know.
fn index_of(id: &str) -> Option<u64> {
    let (high, low) = uuid::Uuid::try_parse(id).ok()?.as_u64_pair();
    Some(high ^ low)
}

/// The events of this name, oldest first; all for an empty name.
fn named<'a>(
    received: &'a VecDeque<Received>,
    name: &str,
) -> impl DoubleEndedIterator<Item = &'a Received> {
    received.iter().filter(move |event| name.is_empty() || event.name == name)
}

/// The index of a list: that of its last event. It changes, but does not rise.
fn list_index(received: &VecDeque<Received>, name: &str) -> u64 {
    named(received, name).next_back().map_or(1, |event| event.index.max(1))
}

/// Whether an unanchored expression fits one of the texts; an empty one fits all.
fn fits<'a>(expression: &str, mut texts: impl Iterator<Item = &'a str>) -> bool {
    expression.is_empty()
        || TagPattern::new(expression).is_ok_and(|pattern| texts.any(|text| pattern.is_match(text)))
}

fn shape(name: &str, message: &Message, ltime: u64) -> Value {
    let payload = (!message.payload.is_empty()).then(|| base64::encode(&message.payload));
    json!({
        "ID": message.id, "Name": name, "Payload": payload, "NodeFilter": message.node,
        "ServiceFilter": message.service, "TagFilter": message.tag, "Version": 1, "LTime": ltime,
    })
}

/// The gossip name and payload of an event, and the HTTP response for it.
fn outgoing(event: &Event, id: String) -> (String, Bytes, Value) {
    let message = Message {
        id,
        payload: event.payload.to_vec(),
        node: event.node.clone(),
        service: event.service.clone(),
        tag: event.tag.clone(),
    };
    let bytes = serde_json::to_vec(&message).unwrap_or_default();
    (format!("{EVENT_PREFIX}{}", event.name), bytes.into(), shape(&event.name, &message, 0))
}

impl Events {
    /// Records a gossip event if its filters match this agent. An internal event is returned instead.
    pub(crate) fn receive(&self, event: &AgentEvent, local: &Local) -> Option<Internal> {
        let AgentEvent::User { ltime, name, payload, .. } = event else { return None };
        let name = name.strip_prefix(EVENT_PREFIX)?;
        let message = serde_json::from_slice::<Message>(payload).ok().or_else(|| {
            let gossip::Event { id, payload, filters: [node, service, tag] } =
                gossip::Event::decode(payload)?;
            Some(Message { id, payload, node, service, tag })
        });
        let Some((index, message)) =
            message.and_then(|message| Some((index_of(&message.id)?, message)))
        else {
            tracing::warn!(target: "agent", "the payload of event {name:?} cannot be read: it is ignored");
            return None;
        };
        let here = fits(&message.node, std::iter::once(local.node()))
            && (message.service.is_empty()
                || local.services().any(|service| {
                    fits(&message.service, std::iter::once(service.name.as_str()))
                        && (message.tag.is_empty()
                            || fits(&message.tag, service.tags.iter().map(String::as_str)))
                }));
        if !here {
            return None;
        }
        match name {
            EXEC_EVENT => return Some(Internal::Exec(message.payload)),
            Event::CLAIM => return Some(Internal::Claim(message.payload)),
            _ => {}
        }
        self.received.send_modify(|received| {
            received.push_back(Received { name: name.to_owned(), message, ltime: *ltime, index });
            if received.len() > EVENTS_MAX {
                received.pop_front();
            }
        });
        None
    }
}

/// Answers `PUT /v1/event/fire`. An empty `datacenter` means the own one.
pub(crate) async fn fire(
    agent: &RunningAgent,
    datacenter: &str,
    event: &Event,
    token: &Secret,
    pretty: bool,
) -> Response {
    let id = crate::rng::id().to_string();
    let (name, payload, shown) = outgoing(event, id.clone());
    if agent.driver.uses_consul() {
        let fired = fire_at_consul(agent, datacenter, (event, id), token).await;
        return fired.map_or_else(Response::from, |()| Response::json(&shown, pretty));
    }
    let fired = if datacenter.is_empty() {
        broadcast(agent, &name, payload).await
    } else {
        match relay::send(agent, datacenter, &Call::Fire { name, payload }, token).await {
            Err(RelayError::Cluster(ClusterError::Denied(denied))) => return denied.into(),
            sent => sent.unwrap_or_else(|error| Err(error.to_string())),
        }
    };
    fired.map_or_else(|error| Response::text(500, error), |()| Response::json(&shown, pretty))
}

/// Answers `PUT /v1/operator/claim-clients` when the last event of the claim has been broadcast.
pub(crate) async fn claim_clients(agent: &RunningAgent) -> Response {
    let payload = match agent.driver.with(|agent, _| agent.new_claim()) {
        Ok(claim) => claim.encode().into(),
        Err(error) => return Response::text(400, error.to_string()),
    };
    let event = Event { name: Event::CLAIM.to_owned(), payload, ..Event::default() };
    for number in 0..Claim::EVENTS {
        if number > 0 {
            tokio::time::sleep(Claim::INTERVAL).await;
        }
        let (name, payload, _) = outgoing(&event, crate::rng::id().to_string());
        if let Err(error) = broadcast(agent, &name, payload).await {
            return Response::text(500, error);
        }
    }
    tracing::info!(target: "agent", "this server has claimed the waiting clients for its cluster");
    Response::empty(200)
}

/// Consul's agents read only their own format.
async fn fire_at_consul(
    agent: &RunningAgent,
    datacenter: &str,
    (event, id): (&Event, String),
    token: &Secret,
) -> Result<(), api::Error> {
    let link = agent.driver.consul_link(token).await?;
    let filters = [&event.node, &event.service, &event.tag].map(String::clone);
    let encoded = gossip::Event { id, payload: event.payload.to_vec(), filters };
    Ok(gossip::fire(&link.adapter, datacenter, link.token.expose(), &event.name, &encoded).await?)
}

/// Broadcasts an event in the LAN pool.
///
/// # Errors
/// The text for the caller, which may be in another datacenter.
pub(crate) async fn broadcast(
    agent: &RunningAgent,
    name: &str,
    payload: Bytes,
) -> Result<(), String> {
    agent.gossip.lan.send_event(name, payload, false).await.map_err(|error| error.to_string())
}

/// Answers `GET /v1/event/list`. The token is judged when the wait is over.
pub(crate) async fn list(
    agent: &RunningAgent,
    name: &str,
    (index, wait): (u64, Duration),
    token: &Secret,
    pretty: bool,
) -> Response {
    let mut received = agent.events.received.subscribe();
    let changed = received.wait_for(|received| list_index(received, name) != index);
    let _ = tokio::time::timeout(wait, changed).await;
    let caller = match agent.driver.identify(token).await {
        Ok(caller) => caller,
        Err(error) => return Reply::from(&error).into(),
    };
    let received = received.borrow();
    let (events, is_filtered) = filtered(named(&received, name), &caller, |event| {
        caller.allows(Resource::Event.read(&event.name))
    });
    let events: Vec<Value> =
        events.iter().map(|event| shape(&event.name, &event.message, event.ltime)).collect();
    let response = Response::json(&events, pretty).filtered(is_filtered);
    response.with("X-Consul-Index", list_index(&received, name).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_of_an_event_is_the_one_that_consul_gives_it() {
        let recorded = Some(7_645_746_573_301_955_799);
        assert_eq!(index_of("fd3927da-9047-58e4-9722-02257015e433"), recorded);
        assert_eq!(index_of("1"), None);
    }
}
