//! Watches: blocking queries that are repeated to follow a view of the catalog.

pub(crate) mod definition;
mod error;
pub(crate) mod handler;
mod keys;
mod view;

use std::time::Duration;

use serde_json::{Map, Value};
use uwasa_consul_core::http::json;
use uwasa_consul_core::http::target::{clean, encode};

pub(crate) use error::{QueryError, WatchError};
use keys::{refuse_rest, strings, switch, text};
pub(crate) use view::Pair;
use view::{Check, Event, Instance, Node, Services};

use crate::fetched::{Fetched, StatusError};

/// The retry backoff grows by this step, up to the maximum.
const BACKOFF_STEP: Duration = Duration::from_secs(5);
const BACKOFF_MAX: Duration = Duration::from_secs(180);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Key,
    KeyPrefix,
    Services,
    Nodes,
    Service,
    Checks,
    Event,
}

/// What is watched.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Watch {
    kind: Kind,
    /// Path and parameters, encoded.
    target: String,
}

/// The path of a key or prefix. The HTTP API would redirect `/a` and `a//b` there, and the agent follows no redirect.
fn kv_path(key: &str) -> String {
    format!("/v1/kv{}", encode(&clean(key.as_bytes()), false))
}

fn checks_path(service: Option<String>, state: Option<String>) -> Result<String, WatchError> {
    match (service, state.as_deref()) {
        (Some(_), Some(_)) => Err(WatchError::ServiceAndState),
        (Some(service), None) => {
            Ok(format!("/v1/health/checks/{}", encode(service.as_bytes(), false)))
        }
        (None, None) => Ok("/v1/health/state/any".to_owned()),
        (None, Some(state @ ("any" | "passing" | "warning" | "critical"))) => {
            Ok(format!("/v1/health/state/{state}"))
        }
        (None, Some(state)) => Err(WatchError::UnknownState(state.to_owned())),
    }
}

impl Watch {
    /// Parses the parameters of a watch. Unknown keys are errors.
    ///
    /// # Errors
    /// A key is missing, unknown or of the wrong type.
    pub(crate) fn new(mut keys: Map<String, Value>) -> Result<Self, WatchError> {
        let kind = text(&mut keys, "type")?.ok_or(WatchError::NoType)?;
        let mut params: Vec<(&str, String)> = Vec::new();
        let mut one =
            |name: &'static str| text(&mut keys, name)?.ok_or(WatchError::NoSubject(name));
        let (kind, path) = match kind.as_str() {
            "key" => match kv_path(&one("key")?) {
                path if path == "/v1/kv/" => {
                    return Err(WatchError::NoSubject("key"));
                }
                path => (Kind::Key, path),
            },
            "keyprefix" => {
                params.push(("recurse", String::new()));
                (Kind::KeyPrefix, kv_path(&one("prefix")?))
            }
            "services" => (Kind::Services, "/v1/catalog/services".to_owned()),
            "nodes" => (Kind::Nodes, "/v1/catalog/nodes".to_owned()),
            "service" => {
                let name = encode(one("service")?.as_bytes(), false);
                let tags = strings("tag", &keys.remove("tag").unwrap_or_default())?;
                params
                    .extend(tags.into_iter().filter(|tag| !tag.is_empty()).map(|tag| ("tag", tag)));
                if switch(&mut keys, "passingonly")? {
                    params.push(("passing", String::new()));
                }
                (Kind::Service, format!("/v1/health/service/{name}"))
            }
            "checks" => {
                (Kind::Checks, checks_path(text(&mut keys, "service")?, text(&mut keys, "state")?)?)
            }
            "event" => {
                params.extend(text(&mut keys, "name")?.map(|name| ("name", name)));
                (Kind::Event, "/v1/event/list".to_owned())
            }
            other => return Err(WatchError::UnknownType(other.to_owned())),
        };
        // Events come from the agent itself, not from a server.
        if kind != Kind::Event && switch(&mut keys, "stale")? {
            params.push(("stale", String::new()));
        }
        if !matches!(kind, Kind::Key | Kind::KeyPrefix | Kind::Event) {
            params.extend(text(&mut keys, "filter")?.map(|filter| ("filter", filter)));
        }
        refuse_rest(&keys)?;
        let query: Vec<String> = params
            .iter()
            .map(|(name, value)| format!("{name}={}", encode(value.as_bytes(), true)))
            .collect();
        let mark = if query.is_empty() { "" } else { "?" };
        Ok(Self { kind, target: format!("{path}{mark}{}", query.join("&")) })
    }

    /// Adds a query parameter.
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.target = with(&self.target, name, value);
        self
    }

    /// The path that it reads, by which the log names it. The parameters are left out, because a filter may hold any value.
    pub(crate) fn path(&self) -> &str {
        self.target.split_once('?').map_or(&self.target, |(path, _)| path)
    }

    /// Refuses to watch the events of another datacenter: the agent would answer with its own.
    ///
    /// # Errors
    /// The watch asks for such events.
    pub(crate) fn check_datacenter(&self, requested: &str, own: &str) -> Result<(), WatchError> {
        if self.kind != Kind::Event || requested.eq_ignore_ascii_case(own) {
            return Ok(());
        }
        Err(WatchError::OtherDatacenter { requested: requested.to_owned(), own: own.to_owned() })
    }

    /// The view as handlers get it, with Consul's fields in Consul's order.
    ///
    /// # Errors
    /// The response has another shape.
    pub(crate) fn show(&self, body: &[u8], pretty: bool) -> Result<Vec<u8>, QueryError> {
        fn shown<T: serde::de::DeserializeOwned + serde::Serialize>(
            body: &[u8],
            pretty: bool,
        ) -> serde_json::Result<Vec<u8>> {
            let mut json = json::write(&serde_json::from_slice::<T>(body)?, pretty);
            if !pretty {
                json.push(b'\n');
            }
            Ok(json)
        }
        let shown = match self.kind {
            Kind::Key => serde_json::from_slice::<Option<Vec<Pair>>>(body).and_then(|pairs| {
                shown::<Option<Pair>>(
                    &json::write(&pairs.unwrap_or_default().first(), false),
                    pretty,
                )
            }),
            Kind::KeyPrefix => shown::<Option<Vec<Pair>>>(body, pretty),
            Kind::Services => shown::<Services>(body, pretty),
            Kind::Nodes => shown::<Vec<Node>>(body, pretty),
            Kind::Service => shown::<Vec<Instance>>(body, pretty),
            Kind::Checks => shown::<Vec<Check>>(body, pretty),
            Kind::Event => shown::<Vec<Event>>(body, pretty),
        };
        shown.map_err(|error| self.undecodable(error))
    }

    fn undecodable(&self, error: serde_json::Error) -> QueryError {
        QueryError::Decode { target: self.target.clone(), error }
    }
}

fn with(target: &str, name: &str, value: &str) -> String {
    let mark = if target.contains('?') { '&' } else { '?' };
    format!("{target}{mark}{name}={}", encode(value.as_bytes(), true))
}

/// A changed view.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Change {
    pub(crate) index: u64,
    /// The view, ending in a newline.
    pub(crate) json: Vec<u8>,
}

/// The result of one query.
#[derive(Debug)]
pub(crate) enum Update {
    Change(Change),
    Nothing,
    /// The query failed; the next one is to wait for `pause`.
    Failure {
        error: QueryError,
        pause: Duration,
    },
}

/// Follows a watch.
pub(crate) struct Watcher<'a> {
    watch: &'a Watch,
    index: u64,
    last: Option<Vec<u8>>,
    /// The id of the newest event that was delivered.
    event: Option<String>,
    /// Consecutive failed queries.
    failures: u32,
}

impl<'a> Watcher<'a> {
    pub(crate) fn new(watch: &'a Watch) -> Self {
        Self { watch, index: 0, last: None, event: None, failures: 0 }
    }

    /// The target of the next query, which blocks on the last known index.
    pub(crate) fn target(&self) -> String {
        match self.index {
            0 => self.watch.target.clone(),
            index => with(&self.watch.target, "index", &index.to_string()),
        }
    }

    /// Checks the status of a response and records its index.
    ///
    /// # Errors
    /// The status is neither 200 nor an agent's 404, which has an index, unlike that of a proxy.
    pub(crate) fn read(&mut self, mut response: Fetched) -> Result<Fetched, QueryError> {
        match response.status {
            200 => {}
            404 if response.index.is_some() => response.body = "null".into(),
            status => return Err(StatusError { status, body: response.body }.into()),
        }
        // An index that goes backwards means that the state was replaced, so the watch starts over. The event index is
        // a hash and has no order. With index 0, no query would block.
        let index = response.index.unwrap_or(0).max(1);
        self.index = if index < self.index && self.watch.kind != Kind::Event { 0 } else { index };
        Ok(response)
    }

    /// Handles the result of a query. The first view always counts as a change.
    pub(crate) fn update(&mut self, response: Result<Fetched, QueryError>) -> Update {
        let seen = response.and_then(|response| self.read(response)).and_then(|response| {
            self.new_view(&response.body).map(|json| (response.index.unwrap_or(0), json))
        });
        match seen {
            Ok((index, json)) => {
                self.failures = 0;
                if self.last.as_ref() == Some(&json) {
                    return Update::Nothing;
                }
                self.last = Some(json.clone());
                Update::Change(Change { index, json })
            }
            Err(error) => {
                // The servers may come back with lower indexes, at which a query with the old one would miss every change.
                self.index = 0;
                self.failures += 1;
                let pause = (BACKOFF_STEP * self.failures).min(BACKOFF_MAX);
                Update::Failure { error, pause }
            }
        }
    }

    /// The view to deliver; for events, only those not delivered yet.
    fn new_view(&mut self, body: &[u8]) -> Result<Vec<u8>, QueryError> {
        if self.watch.kind != Kind::Event {
            return self.watch.show(body, false);
        }
        let mut events: Vec<Event> =
            serde_json::from_slice(body).map_err(|error| self.watch.undecodable(error))?;
        let known =
            self.event.as_ref().and_then(|id| events.iter().position(|event| &event.id == id));
        events.drain(..known.map_or(0, |at| at + 1));
        if let Some(newest) = events.last() {
            self.event = Some(newest.id.clone());
        } else if let Some(last) = &self.last {
            return Ok(last.clone());
        }
        let mut json = json::write(&events, false);
        json.push(b'\n');
        Ok(json)
    }
}

#[cfg(test)]
mod tests;
