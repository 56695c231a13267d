//! What a server reports of its Raft state, for `info`, autopilot health and metrics.

use std::collections::BTreeMap;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::{Instant, duration_nanos};

use super::Replica;
use super::latency::Latency;
use crate::entry::ServerId;
use crate::mutant::Mutant;
use crate::raft::LogId;

/// The Raft role of a server.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Role {
    /// It follows a leader, or waits for one.
    #[default]
    Follower,
    /// It asks for votes, or was elected and has not yet committed an entry of its term.
    Candidate,
    /// It leads.
    Leader,
}

/// When messages of a peer arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Contact {
    /// Its last message.
    pub last: Instant,
    /// Its first message after the last gap of two election timeouts.
    pub since: Instant,
}

/// Another server, as the leader sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Follower {
    /// The last entry that it has acknowledged. The term is 0 if the leader has compacted that entry.
    pub matched: LogId,
    /// `None` if no message of it has arrived.
    pub contact: Option<Contact>,
    /// It was heard lately, acknowledges entries in time, and lacks few committed entries, by the autopilot configuration.
    pub keeps_up: bool,
}

/// The Raft state of one server.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct RaftStatus {
    /// Its role.
    pub role: Role,
    /// Its current term.
    pub term: u64,
    /// The last entry of its log.
    pub last_log: LogId,
    /// The last entry that it knows to be committed.
    pub commit_index: u64,
    /// The last entry that its state store has applied.
    pub applied_index: u64,
    /// When it last heard a leader other than itself.
    pub leader_contact: Option<Instant>,
    /// When its state was last known to be current; `None` if it never was since the start.
    pub(crate) current_at: Option<Instant>,
    /// How many voters do not keep up, as the leader says.
    pub(crate) lagging_voters: u64,
    /// On the leader, the other servers.
    pub followers: BTreeMap<ServerId, Follower>,
}

/// When each peer was last in contact.
#[derive(Default)]
pub(super) struct Contacts {
    servers: BTreeMap<ServerId, Contact>,
    leader: Option<Instant>,
    /// On the leader: how long each takes to acknowledge the end of the log. The commit index would not do as the measure, because it
    /// stands still if most disks hang.
    pub(super) latencies: BTreeMap<ServerId, Latency>,
}

impl Replica {
    /// Notes a message of another server.
    pub(super) fn note_contact(&mut self, from: ServerId, now: Instant) {
        if self.leader() == Some(from) {
            self.contacts.leader = Some(now);
        }
        if self.leader() == Some(from) || self.is_leader() {
            let is_blind = self.mutant.is(Mutant::DnsFromFullFollower);
            let commit = if is_blind { self.store.index() } else { self.raft.cluster_commit() };
            self.lag.committed(commit, now);
        }
        if self.servers.get(from).is_some() {
            let unbroken =
                self.contacts.servers.get(&from).filter(|known| self.is_recent(known, now));
            let since = unbroken.map_or(now, |known| known.since);
            self.contacts.servers.insert(from, Contact { last: now, since });
            if let Some((matched, _)) = self.raft.progress(from).filter(|_| self.is_leader()) {
                let latency = self.contacts.latencies.entry(from).or_default();
                latency.sample(matched, self.raft.last(), now);
                if matched >= self.raft.last() {
                    latency.last = 0;
                }
            }
        }
    }

    fn is_recent(&self, contact: &Contact, now: Instant) -> bool {
        now.nanos_since(contact.last) < self.stall_timeout()
    }

    /// For how long a server has been heard without a gap.
    pub(super) fn in_contact_for(&self, id: ServerId, now: Instant) -> u64 {
        let contact = self.contacts.servers.get(&id).filter(|it| self.is_recent(it, now));
        contact.map_or(0, |contact| now.nanos_since(contact.since))
    }

    /// When messages of a server arrived.
    pub(super) fn contact(&self, id: ServerId) -> Option<Contact> {
        self.contacts.servers.get(&id).copied()
    }

    /// On the leader: whether a server has not answered it for this many election timeouts.
    pub(crate) fn is_silent(&self, id: ServerId, timeouts: u64, now: Instant) -> bool {
        let Some((_, elected)) = self.clock.filter(|_| id != self.settings.me) else {
            return false;
        };
        let heard = self.contact(id).map(|contact| contact.last);
        // Followers send each other nothing, so only the previous leader's silence counts from before the election.
        let since =
            heard.filter(|at| *at > elected || heard == self.contacts.leader).unwrap_or(elected);
        now.nanos_since(since) >= timeouts * duration_nanos(self.settings.election)
    }

    /// Whether this server follows a leader, but has stalled in applying what that has committed.
    pub(crate) fn is_behind(&self, now: Instant) -> bool {
        self.leader().is_some_and(|leader| leader != self.settings.me)
            && self.lag.behind_for(now) >= self.stall_timeout()
    }

    /// On the leader: see [`Follower::keeps_up`].
    pub(super) fn keeps_up(&self, id: ServerId, now: Instant) -> bool {
        let config = self.autopilot().unwrap_or_default();
        let pause_max = self.stall_timeout().max(duration_nanos(config.last_contact_threshold));
        let matched = self.raft.progress(id).map_or(0, |it| it.0);
        self.contact(id).is_some_and(|it| now.nanos_since(it.last) < pause_max)
            && self.contacts.latencies.get(&id).is_none_or(|it| it.current(now) < pause_max)
            && matched.saturating_add(config.max_trailing_logs) >= self.raft.committed()
    }

    /// The Raft state of this server.
    #[must_use]
    pub fn status(&self, now: Instant) -> RaftStatus {
        let commit_index = self.raft.committed();
        let follower = |id: ServerId| {
            let (index, _) = self.raft.progress(id)?;
            let matched = LogId { index, term: self.raft.term_of(index) };
            Some((
                id,
                Follower { matched, contact: self.contact(id), keeps_up: self.keeps_up(id, now) },
            ))
        };
        let others = self
            .servers
            .all()
            .map(|(id, _)| id)
            .filter(|id| self.is_leader() && *id != self.settings.me);
        RaftStatus {
            role: match (self.is_leader(), self.is_candidate()) {
                (true, _) => Role::Leader,
                (false, true) => Role::Candidate,
                (false, false) => Role::Follower,
            },
            term: self.raft.term(),
            last_log: self.last_log_id(),
            commit_index,
            applied_index: self.store.index(),
            leader_contact: self.contacts.leader,
            current_at: self.lag.current_at,
            lagging_voters: self.raft.lagging_voters,
            followers: others.filter_map(follower).collect_tree(),
        }
    }
}
