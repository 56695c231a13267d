//! A graceful leave. A leader transfers leadership first, and a server waits for its removal from the Raft configuration:
//! a departed voter would count against the quorum.

use uwasa_core::time::{MILLISECOND, SECOND};

use super::Membership;
use crate::agent::io::{ClusterError, Output, Response};
use crate::agent::requests::Purpose;
use crate::agent::shared::{Leave, Timer};
use crate::rpc::RpcRequest;
use crate::{api, server};

const TRANSFER_TIMEOUT: u64 = 3 * SECOND;
/// The cluster ends with its last voter, so that waits longer. Kubernetes allows 30 s for the whole leave.
const PROMOTION_TIMEOUT: u64 = 15 * SECOND;
const REMOVAL_TIMEOUT: u64 = 5 * SECOND;
/// The pause between two reads of the Raft configuration.
const POLL_INTERVAL: u64 = 100 * MILLISECOND;

impl Membership<'_> {
    pub(in crate::agent) fn begin_leave(&mut self) {
        if self.shared.leave != Leave::NotBegun {
            return;
        }
        self.shared.leave = Leave::Transferring;
        let is_last = self.shared.view.status.servers.voters().count() == 1;
        self.shared
            .set_timer(Timer::Leave, if is_last { PROMOTION_TIMEOUT } else { TRANSFER_TIMEOUT });
        self.shared.tell_server(server::Input::Leave);
        self.review_leave();
    }

    /// Whether this server leads, and another one may take over.
    fn must_hand_over(&self) -> bool {
        let status = &self.shared.view.status;
        let mut others = status.servers.all().filter(|(id, _)| *id != status.id);
        self.shared.is_leader()
            && others.any(|(_, peer)| self.shared.discovery.is_alive(&peer.name))
    }

    pub(in crate::agent) fn review_leave(&mut self) {
        if !self.must_hand_over() {
            self.leave_gossip();
        }
    }

    fn leave_gossip(&mut self) {
        if self.shared.leave == Leave::Transferring {
            self.shared.leave = Leave::LeavingGossip;
            self.shared.timers.clear(Timer::Leave);
            self.shared.emit(Output::LeaveGossip);
        }
    }

    pub(in crate::agent) fn on_gossip_left(&mut self) {
        if self.shared.leave == Leave::LeavingGossip {
            self.shared.leave = Leave::AwaitingRemoval;
            self.shared.set_timer(Timer::Leave, REMOVAL_TIMEOUT);
            self.poll_removal();
        }
    }

    fn poll_removal(&mut self) {
        if !self.shared.is_server() || self.shared.is_leader() && !self.must_hand_over() {
            return self.end_leave();
        }
        let operation = api::Operation::Operator(api::Operator::Configuration { stale: false });
        self.requests().submit_own(Purpose::Removal, RpcRequest::Api(api::Request::new(operation)));
    }

    pub(in crate::agent) fn on_configuration(&mut self, result: Result<Response, ClusterError>) {
        let reply = result.ok().and_then(|response| response.render().into_reply());
        if reply.is_none_or(|reply| {
            api::lists_server(&reply, &self.shared.settings.node_id) == Some(false)
        }) {
            self.end_leave();
        } else if self.shared.leave == Leave::AwaitingRemoval {
            self.shared.set_timer(Timer::PollRemoval, POLL_INTERVAL);
        }
    }

    pub(in crate::agent) fn on_leave_timeout(&mut self, timer: Timer) {
        match self.shared.leave {
            Leave::AwaitingRemoval if timer == Timer::PollRemoval => self.poll_removal(),
            Leave::AwaitingRemoval => self.end_leave(),
            _ => self.leave_gossip(),
        }
    }

    fn end_leave(&mut self) {
        if self.shared.leave == Leave::AwaitingRemoval {
            self.shared.leave = Leave::Left;
            self.shared.emit(Output::Left);
        }
    }
}
