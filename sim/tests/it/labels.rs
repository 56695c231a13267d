//! The output of a run says what a reader could otherwise take for something else.

use std::fs;

use crate::program::{folder, sim, text};

/// The piped output of a scenario with three servers and a writer on each host.
fn output(name: &str, rest: &str) -> String {
    let dir = folder(&format!("labels-{name}"));
    let start = "title = 't'\nnodes = 3\nservers = 3\nduration = '20s'
        work = [{ at = '0s', put = 'k', every = '2s' }]";
    fs::write(dir.join("s.toml"), format!("{start}\n{rest}")).expect("a file");
    let output = sim(&dir, &["run", "s.toml", "--no-report"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    text(&output.stdout)
}

#[test]
fn leaders_that_differ_between_seeds_do_not_look_like_several_crashes() {
    let out = output("leader", "seeds = 4\nfault = [{ at = '8s', crash = 'leader' }]");
    let crashes = Vec::from_iter(out.lines().filter(|it| it.starts_with("  crash host")));
    assert!(crashes.len() > 1 && crashes.iter().all(|it| it.contains(" of 4 seeds")), "{out}");
}

#[test]
fn a_zone_without_power_does_not_look_like_the_healthiest() {
    let zones = "seeds = 1\nregions = ['a', 'b', 'c']";
    let caution = "A client does not count while its own host is down.";
    let out = output("zone", &format!("{zones}\nfault = [{{ at = '8s', crash = 'a' }}]"));
    assert!(out.contains(caution), "{out}");
    assert!(!output("calm", zones).contains(caution));
}

#[test]
fn the_invariants_that_held_are_named() {
    let out = output("held", "seeds = 1");
    let held = out.lines().find(|it| it.trim_start().starts_with("held: ")).expect("a list");
    assert!(held.contains("one_leader") && !held.contains("one_holder"), "{held}");
}
