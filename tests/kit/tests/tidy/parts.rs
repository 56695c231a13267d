//! The parts of `consul/core`'s agent, which call each other in one direction.

use crate::assert_none;
use crate::paths::child;
use crate::sizes::implemented_type;
use crate::sources::{Source, module_name, production};

const AGENT: &str = "uwasa_consul_core::agent";

/// The modules of the agent, lowest first. Each may import those in earlier rows, but none in its own row, so no cycle can form.
const ROWS: [&[&str]; 8] = [
    &["join", "meter", "pools"],
    &["io"],
    &["keyring", "restore", "shared"],
    &["requests"],
    &["acl_duties", "local_sync", "membership"],
    &["connections"],
    &["dispatch"],
    // Only tests compile this simulated network.
    &["net"],
];

/// The type of each part, with its module.
const PARTS: [(&str, &str); 7] = [
    ("Shared", "shared"),
    ("Requests", "requests"),
    ("AclDuties", "acl_duties"),
    ("LocalSync", "local_sync"),
    ("Membership", "membership"),
    ("Connections", "connections"),
    ("Agent", "dispatch"),
];

#[test]
fn the_parts_of_the_agent_import_only_lower_ones() {
    let exists = |name| production().any(|it| module_name(&it.path) == format!("{AGENT}::{name}"));
    let missing = ROWS.concat().into_iter().filter(|name| !exists(*name));
    assert_none("no such module of the agent", missing.map(str::to_owned));
    assert_none("against the direction of the parts", production().flat_map(violations));
}

/// An import through the re-exports of `agent` counts as a violation, because it could hide one. So does a method of a part that is
/// defined outside the part's folder, because a lower part could call it without any import.
fn violations(source: &Source) -> Vec<String> {
    let module = module_name(&source.path);
    let Some(own) = child(&module, AGENT).filter(|name| *name != "net") else { return Vec::new() };
    let row = |name| ROWS.iter().position(|row| row.contains(&name));
    let Some(limit) = row(own) else { return vec![format!("{AGENT}::{own} is not in ROWS")] };
    let paths = source.modules.iter().flat_map(|module| &module.paths);
    let imports = paths
        .filter_map(|path| child(path, AGENT))
        .filter(|name| *name != own && row(*name).is_none_or(|row| row >= limit))
        .map(|name| format!("imports {name}"));
    let methods = source
        .code
        .lines()
        .filter_map(implemented_type)
        .filter(|name| PARTS.iter().any(|(part, home)| part == name && *home != own))
        .map(|name| format!("adds methods to {name}"));
    imports.chain(methods).map(|what| format!("{}: {what}", source.path)).collect()
}

#[test]
fn imports_against_the_direction_are_found() {
    for (file, code, expected) in [
        ("membership/leave.rs", "use super::Membership;\nuse crate::agent::requests::Purpose;", 0),
        ("membership/leave.rs", "use crate::agent::connections::Connections;", 1),
        ("membership/mod.rs", "use super::local_sync::LocalSync;", 1),
        ("shared/links.rs", "let it: crate::agent::requests::Task;", 1),
        ("shared/links.rs", "use crate::agent::Agent;", 1),
        ("io/mod.rs", "use super::shared::Shared;", 1),
        ("connections/seeds.rs", "impl Connections<'_> {\n}", 0),
        ("connections/seeds.rs", "impl Shared {\n}", 1),
        ("unlisted.rs", "", 1),
    ] {
        let source = Source::new(&format!("consul/core/src/agent/{file}"), code);
        assert_eq!(violations(&source).len(), expected, "{file}: {code}");
    }
}
