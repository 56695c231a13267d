//! Records the history of servers: roles, log indexes and client operations.

mod elections;
mod events;

use std::collections::{BTreeMap, BTreeSet};

use self::elections::{Elections, VoteMessage};
use uwasa_core::collections::{CollectTree as _, Order as _};

use uwasa_sim_scenario::{LookupKind, Nanos, Scenario, Servers, Watched};

use crate::fact::{Claim, HostState, Moment, ServerFact, Sight};
use crate::results::metrics::servers::{Act, Cut, End, Operation, Role, ServerHistory, State};

/// Most operations for each record that the history of gossip may have.
const OPERATIONS_PER_RECORD: usize = 6;
/// The same for events.
const EVENTS_PER_RECORD: usize = 3;
/// How often the place of a log is kept, unless the run is so long that there would be too many.
const LOOK_EVERY: u64 = 100_000;
const LOOKS_MAX: u64 = 2_000;
/// Most changes of roles and most elections that are kept.
const CHANGES_MAX: usize = 20_000;

/// What is known of a server while the run goes on.
#[derive(Debug, Default)]
struct Server {
    /// Its agent is a server. A spare host runs a client until it is added.
    is_server: bool,
    is_up: bool,
    is_paused: bool,
    leads_in: Option<u64>,
    sight: Sight,
    /// When its process began.
    begun: u64,
    /// Since when it is what it is.
    since: u64,
    /// The last entry of its log: term and place.
    last: (u64, u64),
    agreed: u64,
    /// The latest place of its log that was not kept yet.
    look: Option<(u64, u64, u64)>,
    /// Whom its messages do not reach, and since when.
    cut: (u64, Vec<u32>),
}

impl Server {
    /// What it is, and the term that it leads in.
    fn role(&self) -> (State, u64) {
        match self.leads_in {
            _ if !self.is_up => (State::Down, 0),
            _ if self.is_paused => (State::Paused, 0),
            Some(term) => (State::Leader, term),
            None if self.sight.stands => (State::Candidate, 0),
            None => (State::Follower, 0),
        }
    }
}

/// Records the servers of one run.
#[derive(Debug)]
pub(super) struct Recorder {
    kept: ServerHistory,
    servers: Vec<Server>,
    elections: Elections,
    operations_max: usize,
    look_every: u64,
    /// The log index of each written value that a server has reported.
    places: BTreeMap<u64, u64>,
    /// The lock that a client holds, by its place among the operations.
    locks: BTreeMap<u32, usize>,
    /// Operations that were left out, and when the first of them ended.
    left_out: (u64, u64),
    roles_left_out: u64,
    /// The names of the hosts.
    names: Vec<String>,
    events_max: usize,
    /// Events that were left out, and the time of the first.
    events_left_out: Option<(u64, u64)>,
}

impl Recorder {
    /// `None`: the scenario has no servers. `limit`: the maximum of gossip records.
    pub(super) fn new(scenario: &Scenario, limit: usize) -> Option<Self> {
        let plan = scenario.servers()?;
        let clients = plan.clients.iter().flat_map(|group| &group.on).copied().collect();
        let kept = ServerHistory {
            count: plan.hosts(),
            keys: plan.keys.clone(),
            clients,
            services: plan.services.iter().map(|it| it.name.clone()).collect(),
            looked_up: looked_up(scenario, plan),
            ..Default::default()
        };
        Some(Self {
            kept,
            servers: (0..plan.hosts())
                .map(|host| Server { is_server: host < plan.count, ..Server::default() })
                .collect(),
            elections: Elections::new(plan.election / 1_000, plan.hosts()),
            operations_max: limit / OPERATIONS_PER_RECORD,
            look_every: LOOK_EVERY.max(scenario.duration / 1_000 / LOOKS_MAX),
            places: BTreeMap::new(),
            locks: BTreeMap::new(),
            left_out: (0, 0),
            roles_left_out: 0,
            names: scenario.nodes.iter().map(|node| node.name.clone()).collect(),
            events_max: limit / EVENTS_PER_RECORD,
            events_left_out: None,
        })
    }

    /// Something happened at a server, or to one of its clients.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other facts are events, or are not kept"
    )]
    pub(super) fn observe(&mut self, moment: Moment, fact: &ServerFact) {
        let (at, node) = (moment.at / 1_000, moment.node);
        if let ServerFact::Host(_) = fact {
            self.change(at, node, fact);
        }
        match fact {
            ServerFact::Over(operation) => self.keep(*operation),
            ServerFact::Holds(claim) => self.hold(at, *claim),
            ServerFact::Lets(claim) => {
                if let Some(index) = self.locks.remove(&claim.client) {
                    self.kept.operations[index].ended = at;
                }
            }
            ServerFact::Votes { to, vote, arrives } => {
                let message = VoteMessage { from: node, to: *to, vote: *vote, arrives: *arrives };
                self.elections.observe(at, message, &self.servers);
            }
            ServerFact::Agreed(entry) => {
                if let Some(value) = entry.value.filter(|_| self.places.len() < self.operations_max)
                {
                    self.places.entry(value).or_insert(entry.index);
                }
            }
            ServerFact::SyncsSlowly { takes } => {
                if self.kept.slow_syncs.len() < CHANGES_MAX {
                    self.kept.slow_syncs.push((node, at, takes / 1_000));
                }
            }
            ServerFact::Began { .. }
            | ServerFact::Ended
            | ServerFact::Paused
            | ServerFact::GoesOn
            | ServerFact::Leads { .. }
            | ServerFact::Follows
            | ServerFact::Sees(_)
            | ServerFact::Reached { .. }
            | ServerFact::Written { .. }
            | ServerFact::CutOff(_) => self.change(at, node, fact),
            _ => match events::event(moment, fact, &self.names) {
                Some(event) if self.kept.events.len() < self.events_max => {
                    self.kept.events.push(event)
                }
                Some(_) => self.events_left_out.get_or_insert((0, at)).0 += 1,
                None => {}
            },
        }
    }

    /// Something changes at a server.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the caller has picked what is about servers"
    )]
    fn change(&mut self, at: u64, node: u32, fact: &ServerFact) {
        let Some(it) = self.servers.get_mut(node as usize) else { return };
        let before = it.role();
        match fact {
            ServerFact::Began { index, .. } => {
                *it = Server {
                    is_server: true,
                    is_up: true,
                    begun: at,
                    agreed: *index,
                    last: (0, *index),
                    since: it.since,
                    look: it.look.take(),
                    cut: std::mem::take(&mut it.cut),
                    ..Server::default()
                };
                self.look(at, node);
            }
            // A server that waits for its bootstrap runs, although it has no log yet.
            ServerFact::Host(HostState::Up) if it.is_server && !it.is_up => {
                (it.is_up, it.sight) = (true, Sight::default());
            }
            ServerFact::Ended | ServerFact::Host(HostState::Off | HostState::Down) => {
                (it.is_up, it.is_paused, it.leads_in) = (false, false, None)
            }
            ServerFact::Paused => it.is_paused = true,
            ServerFact::GoesOn => it.is_paused = false,
            ServerFact::Leads { term } => it.leads_in = Some(*term),
            ServerFact::Follows => it.leads_in = None,
            ServerFact::Sees(sight) => it.sight = *sight,
            ServerFact::Reached { index } => {
                it.agreed = *index;
                self.look(at, node);
            }
            ServerFact::Written { index, term } => {
                it.last = (*term, *index);
                self.look(at, node);
            }
            ServerFact::CutOff(to) => {
                let (from, before) = std::mem::replace(&mut it.cut, (at, to.clone()));
                if !before.is_empty() {
                    self.kept.cuts.push(Cut { server: node, from, until: at, to: before });
                }
            }
            _ => {}
        }
        let it = &mut self.servers[node as usize];
        if it.role() != before {
            let from = std::mem::replace(&mut it.since, at);
            self.keep_role(node, (from, at), before);
        }
    }

    fn keep_role(&mut self, server: u32, (from, until): (u64, u64), (state, term): (State, u64)) {
        if from == until {
            return;
        }
        if self.kept.roles.len() < CHANGES_MAX {
            self.kept.roles.push(Role { server, from, until, state, term });
        } else {
            self.roles_left_out += 1;
        }
    }

    /// The log of a server has moved: its last place in each stretch of time is kept.
    fn look(&mut self, at: u64, node: u32) {
        let it = &mut self.servers[node as usize];
        let new = (at, it.last.1.max(it.agreed), it.agreed);
        let old =
            it.look.replace(new).filter(|old| old.0 / self.look_every != at / self.look_every);
        self.kept.logs.extend(old.map(|(at, last, agreed)| (node, at, last, agreed)));
    }

    fn keep(&mut self, operation: Operation) {
        if self.kept.operations.len() < self.operations_max {
            self.kept.operations.push(operation);
        } else {
            let since = if self.left_out.0 == 0 { operation.ended } else { self.left_out.1 };
            self.left_out = (self.left_out.0 + 1, since);
        }
    }

    /// A client holds a lock, or goes on holding it.
    fn hold(&mut self, at: u64, claim: Claim) {
        let ended = (claim.until / 1_000).max(at);
        if let Some(index) = self.locks.get(&claim.client) {
            let lock = &mut self.kept.operations[*index];
            // Who died with a lock has another one later.
            if lock.key == claim.key && lock.ended >= at {
                lock.ended = ended;
                return;
            }
        }
        let Claim { client, key, .. } = claim;
        let (act, end, none) = (Act::Lock, End::Done, 0);
        self.locks.remove(&client);
        let before = self.kept.operations.len();
        self.keep(Operation {
            client,
            key,
            began: at,
            ended,
            act,
            end,
            value: none,
            place: none,
            after: none,
        });
        if self.kept.operations.len() > before {
            self.locks.insert(client, before);
        }
    }

    /// The history until `now`, the end of the run.
    pub(super) fn finish(mut self, now: Nanos) -> ServerHistory {
        let now = now / 1_000;
        for node in 0..self.kept.count {
            let it = &mut self.servers[node as usize];
            let (role, since) = (it.role(), it.since);
            let look = it.look.take().map(|(at, last, agreed)| (node, at, last, agreed));
            let (from, to) = std::mem::take(&mut it.cut);
            self.kept.logs.extend(look);
            if !to.is_empty() {
                self.kept.cuts.push(Cut { server: node, from, until: now, to });
            }
            self.keep_role(node, (since, now), role);
        }
        self.kept.elections = self.elections.finish();
        self.kept.omitted = self.omitted();
        for lock in self.kept.operations.iter_mut().filter(|it| it.act == Act::Lock) {
            lock.ended = lock.ended.min(now);
        }
        find_silent_writes(&mut self.kept.operations, &self.places);
        self.kept
    }

    fn omitted(&self) -> String {
        let mut text = String::new();
        if let (count @ 1.., since) = self.left_out {
            text = format!(
                "Omitted: {count} client operations that ended after {}. ",
                super::forms::seconds(since * 1_000)
            );
        }
        if let Some((count, since)) = self.events_left_out {
            let since = super::forms::seconds(since * 1_000);
            text.push_str(&format!(
                "Omitted: {count} changes of hosts, services and locks from {since} on. "
            ));
        }
        let changes = self.roles_left_out + self.elections.left_out;
        if changes > 0 {
            text.push_str(&format!("Omitted: {changes} later role changes. "));
        }
        text.trim_end().to_owned()
    }
}

/// Each pair of a service and a zone whose clients look it up.
fn looked_up(scenario: &Scenario, plan: &Servers) -> Vec<(u32, u16)> {
    let mut pairs = BTreeSet::new();
    for group in plan.lookups.iter().filter(|it| !matches!(it.kind, LookupKind::Watch { .. })) {
        let zones: BTreeSet<u16> =
            group.on.iter().map(|it| scenario.nodes[*it as usize].region).collect_tree();
        for target in &group.targets {
            if let Watched::Service(service) = target {
                pairs.extend(zones.iter().map(|zone| (*service, *zone)));
            }
        }
    }
    pairs.into_iter().collect()
}

/// Gives writes that nobody answered their places in the log, if they took place: those of a swap only if the write that had to be
/// the last was.
fn find_silent_writes(operations: &mut [Operation], places: &BTreeMap<u64, u64>) {
    let is_silent = |it: &Operation| it.end == End::Silent && it.writes();
    for operation in operations.iter_mut().filter(|it| is_silent(it)) {
        operation.place = places.get(&operation.value).copied().unwrap_or(0);
    }
    let mut writes: Vec<usize> = (0..operations.len())
        .filter(|index| operations[*index].writes() && operations[*index].place > 0)
        .collect();
    writes.order_by_key(|index| (operations[*index].key, operations[*index].place));
    let mut last = (u32::MAX, 0);
    for index in writes {
        let it = &mut operations[index];
        let before = if last.0 == it.key { last.1 } else { 0 };
        if is_silent(it) && it.act == Act::Swap && it.after != before {
            it.place = 0;
        } else {
            last = (it.key, it.place);
        }
    }
}
