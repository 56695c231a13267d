//! The findings about work that has failed in a trial. They need no rule for the cause, and carry the error's own text.

use crate::doctor::finding::{Code, Finding};
use crate::doctor::report::{Failure, Report, Trial};
use crate::doctor::survey::{Member, Survey};

/// The failures that the findings of the other rules do not explain.
pub(super) fn unexplained_failures(survey: &Survey, known: &[Finding]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, report) in survey.live_reports() {
        let failures = report.failures.iter();
        for Failure { trial, error } in failures.filter(|it| !is_explained(name, report, it, known))
        {
            let (code, what, remedy) = match trial {
                Trial::Commit => (
                    Code::WritesFail,
                    format!("The leader {name} cannot commit a write"),
                    "Check the disks of the servers.",
                ),
                Trial::Lookup => (
                    Code::LookupFails,
                    "It cannot answer a DNS query with its default token".to_owned(),
                    "Correct what the error names, or read that agent's log.",
                ),
                Trial::Ask(datacenter) => (
                    Code::DatacenterUnreachable,
                    format!("It gets no answer from the datacenter {datacenter}"),
                    "Repair the WAN or its servers. If it is retired, run consul force-leave -wan for each of them.",
                ),
            };
            // The disks that hold the leader up are seldom its own.
            let blamed = (*trial != Trial::Commit).then_some(name);
            findings.push(Finding::new(code, blamed, format!("{what}: {error}."), remedy));
        }
    }
    findings
}

/// The finding for a survey that shows no trouble, and no evidence that writes work either.
pub(super) fn missing_evidence(survey: &Survey) -> Option<Finding> {
    let is_excused = survey.members.values().any(Member::is_foreign_server);
    let is_proven = survey.live_reports().any(|(name, report)| report.is_of_tried_leader(name));
    let message = "No leader has reported a commit, so nothing shows that writes work.";
    let remedy = "Run consul doctor again, on a server.";
    (!is_excused && !is_proven)
        .then(|| Finding::new(Code::WritesUnproven, [], message.to_owned(), remedy))
}

fn is_explained(name: &str, report: &Report, failure: &Failure, known: &[Finding]) -> bool {
    let of = |codes: &'static [Code]| known.iter().filter(|it| codes.contains(&it.code));
    let is_named = |codes| of(codes).any(|it| it.nodes.iter().any(|node| node == name));
    let has_broken_link = of(&[Code::ServerPortBlocked, Code::TlsRefused]).next().is_some();
    match &failure.trial {
        Trial::Commit => false,
        // Only its error names the cluster that a client refuses, and the remedy.
        Trial::Lookup if report.refuses_cluster => of(&[Code::TwoClusters]).next().is_some(),
        Trial::Lookup => {
            of(&[Code::NoLeader, Code::NotJoined]).next().is_some()
                || is_named(&[Code::TwoClusters, Code::DuplicateNodeId, Code::ServerPortBlocked])
                || has_broken_link && report.dials.iter().any(|dial| !dial.is_foreign)
        }
        Trial::Ask(datacenter) => report.dials.iter().any(|dial| {
            dial.is_foreign && dial.server.rsplit_once('.').is_some_and(|it| it.1 == datacenter)
        }),
    }
}
