//! Alive, suspect and dead messages, and refutation: the heart of the protocol. [`super::precedence`] judges what counts;
//! here it changes the table and is told to others.

use bytes::Bytes;

use crate::base::time::duration_nanos;
use crate::base::timers::TimerKind;
use crate::config::{Config, Mutant};
use crate::layer::{Action, Name, Rival, SwimCx, Upcall};
use crate::msg::swim::{Dead, Suspect};
use crate::note::Note;
use crate::pool::{NodeId, Pool, Profile, ProfileId, Vsn, WireAddr};
use crate::queue::Ticket;
use crate::stats::{DropReason, bump};
use crate::swim::precedence::{Address, Claim, DeadName, Known, Says, Verdict, Who, judge};
use crate::swim::suspicion::Suspicion;
use crate::swim::verify::set_due;
use crate::swim::{Fact, Member, Swim};
use crate::trace::{Accusation, Cause, MemberState, Trace};
use crate::wire::swim::{alive_len, dead_len, suspect_len};

/// Distinct version bytes kept in one table; a real cluster has a handful.
const VERSIONS_MAX: usize = 64;

/// A claim that somebody is alive, checked for form. The name may be unknown here.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AliveClaim<'a> {
    pub(crate) name: &'a str,
    pub(crate) incarnation: u32,
    pub(crate) addr: WireAddr,
    pub(crate) port: u16,
    pub(crate) meta: &'a [u8],
    pub(crate) vsn: Vsn,
}

impl AliveClaim<'_> {
    pub(super) fn profile(&self, node: NodeId) -> Profile {
        Profile {
            node,
            addr: self.addr,
            port: self.port,
            vsn: self.vsn,
            meta: Bytes::copy_from_slice(self.meta),
        }
    }
}

impl Swim {
    /// A claim about the own record made by this node itself: start, or new metadata.
    pub(super) fn on_own_alive(&mut self, profile: Profile, cx: &mut SwimCx<'_>) -> Ticket {
        let node = profile.node;
        let old = self.table.get(node);
        let profile = cx.pool.intern_profile(profile);
        let member = Member { profile, incarnation: self.incarnation, state: MemberState::Alive };
        self.accept_alive(node, old, member, Cause::Local, cx)
    }

    /// A claim of the network that somebody is alive. `known` is the id of the claim's name, if it has one.
    pub(crate) fn on_alive(
        &mut self,
        claim: &AliveClaim<'_>,
        known: Option<NodeId>,
        cause: Cause,
        cx: &mut SwimCx<'_>,
    ) {
        if cx.config.refusal(claim.name, claim.port, claim.meta).is_some() {
            cx.stats.drop(DropReason::NotAllowed);
            return;
        }
        let Some((node, old)) = known.and_then(|node| Some((node, self.table.get(node)?))) else {
            self.on_alive_stranger(claim, cause, cx);
            return;
        };
        let Some(address) = self.compare_address(node, old, claim, cx) else { return };
        let contradicts = node == self.me && contradicts(claim, old, cx.pool);
        let says = Says::Alive { address, contradicts };
        match self.weigh(node, old, Claim { incarnation: claim.incarnation, says }, cx.config) {
            Verdict::Conflict => {
                on_conflict(node, old, claim, cx);
                self.keep_pending_address(node, old, claim, cause, cx);
            }
            Verdict::Refuted => {
                cx.note(|| Note::Contradicted { meta: claim.meta.into(), vsn: claim.vsn });
                self.refute(Accusation::Alive, None, claim.incarnation, cx);
            }
            Verdict::Becomes(_) => {
                let Some(profile) = self.new_profile(claim, old, address, cx) else { return };
                self.end_suspicion(node, cx);
                self.pending_addresses.remove(&node);
                let (incarnation, state) = (claim.incarnation, MemberState::Alive);
                let member = Member { profile, incarnation, state };
                self.accept_alive(node, Some(old), member, cause, cx);
            }
            Verdict::Ignored | Verdict::Confirmed => {}
        }
    }

    /// What becomes of a claim about `node`, whose record is `old`.
    fn weigh(&self, node: NodeId, old: Member, claim: Claim, config: &Config) -> Verdict {
        let who = match (node == self.me, self.has_left) {
            (false, _) => Who::Other,
            (true, false) => Who::Me,
            (true, true) => Who::MeLeaving,
        };
        let known = Known { who, state: old.state, incarnation: old.incarnation };
        judge(known, claim, config)
    }

    /// Whether an `alive` message with this profile has no effect. `false` may also mean that only [`Swim::on_alive`] can tell.
    #[inline]
    pub(crate) fn ignores_alive(
        &self,
        node: NodeId,
        profile: ProfileId,
        incarnation: u32,
        config: &Config,
    ) -> bool {
        let says = Says::Alive { address: Address::Known, contradicts: false };
        self.table.get(node).filter(|old| old.profile == profile && incarnation > 0).is_some_and(
            |old| self.weigh(node, old, Claim { incarnation, says }, config) == Verdict::Ignored,
        )
    }

    /// Whether a `dead` or `suspect` message about `node` has no effect, from any accuser.
    #[inline(always)]
    pub(crate) fn ignores_accusation(
        &self,
        node: NodeId,
        incarnation: u32,
        dead: bool,
        config: &Config,
    ) -> bool {
        let Some(old) = self.table.get(node) else { return true };
        let weigh = |says| self.weigh(node, old, Claim { incarnation, says }, config);
        if dead {
            return [false, true]
                .iter()
                .all(|&itself| weigh(Says::Dead { itself }) == Verdict::Ignored);
        }
        match weigh(Says::Suspect) {
            Verdict::Confirmed => {
                self.confirmed.contains(node)
                    || self.suspicions.get(&node).is_none_or(|it| it.is_confirmed())
            }
            Verdict::Ignored => true,
            Verdict::Becomes(_) | Verdict::Refuted | Verdict::Conflict => false,
        }
    }

    /// The profile of an accepted claim; `None` if there is no room for it, and the known one is about another address.
    fn new_profile(
        &self,
        claim: &AliveClaim<'_>,
        old: Member,
        address: Address,
        cx: &mut SwimCx<'_>,
    ) -> Option<ProfileId> {
        let is_same = address == Address::Known && !contradicts(claim, old, cx.pool);
        if is_same || cx.config.is_mutant(Mutant::StaleProfileKept) {
            return Some(old.profile);
        }
        let profile = claim.profile(cx.pool.profile(old.profile).node);
        if self.has_room_for(&profile, cx) {
            return Some(cx.pool.intern_profile(profile));
        }
        // No room for what it says about itself now; that it is alive still counts.
        (address == Address::Known).then_some(old.profile)
    }

    fn on_alive_stranger(&mut self, claim: &AliveClaim<'_>, cause: Cause, cx: &mut SwimCx<'_>) {
        if !cx.config.allows(claim.addr.ip()) {
            cx.stats.drop(DropReason::NotAllowed);
            return;
        }
        let known = cx.pool.find(claim.name);
        let names_full = cx.pool.names_len() >= cx.config.members_max.saturating_mul(2);
        if self.table.len() >= cx.config.members_max || (known.is_none() && names_full) {
            cx.stats.drop(DropReason::MembersFull);
            return;
        }
        // An unknown name has no profiles yet, so the room for one can be asked for before it is interned.
        let node = known.unwrap_or(NodeId(u32::MAX));
        if !self.has_room_for(&claim.profile(node), cx) {
            return;
        }
        let node = cx.pool.intern(claim.name);
        let profile = cx.pool.intern_profile(claim.profile(node));
        let member = Member { profile, incarnation: claim.incarnation, state: MemberState::Alive };
        self.accept_alive(node, None, member, cause, cx);
    }

    /// Whether a profile is known or may be added: a stream of invented metadata or versions must not eat the memory.
    pub(super) fn has_room_for(&self, profile: &Profile, cx: &mut SwimCx<'_>) -> bool {
        if cx.pool.has_profile(profile) {
            return true;
        }
        if cx.pool.profiles_len() >= cx.config.members_max.saturating_mul(4) {
            cx.stats.drop(DropReason::MembersFull);
            return false;
        }
        let versions = self.table.versions();
        if versions.len() >= VERSIONS_MAX && versions.iter().all(|count| count.vsn != profile.vsn) {
            cx.stats.drop(DropReason::Invalid);
            return false;
        }
        true
    }

    /// Where a claim says that a known member lives; `None` if it may not live there.
    fn compare_address(
        &self,
        node: NodeId,
        old: Member,
        claim: &AliveClaim<'_>,
        cx: &mut SwimCx<'_>,
    ) -> Option<Address> {
        let known = cx.pool.profile(old.profile);
        if known.addr == claim.addr && known.port == claim.port {
            return Some(Address::Known);
        }
        if !cx.config.allows(claim.addr.ip()) {
            cx.stats.drop(DropReason::NotAllowed);
            return None;
        }
        let age = self.table.changed_at(node).map_or(0, |at| cx.now.nanos_since(at));
        let reclaim = duration_nanos(cx.config.dead_node_reclaim);
        Some(Address::Other(if reclaim > 0 && age > reclaim {
            DeadName::Free
        } else if cx.config.rules().dead_names_move {
            DeadName::MovesIfNewer
        } else {
            DeadName::Stays
        }))
    }

    fn accept_alive(
        &mut self,
        node: NodeId,
        old: Option<Member>,
        member: Member,
        cause: Cause,
        cx: &mut SwimCx<'_>,
    ) -> Ticket {
        match old {
            None => self.table.insert(node, member, cx.now, cx.pool, cx.rng),
            Some(_) => self.table.update(node, member, cx.now, cx.pool),
        }
        let ticket = self.broadcast_alive(node, member, cx);
        trace_record(node, member, cx);
        let before = old.map(|old| old.state);
        if before != Some(MemberState::Alive) {
            cx.trace(Trace::Edge {
                subject: node,
                from: before,
                to: Some(MemberState::Alive),
                incarnation: member.incarnation,
                cause,
            });
        }
        match before {
            None | Some(MemberState::Dead | MemberState::Left) => {
                cx.actions.push(Action::Upcall(Upcall::Joined(node)));
            }
            Some(MemberState::Alive | MemberState::Suspect) => {
                let meta = |member: Member| &cx.pool.profile(member.profile).meta;
                if old.is_some_and(|old| meta(old) != meta(member)) {
                    cx.actions.push(Action::Upcall(Upcall::Updated(node)));
                }
            }
        }
        ticket
    }

    /// Answers an accusation with a greater incarnation.
    fn refute(
        &mut self,
        accusation: Accusation,
        from: Option<NodeId>,
        accused: u32,
        cx: &mut SwimCx<'_>,
    ) {
        cx.trace(Trace::Accused { accused });
        if cx.config.is_mutant(Mutant::NoRefutation) {
            return;
        }
        // At the top of the range nobody accepts a refutation any more; saturating keeps the record sane.
        self.incarnation = if cx.config.is_mutant(Mutant::RefutesWithSameIncarnation) {
            accused
        } else {
            self.incarnation.saturating_add(1).max(accused.saturating_add(1))
        };
        let member = Member { incarnation: self.incarnation, ..self.own() };
        self.table.update(self.me, member, cx.now, cx.pool);
        trace_record(self.me, member, cx);
        bump(&mut cx.stats.refutations);
        cx.trace(Trace::Refuted { accusation, from, accused, incarnation: self.incarnation });
        self.change_health(1, cx);
        self.broadcast_alive(self.me, member, cx);
    }

    /// Somebody (`from`) suspects `node`.
    pub(crate) fn on_suspect(
        &mut self,
        node: NodeId,
        incarnation: u32,
        from: &Name,
        cause: Cause,
        cx: &mut SwimCx<'_>,
    ) {
        let Some(old) = self.table.get(node) else { return };
        match self.weigh(node, old, Claim { incarnation, says: Says::Suspect }, cx.config) {
            Verdict::Becomes(_) => self.begin_suspicion(node, old, incarnation, from, cause, cx),
            Verdict::Confirmed => self.confirm_suspicion(node, incarnation, from, cx),
            Verdict::Refuted => self.refute(Accusation::Suspect, from.known(), incarnation, cx),
            Verdict::Ignored | Verdict::Conflict => {}
        }
    }

    fn begin_suspicion(
        &mut self,
        node: NodeId,
        old: Member,
        incarnation: u32,
        from: &Name,
        cause: Cause,
        cx: &mut SwimCx<'_>,
    ) {
        let member = Member { incarnation, state: MemberState::Suspect, ..old };
        self.table.update(node, member, cx.now, cx.pool);
        self.broadcast_suspect(node, incarnation, from, cx);
        bump(&mut cx.stats.suspicions);
        cx.trace(Trace::Edge {
            subject: node,
            from: Some(old.state),
            to: Some(MemberState::Suspect),
            incarnation,
            cause,
        });
        let accuser = cx.pool.hash_name(from.as_str(cx.pool));
        let suspicion = Suspicion::new(cx.config, self.table.len(), accuser, cx.now);
        cx.timers.add(suspicion.deadline(), TimerKind::Suspicion(node));
        trace_suspicion(node, &suspicion, cx);
        self.suspicions.insert(node, Box::new(suspicion));
        self.plan_first_check(node, cx);
        if self.has_pending_address(node, cx.now) {
            self.hasten_suspicion(node, cx);
        }
    }

    /// If `node` is suspected, nobody is going to confirm it.
    pub(super) fn hasten_suspicion(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        let Some(suspicion) = self.suspicions.get_mut(&node) else { return };
        let before = suspicion.deadline();
        if suspicion.hasten() {
            cx.timers.cancel(before, TimerKind::Suspicion(node));
            cx.timers.add(suspicion.deadline(), TimerKind::Suspicion(node));
            trace_suspicion(node, suspicion, cx);
            self.check_before_shorter_deadline(node, cx);
        }
    }

    fn confirm_suspicion(
        &mut self,
        node: NodeId,
        incarnation: u32,
        from: &Name,
        cx: &mut SwimCx<'_>,
    ) {
        let accuser = cx.pool.hash_name(from.as_str(cx.pool));
        let Some(suspicion) = self.suspicions.get_mut(&node) else { return };
        let before = suspicion.deadline();
        if !suspicion.confirm(accuser) {
            return;
        }
        if suspicion.is_confirmed() {
            self.confirmed.insert(node);
        }
        cx.timers.cancel(before, TimerKind::Suspicion(node));
        // A deadline that moved into the past fires with the next look at the timers.
        cx.timers.add(suspicion.deadline(), TimerKind::Suspicion(node));
        trace_suspicion(node, suspicion, cx);
        self.check_before_shorter_deadline(node, cx);
        self.broadcast_suspect(node, incarnation, from, cx);
    }

    /// A suspicion ran out: the suspect is dead. The timer of a dead member applies its pending address.
    pub(super) fn on_suspicion_expired(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        self.run_due_check(node, cx);
        match self.suspicions.get(&node) {
            None => return self.apply_pending_address(node, cx),
            // The timer was that of a check, or of a pending address that was scheduled before this suspicion began.
            Some(suspicion) if cx.now < suspicion.deadline() => return,
            Some(_) => self.end_suspicion(node, cx),
        }
        let Some(member) = self.table.get(node) else { return };
        let mutated = cx.config.is_mutant(Mutant::SuspicionNeverExpires);
        if member.state == MemberState::Suspect && !mutated {
            bump(&mut cx.stats.deaths_declared);
            let from = Name::Known(self.me);
            self.on_dead(node, member.incarnation, &from, Cause::SuspicionTimer, cx);
        }
    }

    /// `node` is dead, or leaves if it says so itself. Returns the ticket of the broadcast, if one was queued.
    pub(crate) fn on_dead(
        &mut self,
        node: NodeId,
        incarnation: u32,
        from: &Name,
        cause: Cause,
        cx: &mut SwimCx<'_>,
    ) -> Option<Ticket> {
        let old = self.table.get(node)?;
        let says = Says::Dead { itself: *from == Name::Known(node) };
        let state = match self.weigh(node, old, Claim { incarnation, says }, cx.config) {
            Verdict::Becomes(state) => state,
            Verdict::Refuted => {
                self.refute(Accusation::Dead, from.known(), incarnation, cx);
                return None;
            }
            Verdict::Ignored | Verdict::Conflict | Verdict::Confirmed => return None,
        };
        if state == MemberState::Dead && self.defers_death(node, incarnation, from, cause, cx) {
            return None;
        }
        self.end_suspicion(node, cx);
        self.table.update(node, Member { incarnation, state, ..old }, cx.now, cx.pool);
        let bytes =
            dead_len(&Dead { incarnation, node: cx.pool.name(node), from: from.as_str(cx.pool) });
        let fact = Fact::Dead { node, incarnation, from: from.clone() };
        let ticket = self.broadcast(node, bytes, fact, cx);
        cx.trace(Trace::Edge {
            subject: node,
            from: Some(old.state),
            to: Some(state),
            incarnation,
            cause,
        });
        cx.actions.push(Action::Upcall(Upcall::Departed(node)));
        self.schedule_pending_address(node, cx);
        Some(ticket)
    }

    fn end_suspicion(&mut self, node: NodeId, cx: &mut SwimCx<'_>) {
        if let Some(mut suspicion) = self.suspicions.remove(&node) {
            self.confirmed.remove(node);
            set_due(node, &mut suspicion, None, cx);
            cx.timers.cancel(suspicion.deadline(), TimerKind::Suspicion(node));
        }
    }

    pub(super) fn broadcast_alive(
        &mut self,
        node: NodeId,
        member: Member,
        cx: &mut SwimCx<'_>,
    ) -> Ticket {
        let Member { profile, incarnation, .. } = member;
        let bytes = alive_len(&cx.pool.alive_message(profile, incarnation));
        self.broadcast(node, bytes, Fact::Alive { profile, incarnation }, cx)
    }

    fn broadcast_suspect(
        &mut self,
        node: NodeId,
        incarnation: u32,
        from: &Name,
        cx: &mut SwimCx<'_>,
    ) {
        let bytes = suspect_len(&Suspect {
            incarnation,
            node: cx.pool.name(node),
            from: from.as_str(cx.pool),
        });
        let fact = Fact::Suspect { node, incarnation, from: from.clone() };
        self.broadcast(node, bytes, fact, cx);
    }

    pub(super) fn broadcast(
        &mut self,
        subject: NodeId,
        bytes: usize,
        fact: Fact,
        cx: &mut SwimCx<'_>,
    ) -> Ticket {
        let ticket = self.queue.push(Some(subject), bytes, fact.into());
        self.arm_gossip(cx);
        ticket
    }
}

/// Whether a claim has other metadata or versions than the record.
fn contradicts(claim: &AliveClaim<'_>, known: Member, pool: &Pool) -> bool {
    let known = pool.profile(known.profile);
    claim.meta != &*known.meta || claim.vsn != known.vsn
}

/// Somebody else claims the name of a member that is alive, or whose name must not move.
fn on_conflict(node: NodeId, old: Member, claim: &AliveClaim<'_>, cx: &mut SwimCx<'_>) {
    bump(&mut cx.stats.conflicts);
    let mine = cx.pool.profile(old.profile).socket_addr();
    let rival = Rival { addr: claim.addr, port: claim.port, incarnation: claim.incarnation };
    cx.trace(Trace::Conflict { subject: node, mine, theirs: rival.socket_addr() });
    cx.actions.push(Action::Upcall(Upcall::Conflict { existing: node, rival }));
}

pub(super) fn trace_record(subject: NodeId, member: Member, cx: &mut SwimCx<'_>) {
    let Member { profile, incarnation, .. } = member;
    cx.trace(Trace::Record { subject, incarnation, profile });
}

pub(super) fn trace_suspicion(node: NodeId, suspicion: &Suspicion, cx: &mut SwimCx<'_>) {
    let (confirmations, confirmations_max) = suspicion.confirmations();
    let deadline = suspicion.deadline();
    cx.trace(Trace::Suspicion { subject: node, confirmations, confirmations_max, deadline });
}
