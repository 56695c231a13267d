//! Decides when a node's conclusions are written.

use std::collections::BTreeSet;

use super::ring::{self, Header, Ring, VERSION, Write};
use crate::base::time::{Instant, MILLISECOND, SECOND};
use crate::io::{Outbox, Stored};
use crate::node::Node;
use crate::pool::{NodeId, Pool};
use crate::trace::{ProbeOutcome, Trace};
use crate::why::{Conclusions, Dated, Source, Witness};

/// The longest time that a state change or a failed probe waits for its write.
const FLUSH_CHANGE_AFTER: u64 = SECOND / 2;
/// The same for other evidence in the [`AFTERMATH`] of a change, where it may decide the cause.
const FLUSH_AFTERMATH_AFTER: u64 = 2 * SECOND;
const AFTERMATH: u64 = 60 * SECOND;
/// The same at other times. Attempts to reach an absent member go on for days, and those of one frame take only one entry.
const FLUSH_AFTER: u64 = 300 * SECOND;
/// A smaller difference between two readings of the wall clock's origin is no step of that clock.
const STEP_MIN: u64 = 100 * MILLISECOND;
/// The most members in one frame of a roster.
const ROSTER_MEMBERS_MAX: usize = 512;

/// Settings of a [`Recorder`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RecorderOptions {
    /// The largest size of the file. 8 MiB.
    pub bytes: usize,
    /// The commit that the program was built from.
    pub commit: &'static str,
}

impl Default for RecorderOptions {
    #[inline]
    fn default() -> Self {
        Self { bytes: 8 << 20, commit: "unknown" }
    }
}

/// Records the conclusions of one node. That needs `Options::trace` and [`Outbox::listen`].
#[derive(Debug)]
pub struct Recorder {
    ring: Ring,
    /// The sequence number of the first frame of this process.
    run: u64,
    /// The Unix time in nanoseconds at which the node's clock showed zero.
    origin: u64,
    witness: Witness,
    /// The members for the next roster.
    unlisted: BTreeSet<NodeId>,
    /// The last lap of the ring in which all members were listed.
    listed_lap: u64,
    due: Instant,
    aftermath_until: Instant,
    writes: Vec<Write>,
}

impl Recorder {
    /// A recorder for an empty file. `id` must be random.
    #[inline]
    #[must_use]
    pub fn new(options: &RecorderOptions, id: u64) -> Self {
        Self::with_ring(Ring::new(id, options.bytes), options)
    }

    /// A recorder that continues `file`; `None` if that is no recording of today's format, or is larger than `options` allow.
    #[inline]
    #[must_use]
    pub fn resume(options: &RecorderOptions, file: &[u8]) -> Option<Self> {
        Some(Self::with_ring(Ring::resume(file, options.bytes)?, options))
    }

    #[inline]
    fn with_ring(ring: Ring, options: &RecorderOptions) -> Self {
        let header = Header {
            version: VERSION,
            id: ring.id,
            origin_unix_nanos: 0,
            has_secrets: false,
            build: ring::build(options.commit),
        };
        Self {
            run: ring.sequence,
            ring,
            origin: 0,
            witness: Witness::new(),
            unlisted: BTreeSet::new(),
            listed_lap: 0,
            due: Instant::ZERO,
            aftermath_until: Instant::ZERO,
            writes: vec![header.write()],
        }
    }

    /// Starts to record `node`. `origin` is the Unix time in nanoseconds at which its clock showed zero.
    #[inline]
    pub fn begin(&mut self, node: &Node, pool: &Pool, origin: u64) {
        self.origin = origin;
        self.witness.resume(node, pool);
        self.unlisted.extend(node.members(pool).map(|member| member.id));
    }

    /// Takes in the call that `node` has just handled, before `out` is drained.
    pub fn observe(&mut self, node: &Node, pool: &Pool, source: Source, out: &Outbox) {
        self.witness.observe(node, pool, source, out);
        let (now, mut is_change) = (node.now(), false);
        for effect in out.effects() {
            let Stored::Trace(trace) = effect else { continue };
            if let Trace::Status { subject, from: None, .. } = *trace {
                self.unlisted.insert(subject);
            }
            is_change |= matches!(
                trace,
                Trace::Edge { .. }
                    | Trace::Status { .. }
                    | Trace::Refuted { .. }
                    | Trace::ProbeEnded { outcome: ProbeOutcome::Failed { .. }, .. }
            );
        }
        if !self.witness.has_evidence() && self.unlisted.is_empty() {
            return;
        }
        let delay = if is_change {
            self.aftermath_until = now.plus_nanos(AFTERMATH);
            FLUSH_CHANGE_AFTER
        } else if now < self.aftermath_until {
            FLUSH_AFTERMATH_AFTER
        } else {
            FLUSH_AFTER
        };
        self.due = self.due.min(now.plus_nanos(delay));
    }

    /// Follows the wall clock. `origin` is as for [`Recorder::begin`], and changes when that clock is set or the machine is
    /// suspended. The evidence so far keeps the old origin.
    #[inline]
    pub fn follow_clock(&mut self, node: &Node, pool: &Pool, origin: u64) {
        if origin.abs_diff(self.origin) >= STEP_MIN {
            self.end_frames(node, pool);
            self.origin = origin;
        }
    }

    /// When [`Recorder::take_writes`] has something without further input.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        if self.writes.is_empty() { self.due } else { Instant::ZERO }
    }

    /// What is to be written by `now`, in order. [`Instant::MAX`] takes everything.
    #[inline]
    pub fn take_writes(&mut self, node: &Node, pool: &Pool, now: Instant) -> Vec<Write> {
        if self.due <= now {
            self.end_frames(node, pool);
        }
        core::mem::take(&mut self.writes)
    }

    /// The node's present view of the member `name`, as a roster that follows the last frame.
    #[inline]
    pub(super) fn present(&self, node: &Node, pool: &Pool, name: &str) -> Dated {
        self.date(self.witness.roster(pool.find(name), node, pool))
    }

    /// Encodes all that is pending. Frames name their members, so this must precede a sweep of the pool's names.
    #[inline]
    pub(crate) fn end_frames(&mut self, node: &Node, pool: &Pool) {
        self.due = Instant::MAX;
        for conclusions in self.witness.take(node, pool) {
            self.write(false, conclusions);
        }
        // The roster of the previous lap is about to be overwritten.
        if core::mem::replace(&mut self.listed_lap, self.ring.laps) != self.ring.laps {
            self.unlisted.extend(node.members(pool).map(|member| member.id));
        }
        let unlisted = Vec::from_iter(core::mem::take(&mut self.unlisted));
        for members in unlisted.chunks(ROSTER_MEMBERS_MAX) {
            self.write(true, self.witness.roster(members.iter().copied(), node, pool));
        }
    }

    /// The pool has freed names, whose ids may now go to other members.
    #[inline]
    pub(crate) fn names_forgotten(&mut self, node: &Node, pool: &Pool) {
        self.witness.resume(node, pool);
    }

    #[inline]
    fn date(&self, conclusions: Conclusions) -> Dated {
        Dated { run: self.run, origin_unix_nanos: self.origin, conclusions }
    }

    #[inline]
    fn write(&mut self, is_roster: bool, conclusions: Conclusions) {
        let body = rmp_serde::to_vec(&self.date(conclusions));
        self.ring.frame(is_roster, &body.expect("plain data is encoded"), &mut self.writes);
    }
}
