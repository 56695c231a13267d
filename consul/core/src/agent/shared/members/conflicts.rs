//! Conflicts between gossip members and catalog nodes. Gossip compares names exactly. In the catalog, a case-insensitive name and an
//! id each belong to one node for as long as it is alive.

use uwasa_core::trace::MemberStatus;

use super::Members;
use crate::agent::io::{Member, NodeConflict};
use crate::entry::{Check, Node, PASSING, folded};
use crate::store::Store;

/// The check that reflects a member's gossip status.
pub(in crate::agent) const CHECK: &str = "serfHealth";

pub(in crate::agent) fn health(status: &str, output: &str) -> Check {
    Check {
        id: CHECK.to_owned(),
        name: "Serf Health Status".to_owned(),
        status: status.to_owned(),
        output: output.to_owned(),
        ..Check::default()
    }
}

pub(in crate::agent) fn alive() -> Check {
    health(PASSING, "Agent alive and reachable")
}

pub(in crate::agent) fn node_of(member: &Member) -> Node {
    let (name, id) = (member.name.clone(), member.node_id.clone());
    Node { name, id, address: member.address.to_string(), ..Node::default() }
}

/// Whether the catalog has this very node.
pub(in crate::agent) fn holds(store: &Store, node: &Node) -> bool {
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
pub(in crate::agent) fn ensure_free(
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
pub(in crate::agent) fn may_register(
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
