//! Who belongs in which gossip pool. The pools share one key, so a join with the wrong address would merge them.

use std::net::IpAddr;

use thiserror::Error;
use uwasa_core::tags::Tags;

use crate::doctor::build_tag;

/// What an agent says about itself in its gossip tags.
pub struct Announcement<'a> {
    /// Its datacenter.
    pub datacenter: &'a str,
    /// Its node id.
    pub node_id: &'a str,
    /// The version of Consul whose API it has.
    pub version: &'a str,
    /// The number of its release.
    pub release: &'a str,
    /// `None` for a client.
    pub server: Option<ServerAnnouncement>,
}

/// What only a server says.
pub struct ServerAnnouncement {
    /// How many servers must meet before they bootstrap.
    pub bootstrap_expect: usize,
    /// Its server port.
    pub port: u16,
    /// Its port in the WAN pool.
    pub wan_port: u16,
    /// Its address in the WAN pool, if that is another than in this pool.
    pub wan_address: Option<IpAddr>,
}

/// The gossip tags of an agent, real or simulated.
#[must_use]
pub fn tags(agent: &Announcement<'_>) -> Tags {
    let build = build_tag(agent.version, agent.release);
    let mut tags = Tags::from_iter([
        ("role", if agent.server.is_some() { "consul" } else { "node" }),
        ("dc", agent.datacenter),
        ("id", agent.node_id),
        ("build", &build),
        ("vsn", "2"),
        ("vsn_min", "2"),
        ("vsn_max", "3"),
    ]);
    let Some(server) = &agent.server else { return tags };
    if server.bootstrap_expect > 1 {
        tags.insert("expect", &server.bootstrap_expect.to_string());
    }
    for (name, value) in
        [("port", server.port), ("raft_vsn", 3), ("wan_join_port", server.wan_port)]
    {
        tags.insert(name, &value.to_string());
    }
    if let Some(address) = server.wan_address {
        tags.insert("wan_addr", &address.to_string());
    }
    tags
}

/// Why a member is refused.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum WrongPool {
    /// It belongs to the LAN pool of another datacenter.
    #[error("Member '{name}' part of wrong datacenter '{datacenter}'")]
    Datacenter {
        /// Its name.
        name: String,
        /// Its datacenter.
        datacenter: String,
    },
    /// It belongs to the WAN pool.
    #[error("Member '{0}' is in the WAN pool: join its LAN port, or use -wan")]
    Wan(String),
    /// It belongs to a LAN pool.
    #[error("Member '{0}' is not a server")]
    Lan(String),
}

/// Whether this is the identity of a server in the WAN pool: `NODE.DATACENTER`.
fn is_wan_identity(name: &str, tags: &Tags) -> bool {
    let node = tags.get("dc").and_then(|datacenter| name.strip_suffix(datacenter));
    tags.get("role") == Some("consul") && node.is_some_and(|node| node.ends_with('.'))
}

/// Whether a member is a server of HashiCorp's Consul. Those have tags that Uwasa's never had.
#[must_use]
pub fn is_consul_server(tags: &Tags) -> bool {
    tags.get("role") == Some("consul")
        && ["acls", "segment"].iter().any(|name| tags.get(name).is_some())
}

/// Checks a member of the LAN pool of `datacenter`. One without the tag `dc`, such as a Serf agent, is admitted.
///
/// # Errors
/// It belongs to another pool.
pub fn admit_to_lan(datacenter: &str, name: &str, port: u16, tags: &Tags) -> Result<(), WrongPool> {
    if let Some(its) = tags.get("dc").filter(|its| *its != datacenter) {
        return Err(WrongPool::Datacenter { name: name.to_owned(), datacenter: its.to_owned() });
    }
    // A node name may end like a WAN name. If both pools use one port on two addresses, only LAN tags have `wan_addr`.
    let is_wan = is_wan_identity(name, tags)
        && tags.get("wan_join_port").is_some_and(|wan| wan.parse() == Ok(port))
        && tags.get("wan_addr").is_none();
    if is_wan { Err(WrongPool::Wan(name.to_owned())) } else { Ok(()) }
}

/// Checks a member of the WAN pool.
///
/// # Errors
/// It belongs to a LAN pool.
pub fn admit_to_wan(name: &str, tags: &Tags) -> Result<(), WrongPool> {
    if is_wan_identity(name, tags) { Ok(()) } else { Err(WrongPool::Lan(name.to_owned())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_of_consul_is_known_by_its_tags() {
        let tags = |role, more| Tags::from_iter([("role", role), (more, "")]);
        let kinds = [
            tags("consul", "segment"),
            tags("consul", "acls"),
            tags("consul", "port"),
            tags("node", "segment"),
        ];
        assert_eq!(kinds.each_ref().map(is_consul_server), [true, true, false, false]);
    }

    #[test]
    fn each_pool_admits_only_its_own_members() {
        let tags =
            |role| Tags::from_iter([("role", role), ("dc", "dc1"), ("wan_join_port", "8302")]);
        let (server, client) = (tags("consul"), tags("node"));
        assert_eq!(admit_to_lan("dc1", "a", 8301, &server), Ok(()));
        assert_eq!(admit_to_lan("dc1", "a.dc1", 8301, &server), Ok(()), "a name with a dot");
        assert_eq!(admit_to_lan("dc1", "serf", 7946, &Tags::new()), Ok(()));
        assert_eq!(
            admit_to_lan("dc1", "a.dc1", 8302, &server),
            Err(WrongPool::Wan("a.dc1".into()))
        );
        let refusal = admit_to_lan("dc2", "a", 8301, &client).unwrap_err();
        assert_eq!(refusal.to_string(), "Member 'a' part of wrong datacenter 'dc1'");
        assert_eq!(admit_to_wan("a.b.dc1", &server), Ok(()));
        for (name, tags) in [("a", &server), ("adc1", &server), ("a.dc1", &client)] {
            assert_eq!(admit_to_wan(name, tags), Err(WrongPool::Lan(name.into())));
        }
    }
}
