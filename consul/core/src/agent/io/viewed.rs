//! What a driver sees of views: the response that one gives, and the state that the simulator inspects.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use uuid::Uuid;
use uwasa_core::time::Instant;

use super::response::{Content, Reading, Response};
use crate::acl::Authorizer;
use crate::api::{Body, DeltaReply, Reply};
use crate::dns::subject::has_records;
use crate::headroom::Headroom;
use crate::rpc::RpcResponse;
use crate::store::{Store, Topic};

/// Data was at most `lag` old at this time.
#[derive(Clone, Copy)]
pub(in crate::agent) struct Proof {
    pub(in crate::agent) at: Instant,
    pub(in crate::agent) lag: u64,
}

impl Proof {
    pub(in crate::agent) const NONE: Self = Self { at: Instant::ZERO, lag: u64::MAX };

    pub(in crate::agent) fn age(self, now: Instant) -> u64 {
        now.nanos_since(self.at).saturating_add(self.lag)
    }

    /// Takes another proof unless it is weaker.
    pub(in crate::agent) fn improve(&mut self, other: Self) {
        let now = self.at.max(other.at);
        if other.age(now) <= self.age(now) {
            *self = other;
        }
    }
}

/// `X-Cache` and `Age`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::agent) enum CacheStatus {
    Miss,
    Hit { seconds: u64 },
}

/// A read that the rows of a view answer.
#[derive(Clone)]
pub(in crate::agent) struct Viewed {
    pub(in crate::agent) reading: Reading,
    /// The whole view, if the reading leaves out failed nodes.
    pub(in crate::agent) unpruned: Option<Arc<Store>>,
    pub(in crate::agent) is_filtered: bool,
    /// Deltas of this datacenter keep the rows current.
    pub(in crate::agent) is_streamed: bool,
}

fn is_empty(response: &RpcResponse) -> bool {
    matches!(response, RpcResponse::Api(Reply { result: Ok(Body::Json(list)), .. }) if matches!(list.trim_ascii_end(), b"[]" | b"{}" | b"null"))
        || matches!(response, RpcResponse::Dns(Some(answer)) if !has_records(answer))
}

impl Viewed {
    pub(super) fn is_quick(&self) -> bool {
        self.unpruned.is_none() && self.reading.is_quick()
    }

    pub(super) fn render(mut self, headroom: Headroom) -> RpcResponse {
        let mut response = self.reading.render(headroom);
        // It may be this agent that is cut off, and then gossip is wrong about all nodes.
        if let Some(store) = self.unpruned.filter(|_| is_empty(&response)) {
            self.reading.store = store;
            response = self.reading.render(headroom);
        }
        if let RpcResponse::Api(reply) = &mut response {
            reply.is_filtered = self.is_filtered;
        }
        response
    }
}

/// The rows of a view, or the state from which a server computes a delta for it.
pub struct ViewState {
    /// Which rows the view holds.
    pub topic: Topic,
    /// Stands for the server's process and cluster.
    pub source: u64,
    /// Stands for the rules by which they are filtered.
    pub rules: Uuid,
    /// Its index is that of the server's log.
    pub store: Arc<Store>,
    pub(in crate::agent) proof: Proof,
}

impl ViewState {
    /// The age that its agent reports for it, in nanoseconds.
    #[must_use]
    pub fn age(&self, now: Instant) -> u64 {
        self.proof.age(now)
    }
}

impl Response {
    /// If it is a delta: the server's state, and the rights of the subscriber.
    #[must_use]
    pub fn delta_origin(&self) -> Option<(ViewState, Authorizer)> {
        if let Content::Feed(feed) = &self.content { feed.origin() } else { None }
    }

    /// `X-Consul-Index`, if a view answers.
    #[must_use]
    pub fn view_index(&self) -> Option<u64> {
        if let Content::Viewed(viewed) = &self.content {
            Some(viewed.reading.index()?.0)
        } else {
            None
        }
    }
}

/// The last snapshot that one of several agents in a process has decoded. The others share its rows.
#[derive(Debug, Default)]
pub struct SharedSnapshot(Mutex<(Bytes, Store)>);

impl SharedSnapshot {
    pub(in crate::agent) fn decode(&self, reply: &DeltaReply) -> Option<Store> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if last.0 != reply.patches {
            let mut store = Store::default();
            store.apply_delta(&reply.patches, reply.at).ok()?;
            store.take_changed();
            *last = (reply.patches.clone(), store);
        }
        Some(last.1.clone())
    }
}
