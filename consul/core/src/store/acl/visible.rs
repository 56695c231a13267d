//! The state as a caller may see it. Reads run on that view, so filters, limits and counts never meet a hidden row.

use std::borrow::Cow;

use bytes::Bytes;
use uuid::Uuid;

use crate::acl::Authorizer;
use crate::acl::Resource::{Key, Node, Service, Session};
use crate::store::{
    CheckRow, Checks, Coordinates, Keys, NodeRow, Nodes, Row, ServiceRow, Services, SessionRow,
    Sessions, Store,
};

/// The rows that a read looks at.
#[derive(Clone, Copy)]
pub(crate) enum Scope<'a> {
    /// The keys with a prefix.
    Keys(&'a [u8]),
    /// The locked keys, and this one.
    Locks(&'a [u8]),
    Nodes,
    /// All instances, whatever their nodes.
    ServiceNames,
    /// The instances of a service, and through them their nodes and checks.
    Service(&'a str),
    /// A node, by name or id, with its services and checks.
    Node(&'a str),
    /// All nodes, services and checks.
    Catalog,
    Coordinates,
    Session(Uuid),
    SessionsOn(&'a str),
    Sessions,
}

impl Scope<'_> {
    /// Whether rules let the caller read all its rows.
    fn is_shown(self, caller: &Authorizer) -> bool {
        match self {
            Self::Keys(prefix) => caller.sees_all(Key, prefix),
            Self::Locks(_) => caller.sees_all(Key, b""),
            Self::Nodes | Self::Coordinates => caller.sees_all(Node, b""),
            Self::ServiceNames | Self::Service(_) | Self::Node(_) | Self::Catalog => {
                caller.sees_all(Node, b"") && caller.sees_all(Service, b"")
            }
            Self::Session(_) | Self::SessionsOn(_) | Self::Sessions => false,
        }
    }
}

impl Authorizer {
    /// Rights that show the same rows of these scopes. All callers from whom nothing is hidden get the same, and so share results.
    pub(crate) fn within(&self, scopes: &[Scope<'_>]) -> &Self {
        if self.is_open() || scopes.iter().all(|it| it.is_shown(self)) {
            Self::open()
        } else {
            self
        }
    }
}

/// Removing a row from a shared table copies about so many.
const REMOVAL_COST: usize = 16;

/// The visible rows, if they are to replace their table. A few hidden ones are given to `remove` instead.
fn without_hidden<T>(
    rows: impl IntoIterator<Item = T>,
    is_visible: impl Fn(&T) -> bool,
    remove: impl FnMut(T),
) -> Option<Vec<T>> {
    let (kept, hidden): (Vec<T>, Vec<T>) = rows.into_iter().partition(is_visible);
    if hidden.len() * REMOVAL_COST > kept.len() {
        return Some(kept);
    }
    hidden.into_iter().for_each(remove);
    None
}

/// Replaces the tables of `view` that have hidden rows within a scope by tables of the visible ones.
struct Filter<'a> {
    store: &'a Store,
    caller: &'a Authorizer,
    view: Cow<'a, Store>,
}

impl<'a> Filter<'a> {
    fn apply(&mut self, scope: Scope<'a>) {
        let store = self.store;
        match scope {
            _ if scope.is_shown(self.caller) => {}
            Scope::Keys(prefix) => self.keys(store.keys.all(prefix)),
            Scope::Locks(key) => {
                let own = store.keys.all(key).next().filter(|(found, _)| *found == key);
                self.keys(store.keys.locked().chain(own));
            }
            Scope::Nodes => self.nodes(store.nodes.all()),
            Scope::ServiceNames => self.services(store.services.all(), false),
            Scope::Service(name) => self.services(store.services.named(name), true),
            Scope::Node(name) => {
                let row = store.nodes.find(name);
                let name = row.map_or(name, |row| &row.node.name);
                self.nodes(row);
                self.services(store.services.of_node(name), true);
                self.checks(store.checks.of_node(name));
            }
            Scope::Catalog => {
                self.nodes(store.nodes.all());
                self.services(store.services.all(), true);
                self.checks(store.checks.all());
            }
            Scope::Coordinates => self.coordinates(),
            Scope::Session(id) => self.sessions(store.sessions.get(id)),
            Scope::SessionsOn(node) => self.sessions(store.sessions.of_node(node)),
            Scope::Sessions => self.sessions(store.sessions.all()),
        }
    }

    fn keys(&mut self, rows: impl Iterator<Item = (&'a Bytes, &'a Row)>) {
        if let Some(kept) = without_hidden(
            rows,
            |(key, _)| self.caller.allows(Key.read(key)),
            |(key, _)| _ = self.view.to_mut().keys.delete(0, key),
        ) {
            let table = &mut self.view.to_mut().keys;
            *table = Keys::default();
            table.load(kept.into_iter().map(|(key, row)| (key.clone(), row.clone())).collect());
        }
    }

    fn nodes(&mut self, rows: impl IntoIterator<Item = &'a NodeRow>) {
        if let Some(kept) = without_hidden(
            rows,
            |row| self.caller.allows(Node.read(&row.node.name)),
            |row| _ = self.view.to_mut().nodes.remove(0, &row.node.name),
        ) {
            let table = &mut self.view.to_mut().nodes;
            *table = Nodes::default();
            table.load(kept.into_iter().cloned().collect());
        }
    }

    fn services(&mut self, rows: impl Iterator<Item = &'a ServiceRow>, needs_node: bool) {
        let (store, caller) = (self.store, self.caller);
        let is_visible = |row: &&ServiceRow| {
            caller.allows(Service.read(&row.service.name))
                && (!needs_node || store.shows_node(&row.node, caller))
        };
        if let Some(kept) = without_hidden(rows, is_visible, |row| {
            _ = self.view.to_mut().services.remove(0, &row.node, &row.service.id)
        }) {
            let table = &mut self.view.to_mut().services;
            *table = Services::default();
            table.load(kept.into_iter().cloned().collect(), Vec::new());
            table.listeners = store.services.listeners.clone();
        }
    }

    fn checks(&mut self, rows: impl Iterator<Item = &'a CheckRow>) {
        let (store, caller) = (self.store, self.caller);
        let is_visible = |row: &&CheckRow| {
            store.shows_node(&row.node, caller) && store.shows_service_of(row, caller)
        };
        if let Some(kept) = without_hidden(rows, is_visible, |row| {
            _ = self.view.to_mut().checks.remove(0, &row.node, &row.check.id)
        }) {
            let table = &mut self.view.to_mut().checks;
            *table = Checks::default();
            table.load(kept.into_iter().cloned().collect(), Vec::new());
            table.definitions = store.checks.definitions.clone();
            table.timings = store.checks.timings.clone();
        }
    }

    fn coordinates(&mut self) {
        let rows = self.store.coordinates.all();
        if let Some(kept) = without_hidden(
            rows,
            |row| self.caller.allows(Node.read(&row.node)),
            |row| self.view.to_mut().coordinates.remove(0, &row.node),
        ) {
            let table = &mut self.view.to_mut().coordinates;
            *table = Coordinates::default();
            table.load(kept.into_iter().cloned().collect());
        }
    }

    fn sessions(&mut self, rows: impl IntoIterator<Item = &'a SessionRow>) {
        let is_visible = |row: &&SessionRow| self.caller.allows(Session.read(&row.session.node));
        if let Some(kept) = without_hidden(rows, is_visible, |row| {
            _ = self.view.to_mut().sessions.end(0, row.session.id)
        }) {
            let table = &mut self.view.to_mut().sessions;
            *table = Sessions::default();
            table.load(kept.into_iter().cloned().collect(), Vec::new());
        }
    }
}

impl Store {
    /// This state without the rows in `scopes` that the caller may not read; borrowed if there are none. The indexes of the
    /// view, and its rows outside the scopes, mean nothing.
    pub(crate) fn visible<'a>(
        &'a self,
        scopes: impl IntoIterator<Item = Scope<'a>>,
        caller: &'a Authorizer,
    ) -> Cow<'a, Self> {
        let mut filter = Filter { store: self, caller, view: Cow::Borrowed(self) };
        scopes.into_iter().filter(|_| !caller.is_open()).for_each(|scope| filter.apply(scope));
        filter.view
    }

    /// Whether the caller may read a node, by its stored name.
    pub(crate) fn shows_node(&self, node: &str, caller: &Authorizer) -> bool {
        caller.allows(Node.read(self.nodes.get(node).map_or(node, |row| &row.node.name)))
    }

    /// Whether a check is one of its node, or of a service that the caller may read.
    pub(in crate::store) fn shows_service_of(&self, row: &CheckRow, caller: &Authorizer) -> bool {
        let service = || self.services.get(&row.node, &row.check.service_id);
        row.check.service_id.is_empty()
            || service().is_some_and(|it| caller.allows(Service.read(&it.service.name)))
    }
}
