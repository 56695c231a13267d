//! The figures of gossip against a naive recount from the facts of small random scenarios.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use uwasa_core::event::Event;
use uwasa_core::pool::NodeId;
use uwasa_core::trace::{MemberState, Trace};
use uwasa_sim_engine::fact::{Fact, Moment, WorldView};
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_lab::generate::generate;
use uwasa_sim_scenario::{Nanos, Spec};
use uwasa_sim_search::swarm::Bounds;

type Pairs = BTreeSet<(u32, u32)>;

/// The world from one instant until the next.
#[derive(Clone, Debug, Default, PartialEq)]
struct State {
    live: BTreeSet<u32>,
    sees: Pairs,
    /// Datagrams or streams pass from the first to the second.
    open: Pairs,
}

impl State {
    fn list(&self, node: u32) -> u64 {
        1 + self.sees.iter().filter(|it| it.0 == node).count() as u64
    }

    fn lists(&self) -> Vec<u64> {
        let mut all = Vec::from_iter(self.live.iter().map(|it| self.list(*it)));
        all.sort_unstable();
        all
    }

    fn live_pairs(&self) -> impl Iterator<Item = (u32, u32)> {
        self.live.iter().flat_map(|a| self.live.iter().filter(move |b| a != *b).map(|b| (*a, *b)))
    }

    fn is_exact(&self) -> bool {
        self.sees.iter().copied().filter(|it| self.live.contains(&it.0)).eq(self.live_pairs())
    }

    fn reached(
        &self,
        from: u32,
        is_link: impl Fn(u32, u32) -> bool,
        among: &BTreeSet<u32>,
    ) -> BTreeSet<u32> {
        let mut found = BTreeSet::from([from]);
        while let Some(next) =
            among.iter().find(|to| !found.contains(to) && found.iter().any(|it| is_link(*it, **to)))
        {
            found.insert(*next);
        }
        found
    }
}

/// The live nodes and the number of stops at the first delivery of an event, and when and by whom it was delivered.
type Deliveries = (BTreeSet<u32>, usize, Vec<(Nanos, u32)>);

#[derive(Debug, Default)]
struct Log {
    now: Nanos,
    state: State,
    is_rewired: bool,
    states: Vec<(Nanos, State)>,
    events: BTreeMap<(u64, String), Deliveries>,
    stops: Vec<(Nanos, u32)>,
    /// Subject and observer.
    accusations: Pairs,
    /// Member, process, and the incarnation at which it was declared failed and then seen again.
    failed: BTreeSet<(u32, usize, u32)>,
    member_events: u64,
}

impl Log {
    fn close_instant(&mut self, world: WorldView<'_>) {
        let (members, topology) = (0..world.scenario.members_len(), &world.fabric.topology);
        if std::mem::take(&mut self.is_rewired) || self.states.is_empty() {
            let pairs = members.clone().flat_map(|a| members.clone().map(move |b| (a, b)));
            self.state.open = pairs
                .filter(|&(a, b)| !topology.is_blocked(a, b) || !topology.is_stream_blocked(a, b))
                .collect();
        }
        if self.states.last().is_none_or(|(_, last)| *last != self.state) {
            self.states.push((self.now, self.state.clone()));
        }
    }

    fn at(&self, time: Nanos) -> &State {
        &self.states[self.states.partition_point(|it| it.0 <= time) - 1].1
    }
}

#[derive(Debug)]
struct Recorder(Arc<Mutex<Log>>);

impl Observer for Recorder {
    #[expect(clippy::wildcard_enum_match_arm, reason = "few facts count")]
    fn observe(&mut self, Moment { at, node }: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        let (mut log, members) = (self.0.lock().expect("no panic"), world.scenario.members_len());
        if at > log.now {
            log.close_instant(world);
            log.now = at;
        }
        match fact {
            Fact::FaultBegan(_) | Fact::FaultEnded(_) => log.is_rewired = true,
            Fact::Event(Event::Members(event)) => log.member_events += event.members.len() as u64,
            _ if node >= members => {}
            Fact::Started { .. } => {
                log.state.live.insert(node);
                log.state.sees.retain(|it| it.0 != node);
                // After a warm start a node knows those that do not arrive later.
                let own = world.nodes[node as usize].as_ref().expect("it has started");
                let knows = |it: &u32| *it != node && own.member_state(NodeId(*it)).is_some();
                log.state.sees.extend((0..members).filter(knows).map(|it| (node, it)));
            }
            Fact::Ended(_) | Fact::LeaveAsked if log.state.live.remove(&node) => {
                log.stops.push((at, node))
            }
            &Fact::Trace(&Trace::Edge { subject, to, incarnation, .. })
                if subject.0 < members && subject.0 != node =>
            {
                log.state.sees.remove(&(node, subject.0));
                log.state
                    .sees
                    .extend(to.filter(|it| *it <= MemberState::Suspect).map(|_| (node, subject.0)));
                if to == Some(MemberState::Dead) && log.state.live.contains(&subject.0) {
                    let process = log.stops.iter().filter(|it| it.1 == subject.0).count();
                    log.accusations.insert((subject.0, node));
                    log.failed.insert((subject.0, process, incarnation));
                }
            }
            Fact::Event(Event::User(event)) => {
                let (live, stops) = (log.state.live.clone(), log.stops.len());
                log.events
                    .entry((event.ltime, format!("{}{:?}", event.name, event.payload)))
                    .or_insert((live, stops, Vec::new()))
                    .2
                    .push((at, node));
            }
            _ => {}
        }
    }

    fn observe_end(&mut self, world: WorldView<'_>) {
        self.0.lock().expect("no panic").close_instant(world);
    }
}

/// Returns how many events it could compare.
fn compare_events(log: &Log, run: &SeedResult) -> usize {
    let mut compared = 0;
    for (spread, reachable) in run.events.iter().zip(&run.membership.reachable) {
        // An event that its sender delivers at once is told from the others by its time.
        let same = log.events.iter().filter(|(id, (.., times))| {
            id.1.starts_with(&spread.name) && times[0].0 == spread.sent_at
        });
        let [(_, (live, stops, times))] = Vec::from_iter(same)[..] else { continue };
        let twins =
            run.events.iter().filter(|it| (&it.name, it.sent_at) == (&spread.name, spread.sent_at));
        if twins.count() > 1 {
            continue;
        }
        let stop =
            |node| log.stops[*stops..].iter().find(|it| it.1 == node).map_or(Nanos::MAX, |it| it.0);
        let heard = |node: &u32| {
            times
                .iter()
                .find(|it| it.1 == *node && it.0 <= stop(*node))
                .map(|it| it.0 - spread.sent_at)
        };
        let count = |nodes: &BTreeSet<u32>| {
            let mut delays = Vec::from_iter(nodes.iter().filter_map(heard));
            delays.sort_unstable();
            (
                nodes.iter().filter(|it| heard(it).is_some() || stop(**it) == Nanos::MAX).count(),
                delays,
            )
        };
        assert_eq!((spread.audience as usize, spread.delays.clone()), count(live));
        let state = log.at(spread.sent_at);
        let near = state.reached(times[0].1, |a, b| state.open.contains(&(a, b)), live);
        let found = reachable
            .as_ref()
            .map_or((spread.audience, &spread.delays), |it| (it.audience, &it.delays));
        assert_eq!((found.0 as usize, found.1.clone()), count(&near));
        compared += 1;
    }
    compared
}

/// No event has more deliveries than there are hosts to which some path has led since it was sent.
fn compare_paths(log: &Log, run: &SeedResult, spec: &Spec) {
    let members = BTreeSet::from_iter(0..spec.root().members_len());
    for event in &run.events {
        let mut near = members.clone();
        near.retain(|it| spec.root().node_name(*it) == event.from);
        let first = log.states.partition_point(|it| it.0 < event.sent_at).saturating_sub(1);
        let mut states = log.states[first..].iter().peekable();
        for (before, delay) in event.delays.iter().enumerate() {
            while let Some((_, state)) = states.next_if(|it| it.0 <= event.sent_at + delay) {
                let next = |from: &u32| {
                    state.reached(*from, |a, b| state.open.contains(&(a, b)), &members)
                };
                near = near.iter().flat_map(next).collect();
            }
            assert!(before < near.len(), "seed {}: {event:?}", run.seed);
        }
    }
}

fn compare_views(log: &Log, run: &SeedResult) {
    let (mut before, mut least) = (0, u64::MAX);
    for size in &run.recovery.cluster_size {
        let (state, step) =
            (log.at(size.at), log.states.iter().filter(|it| (before..=size.at).contains(&it.0)));
        assert_eq!(
            (size.living, size.seen_most),
            (state.live.len() as u64, state.lists().pop().unwrap_or(0))
        );
        assert!(
            step.filter_map(|it| it.1.lists().first().copied())
                .all(|it| size.seen_least.min(least) <= it)
        );
        (before, least) = (size.at + 1, size.seen_least);
    }
    let medians =
        log.states.iter().filter_map(|(_, it)| it.lists().get(it.live.len() / 2).copied());
    let sampled = run.recovery.cluster_size.iter().map(|it| it.seen_median).min();
    assert!(sampled <= medians.min(), "no dip is missed");
    let share = |it: &State| {
        it.live_pairs().filter(|pair| it.sees.contains(pair)).count() as f64
            / it.live_pairs().count() as f64
    };
    let lowest = run.convergence.iter().map(|it| it.share).fold(1.0, f64::min);
    assert!(log.states.iter().all(|(_, it)| it.live.len() < 2 || lowest <= share(it)));
    assert!(run.converged_at.is_none_or(|at| log.at(at).is_exact()));
    let mut accused = BTreeMap::new();
    log.accusations.iter().for_each(|(subject, _)| *accused.entry(*subject).or_insert(0) += 1);
    assert_eq!(run.membership.accused, Vec::from_iter(accused));
    assert!(run.membership.flaps <= log.failed.len() as u64);
    assert_eq!(run.membership.member_events, log.member_events);
}

/// Returns how many splits had both times.
fn compare_splits(log: &Log, run: &SeedResult) -> usize {
    let part = |it: &State, node| {
        it.reached(node, |a, b| it.open.contains(&(a, b)) || it.open.contains(&(b, a)), &it.live)
    };
    let is_split = |it: &State| it.live.iter().any(|node| part(it, *node).len() < it.live.len());
    let changes = log.states.windows(2).filter(|it| is_split(&it[0].1) != is_split(&it[1].1));
    let splits = run.membership.splits.iter().flat_map(|it| &it.splits);
    let bounds = splits.clone().flat_map(|it| [Some(it.at), it.healed]).flatten();
    assert_eq!(Vec::from_iter(bounds), Vec::from_iter(changes.map(|it| it[1].0)));
    let mut compared = 0;
    for split in splits {
        let during = Vec::from_iter(
            log.states
                .iter()
                .filter(|it| it.0 >= split.at && split.healed.is_none_or(|end| it.0 < end)),
        );
        let across = |cut: &State, it: &State| {
            Vec::from_iter(it.live_pairs().filter(|&(a, b)| !part(cut, a).contains(&b)))
        };
        let (mut detected, mut network) = (None, None);
        for (at, it) in &during {
            let has_changed = network.replace((&it.open, &it.live)) != Some((&it.open, &it.live));
            if across(it, it).iter().all(|pair| !it.sees.contains(pair)) {
                detected.get_or_insert(at - split.at);
            } else if has_changed {
                detected = None;
            }
        }
        assert_eq!(split.progress.detected, detected, "seed {}", run.seed);
        if let (Some(merged), Some((_, cut))) =
            (split.healed.zip(split.progress.merged), during.last())
        {
            let is_merged =
                |at| across(cut, log.at(at)).iter().all(|pair| log.at(at).sees.contains(pair));
            assert!(
                is_merged(merged.0 + merged.1)
                    && (merged.1 == 0 || !is_merged(merged.0 + merged.1 - 1))
            );
            compared += usize::from(split.progress.detected.is_some());
        }
    }
    compared
}

#[test]
fn the_figures_equal_a_recount() {
    let (mut events, mut splits, mut flaps) = (0, 0, 0);
    for seed in 1..=60 {
        let spec =
            Spec::of(&generate(seed, &Bounds { nodes: 3..=6, mutant: None }).document.render());
        if spec.has_servers() {
            continue;
        }
        let log = Arc::new(Mutex::new(Log::default()));
        let recorder = Box::new(Recorder(Arc::clone(&log)));
        let run = Simulation::observed(&spec, seed, &Options::unchecked(), Some(recorder))
            .finish()
            .into_root();
        let log = log.lock().expect("no panic");
        compare_views(&log, &run);
        // The log lacks the paths through hosts of another cluster.
        if !spec.root().has_strangers() {
            compare_paths(&log, &run, &spec);
        }
        events += compare_events(&log, &run);
        splits += compare_splits(&log, &run);
        flaps += run.membership.flaps;
    }
    assert!(
        events > 20 && splits > 2 && flaps > 20,
        "{events} events, {splits} splits, {flaps} flaps"
    );
}
