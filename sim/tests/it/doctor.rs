//! The operation `doctor` of scenarios, and the invariant that judges its answers.

use uwasa_sim_engine::run::run;
use uwasa_sim_scenario::Spec;
use uwasa_testkit::campaign;

use crate::harness::{options, trial};

/// The answers of a run that must violate no invariant, each from the word "called" on.
fn answers(keys: &str) -> Vec<String> {
    let text = format!("title = 't'\nnodes = 5\nconfig.coordinates = false\n{keys}");
    let spec = Spec::of(&text);
    assert_eq!(trial(&spec, 1).failures, []);
    let datacenters = run(&spec, 1, &options()).datacenters;
    let notes = datacenters.iter().flat_map(|it| &it.notes);
    notes.filter_map(|it| Some(it.split_once(", called ")?.1.to_owned())).collect()
}

#[test]
fn each_call_tells_the_state_of_its_moment() {
    let keys = "servers = 3\nduration = '95s'
        fault = [{ at = '6s', crash = 'host1' }, { at = '50s', crash = 'host2' }]
        work = [{ at = '5s', doctor = 'host5' }, { at = '45s', doctor = 'host3' }, { at = '85s', doctor = 'host5' }]";
    let expected = [
        "at 5s, found nothing wrong.",
        "at 45s, found member_failed (host1).",
        "at 85s, found no_leader; member_failed (host1, host2).",
    ];
    assert_eq!(answers(keys), expected);
}

#[test]
fn new_tags_keep_the_release_and_a_build_tag_of_the_user_replaces_it() {
    let keys = "servers = 3\nduration = '15s'
        node = [{ name = 'host4', tags = { build = '42' } }]
        fault = [{ at = '1s', wall_clock = 'host5', offset = '1h' }]
        work = [{ at = '2s', set_tags = { role = 'db' }, nodes = 'host5' }, { at = '6s', doctor = 'host1' }]";
    assert_eq!(answers(keys), ["at 6s, found clock_skew (host5). It has no report of host4."]);
}

#[test]
fn a_leader_whose_followers_disks_hang_is_critical_until_they_write_again() {
    let keys = "servers = 3\nduration = '80s'
        fault = [{ at = '10s', for = '20s', slow_disk = 'host1..host3', sync = '25s' }]
        work = [{ at = '11s', doctor = 'host5' }, { at = '70s', doctor = 'host5' }]";
    let found = answers(keys);
    assert!(found[0].starts_with("at 11s, found writes_fail; server_slow"), "{found:?}");
    assert_eq!(found[1], "at 70s, found nothing wrong.");
}

#[test]
fn a_server_that_has_left_is_missed_until_another_one_votes() {
    let keys = "servers = { count = 3, spare = 1 }\nduration = '80s'
        work = [{ at = '5s', remove_server = 'host3' }, { at = '38s', doctor = 'host1' }, { at = '75s', doctor = 'host1' }]
        fault = [{ at = '42s', add_server = 'host4' }]";
    assert_eq!(answers(keys), ["at 38s, found too_few_voters.", "at 75s, found nothing wrong."]);
}

#[test]
fn a_survivor_may_believe_in_its_leader_for_a_long_election_timeout() {
    let keys = "servers = { count = 3, election = '30s' }\nduration = '140s'
        fault = [{ at = '100s', crash = 'host1..host2' }]
        work = [{ at = '131s', doctor = 'host5' }]";
    assert_eq!(answers(keys).len(), 1);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_cut_wan_is_a_cause_of_blocked_server_ports() {
    let keys = "servers = 3\nduration = '60s'
        work = [{ at = '50s', doctor = 'leader' }]
        wan.fault = [{ at = '5s', cut = { from = 'eu', to = 'us', transport = 'tcp' } }]
        datacenter = [{ name = 'eu' }, { name = 'us' }]";
    assert!(answers(keys)[0].contains("server_port_blocked"));
}

#[test]
fn a_service_that_the_catalog_has_lost_returns_with_its_check_and_leaves_no_finding() {
    let keys = "servers = 1\nduration = '100s'\nservice = [{ name = 'api', on = 'host1', check = { interval = '1s' } }]
        fault = [{ at = '7s', drift_catalog = 'api' }, { at = '8s', for = '2s', fail_service = 'api' }]
        work = [{ at = '40s', doctor = 'host1' }, { at = '98s', doctor = 'host1' }]";
    assert_eq!(answers(keys), ["at 40s, found nothing wrong.", "at 98s, found nothing wrong."]);
}

#[test]
fn a_copy_of_the_only_server_that_serves_is_a_leader_like_a_moved_one() {
    let keys = "servers = { count = 1, spare = 1 }\nduration = '46s'
        work = [{ at = '37s', doctor = 'host5' }]
        fault = [
          { at = '500ms', for = '1s', partition = 'host1' },
          { at = '1s', clone_disk = 'host1', to = 'host2', stray = true },
          { at = '2s', crash = 'host1' },
        ]";
    assert_eq!(answers(keys).len(), 1);
}

#[test]
fn the_checker_finds_an_unfounded_ok_and_a_finding_that_outlasts_its_cause() {
    let cases = [
        (
            "doctor_skips_commit",
            "duration = '30s'\nwork = [{ at = '20s', doctor = 'host5' }]
            fault = [{ at = '10s', hang_disk = 'host1..host3' }]",
            "is OK, although no leader has committed anything",
        ),
        (
            "doctor_keeps_stall",
            "duration = '90s'\nwork = [{ at = '11s', doctor = 'host5' }, { at = '80s', doctor = 'host5' }]
            fault = [{ at = '10s', for = '10s', hang_disk = 'host1..host3' }]",
            "reports writes_fail about [] without a cause",
        ),
    ];
    for (mutant, keys, flaw) in cases.into_iter().take(campaign::size(1, usize::MAX)) {
        let text = |servers: &str| {
            format!(
                "title = 't'\nnodes = 5\nconfig.coordinates = false\nservers = {servers}\n{keys}"
            )
        };
        let planted = trial(&Spec::of(&text(&format!("{{ count = 3, mutant = '{mutant}' }}"))), 1);
        assert!(format!("{:?}", planted.failure("diagnosis")).contains(flaw), "{mutant}");
        assert_eq!(trial(&Spec::of(&text("3")), 1).failures, [], "{mutant}");
    }
}

#[test]
fn a_spent_rate_limit_does_not_fail_the_trials() {
    let keys = "servers = 1\nduration = '45s'\nagent = { limits = { read_rate = 1 } }
        work = [{ at = '0s', read = 'k', rate = 20 }, { at = '35s', doctor = 'host5' }]";
    assert_eq!(answers(keys), ["at 35s, found nothing wrong."]);
}

#[test]
fn a_server_that_is_elected_and_has_committed_nothing_is_no_evidence() {
    let keys = "servers = 3\nduration = '32s'\nwork = [{ at = '18s', doctor = 'host5' }]
        fault = [{ at = '5s', slow_disk = 'host1..host3', sync = '4s' }, { at = '6s', for = '1s', crash = 'leader' }]";
    // The checker objects to an OK before the first commit of the new term.
    assert_eq!(answers(keys).len(), 1);
}

#[test]
fn dns_that_a_rate_limit_refuses_is_no_evidence_against_ok() {
    let keys = "servers = 1\nduration = '45s'\nagent = { limits = { read_rate = 1 } }\nservice = [{ name = 'api' }]
        work = [
          { at = '0s', read = 'k', rate = 50 },
          { at = '2s', dns = 'api', from = 'host2', every = '500ms' },
          { at = '35s', doctor = 'host5' },
        ]";
    assert_eq!(answers(keys), ["at 35s, found nothing wrong."]);
}

#[test]
fn the_catalog_may_refuse_the_stray_original_of_a_moved_server() {
    let text = "title = 't'\nduration = '48s'\nnodes = 6\nservers = { count = 3, spare = 3 }\nservice = [{ name = 'web' }]
        work = [{ at = '39.44s', doctor = 'host6' }]
        fault = [
          { at = '590ms', crash = 'host1..host3' },
          { at = '1.33s', move_disk = 'host1', to = 'host4', stray = true },
          { at = '1.85s', restart = 'host1' },
          { at = '2.44s', restart = 'host2' },
          { at = '3.02s', restart = 'host3' },
        ]";
    // The stray wins its place back, which the checkers of Raft cannot follow, because they take its host for powered off.
    assert_eq!(trial(&Spec::of(text), 30_022_684).failure("diagnosis"), None);
}
