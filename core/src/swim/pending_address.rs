//! The new address of a member whose departure from the old one this node missed (docs/protocol.md, "Name conflicts").
//!
//! The node refuses the new address until the old one is dead, and no peer confirms that suspicion, because the peers have
//! seen the move. So it keeps the refused claim, waits for no confirmations, and applies the claim after the death.
//!
//! That needs `dead_names_move`, and a claim with a greater incarnation. The claim is kept for 30 probe intervals.

use crate::base::time::{Instant, duration_nanos};
use crate::base::timers::TimerKind;
use crate::layer::SwimCx;
use crate::pool::{NodeId, Profile};
use crate::swim::{AliveClaim, Member, Swim};
use crate::trace::Cause;

/// A claim counts for so many probe intervals: a clone that has given way must not come back when its original dies.
const PROBES: u64 = 30;

/// A claim of a name, from another address and with a greater incarnation.
#[derive(Clone, Debug)]
pub(super) struct PendingAddress {
    profile: Profile,
    incarnation: u32,
    cause: Cause,
    until: Instant,
}

impl Swim {
    /// Keeps a claim that is in conflict with the record `old`, if only the death of that stands in its way.
    pub(super) fn keep_pending_address(
        &mut self,
        node: NodeId,
        old: Member,
        claim: &AliveClaim<'_>,
        cause: Cause,
        cx: &mut SwimCx<'_>,
    ) {
        let incarnation = claim.incarnation;
        if node == self.me || incarnation <= old.incarnation || !cx.config.rules().dead_names_move {
            return;
        }
        let until =
            cx.now.plus_nanos(duration_nanos(cx.config.probe_interval).saturating_mul(PROBES));
        self.pending_addresses.insert(
            node,
            PendingAddress { profile: claim.profile(node), incarnation, cause, until },
        );
        self.hasten_suspicion(node, cx);
    }

    /// Whether a claim is kept that is newer than the record.
    pub(super) fn has_pending_address(&self, node: NodeId, now: Instant) -> bool {
        let both = self.pending_addresses.get(&node).zip(self.table.get(node));
        both.is_some_and(|(pending, member)| {
            now < pending.until && pending.incarnation > member.incarnation
        })
    }

    /// Defers a dead member's pending address to the next input, so that its failure is reported with the old address.
    pub(super) fn schedule_pending_address(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        if self.has_pending_address(node, cx.now) {
            cx.timers.add(cx.now.plus_nanos(1), TimerKind::Suspicion(node));
        } else {
            self.pending_addresses.remove(&node);
        }
    }

    /// Applies the kept claim as if it had just arrived.
    pub(super) fn apply_pending_address(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let Some(PendingAddress { profile, incarnation, cause, .. }) =
            self.pending_addresses.remove(&node)
        else {
            return;
        };
        let Profile { addr, port, vsn, meta, .. } = profile;
        let name = cx.pool.name(node).to_owned();
        let claim = AliveClaim { name: &name, incarnation, addr, port, meta: &meta, vsn };
        self.on_alive(&claim, Some(node), cause, cx);
    }
}
