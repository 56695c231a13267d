//! [`Requests`], the part that takes a request from its arrival to its response, whether a caller or another part has made it.
//!
//! - **Decides** whether a request is authorized and within the rate limits; whether it runs here, on the leader, in another
//!   datacenter or on a view; when it is retried or given up; and when a blocking query returns.
//! - **Owns** the requests in progress, the views, the cache of tokens, and the load accounting.
//! - **May call** only `Shared`. The result of another part's request waits in a queue, from which `Agent` delivers it.

mod acl;
mod before_restore;
mod cache;
mod claim_clients;
mod coordinates;
mod execute;
mod failover;
mod forwarding;
mod freshness;
mod health;
mod load;
mod operator;
mod progress;
mod recent;
mod repeated;
mod subscriptions;
mod task;
mod trials;
mod views;
mod wan;
mod wire;

use std::sync::Arc;

use uwasa_core::time::Instant;

use acl::AclState;
pub(super) use acl::ReplicationStatus;
use coordinates::Reports;
use health::HealthHistory;
use load::Load;
use progress::Confirmations;
use recent::Recent;
use task::Tasks;
pub(super) use task::{Origin, Purpose, Task};
pub(super) use trials::Trier;
pub use views::CachePolicy;
pub(super) use views::Views;

use super::shared::Shared;
use crate::memo::Memo;

/// What [`Requests`] keeps between calls.
pub(super) struct RequestState {
    pub(super) tasks: Tasks,
    pub(super) acl: AclState,
    pub(super) load: Load,
    pub(super) views: Views,
    pub(super) confirmations: Confirmations,
    coordinates: Reports,
    recent: Recent,
    pub(super) health: HealthHistory,
    pub(super) memo: Arc<Memo>,
}

impl RequestState {
    pub(super) fn new(shared: &Shared) -> Self {
        Self {
            tasks: Tasks::default(),
            acl: AclState::default(),
            load: Load::new(&shared.settings.context.node, shared.now),
            views: Views::default(),
            confirmations: Confirmations::default(),
            coordinates: Reports::new(),
            recent: Recent::new(),
            health: HealthHistory::new(shared.settings.caches.past),
            memo: Arc::new(Memo::new(shared.settings.caches.responses)),
        }
    }
}

pub(super) struct Requests<'a> {
    now: Instant,
    tasks: &'a mut Tasks,
    acl: &'a mut AclState,
    load: &'a mut Load,
    views: &'a mut Views,
    confirmations: &'a mut Confirmations,
    coordinates: &'a mut Reports,
    recent: &'a mut Recent,
    health: &'a mut HealthHistory,
    memo: &'a Arc<Memo>,
    shared: &'a mut Shared,
}

impl<'a> Requests<'a> {
    pub(super) fn new(state: &'a mut RequestState, shared: &'a mut Shared) -> Self {
        let RequestState {
            tasks,
            acl,
            load,
            views,
            confirmations,
            coordinates,
            recent,
            health,
            memo,
        } = state;
        let now = shared.now;
        Self {
            now,
            tasks,
            acl,
            load,
            views,
            confirmations,
            coordinates,
            recent,
            health,
            memo,
            shared,
        }
    }

    /// The upkeep that any timeout of the agent is good for.
    pub(super) fn on_timeout(&mut self) {
        self.load.advance(self.now);
        self.health.advance(self.shared);
        let Shared { links, wan, .. } = &self.shared;
        self.confirmations.retain(|it| links.dialled.contains_key(&it) || wan.has_link(it));
    }
}
