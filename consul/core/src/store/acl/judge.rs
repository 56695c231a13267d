//! The rights that each change needs. A change is judged by the rows that it replaces as well as by those that it writes.
#![deny(clippy::wildcard_enum_match_arm, reason = "a new kind of change must name its right")]

use crate::acl::Resource::{self, Acl, Key, Node, Query, Service, Session};
use crate::acl::{Authorizer, Denied};
use crate::entry::{
    self, CaChange, Check, CheckWrite, Deregistration, Guard, KeyChange, KeyTest, NodeWrite,
    PreparedQuery, RowVerb, StoreCommand, TxnOp,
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
        command: &StoreCommand<'_>,
        caller: &Authorizer,
    ) -> Result<(), Denied> {
        self.authorize(command, caller)?;
        let service_id = |it: &entry::Service| caller.require_service_id(&it.id, &it.name);
        let check_id = |node, it: &Check| caller.require_check_id(node, &it.id, &it.service_id);
        if let StoreCommand::Register(NodeWrite { node, service, checks, .. }) = command {
            service.iter().try_for_each(|row| service_id(row.service))?;
            checks.iter().try_for_each(|row| check_id(node.name.as_str(), row.check))?;
        }
        let StoreCommand::Transaction(ops) = command else { return Ok(()) };
        for op in ops {
            if let TxnOp::Service { verb: RowVerb::Set | RowVerb::SetIf(_), row, .. } = op {
                service_id(row.service)?;
            } else if let TxnOp::Check { verb: RowVerb::Set | RowVerb::SetIf(_), node, row } = op {
                check_id(node, row.check)?;
            }
        }
        Ok(())
    }

    /// Judges a change. The operations of a transaction are judged as it runs.
    pub(crate) fn authorize(
        &self,
        command: &StoreCommand<'_>,
        caller: &Authorizer,
    ) -> Result<(), Denied> {
        match command {
            _ if caller.is_open() => Ok(()),
            // As for a backup, which holds the key.
            StoreCommand::Ca(CaChange::Create(_)) => caller.require(Acl.write("")),
            StoreCommand::SetAutopilot(..) | StoreCommand::Ca(CaChange::Delete) => {
                caller.require(Resource::Operator.write(""))
            }
            StoreCommand::Key { key, change } => key_change(key, change, caller),
            StoreCommand::Transaction(_) => Ok(()),
            StoreCommand::CreateSession(session) => self.write_on(Session, &session.node, caller),
            StoreCommand::DestroySession(id) => self.write_session(*id, caller),
            StoreCommand::Register(registration) => self.write_registration(registration, caller),
            StoreCommand::Deregister(gone) => self.write_deregistration(gone, caller),
            StoreCommand::Coordinates(moved) => {
                moved.iter().try_for_each(|(node, _)| self.write_on(Node, node, caller))
            }
            StoreCommand::PutQuery(query, options) => {
                let is_template = options.is_some_and(|it| it.is_template);
                self.write_stored_query(query.id, caller)?;
                // The id of a session is the caller's proof for a query without a name.
                if is_private(query, is_template) && !query.session.is_empty() {
                    return Ok(());
                }
                caller.require(Query.write(&query.name))
            }
            StoreCommand::DeleteQuery(id) => self.write_stored_query(*id, caller),
            StoreCommand::Restore(_) => caller.require(Acl.write("")),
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

    fn write_registration(
        &self,
        wanted: &NodeWrite<'_>,
        caller: &Authorizer,
    ) -> Result<(), Denied> {
        let NodeWrite { node, skip_node_update, service, checks, .. } = wanted;
        let service = service.map(|row| row.service);
        if !self.nodes.get(&node.name).is_some_and(|row| *skip_node_update || row.node == **node) {
            self.write_node(node, caller)?;
        }
        service.iter().try_for_each(|service| self.write_service(&node.name, service, caller))?;
        checks.iter().try_for_each(|CheckWrite { check, .. }| {
            // The empty id stands for the node, also beside a service that claims it.
            let is_of_service =
                |it: &entry::Service| !it.id.is_empty() && it.id == check.service_id;
            if service.is_some_and(is_of_service) {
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
    pub(crate) fn judge_step(&self, step: TxnOp<'_>, caller: &Authorizer) -> Result<bool, Denied> {
        let verdict = match step {
            _ if caller.is_open() => Ok(()),
            TxnOp::Key { key, change } => key_change(key, change, caller),
            TxnOp::Test { key, test, .. } => match test {
                KeyTest::Read => return Ok(caller.allows(Key.read(key))),
                // Its rows are filtered.
                KeyTest::ReadAll => Ok(()),
                KeyTest::Index(_) | KeyTest::HeldBy(_) => caller.require(Key.read(key)),
                KeyTest::Absent => caller.require(Key.write(key)),
            },
            TxnOp::Node { verb: RowVerb::Get, node } => {
                return Ok(self.shows_node(&node.name, caller));
            }
            TxnOp::Node { node, .. } => self.write_node(node, caller),
            TxnOp::Service { verb: RowVerb::Get, node, row } => {
                let stored = self.services.get(node, &row.service.id);
                return Ok(caller
                    .allows(Service.read(stored.map_or(&row.service.id, |it| &it.service.name))));
            }
            TxnOp::Service { verb: RowVerb::Set | RowVerb::SetIf(_), node, row } => {
                self.write_service(node, row.service, caller)
            }
            TxnOp::Service { node, row, .. }
                if self.services.get(node, &row.service.id).is_none()
                    && !row.service.name.is_empty() =>
            {
                self.write_service(node, row.service, caller)
            }
            TxnOp::Service { node, row, .. } => self.write_instance(node, &row.service.id, caller),
            TxnOp::Check { verb: RowVerb::Get, node, row } => {
                return Ok(self.shows_check(node, &row.check.id, caller));
            }
            TxnOp::Check { verb: RowVerb::Delete | RowVerb::DeleteIf(_), node, row }
                if self.checks.get(node, &row.check.id).is_some() =>
            {
                self.write_stored_check(node, &row.check.id, caller)
            }
            TxnOp::Check { node, row, .. } => self.write_check(node, row.check, caller),
            TxnOp::UnknownVerb(_) | TxnOp::InvalidWrite(_) => Ok(()),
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
