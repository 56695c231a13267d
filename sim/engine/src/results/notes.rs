//! The notes that the end of a run adds to its summary.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use uwasa_sim_base::nanos_text;
use uwasa_sim_scenario::NodeIndex;

use crate::check::oracle::Oracle;
use crate::fact::WorldView;

/// Notes about one wrong address before the rest is summed up.
const ACCIDENTS_LISTED: usize = 4;

pub(crate) fn add(oracle: &Oracle, world: WorldView<'_>, notes: &mut Vec<String>) {
    wrong_addresses(oracle, world, notes);
    identical_events(oracle, world, notes);
    stray_replies(oracle, notes);
}

/// Events that were sent twice but are one for the protocol.
fn identical_events(oracle: &Oracle, world: WorldView<'_>, notes: &mut Vec<String>) {
    let name = |node: NodeIndex| &world.scenario.nodes[node as usize].name;
    if let Some((first, second)) = oracle.events.twins().next() {
        notes.push(format!(
            "event `{}` sent at {} by {} has the same Lamport time, name and payload as that sent at {} by {}, so \
             the protocol treats both as one event. A node runs only one of them, so give them different payloads, as with \
             {{n}}. Such pairs: {}",
            second.name,
            nanos_text(second.sent_at),
            name(second.from),
            nanos_text(first.sent_at),
            name(first.from), oracle.events.twins().count()
        ));
    }
}

/// Explains what became of nodes that announce an address that is not theirs.
fn wrong_addresses(oracle: &Oracle, world: WorldView<'_>, notes: &mut Vec<String>) {
    let nodes = world.scenario.members();
    let mut announced: BTreeMap<SocketAddr, Vec<NodeIndex>> = BTreeMap::new();
    for (node, spec) in (0..).zip(nodes) {
        if spec.addr != spec.advertise {
            announced.entry(spec.advertise).or_default().push(node);
        }
    }
    for (addr, who) in announced {
        let names: Vec<_> = who.iter().map(|&node| nodes[node as usize].name.as_str()).collect();
        let verb = match names.len() {
            1 => "announces",
            2 => "both announce",
            _ => "all announce",
        };
        let mut note = format!("{} {verb} {addr}", join_words(&names));
        let accidents = accidents(oracle, world, addr, &who);
        for accident in accidents.iter().take(ACCIDENTS_LISTED) {
            note += "; ";
            note += accident;
        }
        if let Some(more) = accidents.len().checked_sub(ACCIDENTS_LISTED).filter(|more| *more > 0) {
            note += &format!("; and {more} similar cases");
        }
        note += ". Give each host an address its peers can reach.";
        notes.push(note);
    }
}

fn accidents(
    oracle: &Oracle,
    world: WorldView<'_>,
    addr: SocketAddr,
    subjects: &[NodeIndex],
) -> Vec<String> {
    let name = |node: NodeIndex| world.scenario.nodes[node as usize].name.as_str();
    let mut accidents = Vec::new();
    for &subject in subjects {
        for observer in (0..world.scenario.members_len()).filter(|&observer| observer != subject) {
            let Some(sighting) = oracle.sighting(observer, subject) else { continue };
            let Some(joined) = sighting.joined else { continue };
            let goes = match world.fabric.topology.resolve(observer, addr) {
                Some(end) if end.node == observer => {
                    format!("which is {} itself", name(observer))
                }
                Some(end) => format!("which is {}", name(end.node)),
                None => "which no host answers".into(),
            };
            let (who, whom) = (name(observer), name(subject));
            let mut accident = format!("{who}'s probes of {whom} go to {}, {goes}", addr.ip());
            accident += &match sighting.failed {
                Some(failed) => format!(
                    ": {who} declared {whom} failed at {}, {} after it joined",
                    nanos_text(failed),
                    nanos_text(failed - joined)
                ),
                None => format!(": {who} saw {whom} join at {}", nanos_text(joined)),
            };
            accidents.push(accident);
        }
    }
    accidents
}

/// Replies to queries that should not have come.
fn stray_replies(oracle: &Oracle, notes: &mut Vec<String>) {
    for asked in oracle.queries.asked() {
        let name = &asked.name;
        let sent = nanos_text(asked.sent_at);
        for (count, what) in [
            (asked.late, "arrived after its deadline"),
            (asked.strangers, "came from nodes that it did not target"),
        ] {
            if count > 0 {
                notes.push(format!(
                    "query `{name}` sent at {sent}: {count} acks and responses {what}."
                ));
            }
        }
    }
}

fn join_words(words: &[&str]) -> String {
    match words {
        [] => String::new(),
        [only] => (*only).to_string(),
        [rest @ .., last] => format!("{} and {last}", rest.join(", ")),
    }
}
