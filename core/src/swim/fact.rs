//! The membership facts that wait in the broadcast queue.

use crate::layer::Name;
use crate::pool::{NodeId, Pool, ProfileId};

/// A membership fact waiting to be gossiped; it becomes a message when it is sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Fact {
    Alive { profile: ProfileId, incarnation: u32 },
    Suspect { node: NodeId, incarnation: u32, from: Name },
    Dead { node: NodeId, incarnation: u32, from: Name },
}

/// A [`Fact`] in half the memory: after a partition, each node queues one about every member.
#[derive(Clone, Debug)]
pub(crate) enum PackedFact {
    Alive(ProfileId, u32),
    Suspect(NodeId, u32, NodeId),
    Dead(NodeId, u32, NodeId),
    /// Its accuser is unknown here.
    Boxed(Box<Fact>),
}

impl From<Fact> for PackedFact {
    fn from(fact: Fact) -> Self {
        match fact {
            Fact::Alive { profile, incarnation } => Self::Alive(profile, incarnation),
            Fact::Suspect { node, incarnation, from: Name::Known(from) } => {
                Self::Suspect(node, incarnation, from)
            }
            Fact::Dead { node, incarnation, from: Name::Known(from) } => {
                Self::Dead(node, incarnation, from)
            }
            Fact::Suspect { .. } | Fact::Dead { .. } => Self::Boxed(Box::new(fact)),
        }
    }
}

impl From<PackedFact> for Fact {
    #[inline]
    fn from(fact: PackedFact) -> Self {
        match fact {
            PackedFact::Alive(profile, incarnation) => Self::Alive { profile, incarnation },
            PackedFact::Suspect(node, incarnation, from) => {
                Self::Suspect { node, incarnation, from: Name::Known(from) }
            }
            PackedFact::Dead(node, incarnation, from) => {
                Self::Dead { node, incarnation, from: Name::Known(from) }
            }
            PackedFact::Boxed(fact) => *fact,
        }
    }
}

/// The size of a fact in an abridged datagram.
pub(crate) const RECORD_BYTES: usize = 12;
/// In place of an accuser.
const ALIVE: u32 = u32::MAX;

impl PackedFact {
    /// It means nothing outside the pool. Panics for a boxed fact.
    #[inline]
    pub(crate) fn to_record(&self) -> [u8; RECORD_BYTES] {
        let words = match *self {
            Self::Alive(profile, incarnation) => [profile.0, incarnation, ALIVE],
            Self::Suspect(node, incarnation, from) => [node.0, incarnation, from.0 << 1],
            Self::Dead(node, incarnation, from) => [node.0, incarnation, from.0 << 1 | 1],
            Self::Boxed(_) => unreachable!("a fact with a name is never abridged"),
        };
        let mut record = [0; RECORD_BYTES];
        record.copy_from_slice(words.map(u32::to_le_bytes).as_flattened());
        record
    }

    #[inline]
    pub(crate) fn from_record(record: &[u8; RECORD_BYTES]) -> Self {
        let word = |at: usize| u32::from_le_bytes(record.as_chunks().0[at]);
        match word(2) {
            ALIVE => Self::Alive(ProfileId(word(0)), word(1)),
            from if from & 1 == 0 => Self::Suspect(NodeId(word(0)), word(1), NodeId(from >> 1)),
            from => Self::Dead(NodeId(word(0)), word(1), NodeId(from >> 1)),
        }
    }

    /// `None` for a boxed fact.
    #[inline]
    pub(crate) fn subject(&self, pool: &Pool) -> Option<NodeId> {
        match *self {
            Self::Alive(profile, _) => Some(pool.profile(profile).node),
            Self::Suspect(node, ..) | Self::Dead(node, ..) => Some(node),
            Self::Boxed(_) => None,
        }
    }
}
