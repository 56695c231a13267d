//! The members of the LAN and WAN pools, as a driver reports them to the agent.

use std::net::{IpAddr, SocketAddr};

use uwasa_core::tags::Tags;
use uwasa_core::trace::MemberStatus;

use crate::agent::pools;
use crate::entry::{Peer, folded};

/// What the gossip tags of one of Consul's servers say. Its port has no greeting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ConsulServer {
    /// Major, minor and patch; 0 where the tag cannot be read.
    pub version: [u16; 3],
    pub has_acls: bool,
}

impl ConsulServer {
    /// `None` for any other member.
    #[must_use]
    pub fn of(tags: &Tags) -> Option<Self> {
        let mut numbers =
            tags.get("build").unwrap_or_default().split(|it: char| !it.is_ascii_digit());
        pools::is_consul_server(tags).then(|| Self {
            version: [(); 3].map(|()| numbers.next().and_then(|it| it.parse().ok()).unwrap_or(0)),
            has_acls: tags.get("acls") != Some("0"),
        })
    }
}

/// A member of the gossip pool of this datacenter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    pub(in crate::agent) name: String,
    pub(in crate::agent) folded_name: String,
    pub(in crate::agent) address: IpAddr,
    pub(in crate::agent) status: MemberStatus,
    pub(in crate::agent) node_id: String,
    pub(in crate::agent) server_port: Option<u16>,
    /// Where a server takes joins of the WAN pool.
    pub(in crate::agent) wan_addr: Option<SocketAddr>,
    pub(in crate::agent) consul: Option<ConsulServer>,
}

impl Member {
    /// `server_port` is that of a server, and `None` for a client.
    #[must_use]
    pub fn new(
        name: &str,
        address: IpAddr,
        status: MemberStatus,
        node_id: &str,
        server_port: Option<u16>,
    ) -> Self {
        let (name, folded_name, node_id) = (name.to_owned(), folded(name), node_id.to_owned());
        Self {
            name,
            folded_name,
            address,
            status,
            node_id,
            server_port,
            wan_addr: None,
            consul: None,
        }
    }

    /// The same server with its address in the WAN pool.
    #[must_use]
    pub fn with_wan_addr(self, addr: SocketAddr) -> Self {
        Self { wan_addr: Some(addr), ..self }
    }

    /// The same server, which may be one of Consul's. Only clients use those.
    #[must_use]
    pub fn with_consul(self, consul: Option<ConsulServer>) -> Self {
        Self { consul, ..self }
    }

    /// Whether this is a client agent on the node of that server.
    pub(in crate::agent) fn is_client_in_place_of(&self, peer: &Peer) -> bool {
        let has_id = self.status == MemberStatus::Alive && self.node_id == peer.node_id;
        self.server_port.is_none() && (self.name == peer.name || has_id)
    }

    pub(in crate::agent) fn is_gone(&self) -> bool {
        matches!(self.status, MemberStatus::Failed | MemberStatus::Left)
    }

    pub(in crate::agent) fn server_addr(&self) -> Option<SocketAddr> {
        self.server_port.map(|port| SocketAddr::new(self.address, port))
    }
}

/// A server in the WAN pool.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WanMember {
    pub(in crate::agent) name: String,
    pub(in crate::agent) datacenter: String,
    pub(in crate::agent) gossip: SocketAddr,
    server_port: u16,
    pub(in crate::agent) status: MemberStatus,
}

impl WanMember {
    /// `name` and `gossip` are its name and address in the WAN pool. Its server port is at the same IP address.
    #[must_use]
    pub fn new(
        name: &str,
        datacenter: &str,
        gossip: SocketAddr,
        server_port: u16,
        status: MemberStatus,
    ) -> Self {
        Self {
            name: name.to_owned(),
            datacenter: datacenter.to_owned(),
            gossip,
            server_port,
            status,
        }
    }

    pub(in crate::agent) fn server_addr(&self) -> SocketAddr {
        SocketAddr::new(self.gossip.ip(), self.server_port)
    }
}

/// What a server knows of a datacenter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Datacenter {
    /// Its name.
    pub name: String,
    /// One of its servers is alive in the WAN pool.
    pub gossips: bool,
}
