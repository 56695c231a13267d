//! Samples whether a run meets its goals. Real and simulated runs are sampled by the same code, so that they can be compared.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use uwasa_core::time::MILLISECOND;
use uwasa_sim_engine::fact::{CallResult, LockStep, ServerFact};
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario, Verb};

pub(super) const SAMPLE_INTERVAL: Nanos = 500 * MILLISECOND;

/// A state that a cluster must reach.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Goal {
    /// Every live member lists every live member.
    Converged,
    /// For each member that is gone, some live member has stopped listing it.
    Noticed,
    /// No live member lists a member that is gone.
    Detected,
    /// A live server leads.
    Leader,
    /// The latest request of this client has succeeded. For a lock, any of its clients has acquired it once.
    Served(u32),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    /// The goal does not apply, as `Detected` does not while all members are live.
    Idle,
    Met,
    /// For a goal of gossip, it has an example: an observer, and the member about which it is wrong.
    Missed(Option<[NodeIndex; 2]>),
}

/// What the scenario has done to a host's agent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Presence {
    Live,
    /// It has crashed or exited, or is leaving.
    Gone,
    /// It is paused or has never started, so nothing is demanded of it or about it.
    Exempt,
}

/// A client of the servers, numbered as in facts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Client {
    pub(super) host: NodeIndex,
    pub(super) active: [Nanos; 2],
    pub(super) every: Nanos,
    pub(super) timeout: Nanos,
    /// The locks for which it competes, if it is a lock client.
    locks: Option<usize>,
}

pub(super) fn clients(scenario: &Scenario) -> Vec<Client> {
    let Some(servers) = scenario.servers() else { return Vec::new() };
    let of_keys = servers.clients.iter().enumerate().map(|(group, it)| {
        let locks = matches!(it.verb, Verb::Lock { .. }).then_some(group);
        (&it.on, [it.at, it.until], it.every, it.timeout, locks)
    });
    let of_lookups =
        servers.lookups.iter().map(|it| (&it.on, [it.at, it.until], it.every, it.timeout, None));
    let each = of_keys.chain(of_lookups).flat_map(|(hosts, active, every, timeout, locks)| {
        hosts.iter().map(move |&host| Client { host, active, every, timeout, locks })
    });
    each.collect()
}

/// What the servers and their clients have reported so far.
#[derive(Debug, Default)]
pub(super) struct Reports {
    leaders: BTreeSet<NodeIndex>,
    /// The clients whose latest request has succeeded.
    served: BTreeSet<u32>,
    /// The clients with a success since the last sample, even if a failure has followed it.
    served_lately: BTreeSet<u32>,
    acquired_locks: BTreeSet<u32>,
}

impl Reports {
    #[expect(clippy::wildcard_enum_match_arm, reason = "only leaders and results count")]
    pub(super) fn observe(&mut self, host: NodeIndex, fact: &ServerFact) {
        match fact {
            ServerFact::Leads { .. } => _ = self.leaders.insert(host),
            ServerFact::Follows | ServerFact::Ended => _ = self.leaders.remove(&host),
            ServerFact::Call(it) => self.record(it.client, &it.result),
            ServerFact::Lookup(it) => self.record(it.client, &it.result),
            ServerFact::Lock { key, step: LockStep::Acquired, .. } => {
                _ = self.acquired_locks.insert(*key)
            }
            _ => {}
        }
    }

    fn record(&mut self, client: u32, result: &CallResult) {
        if *result == CallResult::Ok {
            self.served.insert(client);
            self.served_lately.insert(client);
        } else if *result != CallResult::Interrupted {
            self.served.remove(&client);
        }
    }
}

/// The state of each goal, at time zero and after every [`SAMPLE_INTERVAL`].
pub(super) struct Timeline<'a> {
    scenario: &'a Scenario,
    clients: Vec<Client>,
    /// When clients must be served, whatever the servers report.
    intact: Range<Nanos>,
    pub(super) states: BTreeMap<Goal, Vec<State>>,
    /// The clients that have succeeded at least once.
    pub(super) ever_served: BTreeSet<u32>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(scenario: &'a Scenario, intact: Range<Nanos>) -> Self {
        Self {
            scenario,
            clients: clients(scenario),
            intact,
            states: BTreeMap::new(),
            ever_served: BTreeSet::new(),
        }
    }

    pub(super) fn sample_times(scenario: &Scenario) -> impl Iterator<Item = Nanos> + use<> {
        (0..=scenario.duration / SAMPLE_INTERVAL).map(|it| it * SAMPLE_INTERVAL)
    }

    /// `lists` tells whether an observer has a member as alive.
    pub(super) fn sample(
        &mut self,
        at: Nanos,
        presence: &[Presence],
        lists: &dyn Fn(NodeIndex, NodeIndex) -> bool,
        reports: &mut Reports,
    ) {
        let hosts = |wanted| {
            Vec::from_iter((0..).zip(presence).filter(|it| *it.1 == wanted).map(|it| it.0))
        };
        let (live, gone): (Vec<NodeIndex>, _) = (hosts(Presence::Live), hosts(Presence::Gone));
        let observer_of = |subject, listed| {
            let is_wrong = |it: &&NodeIndex| **it != subject && lists(**it, subject) == listed;
            live.iter().find(is_wrong).map(|observer| [*observer, subject])
        };
        let unknown = live.iter().find_map(|it| observer_of(*it, false));
        let undetected = gone.iter().find_map(|it| observer_of(*it, true));
        let unnoticed = gone
            .iter()
            .filter(|it| observer_of(**it, false).is_none())
            .find_map(|it| observer_of(*it, true));
        let has_departures = !gone.is_empty() && !live.is_empty();
        for (goal, applies, example) in [
            (Goal::Converged, live.len() > 1, unknown),
            (Goal::Noticed, has_departures, unnoticed),
            (Goal::Detected, has_departures, undetected),
        ] {
            self.push(goal, applies, example.map_or(State::Met, |it| State::Missed(Some(it))));
        }
        let Some(servers) = self.scenario.servers() else { return };
        let state = |is_met| if is_met { State::Met } else { State::Missed(None) };
        let is_live = |host: NodeIndex| presence[host as usize] == Presence::Live;
        let has_leader = reports.leaders.iter().any(|it| is_live(*it));
        self.push(Goal::Leader, true, state(has_leader));
        // After a disturbance, a missing leader or member counts against its own goal, which has a longer deadline. Before one,
        // a program must not excuse its failures by reporting that it has no leader.
        let is_formed = self.intact.contains(&at) || has_leader && unknown.is_none();
        let served_lately = std::mem::take(&mut reports.served_lately);
        for (number, client) in (0..).zip(self.clients.clone()) {
            let is_served = match client.locks {
                Some(group) => {
                    servers.clients[group].keys.iter().any(|it| reports.acquired_locks.contains(it))
                }
                None => reports.served.contains(&number) || served_lately.contains(&number),
            };
            self.ever_served.extend(is_served.then_some(number));
            let can_be_served = is_formed && is_live(client.host);
            let is_active = (client.active[0]..=client.active[1]).contains(&at);
            self.push(Goal::Served(number), can_be_served && is_active, state(is_served));
        }
    }

    fn push(&mut self, goal: Goal, applies: bool, state: State) {
        self.states.entry(goal).or_default().push(if applies { state } else { State::Idle });
    }
}
