//! Lengths of files and functions, module documentation, and banned words.

use crate::assert_none;
use crate::sources::{Source, matcher, production, production_in, without_tests};

const FILE_LINES_MAX: usize = 600;
const FUNCTION_LINES_MAX: usize = 70;

#[test]
fn files_and_functions_stay_readable() {
    let violations = production().flat_map(|source| {
        too_long(&source.code).into_iter().map(|what| format!("{}:{what}", source.path))
    });
    assert_none("too long", violations);
}

#[test]
fn every_file_says_what_it_is_for() {
    let undocumented = production().filter(|source| !source.code.starts_with("//! "));
    assert_none("no module documentation", undocumented.map(|source| source.path.clone()));
}

#[test]
fn no_leftovers() {
    // In pieces, so that a search for these words does not find this file.
    let words = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("XX", "X"),
        concat!("unimpl", "emented!"),
    ];
    assert_none("unfinished code", occurrences(&words, production()));
}

/// Tests are built with debug assertions only in `core`, so elsewhere one would never run.
#[test]
fn only_core_has_debug_assertions() {
    let is_core = matcher(&["core/"]);
    let others = production().filter(|source| !is_core(&source.path));
    assert_none("use assert!", occurrences(&["debug_assert"], others));
}

/// One function without the attribute makes `core` compile all that it calls. See docs/internals/build-time.md.
#[test]
fn core_does_not_compile_what_stores_or_explains_evidence() {
    let runs_for_every_input = ["fn observe(", "fn has_evidence(", "fn deadline("];
    let is_exempt =
        matcher(&["core/src/why/evidence.rs", "core/src/why/link.rs", "core/src/why/phrase.rs"]);
    let mut violations = Vec::new();
    for source in production_in(&["core/src/why/", "core/src/recording/"]) {
        let mut is_inline = is_exempt(&source.path);
        for line in source.code.lines().map(str::trim_start) {
            let item = line.strip_prefix("pub").and_then(|it| Some(it.split_once(' ')?.1));
            let item = item.unwrap_or(line);
            let is_cold = !runs_for_every_input.iter().any(|it| item.starts_with(it));
            if item.starts_with("fn ") && is_cold && !is_inline && !item.contains("<T>(") {
                violations.push(format!("{}: {item}", source.path));
            }
            is_inline = is_exempt(&source.path)
                || line == "#[inline]"
                || is_inline && line.starts_with("#[");
        }
    }
    assert_none("add #[inline]", violations);
}

#[test]
fn only_the_driver_of_the_agent_runs_a_node() {
    let is_driver = matcher(&["agent/driver/"]);
    let others = production_in(&["agent/"]).filter(|source| !is_driver(&source.path));
    assert_none("only the driver names the node", occurrences(&["uwasa_core::node"], others));
}

#[test]
fn tasks_of_the_agent_start_in_one_place() {
    let words = ["tokio::spawn", "spawn_local", "JoinSet", "tokio::task::spawn("];
    let may_spawn = matcher(&["agent/driver/src/task.rs"]);
    let others = production_in(&["agent/"]).filter(|source| !may_spawn(&source.path));
    assert_none("use agent/driver/src/task.rs", occurrences(&words, others));
}

fn occurrences(
    words: &[&str],
    sources: impl Iterator<Item = &'static Source>,
) -> impl Iterator<Item = String> {
    sources.flat_map(|source| {
        let found = words.iter().filter(|word| source.code.contains(*word));
        found.map(|word| format!("{}: {word}", source.path))
    })
}

/// Each item that is too long, with its line number.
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

pub(crate) fn declares_function(line: &str) -> bool {
    let Some((before, _)) = line.trim_start().split_once("fn ") else { return false };
    // `pub(in crate::serf)` has a space in it.
    let before = before.replace("(in ", "(");
    !line.ends_with([';', '}']) && before.split(' ').all(is_modifier)
}

fn is_modifier(word: &str) -> bool {
    matches!(word, "" | "const" | "async" | "unsafe" | "extern" | "\"C\"")
        || word.starts_with("pub")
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
