//! The counters of the network and the protocol.

use serde::Serialize;

/// Totals of one run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Totals {
    /// Engine events processed.
    pub engine_events: u64,
    /// Datagrams sent by nodes.
    pub datagrams_sent: u64,
    /// Datagrams delivered.
    pub datagrams_delivered: u64,
    /// Lost by the loss model.
    pub datagrams_lost: u64,
    /// Lost to partitions, switched-off or unknown hosts.
    pub datagrams_unreachable: u64,
    /// Lost because a receive buffer was full.
    pub datagrams_overflowed: u64,
    /// Delivered twice.
    pub datagrams_duplicated: u64,
    /// Lost in bursts.
    #[serde(skip_serializing_if = "is_zero")]
    pub datagrams_burst: u64,
    /// Lost because they were too long for the way.
    #[serde(skip_serializing_if = "is_zero")]
    pub datagrams_too_long: u64,
    /// Damaged on their way.
    #[serde(skip_serializing_if = "is_zero")]
    pub datagrams_damaged: u64,
    /// Sent again by the network.
    #[serde(skip_serializing_if = "is_zero")]
    pub datagrams_replayed: u64,
    /// Bytes in sent datagrams.
    pub datagram_bytes: u64,
    /// Bytes sent on streams.
    pub stream_bytes: u64,
    /// Streams dialed.
    pub streams: u64,
    /// Probe rounds.
    pub probes: u64,
    /// Probe rounds that needed relays.
    pub probes_indirect: u64,
    /// Probe rounds that failed.
    pub probes_failed: u64,
    /// Suspicions started.
    pub suspicions: u64,
    /// Refutations.
    pub refutations: u64,
    /// Push/pull exchanges merged.
    pub push_pulls: u64,
    /// Malformed or refused input, all reasons together.
    pub dropped_input: u64,
    /// User events delivered to applications.
    pub events_delivered: u64,
    /// Queries of the workload that were sent.
    #[serde(skip_serializing_if = "is_zero")]
    pub queries: u64,
    /// Acks that came back, those to the protocol's own queries included.
    #[serde(skip_serializing_if = "is_zero")]
    pub query_acks: u64,
    /// Answers that came back, those to the protocol's own queries included.
    #[serde(skip_serializing_if = "is_zero")]
    pub query_responses: u64,
    /// Acks and answers that came again.
    #[serde(skip_serializing_if = "is_zero")]
    pub query_duplicates: u64,
    /// Messages passed on for others.
    #[serde(skip_serializing_if = "is_zero")]
    pub relayed: u64,
    /// Join and leave intents accepted.
    #[serde(skip_serializing_if = "is_zero")]
    pub intents_accepted: u64,
    /// Leaves that their subject refuted.
    #[serde(skip_serializing_if = "is_zero")]
    pub intents_refuted: u64,
    /// Member records erased.
    #[serde(skip_serializing_if = "is_zero")]
    pub member_reaps: u64,
    /// Failed members that came back soon.
    #[serde(skip_serializing_if = "is_zero")]
    pub flaps: u64,
    /// Changes of keyrings.
    #[serde(skip_serializing_if = "is_zero")]
    pub key_changes: u64,
    /// Processes started from a snapshot.
    #[serde(skip_serializing_if = "is_zero")]
    pub snapshot_restarts: u64,
    /// Votes about names.
    #[serde(skip_serializing_if = "is_zero")]
    pub conflict_votes: u64,
    /// The most messages that one broadcast queue of one node has held. It is no counter, so [`Totals::add`] leaves it out.
    #[serde(skip)]
    pub deepest_queue: usize,
}

impl Totals {
    /// Adds the counters of another run. They saturate.
    pub fn add(&mut self, other: &Self) {
        let mut other = other.clone();
        for (into, from) in self.all_mut().into_iter().zip(other.all_mut()) {
            *into = into.saturating_add(*from);
        }
    }

    /// What only degradations do, in words.
    #[must_use]
    pub const fn hazards(&self) -> [(&'static str, u64); 4] {
        [
            ("Datagrams lost in bursts", self.datagrams_burst),
            ("Datagrams over the MTU", self.datagrams_too_long),
            ("Datagrams corrupted in transit", self.datagrams_damaged),
            ("Datagrams replayed by the network", self.datagrams_replayed),
        ]
    }

    /// Every counter, by name once only: the compiler says if one is missing.
    fn all_mut(&mut self) -> [&mut u64; 34] {
        macro_rules! each {
            ($($counter:ident),* $(,)?) => {{
                let Self { deepest_queue: _, $($counter),* } = self;
                [$($counter),*]
            }};
        }
        each! {
            engine_events,
            datagrams_sent,
            datagrams_delivered,
            datagrams_lost,
            datagrams_unreachable,
            datagrams_overflowed,
            datagrams_duplicated,
            datagrams_burst,
            datagrams_too_long,
            datagrams_damaged,
            datagrams_replayed,
            datagram_bytes,
            stream_bytes,
            streams,
            probes,
            probes_indirect,
            probes_failed,
            suspicions,
            refutations,
            push_pulls,
            dropped_input,
            events_delivered,
            queries,
            query_acks,
            query_responses,
            query_duplicates,
            relayed,
            intents_accepted,
            intents_refuted,
            member_reaps,
            flaps,
            key_changes,
            snapshot_restarts,
            conflict_votes,
        }
    }

    /// What the Serf layer counts, in words; a run that does without a feature has zeros there.
    #[must_use]
    pub const fn serf(&self) -> [(&'static str, u64); 12] {
        [
            ("Queries sent", self.queries),
            ("Query acks", self.query_acks),
            ("Query responses", self.query_responses),
            ("Duplicate acks and responses", self.query_duplicates),
            ("Messages relayed", self.relayed),
            ("Join and leave intents accepted", self.intents_accepted),
            ("Leaves refuted", self.intents_refuted),
            ("Members reaped", self.member_reaps),
            ("Member flaps", self.flaps),
            ("Keyring changes", self.key_changes),
            ("Processes started from a snapshot", self.snapshot_restarts),
            ("Name conflict votes", self.conflict_votes),
        ]
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde asks for")]
const fn is_zero(count: &u64) -> bool {
    *count == 0
}
