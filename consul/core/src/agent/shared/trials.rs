//! The evidence that this agent does its work: the results of the trials of `consul doctor`, and whether the leader's log commits.

use std::collections::BTreeMap;

use uwasa_core::time::{Instant, SECOND};

use super::Shared;
use crate::doctor::{Failure, Trial};
use crate::http::TokenKind;
use crate::mutant::Mutant;
use crate::rpc::{Credential, Staleness};

/// A leader that has committed nothing for this long has stalled. That raises alerts at once, so a slow fsync must take less.
const STALL_TIME: u64 = 5 * SECOND;
/// Any other trial has failed after this long. An examination asks again until its end, so it still sees a later success, and it sees
/// the failure even if its first query was lost.
const FAILURE_TIME: u64 = 3 * SECOND;
/// A success is evidence for this long, so that examinations share their trials.
const EVIDENCE_TIME: u64 = 3 * SECOND;
/// How long a report waits for trials that have just begun, so that a healthy agent is asked only once.
const REPORT_DELAY_MAX: u64 = SECOND;
const NO_ANSWER: &str = "no answer in time";

/// A trial that has not succeeded yet.
pub(in crate::agent) struct Unproven {
    since: Instant,
    error: Option<String>,
    /// Its request is under way.
    pub(in crate::agent) is_running: bool,
}

impl Unproven {
    fn has_failed(&self, trial: &Trial, now: Instant) -> bool {
        now.nanos_since(self.since)
            >= if *trial == Trial::Commit { STALL_TIME } else { FAILURE_TIME }
    }
}

#[derive(Default)]
pub(in crate::agent) struct Trials {
    pub(in crate::agent) unproven: BTreeMap<Trial, Unproven>,
    succeeded_at: BTreeMap<Trial, Instant>,
    /// Failed trials are repeated until this time, at which the last examination is over.
    pub(in crate::agent) wanted_until: Instant,
    /// Whose catalog may answer this agent's DNS.
    pub(in crate::agent) staleness: Staleness,
    /// On the leader: since when entries have been waiting without any being applied.
    waiting_since: Option<Instant>,
    is_stall_logged: bool,
}

impl Trials {
    /// Asks for evidence of a trial, unless there is recent evidence.
    pub(in crate::agent) fn demand(&mut self, trial: Trial, now: Instant) {
        self.succeeded_at.retain(|_, at| now.nanos_since(*at) < EVIDENCE_TIME);
        if !self.succeeded_at.contains_key(&trial) {
            let unproven = Unproven { since: now, error: None, is_running: false };
            self.unproven.entry(trial).or_insert(unproven);
        }
    }

    pub(in crate::agent) fn note_success(&mut self, trial: Trial, now: Instant) {
        self.unproven.remove(&trial);
        self.succeeded_at.insert(trial, now);
    }

    pub(in crate::agent) fn note_error(&mut self, trial: &Trial, error: String) {
        if let Some(unproven) = self.unproven.get_mut(trial) {
            (unproven.error, unproven.is_running) = (Some(error), false);
        }
    }

    /// Whether a trial has neither succeeded nor failed yet.
    pub(super) fn is_undecided(&self, now: Instant) -> bool {
        self.unproven.iter().any(|(trial, it)| !it.has_failed(trial, now))
    }

    pub(in crate::agent) fn delays_report(&self, now: Instant) -> bool {
        self.unproven.values().any(|it| now.nanos_since(it.since) < REPORT_DELAY_MAX)
    }

    fn has_stalled(&self, now: Instant) -> bool {
        self.waiting_since.is_some_and(|since| now.nanos_since(since) >= STALL_TIME)
    }
}

impl Shared {
    /// Notes what a new view says about commits. `has_applied`: its state has more entries than that of the previous view.
    pub(in crate::agent) fn note_commits(&mut self, has_applied: bool) {
        let (trials, raft, leads) = (&mut self.trials, &self.view.raft, self.view.status.leads);
        if leads && has_applied {
            trials.note_success(Trial::Commit, self.now);
        }
        if leads
            && trials.has_stalled(self.now)
            && self.settings.mutant.is(Mutant::DoctorKeepsStall)
        {
            return;
        }
        let since = trials.waiting_since.filter(|_| !has_applied).unwrap_or(self.now);
        trials.waiting_since = (leads && raft.last_log.index > raft.applied_index).then_some(since);
    }

    /// Notes that a server has answered a DNS query of this client. That is what a trial would show, so an examination soon
    /// afterwards asks no server.
    pub(in crate::agent) fn note_dns_answer(&mut self, credential: &Credential) {
        for (kind, trial) in
            [(TokenKind::Default, Trial::Lookup), (TokenKind::Dns, Trial::LookupAsDns)]
        {
            if matches!(credential, Credential::Token(token) if token == self.gate.token(kind)) {
                self.trials.note_success(trial, self.now);
            }
        }
    }

    /// Logs the beginning and the end of a time in which this leader commits nothing.
    pub(super) fn log_stall(&mut self) {
        let has_stalled = self.trials.has_stalled(self.now);
        match (std::mem::replace(&mut self.trials.is_stall_logged, has_stalled), has_stalled) {
            (false, true) => {
                tracing::warn!(target: "agent", "the leader has committed nothing for 5 s, so writes fail. Check the disks of the servers, and run consul doctor");
            }
            (true, false) if self.is_leader() => {
                tracing::info!(target: "agent", "the leader commits writes again");
            }
            _ => {}
        }
    }

    /// The work that has failed. A stall of the log counts without any trial, so that the gauge and autopilot see it.
    pub(super) fn failures(&self, now: Instant) -> Vec<Failure> {
        let unproven = self.trials.unproven.iter();
        let failed = unproven.filter(|(trial, it)| it.has_failed(trial, now));
        let mut errors: BTreeMap<&Trial, &str> = BTreeMap::new();
        if self.trials.has_stalled(now) {
            errors.insert(&Trial::Commit, "no entry was committed within 5 s");
        }
        for (trial, unproven) in failed {
            errors.entry(trial).or_insert(unproven.error.as_deref().unwrap_or(NO_ANSWER));
        }
        let describe = |(trial, error): (&Trial, &str)| Failure {
            trial: trial.clone(),
            error: super::report::without_paths(error),
        };
        errors.into_iter().map(describe).collect()
    }

    /// Whether the leader commits nothing, as this server sees it or as the leader has reported it.
    pub(super) fn cannot_commit(&self, now: Instant) -> bool {
        let has_failed = |failures: &[Failure]| failures.iter().any(|it| it.trial == Trial::Commit);
        if self.is_leader() {
            return has_failed(&self.failures(now));
        }
        let link = self.view.status.leader.and_then(|leader| self.links.to(leader));
        let report = link.and_then(|link| self.links.open(link)?.report.as_ref());
        report.is_some_and(|(_, report)| has_failed(&report.failures))
    }
}
