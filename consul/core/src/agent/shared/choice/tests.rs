//! The rules of docs/consul/two-clusters.md. Each case stands beside the one that looks alike and means the opposite.

use uuid::Uuid;

use super::doubt::Reason::{self, *};
use super::rules::{Choice, Scene, Sighting, choose};
use super::*;

/// `A` was moved to `B`, and `B` to `C`. `S` was also moved from `A`, and `R` has restored a backup of `A`. `H` is HashiCorp's
/// Consul, and `M` has restored its backup. `O` has restored a backup of `A` that names only node ids, and `P` is `O` after a move to
/// the hosts of `A`. `X` and `Y` have come from none of them. `R*` has restored a backup of `A` again, after
/// `A+` had restored one of `R`. `T` has restored a backup of `R`, and `A#` one of `T`. `Q` is `R` after a move.
fn cluster(letter: char) -> Cluster {
    if letter == 'H' { Cluster::Consul } else { Cluster::Uwasa(letter.into()) }
}

/// A letter, then `-` for a cluster without a leader, `0` for one that awaits its restore, and `=` for one on the own servers.
fn sighting(word: &str) -> Sighting {
    let (former_ids, origin, restored_at) = match &word[..1] {
        "A" if word.contains('+') => ("", "R", 20),
        "A" if word.contains('#') => ("", "T", 30),
        "B" | "S" => ("A", "", 0),
        "C" => ("AB", "", 0),
        "R" => ("", "A", if word.contains('*') { 30 } else { 10 }),
        "Q" => ("R", "A", 10),
        "T" => ("", "R", 20),
        "P" => ("O", "", 0),
        _ => ("", "", 0),
    };
    Sighting {
        cluster: cluster(word.as_bytes()[0].into()),
        servers: vec![format!("{}1", word[..1].to_lowercase())],
        is_down: word.contains('-'),
        former_ids: former_ids.chars().map(u64::from).collect(),
        predecessors: former_ids.chars().chain(origin.chars()).map(u64::from).collect(),
        restored_at,
        consul_servers: word.starts_with(['H', 'M']).then(|| "h1".into()).into_iter().collect(),
        node_ids: [
            if word.starts_with(['A', 'B', 'C', 'S', 'P']) { "A" } else { &word[..1] }.into()
        ]
        .into(),
        origin_servers: word.starts_with('O').then(|| "A".into()).into_iter().collect(),
        awaits_restore: word.contains('0'),
        is_in_place: word.contains('='),
    }
}

fn scene(flags: &str, seen: &str) -> Scene {
    Scene {
        clusters: seen.split_whitespace().map(sighting).collect(),
        unheard: Vec::from_iter(flags.contains("unheard").then(|| "u1".to_owned())),
        is_steady: flags.contains("steady"),
    }
}

/// `memory` has the own cluster, `<A` for its predecessor, `~X` for a rival, `met` if gossip has listed Consul's servers, and the
/// flags of the scene.
fn decide(memory: &str, seen: &str) -> Choice {
    let words = || memory.split_whitespace();
    let ids =
        |mark| words().filter_map(|it| Some(it.strip_prefix(mark)?.as_bytes()[0].into())).collect();
    let known = KnownServers {
        own: words().find(|it| it.len() == 1).map(|it| sighting(it).cluster),
        predecessors: ids('<'),
        consul_servers: memory.contains("met").then(|| "h1".into()).into_iter().collect(),
        rivals: ids('~'),
        addresses: [("own1".to_owned(), ([192, 0, 2, 1], 8300).into())].into(),
        ..KnownServers::default()
    };
    choose(&known, &scene(memory, seen))
}

/// What the client remembers, what it sees, the cluster that it uses, and what it tells the operator.
type Case = (&'static str, &'static str, Option<char>, Option<Reason>);

#[track_caller]
fn assert_cases(cases: &[Case]) {
    for &(memory, seen, used, reason) in cases {
        let choice = decide(memory, seen);
        let found = (choice.cluster(), choice.doubt().map(|it| it.reason));
        assert_eq!(found, (used.map(cluster), reason), "{memory:?} sees {seen:?}");
    }
}

#[test]
fn a_client_keeps_its_own_cluster_or_else_uses_the_one_that_it_finds() {
    assert_cases(&[
        ("", "", None, None),
        ("", "A", Some('A'), None),
        ("", "A-", Some('A'), None),
        ("", "H", Some('H'), None),
        ("", "X0", Some('X'), None),
        ("", "H X0", Some('H'), None),
        ("A", "A", Some('A'), None),
        ("A", "A-", Some('A'), None),
        ("A", "A X", Some('A'), None),
        ("A", "A H", Some('A'), None),
        ("A", "A- X", Some('A'), Some(NoLeader)),
        ("B <A", "A B", Some('B'), None),
        ("B <A", "A B-", Some('B'), Some(NoLeader)),
        ("H", "H- X0", Some('H'), None),
        ("A", "", None, None),
        ("A", "B", Some('B'), None),
        ("A", "X", Some('X'), None),
        ("H", "X0", Some('X'), None),
        ("X", "H", Some('H'), None),
    ]);
}

#[test]
fn a_client_refuses_a_wrong_cluster_unless_that_has_taken_the_place_of_its_own() {
    assert_cases(&[
        ("B <A", "A", None, Some(Refused)),
        ("B <A", "A=", Some('A'), None),
        ("B <A", "A C", Some('C'), None),
        // The retired servers have moved too. A second rebuild from the same backup is not that.
        ("B <A", "S", None, Some(Refused)),
        ("B <A", "R", Some('R'), None),
        ("A ~B", "B", None, Some(Refused)),
        ("A ~X", "X", None, Some(Refused)),
        ("A ~X", "X=", Some('X'), None),
        ("A ~X", "X Y", Some('Y'), None),
        ("H ~X", "X", None, Some(Refused)),
        ("H ~M", "M", None, Some(EarlierMove)),
        ("X met", "H", None, Some(Refused)),
        ("X met", "H=", Some('H'), None),
        // A successor that has appeared beside the working cluster is a copy.
        ("A steady", "A B", Some('A'), None),
        ("A ~B", "A B", Some('A'), None),
        ("A ~B", "A- B", Some('A'), Some(NoLeader)),
        ("H steady", "H M", Some('H'), None),
        ("H ~X", "H X", Some('H'), None),
    ]);
}

#[test]
fn of_several_clusters_a_client_uses_the_only_one_with_a_leader_if_that_is_a_successor() {
    assert_cases(&[
        ("unheard", "A", None, Some(Unheard)),
        ("", "A B", None, Some(Two)),
        ("", "A- B", Some('B'), None),
        ("", "A B-", None, Some(Two)),
        ("", "A R-", None, Some(Two)),
        ("", "A X", None, Some(Two)),
        // A stray server has a leader, while the right cluster has lost its quorum.
        ("", "A X-", None, Some(Two)),
        ("Y", "A X-", None, Some(Two)),
        ("", "A- B X-", None, Some(Two)),
        ("A", "B X-", Some('B'), None),
        // Of two clusters that have restored each other's backups, the later restore counts.
        ("", "A+ R-", Some('A'), None),
        ("", "A+- R", None, Some(Two)),
        ("", "A+- R*", Some('R'), None),
        ("", "A- X-", None, Some(Two)),
        ("", "H X", None, Some(Two)),
        ("", "H- X", Some('X'), None),
        ("", "H X-", None, Some(Two)),
        ("A", "B X", None, Some(Two)),
        // A successor runs beside the client's own cluster.
        ("A unheard", "A", None, Some(Unheard)),
        ("A unheard steady", "A", Some('A'), None),
        ("A", "A B", None, Some(Two)),
        ("A", "A C", None, Some(Two)),
        ("A", "A R", None, Some(Two)),
        ("A", "A B-", None, Some(Two)),
        ("A", "A- B-", None, Some(Two)),
        ("A", "A- B", Some('B'), None),
        ("A", "A- R", Some('R'), None),
        ("A", "A- B S", None, Some(Two)),
        ("H", "H X", None, Some(Two)),
        ("H", "H X-", None, Some(Two)),
        ("H", "H- M", Some('M'), None),
        ("H", "H- X", None, Some(Two)),
    ]);
}

#[test]
fn every_doubt_names_the_servers_and_the_command() {
    for (memory, seen, names) in [
        ("unheard", "A", ["u1", "u1"]),
        ("", "A B", ["a1", "b1"]),
        ("A", "A- X", ["(a1)", "x1"]),
        ("B <A", "A", ["(own1)", "a1"]),
        ("H ~M", "M", ["m1", "move server/"]),
    ] {
        let text = decide(memory, seen).doubt().map(ToString::to_string).unwrap_or_default();
        assert!(names.iter().all(|it| text.contains(it)), "{text}");
        assert!(text.ends_with(": consul operator claim-clients"), "{text}");
    }
}

impl Chooser {
    /// Shows the client these clusters, and lets the chosen one serve it. Returns the letter of that cluster, or `?`.
    fn meet(&mut self, seen: &str) -> char {
        self.scene = scene("", seen);
        self.choice = choose(&self.memory, &self.scene);
        if self.is_waiting() {
            return '?';
        }
        self.confirm(Instant::ZERO);
        seen.chars().find(|it| Some(cluster(*it)) == self.choice.cluster()).unwrap_or('?')
    }

    /// Delivers events of a new claim at these milliseconds. Returns whether the client has obeyed.
    fn hear(&mut self, letter: char, times: &[u64]) -> bool {
        let claim = Claim::new(Uuid::from_u64_pair(letter.into(), times[0]), cluster(letter).id());
        let claim = Claim::decode(&claim.encode()).unwrap();
        times.iter().any(|it| self.on_claim(claim, Instant::from_nanos(it * SECOND / 1_000)))
    }
}

#[test]
fn a_client_remembers_what_is_retired_but_not_what_it_has_merely_used() {
    for (history, used) in [
        ("X,Y,X,Y", "XYXY"),
        ("H,X,H,X", "HXHX"),
        ("A,R,A", "AR?"),
        ("H,M,H", "HM?"),
        // A client that was added after the restore knows that too.
        ("R,A", "R?"),
        ("M,H", "M?"),
        // A switch back to a cluster that has once moved is no return to its retired servers.
        ("A,B,X,B", "ABXB"),
        ("A,B,X,A", "ABX?"),
        ("A,A X,X,A", "AA?A"),
        ("A,B,A=,B", "ABA?"),
    ] {
        let mut client = Chooser::default();
        assert_eq!(
            String::from_iter(history.split(',').map(|it| client.meet(it))),
            used,
            "{history}"
        );
    }
}

#[test]
fn a_retired_cluster_that_restores_a_backup_of_its_successor_is_no_longer_retired() {
    for (history, used) in [
        ("A,R,A+,R", "ARA?"),
        ("A,R,A+,Q", "ARA?"),
        ("A,R,A+,R*,A+", "ARAR?"),
        ("A+,R", "A?"),
        ("A,R,T,A#,T", "ARTA?"),
        ("A,R,T,A+", "ART?"),
        ("A,R,A R,A+", "ARRA"),
        ("R,A+ R,A+ R-", "R?A"),
    ] {
        let mut client = Chooser::default();
        let found = String::from_iter(history.split(',').map(|it| client.meet(it)));
        assert_eq!(found, used, "{history}");
    }
    // The file of an earlier release does not tell which restore was the later one.
    assert_cases(&[("R <A", "A+", None, Some(Refused))]);
}

#[test]
fn a_retired_cluster_that_restores_beside_its_working_successor_is_a_copy() {
    let mut client = Chooser::default();
    assert_eq!(["A", "R", "A R"].map(|it| client.meet(it)), ['A', 'R', 'R']);
    assert!(!client.memory.is_settled(cluster('A')), "the client must learn of the restore");
    client.scene = scene("steady", "A+ R");
    client.choice = choose(&client.memory, &client.scene);
    client.confirm(Instant::ZERO);
    assert_eq!(["R", "A+ R-", "A+"].map(|it| client.meet(it)), ['R', '?', '?']);
}

#[test]
fn a_claim_undoes_a_fail_back() {
    let mut client = Chooser::default();
    assert_eq!(["R", "A+", "R"].map(|it| client.meet(it)), ['R', 'A', '?']);
    assert!(client.hear('R', &[0, 1_000]));
    assert_eq!(["R", "A+"].map(|it| client.meet(it)), ['R', '?']);
}

#[test]
fn a_backup_without_a_cluster_id_retires_the_servers_that_it_lists() {
    for (history, used) in [
        ("A,O,A,O", "AO?O"),
        ("O,A", "O?"),
        ("O,S", "O?"),
        ("A,A O,A- O", "A?O"),
        ("A O-,A- O", "?O"),
        ("O,X", "OX"),
        ("O,P", "OP"),
        ("O,A=,X,A", "OAXA"),
    ] {
        let mut client = Chooser::default();
        let found = String::from_iter(history.split(',').map(|it| client.meet(it)));
        assert_eq!(found, used, "{history}");
    }
}

#[test]
fn claims_from_several_servers_at_once_do_not_cancel_each_other() {
    let claims = [1, 2, 3].map(|it| Claim::new(Uuid::from_u128(it), cluster('A').id()));
    let mut client = Chooser::default();
    client.meet("A X");
    assert!(!claims.iter().any(|it| client.on_claim(*it, Instant::ZERO)));
    assert!(client.on_claim(claims[0], Instant::from_nanos(SECOND)));
}

#[test]
fn a_claim_releases_a_waiting_client_and_the_latest_one_wins() {
    for [one, other] in [['A', 'B'], ['B', 'A'], ['A', 'X'], ['M', 'H'], ['H', 'M']] {
        let (mut client, both) = (Chooser::default(), format!("{one} {other}"));
        client.survey.consul_servers.insert("h1".into());
        assert_eq!(client.meet(&both), '?');
        assert!(client.hear(one, &[0, 1_000]));
        assert_eq!(client.meet(&both), one);
        assert!(!client.hear(other, &[2_000, 3_000]), "a working client ignores it");
        assert_eq!(client.meet(&other.to_string()), '?');
        assert!(client.hear(other, &[4_000, 5_000]));
        assert_eq!([client.meet(&both), client.meet(&one.to_string())], [other, '?']);
    }
}

#[test]
fn a_claim_releases_a_client_whose_own_cluster_has_lost_its_quorum() {
    let mut client = Chooser::default();
    assert_eq!(["A", "A- X"].map(|it| client.meet(it)), ['A', '?']);
    assert!(client.hear('X', &[0, 1_000]));
    assert_eq!(["A X", "A"].map(|it| client.meet(it)), ['X', '?']);
}

#[test]
fn a_claim_counts_only_if_its_events_arrive_apart_and_its_cluster_is_in_sight() {
    let mut client = Chooser::default();
    client.meet("A X");
    assert!(!client.hear('A', &[0, 1, 2]), "a push/pull brings all at once");
    assert!(!client.hear('A', &[5_000, 35_000, 35_001]), "a later one brings the rest");
    assert!(!client.hear('Y', &[40_000, 41_000, 42_000]));
    assert!(client.hear('A', &[50_000, 52_000]), "one event may be lost");
}

#[test]
fn a_payload_without_a_cluster_is_no_claim_for_consul() {
    let payload = |rest| format!(r#"{{"id":"{}"{rest}}}"#, Uuid::nil());
    assert_eq!(Claim::decode(payload("").as_bytes()), None);
    for (rest, cluster) in [(r#","cluster":null"#, None), (r#","cluster":7,"later":1"#, Some(7))] {
        assert_eq!(Claim::decode(payload(rest).as_bytes()), Some(Claim::new(Uuid::nil(), cluster)));
    }
}
