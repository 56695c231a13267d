//! Which node of the catalog a member is. Gossip tells members apart by their exact names; in the catalog a name in any case,
//! and an id, belong to one node, and stay with it while it lives.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_agent::event::{Member, MemberStatus};
use uwasa_catalog::entry::{
    CRITICAL, Change, Check, Deregistration, Node, PASSING, Registration, folded,
};
use uwasa_catalog::store::Store;

/// The check that gossip makes.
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

fn node_of(member: &Member) -> Option<Node> {
    let id = member.tags.get("id").unwrap_or_default().to_owned();
    let (name, address) = (member.name.to_string(), member.addr?.to_string());
    Some(Node { name, id, address, ..Node::default() })
}

/// Whether the catalog has this very node.
fn holds(store: &Store, node: &Node) -> bool {
    store.nodes().get(&node.name).is_some_and(|row| {
        (&row.node.name, &row.node.id, &row.node.address) == (&node.name, &node.id, &node.address)
    })
}

/// Other living members with the id of a node, or with its name in other letters.
fn rivals<'a>(node: &'a Node, members: &'a [Member]) -> impl Iterator<Item = Node> + 'a {
    let name = folded(&node.name);
    let is_rival = move |other: &&Member| {
        let has_id = !node.id.is_empty() && other.tags.get("id") == Some(&node.id);
        other.status == Some(MemberStatus::Alive)
            && *other.name != *node.name
            && (has_id || folded(&other.name) == name)
    };
    members.iter().filter(is_rival).filter_map(node_of)
}

fn conflict(node: &Node, holder: &Node) -> String {
    let (what, remedy) = if folded(&node.name) == folded(&holder.name) {
        ("name", "give one of them another -node")
    } else {
        (
            "id",
            "remove the file node-id from the data folder of one of them, or change its -node-id",
        )
    };
    format!(
        "{} at {} cannot be registered while {} at {} has its {what}: if both are to run, {remedy}",
        node.name, node.address, holder.name, holder.address
    )
}

/// Whether an agent may register itself. In doubt it waits until the leader has.
///
/// # Errors
/// Who is in the way.
pub(super) fn may_register(
    store: &Store,
    own: &Node,
    members: &[Member],
    leads: bool,
) -> Result<(), String> {
    if holds(store, own) {
        return Ok(());
    }
    let rival = rivals(own, members).find(|rival| !leads || holds(store, rival));
    // Gossip hides a namesake from this agent; the catalog does not.
    let lives = store.checks().get(&own.name, CHECK).is_some_and(|row| row.check == alive());
    let namesake = store.nodes().get(&own.name).map(|row| &row.node);
    let namesake = namesake.filter(|node| !leads && lives && node.address != own.address);
    rival.as_ref().or(namesake).map_or(Ok(()), |holder| Err(conflict(own, holder)))
}

/// What the leader is to change for a member; `None`: nothing.
///
/// # Errors
/// Who is in the way.
pub(super) fn wanted(
    store: &Store,
    member: &Member,
    members: &[Member],
) -> Result<Option<Change>, String> {
    let (Some(status), Some(node)) = (member.status, node_of(member)) else { return Ok(None) };
    let row = store.nodes().get(&node.name).map(|row| &row.node);
    // Who is gone says nothing about the one who has its name or id now.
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
    if !stays && let Some(holder) = rivals(&node, members).find(|rival| holds(store, rival)) {
        return Err(conflict(&node, &holder));
    }
    // The host itself tells the rest, and what it has told meanwhile is better.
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

/// Nodes that came by gossip, and are none of its members. None if gossip has ended, and knows not even this host.
pub(super) fn unknown(store: &Store, members: &[Member]) -> Vec<String> {
    let known: BTreeSet<String> = members.iter().map(|member| folded(&member.name)).collect();
    let is_unknown = |name: &&String| {
        !known.is_empty()
            && !known.contains(&folded(name))
            && store.checks().get(name, CHECK).is_some()
    };
    store.nodes().all().map(|row| &row.node.name).filter(is_unknown).cloned().collect()
}
