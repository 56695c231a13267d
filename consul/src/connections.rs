//! How many connections a listener has open, in all and by client.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nix::sys::resource::{Resource, getrlimit};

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
    let soft = getrlimit(Resource::RLIMIT_NOFILE).ok().and_then(|(soft, _)| soft.try_into().ok());
    soft.unwrap_or(usize::MAX)
}

#[derive(Default)]
struct Open {
    all: usize,
    by_client: BTreeMap<IpAddr, usize>,
}

/// The limits of a listener. Clones count together.
#[derive(Clone)]
pub(crate) struct Limits {
    per_client: usize,
    all: usize,
    open: Arc<Mutex<Open>>,
}

/// The limit that a connection would exceed.
pub(crate) enum Full {
    Client(usize),
    All(usize),
}

/// A connection that counts until this is dropped.
pub(crate) struct Slot(Limits, IpAddr);

impl Limits {
    /// `per_client` as it is configured: 0 or less is no limit.
    pub(crate) fn new(per_client: i64, all: usize) -> Self {
        let per_client = usize::try_from(per_client).ok().filter(|limit| *limit > 0);
        Self { per_client: per_client.unwrap_or(usize::MAX), all, open: Arc::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a new connection.
    ///
    /// # Errors
    /// [`Full`].
    pub(crate) fn admit(&self, ip: IpAddr) -> Result<Slot, Full> {
        let mut open = self.lock();
        if open.by_client.get(&ip).is_some_and(|count| *count >= self.per_client) {
            return Err(Full::Client(self.per_client));
        } else if open.all >= self.all {
            return Err(Full::All(self.all));
        }
        open.all += 1;
        *open.by_client.entry(ip).or_default() += 1;
        Ok(Slot(self.clone(), ip))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut open = self.0.lock();
        open.all -= 1;
        if let Some(count) = open.by_client.remove(&self.1).filter(|count| *count > 1) {
            open.by_client.insert(self.1, count - 1);
        }
    }
}
