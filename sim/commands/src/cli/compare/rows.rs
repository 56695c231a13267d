//! What `sim compare` prints: the answer, the expectations and the largest differences, and as details all other figures.

use uwasa_sim_base::counted;
use uwasa_sim_engine::results::metric_table::{RECOVERY, Unit};
use uwasa_sim_engine::results::words::figure;
use uwasa_sim_report::terminal::{Row, Text, Tone};

use super::super::findings;
use crate::study::compare::{Compared, Comparison, LETTERS};
use crate::study::sweep::{Goal, cell};

pub(super) fn rows(compared: &Compared) -> Vec<Row> {
    let mut rows = Vec::new();
    for (label, text) in compared.legend() {
        rows.push(Row::main(
            Text::toned(Tone::Strong, label).and(Tone::Plain, format!(": {text}")),
        ));
    }
    let seeds = counted(compared.seeds.len(), "seed");
    rows.extend([
        Row::main(format!("{seeds}, the same on both sides, {}", compared.agents())),
        Row::blank(),
    ]);
    rows.extend(findings::rows(compared.findings()));
    rows.push(Row::main(compared.remark()));
    rows.push(Row::blank());
    rows.extend(expectations(compared).into_iter().map(|it| Row::main(it).screen_only()));
    rows.extend(differences(compared).into_iter().map(|it| Row::main(it).screen_only()));
    rows.extend(all_figures(&compared.comparison).into_iter().map(Row::detail));
    let Comparison { only_a, only_b, .. } = &compared.comparison;
    for (letter, names) in LETTERS.iter().zip([only_a, only_b]).filter(|it| !it.1.is_empty()) {
        rows.push(Row::detail(format!("only in {letter}: {}", names.join(", "))));
    }
    rows.extend(compared.caveat().map(|it| Row::main(Text::toned(Tone::Warning, it))));
    rows
}

/// For each expectation, the seeds that met it and the worst figure on each side.
fn expectations(compared: &Compared) -> Vec<Text> {
    let pairs = compared.expectations();
    if pairs.is_empty() {
        return Vec::new();
    }
    let word = |it: &Goal| if it.is_met() { "PASS" } else { "MISS" };
    let cells = |pair: &[Option<&Goal>; 2]| {
        Vec::from_iter(
            pair.map(|it| it.map_or_else(|| "-".into(), |it| format!("{} {}", word(it), cell(it)))),
        )
    };
    let head = Vec::from(LETTERS.map(|it| format!("{it}: met, worst")));
    let table = Vec::from_iter([head].into_iter().chain(pairs.iter().map(cells)));
    let widths = findings::widths(&table);
    let padded = |row: usize, side: usize| format!("  {:1$}", table[row][side], widths[side]);
    let mut lines = vec![Text::toned(Tone::Faint, padded(0, 0) + &padded(0, 1))];
    for (row, pair) in (1..).zip(&pairs) {
        let tone = |side: usize| pair[side].map_or(Tone::Plain, |it| Tone::of_verdict(it.is_met()));
        let words =
            String::from_iter(pair.iter().flatten().take(1).map(|it| format!("  {}", it.words)));
        lines.push(
            Text::toned(tone(0), padded(row, 0))
                .and(tone(1), padded(row, 1))
                .and(Tone::Plain, words),
        );
    }
    lines.push("".into());
    lines
}

/// The figures of [`Compared::shown`].
fn differences(compared: &Compared) -> Vec<Text> {
    let mut table =
        vec![["", "median A", "median B", "B compared with A"].map(String::from).to_vec()];
    for (name, metric) in compared.shown() {
        let [a, b] = compared.medians(name).unwrap_or_default();
        table.push(vec![name.short(), a, b, compared.difference(name, metric)]);
    }
    let [name, a, b, _] = findings::widths(&table)[..] else { return Vec::new() };
    let line = |(number, row): (usize, &Vec<String>)| {
        let text = format!("  {:name$}  {:>a$}  {:>b$}  {}", row[0], row[1], row[2], row[3]);
        Text::toned(if number == 0 { Tone::Faint } else { Tone::Plain }, text)
    };
    let lines = table.iter().enumerate().map(line).chain(["".into()]);
    lines.filter(|_| table.len() > 1).collect()
}

/// Every figure, in the wording that scripts read.
fn all_figures(Comparison { metrics, names, .. }: &Comparison) -> Vec<String> {
    let width = metrics.iter().map(|metric| metric.name.len()).max().unwrap_or(0);
    let line = |name: &str, sides: [Option<f64>; 2], decimals: usize, words: &str| {
        let [a, b] = sides.map(|value| figure(value, decimals, ""));
        format!("{name:width$}  {a:>9} -> {b:>9}  {words}")
    };
    let mut lines =
        vec![format!("{:width$}  {:>9} -> {:>9}  B compared with A", "", "median A", "median B")];
    for (metric, name) in metrics.iter().zip(names) {
        let decimals = if metric.unit == Unit::BytesPerSecond.symbol() { 0 } else { 3 };
        let (a, b) = (&metric.a, &metric.b);
        lines.push(line(&metric.name, [a.median, b.median], decimals, &metric.words));
        // For recovery, the tail matters as much as the median.
        if name.metric == RECOVERY {
            lines.push(line("", [a.p99, b.p99], decimals, "99th percentile"));
            lines.push(line("", [a.max, b.max], decimals, "worst seed"));
        }
    }
    lines
}
