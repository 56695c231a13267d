//! The rooms of the simulator stand in one chain: each imports only those before it, so there is no circle. The same holds
//! inside the network. Sizes and module docs are checked for all packages by the core's `tidy.rs`.

use std::fs;
use std::path::{Path, PathBuf};

/// The rooms of `sim/src`, from the ground floor up.
const ROOMS: [&str; 26] = [
    "base", "analytic", "scenario", "metrics", "net", "fact", "digest", "check", "history",
    "oracle", "tally", "outcome", "expect", "world", "runner", "report", "why", "papers", "sweep",
    "compare", "tune", "swarm", "capsule", "shrink", "audit", "cli",
];
/// Those of `sim/src/net`.
const NETWORK: [&str; 14] = [
    "queue",
    "topology",
    "hazards",
    "packets",
    "presence",
    "link",
    "retransmit",
    "step",
    "backlog",
    "happening",
    "fabric",
    "streams",
    "frames",
    "echo",
];

#[test]
fn each_room_imports_only_rooms_before_it() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut wrong = Vec::new();
    for path in files(&source) {
        let text = without_tests(&fs::read_to_string(&path).expect("a text"));
        let module = module_of(path.strip_prefix(&source).expect("below the source"));
        wrong.extend(wrong_imports(&module, &text, &[], &ROOMS));
        wrong.extend(wrong_imports(&module, &text, &["net"], &NETWORK));
    }
    assert!(wrong.is_empty(), "imports against the direction:\n{}", wrong.join("\n"));
}

/// Rust files that are not tests.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
        if matches!(stem, "tests" | "testing") {
            continue;
        }
        if path.is_dir() {
            found.extend(files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

/// A text without comments and without what follows its first test module.
fn without_tests(text: &str) -> String {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    code.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

/// `net/streams.rs` and `net/streams/mod.rs` are `net`, `streams`.
fn module_of(inside: &Path) -> Vec<String> {
    let parts = inside.with_extension("");
    let parts = parts.iter().map(|part| part.to_string_lossy().into_owned());
    parts.filter(|part| part != "mod").collect()
}

/// What `module` names of the rooms in `floor` that does not stand before its own. The crate itself shows everybody
/// everything, so `lib` and `main` are no rooms; nor is what a floor itself shows.
fn wrong_imports(module: &[String], text: &str, floor: &[&str], rooms: &[&str]) -> Vec<String> {
    if !module.starts_with(&floor.iter().map(ToString::to_string).collect::<Vec<_>>()) {
        return Vec::new();
    }
    let Some(own) = module.get(floor.len()).filter(|own| !["lib", "main"].contains(&own.as_str()))
    else {
        return Vec::new();
    };
    let rank = |room: &str| rooms.iter().position(|it| *it == room);
    let place = rank(own).unwrap_or_else(|| panic!("{own} is missing in the chain"));
    let mut wrong = Vec::new();
    for path in named(module, text) {
        let Some(rest) = path.strip_prefix(floor).filter(|rest| !rest.is_empty()) else { continue };
        // A room may show what it had once, and nothing else of it.
        let shown = rest == ["moved", own.as_str(), "*"];
        if !shown && rank(rest[0]).is_none_or(|other| other > place) {
            wrong.push(format!("{}: imports {}", module.join("/"), path.join("::")));
        }
    }
    wrong
}

/// Every path in `text` that begins with `crate` or `super`, counted from the crate.
fn named<'t>(module: &'t [String], text: &'t str) -> Vec<Vec<&'t str>> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(at) = ["crate::", "super::"].iter().filter_map(|it| rest.find(it)).min() {
        let after_word =
            rest[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == '$');
        let mut base: Vec<&str> = module.iter().map(String::as_str).collect();
        let by_super = rest[at..].starts_with("super::");
        rest = &rest[at + "crate::".len()..];
        if after_word {
            continue;
        }
        if by_super {
            base.pop();
            while let Some(outer) = rest.strip_prefix("super::") {
                rest = outer;
                base.pop();
            }
        } else {
            base.clear();
        }
        paths(&base, rest, &mut found);
    }
    found
}

/// Adds the paths that go on from `base` with `rest`, group by group; what follows them is returned.
fn paths<'t>(base: &[&'t str], rest: &'t str, found: &mut Vec<Vec<&'t str>>) -> &'t str {
    if let Some(mut group) = rest.strip_prefix('{') {
        while let Some(next) = Some(group.trim_start()).filter(|it| !it.starts_with('}')) {
            group = paths(base, next, found);
            group = group.find([',', '}']).map_or("", |end| group[end..].trim_start_matches(','));
            if group.is_empty() {
                break;
            }
        }
        return group.strip_prefix('}').unwrap_or(group);
    }
    let end = rest.find(|c: char| !(c.is_alphanumeric() || c == '_' || c == '*'));
    let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
    let path = [base, &[word]].concat();
    match after.strip_prefix("::") {
        Some(inner) => paths(&path, inner, found),
        None => {
            found.push(path);
            after
        }
    }
}

#[test]
fn imports_are_found_in_every_spelling() {
    let module = |path: &str| path.split('/').map(String::from).collect::<Vec<_>>();
    for (inside, text) in [
        ("net/link", "use crate::world::World;"),
        ("net/link", "use crate::{base::{Nanos, number::seconds}, world};"),
        ("net/link", "let it: super::super::world::World;"),
        ("net", "use super::world;"),
        ("net/link", "use crate::folder;"),
        ("net/link", "pub use crate::moved::check::*;"),
    ] {
        let wrong = wrong_imports(&module(inside), text, &[], &ROOMS);
        assert_eq!(wrong.len(), 1, "{text}: {wrong:?}");
    }
    let right = "use crate::base::{self, Nanos};\nuse super::packets::{Packets, Posted};\npub use crate::moved::net::*;";
    assert!(wrong_imports(&module("net/link"), right, &[], &ROOMS).is_empty());
    assert!(wrong_imports(&module("net/link"), right, &["net"], &NETWORK).is_empty());
    let wrong = "use super::{packets, streams::Streams};\nuse crate::net::Fabric;";
    assert_eq!(wrong_imports(&module("net/link"), wrong, &["net"], &NETWORK).len(), 2);
}
