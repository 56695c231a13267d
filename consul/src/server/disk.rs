//! What must be on disk before others hear of it, and the thread that writes it: heartbeats never wait for a disk.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Weak, mpsc};
use std::{io, thread};

use uwasa_catalog::replica::Moment;
use uwasa_catalog::store::Image;

use super::engine::Event;
use super::journal::Journal;

/// What goes to the disk together.
#[derive(Default)]
pub(super) struct Batch {
    /// To be named when it is there; `None`: nobody waits for it.
    pub(super) token: Option<u64>,
    /// Takes the place of all that was written before.
    image: Option<Box<Image>>,
    /// The first entry among the records, or the one that will come next; 0: not known yet.
    pub(super) first: u64,
    records: Vec<u8>,
}

impl Batch {
    /// Adds what goes to the disk after the rest.
    pub(super) fn add(&mut self, token: Option<u64>, first: u64, records: &[u8]) {
        self.token = token.or(self.token);
        self.first = if self.first == 0 { first } else { self.first };
        self.records.extend(records);
    }

    /// An image makes all records before it unnecessary.
    pub(super) fn replace(&mut self, image: Box<Image>) {
        *self = Self { token: self.token, image: Some(image), ..Self::default() };
    }

    /// Puts what has come meanwhile behind this.
    pub(super) fn follow(&mut self, later: Self) {
        if let Some(image) = later.image {
            self.replace(image);
        }
        self.add(later.token, later.first, &later.records);
    }

    pub(super) fn len(&self) -> usize {
        self.records.len()
    }
}

/// Something to write, with the log that it goes to. Whoever writes has the log to itself.
pub(super) struct Job {
    pub(super) journal: Journal,
    pub(super) batch: Batch,
    /// How things are, if the log has grown so much that an image is to take its place.
    pub(super) moment: Option<Moment>,
}

/// What has come of it.
pub(super) struct Written {
    pub(super) journal: Journal,
    pub(super) batch: Batch,
    /// Why nothing was written.
    pub(super) result: Result<(), String>,
}

impl Job {
    pub(super) fn run(self) -> Written {
        let Self { mut journal, batch, moment } = self;
        let replaced = batch.image.as_ref().map_or(Ok(()), |image| journal.replace(image));
        let written = replaced.and_then(|()| journal.append(batch.first, &batch.records));
        let result = written.map(|()| journal.keep_short(moment));
        Written { journal, batch, result }
    }
}

/// What the thread that writes says: what has come of a job, or the panic that it ended with.
pub(super) type Outcome = Result<Written, Box<dyn Any + Send>>;

/// A thread that writes.
pub(super) struct Writer(mpsc::Sender<Job>);

impl Writer {
    /// What has come of each job is told as an event.
    ///
    /// # Errors
    /// The thread cannot start.
    pub(super) fn new(events: Weak<mpsc::SyncSender<Box<Event>>>) -> io::Result<Self> {
        let (jobs, queue) = mpsc::channel::<Job>();
        let log = tracing::dispatcher::get_default(Clone::clone);
        let run = move || {
            for job in queue {
                let outcome = tracing::dispatcher::with_default(&log, || {
                    catch_unwind(AssertUnwindSafe(|| job.run()))
                });
                // Without a server nobody wants to know.
                let Some(events) = events.upgrade() else { return };
                if events.send(Box::new(Event::Written(outcome))).is_err() {
                    return;
                }
            }
        };
        thread::Builder::new().name("disk".to_owned()).spawn(run)?;
        Ok(Self(jobs))
    }

    /// Has something written; a job that nobody takes comes back.
    pub(super) fn write(&self, job: Job) -> Result<(), Box<Job>> {
        self.0.send(job).map_err(|refused| Box::new(refused.0))
    }
}
