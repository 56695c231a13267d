//! How user events spread.
//!
//! A node has a coalesced event some time before it delivers the event to its handlers, and may deliver a newer one of the same
//! name in its place. Both times are measured. Expectations judge the delivery, which is all that a real agent shows.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::event::UserEvent;
use uwasa_core::trace::EventPath;
use uwasa_sim_scenario::{Nanos, NodeIndex};
use xxhash_rust::xxh3::Xxh3;

use super::matrix::NodeSet;
use super::measurements::{Coalescing, EventSpread};
use super::reach::Reach;

/// One sent user event.
#[derive(Debug)]
pub struct Sent {
    /// Name.
    pub name: String,
    payload: Vec<u8>,
    /// Sender.
    pub from: NodeIndex,
    /// The virtual time.
    pub sent_at: Nanos,
    /// Who has delivered it, of the nodes that were live when it was sent, its sender included.
    pub reach: Reach,
    /// When it came to nodes outside the audience: they booted or joined later.
    outside: Vec<(Nanos, NodeIndex)>,
    /// Nodes that delivered it once more, as often as they did.
    again: Vec<NodeIndex>,
    by_push_pull: u32,
    packets_before: u64,
    packets_until_last: u64,
    /// `None`: it is not coalesced.
    held: Option<Held>,
}

/// What is known only of a coalesced event.
#[derive(Debug)]
struct Held {
    /// Who has it, delivered or not.
    received: Reach,
    /// The nodes that `Sent::reach` counts because they have delivered a newer event in its place.
    replaced: BTreeSet<NodeIndex>,
    /// `None`: its sender has not sent it.
    ltime: Option<u64>,
}

/// The coalesced events of one name.
#[derive(Debug, Default)]
struct Series {
    /// Their numbers, in order of sending.
    events: Vec<u32>,
    /// For each node, how many of `events` precede its latest delivery, and which of those that delivery has not replaced.
    behind: BTreeMap<NodeIndex, (usize, Vec<u32>)>,
}

impl Sent {
    /// How often `node` has delivered it, in all its lives.
    #[must_use]
    pub fn deliveries(&self, node: NodeIndex) -> usize {
        let again = self.again.iter().filter(|other| **other == node).count();
        usize::from(self.has_come_to(node)) + again
    }

    fn has_come_to(&self, node: NodeIndex) -> bool {
        self.reach.times().iter().chain(&self.outside).any(|(_, other)| *other == node)
            && self.held.as_ref().is_none_or(|it| !it.replaced.contains(&node))
    }

    fn note_path(&mut self, path: Option<EventPath>, packets: u64) {
        match path {
            Some(EventPath::PushPull) => self.by_push_pull += 1,
            Some(EventPath::Gossip) => self.packets_until_last = packets,
            Some(EventPath::Local) | None => {}
        }
    }
}

/// Every sent user event.
#[derive(Debug, Default)]
pub struct Events {
    sent: Vec<Sent>,
    /// From a hash of Lamport time, name and payload to the indexes in `sent`, in order of sending.
    index: BTreeMap<u64, Vec<u32>>,
    /// Pairs of sendings that are one event for the protocol: the first and the later one.
    twins: Vec<(u32, u32)>,
    /// Being sent right now: its Lamport time is not known yet.
    sending: Option<u32>,
    /// Those that wait for space in the queue of their sender, which sends them in order.
    delayed: BTreeSet<(NodeIndex, u32)>,
    /// The events that were accepted in the current input, and not delivered: by whom, their Lamport times and their paths.
    paths: Vec<(NodeIndex, u64, EventPath)>,
    /// The coalesced events by name, and by Lamport time.
    series: BTreeMap<String, Series>,
    held_by_ltime: BTreeSet<(u64, u32)>,
}

impl Events {
    /// Every sent event, in order of sending.
    #[must_use]
    pub fn sent(&self) -> &[Sent] {
        &self.sent
    }

    /// A node is about to send an event; its number.
    pub fn begin(
        &mut self,
        now: Nanos,
        from: NodeIndex,
        (name, payload, is_coalesced): (&str, &[u8], bool),
        audience: NodeSet,
        packets: u64,
    ) -> u32 {
        let event = u32::try_from(self.sent.len()).expect("fewer than 2^32 events");
        let held = is_coalesced.then(|| {
            self.series.entry(name.into()).or_default().events.push(event);
            Held { received: Reach::new(audience.clone()), replaced: BTreeSet::new(), ltime: None }
        });
        self.sent.push(Sent {
            name: name.into(),
            payload: payload.into(),
            from,
            sent_at: now,
            reach: Reach::new(audience),
            outside: Vec::new(),
            again: Vec::new(),
            by_push_pull: 0,
            packets_before: packets,
            packets_until_last: packets,
            held,
        });
        event
    }

    pub(crate) fn set_reachable(&mut self, event: usize, reachable: NodeSet) {
        self.sent[event].reach.set_reachable(reachable);
    }

    /// The input that sends event `event` is being handled until [`Events::end_input`].
    pub const fn sending(&mut self, event: u32) {
        self.sending = Some(event);
    }

    /// One input was handled completely.
    pub fn end_input(&mut self, now: Nanos, packets: u64) {
        if let Some(event) = self.sending.take() {
            self.delayed.insert((self.sent[event as usize].from, event));
        }
        // What was accepted and not delivered is in the coalescer. The trace gives only its Lamport time, so concurrent events
        // with one time count as received in order of sending.
        for (node, ltime, path) in self.paths.drain(..).filter(|it| it.2 != EventPath::Local) {
            for &(_, event) in self.held_by_ltime.range((ltime, 0)..=(ltime, u32::MAX)) {
                let sent = &mut self.sent[event as usize];
                let delay = now - sent.sent_at;
                if sent.held.as_mut().is_some_and(|it| it.received.hear(node, delay)) {
                    sent.note_path(Some(path), packets);
                    break;
                }
            }
        }
    }

    /// The node has sent this event with this Lamport time, or refused it.
    pub(crate) fn answered(&mut self, now: Nanos, node: NodeIndex, event: u32, ltime: Option<u64>) {
        self.delayed.remove(&(node, event));
        let sent = &mut self.sent[event as usize];
        // Even the sender delivers a coalesced event later, or never, so the event is identified now.
        let Some((held, ltime)) = sent.held.as_mut().filter(|it| it.ltime.is_none()).zip(ltime)
        else {
            return;
        };
        held.ltime = Some(ltime);
        held.received.hear(node, now - sent.sent_at);
        if ltime > 0 {
            let key = key_of(ltime, &sent.name, &sent.payload);
            self.held_by_ltime.insert((ltime, event));
            self.file(key, event);
        }
    }

    /// A new process starts on this host, which knows nothing of delayed events.
    pub(crate) fn restarted(&mut self, node: NodeIndex) {
        self.delayed.retain(|(from, _)| *from != node);
    }

    /// A node accepted an event for the first time.
    pub fn accepted(&mut self, node: NodeIndex, ltime: u64, path: EventPath) {
        self.paths.push((node, ltime, path));
    }

    /// A node delivered an event to its application. `packets`: datagrams sent by all nodes so far.
    pub fn delivered(&mut self, now: Nanos, node: NodeIndex, event: &UserEvent, packets: u64) {
        self.delivered_over(now, node, event, packets, &|_| true);
    }

    /// `has_link` tells whether a host can send to `node`.
    pub(crate) fn delivered_over(
        &mut self,
        now: Nanos,
        node: NodeIndex,
        event: &UserEvent,
        packets: u64,
        has_link: &dyn Fn(NodeIndex) -> bool,
    ) {
        let key = key_of(event.ltime, &event.name, &event.payload);
        let accepted = self.paths.iter().position(|it| it.1 == event.ltime);
        let path = accepted.map(|at| self.paths.remove(at).2);
        if path == Some(EventPath::Local) {
            self.identify(node, key, event);
        }
        let Some(same) = self.index.get(&key) else { return };
        // Of events that the protocol cannot tell apart, a node runs one: its own, or one that a neighbor has.
        let unlikeliness = |index: &&u32| {
            let it = &self.sent[**index as usize];
            let is_near =
                || it.reach.times().iter().chain(&it.outside).any(|(_, from)| has_link(*from));
            (same.len() > 1).then(|| {
                let is_new = !it.has_come_to(node);
                [it.from == node && is_new, is_near(), is_new && it.reach.is_for(node)]
                    .map(|it| !it)
            })
        };
        let Some(&index) = same.iter().min_by_key(unlikeliness) else { return };
        let sent = &mut self.sent[index as usize];
        let delay = now - sent.sent_at;
        let is_new = sent.held.as_mut().is_none_or(|it| it.received.hear(node, delay));
        let was_replaced = sent.held.as_mut().is_some_and(|it| it.replaced.remove(&node));
        // A restarted node may deliver it again; only the first time counts.
        match sent.reach.hear(node, delay) {
            true => sent.note_path(path.filter(|_| is_new), packets),
            false if was_replaced => {}
            false if sent.has_come_to(node) => sent.again.push(node),
            false => sent.outside.push((delay, node)),
        }
        self.replace_older(now, node, index);
    }

    /// A node delivers an event as it sends it: finds out which of its sendings that is.
    fn identify(&mut self, node: NodeIndex, key: u64, event: &UserEvent) {
        let delayed = self.delayed.range((node, 0)..=(node, u32::MAX)).map(|it| it.1);
        let Some(number) = delayed.chain(self.sending).find(|it| {
            let it = &self.sent[*it as usize];
            it.from == node && *it.name == *event.name && it.payload == event.payload
        }) else {
            return;
        };
        self.delayed.remove(&(node, number));
        self.sending.take_if(|it| *it == number);
        self.sent[number as usize].held.iter_mut().for_each(|it| it.ltime = Some(event.ltime));
        self.file(key, number);
    }

    /// A node has delivered event number `newer`. If that is coalesced, it stands for the older coalesced events of its name.
    ///
    /// An event that was sent later, but with a lower Lamport time, is not older: the coalescer drops it, and it counts as lost.
    fn replace_older(&mut self, now: Nanos, node: NodeIndex, newer: u32) {
        let sent = &self.sent[newer as usize];
        let Some(ltime) = sent.held.as_ref().and_then(|it| it.ltime) else { return };
        let Some(Series { events, behind }) = self.series.get_mut(&sent.name) else { return };
        let (passed, open) = behind.entry(node).or_default();
        let position = events.partition_point(|it| *it < newer).max(*passed);
        open.extend(&events[std::mem::replace(passed, position)..position]);
        open.retain(|&older| {
            let Sent { held: Some(held), reach, sent_at, .. } = &mut self.sent[older as usize]
            else {
                return false;
            };
            let is_older = older < newer && held.ltime.is_some_and(|it| it < ltime);
            if is_older && reach.hear(node, now - *sent_at) {
                held.received.hear(node, now - *sent_at);
                held.replaced.insert(node);
            }
            !is_older
        });
    }

    /// Sending `event` has become known to the protocol as `key`.
    fn file(&mut self, key: u64, event: u32) {
        let same = self.index.entry(key).or_default();
        self.twins.extend(same.first().map(|first| (*first, event)));
        same.push(event);
    }

    /// A node crashes, leaves or is restarted.
    pub fn stopped(&mut self, node: NodeIndex) {
        for sent in &mut self.sent {
            sent.reach.stopped(node);
            sent.held.iter_mut().for_each(|it| it.received.stopped(node));
        }
    }

    /// Pairs of sendings that the protocol cannot tell apart.
    pub fn twins(&self) -> impl Iterator<Item = (&Sent, &Sent)> {
        self.twins.iter().map(|&(a, b)| (&self.sent[a as usize], &self.sent[b as usize]))
    }

    /// See [`Membership::last_progress`](super::measurements::Membership::last_progress).
    pub(super) fn last_progress(&self) -> Vec<Option<Nanos>> {
        let of = |(index, sent): (u32, &Sent)| {
            let reach = sent.held.as_ref().map_or(&sent.reach, |it| &it.received);
            let is_live = |node| reach.steady().contains(node);
            if is_live(sent.from) && self.delayed.contains(&(sent.from, index)) {
                return Some(Nanos::MAX);
            }
            let (delay, _) = reach.times().iter().rfind(|it| is_live(it.1))?;
            Some(sent.sent_at + delay)
        };
        (0..).zip(&self.sent).map(of).collect()
    }

    /// The measurements, for the result.
    #[must_use]
    pub fn spreads(&self, name_of: impl Fn(NodeIndex) -> String) -> Vec<EventSpread> {
        self.sent
            .iter()
            .map(|sent| {
                let audience = sent.reach.audience();
                let packets = sent.packets_until_last - sent.packets_before;
                EventSpread {
                    name: sent.name.clone(),
                    from: name_of(sent.from),
                    sent_at: sent.sent_at,
                    audience,
                    delays: sent.reach.delays(),
                    by_push_pull: sent.by_push_pull,
                    packets_per_node: packets as f64 / f64::from(audience.max(1)),
                    coalescing: sent.held.as_ref().map(|it| Coalescing {
                        received: Some(Vec::from_iter(
                            it.received
                                .times()
                                .iter()
                                .filter(|it| sent.reach.is_for(it.1))
                                .map(|it| it.0),
                        )),
                        replaced: it.replaced.len(),
                    }),
                }
            })
            .collect()
    }
}

fn key_of(ltime: u64, name: &str, payload: &[u8]) -> u64 {
    let mut hash = Xxh3::new();
    hash.update(&ltime.to_le_bytes());
    hash.update(&(name.len() as u64).to_le_bytes());
    hash.update(name.as_bytes());
    hash.update(payload);
    hash.digest()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(list: &[NodeIndex]) -> NodeSet {
        let mut set = NodeSet::new(4);
        for &node in list {
            set.set(node, true);
        }
        set
    }

    fn event(ltime: u64) -> UserEvent {
        UserEvent { ltime, name: "deploy".into(), payload: vec![1].into(), coalesce: false }
    }

    fn send(events: &mut Events, now: Nanos, from: NodeIndex, audience: &[NodeIndex], ltime: u64) {
        let number = events.begin(now, from, ("deploy", &[1], false), nodes(audience), 0);
        events.sending(number);
        events.accepted(from, ltime, EventPath::Local);
        events.delivered(now, from, &event(ltime), 0);
        events.end_input(now, 0);
    }

    #[test]
    fn a_delivery_counts_for_one_of_two_equal_events() {
        let mut events = Events::default();
        send(&mut events, 100, 0, &[0, 1, 3], 7);
        events.delivered(150, 2, &event(7), 0);
        send(&mut events, 200, 1, &[0, 1, 2, 3], 7);
        events.delivered(300, 3, &event(7), 0);
        let delays: Vec<_> = events.sent().iter().map(|sent| sent.reach.delays()).collect();
        assert_eq!(delays, [vec![0, 200], vec![0]]);
        let twins: Vec<_> = events.twins().map(|(a, b)| (a.from, b.from)).collect();
        assert_eq!(twins, [(0, 1)]);
    }

    #[test]
    fn a_coalesced_event_replaces_only_those_that_are_older_by_both_clocks() {
        let mut events = Events::default();
        // The second is refused, and the fourth comes from a node whose clock is behind.
        for (now, ltime) in [(10, Some(5)), (20, None), (30, Some(7)), (40, Some(6))] {
            let number = events.begin(now, 0, ("deploy", &[1], true), nodes(&[0, 1]), 0);
            events.answered(now, 0, number, ltime);
        }
        events.delivered(1_000, 1, &event(7), 0);
        let delays = Vec::from_iter(events.sent().iter().map(|it| it.reach.delays()));
        assert_eq!(delays, [vec![990], vec![], vec![970], vec![]]);
        assert_eq!(Vec::from_iter(events.sent().iter().map(|it| it.deliveries(1))), [0, 0, 1, 0]);
    }

    #[test]
    fn a_delivery_outside_the_audience_is_not_counted() {
        let mut events = Events::default();
        send(&mut events, 100, 0, &[0, 1], 7);
        events.delivered(150, 2, &event(7), 0);
        assert_eq!(events.sent()[0].reach.delays(), [0]);
        assert_eq!(events.twins().count(), 0);
    }
}
