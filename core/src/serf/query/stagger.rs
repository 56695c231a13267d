//! Staggers the delivery of a query over the members, so that their replies do not overflow the requester (incast).
//!
//! docs/protocol.md, "Queries". Serf's slow gossip has that effect by itself; eager gossip reaches all members at once.
//!
//! Members allow 1 ms for each expected reply, counting acks, relayed copies and other recent queries. Up to 64 ms nobody waits. Beyond
//! that, each member waits for a share of the sum that follows from its name. The delay is at most ⌈log₁₀(n + 1)⌉ + 1 gossip intervals,
//! and at most a quarter of the timeout. Queries keep their order.

use std::collections::VecDeque;

use bytes::Bytes;

use super::answer::{Asked, OPEN_MAX};
use crate::base::ids::QueryId;
use crate::base::math::retransmit_limit;
use crate::base::time::{Instant, MILLISECOND, duration_nanos};
use crate::base::timers::TimerKind;
use crate::layer::SwimCx;
use crate::msg::serf::{Filter, QUERY_FLAG_ACK, QueryMessage};
use crate::pool::ring_position;
use crate::serf::Serf;
use crate::swim::Swim;
use crate::wire::serf::{decode_filter, decode_query};

/// The time that a requester gets for each reply.
const REPLY_GAP: u64 = MILLISECOND;
/// So many replies may come at once. Linux's default socket buffer holds 92.
const BURST: u64 = 64;
/// The delay takes at most this fraction of the query's timeout.
const TIMEOUT_DIVISOR: u64 = 4;

#[derive(Clone, Debug)]
struct Held {
    at: Instant,
    asked: Asked,
    /// With its Serf type byte.
    message: Bytes,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Stagger {
    /// When the replies to all queries so far would have been received, at one per [`REPLY_GAP`].
    busy_until: Instant,
    /// In order of arrival, which is also that of delivery.
    held: VecDeque<Held>,
}

impl Serf {
    /// Accounts for the replies to a query. Returns when this node delivers it; `None`: at once.
    pub(super) fn staggered_delivery(
        &mut self,
        query: &QueryMessage<'_>,
        swim: &Swim,
        cx: &SwimCx<'_>,
    ) -> Option<Instant> {
        if !cx.config.rules().eager_gossip {
            return None;
        }
        let (stagger, members) = (&mut self.queries.stagger, swim.alive_len());
        // About as long as Serf's gossip takes to reach all members.
        let intervals = u64::from(retransmit_limit(1, members)) + 1;
        let window_max = duration_nanos(cx.config.gossip_interval) * intervals;
        let window = stagger.busy_until.nanos_since(cx.now) + replies(query, members) * REPLY_GAP;
        stagger.busy_until = cx.now.plus_nanos(window.min(window_max));
        let last = stagger.held.back().map(|held| held.at);
        if window <= BURST * REPLY_GAP && last.is_none() || stagger.held.len() >= OPEN_MAX {
            return None;
        }
        let timeout = u64::try_from(query.timeout).ok()?;
        let window = window.min(window_max).min(timeout / TIMEOUT_DIVISOR);
        // A fixed place in the window: the greatest of several random delays would be near its end on every member.
        let place = u64::from(ring_position(cx.pool.name(swim.me())) >> 22);
        let at = cx.now.plus_nanos((window >> 10) * place);
        // Each query has its own timer, and timers of one instant do not fire in order of arrival.
        let at = last.map_or(at, |last| at.max(last.plus_nanos(1)));
        (at.nanos_since(cx.now) <= timeout / 2).then_some(at)
    }

    pub(super) fn hold_query(
        &mut self,
        asked: Asked,
        message: &[u8],
        at: Instant,
        cx: &mut SwimCx<'_>,
    ) {
        cx.timers.add(at, TimerKind::QueryExpiry(asked.query));
        let message = Bytes::copy_from_slice(message);
        self.queries.stagger.held.push_back(Held { at, asked, message });
    }

    /// Delivers `query` if it is the next one that is held.
    pub(in crate::serf) fn release_query(
        &mut self,
        query: QueryId,
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) {
        let held = &mut self.queries.stagger.held;
        if held.front().is_some_and(|next| next.asked.query == query)
            && let Some(Held { asked, message, .. }) = held.pop_front()
            && let Some(Ok(decoded)) = message.get(1..).map(decode_query)
        {
            self.take_query(asked, &decoded, swim, cx);
        }
    }
}

/// The most datagrams that the requester gets for a query.
fn replies(query: &QueryMessage<'_>, members: usize) -> u64 {
    let named = query.filters.iter().filter_map(|filter| match decode_filter(filter) {
        Ok(Filter::Nodes(names)) => Some(names.len()),
        Ok(Filter::Tag { .. }) | Err(_) => None,
    });
    let kinds = 1 + u64::from(query.flags & QUERY_FLAG_ACK != 0);
    named.fold(members, usize::min) as u64 * kinds * (1 + u64::from(query.relay_factor))
}
