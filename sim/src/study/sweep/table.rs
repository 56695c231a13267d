//! A sweep as tables: every figure of every point as quantiles, and the few that people look at first.

use super::clients::{ClientFigures, UNRESOLVED};
use super::plan::Manifest;
use super::row::{self, Sizes};
use crate::results::outcome::{LONGEST, Quantiles, WHOLE_AGAIN, figure};
use crate::scenario::Measure;

/// Samples of one figure at one point.
type Samples = Vec<Option<f64>>;

/// All samples of one point, figures in the order in which they first came up.
#[derive(Default)]
struct PointFigures {
    runs: usize,
    figures: Vec<(String, Samples)>,
}

impl PointFigures {
    fn add(&mut self, row::Line { row, aftermath, clients }: &row::Line) {
        self.runs += 1;
        let beside =
            aftermath.iter().flat_map(|it| it.samples().into_iter().chain(sizes(&it.cluster_size)));
        for (name, values) in row
            .figures
            .samples()
            .into_iter()
            .chain(beside)
            .chain(clients.iter().flat_map(ClientFigures::all_samples))
        {
            match self.figures.iter_mut().find(|(known, _)| *known == name) {
                Some((_, samples)) => samples.extend(values),
                None => self.figures.push((name, values)),
            }
        }
    }

    /// Each zone with its cells, by the key of their column.
    fn zones(&self) -> Vec<ZoneCells> {
        let mut zones: Vec<ZoneCells> = Vec::new();
        for (name, samples) in &self.figures {
            let Some((zone, key)) = name.strip_prefix("zone.").and_then(|it| it.rsplit_once('.'))
            else {
                continue;
            };
            let it = Quantiles::of(samples.iter().copied());
            let decimals = if key == Measure::LocksLost.key() { 0 } else { 2 };
            let [median, worst] = [it.median, it.max].map(|it| figure(it, decimals, ""));
            let cell = if key == UNRESOLVED { sum(samples) } else { format!("{median} ({worst})") };
            match zones.iter_mut().find(|(known, _)| known == zone) {
                Some((_, cells)) => cells.push((key.to_owned(), cell)),
                None => zones.push((zone.to_owned(), vec![(key.to_owned(), cell)])),
            }
        }
        zones
    }

    /// Samples of all figures whose name starts and ends so.
    fn like(&self, start: &str, end: &str) -> Samples {
        let matching =
            self.figures.iter().filter(|(name, _)| name.starts_with(start) && name.ends_with(end));
        matching.flat_map(|(_, samples)| samples.iter().copied()).collect()
    }
}

/// How many members the median one sees, each moment a figure of its own.
fn sizes(it: &Sizes) -> impl Iterator<Item = (String, Samples)> {
    it.at_s.iter().zip(&it.seen_median).map(|(at, seen)| {
        let seen = u32::try_from(*seen).unwrap_or(u32::MAX);
        (format!("members_seen.{at}s"), vec![Some(f64::from(seen))])
    })
}

/// One line of the summary: a point, and a cell for each of [`COLUMNS`], empty if it has no such figure.
struct Line {
    point: usize,
    runs: usize,
    held: String,
    cells: Vec<Option<String>>,
    zones: Vec<ZoneCells>,
}

/// The name of a zone, and pairs of a column's key and its cell.
type ZoneCells = (String, Vec<(String, String)>);

/// Both tables, made from rows in order: figures are kept only of the point that the rows are at.
pub(super) struct Tables<'a> {
    manifest: &'a Manifest,
    point: usize,
    figures: PointFigures,
    lines: Vec<Line>,
}

impl<'a> Tables<'a> {
    pub(super) fn new(manifest: &'a Manifest) -> Self {
        Self { manifest, point: 0, figures: PointFigures::default(), lines: Vec::new() }
    }

    /// The first line of the table of figures.
    pub(super) fn head(&self) -> String {
        let axes: String =
            self.manifest.grid.0.iter().map(|axis| format!("{},", quoted(&axis.key))).collect();
        format!("{axes}figure,samples,never,min,median,p90,p99,max\n")
    }

    /// Takes a row; returns the figures of the point before, if this one begins another.
    pub(super) fn add(&mut self, line: &row::Line) -> String {
        let point = line.row.unit.checked_div(self.manifest.seeds.len()).unwrap_or(0);
        let before = if point == self.point { String::new() } else { self.end_point() };
        self.point = point;
        self.figures.add(line);
        before
    }

    /// The figures of the point that the rows were at: the axes, the figure, how many samples, in how many it never
    /// happened, quantiles.
    pub(super) fn end_point(&mut self) -> String {
        let it = std::mem::take(&mut self.figures);
        if it.runs == 0 {
            return String::new();
        }
        let cell = |column: &Column| {
            let samples = it.like(column.start, column.end);
            (!samples.is_empty()).then(|| (column.cell)(&samples))
        };
        self.lines.push(Line {
            point: self.point,
            runs: it.runs,
            held: sum(&it.like("held", "")),
            cells: COLUMNS.iter().map(cell).collect(),
            zones: it.zones(),
        });
        let point = self.manifest.grid.point(self.point);
        let values: String =
            point.0.iter().map(|(_, value)| format!("{},", quoted(value))).collect();
        let mut text = String::new();
        for (name, samples) in it.figures {
            let it = Quantiles::of(samples);
            let cells = [it.min, it.median, it.p90, it.p99, it.max]
                .map(|value| value.map_or_else(String::new, |value| value.to_string()))
                .join(",");
            let name = quoted(&name);
            text.push_str(&format!("{values}{name},{},{},{cells}\n", it.seeds, it.never));
        }
        text
    }

    /// One line per point as a table of Markdown that is readable as it is: median and, in brackets, 90th percentile.
    pub(super) fn markdown(&self) -> String {
        let present: Vec<usize> = (0..COLUMNS.len())
            .filter(|column| self.lines.iter().any(|line| line.cells[*column].is_some()))
            .collect();
        let mut head: Vec<String> =
            self.manifest.grid.0.iter().map(|axis| axis.key.clone()).collect();
        head.extend(["runs", "held"].map(str::to_owned));
        head.extend(present.iter().map(|column| COLUMNS[*column].head.to_owned()));
        let mut table = vec![head];
        for line in &self.lines {
            let point = self.manifest.grid.point(line.point);
            let mut cells: Vec<String> = point.0.into_iter().map(|(_, value)| value).collect();
            cells.extend([line.runs.to_string(), line.held.clone()]);
            cells.extend(present.iter().map(|column| {
                line.cells[*column].clone().unwrap_or_else(|| (COLUMNS[*column].cell)(&Vec::new()))
            }));
            table.push(cells);
        }
        let note = "Times are in seconds: the median (90th percentile) over all events, crashes, leaves or lost leaders of all seeds; `never` if \
            that share was not reached. `held`: runs that met every expectation. `false positives`: verdicts that a live, \
            reachable node had failed, summed over all runs.\n";
        let beside = "`by healthy`, `by degraded`: false positive verdicts, by the state of the observer. `broken`: invariant \
            violations, summed over all runs.";
        // The tables of older rows stay as they were.
        let told = present.iter().any(|column| COLUMNS[*column].head == "by healthy");
        let beside = if told { format!("{beside}\n{WHOLE_AGAIN}\n") } else { String::new() };
        format!("{}\n{note}{beside}{}", aligned(&table), self.zones())
    }

    /// The table with a line for each point and zone; empty if no run had clients.
    fn zones(&self) -> String {
        let all =
            || self.lines.iter().flat_map(|line| line.zones.iter().map(move |it| (line.point, it)));
        let is_present = |key: &&str| all().flat_map(|(_, zone)| &zone.1).any(|(it, _)| it == key);
        let keys = Measure::ALL.iter().map(|it| it.key()).chain([UNRESOLVED]);
        let keys: Vec<&str> = keys.filter(is_present).collect();
        if keys.is_empty() {
            return String::new();
        }
        let axes = self.manifest.grid.0.iter().map(|axis| axis.key.as_str());
        let mut table = vec![axes.chain(["zone"]).chain(keys.clone()).map(str::to_owned).collect()];
        for (point, (zone, cells)) in all() {
            let point = self.manifest.grid.point(point).0.into_iter().map(|(_, value)| value);
            let cell = |key: &&str| {
                cells.iter().find(|(it, _)| it == key).map_or("-", |it| &it.1).to_owned()
            };
            table.push(point.chain([zone.clone()]).chain(keys.iter().map(cell)).collect());
        }
        format!(
            "\n{}\n{LONGEST}, in seconds: median (worst) over the seeds. `{UNRESOLVED}`: figures that are lower bounds \
             because the outage did not end, summed over all runs.\n",
            aligned(&table)
        )
    }
}

/// A field of a CSV file, quoted where it must be.
fn quoted(text: &str) -> String {
    if text.contains([',', '"', '\n', '\r']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}

/// A column of the summary: its head, the figures it takes, and how a cell is written.
struct Column {
    head: &'static str,
    start: &'static str,
    end: &'static str,
    cell: fn(&Samples) -> String,
}

const COLUMNS: [Column; 14] = [
    Column { head: "leader failover", start: "writes_again", end: "", cell: times },
    Column { head: "event t50", start: "event.", end: ".t50", cell: times },
    Column { head: "event t95", start: "event.", end: ".t95", cell: times },
    Column { head: "event t99", start: "event.", end: ".t99", cell: times },
    Column { head: "event t100", start: "event.", end: ".t100", cell: times },
    Column { head: "crash first", start: "crash.first", end: "first", cell: times },
    Column { head: "crash t100", start: "crash.", end: ".t100", cell: times },
    Column { head: "leave t100", start: "leave.", end: ".t100", cell: times },
    Column { head: "converged (p99, worst)", start: "whole_again", end: "", cell: tail },
    Column { head: "false positives", start: "false_failures", end: "failures", cell: sum },
    Column { head: "by healthy", start: "false_failures_by_healthy", end: "", cell: sum },
    Column { head: "by degraded", start: "false_failures_by_sick", end: "", cell: sum },
    Column { head: "B/s per node", start: "bytes_per_node_second", end: "", cell: whole },
    Column { head: "broken", start: "invariants_broken", end: "", cell: sum },
];

fn aligned(table: &[Vec<String>]) -> String {
    let width = |column: usize| {
        table
            .iter()
            .filter_map(|line| line.get(column))
            .map(|cell| cell.chars().count())
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..table.first().map_or(0, Vec::len)).map(width).collect();
    let mut text = String::new();
    for (index, line) in table.iter().enumerate() {
        for (cell, width) in line.iter().zip(&widths) {
            text.push_str(&format!("| {:>width$} ", cell.replace('|', "\\|")));
        }
        text.push_str("|\n");
        if index == 0 {
            for width in &widths {
                text.push_str(&format!("|{}:", "-".repeat(width + 1)));
            }
            text.push_str("|\n");
        }
    }
    text
}

/// Median, 99th percentile and worst.
fn tail(samples: &Samples) -> String {
    let it = Quantiles::of(samples.iter().copied());
    if it.seeds == 0 {
        return "-".into();
    }
    format!("{} ({}, {})", time(it.median), time(it.p99), time(it.max))
}

fn time(value: Option<f64>) -> String {
    figure(value, 2, "")
}

fn times(samples: &Samples) -> String {
    let it = Quantiles::of(samples.iter().copied());
    if it.seeds == 0 {
        return "-".into();
    }
    format!("{} ({})", time(it.median), time(it.p90))
}

fn whole(samples: &Samples) -> String {
    let it = Quantiles::of(samples.iter().copied());
    it.median.map_or_else(|| "-".into(), |median| format!("{median:.0}"))
}

fn sum(samples: &Samples) -> String {
    format!("{:.0}", samples.iter().flatten().sum::<f64>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_with_commas_and_quotes_are_quoted() {
        assert_eq!(quoted("plain"), "plain");
        assert_eq!(
            quoted("{ low = \"1ms\", high = \"2ms\" }"),
            "\"{ low = \"\"1ms\"\", high = \"\"2ms\"\" }\""
        );
    }

    #[test]
    fn columns_line_up() {
        let table = [vec!["a".to_owned(), "long".into()], vec!["123".into(), "4".into()]];
        assert_eq!(aligned(&table), "|   a | long |\n|----:|-----:|\n| 123 |    4 |\n");
    }
}
