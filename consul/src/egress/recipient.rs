//! One connection's use of the pool and the budget.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{SetOnce, oneshot};
use uwasa_consul_core::agent::Response;
use uwasa_consul_core::egress::{Budget, Caller, HUNG_UP_WAIT_MAX, Refusal, SMALL_BYTES};
use uwasa_consul_core::rpc::RpcResponse;

use super::gzip::compress;
use super::pool::{Class, Job, RenderPool};

/// A body up to this size is not counted, and is compressed in place.
const TINY_BYTES: usize = 8 << 10;

/// Whether the budget takes a body of a caller.
type Takes = fn(&Budget, Caller, &[u8]) -> bool;

/// A connection, or a stream of HTTP/2, that takes responses. Clones share it.
#[derive(Clone)]
pub(crate) struct Recipient(Arc<Shared>);

struct Shared {
    pool: Arc<RenderPool>,
    caller: Caller,
    /// The number of its charged bodies. A connection of HTTP/2 counts those of all its streams.
    bodies: AtomicUsize,
    hangup: SetOnce<()>,
    /// Of a stream: its connection.
    connection: Option<Arc<Self>>,
}

impl Shared {
    /// The counters in which each of its bodies counts.
    fn counters(&self) -> impl Iterator<Item = &AtomicUsize> {
        std::iter::once(&self.bodies).chain(self.connection.as_ref().map(|it| &it.bodies))
    }
}

/// Owns a body, which counts until its last byte is written or its connection ends.
struct Charged(Bytes, Arc<Shared>, Caller);

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Charged {
    fn drop(&mut self) {
        self.1.counters().for_each(|it| _ = it.fetch_sub(1, Ordering::Relaxed));
        self.1.pool.account(|budget| budget.release(self.2, &self.0));
    }
}

/// A job with the future that awaits it.
struct Awaited<T, F> {
    recipient: Recipient,
    work: F,
    result: Option<oneshot::Sender<Result<T, Refusal>>>,
}

impl<T, F> Awaited<T, F> {
    fn is_abandoned(&self) -> bool {
        self.result.as_ref().is_none_or(oneshot::Sender::is_closed)
    }
}

impl<T: Send, F: FnMut(&Recipient, bool) -> Option<T> + Send> Job for Awaited<T, F> {
    fn run(&mut self, is_trial: bool) -> bool {
        if self.is_abandoned() {
            metrics::counter!("render.abandoned").increment(1);
            return true;
        }
        let Some(value) = (self.work)(&self.recipient, is_trial) else { return !is_trial };
        self.result.take().map(|result| result.send(Ok(value)));
        true
    }

    fn refuse(&mut self, refusal: Refusal) {
        let name = if self.has_hung_up() { "render.abandoned" } else { "render.refused" };
        metrics::counter!(name).increment(1);
        self.result.take().map(|result| result.send(Err(refusal)));
    }

    fn has_hung_up(&self) -> bool {
        self.is_abandoned() || self.recipient.0.hangup.initialized()
    }
}

impl Recipient {
    pub(crate) fn new(pool: &Arc<RenderPool>, caller: Caller) -> Self {
        let (bodies, hangup) = Default::default();
        Self(Arc::new(Shared { pool: Arc::clone(pool), caller, bodies, hangup, connection: None }))
    }

    /// The recipient for a new stream of this connection. Its bodies count for the connection too: a frame that waits for the
    /// socket keeps its whole body alive, and only the end of the connection frees it.
    pub(crate) fn of_stream(&self) -> Self {
        let (bodies, hangup) = Default::default();
        let (pool, connection) = (Arc::clone(&self.0.pool), Some(Arc::clone(&self.0)));
        Self(Arc::new(Shared { pool, caller: self.0.caller, bodies, hangup, connection }))
    }

    /// The time of the pool.
    pub(crate) fn now(&self) -> uwasa_core::time::Instant {
        self.0.pool.now()
    }

    /// The peer sends no more, and has probably gone.
    pub(crate) fn note_hangup(&self) {
        let _ = self.0.hangup.set(());
    }

    /// Returns when a read is to be given up after that.
    pub(crate) async fn gone(&self) {
        self.0.hangup.wait().await;
        tokio::time::sleep(Duration::from_nanos(HUNG_UP_WAIT_MAX)).await;
    }

    /// Whether it holds memory that others need.
    pub(crate) fn holds_up_others(&self) -> bool {
        let state = self.0.pool.lock();
        self.0.bodies.load(Ordering::Relaxed) > 0
            && state.queue.is_held_up_by(self.0.caller, &state.budget)
    }

    /// Whether a connection or a stream that has stalled must be evicted. It counts the eviction.
    pub(crate) fn must_give_way(&self) -> bool {
        let must = self.holds_up_others();
        if must {
            metrics::counter!("responses.evicted").increment(1);
        }
        must
    }

    /// Makes a body count for as long as it lives. `false`: the budget does not take it.
    fn charge(&self, body: &mut Bytes, is_delta: bool, takes: Takes) -> bool {
        if body.len() <= TINY_BYTES {
            return true;
        }
        let caller = self.0.caller.of_reply(is_delta);
        let charge =
            |budget: &mut Budget| takes(budget, caller, body).then(|| budget.charge(caller, body));
        let Some(plain) = self.0.pool.account(charge) else { return false };
        self.0.counters().for_each(|it| _ = it.fetch_add(1, Ordering::Relaxed));
        *body = Bytes::from_owner(Charged(plain, Arc::clone(&self.0), caller));
        true
    }

    /// Counts a response that has not waited for room, or replaces it by an error.
    pub(crate) fn keep(&self, mut response: RpcResponse) -> RpcResponse {
        let is_delta = response.is_delta();
        if response.body_mut().is_none_or(|body| self.charge(body, is_delta, Budget::tolerates)) {
            return response;
        }
        Self::shed()
    }

    /// The error in place of a response that there is no memory for.
    pub(crate) fn shed() -> RpcResponse {
        metrics::counter!("responses.dropped").increment(1);
        RpcResponse::refusal(Refusal::Dropped)
    }

    /// Queues work at once. Dropping the future cancels it.
    fn submit<T, F>(
        &self,
        class: Class,
        is_delta: bool,
        work: F,
    ) -> impl Future<Output = Result<T, Refusal>> + use<T, F>
    where
        T: Send + 'static,
        F: FnMut(&Self, bool) -> Option<T> + Send + 'static,
    {
        let (sender, result) = oneshot::channel();
        let job = Awaited { recipient: self.clone(), work, result: Some(sender) };
        self.0.pool.push(self.0.caller.of_reply(is_delta), class, Box::new(job));
        async { result.await.unwrap_or(Err(Refusal::Failed)) }
    }

    /// Runs other work that takes long.
    ///
    /// # Errors
    /// It has panicked.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        let mut work = Some(work);
        self.submit(Class::Exempt, false, move |_, _| Some(work.take()?())).await
    }

    /// Renders a response in the pool. Dropping the future cancels it.
    pub(crate) fn render(&self, response: Response) -> impl Future<Output = RpcResponse> + use<> {
        let class = if response.clone_read().is_some() { Class::Read } else { Class::Urgent };
        let is_delta = response.is_delta();
        let mut response = Some(response);
        let result = self.submit(class, is_delta, move |recipient, is_trial| {
            let headroom = recipient.0.pool.headroom;
            let Some(read) = response.as_ref()?.clone_read() else {
                return Some(recipient.keep(response.take()?.render_within(headroom)));
            };
            let takes: Takes =
                if is_trial { |budget, _, body| budget.is_free(body) } else { |_, _, _| true };
            let mut rendered = read.render_within(headroom);
            rendered
                .body_mut()
                .is_none_or(|body| recipient.charge(body, is_delta, takes))
                .then_some(rendered)
        });
        async { result.await.unwrap_or_else(RpcResponse::refusal) }
    }

    /// Renders a response whose size is bounded, such as one of DNS, ahead of all reads.
    pub(crate) async fn render_urgently(&self, response: Response) -> Option<RpcResponse> {
        let mut response = Some(response);
        self.submit(Class::Urgent, false, move |_, _| Some(response.take()?.render())).await.ok()
    }

    /// Whether a body needs [`Self::prepare`].
    pub(crate) fn counts(body: &[u8]) -> bool {
        body.len() > TINY_BYTES
    }

    /// Counts the body of an HTTP response, and compresses it if `gzip` and if there is memory for both forms.
    /// The flag says whether it is compressed.
    ///
    /// # Errors
    /// There is no memory for it.
    pub(crate) async fn prepare(
        &self,
        mut body: Bytes,
        gzip: bool,
    ) -> Result<(Bytes, bool), Refusal> {
        if !self.charge(&mut body, false, Budget::tolerates) {
            metrics::counter!("responses.dropped").increment(1);
            return Err(Refusal::Dropped);
        }
        if !gzip {
            return Ok((body, false));
        }
        let class = if body.len() <= SMALL_BYTES { Class::Urgent } else { Class::Exempt };
        self.submit(class, false, move |recipient, _| {
            let pool = &recipient.0.pool;
            let mut state = pool.lock();
            // Not `body` itself, which would stay charged.
            let plain = state.budget.find(&body)?.clone();
            let budget_bytes = state.budget.size();
            let slot = state.compressed.slot(plain, budget_bytes, pool.now());
            drop(state);
            let compress_once = || {
                metrics::counter!("render.compressed").increment(1);
                compress(&body, pool.headroom)
            };
            let Some(mut compressed) = slot.get_or_init(compress_once).clone() else {
                return Some((body.clone(), false));
            };
            recipient.charge(&mut compressed, false, |_, _, _| true);
            Some((compressed, true))
        })
        .await
    }
}
