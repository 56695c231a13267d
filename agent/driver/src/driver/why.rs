//! Keeps the evidence, and explains the node's view of a member, with times of the wall clock.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::sync::oneshot;
use uwasa_core::recording::Lookup;
use uwasa_core::time::{Instant, duration_nanos};
use uwasa_core::why::{Explanation, Source};

use super::Driver;
use crate::task;

/// A question about a member.
#[derive(Debug)]
pub struct Question {
    /// The member's name.
    pub name: String,
    /// The Unix time of the incident; `None`: the latest one.
    pub at: Option<Duration>,
    /// Whether the flight recording is read too. That may wait for the disk.
    pub reads_recording: bool,
    /// Formats a Unix time.
    pub show: fn(Duration) -> String,
}

/// The Unix time in nanoseconds that today's wall clock gives to `origin`.
pub(super) fn unix_nanos(origin: tokio::time::Instant) -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    duration_nanos(now.saturating_sub(origin.elapsed()))
}

impl Driver {
    /// Shows the outbox to those who keep evidence.
    pub(super) fn observe(&mut self, source: Source) {
        self.evidence.observe_with(&self.node, &self.pool, source, &self.out);
        if let Some(flight) = &mut self.flight {
            flight.recorder.observe(&self.node, &self.pool, source, &self.out);
        }
    }

    /// Lets the flight recorder notice a step of the wall clock.
    pub(super) fn follow_wall_clock(&mut self) {
        if let Some(flight) = &mut self.flight {
            flight.recorder.follow_clock(&self.node, &self.pool, unix_nanos(self.origin));
        }
    }

    pub(super) fn explain(
        &mut self,
        question: &Question,
        reply: oneshot::Sender<Option<Explanation>>,
    ) {
        let Self { node, pool, evidence, flight, .. } = self;
        let (Question { name, show, .. }, origin) = (question, unix_nanos(self.origin));
        let at = question.at.map(duration_nanos);
        let clock = |at: Instant| show(Duration::from_nanos(origin.saturating_add(at.as_nanos())));
        let remembered = evidence.explain_at(node, pool, name, at, origin, &clock);
        // In both cases the caller may have gone away.
        let Some(flight) = flight.as_mut().filter(|_| question.reads_recording) else {
            return drop(reply.send(remembered));
        };
        flight.flush(node, pool, Instant::MAX);
        let lookup = Lookup::new(&flight.recorder, node, pool, name, at);
        let answer = flight.look_up(lookup, *show, remembered);
        task::spawn(async move { drop(reply.send(answer.await)) });
    }
}
