//! Counts streams against the limits of connections, so that HTTP/2 lets no address take more memory than HTTP/1 does.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::connections::Full;

/// So many small requests, such as blocking queries, count as one connection.
pub(super) const PER_CONNECTION: usize = 64;
/// A request takes one more share for each so many bytes of its head and its body.
const SHARE_BYTES: u64 = 8 << 10;

#[derive(Default)]
struct Taken {
    all: usize,
    by_client: BTreeMap<IpAddr, usize>,
}

/// The shares of all open streams.
pub(in crate::http) struct Shares {
    /// The limits, in connections.
    per_client: usize,
    all: usize,
    taken: Mutex<Taken>,
}

/// What one stream counts until this is dropped.
pub(super) struct Share(Arc<Shares>, IpAddr, usize);

impl Shares {
    pub(in crate::http) fn new((per_client, all): (usize, usize)) -> Arc<Self> {
        Arc::new(Self { per_client, all, taken: Mutex::default() })
    }

    fn lock(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a request of so many bytes. However large it is, it counts at most as one connection.
    ///
    /// # Errors
    /// The limit that it would exceed.
    pub(super) fn take(self: &Arc<Self>, ip: IpAddr, bytes: u64) -> Result<Share, Full> {
        let count =
            usize::try_from(bytes / SHARE_BYTES + 1).unwrap_or(usize::MAX).min(PER_CONNECTION);
        let exceeds =
            |taken: usize, limit: usize| taken + count > limit.saturating_mul(PER_CONNECTION);
        let mut taken = self.lock();
        if exceeds(taken.by_client.get(&ip).copied().unwrap_or(0), self.per_client) {
            return Err(Full::Client(self.per_client));
        }
        if exceeds(taken.all, self.all) {
            return Err(Full::All(self.all));
        }
        taken.all += count;
        *taken.by_client.entry(ip).or_default() += count;
        Ok(Share(Arc::clone(self), ip, count))
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let (mut taken, ip, count) = (self.0.lock(), self.1, self.2);
        taken.all -= count;
        let of_client = taken.by_client.entry(ip).or_insert(count);
        *of_client -= count;
        if *of_client == 0 {
            taken.by_client.remove(&ip);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upload_of_unknown_length_counts_as_a_connection_and_a_watch_as_a_part_of_one() {
        let (shares, ip) = (Shares::new((2, 3)), |last| IpAddr::from([192, 0, 2, last]));
        let upload = shares.take(ip(1), u64::MAX).ok();
        let watches: Vec<_> = std::iter::from_fn(|| shares.take(ip(1), 200).ok()).collect();
        assert_eq!(watches.len(), PER_CONNECTION);
        let _other = shares.take(ip(2), u64::MAX).ok();
        assert!(matches!(shares.take(ip(2), 0), Err(Full::All(3))));
        drop((upload, watches));
        assert!(shares.take(ip(1), u64::MAX).is_ok() && shares.lock().by_client.len() == 1);
    }
}
