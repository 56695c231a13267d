//! Computes a delta from the journal, with only the rows that a caller may read.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::{CheckPatch, Delta, Patch, Subject};
use crate::acl::Authorizer;
use crate::acl::Resource::{Key, Node, Service};
use crate::entry::folded;
use crate::store::journal::Part;
use crate::store::{ServiceRow, Store};

/// The least that an encoded row of the KV store takes beside its key and value.
const ROW_BYTES_MIN: usize = 64;

struct Collector<'a> {
    store: &'a Store,
    caller: &'a Authorizer,
    /// The modify index that the subscriber has; `None` for a snapshot.
    since: Option<u64>,
    delta: Delta,
    /// A hidden row may have come or gone.
    may_hide: bool,
}

impl Store {
    /// The changes of a subject after a modify index; with `None`, all its rows.
    pub(crate) fn delta(
        &self,
        subject: &Subject,
        since: Option<u64>,
        caller: &Authorizer,
    ) -> Delta {
        self.delta_within(subject, since, caller, usize::MAX).expect("the rows are in memory")
    }

    /// The same, or `None` as soon as its keys are known to exceed `bytes_max` on the wire. A tree may be the whole state.
    pub(crate) fn delta_within(
        &self,
        subject: &Subject,
        since: Option<u64>,
        caller: &Authorizer,
        bytes_max: usize,
    ) -> Option<Delta> {
        if since.is_some_and(|since| !(self.journal.floor()..=self.modify_index()).contains(&since))
        {
            return Some(Delta { is_uncertain: true, ..Delta::default() });
        }
        let mut collector = Collector {
            store: self,
            caller,
            since,
            delta: Delta::default(),
            may_hide: since.is_none(),
        };
        match subject {
            Subject::Service(name) => collector.instances(name),
            Subject::Node(name) => collector.node(name),
            Subject::Nodes => collector.nodes(),
            Subject::Services => collector.services(),
            Subject::Tree(prefix) => collector.keys(prefix, bytes_max)?,
        }
        Some(Delta {
            is_filtered: collector.may_hide.then(|| collector.hides(subject)),
            ..collector.delta
        })
    }
}

impl Collector<'_> {
    fn is_old(&self, modify_index: u64) -> bool {
        self.since.is_some_and(|since| modify_index <= since)
    }

    fn shows(&self, row: &ServiceRow) -> bool {
        self.caller.is_open()
            || self.caller.allows(Service.read(&row.service.name))
                && self.store.shows_node(&row.node, self.caller)
    }

    fn hides(&self, subject: &Subject) -> bool {
        let Self { store, caller, .. } = *self;
        let sees_all = |resource| caller.sees_all(resource, b"");
        match subject {
            Subject::Service(name) => {
                !(sees_all(Node) && sees_all(Service)
                    || store.services.named(name).all(|row| self.shows(row)))
            }
            Subject::Node(_) => false,
            Subject::Nodes => {
                !sees_all(Node)
                    && store.nodes.all().any(|row| !caller.allows(Node.read(&row.node.name)))
            }
            Subject::Services => {
                !sees_all(Service)
                    && store
                        .services
                        .all()
                        .any(|row| !caller.allows(Service.read(&row.service.name)))
            }
            Subject::Tree(prefix) => {
                !caller.sees_all(Key, prefix)
                    && store.keys.all(prefix).any(|(key, _)| !caller.allows(Key.read(key)))
            }
        }
    }

    /// A row is gone or hidden, and the subscriber may have it. Only its folded name is known. A caller who may read a name may
    /// read that one too, unless its rules have capitals.
    fn remove(&mut self, patch: Patch, may_read_folded: bool, exists: bool) {
        self.may_hide = true;
        if self.since.is_some() && may_read_folded && !exists {
            self.delta.patches.push(patch);
        } else {
            self.delta.is_uncertain |=
                self.since.is_some() && (may_read_folded || self.caller.has_capitals());
        }
    }

    fn keys(&mut self, prefix: &Bytes, mut bytes_left: usize) -> Option<()> {
        let (keys, since) = (&self.store.keys, self.since);
        if self.is_old(keys.index_of_all(prefix)) {
            return Some(());
        }
        let deleted = since.map(|since| keys.deleted_after(prefix, since));
        self.delta.is_uncertain = matches!(deleted, Some(None));
        let written = keys.all(prefix).filter(|(_, row)| since < Some(row.modify_index));
        let deleted = deleted.flatten().into_iter().flatten().map(|key| (key, None));
        for (key, row) in deleted.chain(written.map(|(key, row)| (key, Some(row)))) {
            if self.caller.allows(Key.read(key)) {
                let bytes = key.len() + row.map_or(0, |row| ROW_BYTES_MIN + row.value.len());
                bytes_left = bytes_left.checked_sub(bytes)?;
                self.delta.patches.push(Patch::Key(key.clone(), row.cloned()));
            } else {
                self.may_hide = true;
            }
        }
        Some(())
    }

    fn nodes(&mut self) {
        let names = match self.since {
            None => self.store.nodes.rows.keys().collect(),
            Some(since) => self.store.changed_parts(since, Part::Node(String::new()), |part| {
                if let Part::Node(name) = part { Some(name) } else { None }
            }),
        };
        names.into_iter().for_each(|name| self.node(name));
    }

    fn node(&mut self, name: &str) {
        match self.store.nodes.get(name) {
            Some(row) if self.is_old(row.modify_index) => {}
            Some(row) if self.caller.allows(Node.read(&row.node.name)) => {
                self.may_hide = true;
                self.delta.patches.push(Patch::Node(Box::new(row.clone())));
            }
            row => self.remove(
                Patch::NoNode(name.to_owned()),
                self.caller.allows(Node.read(name)),
                row.is_some(),
            ),
        }
    }

    fn services(&mut self) {
        let Self { store, caller, .. } = *self;
        let mut names = BTreeSet::new();
        match self.since {
            None => names.extend(store.services.all().map(|row| folded(&row.service.name))),
            Some(since) => {
                let changed = store.changed_parts(since, Part::Service(String::new()), |part| {
                    if let Part::Service(name) = part { Some(name) } else { None }
                });
                names.extend(changed.into_iter().cloned());
            }
        }
        for name in names {
            let mut tags: BTreeMap<&String, BTreeSet<&String>> = BTreeMap::new();
            for row in store.services.named(&name) {
                tags.entry(&row.service.name).or_default().extend(&row.service.tags);
            }
            let exists = !tags.is_empty();
            let shown = tags.into_iter().filter(|(name, _)| caller.allows(Service.read(name)));
            let shown: Vec<_> = shown
                .map(|(name, tags)| (name.clone(), tags.into_iter().cloned().collect()))
                .collect();
            if shown.is_empty() {
                self.remove(
                    Patch::Tags(name.clone(), shown),
                    caller.allows(Service.read(&name)),
                    exists,
                );
            } else {
                self.may_hide = true;
                self.delta.patches.push(Patch::Tags(name, shown));
            }
        }
    }

    fn instances(&mut self, name: &str) {
        let Self { store, caller, .. } = *self;
        let keys = match self.since {
            None => store.services.named(name).map(|row| (&row.node, &row.service.id)).collect(),
            Some(since) => store.changed_instances(name, since),
        };
        for of_node in keys.chunk_by(|one, other| one.0 == other.0) {
            let mut rows = Vec::new();
            for &(node, id) in of_node {
                match store.services.get(node, id).filter(|row| folded(&row.service.name) == name) {
                    Some(row) if self.shows(row) => rows.push(row),
                    Some(row) if self.has_kept_names(row) => {}
                    row => {
                        let may_read =
                            caller.allows(Service.read(name)) && caller.allows(Node.read(node));
                        self.remove(
                            Patch::NoInstance(node.clone(), id.clone()),
                            may_read,
                            row.is_some(),
                        );
                    }
                }
            }
            self.instances_of_node(&rows);
        }
    }

    /// Whether an instance and its node are unchanged, so that the subscriber has it if it may read it.
    fn has_kept_names(&self, row: &ServiceRow) -> bool {
        self.is_old(row.modify_index)
            && self.store.nodes.get(&row.node).is_some_and(|node| self.is_old(node.modify_index))
    }

    fn instances_of_node(&mut self, rows: &[&ServiceRow]) {
        let Some(node) = rows.first().map(|row| &row.node) else { return };
        let has_node = rows.iter().any(|row| self.has_kept_names(row));
        if !has_node {
            self.delta
                .patches
                .extend(self.store.nodes.get(node).map(|row| Patch::Node(Box::new(row.clone()))));
        }
        self.checks(node, "", has_node);
        for &row in rows {
            let is_known = self.has_kept_names(row);
            if !is_known {
                self.may_hide = true;
                self.delta.patches.push(Patch::Instance(Box::new((
                    row.clone(),
                    self.store.services.listeners(row).cloned(),
                ))));
            }
            self.checks(node, &row.service.id, is_known);
        }
    }

    fn checks(&mut self, node: &str, service_id: &str, is_owner_known: bool) {
        let table = &self.store.checks;
        let checks = table.of_service(node, service_id).map(|row| {
            let patch = if is_owner_known && self.is_old(row.modify_index) {
                CheckPatch::Same(row.check.id.clone())
            } else {
                CheckPatch::New(Box::new((
                    row.clone(),
                    table.definition(node, &row.check.id).cloned(),
                )))
            };
            (patch, table.timing(row))
        });
        let checks = checks.collect();
        self.delta.patches.push(Patch::Checks(node.to_owned(), service_id.to_owned(), checks));
    }
}
