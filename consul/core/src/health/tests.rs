//! A store, its recorder and their reports, in virtual time.

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;

use super::past::{BoundedPast, CHANGES_MIN, Onset, key_of};
use super::recorder::RESTORE_GRACE;
use super::*;
use crate::acl::tests::caller;
use crate::acl::{Authorizer, DefaultPolicy};
use crate::cache_sizes::CacheSizes;
use crate::entry::{self, Change, Check, Deregistration, Entry, Node, Registration};
use crate::headroom::NoMemory;
use crate::headroom::tests::nearly_full;
use crate::mutant::Planted;
use crate::store::history::Draw;
use crate::store::restore::Step;
use crate::store::{Snapshot, Store};

impl Default for Recorder {
    fn default() -> Self {
        Self::new(CacheSizes::FULL.past)
    }
}

/// A server whose wall clock shows the seconds since its start.
#[derive(Default)]
struct Server {
    store: Store,
    published: Store,
    recorder: Recorder,
    wall: u64,
    /// How far the cluster time is behind the wall clock.
    lost: u64,
    term: u64,
    is_behind: bool,
    was_cut_off: bool,
}

fn as_received(report: &impl serde::Serialize) -> Report {
    serde_json::from_slice(&crate::json::write(report, false)).unwrap()
}

impl Server {
    fn started() -> Self {
        let mut server = Self::default();
        server.publish();
        server
    }

    fn publish(&mut self) {
        let observations = self.store.take_observations();
        self.recorder.update(&Update {
            before: &self.published,
            after: &self.store,
            observations: observations.as_deref(),
            wall: self.wall,
            term: self.term,
            leads: false,
            is_current: !self.is_behind,
            was_current: !self.is_behind && !std::mem::take(&mut self.was_cut_off),
        });
        self.published = self.store.clone();
    }

    fn apply(&mut self, change: Change) {
        self.store.apply(self.store.index() + 1, &Entry { at: self.wall - self.lost, change });
    }

    fn commit(&mut self, second: u64, change: Change) {
        self.wall = second * SECOND;
        self.apply(change);
        self.publish();
    }

    fn restore(&mut self, second: u64, backup: &Store) {
        let (id, bytes) = (uuid::Uuid::max(), Snapshot::of(backup).encode());
        self.wall = second * SECOND;
        for step in [Step::Begin(id), Step::Chunk(id, 0, bytes.into()), Step::Commit(id, 1)] {
            self.store
                .restore(self.store.index() + 1, self.wall, step, Planted::default())
                .unwrap();
        }
        self.publish();
    }

    fn report_for(&mut self, question: &Question, caller: &Authorizer) -> Report {
        self.recorder.advance(self.wall, false);
        let clock: (_, fn(std::time::Duration) -> String) =
            (self.wall, |it| it.as_secs().to_string());
        let past = self.recorder.past(self.wall);
        as_received(&past.report(&self.store, (question, caller), "s1", clock))
    }

    fn report(&mut self, service: &str) -> Report {
        self.report_for(&question(service), Authorizer::open())
    }

    fn outages(&mut self, service: &str) -> Vec<String> {
        lines(&self.report(service))
    }
}

fn question(service: &str) -> Question {
    Question { service: service.into(), since: Some(3_600 * SECOND), ..Question::default() }
}

fn lines(report: &Report) -> Vec<String> {
    let line = |it: &Outage| {
        let [start, end] = [&it.start, &it.end].map(|it| it.as_deref().unwrap_or("?"));
        format!("{} {start}..{end} {}", it.node, it.why)
    };
    report.outages.iter().map(line).collect()
}

fn registration(node: &str, service: Option<&str>, check: Check) -> Change {
    Change::Register(Registration {
        node: Node { name: node.into(), address: "a".into(), ..Node::default() },
        skip_node_update: false,
        service: service.map(|it| entry::Service {
            id: it.into(),
            name: it.into(),
            ..Default::default()
        }),
        checks: vec![check],
    })
}

fn instance(node: &str, service: &str, status: &str, output: &str) -> Change {
    let (id, service_id) = (format!("service:{service}"), service.to_owned());
    let check =
        Check { id, service_id, status: status.into(), output: output.into(), ..Check::default() };
    registration(node, Some(service), check)
}

fn node_check(node: &str, id: &str, status: &str, notes: &str) -> Change {
    registration(
        node,
        None,
        Check { id: id.into(), status: status.into(), notes: notes.into(), ..Check::default() },
    )
}

fn removal(node: &str, service: Option<&str>, check: Option<&str>) -> Change {
    let [service_id, check_id] = [service, check].map(|it| it.map(str::to_owned));
    Change::Deregister(Deregistration { node: node.into(), service_id, check_id })
}

fn with_web(nodes: &[&str]) -> Server {
    let mut server = Server::started();
    for node in nodes {
        server.commit(1, instance(node, "web", "passing", ""));
    }
    server
}

#[test]
fn each_outage_has_its_times_and_its_causes() {
    let server = &mut with_web(&["Web1", "web2", "web3", "web4"]);
    server.commit(10, instance("web2", "web", "critical", "503 db pool exhausted\n"));
    server.commit(12, instance("web2", "web", "critical", "another output"));
    server.commit(16, instance("web2", "web", "passing", ""));
    server.commit(20, node_check("web3", "_node_maintenance", "critical", "kernel update"));
    server.commit(23, removal("web3", None, Some("_node_maintenance")));
    server.commit(30, node_check("Web1", "serfHealth", "critical", ""));
    server.commit(40, removal("WEB1", None, None));
    assert_eq!(
        server.outages("WEB"),
        [
            "web2 10..16 service:web critical: 503 db pool exhausted",
            "web3 20..23 maintenance: \"kernel update\"",
            "Web1 30..? host failed; see `consul why Web1`; then deregistered with its node",
        ]
    );
    let report = server.report("web");
    let instances = report.instances.iter().map(|it| (&*it.node, it.status, it.changes));
    let passing = |node, changes| (node, Health::Passing, changes);
    assert_eq!(
        Vec::from_iter(instances),
        [
            passing("web2", 3),
            passing("web3", 3),
            passing("web4", 1),
            ("Web1", Health::Deregistered, 3)
        ]
    );
    server.wall = 3_700 * SECOND;
    assert_eq!((server.outages("web").len(), server.report("web").instances.len()), (0, 3));
}

#[test]
fn a_warning_is_an_outage_only_for_those_who_want_passing_instances() {
    let server = &mut with_web(&["a"]);
    server.commit(5, instance("a", "web", "warning", "slow"));
    assert_eq!((server.outages("").len(), server.report("").services[0].healthy), (0, 1));
    let report =
        server.report_for(&Question { only_passing: true, ..question("") }, Authorizer::open());
    assert_eq!(
        (lines(&report), report.services[0].healthy),
        (vec!["a 5..? service:web warning: slow".into()], 0)
    );
    let dead = |it| count_instances(&server.store, Authorizer::open(), it).without_healthy_instance;
    assert_eq!([false, true].map(dead), [0, 1]);
}

#[test]
fn a_new_instance_has_an_outage_only_if_its_checks_take_long_to_pass() {
    let server = &mut Server::started();
    server.commit(1, instance("quick", "web", "critical", ""));
    server.commit(1, instance("slow", "web", "critical", ""));
    server.commit(2, instance("slow", "web", "critical", "refused"));
    server.commit(3, instance("quick", "web", "passing", ""));
    server.commit(99, instance("slow", "web", "passing", ""));
    server.commit(100, removal("quick", Some("web"), None));
    server.commit(101, instance("quick", "web", "passing", ""));
    assert_eq!(
        server.outages("web"),
        ["slow 1..99 service:web critical: refused", "quick 100..101 deregistered"]
    );
}

#[test]
fn services_come_worst_first_and_only_with_the_rights_to_them_and_their_nodes() {
    let server = &mut with_web(&["a", "secret"]);
    for (node, service, status) in
        [("a", "api", "passing"), ("a", "old", "passing"), ("a", "zoo", "critical")]
    {
        server.commit(2, instance(node, service, status, ""));
    }
    server.commit(3, instance("secret", "web", "critical", "down"));
    server.commit(4, removal("a", Some("old"), None));
    let names = |it: &Report| {
        Vec::from_iter(
            it.services.iter().map(|it| format!("{} {}/{}", it.name, it.healthy, it.instances)),
        )
    };
    assert_eq!(names(&server.report("")), ["zoo 0/1", "web 1/2", "old 0/0", "api 1/1"]);
    let rules = r#"service "web" { policy = "read" } node "a" { policy = "read" }"#;
    let reader = caller(&[rules], DefaultPolicy::Deny);
    for service in ["", "web"] {
        let report = server.report_for(&question(service), &reader);
        assert_eq!((names(&report), report.services[0].changes), (vec!["web 1/1".to_owned()], 1));
        assert!(!format!("{report:?}").contains("secret"));
    }
    assert!(server.report_for(&question("old"), &reader).services.is_empty());
    let counts = count_instances(&server.store, &reader, false);
    assert_eq!(
        (counts.readable, counts.without_healthy_instance),
        ([("web".into(), [1, 0, 1])].into(), 1)
    );
}

#[test]
fn a_server_dates_nothing_that_it_replays_or_gets_in_a_snapshot() {
    let server = &mut Server { is_behind: true, ..Server::default() };
    for status in ["critical", "passing", "critical"] {
        server.commit(1, instance("a", "web", status, "old"));
    }
    assert_eq!(server.outages("web"), ["a ?..? service:web critical: old"]);
    server.is_behind = false;
    server.commit(7, node_check("a", "disk", "passing", ""));
    server.commit(9, instance("a", "web", "passing", ""));
    assert_eq!(server.outages("web"), ["a ?..9 service:web critical: old"]);
    (server.store, server.wall) = (Snapshot::of(&server.store).store(99), 20 * SECOND);
    server.publish();
    let report = server.report("web");
    assert_eq!((report.outages.len(), &*report.known_since), (0, "20"));
    assert_eq!(report.known_since_reason, "when s1 caught up from a snapshot");
}

#[test]
fn times_are_right_after_a_lag_and_after_a_time_without_a_leader() {
    let server = &mut with_web(&["a"]);
    for (second, status) in [(10, "critical"), (15, "passing")] {
        server.wall = second * SECOND;
        server.apply(instance("a", "web", status, "x"));
    }
    (server.wall, server.was_cut_off) = (300 * SECOND, true);
    server.publish();
    (server.lost, server.term, server.was_cut_off) = (384 * SECOND, 1, true);
    server.commit(400, instance("a", "web", "critical", "y"));
    assert_eq!(
        server.outages("web"),
        ["a 10..15 service:web critical: x", "a 400..? service:web critical: y"]
    );
}

#[test]
fn a_restore_invents_no_outage_but_shows_what_it_has_lost_for_good() {
    let server = &mut with_web(&["cured", "failing", "steady"]);
    server.commit(2, instance("cured", "web", "critical", "long ago"));
    let backup = server.store.clone();
    server.commit(3, instance("cured", "web", "passing", ""));
    server.commit(4, instance("failing", "web", "critical", "now"));
    server.commit(5, instance("agent", "web", "passing", ""));
    server.commit(5, instance("external", "web", "passing", ""));
    let before = server.outages("web");
    server.restore(10, &backup);
    assert_eq!(server.outages("web"), before);
    for (node, status, output) in
        [("cured", "passing", ""), ("failing", "critical", "now"), ("agent", "passing", "")]
    {
        server.commit(11, instance(node, "web", status, output));
    }
    server.wall += RESTORE_GRACE;
    let lost = "external 10..? a backup was restored: deregistered with its node".to_owned();
    assert_eq!(server.outages("web"), [before, vec![lost]].concat());
}

#[test]
fn a_half_corrected_instance_has_no_outage_after_a_restore() {
    let server = &mut with_web(&["a", "retired"]);
    server.commit(2, instance("a", "web", "critical", "x"));
    for node in ["a", "retired"] {
        server.commit(2, node_check(node, "serfHealth", "critical", ""));
    }
    let backup = server.store.clone();
    let repair = |server: &mut Server, second| {
        for node in ["a", "retired"] {
            server.commit(second, node_check(node, "serfHealth", "passing", ""));
        }
        server.commit(second, instance("a", "web", "passing", ""));
        server.commit(second, removal("retired", Some("web"), None));
    };
    repair(server, 3);
    let before = server.outages("web");
    server.restore(10, &backup);
    assert_eq!(server.report("web").restored_at.as_deref(), Some("10"));
    repair(server, 11);
    server.commit(12, instance("a", "web", "critical", "real"));
    server.wall += RESTORE_GRACE;
    assert_eq!(
        server.outages("web"),
        [before, vec!["a 12..? service:web critical: real".into()]].concat()
    );
}

#[test]
fn a_flapping_check_displaces_only_its_own_past() {
    let server = &mut with_web(&["a"]);
    let seen = |server: &mut Server, node: &str, status: &str, at: u64| {
        server.apply(instance(node, "web", status, &"x".repeat(4_096)));
        crate::store::Observation { at, ..server.store.take_observations().unwrap().remove(0) }
    };
    let (mut kept, limit) = (BoundedPast::default(), 20_000);
    for (node, count) in [("quiet", CHANGES_MIN as u64), ("flapping", 1_000)] {
        for at in 0..count {
            kept.record(
                seen(server, node, if at % 2 == 0 { "critical" } else { "passing" }, at),
                Onset::Transition,
            );
            kept.shrink_to(limit);
        }
    }
    let record =
        |kept: &BoundedPast, node| kept.past.records.get(&key_of("web", node, "web")).cloned();
    let [quiet, flapping] = ["quiet", "flapping"].map(|it| record(&kept, it).unwrap());
    assert_eq!((quiet.changes.len(), quiet.is_trimmed), (CHANGES_MIN, false));
    assert!(flapping.is_trimmed && flapping.last_at() == 999 && kept.bytes <= limit);
    // Other instances take the place of those that have not changed for the longest time.
    for at in 1_000..1_100 {
        kept.record(seen(server, &format!("job{at}"), "critical", at), Onset::Registration);
        kept.shrink_to(limit);
    }
    assert!(
        record(&kept, "quiet").is_none() && kept.past.known_since > 1_000 && kept.bytes <= limit
    );
    let clock: (_, fn(_) -> _) = (2_000, |_| String::new());
    let report = as_received(&kept.past.report(
        &server.store,
        (&question("web"), Authorizer::open()),
        "s1",
        clock,
    ));
    assert_eq!(report.outages.iter().filter(|it| it.end.is_none()).count(), 100);
}

#[test]
fn the_last_change_of_each_instance_is_its_present_health() {
    let mut draw = Draw(7);
    for _ in 0..40 {
        let server = &mut Server::started();
        for _ in 0..200 {
            server.wall += SECOND;
            server.apply(draw.change(&server.store));
            if draw.below(3) == 0 {
                continue;
            }
            server.publish();
            let key =
                |it: &crate::store::ServiceRow| key_of(&it.service.name, &it.node, &it.service.id);
            let present = BTreeMap::from_iter(
                server.store.health_of_instances().map(|(row, it)| (key(row), it)),
            );
            let past = server.recorder.past(0);
            let records = past.records.iter();
            let last = records
                .map(|(key, it)| ((**key).clone(), it.changes.back().unwrap().condition.health));
            assert_eq!(
                BTreeMap::from_iter(last.filter(|it| it.1 != Health::Deregistered)),
                present
            );
        }
    }
}

#[test]
fn a_server_with_little_memory_keeps_fewer_changes() {
    let mut server = Server { recorder: Recorder::new(8 << 10), ..Server::default() };
    server.publish();
    for second in 0..100 {
        let status = if second % 2 == 0 { "passing" } else { "critical" };
        server.commit(second, instance("a", "web", status, &"x".repeat(200)));
    }
    let report = server.report("web");
    assert!((8..40).contains(&report.outages.len()), "{}", report.outages.len());
    assert!(report.services[0].incomplete_until.is_some());
}

#[test]
fn a_report_of_many_outages_is_refused_while_it_is_written() {
    // The long name makes each outage large.
    let node = "n".repeat(20_000);
    let mut server = Server::started();
    let changes = ["critical", "passing"].map(|status| {
        server.apply(instance(&node, "web", status, ""));
        server.store.take_observations().unwrap().remove(0)
    });
    let mut kept = BoundedPast::default();
    for seen in changes.iter().cycle().take(120) {
        kept.record(seen.clone(), Onset::Transition);
    }
    let question = question("web");
    let clock: (_, fn(_) -> _) = (0, |_| String::new());
    let report = kept.past.report(&server.store, (&question, Authorizer::open()), "s1", clock);
    assert_eq!(crate::json::write_within(&report, false, nearly_full()), Err(NoMemory));
    assert_eq!(as_received(&report).outages.len(), 60);
}
