//! What the log says about failed joins, and joins through programs.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;
use uwasa_testkit::wait::wait_for;

use crate::support::agent::Agent;

#[test]
fn a_join_with_the_wrong_key_is_logged_even_if_the_own_address_answers() {
    let other = super::dev(&json!({"encrypt": "A".repeat(43) + "="}));
    for count in [1, 2] {
        let mut agent =
            Agent::new(&json!({"encrypt": "Q".repeat(43) + "=", "node_name": "new"}), true);
        for key in ["retry_join", "retry_join_wan"] {
            agent.config[key] = json!([other.ip, agent.ip][..count]);
        }
        agent.start();
        for pool in ["LAN", "WAN"] {
            let line = format!("{pool} join failed: Failed to join {}: ", other.ip);
            wait_for(&line, || agent.log().contains(&line).then_some(()));
        }
    }
}

/// Stands in for HashiCorp's program. It fails until the file `seeds` exists.
const DISCOVER: &str = r#"#!/bin/sh
echo "$*" >> calls
echo "$*" >&2
read seeds < seeds && echo "$seeds"
"#;

#[test]
fn programs_run_at_each_attempt_and_their_arguments_stay_secret() {
    let other = super::dev(&json!({}));
    let config = json!({
        "node_name": "new", "node_id": "00000000-0000-4000-8000-0000000000bb", "log_level": "debug",
        "server": true, "retry_interval": "100ms", "retry_interval_wan": "100ms",
        "retry_join": ["provider=none key=hush"], "retry_join_wan": ["exec=./discover $hush;"],
    });
    let mut agent = Agent::new(&config, false);
    let dir = agent.dir.path().to_owned();
    agent.prefix = vec!["env".to_owned(), format!("PATH={}", dir.display())];
    agent.start();
    wait_for("the remedy", || agent.log().contains("go install").then_some(()));

    fs::write(dir.join("discover"), DISCOVER).unwrap();
    fs::set_permissions(dir.join("discover"), Permissions::from_mode(0o700)).unwrap();
    let was_called = |words: &str| {
        fs::read_to_string(dir.join("calls")).unwrap_or_default().lines().any(|it| it == words)
    };
    for words in ["-q addrs provider=none key=hush", "$hush;"] {
        wait_for(words, || was_called(words).then_some(()));
    }
    fs::write(dir.join("seeds"), format!("{}\n", other.ip)).unwrap();
    wait_for("the join", || other.get("/v1/agent/members").get(1).map(drop));

    assert_ne!(super::command(&agent, &["join", "exec=discover request"]).0, Some(0));
    assert!(!was_called("request"));
    let shown = format!("{} {}", agent.log(), agent.get("/v1/agent/self"));
    assert!(!shown.contains("hush"), "{shown}");
}

#[test]
fn errors_that_end_the_agent_quote_no_arguments_of_a_program() {
    let entry = "exec=/no/such hush";
    for (config, error) in [
        (json!({"start_join": [entry]}), "exec=/no/such: the program cannot be run"),
        (json!({"retry_join": [entry], "retry_max": 1}), "attempts to join exec=/no/such"),
        (json!({"retry_join": entry}), "expected a list"),
    ] {
        let mut agent = Agent::new(&config, true);
        assert!(!agent.start().end().success());
        assert!(agent.log().contains(error) && !agent.log().contains("hush"), "{}", agent.log());
    }
}
