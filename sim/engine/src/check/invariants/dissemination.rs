//! `dissemination`: a user event that is sent in a calm and agreed world reaches every node that lives from then on, within
//! the bound of dissemination: what gossip misses comes with push/pull.
//!
//! Source: SWIM 4.1; docs/protocol.md, "Merge". An event counts if all views are true when it is sent, or must be, and
//! the world stays calm until it is due. It is due at once after a push/pull with a node that has it. Excused: members that
//! cannot find each other, as for `convergence`; more later events than the buffer holds; events that may be coalesced.

use uwasa_core::command::{Command, Reply};
use uwasa_core::event::Event;
use uwasa_core::time::SECOND;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::{Finding, GossipChecker, Kind, Map, Stage, views};
use crate::fact::{Fact, Moment};

/// The Lamport time and the name of an event.
type Id = (u64, Box<str>);

/// An event that must reach all nodes.
#[derive(Debug)]
struct Sent {
    at: Nanos,
    due: Nanos,
    id: Id,
    /// The hosts that lacked it at the last look.
    missing: Vec<NodeIndex>,
    /// Each host that has since merged the state of a node that had it, with that node.
    offered: Vec<(NodeIndex, NodeIndex)>,
}

/// Events under way and who has had what.
#[derive(Debug, Default)]
pub(super) struct Checker {
    asked: Map<u64, Box<str>>,
    open: Vec<Sent>,
    /// When each host delivered each event.
    had: Map<Id, Map<NodeIndex, Nanos>>,
    /// The greatest Lamport time that was delivered.
    newest: u64,
    next_look: Nanos,
    /// The start of the calm in which all views were seen to be true.
    agreed: Option<Nanos>,
    /// Views are compared at most once per second.
    next_comparison: Nanos,
}

impl Checker {
    fn sent(&mut self, Moment { at, node }: Moment, id: Id, stage: Stage<'_>) {
        let phase = stage.phase;
        let Some((since, limits)) = phase.calm().filter(|_| phase.is_live(node)) else { return };
        let audience = || views::live(stage).filter(|&(host, _)| phase.connected(node, host));
        let is_settled =
            !phase.quality.is_lossy() && at - since >= limits.convergence(phase.dead_len());
        let bound = if phase.is_untouched() || is_settled {
            limits.dissemination()
        } else {
            if self.agreed != Some(since) && at >= self.next_comparison {
                self.next_comparison = at + SECOND;
                self.agreed = views::are_true(stage).then_some(since);
            }
            // If the sender's clock is behind, others may take the event for one from before their join or restart.
            let is_new = audience().all(|(host, it)| host == node || it.info().event_time <= id.0);
            if self.agreed != Some(since) || !is_new {
                return;
            }
            limits.repair
        };
        let missing = audience().map(|(host, _)| host).collect();
        self.open.push(Sent {
            at,
            due: at.saturating_add(bound),
            id,
            missing,
            offered: Vec::new(),
        });
    }

    fn merged(&mut self, moment: Moment, peer: NodeIndex, stage: Stage<'_>) {
        let Some((_, limits)) = stage.phase.calm() else { return };
        let written = moment.at.saturating_sub(limits.exchange);
        for sent in self.open.iter_mut().filter(|it| it.at < written) {
            let had_at = self.had.get(&sent.id).and_then(|hosts| hosts.get(&peer));
            if had_at.is_some_and(|at| (sent.at..written).contains(at)) {
                sent.offered.push((moment.node, peer));
            }
        }
    }

    fn judge(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        let buffer = u64::from(stage.scene.scenario.config.event_buffer);
        self.open.retain_mut(|sent| {
            if let Some(had) = self.had.get(&sent.id) {
                sent.missing.retain(|host| !had.contains_key(host));
            }
            let Some(&first) = sent.missing.first() else {
                finding.exercise();
                return false;
            };
            let is_calm = stage
                .phase
                .calm()
                .is_some_and(|(since, _)| since < sent.at || stage.phase.is_untouched());
            if !is_calm || self.newest + 1 >= sent.id.0 + buffer {
                return false;
            }
            let offered = sent.offered.drain(..).find(|(host, _)| sent.missing.contains(host));
            if offered.is_none() && at < sent.due {
                return true;
            }
            finding.violate(at, || {
                let host = stage.host(offered.map_or(first, |it| it.0));
                let how = offered
                    .map(|it| format!(", not even by its push/pull with {}", stage.host(it.1)));
                format!("{host} never received event \"{}\"{}", sent.id.1, how.unwrap_or_default())
            });
            false
        });
    }
}

impl GossipChecker for Checker {
    fn kinds(&self) -> &'static [Kind] {
        &[Kind::Input, Kind::Command, Kind::Event, Kind::Other]
    }

    fn observe(
        &mut self,
        moment: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        match fact {
            Fact::Input(_) if moment.at >= self.next_look => {
                self.next_look = moment.at + SECOND;
                self.judge(moment.at, stage, finding);
            }
            Fact::Asked { op, command: Command::UserEvent { name, coalesce, .. } }
                if !coalesce || !is_coalescing(stage) =>
            {
                self.asked.insert(*op, name.clone());
            }
            Fact::Done { op, result } => {
                if let Some(name) = self.asked.remove(op)
                    && let Ok(Reply::EventSent { ltime }) = result
                {
                    self.sent(moment, (*ltime, name), stage);
                }
            }
            Fact::Event(Event::User(event)) => {
                self.newest = self.newest.max(event.ltime);
                self.had
                    .entry((event.ltime, event.name.clone()))
                    .or_default()
                    .insert(moment.node, moment.at);
            }
            Fact::Trace(_) => {
                if let Some(peer) = stage.phase.merged_from(fact) {
                    self.merged(moment, peer, stage);
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        stage.phase.excuse_unrest(at, finding);
        self.judge(at, stage, finding);
    }
}

fn is_coalescing(stage: Stage<'_>) -> bool {
    let config = &stage.scene.scenario.config;
    !config.user_coalesce_period.is_zero() && !config.user_quiescent_period.is_zero()
}

#[cfg(test)]
mod tests {
    use uwasa_core::command::{Command, Reply};

    use crate::check::testing::Stand;
    use crate::fact::Fact;
    use bytes::Bytes;

    #[test]
    fn an_event_that_stays_with_its_sender_is_found() {
        let mut stand = Stand::new("dissemination", 3);
        let command =
            Command::UserEvent { name: "deploy".into(), payload: Bytes::new(), coalesce: false };
        stand.observe(0, &Fact::Asked { op: 1, command: &command });
        stand.observe(0, &Fact::Done { op: 1, result: &Ok(Reply::EventSent { ltime: 1 }) });
        stand.wait(1_000_000_000_000);
        assert!(stand.fails_with("never received event \"deploy\""));
    }

    #[test]
    fn an_event_that_reaches_everybody_is_right() {
        let mut stand =
            Stand::run("dissemination", "[[work]]\nat = \"1s\"\nevent = \"deploy\"\n", 200);
        assert!(stand.passes());
    }

    #[test]
    fn an_event_soon_after_a_crash_is_judged_under_loss() {
        let rest = "network.loss = 0.05\nfault = [{ at = '1s', crash = ['host3'] }]\nwork = [{ at = '20s', event = 'deploy' }]";
        assert!(Stand::run("dissemination", rest, 25).passes());
    }
}
