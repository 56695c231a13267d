//! The order in which the operations on a key can have taken place, one after the other; or two of them that have none.
//!
//! Each answer names the place in the log of the write that was made or read. So the order is that of the log, and it counts
//! if nobody began after another one had ended and saw or made something earlier.

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_sim_engine::results::metrics::servers::{Act, End, Operation};

/// Two operations that contradict each other, by their number in the list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Conflict {
    /// The second began after the first had ended, and made or saw an earlier write.
    Backwards(usize, usize),
    /// The second was to write only if nothing had come between, and the first had.
    Between(usize, usize),
    /// Both name the same place in the log, with different values.
    Twice(usize, usize),
}

impl Conflict {
    /// Both of them.
    pub(super) const fn both(self) -> [usize; 2] {
        let (Self::Backwards(one, other) | Self::Between(one, other) | Self::Twice(one, other)) =
            self;
        [one, other]
    }
}

/// Whether an answer has to fit into the order. `strict`: that of a stale read too.
const fn is_held(it: &Operation, strict: bool) -> bool {
    matches!(it.end, End::Done)
        && match it.act {
            Act::Put | Act::Swap | Act::Read => true,
            Act::ReadStale => strict,
            Act::Lock => false,
        }
}

/// The place of each operation in the order, from 1 on. Those that changed nothing and promise nothing have none.
pub(super) fn places(operations: &[Operation], strict: bool) -> Vec<Option<usize>> {
    // Who wrote without getting an answer is part of it too.
    let counts = |it: &Operation| is_held(it, strict) || (it.writes() && it.place > 0);
    let mut order: Vec<usize> =
        (0..operations.len()).filter(|index| counts(&operations[*index])).collect();
    order.order_by_key(|index| {
        let it = &operations[*index];
        (it.place, !it.writes(), it.began, *index)
    });
    let mut places = vec![None; operations.len()];
    for (place, index) in (1..).zip(order) {
        places[index] = Some(place);
    }
    places
}

/// The first two operations that have no order; `None`: all have one.
pub(super) fn conflict(operations: &[Operation], strict: bool) -> Option<Conflict> {
    let mut held: Vec<usize> =
        (0..operations.len()).filter(|index| is_held(&operations[*index], strict)).collect();
    held.order_by_key(|index| operations[*index].ended);
    let at = |index: usize| &operations[index];
    // For each answer the one with the latest write so far.
    let mut latest: Vec<usize> = Vec::with_capacity(held.len());
    for &index in &held {
        let best = latest.last().copied().filter(|best| at(*best).place >= at(index).place);
        latest.push(best.unwrap_or(index));
    }
    let backwards = held.iter().find_map(|&index| {
        let it = at(index);
        let before = held.partition_point(|other| at(*other).ended < it.began);
        let known = latest[before.checked_sub(1)?];
        let is_late = it.place < at(known).place || (it.writes() && it.place == at(known).place);
        is_late.then_some(Conflict::Backwards(known, index))
    });
    let between = || {
        let swaps = held.iter().copied().filter(|index| at(*index).act == Act::Swap);
        let mut all: Vec<(u64, usize)> =
            held.iter().map(|index| (at(*index).place, *index)).collect();
        all.order();
        swaps.into_iter().find_map(|swap| {
            let next = all.partition_point(|(place, _)| *place <= at(swap).after);
            let (place, other) = *all.get(next)?;
            (place < at(swap).place).then_some(Conflict::Between(other, swap))
        })
    };
    let twice = || {
        let mut values = BTreeMap::new();
        held.iter().find_map(|&index| {
            let first = *values.entry(at(index).place).or_insert(index);
            (at(first).value != at(index).value).then_some(Conflict::Twice(first, index))
        })
    };
    backwards.or_else(between).or_else(twice)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From when to when, the place, what was done, and after which write.
    fn operations(all: &[(u64, u64, u64, Act, u64)]) -> Vec<Operation> {
        let one = |(began, ended, place, act, after): (u64, u64, u64, Act, u64)| {
            let row = (0, 0, began, ended, act, End::Done, place, place, after);
            Operation::from(row)
        };
        all.iter().copied().map(one).collect()
    }

    #[test]
    fn the_order_is_that_of_the_log_and_reads_follow_their_write() {
        let all = operations(&[
            (1, 9, 5, Act::Put, 0),
            (2, 10, 4, Act::Put, 0),
            (3, 11, 4, Act::Read, 0),
            (3, 12, 4, Act::ReadStale, 0),
        ]);
        assert_eq!(places(&all, false), [Some(3), Some(1), Some(2), None]);
        assert_eq!(conflict(&all, false), None);
    }

    #[test]
    fn two_operations_without_an_order_are_found() {
        let old = [(1, 2, 4, Act::Put, 0), (3, 4, 5, Act::Put, 0), (5, 6, 4, Act::Read, 0)];
        assert_eq!(conflict(&operations(&old), false), Some(Conflict::Backwards(1, 2)));
        let stale = [(1, 2, 5, Act::Put, 0), (5, 6, 4, Act::ReadStale, 0)];
        assert_eq!(conflict(&operations(&stale), false), None, "nobody has promised more");
        assert_eq!(conflict(&operations(&stale), true), Some(Conflict::Backwards(0, 1)));
        let swap = [(1, 2, 4, Act::Put, 0), (1, 3, 5, Act::Put, 0), (1, 4, 6, Act::Swap, 4)];
        assert_eq!(conflict(&operations(&swap), false), Some(Conflict::Between(1, 2)));
        let right = [(1, 2, 4, Act::Put, 0), (1, 4, 6, Act::Swap, 4), (1, 5, 6, Act::Read, 0)];
        assert_eq!(conflict(&operations(&right), false), None);
    }
}
