//! Every setting, fault and command is drawn by some seed, or has a reason not to be.

use std::collections::BTreeSet;

use toml::{Table, Value};
use uwasa_core::config::settings::SETTINGS;
use uwasa_sim_search::swarm::Bounds;

use super::{generate_any, generate_federation};

/// The pages whose tables list the keys of scenarios. They have the commands of both agents, and the settings of `consul` that
/// a simulation can tell apart.
const PAGES: [&str; 5] = [
    include_str!("../../../../docs/sim/scenario-file.md"),
    include_str!("../../../../docs/sim/clusters.md"),
    include_str!("../../../../docs/sim/acls.md"),
    include_str!("../../../../docs/sim/federation.md"),
    include_str!("../../scenario-keys.md"),
];

const NOT_DRAWN: [(&str, &[&str]); 9] = [
    ("they change only the report", &["seeds", "compare_with_serf", "series_bucket"]),
    ("it switches checkers off", &["unchecked"]),
    ("a correct cluster fails under it", &["strict"]),
    ("it saves time in large runs by skipping work", &["share_answers"]),
    ("its worlds are too small to sample bytes", &["exact_bytes"]),
    ("`sim audit pairs` draws them", &["coalesce", "moves", "snapshot_by"]),
    ("it is drawn for applications", &["wipe"]),
    (
        "they are other ways to write `move`, `leave` or `crash`, and `[[service]]`",
        &["addr", "exit", "services"],
    ),
    (
        "all datacenters are drawn alike, so the first may as well be the primary",
        &["primary_datacenter"],
    ),
];

fn collect(table: &Table, prefix: &str, paths: &mut BTreeSet<String>) {
    for (key, value) in table {
        let path = format!("{prefix}.{key}");
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        values.iter().filter_map(Value::as_table).for_each(|it| collect(it, &path, paths));
        paths.insert(path);
    }
}

/// The keys in the first column of the tables of keys, but for those of expectations.
fn documented(page: &str) -> Vec<&str> {
    let sections = page.split("\n#").filter(|it| !it.starts_with("# Expect"));
    let mut keys = Vec::new();
    for table in sections.flat_map(|it| it.split("\n\n")) {
        let column = match table.split([' ', '|']).nth(2) {
            Some("key" | "verb") => 1,
            Some("block") => 2,
            _ => continue,
        };
        let cells = table.lines().skip(2).filter_map(|row| row.split('|').nth(column));
        let codes = cells.flat_map(|it| it.split('`').skip(1).step_by(2));
        let is_end = |it: char| !it.is_ascii_lowercase() && !"_.".contains(it);
        keys.extend(codes.filter_map(|it| it.split(is_end).next()).filter(|it| !it.is_empty()));
    }
    keys
}

#[test]
fn every_key_is_drawn_or_has_a_reason() {
    let (bounds, mut paths) = (Bounds::default(), BTreeSet::new());
    let federations = (0..100).map(|seed| generate_federation(seed, &bounds));
    for generated in (0..2_000).map(|seed| generate_any(seed, &bounds)).chain(federations) {
        collect(&generated.document.0, "", &mut paths);
    }
    let settings = SETTINGS.iter().map(|it| format!("config.{}", it.name));
    let keys = BTreeSet::from_iter(
        settings.chain(PAGES.into_iter().flat_map(documented).map(String::from)),
    );
    assert!(keys.len() > 200, "the tables have only {} keys", keys.len());
    let is_missing = |key: &&String| !paths.iter().any(|it| it.ends_with(&format!(".{key}")));
    let missing = BTreeSet::from_iter(keys.iter().filter(is_missing).map(String::as_str));
    assert_eq!(missing, NOT_DRAWN.iter().flat_map(|it| it.1).copied().collect());
}
