//! A graceful leave. A leader transfers leadership first, and a server waits for its removal from the Raft configuration:
//! a departed voter would count against the quorum.

use uwasa_core::time::{MILLISECOND, SECOND};

use super::task::Purpose;
use super::timers::Timer;
use super::{Agent, ClusterError, Output, Response};
use crate::api;
use crate::rpc::{RpcRequest, Tunnelled};
use crate::server;

const TRANSFER_TIMEOUT: u64 = 3 * SECOND;
/// The cluster ends with its last voter, so that waits longer. Kubernetes allows 30 s for the whole leave.
const PROMOTION_TIMEOUT: u64 = 15 * SECOND;
const REMOVAL_TIMEOUT: u64 = 5 * SECOND;
/// The pause between two reads of the Raft configuration.
const POLL_INTERVAL: u64 = 100 * MILLISECOND;

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Leave {
    #[default]
    NotBegun,
    Transferring,
    LeavingGossip,
    AwaitingRemoval,
    Left,
}

impl Leave {
    pub(super) fn has_left_gossip(self) -> bool {
        !matches!(self, Self::NotBegun | Self::Transferring)
    }
}

impl Agent {
    pub(super) fn begin_leave(&mut self) {
        if self.leave != Leave::NotBegun {
            return;
        }
        self.leave = Leave::Transferring;
        let is_last = self.view.status.servers.voters().count() == 1;
        self.set_timer(Timer::Leave, if is_last { PROMOTION_TIMEOUT } else { TRANSFER_TIMEOUT });
        self.tell_server(server::Input::Leave);
        self.review_leave();
    }

    /// Whether this server leads, and another one may take over.
    fn must_hand_over(&self) -> bool {
        let status = &self.view.status;
        let mut others = status.servers.all().filter(|(id, _)| *id != status.id);
        self.is_leader() && others.any(|(_, peer)| self.discovery.is_alive(&peer.name))
    }

    pub(super) fn review_leave(&mut self) {
        if !self.must_hand_over() {
            self.leave_gossip();
        }
    }

    fn leave_gossip(&mut self) {
        if self.leave == Leave::Transferring {
            self.leave = Leave::LeavingGossip;
            self.timers.clear(Timer::Leave);
            self.outputs.push_back(Output::LeaveGossip);
        }
    }

    pub(super) fn on_gossip_left(&mut self) {
        if self.leave == Leave::LeavingGossip {
            self.leave = Leave::AwaitingRemoval;
            self.set_timer(Timer::Leave, REMOVAL_TIMEOUT);
            self.poll_removal();
        }
    }

    fn poll_removal(&mut self) {
        if !self.is_server() || self.is_leader() && !self.must_hand_over() {
            return self.end_leave();
        }
        // Raw, because a leader of any version answers that.
        let request = Tunnelled::get("/v1/operator/raft/configuration", &self.settings.context);
        self.submit_own(Purpose::Removal, RpcRequest::Http(request));
    }

    pub(super) fn on_configuration(&mut self, result: Result<Response, ClusterError>) {
        let reply = result.ok().and_then(|response| response.render().into_reply());
        if reply
            .is_none_or(|reply| api::lists_server(&reply, &self.settings.node_id) == Some(false))
        {
            self.end_leave();
        } else if self.leave == Leave::AwaitingRemoval {
            self.set_timer(Timer::PollRemoval, POLL_INTERVAL);
        }
    }

    pub(super) fn on_leave_timeout(&mut self, timer: Timer) {
        match self.leave {
            Leave::AwaitingRemoval if timer == Timer::PollRemoval => self.poll_removal(),
            Leave::AwaitingRemoval => self.end_leave(),
            _ => self.leave_gossip(),
        }
    }

    fn end_leave(&mut self) {
        if self.leave == Leave::AwaitingRemoval {
            self.leave = Leave::Left;
            self.outputs.push_back(Output::Left);
        }
    }
}
