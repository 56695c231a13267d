//! One gossip pool of a scenario file, resolved and checked.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use uwasa_core::config::Config;

use crate::draws::Draws;
use crate::{
    Claim, Claimed, Effect, Expect, Fault, FaultKind, Nanos, Network, NodeIndex, NodeSpec, Script,
    Servers, Source, Start, Work, named, sampling, short_names,
};

/// One gossip pool of a validated scenario, with the cluster that runs on it: a datacenter, or the WAN pool.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// File stem, used for the report folder: `52-nodes`.
    pub name: String,
    /// Where it was read from; empty for a scenario built in memory.
    pub file: PathBuf,
    /// One line: what it shows.
    pub title: String,
    /// A few lines: what it teaches.
    pub description: String,
    /// The text of the file. It may have gossip keys, so outputs show [`Source::listing`] instead.
    pub text: String,
    /// The `--set` changes that were applied to the text.
    pub sets: Vec<String>,
    /// The [`short_names()`] of the nodes; `None`: no name is long.
    pub short_names: Option<Vec<String>>,
    /// xxh3 of the resolved scenario text: two runs with the same hash and seed are the same run.
    pub config_hash: u64,
    /// Seeds to run unless the command line says otherwise.
    pub seeds: Vec<u64>,
    /// Virtual time to simulate.
    pub duration: Nanos,
    /// Every node: the members, then hosts that start with the name of one of them, or take over its address.
    pub nodes: Vec<NodeSpec>,
    /// How the cluster starts.
    pub start: Start,
    /// Settings all nodes share (`trace` is on).
    pub config: Arc<Config>,
    /// The network.
    pub network: Network,
    /// Faults in order of time.
    pub faults: Vec<Fault>,
    /// Workload in order of time.
    pub workload: Vec<Work>,
    /// Expectations in order of the file, and then those that faults imply. The verdicts about servers follow theirs.
    pub expects: Vec<Expect>,
    /// Names of the invariants that this scenario breaks on purpose.
    pub unchecked: Vec<String>,
    /// Width of one bucket of the bytes-per-node time series.
    pub series_bucket: Nanos,
    pub servers: Option<Arc<Servers>>,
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
    /// How many of the members take the place of another under `churn`.
    pub replacements: usize,
    pub script: Script,
    /// For the WAN pool: in any datacenter.
    pub has_token_clients: bool,
    /// Whether the report also shows the run under Serf's rules.
    pub compare_with_serf: bool,
    pub draws: Draws,
}

impl Scenario {
    /// A LAN pool that starts warm and in which nothing else happens. Code that builds a scenario in memory starts from it.
    pub fn new(
        nodes: Vec<NodeSpec>,
        config: Arc<Config>,
        network: Network,
        duration: Nanos,
    ) -> Self {
        Self {
            name: String::new(),
            file: PathBuf::new(),
            title: String::new(),
            description: String::new(),
            text: String::new(),
            sets: Vec::new(),
            short_names: short_names(&Vec::from_iter(nodes.iter().map(|it| it.name.as_str()))),
            config_hash: 0,
            seeds: vec![1],
            duration,
            nodes,
            start: Start::Warm,
            config,
            network,
            faults: Vec::new(),
            workload: Vec::new(),
            expects: Vec::new(),
            unchecked: Vec::new(),
            series_bucket: duration,
            servers: None,
            is_wan: false,
            joins_any_seed: false,
            buggify: false,
            buggify_driver: false,
            sampled_from: Some(sampling::NODES_MIN),
            arrivals: BTreeMap::new(),
            replacements: 0,
            script: Script::default(),
            has_token_clients: false,
            compare_with_serf: false,
            draws: Draws::Nothing,
        }
    }

    /// What the scenario was parsed from.
    pub fn source(&self) -> Source<'_> {
        Source { text: &self.text, file: &self.file, sets: &self.sets }
    }

    /// The name of a node in a label. One that [`named`] would cut is shortened so that it still differs from the others.
    pub fn node_label(&self, node: NodeIndex) -> String {
        let (name, short) = (self.node_name(node), self.short_names.as_ref());
        let short = short.and_then(|it| it.get(node as usize)).filter(|_| named(name) != name);
        short.map_or_else(|| named(name), String::clone)
    }

    /// The name of a node; empty for an index outside the scenario.
    #[must_use]
    #[inline]
    pub fn node_name(&self, node: NodeIndex) -> &str {
        let index = usize::try_from(node).unwrap_or(usize::MAX);
        self.nodes.get(index).map_or("", |spec| spec.name.as_str())
    }

    /// How many nodes have a name of their own. They come first, so that the index of each is its id in the protocol too;
    /// everything measured about membership is about them.
    #[must_use]
    #[inline]
    pub fn members_len(&self) -> u32 {
        let count = self.nodes.partition_point(|spec| spec.claim.is_none());
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    /// The nodes that have a name of their own.
    #[must_use]
    #[inline]
    pub fn members(&self) -> &[NodeSpec] {
        &self.nodes[..self.nodes.partition_point(|spec| spec.claim.is_none())]
    }

    /// The number of members, where a host and its replacements count as one.
    pub fn size(&self) -> usize {
        self.members().len() - self.replacements
    }

    /// The name that a node carries in the protocol.
    #[must_use]
    #[inline]
    pub fn protocol_name(&self, node: NodeIndex) -> &str {
        match self.nodes.get(node as usize).and_then(|spec| spec.claim) {
            Some(Claim { what: Claimed::Name, owner, .. }) => self.node_name(owner),
            Some(Claim { what: Claimed::Address, .. }) | None => self.node_name(node),
        }
    }

    /// Whether the node is of another cluster, and takes over an address of this one.
    #[must_use]
    #[inline]
    pub fn is_stranger(&self, node: NodeIndex) -> bool {
        let claim = self.nodes.get(node as usize).and_then(|spec| spec.claim);
        claim.is_some_and(|claim| claim.what == Claimed::Address)
    }

    /// Where a part with this line was written: `scenarios/x.toml:14`, or `scenarios/x.toml (--set)` for line 0.
    #[must_use]
    pub fn place(&self, line: usize) -> String {
        match line {
            0 => format!("{} (--set)", self.file.display()),
            line => format!("{}:{line}", self.file.display()),
        }
    }

    /// The number of its expectations, and so of the verdicts of a run.
    pub fn expectations(&self) -> usize {
        let of_servers =
            |it: &Servers| it.expects.len() + it.objectives.len() + it.traffic_bounds.len();
        self.expects.len() + self.servers().map_or(0, of_servers)
    }

    /// Whether nodes hold coalescable events back before their handlers run.
    pub fn has_coalescer(&self) -> bool {
        !self.config.user_coalesce_period.min(self.config.user_quiescent_period).is_zero()
    }

    /// Whether nodes hold back an event of the workload that has this name.
    pub fn coalesces(&self, event: &str) -> bool {
        self.has_coalescer() && self.workload.iter().any(|it| it.coalescable_event() == Some(event))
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
