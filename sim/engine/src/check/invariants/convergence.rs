//! `convergence`: once the world has been calm for the bound of convergence, every live node sees every live node that it
//! can find as alive, with the incarnation, tags and address that it has, and those who are away as failed or left: as left
//! those who left in good order.
//!
//! Source: SWIM 4.2 (suspicion is refuted); docs/protocol.md, "Push/pull", "Reconnecting" and "Members". Excused:
//! members that cannot find each other because neither they nor any go-between has kept a record of the other, as after
//! a partition longer than `reconnect_timeout`, or because only a snapshot links two clusters (`groups.rs`);
//! members that were pruned; the status leaving of a member that
//! lives, if its own record has the Lamport time of that leave, so that it does not refute it; the status failed of a
//! member that left, at an observer that has the Lamport time of the leave, or if nobody whom the observer can find
//! holds the leave.
//!
//! Long before that bound, each push/pull must give a node the newer records of its peer. Under loss, false suspicions
//! come at any time, so each member has its own deadline, from the last change of a view of it.

use uwasa_core::pool::NodeId;
use uwasa_core::time::SECOND;
use uwasa_core::trace::{MemberState, MemberStatus, Trace};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::limits::Limits;
use crate::check::{Finding, GossipChecker, Kind, Map, Stage, views};
use crate::fact::{Fact, Moment};

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// The start of the calm that was looked at last, and the time of its next look.
    next_look: (Nanos, Nanos),
    /// When some view of each member last changed.
    changed_at: Map<NodeId, Nanos>,
    /// When a failed member last came back in some view.
    reunited_at: Nanos,
    /// The start of the calm in which a member had to wait for a random reconnect.
    left_to_chance: Option<Nanos>,
}

impl Checker {
    fn changed_at(&self, member: NodeIndex) -> Nanos {
        self.changed_at.get(&NodeId(member)).copied().unwrap_or(0)
    }

    /// Returns the time of the next look. A look visits all pairs, so there are few.
    fn judge(
        &mut self,
        at: Nanos,
        since: Nanos,
        limits: &Limits,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) -> Nanos {
        let mut bound = limits.convergence(stage.phase.dead_len());
        let due = since.saturating_add(bound);
        if stage.phase.is_untouched() && self.changed_at.is_empty() {
            return at + SECOND;
        }
        if finding.exercised == 0 && views::are_true(stage) {
            finding.exercise();
        }
        if at < due {
            return due.min(at + SECOND.max(at - since));
        }
        if depends_on_draw(stage) {
            self.left_to_chance = Some(since);
        }
        let is_random = stage.phase.quality.is_lossy() || self.left_to_chance == Some(since);
        let next = if is_random { at.saturating_add(bound / 8) } else { Nanos::MAX };
        if is_random && is_split(stage) {
            bound = bound.saturating_add(limits.reunion);
        }
        let is_due = |member| {
            !is_random || at - self.changed_at(member).max(self.reunited_at).max(since) >= bound
        };
        if stage.phase.members().any(is_due) {
            finding.exercise();
        }
        if let Some(wrong) = views::first_difference(stage, is_due) {
            finding.violate(at, || wrong.text(stage));
        }
        next
    }

    /// The first live member that `peer` has held as alive since `written`, and of which `host` has no record or an older one.
    fn first_unmerged(
        &self,
        host: NodeIndex,
        peer: NodeIndex,
        written: Nanos,
        stage: Stage<'_>,
    ) -> Option<NodeIndex> {
        let node = |host: NodeIndex| stage.scene.nodes[host as usize].as_ref();
        let (ours, theirs) = (node(host)?, node(peer)?);
        // Members of a warm start whose records never changed are equal everywhere.
        let settled = self.changed_at.iter().filter(|(id, at)| {
            **at < written && id.0 != host && stage.phase.members().contains(&id.0)
        });
        let is_behind = |id: &NodeId| {
            let Some(newer) = theirs.member(*id, stage.scene.pool) else { return false };
            newer.state == Some(MemberState::Alive)
                && stage.phase.is_live(id.0)
                && ours.member(*id, stage.scene.pool).map_or(
                    ours.member_state(*id).is_none(),
                    |it| {
                        it.incarnation < newer.incarnation
                            && it.profile.socket_addr() == newer.profile.socket_addr()
                    },
                )
        };
        settled.map(|(id, _)| *id).filter(is_behind).map(|id| id.0).min()
    }
}

/// Whether some node holds a live member as failed, so that convergence may have to wait for a reconnect.
fn is_split(stage: Stage<'_>) -> bool {
    views::live(stage).any(|(_, node)| {
        views::live(stage)
            .any(|(other, _)| node.member_status(NodeId(other)) == Some(MemberStatus::Failed))
    })
}

/// Whether a live member has forgotten a node that holds it as failed and reconnects by Serf's rule. With live peers, that node
/// tries it only with a chance of 1 / alive in each interval.
fn depends_on_draw(stage: Stage<'_>) -> bool {
    let scenario = stage.scene.scenario;
    views::live(stage).any(|(host, node)| {
        !scenario.config.rules_of(&scenario.nodes[host as usize].name).heal_partitions
            && node.alive_len() > 1
            && views::live(stage).any(|(other, theirs)| {
                node.member_status(NodeId(other)) == Some(MemberStatus::Failed)
                    && theirs.member_status(NodeId(host)).is_none()
            })
    })
}

impl GossipChecker for Checker {
    fn kinds(&self) -> &'static [Kind] {
        &[Kind::Input, Kind::Record, Kind::Status, Kind::Other]
    }

    fn observe(
        &mut self,
        moment: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        let Moment { at, node } = moment;
        match (fact, stage.phase.calm()) {
            (Fact::Trace(Trace::Edge { subject, .. } | Trace::Record { subject, .. }), _) => {
                self.changed_at.insert(*subject, at);
            }
            (Fact::Trace(Trace::Status { subject, from, to, .. }), _) => {
                self.changed_at.insert(*subject, at);
                if (*from, *to) == (Some(MemberStatus::Failed), Some(MemberStatus::Alive)) {
                    self.reunited_at = at;
                }
            }
            (Fact::Input(_), Some((since, limits)))
                if since != self.next_look.0 || at >= self.next_look.1 =>
            {
                self.next_look = (since, self.judge(at, since, limits, stage, finding));
            }
            (Fact::Trace(_), Some((since, limits))) if at - since > limits.exchange => {
                let Some(peer) = stage.phase.merged_from(fact) else { return };
                if let Some(member) = self.first_unmerged(node, peer, at - limits.exchange, stage) {
                    finding.violate(at, || {
                        let [host, peer, member] = [node, peer, member].map(|it| stage.host(it));
                        format!(
                            "{host} lacks the newer record of {member} after a push/pull with \
                             {peer}, which has it"
                        )
                    });
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        stage.phase.excuse_unrest(at, finding);
        // What held at the bound must still hold.
        if let Some((since, limits)) = stage.phase.calm() {
            self.judge(at, since, limits, stage, finding);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::check::testing::Stand;
    use crate::fact::{Arrived, End, Fact};

    #[test]
    fn a_view_that_stays_wrong_is_found() {
        let mut stand = Stand::new("convergence", 3);
        stand.stop(1);
        stand.observe(1, &Fact::Ended(End::Crashed));
        stand.wait(2_000_000_000);
        stand.observe(0, &Fact::Input(Arrived::Timeout));
        stand.wait(2_000_000_000_000);
        assert!(stand.fails_with("host1 sees host2 as alive, although it is down"));
    }

    #[test]
    fn a_leave_that_its_member_could_have_refuted_is_found() {
        let mut stand = Stand::new("convergence", 3);
        stand.force_leave(0, 1);
        stand.stop(2);
        stand.observe(2, &Fact::Ended(End::Crashed));
        stand.wait(2_000_000_000);
        stand.observe(0, &Fact::Input(Arrived::Timeout));
        stand.wait(2_000_000_000_000);
        assert!(stand.fails_with("host1 sees host2 as leaving, although it is alive"));
    }

    #[test]
    fn a_leave_that_its_member_has_taken_for_a_join_is_excused() {
        let work = "[[work]]\nat = \"10s\"\nforce_leave = \"host2\"\nfrom = \"host1\"\n";
        let fault = "[[fault]]\nat = \"9s\"\nfor = \"90s\"\ncut = { to = [\"host2\"], transport = \"udp\" }\n";
        let mut stand = Stand::run("convergence", &format!("{work}{fault}"), 400);
        assert!(stand.passes());
    }

    /// Somebody leaves while the hosts are divided.
    fn leave_unheard(who: &str, sides: &str) -> String {
        let fault = format!("[[fault]]\nat = \"1s\"\nfor = \"80s\"\npartition = [{sides}]\n");
        let work = format!("[[work]]\nat = \"5s\"\nleave = [\"{who}\"]\nexit_after = \"70s\"\n");
        format!("{fault}{work}")
    }

    #[test]
    fn a_leave_that_nobody_could_hear_is_excused() {
        let rest = leave_unheard("host2", "[\"host2\"], [\"host1\", \"host3\"]");
        assert!(Stand::run("convergence", &rest, 500).passes());
    }

    #[test]
    fn a_leave_that_somebody_holds_reaches_everybody() {
        let rest = leave_unheard("host1", "[\"host1\", \"host2\"], [\"host3\"]");
        assert!(Stand::run("convergence", &rest, 500).passes());
        // The same views, in a world in which they stay.
        let mut stand = Stand::after("convergence", &rest, (74, 500));
        stand.leave(0);
        stand.wait(2_000_000_000);
        stand.observe(1, &Fact::Input(Arrived::Timeout));
        stand.wait(2_000_000_000_000);
        assert!(stand.fails_with("host3 sees host1 as failed, although it left"));
    }

    #[test]
    fn a_failure_of_which_nobody_holds_the_leave_may_stay() {
        let rest = leave_unheard("host2", "[\"host2\"], [\"host1\", \"host3\"]");
        let mut stand = Stand::after("convergence", &rest, (74, 500));
        stand.leave(1);
        stand.wait(2_000_000_000);
        stand.observe(0, &Fact::Input(Arrived::Timeout));
        stand.wait(2_000_000_000_000);
        assert!(stand.passes());
    }

    #[test]
    fn a_cluster_that_heals_is_right() {
        let fault = "[[fault]]\nat = \"1s\"\nfor = \"40s\"\npartition = [[\"host1\"], [\"host2\", \"host3\"]]\n";
        let mut stand = Stand::run("convergence", fault, 400);
        assert!(stand.passes());
    }

    #[test]
    fn under_loss_a_push_pull_that_repairs_nothing_is_found_at_once() {
        let work = "work = [{ at = '2s', set_tags = { a = 'b' }, nodes = ['host1'] }]";
        let fault =
            "fault = [{ at = '1s', for = '9s', cut = { to = ['host2'], transport = 'udp' } }]";
        let rest = format!("network.loss = 0.02\n{work}\n{fault}");
        assert!(Stand::run("convergence", &rest, 90).passes());
        let planted = format!("config.mutant = 'push_pull_ignored'\n{rest}");
        assert!(
            Stand::run("convergence", &planted, 90)
                .fails_with("host2 lacks the newer record of host1")
        );
    }

    #[test]
    fn under_loss_a_view_that_stays_wrong_is_found() {
        let rest = "network.loss = 0.001\nconfig.mutant = 'suspicion_never_expires'\nfault = [{ at = '1s', crash = ['host3'] }]";
        assert!(Stand::run("convergence", rest, 600).fails_with("although it is down"));
    }
}
