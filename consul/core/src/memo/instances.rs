//! Lists that are derived from the instances of a service. A new version shares the items of the nodes that have not changed.

use std::sync::Arc;

use crate::entry::folded;
use crate::store::{ServiceRow, Store, Version};

/// What is derived from one instance.
pub(crate) trait OnNode {
    /// The folded name.
    fn node(&self) -> &str;
}

/// The list of a service, by node. `add` appends the items for all its instances on one node, or gives up with `None`.
pub(crate) fn refresh<'a, T: OnNode>(
    store: &'a Store,
    folded_name: &str,
    former: Option<(&Version, &[Arc<T>])>,
    mut add: impl FnMut(&[&'a ServiceRow], &mut Vec<Arc<T>>) -> Option<()>,
) -> Option<Vec<Arc<T>>> {
    let mut items = Vec::new();
    let known = former
        .and_then(|(version, items)| Some((store.changed_nodes(folded_name, version)?, items)));
    let Some((changed, mut rest)) = known else {
        let rows: Vec<_> = store.services().named(folded_name).collect();
        rows.chunk_by(|one, other| one.node == other.node)
            .try_for_each(|rows| add(rows, &mut items))?;
        return Some(items);
    };
    for node in changed {
        items.extend_from_slice(&rest[..rest.partition_point(|it| it.node() < node)]);
        rest = &rest[rest.partition_point(|it| it.node() <= node)..];
        let rows: Vec<_> = store
            .services()
            .of_node(node)
            .filter(|row| folded(&row.service.name) == folded_name)
            .collect();
        if !rows.is_empty() {
            add(&rows, &mut items)?;
        }
    }
    items.extend_from_slice(rest);
    Some(items)
}
