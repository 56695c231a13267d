//! Backups and restores, as an operator runs them on the leader's host. A failed attempt is repeated from the start.

use std::collections::VecDeque;

use uuid::Uuid;
use uwasa_consul_core::agent::restore::{Next, Restore};
use uwasa_consul_core::agent::{self, ClusterError, Response};
use uwasa_consul_core::rpc::{BackupCall, RpcRequest};
use uwasa_consul_core::store::Snapshot;
use uwasa_consul_core::store::restore::{Backup, Origin, read_backup};
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_scenario::{ActionKind, Nanos, NodeIndex, Trigger};

use super::host::{Caller, Task};
use super::{Cluster, Event, SECOND};

const RETRY_INTERVAL: Nanos = SECOND;
/// How long an attempt may take beyond `rpc_hold_timeout`.
const ATTEMPT_TIMEOUT: Nanos = 3 * SECOND;

pub(super) struct Operator {
    backup: u32,
    restores: bool,
    /// The number of its current attempt; events and responses of others are stale.
    pub(super) attempt: u32,
    restore: Option<Restoring>,
}

/// A backup.
pub(super) struct Archive {
    state: Vec<u8>,
    origin: Option<Origin>,
}

/// A restore, with the chunks that it has not read yet.
struct Restoring {
    restore: Restore,
    chunks: VecDeque<Snapshot>,
    bytes: u64,
}

impl Restoring {
    fn new(backup: &Archive, id: Uuid) -> Self {
        let mut chunks = VecDeque::new();
        let read = read_backup(&backup.state[..], &mut |chunk| {
            chunks.push_back(chunk);
            true
        });
        read.expect("a backup in memory is intact");
        chunks.extend(backup.origin.clone().map(Origin::into_chunk));
        Self { restore: Restore::new(id), chunks, bytes: backup.state.len() as u64 }
    }

    fn read(&mut self) -> Next {
        match self.chunks.pop_front() {
            Some(chunk) => self.restore.on_chunk(chunk, self.bytes),
            None => self.restore.on_end(true),
        }
    }
}

impl Cluster {
    pub(super) fn begin_operation(&mut self, kind: ActionKind) {
        let (ActionKind::Backup(backup) | ActionKind::Restore(backup)) = kind else { return };
        let index = u32::try_from(self.operators.len()).unwrap_or(u32::MAX);
        let restores = kind == ActionKind::Restore(backup);
        self.operators.push(Operator { backup, restores, attempt: 0, restore: None });
        self.attempt(index, 0);
    }

    /// Attempt number `failed` has failed, or had its time: the next one begins.
    pub(super) fn attempt(&mut self, index: u32, failed: u32) {
        let leader = self.leader();
        let it = &mut self.operators[index as usize];
        if it.attempt != failed {
            return;
        }
        it.attempt += 1;
        let (attempt, backup) = (it.attempt, it.backup);
        let saved = self.backups.get(&backup);
        let Some(host) = leader.filter(|_| !it.restores || saved.is_some()) else {
            return self.retry_operation(index, attempt);
        };
        it.restore = saved.filter(|_| it.restores).map(|saved| {
            self.facts.emit(host, ServerFact::RestoreBegan { backup });
            Restoring::new(saved, Uuid::from_u64_pair(index.into(), attempt.into()))
        });
        let timeout = self.plan.agent.rpc_hold_timeout.saturating_add(ATTEMPT_TIMEOUT);
        self.queue.push(self.facts.now.saturating_add(timeout), Event::Operator { index, attempt });
        if self.operators[index as usize].restores {
            self.trigger(host, Trigger::Restore);
        }
        self.proceed(host, index, Next::Read);
    }

    fn proceed(&mut self, host: NodeIndex, index: u32, next: Next) {
        let it = &mut self.operators[index as usize];
        let attempt = it.attempt;
        match next {
            Next::Read => {
                let open = RpcRequest::Backup(BackupCall::Open { stale: false });
                let next =
                    it.restore.as_mut().map_or(Next::Submit(Box::new(open)), Restoring::read);
                self.proceed(host, index, next);
            }
            Next::Submit(request) => {
                self.give(host, Task::Submit(Caller::Operator { index, attempt }, request));
            }
            // This makes its timeout stale.
            Next::Done(Ok(())) => it.attempt += 1,
            Next::Done(Err(_)) => self.retry_operation(index, attempt),
        }
    }

    fn retry_operation(&mut self, index: u32, attempt: u32) {
        self.queue.push(self.facts.now + RETRY_INTERVAL, Event::Operator { index, attempt });
    }

    pub(super) fn continue_attempt(
        &mut self,
        host: NodeIndex,
        index: u32,
        attempt: u32,
        result: Result<Response, ClusterError>,
    ) {
        let it = &mut self.operators[index as usize];
        if it.attempt != attempt {
            return;
        }
        if let Some(restoring) = &mut it.restore {
            let outcome = agent::outcome(result);
            // A forwarded error is only a text.
            if outcome.as_ref().is_err_and(|it| it.to_string().contains("another restore")) {
                self.facts.emit(host, ServerFact::RestoreRefused);
            }
            let next = restoring.restore.on_outcome(outcome);
            return self.proceed(host, index, next);
        }
        let Some(store) = result.as_ref().ok().and_then(Response::store) else {
            return self.retry_operation(index, attempt);
        };
        let mut bytes = Vec::new();
        Backup::of(store).write(&mut bytes).expect("writing to memory never fails");
        let server = &self.hosts[host as usize];
        let cluster = server.agent().and_then(|it| it.hello().cluster);
        let origin = cluster.map(|id| Origin::new(&server.context.datacenter, id));
        self.backups.insert(it.backup, Archive { state: bytes, origin });
        self.facts
            .emit(host, ServerFact::BackedUp { backup: it.backup, index: store.modify_index() });
        self.proceed(host, index, Next::Done(Ok(())));
    }
}
