//! The last complete interval, for programs that show it in a form of their own.

use uwasa_core::collections::Order as _;

use super::dump::complete;
use super::store::{INTERVAL, Kind, Store};

/// What a metric came to in ten seconds.
#[derive(Clone, PartialEq, Debug)]
pub struct Figure {
    /// What it is.
    pub kind: Kind,
    /// Its name, without the program's.
    pub name: String,
    /// How many values there were.
    pub count: u64,
    /// Their sum.
    pub sum: f64,
    /// The smallest.
    pub min: f64,
    /// The largest.
    pub max: f64,
    /// Their mean.
    pub mean: f64,
    /// Their standard deviation.
    pub deviation: f64,
    /// The last one: a gauge's.
    pub last: f64,
}

/// Seconds since 1970 at which the interval began, and its figures by name.
pub(super) fn last(store: &Store) -> (i64, Vec<Figure>) {
    let (state, current) = complete(store);
    let start = current - INTERVAL;
    let values = state
        .intervals
        .iter()
        .filter(|interval| interval.start == start)
        .flat_map(|interval| &interval.values);
    let mut figures: Vec<Figure> = values
        .filter_map(|(&id, value)| {
            let series = state.series.get(id)?;
            Some(Figure {
                kind: series.kind,
                name: series.name.to_string(),
                count: value.count,
                sum: value.sum,
                min: value.min,
                max: value.max,
                mean: value.mean(),
                deviation: value.deviation(),
                last: value.last,
            })
        })
        .collect();
    figures.order_by(|a, b| a.name.cmp(&b.name));
    (start, figures)
}
