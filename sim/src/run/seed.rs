//! One seed from start to end.

use crate::engine::world::{self, Recorded};
use crate::results::history::History;
use crate::results::{PoolRun, Run};
use crate::scenario::{Nanos, Spec};

/// Who observes a run. No option changes its trace hash.
#[derive(Clone, Copy, Default)]
pub struct Options<'a> {
    /// Runs no invariant checker.
    pub(crate) unchecked: bool,
    /// The maximum of records in each datacenter's history; `None`: no history.
    pub(crate) history: Option<usize>,
    /// Called with the virtual time as the run advances.
    pub(crate) progress: Option<&'a dyn Fn(Nanos)>,
}

/// Runs one seed to its end.
#[must_use]
pub fn run(spec: &Spec, seed: u64, options: &Options<'_>) -> Run {
    let progress = &mut |now| options.progress.into_iter().for_each(|report| report(now));
    let pool = |(Recorded { result, aftermath, history }, writes)| PoolRun {
        result,
        recovery: aftermath,
        writes,
        history,
    };
    if let Some(it) = world::play_federation(spec.root(), seed, options.history, progress) {
        let datacenters = it.datacenters.into_iter().map(pool).collect();
        return Run { datacenters, wan: Some(pool((it.whole, None))), routes: it.routes };
    }
    let history = options.history.map(|limit| History::new(spec.root(), limit));
    let only = pool(world::play(spec.root(), seed, history, progress));
    Run { datacenters: vec![only], wan: None, routes: Vec::new() }
}
