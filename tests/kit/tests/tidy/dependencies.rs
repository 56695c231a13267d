//! What the first command and `serf` may compile. Every newcomer waits for it.

use std::collections::BTreeSet;

use crate::assert_none;
use crate::sources::read;

/// All that the packages of this workspace may name on the way from `sim-gossip`. Before adding one, measure it as
/// docs/internals/build-time.md says.
const FIRST_COMMAND: &str = "uwasa-commit uwasa-core uwasa-platform uwasa-consul-types uwasa-sim-base uwasa-sim-canvas uwasa-sim-commands \
    uwasa-sim-engine uwasa-sim-library uwasa-sim-report uwasa-sim-scenario uwasa-sim-search uwasa-sim-summary \
    ab_glyph aes-gcm base64 bytes chrono clap crc32fast ctrlc encoding_rs flate2 foldhash hashbrown indicatif ipnet libm lz4_flex plotters \
    plotters-backend png prefetch-index rand_chacha rayon regex rmp rmp-serde rmpv rustix serde serde_json signal-hook similar \
    smallvec strsim sysinfo terminal_size thiserror toml toml_parser weezl winapi-util xxhash-rust";

#[test]
fn the_first_command_compiles_only_what_is_listed() {
    let (found, listed) =
        (reached("sim/gossip"), BTreeSet::from_iter(FIRST_COMMAND.split(' ').map(String::from)));
    assert_none("new in the first command", found.difference(&listed).cloned());
    assert_none("listed, but not used any more", listed.difference(&found).cloned());
}

#[test]
fn serf_compiles_no_catalog() {
    assert!(!reached("agent").contains("uwasa-consul-core"));
    assert!(reached("consul").contains("raft"), "the search follows the workspace's packages");
}

#[test]
fn the_tests_of_an_application_compile_no_command_line() {
    assert!(!reached("sim/uwasa-test").contains("uwasa-sim-commands"));
}

/// Cargo rebuilds all that depends on these after an edit of a scenario, or a commit.
#[test]
fn only_programs_embed_the_scenarios_and_the_commit() {
    let below = reached("sim/commands")
        .into_iter()
        .chain(reached("sim/servers"))
        .chain(reached("sim/lab"))
        .chain(reached("sim/lab/model"))
        .chain(reached("sim/play"));
    assert_none(
        "hand it in",
        below.filter(|name| name == "uwasa-sim-library" || name == "uwasa-commit"),
    );
}

/// The dependencies of the package in a directory, and those of its dependencies in this workspace.
fn reached(directory: &str) -> BTreeSet<String> {
    let workspace = read("Cargo.toml");
    let (mut found, mut pending) = (BTreeSet::new(), vec![directory]);
    while let Some(directory) = pending.pop() {
        for name in dependencies(&read(&format!("{directory}/Cargo.toml"))) {
            let entry = workspace.split_once(&format!("\n{name} = {{ path = \""));
            if found.insert(name.to_owned()) {
                pending.extend(entry.and_then(|(_, rest)| rest.split('"').next()));
            }
        }
    }
    found
}

/// Those of all targets and of the build script, but not those of tests.
fn dependencies(manifest: &str) -> Vec<&str> {
    let (mut is_wanted, mut names) = (false, Vec::new());
    for line in manifest.lines() {
        if line.starts_with('[') {
            is_wanted = line.contains("dependencies") && !line.contains("dev-dependencies");
            // `[dependencies.name]`
            names.extend(
                line.split_once("dependencies.")
                    .filter(|_| is_wanted)
                    .map(|it| it.1.trim_end_matches(']')),
            );
        } else if is_wanted && line.starts_with(char::is_alphabetic) {
            names.extend(line.split(['.', ' ']).next());
        }
    }
    names
}

#[test]
fn dependencies_of_every_kind_but_tests_are_found() {
    let manifest = "[package]\nname = 'x'\n[dependencies]\n# why\na.workspace = true\n[dev-dependencies]\nb = '1'\n\
                    [target.'cfg(unix)'.dependencies]\nc = { version = '1' }\n[build-dependencies.d]\n";
    assert_eq!(dependencies(manifest), ["a", "c", "d"]);
}
