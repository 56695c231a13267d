//! Members that have moved, as seen by a node that missed their farewell (docs/protocol.md, "Name conflicts").
//!
//! It refuses the new address while the old one is not known to be dead, and nobody confirms its suspicion of that: the others
//! know better. So it keeps the refused claim, waits for no confirmations, and weighs the claim again after the death.

use serde::{Deserialize, Serialize};

use crate::layer::SwimCx;
use crate::pool::{NodeId, Profile};
use crate::swim::{AliveClaim, Member, Swim};
use crate::time::{Instant, duration_nanos};
use crate::timers::TimerKind;
use crate::trace::Cause;

/// A claim counts for so many probe intervals: a clone that has given way must not come back when its original dies.
const PROBES: u64 = 30;

/// A claim of a name, from another address and with a greater incarnation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Heir {
    profile: Profile,
    incarnation: u32,
    cause: Cause,
    until: Instant,
}

impl Swim {
    /// Keeps a claim that is in conflict with the record `old`, if only the death of that stands in its way.
    pub(super) fn keep_heir(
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
        self.heirs.insert(node, Heir { profile: claim.profile(node), incarnation, cause, until });
        self.hasten_suspicion(node, cx);
    }

    /// Whether a claim is kept that is newer than the record.
    pub(super) fn has_heir(&self, node: NodeId, now: Instant) -> bool {
        let both = self.heirs.get(&node).zip(self.table.get(node));
        both.is_some_and(|(heir, member)| now < heir.until && heir.incarnation > member.incarnation)
    }

    /// A member has died. Its heir comes with the next input: the departure is told with the old address first.
    pub(super) fn call_heir(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        if self.has_heir(node, cx.now) {
            cx.timers.add(cx.now.plus_nanos(1), TimerKind::Suspicion(node));
        } else {
            self.heirs.remove(&node);
        }
    }

    /// Weighs the kept claim as if it came now.
    pub(super) fn hear_heir(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let Some(Heir { profile, incarnation, cause, .. }) = self.heirs.remove(&node) else {
            return;
        };
        let Profile { addr, port, vsn, meta, .. } = profile;
        let name = cx.pool.name(node).to_owned();
        let claim = AliveClaim { name: &name, incarnation, addr, port, meta: &meta, vsn };
        self.on_alive(&claim, Some(node), cause, cx);
    }
}
