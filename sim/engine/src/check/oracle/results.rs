//! What the oracle hands over at the end of a run.

use uwasa_core::node::Node;
use uwasa_core::trace::MemberState;
use uwasa_sim_scenario::NodeIndex;

use super::measurements::{Aftermath, Departure, FalseFailure, Membership, Replies};
use super::{Oracle, Scalars, Sent, Sizes, Splits};

impl Oracle {
    pub(crate) const fn count_cross_zone(&mut self, bytes: usize) {
        self.scalars.cross_zone_bytes += bytes as u64;
    }

    pub(crate) fn scalars(&self, nodes: &[Option<Node>]) -> Scalars {
        let members = (0..).zip(nodes).take(self.away.len());
        let live =
            members.filter(|it| self.matrix.live().contains(it.0)).filter_map(|it| it.1.as_ref());
        Scalars {
            converged_at: self.converged_at(),
            exact_since: self.exact_since,
            failed_listed: live.map(|it| it.info().failed).max().unwrap_or(0),
            ..self.scalars
        }
    }

    pub(crate) fn membership(&mut self, member_events: u64) -> Membership {
        let reachable = |sent: &Sent| {
            sent.reach
                .of_reachable()
                .map(|it| Replies { audience: it.audience(), delays: it.delays() })
        };
        let sender = |sent: &Sent| self.is_member(sent.from).then_some(sent.from);
        Membership {
            senders: self.events.sent().iter().map(sender).collect(),
            reachable: self.events.sent().iter().map(reachable).collect(),
            held_back: std::mem::take(&mut self.held_back.events),
            last_progress: self.events.last_progress(),
            late_verdicts: self.late_verdicts.count,
            paused_verdicts: std::mem::take(&mut self.paused_verdicts),
            accused: self.accusations.accused(),
            flaps: self.accusations.flaps,
            member_events,
            seen_since: std::mem::take(&mut self.seen_since),
            splits: self.splits.take().map(Splits::finish),
        }
    }

    /// The recovery after the last fault and the cluster size over time, for the result.
    #[must_use]
    pub fn aftermath(&mut self) -> Aftermath {
        let sizes = std::mem::replace(&mut self.sizes, Sizes::new(0, 0));
        let (cluster_size, since) = sizes.finish(&self.matrix);
        self.seen_since = since;
        let told = self.false_failures.iter();
        Aftermath {
            whole_again: self.recovery.after(),
            cluster_size,
            told_by_sick: told.map(|(at, observer, _)| self.degraded.at(*observer, *at)).collect(),
        }
    }

    /// Departures, for the result.
    #[must_use]
    pub fn departures(&self, name_of: impl Fn(NodeIndex) -> String) -> Vec<Departure> {
        self.gone
            .iter()
            .map(|gone| Departure {
                node: name_of(gone.node),
                kind: if gone.state == MemberState::Left { "leave" } else { "crash" },
                at: gone.at,
                observers: gone.noticed.audience(),
                delays: gone.noticed.delays(),
                first_suspicion: gone.first_suspicion,
            })
            .collect()
    }

    /// False failures, for the result.
    #[must_use]
    pub fn false_failures(&self, name_of: impl Fn(NodeIndex) -> String) -> Vec<FalseFailure> {
        self.false_failures
            .iter()
            .map(|&(at, observer, subject)| FalseFailure {
                at,
                observer: name_of(observer),
                subject: name_of(subject),
            })
            .collect()
    }
}
