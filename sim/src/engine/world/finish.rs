//! The end of a run: all that it measured.

use super::World;
use super::process::add_stats;
use crate::engine::fact::Scene;
use crate::results::expect::{Evidence, judge_writes};
use crate::results::metrics::{Aftermath, SeedResult, Writes};
use crate::scenario::NodeIndex;

impl World<'_> {
    /// Ends the run and measures.
    #[must_use]
    pub fn finish(self) -> SeedResult {
        self.finish_with_aftermath().0
    }

    /// The same, and how the cluster fared after the faults and over time.
    #[must_use]
    pub fn finish_with_aftermath(self) -> (SeedResult, Aftermath) {
        let (result, aftermath, _) = self.finish_with_writes();
        (result, aftermath)
    }

    /// The same, and how writes fared if there are servers.
    #[must_use]
    pub fn finish_with_writes(mut self) -> (SeedResult, Aftermath, Option<Writes>) {
        self.end_cluster();
        for node in self.nodes.iter().flatten() {
            add_stats(&mut self.fabric.totals, node);
        }
        self.fabric.totals.queries = self.oracle.queries.asked().len() as u64;
        self.oracle.sample_coordinates(self.fabric.now, &self.nodes, &self.fabric);
        self.note_wrong_addresses();
        self.note_twins();
        self.note_queries();
        let scenario = self.scenario;
        let (now, listener) = (self.fabric.now, self.listener.as_mut());
        let (nodes, pool, fabric) = (&self.nodes, &self.pool, &self.fabric);
        let scene =
            Scene { scenario: self.resolved.as_deref().unwrap_or(scenario), nodes, pool, fabric };
        let invariants = listener.map_or_else(Vec::new, |it| it.verdicts(now, scene));
        let name_of = |node: NodeIndex| scenario.nodes[node as usize].name.clone();
        self.oracle.end(self.fabric.now);
        let scene =
            Evidence { scenario, oracle: &self.oracle, nodes: &self.nodes, pool: &self.pool };
        let mut verdicts = self.checks.finish(scene);
        let writes = self.cluster.map(|cluster| cluster.finish(now));
        verdicts.extend(judge_writes(scenario, writes.as_ref()));
        let aftermath = self.oracle.aftermath();
        let result = SeedResult {
            seed: self.seed,
            trace_hash: self.digest.value(),
            totals: self.fabric.totals,
            events: self.oracle.events.spreads(name_of),
            queries: self.oracle.queries.spreads(scenario),
            departures: self.oracle.departures(name_of),
            converged_at: self.oracle.converged_at(),
            false_failures: self.oracle.false_failures(name_of),
            verdicts,
            invariants,
            notes: self.notes,
            convergence: self.oracle.curve.finish(),
            coordinates: self.oracle.coordinates.finish(),
            bytes_per_node: self.oracle.bytes.finish(self.fabric.now),
        };
        (result, aftermath, writes)
    }
}
