//! The first commands of a new user: `sim --help`, `sim init` and `sim list`.

use std::fs;

use crate::program::{folder, sim, text};

#[test]
fn the_help_begins_with_the_everyday_commands() {
    let help = text(&sim(&folder("start-help"), &["--help"]).stdout);
    let verbs = help.lines().skip_while(|it| *it != "Commands:").skip(1).take(4);
    let verbs = Vec::from_iter(verbs.filter_map(|it| it.split_whitespace().next()));
    assert_eq!(verbs, ["init", "list", "run", "why"]);
    let lines_with = |verb| help.lines().filter(|it| it.contains(verb)).collect::<Vec<_>>();
    for verb in ["shrink", "merge", "overlay", "papers", "audit"] {
        assert_eq!(lines_with(verb), lines_with("Further commands"), "{help}");
    }
}

#[test]
fn init_writes_a_scenario_that_passes_and_whose_commented_keys_are_valid() {
    let dir = folder("start-init");
    let said = text(&sim(&dir, &["init"]).stdout);
    assert!(said.ends_with("  sim run cluster.toml\n"), "{said}");
    let run = sim(&dir, &["run", "cluster.toml", "--no-report"]);
    assert!(run.status.success(), "{}{}", text(&run.stdout), text(&run.stderr));

    let written = fs::read_to_string(dir.join("cluster.toml")).unwrap();
    let is_key = |it: &&str| it.starts_with("[[") || it.split(' ').nth(1) == Some("=");
    let lines = written.lines().map(|it| it.strip_prefix("# ").filter(is_key).unwrap_or(it));
    fs::write(dir.join("all.toml"), Vec::from_iter(lines).join("\n")).unwrap();
    let checked = sim(&dir, &["validate", "all.toml"]);
    assert!(checked.status.success(), "{checked:?}");
}

#[test]
fn init_copies_a_built_in_scenario_and_never_overwrites() {
    let dir = folder("start-copy");
    assert!(sim(&dir, &["init", "zone-cut"]).status.success());
    let file = dir.join("zone-cut.toml");
    assert_eq!(
        fs::read_to_string(&file).unwrap(),
        include_str!("../../../scenarios/zone-cut.toml")
    );
    fs::write(&file, "mine").unwrap();
    for (name, problem) in [
        ("zone-cut", "exists, and is left as it is"),
        ("zone-cut.toml", "exists, and is left as it is"),
        ("missing/a", "its directory does not exist"),
        ("..", "names no file"),
        ("", "names no file"),
    ] {
        let refused = sim(&dir, &["init", name]);
        assert_eq!(refused.status.code(), Some(2), "{name}");
        assert!(text(&refused.stderr).contains(problem), "{refused:?}");
    }
    assert_eq!(fs::read_to_string(&file).unwrap(), "mine");
}

#[cfg(unix)]
#[test]
fn the_groups_of_the_library_fit_on_one_screen() {
    let dir = folder("start-list");
    let screen = crate::program::on_terminal(&dir, &["list"], "1", "copies it");
    assert!(screen.lines().count() < 24 && screen.lines().all(|it| it.len() <= 100), "{screen}");
    assert!(!screen.contains("\nother "), "add the new scenario to a group:\n{screen}");
    let names = Vec::from_iter(screen.split([' ', ',', '\n']));
    for row in text(&sim(&dir, &["list"]).stdout).lines().skip(1) {
        assert!(names.contains(&row.split(' ').next().unwrap()), "{row}");
    }
    let group = text(&sim(&dir, &["list", "events"]).stdout);
    assert!(group.contains("One event reaches") && !group.contains("zone-cut"), "{group}");
}
