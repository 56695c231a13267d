//! SWIM with Lifeguard as memberlist runs it: who is a member, who is alive, and how the others hear of it.
//!
//! `Swim` knows no bytes and no Serf. It takes decoded messages and timers, and pushes [`Action`](crate::layer::Action)s in causal order.

mod awareness;
mod fact;
mod gossip;
mod late_acks;
mod loss;
mod merge;
mod pending_address;
mod precedence;
mod probe;
mod push_pull;
mod reach;
mod relay;
mod returns;
mod rival;
mod spread;
mod suspicion;
mod table;
#[cfg(test)]
mod tests;
mod verify;

use core::net::SocketAddr;
use std::collections::BTreeMap;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::idmap::IdMap;
use crate::base::paged::{IdSet, PagedMap};
use crate::base::rng::Rng;
use crate::base::time::{Instant, duration_nanos};
use crate::base::timers::TimerKind;
use crate::config::{Config, Identity, StateRules, TimerPhase};
use crate::layer::{Name, SwimCx};
use crate::pool::{NodeId, Pool, Profile, ProfileId, WireAddr};
use crate::queue::{BroadcastQueue, Ticket};
use crate::trace::{Cause, MemberState, MemberStatus, Trace};

use awareness::Awareness;
pub(crate) use fact::{Fact, PackedFact, RECORD_BYTES};
pub(crate) use merge::AliveClaim;
use probe::ProbeRound;
pub(crate) use push_pull::{RemoteEntry, RemoteVersions};
use relay::Relay;
pub(crate) use relay::RelayRequest;
use rival::Look;
use suspicion::Suspicion;
use table::MemberTable;
pub(crate) use table::{Baseline, Member, Record};

/// The membership state machine of one node.
#[derive(Debug)]
pub(crate) struct Swim {
    me: NodeId,
    bind_port: u16,
    /// Own incarnation; only this node raises it.
    incarnation: u32,
    last_seq_no: u32,
    has_left: bool,
    table: MemberTable,
    suspicions: PagedMap<Box<Suspicion>>,
    /// Some of those that have all their confirmations. It spares most `suspect` messages a cache miss.
    confirmed: IdSet,
    pending_addresses: IdMap<pending_address::PendingAddress>,
    awareness: Awareness,
    probe: Option<ProbeRound>,
    probe_missed: bool,
    /// Probes that have failed since the last ack or nack.
    unanswered_probes: u32,
    relays: BTreeMap<u32, Relay>,
    /// At another address that claims the own name.
    look: Option<Look>,
    queue: BroadcastQueue<PackedFact>,
    gossip_phase: u64,
    spread: spread::Spread,
    loss: loss::Loss,
    returns: returns::Returns,
    reach: reach::Reach,
    late_acks: late_acks::LateAcks,
    /// The random wait before the first push/pull period is over.
    push_pull_staggered: bool,
}

impl Swim {
    /// Starts: the own record at incarnation 1, its broadcast, and the timers.
    pub(crate) fn new(me: &Identity, cx: &mut SwimCx<'_>) -> Self {
        let id = cx.pool.intern(&me.name);
        let mut swim = Self::empty(id, me.bind_port, MemberTable::default(), cx);
        swim.incarnation = 1;
        swim.on_own_alive(profile_of(id, me, cx.config, cx.config.rules()), cx);
        swim
    }

    /// Starts in the middle of a converged cluster, with nothing to tell.
    pub(crate) fn warm(me: &Identity, view: &WarmView, cx: &mut SwimCx<'_>) -> Self {
        let id = cx.pool.find(&me.name).expect("the view was built from every identity");
        let mut table = view.table.clone();
        table.enter_ring(cx.rng);
        let mut swim = Self::empty(id, me.bind_port, table, cx);
        swim.incarnation = 1;
        swim
    }

    /// A node with nothing to tell, whose timers run as they do in a cluster of these members.
    fn empty(me: NodeId, bind_port: u16, table: MemberTable, cx: &mut SwimCx<'_>) -> Self {
        let push_pull_staggered = table.len() > 0;
        let mut swim = Self {
            me,
            bind_port,
            incarnation: 0,
            last_seq_no: 0,
            has_left: false,
            table,
            suspicions: PagedMap::default(),
            confirmed: IdSet::default(),
            pending_addresses: IdMap::default(),
            awareness: Awareness::new(cx.config.awareness_max_multiplier),
            probe: None,
            probe_missed: false,
            unanswered_probes: 0,
            relays: BTreeMap::new(),
            look: None,
            queue: BroadcastQueue::default(),
            gossip_phase: 0,
            returns: returns::Returns::default(),
            reach: reach::Reach::default(),
            late_acks: late_acks::LateAcks::default(),
            spread: spread::Spread::default(),
            loss: loss::Loss::default(),
            push_pull_staggered,
        };
        swim.start_timers(cx);
        swim
    }

    fn start_timers(&mut self, cx: &mut SwimCx<'_>) {
        let phase = |interval: u64, cx: &mut SwimCx<'_>| match cx.config.timer_phase {
            TimerPhase::Random => cx.rng.stagger(interval),
            TimerPhase::Aligned => interval,
        };
        let probe = duration_nanos(cx.config.probe_interval);
        if probe > 0 {
            let first = cx.now.plus_nanos(phase(probe, cx));
            cx.timers.set(TimerKind::ProbeTick, first);
        }
        let gossip = duration_nanos(cx.config.gossip_interval);
        if gossip > 0 {
            self.gossip_phase = cx.now.plus_nanos(phase(gossip, cx)).as_nanos() % gossip;
        }
        self.stagger_push_pull(cx);
    }

    /// The own id.
    pub(crate) fn me(&self) -> NodeId {
        self.me
    }

    /// The own record.
    pub(crate) fn own(&self) -> Member {
        self.table.get(self.me).expect("a node always knows itself")
    }

    /// The local health score.
    pub(crate) fn health(&self) -> u32 {
        self.awareness.score()
    }

    /// Every known member, by id.
    pub(crate) fn members(&self) -> impl Iterator<Item = (NodeId, Member)> {
        self.table.iter()
    }

    /// Every profile that is held here.
    pub(crate) fn profiles(&self) -> impl Iterator<Item = ProfileId> {
        let queued = self.queue.items().filter_map(|fact| match fact {
            PackedFact::Alive(profile, _) => Some(*profile),
            PackedFact::Suspect(..) | PackedFact::Dead(..) | PackedFact::Boxed(_) => None,
        });
        let probed = self.probe.iter().map(ProbeRound::profile);
        let looked_at = self.look.iter().map(Look::profile);
        self.table.profiles().chain(queued).chain(probed).chain(looked_at)
    }

    /// Adds the ids that it holds without a profile.
    pub(crate) fn hold_names(&self, held: &mut Vec<NodeId>) {
        held.extend(self.pending_addresses.keys());
        self.reach.hold_names(held);
        for fact in self.queue.items() {
            if let Fact::Suspect { node, from, .. } | Fact::Dead { node, from, .. } =
                fact.clone().into()
            {
                held.push(node);
                held.extend(from.known());
            }
        }
    }

    /// What is known about `id`.
    pub(crate) fn member(&self, id: NodeId) -> Option<Member> {
        self.table.get(id)
    }

    /// What the Serf layer keeps about `id`.
    pub(crate) fn record(&self, id: NodeId) -> Option<Record> {
        self.table.record(id)
    }

    /// Every Serf record, by id.
    pub(crate) fn records(&self) -> impl Iterator<Item = (NodeId, Record)> {
        self.table.records()
    }

    /// Up to `k` distinct random members whose records pass `filter`, out of those that SWIM still knows.
    pub(crate) fn random_members(
        &self,
        k: usize,
        rng: &mut Rng,
        filter: impl Fn(NodeId, Record) -> bool,
    ) -> SmallVec<[NodeId; 4]> {
        self.table
            .random(k, rng, |table, id| table.record(id).is_some_and(|record| filter(id, record)))
    }

    /// Serf records in every status, the own one included.
    pub(crate) fn records_len(&self) -> usize {
        self.table.records_len()
    }

    /// Serf records in `status`.
    pub(crate) fn status_count(&self, status: MemberStatus) -> usize {
        self.table.status_count(status)
    }

    /// Writes the Serf record of a member that SWIM knows, or that has a record already.
    pub(crate) fn set_record(&mut self, id: NodeId, status: MemberStatus, ltime: u64) {
        self.table.set_record(id, status, ltime);
    }

    /// Gives a member without a SWIM record a profile, so that it may have a Serf record. Returns the one that it has then.
    pub(crate) fn plant(&mut self, id: NodeId, profile: ProfileId) -> ProfileId {
        self.table.plant(id, profile)
    }

    /// A member says something else of itself.
    #[cfg(test)]
    pub(crate) fn change_profile(&mut self, id: NodeId, profile: ProfileId, pool: &Pool) {
        if let Some(member) = self.table.get(id) {
            self.table.update(id, Member { profile, ..member }, Instant::ZERO, pool);
        }
    }

    /// Erases a Serf record.
    pub(crate) fn erase_record(&mut self, id: NodeId) {
        self.table.erase_record(id);
    }

    /// Grows with every change of what is known about anybody.
    pub(crate) fn version(&self) -> u64 {
        self.table.version()
    }

    /// Whether some member is suspected: its record may change by what others repeat.
    pub(crate) fn has_suspects(&self) -> bool {
        self.table.count(MemberState::Suspect) > 0
    }

    /// Members SWIM counts as alive, suspects and the own one included.
    pub(crate) fn alive_len(&self) -> usize {
        self.table.count(MemberState::Alive) + self.table.count(MemberState::Suspect)
    }

    /// Known members in every state, self included.
    pub(crate) fn members_len(&self) -> usize {
        self.table.len()
    }

    /// Whether anybody else is alive or suspect: somebody to tell.
    pub(crate) fn has_peers(&self) -> bool {
        let own = usize::from(self.own().state <= MemberState::Suspect);
        self.table.count(MemberState::Alive) + self.table.count(MemberState::Suspect) > own
    }

    /// A received port, with 0 replaced by the own bind port.
    pub(crate) fn fix_port(&self, port: u16, config: &Config) -> u16 {
        if port == 0 || config.protocol_version == 1 { self.bind_port } else { port }
    }

    fn next_seq_no(&mut self) -> u32 {
        self.last_seq_no = self.last_seq_no.wrapping_add(1);
        self.last_seq_no
    }

    fn change_health(&mut self, delta: i64, cx: &mut SwimCx<'_>) {
        if cx.config.lifeguard.local_health && self.awareness.apply(delta) {
            cx.trace(Trace::Health { score: self.awareness.score() });
        }
    }

    /// Replaces the own metadata and tells everybody. The ticket of the broadcast can be watched.
    pub(crate) fn set_meta(&mut self, meta: Bytes, cx: &mut SwimCx<'_>) -> Ticket {
        self.incarnation = self.incarnation.saturating_add(1);
        let profile = Profile { meta, ..cx.pool.profile(self.own().profile).clone() };
        self.on_own_alive(profile, cx)
    }

    /// Changes the own address and tells nobody: a name that lives elsewhere is not taken from there by claiming it.
    pub(crate) fn set_addr(&mut self, addr: SocketAddr, cx: &mut SwimCx<'_>) {
        let own = self.own();
        let known = cx.pool.profile(own.profile).clone();
        let profile = Profile { addr: WireAddr::from(addr.ip()), port: addr.port(), ..known };
        let profile = cx.pool.intern_profile(profile);
        self.table.update(self.me, Member { profile, ..own }, cx.now, cx.pool);
    }

    /// Announces the own departure. The ticket of the broadcast can be watched.
    pub(crate) fn leave(&mut self, cx: &mut SwimCx<'_>) -> Option<Ticket> {
        self.has_left = true;
        let me = self.me;
        self.on_dead(me, self.incarnation, &Name::Known(me), Cause::Local, cx)
    }

    /// Reads what facts about these members will need. In one tight loop the cache misses overlap.
    pub(crate) fn preload(
        &self,
        subjects: impl Iterator<Item = NodeId>,
        suspects: impl Iterator<Item = NodeId>,
    ) {
        let rows = subjects.fold(0, |all, id| all ^ self.table.preload(id));
        let open = suspects.filter(|id| !self.confirmed.contains(*id));
        let mut suspicions: SmallVec<[_; 32]> = SmallVec::new();
        open.filter_map(|id| self.suspicions.get(&id)).take(32).for_each(|it| suspicions.push(it));
        core::hint::black_box(suspicions.iter().fold(rows, |all, it| all ^ it.preload()));
    }

    /// The memory with which every lookup of a suspicion begins.
    pub(crate) fn suspicion_directories(&self) -> (&[impl Sized], &[impl Sized]) {
        (self.suspicions.directory(), self.confirmed.directory())
    }

    /// Has [`Swim::next_released`] tell when a broadcast is over.
    pub(crate) fn watch(&mut self, ticket: Ticket) {
        self.queue.watch(ticket);
        self.queue.ripen_all();
    }

    /// Stops watching a broadcast.
    pub(crate) fn unwatch(&mut self, ticket: Ticket) {
        self.queue.unwatch(ticket);
    }

    /// A watched broadcast that is over.
    pub(crate) fn next_released(&mut self) -> Option<Ticket> {
        self.queue.next_released()
    }

    /// Handles one timer of this layer that was due at `due`.
    pub(crate) fn on_timer(&mut self, due: Instant, kind: TimerKind, cx: &mut SwimCx<'_>) {
        match kind {
            TimerKind::ProbeWindow => self.on_probe_window(cx),
            TimerKind::ProbeTick => self.on_probe_tick(due, cx),
            TimerKind::Gossip => self.on_gossip_tick(cx),
            TimerKind::PushPull => self.on_push_pull_tick(cx),
            TimerKind::Suspicion(id) if id == self.me => self.advance_search(cx),
            TimerKind::Suspicion(id) => self.on_suspicion_expired(id, cx),
            TimerKind::Relay(seq_no) => self.on_relay_timeout(seq_no, cx),
            TimerKind::Leave
            | TimerKind::Reap
            | TimerKind::Reconnect
            | TimerKind::Rejoin
            | TimerKind::QueueCheck
            | TimerKind::Coalesce
            | TimerKind::UserCoalesce
            | TimerKind::SnapshotClock
            | TimerKind::Broadcast(_)
            | TimerKind::Prune(_)
            | TimerKind::QueryEnd(_)
            | TimerKind::QueryExpiry(_)
            | TimerKind::Stream(_) => unreachable!("{kind:?} belongs to another layer"),
        }
    }
}

/// The converged view that warm nodes start from: all members alive at incarnation 1.
#[derive(Clone, Debug)]
pub struct WarmView {
    table: MemberTable,
}

impl WarmView {
    /// The view of a cluster with exactly these members, all with the settings of `config`.
    pub fn new(config: &Config, members: &[Identity], pool: &mut Pool) -> Self {
        let mut table = MemberTable::default();
        // Each node shuffles its own copy; the order in the template does not matter.
        let mut rng = Rng::from_seed([0; 32]);
        for identity in members {
            let node = pool.intern(&identity.name);
            let rules = config.rules_of(&identity.name);
            let profile = pool.intern_profile(profile_of(node, identity, config, &rules));
            let member = Member { profile, incarnation: 1, state: MemberState::Alive };
            table.insert(node, member, Instant::ZERO, pool, &mut rng);
            table.set_record(node, MemberStatus::Alive, 0);
        }
        table.share();
        Self { table }
    }
}

fn profile_of(node: NodeId, identity: &Identity, config: &Config, rules: &StateRules) -> Profile {
    Profile {
        node,
        addr: WireAddr::from(identity.addr),
        port: identity.port,
        vsn: if rules.eager_gossip { config.vsn().with_mark() } else { config.vsn() },
        meta: identity.meta.clone(),
    }
}
