//! The state check: the leader has all servers hash their state at one log index, and compares the hashes.
//!
//! It asks for its last index, which no follower has passed yet, so the check needs no log entry and no disk write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::{Instant, SECOND};

use super::{Failed, Output, Server, Stage};
use crate::entry::ServerId;
use crate::replica::{Answer, AskId, ClusterId, STATE_CHECK, Verdict};
use crate::rpc::LEVEL;
use crate::storage::Job;

/// The time between the starts of two rounds. A new leader waits half of it.
const INTERVAL: u64 = 60 * SECOND;
/// How long a round waits for hashes.
pub(crate) const ROUND_TIMEOUT: u64 = 20 * SECOND;

/// The kinds of message. Each has an index; a hash follows in `HASH`, and the diverged servers in `VERDICT`.
const REQUEST: u8 = 1;
const HASH: u8 = 2;
const VERDICT: u8 = 3;

struct Round {
    index: u64,
    until: Instant,
    awaited: BTreeSet<ServerId>,
    hashes: BTreeMap<ServerId, u64>,
    asks: Vec<AskId>,
}

#[derive(Default)]
pub(super) struct StateCheck {
    /// When the next round is due; `None` on a follower.
    next: Option<Instant>,
    round: Option<Round>,
    /// The requests that wait for the next round.
    pub(super) asks: Vec<AskId>,
    is_hashing: bool,
    pub(super) verdict: Arc<Verdict>,
}

impl StateCheck {
    fn record(&mut self, from: ServerId, index: u64, hash: u64) {
        if let Some(round) = self.round.as_mut().filter(|round| round.index == index)
            && round.awaited.remove(&from)
        {
            round.hashes.insert(from, hash);
        }
    }
}

/// The rest of a frame, if it belongs to the state check of this cluster.
pub(super) fn payload(cluster: Option<ClusterId>, frame: &[u8]) -> Option<&[u8]> {
    frame.strip_prefix(&cluster?.to_le_bytes())?.strip_prefix(&[STATE_CHECK])
}

impl Server {
    /// Damages the state store, for a simulation of the state check.
    pub(crate) fn diverge(&mut self) {
        if let Stage::Running(replica) = &mut self.stage {
            replica.store_mut().set_stray_key(true);
        }
    }

    fn send_check(&mut self, to: ServerId, kind: u8, index: u64, numbers: &[u64]) {
        let Some(cluster) = self.cluster.filter(|_| to != self.id) else { return };
        let mut frame = cluster.to_le_bytes().to_vec();
        frame.extend([STATE_CHECK, kind]);
        frame.put_u32_le(LEVEL);
        [index].iter().chain(numbers).for_each(|number| frame.put_u64_le(*number));
        self.outputs.push(Output::Raft(to, Bytes::from(frame)));
    }

    pub(super) fn on_state_check(&mut self, from: ServerId, mut payload: &[u8]) {
        let Stage::Running(replica) = &mut self.stage else { return };
        let (Ok(kind), Ok(LEVEL), Ok(index)) =
            (payload.try_get_u8(), payload.try_get_u32_le(), payload.try_get_u64_le())
        else {
            return;
        };
        let numbers = std::iter::from_fn(|| payload.try_get_u64_le().ok());
        match kind {
            HASH => numbers.take(1).for_each(|hash| self.state_check.record(from, index, hash)),
            _ if replica.leader() != Some(from) => {}
            REQUEST => replica.capture(index),
            VERDICT if index >= self.state_check.verdict.index => {
                let diverged =
                    numbers.filter(|id| replica.servers().get(*id).is_some()).collect_tree();
                self.set_verdict(Verdict { index, diverged, ..Verdict::default() });
            }
            _ => {}
        }
    }

    /// This server's own hash is ready.
    pub(super) fn on_hash(&mut self, index: u64, hash: u64) {
        self.state_check.is_hashing = false;
        self.state_check.record(self.id, index, hash);
        if let Some(leader) = self.view.status.leader {
            self.send_check(leader, HASH, index, &[hash]);
        }
    }

    /// Needs no timer: a leader wakes at least twice a second.
    pub(super) fn poll_state_check(&mut self, now: Instant) {
        let Stage::Running(replica) = &self.stage else { return };
        let check = &mut self.state_check;
        if replica.is_leader() {
            let next = *check.next.get_or_insert(now.plus_nanos(INTERVAL / 2));
            let is_due =
                !check.asks.is_empty() || (next <= now && replica.servers().all().count() > 1);
            let is_over = |round: &mut Round| {
                round.until <= now || round.awaited.iter().all(|id| replica.is_silent(*id, 2, now))
            };
            if let Some(round) = check.round.take_if(is_over) {
                self.end_round(round, now);
            }
            if is_due && self.state_check.round.is_none() {
                self.begin_round(now);
            }
        } else {
            check.next = None;
            let asks = check.round.take().into_iter().flat_map(|round| round.asks);
            let asks = asks.chain(check.asks.drain(..));
            self.outputs.extend(asks.map(|id| Output::Answer(id, Err(Failed::Unavailable))));
        }
        if let Stage::Running(replica) = &mut self.stage
            && let Some(store) = replica.captured.take_if(|_| !self.state_check.is_hashing)
        {
            self.state_check.is_hashing = true;
            self.outputs.push(Output::Disk(Job::hash(store)));
        }
    }

    fn begin_round(&mut self, now: Instant) {
        let Stage::Running(replica) = &mut self.stage else { return };
        let index = replica.last().index;
        replica.capture(index);
        let servers = replica.servers().all().map(|(id, _)| id);
        let awaited: BTreeSet<_> =
            servers.filter(|id| self.roster.has_own_level(*id)).collect_tree();
        awaited.iter().for_each(|to| self.send_check(*to, REQUEST, index, &[]));
        let (asks, until) =
            (std::mem::take(&mut self.state_check.asks), now.plus_nanos(ROUND_TIMEOUT));
        self.state_check.round =
            Some(Round { index, until, awaited, hashes: BTreeMap::new(), asks });
        self.state_check.next = Some(now.plus_nanos(INTERVAL));
    }

    fn end_round(&mut self, round: Round, now: Instant) {
        let verdict =
            self.state_check.verdict.next(round.index, round.hashes, &self.view.status.servers);
        let diverged: Vec<ServerId> = verdict.diverged.iter().copied().collect();
        verdict.hashes.keys().for_each(|to| self.send_check(*to, VERDICT, round.index, &diverged));
        self.set_verdict(verdict);
        self.publish(now);
        self.outputs.extend(round.asks.into_iter().map(|id| Output::Answer(id, Ok(Answer::Done))));
    }

    fn set_verdict(&mut self, verdict: Verdict) {
        let index = verdict.index;
        for peer in verdict.diverged.iter().filter_map(|id| self.view.status.servers.get(*id)) {
            tracing::error!(
                target: "agent",
                "state hash mismatch at index {index}: server {} has diverged from the others. Run `consul operator raft verify`, and see docs/consul/outage-recovery.md for the repair",
                peer.name
            );
        }
        if verdict.diverged.is_empty() && !self.state_check.verdict.diverged.is_empty() {
            tracing::info!(target: "agent", "the state hashes of the servers match again at index {index}");
        }
        self.state_check.verdict = Arc::new(verdict);
    }
}
