//! The text of a cluster's scenario. Its comments say what was measured and what was assumed.

use toml::{Table, Value};
use uwasa_core::collections::Order as _;
use uwasa_core::text::shown;
use uwasa_sim_base::{count, counted, trimmed};
use uwasa_sim_scenario::format_duration;

use super::latency::Latencies;
use super::lists::Labels;
use super::{Census, Coordinates};
use crate::study::scenario_text::{integer, pair, stand_in, table};

const HEAD: &str = "\
# A running cluster without any fault, written by `sim init --members`. `sim rehearse FILE` plays incidents on it.
# The hosts are named host1, host2 and so on, and have made-up addresses.

";

const ASSUMED_NETWORK: &str = "
# Assumed: the one-way latency of a single site, also between zones, and no packet loss.
network = { latency = { median = \"500us\", p99 = \"5ms\" } }
";

const TAIL: &str = "
# Assumed: the agents' default settings, without encryption. To simulate your own, add `--config-dir DIR` to the command.
";

impl Census<'_> {
    /// # Errors
    /// The coordinates say nothing about these hosts.
    pub(crate) fn scenario(&self, coordinates: Option<&Coordinates>) -> Result<String, String> {
        let mut text = HEAD.to_owned() + &pair("title", format!("My cluster: {}", self.size()));
        text += &pair("duration", "1m");
        text += &self.nodes();
        text += &self.regions();
        match coordinates.filter(|_| self.hosts.len() > 1) {
            Some(coordinates) => text += &self.network(&Latencies::new(self, coordinates).ok_or(
                "fewer than two live members have a coordinate: save it from the same datacenter, after the agents have run for a minute",
            )?),
            None => text += &self.assumed_network(),
        }
        Ok(text + TAIL)
    }

    fn nodes(&self) -> String {
        let (count, hosts) = (integer(self.hosts.len()), counted(self.hosts.len(), "live host"));
        let mut text = format!("\n# Measured: {hosts}.\n");
        text.extend(self.notes().iter().map(|note| format!("# {note}\n")));
        if self.servers > 0 {
            return text
                + &pair("nodes", count)
                + "\n# Measured: the live servers. They are the first hosts, and the others run client agents.\n\
                   # Assumed: all agents gossip the tags that `consul` sets, and have no services.\n"
                + &pair("servers", integer(self.servers));
        }
        let Some(tags) = self.median_tags() else { return text + &pair("nodes", count) };
        let size = counted(bytes(tags), "byte");
        text += &format!(
            "# Measured: the tags of the median host have {size}. The values here are stand-ins of the same length.\n\
             # Assumed: all hosts have these tags.\n"
        );
        text + &pair("nodes", table([("count", count), ("tags", self.stand_ins(tags))]))
    }

    fn median_tags(&self) -> Option<&Labels> {
        let mut all = Vec::from_iter(self.hosts.iter().map(|it| it.tags.as_ref()));
        all.order_by_key(|it| it.map_or(0, bytes));
        all[all.len() / 2].filter(|it| !it.is_empty())
    }

    /// The names of the tags stay, so that the same tags in the files of `--config-dir` are not counted a second time.
    fn stand_ins(&self, tags: &Labels) -> Value {
        let addresses = Vec::from_iter(self.hosts.iter().map(|it| it.ip()));
        let has_address =
            |name: &str| addresses.iter().any(|it| !it.is_empty() && name.contains(it));
        let replaced = tags.iter().enumerate().map(|(position, (name, value))| {
            let is_kept = !has_address(name) && !name.contains(char::is_control);
            let name =
                if is_kept { name.clone() } else { stand_in(name.len(), tags.len() + position) };
            (name, stand_in(value.len(), position).into())
        });
        Table::from_iter(replaced).into()
    }

    fn regions(&self) -> String {
        let Some(key) = self.zone_key else {
            return "\n# Assumed: all hosts are in one zone. `--zone-key KEY` reads the zones from a tag.\n".into();
        };
        // The clients are a share, so that the zones keep their proportions when `nodes` changes. The first zone gets the rest.
        let region = |(position, (name, hosts)): (usize, (&String, &Vec<usize>))| {
            let (servers, clients) = hosts.split_at(hosts.partition_point(|it| *it < self.servers));
            let mut nodes = Vec::from_iter(servers.iter().map(|it| format!("host{}", it + 1)));
            let percent = 100.0 * count(clients.len()) / count(self.hosts.len());
            nodes.extend((position > 0 && percent > 0.0).then(|| trimmed(percent, 4) + "%"));
            if nodes.is_empty() {
                return name.as_str().into();
            }
            table([("name", name.as_str().into()), ("nodes", nodes.into())])
        };
        let sizes = Vec::from_iter(self.zones.values().map(|it| it.len().to_string())).join(", ");
        format!(
            "\n# Measured: the zones, from `{}`. Their numbers of hosts: {sizes}.\n\
             # A zone names its servers, and its clients are a share of all hosts. All other hosts are in the first zone.\n",
            shown(key, "")
        ) + &pair("regions", Vec::from_iter(self.zones.iter().enumerate().map(region)))
    }

    fn assumed_network(&self) -> String {
        let mut text = ASSUMED_NETWORK.to_owned();
        if let [from, to, ..] = Vec::from_iter(self.zones.keys())[..] {
            text += "# If your zones are far apart, give each pair of them a link:\n# ";
            text += &pair("link", vec![link([from, to], "40ms")]);
        }
        text
    }

    fn network(&self, Latencies { hosts, are_uncertain, usual, links }: &Latencies<'_>) -> String {
        let mut text = format!(
            "\n# Measured: one-way latencies, as half of the median round trip between the coordinates of {}.\n\
             # Assumed: they never vary, and no packet is lost.\n",
            counted(*hosts, "host")
        );
        if *are_uncertain {
            text += "# Most agents rate their coordinate as more than 50 % off, so check these values with `ping`.\n";
        }
        text += &pair("network", table([("latency", format_duration(*usual).into())]));
        if self.zones.len() > 1 {
            text += "# Zones without a link here lack coordinates, and get the latency above, which is the median of the links.\n";
            let links = links.iter().map(|(ends, delay)| link(*ends, &format_duration(*delay)));
            text += &pair("link", Vec::from_iter(links));
        }
        text
    }
}

fn link([from, to]: [&str; 2], latency: &str) -> Value {
    table([("from", from.into()), ("to", to.into()), ("latency", latency.into())])
}

fn bytes(tags: &Labels) -> usize {
    tags.iter().map(|(name, value)| name.len() + value.len()).sum()
}
