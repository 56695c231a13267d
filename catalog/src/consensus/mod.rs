//! Agreement of servers on one log. The only folder that knows the library which does it, and what it needs to be tamed:
//! time, chance and storage come from outside, and no message of others ends the process.

#![allow(
    clippy::field_reassign_with_default,
    reason = "messages of the library have fields that only it can set"
)]

mod guard;
mod log;
mod pace;
mod past;
pub mod record;
mod vote;
mod wire;

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType, Snapshot};
use raft::{Config, RawNode, SnapshotStatus, StateRole};
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant;

use crate::entry::{Peer, ServerChange, ServerId, Servers};
use crate::store::Store;
use log::{Log, conf_state};
use pace::Pace;
pub(crate) use past::apply;
pub use past::{Damage, Past};
pub(crate) use vote::read as vote;
pub use vote::{Ballot, Vote};

/// A place in the log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct Place {
    /// How many entries there are up to it.
    pub index: u64,
    /// The term in which it was written.
    pub term: u64,
}

/// What an entry says.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Content {
    /// Nothing: a new leader begins with it.
    Nothing,
    /// A change of the tables, encoded.
    Entry(Bytes),
    /// A change of the servers.
    Servers(ServerChange),
}

/// Why a message was thrown away.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Refused(pub &'static str);

/// Largest message with entries, unless one entry alone is larger.
const MESSAGE_BYTES: u64 = 1 << 20;
/// Entries on their way to one server, in messages.
const MESSAGES_MAX: usize = 64;
/// Bytes that were proposed and not agreed on: further changes are refused.
const PROPOSED_BYTES: u64 = 64 << 20;
/// Bytes of entries that are kept for servers that lag a little.
const KEPT_BYTES: u64 = 64 << 20;
/// The same for a server that has got the tables, and needs what follows them.
const NEEDED_BYTES: u64 = 1 << 30;

/// What is to be stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Save {
    /// To be named when it is on disk; `None`: nobody waits for it.
    pub(crate) token: Option<u64>,
    /// Records.
    pub(crate) records: Vec<u8>,
    /// The first entry among them; 0: there is none.
    pub(crate) first: u64,
}

/// What follows from an input.
#[derive(Default, Debug)]
pub(crate) struct Work {
    pub(crate) save: Option<Save>,
    /// Messages to servers.
    pub(crate) messages: Vec<(ServerId, Bytes)>,
    /// Servers that need the tables.
    pub(crate) behind: Vec<ServerId>,
    /// Entries that were agreed on.
    pub(crate) agreed: Vec<(Place, Content)>,
    /// Rounds of questions in which a majority has confirmed the leader: all up to the index counts.
    pub(crate) confirmed: Vec<(u64, u64)>,
    /// The tables of a leader that take the place of the own, when the save with this token is on disk.
    pub(crate) snapshot: Option<Place>,
}

/// Messages and agreed entries that wait until something is on disk.
struct Waiting {
    number: u64,
    /// On disk, or never meant for it.
    done: bool,
    /// Term and vote that are on disk then.
    vote: (u64, u64),
    messages: Vec<Message>,
    /// A change of the servers, and what follows it.
    agreed: Vec<(Place, Content)>,
}

/// The part of a server in the agreement.
pub(crate) struct Consensus {
    raw: RawNode<Log>,
    pace: Pace,
    /// Term and vote that are on disk.
    stored: (u64, u64),
    waiting: VecDeque<Waiting>,
    /// No vote before: who promised a leader its time may have forgotten it.
    silent_until: Instant,
    /// The last term in which this server has tried to hand over.
    has_transferred: u64,
}

impl Consensus {
    /// Goes on where the past has ended, with the tables and servers that it has made.
    pub(crate) fn open(
        (me, peer): (ServerId, Peer),
        mut past: Past,
        election: Duration,
        rng: Rng,
        now: Instant,
    ) -> Result<(Self, Store, Servers), String> {
        past.finish(me, peer);
        let Past { log, store, servers, .. } = past;
        let config = Config {
            id: me,
            election_tick: pace::ELECTION,
            heartbeat_tick: pace::HEARTBEAT,
            applied: log.applied.index,
            max_size_per_msg: MESSAGE_BYTES,
            max_inflight_msgs: MESSAGES_MAX,
            check_quorum: true,
            pre_vote: true,
            batch_append: true,
            max_uncommitted_size: PROPOSED_BYTES,
            max_committed_size_per_ready: 16 * MESSAGE_BYTES,
            ..Config::default()
        };
        let stored = (log.hard.term, log.hard.vote);
        let is_new = log.hard.term <= 1;
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut raw = RawNode::new(&config, log, &logger).map_err(|error| error.to_string())?;
        let mut pace = Pace::new(election, rng, now);
        pace.set(&mut raw, true);
        let quiet = if is_new { 0 } else { pace.time(pace::ELECTION as u64) };
        let silent_until = now.plus_nanos(quiet);
        let waiting = VecDeque::new();
        let mut consensus = Self { raw, pace, stored, waiting, silent_until, has_transferred: 0 };
        if consensus.is_alone() {
            // Nobody else could lead.
            let _ = consensus.raw.campaign();
            consensus.settle();
        }
        Ok((consensus, store, servers))
    }

    fn settle(&mut self) {
        self.pace.set(&mut self.raw, false);
    }

    /// Whether this server is the only one that votes.
    pub(crate) fn is_alone(&self) -> bool {
        let raft = &self.raw.raft;
        raft.promotable() && raft.prs().is_singleton()
    }

    pub(crate) fn leads(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// Whether it wants to be elected, or is.
    pub(crate) fn stands(&self) -> bool {
        self.raw.raft.state != StateRole::Follower
    }

    /// Whether it leads and knows all that was agreed on before.
    pub(crate) fn is_settled(&self) -> bool {
        self.leads() && self.raw.raft.apply_to_current_term()
    }

    pub(crate) fn leader(&self) -> Option<ServerId> {
        Some(self.raw.raft.leader_id).filter(|id| *id != 0)
    }

    pub(crate) fn term(&self) -> u64 {
        self.raw.raft.term
    }

    /// The last entry.
    pub(crate) fn last(&self) -> u64 {
        self.raw.raft.raft_log.last_index()
    }

    /// The last entry with the term in which it was written.
    pub(crate) fn last_written(&self) -> Place {
        Place { index: self.last(), term: self.raw.raft.raft_log.last_term() }
    }

    /// The last entry that was applied.
    pub(crate) fn last_applied(&self) -> Place {
        self.raw.store().applied
    }

    /// The last entry that is agreed on.
    pub(crate) fn committed(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }

    /// The last entry on the own disk, if the others have agreed on more without it.
    pub(crate) fn overtaken_at(&self) -> Option<u64> {
        let log = &self.raw.raft.raft_log;
        (log.committed > log.persisted).then_some(log.persisted)
    }

    /// The last entry that a server is known to have, and whether it was heard of lately; asked of the leader.
    pub(crate) fn progress(&self, server: ServerId) -> Option<(u64, bool)> {
        let progress = self.raw.raft.prs().get(server)?;
        Some((progress.matched, progress.recent_active))
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        // Who is alone has nobody to call.
        if self.leads() && self.is_alone() { None } else { self.pace.deadline(&self.raw) }
    }

    /// Counts the time that has passed.
    pub(crate) fn timeout(&mut self, now: Instant) {
        // Alone, it leads in the step in which it stands; what it wrote before must be on disk then.
        if !self.leads() && self.is_alone() && !self.waiting.is_empty() {
            return;
        }
        self.pace.catch_up(&mut self.raw, now);
    }

    /// Takes a message of another server.
    pub(crate) fn hear(
        &mut self,
        from: ServerId,
        bytes: Bytes,
        now: Instant,
    ) -> Result<(), Refused> {
        self.timeout(now);
        let message = wire::decode(from, bytes).ok_or(Refused("it cannot be read"))?;
        let raft = &self.raw.raft;
        guard::check(&message, raft.id, (raft.term, raft.state), &raft.raft_log)?;
        let asks_vote = matches!(
            message.get_msg_type(),
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote
        );
        if asks_vote && now < self.silent_until && message.context.is_empty() {
            return Ok(());
        }
        // What it answers is of no use to anybody: a server that is not known, or a change that has to wait.
        let _ = self.raw.step(message);
        self.settle();
        Ok(())
    }

    /// Puts a change of the tables into the log. Returns its place; `None`: not now.
    pub(crate) fn propose(&mut self, entry: Vec<u8>) -> Option<Place> {
        self.is_settled().then(|| self.raw.propose(Vec::new(), entry).ok())??;
        Some(Place { index: self.last(), term: self.term() })
    }

    /// Puts a change of the servers into the log; `None`: not now, such as while another one is under way.
    pub(crate) fn propose_change(&mut self, wanted: &ServerChange) -> Option<Place> {
        if !self.is_settled() || self.raw.raft.has_pending_conf() {
            return None;
        }
        let mut context = vec![wire::SERVERS];
        wanted.encode(&mut context);
        self.raw.propose_conf_change(context, wire::change(wanted)).ok()?;
        Some(Place { index: self.last(), term: self.term() })
    }

    /// Asks a majority whether this server still leads. The answer comes with the number.
    pub(crate) fn ask_round(&mut self, number: u64) {
        self.raw.read_index(number.to_le_bytes().to_vec());
        self.settle();
    }

    /// Hands over to another server.
    pub(crate) fn transfer(&mut self, to: ServerId) {
        self.has_transferred = self.term();
        self.raw.transfer_leader(to);
        self.settle();
    }

    /// Whether somebody may have been asked to take over in this term: followers do not protect this leader from him.
    pub(crate) fn may_lose_at_once(&self) -> bool {
        self.has_transferred == self.term()
    }

    /// Gives up leadership.
    pub(crate) fn step_down(&mut self) {
        let term = self.term();
        self.raw.raft.become_follower(term, 0);
        self.settle();
    }

    /// All that follows from the inputs so far.
    pub(crate) fn work(&mut self) -> Option<Work> {
        if !self.raw.has_ready() {
            return None;
        }
        let mut ready = self.raw.ready();
        let (mut work, hard) = (Work::default(), self.raw.raft.hard_state());
        let entries = ready.take_entries();
        let number = ready.number();
        let about = ready.snapshot().get_metadata();
        if about.index > 0 {
            let place = Place { index: about.index, term: about.term };
            let servers = about.get_conf_state().clone();
            self.raw.mut_store().restart(place, servers);
            self.waiting.iter_mut().for_each(|waiting| waiting.agreed.clear());
            work.snapshot = Some(place);
        }
        self.raw.mut_store().append(&entries);
        let mut agreed: Vec<_> = ready
            .take_committed_entries()
            .iter()
            .map(|entry| (Place { index: entry.index, term: entry.term }, wire::meaning(entry)))
            .collect();
        // Who takes part counts only when a power cut cannot undo it: a server that has gone in the meantime would be needed
        // again.
        let changes = agreed.iter().any(|(_, content)| matches!(content, Content::Servers(_)));
        let must_sync = ready.must_sync() || changes;
        if must_sync || ready.hs().is_some() {
            let mut records = Vec::new();
            past::put_state(&mut records, &hard);
            entries.iter().for_each(|entry| past::put_entry(&mut records, entry));
            let first = entries.first().map_or(0, |entry| entry.index);
            work.save = Some(Save { token: must_sync.then_some(number), records, first });
        }
        if !changes && self.waiting.iter().all(|waiting| waiting.agreed.is_empty()) {
            work.agreed = std::mem::take(&mut agreed);
        }
        work.confirmed = ready
            .take_read_states()
            .into_iter()
            .filter_map(|read| {
                Some((u64::from_le_bytes(read.request_ctx.try_into().ok()?), read.index))
            })
            .collect();
        let at_once = ready.take_messages();
        let mut later = ready.take_persisted_messages();
        self.raw.advance_append_async(ready);
        // Nothing is said in a term that is not on disk yet. An answer to a heartbeat promises nothing that is written.
        let is_known = (hard.term, hard.vote) == self.stored;
        let answers = |message: &mut Message| {
            is_known && message.get_msg_type() == MessageType::MsgHeartbeatResponse
        };
        let mut sent: Vec<Message> = later.extract_if(.., answers).collect();
        if is_known {
            sent.extend(at_once)
        } else {
            later.extend(at_once)
        }
        let vote = (hard.term, hard.vote);
        let done = !must_sync;
        self.waiting.push_back(Waiting { number, done, vote, messages: later, agreed });
        self.address(sent, &mut work);
        self.release(&mut work);
        Some(work)
    }

    /// What was saved with this token, and all before it, is on disk.
    pub(crate) fn stored(&mut self, token: u64) -> Work {
        for waiting in self.waiting.iter_mut().take_while(|waiting| waiting.number <= token) {
            waiting.done = true;
        }
        let mut work = Work::default();
        self.release(&mut work);
        self.settle();
        work
    }

    /// Adds what need not wait any longer.
    fn release(&mut self, work: &mut Work) {
        let (mut sent, mut last) = (Vec::new(), None);
        while self.waiting.front().is_some_and(|waiting| waiting.done)
            && let Some(waiting) = self.waiting.pop_front()
        {
            last = Some(waiting.number);
            self.stored = waiting.vote;
            sent.extend(waiting.messages);
            work.agreed.extend(waiting.agreed);
        }
        if let Some(number) = last {
            self.raw.on_persist_ready(number);
        }
        self.address(sent, work);
    }

    fn address(&mut self, messages: Vec<Message>, work: &mut Work) {
        for message in messages {
            if message.get_msg_type() == MessageType::MsgSnapshot {
                work.behind.push(message.to);
            } else if let Some(bytes) = wire::encode(&message) {
                work.messages.push((message.to, bytes));
            }
        }
    }

    /// An agreed entry has been applied; `servers`: those of now, if it changed them.
    pub(crate) fn applied(&mut self, place: Place, changed: Option<(&ServerChange, &Servers)>) {
        if let Some((change, servers)) = changed {
            let me = self.raw.raft.id;
            // It was checked before it was proposed.
            let _ = self.raw.apply_conf_change(&wire::change(change));
            self.raw.mut_store().servers = conf_state(servers);
            if *change == ServerChange::Remove(me) && self.leads() {
                // Nobody that does not take part can lead.
                self.step_down();
            }
        }
        self.raw.mut_store().applied = place;
        self.raw.advance_apply_to(place.index);
        self.settle();
    }

    /// What is certain, as the past of a server that begins again.
    pub(crate) fn past(&self, store: Store, servers: Servers) -> Past {
        let hard = self.raw.raft.hard_state();
        Past::certain(store, servers, self.last_applied(), (hard.term, hard.vote))
    }

    /// Forgets entries that nobody will ask for. `needed`: a server will ask for those after this one.
    pub(crate) fn shorten(&mut self, kept: usize, needed: Option<u64>) {
        let (entries, bytes) = needed.map_or((kept, KEPT_BYTES), |after| {
            let lacks = usize::try_from(self.last().saturating_sub(after)).unwrap_or(usize::MAX);
            (kept.max(lacks), NEEDED_BYTES)
        });
        self.raw.mut_store().shorten(entries, bytes);
    }

    /// The tables of a leader have arrived, as they were at `place`.
    pub(crate) fn hear_snapshot(
        &mut self,
        from: ServerId,
        term: u64,
        place: Place,
        servers: &Servers,
        now: Instant,
    ) -> Result<(), Refused> {
        self.timeout(now);
        let me = self.raw.raft.id;
        let state = conf_state(servers);
        if place.index == 0 || place.term == 0 || term < place.term || state.voters.is_empty() {
            return Err(Refused("the place of the tables makes no sense"));
        }
        if from == me || servers.get(me).is_none() {
            return Err(Refused("the tables are not for this server"));
        }
        let mut snapshot = Snapshot::default();
        let about = snapshot.mut_metadata();
        (about.index, about.term) = (place.index, place.term);
        about.set_conf_state(state);
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgSnapshot);
        (message.from, message.to, message.term) = (from, me, term);
        message.set_snapshot(snapshot);
        let _ = self.raw.step(message);
        self.settle();
        Ok(())
    }

    /// Whether a server that got the tables has them.
    pub(crate) fn report_snapshot(&mut self, to: ServerId, arrived: bool) {
        let status = if arrived { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        self.raw.report_snapshot(to, status);
    }
}
