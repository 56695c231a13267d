//! The findings that make a voter unhealthy, so that no other server may be stopped.

use std::collections::BTreeMap;

use uwasa_core::collections::CollectTree as _;

use super::finding::{Code, Finding};
use super::judge::judge;
use super::report::{CertificateKind, FailedDial, Report};
use super::survey::Survey;

/// Judges a survey whose members are the voters, each with the address of its server port. The findings are those about broken links,
/// lag, and certificates and CAs that have expired.
#[must_use]
pub fn judge_voters(mut survey: Survey) -> Vec<Finding> {
    let ports = survey.members.iter().map(|(name, member)| (name.as_str(), member.addr.port()));
    let ports: BTreeMap<_, _> = ports.collect_tree();
    for (name, report) in &mut survey.reports {
        keep_links_among(&ports, name, report);
        // A server refuses to start with an expired certificate, and no longer trusts an expired CA after a start.
        let now = report.time / 1_000;
        let certificates = &mut report.host.certificates;
        certificates
            .retain(|it| it.expires <= now && !matches!(it.kind, CertificateKind::Issued(_)));
    }
    let is_grave = |finding: &Finding| {
        matches!(
            finding.code,
            Code::ServerPortBlocked
                | Code::TlsRefused
                | Code::ServerSlow
                | Code::CertificateExpires
        )
    };
    judge(&survey).findings.into_iter().filter(is_grave).collect()
}

/// Reduces a report to the links between voters, because only those carry an election. A missing link counts at once: a stop is
/// as dangerous in the first seconds of a failure as later.
fn keep_links_among(voters: &BTreeMap<&str, u16>, own: &str, report: &mut Report) {
    report.is_starting = false;
    report.server.iter_mut().for_each(|server| server.is_reached = false);
    report.reaches.retain(|name| voters.contains_key(name.as_str()));
    let is_missing = |name: &str| name != own && !report.reaches.iter().any(|it| it == name);
    let dials = voters.iter().filter(|(name, _)| is_missing(name)).map(|(name, port)| {
        let known = report.dials.iter().find(|dial| !dial.is_foreign && dial.server == *name);
        known.cloned().unwrap_or_else(|| FailedDial {
            server: (*name).to_owned(),
            port: *port,
            why: "no connection".to_owned(),
            ..FailedDial::default()
        })
    });
    report.dials = dials.collect();
}

#[cfg(test)]
mod tests {
    use uwasa_core::tags::Tags;
    use uwasa_core::trace::MemberStatus;

    use super::*;
    use crate::doctor::{Certificate, Member, Resource, ServerFacts};

    const VOTERS: [&str; 3] = ["s1", "s2", "s3"];
    const NOW: u64 = 1_000;

    /// The voters that are blamed when the report of `s2` is changed. `s3` sends no report.
    fn blamed(change: impl FnOnce(&mut Report)) -> Vec<String> {
        let member =
            Member::new(([10, 0, 0, 1], 8300).into(), MemberStatus::Alive, &Tags::default());
        let report = |own| Report {
            time: NOW * 1_000,
            server: Some(ServerFacts::default()),
            reaches: VOTERS.into_iter().filter(|it| *it != own).map(str::to_owned).collect(),
            ..Report::default()
        };
        let mut changed = report("s2");
        change(&mut changed);
        let survey = Survey {
            asked: "s1".to_owned(),
            members: VOTERS.map(|name| (name.to_owned(), member.clone())).into(),
            reports: [("s1".to_owned(), report("s1")), ("s2".to_owned(), changed)].into(),
            ..Survey::default()
        };
        judge_voters(survey).into_iter().flat_map(|it| it.nodes).collect()
    }

    #[test]
    fn a_certificate_or_a_ca_blocks_a_restart_only_once_it_has_expired() {
        for kind in [CertificateKind::Own, CertificateKind::Authority] {
            let with = |expires| {
                blamed(|it| {
                    it.host.certificates.push(Certificate { kind, expires, lifetime: None })
                })
            };
            assert_eq!(with(NOW), ["s2"]);
            assert!(with(NOW + 1).is_empty());
        }
    }

    #[test]
    fn a_missing_link_counts_at_once_and_only_between_voters() {
        assert_eq!(blamed(|it| it.reaches.retain(|name| name != "s3")), ["s2", "s3"]);
        let harmless = blamed(|it| {
            for (server, is_foreign) in [("s1.dc2", true), ("learner", false)] {
                it.dials.push(FailedDial {
                    server: server.into(),
                    is_foreign,
                    ..FailedDial::default()
                });
            }
            it.host.note_usage(Resource::Disk, 99, 100);
            it.time += 60_000;
        });
        assert!(harmless.is_empty(), "{harmless:?}");
    }
}
