//! An agent refuses exactly the requests above its rate limits, and a refused write has no effect. Source: docs/consul/load.md.
//!
//! Of some requests only the agent knows whether they count, such as a retry. So each limit has two token buckets here: one with the
//! requests that are sure to count, and one with all that may.

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::{Finding, Map, Set};
use uwasa_sim_engine::fact::guard::{Charge, RequestClass};
use uwasa_sim_engine::fact::operation::Act;
use uwasa_sim_engine::fact::{Call, CallResult, LocalStep, Moment, ServerFact};
use uwasa_sim_scenario::{Limits, Nanos, NodeIndex};

use crate::check::server::{ClusterChecker, Truth};
use crate::cluster::limits::EXCEEDED;

/// When each bucket will be full again, on the clock of its host.
#[derive(Clone, Copy, Debug, Default)]
struct Buckets {
    sure: Nanos,
    possible: Nanos,
}

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// By host, and whether they are those of a server's writes.
    buckets: Map<(NodeIndex, bool), Buckets>,
    /// The client whose call was the last fact, if a limit has refused it.
    refused_client: Option<u32>,
    refused_values: Set<u64>,
    committed_values: Set<u64>,
}

/// The rate and the burst that apply to a request.
fn limit(limits: Limits, is_server: bool, class: RequestClass) -> Option<(u64, u64)> {
    match class {
        RequestClass::Exempt => None,
        _ if !is_server => limits.client.map(|rate| (rate, limits.client_burst)),
        _ if limits.is_permissive => None,
        RequestClass::Read => limits.read.map(|rate| (rate, rate)),
        RequestClass::Write => limits.write.map(|rate| (rate, rate)),
    }
}

impl Checker {
    /// What is wrong with the agent's verdict on a request.
    fn flaw(&mut self, node: NodeIndex, charge: Charge, truth: &Truth) -> Option<&'static str> {
        let Charge { clock, class, is_sure, has_priority, is_refused } = charge;
        let is_server = truth.host(node).is_server;
        let Some((rate, burst)) = limit(truth.plan.guards.limits?, is_server, class) else {
            return is_refused.then_some("refuses a request that no limit applies to");
        };
        let it = self.buckets.entry((node, is_server && class == RequestClass::Write)).or_default();
        let (interval, bursts) = (SECOND / rate, 1 + u64::from(has_priority));
        let after = |full_at: Nanos| full_at.max(clock) + interval;
        let has_room = |full_at| after(full_at) - clock <= interval * burst * bursts;
        if is_refused {
            return has_room(it.possible).then_some("refuses a request below its rate limit");
        }
        let is_excess = is_sure && !has_room(it.sure);
        *it = Buckets {
            sure: if is_sure { after(it.sure) } else { it.sure },
            possible: after(it.possible),
        };
        is_excess.then_some("takes a request above its rate limit")
    }
}

impl ClusterChecker for Checker {
    fn observe(&mut self, moment: Moment, fact: &ServerFact, truth: &Truth, finding: &mut Finding) {
        let Moment { at, node } = moment;
        let has_effect = match fact {
            ServerFact::Local { step: LocalStep::Started(..), .. } => {
                return self.buckets.retain(|it, _| it.0 != node);
            }
            ServerFact::Charged(charge) => {
                finding.exercise();
                if let Some(flaw) = self.flaw(node, *charge, truth) {
                    finding
                        .violate(at, || format!("{} {flaw}: {:?}", truth.name(node), charge.class));
                }
                return;
            }
            ServerFact::Call(Call { client, result, .. }) => {
                let is_refused = matches!(result, CallResult::Error(it) if it.contains(EXCEEDED));
                return self.refused_client = is_refused.then_some(*client);
            }
            ServerFact::Over(it) if self.refused_client.take() == Some(it.client) => {
                let writes = matches!(it.act, Act::Put | Act::Swap) && it.value != 0;
                self.refused_values.extend(writes.then_some(it.value));
                writes && self.committed_values.contains(&it.value)
            }
            ServerFact::Agreed(entry) => {
                self.committed_values.extend(entry.value);
                entry.value.is_some_and(|it| self.refused_values.contains(&it))
            }
            _ => return,
        };
        if has_effect {
            finding.violate(at, || "a write that a rate limit has refused is in the log".into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::server::testing::Stand;

    #[test]
    fn the_third_write_of_a_burst_of_two_is_refused_and_no_other() {
        let verdict = |refusals: &[bool]| {
            let mut stand = Stand::of("rate_limits", "agent.limits = { write_rate = 2 }");
            for &is_refused in refusals {
                let class = RequestClass::Write;
                let charge =
                    Charge { clock: 5, class, is_sure: true, has_priority: false, is_refused };
                stand.observe(1, 0, &ServerFact::Charged(charge));
            }
            stand.first()
        };
        assert_eq!(verdict(&[false, false, true]), "");
        assert!(verdict(&[false, false, false]).contains("above its rate limit"));
        assert!(verdict(&[false, true]).contains("below its rate limit"));
    }
}
