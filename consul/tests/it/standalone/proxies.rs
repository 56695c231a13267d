//! Which requests go through the proxy of the environment, and which credentials they carry.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc;

use serde_json::json;
use uwasa_testkit::wait::{DEADLINE, wait_for};

use crate::support::agent::{Agent, program};

/// A server that answers every request with 404. Returns its address, and the heads that it has read.
fn listen() -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, (sender, heads)) = (listener.local_addr().unwrap().to_string(), mpsc::channel());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
            let _ =
                sender.send(lines.take_while(|it| !it.is_empty()).map(|it| it + "\n").collect());
            let _ = write!(stream, "HTTP/1.0 404 Not Found\r\n\r\n");
        }
    });
    (address, heads)
}

/// Runs a command with only these variables, and returns its standard error.
fn run(line: &str, variables: &[(&str, &str)]) -> String {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("empty"), "\n").unwrap();
    let mut command = Command::new(program());
    command
        .args(line.split(' '))
        .current_dir(dir.path())
        .env_clear()
        .envs(variables.iter().copied());
    String::from_utf8(command.output().unwrap().stderr).unwrap()
}

#[test]
fn commands_use_the_proxy_unless_the_agent_is_on_loopback() {
    let (address, heads) = listen();
    let proxy = format!("http://u:secret@{address}");
    for (line, agent, request) in [
        ("kv get k", "agent.test:1", "GET http://agent.test:1/v1/kv/k "),
        ("snapshot save file", "agent.test:1", "GET http://agent.test:1/v1/"),
        ("kv get k", "https://agent.test:1", "CONNECT agent.test:1 "),
        ("kv get k", &address, "GET /v1/kv/k "),
    ] {
        let said = run(
            line,
            &[("CONSUL_HTTP_ADDR", agent), ("HTTP_PROXY", &proxy), ("HTTPS_PROXY", &proxy)],
        );
        let head = heads.try_iter().last().expect(&said);
        assert!(head.starts_with(request) && !said.contains("secret"), "{head}{said}");
        assert_eq!(head.contains("\nProxy-Authorization: "), agent != address, "{head}");
        assert_eq!(said.contains("NO_PROXY"), agent != address, "{said}");
    }
}

#[test]
fn commands_send_the_account_of_the_environment_and_the_first_token_that_is_not_empty() {
    let (address, heads) = listen();
    for (flag, account, credentials) in
        [("-token=", "u", "dTo="), ("-token-file=empty", "u:p:q", "dTpwOnE=")]
    {
        let variables = [
            ("CONSUL_HTTP_ADDR", &*address),
            ("CONSUL_HTTP_AUTH", account),
            ("CONSUL_HTTP_TOKEN", "t"),
        ];
        let said = run(&format!("kv get {flag} k"), &variables);
        let head = heads.try_recv().expect(&said);
        assert!(head.contains(&format!("\nAuthorization: Basic {credentials}\n")), "{head}");
        assert!(head.contains("\nX-Consul-Token: t\n"), "{head}");
    }
}

#[test]
fn the_404_of_another_server_does_not_mean_that_something_is_absent() {
    let (address, _heads) = listen();
    for line in [
        "kv export",
        "kv get -recurse",
        "kv get k",
        "watch -type=key -key=k",
        "services deregister -id=web",
    ] {
        let said = run(line, &[("CONSUL_HTTP_ADDR", &address)]);
        assert!(said.contains("Unexpected response code: 404"), "{line}: {said}");
    }
}

#[test]
fn an_error_hides_the_password_in_the_address() {
    let (address, _heads) = listen();
    let variables =
        [("CONSUL_HTTP_ADDR", "https://u:secret@agent.test:1"), ("HTTPS_PROXY", &address)];
    let said = run("members", &variables);
    assert!(said.contains("https://u:***@agent.test:1/") && !said.contains("secret"), "{said}");
}

#[test]
fn a_webhook_uses_the_proxy() {
    let (address, heads) = listen();
    let hook = json!({"path": "http://hook.test/x"});
    let config = json!({
        "watches": [{"type": "key", "key": "k", "handler_type": "http", "http_handler_config": hook}],
    });
    let mut agent = Agent::new(&config, true);
    agent.prefix = ["env", "NO_PROXY=", "no_proxy=", &format!("HTTP_PROXY={address}")]
        .map(String::from)
        .into();
    agent.start().ready();
    assert!(heads.recv_timeout(DEADLINE).unwrap().starts_with("POST http://hook.test/x "));
    let line = format!("has failed: HTTP status 404 (through the proxy {address} of HTTP_PROXY)");
    wait_for("the log", || agent.log().contains(&line).then_some(()));
}

#[test]
fn a_check_that_cannot_connect_and_migrate_check_say_that_checks_use_no_proxy() {
    let (address, heads) = listen();
    let proxy = format!("http_proxy=http://u:secret@{address}");
    let mut agent = Agent::new(&json!({}), true);
    // Consul uses no proxy for loopback. The other name is malformed, so no name server is asked for it.
    let check = |name, url| json!({"name": name, "http": url, "interval": "1s", "timeout": "1s"});
    agent.config["checks"] =
        json!([check("far", "http://no..host/"), check("near", "http://127.0.0.1:1/")]);
    agent.prefix =
        ["env", "NO_PROXY=", "no_proxy=", "HTTP_PROXY=", &proxy].map(String::from).into();
    agent.start().ready();
    let [far, near] = ["far", "near"].map(|name| {
        wait_for("the check has run", || {
            let output = agent.get("/v1/agent/checks")[name]["Output"].as_str()?.to_owned();
            (!output.is_empty()).then_some(output)
        })
    });
    assert!(far.contains("http_proxy is set") && !far.contains("secret"), "{far}");
    assert!(!near.contains("proxy") && heads.try_recv().is_err(), "{near}");

    for variables in [&[("HTTPS_PROXY", &*address)][..], &[]] {
        let mut command = Command::new(program());
        command.args(["migrate", "check", "agent.json"]).current_dir(agent.dir.path());
        let report = command.env_clear().envs(variables.iter().copied()).output().unwrap().stdout;
        let report = String::from_utf8(report).unwrap();
        assert_eq!(report.contains("has HTTPS_PROXY"), !variables.is_empty(), "{report}");
    }
}
