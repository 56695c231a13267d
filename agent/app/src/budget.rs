//! Bounds the memory of the messages that wait at their sender. A payload returns its share when the node drops it.
//!
//! Callers that wait for room are admitted in the order of their arrival, so small messages cannot keep a large one waiting.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use bytes::Bytes;

use crate::error::Error;

const MEMBER_BYTES_MAX: usize = 16 << 20;
pub const BYTES_MAX: usize = 64 << 20;
/// The memory that a queued message takes besides its payload. It matters only for short ones.
pub const MESSAGE_OVERHEAD: usize = 256;
/// Short messages may exceed both limits by this much, so that long ones never keep them from being sent.
const SHORT_BYTES: usize = 1 << 20;
/// While less than this waits for a member, its messages may exceed [`BYTES_MAX`], up to twice that limit. Otherwise the queues of
/// four dead members would stop all messages to the others.
const SHARE_BYTES: usize = 1 << 20;

/// Clones share one account.
#[derive(Clone, Debug, Default)]
pub struct Budget(Arc<Mutex<Account>>);

/// The room that one message takes.
#[derive(Clone, Debug)]
struct Claim {
    to: Arc<str>,
    cost: usize,
    is_short: bool,
}

/// What waits for one member.
#[derive(Clone, Copy, Debug, Default)]
struct Held {
    all: usize,
    short: usize,
}

/// The limit that keeps a claim waiting.
#[derive(Clone, Copy, Debug)]
enum Full {
    Member,
    Total,
}

/// The limits for which earlier claims wait.
#[derive(Default)]
struct Ahead {
    members: BTreeSet<Arc<str>>,
    total: bool,
}

#[derive(Debug, Default)]
struct Account {
    by_member: BTreeMap<Arc<str>, Held>,
    total: usize,
    /// The claims that wait, by their tickets. A claim is removed when it is admitted.
    line: BTreeMap<u64, (Claim, Option<Waker>)>,
    /// The same tickets, by member and by whether the message is short.
    lanes: BTreeMap<(Arc<str>, bool), BTreeSet<u64>>,
    /// The first ticket of each lane. Only those can be admitted, so a long line costs no more to look at than a short one.
    heads: BTreeSet<u64>,
    tickets: u64,
}

impl Account {
    fn check(&self, claim: &Claim, ahead: &Ahead) -> Result<(), Full> {
        let held = self.by_member.get(&claim.to).copied().unwrap_or_default();
        let (extra, is_within_share) = if claim.is_short {
            (SHORT_BYTES, held.short + claim.cost <= SHORT_BYTES)
        } else {
            (0, held.all < SHARE_BYTES)
        };
        let must_queue = ahead.members.contains(&claim.to) && !(claim.is_short && is_within_share);
        if must_queue || held.all + claim.cost > MEMBER_BYTES_MAX + extra {
            return Err(Full::Member);
        }
        let total = self.total + claim.cost;
        let fits = total <= BYTES_MAX + extra && !ahead.total;
        (fits || is_within_share && total <= 2 * BYTES_MAX + extra).then_some(()).ok_or(Full::Total)
    }

    fn add(&mut self, claim: &Claim) {
        let held = self.by_member.entry(Arc::clone(&claim.to)).or_default();
        held.all += claim.cost;
        held.short += if claim.is_short { claim.cost } else { 0 };
        self.total += claim.cost;
    }

    fn remove(&mut self, claim: &Claim) {
        let Some(held) = self.by_member.get_mut(&claim.to) else { return };
        held.all -= claim.cost;
        held.short -= if claim.is_short { claim.cost } else { 0 };
        self.total -= claim.cost;
        if held.all == 0 {
            self.by_member.remove(&claim.to);
        }
    }

    fn join_line(&mut self, claim: Claim) -> u64 {
        self.tickets += 1;
        let lane = self.lanes.entry((Arc::clone(&claim.to), claim.is_short)).or_default();
        if lane.is_empty() {
            self.heads.insert(self.tickets);
        }
        lane.insert(self.tickets);
        self.line.insert(self.tickets, (claim, None));
        self.tickets
    }

    fn leave_line(&mut self, ticket: u64) -> Option<(Claim, Option<Waker>)> {
        let (claim, waker) = self.line.remove(&ticket)?;
        self.heads.remove(&ticket);
        if let Entry::Occupied(mut lane) = self.lanes.entry((Arc::clone(&claim.to), claim.is_short))
        {
            lane.get_mut().remove(&ticket);
            self.heads.extend(lane.get().first());
            if lane.get().is_empty() {
                lane.remove();
            }
        }
        Some((claim, waker))
    }

    /// Admits the waiting claims that fit, in order. Returns their wakers, and what the others wait for.
    fn admit(&mut self) -> (Vec<Waker>, Ahead) {
        let (mut wakers, mut ahead) = (Vec::new(), Ahead::default());
        let mut next = 0;
        while let Some(&ticket) = self.heads.range(next..).next() {
            next = ticket + 1;
            let (claim, _) = &self.line[&ticket];
            if let Err(full) = self.check(claim, &ahead) {
                ahead.members.insert(Arc::clone(&claim.to));
                ahead.total |= matches!(full, Full::Total);
            } else if let Some((claim, waker)) = self.leave_line(ticket) {
                self.add(&claim);
                wakers.extend(waker);
            }
        }
        (wakers, ahead)
    }
}

/// A claim that waits or is admitted. Dropping it gives up its place, or returns its room.
struct Charge {
    claim: Claim,
    ticket: Option<u64>,
    budget: Budget,
}

struct Charged {
    payload: Vec<u8>,
    _charge: Charge,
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

    /// The bytes that wait for this member.
    #[must_use]
    pub fn queued(&self, to: &str) -> usize {
        self.lock().by_member.get(to).map_or(0, |it| it.all)
    }

    /// Admits a claim behind those that wait. If it does not fit, it is refused, or joins the line if it `may_wait`.
    fn claim(&self, to: &str, len: usize, is_short: bool, may_wait: bool) -> Result<Charge, Full> {
        let cost = len + if is_short { MESSAGE_OVERHEAD } else { 0 };
        let (claim, mut account) = (Claim { to: to.into(), cost, is_short }, self.lock());
        let (wakers, ahead) = account.admit();
        let ticket = match account.check(&claim, &ahead) {
            Ok(()) => {
                account.add(&claim);
                Ok(None)
            }
            Err(_) if may_wait => Ok(Some(account.join_line(claim.clone()))),
            Err(full) => Err(full),
        };
        drop(account);
        wakers.into_iter().for_each(Waker::wake);
        ticket.map(|ticket| Charge { claim, ticket, budget: self.clone() })
    }

    /// A copy of the payload, if there is room now.
    pub fn charge(&self, to: &str, payload: &[u8], is_short: bool) -> Result<Bytes, Error> {
        Ok(self.claim(to, payload.len(), is_short, false)?.attach(payload))
    }

    /// A copy of the payload, when its turn has come. Safe to cancel.
    pub async fn charge_in_turn(
        &self,
        to: &str,
        payload: impl AsRef<[u8]>,
        is_short: bool,
    ) -> Result<Bytes, Error> {
        let charge = self.claim(to, payload.as_ref().len(), is_short, true)?;
        if let Some(ticket) = charge.ticket {
            std::future::poll_fn(|cx| {
                let mut account = self.lock();
                let Some((_, waker)) = account.line.get_mut(&ticket) else {
                    return Poll::Ready(());
                };
                *waker = Some(cx.waker().clone());
                Poll::Pending
            })
            .await;
        }
        Ok(charge.attach(payload.as_ref()))
    }
}

impl From<Full> for Error {
    fn from(full: Full) -> Self {
        Self::Busy(match full {
            Full::Member => "16 MiB of messages to this member",
            Full::Total => "64 MiB of messages",
        })
    }
}

impl Charge {
    fn attach(self, payload: &[u8]) -> Bytes {
        Bytes::from_owner(Charged { payload: payload.into(), _charge: self })
    }
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.payload
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let mut account = self.budget.lock();
        let waiting = self.ticket.and_then(|it| account.leave_line(it));
        if waiting.is_none() {
            account.remove(&self.claim);
        }
        let (wakers, _) = account.admit();
        drop(account);
        wakers.into_iter().for_each(Waker::wake);
    }
}
