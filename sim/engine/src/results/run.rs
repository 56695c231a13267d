//! The result of one seed.

use uwasa_sim_scenario::Spec;

use super::metric_table::{Scope, measure};
use super::metrics::SeedResult;
use super::values::Values;

/// The result of one seed, in the shape of its [`Spec`].
#[derive(Clone, Debug)]
pub struct Run {
    pub datacenters: Vec<SeedResult>,
    /// The WAN pool, with the trace hash, the verdicts and the invariants of the whole run.
    pub wan: Option<SeedResult>,
}

impl Run {
    /// The pool that has the trace hash, the verdicts and the invariants of the whole run.
    pub fn root(&self) -> &SeedResult {
        self.wan.as_ref().unwrap_or(&self.datacenters[0])
    }

    /// The figures of each pool.
    pub fn figures(&self, spec: &Spec) -> Vec<(Scope, Values)> {
        let pools = spec.pools().zip(self.datacenters.iter().chain(&self.wan));
        pools.map(|(pool, run)| (Scope::of(pool), measure(pool, run))).collect()
    }

    pub fn into_root(mut self) -> SeedResult {
        self.wan.unwrap_or_else(|| self.datacenters.swap_remove(0))
    }
}
