//! Measures `uwasa` beside chitchat and foca. reports/embedded.md has the method and the figures.

mod cluster;
mod members;
mod process;
mod round;
mod table;
mod usage;
mod views;

use std::env;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use chitchat::ProtocolVersion::{V0, V1};

use crate::members::{Chitchat, Foca, Forwarding, Uwasa};
use crate::round::{Figures, Plan};

const USAGE: &str = "usage: uwasa-embedded-bench [--rounds N] [--quick]";

type Run = fn(Plan) -> Result<Figures>;

/// The columns of the table. Ratios refer to the first.
///
/// One interval of chitchat sets both gossip and heartbeats, so it runs with each of the two that the others have.
const SUBJECTS: [(&str, Run); 6] = [
    ("uwasa", |plan| round::run::<Uwasa>((), plan)),
    ("foca", |plan| round::run::<Foca>(Forwarding::Periodic, plan)),
    ("foca, eager", |plan| round::run::<Foca>(Forwarding::Eager, plan)),
    ("chitchat 200 ms", |plan| round::run::<Chitchat>((Duration::from_millis(200), V1), plan)),
    ("chitchat 1 s", |plan| round::run::<Chitchat>((Duration::from_secs(1), V1), plan)),
    ("chitchat 1 s, V0", |plan| round::run::<Chitchat>((Duration::from_secs(1), V0), plan)),
];

fn main() -> Result<()> {
    let mut arguments = pico_args::Arguments::from_env();
    let is_quick = arguments.contains("--quick");
    let rounds: u32 = arguments.opt_value_from_str("--rounds").context(USAGE)?.unwrap_or(3);
    let child: Option<String> = arguments.opt_value_from_str("--child")?;
    ensure!(arguments.finish().is_empty() && rounds > 0, USAGE);
    let Some(name) = child else { return compare(rounds, is_quick) };
    let (_, run) = SUBJECTS.iter().find(|it| it.0 == name).context(USAGE)?;
    let figures = run(if is_quick { Plan::QUICK } else { Plan::FULL })?;
    println!("{}", serde_json::to_string(&figures)?);
    Ok(())
}

fn compare(rounds: u32, is_quick: bool) -> Result<()> {
    let mut columns = SUBJECTS.map(|(name, _)| (name, Vec::new()));
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        // All run at once, so that other load on the machine affects them alike.
        let children = SUBJECTS.map(|(name, _)| spawn(name, is_quick));
        // Waiting for all comes first, so that an error leaves no process behind.
        let results = children.map(|child| collect(child?));
        for ((name, figures), result) in columns.iter_mut().zip(results) {
            figures.push(result.context(*name)?);
        }
    }
    table::print(&columns);
    Ok(())
}

/// In a network namespace of its own, the loopback counters show all traffic of the process, and no other.
fn spawn(name: &str, is_quick: bool) -> Result<Child> {
    Command::new("unshare")
        .args(["--map-root-user", "--net", "sh", "-c", r#"ip link set lo up && exec "$@""#, "sh"])
        .arg(env::current_exe()?)
        .args(["--child", name])
        .args(is_quick.then_some("--quick"))
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot run `unshare`: this benchmark needs Linux, util-linux and iproute2")
}

fn collect(child: Child) -> Result<Figures> {
    let output = child.wait_with_output()?;
    if !output.status.success() {
        bail!("the process ended with {}", output.status);
    }
    Ok(serde_json::from_slice(&output.stdout)?)
}
