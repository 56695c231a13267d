//! `env`: runs a command with KV keys as its environment, and restarts or signals it when they change.

mod follow;
mod options;
mod read;
mod variables;

use std::io;
use std::process::ExitStatus;

use futures_util::FutureExt as _;
use uwasa_platform_runtime::process::exit_signal;
use uwasa_platform_runtime::signal::{FORWARDED, Signal};

use super::call::{Call, CommandResult};
use super::error::{CliError, Context as _, QUERYING};
use super::warn;
use crate::process::signals::Shutdown;
use crate::process::{Input, Job, JobError, Spec, StartError};
use follow::Updates;
use options::Options;
use variables::Variables;

/// Why `env` fails, other than by a request.
#[derive(Debug, thiserror::Error)]
pub(super) enum EnvError {
    #[error("Must specify at least one -prefix: the KV prefix whose keys become variables")]
    NoPrefix,
    #[error("-{flag} cannot be {value:?}: use the name of a signal, such as SIGHUP")]
    Signal { flag: &'static str, value: String },
    #[error(
        "-{0} needs signals, which Windows lacks: without it, a change kills and restarts the command"
    )]
    NoSignals(&'static str),
    #[error("-wait cannot be {0:?}: use MIN or MIN:MAX with MIN at most MAX, such as 2s:10s")]
    Wait(String),
    #[error("Error starting the command: {0}")]
    Start(#[from] StartError),
    #[error("Error running the command: {0}")]
    Job(JobError),
}

/// What ends one run of the command.
enum Ended {
    Exited(io::Result<ExitStatus>),
    /// It was stopped, to be started with these variables.
    Restart(Variables),
}

pub(super) fn run(call: &Call) -> CommandResult {
    let options = Options::read(call)?;
    call.api.runtime.block_on(async {
        let mut signals = Shutdown::listen_with(FORWARDED)?;
        let (updates, followers) = follow::start(&call.api, &options);
        tokio::select! {
            result = supervise(&options, updates, &mut signals) => result,
            error = followers => Err(error).context(QUERYING),
        }
    })
}

async fn supervise(
    options: &Options,
    mut updates: Updates<'_>,
    signals: &mut Shutdown,
) -> CommandResult {
    let mut variables = tokio::select! {
        variables = updates.next() => variables,
        signal = next_fatal(signals) => return Ok(killed_by(signal as i32)),
    };
    let mut job = start(options, &variables)?;
    loop {
        let ended = attend(options, &mut job, &mut updates, signals).await;
        job.finish().await;
        let changed = match ended {
            Ended::Exited(status) => return exit_code(status),
            Ended::Restart(changed) => changed,
        };
        // It arrived while the command was being stopped.
        if let Some(signal) = next_fatal(signals).now_or_never() {
            return Ok(killed_by(signal as i32));
        }
        job = match start(options, &changed) {
            Ok(job) => {
                variables = changed;
                job
            }
            // Such as an environment that is too large: a bad key must not end the service.
            Err(error) => {
                warn(&format!("{error}: it starts with its former variables"));
                start(options, &variables)?
            }
        };
    }
}

/// Passes signals on until the command ends, or until it has been stopped for a change.
async fn attend(
    options: &Options,
    job: &mut Job,
    updates: &mut Updates<'_>,
    signals: &mut Shutdown,
) -> Ended {
    let (terminal, mut is_ending) = (job.terminal(), false);
    loop {
        tokio::select! {
            biased;
            status = job.wait() => return Ended::Exited(match status {
                // A shell that was killed leaves its work running.
                Ok(status) if exit_signal(status).is_some() => job.stop(Signal::SIGTERM).await,
                status => status,
            }),
            signal = signals.next() => {
                // A command that is shutting down must not be started again.
                is_ending |= matches!(signal, Signal::SIGTERM | Signal::SIGINT);
                job.pass_on(signal);
            }
            changed = updates.next(), if !is_ending => match options.reload_signal {
                Some(signal) => job.pass_on(signal),
                None => {
                    // It ends because it is told to, so its status says nothing.
                    let _ = job.stop_within(options.kill_signal, options.kill_timeout).await;
                    return Ended::Restart(changed);
                }
            },
            never = terminal.lend() => match never {},
        }
    }
}

fn start(options: &Options, variables: &Variables) -> Result<Job, EnvError> {
    let spec = Spec {
        args: &options.args,
        environment: &[],
        input: Input::Inherited,
        capture: false,
        supervised: true,
    };
    Ok(Job::start_with(spec, |command| {
        if options.pristine {
            command.env_clear();
        }
        command.envs(variables);
    })?)
}

/// The next signal that ends this process while it runs no command.
async fn next_fatal(signals: &mut Shutdown) -> Signal {
    loop {
        let signal = signals.next().await;
        if matches!(signal, Signal::SIGTERM | Signal::SIGINT | Signal::SIGQUIT) {
            return signal;
        }
    }
}

/// The status that a shell gives a command that this signal has ended.
fn killed_by(signal: i32) -> u8 {
    u8::try_from(128 + signal).unwrap_or(u8::MAX)
}

fn exit_code(status: io::Result<ExitStatus>) -> CommandResult {
    let status = status.map_err(|error| CliError::from(EnvError::Job(error.into())))?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.or(exit_signal(status).map(killed_by)).unwrap_or(u8::MAX))
}
