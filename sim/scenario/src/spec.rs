//! A parsed scenario file: its datacenters, and the WAN pool between them.

use std::collections::BTreeSet;

use uwasa_core::config::{Config, StateRules};

use super::Scenario;

/// Everything that a scenario file and its `--set` values describe.
#[derive(Clone, Debug)]
pub struct Spec {
    /// At least one. A file without `[[datacenter]]` blocks has exactly one.
    pub datacenters: Vec<Scenario>,
    /// The gossip pool of all servers, if there are several datacenters. It has no servers of its own.
    pub wan: Option<Scenario>,
    /// The retired keys that the file names, as messages show them.
    pub(crate) retired_keys: BTreeSet<String>,
}

impl Spec {
    /// The pool that stands for the file and has its name, seeds and hash: the WAN pool, or else the only datacenter.
    #[must_use]
    #[inline]
    pub fn root(&self) -> &Scenario {
        self.wan.as_ref().unwrap_or(&self.datacenters[0])
    }

    /// The datacenters, then the WAN pool.
    pub fn pools(&self) -> impl Iterator<Item = &Scenario> {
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
        self.pools().map(Scenario::expectations).sum()
    }

    /// The same scenario under Serf's rules, if the report is to show that too.
    pub fn with_serf_rules(&self) -> Option<Self> {
        let root = self.root();
        (root.compare_with_serf && *root.config.rules() != StateRules::serf()).then(|| {
            let mut copy = root.clone();
            copy.config = Config::clone(&root.config).with_rules(StateRules::serf()).into();
            copy.name += ", again under Serf's rules for the report";
            copy.into()
        })
    }
}

impl From<Scenario> for Spec {
    fn from(only: Scenario) -> Self {
        Self { datacenters: vec![only], wan: None, retired_keys: BTreeSet::new() }
    }
}
