//! `kv get`, `kv put`, `kv delete`.

use std::borrow::Cow;
use std::io::IsTerminal as _;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use uwasa_agent::go::base64;

use super::api::{ApiError, Params, parse, path, successful};
use super::call::{Call, CommandResult};
use super::error::{Context as _, QUERYING};
use super::text::{DataError, data, pairs, write};
use super::{say, warn};
use crate::console::one_line;
use crate::watch::Pair;

const KEYS: &str = "/v1/kv/";

/// Why a `kv` command fails.
#[derive(Debug, thiserror::Error)]
pub(super) enum KvError {
    #[error("Missing KEY argument")]
    NoKey,
    #[error("Too many arguments (expected 1 or 2, got {0})")]
    TooManyArguments(usize),
    #[error("Failed writing data: Invalid key. Key must not begin with a '/': {key}")]
    LeadingSlash { key: String },
    #[error(transparent)]
    Data(DataError),
    #[error("Cannot base 64 decode data: {reason}")]
    Base64 { reason: String },
    #[error("Cannot specify -modify-index without -cas")]
    IndexWithoutCas,
    #[error(
        "Must specify -modify-index with -cas: the ModifyIndex of kv get -detailed, or 0 to create a key"
    )]
    CasWithoutIndex,
    #[error("Cannot specify both -cas and -recurse")]
    CasAndRecurse,
    #[error("Missing -session: -acquire and -release need a session ID")]
    NoSession,
    #[error("Cannot specify -session without -acquire or -release")]
    SessionWithoutLock,
    #[error("No key exists at: {key}")]
    NotFound { key: String },
    #[error("Failed writing data: {0}")]
    Write(ApiError),
    #[error("Did not acquire lock")]
    NotAcquired,
    #[error("Did not release lock")]
    NotReleased,
    #[error("Did not write to {key}: CAS failed")]
    WriteConflict { key: String },
    #[error("Did not delete key {key}: {error}")]
    Delete { key: String, error: ApiError },
    #[error("Did not delete key {key}: CAS failed")]
    DeleteConflict { key: String },
}

/// A key without a leading slash.
fn name(key: &str) -> &str {
    key.strip_prefix('/').unwrap_or(key)
}

/// The entries of a key or prefix; `None` if there are none.
///
/// # Errors
/// The request failed.
pub(super) fn rows(call: &Call, key: &str, recurse: bool) -> Result<Option<Vec<Pair>>, ApiError> {
    let params: &[_] = if recurse { &[("recurse", "")] } else { &[] };
    find(call, key, params)
}

/// Reads a key; `None` if the agent answers 404.
fn find<T: DeserializeOwned>(
    call: &Call,
    key: &str,
    params: Params<'_>,
) -> Result<Option<T>, ApiError> {
    let path = path(KEYS, name(key));
    let response = call.api.runtime.block_on(call.api.send("GET", &path, params, Bytes::new()))?;
    if response.status == 404 {
        return Ok(None);
    }
    parse(&path, &successful(response)?).map(Some)
}

pub(super) fn get(call: &Call) -> CommandResult {
    let many = call.is("recurse") || call.is("keys");
    let key = match call.args.as_slice() {
        [] if many => "",
        _ => call.only(KvError::NoKey)?,
    };

    if call.is("keys") {
        call.warn_unused(&["base64", "detailed"], "-keys lists names only");
        let params = [("keys", ""), ("separator", call.text("separator"))];
        let names: Option<Vec<String>> = find(call, key, &params).context(QUERYING)?;
        for name in names.iter().flatten() {
            write_line(&shown_key(name));
        }
        return Ok(0);
    }
    call.warn_unused(&["separator"], "it needs -keys");
    let found = rows(call, key, call.is("recurse")).context(QUERYING)?;
    if call.is("recurse") {
        for (at, pair) in found.unwrap_or_default().iter().enumerate() {
            if call.is("detailed") {
                write_line(&format!("{}{}", if at > 0 { "\n" } else { "" }, details(call, pair)));
            } else {
                write(&[shown_key(&pair.key).as_bytes(), b":", &shown(call, pair), b"\n"].concat());
            }
        }
        return Ok(0);
    }
    let Some(pair) = found.as_deref().and_then(<[Pair]>::first) else {
        return Err(KvError::NotFound { key: key.to_owned() }.into());
    };
    if call.is("detailed") {
        write_line(&details(call, pair));
    } else {
        write(&[&*shown(call, pair), b"\n"].concat());
    }
    Ok(0)
}

fn write_line(data: &str) {
    write(format!("{data}\n").as_bytes());
}

/// A key as `kv get` prints it. A pipe gets it unchanged, like a value, so that a script can pass it to another command.
fn shown_key(key: &str) -> Cow<'_, str> {
    if std::io::stdout().is_terminal() { one_line(key) } else { Cow::Borrowed(key) }
}

/// A value, as it is or in base64.
fn shown(call: &Call, pair: &Pair) -> Vec<u8> {
    let value = pair.value.clone().unwrap_or_default();
    if call.is("base64") {
        return value.into_bytes();
    }
    // The agent always sends valid base64.
    base64::decode(&value).unwrap_or_default()
}

fn details(call: &Call, pair: &Pair) -> String {
    let session = if pair.session.is_empty() { "-".to_owned() } else { pair.session.clone() };
    pairs(&[
        ("CreateIndex", pair.create_index.to_string()),
        ("Flags", pair.flags.to_string()),
        ("Key", shown_key(&pair.key).into_owned()),
        ("LockIndex", pair.lock_index.to_string()),
        ("ModifyIndex", pair.modify_index.to_string()),
        ("Session", session),
        ("Value", String::from_utf8_lossy(&shown(call, pair)).into_owned()),
    ])
}

/// `-cas` and `-modify-index` mean something only together.
fn check_cas(call: &Call) -> Result<(), KvError> {
    match (call.is("cas"), call.has("modify-index")) {
        (false, true) => Err(KvError::IndexWithoutCas),
        (true, false) => Err(KvError::CasWithoutIndex),
        _ => Ok(()),
    }
}

pub(super) fn put(call: &Call) -> CommandResult {
    let (key, arg) = match call.args.as_slice() {
        [] => return Err(KvError::NoKey.into()),
        [key] => (key, ""),
        [key, arg] => (key, arg.as_str()),
        args => return Err(KvError::TooManyArguments(args.len()).into()),
    };
    if key.starts_with('/') {
        return Err(KvError::LeadingSlash { key: key.clone() }.into());
    }
    let mut value = data(arg).map_err(KvError::Data)?;
    if call.is("base64") {
        value = base64::decode(&String::from_utf8_lossy(&value))
            .map_err(|reason| KvError::Base64 { reason })?;
    }
    let (acquire, release) = (call.is("acquire"), call.is("release"));
    let session = call.text("session");
    if (acquire || release) && session.is_empty() {
        return Err(KvError::NoSession.into());
    }
    if !session.is_empty() && !acquire && !release {
        return Err(KvError::SessionWithoutLock.into());
    }
    check_cas(call)?;
    let number = |name| call.number(name).unwrap_or(0).to_string();
    let (flags, index) = (number("flags"), number("modify-index"));
    let params: Vec<(&str, &str)> = [
        (flags != "0", ("flags", &*flags)),
        (acquire, ("acquire", session)),
        (release, ("release", session)),
        (call.is("cas"), ("cas", &index)),
    ]
    .into_iter()
    .filter_map(|(set, pair)| set.then_some(pair))
    .collect();
    let response = call
        .api
        .request_blocking("PUT", &path(KEYS, key), &params, value)
        .map_err(KvError::Write)?;
    if response.body.trim_ascii() == b"true" {
        let done = match (acquire, release) {
            (true, _) => "Lock acquired on",
            (_, true) => "Lock released on",
            _ => "Data written to",
        };
        say(&format!("Success! {done}: {key}"));
        return Ok(0);
    }
    Err(match (acquire, release) {
        (true, _) => KvError::NotAcquired.into(),
        (_, true) => KvError::NotReleased.into(),
        _ => KvError::WriteConflict { key: key.clone() }.into(),
    })
}

pub(super) fn delete(call: &Call) -> CommandResult {
    let recurse = call.is("recurse");
    let key = if recurse && call.args.is_empty() { "" } else { call.only(KvError::NoKey)? };
    if recurse && call.is("cas") {
        return Err(KvError::CasAndRecurse.into());
    }
    check_cas(call)?;
    let index = call.number("modify-index").unwrap_or(0).to_string();
    let params: &[_] = match (recurse, call.is("cas")) {
        (true, _) => &[("recurse", "")],
        (_, true) => &[("cas", &*index)],
        _ => &[],
    };
    let response =
        call.api.request_blocking("DELETE", &path(KEYS, name(key)), params, Bytes::new());
    let response = response.map_err(|error| KvError::Delete { key: key.to_owned(), error })?;
    if response.body.trim_ascii() != b"true" {
        return Err(KvError::DeleteConflict { key: key.to_owned() }.into());
    }
    if recurse {
        say(&format!("Success! Deleted keys with prefix: {key}"));
    } else {
        say(&format!("Success! Deleted key: {key}"));
    }
    if key.is_empty() {
        warn("The prefix was empty, so all keys in the KV store were deleted.");
    }
    Ok(0)
}
