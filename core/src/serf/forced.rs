//! Forced leaves: somebody says in the place of a member that it leaves, though it may live.
//!
//! docs/protocol.md, "Forced leave". Who lives will refute, but in a small cluster the leave or the answer may be lost on
//! every way that it takes.
//!
//! With `refute_unheard_leaves`, the intent is broadcast even if no other member is alive. It is repeated every
//! `broadcast_timeout` + `leave_propagate_delay` until the member has answered or is gone.
//!
//! The wait before a record is pruned is as long. With `refute_unheard_leaves` and `heal_partitions` that wait is repeated while SWIM
//! holds the member as live, since only the return of a dead member creates a record.
//!
//! A process can also join at the Lamport time of its predecessor's leave, and never hear of that. So under the same rules, a node that
//! has no intent queued sends a leaving member its leave again whenever that member answers a probe.

use core::time::Duration;

use crate::base::idmap::IdMap;
use crate::base::ids::OpId;
use crate::base::time::Instant;
use crate::base::timers::TimerKind;
use crate::command::{OpError, Reply};
use crate::layer::{Send, SwimCx, UserSend};
use crate::msg::serf::LeaveIntent;
use crate::pool::NodeId;
use crate::serf::leave::{Broadcast, done};
use crate::serf::{Life, Serf};
use crate::swim::Swim;
use crate::trace::{MemberStatus, QueueKind};

use crate::wire::serf::encode_leave_intent;

/// Shortest wait before a leave is told again, whatever the settings say.
const AGAIN_MIN: Duration = Duration::from_secs(1);

/// When a member that was forced out is looked at again.
#[derive(Clone, Copy, Debug)]
struct Due {
    at: Instant,
    /// Its record is to be erased then.
    prune: bool,
}

/// Members that were forced out while they counted as alive, and those to be erased.
#[derive(Clone, Debug, Default)]
pub(super) struct Forced(IdMap<Due>);

/// Whether a prune waits for the member's death, and a leaver is reminded.
fn mends_leaves(cx: &SwimCx<'_>) -> bool {
    let rules = cx.config.rules();
    rules.refute_unheard_leaves && rules.heal_partitions
}

/// How long a departure takes to reach all members.
fn spread(cx: &SwimCx<'_>) -> Duration {
    cx.config.broadcast_timeout + cx.config.leave_propagate_delay
}

impl Forced {
    pub(super) fn hold_names(&self, held: &mut Vec<NodeId>) {
        held.extend(self.0.keys());
    }
}

impl Serf {
    /// Forces a failed member out; whoever is alive after all will refute.
    pub(crate) fn force_leave(
        &mut self,
        op: OpId,
        name: &str,
        prune: bool,
        swim: &mut Swim,
        cx: &mut SwimCx<'_>,
    ) {
        if self.life != Life::Alive {
            return done(op, Err(OpError::NotAlive), cx);
        }
        match self.announce_leave(name, prune, swim, cx) {
            Some(ticket) => {
                self.outgoing.watch_intent(ticket);
                self.wait(op, Broadcast::Intent(ticket), Reply::LeaveForced, cx);
            }
            None => done(op, Ok(Reply::LeaveForced), cx),
        }
        let id = cx.pool.find(name);
        if let Some(id) = id.filter(|_| cx.config.rules().refute_unheard_leaves) {
            self.expect_answer(id, swim, cx);
        }
    }

    /// A member that still counts as leaving after the wait has not heard of it, or its answer was lost.
    fn expect_answer(&mut self, id: NodeId, swim: &Swim, cx: &mut SwimCx<'_>) {
        if swim.record(id).is_some_and(|record| record.status == MemberStatus::Leaving) {
            self.look_later(id, false, cx);
        }
    }

    /// Erases a member that is to be forgotten: at once, or after its departure had time to spread.
    pub(super) fn prune(
        &mut self,
        id: NodeId,
        status: MemberStatus,
        swim: &mut Swim,
        cx: &mut SwimCx<'_>,
    ) {
        if status == MemberStatus::Left {
            self.erase(id, swim, cx);
        } else {
            self.look_later(id, true, cx);
        }
    }

    /// A wait that is under way goes on, unless it would end without the erasure that is asked for now.
    fn look_later(&mut self, id: NodeId, prune: bool, cx: &mut SwimCx<'_>) {
        if self.departed.forced.0.get(&id).is_some_and(|due| due.prune || !prune) {
            return;
        }
        self.spare(id, cx);
        let at = cx.now + if prune { spread(cx) } else { spread(cx).max(AGAIN_MIN) };
        self.look_at(id, Due { at, prune }, cx);
    }

    fn look_at(&mut self, id: NodeId, due: Due, cx: &mut SwimCx<'_>) {
        self.departed.forced.0.insert(id, due);
        cx.timers.add(due.at, TimerKind::Prune(id));
    }

    /// A member has answered a probe. If it is still leaving after its leave has spread, a new process may have joined at the
    /// Lamport time of that leave. A push/pull cannot tell it, so it gets the leave itself, and refutes it.
    pub(crate) fn remind_leaver(&self, id: NodeId, swim: &Swim, cx: &mut SwimCx<'_>) {
        let Some(record) = swim.record(id).filter(|it| it.status == MemberStatus::Leaving) else {
            return;
        };
        if !mends_leaves(cx) || self.outgoing.len(QueueKind::Intent) > 0 {
            return;
        }
        let (mut message, node) = (Vec::new(), cx.pool.name(id));
        encode_leave_intent(&LeaveIntent { ltime: record.ltime, node, prune: false }, &mut message);
        let (to, member) = (cx.pool.profile(record.profile).socket_addr(), Some(record.profile));
        cx.send(Send::User(Box::new(UserSend { to, member, message: message.into() })));
    }

    /// A member came back: it is not looked at any more.
    pub(super) fn spare(&mut self, id: NodeId, cx: &mut SwimCx<'_>) {
        if let Some(due) = self.departed.forced.0.remove(&id) {
            cx.timers.cancel(due.at, TimerKind::Prune(id));
        }
    }

    /// The wait is over. A member that came back in the meantime was spared.
    pub(crate) fn on_forced_timer(&mut self, id: NodeId, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        let due = self.departed.forced.0.remove(&id);
        let status = swim.record(id).map(|record| record.status);
        match (due, status) {
            // Only a member that SWIM has given up gets a new record when it returns.
            (Some(Due { prune: true, .. }), Some(MemberStatus::Leaving)) if mends_leaves(cx) => {
                self.look_at(id, Due { at: cx.now + spread(cx).max(AGAIN_MIN), prune: true }, cx);
            }
            (Some(Due { prune: true, .. }), Some(MemberStatus::Leaving | MemberStatus::Left)) => {
                self.erase(id, swim, cx);
            }
            (Some(_), Some(MemberStatus::Leaving)) if self.life == Life::Alive => {
                let name: Box<str> = cx.pool.name(id).into();
                self.announce_leave(&name, false, swim, cx);
                self.expect_answer(id, swim, cx);
            }
            _ => {}
        }
    }
}
