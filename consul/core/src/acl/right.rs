//! What a request needs: an access to a resource of some name.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A kind of resource.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Resource {
    /// A KV entry.
    Key,
    /// A catalog node.
    Node,
    /// A service, by name.
    Service,
    /// A user event.
    Event,
    /// A prepared query.
    Query,
    /// The endpoints of an agent, by node name.
    Agent,
    /// The sessions of a node, by its name.
    Session,
    /// ACL objects, and snapshots, which contain them.
    Acl,
    /// Raft, autopilot and forced leaves.
    Operator,
    /// The gossip keys.
    Keyring,
}

/// A kind of access.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Access {
    /// Reading.
    Read,
    /// Listing keys, with `enable_key_list_policy`.
    List,
    /// Writing.
    Write,
}

/// An access to the resource of a name. The name is empty for kinds that have none.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Right<'a> {
    pub(crate) resource: Resource,
    pub(crate) access: Access,
    pub(crate) name: &'a [u8],
}

impl Resource {
    pub(crate) const ALL: [(Self, &'static str); 10] = [
        (Self::Key, "key"),
        (Self::Node, "node"),
        (Self::Service, "service"),
        (Self::Event, "event"),
        (Self::Query, "query"),
        (Self::Agent, "agent"),
        (Self::Session, "session"),
        (Self::Acl, "acl"),
        (Self::Operator, "operator"),
        (Self::Keyring, "keyring"),
    ];

    pub(crate) fn named(word: &str) -> Option<Self> {
        Self::ALL.iter().find(|(_, known)| *known == word).map(|(resource, _)| *resource)
    }

    pub(crate) const fn has_names(self) -> bool {
        !matches!(self, Self::Acl | Self::Operator | Self::Keyring)
    }

    /// Whether the state store finds its rows under any spelling.
    pub(super) const fn ignores_case(self) -> bool {
        matches!(self, Self::Node | Self::Service | Self::Query | Self::Session)
    }

    /// The right to read the resource of this name.
    pub fn read(self, name: &(impl AsRef<[u8]> + ?Sized)) -> Right<'_> {
        self.right(Access::Read, name)
    }

    /// The right to write it.
    pub fn write(self, name: &(impl AsRef<[u8]> + ?Sized)) -> Right<'_> {
        self.right(Access::Write, name)
    }

    /// The right to this access.
    pub fn right(self, access: Access, name: &(impl AsRef<[u8]> + ?Sized)) -> Right<'_> {
        Right { resource: self, access, name: if self.has_names() { name.as_ref() } else { b"" } }
    }
}

impl Access {
    const ALL: [(Self, &'static str); 3] =
        [(Self::Read, "read"), (Self::List, "list"), (Self::Write, "write")];

    pub(crate) fn named(word: &str) -> Option<Self> {
        Self::ALL.iter().find(|(_, known)| *known == word).map(|(access, _)| *access)
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::ALL[*self as usize].1)
    }
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::ALL[*self as usize].1)
    }
}

/// Bytes of a name that a message shows.
const SHOWN_BYTES: usize = 512;

impl Right<'_> {
    /// The start of its name, as a string.
    pub(super) fn shown_name(&self) -> String {
        String::from_utf8_lossy(&self.name[..self.name.len().min(SHOWN_BYTES)]).into_owned()
    }
}

impl fmt::Display for Right<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}:{}'", self.resource, self.access)?;
        if self.resource.has_names() { write!(f, " on {:?}", self.shown_name()) } else { Ok(()) }
    }
}
