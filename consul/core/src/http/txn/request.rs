//! The operations of a transaction, as clients write them.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde_json::Value;
use uuid::Uuid;

use crate::api::Step;
use crate::entry::{KeyChange, KeyTest, Operation, RowVerb};
use crate::fields::{Fields, Style};
use crate::http::body::{default_tenancy, is_unset};
use crate::http::registration::{CheckRequest, bad_node_id, read_check, read_node, read_service};
use crate::http::session::parse_id;
use crate::store::ApplyError;

/// One step. An object without a field that is set is none.
pub(super) fn read(step: Value, datacenter: &str) -> Result<Option<Step>, String> {
    let set = step.as_object().into_iter().flatten().filter(|(_, value)| !is_unset(value));
    let (known, unknown): (Vec<String>, Vec<String>) =
        set.map(|(name, _)| name.clone()).partition(|name| {
            ["kv", "node", "service", "check"].iter().any(|kind| name.eq_ignore_ascii_case(kind))
        });
    if let [one, other, ..] = known.as_slice() {
        return Err(format!("an operation has both {one:?} and {other:?}: make two of it"));
    }
    let mut fields = Fields::new(Style::Request, "", step)?;
    let found = fields
        .inner("kv", key)
        .or_else(|| fields.inner("node", |fields| node(fields, datacenter).map(Step::from)))
        .or_else(|| fields.inner("service", service))
        .or_else(|| fields.inner("check", check));
    fields.finish().map_err(|problems| problems.join("; "))?;
    if let (None, Some(name)) = (&found, unknown.first()) {
        return Err(format!("json: unknown field {name:?}: use KV, Node, Service or Check"));
    }
    found.transpose()
}

fn key(kv: &mut Fields) -> Result<Step, String> {
    default_tenancy(kv);
    let (verb, key) = (kv.text_or_empty("verb"), Bytes::from(kv.text_or_empty("key")));
    let value = BASE64_STANDARD.decode(kv.text_or_empty("value"));
    let value = Bytes::from(
        value.map_err(|error| format!("the value of key {key:?} is no base64: {error}"))?,
    );
    let (flags, index) = (kv.natural("flags").unwrap_or(0), kv.natural("index").unwrap_or(0));
    let text = kv.text_or_empty("session");
    let change = |change| Operation::Key { key: key.clone(), change };
    let test = |test| Operation::Test { key: key.clone(), test };
    // The nil UUID stands for a string that is not an id, because no session has it.
    let operation = match (verb.as_str(), parse_id(&text)) {
        ("set", _) => change(KeyChange::Set { value, flags }),
        ("cas", _) => change(KeyChange::SetIf { value, flags, index }),
        ("lock" | "unlock", _) if text.is_empty() => {
            Operation::Refused("missing session".to_owned())
        }
        ("lock", None) => Operation::Refused(format!("invalid session \"{text}\"")),
        ("lock", Some(session)) => change(KeyChange::Acquire { value, flags, session }),
        ("unlock", id) => {
            change(KeyChange::Release { value, flags, session: id.unwrap_or(Uuid::nil()) })
        }
        ("get" | "get-or-empty", _) => test(KeyTest::Read),
        ("get-tree", _) => test(KeyTest::ReadAll),
        ("check-index", _) => test(KeyTest::Index(index)),
        // The store treats any string that is not a UUID as "no holder".
        ("check-session", _) if text.is_empty() => test(KeyTest::HeldBy(String::new())),
        ("check-session", _) => {
            test(KeyTest::HeldBy(text.parse().unwrap_or(Uuid::nil()).to_string()))
        }
        ("check-not-exists", _) => test(KeyTest::Absent),
        ("delete", _) => change(KeyChange::Delete),
        ("delete-cas", _) => change(KeyChange::DeleteIf { index }),
        ("delete-tree", _) => change(KeyChange::DeleteAll),
        _ => Operation::Wrong(format!("unknown KV verb \"{verb}\"")),
    };
    Ok(Step { session: text, or_empty: verb == "get-or-empty", ..operation.into() })
}

/// The verb of an operation on the catalog; `index`: that of the row as the client knows it.
fn verb(text: &str, index: u64) -> Result<RowVerb, String> {
    match text {
        "set" => Ok(RowVerb::Set),
        "cas" => Ok(RowVerb::SetIf(index)),
        "get" => Ok(RowVerb::Get),
        "delete" => Ok(RowVerb::Delete),
        "delete-cas" => Ok(RowVerb::DeleteIf(index)),
        _ => Err(format!("unknown verb \"{text}\": use set, cas, get, delete or delete-cas")),
    }
}

fn row<T>(
    fields: &mut Fields,
    name: &str,
    read: impl FnOnce(&mut Fields) -> T,
) -> Result<(RowVerb, T), String> {
    let text = fields.text_or_empty("verb");
    let found = fields.inner(name, |row| (row.natural("modify_index").unwrap_or(0), read(row)));
    let (index, row) = found.ok_or_else(|| format!("an operation needs the field \"{name}\""))?;
    Ok((verb(&text, index)?, row))
}

fn node(fields: &mut Fields, own: &str) -> Result<Operation, String> {
    let (verb, (datacenter, node)) =
        row(fields, "node", |row| (row.text_or_empty("datacenter"), read_node(row, "meta")))?;
    let problem = if !datacenter.is_empty() && !datacenter.eq_ignore_ascii_case(own) {
        Some(format!(
            "Datacenter {datacenter:?} of node {:?} is not this datacenter, {own:?}",
            node.name
        ))
    } else if node.name.is_empty() && (verb != RowVerb::Get || node.id.is_empty()) {
        Some(ApplyError::NoNodeName.to_string())
    } else {
        bad_node_id(&node.id).filter(|_| matches!(verb, RowVerb::Set | RowVerb::SetIf(_)))
    };
    Ok(problem.map_or(Operation::Node { verb, node }, Operation::Wrong))
}

/// An operation that fails because the node name or the row's id is missing.
fn unnamed(node: &str, id: &str, fields: &str) -> Option<Operation> {
    if node.is_empty() {
        return Some(Operation::Wrong(ApplyError::NoNodeName.to_string()));
    }
    id.is_empty().then(|| Operation::Wrong(format!("Must provide {fields}")))
}

fn service(fields: &mut Fields) -> Result<Step, String> {
    let node = fields.text_or_empty("node");
    let (verb, (service, listeners)) = row(fields, "service", read_service)?;
    let wrong = unnamed(&node, &service.id, "service name or ID");
    Ok(Step { listeners, ..wrong.unwrap_or(Operation::Service { verb, node, service }).into() })
}

fn check(fields: &mut Fields) -> Result<Step, String> {
    let (verb, CheckRequest { node, check, definition }) = row(fields, "check", read_check)?;
    let wrong = unnamed(&node, &check.id, "CheckID or Name");
    Ok(Step { definition, ..wrong.unwrap_or(Operation::Check { verb, node, check }).into() })
}
