//! The result of one seed.

use uwasa_sim_scenario::{Datacenter, Nanos, NodeIndex};

use super::history::Document;
use super::mass_failures::MassFailures;
use super::metrics::{Aftermath, Membership, Route, SeedResult, Writes};
use super::traffic::Traffic;
use crate::check::oracle::Scalars;
use crate::check::{Excuses, RareStates};

/// The result of one seed, in the shape of its [`Spec`](uwasa_sim_scenario::Spec).
#[derive(Clone, Debug)]
pub struct Run {
    pub datacenters: Vec<PoolRun>,
    /// The WAN pool, with the trace hash, the verdicts and the invariants of the whole run.
    pub wan: Option<PoolRun>,
    /// For each datacenter, what the groups in its `Servers::remote` saw; empty without a WAN pool.
    pub routes: Vec<Vec<Route>>,
}

/// What one seed measured in one datacenter, or in the WAN pool.
#[derive(Clone, Debug)]
pub struct PoolRun {
    pub result: SeedResult,
    /// Those of a WAN pool include its datacenters.
    pub excuses: Excuses,
    /// `None` without servers. Those of a WAN pool are those of its datacenters.
    pub rare: Option<RareStates>,
    pub(crate) scalars: Scalars,
    /// The restarts that this seed has drawn; `None`: they are those of the scenario.
    pub(crate) restarts: Option<Vec<(NodeIndex, Nanos)>>,
    pub(crate) mass_failures: MassFailures,
    pub recovery: Aftermath,
    pub membership: Membership,
    /// `None` without servers.
    pub writes: Option<Writes>,
    /// `None` without servers.
    pub traffic: Option<Traffic>,
    /// `None` unless it was recorded.
    pub history: Option<Document>,
}

impl From<SeedResult> for PoolRun {
    fn from(result: SeedResult) -> Self {
        let (excuses, scalars, recovery, membership, writes, history) = Default::default();
        let mut run = Self {
            result,
            excuses,
            rare: None,
            scalars,
            restarts: None,
            mass_failures: MassFailures::default(),
            recovery,
            membership,
            writes,
            traffic: None,
            history,
        };
        run.scalars.converged_at = run.result.converged_at;
        run
    }
}

impl PoolRun {
    /// Keeps what a summary must know of the faults that this seed has drawn.
    pub fn note_faults(&mut self, drawn: &Datacenter) {
        self.scalars.last_fault = drawn.last_fault();
        self.restarts = drawn.is_drawn().then(|| drawn.restarts());
        self.result.notes.extend(drawn.draw_note().map(String::from));
    }
}

impl Run {
    /// The pool that has the trace hash, the verdicts and the invariants of the whole run.
    pub fn root(&self) -> &PoolRun {
        self.wan.as_ref().unwrap_or(&self.datacenters[0])
    }

    pub fn into_root(mut self) -> PoolRun {
        self.wan.unwrap_or_else(|| self.datacenters.swap_remove(0))
    }
}
