//! Rejoins the members in a snapshot, and reports those that are absent.
//!
//! As in Serf, they are tried in random order until one responds. Members that start together can form separate clusters that
//! way. So, unlike in Serf, each recorded member that is still unknown a little later is tried again, which merges those
//! clusters. A member that is unknown even then is reported as failed.
//!
//! The second attempts begin 5 s after the start, by name and one every 100 ms. From 15 s on, a member is reported once its attempt has
//! ended, unless a live member has its address.

use core::net::SocketAddr;

use super::{Node, Turn};
use crate::base::time::{Instant, MILLISECOND, SECOND};
use crate::base::timers::TimerKind;
use crate::pool::Pool;
use crate::serf::Life;
use crate::snapshot::past::Past;
use crate::trace::Trace;

/// When the second look begins. The first attempts are mostly over by then, and the news of them has spread.
const SECOND_LOOK_AFTER: u64 = 5 * SECOND;
/// Pause between two attempts of the second look, so that a thousand members that are gone cost little.
const SECOND_LOOK_INTERVAL: u64 = 100 * MILLISECOND;
/// When the first member may be called absent: machines that lost their power together do not start in one moment.
const ABSENT_AFTER: u64 = 15 * SECOND;
/// How often it is looked who is absent.
const ABSENT_INTERVAL: u64 = SECOND;

/// A member as the snapshot has it.
#[derive(Clone, Debug)]
pub(super) struct Remembered {
    name: Box<str>,
    addr: SocketAddr,
    /// It has had a record since the restart. That record may have been pruned, and must not come back as a failed one.
    was_heard: bool,
}

/// Attempts to join remembered members.
#[derive(Debug, Default)]
pub(crate) struct Rejoin {
    /// Not tried yet, the next one last.
    first: Vec<SocketAddr>,
    /// Not looked at a second time yet.
    second: Vec<Remembered>,
    /// Looked at a second time: absent, unless they are heard of.
    silent: Vec<Remembered>,
    /// Where attempts are under way.
    under_way: Vec<SocketAddr>,
    /// When the first member may be called absent.
    verdict_at: Instant,
    /// The second look has begun.
    looks_again: bool,
    /// Somebody answered, or it was told that nobody did.
    is_over: bool,
}

impl Rejoin {
    pub(super) fn remembers(&self, name: &str) -> bool {
        self.silent.iter().chain(&self.second).any(|it| *it.name == *name)
    }

    /// The remembered member at this address, while it has not been heard of.
    pub(super) fn name_at(&self, addr: SocketAddr) -> Option<&str> {
        self.silent.iter().chain(&self.second).find(|it| it.addr == addr).map(|it| &*it.name)
    }
}

impl Node {
    /// Call this after [`Node::restore`] if the file [has an event clock](crate::snapshot::has_event_clock). [`Restored`] cannot
    /// tell a clock of 0 from none.
    ///
    /// [`Restored`]: crate::snapshot::Restored
    #[doc(hidden)]
    pub fn resume_events(&mut self) {
        self.serf.catch_up.membership.is_resumed = self.config.snapshot;
    }

    pub(super) fn recall(&mut self, past: &Past) {
        let (restored, it) = (self.serf.events.time().saturating_sub(1), &mut self.serf.catch_up);
        it.membership.is_resumed = self.config.snapshot && past.is_resumed;
        it.foreign_clock = if it.membership.is_resumed { 0 } else { restored };
    }

    /// Joins the members that a snapshot remembers, one after the other in random order, until one answers.
    pub(super) fn rejoin<'a>(
        &mut self,
        remembered: impl Iterator<Item = (&'a str, SocketAddr)>,
        turn: &mut Turn<'_>,
    ) {
        // Under another name it may be this node itself.
        let own = turn.pool.profile(self.swim.own().profile).socket_addr();
        let mut remembered: Vec<Remembered> = remembered
            .filter(|(_, addr)| *addr != own)
            .map(|(name, addr)| Remembered { name: name.into(), addr, was_heard: false })
            .collect();
        self.rng.shuffle(&mut remembered);
        if !remembered.is_empty() {
            self.timers.set(TimerKind::Rejoin, self.now.plus_nanos(SECOND_LOOK_AFTER));
        }
        self.rejoin.verdict_at = self.now.plus_nanos(ABSENT_AFTER);
        self.rejoin.first = remembered.iter().map(|member| member.addr).collect();
        self.rejoin.second = remembered;
        self.try_next_remembered(turn);
    }

    /// A remembered member answered, or did not.
    pub(super) fn on_rejoin_done(&mut self, to: SocketAddr, answered: bool, turn: &mut Turn<'_>) {
        self.rejoin.under_way.retain(|addr| *addr != to);
        self.trace(Trace::RejoinEnded { to, joined: answered }, turn);
        if answered || self.serf.life != Life::Alive {
            self.rejoin.first = Vec::new();
            self.rejoin.is_over = true;
        }
        self.try_next_remembered(turn);
    }

    /// The next of the first attempts, if none is under way; says so when nobody has answered at all.
    fn try_next_remembered(&mut self, turn: &mut Turn<'_>) {
        if self.rejoin.is_over || !self.rejoin.under_way.is_empty() {
            return;
        }
        match self.rejoin.first.pop() {
            Some(to) => self.try_remembered(to, turn),
            None if self.rejoin.looks_again && !self.rejoin.second.is_empty() => {}
            None => {
                self.rejoin.is_over = true;
                self.trace(Trace::RejoinFailed, turn);
            }
        }
    }

    /// The timer of the second look: tries the next remembered member that is unknown, and judges those that were tried.
    pub(super) fn look_again(&mut self, turn: &mut Turn<'_>) {
        self.timers.clear(TimerKind::Rejoin);
        if self.serf.life != Life::Alive {
            self.rejoin = Rejoin { is_over: true, ..Rejoin::default() };
            return;
        }
        // Members that do not even refuse would hold up the others for long.
        self.rejoin.first = Vec::new();
        self.rejoin.looks_again = true;
        while let Some(member) = self.rejoin.second.pop() {
            if member.was_heard || self.has_heard_of(&member.name, turn.pool) {
                continue;
            }
            let to = member.addr;
            self.rejoin.silent.push(member);
            // Where somebody else lives now nobody has to be asked.
            if !self.rejoin.under_way.contains(&to) && !self.knows(to, turn.pool) {
                self.try_remembered(to, turn);
                break;
            }
        }
        self.try_next_remembered(turn);
        if self.now >= self.rejoin.verdict_at {
            self.judge_silent(turn);
        }
        let next = if !self.rejoin.second.is_empty() {
            self.now.plus_nanos(SECOND_LOOK_INTERVAL)
        } else if !self.rejoin.silent.is_empty() {
            self.now.plus_nanos(ABSENT_INTERVAL).max(self.rejoin.verdict_at)
        } else {
            return;
        };
        self.timers.set(TimerKind::Rejoin, next);
    }

    /// Whoever was tried and is still unknown is absent.
    fn judge_silent(&mut self, turn: &mut Turn<'_>) {
        let under_way = &self.rejoin.under_way;
        let is_tried = |member: &mut Remembered| !under_way.contains(&member.addr);
        let tried: Vec<Remembered> = self.rejoin.silent.extract_if(.., is_tried).collect();
        for Remembered { name, addr, was_heard } in tried {
            if !was_heard && !self.has_heard_of(&name, turn.pool) {
                let (serf, swim, mut cx) = self.serf(turn);
                serf.miss(&name, addr, swim, &mut cx);
            }
        }
    }

    fn try_remembered(&mut self, to: SocketAddr, turn: &mut Turn<'_>) {
        self.rejoin.under_way.push(to);
        self.trace(Trace::RejoinStarted { to }, turn);
        if self.rejoin.looks_again {
            self.dial_remembered(to, turn);
        } else {
            self.dial_rejoin(to, turn);
        }
    }

    /// An input has added members.
    pub(super) fn note_heard_members(&mut self, pool: &Pool) {
        let Rejoin { second, silent, .. } = &mut self.rejoin;
        for member in second.iter_mut().chain(silent).filter(|it| !it.was_heard) {
            let record = pool.find(&member.name).and_then(|id| self.swim.record(id));
            member.was_heard = record.is_some();
        }
    }

    /// Whether there is a member of that name, in whatever state: of it the protocol takes care.
    fn has_heard_of(&self, name: &str, pool: &Pool) -> bool {
        pool.find(name).is_some_and(|id| self.swim.record(id).is_some())
    }

    /// Whether some member has this address.
    fn knows(&self, addr: SocketAddr, pool: &Pool) -> bool {
        self.members(pool).any(|member| member.profile.socket_addr() == addr)
    }

    fn trace(&self, trace: Trace, turn: &mut Turn<'_>) {
        if self.config.trace {
            turn.out.trace(trace);
        }
    }
}
