//! How many connections a listener has open, in all and by client, and which idle one gives way to a new one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use uwasa_agent::go::errors::os_text;

/// An address cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address} for {service}: {}", os_text(error))]
pub(crate) struct ListenError {
    address: String,
    service: &'static str,
    error: std::io::Error,
}

impl ListenError {
    pub(crate) fn new(
        address: impl ToString,
        service: &'static str,
        error: std::io::Error,
    ) -> Self {
        Self { address: address.to_string(), service, error }
    }
}

/// How many files this process may have open.
pub(crate) fn descriptors() -> usize {
    uwasa_platform_runtime::limits::open_files()
}

/// The descriptors for connections to HTTP and the server port. The rest is for gossip, DNS, checks and files.
pub(crate) fn budget() -> usize {
    descriptors() / 4 * 3
}

/// When a listener last refused a connection because all of its connections were busy, and which listener that was.
static LAST_REFUSAL: Mutex<Option<(Instant, Limits)>> = Mutex::new(None);
/// For at least this long `consul doctor` reports such a refusal.
const REFUSAL_MEMORY: Duration = Duration::from_secs(20);

/// Whether a listener has just refused a connection, or would refuse the next one as it did the last.
pub(crate) fn is_refusing() -> bool {
    let last = LAST_REFUSAL.lock().unwrap_or_else(PoisonError::into_inner).clone();
    last.is_some_and(|(at, limits)| at.elapsed() < REFUSAL_MEMORY || limits.is_full())
}

/// How long a peer may be silent before it counts as idle.
const GRACE: Duration = Duration::from_secs(1);

/// The state of a connection. The least is evicted first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    /// It was accepted at this time, and has not completed a request.
    New(Instant),
    /// It has been waiting for its peer since this time.
    Waiting(Instant),
    Busy,
}

/// What a connection tells its listener, and the signal that ends it.
pub(crate) struct Activity {
    state: Mutex<State>,
    eviction: Notify,
    /// Of a connection of HTTP/2: how many of its streams are busy.
    busy_streams: AtomicUsize,
    /// Of a stream: its connection.
    connection: Option<Arc<Self>>,
}

impl Activity {
    fn new(state: State, connection: Option<Arc<Self>>) -> Arc<Self> {
        let (state, eviction) = (Mutex::new(state), Notify::new());
        Arc::new(Self { state, eviction, busy_streams: AtomicUsize::new(0), connection })
    }

    /// The activity of a new stream on this connection, which is busy while any of its streams is.
    pub(crate) fn of_stream(self: &Arc<Self>) -> Arc<Self> {
        Self::new(State::Waiting(Instant::now()), Some(Arc::clone(self)))
    }

    fn current(&self) -> State {
        if self.busy_streams.load(Ordering::Relaxed) > 0 { State::Busy } else { *self.state() }
    }

    fn set(&self, next: State) {
        let before = std::mem::replace(&mut *self.state(), next);
        let Some(connection) = &self.connection else { return };
        connection.set_waiting(Instant::now());
        match (before == State::Busy, next == State::Busy) {
            (false, true) => _ = connection.busy_streams.fetch_add(1, Ordering::Relaxed),
            (true, false) => _ = connection.busy_streams.fetch_sub(1, Ordering::Relaxed),
            _ => {}
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The agent works for the peer, so the connection is not evicted.
    pub(crate) fn set_busy(&self) {
        self.set(State::Busy);
    }

    /// It is the peer's turn from this time on.
    pub(crate) fn set_waiting(&self, since: Instant) {
        self.set(State::Waiting(since));
    }

    /// The peer has begun a request, or taken part of a response.
    pub(crate) fn note_progress(&self) {
        if let State::Waiting(since) = &mut *self.state() {
            *since = Instant::now();
        }
        self.connection.iter().for_each(|it| it.note_progress());
    }

    /// Returns when the connection must end, because its slot went to another.
    pub(crate) async fn evicted(&self) {
        self.eviction.notified().await;
    }
}

impl Drop for Activity {
    /// A stream that is reset while it is busy must not keep its connection busy.
    fn drop(&mut self) {
        if *self.state() == State::Busy {
            self.set_waiting(Instant::now());
        }
    }
}

/// Makes it the peer's turn when it is dropped, as at the end of a streamed response.
pub(crate) struct WaitOnDrop(pub(crate) Arc<Activity>);

impl Drop for WaitOnDrop {
    fn drop(&mut self) {
        self.0.set_waiting(Instant::now());
    }
}

/// The connections of one listener, by client and serial number.
#[derive(Default)]
struct Open {
    all: usize,
    by_client: BTreeMap<IpAddr, BTreeMap<u64, Arc<Activity>>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    listener: usize,
    ip: IpAddr,
    serial: u64,
}

#[derive(Default)]
struct Table {
    listeners: Vec<Open>,
    serial: u64,
    /// Connections that were evicted, and still have their descriptors.
    closing: usize,
}

impl Table {
    fn remove(&mut self, key: Key) -> Option<Arc<Activity>> {
        let open = &mut self.listeners[key.listener];
        let of_client = open.by_client.get_mut(&key.ip)?;
        let activity = of_client.remove(&key.serial)?;
        if of_client.is_empty() {
            open.by_client.remove(&key.ip);
        }
        open.all -= 1;
        Some(activity)
    }

    /// Evicts the idlest connection, of one listener and one client if they are given.
    fn evict(&mut self, of: Option<usize>, client: Option<IpAddr>, now: Instant) -> Option<()> {
        let listeners =
            self.listeners.iter().enumerate().filter(|(at, _)| of.is_none_or(|of| of == *at));
        let states = listeners.flat_map(|(listener, open)| {
            let clients =
                client.map_or_else(|| open.by_client.range(..), |ip| open.by_client.range(ip..=ip));
            clients.flat_map(move |(&ip, all)| {
                all.iter().map(move |(&serial, it)| (it.current(), Key { listener, ip, serial }))
            })
        });
        let idle = states.filter(|(state, _)| match *state {
            // A client that exceeds its own limit in a burst is told so, but it must not keep others out.
            State::New(since) => client.is_none() || since + GRACE <= now,
            State::Waiting(since) => since + GRACE <= now,
            State::Busy => false,
        });
        let (_, key) = idle.min()?;
        self.remove(key)?.eviction.notify_one();
        self.closing += 1;
        Some(())
    }
}

/// Listeners that draw on the same descriptors. Beyond its size, a new connection evicts an idle one of any of them.
#[derive(Clone)]
pub(crate) struct Pool {
    size: usize,
    table: Arc<Mutex<Table>>,
}

impl Pool {
    pub(crate) fn new(size: usize) -> Self {
        Self { size, table: Arc::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a listener. `per_client` as it is configured: 0 or less is no limit.
    pub(crate) fn limits(&self, per_client: i64, all: usize) -> Limits {
        let per_client =
            usize::try_from(per_client).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        let listeners = &mut self.lock().listeners;
        listeners.push(Open::default());
        Limits {
            per_client,
            all: all.min(self.size),
            pool: self.clone(),
            listener: listeners.len() - 1,
        }
    }
}

/// The limits of a listener. Clones count together.
#[derive(Clone)]
pub(crate) struct Limits {
    per_client: usize,
    all: usize,
    pool: Pool,
    listener: usize,
}

/// The limit that a connection would exceed.
#[derive(Debug)]
pub(crate) enum Full {
    Client(usize),
    All(usize),
}

/// A connection that counts until this is dropped, or it is evicted.
pub(crate) struct Slot {
    pool: Pool,
    key: Key,
    pub(crate) activity: Arc<Activity>,
}

impl Limits {
    /// Counts a new connection. At a limit it takes the place of an idle one.
    ///
    /// # Errors
    /// [`Full`], if none is idle.
    pub(crate) fn admit(&self, ip: IpAddr, now: Instant) -> Result<Slot, Full> {
        let (mut table, listener) = (self.pool.lock(), self.listener);
        let open = &table.listeners[listener];
        if open.by_client.get(&ip).is_some_and(|all| all.len() >= self.per_client) {
            table.evict(Some(listener), Some(ip), now).ok_or(Full::Client(self.per_client))?;
        } else if open.all >= self.all {
            if table.evict(Some(listener), None, now).is_none() {
                *LAST_REFUSAL.lock().unwrap_or_else(PoisonError::into_inner) =
                    Some((now, self.clone()));
                return Err(Full::All(self.all));
            }
        } else if table.listeners.iter().map(|open| open.all).sum::<usize>() >= self.pool.size {
            // Never a refusal: busy HTTP clients must not keep servers apart.
            table.evict(None, None, now);
        }
        table.serial += 1;
        let key = Key { listener, ip, serial: table.serial };
        let activity = Activity::new(State::New(now), None);
        let open = &mut table.listeners[listener];
        open.all += 1;
        open.by_client.entry(ip).or_default().insert(key.serial, Arc::clone(&activity));
        Ok(Slot { pool: self.pool.clone(), key, activity })
    }

    fn is_full(&self) -> bool {
        let table = self.pool.lock();
        let open = table.listeners[self.listener].by_client.values().flat_map(BTreeMap::values);
        open.filter(|it| it.current() == State::Busy).count() >= self.all
    }

    /// The most connections of one client, and of all.
    pub(crate) const fn sizes(&self) -> (usize, usize) {
        (self.per_client, self.all)
    }

    /// Lets evicted connections close, so that a flood of new ones does not use up the descriptors first.
    pub(crate) async fn settle(&self) {
        if self.pool.lock().closing > 0 {
            tokio::task::yield_now().await;
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut table = self.pool.lock();
        if table.remove(self.key).is_none() {
            table.closing -= 1;
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn ip(last: u8) -> IpAddr {
        [192, 0, 2, last].into()
    }

    fn is_evicted(slot: &Slot) -> bool {
        slot.activity.evicted().now_or_never().is_some()
    }

    #[test]
    fn silent_connections_give_way_before_used_ones_and_busy_ones_never() {
        let (limits, now) = (Pool::new(9).limits(3, 9), Instant::now());
        let slots = [2, 1, 1, 1].map(|client| limits.admit(ip(client), now).unwrap());
        slots[1].activity.set_busy();
        slots[2].activity.set_waiting(now);
        assert!(matches!(limits.admit(ip(1), now), Err(Full::Client(3))));
        let _new = [3, 2].map(|evicted| {
            let slot = limits.admit(ip(1), now + GRACE).unwrap();
            assert_eq!(slots.iter().position(is_evicted), Some(evicted));
            slot
        });
        assert!(limits.admit(ip(1), now + GRACE).is_err());
    }

    #[test]
    fn a_connection_is_busy_while_any_of_its_streams_is() {
        let (limits, now) = (Pool::new(9).limits(1, 9), Instant::now());
        let slot = limits.admit(ip(1), now).unwrap();
        let [watch, other] = [(); 2].map(|()| slot.activity.of_stream());
        watch.set_busy();
        other.set_busy();
        other.set_waiting(now);
        assert!(limits.admit(ip(1), now + 60 * GRACE).is_err());
        drop(watch);
        assert!(limits.admit(ip(1), Instant::now() + GRACE).is_ok() && is_evicted(&slot));
    }

    #[test]
    fn one_listener_does_not_lock_out_another() {
        let (pool, now) = (Pool::new(1), Instant::now());
        let (http, rpc) = (pool.limits(0, 9), pool.limits(0, 9));
        let silent = rpc.admit(ip(1), now).unwrap();
        let query = http.admit(ip(2), now).unwrap();
        query.activity.set_busy();
        assert!(is_evicted(&silent) && matches!(http.admit(ip(3), now), Err(Full::All(1))));
        assert!(rpc.admit(ip(3), now).is_ok() && !is_evicted(&query));
    }
}
