//! Sends a request to another datacenter, in one hop. It needs no leader here.

use uwasa_core::time::Instant;

use super::Requests;
use super::task::{Origin, Purpose, Remote, Task, Wait, Watch};
use crate::acl::Denied;
use crate::agent::io::{CallError, ClusterError, LinkId};
use crate::agent::shared::{ELECTION_GRACE, WanLink};
use crate::rpc::Message;

impl Requests<'_> {
    pub(super) fn send_to_datacenter(&mut self, task: Box<Task>) {
        if matches!(task.origin, Origin::Own(Purpose::Lookup(_)))
            && self.shared.credential_abroad(&task.credential) != task.credential
        {
            // A local token does not travel, so the primary would answer for the anonymous one.
            return self.finish(task, Err(Denied::UnknownToken.into()));
        }
        let links = || self.shared.wan.links_to(task.request.datacenter());
        if task.is_pinned || links().next().is_none() {
            return self.finish(task, Err(ClusterError::NoPath));
        }
        let best =
            links().filter(|(_, link)| link.is_usable()).min_by_key(|(_, link)| link.preference());
        match best.map(|(id, _)| id) {
            Some(link) => self.send_wan_call(task, link),
            None if links().any(|(_, link)| link.is_expected(self.now)) => self.pause(task),
            None => self.finish(task, Err(ClusterError::Unreachable)),
        }
    }

    /// The heartbeat watches the call, so it needs no timeout of its own.
    pub(super) fn send_wan_call(&mut self, mut task: Box<Task>, link: LinkId) {
        if !self.shared.wan.links.get(&link).is_some_and(WanLink::is_usable) {
            return self.finish(task, Err(CallError::Broken.into()));
        }
        let request =
            self.shared.credential_abroad(&task.credential).wrap(task.remaining(self.now));
        self.shared.send(link, Message::Call(task.next_number(), request, false));
        let remote = Remote { link, server: 0, sent: self.now, watch: Watch::Link };
        self.park(task, Wait::Remote(remote), Instant::MAX);
    }

    /// Moves idempotent calls away from a server that has no leader, if another one has: a stale blocking query would wait
    /// there for changes that never arrive.
    pub(in crate::agent) fn leave_leaderless_server(&mut self, id: LinkId) {
        let Some(link) = self.shared.wan.links.get(&id) else { return };
        let is_cut_off =
            link.leaderless.is_some_and(|since| self.now.nanos_since(since) >= ELECTION_GRACE)
                && self.shared.wan.links_to(&link.member.datacenter).any(|(_, other)| {
                    other.is_usable()
                        && other.leaderless.is_none()
                        && other.preference() < link.preference()
                });
        if is_cut_off {
            let concerned = self
                .tasks
                .select(|task| task.waits_on(id) && task.is_idempotent() && !task.is_pinned);
            self.abandon_all(concerned, CallError::Leaderless);
        }
    }
}
