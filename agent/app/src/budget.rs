//! Bounds the memory of the messages that wait for a stream. A payload returns its share when the node drops it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use bytes::Bytes;

use crate::error::Error;

const MEMBER_BYTES_MAX: usize = 16 << 20;
pub const BYTES_MAX: usize = 64 << 20;
/// The memory that a queued message takes besides its payload. It matters only for short ones.
pub const MESSAGE_OVERHEAD: usize = 256;
/// Short messages may exceed both limits by this much, so that long ones never keep them from being sent.
const SHORT_BYTES: usize = 1 << 20;

/// Clones share one account.
#[derive(Clone, Debug, Default)]
pub struct Budget(Arc<Mutex<Account>>);

#[derive(Debug, Default)]
struct Account {
    by_member: BTreeMap<String, usize>,
    total: usize,
    waiting: Vec<Waker>,
}

struct Charged {
    payload: Vec<u8>,
    cost: usize,
    to: String,
    budget: Budget,
}

impl Budget {
    fn lock(&self) -> MutexGuard<'_, Account> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the node still has messages for this member.
    #[must_use]
    pub fn is_charged(&self, to: &str) -> bool {
        self.lock().by_member.contains_key(to)
    }

    /// A copy of the payload. After a refusal, `waker` is woken when there may be room.
    pub fn charge(
        &self,
        to: &str,
        payload: &[u8],
        is_short: bool,
        waker: Option<&Waker>,
    ) -> Result<Bytes, Error> {
        let (overhead, extra) = if is_short { (MESSAGE_OVERHEAD, SHORT_BYTES) } else { (0, 0) };
        let (mut account, cost) = (self.lock(), payload.len() + overhead);
        let of_member = account.by_member.get(to).unwrap_or(&0) + cost;
        let full = if of_member > MEMBER_BYTES_MAX + extra {
            "16 MiB of messages to this member"
        } else if account.total + cost > BYTES_MAX + extra {
            "64 MiB of messages"
        } else {
            account.total += cost;
            account.by_member.insert(to.into(), of_member);
            drop(account);
            let (payload, to, budget) = (payload.into(), to.into(), self.clone());
            return Ok(Bytes::from_owner(Charged { payload, cost, to, budget }));
        };
        let new = waker.filter(|new| !account.waiting.iter().any(|it| it.will_wake(new)));
        account.waiting.extend(new.cloned());
        Err(Error::Busy(full))
    }
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.payload
    }
}

impl Drop for Charged {
    fn drop(&mut self) {
        let mut account = self.budget.lock();
        account.total -= self.cost;
        if let Some((to, held)) = account.by_member.remove_entry(&self.to)
            && held > self.cost
        {
            account.by_member.insert(to, held - self.cost);
        }
        let waiting = std::mem::take(&mut account.waiting);
        drop(account);
        waiting.into_iter().for_each(Waker::wake);
    }
}
