//! `consul doctor` answers in time, reports lost servers, and reports no trouble that is over. Source:
//! docs/consul/something-is-wrong.md.
//!
//! A host is *well* if it has been served under one leader from 30 s before the command until now. It is *stopped* if it has had no
//! agent for that long. A cluster is *settled* if the asked host is well, and every other host is well or stopped.
//!
//! - An agent that is served answers within 10 s.
//! - Under any faults, an answer is OK only if a leader has applied an entry during the examination or in the 5 s before it.
//! - Under any faults, an answer is not OK if the DNS queries at an examined agent keep failing from 5 s before it until after it.
//!   Queries that a rate limit may have refused do not count.
//! - If a majority of the voters is stopped and all other hosts are healthy, the answer has `no_leader` or `not_joined`. With long
//!   election timeouts, the voters must have been down for 10 s + 2 R.
//! - In a settled cluster, `member_failed` names each stopped voter that has failed in the gossip of the asked agent.
//! - In a settled cluster, every well host has sent its report, and each finding has a cause: see [`Checker::has_cause`].
//!
//! A copy of the only server cannot be told from that server after a move. It leads and serves, so an answer that names it as the
//! leader is not judged, although the checkers take its host for powered off.
//!
//! Being served says nothing about the link between two clients, so reports and gossip paths are judged only if a server is asked.
//! `sim audit doctor` scores the findings during other troubles.

mod evidence;

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::fact::guard::{DoctorAnswer, DoctorFact, StateFact};
use uwasa_sim_engine::fact::{HostState, Moment, ServerFact};
use uwasa_sim_scenario::{ActionKind, Edit, Nanos, NodeIndex};

use crate::check::server::{ClusterChecker, Truth};

const ANSWER_TIME: Nanos = 10 * SECOND;
/// A trouble appears, and a cured one disappears, within this time.
const DELAY: Nanos = 30 * SECOND;
const FULL_SYNC: Nanos = 60 * SECOND;

type Findings = [(&'static str, Vec<NodeIndex>)];

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// When each examination that is under way has begun.
    began: BTreeMap<NodeIndex, Nanos>,
    /// Since when each host has had no agent; `None` while it has one. A host that has never had one is missing.
    stopped_since: BTreeMap<NodeIndex, Option<Nanos>>,
    has_diverged: bool,
    evidence: evidence::Evidence,
}

impl Checker {
    fn is_stopped(&self, host: NodeIndex, began: Nanos) -> bool {
        self.stopped_since
            .get(&host)
            .is_none_or(|since| since.is_some_and(|it| it + DELAY <= began))
    }

    /// Whether the leader of an answer is a stray copy of the only server.
    fn is_led_by_copy(&self, answer: &DoctorAnswer, began: Nanos, truth: &Truth) -> bool {
        let is_stray =
            |it| answer.examined.contains(&it) && self.stopped_since.get(&it) != Some(&None);
        truth.membership.history().next().is_some_and(|voters| voters.len() == 1)
            && answer.leader.is_some_and(is_stray)
            && truth.plan.actions.iter().any(|it| it.kind.target().is_some() && it.at <= began)
    }

    /// Whether a finding can be true in a settled cluster.
    fn has_cause(
        &self,
        code: &str,
        blamed: &[NodeIndex],
        (asked, began): (NodeIndex, Nanos),
        truth: &Truth,
    ) -> bool {
        let plans =
            |is_it: fn(ActionKind) -> bool| truth.plan.actions.iter().any(|it| is_it(it.kind));
        let has_copies = plans(|it| it.target().is_some());
        match code {
            "member_failed" => blamed.iter().all(|it| truth.host(*it).served_since.is_none()),
            "too_few_voters" => truth.membership.history().next().is_some_and(|voters| {
                let expected = truth.plan.overrides().filter_map(|it| it.bootstrap_expect);
                voters.len() < expected.fold(truth.plan.bootstrap_expect, u32::max) as usize
            }),
            "clients_lost" => {
                (0..).zip(&truth.hosts).filter(|it| self.is_stopped(it.0, began)).count() >= 3
            }
            // Whether a follower keeps up depends on the load, and the checker does not see the links to other datacenters.
            "server_slow" => true,
            "server_port_blocked" | "datacenter_unreachable" => truth.plan.federation.is_some(),
            "gossip_blocked" => !truth.host(asked).is_server,
            "two_clusters" | "duplicate_node_id" => has_copies,
            "server_diverged" => self.has_diverged,
            // A stray runs with the node id of another server, and the checkers take its host for powered off.
            "sync_refused" if has_copies && blamed.iter().all(|it| self.is_stopped(*it, began)) => {
                true
            }
            "sync_refused" => truth.plan.actions.iter().any(|it| match it.kind {
                ActionKind::RevokeToken(_) => true,
                // The catalog refuses the checks of a service that it has lost, until a full sync brings that back.
                ActionKind::Edit(Edit::Drift(..)) => began < it.at + FULL_SYNC + DELAY,
                _ => false,
            }),
            "settings_differ" => truth.plan.overrides().any(|it| it.election.is_some()),
            "clock_skew" => {
                plans(|it| matches!(it, ActionKind::WallClock { .. }))
                    || (0..).take(truth.hosts.len()).any(|it| !truth.is_clock_true(it, 0))
            }
            _ => false,
        }
    }

    /// What is wrong with an answer, as the end of a sentence about the command.
    fn flaw(
        &self,
        (asked, began): (NodeIndex, Nanos),
        findings: &Findings,
        silent: &[NodeIndex],
        truth: &Truth,
    ) -> Option<String> {
        let is_well = |it: NodeIndex| truth.led_since(it).is_some_and(|at| at + DELAY <= began);
        let (hosts, voters) = ((0..).zip(&truth.hosts), truth.membership.history().next()?);
        let lost = Vec::from_iter(voters.iter().filter(|it| self.is_stopped(**it, began)));
        if 2 * lost.len() > voters.len() {
            // A survivor believes in its leader for an election timeout.
            let since = began.saturating_sub(truth.deadline(2).saturating_sub(DELAY));
            let is_plain = truth.leader.is_none()
                && lost.iter().all(|it| self.is_stopped(**it, since))
                && truth.has_one_history()
                && hosts.clone().all(|(node, it)| {
                    self.is_stopped(node, began) || it.state == HostState::Up && it.open_faults == 0
                });
            let has_told = findings.iter().any(|it| matches!(it.0, "no_leader" | "not_joined"));
            return (is_plain && !has_told).then(|| {
                format!(
                    "finds a leader, although {} of {} voters are down",
                    lost.len(),
                    voters.len()
                )
            });
        }
        let is_settled = hosts.clone().all(|(it, _)| is_well(it) || self.is_stopped(it, began));
        (is_settled && is_well(asked)).then_some(())?;
        if let Some((code, blamed)) =
            findings.iter().find(|it| !self.has_cause(it.0, &it.1, (asked, began), truth))
        {
            let names: Vec<_> = blamed.iter().map(|it| truth.name(*it)).collect();
            return Some(format!("reports {code} about [{}] without a cause", names.join(", ")));
        }
        let is_named =
            |it| findings.iter().any(|(code, all)| *code == "member_failed" && all.contains(it));
        let has_failed =
            |it: &NodeIndex| truth.host(asked).gone.contains(it) && !truth.host(*it).has_retired;
        if let Some(voter) = lost.into_iter().find(|it| has_failed(it) && !is_named(it)) {
            return Some(format!(
                "does not report that the voter {} has failed",
                truth.name(*voter)
            ));
        }
        let host = silent.iter().find(|it| is_well(**it) && truth.host(asked).is_server)?;
        Some(format!("has no report of {}, which is healthy", truth.name(*host)))
    }
}

impl ClusterChecker for Checker {
    fn observe(&mut self, moment: Moment, fact: &ServerFact, truth: &Truth, finding: &mut Finding) {
        let Moment { at, node } = moment;
        if let Some(asked) = self.evidence.observe(moment, fact) {
            let (asked, host) = (truth.name(asked), truth.name(node));
            finding.violate(at, || {
                format!("doctor on {asked} was OK, although DNS kept failing on {host}")
            });
        }
        match fact {
            ServerFact::Host(HostState::Off | HostState::Down) => {
                self.stopped_since.entry(node).or_default().get_or_insert(at);
                self.began.remove(&node);
            }
            ServerFact::Host(_) => _ = self.stopped_since.insert(node, None),
            ServerFact::State(StateFact::HasStrayKey(true)) => self.has_diverged = true,
            ServerFact::Doctor(DoctorFact::Begins) => _ = self.began.insert(node, at),
            ServerFact::Doctor(DoctorFact::Answers(answer)) => {
                let Some(began) = self.began.remove(&node) else { return };
                if self.is_led_by_copy(answer, began, truth) {
                    return;
                }
                finding.exercise();
                let flaw = self.flaw((node, began), &answer.findings, &answer.silent, truth);
                if let Some(flaw) = flaw.or_else(|| self.evidence.judge(moment, began, answer)) {
                    finding.violate(at, || format!("doctor on {} {flaw}", truth.name(node)));
                }
            }
            _ => {}
        }
    }

    fn tick(&mut self, at: Nanos, truth: &Truth, finding: &mut Finding) {
        for (&host, &began) in &self.began {
            if truth.host(host).served_since.is_some_and(|it| it.max(began) + ANSWER_TIME < at) {
                finding.violate(at, || {
                    format!("doctor on {} has not answered within 10 s", truth.name(host))
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use uwasa_sim_engine::fact::{CallResult, Lookup};
    use uwasa_sim_scenario::LookupKind;

    use super::*;
    use crate::check::server::testing::Stand;

    fn cluster() -> Stand {
        let mut stand = Stand::of("diagnosis", "work = [{ at = '0s', doctor = 'host1' }]");
        stand.observe(0, 0, &ServerFact::Membership { voters: vec![0, 1, 2], learners: vec![] });
        (0..5).for_each(|host| _ = stand.observe(0, host, &ServerFact::Host(HostState::Up)));
        stand.observe(0, 0, &ServerFact::Leads { term: 1 });
        stand
    }

    fn ask(stand: &mut Stand, at: u64, findings: &Findings, silent: &[NodeIndex]) -> String {
        stand.observe(at, 0, &ServerFact::Reached { index: at });
        answer_without_commit(stand, at, findings, silent)
    }

    fn answer_without_commit(
        stand: &mut Stand,
        at: u64,
        findings: &Findings,
        silent: &[NodeIndex],
    ) -> String {
        let (findings, silent) = (findings.to_vec(), silent.to_vec());
        let answer =
            DoctorAnswer { findings, silent, examined: vec![0, 4], ..DoctorAnswer::default() };
        let answer = DoctorFact::Answers(Box::new(answer));
        stand.observe(at, 0, &ServerFact::Doctor(DoctorFact::Begins));
        stand.observe(at + 1, 0, &ServerFact::Doctor(answer)).first()
    }

    #[test]
    fn a_cured_trouble_may_be_reported_for_30_s() {
        for code in ["no_leader", "member_failed", "server_port_blocked", "server_diverged"] {
            assert_eq!(ask(cluster().serve(1), 30, &[(code, vec![1])], &[]), "");
            assert_eq!(
                ask(cluster().serve(1), 31, &[(code, vec![1])], &[]),
                format!("doctor on host1 reports {code} about [host2] without a cause")
            );
        }
        assert_eq!(ask(cluster().serve(1), 31, &[], &[]), "");
        assert!(ask(cluster().serve(1), 31, &[], &[4]).contains("has no report of host5"));
    }

    #[test]
    fn ok_needs_a_recent_commit() {
        let flaw = answer_without_commit(cluster().serve(1), 31, &[], &[]);
        assert!(flaw.ends_with("is OK, although no leader has committed anything"), "{flaw}");
    }

    #[test]
    fn ok_is_wrong_only_if_dns_fails_before_and_after_it_without_a_gap() {
        let after = |times: &[u64], result: CallResult| {
            let lookup = |at: u64, result| {
                let began = at * SECOND;
                ServerFact::Lookup(Lookup::new(0, 0, LookupKind::Dns, began, result, vec![], false))
            };
            let mut stand = cluster();
            for &at in times {
                stand.observe(at, 4, &lookup(at, CallResult::Error("SERVFAIL".into())));
            }
            ask(&mut stand, 20, &[], &[]);
            stand.observe(22, 4, &lookup(22, result)).first()
        };
        let wrong = after(&[14, 16, 18, 20], CallResult::Timeout);
        assert_eq!(wrong, "doctor on host1 was OK, although DNS kept failing on host5");
        assert_eq!(after(&[14, 16, 18, 20], CallResult::Ok), "");
        assert_eq!(after(&[10, 20], CallResult::Timeout), "");
    }

    #[test]
    fn a_failed_voter_must_be_named() {
        let answer = |findings: &Findings| {
            let mut stand = cluster();
            stand.observe(1, 2, &ServerFact::Host(HostState::Off)).serve(2);
            stand.truth().hosts[2].served_since = None;
            stand.truth().hosts[0].gone.insert(2);
            ask(&mut stand, 40, findings, &[])
        };
        assert_eq!(answer(&[("member_failed", vec![2])]), "");
        assert!(answer(&[]).ends_with("does not report that the voter host3 has failed"));
    }

    #[test]
    fn a_lost_quorum_must_be_reported() {
        let answer = |at, findings: &Findings| {
            let mut stand = cluster();
            (1..3).for_each(|host| _ = stand.observe(1, host, &ServerFact::Host(HostState::Off)));
            // A leader that has just stepped down has given evidence, so only the lost quorum speaks against OK.
            stand.observe(at, 0, &ServerFact::Reached { index: 1 });
            ask(stand.observe(at, 0, &ServerFact::Follows), at, findings, &[])
        };
        assert_eq!(answer(30, &[]) + &answer(31, &[("no_leader", vec![])]), "");
        assert!(answer(31, &[]).ends_with("finds a leader, although 2 of 3 voters are down"));
    }

    #[test]
    fn a_served_agent_answers_within_10_s() {
        let mut stand = cluster();
        stand.serve(1).observe(5, 0, &ServerFact::Doctor(DoctorFact::Begins));
        assert_eq!(stand.tick(15).first(), "");
        assert_eq!(stand.tick(16).first(), "doctor on host1 has not answered within 10 s");
    }
}
