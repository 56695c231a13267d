//! Rate limits and request counts: the classes of endpoints, their token buckets, and the ledger of recent requests.
//!
//! This is not a part of the agent. The meter has a lock of its own, so that drivers can use it without the agent.
//! `requests/load/` decides which requests are charged, and what a refused one is told.

mod endpoint;
mod ledger;
mod limiter;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use uwasa_core::time::Instant;

pub(super) use endpoint::{Class, ENDPOINTS, Endpoint};
#[cfg(test)]
pub(super) use ledger::ROWS_MAX;
pub(super) use ledger::{Accessor, Counts, Window};
use limiter::EXCEEDED;
pub(super) use limiter::Limiter;
pub use limiter::RateLimits;

use crate::acl::{Authorizer, Identity, Secret, Subject};
use crate::api::{Body, Error, Read, Reply};
use crate::rpc::RpcResponse;
use crate::store::Store;

/// The longest name of an agent that is kept.
const NAME_BYTES_MAX: usize = 128;

/// What one endpoint has had since the start.
#[derive(Clone, Copy, Default)]
pub(super) struct Totals {
    pub(super) requests: u64,
    pub(super) bytes: u64,
    pub(super) errors: u64,
    /// Requests above a limit: refused, and allowed.
    pub(super) exceeded: [u64; 2],
}

pub(super) struct State {
    limiter: Limiter,
    /// The current one is the last.
    pub(super) windows: [Window; 2],
    pub(super) totals: [Totals; ENDPOINTS.len()],
}

struct Common {
    /// Spares the lock and the clock where nothing is limited.
    has_limits: AtomicBool,
    state: Mutex<State>,
}

/// An agent that sends requests.
pub(super) struct Source {
    name: Arc<str>,
    hash: u64,
    /// It is another server of this cluster.
    is_peer: bool,
    shared: Arc<Common>,
}

/// Meters the requests of one agent.
#[derive(Clone)]
pub struct Meter(pub(super) Arc<Source>);

/// Where a request was counted, and where its response will be.
#[derive(Clone)]
pub(super) struct Account {
    pub(super) meter: Meter,
    pub(super) endpoint: Endpoint,
    pub(super) token: Accessor,
}

impl Accessor {
    pub(super) fn in_store(store: &Store, token: &Secret) -> Option<Self> {
        store.acls().token_by_secret(token.expose()).map(|row| Self::Known(row.object.accessor))
    }

    pub(super) fn of(identity: &Identity) -> Self {
        if let Subject::Token(accessor) = identity.subject {
            Self::Known(accessor)
        } else {
            Self::Unknown
        }
    }
}

impl Counts {
    fn of_reply(reply: &Reply) -> Self {
        match &reply.result {
            Ok(Body::Json(body) | Body::Value(body)) => {
                Self { bytes: body.len() as u64, ..Self::default() }
            }
            result => {
                Self { refused: matches!(result, Err(Error::Busy(_))).into(), ..Self::default() }
            }
        }
    }
}

impl Meter {
    pub(super) fn new(node: &str) -> Self {
        let state = State {
            limiter: Limiter::default(),
            windows: Default::default(),
            totals: [Totals::default(); ENDPOINTS.len()],
        };
        Self::on(
            Arc::new(Common { has_limits: AtomicBool::new(false), state: Mutex::new(state) }),
            node,
            false,
        )
    }

    /// The meter of another agent, under the same limits.
    pub(super) fn for_caller(&self, name: &str, is_peer: bool) -> Self {
        Self::on(Arc::clone(&self.0.shared), name, is_peer)
    }

    fn on(shared: Arc<Common>, name: &str, is_peer: bool) -> Self {
        let name = uwasa_core::text::start(name, NAME_BYTES_MAX);
        let hash = xxhash_rust::xxh3::xxh3_64(name.as_bytes());
        Self(Arc::new(Source { name: name.into(), hash, is_peer, shared }))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_limiter(&self, limiter: Limiter) {
        self.0.shared.has_limits.store(limiter.has_limits(), Ordering::Relaxed);
        self.lock().limiter = limiter;
    }

    fn has_limits(&self) -> bool {
        self.0.shared.has_limits.load(Ordering::Relaxed)
    }

    /// Charges a request to its limit, and returns the text of its refusal, if any.
    pub(super) fn charge(
        &self,
        endpoint: Endpoint,
        has_priority: bool,
        now: impl FnOnce() -> Instant,
    ) -> Option<String> {
        if !self.has_limits() || endpoint.class() == Class::Exempt {
            return None;
        }
        let (now, mut state) = (now(), self.lock());
        let refusal = state.limiter.charge(endpoint, has_priority, &self.0.name, now)?;
        let is_permissive = state.limiter.is_permissive;
        state.totals[endpoint as usize].exceeded[usize::from(is_permissive)] += 1;
        (!is_permissive).then_some(refusal)
    }

    pub(super) fn count(
        &self,
        endpoint: Endpoint,
        token: Accessor,
        counts: Counts,
        is_error: bool,
    ) {
        let mut state = self.lock();
        let totals = &mut state.totals[endpoint as usize];
        totals.requests += counts.requests;
        totals.bytes = totals.bytes.saturating_add(counts.bytes);
        totals.errors += u64::from(is_error);
        state.windows[1].add(&self.0, endpoint, token, counts);
    }

    /// Limits and counts a read that a driver answers without the agent.
    pub fn read(
        &self,
        read: &Read,
        caller: &Authorizer,
        now: impl FnOnce() -> Instant,
        answer: impl FnOnce() -> Reply,
    ) -> Reply {
        let endpoint = Endpoint::of_query(&read.query);
        let reply =
            self.charge(endpoint, false, now).map_or_else(answer, |text| Error::Busy(text).into());
        let token = caller.identity.as_ref().map_or(Accessor::None, Accessor::of);
        self.count(
            endpoint,
            token,
            Counts { requests: 1, ..Counts::of_reply(&reply) },
            reply.result.is_err(),
        );
        reply
    }

    /// Whether a read would be refused now. A driver then leaves DNS queries to the agent.
    pub fn refuses_reads(&self, now: impl FnOnce() -> Instant) -> bool {
        self.has_limits() && self.lock().limiter.refuses_reads(now())
    }

    /// Charges and counts a DNS query that a driver has answered from `store`. `token` is `None` if ACLs are off.
    pub fn answered_dns(
        &self,
        store: &Store,
        token: Option<&Secret>,
        bytes: usize,
        now: impl FnOnce() -> Instant,
    ) {
        self.charge(Endpoint::Dns, false, now);
        let token = token.map_or(Accessor::None, |it| {
            Accessor::in_store(store, it).unwrap_or(Accessor::Unknown)
        });
        self.count(
            Endpoint::Dns,
            token,
            Counts { requests: 1, bytes: bytes as u64, ..Counts::default() },
            false,
        );
    }
}

impl Account {
    pub(super) fn count_response(&self, response: &RpcResponse) {
        let (counts, is_error) = if let RpcResponse::Api(reply) = response {
            (Counts::of_reply(reply), reply.result.is_err())
        } else if let RpcResponse::Done(Err(text)) = response {
            (Counts { refused: text.contains(EXCEEDED).into(), ..Counts::default() }, true)
        } else {
            (Counts { bytes: response.body_bytes() as u64, ..Counts::default() }, false)
        };
        if is_error || counts.bytes > 0 {
            self.meter.count(self.endpoint, self.token, counts, is_error);
        }
    }
}
