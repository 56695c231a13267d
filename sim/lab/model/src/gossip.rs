//! The broadcast queues, and the rounds that empty them: docs/protocol.md, "Gossip".

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::config::Config;
use uwasa_core::msg::serf::{QueryMessage, SerfMessageType, UserEventMessage};
use uwasa_core::msg::swim::MessageType;
use uwasa_core::pool::NodeId;
use uwasa_core::time::duration_nanos;
use uwasa_core::trace::MemberState;
use uwasa_sim_scenario::Nanos;

use super::order::{self, Packet, Queued};
use super::process::{Duty, Process};
use super::shares::Shares;
use super::step::{Datagram, Step};
use super::table::{Row, Table, digits};
use super::wire::{Message, OVERHEAD};
use super::{Stop, Verdict};

/// In the order in which a packet lists them.
const QUEUES: [&str; 4] = ["facts", "intents", "queries", "user events"];
/// The model's cost per input grows with the queues.
const ENTRIES_MAX: usize = 1_024;
const PARTS_MAX: usize = 120;
/// The most gossip packets in a row that may pass over a queue, beyond a round for each of the others.
const PASSED_OVER_MAX: u32 = 16;
/// The longest queue of queries or events that is repeated under loss.
const REPEATED_MAX: usize = 8;
/// The lowest version of Serf's protocol that a member with `eager_gossip` announces.
const MARK: u8 = 1;

#[derive(Default)]
struct Entry {
    /// Its position in [`QUEUES`].
    queue: usize,
    subject: Option<NodeId>,
    sent: u32,
    serial: u64,
    /// It was queued during this call, or replaced. Either may have happened before or after a packet was filled.
    is_new: bool,
    is_replaced: bool,
    /// The node may have dropped it, or hold up to this many copies.
    doubtful: usize,
}

#[derive(Default)]
pub(super) struct Queues {
    entries: BTreeMap<Bytes, Entry>,
    pushed: u64,
    /// The transmit limits of the queues: the lower and the higher of those before and after this call.
    limits: [[u32; 2]; 4],
    /// Whether the node sees loss before this call and after it.
    sees_loss: [bool; 2],
    /// Whether the last transmissions may wait for the late round, before this call or after it.
    may_be_late: bool,
    passed_over: [u32; 4],
    shares: Shares,
    /// The packets with other broadcasts that must still leave before facts are sure to go first.
    facts_first_in: u32,
    /// When something was last queued at the end of a call.
    busy_at: Option<Nanos>,
    round_by: Option<Nanos>,
    /// Until this time the node may pay for eager rounds by skipping a tick.
    pays_until: Nanos,
    /// A leave asks for a round at once.
    pub(super) is_urgent: bool,
}

impl Queues {
    pub(super) fn push_fact(&mut self, subject: NodeId, message: Bytes) {
        self.entries.values_mut().for_each(|it| it.is_replaced |= it.subject == Some(subject));
        let doubtful = usize::from(self.entries.contains_key(&message));
        self.entries.insert(
            message,
            Entry { subject: Some(subject), is_new: true, doubtful, ..Entry::default() },
        );
    }

    pub(super) fn remove(&mut self, message: &Bytes) {
        self.entries.remove(message);
    }

    pub(super) fn fact_about(&self, subject: NodeId) -> Option<Bytes> {
        self.entries
            .iter()
            .find(|(_, it)| it.subject == Some(subject) && !it.is_replaced)
            .map(|it| it.0.clone())
    }

    pub(super) fn has_intents(&self) -> bool {
        self.entries.values().any(|it| it.queue == 1)
    }

    pub(super) fn has_events(&self) -> bool {
        self.entries.values().any(|it| it.queue == 3)
    }

    /// `None`: it may be.
    pub(super) fn is_queued(&self, message: &Bytes) -> Option<bool> {
        self.entries.get(message).map_or(Some(false), |it| (it.doubtful == 0).then_some(true))
    }

    /// Derives the limits of queries and events from that of intents.
    fn update_limits(&mut self) {
        let [low, high] = self.limits[1];
        for queue in 2..QUEUES.len() {
            let own = self.entries.values().filter(|it| it.queue == queue);
            let sure = own.clone().filter(|it| !it.is_new && !it.is_replaced && it.doubtful == 0);
            let must = self.sees_loss == [true; 2]
                && own.map(|it| it.doubtful.max(1)).sum::<usize>() <= REPEATED_MAX;
            let may = self.sees_loss != [false; 2] && sure.count() <= REPEATED_MAX;
            self.limits[queue] = [low << u32::from(must), high << u32::from(may)];
        }
    }

    /// No queue starves another, whatever the sizes of their messages.
    fn check_fairness(&mut self, datagram: &Datagram, step: &Step<'_>) -> Verdict {
        let mut waits = [false; 4];
        for (message, it) in &self.entries {
            waits[it.queue] |= datagram.explained == 0
                && !it.is_new
                && message.len() + OVERHEAD <= room(step)
                && self.is_sendable(it, step);
        }
        let most = PASSED_OVER_MAX + 3 * step.config.gossip_nodes;
        let (taken, are_first) =
            (&datagram.messages[datagram.explained..], self.facts_first_in == 0);
        self.facts_first_in = self.facts_first_in.saturating_sub((!taken.is_empty()).into());
        for it in taken.iter().filter_map(|it| self.entries.get(it)) {
            if it.queue == 0 {
                self.facts_first_in = most;
            }
            (waits[it.queue], self.passed_over[it.queue]) = (false, 0);
        }
        ensure!(!(are_first && waits[0]), "delays news about a member for other messages");
        for ((name, waits), count) in QUEUES.iter().zip(waits).zip(&mut self.passed_over) {
            *count += u32::from(waits);
            ensure!(*count <= most, "starves its {name}: {count} packets in a row have none");
        }
        Ok(())
    }

    /// The bytes that a packet has of each queue.
    fn bytes_taken(&self, datagram: &Datagram) -> [usize; 4] {
        let mut bytes = [0; 4];
        for message in &datagram.messages[datagram.explained..] {
            let queue = self.entries.get(message).map_or(0, |it| it.queue);
            bytes[queue] += message.len() + OVERHEAD;
        }
        bytes
    }

    /// A packet may have stayed empty, unless a message is sure to wait for one.
    fn doubt_shares(&mut self, step: &Step<'_>) {
        let is_sure = |(bytes, it): (&Bytes, &Entry)| {
            !it.is_new && self.is_sendable(it, step) && bytes.len() + 8 < room(step)
        };
        if !self.entries.iter().any(is_sure) {
            self.shares.doubt();
        }
    }

    /// Notes the order in which the queues choose for the next packet.
    fn begin_packet(&mut self, is_of_round: bool, step: &Step<'_>) {
        self.doubt_shares(step);
        let events = self.entries.values().filter(|it| it.queue == 3);
        let sure = events.clone().filter(|it| !it.is_new && !it.is_replaced && it.doubtful == 0);
        let bounds = [sure.count(), events.map(|it| it.doubtful.max(1)).sum()];
        self.shares.begin(step.now, bounds, is_of_round);
    }

    pub(super) fn duties(&self, duty: &mut Duty) {
        self.round_by.iter().for_each(|at| duty.add(*at, "gossip"));
    }

    /// Whether a message is sure to be sent in the next packet that has room. The last transmissions wait for the late round.
    fn is_sendable(&self, entry: &Entry, step: &Step<'_>) -> bool {
        let is_early =
            |limit: &u32| entry.sent + u32::from(self.may_be_late) * late(*limit, step) < *limit;
        entry.doubtful == 0 && !entry.is_replaced && self.limits[entry.queue].iter().all(is_early)
    }

    /// Whether a packet has all that it should, before its messages are counted.
    fn check_filling(&self, datagram: &Datagram, step: &Step<'_>) -> Verdict {
        let size = |messages: &mut dyn Iterator<Item = &Bytes>| {
            messages.map(|it| it.len() + OVERHEAD).sum::<usize>()
        };
        let room = room(step)
            .saturating_sub(size(&mut datagram.messages[..datagram.explained].iter()) + 8);
        let mut copies =
            self.entries.iter().flat_map(|(bytes, it)| repeat_n(bytes, it.doubtful.max(1)));
        let all_fit = copies.clone().count() < PARTS_MAX && size(&mut copies) <= room;
        let taken = &datagram.messages[datagram.explained..];
        let ranks: Vec<_> = taken
            .iter()
            .filter_map(|message| {
                let it = self.entries.get(message).filter(|it| it.doubtful == 0)?;
                Some(((it.queue, it.sent), message.len()))
            })
            .collect();
        let is_fair = !step.rules.is_serf();
        // A queue also had the room that those after it have taken.
        let bytes = self.bytes_taken(datagram);
        let left = [0, 1].map(|queue| {
            let is_later = |it: &usize| is_fair && self.shares.precedes(queue, *it);
            let later = (0..QUEUES.len()).filter(is_later).map(|it| bytes[it]).sum::<usize>();
            let others = bytes.iter().sum::<usize>() - later;
            if taken.len() < PARTS_MAX { room.saturating_sub(others) } else { 0 }
        });
        let last = ranks.iter().map(|it| it.0).max();
        for (message, entry) in &self.entries {
            let rank = (entry.queue, entry.sent);
            let outranks = entry.queue < 2
                && Some(rank) < last
                && ranks.iter().any(|&(other, len)| {
                    rank < other && message.len() <= len && (!is_fair || rank.0 == other.0)
                });
            let fits = all_fit || entry.queue < 2 && message.len() + OVERHEAD <= left[entry.queue];
            let is_due = (fits || outranks) && !entry.is_new && self.is_sendable(entry, step);
            ensure!(
                !is_due || taken.contains(message),
                "leaves out of a packet {}, although it is its turn",
                Message::describe(message)
            );
        }
        Ok(())
    }

    /// Checks the order of queries and user events in a packet of a gossip round.
    fn check_order(&self, messages: &[Bytes], peers: u32, step: &Step<'_>) -> Verdict {
        let round = if peers <= step.config.gossip_nodes { peers.max(1) } else { 1 };
        for queue in 2..QUEUES.len() {
            let entries = self.entries.iter().filter(|it| it.1.queue == queue);
            if messages.len() >= PARTS_MAX
                || entries.clone().any(|(_, it)| it.is_new || it.is_replaced || it.doubtful > 0)
            {
                continue;
            }
            let queued = entries.map(|(message, it)| Queued {
                message,
                serial: it.serial,
                sent: it.sent,
                is_late: !self.is_sendable(it, step),
            });
            // `earlier` has a bit for each queue that has chosen before this one.
            let check = |earlier: u8| {
                let is_earlier = |it: &Entry| it.queue != queue && earlier >> it.queue & 1 == 1;
                let before =
                    messages.iter().filter(|it| self.entries.get(*it).is_none_or(is_earlier));
                let room = room(step).saturating_sub(before.map(|it| it.len() + OVERHEAD).sum());
                order::check(
                    queued.clone().collect(),
                    queue == 2,
                    &Packet { messages, room, round },
                    step,
                )
            };
            if step.rules.is_serf() {
                check((1 << queue) - 1)?;
                continue;
            }
            let mask = |is_in: &dyn Fn(usize) -> bool| {
                (0..QUEUES.len()).filter(|it| is_in(*it)).fold(0, |mask, it| mask | 1 << it)
            };
            let earlier: u8 = mask(&|it| self.shares.precedes(it, queue));
            let later = mask(&|it| self.shares.precedes(queue, it));
            let mut orders = (0..16).filter(|it| it & earlier == earlier && it & later == 0);
            if !orders.any(|it| check(it).is_ok()) {
                return check(earlier);
            }
        }
        Ok(())
    }

    fn count(&mut self, datagram: &Datagram, step: &Step<'_>) -> Verdict {
        let mut last = [u64::MAX; 4];
        for message in &datagram.messages[datagram.explained..] {
            let Some(entry) = self.entries.get_mut(message) else {
                return Err(Stop::broken(format!(
                    "sends {} to {} without a reason",
                    Message::describe(message),
                    datagram.to
                )));
            };
            if let Some(
                Message::Event(UserEventMessage { ltime, .. })
                | Message::Query(QueryMessage { ltime, .. }),
            ) = (entry.queue >= 2 && step.rules.ordered_events)
                .then(|| Message::read(message))
                .flatten()
            {
                let is_ordered = std::mem::replace(&mut last[entry.queue], ltime) >= ltime;
                ensure!(is_ordered, "does not write the greatest Lamport time first");
            }
            entry.sent += 1;
            let [low, high] = self.limits[entry.queue];
            if entry.sent >= high && entry.doubtful == 0 {
                self.entries.remove(message);
            } else if entry.sent >= low {
                entry.doubtful = entry.doubtful.max(1);
            }
        }
        Ok(())
    }

    fn compare(&mut self, step: &Step<'_>) -> Verdict {
        let info = step.node.info();
        let found = [step.node.facts_len(), info.intent_queue, info.query_queue, info.event_queue];
        let mut bounds = [(0, 0); 4];
        self.entries.retain(|_, it| {
            it.is_new = false;
            let stays = !it.is_replaced && (it.doubtful == 0 || found[it.queue] > 0);
            bounds[it.queue].0 += usize::from(stays && it.doubtful == 0);
            bounds[it.queue].1 += usize::from(stays) * it.doubtful.max(1);
            stays
        });
        for ((name, found), (least, most)) in QUEUES.iter().zip(found).zip(bounds) {
            ensure!(
                (least..=most).contains(&found),
                "has {found} {name} in its queue instead of {least}"
            );
        }
        Ok(())
    }
}

/// Eager rounds, the late round and the repeats under loss need the mark on every member of SWIM's table.
pub(super) fn gossips_eagerly(table: &Table, step: &Step<'_>) -> bool {
    let has_mark = |it: &Row| it.state.is_none() || it.profile.vsn.delegate_min() == MARK;
    step.rules.eager_gossip && table.iter().all(has_mark)
}

/// How many of `limit` transmissions wait for the late round, if there is one.
fn late(limit: u32, step: &Step<'_>) -> u32 {
    if step.rules.eager_gossip { step.config.gossip_nodes.min(limit / 4) } else { 0 }
}

/// How many messages a queue of Serf holds at least.
pub(super) fn queue_depth(config: &Config) -> usize {
    if config.queue_depth_min > 0 { config.queue_depth_min } else { config.queue_depth_max }
}

/// The bytes of a gossip packet that messages can take.
pub(super) fn room(step: &Step<'_>) -> usize {
    let config = step.config;
    let label = if config.label.is_empty() { 0 } else { config.label.len() + 2 };
    let encryption = match (step.node.keyring().is_enabled(), config.protocol_version) {
        (false, _) => 0,
        (true, 1) => 45,
        (true, _) => 29,
    };
    config.packet_bytes_max.saturating_sub(2 + label + encryption)
}

impl Process {
    /// Queues a message of Serf, if it `is_news`.
    pub(super) fn pass_on(&mut self, is_news: bool, message: &Bytes, step: &Step<'_>) {
        if is_news && self.enqueue(message, step).is_some_and(|queue| queue >= 2) {
            self.recent.keep(message, step);
            if self.recent.is_burst(step) {
                self.loss.on_burst(step);
            }
        }
    }

    /// Returns the position of the message's queue, unless it fits no packet.
    pub(super) fn enqueue(&mut self, message: &Bytes, step: &Step<'_>) -> Option<usize> {
        if message.len() + OVERHEAD > room(step) {
            return None;
        }
        let queue = match SerfMessageType::from_byte(message[1]) {
            Some(SerfMessageType::Query) => 2,
            Some(SerfMessageType::UserEvent) => 3,
            _ => 1,
        };
        self.queues.pushed += 1;
        let entry = self.queues.entries.entry(message.clone());
        entry.and_modify(|it| it.doubtful = it.doubtful.max(1) + 1).or_insert(Entry {
            queue,
            serial: self.queues.pushed,
            is_new: true,
            ..Entry::default()
        });
        Some(queue)
    }

    /// A member has joined. The ack of a ping in the same datagram may still have carried a query, and so made it a late one.
    pub(super) fn drop_late_queries(&mut self, step: &Step<'_>) {
        let limit = self.transmit_limits(step.config)[1];
        let late = late(limit, step);
        for (message, it) in self.queues.entries.iter_mut().filter(|it| it.1.queue == 2) {
            let earlier = step.outputs.datagrams.iter().filter(|sent| sent.is_early);
            let sends = earlier.filter(|sent| sent.messages.contains(message));
            let is_late = it.sent as usize + sends.count() >= (limit - late) as usize;
            it.is_replaced |= late > 0 && is_late && it.doubtful == 0;
        }
    }

    fn transmit_limits(&self, config: &Config) -> [u32; 4] {
        let all = self.table.count(|it| it.status.is_some());
        [self.table.len(), all, all, all].map(|it| config.retransmit_mult * digits(it))
    }

    pub(super) fn begin_transmissions(&mut self, step: &Step<'_>) {
        self.queues.may_be_late = gossips_eagerly(&self.table, step);
        self.queues.limits = self.transmit_limits(step.config).map(|it| [it; 2]);
        self.queues.sees_loss[0] = self.sees_loss(step);
    }

    pub(super) fn hears_gossip(&self, row: &Row, step: &Step<'_>) -> bool {
        let is_recent = step.now - row.changed_at <= duration_nanos(step.config.gossip_to_the_dead);
        row.profile.node != self.me
            && (row.is_live() || row.state == Some(MemberState::Dead) && is_recent)
    }

    pub(super) fn check_gossip_target(&self, to: SocketAddr, step: &Step<'_>) -> Verdict {
        ensure!(
            self.table.iter().any(|it| it.addr() == to && self.hears_gossip(it, step)),
            "gossips to {to}, where it knows no live or recently dead member"
        );
        Ok(())
    }

    /// Accounts for all messages that nothing else has explained.
    pub(super) fn check_transmissions(&mut self, step: &Step<'_>) -> Verdict {
        if self.queues.entries.len() > ENTRIES_MAX {
            return Err(Stop::Undecided("more than 1,024 queued messages"));
        }
        let after = self.transmit_limits(step.config);
        for (limits, after) in self.queues.limits.iter_mut().zip(after) {
            *limits = [limits[0].min(after), limits[1].max(after)];
        }
        self.queues.sees_loss[1] = self.sees_loss(step);
        let is_eager = gossips_eagerly(&self.table, step);
        ensure!(
            (self.own().profile.vsn.delegate_min() == MARK) == step.rules.eager_gossip,
            "has versions that do not say whether it has `eager_gossip`"
        );
        let stays_eager = self.queues.may_be_late && is_eager;
        self.queues.may_be_late |= is_eager;
        if self.queues.may_be_late {
            self.queues.pays_until = step.now + 2 * duration_nanos(step.config.gossip_interval);
        }
        self.doubt_overflow(step.config);
        let has_news = self.queues.entries.values().any(|it| it.is_new);
        let peers = self.table.count(Row::is_live).saturating_sub(1);
        let peers = u32::try_from(peers).unwrap_or(u32::MAX);
        let is_of_round = peers <= step.config.gossip_nodes || self.table.changed_at == step.now;
        let mut packets = 0;
        for datagram in &step.outputs.datagrams {
            let is_gossip = datagram.explained == 0;
            self.queues.update_limits();
            if !step.rules.is_serf() {
                self.queues.begin_packet(is_of_round, step);
                self.queues.check_fairness(datagram, step)?;
            }
            if is_gossip
                || datagram.explained == 1
                    && !datagram.is_bare
                    && datagram.messages[0][0] != MessageType::User as u8
            {
                self.queues.check_filling(datagram, step)?;
            }
            if is_gossip && step.rules.ordered_events && self.table.changed_at < step.now {
                self.queues.check_order(&datagram.messages, peers, step)?;
            }
            self.queues.shares.add(self.queues.bytes_taken(datagram));
            self.queues.count(datagram, step)?;
            ensure!(step.is_timeout || !is_gossip, "gossips between its rounds");
            packets += usize::from(is_gossip);
        }
        self.queues.update_limits();
        self.queues.doubt_shares(step);
        self.check_round(packets, has_news, step)?;
        self.check_reachable_targets(packets, step)?;
        (self.queues.limits, self.queues.may_be_late) = (after.map(|it| [it; 2]), is_eager);
        self.queues.update_limits();
        // A probe in the same instant may have emptied the queue before the round.
        let is_old = |it: &Entry| !it.is_new && self.queues.is_sendable(it, step);
        if step.is_timeout && !self.queues.entries.values().any(is_old) {
            self.queues.round_by.take_if(|at| *at <= step.now);
        }
        self.queues.compare(step)?;
        self.plan_round(packets > 0, has_news, stays_eager, step);
        Ok(())
    }

    /// Which messages a full queue drops is left open.
    fn doubt_overflow(&mut self, config: &Config) {
        let limit = queue_depth(config);
        for queue in 1..QUEUES.len() {
            if self.queues.entries.len() > limit
                && self.queues.entries.values().filter(|it| it.queue == queue).count() > limit
            {
                self.queues
                    .entries
                    .values_mut()
                    .filter(|it| it.queue == queue)
                    .for_each(|it| it.doubtful = it.doubtful.max(1));
            }
        }
    }

    /// The members that a round is sure to reach. One target may be a neighbor in the ring, which leaves a smaller random choice.
    fn sure_targets(&self, step: &Step<'_>) -> usize {
        if let Some(reachable) = self.reachable_targets(step) {
            return reachable;
        }
        let (fanout, eligible) =
            (step.config.gossip_nodes as usize, self.table.count(|it| self.hears_gossip(it, step)));
        let sure = self.table.sure_choice(fanout, eligible);
        let has_neighbor = step.rules.ring_gossip && fanout > 1;
        if has_neighbor {
            sure.min(1 + self.table.sure_choice(fanout - 1, eligible.saturating_sub(1)))
        } else {
            sure
        }
    }

    fn check_round(&self, packets: usize, has_news: bool, step: &Step<'_>) -> Verdict {
        if packets == 0 || self.table.changed_at == step.now {
            return Ok(());
        }
        let is_left = self.queues.entries.iter().any(|(bytes, it)| {
            !it.is_new && self.queues.is_sendable(it, step) && bytes.len() + 8 < room(step)
        });
        let least = if is_left { self.sure_targets(step) } else { 0 };
        let most = step.config.gossip_nodes as usize * if has_news { 3 } else { 1 };
        ensure!((least..=most).contains(&packets), "gossips to {packets} members in one round");
        Ok(())
    }

    fn plan_round(&mut self, has_gossiped: bool, has_news: bool, is_eager: bool, step: &Step<'_>) {
        let (interval, now) = (duration_nanos(step.config.gossip_interval), step.now);
        let is_urgent = std::mem::take(&mut self.queues.is_urgent);
        let was_idle = self.queues.busy_at.is_none_or(|at| at.saturating_add(2 * interval) < now);
        if !self.queues.entries.is_empty() {
            self.queues.busy_at = Some(Nanos::MAX);
        } else if has_news || self.queues.busy_at == Some(Nanos::MAX) {
            self.queues.busy_at = Some(now);
        }
        let is_due = |(bytes, it): (&Bytes, &Entry)| {
            self.queues.is_sendable(it, step) && bytes.len() + 8 < room(step)
        };
        let has_work = interval > 0
            && self.queues.entries.iter().any(is_due)
            && self.has_peers()
            && self.sure_targets(step) > 0;
        let is_at_once = is_eager && has_news && was_idle && !step.has_answered_join;
        let next = self.queues.pays_until.max(now + interval);
        self.queues.round_by = has_work.then(|| match self.queues.round_by {
            _ if has_gossiped => next,
            _ if is_at_once || is_urgent => now,
            planned => planned.unwrap_or(next),
        });
    }
}
