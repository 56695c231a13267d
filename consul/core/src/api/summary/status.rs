//! The status of checks, instances and nodes, with maintenance apart from failure.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::{Value, json};
use uwasa_core::collections::Order as _;

use super::some;
use crate::entry::{CRITICAL, Check, PASSING, WARNING};
use crate::store::{CheckRow, ServiceRow, Store};

/// Most characters of a check's output or notes.
const TEXT_MAX: usize = 4_096;

/// In the order in which people want to see them last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Status {
    Passing,
    Maintenance,
    Warning,
    Critical,
}

impl Status {
    pub(super) const ALL: [Self; 4] =
        [Self::Passing, Self::Maintenance, Self::Warning, Self::Critical];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Passing => PASSING,
            Self::Maintenance => "maintenance",
            Self::Warning => WARNING,
            Self::Critical => CRITICAL,
        }
    }

    pub(super) fn of(check: &Check) -> Self {
        match &*check.status {
            PASSING => Self::Passing,
            WARNING => Self::Warning,
            _ if check.id == "_node_maintenance"
                || check.id.starts_with("_service_maintenance:") =>
            {
                Self::Maintenance
            }
            _ => Self::Critical,
        }
    }

    /// Maintenance hides failures, because they are expected then.
    fn and(self, other: Self) -> Self {
        if [self, other].contains(&Self::Maintenance) { Self::Maintenance } else { self.max(other) }
    }
}

/// How many rows have each status.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts([usize; 4]);

impl Counts {
    pub(super) fn add(&mut self, status: Status) {
        self.0[status as usize] += 1;
    }

    pub(super) fn worst(self) -> Status {
        Status::ALL
            .into_iter()
            .rfind(|status| self.0[*status as usize] > 0)
            .unwrap_or(Status::Passing)
    }

    /// The share that passes, in millionths.
    pub(super) fn passing_share(self) -> u64 {
        let counts = self.0.map(|count| count as u64);
        counts[Status::Passing as usize] * 1_000_000 / counts.iter().sum::<u64>().max(1)
    }

    /// Passing means all of them; any other status, at least one.
    pub(super) fn has(self, status: Status) -> bool {
        self.worst() == status || (status != Status::Passing && self.0[status as usize] > 0)
    }

    pub(super) fn json(self) -> Value {
        Status::ALL.into_iter().zip(self.0).map(|(status, count)| (status.name(), count)).collect()
    }
}

impl FromIterator<Status> for Counts {
    fn from_iter<I: IntoIterator<Item = Status>>(all: I) -> Self {
        let mut counts = Self::default();
        all.into_iter().for_each(|status| counts.add(status));
        counts
    }
}

/// The instances and nodes with checks that do not pass, by folded node name and service id.
pub(super) struct Statuses<'a>(BTreeMap<(&'a str, &'a str), Status>);

impl<'a> Statuses<'a> {
    pub(super) fn new(store: &'a Store) -> Self {
        let mut found = BTreeMap::new();
        for row in store.checks().all().filter(|row| row.check.status != PASSING) {
            let known =
                found.entry((&*row.node, &*row.check.service_id)).or_insert(Status::Passing);
            *known = known.and(Status::of(&row.check));
        }
        Self(found)
    }

    fn get(&self, node: &str, service_id: &str) -> Status {
        self.0.get(&(node, service_id)).copied().unwrap_or(Status::Passing)
    }

    /// By the node's own checks. Its name must be folded.
    pub(super) fn of_node(&self, node: &str) -> Status {
        self.get(node, "")
    }

    pub(super) fn of_instance(&self, row: &ServiceRow) -> Status {
        self.of_node(&row.node).and(self.get(&row.node, &row.service.id))
    }
}

pub(super) fn check_shape(check: &Check) -> Value {
    let cut = |text: &str| text.chars().take(TEXT_MAX).collect::<String>();
    json!({
        "ID": check.id, "Name": check.name, "Status": Status::of(check).name(), "Output": cut(&check.output),
        "Notes": cut(&check.notes),
    })
}

/// At most so many checks, the worst first. Maintenance leads, so that it is never among those left out.
pub(super) fn checks<'a>(rows: impl Iterator<Item = &'a CheckRow>, most: usize) -> Value {
    let mut all: Vec<&Check> = rows.map(|row| &row.check).collect();
    all.order_by_key(|check| {
        Reverse((Status::of(check) == Status::Maintenance, Status::of(check)))
    });
    let mut shown = some(all.iter().take(most).map(|check| check_shape(check)), most);
    shown["Total"] = all.len().into();
    shown
}
