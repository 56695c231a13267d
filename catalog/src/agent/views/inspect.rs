//! What the simulator sees of views, and the rows that its agents share.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use uuid::Uuid;
use uwasa_core::time::Instant;

use super::Views;
use crate::acl::Authorizer;
use crate::agent::Response;
use crate::agent::progress::{Confirmations, Proof};
use crate::agent::response::Content;
use crate::api::DeltaReply;
use crate::store::{Store, Topic};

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

impl Views {
    pub(in crate::agent) fn states(
        &self,
        confirmations: &Confirmations,
    ) -> impl Iterator<Item = (ViewState, bool)> {
        self.all.iter().filter_map(|(key, view)| {
            let (topic, rows) = (key.selector.local_subject()?.topic(), view.rows.as_ref()?);
            let (store, proof) = (Arc::clone(&rows.store), view.proof(confirmations));
            let state =
                ViewState { topic, source: rows.cursor().0, rules: key.rules, store, proof };
            Some((state, view.has_readers() || view.follower.is_some()))
        })
    }
}

impl Response {
    /// If it is a delta: the server's state, and the rights of the subscriber.
    #[doc(hidden)]
    #[must_use]
    pub fn delta_origin(&self) -> Option<(ViewState, Authorizer)> {
        if let Content::Feed(feed) = &self.content { feed.origin() } else { None }
    }

    /// `X-Consul-Index`, if a view answers.
    #[doc(hidden)]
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
    pub(super) fn decode(&self, reply: &DeltaReply) -> Option<Store> {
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
