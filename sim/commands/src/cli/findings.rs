//! Rows that the outputs of `sweep`, `merge`, `compare` and `tune` have in common.

use std::path::Path;

use uwasa_sim_report::terminal::{Row, Text, Tone};

use crate::study::sweep::Finding;

/// The sentences that answer a study, each in the colour of its verdict.
pub(super) fn rows(findings: Vec<Finding>) -> impl Iterator<Item = Row> {
    findings.into_iter().map(|it| Row::main(Text::toned(Tone::of_verdict(it.is_good), it.text)))
}

pub(super) fn warning(text: &str) -> Row {
    Row::main(Text::toned(Tone::Warning, "warning:").and(Tone::Plain, format!(" {text}")))
}

/// Where the reader finds more: the page, and the flag for the other rows.
pub(super) fn pointer(page: Option<&Path>, verbose: bool) -> Option<Row> {
    let hint = if verbose { "" } else { "(--verbose shows all figures)" };
    let Some(page) = page else {
        return (!verbose).then(|| Row::main(Text::toned(Tone::Faint, hint)).screen_only());
    };
    let line = format!("report: {}", page.display());
    Some(Row::main(line.clone()).on_screen(Text::from(line).and(Tone::Faint, format!(" {hint}"))))
}

/// The width of each column of a table.
pub(super) fn widths(table: &[Vec<String>]) -> Vec<usize> {
    let width = |column: usize| table.iter().map(|row| row[column].chars().count()).max();
    (0..table.first().map_or(0, Vec::len)).map(|column| width(column).unwrap_or(0)).collect()
}
