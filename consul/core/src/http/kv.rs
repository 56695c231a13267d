//! `/v1/kv/`: the KV store.

use bytes::Bytes;

use super::session::parse_id;
use super::{Ask, Outcome, Parsed, Response};
use crate::api::{Mutation, Query, check_value};
use crate::entry::KeyChange;

pub(super) fn handle(ask: &mut Ask<'_>) -> Outcome {
    let key = ask.rest.clone();
    match ask.method {
        "GET" => get(ask, key),
        "PUT" => put(ask, key),
        _ => delete(ask, key),
    }
}

fn missing_key() -> Response {
    Response::text(400, "Missing key name")
}

fn get(ask: &Ask<'_>, key: Bytes) -> Outcome {
    ask.read(if ask.params.has("keys") {
        let separator = ask.params.get("separator").or_else(|| ask.params.get("seperator"));
        Query::Keys { prefix: key, separator: separator.unwrap_or_default().to_owned() }
    } else if ask.params.has("recurse") {
        Query::Tree(key)
    } else if key.is_empty() {
        return Err(missing_key());
    } else if ask.params.has("raw") {
        Query::Value(key)
    } else {
        Query::Key(key)
    })
}

/// An optional parameter that must be a non-negative integer.
fn number(ask: &Ask<'_>, name: &str) -> Result<Option<u64>, Response> {
    let Some(text) = ask.params.get(name) else { return Ok(None) };
    let wrong = || {
        Response::text(
            400,
            format!("Invalid {name} \"{text}\": a number from 0 to {} is needed", u64::MAX),
        )
    };
    text.parse().map(Some).map_err(|_| wrong())
}

/// The session id in an optional parameter, unparsed.
fn session<'a>(ask: &'a Ask<'_>, name: &str) -> Result<Option<&'a str>, Response> {
    match ask.params.get(name) {
        Some("") => Err(Response::text(500, "missing session")),
        text => Ok(text),
    }
}

fn put(ask: &Ask<'_>, key: Bytes) -> Outcome {
    if key.is_empty() {
        return Err(missing_key());
    }
    let given =
        ["acquire", "cas", "release"].into_iter().filter(|name| ask.params.has(name)).count();
    if given > 1 {
        return Err(Response::text(400, format!("Conflicting flags: {}", ask.params)));
    }
    check_value(&ask.body, ask.context)?;
    let (value, flags) = (ask.body.clone(), number(ask, "flags")?.unwrap_or(0));
    let change = if let Some(index) = number(ask, "cas")? {
        KeyChange::SetIf { value, flags, index }
    } else if let Some(text) = session(ask, "acquire")? {
        let unknown = || Response::text(500, format!("invalid session \"{text}\""));
        let session = parse_id(text).ok_or_else(unknown)?;
        KeyChange::Acquire { value, flags, session }
    } else if let Some(text) = session(ask, "release")? {
        let Some(session) = parse_id(text) else {
            return Ok(Parsed::Response(Response::json(&false, ask.pretty())));
        };
        KeyChange::Release { value, flags, session }
    } else {
        KeyChange::Set { value, flags }
    };
    ask.write(Mutation::Key { key, change })
}

fn delete(ask: &Ask<'_>, key: Bytes) -> Outcome {
    let recurse = ask.params.has("recurse");
    if recurse && ask.params.has("cas") {
        return Err(Response::text(400, format!("Conflicting flags: {}", ask.params)));
    }
    if key.is_empty() && !recurse {
        return Err(missing_key());
    }
    let change = match number(ask, "cas")? {
        Some(index) => KeyChange::DeleteIf { index },
        None if recurse => KeyChange::DeleteAll,
        None => KeyChange::Delete,
    };
    ask.write(Mutation::Key { key, change })
}
