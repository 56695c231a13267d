//! `seeds.csv` of a report: a line for each seed, and a column for each figure, under the name that a sweep gives it.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_sim_base::csv;
use uwasa_sim_engine::results::metric_table::Unit;
use uwasa_sim_summary::Summary;

use super::row::{PoolRow, RunRow};
use super::series::{Collector, MEMBERS_SEEN, Series, is_more_better};

/// If the events or the queries of a run have more names than this, they share their columns under the name `*`.
const NAMES_MAX: usize = 50;

pub(crate) fn seeds_csv(summary: &Summary<'_>) -> String {
    let (mut headings, mut columns) = (vec!["seed".to_owned()], BTreeMap::new());
    let mut lines = Vec::new();
    for (index, result) in summary.root().results.iter().enumerate() {
        let mut row = RunRow::of(summary.spec, summary.run(index));
        row.datacenters
            .iter_mut()
            .map(|it| &mut it.pool)
            .chain([&mut row.root])
            .for_each(fold_names);
        let mut all = Collector::default();
        all.add_run(&row);
        let mut cells = vec![result.seed.to_string()];
        for series in all.series.iter().filter(|it| !it.name.key.starts_with(MEMBERS_SEEN)) {
            let column = *columns.entry(heading(series)).or_insert_with_key(|heading| {
                headings.push(csv::text(heading));
                headings.len() - 1
            });
            cells.resize(headings.len(), String::new());
            cells[column] = worst(series);
        }
        lines.push(cells);
    }
    let mut file = headings.join(",") + "\n";
    for mut cells in lines {
        cells.resize(headings.len(), String::new());
        file += &(cells.join(",") + "\n");
    }
    file
}

fn fold_names(pool: &mut PoolRow) {
    let events = Vec::from_iter(pool.events.iter_mut().map(|it| &mut it.name));
    let queries = Vec::from_iter(pool.queries.iter_mut().map(|it| &mut it.name));
    for names in [events, queries] {
        let mut distinct = BTreeSet::new();
        if names.iter().filter(|it| distinct.insert(it.as_str())).nth(NAMES_MAX).is_some() {
            names.into_iter().for_each(|it| *it = "*".into());
        }
    }
}

fn heading(Series { name, unit, .. }: &Series) -> String {
    match unit {
        Unit::Count | Unit::Mean => name.to_string(),
        Unit::Share => format!("{name} (0 to 1)"),
        Unit::PerSecond => format!("{name} (1/s)"),
        Unit::Percent | Unit::Seconds | Unit::Duration | Unit::Latency | Unit::BytesPerSecond => {
            format!("{name} ({})", unit.symbol())
        }
    }
}

/// A seed has several samples of a figure if it has several crashes, for example.
fn worst(series: &Series) -> String {
    if series.unit == Unit::Seconds && series.samples.contains(&None) {
        return "never".into();
    }
    let worse = if is_more_better(&series.name.key) { f64::min } else { f64::max };
    series.samples.iter().flatten().copied().reduce(worse).map(csv::number).unwrap_or_default()
}
