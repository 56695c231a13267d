//! Lets simulated nodes keep the evidence that an agent keeps, so that `why` can be asked where the true cause is known.

use uwasa_core::why::{Evidence, Explanation, Source};
use uwasa_sim_scenario::NodeIndex;

use super::World;

impl World<'_> {
    /// To be called before the first step. The evidence of a host is not reset if it restarts.
    pub fn keep_evidence(&mut self) {
        self.outbox.listen();
        self.evidence.resize_with(self.nodes.len(), Evidence::new);
    }

    pub(super) fn gather_evidence(&mut self, node: NodeIndex, source: Source) {
        if let Some(state) = &self.nodes[node as usize] {
            self.evidence[node as usize].observe_with(state, &self.pool, source, &self.outbox);
        }
    }

    /// What `why` says at `observer` about `subject`; `None` if the observer does not run.
    #[inline]
    pub fn explain(&self, observer: NodeIndex, subject: NodeIndex) -> Option<Explanation> {
        let (node, name) = (self.node(observer)?, self.scenario.protocol_name(subject));
        self.evidence.get(observer as usize)?.explain(node, &self.pool, name, &|at| {
            uwasa_sim_base::seconds(at.as_nanos()).to_string()
        })
    }
}
