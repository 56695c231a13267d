//! The tables of policies, roles and tokens, and of what logins need.

mod apply;
mod judge;
mod login;
mod visible;

use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, LazyLock};

use imbl::shared_ptr::DefaultSharedPtr;
use imbl::{GenericHashMap, OrdSet, Vector};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Store;
use super::weight::Table;
use crate::acl::{
    ANONYMOUS, ANONYMOUS_SECRET, AuthMethod, BindingRule, DefaultPolicy, GLOBAL_READ_ONLY,
    Identity, Kind, Object, Policy, Role, Secret, Subject, Token, read_only,
};
pub(crate) use visible::Scope;

/// How many changed tokens are remembered for [`Acls::changed_after`].
const CHANGED_MAX: usize = 256;
/// The index of the built-in objects until they are changed.
const BUILT_IN: u64 = 1;

/// A stored object.
#[derive(PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct AclRow<T> {
    pub(crate) object: T,
    pub(crate) create_index: u64,
    pub(crate) modify_index: u64,
}

/// A row of a snapshot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum AclItem {
    Policy(Arc<AclRow<Policy>>),
    Role(Arc<AclRow<Role>>),
    Token(Arc<AclRow<Token>>),
    /// The index of the last bootstrap.
    Bootstrap(u64),
    Method(Arc<AclRow<AuthMethod>>),
    Rule(Arc<AclRow<BindingRule>>),
}

impl AclItem {
    pub(super) fn modify_index(&self) -> u64 {
        match self {
            Self::Policy(row) => row.modify_index,
            Self::Role(row) => row.modify_index,
            Self::Token(row) => row.modify_index,
            Self::Method(row) => row.modify_index,
            Self::Rule(row) => row.modify_index,
            Self::Bootstrap(index) => *index,
        }
    }
}

/// Objects by id and by name.
#[derive(Clone, Debug)]
pub(crate) struct Named<T> {
    pub(super) rows: Table<Uuid, Arc<AclRow<T>>>,
    /// In lower case. While replication swaps two names, both objects may have one.
    names: OrdSet<(String, Uuid)>,
    name_of: fn(&T) -> &str,
}

impl<T: Serialize> Named<T> {
    fn new(name_of: fn(&T) -> &str) -> Self {
        Self { rows: Table::default(), names: OrdSet::new(), name_of }
    }

    pub(crate) fn get(&self, id: Uuid) -> Option<&AclRow<T>> {
        self.rows.get(&id).map(Arc::as_ref)
    }

    /// The object with this name, in any case.
    pub(crate) fn named(&self, name: &str) -> Option<&AclRow<T>> {
        let name = name.to_ascii_lowercase();
        let (found, id) = self.names.range((name.clone(), Uuid::nil())..).next()?;
        self.get(*id).filter(|_| *found == name)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &AclRow<T>> {
        self.rows.values().map(Arc::as_ref)
    }

    fn insert(&mut self, id: Uuid, row: Arc<AclRow<T>>) {
        self.remove(id);
        self.names.insert(((self.name_of)(&row.object).to_ascii_lowercase(), id));
        self.rows.insert(id, row);
    }

    fn remove(&mut self, id: Uuid) {
        if let Some(row) = self.rows.remove(&id) {
            self.names.remove(&((self.name_of)(&row.object).to_ascii_lowercase(), id));
        }
    }
}

/// Never iterated, so its order is no behaviour.
type BySecret =
    GenericHashMap<Secret, Arc<AclRow<Token>>, BuildHasherDefault<DefaultHasher>, DefaultSharedPtr>;

/// All ACL objects.
#[derive(Clone, Debug)]
pub(crate) struct Acls {
    pub(crate) policies: Named<Policy>,
    pub(crate) roles: Named<Role>,
    pub(super) tokens: Table<Uuid, Arc<AclRow<Token>>>,
    pub(crate) logins: login::LoginTables,
    secrets: BySecret,
    expiries: OrdSet<(u64, Uuid)>,
    /// 0 before the first bootstrap.
    pub(crate) bootstrap_index: u64,
    /// The last change of any object.
    pub(crate) index: u64,
    /// The last change that may have altered the rights of any token.
    rules_index: u64,
    /// The tokens that were updated or deleted since, the latest first.
    changed: Vector<(u64, Uuid)>,
}

/// The tables of a store without ACL entries.
static BUILT_INS: LazyLock<Arc<Acls>> = LazyLock::new(|| {
    let mut acls = Acls {
        policies: Named::new(|policy| &policy.name),
        roles: Named::new(|role| &role.name),
        tokens: Table::default(),
        logins: login::LoginTables::default(),
        secrets: BySecret::default(),
        expiries: OrdSet::new(),
        bootstrap_index: 0,
        index: BUILT_IN,
        rules_index: BUILT_IN,
        changed: Vector::new(),
    };
    acls.put(BUILT_IN, Object::Policy(Policy::global_management()));
    acls.put(BUILT_IN, Object::Token(Token::anonymous()));
    Arc::new(acls)
});

impl Acls {
    /// Whether there is a policy besides the built-in ones.
    pub(crate) fn has_own_policies(&self) -> bool {
        self.policies.all().any(|row| row.create_index > BUILT_IN)
    }

    pub(crate) fn token(&self, accessor: Uuid) -> Option<&AclRow<Token>> {
        self.tokens.get(&accessor).map(Arc::as_ref)
    }

    /// The token with this secret; the anonymous one for none.
    pub(crate) fn token_by_secret(&self, secret: &str) -> Option<&AclRow<Token>> {
        self.secrets.get(if secret.is_empty() { ANONYMOUS_SECRET } else { secret }).map(Arc::as_ref)
    }

    pub(crate) fn all_tokens(&self) -> impl Iterator<Item = &AclRow<Token>> {
        self.tokens.values().map(Arc::as_ref)
    }

    /// The accessors of the tokens that have expired by `now`.
    pub(crate) fn expired(&self, now: u64) -> impl Iterator<Item = Uuid> {
        self.expiries.range(..=(now, Uuid::max())).map(|(_, accessor)| *accessor)
    }

    /// In a secondary datacenter: whether tokens were ever replicated. The first copy writes the anonymous token last.
    pub(crate) fn has_copied_tokens(&self) -> bool {
        self.token(ANONYMOUS).is_some_and(|row| row.modify_index > BUILT_IN)
    }

    /// The tokens that were updated or deleted after an index, and whether any other may have changed its rights.
    pub(crate) fn changed_after(&self, index: u64) -> (Vec<Uuid>, bool) {
        let changed = self.changed.iter().take_while(|(at, _)| *at > index);
        (changed.map(|(_, accessor)| *accessor).collect(), self.rules_index > index)
    }

    /// A token with the rules that apply to it in a datacenter.
    pub(crate) fn identity(
        &self,
        token: &Token,
        datacenter: &str,
        default: DefaultPolicy,
    ) -> Identity {
        let roles = token.grants.roles.iter().filter_map(|id| self.roles.get(*id));
        let mut sets = smallvec::SmallVec::new();
        for grants in roles.map(|row| &row.object.grants).chain([&token.grants]) {
            let policies = grants.policies.iter().filter_map(|id| {
                // A restore may remove the built-in policy just before a write that links it is applied.
                let built_in = || (*id == GLOBAL_READ_ONLY).then(|| &*read_only::POLICY);
                self.policies.get(*id).map(|row| &row.object).or_else(built_in)
            });
            sets.extend(policies.filter_map(|it| it.rule_set(datacenter)));
            sets.extend(grants.identities(datacenter));
        }
        Identity { subject: Subject::Token(token.accessor), sets, default, expires: token.expires }
    }

    pub(crate) fn create_index(&self, kind: Kind, id: Uuid) -> Option<u64> {
        match kind {
            Kind::Policy => self.policies.get(id).map(|row| row.create_index),
            Kind::Role => self.roles.get(id).map(|row| row.create_index),
            Kind::Token => self.token(id).map(|row| row.create_index),
        }
    }

    fn put(&mut self, index: u64, object: Object) {
        fn row<T>(object: T, create_index: u64, modify_index: u64) -> Arc<AclRow<T>> {
            Arc::new(AclRow { object, create_index, modify_index })
        }
        let (kind, id) = object.key();
        let created = self.create_index(kind, id).unwrap_or(index);
        self.remove(index, kind, id);
        self.insert(match object {
            Object::Policy(policy) => AclItem::Policy(row(policy, created, index)),
            Object::Role(role) => AclItem::Role(row(role, created, index)),
            Object::Token(token) => AclItem::Token(row(token, created, index)),
        });
    }

    fn insert(&mut self, item: AclItem) {
        match item {
            AclItem::Policy(row) => self.policies.insert(row.object.id, row),
            AclItem::Role(row) => self.roles.insert(row.object.id, row),
            AclItem::Token(row) => {
                let token = &row.object;
                self.expiries.extend(token.expires.map(|at| (at, token.accessor)));
                self.secrets.insert(token.secret.clone(), Arc::clone(&row));
                self.tokens.insert(token.accessor, row);
            }
            AclItem::Method(row) => {
                self.logins.methods.insert(row.object.name.to_ascii_lowercase(), row);
            }
            AclItem::Rule(row) => drop(self.logins.rules.insert(row.object.id, row)),
            AclItem::Bootstrap(index) => self.bootstrap_index = index,
        }
    }

    fn remove(&mut self, index: u64, kind: Kind, id: Uuid) {
        self.index = index;
        if self.create_index(kind, id).is_none() {
            return;
        }
        match kind {
            Kind::Policy => self.policies.remove(id),
            Kind::Role => self.roles.remove(id),
            Kind::Token => return self.remove_token(index, id),
        }
        self.rules_index = index;
    }

    fn remove_token(&mut self, index: u64, accessor: Uuid) {
        let Some(row) = self.tokens.remove(&accessor) else { return };
        let Token { secret, expires, .. } = &row.object;
        if self.secrets.get(secret).is_some_and(|it| it.object.accessor == accessor) {
            self.secrets.remove(secret);
        }
        self.expiries.remove(&(expires.unwrap_or(0), accessor));
        self.changed.push_front((index, accessor));
        if self.changed.len() > CHANGED_MAX {
            let forgotten = self.changed.pop_back().map_or(0, |(at, _)| at);
            self.rules_index = self.rules_index.max(forgotten);
        }
    }

    /// All rows, for a snapshot.
    pub(super) fn items(&self) -> Vec<AclItem> {
        let policies = self.policies.rows.values().cloned().map(AclItem::Policy);
        let roles = self.roles.rows.values().cloned().map(AclItem::Role);
        let tokens = self.tokens.values().cloned().map(AclItem::Token);
        let bootstrap =
            (self.bootstrap_index > 0).then_some(AclItem::Bootstrap(self.bootstrap_index));
        let methods = self.logins.methods.values().cloned().map(AclItem::Method);
        let rules = self.logins.rules.values().cloned().map(AclItem::Rule);
        let objects = policies.chain(roles).chain(tokens).chain(methods).chain(rules);
        bootstrap.into_iter().chain(objects).collect()
    }
}

impl Store {
    pub(crate) fn acls(&self) -> &Acls {
        self.acls.as_deref().unwrap_or(&BUILT_INS)
    }

    /// Whether this state has ACL objects other than the built-in ones.
    #[must_use]
    pub fn has_acls(&self) -> bool {
        self.acls.is_some()
    }

    fn acls_mut(&mut self) -> &mut Acls {
        Arc::make_mut(self.acls.get_or_insert_with(|| Arc::clone(&BUILT_INS)))
    }

    /// Adds rows of a snapshot.
    pub(super) fn load_acls(&mut self, items: Vec<AclItem>) {
        items.into_iter().for_each(|item| self.acls_mut().insert(item));
    }

    /// Sets the tables' indexes after loading. Earlier deletes count as made at this index.
    pub(super) fn acls_loaded_at(&mut self, index: u64) {
        if let Some(acls) = self.acls.as_mut().map(Arc::make_mut) {
            (acls.index, acls.rules_index) = (index, index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::{Authorizer, Resource};

    #[test]
    fn a_link_keeps_its_rules_when_a_restore_has_removed_the_stored_policy() {
        let mut token = Token::default();
        token.grants.policies.push(GLOBAL_READ_ONLY);
        for default in [DefaultPolicy::Allow, DefaultPolicy::Deny] {
            let caller = Authorizer::from(Store::default().acls().identity(&token, "dc1", default));
            assert!(caller.allows(Resource::Service.read("web")));
            assert!(!caller.allows(Resource::Service.write("web")));
        }
    }
}
