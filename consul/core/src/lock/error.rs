//! Why a lock is not acquired, or is lost. `E` is the driver's error for a failed request.

/// Why a lock is not acquired.
#[derive(Debug, thiserror::Error)]
pub enum Error<E> {
    #[error("{0}")]
    Request(E),
    #[error("cannot decode the response to {path}: {error}")]
    Decode { path: String, error: serde_json::Error },
    #[error("Shutdown triggered or timeout during lock acquisition")]
    NotAcquired,
    #[error("Lock acquisition failed: the session expired or was destroyed")]
    SessionEnded,
    #[error(
        "Lock acquisition failed: {key} is not a {kind} key (its flags are {flags}): use another prefix, or the same -n as the other holders"
    )]
    WrongFlags { key: String, kind: &'static str, flags: u64 },
    #[error("cannot decode the semaphore key {key}: {error}")]
    HoldersEncoding { key: String, error: base64::DecodeError },
    #[error("cannot decode the semaphore key {key}: {error}")]
    Holders { key: String, error: serde_json::Error },
    #[error("semaphore limit conflict (lock: {stored}, local: {local})")]
    LimitConflict { stored: i64, local: i64 },
    #[error(
        "a rate limit keeps refusing the requests of the lock: see limits.request_limits and limits.rpc_rate"
    )]
    Throttled,
    #[error("failed to make contender entry")]
    Contender,
}

/// Why a holder must stop working.
#[derive(Debug)]
pub enum Loss<E> {
    /// The session has ended, or no longer holds the lock.
    Revoked,
    /// No renewal has succeeded for a whole TTL.
    NotRenewed,
    /// The query of the lock has failed too often, last with this error.
    MonitorFailed(Error<E>),
}
