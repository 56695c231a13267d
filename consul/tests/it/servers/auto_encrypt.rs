//! Clients that get their certificates from the servers, and what such a certificate does not allow.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;

use rcgen::{CertificateParams, KeyPair, SanType};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::{Value, json};
use uwasa_testkit::wait::{DEADLINE, wait_for};

use super::acl::{self, NONE, ROOT, Token, ok};
use super::tls::fails_because;
use crate::support::agent::Agent;
use crate::support::authority::{Authority, SERVER};
use crate::support::cluster::Cluster;

fn secured(servers: usize, clients: usize) -> Cluster {
    let (authority, mut cluster) = (Authority::new("ours"), Cluster::prepared(servers, clients));
    cluster.set_retry_join(1);
    for (at, agent) in cluster.agents.iter_mut().enumerate() {
        acl::enable(agent);
        authority.certify(agent, SERVER);
        let config = &mut agent.config;
        config["verify_outgoing"] = json!(true);
        if at < servers {
            (config["verify_incoming"], config["bootstrap_expect"]) = (json!(true), json!(1));
            config["auto_encrypt"] = json!({"allow_tls": true});
            config["acl"]["tokens"]["default"] = json!(ROOT);
        } else {
            (config["cert_file"], config["key_file"]) = (json!(""), json!(""));
            let hosts = ["a.example", "bücher.example", SERVER];
            config["auto_encrypt"] =
                json!({"tls": true, "dns_san": hosts, "ip_san": ["192.0.2.7"]});
            config["performance"]["rpc_hold_timeout"] = json!("2s");
            config["ports"]["https"] = json!(8501);
        }
    }
    cluster
}

fn root(agent: &Agent) -> String {
    wait_for("a CA", || {
        let roots = agent.send("GET", "/v1/connect/ca/roots", &NONE);
        assert!(!roots.text().contains("PRIVATE"));
        (roots.status == 200)
            .then(|| roots.json()["Roots"][0]["RootCert"].as_str().map(str::to_owned))?
    })
}

fn writes(agent: &Agent) {
    wait_for("a write", || (agent.put("/v1/kv/a", &json!(1)).status == 200).then_some(()));
}

fn logs(agent: &Agent, text: &str) {
    wait_for(text, || agent.log().contains(text).then_some(()));
}

/// Sends bytes over TLS without a certificate, and reads until the connection ends.
fn exchange(stream: TcpStream, ca: &str, name: &'static str, request: &[u8]) -> String {
    let mut known = RootCertStore::empty();
    known.add(CertificateDer::from_pem_slice(ca.as_bytes()).unwrap()).unwrap();
    #[expect(deprecated, reason = "the other provider needs a C library")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(known)
        .with_no_client_auth();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    let connection = ClientConnection::new(Arc::new(config), name.try_into().unwrap()).unwrap();
    let (mut stream, mut reply) = (StreamOwned::new(connection, stream), Vec::new());
    let _ = stream.write_all(request).and_then(|()| stream.read_to_end(&mut reply));
    String::from_utf8_lossy(&reply).into_owned()
}

fn serves_https(client: &Agent, ca: &str, name: &'static str) -> bool {
    let stream = TcpStream::connect((client.ip, 8501)).unwrap();
    exchange(stream, ca, name, b"GET /v1/status/leader HTTP/1.0\r\n\r\n").contains(":8300")
}

fn call(server: &Agent, method: &str, token: &str, csr: &str) -> String {
    let mut request = Vec::new();
    for map in [["ServiceMethod", method, "Seq", ""], ["Token", token, "CSR", csr]] {
        request.push(0x82);
        for text in map {
            let length = u32::try_from(text.len()).unwrap().to_be_bytes();
            request.extend([&[0xdb][..], &length, text.as_bytes()].concat());
        }
    }
    let mut stream = TcpStream::connect((server.ip, 8300)).unwrap();
    stream.write_all(&[7]).unwrap();
    exchange(
        stream,
        &fs::read_to_string(server.dir.path().join("ca.pem")).unwrap(),
        SERVER,
        &request,
    )
}

#[test]
fn a_client_waits_for_its_server_and_token_and_follows_a_new_ca() {
    let mut cluster = secured(1, 1);
    cluster.agents[1].config["acl"]["tokens"] = json!({});
    cluster.agents[0].config["verify_server_hostname"] = json!(true);
    cluster.agents[1].start();
    cluster.agents[0].start().ready();
    let remedy = "set acl.tokens.agent to a token with node:write";
    logs(&cluster.agents[1], remedy);
    fails_because(&cluster.agents[1], remedy);
    cluster.agents[1].config["acl"]["tokens"] = json!({"agent": ROOT});
    let [server, client] = &cluster.agents[..] else { unreachable!() };
    client.save();
    client.signal(nix::sys::signal::Signal::SIGHUP);
    writes(client);
    for agent in [server, client] {
        assert_eq!(agent.put("/v1/agent/reload", &NONE).status, 200);
    }
    let first = root(client);
    let pem = client.send("GET", "/v1/connect/ca/roots?pem=true", &NONE);
    assert_eq!(pem.text().trim(), first.trim());
    assert_eq!(client.send("GET", "/v1/connect/ca/roots?pem=x", &NONE).status, 400);
    assert_eq!(client.get("/v1/connect/ca/roots?pem=0")["Roots"][0]["PrivateKeyBits"], 256);
    let gauges = client.get("/v1/agent/metrics")["Gauges"].clone();
    let is_expiry = |it: &&Value| it["Name"].to_string().contains("tls.auto_encrypt.expiry");
    let left = gauges.as_array().unwrap().iter().find(is_expiry).unwrap()["Value"].as_f64();
    assert!((71.0..72.0).contains(&(left.unwrap() / 3_600.0)), "{left:?}");
    logs(client, "takes over verify_server_hostname");
    logs(client, "dns_san: \"server.dc1.consul\" is skipped");
    let names = ["localhost", "::1", "a.example", "192.0.2.7", "b.example"];
    assert_eq!(names.map(|it| serves_https(client, &first, it)), [true, true, true, true, false]);

    let route = "/v1/operator/auto-encrypt/ca";
    assert_eq!(server.send_as("anonymous", "DELETE", route, &NONE).status, 403);
    assert_eq!(ok(&server.send("DELETE", route, &NONE)), true);
    let second = root(server);
    wait_for("a new certificate", || serves_https(client, &second, "localhost").then_some(()));
    assert!(first != second && !server.log().contains("PRIVATE"));
    ["created the CA", "was deleted"].into_iter().for_each(|text| logs(server, text));
}

#[test]
fn the_remedy_for_a_refused_token_that_was_saved_names_its_file_and_works() {
    let mut cluster = secured(1, 1);
    cluster.agents[1].config["acl"]["enable_token_persistence"] = json!(true);
    cluster.start();
    let client = &cluster.agents[1];
    logs(client, "agent running");
    writes(client);
    assert_eq!(client.put("/v1/agent/token/agent", &json!({"Token": "deleted"})).status, 200);
    cluster.kill(&[1]);
    cluster.start();
    let client = &cluster.agents[1];
    let error = fails_because(client, "acl-tokens.json");
    let path = error.split(' ').find(|it| it.contains("acl-tokens.json")).unwrap();
    fs::write(path.trim_end_matches(','), "{}").unwrap();
    client.signal(nix::sys::signal::Signal::SIGHUP);
    writes(client);
}

#[test]
fn a_caller_without_a_certificate_gets_only_its_own_and_cannot_serve_with_it() {
    let (mut cluster, key) = (secured(2, 0), KeyPair::generate().unwrap());
    cluster.agents[0].start().ready();
    let [server, other] = &mut cluster.agents[..] else { unreachable!() };
    let (ca, token) =
        (root(server), Token::new(server, "a", r#"node "a" { policy = "write" }"#).secret);
    let csr = |nodes: &[&str], host: &str| {
        let mut params = CertificateParams::new([host.to_owned()]).unwrap();
        let uri = |node| format!("spiffe://unknown/agent/client/dc/dc1/id/{node}");
        params
            .subject_alt_names
            .extend(nodes.iter().map(|it| SanType::URI(uri(it).try_into().unwrap())));
        params.serialize_request(&key).unwrap().pem().unwrap()
    };
    let (sign, valid) = ("AutoEncrypt.Sign", csr(&["a"], "a"));
    for (token, csr, why) in [
        ("", valid.clone(), "Permission denied"),
        (&token, csr(&["b"], "a"), "Permission denied"),
        (&token, csr(&["a", "b"], "a"), "exactly one URI"),
        (ROOT, csr(&["a"], SERVER), "name of a server"),
        (ROOT, "x".to_owned(), "cannot be signed"),
    ] {
        let reply = call(server, sign, token, &csr);
        assert!(reply.contains(why) && !reply.contains("BEGIN"), "{why}: {reply}");
    }
    assert_eq!(call(server, "KVS.Get", ROOT, &valid), "");
    assert_eq!(call(server, sign, ROOT, &(valid.clone() + &"\n".repeat(1 << 16))), "");

    // The worst case: no verify_server_hostname, and the issuing CA in ca_file.
    let reply = call(server, sign, &token, &valid);
    let certificate = &reply[reply.find("-----BEGIN").unwrap()..reply.rfind("-----").unwrap() + 5];
    let file = |agent: &Agent, name| agent.dir.path().join(name);
    let both = fs::read_to_string(file(server, "ca.pem")).unwrap() + &ca;
    [&*server, other].iter().for_each(|it| fs::write(file(it, "ca.pem"), &both).unwrap());
    fs::write(file(other, "cert.pem"), certificate).unwrap();
    fs::write(file(other, "key.pem"), key.serialize_pem()).unwrap();
    assert_eq!(server.put("/v1/agent/reload", &NONE).status, 200);
    other.config["bootstrap_expect"] = json!(0);
    other.start();
    for way in ["refused the connection", "no way to the server"] {
        let is_it = |line: &str| line.contains(way) && line.contains("it acts as a server");
        wait_for(way, || server.log().lines().any(is_it).then_some(()));
    }
    assert_eq!(other.get("/v1/status/leader"), "");
}

#[test]
fn a_client_returns_to_its_own_certificate_when_the_servers_stop_issuing() {
    let mut cluster = secured(1, 1);
    for (key, file) in [("cert_file", "cert.pem"), ("key_file", "key.pem")] {
        cluster.agents[1].config[key] = json!(cluster.agents[1].dir.path().join(file));
    }
    cluster.start();
    logs(&cluster.agents[1], "got a certificate");
    cluster.agents[0].config["auto_encrypt"] = json!({});
    cluster.kill(&[0]);
    cluster.start();
    writes(&cluster.agents[1]);
}
