//! How much of the log an answer must reflect.

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;
use uwasa_core::trace::MemberStatus;
use uwasa_sim_engine::fact::{LocalStep, Moment, ServerFact};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::server::{Truth, WRONG_CLOCK};

/// How long TCP may hold a heartbeat back, and how long a dial may hang.
const LINK_DELAY: Nanos = 5 * SECOND;

/// Who may answer a lookup.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Mode {
    Consistent,
    Leader,
    MaxStale(Nanos),
    Stale,
}

/// An index over time.
#[derive(Debug, Default)]
struct Timeline(Vec<(Nanos, u64)>);

impl Timeline {
    fn last(&self) -> u64 {
        self.0.last().map_or(0, |(_, index)| *index)
    }

    fn set(&mut self, at: Nanos, index: u64) {
        if index != self.last() {
            self.0.push((at, index));
        }
    }

    /// Its values from just before this time on.
    fn since(&self, time: Nanos) -> impl Iterator<Item = u64> {
        let first = self.0.partition_point(|(at, _)| *at < time).checked_sub(1);
        first.into_iter().flat_map(|first| &self.0[first..]).map(|(_, index)| *index)
    }
}

#[derive(Debug, Default)]
struct Server {
    follows: Option<NodeIndex>,
    cut_off: Vec<NodeIndex>,
    /// Since when it has been in touch with a stable leader.
    in_touch_since: Option<Nanos>,
    /// When it last stopped being paused, blocked or slow, or getting Raft messages late.
    late_until: Nanos,
}

#[derive(Debug, Default)]
pub(super) struct Freshness {
    /// The most that a leader has applied, and the least that a running server with a state has.
    led: Timeline,
    least: Timeline,
    servers: BTreeMap<NodeIndex, Server>,
    /// The index of each server that has a state, but no replica yet.
    waiting: BTreeMap<NodeIndex, u64>,
    /// The lowest index at which a server has started after a rollback of all. Their logs agree only up to there.
    rolled_back_to: Option<u64>,
}

/// The state of an earlier cluster, or from before a rollback, has no entry of the present history, whatever its index is.
fn renumbered(node: NodeIndex, index: u64, truth: &Truth) -> u64 {
    let is_earlier = !truth.is_current(node) || truth.host(node).is_rewound;
    if truth.clusters.len() > 1 && is_earlier { 0 } else { index }
}

impl Freshness {
    pub(super) fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        truth: &Truth,
    ) {
        match fact {
            &ServerFact::WaitsWithState { mut index } => {
                if truth.host(node).is_rewound {
                    index = index.min(self.rolled_back_to.unwrap_or(index));
                    self.rolled_back_to = Some(index);
                }
                self.waiting.insert(node, index);
                self.least.set(at, self.least.last().min(renumbered(node, index, truth)));
            }
            ServerFact::Reached { .. } | ServerFact::Began { .. } | ServerFact::Ended => {
                self.waiting.remove(&node);
                let running = truth.servers().filter(|(_, it)| it.has_replica && it.applied > 0);
                let waiting = self.waiting.iter().map(|(node, it)| renumbered(*node, *it, truth));
                let applied = running.map(|(_, it)| it.applied).chain(waiting);
                self.least.set(at, applied.min().unwrap_or(0));
                let led = truth.leader.map_or(0, |(leader, _)| truth.host(leader).applied);
                self.led.set(at, led.max(self.led.last()));
            }
            ServerFact::Sees(sight) => {
                let it = self.server(node);
                (it.follows, it.in_touch_since) = (sight.leader, None);
            }
            ServerFact::Impaired(false) => {
                let it = self.server(node);
                it.late_until = it.late_until.max(at);
            }
            ServerFact::CutOff(others) => self.server(node).cut_off.clone_from(others),
            ServerFact::Local { step: LocalStep::Punctual(false), .. } => {
                self.server(node).late_until = Nanos::MAX
            }
            ServerFact::Local {
                step: step @ (LocalStep::Punctual(true) | LocalStep::Stopped(_)),
                ..
            } => {
                let it = self.server(node);
                it.late_until = it.late_until.min(at);
                it.follows.take_if(|_| matches!(step, LocalStep::Stopped(_)));
            }
            _ => {}
        }
    }

    fn server(&mut self, node: NodeIndex) -> &mut Server {
        self.servers.entry(node).or_default()
    }

    /// Log indexes begin again.
    pub(super) fn renumber(&mut self) {
        (self.led, self.least, self.rolled_back_to) = Default::default();
    }

    pub(super) fn tick(&mut self, at: Nanos, truth: &Truth) {
        let leader = truth.leader.map(|(leader, _)| leader);
        for (node, host) in truth.servers() {
            let is_linked = leader.is_some_and(|leader| {
                !self.server(leader).cut_off.contains(&node)
                    && !self.server(node).cut_off.contains(&leader)
            });
            let it = self.server(node);
            let is_sound = it.late_until < at
                && host.open_faults == 0
                && !host.lacks_leader
                && host.gossip == Some(MemberStatus::Alive);
            let is_in_touch = is_linked && is_sound && it.follows == leader;
            it.in_touch_since = is_in_touch.then(|| it.in_touch_since.unwrap_or(at));
        }
    }

    /// How old an answer of this mode may be, if it has a limit.
    fn age_max(mode: Mode, truth: &Truth) -> Option<Nanos> {
        match mode {
            Mode::Consistent | Mode::Leader => Some(0),
            // The age counts from when a heartbeat arrives, and a deposed leader sends them until it steps down.
            Mode::MaxStale(limit) => {
                Some(limit.saturating_add(LINK_DELAY + 2 * truth.plan.election))
            }
            Mode::Stale => None,
        }
    }

    /// Why that limit does not hold for a lookup that began then.
    pub(super) fn excuse(&self, mode: Mode, began: Nanos, truth: &Truth) -> Option<&'static str> {
        let since = began.saturating_sub(Self::age_max(mode, truth)?.saturating_add(SECOND));
        let was_late = |(node, it): (&NodeIndex, &Server)| {
            let host = truth.host(*node);
            host.is_server && (it.late_until > since || host.open_faults > 0)
        };
        if mode != Mode::Consistent && !truth.are_server_clocks_true(since) {
            return Some(WRONG_CLOCK);
        }
        // It takes the heartbeats that have waited for it as new.
        (matches!(mode, Mode::MaxStale(_)) && self.servers.iter().any(was_late))
            .then_some("a paused or slow server")
    }

    /// Whether all servers that a host may ask have been in touch with the leader since then.
    fn is_in_touch(&self, asker: NodeIndex, since: Nanos, truth: &Truth) -> bool {
        let is_early = |time: Option<Nanos>| time.is_some_and(|time| time + LINK_DELAY <= since);
        let is_server = truth.host(asker).is_server;
        let mut asked = truth.servers().filter(|(node, it)| {
            if is_server {
                *node == asker
            } else {
                it.has_replica || self.waiting.contains_key(node)
            }
        });
        is_early(truth.leader.and_then(|(leader, _)| truth.led_since(leader)))
            && asked
                .all(|(node, _)| is_early(self.servers.get(&node).and_then(|it| it.in_touch_since)))
    }

    /// Whether a host has run without delay, and with a right clock, since then.
    pub(super) fn is_punctual(&self, node: NodeIndex, since: Nanos, truth: &Truth) -> bool {
        self.servers.get(&node).is_none_or(|it| it.late_until <= since)
            && truth.host(node).open_faults == 0
            && truth.is_clock_true(node, since)
    }

    /// When a server had the state of a cached answer, at the earliest. `Age` is rounded down, and counts from a reply's arrival.
    pub(super) const fn origin(began: Nanos, age: Nanos) -> Nanos {
        began.saturating_sub(age).saturating_sub(SECOND + LINK_DELAY)
    }

    /// [`Self::floor`] for a hit of this age. That of a view of rows includes the lag of its server.
    pub(super) fn floor_of_hit(
        &self,
        age: Nanos,
        is_streamed: bool,
        asker: NodeIndex,
        began: Nanos,
        truth: &Truth,
    ) -> (u64, &'static str) {
        let (origin, mode) = (Self::origin(began, age), Mode::MaxStale(age.saturating_add(SECOND)));
        let is_on_time =
            self.is_punctual(asker, origin, truth) && self.excuse(mode, began, truth).is_none();
        let led = self.led.since(origin.saturating_sub(2 * truth.plan.election)).next();
        let floor = self
            .floor(Mode::Stale, asker, origin, truth)
            .0
            .max(led.filter(|_| is_streamed).unwrap_or(0));
        (if is_on_time { floor } else { 0 }, "its Age demands")
    }

    /// The last entry that the answer to a lookup must reflect, and why.
    pub(super) fn floor(
        &self,
        mode: Mode,
        asker: NodeIndex,
        began: Nanos,
        truth: &Truth,
    ) -> (u64, &'static str) {
        let led = |age| self.led.since(began.saturating_sub(age)).next().unwrap_or(0);
        let mut floor = (self.least.since(began).min().unwrap_or(0), "every server had applied");
        match Self::age_max(mode, truth).filter(|_| self.excuse(mode, began, truth).is_none()) {
            Some(0) => floor = floor.max((led(0), "the leader had applied")),
            Some(age) => floor = floor.max((led(age), "max_stale demands")),
            None => {}
        }
        // Two election timeouts, and one for the heartbeats that announce the entry and end the wait.
        let lag = 3 * truth.plan.election;
        if self.is_in_touch(asker, began.saturating_sub(lag), truth) {
            floor =
                floor.max((led(lag), "a follower that reaches the leader must forward it or have"));
        }
        floor
    }
}
