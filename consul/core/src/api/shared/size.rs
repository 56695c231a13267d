//! Whether a read is small. Finding that out takes a bounded number of steps.

use std::collections::BTreeMap;

use crate::api::{Query, Read, Selection};
use crate::store::{CheckRow, NodeRow, ServiceRow, SessionRow, Store, Topic, Watched};

/// The largest answer that is rendered where its request has arrived.
pub(crate) const QUICK_BYTES: usize = 64 << 10;
/// What a row counts beside its texts of variable size.
const ROW_BYTES: usize = 1 << 10;
/// A service with more instances is not examined.
const INSTANCES_MAX: usize = 16;

fn fits(mut left: usize, rows: &mut dyn Iterator<Item = usize>) -> bool {
    for bytes in rows {
        let Some(rest) = left.checked_sub(ROW_BYTES + bytes) else { return false };
        left = rest;
    }
    true
}

fn words(words: &[String]) -> usize {
    words.iter().take(QUICK_BYTES / 16).map(|it| 16 + it.len()).sum()
}

fn texts(map: &BTreeMap<String, String>) -> usize {
    map.iter().take(QUICK_BYTES / 16).map(|(key, value)| 16 + key.len() + value.len()).sum()
}

fn node(NodeRow { node, .. }: &NodeRow) -> usize {
    node.name.len() + node.address.len() + texts(&node.meta) + texts(&node.tagged_addresses)
}

fn service(ServiceRow { service, .. }: &ServiceRow) -> usize {
    service.id.len()
        + service.address.len()
        + words(&service.tags)
        + texts(&service.meta)
        + 64 * service.tagged_addresses.len()
}

fn check(CheckRow { check, .. }: &CheckRow) -> usize {
    check.id.len() + check.name.len() + check.notes.len() + check.output.len()
}

fn session(SessionRow { session, .. }: &SessionRow) -> usize {
    session.name.len() + words(&session.node_checks) + words(&session.service_checks)
}

fn is_small_key(store: &Store, key: &[u8]) -> bool {
    store.keys().get(key).is_none_or(|row| row.value.len() <= QUICK_BYTES)
}

fn tree_fits(bytes: usize, store: &Store, prefix: &[u8]) -> bool {
    fits(bytes, &mut store.keys().all(prefix).map(|(key, row)| key.len() + row.value.len()))
}

/// Whether encoding the keys with a prefix costs about as little as a lookup in the memo.
pub(super) fn is_tiny_tree(store: &Store, prefix: &[u8]) -> bool {
    tree_fits(8 * ROW_BYTES, store, prefix)
}

/// Whether a topic has few rows with few bytes.
pub(crate) fn is_small(store: &Store, topic: &Topic) -> bool {
    let (nodes, services, checks) = (store.nodes(), store.services(), store.checks());
    let fit = |rows: &mut dyn Iterator<Item = usize>| fits(QUICK_BYTES, rows);
    match topic {
        Topic::Key(key) => is_small_key(store, key),
        Topic::Session(_) => true,
        Topic::Tree(prefix) => tree_fits(QUICK_BYTES, store, prefix),
        Topic::Nodes | Topic::Coordinates => fit(&mut nodes.all().map(node)),
        Topic::Services => fit(&mut services.all().map(service)),
        Topic::Checks => fit(&mut checks
            .all()
            .map(check)
            .chain(services.all().map(service))
            .chain(nodes.all().map(node))),
        Topic::Sessions => fit(&mut store.sessions().all().map(session)),
        Topic::SessionsOn(name) => fit(&mut store.sessions().of_node(name).map(session)),
        Topic::Node(name) => nodes.find(name).is_none_or(|row| {
            let own = services.of_node(&row.node.name).map(service);
            fit(&mut own.chain(checks.of_node(&row.node.name).map(check)).chain([node(row)]))
        }),
        Topic::Service(name) => {
            !services.has_more_than(name, INSTANCES_MAX)
                && fit(&mut services.named(name).flat_map(|row| {
                    let all = checks
                        .of_service(&row.node, "")
                        .chain(checks.of_service(&row.node, &row.service.id));
                    all.map(check).chain([service(row) + nodes.get(&row.node).map_or(0, node)])
                }))
        }
        Topic::Queries | Topic::All => false,
    }
}

impl Read {
    /// Whether it takes little CPU time on this store, and has a small answer.
    #[must_use]
    pub fn is_quick(&self, store: &Store) -> bool {
        match &self.query {
            Query::Key(key) | Query::Value(key) => is_small_key(store, key),
            Query::Proxies
            | Query::GatewayServices
            | Query::CaRoots
            | Query::Coordinates { node: Some(_), .. } => true,
            Query::Summary(_) | Query::Usage => false,
            query => {
                query.selection().and_then(|it| it.filter.as_ref()).is_none_or(|it| it.is_cheap())
                    && matches!(self.watched(), Watched::Rows(topic) if is_small(store, &topic))
            }
        }
    }
}

impl Query {
    pub(super) fn selection(&self) -> Option<&Selection> {
        match self {
            Self::Nodes(selection)
            | Self::Services(selection)
            | Self::Instances { selection, .. }
            | Self::Node { selection, .. }
            | Self::NodeServices { selection, .. }
            | Self::NodeChecks { selection, .. }
            | Self::ServiceChecks { selection, .. }
            | Self::Checks { selection, .. }
            | Self::Health { selection, .. } => Some(selection),
            _ => None,
        }
    }
}
