//! The file of the flight recorder. A thread of its own writes it, so that a slow disk never stops the node.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use nix::fcntl::{Flock, FlockArg};
use tokio::sync::oneshot;
use uwasa_core::recording::{RING_BYTES_MAX, Recorder, RecorderOptions, Write, is_recording};
use uwasa_core::time::Instant;

use crate::go::errors::os_text;

/// Batches of writes that may wait for the disk.
const BATCHES: usize = 8;
/// How long the end of the agent, or `why`, waits for the disk.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause after a failed write.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// It holds the tags and addresses of all members, and perhaps keys.
const MODE: u32 = 0o600;

/// What `-flight-recorder` and its companions ask for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FlightSettings {
    path: PathBuf,
    bytes: usize,
    secrets: bool,
}

/// Why the flight recorder cannot start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FlightError {
    /// The size is out of range.
    #[error("-flight-recorder-size={0} is out of range: give 1 to {max} MiB", max = RING_BYTES_MAX >> 20)]
    Size(i64),
    /// A companion flag stands alone.
    #[error("-flight-recorder-size and -flight-recorder-secrets need -flight-recorder=FILE")]
    NoFile,
    /// The path leads to something that must not be replaced.
    #[error("-flight-recorder={}: it exists and is not a flight recording: give another path", .0.display())]
    Foreign(PathBuf),
    /// Another agent records there.
    #[error("-flight-recorder={}: another agent records to it: give each agent its own file", .0.display())]
    InUse(PathBuf),
    /// The system refuses.
    #[error("-flight-recorder={}: {}: give a writable path in a directory that exists", .0.display(), os_text(.1))]
    File(PathBuf, io::Error),
}

impl FlightSettings {
    /// The settings for a path, a size in MiB (0: the default) and whether to record secrets; `None` without a path.
    ///
    /// # Errors
    /// [`FlightError::Size`], [`FlightError::NoFile`].
    pub fn new(path: &str, mebibytes: i64, secrets: bool) -> Result<Option<Self>, FlightError> {
        if path.is_empty() {
            return if mebibytes == 0 && !secrets { Ok(None) } else { Err(FlightError::NoFile) };
        }
        let bytes = match usize::try_from(mebibytes) {
            Ok(0) => RecorderOptions::default().bytes,
            Ok(size) if size <= RING_BYTES_MAX >> 20 => size << 20,
            Ok(_) | Err(_) => return Err(FlightError::Size(mebibytes)),
        };
        Ok(Some(Self { path: path.into(), bytes, secrets }))
    }

    /// Creates the file. A recording that is there becomes `FILE.previous`: a restart must not erase the incident that caused it.
    ///
    /// # Errors
    /// [`FlightError`].
    pub fn create(&self) -> Result<FlightFile, FlightError> {
        let path = &self.path;
        let failed = |error| FlightError::File(path.clone(), error);
        let lock = |file: File| {
            Flock::lock(file, FlockArg::LockExclusiveNonblock)
                .map_err(|_| FlightError::InUse(path.clone()))
        };
        if let Ok(found) = path.metadata() {
            let mut start = Vec::new();
            let old = found.is_file().then(|| File::open(path)).transpose().map_err(failed)?;
            let old = lock(old.ok_or_else(|| FlightError::Foreign(path.clone()))?)?;
            (&*old).take(16).read_to_end(&mut start).map_err(failed)?;
            if is_recording(&start) {
                std::fs::rename(path, previous(path)).map_err(failed)?;
            } else if start.is_empty() {
                std::fs::remove_file(path).map_err(failed)?;
            } else {
                return Err(FlightError::Foreign(path.clone()));
            }
        }
        let file = lock(
            OpenOptions::new()
                .write(true)
                .create_new(true)
                .mode(MODE)
                .open(path)
                .map_err(failed)?,
        )?;
        let (mut seed, (batches, inbox)) = ([0; 32], sync_channel(BATCHES));
        getrandom::fill(&mut seed).map_err(|error| failed(io::Error::other(error)))?;
        let has_failed = Arc::new(AtomicBool::new(false));
        let (path, flag) = (path.clone(), Arc::clone(&has_failed));
        let writer = std::thread::Builder::new().name("flight-recorder".into());
        writer.spawn(move || write(&file, &path, &inbox, &flag)).map_err(failed)?;
        Ok(FlightFile { settings: self.clone(), seed, batches, has_failed })
    }
}

fn previous(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".previous");
    name.into()
}

/// Writes, and who wants to know that they are done.
type Batch = (Vec<Write>, Option<oneshot::Sender<()>>);

/// An empty recording, ready for [`Agent::record`](crate::agent::Agent::record).
#[derive(Debug)]
pub struct FlightFile {
    settings: FlightSettings,
    seed: [u8; 32],
    batches: SyncSender<Batch>,
    has_failed: Arc<AtomicBool>,
}

/// A running flight recorder.
#[derive(Debug)]
pub(super) struct Flight {
    pub(super) recorder: Recorder,
    file: FlightFile,
}

impl Flight {
    /// `origin`: the Unix time at which the node's clock showed zero.
    pub(super) fn new(file: FlightFile, origin: Duration) -> Self {
        let mut options = RecorderOptions::default();
        (options.bytes, options.secrets) = (file.settings.bytes, file.settings.secrets);
        options.origin_unix_nanos = uwasa_core::time::duration_nanos(origin);
        Self { recorder: Recorder::new(&options, file.seed), file }
    }

    /// Hands what is due by `now` to the disk. Returns whether the recorder goes on.
    pub(super) fn flush(&mut self, now: Instant, done: Option<oneshot::Sender<()>>) -> bool {
        let writes = match self.recorder.take_writes(now) {
            Ok(writes) if writes.is_empty() && done.is_none() => return true,
            Ok(writes) => writes,
            Err(error) => {
                tracing::error!(target: "agent", "The flight recorder has stopped: {error}; raise -flight-recorder-size");
                return false;
            }
        };
        if self.file.batches.try_send((writes, done)).is_err()
            | self.file.has_failed.swap(false, Ordering::Relaxed)
        {
            metrics::counter!("agent.flight_recorder.dropped").increment(1);
            self.recorder.write_failed();
        }
        true
    }

    /// Writes everything that was recorded. The future ends when that is done, or the disk takes too long.
    pub(super) fn sync(&mut self) -> impl Future<Output = ()> + use<> {
        let (done, written) = oneshot::channel();
        self.flush(Instant::MAX, Some(done));
        async { drop(tokio::time::timeout(WRITE_TIMEOUT, written).await) }
    }
}

fn write(file: &File, path: &Path, inbox: &Receiver<Batch>, has_failed: &AtomicBool) {
    let (mut header, mut failed_at) = (None, None::<std::time::Instant>);
    for (writes, _done) in inbox {
        header = header.or_else(|| writes.first().cloned());
        if failed_at.is_some_and(|at| at.elapsed() < RETRY_AFTER) {
            continue;
        }
        // The header may be what was lost.
        let mut all = header.iter().filter(|_| failed_at.is_some()).chain(&writes);
        match all.try_for_each(|write| file.write_all_at(&write.bytes, write.offset)) {
            Ok(()) if failed_at.take().is_some() => {
                tracing::info!(target: "agent", "The flight recorder writes {} again", path.display());
                has_failed.store(true, Ordering::Relaxed);
            }
            Ok(()) => {}
            Err(error) => {
                if failed_at.replace(std::time::Instant::now()).is_none() {
                    tracing::error!(target: "agent", "The flight recorder cannot write {}: {}", path.display(), os_text(&error));
                }
            }
        }
    }
}
