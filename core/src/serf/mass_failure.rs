//! Detects that this node has lost most members in a short time, and so may be the one that is cut off.
//!
//! docs/protocol.md, "Mass failure". The result is advice for applications: no protocol rule depends on it.
//!
//! A node reports a mass failure when a member fails, and either
//!
//! - the recent failures outnumber the other live members, and are at least two. A failure is recent for 30 probe intervals, plus 10 for
//!   each of those members; or
//! - its last three probes got neither an ack nor a nack. A node that is cut off alone thus reports it with its first failure. Nodes that
//!   are cut off together answer each other, and report it only once half of the members have failed.
//!
//! The recent and all later failures belong to it. Older failures, leaves and forced leaves do not.

use core::net::SocketAddr;
use std::collections::BTreeSet;

use crate::base::collections::CollectTree as _;
use crate::base::time::{Instant, duration_nanos};
use crate::layer::SwimCx;
use crate::note::Note;
use crate::pool::{NodeId, Pool};
use crate::serf::Serf;
use crate::swim::Swim;

/// A failure is recent for this many probe intervals, and a mass failure ends this long after its cause.
const WINDOW: u64 = 30;
/// The window grows with the live members: a node that is cut off needs up to 8 intervals to probe each member.
const WINDOW_PER_MEMBER: u64 = 10;
/// After this many probes without any ack or nack, the first failure suffices.
const UNANSWERED_MIN: u32 = 3;

#[derive(Clone, Debug)]
pub(super) struct MassFailure {
    /// The failed and reaped members that are not part of it. They are fewer than those that are.
    older: BTreeSet<NodeId>,
    /// When its condition last held.
    confirmed: Instant,
}

fn live_peers(swim: &Swim) -> usize {
    swim.alive_len().saturating_sub(1)
}

fn is_unanswered(swim: &Swim) -> bool {
    swim.unanswered_probes() >= UNANSWERED_MIN && live_peers(swim) > 0
}

impl MassFailure {
    pub(super) fn hold_names(&self, held: &mut Vec<NodeId>) {
        held.extend(&self.older);
    }
}

impl Serf {
    /// A member has failed.
    pub(super) fn detect_mass_failure(&mut self, id: NodeId, swim: &Swim, cx: &mut SwimCx<'_>) {
        if let Some(mass) = &mut self.mass_failure {
            // It may have returned and failed again since the last review.
            mass.older.remove(&id);
        }
        let (interval, live) = (duration_nanos(cx.config.probe_interval), live_peers(swim));
        let (all, is_unanswered) = (self.departed.failed_len(), is_unanswered(swim));
        let is_mass = |failed: usize| is_unanswered || failed > live.max(1);
        if self.mass_failure.is_some() || interval == 0 || !is_mass(all) {
            return;
        }
        let window = WINDOW + if is_unanswered { 0 } else { WINDOW_PER_MEMBER * live as u64 };
        let older = self.departed.failed_for(interval.saturating_mul(window), cx.now);
        let failed = all - older.len();
        if is_mass(failed) {
            let older = older.into_iter().chain(self.formers().map(|(id, _)| id)).collect_tree();
            self.mass_failure = Some(Box::new(MassFailure { older, confirmed: cx.now }));
            cx.note(|| Note::MassFailure { failed, live });
        }
    }

    /// Runs once per probe interval.
    pub(crate) fn review_mass_failure(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        let Some(mut mass) = self.mass_failure.take() else { return };
        let is_failed = |id: &NodeId| self.departed.is_failed(*id);
        mass.older.retain(|id| is_failed(id) || self.formers().any(|(former, _)| former == *id));
        let failed =
            self.departed.failed_len() - mass.older.iter().filter(|it| is_failed(it)).count();
        let live = live_peers(swim);
        if failed > live || live == 0 || is_unanswered(swim) {
            mass.confirmed = cx.now;
        }
        let window = duration_nanos(cx.config.probe_interval) * WINDOW;
        if self.absent_len() > mass.older.len() && cx.now.nanos_since(mass.confirmed) < window {
            self.mass_failure = Some(mass);
        } else {
            cx.note(|| Note::MassFailureEnded);
        }
    }

    /// The members of the current mass failure that are still failed, or were reaped as failed.
    pub(crate) fn lost_in_mass_failure<'a>(
        &'a self,
        swim: &'a Swim,
        pool: &'a Pool,
    ) -> Option<impl Iterator<Item = (NodeId, SocketAddr)>> {
        let older = &self.mass_failure.as_ref()?.older;
        let with_addr = |id| Some((id, pool.profile(swim.record(id)?.profile).socket_addr()));
        let absent = self.departed.failed().filter_map(with_addr).chain(self.formers());
        Some(absent.filter(|(id, _)| !older.contains(id)))
    }
}
