//! The order of a restore, at the agent that is given the backup.
//!
//! The rows go to the leader chunk by chunk, and take effect only if the whole backup is intact. The driver reads the
//! backup and submits the requests; [`Restore`] says which comes next.

use thiserror::Error;
use uuid::Uuid;

use super::io::ClusterError;
use crate::rpc::{BackupCall, RpcRequest};
use crate::store::Snapshot;
use crate::store::restore::Step;

/// Why a restore has failed.
#[derive(Debug, Error)]
pub enum RestoreError {
    /// The driver could not read the backup to its end.
    #[error("the backup is damaged")]
    Damaged,
    /// A request to the servers has failed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

/// What the driver of a restore does next.
pub enum Next {
    /// Reads on in the backup, for [`Restore::on_chunk`] or [`Restore::on_end`].
    Read,
    /// Submits a request, and passes its outcome to [`Restore::on_outcome`].
    Submit(Box<RpcRequest>),
    /// The restore has ended.
    Done(Result<(), RestoreError>),
}

#[derive(Default)]
pub(super) enum State {
    /// Nothing has been sent, so that a file that is no backup disturbs no other restore.
    #[default]
    New,
    /// [`Step::Begin`] is under way, and the first chunk waits.
    Beginning(Box<Snapshot>),
    /// This many chunks are staged or under way.
    Staging(u64),
    Committing,
    Aborting(RestoreError),
}

/// One restore. It begins with [`Next::Read`].
pub struct Restore {
    id: Uuid,
    /// The size of the state in the backup.
    bytes: u64,
    state: State,
    /// Empty for the own datacenter.
    datacenter: String,
}

impl Restore {
    /// A restore with a unique id.
    #[must_use]
    pub fn new(id: Uuid) -> Self {
        Self { id, bytes: 0, state: State::New, datacenter: String::new() }
    }

    /// The same restore in the datacenter of this name.
    #[must_use]
    pub fn in_datacenter(self, datacenter: &str) -> Self {
        Self { datacenter: datacenter.to_owned(), ..self }
    }

    /// A request that changes nothing, and is refused if the restore would be.
    #[must_use]
    pub fn probe(&self) -> RpcRequest {
        RpcRequest::backup(&self.datacenter, BackupCall::Restore(Step::Abort(self.id), 0))
    }

    /// Takes the next chunk of a backup whose state has `bytes` in all.
    pub fn on_chunk(&mut self, chunk: Snapshot, bytes: u64) -> Next {
        self.bytes = bytes;
        match self.state {
            State::Staging(number) => self.stage(number, &chunk),
            State::New | State::Beginning(_) | State::Committing | State::Aborting(_) => {
                self.send(Step::Begin(self.id), State::Beginning(Box::new(chunk)))
            }
        }
    }

    /// The backup has no further chunk.
    pub fn on_end(&mut self, is_intact: bool) -> Next {
        match std::mem::take(&mut self.state) {
            State::Staging(count) if is_intact => {
                self.send(Step::Commit(self.id, count), State::Committing)
            }
            State::Staging(_) => self.abort(RestoreError::Damaged),
            State::New | State::Beginning(_) | State::Committing | State::Aborting(_) => {
                Next::Done(Err(RestoreError::Damaged))
            }
        }
    }

    /// Takes the outcome of the request that was submitted last.
    pub fn on_outcome(&mut self, outcome: Result<(), ClusterError>) -> Next {
        match (std::mem::take(&mut self.state), outcome) {
            (State::Beginning(first), Ok(())) => self.stage(0, &first),
            (State::Staging(count), Ok(())) => {
                self.state = State::Staging(count);
                Next::Read
            }
            (State::Staging(_) | State::Committing, Err(error)) => self.abort(error.into()),
            // If the abort has failed too, the servers drop the staged rows later.
            (State::Aborting(error), _) => Next::Done(Err(error)),
            (_, outcome) => Next::Done(outcome.map_err(Into::into)),
        }
    }

    fn stage(&mut self, number: u64, chunk: &Snapshot) -> Next {
        self.send(Step::Chunk(self.id, number, chunk.encode().into()), State::Staging(number + 1))
    }

    fn abort(&mut self, error: RestoreError) -> Next {
        self.send(Step::Abort(self.id), State::Aborting(error))
    }

    fn send(&mut self, step: Step, state: State) -> Next {
        self.state = state;
        Next::Submit(Box::new(RpcRequest::backup(
            &self.datacenter,
            BackupCall::Restore(step, self.bytes),
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;

    /// Restores a backup of two chunks. Request number `fails` gets `error`. Returns the requests and the result.
    fn run(is_intact: bool, fails: usize, error: fn() -> ClusterError) -> String {
        let (mut restore, mut chunks) = (Restore::new(Uuid::nil()), 0..2);
        let (mut next, mut log) = (Next::Read, Vec::new());
        loop {
            next = match next {
                Next::Read if chunks.next().is_some() => {
                    restore.on_chunk(Snapshot::of(&Store::default()), 1)
                }
                Next::Read => restore.on_end(is_intact),
                Next::Submit(request) => {
                    log.push(match *request {
                        RpcRequest::Backup(BackupCall::Restore(step, _)) => match step {
                            Step::Begin(_) => "begin".to_owned(),
                            Step::Chunk(_, number, _) => format!("chunk {number}"),
                            Step::Commit(_, count) => format!("commit {count}"),
                            Step::Abort(_) => "abort".to_owned(),
                        },
                        other => panic!("{other:?}"),
                    });
                    restore.on_outcome(if log.len() == fails { Err(error()) } else { Ok(()) })
                }
                Next::Done(result) => return format!("{}: {result:?}", log.join(", ")),
            };
        }
    }

    #[test]
    fn only_an_intact_backup_is_committed() {
        let lost = || ClusterError::NoLeader;
        assert_eq!(run(true, 0, lost), "begin, chunk 0, chunk 1, commit 2: Ok(())");
        assert_eq!(run(false, 0, lost), "begin, chunk 0, chunk 1, abort: Err(Damaged)");
        assert_eq!(run(true, 1, lost), "begin: Err(Cluster(NoLeader))");
        assert_eq!(run(true, 2, lost), "begin, chunk 0, abort: Err(Cluster(NoLeader))");
    }
}
