//! What the log says about failed joins.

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
