//! What shows that HashiCorp's Consul has run after Uwasa in a data directory that has no [fingerprints](super::fingerprints).
//!
//! That is a directory which a release before 0.2.0 has taken over, or which began as Uwasa's. Only the content of files counts as
//! evidence, because a copy of a directory gives its files new times, in any order.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use uwasa_agent::file::write_atomically;
use uwasa_core::snapshot::{Restored, signature};

use super::fingerprints::GOSSIP_SNAPSHOT;
use super::local_state::{self, Error, failed};
use super::takeover::{COPIED_GOSSIP, SERVER, has_copies};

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

/// A snapshot without its torn last line, which Uwasa cuts off at its start.
fn whole_lines(snapshot: &[u8]) -> &[u8] {
    &snapshot[..snapshot.iter().rposition(|it| *it == b'\n').map_or(0, |it| it + 1)]
}

/// Both programs append to a snapshot at each start. So the copy begins with the original, until one of the two is compacted.
fn diverges(original: &[u8], copy: &[u8]) -> bool {
    if copy.starts_with(whole_lines(original)) {
        return false;
    }
    // A compacted file has its members and a signature, and then all three clocks. Lamport time is all that is left of its past.
    let mut lines = copy
        .split(|it| *it == b'\n')
        .skip_while(|it| it.starts_with(b"alive: ") || it.starts_with(b"#"));
    let is_compacted = ["clock: ", "event-clock: ", "query-clock: "]
        .iter()
        .all(|start| lines.next().is_some_and(|it| it.starts_with(start.as_bytes())));
    let clock = |bytes| Restored::read(bytes, true).clocks.member;
    !is_compacted || clock(original) > clock(copy)
}

fn signed_file(data_dir: &Path) -> PathBuf {
    data_dir.join(local_state::NAME).join(local_state::SIGNED)
}

/// Before a client's gossip starts: accepts the starts in its snapshot so far, and notes that Uwasa signs all later ones. In a
/// directory that began as Uwasa's, Consul would append to the same snapshot, and a client of Consul may write no other file.
pub(crate) fn begin_signing(data_dir: &Path, node: &str) -> Result<(), Error> {
    let (note, path) = (signed_file(data_dir), data_dir.join(GOSSIP_SNAPSHOT));
    if has_copies(data_dir) || note.exists() {
        return Ok(());
    }
    let snapshot = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        bytes => bytes.map_err(failed("read", &path))?,
    };
    if signature::has_unsigned_start(&snapshot) {
        let accepted = [whole_lines(&snapshot), &signature::acceptance(node)].concat();
        write_atomically(&path, &accepted, 0o644).map_err(failed("write", &path))?;
    }
    write_atomically(&note, b"", 0o600).map_err(failed("write", &note))
}

/// Whether Consul has started on the gossip snapshot since [`begin_signing`], and after Uwasa's last start.
pub(super) fn has_consul_started(data_dir: &Path) -> bool {
    signed_file(data_dir).exists()
        && !has_copies(data_dir)
        && fs::read(data_dir.join(GOSSIP_SNAPSHOT))
            .is_ok_and(|it| signature::has_unsigned_start(&it))
}
