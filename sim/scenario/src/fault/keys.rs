//! The list of all faults of hosts and networks, by their key in a `[[fault]]` block.
//!
//! To add one, give it a variant of [`FaultKind`] and a row in [`KEYS`], read its values in `process.rs` or `network.rs`,
//! and apply it in `engine/world/fault.rs`. Faults of disks and services are in `scenario/servers/actions.rs`.

use super::{FaultKind, degrade, network, process};
use crate::OnDisk;
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::select::Names;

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
    Key::instant("add_server", process::add_server),
    Key::instant("replace_server", process::replace_server),
    Key::instant("wipe", process::wipe),
    Key::lasting("wall_clock", process::wall_clock),
];

/// A `[[fault]]` block that is being read.
pub(super) struct Block<'a, 'd> {
    /// The value of the fault's key.
    pub(super) field: &'a Field<'d>,
    /// The keys beside it.
    pub(super) table: &'a mut Table<'d>,
    pub(super) names: &'a Names,
    /// It has `for`, `until` or `cycle`.
    pub(super) ends: bool,
    /// What a restarted process finds if the block has no key `snapshot`.
    pub(super) on_disk: OnDisk,
}

type Reader = fn(Block<'_, '_>, &mut Problems<'_>) -> Option<FaultKind>;

pub(super) struct Key {
    pub(super) name: &'static str,
    pub(super) lasts: bool,
    pub(super) kind: Reader,
}

impl Key {
    const fn instant(name: &'static str, kind: Reader) -> Self {
        Self { name, lasts: false, kind }
    }

    const fn lasting(name: &'static str, kind: Reader) -> Self {
        Self { lasts: true, ..Self::instant(name, kind) }
    }

    pub(super) fn named(name: &str) -> Option<&'static Self> {
        KEYS.iter().find(|it| it.name == name)
    }
}
