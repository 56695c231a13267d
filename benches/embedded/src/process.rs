//! The CPU time and the memory of this process.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::time::{ClockId, clock_gettime};

/// The ticks of /proc/self/stat are too coarse for an idle cluster.
pub fn cpu_time() -> Result<Duration> {
    Ok(clock_gettime(ClockId::ProcessCPUTime).try_into()?)
}

/// Resident heap and stacks. Code is left out, because the program contains all three libraries.
pub fn memory_kib() -> Result<f64> {
    number("/proc/self/smaps_rollup", "Anonymous:", 0)
}

pub fn number(path: &str, label: &str, column: usize) -> Result<f64> {
    let text = fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
    let line = text.lines().find_map(|line| line.trim_start().strip_prefix(label));
    line.and_then(|line| line.split_whitespace().nth(column)?.parse().ok())
        .with_context(|| format!("{path} has no number after {label}"))
}
