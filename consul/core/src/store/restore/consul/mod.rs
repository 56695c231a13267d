//! The state in a backup of HashiCorp's Consul.
//!
//! It is the MessagePack map `{LastIndex}` and then records, each a type byte and one MessagePack value. Bytes are coded as
//! strings, and whatever is empty may be nil. Times are 15 bytes in Go's binary form.

mod acl;
mod login;
mod mesh;
mod names;
pub mod object;
mod read;
mod regexp;
pub mod rows;
#[cfg(test)]
mod tests;
pub mod values;
mod write;

use std::collections::BTreeMap;

use uwasa_core::text::start;

pub use acl::identity;
pub use mesh::to_json;
pub use read::read;
pub use write::write;

/// The types of records.
const REGISTRATION: u8 = 0;
const KEY: u8 = 2;
const SESSION: u8 = 3;
const LEGACY_TOKEN: u8 = 4;
const COORDINATES: u8 = 6;
const QUERY: u8 = 7;
const AUTOPILOT: u8 = 9;
const INDEX: u8 = 16;
const TOKEN: u8 = 17;
const POLICY: u8 = 19;
const ROLE: u8 = 23;
const BINDING_RULE: u8 = 25;
const AUTH_METHOD: u8 = 27;
/// The row of the index table that says when ACLs were bootstrapped.
const BOOTSTRAP_INDEX: &str = "acl-token-bootstrap";

/// Every cluster with the mesh switched on has these, whether it uses it or not.
const CA_RECORDS: &str = "records of the mesh's CA";

/// Policies that work, but may give more than before.
const RESPELLED: &str = "respelled";
/// Most names that an inventory keeps of one kind, and the bytes of each.
const NAMES_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 256;

/// Whether a state that begins with this byte is Consul's. Uwasa's begins with the number of its format.
#[must_use]
pub const fn is_consul(first: u8) -> bool {
    matches!(first, 0x80..=0x8f)
}

/// What a conversion has carried over and what it has left out, each with its count.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Inventory {
    /// Such as `keys`.
    pub kept: BTreeMap<&'static str, u64>,
    /// Such as `intentions`.
    pub left_out: BTreeMap<String, u64>,
    names: BTreeMap<String, Vec<String>>,
    origin: super::Origin,
}

impl Inventory {
    /// The servers of which the backup was made; `None` if its catalog lists none.
    #[must_use]
    pub fn origin(&self) -> Option<&super::Origin> {
        Some(&self.origin).filter(|it| !it.consul_servers.is_empty())
    }

    fn keep(&mut self, what: &'static str) {
        *self.kept.entry(what).or_default() += 1;
    }

    fn leave_out(&mut self, what: &str) {
        *self.left_out.entry(what.to_owned()).or_default() += 1;
    }

    fn leave_out_named(&mut self, what: &str, name: &str) {
        self.leave_out(what);
        self.name(what, name);
    }

    fn name(&mut self, what: &str, name: &str) {
        let names = self.names.entry(what.to_owned()).or_default();
        if !name.is_empty() && names.len() < NAMES_MAX {
            names.push(format!("{:?}", start(name, NAME_BYTES_MAX)));
        }
    }

    /// The quoted names of the objects of a kind that was left out.
    #[must_use]
    pub fn names(&self, what: &str) -> &[String] {
        self.names.get(what).map_or(&[], Vec::as_slice)
    }

    /// The quoted names of the policies with empty levels or capitals.
    #[must_use]
    pub fn respelled_policies(&self) -> &[String] {
        self.names(RESPELLED)
    }

    /// Whether applications may depend on a kind that was left out.
    #[must_use]
    pub fn is_needed(what: &str) -> bool {
        what != CA_RECORDS && !what.starts_with("records of type")
    }

    /// One line for each kind that was left out.
    pub fn losses(&self) -> impl Iterator<Item = String> {
        self.left_out.iter().map(|(what, count)| format!("Left out: {what} ({count})"))
    }
}

/// Why Consul's state cannot be read.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("record {record} of Consul's state: {cause}")]
pub struct StateError {
    /// The number of the record; 0 is the header.
    pub record: u64,
    cause: object::Cause,
}
