//! The user event with which `consul operator claim-clients` tells the waiting clients to use a cluster.
//!
//! Gossip also delivers old events, by push/pull or from a broadcast queue that had nobody to send to, and an old claim must not
//! decide a later doubt. A timestamp would fail just when the command is needed, on hosts that have booted with wrong clocks. So
//! the command fires the same claim several times, a second apart. Old events arrive together, and a client acts only on a claim
//! that it hears twice with a pause between.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use uwasa_core::time::{Instant, SECOND};

use crate::agent::shared::known_servers::Cluster;
use crate::replica::ClusterId;

/// The time between two events of one claim that shows the claim to be current.
const PAUSE: std::ops::RangeInclusive<u64> = SECOND / 2..=10 * SECOND;
/// How many claims a client follows at a time. A playbook may run the command on all servers at once.
const CLAIMS_MAX: usize = 32;

/// One run of the command. The serde names are the format of the event's payload.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Claim {
    id: Uuid,
    /// `None` for the servers of HashiCorp's Consul.
    #[serde(deserialize_with = "Option::deserialize")]
    cluster: Option<ClusterId>,
}

/// Why an agent cannot claim clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ClaimError {
    /// A client does not know which cluster the operator wants.
    #[error("this agent is a client: run the command on a server of the cluster that you want")]
    Client,
    /// The server has no cluster id to announce.
    #[error("this server belongs to no cluster yet: repeat the command when it has a leader")]
    NoCluster,
}

impl Claim {
    /// How many events a claim has. A client needs any two of them.
    pub const EVENTS: u32 = 3;
    /// The time between them.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// A claim with a unique id, for the cluster with this id or else for Consul's servers.
    #[must_use]
    pub const fn new(id: Uuid, cluster: Option<ClusterId>) -> Self {
        Self { id, cluster }
    }

    /// The payload of each of its events.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    pub(in crate::agent) fn decode(payload: &[u8]) -> Option<Self> {
        serde_json::from_slice(payload).ok()
    }

    pub(super) fn cluster(&self) -> Cluster {
        self.cluster.map_or(Cluster::Consul, Cluster::Uwasa)
    }
}

/// The last claims that a client has heard while it waited, and when it heard each first.
#[derive(Default)]
pub(super) struct HeardClaims(VecDeque<(Claim, Instant)>);

impl HeardClaims {
    /// Takes an event, and returns whether its claim has now proved to be current.
    pub(super) fn is_confirmed_by(&mut self, claim: Claim, now: Instant) -> bool {
        if let Some((_, first)) = self.0.iter().find(|(heard, _)| *heard == claim) {
            return PAUSE.contains(&now.nanos_since(*first));
        }
        self.0.truncate(CLAIMS_MAX - 1);
        self.0.push_front((claim, now));
        false
    }
}
