//! `consul operator claim-clients` at an agent: a server previews and makes a [`Claim`], and a waiting client acts on it.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::task::Task;
use super::{Agent, Claim, ClaimError, MemberStatus};
use crate::api;
use crate::replica::ClusterId;
use crate::rpc::RpcResponse;

impl Agent {
    /// A new claim for the cluster of this server. The driver fires its events, and the server stores nothing.
    ///
    /// # Errors
    /// [`ClaimError`].
    #[doc(hidden)]
    pub fn new_claim(&mut self) -> Result<Claim, ClaimError> {
        let cluster = self.claiming_cluster()?;
        Ok(Claim::new(self.new_id(), Some(cluster)))
    }

    fn claiming_cluster(&self) -> Result<ClusterId, ClaimError> {
        if !self.is_server() {
            return Err(ClaimError::Client);
        }
        self.hello.cluster.ok_or(ClaimError::NoCluster)
    }

    /// Whether this is a client that waits although it finds a cluster, so that a claim would release it.
    #[doc(hidden)]
    #[must_use]
    pub const fn waits_for_cluster(&self) -> bool {
        self.discovery.chooser.is_waiting()
    }

    /// On a client: the id of the last cluster that has served or claimed it, unless that is Consul's.
    #[doc(hidden)]
    #[must_use]
    pub fn own_cluster(&self) -> Option<ClusterId> {
        self.discovery.chooser.memory.own?.id()
    }

    pub(super) fn on_claim(&mut self, payload: &[u8]) {
        let Some(claim) = Claim::decode(payload) else {
            tracing::warn!(target: "agent", "the event of consul operator claim-clients cannot be read: it is ignored");
            return;
        };
        let before = self.discovery.chooser.memory.own;
        if self.discovery.chooser.on_claim(claim, self.now) {
            self.remember_choice(before);
            self.review_cluster();
        }
    }

    /// Begins to find the clients that a claim may capture. Each server knows only its own clients, so all are asked.
    pub(super) fn preview_claim(&mut self, task: Box<Task>) {
        match self.claiming_cluster() {
            Ok(_) => self.report_load(task),
            Err(error) => {
                let refusal = api::Error::Invalid(error.to_string());
                self.finish(task, Ok(RpcResponse::Api(refusal.into()).into()));
            }
        }
    }

    /// The names of the clients that use this server.
    pub(super) fn connected_clients(&self) -> BTreeSet<String> {
        let callers = self.links.accepted.values();
        let clients = callers.filter(|it| it.has_called && it.server == 0 && it.foreign.is_none());
        clients.map(|it| it.name.clone()).collect()
    }

    /// The result of [`Self::preview_claim`], from the clients of all servers except the `missing` ones.
    pub(super) fn claim_preview(&self, connected: &BTreeSet<String>, missing: &[String]) -> Value {
        let alive = self.members.all().filter(|it| it.status == MemberStatus::Alive);
        let clients = alive.filter(|it| it.server_addr().is_none() && it.consul.is_none());
        let unconnected = clients.map(|it| &it.name).filter(|name| !connected.contains(*name));
        json!({"Unconnected": Vec::from_iter(unconnected), "MissingServers": missing})
    }
}
