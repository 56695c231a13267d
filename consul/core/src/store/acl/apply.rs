//! Applies the log entries that change ACL objects, with the rules that depend on the other objects.

use thiserror::Error;
use uuid::Uuid;

use super::Acls;
use crate::acl::{ANONYMOUS, Denied, GLOBAL_MANAGEMENT, Kind, Object, Resource, Token};
use crate::entry::{AclChange, AclCommand};
use crate::store::{ApplyError, Store, Watched};

/// Why an object cannot be written.
#[derive(Debug, Error)]
pub(super) enum Conflict {
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error("Invalid {0:?}: A {0:?} with Name {1:?} already exists")]
    Name(Kind, String),
    #[error("Invalid Token: {0} is already in use")]
    InUse(&'static str),
    #[error("Cannot find {0:?} {1}")]
    Missing(Kind, Uuid),
    #[error("Changing a token's {0} is not permitted")]
    Fixed(&'static str),
    #[error(
        "Changing the Rules or Datacenters of the builtin global-management policy is not permitted"
    )]
    BuiltInRules,
    #[error("Deletion of a builtin {0:?} is not permitted")]
    BuiltIn(Kind),
    #[error("Invalid Auth Method: its Type cannot change: delete it first")]
    MethodType,
    #[error("Invalid Binding Rule: its auth method {0:?} has been deleted")]
    NoMethod(String),
    #[error("Invalid Binding Rule: {0} has been deleted")]
    NoRule(Uuid),
}

impl Acls {
    /// Accessors and secrets share one space.
    pub(super) fn check_unused(&self, token: &Token) -> Result<(), Conflict> {
        let is_used = |text: &str| {
            self.token_by_secret(text).is_some()
                || text.parse().is_ok_and(|id| self.token(id).is_some())
        };
        let accessor = token.accessor.to_string();
        if is_used(&accessor) {
            return Err(Conflict::InUse("AccessorID"));
        }
        if is_used(token.secret.expose()) || accessor == token.secret.expose() {
            return Err(Conflict::InUse("SecretID"));
        }
        Ok(())
    }

    fn check_name(&self, object: &Object) -> Result<(), Conflict> {
        let (name, holder) = match object {
            Object::Policy(it) => {
                (&it.name, self.policies.named(&it.name).map(|row| row.object.id))
            }
            Object::Role(it) => (&it.name, self.roles.named(&it.name).map(|row| row.object.id)),
            Object::Token(_) => return Ok(()),
        };
        let (kind, id) = object.key();
        if holder.is_none_or(|holder| holder == id) {
            Ok(())
        } else {
            Err(Conflict::Name(kind, name.clone()))
        }
    }

    fn check_update(&self, object: &Object) -> Result<(), Conflict> {
        let (kind, id) = object.key();
        self.create_index(kind, id).ok_or(Conflict::Missing(kind, id))?;
        if let (Object::Token(new), Some(old)) = (object, self.token(id).map(|row| &row.object)) {
            let fixed = [
                ("SecretID", new.secret == old.secret),
                ("Local mode", new.is_local == old.is_local),
                ("ExpirationTime", new.expires == old.expires),
            ];
            if let Some((field, _)) = fixed.into_iter().find(|(_, is_same)| !is_same) {
                return Err(Conflict::Fixed(field));
            }
        }
        if let (Object::Policy(new), Some(old)) = (object, self.policies.get(GLOBAL_MANAGEMENT))
            && id == GLOBAL_MANAGEMENT
            && (new.rules != old.object.rules || !new.datacenters.is_empty())
        {
            return Err(Conflict::BuiltInRules);
        }
        self.check_name(object)
    }

    /// Whether another bootstrap is allowed, with this index from the reset file.
    pub(crate) fn check_bootstrap(&self, reset: u64) -> Result<(), Denied> {
        let index = self.bootstrap_index;
        if [0, reset].contains(&index) {
            return Ok(());
        }
        Err(Denied::Permission(format!("ACL bootstrap no longer allowed (reset index: {index})")))
    }

    fn check(&self, change: &AclChange) -> Result<(), Conflict> {
        match change {
            AclChange::Create(Object::Token(token)) => self.check_unused(token),
            AclChange::Create(object) => self.check_name(object),
            AclChange::Update(object) => self.check_update(object),
            AclChange::Delete(kind @ Kind::Policy, GLOBAL_MANAGEMENT)
            | AclChange::Delete(kind @ Kind::Token, ANONYMOUS) => Err(Conflict::BuiltIn(*kind)),
            AclChange::Bootstrap(token, reset) => {
                self.check_bootstrap(*reset)?;
                self.check_unused(token)
            }
            AclChange::Login(change) => self.check_login(change),
            AclChange::Delete(..) | AclChange::Initialize(_) | AclChange::Replace(..) => Ok(()),
        }
    }

    fn change(&mut self, index: u64, change: AclChange) {
        self.index = index;
        match change {
            AclChange::Create(object) | AclChange::Update(object) => self.put(index, object),
            AclChange::Delete(kind, id) => self.remove(index, kind, id),
            AclChange::Login(change) => self.change_logins(index, change),
            AclChange::Bootstrap(token, _) => {
                self.bootstrap_index = index;
                self.put(index, Object::Token(token));
            }
            AclChange::Initialize(token) => {
                if self.bootstrap_index == 0 {
                    self.bootstrap_index = index;
                }
                if self.check_unused(&token).is_ok() {
                    self.put(index, Object::Token(token));
                }
            }
            AclChange::Replace(gone, objects) => {
                gone.into_iter().for_each(|(kind, id)| self.remove(index, kind, id));
                for object in objects {
                    // A token may have arrived before a policy or role that it links to.
                    if object.key().0 != Kind::Token {
                        self.rules_index = index;
                    }
                    self.put(index, object);
                }
            }
        }
    }
}

impl Store {
    /// Applies the ACL entry with this log index. Returns `false` for a login that the auth methods no longer grant.
    pub(crate) fn change_acls(
        &mut self,
        index: u64,
        at: u64,
        command: AclCommand,
    ) -> Result<bool, ApplyError> {
        (self.index, self.at) = (index, at);
        self.guarded(command.guard.as_ref())?.require(Resource::Acl.write(""))?;
        if matches!(&command.change, AclChange::Login(it) if !self.acls().logins.still_grant(it)) {
            return Ok(false);
        }
        match self.acls().check(&command.change) {
            Ok(()) => {}
            Err(Conflict::Denied(denied)) => return Err(denied.into()),
            Err(other) => return Err(ApplyError::Other(other.to_string())),
        }
        let index = self.modify_index();
        self.acls_mut().change(index, command.change);
        self.bound_changes();
        self.changed.push(Watched::Acls);
        Ok(true)
    }
}
