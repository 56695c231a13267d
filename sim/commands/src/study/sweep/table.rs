//! The tables of a sweep: `table.csv` with the quantiles of every figure, and `table.md` with the main ones.

use uwasa_sim_base::csv;
use uwasa_sim_engine::results::metric_table::{
    self as table, BROKEN, BY_DEGRADED, BY_HEALTHY, BYTE_RATE, FAILOVER, FALSE_FAILURES, HELD,
    Kind, LEVEL, Metric, Name, RECOVERY, Scope, Subject, UNRESOLVED, Unit, walk,
};
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_engine::results::statistic::Statistic;
use uwasa_sim_engine::results::words::figure;
use uwasa_sim_scenario::Caveat;
use uwasa_sim_summary::outcome::{LONGEST, WHOLE_AGAIN};

use super::charts::Score;
use super::convergence::Convergence;
use super::findings::Finding;
use super::goals::Goals;
use super::grid::{Grid, Shard};
use super::labels::labelled;
use super::maps::{Drawing, Map};
use super::overview::{MAIN_TIMES, Overview};
use super::plan::Manifest;
use super::row::Line;
use super::{Collector, Figure, Series};

const ROUTES_LEGEND: &str = "A route is `from.to.request`. Each cell is the median (maximum) over the seeds; times are in \
    seconds. `≥`: an outage had not ended when some run did. `recovery`: from the end of a cut to the next answer; 0 if no client \
    waited for a repair. It is `never` if a client got no answer after a repair, or if an outage did not end and no client had \
    recovered from an earlier cut.";

/// The headings of the first column after those that name the point and the datacenter.
pub(super) const RUNS: &str = "runs";
pub(super) const ZONE: &str = "zone";
pub(super) const ROUTE: &str = "route";

/// A row of a Markdown table: its point, and its cells with the headings of their columns.
struct TableRow {
    point: usize,
    cells: Vec<(String, String)>,
}

/// Builds the tables from lines in order. It keeps the samples of the current point only.
pub(super) struct Tables<'a> {
    manifest: &'a Manifest,
    point: usize,
    runs: usize,
    samples: Collector,
    /// Those of the current point.
    caveats: Vec<Caveat>,
    pools: Vec<TableRow>,
    zones: Vec<TableRow>,
    routes: Vec<TableRow>,
    score: Score,
    pub(super) scores: Vec<Score>,
    pub(super) maps: Vec<Map>,
    /// The axes as pictures and maps show them.
    pub(super) axes: Grid,
    goals: Goals,
    pub(super) overview: Overview,
    pub(super) convergence: Convergence,
}

impl<'a> Tables<'a> {
    pub(super) fn new(manifest: &'a Manifest, drawing: &Drawing) -> Self {
        let (samples, pools, zones, routes, score, scores) = Default::default();
        let (maps, axes) = (Map::all(drawing), labelled(&manifest.grid, &drawing.labels));
        Self {
            manifest,
            point: 0,
            runs: 0,
            samples,
            caveats: Vec::new(),
            pools,
            zones,
            routes,
            score,
            scores,
            maps,
            goals: Goals::default(),
            convergence: Convergence::default(),
            overview: Overview::new(manifest, axes.clone()),
            axes,
        }
    }

    /// Whether it has seen every run of the sweep, which a shard has not.
    pub(super) fn is_whole(&self) -> bool {
        self.manifest.shard == Shard::WHOLE && self.scores.len() == self.manifest.grid.len()
    }

    /// The first line of the CSV file.
    pub(super) fn head(&self) -> String {
        let axes: String =
            self.manifest.grid.0.iter().map(|axis| format!("{},", csv::text(&axis.key))).collect();
        format!(
            "{axes}figure,samples,never,min,median,p90,p99,max{}\n",
            self.caution(Caveat::COLUMN)
        )
    }

    /// The last cell of a CSV line with its comma; empty if no point of the sweep has a caveat.
    fn caution(&self, cell: &str) -> String {
        if self.manifest.caveats.is_empty() { String::new() } else { format!(",{cell}") }
    }

    /// The paragraphs at the top of `table.md`.
    pub(super) fn preface_markdown(&self) -> String {
        let outage = self.overview.outage(self.is_whole()).map(|it| it.text + "\n\n");
        let cautions =
            self.manifest.caveats.iter().map(|it| format!("**Caution:** {}\n\n", it.text));
        outage.into_iter().chain(cautions).collect()
    }

    /// The same for the terminal.
    pub(super) fn preface(&self) -> Vec<Finding> {
        let cautions = self.manifest.caveats.iter().map(Finding::of_caveat);
        self.overview.outage(self.is_whole()).into_iter().chain(cautions).collect()
    }

    /// Adds a run. If it starts another point, returns the CSV lines of the previous one.
    pub(super) fn add(&mut self, line: &Line) -> String {
        let point = line.unit.checked_div(self.manifest.seeds.len()).unwrap_or(0);
        let before = if point == self.point { String::new() } else { self.end_point() };
        (self.point, self.runs) = (point, self.runs + 1);
        self.score.add(&line.run.root);
        let samples = line.run.samples();
        self.goals.add(&line.run, &samples);
        self.convergence.add(&line.curves, line.has_events());
        self.overview.warning = self.overview.warning.take().or_else(|| line.run.warning.clone());
        self.samples.add_run(&samples);
        let caveats = line.run.caveats.as_ref().unwrap_or(&self.manifest.caveats);
        Caveat::merge(&mut self.caveats, caveats.clone());
        before
    }

    /// Ends the current point, and returns its CSV lines.
    pub(super) fn end_point(&mut self) -> String {
        let all = std::mem::take(&mut self.samples).series;
        self.add_rows(&all);
        self.overview.add(std::mem::take(&mut self.goals), &all);
        self.maps.iter_mut().for_each(|it| it.add(&all));
        let own = Vec::from_iter(all.iter().filter(|it| it.name.scope != Scope::Wan));
        for it in columns().filter(|it| MAIN_TIMES.contains(&it.metric.key)) {
            let (name, times) =
                (if it.metric == RECOVERY { "converged" } else { it.head }, it.samples(&own));
            self.score.times.extend(times.map(|times| (name, Quantiles::of(times))));
        }
        self.scores.push(std::mem::take(&mut self.score));
        self.convergence.end_point(self.point, &self.manifest.grid);
        self.runs = 0;
        let point = self.manifest.grid.point(self.point);
        let axes: String =
            point.0.iter().map(|(_, value)| format!("{},", csv::written(value))).collect();
        let caveats = std::mem::take(&mut self.caveats);
        let caution = self.caution(&Caveat::cell(&caveats));
        let line = |Series { name, samples, .. }| {
            let it = Quantiles::of(samples);
            let cells = [it.min, it.median, it.p90, it.p99, it.max]
                .map(|value| value.map_or_else(String::new, |value| value.to_string()))
                .join(",");
            format!(
                "{axes}{},{},{},{cells}{caution}\n",
                csv::text(&name.to_string()),
                it.seeds,
                it.never
            )
        };
        all.into_iter().map(line).collect()
    }

    /// Adds a Markdown row for each pool, zone and route of the current point.
    fn add_rows(&mut self, all: &[Series]) {
        let is_federation = all.iter().any(|it| it.name.scope == Scope::Wan);
        let mut done = Vec::new();
        for Name { scope, subject, .. } in all.iter().map(|it| &it.name) {
            let (rows, heading, label) = match subject {
                _ if done.contains(&(scope, subject)) => continue,
                Subject::Pool => (&mut self.pools, RUNS, self.runs.to_string()),
                Subject::Zone(name) => (&mut self.zones, ZONE, name.clone()),
                Subject::Route(name) => (&mut self.routes, ROUTE, name.clone()),
                Subject::Event(_)
                | Subject::Query(_)
                | Subject::Crash
                | Subject::Leave
                | Subject::Moment(_)
                | Subject::Request(_)
                | Subject::Side(_) => continue,
            };
            done.push((scope, subject));
            let pool = match scope {
                Scope::Run => "whole run",
                Scope::Datacenter(name) => name,
                Scope::Wan => "WAN pool",
            };
            let mut cells = vec![(heading.to_owned(), label)];
            let has_pool = is_federation && !matches!(subject, Subject::Route(_));
            cells.extend(has_pool.then(|| ("datacenter".into(), pool.into())));
            let own = Vec::from_iter(all.iter().filter(|it| it.name.scope == *scope));
            if *subject == Subject::Pool {
                cells.extend(columns().filter_map(|it| Some((it.head.into(), it.cell(&own)?))));
            } else {
                let own = own.iter().filter(|it| it.name.subject == *subject);
                cells.extend(own.map(|it| (it.name.metric.key.into(), client_cell(it))));
            }
            rows.push(TableRow { point: self.point, cells });
        }
    }

    /// The text of `table.md` up to the maps.
    pub(super) fn markdown(&self) -> String {
        let note = "Times are in seconds: the median (90th percentile) over all events, crashes, leaves or lost leaders of all seeds; `never` if \
            that share was not reached. `held`: runs that met every expectation. `false positives`: verdicts that a live, \
            reachable node had failed. This and the other counts are summed over all runs, except that `deepest queue` and \
            `failed members listed` are medians.\n";
        let beside = "`by healthy`, `by degraded`: false positive verdicts, by the state of the observer. `broken`: invariant \
            violations, summed over all runs.";
        let heads = ["datacenter", RUNS].into_iter().chain(columns().map(|it| it.head));
        let mut text = format!("{}\n{note}", self.table(&self.pools, heads.collect()));
        // Rows of the first release have none of these columns.
        if has_column(&self.pools, "by healthy") {
            text += &format!("{beside}\n{WHOLE_AGAIN}\n");
        }
        if !self.zones.is_empty() {
            let heads =
                ["datacenter", ZONE].into_iter().chain(table::of_kind(Kind::Zone).map(|it| it.key));
            text += &format!(
                "\n{}\n{LONGEST}, in seconds: median (worst) over the seeds. `unresolved`: figures that are lower bounds (`≥`) \
                 because the outage did not end, summed over all runs. A latency is the 99th percentile of a run.\n",
                self.table(&self.zones, heads.collect())
            );
        }
        if let Some(first) = self.routes.first() {
            let heads = first.cells.iter().map(|(head, _)| head.as_str()).collect();
            text += &format!("\n{}\n{ROUTES_LEGEND}\n", self.table(&self.routes, heads));
        }
        text
    }

    /// The end of `table.md`: the figures that were asked for as maps.
    pub(super) fn maps_markdown(&self) -> String {
        let maps = self.maps.iter().filter(|it| it.problem().is_none());
        maps.map(|it| it.markdown(&self.axes, self.manifest.seeds.len())).collect()
    }

    /// The axes of the grid, and those of the columns `heads` that some row has.
    fn table(&self, rows: &[TableRow], mut heads: Vec<&str>) -> String {
        // A shard may have no units.
        heads.retain(|head| [RUNS, HELD.key].contains(head) || has_column(rows, head));
        let axes = self.manifest.grid.0.iter().map(|axis| axis.key.as_str());
        let mut table = vec![axes.chain(heads.clone()).map(str::to_owned).collect()];
        for TableRow { point, cells } in rows {
            let point = self.manifest.grid.point(*point).0.into_iter().map(|(_, value)| value);
            let cell = |head| cells.iter().find(|(it, _)| it == head).map_or("-", |it| &it.1);
            table.push(point.chain(heads.iter().map(|head| cell(*head).to_owned())).collect());
        }
        aligned(&table)
    }
}

fn has_column(rows: &[TableRow], head: &str) -> bool {
    rows.iter().flat_map(|row| &row.cells).any(|(it, _)| it == head)
}

/// A column of the table of pools.
struct Column {
    head: &'static str,
    subject: Subject,
    metric: &'static Metric,
}

fn columns() -> impl Iterator<Item = Column> {
    let pool = |head, metric| Column { head, metric, subject: Subject::Pool };
    let event = |head, metric| Column { head, metric, subject: Subject::Event(table::ANY.into()) };
    let crash = |head, metric| Column { head, metric, subject: Subject::Crash };
    let layout = [
        pool("held", HELD),
        pool("ended converged", table::ENDED_CONVERGED),
        pool("ended with a leader", table::ENDED_WITH_LEADER),
        pool("leader failover", FAILOVER),
        event("event t50", table::EVENT_T50),
        event("event t95", table::EVENT_T95),
        event("event t99", table::EVENT_T99),
        event("event t100", table::EVENT_T100),
        crash("crash first", table::KNOWN_FIRST),
        crash("crash t100", table::KNOWN_T100),
        Column { head: "leave t100", metric: table::KNOWN_T100, subject: Subject::Leave },
        pool("converged (p99, worst)", RECOVERY),
        pool("wrong verdicts", table::WRONG_VERDICTS),
        pool("false positives", FALSE_FAILURES),
        pool("by healthy", BY_HEALTHY),
        pool("by degraded", BY_DEGRADED),
        pool("B/s per node", BYTE_RATE),
        pool("broken", BROKEN),
    ];
    layout.into_iter().chain(walk(&[]).into_iter().map(move |it| pool(it.label, it)))
}

impl Column {
    /// `None`: there is no such figure.
    fn samples(&self, all: &[&Series]) -> Option<Vec<Option<f64>>> {
        let own = all
            .iter()
            .filter(|it| it.name.metric == self.metric && self.subject.covers(&it.name.subject));
        own.clone().next().map(|_| own.flat_map(|it| &it.samples).copied().collect())
    }

    /// The sum of a count, the median and the tail of a time, or else the median.
    fn cell(&self, all: &[&Series]) -> Option<String> {
        let (unit, samples) = (self.metric.unit, self.samples(all)?);
        let it = Quantiles::of(samples.clone());
        let [median, p90, p99, max] =
            [it.median, it.p90, it.p99, it.max].map(|it| figure(it, unit.decimals(), ""));
        let lacks = Statistic::from(it.clone()).lacks("cases");
        Some(match unit {
            Unit::Count if self.metric.is(LEVEL) => median,
            Unit::Count => format!("{:.0}", samples.iter().flatten().sum::<f64>()),
            Unit::Seconds if self.metric == RECOVERY => format!("{median} ({p99}, {max}){lacks}"),
            Unit::Seconds | Unit::Duration | Unit::Latency => format!("{median} ({p90}){lacks}"),
            _ if it.median.is_none() => "-".into(),
            Unit::Mean | Unit::Share | Unit::Percent | Unit::PerSecond | Unit::BytesPerSecond => {
                median
            }
        })
    }
}

/// A cell of a zone or a route.
fn client_cell(series: &Series) -> String {
    if series.name.metric == UNRESOLVED {
        return format!("{:.0}", series.samples.iter().flatten().sum::<f64>());
    }
    let it = Figure::of(series);
    // The legend of the routes promises the maximum.
    let worst =
        if it.name.metric.kind == Kind::Route { it.quantiles.max } else { it.worst_value() };
    let [median, worst] = [it.quantiles.median, worst].map(|value| {
        let sign = if it.is_lower_bound && value.is_some() { "≥ " } else { "" };
        format!("{sign}{}", figure(value, it.unit.decimals(), ""))
    });
    format!("{median} ({worst})")
}

pub(super) fn aligned(table: &[Vec<String>]) -> String {
    let width = |column: usize| {
        table
            .iter()
            .filter_map(|line| line.get(column))
            .map(|cell| cell.chars().count() + cell.matches('|').count())
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..table.first().map_or(0, Vec::len)).map(width).collect();
    let mut text = String::new();
    for (index, line) in table.iter().enumerate() {
        for (cell, width) in line.iter().zip(&widths) {
            text.push_str(&format!(
                "| {:>width$} ",
                cell.replace('|', "\\|").replace(char::is_control, " ")
            ));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up() {
        let table = [vec!["a".to_owned(), "long".into()], vec!["123".into(), "4".into()]];
        assert_eq!(aligned(&table), "|   a | long |\n|----:|-----:|\n| 123 |    4 |\n");
    }
}
