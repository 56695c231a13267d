//! A client's auth method, and its logins and logouts. Logins have a slot of their own, so they race the changes of the method.

use serde_json::{Value, json};
use uwasa_consul_core::http::Response;
use uwasa_sim_engine::fact::acl::{AclEvent, Content, Flaw, Grants, Kind, LIFETIME, Login, Object};
use uwasa_sim_scenario::{Nanos, TokenClients};

use super::super::super::acl::Token;
use super::super::super::issuer;
use super::super::super::wall_clock::WallClock;
use super::super::Io;
use super::{grants, owner};

/// The checkers try combinations of revisions, so a method gets only a few.
const REVISIONS_MAX: u32 = 4;
/// The revisions of a token: its login, its logout, and the deletion of its method. A method is deleted by the last one too.
const LOGGED_IN: u32 = 1;
const LOGGED_OUT: u32 = 2;
const DELETED: u32 = REVISIONS_MAX + 1;
const FLAWS: [Flaw; 3] = [Flaw::Forged, Flaw::Expired, Flaw::Unbound];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Created,
    /// It has its binding rule.
    Ready,
    Deleting,
    Deleted,
}

/// Revision N of a method takes only JWTs for the audience `rN`.
pub(super) struct Method {
    object: Object,
    rule: Object,
    /// What its tokens are like, apart from their numbers.
    token: Object,
    /// The last revision whose write has begun.
    revision: u32,
    stage: Stage,
    /// The tokens of all logins that may succeed, and those that can log out.
    tokens: Vec<Object>,
    issued: Vec<(Object, Token)>,
}

/// A request in flight.
pub(super) enum Step {
    Create(Box<Method>),
    Update(u32),
    CreateRule,
    Delete,
    Logout(u32),
    /// With the token that it is to give.
    Login(Login, Option<Object>),
}

fn begin_write(object: Object, revision: u32, content: Content, io: &mut Io<'_>) {
    io.emit(AclEvent::Writes { object, revision, content }.into());
}

/// An `exp` that has passed by more than the leeway. A time of 0 would count as absent.
const fn past_expiry(wall: i64) -> i64 {
    if wall == 100 { -1 } else { wall - 100 }
}

fn present() -> Content {
    Content::Present(Grants::default())
}

impl Method {
    fn new(group: &TokenClients, io: &mut Io<'_>) -> Self {
        let [object, rule] =
            [Kind::Method, Kind::BindingRule].map(|it| owner::new_object(it, group, io));
        let is_global = !io.plan.is_secondary() && io.rng.below(3) == 0;
        let expires = io.now + LIFETIME < group.until && io.rng.below(2) == 0;
        let token = Object {
            kind: Kind::Token,
            local_to: object.local_to.filter(|_| !is_global),
            expires,
            ..object
        };
        Self {
            object,
            rule,
            token,
            revision: 0,
            stage: Stage::Created,
            tokens: Vec::new(),
            issued: Vec::new(),
        }
    }

    fn name(&self) -> String {
        format!("method-{}", self.object.number)
    }

    /// Begins the write of its next revision.
    fn put(&mut self, io: &mut Io<'_>) -> String {
        self.revision += 1;
        begin_write(self.object, self.revision, present(), io);
        let body = json!({
            "Type": "jwt", "MaxTokenTTL": if self.token.expires { LIFETIME } else { 0 },
            "TokenLocality": if self.token.local_to.is_some() { "local" } else { "global" },
            "Config": {
                "JWKSURL": "https://issuer/keys", "JWTSupportedAlgs": "ES256",
                "BoundAudiences": [format!("r{}", self.revision)], "ClaimMappings": {"app": "service"},
            },
        });
        format!("PUT acl/auth-method/{} {body}", self.name())
    }

    fn create_rule(&self, io: &mut Io<'_>) -> String {
        begin_write(self.rule, 1, present(), io);
        let body = json!({
            "AuthMethod": self.name(), "Selector": "service in value", "BindType": "service", "BindName": "acl-${value.service}",
        });
        format!("PUT acl/binding-rule {body}")
    }

    fn delete(&mut self, io: &mut Io<'_>) -> String {
        if std::mem::replace(&mut self.stage, Stage::Deleting) != Stage::Deleting {
            self.objects().for_each(|it| begin_write(it, DELETED, Content::Absent, io));
        }
        format!("DELETE acl/auth-method/{}", self.name())
    }

    /// All that its deletion takes along.
    fn objects(&self) -> impl Iterator<Item = Object> {
        [self.object, self.rule].into_iter().chain(self.tokens.iter().copied())
    }
}

#[derive(Default)]
pub(super) struct Logins(Option<Method>);

impl Logins {
    /// Begins a write of the method, of its rule, or a logout. The last is made with the token that it ends.
    pub(super) fn manage(
        &mut self,
        group: &TokenClients,
        io: &mut Io<'_>,
    ) -> Option<(Step, String, Option<Token>)> {
        let Some(method) = self.0.as_mut().filter(|it| it.stage != Stage::Deleted) else {
            let mut method = Method::new(group, io);
            let request = method.put(io);
            self.0 = None;
            return Some((Step::Create(Box::new(method)), request, None));
        };
        let (step, request) = match (method.stage, io.rng.below(12)) {
            (Stage::Created, _) => (Step::CreateRule, method.create_rule(io)),
            (Stage::Deleting, _) | (_, 0) => (Step::Delete, method.delete(io)),
            (_, 1..=3) if method.revision < REVISIONS_MAX => {
                (Step::Update(method.revision + 1), method.put(io))
            }
            _ => {
                let (object, token) = method.issued.pop()?;
                begin_write(object, LOGGED_OUT, Content::Absent, io);
                return Some((
                    Step::Logout(object.number),
                    "POST acl/logout".to_owned(),
                    Some(token),
                ));
            }
        };
        Some((step, request, None))
    }

    /// Begins a login, if there is a method or has just been one.
    pub(super) fn log_in(
        &mut self,
        group: &TokenClients,
        io: &mut Io<'_>,
    ) -> Option<(Step, String)> {
        let method = self.0.as_mut().filter(|it| it.stage != Stage::Created)?;
        let flaw = FLAWS.get(io.rng.index(4 * FLAWS.len())).copied();
        let revision = method.revision - u32::from(io.rng.below(4) == 0);
        let wall = i64::try_from(WallClock::RIGHT.at(io.now).as_secs()).unwrap_or(0);
        let mut claims =
            json!({"aud": format!("r{revision}"), "iat": wall, "exp": wall + 86_400, "app": "S1"});
        match flaw {
            Some(Flaw::Expired) => claims["exp"] = past_expiry(wall).into(),
            Some(Flaw::Unbound) => claims["app"] = Value::Null,
            Some(Flaw::Forged) | None => {}
        }
        let token = (flaw.is_none() && method.stage != Stage::Deleted).then(|| {
            let token =
                Object { number: owner::new_object(Kind::Rows, group, io).number, ..method.token };
            begin_write(token, LOGGED_IN, Content::Present(grants::of_service(None)), io);
            if method.stage == Stage::Deleting {
                begin_write(token, DELETED, Content::Absent, io);
            }
            method.tokens.push(token);
            token
        });
        let body = json!({
            "AuthMethod": method.name(), "BearerToken": issuer::sign(&claims, flaw == Some(Flaw::Forged), io.now),
            "Meta": {"object": token.map_or(String::new(), |it| format!("{}.{LOGGED_IN}", it.number))},
        });
        let (method, rule) = (method.object.number, method.rule.number);
        let login = Login { method, rule, revision, flaw, began: io.now, is_granted: false };
        Some((Step::Login(login, token), format!("POST acl/login {body}")))
    }

    /// A request has its response.
    pub(super) fn end(&mut self, step: Step, response: &Response, io: &mut Io<'_>) {
        let mut written = |number, revision| io.emit(AclEvent::Written { number, revision }.into());
        match (step, &mut self.0) {
            (Step::Login(login, token), _) => self.end_login(login, token, response, io),
            (Step::CreateRule, _) if response.status != 200 => self.0 = None,
            _ if response.status != 200 => {}
            (Step::Create(method), _) => {
                written(method.object.number, 1);
                self.0 = Some(*method);
            }
            (Step::Update(revision), Some(method)) => written(method.object.number, revision),
            (Step::CreateRule, Some(method)) => {
                written(method.rule.number, 1);
                method.stage = Stage::Ready;
            }
            (Step::Delete, Some(method)) => {
                method.objects().for_each(|it| written(it.number, DELETED));
                method.stage = Stage::Deleted;
            }
            (Step::Logout(number), _) => written(number, LOGGED_OUT),
            (Step::Update(_) | Step::CreateRule | Step::Delete, None) => {}
        }
    }

    /// A request has ended without a response. A second rule could outlive the first in a backup, which the model does not follow.
    pub(super) fn give_up(&mut self, step: &Step) {
        if matches!(step, Step::CreateRule) {
            self.0 = None;
        }
    }

    fn end_login(
        &mut self,
        login: Login,
        token: Option<Object>,
        response: &Response,
        io: &mut Io<'_>,
    ) {
        let is_granted = response.status == 200;
        if is_granted || response.status == 403 || response.body.starts_with(b"the JWT is refused")
        {
            io.emit(AclEvent::LoggedIn(Login { is_granted, ..login }).into());
        }
        let created: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let Some((object, secret)) = token.zip(created["SecretID"].as_str()) else { return };
        io.emit(AclEvent::Written { number: object.number, revision: LOGGED_IN }.into());
        let expires: Option<Nanos> = object.expires.then_some(io.now + LIFETIME);
        let token = Token { number: object.number, secret: secret.into(), expires };
        io.ledger.tokens.created.push(token.clone());
        if let Some(method) = self.0.as_mut().filter(|it| it.object.number == login.method) {
            method.issued.push((object, token));
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_expired_jwt_never_has_an_expiry_that_counts_as_absent() {
        for wall in 0..200 {
            let expiry = super::past_expiry(wall);
            assert!(expiry != 0 && expiry <= wall - 100, "{expiry} at {wall}");
        }
    }
}
