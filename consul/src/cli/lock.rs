//! `lock`: runs a command while holding a lock or a semaphore slot.

mod driver;
mod error;

use serde_json::Value;
use uwasa_consul_core::lock::{Error, Event, Loss, MONITOR_RETRIES, Settings};
use uwasa_core::time::duration_nanos;
use uwasa_platform_runtime::signal::Signal;

use super::call::{Call, CommandResult};
use super::error::{CliError, Context as _, QUERYING};
use super::session::{self, Session};
use super::{handler, say, warn};
use crate::process::Input;
use crate::process::signals::{self, Shutdown};
pub(super) use driver::Driver;
pub(super) use error::LockError;

/// The status if the command failed and `-child-exit-code` is given.
const FAILED: u8 = 2;

/// What the command line asks for.
struct Request<'a> {
    settings: Settings,
    args: &'a [String],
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
        let retries = call.number("monitor-retry").unwrap_or(MONITOR_RETRIES);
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
            (one, other) => one.or(other).filter(|timeout| !timeout.is_zero()).map(duration_nanos),
        };
        Ok(Self { settings: Settings { prefix, holders, retries, timeout }, args })
    }
}

fn report(call: &Call, text: &str) {
    if call.is("verbose") {
        say(text);
    }
}

pub(super) fn run(call: &Call) -> CommandResult {
    let Request { settings, args } = Request::read(call)?;
    let prefix = &settings.prefix;
    let _: Value = call.api.get("/v1/agent/self", &[]).context(QUERYING)?;
    call.api.runtime.block_on(async {
        let name = match call.text("name") {
            "" => format!("Consul lock for '{}' at '{prefix}'", args.join(" ")),
            name => name.to_owned(),
        };
        let session = Session::start(&call.api, &name, settings.behavior())
            .await
            .context("Lock setup failed")?;
        let mut shutdown = Shutdown::listen()?;
        let mut lock = Driver::new(&session, settings.clone());
        report(call, &format!("Setting up lock at path: {prefix}/.lock"));
        let result = holding(call, args, &mut lock, &mut shutdown).await;
        // Signals do not cut this short: a lock that is not released blocks others for its TTL and lock delay.
        if !lock.release().await {
            warn("Lock release timed out: the lock is freed when its session expires");
        } else if result.is_ok() {
            report(call, "Cleanup succeeded");
        }
        result
    })
}

async fn holding(
    call: &Call,
    args: &[String],
    lock: &mut Driver<'_>,
    shutdown: &mut Shutdown,
) -> CommandResult {
    report(call, "Attempting lock acquisition");
    let event = tokio::select! {
        biased;
        _ = shutdown.next() => Event::Failed(Error::NotAcquired),
        event = lock.next() => event,
    };
    if let Event::Failed(error) = event {
        return Err(LockError::Acquire(error).into());
    }
    // Suspended, this process would let the session expire while the job runs on.
    signals::refuse_suspension()?;
    report(call, "Starting handler");
    let input = if call.is("pass-stdin") { Input::Inherited } else { Input::Null };
    let job = handler::start(call, args, ("CONSUL_LOCK_HELD", "true"), input)
        .map_err(LockError::Start)?;
    let stop = async {
        tokio::select! {
            signal = shutdown.next() => return signal,
            lost = lock.next() => if let Event::Lost(Loss::MonitorFailed(error)) = lost {
                warn(&format!("The lock cannot be confirmed: {error}"));
            },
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
