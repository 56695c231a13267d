//! What shows that HashiCorp's Consul has run after Uwasa in a data directory that has no [fingerprints](super::fingerprints).
//!
//! That is a directory which a release before 0.2.0 has taken over, or which began as Uwasa's. Only the content of files counts as
//! evidence, because a copy of a directory gives its files new times, in any order.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use uwasa_agent::file::write_atomically;
use uwasa_core::snapshot::Restored;

use super::fingerprints::GOSSIP_SNAPSHOT;
use super::local_state;
use super::takeover::{COPIED_GOSSIP, SERVER, has_copies};

/// Holds the length of the gossip snapshot at Uwasa's last stop, and the node name. Every release of Uwasa deletes the files with
/// this extension in `local/` at its start, so only a run of Consul leaves the file in place.
const STOP_FILE: &str = "stopped.tmp";
/// File times that are closer than this show no order.
const TIME_MARGIN: Duration = Duration::from_secs(1);

/// Whether this file of Consul is from a run after Uwasa's last one.
pub(super) fn is_later(data_dir: &Path, name: &str) -> bool {
    // Uwasa would have made the copies if it had found any file of Consul at its first start.
    let has_run = !has_copies(data_dir) || name == GOSSIP_SNAPSHOT && has_diverged(data_dir);
    has_run && has_uwasa_stopped_before(data_dir, name)
}

/// Whether Uwasa has files here, and has written none of them clearly after this one. Releases before 0.2.0 went on with their own
/// files after a run of Consul, and those are then the current ones.
fn has_uwasa_stopped_before(data_dir: &Path, name: &str) -> bool {
    let written = |path: &Path| fs::metadata(path).ok()?.modified().ok();
    let own = [local_state::NAME, SERVER, COPIED_GOSSIP].map(|it| data_dir.join(it));
    let files = own.iter().filter_map(|it| fs::read_dir(it).ok()).flatten().flatten();
    let last = files.filter_map(|it| written(&it.path())).max().unwrap_or(SystemTime::UNIX_EPOCH);
    let limit = written(&data_dir.join(name)).and_then(|it| it.checked_add(TIME_MARGIN));
    own.iter().any(|it| it.exists()) && limit.is_some_and(|limit| last <= limit)
}

/// Whether Consul's gossip snapshot has changed since Uwasa copied it.
fn has_diverged(data_dir: &Path) -> bool {
    let copy = fs::read(data_dir.join(COPIED_GOSSIP).join("local.snapshot"));
    let both = fs::read(data_dir.join(GOSSIP_SNAPSHOT)).ok().zip(copy.ok());
    both.is_some_and(|(original, copy)| diverges(&original, &copy))
}

/// Both programs append to a snapshot at each start. So the copy begins with the original, until one of the two is compacted.
fn diverges(original: &[u8], copy: &[u8]) -> bool {
    // Uwasa has cut off a torn last line.
    let whole = original.iter().rposition(|it| *it == b'\n').map_or(0, |it| it + 1);
    if copy.starts_with(&original[..whole]) {
        return false;
    }
    // A compacted file has its members, and then all three clocks. Lamport time is all that is left of its past.
    let mut lines = copy.split(|it| *it == b'\n').skip_while(|it| it.starts_with(b"alive: "));
    let is_compacted = ["clock: ", "event-clock: ", "query-clock: "]
        .iter()
        .all(|start| lines.next().is_some_and(|it| it.starts_with(start.as_bytes())));
    let clock = |bytes| Restored::read(bytes, true).clocks.member;
    !is_compacted || clock(original) > clock(copy)
}

fn stop_file(data_dir: &Path) -> PathBuf {
    data_dir.join(local_state::NAME).join(STOP_FILE)
}

/// Notes where the gossip snapshot ends, once gossip has stopped. In a directory that began as Uwasa's, Consul would append to the
/// same file, and a client of Consul may write no other.
pub(crate) fn note_stop(data_dir: &Path, node: &str) -> io::Result<()> {
    if has_copies(data_dir) {
        return Ok(());
    }
    let length = fs::metadata(data_dir.join(GOSSIP_SNAPSHOT))?.len();
    write_atomically(&stop_file(data_dir), format!("{length} {node}\n").as_bytes(), 0o600)
}

/// Whether another program has started as this node since [`note_stop`].
pub(super) fn has_started_since_stop(data_dir: &Path) -> bool {
    let has_started = || {
        let note = fs::read_to_string(stop_file(data_dir)).ok()?;
        let (length, node) = note.strip_suffix('\n')?.split_once(' ')?;
        let snapshot = fs::read(data_dir.join(GOSSIP_SNAPSHOT)).ok()?;
        let appended = snapshot.get(length.parse::<usize>().ok()?..)?;
        Some(appended.starts_with(format!("alive: {node} ").as_bytes()))
    };
    has_started() == Some(true)
}
