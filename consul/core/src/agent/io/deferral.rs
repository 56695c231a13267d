//! What a driver must know of a response to decide when it is rendered.

use super::response::{Content, Response};
use crate::api::{Operation, Request};
use crate::rpc::RpcRequest;

impl Response {
    /// Whether its body is in memory already, as when another agent has sent it.
    #[must_use]
    pub fn is_rendered(&self) -> bool {
        matches!(self.content, Content::Rendered(_))
    }

    /// Whether it is the next step of a subscription.
    #[must_use]
    pub fn is_delta(&self) -> bool {
        matches!(self.content, Content::Feed(_))
    }

    /// A copy, if it answers a read of the API. Only those may wait, or be refused.
    #[must_use]
    pub fn clone_read(&self) -> Option<Self> {
        let content = match &self.content {
            Content::Read(reading)
                if matches!(
                    *reading.request,
                    RpcRequest::Api(Request { operation: Operation::Read(_), .. })
                ) =>
            {
                Content::Read(reading.clone())
            }
            Content::Viewed(viewed) => Content::Viewed(viewed.clone()),
            Content::Feed(feed) => Content::Feed(feed.clone()),
            _ => return None,
        };
        Some(Self { content, cache: self.cache, account: self.account.clone() })
    }
}
