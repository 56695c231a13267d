//! The table of `sim rehearse` on one screen. What does not fit there is on the page, and comes with `--verbose`.

use std::path::Path;

use uwasa_sim_base::counted;
use uwasa_sim_report::terminal::{Row, Text, Tone};
use uwasa_sim_scenario::config_files::Account;

use crate::cli::{config_flags, findings};
use crate::study::rehearsal::{self, Column, Incident, Line, Rehearsal};

/// A screen has one more line, for the prompt.
const LINES: usize = 23;
const WIDTH: usize = 100;
/// The table keeps at least one line for each kind of incident.
const TABLE_MIN: usize = 9;
const HEAD: [&str; 6] = ["incident", "what users see", "median", "worst", "median", "worst"];

pub(super) fn rows(
    rehearsal: &Rehearsal<'_>,
    account: Option<&Account>,
    page: Option<&Path>,
    verbose: bool,
) -> Vec<Row> {
    let mut above = vec![Text::toned(Tone::Strong, rehearsal.title())];
    above.extend(rehearsal.lost_quorums().into_iter().map(|it| Text::toned(Tone::Bad, it)));
    above.push(rehearsal.heading().into());
    let mut below = Vec::from_iter(rehearsal.footnote().map(|it| Text::toned(Tone::Faint, it)));
    for (text, command) in &rehearsal.violations {
        below
            .extend([Text::status(Tone::Bad, "FAIL", text), format!("  replay: {command}").into()]);
    }
    let configuration = Vec::from_iter(config_flags::lines(account));
    below.extend(
        configuration
            .iter()
            .take(if verbose { usize::MAX } else { 1 })
            .map(|it| it.trim_start().into()),
    );
    // The table has two lines of headings, and the path of the page follows.
    let room = LINES.saturating_sub(above.len() + below.len() + 3).max(TABLE_MIN);
    let shown = choose(&rehearsal.rows, if verbose { usize::MAX } else { room });
    let all = rehearsal.rows.iter().map(|it| it.lines.len()).sum::<usize>();
    let hidden =
        if verbose { 0 } else { all - shown.len() + configuration.len().saturating_sub(1) };
    let hint = if hidden > 0 {
        format!(" (--verbose shows {})", counted(hidden, "more line"))
    } else {
        String::new()
    };
    below.push(
        Text::from(page.map(|it| format!("report: {}", it.display())).unwrap_or_default())
            .and(Tone::Faint, hint),
    );
    let table = table(&shown, if verbose { usize::MAX } else { WIDTH });
    above.into_iter().chain(table).chain(below).map(Row::main).collect()
}

/// A line of the table, with its row and its position in that row.
type Shown<'a> = (&'a rehearsal::Row<'a>, usize, &'a Line);

/// At most `room` lines. Each incident first loses its last lines; then the zones with the fewest servers and hosts go.
fn choose<'a>(rows: &'a [rehearsal::Row<'a>], room: usize) -> Vec<Shown<'a>> {
    let lines = rows
        .iter()
        .flat_map(|row| row.lines.iter().enumerate().map(move |(at, line)| (row, at, line)));
    let mut shown = Vec::from_iter(lines);
    while shown.len() > room {
        let last_position = shown.iter().map(|it| it.1).max().unwrap_or(0);
        // The position of a line among those of the same kind of incident.
        let rank = |at: &usize| {
            shown[..*at].iter().filter(|it| it.0.incident.is_like(shown[*at].0.incident)).count()
        };
        let victim = (0..shown.len()).filter(|at| shown[*at].1 == last_position).max_by_key(rank);
        shown.remove(victim.unwrap_or(0));
    }
    shown
}

fn table(shown: &[Shown<'_>], width: usize) -> Vec<Text> {
    let cells = |(_, _, line): &Shown<'_>| {
        [vec![String::new(), line.question.words.into()], line.values()].concat()
    };
    let mut table = vec![HEAD.map(String::from).to_vec()];
    table.extend(shown.iter().map(cells));
    let room = width.saturating_sub(findings::widths(&table)[1..].iter().map(|it| it + 2).sum());
    for (cells, (row, ..)) in table[1..].iter_mut().zip(shown).filter(|(_, it)| it.1 == 0) {
        cells[0] = label(row.incident, room);
    }
    let widths = findings::widths(&table);
    let line = |cells: &[String]| {
        let cell = |(at, (cell, width)): (usize, (&String, &usize))| {
            if at < 2 { format!("{cell:<width$}") } else { format!("{cell:>width$}") }
        };
        Vec::from_iter(cells.iter().zip(&widths).enumerate().map(cell)).join("  ")
    };
    let [own, other] = Column::ALL.map(Column::name);
    let (left, right) = (widths[..4].iter().sum::<usize>() + 6, widths[4] + widths[5] + 4);
    let mut lines = vec![
        Text::toned(Tone::Strong, format!("{own:>left$}{other:>right$}")),
        Text::toned(Tone::Faint, line(&table[0])),
    ];
    for (cells, (row, ..)) in table[1..].iter().zip(shown) {
        lines.push(Text::toned(
            if row.ends_leaderless { Tone::Bad } else { Tone::Plain },
            line(cells),
        ));
    }
    lines
}

/// The longest wording of an incident that fits into `room` characters.
fn label(incident: &Incident, room: usize) -> String {
    let (first, others) =
        incident.zones.split_first().map_or(("", 0), |(first, rest)| (first, rest.len()));
    let others = if others > 0 { format!(" +{others}") } else { String::new() };
    let short =
        |name: &str| incident.label_with(&format!("{name}{others}")).replacen("zone ", "", 1);
    // The names of zones mostly differ at their ends, as in us-east-1a.
    let ends = first.char_indices().skip(2).map(|(at, _)| short(&format!("…{}", &first[at..])));
    let mut wordings =
        [incident.label(), incident.label_with(&format!("{first}{others}")), short(first)]
            .into_iter()
            .chain(ends);
    wordings.find(|it| it.chars().count() <= room).unwrap_or_else(|| short(first))
}
