//! The oracle on handwritten fact streams. Times are in seconds.

use uwasa_sim_scenario::{LookupKind, Measure, Nanos, NodeIndex, Spec};

use super::Availability;
use crate::fact::{
    Call, CallKind, CallResult, Health, HostState, LockLoss, LockStep, Lookup, Moment, ServerFact,
    SessionEnd,
};
use crate::results::metrics::impact::{HolderStop, Impact, SessionCause};

const SECOND: Nanos = 1_000_000_000;
/// Hosts 1 and 2 are in zone a, 3 and 4 in zone b. The service runs on 2 and 4. The first fault is at 20 s.
const SCENARIO: &str = r#"
title = "t"
nodes = 5
servers = 1
duration = "100s"
regions = [{ name = "a", nodes = ["host1..host3"] }, { name = "b", nodes = ["host4..host5"] }]
service = [{ name = "web", on = ["host3", "host5"] }]
work = [
  { at = "0s", lock = "l", clients = 2, from = ["host2", "host4"] },
  { at = "0s", put = "k", clients = 2, from = ["host2", "host4"] },
  { at = "0s", dns = "web", from = "host2" },
]
fault = [{ at = "20s", for = "60s", partition = "a" }]
"#;

type Story = Vec<(u64, NodeIndex, ServerFact)>;

/// All hosts are up and all instances healthy at first. The zones are separated from 20 s to 80 s.
fn impact(story: Story) -> Impact {
    let spec = Spec::of(SCENARIO);
    let mut oracle = Availability::new(spec.root(), spec.root().servers().expect("servers"));
    let up = (0..5).map(|host| (0, host, ServerFact::Host(HostState::Up)));
    let healthy = [2, 4].map(|host| (0, host, instance(Health::Passing)));
    for (at, node, fact) in up.chain(healthy).chain(story) {
        let reaches = |one, other| !(20..80).contains(&at) || (one < 3) == (other < 3);
        oracle.observe(Moment { at: at * SECOND, node }, &fact, &reaches);
    }
    oracle.finish(100 * SECOND).impact
}

/// Whole seconds, and whether they are a lower bound.
fn read(impact: &Impact, measure: Measure, zone: &str) -> (u64, bool) {
    let reading = impact.reading(measure, Some(zone), None);
    (reading.value / 1_000_000, reading.unresolved)
}

fn write(
    host: NodeIndex,
    (began, at): (u64, u64),
    result: CallResult,
) -> (u64, NodeIndex, ServerFact) {
    let call = Call { client: host, key: 1, kind: CallKind::Write, began: began * SECOND, result };
    (at, host, ServerFact::Call(call))
}

const fn instance(health: Health) -> ServerFact {
    ServerFact::Instance { service: 0, health }
}

fn dns(at: u64, answer: Option<&[NodeIndex]>) -> (u64, NodeIndex, ServerFact) {
    let lookup = Lookup {
        client: 4,
        service: 0,
        kind: LookupKind::Dns,
        began: at * SECOND,
        result: answer.map_or(CallResult::Timeout, |_| CallResult::Ok),
        instances: answer.unwrap_or_default().to_vec(),
        cached: false,
    };
    (at, 1, ServerFact::Lookup(lookup))
}

const fn lock(client: u32, step: LockStep) -> ServerFact {
    ServerFact::Lock { client, key: 0, step }
}

#[test]
fn writes_in_another_zone_do_not_end_an_outage() {
    let found = impact(vec![
        write(1, (5, 5), CallResult::Ok),
        write(3, (5, 5), CallResult::Ok),
        write(1, (20, 21), CallResult::Timeout),
        write(3, (20, 22), CallResult::Ok),
        write(1, (60, 61), CallResult::Error("No cluster leader".into())),
        write(1, (81, 81), CallResult::Ok),
    ]);
    assert_eq!(read(&found, Measure::WritesUnavailable, "a"), (61, false));
    assert_eq!(read(&found, Measure::WritesUnavailable, "b"), (2, false), "a slow write counts");
    assert_eq!((found.outages[0].host, found.outages[0].error.as_str()), (1, "timeout"));
    assert!(!found.zones[1].measures.contains(&Measure::DnsDead), "b has no DNS client");
}

#[test]
fn bootstrap_is_no_outage_unless_a_fault_prolongs_it_or_it_never_ends() {
    let waits = |until, result| {
        let story = vec![write(1, (0, 1), CallResult::Timeout), write(1, (until, until), result)];
        read(&impact(story), Measure::WritesUnavailable, "a")
    };
    assert_eq!(waits(3, CallResult::Ok), (0, false));
    assert_eq!(waits(50, CallResult::Ok), (30, false));
    assert_eq!(waits(100, CallResult::Interrupted), (100, true));
}

#[test]
fn a_write_that_is_under_way_at_the_end_is_no_endless_outage() {
    let ends_with = |last: &[((u64, u64), CallResult)]| {
        let calls = [((5, 5), CallResult::Ok)].into_iter().chain(last.iter().cloned());
        let story = calls.map(|(times, result)| write(1, times, result)).collect();
        read(&impact(story), Measure::WritesUnavailable, "a")
    };
    let pending = |since| ((since, 100), CallResult::Interrupted);
    assert_eq!(ends_with(&[pending(96)]), (4, false));
    assert_eq!(ends_with(&[((40, 60), CallResult::Ok), pending(75)]), (25, false), "a slow line");
    assert_eq!(ends_with(&[pending(60)]), (40, true), "no write has taken nearly so long");
    assert_eq!(ends_with(&[((94, 96), CallResult::Timeout), pending(96)]), (6, true));
}

#[test]
fn a_figure_without_a_result_has_no_sample() {
    let refused = || CallResult::Error("No cluster leader".into());
    let found =
        impact(vec![write(1, (1, 1), refused()), dns(2, None), write(1, (3, 3), refused())]);
    let sample = |measure, zone| found.reading(measure, Some(zone), None).sample(measure).value();
    assert_eq!(sample(Measure::RequestsFailed, "a"), Some(1.0), "the startup never ended");
    for measure in [Measure::WriteLatency, Measure::DnsDead, Measure::LocksLost] {
        assert_eq!(sample(measure, "a"), None, "{measure:?}");
    }
    for measure in [Measure::WritesUnavailable, Measure::ClientsAffected, Measure::RequestsFailed] {
        assert_eq!(sample(measure, "b"), None, "{measure:?}: the clients in b sent nothing");
    }
}

#[test]
fn a_client_does_not_wait_while_its_own_host_is_paused() {
    let found = impact(vec![
        write(1, (5, 5), CallResult::Ok),
        write(1, (20, 22), CallResult::Timeout),
        (22, 1, ServerFact::Host(HostState::Paused)),
        (60, 1, ServerFact::Host(HostState::Up)),
        write(1, (22, 60), CallResult::Ok),
        write(1, (100, 100), CallResult::Interrupted),
    ]);
    assert_eq!(read(&found, Measure::WritesUnavailable, "a"), (2, false));
}

#[test]
fn overlapping_waits_are_one_outage_that_names_the_longest() {
    let mut story: Story = [1, 2].map(|host| write(host, (5, 5), CallResult::Ok)).into();
    story.extend([write(1, (20, 30), CallResult::Ok), write(2, (25, 45), CallResult::Ok)]);
    let [outage] = &impact(story).outages[..] else { panic!("one outage") };
    let times = [outage.from, outage.until, outage.longest].map(|it| it / 1_000_000);
    assert_eq!((times, outage.clients, outage.host), ([20, 45, 20], 2, 2));
}

#[test]
fn answers_are_judged_by_what_the_client_can_reach() {
    let found = impact(vec![
        dns(1, Some(&[])),
        dns(3, Some(&[2, 4])),
        (5, 2, instance(Health::Critical)),
        dns(6, Some(&[2, 4])),
        dns(13, Some(&[4])),
        (14, 2, instance(Health::Passing)),
        dns(15, Some(&[4])),
        dns(18, Some(&[2, 4])),
        dns(21, Some(&[2, 4])),
        dns(30, Some(&[2])),
        dns(79, Some(&[2])),
        dns(90, None),
        dns(95, None),
    ]);
    let all = Measure::of_lookups(true).map(|measure| read(&found, measure, "a"));
    assert_eq!(all, [(7, false), (9, false), (3, false), (5, true)]);
    assert_eq!(found.outages[0].instance, Some(2));
    assert_eq!(found.reading(Measure::DnsDead, None, Some("other")).value, 0);
}

#[test]
fn a_failed_lookup_does_not_split_a_period_of_wrong_answers() {
    let mut story = vec![dns(3, Some(&[2, 4])), (5, 4, instance(Health::Critical))];
    story.extend([dns(6, Some(&[2, 4])), dns(8, None), (9, 2, instance(Health::Critical))]);
    story.extend([dns(10, Some(&[2])), dns(12, None), dns(14, None), dns(16, Some(&[]))]);
    let found = impact(story);
    assert_eq!(read(&found, Measure::DnsDead, "a"), (6, false));
    assert_eq!((found.outages[0].instance, found.outages[0].last_instance), (Some(4), Some(2)));
}

#[test]
fn instances_that_die_in_turn_each_have_their_own_period() {
    let mut story = vec![dns(3, Some(&[2, 4])), (5, 4, instance(Health::Critical))];
    story.extend([
        dns(6, Some(&[2, 4])),
        (7, 2, instance(Health::Critical)),
        dns(8, Some(&[2, 4])),
    ]);
    story.extend([dns(11, Some(&[2])), dns(15, Some(&[]))]);
    let found = impact(story);
    assert_eq!(read(&found, Measure::DnsDead, "a"), (9, false));
    let periods = found.outages[0].by_instance().map(|it| (it.instance, it.from, it.longest));
    assert_eq!(
        Vec::from_iter(periods),
        [(Some(4), 6_000_000, 5_000_000), (Some(2), 8_000_000, 7_000_000)]
    );
}

#[test]
fn the_instances_of_an_agent_that_left_are_not_withheld() {
    let withheld = |health| {
        let found = impact(vec![
            dns(3, Some(&[2, 4])),
            (5, 2, ServerFact::Host(HostState::Down)),
            (5, 0, ServerFact::Listed { service: 0, host: 2, health }),
            dns(6, Some(&[4])),
            dns(16, Some(&[4])),
        ]);
        read(&found, Measure::DnsWithheld, "a")
    };
    assert_eq!(withheld(None), (0, false));
    assert_eq!(withheld(Some(Health::Critical)), (10, true));
}

#[test]
fn a_lost_lock_has_both_causes_and_its_next_holder() {
    let cause = SessionEnd::CheckCritical("serfHealth".into());
    let found = impact(vec![
        (2, 1, lock(0, LockStep::Acquired)),
        (20, 1, lock(0, LockStep::Lost(LockLoss::HostOff))),
        (26, 0, ServerFact::SessionEnded { client: 0, key: 0, held: true, cause }),
        (26, 0, ServerFact::LockHolder { key: 0, client: None }),
        (41, 3, lock(1, LockStep::Acquired)),
        (50, 3, lock(1, LockStep::Released)),
        (50, 0, ServerFact::LockHolder { key: 0, client: None }),
    ]);
    let [lost] = &found.locks_lost[..] else { panic!("{found:?}") };
    assert_eq!(lost.stopped, Some((20_000_000, HolderStop::HostOff)));
    let ended = (26_000_000, SessionCause::CheckCritical("serfHealth".into()));
    assert_eq!((&lost.session_ended, lost.next), (&Some(ended), Some((41_000_000, 3))));
    assert_eq!(read(&found, Measure::LockHandover, "a"), (21, false));
    assert_eq!(found.reading(Measure::LocksLost, Some("b"), None).value, 0, "a release is no loss");
}

#[test]
fn a_lock_is_lost_even_if_its_holder_never_notices() {
    let found = impact(vec![
        (2, 1, lock(0, LockStep::Acquired)),
        (30, 0, ServerFact::LockHolder { key: 0, client: None }),
        (35, 1, lock(0, LockStep::Released)),
    ]);
    assert_eq!(found.locks_lost[0].stopped, Some((35_000_000, HolderStop::Finished)));
    assert_eq!(read(&found, Measure::LockHandover, "a"), (70, true));
}
