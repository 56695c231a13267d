//! Automatic rejoins: passes the seeds to the node, and tells the operator whom it dials and whom it does not join.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use tokio::sync::oneshot;
use uwasa_core::collections::CollectTree as _;
use uwasa_core::io::{Control, Input, OpId};
use uwasa_core::pool::NodeId;

use super::requests::Pending;
use super::{Driver, Flow, JoinAnswer};

impl Driver {
    pub(super) fn rejoin_seeds(
        &mut self,
        seeds: &[SocketAddr],
        replay: bool,
        reply: oneshot::Sender<JoinAnswer>,
    ) -> Flow {
        self.ops += 1;
        self.pending.insert(self.ops, Pending::Join(reply));
        let op = OpId(self.ops);
        self.feed(Input::Control(Control::RejoinSeeds { op, seeds, replay }))
    }

    /// Why the node dials each address that no member has.
    pub(super) fn dialing(&self) -> BTreeMap<SocketAddr, String> {
        let mut reasons = BTreeMap::<SocketAddr, Vec<String>>::new();
        for (former, addr) in self.node.dialing() {
            let reason = former.map_or_else(
                || "seed".to_owned(),
                |id| format!("reaped member {}", self.pool.name(id)),
            );
            reasons.entry(addr).or_default().push(reason);
        }
        reasons.into_iter().map(|(addr, reasons)| (addr, reasons.join(", "))).collect_tree()
    }

    pub(super) fn warn_of_stranger(&self, addr: SocketAddr, former: Option<NodeId>) {
        let whose = former.map_or_else(
            || "a seed or a member of the snapshot".to_owned(),
            |id| format!("the former address of '{}'", self.pool.name(id)),
        );
        tracing::warn!(
            target: "serf",
            address = %addr,
            "Not joining {addr}, {whose}: nothing shows that the agent there belongs to this cluster. \
             If it does, run the command: join {addr}"
        );
    }
}
