//! One run of one scenario with one seed, and what was wrong with it.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Once;

use serde::Serialize;
use uwasa_core::collections::Order as _;
use uwasa_sim_engine::check::{Excuses, RareStates, Standing};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::{Nanos, Spec};

/// Invariant that a world never panics.
pub const PANIC: &str = uwasa_sim_engine::check::PANIC;
/// Invariant that a run repeated gives the same trace hash.
pub const REPLAY: &str = "replay";

/// How often a run notes its time, and looks whether it may end.
const STEP: Nanos = uwasa_core::time::SECOND;

/// What was wrong with a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Failure {
    /// The broken invariant.
    pub invariant: String,
    /// When it was broken first.
    pub at: Nanos,
    /// How, in words.
    pub text: String,
}

/// A run.
#[derive(Clone, Debug)]
pub struct Trial {
    /// What it measured; `None`: it panicked.
    pub result: Option<SeedResult>,
    /// Everything that was wrong, in order of time.
    pub failures: Vec<Failure>,
}

/// For how long the checkers of a run were off, and which rare states it has reached.
#[derive(Default)]
pub(super) struct Coverage {
    pub(super) excuses: Excuses,
    pub(super) rare: Option<RareStates>,
}

impl Trial {
    /// Runs a seed. With `twice` it runs again without checkers, and another trace hash violates `replay`.
    pub fn of(spec: &Spec, plugin: Option<&dyn Plugin>, seed: u64, twice: bool) -> Self {
        Self::with_coverage(spec, plugin, seed, twice, spec.root().duration).0
    }

    /// The same, with what it has covered. From `earliest_end` on, the run ends as soon as no checker waits for an outcome.
    pub(super) fn with_coverage(
        spec: &Spec,
        plugin: Option<&dyn Plugin>,
        seed: u64,
        twice: bool,
        earliest_end: Nanos,
    ) -> (Self, Coverage) {
        let (spec, reached) = (&*spec.for_seed(seed), Cell::new(0));
        let once = |unchecked| {
            // The second run has no checkers, and ends where the first one did.
            let (end, duration) = (reached.replace(0).max(earliest_end), spec.root().duration);
            caught(|| {
                let options = Options { plugin, unchecked, ..Options::default() };
                let mut run = Simulation::new(spec, seed, &options);
                while run.now() < end || run.now() < duration && run.is_waiting() {
                    let limit = if run.now() < end { end } else { duration };
                    run.run_until(limit.min(run.now() + STEP));
                    reached.set(run.now());
                }
                run.stop().into_root()
            })
        };
        let mut result = match once(false) {
            Ok(run) => run,
            Err(text) => {
                let failure = Failure { invariant: PANIC.into(), at: reached.get(), text };
                return (Self { result: None, failures: vec![failure] }, Coverage::default());
            }
        };
        let (mut failures, one) = (failures(&result), result.trace_hash);
        let text = match twice.then(|| once(true).map(|it| it.trace_hash)) {
            Some(Ok(other)) if other != one => Some(format!(
                "the first run has the trace hash {one:016x} and the second {other:016x}"
            )),
            Some(Err(panic)) => {
                Some(format!("only the second run, without checkers, panics: {panic}"))
            }
            Some(Ok(_)) | None => None,
        };
        let at = spec.root().duration;
        failures.extend(text.map(|text| Failure { invariant: REPLAY.into(), at, text }));
        let coverage =
            Coverage { excuses: std::mem::take(&mut result.excuses), rare: result.rare.take() };
        (Self { result: Some(result), failures }, coverage)
    }

    /// The trace hash; `None`: it panicked.
    #[must_use]
    pub fn hash(&self) -> Option<u64> {
        self.result.as_ref().map(|result| result.trace_hash)
    }

    /// What went wrong with this invariant.
    #[must_use]
    pub fn failure(&self, invariant: &str) -> Option<&Failure> {
        self.failures.iter().find(|failure| failure.invariant == invariant)
    }
}

/// Runs a scenario text as often as its invariant asks for; `None`: the parser refuses it.
#[must_use]
pub fn run_text(
    text: &str,
    plugin: Option<&dyn Plugin>,
    seed: u64,
    invariant: &str,
) -> Option<Trial> {
    let spec = Spec::parse(text, Path::new("capsule.toml"), &[]).ok()?;
    Some(Trial::of(&spec, plugin, seed, invariant == REPLAY))
}

fn failures(result: &SeedResult) -> Vec<Failure> {
    let broken = result.invariants.iter().filter(|it| it.standing == Standing::Fail);
    let mut failures: Vec<Failure> = broken
        .filter_map(|it| {
            let first = it.first.clone()?;
            Some(Failure { invariant: it.name.into(), at: first.at, text: first.text })
        })
        .collect();
    failures.order_by_key(|failure| failure.at);
    failures
}

thread_local! {
    /// What the panic of the run on this thread said; `None`: no run is on this thread.
    static SAID: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs `work`; a panic becomes its message with the place, and is not printed.
pub fn caught<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let within = SAID.with_borrow_mut(|said| match said {
                Some(said) => {
                    *said = panic.to_string();
                    true
                }
                None => false,
            });
            if !within {
                before(panic);
            }
        }));
    });
    let outer = SAID.replace(Some(String::new()));
    let result = catch_unwind(AssertUnwindSafe(work));
    let said = SAID.replace(outer).unwrap_or_default();
    result.map_err(|_| said.split_whitespace().collect::<Vec<_>>().join(" "))
}
