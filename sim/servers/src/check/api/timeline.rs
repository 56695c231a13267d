//! The result of the search: for each period between two events, the states that the namespace can have had.

use std::rc::Rc;

use uwasa_sim_engine::fact::api::Row;
use uwasa_sim_scenario::Nanos;

#[derive(Default)]
pub(super) struct Period {
    pub(super) from: Nanos,
    pub(super) to: Nanos,
    /// Positions in [`Timeline::states`].
    pub(super) states: Vec<usize>,
    /// What can have changed in it.
    pub(super) changes: u8,
    /// Why its states are not known, if they are not.
    pub(super) gap: Option<&'static str>,
}

#[derive(Default)]
pub(super) struct Timeline {
    pub(super) states: Vec<Rc<[Row]>>,
    pub(super) periods: Vec<Period>,
}

impl Timeline {
    pub(super) fn between(&self, from: Nanos, to: Nanos) -> &[Period] {
        let periods = &self.periods[self.periods.partition_point(|it| it.to < from)..];
        &periods[..periods.partition_point(|it| it.from <= to)]
    }

    pub(super) fn is_known(&self, from: Nanos, to: Nanos) -> bool {
        self.between(from, to).iter().all(|it| it.gap.is_none())
    }

    /// The states between two times, the latest first.
    pub(super) fn states(&self, from: Nanos, to: Nanos) -> impl Iterator<Item = &[Row]> {
        let all = self.between(from, to).iter().rev().flat_map(|period| &period.states);
        let mut last = None;
        all.filter(move |state| last.replace(**state) != Some(**state))
            .map(|state| &*self.states[*state])
    }

    /// Whether a state between these times can have had a property.
    pub(super) fn admits(&self, from: Nanos, to: Nanos, has: impl FnMut(&[Row]) -> bool) -> bool {
        self.states(from, to).any(has) || !self.is_known(from, to)
    }
}
