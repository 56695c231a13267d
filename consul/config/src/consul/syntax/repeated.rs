//! Keys that are repeated within one block. They merge like those of several files, so that none is lost.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry as Slot;

use serde_json::Value;
use uwasa_core::collections::Order as _;

use super::{Entry, Kind, Node};

/// Blocks of which each is a definition of its own, and the key of their list.
const DEFINITIONS: [(&str, &str); 5] = [
    ("service", "services"),
    ("check", "checks"),
    ("watches", "watches"),
    ("upstreams", "upstreams"),
    ("paths", "paths"),
];
/// Blocks under the snapshot agent's `backup_destinations`, of which each is a destination of its own.
const DESTINATIONS: [&str; 4] =
    ["local_storage", "aws_storage", "azure_blob_storage", "google_storage"];
/// Maps whose keys the user chooses: they are case-sensitive.
const USER_MAPS: [&str; 6] =
    ["node_meta", "meta", "header", "response_headers", "service_ttl", "tagged_addresses"];

/// Keys whose lists of objects stay lists.
const LISTS: [&str; 4] = ["services", "check", "checks", "watches"];
/// Keys of services and checks that may also be spelled as in the HTTP API.
const API_SPELLED: [&str; 21] = [
    "alias_node",
    "alias_service",
    "check_id",
    "deregister_critical_service_after",
    "disable_redirects",
    "docker_container_id",
    "failures_before_critical",
    "failures_before_warning",
    "grpc_use_tls",
    "h2ping_use_tls",
    "os_service",
    "output_max_size",
    "script_args",
    "service_id",
    "sidecar_service",
    "socket_path",
    "success_before_passing",
    "tagged_addresses",
    "tcp_use_tls",
    "tls_server_name",
    "tls_skip_verify",
];

/// Gives a key its usual spelling, and replaces a list of one object by the object.
fn normalize(entry: &mut Entry, is_user_map: bool) {
    let is_named = |name: &&str| name.eq_ignore_ascii_case(&entry.key);
    let is_list = !is_user_map && LISTS.iter().any(is_named);
    let is_joined = |name: &&str| {
        name.bytes()
            .filter(|byte| *byte != b'_')
            .eq(entry.key.bytes().map(|byte| byte.to_ascii_lowercase()))
    };
    if let Some(name) = API_SPELLED.into_iter().find(is_joined).filter(|_| !is_user_map) {
        name.clone_into(&mut entry.key);
    }
    if let Kind::List(items) = &mut entry.node.kind
        && matches!(items[..], [Node { kind: Kind::Object(_), .. }])
        && !is_list
    {
        entry.node = items.remove(0);
    }
}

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
    entries.iter_mut().for_each(|entry| normalize(entry, is_user_map));
    // The agent's own `ports` is a block, and those of a service are a list.
    if entries.iter().any(|entry| entry.key.eq_ignore_ascii_case("name")) && !is_user_map {
        gather(entries, is_hcl, "ports", "ports");
    }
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
        if let ("backup_destinations", Kind::Object(blocks)) = (&*key, &mut entry.node.kind) {
            DESTINATIONS.into_iter().for_each(|kind| gather(blocks, is_hcl, kind, kind));
        }
        // The `config` of a proxy is the user's own at every depth.
        if is_user_map || key != "config" {
            join(
                &mut entry.node,
                is_hcl,
                !is_user_map && USER_MAPS.contains(&key.as_str()),
                replaced,
            );
        }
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
    moved.order_by_key(is_block);
    let items = moved.into_iter().flat_map(|entry| match entry.node.kind {
        Kind::List(items) => items,
        Kind::Object(_) | Kind::Scalar(_) => vec![entry.node],
    });
    let node = Node { at, kind: Kind::List(items.collect()) };
    entries.push(Entry { key: all.to_owned(), at, node });
}
