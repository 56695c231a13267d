//! The response to a request. It is rendered by the driver, so that a large one holds up no other work of the agent.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hickory_proto::op::Message;
use uwasa_core::collections::Order as _;
use uwasa_core::rng::Rng;
use uwasa_core::time::duration_nanos;

use super::LinkId;
use super::error::ClusterError;
use super::feed::Feed;
use super::viewed::{CacheStatus, Viewed};
use crate::acl::Authorizer;
use crate::agent::meter::Account;
use crate::api::{self, Format, Operation, Pending, QueryMeta};
use crate::dns::{self, Answerer, Outcome, QueryContext, Source};
use crate::entry::folded;
use crate::headroom::Headroom;
use crate::health::Past;
use crate::memo::Memo;
use crate::mutant::{Mutant, Planted};
use crate::rpc::{DnsQuestion, RpcRequest, RpcResponse};
use crate::store::{Applied, Snapshot, Store, Topic};

/// A response that is decided, but may not be rendered yet.
pub struct Response {
    pub(super) content: Content,
    pub(in crate::agent) cache: Option<CacheStatus>,
    pub(in crate::agent) account: Option<Account>,
}

pub(in crate::agent) enum Content {
    Rendered(RpcResponse),
    /// A server has begun a backup, which is to be fetched over this link.
    Remote(RpcResponse, LinkId),
    Read(Box<Reading>),
    Viewed(Box<Viewed>),
    Feed(Box<Feed>),
    Written(Box<Writing>),
    /// The rights of the driver's caller.
    Authorizer(Box<Authorizer>),
}

/// A request that this state answers.
#[derive(Clone)]
pub(in crate::agent) struct Reading {
    pub(in crate::agent) request: Arc<RpcRequest>,
    pub(in crate::agent) store: Arc<Store>,
    pub(in crate::agent) memo: Arc<Memo>,
    pub(in crate::agent) meta: QueryMeta,
    pub(in crate::agent) datacenter: Arc<str>,
    pub(in crate::agent) caller: Authorizer,
    /// The time since 1970.
    pub(in crate::agent) wall: Duration,
    /// Shuffles the answers of DNS.
    pub(in crate::agent) seed: [u8; 32],
    pub(in crate::agent) mutant: Planted,
    /// Only for the report of `consul health`.
    pub(in crate::agent) health: Option<Box<HealthSource>>,
}

/// What the report of `consul health` needs besides the state.
#[derive(Clone)]
pub(in crate::agent) struct HealthSource {
    pub(in crate::agent) past: Past,
    pub(in crate::agent) server: String,
    pub(in crate::agent) timestamp: fn(Duration) -> String,
}

/// A write that was applied.
pub(in crate::agent) struct Writing {
    pub(in crate::agent) pending: Pending,
    pub(in crate::agent) applied: Applied,
    pub(in crate::agent) datacenter: Arc<str>,
    pub(in crate::agent) pretty: bool,
}

impl From<RpcResponse> for Response {
    fn from(response: RpcResponse) -> Self {
        Content::Rendered(response).into()
    }
}

impl From<Content> for Response {
    fn from(content: Content) -> Self {
        Self { content, cache: None, account: None }
    }
}

impl Response {
    /// The response itself, if nothing is left to render, as in a refusal.
    #[must_use]
    pub const fn rendered(&self) -> Option<&RpcResponse> {
        if let Content::Rendered(response) = &self.content { Some(response) } else { None }
    }

    /// The state from which this agent answers a read, or of which it makes a backup.
    #[must_use]
    pub fn store(&self) -> Option<&Arc<Store>> {
        match &self.content {
            Content::Read(reading) => Some(&reading.store),
            _ => None,
        }
    }

    /// The rights of the caller, if the request was a [`RpcRequest::Resolve`].
    #[must_use]
    pub fn authorizer(self) -> Option<Authorizer> {
        if let Content::Authorizer(caller) = self.content {
            return Some(*caller);
        }
        let RpcResponse::Identity(identity) = self.render() else { return None };
        Some(identity.map_or_else(Authorizer::default, |it| (*it).into()))
    }

    /// The HTTP headers that say how the agent came by the answer.
    #[must_use]
    pub fn view_headers(&self) -> Vec<(&'static str, String)> {
        let mut headers = match self.cache {
            None => Vec::new(),
            Some(CacheStatus::Miss) => vec![("X-Cache", "MISS".to_owned())],
            Some(CacheStatus::Hit { seconds }) => {
                vec![("X-Cache", "HIT".to_owned()), ("Age", seconds.to_string())]
            }
        };
        if matches!(&self.content, Content::Viewed(it) if it.is_streamed) {
            headers.push(("X-Consul-Query-Backend", "streaming".to_owned()));
        }
        headers
    }

    /// The link to the server that has begun a backup.
    #[must_use]
    pub fn link(&self) -> Option<LinkId> {
        match self.content {
            Content::Remote(_, link) => Some(link),
            _ => None,
        }
    }

    /// Whether rendering is known to take little CPU time.
    #[must_use]
    pub fn is_quick(&self) -> bool {
        match &self.content {
            Content::Read(reading) => reading.is_quick(),
            Content::Viewed(viewed) => viewed.is_quick(),
            Content::Feed(feed) => feed.is_quick(),
            Content::Written(writing) => matches!(writing.applied, Applied::Change(_)),
            Content::Rendered(_) | Content::Remote(..) | Content::Authorizer(_) => true,
        }
    }

    /// The response as the server port carries it.
    #[must_use]
    pub fn render(self) -> RpcResponse {
        self.render_within(Headroom::UNLIMITED)
    }

    /// The same for a response that may be large. It is an error if it does not fit into the memory.
    #[must_use]
    pub fn render_within(self, headroom: Headroom) -> RpcResponse {
        let response = match self.content {
            Content::Rendered(response) | Content::Remote(response, _) => response,
            Content::Read(reading) => reading.render(headroom),
            Content::Viewed(viewed) => viewed.render(headroom),
            Content::Feed(feed) => feed.render(),
            Content::Authorizer(caller) => RpcResponse::Identity(caller.identity.map(Box::new)),
            Content::Written(writing) => {
                let Writing { pending, applied, datacenter, pretty } = *writing;
                let mut format = Format::new(&datacenter, pretty);
                format.headroom = headroom;
                RpcResponse::Api(pending.reply(applied, format))
            }
        };
        if let Some(account) = &self.account {
            account.count_response(&response);
        }
        response
    }
}

impl Reading {
    /// The index and the metadata of its reply, if it is a read of the API.
    pub(in crate::agent) fn index(&self) -> Option<(u64, QueryMeta)> {
        match &*self.request {
            RpcRequest::Api(api::Request { operation: Operation::Read(read), .. }) => {
                Some((read.index_in(&self.store), self.meta))
            }
            _ => None,
        }
    }

    pub(super) fn is_quick(&self) -> bool {
        match &*self.request {
            RpcRequest::Api(request @ api::Request { operation: Operation::Read(read), .. }) => {
                read.is_quick(&self.store)
                    || read.is_ready(
                        (&self.store, &self.memo),
                        Format::of(request, &self.datacenter),
                        &self.caller,
                    )
            }
            RpcRequest::Nodes(nodes) => {
                matches!(&nodes[..], [node] if api::is_small(&self.store, &Topic::Node(folded(node))))
            }
            RpcRequest::Dns(it) => dns::subject::is_quick(
                self.answerer(it),
                &it.question,
                &it.settings,
                it.by_datagram,
            ),
            _ => self.health.is_none(),
        }
    }

    pub(super) fn render(&self, headroom: Headroom) -> RpcResponse {
        match &*self.request {
            RpcRequest::Api(request) => RpcResponse::Api(self.reply(request, headroom)),
            RpcRequest::Nodes(nodes) => {
                // A name that is repeated must not multiply the answer.
                let mut nodes: Vec<String> = nodes.iter().map(|name| folded(name)).collect();
                nodes.order();
                nodes.dedup();
                RpcResponse::Nodes(
                    Snapshot::of_nodes_for(&self.store, &nodes, &self.caller).encode().into(),
                )
            }
            RpcRequest::Dns(question) => {
                RpcResponse::Dns(resolve(question, self.answerer(question), self.wall, self.seed))
            }
            // A backup is streamed from `Response::store`.
            _ => RpcResponse::Done(Ok(())),
        }
    }

    fn reply(&self, request: &api::Request, headroom: Headroom) -> api::Reply {
        let mut format = Format::of(request, &self.datacenter);
        (format.now, format.headroom) = (duration_nanos(self.wall), headroom);
        match &request.operation {
            Operation::Read(read) => {
                let mut reply =
                    read.answer_shared((&self.store, &self.memo), format, self.meta, &self.caller);
                if self.mutant.is(Mutant::RollbackKeepsTheIndex)
                    && read.index <= self.store.modify_index()
                {
                    reply.read = reply.read.map(|(index, meta)| (index.max(read.index), meta));
                }
                reply
            }
            Operation::Renew(id) => api::renewed(&self.store, *id, format),
            _ => match (&request.health, self.health.as_deref()) {
                (Some(question), Some(HealthSource { past, server, timestamp })) => {
                    let (asked, clock) = ((&**question, &self.caller), (format.now, *timestamp));
                    let report = past.report(&self.store, asked, server, clock);
                    format.large_json(&report).map_or_else(Into::into, Into::into)
                }
                _ => api::Body::Empty.into(),
            },
        }
    }

    fn answerer<'a>(&'a self, question: &'a DnsQuestion) -> Answerer<'a> {
        answerer(question, (&self.store, Some(&self.memo)), &self.datacenter, &self.caller)
    }
}

fn answerer<'a>(
    question: &'a DnsQuestion,
    (store, memo): (&'a Store, Option<&'a Memo>),
    datacenter: &'a str,
    caller: &'a Authorizer,
) -> Answerer<'a> {
    let DnsQuestion { settings, translate, failover, .. } = question;
    let is_local = api::is_local(&settings.datacenter, datacenter);
    Answerer {
        store,
        memo,
        datacenter: if is_local { &settings.datacenter } else { datacenter },
        translate: *translate && !is_local,
        failover: failover.as_deref(),
        caller,
    }
}

/// `None`: the question is one for the recursors.
fn resolve(
    question: &DnsQuestion,
    answerer: Answerer<'_>,
    wall: Duration,
    seed: [u8; 32],
) -> Option<Bytes> {
    let DnsQuestion { question, settings, by_datagram, agent, source_ip, .. } = question;
    let is_local = api::is_local(&settings.datacenter, answerer.datacenter);
    // Here the name of another datacenter's agent would mean a namesake.
    let agent = if is_local { agent } else { "" };
    let request = Message::from_vec(question).ok()?;
    let context = QueryContext {
        by_datagram: *by_datagram,
        at: u32::try_from(wall.as_secs()).unwrap_or(u32::MAX),
    };
    let (source, mut rng) = (Source::new(agent, *source_ip), Rng::from_seed(seed));
    match dns::answer_in(answerer, settings, &request, context, source, &mut rng)? {
        Outcome::Answer(reply) => Some(reply.encode(&request, settings, context).into()),
        Outcome::Forward => None,
    }
}

/// The outcome of a request whose response carries nothing: a change, or a step of a restore.
///
/// # Errors
/// The request has failed, here or on another server.
pub fn outcome(result: Result<Response, ClusterError>) -> Result<(), ClusterError> {
    match result?.render() {
        RpcResponse::Done(Ok(())) => Ok(()),
        response => Err(ClusterError::of_response(response)),
    }
}

/// Answers a question from rows of a datacenter that a server has filtered. `query` selects them, if it names a prepared query.
#[must_use]
pub fn answer_dns(
    question: &DnsQuestion,
    (rows, datacenter): (Store, &str),
    query: Option<api::Failover>,
    (wall, seed): (Duration, [u8; 32]),
) -> RpcResponse {
    let question = DnsQuestion { failover: query.map(Box::new), ..question.clone() };
    let answerer = answerer(&question, (&rows, None), datacenter, Authorizer::open());
    RpcResponse::Dns(resolve(&question, answerer, wall, seed))
}
