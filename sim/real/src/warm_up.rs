//! Gives the agents of a warm cluster the ages that they have in a cluster that has run for long.
//!
//! HashiCorp's agents count the reconnect interval from their start, and make no push/pull in their first period. If they all started
//! just before a partition, they would all reconnect at the same moment, and until then nothing would repair what gossip has missed.
//! Uwasa's agents skip their first period too, which leaves a sixth of the traffic out of an idle minute.

use uwasa_core::config::TimerPhase;
use uwasa_core::math::push_pull_interval;
use uwasa_core::rng::Rng;
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use crate::program::Program;

/// Longer intervals are cut to this, so that a run does not wait for hours.
const WAIT_MAX: Nanos = 120 * SECOND;
/// A shorter run is too short to measure periodic traffic, so it does not wait for that.
const IDLE_MIN: Nanos = 60 * SECOND;

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct WarmUp {
    /// The agents start at random times within this time.
    pub(crate) spread: Nanos,
    /// The formed cluster then runs for this time.
    pub(crate) wait: Nanos,
}

impl WarmUp {
    /// Only the recovery from a fault of the network and the traffic of an idle cluster depend on those timers, so other runs begin at once.
    pub(crate) fn of(scenario: &Scenario, programs: &[Program]) -> Self {
        let config = &scenario.config;
        let recovers = programs.iter().any(|it| !it.is_uwasa)
            && scenario.fault_kinds().any(|it| it.nature().nodes.is_none());
        let is_idle = scenario.fault_kinds().next().is_none()
            && scenario.workload.is_empty()
            && scenario.servers().is_none_or(|it| it.clients.is_empty())
            && scenario.duration >= IDLE_MIN;
        if !(recovers || is_idle) || config.timer_phase == TimerPhase::Aligned {
            return Self::default();
        }
        let period =
            push_pull_interval(duration_nanos(config.push_pull_interval), scenario.members().len());
        let spread = if recovers { duration_nanos(config.reconnect_interval) } else { 0 };
        Self { spread: spread.min(WAIT_MAX), wait: period.min(WAIT_MAX) }
    }

    /// When each host starts, in order of time. The first host stays the first, because the others join it.
    pub(crate) fn starts(self, hosts: &[NodeIndex], rng: &mut Rng) -> Vec<(Nanos, NodeIndex)> {
        let mut starts = Vec::from_iter(hosts.iter().map(|host| (0, *host)));
        if self.spread > 0 {
            for (at, _) in starts.iter_mut().skip(1) {
                *at = 1 + rng.below(self.spread);
            }
            starts.sort_unstable();
        }
        starts
    }
}

#[cfg(test)]
mod tests {
    use uwasa_sim_scenario::Spec;

    use super::*;

    const CUT: &str = "fault = [{ at = '1s', for = '10s', partition = [0.5, 0.5] }]";
    const GO: &str = "0.8.2-dev\nAgent Protocol: 5\n";

    fn warm_up(text: &str, version: &str) -> WarmUp {
        let spec = Spec::of(&format!("title = 't'\nnodes = 20\nduration = '60s'\n{text}"));
        WarmUp::of(spec.root(), &[Program::described("p".into(), "p".into(), version)])
    }

    #[test]
    fn serfs_agents_do_not_meet_a_partition_with_timers_that_have_just_started() {
        let it = warm_up(CUT, GO);
        assert_eq!(it, WarmUp { spread: 30 * SECOND, wait: 30 * SECOND });
        let starts = it.starts(&Vec::from_iter(0..20), &mut Rng::from_seed([1; 32]));
        assert_eq!((starts[0], starts.len()), ((0, 0), 20));
        assert!(starts.is_sorted() && !starts.is_sorted_by_key(|it| it.1), "{starts:?}");
        assert!((20 * SECOND..=30 * SECOND).contains(&starts[19].0), "{starts:?}");
    }

    #[test]
    fn an_idle_minute_has_its_push_pulls() {
        let it = warm_up("", "Serf v0.10.2\nUwasa v0.1.6\n");
        assert_eq!(it, WarmUp { spread: 0, wait: 30 * SECOND });
    }

    #[test]
    fn other_runs_begin_at_once() {
        let crash = "fault = [{ at = '1s', crash = 'host2' }]";
        for (text, version) in [(crash, GO), (CUT, "Serf v0.10.2\nUwasa v0.1.6\n")] {
            assert_eq!(warm_up(text, version), WarmUp::default(), "{text}");
        }
    }
}
