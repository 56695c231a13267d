//! Identifiers of members, profiles, streams and commands; statuses, versions and addresses.

use core::net::IpAddr;

use serde::{Deserialize, Serialize};

/// A stream's id: even if the node dialed it, odd if the driver accepted and numbered it. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StreamId(pub u64);

/// Why a stream ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum StreamFailure {
    /// The connection was refused.
    Refused,
    /// The peer reset it.
    Reset,
    /// The driver gave up (unreachable, resources).
    Unreachable,
}

/// A command's id. The caller chooses it, and `Output::Done` returns it once.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OpId(pub u64);

/// A query's id, unique while its Lamport time is within the query buffer.
#[derive(
    Clone, Copy, PartialEq, Eq, Debug, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
pub struct QueryId {
    /// Query-clock Lamport time.
    pub ltime: u64,
    /// A random id that the originator chose.
    pub id: u32,
}

/// A member's status as Serf keeps it. The numbers are the wire's; 0 is "none".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[repr(u8)]
pub enum MemberStatus {
    /// A member of the cluster.
    Alive = 1,
    /// Announced its departure, still answers.
    Leaving = 2,
    /// Left, on its own announcement or forced out.
    Left = 3,
    /// Declared dead without an announcement.
    Failed = 4,
}

impl MemberStatus {
    /// The status for a wire number, if it is one.
    #[must_use]
    pub const fn from_wire(number: i64) -> Option<Self> {
        Some(match number {
            1 => Self::Alive,
            2 => Self::Leaving,
            3 => Self::Left,
            4 => Self::Failed,
            _ => return None,
        })
    }

    /// The word Serf shows.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Leaving => "leaving",
            Self::Left => "left",
            Self::Failed => "failed",
        }
    }
}

/// Index of a member name. Dense, private to one process, never on the wire.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct NodeId(pub u32);

impl NodeId {
    /// The id as an index.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// Index of a member profile in the pool.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct ProfileId(pub u32);

/// The six version bytes: protocol min, max, current; delegate min, max, current.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Vsn(pub [u8; 6]);

impl Vsn {
    /// The lowest version of Serf's protocol that Serf's and Consul's agents announce.
    pub(crate) const DELEGATE_MIN: u8 = 2;
    /// What a member with `eager_gossip` announces instead, so that others can tell it from those agents. No peer derives a feature
    /// from the lowest version, and no later release of Serf will lower its own.
    const DELEGATE_MIN_MARKED: u8 = 1;

    /// The same versions with the mark of a member that has `eager_gossip`.
    pub(crate) const fn with_mark(mut self) -> Self {
        self.0[3] = Self::DELEGATE_MIN_MARKED;
        self
    }

    pub(crate) const fn has_mark(self) -> bool {
        self.delegate_min() == Self::DELEGATE_MIN_MARKED
    }

    /// The versions that the member really understands. On the wire, a member with `eager_gossip` marks itself by announcing 1 as
    /// its lowest delegate protocol.
    #[must_use]
    pub const fn without_mark(mut self) -> Self {
        if self.has_mark() {
            self.0[3] = Self::DELEGATE_MIN;
        }
        self
    }

    /// Lowest memberlist protocol understood.
    #[must_use]
    pub const fn protocol_min(self) -> u8 {
        self.0[0]
    }
    /// Highest memberlist protocol understood; switches features per peer.
    #[must_use]
    pub const fn protocol_max(self) -> u8 {
        self.0[1]
    }
    /// Memberlist protocol spoken.
    #[must_use]
    pub const fn protocol_current(self) -> u8 {
        self.0[2]
    }
    /// Lowest delegate (Serf) protocol understood.
    #[must_use]
    pub const fn delegate_min(self) -> u8 {
        self.0[3]
    }
    /// Highest delegate (Serf) protocol understood.
    #[must_use]
    pub const fn delegate_max(self) -> u8 {
        self.0[4]
    }
    /// Delegate (Serf) protocol spoken.
    #[must_use]
    pub const fn delegate_current(self) -> u8 {
        self.0[5]
    }

    /// Whether a member can exist that announces them: it speaks what it understands. One record with others, made by a
    /// flipped bit, would have its holder refuse every state exchange.
    pub(crate) const fn is_coherent(self) -> bool {
        let [min, max, current, delegate_min, delegate_max, delegate_current] = self.0;
        let is_known = 0 < min && min <= current && current <= max;
        is_known && delegate_min <= delegate_current && delegate_current <= delegate_max
    }
}

/// A member's address exactly as the wire carries it: 4 or 16 bytes. Compared by bytes, so a v4-mapped IPv6 address
/// differs from the IPv4 address it maps (docs/protocol.md, "Addresses").
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct WireAddr {
    bytes: [u8; 16],
    len: u8,
}

impl WireAddr {
    /// The address in received bytes, if there are 4 or 16 of them.
    #[must_use]
    pub fn from_wire(raw: &[u8]) -> Option<Self> {
        if let Ok(v4) = <[u8; 4]>::try_from(raw) {
            return Some(Self::from(IpAddr::from(v4)));
        }
        <[u8; 16]>::try_from(raw).ok().map(|bytes| Self { bytes, len: 16 })
    }

    /// The 4 or 16 bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..usize::from(self.len)]
    }

    /// The address to open sockets with and to show: v4-mapped addresses are unmapped here and only here.
    #[must_use]
    pub fn ip(self) -> IpAddr {
        match self.bytes {
            [a, b, c, d, ..] if self.len == 4 => IpAddr::from([a, b, c, d]),
            bytes => IpAddr::from(bytes).to_canonical(),
        }
    }
}

impl From<IpAddr> for WireAddr {
    fn from(ip: IpAddr) -> Self {
        match ip {
            IpAddr::V4(v4) => {
                let mut bytes = [0; 16];
                bytes[..4].copy_from_slice(&v4.octets());
                Self { bytes, len: 4 }
            }
            IpAddr::V6(v6) => Self { bytes: v6.octets(), len: 16 },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mapped_addresses_differ_on_the_wire_and_reach_the_same_host() {
        let plain = WireAddr::from_wire(&[10, 0, 0, 2]).expect("4 bytes");
        let mut raw = [0; 16];
        raw[10..].copy_from_slice(&[255, 255, 10, 0, 0, 2]);
        let mapped = WireAddr::from_wire(&raw).expect("16 bytes");
        assert_ne!(plain, mapped);
        assert_eq!(plain.ip(), mapped.ip());
        assert_eq!(mapped.as_bytes(), raw);
        assert_eq!(WireAddr::from_wire(&[1, 2, 3]), None);
    }
}
