//! Serf's statuses and intents: docs/protocol.md, "Members".

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::event::MemberEventKind;
use uwasa_core::msg::serf::{JoinIntent, LeaveIntent};
use uwasa_core::pool::NodeId;
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_core::trace::MemberStatus::{self, Alive, Failed, Leaving, Left};
use uwasa_core::wire::serf;
use uwasa_sim_scenario::Nanos;

use super::conflict::Rival;
use super::process::{Duty, Process, witness};
use super::snapshot::SILENT_FOR;
use super::step::Step;
use super::table::{Row, TEXT_MAX, Table};
use super::wire::{Message, user_message};
use super::{Stop, Verdict};

/// What SWIM reports to Serf.
pub(super) enum Change {
    Joined,
    Departed,
    Updated,
    Contested(Rival),
}

/// When a leaving member is erased, or the forced leave is repeated.
#[derive(Clone, Copy)]
pub(super) struct Forced {
    at: Nanos,
    prunes: bool,
}

/// An intent about an unknown name.
struct Buffered {
    ltime: u64,
    is_leave: bool,
    at: Nanos,
    /// A timer may have removed it.
    is_expired: bool,
}

pub(super) struct Members {
    pub(super) clock: u64,
    /// Serf learns of them after the intents of the same datagram.
    pub(super) changes: Vec<(NodeId, Change)>,
    buffered: BTreeMap<Box<str>, Buffered>,
}

impl Members {
    pub(super) const fn new(clock: u64) -> Self {
        Self { clock, changes: Vec::new(), buffered: BTreeMap::new() }
    }

    /// The time of the intent about a name, and whether it is a leave.
    fn buffered(&self, name: &str) -> Verdict<Option<(u64, bool)>> {
        match self.buffered.get(name) {
            Some(it) if it.is_expired && it.ltime > 0 => {
                Err(Stop::Undecided("an intent that is about to expire"))
            }
            found => Ok(found.map(|it| (it.ltime, it.is_leave))),
        }
    }

    pub(super) fn has_leave_of(&self, name: &str) -> bool {
        self.buffered.get(name).is_some_and(|it| it.is_leave)
    }

    /// Returns whether it is news.
    fn buffer(&mut self, name: &str, ltime: u64, is_leave: bool, now: Nanos) -> Verdict<bool> {
        let is_news = name.len() <= TEXT_MAX
            && (self.buffered.get(name).is_none_or(|it| ltime > it.ltime)
                || self.buffered(name).map(|_| false)?);
        if is_news {
            self.buffered
                .insert(name.into(), Buffered { ltime, is_leave, at: now, is_expired: false });
        }
        Ok(is_news)
    }
}

impl Process {
    /// The id, status and intent time of a name that has a record.
    pub(super) fn record(
        &self,
        name: &str,
        step: &Step<'_>,
    ) -> Option<(NodeId, MemberStatus, u64)> {
        let row = self.table.get(step.pool.find(name)?)?;
        Some((row.profile.node, row.status?, row.ltime))
    }

    fn set_status(&mut self, id: NodeId, status: MemberStatus, ltime: u64, now: Nanos) {
        let row = self.table.row(id);
        let before = row.status.replace(status);
        row.ltime = ltime;
        if matches!((before, status), (None | Some(Alive | Leaving), Failed | Left)) {
            row.gone_at = now;
        }
        if before != Some(status) {
            row.status_at = now;
            self.table.changed_at = now;
        }
    }

    pub(super) fn report_changes(&mut self, step: &mut Step<'_>) -> Verdict {
        for (id, change) in std::mem::take(&mut self.members.changes) {
            let is_back = matches!(change, Change::Joined) && self.absent_at(id).is_some();
            self.streams.returns += usize::from(is_back);
            if matches!(change, Change::Joined) {
                self.recent.joined_at = Some(step.now);
                self.note_peer(id, step);
            }
            let row = self.table.row(id);
            let (status, ltime, kind) = match (change, row.status) {
                (Change::Contested(rival), _) => {
                    self.on_conflict(rival, step)?;
                    continue;
                }
                (Change::Joined, None) => {
                    self.healing.forget(id);
                    let (ltime, is_leave) =
                        self.members.buffered(step.name(id))?.unwrap_or_default();
                    (if is_leave { Leaving } else { Alive }, ltime, MemberEventKind::Join)
                }
                (Change::Joined, Some(_)) => {
                    row.forced = None;
                    (Alive, row.ltime, MemberEventKind::Join)
                }
                (Change::Departed, Some(Alive)) => (Failed, row.ltime, MemberEventKind::Failed),
                (Change::Departed, Some(Leaving)) => (Left, row.ltime, MemberEventKind::Leave),
                (Change::Updated, Some(status)) => (status, row.ltime, MemberEventKind::Update),
                (Change::Departed | Change::Updated, _) => continue,
            };
            self.set_status(id, status, ltime, step.now);
            if kind == MemberEventKind::Failed {
                self.mass_failure.on_failure(&self.table, &self.healing, step);
            }
            self.tell_member(kind, id, true, step)?;
        }
        Ok(())
    }

    /// Returns whether it is news.
    pub(super) fn on_join_intent(
        &mut self,
        name: &str,
        ltime: u64,
        step: &Step<'_>,
    ) -> Verdict<bool> {
        witness(&mut self.members.clock, ltime)?;
        let Some((id, status, known)) = self.record(name, step) else {
            return self.members.buffer(name, ltime, false, step.now);
        };
        if ltime > known {
            self.table.row(id).forced.take_if(|_| status == Leaving);
            self.set_status(id, if status == Leaving { Alive } else { status }, ltime, step.now);
        }
        Ok(ltime > known)
    }

    /// Returns whether it is news.
    pub(super) fn on_leave_intent(
        &mut self,
        intent: &LeaveIntent<'_>,
        step: &mut Step<'_>,
    ) -> Verdict<bool> {
        let &LeaveIntent { ltime, node, prune } = intent;
        witness(&mut self.members.clock, ltime)?;
        let Some((id, before, known)) = self.record(node, step) else {
            step.pool.find(node).into_iter().for_each(|id| self.healing.forget(id));
            return self.members.buffer(node, ltime, true, step.now);
        };
        if id == self.me && self.commands.is_alive() {
            if ltime > known || ltime == known && step.rules.refute_unheard_leaves {
                self.announce_join(step)?;
            }
            return Ok(false);
        }
        if ltime <= known {
            return Ok(false);
        }
        let status = if matches!(before, Alive | Leaving) { Leaving } else { Left };
        self.set_status(id, status, ltime, step.now);
        if before == Failed {
            self.tell_member(MemberEventKind::Leave, id, true, step)?;
        }
        if prune && status == Left {
            self.erase(id, step)?;
        } else if prune {
            self.force(id, true, step);
        }
        Ok(true)
    }

    pub(super) fn announce_join(&mut self, step: &Step<'_>) -> Verdict {
        let intent = JoinIntent { ltime: self.members.clock, node: step.name(self.me) };
        self.on_join_intent(intent.node, intent.ltime, step)?;
        self.pass_on(true, &user_message(|out| serf::encode_join_intent(&intent, out)), step);
        Ok(())
    }

    /// Returns the message, if somebody can hear it.
    pub(super) fn announce_leave(
        &mut self,
        node: &str,
        prune: bool,
        step: &mut Step<'_>,
    ) -> Verdict<Option<Bytes>> {
        let intent = LeaveIntent { ltime: self.members.clock, node, prune };
        self.on_leave_intent(&intent, step)?;
        let is_forced = self.commands.is_alive() && step.rules.refute_unheard_leaves;
        let is_heard = is_forced && self.has_peers()
            || self.table.iter().any(|it| it.status == Some(Alive) && it.profile.node != self.me);
        let message = user_message(|out| serf::encode_leave_intent(&intent, out));
        self.pass_on(is_heard, &message, step);
        if let Some((id, Leaving, _)) = self.record(node, step).filter(|_| is_forced) {
            self.force(id, false, step);
        }
        Ok(is_heard.then_some(message))
    }

    fn force(&mut self, id: NodeId, prunes: bool, step: &Step<'_>) {
        let wait = forced_wait(step);
        let forced = &mut self.table.row(id).forced;
        if forced.is_none_or(|it| prunes && !it.prunes) {
            *forced = Some(Forced {
                at: step.now + if prunes { wait } else { wait.max(SECOND) },
                prunes,
            });
        }
    }

    pub(super) fn repeat_forced_leave(&mut self, id: NodeId, step: &mut Step<'_>) -> Verdict {
        let row = self.table.get_mut(id).filter(|it| it.status == Some(Leaving));
        let due = row.and_then(|it| it.forced.take_if(|it| !it.prunes && it.at <= step.now));
        ensure!(due.is_some(), "repeats a forced leave of {} that is not due", step.name(id));
        self.announce_leave(step.name(id), false, step).map(drop)
    }

    /// A leaving member that answers a probe gets its leave again, once no intent is queued.
    pub(super) fn remind_leaver(&self, id: NodeId, step: &mut Step<'_>) -> Verdict {
        let Some((_, Leaving, ltime)) = self.record(step.name(id), step) else { return Ok(()) };
        if !has_own_leaves(step) {
            return Ok(());
        }
        let leave = LeaveIntent { ltime, node: step.name(id), prune: false };
        let is_it = |it: Message<'_>| matches!(it, Message::Leave(it) if it == leave).then_some(());
        let is_sent = step.take_datagram(self.table.get(id).map(Row::addr), is_it).is_some();
        ensure!(
            is_sent || self.queues.has_intents(),
            "does not remind {} of its leave",
            leave.node
        );
        Ok(())
    }

    /// Forgets the forced leaves that were due and needed nothing more.
    pub(super) fn end_forced_leaves(&mut self, step: &Step<'_>) {
        let is_alive = self.commands.is_alive();
        for row in self.table.iter_mut().filter(|_| step.is_timeout) {
            let was_leaving = row.status == Some(Leaving) || row.status_at == step.now;
            if let Some(it) = row.forced.as_mut().filter(|it| it.prunes && it.at <= step.now)
                && was_leaving
                && has_own_leaves(step)
            {
                it.at = step.now + forced_wait(step).max(SECOND);
            }
            let is_over = forced_duty(row, is_alive).is_none();
            row.forced.take_if(|it| is_over && it.at <= step.now);
        }
    }

    fn erase(&mut self, id: NodeId, step: &mut Step<'_>) -> Verdict {
        self.tell_member(MemberEventKind::Reap, id, true, step)?;
        self.coordinates.forget(id);
        self.arrival.known.forget(id);
        let row = self.table.row(id);
        (row.status, row.ltime, row.forced) = (None, 0, None);
        self.table.changed_at = step.now;
        Ok(())
    }

    pub(super) fn reap(&mut self, id: NodeId, step: &mut Step<'_>) -> Verdict {
        let is_due = |row: &Row| {
            forced_duty(row, false).is_some_and(|at| at <= step.now)
                && !(row.status == Some(Leaving) && has_own_leaves(step))
                || kept_until(row, step).is_some_and(|at| at < step.now)
        };
        ensure!(self.table.get(id).is_some_and(is_due), "erases {} too early", step.name(id));
        let row = self.table.row(id);
        if row.status == Some(Failed) && step.rules.heal_partitions {
            self.healing.remember(id, row.addr());
        }
        self.erase(id, step)
    }

    /// A member of the snapshot has been silent since the restart.
    pub(super) fn miss(&mut self, id: NodeId, step: &mut Step<'_>) -> Verdict {
        let (name, buffered) = (step.name(id), self.members.buffered(step.name(id))?);
        let (ltime, is_leave) = buffered.unwrap_or_default();
        let is_due = step.now >= self.started_at + SILENT_FOR && !is_leave;
        let addr =
            self.restart.addr_of(name).filter(|it| is_due && !is_replaced(*it, &self.table, step));
        let view = step.node.member(id, step.pool);
        let Some(view) = view.filter(|it| Some(it.profile.socket_addr()) == addr) else {
            return Err(Stop::broken(format!("lists {name} as failed without a reason")));
        };
        self.table.entry(view.profile).profile = view.profile.clone();
        self.set_status(id, Failed, ltime, step.now);
        self.mass_failure.on_failure(&self.table, &self.healing, step);
        // A node that has found nobody may be the one that is cut off, so its snapshot keeps the member.
        self.tell_member(MemberEventKind::Failed, id, self.has_peers(), step)
    }

    pub(super) fn expire_intents(&mut self, step: &Step<'_>) {
        let [age, interval] =
            [step.config.recent_intent_timeout, step.config.reap_interval].map(duration_nanos);
        self.members.buffered.retain(|_, it| {
            it.is_expired = interval > 0 && step.now - it.at > age;
            !it.is_expired || step.now - it.at <= age + interval
        });
    }

    pub(super) fn member_duties(&self, row: &Row, duty: &mut Duty, step: &Step<'_>) {
        if let Some(at) = forced_duty(row, self.commands.is_alive()) {
            duty.add(at, "repeat a forced leave or prune its member");
        }
        if let Some(at) = kept_until(row, step).filter(|_| !step.config.reap_interval.is_zero()) {
            duty.add(
                at.max(row.status_at) + duration_nanos(step.config.reap_interval),
                "reap a member",
            );
        }
    }
}

/// Whether a live member has the address of a member of the snapshot.
pub(super) fn is_replaced(addr: SocketAddr, table: &Table, step: &Step<'_>) -> bool {
    !step.rules.is_serf() && table.iter().any(|it| it.status == Some(Alive) && it.addr() == addr)
}

fn forced_wait(step: &Step<'_>) -> Nanos {
    duration_nanos(step.config.broadcast_timeout + step.config.leave_propagate_delay)
}

/// Whether a pruned member keeps its record while it is live, and a leaving one is reminded.
const fn has_own_leaves(step: &Step<'_>) -> bool {
    step.rules.refute_unheard_leaves && step.rules.heal_partitions
}

fn forced_duty(row: &Row, repeats: bool) -> Option<Nanos> {
    let forced = row.forced?;
    match row.status? {
        Leaving => (forced.prunes || repeats).then_some(forced.at),
        Left => forced.prunes.then_some(forced.at),
        Alive | Failed => None,
    }
}

fn kept_until(row: &Row, step: &Step<'_>) -> Option<Nanos> {
    match row.status? {
        Failed => Some(row.gone_at + duration_nanos(step.config.reconnect_timeout)),
        Left => Some(row.gone_at + duration_nanos(step.config.tombstone_timeout)),
        Alive | Leaving => None,
    }
}
