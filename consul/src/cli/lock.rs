//! `lock`: runs a command while holding a lock or a semaphore slot.

mod error;
mod semaphore;

use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::call::{Call, CommandResult};
use super::error::{CliError, Context as _, QUERYING};

use super::session::{self, Attempt, CLEANUP_TIMEOUT, RETRY_INTERVAL, Session};
use super::{handler, say, warn};
use crate::process::Input;
use crate::process::signals::{self, Shutdown};
pub(super) use error::LockError;
use semaphore::Semaphore;

/// The KV flags that mark a lock key.
const FLAGS: u64 = 3_304_740_253_564_472_344;
/// Time for the first attempt, however short `-timeout` is: a free lock is always taken.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// The status if the command failed and `-child-exit-code` is given.
const FAILED: u8 = 2;

/// What is held: a lock key or a semaphore slot.
enum Hold<'a> {
    Lock(&'a Session<'a>, String),
    Semaphore(Semaphore<'a>),
}

impl Hold<'_> {
    /// Acquires it, waiting for at most `limit`.
    async fn acquire(&self, limit: Option<Duration>) -> Result<(), LockError> {
        // A hundred years stand for no timeout.
        let limit = limit.unwrap_or(Duration::from_secs(3_155_760_000));
        let end = Instant::now() + limit;
        let first = async {
            if let Self::Semaphore(semaphore) = self {
                semaphore.contend().await?;
            }
            self.attempt(0).await
        };
        let mut attempt = timeout(limit.max(ATTEMPT_TIMEOUT), first).await;
        loop {
            let (pause, index) = match attempt.map_err(|_| LockError::NotAcquired)?? {
                Attempt::Held => return Ok(()),
                Attempt::Busy(index) => (Duration::ZERO, index),
                Attempt::Refused => (RETRY_INTERVAL, 0),
            };
            let next = async {
                sleep(pause).await;
                self.attempt(index).await
            };
            attempt = timeout_at(end, next).await;
        }
    }

    /// Blocks on `index`, then acquires it if it is free.
    async fn attempt(&self, index: u64) -> Result<Attempt, LockError> {
        let (session, key) = match self {
            Self::Semaphore(semaphore) => return semaphore.attempt(index).await,
            Self::Lock(session, key) => (session, key),
        };
        let (rows, at) = session.rows(key, false, index).await?;
        if let Some(row) = rows.first() {
            if row.flags != FLAGS {
                return Err(LockError::NotALock { key: key.clone(), flags: row.flags });
            }
            if row.session == session.id {
                return Ok(Attempt::Held);
            }
            if !row.session.is_empty() {
                return Ok(Attempt::Busy(at));
            }
        }
        let taken = session.write(key, ("acquire", &session.id), FLAGS, "").await?;
        Ok(if taken { Attempt::Held } else { Attempt::Refused })
    }

    /// Returns when it is lost, or when a failed query has been retried `retries` times in vain.
    async fn watch(&self, retries: i64) {
        let (mut index, mut failures) = (0, 0);
        loop {
            let held = match self {
                Self::Semaphore(semaphore) => semaphore.is_held(index).await,
                Self::Lock(session, key) => {
                    let found = session.rows(key, false, index).await.map_err(LockError::Request);
                    found.map(|(rows, at)| {
                        (rows.first().is_some_and(|row| row.session == session.id), at)
                    })
                }
            };
            match held {
                Ok((true, at)) => (index, failures) = (at, 0),
                Ok((false, _)) => return,
                Err(_) if failures < retries => {
                    failures += 1;
                    sleep(RETRY_INTERVAL).await;
                }
                Err(_) => return,
            }
        }
    }

    /// Releases it, and deletes its key if that is unused. If this fails, destroying the session releases it.
    async fn release(&self) {
        let (session, key) = match self {
            Self::Semaphore(semaphore) => return semaphore.release().await,
            Self::Lock(session, key) => (session, key),
        };
        let _ = session.write(key, ("release", &session.id), FLAGS, "").await;
        if let Ok((rows, _)) = session.rows(key, false, 0).await
            && let Some(row) =
                rows.first().filter(|row| row.session.is_empty() && row.flags == FLAGS)
        {
            session.delete(row).await;
        }
    }
}

/// What the command line asks for.
struct Request<'a> {
    prefix: String,
    args: &'a [String],
    holders: i64,
    retries: i64,
    timeout: Option<Duration>,
}

impl<'a> Request<'a> {
    fn read(call: &'a Call) -> Result<Self, CliError> {
        let Some((prefix, args)) = call.args.split_first().filter(|(_, args)| !args.is_empty())
        else {
            return Err(LockError::NoCommand.into());
        };
        let prefix = session::prefix(prefix);
        if prefix.is_empty() {
            return Err(LockError::EmptyPrefix.into());
        }
        let holders = call.number("n").unwrap_or(1);
        if holders <= 0 {
            return Err(LockError::HolderLimit.into());
        }
        let retries = call.number("monitor-retry").unwrap_or(3);
        if retries < 0 {
            return Err(LockError::MonitorRetry.into());
        }
        if call.is("stale") {
            return Err(LockError::Stale.into());
        }
        let timeout = match (session::duration(call, "timeout")?, session::duration(call, "try")?) {
            (Some(one), Some(other)) if one != other => {
                return Err(LockError::TimeoutAndTry.into());
            }
            (one, other) => one.or(other).filter(|timeout| !timeout.is_zero()),
        };
        Ok(Self { prefix, args, holders, retries, timeout })
    }
}

fn report(call: &Call, text: &str) {
    if call.is("verbose") {
        say(text);
    }
}

pub(super) fn run(call: &Call) -> CommandResult {
    let request = Request::read(call)?;
    let Request { prefix, args, holders, .. } = &request;
    let _: Value = call.api.get("/v1/agent/self", &[]).context(QUERYING)?;
    call.api.runtime.block_on(async {
        let name = match call.text("name") {
            "" => format!("Consul lock for '{}' at '{prefix}'", args.join(" ")),
            name => name.to_owned(),
        };
        let behavior = if *holders == 1 { "release" } else { "delete" };
        let session =
            Session::start(&call.api, &name, behavior).await.context("Lock setup failed")?;
        let mut shutdown = Shutdown::listen()?;
        let hold = if *holders == 1 {
            Hold::Lock(&session, format!("{prefix}/.lock"))
        } else {
            Hold::Semaphore(Semaphore {
                session: &session,
                prefix: prefix.clone(),
                limit: *holders,
            })
        };
        report(call, &format!("Setting up lock at path: {prefix}/.lock"));
        let result = holding(call, &request, &session, &hold, &mut shutdown).await;
        let cleanup = async {
            hold.release().await;
            session.end().await;
        };
        // Signals do not cut this short: a lock that is not released blocks others for its TTL and lock delay.
        if timeout(CLEANUP_TIMEOUT, cleanup).await.is_err() {
            warn("Lock release timed out: the lock is freed when its session expires");
        } else if result.is_ok() {
            report(call, "Cleanup succeeded");
        }
        result
    })
}

async fn holding(
    call: &Call,
    request: &Request<'_>,
    session: &Session<'_>,
    hold: &Hold<'_>,
    shutdown: &mut Shutdown,
) -> CommandResult {
    report(call, "Attempting lock acquisition");
    tokio::select! {
        biased;
        _ = shutdown.next() => return Err(LockError::NotAcquired.into()),
        () = session.keep() => return Err(LockError::SessionEnded.into()),
        taken = hold.acquire(request.timeout) => taken?,
    }
    // Suspended, this process would let the session expire while the job runs on.
    signals::refuse_suspension()?;
    report(call, "Starting handler");
    let input = if call.is("pass-stdin") { Input::Inherited } else { Input::Null };
    let job = handler::start(call, request.args, ("CONSUL_LOCK_HELD", "true"), input)
        .map_err(LockError::Start)?;
    let stop = async {
        tokio::select! {
            signal = shutdown.next() => return signal,
            () = session.keep() => {}
            () = hold.watch(request.retries) => {}
        }
        report(call, "Lock lost, killing child");
        Signal::SIGTERM
    };
    let result = handler::supervise(job, stop).await;
    report(call, "Child terminated, releasing lock");
    match result {
        Ok(()) => Ok(0),
        Err(failure) => {
            warn(&format!("Error running handler: {failure}"));
            Ok(if call.is("child-exit-code") { FAILED } else { 0 })
        }
    }
}
