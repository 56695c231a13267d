//! The tables of auth methods and binding rules, and the log entries that change them.

use std::sync::Arc;

use uuid::Uuid;

use super::apply::Conflict;
use super::{AclRow, Acls};
use crate::acl::{AuthMethod, BindingRule, Kind, Object};
use crate::entry::LoginChange;
use crate::store::weight::{Table, by_encoding};
use crate::store::{Growth, Priority};

#[derive(Clone, Default, Debug)]
pub(crate) struct LoginTables {
    /// By name in lower case.
    pub(in crate::store) methods: Table<String, Arc<AclRow<AuthMethod>>>,
    pub(in crate::store) rules: Table<Uuid, Arc<AclRow<BindingRule>>>,
}

impl LoginTables {
    /// The auth method with this name, in any case.
    pub(crate) fn method(&self, name: &str) -> Option<&AclRow<AuthMethod>> {
        self.methods.get(&name.to_ascii_lowercase()).map(Arc::as_ref)
    }

    pub(crate) fn all_methods(&self) -> impl Iterator<Item = &AclRow<AuthMethod>> {
        self.methods.values().map(Arc::as_ref)
    }

    pub(crate) fn rule(&self, id: Uuid) -> Option<&AclRow<BindingRule>> {
        self.rules.get(&id).map(Arc::as_ref)
    }

    /// The binding rules of one auth method, or of all.
    pub(crate) fn rules_of(
        &self,
        method: Option<&str>,
    ) -> impl Iterator<Item = &AclRow<BindingRule>> {
        let all = self.rules.values().map(Arc::as_ref);
        all.filter(move |row| method.is_none_or(|it| it.eq_ignore_ascii_case(&row.object.method)))
    }

    /// Whether the auth method and the rules that have granted a login are still as the leader saw them.
    pub(super) fn still_grant(&self, change: &LoginChange) -> bool {
        let LoginChange::Issue { token, method_index, rules } = change else { return true };
        let is_unchanged =
            |&(id, index): &(Uuid, u64)| self.rule(id).is_some_and(|row| row.modify_index == index);
        self.method(&token.auth_method).is_some_and(|row| row.modify_index == *method_index)
            && rules.iter().all(is_unchanged)
    }

    pub(in crate::store) fn growth(&self, change: &LoginChange) -> Growth {
        let (old, new) = match change {
            // Any holder of an identity can log in again and again, so these tokens must not use up the reserve of operators.
            LoginChange::Issue { token, .. } => {
                return Growth::new(0, by_encoding(token), Priority::Data);
            }
            LoginChange::PutMethod(method) => {
                (self.method(&method.name).map(|row| by_encoding(&row.object)), by_encoding(method))
            }
            LoginChange::CreateRule(rule) | LoginChange::UpdateRule(rule) => {
                (self.rule(rule.id).map(|row| by_encoding(&row.object)), by_encoding(rule))
            }
            LoginChange::DeleteMethod(_) | LoginChange::DeleteRule(_) => return Growth::default(),
        };
        let priority = if old.is_none() { Priority::Coordination } else { Priority::Cluster };
        Growth::new(old.unwrap_or(0), new, priority)
    }
}

fn row<T>(object: T, old: Option<&AclRow<T>>, index: u64) -> Arc<AclRow<T>> {
    let create_index = old.map_or(index, |row| row.create_index);
    Arc::new(AclRow { object, create_index, modify_index: index })
}

impl Acls {
    pub(super) fn check_login(&self, change: &LoginChange) -> Result<(), Conflict> {
        match change {
            LoginChange::PutMethod(method) => match self.logins.method(&method.name) {
                Some(old) if old.object.kind != method.kind => Err(Conflict::MethodType),
                _ => Ok(()),
            },
            LoginChange::UpdateRule(rule) if self.logins.rule(rule.id).is_none() => {
                Err(Conflict::NoRule(rule.id))
            }
            LoginChange::CreateRule(rule) | LoginChange::UpdateRule(rule) => {
                let method = self.logins.method(&rule.method);
                method.map(drop).ok_or_else(|| Conflict::NoMethod(rule.method.clone()))
            }
            LoginChange::Issue { token, .. } => self.check_unused(token),
            LoginChange::DeleteMethod(_) | LoginChange::DeleteRule(_) => Ok(()),
        }
    }

    pub(super) fn change_logins(&mut self, index: u64, change: LoginChange) {
        let tables = &mut self.logins;
        match change {
            LoginChange::PutMethod(method) => {
                let key = method.name.to_ascii_lowercase();
                let row = row(method, tables.method(&key), index);
                tables.methods.insert(key, row);
            }
            LoginChange::CreateRule(rule) | LoginChange::UpdateRule(rule) => {
                let id = rule.id;
                let row = row(rule, tables.rule(id), index);
                tables.rules.insert(id, row);
            }
            LoginChange::DeleteRule(id) => drop(tables.rules.remove(&id)),
            LoginChange::DeleteMethod(name) => self.remove_method(index, &name),
            LoginChange::Issue { token, .. } => self.put(index, Object::Token(token)),
        }
    }

    /// Also removes the method's rules and tokens. A backup of Consul 1.8 may have brought those without the method.
    fn remove_method(&mut self, index: u64, name: &str) {
        self.logins.methods.remove(&name.to_ascii_lowercase());
        let rules: Vec<_> = self.logins.rules_of(Some(name)).map(|row| row.object.id).collect();
        rules.iter().for_each(|id| drop(self.logins.rules.remove(id)));
        let tokens = self.all_tokens().map(|row| &row.object).filter(|it| it.is_from(name));
        for accessor in tokens.map(|it| it.accessor).collect::<Vec<_>>() {
            self.remove(index, Kind::Token, accessor);
        }
    }
}
