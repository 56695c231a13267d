//! `/v1/session/`: sessions.

use bytes::Bytes;
use serde_json::Value;
use uuid::Uuid;

use super::body::default_tenancy;
use super::{Ask, Outcome, Parsed, Response};
use crate::api::{Mutation, Operation, Query, check_ttl, session_not_found};
use crate::entry::{Behavior, Session};
use crate::fields::Fields;

const LOCK_DELAY: u64 = 15_000_000_000;
/// The gossip health check, on which sessions depend by default.
const NODE_CHECK: &str = "serfHealth";

pub(super) fn create(ask: &mut Ask<'_>) -> Outcome {
    if ask.body.is_empty() {
        ask.body = Bytes::from_static(b"null");
    }
    let mut session = ask.fields(false, read)?.map_err(|error| Response::text(400, error))?;
    if session.node.is_empty() {
        session.node.clone_from(&ask.context.node);
    }
    check_ttl(&session.ttl, ask.context)?;
    ask.write(Mutation::CreateSession(session))
}

fn read(fields: &mut Fields) -> Result<Session, String> {
    default_tenancy(fields);
    let behavior = match fields.text_or_empty("behavior").as_str() {
        "" | "release" => Behavior::Release,
        "delete" => Behavior::Delete,
        other => return Err(format!("Invalid Behavior setting '{other}': use release or delete")),
    };
    // Small numbers are seconds, since a delay of a few nanoseconds is useless.
    let is_number = fields.is_number("lock_delay");
    let lock_delay = match fields.duration("lock_delay") {
        Some(number @ 0..1_000) if is_number => number.unsigned_abs() * 1_000_000_000,
        Some(delay) => {
            u64::try_from(delay).map_err(|_| "LockDelay must not be negative".to_owned())?
        }
        None => LOCK_DELAY,
    };
    let old_checks = fields.list("checks").map(texts);
    let node_checks = fields.list("node_checks").map(texts);
    let node_checks = match (&node_checks, &old_checks) {
        (Some(checks), _) => checks.clone(),
        // An empty legacy `Checks` list means no checks at all.
        (None, Some(old)) if old.is_empty() => Vec::new(),
        (None, _) => vec![NODE_CHECK.to_owned()],
    };
    let service_checks = fields.inners("service_checks", |check| {
        default_tenancy(check);
        check.text_or_empty("id")
    });
    Ok(Session {
        id: Uuid::nil(),
        name: fields.text_or_empty("name"),
        node: fields.text_or_empty("node"),
        lock_delay,
        behavior,
        ttl: fields.text_or_empty("ttl"),
        node_checks,
        service_checks,
        old_checks: old_checks.unwrap_or_default(),
    })
}

fn texts(values: Vec<Value>) -> Vec<String> {
    values
        .into_iter()
        .map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        .collect()
}

/// The length of a session id.
const ID_LEN: usize = 36;

/// Parses a session id. `None` if it is not a UUID, so that no session has it.
pub(super) fn parse_id(text: &str) -> Option<Uuid> {
    Uuid::try_parse(text).ok().filter(|_| text.len() == ID_LEN)
}

/// The id in the path of a write. As in Consul, a string of the wrong length is an error there.
fn id(ask: &Ask<'_>) -> Result<Option<Uuid>, Response> {
    let text = ask.name_or("Missing session")?;
    if text.len() != ID_LEN {
        let text = format!(
            "invalid session \"{text}\": an id has {ID_LEN} characters, as in 8-4-4-4-12 hex digits"
        );
        return Err(Response::text(400, text));
    }
    Ok(parse_id(&text))
}

pub(super) fn destroy(ask: &mut Ask<'_>) -> Outcome {
    match id(ask)? {
        Some(id) => ask.write(Mutation::DestroySession(id)),
        None => Ok(Parsed::Response(Response::json(&true, ask.pretty()))),
    }
}

pub(super) fn renew(ask: &mut Ask<'_>) -> Outcome {
    let id = id(ask)?.ok_or_else(|| session_not_found(&ask.name()))?;
    ask.request(Operation::Renew(id))
}

pub(super) fn info(ask: &mut Ask<'_>) -> Outcome {
    // No session has the nil UUID.
    ask.read(Query::Session(parse_id(&ask.name_or("Missing session")?).unwrap_or(Uuid::nil())))
}

pub(super) fn of_node(ask: &mut Ask<'_>) -> Outcome {
    ask.read(Query::NodeSessions(ask.name_or("Missing node name")?))
}
