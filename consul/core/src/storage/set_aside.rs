//! Moves files that do not belong to the cluster's log into a data directory of their own: a log that conflicts with it to
//! `conflict-N`, and the history of a log that was deleted to `former-N`.

use std::io::ErrorKind;

use super::data_dir::IDENTITY;
use super::files::{DIR, Files, failed, numbered, numbers, sync};
use super::history::{FOLDER, of_former_log};
use super::{StorageError, snapshots, wal};
use crate::raft::wal::Watermark;

/// Holds the watermark of the empty WAL, and becomes that file last. So a start after a crash completes the move.
const MARKER: &str = "server/conflict";

pub(super) fn request(files: &dyn Files, watermark: &Watermark) -> Result<(), StorageError> {
    files.replace(MARKER, &watermark.encode()).map_err(failed(files, "write", MARKER))
}

/// The retained files belong to the log that is set aside. Beside the leader's entries they would tell a false history.
fn move_history(files: &dyn Files, aside: &str) -> Result<(), StorageError> {
    let (names, target) = (files.list(FOLDER).unwrap_or_default(), format!("{aside}/{FOLDER}"));
    if names.is_empty() {
        return Ok(());
    }
    files.create_dir(&target).map_err(failed(files, "create", &target))?;
    for name in names.iter().map(|name| format!("{FOLDER}/{name}")) {
        match files.rename(&name, &format!("{aside}/{name}")) {
            // A pruning may still be running.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            moved => moved.map_err(failed(files, "move", &name))?,
        }
    }
    [&target, FOLDER].into_iter().try_for_each(|it| sync(files, it))
}

/// Moves away retained files that have outlived their log, as after `rm server/*`. The next log may be that of another
/// cluster, and has the same file names. The moved files become the live ones of `former-N`, so the commands can read them.
pub(super) fn former_history(files: &dyn Files, is_log_empty: bool) -> Result<(), StorageError> {
    let names = of_former_log(files, is_log_empty);
    if names.is_empty() {
        return Ok(());
    }
    let is_unused = |it: &String| files.list(&format!("{it}/{DIR}")).unwrap_or_default().is_empty();
    let aside = (1..=u64::MAX).map(|it| format!("former-{it}")).find(is_unused).unwrap_or_default();
    let dir = format!("{aside}/{DIR}");
    files.create_dir(&dir).map_err(failed(files, "create", &dir))?;
    ["", &aside].into_iter().try_for_each(|it| sync(files, it))?;
    for name in names {
        files
            .rename(&name, &name.replacen(FOLDER, &dir, 1))
            .map_err(failed(files, "move", &name))?;
    }
    [&dir, FOLDER].into_iter().try_for_each(|it| sync(files, it))?;
    tracing::warn!(
        target: "agent",
        "the files in {} belong to a log that this server no longer has, and were moved to {}. They hold deleted values, and nothing prunes them: delete that directory unless you need it for `consul kv history -from`",
        files.path(FOLDER).display(), files.path(&aside).display()
    );
    Ok(())
}

/// Carries out a request, if there is one.
pub(super) fn complete(files: &dyn Files) -> Result<(), StorageError> {
    if !files.exists(MARKER) {
        return Ok(());
    }
    // The identity comes last, and marks a directory as complete.
    let mut names = (1..=u64::MAX).map(|number| format!("conflict-{number}"));
    let aside = names.find(|it| !files.exists(&format!("{it}/{IDENTITY}"))).unwrap_or_default();
    let (dir, identity) = (format!("{aside}/{DIR}"), format!("{aside}/{IDENTITY}"));
    files.create_dir(&dir).map_err(failed(files, "create", &dir))?;
    ["", &aside].into_iter().try_for_each(|it| sync(files, it))?;
    move_history(files, &aside)?;
    for prefix in [snapshots::PREFIX, wal::PREFIX] {
        for name in numbers(files, prefix)?.into_iter().map(|it| numbered(prefix, it)) {
            files
                .rename(&name, &format!("{aside}/{name}"))
                .map_err(failed(files, "move", &name))?;
        }
    }
    let copied = files.read(IDENTITY).and_then(|bytes| files.replace(&identity, &bytes));
    copied.map_err(failed(files, "write", &identity))?;
    [&dir, DIR].into_iter().try_for_each(|it| sync(files, it))?;
    files.rename(MARKER, wal::WATERMARK).map_err(failed(files, "move", MARKER))?;
    tracing::error!(
        target: "agent",
        "ACKNOWLEDGED WRITES ARE LOST: this server has committed entries that the leader lacks, as after a rollback of the other servers. Its log is set aside in {}, and it follows the leader. See docs/consul/outage-recovery.md to read those writes",
        files.path(&aside).display()
    );
    sync(files, DIR)
}
