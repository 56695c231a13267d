//! Registers and deregisters nodes, services and checks, and raises the affected indexes.

use super::journal::Part;
use super::observations::Touch;
use super::recent::ChangeKind;
use super::{ApplyError, CheckRow, NodeRow, Store, Topic, When};
use crate::entry::{CheckWrite, Deregistration, Node, NodeWrite, PASSING, ServiceWrite, folded};

impl Store {
    /// Raises the indexes of a node and of one service on it, given by id; `None`: of all its services.
    fn touch(&mut self, index: u64, node: &str, service: Option<&str>) {
        let names = self.nodes.touch(index, node);
        self.mark_changed(names.into_iter().map(Topic::Node));
        // The empty id is that of the node's checks, which all its services show.
        let names = self.record_instances(node, service.filter(|id| !id.is_empty()));
        names.iter().for_each(|name| self.touch_service(index, name));
    }

    fn touch_service(&mut self, index: u64, name: &str) {
        self.services.touch(index, name);
        self.mark_changed([Topic::Service(folded(name))]);
    }

    /// The same for a service that an instance may have left.
    fn touch_former(&mut self, index: u64, name: &str, node: &str, id: &str) {
        self.touch_service(index, name);
        self.record_instance(name, node, id);
        self.record(Part::Service(folded(name)));
    }

    /// Raises the index of the list of checks. It also shows names and tags from other tables, and routers wait on it to learn
    /// of any change to the instances and nodes that its checks apply to.
    fn touch_checks(&mut self, index: u64) {
        self.checks.touch_list(index);
        self.mark_changed([Topic::Checks]);
    }

    /// The same, if a check of this instance or of its node exists.
    fn touch_checks_of(&mut self, index: u64, node: &str, id: &str) {
        if [id, ""].iter().any(|id| self.checks.of_service(node, id).next().is_some()) {
            self.touch_checks(index);
        }
    }

    /// Raises the index of an id by which a node is no longer found.
    fn touch_former_id(&mut self, index: u64, id: &str) {
        if !id.is_empty() {
            let names = self.nodes.touch(index, id);
            self.mark_changed(names.into_iter().map(Topic::Node));
        }
    }

    fn put_node(&mut self, index: u64, node: &Node, create_index: Option<u64>) {
        let old = self.nodes.get(&node.name).map(|row| &row.node);
        let former_id = old.filter(|old| old.id != node.id).map(|old| old.id.clone());
        if !self.nodes.put(index, node, create_index) {
            return;
        }
        if self.nodes.get(&node.name).is_some_and(|row| row.create_index == index) {
            self.note(ChangeKind::NodeRegistered, &node.name, "");
        }
        self.mark_changed([Topic::Nodes]);
        self.record(Part::Node(folded(&node.name)));
        self.touch(index, &node.name, None);
        self.touch_former_id(index, &former_id.unwrap_or_default());
        if self.checks.of_node(&node.name).next().is_some() {
            self.touch_checks(index);
        }
        // A filter on the list of services may select by any field of the node.
        if self.services.of_node(&node.name).next().is_some() {
            self.services.touch_list(index);
            self.mark_changed([Topic::Services]);
        }
    }

    pub(super) fn register(
        &mut self,
        when: When,
        wanted: &NodeWrite<'_>,
    ) -> Result<(), ApplyError> {
        let (index, node) = (when.index, wanted.node);
        if node.name.is_empty() {
            return Err(ApplyError::NoNodeName);
        }
        let stays = wanted.skip_node_update && self.nodes.get(&node.name).is_some();
        if !stays && node.address.is_empty() && !wanted.creates_node {
            return Err(ApplyError::NoAddress);
        }
        if !stays {
            let other = |row: &&NodeRow| folded(&row.node.name) != folded(&node.name);
            let former =
                self.nodes.with_id(&node.id).filter(other).map(|row| row.node.name.clone());
            let made = former.and_then(|name| self.remove_node(when, &name));
            self.put_node(index, node, made);
        }
        if let Some(service) = wanted.service {
            self.put_service(index, &node.name, service)?;
        }
        self.put_checks(when, &node.name, &wanted.checks)
    }

    pub(super) fn put_service(
        &mut self,
        index: u64,
        node: &str,
        ServiceWrite { service, listeners }: ServiceWrite<'_>,
    ) -> Result<(), ApplyError> {
        if service.name.is_empty() {
            return Err(ApplyError::NoServiceName);
        }
        let renamed = self.services.get(node, &service.id).map(|row| row.service.name.clone());
        if self.services.put(index, node, service, listeners) {
            if renamed.is_none() {
                self.note(ChangeKind::InstanceRegistered, node, &service.name);
            }
            if renamed.as_ref().is_none_or(|former| folded(former) != folded(&service.name)) {
                self.note_touch(|| Touch::Added { node: folded(node), id: service.id.clone() });
            }
            if let Some(former) = renamed {
                self.note_removal(node, &service.id, &former);
                self.touch_former(index, &former, node, &service.id);
            }
            self.record(Part::Service(folded(&service.name)));
            self.mark_changed([Topic::Services]);
            self.touch(index, node, Some(&service.id));
            self.touch_checks_of(index, node, &service.id);
        }
        Ok(())
    }

    /// Writes checks of one node.
    pub(super) fn put_checks(
        &mut self,
        when: When,
        node: &str,
        checks: &[CheckWrite<'_>],
    ) -> Result<(), ApplyError> {
        // A node check raises the index of every service on the node, so doing that once per batch is enough.
        let mut is_node_touched = false;
        for &CheckWrite { check, definition, timing } in checks {
            let about = Some(check.service_id.as_str()).filter(|id| !id.is_empty());
            if about.is_some_and(|id| self.services.get(node, id).is_none()) {
                return Err(ApplyError::NoService(node.to_owned()));
            }
            let old = self.checks.get(node, &check.id);
            let before = old.map(|row| row.check.status.clone());
            // The first output of a failing check explains an outage that has already begun.
            let matters = old.map_or(check.status != PASSING, |row| {
                (&row.check.status, &row.check.service_id) != (&check.status, &check.service_id)
                    || check.status != PASSING && row.check.output.is_empty()
            });
            // The check leaves its service, or gets a timing, which is no part of its row.
            let old = old.filter(|row| {
                row.check.service_id != check.service_id || self.checks.timing(row) != timing
            });
            if let Some(former) = old.map(|row| row.check.service_id.clone()) {
                self.note_checked(node, &former);
                self.touch_checks(when.index);
                if !is_node_touched {
                    self.touch(when.index, node, Some(&former));
                    is_node_touched = former.is_empty();
                }
            }
            if !self.checks.put(when.index, node, check, definition, timing) {
                continue;
            }
            self.note_check(node, check, (&before.unwrap_or_default(), &check.status));
            if matters {
                self.note_checked(node, &check.service_id);
            }
            self.mark_changed([Topic::Checks]);
            if !is_node_touched {
                self.touch(when.index, node, about);
                is_node_touched = about.is_none();
            }
            if self.checks.get(node, &check.id).is_some_and(CheckRow::is_critical) {
                self.end_sessions(when, node, Some(&check.id));
            }
        }
        Ok(())
    }

    pub(super) fn deregister(
        &mut self,
        when: When,
        gone: &Deregistration,
    ) -> Result<(), ApplyError> {
        if gone.node.is_empty() {
            return Err(ApplyError::NoNodeName);
        }
        if let Some(id) = &gone.check_id {
            self.remove_check(when, &gone.node, id);
        } else if let Some(id) = &gone.service_id {
            self.remove_service(when, &gone.node, id);
        } else {
            self.remove_node(when, &gone.node);
        }
        Ok(())
    }

    pub(super) fn remove_service(&mut self, when: When, node: &str, id: &str) {
        let own = self.checks.of_service(node, id);
        let own: Vec<String> = own.map(|row| row.check.id.clone()).collect();
        own.iter().for_each(|check| self.remove_check(when, node, check));
        if let Some(service) = self.services.remove(when.index, node, id) {
            self.note(ChangeKind::InstanceDeregistered, node, &service.name);
            self.note_removal(node, id, &service.name);
            self.mark_changed([Topic::Services]);
            self.touch_former(when.index, &service.name, node, id);
            self.touch(when.index, node, Some(id));
            self.touch_checks_of(when.index, node, id);
        }
    }

    pub(super) fn remove_check(&mut self, when: When, node: &str, id: &str) {
        if let Some(row) = self.checks.remove(when.index, node, id) {
            let about = Some(row.check.service_id.as_str()).filter(|id| !id.is_empty());
            self.note_check(node, &row.check, (&row.check.status, ""));
            self.note_checked(node, &row.check.service_id);
            self.mark_changed([Topic::Checks]);
            self.touch(when.index, node, about);
            self.end_sessions(when, node, Some(id));
        }
    }

    /// Removes a node with its services, checks, coordinate and sessions. Returns its create index.
    pub(super) fn remove_node(&mut self, when: When, name: &str) -> Option<u64> {
        let row = self.nodes.remove(when.index, name)?;
        // ACL rules judge the notes of these removals by the name as it was registered.
        let name = row.node.name.as_str();
        let services: Vec<String> =
            self.services.of_node(name).map(|row| row.service.id.clone()).collect();
        services.iter().for_each(|id| self.remove_service(when, name, id));
        let checks: Vec<String> =
            self.checks.of_node(name).map(|row| row.check.id.clone()).collect();
        checks.iter().for_each(|id| self.remove_check(when, name, id));
        self.note(ChangeKind::NodeDeregistered, &row.node.name, "");
        self.coordinates.remove(when.index, name);
        self.record(Part::Node(folded(name)));
        self.mark_changed([Topic::Nodes, Topic::Coordinates]);
        self.touch(when.index, name, None);
        self.touch_former_id(when.index, &row.node.id);
        self.end_sessions(when, name, None);
        Some(row.create_index)
    }
}
