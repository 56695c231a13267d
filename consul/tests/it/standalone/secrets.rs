//! Secrets reach neither the other users of a host nor the pages of other sites, nor the log.

use std::fs::{self, Permissions};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;

use serde_json::json;
use uwasa_testkit::process::Signal;
use uwasa_testkit::wait::{DEADLINE, wait_for};

use super::{command, dev, put, server};
use crate::support::agent::{Agent, program};

const BROWSER: &str = "User-Agent: Mozilla/5.0 (X11; Linux x86_64)";

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o777
}

fn create(path: &Path, mode: u32) {
    fs::write(path, "old").unwrap();
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

#[test]
fn a_backup_does_not_inherit_a_mode_that_admits_all_users() {
    let agent = server();
    let file = |name: &str| agent.dir.path().join(name);
    for (name, mode) in [("open", 0o666), ("readable", 0o644), ("linked", 0o644), ("group", 0o640)]
    {
        create(&file(name), mode);
    }
    symlink("linked", file("link")).unwrap();
    symlink("missing", file("dangling")).unwrap();
    for (name, expected) in [
        ("new", 0o600),
        ("open", 0o600),
        ("readable", 0o600),
        ("link", 0o600),
        ("dangling", 0o600),
        ("group", 0o640),
    ] {
        assert_eq!(command(&agent, &["snapshot", "save", name]).0, Some(0), "{name}");
        assert_eq!(mode(&file(name)), expected, "{name}");
        assert_ne!(fs::read(file(name)).unwrap(), b"old", "{name}");
    }
}

#[test]
fn a_keyring_and_saved_tokens_do_not_inherit_a_mode_that_admits_all_users() {
    let acl = json!({"enabled": true, "enable_token_persistence": true});
    let config = json!({"server": true, "bootstrap_expect": 1, "encrypt": "AAAAAAAAAAAAAAAAAAAAAA==", "acl": acl});
    let mut agent = Agent::new(&config, false);
    agent.start().ready();
    let files =
        ["data/serf/local.keyring", "data/acl-tokens.json"].map(|it| agent.dir.path().join(it));
    files.iter().for_each(|file| create(file, 0o644));
    let key = json!({"Key": "AQEBAQEBAQEBAQEBAQEBAQ=="});
    assert_eq!(agent.send("POST", "/v1/operator/keyring", &key).status, 200);
    put(&agent, "/v1/agent/token/dns", &json!({"Token": "secret"}));
    assert_eq!(files.map(|file| mode(&file)), [0o600; 2]);
}

#[test]
fn the_local_config_of_a_container_is_private() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("local.json");
    for _ in ["a new file", "a readable file"] {
        let mut entry = Command::new(program());
        entry.args(["container-entrypoint", "consul", "version"]);
        entry.env("CONSUL_DATA_DIR", dir.path()).env("CONSUL_CONFIG_DIR", dir.path());
        let done = entry
            .env("CONSUL_DISABLE_PERM_MGMT", "1")
            .env("CONSUL_LOCAL_CONFIG", "{}")
            .output()
            .unwrap();
        assert!(done.status.success(), "{done:?}");
        assert_eq!((fs::read_to_string(&file).unwrap(), mode(&file)), ("{}".to_owned(), 0o600));
        create(&file, 0o644);
    }
}

fn status(agent: &Agent, line: &str, host: &str, headers: &str) -> u16 {
    let mut stream = TcpStream::connect((agent.ip, 8500)).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    let request = format!("{line} HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut start = [0; 12];
    stream.read_exact(&mut start).unwrap();
    String::from_utf8_lossy(&start[9..]).parse().unwrap()
}

/// The statuses of a read that the plain reader serves, and of one that hyper serves.
fn statuses(agent: &Agent, host: &str, headers: &str) -> [u16; 2] {
    ["GET /v1/catalog/nodes", "GET /v1/agent/self"].map(|line| status(agent, line, host, headers))
}

#[test]
fn a_page_whose_name_was_rebound_to_loopback_cannot_read() {
    let headers = json!({"Access-Control-Allow-Origin": "https://ui.example:8443"});
    let agent = dev(&json!({"http_config": {"response_headers": headers}}));
    let of_allowed_page = format!("{BROWSER}\r\nOrigin: https://ui.example:8443");
    for (host, headers, status) in [
        ("news.example:8500", BROWSER, 403),
        ("localhost.news.example", BROWSER, 403),
        ("news.example", "user-agent: curl/8\r\naccept-language: en", 403),
        ("news.example", &format!("{BROWSER}\r\nX-Forwarded-Proto: https"), 403),
        ("consul.example", &format!("{BROWSER}\r\nSec-Fetch-Site: cross-site"), 200),
        ("localhost:8500", BROWSER, 200),
        ("[::1]:8500", BROWSER, 200),
        (agent.name(), BROWSER, 200),
        ("UI.example", BROWSER, 200),
        ("consul.example", &of_allowed_page, 200),
        ("consul.example", "User-Agent: curl/8", 200),
        ("consul.example", "user-agent: node\r\naccept-language: *\r\nsec-fetch-mode: cors", 200),
    ] {
        assert_eq!(statuses(&agent, host, headers), [status; 2], "{host}, {headers}");
    }
}

#[test]
fn behind_a_proxy_that_ends_tls_only_the_page_of_the_same_origin_writes() {
    let agent = dev(&json!({}));
    let page =
        "Origin: https://consul.example\r\nX-Forwarded-Host: consul.example\r\nContent-Length: 0";
    for host in ["consul.example", "127.0.0.1:8500"] {
        for (site, expected) in [
            ("Sec-Fetch-Site: same-origin", 200),
            ("Sec-Fetch-Site: same-site", 403),
            ("Sec-Fetch-Site: cross-site", 403),
            ("X-Forwarded-Proto: https", 403),
        ] {
            let headers = format!("{BROWSER}\r\n{page}\r\n{site}");
            assert_eq!(status(&agent, "PUT /v1/kv/a", host, &headers), expected, "{host}, {site}");
        }
    }
}

fn wait_for_lines(agent: &Agent, lines: &[&str]) {
    for line in lines {
        wait_for(line, || agent.log().contains(line).then_some(()));
    }
    assert!(!agent.log().contains("hush"), "{}", agent.log());
}

#[test]
fn the_log_has_nothing_that_a_check_or_a_handler_was_asked_or_has_said() {
    let mut agent =
        Agent::new(&json!({"log_level": "trace", "enable_local_script_checks": true}), true);
    let closed = format!("http://hush@{}:1/hush?key=hush", agent.ip);
    let says = |status| json!(["sh", "-c", format!("echo hush; exit {status}")]);
    let mut checks = [
        json!({"id": "status", "http": format!("http://{}:8500/v1/kv/a?key=hush", agent.ip)}),
        json!({"id": "closed", "http": closed}),
        json!({"id": "scheme", "http": "hush://a"}),
        json!({"id": "grpc", "grpc": format!("{}:1/hush", agent.ip)}),
        json!({"id": "script", "args": says(2)}),
        json!({"id": "missing", "args": ["/hush"]}),
    ];
    for check in &mut checks {
        check["interval"] = json!("1s");
    }
    agent.config["service"] = json!({"name": "web", "checks": checks});
    agent.config["watches"] = json!([
        {"type": "nodes", "args": says(3)},
        {"type": "services", "args": says(0)},
        {"type": "key", "key": "k", "handler_type": "http", "http_handler_config": {"path": closed}},
        {"type": "checks", "filter": "hush is", "args": says(0)},
    ]);
    agent.start().ready();
    let service =
        json!({"Name": "db", "Check": {"CheckID": "ttl", "TTL": "1h", "Status": "passing"}});
    put(&agent, "/v1/agent/service/register", &service);
    put(&agent, "/v1/agent/check/fail/ttl?note=hush", &json!(null));
    wait_for_lines(
        &agent,
        &[
            r#""status" is now critical: HTTP status 404"#,
            r#""closed" is now critical: connection refused"#,
            r#""scheme" is now critical: the request or a redirect is invalid"#,
            r#""grpc" is now critical: connection refused"#,
            r#""script" is now critical: exit status 2"#,
            r#""missing" is now critical: the program cannot be started"#,
            r#"is out of discovery: check "ttl" is critical"#,
            "/v1/catalog/nodes has failed: exit status 3",
            "/v1/catalog/services has succeeded",
            "/v1/kv/k has failed: connection refused",
            "the watch of /v1/health/state/any waits",
        ],
    );
}

#[test]
fn the_line_about_a_failed_reload_has_the_file_the_line_and_the_key_but_no_value() {
    let mut agent = Agent::new(&json!({}), true);
    let file = agent.dir.path().join("more.hcl");
    fs::write(&file, "").unwrap();
    agent.save();
    let words = ["-dev", "-config-file=agent.json", "-config-file=more.hcl"];
    agent.start_with_words(&words.map(str::to_owned)).ready();
    for (text, line) in [
        ("acl_token = hush", "13): expected a value"),
        ("acl_token = [\"hush\"]", "1): acl_token: the value is invalid"),
        ("log_level = \"hush\"", "1): log_level: the value is invalid"),
        ("bind_addr = \"{{ hush }}\"", "1): bind_addr: the template"),
        ("recursors = [\"hush:hush\"]", "1): recursors: "),
        ("key_file = \"hush\"", "1): key_file: the file does not exist\n"),
        ("cert_file = \"hush\"", "1): cert_file: the file does not exist\n"),
        (
            "acl { tokens { hush = \"agent\" } }",
            "16): acl.tokens: the key is unknown (`consul validate`",
        ),
        ("service { name = \"a\", meta { consul-a = \"hush\" } }", "1): service: its meta"),
        ("check { name = \"a\", args = [\"hush\"], interval = \"1s\" }", "1): check: Scripts are"),
        (
            "check { name = \"a\", ttl = \"1s\", service_id = \"hush\" }",
            "1): check: the definition",
        ),
        (
            "watches = [{ type = \"key\", key = \"k\", args = \"hush\" }]",
            "12): watches: the definition",
        ),
    ] {
        fs::write(&file, format!("\n{text}")).unwrap();
        agent.signal(Signal::SIGHUP);
        wait_for_lines(&agent, &[&format!("more.hcl (line 2, column {line}")]);
    }
    assert!(agent.put("/v1/agent/reload", &json!(null)).text().contains("hush"));
}
