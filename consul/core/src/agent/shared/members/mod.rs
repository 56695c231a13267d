//! The members that gossip reports. A server keeps all of them; a client keeps the servers, and its own rivals.

mod conflicts;

use std::collections::BTreeMap;
use std::sync::Arc;

pub(in crate::agent) use conflicts::{
    CHECK, alive, ensure_free, health, holds, may_register, node_of,
};

use super::Shared;
use crate::agent::io::{Member, NodeConflict, Settings};
use crate::entry::{Change, Registration, folded};

pub(in crate::agent) struct Members {
    pub(in crate::agent) by_name: BTreeMap<String, Arc<Member>>,
    /// On a client: its folded name and its id.
    own: Option<(String, String)>,
    /// Whether the agent's periodic work has begun.
    pub(in crate::agent) is_started: bool,
}

impl Members {
    pub(super) fn new(settings: &Settings) -> Self {
        let own = (folded(&settings.context.node), settings.node_id.clone());
        Self {
            by_name: BTreeMap::new(),
            own: settings.server.is_none().then_some(own),
            is_started: false,
        }
    }

    pub(in crate::agent) fn all(&self) -> impl Iterator<Item = &Member> {
        self.by_name.values().map(Arc::as_ref)
    }

    pub(in crate::agent) fn get(&self, name: &str) -> Option<&Member> {
        self.by_name.get(name).map(Arc::as_ref)
    }

    pub(in crate::agent) fn matters(&self, member: &Member) -> bool {
        member.server_port.is_some()
            || self
                .own
                .as_ref()
                .is_none_or(|(name, id)| *name == member.folded_name || *id == member.node_id)
    }
}

impl Shared {
    /// The leader's check of an agent's registration of itself. The agent has checked it too, but may have learned of a server
    /// before it learned of its rival.
    ///
    /// # Errors
    /// Another live agent is registered with this name or id.
    pub(in crate::agent) fn check_registration(&self, change: &Change) -> Result<(), NodeConflict> {
        match change {
            Change::Register(Registration { node, skip_node_update: false, .. }) => {
                ensure_free(&self.view.store, node, &self.members)
            }
            _ => Ok(()),
        }
    }
}
