//! The members that gossip reports. A server keeps all of them; a client keeps the servers, and its own rivals.

mod nodes;
mod own;
mod reconcile;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::SECOND;

use super::timers::Timer;
use super::{Agent, ConsulServer, MemberStatus, Output, Settings};
use crate::entry::{Coordinate, Peer, folded};
use reconcile::Reconciler;

/// How often all members are read, which makes up for a lost event.
const SCAN_INTERVAL: u64 = 60 * SECOND;
/// Gossip reports no event when a leaving member turns out to be alive. While one is leaving, scans begin after this time,
/// which then doubles.
const FIRST_SCAN: u64 = SECOND / 2;
/// The longest pause while a server is leaving: until a scan shows it alive, it has no vote and no clients.
const SERVER_SCAN_MAX: u64 = 4 * SECOND;

/// A member of the gossip pool of this datacenter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    pub(super) name: String,
    folded_name: String,
    address: IpAddr,
    pub(super) status: MemberStatus,
    pub(super) node_id: String,
    server_port: Option<u16>,
    /// Where a server takes joins of the WAN pool.
    pub(super) wan_addr: Option<SocketAddr>,
    pub(super) consul: Option<ConsulServer>,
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
    #[doc(hidden)]
    #[must_use]
    pub fn with_consul(self, consul: Option<ConsulServer>) -> Self {
        Self { consul, ..self }
    }

    /// Whether this is a client agent on the node of that server.
    pub(super) fn is_client_in_place_of(&self, peer: &Peer) -> bool {
        let has_id = self.status == MemberStatus::Alive && self.node_id == peer.node_id;
        self.server_port.is_none() && (self.name == peer.name || has_id)
    }

    fn is_gone(&self) -> bool {
        matches!(self.status, MemberStatus::Failed | MemberStatus::Left)
    }

    pub(super) fn server_addr(&self) -> Option<SocketAddr> {
        self.server_port.map(|port| SocketAddr::new(self.address, port))
    }
}

pub(super) struct Members {
    by_name: BTreeMap<String, Arc<Member>>,
    /// On a client: its folded name and its id.
    own: Option<(String, String)>,
    /// Whether the agent's periodic work has begun.
    pub(super) is_started: bool,
    scan_interval: u64,
    reconciler: Reconciler,
    /// The coordinate that the servers have of this node, and whether a new one is under way.
    coordinate: Option<Coordinate>,
    is_sending_coordinate: bool,
}

impl Members {
    pub(super) fn new(settings: &Settings) -> Self {
        let own = (folded(&settings.context.node), settings.node_id.clone());
        Self {
            by_name: BTreeMap::new(),
            own: settings.server.is_none().then_some(own),
            is_started: false,
            scan_interval: FIRST_SCAN,
            reconciler: Reconciler::default(),
            coordinate: None,
            is_sending_coordinate: false,
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Member> {
        self.by_name.values().map(Arc::as_ref)
    }

    pub(super) fn get(&self, name: &str) -> Option<&Member> {
        self.by_name.get(name).map(Arc::as_ref)
    }

    fn matters(&self, member: &Member) -> bool {
        member.server_port.is_some()
            || self
                .own
                .as_ref()
                .is_none_or(|(name, id)| *name == member.folded_name || *id == member.node_id)
    }
}

impl Agent {
    pub(super) fn on_member(&mut self, member: Arc<Member>) {
        self.views.set_failed(&member.folded_name, member.is_gone());
        let is_server = member.server_port.is_some()
            || self.view.status.servers.all().any(|(_, peer)| member.is_client_in_place_of(peer));
        let before = if self.members.matters(&member) {
            if member.status == MemberStatus::Leaving {
                self.members.scan_interval = FIRST_SCAN;
                self.timers.advance(Timer::ScanMembers, self.now.plus_nanos(FIRST_SCAN));
            }
            self.members.by_name.insert(member.name.clone(), member)
        } else {
            self.members.by_name.remove(&member.name)
        };
        if is_server || before.is_some_and(|before| before.server_port.is_some()) {
            self.discover();
        }
        self.request_reconcile();
    }

    pub(super) fn on_members(&mut self, members: Vec<Arc<Member>>) {
        self.views.replace_failed(
            members
                .iter()
                .filter(|it| it.is_gone())
                .map(|it| it.folded_name.clone())
                .collect_tree(),
        );
        let kept = members.into_iter().filter(|member| self.members.matters(member));
        self.members.by_name = kept.map(|member| (member.name.clone(), member)).collect_tree();
        let leaving = self.members.all().filter(|member| member.status == MemberStatus::Leaving);
        let pause_max = leaving
            .map(|it| if it.server_port.is_some() { SERVER_SCAN_MAX } else { SCAN_INTERVAL })
            .min();
        let interval = &mut self.members.scan_interval;
        *interval = pause_max.map_or(FIRST_SCAN, |max| max.min(2 * *interval));
        let pause = if pause_max.is_some() { *interval } else { SCAN_INTERVAL };
        self.set_timer(Timer::ScanMembers, pause);
        self.discover();
        self.request_reconcile();
    }

    pub(super) fn scan_members(&mut self) {
        self.outputs.push_back(Output::ReadMembers);
    }

    pub(super) fn on_reaped(&mut self, name: String) {
        self.views.set_failed(&folded(&name), false);
        if self.members.by_name.remove(&name).is_some_and(|gone| gone.server_port.is_some()) {
            self.discover();
        }
        self.forget([name]);
    }
}
