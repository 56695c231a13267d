//! The render queue of an agent and the backlogs of its links, which `slow_download` fills. Rendering takes no time, so without
//! that fault no reply waits.
//!
//! Simulated rows are tiny. So any delta with a change counts as large, as one does whose checks have error pages as their output.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::LazyLock;

use bytes::Bytes;
use uwasa_consul_core::agent::{LinkId, Output, Response};
use uwasa_consul_core::egress::{BUDGET_BYTES, Backlog, Budget, Caller, FairQueue, Refusal};
use uwasa_consul_core::mutant::Mutant;
use uwasa_consul_core::rpc::{Message, RpcResponse};
use uwasa_core::time::Instant;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::super::tcp::DIALLER;
use super::{Cluster, Context, Event, MILLISECOND};

/// How often waiting replies are reviewed, as in `consul`.
const TICK: Nanos = 100 * MILLISECOND;

#[derive(Default)]
pub(super) struct Egress {
    /// The actions in force.
    downloads: BTreeSet<u32>,
    budget: Budget,
    queue: FairQueue<(LinkId, u64, Response)>,
    backlogs: BTreeMap<LinkId, Backlog<RpcResponse>>,
    /// The dialled links whose servers were asked to pause.
    paused: BTreeSet<LinkId>,
    /// Deltas are treated as other reads.
    has_mutant: bool,
    next_tick: Nanos,
    outbox: Vec<(LinkId, Message)>,
}

fn is_large(response: &mut RpcResponse) -> bool {
    response.is_large()
        || response.is_delta() && response.body_mut().is_some_and(|it| !it.is_empty())
}

impl Egress {
    /// Two callers begin or end their downloads, which together fill the budget.
    pub(super) fn download(&mut self, action: u32, begins: bool) {
        static BODY: LazyLock<Bytes> = LazyLock::new(|| vec![0; BUDGET_BYTES / 2 + 1].into());
        let has_changed =
            if begins { self.downloads.insert(action) } else { self.downloads.remove(&action) };
        let caller = Caller::Http(Ipv4Addr::LOCALHOST.into());
        for body in [BODY.clone(), BODY.slice(1..)].iter().filter(|_| has_changed) {
            if begins {
                self.budget.charge(caller, body);
            } else {
                self.budget.release(caller, body);
            }
        }
    }

    pub(super) fn set_paused(&mut self, link: LinkId, is_paused: bool, now: Instant) {
        self.backlogs.entry(link).or_default().set_paused(is_paused, now);
    }

    pub(super) fn reply(&mut self, link: LinkId, number: u64, response: Response, now: Instant) {
        if response.clone_read().is_none() || response.is_quick() && !response.is_delta() {
            return self.on_rendered(link, number, response.render());
        }
        let caller = Caller::Link(link).of_reply(response.is_delta() && !self.has_mutant);
        if let Err(job) = self.queue.push_read(caller, (link, number, response), now) {
            self.refuse(job, Refusal::QueueFull);
        }
    }

    fn refuse(&mut self, (link, number, _): (LinkId, u64, Response), why: Refusal) {
        self.on_rendered(link, number, RpcResponse::refusal(why));
    }

    fn on_rendered(&mut self, link: LinkId, number: u64, mut response: RpcResponse) {
        let is_delta = response.is_delta() && !self.has_mutant;
        if !is_large(&mut response) {
            self.outbox.push((link, Message::Reply(number, response)));
        } else if self.backlogs.entry(link).or_default().push(number, response, is_delta).is_err() {
            self.on_rendered(link, number, RpcResponse::refusal(Refusal::Dropped));
        }
    }

    /// Renders and sends what may go now. Returns whether anything still waits.
    fn advance(&mut self, now: Instant) -> bool {
        self.queue
            .expire(now, |_| false)
            .into_iter()
            .for_each(|job| self.refuse(job, Refusal::Expired));
        while let Some((job, ticket)) = self.queue.pop(&self.budget, now) {
            let Some(mut rendered) = job.2.clone_read().map(Response::render) else { continue };
            match ticket.filter(|_| is_large(&mut rendered)) {
                Some(ticket) => self.queue.put_back(ticket, job),
                None => self.on_rendered(job.0, job.1, rendered),
            }
        }
        for (link, backlog) in &mut self.backlogs {
            let is_due = backlog.deadline().is_some_and(|due| due <= now);
            let dropped =
                is_due.then(|| backlog.review(self.budget.is_full())).into_iter().flatten();
            let replies =
                dropped.map(|(number, _)| (number, RpcResponse::refusal(Refusal::Dropped)));
            let replies = replies.chain(std::iter::from_fn(|| backlog.pop()));
            self.outbox.extend(replies.map(|(number, it)| (*link, Message::Reply(number, it))));
        }
        self.queue.waiting() > 0 || self.backlogs.values().any(|it| it.deadline().is_some())
    }
}

impl Cluster {
    /// That of the agent on a host, which has one from its first download or pause on.
    pub(super) fn egress(&mut self, host: NodeIndex) -> Option<&mut Egress> {
        let has_mutant = self.plan.planted == Some(Mutant::ViewBehindSlowDownloads);
        Some(
            self.process(host)?
                .egress
                .get_or_insert_with(|| Box::new(Egress { has_mutant, ..Egress::default() })),
        )
    }

    /// Sends the replies that may go, and tells the servers of an agent whether its budget is full.
    pub(super) fn flush_egress(&mut self, host: NodeIndex, context: &mut Context<'_>) {
        let Some(process) = &mut self.hosts[host as usize].process else { return };
        let Some(egress) = &mut process.egress else { return };
        let (is_full, now) = (egress.budget.is_full(), context.fabric.now);
        for (&link, &(tcp, _)) in process.links.iter().filter(|(_, (_, side))| *side == DIALLER) {
            let has_changed = self.links.is_greeted(tcp)
                && if is_full { egress.paused.insert(link) } else { egress.paused.remove(&link) };
            egress.outbox.extend(has_changed.then_some((link, Message::Pause(is_full))));
        }
        egress
            .backlogs
            .retain(|link, _| process.links.contains_key(link) || process.wan_links.contains(link));
        if egress.advance(context.local(host)) && egress.next_tick <= now {
            egress.next_tick = now + TICK;
            self.queue.push(now + TICK, Event::Egress(host));
        }
        for (link, message) in std::mem::take(&mut egress.outbox) {
            self.carry_out(host, Output::Send(link, message), context);
        }
    }
}
