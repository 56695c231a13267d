//! What the sides of a split did, check by check.

use uwasa_sim_engine::results::PoolSummary;

use super::row;
use crate::split_checks::{Check, Checks, Reading, delivered_on_all_paths, timed};

pub(super) fn lines(pool: &PoolSummary<'_>) -> Vec<String> {
    let (label, checks) = match Checks::of(pool) {
        Some(checks) => ("split checks", of_splits(checks)),
        None => {
            let what = "its events reached all nodes that had a path";
            ("partial cut", Vec::from_iter(delivered_on_all_paths(pool).map(|it| line(what, &it))))
        }
    };
    (0..).zip(checks).map(|(index, text)| row(if index == 0 { label } else { "" }, text)).collect()
}

fn line(what: &str, Reading { holds, details, .. }: &Reading) -> String {
    let colon = if details.is_empty() { "" } else { ": " };
    format!("{} {what}{colon}{details}", if *holds { "yes" } else { "no " })
}

fn of_splits(mut checks: Checks) -> Vec<String> {
    // Scripts read the times at the start of this line, so the share follows them.
    if let Some(all) = checks.noticed.all.as_mut().filter(|it| !it.holds)
        && let Some(times) = timed(&checks.detection, "splits")
    {
        all.details = format!("{}; {}", times.details, all.details);
    }
    let most =
        Check { name: "99 % of the pairs did", all: checks.mostly_noticed, sides: Vec::new() };
    let mut lines = Vec::new();
    for it in [checks.kept, checks.noticed, most, checks.delivered, checks.isolated, checks.merged]
    {
        lines.extend(it.all.map(|all| line(it.name, &all)));
        lines.extend(it.sides.iter().map(|(name, side)| format!("    {}", line(name, side))));
    }
    lines
}
