//! Replays check runs, definition files, configuration errors and command lines.

use std::fs;
use std::process::Command;
use std::time::Duration;

use regex::Regex;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};
use uwasa_testkit::process::{Finished, Launch, Output, Process};
use uwasa_testkit::wait::{DEADLINE, poll, wait_for};

use super::Wrong;
use super::helper::Helper;
use crate::support::agent::{Agent, call, program};
use crate::support::packet;
use crate::support::value::{Matcher, Variables, fill, fill_text, short};

/// The number of checks that share an agent.
const BATCH: usize = 20;
/// How long a recorded result is awaited before the difference is reported.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The HTTP server and the variables that all cases share.
pub(crate) struct Stage {
    pub(crate) helper: Helper,
    pub(crate) variables: Variables,
}

impl Stage {
    pub(crate) fn new() -> Self {
        let helper = Helper::start();
        let ip = helper.ip.to_string();
        let variables = Variables::from([
            ("helper".to_owned(), format!("{ip}:8080")),
            ("helper_ip".to_owned(), ip),
        ]);
        Self { helper, variables }
    }

    fn here(&self, agent: &Agent) -> Variables {
        let mut variables = self.variables.clone();
        variables.insert("addr".to_owned(), agent.ip.to_string());
        variables.insert("dir".to_owned(), agent.dir.path().display().to_string());
        variables
    }
}

pub(crate) fn agent() -> Agent {
    Agent::new(&json!({"enable_script_checks": true}), true)
}

pub(crate) fn name(case: &Value) -> String {
    case["name"].as_str().expect("a name").to_owned()
}

/// Converts the keys of a definition file to those of the HTTP API.
fn request(definition: &Value) -> Value {
    let camel = |key: &str| match key {
        "args" => "Args".to_owned(),
        "http" => "HTTP".to_owned(),
        "tcp" => "TCP".to_owned(),
        "ttl" => "TTL".to_owned(),
        key if key.starts_with(char::is_uppercase) => key.to_owned(),
        key => key.split('_').map(|part| part[..1].to_uppercase() + &part[1..]).collect(),
    };
    let fields = definition.as_object().expect("fields").iter();
    fields.map(|(key, value)| (camel(key), value.clone())).collect::<Map<_, _>>().into()
}

/// Registers a batch of checks on one agent, and waits for the recorded result of each.
pub(crate) fn runs(stage: &Stage, cases: &[&Value]) -> Vec<(String, Wrong)> {
    let mut agent = agent();
    agent.start().ready();
    for (number, case) in cases.iter().enumerate() {
        let mut body = request(&fill(&case["definition"], &stage.variables));
        body["ID"] = json!(format!("c{number}"));
        body["Name"] = case["name"].clone();
        let answer = agent.put("/v1/agent/check/register", &body);
        assert_eq!(answer.status, 200, "{body}: {}", answer.text());
    }
    let mut found: Vec<(String, Wrong)> = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        let mut wrong = Wrong::new();
        poll(TIMEOUT, || {
            let checks = agent.get("/v1/agent/checks");
            wrong = outcome(stage, case, &checks[format!("c{number}")]);
            wrong.is_empty()
        });
        found.push((name(case), wrong));
    }
    found
}

pub(crate) fn batches<'a>(cases: &[&'a Value]) -> Vec<Vec<&'a Value>> {
    cases.chunks(BATCH).map(<[&Value]>::to_vec).collect()
}

fn outcome(stage: &Stage, case: &Value, check: &Value) -> Wrong {
    let (want, mut wrong) = (&case["result"], Wrong::new());
    let output = check["Output"].as_str().unwrap_or_default();
    let output = output
        .replace(&stage.variables["helper"], "${helper}")
        .replace(&stage.variables["helper_ip"], "${helper_ip}");
    if check["Status"] != want["status"] {
        wrong
            .push(format!("status: want {}, got {} ({output:?})", want["status"], check["Status"]));
    }
    let same = match &want["output"] {
        Value::String(text) if text.contains("<local>") => {
            let expression = format!("^{}$", regex::escape(text).replace("<local>", r"[\d.:]+"));
            Regex::new(&expression).expect("an expression").is_match(&output)
        }
        // The recording has the wording of dash.
        Value::String(text) if text == "sh: 1: nonexistent-program-xyz: not found\n" => {
            let mut shell = Command::new("sh");
            Process::start(shell.args(["-c", "nonexistent-program-xyz"])).finish().stderr == output
        }
        Value::String(text) => *text == output,
        long => {
            let sum: String = Sha256::digest(output.as_bytes())
                .iter()
                .map(|byte| format!("{byte:02x}"))
                .collect();
            long["sha256"] == sum
        }
    };
    // The recorded output quotes a Go library, so any non-empty output is accepted.
    let free = case.get("accept").is_some() && !output.trim().is_empty();
    if !same && !free {
        wrong.push(format!(
            "output: want {}, got {}",
            short(&want["output"]),
            short(&output.into())
        ));
    }
    wrong
}

/// Validates files, then starts an agent with them.
pub(crate) fn files(stage: &Stage, base: &Value, case: &Value) -> Wrong {
    let mut agent = agent();
    let variables = stage.here(&agent);
    let dir = agent.dir.path().join("c");
    fs::create_dir(&dir).expect("a directory");
    let files = fill(&case["files"], &variables);
    let files = files.as_object().expect("files");
    let set_here: Vec<&String> =
        files.values().filter_map(Value::as_object).flat_map(Map::keys).collect();
    let mut first = fill(base, &variables);
    first.as_object_mut().expect("fields").retain(|key, _| !set_here.contains(&key));
    let write = |name: &str, body: &Value| {
        let text = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
        fs::write(dir.join(name), text).expect("a file");
    };
    write("00.json", &first);
    files.iter().for_each(|(name, body)| write(name, body));
    let (want, mut wrong) = (fill(&case["result"], &variables), Wrong::new());
    if let Some(validate) = want.get("validate") {
        if !set_here.iter().any(|key| *key == "data_dir") {
            write("99.json", &json!({"data_dir": agent.dir.path().join("data")}));
        }
        let done = run(Command::new(program()).arg("validate").arg(&dir));
        // Only `validate` needs this file.
        let _ = fs::remove_file(dir.join("99.json"));
        wrong.extend(said("validate", validate, &done));
    }
    agent.start_with(&format!("-config-dir={}", dir.display()));
    wrong.extend(if want["started"] == true {
        started(&agent, &want)
    } else {
        refused(&mut agent, &want)
    });
    wrong
}

fn started(agent: &Agent, want: &Value) -> Wrong {
    let mut wrong = vec!["it does not answer".to_owned()];
    poll(TIMEOUT, || {
        if agent.has_exited() {
            wrong = vec![format!("exited, want a start: {}", agent.log())];
            return true;
        }
        let asked = call(agent.ip, ("GET", "/v1/agent/services"), &[], None);
        let Ok(services) = asked.map(|answer| answer.json()) else { return false };
        let mut checks = agent.get("/v1/agent/checks");
        // Consul was recorded before the first run of such a check, which here comes within a second.
        for (id, check) in checks.as_object_mut().into_iter().flatten() {
            let runs = check["Interval"].as_str().is_some_and(|it| !it.is_empty());
            if runs && check["Status"] == "critical" && want["checks"][id]["Output"] == "" {
                check["Output"] = "".into();
            }
        }
        let matcher = Matcher::new(&[]);
        wrong = Wrong::new();
        for (name, got) in [("services", services), ("checks", checks)] {
            wrong.extend(
                want.get(name).map(|want| matcher.compare(want, &got).0).unwrap_or_default(),
            );
        }
        if let Some(domain) = want.get("domain").and_then(Value::as_str) {
            let answer = packet::exchange(agent.ip, &packet::question(domain, 6), false)
                .map(|answer| packet::decode(&answer));
            if answer.is_ok_and(|answer| answer["rcode"] != "NOERROR") {
                wrong.push(format!("domain {domain} is not served"));
            }
        }
        wrong.is_empty()
    });
    wrong
}

fn refused(agent: &mut Agent, want: &Value) -> Wrong {
    if !poll(TIMEOUT, || agent.has_exited()) {
        return vec![format!("started, want a refusal: {}", want["text"])];
    }
    let code = agent.end().code();
    let mut wrong = Wrong::new();
    if want["exit"] != json!(code) {
        wrong.push(format!("exit code: want {}, got {code:?}", want["exit"]));
    }
    if agent.log().trim().is_empty() {
        wrong.push("refused without a word".to_owned());
    }
    wrong
}

/// Compares the exit code, and requires output where Consul printed some. The wording may differ.
fn said(label: &str, want: &Value, done: &Finished) -> Wrong {
    let mut wrong = Wrong::new();
    let text = format!("{}{}", done.stdout, done.stderr);
    if want["exit"] != json!(done.status.code()) {
        wrong.push(format!(
            "{label} exit code: want {}, got {:?} ({text:?})",
            want["exit"],
            done.status.code()
        ));
    }
    if (want["stdout"] != "" || want["stderr"] != "") && text.trim().is_empty() {
        wrong.push(format!("{label} said nothing"));
    }
    wrong
}

/// Runs a recorded command line, which either exits or starts an agent.
pub(crate) fn command(stage: &Stage, case: &Value) -> Wrong {
    let mut agent = agent();
    let variables = stage.here(&agent);
    let words = case["args"]
        .as_array()
        .expect("words")
        .iter()
        .map(|word| fill_text(word.as_str().expect("a word"), &variables));
    let mut words: Vec<String> = words.collect();
    let want = fill(&case["result"], &variables);
    if want["exit"] == "still running" {
        assert_eq!(words[0], "agent");
        words.extend([format!("-bind={}", agent.ip), format!("-client={}", agent.ip)]);
        agent.start_with_words(&words[1..]);
        wait_for("it answers", || call(agent.ip, ("GET", "/v1/status/leader"), &[], None).ok());
        return Wrong::new();
    }
    said("", &want, &run(Command::new(program()).args(&words).current_dir(agent.dir.path())))
}

/// Kills a command that does not exit, so that its case differs and the others are still played.
fn run(command: &mut Command) -> Finished {
    let process = Launch::new(command).output(Output::Pipes).start();
    process.poll_exit(DEADLINE);
    process.kill();
    process.finish()
}
