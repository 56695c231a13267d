//! Times the requests and the disk jobs of the Raft thread, under Consul's names.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use uwasa_consul_core::entry::Change;
use uwasa_consul_core::replica::{Ask, Role};
use uwasa_consul_core::server::{Input, Request};
use uwasa_consul_core::storage::Job;

use crate::telemetry::record;

/// When the latest WAL write began, and how long it took if it has ended.
static LATEST_WAL_WRITE: Mutex<Option<(Instant, Option<Duration>)>> = Mutex::new(None);

/// The milliseconds that the latest WAL write has taken. On a disk that hangs they keep growing.
pub(crate) fn latest_wal_write() -> Option<u64> {
    let (began, took) = (*LATEST_WAL_WRITE.lock().unwrap_or_else(PoisonError::into_inner))?;
    took.unwrap_or_else(|| began.elapsed()).as_millis().try_into().ok()
}

/// A request that waits for its answer.
pub(super) struct Timed {
    arrived: Instant,
    name: Option<&'static str>,
    is_write: bool,
}

impl Timed {
    #[expect(clippy::wildcard_enum_match_arm, reason = "Consul has no metric for the others")]
    pub(super) fn begin(request: &Request, arrived: Instant) -> Option<Self> {
        let (name, is_write) = match request {
            Request::Propose(change, _) => (name_of(change), true),
            Request::Acl(command) => (command.metric(), true),
            Request::Ask(Ask::Renew(_)) => (Some("session.renew"), false),
            Request::ReadIndex => (Some("rpc.consistentRead"), false),
            _ => return None,
        };
        Some(Self { arrived, name, is_write })
    }

    pub(super) fn finish(self) {
        let time = self.arrived.elapsed();
        if self.is_write {
            metrics::counter!("raft.apply").increment(1);
            record("raft.commitTime", time);
        }
        if let Some(name) = self.name {
            record(name, time);
        }
    }
}

fn name_of(change: &Change) -> Option<&'static str> {
    match change {
        Change::Key { .. } => Some("kvs.apply"),
        Change::Transaction(operations) => (!operations.is_empty()).then_some("txn.apply"),
        Change::CreateSession(_) | Change::DestroySession(_) => Some("session.apply"),
        Change::Register(_) => Some("catalog.register"),
        Change::Deregister(_) => Some("catalog.deregister"),
        Change::PutQuery(_) | Change::DeleteQuery(_) => Some("prepared-query.apply"),
        Change::Coordinates(_) | Change::Restore(_) => None,
    }
}

/// Runs a job that the server has asked for in this role.
pub(super) fn run(job: Job, role: Role) -> Input {
    let name = if job.takes_snapshot() {
        "raft.snapshot.persist"
    } else if job.installs_snapshot() {
        "raft.rpc.installSnapshot"
    } else if job.records().is_empty() || role == Role::Candidate {
        return Input::Disk(job.run());
    } else if role == Role::Leader {
        "raft.leader.dispatchLog"
    } else {
        "raft.rpc.appendEntries.storeLogs"
    };
    let is_wal_write = !job.takes_snapshot() && !job.installs_snapshot();
    let began = Instant::now();
    let note = |took| {
        if is_wal_write {
            *LATEST_WAL_WRITE.lock().unwrap_or_else(PoisonError::into_inner) = Some((began, took));
        }
    };
    note(None);
    let done = job.run();
    let time = began.elapsed();
    record(name, time);
    note(Some(time));
    Input::Disk(done)
}
