//! Operators, aimed faults and unequal servers, and the bugs of earlier releases that they bring out.

use std::path::Path;

use rayon::prelude::*;
use uwasa_sim_lab::generate::generate_any;
use uwasa_sim_scenario::Spec;
use uwasa_sim_search::capsule::Capsule;
use uwasa_sim_search::swarm::Bounds;
use uwasa_sim_search::swarm::trial::Trial;
use uwasa_testkit::campaign;

use crate::harness::run_text;
use crate::program;

fn text(servers: &str, faults: &str, work: &str) -> String {
    format!(
        "title = \"t\"\nnodes = 4\nduration = \"35s\"\nservers = {{ count = 3{servers} }}\nconfig.coordinates = false\n\
         fault = [{faults}]\nwork = [{{ at = \"0s\", until = \"9s\", put = \"k\", every = \"500ms\" }}, {work}]\n"
    )
}

fn run(servers: &str, faults: &str, work: &str) -> Trial {
    run_text(&text(servers, faults, work), 1, "").expect("a valid scenario")
}

fn violation(trial: &Trial) -> &str {
    trial.failures.first().map_or("", |it| &it.text)
}

#[test]
fn a_new_cluster_fails_the_run_unless_the_file_declares_it() {
    let wipe = r#"{ at = "10s", replace_server = "host1..host3" }"#;
    assert!(violation(&run("", wipe, "")).contains("second, empty cluster"));
    assert_eq!(violation(&run(r#", allow = ["data_loss"]"#, wipe, "")), "");
}

#[test]
fn a_recovery_fails_only_if_it_loses_writes_or_splits_the_cluster() {
    let (recover, crash) =
        (r#"{ at = "15s", recover = "host1" }"#, r#"{ at = "12s", crash = "host2..host3" }"#);
    assert_eq!(violation(&run("", crash, recover)), "");
    assert_eq!(violation(&run("", "", recover)), "", "it is void beside a leader");
    let apart = r#"{ at = "12s", partition = "host1" }"#;
    assert!(
        violation(&run(r#", allow = ["data_loss"]"#, apart, recover)).starts_with("split brain")
    );
    let behind = format!(r#"{{ at = "3s", until = "13s", partition = "host1" }}, {crash}"#);
    assert!(violation(&run("", &behind, recover)).contains("lacks some"));
}

#[test]
fn a_fault_waits_for_its_trigger_and_says_if_that_never_comes() {
    let aimed = r#"{ at = "5s", crash = "follower", when = "transfer", delay = "2s" }"#;
    let missed = run("", aimed, "").result.expect("no panic");
    assert!(
        missed.departures.is_empty() && missed.notes.iter().any(|it| it.contains("never began"))
    );
    let hit =
        run("", aimed, r#"{ at = "8s", transfer_leader = "follower" }"#).result.expect("no panic");
    assert_eq!(Vec::from_iter(hit.departures.iter().map(|it| it.at)), [10_000_000_000]);
}

#[test]
fn an_operation_without_effect_gets_a_note() {
    let trial = run(", spare = 1", "", r#"{ at = "5s", recover = "host4" }"#);
    assert_eq!(violation(&trial), "");
    assert!(
        trial.result.expect("no panic").notes.iter().any(|it| it.contains("host4 has no data"))
    );
}

#[test]
fn a_scenario_with_the_retired_level_runs_and_says_so_once() {
    let fault = |host| format!(r#"{{ at = "5s", reconfigure = "{host}", level = 4 }}"#);
    let scenario = format!(
        "title = 't'\nnodes = 3\nservers = 3\nduration = '20s'\nseeds = 1\nfault = [{}, {}]",
        fault("host1"),
        fault("host2")
    );
    let capsule = Capsule {
        scenario: scenario.clone(),
        ..Capsule::parse(include_str!("../capsules/former_leader_acknowledges_a_renewal.toml"))
            .unwrap()
    };
    let dir = program::folder("retired-level");
    std::fs::write(dir.join("old.toml"), scenario).unwrap();
    std::fs::write(dir.join("capsule.toml"), capsule.render()).unwrap();
    for args in [["validate", "old.toml"], ["run", "old.toml"], ["replay", "capsule.toml"]] {
        let output = program::sim(&dir, &args);
        let errors = program::text(&output.stderr);
        let note =
            "runs under today's rules, and ignores what is retired: `level` of `reconfigure`\n";
        assert!(output.status.success() && errors.matches(note).count() == 1, "{args:?}: {errors}");
    }
}

#[test]
fn mistakes_name_their_remedy() {
    for (fault, remedy) in [
        (r#"slow_disk = "host1""#, "add sync ="),
        (r#"clone_disk = "host1", to = "host2""#, "spare = 1"),
        (r#"roll_back_disk = "host1""#, "add for ="),
        (r#"reconfigure = "host1""#, "changes nothing"),
        (r#"crash = "host1", when = "noon""#, "\"election\""),
        (r#"hang_disk = "host1", when = "election""#, "faults of hosts"),
    ] {
        let text = text("", &format!("{{ at = \"5s\", {fault} }}"), "");
        let errors = Spec::parse(&text, Path::new("t.toml"), &[]).expect_err(fault).to_string();
        assert!(errors.contains(remedy), "{errors}");
    }
}

#[test]
fn each_released_bug_of_servers_shows_in_a_small_world_that_passes_without_it() {
    let bugs = [
        ("raft_late_append", 1, "acknowledged"),
        ("cloned_server_disk", 1, "membership"),
        ("new_servers_bootstrap_again", 1, "one_cluster"),
        ("pruned_server_still_votes", 1, "membership"),
        ("lease_mixed_timeouts", 1, "one_leader"),
        ("dns_from_full_follower", 1, "service_answers"),
        ("election_on_slow_disks", 1, "leadership"),
        ("rollback_keeps_the_index", 1, "blocking_queries"),
    ];
    bugs[..campaign::size(2, bugs.len())].par_iter().for_each(|&(name, seed, checker)| {
        let file = format!("{}/tests/mutants/servers/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let sound = std::fs::read_to_string(file).expect(name);
        let planted = sound.replace("servers = {", &format!("servers = {{ mutant = \"{name}\","));
        let run = |text: &str, seed| run_text(text, seed, checker).expect(name);
        campaign::pinned(name, seed, 1..=60, |seed| run(&planted, seed).failure(checker).cloned());
        assert_eq!(run(&sound, seed).failures, [], "{name}");
    });
}

/// Only the scenarios with the label that a bug needs are run.
#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_general_swarm_finds_each_released_bug_within_2000_seeds() {
    let bugs = [
        ("raft_late_append", 481, "fault Raft messages late"),
        ("cloned_server_disk", 330, "incident cloned disk"),
        ("new_servers_bootstrap_again", 153, "incident servers behind a firewall"),
        ("pruned_server_still_votes", 46, "incident dead server forced out"),
        ("lease_mixed_timeouts", 51, "incident timeouts half changed"),
        ("dns_from_full_follower", 24, "lookups beside a follower that lags"),
        ("election_on_slow_disks", 533, "incident throttled disks"),
        ("old_servers_boot_again", 37, "operation: the originals of moved servers boot"),
        (
            "retired_servers_boot_first",
            585,
            "operation: the originals boot first after a power failure",
        ),
        ("recover_stays_armed", 443, "operation: recovery at the wrong time"),
        ("rollback_keeps_the_index", 85, "operation: rollback of all servers"),
        ("primary_rebuilt_acls", 18, "ACL primary datacenter rebuilt"),
        ("revoked_right_returns", 366, "ACL client cut off"),
        ("retired_seed_reused", 92, "fault seed address reused"),
    ];
    bugs.par_iter().for_each(|&(name, seed, label)| {
        let fails = |seed, mutant| {
            let text =
                generate_any(seed, &Bounds { mutant, ..Bounds::default() }).document.render();
            !run_text(&text, seed, "").expect(name).failures.is_empty()
        };
        campaign::pinned(name, seed, 1..=2_000, |seed| {
            let has_label = generate_any(seed, &Bounds::default()).labels.contains(label);
            (has_label && fails(seed, Some(name.into()))).then_some(())
        });
        assert!(!fails(seed, None), "seed {seed} fails without {name}");
    });
}
