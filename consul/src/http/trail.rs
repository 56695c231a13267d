//! Logs what the callers of the HTTP API do. [`uwasa_consul_core::request_log`] decides what, and this module finds the accessor.
//!
//! A client forwards most requests without knowing their token, so it may have to look the token up for the log. No response
//! waits for that: the line is written when the lookup ends.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use uwasa_agent::task;
use uwasa_consul_core::acl::{Denied, Secret};
use uwasa_consul_core::action::{Sender, UNCHECKED, UNKNOWN, accessor_of};
use uwasa_consul_core::agent::ClusterError;
use uwasa_consul_core::http::{AgentRequest, Parsed, Response};
use uwasa_consul_core::request_log::{Intent, Refusal, Visit};

use super::access::Caller;
use super::head::Head;
use super::{Outcome, Reply, is_blocking};
use crate::agent::RunningAgent;
use crate::backup;

/// The search for an accessor. It yields `None` without ACLs.
type Lookup = BoxFuture<'static, Option<String>>;

/// A change that is under way, with the lookup of its token.
pub(super) struct Begun(Intent, Lookup);

/// What the log needs to know of a request.
pub(super) struct Trail<'a> {
    pub(super) agent: &'a Arc<RunningAgent>,
    pub(super) head: &'a Head<'a>,
    pub(super) caller: &'a Caller,
    pub(super) token: &'a Secret,
}

impl Trail<'_> {
    /// To be called before a request is made, because a logout or a restore deletes the token that the line names.
    pub(super) fn begin(&self, parsed: &Parsed) -> Option<Box<Begun>> {
        if self.agent.log.shows_debug() && is_blocking(parsed) {
            let visit = Visit::new(self.head.method.as_str(), self.head.target, None);
            self.write(self.look_up(""), move |_, sender| visit.log(sender));
        }
        let mut intent = Intent::of(parsed, &self.agent.config.datacenter)?;
        if self.agent.config.server {
            intent.compare(&self.agent.driver.view().store);
        }
        let lookup = self.look_up(intent.datacenter());
        Some(Box::new(Begun(intent, lookup)))
    }

    /// The same for a restore, whose body is streamed and not parsed.
    pub(super) fn begin_restore(&self, datacenter: &str) -> Option<Box<Begun>> {
        let restore = Box::new(AgentRequest::Restore(Bytes::new()));
        let request = AgentRequest::In(datacenter.to_owned(), restore);
        self.begin(&Parsed::Agent { request, pretty: false })
    }

    /// To be called with a reply that is not compressed yet. Every request passes here, so the usual one returns at once.
    pub(super) fn end(
        &self,
        begun: Option<Box<Begun>>,
        reply: &Reply,
        time: impl FnOnce() -> Duration,
    ) {
        let response = if let Reply::Whole(response) = reply { Some(response) } else { None };
        let refusal =
            response.and_then(|it| Refusal::of(self.head.method.as_str(), self.head.target, it));
        if begun.is_none() && refusal.is_none() && !self.agent.log.shows_debug() {
            return;
        }
        let (status, body) = response.map_or((200, &[][..]), |it| (it.status, &it.body));
        let (mut intent, lookup) = begun.map(|it| (it.0, it.1)).unzip();
        if let Some(intent) = &mut intent
            && let Some(datacenter) = response.and_then(backup::datacenter_in)
        {
            intent.name_backup(datacenter);
        }
        let actions = intent.map(|it| it.finish(status, body, &mut self.agent.registrations()));
        let lookup = match refusal.as_ref().and_then(|it| it.accessor) {
            Some(word) => self.without_lookup(word),
            None => lookup.unwrap_or_else(|| self.look_up("")),
        };
        let visit = self.visit(status, time());
        self.write(lookup, move |agent, sender| {
            for action in actions.iter().flatten() {
                action.log(sender);
            }
            log_request(agent, sender, refusal, visit);
        });
    }

    /// Ends a request that is turned away before it is parsed. Such a caller causes no lookup at the servers.
    pub(super) fn turn_away(&self, response: Response, compress: bool) -> Outcome {
        let refusal = Refusal::of(self.head.method.as_str(), self.head.target, &response);
        let visit = self.visit(response.status, Duration::ZERO);
        let lookup = self.in_own_state().unwrap_or_else(|| self.without_lookup(UNCHECKED));
        self.write(lookup, move |agent, sender| log_request(agent, sender, refusal, visit));
        Outcome::refusal(response, compress)
    }

    fn visit(&self, status: u16, time: Duration) -> Option<Visit> {
        let Head { method, target, .. } = self.head;
        let visit = || Visit::new(method.as_str(), target, Some((status, time)));
        self.agent.log.shows_debug().then(visit)
    }

    fn without_lookup(&self, word: &str) -> Lookup {
        ready((self.agent.config.has_acls() || word == UNKNOWN).then(|| word.to_owned())).boxed()
    }

    fn in_own_state(&self) -> Option<Lookup> {
        let driver = self.agent.config.server.then_some(&self.agent.driver)?;
        Some(ready(accessor_of(&driver.identify_in(&driver.view().store, self.token)?)).boxed())
    }

    /// Begins the lookup at once, so that it reaches the servers before the request. An empty `datacenter` means the own one.
    fn look_up(&self, datacenter: &str) -> Lookup {
        if let Some(found) = self.in_own_state() {
            return found;
        }
        let (driver, token) = (self.agent.driver.clone(), self.token.clone());
        let datacenter = datacenter.to_owned();
        let lookup = async move {
            let caller = match driver.gate() {
                Some(_) => driver.identify_at(&datacenter, &token).await,
                None => driver.identify_for_cluster(&token).await,
            };
            match caller {
                Ok(caller) => accessor_of(&caller),
                Err(ClusterError::Denied(Denied::UnknownToken)) => Some(UNKNOWN.to_owned()),
                Err(_) => Some(UNCHECKED.to_owned()),
            }
        };
        let mut lookup = lookup.boxed();
        (&mut lookup).now_or_never().map_or(lookup, |found| ready(found).boxed())
    }

    /// Runs `log` now if the accessor is known, and else in a task.
    fn write(
        &self,
        lookup: Lookup,
        log: impl FnOnce(&Arc<RunningAgent>, &Sender) + Send + 'static,
    ) {
        let (agent, address) = (Arc::clone(self.agent), self.caller.address());
        let mut line = lookup.map(move |accessor| log(&agent, &Sender { address, accessor }));
        if (&mut line).now_or_never().is_none() {
            task::spawn(line);
        }
    }
}

fn log_request(
    agent: &Arc<RunningAgent>,
    sender: &Sender,
    refusal: Option<Refusal>,
    visit: Option<Visit>,
) {
    if let Some(visit) = visit {
        visit.log(sender);
    }
    let Some(refusal) = refusal else { return };
    let now = agent.driver.now();
    let (ends, line) = {
        let mut refusals = agent.refusals();
        (refusals.begin(now), refusals.note(refusal, sender))
    };
    if let Some(line) = line {
        line.log(sender);
    }
    if let Some(ends) = ends {
        let agent = Arc::clone(agent);
        task::spawn(async move {
            tokio::time::sleep(Duration::from_nanos(ends.nanos_since(now))).await;
            agent.sum_up_refusals();
        });
    }
}
