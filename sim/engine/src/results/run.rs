//! The result of one seed.

use super::metrics::{Route, SeedResult};

/// The result of one seed, in the shape of its [`Spec`](uwasa_sim_scenario::Spec).
#[derive(Clone, Debug)]
pub struct Run {
    pub datacenters: Vec<SeedResult>,
    /// The WAN pool, with the trace hash, the verdicts and the invariants of the whole run.
    pub wan: Option<SeedResult>,
    /// For each datacenter, what the groups in its `Servers::remote` saw; empty without a WAN pool.
    pub routes: Vec<Vec<Route>>,
}

impl Run {
    /// The pool that has the trace hash, the verdicts and the invariants of the whole run.
    pub fn root(&self) -> &SeedResult {
        self.wan.as_ref().unwrap_or(&self.datacenters[0])
    }

    pub fn into_root(mut self) -> SeedResult {
        self.wan.unwrap_or_else(|| self.datacenters.swap_remove(0))
    }
}
