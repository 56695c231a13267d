//! Maps gossip members to catalog nodes. Gossip compares names exactly. In the catalog, a case-insensitive name and an
//! id each belong to one node for as long as it is alive.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::CollectTree as _;

use super::{Member, Members};
use crate::agent::MemberStatus;
use crate::agent::error::NodeConflict;
use crate::entry::{
    CRITICAL, Change, Check, Deregistration, Membership, Node, PASSING, Registration, folded,
};
use crate::store::Store;

/// The check that reflects a member's gossip status.
pub(super) const CHECK: &str = "serfHealth";

fn health(status: &str, output: &str) -> Check {
    Check {
        id: CHECK.to_owned(),
        name: "Serf Health Status".to_owned(),
        status: status.to_owned(),
        output: output.to_owned(),
        ..Check::default()
    }
}

pub(super) fn alive() -> Check {
    health(PASSING, "Agent alive and reachable")
}

pub(super) fn gone(node: String) -> Change {
    Change::Deregister(Deregistration { node, ..Deregistration::default() })
}

fn node_of(member: &Member) -> Node {
    let (name, id) = (member.name.clone(), member.node_id.clone());
    Node { name, id, address: member.address.to_string(), ..Node::default() }
}

/// Whether the catalog has this very node.
fn holds(store: &Store, node: &Node) -> bool {
    store.nodes().get(&node.name).is_some_and(|row| {
        (&row.node.name, &row.node.id, &row.node.address) == (&node.name, &node.id, &node.address)
    })
}

/// Other live members with this node's id, or with its name in another case.
fn rivals<'a>(node: &'a Node, members: &'a Members) -> impl Iterator<Item = Node> + 'a {
    let name = folded(&node.name);
    let is_rival = move |other: &&Member| {
        let has_id = !node.id.is_empty() && other.node_id == node.id;
        other.status == MemberStatus::Alive
            && other.name != node.name
            && (has_id || other.folded_name == name)
    };
    members.all().filter(is_rival).map(node_of)
}

fn conflict(node: &Node, holder: &Node) -> NodeConflict {
    let has_its_name = folded(&node.name) == folded(&holder.name);
    let [node, holder] = [node, holder].map(|node| format!("{} at {}", node.name, node.address));
    if has_its_name {
        NodeConflict::Name { node, holder }
    } else {
        NodeConflict::Id { node, holder }
    }
}

/// Checks that no other live member is registered with this node's name or id.
///
/// # Errors
/// Names the conflicting node.
pub(super) fn ensure_free(
    store: &Store,
    node: &Node,
    members: &Members,
) -> Result<(), NodeConflict> {
    if holds(store, node) {
        return Ok(());
    }
    let holder = rivals(node, members).find(|rival| holds(store, rival));
    holder.map_or(Ok(()), |holder| Err(conflict(node, &holder)))
}

/// Checks that an agent may register itself. In a conflict it waits for the leader to register it.
///
/// # Errors
/// Names the conflicting node.
pub(super) fn may_register(
    store: &Store,
    own: &Node,
    members: &Members,
    leads: bool,
) -> Result<(), NodeConflict> {
    if leads || holds(store, own) {
        return ensure_free(store, own, members);
    }
    let rival = rivals(own, members).next();
    // Gossip hides a namesake from this agent; the catalog does not.
    let lives = store.checks().get(&own.name, CHECK).is_some_and(|row| row.check == alive());
    let namesake = store.nodes().get(&own.name).map(|row| &row.node);
    let namesake = namesake.filter(|node| lives && node.address != own.address);
    rival.as_ref().or(namesake).map_or(Ok(()), |holder| Err(conflict(own, holder)))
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
