//! `drained`: in a calm world every queue of broadcasts runs empty: nothing is sent more often than the transmit limit.
//!
//! Source: SWIM 4.1; docs/protocol.md, "Transmit limit". Judged once the world has been calm, and no event or query was
//! sent, for as long as the limit of transmissions takes in ticks of gossip. Excused: nodes that have nobody to gossip
//! to.

use uwasa_core::command::Command;
use uwasa_core::trace::Trace;
use uwasa_sim_scenario::Nanos;

use crate::check::sides::Side;
use crate::check::{Finding, GossipChecker, Kind, Stage, views};
use crate::fact::{Fact, Moment};

/// How many queued messages must drain within one bound.
const BATCH: usize = 128;

/// When the last message was put into the world.
#[derive(Debug, Default)]
pub(super) struct Checker {
    sent_at: Nanos,
    /// When a node last accepted an event or a query, which an exempt host may have held back.
    accepted_at: Nanos,
}

impl GossipChecker for Checker {
    fn kinds(&self) -> &'static [Kind] {
        &[Kind::Command, Kind::Record, Kind::Status, Kind::Message]
    }

    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, _: Stage<'_>, _: &mut Finding) {
        let news = match fact {
            Fact::Trace(Trace::EventAccepted { .. } | Trace::QueryAccepted { .. }) => {
                return self.accepted_at = moment.at;
            }
            Fact::Asked { command: Command::UserEvent { .. } | Command::Query(_), .. } => true,
            Fact::Asked { .. } | Fact::Done { .. } => false,
            // A change of a record, or an intent, is passed on.
            _ => true,
        };
        if news {
            self.sent_at = moment.at;
        }
    }

    fn finish(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        stage.phase.excuse_unrest(at, finding);
        for (host, node) in views::checked(stage) {
            let Some(side @ Side { limits, .. }) = stage.phase.side(host) else { continue };
            let accepted_at = if side.is_exposed { self.accepted_at } else { 0 };
            let quiet = at.saturating_sub(stage.phase.since().max(self.sent_at).max(accepted_at));
            if quiet < limits.drain() || node.alive_len() < 2 {
                continue;
            }
            let info = node.info();
            let waiting =
                node.facts_len() + info.intent_queue + info.event_queue + info.query_queue;
            // A node that has just learnt a large cluster queues more than a few datagrams hold.
            if quiet < limits.drain().saturating_mul(waiting.div_ceil(BATCH) as u64) {
                continue;
            }
            finding.exercise();
            if waiting > 0 {
                finding.violate(at, || {
                    format!("{} still has {waiting} messages to gossip", stage.host(host))
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::check::testing::Stand;

    #[test]
    fn queues_that_do_not_run_empty_are_found() {
        let mut stand = Stand::new("drained", 3);
        stand.tell_tags(0);
        stand.wait(100_000_000_000);
        assert!(stand.fails_with("host1 still has 1 messages to gossip"));
    }

    #[test]
    fn empty_queues_are_right() {
        let mut stand = Stand::new("drained", 3);
        stand.wait(100_000_000_000);
        assert!(stand.passes());
    }
}
