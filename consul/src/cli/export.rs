//! `kv export`: a KV prefix as JSON, from the cluster or from an earlier state.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;
use uwasa_consul_core::http::json;

use super::call::{Call, CommandResult};
use super::error::{CliError, Context as _, QUERYING};
use super::kv::rows;
use super::text::write;
use super::undo::{self, Source, printable};
use super::{say, warn};

/// A key in an export.
#[derive(Serialize)]
struct Row {
    key: String,
    flags: u64,
    value: String,
}

fn present(call: &Call, prefix: &str) -> Result<Vec<Row>, CliError> {
    let found = rows(call, prefix, true).context(QUERYING)?;
    let pairs = found.unwrap_or_default().into_iter();
    Ok(pairs
        .map(|pair| Row { key: pair.key, flags: pair.flags, value: pair.value.unwrap_or_default() })
        .collect())
}

fn earlier(call: &Call, prefix: &str) -> Result<Vec<Row>, CliError> {
    let mut rows = Vec::new();
    for (key, row) in Source::read(call, undo::prefix(prefix))?.rows {
        if str::from_utf8(&key).is_err() {
            warn(&format!(
                "The key {} is not UTF-8: the export has U+FFFD in place of those bytes.",
                printable(&key)
            ));
        }
        let (key, value) =
            (String::from_utf8_lossy(&key).into_owned(), BASE64_STANDARD.encode(row.value));
        rows.push(Row { key, flags: row.flags, value });
    }
    Ok(rows)
}

pub(super) fn export(call: &Call) -> CommandResult {
    let prefix = call.optional()?;
    let is_earlier = call.has("from") || call.has("before");
    let rows = if is_earlier { earlier(call, prefix) } else { present(call, prefix) }?;
    write(&json::indented(&rows, b"\t"));
    say("");
    Ok(0)
}
