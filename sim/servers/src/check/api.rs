//! Judges what `api` clients (sim/lab/scenario-keys.md) have seen against a sequential model of the API.
//!
//! Four invariants share one recorded history, which is searched once, when the run is over. They take data only from responses. From the
//! simulator they take the conditions of a guarantee: the times of elections, faults, backups and restores.
//!
//! # `api_model`
//!
//! One order of all writes, renewals, and default and consistent reads explains every status and body, and each request takes effect
//! between its begin and its end. This includes the rollback of transactions, and all that ends with a node, a check or a session.
//!
//! - A write that fails for certain has no effect. One with an unknown outcome takes effect at most once, at any later time.
//! - Indexes are opaque. `CreateIndex` stays, `ModifyIndex` changes only with the row, and a new index exceeds all that clients had seen.
//!   `X-Consul-Index` is not below that of any row in the response.
//! - After a restore, the state is one from the time of the backup.
//! - A conditional delete of an absent key succeeds. A conditional delete of an absent node, service or check fails, as does
//!   `PUT /v1/query/ID` for an unknown query.
//!
//! There is one exception, for a former leader during whose term a server's clock was wrong. Until that leader learns of its successor, a
//! default read may show any earlier state, and the renewals of sessions are not checked.
//!
//! # `staleness`
//!
//! A stale read shows a state that the namespace has had, and its `X-Consul-LastContact` does not exceed `max_stale`.
//!
//! The state is also no older than that header plus the *slack*. The slack is 1 s, or 5 s on a network with loss or limited bandwidth,
//! plus four times the slowest response of that time. The age is checked only if the leader was stable and the clocks were right for 4 s
//! before the server's last contact with the leader, because a server cannot tell that a message of the leader is late.
//!
//! # `sessions`
//!
//! A session does not expire within twice its TTL after its creation, an acknowledged renewal, an election or a restore. Its keys cannot
//! be acquired during its lock delay. Neither rule holds across a clock fault on a server, and a session that was overdue at a restore may
//! end at once.
//!
//! Under a stable leader, a lock delay must also end, and a session must be gone at most 1 s plus an election timeout after it is due to
//! expire. That deadline is not checked if the session's creation or a renewal failed or took over 0.5 s, because such a request may still
//! arrive.
//!
//! # `wakeups`
//!
//! A blocking query returns before its `wait` only with a higher index. Unless the query is stale, its index rises with every change.
//! Under one leader, the index of keys, nodes and services neither falls nor rises without a change. These are the exceptions:
//!
//! - The index may fall, and the query then return early, if the data is the same: another server may know an earlier index for it.
//! - The index of a node or service that does not exist may rise once the servers may have forgotten old deletions.
//! - Queries that span a restore are left to `blocking_queries`. A stale query may also return early when a restore reaches a follower on
//!   which the query may be waiting.
//!
//! The query returns within the slack after a change, and after `wait` and its jitter. These deadlines apply once one leader has served
//! the client's host for 10 s, and no server has stalled. On the leader's own host, 1 s is enough.

mod history;
mod judge;
mod model;
mod rules;
mod search;
#[cfg(test)]
mod tests;
mod timeline;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::fact::{Moment, ServerFact};
use uwasa_sim_scenario::{Nanos, Scenario, Servers};

use super::server::{ClusterChecker, Truth};
use history::History;
use judge::Judge;

/// The least time that a deadline leaves for messages and fsyncs, and the same where TCP may have to retransmit or queue.
const SLACK: Nanos = SECOND;
const SLACK_ON_POOR_LINKS: Nanos = 5 * SECOND;

/// One of the invariants.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Aspect {
    Model,
    Staleness,
    Sessions,
    Wakeups,
}

/// By [`Aspect`].
type Findings = [Finding; 4];

#[derive(Debug)]
struct Settings {
    /// Those that are checked.
    aspects: Vec<Aspect>,
    namespaces: usize,
    election: Nanos,
    slack: Nanos,
}

#[derive(Debug)]
struct Shared {
    settings: Settings,
    history: History,
    findings: Findings,
}

/// Makes the checkers of one datacenter.
#[derive(Clone, Debug)]
pub(super) struct ApiCheckers(Arc<Mutex<Shared>>);

impl ApiCheckers {
    /// `None` if there are no such clients.
    pub(super) fn new(scenario: &Scenario, plan: &Servers) -> Option<Self> {
        plan.api.first()?;
        let network = &scenario.network;
        let is_poor = network.bandwidth > 0 || network.links.iter().any(|link| link.loss_ppm > 0);
        let settings = Settings {
            aspects: Vec::new(),
            namespaces: plan.api.len(),
            election: plan.election,
            slack: if is_poor { SLACK_ON_POOR_LINKS } else { SLACK },
        };
        let shared =
            Shared { settings, history: History::default(), findings: Findings::default() };
        Some(Self(Arc::new(Mutex::new(shared))))
    }

    pub(super) fn checker(&self, aspect: Aspect) -> Box<dyn ClusterChecker> {
        let aspects = &mut self.lock().settings.aspects;
        aspects.push(aspect);
        Box::new(Checker { all: self.clone(), aspect, is_first: aspects.len() == 1 })
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
struct Checker {
    all: ApiCheckers,
    aspect: Aspect,
    /// It records and searches for all.
    is_first: bool,
}

impl ClusterChecker for Checker {
    fn observe(&mut self, moment: Moment, fact: &ServerFact, truth: &Truth, _: &mut Finding) {
        if self.is_first {
            self.all.lock().history.observe(moment, fact, truth);
        }
    }

    fn reset(&mut self) {
        self.all.lock().history.is_resetting |= self.is_first;
    }

    fn tick(&mut self, at: Nanos, truth: &Truth, _: &mut Finding) {
        if self.is_first {
            self.all.lock().history.survey(at, truth);
        }
    }

    fn finish(&mut self, end: Nanos, _: &Truth, finding: &mut Finding) {
        let Shared { settings, history, findings } = &mut *self.all.lock();
        for group in (0..settings.namespaces).filter(|_| self.is_first) {
            let calls: Vec<_> = history.calls.iter().filter(|call| call.group == group).collect();
            Judge { history, calls: &calls, settings, end }.report(findings);
        }
        *finding = std::mem::take(&mut findings[self.aspect as usize]);
    }
}
