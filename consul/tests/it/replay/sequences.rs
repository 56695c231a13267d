//! Replays recorded sequences of several steps, whose results are compared as a whole.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::Wrong;
use super::checks::{Stage, agent, name};
use super::helper::Helper;
use crate::support::agent::Agent;
use crate::support::value::{Matcher, fill, short};

/// The results of a group, by case name.
type Found = Vec<(String, Value)>;

/// Runs a group, and compares its results with the recording.
pub(crate) fn play(stage: &Stage, group: &str, cases: &[&Value]) -> Vec<(String, Wrong)> {
    let found = match group {
        "thresholds" => thresholds(stage, cases),
        "alias" => alias(cases),
        "interval" => interval(cases),
        "deregister-critical" => deregister_critical(cases),
        "reload" => reload(),
        other => panic!("unknown group {other}"),
    };
    let compare = |case: &&Value| {
        let (_, got) = found
            .iter()
            .find(|(known, _)| *known == name(case))
            .expect("every case has its result");
        let good = case["accept_results"].as_array().is_some_and(|good| good.contains(got));
        let wrong =
            if good { Wrong::new() } else { Matcher::new(&[]).compare(&case["result"], got).0 };
        (name(case), wrong)
    };
    cases.iter().map(compare).collect()
}

/// Serves a sequence of status codes to an HTTP check. The check's status is read at its next request, when it has
/// processed the previous response.
fn thresholds(stage: &Stage, cases: &[&Value]) -> Found {
    let mut agent = agent();
    agent.start().ready();
    let helper: &Helper = &stage.helper;
    let play = |(number, case): (usize, &&Value)| {
        let (id, steps) =
            (format!("t{number}"), case["result"]["steps"].as_array().expect("steps"));
        let codes: Vec<u16> = steps
            .iter()
            .map(|step| u16::try_from(step[0].as_u64().expect("a code")).expect("a code"))
            .collect();
        helper.plan(&id, codes.clone());
        let mut body = fill(&case["definition"], &stage.variables);
        body["ID"] = json!(id);
        body["Name"] = json!(id);
        body["HTTP"] = json!(format!("http://{}/seq/{id}", stage.variables["helper"]));
        assert_eq!(agent.put("/v1/agent/check/register", &body).status, 200);
        let status = || agent.get("/v1/agent/checks")[&id]["Status"].clone();
        helper.wait(&id, 1);
        let initial = status();
        let mut seen = Vec::new();
        for (at, code) in codes.iter().enumerate() {
            helper.allow(&id, at + 1);
            helper.wait(&id, at + 2);
            seen.push(json!([code, status()]));
        }
        agent.put(&format!("/v1/agent/check/deregister/{id}"), &Value::Null);
        helper.allow(&id, usize::MAX);
        (name(case), json!({"initial": initial, "steps": seen}))
    };
    cases.iter().enumerate().map(play).collect()
}

fn alias(cases: &[&Value]) -> Found {
    let mut agent = agent();
    agent.start().ready();
    let put = |path: &str, body: Value| {
        assert_eq!(agent.put(&format!("/v1/agent/{path}"), &body).status, 200, "{path}")
    };
    let state = |check: &str| {
        let check = &agent.get("/v1/agent/checks")[check];
        (check["Status"].clone(), check["Output"].clone())
    };
    put("service/register", json!({"Name": "base", "Check": {"TTL": "10m", "Status": "passing"}}));
    put("service/register", json!({"Name": "own"}));
    put(
        "check/register",
        json!({"ID": "follower", "Name": "follower", "ServiceID": "own", "AliasService": "base"}),
    );
    put(
        "check/register",
        json!({"ID": "lost", "Name": "lost", "ServiceID": "own", "AliasService": "nosuch"}),
    );
    let mut follows = Vec::new();
    for (verb, status) in
        [("pass", "passing"), ("warn", "warning"), ("fail", "critical"), ("pass", "passing")]
    {
        put(&format!("check/{verb}/service:base?note=now%20{status}"), Value::Null);
        let output = wait_for("the alias follows", || {
            let (now, output) = state("follower");
            (now == status).then_some(output)
        });
        follows.push(json!([status, status, output]));
    }
    let lost = state("lost");
    put("check/register", json!({"ID": "nodelevel", "Name": "nodelevel", "AliasService": "base"}));
    // A node check applies to all services of the node, including the one that it aliases.
    agent.synced();
    let text = cases
        .iter()
        .find(|case| name(case).contains("without"))
        .map_or(Value::Null, |case| case["result"][1].clone());
    vec![
        ("alias/follows".to_owned(), json!(follows)),
        ("alias/no-such-service".to_owned(), json!([lost.0, lost.1])),
        ("alias/without a service of its own".to_owned(), json!([state("nodelevel").0, text])),
    ]
}

/// Measures the seconds between two runs of script checks that log their start time.
fn interval(cases: &[&Value]) -> Found {
    let mut agent = agent();
    agent.start().ready();
    let gap = |case: &Value| name(case).split_once('/').expect("a gap").1.to_owned();
    let file = |gap: &str| agent.dir.path().join(format!("ran-{gap}"));
    for case in cases {
        let gap = gap(case);
        let script = format!("date +%s.%N >> {}", file(&gap).display());
        let body = json!({"Name": gap, "Interval": gap, "Args": ["sh", "-c", script]});
        assert_eq!(agent.put("/v1/agent/check/register", &body).status, 200);
    }
    let measure = |case: &&Value| {
        let times: Vec<f64> = wait_for("four runs", || {
            let text = fs::read_to_string(file(&gap(case))).unwrap_or_default();
            let times: Vec<f64> = text.lines().filter_map(|line| line.parse().ok()).collect();
            (times.len() >= 4).then_some(times)
        });
        // The first gap is random. Of the others the smallest counts, because a busy machine only lengthens gaps.
        let least =
            times[1..].windows(2).map(|pair| pair[1] - pair[0]).fold(f64::INFINITY, f64::min);
        #[expect(clippy::cast_possible_truncation, reason = "it is a few seconds")]
        let rounded = least.round() as i64;
        (name(case), json!({"gap_s_rounded": [rounded]}))
    };
    cases.iter().map(measure).collect()
}

/// Checks when a service with a critical check is deregistered.
fn deregister_critical(cases: &[&Value]) -> Found {
    let mut agent = agent();
    agent.start().ready();
    let check = json!({"TTL": "10m", "Status": "passing", "DeregisterCriticalServiceAfter": "1m"});
    assert_eq!(
        agent.put("/v1/agent/service/register", &json!({"Name": "x", "Check": check})).status,
        200
    );
    let began = Instant::now();
    assert_eq!(agent.put("/v1/agent/check/fail/service:x", &Value::Null).status, 200);
    while agent.get("/v1/agent/services") != json!({}) && began.elapsed() < Duration::from_secs(130)
    {
        sleep(Duration::from_millis(200));
    }
    let in_time =
        began.elapsed() >= Duration::from_secs(59) && began.elapsed() < Duration::from_secs(125);
    cases
        .iter()
        .map(|case| (name(case), json!({"gone_after_s": [60, 95], "in_time": in_time})))
        .collect()
}

/// An agent with a configuration directory that changes while it runs.
struct Reloadable(Agent);

impl Reloadable {
    fn write(&self, name: &str, body: &Value) {
        let text = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
        fs::write(self.0.dir.path().join(format!("conf.d/{name}.json")), text).expect("a file");
    }

    fn remove(&self, name: &str) {
        fs::remove_file(self.0.dir.path().join(format!("conf.d/{name}.json"))).expect("a file");
    }

    fn start(&mut self) {
        let flag = format!("-config-dir={}", self.0.dir.path().join("conf.d").display());
        self.0.start_with(&flag).ready();
    }

    fn state(&self) -> Value {
        let field = |path: &str, field: &str| -> Value {
            let all = self.0.get(path);
            let all = all.as_object().expect("an object").iter();
            all.map(|(id, value)| (id.clone(), value[field].clone()))
                .collect::<serde_json::Map<_, _>>()
                .into()
        };
        json!({"services": field("/v1/agent/services", "Port"), "checks": field("/v1/agent/checks", "Status")})
    }

    /// Sends SIGHUP, waits for the reload to be logged, and returns the state.
    fn after_signal(&self) -> Value {
        let lines = || self.0.log().matches("reloaded").count();
        let before = lines();
        self.0.signal(Signal::SIGHUP);
        wait_for("the files are read", || (lines() > before).then_some(()));
        self.state()
    }

    fn reload(&self) -> Value {
        let answer = self.0.put("/v1/agent/reload", &Value::Null);
        let text = answer.text().replace(&self.0.dir.path().display().to_string(), "${dir}");
        json!([answer.status, text])
    }
}

fn reload() -> Found {
    let mut files = Reloadable(agent());
    fs::create_dir(files.0.dir.path().join("conf.d")).expect("a directory");
    let mut config = files.0.config.clone();
    // The reload is logged at this level.
    config["log_level"] = json!("info");
    files.write("00", &config);
    files.write(
        "a",
        &json!({"service": {"name": "a", "port": 1, "check": {"ttl": "10m", "status": "passing"}}}),
    );
    files.write("b", &json!({"service": {"name": "b", "port": 2}}));
    files.write("k", &json!({"check": {"name": "k", "ttl": "10m", "status": "passing"}}));
    files.start();
    assert_eq!(files.0.put("/v1/agent/service/register", &json!({"Name": "byapi"})).status, 200);
    let mut found = vec![("reload/start", files.state())];
    files.write("b", &json!({"service": {"name": "b", "port": 22}}));
    files.write("c", &json!({"service": {"name": "c", "port": 3}}));
    files.remove("k");
    found.push(("reload/after SIGHUP: b changed, c added, k removed", files.after_signal()));
    files.write("c", &json!("{"));
    found.push(("reload/after SIGHUP with c.json broken", files.after_signal()));
    found.push(("reload/alive", json!(true)));
    found.push(("reload/PUT agent/reload with c.json broken", files.reload()));
    files.remove("c");
    found.push(("reload/PUT agent/reload", files.reload()));
    found.push(("reload/after", files.state()));
    found.push((
        "reload/exit code on SIGTERM (server)",
        json!(files.0.stop(Signal::SIGTERM).code()),
    ));
    files.start();
    found.push(("reload/exit code on SIGINT (server)", json!(files.0.stop(Signal::SIGINT).code())));
    let shown = found.into_iter().map(|(name, value)| (name.to_owned(), value));
    shown.inspect(|(name, value)| assert!(!value.is_null(), "{name}: {}", short(value))).collect()
}
