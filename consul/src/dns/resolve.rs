//! Resolves a DNS message: immediately from local state, or asynchronously through servers and recursors.

use std::net::IpAddr;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use hickory_proto::op::Message;
use uwasa_agent::task;
use uwasa_consul_core::acl::Authorizer;
use uwasa_consul_core::agent::Gate;
use uwasa_consul_core::dns::{self, AnswerCache, Completion, Lookup, Outcome, Source};
use uwasa_consul_core::egress::Caller;
use uwasa_consul_core::http::TokenKind;
use uwasa_consul_core::rpc::{DnsQuestion, RpcRequest, RpcResponse};
use uwasa_consul_core::store::Store;

use super::catalog::{self, Unavailable, query_context};
use super::{Dns, Options};
use crate::clock;
use crate::driver::counters;
use crate::egress::Recipient;
use crate::telemetry::sampled::Timer;

/// Longest message that is read as a question. Real ones stay below 512 bytes.
pub(super) const QUESTION_BYTES_MAX: usize = 4_096;

/// What is done with a message.
pub(super) enum Handling {
    Answer(Vec<u8>),
    /// The answer needs the network.
    Later(Box<Deferred>),
    Ignore,
}

/// A question whose answer needs the network.
pub(super) struct Deferred {
    context: Context,
    request: Message,
    bytes: Bytes,
    by_datagram: bool,
    next: Next,
    _timer: Option<Timer>,
}

/// What all lookups for one question share.
#[derive(Clone)]
struct Context {
    dns: Arc<Dns>,
    options: Arc<Options>,
    peer: IpAddr,
}

enum Next {
    AskServer,
    Forward,
    /// The catalog's answer, which leads out of the zone.
    Complete(Bytes),
}

/// The cached answers of one UDP thread, with the options and tokens by which they were made.
#[derive(Default)]
pub(super) struct Cache {
    answers: AnswerCache,
    options: Weak<Options>,
    gate: Option<Arc<Gate>>,
}

impl Cache {
    fn answers(&mut self, options: &Arc<Options>, gate: Option<&Arc<Gate>>) -> &mut AnswerCache {
        if self.options.as_ptr() != Arc::as_ptr(options)
            || self.gate.as_ref().map(Arc::as_ptr) != gate.map(Arc::as_ptr)
        {
            *self = Self {
                answers: AnswerCache::default(),
                options: Arc::downgrade(options),
                gate: gate.cloned(),
            };
        }
        &mut self.answers
    }
}

/// The rights of the DNS token; `None` if the agent must look it up.
fn rights(gate: Option<&Gate>, store: &Store) -> Option<Authorizer> {
    let Some(gate) = gate else { return Some(Authorizer::default()) };
    gate.resolve(store, gate.token(TokenKind::Dns), clock::wall)
}

impl Dns {
    /// Handles a message from `peer` without blocking. Only UDP has a cache.
    pub(super) fn handle(
        self: &Arc<Self>,
        bytes: &[u8],
        peer: IpAddr,
        cache: Option<&mut Cache>,
    ) -> Handling {
        let timer = counters::count_dns_query(bytes);
        let refuse = || dns::refuse(bytes).map_or(Handling::Ignore, Handling::Answer);
        if bytes.len() > QUESTION_BYTES_MAX {
            return refuse();
        }
        let (options, view, by_datagram) = (self.options(), self.driver.view(), cache.is_some());
        let (store, meter, now) = (&*view.store, self.driver.meter(), || self.driver.now());
        // Above the rate limit, the agent takes the query and refuses it.
        let is_fresh = view.admits(options.staleness, now)
            && !meter.refuses_reads(now)
            && !self.driver.awaits_restore(&view);
        let gate = self.driver.gate();
        let token = gate.as_ref().map(|it| it.token(TokenKind::Dns));
        let counted = |answer: Vec<u8>| {
            if is_fresh {
                meter.answered_dns(store, token, answer.len(), now);
            }
            answer
        };
        let mut cache =
            cache.filter(|_| is_fresh).map(|cache| cache.answers(&options, gate.as_ref()));
        if let Some(cache) = &mut cache
            && let Some(answer) = catalog::with_rng(|rng| cache.get(store, bytes, rng))
        {
            return Handling::Answer(counted(answer));
        }
        let Ok(request) = Message::from_vec(bytes) else { return refuse() };
        let settings = &options.settings;
        let caller = rights(gate.as_deref(), store);
        // Nothing would empty the cache at the moment when the token expires.
        let cache = cache.filter(|_| caller.as_ref().is_some_and(|it| !it.can_expire()));
        let needs_server = !(is_fresh && caller.is_some()) && dns::needs_store(&request, settings);
        let wanted = options.cache.filter(|_| needs_server).map(|it| (options.staleness, it));
        let rows = wanted
            .and_then(|it| self.driver.with(|agent, now| agent.dns_view(bytes, settings, it, now)));
        let next = if needs_server && rows.is_none() {
            Next::AskServer
        } else {
            let (context, source) =
                (query_context(by_datagram), Source::new(&self.node, Some(peer)));
            // A server has filtered the rows of a view. Otherwise, without a caller, the question needs no store.
            let caller = caller.filter(|_| rows.is_none()).unwrap_or_default();
            let state = (rows.as_deref().unwrap_or(store), &caller, Some(self.driver.memo()));
            match catalog::look_up(state, settings, &request, context, source) {
                None => return refuse(),
                Some(Outcome::Forward) => Next::Forward,
                Some(Outcome::Answer(reply)) if reply.leads_elsewhere() => Next::AskServer,
                Some(Outcome::Answer(reply)) if reply.outside.is_none() => {
                    return Handling::Answer(counted(match cache {
                        Some(it) => it.encode(store, (bytes, &request), reply, settings, context),
                        None => reply.encode(&request, settings, context),
                    }));
                }
                Some(Outcome::Answer(reply)) => {
                    Next::Complete(counted(reply.encode(&request, settings, context)).into())
                }
            }
        };
        let context = Context { dns: Arc::clone(self), options, peer };
        let bytes = Bytes::copy_from_slice(bytes);
        let deferred = Deferred { context, request, bytes, by_datagram, next, _timer: timer };
        Handling::Later(Box::new(deferred))
    }
}

impl Deferred {
    /// The answer, or SERVFAIL.
    pub(super) async fn answer(&self) -> Option<Vec<u8>> {
        let Self { context, request, bytes, by_datagram, next, .. } = self;
        let Options { settings, recursors, .. } = &*context.options;
        let from_catalog = match next {
            Next::AskServer => context.ask_catalog(bytes.clone(), *by_datagram).await,
            Next::Forward => Ok(None),
            Next::Complete(answer) => Ok(Some(answer.clone())),
        };
        let answer = match from_catalog {
            Ok(Some(answer)) => Some(answer.into()),
            Ok(None) => recursors.forward(bytes, *by_datagram).await,
            Err(Unavailable) => None,
        };
        let Some(answer) = answer else { return self.failure() };
        let Some(mut completion) = Completion::new(&answer, settings) else { return Some(answer) };
        context.complete(&mut completion).await;
        Some(completion.encode(request, settings, query_context(*by_datagram)))
    }

    /// SERVFAIL.
    pub(super) fn failure(&self) -> Option<Vec<u8>> {
        counters::count_dns_failure();
        dns::server_failure(
            &self.request,
            &self.context.options.settings,
            query_context(self.by_datagram),
        )
    }
}

impl Context {
    async fn ask_catalog(
        &self,
        question: Bytes,
        by_datagram: bool,
    ) -> Result<Option<Bytes>, Unavailable> {
        let _slot = self.dns.server_questions.try_acquire().map_err(|_| Unavailable)?;
        let mut question =
            DnsQuestion::new(question, self.options.settings.clone(), &self.dns.node);
        (question.by_datagram, question.source_ip) = (by_datagram, Some(self.peer));
        (question.staleness, question.translate) = (self.options.staleness, self.dns.translate);
        let response = self
            .dns
            .driver
            .submit_cached(RpcRequest::Dns(question).into(), self.options.cache)
            .await;
        let response = response.map_err(|_| Unavailable)?;
        let rendered = if response.is_quick() {
            Some(response.render())
        } else {
            Recipient::new(self.dns.driver.pool(), Caller::Own).render_urgently(response).await
        };
        match rendered {
            Some(RpcResponse::Dns(answer)) => Ok(answer),
            _ => Err(Unavailable),
        }
    }

    /// Makes the lookups that an answer needs; those of one round run side by side.
    async fn complete(&self, completion: &mut Completion) {
        let settings = &self.options.settings;
        loop {
            let start =
                |lookup: Lookup| (task::spawn(self.clone().look_up(lookup.clone())), lookup);
            let running: Vec<_> = completion.lookups(settings).into_iter().map(start).collect();
            if running.is_empty() {
                return;
            }
            for (task, lookup) in running {
                completion.add(&lookup, task.await.ok().flatten().as_deref(), settings);
            }
        }
    }

    async fn look_up(self, lookup: Lookup) -> Option<Vec<u8>> {
        let mut message = Message::query();
        message.metadata.recursion_desired = true;
        message.add_query(lookup.query);
        let question = message.to_vec().ok()?;
        if lookup.is_in_zone {
            return self.ask_catalog(question.into(), false).await.ok()?.map(Vec::from);
        }
        self.options.recursors.resolve(&question).await
    }
}
