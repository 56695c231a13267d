//! Keys that are repeated within one block. They merge like those of several files, so that none is lost.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry as Slot;

use serde_json::Value;

use super::{Entry, Kind, Node};

/// Blocks of which each is a definition of its own, and the key of their list.
const DEFINITIONS: [(&str, &str); 3] =
    [("service", "services"), ("check", "checks"), ("watches", "watches")];
/// Maps whose keys the user chooses: they are case-sensitive.
const USER_MAPS: [&str; 6] =
    ["node_meta", "meta", "header", "response_headers", "service_ttl", "tagged_addresses"];

/// Leaves each key once: blocks and lists are joined, and of single values the last wins.
/// Returns the keys whose earlier value was replaced, with the offsets of the later ones.
pub(in crate::consul) fn join_repeated(node: &mut Node, is_hcl: bool) -> Vec<(String, usize)> {
    let mut replaced = Vec::new();
    join(node, is_hcl, false, &mut replaced);
    replaced
}

fn join(node: &mut Node, is_hcl: bool, is_user_map: bool, replaced: &mut Vec<(String, usize)>) {
    let entries = match &mut node.kind {
        Kind::Scalar(_) => return,
        Kind::List(items) => {
            return items.iter_mut().for_each(|item| join(item, is_hcl, false, replaced));
        }
        Kind::Object(entries) => entries,
    };
    if !is_user_map {
        DEFINITIONS.into_iter().for_each(|(one, all)| gather(entries, is_hcl, one, all));
    }
    let mut by_key = BTreeMap::new();
    for later in entries.drain(..) {
        match by_key.entry(if is_user_map { later.key.clone() } else { later.key.to_lowercase() }) {
            Slot::Vacant(slot) => drop(slot.insert(later)),
            Slot::Occupied(slot) => combine(slot.into_mut(), later, replaced),
        }
    }
    for (key, mut entry) in by_key {
        join(&mut entry.node, is_hcl, !is_user_map && USER_MAPS.contains(&key.as_str()), replaced);
        entries.push(entry);
    }
}

fn combine(earlier: &mut Entry, later: Entry, replaced: &mut Vec<(String, usize)>) {
    // Two `args` lists are not concatenated.
    let is_command = later.key.eq_ignore_ascii_case("args");
    match (&mut earlier.node.kind, later.node.kind) {
        (Kind::Object(entries), Kind::Object(more)) => entries.extend(more),
        (Kind::List(items), Kind::List(more)) if !is_command => items.extend(more),
        (_, Kind::Scalar(Value::Null)) => {}
        (Kind::Scalar(value), Kind::Scalar(same)) if *value == same => {}
        (_, kind) => {
            replaced.push((later.key.clone(), later.at));
            *earlier =
                Entry { key: later.key, at: later.at, node: Node { at: later.node.at, kind } };
        }
    }
}

/// Moves the definitions under `one` and `all` into one list under `all`: lists first, then blocks. A single block
/// under `one` stays there, because the number in the ID of a service's check depends on it.
fn gather(entries: &mut Vec<Entry>, is_hcl: bool, one: &str, all: &str) {
    let is_member =
        |entry: &Entry| entry.key.eq_ignore_ascii_case(one) || entry.key.eq_ignore_ascii_case(all);
    // HCL writes a list of one as a block. JSON has lists, and Consul refuses a service of the other shape.
    if !is_hcl && one == "service" && entries.iter().filter(|entry| is_member(entry)).count() < 2 {
        return;
    }
    let is_block = |entry: &Entry| matches!(entry.node.kind, Kind::Object(_));
    let blocks = entries.iter().filter(|entry| is_member(entry) && is_block(entry)).count();
    let moves = |entry: &mut Entry| match entry.node.kind {
        Kind::Scalar(_) => false,
        Kind::List(_) => is_member(entry),
        Kind::Object(_) => is_member(entry) && (blocks > 1 || entry.key.eq_ignore_ascii_case(all)),
    };
    let mut moved: Vec<Entry> = entries.extract_if(.., moves).collect();
    let Some(at) = moved.first().map(|entry| entry.at) else { return };
    moved.sort_by_key(is_block);
    let items = moved.into_iter().flat_map(|entry| match entry.node.kind {
        Kind::List(items) => items,
        Kind::Object(_) | Kind::Scalar(_) => vec![entry.node],
    });
    let node = Node { at, kind: Kind::List(items.collect()) };
    entries.push(Entry { key: all.to_owned(), at, node });
}
