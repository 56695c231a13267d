//! Turns a survey into findings. This is the only place that decides what counts as a trouble and who is to blame.

mod agents;
mod cluster;
mod paths;
#[cfg(test)]
mod tests;
mod work;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::trace::MemberStatus;

use super::finding::{Assessment, Finding, Severity, Summary};
use super::report::Report;
use super::survey::Survey;

/// Most names that a message lists.
const NAMES_MAX: usize = 5;

const RULES: [fn(&Survey) -> Vec<Finding>; 15] = [
    cluster::leader,
    cluster::two_clusters,
    cluster::diverged_servers,
    cluster::failed_members,
    cluster::missing_voters,
    cluster::lost_clients,
    cluster::duplicate_ids,
    cluster::slow_servers,
    cluster::differing_settings,
    paths::failed_dials,
    paths::blocked_gossip,
    agents::expiring_certificates,
    agents::refused_syncs,
    agents::low_resources,
    agents::skewed_clocks,
];

#[must_use]
pub fn judge(survey: &Survey) -> Assessment {
    let mut found: Vec<_> = RULES.iter().flat_map(|rule| rule(survey)).collect();
    found.extend(work::unexplained_failures(survey, &found));
    found.extend(work::missing_evidence(survey, &found));
    // Findings that differ only in their nodes become one.
    let mut merged: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
    for it in found {
        let key = (Reverse(it.severity), it.code, it.message, it.remedy);
        merged.entry(key).or_default().extend(it.nodes);
    }
    let finding = |((Reverse(severity), code, message, remedy), nodes)| Finding {
        code,
        severity,
        nodes: Vec::from_iter(nodes),
        message,
        remedy,
    };
    let findings: Vec<_> = merged.into_iter().map(finding).collect();
    let is_undecided = |report: &Report| report.is_trying && report.failures.is_empty();
    let is_unexamined = |name: &&String| {
        survey.is_alive(name) && survey.reports.get(*name).is_none_or(is_undecided)
    };
    Assessment {
        status: findings.first().map_or(Severity::Ok, |it| it.severity),
        findings,
        unexamined: survey.members.keys().filter(is_unexamined).cloned().collect(),
        summary: summarize(survey),
    }
}

fn summarize(survey: &Survey) -> Summary {
    let mut summary = Summary {
        has_leader: survey.live_reports().any(|(_, report)| report.has_leader),
        leader: most_common(survey.servers().filter_map(|it| it.1.leader.as_ref())).cloned(),
        servers: cluster::failed_servers(survey).count(),
        ..Summary::default()
    };
    for member in survey.members.values() {
        let has_failed = member.status == MemberStatus::Failed;
        if member.is_alive() {
            summary.live += 1;
            member
                .release
                .iter()
                .for_each(|it| *summary.releases.entry(it.clone()).or_default() += 1);
        } else if !has_failed || member.is_server {
            continue;
        }
        if member.is_server {
            summary.servers += 1;
        } else {
            summary.clients += 1;
            summary.failed_clients += usize::from(has_failed);
        }
    }
    summary
}

/// The value that occurs most often; among several such values, the last one to appear.
fn most_common<T: PartialEq>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut counts: Vec<(T, usize)> = Vec::new();
    for value in values {
        match counts.iter_mut().find(|(known, _)| *known == value) {
            Some((_, count)) => *count += 1,
            None => counts.push((value, 1)),
        }
    }
    counts.into_iter().max_by_key(|(_, count)| *count).map(|(value, _)| value)
}

/// Groups names by a key.
fn grouped<'a, K: Ord>(pairs: impl Iterator<Item = (K, &'a str)>) -> BTreeMap<K, Vec<&'a str>> {
    let mut groups: BTreeMap<K, Vec<&str>> = BTreeMap::new();
    pairs.for_each(|(key, name)| groups.entry(key).or_default().push(name));
    groups
}
