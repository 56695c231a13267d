//! Each trouble and each healthy look-alike, planted in a survey of three servers and three clients.

use uwasa_core::trace::MemberStatus::{Alive, Failed, Left};
use uwasa_core::why::Diagnosis;

use super::*;
use crate::doctor::{
    Certificate, CertificateKind, Code, Divergence, FailedDial, Failure, Member, Path,
    RefusalCause, Report, Resource, ServerFacts, Trial,
};

const SERVERS: [&str; 3] = ["s1", "s2", "s3"];
const NOW: u64 = 1_800_000_000;
const DAY: u64 = 24 * 3_600;
const WORKS: Path = Path { large: true, stream: true, small: false, relayed: false };
const DEAD: Path = Path { large: false, stream: false, ..WORKS };

fn strings(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// `c1` is asked. Each client uses the server with its number.
fn healthy() -> Survey {
    let mut survey = Survey { asked: "c1".to_owned(), has_tried_leader: true, ..Survey::default() };
    for (number, name) in (1..).zip(SERVERS.into_iter().chain(["c1", "c2", "c3"])) {
        let (is_server, addr) = (name.starts_with('s'), ([10, 0, 0, number], 8301).into());
        let (node_id, release) = (number.to_string(), Some("0.2.0".to_owned()));
        survey
            .members
            .insert(name.into(), Member { addr, status: Alive, is_server, node_id, release });
        let mut report = Report { time: NOW * 1_000, has_leader: true, ..Report::default() };
        report.reaches = strings(&SERVERS);
        report.reaches.retain(|it| is_server != (it[1..] == name[1..]));
        if is_server {
            let (leader, voters) = (Some("s1".to_owned()), strings(&SERVERS));
            let facts = ServerFacts { cluster: Some(7), leader, voters, ..ServerFacts::default() };
            report.server = Some(facts);
            report.host.settings.insert("raft_multiplier".into(), "5".into());
        }
        survey.reports.insert(name.into(), report);
        survey.paths.extend((name != "c1").then(|| (name.into(), WORKS)));
    }
    survey
}

impl Survey {
    fn report(&mut self, name: &str) -> &mut Report {
        self.reports.get_mut(name).unwrap()
    }

    fn server(&mut self, name: &str) -> &mut ServerFacts {
        self.report(name).server.as_mut().unwrap()
    }

    fn member(&mut self, name: &str) -> &mut Member {
        self.members.get_mut(name).unwrap()
    }

    fn path(&mut self, name: &str, path: Path) {
        self.paths.insert(name.into(), path);
    }

    fn cut(&mut self, from: &[&str], to: &str, is_handshake: bool) {
        for name in from {
            let (server, why) = (to.to_owned(), "timeout".to_owned());
            let is_foreign = to.contains('.');
            let report = self.report(name);
            report.reaches.retain(|it| it != to);
            report.dials.push(FailedDial { server, is_foreign, port: 8300, is_handshake, why });
        }
    }

    /// The process ends, and gossip has not noticed yet.
    fn kill(&mut self, name: &str) {
        self.reports.remove(name);
        self.path(name, DEAD);
        self.reports.values_mut().for_each(|report| report.reaches.retain(|it| it != name));
    }

    fn fail(&mut self, name: &str) {
        self.kill(name);
        self.member(name).status = Failed;
        self.report("c1").host.causes.push((name.into(), Diagnosis::ProcessDown));
    }

    fn lose_leader(&mut self) {
        for report in self.reports.values_mut() {
            report.has_leader = false;
            report.server.iter_mut().for_each(|server| server.leader = None);
        }
    }

    fn certify(&mut self, name: &str, kind: CertificateKind, expires: u64) {
        self.report(name).host.certificates.push(Certificate { kind, expires, lifetime: None });
    }

    fn certify_for_days(&mut self, lifetime: u64, left: u64) {
        self.certify("s2", CertificateKind::Own, NOW + left * DAY - 1);
        self.report("s2").host.certificates[0].lifetime = Some(lifetime * DAY);
    }

    fn fail_trial(&mut self, name: &str, trial: Trial) {
        self.report(name).failures.push(Failure { trial, error: "it broke".to_owned() });
    }

    fn lose_clients(&mut self, recently: usize) {
        ["c2", "c3"].into_iter().for_each(|name| self.fail(name));
        self.server("s1").lost_clients = recently;
    }

    /// The server is no voter any more.
    fn remove(&mut self, name: &str) {
        self.server("s1").voters.retain(|it| it != name);
    }
}

/// What is planted, the findings as `CODE NODES` with `!` for a critical one, and a part of their messages.
type Case = (fn(&mut Survey), &'static str, &'static str);

const TROUBLES: &[Case] = &[
    (
        |it| {
            it.fail("s1");
            it.fail("s2");
            it.lose_leader();
        },
        "!no_leader ; member_failed s1,s2",
        "Missing of the 3 voters: s1, s2. Its process is down.",
    ),
    (
        |it| {
            it.fail("s3");
            it.cut(&["s1"], "s2", false);
            it.cut(&["s2"], "s1", false);
            it.lose_leader();
        },
        "!no_leader ; member_failed s3; server_port_blocked s1,s2",
        "No two voters are connected.",
    ),
    (
        |it| {
            it.lose_leader();
            it.server("s2").waits = Some("bootstrap_expect is 5".into());
        },
        "!no_leader ",
        "On s2: bootstrap_expect is 5.",
    ),
    (
        |it| {
            it.members.retain(|name, _| name == "c1");
            it.lose_leader();
            it.join_error = Some("no route to 10.0.0.11".into());
        },
        "!not_joined c1",
        "10.0.0.11",
    ),
    (|it| it.server("s3").cluster = Some(8), "!two_clusters s1,s2,s3", "s1, s2; another has s3"),
    (
        |it| {
            it.reports.remove("s3");
            it.server("s1").strangers = strings(&["s3"]);
        },
        "!two_clusters s1,s2,s3",
        "another has s3",
    ),
    (
        |it| it.server("s1").divergence = Divergence { index: 42, servers: strings(&["s2"]) },
        "!server_diverged s2",
        "index 42",
    ),
    (
        |it| {
            it.kill("s3");
            it.members.remove("s3");
        },
        "member_failed s3",
        "voter",
    ),
    (
        |it| {
            it.fail("s3");
            let causes = [Diagnosis::ProcessPaused, Diagnosis::Unreachable, Diagnosis::Unreachable];
            it.report("c1").host.causes = causes.map(|cause| ("s3".into(), cause)).into();
        },
        "member_failed s3",
        "does not answer in time",
    ),
    (
        |it| it.fail_trial("s1", Trial::Commit),
        "!writes_fail ",
        "s1 cannot commit a write: it broke.",
    ),
    (
        |it| {
            it.has_tried_leader = false;
            it.report("c2").time += 60_000;
        },
        "writes_unproven ; clock_skew c2",
        "No leader has reported",
    ),
    (
        |it| {
            it.fail_trial("s1", Trial::Commit);
            it.report("s1").host.fsync = Some(6_000);
        },
        "!writes_fail s1",
        "An fsync takes seconds on s1.",
    ),
    (
        |it| {
            it.fail_trial("c2", Trial::LookupAsDns);
            it.cut(&["c2"], "s1", false);
        },
        "lookup_fails c2; server_port_blocked c2,s1",
        "dns token: it broke.",
    ),
    (|it| it.fail_trial("c2", Trial::Lookup), "lookup_fails c2", "default token: it broke."),
    (
        |it| it.fail_trial("s2", Trial::Ask("dc2".into())),
        "datacenter_unreachable s2",
        "dc2 fail: it broke.",
    ),
    (
        |it| {
            it.fail_trial("c2", Trial::Lookup);
            it.cut(&["c2"], "s2", true);
            it.report("c2").has_leader = false;
            it.fail_trial("s2", Trial::Ask("dc2".into()));
            it.cut(&["s2"], "far.dc2", false);
        },
        "server_port_blocked far.dc2; tls_refused c2",
        "timeout",
    ),
    (
        |it| {
            it.lose_leader();
            ["c1", "c2"].into_iter().for_each(|name| it.fail_trial(name, Trial::Lookup));
            it.report("c1").refuses_cluster = true;
        },
        "!no_leader ; lookup_fails c1",
        "it broke",
    ),
    (
        |it| {
            it.remove("s3");
            it.server("s2").expects = 3;
        },
        "too_few_voters ",
        "2 of the 3 voters",
    ),
    (|it| it.lose_clients(3), "clients_lost ", "3 of 4 clients"),
    (
        |it| {
            it.asked = "s1".to_owned();
            it.lose_clients(2);
            it.kill("c1");
        },
        "clients_lost ",
        "3 of 3 clients",
    ),
    (|it| it.certify_for_days(3, 1), "certificate_expires s2", "expires on"),
    (|it| it.certify_for_days(40, 10), "certificate_expires s2", "expires on"),
    (|it| it.cut(&["s1", "s2", "c3"], "s3", false), "server_port_blocked s3", "8300 fail: timeout"),
    (|it| it.cut(&["c2"], "s2", false), "server_port_blocked c2", "from c2 to s2"),
    (|it| it.cut(&["s2"], "s3", false), "server_port_blocked s2,s3", "from s2 to s3"),
    (|it| it.cut(&SERVERS, "far.dc2", false), "server_port_blocked far.dc2", "8300"),
    (|it| it.cut(&["c2"], "s2", true), "tls_refused c2", "Handshakes"),
    (|it| it.path("c2", Path { stream: true, ..DEAD }), "gossip_blocked c2", "UDP fails"),
    (|it| it.path("c2", Path { large: true, ..DEAD }), "gossip_blocked c2", "TCP fails"),
    (
        |it| it.path("c2", Path { large: false, stream: true, small: true, relayed: true }),
        "gossip_blocked c2",
        "large UDP",
    ),
    (|it| it.path("c2", Path { relayed: true, ..DEAD }), "gossip_blocked c1,c2", "UDP and TCP"),
    (|it| it.paths.values_mut().for_each(|it| it.large = false), "gossip_blocked c1", "UDP fails"),
    (|it| it.paths.values_mut().for_each(|it| *it = DEAD), "gossip_blocked c1", "UDP and TCP"),
    (
        |it| it.certify("s2", CertificateKind::Authority, NOW + 29 * DAY),
        "certificate_expires s2",
        "expires on 2027-02-13",
    ),
    (|it| it.certify("s2", CertificateKind::Own, NOW), "!certificate_expires s2", "has expired"),
    (|it| it.certify("c2", CertificateKind::Own, NOW), "certificate_expires c2", "has expired"),
    (
        |it| it.certify("c2", CertificateKind::Issued(4 * DAY), NOW + DAY - 1),
        "certificate_expires c2",
        "auto_encrypt",
    ),
    (|it| _ = it.report("c3").refused.insert(RefusalCause::Acl, 2), "sync_refused c3", "ACL"),
    (|it| it.member("c3").node_id = "5".into(), "duplicate_node_id c2,c3", "5:8301, 10.0.0.6"),
    (
        |it| {
            it.server("s1").lagging.push(("s2".into(), 300));
            it.report("s2").host.fsync = Some(2_500);
        },
        "server_slow s2",
        "300 log entries. Its latest fsync has taken 2500 ms",
    ),
    (|it| it.report("c2").host.note_usage(Resource::Disk, 9, 10), "resource_low c2", "disk"),
    (|it| it.report("c1").time -= 30_000, "clock_skew c1", "30 s behind"),
    (
        |it| {
            it.reports.retain(|name, _| name == "s1" || name == "c1");
            it.report("c1").time += 60_000;
        },
        "clock_skew c1",
        "60 s ahead",
    ),
    (
        |it| _ = it.report("s3").host.settings.insert("raft_multiplier".into(), "1".into()),
        "settings_differ s3",
        "raft_multiplier is 1, not 5",
    ),
];

const LOOK_ALIKES: &[fn(&mut Survey)] = &[
    |_| {},
    |it| it.fail("c2"),
    |it| it.lose_clients(2),
    |it| it.server("s2").lost_clients = 9,
    |it| {
        it.fail("s3");
        it.remove("s3");
    },
    |it| {
        it.remove("s3");
        it.server("s3").expects = 5;
    },
    |it| it.report("c2").is_trying = true,
    |it| it.certify_for_days(3, 2),
    |it| it.certify_for_days(40, 11),
    |it| it.certify_for_days(400, 31),
    |it| {
        it.kill("s3");
        it.member("s3").status = Left;
    },
    |it| {
        it.kill("s3");
        it.cut(&["s1", "s2"], "s3", false);
    },
    |it| {
        it.cut(&["s1", "s2"], "s3", false);
        it.report("s3").is_starting = true;
    },
    |it| {
        it.reports.retain(|name, _| name == "c1");
        it.member("s1").release = None;
        it.has_tried_leader = false;
    },
    |it| it.report("s3").server = Some(ServerFacts::default()),
    |it| it.server("s3").divergence = Divergence { index: 42, servers: strings(&["s3"]) },
    |it| it.certify("s2", CertificateKind::Own, NOW + 30 * DAY),
    |it| it.certify("c2", CertificateKind::Issued(4 * DAY), NOW + DAY),
    |it| *it.member("c3") = it.member("c2").clone(),
    |it| it.members.values_mut().for_each(|member| member.node_id.clear()),
    |it| it.report("c2").host.note_usage(Resource::Files, 89, 100),
    |it| it.report("c2").time += 29_000,
];

fn judge_planted(plant: fn(&mut Survey)) -> Assessment {
    let mut survey = healthy();
    plant(&mut survey);
    judge(&survey)
}

#[test]
fn each_trouble_is_named_with_its_culprits() {
    for (plant, expected, says) in TROUBLES {
        let found = judge_planted(*plant).findings;
        let line = |it: &Finding| {
            let mark = if it.severity == Severity::Critical { "!" } else { "" };
            format!("{mark}{} {}", it.code.as_str(), it.nodes.join(","))
        };
        assert_eq!(Vec::from_iter(found.iter().map(line)).join("; "), *expected);
        let messages = Vec::from_iter(found.iter().map(|it| &*it.message)).join(" ");
        assert!(messages.contains(says), "{messages}");
    }
    for (code, name) in Code::ALL {
        assert_eq!((serde_json::json!(code), code.as_str()), (name.into(), name));
        assert!(TROUBLES.iter().any(|(_, expected, _)| expected.contains(name)), "{name}");
    }
}

#[test]
fn healthy_look_alikes_stay_green() {
    for (number, plant) in LOOK_ALIKES.iter().enumerate() {
        let Assessment { status, findings, .. } = judge_planted(*plant);
        assert_eq!((status, findings), (Severity::Ok, Vec::new()), "look-alike {number}");
    }
}

#[test]
fn an_agent_that_reaches_no_server_advises_no_recovery() {
    let advises = |plant| judge_planted(plant).findings[0].remedy.contains("recover");
    assert!(advises(Survey::lose_leader));
    assert!(!advises(|it| {
        it.lose_leader();
        it.report("c1").reaches = strings(&["far.dc2"]);
    }));
}

#[test]
fn the_summary_counts_live_members_without_a_report_as_unexamined() {
    let Assessment { unexamined, summary, .. } = judge_planted(|it| {
        it.fail("c2");
        it.reports.remove("c3");
        it.member("c3").release = None;
        it.report("s3").is_trying = true;
    });
    assert_eq!(unexamined, ["c3", "s3"]);
    assert_eq!((summary.servers, summary.clients, summary.failed_clients), (3, 3, 1));
    assert_eq!(
        (summary.leader.unwrap(), summary.live, summary.releases["0.2.0"]),
        ("s1".into(), 5, 4)
    );
}

#[test]
fn a_failed_server_counts_only_while_it_is_a_voter() {
    assert_eq!(judge_planted(|it| it.fail("s3")).summary.servers, 3);
    let removed = judge_planted(|it| {
        it.fail("s3");
        it.server("s1").voters.pop();
    });
    assert_eq!(removed.summary.servers, 2);
}

#[test]
fn a_report_of_many_troubles_is_cut_to_fit_a_response() {
    let (mut survey, name) = (healthy(), "a-rather-long-host-name.eu-west-1.example.com");
    (0..50).for_each(|_| survey.cut(&["s1"], name, true));
    survey.server("s1").waits = Some("é".repeat(600));
    (0..50).for_each(|_| survey.fail_trial("s1", Trial::Ask(name.into())));
    let cut = Report::decode(&survey.report("s1").clone().encode(name)).unwrap();
    assert_eq!((&*cut.dials[0].server, cut.server.unwrap().voters), (name, strings(&SERVERS)));
    let client = survey.report("c1").clone();
    assert_eq!(Report::decode(&client.clone().encode("c1")), Some(client));
}

#[test]
fn long_names_do_not_push_a_trouble_out_of_a_report() {
    for (voters, length) in [(3, 63), (7, 63), (3, 128)] {
        let names: Vec<_> = (0..voters).map(|it| format!("{it:-<length$}")).collect();
        let mut report = healthy().report("s1").clone();
        let setting = |it| (format!("gossip_lan.retransmit_mult{it}"), "200ms".to_owned());
        report.host.settings = BTreeMap::from_iter((0..8).map(setting));
        report.reaches = names[2..].to_vec();
        let (server, why) = (names[1].clone(), "connection refused".to_owned());
        report.dials = vec![FailedDial { server, port: 8300, why, ..FailedDial::default() }];
        let facts = report.server.as_mut().unwrap();
        (facts.leader, facts.voters) = (Some(names[0].clone()), names.clone());
        let cut = Report::decode(&report.clone().encode(&names[0])).unwrap();
        assert_eq!(cut.dials, report.dials, "{voters} names of {length} bytes");
    }
}
