//! One seed from start to end, with those who listen to it.

use crate::check::Invariants;
use crate::engine::fact::{Fact, Listener, Moment, Scene, ServerFact};
use crate::results::history::{Document, History};
use crate::results::metrics::{Aftermath, Invariant, SeedResult, Writes};
use crate::results::tally::Tally;
use crate::scenario::{Nanos, Scenario};

use super::{World, play_federation};

/// How often `run` reports progress.
const PROGRESS_STEPS: u64 = 200;

/// All that comes of one seed.
#[derive(Clone, Debug)]
pub struct Recorded {
    /// What it measured.
    pub result: SeedResult,
    /// How the cluster fared after the faults and over time.
    pub aftermath: Aftermath,
    /// Its history, if somebody kept one.
    pub history: Option<Document>,
}

/// Runs `scenario` with `seed` to its end. `progress` hears the virtual time now and then.
pub fn run(scenario: &Scenario, seed: u64, progress: &mut dyn FnMut(Nanos)) -> SeedResult {
    run_recorded(scenario, seed, None, progress).0
}

/// The same; `history` listens too and is handed back as a document.
pub fn run_recorded(
    scenario: &Scenario,
    seed: u64,
    history: Option<History>,
    progress: &mut dyn FnMut(Nanos),
) -> (SeedResult, Option<Document>) {
    let Recorded { result, history, .. } = record(scenario, seed, history, progress);
    (result, history)
}

/// The same, with all that was measured.
pub fn record(
    scenario: &Scenario,
    seed: u64,
    history: Option<History>,
    progress: &mut dyn FnMut(Nanos),
) -> Recorded {
    play(scenario, seed, history, progress).0
}

/// The same, and how writes fared if there are servers. What those did is in the history too.
///
/// With several datacenters it returns [`Federated::whole`](super::Federated::whole), which has no history.
pub fn play(
    scenario: &Scenario,
    seed: u64,
    history: Option<History>,
    progress: &mut dyn FnMut(Nanos),
) -> (Recorded, Option<Writes>) {
    if let Some(federated) = play_federation(scenario, seed, None, progress) {
        return (federated.whole, None);
    }
    let mut watchers = Watchers::of(scenario, history);
    let mut world = World::watched(scenario, seed, &mut watchers);
    in_steps(scenario.duration, |until| {
        world.run_until(until);
        progress(until);
    });
    let measured = world.finish_with_writes();
    watchers.finish(scenario, measured)
}

/// Calls `run_until` with growing times, the last of which is `duration`.
pub(super) fn in_steps(duration: Nanos, mut run_until: impl FnMut(Nanos)) {
    let step = (duration / PROGRESS_STEPS).max(1);
    let mut until = 0;
    while until < duration {
        until = until.saturating_add(step).min(duration);
        run_until(until);
    }
}

/// Those who listen to a run.
#[derive(Debug, Default)]
pub struct Watchers {
    /// The checkers of invariants.
    pub invariants: Option<Invariants>,
    /// Who keeps what happens.
    pub history: Option<History>,
    /// Counts for the reproduction of papers.
    pub tally: Option<Tally>,
}

impl Watchers {
    /// All checkers of a scenario, and perhaps its history.
    pub(super) fn of(scenario: &Scenario, history: Option<History>) -> Self {
        Self { invariants: Some(Invariants::all(scenario)), history, tally: None }
    }

    /// Adds the history to what a world has measured.
    pub(super) fn finish(
        mut self,
        scenario: &Scenario,
        (result, aftermath, mut writes): (SeedResult, Aftermath, Option<Writes>),
    ) -> (Recorded, Option<Writes>) {
        if let (Some(writes), Some(history)) = (&mut writes, &mut self.history) {
            writes.history = history.take_servers(scenario.duration);
            writes.history.iter_mut().for_each(|history| history.impact = writes.impact.clone());
        }
        let history = self.history.map(|it| it.document(scenario, result.seed, result.trace_hash));
        (Recorded { result, aftermath, history }, writes)
    }

    /// Whether anybody listens.
    #[must_use]
    pub const fn any(&self) -> bool {
        self.invariants.is_some() || self.history.is_some() || self.tally.is_some()
    }

    /// Tells everybody who listens.
    pub fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        if let Some(invariants) = &mut self.invariants {
            invariants.hear(moment, fact, scene);
        }
        if let Some(history) = &mut self.history {
            history.hear(moment, fact, scene);
        }
        if let Some(tally) = &mut self.tally {
            tally.hear(moment, fact, scene);
        }
    }
}

impl Listener for Watchers {
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        Self::hear(self, moment, fact, scene);
    }

    fn hear_server(&mut self, moment: Moment, fact: &ServerFact, scenario: &Scenario) {
        if let Some(invariants) = &mut self.invariants {
            invariants.hear_server(moment, fact, scenario);
        }
        if let Some(history) = &mut self.history {
            history.hear_server(moment, fact);
        }
    }

    fn verdicts(&mut self, at: Nanos, scene: Scene<'_>) -> Vec<Invariant> {
        self.invariants.as_mut().map_or_else(Vec::new, |it| it.verdicts(at, scene))
    }
}
