//! The zones of a cluster, and which of them are so alike that one can stand for the others.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::count;
use uwasa_sim_scenario::{Link, Scenario};

/// Hosts rarely divide evenly, so zones are alike although one is smaller by this share.
const SIZE_TOLERANCE: f64 = 0.1;
/// Measured latencies are never equal, so links are alike although one is faster by this share, or by [`DELAY_NOISE`].
const DELAY_TOLERANCE: f64 = 0.25;
/// In nanoseconds.
const DELAY_NOISE: f64 = 2e6;

pub(super) struct Zone {
    pub(super) name: String,
    /// Its position among the regions of the scenario, from 1.
    pub(super) number: usize,
    /// Ascending.
    pub(super) hosts: Vec<usize>,
    pub(super) servers: usize,
    /// The loss and the mean delay of its links: to itself, then from and to the other zones in ascending order.
    links: Vec<(u32, f64)>,
}

impl Zone {
    /// The regions in which the first `hosts` members of the scenario are.
    pub(super) fn all(scenario: &Scenario, hosts: usize) -> Vec<Self> {
        let (network, members) = (&scenario.network, scenario.members());
        let servers = scenario.servers().map_or(0, |it| it.count as usize);
        let regions = network.regions.len();
        let link = |from: usize, to: usize| {
            let it: &Link = &network.links[from * regions + to];
            (it.loss_ppm, it.mean_delay())
        };
        let zone = |(own, name): (usize, &String)| {
            let hosts =
                Vec::from_iter((0..hosts).filter(|it| usize::from(members[*it].region) == own));
            let others = (0..regions).filter(|it| *it != own);
            let mut links = Vec::from_iter(others.flat_map(|it| [link(own, it), link(it, own)]));
            links.order_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)));
            links.insert(0, link(own, own));
            let servers = hosts.partition_point(|it| *it < servers);
            Self { name: name.clone(), number: own + 1, hosts, servers, links }
        };
        network.regions.iter().enumerate().map(zone).filter(|it| !it.hosts.is_empty()).collect()
    }

    /// Whether this zone can stand for a smaller or equally large one.
    fn stands_for(&self, other: &Self) -> bool {
        let is_close = |(one, other): (&(u32, f64), &(u32, f64))| {
            let tolerance = (DELAY_TOLERANCE * one.1.max(other.1)).max(DELAY_NOISE);
            one.0 == other.0 && (one.1 - other.1).abs() <= tolerance
        };
        self.servers == other.servers
            && count(other.hosts.len()) >= count(self.hosts.len()) * (1.0 - SIZE_TOLERANCE)
            && self.links.iter().zip(&other.links).all(is_close)
    }

    /// A part of a file name. The number keeps zones apart whose names differ only in other characters.
    pub(super) fn stem(&self) -> String {
        let letters =
            self.name.chars().filter(|it| it.is_ascii_alphanumeric() || *it == '-').take(24);
        let name = String::from_iter(letters).to_ascii_lowercase();
        format!("zone-{}-{name}", self.number).trim_end_matches('-').to_owned()
    }
}

/// Groups of zones that are alike, those with the most servers and hosts first. The first zone of a group is its largest.
pub(super) fn alike(zones: &[Zone]) -> Vec<Vec<&Zone>> {
    let mut by_size = Vec::from_iter(zones);
    by_size.order_by_key(|it| (std::cmp::Reverse((it.servers, it.hosts.len())), it.number));
    let mut groups: Vec<Vec<&Zone>> = Vec::new();
    for zone in by_size {
        match groups.iter_mut().find(|it| it[0].stands_for(zone)) {
            Some(group) => group.push(zone),
            None => groups.push(vec![zone]),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use uwasa_sim_scenario::Spec;

    use super::*;

    fn groups(keys: &str) -> String {
        let spec =
            Spec::of(&format!("title = 't'\nduration = '1s'\nregions = ['a', 'b', 'c']\n{keys}"));
        let zones = Zone::all(spec.root(), spec.members_len());
        let names = |group: &Vec<&Zone>| String::from_iter(group.iter().map(|it| it.name.as_str()));
        Vec::from_iter(alike(&zones).iter().map(names)).join(" ")
    }

    #[test]
    fn zones_differ_by_their_servers_their_size_or_their_links() {
        assert_eq!(groups("nodes = 52"), "abc");
        assert_eq!(groups("nodes = 7"), "a bc");
        assert_eq!(groups("nodes = 30\nservers = 5"), "ab c");
        assert_eq!(groups("nodes = 30\nlink = [{ from = 'a', to = 'c', latency = '1ms' }]"), "abc");
        assert_eq!(
            groups("nodes = 30\nlink = [{ from = 'a', to = 'c', latency = '40ms' }]"),
            "ac b"
        );
        assert_eq!(groups("nodes = 30\nlink = [{ from = 'b', to = 'b', loss = 0.1 }]"), "ac b");
    }
}
