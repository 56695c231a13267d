//! Checks a suspect before it is declared dead (`verify_deaths`).
//!
//! docs/protocol.md, "Verified deaths". A node that was cut off or paused holds suspicions that their subjects never heard
//! of. So every holder pings the suspect shortly before the deadline, with the suspicion attached, and only an unanswered
//! ping lets the suspicion expire or a `dead` message count. The ping overlaps the timeout and adds nothing to it.
//!
//! - The ping leaves 2 × `probe_timeout` before the shortest timeout, and again before a later deadline.
//! - An ack restarts the shortest timeout. If no refutation follows, the node fetches it by push/pull. A suspicion that expires before
//!   the next ping waits for that ping.
//! - A `dead` message first makes its subject a suspect, if it is not one yet. If more than 2 × `probe_timeout` of the shortest timeout
//!   remain, the message only shortens the suspicion to that timeout. When a partition is repaired, each side hears that its own members
//!   are dead, and they need that time to refute.
//! - If less time remains, the message takes effect at once, provided that the node's ping is recent and unanswered. Otherwise the node
//!   sends a ping, and waits `probe_timeout`. It also does that after a confirmation that would end the suspicion at once.
//! - A ping that was sent with a health score above 0 does not count as such a recent ping, because this node's own link may have been
//!   down.
//!
//! On a slow network, the ping waits longer (`late_acks.rs`).
//!
//! **A node with slower timers** than a LAN's leaves the subject of a `dead` message only the shortest timeout of a LAN, 4 s × max(1,
//! log₁₀ n) from the start of the suspicion, but at least 2 × `probe_timeout` from the message. If that shortens the suspicion, the node
//! sends five pings in place of one, a quarter of `probe_timeout` apart, and the ack of any of them counts. For example, a member with
//! the WAN profile follows the verdict of a small LAN after 6 s.
//!
//! Leaves are not verified. A node that hears nobody still declares the others dead in the end, but they do not accept that.

use crate::base::time::{Instant, duration_nanos};
use crate::base::timers::TimerKind;
use crate::layer::{Name, Send, SwimCx};
use crate::note::Note;
use crate::pool::NodeId;
use crate::swim::merge::trace_suspicion;
use crate::swim::suspicion::{Check, Sent, Suspicion};
use crate::swim::{Member, Swim};
use crate::trace::{Cause, MemberState};

/// A node that follows a verdict before its own shortest timeout sends this many pings. They make up for the time in which gossip
/// could have brought a refutation.
const FOLLOWING_PINGS: u8 = 5;

/// The times of a check, in nanoseconds.
#[derive(Clone, Copy)]
struct Timing {
    /// How long a ping waits for its ack: `probe_timeout`, or longer while acks arrive late.
    wait: u64,
    /// `probe_timeout`. A ping is sent this much earlier than its wait requires.
    margin: u64,
}

impl Timing {
    /// How long before a deadline the check is sent.
    fn lead(self, suspicion: &Suspicion) -> u64 {
        self.wait.saturating_add(self.margin).min(suspicion.timeout_min())
    }

    fn before_deadline(self, suspicion: &Suspicion) -> Instant {
        Instant::from_nanos(suspicion.deadline().as_nanos().saturating_sub(self.lead(suspicion)))
    }
}

impl Swim {
    fn timing(&self, cx: &SwimCx<'_>) -> Timing {
        Timing { wait: self.late_acks.timeout(cx), margin: duration_nanos(cx.config.probe_timeout) }
    }

    /// Whether an unanswered ping says something about its target. On a slow network, the delay keeps the health score above 0
    /// although the link works. A second ping would then postpone every verdict by another long wait.
    fn trusts_own_link(&self, cx: &SwimCx<'_>) -> bool {
        self.health() == 0 || self.late_acks.is_network_slow(cx)
    }

    /// Plans the first check of a new suspicion, before the earliest time at which any member may declare the death.
    pub(super) fn plan_first_check(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let (is_on, timing) = (cx.config.rules().verify_deaths, self.timing(cx));
        let Some(suspicion) = self.suspicions.get_mut(&node).filter(|_| is_on) else { return };
        suspicion.check = Some(Check::default());
        let due = cx.now.plus_nanos(suspicion.timeout_min() - timing.lead(suspicion));
        set_due(node, suspicion, Some(due), cx);
    }

    /// A received message has shortened the timeout. A ping that this node may have sent while it was cut off is repeated.
    pub(super) fn check_before_shorter_deadline(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let is_stale = |it: &Suspicion| {
            it.check.as_ref().is_some_and(|check| check.sent.get().is_some())
                && self.timing(cx).before_deadline(it) <= cx.now
                && trusted_ping(it, self.timing(cx), cx.now).is_none()
        };
        match self
            .table
            .get(node)
            .filter(|_| self.suspicions.get(&node).is_some_and(|it| is_stale(it)))
        {
            Some(member) => self.send_check(node, member, true, cx),
            None => self.plan_last_check(node, cx),
        }
    }

    /// The deadline has moved: a second check precedes it, unless the first one is recent enough.
    fn plan_last_check(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let timing = self.timing(cx);
        let Some(suspicion) = self.suspicions.get_mut(&node) else { return };
        let Some(Sent(sent, _)) = suspicion.check.as_ref().and_then(|check| check.sent.get())
        else {
            return;
        };
        let due = timing.before_deadline(suspicion);
        let is_needed = due > cx.now && due > sent.plus_nanos(timing.wait);
        set_due(node, suspicion, is_needed.then_some(due), cx);
    }

    /// Takes the step that is due, if any.
    pub(super) fn run_due_check(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let timing = self.timing(cx);
        let Some((suspicion, member)) = self.suspicions.get_mut(&node).zip(self.table.get(node))
        else {
            return;
        };
        // The suspect has answered the last check, and a confirmation or a pause has left no time for the next.
        if suspicion.deadline() <= cx.now
            && suspicion.check.as_ref().is_some_and(|check| check.sent.get().is_none())
        {
            return self.send_check(node, member, self.trusts_own_link(cx), cx);
        }
        let is_due = |check: &&mut Check| check.due.get().is_some_and(|due| due <= cx.now);
        let Some(check) = suspicion.check.as_mut().filter(is_due) else { return };
        if !core::mem::take(&mut check.is_answered) {
            return self.send_check(node, member, self.trusts_own_link(cx), cx);
        }
        // The refutation has not come by gossip. It may be an old one that this node missed.
        cx.send(Send::PushPull { to: member.profile });
        let due = timing.before_deadline(suspicion).max(cx.now.plus_nanos(1));
        set_due(node, suspicion, Some(due), cx);
    }

    fn send_check(&mut self, node: NodeId, member: Member, is_trusted: bool, cx: &mut SwimCx<'_>) {
        let (fresh, timing) = (self.next_seq_no(), self.timing(cx));
        let Some(suspicion) = self.suspicions.get_mut(&node) else { return };
        let Some(check) = &mut suspicion.check else { return };
        // Repeated pings share their sequence number, so that the ack of any of them counts.
        let seq_no = check.pings_left.and(check.sent.get()).map_or(fresh, |it| it.1);
        check.pings_left = check.pings_left.map(|it| it.saturating_sub(1));
        let repeats = check.pings_left > Some(0);
        let answer_by = cx.now.plus_nanos(timing.wait);
        (check.sent, check.is_trusted, check.is_answered) =
            (Some(Sent(cx.now, seq_no)).into(), is_trusted, false);
        check.not_before = check.not_before.max(answer_by);
        let Member { profile, incarnation, .. } = member;
        cx.send(Send::PingSuspect { target: profile, seq_no, incarnation });
        cx.note(|| Note::Verifying { node, seq_no });
        if suspicion.deadline() < answer_by {
            // A late confirmation, or a pause of this process, has left no time for the answer.
            move_deadline(node, suspicion, answer_by, cx);
        }
        if repeats {
            let pause = timing.margin / u64::from(FOLLOWING_PINGS - 1);
            set_due(node, suspicion, Some(cx.now.plus_nanos(pause.max(1))), cx);
        } else {
            self.plan_last_check(node, cx);
        }
    }

    /// Takes an ack if it answers a check: the suspicion starts anew.
    pub(super) fn on_check_ack(&mut self, seq_no: u32, cx: &mut SwimCx<'_>) -> bool {
        let is_asked = |suspicion: &Suspicion| {
            suspicion
                .check
                .as_ref()
                .and_then(|check| check.sent.get())
                .is_some_and(|it| it.1 == seq_no)
        };
        let timing = self.timing(cx);
        let found = self.suspicions.iter_mut().find(|(_, suspicion)| is_asked(suspicion));
        let Some((node, suspicion)) = found else { return false };
        let not_before = cx.now.plus_nanos(suspicion.timeout_min().max(3 * timing.margin));
        if let Some(check) = &mut suspicion.check {
            (check.sent, check.is_answered, check.not_before) = (None.into(), true, not_before);
            check.pings_left = None;
        }
        if suspicion.deadline() < not_before {
            move_deadline(node, suspicion, not_before, cx);
        }
        set_due(node, suspicion, Some(cx.now.plus_nanos(timing.wait)), cx);
        true
    }

    /// Another member declares `node` dead. Returns whether that waits for this node's own check.
    pub(super) fn defers_death(
        &mut self,
        node: NodeId,
        incarnation: u32,
        from: &Name,
        cause: Cause,
        cx: &mut SwimCx<'_>,
    ) -> bool {
        let is_hearsay = matches!(cause, Cause::Gossip { .. }) && node != self.me;
        if !is_hearsay || !cx.config.rules().verify_deaths {
            return false;
        }
        if self.table.get(node).is_some_and(|member| member.state == MemberState::Alive) {
            self.on_suspect(node, incarnation, from, cause, cx);
        }
        let Some((suspicion, member)) = self.suspicions.get(&node).zip(self.table.get(node)) else {
            return false;
        };
        if suspicion.check.as_ref().is_some_and(|it| it.pings_left.is_some()) {
            return true;
        }
        let timing = self.timing(cx);
        // When a cut is repaired, each side hears that its own members are dead. One lost ping must not decide that.
        if cx.now.plus_nanos(timing.lead(suspicion)) < suspicion.earliest() {
            cx.note(|| Note::DeathDeferred { node, from: from.known() });
            self.hasten_suspicion(node, cx);
            self.follow_verdict(node, cx);
            return true;
        }
        let recent = trusted_ping(suspicion, timing, cx.now);
        let answer_by = recent.unwrap_or(cx.now).plus_nanos(timing.wait);
        if answer_by <= cx.now {
            return false;
        }
        if recent.is_none() {
            self.send_check(node, member, true, cx);
        }
        if let Some(suspicion) = self.suspicions.get_mut(&node) {
            set_due(node, suspicion, None, cx);
            if answer_by < suspicion.deadline() {
                cx.note(|| Note::DeathDeferred { node, from: from.known() });
                move_deadline(node, suspicion, answer_by, cx);
            }
        }
        true
    }

    /// Gives a suspect that another member has declared dead only as much time as a LAN does. Otherwise a member with slower timers,
    /// such as a remote load balancer with the WAN profile, would list a crashed host for half a minute longer than the others.
    fn follow_verdict(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let timing = self.timing(cx);
        let Some(suspicion) = self.suspicions.get_mut(&node) else { return };
        let soonest = cx.now.plus_nanos(timing.lead(suspicion));
        let Some(deadline) = suspicion.lan_deadline(soonest, cx.config) else { return };
        suspicion.check.iter_mut().for_each(|it| it.pings_left = Some(FOLLOWING_PINGS));
        set_due(node, suspicion, None, cx);
        move_deadline(node, suspicion, deadline, cx);
        set_due(node, suspicion, Some(timing.before_deadline(suspicion)), cx);
    }
}

/// When the unanswered ping was sent, if it is recent and this node's own link seemed to work.
fn trusted_ping(suspicion: &Suspicion, timing: Timing, now: Instant) -> Option<Instant> {
    let Sent(sent, _) = suspicion.check.as_ref().filter(|check| check.is_trusted)?.sent.get()?;
    // A ping must not expire while it is awaited, or each `dead` message would send another and postpone the verdict.
    let age_max = suspicion.timeout_min().saturating_add(timing.wait.saturating_sub(timing.margin));
    (now.nanos_since(sent) <= age_max).then_some(sent)
}

/// Replaces the timer of the check. It has the same kind as that of the deadline, and at the same time they are one timer.
pub(super) fn set_due(
    node: NodeId,
    suspicion: &mut Suspicion,
    due: Option<Instant>,
    cx: &mut SwimCx<'_>,
) {
    let deadline = suspicion.deadline();
    let Some(check) = &mut suspicion.check else { return };
    if let Some(old) =
        core::mem::replace(&mut check.due, due.into()).get().filter(|old| *old != deadline)
    {
        cx.timers.cancel(old, TimerKind::Suspicion(node));
    }
    if let Some(due) = due {
        cx.timers.add(due, TimerKind::Suspicion(node));
    }
}

fn move_deadline(node: NodeId, suspicion: &mut Suspicion, to: Instant, cx: &mut SwimCx<'_>) {
    cx.timers.cancel(suspicion.deadline(), TimerKind::Suspicion(node));
    suspicion.set_deadline(to);
    cx.timers.add(to, TimerKind::Suspicion(node));
    trace_suspicion(node, suspicion, cx);
}
