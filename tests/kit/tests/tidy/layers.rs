//! The direction of imports between modules.

use std::collections::{BTreeMap, BTreeSet};

use crate::assert_none;
use crate::paths::{child, first, is_within, is_word};
use crate::sources::{Source, matcher, module_name, production, production_in};

const ENGINE: &str = "clock,digest,fact,net,observer,totals,world check results run";

/// The children of a module, lowest first. Each may import those before it; commas join the modules of one layer.
const ORDERS: [(&str, &str); 6] = [
    (
        "uwasa_core",
        "base config,keyring,tags,command,event,trace,stats,coordinate,snapshot,retry \
         msg wire note pool queue layer swim serf io node why recording sweeps internal",
    ),
    (
        "uwasa_consul_core",
        "invariant mutant unpack fields footprint cache_sizes headroom proxy json syntax acl action filter jwt entry doctor store health login memo query raft replica storage \
         local api egress http request_log lock dns rpc server auto_encrypt agent",
    ),
    (
        "uwasa_consul",
        "clock rng stream console connections fetched process watch config tls http_client issuer logging \
         telemetry storage gossip egress rpc driver dns agent auto_encrypt backup http exec daemon cli",
    ),
    ("uwasa_sim_engine", ENGINE),
    ("uwasa_sim_commands", "program study cli"),
    (
        "uwasa_sim_engine::net",
        "cells queue topology hazards packets presence link retransmit step backlog event fabric \
         streams frames echo",
    ),
];

/// Crates that are one layer each, and whose modules import each other.
const WITH_CYCLES: [&str; 3] = ["sim/lab/model/", "sim/report/", "sim/scenario/"];

/// Files, threads, the terminal and plots.
const IO_PATHS: &str = "std::fs std::io std::env std::process std::thread std::sync::mpsc rayon \
    uwasa_platform clap indicatif plotters plotters_backend png ab_glyph \
    uwasa_sim_base::folder uwasa_sim_base::input uwasa_sim_base::parallel";
const IO_MACROS: [&str; 4] = ["print!", "println!", "eprint!", "eprintln!"];

#[test]
fn modules_import_only_lower_layers() {
    let modules = BTreeSet::from_iter(production().map(|source| module_name(&source.path)));
    let mut violations = Vec::new();
    for (parent, order) in ORDERS {
        let listed = order.split([' ', ',']).map(|name| format!("{parent}::{name}"));
        let missing = listed.filter(|name| !modules.contains(name));
        violations.extend(missing.map(|name| format!("{name} does not exist")));
        violations.extend(production().flat_map(|source| upward_imports(source, parent, order)));
    }
    assert_none("imports against ORDERS", violations);
}

/// A name that `parent` only re-exports counts as an upward import, because it could hide one.
fn upward_imports(source: &Source, parent: &str, order: &str) -> Vec<String> {
    let rank = |name| order.split(' ').position(|layer| layer.split(',').any(|it| it == name));
    let module = module_name(&source.path);
    let Some(own) = child(&module, parent) else { return Vec::new() };
    let Some(limit) = rank(own) else { return vec![format!("{parent}::{own} is not in ORDERS")] };
    let is_upward = |name: &_| rank(*name).is_none_or(|rank| rank > limit);
    let upward = imported(source, parent).filter(is_upward);
    upward.map(|name| format!("{}: imports {name}", source.path)).collect()
}

/// The children of `parent` that a file names.
fn imported<'s>(source: &'s Source, parent: &str) -> impl Iterator<Item = &'s str> {
    source.modules.iter().flat_map(|module| &module.paths).filter_map(|path| child(path, parent))
}

#[test]
fn top_level_modules_form_no_cycle() {
    let mut found = cyclic_imports(production());
    for directory in WITH_CYCLES {
        let before = found.len();
        found.retain(|import| !import.starts_with(directory));
        assert!(found.len() < before, "{directory} has no cycle any more: take it off the list");
    }
    assert_none("imports on a cycle", found);
}

fn cyclic_imports<'s>(sources: impl IntoIterator<Item = &'s Source>) -> Vec<String> {
    // For each edge, one file that causes it.
    let mut edges = BTreeMap::new();
    for source in sources {
        let module = module_name(&source.path);
        let root = first(&module);
        let Some(own) = child(&module, root) else { continue };
        for other in imported(source, root).filter(|other| *other != own) {
            edges.insert((format!("{root}::{own}"), format!("{root}::{other}")), &source.path);
        }
    }
    let reaches = |start, goal| {
        let (mut seen, mut pending) = (BTreeSet::new(), vec![start]);
        while let Some(next) = pending.pop() {
            let targets = edges.keys().filter(|(from, _)| from == next).map(|(_, to)| to);
            pending.extend(targets.filter(|to| seen.insert(*to)));
        }
        seen.contains(goal)
    };
    let cyclic = edges.iter().filter(|((from, to), _)| reaches(to, from));
    cyclic.map(|((_, to), path)| format!("{path}: imports {to}")).collect()
}

#[test]
fn the_engine_of_the_simulator_does_no_io() {
    let may_do_io = matcher(&[
        "sim/engine/src/results/",
        "sim/engine/src/run/",
        "sim/servers/src/config_files/",
    ]);
    let engine = production_in(&["sim/engine/", "sim/lab/model/", "sim/servers/"])
        .filter(|source| !may_do_io(&source.path));
    assert_none("the engine needs no file, thread, terminal or plot", engine.flat_map(io_uses));
}

fn io_uses(source: &Source) -> Vec<String> {
    // A virtual disk fails with the errors of a real one.
    let is_error = |path| matches!(child(path, "std::io"), Some("Error" | "ErrorKind" | "Result"));
    let is_io = |path| IO_PATHS.split(' ').any(|io| is_within(path, io)) && path != "std::io";
    let mut found = Vec::new();
    for module in &source.modules {
        let paths = module.paths.iter().map(String::as_str);
        found.extend(paths.filter(|path| is_io(*path) && !is_error(*path)));
        let words = module.body.split(|c| !is_word(c) && c != '!');
        found.extend(words.filter(|word| IO_MACROS.contains(word)));
    }
    found.iter().map(|name| format!("{}: {name}", source.path)).collect()
}

#[test]
fn upward_imports_are_found_in_every_spelling() {
    let order = "base engine run cli";
    let count = |path, code| upward_imports(&Source::new(path, code), "uwasa_sim", order).len();
    for (code, expected) in [
        ("use crate::run::Run;", 1),
        ("use crate::{\n    base::{Nanos, number::seconds},\n    run,\n};", 1),
        ("let it: super::super::run::Run;", 1),
        ("mod inner {\n    use super::super::super::run;\n}", 1),
        ("use crate::folder;", 1),
        ("#[doc(hidden)]\npub use crate::run::Run;", 1),
        ("/// See [`crate::run`].\nuse super::run;\nuse crate::{base::{self, cli}, engine};", 0),
    ] {
        assert_eq!(count("sim/src/engine/fact.rs", code), expected, "{code}");
    }
    assert_eq!(count("sim/src/engine/mod.rs", "use super::run;"), 1);
    assert_eq!(count("sim/src/unlisted.rs", ""), 1);
    let link = Source::new("a/src/net/link.rs", "use super::{low, high::A};\nuse crate::net::B;");
    assert_eq!(upward_imports(&link, "uwasa_a::net", "low link high").len(), 2);
}

#[test]
fn cycles_are_found() {
    let sources = [("a", "b"), ("b", "c"), ("d", "a"), ("c/inner", "a")]
        .map(|(from, to)| Source::new(&format!("x/src/{from}.rs"), &format!("use crate::{to};")));
    assert_eq!(cyclic_imports(&sources[..3]).len(), 0);
    assert_eq!(cyclic_imports(&sources).len(), 3);
}

#[test]
fn io_is_found() {
    let code = "use std::{fs, io};\nio::stdout(); io::Error::other(1); eprintln!(); rayon::join();";
    let expected = ["std::fs", "std::io::stdout", "rayon::join", "eprintln!"];
    assert_eq!(io_uses(&Source::new("a.rs", code)), expected.map(|name| format!("a.rs: {name}")));
}
