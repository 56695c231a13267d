//! `sim init --members`: from the lists that a running cluster gives, to its scenario.
//!
//! The scenario has no name or address of a host, and no value of a tag but the names of the zones.

mod latency;
mod lists;
mod write;

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::Order as _;
use uwasa_core::text::shown;
use uwasa_sim_base::counted;

pub(crate) use lists::{Catalog, Coordinates, Members};
use lists::{Labels, Member};

/// The zone of the hosts that lack the tag.
const NO_ZONE: &str = "no zone";
/// A scenario has no more regions.
const ZONES_MAX: usize = 64;
/// A message lists no more keys.
const KEYS_SHOWN: usize = 20;

/// The live hosts of a cluster.
pub(crate) struct Census<'a> {
    members: &'a Members,
    /// In the order of the scenario: the servers first, and within both groups zone by zone.
    hosts: Vec<&'a Member>,
    servers: usize,
    zone_key: Option<&'a str>,
    /// The positions in `hosts` for each zone. Without a key, one zone has all hosts.
    zones: BTreeMap<String, Vec<usize>>,
    without_zone: usize,
}

impl<'a> Census<'a> {
    /// # Errors
    /// Why the members make no scenario, with the remedy.
    pub(crate) fn new(
        members: &'a Members,
        zone_key: Option<&'a str>,
        catalog: Option<&Catalog>,
    ) -> Result<Self, String> {
        let mut hosts = members.live()?;
        let labels = |host: &'a Member| {
            let meta = catalog.and_then(|it| it.meta(&host.name));
            // Consul's own tags, such as `role`, must not hide the user's metadata of the same name.
            meta.into_iter().chain(&host.tags)
        };
        let zone = |host: &'a Member| {
            let value = labels(host).find_map(|it| it.get(zone_key?).filter(|it| !it.is_empty()));
            value.map(|it| shown(it, "").into_owned())
        };
        let without_zone = hosts.iter().filter(|it| zone(it).is_none()).count();
        if let Some(key) = zone_key.filter(|_| without_zone == hosts.len()) {
            let keys = hosts.iter().flat_map(|it| labels(it)).flat_map(Labels::keys);
            let remedy = match catalog {
                None if members.are_consul() => {
                    ". Consul keeps zones in the metadata of nodes: save /v1/catalog/nodes, and add --nodes FILE"
                }
                Some(it) if hosts.iter().all(|host| it.meta(&host.name).is_none()) => {
                    ". The file of --nodes has metadata of none of them: save both lists from the same datacenter"
                }
                _ => "",
            };
            return Err(format!("no live member has a value for `{key}`: {}{remedy}", offer(keys)));
        }
        hosts.order_by_key(|it| (!it.is_server(), zone(it)));
        let mut zones = BTreeMap::<_, Vec<_>>::new();
        for (position, host) in hosts.iter().enumerate() {
            zones.entry(zone(host).unwrap_or_else(|| NO_ZONE.into())).or_default().push(position);
        }
        if let Some(key) = zone_key.filter(|_| zones.len() > ZONES_MAX) {
            return Err(format!(
                "`{key}` has {} values, and a scenario at most {ZONES_MAX} zones: choose a key that has fewer",
                zones.len()
            ));
        }
        let servers = hosts.partition_point(|it| it.is_server());
        Ok(Self { members, hosts, servers, zone_key, zones, without_zone })
    }

    /// `24 hosts, 3 servers, 2 zones`.
    pub(crate) fn size(&self) -> String {
        size(self.hosts.len(), self.servers, self.zones.len())
    }

    /// What the user should know about the scenario although the comments say it too.
    pub(crate) fn notes(&self) -> Vec<String> {
        let absent = self.members.len() - self.hosts.len();
        let absent_servers = self.members.servers() - self.servers;
        let mut notes = Vec::new();
        if absent > 0 {
            let servers = format!(", including {}", counted(absent_servers, "server"));
            let servers = if absent_servers > 0 { &servers } else { "" };
            notes.push(format!("Left out as not alive: {}{servers}.", counted(absent, "member")));
        }
        if let Some(key) = self.zone_key.filter(|_| self.without_zone > 0) {
            let (hosts, key) = (counted(self.without_zone, "host"), shown(key, ""));
            notes.push(format!("The zone \"{NO_ZONE}\" has the {hosts} without `{key}`."));
        }
        let mut spellings = BTreeMap::new();
        for name in self.zones.keys() {
            let letters = name.to_lowercase().replace(|it: char| !it.is_alphanumeric(), "");
            if let Some(other) = spellings.insert(letters, name) {
                notes.push(format!(
                    "\"{other}\" and \"{name}\" are two zones, although they have the same letters."
                ));
            }
        }
        notes
    }
}

/// The size of a cluster in words. It leaves out a single zone, and the servers if there are none.
pub(super) fn size(hosts: usize, servers: usize, zones: usize) -> String {
    let parts = [(hosts, "host", 0), (servers, "server", 0), (zones, "zone", 1)];
    let parts = parts.into_iter().filter(|(count, _, least)| count > least);
    Vec::from_iter(parts.map(|(count, noun, _)| counted(count, noun))).join(", ")
}

/// The keys from which the user can choose.
fn offer<'k>(keys: impl Iterator<Item = &'k String>) -> String {
    let mut known = BTreeSet::new();
    known.extend(keys.map(String::as_str));
    if known.is_empty() {
        return "they have no tags, so leave out --zone-key".into();
    }
    let more = if known.len() > KEYS_SHOWN { " and more" } else { "" };
    format!("they have {}{more}", Vec::from_iter(known.into_iter().take(KEYS_SHOWN)).join(", "))
}
