//! How long the cluster takes until it is converged again after the last fault.

use uwasa_core::math::suspicion_timeout;
use uwasa_sim_scenario::{Nanos, Scenario};

/// Looks for the first moment after the last fault at which every live member sees exactly the live members as alive, and after
/// which none is declared failed. A suspect counts as alive, as Serf shows it.
#[derive(Debug)]
pub(super) struct Recovery {
    last_fault: Option<Nanos>,
    suspicion_max: Nanos,
    after: Option<Nanos>,
    /// The longest convergence that outlasted all suspicions and still broke. A shorter one proves nothing.
    relapse: Nanos,
    /// When a live member was last declared failed.
    failed_at: Option<Nanos>,
}

impl Recovery {
    /// Nothing has happened yet.
    pub(super) fn new(scenario: &Scenario) -> Self {
        let suspicion_max = longest_suspicion(scenario);
        Self {
            last_fault: scenario.last_fault(),
            suspicion_max,
            after: None,
            relapse: 0,
            failed_at: None,
        }
    }

    /// How long it took; `None`: it never came to that, or there was no fault.
    pub(super) const fn after(&self) -> Option<Nanos> {
        self.after
    }

    /// The views were exact since `since`, and one becomes wrong at `now`.
    pub(super) fn broken(&mut self, since: Nanos, now: Nanos) {
        if let Some(from) = self.start(since, now)
            && now - from >= self.suspicion_max
            && self.after.is_none()
        {
            self.relapse = self.relapse.max(now - from);
        }
    }

    /// A live member is declared failed.
    pub(super) const fn undo(&mut self, now: Nanos) {
        (self.after, self.failed_at) = (None, Some(now));
    }

    /// The run ends while links are cut. If that splits the cluster or has failed members, its views cannot stay true.
    pub(super) fn end_cut(&mut self, is_split: bool) {
        self.after.take_if(|_| is_split || self.failed_at > self.last_fault);
    }

    /// The truth itself changes at `now`, or the run ends: what was converged since `since` counts.
    pub(super) fn overtaken(&mut self, since: Option<Nanos>, now: Nanos) {
        if let Some(from) = since.and_then(|since| self.start(since, now))
            && now - from >= self.relapse
        {
            self.found(from);
        }
    }

    /// From when on it was converged after the last fault, if that is over.
    fn start(&self, since: Nanos, now: Nanos) -> Option<Nanos> {
        self.last_fault.filter(|fault| *fault < now).map(|fault| since.max(fault))
    }

    fn found(&mut self, from: Nanos) {
        self.after = self.after.or_else(|| from.checked_sub(self.last_fault?));
    }
}

/// How long a suspicion can last that nobody shares.
pub(super) fn longest_suspicion(scenario: &Scenario) -> Nanos {
    let config = &scenario.config;
    let probe = u64::try_from(config.probe_interval.as_nanos()).unwrap_or(u64::MAX);
    let shortest = suspicion_timeout(config.suspicion_mult, scenario.members().len(), probe);
    shortest.saturating_mul(config.suspicion_max_timeout_mult.into())
}

#[cfg(test)]
mod tests {
    use uwasa_sim_scenario::Spec;

    use super::*;
    use crate::results::metrics::SeedResult;
    use crate::run::{Options, run};

    const SECOND: Nanos = 1_000_000_000;
    const FAULT: Nanos = 100;

    fn recovery() -> Recovery {
        Recovery {
            last_fault: Some(FAULT),
            suspicion_max: 50,
            after: None,
            relapse: 0,
            failed_at: None,
        }
    }

    #[test]
    fn a_fault_that_nobody_noticed_leaves_the_cluster_whole() {
        let mut it = recovery();
        it.overtaken(Some(10), FAULT);
        assert_eq!(it.after(), None, "the fault itself changes the truth");
        it.overtaken(Some(10), 400);
        assert_eq!(it.after(), Some(0));
    }

    #[test]
    fn convergence_lasts_to_the_end() {
        let mut it = recovery();
        it.broken(10, FAULT + 30);
        assert_eq!(it.after(), None);
        it.broken(FAULT + 45, FAULT + 95);
        it.overtaken(Some(FAULT + 99), FAULT + 140);
        assert_eq!(it.after(), None, "it has broken after a longer time before");
        it.overtaken(Some(FAULT + 99), 400);
        assert_eq!(it.after(), Some(99));
        it.undo(500);
        assert_eq!(it.after(), None);
    }

    #[test]
    fn a_short_rest_of_the_run_is_enough_and_no_rest_is_never() {
        let mut it = recovery();
        it.overtaken(Some(FAULT + 5), FAULT + 6);
        assert_eq!(it.after(), Some(5));
        let mut it = recovery();
        it.overtaken(None, 400);
        assert_eq!(it.after(), None);
    }

    /// Twelve members that know each other, for 200 s.
    fn go(rest: &str) -> SeedResult {
        let text = format!(
            "title = \"t\"\nnodes = 12\nduration = \"200s\"\nnetwork = {{ latency = \"1ms\" }}\n{rest}"
        );
        let scenario = Spec::of(&text);
        run(&scenario, 1, &Options::default()).into_root()
    }

    /// The figure people read stood still from the first fault on: a network split for a minute was "agreed after 0.00 s".
    #[test]
    fn the_first_fault_does_not_freeze_the_answer() {
        let healed = go("[[fault]]\nat = \"10s\"\nfor = \"60s\"\npartition = [0.5, 0.5]\n\
                         [[expect]]\nwhole_again = { within = \"130s\" }\n");
        assert_eq!(healed.converged_at, Some(0));
        let after = healed.recovery.whole_again.expect("failed members are called again");
        assert!(0 < after && after < 130 * SECOND, "{after}");
        let verdict = &healed.verdicts[0];
        assert_eq!((verdict.held, verdict.at), (true, Some(70 * SECOND + after)));
        let seen = |at: usize| healed.recovery.cluster_size[at].seen_median;
        assert_eq!([seen(0), seen(10), seen(30)], [12, 6, 12]);
    }

    #[test]
    fn a_network_that_stays_split_is_never_whole_again_and_says_so() {
        let split = go("[[fault]]\nat = \"10s\"\npartition = [0.5, 0.5]\n\
                        [[expect]]\nwhole_again = { within = \"130s\" }\n");
        assert_eq!(split.recovery.whole_again, None);
        let verdict = &split.verdicts[0];
        assert!(!verdict.held);
        assert_eq!(
            verdict.measured,
            "at 140.000 s: 60 of 132 pairs of live nodes see each other, 0 entries for departed nodes"
        );
    }

    #[test]
    fn a_leave_after_the_last_fault_is_another_story() {
        let result = go("[[fault]]\nat = \"10s\"\ncrash = [\"host3\"]\n\
                         [[work]]\nat = \"100s\"\nleave = [\"host5\"]\n");
        let noticed = result.departures[0].delays.last().copied();
        assert_eq!(result.recovery.whole_again, noticed, "when the last one had noticed the crash");
    }

    /// Half an hour of pauses has no time after the last one, unless it ends before the run does.
    #[test]
    fn a_fault_that_comes_and_goes_has_to_end() {
        let last = |end: &str| {
            let text = format!(
                "title = \"t\"\nnodes = 3\nduration = \"60s\"\n[[fault]]\nat = \"10s\"\n{end}\
                 pause = [\"host2\"]\ncycle = {{ on = \"1s\", off = \"1s\" }}\n"
            );
            Spec::of(&text).root().last_fault()
        };
        assert_eq!(last(""), None);
        assert_eq!(last("for = \"20s\"\n"), Some(30 * SECOND));
        assert_eq!(last("for = \"50s\"\n"), None);
    }

    /// A member that cannot send calls others failed; those that hear of it from it, once it can, are not degraded.
    #[test]
    fn false_failures_are_told_apart_by_who_told_them() {
        let result = go("[[fault]]\nat = \"10s\"\nfor = \"60s\"\nblock = [\"host3\"]\n");
        let by_host3 = result.false_failures.iter().filter(|it| it.observer == "host3").count();
        assert!(by_host3 > 0, "{:?}", result.false_failures);
        assert_eq!(result.recovery.false_failures_told_by(true), by_host3);
        let others = result.false_failures.len() - by_host3;
        assert_eq!(result.recovery.false_failures_told_by(false), others);
    }
}
