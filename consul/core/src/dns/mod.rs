//! The sans-IO DNS interface: answers a query from the state store, or says what a recursor must be asked.

mod cache;
mod chain;
mod completion;
mod compression;
mod endpoint;
mod lookup;
mod name;
mod recursion;
mod roster;
mod route;
mod size;
mod srv;
pub mod subject;
#[cfg(test)]
pub(crate) mod tests;
mod zone;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use serde::{Deserialize, Serialize};
use uwasa_core::rng::Rng;

use crate::acl::Authorizer;
use crate::memo::Memo;
use crate::query::Failover;
pub use crate::query::Source;
use crate::store::Store;
pub use cache::AnswerCache;
pub use completion::{Completion, Lookup};
use name::NameKind;
pub use recursion::Verdict;
pub(crate) use route::Route;
use size::Budget;

/// The largest TTL, in seconds (RFC 2181, section 8).
const TTL_MAX: u32 = i32::MAX.unsigned_abs();

/// The DNS configuration. Times are in seconds.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Settings {
    /// The zone, without the trailing dot.
    pub domain: String,
    /// An alternative name of the zone; may be empty.
    pub alt_domain: String,
    /// The local datacenter.
    pub datacenter: String,
    /// The TTL of node lookups.
    pub node_ttl: u32,
    /// The TTL of service lookups, by name, `prefix*` or `*`.
    pub service_ttl: BTreeMap<String, u32>,
    /// The SOA's `refresh`, `retry`, `expire` and negative-caching TTL.
    pub soa: [u32; 4],
    /// Also excludes instances in the warning state.
    pub only_passing: bool,
    /// Sets the TC flag when instances were left out.
    pub enable_truncate: bool,
    /// Disables name compression.
    pub disable_compression: bool,
    /// Most answer records over UDP for clients without a larger EDNS size.
    pub udp_answer_limit: usize,
    /// Most addresses in an answer; 0: no limit.
    pub a_record_limit: usize,
    /// Adds node metadata as TXT records to address answers.
    pub node_meta_txt: bool,
    /// Recursors are configured for other zones.
    pub recurses: bool,
}

/// How and when a query arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct QueryContext {
    /// The query came over UDP, which limits the response size.
    pub by_datagram: bool,
    /// The Unix time, in seconds.
    pub at: u32,
}

/// The datacenter that answers, which need not be that of the agent that was asked.
#[derive(Clone, Copy)]
pub(crate) struct Answerer<'a> {
    pub(crate) store: &'a Store,
    pub(crate) memo: Option<&'a Memo>,
    pub(crate) datacenter: &'a str,
    /// Answers hold WAN addresses.
    pub(crate) translate: bool,
    /// The prepared query that the question names, if another datacenter stores it.
    pub(crate) failover: Option<&'a Failover>,
    pub(crate) caller: &'a Authorizer,
}

/// The result of a query.
#[derive(Clone, PartialEq, Debug)]
#[expect(clippy::large_enum_variant, reason = "it lives as long as one question")]
pub enum Outcome {
    /// The reply.
    Answer(Reply),
    /// The query is forwarded to a recursor.
    Forward,
}

/// A reply that is not yet encoded or trimmed to a size limit.
#[derive(Clone, PartialEq, Debug)]
pub struct Reply {
    query: Query,
    code: ResponseCode,
    authoritative: bool,
    recursion_available: bool,
    /// The answers are service instances, so a subset is a valid answer.
    is_choice: bool,
    /// Records were left out before this reply was built.
    is_truncated: bool,
    /// Another datacenter may have the name, or the end of its CNAME chain.
    leads_elsewhere: bool,
    /// The CNAME chain from the question's name to the name of `answers`.
    pub(crate) aliases: Vec<Record>,
    answers: Vec<Answer>,
    /// If the answers are a random choice of addresses of one family and nothing else: the address of each instance.
    candidates: Option<Arc<[IpAddr]>>,
    authorities: Vec<Record>,
    additionals: Vec<Record>,
    /// A name outside the zone to which the answer leads, if there are recursors. [`Completion`] resolves it, and any
    /// others.
    pub outside: Option<ExternalName>,
}

/// An answer record with its additional records.
#[derive(Clone, PartialEq, Debug)]
struct Answer {
    record: Record,
    extra: Vec<Record>,
}

/// A name outside the zone, which a recursor must resolve.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExternalName {
    /// The name.
    pub name: Name,
    /// The record type to look up.
    pub kind: RecordType,
    /// For an SRV target, the TTL of its additional records; `None`: the records go unchanged into the answer section.
    pub(crate) ttl: Option<u32>,
}

impl Reply {
    fn new(query: &Query, settings: &Settings) -> Self {
        Self {
            query: query.clone(),
            code: ResponseCode::NoError,
            authoritative: true,
            recursion_available: settings.recurses,
            is_choice: false,
            is_truncated: false,
            leads_elsewhere: false,
            aliases: Vec::new(),
            answers: Vec::new(),
            candidates: None,
            authorities: Vec::new(),
            additionals: Vec::new(),
            outside: None,
        }
    }

    fn failed(query: &Query, code: ResponseCode, recursion_available: bool) -> Self {
        Self {
            query: query.clone(),
            code,
            authoritative: false,
            recursion_available,
            is_choice: false,
            is_truncated: false,
            leads_elsewhere: false,
            aliases: Vec::new(),
            answers: Vec::new(),
            candidates: None,
            authorities: Vec::new(),
            additionals: Vec::new(),
            outside: None,
        }
    }

    pub(crate) fn add(&mut self, records: impl IntoIterator<Item = Record>) {
        self.answers.extend(records.into_iter().map(|record| Answer { record, extra: Vec::new() }));
    }

    pub(crate) fn add_additional(&mut self, records: impl IntoIterator<Item = Record>, ttl: u32) {
        self.additionals.extend(records.into_iter().map(|mut record| {
            record.ttl = ttl;
            record
        }));
    }

    /// Whether another datacenter, or the token of a prepared query, may give a better answer, so that the question must go through the agent.
    #[must_use]
    pub fn leads_elsewhere(&self) -> bool {
        self.leads_elsewhere
    }

    /// Encodes the response to `request`.
    #[must_use]
    pub fn encode(self, request: &Message, settings: &Settings, context: QueryContext) -> Vec<u8> {
        Budget::new(request, settings, context).encode(self)
    }
}

/// FORMERR for a malformed message; `None` if it has no complete header or is itself a response.
#[must_use]
pub fn refuse(bytes: &[u8]) -> Option<Vec<u8>> {
    let id = bytes.get(..2).map(|id| u16::from_be_bytes([id[0], id[1]]))?;
    // Responding to a response could loop forever.
    let is_answer = bytes.get(2).is_some_and(|flags| flags & 0x80 != 0);
    (bytes.len() >= 12 && !is_answer)
        .then(|| Message::error_msg(id, OpCode::Query, ResponseCode::FormErr).to_vec().ok())
        .flatten()
}

/// SERVFAIL for a question that neither a server nor a recursor has answered.
#[must_use]
pub fn server_failure(
    request: &Message,
    settings: &Settings,
    context: QueryContext,
) -> Option<Vec<u8>> {
    let reply = Reply::failed(request.queries.first()?, ResponseCode::ServFail, true);
    Some(reply.encode(request, settings, context))
}

/// The error code for a request that is rejected without a lookup.
fn rejection(request: &Message) -> Option<ResponseCode> {
    if request.version() > 0 {
        Some(ResponseCode::BADVERS)
    } else if request.metadata.op_code != OpCode::Query {
        Some(ResponseCode::NotImp)
    } else {
        (request.queries.len() != 1).then_some(ResponseCode::FormErr)
    }
}

/// Whether answering a message needs the state store.
#[must_use]
pub fn needs_store(request: &Message, settings: &Settings) -> bool {
    let is_question =
        request.metadata.message_type == MessageType::Query && rejection(request).is_none();
    let is_ours = |query: &Query| NameKind::new(query.name(), settings) != NameKind::Other;
    is_question && request.queries.first().is_some_and(is_ours)
}

/// Answers a query with the nodes and services that a caller may read; `None` if the message is not a query. Prepared
/// queries sort by `source`, whose address an EDNS client subnet overrides.
#[must_use]
pub fn answer_as(
    (store, caller): (&Store, &Authorizer),
    settings: &Settings,
    request: &Message,
    context: QueryContext,
    source: Source<'_>,
    rng: &mut Rng,
) -> Option<Outcome> {
    answer_shared((store, caller, None), settings, request, context, source, rng)
}

/// [`answer_as`]. With a memo, its cost does not grow with the size of a service.
#[must_use]
pub fn answer_shared(
    (store, caller, memo): (&Store, &Authorizer, Option<&Memo>),
    settings: &Settings,
    request: &Message,
    context: QueryContext,
    source: Source<'_>,
    rng: &mut Rng,
) -> Option<Outcome> {
    let answerer = Answerer {
        store,
        memo,
        datacenter: &settings.datacenter,
        translate: false,
        failover: None,
        caller,
    };
    answer_in(answerer, settings, request, context, source, rng)
}

/// [`answer_as`] in any datacenter. `settings` are those of the agent that was asked.
pub(crate) fn answer_in(
    answerer: Answerer<'_>,
    settings: &Settings,
    request: &Message,
    context: QueryContext,
    mut source: Source<'_>,
    rng: &mut Rng,
) -> Option<Outcome> {
    let query = request.queries.first()?;
    if request.metadata.message_type != MessageType::Query {
        return None;
    }
    if let Some(code) = rejection(request) {
        return Some(Outcome::Answer(Reply::failed(query, code, false)));
    }
    source.ip = subject::subnet(request).or(source.ip);
    let budget = Budget::new(request, settings, context);
    let (Answerer { store, memo, datacenter, translate, failover, caller }, at) =
        (answerer, context.at);
    let zone = zone::Zone {
        store,
        memo,
        caller,
        datacenter,
        translate,
        settings,
        query,
        source,
        at,
        rng,
        capacity: budget.capacity(),
        locations: budget.locations(),
        bytes_max: budget.bytes_max,
        cost: 0,
    };
    Some(match NameKind::new(query.name(), settings) {
        NameKind::Zone(labels) => Outcome::Answer(zone.answer(&labels, failover)),
        NameKind::Reverse(ip) => match zone.reverse(ip) {
            Some(reply) => Outcome::Answer(reply),
            None if settings.recurses => Outcome::Forward,
            None => Outcome::Answer(Reply::failed(query, ResponseCode::ServFail, true)),
        },
        NameKind::Other if settings.recurses => Outcome::Forward,
        NameKind::Other => Outcome::Answer(Reply::failed(query, ResponseCode::Refused, false)),
    })
}
