//! User events.

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::dev;
use crate::support::agent::{Agent, NODE};

/// Fires an event and waits until it is listed. Returns its index as Go clients compute it.
fn fire(agent: &Agent, target: &str) -> String {
    let fired = agent.put(&format!("/v1/event/fire/{target}"), &Value::Null).json();
    let id = fired["ID"].as_str().unwrap();
    wait_for("it is listed", || agent.get("/v1/event/list").to_string().contains(id).then_some(()));
    let digits = id.replace('-', "");
    let half = |digits| u64::from_str_radix(digits, 16).unwrap();
    (half(&digits[..16]) ^ half(&digits[16..])).to_string()
}

/// The index and the length of a list.
fn list(agent: &Agent, query: &str) -> (String, usize) {
    let answer = agent.send("GET", &format!("/v1/event/list?{query}"), &Value::Null);
    assert_eq!(answer.status, 200, "{query}: {}", answer.text());
    (answer.header("X-Consul-Index").unwrap().to_owned(), answer.json().as_array().unwrap().len())
}

#[test]
fn the_index_is_that_of_the_last_listed_event() {
    let agent = dev(&json!({}));
    let (deploy, other) = (fire(&agent, "deploy"), fire(&agent, "other"));
    assert_eq!(list(&agent, ""), (other, 2));
    assert_eq!(list(&agent, "name=deploy"), (deploy, 1));
    assert_eq!(list(&agent, "name=none"), ("1".to_owned(), 0));
    // A higher index does not block: the event index is a hash, and only equality counts.
    assert_eq!(list(&agent, &format!("index={}", u64::MAX)).1, 2);
}

#[test]
fn a_blocking_query_waits_for_an_event_of_its_name() {
    let agent = dev(&json!({}));
    let first = fire(&agent, "deploy");
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| list(&agent, &format!("name=deploy&index={first}")));
        fire(&agent, "other");
        let second = fire(&agent, "deploy");
        assert_eq!(waiting.join().unwrap(), (second, 2));
    });
}

#[test]
fn the_list_ignores_the_filters_of_fire() {
    let agent = dev(&json!({}));
    let index = fire(&agent, &format!("deploy?node={NODE}"));
    for query in ["node=other", "service=web&tag=v1", "tag=v1", "node=("] {
        assert_eq!(list(&agent, query), (index.clone(), 1), "{query}");
    }
}

#[test]
fn the_envelope_does_not_count_against_the_size_of_an_event() {
    let agent = dev(&json!({}));
    agent.write("/v1/event/fire/large", &"x".repeat(500));
    wait_for("it is listed", || (list(&agent, "name=large").1 == 1).then_some(()));
}
