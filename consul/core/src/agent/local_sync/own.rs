//! What an agent registers of its own node: its addresses, its metadata and its network coordinate.

use std::net::IpAddr;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::SECOND;

use super::LocalSync;
use crate::agent::io::{ClusterError, NodeConflict, Output, VERSION};
use crate::agent::requests::Purpose;
use crate::agent::shared::{CHECK, Shared, Timer, alive, may_register};
use crate::entry::{Change, Coordinate, Node, Registration, Service};
use crate::rpc::RpcRequest;

/// How often this node's network coordinate is sent to the servers.
const COORDINATE_INTERVAL: u64 = 15 * SECOND;

#[derive(Default)]
pub(super) struct OwnCoordinate {
    /// The coordinate that the servers have of this node.
    stored: Option<Coordinate>,
    is_sending: bool,
}

/// The registration of this node and, on a server, the `consul` service. `whole` includes the tagged addresses.
pub(in crate::agent) fn own_registration(shared: &Shared, whole: bool) -> Change {
    let settings = &shared.settings;
    let address = settings.address.to_string();
    let tagged = |network: &str, ip: IpAddr| {
        let family = format!("{network}_ipv{}", if ip.is_ipv4() { 4 } else { 6 });
        [network.to_owned(), family].map(|tag| (tag, ip.to_string()))
    };
    let tags = [
        tagged("lan", settings.address),
        tagged("wan", settings.wan_address.unwrap_or(settings.address)),
    ];
    let mut meta = settings.node_meta.clone();
    meta.insert("consul-network-segment".to_owned(), String::new());
    let tagged_addresses = tags
        .into_iter()
        .flatten()
        .chain(settings.tagged_addresses.clone())
        .filter(|_| whole)
        .collect_tree();
    let node = Node {
        name: settings.context.node.clone(),
        id: settings.node_id.clone(),
        tagged_addresses,
        address,
        meta,
    };
    let facts = [
        ("non_voter", "false"),
        ("raft_version", "3"),
        ("serf_protocol_current", "2"),
        ("serf_protocol_max", "5"),
        ("serf_protocol_min", "1"),
        ("version", VERSION),
    ];
    let service = shared.is_server().then(|| Service {
        id: "consul".to_owned(),
        name: "consul".to_owned(),
        port: i64::from(settings.server_port),
        meta: facts
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect_tree(),
        ..Service::default()
    });
    Change::Register(Registration { node, skip_node_update: false, service, checks: vec![alive()] })
}

impl LocalSync<'_> {
    /// This node's registration, if the catalog's differs.
    ///
    /// # Errors
    /// Another live agent has this name or id; the two would overwrite each other.
    pub(super) fn own_registration_if_needed(&self) -> Result<Option<Change>, NodeConflict> {
        let (wanted, store) = (own_registration(self.shared, true), self.shared.store());
        let Change::Register(Registration { node, service, .. }) = &wanted else { return Ok(None) };
        let name = &node.name;
        let is_known = store.nodes().get(name).is_some_and(|row| row.node == *node)
            // Whether a node is alive is for the leader to say, and nobody else says it of the leader.
            && store.checks().get(name, CHECK).is_some_and(|row| !self.shared.is_leader() || row.check == alive())
            && service.as_ref().is_none_or(|service| {
                store.services().get(name, &service.id).is_some_and(|row| row.service == *service)
            });
        // A node that has left gossip must not undo its deregistration.
        if is_known || self.shared.leave.has_left_gossip() {
            return Ok(None);
        }
        may_register(&store, node, &self.shared.members, self.shared.is_leader())?;
        Ok(Some(wanted))
    }

    pub(in crate::agent) fn read_coordinate(&mut self) {
        // Each client has its own phase, or those that start together would keep writing together.
        let phase = if self.shared.is_server() {
            0
        } else {
            self.now.as_nanos().wrapping_add(self.shared.process_id)
        };
        self.shared.set_timer(Timer::Coordinate, COORDINATE_INTERVAL - phase % COORDINATE_INTERVAL);
        if !self.coordinate.is_sending {
            self.shared.emit(Output::ReadCoordinate);
        }
    }

    pub(in crate::agent) fn on_coordinate(&mut self, coordinate: Coordinate) {
        if self.coordinate.stored.as_ref() != Some(&coordinate) {
            self.coordinate.is_sending = true;
            let change = Change::Coordinates(vec![(
                self.shared.settings.context.node.clone(),
                coordinate.clone(),
            )]);
            self.requests().submit_own(Purpose::Coordinate(coordinate), RpcRequest::Apply(change));
        }
    }

    pub(in crate::agent) fn on_coordinate_sent(
        &mut self,
        sent: Coordinate,
        result: Result<(), ClusterError>,
    ) {
        self.coordinate.is_sending = false;
        match result {
            Ok(()) => self.coordinate.stored = Some(sent),
            // Anti-entropy reports it.
            Err(ClusterError::Denied(_)) => {}
            Err(error) => {
                tracing::warn!(target: "agent", "the catalog lags behind the members: {error}")
            }
        }
    }
}
