//! Servers send each other their reports, so that each can judge the servers of its datacenter without a gossip query.
//!
//! A server sends its report to the servers that have dialled it. A report is therefore valid as long as the link that brought it.

use std::net::SocketAddr;
use std::sync::Arc;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::{Instant, SECOND};

use super::{Shared, Timer};
use crate::agent::io::{LinkId, Member, Output};
use crate::doctor::{self, HostFacts, Report, Survey, Trial};
use crate::rpc::Message;

/// How often a server looks whether its report has changed. It also looks whenever one of its links opens or closes.
const REVIEW_INTERVAL: u64 = SECOND;
/// An unchanged report is repeated at this interval, because either server's clock may have been set since.
const REPEAT_INTERVAL: u64 = 20 * SECOND;

#[derive(Default)]
pub(super) struct Exchange {
    host: HostFacts,
    /// The last report that all connected servers were sent, and when.
    sent: Option<(Instant, Arc<Report>)>,
}

impl Shared {
    pub(in crate::agent) fn note_host_facts(&mut self, host: HostFacts) {
        self.exchange.host = host;
        self.share_report();
    }

    fn current_report(&self, now: Instant) -> Report {
        let mut report = self.report(self.exchange.host.clone(), now);
        // The other trials run only during an examination, and would make the gauge flicker with it.
        report.failures.retain(|it| it.trial == Trial::Commit);
        report.is_trying = false;
        report
    }

    /// On a server: sends the report to the other servers, unless they have it.
    pub(in crate::agent) fn share_report(&mut self) {
        if !self.is_server() {
            return;
        }
        self.set_timer(Timer::Report, REVIEW_INTERVAL);
        self.troubles.forget_old_failures(self.now);
        self.log_stall();
        let report = self.current_report(self.now);
        let is_known = self.exchange.sent.as_ref().is_some_and(|(at, sent)| {
            self.now.nanos_since(*at) < REPEAT_INTERVAL
                && **sent == Report { time: sent.time, ..report.clone() }
        });
        if !is_known {
            let report = Arc::new(report);
            let servers = self.links.accepted.iter().filter(|(_, caller)| caller.server != 0);
            self.outputs.extend(
                servers.map(|(link, _)| Output::Send(*link, Message::Report(Arc::clone(&report)))),
            );
            self.exchange.sent = Some((self.now, report));
        }
    }

    /// Sends a server that has just dialled this one the report that the others have.
    pub(in crate::agent) fn send_report(&mut self, link: LinkId) {
        if let Some((at, sent)) = &self.exchange.sent {
            let report = Report::clone(sent).aged(self.now.nanos_since(*at));
            self.send(link, Message::Report(Arc::new(report)));
        }
    }

    /// What this server knows of these members. Their addresses have the server port, and no gossip path is tested.
    pub(in crate::agent) fn survey<'a>(
        &self,
        members: impl Iterator<Item = &'a Member>,
        now: Instant,
    ) -> Survey {
        let describe = |it: &Member| doctor::Member {
            addr: SocketAddr::new(it.address, it.server_port.unwrap_or_default()),
            status: it.status,
            is_server: it.server_port.is_some(),
            node_id: it.node_id.clone(),
            release: None,
        };
        let received = self.links.dialled.values().filter_map(|link| {
            let (at, report) = link.open.as_ref()?.report.as_ref()?;
            Some((link.name.clone(), Report::clone(report).aged(now.nanos_since(*at))))
        });
        let asked = self.settings.context.node.clone();
        Survey {
            members: members.map(|it| (it.name.clone(), describe(it))).collect_tree(),
            reports: received.chain([(asked.clone(), self.current_report(now))]).collect_tree(),
            asked,
            ..Survey::default()
        }
    }
}
