//! Log entries that change ACL objects, and the caller that an entry is judged for.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::acl::{
    AuthMethod, Authorizer, BindingRule, DefaultPolicy, Identity, Kind, Object, Subject, Token,
};

/// The first byte of a log entry that holds an [`AclCommand`].
pub(crate) const ACL_TAG: u8 = 0xf4;

/// The caller of a change. Entries before it in the log may have revoked its token, or changed the rows that it touches, so
/// every server judges the change again when it applies it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Guard {
    /// A token in the state store: its accessor, the datacenter, and the leader's default policy.
    Stored(Uuid, Arc<str>, DefaultPolicy),
    /// A token that only the primary datacenter knows.
    Fetched(Identity),
}

impl Guard {
    /// `None` if the caller may do everything.
    pub(crate) fn of(authorizer: &Authorizer, datacenter: &Arc<str>) -> Option<Self> {
        let identity = authorizer.identity.as_ref()?;
        Some(match identity.subject {
            Subject::Token(accessor) if authorizer.is_stored => {
                Self::Stored(accessor, Arc::clone(datacenter), identity.default)
            }
            _ => Self::Fetched(identity.clone()),
        })
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum AclChange {
    Create(Object),
    Update(Object),
    Delete(Kind, Uuid),
    /// Creates the first management token, or another one if this is the index of the last bootstrap.
    Bootstrap(Token, u64),
    /// Creates the token of `initial_management`, unless its secret is in use.
    Initialize(Token),
    /// Removes and writes objects unchecked: for expiry and replication.
    Replace(Vec<(Kind, Uuid)>, Vec<Object>),
    Login(LoginChange),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum LoginChange {
    PutMethod(AuthMethod),
    /// Also deletes the rules and the tokens of the method.
    DeleteMethod(String),
    CreateRule(BindingRule),
    UpdateRule(BindingRule),
    DeleteRule(Uuid),
    /// Creates the token of a login, if its auth method and the rules that have applied still have these modify indexes.
    Issue {
        token: Token,
        method_index: u64,
        rules: Vec<(Uuid, u64)>,
    },
}

/// A change of ACL objects.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AclCommand {
    pub(crate) change: AclChange,
    pub(crate) guard: Option<Guard>,
}

impl AclCommand {
    /// Consul's name for the time of this change, if it has one.
    #[must_use]
    pub fn metric(&self) -> Option<&'static str> {
        Some(match &self.change {
            AclChange::Create(object) | AclChange::Update(object) => match object {
                Object::Policy(_) => "acl.policy.upsert",
                Object::Role(_) => "acl.role.upsert",
                Object::Token(_) => "acl.token.upsert",
            },
            AclChange::Delete(Kind::Policy, _) => "acl.policy.delete",
            AclChange::Delete(Kind::Role, _) => "acl.role.delete",
            AclChange::Delete(Kind::Token, _) => "acl.token.delete",
            AclChange::Login(change) => match change {
                LoginChange::PutMethod(_) => "acl.authmethod.upsert",
                LoginChange::DeleteMethod(_) => "acl.authmethod.delete",
                LoginChange::CreateRule(_) | LoginChange::UpdateRule(_) => "acl.bindingrule.upsert",
                LoginChange::DeleteRule(_) => "acl.bindingrule.delete",
                LoginChange::Issue { .. } => "acl.login",
            },
            AclChange::Bootstrap(..) | AclChange::Initialize(_) | AclChange::Replace(..) => {
                return None;
            }
        })
    }

    /// Encodes the log entry, proposed at cluster time `at`.
    pub(crate) fn encode(&self, at: u64) -> Vec<u8> {
        let mut bytes = vec![ACL_TAG];
        super::encode(&(at, self), &mut bytes);
        bytes
    }

    pub(crate) fn decode(entry: &[u8]) -> Option<(u64, Self)> {
        super::decode(entry.strip_prefix(&[ACL_TAG])?).ok()
    }
}
