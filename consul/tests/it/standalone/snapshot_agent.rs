//! `consul snapshot agent`. Its schedule and its pruning rules have unit tests without a clock.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};
use uwasa_testkit::process::{Process, Signal};
use uwasa_testkit::wait::wait_for;

use super::{command, dev};
use crate::support::agent::{Agent, program};

const ALIVE: &str = "Consul Snapshot Agent Alive";
const SAVING: &str = "Consul Snapshot Agent Saving Snapshots";
const LOCK: &str = "/v1/kv/consul-snapshot/lock";
/// The first such interval lasts from 1970 to 2198, so no test crosses its end.
const ENDLESS: &str = "-interval=2000000h";
const OLD: &str = "consul-1500000000000000000.snap";
const CONSULS_BACKUP: &[u8] = include_bytes!("../../data/from-consul/shop.snap");

fn start(agent: &Agent, token: &str, flags: &[&str]) -> Process {
    let mut command = Command::new(program());
    command.args(["snapshot", "agent"]).args(flags).current_dir(agent.dir.path());
    command.env("CONSUL_HTTP_ADDR", format!("{}:8500", agent.ip)).env("CONSUL_HTTP_TOKEN", token);
    Process::start(command.env("SHELL", "/bin/sh"))
}

fn stop(daemon: &Process) {
    daemon.signal(Signal::SIGTERM);
    assert!(daemon.wait().success(), "{}", daemon.stderr());
}

fn once(agent: &Agent, flags: &[&str]) -> (Option<i32>, String) {
    command(agent, &[&["snapshot", "agent", "-interval=0"], flags].concat())
}

fn write(agent: &Agent, name: &str, text: &str) {
    let path = agent.dir.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// The sorted names of the files in a directory, without the record of the last copy.
fn files(agent: &Agent, directory: &str) -> Vec<String> {
    let entries = fs::read_dir(agent.dir.path().join(directory)).into_iter().flatten();
    let names: std::collections::BTreeSet<_> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.into_iter().filter(|name| name != ".last-copied").collect()
}

/// The number of checks with this name and status.
fn checks(agent: &Agent, name: &str, status: &str) -> usize {
    let all = agent.get("/v1/health/checks/consul-snapshot");
    let all = all.as_array().into_iter().flatten();
    all.filter(|check| check["Name"] == name && check["Status"] == status).count()
}

#[test]
fn a_single_run_shares_its_configuration_with_the_agent_and_prunes_only_its_own_files() {
    let agent = dev(&json!({}));
    write(&agent, "conf/agent.hcl", "data_dir = \"data\"\nbind_addr = \"127.0.0.1\"");
    let block = json!({
        "token": "", "license_path": "", "login": {"auth_method": "", "meta": {}},
        "snapshot": {"retain": 9, "service": "backups"}, "local_storage": {"path": "saved"},
        "aws_storage": {"s3_bucket": "", "s3_key_prefix": "consul-snapshot", "s3_enable_kms": false},
    });
    write(&agent, "conf/backups.json", &json!({"snapshot_agent": block}).to_string());
    write(&agent, "later.hcl", "snapshot_agent { snapshot { retain = 2 } }");
    let (status, text) = command(&agent, &["validate", "conf"]);
    assert!(status == Some(0) && !text.contains("snapshot_agent"), "{text}");

    write(&agent, "saved/consul-20270104.snap", "the operator's own");
    assert_eq!(command(&agent, &["snapshot", "save", &format!("saved/{OLD}")]).0, Some(0));
    for _ in 0..2 {
        let (status, text) = once(&agent, &["-config-dir=conf", "-config-file=later.hcl"]);
        assert!(status == Some(0) && text.contains("Saved snapshot"), "{text}");
    }
    let names = files(&agent, "saved");
    assert_eq!(names.len(), 3, "{names:?}");
    for name in names.iter().filter(|name| *name != "consul-20270104.snap") {
        assert_eq!(command(&agent, &["snapshot", "inspect", &format!("saved/{name}")]).0, Some(0));
    }
    assert_eq!(once(&agent, &["-retain=1", "-config-dir=conf"]).0, Some(0));
    assert_eq!(files(&agent, "saved").len(), 2, "a flag overrides the files");
    assert_eq!(agent.get("/v1/catalog/services"), json!({"consul": []}));
}

#[test]
fn only_the_holder_of_the_lock_saves_and_the_documented_rights_suffice() {
    let root = "00000000-0000-4000-8000-000000000007";
    let acl = json!({"enabled": true, "default_policy": "deny", "tokens": {"master": root, "agent": root}});
    let mut agent = Agent::new(&json!({"acl": acl}), true);
    agent.token = root;
    agent.start().ready();
    let rules = r#"acl = "write"
        key "consul-snapshot/lock" { policy = "write" }
        session "golden" { policy = "write" }
        service "consul-snapshot" { policy = "write" }"#;
    agent.put("/v1/acl/policy", &json!({"Name": "backups", "Rules": rules}));
    let token = agent.put("/v1/acl/token", &json!({"Policies": [{"Name": "backups"}]})).json();
    let token = token["SecretID"].as_str().unwrap();

    let anonymous = start(&agent, "", &[]);
    assert_eq!(anonymous.wait().code(), Some(1));
    wait_for("the refusal is named", || anonymous.stderr().contains("Permission denied"));

    let first = start(&agent, token, &[ENDLESS, "-local-path=a", "-stale", "-datacenter=dc1"]);
    first.wait_for_stdout("Saved snapshot");
    let second = start(&agent, token, &[ENDLESS, "-local-path=b"]);
    wait_for("both daemons have their checks", || {
        (checks(&agent, ALIVE, "passing"), checks(&agent, SAVING, "passing")) == (2, 1)
    });
    assert!(agent.get(LOCK)[0]["Session"].is_string());
    assert_eq!((files(&agent, "a").len(), files(&agent, "b").len()), (1, 0));
    stop(&first);
    second.wait_for_stdout("Saved snapshot");
    stop(&second);
    assert_eq!((agent.get(LOCK), agent.get("/v1/agent/services")), (Value::Null, json!({})));
}

#[test]
fn forty_restarts_add_no_backup_and_repeat_only_a_failed_copy() {
    let agent = dev(&json!({}));
    let copy = r#"-copy-command=echo >> attempts; cp "$CONSUL_SNAPSHOT_FILE" remote/"#;
    let run_until = |line: &str| {
        let daemon = start(&agent, "", &[ENDLESS, "-local-path=a", copy]);
        daemon.wait_for_stdout(line);
        stop(&daemon);
    };
    let attempts = || fs::read(agent.dir.path().join("attempts")).unwrap().len();
    run_until("The copy command failed: exit status 1");
    fs::create_dir(agent.dir.path().join("remote")).unwrap();
    run_until("Copied snapshot");
    let before = attempts();
    for _ in 0..40 {
        run_until("already has snapshot");
    }
    let daemon = start(&agent, "", &[ENDLESS, "-local-path=a", copy]);
    // The catalog may still have the check of the daemon before, and this one does not handle signals at once.
    daemon.wait_for_stdout("already has snapshot");
    wait_for("the check passes", || checks(&agent, SAVING, "passing") == 1);
    stop(&daemon);
    assert_eq!(attempts(), before);
    assert_eq!(files(&agent, "a").len(), 1);
    assert_eq!(files(&agent, "remote"), files(&agent, "a"));
}

#[test]
fn the_record_of_the_last_copy_is_the_bare_name_of_a_backup() {
    let agent = dev(&json!({}));
    let flags = ["-local-path=a", "-copy-command=echo >> attempts"];
    let read = |name: &str| fs::read_to_string(agent.dir.path().join(name)).unwrap();
    assert_eq!(once(&agent, &flags).0, Some(0));
    let name = files(&agent, "a").remove(0);
    assert_eq!(read("a/.last-copied"), name);

    fs::rename(agent.dir.path().join("a").join(name), agent.dir.path().join("a").join(OLD))
        .unwrap();
    write(&agent, "a/.last-copied", "consul-1500000000000000000.snap");
    let _daemon = start(&agent, "", &[&[ENDLESS], &flags[..]].concat());
    wait_for("the check passes", || checks(&agent, SAVING, "passing") == 1);
    assert_eq!((read("attempts"), files(&agent, "a")), ("\n".to_owned(), vec![OLD.to_owned()]));
}

#[test]
fn a_damaged_or_missing_file_does_not_count_as_the_backup_of_the_interval() {
    let agent = dev(&json!({}));
    assert_eq!(command(&agent, &["snapshot", "save", "whole"]).0, Some(0));
    let whole = fs::read(agent.dir.path().join("whole")).unwrap();
    write(&agent, "missing/.last-copied", OLD);
    write(&agent, "cut/.last-copied", OLD);
    fs::write(agent.dir.path().join("cut").join(OLD), &whole[..whole.len() - 9]).unwrap();
    for path in ["-local-path=missing", "-local-path=cut"] {
        let daemon = start(&agent, "", &[ENDLESS, path, "-copy-command=true"]);
        daemon.wait_for_stdout("Saved snapshot");
        daemon.wait_for_stdout("Copied snapshot");
        stop(&daemon);
    }
}

#[test]
fn backups_of_another_cluster_are_neither_pruned_nor_taken_for_its_own() {
    let (agent, other) = (dev(&json!({})), dev(&json!({})));
    let shared = format!("-local-path={}", agent.dir.path().join("shared").display());
    assert_eq!(once(&other, &[&shared]).0, Some(0));
    let theirs = files(&agent, "shared").remove(0);
    let daemon = start(&agent, "", &[ENDLESS, &shared, "-retain=1"]);
    daemon.wait_for_stdout("Saved snapshot");
    stop(&daemon);
    let first = files(&agent, "shared").remove(1);
    let (status, text) = once(&agent, &[&shared, "-retain=1"]);
    assert!(status == Some(0) && text.contains("another cluster"), "{text}");
    let names = files(&agent, "shared");
    assert!(names.len() == 2 && names[0] == theirs && names[1] != first, "{names:?}");
}

#[test]
fn damaged_backups_do_not_push_out_an_intact_one() {
    let agent = dev(&json!({}));
    let save = || once(&agent, &["-local-path=a", "-retain=3"]).1;
    let _ = [save(), save(), save()];
    let first = files(&agent, "a");
    let path = |at: usize| agent.dir.path().join("a").join(&first[at]);
    let whole = fs::read(path(1)).unwrap();
    fs::write(path(1), &whole[..whole.len() - 60]).unwrap();
    fs::write(path(2), "").unwrap();
    let log = save() + &save();
    assert!(log.contains("is damaged") && log.contains("cluster ID cannot be read"), "{log}");
    assert_eq!(files(&agent, "a")[..3], first);
    save();
    let names = files(&agent, "a");
    assert!(names.len() == 4 && names[0] == first[2], "only the empty file is left: {names:?}");
}

/// Stands in for an agent: `answer` gets a request's first line and returns the body. Returns the flag that names its address.
fn serve(answer: impl Fn(&str) -> Vec<u8> + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let flag = format!("-http-addr={}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let body = answer(&lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>()[0]);
            let length = body.len();
            let head =
                format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n");
            stream.write_all(&[head.into_bytes(), body].concat()).unwrap();
        }
    });
    flag
}

#[test]
fn migrate_check_tells_users_of_consuls_snapshot_agent_that_cloud_storage_is_missing() {
    let agent = Agent::new(&json!({}), true);
    for (daemons, is_named) in [("[]", false), ("[{}]", true)] {
        let address = serve(move |request| match request {
            _ if request.contains("/v1/snapshot") => CONSULS_BACKUP.to_vec(),
            _ if request.contains("/v1/catalog/service/consul-snapshot") => daemons.into(),
            _ => b"[]".to_vec(),
        });
        let text = command(&agent, &["migrate", "check", &address]).1;
        assert!(text.contains("in a backup of Consul"), "{text}");
        assert_eq!(text.contains("no cloud storage"), is_named, "{text}");
    }
}

#[test]
fn backups_of_consuls_servers_prune_each_other_and_those_that_name_no_cluster_do_not() {
    const UNIDENTIFIED: &[u8] = include_bytes!("../../data/format-9/backup.tgz");
    let agent = Agent::new(&json!({}), true);
    for (backup, count) in
        [(CONSULS_BACKUP, 1), (CONSULS_BACKUP, 1), (UNIDENTIFIED, 2), (UNIDENTIFIED, 3)]
    {
        let address = serve(|_| backup.to_vec());
        let (status, text) = once(&agent, &[&address, "-local-path=a", "-retain=1"]);
        assert_eq!((status, files(&agent, "a").len()), (Some(0), count), "{text}");
        assert_eq!(text.contains("neither a cluster ID"), backup == UNIDENTIFIED, "{text}");
    }
}

#[test]
fn the_backup_of_a_lagging_server_does_not_push_out_a_newer_state() {
    let agent = dev(&json!({}));
    assert_eq!(command(&agent, &["snapshot", "save", "lagging"]).0, Some(0));
    agent.write("/v1/kv/later", "data");
    let flags = ["-local-path=a", "-retain=1"];
    assert_eq!(once(&agent, &flags).0, Some(0));
    let lagging = fs::read(agent.dir.path().join("lagging")).unwrap();
    let address = serve(move |_| lagging.clone());
    let (_, text) = once(&agent, &[&[&*address], &flags[..]].concat());
    assert!(text.contains("a higher index") && files(&agent, "a").len() == 2, "{text}");
    assert_eq!((once(&agent, &flags).0, files(&agent, "a").len()), (Some(0), 1));
}

#[test]
fn every_directory_of_backup_destinations_gets_the_backups_unless_a_flag_names_one() {
    let agent = dev(&json!({}));
    let destinations = json!({
        "local_storage": [{"path": "a"}], "aws_storage": [{"s3_bucket": ""}, {"s3_region": ""}], "google_storage": [],
    });
    let block = json!({"snapshot": {"retain": 1}, "backup_destinations": destinations});
    write(&agent, "conf/1.json", &json!({"snapshot_agent": block}).to_string());
    let blocks = r#"local_storage { path = "b" } local_storage { path = "c" } local_storage { path = "./a" }"#;
    write(
        &agent,
        "conf/2.hcl",
        &format!("snapshot_agent {{ backup_destinations {{ {blocks} }} }}"),
    );
    for _ in 0..2 {
        let (status, text) = once(&agent, &["-config-dir=conf"]);
        assert_eq!(status, Some(0), "{text}");
    }
    let saved = files(&agent, "a");
    assert_eq!(saved.len(), 1);
    assert_eq!(once(&agent, &["-config-dir=conf", "-local-path=d"]).0, Some(0));
    assert_eq!(files(&agent, "d").len(), 1);
    for directory in ["a", "b", "c"] {
        assert_eq!(files(&agent, directory), saved, "{directory}");
    }
}

#[test]
fn backup_destinations_never_fall_back_to_the_working_directory_or_stop_at_an_unusable_one() {
    let agent = dev(&json!({}));
    let run = |paths: &[&str]| {
        let paths: Vec<_> = paths.iter().map(|path| json!({"path": path})).collect();
        let block = json!({"backup_destinations": {"local_storage": paths}});
        write(&agent, "backups.json", &json!({"snapshot_agent": block}).to_string());
        once(&agent, &["-config-file=backups.json"])
    };
    let (status, text) = run(&[""]);
    assert!(status == Some(1) && text.contains("names no directory"), "{text}");
    assert_eq!(run(&["a", "backups.json/b"]).0, Some(1));
    assert_eq!(files(&agent, "a").len(), 1);
}

#[test]
fn a_lost_directory_fails_the_backup_but_not_its_other_copies() {
    let agent = dev(&json!({}));
    let paths = ["a", "b", "c"].map(|path| json!({"path": path}));
    let block = json!({"backup_destinations": {"local_storage": paths}});
    write(&agent, "backups.json", &json!({"snapshot_agent": block}).to_string());
    let holder = start(&agent, "", &[ENDLESS, "-local-path=other"]);
    holder.wait_for_stdout("Saved snapshot");
    let daemon = start(&agent, "", &[ENDLESS, "-config-file=backups.json", "-copy-command=true"]);
    daemon.wait_for_stdout("Waiting to obtain leadership");
    fs::remove_dir(agent.dir.path().join("b")).unwrap();
    stop(&holder);
    daemon.wait_for_stdout("Copied snapshot");
    wait_for("the check is critical", || checks(&agent, SAVING, "critical") == 1);
    assert_eq!(files(&agent, "c"), files(&agent, "a"));
}

/// The alert compares this time with its clock, because a check stays passing in the catalog while its agent cannot write there.
#[test]
fn the_service_says_when_the_next_backup_is_due() {
    let agent = dev(&json!({}));
    let due = || {
        let all = agent.get("/v1/health/service/consul-snapshot?passing");
        all[0]["Service"]["Meta"]["next_backup_due"].as_str().map(str::to_owned)
    };
    let daemon = start(&agent, "", &[ENDLESS]);
    wait_for("it is 5 minutes into the next interval", || {
        due().as_deref() == Some("2198-02-27T08:05:00Z")
    });
    stop(&daemon);
    wait_for("the service is gone", || due().is_none());
    let _daemon = start(&agent, "", &["-interval=1s"]);
    let mut seen = std::collections::BTreeSet::new();
    wait_for("each backup moves the time", || {
        seen.extend(due());
        seen.len() > 1
    });
}

/// After the clock has been set back, the coming intervals have backups already.
#[test]
fn backups_from_before_a_clock_step_do_not_replace_new_ones() {
    let agent = dev(&json!({}));
    assert_eq!(command(&agent, &["snapshot", "save", "old"]).0, Some(0));
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    for second in now..now + 600 {
        let name = format!("consul-{second}000000000.snap");
        fs::copy(agent.dir.path().join("old"), agent.dir.path().join(name)).unwrap();
    }
    start(&agent, "", &["-interval=1s", "-retain=0"]).wait_for_stdout("Saved snapshot");
}

#[test]
fn the_copy_command_does_not_inherit_the_token() {
    let agent = dev(&json!({}));
    let run = start(&agent, "secret", &["-interval=0", "-copy-command=env > environment"]);
    assert!(run.wait().success(), "{}", run.stderr());
    let environment = fs::read_to_string(agent.dir.path().join("environment")).unwrap();
    assert!(environment.contains("CONSUL_SNAPSHOT_FILE="));
    assert!(!environment.contains("CONSUL_HTTP_TOKEN="));
}

#[test]
fn a_missing_tls_file_stops_the_start() {
    let agent = dev(&json!({}));
    let address = format!("-http-addr=https://{}:8500", agent.ip);
    let (status, text) = command(&agent, &["snapshot", "agent", &address, "-ca-file=missing.pem"]);
    assert!(status == Some(1) && text.contains("-ca-file: missing.pem"), "{text}");
}

#[test]
fn a_failing_copy_turns_the_check_critical_and_three_failures_release_the_lock() {
    let agent = dev(&json!({}));
    let failing = start(&agent, "", &["-interval=1s", "-local-path=a", "-copy-command=exit 3"]);
    wait_for("the check is critical", || checks(&agent, SAVING, "critical") == 1);
    let standby = start(&agent, "", &[ENDLESS, "-local-path=b"]);
    failing.wait_for_stdout("Giving up leadership after 3 failures");
    standby.wait_for_stdout("Saved snapshot");
}

#[test]
fn a_copy_that_outlasts_the_interval_fails() {
    let agent = dev(&json!({}));
    let daemon = start(&agent, "", &["-interval=1s", "-copy-command=sleep 300"]);
    daemon.wait_for_stdout("ran longer than the interval");
    stop(&daemon);
}

#[test]
fn a_lost_lock_stops_the_copy_command() {
    let agent = dev(&json!({}));
    let copy = "-copy-command=trap 'echo > stopped; exit' TERM; echo > began; sleep 300 & wait";
    let daemon = start(&agent, "", &[ENDLESS, copy]);
    wait_for("the copy begins", || agent.dir.path().join("began").exists());
    agent.send("DELETE", LOCK, &Value::Null);
    daemon.wait_for_stdout("Lost leadership");
    wait_for("the copy is stopped", || agent.dir.path().join("stopped").exists());
}

#[test]
fn a_download_that_fails_verification_is_not_kept_and_prunes_nothing() {
    let agent = Agent::new(&json!({}), true);
    write(&agent, &format!("saved/{OLD}"), "");
    let address = serve(|_| b"garbage".to_vec());
    let (status, text) = once(&agent, &[&address, "-local-path=saved", "-retain=1"]);
    assert!(status == Some(1) && text.contains("Error verifying snapshot"), "{text}");
    assert_eq!(files(&agent, "saved"), [OLD]);
}

#[test]
fn a_destination_that_is_misspelled_misplaced_or_unsupported_is_not_skipped() {
    let agent = Agent::new(&json!({}), true);
    for (block, message) in [
        (r#"local_path = "a""#, "invalid config key snapshot_agent.local_path"),
        (r#"aws_storage { bucket = "b" }"#, "invalid config key snapshot_agent.aws_storage.bucket"),
        (r#"login { method = "k8s" }"#, "invalid config key snapshot_agent.login.method"),
        (r#"backup_destinations { nfs { path = "a" } }"#, "backup_destinations.nfs"),
        (r#"backup_destinations { local_storage = [{}, { dir = "a" }] }"#, "local_storage.dir"),
        (r#"backup_destinations { local_storage = ["a"] }"#, "expected an object"),
        (
            r#"backup_destinations { google_storage { bucket = "b" } google_storage { bucket = "" } }"#,
            "upload with -copy-command",
        ),
        (r#"} local_storage { path = "a""#, "belongs inside the block snapshot_agent"),
    ] {
        write(&agent, "backups.hcl", &format!("snapshot_agent {{ {block} }}"));
        let (status, text) = once(&agent, &["-config-file=backups.hcl"]);
        assert!(status == Some(1) && text.contains(message), "{block}: {text}");
    }
}

#[test]
fn settings_that_cannot_work_stop_the_start() {
    let agent = dev(&json!({}));
    agent.write("/v1/kv/taken", "data");
    write(&agent, "cloud.hcl", r#"snapshot_agent { google_storage { bucket = "b" } }"#);
    write(&agent, "login.hcl", r#"snapshot_agent { login { auth_method = "k8s" } }"#);
    write(&agent, "typo.hcl", "snapshot_agent {\n  snapshot { retian = 2 }\n}");
    for (flag, message) in [
        ("-aws-s3-bucket=b", "upload with -copy-command"),
        ("-config-file=cloud.hcl", "upload with -copy-command"),
        ("-config-file=login.hcl", "run consul login"),
        ("-config-file=typo.hcl", "snapshot_agent.snapshot.retian (line 2, column 14)"),
        ("-config-file=agent.json", "has a snapshot_agent block"),
        ("-interval=-1h", "-interval (snapshot.interval) cannot be -1h"),
        ("-retain=-1", "-retain (snapshot.retain) cannot be -1"),
        ("-max-failures=0", "cannot be 0"),
        ("-local-path=agent.json/below", "Cannot use agent.json/below"),
        ("-datacenter=dc2", "save once with -interval=0"),
        ("-lock-key=taken", "is not a lock"),
    ] {
        let (status, text) = command(&agent, &["snapshot", "agent", flag]);
        assert!(status == Some(1) && text.contains(message), "{flag}: {text}");
    }
    assert_eq!(command(&agent, &["kv", "get", "taken"]).1, "data\n");
    assert_eq!(agent.get("/v1/agent/services"), json!({}));
}
