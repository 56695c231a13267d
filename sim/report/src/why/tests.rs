//! Answers on small scenarios.

use std::collections::BTreeMap;
use std::path::Path;

use uwasa_sim_engine::results::history::{Document, LIMIT};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::{Options, Simulation, run};
use uwasa_sim_scenario::Spec;

use super::Why;

const CLUSTER: &str =
    "nodes = { count = 8, name = \"host{n}\" }\nduration = \"60s\"\nstart = \"warm\"\n";

fn without_later_rules() -> Vec<String> {
    // The first five rules change neither gossip nor verdicts.
    let later = uwasa_core::internal::RULES.iter().skip(5);
    later.map(|(name, _)| format!("config.{name}=false")).collect()
}

fn recorded(text: &str, limit: usize) -> Document {
    let text = format!("title = \"T\"\n{CLUSTER}{text}");
    // Without these rules a few nodes already have chains of several hops.
    let sets = without_later_rules();
    played(&Spec::parse(&text, Path::new("test.toml"), &sets).unwrap(), Some(limit))
        .history
        .unwrap()
}

fn played(spec: &Spec, history: Option<usize>) -> SeedResult {
    run(spec, 1, &Options { history, ..Options::default() }).into_root()
}

fn told(text: &str, observer: &str, subject: &str) -> String {
    let document = recorded(text, LIMIT);
    let find = |name: &str| {
        let found = document.names.iter().position(|it| it == name).expect("a node");
        u32::try_from(found).expect("an index")
    };
    Why::new(&document).text(find(observer), find(subject), None)
}

#[test]
fn a_crash_is_told_from_the_first_probe_to_the_last_hop() {
    insta::assert_snapshot!(told(
        "[[fault]]\nat = \"5s\"\ncrash = [\"host3\"]\n",
        "host1",
        "host3"
    ));
}

#[test]
fn a_pause_makes_a_false_failure_and_is_named() {
    let text = "[[fault]]\nat = \"5s\"\nfor = \"20s\"\npause = [\"host3\"]\n";
    insta::assert_snapshot!(told(text, "host1", "host3"));
}

#[test]
fn loss_is_named_datagram_by_datagram() {
    let text = "[[fault]]\nat = \"5s\"\ndegrade = { loss = 0.85 }\n";
    let document = recorded(text, LIMIT);
    let why = Why::new(&document);
    let mut pairs = (0..8_u32).flat_map(|a| (0..8_u32).map(move |b| (a, b)));
    let doubted = |&(a, b): &(u32, u32)| a != b && why.changes(a, b).len() > 1;
    let (observer, subject) = pairs.find(doubted).expect("at this loss somebody is suspected");
    let text = why.text(observer, subject, None);
    assert!(text.contains("was lost"), "{text}");
    insta::assert_snapshot!(text);
}

#[test]
fn a_leave_is_told_from_its_command() {
    insta::assert_snapshot!(told("[[work]]\nat = \"5s\"\nleave = [\"host3\"]\n", "host1", "host3"));
}

#[test]
fn a_forced_leave_is_told_from_the_one_who_forced_it() {
    let text = "[[fault]]\nat = \"5s\"\ncrash = [\"host3\"]\n[[work]]\nat = \"40s\"\nfrom = \"host2\"\n\
                force_leave = \"host3\"\n";
    insta::assert_snapshot!(told(text, "host1", "host3"));
}

#[test]
fn a_partition_is_named() {
    let text = "[[fault]]\nat = \"5s\"\npartition = [[\"host1..host4\"], [\"host5..host8\"]]\n";
    insta::assert_snapshot!(told(text, "host1", "host8"));
}

#[test]
fn nothing_to_tell_is_said() {
    let document = recorded("", LIMIT);
    let text = Why::new(&document).text(0, 1, None);
    assert!(text.contains("all nodes know each other from the start"), "{text}");
}

#[test]
fn a_document_survives_its_file() {
    let document = recorded("[[fault]]\nat = \"5s\"\ncrash = [\"host3\"]\n", LIMIT);
    let bytes = document.to_bytes().expect("bytes");
    assert_eq!(bytes, document.to_bytes().expect("bytes"), "the same bytes every time");
    assert_eq!(Document::from_bytes(&bytes).expect("a document"), document);
    assert!(Document::from_bytes(&bytes[..bytes.len() / 2]).is_err());
    assert!(Document::from_bytes(b"{}").is_err());
}

#[test]
fn a_damaged_document_is_refused() {
    let mut document = recorded("[[fault]]\nat = \"5s\"\ncrash = [\"host3\"]\n", LIMIT);
    document.rows.cause[0] = 1;
    let bytes = document.to_bytes().expect("bytes");
    let error = Document::from_bytes(&bytes).expect_err("a cause before the first row");
    assert!(error.to_string().contains("precedes its cause"), "{error}");
}

#[test]
fn the_limit_is_kept_and_said() {
    let text = "title = \"T\"\nnodes = 40\nduration = \"10s\"\nstart = { kind = \"cold\", stagger = \"0s\", \
                join = \"discover\", discover_limit = 3, join_after = \"200ms\" }\n[[work]]\nat = \"5s\"\n\
                event = \"deploy\"\n";
    let of = |limit| played(&Spec::of(text), Some(limit)).history.unwrap();
    let (small, whole) = (of(1_000), of(LIMIT));
    assert!(whole.len() > 1_560, "every pair meets: {}", whole.len());
    assert!(small.len() <= 1_000, "{}", small.len());
    assert!(small.assumed && small.omitted.contains("omitted"), "{}", small.omitted);
    assert!(small.messages.iter().any(|it| it.kind == "event"), "contacts leave room for the rest");
    assert_eq!(whole.omitted, "");
    let answers: String = (1..40)
        .map(|it| Why::new(&small).text(0, it, None) + &Why::new(&small).text(it, it - 1, None))
        .collect();
    assert!(
        answers.contains("may have omitted") && !answers.contains("had not heard"),
        "{answers}"
    );
}

/// Whether somebody listens changes nothing.
#[test]
fn a_recorded_run_has_the_same_hash() {
    let text = format!("title = \"T\"\n{CLUSTER}[[fault]]\nat = \"5s\"\ncrash = [\"host3\"]\n");
    let hash = |history| played(&Spec::of(&text), history).trace_hash;
    assert_eq!(hash(None), hash(Some(LIMIT)));
}

/// Many suspicions, which spread by gossip, on probes and by push/pull.
fn disturbed(sets: &[String]) -> Spec {
    let text = "title = 'T'\nnodes = 24\nduration = '60s'\nstart = 'warm'\n\
                config = { push_pull_interval = '1s' }\nnetwork = { loss = 0.3 }\n\
                fault = [{ at = '1s', for = '12s', partition = [0.5, 0.5] }, { at = '30s', crash = 'host1' }]\n";
    Spec::parse(text, Path::new("test.toml"), sets).unwrap()
}

/// The core counts each accuser once, so a repeated name is a wrong one.
#[test]
fn accusers_are_traced_through_push_pull_and_piggybacked_gossip() {
    for sets in [&[][..], &without_later_rules()] {
        let document = played(&disturbed(sets), Some(LIMIT)).history.unwrap();
        let why = Why::new(&document);
        let mut accusers = BTreeMap::new();
        let (mut confirmed, mut refuted) = (false, false);
        for (row, pair) in (0..).zip(document.rows.node.iter().zip(&document.rows.subject)) {
            let (line, node) = (why.sentence(row), document.names[*pair.0 as usize].as_str());
            let after = |words| line.split_once(words)?.1.split([' ', ',']).next();
            let is_merged = line.contains("push/pull");
            if line.contains("shorten") {
                assert_ne!(document.rows.cause[row as usize], 0, "{line}");
                accusers.insert(pair, vec![after("suspected by ").unwrap_or(node).to_owned()]);
            } else if line.contains(", confirmation") {
                let accuser = after(" that ").filter(|_| !is_merged).unwrap_or(node).to_owned();
                let counted = accusers.get_mut(&pair).unwrap();
                assert!(document.names.contains(&accuser) && !counted.contains(&accuser), "{line}");
                counted.push(accuser);
                confirmed |= is_merged;
            } else if is_merged && line.contains("refutes") {
                assert_eq!(after("suspected by "), None, "{line}");
                refuted = true;
            }
        }
        assert!(confirmed && refuted, "the scenario must have both by push/pull");
    }
}

#[test]
fn an_agent_is_not_its_own_accuser_after_a_push_pull() {
    let spec = disturbed(&[]);
    let mut simulation = Simulation::new(&spec, 1, &Options::unchecked());
    let world = simulation.root_mut();
    world.keep_evidence();
    world.run_until(29_000_000_000);
    let text: String = (0..24).map(|node| world.explain(node, node).unwrap().text()).collect();
    assert!(text.contains("by push/pull that it is suspected, and refutes"), "{text}");
}
