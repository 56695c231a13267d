//! Says in a few words where in a grid something holds.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{counted, seconds};
use uwasa_sim_scenario::{parse_duration, parse_size};

use super::grid::{Axis, Grid};

/// The most values of an axis that are named one by one.
const NAMED: usize = 6;

/// The size of a value that is a number, a duration, an amount of bytes, a share of hosts or a rate of churn.
pub(crate) fn magnitude(value: &str) -> Option<f64> {
    let value = value.trim_matches(['"', '\'']);
    let number = value.parse::<f64>().ok().filter(|it| it.is_finite());
    let time = || parse_duration(value).ok().map(seconds);
    let size = || parse_size(value).ok().map(|bytes| bytes as f64);
    number.or_else(time).or_else(size).or_else(|| hosts(value))
}

/// The size of `10%`, `2 of eu` or `10%/m`.
fn hosts(value: &str) -> Option<f64> {
    if let Some((amount, period)) = value.split_once('/') {
        let period = parse_duration(period).or_else(|_| parse_duration(&format!("1{period}")));
        return Some(hosts(amount)? / seconds(period.ok().filter(|it| *it > 0)?));
    }
    let amount = value.split_once(" of ").map_or(value, |it| it.0).trim();
    let (number, whole) = amount.strip_suffix('%').map_or((amount, 1.0), |it| (it, 100.0));
    number.trim().parse::<f64>().ok().filter(|it| it.is_finite()).map(|it| it / whole)
}

/// The positions of the values from the smallest to the largest; `None` if one of them is no quantity.
fn ascending(axis: &Axis) -> Option<Vec<usize>> {
    let sizes: Vec<f64> = axis.values.iter().map(|it| magnitude(it)).collect::<Option<_>>()?;
    let mut order = Vec::from_iter(0..sizes.len());
    order.order_by(|a, b| sizes[*a].total_cmp(&sizes[*b]));
    Some(order)
}

/// The position on each axis of the point with this index.
fn coordinates(axes: &Grid, mut index: usize) -> Vec<usize> {
    let mut all = vec![0; axes.0.len()];
    for (position, axis) in all.iter_mut().zip(&axes.0).rev() {
        (*position, index) = (index % axis.values.len(), index / axis.values.len());
    }
    all
}

/// The end of a sentence such as "The expectations hold …". `holds` has an entry for each point.
pub(super) fn place(axes: &Grid, holds: &[bool]) -> String {
    let (held, all) = (holds.iter().filter(|it| **it).count(), counted(holds.len(), "point"));
    if held == holds.len() {
        return format!("at all {all}");
    }
    if held == 0 {
        return format!("at none of the {all}");
    }
    if let Some(ranges) = ranges(axes, holds, true) {
        let [(axis, inside)] = &ranges[..] else { return format!("only {}", both(&ranges)) };
        let outside = Vec::from_iter(inside.iter().map(|it| !it));
        return format!("{}, but not {}", with(axis, inside), values(axis, &outside));
    }
    if let Some(ranges) = ranges(axes, holds, false) {
        return format!("except {}", both(&ranges));
    }
    let mut text = format!("at {held} of {all}");
    for (wanted, words) in [(true, "always"), (false, "never")] {
        let uniform = axes.0.iter().enumerate().find_map(|(at, axis)| {
            let mut is_uniform = vec![true; axis.values.len()];
            for (index, _) in holds.iter().enumerate().filter(|(_, it)| **it != wanted) {
                is_uniform[coordinates(axes, index)[at]] = false;
            }
            is_uniform.contains(&true).then(|| with(axis, &is_uniform))
        });
        text.extend(uniform.map(|it| format!(", {words} {it}")));
    }
    text
}

/// If the points with the verdict `wanted` are all combinations of some values: those values, for each axis that matters.
fn ranges<'a>(axes: &'a Grid, holds: &[bool], wanted: bool) -> Option<Vec<(&'a Axis, Vec<bool>)>> {
    let mut ranges = Vec::from_iter(axes.0.iter().map(|it| (it, vec![false; it.values.len()])));
    let mut points = 0;
    for (index, _) in holds.iter().enumerate().filter(|(_, it)| **it == wanted) {
        ranges.iter_mut().zip(coordinates(axes, index)).for_each(|(it, at)| it.1[at] = true);
        points += 1;
    }
    let sizes = ranges.iter().map(|(_, inside)| inside.iter().filter(|it| **it).count());
    let is_box = sizes.product::<usize>() == points;
    ranges.retain(|(_, inside)| inside.contains(&false));
    is_box.then_some(ranges)
}

/// A plain "and" would read as two independent conditions.
fn both(ranges: &[(&Axis, Vec<bool>)]) -> String {
    Vec::from_iter(ranges.iter().map(|(axis, inside)| with(axis, inside))).join(" together ")
}

/// `with network.loss up to 0.1`.
fn with(axis: &Axis, chosen: &[bool]) -> String {
    format!("with {} {}", axis.key, values(axis, chosen))
}

/// `up to 0.1`, `from 0.25 on`, `from 1s to 5s` or `at uwasa or serf`.
fn values(axis: &Axis, chosen: &[bool]) -> String {
    let order = ascending(axis);
    let is_ordered = order.is_some();
    let order = order.unwrap_or_else(|| (0..chosen.len()).collect());
    let ranks = Vec::from_iter((0..order.len()).filter(|rank| chosen[order[*rank]]));
    let value = |rank: &usize| axis.values[order[*rank]].as_str();
    match &ranks[..] {
        [first, .., last] if is_ordered && last - first + 1 == ranks.len() => match *first {
            0 => format!("up to {}", value(last)),
            _ if last + 1 == order.len() => format!("from {} on", value(first)),
            _ => format!("from {} to {}", value(first), value(last)),
        },
        _ if ranks.len() > NAMED => format!("at {} of its values", ranks.len()),
        _ => format!("at {}", Vec::from_iter(ranks.iter().map(value)).join(" or ")),
    }
}

/// The point at which something stops holding: the first that misses it beside one that does not, or else the first that misses it.
pub(super) fn edge(axes: &Grid, holds: &[bool]) -> Option<usize> {
    let order = |it: &Axis| ascending(it).unwrap_or_else(|| (0..it.values.len()).collect());
    let orders = Vec::from_iter(axes.0.iter().map(order));
    let is_beside_one = |index: &usize| {
        let mut stride = holds.len();
        orders.iter().zip(coordinates(axes, *index)).any(|(order, own)| {
            stride /= order.len();
            let mut pairs = order.windows(2).filter(|pair| pair.contains(&own)).flatten();
            pairs.any(|other| holds[index - own * stride + other * stride])
        })
    };
    let mut misses = (0..holds.len()).filter(|index| !holds[*index]);
    misses.clone().find(is_beside_one).or_else(|| misses.next())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `holds` has a letter for each point: `y` or `n`.
    fn said(axes: &[&str], holds: &str) -> (String, Option<usize>) {
        let axes = Grid(axes.iter().map(|it| it.parse().unwrap()).collect());
        let holds = Vec::from_iter(holds.chars().filter(|it| *it != ' ').map(|it| it == 'y'));
        (place(&axes, &holds), edge(&axes, &holds))
    }

    #[test]
    fn one_axis_is_told_in_the_order_of_its_sizes() {
        let axis = ["t=1s,600ms,300ms,4ms"];
        for (holds, words, edge) in [
            ("nnyy", "with t up to 300ms, but not from 600ms on", Some(1)),
            ("yyyn", "with t from 300ms on, but not at 4ms", Some(3)),
            ("nyyn", "with t from 300ms to 600ms, but not at 4ms or 1s", Some(0)),
            ("ynyn", "with t at 300ms or 1s, but not at 4ms or 600ms", Some(1)),
            ("yyyy", "at all 4 points", None),
            ("nnnn", "at none of the 4 points", Some(0)),
        ] {
            assert_eq!(said(&axis, holds), (words.into(), edge));
        }
    }

    #[test]
    fn names_have_no_order() {
        assert_eq!(said(&["p=lan,wan,local"], "yyn").0, "with p at lan or wan, but not at local");
    }

    #[test]
    fn several_axes_name_only_those_that_matter() {
        let axes = ["n=4,8,16", "loss=0,0.1,0.5"];
        for (holds, words) in [
            ("yyn yyn yyn", "with loss up to 0.1, but not at 0.5"),
            ("yyn yyn nnn", "only with n up to 8 together with loss up to 0.1"),
            ("yyy yyy ynn", "except with n at 16 together with loss from 0.1 on"),
            ("yyn ynn ynn", "at 4 of 9 points, always with loss at 0, never with loss at 0.5"),
        ] {
            assert_eq!(said(&axes, holds).0, words);
        }
    }
}
