//! Times `sim` beside foca under turmoil. reports/speed.md has the method and the figures.

mod bare_loop;
mod cpu;
mod member;
mod network;
mod sim;
mod under_turmoil;
mod views;
mod world;

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::bare_loop::BareLoop;
use crate::under_turmoil::Turmoil;
use crate::world::{Outcome, World};

// `sim` uses this allocator too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "usage: uwasa-turmoil-bench SIM [--hosts N]... [--tick-ms N] [--seconds N] [--cpu-limit SECONDS]";

type Run = fn(World, Duration) -> Result<Outcome>;

const PEERS: [(&str, Run); 2] =
    [("foca, turmoil", network::run::<Turmoil>), ("foca, bare loop", network::run::<BareLoop>)];

fn main() -> Result<()> {
    let mut arguments = pico_args::Arguments::from_env();
    let mut number = |flag, default: u64| {
        arguments.opt_value_from_str(flag).context(USAGE).map(|it| it.unwrap_or(default))
    };
    let cpu_limit = number("--cpu-limit", 120)?;
    let (tick_ms, seconds) = (number("--tick-ms", 100)?, number("--seconds", 130)?);
    if let Some(name) = arguments.opt_value_from_str::<_, String>("--child")? {
        let (_, run) = PEERS.iter().find(|it| it.0 == name).context(USAGE)?;
        let world = arguments.free_from_fn(|it| serde_json::from_str(it))?;
        println!("{}", serde_json::to_string(&run(world, Duration::from_secs(cpu_limit))?)?);
        return Ok(());
    }
    let mut sizes: Vec<u16> = arguments.values_from_str("--hosts").context(USAGE)?;
    if sizes.is_empty() {
        sizes = vec![100, 1000];
    }
    let program: PathBuf = arguments.free_from_str().context(USAGE)?;
    ensure!(arguments.finish().is_empty(), USAGE);
    ensure!(sizes.iter().all(|it| *it >= 4 && it % 2 == 0), "--hosts must be even and at least 4");
    // The cut and the repair must fall on a step.
    ensure!(1000_u64.is_multiple_of(tick_ms), "--tick-ms must divide 1000");
    let (tick, duration) = (Duration::from_millis(tick_ms), Duration::from_secs(seconds));
    println!(
        "| world | subject | CPU time | simulated | datagrams | bytes | members at start, end \
         | false failures | detected | noticed | healed |\n|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|"
    );
    for hosts in sizes {
        for is_split in [false, true] {
            compare(&program, World { hosts, is_split, duration, tick }, cpu_limit)?;
        }
    }
    Ok(())
}

/// Each subject runs in a process of its own, so that all times include the start and the exit.
fn compare(program: &Path, world: World, cpu_limit: u64) -> Result<()> {
    let (time, output) = cpu::timed(&mut sim::command(program, world))?;
    print_row(world, "sim", time, &sim::outcome(&output)?);
    for (name, _) in PEERS {
        let mut child = Command::new(env::current_exe()?);
        child.args(["--child", name, "--cpu-limit", &cpu_limit.to_string()]);
        let (time, output) = cpu::timed(child.arg(serde_json::to_string(&world)?))?;
        print_row(world, name, time, &serde_json::from_slice(&output)?);
    }
    Ok(())
}

fn print_row(world: World, subject: &str, time: Duration, outcome: &Outcome) {
    let seconds = |time: Option<Duration>| match time {
        Some(time) => format!("{:.1} s", time.as_secs_f64()),
        None if world.is_split && outcome.simulated == world.duration => "no".to_owned(),
        None => String::new(),
    };
    let cells = [
        format!("{}, {}", if world.is_split { "split" } else { "idle" }, world.hosts),
        subject.to_owned(),
        format!(
            "{}{:.2} s",
            if outcome.simulated < world.duration { "> " } else { "" },
            time.as_secs_f64()
        ),
        format!("{:.1} s", outcome.simulated.as_secs_f64()),
        outcome.datagrams.to_string(),
        format!("{:.1} MB", outcome.bytes as f64 / 1e6),
        format!("{}, {}", outcome.members_at_start, outcome.members_at_end),
        outcome.false_failures.to_string(),
        seconds(outcome.detected),
        outcome.noticed.map(|percent| format!("{percent:.2} %")).unwrap_or_default(),
        seconds(outcome.healed),
    ];
    println!("| {} |", cells.join(" | "));
}
