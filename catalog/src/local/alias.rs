//! Alias checks, which mirror the worst check of a service or node.

use std::collections::BTreeMap;

use uwasa_core::time::Instant;

use super::Local;
use super::table::{Target, severity};
use crate::entry::{CRITICAL, Check, PASSING, WARNING};
use crate::store::Store;

type Verdict = (&'static str, String);

/// The worst of some checks; among equally bad ones, the first by id.
fn worst<'a>(checks: impl IntoIterator<Item = Option<&'a Check>>) -> Option<&'a Check> {
    checks.into_iter().flatten().min_by_key(|check| (severity(check), &check.id))
}

fn verdict(failing: Option<&Check>) -> Verdict {
    let Some(check) = failing else { return (PASSING, "All checks passing.".to_owned()) };
    let status = if check.status == WARNING { WARNING } else { CRITICAL };
    (status, format!("Aliased check \"{}\" failing: {}", check.name, check.output))
}

fn missing(service: &str, node: &str) -> Verdict {
    (CRITICAL, format!("Service {service} could not be found on node {node}"))
}

/// The worst failing check of each service of a node, ignoring aliases.
fn failing_by_service<'a>(store: &'a Store, node: &str) -> BTreeMap<&'a str, &'a Check> {
    let mut found = BTreeMap::new();
    let checks = store.checks().of_node(node).map(|row| &row.check);
    for check in checks.filter(|check| check.status != PASSING && check.kind != "alias") {
        let known: &mut &Check = found.entry(check.service_id.as_str()).or_insert(check);
        if severity(check) < severity(known) {
            *known = check;
        }
    }
    found
}

impl Local {
    /// The nodes whose catalog rows the agent needs: its own and those that its aliases follow.
    #[must_use]
    pub fn follows(&self) -> Vec<String> {
        let others = self.checks.remote_aliases().map(|(target, _)| &target.node);
        let mut nodes: Vec<&String> = others.chain([&self.node]).collect();
        nodes.sort();
        nodes.dedup();
        nodes.into_iter().cloned().collect()
    }

    /// Re-evaluates alias checks. `store` holds the catalog rows of other nodes.
    pub fn follow(&mut self, store: Option<&Store>, now: Instant) {
        for service in self.checks.take_dirty() {
            let aliases: Vec<String> = self.checks.local_aliases(&service).cloned().collect();
            aliases.iter().for_each(|id| self.follow_local(id, now));
        }
        // Without data from the servers, an agent cannot conclude that all checks pass.
        if let Some(store) = store.filter(|store| store.index() > 0) {
            self.follow_remote(store, now);
        }
    }

    /// Evaluates a check if it is an alias of something on this node.
    pub(super) fn follow_local(&mut self, id: &str, now: Instant) {
        let target = self.checks.get(id).and_then(|own| self.checks.target(own));
        let Some(Target { service, .. }) = target.filter(|target| target.node.is_empty()) else {
            return;
        };
        let verdict = if service.is_empty() || self.services.contains_key(&service) {
            verdict(worst([self.checks.worst_of(""), self.checks.worst_of(&service)]))
        } else {
            missing(&service, &self.node)
        };
        self.set_status(id, verdict.0, verdict.1, now);
    }

    fn follow_remote(&mut self, store: &Store, now: Instant) {
        let aliases: Vec<(Target, String)> = self.checks.remote_aliases().cloned().collect();
        for of_node in aliases.chunk_by(|(one, _), (other, _)| one.node == other.node) {
            let failing = failing_by_service(store, &of_node[0].0.node);
            for (Target { node, service }, id) in of_node {
                let (status, output) =
                    if service.is_empty() || store.services().get(node, service).is_some() {
                        verdict(worst(["", service].map(|of| failing.get(of).copied())))
                    } else {
                        missing(service, node)
                    };
                self.set_status(id, status, output, now);
            }
        }
    }
}
