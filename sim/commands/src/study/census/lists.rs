//! The JSON in which `serf` and `consul`, ours and HashiCorp's, list their members, nodes and coordinates.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use uwasa_core::coordinate::{Coordinate, DIMENSIONS};

/// The tags of a member, or the metadata of a node.
pub(super) type Labels = BTreeMap<String, String>;

/// Consul's API gives the status as a number, in this order.
const STATUSES: [&str; 5] = ["none", "alive", "leaving", "left", "failed"];

/// Serf writes the keys in lower case, and Consul with a capital.
#[derive(Deserialize)]
pub(super) struct Member {
    #[serde(alias = "Name")]
    pub(super) name: String,
    #[serde(alias = "Addr", default)]
    addr: String,
    #[serde(alias = "Tags")]
    pub(super) tags: Option<Labels>,
    #[serde(alias = "Status")]
    status: Value,
}

impl Member {
    fn tag(&self, name: &str) -> Option<&str> {
        self.tags.as_ref()?.get(name).map(String::as_str)
    }

    fn status(&self) -> Option<&'static str> {
        let is_named =
            |(number, word): &(u64, &str)| self.status == *number || self.status == *word;
        (0..).zip(STATUSES).find(is_named).map(|(_, word)| word)
    }

    /// A `serf` agent may have the role `consul` too, for example to find Consul's hosts.
    fn is_consul(&self) -> bool {
        matches!(self.tag("role"), Some("consul" | "node"))
            && self.tag("dc").is_some()
            && (self.status.is_number() || self.tag("vsn").is_some())
    }

    /// A server without a vote does not count towards the quorum, so it is simulated as a client.
    pub(super) fn is_server(&self) -> bool {
        self.is_consul()
            && self.tag("role") == Some("consul")
            && ["nonvoter", "read_replica"].iter().all(|it| self.tag(it) != Some("1"))
    }

    /// The address without its port.
    pub(super) fn ip(&self) -> String {
        self.addr
            .parse::<std::net::SocketAddr>()
            .map_or(self.addr.clone(), |it| it.ip().to_string())
    }
}

pub(crate) struct Members(Vec<Member>);

impl Members {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        const REMEDY: &str = "save `serf members -format=json`, or Consul's /v1/agent/members";
        let all: Vec<Member> = entries(text, "members", REMEDY)?;
        let mut names = BTreeSet::new();
        for (number, member @ Member { name, status, .. }) in (1..).zip(&all) {
            if member.status().is_none() {
                return Err(format!("member {number} has the unknown status {status}: {REMEDY}"));
            }
            if !names.insert(name) {
                return Err(format!("`{name}` is listed twice: give the list of one agent"));
            }
        }
        Ok(Self(all))
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn servers(&self) -> usize {
        self.0.iter().filter(|it| it.is_server()).count()
    }

    pub(super) fn are_consul(&self) -> bool {
        self.0.iter().any(Member::is_consul)
    }

    /// The members that are alive, if they are one cluster that can be simulated.
    pub(super) fn live(&self) -> Result<Vec<&Member>, String> {
        let live = Vec::from_iter(self.0.iter().filter(|it| it.status() == Some("alive")));
        // In the WAN pool, each name ends in the datacenter of its server.
        let is_wan = |it: &&Member| {
            it.is_server() && it.tag("dc").is_some_and(|dc| it.name.ends_with(&format!(".{dc}")))
        };
        let problem = if self.0.is_empty() {
            "the list is empty: save it without a filter, and for Consul with a token that may read all nodes"
        } else if live.is_empty() {
            "no member is alive: save the list from a running agent, without a filter"
        } else if live.iter().all(is_wan) {
            "this is the WAN pool, which has only servers: save the members of one datacenter, without `wan`"
        } else if self.are_consul() && !live.iter().any(|it| it.is_server()) {
            "these are consul agents, but no server is alive: save the list while the servers run, and with a token that may read all nodes"
        } else {
            return Ok(live);
        };
        Err(problem.into())
    }
}

/// The metadata of Consul's nodes, by their names.
pub(crate) struct Catalog(BTreeMap<String, Labels>);

impl Catalog {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Node {
            node: String,
            // Without `deserialize_with`, a list of coordinates would pass for nodes that have no metadata.
            #[serde(deserialize_with = "Option::deserialize")]
            meta: Option<Labels>,
        }
        let nodes: Vec<Node> = entries(text, "nodes", "save Consul's /v1/catalog/nodes")?;
        let mut all = BTreeMap::new();
        all.extend(nodes.into_iter().filter_map(|it| Some((it.node, it.meta?))));
        Ok(Self(all))
    }

    pub(super) fn meta(&self, node: &str) -> Option<&Labels> {
        self.0.get(node)
    }
}

/// The network coordinates of Consul's nodes, by their names.
pub(crate) struct Coordinates(BTreeMap<String, Coordinate>);

impl Coordinates {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Node {
            node: String,
            coord: Place,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Place {
            vec: [f64; DIMENSIONS],
            error: f64,
            adjustment: f64,
            height: f64,
        }
        let nodes: Vec<Node> = entries(text, "coordinates", "save Consul's /v1/coordinate/nodes")?;
        let mut all = BTreeMap::new();
        for Node { node, coord: Place { vec, error, adjustment, height } } in nodes {
            // A node that has not measured anything yet is still at the origin.
            if vec != Coordinate::ORIGIN.vec {
                all.insert(node, Coordinate { vec, error, adjustment, height });
            }
        }
        Ok(Self(all))
    }

    pub(super) fn of(&self, node: &str) -> Option<&Coordinate> {
        self.0.get(node)
    }
}

/// The entries of a list that is the whole text, or stands under the key `noun`. Go writes an empty list as `null`.
fn entries<T: DeserializeOwned>(text: &str, noun: &str, remedy: &str) -> Result<Vec<T>, String> {
    let whole: Value =
        serde_json::from_str(text).map_err(|error| format!("is not JSON ({error}): {remedy}"))?;
    let is_list = |(key, _): &(&String, _)| key.eq_ignore_ascii_case(noun);
    let list = whole.as_object().and_then(|it| it.iter().find(is_list)).map_or(&whole, |it| it.1);
    if !list.is_array() && !list.is_null() {
        return Err(format!("is not a list of {noun}: {remedy}"));
    }
    let entry = |(number, value): (usize, &Value)| {
        T::deserialize(value)
            .map_err(|error| format!("is not a list of {noun} (entry {number}: {error}): {remedy}"))
    };
    (1..).zip(list.as_array().into_iter().flatten()).map(entry).collect()
}
