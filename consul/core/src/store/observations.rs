//! The health of each instance that an entry has touched, as it is after that entry. A server keeps the past of its instances from
//! these observations. They are no part of the replicated state.

use serde::{Deserialize, Serialize};
use uwasa_core::collections::Order as _;
use uwasa_core::text::start;

use super::{CheckRow, ServiceRow, Store};
use crate::entry::{CRITICAL, Check, PASSING, folded};

/// How much is kept of a check's id, and of its output or the reason for a maintenance.
const ID_BYTES_MAX: usize = 80;
const OUTPUT_BYTES_MAX: usize = 200;
/// The check that the leader fails when gossip has declared a node failed.
const NODE_CHECK: &str = "serfHealth";
/// How the notes of a maintenance begin if nobody has given a reason.
const NO_REASON: &str = "Maintenance mode is enabled for this ";

/// The health of an instance as discovery sees it, from the best to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// All its checks and those of its node pass.
    Passing,
    /// A check warns, or has a status that Consul does not define.
    Warning,
    /// A check is critical.
    Critical,
    /// It is no longer in the catalog.
    Deregistered,
}

impl Health {
    pub(crate) fn of(check: &Check) -> Self {
        match check.status.as_str() {
            PASSING => Self::Passing,
            CRITICAL => Self::Critical,
            _ => Self::Warning,
        }
    }

    /// Whether DNS offers an instance with this health.
    #[must_use]
    pub fn is_offered(self, only_passing: bool) -> bool {
        self <= if only_passing { Self::Passing } else { Self::Warning }
    }

    /// Its name in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Passing => "passing",
            Self::Warning => "warning",
            Self::Critical => "critical",
            Self::Deregistered => "deregistered",
        }
    }
}

/// The health of an instance with its reason.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Condition {
    pub(crate) health: Health,
    /// A hash of the id of the check that decides. Its output may differ with every run, and that is no change of health.
    cause: u32,
    /// The check had no output yet, so a later observation explains the condition better.
    pub(crate) lacks_output: bool,
    /// Empty for a passing instance.
    pub(crate) why: Box<str>,
}

impl Condition {
    fn without_check(health: Health, why: &str) -> Self {
        Self { health, cause: 0, lacks_output: false, why: why.into() }
    }

    fn caused_by(check: &Check, node: &str) -> Self {
        let (id, output) = (start(&check.id, ID_BYTES_MAX), check.output.trim());
        let why = match rank(check) {
            (Health::Critical, Kind::Host) => format!("host failed; see `consul why {node}`"),
            (_, Kind::Maintenance) if check.notes.starts_with(NO_REASON) => "maintenance".into(),
            (_, Kind::Maintenance) => {
                format!("maintenance: \"{}\"", start(&check.notes, OUTPUT_BYTES_MAX))
            }
            (health, _) if output.is_empty() => format!("{id} {}, without output", health.as_str()),
            (health, _) => format!("{id} {}: {}", health.as_str(), start(output, OUTPUT_BYTES_MAX)),
        };
        let cause = crc32fast::hash(check.id.as_bytes());
        Self { health: Health::of(check), cause, lacks_output: output.is_empty(), why: why.into() }
    }

    /// Whether the health is the same, and for the same cause.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        (self.health, self.cause) == (other.health, other.cause)
    }
}

/// Among checks of the same health, a later kind explains more: on a failed host, the other checks are outdated.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Ordinary,
    Maintenance,
    Host,
}

fn rank(check: &Check) -> (Health, Kind) {
    let kind = match check.id.as_str() {
        NODE_CHECK => Kind::Host,
        "_node_maintenance" => Kind::Maintenance,
        id if id.starts_with("_service_maintenance:") => Kind::Maintenance,
        _ => Kind::Ordinary,
    };
    (Health::of(check), kind)
}

/// The check that decides the health of an instance, unless all of them pass.
fn deciding<'a>(checks: impl Iterator<Item = &'a CheckRow>) -> Option<&'a CheckRow> {
    checks.filter(|row| row.check.status != PASSING).max_by_key(|row| rank(&row.check))
}

/// What the log may say about the reason of a [`Condition`]. More callers can read the log than a check, so this has no output and
/// no notes.
#[derive(Clone, Default, Debug)]
pub(crate) struct Grounds {
    /// The ID of the check that decides; empty if there is none.
    pub(crate) check: Box<str>,
    /// The condition comes from a restored backup.
    pub(crate) is_restored: bool,
}

/// One instance at one time. Its names are spelled as they were registered.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    /// The cluster time.
    pub(crate) at: u64,
    pub(crate) service: String,
    pub(crate) node: String,
    pub(crate) id: String,
    pub(crate) condition: Condition,
    pub(crate) grounds: Grounds,
    /// The entry has added the instance to the catalog.
    pub(crate) is_new: bool,
}

/// What the entry that is being applied has touched.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Touch {
    /// The instance has left this service.
    Removed { node: String, id: String, service: String },
    /// The instance has joined a service.
    Added { node: String, id: String },
    /// A check of the instance has changed, or with an empty `id` one of the node.
    Checked { node: String, id: String },
}

impl Store {
    /// Takes the observations since the last call, and makes the store collect further ones. `None`: they are incomplete, because
    /// this is the first call, or because a snapshot or a backup has replaced the tables.
    pub(crate) fn take_observations(&mut self) -> Option<Vec<Observation>> {
        self.observations.replace(Vec::new())
    }

    pub(super) fn note_touch(&mut self, touch: impl FnOnce() -> Touch) {
        if self.observations.is_some() {
            self.touches.push(touch());
        }
    }

    /// Notes that a check of the instance with this id has changed, or with an empty `id` one of the node.
    pub(super) fn note_checked(&mut self, node: &str, id: &str) {
        self.note_touch(|| Touch::Checked { node: folded(node), id: id.to_owned() });
    }

    pub(super) fn note_removal(&mut self, node: &str, id: &str, service: &str) {
        self.note_touch(|| Touch::Removed {
            node: node.into(),
            id: id.into(),
            service: service.into(),
        });
    }

    /// Observes what an entry has touched. The states within an entry were never visible, so only its result counts.
    pub(super) fn observe_touched(&mut self) {
        let (mut touches, mut found) = (std::mem::take(&mut self.touches), Vec::new());
        touches.order();
        touches.dedup();
        for touch in touches {
            match touch {
                Touch::Removed { node, id, service } => {
                    found.extend(self.observe_removed(&node, &id, &service));
                }
                Touch::Added { node, id } => {
                    let added = self.observe(&node, self.services.get(&node, &id).into_iter());
                    found.extend(added.map(|it| Observation { is_new: true, ..it }));
                }
                Touch::Checked { node, id } if id.is_empty() => {
                    found.extend(self.observe(&node, self.services.of_node(&node)));
                }
                Touch::Checked { node, id } => {
                    found.extend(self.observe(&node, self.services.get(&node, &id).into_iter()));
                }
            }
        }
        self.observations.iter_mut().for_each(|all| all.append(&mut found));
    }

    /// Observes instances of one node.
    pub(crate) fn observe<'a>(
        &'a self,
        node: &'a str,
        rows: impl Iterator<Item = &'a ServiceRow>,
    ) -> impl Iterator<Item = Observation> {
        let of_node = deciding(self.checks.of_service(node, ""));
        let node = self.nodes.get(node).map_or(node, |row| &row.node.name);
        rows.map(move |row| {
            let check = deciding(self.checks.of_service(node, &row.service.id).chain(of_node));
            Observation {
                at: self.at,
                service: row.service.name.clone(),
                node: node.to_owned(),
                id: row.service.id.clone(),
                condition: check.map_or_else(
                    || Condition::without_check(Health::Passing, ""),
                    |row| Condition::caused_by(&row.check, node),
                ),
                grounds: Grounds {
                    check: check.map_or("", |row| start(&row.check.id, ID_BYTES_MAX)).into(),
                    is_restored: false,
                },
                is_new: false,
            }
        })
    }

    /// Observes that an instance is gone, unless it belongs to this service again.
    pub(crate) fn observe_removed(
        &self,
        node: &str,
        id: &str,
        service: &str,
    ) -> Option<Observation> {
        let row = self.services.get(node, id);
        row.is_none_or(|row| folded(&row.service.name) != folded(service)).then_some(())?;
        let (node, why) = match self.nodes.get(node) {
            Some(row) => (row.node.name.as_str(), "deregistered"),
            None => (node, "deregistered with its node"),
        };
        Some(Observation {
            at: self.at,
            service: service.to_owned(),
            node: node.to_owned(),
            id: id.to_owned(),
            condition: Condition::without_check(Health::Deregistered, why),
            grounds: Grounds::default(),
            is_new: false,
        })
    }

    /// All instances with their health, ordered by node. It reads the checks in one pass, which is far quicker than a lookup for each instance.
    pub(crate) fn health_of_instances(&self) -> impl Iterator<Item = (&ServiceRow, Health)> {
        let mut failing = std::collections::BTreeMap::new();
        for row in self.checks.all().filter(|row| row.check.status != PASSING) {
            let worst = failing.entry((&*row.node, &*row.check.service_id));
            let worst = worst.or_insert(Health::Passing);
            *worst = Health::of(&row.check).max(*worst);
        }
        self.services.all().map(move |row| {
            let of = |id| failing.get(&(&*row.node, id)).copied().unwrap_or(Health::Passing);
            (row, of("").max(of(&row.service.id)))
        })
    }
}
