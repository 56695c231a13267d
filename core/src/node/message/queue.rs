//! The messages that wait for one member.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::wire::frames::{LONG, SHORT, cost};

/// An empty lane keeps room for this many messages.
const KEPT: usize = 16;

#[derive(Debug)]
pub(super) struct Item {
    /// Messages are numbered in the order in which the node accepts them.
    pub(super) number: u64,
    pub(super) payload: Bytes,
}

/// The short or the long messages, oldest first.
#[derive(Debug, Default)]
pub(super) struct Lane {
    items: VecDeque<Item>,
    cost: u64,
}

impl Lane {
    pub(super) const fn items(&self) -> &VecDeque<Item> {
        &self.items
    }

    /// The cost of all its messages.
    pub(super) const fn cost(&self) -> u64 {
        self.cost
    }

    pub(super) fn push(&mut self, item: Item) {
        self.cost += cost(item.payload.len());
        self.items.push_back(item);
    }

    pub(super) fn pop(&mut self) -> Option<Item> {
        let item = self.items.pop_front()?;
        self.cost -= cost(item.payload.len());
        if self.items.is_empty() {
            self.items.shrink_to(KEPT);
        }
        Some(item)
    }

    fn pop_below(&mut self, number: u64) -> impl Iterator<Item = Item> {
        core::iter::repeat_n((), self.len_below(number)).filter_map(|()| self.pop())
    }

    fn len_below(&self, number: u64) -> usize {
        self.items.partition_point(|it| it.number < number)
    }
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// A message stays here until its receiver has taken it.
    pub(super) lanes: [Lane; 2],
    /// Short messages that no connection can carry.
    pub(super) datagrams: Lane,
}

impl Queue {
    pub(super) fn needs_connection(&self) -> bool {
        self.lanes.iter().any(|it| !it.items.is_empty())
    }

    /// How many messages have a number below this one.
    pub(super) fn len_below(&self, number: u64) -> usize {
        self.lanes.iter().chain([&self.datagrams]).map(|it| it.len_below(number)).sum()
    }

    /// Lets the short messages below this number go in datagrams.
    pub(super) fn fall_back_to_datagrams(&mut self, below: u64) {
        self.lanes[SHORT].pop_below(below).for_each(|it| self.datagrams.push(it));
    }

    /// Drops the messages below this number that wait for a connection, and returns how many they were.
    pub(super) fn give_up(&mut self, below: u64) -> usize {
        self.lanes[SHORT].pop_below(below).count() + self.lanes[LONG].pop_below(below).count()
    }
}
