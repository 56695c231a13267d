//! Backups and restores, as an operator runs them on the leader's host. A failed attempt is repeated from the start.

use std::collections::VecDeque;

use uuid::Uuid;
use uwasa_catalog::agent::{self, ClusterError, Response};
use uwasa_catalog::rpc::{BackupCall, RpcRequest};
use uwasa_catalog::store::restore::{Backup, Step, read_backup};

use super::host::{Caller, Task};
use super::{Cluster, Event, SECOND};
use crate::fact::ServerFact;
use crate::scenario::{ActionKind, Nanos, NodeIndex};

const RETRY_INTERVAL: Nanos = SECOND;
/// How long an attempt may take beyond `rpc_hold_timeout`.
const ATTEMPT_TIMEOUT: Nanos = 3 * SECOND;

pub(super) struct Operator {
    backup: u32,
    restores: bool,
    /// The number of its current attempt; events and responses of others are stale.
    pub(super) attempt: u32,
    /// The calls of this attempt that are still to be made.
    calls: VecDeque<BackupCall>,
}

/// The calls that restore a backup.
fn restore_calls(backup: &[u8], id: Uuid) -> VecDeque<BackupCall> {
    let (mut steps, mut count) = (vec![Step::Begin(id)], 0);
    let read = read_backup(backup, &mut |chunk| {
        steps.push(Step::Chunk(id, count, chunk.encode().into()));
        count += 1;
        true
    });
    read.expect("a backup in memory is intact");
    steps.push(Step::Commit(id, count));
    steps.into_iter().map(|step| BackupCall::Restore(step, backup.len() as u64)).collect()
}

impl Cluster {
    pub(super) fn begin_operation(&mut self, kind: ActionKind) {
        let (ActionKind::Backup(backup) | ActionKind::Restore(backup)) = kind else { return };
        let index = u32::try_from(self.operators.len()).unwrap_or(u32::MAX);
        let restores = kind == ActionKind::Restore(backup);
        self.operators.push(Operator { backup, restores, attempt: 0, calls: VecDeque::new() });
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
            return self
                .queue
                .push(self.facts.now + RETRY_INTERVAL, Event::Operator { index, attempt });
        };
        it.calls = match saved.filter(|_| it.restores) {
            Some(saved) => {
                self.facts.tell(host, ServerFact::RestoreBegan { backup });
                restore_calls(saved, Uuid::from_u64_pair(index.into(), attempt.into()))
            }
            None => [BackupCall::Open { stale: false }].into(),
        };
        let timeout = self.plan.agent.rpc_hold_timeout.saturating_add(ATTEMPT_TIMEOUT);
        self.queue.push(self.facts.now.saturating_add(timeout), Event::Operator { index, attempt });
        self.call_next(host, index);
    }

    fn call_next(&mut self, host: NodeIndex, index: u32) {
        let it = &mut self.operators[index as usize];
        let caller = Caller::Operator { index, attempt: it.attempt };
        match it.calls.pop_front() {
            Some(call) => self.give(host, Task::Submit(caller, Box::new(RpcRequest::Backup(call)))),
            // It is done, which makes its timeout stale.
            None => it.attempt += 1,
        }
    }

    pub(super) fn continue_attempt(
        &mut self,
        host: NodeIndex,
        index: u32,
        attempt: u32,
        result: Result<Response, ClusterError>,
    ) {
        let it = &self.operators[index as usize];
        if it.attempt != attempt {
            return;
        }
        let is_done = if it.restores {
            agent::outcome(result).is_ok()
        } else if let Some(store) = result.as_ref().ok().and_then(Response::store) {
            let mut bytes = Vec::new();
            Backup::of(store).write(&mut bytes).expect("writing to memory never fails");
            self.backups.insert(it.backup, bytes);
            self.facts.tell(
                host,
                ServerFact::BackedUp { backup: it.backup, index: store.modify_index() },
            );
            true
        } else {
            false
        };
        if is_done {
            self.call_next(host, index);
        } else {
            self.queue.push(self.facts.now + RETRY_INTERVAL, Event::Operator { index, attempt });
        }
    }
}
