//! The open streams of a node, and what each is for.

use core::net::SocketAddr;
use std::collections::BTreeMap;

use crate::base::time::Instant;
use crate::io::{OpId, StreamId};
use crate::note::Purpose;
use crate::pool::{NodeId, ProfileId};
use crate::wire::stream::StreamReader;

/// What a session is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Role {
    /// We ping the member; its ack counts for the running probe.
    Ping { target: ProfileId, seq_no: u32 },
    /// We exchange state with one random member.
    PushPull,
    /// We join: exchange state with the seed at this place of the join's list.
    Join { op: OpId, place: usize },
    /// We try to reach a failed member: a join nobody asked for.
    Reconnect,
    /// We ping an absent member by name.
    Seek { node: NodeId },
    /// It has answered, and we join it. A second exchange follows if it is still absent: the first one made both sides refute
    /// their deaths, and neither gossips to the other yet.
    Heal { node: NodeId },
    /// We ask whoever answers at a seed's address whether it belongs to this cluster.
    Seed { op: OpId, to: SocketAddr },
    /// We try to reach a member that the snapshot remembers: a join nobody asked for.
    Rejoin { to: SocketAddr },
    /// We ping such a member by name, before we join it.
    Recall { to: SocketAddr },
    /// A peer opened it.
    Inbound,
    /// A peer opened it and has its reply, but has not finished yet.
    Closing { push_pull: bool },
}

impl Role {
    /// Whether the exchange says that it is a join.
    pub(super) fn is_join(self) -> bool {
        self.purpose() == Some(Purpose::Join)
    }

    /// Whether this node opened the stream to exchange state.
    pub(super) fn offers_state(self) -> bool {
        self == Self::PushPull || self.is_join()
    }

    /// A reader at the start of the stream.
    pub(super) fn reader(self) -> StreamReader {
        if matches!(self, Self::Inbound | Self::Closing { .. }) {
            StreamReader::inbound()
        } else {
            StreamReader::outbound()
        }
    }

    /// What the stream is for; `None` when that is over, or no part of the protocol.
    pub(super) fn purpose(self) -> Option<Purpose> {
        Some(match self {
            Self::Ping { .. } | Self::Seek { .. } | Self::Seed { .. } | Self::Recall { .. } => {
                Purpose::Ping
            }
            Self::PushPull => Purpose::PushPull,
            Self::Join { .. } | Self::Reconnect | Self::Heal { .. } | Self::Rejoin { .. } => {
                Purpose::Join
            }
            Self::Inbound => Purpose::Inbound,
            Self::Closing { .. } => return None,
        })
    }
}

#[derive(Debug)]
pub(super) struct Session {
    pub(super) role: Role,
    pub(super) reader: StreamReader,
    pub(super) deadline: Instant,
    /// Whether our dial has succeeded.
    pub(super) is_connected: bool,
}

impl Session {
    pub(super) fn new(role: Role, deadline: Instant) -> Self {
        Self { role, reader: role.reader(), deadline, is_connected: false }
    }
}

/// What a node knows of the other end of a push/pull. The state itself does not name its sender.
#[derive(Clone, Copy, Default)]
pub(super) struct Sender {
    /// The node may have dialed itself.
    pub(super) may_be_own: bool,
}

/// All open sessions of one node.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    pub(super) sessions: BTreeMap<StreamId, Session>,
    pub(super) dialed: u64,
    /// Bytes in the readers of all sessions.
    pub(super) buffered: usize,
    /// Only embedded members have them.
    pub(super) messages: Option<Box<super::message::Messages>>,
    /// When the application's datagrams so far will have left at their allowed rate, in nanoseconds.
    pub(super) datagrams_paid_at: u64,
}

impl Streams {
    /// The profiles of members that are being pinged.
    pub(super) fn profiles(&self) -> impl Iterator<Item = ProfileId> {
        self.sessions.values().filter_map(|session| match session.role {
            Role::Ping { target, .. } => Some(target),
            Role::PushPull
            | Role::Join { .. }
            | Role::Reconnect
            | Role::Seek { .. }
            | Role::Seed { .. }
            | Role::Recall { .. }
            | Role::Heal { .. }
            | Role::Rejoin { .. }
            | Role::Inbound
            | Role::Closing { .. } => None,
        })
    }

    pub(super) fn hold_names(&self, held: &mut Vec<NodeId>) {
        for session in self.sessions.values() {
            if let Role::Seek { node } | Role::Heal { node } = session.role {
                held.push(node);
            }
        }
    }

    /// Seeds that are waited for.
    #[cfg(test)]
    pub(super) fn seeds_len(&self) -> usize {
        let seeds = |role| matches!(role, Role::Join { .. });
        self.sessions.values().filter(|session| seeds(session.role)).count()
    }

    /// Streams that peers opened.
    pub(super) fn inbound_len(&self) -> usize {
        let opened = |role| matches!(role, Role::Inbound | Role::Closing { .. });
        self.sessions.values().filter(|session| opened(session.role)).count()
            + self.messages.as_ref().map_or(0, |it| it.inbound_len())
    }

    /// Push/pulls that were answered and are not over.
    pub(super) fn push_pulls_len(&self) -> usize {
        let closing = Role::Closing { push_pull: true };
        self.sessions.values().filter(|session| session.role == closing).count()
    }
}
