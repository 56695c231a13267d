//! What a view holds, and how a reply changes it.

use std::sync::Arc;

use bytes::Bytes;

use super::key::Shape;
use crate::acl::Authorizer;
use crate::agent::io::Settings;
use crate::api::{Cursor, DeltaReply, ExtractReply, QueryMeta};
use crate::mutant::Mutant;
use crate::store::delta::{Subject, checksum};
use crate::store::{Store, Watched};
use crate::{dns, entry};

/// The first tree nodes of the tables of a store that has any row.
const TABLES_BYTES: usize = 6 << 10;

pub(super) struct Rows {
    /// A partial store, filtered by the server.
    pub(super) store: Arc<Store>,
    /// The run of the server that they are from.
    pub(super) source: u64,
    /// The index of its reads.
    pub(super) index: u64,
    pub(super) meta: QueryMeta,
    pub(super) is_filtered: bool,
    /// Nothing has the name that was asked for.
    pub(super) is_unknown: bool,
    pub(super) extract: Option<Box<ExtractReply>>,
    /// The estimated memory.
    pub(super) bytes: usize,
    /// The store without the instances on failed nodes, for this version of those; `None` if it has none.
    pub(super) pruned: Option<(u64, Option<Arc<Store>>)>,
    /// See [`Self::leads_into_zone`].
    zone_verdict: Option<([String; 2], bool)>,
    /// For [`Mutant::RepeatsDelta`].
    last_patches: Bytes,
}

impl Rows {
    pub(super) fn cursor(&self) -> Cursor {
        Cursor(self.source, self.store.modify_index())
    }

    pub(super) fn is_polled(&self) -> bool {
        self.extract.as_ref().is_some_and(|it| it.is_polled)
    }

    /// Whether a blocking query with this index must return.
    pub(super) fn is_newer_than(&self, known: u64) -> bool {
        self.store.is_newer(self.index, known)
    }

    /// The rows after a reply, and what has changed. `None`: it does not fit `base`, has no rows of this shape, or is too large.
    pub(super) fn after(
        base: Option<&Self>,
        shape: &Shape,
        reply: &DeltaReply,
        settings: &Settings,
    ) -> Option<(Self, Vec<Watched>)> {
        if reply.patches.len() > settings.caches.encoded_view() {
            return None;
        }
        let mut store = match (shape, &reply.extract) {
            _ if reply.whole.is_some() => {
                let mut store = Store::clone(reply.whole.as_ref()?);
                store.replaced();
                store
            }
            (Shape::Subject(subject), _) => patched(base, subject, reply, settings)?,
            (Shape::Extract(_), None) => return None,
            (Shape::Extract(_), Some(extract)) if reply.patches.is_empty() => {
                let mut store = Store::clone(&base?.store);
                // Rows of another datacenter may have changed under the former index.
                if extract.is_polled {
                    store.apply_delta(&[], reply.at).ok()?;
                }
                store
            }
            (Shape::Extract(_), Some(_)) => Store::of_extract(&reply.patches, reply.at).ok()?,
        };
        let (changes, mut header) = (store.take_changed(), Vec::new());
        reply.extract.iter().for_each(|it| entry::encode(it, &mut header));
        let bytes = if is_empty(&store) {
            0
        } else {
            TABLES_BYTES + usize::try_from(store.bytes()).ok()?
        };
        let repeats = base.filter(|_| settings.mutant.is(Mutant::RepeatsDelta));
        let rows = Self {
            index: match shape {
                Shape::Subject(subject) => store.topic_index(&subject.topic()),
                Shape::Extract(_) => store.nodes().index(),
            },
            is_unknown: bytes == 0
                && shape.is_named()
                && reply.extract.as_ref().is_none_or(|it| it.query.is_none()),
            store: Arc::new(store),
            source: reply.source,
            meta: reply.meta.unwrap_or(QueryMeta::LEADER),
            is_filtered: reply.is_filtered.unwrap_or(base.is_some_and(|it| it.is_filtered)),
            extract: reply.extract.clone(),
            // The next fetch has a copy of the header.
            bytes: bytes + 2 * header.len(),
            pruned: None,
            zone_verdict: base
                .filter(|_| changes.is_empty())
                .and_then(|it| it.zone_verdict.clone()),
            last_patches: repeats.map(|_| reply.patches.clone()).unwrap_or_default(),
        };
        Some((rows, changes))
    }

    /// Whether DNS needs more than these rows.
    pub(super) fn leads_into_zone(&mut self, settings: &dns::Settings) -> bool {
        let zones = [&settings.domain, &settings.alt_domain];
        self.zone_verdict.take_if(|(known, _)| known.each_ref() != zones);
        self.zone_verdict
            .get_or_insert_with(|| {
                (zones.map(String::clone), dns::subject::leads_into_zone(&self.store, settings))
            })
            .1
    }
}

/// Every instance and check comes with its node.
fn is_empty(store: &Store) -> bool {
    store.keys().is_empty() && store.nodes().all().next().is_none()
}

/// The store after a delta, or without `base` after a snapshot.
fn patched(
    base: Option<&Rows>,
    subject: &Subject,
    reply: &DeltaReply,
    settings: &Settings,
) -> Option<Store> {
    let (mut store, patches) = match (base, &settings.shared_snapshot) {
        (Some(base), _) => (Store::clone(&base.store), &reply.patches[..]),
        (None, Some(shared)) => (shared.decode(reply)?, &[][..]),
        (None, None) => (Store::default(), &reply.patches[..]),
    };
    let is_lost = settings.mutant.is(Mutant::LosesDelta) && store.index() % 4 == 1;
    store.apply_delta(if is_lost { &[] } else { patches }, reply.at).ok()?;
    match base {
        Some(base) if settings.mutant.is(Mutant::RepeatsDelta) => {
            store.apply_delta(&base.last_patches, reply.at).ok()?
        }
        Some(_) => {}
        None => store.replaced(),
    }
    let snapshot = || store.delta(subject, None, Authorizer::open()).encode();
    reply.checksum.is_none_or(|sum| sum == checksum(&snapshot())).then_some(store)
}
