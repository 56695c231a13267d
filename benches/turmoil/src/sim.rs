//! Runs a world with `sim`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::world::{CUT_AT, Outcome, REPAIR_AT, World};

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../worlds/split.toml");

/// The command fails if an invariant is violated.
pub fn command(program: &Path, world: World) -> Command {
    let (at, length) = (CUT_AT.as_secs(), (REPAIR_AT - CUT_AT).as_secs());
    let cut = format!(r#"{{ at = "{at}s", for = "{length}s", partition = [0.5, 0.5] }}"#);
    let mut command = Command::new(program);
    command.args(["run", SCENARIO, "--jobs", "1", "--no-report", "--json"]);
    for setting in [
        format!("nodes={}", world.hosts),
        format!("duration={}s", world.duration.as_secs()),
        format!("fault=[{}]", if world.is_split { &cut } else { "" }),
        format!("network.latency={}ms", world.tick.as_millis()),
        // turmoil's `fail_rate` breaks links instead of dropping single datagrams, so no subject has loss.
        "network.loss=0".to_owned(),
    ] {
        command.args(["--set", &setting]);
    }
    command
}

pub fn outcome(output: &[u8]) -> Result<Outcome> {
    let summary: Value = serde_json::from_slice(output)?;
    let run = &summary["runs"][0];
    let number = |path: &str| {
        run.pointer(path).and_then(Value::as_f64).with_context(|| format!("sim reports no {path}"))
    };
    let samples = run["cluster_size"].as_array().context("sim reports no cluster_size")?;
    let members = |sample: usize| number(&format!("/cluster_size/{sample}/seen_least"));
    Ok(Outcome {
        simulated: Duration::from_secs_f64(number("/timing/virtual_s")?),
        datagrams: number("/datagrams/max")? as u64,
        bytes: (number("/bytes_per_node/max")? * number("/cluster_size/0/living")?) as u64,
        members_at_start: members(0)? as usize,
        members_at_end: members(samples.len() - 1)? as usize,
        false_failures: number("/false_failures/max")? as u64,
        noticed: number("/split_noticed/max").ok(),
        detected: number("/split_mostly_detected_s/max").ok().map(Duration::from_secs_f64),
        healed: number("/split_merged_s/max").ok().map(Duration::from_secs_f64),
    })
}
