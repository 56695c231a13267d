//! What the outcomes of a node's probes say about its own link.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::base::time::Instant;
use crate::pool::NodeId;
use crate::trace::ProbeOutcome;

/// Most outages that are remembered.
const OUTAGES_MAX: usize = 16;
/// The probes by which the quality of the link is judged.
const RECENT_MAX: usize = 8;
/// So many members that are silent together are no coincidence.
const SILENT_MANY: usize = 3;

/// Probes in a row to which neither their targets nor any relay replied.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Outage {
    /// When the first of them began.
    pub(super) from: Instant,
    /// The next reply; [`Instant::MAX`] until then.
    pub(super) until: Instant,
    /// Their targets, up to [`SILENT_MANY`].
    silent: Vec<NodeId>,
}

impl Outage {
    /// Whether the failure of one other member cannot explain it.
    pub(super) fn is_shared(&self) -> bool {
        self.silent.len() > 1
    }

    /// Whether the failure of a few cannot either.
    pub(super) fn is_general(&self) -> bool {
        self.silent.len() == SILENT_MANY
    }
}

#[derive(Debug, Default)]
pub(super) struct Link {
    /// Oldest first.
    pub(super) outages: VecDeque<Outage>,
    recent: VecDeque<(NodeId, ProbeOutcome)>,
}

impl Link {
    /// A probe that began at `started` has ended.
    pub(super) fn probed(
        &mut self,
        target: NodeId,
        outcome: ProbeOutcome,
        started: Instant,
        now: Instant,
    ) {
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back((target, outcome));
        match outcome {
            ProbeOutcome::Failed { nacks_received: 0, .. } => self.unanswered(target, started),
            ProbeOutcome::Failed { .. }
            | ProbeOutcome::Direct { .. }
            | ProbeOutcome::Late
            | ProbeOutcome::Stream => {
                self.answered(now);
            }
        }
    }

    pub(super) fn unanswered(&mut self, target: NodeId, started: Instant) {
        if let Some(outage) = self.current() {
            if !outage.is_general() && !outage.silent.contains(&target) {
                outage.silent.push(target);
            }
            return;
        }
        if self.outages.len() == OUTAGES_MAX {
            self.outages.pop_front();
        }
        self.outages.push_back(Outage { from: started, until: Instant::MAX, silent: vec![target] });
    }

    /// A member has replied to something that this node sent, so the link works both ways.
    pub(super) fn answered(&mut self, now: Instant) {
        let Some(outage) = self.current() else { return };
        outage.until = now;
        if !outage.is_shared() {
            self.outages.pop_back();
        }
    }

    fn current(&mut self) -> Option<&mut Outage> {
        self.outages.back_mut().filter(|outage| outage.until == Instant::MAX)
    }

    pub(super) fn outage_at(&self, at: Instant) -> Option<&Outage> {
        self.outages.iter().find(|outage| (outage.from..outage.until).contains(&at))
    }

    /// The last outage that began by `until`, and that the failure of one member cannot explain.
    pub(super) fn last_outage(&self, until: Instant) -> Option<&Outage> {
        self.outages.iter().rfind(|outage| outage.is_shared() && outage.from <= until)
    }

    /// Returns all outages, and keeps only the one that lasts.
    pub(super) fn take_outages(&mut self) -> VecDeque<Outage> {
        let all = self.outages.clone();
        self.outages.retain(|outage| outage.until == Instant::MAX);
        all
    }

    /// Whether the last probes of members other than `subject` show loss: few succeed directly, but some do at a second try.
    pub(super) fn is_lossy(&self, subject: NodeId) -> bool {
        let count = |is_counted: fn(&ProbeOutcome) -> bool| {
            self.recent.iter().filter(|(target, it)| *target != subject && is_counted(it)).count()
        };
        let direct = count(|it| matches!(it, ProbeOutcome::Direct { .. }));
        let failed = count(|it| matches!(it, ProbeOutcome::Failed { .. }));
        let retried = count(|it| matches!(it, ProbeOutcome::Late | ProbeOutcome::Stream));
        retried > 0 && retried + failed > direct.max(1)
    }
}
