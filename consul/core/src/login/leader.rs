//! What the leader does with a login, a logout, or a change of an auth method or a binding rule.

use std::collections::BTreeMap;

use uuid::Uuid;
use uwasa_core::time::{Instant, SECOND};

use super::binding::{self, Claims, Selectors};
use super::error::{Error, InvalidRule};
pub use super::key_cache::Ticket;
use super::key_cache::{CachedKeys, RATE_MAX, Refresh};
use super::{Credentials, LoginWrite, shared_issuers};
use crate::acl::names::{SHORT_NAME_MAX, is_valid_name, shown};
use crate::acl::{ANONYMOUS, AuthMethod, BindingRule, Denied, Grants, Kind, Token};
use crate::entry::{AclChange, LoginChange};
use crate::jwt::{self, Config, InvalidJwt, InvalidMethod, Jwt, KeySet, KeySource, Signed};
use crate::store::Acls;

/// How long a request may wait for keys and for its verification. That leaves room for two fetches that time out.
const TIMEOUT: u64 = 20 * SECOND;
const TTL_MIN: u64 = 60 * SECOND;
const TTL_MAX: u64 = 24 * 3_600 * SECOND;
const GLOBAL: &str = "global";

/// Work for the driver. Each ends with the [`Report`] of the same ticket.
#[derive(Debug)]
pub enum Job {
    /// Fetches or parses the keys of an auth method.
    Load(Ticket, KeySource),
    /// Verifies a signature.
    Verify(Ticket, Signed),
}

/// The result of a [`Job`].
#[derive(Debug)]
pub enum Report {
    /// The keys, or why they could not be loaded.
    Loaded(Ticket, Result<KeySet, String>),
    /// Whether the signature is valid.
    Verified(Ticket, bool),
}

/// A request, and what the leader knows when it decides on it.
pub(crate) struct Context<'a> {
    pub(crate) acls: &'a Acls,
    pub(crate) datacenter: &'a str,
    pub(crate) is_primary: bool,
    /// The accessor of the caller's token.
    pub(crate) caller: Option<Uuid>,
    /// The number of the request, and when it arrived.
    pub(crate) request: (u64, Instant),
    pub(crate) now: Instant,
    /// The time since 1970, in nanoseconds.
    pub(crate) wall: u64,
    /// Unused random ids.
    pub(crate) ids: [Uuid; 2],
}

#[derive(Debug)]
pub(crate) enum Decision {
    Propose(AclChange),
    /// The request is decided again at this time, or when a report names it.
    Wait(Instant, Option<Job>),
}

/// A login that has been counted against the rate limit.
struct Attempt {
    began: Instant,
    /// The version of the keys against which its signature is verified, and the verdict once that has arrived.
    verification: Option<(Ticket, Option<bool>)>,
}

/// The leader's cached keys, and the logins in progress. None of it is replicated.
#[derive(Default)]
pub(crate) struct Logins {
    issuers: BTreeMap<KeySource, CachedKeys>,
    attempts: BTreeMap<u64, Attempt>,
    /// The request and the version of the keys of each running verification.
    verifying: BTreeMap<Ticket, (u64, Ticket)>,
    selectors: Selectors,
    tickets: u64,
    /// The current second, and the logins that have begun in it.
    window: (u64, u32),
}

impl Logins {
    /// Decides on a request from the current state. It may be asked any number of times about the same request.
    pub(crate) fn decide(
        &mut self,
        write: &LoginWrite,
        cx: &Context<'_>,
    ) -> Result<Decision, Error> {
        let deadline = cx.request.1.plus_nanos(TIMEOUT);
        if cx.now >= deadline {
            return Err(Error::Timeout);
        }
        self.tidy(cx.now);
        let propose = |change| Decision::Propose(AclChange::Login(change));
        let decision = match write {
            LoginWrite::Login(credentials) => self.log_in(credentials, cx)?,
            LoginWrite::Logout => Decision::Propose(AclChange::Delete(Kind::Token, own_token(cx)?)),
            LoginWrite::PutMethod(method) => self.put_method(method, cx)?,
            LoginWrite::DeleteMethod(name) => propose(LoginChange::DeleteMethod(name.clone())),
            LoginWrite::CreateRule(rule) => {
                let rule = BindingRule { id: cx.ids[0], ..rule.clone() };
                propose(LoginChange::CreateRule(valid_rule(rule, cx.acls)?))
            }
            LoginWrite::UpdateRule(rule) => {
                propose(LoginChange::UpdateRule(valid_rule(updated(rule, cx.acls)?, cx.acls)?))
            }
            LoginWrite::DeleteRule(id) => propose(LoginChange::DeleteRule(*id)),
        };
        Ok(match decision {
            Decision::Wait(until, job) => Decision::Wait(until.min(deadline), job),
            proposal => proposal,
        })
    }

    /// Takes a report, and returns the requests that are to be decided again.
    pub(crate) fn on_report(&mut self, report: Report) -> Vec<u64> {
        match report {
            Report::Loaded(ticket, result) => {
                let Some(issuer) = self.issuers.values_mut().find(|it| it.awaits(ticket)) else {
                    return Vec::new();
                };
                if let Some(why) =
                    result.as_ref().err().filter(|it| issuer.error.as_ref() != Some(it))
                {
                    tracing::warn!(target: "agent", "the keys of an ACL auth method cannot be loaded: {why}");
                }
                let changed = result.as_ref().ok().filter(|it| **it != issuer.set);
                if let Some(why) = changed.and_then(KeySet::why_useless) {
                    tracing::warn!(target: "agent", "an ACL auth method has no usable key: {why}");
                }
                issuer.finish(result)
            }
            Report::Verified(ticket, is_valid) => {
                let Some((request, version)) = self.verifying.remove(&ticket) else {
                    return Vec::new();
                };
                let attempt = self.attempts.get_mut(&request);
                if let Some(attempt) = attempt.filter(|it| it.verification == Some((version, None)))
                {
                    attempt.verification = Some((version, Some(is_valid)));
                }
                vec![request]
            }
        }
    }

    /// Once a second, starts a new window of the rate limit and forgets what has ended.
    fn tidy(&mut self, now: Instant) {
        let second = now.as_nanos() / SECOND;
        if self.window.0 != second {
            self.window = (second, 0);
            self.attempts.retain(|_, it| now.nanos_since(it.began) < TIMEOUT);
            self.verifying.retain(|_, (request, _)| self.attempts.contains_key(request));
            self.issuers.retain(|_, it| !it.are_obsolete(now));
        }
    }

    /// `None`: the issuer has been asked for its keys since the request arrived.
    fn refresh(&mut self, source: &KeySource, cx: &Context<'_>) -> Option<Decision> {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        match self.issuers.entry(source.clone()).or_default().refresh(cx.request, ticket, cx.now) {
            Refresh::Done => None,
            Refresh::Wait(until) => Some(Decision::Wait(until, None)),
            Refresh::Start => {
                Some(Decision::Wait(Instant::MAX, Some(Job::Load(ticket, source.clone()))))
            }
        }
    }

    fn error_of(&self, source: &KeySource) -> Option<&String> {
        self.issuers.get(source)?.error.as_ref()
    }

    fn put_method(&mut self, method: &AuthMethod, cx: &Context<'_>) -> Result<Decision, Error> {
        let method = valid_method(method, cx)?;
        let source = Config::of(&method)?.source;
        if let Some(wait) = self.refresh(&source, cx) {
            return Ok(wait);
        }
        if let Some(why) = self.error_of(&source) {
            return Err(InvalidMethod::Keys(why.clone()).into());
        }
        // An issuer may publish keys for other purposes, but each key that the method itself lists must take effect.
        let judge = if matches!(source, KeySource::Pem(_)) {
            KeySet::why_unusable
        } else {
            KeySet::why_useless
        };
        match self.issuers.get(&source).and_then(|it| judge(&it.set)) {
            Some(why) => Err(InvalidMethod::UnusableKeys(why).into()),
            None => Ok(Decision::Propose(AclChange::Login(LoginChange::PutMethod(method)))),
        }
    }

    fn log_in(&mut self, credentials: &Credentials, cx: &Context<'_>) -> Result<Decision, Error> {
        let (request, began) = cx.request;
        if !self.attempts.contains_key(&request) {
            if self.window.1 >= RATE_MAX {
                return Err(Error::Rate);
            }
            self.window.1 += 1;
            self.attempts.insert(request, Attempt { began, verification: None });
        }
        let description = credentials.description()?;
        let row = cx.acls.logins.method(&credentials.method).ok_or(Denied::UnknownToken)?;
        let (method, config) = (&row.object, Config::of(&row.object)?);
        check_locality(method, cx)?;
        let jwt = Jwt::parse(credentials.bearer.expose())?;
        if let Some(wait) = self.verify(&jwt, (method, &config), cx)? {
            return Ok(wait);
        }
        let signed = jwt.claims(&config, cx.wall)?;
        let claims = Claims::map(&config, &signed)?;
        // A rule may be older than the method's issuer or than this check, and a method need not name its issuer.
        let shared = signed["iss"].as_str().and_then(shared_issuers::named);
        let (mut grants, mut rules, mut ignored) = (Grants::default(), Vec::new(), None);
        for rule in cx.acls.logins.rules_of(Some(&method.name)) {
            if let Some(issuer) = shared.filter(|_| binding::admits_all(&rule.object)) {
                ignored = Some(issuer);
            } else if self.selectors.holds(&rule.object, &claims)? {
                binding::bind(
                    &rule.object,
                    (&claims, &config),
                    (cx.acls, cx.datacenter),
                    &mut grants,
                )?;
                rules.push((rule.object.id, rule.modify_index));
            }
        }
        if grants == Grants::default() {
            let remedy = ignored.map_or_else(
                || "check the selectors, and that the roles exist".to_owned(),
                |issuer| format!("rules without a selector are ignored, because {issuer} signs JWTs for all its users"),
            );
            let why = format!("no binding rule gives this identity anything: {remedy}");
            return Err(Denied::Permission(why).into());
        }
        let token = Token {
            accessor: cx.ids[0],
            secret: cx.ids[1].to_string().into(),
            description,
            grants,
            is_local: method.token_locality != GLOBAL,
            created: cx.wall,
            expires: (method.max_token_ttl > 0)
                .then(|| cx.wall.saturating_add(method.max_token_ttl)),
            auth_method: method.name.clone(),
        };
        let change = LoginChange::Issue { token, method_index: row.modify_index, rules };
        Ok(Decision::Propose(AclChange::Login(change)))
    }

    /// `None`: a current key of the auth method has signed the JWT.
    fn verify(
        &mut self,
        jwt: &Jwt<'_>,
        (method, config): (&AuthMethod, &Config),
        cx: &Context<'_>,
    ) -> Result<Option<Decision>, Error> {
        let (algorithm, source, request) = (jwt.algorithm(config)?, &config.source, cx.request.0);
        let issuer = self.issuers.get(source).filter(|it| it.are_current(source, cx.now));
        if let Some((issuer, attempt)) = issuer.zip(self.attempts.get_mut(&request)) {
            match attempt.verification.filter(|(version, _)| *version == issuer.version) {
                Some((_, Some(true))) => return Ok(None),
                Some((_, Some(false))) => {}
                Some((_, None)) => return Ok(Some(Decision::Wait(Instant::MAX, None))),
                None => {
                    if let Some(signed) = jwt.signed(algorithm, &issuer.set.keys) {
                        self.tickets += 1;
                        attempt.verification = Some((issuer.version, None));
                        self.verifying.insert(Ticket(self.tickets), (request, issuer.version));
                        let job = Job::Verify(Ticket(self.tickets), signed);
                        return Ok(Some(Decision::Wait(Instant::MAX, Some(job))));
                    }
                }
            }
            if matches!(source, KeySource::Pem(_)) {
                return Err(self.unverified(method, source));
            }
        }
        // The issuer may have a new key.
        match (self.refresh(source, cx), self.error_of(source)) {
            (Some(wait), _) => Ok(Some(wait)),
            (None, Some(_)) => Err(Error::NoKeys(method.name.clone())),
            (None, None) => Err(self.unverified(method, source)),
        }
    }

    /// Why the current keys of a method do not verify a JWT.
    fn unverified(&self, method: &AuthMethod, source: &KeySource) -> Error {
        match self.issuers.get(source).and_then(|it| it.set.why_useless()) {
            Some(why) => Error::NoUsableKey(method.name.clone(), why),
            None => InvalidJwt::Signature.into(),
        }
    }
}

/// The accessor of the caller's token, if a login has made that.
fn own_token(cx: &Context<'_>) -> Result<Uuid, Denied> {
    let row = cx.caller.filter(|it| *it != ANONYMOUS).and_then(|it| cx.acls.token(it));
    let token = &row.ok_or(Denied::UnknownToken)?.object;
    if token.auth_method.is_empty() {
        let why = "this token does not come from a login: use consul acl token delete";
        return Err(Denied::Permission(why.to_owned()));
    }
    Ok(token.accessor)
}

fn check_locality(method: &AuthMethod, cx: &Context<'_>) -> Result<(), InvalidMethod> {
    match method.token_locality.as_str() {
        GLOBAL if !cx.is_primary => Err(InvalidMethod::GlobalInSecondary),
        "" | "local" | GLOBAL => Ok(()),
        other => Err(InvalidMethod::Locality(shown(other))),
    }
}

/// The method as it is to be stored. An update may leave out the type.
fn valid_method(method: &AuthMethod, cx: &Context<'_>) -> Result<AuthMethod, InvalidMethod> {
    let AuthMethod { name, max_token_ttl: ttl, .. } = method;
    if !is_valid_name(name) || name.len() > SHORT_NAME_MAX {
        return Err(InvalidMethod::Name(shown(name)));
    }
    if *ttl != 0 && !(TTL_MIN..=TTL_MAX).contains(ttl) {
        let ttl = uwasa_core::duration::format(i64::try_from(*ttl).unwrap_or(i64::MAX));
        return Err(InvalidMethod::Ttl(ttl));
    }
    check_locality(method, cx)?;
    let old = cx.acls.logins.method(name).filter(|_| method.kind.is_empty());
    match old.map_or(&method.kind, |row| &row.object.kind).as_str() {
        jwt::TYPE => Ok(AuthMethod { kind: jwt::TYPE.to_owned(), ..method.clone() }),
        other => Err(InvalidMethod::Type(shown(other))),
    }
}

/// A rule after an update, which may leave out the auth method.
fn updated(rule: &BindingRule, acls: &Acls) -> Result<BindingRule, InvalidRule> {
    let old = &acls.logins.rule(rule.id).ok_or(InvalidRule::Missing(rule.id))?.object;
    if !rule.method.is_empty() && !rule.method.eq_ignore_ascii_case(&old.method) {
        return Err(InvalidRule::OtherMethod);
    }
    Ok(BindingRule { method: old.method.clone(), ..rule.clone() })
}

/// The rule as it is to be stored. Consul finds the rules of a method only by the exact spelling of its name.
fn valid_rule(rule: BindingRule, acls: &Acls) -> Result<BindingRule, Error> {
    let row = acls.logins.method(&rule.method);
    let method = &row.ok_or_else(|| InvalidRule::NoMethod(shown(&rule.method)))?.object;
    binding::check_rule(&rule, &Config::of(method)?)?;
    Ok(BindingRule { method: method.name.clone(), ..rule })
}
