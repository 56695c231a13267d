//! The reply to a write of ACL objects, which shows the object as it was stored.

use uuid::Uuid;

use super::login::{MethodShape, RuleShape};
use super::shape::{PolicyShape, RoleShape, Secrecy, TokenShape};
use crate::acl::Kind;
use crate::api::{self, Format, Reply};
use crate::entry::{AclChange, LoginChange};
use crate::store::{Acls, ApplyError};

/// The object that the reply to a write shows.
pub(crate) enum AclReply {
    Object(Kind, Uuid),
    Method(String),
    Rule(Uuid),
    Deleted,
}

impl AclReply {
    pub(crate) fn of(change: &AclChange) -> Self {
        match change {
            AclChange::Create(object) | AclChange::Update(object) => {
                let (kind, id) = object.key();
                Self::Object(kind, id)
            }
            AclChange::Bootstrap(token, _) | AclChange::Login(LoginChange::Issue { token, .. }) => {
                Self::Object(Kind::Token, token.accessor)
            }
            AclChange::Login(LoginChange::PutMethod(method)) => Self::Method(method.name.clone()),
            AclChange::Login(LoginChange::CreateRule(rule) | LoginChange::UpdateRule(rule)) => {
                Self::Rule(rule.id)
            }
            AclChange::Login(LoginChange::DeleteMethod(_) | LoginChange::DeleteRule(_))
            | AclChange::Delete(..)
            | AclChange::Initialize(_)
            | AclChange::Replace(..) => Self::Deleted,
        }
    }

    /// `acls` are the tables after the entry.
    pub(crate) fn reply(
        self,
        applied: Result<bool, ApplyError>,
        acls: &Acls,
        format: Format<'_>,
    ) -> Reply {
        if let Err(error) = applied {
            return api::Error::Invalid(error.to_string()).into();
        }
        let body = match self {
            Self::Deleted => Some(format.json(&true)),
            Self::Object(Kind::Policy, id) => {
                acls.policies.get(id).map(|row| format.json(&PolicyShape::new(row, false)))
            }
            Self::Object(Kind::Role, id) => {
                acls.roles.get(id).map(|row| format.json(&RoleShape::new(acls, row)))
            }
            Self::Object(Kind::Token, id) => {
                acls.token(id).map(|row| format.json(&TokenShape::new(acls, row, Secrecy::Shown)))
            }
            Self::Method(name) => {
                acls.logins.method(&name).map(|row| format.json(&MethodShape::new(row, false)))
            }
            Self::Rule(id) => acls.logins.rule(id).map(|row| format.json(&RuleShape::new(row))),
        };
        body.ok_or_else(|| {
            api::Error::Failed("it was written, and another request has deleted it".to_owned())
        })
        .into()
    }
}
