//! The findings about work that has failed in a trial. They need no rule for the cause, and carry the error's own text.

use super::NAMES_MAX;
use crate::doctor::finding::{Code, Finding, listed};
use crate::doctor::report::{Failure, Report, Trial};
use crate::doctor::survey::{Member, Survey};

/// A disk whose fsync has taken this long is a cause of failing writes.
const HANGING_FSYNC_MILLISECONDS: u64 = 2_000;

/// The failures that the findings of the other rules do not explain.
pub(super) fn unexplained_failures(survey: &Survey, known: &[Finding]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, report) in survey.live_reports() {
        for Failure { trial, error } in &report.failures {
            if !is_explained(name, report, trial, known) {
                findings.push(describe(survey, name, trial, error));
            }
        }
    }
    findings
}

fn describe(survey: &Survey, name: &str, trial: &Trial, error: &str) -> Finding {
    let lookup = |token| {
        let message = format!("It cannot answer a DNS query with its {token} token: {error}.");
        let remedy = "Correct what the error names, or read that agent's log.";
        Finding::new(Code::LookupFails, [name], message, remedy)
    };
    match trial {
        Trial::Lookup => lookup("default"),
        Trial::LookupAsDns => lookup("dns"),
        Trial::Commit => {
            let hangs = |it: &Report| it.host.fsync >= Some(HANGING_FSYNC_MILLISECONDS);
            let slow =
                Vec::from_iter(survey.live_reports().filter(|it| hangs(it.1)).map(|it| it.0));
            let mut message = format!("The leader {name} cannot commit a write: {error}.");
            if !slow.is_empty() {
                message += &format!(" An fsync takes seconds on {}.", listed(&slow, NAMES_MAX));
            }
            Finding::new(Code::WritesFail, slow, message, "Check the disks of the servers.")
        }
        Trial::Ask(datacenter) => {
            let message = format!("Its requests to the datacenter {datacenter} fail: {error}.");
            let remedy = "Repair the WAN or its servers. If it is retired, run consul force-leave -wan for each of them.";
            Finding::new(Code::DatacenterUnreachable, [name], message, remedy)
        }
    }
}

/// The finding for a survey without evidence that writes work, unless another finding says why there is none.
pub(super) fn missing_evidence(survey: &Survey, known: &[Finding]) -> Option<Finding> {
    let explains =
        [Code::NoLeader, Code::NotJoined, Code::TwoClusters, Code::WritesFail, Code::GossipBlocked];
    let is_excused = survey.members.values().any(Member::is_foreign_server)
        || known.iter().any(|it| explains.contains(&it.code));
    let message = "No leader has reported a commit, so nothing shows that writes work.";
    let remedy = "Run consul doctor again, on a server.";
    (!is_excused && !survey.has_tried_leader)
        .then(|| Finding::new(Code::WritesUnproven, [], message.to_owned(), remedy))
}

fn is_explained(name: &str, report: &Report, trial: &Trial, known: &[Finding]) -> bool {
    let of = |codes: &'static [Code]| known.iter().filter(|it| codes.contains(&it.code));
    let is_named = |codes| of(codes).any(|it| it.nodes.iter().any(|node| node == name));
    let broken_link = &[Code::ServerPortBlocked, Code::TlsRefused];
    match trial {
        Trial::Commit => false,
        Trial::LookupAsDns if report.failures.iter().any(|it| it.trial == Trial::Lookup) => true,
        // Only its error names the cluster that a client refuses, and the remedy.
        Trial::Lookup | Trial::LookupAsDns if report.refuses_cluster => {
            of(&[Code::TwoClusters]).next().is_some()
        }
        Trial::Lookup | Trial::LookupAsDns => {
            // A broken link explains nothing if the agent has found a leader in another way.
            let has_broken_link = is_named(broken_link)
                || of(broken_link).next().is_some() && report.dials.iter().any(|it| !it.is_foreign);
            of(&[Code::NoLeader, Code::NotJoined]).next().is_some()
                || is_named(&[Code::TwoClusters, Code::DuplicateNodeId])
                || has_broken_link && !report.has_leader
        }
        Trial::Ask(datacenter) => {
            let is_there =
                |server: &str| server.rsplit_once('.').is_some_and(|it| it.1 == datacenter);
            report.dials.iter().any(|dial| dial.is_foreign && is_there(&dial.server))
                && !report.reaches.iter().any(|server| is_there(server))
        }
    }
}
