//! Sends the fetch that the readers of a view need, and follows what confirms it.

use std::sync::Arc;

use uwasa_core::time::Instant;

use super::key::{Shape, ViewKey};
use super::rows::Rows;
use super::{Context, Effect, TICK, View, Views};
use crate::acl::Secret;
use crate::agent::io::{LinkId, Proof};
use crate::agent::requests::progress::Confirmations;
use crate::api::{self, Consistency, DeltaCall, ExtractCall, Operation, Query, Read, TOKENS_MAX};
use crate::rpc::RpcRequest;
use crate::store::delta::Subject;

/// How long a fetch blocks, and how long if its rows can change without waking it.
const WAIT: api::Wait = api::WAIT_MAX / 2;
const POLL_WAIT: api::Wait = 500_000_000;
/// A blocking fetch is sent anew for each reader that arrives, so it names the tokens of only so many. The others are authorized
/// by a second fetch.
const BLOCKED_READERS_MAX: usize = 64;

/// The link of a call and when it was sent; or else, until when a leader is looked for.
type Route = Result<(LinkId, Instant), Instant>;

pub(super) struct Fetch {
    pub(super) round: u64,
    pub(super) blocks: bool,
    pub(super) has_cursor: bool,
    pub(super) is_followed: bool,
    /// It has no new reader, so no rate limit applies.
    pub(super) is_admitted: bool,
    /// The caller's first.
    pub(super) tokens: Vec<Secret>,
    pub(super) began: Instant,
    /// Until when it looks for a leader at first.
    pub(super) until: Instant,
    route: Route,
    /// Its server passes it on to another datacenter.
    is_relayed: bool,
    /// Progress reports confirm it, because none has listed it.
    is_confirmed: bool,
    /// When one that does not block takes its place.
    pub(super) expires: Instant,
}

impl Fetch {
    /// A server has read its state for the reply no earlier.
    pub(super) fn sent(&self) -> Instant {
        self.route.map_or(self.began, |(_, sent)| sent)
    }
}

impl View {
    pub(super) fn proof(&self, confirmations: &Confirmations) -> Proof {
        let mut proof = self.proof;
        if let Some(Fetch { route: Ok((link, sent)), is_confirmed: true, is_relayed, .. }) =
            self.fetch
        {
            proof.improve(confirmations.of(link, sent, is_relayed));
        }
        proof
    }

    /// The time since its rows were last known to be current.
    pub(super) fn age(&self, cx: &Context<'_>) -> Option<u64> {
        self.rows.as_ref().map(|_| self.proof(cx.confirmations).age(cx.now))
    }

    /// Keeps what has confirmed the fetch so far, and returns the fetch.
    pub(super) fn settle_proof(&mut self, cx: &Context<'_>) -> &mut Option<Fetch> {
        self.proof = self.proof(cx.confirmations);
        &mut self.fetch
    }

    fn request(&self, key: &ViewKey, fetch: &Fetch) -> Arc<RpcRequest> {
        let (selector, base) = (&key.selector, self.rows.as_ref().filter(|_| fetch.has_cursor));
        let (subject, since, extract) = match &selector.shape {
            Shape::Subject(subject) => (subject.clone(), base.map(Rows::cursor), None),
            Shape::Extract(extract) => {
                let known = base.and_then(|it| Some(it.extract.as_ref()?.stamp.clone()));
                let call = ExtractCall { extract: (**extract).clone(), known, failover: None };
                (Subject::Node(String::new()), None, Some(Box::new(call)))
            }
        };
        let (&Fetch { is_followed, is_admitted, .. }, tokens) = (fetch, fetch.tokens[1..].to_vec());
        let call = DeltaCall {
            subject,
            since,
            rules: self.rules,
            tokens,
            is_followed,
            is_admitted,
            extract,
        };
        let mut request = api::Request::new(Operation::Read(Read {
            query: Query::Delta(Box::new(call)),
            index: base.filter(|_| fetch.blocks).map_or(0, |it| it.index),
            wait: if base.is_some_and(Rows::is_polled) { POLL_WAIT } else { WAIT },
            consistency: if selector.is_stale { Consistency::Stale } else { Consistency::Leader },
            max_stale: selector.max_stale,
            cached: false,
            has_default_wait: false,
            is_repeated: false,
            as_pem: false,
        }));
        request.datacenter.clone_from(&selector.datacenter);
        Arc::new(RpcRequest::Api(request))
    }
}

impl Views {
    /// Sends or cancels the fetch of a view that has changed.
    pub(in crate::agent) fn drive_next(&mut self, cx: &mut Context<'_>) {
        let Some(key) = self.unsettled.pop_first() else { return };
        self.drive(&key, cx);
        self.schedule(&key, cx.now);
        self.enforce_limits(cx);
    }

    fn drive(&mut self, key: &Arc<ViewKey>, cx: &Context<'_>) {
        let Some(view) = self.all.get(key) else { return };
        let pending = || view.pending.iter().rev().filter_map(|id| self.reader(*id));
        let is_wanted = view.has_readers() || view.follower.is_some();
        let blocks = match &view.fetch {
            Some(fetch) if !fetch.blocks => return,
            Some(_) if !is_wanted => return self.cancel_fetch(key, cx),
            // If a blocking fetch took its place, a stream of arrivals would cancel every reply on its way.
            Some(fetch) if pending().any(|it| it.round > fetch.round) => false,
            Some(fetch)
                if fetch.expires <= cx.now || view.follower.is_some() && !fetch.is_followed =>
            {
                false
            }
            Some(_) => return,
            None if view.next_recheck() <= cx.now => false,
            None if !is_wanted => return,
            None if cx.now < view.resumes
                && pending().all(|it| view.backs_off && it.counted_in.is_some()) =>
            {
                return;
            }
            None => {
                !view.needs_reply
                    && !view.needs_snapshot
                    && view.pending.len() <= BLOCKED_READERS_MAX
                    && view.follower.as_ref().is_none_or(|it| it.has_fetched)
                    && view
                        .rows
                        .as_ref()
                        .is_some_and(|rows| pending().all(|it| it.may_block_on(rows)))
            }
        };
        self.send_fetch(key, blocks, cx);
    }

    pub(super) fn cancel_fetch(&mut self, key: &ViewKey, cx: &Context<'_>) {
        if let Some(fetch) = self.all.get_mut(key).and_then(|view| view.settle_proof(cx).take()) {
            self.extend_holds(key, &fetch, cx);
            self.effects.push_back(Effect::Cancel(fetch.round));
        }
    }

    /// The time for which a fetch has blocked is no part of its readers' search for a leader.
    pub(super) fn extend_holds(&mut self, key: &ViewKey, fetch: &Fetch, cx: &Context<'_>) {
        let until = fetch.route.err().unwrap_or(cx.now.plus_nanos(cx.hold));
        for id in self.all.get(key).filter(|_| fetch.blocks).iter().flat_map(|it| &it.pending) {
            self.readers.entry(*id).and_modify(|(_, it)| it.until = it.until.max(until));
        }
    }

    fn tokens_of(&self, view: &View, blocks: bool) -> Vec<Secret> {
        let count = if blocks || view.pending.is_empty() {
            BLOCKED_READERS_MAX
        } else {
            view.pending.len().min(TOKENS_MAX)
        };
        let readers = view.readers().take(count).filter_map(|id| Some(&self.reader(id)?.token));
        let mut tokens = Vec::new();
        for token in readers.chain(view.follower.as_ref().map(|it| &it.token)) {
            if !tokens.contains(token) {
                tokens.push(token.clone());
            }
        }
        if tokens.is_empty() {
            tokens.extend(view.recheck.as_ref().map(|it| it.token.clone()));
        }
        tokens
    }

    fn send_fetch(&mut self, key: &Arc<ViewKey>, blocks: bool, cx: &Context<'_>) {
        self.cancel_fetch(key, cx);
        let tokens = self.all.get(key).map(|view| self.tokens_of(view, blocks)).unwrap_or_default();
        let Some((view, token)) = self.all.get_mut(key).zip(tokens.first().cloned()) else {
            return;
        };
        self.round += 1;
        let (round, mut until, mut is_admitted) = (self.round, cx.now.plus_nanos(cx.hold), true);
        for id in &view.pending {
            let Some((_, reader)) = self.readers.get_mut(id) else { continue };
            until = until.min(reader.until);
            is_admitted &= *reader.counted_in.get_or_insert(round) != round;
        }
        view.recheck.iter_mut().for_each(|it| it.last = cx.now);
        // A recheck has no readers. It counts as followed, which a server answers even with streaming off.
        let is_followed = view.follower.is_some() || !view.has_readers();
        // An election wakes no fetch, so the view would go on saying that there is no leader.
        let lacks_leader = is_followed && view.rows.as_ref().is_some_and(|it| !it.meta.has_leader);
        let fetch = Fetch {
            round,
            blocks,
            has_cursor: view.rows.is_some() && !view.needs_snapshot,
            is_followed,
            is_admitted,
            tokens,
            began: cx.now,
            until,
            route: Err(until),
            is_relayed: !key.selector.datacenter.is_empty() && cx.settings.server.is_none(),
            is_confirmed: blocks && is_followed && !view.rows.as_ref().is_some_and(Rows::is_polled),
            expires: if blocks && lacks_leader { cx.now.plus_nanos(TICK) } else { Instant::MAX },
        };
        let request = view.request(key, &fetch);
        (view.fetch, view.is_charged) = (Some(fetch), false);
        self.effects.push_back(Effect::Fetch {
            key: Arc::clone(key),
            round,
            request,
            token,
            until,
        });
    }

    /// The fetch of this round was sent to a server, or waits for one.
    pub(in crate::agent) fn on_route(
        &mut self,
        key: &Arc<ViewKey>,
        round: u64,
        route: Route,
        cx: &Context<'_>,
    ) {
        let fetch = self.all.get_mut(key).and_then(|it| it.settle_proof(cx).as_mut());
        let Some(fetch) = fetch.filter(|it| it.round == round && it.route != route) else { return };
        if std::mem::replace(&mut fetch.route, route).is_ok()
            && fetch.is_followed
            && !fetch.is_confirmed
        {
            // The reply that a report has announced is lost.
            self.on_listed(key, false, cx);
        }
    }

    /// A progress report has listed the fetch of a view. Unless it was answered, it is soon replaced.
    pub(in crate::agent) fn on_listed(
        &mut self,
        key: &Arc<ViewKey>,
        is_answered: bool,
        cx: &Context<'_>,
    ) {
        let fetch = self.all.get_mut(key).and_then(|it| it.settle_proof(cx).as_mut());
        let Some(fetch) = fetch.filter(|it| it.blocks) else { return };
        fetch.is_confirmed = false;
        fetch.expires =
            if is_answered { Instant::MAX } else { fetch.expires.min(cx.now.plus_nanos(TICK / 2)) };
        self.unsettled.insert(Arc::clone(key));
    }

    /// Replaces the followed fetches that wait on a silent server.
    pub(in crate::agent) fn leave(&mut self, link: LinkId, cx: &Context<'_>) {
        let is_there =
            |it: &Fetch| it.blocks && it.is_followed && it.route.is_ok_and(|(on, _)| on == link);
        let keys = self.all.iter().filter(|(_, view)| view.fetch.as_ref().is_some_and(is_there));
        for key in Vec::from_iter(keys.map(|(key, _)| Arc::clone(key))) {
            self.send_fetch(&key, false, cx);
        }
    }
}
