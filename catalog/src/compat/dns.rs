//! DNS answers without ACLs, and with one lookup by a recursor.

use hickory_proto::op::Message;
use hickory_proto::rr::{Record, RecordType};
use uwasa_core::rng::Rng;

use crate::acl::Authorizer;
use crate::dns::{Outcome, QueryContext, Reply, Settings, Source, answer_as};
use crate::store::Store;

/// [`answer_from`] for a query whose source is unknown.
#[must_use]
pub fn answer(
    store: &Store,
    settings: &Settings,
    request: &Message,
    context: QueryContext,
    rng: &mut Rng,
) -> Option<Outcome> {
    answer_from(store, settings, request, context, Source::default(), rng)
}

/// [`answer_as`] for a caller that may read everything.
#[must_use]
pub fn answer_from(
    store: &Store,
    settings: &Settings,
    request: &Message,
    context: QueryContext,
    source: Source<'_>,
    rng: &mut Rng,
) -> Option<Outcome> {
    answer_as((store, Authorizer::open()), settings, request, context, source, rng)
}

impl Reply {
    /// Adds a recursor's records for [`Self::outside`].
    #[doc(hidden)]
    pub fn add_external(&mut self, records: Vec<Record>) {
        let Some(outside) = self.outside.take() else { return };
        if let Some(ttl) = outside.ttl {
            return self.add_additional(records, ttl);
        }
        let (aliases, others): (Vec<_>, Vec<_>) =
            records.into_iter().partition(|record| record.record_type() == RecordType::CNAME);
        self.aliases.extend(aliases);
        self.add(others);
    }
}
