//! `--map`: any figure of a sweep over its grid, as a heat map and as a table.

use uwasa_sim_base::{counted, thousands};
use uwasa_sim_engine::results::metric_table::{
    self as table, FALSE_FAILURES, Kind, MORE, OWN_SIDE, RECOVERY, SPLIT_DELIVERED, SPLIT_DETECTED,
    SPLIT_MERGED, SPLIT_NOTICED, Unit,
};
use uwasa_sim_report::Rerun;
use uwasa_sim_report::plot::Shade;

use super::grid::{Grid, Shard};
use super::labels::Label;
use super::plan::Manifest;
use super::table::aligned;
use super::{Figure, Name, Series};

/// The figures whose names do not tell enough.
const TITLES: [(&str, &str); 7] = [
    (OWN_SIDE.key, "Verdicts against live members of the own side"),
    (SPLIT_DELIVERED.key, "Time until an event has reached its own side"),
    (SPLIT_MERGED.key, "Time from the repair until the sides have merged"),
    (SPLIT_DETECTED.key, "Time until the sides have declared each other failed"),
    (SPLIT_NOTICED.key, "Pairs across the cut that noticed it"),
    (RECOVERY.key, RECOVERY.label),
    (FALSE_FAILURES.key, "False positives, without late verdicts"),
];

/// What a user has asked of the pictures. It is no part of the manifest, so a finished sweep can be drawn again in another way.
#[derive(Clone, Debug, Default)]
pub(crate) struct Drawing {
    /// The figures to map, as `table.csv` names them.
    pub(crate) figures: Vec<String>,
    pub(crate) labels: Vec<Label>,
}

impl Drawing {
    /// Adds the flags that draw the same pictures.
    pub(super) fn with_flags(&self, rerun: Rerun) -> Rerun {
        let rerun = self.figures.iter().fold(rerun, |rerun, it| rerun.flag("--map", it));
        let labels = self.labels.iter().map(|it| format!("{}={}", it.key, it.text));
        labels.fold(rerun, |rerun, it| rerun.flag("--label", &it))
    }

    /// What can be told before anything runs. The names of events, queries and zones are known only from the results.
    pub(crate) fn problems(&self, manifest: &Manifest) -> Vec<String> {
        let (axes, mut problems) = (&manifest.grid.0, Vec::new());
        for Label { key, text } in
            self.labels.iter().filter(|it| axes.iter().all(|axis| axis.key != it.key))
        {
            let remedy = match Vec::from_iter(axes.iter().map(|it| it.key.as_str())).join(", ") {
                keys if keys.is_empty() => "add it with --grid".into(),
                keys => format!("use one of {keys}"),
            };
            problems.push(format!("--label {key}={text}: {key} is no axis of the grid: {remedy}"));
        }
        let pool_keys = Vec::from_iter(
            [Kind::Pool, Kind::Failover].into_iter().flat_map(table::of_kind).map(|it| it.key),
        );
        for name in &self.figures {
            if manifest.shard != Shard::WHOLE {
                problems.push(format!(
                    "--map {name}: a shard has only some of the runs: give --map to sim merge"
                ));
            } else if manifest.grid.len() < 2 {
                problems.push(format!(
                    "--map {name}: the grid has one point: add a --grid with several values"
                ));
            } else if !name.contains('.') && !pool_keys.contains(&name.as_str()) {
                problems.push(format!(
                    "--map {name}: there is no such figure: {}",
                    choices(name, &pool_keys)
                ));
            }
        }
        problems
    }
}

/// Advice for a name that is none of `known`.
fn choices(name: &str, known: &[&str]) -> String {
    let nearest = known.iter().min_by_key(|it| strsim::levenshtein(name, it));
    match nearest.filter(|it| strsim::levenshtein(name, it) <= 2) {
        Some(nearest) => format!("did you mean {nearest}?"),
        None => format!("use a name from the column `figure` of table.csv: {}", known.join(", ")),
    }
}

/// One figure at every point.
pub(super) struct Map {
    pub(super) name: String,
    /// `None`: that point does not have it.
    cells: Vec<Option<Figure>>,
    /// The figures that the first point has, as advice.
    others: Vec<String>,
}

impl Map {
    /// One for each different figure.
    pub(super) fn all(Drawing { figures, .. }: &Drawing) -> Vec<Self> {
        let new = figures.iter().enumerate().filter(|(at, it)| !figures[..*at].contains(it));
        new.map(|(_, name)| Self { name: name.clone(), cells: Vec::new(), others: Vec::new() })
            .collect()
    }

    /// The map of a figure that has been collected already. `None`: that point does not have it.
    pub(super) fn of(name: &Name, points: &[Option<&Figure>]) -> Self {
        let cells = points.iter().map(|it| it.cloned()).collect();
        Self { name: name.to_string(), cells, others: Vec::new() }
    }

    /// Its unit, and whether more of it is better; `None`: no point has it.
    fn kind(&self) -> Option<(Unit, bool)> {
        self.cells.iter().flatten().next().map(|it| (it.unit, it.name.metric.is(MORE)))
    }

    /// Adds the next point.
    pub(super) fn add(&mut self, all: &[Series]) {
        if self.cells.is_empty() {
            let listed = all.iter().filter(|it| it.name.metric.kind != Kind::Moment);
            self.others = listed.map(|it| it.name.to_string()).collect();
        }
        self.cells.push(all.iter().find(|it| it.name.to_string() == self.name).map(Figure::of));
    }

    /// `Some` if no point has the figure.
    pub(super) fn problem(&self) -> Option<String> {
        let advice = choices(&self.name, &Vec::from_iter(self.others.iter().map(String::as_str)));
        self.kind().is_none().then(|| {
            format!(
                "--map {}: no run has this figure: {advice}. The results are kept, so drawing another figure takes no time",
                self.name
            )
        })
    }

    pub(super) fn title(&self) -> String {
        let title = TITLES.iter().find(|(key, _)| *key == self.name);
        title.map_or_else(|| self.name.clone(), |(key, title)| format!("{title} ({key})"))
    }

    /// Row by row: the colour, the worst value, and the median if that is another.
    pub(super) fn heat(&self) -> Vec<(Shade, [String; 2])> {
        let (unit, more_is_better) = self.kind().unwrap_or((Unit::Count, false));
        let values = || self.cells.iter().flatten().filter_map(Figure::worst_value);
        let (least, most) = (values().fold(f64::INFINITY, f64::min), values().fold(0.0, f64::max));
        let shade = |value: f64| {
            // The root keeps small differences visible beside one very bad cell.
            let graded = |distance: f64| {
                Shade::Graded(libm::sqrt(distance / (most - least).max(f64::MIN_POSITIVE)))
            };
            match more_is_better {
                true if unit == Unit::Percent && value >= 100.0 => Shade::Perfect,
                true => graded(most - value),
                false if unit == Unit::Count && value <= 0.0 => Shade::Perfect,
                false => graded(value - least),
            }
        };
        let cell = |cell: &Option<Figure>| {
            let Some(cell) = cell else {
                return (Shade::Absent, ["-".into(), String::new()]);
            };
            let texts = [cell.worst_value(), cell.quantiles.median].map(|it| self.words(it));
            let median =
                if texts[0] == texts[1] { String::new() } else { format!("median {}", texts[1]) };
            let known = cell.worst_value().filter(|_| !cell.is_lower_bound);
            (known.map_or(Shade::Never, shade), [self.worst_words(cell), median])
        };
        self.cells.iter().map(cell).collect()
    }

    fn worst_words(&self, cell: &Figure) -> String {
        let sign = if cell.is_lower_bound && cell.worst_value().is_some() { "≥ " } else { "" };
        format!("{sign}{}", self.words(cell.worst_value()))
    }

    fn words(&self, value: Option<f64>) -> String {
        let unit = self.kind().map_or(Unit::Count, |it| it.0);
        value.map_or_else(
            || "never".into(),
            |it| {
                // Eager gossip takes a few milliseconds, which two decimals would show as zero.
                let is_short = unit == Unit::Seconds && it > 0.0 && it < 0.1;
                thousands(it, if is_short { 3 } else { unit.decimals() }) + unit.suffix()
            },
        )
    }

    /// Its part of `table.md`: the worst values, and the worst cell for each value of the first axis if that groups the rows.
    pub(super) fn markdown(&self, axes: &Grid, seeds: usize) -> String {
        let Some((across, down)) = axes.0.split_last() else { return String::new() };
        let heads = down.iter().map(|it| it.key.clone()).chain(across.values.iter().cloned());
        let mut table = vec![Vec::from_iter(heads)];
        for (row, cells) in self.heat().chunks(across.values.len()).enumerate() {
            let labels =
                axes.point(row * cells.len()).0.into_iter().take(down.len()).map(|it| it.1);
            table.push(labels.chain(cells.iter().map(|it| it.1[0].clone())).collect());
        }
        let is_partial = self.cells.iter().flatten().any(|it| it.quantiles.seeds < seeds);
        let (title, mut seeds) = (self.title(), counted(seeds, "seed"));
        if is_partial {
            seeds = format!("those of the {seeds} that have this figure");
        }
        let mut text = format!(
            "\n{title}: the worst of {seeds}. Across: {}.\n\n{}\n",
            across.key,
            aligned(&table)
        );
        let group =
            if down.len() > 1 { self.cells.len() / down[0].values.len() } else { self.cells.len() };
        for first in (0..self.cells.len()).step_by(group) {
            if let Some((index, cell)) = self.worst(first..first + group) {
                let place =
                    axes.point(index).0.into_iter().map(|(key, value)| format!("{key}: {value}"));
                text += &format!(
                    "- Worst: {} ({})\n",
                    self.worst_words(cell),
                    Vec::from_iter(place).join("; ")
                );
            }
        }
        text
    }

    /// The first of the worst cells among these points.
    fn worst(&self, points: std::ops::Range<usize>) -> Option<(usize, &Figure)> {
        let sign = if self.kind()?.1 { -1.0 } else { 1.0 };
        let badness = |cell: &Figure| {
            cell.worst_value().map_or((true, f64::INFINITY), |it| (cell.is_lower_bound, sign * it))
        };
        let cells = points.filter_map(|index| Some((index, self.cells[index].as_ref()?)));
        cells.reduce(|worst, it| if badness(it.1) > badness(worst.1) { it } else { worst })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(key: &str, points: &[&[Option<f64>]]) -> Map {
        let mut map =
            Map::all(&Drawing { figures: vec![key.into()], labels: Vec::new() }).remove(0);
        for samples in points {
            let name = Name::parse(key).unwrap();
            let series = [Series { name, samples: samples.to_vec(), is_lower_bound: false }];
            map.add(if samples.is_empty() { &[] } else { &series });
        }
        map
    }

    #[test]
    fn a_cell_shows_its_worst_seed_and_never_is_worse_than_any_time() {
        let points: [&[_]; 4] = [&[Some(1.0)], &[Some(1.0), Some(5.0)], &[Some(1.0), None], &[]];
        let map = map("split_merged", &points);
        let (shades, texts): (Vec<_>, Vec<_>) = map.heat().into_iter().unzip();
        assert_eq!(shades, [Shade::Graded(0.0), Shade::Graded(1.0), Shade::Never, Shade::Absent]);
        assert_eq!(texts[1], ["5.00 s", "median 1.00 s"]);
        assert_eq!(map.worst(0..4).map(|it| it.0), Some(2));
    }

    #[test]
    fn an_outage_that_did_not_end_is_worse_than_a_longer_one_that_did() {
        let mut map = map("without_leader", &[&[Some(30.0)], &[Some(5.0)]]);
        map.cells[1].as_mut().unwrap().is_lower_bound = true;
        assert_eq!(map.heat()[1], (Shade::Never, ["≥ 5.00 s".into(), String::new()]));
        assert_eq!(map.worst(0..2).map(|it| it.0), Some(1));
    }

    #[test]
    fn seeds_without_the_figure_are_not_counted_as_compared() {
        let axes = Grid(vec!["nodes=4,8".parse().unwrap()]);
        let map = map("split_merged", &[&[Some(1.0); 2], &[Some(2.0); 2]]);
        assert!(map.markdown(&axes, 2).contains("the worst of 2 seeds."));
        assert!(map.markdown(&axes, 4).contains("those of the 4 seeds that have this figure."));
    }

    #[test]
    fn the_worst_share_of_replies_is_the_lowest() {
        let map = map("query_acks", &[&[Some(100.0)], &[Some(100.0), Some(40.0)]]);
        assert_eq!(map.heat()[0].0, Shade::Perfect);
        assert_eq!(map.heat()[1].1[0], "40.0 %");
        assert_eq!(map.worst(0..2).map(|it| it.0), Some(1));
    }
}
