//! Compares an OK of `consul doctor` with what the cluster did meanwhile: the commits of its leaders, and the DNS queries of its clients.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::time::SECOND;
use uwasa_sim_engine::fact::guard::DoctorAnswer;
use uwasa_sim_engine::fact::{CallResult, HostState, Lookup, Moment, ServerFact};
use uwasa_sim_scenario::{LookupKind, Nanos, NodeIndex};

/// Examinations share a success for 3 s by the agent's clock, which may be slow.
const SHARING_TIME: Nanos = 5 * SECOND;
/// Between two failed queries that are further apart, DNS may have worked.
const GAP_MAX: Nanos = 2 * SECOND;

/// The DNS queries on one host that have failed in a row.
#[derive(Debug)]
struct Streak {
    /// When the first one began, and when the last one ended.
    first: Nanos,
    last: Nanos,
    /// An answer that was OK during the streak: its time, and the agent that gave it.
    overlooked: Option<Moment>,
}

#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The servers that believe that they lead, and when one of them last applied an entry.
    leaders: BTreeSet<NodeIndex>,
    committed_at: Option<Nanos>,
    streaks: BTreeMap<NodeIndex, Streak>,
    /// When a rate limit last refused a request. Such a refusal is what the operator has configured, and no trouble.
    limited_at: Option<Nanos>,
}

impl Evidence {
    /// Returns the agent whose earlier OK this fact proves wrong.
    pub(super) fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
    ) -> Option<NodeIndex> {
        match fact {
            // A server leads once it has applied the first entry of its term.
            ServerFact::Leads { .. } => {
                self.leaders.insert(node);
                self.committed_at = Some(at);
            }
            ServerFact::Reached { .. } if self.leaders.contains(&node) => {
                self.committed_at = Some(at)
            }
            ServerFact::Follows | ServerFact::Ended => _ = self.leaders.remove(&node),
            ServerFact::Host(HostState::Off | HostState::Down) => {
                self.leaders.remove(&node);
                self.streaks.remove(&node);
            }
            ServerFact::Charged(charge) if charge.is_refused => self.limited_at = Some(at),
            ServerFact::Lookup(it) if it.kind == LookupKind::Dns && !it.cached => {
                return self.note_lookup(Moment { at, node }, it);
            }
            _ => {}
        }
        None
    }

    fn note_lookup(&mut self, Moment { at, node }: Moment, lookup: &Lookup) -> Option<NodeIndex> {
        let known = self.streaks.remove(&node).filter(|it| lookup.began <= it.last + GAP_MAX);
        matches!(lookup.result, CallResult::Error(_) | CallResult::Timeout).then_some(())?;
        (self.limited_at < Some(lookup.began)).then_some(())?;
        let mut streak =
            known.unwrap_or(Streak { first: lookup.began, last: at, overlooked: None });
        streak.last = at;
        let wrong = streak.overlooked.take_if(|answer| answer.at < lookup.began);
        self.streaks.insert(node, streak);
        wrong.map(|answer| answer.node)
    }

    /// What is wrong with the answer of an examination that has run since `began`. Whether DNS goes on failing shows only later.
    pub(super) fn judge(
        &mut self,
        moment: Moment,
        began: Nanos,
        answer: &DoctorAnswer,
    ) -> Option<String> {
        answer.findings.is_empty().then_some(())?;
        for (host, streak) in &mut self.streaks {
            if answer.examined.contains(host) && streak.first + SHARING_TIME <= began {
                streak.overlooked.get_or_insert(moment);
            }
        }
        let has_committed = self.committed_at.is_some_and(|it| it + SHARING_TIME >= began);
        (!has_committed && !answer.has_foreign_server)
            .then(|| "is OK, although no leader has committed anything".to_owned())
    }
}
