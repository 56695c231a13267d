//! Mistakes in units and job files that show only on a host or in a cluster.

use crate::assert_none;
use crate::sources::{files, read};

/// The lines of the files in `deploy` with this suffix for which `is_wrong` holds.
fn wrong_lines(suffix: &str, is_wrong: impl Fn(&str) -> bool) -> Vec<String> {
    let (paths, mut found) = (files("deploy", suffix), Vec::new());
    assert!(!paths.is_empty(), "no file ends with {suffix}");
    for path in paths {
        let text = read(&path);
        let lines = text.lines().map(str::trim).filter(|line| is_wrong(line));
        found.extend(lines.map(|line| format!("{path}: {line}")));
    }
    found
}

#[test]
fn units_run_only_programs_that_come_with_the_packages() {
    let is_foreign = |line: &str| {
        let command = line.strip_prefix("Exec").and_then(|rest| rest.split_once('='));
        command.is_some_and(|(_, command)| {
            !["/usr/bin/agent ", "/usr/bin/consul ", "/bin/sh "]
                .iter()
                .any(|it| command.starts_with(it))
        })
    };
    assert_none("the packages do not depend on this program", wrong_lines(".service", is_foreign));
}

#[test]
fn no_unit_has_a_private_tmp() {
    let is_private = |line: &str| line.starts_with("PrivateTmp") || line.starts_with("DynamicUser");
    assert_none("each restart would delete data in /var/tmp", wrong_lines(".service", is_private));
}

#[test]
fn images_for_kubernetes_have_a_tag() {
    let is_untagged = |line: &str| {
        line.strip_prefix("image: ")
            .is_some_and(|name| !name.contains(':') || name.ends_with(":latest"))
    };
    assert_none(
        "Kubernetes pulls such an image at every start",
        wrong_lines("kubernetes.yaml", is_untagged),
    );
}
