//! Finds the members that a node can still reach when most are behind a cut, so that its gossip is not wasted on the others.
//!
//! docs/protocol.md, "Cut off". The search uses plain pings, which Serf's agents answer too. Silence accuses nobody.
//!
//! Times are those of a LAN.
//!
//! 1. A search begins when a probe fails, and fewer than half of the requested nacks have arrived within 1.25 × `probe_timeout` of the
//!    request. After a crash the relays do answer, so there is no search.
//! 2. The node pings the candidates for gossip, four at a time and five times per `gossip_interval` (100 a second). It stops when ten
//!    have answered, when it has tried all, or after 1,024 pings. Acks count for `probe_timeout` longer. A missing ack accuses nobody.
//! 3. From the first ack on, the node has *reachable members*. They are two thirds of its gossip targets (rounded, and taken in turn),
//!    and the node assumes loss (`loss.rs`). The answers to a later search replace them.
//! 4. At the first ack of each search, the node queues its recent user events and queries again (`serf/resend.rs`).
//! 5. After three answered probes in a row, the node forgets its reachable members.
//!
//! While probes keep failing, the next search waits until the last one has averaged two pings per `gossip_interval` (10 a second). A node
//! that nobody answers gossips as usual. There is no search in these cases:
//!
//! - A single nack has arrived, and two of the last eight probes were answered only through a relay or TCP. Nacks then get lost too.
//! - With `verify_deaths`, a late ack of an earlier probe has arrived between the request and the end of the probe. The network is then
//!   probably congested, and more pings would prolong that.
//! - The node is congested by a burst of its own (`loss.rs`).

use smallvec::SmallVec;

use crate::base::time::{Instant, duration_nanos};
use crate::base::timers::TimerKind;
use crate::layer::{Send, SwimCx};
use crate::note::Note;
use crate::pool::NodeId;
use crate::swim::Swim;
use crate::swim::gossip::hears_gossip;

/// A search sends `BATCH` pings at a time, and that `BATCHES_PER_ROUND` times per gossip interval: 100 a second in a LAN.
const BATCH: usize = 4;
const BATCHES_PER_ROUND: u64 = 5;
/// The next search waits until the last one has averaged this many pings per gossip interval: 10 a second in a LAN.
const MEAN_PINGS_PER_ROUND: u64 = 2;
const PINGS_MAX: usize = 1_024;
/// A search stops pinging at this many answers. With fewer, some member of a large side would be found by nobody.
const ANSWERS_WANTED: usize = 10;
/// If this many of the last eight probes were answered only through a relay or TCP, packets get lost, and so do nacks.
const INDIRECT_ACKS_UNDER_LOSS: u32 = 2;
/// This many answered probes in a row show that the cut is over.
const GOOD_PROBES: u8 = 3;

#[derive(Debug, Default)]
pub(super) struct Reach {
    /// The members that have answered a search. The list is emptied when the cut is over.
    reachable: Vec<NodeId>,
    /// The position in `reachable` of the last gossip target.
    turn: usize,
    /// The probes that were answered since the last one that failed.
    good_probes: u8,
    /// A bit for each of the last eight probes, which is set if only a relay or TCP brought its ack.
    indirect_acks: u8,
    /// No search begins before this time.
    next_search_at: Instant,
    search: Option<Box<Search>>,
    /// The current input has brought the first answer of a search.
    has_first_answer: bool,
}

#[derive(Debug)]
struct Search {
    /// When the next step is due. Its timer is `Suspicion` with the node's own id.
    due: Instant,
    stage: Stage,
    /// The sequence number and the target of each ping.
    pings: Vec<(u32, NodeId)>,
    answered: Vec<NodeId>,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Nacks can arrive after their probe has ended. This many more of them call the search off.
    AwaitsNacks {
        seq_no: u32,
        count: u32,
    },
    Pings(Walk),
    AwaitsAcks,
}

/// Visits each place of the member table once. Its steps are long, because neighbors in the table often share a rack.
#[derive(Clone, Copy, Debug)]
struct Walk {
    place: usize,
    stride: usize,
    len: usize,
    left: usize,
}

impl Walk {
    fn new(len: usize, start: usize) -> Self {
        let is_coprime = |stride: &usize| {
            let (mut one, mut other) = (*stride, len);
            while other > 0 {
                (one, other) = (other, one % other);
            }
            one == 1
        };
        // Near the golden ratio, the places visited so far are spread most evenly.
        let stride = (len * 618 / 1_000..len).find(is_coprime).unwrap_or(1);
        Self { place: start, stride, len, left: len }
    }
}

impl Iterator for Walk {
    type Item = usize;

    fn next(&mut self) -> Option<usize> {
        self.left = self.left.checked_sub(1)?;
        self.place = (self.place + self.stride) % self.len;
        Some(self.place)
    }
}

/// What the relays of a failed probe have reported.
#[derive(Clone, Copy)]
pub(super) struct Nacks {
    pub(super) seq_no: u32,
    pub(super) asked_at: Instant,
    pub(super) expected: u32,
    pub(super) received: u32,
}

impl Reach {
    pub(super) fn is_cut_off(&self) -> bool {
        !self.reachable.is_empty()
    }

    pub(super) fn hold_names(&self, held: &mut Vec<NodeId>) {
        held.extend(&self.reachable);
        held.extend(self.search.iter().flat_map(|it| &it.pings).map(|it| it.1));
    }

    pub(super) fn on_good_probe(&mut self, is_indirect: bool) {
        self.indirect_acks = self.indirect_acks << 1 | u8::from(is_indirect);
        self.good_probes = self.good_probes.saturating_add(1);
        if self.good_probes == GOOD_PROBES {
            (self.reachable, self.next_search_at) = (Vec::new(), Instant::ZERO);
        }
    }

    /// Takes an ack if it answers a ping of the search.
    pub(super) fn on_ack(&mut self, seq_no: u32) -> bool {
        let Some(search) = &mut self.search else { return false };
        let Some(&(_, id)) = search.pings.iter().rfind(|it| it.0 == seq_no) else { return false };
        self.has_first_answer |= search.answered.is_empty();
        // The member is a gossip target at once: an event that is sent now cannot wait for the end of the search.
        for members in [&mut search.answered, &mut self.reachable] {
            if !members.contains(&id) {
                members.push(id);
            }
        }
        true
    }
}

impl Swim {
    /// Whether the current input has brought the first answer of a search. It says so only once.
    pub(crate) fn take_first_answer(&mut self) -> bool {
        core::mem::take(&mut self.reach.has_first_answer)
    }

    /// A probe has failed. If most of its relays stay silent too, the fault is probably not the target's.
    pub(super) fn plan_search(&mut self, nacks: Nacks, cx: &mut SwimCx<'_>) {
        let is_lossy = self.reach.indirect_acks.count_ones() >= INDIRECT_ACKS_UNDER_LOSS;
        (self.reach.good_probes, self.reach.indirect_acks) = (0, self.reach.indirect_acks << 1);
        // The number of nacks that show that this node is not cut off.
        let enough = if is_lossy { nacks.expected.min(1) } else { nacks.expected.div_ceil(2) };
        let count = enough.saturating_sub(nacks.received);
        let fanout = cx.config.gossip_nodes as usize;
        // In a smaller cluster, each round goes to all members.
        let is_useful =
            fanout > 0 && self.table.len() > fanout + 1 && !cx.config.gossip_interval.is_zero();
        let is_free = self.reach.search.is_none() && self.reach.next_search_at <= cx.now;
        if count == 0 || !is_useful || !is_free || !cx.config.rules().ring_gossip {
            return;
        }
        // The nacks are probably late too, and a search would prolong the congestion. `is_network_slow` would not do here, because
        // it still holds long after a congested uplink has failed.
        if self.late_acks.has_arrived_since(nacks.asked_at) {
            return;
        }
        // A relay waits for `probe_timeout`. The rest is for the way there and back.
        let timeout = duration_nanos(cx.config.probe_timeout);
        let due = nacks.asked_at.plus_nanos(timeout + timeout / 4).max(cx.now);
        let stage = Stage::AwaitsNacks { seq_no: nacks.seq_no, count };
        self.reach.search =
            Some(Box::new(Search { due, stage, pings: Vec::new(), answered: Vec::new() }));
        cx.timers.add(due, TimerKind::Suspicion(self.me));
    }

    /// A nack has arrived after the end of its probe.
    pub(super) fn on_late_nack(&mut self, of_probe: u32, cx: &mut SwimCx<'_>) {
        let is_called_off = |search: &mut Box<Search>| match &mut search.stage {
            Stage::AwaitsNacks { seq_no, count } if *seq_no == of_probe => {
                *count = count.saturating_sub(1);
                *count == 0
            }
            Stage::AwaitsNacks { .. } | Stage::Pings(_) | Stage::AwaitsAcks => false,
        };
        if let Some(search) = self.reach.search.take_if(is_called_off) {
            cx.timers.cancel(search.due, TimerKind::Suspicion(self.me));
        }
    }

    /// Takes the step of the search that is due.
    pub(super) fn advance_search(&mut self, cx: &mut SwimCx<'_>) {
        let Some(mut search) = self.reach.search.take() else { return };
        let len = self.table.len();
        let mut walk = match search.stage {
            // The probe has failed behind a backlog. A search would add its pings to that, and then the recent messages once more.
            Stage::AwaitsNacks { .. } if self.loss.is_congested(cx.now) => return,
            Stage::AwaitsNacks { .. } => Walk::new(len, cx.rng.index(len)),
            Stage::Pings(walk) => walk,
            Stage::AwaitsAcks => return self.end_search(*search, cx),
        };
        let interval = duration_nanos(cx.config.gossip_interval);
        let sent = self.ping_next(&mut search, &mut walk, cx);
        let cost = interval.saturating_mul(sent as u64) / MEAN_PINGS_PER_ROUND;
        self.reach.next_search_at = self.reach.next_search_at.max(cx.now).plus_nanos(cost);
        (search.stage, search.due) = if sent == BATCH {
            (Stage::Pings(walk), cx.now.plus_nanos(interval.div_ceil(BATCHES_PER_ROUND)))
        } else {
            (Stage::AwaitsAcks, cx.now + cx.config.probe_timeout)
        };
        cx.timers.add(search.due, TimerKind::Suspicion(self.me));
        self.reach.search = Some(search);
    }

    /// Sends a batch, if the search needs one, and returns its size.
    fn ping_next(&mut self, search: &mut Search, walk: &mut Walk, cx: &mut SwimCx<'_>) -> usize {
        if search.answered.len() >= ANSWERS_WANTED || search.pings.len() >= PINGS_MAX {
            return 0;
        }
        // The recently dead count too, because they must get gossip in order to refute.
        let targets: SmallVec<[_; BATCH]> = walk
            .filter_map(|place| self.table.at(place))
            .filter(|id| *id != self.me && hears_gossip(&self.table, *id, cx.now, cx.config))
            .filter_map(|id| Some((id, self.table.get(id)?.profile)))
            .take(BATCH)
            .collect();
        for &(id, target) in &targets {
            let seq_no = self.next_seq_no();
            search.pings.push((seq_no, id));
            cx.send(Send::Look { target, seq_no });
        }
        if !targets.is_empty() {
            cx.note(|| Note::Searching);
        }
        targets.len()
    }

    fn end_search(&mut self, search: Search, cx: &mut SwimCx<'_>) {
        let (pinged, answered) = (search.pings.len(), search.answered.len());
        let is_cut_off = self.reach.good_probes < GOOD_PROBES;
        self.reach.reachable = if is_cut_off { search.answered } else { Vec::new() };
        cx.note(|| Note::Searched { pinged, answered });
    }

    /// The reachable members that this gossip round includes, in turn. They take two thirds of its places, rounded. The others
    /// are left to the usual choice, by which news crosses a cut that has just been repaired.
    pub(super) fn next_reachable(
        &mut self,
        except: Option<NodeId>,
        cx: &SwimCx<'_>,
    ) -> SmallVec<[NodeId; 4]> {
        let (reach, mut chosen) = (&mut self.reach, SmallVec::new());
        let wanted = (2 * cx.config.gossip_nodes as usize + 1) / 3;
        for _ in 0..reach.reachable.len() {
            if chosen.len() == wanted {
                break;
            }
            reach.turn = (reach.turn + 1) % reach.reachable.len();
            let id = reach.reachable[reach.turn];
            if Some(id) != except && hears_gossip(&self.table, id, cx.now, cx.config) {
                chosen.push(id);
            }
        }
        chosen
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Walk;

    #[test]
    fn a_walk_visits_each_place_once() {
        for len in 1..200 {
            let places = Vec::from_iter(Walk::new(len, len / 2));
            assert_eq!(places.len(), len);
            assert_eq!(BTreeSet::from_iter(places), BTreeSet::from_iter(0..len));
        }
    }
}
