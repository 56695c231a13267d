//! docs/protocol.md, "Cut off".

use uwasa_core::msg::swim::Ping;
use uwasa_core::pool::NodeId;
use uwasa_core::time::duration_nanos;
use uwasa_sim_scenario::Nanos;

use super::Verdict;
use super::process::{Duty, Process};
use super::step::Step;
use super::wire::Message;

const BATCH: usize = 4;
const PINGS_MAX: usize = 1_024;
const ANSWERS_WANTED: usize = 10;
const GOOD_PROBES: u32 = 3;

struct Search {
    due: Nanos,
    /// The failed probe, and the number of its nacks that call the search off. `None` once it has begun.
    awaits: Option<(u32, i64)>,
    /// When it sent its first batch.
    began_at: Nanos,
    has_sent_all: bool,
    pings: Vec<(u32, NodeId)>,
    answered: Vec<NodeId>,
}

#[derive(Default)]
pub(super) struct Reach {
    reachable: Vec<NodeId>,
    /// When members were last removed from `reachable`. A round of that instant may have come before or after.
    changed_at: Nanos,
    good_probes: u32,
    /// For each of the last eight probes, oldest first: whether only a relay or TCP brought its ack.
    indirect_acks: [bool; 8],
    next_search_at: Nanos,
    search: Option<Search>,
}

impl Reach {
    pub(super) fn is_cut_off(&self) -> bool {
        !self.reachable.is_empty()
    }

    fn keep(&mut self, members: Vec<NodeId>, now: Nanos) {
        if self.is_cut_off() {
            self.changed_at = now;
        }
        self.reachable = members;
    }

    fn count_probe(&mut self, is_indirect: bool) {
        self.indirect_acks.rotate_left(1);
        self.indirect_acks[7] = is_indirect;
    }

    pub(super) fn on_good_probe(&mut self, is_indirect: bool, now: Nanos) {
        self.count_probe(is_indirect);
        self.good_probes += 1;
        if self.good_probes == GOOD_PROBES {
            self.keep(Vec::new(), now);
            self.next_search_at = 0;
        }
    }

    pub(super) fn on_late_nack(&mut self, seq_no: u32) {
        self.search.take_if(|search| {
            let awaited = search.awaits.as_mut().filter(|it| it.0 == seq_no);
            awaited.is_some_and(|(_, count)| {
                *count -= 1;
                *count == 0
            })
        });
    }

    /// Returns whether it is the first answer of a search.
    pub(super) fn on_ack(&mut self, seq_no: u32) -> bool {
        let Some(search) = &mut self.search else { return false };
        let Some(&(_, id)) = search.pings.iter().find(|it| it.0 == seq_no) else { return false };
        let is_first = search.answered.is_empty();
        for members in [&mut search.answered, &mut self.reachable] {
            if !members.contains(&id) {
                members.push(id);
            }
        }
        is_first
    }

    pub(super) fn duties(&self, duty: &mut Duty) {
        self.search.iter().for_each(|it| duty.add(it.due, "go on with its search"));
    }
}

impl Process {
    /// A probe has failed, with these numbers of requested and received nacks.
    pub(super) fn plan_search(
        &mut self,
        seq_no: u32,
        asked_at: Nanos,
        [wanted, received]: [i64; 2],
        step: &Step<'_>,
    ) {
        let (config, reach) = (step.config, &mut self.reach);
        let is_lossy = reach.indirect_acks.iter().filter(|it| **it).count() >= 2;
        let enough = if is_lossy { wanted.min(1) } else { (wanted + 1) / 2 };
        reach.good_probes = 0;
        reach.count_probe(false);
        let fanout = config.gossip_nodes as usize;
        let gossips = fanout > 0 && !config.gossip_interval.is_zero();
        if step.rules.ring_gossip
            && received < enough
            && gossips
            && !self.late_acks.has_arrived_since(asked_at, step)
            && self.table.len() > fanout + 1
            && reach.search.is_none()
            && reach.next_search_at <= step.now
        {
            reach.search = Some(Search {
                due: step.now.max(asked_at + duration_nanos(config.probe_timeout) * 5 / 4),
                awaits: Some((seq_no, enough - received)),
                began_at: 0,
                has_sent_all: false,
                pings: Vec::new(),
                answered: Vec::new(),
            });
        }
    }

    /// Follows the step of the search that was due before `limit`, if there is one.
    pub(super) fn advance_search(&mut self, limit: Nanos, step: &mut Step<'_>) -> Verdict {
        let Some(mut search) = self.reach.search.take_if(|it| step.is_timeout && it.due < limit)
        else {
            return Ok(());
        };
        if search.has_sent_all {
            let is_cut_off = self.reach.good_probes < GOOD_PROBES;
            self.reach.keep(if is_cut_off { search.answered } else { Vec::new() }, step.now);
            return Ok(());
        }
        if search.awaits.take().is_some() {
            if self.loss.is_congested(step) {
                return Ok(());
            }
            search.began_at = step.now;
        }
        let mut sent = 0;
        if search.answered.len() < ANSWERS_WANTED && search.pings.len() < PINGS_MAX {
            while sent < BATCH && self.take_search_ping(&mut search, step)? {
                sent += 1;
            }
            self.check_exhausted(&search, sent, step)?;
        }
        let interval = duration_nanos(step.config.gossip_interval);
        self.reach.next_search_at =
            self.reach.next_search_at.max(step.now) + interval * sent as u64 / 2;
        search.has_sent_all = sent < BATCH;
        search.due = step.now
            + if sent < BATCH {
                duration_nanos(step.config.probe_timeout)
            } else {
                interval.div_ceil(5)
            };
        self.reach.search = Some(search);
        Ok(())
    }

    /// Finds a ping that has a datagram to itself and belongs to no probe.
    fn take_search_ping(&self, search: &mut Search, step: &mut Step<'_>) -> Verdict<bool> {
        let found = step.outputs.datagrams.iter().enumerate().find_map(|(index, datagram)| {
            let [message] = &datagram.messages[..] else { return None };
            match Message::read(message).filter(|_| datagram.explained == 0)? {
                Message::Ping(Ping { seq_no, node, .. }) if !step.starts_probe(seq_no) => {
                    Some((index, seq_no, step.pool.find(node)?))
                }
                _ => None,
            }
        });
        let Some((index, seq_no, id)) = found else { return Ok(false) };
        let to = step.outputs.datagrams[index].to;
        ensure!(
            self.table.changed_at == step.now
                || step.changes(id)
                || self
                    .table
                    .get(id)
                    .is_some_and(|it| it.addr() == to && self.hears_gossip(it, step)),
            "searches at {to}, where it knows no live or recently dead {}",
            step.name(id)
        );
        let datagram = &mut step.outputs.datagrams[index];
        (datagram.explained, datagram.is_bare) = (1, true);
        search.pings.push((seq_no, id));
        Ok(true)
    }

    /// A search that lacks answers ends only when it has tried every member. A change of the table can make it miss some.
    fn check_exhausted(&self, search: &Search, sent: usize, step: &Step<'_>) -> Verdict {
        let is_stable =
            self.table.changed_at < search.began_at && !self.probes.has_started(search.began_at);
        if sent == BATCH || !is_stable || step.has_any_probe() {
            return Ok(());
        }
        for row in self.table.iter().filter(|it| self.hears_gossip(it, step)) {
            let id = row.profile.node;
            ensure!(
                step.changes(id) || search.pings.iter().any(|it| it.1 == id),
                "ends its search without having tried {}",
                step.name(id)
            );
        }
        Ok(())
    }

    /// How many packets of a gossip round must go to members that have answered a search. `None` if the node is not cut off.
    pub(super) fn reachable_targets(&self, step: &Step<'_>) -> Option<usize> {
        let reach = &self.reach;
        if reach.changed_at == step.now || self.table.changed_at == step.now {
            return (reach.is_cut_off() || reach.changed_at == step.now).then_some(0);
        }
        let rows = reach.reachable.iter().filter_map(|it| self.table.get(*it));
        let usable = rows.filter(|it| self.hears_gossip(it, step)).count();
        reach.is_cut_off().then(|| usable.min((2 * step.config.gossip_nodes as usize + 1) / 3))
    }

    /// `packets`: the datagrams of this call that carry only broadcasts.
    pub(super) fn check_reachable_targets(&self, packets: usize, step: &Step<'_>) -> Verdict {
        let Some(wanted) = self.reachable_targets(step) else { return Ok(()) };
        let rows = || self.reach.reachable.iter().filter_map(|it| self.table.get(*it));
        let gossip = step.outputs.datagrams.iter().filter(|it| it.explained == 0);
        let near = gossip.filter(|sent| rows().any(|it| it.addr() == sent.to)).count();
        ensure!(
            near >= wanted.min(packets),
            "is cut off, but only {near} of its {packets} gossip packets go to members that it can reach"
        );
        Ok(())
    }
}
