//! The healthy instances of a service, at a cost that is linear in its instances and their checks.

use std::collections::BTreeSet;

use uwasa_core::collections::CollectTree as _;

use crate::store::{Health, NodeRow, ServiceRow, Store};

/// A service instance that may get traffic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Instance<'a> {
    pub(crate) node: &'a NodeRow,
    pub(crate) row: &'a ServiceRow,
    /// One of its checks, or of its node's, is not passing.
    pub(crate) is_warning: bool,
    /// The port that was asked for by name.
    pub(crate) named_port: Option<i64>,
    /// Its address is the DNS name that is being looked up, so the address of its node stands in.
    pub(crate) is_self_named: bool,
}

/// The result of a lookup.
pub(crate) struct Selection<'a> {
    pub(crate) instances: Vec<Instance<'a>>,
    /// How many instances were looked at: the cost of the lookup.
    pub(crate) examined: usize,
}

/// The healthy instances that `matches` accepts. `rows` are ordered by node and service ID.
pub(crate) fn select<'a>(
    store: &'a Store,
    rows: &mut dyn Iterator<Item = &'a ServiceRow>,
    only_passing: bool,
    ignored_checks: &[String],
    matches: impl Fn(&ServiceRow) -> bool,
) -> Selection<'a> {
    let ignored: BTreeSet<&str> = ignored_checks.iter().map(String::as_str).collect_tree();
    let worst = |node: &str, service_id: &str| {
        let checks = store.checks().of_service(node, service_id);
        let counted = checks.filter(|row| !ignored.contains(row.check.id.as_str()));
        counted.map(|row| Health::of(&row.check)).max().unwrap_or(Health::Passing)
    };
    let mut selection = Selection { instances: Vec::new(), examined: 0 };
    // Instances come node by node, so each node's own checks are read once.
    let mut current: Option<(&str, &NodeRow, Health)> = None;
    for row in rows {
        selection.examined += 1;
        if !matches(row) {
            continue;
        }
        if current.is_none_or(|(name, ..)| name != row.node) {
            let node = store.nodes().get(&row.node);
            current = node.map(|node| (row.node.as_str(), node, worst(&row.node, "")));
        }
        let Some((_, node, node_health)) = current else { continue };
        let health = node_health.max(worst(&row.node, &row.service.id));
        if health.is_offered(only_passing) {
            selection.instances.push(Instance {
                node,
                row,
                is_warning: health == Health::Warning,
                named_port: None,
                is_self_named: false,
            });
        }
    }
    selection
}
