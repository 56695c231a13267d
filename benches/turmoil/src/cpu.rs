//! Measures CPU time, which other load on the machine distorts less than wall time.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

/// User and system time.
pub fn cpu_time(who: UsageWho) -> Result<Duration> {
    let usage = getrusage(who)?;
    let micros = (usage.user_time() + usage.system_time()).num_microseconds();
    Ok(Duration::from_micros(micros.try_into()?))
}

/// Runs a program to its end, and returns its CPU time and its output.
pub fn timed(command: &mut Command) -> Result<(Duration, Vec<u8>)> {
    let before = cpu_time(UsageWho::RUSAGE_CHILDREN)?;
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?} ended with {}", output.status);
    Ok((cpu_time(UsageWho::RUSAGE_CHILDREN)? - before, output.stdout))
}
