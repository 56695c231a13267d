//! What happens between datacenters. Datacenters are positions in the scenario's list.

use uwasa_sim_base::{Nanos, NodeIndex};

use super::{CallResult, KvOperation, ServerFact};

/// The value of a write in a federation. It is unique, and names the datacenter that the write is meant for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct WriteId(pub u64);

impl WriteId {
    /// In decimal, so that messages show its parts: 70102 is write 7 of datacenter 1 to datacenter 2.
    pub const fn new(number: u64, from: usize, to: usize) -> Self {
        Self(number * 10_000 + (from as u64 + 1) * 100 + to as u64 + 1)
    }

    pub const fn datacenter(self) -> usize {
        ((self.0 % 100) as usize).wrapping_sub(1)
    }
}

/// A finished request of a client in `Servers::remote`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoteCall {
    /// The client's position among those of its datacenter.
    pub client: u32,
    /// The position of its group in `Servers::remote`.
    pub group: usize,
    pub began: Nanos,
    pub ended: Nanos,
    /// SERVFAIL is an error; NXDOMAIN is not.
    pub result: CallResult,
    /// The datacenters whose values or instances are in the answer.
    pub origins: Vec<usize>,
    /// What was written or read.
    pub key: Option<KeyAccess>,
}

/// A successful write or read of a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyAccess {
    /// The key's position in the `names` of the group.
    pub name: usize,
    /// The modify index that a read returned.
    pub index: u64,
    pub value: u64,
    pub deed: KvOperation,
}

/// The state of the network between the running servers of two datacenters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WanPath {
    /// No server reaches any of the other side.
    Cut,
    /// Some do not, or packets are lost or very late.
    Impaired,
    /// All reach each other, within this round-trip time.
    Clear { round_trip: Nanos },
}

/// Whether WAN gossip has given each server of one datacenter the address of a server in another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Knowledge {
    Known,
    /// Not yet, and a server or an address is new.
    Spreading,
    Missing,
}

/// Something that concerns more than one datacenter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WanFact {
    /// A server has applied a client's write, at this index of this Raft cluster.
    Applied {
        datacenter: usize,
        entry: (u64, u64),
        write: WriteId,
    },
    Call {
        from: usize,
        call: RemoteCall,
    },
    /// The path changes; at first it is cut.
    Path {
        from: usize,
        to: usize,
        path: WanPath,
    },
    /// The knowledge changes; at first it is missing.
    Knows {
        from: usize,
        to: usize,
        knowledge: Knowledge,
    },
    /// A fact of a host that [concerns ACLs](ServerFact::concerns_acls).
    Acl {
        datacenter: usize,
        at: Nanos,
        node: NodeIndex,
        fact: ServerFact,
    },
    /// Although the path is cut, a message of `to` has arrived at `from`.
    Heard {
        from: usize,
        to: usize,
    },
    /// A datacenter has a leader and no open fault from now on, or it no longer has. Any change of a process or of the
    /// leader starts the time anew.
    Stable {
        datacenter: usize,
        is_stable: bool,
    },
    /// The server that has run longest in a datacenter is another one, which started then.
    OldestServer {
        datacenter: usize,
        since: Nanos,
    },
}
