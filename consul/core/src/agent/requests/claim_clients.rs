//! The preview of `consul operator claim-clients`: the clients that a claim may capture.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use uwasa_core::trace::MemberStatus;

use super::Requests;
use super::task::Task;
use crate::api;
use crate::rpc::RpcResponse;

impl Requests<'_> {
    /// Begins to find the clients that a claim may capture. Each server knows only its own clients, so all are asked.
    pub(super) fn preview_claim(&mut self, task: Box<Task>) {
        match self.shared.claiming_cluster() {
            Ok(_) => self.report_load(task),
            Err(error) => {
                let refusal = api::Error::Invalid(error.to_string());
                self.finish(task, Ok(RpcResponse::Api(refusal.into()).into()));
            }
        }
    }

    /// The result of [`Self::preview_claim`], from the clients of all servers except the `missing` ones.
    pub(super) fn claim_preview(&self, connected: &BTreeSet<String>, missing: &[String]) -> Value {
        let alive = self.shared.members.all().filter(|it| it.status == MemberStatus::Alive);
        let clients = alive.filter(|it| it.server_addr().is_none() && it.consul.is_none());
        let unconnected = clients.map(|it| &it.name).filter(|name| !connected.contains(*name));
        json!({"Unconnected": Vec::from_iter(unconnected), "MissingServers": missing})
    }
}
