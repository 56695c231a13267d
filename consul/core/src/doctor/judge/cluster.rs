//! The findings about the cluster as a whole: its leader, its members, and how its servers compare.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::CollectTree as _;
use uwasa_core::trace::MemberStatus;
use uwasa_core::why::Diagnosis;

use super::{NAMES_MAX, grouped, most_common};
use crate::doctor::finding::{Code, Finding, listed};
use crate::doctor::report::ServerFacts;
use crate::doctor::survey::Survey;

/// Fewer failed clients are ordinary, however small the cluster is.
const LOST_CLIENTS_MIN: usize = 3;
/// A quicker fsync explains no lag.
const SLOW_FSYNC_MILLISECONDS: u64 = 100;

/// `no_leader`, or `not_joined` if the asked agent is alone.
pub(super) fn leader(survey: &Survey) -> Vec<Finding> {
    if survey.live_reports().any(|(_, report)| report.has_leader) {
        return Vec::new();
    }
    let mut others = survey.members.iter().filter(|(name, _)| **name != survey.asked);
    if others.all(|(_, member)| member.status == MemberStatus::Left) {
        let message = match &survey.join_error {
            Some(error) => format!("It knows no other member. Its join fails: {error}."),
            None => "It knows no other member, and no join has failed so far.".to_owned(),
        };
        let remedy = "Correct retry_join or the gossip key.";
        return vec![Finding::new(Code::NotJoined, [&*survey.asked], message, remedy)];
    }
    let waits = grouped(survey.servers().filter_map(|(name, it)| Some((it.waits.as_ref()?, name))));
    let waits = waits.iter().map(|(why, names)| format!("On {}: {why}.", listed(names, NAMES_MAX)));
    let sentences: Vec<_> = [describe_voters(survey)].into_iter().chain(waits).collect();
    // A recovery beside a running leader makes two clusters, and an agent that is cut off cannot know that there is none.
    let mut reaches = survey.reports.get(&survey.asked).into_iter().flat_map(|it| &it.reaches);
    let remedy = if reaches.any(|name| survey.members.contains_key(name)) {
        "Repair the other findings. If most voters are lost for good, recover the cluster."
    } else {
        "This agent reaches no other server, so it may only be cut off. Check its network, and run consul doctor on the servers' hosts."
    };
    vec![Finding::new(Code::NoLeader, [], sentences.join(" "), remedy)]
}

/// The voters that the reporting servers know.
fn voters(survey: &Survey) -> BTreeSet<&str> {
    survey.servers().flat_map(|(_, server)| &server.voters).map(String::as_str).collect_tree()
}

fn describe_voters(survey: &Survey) -> String {
    let voters = voters(survey);
    let missing: Vec<_> = voters.iter().filter(|name| !survey.is_running(name)).collect();
    let mut reports = survey.live_reports().filter(|(name, _)| voters.contains(name));
    let is_linked = reports.any(|(_, it)| it.reaches.iter().any(|name| voters.contains(&**name)));
    let text = if !survey.members.values().any(|it| it.is_server && it.is_alive()) {
        "No server is alive."
    } else if survey.servers().next().is_none() {
        "No server has reported, and no client reaches one with a leader."
    } else if voters.is_empty() {
        "The servers have not formed a cluster."
    } else if !is_linked && voters.len() - missing.len() > 1 {
        "No two voters are connected."
    } else {
        "The voters elect no leader."
    };
    if missing.is_empty() {
        return text.to_owned();
    }
    format!("{text} Missing of the {} voters: {}.", voters.len(), listed(missing, NAMES_MAX))
}

pub(super) fn two_clusters(survey: &Survey) -> Vec<Finding> {
    let clusters = grouped(survey.servers().filter_map(|(name, it)| Some((it.cluster?, name))));
    let mut clusters: Vec<_> = clusters.into_values().collect();
    // A server without a report is known only by its greeting.
    let strangers = survey.servers().flat_map(|(_, server)| &server.strangers).map(String::as_str);
    let strangers: BTreeSet<_> = strangers
        .filter(|name| survey.is_alive(name) && !survey.reports.contains_key(*name))
        .collect_tree();
    if clusters.len() == 1 && !strangers.is_empty() {
        clusters.push(strangers.into_iter().collect());
    }
    if clusters.len() < 2 {
        return Vec::new();
    }
    let each: Vec<_> = clusters.iter().map(|names| listed(names, NAMES_MAX)).collect();
    let message = format!("One cluster has {}.", each.join("; another has "));
    let remedy = "Stop the servers of the wrong cluster.";
    vec![Finding::new(Code::TwoClusters, clusters.concat(), message, remedy)]
}

pub(super) fn diverged_servers(survey: &Survey) -> Vec<Finding> {
    // The leader sends a verdict only to the servers that have answered, so its own is never older.
    let newest = survey.servers().max_by_key(|(name, server)| {
        (server.leader.as_deref() == Some(*name), server.divergence.index)
    });
    let Some((_, server)) = newest else { return Vec::new() };
    let finding = |name: &String| {
        let index = server.divergence.index;
        let message = format!("Its state differs from that of the others at log index {index}.");
        let remedy = "Run consul operator raft verify, and repair the server.";
        Finding::new(Code::ServerDiverged, [name.as_str()], message, remedy)
    };
    server.divergence.servers.iter().map(finding).collect()
}

pub(super) fn failed_members(survey: &Survey) -> Vec<Finding> {
    let finding = |name| {
        let (cause, remedy) = explain_failure(survey, name);
        Finding::new(Code::MemberFailed, [name], cause.to_owned(), remedy)
    };
    let mut findings: Vec<_> = failed_servers(survey).map(finding).collect();
    // Gossip forgets a failed server after some days, and when the others restart.
    let is_reached =
        |name| survey.live_reports().any(|it| it.1.reaches.iter().any(|it| it == name));
    for name in current_voters(survey) {
        if !survey.members.contains_key(name) && !is_reached(name) {
            let message = "It is a voter, and no member of the gossip pool.".to_owned();
            let remedy = "Start it, or replace it and run consul force-leave.";
            findings.push(Finding::new(Code::MemberFailed, [name], message, remedy));
        }
    }
    findings
}

/// The failed servers that still belong to the cluster. Gossip lists a server for days after autopilot has replaced it, and so it
/// does Consul's servers after a move.
pub(super) fn failed_servers(survey: &Survey) -> impl Iterator<Item = &str> {
    let voters = current_voters(survey);
    let failed =
        survey.members.iter().filter(|it| it.1.is_server && it.1.status == MemberStatus::Failed);
    failed.map(|(name, _)| name.as_str()).filter(move |it| voters.is_empty() || voters.contains(it))
}

/// The leader's voters, or without a leader those of any server.
fn current_voters(survey: &Survey) -> BTreeSet<&str> {
    leading(survey).map_or_else(
        || voters(survey),
        |leader| leader.voters.iter().map(String::as_str).collect_tree(),
    )
}

/// What the leader says of itself.
fn leading(survey: &Survey) -> Option<&ServerFacts> {
    let name = most_common(survey.servers().filter_map(|(_, it)| it.leader.as_deref()))?;
    survey.servers().find(|it| it.0 == name).map(|it| it.1)
}

pub(super) fn missing_voters(survey: &Survey) -> Vec<Finding> {
    // A report that was cut to fit has no voters.
    let Some(leader) = leading(survey).filter(|it| !it.voters.is_empty()) else {
        return Vec::new();
    };
    let voting = survey.servers().filter(|(name, _)| leader.voters.iter().any(|it| it == name));
    let expected = voting.map(|(_, it)| it.expects).max().unwrap_or(0);
    let voters = leader.voters.len();
    if voters >= expected {
        return Vec::new();
    }
    let message = format!("The cluster has {voters} of the {expected} voters of bootstrap_expect.");
    let remedy = format!(
        "Add servers. If the smaller cluster is intended, set bootstrap_expect to {voters} on each server, and restart it."
    );
    vec![Finding::new(Code::TooFewVoters, [], message, &remedy)]
}

/// Of the servers' counts only the leader's is used, because a server that is cut off has seen all clients fail.
pub(super) fn lost_clients(survey: &Survey) -> Vec<Finding> {
    let Some(leader) = leading(survey) else { return Vec::new() };
    let clients = || survey.members.iter().filter(|(_, it)| !it.is_server);
    // Gossip needs a minute to declare most of its members failed. A server can tell sooner, because it must reach every client.
    let is_server = survey.members.get(&survey.asked).is_some_and(|it| it.is_server);
    let is_mute =
        |name: &String| is_server && !survey.is_running(name) && !survey.reports.contains_key(name);
    let listed = || clients().filter(|(_, it)| it.is_alive());
    let mute = listed().filter(|(name, _)| is_mute(name)).count();
    let failed = clients().filter(|(_, it)| it.status == MemberStatus::Failed).count();
    let lost = leader.lost_clients.max(mute + leader.lost_clients.min(failed));
    let live = listed().count() - mute;
    if lost < LOST_CLIENTS_MIN || lost <= live {
        return Vec::new();
    }
    let message = format!("{lost} of {} clients have failed within ten minutes.", lost + live);
    let remedy = "Check their hosts and their network. If they are gone on purpose, run consul force-leave for each, or wait ten minutes.";
    vec![Finding::new(Code::ClientsLost, [], message, remedy)]
}

/// The cause that most agents give for a member's failure, and its remedy.
fn explain_failure(survey: &Survey, name: &str) -> (&'static str, &'static str) {
    let causes = survey.live_reports().flat_map(|(_, report)| &report.host.causes);
    let causes: Vec<_> = causes.filter(|(about, _)| about == name).map(|it| it.1).collect();
    // A frozen process looks like a dead host to the agents that have not tried its TCP port.
    let is_outweighed = |cause: Diagnosis| {
        cause == Diagnosis::Unreachable && causes.contains(&Diagnosis::ProcessPaused)
    };
    let texts = causes.iter().filter(|it| !is_outweighed(**it)).filter_map(|cause| {
        Some(match cause {
            Diagnosis::ProcessDown => ("Its process is down.", "Start or replace it."),
            Diagnosis::Unreachable => {
                ("Its host is down, or its link is cut.", "Repair or replace it.")
            }
            Diagnosis::ProcessPaused => {
                ("Its process does not answer in time.", "Look for swapping or a lack of CPU.")
            }
            Diagnosis::WrongKey => ("It has another gossip key.", "Compare the keyrings."),
            Diagnosis::AddressReused => {
                ("Another program answers at its address.", "Start it elsewhere, or replace it.")
            }
            Diagnosis::Rejected => ("A firewall rejects its gossip.", "Open the gossip port."),
            Diagnosis::UdpLost => ("It answers over TCP only.", "Open the gossip port for UDP."),
            Diagnosis::PacketLoss => ("Its packets are lost or late.", "Check the network."),
            Diagnosis::ObserverCutOff => (
                "The agents that see it fail reach nobody else either.",
                "Check the network of the asked agent.",
            ),
            _ => return None,
        })
    });
    most_common(texts).unwrap_or(("The cause is unknown.", "Run consul why with its name."))
}

pub(super) fn duplicate_ids(survey: &Survey) -> Vec<Finding> {
    let members = survey.members.iter().filter(|(name, _)| survey.is_running(name));
    let by_id = grouped(members.map(|(name, member)| (&member.node_id, name.as_str())));
    let finding = |(id, names): (&String, Vec<&str>)| {
        // An agent that has restarted under a new name is listed twice for a moment, at one address.
        let addresses: BTreeSet<_> = names.iter().map(|it| survey.members[*it].addr).collect_tree();
        (addresses.len() > 1 && !id.is_empty()).then(|| {
            let addresses = listed(addresses.iter().map(ToString::to_string), NAMES_MAX);
            let message = format!("The agents at {addresses} have the same node ID.");
            let remedy = "Delete node-id in the data directory of the copy, and restart it.";
            Finding::new(Code::DuplicateNodeId, names, message, remedy)
        })
    };
    by_id.into_iter().filter_map(finding).collect()
}

pub(super) fn slow_servers(survey: &Survey) -> Vec<Finding> {
    let lagging = survey.servers().flat_map(|(_, server)| &server.lagging);
    let finding = |(name, entries): &(String, u64)| {
        let fsync = survey.reports.get(name).and_then(|report| report.host.fsync);
        let fsync = fsync.filter(|it| *it >= SLOW_FSYNC_MILLISECONDS);
        let fsync =
            fsync.map(|it| format!(" Its latest fsync has taken {it} ms.")).unwrap_or_default();
        let message = format!("It lags behind the leader, by {entries} log entries.{fsync}");
        Finding::new(Code::ServerSlow, [name.as_str()], message, "Check its disk and its load.")
    };
    lagging.filter(|(name, _)| survey.is_running(name)).map(finding).collect()
}

pub(super) fn differing_settings(survey: &Survey) -> Vec<Finding> {
    let servers = || survey.live_reports().map(|(name, report)| (name, &report.host.settings));
    let finding = |(name, settings): (_, &BTreeMap<String, String>)| {
        let difference = |(key, own): (&String, &String)| {
            let values = grouped(servers().filter_map(|(by, its)| Some((its.get(key)?, by))));
            // Without a most common value, all servers differ.
            let others = values.iter().filter(|(value, _)| **value != own);
            let (usual, holders) = others.max_by_key(|(_, holders)| holders.len())?;
            (holders.len() >= values[own].len()).then(|| format!("{key} is {own}, not {usual}"))
        };
        let differences: Vec<_> = settings.iter().filter_map(difference).collect();
        (!differences.is_empty()).then(|| {
            let message = format!("Unlike on other servers, {}.", differences.join("; "));
            Finding::new(Code::SettingsDiffer, [name], message, "Align the settings, and restart.")
        })
    };
    servers().filter_map(finding).collect()
}
