//! The findings about single agents: their certificates, registrations, resources and clocks.

use chrono::{DateTime, SecondsFormat};
use uwasa_core::collections::Order as _;

use crate::doctor::finding::{Code, Finding, Severity};
use crate::doctor::report::{CertificateKind, RefusalCause, Resource};
use crate::doctor::survey::Survey;

const USAGE_PERCENT_MAX: u64 = 90;
const SKEW_MILLISECONDS_MAX: u64 = 30_000;

/// The median of the agents' clocks. Of two middle values it is the one nearer to the leader's, or else to the asked agent's.
fn median_time(survey: &Survey) -> u64 {
    let mut times: Vec<u64> = survey.live_reports().map(|(_, report)| report.time).collect();
    times.order();
    let leader = survey.servers().find_map(|(_, server)| server.leader.as_ref());
    let trusted = leader.into_iter().chain([&survey.asked]).find_map(|it| survey.reports.get(it));
    let middle = [times.len().saturating_sub(1) / 2, times.len() / 2];
    let middle = middle.into_iter().filter_map(|at| times.get(at).copied());
    middle.min_by_key(|time| trusted.map(|it| it.time.abs_diff(*time))).unwrap_or_default()
}

pub(super) fn expiring_certificates(survey: &Survey) -> Vec<Finding> {
    let (now, mut findings) = (median_time(survey) / 1_000, Vec::new());
    for (name, report) in survey.live_reports() {
        for certificate in &report.host.certificates {
            let replace = "Replace it, and run consul reload.";
            let (what, remedy) = match certificate.kind {
                CertificateKind::Own => ("Its certificate", replace),
                CertificateKind::Authority => ("A CA certificate that it trusts", replace),
                CertificateKind::Issued(_) => {
                    ("Its certificate from auto_encrypt", "Read in its log why the renewal fails.")
                }
            };
            let left = certificate.expires.saturating_sub(now);
            if left >= certificate.notice() {
                continue;
            }
            let verb = if left == 0 { "has expired" } else { "expires" };
            let message = format!("{what} {verb} on {}.", date(certificate.expires));
            let mut finding = Finding::new(Code::CertificateExpires, [name], message, remedy);
            if left == 0 && report.server.is_some() && certificate.kind == CertificateKind::Own {
                finding.severity = Severity::Critical;
            }
            findings.push(finding);
        }
    }
    findings
}

fn date(seconds: u64) -> String {
    let date = i64::try_from(seconds).ok().and_then(|it| DateTime::from_timestamp(it, 0));
    date.unwrap_or_default().to_rfc3339_opts(SecondsFormat::Secs, true)
}

pub(super) fn refused_syncs(survey: &Survey) -> Vec<Finding> {
    let finding = |name, (cause, count): (&RefusalCause, &usize)| {
        let why = match cause {
            RefusalCause::Acl => ", because an ACL token lacks permission",
            RefusalCause::Name => ", because another live node has its name",
            RefusalCause::Memory => ", because the state is at its memory limit",
            RefusalCause::Other => "",
        };
        let message = format!("The catalog refuses {count} of its registrations{why}.");
        Finding::new(Code::SyncRefused, [name], message, "Read that agent's log.")
    };
    let reports = survey.live_reports();
    reports.flat_map(|(name, it)| it.refused.iter().map(move |it| finding(name, it))).collect()
}

pub(super) fn low_resources(survey: &Survey) -> Vec<Finding> {
    let finding = |name, (resource, percent): (&Resource, &u64)| {
        let (what, remedy) = match resource {
            Resource::Disk => ("the disk of its data directory", "Free or add disk space."),
            Resource::Files => ("its file descriptors", "Raise its limit of open files."),
            Resource::Memory => ("its memory limit", "Give it more memory."),
            Resource::State => (
                "the memory limit of its state",
                "Delete keys or services, or give the servers more memory.",
            ),
        };
        let message = || format!("{percent} % of {what} is used.");
        (*percent >= USAGE_PERCENT_MAX)
            .then(|| Finding::new(Code::ResourceLow, [name], message(), remedy))
    };
    let reports = survey.live_reports();
    reports
        .flat_map(|(name, it)| it.host.usage.iter().filter_map(move |it| finding(name, it)))
        .collect()
}

pub(super) fn skewed_clocks(survey: &Survey) -> Vec<Finding> {
    let median = median_time(survey);
    let finding = |(name, time): (_, u64)| {
        let offset = time.abs_diff(median);
        (offset >= SKEW_MILLISECONDS_MAX).then(|| {
            let side = if time > median { "ahead of" } else { "behind" };
            let seconds = offset.saturating_add(500) / 1_000;
            let message = format!("Its clock is {seconds} s {side} the median of all agents.");
            Finding::new(Code::ClockSkew, [name], message, "Repair NTP on its host.")
        })
    };
    survey.live_reports().map(|(name, report)| (name, report.time)).filter_map(finding).collect()
}
