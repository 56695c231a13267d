//! The links between agents. They behave like TCP, except that Raft messages are also lost, duplicated and reordered.

use std::collections::{BTreeMap, VecDeque};

use uwasa_catalog::agent::{Input, LinkId};
use uwasa_catalog::rpc::Message;
use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::world::{Event, Work, World};

/// The side of a machine that reaches all others.
pub(crate) const BOTH_SIDES: u8 = u8::MAX;
/// A link that is cut for this long breaks.
const CUT_TIMEOUT: u64 = 4 * SECOND;

/// One end of a link: the machine, the incarnation of its agent, and that agent's id of the link.
pub(super) type EndId = (usize, u64, LinkId);

#[derive(Default)]
struct End {
    /// `None` during the dial.
    peer: Option<EndId>,
    /// The messages on their way to this end, with their earliest arrival.
    inbox: VecDeque<(Instant, Message)>,
    cut_since: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Network {
    /// The partition of each machine: only machines with the same number reach each other.
    pub(crate) sides: Vec<u8>,
    /// The share of Raft messages that is lost, in millionths.
    pub(crate) loss: u32,
    /// The share that arrives a second time, up to five seconds later.
    pub(crate) duplicates: u32,
    ends: BTreeMap<EndId, End>,
}

impl Network {
    fn connects(&self, a: usize, b: usize) -> bool {
        let sides = [self.sides[a], self.sides[b]];
        sides[0] == sides[1] || sides.contains(&BOTH_SIDES)
    }

    pub(super) fn close(&mut self, end: EndId) {
        self.ends.remove(&end);
    }

    pub(super) fn forget(&mut self, machine: usize) {
        self.ends.retain(|end, _| end.0 != machine);
    }

    /// The machines with which this one has links.
    pub(crate) fn peers(&self, machine: usize) -> Vec<usize> {
        let own = self.ends.iter().filter(|(id, _)| id.0 == machine);
        own.filter_map(|(_, end)| Some(end.peer?.0)).collect()
    }
}

impl World {
    pub(super) fn dial(&mut self, end: EndId, to: usize) {
        self.network.ends.insert(end, End::default());
        self.at(MILLISECOND, Event::Connect(end, to));
    }

    pub(super) fn connect(&mut self, end: EndId, to: usize) {
        let (from, now) = (end.0, self.now);
        if !self.network.ends.contains_key(&end) {
            return;
        }
        if !self.network.connects(from, to) || !self.is_up(to) {
            return self.break_link(end, SECOND / 2);
        }
        if self.machines[from].paused.max(self.machines[to].paused) > now {
            return self.at(100 * MILLISECOND, Event::Connect(end, to));
        }
        let (sent, peer) = (self.agent(from).hello().clone(), self.agent(to).hello().clone());
        let callee = &mut self.machines[to];
        let link = callee.agent.as_mut().expect("it runs").accept(&peer, sent.clone(), now);
        let other = (to, callee.incarnation, link);
        self.network.ends.insert(other, End { peer: Some(end), ..End::default() });
        self.network.ends.insert(end, End { peer: Some(other), ..End::default() });
        self.work(from, end.1, Work::Input(Box::new(Input::Connected { link: end.2, sent, peer })));
        self.execute_outputs(to);
    }

    fn break_link(&mut self, end: EndId, delay: u64) {
        self.network.close(end);
        self.work_at(delay, end.0, Work::Input(Box::new(Input::Closed(end.2))));
    }

    pub(super) fn transmit(&mut self, from: EndId, message: Message) {
        let Some(to) = self.network.ends.get(&from).and_then(|end| end.peer) else { return };
        let is_raft = matches!(message, Message::Raft(_));
        let longest = if is_raft && self.rng.chance(10_000) { SECOND } else { 2 * MILLISECOND };
        let delay = MILLISECOND / 5 + self.rng.below(longest);
        if let Message::Raft(bytes) = &message {
            if self.network.duplicates > 0 && self.rng.chance(self.network.duplicates) {
                let copy = Input::Message(to.2, Message::Raft(bytes.clone()));
                let longest = (5 * SECOND) >> self.rng.below(10);
                let delay = self.rng.below(longest);
                self.at(delay, Event::Work(to.0, to.1, Work::Input(Box::new(copy))));
            }
            if self.network.connects(from.0, to.0) && !self.rng.chance(self.network.loss) {
                let work = Work::Input(Box::new(Input::Message(to.2, message)));
                self.at(delay, Event::Work(to.0, to.1, work));
            }
        } else if let Some(end) = self.network.ends.get_mut(&to) {
            end.inbox.push_back((self.now.plus_nanos(delay), message));
            self.at(delay, Event::Deliver(to));
        }
    }

    /// Hands the messages that have arrived to an agent, unless its link is cut or it is paused.
    pub(super) fn deliver(&mut self, id: EndId) {
        while let Some(end) = self.network.ends.get(&id)
            && end.inbox.front().is_some_and(|(arrival, _)| *arrival <= self.now)
            && end.peer.is_some_and(|peer| self.network.connects(id.0, peer.0))
            && self.machines[id.0].paused <= self.now
            && let Some((_, message)) =
                self.network.ends.get_mut(&id).and_then(|end| end.inbox.pop_front())
        {
            self.work(id.0, id.1, Work::Input(Box::new(Input::Message(id.2, message))));
        }
    }

    /// Retransmits what a cut has delayed, and breaks the links that are cut for long or whose other end is gone.
    pub(super) fn check_links(&mut self) {
        let open = self.network.ends.iter().filter_map(|(id, end)| Some((*id, end.peer?)));
        for (id, peer) in open.collect::<Vec<_>>() {
            self.deliver(id);
            let is_cut = !self.network.connects(id.0, peer.0) || !self.is_up(peer.0);
            let is_reset = !is_cut && !self.network.ends.contains_key(&peer);
            let Some(end) = self.network.ends.get_mut(&id) else { continue };
            end.cut_since = is_cut.then(|| end.cut_since.unwrap_or(self.now));
            if is_reset || end.cut_since.is_some_and(|at| self.now.nanos_since(at) >= CUT_TIMEOUT) {
                self.break_link(id, 0);
            }
        }
        self.at(100 * MILLISECOND, Event::CheckLinks);
    }
}
