//! `auto_encrypt` with stand-in certificates: a certificate is the id of its CA and two dates, and nothing is signed.
//!
//! This module takes the place of the tasks and the TLS handshakes of `consul`. A request for a certificate has no connection of
//! its own: it crosses the network as one message each way, or is lost.

mod client;
mod server;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use uuid::Uuid;
use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::auto_encrypt::{Admission, Keeper, Names, Renewal};
use uwasa_sim_engine::fact::guard::CertificateFact;
use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::host::Task;
use super::{Cluster, Context, Event, SECOND};

const TICK: Nanos = SECOND;

#[derive(Clone)]
struct Certificate {
    root: Uuid,
    /// In the time since 1970.
    valid: Range<Duration>,
}

/// What the process of an agent keeps. A client uses the first four fields, and a server the others.
#[derive(Default)]
pub(super) struct Tls {
    renewal: Renewal,
    held: Option<Certificate>,
    /// The number of its request that is under way.
    asking: Option<u32>,
    root_query: client::RootQuery,
    keeper: Keeper,
    admission: Admission,
    /// The CA by which it has accepted these links of clients.
    trusted: Option<Uuid>,
    client_links: Vec<uwasa_consul_core::agent::LinkId>,
}

/// A request for a certificate, from its sending to its answer.
struct Signing {
    client: NodeIndex,
    server: NodeIndex,
    token: Secret,
    names: Names,
    /// When it has arrived, and how far the server had applied the log then.
    arrival: (Nanos, u64),
    /// The CA and the node that the server has found, while it looks up the token.
    granted: Option<(Uuid, String)>,
    answer: Option<Result<Certificate, String>>,
}

#[derive(Default)]
pub(super) struct Signings {
    open: BTreeMap<u32, Signing>,
    sent: u32,
}

/// Work of `auto_encrypt` for the process of an agent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Poll,
    /// A server reads the request with this number.
    Read(u32),
    /// Its client gets the answer, or gives up.
    End(u32),
}

/// Who waits for the answer of an agent.
#[derive(Clone, Copy)]
pub(super) enum Waiter {
    /// A client follows the CA.
    Root,
    /// A server looks up the token of this request.
    Signer(u32),
}

impl Cluster {
    pub(super) fn tick_certificates(&mut self, host: NodeIndex) {
        self.queue.push(self.facts.now + TICK, Event::CertificateTick(host));
        if self.hosts[host as usize].state == HostState::Up {
            self.give(host, Task::Certificate(Step::Poll));
        }
        self.observe_certificate(host);
    }

    pub(super) fn run_certificate(
        &mut self,
        host: NodeIndex,
        step: Step,
        context: &mut Context<'_>,
    ) {
        match step {
            Step::Poll if self.hosts[host as usize].server().is_some() => {
                self.keep_ca(host, context)
            }
            Step::Poll => self.keep_certificate(host, context),
            Step::Read(number) => self.read_signing(host, number, context),
            Step::End(number) => self.end_signing(host, number, context),
        }
    }

    fn emit_certificate(&mut self, host: NodeIndex, fact: CertificateFact) {
        self.facts.emit(host, ServerFact::Certificate(fact));
    }

    /// Whether the handshake of a server would take the certificate of a client.
    fn takes_certificate(&self, server: NodeIndex, client: NodeIndex) -> bool {
        let (server, client) = (&self.hosts[server as usize], &self.hosts[client as usize]);
        let ca = server.agent().and_then(|it| it.view().store.ca()).map(|it| it.id);
        let held = client.process.as_ref().and_then(|it| it.tls.as_ref()?.held.as_ref());
        let date = server.wall_clock.at(self.facts.now);
        held.is_some_and(|it| Some(it.root) == ca && it.valid.contains(&date))
    }

    /// Reports whether a client lacks a certificate that every server takes.
    pub(super) fn observe_certificate(&mut self, host: NodeIndex) {
        let runs = |it: &NodeIndex| self.hosts[*it as usize].server().is_some();
        let lacks = !self.hosts[host as usize].is_server
            && (0..self.plan.hosts()).filter(runs).any(|it| !self.takes_certificate(it, host));
        if std::mem::replace(&mut self.hosts[host as usize].lacks_certificate, lacks) != lacks {
            self.emit_certificate(host, CertificateFact::Lacks(lacks));
        }
    }

    /// Reports a change of the CA in what this server was the first to apply.
    pub(super) fn observe_ca(&mut self, server: NodeIndex) {
        let ca = self.ledger.committed.ca().map(|it| it.id.as_u128());
        if std::mem::replace(&mut self.ledger.ca, ca) != ca {
            self.emit_certificate(server, CertificateFact::Stored(ca));
        }
    }

    /// Sends a step of a request to the other host.
    fn carry(
        &mut self,
        (from, host): (NodeIndex, NodeIndex),
        step: Step,
        context: &mut Context<'_>,
    ) {
        const BYTES: usize = 1_000;
        let is_path = crate::tcp::is_path(context.fabric, from, host);
        let rng = &mut self.hosts[from as usize].rng;
        // TCP would repeat a lost message.
        let mut attempts =
            (0..8).map(|lost| (lost, context.fabric.carry((from, host), BYTES, rng)));
        let arrival = attempts.find_map(|(lost, at)| Some(at? + lost * SECOND / 5));
        if let Some(at) = arrival.filter(|_| is_path) {
            self.queue.push(at, Event::Certificate(host, step));
        }
    }
}
