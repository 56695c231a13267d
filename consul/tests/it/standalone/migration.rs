//! A backup and a data directory that Consul 1.8.7 has written.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::{command, put, server};
use crate::support::agent::{Agent, copy_fixture};
use crate::support::packet::{exchange, question};

const BACKUP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/from-consul/shop.snap");
/// The management token of the backup and of the data directory.
const ROOT: &str = "00000000-0000-4000-8000-000000000001";

/// Further fields do not matter, nor how an empty one is spelled.
fn fits(want: &Value, got: &Value) -> bool {
    let is_empty = |value: &Value| {
        [json!(null), json!([]), json!({}), json!(""), json!(false)].contains(value)
    };
    match (want, got) {
        (Value::Object(fields), _) => {
            fields.iter().all(|(name, want)| name == "Hash" || fits(want, &got[name]))
        }
        (Value::Array(want), Value::Array(got)) => {
            want.len() == got.len() && want.iter().zip(got).all(|(a, b)| fits(a, b))
        }
        (Value::Number(want), Value::Number(got)) if want.is_f64() || got.is_f64() => {
            want.as_f64() == got.as_f64()
        }
        _ => want == got || is_empty(want) && is_empty(got),
    }
}

fn with_acls() -> Agent {
    let acl = json!({"enabled": true, "default_policy": "deny", "enable_token_persistence": true, "tokens": {"master": ROOT}});
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1, "acl": acl}), false);
    agent.token = ROOT;
    agent
}

fn assert_answers_as_consul(agent: &Agent) {
    let expected: Value =
        serde_json::from_str(include_str!("../../data/from-consul/expected.json")).unwrap();
    let mut answers = expected["answers"].as_object().unwrap().clone();
    for (kinds, kind, id) in
        [("tokens", "token", "AccessorID"), ("policies", "policy", "ID"), ("roles", "role", "ID")]
    {
        let all = expected["acl"][kinds].as_array().unwrap();
        answers.extend(
            all.iter().map(|it| (format!("acl/{kind}/{}", it[id].as_str().unwrap()), it.clone())),
        );
    }
    for (path, want) in answers {
        let got = agent.get(&format!("/v1/{path}"));
        assert!(fits(&want, &got), "{path}: {got}\nwant {want}");
    }
}

#[test]
fn a_backup_of_consul_is_restored_and_saved_again_in_its_format() {
    let (mut agent, mut other) = (with_acls(), with_acls());
    let restored = command(agent.start().ready(), &["snapshot", "restore", BACKUP]);
    let said =
        "Restored snapshot\nThe snapshot is of datacenter \"dc1\"\nLeft out: config entries (1)\n";
    assert_eq!(restored, (Some(0), said.to_owned()));
    agent.stop(Signal::SIGKILL);
    assert_answers_as_consul(agent.start().ready());
    let as_app = |target| {
        agent.send_as("00000000-0000-4000-8000-000000000002", "GET", target, &Value::Null).status
    };
    assert_eq!(
        [
            as_app("/v1/kv/shop/bytes"),
            as_app("/v1/kv/count"),
            agent.put("/v1/acl/bootstrap", &Value::Null).status
        ],
        [200, 403, 403]
    );
    assert_eq!(
        command(
            &agent,
            &["snapshot", "save", "-format=consul", "-append-filename=dc,status", "b.snap"]
        )
        .0,
        Some(0)
    );
    let saved = agent.dir.path().join("b-dc1-leader.snap").display().to_string();
    assert!(command(&agent, &["snapshot", "inspect", &saved]).1.contains("Restorable: keys (5)"));
    assert_eq!(command(other.start().ready(), &["snapshot", "restore", &saved]).0, Some(0));
    assert_answers_as_consul(&other);
}

#[test]
fn a_backup_of_consul_that_is_cut_off_changes_nothing() {
    let (agent, backup) = (server(), fs::read(BACKUP).unwrap());
    put(&agent, "/v1/kv/own", &json!(1));
    for end in [100, backup.len() / 2, backup.len() - 1] {
        fs::write(agent.dir.path().join("cut"), &backup[..end]).unwrap();
        assert_eq!(command(&agent, &["snapshot", "restore", "cut"]).0, Some(1), "{end}");
    }
    assert_eq!(agent.get("/v1/kv/?keys"), json!(["own"]));
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                files(&path)
            } else {
                [(path.clone(), fs::read(path).unwrap())].into()
            }
        })
        .collect()
}

/// A server that is about to start on Consul's data directory, and the files there.
fn on_consuls_directory() -> (Agent, BTreeMap<PathBuf, Vec<u8>>) {
    let mut agent = with_acls();
    let data = agent.dir.path().join("data");
    copy_fixture("from-consul/data", &data);
    agent.config["node_id"] = Value::Null;
    (agent, files(&data))
}

#[test]
fn a_data_directory_of_consul_is_taken_over_once_and_never_changed() {
    let (mut agent, before) = on_consuls_directory();
    agent.start().ready();
    let own = agent.get("/v1/agent/self");
    assert_eq!(
        own["Config"]["NodeID"],
        fs::read_to_string(agent.dir.path().join("data/node-id")).unwrap()
    );
    assert_eq!(own["Stats"]["serf_lan"]["encrypted"], "true");
    assert_eq!(
        agent.send_as("", "GET", "/v1/operator/raft/configuration", &Value::Null).status,
        200,
        "the saved default token"
    );
    let (services, checks) = (agent.get("/v1/agent/services"), agent.get("/v1/agent/checks"));
    assert_eq!(
        services.as_object().unwrap().keys().collect::<Vec<_>>(),
        ["idle", "web", "web-sidecar-proxy"]
    );
    assert_eq!(services["web-sidecar-proxy"]["Proxy"]["DestinationServiceName"], "web");
    assert!(fits(
        &json!({"Port": 80, "Tags": ["a"], "Meta": {"k": "v"}, "Weights": {"Passing": 3}}),
        &services["web"]
    ));
    let wanted = json!({
        "beat": {"Type": "ttl", "Status": "warning", "Output": "slow", "ServiceID": "web"},
        "page": {"Type": "http", "Interval": "1h0m0s"},
        "rpc": {"Type": "grpc"},
        "docker": {"Type": "ttl", "Status": "critical"},
        "_service_maintenance:idle": {"Type": "maintenance", "Notes": "why"},
    });
    assert!(fits(&wanted, &checks), "{checks}");
    // The log is written in the background, and may lag behind the API.
    for warning in ["\"web-sidecar-proxy\" is a proxy", "\"docker\" is of a kind"] {
        wait_for(warning, || agent.log().contains(warning).then_some(()));
    }
    agent.write("/v1/agent/service/deregister/idle", "");
    put(&agent, "/v1/agent/token/agent", &json!({"Token": ROOT}));
    assert_eq!(
        agent
            .send("POST", "/v1/operator/keyring", &json!({"Key": "AQEBAQEBAQEBAQEBAQEBAQ=="}))
            .status,
        200
    );
    agent.stop(Signal::SIGTERM);
    assert!(agent.start().ready().get("/v1/agent/services")["idle"].is_null());
    assert!(agent.get("/v1/operator/keyring").to_string().contains("AQEBAQEB"));
    before.iter().for_each(|(path, bytes)| assert!(fs::read(path).unwrap() == *bytes, "{path:?}"));
}

#[test]
fn a_server_beside_raft_db_serves_no_empty_store_until_a_restore() {
    let (mut agent, _) = on_consuls_directory();
    agent.start().ready();
    wait_for("the log names the file", || agent.log().contains("raft/raft.db").then_some(()));
    for (method, target) in [
        ("GET", "/v1/kv/count"),
        ("PUT", "/v1/kv/a"),
        ("GET", "/v1/snapshot"),
        ("GET", "/v1/snapshot?stale"),
        ("PUT", "/v1/session/create"),
        ("GET", "/v1/session/list"),
        ("GET", "/v1/health/service/db?stale"),
        ("GET", "/v1/catalog/services?cached"),
        ("GET", "/v1/catalog/node/other"),
        ("GET", "/v1/query/q/execute"),
    ] {
        let answer = agent.send(method, target, &Value::Null);
        assert!(
            answer.status == 500 && answer.text().contains("consul snapshot restore"),
            "{target}: {}",
            answer.text()
        );
    }
    let code = || exchange(agent.ip, &question("none.service.consul", 1), false).unwrap()[3] & 15;
    assert_eq!(code(), 2, "SERVFAIL");
    assert_eq!(command(&agent, &["snapshot", "restore", BACKUP]).0, Some(0));
    assert_eq!((agent.get("/v1/kv/count?raw"), code()), (json!(2), 3));
}

#[test]
fn a_catalog_that_is_in_use_beside_raft_db_is_still_served() {
    let mut agent = server();
    put(
        &agent,
        "/v1/catalog/register",
        &json!({"Node": "ext", "Address": "192.0.2.1", "Service": {"Service": "db"}}),
    );
    agent.stop(Signal::SIGKILL);
    fs::create_dir_all(agent.dir.path().join("data/raft/wal")).unwrap();
    assert_eq!(agent.start().ready().get("/v1/catalog/service/db")[0]["Node"], "ext");
}

/// Changes the data directory as a run of Consul does that deregisters the service `idle`.
fn run_consul(agent: &Agent) {
    let data = agent.dir.path().join("data");
    fs::write(data.join("serf/local.snapshot"), "clock: 9\n").unwrap();
    fs::remove_file(data.join("services/ec2f993aec2c27fc750119ab17b16cdb")).unwrap();
}

fn set_time(agent: &Agent, name: &str, time: SystemTime) {
    let file = fs::File::options().append(true).open(agent.dir.path().join("data").join(name));
    file.unwrap().set_modified(time).unwrap();
}

/// A stopped server that has taken over Consul's data directory, and has restored its backup.
fn moved_server() -> Agent {
    let (mut agent, _) = on_consuls_directory();
    assert_eq!(command(agent.start().ready(), &["snapshot", "restore", BACKUP]).0, Some(0));
    agent.stop(Signal::SIGKILL);
    agent
}

fn assert_refuses_to_start(agent: &mut Agent) {
    assert_eq!(agent.start().end().code(), Some(1));
    assert!(agent.log().contains("move server/ out"), "{}", agent.log());
}

#[test]
fn a_server_serves_no_data_from_before_consuls_last_run() {
    let mut agent = moved_server();
    run_consul(&agent);
    assert_refuses_to_start(&mut agent);
    let data = agent.dir.path().join("data");
    fs::rename(data.join("server"), agent.dir.path().join("old")).unwrap();
    let local = files(&data.join("local")).into_values().collect::<Vec<_>>();
    assert!(agent.start().ready().get("/v1/agent/services")["idle"].is_null());
    assert_eq!(agent.send("GET", "/v1/kv/count", &Value::Null).status, 500);
    assert_eq!(files(&data.join("earlier-move-1/local")).into_values().collect::<Vec<_>>(), local);
}

#[test]
fn a_server_keeps_its_data_after_an_accidental_run_of_consul() {
    let mut agent = moved_server();
    run_consul(&agent);
    fs::write(agent.dir.path().join("data/consul-fingerprints"), "").unwrap();
    assert_eq!(agent.start().ready().get("/v1/kv/count?raw"), 2);
    agent.stop(Signal::SIGKILL);
    fs::write(agent.dir.path().join("data/raft/raft.db"), "a later term").unwrap();
    assert_refuses_to_start(&mut agent);
}

#[test]
fn new_times_and_deleted_files_of_consul_are_no_second_move() {
    let mut agent = moved_server();
    let data = agent.dir.path().join("data");
    let sample = include_str!("../../data/from-consul/consul-fingerprints");
    assert_eq!(fs::read_to_string(data.join("consul-fingerprints")).unwrap(), sample);
    set_time(&agent, "serf/local.snapshot", SystemTime::now() + Duration::from_secs(600));
    for folder in ["raft", "services"] {
        fs::remove_dir_all(data.join(folder)).unwrap();
    }
    assert_eq!(agent.start().ready().get("/v1/kv/count?raw"), 2);
}

#[test]
fn without_fingerprints_the_gossip_snapshot_shows_a_second_move_and_file_times_do_not() {
    let mut agent = moved_server();
    let data = agent.dir.path().join("data");
    let original = fs::read_to_string(data.join("serf/local.snapshot")).unwrap();
    let compacted = "alive: a 127.0.0.1:1\nclock: 50\nevent-clock: 1\nquery-clock: 0\n";
    let later = SystemTime::now() + Duration::from_secs(600);
    for (appended, copy, time, is_refused) in [
        ("", None, later, false),
        ("torn", None, later, false),
        ("clock: 9\n", None, later, true),
        // Uwasa has gone on after Consul's run.
        ("clock: 9\n", None, SystemTime::UNIX_EPOCH, false),
        ("", Some(compacted), later, false),
        ("clock: 51\n", Some(compacted), later, true),
    ] {
        drop(fs::remove_file(data.join("consul-fingerprints")));
        fs::write(data.join("serf/local.snapshot"), format!("{original}{appended}")).unwrap();
        fs::write(data.join("uwasa/serf/local.snapshot"), copy.unwrap_or(&original)).unwrap();
        ["serf/local.snapshot", "raft/raft.db"].iter().for_each(|it| set_time(&agent, it, time));
        if is_refused {
            assert_refuses_to_start(&mut agent);
        } else {
            assert_eq!(agent.start().ready().get("/v1/kv/count?raw"), 2);
            agent.stop(Signal::SIGKILL);
        }
    }
}

/// Starts a client, and returns whether it has the service `old`.
fn has_old(agent: &mut Agent) -> bool {
    agent.start();
    wait_for("the agent answers", || agent.try_get("/v1/agent/services"))["old"].is_object()
}

/// Kills a client, and appends to its gossip snapshot what Consul or 0.1.7 writes at its start.
fn start_unsigned(agent: &mut Agent) {
    let snapshot = agent.dir.path().join("data/serf/local.snapshot");
    let start = wait_for("the agent records its start", || {
        let lines = fs::read_to_string(&snapshot).ok()?;
        lines.split_inclusive('\n').find(|it| it.starts_with("alive: ")).map(str::to_owned)
    });
    agent.stop(Signal::SIGKILL);
    fs::write(&snapshot, fs::read_to_string(&snapshot).unwrap() + &start).unwrap();
}

#[test]
fn a_killed_client_that_began_as_uwasa_notices_a_run_of_consul_but_none_of_uwasa() {
    let mut agent = Agent::new(&json!({}), false);
    assert!(!has_old(&mut agent));
    put(&agent, "/v1/agent/service/register", &json!({"Name": "old"}));
    for signal in [Signal::SIGTERM, Signal::SIGKILL] {
        agent.stop(signal);
        assert!(has_old(&mut agent));
    }
    // 0.1.7 deletes this file, and so does an operator after an accidental run of Consul.
    start_unsigned(&mut agent);
    fs::remove_file(agent.dir.path().join("data/local/signed.tmp")).unwrap();
    assert!(has_old(&mut agent));
    start_unsigned(&mut agent);
    assert!(!has_old(&mut agent));
}

#[test]
fn a_signed_snapshot_of_0_2_0_shows_the_start_of_consul_that_follows() {
    let mut agent = Agent::new(&json!({}), false);
    let data = agent.dir.path().join("data");
    ["local", "serf"].iter().for_each(|it| fs::create_dir_all(data.join(it)).unwrap());
    fs::write(data.join("local/signed.tmp"), "").unwrap();
    let sample = include_str!("../../data/from-consul/signed.snapshot");
    let by_uwasa = &sample[..sample.rfind("alive: golden").unwrap()];
    for (snapshot, has_consul_run) in [(by_uwasa, false), (sample, true)] {
        fs::write(data.join("serf/local.snapshot"), snapshot).unwrap();
        assert!(!has_old(&mut agent));
        agent.stop(Signal::SIGKILL);
        assert_eq!(data.join("earlier-move-1").exists(), has_consul_run);
    }
}

#[test]
fn a_client_takes_the_directory_over_again_after_consul_has_run_on_it() {
    let mut agent = Agent::new(&json!({}), false);
    copy_fixture("from-consul/data", &agent.dir.path().join("data"));
    let has_idle = |agent: &mut Agent| {
        agent.start();
        let services = wait_for("the agent answers", || agent.try_get("/v1/agent/services"));
        agent.stop(Signal::SIGKILL);
        services["idle"].is_object()
    };
    assert!(has_idle(&mut agent));
    run_consul(&agent);
    assert!(!has_idle(&mut agent));
}

#[test]
fn a_server_waits_for_a_stored_server_of_consul_until_that_is_pruned() {
    let mut agent = server();
    agent.stop(Signal::SIGKILL);
    let sample = include_str!("../../data/from-consul/consul-servers.json");
    fs::write(agent.dir.path().join("data/server/consul-servers.json"), sample).unwrap();
    agent.start().ready();
    let answers = |agent: &Agent| {
        let dns = exchange(agent.ip, &question("none.service.consul", 1), false).unwrap();
        (agent.send("GET", "/v1/kv/a?stale", &Value::Null).status, dns[3] & 15)
    };
    assert_eq!(answers(&agent), (500, 2));
    assert_eq!(command(&agent, &["force-leave", "-prune", "n2"]).0, Some(0));
    assert_eq!(answers(&agent), (404, 3));
}

#[test]
fn migrate_check_sorts_its_findings_and_changes_nothing() {
    let (mut agent, before) = on_consuls_directory();
    agent.config["connect"] = json!({"enabled": true});
    agent.config["retry_join"] = json!(["provider=none secret_access_key=hush"]);
    agent.save();
    let (code, text) = command(&agent, &["migrate", "check", "agent.json"]);
    let (works, rest) = text.split_once("Has no effect:").unwrap();
    let (no_effect, blocks) = rest.split_once("Blocks the move:").unwrap();
    assert!(
        works.contains("services (3)")
            && no_effect.contains("connect.enabled")
            && no_effect.contains("raft.db"),
        "{text}"
    );
    assert!(
        ["provider=none: ", "\"docker\"", "web-sidecar-proxy"].iter().all(|it| blocks.contains(it)),
        "{text}"
    );
    assert!(
        code == Some(1)
            && !text.contains("hush")
            && files(&agent.dir.path().join("data")) == before
    );
    let running = server();
    let (code, text) = command(&running, &["migrate", "check", "agent.json"]);
    assert!(
        code == Some(0)
            && text.contains("Uwasa already")
            && text.ends_with("Blocks the move: nothing\n"),
        "{text}"
    );
}

#[test]
fn a_policy_in_consuls_spelling_is_returned_as_it_was_written() {
    let token = "11111111-1111-4111-8111-111111111111";
    let agent =
        super::dev(&json!({"acl": {"enabled": true, "tokens": {"initial_management": token}}}));
    let policy = json!({"Name": "p", "Rules": "operator = \"\"\nKey \"A\" { Policy = \"READ\" }"});
    let created = agent.send_as(token, "PUT", "/v1/acl/policy", &policy);
    assert_eq!(created.json()["Rules"], policy["Rules"], "{}", created.text());
}

#[test]
fn migrate_check_blocks_a_sidecar_and_the_files_of_an_earlier_move() {
    let (mut agent, _) = on_consuls_directory();
    agent.start().ready();
    let found = |agent: &Agent| {
        let text = command(agent, &["migrate", "check", "agent.json"]).1;
        let blocks = text.split_once("Blocks the move:").unwrap().1;
        ["server/", "connect in a service"].map(|it| blocks.contains(it))
    };
    assert_eq!(found(&agent), [false; 2]);
    agent.config["service"] = json!({"name": "a", "connect": {"sidecar_service": {}}});
    agent.save();
    run_consul(&agent);
    assert_eq!(found(&agent), [true; 2]);
}

#[test]
fn migrate_check_warns_of_a_client_with_acls_but_no_default_policy() {
    for (config, warns) in [
        (json!({"acl": {"enabled": true}}), true),
        (json!({"acl": {"enabled": true, "default_policy": "deny"}}), false),
        (json!({"acl": {"enabled": true}, "server": true, "bootstrap_expect": 1}), false),
        (json!({}), false),
    ] {
        let agent = Agent::new(&config, false);
        agent.save();
        let (code, text) = command(&agent, &["migrate", "check", "agent.json"]);
        assert_eq!((code, text.contains("default_policy")), (Some(0), warns), "{text}");
    }
}

#[test]
fn migrate_check_warns_that_a_newer_server_refuses_a_late_way_back() {
    let (agent, _) = on_consuls_directory();
    agent.save();
    let report = || command(&agent, &["migrate", "check", "agent.json"]).1;
    assert!(!report().contains("server_rejoin_age_max"));
    fs::write(agent.dir.path().join("data/server_metadata.json"), "{}").unwrap();
    assert!(report().contains("server_rejoin_age_max"));
}

#[test]
fn files_that_a_power_cut_has_emptied_name_their_remedy() {
    for content in ["", "\0\0\0\0"] {
        let (mut agent, before) = on_consuls_directory();
        let id = agent.dir.path().join("data/node-id");
        fs::write(&id, content).unwrap();
        fs::write(id.with_file_name("acl-tokens.json"), content).unwrap();
        assert_eq!(agent.start().end().code(), Some(1));
        assert!(agent.log().contains("consul catalog nodes -detailed"), "{}", agent.log());
        fs::write(&id, &before[&id]).unwrap();
        agent.start().ready();
        wait_for("the remedy", || agent.log().contains("set-agent-token").then_some(()));
    }
}
