//! The keyring files in the data directory.

use std::fs;

use nix::sys::signal::Signal;
use serde_json::json;

use crate::support::agent::Agent;

const OLD_KEY: &str = "AAAAAAAAAAAAAAAAAAAAAA==";
const NEW_KEY: &str = "AQEBAQEBAQEBAQEBAQEBAQ==";
/// Those of the LAN and the WAN pool.
const KEYRINGS: [&str; 2] = ["data/serf/local.keyring", "data/serf/remote.keyring"];

fn encrypted_server() -> Agent {
    let acl = json!({"enabled": true, "enable_token_persistence": true});
    let config = json!({"server": true, "bootstrap_expect": 1, "encrypt": OLD_KEY, "acl": acl});
    let mut agent = Agent::new(&config, false);
    agent.start().ready();
    agent
}

#[test]
fn a_key_change_is_acknowledged_only_after_the_keyring_file_is_written() {
    let mut agent = encrypted_server();
    let files = KEYRINGS.map(|name| agent.dir.path().join(name));
    let install = || agent.send("POST", "/v1/operator/keyring", &json!({"Key": NEW_KEY}));
    // Unlike a file mode, a directory in the file's place also stops root.
    for file in &files {
        fs::remove_file(file).unwrap();
        fs::create_dir(file).unwrap();
    }
    let refused = install();
    assert_eq!(refused.status, 500);
    for part in ["local.keyring", "remote.keyring", "the change is undone"] {
        assert!(refused.text().contains(part), "{}", refused.text());
    }
    let pools = agent.get("/v1/operator/keyring");
    assert_eq!([&pools[0]["Keys"], &pools[1]["Keys"]], [&json!({OLD_KEY: 1}); 2]);

    files.iter().for_each(|file| fs::remove_dir(file).unwrap());
    assert_eq!(install().status, 200);
    agent.stop(Signal::SIGKILL);
    for file in &files {
        assert!(fs::read_to_string(file).unwrap().contains(NEW_KEY), "{file:?}");
    }
}

#[test]
fn temporary_files_with_secrets_do_not_outlive_a_crash() {
    let mut agent = encrypted_server();
    let pid = agent.id();
    agent.stop(Signal::SIGKILL);
    let leftovers = [KEYRINGS[0], KEYRINGS[1], "data/acl-tokens.json"]
        .map(|name| agent.dir.path().join(format!("{name}.{pid}-0123abcd.tmp")));
    leftovers.iter().for_each(|path| fs::write(path, "secret").unwrap());
    agent.start().ready();
    for path in leftovers {
        assert!(!path.exists(), "{path:?}");
    }
}
