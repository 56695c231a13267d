//! The objects that one client creates, changes and deletes with the management token.

use serde_json::Value;
use uwasa_consul_core::http::Response;
use uwasa_sim_engine::fact::acl::{ANONYMOUS, AclEvent, Content, Grants, Kind, LIFETIME, Object};
use uwasa_sim_scenario::TokenClients;

use super::super::super::acl::Token;
use super::super::Io;
use super::endpoints::{NODE, ROWS};
use super::{grants, probe};

/// How many objects of each kind a client wants, in the order in which it creates them.
const WANTED: [(Kind, usize); 8] = [
    (Kind::Policy, 1),
    (Kind::Token, 1),
    (Kind::Rows, 1),
    (Kind::Policy, 2),
    (Kind::Role, 1),
    (Kind::Token, 2),
    (Kind::Session, 1),
    (Kind::Query, 1),
];
/// The checkers try combinations of revisions, so an object gets only a few.
const REVISIONS_MAX: u32 = 3;
const ANONYMOUS_ID: &str = "00000000-0000-0000-0000-000000000002";

struct Owned {
    object: Object,
    /// Empty until its creation is acknowledged.
    id: String,
    revision: u32,
    /// A write has no answer, and may take effect at any time. Only a deletion ends that.
    is_in_doubt: bool,
}

/// A write in flight.
pub(super) struct Change {
    pub(super) object: Object,
    pub(super) revision: u32,
    pub(super) deletes: bool,
}

#[derive(Default)]
pub(super) struct Owner(Vec<Owned>);

impl Owner {
    /// The numbers and ids of its objects of a kind.
    pub(super) fn all(&self, kind: Kind) -> impl Iterator<Item = (u32, &str)> {
        let usable = self.0.iter().filter(move |it| it.object.kind == kind && !it.is_in_doubt);
        usable.map(|it| (it.object.number, it.id.as_str()))
    }

    /// Leaves an object as it is.
    pub(super) fn forget(&mut self, number: u32) {
        self.0.retain(|it| it.object.number != number);
    }

    /// The position of the object to write next, if it is time for a write.
    fn choose(&mut self, group: &TokenClients, io: &mut Io<'_>) -> Option<usize> {
        self.0.retain(|it| !it.id.is_empty() && it.object.number != ANONYMOUS);
        let is_due = io.rng.below(2) == 0;
        if let Some(place) = self.0.iter().position(|it| it.is_in_doubt) {
            return is_due.then_some(place);
        }
        let missing = WANTED.iter().find(|(kind, count)| self.all(*kind).count() < *count);
        let (object, id, revision) = match (missing, io.rng.below(100)) {
            (Some((kind, _)), _) if is_due => (new_object(*kind, group, io), "", 0),
            (_, 0) if !io.plan.is_secondary() => {
                io.ledger.tokens.anonymous_revision += 1;
                (Object::ANONYMOUS, ANONYMOUS_ID, io.ledger.tokens.anonymous_revision - 1)
            }
            (_, 1..=20) if !self.0.is_empty() => {
                let place = io.rng.index(self.0.len());
                return matches!(
                    self.0[place].object.kind,
                    Kind::Policy | Kind::Role | Kind::Token
                )
                .then_some(place);
            }
            _ => return None,
        };
        self.0.push(Owned { object, id: id.into(), revision, is_in_doubt: false });
        Some(self.0.len() - 1)
    }

    /// Begins a write now and then, and returns it with its request.
    pub(super) fn begin(
        &mut self,
        group: &TokenClients,
        prefix: &str,
        io: &mut Io<'_>,
    ) -> Option<(Change, String)> {
        let place = self.choose(group, io)?;
        let it = &mut self.0[place];
        it.revision += 1;
        let (object, revision) = (it.object, it.revision);
        let may_go = revision > 1 && object.number != ANONYMOUS && !object.expires;
        let deletes = std::mem::replace(&mut it.is_in_doubt, true) || may_go && io.rng.below(5) < 2;
        let (request, content) = if deletes {
            io.ledger.tokens.deleting = Some((object.number, io.now));
            (format!("DELETE {}", it.path()), Content::Absent)
        } else {
            let (request, grants) = self.put(&self.0[place], prefix, io);
            (request, Content::Present(grants))
        };
        io.emit(AclEvent::Writes { object, revision, content }.into());
        Some((Change { object, revision, deletes }, request))
    }

    fn put(&self, it: &Owned, prefix: &str, io: &mut Io<'_>) -> (String, Grants) {
        let Object { number, kind, local_to, expires } = it.object;
        let plain = |request| (request, Grants::default());
        let (mut body, grants) = match kind {
            Kind::Rows => {
                let steps = ROWS.map(probe::expand).concat().join(",");
                return plain(format!("PUT txn [{}]", steps.replace("{p}", prefix)));
            }
            Kind::Session => {
                return plain(format!(r#"PUT session/create {{"Node":"{NODE}","Checks":[]}}"#));
            }
            Kind::Query => {
                return plain(format!(
                    r#"POST query {{"Name":"acl-q{number}","Service":{{"Service":"acl-s1"}}}}"#
                ));
            }
            Kind::Method | Kind::BindingRule => unreachable!("`Logins` owns those"),
            Kind::Policy => grants::policy(prefix, io),
            Kind::Role | Kind::Token => {
                let of = |kind, field| self.all(kind).map(move |(number, id)| (field, number, id));
                let roles = of(Kind::Role, "Roles").filter(|_| kind == Kind::Token);
                let targets: Vec<_> = of(Kind::Policy, "Policies").chain(roles).collect();
                grants::links(&targets, local_to.is_some(), io)
            }
        };
        body["Description"] = format!("{number}.{}", it.revision).into();
        if kind == Kind::Token {
            body["Local"] = local_to.is_some().into();
        } else {
            body["Name"] = format!("object-{number}").into();
        }
        if expires && it.revision == 1 {
            body["ExpirationTTL"] = format!("{LIFETIME}ns").into();
        }
        (format!("PUT {} {body}", it.path()), grants)
    }

    /// A write has its response.
    pub(super) fn end(&mut self, change: &Change, response: &Response, io: &mut Io<'_>) {
        let Change { object: Object { number, kind, local_to, expires }, revision, deletes } =
            *change;
        let Some(it) = self.0.iter_mut().find(|it| it.object.number == number) else { return };
        if deletes && response.status == 404 {
            // An earlier attempt or a restore has deleted the token.
            return self.forget(number);
        }
        if response.status != 200 {
            // A restore has taken what it builds on. A local token may only be ahead of replication.
            if response.status == 400 && local_to.is_none() || kind == Kind::Session {
                self.0.retain(|it| it.is_in_doubt);
            }
            return;
        }
        io.emit(AclEvent::Written { number, revision }.into());
        it.is_in_doubt = false;
        if it.id.is_empty() {
            let created: Value = serde_json::from_slice(&response.body).unwrap_or_default();
            it.id =
                created["ID"].as_str().or(created["AccessorID"].as_str()).unwrap_or(NODE).into();
            let expires = expires.then_some(io.now + LIFETIME);
            let token =
                created["SecretID"].as_str().map(|it| Token { number, secret: it.into(), expires });
            io.ledger.tokens.created.extend(token);
        } else if deletes || revision >= REVISIONS_MAX || io.rng.below(3) == 0 {
            self.forget(number);
        }
    }
}

impl Owned {
    fn path(&self) -> String {
        format!("acl/{:?}/{}", self.object.kind, self.id).trim_end_matches('/').to_lowercase()
    }
}

pub(super) fn new_object(kind: Kind, group: &TokenClients, io: &mut Io<'_>) -> Object {
    let (plan, position) = (io.plan, io.plan.position());
    io.ledger.tokens.objects += 1;
    let datacenters = plan.federation.as_ref().map_or(1, |it| it.names.len());
    let number = u32::try_from(io.ledger.tokens.objects as usize * datacenters + position)
        .unwrap_or(u32::MAX);
    let is_local = match kind {
        Kind::Policy | Kind::Role => false,
        Kind::Token => {
            (!plan.is_secondary() || plan.acls().replicates_tokens) && io.rng.below(4) == 0
        }
        Kind::Rows | Kind::Session | Kind::Query | Kind::Method | Kind::BindingRule => true,
    };
    let expires = kind == Kind::Token && io.now + LIFETIME < group.until && io.rng.below(2) == 0;
    Object { number, kind, local_to: is_local.then_some(position), expires }
}

/// The numbers and revisions in a list of objects.
pub(super) fn revisions(list: &[u8]) -> Vec<(u32, u32)> {
    let read = |object: &Value| {
        // The description of a login's token ends with its `Meta`.
        let text = object["Description"].as_str()?.trim_end_matches("\"}").rsplit('"').next()?;
        let (number, revision) = text.split_once('.')?;
        number.parse().ok().zip(revision.parse().ok())
    };
    let list: Value = serde_json::from_slice(list).unwrap_or_default();
    list.as_array().into_iter().flatten().filter_map(read).collect()
}
