//! The hooks by which a test overrides settings, member lists, disk latency and the delivery of Raft messages.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use uwasa_consul_core::agent::{Member, Output, RequestId, Settings};
use uwasa_consul_core::entry::Peer;
use uwasa_consul_core::http::{self, Response};
use uwasa_consul_core::server::{self, SessionEnd};
use uwasa_core::rng::Rng;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_base::{Nanos, NodeIndex};

use super::super::{Cluster, Queue, disk};

/// Identifies an HTTP request and its response.
pub(super) type Ticket = usize;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    Start(usize),
    Resume(usize),
    Raft { to: NodeIndex, link: u32, side: u8, bytes: Bytes },
}

pub(super) enum Pending {
    Request(Box<uwasa_consul_core::api::Request>),
    /// The response to a local change, which waits for the catalog.
    Edit(Response),
    /// A call whose response carries nothing.
    Call,
}

/// One host. Its settings apply from the next start on.
#[derive(Default)]
pub(super) struct Machine {
    pub(super) node_id: String,
    /// `bootstrap_expect`; `None` on a client.
    pub(super) expect: Option<usize>,
    pub(super) election: Duration,
    /// The join list.
    pub(super) seeds: Vec<usize>,
    /// What gossip reports of it.
    pub(super) member: Option<Arc<Member>>,
    /// It is in no member list but its own, and that has no other member.
    pub(super) is_hidden: bool,
    /// It is meant to lead a cluster of its own, so the checkers ignore it.
    pub(super) is_rival: bool,
    /// It has failed permanently.
    pub(super) is_gone: bool,
    /// Added to the time of each disk job.
    pub(super) fsync: Nanos,
    pub(super) stalled_until: Nanos,
    pub(super) paused_until: Nanos,
    pub(super) pending: BTreeMap<RequestId, (Ticket, Pending)>,
}

pub(crate) struct Script {
    pub(super) rng: Rng,
    pub(super) queue: Queue<Event>,
    pub(super) machines: Vec<Machine>,
    pub(super) responses: Vec<Option<Response>>,
    /// The share of Raft messages that is lost, in millionths.
    pub(super) loss: u32,
    /// The share that arrives a second time, up to five seconds later.
    pub(super) duplicates: u32,
    /// How many snapshots servers have received from a leader, and how long a disk takes to store one.
    pub(super) snapshots_installed: u64,
    pub(super) install_time: Nanos,
    pub(super) ended_sessions: Vec<SessionEnd>,
}

impl Script {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            rng,
            queue: Queue::new(),
            machines: Vec::new(),
            responses: Vec::new(),
            loss: 0,
            duplicates: 0,
            snapshots_installed: 0,
            install_time: 0,
            ended_sessions: Vec::new(),
        }
    }

    pub(crate) fn configure(&self, host: NodeIndex, settings: &mut Settings) {
        let it = &self.machines[host as usize];
        settings.node_id.clone_from(&it.node_id);
        settings.server = it.expect.map(|expect| {
            let peer = Peer { node_id: it.node_id.clone(), name: format!("n{host}"), votes: true };
            let mut server = server::Settings::new(peer, expect, it.election);
            (server.has_seeds, server.compaction) = (!it.seeds.is_empty(), disk::compaction(100));
            server
        });
    }

    pub(crate) fn members(&self, host: NodeIndex) -> Vec<Arc<Member>> {
        let own = &self.machines[host as usize];
        let all = (0..).zip(&self.machines);
        let known = all.filter(|(other, it)| *other == host || !(own.is_hidden || it.is_hidden));
        known.filter_map(|(_, it)| it.member.clone()).collect()
    }

    /// How much longer than an fsync a disk job takes.
    pub(crate) fn disk_delay(&mut self, host: NodeIndex, lane: u8, now: Nanos) -> Nanos {
        let it = &self.machines[host as usize];
        let background = if lane == 0 { 0 } else { self.rng.below(100 * MILLISECOND) };
        it.stalled_until.saturating_sub(now) + it.fsync + background
    }

    /// Carries a Raft message outside its TCP stream, so that it can be lost, duplicated and reordered. One in a hundred
    /// is up to a second late.
    pub(crate) fn send_raft(
        &mut self,
        to: NodeIndex,
        link: u32,
        side: u8,
        bytes: &Bytes,
        arrives: bool,
        now: Nanos,
    ) {
        let arrival = || Event::Raft { to, link, side: 1 - side, bytes: bytes.clone() };
        if self.rng.chance(self.duplicates) {
            let longest = (5 * SECOND) >> self.rng.below(10);
            let due = now + self.rng.below(longest);
            if arrives {
                self.queue.push(due, arrival());
            }
        }
        if arrives && !self.rng.chance(self.loss) {
            let longest = if self.rng.chance(10_000) { SECOND } else { 2 * MILLISECOND };
            self.queue.push(now + MILLISECOND / 5 + self.rng.below(longest), arrival());
        }
    }
}

impl Cluster {
    /// Takes the responses to the test's own requests, and passes all other outputs on.
    pub(crate) fn intercept(&mut self, host: NodeIndex, output: Output) -> Option<Output> {
        let Some(script) = &mut self.script else { return Some(output) };
        let it = &mut script.machines[host as usize];
        match output {
            Output::Done(id, result) if it.pending.contains_key(&id) => {
                let (ticket, pending) = it.pending.remove(&id)?;
                script.responses[ticket] = Some(match (pending, result) {
                    (Pending::Edit(response), _) => response,
                    (Pending::Request(request), Ok(done)) => {
                        http::respond(&request, done.render().into_reply().expect("a reply"))
                    }
                    (Pending::Call, Ok(_)) => Response::empty(200),
                    (_, Err(error)) => Response::text(500, error.to_string()),
                });
                return None;
            }
            Output::Disk(ref job) if job.installs_snapshot() => {
                script.snapshots_installed += 1;
                it.stalled_until = it.stalled_until.max(self.facts.now + script.install_time);
            }
            Output::SessionEnded(_, ref cause) => script.ended_sessions.push(cause.clone()),
            _ => {}
        }
        Some(output)
    }
}
