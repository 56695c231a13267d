//! The snapshot file: the runtime's spare threads write it, so that a slow disk never stops the node.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant as Clock};

use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use uwasa_core::config::Config;
use uwasa_core::internal::Past;
use uwasa_core::snapshot::{
    COMPACT_BYTES_MIN, DiskAction, Journal, JournalOptions, Record, Restored,
};
use uwasa_core::time::Instant;
use uwasa_platform::fs::truncate;
use uwasa_platform_runtime::files;

use super::narrate::milliseconds;
use crate::file::{Kind, sync, write_atomically};
use crate::task;
use uwasa_platform_runtime::errors::os_text;

/// Actions that wait for the disk. When it hangs that long, the file counts as damaged and is replaced later.
const ACTIONS: usize = 1_024;

/// How long the end of the agent waits for the disk. A file system that hangs may do so for ever.
const PATIENCE: Duration = Duration::from_secs(10);

/// How often somebody looks whether the file is still there while nothing is written.
const LOOK: Duration = Duration::from_secs(10);

/// Pause between two log records about a disk that does not take the snapshot.
const COMPLAINTS: Duration = Duration::from_secs(60);

/// Largest snapshot that is read, in bytes: several times what the largest cluster needs.
const BYTES_MAX: u64 = 256 << 20;

/// Access rights of a new snapshot.
const MODE: u32 = 0o644;

/// A snapshot file that is kept.
#[derive(Debug)]
pub(super) struct Disk {
    journal: Journal,
    actions: Vec<DiskAction>,
    writer: mpsc::Sender<DiskAction>,
    failures: Option<mpsc::Receiver<io::Error>>,
    /// When a failure was logged last. A disk that stays full is tried again every few seconds.
    complained: Option<Clock>,
    task: JoinHandle<()>,
    /// What the file said of earlier events when it was opened.
    pub(super) past: Past,
}

impl Disk {
    /// Reads the file, if there is one, and starts its writer.
    ///
    /// # Errors
    ///
    /// It cannot be opened for reading and writing.
    pub(super) fn open(
        path: &Path,
        name: &str,
        config: &Config,
        signs: bool,
    ) -> io::Result<(Self, Restored)> {
        let file = open(path)?;
        let mut bytes = Vec::new();
        let whole = (&file).take(BYTES_MAX).read_to_end(&mut bytes);
        let restored = Restored::read(&bytes, config.rejoin_after_leave);
        log_restored(&restored, &bytes, config.rejoin_after_leave);
        let options = JournalOptions {
            rejoin_after_leave: config.rejoin_after_leave,
            compact_bytes_min: COMPACT_BYTES_MIN,
        };
        let mut actions = Vec::new();
        let mut journal = Journal::open(&restored, options, &mut actions);
        if config.rules().catch_up_events {
            journal.sync_events();
        }
        if signs {
            journal.sign_as(name);
        }
        if let Err(error) = whole {
            tracing::error!(target: "serf", "Failed to read snapshot: {error}");
            journal.write_failed();
        }
        let (writer, inbox) = mpsc::channel(ACTIONS);
        let (report, failures) = mpsc::channel(1);
        // Of a link, what it leads to is replaced.
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let task = task::spawn(write(file, path, inbox, report));
        let past = Past::read(&bytes, name, config.rejoin_after_leave, config.rules());
        past.continue_in(&mut journal);
        let mut disk = Self {
            journal,
            actions,
            writer,
            failures: Some(failures),
            complained: None,
            task,
            past,
        };
        disk.flush();
        Ok((disk, restored))
    }

    /// The disk, and where its failures are reported.
    pub(super) fn split(mut self) -> (Option<Self>, Option<mpsc::Receiver<io::Error>>) {
        let failures = self.failures.take();
        (Some(self), failures)
    }

    /// Takes one record.
    pub(super) fn append(&mut self, record: &Record, now: Instant) {
        let start = Clock::now();
        self.journal.append(record, now, &mut self.actions);
        self.flush();
        // The writer gets an event's clock before the application gets the event.
        self.flush_if_due(now);
        metrics::histogram!("serf.snapshot.appendLine").record(milliseconds(start.elapsed()));
    }

    /// When [`Disk::flush_if_due`] is to be called; `None` if nothing waits.
    pub(super) fn flush_due(&self) -> Option<Instant> {
        self.journal.flush_due()
    }

    /// Writes what has waited long enough: nothing may follow it for hours.
    pub(super) fn flush_if_due(&mut self, now: Instant) {
        if self.flush_due().is_some_and(|due| due <= now) {
            self.journal.flush_now(now, &mut self.actions);
            self.flush();
        }
    }

    /// The writer could not carry out an action.
    pub(super) fn write_failed(&mut self, error: &io::Error) {
        if self.complained.is_none_or(|at| at.elapsed() > COMPLAINTS) {
            self.complained = Some(Clock::now());
            tracing::error!(target: "serf", "Failed to update snapshot: {}", os_text(error));
        }
        self.journal.write_failed();
    }

    /// Writes what is left, and waits for it.
    pub(super) async fn close(mut self) {
        self.journal.shut_down(&mut self.actions);
        self.flush();
        let Self { writer, task, .. } = self;
        drop(writer);
        // A writer that panicked has nothing more to lose.
        if timeout(PATIENCE, task).await.is_err() {
            tracing::error!(target: "serf", "Failed to write the end of the snapshot in {PATIENCE:?}");
        }
    }

    fn flush(&mut self) {
        for action in self.actions.drain(..) {
            if self.writer.try_send(action).is_err() {
                metrics::counter!("serf.snapshot.overflow").increment(1);
                self.journal.write_failed();
                break;
            }
        }
    }
}

fn log_restored(restored: &Restored, bytes: &[u8], rejoin_after_leave: bool) {
    if rejoin_after_leave && bytes.split(|&byte| byte == b'\n').any(|line| line == b"leave") {
        // Serf reads the file twice and says so twice.
        for _ in 0..2 {
            tracing::info!(target: "serf", "Ignoring previous leave in snapshot");
        }
    }
    if restored.skipped > 0 {
        let lines = restored.skipped;
        tracing::warn!(target: "serf", "Unrecognized snapshot lines: {lines}");
    }
}

/// Opens a snapshot to read it and go on with it; makes the file if there is none.
///
/// # Errors
///
/// The operating system's; it is no file, or larger than any snapshot.
pub fn open(path: &Path) -> io::Result<File> {
    let file = files::open(OpenOptions::new().read(true).append(true).create(true), path, MODE)?;
    let found = file.metadata()?;
    if Kind::of(&found)? == Kind::Pipe {
        return Err(io::Error::other("is a pipe, not a file"));
    }
    if found.len() > BYTES_MAX {
        let limit = BYTES_MAX >> 20;
        return Err(io::Error::other(format!(
            "is larger than {limit} MiB, the limit for a snapshot"
        )));
    }
    Ok(file)
}

/// Hands batches of actions to spare threads, one after the other. After a failure what follows is dropped, up to the
/// next replacement.
async fn write(
    file: File,
    path: PathBuf,
    mut inbox: mpsc::Receiver<DiskAction>,
    report: mpsc::Sender<io::Error>,
) {
    let len = file.metadata().map_or(0, |found| found.len());
    let mut writer = Writer { file, path, len, damaged: false };
    let mut batch = Vec::new();
    // Without actions it only looks whether the file is still there.
    while timeout(LOOK, inbox.recv_many(&mut batch, ACTIONS)).await != Ok(0) {
        let actions = std::mem::take(&mut batch);
        let was_damaged = writer.damaged;
        let written = tokio::task::spawn_blocking(move || {
            let error = writer.write(actions);
            (writer, error)
        });
        let Ok((back, error)) = written.await else { return };
        writer = back;
        if was_damaged && !writer.damaged {
            tracing::info!(target: "serf", "Snapshot writes have recovered");
        }
        if let Some(error) = error {
            // One report waiting says it all.
            let _ = report.try_send(error);
        }
    }
}

/// The file and how it stands.
struct Writer {
    file: File,
    path: PathBuf,
    /// How long the file is by what was written.
    len: u64,
    /// An action failed: what lies in the file is unknown until it is replaced.
    damaged: bool,
}

impl Writer {
    /// Carries out actions in order; the first error.
    fn write(&mut self, actions: Vec<DiskAction>) -> Option<io::Error> {
        let mut first = None;
        if !self.damaged && !self.is_in_place() {
            self.damaged = true;
            first = Some(io::Error::other("the file was removed or changed, rewriting it"));
        }
        for action in actions {
            if self.damaged && !matches!(action, DiskAction::Replace(_)) {
                continue;
            }
            let done = self.carry_out(action);
            self.damaged = done.is_err();
            first = first.or(done.err());
        }
        first
    }

    /// Whether the path still leads to the file that is written, and nobody else has written to it.
    fn is_in_place(&self) -> bool {
        let (Ok(own), found) = (self.file.metadata(), files::identity(&self.path)) else {
            return true;
        };
        match found {
            Ok(found) => {
                files::identity_of(&self.file).is_ok_and(|own| own == found)
                    && (own.len() == self.len || !own.is_file())
            }
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        }
    }

    fn carry_out(&mut self, action: DiskAction) -> io::Result<()> {
        match action {
            DiskAction::Truncate { len } => {
                truncate(&self.file, &self.path, len)?;
                self.len = len;
            }
            DiskAction::Write(bytes) => {
                self.file.write_all(&bytes)?;
                self.len += bytes.len() as u64;
            }
            DiskAction::Sync => sync(&self.file)?,
            DiskAction::Replace(bytes) => {
                let start = Clock::now();
                write_atomically(&self.path, &bytes, MODE)?;
                self.file = open(&self.path)?;
                self.len = bytes.len() as u64;
                let took = milliseconds(start.elapsed());
                metrics::histogram!("serf.snapshot.compact").record(took);
            }
        }
        Ok(())
    }
}
