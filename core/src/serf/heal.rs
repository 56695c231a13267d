//! Finds failed and reaped members again (`heal_partitions`).
//!
//! docs/protocol.md, "Healing". An attempt is a ping by name over a stream: one SYN while the address is unreachable, and no
//! exchange of state with another node that has taken the address over.
//!
//! If the node at a reaped member's address answers to that name but does not know this node, it is not dialed again.

mod schedule;

use core::net::SocketAddr;
use std::collections::VecDeque;

use crate::base::time::{Instant, SECOND, duration_nanos};
use crate::base::timers::TimerKind;
use crate::config::Mutant;
use crate::layer::{Action, SwimCx};
use crate::pool::NodeId;
use crate::serf::{Life, Serf};
use crate::stats::bump;
use crate::swim::Swim;
use crate::trace::{MemberStatus, Trace};

/// Most reaped members that are remembered.
const FORMER_MAX: usize = 128;
/// How long a reaped member is remembered.
const FORMER_AGE_MAX: u64 = 30 * 24 * 3_600 * SECOND;

/// A member that was reaped while it was failed.
#[derive(Clone, Copy, Debug)]
struct Former {
    node: NodeId,
    addr: SocketAddr,
    reaped: Instant,
}

/// The search for absent members.
#[derive(Clone, Debug, Default)]
pub(super) struct Heal {
    /// Oldest first.
    former: VecDeque<Former>,
    /// The member that has failed last, until the timer fires.
    last_failed: Option<NodeId>,
    /// No ping of an absent member starts an attempt before this time.
    quiet_until: Instant,
    /// When the timer last fired.
    fired: Instant,
    /// How often it has fired.
    ticks: u64,
    /// Attempts so far for failed members, and for reaped ones.
    cursors: [u64; 2],
    /// The failed members at whose address a stranger was reported.
    reported: Vec<NodeId>,
}

impl Heal {
    pub(super) fn on_reaped(&mut self, node: NodeId) {
        self.reported.retain(|it| *it != node);
    }

    pub(super) fn hold_names(&self, held: &mut Vec<NodeId>) {
        held.extend(self.former.iter().map(|it| it.node).chain(self.last_failed));
        held.extend(&self.reported);
    }
}

impl Serf {
    /// A member has failed, or an absent one has returned.
    pub(super) fn restart_healing(&mut self, failed: Option<NodeId>, cx: &mut SwimCx<'_>) {
        let (interval, rules) = (duration_nanos(cx.config.reconnect_interval), cx.config.rules());
        if interval == 0 || !rules.heal_partitions {
            return;
        }
        self.plan_attempts(failed, interval, cx);
    }

    /// The timer of the next attempt.
    pub(super) fn on_heal_timer(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        cx.timers.clear(TimerKind::Reconnect);
        let Some(heal) = &mut self.heal else { return };
        heal.former.retain(|former| cx.now.nanos_since(former.reaped) <= FORMER_AGE_MAX);
        self.on_attempt_timer(swim, cx);
    }

    /// The reaped members that are still dialed, with their addresses.
    pub(crate) fn formers(&self) -> impl Iterator<Item = (NodeId, SocketAddr)> {
        self.heal.iter().flat_map(|heal| &heal.former).map(|former| (former.node, former.addr))
    }

    /// A failed member is about to be reaped.
    pub(super) fn remember_former(&mut self, node: NodeId, swim: &Swim, cx: &SwimCx<'_>) {
        let Some((heal, record)) = self.heal.as_mut().zip(swim.record(node)) else { return };
        if heal.former.len() == FORMER_MAX {
            heal.former.pop_front();
        }
        let addr = cx.pool.profile(record.profile).socket_addr();
        heal.former.push_back(Former { node, addr, reaped: cx.now });
    }

    /// Stops looking for a reaped member. Returns whether it was looked for.
    pub(super) fn forget_former(&mut self, node: NodeId) -> bool {
        let Some(heal) = &mut self.heal else { return false };
        let place = heal.former.iter().position(|former| former.node == node);
        place.and_then(|place| heal.former.remove(place)).is_some()
    }

    /// A stranger answers to the name of an absent member. A reaped one is not dialed again. Returns whether that is news.
    pub(crate) fn give_up_on(&mut self, node: NodeId) -> bool {
        if self.forget_former(node) {
            return true;
        }
        let Some(heal) = self.heal.as_mut().filter(|it| !it.reported.contains(&node)) else {
            return false;
        };
        heal.reported.push(node);
        true
    }

    /// Whether any member has failed since the start, with healing on.
    pub(crate) fn is_healing(&self) -> bool {
        self.heal.is_some()
    }

    /// The address of a member that is failed, or was reaped as such.
    pub(crate) fn absent_at(
        &self,
        node: NodeId,
        swim: &Swim,
        cx: &SwimCx<'_>,
    ) -> Option<SocketAddr> {
        let heal = self.heal.as_ref().filter(|_| self.life == Life::Alive)?;
        match swim.record(node) {
            Some(record) => (record.status == MemberStatus::Failed)
                .then(|| cx.pool.profile(record.profile).socket_addr()),
            None => heal.former.iter().find(|former| former.node == node).map(|it| it.addr),
        }
    }

    /// `node` has pinged this one. If it is absent, the path to it may work again.
    pub(crate) fn on_pinged_by(&mut self, node: NodeId, swim: &Swim, cx: &mut SwimCx<'_>) {
        let is_absent = self.absent_at(node, swim, cx).is_some();
        if let Some(heal) = self.heal.as_mut().filter(|it| is_absent && it.quiet_until <= cx.now) {
            heal.quiet_until = cx.now.plus_nanos(SECOND);
            self.seek(node, swim, cx);
        }
    }

    /// Whether this member has failed, or was reaped and is still dialed.
    pub(crate) fn has_lost(&self, node: NodeId) -> bool {
        self.departed.is_failed(node) || self.formers().any(|it| it.0 == node)
    }

    pub(crate) fn absent_len(&self) -> usize {
        self.departed.failed_len() + self.heal.as_ref().map_or(0, |heal| heal.former.len())
    }

    /// The failed members, then the reaped ones.
    fn absent(&self) -> impl Iterator<Item = NodeId> {
        self.departed.failed().chain(self.formers().map(|(node, _)| node))
    }

    fn seek(&self, node: NodeId, swim: &Swim, cx: &mut SwimCx<'_>) {
        let is_planted = cx.config.is_mutant(Mutant::ReconnectNever);
        let Some(to) = self.absent_at(node, swim, cx).filter(|_| !is_planted) else { return };
        bump(&mut cx.stats.reconnects);
        cx.trace(Trace::Reconnecting { subject: node, to });
        cx.actions.push(Action::Seek { node, to });
    }
}
