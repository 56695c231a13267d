//! Where the values of a grid's axis lie across a chart, and which points of the grid make up each line.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::count;
use uwasa_sim_report::plot::Axis;

use super::boundary::magnitude;
use super::grid::{self, Grid};

/// A chart has no more colours than this.
const LINES_MAX: usize = 6;

/// The horizontal axis of a chart.
pub(super) struct Across {
    pub(super) axis: Axis,
    /// From left to right: the position of each value in the grid's axis, and its place on the chart's.
    places: Vec<(usize, f64)>,
}

impl Across {
    /// Quantities lie at their sizes. Other values lie at equal distances, in the order in which they were given.
    pub(super) fn new(axis: &grid::Axis) -> Self {
        Self::numeric(axis).unwrap_or_else(|| Self {
            axis: Axis::named(&axis.key, &axis.values),
            places: (0..axis.values.len()).map(|at| (at, count(at) + 0.5)).collect(),
        })
    }

    /// `None` unless the values are different quantities.
    fn numeric(axis: &grid::Axis) -> Option<Self> {
        let sizes = axis.values.iter().enumerate().map(|(at, it)| Some((at, magnitude(it)?)));
        let mut places: Vec<_> = sizes.collect::<Option<_>>()?;
        places.order_by(|a, b| a.1.total_cmp(&b.1));
        let ticks = places.iter().map(|(at, size)| (*size, axis.values[*at].clone())).collect();
        let is_distinct = places.len() > 1 && places.windows(2).all(|it| it[0].1 < it[1].1);
        is_distinct.then(|| Self { axis: Axis::through(&axis.key, ticks), places })
    }

    /// From left to right: the place and the item of each value that has one. `items` is in the order of the grid's axis.
    pub(super) fn placed<T>(&self, items: impl IntoIterator<Item = Option<T>>) -> Vec<(f64, T)> {
        let mut items = Vec::from_iter(items);
        self.places.iter().filter_map(|(at, x)| Some((*x, items[*at].take()?))).collect()
    }
}

/// A grid of two axes as lines: a numeric axis runs across, and each value of the other has a line.
pub(super) struct Lines {
    pub(super) across: Across,
    /// The name of each line, and the indexes of its points in the grid.
    pub(super) lines: Vec<(String, Vec<usize>)>,
}

impl Lines {
    /// The first axis runs across if it can. `None`: the grid needs a heat map.
    pub(super) fn of(grid: &Grid) -> Option<Self> {
        let [first, second] = &grid.0[..] else { return None };
        let stride = second.values.len();
        [(first, second, [stride, 1]), (second, first, [1, stride])].into_iter().find_map(
            |(across, other, [across_step, other_step])| {
                let line = |(line, value): (usize, &String)| {
                    let points =
                        (0..across.values.len()).map(|at| at * across_step + line * other_step);
                    (format!("{} = {value}", other.key), points.collect())
                };
                let across = Across::numeric(across).filter(|_| other.values.len() <= LINES_MAX)?;
                Some(Self { across, lines: other.values.iter().enumerate().map(line).collect() })
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(axes: &[&str]) -> Option<Vec<(String, Vec<usize>)>> {
        Lines::of(&Grid(axes.iter().map(|it| it.parse().unwrap()).collect())).map(|it| it.lines)
    }

    #[test]
    fn quantities_lie_at_their_sizes_however_they_were_given() {
        let placed =
            |axis: &str| Across::new(&axis.parse().unwrap()).placed([Some('a'), None, Some('c')]);
        assert_eq!(placed("t=2s,1m,500ms"), [(0.5, 'c'), (2.0, 'a')]);
        assert_eq!(placed("t=wan,lan,local"), [(0.5, 'a'), (2.5, 'c')]);
        assert_eq!(placed("t=1s,1000ms,2s"), [(0.5, 'a'), (2.5, 'c')]);
    }

    #[test]
    fn the_first_numeric_axis_runs_across() {
        let named =
            |all: [(&str, [usize; 3]); 2]| Some(all.map(|it| (it.0.into(), it.1.into())).into());
        let by_loss = named([("loss = 0", [0, 2, 4]), ("loss = 0.1", [1, 3, 5])]);
        assert_eq!(lines(&["n=4,8,16", "loss=0,0.1"]), by_loss);
        let by_rules = named([("rules = a", [0, 1, 2]), ("rules = b", [3, 4, 5])]);
        assert_eq!(lines(&["rules=a,b", "n=4,8,16"]), by_rules);
        assert_eq!(lines(&["n=4,8", "loss=1,2,3,4,5,6,7"]).map(|it| it.len()), Some(2));
        assert_eq!(lines(&["rules=a,b", "preset=c,d"]), None);
        assert_eq!(lines(&["n=4,8", "m=1,2", "k=1,2"]), None);
    }
}
