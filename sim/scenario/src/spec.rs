//! A parsed scenario file: its datacenters, and the WAN pool between them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use uwasa_core::config::{Config, StateRules};

use super::draws::Draws;
use super::{
    Effect, FaultKind, FigureBound, Nanos, NodeIndex, Scenario, Script, Servers, Variants,
};

/// Everything that a scenario file and its `--set` values describe.
#[derive(Clone, Debug)]
pub struct Spec {
    /// At least one. A file without `[[datacenter]]` blocks has exactly one.
    pub datacenters: Vec<Datacenter>,
    /// The gossip pool of all servers, if there are several datacenters. It has no servers of its own.
    pub wan: Option<Datacenter>,
    /// The retired keys that the file names, as messages show them.
    pub(crate) retired_keys: BTreeSet<String>,
}

/// One gossip pool, with the cluster that runs on it.
#[derive(Clone, Debug)]
pub struct Datacenter {
    pub scenario: Scenario,
    pub servers: Option<Arc<Servers>>,
    pub fault_variants: Variants,
    pub is_wan: bool,
    /// The planted bug `retired_seed_reused`: agents join their seeds again without asking who is there.
    pub joins_any_seed: bool,
    /// Applications and disks do what is legal but rare.
    pub buggify: bool,
    /// So does the driver of each node.
    pub buggify_driver: bool,
    /// The fewest hosts with which bytes are sampled; `None`: `exact_bytes`.
    pub sampled_from: Option<usize>,
    /// The members that boot later than the start plan says, with their times.
    pub arrivals: BTreeMap<NodeIndex, Nanos>,
    pub script: Script,
    /// The positions in `expects` of those that count only the nodes which the sender can reach.
    pub of_reachable: Vec<usize>,
    /// The positions in `expects` of those whose time counts from the last fault.
    pub after_last_fault: Vec<usize>,
    pub figure_bounds: Vec<FigureBound>,
    /// For the WAN pool: in any datacenter.
    pub has_token_clients: bool,
    /// Whether the report also shows the run under Serf's rules.
    pub(crate) compare_with_serf: bool,
    pub(crate) draws: Draws,
}

impl Spec {
    /// The pool that stands for the file and has its name, seeds and hash: the WAN pool, or else the only datacenter.
    #[must_use]
    #[inline]
    pub fn root(&self) -> &Datacenter {
        self.wan.as_ref().unwrap_or(&self.datacenters[0])
    }

    /// The datacenters, then the WAN pool.
    pub fn pools(&self) -> impl Iterator<Item = &Datacenter> {
        self.datacenters.iter().chain(&self.wan)
    }

    /// Whether any datacenter has servers.
    pub fn has_servers(&self) -> bool {
        self.pools().any(|it| it.servers.is_some())
    }

    /// The members of all datacenters.
    pub fn members_len(&self) -> usize {
        self.datacenters.iter().map(|it| it.members().len()).sum()
    }

    /// The size of the simulation. With one datacenter it includes the hosts that claim a name or an address.
    pub fn hosts_len(&self) -> usize {
        self.members_len().max(self.root().nodes.len())
    }

    /// The number of `[[expect]]` blocks.
    pub fn expectations(&self) -> usize {
        self.pools().map(Datacenter::expectations).sum()
    }

    /// The same scenario under Serf's rules, if the report is to show that too.
    pub fn with_serf_rules(&self) -> Option<Self> {
        let root = self.root();
        (root.compare_with_serf && *root.config.rules() != StateRules::serf()).then(|| {
            let mut copy = root.clone();
            copy.scenario.config =
                Config::clone(&root.config).with_rules(StateRules::serf()).into();
            copy.scenario.name += ", again under Serf's rules for the report";
            copy.into()
        })
    }
}

impl From<Datacenter> for Spec {
    fn from(only: Datacenter) -> Self {
        Self { datacenters: vec![only], wan: None, retired_keys: BTreeSet::new() }
    }
}

impl Datacenter {
    /// A LAN pool with nothing beyond what a [`Scenario`] holds.
    pub fn plain(scenario: Scenario) -> Self {
        Self {
            arrivals: BTreeMap::new(),
            script: Script::default(),
            of_reachable: Vec::new(),
            after_last_fault: Vec::new(),
            figure_bounds: Vec::new(),
            scenario,
            servers: None,
            fault_variants: Variants::new(),
            is_wan: false,
            has_token_clients: false,
            joins_any_seed: false,
            buggify: false,
            buggify_driver: false,
            sampled_from: Some(crate::sampling::NODES_MIN),
            compare_with_serf: false,
            draws: Draws::Nothing,
        }
    }

    /// The number of its `[[expect]]` blocks.
    pub fn expectations(&self) -> usize {
        let of_servers =
            |it: &Servers| it.expects.len() + it.objectives.len() + it.traffic_bounds.len();
        self.expects.len() + self.servers().map_or(0, of_servers) + self.figure_bounds.len()
    }

    /// Whether `unchecked` does not name this invariant.
    pub fn checks(&self, invariant: &str) -> bool {
        !self.unchecked.iter().any(|it| it == invariant)
    }

    /// What its faults do, including those that name roles.
    pub fn fault_kinds(&self) -> impl Iterator<Item = &FaultKind> {
        let of_roles = self.servers().into_iter().flat_map(|it| &it.role_faults).map(|it| &it.kind);
        self.faults.iter().map(|it| &it.kind).chain(of_roles)
    }

    /// The hosts that a fault names and starts again, each with the time, in order of time.
    pub fn restarts(&self) -> Vec<(NodeIndex, Nanos)> {
        let mut all = Vec::new();
        for fault in &self.faults {
            let nature = fault.kind.nature();
            if matches!(nature.effect, Effect::Starts { .. } | Effect::Moves { .. }) {
                all.extend(nature.nodes.unwrap_or_default().iter().map(|node| (*node, fault.at)));
            }
        }
        all
    }

    /// Whether a fault cuts links.
    pub fn has_cuts(&self) -> bool {
        self.fault_kinds().any(|kind| {
            matches!(
                kind,
                FaultKind::Partition { .. } | FaultKind::Cut { .. } | FaultKind::Ring { .. }
            )
        })
    }

    /// Its servers and their clients; `None`: it runs only gossip.
    #[must_use]
    #[inline]
    pub fn servers(&self) -> Option<&Servers> {
        self.servers.as_deref()
    }
}

impl Deref for Datacenter {
    type Target = Scenario;

    #[inline]
    fn deref(&self) -> &Scenario {
        &self.scenario
    }
}
