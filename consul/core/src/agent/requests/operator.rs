//! The requests with which an operator checks the servers: readiness, and the comparison of their states.

use serde_json::json;
use uwasa_core::trace::MemberStatus;

use super::Requests;
use super::task::{Task, Wait};
use crate::agent::io::Member;
use crate::agent::shared::{Leave, NotReady, is_unused};
use crate::api::{Body, Format};
use crate::rpc::{RpcRequest, RpcResponse};
use crate::server::{self, ROUND_TIMEOUT, Request};

impl Requests<'_> {
    pub(super) fn report_readiness(&mut self, task: Box<Task>, pretty: bool) {
        let runs_consul = |it: &Member| it.consul.is_some() && it.status == MemberStatus::Alive;
        let successors = self.shared.discovery.successors_of(self.shared.hello.cluster);
        let verdict = match (&self.shared.settings.server, successors) {
            (None, _) => Err(NotReady::Client),
            _ if self.shared.leave != Leave::NotBegun => Err(NotReady::Leaving),
            _ if self.shared.members.all().any(runs_consul)
                && is_unused(&self.shared.view.store) =>
            {
                Err(NotReady::AmongConsul)
            }
            (_, Some(names)) => Err(NotReady::Succeeded(names)),
            (Some(server), None) => {
                // A server without `bootstrap_expect` may be meant to stay alone. A join list speaks against that only if gossip
                // knows another server, because a single server often has the same list as its clients.
                let servers = self.shared.members.all().filter(|it| it.server_port.is_some());
                let may_be_single = !server.has_seeds || servers.count() < 2;
                let expect = server.expect.max(usize::from(may_be_single));
                self.shared.check_readiness(expect)
            }
        };
        let reason = verdict.as_ref().err().map(ToString::to_string).unwrap_or_default();
        let waiting = Vec::from_iter(self.shared.waiting_servers());
        let report = json!({"Ready": verdict.is_ok(), "Reason": reason, "Waiting": waiting});
        let report = crate::json::write(&report, pretty).into();
        let body = if verdict.is_ok() { Body::Json(report) } else { Body::Unhealthy(report) };
        self.finish(task, Ok(RpcResponse::Api(body.into()).into()));
    }

    /// Runs a state check. It may have to wait for a round that has begun before it.
    pub(super) fn verify_replicas(&mut self, mut task: Box<Task>) {
        self.shared.tell_server(server::Input::Request(task.next_number(), Request::Verify));
        self.park(task, Wait::Verdict, self.now.plus_nanos(2 * ROUND_TIMEOUT + self.shared.hold()));
    }

    pub(super) fn report_verdict(&mut self, task: Box<Task>) {
        let pretty = matches!(&*task.request, RpcRequest::Api(request) if request.pretty);
        let format = Format::new(&self.shared.datacenter, pretty);
        let body = self.shared.cluster(self.now).verdict_report(format);
        self.finish(task, Ok(RpcResponse::Api(body.into()).into()));
    }
}
