//! What a member reports.

use uwasa_core::event::{self as gossip, EventMember, MemberEventKind};
use uwasa_core::io::{Message, QueryId};

use crate::member::Member;

/// Something that a member has learned. It gets its own changes, events and queries too.
///
/// ```
/// use uwasa::Event;
///
/// fn describe(event: &Event) -> Option<String> {
///     match event {
///         Event::Left(member) | Event::Failed(member) => Some(format!("{} is gone", member.name())),
///         Event::User { name, payload, .. } => Some(format!("{name}: {} bytes", payload.len())),
///         _ => None,
///     }
/// }
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Event {
    /// A member is new, or is back after a failure or a leave. A restart that nobody has noticed causes none.
    Joined(Member),
    /// A member has other tags or another address.
    Updated(Member),
    /// A member has left gracefully, or a failed one was forced to leave.
    Left(Member),
    /// A member does not answer.
    Failed(Member),
    /// A member that has left or failed is no longer listed, usually after 24 hours.
    Reaped(Member),
    /// A broadcast, which Serf calls a user event. It does not name its sender.
    #[non_exhaustive]
    User {
        /// Its name.
        name: String,
        /// Its payload.
        payload: Vec<u8>,
        /// Its Lamport time: greater than that of each event which its sender had seen.
        ltime: u64,
    },
    /// A query, to which this member may respond once.
    Query(Query),
    /// A message to this member alone.
    #[non_exhaustive]
    Message {
        /// The name that the sender has given. You can send to it, even if its [`Event::Joined`] is still to come.
        from: String,
        /// Its payload.
        payload: Vec<u8>,
    },
    /// A response to the query for which [`Context::query`](crate::Context::query) has returned this number.
    Response(u64, Response),
    /// That query has timed out, all members that it names have responded, or it could not be sent. No response follows.
    QueryEnded(u64),
    /// The reader was too slow, and has missed events other than messages. These are the current members, in any status.
    Lagged(Vec<Member>),
    /// A member with `Builder::announce_restarts` has a new process, whether or not its absence was noticed. This follows its
    /// `Joined` or `Updated`. While old gossip goes round, it can repeat.
    Restarted(Member),
    /// This member has missed broadcasts, and can no longer get them. Members keep only the last 512, so that happens when it was
    /// cut off, paused or down while more were sent. The other side of a partition gets this event too if it has lost any.
    ///
    /// Drop or fetch again whatever you derive from broadcasts, as after [`Event::Lagged`]. One partition can cause several of
    /// these events.
    #[non_exhaustive]
    BroadcastsLost {
        /// How many broadcasts are newly known to be lost. It is at least 1, and more may be lost.
        count: u64,
    },
}

/// A query that this member has received.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Query {
    /// Its name.
    pub name: String,
    /// Its payload.
    pub payload: Vec<u8>,
    /// The name that the sender has given.
    pub from: String,
    pub(crate) id: QueryId,
}

/// One member's response to a query.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Response {
    /// The name that the member has given.
    pub from: String,
    /// Its payload.
    pub payload: Vec<u8>,
}

impl Response {
    #[doc(hidden)]
    #[must_use]
    pub fn new(from: &str, payload: &[u8]) -> Self {
        Self { from: from.into(), payload: payload.into() }
    }
}

impl Event {
    /// Whether the list of members has changed. That includes [`Event::Lagged`].
    #[must_use]
    pub fn is_member_change(&self) -> bool {
        self.member().is_some() || matches!(self, Self::Lagged(_))
    }

    /// The member that has changed, as it is after the change.
    #[must_use]
    pub fn member(&self) -> Option<&Member> {
        let (Self::Joined(it)
        | Self::Updated(it)
        | Self::Left(it)
        | Self::Failed(it)
        | Self::Reaped(it)) = self
        else {
            return None;
        };
        Some(it)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn of_message(Message { from, payload }: Message) -> Self {
        Self::Message { from, payload }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn of_loss(count: u64) -> Self {
        Self::BroadcastsLost { count }
    }

    /// Emits what an event of the core means to an application, except responses.
    #[doc(hidden)]
    pub fn convert(
        event: &gossip::Event,
        mut member: impl FnMut(&EventMember) -> Member,
        mut emit: impl FnMut(Self),
    ) {
        match event {
            gossip::Event::Members(change) => {
                let kind = match change.kind {
                    MemberEventKind::Join => Self::Joined,
                    MemberEventKind::Update => Self::Updated,
                    MemberEventKind::Leave => Self::Left,
                    MemberEventKind::Failed => Self::Failed,
                    MemberEventKind::Reap => Self::Reaped,
                };
                change.members.iter().for_each(|it| emit(kind(member(it).with_status(it.status))));
            }
            gossip::Event::User(it) => {
                emit(Self::User {
                    name: it.name.to_string(),
                    payload: it.payload.to_vec(),
                    ltime: it.ltime,
                });
            }
            gossip::Event::Query(it) => emit(Self::Query(Query {
                name: it.name.to_string(),
                payload: it.payload.to_vec(),
                from: it.source.to_string(),
                id: it.id,
            })),
            gossip::Event::QueryAck { .. }
            | gossip::Event::QueryResponse { .. }
            | gossip::Event::KeyringChanged { .. }
            | gossip::Event::ShutDown(_) => {}
        }
    }
}
