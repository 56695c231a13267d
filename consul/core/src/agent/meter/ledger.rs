//! The requests of the last seconds by endpoint, agent and token, in bounded memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use uuid::Uuid;

use super::Source;
use super::endpoint::Endpoint;
use crate::acl::ANONYMOUS;

/// Most agents, and most tokens, in one window. Each window begins empty, so a busy caller is among the first.
pub(in crate::agent) const ROWS_MAX: usize = 8_192;

#[derive(Clone, Copy, Default, Debug)]
pub(in crate::agent) struct Counts {
    pub(in crate::agent) requests: u64,
    pub(in crate::agent) bytes: u64,
    pub(in crate::agent) blocking: u64,
    pub(in crate::agent) refused: u64,
}

impl Counts {
    fn add(&mut self, other: Self) {
        self.requests += other.requests;
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.blocking += other.blocking;
        self.refused += other.refused;
    }
}

/// A caller's token, without its secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::agent) enum Accessor {
    /// ACLs are off, or a server calls for itself.
    None,
    Unknown,
    Known(Uuid),
}

#[derive(Clone, Default)]
pub(in crate::agent) struct Window {
    pub(in crate::agent) total: Counts,
    pub(in crate::agent) endpoints: BTreeMap<Endpoint, Counts>,
    /// By the hash of the name.
    pub(in crate::agent) agents: BTreeMap<u64, (Arc<str>, Counts)>,
    pub(in crate::agent) tokens: BTreeMap<Accessor, Counts>,
    /// What had no room in those two.
    pub(in crate::agent) other_agents: Counts,
    pub(in crate::agent) other_tokens: Counts,
}

impl Window {
    pub(in crate::agent) fn add(
        &mut self,
        source: &Source,
        endpoint: Endpoint,
        token: Accessor,
        counts: Counts,
    ) {
        self.total.add(counts);
        if source.is_peer {
            // The server that has forwarded it knows the caller, and has counted it.
            return;
        }
        self.endpoints.entry(endpoint).or_default().add(counts);
        if self.agents.len() < ROWS_MAX || self.agents.contains_key(&source.hash) {
            let empty = || (Arc::clone(&source.name), Counts::default());
            self.agents.entry(source.hash).or_insert_with(empty).1.add(counts);
        } else {
            self.other_agents.add(counts);
        }
        if self.tokens.len() < ROWS_MAX || self.tokens.contains_key(&token) {
            self.tokens.entry(token).or_default().add(counts);
        } else {
            self.other_tokens.add(counts);
        }
    }
}

impl Accessor {
    pub(in crate::agent) fn name(self) -> String {
        match self {
            Self::None => "(none)".to_owned(),
            Self::Unknown => "(unknown)".to_owned(),
            Self::Known(ANONYMOUS) => "(anonymous)".to_owned(),
            Self::Known(id) => id.to_string(),
        }
    }
}
