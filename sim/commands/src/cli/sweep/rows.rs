//! What `sim sweep` and `sim merge` print: the answer, one row for each point, and as details the tables of `table.md`.

use std::path::Path;

use uwasa_sim_base::counted;
use uwasa_sim_report::terminal::{Row, Text, Tone};

use super::super::findings;
use crate::study::sweep::page::PAGE;
use crate::study::sweep::{Completed, Manifest, Overview, fold};

/// The most points that a terminal lists without `--verbose`.
const POINTS_MAX: usize = 16;
/// The most expectations that get a column.
const GOALS_MAX: usize = 3;

/// `width`: the columns of the terminal.
pub(in crate::cli) fn rows(
    completed: &Completed,
    manifest: &Manifest,
    out: &Path,
    width: Option<usize>,
    verbose: bool,
) -> Vec<Row> {
    let Completed { table, has_maps, overview, preface } = completed;
    let (mut rows, width) = (Vec::new(), width.unwrap_or(usize::MAX));
    if let Some(sweep) = overview {
        rows.extend(findings::rows(sweep.findings()));
        rows.extend(sweep.remark().map(Row::main));
        rows.extend(sweep.warning.as_deref().map(findings::warning));
        rows.push(Row::blank());
        // Maps were asked for, so they take the place of the points.
        let points = points(sweep, width).into_iter().chain([Text::from("")]);
        rows.extend(points.map(|it| Row::new(!has_maps, it).screen_only()));
    } else if !preface.is_empty() {
        rows.extend(findings::rows(preface.clone()));
        rows.push(Row::blank());
    }
    let is_main = *has_maps || overview.as_ref().is_none_or(|it| it.points.is_empty());
    let axes = manifest.grid.0.iter().filter(|it| it.values.len() > 1).count();
    rows.extend(fold(table, axes, width).into_iter().map(|it| Row::new(is_main, it)));
    rows.push(Row::blank());
    rows.extend(overview.as_ref().and_then(|_| findings::pointer(Some(&out.join(PAGE)), verbose)));
    rows.push(Row::new(overview.is_none(), format!("results in {}", out.display())));
    rows
}

/// The table of the points, with as many of the expectations and of the most varying figures as fit.
fn points(sweep: &Overview, width: usize) -> Vec<Text> {
    if sweep.points.is_empty() {
        return Vec::new();
    }
    let mut goals = sweep.expectations();
    // Expectations that hold everywhere give way to those that do not.
    let missed = goals.iter().filter(|it| sweep.misses(it.kind) > 0).count();
    goals.truncate(if missed == 0 { GOALS_MAX - 1 } else { missed.min(GOALS_MAX) });
    let table = sweep.table(&goals, &sweep.columns());
    let (mut widths, result) = (findings::widths(&table), sweep.axes.0.len());
    while widths.len() > result + 1 && widths.iter().map(|it| it + 2).sum::<usize>() > width {
        widths.pop();
    }
    let line = |(number, row): (usize, &Vec<String>)| {
        let cell = |(column, (cell, width)): (usize, (&String, &usize))| {
            let tone = match column {
                _ if number == 0 => Tone::Faint,
                _ if column == result && cell.starts_with("PASS,") => Tone::Warning,
                _ if column == result => Tone::of_verdict(cell == "PASS"),
                _ => Tone::Plain,
            };
            (tone, format!("  {cell:>width$}"))
        };
        Text(row.iter().zip(&widths).enumerate().map(cell).collect())
    };
    let shown = shown(&table, result);
    let mut lines = Vec::from_iter(shown.iter().map(|at| line((*at, &table[*at]))));
    if shown.len() < table.len() {
        let left = counted(table.len() - shown.len(), "other point");
        lines.push(Text::toned(Tone::Faint, format!("  The report has the {left}.")));
    }
    let columns = widths.len() - result - 1;
    for (number, goal) in (1..).zip(goals.iter().take(columns)) {
        lines.push(format!("  [{number}] {}", sweep.words(goal)).into());
    }
    let mut legend =
        Vec::from_iter((columns > goals.len()).then_some("Named figures are medians."));
    for (word, meaning) in [
        ("DOWN", "DOWN: some kind of request was never answered, or an outage has not ended."),
        ("FAIL", "FAIL: an invariant is violated."),
    ] {
        legend.extend(table.iter().any(|row| row[result].starts_with(word)).then_some(meaning));
    }
    lines.extend(
        (!legend.is_empty()).then(|| Text::toned(Tone::Faint, format!("  {}", legend.join(" ")))),
    );
    lines
}

/// The rows to show, beginning with the headings. Of a long table, they are the ends and those where the result changes.
fn shown(table: &[Vec<String>], result: usize) -> Vec<usize> {
    let differs = |one: usize, other: usize| {
        table.get(other).is_none_or(|it| it[result] != table[one][result])
    };
    let is_shown = |at: &usize| {
        table.len() <= POINTS_MAX + 1 || *at == 0 || differs(*at, at - 1) || differs(*at, at + 1)
    };
    (0..table.len()).filter(is_shown).take(POINTS_MAX + 1).collect()
}
