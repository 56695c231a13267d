//! HTTPS, and certificates that are missing, wrong or expired.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::{Value, json};
use uwasa_testkit::wait::{DEADLINE, wait_for};

use crate::support::agent::{Agent, program};
use crate::support::authority::{Authority, SERVER};

/// Starts an agent that must fail, and returns its output.
fn refusal(prepare: impl FnOnce(&mut Agent)) -> String {
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1}), false);
    prepare(&mut agent);
    assert_eq!(agent.start().end().code(), Some(1), "{}", agent.log());
    agent.log()
}

#[test]
fn all_tls_errors_are_reported_at_startup() {
    let ours = Authority::new("ours");
    let text = refusal(|agent| {
        fs::write(agent.dir.path().join("text"), "no PEM").expect("a file");
        for (name, value) in [
            ("verify_incoming", json!(true)),
            ("verify_server_hostname", json!(true)),
            ("cert_file", json!("/nonexistent/cert.pem")),
            ("key_file", json!(agent.dir.path().join("text"))),
            ("tls_min_version", json!("ssl3")),
        ] {
            agent.config[name] = value;
        }
    });
    for line in [
        "verify_incoming needs ca_file or ca_path",
        "verify_server_hostname needs ca_file or ca_path",
        "cert_file: /nonexistent/cert.pem: no such file or directory: name a file",
        "/text has no key: it must be PEM",
        "tls_min_version cannot be \"ssl3\": use tls12 or tls13",
    ] {
        assert!(text.contains(line), "{line}\n{text}");
    }
    let text = refusal(|agent| {
        ours.certify(agent, SERVER);
        let key = fs::read(agent.dir.path().join("key.pem")).expect("a key");
        ours.issue(agent.dir.path(), &[SERVER], 2020);
        fs::write(agent.dir.path().join("key.pem"), key).expect("a file");
    });
    assert!(text.contains("cert.pem has expired on 2020-01-01T00:00:00Z: replace it"), "{text}");
    assert!(text.contains("key.pem is not that of the certificate in"), "{text}");
}

#[test]
fn a_reload_with_a_broken_certificate_changes_nothing() {
    let mut agent = Agent::new(&json!({}), true);
    Authority::new("ours").certify(&mut agent, SERVER);
    agent.start().ready();
    fs::write(agent.dir.path().join("cert.pem"), "").expect("a file");
    let answer = agent.put("/v1/agent/reload", &Value::Null);
    assert_eq!(answer.status, 500);
    assert!(answer.text().contains("cert.pem has no certificate"), "{}", answer.text());
    assert_eq!(agent.put("/v1/kv/a", &json!(1)).status, 200);
}

/// Starts an agent that also serves HTTPS.
pub(super) fn by_https(ours: &Authority, more: &Value) -> Agent {
    let mut agent = Agent::new(more, true);
    agent.config["ports"]["https"] = json!(8501);
    ours.certify(&mut agent, SERVER);
    agent.start().ready();
    agent
}

/// Connects to the HTTPS port, trusting the CA in `dir`. With `sends_certificate` it presents the client certificate there.
#[expect(deprecated, reason = "the program uses it, too")]
fn connect(
    agent: &Agent,
    dir: &Path,
    sends_certificate: bool,
) -> StreamOwned<ClientConnection, TcpStream> {
    let mut known = RootCertStore::empty();
    known.add(CertificateDer::from_pem_file(dir.join("ca.pem")).unwrap()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap();
    let config = config.with_root_certificates(known);
    let config = if sends_certificate {
        let own = CertificateDer::from_pem_file(dir.join("cert.pem")).unwrap();
        let key = PrivateKeyDer::from_pem_file(dir.join("key.pem")).unwrap();
        config.with_client_auth_cert(vec![own], key).unwrap()
    } else {
        config.with_no_client_auth()
    };
    let name = ServerName::try_from(SERVER).unwrap();
    let connection = ClientConnection::new(Arc::new(config), name).unwrap();
    let stream = TcpStream::connect((agent.ip, 8501)).expect("a connection");
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    StreamOwned::new(connection, stream)
}

/// Returns the status line of the response, or an empty string if there is none.
pub(super) fn ask(agent: &Agent, dir: &Path, sends_certificate: bool, request: &str) -> String {
    let mut stream = connect(agent, dir, sends_certificate);
    let request = format!("{request}\r\nHost: a\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
    let mut heard = Vec::new();
    // The agent closes a refused connection.
    let _ = stream.write_all(request.as_bytes()).and_then(|()| stream.read_to_end(&mut heard));
    String::from_utf8_lossy(&heard).lines().next().unwrap_or_default().to_owned()
}

#[test]
fn https_answers_as_http_does_and_asks_for_the_same_token() {
    let ours = Authority::new("ours");
    let config = json!({"http_config": {"write_token": "secret"}, "limits": {"http_max_conns_per_client": 3}});
    let agent = by_https(&ours, &config);
    let dir = agent.dir.path();
    let ask = |request| ask(&agent, dir, false, request);
    assert_eq!(ask("GET /v1/status/leader HTTP/1.1"), "HTTP/1.1 200 OK");
    assert_eq!(ask("PUT /v1/kv/a HTTP/1.1"), "HTTP/1.1 403 Forbidden");
    assert_eq!(ask("PUT /v1/kv/a HTTP/1.1\r\nX-Consul-Token: secret"), "HTTP/1.1 200 OK");
    // Idle connections count too. The previous request may still hold a slot when the next ones connect.
    let mut silent = Vec::new();
    wait_for("too many are refused", || {
        silent.extend((0..3).map(|_| TcpStream::connect((agent.ip, 8501)).expect("a connection")));
        ask("GET /v1/status/leader HTTP/1.1").is_empty().then_some(())
    });
    drop(silent);
    wait_for("there is room again", || {
        (!ask("GET /v1/status/leader HTTP/1.1").is_empty()).then_some(())
    });
}

#[test]
fn verify_incoming_https_requires_a_trusted_client_certificate() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let agent = by_https(&ours, &json!({"verify_incoming_https": true}));
    let request = "GET /v1/status/leader HTTP/1.1";
    assert_eq!(ask(&agent, agent.dir.path(), true, request), "HTTP/1.1 200 OK");
    assert_eq!(ask(&agent, agent.dir.path(), false, request), "");
    let stranger = tempfile::tempdir().unwrap();
    other.issue(stranger.path(), &["stranger"], 2100);
    ours.issue(agent.dir.path(), &[SERVER], 2100);
    fs::copy(agent.dir.path().join("ca.pem"), stranger.path().join("ca.pem")).unwrap();
    assert_eq!(ask(&agent, stranger.path(), true, request), "");
    for why in ["it shows no certificate", "its certificate is of none of the CAs"] {
        wait_for(why, || agent.log().contains(why).then_some(()));
    }
}

#[test]
fn a_reload_brings_the_new_certificate() {
    let ours = Authority::new("ours");
    let agent = by_https(&ours, &json!({}));
    let shown = || {
        let mut stream = connect(&agent, agent.dir.path(), false);
        stream.conn.complete_io(&mut stream.sock).expect("a handshake");
        stream.conn.peer_certificates().expect("a certificate")[0].to_vec()
    };
    let before = shown();
    ours.issue(agent.dir.path(), &[SERVER], 2100);
    assert_eq!(shown(), before, "nobody has told the agent");
    assert_eq!(agent.put("/v1/agent/reload", &Value::Null).status, 200);
    assert_ne!(shown(), before);
}

/// Runs a command over HTTPS. Returns its output, and whether it succeeded.
fn command(agent: &Agent, words: &[&str], environment: &[(&str, &str)]) -> (String, bool) {
    let mut command = Command::new(program());
    command.args(words).current_dir(agent.dir.path()).envs(environment.iter().copied());
    command.env("CONSUL_HTTP_ADDR", format!("{}:8501", agent.ip)).env("CONSUL_HTTP_SSL", "true");
    let done = command.output().expect("it starts");
    (
        String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned(),
        done.status.success(),
    )
}

#[test]
fn commands_ask_by_https_and_say_what_is_missing() {
    let ours = Authority::new("ours");
    let agent = by_https(&ours, &json!({"verify_incoming_https": true}));
    let shown = [("CONSUL_CLIENT_CERT", "cert.pem"), ("CONSUL_CLIENT_KEY", "key.pem")];
    let run =
        |words: &[&str], more: &[(&str, &str)]| command(&agent, words, &[&shown, more].concat());
    let (text, done) = run(&["kv", "put", "-ca-file=ca.pem", "a", "b"], &[]);
    assert!(done && text == "Success! Data written to: a\n", "{text}");
    let flags = ["kv", "get", "-ca-path=cas", "-client-cert=cert.pem", "-client-key=key.pem", "a"];
    fs::create_dir(agent.dir.path().join("cas")).unwrap();
    fs::copy(agent.dir.path().join("ca.pem"), agent.dir.path().join("cas/one.pem")).unwrap();
    assert_eq!(command(&agent, &flags, &[]), ("b\n".to_owned(), true));
    assert_eq!(
        run(&["kv", "get", "a"], &[("CONSUL_HTTP_SSL_VERIFY", "false")]),
        ("b\n".to_owned(), true)
    );
    for (words, more, why) in [
        (
            vec!["kv", "get", "a"],
            ("A", ""),
            "x509: certificate signed by unknown authority: name its CA",
        ),
        (
            vec!["kv", "get", "-tls-server-name=other", "a"],
            ("CONSUL_CACERT", "ca.pem"),
            "not other",
        ),
        (
            vec!["kv", "get", "-ca-file=none", "a"],
            ("A", ""),
            "-ca-file: none: no such file or directory",
        ),
        (
            vec!["kv", "get", "-client-key=cert.pem", "a"],
            ("CONSUL_CACERT", "ca.pem"),
            "-client-key: cert.pem has no key",
        ),
    ] {
        let (text, done) = run(&words, &[more]);
        assert!(!done && text.contains(why), "{words:?}: {text}");
    }
    let (text, done) = command(&agent, &["kv", "get", "-ca-file=ca.pem", "a"], &[]);
    assert!(!done && text.contains("it asks for a certificate"), "{text}");
}

#[test]
fn checks_verify_certificates_unless_tls_skip_verify_is_set() {
    let (ours, config) = (Authority::new("ours"), json!({"enable_agent_tls_for_checks": false}));
    let mut agent = by_https(&ours, &config);
    let url = format!("https://{}:8501/v1/status/leader", agent.ip);
    let check = |name: &str, skips: bool| json!({"Name": name, "HTTP": url, "Interval": "1s", "TLSSkipVerify": skips});
    let is = |agent: &Agent, name: &str, status: &str, why: &str| {
        wait_for(&format!("{name} is {status}"), || {
            let found = agent.get("/v1/agent/checks")[name].clone();
            let output = found["Output"].as_str()?.to_owned();
            (found["Status"] == status && output.contains(why)).then_some(())
        });
    };
    for (name, skips) in [("strict", false), ("easy", true)] {
        assert_eq!(agent.put("/v1/agent/check/register", &check(name, skips)).status, 200);
    }
    is(&agent, "easy", "passing", "200 OK");
    is(&agent, "strict", "critical", "x509: certificate signed by unknown authority");
    agent.config["enable_agent_tls_for_checks"] = json!(true);
    agent.config["checks"] = json!([{"name": "own", "http": url, "interval": "1s"}]);
    agent.save();
    assert_eq!(agent.put("/v1/agent/reload", &Value::Null).status, 200);
    is(&agent, "own", "passing", "200 OK");
}

#[test]
fn certificates_from_consul_tls_work_and_their_keys_are_private() {
    let mut agent = Agent::new(&json!({"verify_incoming": true}), true);
    agent.config["ports"]["https"] = json!(8501);
    for words in ["ca create", "cert create -server", "cert create -cli"] {
        let words: Vec<&str> = ["tls"].into_iter().chain(words.split(' ')).collect();
        let (text, done) = command(&agent, &words, &[]);
        assert!(done, "{text}");
    }
    for (setting, file) in [
        ("ca_file", "consul-agent-ca.pem"),
        ("cert_file", "dc1-server-consul-0.pem"),
        ("key_file", "dc1-server-consul-0-key.pem"),
    ] {
        agent.config[setting] = json!(agent.dir.path().join(file));
    }
    for file in
        ["consul-agent-ca-key.pem", "dc1-server-consul-0-key.pem", "dc1-cli-consul-0-key.pem"]
    {
        let mode = fs::metadata(agent.dir.path().join(file)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file}");
    }
    agent.start().ready();
    let put = [
        "kv",
        "put",
        "-ca-file=consul-agent-ca.pem",
        "-client-cert=dc1-cli-consul-0.pem",
        "-client-key=dc1-cli-consul-0-key.pem",
        "-tls-server-name=localhost",
        "a",
        "b",
    ];
    assert_eq!(command(&agent, &put, &[]), ("Success! Data written to: a\n".to_owned(), true));
    let (text, done) = command(
        &agent,
        &["tls", "cert", "create", "-client", "-key=dc1-cli-consul-0-key.pem"],
        &[],
    );
    assert!(
        !done && text.contains("is not that of the certificate in consul-agent-ca.pem"),
        "{text}"
    );
}

/// Whether a request on an open connection is answered.
fn is_answered(stream: &mut StreamOwned<ClientConnection, TcpStream>) -> bool {
    let mut heard = Vec::new();
    let mut byte = [0];
    let _ = stream.write_all(b"GET /v1/kv/absent HTTP/1.1\r\nHost: localhost\r\n\r\n");
    while !heard.ends_with(b"\r\n\r\n") && stream.read_exact(&mut byte).is_ok() {
        heard.extend(byte);
    }
    heard.starts_with(b"HTTP/1.1 404")
}

#[test]
fn a_reload_that_drops_a_ca_closes_its_https_connections_and_no_others() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let agent = by_https(&ours, &json!({"verify_incoming_https": true}));
    let (ca, guest) = (agent.dir.path().join("ca.pem"), tempfile::tempdir().unwrap());
    other.issue(guest.path(), &["guest"], 2100);
    let [own_ca, other_ca] = [&ca, &guest.path().join("ca.pem")].map(|it| fs::read(it).unwrap());
    fs::write(guest.path().join("ca.pem"), &own_ca).unwrap();
    let trust = |pem: &[u8]| {
        fs::write(&ca, pem).unwrap();
        assert_eq!(agent.put("/v1/agent/reload", &Value::Null).status, 200);
    };
    trust(&[&own_ca[..], &other_ca].concat());
    let mut open = [agent.dir.path(), guest.path()].map(|dir| connect(&agent, dir, true));
    assert_eq!(open.each_mut().map(is_answered), [true, true]);
    trust(&own_ca);
    assert_eq!(open.each_mut().map(is_answered), [true, false]);
}

#[test]
fn raw_characters_in_a_target_work_over_https() {
    let agent = by_https(&Authority::new("ours"), &json!({}));
    super::scripts::assert_raw_targets_work(connect(&agent, agent.dir.path(), false));
}

#[test]
fn a_half_close_without_close_notify_gets_its_response() {
    let agent = by_https(&Authority::new("ours"), &json!({}));
    let (mut stream, mut text) = (connect(&agent, agent.dir.path(), false), String::new());
    stream.write_all(b"GET /v1/kv/a?index=999999&wait=200ms HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    stream.sock.shutdown(std::net::Shutdown::Write).unwrap();
    stream.read_to_string(&mut text).unwrap();
    assert!(text.starts_with("HTTP/1.1 404"), "{text}");
}
