//! Finds the rights of a request's caller: in this server's state, in the cache, or by a lookup elsewhere.

use std::sync::Arc;

use uwasa_consul_types::DownPolicy;
use uwasa_core::time::{Instant, SECOND, duration_nanos};

use super::cache::Key;
use crate::acl::{
    ANONYMOUS, Authorizer, DefaultPolicy, Denied, Identity, Level, Resource, Rule, RuleSet, Secret,
    Subject,
};
use crate::agent::io::{CallError, ClusterError, Content, RequestId, Response};
use crate::agent::requests::Requests;
use crate::agent::requests::task::{Origin, Purpose, Task, Wait};
use crate::agent::shared::ELECTION_GRACE;
use crate::http::TokenKind;
use crate::rpc::{Credential, ResolveCall, RpcRequest, RpcResponse};

/// Most background lookups at once, and the pause after one has failed.
const REFRESHES_MAX: usize = 16;
const REFRESH_RETRY_INTERVAL: u64 = 5 * SECOND;

/// A lookup that is under way.
pub(super) struct Lookup {
    secret: Secret,
    waiting: Vec<RequestId>,
    /// That of the cache when it began.
    generation: u64,
}

impl Requests<'_> {
    /// The rights of a token. `None`: the task waits for a lookup and is then attempted again, or it has been refused.
    pub(in crate::agent) fn identify(
        &mut self,
        mut task: Box<Task>,
        token: &Secret,
    ) -> Option<(Box<Task>, Authorizer)> {
        let gate = Arc::clone(&self.shared.gate);
        // During the lookup, the name of a prepared query may have come to mean another token.
        if let Some((_, identity)) = task.identity.take().filter(|(key, _)| *key == token.digest())
        {
            return Some((task, gate.authorizer(identity, false)));
        }
        if self.shared.is_server()
            && let Some(caller) =
                gate.resolve(&self.shared.view.store, token, || self.shared.wall(self.now))
        {
            if let Some(identity) = caller.identity.as_ref().filter(|_| self.keeps_tokens()) {
                self.acl.cache.insert(token.clone(), identity.clone(), Instant::MAX);
            }
            return Some((task, caller));
        }
        // This server has asked its leader, and now leads itself. The lookup must not wait for its own result.
        if matches!(task.origin, Origin::Own(Purpose::Lookup(_)))
            && let Some(call) = self.lookup_at_source()
            && matches!(&*task.request, RpcRequest::Resolve(asked) if asked.needs_leader)
        {
            task.request = Arc::new(RpcRequest::Resolve(call));
            self.attempt(task);
            return None;
        }
        let key = token.digest();
        let cached = self.cached(&key);
        let is_async = gate.settings.down_policy == DownPolicy::AsyncCache;
        match (cached, self.next_lookup()) {
            (Some((identity, true)), _) => return Some((task, gate.authorizer(identity, false))),
            (Some((identity, false)), Some(call)) if is_async => {
                self.look_up(token, call);
                return Some((task, gate.authorizer(identity, false)));
            }
            (cached, Some(call)) => {
                let extends =
                    cached.is_some() && gate.settings.down_policy == DownPolicy::ExtendCache;
                let (id, timeout) = (
                    task.id,
                    if extends { self.now.plus_nanos(ELECTION_GRACE) } else { Instant::MAX },
                );
                self.park(task, Wait::Identity(key), timeout);
                self.look_up(token, call).waiting.push(id);
            }
            (_, None) if self.awaits_initial_token(token) => self.retry(task),
            (_, None) => self.finish(task, Err(Denied::UnknownToken.into())),
        }
        None
    }

    /// A cached identity whose token has not expired, and whether it is fresh.
    pub(in crate::agent) fn cached(&self, key: &Key) -> Option<(Identity, bool)> {
        let (identity, is_fresh) = self.acl.cache.get(key, self.now)?;
        let is_valid = identity.expires.is_none_or(|expires| self.shared.wall_nanos() < expires);
        is_valid.then(|| (identity.clone(), is_fresh || self.keeps_tokens()))
    }

    /// Whom to ask about a token that this agent does not know; `None` if nobody knows better.
    fn next_lookup(&self) -> Option<ResolveCall> {
        let status = &self.shared.view.status;
        let follows = status.leader.is_some_and(|leader| leader != status.id);
        if follows {
            return Some(ResolveCall { needs_leader: true, ..ResolveCall::default() });
        }
        self.lookup_at_source()
    }

    /// A lookup at those who send this agent invalidations: a client's servers, or the primary datacenter.
    fn lookup_at_source(&self) -> Option<ResolveCall> {
        let call = ResolveCall { min_index: self.acl.cache.index, ..ResolveCall::default() };
        if !self.shared.is_server() {
            return Some(call);
        }
        let (datacenter, valid_in) =
            (self.shared.gate.primary()?.to_owned(), self.shared.datacenter.to_string());
        Some(ResolveCall { datacenter, valid_in, ..call })
    }

    /// Looks up the next cached tokens whose rights may have changed.
    pub(in crate::agent) fn refresh_tokens(&mut self) {
        let Some(call) = self.lookup_at_source() else { return };
        let tokens: Vec<_> = self.acl.cache.unverified().take(REFRESHES_MAX).cloned().collect();
        for token in tokens {
            self.look_up(&token, call.clone());
        }
    }

    /// The rights of a token as far as this server knows them without a lookup.
    pub(super) fn known_rights(&self, token: &Secret) -> Identity {
        let stored =
            self.shared.gate.resolve(&self.shared.view.store, token, || self.shared.wall(self.now));
        let cached = || self.cached(&token.digest()).map(|(identity, _)| identity);
        stored
            .and_then(|it| it.identity)
            .or_else(cached)
            .unwrap_or_else(|| Identity::without_rules(Subject::Unchecked, DefaultPolicy::Deny))
    }

    /// The rights with which this server would admit a token at once.
    pub(in crate::agent) fn rights_without_lookup(&self, token: &Secret) -> Option<Authorizer> {
        self.shared
            .gate
            .resolve(&self.shared.view.store, token, || self.shared.wall(self.now))
            .or_else(|| self.cached_rights(token))
    }

    /// The rights of a token that is cached and needs no refresh.
    pub(in crate::agent) fn cached_rights(&self, token: &Secret) -> Option<Authorizer> {
        let (identity, _) = self.cached(&token.digest()).filter(|(_, is_fresh)| *is_fresh)?;
        Some(self.shared.gate.authorizer(identity, false))
    }

    /// Whether this agent or its servers have ACLs on.
    pub(in crate::agent) fn has_acls_in_cluster(&self) -> bool {
        self.shared.gate.settings.is_enabled || self.acl.servers_policy.is_some()
    }

    /// The lookup of a token, which begins unless it is under way. Its result is handled in a later step.
    fn look_up(&mut self, token: &Secret, call: ResolveCall) -> &mut Lookup {
        let (key, generation) = (token.digest(), self.acl.cache.generation);
        if !self.acl.lookups.contains_key(&key) {
            let mut task = self
                .new_task(Origin::Own(Purpose::Lookup(key)), Arc::new(RpcRequest::Resolve(call)));
            task.credential = Credential::Token(token.clone());
            if self.shared.is_server() {
                (task.hold, task.until) = (ELECTION_GRACE, self.now.plus_nanos(ELECTION_GRACE));
            } else if !self.shared.knows_servers() {
                task.until = self.shared.started.plus_nanos(task.hold);
            }
            self.begin(task);
        }
        self.acl.lookups.entry(key).or_insert(Lookup {
            secret: token.clone(),
            waiting: Vec::new(),
            generation,
        })
    }

    pub(in crate::agent) fn on_lookup(&mut self, key: Key, result: Result<Response, ClusterError>) {
        let Some(Lookup { secret, waiting, generation }) = self.acl.lookups.remove(&key) else {
            return;
        };
        let found = result.and_then(|response| match response.render() {
            RpcResponse::Identity(identity) => Ok(identity),
            response => Err(ClusterError::of_response(response)),
        });
        let is_answered = matches!(found, Ok(_) | Err(ClusterError::Denied(_)));
        self.schedule_refresh(if is_answered { 0 } else { REFRESH_RETRY_INTERVAL });
        let verdict = match found {
            Ok(Some(identity)) => Ok(self.remember(secret, *identity, generation)),
            Ok(None) => {
                self.acl.cache.remove(&key);
                Ok(self.without_servers_acls())
            }
            Err(ClusterError::Denied(denied)) => {
                self.acl.cache.remove(&key);
                Err(denied)
            }
            Err(_) if waiting.is_empty() => return,
            Err(error) => self.when_down(key, &error),
        };
        for id in waiting {
            if self
                .tasks
                .get(id)
                .is_some_and(|task| matches!(task.wait, Wait::Identity(it) if it == key))
                && let Some((task, _)) = self.resume(id)
            {
                self.continue_with(task, key, verdict.clone());
            }
        }
    }

    /// A task with a cached token has waited long enough for its refresh.
    pub(in crate::agent) fn on_lookup_timeout(&mut self, task: Box<Task>, key: Key) {
        if self.cached(&key).is_none() && self.acl.lookups.contains_key(&key) {
            // It was invalidated meanwhile, and a slow lookup is no outage.
            return self.park(task, Wait::Identity(key), Instant::MAX);
        }
        let verdict = self.when_down(key, &CallError::Silent.into());
        self.continue_with(task, key, verdict);
    }

    fn continue_with(&mut self, mut task: Box<Task>, key: Key, verdict: Result<Identity, Denied>) {
        match verdict {
            Ok(identity) => {
                task.identity = Some((key, identity));
                self.attempt(task);
            }
            Err(denied) => self.finish(task, Err(denied.into())),
        }
    }

    fn fresh_until(&self) -> Instant {
        self.now.plus_nanos(duration_nanos(self.shared.gate.settings.ttl))
    }

    fn remember(&mut self, secret: Secret, mut identity: Identity, generation: u64) -> Identity {
        let key = secret.digest();
        let own = self.shared.gate.policy().unwrap_or_default();
        if identity.subject == Subject::Unchecked {
            self.acl.cache.remove(&key);
            // A server's down policy opens this agent only if that has the same.
            let is_shared = self.shared.gate.settings.down_policy == DownPolicy::Allow;
            let default = if is_shared { identity.default } else { own.max(identity.default) };
            return Identity { default, ..identity };
        }
        identity.default = if self.shared.is_server() { own } else { own.max(identity.default) };
        // A follower in the primary datacenter is about to have the token in its state.
        if generation == self.acl.cache.generation
            && (!self.shared.is_server() || self.shared.gate.primary().is_some())
        {
            self.acl.cache.insert(secret, identity.clone(), self.fresh_until());
        } else {
            self.acl.cache.update(&key, &identity);
        }
        identity
    }

    /// The server that was asked knows no tokens, so the strictest default policy that is known decides.
    fn without_servers_acls(&self) -> Identity {
        let default = self.shared.gate.policy().max(self.acl.servers_policy).unwrap_or_default();
        Identity::without_rules(Subject::Token(ANONYMOUS), default)
    }

    /// The verdict on a token that could not be looked up.
    fn when_down(&mut self, key: Key, error: &ClusterError) -> Result<Identity, Denied> {
        if self.shared.is_server() && self.shared.gate.has_global_tokens(&self.shared.view.store) {
            // The leader may have a new token. Callers give up on one that is "not found".
            let has_asked_leader = self.shared.gate.primary().is_none();
            return Err(if has_asked_leader {
                Denied::unchecked(error)
            } else {
                Denied::UnknownToken
            });
        }
        match (self.shared.gate.settings.down_policy, self.cached(&key)) {
            (DownPolicy::ExtendCache | DownPolicy::AsyncCache, Some((identity, _))) => {
                self.acl.cache.extend(&key, self.fresh_until());
                Ok(identity)
            }
            (DownPolicy::Allow, _) => {
                Ok(Identity::without_rules(Subject::Unchecked, DefaultPolicy::Allow))
            }
            _ => Err(Denied::unchecked(error)),
        }
    }

    /// The rights of this agent's recovery token, if `token` is that.
    fn recovery(&self, token: &Secret) -> Option<Authorizer> {
        let own = self.shared.gate.token(TokenKind::Recovery);
        (!own.is_empty() && own.digest() == token.digest()).then(|| {
            let node = &self.shared.settings.context.node;
            let rules = [
                Rule::exact(Resource::Agent, node, Level::Write),
                Rule::all(Resource::Node, Level::Read),
            ];
            let sets =
                smallvec::smallvec![Arc::new(RuleSet::new("agent recovery".to_owned(), &rules))];
            Identity { sets, ..Identity::without_rules(Subject::Recovery, DefaultPolicy::Deny) }
                .into()
        })
    }

    /// Answers a lookup of the driver or of another agent.
    pub(in crate::agent) fn resolve(&mut self, task: Box<Task>, call: &ResolveCall) {
        let token = task.secret();
        let is_for_driver = matches!(task.origin, Origin::Driver);
        let is_enforced = self.shared.gate.settings.is_enabled
            || call.is_for_cluster && self.acl.servers_policy.is_some();
        let (task, caller) = if !is_enforced {
            (task, Authorizer::default())
        } else if let Some(caller) =
            self.recovery(&token).filter(|_| is_for_driver && !call.is_for_cluster)
        {
            (task, caller)
        } else if !call.valid_in.is_empty() && self.shared.gate.primary().is_some() {
            return self.finish(task, Err(ClusterError::NotPrimary));
        } else {
            let Some(found) = self.identify(task, &token) else { return };
            found
        };
        if is_for_driver {
            return self.finish(task, Ok(Content::Authorizer(Box::new(caller)).into()));
        }
        let identity = match caller.identity {
            Some(identity) if !call.valid_in.is_empty() => {
                let acls = self.shared.view.store.acls();
                match acls.token_by_secret(token.expose()).map(|row| &row.object) {
                    Some(token) if token.is_local => {
                        return self.finish(task, Err(Denied::UnknownToken.into()));
                    }
                    Some(token) => Some(acls.identity(token, &call.valid_in, identity.default)),
                    // The leader has it, so this follower is about to.
                    None => return self.retry(task),
                }
            }
            identity => identity,
        };
        self.finish(task, Ok(RpcResponse::Identity(identity.map(Box::new)).into()));
    }
}
