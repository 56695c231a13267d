//! `consul doctor` on real agents. The table of all findings is in `uwasa_consul_core::doctor`, and `sim audit doctor` plants them.

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::cli::on_terminal;
use super::{command, dev};
use crate::support::agent::Agent;

const ID: &str = "22222222-2222-2222-2222-222222222222";

fn client(server: &Agent, name: &str) -> Agent {
    let config = json!({"node_name": name, "node_id": ID, "retry_join": [server.ip]});
    let mut client = Agent::new(&config, false);
    client.start();
    wait_for("the client has joined", || {
        command(server, &["members"]).1.contains(name).then_some(())
    });
    client
}

#[test]
fn a_trouble_is_named_with_the_exit_status_of_a_nagios_plugin() {
    let server = dev(&json!({}));
    let _one = client(&server, "one");
    // The disk of the machine that runs the test may be nearly full.
    let doctor = |flag| command(&server, &["doctor", "-ignore=resource_low", flag]);
    let (status, screen) = doctor("-format=text");
    let release = env!("CARGO_PKG_VERSION");
    let end = format!("1 client. Examined 2 of 2 live agents.\nReleases: 2 Uwasa {release}.\n");
    assert!(status == Some(0) && screen.starts_with("OK: ") && screen.ends_with(&end), "{screen}");
    assert!(command(&server, &["members"]).1.contains(&format!(" 1.22.0:uwasa-{release} ")));

    let _two = client(&server, "two");
    let (status, printed) = doctor("-format=json");
    let answer: Value = serde_json::from_str(&printed).unwrap();
    assert_eq!((status, &answer["status"]), (Some(1), &json!("warning")), "{printed}");
    assert_eq!(answer["findings"][0]["code"], "duplicate_node_id");
    assert_eq!(answer["findings"][0]["nodes"], json!(["one", "two"]));
    assert!(on_terminal(&server, "doctor").contains("duplicate_node_id  one, two\n"));
    assert_eq!(doctor("-ignore=duplicate_node_id").0, Some(0));
    for wrong in ["-ignore=nothing", "-format=xml", "-unknown", "-datacenter=elsewhere"] {
        assert_eq!(doctor(wrong).0, Some(3), "{wrong}");
    }
    assert_eq!(doctor("-datacenter=dc1").0, Some(1));
    let (status, screen) = doctor("-http-addr=unix:///missing");
    assert!(status == Some(2) && screen.starts_with("CRITICAL: The agent is down"), "{screen}");
}
