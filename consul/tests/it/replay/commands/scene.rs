//! The initial state of a recorded case, and the execution of its steps.

use std::fs;
use std::io::{self, Write as _};
use std::process::Command;
use std::sync::LazyLock;
use std::thread;

use regex::Regex;
use serde_json::{Value, json};
use uwasa_testkit::process::{Launch, Output, Process};
use uwasa_testkit::wait::wait_for;

use super::meanwhile;
use crate::support::agent::{Agent, program};

/// The address of the recorded server.
const RECORDED: &str = "127.20.77.1";
const KEY: &str = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=";

/// An agent with the same state as the recorded one.
pub(crate) struct Scene {
    pub(crate) agent: Agent,
}

fn register(agent: &Agent, node: &str, ip: &str, rack: &str, services: &[(&str, &[&str])]) {
    let id = format!("00000000-0000-4000-8000-00000000010{}", &node[node.len() - 1..]);
    for (name, tags) in services {
        let service = json!({"Service": name, "Tags": tags});
        let body = json!({"Node": node, "ID": id, "Address": ip, "NodeMeta": {"rack": rack}, "Service": service});
        assert_eq!(agent.put("/v1/catalog/register", &body).status, 200);
    }
}

impl Scene {
    pub(crate) fn new(case: &Value) -> Self {
        let name = case["case"].as_str().expect("a name");
        let mut config = json!({"node_name": "n1", "node_id": "00000000-0000-4000-8000-000000000001", "server": true, "bootstrap_expect": 1});
        if name == "keyring" {
            config["node_name"] = json!("n5");
        }
        let mut agent = Agent::new(&config, false);
        if name == "keyring" {
            agent.config["encrypt"] = json!(KEY);
        }
        agent.start().ready();
        for (file, text) in case["files"].as_object().expect("files") {
            fs::write(agent.dir.path().join(file), text.as_str().expect("a string"))
                .expect("a file");
        }
        let put =
            |path: &str, body: Value| assert_eq!(agent.put(path, &body).status, 200, "{path}");
        let web = [("web", &["v1", "blue"][..])];
        match name {
            "kv-export-import" => {
                for (key, text) in [
                    ("c", "2"),
                    ("lk", "v"),
                    ("t/a", "1"),
                    ("t/b/c", "two"),
                    ("t/e", ""),
                    ("t/f?flags=7", "seven"),
                ] {
                    agent.write(&format!("/v1/kv/{key}"), text);
                }
            }
            "catalog" => {
                register(&agent, "web1", "10.0.0.1", "r1", &web);
                register(&agent, "web2", "10.0.0.2", "r2", &[("web", &["v2"]), ("db", &[])]);
            }
            "maint" => put("/v1/agent/service/register", json!({"Name": "web"})),
            "snapshot" => agent.write("/v1/kv/snap", "before"),

            "watch-once" | "watch-handler" => {
                register(&agent, "web1", "10.0.0.1", "r1", &web);
                register(&agent, "web2", "10.0.0.2", "r2", &[("web", &["v2"]), ("db", &[])]);
                let check = json!({"TTL": "10m", "Status": "passing"});
                put(
                    "/v1/agent/service/register",
                    json!({"Name": "api", "ID": "api1", "Port": 9, "Tags": ["v1"], "Check": check}),
                );
                put("/v1/kv/w/a", json!(1));
            }
            _ => {}
        }
        if name == "watch-once" {
            agent.write("/v1/event/fire/deploy", "");
            agent.write("/v1/event/fire/deploy", "payload");
            wait_for("both events are listed", || {
                (agent.get("/v1/event/list").as_array()?.len() == 2).then_some(())
            });
        }
        agent.synced();
        Self { agent }
    }

    /// Replaces the recorded addresses and directory with those of this agent.
    fn here(&self, text: &str) -> String {
        let ip = self.agent.ip.to_string();
        let text = text
            .replace("127.20.77.5", &ip)
            .replace("127.20.77.2", "127.41.0.255")
            .replace(RECORDED, &ip);
        text.replace("{DIR}", &self.agent.dir.path().display().to_string())
    }

    pub(crate) fn start(&self, step: &Value) -> Process {
        let text = |value: &Value| self.here(value.as_str().expect("a string"));
        let words = step["argv"].as_array().expect("words").iter().map(text);
        let environment = step["env"].as_object().expect("variables").iter();
        let mut command = Command::new(program());
        command.args(words).envs(environment.map(|(name, value)| (name, text(value))));
        command.current_dir(self.agent.dir.path());
        let input = step["stdin"].as_str().unwrap_or_default().to_owned();
        let (stdin, mut writer) = io::pipe().expect("a pipe");
        // Standard input is closed after the text. A command that does not read it breaks the pipe.
        thread::spawn(move || _ = writer.write_all(input.as_bytes()));
        Launch::new(&mut command).stdin(stdin).output(Output::Pipes).start()
    }

    /// Runs a step, and returns the differences.
    pub(crate) fn play(&mut self, case: &str, number: usize, step: &Value) -> Vec<String> {
        let done = meanwhile::run(self, case, number, step);
        let mut wrong = Vec::new();
        let exit = done.status.code().unwrap_or(-1);
        if step["exit"] != json!(exit) {
            wrong.push(format!("    exit {exit}, want {}", step["exit"]));
        }
        for (stream, got) in [("stdout", &done.stdout), ("stderr", &done.stderr)] {
            let want = self.here(step[stream].as_str().expect("a string"));
            // Consul prints tags and gossip keys in map order, which is random.
            let loose = want.contains("\"blue\"") || want.contains("[1/1]");
            if !fits(&want, got, loose) {
                wrong.push(format!("    {stream}\n{got:?}\n    want\n{want:?}"));
            }
        }
        wrong
    }
}

/// Splits output into its items and sorts them.
fn pieces(text: &str) -> String {
    let mut pieces: Vec<&str> = text
        .split([',', '[', ']', '\n'])
        .map(str::trim)
        .filter(|piece| !piece.is_empty())
        .collect();
    pieces.sort_unstable();
    pieces.join("\n")
}

/// Whether output matches a recording with placeholders.
fn fits(want: &str, got: &str, loose: bool) -> bool {
    let (want, got) =
        if loose { (pieces(want), pieces(got)) } else { (want.to_owned(), got.to_owned()) };
    let mut expression = regex::escape(&want);
    for (name, allowed) in [
        ("HELP", "(?s:.+)"),
        ("N", r"[\d.-]+"),
        ("TEXT", r"[^\n]*"),
        ("ADDR", r"\S+"),
        ("TS", r"[^\[]+"),
        ("MS", r"[\d.]+"),
        ("KEY44", "[A-Za-z0-9+/=]{44}"),
    ] {
        expression = expression.replace(&regex::escape(&format!("{{{name}}}")), allowed);
    }
    static IDS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\\\{ID\d+\\\}").expect("an expression"));
    let expression = IDS.replace_all(&expression, "[0-9a-f-]{36}").into_owned();
    Regex::new(&format!("^{expression}$")).expect("an expression").is_match(&got)
}
