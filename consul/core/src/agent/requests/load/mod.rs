//! Rate limits, and the accounting of who causes the load on the servers.

mod report;
#[cfg(test)]
mod tests;

use uwasa_core::time::{Instant, SECOND};

pub(super) use report::Gathering;

use super::Requests;
use super::task::{Origin, Task};
use crate::agent::io::{CacheStatus, ClusterError, Response};
use crate::agent::meter::{Accessor, Account, Counts, Endpoint, Limiter, Meter, RateLimits};
use crate::api::{Consistency, Error, Query, Read};
use crate::egress::Refusal;
use crate::headroom::UPLOAD_BYTES;
use crate::rpc::{Credential, Hello, RpcRequest, RpcResponse};

/// A report covers the current window and the one before.
const WINDOW: u64 = 5 * SECOND;
/// The large requests that a server holds may take this fraction of its memory, or else the minimum.
const HELD_DIVISOR: u64 = 8;
const HELD_MIN: u64 = 16 << 20;

pub(in crate::agent) struct Load {
    pub(in crate::agent) meter: Meter,
    limits: RateLimits,
    /// When each window began.
    began: [Instant; 2],
    pub(in crate::agent) counters: Counters,
}

impl Load {
    pub(super) fn new(node: &str, now: Instant) -> Self {
        Self {
            meter: Meter::new(node),
            limits: RateLimits::default(),
            began: [now; 2],
            counters: Counters::default(),
        }
    }

    pub(in crate::agent) fn meter_for(&self, peer: &Hello, datacenter: &str) -> Meter {
        if peer.is_foreign(datacenter) {
            return self.meter.for_caller(&format!("{}.{}", peer.name, peer.datacenter), false);
        }
        self.meter.for_caller(&peer.name, peer.id != 0)
    }

    /// Charges a fetch that new readers of a view need, and returns the text of its refusal, if any.
    pub(super) fn charge_fetch(&self, now: Instant) -> Option<String> {
        self.meter.charge(Endpoint::Subscribe, false, || now)
    }

    /// Begins a new window if one is due. Any timeout will do for that, so it needs no timer, and counting needs no clock.
    pub(super) fn advance(&mut self, now: Instant) {
        if now.nanos_since(self.began[1]) >= WINDOW {
            self.began = [self.began[1], now];
            let windows = &mut self.meter.lock().windows;
            windows[0] = std::mem::take(&mut windows[1]);
        }
    }
}

/// Whether it is a consistent blocking query of keys, by which the holder of a lock or semaphore confirms it.
fn watches_lock(task: &Task) -> bool {
    task.read().is_some_and(|it| {
        it.index > 0
            && it.consistency == Consistency::Consistent
            && matches!(it.query, Query::Key(_) | Query::Tree(_))
    })
}

/// What the agent counts beside its meter.
#[derive(Default)]
pub(in crate::agent) struct Counters {
    pub(in crate::agent) sent: u64,
    pub(in crate::agent) failed: u64,
    pub(in crate::agent) hits: u64,
    pub(in crate::agent) misses: u64,
    pub(in crate::agent) moves: u64,
}

impl Requests<'_> {
    /// Replaces the rate limits.
    pub(in crate::agent) fn set_rate_limits(&mut self, limits: RateLimits) {
        if std::mem::replace(&mut self.load.limits, limits) != limits {
            self.load.meter.set_limiter(Limiter::new(
                limits,
                self.shared.is_server(),
                &self.shared.settings.context.node,
            ));
        }
    }

    fn accessor(&self, credential: &Credential) -> Accessor {
        match credential {
            Credential::Token(token) if self.shared.gate.settings.is_enabled => {
                Accessor::in_store(&self.shared.view.store, token)
                    .or_else(|| {
                        self.cached(&token.digest()).map(|(identity, _)| Accessor::of(&identity))
                    })
                    .unwrap_or(Accessor::Unknown)
            }
            Credential::Token(_) | Credential::Server => Accessor::None,
        }
    }

    /// Counts and limits a request that has arrived at a server. `None`: it has been refused.
    pub(super) fn meter_arrival(&mut self, mut task: Box<Task>) -> Option<Box<Task>> {
        let meter = match task.origin {
            Origin::Link(link, _) => {
                self.shared.links.accepted.get(&link).map(|caller| &caller.meter)
            }
            Origin::Driver => self.shared.is_server().then_some(&self.load.meter),
            Origin::Own(_) => None,
        };
        let Some(meter) = meter.cloned() else { return Some(task) };
        let (endpoint, token) = (Endpoint::of(&task.request), self.accessor(&task.credential));
        let counts =
            Counts { requests: 1, bytes: task.request.body_bytes() as u64, ..Counts::default() };
        meter.count(endpoint, token, counts, false);
        // The datacenter that a view follows limits its fetches.
        let is_free = task.reader.is_some()
            || task.read().and_then(Read::delta_call).is_some_and(|it| it.is_admitted);
        let refusal =
            if is_free { None } else { meter.charge(endpoint, watches_lock(&task), || self.now) };
        let refusal = refusal.or_else(|| self.refuse_large(&task));
        task.account = Some(Account { meter, endpoint, token });
        self.unless_refused(task, refusal)
    }

    /// The refusal of a large request, if others already take their share of the memory. Without this bound, a flood of writes that
    /// wait for Raft would leave no memory for the log and the snapshots that those writes cause.
    fn refuse_large(&self, task: &Task) -> Option<String> {
        if task.request.body_bytes() < UPLOAD_BYTES {
            return None;
        }
        let sizes = self.tasks.all().map(|other| other.request.body_bytes());
        let held = sizes.filter(|bytes| *bytes >= UPLOAD_BYTES).fold(0, usize::saturating_add);
        let limit = (self.shared.settings.memory / HELD_DIVISOR).max(HELD_MIN);
        (held as u64 >= limit).then(|| Refusal::NoMemoryForBody.to_string())
    }

    /// Limits a call that a client is about to send. Its retries are free. `None`: it has been refused.
    pub(super) fn meter_call(&mut self, task: Box<Task>) -> Option<Box<Task>> {
        if self.shared.is_server() || task.attempt > 0 || task.is_charged {
            return Some(task);
        }
        let refusal = match Endpoint::of(&task.request) {
            // The views have charged its readers.
            Endpoint::Subscribe => None,
            endpoint => self.load.meter.charge(endpoint, watches_lock(&task), || self.now),
        };
        self.load.counters.sent += u64::from(refusal.is_none());
        self.unless_refused(task, refusal)
    }

    fn unless_refused(&mut self, task: Box<Task>, refusal: Option<String>) -> Option<Box<Task>> {
        let Some(text) = refusal else { return Some(task) };
        self.refuse_as_busy(task, text);
        None
    }

    pub(super) fn refuse_as_busy(&mut self, task: Box<Task>, text: String) {
        let response = if matches!(*task.request, RpcRequest::Api(_)) {
            RpcResponse::Api(Error::Busy(text).into())
        } else {
            // Agents of every version take this prefix for an error that may pass.
            RpcResponse::Done(Err(format!("rpc error making call: {text}")))
        };
        self.finish(task, Ok(response.into()));
    }

    /// Counts the end of a task. The size of a response is known only when it is rendered.
    pub(super) fn meter_result(
        &mut self,
        task: &mut Task,
        result: &mut Result<Response, ClusterError>,
    ) {
        let counters = &mut self.load.counters;
        match (result, task.account.take()) {
            (Ok(response), account) => {
                response.account = account;
                counters.hits += u64::from(matches!(task.cache, Some(CacheStatus::Hit { .. })));
                counters.misses += u64::from(task.cache == Some(CacheStatus::Miss));
            }
            (Err(_), Some(it)) => it.meter.count(it.endpoint, it.token, Counts::default(), true),
            (Err(error), None) => counters.failed += u64::from(!error.is_refusal()),
        }
    }
}
