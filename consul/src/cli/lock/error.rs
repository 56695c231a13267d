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
    Acquire(uwasa_consul_core::lock::Error<ApiError>),
    #[error("Error running handler: {0}")]
    Start(#[from] StartError),
}
