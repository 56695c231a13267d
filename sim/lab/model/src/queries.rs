//! The queries that a node receives: docs/protocol.md, "Queries".

use std::collections::BTreeSet;
use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::command::{OpError, Reply};
use uwasa_core::event::QueryEvent;
use uwasa_core::io::QueryId;
use uwasa_core::msg::serf::{
    Filter, QUERY_FLAG_ACK, QUERY_FLAG_NO_BROADCAST, QueryMessage, QueryResponse,
    RESPONSE_FLAG_ACK, RelayHeader,
};
use uwasa_core::pattern::TagPattern;
use uwasa_core::time::{MILLISECOND, duration_nanos};
use uwasa_core::trace::MemberStatus;
use uwasa_core::wire::{serf, tags};
use uwasa_sim_scenario::Nanos;

use super::conflict::{VOTE, read_vote};
use super::keys::RESPONSE_BYTES;
use super::process::{Duty, Process, witness};
use super::step::Step;
use super::table::{Row, digits};
use super::wire::{Message, address, encoded};
use super::{FORGED, Stop, Verdict};

pub(super) const INTERNAL: &str = "_serf_";
/// Up to so many replies, nobody waits.
const REPLIES_AT_ONCE: usize = 64;
/// The version from which a member relays.
const RELAYS: u8 = 5;

/// A query whose filters match.
#[derive(Clone)]
pub(super) struct Asked {
    pub(super) id: QueryId,
    pub(super) name: Box<str>,
    pub(super) payload: Bytes,
    source: Box<str>,
    requester: SocketAddr,
    wants_ack: bool,
    relay_factor: usize,
    pub(super) deadline: Nanos,
    /// `None`: it has been delivered.
    pub(super) deliver_by: Option<Nanos>,
    is_answered: bool,
}

pub(super) struct Queries {
    pub(super) clock: u64,
    floor: u64,
    seen: BTreeSet<(u64, u32)>,
    pub(super) open: Vec<Asked>,
    /// Internal queries other than those of keys. They may get one ack and one response.
    internal: Vec<Asked>,
    /// Until when earlier queries may delay the next one.
    busy_until: Nanos,
}

impl Queries {
    pub(super) const fn new(clock: u64, is_restored: bool) -> Self {
        let floor = if is_restored { clock } else { 0 };
        Self {
            clock,
            floor,
            seen: BTreeSet::new(),
            open: Vec::new(),
            internal: Vec::new(),
            busy_until: 0,
        }
    }

    pub(super) fn duties(&self, duty: &mut Duty) {
        self.open
            .iter()
            .filter_map(|it| it.deliver_by)
            .for_each(|at| duty.add(at, "deliver a query"));
    }
}

/// Where a reply can go.
fn reachable(ip: &[u8], port: u16) -> Option<SocketAddr> {
    address(ip, port).filter(|it| port != 0 && !it.ip().is_unspecified() && !it.ip().is_multicast())
}

impl Process {
    pub(super) fn on_query(
        &mut self,
        query: &QueryMessage<'_>,
        bytes: &Bytes,
        step: &mut Step<'_>,
    ) -> Verdict {
        let queries = &mut self.queries;
        witness(&mut queries.clock, query.ltime)?;
        let oldest = queries.clock.saturating_sub(step.config.query_buffer.into());
        if query.ltime < oldest.max(queries.floor) || !queries.seen.insert((query.ltime, query.id))
        {
            return Ok(());
        }
        queries.seen = queries.seen.split_off(&(oldest, 0));
        queries.open.retain(|it| it.deliver_by.is_some() || it.deadline >= step.now);
        self.pass_on(query.flags & QUERY_FLAG_NO_BROADCAST == 0, bytes, step);
        let matches = query.filters.iter().all(|it| self.matches(it, step));
        let Some(requester) = reachable(query.addr, query.port).filter(|_| matches) else {
            return Ok(());
        };
        let timeout = u64::try_from(query.timeout).map_err(|_| FORGED)?;
        let asked = Asked {
            id: QueryId { ltime: query.ltime, id: query.id },
            name: query.name.into(),
            payload: Bytes::copy_from_slice(query.payload.unwrap_or_default()),
            source: query.source_node.into(),
            requester,
            wants_ack: query.flags & QUERY_FLAG_ACK != 0,
            relay_factor: query.relay_factor.into(),
            deadline: step.now.saturating_add(timeout),
            deliver_by: Some(step.now + self.delay_max(query, step).min(timeout / 2)),
            is_answered: false,
        };
        let is_other = query.name.starts_with(INTERNAL) && super::keys::kind(query.name).is_none();
        if is_other { &mut self.queries.internal } else { &mut self.queries.open }.push(asked);
        Ok(())
    }

    fn matches(&self, filter: &[u8], step: &Step<'_>) -> bool {
        match serf::decode_filter(filter) {
            Ok(Filter::Nodes(names)) => names.contains(&step.name(self.me)),
            Ok(Filter::Tag { tag, expr }) => {
                let tags = tags::decode(&self.own().profile.meta);
                TagPattern::new(expr).is_ok_and(|it| it.is_match(tags.get(tag).unwrap_or_default()))
            }
            Err(_) => false,
        }
    }

    /// How long the node may stagger a query.
    fn delay_max(&mut self, query: &QueryMessage<'_>, step: &Step<'_>) -> Nanos {
        let window = duration_nanos(step.config.gossip_interval)
            * u64::from(digits(self.table.len_max) + 1)
            + MILLISECOND;
        let kinds = 1 + usize::from(query.flags & QUERY_FLAG_ACK != 0);
        let replies =
            self.table.count(Row::is_live) * kinds * (1 + usize::from(query.relay_factor));
        let is_busy = std::mem::replace(&mut self.queries.busy_until, step.now + window) > step.now
            || self.queries.open.iter().any(|it| it.deliver_by.is_some())
            || !self.queries.internal.is_empty();
        if step.rules.eager_gossip && (is_busy || replies > REPLIES_AT_ONCE) { window } else { 0 }
    }

    /// Step 1 of a query, for the one at this place among the open ones.
    pub(super) fn take_query(&mut self, place: usize, step: &mut Step<'_>) -> Verdict<Asked> {
        self.queries.open[place].deliver_by = None;
        let asked = self.queries.open[place].clone();
        self.pipeline.record_query(asked.id.ltime);
        let is_acked = !asked.wants_ack || self.take_reply(&asked, true, step)?.is_some();
        ensure!(is_acked, "does not ack the query {:?}", asked.name);
        Ok(asked)
    }

    pub(super) fn follow_delivery(&mut self, event: &QueryEvent, step: &mut Step<'_>) -> Verdict {
        let is_it = |it: &Asked| {
            (it.id, &it.name, &it.payload, &it.source)
                == (event.id, &event.name, &event.payload, &event.source)
                && it.deadline == event.deadline.as_nanos()
                && it.deliver_by.is_some()
                && !it.name.starts_with(INTERNAL)
        };
        match self.queries.open.iter().position(is_it) {
            Some(place) => self.take_query(place, step).map(drop),
            None => Err(Stop::broken(format!(
                "delivers the query {:?} changed, twice or without a reason",
                event.name
            ))),
        }
    }

    /// Finds the node's ack or response with its copies for relays. Returns the payload.
    pub(super) fn take_reply(
        &self,
        asked: &Asked,
        is_ack: bool,
        step: &mut Step<'_>,
    ) -> Verdict<Option<Bytes>> {
        let (me, flags) = (step.name(self.me), if is_ack { RESPONSE_FLAG_ACK } else { 0 });
        let direct = step.take_datagram(Some(asked.requester), |it| match it {
            Message::Response(it)
                if (it.ltime, it.id, it.from, it.flags)
                    == (asked.id.ltime, asked.id.id, me, flags) =>
            {
                Some(Bytes::copy_from_slice(it.payload.unwrap_or_default()))
            }
            _ => None,
        });
        let Some((payload, datagram)) = direct else { return Ok(None) };
        let (reply, mut relays) = (datagram.messages[0].slice(1..), Vec::new());
        let is_copy = |it: Message<'_>| {
            matches!(it, Message::Relay(to, inner) if *inner == *reply && address(to.addr, to.port) == Some(asked.requester)).then_some(())
        };
        while let Some(((), datagram)) = step.take_datagram(None, is_copy) {
            relays.push(datagram.to);
        }
        let is_relay = |it: &Row| {
            it.profile.node != self.me
                && it.state.is_some()
                && it.status == Some(MemberStatus::Alive)
                && it.profile.vsn.protocol_max() >= RELAYS
        };
        let others = self.table.count(|it| is_relay(it) && it.addr() != asked.requester);
        let fits = reply.len() + asked.source.len() + 96 <= step.config.query_response_bytes_max;
        let least = if fits { self.table.sure_choice(asked.relay_factor, others) } else { 0 };
        let is_right = relays.iter().filter(|it| **it != asked.requester).count() >= least
            && relays.iter().all(|to| self.table.iter().any(|it| it.addr() == *to && is_relay(it)));
        ensure!(
            relays.len() <= asked.relay_factor && (is_right || self.table.changed_at == step.now),
            "sends its reply to the query {:?} through {relays:?}, with a relay factor of {}",
            asked.name,
            asked.relay_factor
        );
        Ok(Some(payload))
    }

    pub(super) fn allow_internal_replies(&mut self, step: &mut Step<'_>) -> Verdict {
        for mut asked in std::mem::take(&mut self.queries.internal) {
            asked.wants_ack = asked.wants_ack && self.take_reply(&asked, true, step)?.is_none();
            let response =
                if asked.is_answered { None } else { self.take_reply(&asked, false, step)? };
            asked.is_answered |= response.is_some();
            if *asked.name == *VOTE {
                self.check_vote(&asked, response, step)?;
            }
            if !step.is_timeout || step.now <= asked.deadline {
                self.queries.internal.push(asked);
            }
        }
        Ok(())
    }

    /// Every member but the contenders says at which address it has the name.
    fn check_vote(&self, asked: &Asked, response: Option<Bytes>, step: &Step<'_>) -> Verdict {
        let id = str::from_utf8(&asked.payload).ok().and_then(|it| step.pool.find(it));
        let row = id.and_then(|it| self.table.get(it)).filter(|it| it.status.is_some());
        let is_owed = id != Some(self.me)
            && step.config.query_response_bytes_max >= RESPONSE_BYTES
            && step.is_timeout
            && asked.deliver_by.is_some_and(|at| (at..=asked.deadline).contains(&step.now));
        let is_right = response.map_or(asked.is_answered || !is_owed, |it| {
            id != Some(self.me)
                && (read_vote(&it) == Some(row.map(Row::addr)) || self.table.changed_at == step.now)
        });
        ensure!(is_right, "does not vote as it should in a name conflict");
        Ok(())
    }

    pub(super) fn respond(
        &mut self,
        op: u64,
        id: QueryId,
        payload: &Bytes,
        step: &mut Step<'_>,
    ) -> Verdict {
        let (QueryId { ltime, id: number }, from) = (id, step.name(self.me));
        let response = QueryResponse {
            ltime,
            id: number,
            from,
            flags: 0,
            payload: Some(&**payload).filter(|it| !it.is_empty()),
        };
        let fits = encoded(|out| serf::encode_query_response(&response, out)).len()
            <= step.config.query_response_bytes_max;
        let is_open = |it: &Asked| {
            it.id == id && it.deliver_by.is_none() && !it.is_answered && step.now <= it.deadline
        };
        let place = self.queries.open.iter().position(is_open).filter(|_| fits);
        let result = step.take_done(op);
        let is_sent =
            matches!(result, Some(Ok(Reply::Responded) | Err(OpError::RelayTooLarge { .. })));
        ensure!(
            result.is_some() && is_sent == place.is_some(),
            "answers a response to the query of time {ltime} with {result:?}"
        );
        let Some(place) = place else { return Ok(()) };
        let sent = self.take_reply(&self.queries.open[place], false, step)?;
        ensure!(
            sent.as_ref() == Some(payload),
            "does not send its response to the query of time {ltime}"
        );
        self.queries.open[place].is_answered = matches!(result, Some(Ok(_)));
        Ok(())
    }

    pub(super) fn on_relay(header: &RelayHeader<'_>, inner: &[u8], step: &mut Step<'_>) -> Verdict {
        let (Some(to), Some(Message::Response(reply))) =
            (reachable(header.addr, header.port), Message::read_serf(inner))
        else {
            return Ok(());
        };
        let is_it =
            |it: Message<'_>| matches!(it, Message::Response(it) if it == reply).then_some(());
        ensure!(
            step.take_datagram(Some(to), is_it).is_some(),
            "does not relay the reply of {} to {to}",
            reply.from
        );
        Ok(())
    }
}
