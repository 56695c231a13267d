//! The ground truth that all cluster checkers share: hosts, disks, clusters, and who has been served since when.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use uwasa_core::command::Command;
use uwasa_core::event::{Event, MemberEventKind};
use uwasa_core::trace::MemberStatus;
use uwasa_sim_engine::fact::acl::AclEvent;
use uwasa_sim_engine::fact::guard::CertificateFact;
use uwasa_sim_engine::fact::{DiskDamage, Fact, HostState, Moment, ServerFact};
use uwasa_sim_scenario::{
    FaultKind, Latency, Nanos, NodeIndex, ReadMode, Scenario, Servers, Trigger, Verb, Watched,
};

use super::membership::Membership;

const REROUTE: Nanos = 10 * uwasa_core::time::SECOND;

/// One member host.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) state: HostState,
    /// Whether its agent is configured as a server.
    pub(crate) is_server: bool,
    /// It was a server, and was then configured as a client.
    pub(crate) was_client: bool,
    /// The Raft cluster of its data directory.
    pub(crate) cluster: Option<u64>,
    /// Whether its server runs as a member of that cluster.
    pub(crate) has_replica: bool,
    /// After a rollback of all servers, it runs on a state that the new history may lack.
    pub(crate) is_rewound: bool,
    /// The host whose data directory and node id it has got.
    pub(crate) moved_from: Option<NodeIndex>,
    pub(super) was_copied: bool,
    /// While its server waits after a move: the last entry that its disk shows as committed.
    pub(super) waits_with: Option<u64>,
    /// At how many ticks in a row it was fit to follow the quorum.
    pub(super) linked_ticks: u32,
    /// The last log entry that it has applied.
    pub(crate) applied: u64,
    /// Its current term, and that of the last entry in its log.
    pub(crate) term: u64,
    pub(crate) log_term: u64,
    pub(crate) disk_hangs: bool,
    pub(crate) disk_full: bool,
    /// What faults add to each of its fsyncs.
    pub(crate) disk_slow: Nanos,
    /// An fsync that takes longer than an election lasts until then.
    pub(crate) slow_sync_until: Nanos,
    /// It may have lost synced entries, until it has applied this index.
    pub(crate) lost_until: u64,
    /// Since when it has been unable to send to any other server, and when its server last started.
    pub(crate) isolated_since: Option<Nanos>,
    pub(crate) started_at: Nanos,
    /// When its data directory was last deleted.
    pub(crate) wiped_at: Option<Nanos>,
    /// The open faults that make its clock drift, or that stop it now and then.
    pub(crate) open_faults: u32,
    /// The open faults of its clock, and when the last one began or ended.
    clock_faults: u32,
    clock_changed: Option<Nanos>,
    /// Since when it has been healthy, with working links to a stable quorum.
    pub(crate) served_since: Option<Nanos>,
    /// The same, however slow the disks are, and with moderate loss or limited bandwidth.
    pub(crate) reached_since: Option<Nanos>,
    /// The same, whether or not the servers take its certificate.
    pub(crate) connected_since: Option<Nanos>,
    pub(super) lacks_certificate: bool,
    /// An operator has confirmed the move of its present process.
    pub(super) is_confirmed: bool,
    /// For the token of its agent and those of its instances: whether it has its rights, and since when.
    tokens: BTreeMap<Option<u32>, (bool, Nanos)>,
    /// Since when its server has been fit to follow such a quorum, whatever data it has.
    pub(crate) linked_since: Option<Nanos>,
    /// Since when only the state of the agents has kept it from being reached, and how long gossip may take to repair that.
    pub(crate) stranded_since: Option<(Nanos, Nanos)>,
    /// When its gossip last showed a frozen server as alive. A request that waits there does not move.
    pub(crate) misled_at: Nanos,
    /// When its clock was last wrong or its CPU slow; [`Nanos::MAX`] while that lasts.
    pub(crate) late_until: Nanos,
    /// It has left, was forced to, or has run as a client.
    pub(crate) has_retired: bool,
    /// The servers that its present process has seen leave, and not return.
    pub(crate) saw_leave: Vec<NodeIndex>,
    /// If it is a server: the members that its present process has seen join, and not fail or leave since.
    pub(crate) saw_join: BTreeSet<NodeIndex>,
    /// The members that its gossip shows as failed or left, and when that last changed.
    pub(crate) gone: BTreeSet<NodeIndex>,
    pub(crate) gone_at: Nanos,
    /// Its own gossip lacks the leader, or has that at a former address. It may hear the leader, but cannot call it.
    pub(crate) lacks_leader: bool,
    /// Its status in the leader's gossip, at the last tick with a quorum.
    pub(crate) gossip: Option<MemberStatus>,
}

impl Host {
    fn new(name: &str, is_server: bool) -> Self {
        Self {
            name: name.to_owned(),
            state: HostState::Off,
            is_server,
            was_client: false,
            cluster: None,
            has_replica: false,
            is_rewound: false,
            moved_from: None,
            was_copied: false,
            waits_with: None,
            linked_ticks: 0,
            applied: 0,
            term: 0,
            log_term: 0,
            disk_hangs: false,
            disk_full: false,
            slow_sync_until: 0,
            lost_until: 0,
            isolated_since: None,
            started_at: 0,
            wiped_at: None,
            open_faults: 0,
            lacks_leader: false,
            clock_faults: 0,
            clock_changed: None,
            served_since: None,
            disk_slow: 0,
            reached_since: None,
            connected_since: None,
            lacks_certificate: false,
            is_confirmed: false,
            tokens: BTreeMap::new(),
            linked_since: None,
            stranded_since: None,
            misled_at: 0,
            late_until: 0,
            has_retired: false,
            saw_leave: Vec::new(),
            saw_join: BTreeSet::new(),
            gone: BTreeSet::new(),
            gone_at: 0,
            gossip: None,
        }
    }

    const fn restart_deadlines(&mut self) {
        (self.served_since, self.reached_since, self.linked_since) = (None, None, None);
        (self.stranded_since, self.connected_since) = (None, None);
    }
}

/// A time that at least half of all draws stay within.
pub(super) const fn typical(latency: &Latency) -> Nanos {
    match latency {
        Latency::Constant(time)
        | Latency::Uniform { high: time, .. }
        | Latency::LogNormal { median: time, .. } => *time,
    }
}

/// What the facts so far say about the cluster.
#[derive(Debug)]
pub(crate) struct Truth {
    /// Its `election` is the longest that any server ever has.
    pub(crate) plan: Arc<Servers>,
    pub(super) election_min: Nanos,
    pub(crate) hosts: Vec<Host>,
    /// All Raft clusters so far. The last is the current one.
    pub(crate) clusters: Vec<u64>,
    pub(crate) membership: Membership,
    /// The leader of the highest term in the current cluster, and since when.
    pub(crate) leader: Option<(NodeIndex, Nanos)>,
    term: u64,
    /// When a restore or another cluster last replaced the state store.
    pub(crate) replaced_at: Option<Nanos>,
    /// When moved servers last took a new cluster id.
    pub(super) succeeded_at: Option<Nanos>,
    /// Whether a backup was restored in the current cluster.
    pub(crate) is_restored: bool,
    /// A server of an earlier cluster runs, so a client may talk to either cluster.
    is_split: bool,
    /// The typical time of the slowest fsync or message of a server.
    pub(crate) step: Nanos,
    /// Whether a link between servers loses so much that heartbeats may miss an election timeout.
    pub(crate) is_lossy: bool,
    /// While a host is stranded: an observer that does not see a healthy server as alive, that server, and its status there.
    pub(crate) unseen: Option<(NodeIndex, NodeIndex, Option<MemberStatus>)>,
    /// The only voter has left, although the second of these hosts could have taken over.
    pub(crate) abandoned: Option<(NodeIndex, NodeIndex)>,
    /// A secondary datacenter cannot check tokens, so it owes its clients no answer.
    pub(crate) lacks_tokens: bool,
    /// The position in `plan.clients` of the group of each client that uses keys.
    groups: Vec<usize>,
}

impl Truth {
    pub(crate) fn new(scenario: &Scenario, mut plan: Arc<Servers>) -> Self {
        let elections = plan.overrides().filter_map(|it| it.election);
        let usual = (plan.election, plan.election);
        let (election_min, longest) =
            elections.fold(usual, |(low, high), it| (it.min(low), it.max(high)));
        if longest > plan.election {
            Arc::make_mut(&mut plan).election = longest;
        }
        let host = |node| Host::new(scenario.node_name(node), node < plan.count);
        let groups = plan.clients.iter().enumerate();
        Self {
            hosts: (0..scenario.members_len()).map(host).collect(),
            clusters: Vec::new(),
            membership: Membership::default(),
            leader: None,
            term: 0,
            replaced_at: None,
            succeeded_at: None,
            is_restored: false,
            unseen: None,
            abandoned: None,
            lacks_tokens: false,
            is_split: false,
            election_min,
            step: 0,
            is_lossy: false,
            groups: groups.flat_map(|(group, it)| it.on.iter().map(move |_| group)).collect(),
            plan,
        }
    }

    pub(crate) fn host(&self, node: NodeIndex) -> &Host {
        &self.hosts[node as usize]
    }

    pub(crate) fn name(&self, node: NodeIndex) -> &str {
        &self.host(node).name
    }

    /// "key a" or "service web".
    pub(crate) fn describe(&self, target: Watched) -> String {
        match target {
            Watched::Key(key) => format!("key {}", self.plan.keys[key as usize]),
            Watched::Prefix(key) => format!("prefix {}", self.plan.keys[key as usize]),
            Watched::Service(it) => format!("service {}", self.plan.services[it as usize].name),
        }
    }

    /// The read mode of a client; `None` if it is no `read` client.
    pub(crate) fn read_mode(&self, client: u32) -> Option<ReadMode> {
        match self.plan.clients[*self.groups.get(client as usize)?].verb {
            Verb::Read { mode, .. } => Some(mode),
            _ => None,
        }
    }

    /// The hosts that can run a server.
    pub(crate) fn servers(&self) -> impl Iterator<Item = (NodeIndex, &Host)> + Clone {
        (0..self.plan.hosts()).zip(&self.hosts)
    }

    /// Whether a host's data belongs to the current cluster.
    pub(crate) fn is_current(&self, node: NodeIndex) -> bool {
        self.host(node).cluster.is_some_and(|cluster| self.clusters.last() == Some(&cluster))
    }

    /// Whether a host's clock has run at the right rate, without a jump, from `since` until now.
    pub(crate) fn is_clock_true(&self, node: NodeIndex, since: Nanos) -> bool {
        let host = self.host(node);
        host.clock_faults == 0 && host.clock_changed.is_none_or(|at| at < since)
    }

    /// The same for all servers. Leases and session TTLs depend on it.
    pub(crate) fn are_server_clocks_true(&self, since: Nanos) -> bool {
        self.servers().all(|(node, host)| !host.is_server || self.is_clock_true(node, since))
    }

    /// Whether a lease that was valid at `since` or later can rest on a wrong clock.
    pub(crate) fn are_leases_unsafe(&self, since: Nanos) -> bool {
        !self.are_server_clocks_true(since.saturating_sub(self.plan.election))
    }

    /// Whether a server has been cut off since before this time, and has never been a quorum by itself.
    pub(crate) fn is_isolated(&self, node: NodeIndex, since: Nanos) -> bool {
        // Cuts are reported between the hosts that the plan names as servers. A test can add voters on others.
        let is_covered = |voters: &[NodeIndex]| voters.iter().all(|it| *it < self.plan.hosts());
        self.host(node).isolated_since.is_some_and(|it| it < since)
            && self.membership.history().all(|voters| voters.len() > 1 && is_covered(voters))
    }

    /// Since when a quorum has been stable, however slow.
    pub(crate) fn quorum_since(&self) -> Option<Nanos> {
        self.servers().filter_map(|(_, host)| host.reached_since).min()
    }

    /// Why liveness is not demanded of a host. The quorum is named only if there is none.
    pub(super) fn why_unserved(&self, node: NodeIndex) -> &'static str {
        let host = self.host(node);
        match host.state {
            _ if self.quorum_since().is_none() => super::NO_QUORUM,
            HostState::Off | HostState::Down => "hosts that are down",
            _ if host.reached_since.is_none() => {
                "hosts that are impaired or cut off from the quorum"
            }
            _ if self.leader.is_none() => "an election",
            _ if self.stable_leader().is_none() => "a leader that is impaired or cut off",
            _ => "limited bandwidth, or too much delay or loss for the timeouts",
        }
    }

    /// Since when such a quorum has had the same leader, and who that is.
    pub(crate) fn stable_leader(&self) -> Option<(NodeIndex, Nanos)> {
        let (leader, since) = self.leader?;
        Some((leader, self.host(leader).reached_since?.max(since)))
    }

    /// The time for a cut link to break and for a dial to time out, and for this many rounds of an election.
    pub(crate) fn deadline(&self, elections: u64) -> Nanos {
        let round = self.plan.election.saturating_add(self.step.saturating_mul(2));
        round.saturating_mul(elections).saturating_add(REROUTE)
    }

    /// Whether the token of an instance, or else of an agent, has its rights in the committed state, and since when.
    pub(crate) fn token(&self, node: NodeIndex, service: Option<u32>) -> (bool, Nanos) {
        let known = self.host(node).tokens.get(&service).copied();
        known.unwrap_or((!self.plan.has_own_token(service), 0))
    }

    /// Whether one state store answers all clients.
    pub(crate) fn has_one_history(&self) -> bool {
        !self.is_split
    }

    /// Whether the current state store, and only that one, can have answered a request that began then.
    pub(crate) fn is_in_history(&self, began: Nanos) -> bool {
        self.has_one_history() && self.replaced_at.is_none_or(|at| at < began)
    }

    /// Since when a host has been served by a quorum with one leader.
    pub(crate) fn led_since(&self, node: NodeIndex) -> Option<Nanos> {
        Some(self.host(node).served_since?.max(self.leader?.1))
    }

    /// Notes a fact. Returns whether it has replaced the state store that clients see.
    pub(crate) fn observe(&mut self, Moment { at, node }: Moment, fact: &ServerFact) -> bool {
        let was_split = self.is_split;
        let mut is_replaced = false;
        match fact {
            ServerFact::InCluster(cluster) => is_replaced = self.join(node, *cluster),
            ServerFact::Restored { .. } => {
                self.is_restored |= self.is_current(node);
                is_replaced = true;
            }
            ServerFact::Leads { term } if self.is_current(node) && *term >= self.term => {
                (self.leader, self.term) = (Some((node, at)), *term);
            }
            ServerFact::Membership { voters, .. } if self.is_current(node) => {
                self.membership
                    .change(voters, |voter| self.hosts[voter as usize].cluster.is_some());
            }
            ServerFact::Acl(fact) => {
                if let AclEvent::LacksTokens(lacks) = *fact.0 {
                    self.lacks_tokens = lacks;
                    self.disturb_all();
                }
            }
            &ServerFact::OwnToken { host, service, is_valid } => {
                self.hosts[host as usize].tokens.insert(service, (is_valid, at));
            }
            &ServerFact::Certificate(CertificateFact::Lacks(lacks)) => {
                let host = &mut self.hosts[node as usize];
                (host.lacks_certificate, host.served_since, host.reached_since) =
                    (lacks, None, None);
            }
            ServerFact::NewClusterId => self.succeeded_at = Some(at),
            ServerFact::MoveConfirmed => self.hosts[node as usize].is_confirmed = true,
            _ => self.observe_host(at, node, fact),
        }
        if is_replaced || was_split != self.is_split {
            self.replaced_at = Some(at);
        }
        is_replaced || was_split != self.is_split
    }

    /// Returns whether the cluster is new and replaces another.
    fn join(&mut self, node: NodeIndex, cluster: u64) -> bool {
        self.hosts[node as usize].cluster = Some(cluster);
        if self.clusters.contains(&cluster) {
            return false;
        }
        self.clusters.push(cluster);
        (self.membership, self.leader, self.term) = (Membership::default(), None, 0);
        self.is_restored = false;
        self.look_for_split();
        self.clusters.len() > 1
    }

    fn look_for_split(&mut self) {
        let is_split =
            self.servers().any(|(node, host)| host.has_replica && !self.is_current(node));
        self.is_split = is_split;
    }

    fn observe_host(&mut self, at: Nanos, node: NodeIndex, fact: &ServerFact) {
        let Some(host) = self.hosts.get_mut(node as usize) else { return };
        match *fact {
            ServerFact::Reached { index } => {
                host.applied = index;
                return;
            }
            ServerFact::Sees(sight) => return host.term = sight.term,
            ServerFact::Written { term, .. } => return host.log_term = term,
            ServerFact::Follows => {
                self.leader.take_if(|(leader, _)| *leader == node);
                return;
            }
            ServerFact::Rewound => (host.is_rewound, host.applied, host.lost_until) = (true, 0, 0),
            ServerFact::DiskCopied => return host.was_copied = true,
            ServerFact::WaitsWithState { index } => return host.waits_with = Some(index),
            ServerFact::NewRaftId => self.membership.forget(node),
            ServerFact::DiskMoved { from } => self.move_disk(from, node),
            ServerFact::Began { index, .. } => {
                (host.is_rewound, host.waits_with) = (false, None);
                (host.has_replica, host.applied, host.started_at) = (true, index, at)
            }
            ServerFact::CutOff(ref others) => {
                return host.isolated_since =
                    (others.len() + 1 == self.plan.hosts() as usize).then_some(at);
            }
            ServerFact::Ended => {
                (host.has_replica, host.is_rewound, host.waits_with) = (false, false, None);
                host.is_confirmed = false;
                self.leader.take_if(|(leader, _)| *leader == node);
            }
            ServerFact::Host(state) => host.state = state,
            ServerFact::DiskHangs(hangs) => host.disk_hangs = hangs,
            ServerFact::SyncsSlowly { takes }
                if takes.saturating_sub(host.disk_slow + typical(&self.plan.sync))
                    > self.election_min =>
            {
                host.slow_sync_until = at.saturating_add(takes);
            }
            ServerFact::DiskSlow(by) => {
                // The fsync in progress keeps its time.
                let last = at.saturating_add(std::mem::replace(&mut host.disk_slow, by));
                host.slow_sync_until = host.slow_sync_until.max(last);
            }
            ServerFact::Impaired(true) => host.open_faults += 1,
            ServerFact::Impaired(false) => host.open_faults -= 1,
            ServerFact::Triggered(Trigger::Transfer) => {}
            ServerFact::Configured { is_server } => {
                (host.is_server, host.has_retired) = (is_server, host.has_retired || !is_server);
                host.was_client |= !is_server;
                return self.disturb_all();
            }
            ServerFact::DiskFull(is_full) => host.disk_full = is_full,
            ServerFact::DiskDamaged(DiskDamage::Wiped) => {
                (host.cluster, host.wiped_at, host.applied, host.lost_until) =
                    (None, Some(at), 0, 0);
                self.membership.forget(node);
            }
            ServerFact::DiskDamaged(
                DiskDamage::Zeroed | DiskDamage::Truncated | DiskDamage::RolledBack,
            ) => {
                let highest = self.servers().map(|(_, host)| host.applied).max().unwrap_or(0);
                self.hosts[node as usize].lost_until = highest + 1;
            }
            _ => return,
        }
        self.look_for_split();
        self.disturb(node);
    }

    fn move_disk(&mut self, from: NodeIndex, to: NodeIndex) {
        let old = &mut self.hosts[from as usize];
        let disk = (old.cluster.take(), std::mem::take(&mut old.applied), old.lost_until);
        let has_retired = old.has_retired;
        let new = &mut self.hosts[to as usize];
        (new.cluster, new.applied, new.lost_until) = disk;
        (new.has_retired, new.moved_from) = (new.has_retired || has_retired, Some(from));
        self.membership.relocate(from, to);
    }

    /// A fault of the scenario begins or ends.
    pub(crate) fn observe_fault(
        &mut self,
        at: Nanos,
        fault: u32,
        begins: bool,
        scenario: &Scenario,
    ) {
        let kind = &scenario.faults[fault as usize].kind;
        let Some(nodes) = kind.nature().nodes else { return self.disturb_links(kind) };
        let adds_server = kind.makes_servers();
        let stays_open = match kind {
            FaultKind::Clock { drift_ppm, .. } => *drift_ppm != 0,
            FaultKind::Pause { cycle, .. } | FaultKind::Block { cycle, .. } => cycle.is_some(),
            _ => false,
        };
        for node in nodes {
            let Some(host) = self.hosts.get_mut(*node as usize) else { continue };
            host.is_server |= adds_server;
            if matches!(kind, FaultKind::Clock { .. }) {
                let step = i32::from(stays_open) * if begins { 1 } else { -1 };
                host.clock_faults = host.clock_faults.saturating_add_signed(step);
                host.clock_changed = Some(at);
            }
            if matches!(kind, FaultKind::Clock { .. } | FaultKind::Slow { .. }) {
                let until = scenario.faults[fault as usize].until.unwrap_or(Nanos::MAX);
                host.late_until =
                    host.late_until.max(if kind.nature().lasts() { until } else { at });
            }
            if stays_open {
                host.open_faults =
                    host.open_faults.saturating_add_signed(if begins { 1 } else { -1 });
            }
            self.disturb(*node);
        }
    }

    /// A change on a host restarts the deadlines of its clients; a change on a server restarts those of all.
    fn disturb(&mut self, node: NodeIndex) {
        self.hosts[node as usize].restart_deadlines();
        if self.host(node).is_server {
            self.disturb_all();
        }
    }

    fn disturb_all(&mut self) {
        self.hosts.iter_mut().for_each(Host::restart_deadlines);
    }

    /// A fault of the network that leaves the links between the servers alone disturbs only the hosts that it names.
    fn disturb_links(&mut self, kind: &FaultKind) {
        let is_client =
            |node: &NodeIndex| self.hosts.get(*node as usize).is_some_and(|it| !it.is_server);
        let of_clients = |side: &&Vec<NodeIndex>| side.iter().all(is_client);
        let touched = match kind {
            FaultKind::Cut { from, to, .. } => from.iter().chain(to).find(of_clients).cloned(),
            FaultKind::Degrade(it) => it.from.iter().chain(&it.to).find(of_clients).cloned(),
            FaultKind::Partition { groups, .. } if groups.len() == 2 => {
                groups.iter().find(of_clients).cloned()
            }
            _ => None,
        };
        match touched {
            Some(hosts) => hosts.into_iter().for_each(|node| self.disturb(node)),
            None => self.disturb_all(),
        }
    }

    /// Notes who leaves, and which server learns of it.
    pub(super) fn observe_gossip(&mut self, Moment { at, node }: Moment, fact: &Fact<'_>) {
        if let Fact::Asked { command: Command::ForceLeave { name, .. }, .. } = fact {
            let named = self.hosts.iter_mut().filter(|host| *host.name == **name);
            named.for_each(|host| host.has_retired = true);
        }
        if matches!(fact, Fact::LeaveAsked) && self.membership.history().next() == Some(&[node]) {
            let fit = self
                .servers()
                .find(|(other, it)| *other != node && it.has_replica && it.linked_ticks > 2);
            self.abandoned = fit.map(|it| (node, it.0));
        }
        let Some(host) = self.hosts.get_mut(node as usize) else { return };
        if let Fact::Event(Event::Members(event)) = fact {
            host.gone_at = at;
            for member in &event.members {
                let is_gone = matches!(member.status, MemberStatus::Failed | MemberStatus::Left)
                    && event.kind != MemberEventKind::Reap;
                host.gone.remove(&member.node.0);
                host.gone.extend(is_gone.then_some(member.node.0));
            }
        }
        match fact {
            Fact::LeaveAsked => (host.has_retired, host.linked_ticks) = (true, 0),
            Fact::Started { .. } => (host.saw_leave, host.saw_join, host.gone) = Default::default(),
            Fact::Event(Event::Members(event))
                if host.is_server && event.kind != MemberEventKind::Reap =>
            {
                for member in event.members.iter().filter(|it| it.node.0 < self.plan.hosts()) {
                    host.saw_join.remove(&member.node.0);
                    host.saw_join
                        .extend((member.status == MemberStatus::Alive).then_some(member.node.0));
                    host.saw_leave.retain(|it| *it != member.node.0);
                    host.saw_leave
                        .extend((member.status == MemberStatus::Left).then_some(member.node.0));
                }
            }
            _ => {}
        }
    }
}
