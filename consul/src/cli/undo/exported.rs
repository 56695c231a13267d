//! The JSON of `kv export` as a source. Unlike a backup it holds only a part of the keys, and does not say which part, so a
//! key that it lacks may never have been exported.

use std::io::Read;

use uwasa_consul_core::storage::history::{Action, Plan, Rows, Step};
use uwasa_consul_core::store::Row;
use uwasa_platform::encoding::decode;

use super::{UndoError, common_folder, printable};
use crate::cli::import::{self, ImportError, key_problem};
use crate::cli::text::read_all;
use crate::cli::warn;

/// What the keys of an export show of the prefix that it was made with.
pub(super) struct Scope {
    /// The deepest folder that holds all of them, or the only key.
    folder: Vec<u8>,
    inside: usize,
    /// The keys that lack the prefix of the command line.
    outside: usize,
}

/// Reads the whole export, and keeps only the keys under the prefix.
pub(super) fn read(path: &str, file: impl Read, prefix: &[u8]) -> Result<(Rows, Scope), UndoError> {
    let invalid = |why: String| UndoError::Export { path: path.to_owned(), why };
    let bytes = read_all(file).map_err(|error| UndoError::Open { path: path.to_owned(), error })?;
    let text = decode(&bytes).map_err(|error| invalid(error.to_string()))?;
    // A shell leaves such a file behind when `kv export` fails.
    if text.trim().is_empty() {
        return Err(invalid("the file is empty".to_owned()));
    }
    // A restore writes by transactions, which also take the names that no URL can carry.
    let entries = import::read(&text, "", |key| key.is_empty().then_some("be empty"));
    let entries = entries.map_err(|error| {
        invalid(if let ImportError::Entries(all) = &error {
            all.first()
        } else {
            error.to_string()
        })
    })?;
    let mut rows = Rows::new();
    for import::Row { key, flags, value } in entries {
        let row =
            Row { value, flags, session: None, lock_index: 0, create_index: 0, modify_index: 0 };
        // Different names that are not UTF-8 may be exported alike. The plan skips them.
        if rows.insert(key.clone().into(), row).is_some() && !key.contains('\u{fffd}') {
            return Err(invalid(format!("it has the key {} twice", printable(key.as_bytes()))));
        }
    }
    let folder = match &*Vec::from_iter(rows.keys().map(|key| &key[..])) {
        [] => Vec::new(),
        [only] => only.to_vec(),
        keys => common_folder(keys, b"").to_vec(),
    };
    let all = rows.len();
    rows.retain(|key, _| key.starts_with(prefix));
    let scope = Scope { folder, inside: rows.len(), outside: all - rows.len() };
    Ok((rows, scope))
}

impl Scope {
    /// Points out the signs that the export is of another prefix than the plan.
    ///
    /// # Errors
    /// The export has no key under the prefix, so the plan would delete them all.
    pub(super) fn check(&self, plan: &Plan, prefix: &str) -> Result<(), UndoError> {
        let prefix = printable(prefix.as_bytes());
        let deleted = plan.0.iter().filter(|step| step.action == Action::Delete);
        if self.inside == 0 && deleted.clone().next().is_some() {
            return Err(UndoError::EmptyExport(prefix));
        }
        if self.outside > 0 {
            warn(&format!(
                "Keys of the export that lack the prefix \"{prefix}\" are left out: {}.",
                self.outside
            ));
        }
        warn_of_edits(plan);
        let mut beyond = deleted.filter(|step| !step.key.starts_with(&self.folder));
        if let Some(step) = beyond.next() {
            let (folder, key) = (printable(&self.folder), printable(&step.key));
            warn(&format!(
                "The export holds nothing but {folder}, yet the prefix \"{prefix}\" also deletes other keys, such as {key}: {} in all. If only {folder} was exported, name that as the prefix.",
                beyond.count() + 1
            ));
        }
        Ok(())
    }
}

/// Points out what an edit by hand may have got wrong.
fn warn_of_edits(plan: &Plan) {
    let written =
        || plan.0.iter().filter(|it| matches!(it.action, Action::Create | Action::Change));
    // Many plain words, such as `true`, are valid base64.
    if let Some(step) = written().find(|it| str::from_utf8(&it.value).is_err()) {
        let key = printable(&step.key);
        warn(&format!(
            "The new value of {key} is not text. If you have typed it into the file, write it in base64."
        ));
    }
    let problem = |step: &'_ Step| {
        Some((printable(&step.key), key_problem(str::from_utf8(&step.key).ok()?)?))
    };
    if let Some((key, problem)) = written().find_map(problem) {
        warn(&format!(
            "consul kv get cannot read the key {key}, because a key must not {problem}."
        ));
    }
}
