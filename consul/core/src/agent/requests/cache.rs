//! Connects the agent to its [`Views`]: hands them requests and what they read, and carries out their effects.

use std::sync::Arc;
use std::time::Duration;

use uwasa_core::time::{Instant, MILLISECOND};

use super::Requests;
use super::task::{Origin, Purpose, Task, Wait};
use super::views::{
    CachePolicy, Context, Effect, Exit, Reader, Selector, TICK, ViewKey, Views, edited,
};
use crate::acl::{Authorizer, RulesId};
use crate::agent::io::{CacheStatus, ClusterError, Content, LinkId, Response};
use crate::api::{self, Consistency};
use crate::dns;
use crate::http::TokenKind;
use crate::rpc::{Credential, Message, Progress, Staleness};
use crate::store::Store;

impl Requests<'_> {
    pub(in crate::agent) fn with_views<T>(
        &mut self,
        call: impl FnOnce(&mut Views, &mut Context<'_>) -> T,
    ) -> T {
        let mut context = Context {
            now: self.now,
            hold: self.shared.hold(),
            waits: self.shared.waits(),
            has_acls: self.has_acls_in_cluster(),
            settings: &self.shared.settings,
            links: &self.shared.links,
            confirmations: self.confirmations,
            load: self.load,
            rng: &mut self.shared.rng,
        };
        call(self.views, &mut context)
    }

    /// Makes a request of the driver a reader, if a view serves it.
    pub(super) fn choose_view(&mut self, task: &mut Task, policy: Option<CachePolicy>) {
        let is_local = api::is_local(task.request.datacenter(), &self.shared.datacenter);
        match policy {
            Some(policy) if self.shared.is_server() && is_local => {
                return self.use_own_state(task, policy);
            }
            Some(_) => task.cache = Some(CacheStatus::Miss),
            None if is_local
                && !self.shared.is_server()
                && self.shared.settings.subscribes
                && !self.shared.consul.are_used
                && self.shared.knows_servers() => {}
            None => return,
        }
        let reader = Reader::of(task, policy, is_local);
        task.reader = reader.filter(|it| self.with_views(|views, cx| views.serves(it, cx)));
    }

    /// A server's cache is its own state.
    fn use_own_state(&mut self, task: &mut Task, policy: CachePolicy) {
        let Some(is_known) = task.read().map(|read| self.views.note_own_read(read, &task.secret()))
        else {
            return;
        };
        let age = self.shared.view.bound(self.now).last_contact.saturating_mul(MILLISECOND);
        let is_stale = !self.shared.is_leader()
            && (policy.accepts(age) || self.shared.links.is_leaderless && age < policy.max_stale);
        if is_stale {
            let limit =
                (policy.max_stale < u64::MAX).then(|| Duration::from_nanos(policy.max_stale));
            task.request = edited(&task.request, |read| {
                (read.consistency, read.max_stale) = (Consistency::Stale, limit)
            });
        }
        let seconds =
            if is_stale { self.shared.view.query_meta(self.now).last_contact / 1_000 } else { 0 };
        task.cache = Some(if is_known { CacheStatus::Hit { seconds } } else { CacheStatus::Miss });
    }

    pub(super) fn read_view(&mut self, mut task: Box<Task>) {
        // This agent authorizes a cached read, so that `acl.down_policy` decides on it in an outage.
        if task.reader.as_ref().is_some_and(|it| it.policy.is_some()) && self.has_acls_in_cluster()
        {
            let token = task.secret();
            let Some((same, caller)) = self.identify(task, &token) else { return };
            task = same;
            if !caller.is_unchecked() {
                self.views.remember_rules(&token, caller.rules_id());
            }
        }
        let Some(reader) = task.reader.take() else { return self.attempt(task) };
        self.park(task, Wait::View, Instant::MAX);
        self.with_views(|views, cx| views.read(reader, cx));
    }

    pub(in crate::agent) fn on_view_effect(&mut self, effect: Effect) {
        match effect {
            Effect::Fetch { key, round, request, token, until } => {
                let mut task = self.new_task(Origin::Own(Purpose::Fetch(key, round)), request);
                (task.credential, task.until) = (Credential::Token(token), until);
                self.tasks.fetches.insert(round, task.id);
                self.begin(task);
            }
            Effect::Cancel(round) => {
                self.tasks.fetches.remove(&round).into_iter().for_each(|id| self.cancel(id))
            }
            // The links between datacenters have their own heartbeat.
            Effect::Ping if self.shared.is_server() => {}
            Effect::Ping => Vec::from_iter(self.shared.links.all_open().map(|(link, _)| link))
                .into_iter()
                .for_each(|link| self.ping(link)),
            Effect::Exit(reader, exit) => self.on_reader_exit(reader, exit),
        }
    }

    pub(in crate::agent) fn on_fetched(
        &mut self,
        key: &Arc<ViewKey>,
        round: u64,
        result: Result<Response, ClusterError>,
    ) {
        self.tasks.fetches.remove(&round);
        self.with_views(|views, cx| views.on_result(key, round, result, cx));
    }

    fn on_reader_exit(&mut self, reader: Box<Reader>, exit: Exit) {
        let Some((mut task, _)) = self.resume(reader.id) else { return };
        match exit {
            Exit::Answer(hit) => {
                task.cache = hit.status;
                let reading =
                    self.reading(&task, Arc::clone(&hit.store), hit.meta, Authorizer::default());
                self.finish(task, Ok(Content::Viewed(Box::new(hit.complete(reading))).into()));
            }
            Exit::Again => {
                task.reader = Some(reader);
                self.read_view(task);
            }
            Exit::Forward => {
                if reader.has_blocked {
                    task.request = edited(&task.request, |read| {
                        (read.wait, read.has_default_wait) = (1, false)
                    });
                }
                // Waiting in a view counts as an attempt, so that a refusal by the server does not end the query.
                task.attempt = reader.has_waited.into();
                task.retried_at = reader.has_waited.then_some(self.now);
                (task.is_charged, task.until) = (reader.is_charged, self.now.plus_nanos(task.hold));
                self.attempt(task);
            }
            Exit::Busy(text) => {
                task.cache = None;
                self.refuse_as_busy(task, text);
            }
            Exit::Unavailable => self.finish(task, Err(self.shared.unavailable())),
        }
    }

    /// Asks a server for a progress report, or moves the subscriptions away from it if it is silent.
    fn ping(&mut self, link: LinkId) {
        let now = self.now;
        if self.shared.links.is_silent(link, now) {
            return self.with_views(|views, cx| views.leave(link, cx));
        }
        match self.shared.links.open_mut(link).map(|open| &mut open.pinged) {
            Some(pinged @ None) => {
                *pinged = Some(now);
                self.shared.send(link, Message::Ping(now.as_nanos()));
            }
            Some(Some(sent)) if now.nanos_since(*sent) >= TICK => self.shared.probe(link),
            _ => {}
        }
    }

    pub(in crate::agent) fn on_progress(&mut self, link: LinkId, report: &Progress) {
        for (numbers, is_answered) in [(&report.answered, true), (&report.unconfirmed, false)] {
            for number in numbers {
                if let Some(Origin::Own(Purpose::Fetch(key, _))) = self.tasks.mark_listed(*number) {
                    let key = Arc::clone(key);
                    self.with_views(|views, cx| views.on_listed(&key, is_answered, cx));
                }
            }
        }
        self.confirmations.on_report(link, report);
    }

    /// The rows that answer an encoded question about this datacenter, filtered for the DNS token. `None`: the question must be
    /// submitted, which also opens the view, refreshes the token and deals with an outage.
    pub(in crate::agent) fn dns_view(
        &mut self,
        question: &[u8],
        settings: &dns::Settings,
        (staleness, policy): (Staleness, CachePolicy),
    ) -> Option<Arc<Store>> {
        let selector = Selector::of_local_question(question, settings, staleness)?;
        let rules = if self.has_acls_in_cluster() {
            self.cached_rights(self.shared.gate.token(TokenKind::Dns))?.rules_id()
        } else {
            RulesId::nil()
        };
        let rows = self
            .with_views(|views, cx| views.current_rows((selector, rules), settings, policy, cx))?;
        self.load.counters.hits += 1;
        Some(rows)
    }
}
