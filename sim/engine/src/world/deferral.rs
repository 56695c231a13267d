//! When a world can compress its datagrams after their delivery. Then only the trace hash and the byte counts need the result.

use uwasa_sim_scenario::FaultKind;

use super::World;
use super::pipeline::{Pipeline, Spawn};

/// Whether a fault makes the fate of a datagram depend on its bytes or its length.
const fn needs_wire_bytes(fault: &FaultKind) -> bool {
    match fault {
        // They fill receive buffers, or hold datagrams back.
        FaultKind::Pause { .. } | FaultKind::Block { .. } | FaultKind::Slow { .. } => true,
        FaultKind::Degrade(it) => {
            it.mtu.is_some() || it.corrupt_ppm.is_some() || it.truncate_ppm.is_some()
        }
        FaultKind::Crash { .. }
        | FaultKind::Restart { .. }
        | FaultKind::Clock { .. }
        | FaultKind::Move { .. }
        | FaultKind::Rekey { .. }
        | FaultKind::Partition { .. }
        | FaultKind::Ring { .. }
        | FaultKind::Cut { .. } => false,
    }
}

impl World<'_> {
    /// Defers compression if that changes no result, and returns whether it does. The hash and the byte counts are then complete
    /// only at the end of the run.
    #[doc(hidden)]
    pub fn defer_compression(&mut self, spawn: Option<Spawn>) -> bool {
        let scenario = self.scenario;
        let is_possible = scenario.config.compression
            && scenario.network.bandwidth == 0
            && !scenario.faults.iter().any(|it| needs_wire_bytes(&it.kind))
            // These write to the hash themselves, or count traffic by kind.
            && self.application.is_none()
            && self.guest.is_none()
            && self.changed_views.is_none();
        if is_possible {
            self.outbox.defer_compression();
            self.pipeline.get_or_insert_with(|| Pipeline::new(spawn, self.nodes.len()));
        }
        is_possible
    }

    pub(super) fn submit_batch(&mut self, is_last: bool) {
        if let Some(pipeline) = self.pipeline.as_mut().filter(|it| is_last || it.is_full()) {
            pipeline.submit(is_last, &mut self.digest, &mut |sent_at, saved| {
                self.fabric.totals.datagram_bytes -= saved as u64;
                self.observers.monitor.deduct_bytes(sent_at, saved);
            });
        }
    }
}
