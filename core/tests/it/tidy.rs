//! The house rules that a compiler does not check: direction of imports, size of files and functions, module docs, a map
//! that names only what exists, and citations of headings that exist. Each rule is tried with what it must catch.
#![expect(clippy::disallowed_methods, reason = "only tests read files")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const FILE_LINES_MAX: usize = 600;
const FUNCTION_LINES_MAX: usize = 70;

/// The chain of the core: a module may import only modules of its own link or of links before it.
const CHAIN: [&[&str]; 13] = [
    &[
        "time",
        "timers",
        "rng",
        "math",
        "ids",
        "idmap",
        "config",
        "keyring",
        "tags",
        "text",
        "command",
        "event",
        "trace",
        "stats",
        "coordinate",
        "duration",
        "snapshot",
        "retry",
        "unpack",
        "collections",
    ],
    &["msg"],
    &["wire"],
    &["note"],
    &["pool"],
    &["queue"],
    &["layer"],
    &["swim"],
    &["serf"],
    &["io"],
    &["node"],
    &["why"],
    &["recording"],
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn sources(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![dir.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a folder").map(|entry| entry.expect("an entry"))
        {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

/// Rust files that are not tests, with their text but for the test modules in it.
fn production_code() -> Vec<(PathBuf, String)> {
    let folders = [
        "core/src",
        "sim/src",
        "agent/src",
        "catalog/src",
        "config/src",
        "consul/src",
        "benches/compare/src",
    ];
    folders
        .iter()
        .flat_map(|folder| sources(&root().join(folder)))
        .filter(|path| !is_test(path))
        .map(|path| {
            let text = without_tests(&fs::read_to_string(&path).expect("a text"));
            (path, text)
        })
        .collect()
}

/// A text without the bodies of its test modules, and with every line at its place. A test module in a file of its own
/// is only declared here: what follows the declaration counts.
fn without_tests(text: &str) -> String {
    let (mut kept, mut lines) = (String::new(), text.lines());
    while let Some(line) = lines.next() {
        kept.push_str(line);
        kept.push('\n');
        if line != "#[cfg(test)]" {
            continue;
        }
        let Some(next) = lines.next() else { break };
        kept.push_str(next);
        kept.push('\n');
        if next.starts_with("mod ") && next.ends_with('{') {
            let body = lines.by_ref().take_while(|line| *line != "}").count();
            kept.push_str(&"\n".repeat(body + 1));
        }
    }
    kept.truncate(kept.trim_end().len());
    kept
}

fn is_test(path: &Path) -> bool {
    path.components().any(|part| part.as_os_str() == "tests")
        || path
            .file_stem()
            .and_then(|stem| stem.to_str())
            .is_some_and(|stem| matches!(stem, "tests" | "testing") || stem.ends_with("_tests"))
}

/// The chains of `catalog` and `consul`, in which each module is a link of its own.
const CATALOG_CHAIN: &str = "mutant fields footprint proxy json syntax acl filter entry store query raft replica storage local api http dns rpc server agent compat";
const CONSUL_CHAIN: &str = "clock rng stream console connections fetched process watch config tls http_client logging storage \
    gossip rpc driver dns agent backup http exec daemon cli main";

fn rank(module: &str) -> Option<usize> {
    CHAIN.iter().position(|link| link.contains(&module))
}

fn check_imports(package: &str, rank: impl Fn(&str) -> Option<usize>) {
    let source = root().join(package).join("src");
    let mut wrong = Vec::new();
    for (path, text) in production_code().iter().filter(|(path, _)| path.starts_with(&source)) {
        let inside = path.strip_prefix(&source).expect("below the source");
        wrong.extend(wrong_imports(inside, text, &rank));
    }
    assert!(wrong.is_empty(), "imports against the direction:\n{}", wrong.join("\n"));
}

#[test]
fn the_core_imports_only_to_the_left() {
    check_imports("core", rank);
}

#[test]
fn catalog_and_consul_import_only_to_the_left() {
    for (package, chain) in [("catalog", CATALOG_CHAIN), ("consul", CONSUL_CHAIN)] {
        check_imports(package, |module| chain.split(' ').position(|link| link == module));
    }
}

/// What a file names that lies to the right of it.
fn wrong_imports(inside: &Path, text: &str, rank: impl Fn(&str) -> Option<usize>) -> Vec<String> {
    let parts: Vec<_> =
        inside.components().map(|part| part.as_os_str().to_string_lossy()).collect();
    let module = parts[0].trim_end_matches(".rs");
    if module == "lib" {
        return Vec::new();
    }
    let own = rank(module).unwrap_or_else(|| panic!("{module} is missing in the chain"));
    // So many times `super` is the crate.
    let depth = parts.len() - usize::from(parts.last().is_some_and(|name| name == "mod.rs"));
    let crate_by_super = format!("{}::", vec!["super"; depth].join("::"));
    // A comment may point to anything.
    let code: Vec<&str> =
        text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let text = code.join("\n");
    ["crate::", &crate_by_super]
        .iter()
        .flat_map(|start| text.split(*start).skip(1))
        .flat_map(named)
        .filter(|name| rank(name).is_some_and(|imported| imported > own))
        .map(|name| format!("{}: imports {name}", inside.display()))
        .collect()
}

/// The first names of a path that goes on with `rest`: one, or those of a group in braces.
fn named(rest: &str) -> Vec<String> {
    let word = |text: &str| text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    let Some(group) = rest.strip_prefix('{') else { return vec![word(rest)] };
    let (mut depth, mut names, mut start) = (0, Vec::new(), 0);
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth > 0 => depth -= 1,
            ',' | '}' if depth == 0 => {
                names.push(word(group[start..at].trim_start()));
                start = at + 1;
                if c == '}' {
                    break;
                }
            }
            _ => {}
        }
    }
    names
}

#[test]
fn only_the_driver_of_the_agent_runs_a_node() {
    let source = root().join("agent/src");
    for (path, text) in production_code().iter().filter(|(path, _)| path.starts_with(&source)) {
        let inside = path.strip_prefix(&source).expect("below the source");
        let names = text.contains("uwasa_core::node");
        assert!(inside.starts_with("driver") || !names, "{}: names the node", inside.display());
    }
}

#[test]
fn tasks_of_the_agent_start_in_one_place() {
    let source = root().join("agent/src");
    for (path, text) in production_code().iter().filter(|(path, _)| path.starts_with(&source)) {
        let inside = path.strip_prefix(&source).expect("below the source");
        let starts = ["tokio::spawn", "spawn_local", "JoinSet", "tokio::task::spawn("];
        let found = starts.iter().find(|start| text.contains(*start));
        assert!(
            inside == Path::new("task.rs") || found.is_none(),
            "{}: {found:?}",
            inside.display()
        );
    }
}

#[test]
fn files_and_functions_stay_readable() {
    let mut wrong = Vec::new();
    for (path, text) in production_code() {
        wrong.extend(too_long(&text).iter().map(|what| format!("{}:{what}", path.display())));
    }
    assert!(wrong.is_empty(), "too long:\n{}", wrong.join("\n"));
}

/// Lines at which something too long begins, and what it is.
fn too_long(text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.lines().collect();
    let mut wrong = Vec::new();
    if lines.len() > FILE_LINES_MAX {
        wrong.push(format!("1: {} lines", lines.len()));
    }
    for (start, line) in lines.iter().enumerate() {
        let indent = line.len() - line.trim_start().len();
        let closing = format!("{}}}", " ".repeat(indent));
        let length = lines[start..].iter().position(|line| *line == closing);
        if declares_function(line) && length.is_some_and(|l| l >= FUNCTION_LINES_MAX) {
            wrong.push(format!("{}: function too long", start + 1));
        }
    }
    wrong
}

fn declares_function(line: &str) -> bool {
    let Some((before, _)) = line.trim_start().split_once("fn ") else { return false };
    // `pub(in crate::serf)` has a space in it.
    let before = before.replace("(in ", "(");
    !line.ends_with(';') && before.split(' ').all(is_modifier)
}

fn is_modifier(word: &str) -> bool {
    matches!(word, "" | "const" | "async" | "unsafe" | "extern" | "\"C\"")
        || word.starts_with("pub")
}

#[test]
fn every_file_says_what_it_is_for() {
    for (path, text) in production_code() {
        assert!(text.starts_with("//! "), "{}: no module docs", path.display());
    }
}

#[test]
fn no_leftovers() {
    // Spelled in pieces, so that this file does not contain them itself.
    let banned = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("XX", "X"),
        concat!("unimpl", "emented!"),
    ];
    for (path, text) in production_code() {
        for word in banned {
            assert!(!text.contains(word), "{}: {word}", path.display());
        }
    }
}

#[test]
fn the_map_names_only_what_exists() {
    let map = fs::read_to_string(root().join("ARCHITECTURE.md")).expect("the map");
    let mut known: Vec<String> = Vec::new();
    for folder in ["core", "sim", "agent", "catalog", "config", "consul", "benches"] {
        let folder = root().join(folder);
        known.extend(sources(&folder).iter().map(|path| path.to_string_lossy().into_owned()));
    }
    for name in map.split('`').skip(1).step_by(2).filter(|name| name.ends_with(".rs")) {
        let names = expand(name);
        for name in names.iter().filter(|name| !name.contains('*')) {
            let suffix = format!("/{name}");
            let found = known.iter().any(|path| path.ends_with(&suffix));
            assert!(found, "ARCHITECTURE.md names {name}, which does not exist");
        }
    }
}

/// `a/{b,c}.rs` stands for `a/b.rs` and `a/c.rs`.
fn expand(name: &str) -> Vec<String> {
    let (Some(open), Some(close)) = (name.find('{'), name.find('}')) else {
        return vec![name.to_owned()];
    };
    let (head, tail) = (&name[..open], &name[close + 1..]);
    name[open + 1..close].split(',').map(|middle| format!("{head}{middle}{tail}")).collect()
}

#[test]
fn citations_of_the_protocol_name_its_headings() {
    let protocol = fs::read_to_string(root().join("docs/protocol.md")).expect("the protocol");
    let headings = headings(&protocol);
    for folder in ["core/src", "sim/src", "agent/src", "catalog/src", "config/src", "consul/src"] {
        for path in sources(&root().join(folder)) {
            let text = fs::read_to_string(&path).expect("a text");
            let wrong = wrong_citations(&text, &headings);
            assert!(wrong.is_empty(), "{}: no such heading: {wrong:?}", path.display());
        }
    }
}

/// The headings of a page in Markdown. Each must be there once, or it names no place.
fn headings(page: &str) -> BTreeSet<&str> {
    let mut found = BTreeSet::new();
    for line in page.lines().filter(|line| line.starts_with('#')) {
        let heading = line.trim_start_matches('#').trim();
        assert!(found.insert(heading), "{heading}: two headings");
    }
    found
}

/// What the comments of a text cite as `docs/protocol.md, "Heading"` and is no heading there; empty for a citation
/// without one. A citation may go on in the next line.
fn wrong_citations(text: &str, headings: &BTreeSet<&str>) -> Vec<String> {
    let comments: Vec<&str> = text
        .lines()
        .filter_map(|line| line.trim_start().strip_prefix("//"))
        .map(|line| line.trim_start_matches(['/', '!']).trim())
        .collect();
    let cited = |rest: &str| {
        let (heading, _) = rest.strip_prefix(", \"")?.split_once('"')?;
        Some(heading.to_owned())
    };
    let citations = comments.join(" ");
    citations
        .split("docs/protocol.md")
        .skip(1)
        .map(|rest| cited(rest).unwrap_or_default())
        .filter(|heading| !headings.contains(heading.as_str()))
        .collect()
}

#[test]
fn test_modules_do_not_hide_what_follows_them() {
    let long = format!("fn long() {{\n{}}}\n", "    step();\n".repeat(FUNCTION_LINES_MAX));
    assert_eq!(too_long(&long), ["1: function too long"]);
    let after_a_declaration = format!("//! Docs.\n\n#[cfg(test)]\nmod tests;\n\n{long}");
    assert_eq!(too_long(&without_tests(&after_a_declaration)), ["6: function too long"]);
    let body = "    fn helper() {}\n".repeat(FILE_LINES_MAX);
    let after_a_module = format!("#[cfg(test)]\nmod tests {{\n{body}}}\n\n{long}");
    let lines = FILE_LINES_MAX + 5;
    let found = too_long(&without_tests(&after_a_module));
    assert_eq!(found.last(), Some(&format!("{lines}: function too long")));
    let at_the_end =
        format!("{}#[cfg(test)]\nmod tests {{\n{body}}}\n", "const X: u8 = 1;\n".repeat(9));
    assert!(too_long(&without_tests(&at_the_end)).is_empty(), "tests may be long");
}

#[test]
fn functions_are_found_behind_every_word() {
    let words =
        ["", "pub ", "pub(crate) ", "pub(in crate::serf) ", "pub const ", "async ", "unsafe "];
    for word in words {
        assert!(declares_function(&format!("    {word}fn name(")), "{word}");
    }
    for other in ["// the fn is", "    let call: fn (u8) = x;", "    fn only_declared();"] {
        assert!(!declares_function(other), "{other}");
    }
}

#[test]
fn imports_to_the_right_are_found_in_every_spelling() {
    for text in
        ["use crate::node::Node;", "use crate::{time, node::Node};", "let x: super::node::Node;"]
    {
        assert_eq!(
            wrong_imports(Path::new("queue.rs"), text, rank),
            ["queue.rs: imports node"],
            "{text}"
        );
    }
    let inner = Path::new("swim/merge.rs");
    assert_eq!(wrong_imports(inner, "use super::super::serf::Serf;", rank).len(), 1);
    assert!(
        wrong_imports(
            inner,
            "/// See [`crate::node`].\nuse super::node;\nuse crate::{queue::{Take, io}, swim};",
            rank
        )
        .is_empty()
    );
}

#[test]
fn citations_of_what_is_no_heading_are_found() {
    let headings = headings("# Protocol\n\nNo # heading.\n\n## Event pipeline\n");
    let right = "//! docs/protocol.md, \"Protocol\".\n    /// As told (docs/protocol.md, \"Event\n    /// pipeline\").";
    assert_eq!(wrong_citations(right, &headings), [""; 0]);
    let wrong = "// docs/protocol.md, \"Events\"; docs/protocol.md,\n// \"No # heading.\", docs/protocol.md";
    assert_eq!(wrong_citations(wrong, &headings), ["Events", "No # heading.", ""]);
}

/// Tests are built with debug assertions only in `core`, so elsewhere one would never run.
#[test]
fn only_core_has_debug_assertions() {
    let core = root().join("core");
    for (path, text) in production_code().iter().filter(|(path, _)| !path.starts_with(&core)) {
        assert!(!text.contains("debug_assert"), "{}: use assert!", path.display());
    }
}
