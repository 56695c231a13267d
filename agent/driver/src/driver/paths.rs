//! Tests whether a member answers a datagram of full size, and over TCP.

use std::collections::BTreeMap;

use tokio::sync::watch;
use tokio::time::timeout;
use uwasa_core::io::{Control, Input};
use uwasa_core::pool::NodeId;

use super::requests::Call;
use super::{Driver, Flow, Handle};

/// A path has failed when so many pings in a row are lost.
const ATTEMPTS: usize = 3;

#[derive(Clone, Copy, Debug)]
pub(super) enum Path {
    Datagram,
    Stream,
}

/// The paths that have not been acked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PathFault {
    pub datagram: bool,
    pub stream: bool,
}

/// The tests that are under way. Callers share the test of a member.
#[derive(Debug, Default)]
pub(super) struct Tests(BTreeMap<NodeId, watch::Sender<PathFault>>);

impl Tests {
    pub(super) fn acked(&mut self, member: NodeId, path: Path) {
        let Some(test) = self.0.get(&member) else { return };
        test.send_modify(|fault| match path {
            Path::Datagram => fault.datagram = false,
            Path::Stream => fault.stream = false,
        });
    }
}

impl Driver {
    /// Pings a member on both paths. `None`: there is none of that name.
    pub(super) fn test_path(&mut self, name: &str) -> (Option<watch::Receiver<PathFault>>, Flow) {
        let Some(member) = self.pool.find(name) else { return (None, Flow::On) };
        self.path_tests.0.retain(|_, test| !test.is_closed());
        let untested = || watch::Sender::new(PathFault { datagram: true, stream: true });
        let result = self.path_tests.0.entry(member).or_insert_with(untested).subscribe();
        let flow = self.feed(Input::Control(Control::TestPath(member)));
        (Some(result), flow)
    }
}

impl Handle {
    /// Pings a member once on both paths. The receiver follows the acks to this ping and to earlier ones whose receivers still
    /// exist. `None`: there is no member of that name.
    pub async fn ping_paths(&self, name: &str) -> Option<watch::Receiver<PathFault>> {
        self.call(|reply| Call::TestPath { name: name.to_owned(), reply }).await?
    }

    /// The paths to a member that do not work; `None` if both do.
    pub async fn test_path(&self, name: &str) -> Option<PathFault> {
        let mut result = None;
        for _ in 0..ATTEMPTS {
            let test = self.ping_paths(name).await?;
            let acked = result.insert(test).wait_for(|fault| !fault.datagram && !fault.stream);
            if timeout(self.config.probe_interval.max(self.config.probe_timeout), acked)
                .await
                .is_ok()
            {
                return None;
            }
        }
        result.map(|test| *test.borrow())
    }
}
