//! Which sides of different splits are the same side. A side is known by its rank: the smallest comes first.

use uwasa_core::collections::Order as _;
use uwasa_sim_engine::results::cut_events::{CutEvent, cut_events};
use uwasa_sim_engine::results::metrics::{Progress, Side, Split};
use uwasa_sim_scenario::{Scenario, named};
use uwasa_sim_summary::PoolSummary;

use super::Reading;

/// The names by rank; empty if the sides of the splits cannot be matched.
pub(super) struct Sides(Vec<SideName>);

#[derive(Clone)]
pub(crate) struct SideName {
    /// `the 6`, or the name of a zone or of the only host.
    pub(crate) name: String,
    /// `host4 and 5 others`, which scripts read.
    pub(crate) hosts: String,
}

impl Sides {
    /// Sides are named by their hosts if those are always the same, and otherwise by their size.
    pub(super) fn of(scenario: &Scenario, splits: &[&Split]) -> Self {
        let all = Vec::from_iter(splits.iter().map(|it| ranked(it)));
        let is_like_first = |sides: &Vec<&Side>| {
            sides.iter().map(|it| &it.hosts).eq(all[0].iter().map(|it| &it.hosts))
        };
        let is_uneven = |sides: &Vec<&Side>| matches!(sides[..], [small, large] if small.hosts.len() < large.hosts.len());
        let hosts = |side: &&Side| {
            Vec::from_iter((0..scenario.members_len()).filter(|it| side.hosts.contains(*it)))
        };
        Self(if all.iter().all(is_like_first) {
            let groups = Vec::from_iter(all.iter().take(1).flatten().map(hosts));
            let name = |index| SideName {
                name: crate::split::side_name(scenario, &groups, index).0,
                hosts: crate::split::name(scenario, &groups[index], named).0,
            };
            (0..groups.len()).map(name).collect()
        } else if all.iter().all(is_uneven) {
            ["the smaller side", "the larger side"]
                .map(|it| SideName { name: it.into(), hosts: it.into() })
                .into()
        } else {
            Vec::new()
        })
    }

    /// The sides that have a reading.
    pub(super) fn read(&self, read: &dyn Fn(usize) -> Option<Reading>) -> Vec<(SideName, Reading)> {
        self.0
            .iter()
            .enumerate()
            .filter_map(|(rank, name)| Some((name.clone(), read(rank)?)))
            .collect()
    }
}

fn ranked(split: &Split) -> Vec<&Side> {
    let mut sides = Vec::from_iter(&split.sides);
    sides.order_by_key(|it| (it.hosts.len(), it.first));
    sides
}

/// What the side of this rank did in each split.
pub(super) fn progress<'a>(splits: &[&'a Split], rank: usize) -> Vec<&'a Progress> {
    splits.iter().filter_map(|it| Some(&ranked(it).get(rank).copied()?.progress)).collect()
}

/// The events that were sent during a split on its side of this rank.
pub(super) fn events<'a>(pool: &'a PoolSummary<'_>, rank: usize) -> Vec<CutEvent<'a>> {
    let mut all = Vec::new();
    for result in &pool.results {
        let splits = result.membership.splits.as_ref().map_or(&[][..], |it| &it.splits);
        all.extend(cut_events(result).into_iter().filter(|it| {
            let at = it.event.sent_at;
            let split =
                splits.iter().rfind(|it| it.at <= at && it.healed.is_none_or(|end| at < end));
            let side = split.and_then(|it| ranked(it).get(rank).copied());
            side.zip(it.sender).is_some_and(|(side, sender)| side.hosts.contains(sender))
        }));
    }
    all
}
