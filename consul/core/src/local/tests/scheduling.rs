//! TTLs, runs, aliases and notices.

use uwasa_testkit::campaign;

use super::*;
use crate::local::Probe;

fn notices(local: &mut Local) -> Vec<String> {
    local.take_notices().iter().map(Notice::to_string).collect()
}

fn maintenance(reason: Option<&str>) -> Operation {
    Operation::Maintenance { service: None, reason: reason.map(str::to_owned), token: Secret::NONE }
}

#[test]
fn a_registration_restarts_the_ttl_and_a_reload_does_not() {
    let web = || json!({"Name": "web", "Check": {"TTL": "6s", "Status": "passing"}});
    let (mut requested, mut reloaded) = (empty(), empty());
    for second in [0, 4, 8] {
        requested.submit(registration(web()), at(second)).unwrap();
        reloaded.load_files(vec![spec(web())], Vec::new(), true, at(second)).unwrap();
    }
    assert_eq!((requested.deadline(), reloaded.deadline()), (at(14), at(6)));
}

#[test]
fn the_result_of_an_earlier_definition_is_dropped() {
    let web =
        |to: &str| registration(json!({"Name": "web", "Check": {"TCP": to, "Interval": "1s"}}));
    let (mut local, store) = (empty(), Store::default());
    for is_deregistered in [false, true] {
        local.deregister("web");
        local.submit(web("old:1"), at(0)).unwrap();
        let old = local.take_due(&store, at(1)).remove(0);
        assert!(local.is_awaited(&old));
        if is_deregistered {
            local.deregister("web");
        }
        local.submit(web("new:1"), at(1)).unwrap();
        assert!(!local.is_awaited(&old));
        local.finish(&old, Outcome::new(PASSING, String::new()), at(1));
        assert_eq!(status(&local, "service:web"), CRITICAL);
        let new = local.take_due(&store, at(2)).remove(0);
        local.finish(&new, Outcome::new(PASSING, String::new()), at(2));
        assert_eq!(status(&local, "service:web"), PASSING);
    }
}

#[test]
fn a_report_cannot_end_maintenance() {
    let mut local = empty();
    local.apply(maintenance(Some("")), at(0)).unwrap();
    assert!(local.report("_node_maintenance", PASSING, "", at(0)).is_err());
}

#[test]
fn each_change_of_status_and_the_first_failure_are_announced_once() {
    let (mut local, store) = (empty(), Store::default());
    let check = json!({"CheckID": "c", "TCP": "a:1", "Interval": "1s"});
    local.submit(registration(json!({"Name": "web", "Check": check})), at(0)).unwrap();
    let mut told = Vec::new();
    for (second, result) in (1..).zip([CRITICAL, CRITICAL, PASSING, PASSING, CRITICAL]) {
        let job = local.take_due(&store, at(second)).remove(0);
        let outcome = Outcome::new(result, format!("secret {second}"));
        local.finish(&job, outcome.because(Diagnosis::HttpStatus(503)), at(second));
        told.extend(notices(&mut local));
    }
    let expected = [
        r#"check "c" is now critical: HTTP status 503"#,
        r#"check "c" is now passing"#,
        r#"check "c" is now critical: HTTP status 503"#,
    ];
    assert_eq!(told, expected);
}

#[test]
fn an_alias_follows_its_service_and_the_node_and_no_other_alias() {
    let mut local = empty();
    let alias = |id: &str, service: &str| {
        let check = json!({"id": id, "alias_service": service});
        CheckSpec::read_standalone(&mut Fields::new(Style::File, "", check).unwrap())
    };
    let db =
        spec(json!({"Name": "db", "Check": {"CheckID": "c", "TTL": "1h", "Status": "passing"}}));
    local.load_files(vec![db], vec![alias("x", "db"), alias("y", "late")], true, at(0)).unwrap();
    let both = |local: &Local| [status(local, "x"), status(local, "y")].map(str::to_owned);
    assert_eq!(both(&local), [PASSING, CRITICAL]);
    local.submit(registration(json!({"Name": "late"})), at(0)).unwrap();
    local.report("c", "warning", "", at(0)).unwrap();
    assert_eq!(both(&local), ["warning", PASSING]);
    local.apply(maintenance(Some("")), at(0)).unwrap();
    assert_eq!(both(&local), [CRITICAL, CRITICAL]);
    local.apply(maintenance(None), at(0)).unwrap();
    local.submit(Operation::DeregisterService("late".to_owned()), at(0)).unwrap();
    assert_eq!(both(&local), ["warning", CRITICAL]);
}

#[test]
fn an_alias_of_another_node_follows_the_catalog() {
    let mut world = World::new(json!({"name": "db", "check": {"id": "c", "ttl": "1h"}}));
    world.sync();
    let mut other = Local::new("b", [0; 32], SECOND);
    let check = json!({"CheckID": "x", "AliasNode": "a", "AliasService": "db"});
    other.submit(registration(json!({"Name": "web", "Check": check})), at(0)).unwrap();
    assert_eq!(other.follows(), ["a", "b"]);
    for result in [PASSING, "warning", CRITICAL] {
        world.local.report("c", result, "", at(0)).unwrap();
        world.sync();
        other.take_due(&world.store, other.deadline());
        assert_eq!(status(&other, "x"), result);
    }
}

/// With a scan of all checks in any of these steps, this takes many minutes.
#[test]
fn ten_thousand_services_with_aliases_are_loaded_run_and_removed() {
    let count: usize = campaign::size(1_000, 10_000);
    let service = |n: usize| {
        let checks =
            json!([{"TCP": "a:1", "Interval": "10s"}, {"AliasService": format!("s{}", n / 2)}]);
        spec(json!({"Name": format!("s{n}"), "Checks": checks}))
    };
    let (mut local, store) = (empty(), Store::default());
    local.load_files((0..count).map(service).collect(), Vec::new(), true, at(0)).unwrap();
    assert_eq!(local.take_changes(&store).len(), count);
    while local.deadline() <= at(10) {
        let now = local.deadline();
        for job in local.take_due(&store, now) {
            local.finish(&job, Outcome::new(PASSING, String::new()), now);
        }
    }
    assert_eq!(local.checks().filter(|check| check.status == PASSING).count(), 2 * count);
    local.load_files(Vec::new(), Vec::new(), true, at(10)).unwrap();
    assert_eq!((local.checks().count(), local.deadline()), (0, Instant::MAX));
}

#[test]
fn a_service_that_loses_its_check_to_another_is_named_in_a_warning() {
    let service = |name| json!({"Name": name, "Check": {"CheckID": "port", "TTL": "1h"}});
    let load = |local: &mut Local, names: &[&'static str]| {
        let services = names.iter().map(|name| spec(service(*name))).collect();
        local.load_files(services, Vec::new(), true, at(0)).unwrap();
    };
    let [mut requested, mut loaded, mut restarted, mut renamed] = [(); 4].map(|()| empty());
    requested.submit(registration(service("orders")), at(0)).unwrap();
    let (items, wall) = (requested.take_unsaved(), std::time::Duration::ZERO);
    let records = requested.records(items, at(0), wall).into_iter();
    requested.submit(registration(service("billing")), at(0)).unwrap();
    load(&mut loaded, &["orders", "billing"]);
    load(&mut restarted, &["billing"]);
    restarted.restore(records.map(|(item, it)| (item, it.unwrap())).collect(), at(0), wall);
    for mut local in [requested, loaded, restarted] {
        let text = notices(&mut local).concat();
        assert!(text.starts_with(
            r#"service "orders" has lost its check "port" to another check of service "billing""#
        ));
    }
    load(&mut renamed, &["orders"]);
    load(&mut renamed, &["billing"]);
    assert!(notices(&mut renamed).is_empty());
}

#[test]
fn only_the_first_output_of_a_check_is_synced_without_delay() {
    let mut world =
        World::new(json!({"name": "db", "check": {"id": "c", "ttl": "1h", "status": "passing"}}));
    world.sync();
    for (output, writes) in [("", 0), ("first", 1), ("", 0), ("second", 0)] {
        world.local.report("c", PASSING, output, at(0)).unwrap();
        assert_eq!(world.sync(), writes, "{output}");
    }
}

#[test]
fn of_two_checks_with_one_id_in_a_service_the_later_inherits_nothing() {
    let checks = [PASSING, CRITICAL].map(|it| json!({"CheckID": "c", "TTL": "1h", "Status": it}));
    let mut local = empty();
    local.submit(registration(json!({"Name": "web", "Checks": checks})), at(0)).unwrap();
    assert_eq!((notices(&mut local).len(), status(&local, "c")), (1, CRITICAL));
}

#[test]
fn a_failure_lasts_only_after_half_a_minute_and_three_probes_or_a_second_ttl() {
    for (check, seconds) in [
        (json!({"TCP": "a:1", "Interval": "1s"}), 30),
        (json!({"TCP": "a:1", "Interval": "1m"}), 120),
        (json!({"TTL": "5s"}), 30),
        (json!({"TTL": "2m"}), 120),
    ] {
        let (mut local, store, mut check) = (empty(), Store::default(), check);
        check["Status"] = PASSING.into();
        local
            .load_files(vec![spec(json!({"Name": "s", "Check": check}))], Vec::new(), true, at(0))
            .unwrap();
        let failures = Vec::from_iter((0..300).filter_map(|second| {
            for job in local.take_due(&store, at(second)) {
                local.finish(&job, Outcome::new(CRITICAL, String::new()), at(second));
            }
            local.failure("service:s", at(second))
        }));
        let first = failures.iter().position(|it| *it == Failure::Lasting);
        assert_eq!(first, Some(seconds), "{check}");
    }
}

/// Runs the checks from the second `from` to the second `to`, and returns the times of the runs of each. A check of the address
/// `hangs:1` never ends.
fn runs(local: &mut Local, from: u64, to: u64) -> Vec<Vec<u64>> {
    let mut times = BTreeMap::<_, Vec<_>>::new();
    while local.deadline() <= at(to) {
        let now = local.deadline().max(at(from));
        for job in local.take_due(&Store::default(), now) {
            times.entry(job.spec.definition.id.clone()).or_default().push(now.nanos_since(at(0)));
            if !matches!(job.spec.probe(), Some(Probe::Tcp("hangs:1"))) {
                local.finish(&job, Outcome::new(PASSING, String::new()), now);
            }
        }
    }
    times.into_values().collect()
}

fn thousand_services(status: &str, address: fn(usize) -> &'static str) -> Vec<ServiceSpec> {
    let check = |n| json!({"TCP": address(n), "Interval": "30s", "Status": status});
    (0..1_000).map(|n| spec(json!({"Name": format!("s{n}"), "Check": check(n)}))).collect()
}

/// The largest number of these times that fall into one tenth of `span`.
fn busiest_tenth(times: impl Iterator<Item = u64>, span: u64) -> usize {
    let mut counts = [0; 11];
    times.for_each(|time| counts[usize::try_from(time * 10 / span).unwrap()] += 1);
    counts.into_iter().max().unwrap()
}

#[test]
fn critical_checks_run_early_beside_a_target_that_hangs_and_then_spread_over_their_interval() {
    let mut local = empty();
    let services = thousand_services(CRITICAL, |n| if n % 10 == 0 { "hangs:1" } else { "a:2" });
    local.load_files(services, Vec::new(), true, at(0)).unwrap();
    let times = runs(&mut local, 0, 62);
    assert!(times.len() == 1_000 && times.iter().all(|it| it[0] <= 30 * SECOND));
    let ended = Vec::from_iter(times.iter().filter(|it| it.len() > 1));
    assert_eq!(ended.len(), 900);
    assert!(ended.iter().all(|it| it[0] <= SECOND));
    assert!(busiest_tenth(ended.iter().map(|it| it[0]), SECOND) < 150);
    assert!(ended.iter().all(|it| it[1] - it[0] <= 30 * SECOND && it[2] - it[1] == 30 * SECOND));
    assert!(busiest_tenth(ended.iter().map(|it| it[1] - it[0]), 30 * SECOND) < 150);
    assert_eq!(local.checks().filter(|it| it.status == CRITICAL).count(), 100);
}

#[test]
fn four_early_runs_ask_a_target_at_once_and_one_that_hangs_gives_way_after_a_second() {
    let (mut local, store) = (empty(), Store::default());
    let check = json!({"TCP": "a:1", "Interval": "10000h"});
    let services = (0..20).map(|n| spec(json!({"Name": format!("s{n}"), "Check": check})));
    local.load_files(services.collect(), Vec::new(), true, at(0)).unwrap();
    let first = local.take_due(&store, at(1));
    assert_eq!((first.len(), local.deadline()), (4, at(2)));
    local.finish(&first[0], Outcome::new(PASSING, String::new()), at(1));
    assert_eq!(local.take_due(&store, at(1)).len(), 1);
    assert_eq!(local.take_due(&store, at(2)).len(), 4);
    local.load_files(Vec::new(), Vec::new(), true, at(2)).unwrap();
    assert_eq!((local.take_due(&store, at(3)).len(), local.deadline()), (0, Instant::MAX));
}

#[test]
fn early_runs_do_not_flood_an_application_that_has_a_port_for_each_check() {
    let (mut local, store) = (empty(), Store::default());
    let service = |to: String| {
        spec(
            json!({"Name": to.replace(['.', ':'], "-"), "Check": {"TCP": to, "Interval": "10000h"}}),
        )
    };
    let places = (1..=100).map(|port| format!("192.0.2.1:{port}")).chain(["192.0.2.2:1".into()]);
    local.load_files(places.map(service).collect(), Vec::new(), true, at(0)).unwrap();
    let mut first = local.take_due(&store, at(1));
    assert_eq!((first.len(), local.deadline()), (32 + 1, at(2)));
    first.retain(|job| job.spec.definition.id.contains("192-0-2-1-"));
    local.finish(&first[0], Outcome::new(PASSING, String::new()), at(1));
    let later = [1, 2, 3, 4].map(|second| local.take_due(&store, at(second)).len());
    assert_eq!(later, [1, 32, 32, 3]);
}

#[test]
fn a_result_below_its_threshold_leaves_the_output_that_explains_the_status() {
    let (mut local, store) = (empty(), Store::default());
    let check = json!({"TCP": "a:1", "Interval": "1s", "SuccessBeforePassing": 2});
    local.submit(registration(json!({"Name": "web", "Check": check})), at(0)).unwrap();
    for (second, (result, shown)) in
        (1..).zip([(CRITICAL, CRITICAL), (PASSING, CRITICAL), (PASSING, PASSING)])
    {
        let job = local.take_due(&store, at(second)).remove(0);
        local.finish(&job, Outcome::new(result, result.to_owned()), at(second));
        let check = local.checks().next().unwrap();
        assert_eq!([&check.status, &check.output], [shown; 2]);
    }
}

#[test]
fn a_check_that_begins_or_stays_passing_is_not_run_early() {
    let mut local = empty();
    // The second definition changes the address, and each check inherits its status.
    let definitions = [thousand_services(PASSING, |_| "a:1"), thousand_services("", |_| "b:1")];
    for (start, services) in [0, 30].into_iter().zip(definitions) {
        local.load_files(services, Vec::new(), true, at(start)).unwrap();
        let times = runs(&mut local, start, start + 30);
        assert_eq!(times.iter().map(Vec::len).sum::<usize>(), 1_000);
        assert!(busiest_tenth(times.iter().map(|it| it[0] - start * SECOND), 30 * SECOND) < 150);
    }
}

#[test]
fn a_registration_runs_a_new_check_early_and_neither_it_nor_a_reload_reruns_an_unchanged_one() {
    let web = || json!({"Name": "web", "Check": {"TCP": "a:1", "Interval": "1h"}});
    for is_reload in [false, true] {
        let define = |local: &mut Local, second| {
            if is_reload {
                local.load_files(vec![spec(web())], Vec::new(), true, at(second)).unwrap();
            } else {
                local.submit(registration(web()), at(second)).unwrap();
            }
        };
        let mut local = empty();
        define(&mut local, 0);
        let job = local.take_due(&Store::default(), at(1)).remove(0);
        local.finish(&job, Outcome::new(CRITICAL, String::new()), at(1));
        let second_run = local.deadline();
        define(&mut local, 1);
        assert!(second_run > at(2) && local.deadline() == second_run);
    }
}
