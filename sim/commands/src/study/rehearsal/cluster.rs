//! The cluster of a scenario without what happens in it: the part that the files of all incidents share.

use toml::{Table, Value};
use uwasa_core::collections::Order as _;
use uwasa_core::config::StateRules;
use uwasa_core::tags::Tags;
use uwasa_core::time::{MILLISECOND, SECOND, duration_nanos};
use uwasa_sim_scenario::config_files::Configured;
use uwasa_sim_scenario::{Nanos, Scenario, format_duration};

use super::zones::Zone;
use crate::study::census;
use crate::study::scenario_text::{evenly, integer, pair, selector, stand_in, table};

/// The keys of a scenario that every incident takes over as they are.
const KEPT: [&str; 5] = ["network", "link", "agent", "service", "acl"];
/// `raft_multiplier` counts seconds in Consul, and fifths of a second in Uwasa.
const CONSUL_IS_SLOWER: u64 = 5;
/// Uwasa's election timeout for the multipliers 1 and 2.
const ELECTION_MIN: Nanos = 500 * MILLISECOND;
/// A scenario can have no longer election timeout.
const ELECTION_MAX: Nanos = 60 * SECOND;

/// Whose behaviour a column of the table shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Column {
    Uwasa,
    HashiCorp,
}

impl Column {
    pub(crate) const ALL: [Self; 2] = [Self::Uwasa, Self::HashiCorp];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Uwasa => "Uwasa",
            Self::HashiCorp => "HashiCorp",
        }
    }
}

/// Hosts that an incident adds to the cluster.
#[derive(Clone, Copy)]
pub(super) struct Newcomers {
    pub(super) count: usize,
    pub(super) at: Nanos,
}

pub(crate) struct Cluster<'a> {
    pub(super) scenario: &'a Scenario,
    /// The scenario with all changes applied, and with stand-ins for its gossip keys.
    document: Table,
    pub(super) zones: Vec<Zone>,
    raft_multiplier: Option<u64>,
}

impl<'a> Cluster<'a> {
    /// # Errors
    /// Why no incident can be played on it, with the remedy.
    pub(crate) fn new(Configured { spec, account, .. }: &'a Configured) -> Result<Self, String> {
        if spec.wan.is_some() {
            return Err("has several datacenters: rehearse each with a scenario of its own".into());
        }
        let scenario = spec.root();
        let document = scenario.source().document();
        // The hosts that `churn` adds only replace others.
        let hosts =
            document.get("nodes").and_then(written_count).unwrap_or(scenario.members().len());
        if hosts < 2 {
            return Err("has one host, and an incident needs another that notices it: add hosts, as with --set nodes=5".into());
        }
        let zones = Zone::all(scenario, hosts);
        let names = scenario.members().iter().map(|it| &it.name);
        if scenario.servers.is_some()
            && names.chain(&scenario.network.regions).any(|it| it == "leader")
        {
            return Err("has a host or a zone named \"leader\", which hides the Raft leader from faults: rename it".into());
        }
        let raft_multiplier = account.as_ref().and_then(|it| it.raft_multiplier);
        Ok(Self { scenario, document, zones, raft_multiplier })
    }

    pub(crate) fn hosts(&self) -> usize {
        self.zones.iter().map(|it| it.hosts.len()).sum()
    }

    /// They are the first hosts.
    pub(crate) fn servers(&self) -> usize {
        self.scenario.servers().map_or(0, |it| it.count as usize)
    }

    pub(super) fn size(&self) -> String {
        census::size(self.hosts(), self.servers(), self.zones.len())
    }

    /// The election timeout that the same `raft_multiplier` gives HashiCorp's Consul. `None`: there are no servers.
    pub(super) fn consul_election(&self) -> Option<Nanos> {
        Some(match self.scenario.servers()?.election {
            ELECTION_MIN => self.raft_multiplier.filter(|it| *it == 2).unwrap_or(1) * SECOND,
            own => (own * CONSUL_IS_SLOWER).min(ELECTION_MAX),
        })
    }

    /// `usual`, or more if the probes are slower than with the default settings.
    pub(super) fn stretched(&self, usual: Nanos) -> Nanos {
        let config = &self.scenario.config;
        let round =
            duration_nanos(config.probe_interval).saturating_mul(config.suspicion_mult.into());
        usual.saturating_mul(round.div_ceil(4 * SECOND).max(1))
    }

    /// The hosts beyond those of the cluster are newcomers.
    fn name(&self, host: usize) -> String {
        let pattern = self.document["nodes"].get("name").and_then(Value::as_str);
        match self.scenario.members().get(host).filter(|_| host < self.hosts()) {
            Some(known) => known.name.clone(),
            None if self.document["nodes"].is_array() => format!("newcomer{}", host + 1),
            None => pattern.unwrap_or("host{n}").replace("{n}", &(host + 1).to_string()),
        }
    }

    /// `hosts` must be ascending.
    pub(super) fn select(&self, hosts: impl IntoIterator<Item = usize>) -> Value {
        selector(&Vec::from_iter(hosts), &|host| self.name(host))
    }

    /// The name of a zone, unless a fault would take that for something else, such as a host or a share.
    pub(super) fn name_for_fault(&self, zone: &Zone) -> Option<Value> {
        let is_host = self.scenario.members().iter().any(|it| it.name == zone.name);
        (zone.name.starts_with(char::is_alphabetic) && !is_host).then(|| zone.name.as_str().into())
    }

    /// The keys of a scenario that describe the hosts, the network and the agents.
    pub(super) fn text(&self, column: Column, newcomers: Option<Newcomers>) -> String {
        let mut text = self.hosts_text(newcomers);
        text += &self.servers_text(column);
        text.extend(
            Some(self.config(column)).filter(|it| !it.is_empty()).map(|it| pair("config", it)),
        );
        for (key, value) in KEPT.iter().filter_map(|key| Some((key, self.document.get(*key)?))) {
            text += &pair(key, value.clone());
        }
        text
    }

    fn hosts_text(&self, newcomers: Option<Newcomers>) -> String {
        let (known, added) = (self.hosts(), newcomers.map_or(0, |it| it.count));
        let mut nodes = self.document["nodes"].clone();
        if let Some(keys) = nodes.as_table_mut() {
            keys.remove("tags");
            keys.insert("count".into(), integer(known + added));
        } else if let Some(names) = nodes.as_array_mut() {
            names.extend((known..known + added).map(|host| Value::from(self.name(host))));
        } else {
            nodes = integer(known + added);
        }
        let mut text = pair("nodes", nodes);
        if self.zones.len() > 1 || self.document.contains_key("regions") {
            text += &pair("regions", self.regions(added));
        }
        let arrivals = newcomers.map(|it| (known..known + added, Some(format_duration(it.at))));
        let mut blocks = Vec::new();
        for (hosts, at) in [(0..known, None)].into_iter().chain(arrivals) {
            let keys = [("at", at.map(Value::from)), ("tags", self.tags())];
            let mut block =
                Table::from_iter(keys.into_iter().filter_map(|(key, it)| Some((key.into(), it?))));
            if !block.is_empty() {
                block.insert("nodes".into(), self.select(hosts));
                blocks.push(block);
            }
        }
        if blocks.is_empty() { text } else { text + &pair("node", blocks) }
    }

    /// Each zone gets a share of the newcomers that corresponds to its size.
    fn regions(&self, added: usize) -> Vec<Value> {
        let places = Vec::from_iter(
            self.zones.iter().flat_map(|zone| zone.hosts.iter().map(move |_| &zone.name)),
        );
        let region = |zone: &Zone| {
            let newcomers = (self.hosts()..).zip(evenly(&places, added));
            let own = newcomers.filter(|(_, name)| ***name == zone.name).map(|(host, _)| host);
            let nodes = self.select(zone.hosts.iter().copied().chain(own));
            table([("name", zone.name.as_str().into()), ("nodes", nodes)])
        };
        self.zones.iter().map(region).collect()
    }

    /// The tags of the median host, with stand-ins for their values, which may be secrets.
    fn tags(&self) -> Option<Value> {
        let bytes =
            |tags: &&Tags| tags.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        let mut all = Vec::from_iter(self.scenario.members().iter().map(|it| &it.tags));
        all.order_by_key(bytes);
        let median = Some(all[all.len() / 2]).filter(|it| !it.is_empty())?;
        let tags = median.iter().enumerate();
        let tags =
            tags.map(|(at, (name, value))| (name.to_owned(), stand_in(value.len(), at).into()));
        Some(Table::from_iter(tags).into())
    }

    fn servers_text(&self, column: Column) -> String {
        let Some(written) = self.document.get("servers") else { return String::new() };
        let mut servers = written.as_table().cloned().unwrap_or_default();
        servers.insert("count".into(), integer(self.servers()));
        if let Some(election) = self.consul_election().filter(|_| column == Column::HashiCorp) {
            servers.insert("election".into(), format_duration(election).into());
        }
        pair("servers", servers)
    }

    fn config(&self, column: Column) -> Table {
        let mut config =
            self.document.get("config").and_then(Value::as_table).cloned().unwrap_or_default();
        config.remove("rules");
        if self.servers() > 0 {
            // A `consul` agent always remembers the members in its data directory.
            config.entry("snapshot").or_insert_with(|| true.into());
        }
        if column == Column::HashiCorp {
            config.insert("rules".into(), "serf".into());
            // A switch that the scenario names would override `rules`.
            let switches = serde_json::json!(StateRules::serf());
            config.retain(|key, _| switches.get(key).is_none());
        }
        config
    }
}

/// The number of hosts in the value of `nodes`.
fn written_count(nodes: &Value) -> Option<usize> {
    let count = nodes.get("count").unwrap_or(nodes).as_integer();
    count.and_then(|it| it.try_into().ok()).or_else(|| Some(nodes.as_array()?.len()))
}
