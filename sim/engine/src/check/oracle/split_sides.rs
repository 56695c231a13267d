//! What each side of the present split has done so far.

use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::groups::GROUPS_MAX;
use super::matrix::NodeSet;
use super::measurements::{Progress, Side};

/// The sides for these parts, in their order; none if there are too many to show. If the parts of a running split have
/// changed, a side takes over the verdicts of the `former` sides whose first host it has.
pub(super) fn of_parts(parts: &[Vec<NodeIndex>], former: &[Side]) -> Vec<Side> {
    if parts.len() > GROUPS_MAX {
        return Vec::new();
    }
    let members = parts.iter().map(Vec::len).sum();
    let side = |part: &Vec<NodeIndex>| {
        let mut hosts = NodeSet::new(members);
        part.iter().for_each(|host| _ = hosts.set(*host, true));
        let absorbed = former.iter().filter(|it| hosts.contains(it.first));
        let progress = Progress {
            dropped: absorbed.clone().map(|it| it.progress.dropped).sum(),
            detected: absorbed.filter_map(|it| it.progress.detected).max(),
            ..Progress::default()
        };
        Side { first: part[0], hosts, progress }
    };
    parts.iter().map(side).collect()
}

impl Side {
    /// While it is cut off for `elapsed`: of its `pairs` with the other sides, `seen` are still listed as alive.
    pub(super) fn follow_detection(&mut self, elapsed: Nanos, [pairs, seen]: [u64; 2]) {
        if pairs > 0 {
            let it = &mut self.progress;
            it.noticed = Some([pairs - seen, pairs]);
            it.detected = (seen == 0).then(|| it.detected.unwrap_or(elapsed));
        }
    }

    /// The same `elapsed` after the repair.
    pub(super) fn follow_merge(&mut self, elapsed: Nanos, [pairs, seen]: [u64; 2]) {
        let merged = &mut self.progress.merged;
        *merged = (seen == pairs).then(|| merged.unwrap_or(elapsed));
    }
}
