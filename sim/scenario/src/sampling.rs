//! Which worlds build the wire bytes of only a sample of their messages. See docs/sim/large-worlds.md.

use crate::{FaultKind, Scenario, WorkKind};

/// In smaller worlds, the cache of compressed messages has most of them.
pub(crate) const NODES_MIN: usize = 200;

impl Scenario {
    /// Whether it is large, and nothing in it depends on the bytes of a message.
    pub fn samples_bytes(&self) -> bool {
        let config = &self.config;
        let drops_by_key = config.keyring.is_enabled()
            && (config.verify_incoming && !config.verify_outgoing
                || self.workload.iter().any(|it| matches!(it.kind, WorkKind::Keys { .. })));
        let drops_by_label = config.skip_inbound_label_check && !config.label.is_empty();
        self.sampled_from.is_some_and(|min| self.nodes.len() >= min)
            && self.servers.is_none()
            && !self.is_wan
            && self.network.bandwidth == 0
            && !drops_by_key
            && !drops_by_label
            && !self.faults.iter().any(|it| reads_bytes(&it.kind))
    }

    /// Says that its byte counts are estimates, if they are. Without compression, every length is known.
    pub fn bytes_note(&self) -> Option<&'static str> {
        (self.config.compression && self.samples_bytes()).then_some(
            "byte counts are estimated from a sample; `config.exact_bytes = true` counts them exactly, and takes longer")
    }
}

const fn reads_bytes(fault: &FaultKind) -> bool {
    match fault {
        // They fill receive buffers, or hold datagrams back.
        FaultKind::Pause { .. } | FaultKind::Block { .. } | FaultKind::Slow { .. } => true,
        FaultKind::Rekey { .. } => true,
        FaultKind::Degrade(it) => {
            it.mtu.is_some() || it.corrupt_ppm.is_some() || it.truncate_ppm.is_some()
        }
        FaultKind::Crash { .. }
        | FaultKind::Restart { .. }
        | FaultKind::AddServer { .. }
        | FaultKind::ReplaceServer { .. }
        | FaultKind::Wipe { .. }
        | FaultKind::Clock { .. }
        | FaultKind::WallClock { .. }
        | FaultKind::Move { .. }
        | FaultKind::Partition { .. }
        | FaultKind::Ring { .. }
        | FaultKind::Cut { .. } => false,
    }
}
