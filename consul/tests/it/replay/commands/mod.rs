//! Replays the recorded command lines of Consul, and compares their output byte for byte.
//!
//! [`DIFFERENT`] lists the deliberate differences. An entry that no longer differs fails the test.

mod meanwhile;
mod scene;

use std::collections::BTreeSet;
use std::process::Command;
use std::thread::scope;

use serde_json::Value;
use uwasa_consul_core::agent::VERSION;

use crate::support::agent::program;
use scene::Scene;

/// Steps whose output differs from the recording, and why.
const DIFFERENT: [(&str, &str, &str); 5] = [
    (
        "snapshot",
        "snapshot inspect one.snap",
        "the version 2 keeps Consul's servers from restoring the backup",
    ),
    ("kv", "kv put -base64 app/d ***", "the original says that it worked, and exits with 0"),
    ("kv", "kv get -recurse app/", "the original wrote an empty value in the step above"),
    ("snapshot", "snapshot save /nonexistent/x", "the file that is written aside has another name"),
    ("agent-banner", "agent -dev", "there is no service mesh whose port could be shown"),
];

/// The end of Go's text when no agent is reached, and the line that Uwasa adds.
const NO_AGENT: &str = r"127.20.77.1:1: connect: connection refused\n";
const REMEDY: &str =
    r"Check that the agent is running, or name its address with -http-addr or CONSUL_HTTP_ADDR.\n";

/// Runs all steps of a case, and returns the differences.
fn judge(case: &Value) -> Vec<String> {
    let name = case["case"].as_str().expect("a name");
    let mut scene = Scene::new(case);
    let mut wrong = Vec::new();
    let mut needed = BTreeSet::new();
    for (number, step) in case["steps"].as_array().expect("steps").iter().enumerate() {
        let words: Vec<&str> =
            step["argv"].as_array().expect("words").iter().filter_map(Value::as_str).collect();
        let line = words.join(" ");
        let found = scene.play(name, number, step);
        let known =
            DIFFERENT.iter().find(|(case, words, _)| *case == name && line.starts_with(words));
        match known {
            _ if found.is_empty() => {}
            Some((_, words, _)) => drop(needed.insert(words)),
            None => wrong.push(format!("{name}: {line}\n{}", found.join("\n"))),
        }
    }
    for (_, words, _) in DIFFERENT.iter().filter(|(case, ..)| *case == name) {
        if !needed.contains(words) {
            wrong.push(format!("{name}: {words}: as recorded now; remove it from DIFFERENT"));
        }
    }
    wrong
}

#[test]
fn commands_print_what_is_recorded() {
    let version = Command::new(program()).args(["version", "-format=json"]).output();
    let version: Value = serde_json::from_slice(&version.expect("it runs").stdout).expect("JSON");
    let own = format!(
        r"agents)\nUwasa v{}, with the API of the Consul version above (commit {})\n",
        env!("CARGO_PKG_VERSION"),
        version["UwasaCommit"].as_str().expect("a commit")
    );
    let text = include_str!("../../../data/commands.json")
        .replace("1.8.7", VERSION)
        .replace(NO_AGENT, &format!("{NO_AGENT}{REMEDY}"))
        .replace(
            r"Restored snapshot\n",
            r#"Restored snapshot\nThe snapshot is of datacenter \"dc1\"\n"#,
        )
        .replace(r"agents)\n\n", &own);
    let all: Value = serde_json::from_str(&text).expect("recorded commands");
    let cases = all["cases"].as_array().expect("cases");
    let wrong: Vec<String> = scope(|scope| {
        let played: Vec<_> = cases.iter().map(|case| scope.spawn(|| judge(case))).collect();
        played.into_iter().flat_map(|case| case.join().expect("a case is played")).collect()
    });
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n\n"));
}
