//! Numbers for the addresses of members, so that what a checker keeps for each pair of nodes stays small.

use std::num::NonZeroU32;

use uwasa_core::pool::{Profile, WireAddr};

use super::Map;

/// An address with its port.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Place(NonZeroU32);

#[derive(Debug, Default)]
pub(super) struct Places(Map<(WireAddr, u16), Place>);

impl Places {
    pub(super) fn of(&mut self, profile: &Profile) -> Place {
        let known = u32::try_from(self.0.len()).expect("fewer than 2^32 addresses");
        let next = Place(NonZeroU32::MIN.saturating_add(known));
        *self.0.entry((profile.addr, profile.port)).or_insert(next)
    }
}
