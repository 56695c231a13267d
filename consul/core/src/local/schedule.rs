//! When checks run and expire, and what their results change.

use std::fmt;

use uwasa_core::time::Instant;

use super::spec::CheckSpec;
use super::state::{Failure, Source, nanos};
use super::table::Timer;
use super::{Diagnosis, Item, Local, Outcome};
use crate::entry::{CRITICAL, PASSING};
use crate::store::Store;

/// How often aliases of other nodes are evaluated.
const ALIAS_INTERVAL: u64 = 1_000_000_000;
/// The output of a check whose TTL has run out.
pub(super) const EXPIRED: &str = "TTL expired";

/// One run of a check. Its result goes to [`Local::finish`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Job {
    /// What to run.
    pub spec: CheckSpec,
    /// Where the definition comes from.
    pub source: Source,
    number: u64,
}

/// Something that operators should find in the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Notice {
    /// A check has a new status, or its first result confirms that it is critical.
    Status {
        /// The id of the check.
        check: String,
        /// The new status.
        status: String,
        /// Why it does not pass, if the agent has found that out itself.
        diagnosis: Option<Diagnosis>,
    },
    /// A service was removed by `deregister_critical_service_after`.
    Reaped {
        /// The id of the service.
        service: String,
        /// The id of the check that was critical.
        check: String,
    },
    /// A check has replaced another one, because both have the same id.
    Displaced {
        check: String,
        /// The ids of the services that have lost and taken it; empty for the node.
        from: String,
        to: String,
    },
}

impl Notice {
    /// Whether it is logged as a warning.
    #[must_use]
    pub fn is_warning(&self) -> bool {
        !matches!(self, Self::Status { status, .. } if status == PASSING)
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status { check, status, diagnosis: Some(diagnosis) } if status != PASSING => {
                write!(f, "check {check:?} is now {status}: {diagnosis}")
            }
            Self::Status { check, status, .. } => write!(f, "check {check:?} is now {status}"),
            Self::Displaced { check, from, to } => {
                let [from, to] = [from, to].map(|id| {
                    if id.is_empty() { "the node".to_owned() } else { format!("service {id:?}") }
                });
                write!(
                    f,
                    "{from} has lost its check {check:?} to another check of {to}, and may count as healthy without it: give each check on this agent an ID of its own"
                )
            }
            Self::Reaped { service, check } => write!(
                f,
                "service {service:?} is deregistered: check {check:?} was critical for longer than deregister_critical_service_after"
            ),
        }
    }
}

impl Local {
    /// When [`Self::take_due`] is due next.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        let timer = self.checks.next_timer().map_or(Instant::MAX, |(at, ..)| *at);
        let timer = timer.min(self.early_runs.deadline());
        let has_remote_aliases = self.checks.remote_aliases().next().is_some();
        if has_remote_aliases { timer.min(self.next_alias_round) } else { timer }
    }

    /// Fires the due timers, and returns the checks to run. `store` holds the catalog rows of other nodes.
    pub fn take_due(&mut self, store: &Store, now: Instant) -> Vec<Job> {
        while let Some(id) = self.early_runs.pop(now, |id, earliest| {
            self.checks.get(id).and_then(|own| own.early).is_some_and(|it| it.earliest == earliest)
        }) {
            self.checks.update(&id, |own| own.run_early(now));
        }
        let mut jobs = Vec::new();
        while let Some((_, timer, id)) =
            self.checks.next_timer().filter(|(at, ..)| *at <= now).cloned()
        {
            match timer {
                Timer::Due => jobs.extend(self.begin_or_expire(&id, now)),
                Timer::Output => {
                    self.checks.update(&id, |own| own.output_due = None);
                    self.unsynced.insert(Item::Check(id));
                }
                Timer::Reap => self.reap(id),
            }
        }
        let is_alias_round = self.next_alias_round <= now;
        if is_alias_round {
            self.next_alias_round = now.plus_nanos(ALIAS_INTERVAL);
        }
        self.follow(is_alias_round.then_some(store), now);
        jobs
    }

    fn begin_or_expire(&mut self, id: &str, now: Instant) -> Option<Job> {
        if self.checks.get(id)?.has_ttl() {
            self.expire(id, now);
            self.mark_unsaved(Item::Check(id.to_owned()));
            return None;
        }
        self.jobs += 1;
        let number = self.jobs;
        self.checks.update(id, |own| {
            (own.running, own.is_redefined, own.due) = (Some(number), false, now);
            own.early = None;
            Job { spec: own.spec.clone(), source: own.source, number }
        })
    }

    pub(super) fn expire(&mut self, id: &str, now: Instant) {
        self.checks.update(id, |own| own.due = Instant::MAX);
        self.set_status(id, CRITICAL, EXPIRED.to_owned(), Some(Diagnosis::Other(EXPIRED)), now);
    }

    fn reap(&mut self, check: String) {
        let Some(own) = self.checks.get(&check) else { return };
        let service = own.check.service_id.clone();
        self.deregister(&service);
        self.notices.insert(Item::Service(service.clone()), Notice::Reaped { service, check });
    }

    /// Whether a result has made this check critical, and whether that has lasted.
    pub(crate) fn failure(&self, id: &str, now: Instant) -> Option<Failure> {
        self.checks.get(id)?.failure(now)
    }

    /// Whether the result of a run is still wanted. If not, the run may be cancelled.
    #[must_use]
    pub fn is_awaited(&self, job: &Job) -> bool {
        let own = self.checks.get(&job.spec.definition.id);
        own.is_some_and(|own| own.running == Some(job.number) && !own.is_redefined)
    }

    /// Records the result of a run. It is dropped if the check was removed or redefined meanwhile.
    pub fn finish(&mut self, job: &Job, outcome: Outcome, now: Instant) {
        let Outcome { status, output, diagnosis } = outcome;
        let id = &job.spec.definition.id;
        if let Some(probe) = job.spec.probe() {
            self.early_runs.end_turn(&probe, id);
        }
        if self.checks.get(id).is_none_or(|own| own.running != Some(job.number)) {
            return;
        }
        let status = self.checks.update(id, |own| {
            own.running = None;
            if std::mem::take(&mut own.is_redefined) {
                return None;
            }
            own.schedule_next_run(now);
            own.count(status)
        });
        // Below a threshold the output stays too, so that it always explains the status.
        if let Some(status) = status.flatten() {
            self.set_status(id, status, output, diagnosis, now);
            self.follow(None, now);
        }
    }

    /// Records an update of a TTL check.
    ///
    /// # Errors
    /// There is no such check.
    pub fn report(
        &mut self,
        id: &str,
        status: &str,
        output: &str,
        now: Instant,
    ) -> Result<(), String> {
        let own = self.checks.get(id).filter(|own| own.has_ttl());
        let own = own.ok_or_else(|| format!("CheckID \"{id}\" does not have associated TTL"))?;
        let output = cut(output, own.spec.definition.output_max);
        self.restart_ttl(id, now);
        self.set_status(id, status, output, None, now);
        self.follow(None, now);
        Ok(())
    }

    pub(super) fn restart_ttl(&mut self, id: &str, now: Instant) {
        self.checks.update(id, |own| own.due = now.plus_nanos(nanos(own.spec.definition.ttl)));
        self.mark_unsaved(Item::Check(id.to_owned()));
    }

    /// A new status and the first output are synced at once, later output alone after `output_interval`.
    pub(super) fn set_status(
        &mut self,
        id: &str,
        status: &str,
        output: String,
        diagnosis: Option<Diagnosis>,
        now: Instant,
    ) {
        let output = if self.discards_output { String::new() } else { output };
        let output_due = now.plus_nanos(self.output_interval);
        let outcome = self.checks.update(id, |own| {
            let is_new_output = own.check.output != output;
            let is_first_output =
                !output.is_empty() && !std::mem::replace(&mut own.has_had_output, true);
            let changed = own.set(status, output, now);
            let is_urgent = changed || is_new_output && is_first_output;
            if is_urgent {
                own.output_due = None;
            } else if is_new_output {
                own.output_due.get_or_insert(output_due);
            }
            // Checks begin critical: without this, one that never passes would never be logged.
            let confirms = !own.is_announced && status == CRITICAL;
            own.is_announced |= changed || confirms;
            let notice = (changed || confirms).then(|| Notice::Status {
                check: id.to_owned(),
                status: own.check.status.clone(),
                diagnosis,
            });
            (is_urgent, notice)
        });
        let Some((is_urgent, notice)) = outcome else { return };
        if is_urgent {
            self.unsynced.insert(Item::Check(id.to_owned()));
        }
        self.notices.extend(notice.map(|notice| (Item::Check(id.to_owned()), notice)));
    }

    /// Warns that a check of the service `from` gives way to one with the same id.
    pub(super) fn note_displaced(&mut self, check: &str, from: &str, to: &str) {
        let [check, from, to] = [check, from, to].map(str::to_owned);
        self.notices.insert(Item::Service(from.clone()), Notice::Displaced { check, from, to });
    }

    /// What is to be logged since the last call: the latest notice of each service and check.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        let notices = std::mem::take(&mut self.notices).into_values();
        // A service that is gone, as after a reload that renames it, misses no check.
        let is_gone = |id: &String| !id.is_empty() && !self.services.contains_key(id);
        notices
            .filter(|it| !matches!(it, Notice::Displaced { from, .. } if is_gone(from)))
            .collect()
    }
}

/// Truncates a string at a character boundary, and appends a note that it was cut.
fn cut(text: &str, max: usize) -> String {
    if text.len() <= max {
        return text.to_owned();
    }
    format!("{} ... (captured {max} of {} bytes)", uwasa_core::text::start(text, max), text.len())
}
