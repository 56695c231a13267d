//! The list of all faults of hosts and networks, by their key in a `[[fault]]` block.
//!
//! To add one, give it a [`Variant`] and a row in [`KEYS`], read its values in `process.rs` or `network.rs`, and apply it in
//! `engine/world/fault.rs`. Faults of disks and services are in `scenario/servers/actions.rs`.

use std::collections::BTreeMap;

use super::{FaultKind, Nature, degrade, network, process};
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::select::Names;

/// A fault that the engine applies in its own way.
///
/// [`FaultKind`] is released and cannot grow, so each further fault is a variant of the nearest kind. Validation, roles,
/// cycles and checkers go by that kind.
#[derive(Clone, Debug)]
pub enum Variant {
    /// A restart after which a spare host runs a server.
    AddServer,
    /// A restart of a server with an empty data directory.
    ReplaceServer,
    /// A restart after which an application finds nothing stored.
    Wipe,
    /// The time of day of an application is wrong by so many nanoseconds. The monotonic clock stays.
    WallClock(i64),
}

/// By position in `Scenario::faults`.
pub type Variants = BTreeMap<u32, Variant>;

impl Variant {
    /// Replaces the labels of its kind.
    pub(crate) fn label(&self, nature: &mut Nature<'_>) {
        match self {
            Self::AddServer => nature.begins = "{} added as server".into(),
            Self::ReplaceServer => nature.begins = "{} replaced".into(),
            Self::Wipe => nature.begins = "{} wiped".into(),
            Self::WallClock(_) => {
                (nature.begins, nature.ends) = ("wall clock of {} set".into(), "wall clock right")
            }
        }
    }
}

pub(super) const KEYS: &[Key] = &[
    Key::instant("crash", process::crash),
    Key::instant("restart", process::restart),
    Key::lasting("pause", process::pause),
    Key::lasting("block", process::block),
    Key::lasting("slow", process::slow),
    Key::lasting("clock", process::clock),
    Key::instant("move", process::moves),
    Key::instant("rekey", process::rekey),
    Key::lasting("partition", network::partition),
    Key::lasting("cut", network::cut),
    Key::lasting("degrade", |it, problems| degrade::read(it.field, it.names, problems)),
    Key::instant("add_server", process::new_server).with(|_, _| Some(Variant::AddServer)),
    Key::instant("replace_server", process::new_server).with(|_, _| Some(Variant::ReplaceServer)),
    Key::instant("wipe", process::new_server).with(|_, _| Some(Variant::Wipe)),
    Key::lasting("wall_clock", process::wall_clock)
        .with(|it, problems| wall_offset(it.table, problems).map(Variant::WallClock)),
];

pub(crate) fn wall_offset(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Option<i64> {
    table
        .required("offset", "offset = \"-30s\", by which the clock is wrong", problems)?
        .signed_duration(problems)
}

/// A `[[fault]]` block that is being read.
pub(super) struct Block<'a, 'd> {
    /// The value of the fault's key.
    pub(super) field: &'a Field<'d>,
    /// The keys beside it.
    pub(super) table: &'a mut Table<'d>,
    pub(super) names: &'a Names,
    /// It has `for`, `until` or `cycle`.
    pub(super) ends: bool,
}

type Reader<T> = fn(Block<'_, '_>, &mut Problems<'_>) -> Option<T>;

pub(super) struct Key {
    pub(super) name: &'static str,
    pub(super) lasts: bool,
    pub(super) kind: Reader<FaultKind>,
    pub(super) variant: Option<Reader<Variant>>,
}

impl Key {
    const fn instant(name: &'static str, kind: Reader<FaultKind>) -> Self {
        Self { name, lasts: false, kind, variant: None }
    }

    const fn lasting(name: &'static str, kind: Reader<FaultKind>) -> Self {
        Self { lasts: true, ..Self::instant(name, kind) }
    }

    const fn with(self, variant: Reader<Variant>) -> Self {
        Self { variant: Some(variant), ..self }
    }

    pub(super) fn named(name: &str) -> Option<&'static Self> {
        KEYS.iter().find(|it| it.name == name)
    }
}
