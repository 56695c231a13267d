//! Sends recent user events and queries again once a node that is cut off has found a member of its own side.
//!
//! docs/protocol.md, "Cut off". A node notices a cut only when a probe fails. By then it has spent the transmissions of its newest
//! messages on members that it cannot reach.
//!
//! It therefore keeps the user events and queries that it has sent or forwarded in the last ten probe intervals: the newest 256, up to
//! 32 KiB. They start anew with a full transmit limit, in Lamport order. A node does that at most once for each message, and leaves out:
//!
//! - the messages from before the last join that it has seen, because the new member would run them. A join is a new join intent, a
//!   push/pull that is marked as a join, or a member that becomes alive after it was unknown, dead or left. A probe whose TCP ping is
//!   refused counts as a join too: that host's agent may be restarting, and agents that ignore ages would run the messages again.
//! - internal queries, and queries whose timeout has passed.

use std::collections::VecDeque;

use bytes::Bytes;

use super::Serf;
use super::order::{Rank, rank};
use super::query::INTERNAL_PREFIX;
use crate::base::collections::Order as _;
use crate::base::time::{Instant, duration_nanos};
use crate::layer::SwimCx;
use crate::msg::serf::{QUERY_FLAG_RESENT, QueryMessage};
use crate::queue::Ticket;
use crate::swim::Swim;
use crate::trace::QueueKind;
use crate::wire::serf::{decode_query, encode_query};

/// A message is kept for this many probe intervals. That covers a few probes that stay on the node's own side, and the search.
const KEPT_INTERVALS: u64 = 10;
/// Only the newest messages are kept, up to this number and this total length. Gossip needs about ten seconds to send as much.
const KEPT_MAX: usize = 256;
const KEPT_BYTES_MAX: usize = 32 * 1_024;
/// Recent messages of a greater total length are a burst. One user event of the default size limit is none.
const BURST_BYTES: usize = 700;

/// The user events and queries that this node has queued lately, both its own and those that it forwards.
#[derive(Clone, Debug, Default)]
pub(super) struct Recent {
    /// Oldest first.
    messages: VecDeque<Queued>,
    /// When this node last saw a member join. That member would take earlier messages for new ones.
    joined_at: Option<Instant>,
}

#[derive(Clone, Debug)]
struct Queued {
    at: Instant,
    ticket: Ticket,
    message: Bytes,
}

impl Serf {
    /// Queues a user event or a query, and keeps it for a while. There is no ticket if it fits no packet.
    pub(super) fn broadcast(
        &mut self,
        kind: QueueKind,
        message: Bytes,
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) -> Option<Ticket> {
        let is_event = kind == QueueKind::Event;
        let aged = is_event.then(|| self.with_age(&message, cx.now, cx.config)).flatten();
        let message = aged.unwrap_or(message);
        let ticket = self.outgoing.push(kind, message.clone(), swim, cx)?;
        if cx.config.rules().ring_gossip {
            self.expire_recent(cx);
            let messages = &mut self.recent.messages;
            messages.push_back(Queued { at: cx.now, ticket, message });
            let mut bytes = 0;
            let kept = messages.iter().rev().take(KEPT_MAX).take_while(|it| {
                bytes += it.message.len();
                bytes <= KEPT_BYTES_MAX
            });
            let dropped = messages.len() - kept.count();
            messages.drain(..dropped);
            if bytes > BURST_BYTES {
                self.outgoing.burst_until = cx.now.plus_nanos(age_max(cx));
            }
        }
        Some(ticket)
    }

    /// A member has joined, or may be restarting. Nothing that was queued up to now will be sent again.
    pub(crate) fn note_join(&mut self, now: Instant) {
        self.recent.joined_at = Some(now);
    }

    /// Forgets the messages that are too old to be sent again, and the members that are not recent any more.
    pub(crate) fn expire_recent(&mut self, cx: &SwimCx<'_>) {
        self.catch_up.known.expire(self.catch_up.moment(cx.now));
        let messages = &mut self.recent.messages;
        match messages.iter().position(|it| cx.now.nanos_since(it.at) <= age_max(cx)) {
            Some(expired) => drop(messages.drain(..expired)),
            None => *messages = VecDeque::new(),
        }
    }

    /// A search has got its first answer. Each recent message starts anew with a full transmit limit, and is then forgotten.
    pub(crate) fn resend_recent(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        self.expire_recent(cx);
        let joined_at = self.recent.joined_at;
        let messages = core::mem::take(&mut self.recent.messages).into_iter();
        let messages = messages.filter(|it| Some(it.at) > joined_at);
        let mut ranked = Vec::from_iter(messages.filter_map(|it| Some((rank(&it.message)?, it))));
        ranked.order_by_key(|it| it.0);
        for (rank, Queued { at, ticket, message }) in ranked {
            let (kind, copy) = match rank {
                Rank::Event(_) => (QueueKind::Event, Some(message)),
                Rank::Query(_) => (QueueKind::Query, aged(&message, cx.now.nanos_since(at))),
            };
            let Some(copy) = copy else { continue };
            self.outgoing.remove(kind, ticket);
            let renewed = self.outgoing.push(kind, copy, swim, cx);
            if let (QueueKind::Event, Some(renewed)) = (kind, renewed) {
                self.renew_own_event(ticket, renewed);
            }
        }
    }
}

fn age_max(cx: &SwimCx<'_>) -> u64 {
    duration_nanos(cx.config.probe_interval).saturating_mul(KEPT_INTERVALS)
}

/// The copy of a query that is sent `age` nanoseconds after the original, with the rest of its timeout.
///
/// A query that is over has no copy. Neither has an internal one, because a late change of keys could undo the next.
fn aged(message: &[u8], age: u64) -> Option<Bytes> {
    let query = decode_query(message.get(1..)?).ok()?;
    let timeout = query.timeout.checked_sub_unsigned(age)?;
    if timeout <= 0 || query.name.starts_with(INTERNAL_PREFIX) {
        return None;
    }
    let (flags, mut copy) = (query.flags | QUERY_FLAG_RESENT, Vec::new());
    encode_query(&QueryMessage { timeout, flags, ..query }, &mut copy);
    Some(copy.into())
}
