//! Checks a suspect before it is declared dead (`verify_deaths`).
//!
//! docs/protocol.md, "Verified deaths". A node that was cut off or paused holds suspicions that their subjects never heard
//! of. So every holder pings the suspect shortly before the deadline, with the suspicion attached, and only an unanswered
//! ping lets the suspicion expire or a `dead` message count. The ping overlaps the timeout and adds nothing to it.

use crate::config::rule_table::Correction;
use crate::layer::{Name, Send, SwimCx};
use crate::note::Note;
use crate::pool::NodeId;
use crate::swim::merge::trace_suspicion;
use crate::swim::suspicion::{Check, Sent, Suspicion};
use crate::swim::{Member, Swim};
use crate::time::{Instant, duration_nanos};
use crate::timers::TimerKind;
use crate::trace::{Cause, MemberState};

impl Swim {
    /// Plans the first check of a new suspicion, before the earliest time at which any member may declare the death.
    pub(super) fn plan_first_check(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let is_on = cx.config.rules().verify_deaths;
        let Some(suspicion) = self.suspicions.get_mut(&node).filter(|_| is_on) else { return };
        suspicion.check = Some(Check::default());
        let due = cx.now.plus_nanos(suspicion.timeout_min() - lead(suspicion, cx));
        set_due(node, suspicion, Some(due), cx);
    }

    /// A received message has shortened the timeout. A ping that this node may have sent while it was cut off is repeated.
    pub(super) fn check_before_shorter_deadline(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let is_stale = |it: &Suspicion| {
            it.check.as_ref().is_some_and(|check| check.sent.is_some())
                && before_deadline(it, cx) <= cx.now
                && trusted_ping(it, cx.now).is_none()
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
        let Some(suspicion) = self.suspicions.get_mut(&node) else { return };
        let Some(Sent(sent, _)) = suspicion.check.as_ref().and_then(|check| check.sent) else {
            return;
        };
        let due = before_deadline(suspicion, cx);
        let is_needed = due > cx.now && due > sent + cx.config.probe_timeout;
        set_due(node, suspicion, is_needed.then_some(due), cx);
    }

    /// Takes the step that is due, if any.
    pub(super) fn run_due_check(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let Some((suspicion, member)) = self.suspicions.get_mut(&node).zip(self.table.get(node))
        else {
            return;
        };
        // The suspect has answered the last check, and a confirmation or a pause has left no time for the next.
        if suspicion.deadline() <= cx.now
            && suspicion.check.as_ref().is_some_and(|check| check.sent.is_none())
            && !cx.config.rules().legacy_rules
        {
            return self.send_check(node, member, self.health() == 0, cx);
        }
        let is_due = |check: &&mut Check| check.due.is_some_and(|due| due <= cx.now);
        let Some(check) = suspicion.check.as_mut().filter(is_due) else { return };
        if !core::mem::take(&mut check.is_answered) {
            return self.send_check(node, member, self.health() == 0, cx);
        }
        // The refutation has not come by gossip. It may be an old one that this node missed.
        cx.send(Send::PushPull { to: member.profile });
        let due = before_deadline(suspicion, cx).max(cx.now.plus_nanos(1));
        set_due(node, suspicion, Some(due), cx);
    }

    fn send_check(&mut self, node: NodeId, member: Member, is_trusted: bool, cx: &mut SwimCx<'_>) {
        let seq_no = self.next_seq_no();
        let Some(suspicion) = self.suspicions.get_mut(&node) else { return };
        let Some(check) = &mut suspicion.check else { return };
        let answer_by = cx.now + cx.config.probe_timeout;
        (check.sent, check.is_trusted, check.is_answered) =
            (Some(Sent(cx.now, seq_no)), is_trusted, false);
        check.not_before = check.not_before.max(answer_by);
        let Member { profile, incarnation, .. } = member;
        cx.send(Send::PingSuspect { target: profile, seq_no, incarnation });
        cx.note(|| Note::Verifying { node, seq_no });
        if suspicion.deadline() < answer_by {
            // A late confirmation, or a pause of this process, has left no time for the answer.
            move_deadline(node, suspicion, answer_by, cx);
        }
        self.plan_last_check(node, cx);
    }

    /// Takes an ack if it answers a check: the suspicion starts anew.
    pub(super) fn on_check_ack(&mut self, seq_no: u32, cx: &mut SwimCx<'_>) -> bool {
        let is_asked = |suspicion: &Suspicion| {
            suspicion.check.as_ref().and_then(|check| check.sent).is_some_and(|it| it.1 == seq_no)
        };
        let found = self.suspicions.iter_mut().find(|(_, suspicion)| is_asked(suspicion));
        let Some((node, suspicion)) = found else { return false };
        let timeout = duration_nanos(cx.config.probe_timeout);
        let not_before = cx.now.plus_nanos(suspicion.timeout_min().max(3 * timeout));
        if let Some(check) = &mut suspicion.check {
            (check.sent, check.is_answered, check.not_before) = (None, true, not_before);
        }
        if suspicion.deadline() < not_before {
            move_deadline(node, suspicion, not_before, cx);
        }
        set_due(node, suspicion, Some(cx.now.plus_nanos(timeout)), cx);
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
        // When a cut is repaired, each side hears that its own members are dead. One lost ping must not decide that.
        if Correction::TimeToRefute.holds(cx.config.rules())
            && cx.now.plus_nanos(lead(suspicion, cx)) < suspicion.earliest()
        {
            cx.note(|| Note::DeathDeferred { node, from: from.known() });
            self.hasten_suspicion(node, cx);
            return true;
        }
        let recent = trusted_ping(suspicion, cx.now);
        let answer_by = recent.unwrap_or(cx.now) + cx.config.probe_timeout;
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
}

/// When the unanswered ping was sent, if it is recent and this node's own link seemed to work.
fn trusted_ping(suspicion: &Suspicion, now: Instant) -> Option<Instant> {
    let Sent(sent, _) = suspicion.check.as_ref().filter(|check| check.is_trusted)?.sent?;
    (now.nanos_since(sent) <= suspicion.timeout_min()).then_some(sent)
}

/// How long before a deadline the check is sent, in nanoseconds.
fn lead(suspicion: &Suspicion, cx: &SwimCx<'_>) -> u64 {
    duration_nanos(cx.config.probe_timeout).saturating_mul(2).min(suspicion.timeout_min())
}

fn before_deadline(suspicion: &Suspicion, cx: &SwimCx<'_>) -> Instant {
    Instant::from_nanos(suspicion.deadline().as_nanos().saturating_sub(lead(suspicion, cx)))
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
    if let Some(old) = core::mem::replace(&mut check.due, due).filter(|old| *old != deadline) {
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
