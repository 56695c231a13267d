//! Tells lost packets, against which a node sends more, from a full line, on which that would do harm.
//!
//! docs/protocol.md, "Transmit limit". Both make probes miss their timeout. Only on a full line does the direct ack still arrive.
//!
//! Under loss, the transmit limit of queries and user events is doubled. A queue of more than 8 messages keeps its limit, so a flood
//! costs no more. Beside Serf's agents the limit is never doubled (`Swim::gossips_eagerly`). A node assumes loss in these cases:
//!
//! - A relay has brought the ack for one of its probes within the last ten probe intervals.
//! - It has relayed an ack within that time, and has no burst.
//! - It has reachable members (`reach.rs`).
//! - At least 8 members and 1/32 of all are suspect or dead.
//!
//! A node has a *burst* for ten probe intervals after its recent user events and queries have added up to more than 700 bytes. An ack is
//! *delayed* if it comes from the target itself after the relays were asked, or if its probe has ended. A delayed ack during a burst
//! makes the node *congested* for ten probe intervals. A congested node assumes no loss, and starts no search, because more transmissions
//! do harm on a full line.

use crate::base::time::Instant;
use crate::layer::SwimCx;
use crate::swim::Swim;
use crate::trace::MemberState;

/// An ack counts for so many probe intervals.
const MEMORY_INTERVALS: u32 = 10;
/// So many suspect or dead members are a sign of loss too, if they are this fraction of all: gossip to them is wasted.
const SILENT_MIN: usize = 8;
const SILENT_DIVISOR: usize = 32;

/// Until when each sign counts.
#[derive(Debug, Default)]
pub(super) struct Loss {
    /// A relay has brought the ack for a probe of this node.
    own_until: Instant,
    /// This node has relayed an ack. The prober's ping was lost, or has only waited on a full line.
    relayed_until: Instant,
    /// An ack was delayed after a burst of user events or queries.
    congested_until: Instant,
}

impl Loss {
    pub(super) fn on_indirect_ack(&mut self, cx: &SwimCx<'_>) {
        self.own_until = expiry(cx);
    }

    pub(super) fn on_relayed_ack(&mut self, cx: &SwimCx<'_>) {
        self.relayed_until = expiry(cx);
    }

    /// Without a burst, the delay is not of this node's making, and to send less would not shorten it.
    pub(super) fn on_delayed_ack(&mut self, has_burst: bool, cx: &SwimCx<'_>) {
        if has_burst {
            self.congested_until = expiry(cx);
        }
    }

    pub(super) fn is_congested(&self, now: Instant) -> bool {
        now < self.congested_until
    }
}

impl Swim {
    /// `has_burst`: the node has lately queued enough user events and queries to fill a slow line.
    pub(crate) fn sees_loss(&self, now: Instant, has_burst: bool) -> bool {
        !self.loss.is_congested(now)
            && (now < self.loss.own_until
                || now < self.loss.relayed_until && !has_burst
                || self.reach.is_cut_off()
                || self.are_many_silent())
    }

    pub(super) fn are_many_silent(&self) -> bool {
        let silent = self.table.count(MemberState::Suspect) + self.table.count(MemberState::Dead);
        silent >= SILENT_MIN.max(self.table.len() / SILENT_DIVISOR)
    }
}

fn expiry(cx: &SwimCx<'_>) -> Instant {
    cx.now + cx.config.probe_interval.saturating_mul(MEMORY_INTERVALS)
}
