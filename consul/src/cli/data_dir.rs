//! The commands of `operator raft` that work on a server's data directory. They need no leader, no token and no shell.

use std::path::{Path, PathBuf};
use std::{fs, io};

use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::storage::{MOVED, MOVED_NOW, RECOVER, stored_cluster};
use uwasa_core::collections::Order as _;

use super::call::{Call, CommandResult};
use super::error::ArgumentError;
use super::{say, warn};
use crate::storage::{self, Directory};

#[derive(Debug, thiserror::Error)]
pub(super) enum DataDirError {
    #[error("{0} is not the data directory of a server: name the agent's data_dir")]
    NoServer(String),
    #[error("cannot {} {}: {}", .0, .1.display(), os_text(.2))]
    Io(&'static str, PathBuf, io::Error),
}

pub(super) fn inspect(call: &Call) -> CommandResult {
    if call.args.is_empty() {
        return Err(ArgumentError::NoDataDir.into());
    }
    let mut found = Vec::new();
    for dir in &call.args {
        match storage::last_entry(Path::new(dir)) {
            Ok(last) => found.push((last.term, last.index, dir)),
            Err(error) => warn(&format!("Error inspecting {dir}: {error}")),
        }
    }
    found.order_by_key(|(term, index, _)| std::cmp::Reverse((*term, *index)));
    let Some((_, _, newest)) = found.first() else { return Ok(1) };
    say(&format!("{:<8}{:<14}Directory", "Term", "Index"));
    found.iter().for_each(|(term, index, dir)| say(&format!("{term:<7} {index:<13} {dir}")));
    say("");
    let mut clusters = Vec::new();
    for (_, _, dir) in &found {
        let cluster = stored_cluster(&Directory::new(dir));
        let shown = cluster.map_or_else(|| "unknown".to_owned(), |id| format!("{id:016x}"));
        say(&format!("Cluster ID of {dir}: {shown}"));
        clusters.extend(cluster);
    }
    let status = u8::from(found.len() < call.args.len());
    // Wiped servers that have formed a new cluster soon have a longer log than the survivors.
    if clusters.windows(2).any(|pair| pair[0] != pair[1]) {
        say(
            "\nThese directories belong to different clusters, so their terms and indexes do not say which data is newer.\n\
             Find the cluster that has your keys with `consul kv export -from=DATA_DIR`, and inspect only its directories.",
        );
        return Ok(status);
    }
    say(&format!(
        "\nThe newest data has the highest term, then the highest index: here it is in {newest}.\n\
         Compare it only with servers that have the same cluster ID.\n\
         If the quorum is lost for good and no other server has newer data: stop all servers, run\n\
         `consul operator raft recover {newest}`, which creates {},\n\
         and start that server. Then start the others with empty data directories.",
        Path::new(newest).join(RECOVER).display()
    ));
    Ok(status)
}

pub(super) fn confirm_move(call: &Call) -> CommandResult {
    declare(
        call,
        MOVED,
        MOVED_NOW,
        "If the server runs and waits, it votes as soon as a quorum runs or is confirmed, unless another one still has its Raft id after 30 s",
    )
}

pub(super) fn recover(call: &Call) -> CommandResult {
    declare(
        call,
        RECOVER,
        b"",
        "Stop all other servers, or the cluster may split: this one begins a new cluster if it starts within an hour, unless it finds a leader first",
    )
}

/// Creates the file by which an operator declares something, or with `-cancel` removes it.
fn declare(call: &Call, file: &str, content: &[u8], effect: &str) -> CommandResult {
    let dir = match &call.args[..] {
        [] => return Err(ArgumentError::NoDataDir.into()),
        [dir] => dir,
        all => return Err(ArgumentError::TooMany { expected: 1, got: all.len() }.into()),
    };
    let path = Path::new(dir).join(file);
    if path.parent().is_some_and(|it| matches!(it.try_exists(), Ok(false))) {
        return Err(DataDirError::NoServer(dir.clone()).into());
    }
    if call.is("cancel") {
        fs::remove_file(&path).map_err(|error| DataDirError::Io("remove", path.clone(), error))?;
        say(&format!("Removed {}", path.display()));
    } else {
        fs::write(&path, content)
            .map_err(|error| DataDirError::Io("create", path.clone(), error))?;
        say(&format!("Created {}. {effect}. Until then, -cancel takes that back", path.display()));
    }
    Ok(0)
}
