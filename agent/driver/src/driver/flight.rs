//! The running flight recorder. Another thread writes and reads its file, so that a slow disk never stops the node.

mod file;

use std::collections::VecDeque;
use std::fs::File;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use tracing::dispatcher;
use uwasa_core::node::Node;
use uwasa_core::pool::Pool;
use uwasa_core::recording::{Lookup, Recorded, Recorder, Write, answer};
use uwasa_core::time::Instant;
use uwasa_core::why::Explanation;
use uwasa_platform::fs::write_at;
use uwasa_platform_runtime::errors::os_text;

pub use file::{FlightError, FlightFile, FlightSettings};

/// The most jobs that wait for the disk. Lookups get only half of these places, so that they never crowd out a write.
const JOBS_MAX: usize = 64;
/// How long the end of the agent waits for the disk.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long `why` waits for the disk.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
enum Job {
    Write(Vec<Write>),
    /// Answers once the earlier jobs are done.
    Wait(oneshot::Sender<()>),
    LookUp {
        lookup: Box<Lookup>,
        show: fn(Duration) -> String,
        reply: oneshot::Sender<Recorded>,
    },
}

/// What waits for the disk.
#[derive(Debug)]
struct Queue {
    jobs: VecDeque<Job>,
    /// The file, unless a thread is working on it.
    idle: Option<Disk>,
    /// This process has lost a write.
    has_gap: bool,
}

#[derive(Debug)]
struct Disk {
    file: File,
    path: PathBuf,
    bytes: usize,
    header: Option<Write>,
    is_failing: bool,
}

/// A running flight recorder.
#[derive(Debug)]
pub(super) struct Flight {
    pub(super) recorder: Recorder,
    queue: Arc<Mutex<Queue>>,
}

impl Flight {
    pub(super) fn new(FlightFile { file, path, bytes, recorder }: FlightFile) -> Self {
        let disk = Disk { file, path, bytes, header: None, is_failing: false };
        let queue = Queue { jobs: VecDeque::new(), idle: Some(disk), has_gap: false };
        Self { recorder, queue: Arc::new(Mutex::new(queue)) }
    }

    /// Hands what is due by `now` to the disk.
    pub(super) fn flush(&mut self, node: &Node, pool: &Pool, now: Instant) {
        let writes = self.recorder.take_writes(node, pool, now);
        if !writes.is_empty() && !self.send(Job::Write(writes), JOBS_MAX) {
            locked(&self.queue).note_gap();
        }
    }

    /// Writes everything that was recorded. The future ends when that is done, or the disk takes too long.
    pub(super) fn close(mut self, node: &Node, pool: &Pool) -> impl Future<Output = ()> + use<> {
        self.flush(node, pool, Instant::MAX);
        let (done, written) = oneshot::channel();
        self.send(Job::Wait(done), JOBS_MAX + 1);
        async { drop(tokio::time::timeout(CLOSE_TIMEOUT, written).await) }
    }

    /// Answers from the file, after the writes that were flushed. If the disk fails or takes too long, `remembered` is the answer.
    pub(super) fn look_up(
        &self,
        lookup: Lookup,
        show: fn(Duration) -> String,
        remembered: Option<Explanation>,
    ) -> impl Future<Output = Option<Explanation>> + use<> {
        let ((reply, recorded), queue) = (oneshot::channel(), Arc::clone(&self.queue));
        self.send(Job::LookUp { lookup: Box::new(lookup), show, reply }, JOBS_MAX / 2);
        async move {
            let recorded = tokio::time::timeout(LOOKUP_TIMEOUT, recorded).await;
            let is_complete = !locked(&queue).has_gap;
            answer(remembered, recorded.ok().and_then(Result::ok), is_complete)
        }
    }

    /// Queues a job if fewer than `limit` wait. Returns whether it has.
    fn send(&self, job: Job, limit: usize) -> bool {
        let mut queue = locked(&self.queue);
        let has_room = queue.jobs.len() < limit;
        if has_room {
            queue.jobs.push_back(job);
        }
        // The thread ends with its work: while a second one exists, each system call of the process costs more.
        if queue.idle.is_some() {
            let (shared, log) = (Arc::clone(&self.queue), dispatcher::get_default(Clone::clone));
            let worker = std::thread::Builder::new().name("flight-recorder".into());
            // If it cannot start, the jobs wait for the next try.
            drop(worker.spawn(move || dispatcher::with_default(&log, || drain(&shared))));
        }
        has_room
    }
}

impl Queue {
    fn note_gap(&mut self) {
        self.has_gap = true;
        metrics::counter!("agent.flight_recorder.dropped").increment(1);
    }
}

fn locked(queue: &Mutex<Queue>) -> MutexGuard<'_, Queue> {
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

fn drain(queue: &Mutex<Queue>) {
    let mut guard = locked(queue);
    let Some(mut disk) = guard.idle.take() else { return };
    while let Some(job) = guard.jobs.pop_front() {
        drop(guard);
        let is_lost = match job {
            Job::Write(writes) => !disk.write(&writes),
            Job::Wait(done) => {
                let _ = done.send(());
                false
            }
            Job::LookUp { lookup, show, reply } => {
                disk.look_up(*lookup, show, reply);
                false
            }
        };
        guard = locked(queue);
        if is_lost {
            guard.note_gap();
        }
    }
    guard.idle = Some(disk);
}

impl Disk {
    /// Returns whether it has succeeded.
    fn write(&mut self, writes: &[Write]) -> bool {
        self.header = self.header.take().or_else(|| writes.first().cloned());
        let path = self.path.display();
        // The header may be what was lost.
        let mut all = self.header.iter().filter(|_| self.is_failing).chain(writes);
        let result = all.try_for_each(|write| write_at(&self.file, &write.bytes, write.offset));
        match (&result, std::mem::replace(&mut self.is_failing, result.is_err())) {
            (Ok(()), true) => {
                tracing::info!(target: "agent", "The flight recorder writes {path} again")
            }
            (Err(error), false) => {
                tracing::warn!(target: "agent", "The flight recorder cannot write {path}: {}", os_text(error));
            }
            (Ok(()), false) | (Err(_), true) => {}
        }
        result.is_ok()
    }

    fn look_up(
        &self,
        lookup: Lookup,
        show: fn(Duration) -> String,
        reply: oneshot::Sender<Recorded>,
    ) {
        if !reply.is_closed()
            && let Ok(content) = file::read(&self.file, self.bytes)
            && let Some(recorded) = lookup.read(&content, &|it| show(Duration::from_nanos(it)))
        {
            // The caller may have given up meanwhile.
            let _ = reply.send(recorded);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_header_sets_the_default_recording_aside_and_does_not_delete_it() {
        let folder = tempfile::tempdir().unwrap();
        let (path, damaged) = (folder.path().join("flight"), vec![0xff; 4096]);
        std::fs::write(&path, &damaged).unwrap();
        FlightSettings::own(path, 0).unwrap().open("").unwrap();
        assert!(std::fs::read(folder.path().join("flight.previous")).unwrap() == damaged);
    }

    #[test]
    fn a_hanging_disk_blocks_no_caller_and_queues_a_bounded_number_of_writes() {
        let folder = tempfile::tempdir().unwrap();
        let settings = FlightSettings::own(folder.path().join("flight"), 0).unwrap();
        let flight = Flight::new(settings.open("").unwrap());
        // The worker holds the disk for as long as its system call does not return.
        let disk = locked(&flight.queue).idle.take();
        let accepted = (0..1000).filter(|_| flight.send(Job::Write(Vec::new()), JOBS_MAX));
        assert_eq!(accepted.count(), JOBS_MAX);

        locked(&flight.queue).idle = disk;
        drain(&flight.queue);
        assert!(locked(&flight.queue).jobs.is_empty());
    }
}
