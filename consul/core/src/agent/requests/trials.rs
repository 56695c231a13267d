//! The requests with which an agent tries its work for `consul doctor`. None of them changes data or wakes a watcher.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use uwasa_core::time::SECOND;

use super::Requests;
use super::task::{Origin, Purpose};
use crate::agent::io::{ClusterError, Response};
use crate::agent::shared::Timer;
use crate::doctor::Trial;
use crate::entry::Change;
use crate::http::TokenKind;
use crate::mutant::Mutant;
use crate::rpc::{DnsQuestion, RpcRequest, RpcResponse, Staleness};

/// No examination takes longer.
const EXAMINATION_TIME: u64 = 10 * SECOND;
/// How long a trial looks for a server. With all of `rpc_hold_timeout`, its error would come after the examination.
const HOLD_MAX: u64 = 2 * SECOND;
const REPEAT_INTERVAL: u64 = SECOND / 2;

/// The requests of an agent, as `consul doctor` uses them.
pub(in crate::agent) struct Trier<'a>(pub(in crate::agent) Requests<'a>);

impl Trier<'_> {
    /// Begins the trials for an examination.
    pub(in crate::agent) fn begin(&mut self, staleness: Staleness) {
        self.0.shared.trials.staleness = staleness;
        self.0.shared.trials.wanted_until = self.0.now.plus_nanos(EXAMINATION_TIME);
        for trial in self.possible_trials() {
            self.0.shared.trials.demand(trial, self.0.now);
        }
        self.repeat();
    }

    /// Submits each trial that has not succeeded, for as long as an examination may want its result.
    pub(in crate::agent) fn repeat(&mut self) {
        let is_wanted = self.0.now < self.0.shared.trials.wanted_until;
        let possible = if is_wanted { self.possible_trials() } else { Vec::new() };
        let unproven = &mut self.0.shared.trials.unproven;
        unproven.retain(|trial, _| possible.contains(trial));
        let mut due = Vec::new();
        for (trial, it) in unproven {
            if !std::mem::replace(&mut it.is_running, true) {
                due.push(trial.clone());
            }
        }
        if !self.0.shared.trials.unproven.is_empty() {
            self.0.shared.advance_timer(Timer::Trials, REPEAT_INTERVAL);
        }
        for trial in due {
            self.submit(trial);
        }
    }

    fn possible_trials(&self) -> Vec<Trial> {
        let shared = &*self.0.shared;
        // A datacenter that has left, or that runs Consul, has no links.
        let others = shared.wan.by_distance().into_iter();
        let mut trials = Vec::from_iter(others.map(|it| Trial::Ask(it.into())));
        let commits = shared.is_leader() && !shared.settings.mutant.is(Mutant::DoctorSkipsCommit);
        trials.extend(commits.then_some(Trial::Commit));
        if !shared.consul.are_used {
            trials.push(Trial::Lookup);
            let differs =
                shared.credential(TokenKind::Dns) != shared.credential(TokenKind::Default);
            trials.extend(differs.then_some(Trial::LookupAsDns));
        }
        trials
    }

    fn submit(&mut self, trial: Trial) {
        let shared = &*self.0.shared;
        let node = &shared.settings.context.node;
        let question = |datacenter, staleness| {
            RpcRequest::Dns(DnsQuestion::trial(datacenter, node, staleness))
        };
        let (request, credential) = match &trial {
            Trial::Commit => {
                (RpcRequest::Apply(Change::Coordinates(Vec::new())), shared.own_credential())
            }
            Trial::Lookup => {
                (question("", shared.trials.staleness), shared.credential(TokenKind::Default))
            }
            Trial::LookupAsDns => {
                (question("", shared.trials.staleness), shared.credential(TokenKind::Dns))
            }
            // Most requests to another datacenter need its leader.
            Trial::Ask(datacenter) => {
                (question(datacenter, Staleness::Leader), shared.own_credential())
            }
        };
        let mut task = self.0.new_task(Origin::Own(Purpose::Trial(trial)), Arc::new(request));
        task.hold = task.hold.min(HOLD_MAX);
        (task.credential, task.until) = (credential, self.0.now.plus_nanos(task.hold));
        self.0.begin(task);
    }

    pub(in crate::agent) fn on_result(
        &mut self,
        trial: Trial,
        result: Result<Response, ClusterError>,
    ) {
        let error = match result.map(Response::render) {
            Ok(RpcResponse::Dns(_) | RpcResponse::Done(Ok(()))) => None,
            Ok(response) => Some(ClusterError::of_response(response)),
            Err(error) => Some(error),
        };
        match (error, &trial) {
            // A datacenter that refuses the anonymous token has answered.
            (None, _) | (Some(ClusterError::Denied(_)), Trial::Ask(_)) => {
                self.0.shared.trials.note_success(trial, self.0.now);
            }
            (Some(error), _) => self.0.shared.trials.note_error(&trial, error.to_string()),
        }
    }
}
