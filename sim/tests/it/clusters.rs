//! Whole clusters in scenarios: what agents, services, locks, roles and disks do, and the answers to operators' questions.

use std::path::Path;

use uwasa_sim_engine::fact::{
    CallResult, DiskDamage, Fact, Health, HostState, LockLoss, LockStep, Moment, ServerFact,
    SessionEnd, WorldView,
};
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::results::metrics::{SeedResult, Writes};
use uwasa_sim_engine::run::Simulation;
use uwasa_sim_scenario::{Measure, Spec};
use uwasa_testkit::campaign;

use crate::harness::{load, options, run_pool};

/// Lists all facts about the cluster.
#[derive(Debug)]
struct Recorder<'a>(&'a mut Vec<(Moment, ServerFact)>);

impl Observer for Recorder<'_> {
    fn observe(&mut self, _: Moment, _: &Fact<'_>, _: WorldView<'_>) {}

    fn observe_server(&mut self, moment: Moment, fact: &ServerFact, _: WorldView<'_>) {
        self.0.push((moment, fact.clone()));
    }
}

pub(crate) struct Run {
    result: SeedResult,
    writes: Writes,
    facts: Vec<(Moment, ServerFact)>,
}

fn seconds(nanos: u64) -> f64 {
    nanos as f64 / 1e9
}

impl Run {
    /// Seed 1, which must break no invariant and meet all expectations.
    #[track_caller]
    fn of(scenario: &Spec) -> Self {
        let mut facts = Vec::new();
        let recorder = Box::new(Recorder(&mut facts));
        let mut result = Simulation::observed(&scenario.for_seed(1), 1, &options(), Some(recorder))
            .finish()
            .into_root();
        let broken: Vec<_> = result.invariants.iter().filter(|it| it.first.is_some()).collect();
        assert!(broken.is_empty(), "{broken:?}");
        assert!(!result.notes.iter().any(|note| note.contains("is a bug")), "{:?}", result.notes);
        Self { writes: result.writes.take().expect("it has servers"), result, facts }
    }

    #[track_caller]
    pub(crate) fn text(text: &str) -> Self {
        Self::of(&scenario(text))
    }

    #[track_caller]
    fn file(path: &str, sets: &[&str]) -> Self {
        let sets: Vec<String> = sets.iter().map(ToString::to_string).collect();
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
        Self::of(&load(&file, &sets).unwrap_or_else(|errors| panic!("{errors}")))
    }

    #[track_caller]
    fn assert_expectations(&self) {
        let missed: Vec<_> = self.result.verdicts.iter().filter(|it| !it.held).collect();
        assert!(missed.is_empty(), "{missed:?}");
    }

    /// The time in seconds and the host of each fact that `is` accepts.
    pub(crate) fn all(&self, is: impl Fn(&ServerFact) -> bool) -> Vec<(f64, u32)> {
        let found = self.facts.iter().filter(|(_, fact)| is(fact));
        found.map(|(moment, _)| (seconds(moment.at), moment.node)).collect()
    }

    /// The first of them after this time.
    #[track_caller]
    fn first(&self, after: f64, is: impl Fn(&ServerFact) -> bool) -> (f64, u32) {
        self.all(is).into_iter().find(|(at, _)| *at >= after).expect("it happens")
    }

    /// A figure of a zone, in seconds.
    fn time(&self, measure: Measure, zone: Option<&str>) -> f64 {
        seconds(self.writes.impact.reading(measure, zone, None).value * 1_000)
    }

    /// Each set of voters, in order.
    fn voters(&self) -> Vec<Vec<u32>> {
        let voters = self.facts.iter().filter_map(|(_, fact)| {
            if let ServerFact::Membership { voters, .. } = fact {
                Some(voters.clone())
            } else {
                None
            }
        });
        let mut voters: Vec<_> = voters.collect();
        voters.dedup();
        voters
    }
}

fn scenario(text: &str) -> Spec {
    Spec::parse(&format!("title = \"t\"\n{text}"), Path::new("t.toml"), &[])
        .unwrap_or_else(|errors| panic!("{errors}"))
}

#[track_caller]
fn assert_within(value: f64, low: f64, high: f64) {
    assert!((low..=high).contains(&value), "{value} is not within {low} to {high}");
}

fn is_acquired(fact: &ServerFact) -> bool {
    matches!(fact, ServerFact::Lock { step: LockStep::Acquired, .. })
}

fn is_lookup(fact: &ServerFact, hosts: &[u32]) -> bool {
    matches!(fact, ServerFact::Lookup(it) if it.result == CallResult::Ok && it.instances == hosts)
}

/// Real agents take 21 s: 6 s until gossip fails the host, and 15 s of lock delay. The TTL of 120 s plays no part.
#[test]
fn the_lock_of_a_dead_host_moves_after_serf_health_and_the_lock_delay() {
    let run = Run::file("tests/questions/lock-holder-host-dies.toml", &[]);
    let (at, host) = run.first(10.0, is_acquired);
    assert_within(at - 10.0, 19.5, 24.0);
    assert_eq!(host, 4);
    let serf_health = SessionEnd::CheckCritical("serfHealth".into());
    run.first(10.0, |it| matches!(it, ServerFact::SessionEnded { held: true, cause, .. } if *cause == serf_health));
}

#[test]
fn a_host_that_is_cut_off_is_no_healthy_observer() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/questions/one-host-cut.toml");
    let run = run_pool(&load(&file, &["config.rules=serf".into()]).expect("it is valid"), 1);
    let reports = run.false_failures.iter().zip(&run.recovery.told_by_sick);
    let own: Vec<_> = reports.filter(|(report, _)| report.observer == "host7").collect();
    assert!(!own.is_empty() && own.iter().all(|(_, is_degraded)| **is_degraded), "{own:?}");
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn servers_and_writers_spread_over_the_zones_so_a_cut_zone_leaves_a_quorum() {
    let run = Run::file("tests/questions/servers-in-zones.toml", &["duration=140s"]);
    run.assert_expectations();
    assert_within(run.time(Measure::WritesUnavailable, Some("a")), 59.0, 100.0);
    assert_within(run.time(Measure::WritesUnavailable, Some("b")), 0.0, 6.0);
    assert_within(run.time(Measure::WritesUnavailable, Some("c")), 0.0, 6.0);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_writer_that_is_cut_off_cannot_write_although_the_leader_survives() {
    let run = Run::file("tests/questions/writer-cut-off.toml", &["duration=130s"]);
    assert_within(run.time(Measure::WritesUnavailable, None), 59.0, 100.0);
    assert_eq!(run.writes.leaders, 1);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_cut_zone_cannot_write_and_loses_its_lock_while_the_others_go_on() {
    let run = Run::file("tests/questions/zone-cut-leader-survives.toml", &["duration=125s"]);
    run.assert_expectations();
    assert_within(run.time(Measure::WritesUnavailable, Some("a")), 59.0, 100.0);
    assert_within(run.time(Measure::WritesUnavailable, Some("b")), 0.0, 6.0);
    let (at, host) = run.first(20.0, is_acquired);
    assert_eq!(host, 100, "lock-a moves to zone b");
    assert_within(at, 35.0, 70.0);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_zone_outage_of_the_library_is_short_and_meets_its_expectations() {
    assert!(include_str!("../../../scenarios/zone-outage.toml").lines().count() <= 30);
    // Fewer clients than in the library, to keep the test quick.
    let sets = ["nodes=35", "work[3].from=host20", "duration=140s"];
    Run::file("../scenarios/zone-outage.toml", &sets).assert_expectations();
}

#[test]
fn dns_and_watches_follow_a_service_that_fails_and_recovers() {
    let cases = [
        ("exit", r#"{ interval = "2s" }"#, 0.0),
        ("exit", r#"{ interval = "2s", failures_before_critical = 3 }"#, 4.0),
        ("hang", r#"{ interval = "2s", timeout = "5s" }"#, 5.0),
        ("exit", r#"{ ttl = "6s", interval = "1s" }"#, 5.0),
    ];
    for (how, check, delay) in cases.into_iter().take(campaign::size(1, usize::MAX)) {
        let run = Run::text(&format!(
            r#"nodes = 5
            servers = 3
            duration = "35s"
            service = [{{ name = "web", check = {check} }}]
            work = [
              {{ at = "0s", dns = "web", every = "200ms" }},
              {{ at = "0s", health = "web", mode = "consistent", every = "200ms" }},
              {{ at = "0s", watch_service = "web" }},
            ]
            fault = [{{ at = "10s", until = "25s", fail_service = "web", on = "host5", how = "{how}" }}]"#
        ));
        assert!(run.first(0.0, |it| is_lookup(it, &[3, 4])).0 < 10.0);
        let (dropped, _) = run.first(10.0, |it| is_lookup(it, &[3]));
        assert_within(dropped - 10.0, delay, delay + 2.5);
        assert_within(run.first(dropped + 1.0, |it| is_lookup(it, &[3, 4])).0, 25.0, 33.0);
        let woken = run.first(10.0, |it| matches!(it, ServerFact::WatchEnded { .. })).0;
        let listed = run.first(10.0, |it| matches!(it, ServerFact::Listed { host: 4, .. })).0;
        assert_within(woken - listed, 0.0, 0.1);
    }
}

#[test]
fn dns_settings_take_effect() {
    let run = |agent: &str| {
        Run::text(&format!(
            r#"nodes = 4
            servers = 3
            duration = "40s"
            agent = {{ dns = {{ {agent} }} }}
            service = [{{ name = "web", check = {{ interval = "1s" }} }}]
            work = [{{ at = "5s", dns = "web", every = "200ms" }}]
            fault = [{{ at = "10s", fail_service = "web", how = "warn" }}, {{ at = "30s", crash = "followers" }}]"#
        ))
    };
    let is_empty = |fact: &ServerFact| is_lookup(fact, &[]);
    let fails =
        |it: &ServerFact| matches!(it, ServerFact::Lookup(it) if it.result == CallResult::Timeout);
    let usual = run("");
    assert_eq!(usual.all(is_empty), []);
    usual.first(38.0, |it| is_lookup(it, &[3]));
    assert_within(run("only_passing = true").first(0.0, is_empty).0, 10.0, 11.5);
    let cached = run(r#"only_passing = true, service_ttl = { "*" = "15s" }"#);
    assert_within(cached.first(0.0, is_empty).0, 20.0, 21.0);
    run("allow_stale = false").first(38.0, fails);
}

#[test]
fn a_session_without_serf_health_outlives_its_host_until_the_ttl() {
    let run = Run::text(
        r#"nodes = 5
        servers = 3
        duration = "70s"
        work = [
          { at = "0s", lock = "a", from = "host4", ttl = "20s", hold = "1h", serf_health = false, lock_delay = "2s" },
          { at = "5s", lock = "a", from = "host5" },
        ]
        fault = [{ at = "8s", crash = "host4" }]"#,
    );
    let lost = LockStep::Lost(LockLoss::HostOff);
    assert_eq!(
        run.all(|it| matches!(it, ServerFact::Lock { step, .. } if *step == lost)),
        [(8.0, 3)]
    );
    let (ended, _) = run
        .first(8.0, |it| matches!(it, ServerFact::SessionEnded { cause: SessionEnd::Expired, .. }));
    assert_within(ended, 40.0, 45.0);
    assert_within(run.first(8.0, is_acquired).0 - ended, 1.9, 3.2);
}

#[test]
fn a_holder_keeps_its_lock_across_a_restart_of_its_agent() {
    let run = Run::text(
        r#"nodes = 4
        servers = 3
        duration = "30s"
        work = [{ at = "0s", lock = "a", hold = "20s" }]
        fault = [{ at = "8s", restart = "host4", every = "1s" }]"#,
    );
    assert_eq!(run.all(|it| matches!(it, ServerFact::Lock { step: LockStep::Lost(_), .. })), []);
    run.first(20.0, |it| matches!(it, ServerFact::Lock { step: LockStep::Released, .. }));
}

#[test]
fn roles_are_resolved_when_a_fault_begins() {
    let run = Run::text(
        r#"nodes = 4
        servers = 3
        duration = "60s"
        start = "cold"
        work = [{ at = "0s", put = "a", every = "200ms" }]
        fault = [
          { at = "0s", for = "1s", pause = "leader" },
          { at = "5s", crash = "leader" },
          { at = "10s", restart = "down", snapshot = "kept" },
          { at = "15s", for = "5s", partition = "leader" },
          { at = "30s", for = "5s", pause = "leader" },
          { at = "40s", for = "5s", hang_disk = "leader" },
          { at = "50s", for = "5s", pause = "follower" },
        ]"#,
    );
    let leaders = run.all(|it| matches!(it, ServerFact::Leads { .. }));
    assert_eq!(leaders.len(), 5, "{leaders:?}");
    assert_eq!(run.all(|it| *it == ServerFact::Host(HostState::Off)), [(5.0, leaders[0].1)]);
    assert_eq!(run.first(6.0, |it| *it == ServerFact::Host(HostState::Up)), (10.0, leaders[0].1));
    assert_eq!(run.first(15.0, |it| *it == ServerFact::ReachesQuorum(false)), (15.0, leaders[1].1));
    assert_eq!(run.first(0.0, |it| *it == ServerFact::Paused), (30.0, leaders[2].1));
    assert_eq!(run.first(0.0, |it| *it == ServerFact::DiskHangs(true)), (40.0, leaders[3].1));
    assert_ne!(run.first(50.0, |it| *it == ServerFact::Paused).1, leaders[4].1);
    assert!(
        run.result.notes[0].contains("no running server had the role"),
        "{:?}",
        run.result.notes
    );
}

#[test]
fn a_short_cut_only_delays_a_request_and_a_long_one_breaks_it() {
    let results = |length: &str| {
        let run = Run::text(&format!(
            r#"nodes = 2
            servers = 1
            duration = "20s"
            work = [{{ at = "1s", put = "a", timeout = "15s" }}]
            fault = [{{ at = "5s", for = "{length}", cut = {{ from = "host2", transport = "tcp" }} }}]"#
        ));
        run.all(|it| matches!(it, ServerFact::Call(call) if matches!(call.result, CallResult::Error(_))))
    };
    assert_eq!(results("2s"), []);
    // The idle server gives up after 4 s, and its reset gets through.
    assert_within(results("6s")[0].0, 8.9, 9.6);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn servers_are_added_replaced_and_removed_and_a_new_cluster_gets_the_backup() {
    let run = Run::file("../scenarios/replace-servers.toml", &[]);
    run.assert_expectations();
    let voters = run.voters();
    assert_eq!(voters[..2], [vec![0, 1, 2], vec![0, 1, 2, 3]]);
    assert_eq!(voters.last(), Some(&vec![0, 1, 2]));
    assert_eq!(run.all(|it| *it == ServerFact::DiskDamaged(DiskDamage::Wiped)).len(), 4);
    let cluster = |(_, fact): &(Moment, ServerFact)| {
        if let ServerFact::InCluster(id) = fact { Some(*id) } else { None }
    };
    let mut clusters: Vec<u64> = run.facts.iter().filter_map(cluster).collect();
    clusters.dedup();
    assert_eq!(clusters.len(), 2);
    assert_within(run.first(0.0, |it| matches!(it, ServerFact::Restored { .. })).0, 110.0, 125.0);
    run.first(175.0, |it| is_lookup(it, &[4, 5, 6, 7]));
}

#[test]
fn a_dead_server_is_removed_by_force_and_a_terminated_client_leaves() {
    let run = Run::text(
        r#"nodes = 7
        servers = 5
        duration = "50s"
        service = [{ name = "web" }]
        work = [{ at = "6s", remove_server = "host5" }, { at = "10s", terminate = "host7" }, { at = "30s", terminate = "host1" }]
        fault = [{ at = "5s", crash = "host5" }, { at = "45s", restart = "host1" }]"#,
    );
    assert_eq!(run.voters().last(), Some(&vec![0, 1, 2, 3]));
    let gone = run.first(10.0, |it| matches!(it, ServerFact::Listed { host: 6, health: None, .. }));
    assert_within(gone.0, 10.0, 13.0);
    let critical = Some(Health::Critical);
    run.first(
        30.0,
        |it| matches!(it, ServerFact::SerfHealth { host: 0, health } if *health == critical),
    );
}

#[test]
fn a_full_disk_fails_writes_until_it_has_space() {
    let run = Run::text(
        r#"nodes = 2
        servers = 1
        duration = "20s"
        work = [{ at = "1s", put = "a", every = "100ms" }]
        fault = [{ at = "5s", for = "5s", fill_disk = "host1" }]"#,
    );
    let written = |it: &ServerFact| matches!(it, ServerFact::Answered(_));
    assert_within(run.first(5.1, written).0, 10.0, 13.0);
}

#[test]
fn a_server_recovers_from_a_torn_write_and_refuses_a_damaged_wal() {
    for damage in ["zero_disk", "truncate_disk"] {
        let run = Run::text(&format!(
            r#"nodes = 2
            servers = 1
            duration = "20s"
            work = [{{ at = "1s", put = "a", every = "100ms" }}]
            fault = [{{ at = "5s", tear_disk = "host1" }}, {{ at = "15s", {damage} = "host1" }}]"#
        ));
        assert_within(
            run.first(0.0, |it| *it == ServerFact::DiskDamaged(DiskDamage::Torn)).0,
            5.0,
            5.2,
        );
        assert_within(run.first(5.3, |it| matches!(it, ServerFact::Answered(_))).0, 6.0, 12.0);
        assert_eq!(run.all(|it| matches!(it, ServerFact::Refused(_))), [(15.0, 0)], "{damage}");
        assert!(run.result.notes.iter().any(|note| note.contains("host1 refused to start")));
    }
}

#[test]
fn a_cold_cluster_bootstraps_when_the_expected_servers_have_met() {
    let run = Run::text(
        r#"nodes = 6
        servers = { count = 5, bootstrap_expect = 3 }
        duration = "90s"
        start = { kind = "cold", stagger = "30s", retry = "1s" }"#,
    );
    assert_within(run.first(0.0, |it| matches!(it, ServerFact::Leads { .. })).0, 10.0, 15.0);
    let voters = run.voters();
    assert_eq!((&voters[0], voters.last()), (&vec![0, 1, 2], Some(&vec![0, 1, 2, 3, 4])));
}

#[test]
fn keys_with_the_special_characters_of_urls_are_written_and_read() {
    let run = Run::text(
        r#"nodes = 2
        servers = 1
        duration = "3s"
        work = [{ at = "1s", swap = ["a b?c#d", "100%", "dir/ü", "/a", "a//b", "../a"] }]"#,
    );
    assert!(
        run.writes.acknowledged > 30 && run.writes.unanswered == 0,
        "{:?}",
        run.writes.unanswered
    );
}

#[test]
fn wrong_clusters_are_explained() {
    let text = r#"title = "t"
nodes = 6
duration = "20s"
servers = { count = 3, spare = 1 }
agent = { session_ttl_min = "10s", dns = { allow_stale = "no" }, hold = "1s" }
service = [{ name = "web", on = "host5" }, { name = "web" }, { name = "a b", instances = 1 }, { name = "db", check = { ttl = 5 } }]
work = [
  { at = "1s", dns = "wbe" },
  { at = "1s", dns = "a b", mode = "stale" },
  { at = "1s", lock = "a", ttl = "5s" },
  { at = "1s", lock = "a", lock_delay = "2m" },
  { at = "1s", put = "a", from = "leader" },
  { at = "1s", restore = "nightly" },
  { at = "1s", remove_server = "host6" },
]
fault = [
  { at = "1s", fail_service = "web", on = "host6" },
  { at = "1s", for = "1s", zero_disk = "leader" },
  { at = "1s", add_server = "host5" },
  { at = "1s", crash = "down" },
  { at = "1s", partition = { bridge = ["leader"] } },
]
"#;
    let errors = Spec::parse(text, Path::new("x.toml"), &[]).expect_err("it is wrong");
    insta::assert_snapshot!(errors.messages.join("\n"));
}

#[test]
fn an_alias_on_a_server_is_observed_although_its_status_is_synced_in_the_same_step() {
    let run = Run::text(
        r#"nodes = 4
        servers = 3
        duration = "70s"
        service = [
          { name = "web", on = "host4", check = { interval = "1s" } },
          { name = "proxy", on = "*", check = false, alias = { service = "web", node = "host4" } },
        ]
        fault = [{ at = "10s", fail_service = "web" }]"#,
    );
    let fails = |it: &ServerFact| {
        matches!(it, ServerFact::Checked { service: 1, health: Health::Critical })
    };
    // In the first seconds the target may not be in the catalog yet.
    let failures = run.facts.iter().filter(|it| fails(&it.1) && seconds(it.0.at) > 8.0);
    let mut hosts: Vec<_> = failures
        .inspect(|it| assert_within(seconds(it.0.at), 10.0, 16.0))
        .map(|it| it.0.node)
        .collect();
    hosts.sort_unstable();
    assert_eq!(hosts, [0, 1, 2, 3]);
}

#[test]
fn wrong_aliases_and_revocations_are_explained() {
    let text = r#"title = "t"
nodes = 5
duration = "20s"
servers = 3
service = [
  { name = "web" },
  { name = "a", alias = "web" },
  { name = "b", alias = { node = "host9" } },
  { name = "c", alias = { service = "c", alias_node = "host4" } },
  { name = "d", alias = { service = "wbe" } },
  { name = "e", alias = { service = "f" } },
  { name = "f", on = "host4", alias_service = "web" },
]
fault = [{ at = "1s", revoke_token = "host4", service = "web" }]
work = [{ at = "1s", replace_ca = "host1" }]
"#;
    let errors = Spec::parse(text, Path::new("x.toml"), &[]).expect_err("it is wrong");
    insta::assert_snapshot!(errors.messages.join("\n"));
}
