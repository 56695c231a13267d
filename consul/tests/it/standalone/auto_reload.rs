//! `auto_reload_config`: changed files take effect without a command.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};
use uwasa_testkit::process::Signal;
use uwasa_testkit::wait::wait_for;

use super::tls::{ask, by_https};
use crate::support::agent::Agent;
use crate::support::authority::{Authority, SERVER};

fn wait_for_log(agent: &Agent, text: &str) {
    wait_for(text, || agent.log().contains(text).then_some(()));
}

fn wait_for_services(agent: &Agent, names: &[&str]) {
    wait_for("the services of the files", || {
        agent.get("/v1/agent/services").as_object()?.keys().eq(names).then_some(())
    });
}

fn write_service(path: &Path, name: &str) {
    fs::write(path, json!({"service": {"name": name}}).to_string()).unwrap();
}

/// Starts an agent with the flag, and with the directory `etc`, which `prepare` fills.
fn with_directory(prepare: impl FnOnce(&Path)) -> Agent {
    let mut agent = Agent::new(&json!({}), true);
    fs::create_dir(agent.dir.path().join("etc")).unwrap();
    prepare(&agent.dir.path().join("etc"));
    agent.save();
    let words = ["-dev", "-auto-reload-config", "-config-file=agent.json", "-config-dir=etc"];
    agent.start_with_words(&words.map(str::to_owned)).ready();
    agent
}

/// Whether the agent's HTTPS certificate is from the CA in `dir`, and it accepts a caller with or without the certificate there.
fn answers(agent: &Agent, dir: &Path, sends_certificate: bool) -> bool {
    ask(agent, dir, sends_certificate, "GET /v1/status/leader HTTP/1.1") == "HTTP/1.1 200 OK"
}

#[test]
fn a_swapped_link_and_a_removed_file_take_effect_after_two_quiet_seconds() {
    let agent = with_directory(|etc| {
        for name in ["old", "new"] {
            fs::create_dir(etc.join(name)).unwrap();
            write_service(&etc.join(name).join("service.json"), name);
        }
        symlink("old", etc.join("..data")).unwrap();
        symlink("..data/service.json", etc.join("service.json")).unwrap();
        write_service(&etc.join("removed.json"), "removed");
    });
    let (etc, began) = (agent.dir.path().join("etc"), Instant::now());
    symlink("new", etc.join("..next")).unwrap();
    fs::rename(etc.join("..next"), etc.join("..data")).unwrap();
    wait_for_services(&agent, &["new", "removed"]);
    assert!(began.elapsed() >= Duration::from_secs(2));
    fs::remove_file(etc.join("removed.json")).unwrap();
    wait_for_services(&agent, &["new"]);
}

#[test]
fn a_broken_file_changes_nothing_and_is_logged_once() {
    let agent = with_directory(|etc| write_service(&etc.join("a.json"), "a"));
    let added = agent.dir.path().join("etc/b.json");
    fs::write(&added, "{").unwrap();
    wait_for_log(&agent, "nothing was reloaded");
    wait_for_services(&agent, &["a"]);
    // A repetition would come with the next look at the files.
    std::thread::sleep(Duration::from_secs(1));
    write_service(&added, "b");
    wait_for_services(&agent, &["a", "b"]);
    assert_eq!(agent.log().matches("nothing was reloaded").count(), 1, "{}", agent.log());
}

#[test]
fn a_certificate_at_a_new_path_loads_only_when_its_key_has_arrived() {
    let mut agent = by_https(&Authority::new("old"), &json!({"auto_reload_config": true}));
    let (dir, renewed) = (agent.dir.path().to_owned(), tempfile::tempdir().unwrap());
    Authority::new("new").issue(renewed.path(), &[SERVER], 2100);
    fs::copy(renewed.path().join("cert.pem"), dir.join("cert.pem")).unwrap();
    fs::copy(dir.join("key.pem"), dir.join("next.pem")).unwrap();
    agent.config["key_file"] = json!("next.pem");
    agent.save();
    wait_for_log(&agent, "key_file: the key is not that of the certificate");
    assert!(answers(&agent, &dir, false));
    fs::copy(renewed.path().join("key.pem"), dir.join("next.pem")).unwrap();
    wait_for("the new certificate", || answers(&agent, renewed.path(), false).then_some(()));
}

#[test]
fn only_an_operators_reload_switches_verification_off() {
    let config = json!({"auto_reload_config": true, "verify_incoming_https": true});
    let mut agent = by_https(&Authority::new("ours"), &config);
    agent.config["verify_incoming_https"] = Value::Null;
    agent.config["service"] = json!({"name": "web"});
    agent.save();
    wait_for_log(&agent, "verify_incoming_https has changed, but takes effect only after `consul");
    wait_for_services(&agent, &["web"]);
    let dir = agent.dir.path();
    assert!(answers(&agent, dir, true) && !answers(&agent, dir, false));
    assert_eq!(agent.put("/v1/agent/reload", &Value::Null).status, 200);
    assert!(answers(&agent, dir, false));
}

#[test]
fn a_lost_configuration_file_does_not_take_the_certificate_away() {
    let mut agent = by_https(&Authority::new("ours"), &json!({"auto_reload_config": true}));
    for key in ["cert_file", "key_file"] {
        agent.config[key] = Value::Null;
    }
    agent.save();
    wait_for_log(&agent, "cert_file has changed, but takes effect only after `consul");
    assert!(answers(&agent, agent.dir.path(), false));
}

#[test]
fn a_moved_authority_waits_for_an_operator_and_is_not_called_missing() {
    let mut agent = by_https(&Authority::new("ours"), &json!({"auto_reload_config": true}));
    let moved = agent.dir.path().join("moved.pem");
    fs::rename(agent.dir.path().join("ca.pem"), &moved).unwrap();
    agent.config["ca_file"] = json!(moved);
    agent.config["service"] = json!({"name": "web"});
    agent.save();
    wait_for_log(&agent, "ca_file has changed, but takes effect only after `consul");
    wait_for_services(&agent, &["web"]);
    assert!(!agent.log().contains("does not exist"), "{}", agent.log());
}

#[test]
fn a_certificate_that_is_not_valid_yet_loads_by_itself_at_its_start() {
    let agent = by_https(&Authority::new("ours"), &json!({"auto_reload_config": true}));
    let (dir, caller) = (agent.dir.path(), tempfile::tempdir().unwrap());
    let mut params = rcgen::CertificateParams::new([SERVER.to_owned()]).unwrap();
    let start = SystemTime::now() + Duration::from_secs(6);
    params.not_before = start.into();
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap().pem();
    fs::write(caller.path().join("ca.pem"), &certificate).unwrap();
    fs::write(dir.join("cert.pem"), &certificate).unwrap();
    fs::write(dir.join("key.pem"), key.serialize_pem()).unwrap();
    wait_for("the new certificate", || answers(&agent, caller.path(), false).then_some(()));
    assert!(agent.log().matches("the old one stays").count() <= 1, "{}", agent.log());
}

#[test]
fn a_new_certificate_and_authority_load_beside_a_broken_file_and_the_old_authority_stays() {
    let config = json!({"auto_reload_config": true, "verify_incoming_https": true});
    let old = Authority::new("old");
    let agent = by_https(&old, &config);
    let (dir, caller) = (agent.dir.path(), tempfile::tempdir().unwrap());
    let valid = fs::read(dir.join("agent.json")).unwrap();
    fs::write(dir.join("agent.json"), "{").unwrap();
    Authority::new("new").issue(dir, &[SERVER], 2100);
    // A failed reload of an operator must not use the change up.
    agent.signal(Signal::SIGHUP);
    wait_for_log(&agent, "only certificates were reloaded");
    wait_for_log(&agent, "its removal is waiting");
    old.issue(caller.path(), &[SERVER], 2100);
    fs::copy(dir.join("ca.pem"), caller.path().join("ca.pem")).unwrap();
    assert!(answers(&agent, dir, true) && answers(&agent, caller.path(), true));
    fs::write(dir.join("agent.json"), valid).unwrap();
    assert_eq!(agent.put("/v1/agent/reload", &Value::Null).status, 200);
    assert!(answers(&agent, dir, true) && !answers(&agent, caller.path(), true));
}

#[test]
fn a_token_of_the_api_gives_way_only_to_a_new_configured_token() {
    let tokens = json!({"initial_management": "root", "agent": "root", "default": "stale"});
    let acl = json!({"enabled": true, "default_policy": "deny", "tokens": tokens});
    let mut agent =
        Agent::new(&json!({"auto_reload_config": true, "log_level": "info", "acl": acl}), true);
    agent.token = "root";
    agent.start().ready();
    assert_eq!(agent.put("/v1/agent/token/default", &json!({"Token": "root"})).status, 200);
    assert_eq!(agent.put("/v1/agent/service/register", &json!({"Name": "api"})).status, 200);
    for (count, name, configured, status) in [(1, "b", "stale", 200), (2, "c", "other", 403)] {
        agent.config["service"] = json!({"name": name});
        agent.config["acl"]["tokens"]["default"] = json!(configured);
        agent.save();
        wait_for_services(&agent, &["api", name]);
        wait_for("the end of the reload", || {
            (agent.log().matches("configuration reloaded").count() == count).then_some(())
        });
        agent.token = "";
        assert_eq!(agent.send("GET", "/v1/agent/self", &Value::Null).status, status);
        agent.token = "root";
    }
}
