//! Checks the promise of docs/embedding/README.md, "When a message arrives", in every simulation of an application.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use uwasa_app::budget::BYTES_MAX;
use uwasa_core::internal::fits_datagram;
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_core::trace::MemberStatus;
use uwasa_sim_engine::world::application::Context;
use uwasa_sim_engine::world::guest::Checked;
use uwasa_sim_scenario::{Degradation, FaultKind, Nanos, NodeIndex, Scenario};

use crate::invariants::fault_spans;

pub(crate) const NAME: &str = "an accepted message arrives";
/// The bounds of the promise.
const LOSS_PPM_MAX: u32 = 20_000;
const BANDWIDTH_MIN: u64 = 128 << 10;
/// The transfers of a simulated host take turns in chunks of this size, and it has at most this many.
const CHUNK_BYTES: u32 = 16 << 10;
const STREAMS_MAX: usize = 256;

/// The messages from one host to another that must still arrive.
#[derive(Default)]
struct Debt {
    /// By their fingerprints, with the times at which they were accepted.
    messages: BTreeMap<u64, Vec<Nanos>>,
    /// When the debt began, or a message last arrived.
    progress_at: Nanos,
    /// Since when the sender has had no message for the receiver.
    let_go_at: Option<Nanos>,
}

impl Debt {
    /// `flight`: the longest way through the network. `stall`: the longest time between two arrivals.
    fn judge(
        &mut self,
        now: Nanos,
        is_held: bool,
        flight: Nanos,
        stall: Nanos,
    ) -> Option<&'static str> {
        self.let_go_at = self.let_go_at.or(Some(now)).filter(|_| !is_held);
        if self.let_go_at.is_some_and(|at| now - at > flight) {
            return Some("is lost");
        }
        (now - self.progress_at > stall).then_some("is stuck")
    }
}

pub(crate) struct Arrivals {
    hosts: BTreeMap<String, NodeIndex>,
    /// When each fault of the scenario begins and ends.
    faults: Vec<(Nanos, Nanos)>,
    debts: BTreeMap<(NodeIndex, NodeIndex), Debt>,
    /// The hosts to which each host has sent.
    receivers: BTreeMap<NodeIndex, BTreeSet<NodeIndex>>,
    /// When the debts are checked next.
    pub(crate) due: Nanos,
    pub(crate) finding: Checked,
}

/// Payloads can be megabytes long, so only their ends count.
fn fingerprint(payload: &[u8]) -> u64 {
    let (mut hasher, len) = (DefaultHasher::new(), payload.len());
    (len, &payload[..len.min(64)], &payload[len.saturating_sub(64)..]).hash(&mut hasher);
    hasher.finish()
}

/// Whether a fault strikes one of two hosts, or the link between them.
fn concerns(fault: &FaultKind, (one, other): (NodeIndex, NodeIndex)) -> bool {
    if let FaultKind::Partition { groups, .. } = fault {
        let group = |host| groups.iter().position(|it| it.contains(&host));
        return group(one) != group(other);
    }
    if let FaultKind::Cut { from, to, .. } | FaultKind::Degrade(Degradation { from, to, .. }) =
        fault
    {
        let has = |hosts: &Option<Vec<_>>, host| hosts.as_ref().is_none_or(|it| it.contains(&host));
        return has(from, one) && has(to, other) || has(from, other) && has(to, one);
    }
    fault.nature().nodes.is_none_or(|it| it.contains(&one) || it.contains(&other))
}

/// The end of the last fault that has begun and concerns this pair.
fn calm_from(
    spans: &[(Nanos, Nanos)],
    pair: (NodeIndex, NodeIndex),
    context: &Context<'_>,
) -> Nanos {
    let begun =
        spans.iter().zip(&context.scenario.faults).filter(|it| it.0.0 <= context.fabric.now);
    begun.filter(|it| concerns(&it.1.kind, pair)).map(|it| it.0.1).max().unwrap_or(0)
}

/// Whether the sender shows the receiver as alive at its present address, and a good line connects them. The sender's line is
/// shared by the transfers to so many `receivers`.
fn is_reachable(
    (from, to): (NodeIndex, NodeIndex),
    receivers: usize,
    context: &Context<'_>,
) -> bool {
    let (Some(sender), Some(receiver)) =
        (&context.nodes[from as usize], &context.nodes[to as usize])
    else {
        return false;
    };
    let (topology, scenario) = (&context.fabric.topology, context.scenario);
    let addr =
        sender.member(receiver.id(), context.pool).filter(|it| it.status == MemberStatus::Alive);
    let host = addr.and_then(|it| topology.resolve(from, it.profile.socket_addr()));
    let is_good = |(from, to)| {
        context.fabric.presence(from).takes_input()
            && !topology.is_blocked(from, to)
            && !topology.is_stream_blocked(from, to)
            && topology.link(from, to).loss_ppm <= LOSS_PPM_MAX
            && topology.mean_delay(from, to)
                < scenario.config.tcp_timeout.as_secs_f64() * 1e9 / 20.0
    };
    // A simulated receiver gives up unless its transfer gets a turn on the sender's line within `tcp_timeout`.
    let turn = receivers.min(STREAMS_MAX) as u64 * u64::from(CHUNK_BYTES);
    let is_slow = (1..turn * SECOND / duration_nanos(scenario.config.tcp_timeout).max(1))
        .contains(&scenario.network.bandwidth);
    host.is_some_and(|it| it.node == to)
        && !is_slow
        && sender.keyring() == receiver.keyring()
        && !(1..BANDWIDTH_MIN).contains(&scenario.network.bandwidth)
        && [(from, to), (to, from)].into_iter().all(is_good)
}

impl Arrivals {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let hosts = (0..scenario.members_len()).map(|it| (scenario.protocol_name(it).into(), it));
        Self {
            hosts: hosts.collect(),
            faults: fault_spans(scenario).collect(),
            debts: BTreeMap::new(),
            receivers: BTreeMap::new(),
            due: Nanos::MAX,
            finding: Checked::default(),
        }
    }

    pub(crate) fn on_accepted(
        &mut self,
        from: NodeIndex,
        name: &str,
        payload: &[u8],
        context: &Context<'_>,
    ) {
        let (now, scenario) = (context.fabric.now, context.scenario);
        // A host that claims another's name cannot be told from that one when its message arrives.
        let Some(&to) = self.hosts.get(name).filter(|_| from < scenario.members_len()) else {
            return;
        };
        let receivers = self.receivers.entry(from).or_default();
        receivers.insert(to);
        let may_be_lost = context.fabric.topology.link(from, to).loss_ppm > 0
            && fits_datagram(&scenario.config, scenario.protocol_name(from), name, payload.len());
        if may_be_lost
            || calm_from(&self.faults, (from, to), context) >= now
            || !is_reachable((from, to), receivers.len(), context)
        {
            return;
        }
        let debt = self
            .debts
            .entry((from, to))
            .or_insert_with(|| Debt { progress_at: now, ..Debt::default() });
        debt.messages.entry(fingerprint(payload)).or_default().push(now);
        debt.let_go_at = None;
        self.due = self.due.min(now + SECOND);
    }

    pub(crate) fn on_arrived(&mut self, from: &str, to: NodeIndex, payload: &[u8], now: Nanos) {
        let Some(&from) = self.hosts.get(from) else { return };
        let Some(debt) = self.debts.get_mut(&(from, to)) else { return };
        debt.progress_at = now;
        let key = fingerprint(payload);
        if debt.messages.get_mut(&key).is_some_and(|it| it.pop().is_some() && it.is_empty()) {
            debt.messages.remove(&key);
        }
        if debt.messages.is_empty() {
            self.debts.remove(&(from, to));
        }
    }

    pub(crate) fn on_stopped(&mut self, host: NodeIndex) {
        self.debts.retain(|&(from, to), _| from != host && to != host);
    }

    /// `is_held`: whether a host still has messages for the member of a name.
    pub(crate) fn check(
        &mut self,
        is_held: impl Fn(NodeIndex, &str) -> bool,
        context: &Context<'_>,
    ) {
        let (now, scenario) = (context.fabric.now, context.scenario);
        let timeout = duration_nanos(scenario.config.tcp_timeout);
        // All that the sender may queue can be ahead of a message on its line.
        let line = (BYTES_MAX as u64 * SECOND).checked_div(scenario.network.bandwidth).unwrap_or(0);
        self.debts.retain(|&(from, to), debt| {
            let calm_from = calm_from(&self.faults, (from, to), context);
            if calm_from > 0 {
                debt.messages.retain(|_, times| {
                    times.retain(|at| *at > calm_from);
                    !times.is_empty()
                });
            }
            let Some(at) = debt.messages.values().flatten().min().copied() else { return false };
            if !is_reachable((from, to), self.receivers[&from].len(), context) {
                return false;
            }
            let is_held = is_held(from, scenario.protocol_name(to)) || context.fabric.uplinks.backlog(from, now) > 0;
            if let Some(fate) = debt.judge(now, is_held, timeout.max(10 * SECOND), 12 * timeout.max(10 * SECOND) + 2 * line) {
                let ([from, to], at) = ([from, to].map(|it| scenario.node_name(it)), at / SECOND);
                let text = format!("a message from {from} to {to}, accepted at {at} s, {fate} without a fault of either host or their link. This is a bug in uwasa");
                self.finding.exercised = 1;
                self.finding.first.get_or_insert((now, text));
            }
            true
        });
        let is_over = self.debts.is_empty() || self.finding.first.is_some();
        self.due = if is_over { Nanos::MAX } else { now + SECOND };
    }
}

#[cfg(test)]
mod tests {
    use uwasa_sim_scenario::Transport;

    use super::*;

    #[test]
    fn the_faults_of_other_hosts_excuse_nothing() {
        let cut = |from, to| FaultKind::Cut { from, to, transport: Transport::Tcp };
        for (fault, is_excused) in [
            (FaultKind::Crash { nodes: vec![2] }, false),
            (FaultKind::Crash { nodes: vec![1, 2] }, true),
            (FaultKind::Partition { groups: vec![vec![0, 1], vec![2]], one_way: false }, false),
            (FaultKind::Partition { groups: vec![vec![1], vec![0, 2]], one_way: true }, true),
            (cut(Some(vec![0]), Some(vec![2])), false),
            (cut(None, Some(vec![2])), false),
            (cut(Some(vec![1]), None), true),
            (FaultKind::Ring { reach: 1 }, true),
        ] {
            assert_eq!(concerns(&fault, (0, 1)), is_excused, "{fault:?}");
        }
    }

    #[test]
    fn a_message_is_lost_after_its_sender_lets_go_and_stuck_if_it_never_does() {
        let verdicts = |held: [bool; 4]| {
            let mut debt = Debt::default();
            Vec::from_iter(
                [1, 7, 13, 21].into_iter().zip(held).map(|it| debt.judge(it.0, it.1, 5, 20)),
            )
        };
        assert_eq!(verdicts([true, false, false, false])[..3], [None, None, Some("is lost")]);
        assert_eq!(verdicts([false, true, false, true]), [None, None, None, Some("is stuck")]);
    }
}
