//! What a driver may ask about a node's application messages.

use super::Messages;
use super::env::Route;
use crate::io::StreamId;
use crate::pool::Pool;
use crate::swim::Swim;

/// A read-only view of a node's message queues and connections.
#[derive(Clone, Copy, Debug)]
pub struct MessageView<'a> {
    pub(super) messages: Option<&'a Messages>,
    pub(super) swim: &'a Swim,
    pub(super) is_shut_down: bool,
}

impl<'a> MessageView<'a> {
    pub(super) fn route_to(self, name: &str, pool: &Pool) -> Option<Route> {
        Route::to(name, self.swim, pool, self.messages.map(|it| &it.strangers))
    }

    /// Whether a message can be sent to this name: the node lists such a member, or remembers a message from one.
    #[must_use]
    pub fn can_address(self, name: &str, pool: &Pool) -> bool {
        self.route_to(name, pool).is_some()
    }

    /// Whether messages of the node to itself wait for its timer.
    #[must_use]
    pub fn has_own(self) -> bool {
        !self.is_shut_down && self.messages.is_some_and(|it| it.receiver.has_own())
    }

    /// The receiver, if the node has dialed this stream to send application messages.
    #[must_use]
    pub fn receiver_on(self, id: StreamId) -> Option<&'a str> {
        self.messages?.sender.member_of(id)
    }

    /// Whether this stream is a connection for application messages. No session has such a stream. The node alone ends it, so the
    /// driver sets it no time limit.
    #[must_use]
    pub fn owns(self, id: StreamId) -> bool {
        self.messages.is_some_and(|it| it.receiver.has(id) || it.sender.member_of(id).is_some())
    }

    /// Whether the node holds back frames for this stream until the driver passes `Control::Drained`.
    #[must_use]
    pub fn awaits_drain(self, id: StreamId) -> bool {
        !self.is_shut_down && self.messages.is_some_and(|it| it.sender.is_blocked(id))
    }
}
