//! The statistics that `serf info` shows.

use core::net::SocketAddr;

use super::Node;
use crate::base::time::Instant;
use crate::config::Config;
use crate::pool::{NodeId, Pool};
use crate::trace::QueueKind;

/// The statistics that `serf info` shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Info {
    /// Members in any status, this node included.
    pub members: usize,
    /// Members that failed.
    pub failed: usize,
    /// Members that left.
    pub left: usize,
    /// Local health; 0 is healthy.
    pub health_score: u32,
    /// The Lamport time of this node's next intent.
    pub member_time: u64,
    /// The Lamport time of this node's next user event.
    pub event_time: u64,
    /// The Lamport time of this node's next query.
    pub query_time: u64,
    /// Queued intents.
    pub intent_queue: usize,
    /// Queued user events.
    pub event_queue: usize,
    /// Queued queries.
    pub query_queue: usize,
    /// Whether there is a keyring.
    pub encrypted: bool,
    /// How often the local coordinate was reset; `None` if coordinates are disabled.
    pub coordinate_resets: Option<u64>,
}

impl Info {
    /// Names and values as Serf's clients see them, sorted by name.
    #[must_use]
    pub fn pairs(&self) -> Vec<(&'static str, String)> {
        let mut pairs = vec![
            ("encrypted", self.encrypted.to_string()),
            ("event_queue", self.event_queue.to_string()),
            ("event_time", self.event_time.to_string()),
            ("failed", self.failed.to_string()),
            ("health_score", self.health_score.to_string()),
            ("intent_queue", self.intent_queue.to_string()),
            ("left", self.left.to_string()),
            ("member_time", self.member_time.to_string()),
            ("members", self.members.to_string()),
            ("query_queue", self.query_queue.to_string()),
            ("query_time", self.query_time.to_string()),
        ];
        if let Some(resets) = self.coordinate_resets {
            pairs.insert(0, ("coordinate_resets", resets.to_string()));
        }
        pairs
    }
}

impl Node {
    /// The time of the last input.
    pub(crate) fn now(&self) -> Instant {
        self.now
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// During a mass failure, the members that this node has lost in it, with their addresses. This node may be the one that is
    /// cut off.
    #[doc(hidden)]
    #[must_use]
    pub fn mass_failure<'a>(
        &'a self,
        pool: &'a Pool,
    ) -> Option<impl Iterator<Item = (NodeId, SocketAddr)>> {
        self.serf.lost_in_mass_failure(&self.swim, pool)
    }

    /// The most messages that one of its broadcast queues has held: that for member states, intents, events or queries.
    #[doc(hidden)]
    #[must_use]
    pub fn deepest_queue(&self) -> usize {
        self.swim.facts().deepest().max(self.serf.outgoing.deepest())
    }

    /// The statistics that `serf info` shows.
    #[must_use]
    pub fn info(&self) -> Info {
        Info {
            members: self.swim.records_len(),
            failed: self.serf.departed.failed_len(),
            left: self.serf.departed.left_len(),
            health_score: self.swim.health(),
            member_time: self.serf.member_clock.time(),
            event_time: self.serf.events.time(),
            query_time: self.serf.queries.time(),
            intent_queue: self.serf.outgoing.len(QueueKind::Intent),
            event_queue: self.serf.outgoing.len(QueueKind::Event),
            query_queue: self.serf.outgoing.len(QueueKind::Query),
            encrypted: self.serf.keyring.is_enabled(),
            coordinate_resets: self.serf.coordinates.as_ref().map(|own| own.resets()),
        }
    }
}
