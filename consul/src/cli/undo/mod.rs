//! The commands that read earlier keys from a backup, an export or a data directory: `kv history`, `kv restore` and
//! `kv export -from`. [`uwasa_consul_core::storage::history`] makes their decisions.

mod changes;
mod exported;
mod restore;
mod source;

use std::fmt::Write as _;
use std::io;

use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::storage::history::HistoryError;
use uwasa_core::text::shown;

use super::api::ApiError;
use crate::backup::archive::ArchiveError;
pub(super) use changes::history;
pub(super) use restore::restore;
pub(super) use source::Source;

/// Why one of these commands fails.
#[derive(Debug, thiserror::Error)]
pub(super) enum UndoError {
    #[error("Missing -from: name a server's data directory, a backup, or the JSON of kv export")]
    NoSource,
    #[error("Missing PREFIX argument: name the keys to restore, or \"\" for all")]
    NoPrefix,
    #[error(
        "-before needs -from with a server's data directory: a backup holds only one state, as does an export"
    )]
    BeforeWithoutHistory,
    #[error("-from={0} is a file: only a server's data directory has a history")]
    NoDirectory(String),
    #[error(
        "-from={0} is not the data directory of a server: name the agent's data_dir, or a backup file"
    )]
    NoServer(String),
    #[error(
        "-before cannot be {0:?}: use an index such as 18311, a time such as 2027-01-04T15:58:00Z, or an age such as 1h"
    )]
    Point(String),
    #[error("-format cannot be {0:?}: use pretty or json")]
    Format(String),
    #[error("the prefix \"{prefix}\" must not {problem}. Nothing was written.")]
    Prefix { prefix: String, problem: &'static str },
    #[error("cannot read {path}: {}", os_text(error))]
    Open { path: String, error: io::Error },
    #[error("cannot read the backup {path}: {error}")]
    Backup { path: String, error: ArchiveError },
    #[error("cannot read {path}, which is no backup, as the JSON of kv export: {why}")]
    Export { path: String, why: String },
    #[error(
        "the export has no key with the prefix \"{0}\", so every such key would be deleted: name the prefix that was exported, or use kv delete -recurse. Nothing was written."
    )]
    EmptyExport(String),
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(
        "ACLs hide keys under this prefix from the token: use one that may read and write all of them. Nothing was written."
    )]
    Filtered,
    #[error(
        "ACLs are enabled, and without a token the agent does not say whether they hide keys: set -token or CONSUL_HTTP_TOKEN, which sudo drops. Nothing was written."
    )]
    Anonymous,
    #[error(
        "these writes are not those of the preview that names {0}: a key has changed since, or the source, the prefix, the flags or the cluster's servers differ. Nothing was written. For a new preview, leave out -apply."
    )]
    NotPreviewed(i64),
    #[error(
        "Failed writing data: {cause}\n{done} of {total} keys are known to be restored. For a preview of the rest, leave out -apply."
    )]
    Write { cause: WriteError, done: usize, total: usize },
}

#[derive(Debug, thiserror::Error)]
pub(super) enum WriteError {
    #[error(transparent)]
    Request(#[from] Box<ApiError>),
    #[error("{0} was written meanwhile")]
    Conflict(String),
    #[error("the transaction was rolled back: {0}")]
    RolledBack(String),
}

/// Bytes as one line of text. Control characters and bytes that are not UTF-8 become escapes, also in a pipe, so that
/// no key can forge a row of a preview.
pub(super) fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text += &shown(chunk.valid(), "");
        // Writing to a string cannot fail.
        chunk.invalid().iter().for_each(|byte| _ = write!(text, "\\x{byte:02x}"));
    }
    text
}

/// The deepest folder that holds all these sorted keys, but no less than the prefix.
fn common_folder<'a>(keys: &[&'a [u8]], prefix: &[u8]) -> &'a [u8] {
    let (first, last) = (keys[0], keys[keys.len() - 1]);
    let common = first.iter().zip(last).take_while(|(one, other)| one == other).count();
    let folder = first[..common].iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1);
    &first[..folder.max(prefix.len())]
}

/// A prefix as `kv get` takes it, where a leading slash does not count.
pub(super) fn prefix(argument: &str) -> &str {
    argument.strip_prefix('/').unwrap_or(argument)
}

#[cfg(test)]
mod tests {
    #[test]
    fn control_characters_and_other_bytes_become_escapes() {
        assert_eq!(super::printable(b"a\n\x1b[2J\xff\xc3\xa9"), "a\\n\\u001b[2J\\xffé");
    }
}
