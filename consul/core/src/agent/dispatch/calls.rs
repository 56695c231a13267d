//! The methods with which a driver submits a request or changes an agent, apart from [`Agent::handle`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use uwasa_core::time::Instant;

use super::Agent;
use crate::agent::io::{AgentTokens, Gate, LinkId, RequestId};
use crate::agent::meter::RateLimits;
use crate::agent::requests::CachePolicy;
use crate::agent::shared::{Claim, ClaimError};
use crate::dns;
use crate::local::Local;
use crate::rpc::{Hello, RpcRequest, Staleness};
use crate::store::Store;

impl Agent {
    /// Replaces the metadata of this node, here and in the catalog.
    pub fn set_node_meta(&mut self, meta: BTreeMap<String, String>, now: Instant) {
        self.shared.now = now;
        self.shared.settings.node_meta = meta;
        self.local_sync().request_sync(false);
        self.settle();
    }

    /// Tells the time since 1970. Only timestamps in responses depend on it.
    pub fn set_wall_clock(&mut self, wall: Duration, now: Instant) {
        self.shared.epoch = wall.saturating_sub(Duration::from_nanos(now.as_nanos()));
    }

    /// Reads or changes the local state, and schedules the checks and the sync that a change needs.
    pub fn with_local<T>(&mut self, now: Instant, call: impl FnOnce(&mut Local) -> T) -> T {
        self.shared.now = now;
        let result = call(&mut self.shared.local);
        self.local_sync().after_local_change();
        self.settle();
        result
    }

    /// Replaces the tokens of this agent. What ACLs have kept out of the catalog is tried again.
    pub fn set_tokens(&mut self, tokens: AgentTokens, now: Instant) {
        self.shared.now = now;
        if self.shared.gate.settings.tokens != tokens {
            let mut gate = Gate::clone(&self.shared.gate);
            gate.settings.tokens = tokens;
            self.shared.gate = Arc::new(gate);
            self.local_sync().request_sync(true);
            self.settle();
        }
    }

    /// A new claim for the cluster of this server. The driver fires its events, and the server stores nothing.
    ///
    /// # Errors
    /// [`ClaimError`].
    pub fn new_claim(&mut self) -> Result<Claim, ClaimError> {
        let cluster = self.shared.claiming_cluster()?;
        Ok(Claim::new(self.shared.new_id(), Some(cluster)))
    }

    /// Adds a link that another agent has dialled, after the greetings. `sent` is the greeting of this agent.
    pub fn accept(&mut self, sent: &Hello, peer: Hello, now: Instant) -> LinkId {
        self.shared.now = now;
        let link = self.connections().on_accepted(sent, peer);
        self.settle();
        link
    }

    /// Makes this server's state differ from that of the others, for a simulation.
    pub fn diverge(&mut self) {
        self.shared.server.iter_mut().for_each(|server| server.diverge());
    }

    /// [`Self::with_local`] for a request. If it returns an id, the response is to wait for [`Output::Done`](crate::agent::Output::Done) with that id.
    pub fn edit_local<T>(
        &mut self,
        now: Instant,
        call: impl FnOnce(&mut Local) -> T,
    ) -> (T, Option<RequestId>) {
        if !self.local_sync().may_wait_for_catalog(now) {
            return (self.with_local(now, call), None);
        }
        let (result, items) = self.with_local(now, |local| local.track(call));
        if items.is_empty() {
            return (result, None);
        }
        let id = self.local_sync().push(items);
        self.settle();
        (result, Some(id))
    }

    /// Runs a request wherever it can run. It ends with [`Output::Done`](crate::agent::Output::Done), unless it is cancelled.
    pub fn submit(&mut self, request: impl Into<Arc<RpcRequest>>, now: Instant) -> RequestId {
        self.submit_cached(request.into(), None, now)
    }

    /// [`Self::submit`] for a caller who may accept an answer that no server has confirmed.
    pub fn submit_cached(
        &mut self,
        request: Arc<RpcRequest>,
        policy: Option<CachePolicy>,
        now: Instant,
    ) -> RequestId {
        self.shared.now = now;
        let id = self.requests().submit_for_driver(request, policy);
        self.settle();
        id
    }

    /// The rows that answer an encoded question about this datacenter, filtered for the DNS token. `None`: the question must be
    /// submitted, which also opens the view, refreshes the token and deals with an outage.
    pub fn dns_view(
        &mut self,
        question: &[u8],
        settings: &dns::Settings,
        freshness: (Staleness, CachePolicy),
        now: Instant,
    ) -> Option<Arc<Store>> {
        self.shared.now = now;
        self.requests().dns_view(question, settings, freshness)
    }

    /// Replaces the rate limits.
    pub fn set_rate_limits(&mut self, limits: RateLimits) {
        self.requests().set_rate_limits(limits);
    }

    /// Sends a request over one link, without retry or failover. It ends with [`Output::Done`](crate::agent::Output::Done).
    pub fn call(&mut self, link: LinkId, request: RpcRequest, now: Instant) -> RequestId {
        self.shared.now = now;
        self.requests().call(link, request)
    }
}
