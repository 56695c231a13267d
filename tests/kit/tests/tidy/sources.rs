//! The Rust files of the repository, read once.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use crate::paths::{self, Module};

const DIRECTORIES: [&str; 8] =
    ["core", "agent", "consul", "sim", "platform", "benches", "tests/fuzz", "tests/kit"];

pub(crate) static ALL: LazyLock<Vec<Source>> = LazyLock::new(|| {
    let paths = DIRECTORIES.iter().flat_map(|directory| files(directory, ".rs"));
    paths.map(|path| Source::new(&path, &read(&path))).collect()
});

pub(crate) struct Source {
    /// Relative to the repository.
    pub(crate) path: String,
    /// The text without inline test modules.
    pub(crate) code: String,
    /// The file's own module and its inline modules.
    pub(crate) modules: Vec<Module>,
}

impl Source {
    pub(crate) fn new(path: &str, text: &str) -> Self {
        let code = without_tests(text);
        Self { path: path.to_owned(), modules: paths::modules(&module_name(path), &code), code }
    }

    pub(crate) fn is_test(&self) -> bool {
        // The crates in the top-level `tests/` have libraries, to which the rules for production code apply.
        let path = self.path.strip_prefix("tests/").unwrap_or(&self.path);
        let mut parts = path.trim_end_matches(".rs").split('/');
        parts.any(|part| matches!(part, "tests" | "testing") || part.ends_with("_tests"))
    }
}

/// The files of libraries and programs that are not tests.
pub(crate) fn production() -> impl Iterator<Item = &'static Source> {
    ALL.iter().filter(|source| source.path.contains("/src/") && !source.is_test())
}

/// Those of them whose paths begin with one of `prefixes`.
#[track_caller]
pub(crate) fn production_in(prefixes: &[&str]) -> impl Iterator<Item = &'static Source> {
    let is_in = matcher(prefixes);
    production().filter(move |source| is_in(&source.path))
}

/// Tests whether a path begins with one of `prefixes`. It fails if one of them matches no file, because a rule about a file that has
/// moved would pass without checking anything.
#[track_caller]
pub(crate) fn matcher(prefixes: &[&str]) -> impl Fn(&str) -> bool {
    for prefix in prefixes {
        let exists = production().any(|source| source.path.starts_with(prefix));
        assert!(exists, "a rule of tidy names {prefix}, which matches no file: correct the rule");
    }
    move |path| prefixes.iter().any(|prefix| path.starts_with(prefix))
}

#[test]
#[should_panic = "names core/src/moved/, which matches no file"]
fn a_rule_about_no_file_fails() {
    _ = matcher(&["core/src/", "core/src/moved/"]);
}

/// `sim/src/engine/mod.rs` is `uwasa_sim::engine`. A file outside `src` counts as a crate of its own.
pub(crate) fn module_name(path: &str) -> String {
    let Some((package, inside)) = path.split_once("/src/") else { return path.to_owned() };
    let package = package.replace(['/', '-'], "_");
    let name = format!("uwasa_{package}::{}", inside.trim_end_matches(".rs").replace('/', "::"));
    let suffix = if matches!(inside, "lib.rs" | "main.rs") { inside } else { "mod.rs" };
    name.trim_end_matches(&format!("::{}", suffix.trim_end_matches(".rs"))).to_owned()
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

pub(crate) fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).expect(path)
}

/// The files below a directory whose names end with `suffix`. Symbolic links to directories are not followed.
pub(crate) fn files(directory: &str, suffix: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root().join(directory)).expect(directory) {
        let entry = entry.expect(directory);
        let path = format!("{directory}/{}", entry.file_name().display());
        if entry.file_type().expect(&path).is_dir() && entry.file_name() != "target" {
            found.extend(files(&path, suffix));
        } else if path.ends_with(suffix) {
            found.push(path);
        }
    }
    found
}

pub(crate) fn is_test_attribute(line: &str) -> bool {
    line == "#[cfg(test)]" || line.starts_with("#[cfg(all(test,")
}

/// Blanks inline test modules, so that the other lines keep their numbers.
pub(crate) fn without_tests(text: &str) -> String {
    let (mut kept, mut lines) = (String::new(), text.lines());
    while let Some(line) = lines.next() {
        let mut attributes = kept.lines().rev().take_while(|it| it.starts_with("#["));
        if line.starts_with("mod ") && line.ends_with('{') && attributes.any(is_test_attribute) {
            let body = lines.by_ref().take_while(|line| *line != "}").count();
            kept.push_str(&"\n".repeat(body + 1));
        } else {
            kept.push_str(line);
        }
        kept.push('\n');
    }
    kept.truncate(kept.trim_end().len());
    kept
}
