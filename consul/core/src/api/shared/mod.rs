//! Reads through the [`Memo`]: a body is encoded once for each query, version and ACL view.

mod size;
mod table;
#[cfg(test)]
mod tests;

use super::{Body, Error, Format, Query, QueryMeta, Read, Reply};
use crate::acl::Authorizer;
use crate::entry;
use crate::memo::{Key, Memo, NOT_KEPT, trimmed};
use crate::store::{Store, Topic, Version, Watched};
pub(crate) use size::{QUICK_BYTES, is_small};
use table::Listing;

/// The result of a read, and whether ACLs have hidden rows from it.
pub(super) type Found = (Result<Body, Error>, bool);

fn length(found: &Found) -> usize {
    if let Ok(Body::Json(body)) = &found.0 { body.len() } else { 0 }
}

impl Read {
    /// [`Self::answer_as`], with the work shared among all callers of a memo.
    #[must_use]
    pub fn answer_shared(
        &self,
        (store, memo): (&Store, &Memo),
        format: Format<'_>,
        meta: QueryMeta,
        caller: &Authorizer,
    ) -> Reply {
        let Some(version) = self.version(store) else {
            return self.answer_as(store, format, meta, caller);
        };
        let scopes = match self.query.authorize(store, caller) {
            Ok(scopes) => scopes,
            Err(denied) => return Error::from(denied).into(),
        };
        let viewer = caller.within(&scopes);
        let key = self.key(version, format, viewer);
        let listed =
            Listing::of(&self.query, store, format).and_then(|it| it.answer(memo, &key, viewer));
        let found = listed.unwrap_or_else(|| {
            memo.get_as(&key, viewer, |viewer| {
                let mut found = self.find_visible(store, &scopes, format, viewer);
                if let Ok(Body::Json(body)) = &mut found.0 {
                    *body = trimmed(std::mem::take(body));
                }
                // A lack of memory passes, so the next caller tries again.
                let has_failed = matches!(found.0, Err(Error::Failed(_)));
                let bytes = if has_failed { NOT_KEPT } else { length(&found) };
                (found, bytes)
            })
        });
        self.reply(found, store, meta, caller)
    }

    /// Whether the memo has its answer, and that is small.
    pub(crate) fn is_ready(
        &self,
        (store, memo): (&Store, &Memo),
        format: Format<'_>,
        caller: &Authorizer,
    ) -> bool {
        let bytes = || {
            let version = self.version(store)?;
            let scopes =
                self.query.authorize(store, &Authorizer { audit: None, ..caller.clone() }).ok()?;
            let key = self.key(version, format, caller.within(&scopes));
            match Listing::of(&self.query, store, format) {
                Some(listing) => listing.ready_bytes(memo, &key),
                None => memo.peek_as(&key).as_ref().map(length),
            }
        };
        bytes().is_some_and(|bytes| bytes <= QUICK_BYTES)
    }

    fn key(&self, version: Version, format: Format<'_>, viewer: &Authorizer) -> Key {
        let mut query = Vec::with_capacity(96);
        entry::encode(&self.query, &mut query);
        Key::new("body", version)
            .and(&query)
            .and(format.datacenter.as_bytes())
            .and(&[format.pretty.into(), format.translate.into()])
            .seen_by(viewer)
    }

    /// The version of all rows that it reads. `None`: it depends on more than rows and rules, or costs less than a lookup.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn version(&self, store: &Store) -> Option<Version> {
        let mut topics = match &self.query {
            Query::Value(_)
            | Query::Transaction(_)
            | Query::Proxies
            | Query::GatewayServices
            | Query::CaRoots
            | Query::Session(_)
            | Query::Coordinates { node: Some(_), .. }
            | Query::Prepared(_)
            | Query::AllPrepared
            | Query::Explain(_)
            | Query::Execute(_)
            | Query::Acl(_)
            | Query::Delta(_) => return None,
            Query::Tree(prefix) | Query::Keys { prefix, .. }
                if size::is_tiny_tree(store, prefix) =>
            {
                return None;
            }
            Query::Node { .. }
            | Query::NodeServices { .. }
            | Query::NodeChecks { .. }
            | Query::Key(_)
            | Query::NodeSessions(_)
                if self.is_quick(store) =>
            {
                return None;
            }
            Query::Services(_) | Query::Usage => vec![Topic::Nodes, Topic::Services],
            Query::Node { .. }
            | Query::NodeServices { .. }
            | Query::NodeChecks { .. }
            | Query::Checks { .. }
            | Query::NodeSummary
            | Query::ServiceSummary => vec![Topic::Nodes, Topic::Services, Topic::Checks],
            Query::Summary(_) => vec![Topic::All],
            Query::Key(_)
            | Query::Tree(_)
            | Query::Keys { .. }
            | Query::Nodes(_)
            | Query::Instances { .. }
            | Query::ServiceChecks { .. }
            | Query::Health { .. }
            | Query::Coordinates { node: None, .. }
            | Query::NodeSessions(_)
            | Query::Sessions => {
                let Watched::Rows(topic) = self.watched() else { return None };
                vec![topic]
            }
        };
        if self.query.selection().is_some_and(|it| it.near.is_some()) {
            topics.push(Topic::Coordinates);
        }
        Some(store.version(&topics))
    }
}
