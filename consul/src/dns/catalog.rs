//! Answers DNS queries from the published state store.

use std::cell::RefCell;
use std::time::{SystemTime, UNIX_EPOCH};

use hickory_proto::op::Message;
use uwasa_consul_core::acl::Authorizer;
use uwasa_consul_core::dns::{self, Outcome, QueryContext, Settings, Source};
use uwasa_consul_core::memo::Memo;
use uwasa_consul_core::store::Store;
use uwasa_core::rng::Rng;

use crate::rng;

/// No server whose catalog is fresh enough has answered.
pub(super) struct Unavailable;

/// The context of a query that arrives now.
pub(super) fn query_context(by_datagram: bool) -> QueryContext {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs());
    QueryContext { by_datagram, at: u32::try_from(now).unwrap_or(u32::MAX) }
}

/// Looks a question up in this agent's catalog.
pub(super) fn look_up(
    view: (&Store, &Authorizer, Option<&Memo>),
    settings: &Settings,
    request: &Message,
    query_context: QueryContext,
    source: Source<'_>,
) -> Option<Outcome> {
    with_rng(|rng| dns::answer_shared(view, settings, request, query_context, source, rng))
}

/// Lends this thread's RNG, which shuffles answers.
pub(super) fn with_rng<T>(call: impl FnOnce(&mut Rng) -> T) -> T {
    thread_local! {
        static RNG: RefCell<Rng> = RefCell::new(Rng::from_seed(rng::bytes()));
    }
    RNG.with_borrow_mut(call)
}
