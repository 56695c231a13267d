//! The changes with which the leader makes the nodes in the catalog match the members in gossip.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::CollectTree as _;
use uwasa_core::trace::MemberStatus;

use crate::agent::io::{Member, NodeConflict};
use crate::agent::shared::{CHECK, Members, alive, ensure_free, health, holds, node_of};
use crate::entry::{CRITICAL, Change, Deregistration, Membership, Node, Registration, folded};
use crate::store::Store;

pub(super) fn gone(node: String) -> Change {
    Change::Deregister(Deregistration { node, ..Deregistration::default() })
}

/// Deregisters a server that is no longer in the Raft configuration: its node if that has failed, or its instance of the
/// service `consul` if it has become a client.
pub(super) fn former_server(
    store: &Store,
    member: &Member,
    servers: &Membership,
) -> Option<Change> {
    let service_id = match (member.status, member.server_port) {
        (MemberStatus::Failed, Some(_)) => None,
        (MemberStatus::Alive, None) => Some("consul"),
        _ => return None,
    };
    let node = &member.name;
    store
        .services()
        .get(node, "consul")
        .filter(|row| row.service.meta.contains_key("raft_version"))?;
    store.nodes().get(node).filter(|row| row.node.name == *node)?;
    servers.all().all(|(_, peer)| peer.name != *node).then(|| {
        let (node, service_id) = (node.clone(), service_id.map(str::to_owned));
        Change::Deregister(Deregistration { node, service_id, ..Deregistration::default() })
    })
}

/// The change that the leader must commit for a member, if any.
///
/// # Errors
/// Names the conflicting node.
pub(super) fn wanted(
    store: &Store,
    member: &Member,
    members: &Members,
) -> Result<Option<Change>, NodeConflict> {
    let (status, node) = (member.status, node_of(member));
    let row = store.nodes().get(&node.name).map(|row| &row.node);
    // A departed member must not affect the node that now has its name or id.
    let is_its = row.is_some_and(|row| row.name == node.name);
    let check = match status {
        MemberStatus::Left => return Ok(is_its.then(|| gone(node.name))),
        MemberStatus::Failed | MemberStatus::Leaving if !is_its => return Ok(None),
        MemberStatus::Failed => health(CRITICAL, "Agent not live or unreachable"),
        MemberStatus::Alive | MemberStatus::Leaving => alive(),
    };
    let stays = status != MemberStatus::Alive || holds(store, &node);
    if stays && store.checks().get(&node.name, CHECK).is_some_and(|row| row.check == check) {
        return Ok(None);
    }
    if !stays {
        ensure_free(store, &node, members)?;
    }
    // The agent syncs the other fields itself, so the catalog's values are kept.
    let mut known = row.cloned().unwrap_or_default();
    if known.address != node.address {
        known.tagged_addresses = BTreeMap::from([("lan".to_owned(), node.address.clone())]);
    }
    Ok(Some(Change::Register(Registration {
        node: Node { name: node.name, id: node.id, address: node.address, ..known },
        skip_node_update: stays || row.is_none(),
        service: None,
        checks: vec![check],
    })))
}

/// Nodes that gossip registered but no longer knows. Empty if gossip has stopped and has no members at all.
pub(super) fn unknown(store: &Store, members: &Members) -> Vec<String> {
    let known: BTreeSet<&str> = members.all().map(|member| &*member.folded_name).collect_tree();
    let is_unknown = |name: &&String| {
        !known.is_empty()
            && !known.contains(&*folded(name))
            && store.checks().get(name, CHECK).is_some()
    };
    store.nodes().all().map(|row| &row.node.name).filter(is_unknown).cloned().collect()
}

/// Whether [`unknown`] lists this node.
pub(super) fn is_unknown(store: &Store, members: &Members, node: &str) -> bool {
    let name = folded(node);
    members.all().next().is_some()
        && store.nodes().get(node).is_some_and(|row| row.node.name == node)
        && store.checks().get(node, CHECK).is_some()
        && members.all().all(|member| member.folded_name != name)
}
