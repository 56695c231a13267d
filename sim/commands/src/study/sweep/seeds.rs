//! `seeds.csv` of a report: a line for each seed, and a column for each figure, under the name that a sweep gives it.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_sim_base::csv;
use uwasa_sim_engine::results::statistic::Sample;
use uwasa_sim_scenario::Caveat;
use uwasa_sim_scenario::figures::{ANY, Kind, MORE, Name, Subject, Unit};
use uwasa_sim_summary::Summary;

use super::{Collector, Series};

/// If the events or the queries of a run have more names than this, they share their columns under the name `*`.
const NAMES_MAX: usize = 50;

pub(crate) fn seeds_csv(summary: &Summary<'_>) -> String {
    let (mut headings, mut columns) = (vec!["seed".to_owned()], BTreeMap::new());
    let mut lines = Vec::new();
    for (result, mut run) in summary.root().results.iter().zip(summary.samples()) {
        fold_names(&mut run);
        let mut all = Collector::default();
        all.add_run(&run);
        let mut cells = vec![result.seed.to_string()];
        for series in all.series.iter().filter(|it| it.name.metric.kind != Kind::Moment) {
            let column = *columns.entry(heading(series)).or_insert_with_key(|heading| {
                headings.push(csv::text(heading));
                headings.len() - 1
            });
            cells.resize(headings.len(), String::new());
            cells[column] = worst(series);
        }
        lines.push(cells);
    }
    let pools = summary.datacenters.iter().chain(&summary.wan);
    let caveats = Vec::from_iter(pools.flat_map(|it| &it.outcome.caveats));
    let (heading, caution) = match caveats[..] {
        [] => Default::default(),
        _ => (format!(",{}", Caveat::COLUMN), format!(",{}", Caveat::cell(caveats))),
    };
    let mut file = headings.join(",") + &heading + "\n";
    for mut cells in lines {
        cells.resize(headings.len(), String::new());
        file += &(cells.join(",") + &caution + "\n");
    }
    file
}

fn fold_names(run: &mut [(Name, Sample)]) {
    for (kind, any) in
        [(Kind::Event, Subject::Event(ANY.into())), (Kind::Query, Subject::Query(ANY.into()))]
    {
        let names =
            Vec::from_iter(run.iter_mut().map(|it| &mut it.0).filter(|it| it.metric.kind == kind));
        let mut distinct = BTreeSet::new();
        if names.iter().filter(|it| distinct.insert(it.subject.words().1)).nth(NAMES_MAX).is_some()
        {
            names.into_iter().for_each(|it| it.subject = any.clone());
        }
    }
}

fn heading(Series { name, .. }: &Series) -> String {
    let unit = name.metric.unit;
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
    if series.name.metric.unit == Unit::Seconds && series.samples.contains(&None) {
        return "never".into();
    }
    let worse = if series.name.metric.is(MORE) { f64::min } else { f64::max };
    series.samples.iter().flatten().copied().reduce(worse).map(csv::number).unwrap_or_default()
}
