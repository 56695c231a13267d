//! Reads of ACL objects, explanations of verdicts, and the copy for a secondary datacenter.

use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

use super::AclCopy;
use super::shape::{PolicyShape, RoleShape, Secrecy, TokenShape};
use super::{LoginRead, Resolver, TemplateRead, expanded, read_only};
use crate::acl::{
    ANONYMOUS, Access, Authorizer, DefaultPolicy, Denied, Explanation, Kind, Object, Policy,
    Resource, Right, Token,
};
use crate::api::{Body, Error, Format};
use crate::entry;
use crate::json::Lazy;
use crate::store::{AclRow, Acls, Store};

/// How a policy or role is named.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Reference {
    Id(Uuid),
    Name(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum AclRead {
    Token(Uuid),
    ExpandedToken(Uuid, Resolver),
    OwnToken,
    /// Those with a direct link to this policy, role and service.
    Tokens {
        policy: Option<Uuid>,
        role: Option<Uuid>,
        service: Option<String>,
        /// Only those from a login through this auth method.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        method: Option<String>,
    },
    Policy(Reference),
    Policies,
    Role(Reference),
    /// Those that link to this policy.
    Roles(Option<Uuid>),
    /// Which rule decides a right of this token, or of the caller.
    Explain {
        accessor: Option<Uuid>,
        resource: Resource,
        access: Access,
        name: String,
    },
    /// An encoded `AclCopy`.
    Copy {
        since: u64,
        with_tokens: bool,
    },
    Templates(TemplateRead),
    Logins(LoginRead),
}

impl AclRead {
    pub(in crate::api) fn authorize(&self, caller: &Authorizer) -> Result<(), Denied> {
        match self {
            Self::OwnToken => caller.accessor().map(drop).ok_or(Denied::UnknownToken),
            Self::Explain { accessor: None, .. } => Ok(()),
            Self::Copy { with_tokens: true, .. } => caller.require(Resource::Acl.write("")),
            _ => caller.require(Resource::Acl.read("")),
        }
    }

    pub(in crate::api) fn answer(
        &self,
        store: &Store,
        caller: &Authorizer,
        format: Format<'_>,
    ) -> Result<Body, Error> {
        let acls = store.acls();
        let is_valid = |row: &&AclRow<Token>| !row.object.has_expired(|| format.now);
        let token = |id| acls.token(id).filter(is_valid).ok_or(Denied::UnknownToken);
        let secrecy = || {
            if caller.allows(Resource::Acl.write("")) { Secrecy::Shown } else { Secrecy::Hidden }
        };
        Ok(match self {
            Self::Token(id) => format.json(&TokenShape::new(acls, token(*id)?, secrecy())),
            Self::ExpandedToken(id, by) => {
                format.json(&expanded::shape(acls, token(*id)?, secrecy(), by))
            }
            Self::OwnToken => {
                let row = token(caller.accessor().unwrap_or_default())?;
                format.json(&TokenShape::new(acls, row, Secrecy::Shown))
            }
            Self::Tokens { policy, role, service, method } => {
                let is_linked = |row: &&AclRow<Token>| {
                    let grants = &row.object.grants;
                    policy.is_none_or(|id| grants.policies.contains(&id))
                        && role.is_none_or(|id| grants.roles.contains(&id))
                        && service.as_ref().is_none_or(|name| grants.has_service(name))
                        && method.as_ref().is_none_or(|name| row.object.is_from(name))
                };
                let rows = acls.all_tokens().filter(is_valid).filter(is_linked);
                let rows = Vec::from_iter(rows);
                let shapes = || rows.iter().map(|row| TokenShape::new(acls, row, Secrecy::Omitted));
                format.large_json(&Lazy(shapes))?
            }
            Self::Policy(reference) => {
                let row = find_policy(acls, reference);
                format.json(&PolicyShape::new(row.ok_or(Denied::UnknownToken)?, false))
            }
            Self::Policies => format
                .large_json(&Lazy(|| acls.policies.all().map(|row| PolicyShape::new(row, true))))?,
            Self::Role(reference) => {
                let row = match reference {
                    Reference::Id(id) => acls.roles.get(*id),
                    Reference::Name(name) => acls.roles.named(name),
                };
                row.map_or(Body::Absent, |row| format.json(&RoleShape::new(acls, row)))
            }
            Self::Roles(policy) => {
                let rows = acls.roles.all();
                let rows = rows
                    .filter(|row| policy.is_none_or(|id| row.object.grants.policies.contains(&id)));
                let rows = Vec::from_iter(rows);
                format.large_json(&Lazy(|| rows.iter().map(|row| RoleShape::new(acls, row))))?
            }
            Self::Explain { accessor, resource, access, name } => {
                let other = accessor.map(token).transpose()?.map(|row| &row.object);
                explain(acls, (caller, other), resource.right(*access, name), format)
            }
            Self::Copy { since, with_tokens, .. } => copy(store, *since, *with_tokens),
            Self::Templates(read) => read.answer(format)?,
            Self::Logins(read) => read.answer(acls, format),
        })
    }
}

fn find_policy<'a>(acls: &'a Acls, reference: &Reference) -> Option<&'a AclRow<Policy>> {
    let row = match reference {
        Reference::Id(id) => acls.policies.get(*id),
        Reference::Name(name) => acls.policies.named(name),
    };
    row.or_else(|| read_only::unstored(acls, reference))
}

fn explain(
    acls: &Acls,
    (caller, other): (&Authorizer, Option<&Token>),
    right: Right<'_>,
    format: Format<'_>,
) -> Body {
    let default = caller.identity.as_ref().map_or(DefaultPolicy::Allow, |it| it.default);
    let other =
        other.map(|token| Authorizer::from(acls.identity(token, format.datacenter, default)));
    let subject = other.as_ref().unwrap_or(caller);
    let Explanation { is_allowed, rule } = subject.explain(right);
    format.json(&json!({
        "AccessorID": subject.accessor().unwrap_or(ANONYMOUS), "Allowed": is_allowed, "DefaultPolicy": default,
        "Rule": rule.map(|(rule, _)| rule.to_string()), "Origin": rule.map(|(_, origin)| origin),
    }))
}

fn copy(store: &Store, since: u64, with_tokens: bool) -> Body {
    let acls = store.acls();
    // Restored rows keep their indexes.
    let is_of_this_state =
        (store.restored_at().unwrap_or(0)..=store.modify_index()).contains(&since);
    let (since, mut copy) = (if is_of_this_state { since } else { 0 }, AclCopy::default());
    for row in acls.policies.all() {
        copy.all.push((Kind::Policy, row.object.id));
        copy.changed.extend((row.modify_index > since).then(|| Object::Policy(row.object.clone())));
    }
    for row in acls.roles.all() {
        copy.all.push((Kind::Role, row.object.id));
        copy.changed.extend((row.modify_index > since).then(|| Object::Role(row.object.clone())));
    }
    for row in acls.all_tokens().filter(|row| with_tokens && !row.object.is_local) {
        copy.all.push((Kind::Token, row.object.accessor));
        copy.changed
            .extend((row.modify_index > since).then(|| Object::Token(row.object.replica())));
    }
    copy.omitted = (since > 0).then(|| copy.digest_of_omitted(acls));
    let mut bytes = Vec::new();
    entry::encode(&copy, &mut bytes);
    Body::Value(bytes.into())
}
