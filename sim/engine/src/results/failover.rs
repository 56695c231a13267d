//! Measures how long writes stop after the loss of a leader.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::fact::{HostState, KvOperation, Moment, ServerFact};
use crate::results::metrics::Writes;

/// Counts, and looks how long nobody could write.
///
/// A leader is lost when its process ends or stands still. One that is cut off, or gives up, is lost for clients at the last
/// write that was acknowledged before another one led. A pause below the election timeout after which it still leads is no loss.
#[derive(Debug, Default)]
pub struct Outages {
    writes: Writes,
    /// The terms that had a leader, each with its Raft cluster.
    terms: BTreeSet<(Option<u64>, u64)>,
    /// The Raft cluster of each server.
    clusters: BTreeMap<NodeIndex, u64>,
    leader: Option<NodeIndex>,
    last_write: Nanos,
    /// Since when there has been no leader whom clients can write to, and who it was.
    lost: Option<(Nanos, NodeIndex)>,
    /// That leader is only paused, and still in its term.
    is_paused: bool,
    election: Nanos,
}

impl Outages {
    pub(crate) fn new(election: Nanos) -> Self {
        Self { election, ..Self::default() }
    }

    /// Something happened at a server.
    #[expect(clippy::wildcard_enum_match_arm, reason = "only leaders and answers count")]
    pub(crate) fn observe(&mut self, moment: Moment, fact: &ServerFact) {
        let Moment { at, node } = moment;
        match fact {
            ServerFact::Leads { term } => {
                self.is_paused = false;
                self.terms.insert((self.clusters.get(&node).copied(), *term));
                if let Some(before) = self.leader.replace(node).filter(|before| *before != node) {
                    self.lose(self.last_write, before);
                }
            }
            ServerFact::Ended | ServerFact::Paused if self.leader == Some(node) => {
                let is_first = self.lost.is_none() || self.is_paused;
                self.lose(at, node);
                self.is_paused = is_first && matches!(fact, ServerFact::Paused);
            }
            ServerFact::Host(HostState::Up) if self.is_paused && self.leader == Some(node) => {
                self.lost.take_if(|(since, _)| at - *since < self.election);
                self.is_paused = false;
            }
            ServerFact::Follows if self.leader == Some(node) => self.lose(self.last_write, node),
            ServerFact::Answered(answered) => match answered.deed {
                KvOperation::Read | KvOperation::ReadStale => self.writes.reads += 1,
                KvOperation::Put | KvOperation::Swap { .. } => {
                    self.writes.acknowledged += 1;
                    self.last_write = at;
                    // What the lost one has answered may still arrive.
                    if let Some((since, before)) = self.lost
                        && (answered.began >= since || self.leader != Some(before))
                    {
                        self.writes.again.push(Some(at - since));
                        self.lost = None;
                    }
                }
            },
            ServerFact::Silent { .. } => self.writes.unanswered += 1,
            ServerFact::InCluster(cluster) => {
                self.clusters.insert(node, *cluster);
            }
            _ => {}
        }
    }

    fn lose(&mut self, at: Nanos, leader: NodeIndex) {
        self.is_paused = false;
        // Nobody misses a leader to whom nobody has written yet.
        if self.writes.acknowledged > 0 {
            self.lost.get_or_insert((at, leader));
        }
    }

    /// The run is over.
    #[must_use]
    pub fn finish(mut self) -> Writes {
        self.writes.again.extend(self.lost.map(|_| None));
        self.writes.leaders = self.terms.len() as u64;
        self.writes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fact::Answered;

    fn go(story: &[(Nanos, NodeIndex, ServerFact)]) -> Writes {
        let mut outages = Outages::new(30);
        for (at, node, fact) in story {
            outages.observe(Moment { at: *at, node: *node }, fact);
        }
        outages.finish()
    }

    fn write(began: Nanos) -> ServerFact {
        let deed = KvOperation::Put;
        ServerFact::Answered(Answered { began, key: 0, index: 1, value: 1, deed })
    }

    #[test]
    fn the_time_without_a_leader_begins_when_its_process_ends() {
        let leads = |term| ServerFact::Leads { term };
        let found = go(&[
            (10, 0, leads(2)),
            (15, 3, write(14)),
            (20, 0, ServerFact::Ended),
            (21, 3, write(19)),
            (50, 1, leads(3)),
            (57, 3, write(22)),
        ]);
        assert_eq!(found.again, [Some(37)], "what was on its way does not count");
        assert_eq!((found.acknowledged, found.leaders), (3, 2));
    }

    #[test]
    fn a_leader_that_is_cut_off_is_lost_with_its_last_write() {
        let leads = |term| ServerFact::Leads { term };
        let cut = [(10, 0, leads(2)), (15, 3, write(14)), (50, 1, leads(3)), (57, 3, write(51))];
        assert_eq!(go(&cut).again, [Some(42)]);
        assert_eq!(go(&cut[..3]).again, [None], "nobody wrote again");
        assert_eq!(go(&cut[..2]).again, []);
    }

    #[test]
    fn a_short_pause_of_the_leader_is_no_failover() {
        let after = |pause: Nanos| {
            let (leads, resumed) = (ServerFact::Leads { term: 2 }, ServerFact::Host(HostState::Up));
            let paused = [(10, 0, leads), (15, 3, write(14)), (20, 0, ServerFact::Paused)];
            go(&[&paused[..], &[(20 + pause, 0, resumed), (90, 3, write(85))]].concat()).again
        };
        assert_eq!([after(5), after(60)], [vec![], vec![Some(70)]]);
    }
}
