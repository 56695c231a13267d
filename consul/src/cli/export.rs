//! `kv export`: a KV prefix as JSON.

use serde::Serialize;
use uwasa_catalog::http::json;

use super::call::{Call, CommandResult};
use super::error::{Context as _, QUERYING};
use super::kv::rows;
use super::say;
use super::text::write;

/// A key in an export.
#[derive(Serialize)]
struct Row {
    key: String,
    flags: u64,
    value: String,
}

pub(super) fn export(call: &Call) -> CommandResult {
    let prefix = call.optional()?;
    let found = rows(call, prefix, true).context(QUERYING)?;
    let pairs = found.unwrap_or_default().into_iter();
    let rows: Vec<Row> = pairs
        .map(|pair| Row { key: pair.key, flags: pair.flags, value: pair.value.unwrap_or_default() })
        .collect();
    write(&json::indented(&rows, b"\t"));
    say("");
    Ok(0)
}
