//! The leader collects the coordinates that agents report, and writes them in batches.
//!
//! A report is judged by ACLs and acknowledged when it arrives. If the leader crashes, the next reports replace the lost ones.

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;

use super::Requests;
use super::task::{Origin, Purpose, Task};
use crate::agent::shared::Timer;
use crate::entry::{Change, Coordinate, folded};
use crate::rpc::RpcRequest;

/// How long a report waits for others.
const BATCH_INTERVAL: u64 = 5 * SECOND;
/// Most coordinates in one log entry.
const BATCH_MAX: usize = 1_024;

/// By folded node name.
pub(super) type Reports = BTreeMap<String, Coordinate>;

impl Requests<'_> {
    /// Adds a change to the next batch, if it is a report that can wait. A node's first coordinate cannot: its registration may be
    /// just ahead of it in the log. So a batch is also never larger than the table.
    pub(super) fn batch_coordinates(&mut self, task: &Task, change: &Change) -> bool {
        let Change::Coordinates(moved) = change else { return false };
        let can_wait = self.shared.is_leader()
            && !matches!(task.origin, Origin::Own(Purpose::CoordinateBatch | Purpose::Trial(_)))
            && moved
                .iter()
                .all(|(node, _)| self.shared.view.store.coordinates().get(node).is_some());
        if can_wait {
            self.coordinates.extend(moved.iter().map(|(node, it)| (folded(node), it.clone())));
            self.shared.advance_timer(Timer::CoordinateBatch, BATCH_INTERVAL);
        }
        can_wait
    }

    /// An earlier report must not undo a write through the API.
    pub(super) fn supersede_coordinates(&mut self, change: &Change) {
        if let Change::Coordinates(moved) = change {
            moved.iter().for_each(|(node, _)| _ = self.coordinates.remove(&folded(node)));
        }
    }

    pub(in crate::agent) fn write_coordinates(&mut self) {
        let reports: Vec<_> = std::mem::take(self.coordinates).into_iter().collect();
        for batch in reports.chunks(BATCH_MAX) {
            let request = RpcRequest::Apply(Change::Coordinates(batch.to_vec()));
            self.submit_own(Purpose::CoordinateBatch, request);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT};
    use crate::agent::outcome;

    fn report(net: &mut Net, token: &str, node: &str, height: f64) -> bool {
        let it = Coordinate { vec: vec![0.0; 8], error: 1.0, adjustment: 0.0, height };
        let request = RpcRequest::Apply(Change::Coordinates(vec![(node.into(), it)]));
        outcome(net.submit(CLIENT, token, request)).is_ok()
    }

    fn state(net: &mut Net) -> (u64, Vec<f64>) {
        let store = &net.agent(PRIMARY).view().store;
        (store.index(), store.coordinates().all().map(|row| row.coordinate.height).collect())
    }

    #[test]
    fn permitted_reports_share_an_entry_and_never_undo_a_later_write() {
        let net = &mut Net::new();
        net.pass(10);
        assert!(report(net, ROOT, "n0", 1.0) && report(net, ROOT, "n1", 1.0));
        let index = state(net).0;
        assert!(report(net, ROOT, "n0", 2.0) && report(net, ROOT, "N1", 3.0));
        assert!(!report(net, "", "n1", 9.0));
        net.pass(6);
        assert_eq!(state(net), (index + 1, vec![2.0, 3.0]));
        assert!(report(net, ROOT, "n1", 4.0));
        let body = json!({"Node": "n1", "Coord": {"Vec": vec![0; 8], "Height": 5}});
        net.ok(CLIENT, ROOT, "coordinate/update", &body);
        for seconds in [0, 6] {
            net.pass(seconds);
            assert_eq!(state(net), (index + 2, vec![2.0, 5.0]));
        }
    }
}
