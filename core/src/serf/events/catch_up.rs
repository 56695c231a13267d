//! Delivers the user events that a node has missed while it was down or cut off (`catch_up_events`).
//!
//! docs/protocol.md, "Missed events". Every state exchange carries them. A join skips them only if the node is new to the cluster.

use core::ops::Range;

use serde::{Deserialize, Serialize};

use super::UserEvents;
use crate::layer::SwimCx;
use crate::note::Note;
use crate::pool::Pool;
use crate::serf::Serf;
use crate::swim::Swim;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CatchUp {
    /// The snapshot says up to which Lamport time events were handled.
    pub(crate) is_resumed: bool,
    /// This process has not exchanged states with another member yet.
    pub(crate) is_new: bool,
    /// The agent has `-replay`.
    #[serde(default)]
    pub(crate) replays: bool,
    /// The event clock of a snapshot that does not say that.
    #[serde(default)]
    pub(crate) foreign_clock: u64,
    /// The newest event from before a leave, until a peer has seen any event. Members that restart together may meet each other first.
    #[serde(default)]
    pub(crate) before_leave: Option<u64>,
}

impl Serf {
    /// Whether a peer that lists this member is in the cluster whose events this node has followed.
    pub(crate) fn shows_own_cluster(&self, name: &str, swim: &Swim, pool: &Pool) -> bool {
        let Some(id) = pool.find(name) else { return false };
        let is_absent = self.departed.is_failed(id) || self.formers().any(|(it, _)| it == id);
        if self.catch_up.is_resumed {
            is_absent || swim.record(id).is_some()
        } else {
            // A live member proves nothing: two new nodes may have met before either joined the cluster.
            is_absent && !self.catch_up.is_new
        }
    }

    /// Whether [`Serf::shows_own_cluster`] can hold for any member.
    pub(crate) fn may_have_missed_events(&self) -> bool {
        self.catch_up.is_resumed || self.absent_len() > 0
    }

    /// The first Lamport time of the events that this node may have missed.
    pub(crate) fn first_missed_event(&self) -> u64 {
        if self.catch_up.is_new { self.events.ltime_min } else { self.events.time() }
    }

    /// The state of a peer was merged. `missed`: the Lamport times that it should have supplied.
    pub(in crate::serf) fn end_catch_up(
        &mut self,
        missed: Option<Range<u64>>,
        cx: &mut SwimCx<'_>,
    ) {
        if let Some(count) = missed.map(|it| self.events.missing(&it)).filter(|it| *it > 0) {
            cx.note(|| Note::EventsLost { count });
        }
        let is_first = core::mem::take(&mut self.catch_up.is_new) && !self.catch_up.is_resumed;
        self.record_skipped_events(self.events.ltime_min.saturating_sub(1), is_first, cx);
    }
}

impl UserEvents {
    /// How many of these Lamport times have no event in the buffer.
    fn missing(&self, ltimes: &Range<u64>) -> u64 {
        let found = self.ring.iter().flatten().filter(|slot| ltimes.contains(&slot.ltime));
        ltimes.end.saturating_sub(ltimes.start) - found.count() as u64
    }
}
