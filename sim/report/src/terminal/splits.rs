//! What the sides of a split did, check by check.

use uwasa_sim_summary::PoolSummary;

use super::{Row, Text, Tone, labelled};
use crate::split_checks::{Check, Checks, Reading, delivered_on_all_paths, timed};

/// A check in the wording of a pipe and in that of a terminal, and whether it belongs to the one before it.
struct Line {
    holds: bool,
    holds_partly: bool,
    piped: String,
    shown: String,
    is_of_side: bool,
}

pub(super) fn rows(pool: &PoolSummary<'_>) -> Vec<Row> {
    let (label, lines) = match Checks::of(pool) {
        Some(checks) => ("split checks", of_splits(checks)),
        None => {
            let what = "its events reached all nodes that had a path";
            (
                "partial cut",
                Vec::from_iter(delivered_on_all_paths(pool).map(|it| line([what; 2], &it))),
            )
        }
    };
    let mut rows = Vec::new();
    if !lines.is_empty() {
        let heading = Text::toned(Tone::Strong, format!("  {label}"))
            .and(Tone::Faint, ", for information: they do not decide the verdict");
        rows.push(Row::main(heading).screen_only());
    }
    for (index, Line { holds, holds_partly, piped, shown, is_of_side }) in
        lines.into_iter().enumerate()
    {
        let (tone, word) = if holds { (Tone::Good, "yes") } else { (Tone::Warning, "no ") };
        let indent = if is_of_side { "    " } else { "" };
        let piped =
            labelled(if index == 0 { label } else { "" }, format!("{indent}{word} {piped}"));
        let word = if !holds && holds_partly { "partly" } else { word };
        let shown = Text::toned(tone, format!("    {indent}{word:<6}"))
            .and(Tone::Plain, format!("  {shown}"));
        rows.push(Row::main(piped).on_screen(shown));
    }
    rows
}

fn line(names: [&str; 2], Reading { holds, holds_partly, details, .. }: &Reading) -> Line {
    let colon = if details.is_empty() { "" } else { ": " };
    let [piped, shown] = names.map(|name| format!("{name}{colon}{details}"));
    Line { holds: *holds, holds_partly: *holds_partly, piped, shown, is_of_side: false }
}

fn of_splits(checks: Checks) -> Vec<Line> {
    // Scripts read the times at the start of this line, so in a pipe the share follows them.
    let times =
        checks.noticed.all.as_ref().filter(|it| !it.holds).zip(timed(&checks.detection, "splits"));
    let noticed = checks.noticed.name;
    let with_times =
        times.map(|(all, times)| format!("{noticed}: {}; {}", times.details, all.details));
    let most =
        Check { name: "99 % of the pairs did", all: checks.mostly_noticed, sides: Vec::new() };
    let mut lines = Vec::new();
    for it in [checks.kept, checks.noticed, most, checks.delivered, checks.isolated, checks.merged]
    {
        lines.extend(it.all.map(|all| {
            let line = line([it.name; 2], &all);
            Line {
                piped: with_times.clone().filter(|_| it.name == noticed).unwrap_or(line.piped),
                ..line
            }
        }));
        lines.extend(it.sides.iter().map(|(side, reading)| Line {
            is_of_side: true,
            ..line([&side.hosts, &side.name], reading)
        }));
    }
    lines
}
