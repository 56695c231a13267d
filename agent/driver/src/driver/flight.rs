//! The file of the flight recorder. Another thread writes it, so that a slow disk never stops the node.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use uwasa_core::recording::{
    RING_BYTES_MAX, Recorder, RecorderOptions, START_BYTES, Write, is_blank, is_recording,
};
use uwasa_core::time::Instant;
use uwasa_platform::fs::{rename, write_at};
use uwasa_platform_runtime::files;

use uwasa_platform_runtime::errors::os_text;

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
    /// One that has nothing to replay is dropped instead. `commit` is the commit that the program was built from.
    ///
    /// # Errors
    /// [`FlightError`].
    pub fn create(&self, commit: &'static str) -> Result<FlightFile, FlightError> {
        let path = &self.path;
        let failed = |error| FlightError::File(path.clone(), error);
        let in_use = || FlightError::InUse(path.clone());
        let lock = |file: File| files::mark_in_use(&file).map(|()| file).map_err(|_| in_use());
        if let Ok(found) = path.metadata() {
            if !found.is_file() {
                return Err(FlightError::Foreign(path.clone()));
            }
            let mut start = Vec::new();
            let old = lock(files::open_unused(path).map_err(failed)?.ok_or_else(in_use)?)?;
            (&old).take(START_BYTES as u64).read_to_end(&mut start).map_err(failed)?;
            if start.is_empty() || is_blank(&start, found.len()) {
                std::fs::remove_file(path).map_err(failed)?;
            } else if is_recording(&start) {
                rename(path, &previous(path)).map_err(failed)?;
            } else {
                return Err(FlightError::Foreign(path.clone()));
            }
        }
        let file = files::open(OpenOptions::new().write(true).create_new(true), path, MODE);
        let file = lock(file.map_err(failed)?)?;
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).map_err(|error| failed(io::Error::other(error)))?;
        let disk = Disk { file, path: path.clone(), header: None, failed_at: None };
        let queue = Queue { batches: VecDeque::new(), idle: Some(disk), has_gap: false };
        Ok(FlightFile { settings: self.clone(), commit, seed, queue: Arc::new(Mutex::new(queue)) })
    }
}

fn previous(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".previous");
    name.into()
}

/// Writes, and who wants to know that they are done.
type Batch = (Vec<Write>, Option<oneshot::Sender<()>>);

/// An empty recording, ready for [`Handle::record`](super::Handle::record).
#[derive(Debug)]
pub struct FlightFile {
    settings: FlightSettings,
    commit: &'static str,
    seed: [u8; 32],
    queue: Arc<Mutex<Queue>>,
}

/// Removes the recording when it is dropped, unless the agent has started. Otherwise the next try of a failed start would
/// make it `FILE.previous`, in place of the last real run.
#[derive(Debug)]
#[must_use]
pub struct FlightGuard(Option<PathBuf>);

impl FlightGuard {
    /// The agent has started.
    pub fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for FlightGuard {
    fn drop(&mut self) {
        if let Some(path) = &self.0 {
            // The error of the start is the one to report.
            drop(std::fs::remove_file(path));
        }
    }
}

/// What waits for the disk.
#[derive(Debug)]
struct Queue {
    batches: VecDeque<Batch>,
    /// The file, unless a thread is writing it.
    idle: Option<Disk>,
    /// Writes were lost since the recorder last asked.
    has_gap: bool,
}

#[derive(Debug)]
struct Disk {
    file: File,
    path: PathBuf,
    header: Option<Write>,
    failed_at: Option<std::time::Instant>,
}

fn locked(queue: &Mutex<Queue>) -> MutexGuard<'_, Queue> {
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

impl FlightFile {
    /// A guard to hold for the rest of the agent's start.
    pub fn guard(&self) -> FlightGuard {
        FlightGuard(Some(self.settings.path.clone()))
    }

    /// Queues a batch. Returns whether nothing was lost since the last one.
    fn send(&self, batch: Batch) -> bool {
        let mut queue = locked(&self.queue);
        let has_room = queue.batches.len() < BATCHES;
        if has_room {
            queue.batches.push_back(batch);
        }
        // The thread ends with its work: while a second one exists, each system call of the process costs more.
        if queue.idle.is_some() {
            let shared = Arc::clone(&self.queue);
            let writer = std::thread::Builder::new().name("flight-recorder".into());
            // If it cannot start, the batches wait for the next try.
            drop(writer.spawn(move || drain(&shared)));
        }
        has_room & !std::mem::take(&mut queue.has_gap)
    }
}

fn drain(queue: &Mutex<Queue>) {
    let mut guard = locked(queue);
    let Some(mut disk) = guard.idle.take() else { return };
    while let Some((writes, _done)) = guard.batches.pop_front() {
        drop(guard);
        let has_recovered = disk.write(&writes);
        guard = locked(queue);
        guard.has_gap |= has_recovered;
    }
    guard.idle = Some(disk);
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
        options.commit = file.commit;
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
        if !self.file.send((writes, done)) {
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

impl Disk {
    /// Returns whether this is the first success after a failure.
    fn write(&mut self, writes: &[Write]) -> bool {
        self.header = self.header.take().or_else(|| writes.first().cloned());
        if self.failed_at.is_some_and(|at| at.elapsed() < RETRY_AFTER) {
            return false;
        }
        let path = self.path.display();
        // The header may be what was lost.
        let mut all = self.header.iter().filter(|_| self.failed_at.is_some()).chain(writes);
        match all.try_for_each(|write| write_at(&self.file, &write.bytes, write.offset)) {
            Ok(()) if self.failed_at.take().is_some() => {
                tracing::info!(target: "agent", "The flight recorder writes {path} again");
                return true;
            }
            Ok(()) => {}
            Err(error) => {
                if self.failed_at.replace(std::time::Instant::now()).is_none() {
                    tracing::error!(target: "agent", "The flight recorder cannot write {path}: {}", os_text(&error));
                }
            }
        }
        false
    }
}
