//! When liveness is demanded of real programs, and the least time that they get for each goal. sim/lab/real-runs.md lists the goals.

use std::collections::BTreeSet;
use std::ops::Range;

use uwasa_core::math::{push_pull_interval, suspicion_timeout};
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_sim_scenario::{ActionKind, Nanos, Scenario, Servers, Start, WorkKind};

use super::timeline::{Client, Goal};
use crate::schedule::{Step, steps};

/// Within this many probe intervals some member probes a given one, whatever the size of the cluster.
const PROBE_ROUNDS_MAX: u64 = 30;
/// For a client that has never succeeded, although the cluster has formed.
const FIRST_SUCCESS: Nanos = SECOND;
/// For a client that has succeeded before. Its agent may first have to give up on a connection to a server that has fallen silent.
const NEXT_SUCCESS: Nanos = 60 * SECOND;

/// Whether a step changes the members or the network.
fn disturbs(scenario: &Scenario, step: Step) -> bool {
    match step {
        Step::Work(index) => matches!(
            scenario.workload[index as usize].kind,
            WorkKind::Leave { .. }
                | WorkKind::Join { .. }
                | WorkKind::ForceLeave { .. }
                | WorkKind::Keys { .. }
        ),
        Step::Action(index, _) => !scenario
            .servers()
            .is_some_and(|it| matches!(it.actions[index].kind, ActionKind::FailService { .. })),
        Step::Boot(_) | Step::Fault(_) | Step::FaultEnd(_) | Step::Phase(..) => true,
    }
}

/// The time from the formation of the cluster to its first disturbance. The scenario alone says that clients can be served then.
///
/// A cluster that starts cold gets the time for its last boot, a second attempt to join, and an election.
pub(super) fn intact_period(scenario: &Scenario) -> Range<Nanos> {
    let formed = match &scenario.start {
        Start::Warm => 0,
        Start::Cold { boot, join_after, retry, .. } => {
            let last_boot = boot.iter().copied().max().unwrap_or(0);
            let waits = [*join_after, *retry, scenario.servers().map_or(0, election)];
            waits.into_iter().fold(last_boot, Nanos::saturating_add)
        }
    };
    let is_first_boot =
        |step| matches!(step, Step::Boot(host) if !scenario.arrivals.contains_key(&host));
    let first =
        steps(scenario).into_iter().find(|it| disturbs(scenario, it.1) && !is_first_boot(it.1));
    formed..first.map_or(Nanos::MAX, |it| it.0)
}

/// The periods in which the scenario disturbs nothing, and in which no partition, cut or degraded link is open.
pub(super) fn calm_periods(scenario: &Scenario) -> Vec<Range<Nanos>> {
    let (mut periods, mut since, mut open) = (Vec::new(), 0, BTreeSet::new());
    for (at, step) in steps(scenario).into_iter().filter(|it| disturbs(scenario, it.1)) {
        periods.extend((open.is_empty() && since < at).then_some(since..at));
        since = at;
        if let Step::Fault(index) = step {
            open.extend(
                scenario.faults[index as usize].kind.nature().nodes.is_none().then_some(index),
            );
        } else if let Step::FaultEnd(index) = step {
            open.remove(&index);
        }
    }
    periods.extend(open.is_empty().then_some(since..scenario.duration.saturating_add(1)));
    periods
}

/// The time in which a quorum must elect a leader. The simulator's `leadership` allows the same on a fast network.
pub(crate) const fn election(servers: &Servers) -> Nanos {
    servers.election.saturating_mul(15).saturating_add(10 * SECOND)
}

/// `client` is that of [`Goal::Served`], and whether it has ever succeeded.
pub(super) fn least(scenario: &Scenario, goal: Goal, client: Option<(Client, bool)>) -> Nanos {
    let (config, members) = (&scenario.config, scenario.members().len());
    let [probe, push_pull] = [config.probe_interval, config.push_pull_interval].map(duration_nanos);
    let suspicion = suspicion_timeout(config.suspicion_mult, members, probe)
        .saturating_mul(config.suspicion_max_timeout_mult.into());
    // Each member probes each other one within two passes over its list.
    let own_rounds = 2 * members as u64;
    let verdict_after = |rounds: u64| probe.saturating_mul(rounds).saturating_add(suspicion);
    let noticed = verdict_after(own_rounds.min(PROBE_ROUNDS_MAX));
    // What gossip has missed comes with a push/pull. The first one follows a random delay of up to the base interval.
    let exchange = push_pull.saturating_add(push_pull_interval(push_pull, members));
    match goal {
        Goal::Converged => exchange,
        Goal::Noticed => noticed,
        // A push/pull only makes its receiver suspect a failed member.
        Goal::Detected => verdict_after(own_rounds)
            .min(noticed.saturating_add(exchange).saturating_add(suspicion)),
        Goal::Leader => scenario.servers().map_or(Nanos::MAX, election),
        Goal::Served(_) => client.map_or(Nanos::MAX, |(client, has_succeeded)| {
            let wait = if has_succeeded {
                NEXT_SUCCESS.saturating_add(client.timeout)
            } else {
                FIRST_SUCCESS
            };
            // The longest pause between two requests.
            wait.saturating_add(client.every.saturating_mul(3) / 2)
        }),
    }
}
