//! Writes of ACL objects: what makes one valid, and the log entry that each becomes.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use uuid::Uuid;
use uwasa_core::time::SECOND;

use super::{Reference, read_only};
use crate::acl::names::{NAME_MAX, SHORT_NAME_MAX, is_identity_name, is_valid_name, shown};
use crate::acl::{
    GLOBAL_READ_ONLY, Grants, HIDDEN, Kind, NodeIdentity, Object, Policy, Role, RuleError, Secret,
    ServiceIdentity, TEMPLATES, Template, TemplatedPolicy, Token, spelling,
};
use crate::api;
use crate::entry::AclChange;
use crate::login::LoginWrite;
use crate::store::Acls;

/// How far ahead a token may expire.
const TTL_MIN: u64 = 60 * SECOND;
const TTL_MAX: u64 = 24 * 3_600 * SECOND;
/// Ids below this one are kept for built-in objects.
const RESERVED_BELOW: u128 = 256;

/// A change of ACL objects to propose through Raft.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AclWrite(pub Box<AclMutation>);

/// Without an id, the leader creates an object and chooses one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum AclMutation {
    /// With the secret that the caller has chosen.
    Bootstrap(Secret),
    Policy {
        id: Option<Uuid>,
        policy: Policy,
    },
    Role {
        id: Option<Uuid>,
        name: String,
        description: String,
        links: Links,
    },
    Token {
        id: Option<Uuid>,
        draft: TokenDraft,
    },
    CloneToken {
        id: Uuid,
        description: String,
    },
    Delete(Kind, Uuid),
    Login(LoginWrite),
}

/// Grants as a request gives them.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Links {
    pub policies: Vec<Reference>,
    pub roles: Vec<Reference>,
    pub services: Vec<ServiceIdentity>,
    pub nodes: Vec<NodeIdentity>,
    #[serde(default)]
    pub templates: Vec<TemplatedPolicy>,
}

/// A token as a request gives it. What is empty is chosen for a new token, and kept in an existing one.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct TokenDraft {
    pub accessor: String,
    pub secret: Secret,
    pub description: String,
    pub links: Links,
    pub is_local: Option<bool>,
    pub expires: Option<u64>,
    pub ttl: Option<i64>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub auth_method: String,
}

/// Why a write is refused. No text has a secret in it.
#[derive(Debug, Error)]
pub(super) enum Invalid {
    #[error("Invalid {0:?}: no Name is set")]
    NoName(Kind),
    #[error("Invalid {0:?}: invalid Name {1:?}: use at most {2} letters, digits, '-' and '_'")]
    Name(Kind, String, usize),
    #[error(transparent)]
    Rules(#[from] RuleError),
    #[error("No such ACL {0} with ID {1:?}")]
    LinkId(&'static str, String),
    #[error("No such ACL {0} with name {1:?}")]
    LinkName(&'static str, String),
    #[error(
        "{0} identity {1:?} has an invalid name: use lowercase letters, digits, '-' and '_', with a letter or digit at both ends"
    )]
    Identity(&'static str, String),
    #[error("Node identity {0:?} needs a Datacenter")]
    NoDatacenter(String),
    #[error("Service identity {0:?} cannot specify a list of datacenters on a local token")]
    LocalDatacenters(String),
    #[error("Invalid templated policy: TemplateName {0:?} is unknown: use one of {all}", all = TEMPLATES.each_ref().map(|it| it.name).join(", "))]
    Template(String),
    #[error(
        "Invalid templated policy {0}: the variable Name cannot be {1:?}: use lowercase letters, digits, '-' and '_', with a letter or digit at both ends"
    )]
    Variable(&'static str, String),
    #[error("Invalid Token: {0} is not a valid UUID")]
    NotUuid(&'static str),
    #[error("Invalid Token: {0} begins like those of the builtin objects, which are reserved")]
    Reserved(&'static str),
    #[error("Token Expiration TTL and Expiration Time cannot both be set")]
    BothExpiries,
    #[error("ExpirationTime must be from 1m0s to 24h0m0s in the future")]
    Expiry,
    #[error("Changing a token's ExpirationTime is not permitted")]
    NewTtl,
    #[error("Cannot find token {0}")]
    NoToken(Uuid),
    /// Vault and Nomad recognize the beginning of this text. The id is left out, because it may be a secret.
    #[error("Cannot find token to delete: give its AccessorID, not its SecretID")]
    NothingToDelete,
    #[error("Deletion of the request's authorization token is not permitted")]
    OwnToken,
    #[error("The builtin global-read-only policy can only be renamed: create another policy")]
    ReadOnly,
    #[error("Only a login sets the AuthMethod of a token: leave the field out")]
    AuthMethod,
    #[error("Cannot clone a token that a login has made: log in again")]
    CloneOfLogin,
}

fn check_name(kind: Kind, name: &str, most: usize) -> Result<(), Invalid> {
    match name {
        "" => Err(Invalid::NoName(kind)),
        _ if is_valid_name(name) && name.len() <= most => Ok(()),
        _ => Err(Invalid::Name(kind, shown(name), most)),
    }
}

fn check_policy(id: Option<Uuid>, policy: &Policy, acls: &Acls) -> Result<(), Invalid> {
    let built_in = acls.policies.get(GLOBAL_READ_ONLY).filter(|_| id == Some(GLOBAL_READ_ONLY));
    if built_in
        .is_some_and(|row| row.object.rules != policy.rules || !policy.datacenters.is_empty())
    {
        return Err(Invalid::ReadOnly);
    }
    if built_in.is_none() || policy.name != read_only::NAME {
        check_name(Kind::Policy, &policy.name, SHORT_NAME_MAX)?;
    }
    Ok(())
}

fn check_identity(kind: &'static str, name: &str) -> Result<(), Invalid> {
    if is_identity_name(name) { Ok(()) } else { Err(Invalid::Identity(kind, shown(name))) }
}

pub(super) fn find_template(name: &str) -> Result<&'static Template, Invalid> {
    Template::named(name).ok_or_else(|| Invalid::Template(shown(name)))
}

pub(super) fn check_template(link: &TemplatedPolicy) -> Result<(), Invalid> {
    let (template, name) = (find_template(&link.template_name)?, link.name());
    let is_valid = is_identity_name(name) || name.is_empty() && !template.needs_name;
    if is_valid { Ok(()) } else { Err(Invalid::Variable(template.name, shown(name))) }
}

/// The ids of links, each once and in their order.
fn resolve(
    links: &[Reference],
    kind: &'static str,
    find: impl Fn(&Reference) -> Option<Uuid>,
) -> Result<Vec<Uuid>, Invalid> {
    let (mut ids, mut seen) = (Vec::new(), BTreeSet::new());
    for link in links {
        let id = find(link).ok_or_else(|| match link {
            Reference::Id(id) => Invalid::LinkId(kind, id.to_string()),
            Reference::Name(name) => Invalid::LinkName(kind, shown(name)),
        })?;
        ids.extend(seen.insert(id).then_some(id));
    }
    Ok(ids)
}

/// Each link once, in the order in which it was written. Terraform and Ansible compare what they read with what they wrote.
fn distinct<T: Ord + Clone>(links: &[T]) -> Vec<T> {
    let mut seen = BTreeSet::new();
    links.iter().filter(|link| seen.insert(*link)).cloned().collect()
}

impl Links {
    /// The `old` links are not checked again: a backup of Consul may have brought unknown ones.
    fn templates(&self, old: Option<&Grants>) -> Result<Vec<TemplatedPolicy>, Invalid> {
        let old = BTreeSet::from_iter(old.into_iter().flat_map(|it| &it.templates));
        let new = distinct(&self.templates);
        new.iter().filter(|link| !old.contains(link)).try_for_each(check_template)?;
        Ok(new)
    }

    fn grants(&self, acls: &Acls, is_local: bool, old: Option<&Grants>) -> Result<Grants, Invalid> {
        for ServiceIdentity { service_name, datacenters } in &self.services {
            check_identity("Service", service_name)?;
            if is_local && !datacenters.is_empty() {
                return Err(Invalid::LocalDatacenters(service_name.clone()));
            }
        }
        for NodeIdentity { node_name, datacenter } in &self.nodes {
            check_identity("Node", node_name)?;
            if datacenter.is_empty() {
                return Err(Invalid::NoDatacenter(node_name.clone()));
            }
        }
        let policy = |link: &Reference| match link {
            Reference::Id(id) => acls.policies.get(*id).map(|row| row.object.id),
            Reference::Name(name) => acls.policies.named(name).map(|row| row.object.id),
        };
        let role = |link: &Reference| match link {
            Reference::Id(id) => acls.roles.get(*id).map(|row| row.object.id),
            Reference::Name(name) => acls.roles.named(name).map(|row| row.object.id),
        };
        Ok(Grants {
            policies: resolve(&self.policies, "policy", policy)?,
            roles: resolve(&self.roles, "role", role)?,
            services: BTreeSet::from_iter(self.services.clone()).into_iter().collect(),
            nodes: BTreeSet::from_iter(self.nodes.clone()).into_iter().collect(),
            templates: self.templates(old)?,
        })
    }
}

/// The id that the caller has chosen, or a new one.
fn chosen(
    field: &'static str,
    text: &str,
    new_id: &mut dyn FnMut() -> Uuid,
) -> Result<Uuid, Invalid> {
    if text.is_empty() {
        return Ok(new_id());
    }
    let id =
        Uuid::try_parse(text).ok().filter(|_| text.len() == 36).ok_or(Invalid::NotUuid(field))?;
    if id.as_u128() < RESERVED_BELOW { Err(Invalid::Reserved(field)) } else { Ok(id) }
}

/// A chosen secret keeps its spelling.
fn secret(given: &Secret, new_id: &mut dyn FnMut() -> Uuid) -> Result<Secret, Invalid> {
    let id = chosen("SecretID", given.expose(), new_id)?;
    Ok(given.or(&id.to_string().into()).clone())
}

impl TokenDraft {
    fn create(
        &self,
        acls: &Acls,
        now: u64,
        new_id: &mut dyn FnMut() -> Uuid,
    ) -> Result<Token, Invalid> {
        if !self.auth_method.is_empty() {
            return Err(Invalid::AuthMethod);
        }
        let expires = match (self.expires, self.ttl) {
            (Some(_), Some(_)) => return Err(Invalid::BothExpiries),
            (at, ttl) => at.or(ttl.map(|ttl| now.saturating_add_signed(ttl))),
        };
        if expires.is_some_and(|at| !(TTL_MIN..=TTL_MAX).contains(&at.saturating_sub(now))) {
            return Err(Invalid::Expiry);
        }
        let is_local = self.is_local == Some(true);
        Ok(Token {
            accessor: chosen("AccessorID", &self.accessor, new_id)?,
            secret: secret(&self.secret, new_id)?,
            description: self.description.clone(),
            grants: self.links.grants(acls, is_local, None)?,
            is_local,
            created: now,
            expires,
            auth_method: String::new(),
        })
    }

    /// The state store refuses a change of what is fixed.
    fn update(&self, acls: &Acls, old: &Token) -> Result<Token, Invalid> {
        if self.ttl.is_some() {
            return Err(Invalid::NewTtl);
        }
        if !self.auth_method.is_empty() && !old.is_from(&self.auth_method) {
            return Err(Invalid::AuthMethod);
        }
        let secret =
            if self.secret.expose() == HIDDEN { &old.secret } else { self.secret.or(&old.secret) };
        Ok(Token {
            secret: secret.clone(),
            description: self.description.clone(),
            grants: self.links.grants(acls, old.is_local, Some(&old.grants))?,
            is_local: self.is_local.unwrap_or(old.is_local),
            expires: self.expires.or(old.expires),
            ..old.clone()
        })
    }
}

impl AclMutation {
    /// Whether it links to a templated policy.
    #[must_use]
    pub fn has_templates(&self) -> bool {
        let (Self::Role { links, .. } | Self::Token { draft: TokenDraft { links, .. }, .. }) = self
        else {
            return false;
        };
        !links.templates.is_empty()
    }
}

impl AclWrite {
    pub(crate) fn is_bootstrap(&self) -> bool {
        matches!(*self.0, AclMutation::Bootstrap(_))
    }

    /// The write, if [`Logins`](crate::login::Logins) decides on it instead of [`Self::prepare`].
    pub(crate) fn login(&self) -> Option<&LoginWrite> {
        if let AclMutation::Login(write) = &*self.0 { Some(write) } else { None }
    }

    /// Whether it concerns a local token, an auth method or a binding rule. Everything else is written in the primary
    /// datacenter. `secret` is that of the caller's token.
    pub(crate) fn is_local(&self, acls: &Acls, secret: &str) -> bool {
        match &*self.0 {
            AclMutation::Login(LoginWrite::Logout) => {
                acls.token_by_secret(secret).is_some_and(|row| row.object.is_local)
            }
            AclMutation::Login(_) => true,
            AclMutation::Token { id: None, draft } => draft.is_local == Some(true),
            AclMutation::Token { id: Some(id), .. }
            | AclMutation::CloneToken { id, .. }
            | AclMutation::Delete(Kind::Token, id) => {
                acls.token(*id).is_some_and(|row| row.object.is_local)
            }
            _ => false,
        }
    }

    /// Whether the write concerns an existing token that `acls` lacks. `secret` is the request's token.
    pub(crate) fn names_unknown_token(&self, acls: &Acls, secret: &str) -> bool {
        if let AclMutation::Token { id: Some(id), .. }
        | AclMutation::CloneToken { id, .. }
        | AclMutation::Delete(Kind::Token, id) = &*self.0
        {
            return acls.token(*id).is_none();
        }
        matches!(*self.0, AclMutation::Login(LoginWrite::Logout))
            && acls.token_by_secret(secret).is_none()
    }

    /// Prepares the log entry on the leader. `caller` is the accessor of the request's token.
    pub(crate) fn prepare(
        &self,
        acls: &Acls,
        (caller, now): (Option<Uuid>, u64),
        new_id: &mut dyn FnMut() -> Uuid,
    ) -> Result<AclChange, api::Error> {
        self.change(acls, (caller, now), new_id).map_err(|why| {
            if matches!(why, Invalid::NothingToDelete) {
                api::Error::NotFound(why.to_string())
            } else {
                api::Error::Invalid(why.to_string())
            }
        })
    }

    fn change(
        &self,
        acls: &Acls,
        (caller, now): (Option<Uuid>, u64),
        new_id: &mut dyn FnMut() -> Uuid,
    ) -> Result<AclChange, Invalid> {
        let put = |id: &Option<Uuid>, object| {
            if id.is_some() { AclChange::Update(object) } else { AclChange::Create(object) }
        };
        let stored = |id: Uuid| {
            let token = acls.token(id).map(|row| &row.object);
            token.filter(|token| !token.has_expired(|| now)).ok_or(Invalid::NoToken(id))
        };
        Ok(match &*self.0 {
            AclMutation::Bootstrap(given) => {
                let (secret, description) =
                    (secret(given, new_id)?, "Bootstrap Token (Global Management)");
                AclChange::Bootstrap(Token::management(new_id(), secret, description, now), 0)
            }
            AclMutation::Policy { id, policy } => {
                check_policy(*id, policy, acls)?;
                let rules = spelling::to_stored(&policy.rules)?;
                put(
                    id,
                    Object::Policy(Policy {
                        id: id.unwrap_or_else(new_id),
                        rules,
                        ..policy.clone()
                    }),
                )
            }
            AclMutation::Role { id, name, description, links } => {
                check_name(Kind::Role, name, NAME_MAX)?;
                let old = id.and_then(|id| acls.roles.get(id)).map(|row| &row.object.grants);
                let grants = Grants { roles: Vec::new(), ..links.grants(acls, false, old)? };
                let (name, description) = (name.clone(), description.clone());
                put(
                    id,
                    Object::Role(Role { id: id.unwrap_or_else(new_id), name, description, grants }),
                )
            }
            AclMutation::Token { id: None, draft } => {
                AclChange::Create(Object::Token(draft.create(acls, now, new_id)?))
            }
            AclMutation::Token { id: Some(id), draft } => {
                AclChange::Update(Object::Token(draft.update(acls, stored(*id)?)?))
            }
            AclMutation::CloneToken { id, .. } if !stored(*id)?.auth_method.is_empty() => {
                return Err(Invalid::CloneOfLogin);
            }
            AclMutation::CloneToken { id, description } => {
                let mut token = Token { created: now, ..stored(*id)?.clone() };
                (token.accessor, token.secret) = (new_id(), new_id().to_string().into());
                if !description.is_empty() {
                    token.description.clone_from(description);
                }
                AclChange::Create(Object::Token(token))
            }
            AclMutation::Delete(Kind::Token, id) if caller == Some(*id) => {
                return Err(Invalid::OwnToken);
            }
            AclMutation::Delete(Kind::Token, id) if acls.token(*id).is_none() => {
                return Err(Invalid::NothingToDelete);
            }
            AclMutation::Delete(Kind::Policy, GLOBAL_READ_ONLY) => return Err(Invalid::ReadOnly),
            AclMutation::Delete(kind, id) => AclChange::Delete(*kind, *id),
            AclMutation::Login(_) => unreachable!("the leader passes it to `Logins`"),
        })
    }
}
