//! What this server reports of the replication of ACL objects.

use serde_json::json;

use crate::acl::format_time;
use crate::agent::requests::Requests;
use crate::api::{Body, Format};

const NEVER: &str = "0001-01-01T00:00:00Z";

/// The outcome of the last round of replication.
#[derive(Default)]
pub(in crate::agent) struct ReplicationStatus {
    /// The primary's index up to which everything is copied.
    pub(in crate::agent) index: u64,
    /// Times since 1970, in nanoseconds.
    pub(in crate::agent) last_success: Option<u64>,
    pub(in crate::agent) last_error: Option<u64>,
    /// Empty after a success.
    pub(in crate::agent) error: String,
}

impl Requests<'_> {
    /// `GET /v1/acl/replication`.
    pub(in crate::agent) fn replication_status(&self, format: Format<'_>) -> Body {
        let (state, primary) = (&self.acl.replication, self.shared.gate.primary());
        let with_tokens = self.shared.gate.settings.replicates_tokens;
        let time = |at: Option<u64>| at.map_or(NEVER.to_owned(), format_time);
        format.json(&json!({
            "Enabled": primary.is_some(), "Running": primary.is_some(), "SourceDatacenter": primary.unwrap_or_default(),
            "ReplicationType": primary.map_or("", |_| if with_tokens { "tokens" } else { "policies" }),
            "ReplicatedIndex": state.index, "ReplicatedRoleIndex": state.index,
            "ReplicatedTokenIndex": if with_tokens { state.index } else { 0 },
            "LastSuccess": time(state.last_success), "LastError": time(state.last_error), "LastErrorMessage": state.error,
        }))
    }
}
