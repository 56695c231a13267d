//! Renders a server's reply to a subscriber: a delta, a snapshot or an extract.

use std::sync::Arc;

use bytes::Bytes;

use super::extract::{Collected, collect};
use super::viewed::{Proof, ViewState};
use crate::acl::Authorizer;
use crate::api::{self, Cursor, DeltaReply, ExtractCall};
use crate::entry;
use crate::memo::{Key, Memo, trimmed};
use crate::query::Failover;
use crate::rpc::RpcResponse;
use crate::store::delta::{Subject, checksum};
use crate::store::{Scope, Store, Topic};

/// A reply to a subscriber whose delta is still to be computed.
#[derive(Clone)]
pub(in crate::agent) struct Feed {
    pub(in crate::agent) store: Arc<Store>,
    pub(in crate::agent) memo: Arc<Memo>,
    pub(in crate::agent) subject: Subject,
    pub(in crate::agent) since: Option<Cursor>,
    /// `None` if its rules are not those of the view.
    pub(in crate::agent) caller: Option<Authorizer>,
    pub(in crate::agent) reply: DeltaReply,
    /// What it asks for in place of the subject, and the datacenter that answers.
    pub(in crate::agent) extract: Option<(Box<ExtractCall>, Arc<str>)>,
}

/// An encoded delta or snapshot.
#[derive(Clone, Default)]
struct Encoded {
    /// Empty if they are too large.
    patches: Bytes,
    is_too_large: bool,
    checksum: u64,
    is_uncertain: bool,
    is_filtered: Option<bool>,
}

impl Feed {
    /// The largest snapshot or delta. Reads of a larger subject go to the servers.
    fn bytes_max(&self) -> usize {
        self.memo.value_bytes_max()
    }

    pub(super) fn origin(&self) -> Option<(ViewState, Authorizer)> {
        self.extract.is_none().then_some(())?;
        let caller = Authorizer { audit: None, ..self.caller.clone()? };
        let (topic, store) = (self.subject.topic(), Arc::clone(&self.store));
        Some((
            ViewState {
                topic,
                source: self.reply.source,
                rules: caller.rules_id(),
                store,
                proof: Proof::NONE,
            },
            caller,
        ))
    }

    /// Agents mostly have rules of their own, which hide nothing of the subject.
    fn viewer(&self) -> Option<&Authorizer> {
        let caller = self.caller.as_ref()?;
        Some(caller.within(&[match &self.subject {
            _ if caller.borrower.is_some() => return Some(caller),
            _ if self.extract.is_some() => Scope::Catalog,
            Subject::Tree(prefix) => Scope::Keys(prefix),
            Subject::Node(_) | Subject::Nodes => Scope::Nodes,
            Subject::Service(_) | Subject::Services => Scope::Catalog,
        }]))
    }

    fn key(&self, since: Option<u64>, viewer: &Authorizer) -> Key {
        // A delta also depends on how far the journal reaches.
        let topic = if since.is_some() { Topic::All } else { self.subject.topic() };
        let mut name = Vec::new();
        entry::encode(&(&self.subject, since), &mut name);
        Key::new("delta", self.store.version(&[topic])).and(&name).seen_by(viewer)
    }

    /// The delta after an index, or the snapshot.
    fn encoded(&self, since: Option<u64>, viewer: &Authorizer) -> Encoded {
        if since.is_some_and(|since| self.store.is_unchanged(&self.subject, since)) {
            return Encoded::default();
        }
        self.memo.get_as(&self.key(since, viewer), viewer, |viewer| {
            let Some(delta) =
                self.store.delta_within(&self.subject, since, viewer, self.bytes_max())
            else {
                return (Encoded { is_too_large: true, ..Encoded::default() }, 0);
            };
            let patches = delta.encode();
            let is_too_large = patches.len() > self.bytes_max();
            let patches = if is_too_large { Bytes::new() } else { trimmed(patches) };
            let (bytes, checksum) = (patches.len(), checksum(&patches));
            (
                Encoded {
                    patches,
                    is_too_large,
                    checksum,
                    is_uncertain: delta.is_uncertain,
                    is_filtered: delta.is_filtered,
                },
                bytes,
            )
        })
    }

    fn needs_checksum(&self, delta: &Encoded) -> bool {
        self.since
            .is_some_and(|Cursor(source, _)| delta.is_uncertain || source != self.reply.source)
    }

    pub(super) fn is_quick(&self) -> bool {
        let Some(viewer) = self.viewer() else { return true };
        if let Some(key) = self.extract_key(viewer) {
            let ready = self.memo.peek_as::<Option<Collected>>(&key);
            return ready.flatten().is_some_and(|it| it.rows.len() <= api::QUICK_BYTES);
        }
        let ready = |since| match since {
            Some(since) if self.store.is_unchanged(&self.subject, since) => {
                Some(Encoded::default())
            }
            _ => self.memo.peek_as(&self.key(since, viewer)),
        };
        ready(self.since.map(|it| it.1)).is_some_and(|delta| {
            delta.patches.len() <= api::QUICK_BYTES
                && (!self.needs_checksum(&delta) || ready(None).is_some())
        })
    }

    /// Whether the caller has the rules of the view, and so gets rows.
    pub(in crate::agent) const fn has_rows(&self) -> bool {
        self.caller.is_some()
    }

    /// No datacenter has an instance for its prepared query; `answered` is the last that has said so.
    pub(in crate::agent) fn note_failover(&mut self, failover: Failover, answered: Arc<str>) {
        if let Some((call, datacenter)) = &mut self.extract {
            (call.failover, *datacenter) = (Some(Box::new(failover)), answered);
        }
    }

    /// The reply with the extract of the datacenter to which its prepared query has failed over.
    pub(in crate::agent) fn relay(&self, found: DeltaReply) -> RpcResponse {
        let DeltaReply { patches, is_filtered, extract, .. } = found;
        self.stamped(DeltaReply { patches, is_filtered, extract, ..self.reply.clone() })
    }

    /// Dates an extract by this state.
    fn stamped(&self, mut reply: DeltaReply) -> RpcResponse {
        if let Some(((call, _), found)) = self.extract.as_ref().zip(reply.extract.as_mut()) {
            found.stamp.cursor = Cursor(reply.source, self.store.modify_index());
            let topics = call
                .extract
                .query()
                .map_or_else(|| call.extract.root.topics(), |_| vec![Topic::All]);
            reply.at = reply.at.with_topic_index(
                topics.iter().map(|it| self.store.topic_index(it)).fold(1, u64::max),
            );
        }
        RpcResponse::Delta(Box::new(reply))
    }

    fn extract_key(&self, viewer: &Authorizer) -> Option<Key> {
        let ((call, datacenter), mut name) = (self.extract.as_ref()?, Vec::new());
        entry::encode(
            &(&call.extract, &call.failover, &**datacenter, viewer.borrower.is_some()),
            &mut name,
        );
        let topics =
            [Topic::Nodes, Topic::Services, Topic::Checks, Topic::Coordinates, Topic::Queries];
        Some(Key::new("extract", self.store.version(&topics)).and(&name).seen_by(viewer))
    }

    fn render_extract(&self) -> Option<RpcResponse> {
        let ((call, datacenter), viewer) = (self.extract.as_ref()?, self.viewer()?);
        let found = self.memo.get_as(&self.extract_key(viewer)?, viewer, |viewer| {
            let found = collect(&self.store, call, viewer, datacenter)
                .filter(|it| it.rows.len() <= self.bytes_max());
            let bytes = found.as_ref().map_or(0, |it| it.rows.len());
            (found, bytes)
        });
        let mut reply = self.reply.clone();
        if let Some(found) = found {
            if call.known.as_ref().is_none_or(|it| it.checksum != found.reply.stamp.checksum) {
                reply.patches = found.rows;
            }
            (reply.is_filtered, reply.extract) =
                (Some(found.is_filtered), Some(Box::new(found.reply)));
        }
        Some(self.stamped(reply))
    }

    pub(super) fn render(mut self) -> RpcResponse {
        if let Some(response) = self.render_extract() {
            return response;
        }
        if let Some(viewer) = self.viewer() {
            let delta = self.encoded(self.since.map(|it| it.1), viewer);
            let snapshot = self.needs_checksum(&delta).then(|| self.encoded(None, viewer));
            let whole = snapshot.as_ref().unwrap_or(&delta);
            if delta.is_too_large || whole.is_too_large {
                return RpcResponse::Api(
                    api::Error::TooLarge(format!(
                        "a view holds at most {} bytes",
                        self.bytes_max()
                    ))
                    .into(),
                );
            }
            self.reply.is_filtered = whole.is_filtered;
            (self.reply.patches, self.reply.checksum) =
                (delta.patches, snapshot.map(|it| it.checksum));
        }
        RpcResponse::Delta(Box::new(self.reply))
    }
}
