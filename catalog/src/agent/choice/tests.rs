//! The table of docs/consul/two-clusters.md. Each row stands beside the case that looks alike and means the opposite.

use super::doubt::Reason::{self, *};
use super::rules::{Choice, Scene, Sighting, choose};
use super::*;

/// `A` was moved to `B`, and `B` to `C`. `S` has also come from `A`, and `X` from none of them. `H` is HashiCorp's Consul.
fn cluster(letter: char) -> Cluster {
    if letter == 'H' { Cluster::Consul } else { Cluster::Uwasa(letter.into()) }
}

/// A letter, then `-` for a cluster without a leader, `0` for one that awaits its restore, and `=` for one on the own servers.
fn sighting(word: &str) -> Sighting {
    let predecessors = match &word[..1] {
        "B" | "S" => "A",
        "C" => "AB",
        _ => "",
    };
    Sighting {
        cluster: cluster(word.as_bytes()[0].into()),
        servers: vec![format!("{}1", word[..1].to_lowercase())],
        is_down: word.contains('-'),
        predecessors: predecessors.chars().map(u64::from).collect(),
        awaits_restore: word.contains('0'),
        is_in_place: word.contains('='),
    }
}

/// `memory` has the own cluster, `<A` for its predecessor, `!X` for another one that was left, `~X` for a rival, and the flags of the scene.
fn decide(memory: &str, seen: &str) -> Choice {
    let words = || memory.split_whitespace();
    let ids =
        |mark| words().filter_map(|it| Some(it.strip_prefix(mark)?.as_bytes()[0].into())).collect();
    let own = words().find(|it| it.len() == 1).map(|it| sighting(it).cluster);
    let addresses = [("own1".to_owned(), ([192, 0, 2, 1], 8300).into())].into();
    let known =
        KnownServers { own, predecessors: ids('<'), left: ids('!'), rivals: ids('~'), addresses };
    let named = |flag| Vec::from_iter(memory.contains(flag).then(|| format!("{flag}1")));
    let scene = Scene {
        clusters: seen.split_whitespace().map(sighting).collect(),
        unheard: named("unheard"),
        failed: (!memory.contains("restarted")).then(|| named("failed")),
        is_steady: memory.contains("steady"),
    };
    choose(&known, &scene)
}

/// What the client remembers, what it sees, the cluster that it uses, and what it tells the operator.
const TABLE: &[(&str, &str, Option<char>, Option<Reason>)] = &[
    // A new client.
    ("", "", None, None),
    ("", "A", Some('A'), None),
    ("", "A-", Some('A'), None),
    ("", "H", Some('H'), None),
    ("", "X0", Some('X'), None),
    ("unheard", "A", None, Some(Unheard)),
    ("", "A B", None, Some(Two)),
    ("", "A- B", Some('B'), None),
    ("", "A B-", None, Some(Two)),
    ("", "A X", None, Some(Two)),
    ("", "A X-", Some('A'), None),
    ("", "A- X-", None, Some(Two)),
    ("", "H X", None, Some(Two)),
    ("", "H- X", Some('X'), None),
    ("", "H X-", None, Some(Two)),
    ("", "H X0", Some('H'), None),
    // Its own cluster runs.
    ("A", "A", Some('A'), None),
    ("A", "A-", Some('A'), None),
    ("A", "A X", Some('A'), None),
    ("A", "A H", Some('A'), None),
    ("A", "A- X", Some('A'), Some(OwnHasNoLeader)),
    ("B <A", "A B", Some('B'), None),
    ("B <A", "A B-", Some('B'), Some(OwnHasNoLeader)),
    ("A unheard", "A", None, Some(Unheard)),
    ("A unheard steady", "A", Some('A'), None),
    // So does a successor, which may be a copy.
    ("A", "A B", None, Some(MayHaveMoved)),
    ("A", "A C", None, Some(MayHaveMoved)),
    ("A", "A B-", None, Some(MayHaveMoved)),
    ("A", "A- B-", None, Some(MayHaveMoved)),
    ("A", "A- B", Some('B'), None),
    ("A", "A- B S", None, Some(MayHaveMoved)),
    ("A steady", "A B", Some('A'), None),
    ("A ~B", "A B", Some('A'), None),
    ("A ~B", "A- B", Some('A'), Some(OwnHasNoLeader)),
    ("H", "H X", None, Some(MayHaveMoved)),
    ("H", "H- X", None, Some(MayHaveMoved)),
    ("H", "H X-", None, Some(MayHaveMoved)),
    ("H", "H- X0", Some('H'), None),
    ("H steady", "H X", Some('H'), None),
    ("H !X", "H X", Some('H'), None),
    // No server of its own is alive.
    ("A failed", "", None, None),
    ("A failed", "B", Some('B'), None),
    ("A restarted", "X", Some('X'), None),
    ("A", "B X", None, Some(Two)),
    ("H failed", "X0", Some('X'), None),
    ("B <A", "A", None, Some(Retired)),
    ("B <A restarted", "A=", None, Some(Retired)),
    ("B <A failed", "A C", Some('C'), None),
    ("B <A failed", "S", None, Some(OwnHasFailed)),
    ("H !X", "X", None, Some(Retired)),
    ("H !X", "X=", Some('X'), None),
    ("X !A", "A", None, Some(Retired)),
    ("X !A", "A=", Some('A'), None),
    ("X", "H", None, Some(Retired)),
    ("X", "H=", Some('H'), None),
    ("A ~X failed", "X", None, Some(OwnHasFailed)),
    ("A ~X restarted", "X", None, Some(OwnIsUnknown)),
    ("A ~X", "X", Some('X'), None),
];

#[test]
fn a_client_chooses_as_the_table_says() {
    for &(memory, seen, used, reason) in TABLE {
        let choice = decide(memory, seen);
        let found = (choice.cluster(), choice.doubt().map(|it| it.reason));
        assert_eq!(found, (used.map(cluster), reason), "{memory:?} sees {seen:?}");
    }
}

#[test]
fn every_doubt_names_both_clusters_and_a_command() {
    for (memory, seen, parts) in [
        ("", "A B", ["a1", "b1", "consul force-leave NAME"]),
        ("H", "H- X", ["(h1)", "x1", "consul force-leave h1"]),
        ("A", "A- X", ["(a1)", "x1", "remove known-servers.json"]),
        ("B <A", "A", ["(own1)", "a1", "remove known-servers.json"]),
        ("A ~X failed", "X", ["(own1)", "x1", "consul force-leave failed1"]),
        ("A ~X restarted", "X", ["(own1)", "x1", "remove known-servers.json"]),
    ] {
        let text = decide(memory, seen).doubt().map(ToString::to_string).unwrap_or_default();
        assert!(parts.iter().all(|it| text.contains(it)), "{text}");
    }
}
