//! Applies a delta to a partial store, on which reads of its subject then give what they give on a server.

use std::collections::BTreeSet;

use uwasa_core::collections::CollectTree as _;

use super::{CheckPatch, Patch, Position};
use crate::entry::{self, EncodingError, Node, Service, Timing, folded};
use crate::store::version::Lineage;
use crate::store::{NodeRow, ServiceRow, Store, Topic};

impl Store {
    /// Applies encoded patches. [`Self::take_changed`] then has the nodes and keys that they have touched.
    pub(crate) fn apply_delta(
        &mut self,
        patches: &[u8],
        position: Position,
    ) -> Result<(), EncodingError> {
        if !patches.is_empty() {
            entry::decode::<Vec<Patch>>(patches)?.into_iter().for_each(|patch| self.patch(patch));
            self.lineage.advance(&self.changed);
        }
        let Position(topic_index, index, at, restored) = position;
        if std::mem::replace(&mut self.restores.last, restored) != restored {
            self.replaced();
        }
        (self.index, self.at) = (index, at);
        self.keys.loaded_at(topic_index);
        self.nodes.loaded_at(topic_index);
        self.services.loaded_at(topic_index);
        Ok(())
    }

    /// This partial store without the instances on some nodes; `None` if it has none there.
    pub(crate) fn without_nodes(&self, nodes: &BTreeSet<String>) -> Option<Self> {
        let mut rest = None;
        for row in self.services.all().filter(|row| nodes.contains(&row.node)) {
            rest.get_or_insert_with(|| Self { lineage: Lineage::default(), ..self.clone() })
                .services
                .remove(self.services.index(), &row.node, &row.service.id);
        }
        rest
    }

    /// The tables' own indexes are set afterwards, so removals pass 0.
    fn patch(&mut self, patch: Patch) {
        let node = match patch {
            Patch::Key(key, row) => {
                self.keys.patch(&key, row);
                return self.mark_changed([Topic::Key(key)]);
            }
            Patch::Tags(name, spellings) => return self.patch_tags(&name, spellings),
            Patch::Node(row) => {
                let node = folded(&row.node.name);
                self.nodes.load(vec![*row]);
                node
            }
            Patch::NoNode(node) => {
                self.nodes.remove(0, &node);
                node
            }
            Patch::Instance(instance) => {
                let (row, listeners) = *instance;
                let key = (row.node.clone(), row.service.id.clone());
                self.services.remove(0, &key.0, &key.1);
                self.services
                    .load(vec![row], Vec::from_iter(listeners.map(|it| (key.clone(), it))));
                key.0
            }
            Patch::NoInstance(node, id) => {
                self.services.remove(0, &node, &id);
                // Checks with an empty service id are the node's, even beside an instance with that id.
                if !id.is_empty() {
                    self.patch_checks(&node, &id, Vec::new());
                }
                if self.services.of_node(&node).next().is_none() {
                    self.patch_checks(&node, "", Vec::new());
                    self.nodes.remove(0, &node);
                }
                node
            }
            Patch::Checks(node, id, checks) => {
                self.patch_checks(&node, &id, checks);
                node
            }
        };
        self.mark_changed([Topic::Node(node)]);
    }

    fn patch_checks(
        &mut self,
        node: &str,
        service_id: &str,
        checks: Vec<(CheckPatch, Option<Timing>)>,
    ) {
        let mut gone: BTreeSet<_> =
            self.checks.of_service(node, service_id).map(|row| row.check.id.clone()).collect_tree();
        for (patch, timing) in checks {
            let key = match patch {
                CheckPatch::Same(id) => (node.to_owned(), id),
                CheckPatch::New(check) => {
                    let (row, definition) = *check;
                    let key = (node.to_owned(), row.check.id.clone());
                    self.checks.definitions.remove(&key);
                    self.checks
                        .load(vec![row], Vec::from_iter(definition.map(|it| (key.clone(), it))));
                    key
                }
            };
            gone.remove(&key.1);
            self.checks.set_timing(&key, timing);
        }
        gone.iter().for_each(|id| drop(self.checks.remove(0, node, id)));
    }

    /// The list of services needs no real instances: each name has one with all its tags, on a node without a name.
    fn patch_tags(&mut self, name: &str, spellings: Vec<(String, Vec<String>)>) {
        let known: Vec<_> = self
            .services
            .named(name)
            .map(|row| (row.service.name.clone(), row.service.tags.clone()))
            .collect();
        if known == spellings {
            return;
        }
        known.iter().for_each(|(id, _)| drop(self.services.remove(0, "", id)));
        let rows = spellings.into_iter().map(|(name, tags)| {
            let service = Service { id: name.clone(), name, tags, ..Service::default() };
            ServiceRow { node: String::new(), service, create_index: 0, modify_index: 0 }
        });
        self.services.load(rows.collect(), Vec::new());
        self.nodes.load(vec![NodeRow { node: Node::default(), create_index: 0, modify_index: 0 }]);
        self.replaced();
    }
}
