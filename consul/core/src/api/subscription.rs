//! The request and reply of a subscription. It is a blocking query whose result is a delta, so it is routed, authorized and kept
//! consistent as any other read. The subscriber asks for the next delta when it has applied the last, so nothing queues up.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Error, ExtractCall, ExtractReply, Query, QueryMeta, Read, SETS_MAX, is_default};
use crate::acl::{RulesId, Secret};
use crate::entry::folded;
use crate::store::Store;
use crate::store::delta::{Position, Subject};

/// Most tokens that one request may have judged.
pub(crate) const TOKENS_MAX: usize = 256;

/// What a subscriber has: the `source` of its last delta, and that state's modify index.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Cursor(pub u64, pub u64);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeltaCall {
    pub subject: Subject,
    /// `None` asks for a snapshot.
    pub since: Option<Cursor>,
    /// The rules by which the view is filtered. A caller with others gets no rows.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rules: RulesId,
    /// The tokens of the other readers of the view.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tokens: Vec<Secret>,
    /// It serves cached reads, and takes part in [`Progress`](crate::rpc::Progress).
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_followed: bool,
    /// All its readers have passed the rate limit with an earlier call.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_admitted: bool,
    /// Asks for this in place of the subject. A server that ignores it answers at once, because `since` is `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extract: Option<Box<ExtractCall>>,
}

impl DeltaCall {
    /// What the subscriber has, of its subject or its extract.
    pub fn cursor(&self) -> Option<Cursor> {
        self.extract.as_ref().map_or(self.since, |it| Some(it.known.as_ref()?.cursor))
    }

    pub(super) fn validate(&self) -> Result<(), Error> {
        if self.extract.iter().flat_map(|it| &it.known).any(|it| it.sets.len() > SETS_MAX) {
            return Err(Error::TooLarge(format!(
                "a subscription names more than {SETS_MAX} row sets"
            )));
        }
        if self.tokens.len() > TOKENS_MAX {
            return Err(Error::TooLarge(format!(
                "a subscription names more than {TOKENS_MAX} tokens"
            )));
        }
        Ok(())
    }
}

/// A server's reply to a subscriber.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeltaReply {
    /// The tokens without the view's rules, by position; the caller's is 0. `None`: the server cannot tell without a lookup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) misfits: Vec<(usize, Option<RulesId>)>,
    /// Stands for the server's process and cluster. Only within one do equal indexes mean equal rows.
    pub(crate) source: u64,
    pub(crate) at: Position,
    #[serde(default, skip_serializing_if = "Bytes::is_empty")]
    pub(crate) patches: Bytes,
    /// That of the resulting rows, if the server cannot vouch for the delta.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) checksum: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) is_filtered: Option<bool>,
    /// `None` from the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) meta: Option<QueryMeta>,
    /// `default_query_time` and `max_query_time` in nanoseconds, when the source is new.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) waits: Option<(u64, u64)>,
    /// `patches` are the rows of an extract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) extract: Option<Box<ExtractReply>>,
    /// Replaces the rows of the view. Consul's servers have no deltas.
    #[serde(skip)]
    pub(crate) whole: Option<Arc<Store>>,
}

impl DeltaReply {
    /// The reply with all rows of a view.
    #[must_use]
    pub fn whole(
        source: u64,
        (rows, meta): (Store, QueryMeta),
        misfits: Vec<(usize, Option<RulesId>)>,
        extract: Option<Box<ExtractReply>>,
    ) -> Self {
        Self {
            misfits,
            source,
            at: rows.position(&Subject::Nodes),
            patches: Bytes::new(),
            checksum: None,
            is_filtered: Some(false),
            meta: Some(meta),
            waits: None,
            extract,
            whole: Some(rows.into()),
        }
    }
}

impl Read {
    /// The subject whose rows answer it, if there is one.
    #[expect(clippy::wildcard_enum_match_arm, reason = "any other read goes to a server")]
    pub(crate) fn subject(&self) -> Option<Subject> {
        match &self.query {
            Query::Tree(prefix) => Some(Subject::Tree(prefix.clone())),
            Query::Services(selection) if selection.is_all() => Some(Subject::Services),
            Query::Proxies | Query::GatewayServices => Some(Subject::Services),
            Query::Nodes(selection) if selection.near.is_none() => Some(Subject::Nodes),
            Query::Instances { service, selection }
            | Query::ServiceChecks { service, selection }
            | Query::Health { service, selection, .. }
                if selection.near.is_none() =>
            {
                Some(Subject::Service(folded(service)))
            }
            _ => None,
        }
    }

    pub(crate) fn delta_call(&self) -> Option<&DeltaCall> {
        if let Query::Delta(call) = &self.query { Some(call) } else { None }
    }

    /// How long it may block, given `default_query_time` and `max_query_time`.
    pub(crate) fn wait_within(&self, (default, max): (u64, u64)) -> u64 {
        max.min(if self.has_default_wait { default } else { self.wait.unsigned_abs() })
    }
}
