//! The payload of an ack on a stream, with which a node shows whether it belongs to the caller's cluster.
//!
//! One byte of flags, then the node's name. Go's agents send none, and ignore it.

/// The sequence number with which a ping on a stream asks for it.
pub(crate) const SEQ_NO: u32 = u32::MAX;

const KNOWS_CALLER: u8 = 1;
const IS_FRESH: u8 = 2;
const KNOWS_NAME: u8 = 4;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Standing<'a> {
    pub(crate) name: &'a str,
    /// The caller is a member, a reaped member or a seed of this node.
    pub(crate) knows_caller: bool,
    /// This node knows of no other member.
    pub(crate) is_fresh: bool,
    /// It has a member of the caller's name, at any address.
    pub(crate) knows_name: bool,
}

impl<'a> Standing<'a> {
    /// Whether it has a cluster of its own, which does not know the caller.
    pub(crate) const fn is_foreign(&self) -> bool {
        !self.knows_caller && !self.knows_name && !self.is_fresh
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let flag = |is_set, bit| if is_set { bit } else { 0 };
        let flags = flag(self.knows_caller, KNOWS_CALLER)
            | flag(self.is_fresh, IS_FRESH)
            | flag(self.knows_name, KNOWS_NAME);
        [&[flags], self.name.as_bytes()].concat()
    }

    pub(crate) fn decode(payload: &'a [u8]) -> Option<Self> {
        let (flags, name) = payload.split_first()?;
        Some(Self {
            name: core::str::from_utf8(name).ok()?,
            knows_caller: flags & KNOWS_CALLER != 0,
            is_fresh: flags & IS_FRESH != 0,
            knows_name: flags & KNOWS_NAME != 0,
        })
    }
}
