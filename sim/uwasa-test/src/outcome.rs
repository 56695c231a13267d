//! The result of a simulation.

use std::fmt;
use std::time::Duration;

/// Why a simulation could not run. A violated invariant is an [`Outcome`].
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The scenario, the seeds or an invariant's name are invalid. The text has the place and the remedy.
    #[error("{0}")]
    Input(String),
    /// The report could not be written.
    #[error("{0}")]
    Report(String),
    /// The simulator itself has failed.
    #[error("{0}")]
    Internal(String),
}

/// Tests show errors with `Debug`, which would escape the lines.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A run that has violated an invariant.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Violation {
    /// The name of your invariant, `"panic"`, `"determinism"`, or `"an accepted message arrives"` for a bug in `uwasa`.
    pub invariant: String,
    /// The seed of the run.
    pub seed: u64,
    /// The virtual time.
    pub at: Duration,
    /// What the invariant has returned, or the panic's host and message.
    pub text: String,
    /// The scenario with that seed alone. Pass it to [`Simulation::new`](crate::Simulation::new) to replay the run.
    pub scenario: String,
}

/// The verdicts of a run or a swarm. `Display` shows them with their details.
#[derive(Clone, Debug)]
#[must_use = "call `assert_passed`"]
pub struct Outcome {
    pub(crate) violation: Option<Violation>,
    /// The invariants that no run has checked after its last fault.
    pub(crate) unchecked: Vec<&'static str>,
    pub(crate) meets_expectations: bool,
    pub(crate) details: String,
    pub(crate) summary: String,
}

impl Outcome {
    /// Whether each invariant was checked and has held, and the scenario's `[[expect]]` blocks were met.
    #[must_use]
    pub fn passed(&self) -> bool {
        self.violation.is_none() && self.unchecked.is_empty() && self.meets_expectations
    }

    /// Fails a test unless it has [passed](Self::passed).
    ///
    /// # Panics
    /// With the verdicts, and the scenario that replays a violation.
    #[track_caller]
    pub fn assert_passed(&self) {
        assert!(self.passed(), "{self}");
    }

    /// The first violation in the first seed that has one.
    #[must_use]
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// The verdicts and headline figures, without paths and wall times: a text for `insta::assert_snapshot!`.
    #[must_use]
    pub fn summary(&self) -> &str {
        &self.summary
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.details.trim_end())?;
        if let Some(Violation { invariant, seed, at, text, scenario }) = &self.violation {
            writeln!(f, "\n`{invariant}` is violated with seed {seed} at {at:.1?}: {text}")?;
            return write!(f, "This scenario replays it:\n\n{scenario}");
        }
        self.unchecked.iter().try_for_each(|name| {
            writeln!(f, "\n`{name}` was never checked after the last fault. Give faults and repeated work an end, or raise `duration`.")
        })
    }
}
