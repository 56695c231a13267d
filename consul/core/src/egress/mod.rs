//! The policy for responses that take long to render or to send: whose turn it is, and how much memory they may hold.
//!
//! The size of a response is unknown until it is rendered. So a read starts while its caller has room in the [`Budget`], which
//! each rendering thread can exceed by one body. A read that finds no room is rendered once on trial: a small or shared result
//! is sent, and any other is discarded and rendered again when there is room.

mod backlog;
mod budget;
mod queue;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

pub use backlog::{BEHIND_MAX, Backlog};
pub use budget::{BUDGET_BYTES, Budget, SMALL_BYTES};
pub use queue::{FairQueue, HUNG_UP_WAIT_MAX, Ticket};

use crate::api;

/// The unit of fairness.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Caller {
    /// This agent, as for its watches.
    Own,
    /// The HTTP connections from one address.
    Http(IpAddr),
    /// Another agent, by its link.
    Link(u64),
    /// Its subscriptions, which carry health updates. They have their own turn and their own room.
    Subscriber(u64),
}

impl Caller {
    /// In whose name a reply to this caller waits and is counted.
    #[must_use]
    pub const fn of_reply(self, is_delta: bool) -> Self {
        if let (Self::Link(link), true) = (self, is_delta) { Self::Subscriber(link) } else { self }
    }
}

/// Why a response is not sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    /// The queue is full.
    #[error(
        "overloaded: too many large reads wait to be answered. Retry later, or read less at once"
    )]
    QueueFull,
    /// The read has waited too long.
    #[error(
        "overloaded: the read has waited too long behind other large reads. Retry later, or read less at once"
    )]
    Expired,
    /// The body of a request does not fit into the memory.
    #[error(
        "overloaded: an agent has no free memory for the body of this request. Retry later, or give the agents more memory"
    )]
    NoMemoryForBody,
    /// A rendered response was dropped.
    #[error(
        "overloaded: the response was dropped, because unread responses fill the memory for them. A write may have taken effect"
    )]
    Dropped,
    /// Rendering has panicked.
    #[error("the response could not be rendered: see the log of the agent")]
    Failed,
}

impl From<Refusal> for api::Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::QueueFull | Refusal::Expired | Refusal::NoMemoryForBody => {
                Self::Busy(refusal.to_string())
            }
            // 429 would promise that the request had no effect.
            Refusal::Dropped | Refusal::Failed => Self::Failed(refusal.to_string()),
        }
    }
}
