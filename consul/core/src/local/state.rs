//! The state of one local check: how results become its status.

use uwasa_core::time::{Instant, SECOND};

use super::definition::CheckKind;
use super::spec::CheckSpec;
use crate::entry::{CRITICAL, Check, PASSING, WARNING};

/// The type of a maintenance check, and the status of a service that has one.
pub(super) const MAINTENANCE: &str = "maintenance";

/// A failure has lasted when the check has been critical this long, and so many probes in a row have failed.
const LASTING_FAILURE: u64 = 30 * SECOND;
const LASTING_PROBES: i64 = 3;

/// A check that begins critical keeps its service out of discovery, so it first runs within this time. The runs are spread over
/// that time, because an agent may start with thousands of checks.
const FIRST_RUN_MAX: u64 = SECOND;

/// Whether a check has been critical for long enough to justify a step that cannot be undone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Failure {
    Lasting,
    /// It will not have lasted before this time.
    RecentUntil(Instant),
}

/// Where a definition comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Source {
    /// A configuration file. The definition is removed when the file no longer has it.
    File,
    /// The agent API. The definition is persisted across restarts.
    Request,
}

/// A local check with its runtime state.
#[derive(Clone, Debug)]
pub(super) struct LocalCheck {
    pub(super) spec: CheckSpec,
    pub(super) source: Source,
    /// The check as the catalog stores it, with its current status.
    pub(super) check: Check,
    good: i64,
    bad: i64,
    /// When the check runs next, or when its TTL expires.
    pub(super) due: Instant,
    /// The time from an early first run to the second one. It is random, so that the checks of an agent do not stay in step.
    first_pause: Option<u64>,
    /// The number of the run in progress. Runs never overlap.
    pub(super) running: Option<u64>,
    /// The run in progress has an earlier definition, so its result is dropped.
    pub(super) is_redefined: bool,
    /// The status has been logged.
    pub(super) is_announced: bool,
    /// A result of this definition has had output.
    pub(super) has_had_output: bool,
    /// Since when the check is critical.
    pub(super) critical_since: Option<Instant>,
    /// When a change of output alone is synced.
    pub(super) output_due: Option<Instant>,
}

/// A duration of a definition as unsigned nanoseconds.
pub(super) fn nanos(duration: i64) -> u64 {
    u64::try_from(duration).unwrap_or(0)
}

impl LocalCheck {
    /// A check that has not run. `spread` staggers its first run within the interval.
    pub(super) fn new(spec: CheckSpec, source: Source, now: Instant, spread: u64) -> Self {
        let definition = &spec.definition;
        let status = if definition.status.is_empty() { CRITICAL } else { &definition.status };
        let check = Check {
            id: definition.id.clone(),
            name: definition.name.clone(),
            status: status.to_owned(),
            notes: definition.notes.clone(),
            output: String::new(),
            service_id: definition.service_id.clone(),
            kind: spec.kind().to_owned(),
        };
        let due = match definition.way {
            CheckKind::Ttl => now.plus_nanos(nanos(definition.ttl)),
            CheckKind::Alias { .. } => now,
            CheckKind::Script { .. }
            | CheckKind::Http { .. }
            | CheckKind::Tcp(_)
            | CheckKind::Udp(_) => now.plus_nanos(spread),
        };
        let critical_since = (status == CRITICAL).then_some(now);
        Self {
            spec,
            source,
            check,
            good: 0,
            bad: 0,
            due,
            first_pause: None,
            running: None,
            is_redefined: false,
            is_announced: false,
            has_had_output: false,
            critical_since,
            output_due: None,
        }
    }

    /// Inherits the state of an earlier definition. The status stays until the next result, so that a reload does not
    /// take healthy services out of rotation.
    pub(super) fn inherit(&mut self, old: &Self, now: Instant) {
        self.set(&old.check.status, old.check.output.clone(), now);
        self.critical_since = old.critical_since;
        if !self.has_ttl() {
            (self.running, self.is_redefined) = (old.running, old.running.is_some());
        }
    }

    /// Moves the first run of a critical check into the first second. `spread` then staggers its second run instead.
    pub(super) fn run_early_if_critical(&mut self, now: Instant, spread: u64) {
        let definition = &self.spec.definition;
        let runs = !matches!(definition.way, CheckKind::Ttl | CheckKind::Alias { .. });
        if runs && self.check.status == CRITICAL && nanos(definition.interval) > FIRST_RUN_MAX {
            self.due = now.plus_nanos(spread % FIRST_RUN_MAX);
            self.first_pause = Some(spread);
        }
    }

    /// Schedules the run after the one that has just ended.
    pub(super) fn schedule_next_run(&mut self, now: Instant) {
        let pause = self.first_pause.take().unwrap_or(nanos(self.spec.definition.interval));
        self.due = self.due.plus_nanos(pause).max(now);
    }

    pub(super) fn is_defined_as(&self, spec: &CheckSpec) -> bool {
        self.spec.definition == spec.definition && self.spec.options == spec.options
    }

    pub(super) fn is_maintenance(&self) -> bool {
        self.check.kind == MAINTENANCE
    }

    /// Whether this is a TTL check, and not a maintenance check.
    pub(super) fn has_ttl(&self) -> bool {
        self.spec.definition.way == CheckKind::Ttl && !self.is_maintenance()
    }

    /// `None` unless a result has made it critical. Checks also begin so, and an alias also fails for want of a token.
    pub(super) fn failure(&self, now: Instant) -> Option<Failure> {
        let definition = &self.spec.definition;
        let is_alias = matches!(definition.way, CheckKind::Alias { .. });
        let since = self.critical_since.filter(|_| self.is_announced && !is_alias)?;
        let mut lasts_at = since.plus_nanos(LASTING_FAILURE);
        if self.has_ttl() && self.due == Instant::MAX {
            // An expired TTL is one missed report. The next one is due a TTL later.
            lasts_at = lasts_at.max(since.plus_nanos(nanos(definition.ttl)));
        } else if !self.has_ttl() && self.bad < LASTING_PROBES {
            let further = definition.interval.saturating_mul(LASTING_PROBES - 1 - self.bad);
            let last_probe = self.due.plus_nanos(nanos(further));
            lasts_at = lasts_at.max(last_probe.max(now).plus_nanos(SECOND));
        }
        Some(if lasts_at <= now { Failure::Lasting } else { Failure::RecentUntil(lasts_at) })
    }

    /// Sets the status directly. Returns whether it changed.
    pub(super) fn set(&mut self, status: &str, output: String, now: Instant) -> bool {
        let changed = self.check.status != status;
        if changed {
            status.clone_into(&mut self.check.status);
            self.critical_since = (status == CRITICAL).then_some(now);
        }
        self.check.output = output;
        changed
    }

    /// Applies a run's result, subject to the thresholds for consecutive results. Returns whether the status changed.
    pub(super) fn apply_result(&mut self, result: &str, output: String, now: Instant) -> bool {
        let wanted = &self.spec.definition;
        let status = if result == CRITICAL {
            (self.good, self.bad) = (0, self.bad.saturating_add(1));
            if self.bad >= wanted.failures_before_critical {
                CRITICAL
            } else if wanted.failures_before_warning > 0
                && self.bad >= wanted.failures_before_warning
            {
                WARNING
            } else {
                &self.check.status
            }
        } else {
            (self.good, self.bad) = (self.good.saturating_add(1), 0);
            if result == WARNING || self.good >= wanted.success_before_passing {
                result
            } else {
                &self.check.status
            }
        };
        let status = status.to_owned();
        self.set(&status, output, now)
    }
}

/// The aggregated status of several checks.
pub(super) fn worst<'a>(checks: impl IntoIterator<Item = &'a Check>) -> &'static str {
    checks.into_iter().fold(PASSING, |worst, check| match (check.status.as_str(), worst) {
        (PASSING, _) | (_, CRITICAL) => worst,
        (WARNING, _) => WARNING,
        _ => CRITICAL,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fields::{Fields, Style};
    use crate::local::LocalCheckDefinition;

    fn check(definition: serde_json::Value) -> LocalCheck {
        let mut fields = Fields::new(Style::File, "", definition).unwrap();
        let mut definition = LocalCheckDefinition::read(&mut fields);
        definition.check().unwrap();
        LocalCheck::new(definition.into(), Source::Request, Instant::ZERO, 1)
    }

    fn follow(mut own: LocalCheck, results: &[&str]) -> Vec<String> {
        let judged = results.iter().map(|result| {
            own.apply_result(result, String::new(), Instant::ZERO);
            own.check.status.clone()
        });
        judged.collect()
    }

    #[test]
    fn so_many_results_in_a_row_are_needed() {
        let base = serde_json::json!({"tcp": "x:1", "interval": "1s", "success_before_passing": 2, "failures_before_critical": 2});
        let results = [CRITICAL, PASSING, PASSING, CRITICAL, PASSING, CRITICAL, CRITICAL, WARNING];
        let statuses = [CRITICAL, CRITICAL, PASSING, PASSING, PASSING, PASSING, CRITICAL, WARNING];
        assert_eq!(follow(check(base), &results), statuses);
    }

    #[test]
    fn a_warning_shows_at_once_and_counts_as_a_success() {
        let base = serde_json::json!({"tcp": "x:1", "interval": "1s", "success_before_passing": 2, "status": "passing"});
        assert_eq!(follow(check(base), &[PASSING, WARNING, PASSING]), [PASSING, WARNING, PASSING]);
    }

    #[test]
    fn short_intervals_become_a_second() {
        assert_eq!(
            check(serde_json::json!({"tcp": "x:1", "interval": "100ms"})).spec.definition.interval,
            1_000_000_000
        );
    }
}
