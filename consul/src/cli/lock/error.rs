//! Why `lock` does not get to run its command.

use crate::cli::api::ApiError;
use crate::process::StartError;

#[derive(Debug, thiserror::Error)]
pub(in crate::cli) enum LockError {
    #[error("Key prefix and child command must be specified")]
    NoCommand,
    #[error("The key prefix is empty: name one, such as locks/backup")]
    EmptyPrefix,
    #[error("Lock holder limit must be positive")]
    HolderLimit,
    #[error("Number for 'monitor-retry' must be >= 0")]
    MonitorRetry,
    #[error("-stale cannot be used with lock: only the leader knows who holds it")]
    Stale,
    #[error("-timeout and -try are the same setting: give only one")]
    TimeoutAndTry,
    #[error(transparent)]
    Request(#[from] ApiError),
    #[error("Shutdown triggered or timeout during lock acquisition")]
    NotAcquired,
    #[error("Lock acquisition failed: the session expired or was destroyed")]
    SessionEnded,
    #[error(
        "Lock acquisition failed: {key} is not a lock key (its flags are {flags}): use another prefix, or the same -n as the other holders"
    )]
    NotALock { key: String, flags: u64 },
    #[error(
        "Lock acquisition failed: {key} is not a semaphore key (its flags are {flags}): use another prefix, or the same -n as the other holders"
    )]
    NotASemaphore { key: String, flags: u64 },
    #[error("cannot decode the semaphore key {key}: {reason}")]
    HoldersEncoding { key: String, reason: String },
    #[error("cannot decode the semaphore key {key}: {error}")]
    Holders { key: String, error: serde_json::Error },
    #[error("semaphore limit conflict (lock: {stored}, local: {local})")]
    LimitConflict { stored: i64, local: i64 },
    #[error("failed to make contender entry")]
    Contender,
    #[error("Error running handler: {0}")]
    Start(#[from] StartError),
}
