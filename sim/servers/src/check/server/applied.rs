//! How far a server has applied the log, and how much of that its next process must have.

use std::collections::VecDeque;

use uwasa_core::time::MILLISECOND;
use uwasa_sim_engine::fact::HostState;
use uwasa_sim_scenario::{Latency, Nanos, NodeIndex};

use super::Truth;

/// A server stores its commit index within 50 ms, plus the WAL writes that are under way.
const LINGER: Nanos = 100 * MILLISECOND;
/// The fsyncs of those writes.
const SYNCS: u64 = 4;

#[derive(Debug)]
pub(crate) struct Applied {
    /// The last applied entry.
    pub(crate) index: u64,
    /// The last entry whose commit has had the time to reach the disk.
    pub(crate) stored: u64,
    /// Later entries, with the time since when nothing has kept them from the disk.
    recent: VecDeque<(Nanos, u64)>,
    /// Whether something kept them from the disk at the last look.
    is_held: bool,
}

impl Applied {
    /// A process begins at this index.
    pub(crate) const fn new(index: u64) -> Self {
        Self { index, stored: index, recent: VecDeque::new(), is_held: false }
    }

    pub(crate) fn reach(&mut self, at: Nanos, index: u64) {
        self.index = index;
        self.recent.push_back((at, index));
    }

    /// Notes what has reached the disk by now. It must be called whenever the host, its disk or its terms change.
    pub(crate) fn settle(&mut self, at: Nanos, node: NodeIndex, truth: &Truth) {
        let host = truth.host(node);
        let is_stalled = host.state != HostState::Up || host.disk_hangs || host.disk_full;
        // Recovery trusts a commit index only if the log ends in the same term, because the write may have been torn.
        let is_held = is_stalled
            || host.log_term < host.term
            || host.open_faults > 0
            || host.disk_slow > 0
            || self
                .recent
                .front()
                .is_some_and(|(since, _)| *since <= host.late_until.max(host.slow_sync_until));
        if std::mem::replace(&mut self.is_held, is_held) || is_held {
            self.recent.clear();
            return self.recent.push_back((at, self.index));
        }
        let slowest = match &truth.plan.sync {
            Latency::Constant(time) | Latency::Uniform { high: time, .. } => *time,
            Latency::LogNormal { p99, table, .. } => table.last().copied().unwrap_or(*p99),
        };
        let lag = slowest.saturating_mul(SYNCS).saturating_add(LINGER);
        while let Some(&(_, index)) = self.recent.front().filter(|(since, _)| at - since > lag) {
            self.stored = index;
            self.recent.pop_front();
        }
    }
}
