//! The rights that each change needs. A change is judged by the rows that it replaces as well as by those that it writes.
#![deny(clippy::wildcard_enum_match_arm, reason = "a new kind of change must name its right")]

use crate::acl::Resource::{self, Acl, Key, Node, Query, Service, Session};
use crate::acl::{Authorizer, Denied};
use crate::entry::{
    self, Change, Check, Deregistration, Details, Guard, KeyChange, KeyTest, Operation,
    PreparedQuery, Registration, RowVerb,
};
use crate::store::{Found, Store};

fn key_change(key: &[u8], change: &KeyChange, caller: &Authorizer) -> Result<(), Denied> {
    if *change == KeyChange::DeleteAll {
        caller.require_tree(key)
    } else {
        caller.require(Key.write(key))
    }
}

impl Store {
    /// The authorizer of a log entry, as of this state.
    pub(in crate::store) fn guarded(&self, guard: Option<&Guard>) -> Result<Authorizer, Denied> {
        Ok(match guard {
            None => Authorizer::default(),
            Some(Guard::Fetched(identity)) => identity.clone().into(),
            Some(Guard::Stored(accessor, datacenter, default)) => {
                let row = self.acls().token(*accessor).ok_or(Denied::UnknownToken)?;
                self.acls().identity(&row.object, datacenter, *default).into()
            }
        })
    }

    /// Judges a change before it is proposed. Reserved ids are judged only here: entries of earlier releases must apply as they did.
    pub(crate) fn authorize_proposal(
        &self,
        change: &Change,
        details: &Details,
        caller: &Authorizer,
    ) -> Result<(), Denied> {
        self.authorize(change, details, caller)?;
        if let Change::Register(Registration { node, service, checks, .. }) = change {
            service.iter().try_for_each(|it| caller.require_service_id(&it.id, &it.name))?;
            checks
                .iter()
                .try_for_each(|it| caller.require_check_id(&node.name, &it.id, &it.service_id))?;
        }
        let Change::Transaction(steps) = change else { return Ok(()) };
        for step in steps {
            if let Operation::Service { verb: RowVerb::Set | RowVerb::SetIf(_), service, .. } = step
            {
                caller.require_service_id(&service.id, &service.name)?;
            } else if let Operation::Check { verb: RowVerb::Set | RowVerb::SetIf(_), node, check } =
                step
            {
                caller.require_check_id(node, &check.id, &check.service_id)?;
            }
        }
        Ok(())
    }

    /// Judges a change. The operations of a transaction are judged as it runs.
    pub(crate) fn authorize(
        &self,
        change: &Change,
        details: &Details,
        caller: &Authorizer,
    ) -> Result<(), Denied> {
        match change {
            _ if caller.is_open() => Ok(()),
            _ if details.extensions.as_ref().is_some_and(|it| it.autopilot.is_some()) => {
                caller.require(Resource::Operator.write(""))
            }
            Change::Key { key, change } => key_change(key, change, caller),
            Change::Transaction(_) => Ok(()),
            Change::CreateSession(session) => self.write_on(Session, &session.node, caller),
            Change::DestroySession(id) => self.write_session(*id, caller),
            Change::Register(registration) => self.write_registration(registration, caller),
            Change::Deregister(gone) => self.write_deregistration(gone, caller),
            Change::Coordinates(moved) => {
                moved.iter().try_for_each(|(node, _)| self.write_on(Node, node, caller))
            }
            Change::PutQuery(query) => {
                let is_template = details.query.as_ref().is_some_and(|it| it.is_template);
                self.write_stored_query(query.id, caller)?;
                // The id of a session is the caller's proof for a query without a name.
                if is_private(query, is_template) && !query.session.is_empty() {
                    return Ok(());
                }
                caller.require(Query.write(&query.name))
            }
            Change::DeleteQuery(id) => self.write_stored_query(*id, caller),
            Change::Restore(_) => caller.require(Acl.write("")),
        }
    }

    /// The name by which rules cover a stored query; `None` if it is found by its id alone.
    pub(crate) fn query_name(&self, id: uuid::Uuid) -> Option<&str> {
        let query = &self.queries.get(id)?.query;
        let is_template = self.queries.options(id).is_some_and(|it| it.is_template);
        (!is_private(query, is_template)).then_some(&query.name)
    }

    fn write_stored_query(&self, id: uuid::Uuid, caller: &Authorizer) -> Result<(), Denied> {
        self.query_name(id).map_or(Ok(()), |name| caller.require_stored(Query.write(name)))
    }

    /// Judges the renewal or destruction of a session.
    pub(crate) fn write_session(&self, id: uuid::Uuid, caller: &Authorizer) -> Result<(), Denied> {
        let row = self.sessions.get(id);
        row.map_or(Ok(()), |row| caller.require_stored(Session.write(&row.session.node)))
    }

    /// A resource that is named by node, under the caller's spelling and the stored one.
    fn write_on(&self, resource: Resource, node: &str, caller: &Authorizer) -> Result<(), Denied> {
        caller.require(resource.write(node))?;
        let stored = self.nodes.get(node).map(|row| &row.node.name).filter(|name| *name != node);
        stored.map_or(Ok(()), |name| caller.require_stored(resource.write(name)))
    }

    /// A node that takes the id of another one replaces it.
    fn write_node(&self, node: &entry::Node, caller: &Authorizer) -> Result<(), Denied> {
        self.write_on(Node, &node.name, caller)?;
        let former = self.nodes.with_id(&node.id).filter(|row| row.node.name != node.name);
        former.map_or(Ok(()), |row| caller.require_stored(Node.write(&row.node.name)))
    }

    /// The instance with this id. If there is none, the id counts as its name; the empty id stands for the node.
    fn write_instance(&self, node: &str, id: &str, caller: &Authorizer) -> Result<(), Denied> {
        match self.services.get(node, id) {
            _ if id.is_empty() => self.write_on(Node, node, caller),
            Some(row) => caller.require_stored(Service.write(&row.service.name)),
            None => caller.require(Service.write(id)),
        }
    }

    fn write_service(
        &self,
        node: &str,
        service: &entry::Service,
        caller: &Authorizer,
    ) -> Result<(), Denied> {
        caller.require(Service.write(&service.name))?;
        if service.id.is_empty() || self.services.get(node, &service.id).is_some() {
            return self.write_instance(node, &service.id, caller);
        }
        Ok(())
    }

    fn write_stored_check(&self, node: &str, id: &str, caller: &Authorizer) -> Result<(), Denied> {
        let row = self.checks.get(node, id);
        row.map_or(Ok(()), |row| self.write_instance(node, &row.check.service_id, caller))
    }

    fn write_check(&self, node: &str, check: &Check, caller: &Authorizer) -> Result<(), Denied> {
        self.write_instance(node, &check.service_id, caller)?;
        self.write_stored_check(node, &check.id, caller)
    }

    fn write_registration(&self, wanted: &Registration, caller: &Authorizer) -> Result<(), Denied> {
        let Registration { node, skip_node_update, service, checks } = wanted;
        if !self.nodes.get(&node.name).is_some_and(|row| *skip_node_update || row.node == *node) {
            self.write_node(node, caller)?;
        }
        service.iter().try_for_each(|service| self.write_service(&node.name, service, caller))?;
        checks.iter().try_for_each(|check| {
            // The empty id stands for the node, also beside a service that claims it.
            let is_of_service =
                |it: &entry::Service| !it.id.is_empty() && it.id == check.service_id;
            if service.as_ref().is_some_and(is_of_service) {
                self.write_stored_check(&node.name, &check.id, caller)
            } else {
                self.write_check(&node.name, check, caller)
            }
        })
    }

    /// The right to the node will do for everything on it.
    fn write_deregistration(
        &self,
        gone: &Deregistration,
        caller: &Authorizer,
    ) -> Result<(), Denied> {
        let (node, on_node) = (&gone.node, || self.write_on(Node, &gone.node, caller));
        let instance = match (&gone.check_id, &gone.service_id) {
            (Some(id), _) => self.checks.get(node, id).map(|row| &row.check.service_id),
            (None, id) => id.as_ref(),
        };
        match instance.filter(|_| !caller.grants(Node.write(node))) {
            Some(id) => self.write_instance(node, id, caller).or_else(|why| on_node().or(Err(why))),
            None => on_node(),
        }
    }

    /// Judges one operation of a transaction, in the state that those before it have left. `false`: it reads a row that
    /// the caller may not see, and is left out.
    pub(crate) fn judge_step(&self, step: &Operation, caller: &Authorizer) -> Result<bool, Denied> {
        let verdict = match step {
            _ if caller.is_open() => Ok(()),
            Operation::Key { key, change } => key_change(key, change, caller),
            Operation::Test { key, test } => match test {
                KeyTest::Read => return Ok(caller.allows(Key.read(key))),
                // Its rows are filtered.
                KeyTest::ReadAll => Ok(()),
                KeyTest::Index(_) | KeyTest::HeldBy(_) => caller.require(Key.read(key)),
                KeyTest::Absent => caller.require(Key.write(key)),
            },
            Operation::Node { verb: RowVerb::Get, node } => {
                return Ok(self.shows_node(&node.name, caller));
            }
            Operation::Node { node, .. } => self.write_node(node, caller),
            Operation::Service { verb: RowVerb::Get, node, service } => {
                let row = self.services.get(node, &service.id);
                return Ok(
                    caller.allows(Service.read(row.map_or(&service.id, |it| &it.service.name)))
                );
            }
            Operation::Service { verb: RowVerb::Set | RowVerb::SetIf(_), node, service } => {
                self.write_service(node, service, caller)
            }
            Operation::Service { node, service, .. }
                if self.services.get(node, &service.id).is_none() && !service.name.is_empty() =>
            {
                self.write_service(node, service, caller)
            }
            Operation::Service { node, service, .. } => {
                self.write_instance(node, &service.id, caller)
            }
            Operation::Check { verb: RowVerb::Get, node, check } => {
                return Ok(self.shows_check(node, &check.id, caller));
            }
            Operation::Check { verb: RowVerb::Delete | RowVerb::DeleteIf(_), node, check }
                if self.checks.get(node, &check.id).is_some() =>
            {
                self.write_stored_check(node, &check.id, caller)
            }
            Operation::Check { node, check, .. } => self.write_check(node, check, caller),
            Operation::Wrong(_) | Operation::Refused(_) => Ok(()),
        };
        verdict.map(|()| true)
    }

    /// Whether the caller may read a check: by its service, or else by its node.
    fn shows_check(&self, node: &str, id: &str, caller: &Authorizer) -> bool {
        match self.checks.get(node, id).filter(|row| !row.check.service_id.is_empty()) {
            Some(row) => self.shows_service_of(row, caller),
            None => self.shows_node(node, caller),
        }
    }

    /// Whether the caller may see a row that an operation has given.
    pub(in crate::store) fn shows(found: &Found, caller: &Authorizer) -> bool {
        match found {
            Found::Key(key, ..) => caller.allows(Key.read(key)),
            // `judge_step` has seen to these.
            Found::Node(_) | Found::Service(_) | Found::Check(..) => true,
        }
    }
}

fn is_private(query: &PreparedQuery, is_template: bool) -> bool {
    query.name.is_empty() && !is_template
}
