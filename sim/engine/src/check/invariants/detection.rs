//! `detection`: once the world has been calm for the bound of detection, no live node takes a member that is away for alive
//! or suspect.
//!
//! Source: SWIM 4.3 (time-bounded completeness); Lifeguard for the longest suspicion. The bound is in `limits.rs`.
//! Each observer also has two limits of its own, which no loss can break: it probes the member within two passes of its ring,
//! and its suspicion ends within the longest timeout.

use uwasa_core::math::suspicion_timeout;
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_core::trace::{MemberState, Trace};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::{Finding, GossipChecker, Kind, Map, Stage, seconds, views};
use crate::fact::{Fact, Moment};

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// The start of the calm that `stale` is about.
    since: Nanos,
    next_look: Nanos,
    /// The start of the calm that has got its verdict.
    judged: Option<Nanos>,
    /// By observer and member that is down: since when the record is unchanged, and the observer's probes until then.
    stale: Map<(NodeIndex, NodeIndex), (Nanos, u64)>,
    /// How many probes each host has started.
    probes: Map<NodeIndex, u64>,
}

impl Checker {
    fn judge(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        let dead = stage.phase.dead_len();
        let Some((since, limits)) = stage.phase.calm() else { return };
        if dead == 0 || self.judged == Some(since) {
            return;
        }
        if std::mem::replace(&mut self.since, since) != since {
            self.stale.clear();
        }
        // Forged names and other clusters make a node's table larger than the scenario.
        let (config, names) = (&stage.scene.scenario.config, stage.scene.pool.names_len());
        let shortest =
            suspicion_timeout(config.suspicion_mult, names, duration_nanos(config.probe_interval));
        let longest = shortest.saturating_mul(config.suspicion_max_timeout_mult.into());
        let mut is_detected = true;
        for (observer, subject, state) in views::unnoticed(stage) {
            is_detected = false;
            let probes = self.probes.get(&observer).copied().unwrap_or(0);
            let first = self.stale.entry((observer, subject)).or_insert((at, probes));
            let (age, probes) = (at - first.0, probes - first.1);
            let is_overdue = match state {
                MemberState::Suspect => age > longest.saturating_add(limits.window()),
                _ => probes > 2 * names as u64 + 2 && age > limits.window(),
            };
            if is_overdue || at - since >= limits.detection(dead) {
                self.judged = Some(since);
                return finding.violate(at, || {
let (observer, subject, age) = (stage.host(observer), stage.host(subject), seconds(age));
format!("{observer} sees {subject} as {state:?}, although it is down; unchanged for {age} and {probes} probes")
});
            }
        }
        if is_detected {
            self.judged = Some(since);
            finding.exercise();
        }
    }
}

impl GossipChecker for Checker {
    fn kinds(&self) -> &'static [Kind] {
        &[Kind::Input, Kind::Record, Kind::Probe]
    }

    fn observe(
        &mut self,
        moment: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        match *fact {
            Fact::Input(_) if moment.at >= self.next_look => {
                self.next_look = moment.at + SECOND;
                self.judge(moment.at, stage, finding);
            }
            Fact::Trace(Trace::ProbeStarted { .. }) if stage.phase.dead_len() > 0 => {
                *self.probes.entry(moment.node).or_default() += 1
            }
            Fact::Trace(&(Trace::Edge { subject, .. } | Trace::Record { subject, .. }))
                if !stage.phase.is_live(subject.0) =>
            {
                self.stale.remove(&(moment.node, subject.0));
                self.judged = None;
            }
            _ => {}
        }
    }

    fn finish(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        stage.phase.excuse_unrest(at, finding);
        // What held before must still hold.
        self.judged = None;
        self.judge(at, stage, finding);
    }
}

#[cfg(test)]
mod tests {
    use crate::check::testing::Stand;
    use crate::fact::{End, Fact};

    #[test]
    fn a_crash_that_nobody_notices_is_found() {
        let mut stand = Stand::new("detection", 3);
        stand.stop(1);
        stand.observe(1, &Fact::Ended(End::Crashed));
        stand.wait(1_000_000_000);
        assert!(stand.is_unknown(), "not due yet");
        stand.wait(1_000_000_000_000);
        assert!(stand.fails_with("host1 sees host2 as Alive, although it is down"));
    }

    #[test]
    fn a_crash_that_is_noticed_is_right() {
        let mut stand =
            Stand::run("detection", "[[fault]]\nat = \"1s\"\ncrash = [\"host2\"]\n", 20);
        assert!(stand.passes());
    }

    #[test]
    fn under_loss_a_failure_detector_that_is_stuck_is_found_within_a_minute() {
        let crash = "network.loss = 0.1\nfault = [{ at = '1s', crash = ['host3'] }]";
        assert!(Stand::run("detection", crash, 60).passes());
        for (mutant, state) in
            [("suspicion_never_expires", "as Suspect"), ("probe_skips_last", "as Alive")]
        {
            let planted = format!("config.mutant = '{mutant}'\n{crash}");
            assert!(Stand::run("detection", &planted, 60).fails_with(state), "{mutant}");
        }
    }
}
