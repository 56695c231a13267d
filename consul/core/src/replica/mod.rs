//! A server as a sans-IO state machine: Raft, the state store, and the leader's duties (reads, session TTLs, autopilot
//! and snapshot transfer).

mod autopilot;
pub mod bootstrap;
mod frame;
mod invariants;
mod io;
mod lag;
mod latency;
mod leader;
mod lookahead;
mod read_index;
mod session_ttl;
mod slow_disk;
mod snapshot;
mod status;
#[cfg(test)]
mod tests;
mod verdict;

use std::collections::BTreeMap;

use bytes::Bytes;
use uuid::Uuid;
use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, duration_nanos};

pub use autopilot::{GossipMember, Health};
pub(crate) use frame::STATE_CHECK;
pub use frame::{ClusterId, vote_in};
pub use io::{Answer, Ask, AskId, Failure, Input, Output, Settings, SnapshotView};
pub use status::{Contact, Follower, RaftStatus, Role};
pub(crate) use verdict::Verdict;

use crate::entry::{self, Change, Command, Details, KeyChange, Membership, ServerChange, ServerId};
use crate::mutant::{Mutant, Planted};
use crate::raft::{self, Content, LogId, RaftNode, Ready, RecoveredState, Refused};
use crate::store::restore::Step;
use crate::store::{Snapshot, Store};
use frame::Frame;
use read_index::PendingReads;
use session_ttl::SessionTimers;
use snapshot::{CatchUp, IncomingSnapshot, OutgoingSnapshot};
use status::Contacts;

/// Sending this many keys in a snapshot costs about as much as replicating one log entry.
const KEYS_PER_ENTRY: usize = 4;

/// One server. The driver passes it [`Input`]s and carries out its [`Output`]s.
pub struct Replica {
    settings: Settings,
    raft: RaftNode,
    store: Store,
    servers: Membership,
    known: Vec<GossipMember>,
    /// Holds while the state store has no autopilot configuration.
    pub(crate) initial_autopilot: Option<entry::AutopilotConfig>,
    /// Its agent is about to leave, so it hands over whenever it leads.
    pub(crate) is_leaving: bool,
    /// The learner whose former id autopilot has removed last.
    replacement: Option<ServerId>,
    /// The memory of the process, which bounds the log.
    pub(crate) memory: u64,
    /// See [`Store::set_sweep_interval`].
    pub(crate) sweep_interval: Option<u64>,
    /// The time since 1970 at [`Instant::ZERO`], if it is known.
    pub(crate) epoch: Option<core::time::Duration>,
    /// The cluster time and the local time when this server became a ready leader; `None` in other roles.
    clock: Option<(u64, Instant)>,
    /// Pending proposals by log index, with their term and request id.
    changes: BTreeMap<u64, (u64, AskId)>,
    contacts: Contacts,
    reads: PendingReads,
    session_timers: SessionTimers,
    outgoing: BTreeMap<ServerId, OutgoingSnapshot>,
    catching_up: BTreeMap<ServerId, CatchUp>,
    disk: slow_disk::DiskMonitor,
    lag: lag::Lag,
    lookahead: lookahead::Lookahead,
    /// The index at which the state check wants a copy of the state store, and that copy.
    capture_at: u64,
    pub(crate) captured: Option<Store>,
    incoming: Option<IncomingSnapshot>,
    /// A complete snapshot that Raft has accepted. The same batch of inputs may already begin another transfer.
    received: Option<Snapshot>,
    /// A received snapshot that waits for the WAL write with this token.
    installing: Option<(u64, Snapshot)>,
    outputs: Vec<Output>,
    refused: Vec<(ServerId, Refused)>,
    mutant: Planted,
}

impl Replica {
    /// Starts from the recovered state.
    ///
    /// # Errors
    /// The recovered state is inconsistent.
    pub fn open(
        settings: Settings,
        recovered: RecoveredState,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, String> {
        let (me, rng) = ((settings.me, settings.peer.clone()), Rng::from_seed(seed));
        let mutant = recovered.mutant;
        let (raft, store, servers) = RaftNode::open(me, recovered, settings.election, rng, now)?;
        let mut replica = Self {
            settings,
            raft,
            store,
            servers,
            known: Vec::new(),
            initial_autopilot: None,
            is_leaving: false,
            replacement: None,
            memory: u64::MAX,
            sweep_interval: None,
            epoch: None,
            clock: None,
            changes: BTreeMap::new(),
            contacts: Contacts::default(),
            reads: PendingReads::default(),
            session_timers: SessionTimers::default(),
            outgoing: BTreeMap::new(),
            catching_up: BTreeMap::new(),
            disk: slow_disk::DiskMonitor::default(),
            lag: lag::Lag::default(),
            lookahead: lookahead::Lookahead::default(),
            capture_at: 0,
            captured: None,
            incoming: None,
            received: None,
            installing: None,
            outputs: Vec::new(),
            refused: Vec::new(),
            mutant,
        };
        replica.advance(now);
        Ok(replica)
    }

    /// The state store.
    #[must_use]
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The state store, for [`Store::take_changed`].
    pub fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    /// The applied Raft membership.
    #[must_use]
    pub fn servers(&self) -> &Membership {
        &self.servers
    }

    /// The leader, if one is known.
    #[must_use]
    pub fn leader(&self) -> Option<ServerId> {
        self.raft.leader()
    }

    /// Whether this server is the leader and serves requests.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.clock.is_some()
    }

    /// Whether this server is a candidate, or a new leader that has not yet applied an entry of its term.
    #[must_use]
    pub fn is_candidate(&self) -> bool {
        !self.is_leader() && self.raft.is_candidate()
    }

    /// The index and term of the last log entry, committed or not.
    #[must_use]
    pub fn last_log_id(&self) -> LogId {
        self.raft.last_log_id()
    }

    /// The index of the last log entry, with the current term.
    #[must_use]
    pub fn last(&self) -> LogId {
        LogId { index: self.raft.last(), term: self.raft.term() }
    }

    /// The term and the bytes of a log entry, for observers such as the simulator; `None` if the entry is compacted or
    /// beyond the end. It is committed if the state store has reached its index.
    #[must_use]
    pub fn entry(&self, index: u64) -> Option<(u64, Bytes)> {
        self.raft.entry(index)
    }

    /// Until when the state store may be read without a read barrier; `None` if [`Ask::Read`] is needed.
    #[must_use]
    pub fn lease_expiry(&self) -> Option<Instant> {
        if self.is_sole_voter() {
            return Some(Instant::MAX);
        }
        self.lease().filter(|_| self.store.index() >= self.raft.committed())
    }

    /// The end of the leader lease. No other server can be elected before it.
    fn lease(&self) -> Option<Instant> {
        self.is_leader().then_some(())?;
        if self.raft.is_sole_voter() { Some(Instant::MAX) } else { self.reads.lease() }
    }

    /// A view of the applied state, which can replace the log so far; `None` while a leader's snapshot is being
    /// installed.
    #[must_use]
    pub fn snapshot_view(&self) -> Option<SnapshotView> {
        let (store, term, servers) = (&self.store, self.applied().term, &self.servers);
        self.installing.is_none().then(|| SnapshotView {
            store: store.clone(),
            term,
            servers: servers.clone(),
        })
    }

    /// Whether this server is the only voter.
    #[must_use]
    pub fn is_sole_voter(&self) -> bool {
        self.raft.is_sole_voter()
    }

    /// Whether every committed entry is applied.
    pub(crate) fn has_applied_all(&self) -> bool {
        self.raft.last_applied().index >= self.raft.committed()
    }

    /// Whether the entries that are not applied yet are few, each takes only microseconds to apply, and no snapshot is arriving. A
    /// driver may then run this replica on a thread that must not block.
    #[must_use]
    pub fn has_brief_backlog(&self) -> bool {
        const ENTRIES_MAX: u64 = 2;
        const ENTRY_BYTES_MAX: usize = 4_096;
        let is_brief = |index| {
            let Some(Content::Entry(bytes)) = self.raft.content(index) else { return false };
            bytes.len() <= ENTRY_BYTES_MAX
                && entry::decode::<Command>(&bytes).is_ok_and(|command| {
                    matches!(&command.change, Change::Key { change, .. } if *change != KeyChange::DeleteAll)
                })
        };
        let (applied, last) = (self.store.index(), self.raft.last());
        last <= applied + ENTRIES_MAX
            && self.incoming.is_none()
            && self.installing.is_none()
            // Any entry can free the rows of an abandoned restore.
            && (last == applied || !self.store.has_staged_restore())
            && (applied + 1..=last).all(is_brief)
    }

    /// Drops all unapplied entries and restarts from the applied state, after a failed WAL write. Pending proposals
    /// have no effect. Only a sole voter may do this, because peers could already hold the dropped entries.
    ///
    /// # Errors
    /// Only if the state in memory is inconsistent.
    pub fn reset_to_applied(&mut self, seed: [u8; 32], now: Instant) -> Result<(), String> {
        let me = (self.settings.me, self.settings.peer.clone());
        let recovered = self.raft.applied_state(self.store.clone(), self.servers.clone());
        let rng = Rng::from_seed(seed);
        let (raft, store, servers) =
            RaftNode::open(me, recovered, self.settings.election, rng, now)?;
        (self.raft, self.store, self.servers) = (raft, store, servers);
        self.outputs.clear();
        self.changes.clear();
        self.clock = None;
        self.session_timers.end();
        self.advance(now);
        Ok(())
    }

    /// Steps down if this server is the leader, as when it cannot write its WAL.
    pub fn step_down(&mut self, now: Instant) {
        if self.raft.is_leader() {
            self.raft.step_down();
            self.advance(now);
        }
    }

    /// Compacts the in-memory log, unless a snapshot is being sent. A larger state store keeps more entries, because
    /// its snapshot costs more to send.
    pub fn compact(&mut self) {
        if self.outgoing.is_empty() {
            let kept = self.settings.kept.max(self.store.keys().len() / KEYS_PER_ENTRY);
            let needed = self.catching_up.values().map(|catching_up| catching_up.has).min();
            self.raft.compact(kept, needed, self.memory);
        }
    }

    /// Copies the state store into `captured` when it is at exactly this index.
    pub(crate) fn capture(&mut self, index: u64) {
        self.capture_at = index;
        self.captured = (self.store.index() == index).then(|| self.store.clone());
    }

    pub(crate) fn set_cluster(&mut self, cluster: ClusterId) {
        self.settings.cluster = cluster;
    }

    /// If this server must give up its log: an entry of the leader that conflicts with it, and the own term and vote.
    pub(crate) fn lost_conflict(&self) -> Option<(LogId, (u64, ServerId))> {
        self.raft.lost_conflict()
    }

    /// While there is no leader: a candidate that gets no vote, because its log conflicts with committed entries.
    pub(crate) fn refused_candidate(&self) -> Option<ServerId> {
        self.raft.refused_candidate()
    }

    /// Sets [`Settings::voters_min`].
    pub fn set_voters_min(&mut self, voters: usize) {
        self.settings.voters_min = voters;
    }

    /// Whether this leader is destroying the session, or has just destroyed it, because its TTL expired.
    #[must_use]
    pub fn has_expired(&self, session: Uuid) -> bool {
        self.session_timers.has_expired(session)
    }

    /// Takes the outputs produced since the last call.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Takes the senders and reasons of the frames dropped since the last call.
    pub fn take_refused(&mut self) -> Vec<(ServerId, Refused)> {
        std::mem::take(&mut self.refused)
    }

    /// When [`Input::Timeout`] is due next.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let outgoing = self
            .outgoing
            .values()
            .map(|outgoing| outgoing.last_progress.plus_nanos(self.stall_timeout()));
        let others = [self.raft.deadline(), self.session_timers.deadline()];
        others.into_iter().flatten().chain(outgoing).min()
    }

    /// Two election timeouts. A peer or disk that makes no progress for this long counts as stalled.
    fn stall_timeout(&self) -> u64 {
        2 * duration_nanos(self.settings.election)
    }

    fn applied(&self) -> LogId {
        self.raft.last_applied()
    }

    /// Handles one input.
    pub fn handle(&mut self, input: Input, now: Instant) {
        self.handle_all([input], now);
    }

    /// Handles a batch of inputs. Its proposals share one WAL write (group commit).
    pub fn handle_all(&mut self, inputs: impl IntoIterator<Item = Input>, now: Instant) {
        inputs.into_iter().for_each(|input| self.step(input, now));
        self.advance(now);
    }

    /// [`Ask::Change`] for a change with details. The outputs follow with the next [`Self::handle_all`].
    pub fn propose(&mut self, id: AskId, mut change: Change, mut details: Details, now: Instant) {
        if std::mem::take(&mut details.has_preconditions)
            && self.store.may_fail_precondition(&change)
        {
            self.raft.timeout(now);
            self.update_role(now);
            if self.is_leader() {
                let state = self.lookahead.state(&self.store, &self.raft, self.mutant);
                state.enforce_preconditions(&mut change, &mut details);
            }
        }
        let wall = self.wall_time(now);
        self.submit(id, now, |at| Command { at, change, details, wall }.encode());
    }

    /// Proposes a step of a restore, like [`Self::propose`]. Every server must know such steps.
    pub fn propose_restore(&mut self, id: AskId, step: &Step, now: Instant) {
        self.submit(id, now, |at| step.encode(at));
    }

    /// Proposes a change of ACL objects, like [`Self::propose`]. Every server must know such entries.
    pub(crate) fn propose_acl(&mut self, id: AskId, command: &entry::AclCommand, now: Instant) {
        self.submit(id, now, |at| command.encode(at));
    }

    /// [`Ask::Read`] without the lease: the answer waits for a ReadIndex round that begins after this call, so it does not
    /// depend on clocks. The outputs follow with the next [`Self::handle_all`].
    pub fn read_index(&mut self, id: AskId, now: Instant) {
        match self.cluster_time(now) {
            Ok(_) => self.reads.ask(id),
            Err(failure) => self.answer(id, Err(failure)),
        }
    }

    /// Proposes the entry that `encode` builds from the cluster time.
    fn submit(&mut self, id: AskId, now: Instant, encode: impl FnOnce(u64) -> Vec<u8>) {
        self.raft.timeout(now);
        self.update_role(now);
        let at = self.cluster_time(now);
        let at = if self.disk.is_draining { Err(Failure::Busy) } else { at };
        match at.and_then(|at| self.raft.propose(encode(at)).ok_or(Failure::Busy)) {
            Ok(log_id) => self.wait_for(log_id, id),
            Err(failure) => self.answer(id, Err(failure)),
        }
    }

    /// Handles an input. The outputs follow with the next [`Self::handle_all`].
    pub(crate) fn step(&mut self, input: Input, now: Instant) {
        match input {
            Input::Timeout => self.raft.timeout(now),
            Input::Peer { from, bytes } => self.receive(from, bytes, now),
            Input::Stored(token) => {
                self.raft.timeout(now);
                let ready = self.raft.stored(token);
                self.install(token);
                self.handle_ready(ready, now);
            }
            Input::Ask { id, ask } => {
                self.raft.timeout(now);
                self.update_role(now);
                if let Err(failure) = self.ask(id, ask, now) {
                    self.answer(id, Err(failure));
                }
            }
            Input::Forget(id) => {
                self.reads.forget(id);
                self.changes.retain(|_, (_, ask)| *ask != id);
            }
            Input::Known(known) => self.known = known,
        }
    }

    fn answer(&mut self, id: AskId, result: Result<Answer, Failure>) {
        self.outputs.push(Output::Answer { id, result });
    }

    fn send(&mut self, to: ServerId, frame: &Frame) {
        let bytes = frame.encode(self.settings.cluster);
        self.outputs.push(Output::Send { to, bytes });
    }

    fn receive(&mut self, from: ServerId, bytes: Bytes, now: Instant) {
        let result = match Frame::decode(self.settings.cluster, bytes) {
            None => Err(Refused("it is of another cluster, or makes no sense")),
            Some(Frame::Message(bytes)) => self.raft.step(from, bytes, now),
            Some(Frame::Chunk(chunk)) => {
                self.on_chunk(from, *chunk, now);
                Ok(())
            }
            Some(Frame::ChunkAck { index, count }) => {
                self.on_chunk_ack(from, index, count, now);
                Ok(())
            }
        };
        match result {
            Ok(()) => self.note_contact(from, now),
            Err(refused) => self.refused.push((from, refused)),
        }
    }

    /// Handles a client request.
    fn ask(&mut self, id: AskId, ask: Ask, now: Instant) -> Result<(), Failure> {
        self.cluster_time(now)?;
        match ask {
            Ask::Change(change) => self.propose(id, change, Details::default(), now),
            Ask::Servers(change) => {
                let is_last = self.servers.voters().eq([change.server()]);
                if is_last && matches!(change, ServerChange::Remove(_)) {
                    return Err(Failure::Busy);
                }
                let log_id = self.raft.propose_change(&change).ok_or(Failure::Busy)?;
                self.wait_for(log_id, id);
            }
            Ask::Read if self.lease().is_some_and(|until| now < until) => {
                // Use the commit index: followers may have applied entries that this server's disk still lacks.
                let index = self.raft.committed();
                self.answer(id, Ok(Answer::Index(index)));
            }
            Ask::Read => self.reads.ask(id),
            Ask::Renew(session) => {
                // The session's destruction is already proposed, so its holder must not be told that it lives.
                if self.has_expired(session) && self.store.sessions().get(session).is_some() {
                    return Err(Failure::Busy);
                }
                self.session_timers.renew(session, now);
                self.answer(id, Ok(Answer::Done));
            }
            Ask::Transfer(to) => {
                self.transfer(to)?;
                self.answer(id, Ok(Answer::Done));
            }
        }
        Ok(())
    }

    /// The cluster time, which only the leader knows.
    fn cluster_time(&self, now: Instant) -> Result<u64, Failure> {
        let leader = || self.leader().filter(|leader| *leader != self.settings.me);
        let (at, since) = self.clock.ok_or_else(|| Failure::NotLeader(leader()))?;
        Ok(at.saturating_add(now.nanos_since(since)))
    }

    fn wait_for(&mut self, log_id: LogId, id: AskId) {
        self.changes.insert(log_id.index, (log_id.term, id));
    }

    /// Runs Raft and the leader's tasks until no work is left.
    fn advance(&mut self, now: Instant) {
        self.check_disk(now);
        loop {
            self.update_role(now);
            self.expire_transfers(now);
            if self.is_leader() {
                self.run_leader_tasks(now);
            }
            let Some(ready) = self.raft.ready() else { break };
            self.handle_ready(ready, now);
        }
        self.lag.applied(self.store.index());
        self.lookahead.release(&self.store, &self.raft);
    }

    fn handle_ready(&mut self, ready: Ready, now: Instant) {
        if let Some(snapshot) = self.received.take_if(|_| ready.snapshot.is_some()) {
            let token = ready.save.as_ref().and_then(|save| save.token).unwrap_or(0);
            self.outputs.push(Output::Replace(Box::new(snapshot.clone())));
            self.installing = Some((token, snapshot));
        }
        if let Some(save) = ready.save {
            let (token, first, records) = (save.token, save.first, save.records);
            self.outputs.push(Output::Store { token, first, records });
        }
        for (to, bytes) in ready.messages {
            self.send(to, &Frame::Message(bytes));
        }
        for to in ready.need_snapshot {
            let (log_id, term) = (self.applied(), self.raft.term());
            let outgoing =
                OutgoingSnapshot::new(self.store.clone(), log_id, term, self.servers.clone(), now);
            self.outgoing.insert(to, outgoing);
            self.send_chunks(to);
        }
        for (log_id, content) in ready.committed {
            self.apply(log_id, &content);
        }
        for (number, index) in ready.read_states {
            let is_safe = !self.raft.has_begun_transfer();
            let lease = if is_safe {
                read_index::lease_time(self.settings.election, self.mutant)
            } else {
                0
            };
            for id in self.reads.confirm(number, lease) {
                self.answer(id, Ok(Answer::Index(index.max(self.store.index()))));
            }
        }
    }

    fn apply(&mut self, log_id: LogId, content: &Content) {
        let restored_at = self.store.restored_at();
        self.store.set_sweep_interval(self.sweep_interval);
        let applied = raft::apply(&mut self.store, log_id.index, content, self.mutant);
        if self.store.restored_at() != restored_at
            && !self.mutant.is(Mutant::RestoreKeepsSessionTimers)
        {
            self.session_timers.restart(log_id.index);
        }
        let changed = match content {
            Content::Servers(change) => {
                self.servers.change(change);
                Some((change, &self.servers))
            }
            Content::Nothing | Content::Entry(_) => None,
        };
        self.raft.applied(log_id, changed);
        if log_id.index == self.capture_at {
            self.capture(log_id.index);
        }
        let Some((term, id)) = self.changes.remove(&log_id.index) else { return };
        let result = match applied {
            // Another leader has overwritten the proposal.
            _ if term != log_id.term => Err(Failure::NotLeader(None)),
            Some(applied) => Ok(Answer::Applied(applied)),
            None => Ok(Answer::Done),
        };
        self.answer(id, result);
    }
}
