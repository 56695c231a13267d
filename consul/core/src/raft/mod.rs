//! Raft: leader election, log replication and the WAL format. Only this module uses the `raft` crate. It supplies the
//! crate with time, randomness and storage from outside, and keeps peers' messages from making it panic.
//!
//! Messages may be late, duplicated or reordered. This module works around these properties of version 0.7:
//!
//! | the crate | here |
//! |---|---|
//! | a follower acknowledges entries below its commit index unseen | `conflict.rs` compares them; `server/rejoin.rs` sets a conflicting log aside |
//! | elects the latest term, also that of a history which a rollback has abandoned | `restart.rs` skips terms after a restart of a whole quorum |
//! | a learner never forgets its leader | `ticker.rs` does after an election timeout |
//! | runs the election timer during an fsync | the timer waits |
//! | each heartbeat response repeats a whole probe | `receive.rs` repeats one entry per heartbeat interval |
//! | `batch_append` joins entries to an empty append at any index | off; `batch.rs` joins only consecutive appends |
//! | a follower forgets its leader on any higher term, and may vote at once | no vote for an election timeout after a heartbeat or a restart |
//! | counts pre-votes of earlier elections | they are dropped |
//! | takes a snapshot's membership before earlier changes are applied | those changes are dropped |
//! | panics on a message that contradicts its log, and when it wins an election with unsynced entries | `guard.rs`; no message leaves before its term is synced |
//! | resends entries after a late rejection | accepted: it costs only traffic |
//! | never lowers a follower's match index | a follower that has lost entries rejects the next heartbeat, and the leader probes again |
//! | applies only what the local disk has synced | a slow leader hands over (`replica/slow_disk.rs`) |

#![allow(
    clippy::field_reassign_with_default,
    reason = "messages of the library have fields that only it can set"
)]

mod batch;
mod conflict;
mod guard;
mod invariants;
mod log;
mod receive;
pub mod record;
mod recovery;
mod replay;
mod restart;
#[cfg(test)]
mod tests;
mod ticker;
mod vote;
pub mod wal;
mod wire;

use core::time::Duration;
use std::collections::VecDeque;

use ::raft::eraftpb::{Message, MessageType};
use ::raft::{Config, RawNode, SnapshotStatus, StateRole};
use bytes::Bytes;
pub use uwasa_consul_types::{Ballot, LogId, Vote};
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant;

use crate::entry::{Membership, Peer, ServerChange, ServerId};
use crate::mutant::{Mutant, Planted};
use crate::store::Store;
use log::{Log, conf_state};
pub(crate) use recovery::apply;
pub use recovery::{LogCorruption, RecoveredState};
pub(crate) use replay::Replay;
use ticker::Ticker;
pub(crate) use vote::read as vote;

/// The payload of a log entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Content {
    /// The no-op entry with which a new leader begins its term.
    Nothing,
    /// An encoded command for the state store.
    Entry(Bytes),
    /// A membership change.
    Servers(ServerChange),
}

/// Why a peer's message was dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Refused(pub &'static str);

/// Largest append message, unless a single entry is larger. Heartbeats wait behind it, so on a slow link it must still arrive
/// within an election timeout.
const MESSAGE_BYTES: u64 = 64 << 10;
/// Most bytes of entries that are applied in one step.
const APPLIED_BYTES: u64 = 16 << 20;
/// Most append messages in flight to one follower.
const MESSAGES_MAX: usize = 64;
/// Most bytes of uncommitted entries. Further proposals are refused.
const PROPOSED_BYTES: u64 = 64 << 20;
/// Most bytes of applied entries kept for lagging followers.
const KEPT_BYTES: u64 = 64 << 20;
/// The same limit for entries that no follower is known to lack.
const SPARE_BYTES: u64 = 16 << 20;
/// The same limit while a follower catches up after a snapshot.
const NEEDED_BYTES: u64 = 1 << 30;

/// A write to the WAL.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Save {
    /// To be passed to [`RaftNode::stored`] after the fsync; `None` if the write needs none.
    pub(crate) token: Option<u64>,
    /// The encoded records.
    pub(crate) records: Vec<u8>,
    /// The index of the first entry in `records`; 0 if there is none.
    pub(crate) first: u64,
}

/// What the caller must persist, send and apply.
#[derive(Default, Debug)]
pub(crate) struct Ready {
    pub(crate) save: Option<Save>,
    /// Encoded messages with their recipients.
    pub(crate) messages: Vec<(ServerId, Bytes)>,
    /// Followers that need a snapshot.
    pub(crate) need_snapshot: Vec<ServerId>,
    /// Committed entries to apply, in order.
    pub(crate) committed: Vec<(LogId, Content)>,
    /// ReadIndex rounds that a quorum has confirmed: the number of the round and its read index.
    pub(crate) read_states: Vec<(u64, u64)>,
    /// The leader's snapshot that replaces the state store once `save` is synced.
    pub(crate) snapshot: Option<LogId>,
}

/// Messages and committed entries that are held back until a WAL write is synced.
struct Waiting {
    number: u64,
    /// The write is synced, or needs no sync.
    done: bool,
    /// The term and vote that are durable after the write.
    vote: (u64, u64),
    messages: Vec<Message>,
    /// A committed membership change and the entries after it.
    committed: Vec<(LogId, Content)>,
}

/// One server's Raft state machine.
pub(crate) struct RaftNode {
    raw: RawNode<Log>,
    ticker: Ticker,
    /// The durable term and vote.
    stored: (u64, u64),
    waiting: VecDeque<Waiting>,
    /// No vote is granted before this time: a leader's lease may rest on a heartbeat that this server has
    /// acknowledged, also before a restart.
    no_vote_until: Instant,
    /// The last term in which this server began a leadership transfer.
    has_transferred: u64,
    /// The last of the acknowledged entries that the WAL has lost. A quorum may have counted on them, so in elections
    /// this server acts as if it still had them.
    lost: Option<LogId>,
    /// The highest commit index that a leader has announced. This server's log may end before it.
    leader_commit: u64,
    /// How many voters do not keep up. The leader counts them, and tells the others in its heartbeats.
    pub(crate) lagging_voters: u64,
    conflict: Option<conflict::Conflict>,
    /// The last candidate of another history, and the own commit index then.
    refused_candidate: Option<(ServerId, u64)>,
    /// Neither this server nor any that has granted it a pre-vote has known a leader since it started: see [`restart`].
    is_cold: bool,
    /// This server started with no more than a bootstrap in its log, so its own election is a cluster's first.
    is_new: bool,
    /// The followers whose probe was repeated in the last heartbeat interval, and when.
    reprobed: Vec<(ServerId, Instant)>,
    /// The term and the index of the last append that this server has acknowledged.
    acknowledged: (u64, u64),
    mutant: Planted,
}

impl RaftNode {
    /// Resumes from the recovered state. Also returns the state store and membership after the committed entries.
    pub(crate) fn open(
        (me, peer): (ServerId, Peer),
        mut recovered: RecoveredState,
        election: Duration,
        rng: Rng,
        now: Instant,
    ) -> Result<(Self, Store, Membership), String> {
        recovered.finish(me, peer);
        let RecoveredState { log, store, servers, lost, mutant, .. } = recovered;
        let config = Config {
            id: me,
            election_tick: ticker::ELECTION,
            heartbeat_tick: ticker::HEARTBEAT,
            applied: log.applied.index,
            max_size_per_msg: MESSAGE_BYTES,
            max_inflight_msgs: MESSAGES_MAX,
            check_quorum: true,
            pre_vote: true,
            max_uncommitted_size: PROPOSED_BYTES,
            max_committed_size_per_ready: APPLIED_BYTES,
            ..Config::default()
        };
        let stored = (log.hard.term, log.hard.vote);
        let is_new = log.hard.term <= 1;
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut raw = RawNode::new(&config, log, &logger).map_err(|error| error.to_string())?;
        let mut ticker = Ticker::new(election, rng, now);
        ticker.set(&mut raw, true);
        let quiet = if is_new { 0 } else { ticker.time(ticker::ELECTION as u64) };
        let no_vote_until = now.plus_nanos(quiet);
        let waiting = VecDeque::new();
        let mut raft = Self {
            raw,
            ticker,
            stored,
            waiting,
            no_vote_until,
            has_transferred: 0,
            lost,
            leader_commit: 0,
            lagging_voters: 0,
            conflict: None,
            refused_candidate: None,
            is_cold: true,
            is_new,
            reprobed: Vec::new(),
            acknowledged: (0, 0),
            mutant,
        };
        if raft.is_sole_voter() {
            // A sole voter need not wait for an election timeout.
            let _ = raft.raw.campaign();
            raft.reset_timeout();
        }
        Ok((raft, store, servers))
    }

    fn reset_timeout(&mut self) {
        self.is_cold &= self.leader().is_none();
        self.ticker.set(&mut self.raw, false);
    }

    /// Whether this server is the only voter.
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.votes_alone() && self.missing().is_none()
    }

    fn votes_alone(&self) -> bool {
        let raft = &self.raw.raft;
        raft.promotable() && raft.prs().is_singleton()
    }

    /// Whether the election timer is stopped, because this server would win an election without asking anybody. It must
    /// first sync its earlier writes. If it has lost entries, the commit of a second voter may be among them.
    fn must_not_campaign(&self) -> bool {
        self.votes_alone()
            && !self.is_leader()
            && (!self.waiting.is_empty() || self.missing().is_some())
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// Whether this server is not a follower: a pre-candidate, a candidate or the leader.
    pub(crate) fn is_candidate(&self) -> bool {
        self.raw.raft.state != StateRole::Follower
    }

    /// Whether this server is the leader and has applied an entry of its own term, and so all earlier committed
    /// entries.
    pub(crate) fn has_committed_own_term(&self) -> bool {
        self.is_leader() && self.raw.raft.apply_to_current_term()
    }

    pub(crate) fn leader(&self) -> Option<ServerId> {
        Some(self.raw.raft.leader_id).filter(|id| *id != 0)
    }

    pub(crate) fn term(&self) -> u64 {
        self.raw.raft.term
    }

    /// The index of the last entry.
    pub(crate) fn last(&self) -> u64 {
        self.raw.raft.raft_log.last_index()
    }

    /// The index and term of the last entry.
    pub(crate) fn last_log_id(&self) -> LogId {
        LogId { index: self.last(), term: self.raw.raft.raft_log.last_term() }
    }

    /// The last of the lost entries, until the leader has replaced them.
    fn missing(&self) -> Option<LogId> {
        self.lost.filter(|lost| lost.is_after(self.last_log_id()))
    }

    /// The term of an entry; 0: it is not in the log.
    pub(crate) fn term_of(&self, index: u64) -> u64 {
        self.raw.raft.raft_log.term(index).unwrap_or(0)
    }

    /// The term and content of an entry in the log.
    pub(crate) fn entry(&self, index: u64) -> Option<(u64, Bytes)> {
        self.raw.store().get(index).map(|entry| (entry.term, wire::content(entry)))
    }

    /// The payload of an entry, committed or not.
    pub(crate) fn content(&self, index: u64) -> Option<Content> {
        let log = &self.raw.raft.raft_log;
        let unstable = log.unstable_entries();
        let position = unstable.binary_search_by_key(&index, |entry| entry.index).ok();
        position.map(|at| &unstable[at]).or_else(|| self.raw.store().get(index)).map(wire::decoded)
    }

    /// The last entry that was applied.
    pub(crate) fn last_applied(&self) -> LogId {
        self.raw.store().applied
    }

    /// The commit index.
    pub(crate) fn committed(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }

    /// The highest index that is known to be committed on any server.
    pub(crate) fn cluster_commit(&self) -> u64 {
        self.leader_commit.max(self.committed())
    }

    /// The last locally synced index.
    pub(crate) fn synced(&self) -> u64 {
        self.raw.raft.raft_log.persisted
    }

    /// On the leader: a follower's match index, and whether it was recently active.
    pub(crate) fn progress(&self, server: ServerId) -> Option<(u64, bool)> {
        let progress = self.raw.raft.prs().get(server)?;
        Some((progress.matched, progress.recent_active))
    }

    /// On the leader: whether a follower has acknowledged the last membership change.
    pub(crate) fn has_last_change(&self, server: ServerId) -> bool {
        self.progress(server).is_some_and(|(has, _)| has >= self.raw.raft.pending_conf_index)
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        // A sole voter sends no heartbeats.
        if self.must_not_campaign() || (self.is_sole_voter() && self.is_leader()) {
            None
        } else {
            self.ticker.deadline(&self.raw)
        }
    }

    /// Advances the Raft clock to `now`.
    pub(crate) fn timeout(&mut self, now: Instant) {
        if self.must_not_campaign() {
            return;
        }
        let raft = &self.raw.raft;
        let is_planted = self.mutant.is(Mutant::ElectionOnSlowDisks);
        let synced = if is_planted { (raft.term, raft.vote) } else { self.stored };
        self.ticker.catch_up(&mut self.raw, synced, now);
    }

    /// Proposes a command. `None` if this server is not a ready leader or Raft drops the proposal.
    pub(crate) fn propose(&mut self, mut entry: Vec<u8>) -> Option<LogId> {
        // The log counts the length of an entry, but would hold its capacity.
        entry.shrink_to_fit();
        self.has_committed_own_term().then(|| self.raw.propose(Vec::new(), entry).ok())??;
        Some(LogId { index: self.last(), term: self.term() })
    }

    /// Proposes a membership change. `None` if this server is not a ready leader or another change is pending.
    pub(crate) fn propose_change(&mut self, wanted: &ServerChange) -> Option<LogId> {
        if !self.has_committed_own_term() || self.raw.raft.has_pending_conf() {
            return None;
        }
        let mut context = vec![wire::SERVERS];
        wanted.encode(&mut context);
        self.raw.propose_conf_change(context, wire::change(wanted)).ok()?;
        Some(LogId { index: self.last(), term: self.term() })
    }

    /// Starts a ReadIndex round. Its result appears in [`Ready::read_states`] under `number`.
    pub(crate) fn read_index(&mut self, number: u64) {
        self.raw.read_index(number.to_le_bytes().to_vec());
        self.reset_timeout();
    }

    /// Starts a leadership transfer.
    pub(crate) fn transfer(&mut self, to: ServerId) {
        self.has_transferred = self.term();
        self.raw.transfer_leader(to);
        self.reset_timeout();
    }

    /// Whether a transfer or a membership change is under way.
    pub(crate) fn is_changing(&self) -> bool {
        self.raw.raft.lead_transferee.is_some() || self.raw.raft.has_pending_conf()
    }

    /// Whether a transfer began in this term. Its target bypasses the followers' election timeout, so no lease is safe.
    pub(crate) fn has_begun_transfer(&self) -> bool {
        self.has_transferred == self.term()
    }

    /// Becomes a follower in the current term.
    pub(crate) fn step_down(&mut self) {
        let term = self.term();
        self.raw.raft.become_follower(term, 0);
        self.reset_timeout();
    }

    /// Takes the pending work, if there is any.
    pub(crate) fn ready(&mut self) -> Option<Ready> {
        if !self.raw.has_ready() {
            return None;
        }
        let mut raw_ready = self.raw.ready();
        let (mut ready, hard) = (Ready::default(), self.raw.raft.hard_state());
        let entries = raw_ready.take_entries();
        let number = raw_ready.number();
        let about = raw_ready.snapshot().get_metadata();
        if about.index > 0 {
            let log_id = LogId { index: about.index, term: about.term };
            let servers = about.get_conf_state().clone();
            self.raw.mut_store().restart(log_id, servers);
            ready.snapshot = Some(log_id);
        }
        self.raw.mut_store().append(&entries);
        let mut committed: Vec<_> = raw_ready
            .take_committed_entries()
            .iter()
            .map(|entry| (LogId { index: entry.index, term: entry.term }, wire::decoded(entry)))
            .collect();
        // A membership change is applied only after its commit index is synced. Otherwise a power failure could bring
        // back a membership whose quorum needs a server that has since gone.
        let changes = committed.iter().any(|(_, content)| matches!(content, Content::Servers(_)));
        let must_sync = raw_ready.must_sync() || changes;
        if must_sync || raw_ready.hs().is_some() {
            let mut records = Vec::new();
            recovery::put_state(&mut records, &hard);
            entries.iter().for_each(|entry| recovery::put_entry(&mut records, entry));
            let first = entries.first().map_or(0, |entry| entry.index);
            ready.save = Some(Save { token: must_sync.then_some(number), records, first });
        }
        if !changes && self.waiting.iter().all(|waiting| waiting.committed.is_empty()) {
            ready.committed = std::mem::take(&mut committed);
        }
        ready.read_states = raw_ready
            .take_read_states()
            .into_iter()
            .filter_map(|read| {
                Some((u64::from_le_bytes(read.request_ctx.try_into().ok()?), read.index))
            })
            .collect();
        let immediate = raw_ready.take_messages();
        let mut later = raw_ready.take_persisted_messages();
        self.raw.advance_append_async(raw_ready);
        // No message leaves before its term and vote are durable. Heartbeat responses promise nothing about the log, so
        // they need not wait for entries to be synced.
        let is_known = (hard.term, hard.vote) == self.stored;
        let answers = |message: &mut Message| {
            is_known && message.get_msg_type() == MessageType::MsgHeartbeatResponse
        };
        let mut sent: Vec<Message> = later.extract_if(.., answers).collect();
        if is_known {
            sent.extend(immediate)
        } else {
            later.extend(immediate)
        }
        let vote = (hard.term, hard.vote);
        let done = !must_sync;
        self.waiting.push_back(Waiting { number, done, vote, messages: later, committed });
        self.address(sent, &mut ready);
        self.release(&mut ready);
        Some(ready)
    }

    /// Reports that the write with this token, and every earlier one, is synced.
    pub(crate) fn stored(&mut self, token: u64) -> Ready {
        for waiting in self.waiting.iter_mut().take_while(|waiting| waiting.number <= token) {
            waiting.done = true;
        }
        let mut ready = Ready::default();
        self.release(&mut ready);
        self.reset_timeout();
        ready
    }

    /// Moves the messages and entries whose writes are synced into `ready`.
    fn release(&mut self, ready: &mut Ready) {
        let (mut sent, mut last) = (Vec::new(), None);
        while self.waiting.front().is_some_and(|waiting| waiting.done)
            && let Some(waiting) = self.waiting.pop_front()
        {
            last = Some(waiting.number);
            self.stored = waiting.vote;
            sent.extend(waiting.messages);
            ready.committed.extend(waiting.committed);
        }
        if let Some(number) = last {
            self.raw.on_persist_ready(number);
        }
        self.address(sent, ready);
    }

    fn address(&mut self, messages: Vec<Message>, ready: &mut Ready) {
        for mut message in batch::join(messages, self.mutant) {
            if message.get_msg_type() == MessageType::MsgHeartbeat {
                // Its `commit` stops at what the follower has, which hides the lag. The crate does not use these fields.
                (message.index, message.reject_hint) = (self.committed(), self.lagging_voters);
            }
            if message.get_msg_type() == MessageType::MsgAppend
                && let Some(sum) =
                    self.fingerprint(LogId { index: message.index, term: message.log_term })
            {
                message.context = Bytes::copy_from_slice(&sum);
            }
            // A request may have waited here while the log was repaired.
            if message.get_msg_type() == MessageType::MsgRequestPreVote
                && (self.missing().is_some() || message.index < self.raw.raft.raft_log.last_index())
            {
                continue;
            }
            if message.get_msg_type() == MessageType::MsgSnapshot {
                ready.need_snapshot.push(message.to);
            } else if let Some(bytes) = wire::encode(&message) {
                ready.messages.push((message.to, bytes));
            }
        }
    }

    /// Reports that a committed entry was applied. `changed` holds a membership change and the resulting membership.
    pub(crate) fn applied(&mut self, log_id: LogId, changed: Option<(&ServerChange, &Membership)>) {
        if let Some((change, servers)) = changed {
            let me = self.raw.raft.id;
            // The change was validated before it was proposed.
            let _ = self.raw.apply_conf_change(&wire::change(change));
            self.raw.mut_store().servers = conf_state(servers);
            if *change == ServerChange::Remove(me) && self.is_leader() {
                // A removed server must not stay leader.
                self.step_down();
            }
        }
        self.raw.mut_store().applied = log_id;
        self.raw.advance_apply_to(log_id.index);
        self.reset_timeout();
    }

    /// The applied state with the current term and vote, in the form from which a server starts.
    pub(crate) fn applied_state(&self, store: Store, servers: Membership) -> RecoveredState {
        let hard = self.raw.raft.hard_state();
        RecoveredState::from_applied(store, servers, self.last_applied(), (hard.term, hard.vote))
    }

    /// Compacts the log to `kept` entries. `needed`: a follower that got a snapshot still needs the entries after this
    /// index.
    pub(crate) fn compact(&mut self, kept: usize, needed: Option<u64>, memory: u64) {
        let (entries, bytes) = needed.map_or((kept, KEPT_BYTES.min(memory / 16)), |after| {
            let lacks = usize::try_from(self.last().saturating_sub(after)).unwrap_or(usize::MAX);
            (kept.max(lacks), NEEDED_BYTES.min(memory / 8))
        });
        let followers = self.raw.raft.prs().iter().filter(|_| self.is_leader());
        let replicated = followers.map(|(_, it)| it.matched).fold(u64::MAX, u64::min);
        self.raw.mut_store().compact(entries, bytes, u64::MAX);
        self.raw.mut_store().compact(entries, SPARE_BYTES, replicated);
    }

    /// Reports whether a snapshot reached its follower.
    pub(crate) fn report_snapshot(&mut self, to: ServerId, arrived: bool) {
        let status = if arrived { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        self.raw.report_snapshot(to, status);
    }
}
