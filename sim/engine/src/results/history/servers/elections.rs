//! Elections: each question for votes with what came of it.

use uwasa_consul_types::{self as types, LogId, Vote};
use uwasa_core::collections::Order as _;

use super::{CHANGES_MAX, Server};
use crate::results::metrics::servers::{Ballot, Election};

/// Collects them.
#[derive(Debug)]
pub(super) struct Elections {
    /// How long a server that has begun gives no votes.
    quiet: u64,
    /// The latest question of each server, with the last entry of its log.
    open: Vec<Option<(Election, LogId)>>,
    /// The question before that, by its place among those that are over.
    before: Vec<Option<usize>>,
    over: Vec<Election>,
    pub(super) left_out: u64,
}

/// A vote request or its response.
#[derive(Clone, Copy)]
pub(super) struct VoteMessage {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) vote: Vote,
    pub(super) arrives: bool,
}

impl Elections {
    pub(super) fn new(quiet: u64, servers: u32) -> Self {
        let servers = servers as usize;
        Self {
            quiet,
            open: vec![None; servers],
            before: vec![None; servers],
            over: Vec::new(),
            left_out: 0,
        }
    }

    /// A word from one server to another leaves.
    pub(super) fn observe(&mut self, at: u64, message: VoteMessage, servers: &[Server]) {
        let VoteMessage { from, to, vote, arrives } = message;
        if from as usize >= servers.len() || to as usize >= servers.len() {
            return;
        }
        if let types::Ballot::Asks(last) = vote.says {
            let ballot = self.at_first(at, message, servers);
            self.ask(at, message, last, ballot);
            return;
        }
        // An answer: the question is that of the other one.
        let Some((election, last)) = &mut self.open[to as usize] else { return };
        let refuses = vote.says == types::Ballot::Refuses;
        if election.trial != vote.trial || (!refuses && election.term != vote.term) {
            return;
        }
        let Some((_, ballot)) = election.ballots.iter_mut().find(|(voter, _)| *voter == from)
        else {
            return;
        };
        *ballot = match refuses {
            _ if !arrives => Ballot::AnswerLost,
            false => Ballot::Granted,
            true if vote.term > election.term => Ballot::LaterTerm,
            true if servers[from as usize].last > (last.term, last.index) => Ballot::NewerLog,
            true => Ballot::GivenAway,
        };
    }

    /// What is known of a vote before the answer, and counts if none comes.
    fn at_first(&self, at: u64, message: VoteMessage, servers: &[Server]) -> Ballot {
        let VoteMessage { from, to, vote, arrives } = message;
        let voter = &servers[to as usize];
        match voter.sight.leader {
            _ if !voter.is_up => Ballot::Down,
            _ if !arrives => Ballot::Unreachable,
            _ if voter.is_paused => Ballot::Paused,
            Some(leader) if leader != from => Ballot::HearsLeader(leader),
            _ if voter.sight.term > vote.term => Ballot::LaterTerm,
            _ if voter.begun > 0 && at - voter.begun < self.quiet => Ballot::JustBegun,
            _ => Ballot::Silent,
        }
    }

    fn ask(
        &mut self,
        at: u64,
        VoteMessage { from: server, to, vote, .. }: VoteMessage,
        last: LogId,
        ballot: Ballot,
    ) {
        let Vote { term, trial, .. } = vote;
        if let Some((open, _)) = &mut self.open[server as usize]
            && (open.at, open.term, open.trial) == (at, term, trial)
        {
            open.ballots.push((to, ballot));
            return;
        }
        let ballots = vec![(to, ballot)];
        let new = Election { server, at, until: at, times: 1, term, trial, ballots };
        if let Some((old, _)) = self.open[server as usize].replace((new, last)) {
            self.close(old);
        }
    }

    /// A question is over. If it was the same as before, with the same answers, they are one.
    fn close(&mut self, mut election: Election) {
        election.ballots.order_by_key(|(voter, _)| *voter);
        let before = &mut self.before[election.server as usize];
        if let Some(same) = before.and_then(|index| self.over.get_mut(index))
            && (same.term, same.trial, &same.ballots)
                == (election.term, election.trial, &election.ballots)
        {
            (same.until, same.times) = (election.until, same.times + 1);
        } else if self.over.len() < CHANGES_MAX {
            *before = Some(self.over.len());
            self.over.push(election);
        } else {
            self.left_out += 1;
        }
    }

    /// All of them, in order of time.
    pub(super) fn finish(&mut self) -> Vec<Election> {
        for (election, _) in std::mem::take(&mut self.open).into_iter().flatten() {
            self.close(election);
        }
        let mut all = std::mem::take(&mut self.over);
        all.order_by_key(|it| (it.at, it.server));
        all
    }
}
