//! The UI behind a proxy, with a write token, and for another datacenter.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::thread::spawn;

use serde_json::json;
use uwasa_testkit::process::Process;
use uwasa_testkit::program::Program;
use uwasa_testkit::wait::wait_for;

use super::page::Page;
use super::{dev, put, register};
use crate::support::agent::{Agent, call};
use crate::support::authority::Authority;

/// Forwards one request without its prefix `/tools`. Others get no answer.
fn forward(mut client: TcpStream, agent: Ipv4Addr) -> std::io::Result<()> {
    let (mut request, mut line) = (BufReader::new(client.try_clone()?), String::new());
    request.read_line(&mut line)?;
    let Some((method, rest)) = line.split_once(" /tools/") else { return Ok(()) };
    let mut server = TcpStream::connect((agent, 8500))?;
    write!(server, "{method} /{rest}Connection: close\r\n")?;
    let mut response = server.try_clone()?;
    spawn(move || std::io::copy(&mut request, &mut server));
    std::io::copy(&mut response, &mut client)?;
    client.shutdown(Shutdown::Both)
}

#[test]
fn it_works_under_a_content_path_behind_a_proxy_and_asks_for_the_write_token() {
    let mut agent = Agent::new(&json!({"ui_config": {"content_path": "ops/consul"}}), true);
    let (ip, proxy) = (agent.ip, TcpListener::bind((agent.ip, 0)).unwrap());
    let origin = format!("http://{}", proxy.local_addr().unwrap());
    agent.config["http_config"] = json!({"write_token": "0123456789abcdef", "response_headers": {"Access-Control-Allow-Origin": origin}});
    agent.start().ready();
    spawn(move || {
        proxy.incoming().flatten().for_each(|client| drop(spawn(move || forward(client, ip))))
    });

    let get = |path| call(ip, ("GET", path), &[], None).unwrap();
    for path in ["/", "/ui/", "/ops/consul"] {
        assert_eq!(get(path).header("location"), Some("/ops/consul/"), "{path}");
    }
    assert!(
        get("/ops/consul/")
            .header("content-security-policy")
            .unwrap()
            .starts_with("default-src 'none';")
    );
    assert_eq!(get("/ops/consul/assets/missing.js").status, 404);

    let Some(page) = Page::open_at(&agent, &format!("{origin}/tools/ops/consul/")) else { return };
    page.go("new-key", &json!({}));
    page.fill("[name=name]", "a");
    page.click("Create");
    for token in ["wrong", "0123456789abcdef"] {
        page.fill("dialog input", token);
        page.answer("write token", "Continue");
    }
    page.sees("Created a");
    assert_eq!(agent.get("/v1/kv/?keys"), json!(["a"]));
}

#[test]
fn the_switch_reads_and_writes_another_datacenter() {
    let (near, far) = (dev(&json!({})), dev(&json!({"datacenter": "far"})));
    put(&near, &format!("/v1/agent/join/{}?wan=1", far.ip), &json!(null));
    wait_for("the join", || {
        (near.get("/v1/catalog/nodes?dc=far")[0]["Datacenter"] == "far").then_some(())
    });
    register(&far, "n1", "remote", "critical");
    let Some(page) = Page::open(&near) else { return };
    page.choose("dc", "far");
    page.sees_all(&["instance registered", "examines only its own datacenter"]);
    page.click("remote");
    page.sees("remote.service.far.consul");
    page.click("KV");
    page.click("New key");
    page.fill("[name=name]", "there");
    page.click("Create");
    page.sees("Created there");
    assert_eq!(far.get("/v1/kv/?keys"), json!(["there"]));
    page.choose("dc", "dc1");
    page.sees("There are no keys here");
}

#[test]
fn a_summary_does_not_show_what_a_blocked_endpoint_hides() {
    let agent = dev(
        &json!({"http_config": {"block_endpoints": ["/v1/kv/secret/", "/v1/catalog/register"]}}),
    );
    for (view, status) in
        [("key?key=secret/a", 403), ("%6beys", 403), ("sessions", 403), ("services", 200)]
    {
        let target = format!("/v1/internal/ui/summary/{view}");
        assert_eq!(call(agent.ip, ("GET", &target), &[], None).unwrap().status, status, "{view}");
    }
}

#[test]
fn links_of_consuls_ui_open_their_view() {
    let agent = dev(&json!({}));
    register(&agent, "n1", "web", "passing");
    agent.write("/v1/kv/config/mo%20td", "hello");
    let Some(page) = Page::open(&agent) else { return };
    let root = format!("http://{}:8500/ui/", agent.ip);
    page.call("Page.navigate", &json!({"url": format!("{root}dc1/kv/config/mo%20td/edit")}));
    page.edits("hello");
    page.call("Page.navigate", &json!({"url": format!("{root}dc1/services/web/instances")}));
    page.sees("10.0.0.7:80");
    assert_eq!(page.eval("location.href"), format!("{root}#/service?dc=dc1&name=web"));

    for (path, view) in [
        ("far/services?filter=a&status=critical", "services?dc=far&search=a&status=critical"),
        ("dc1/services/a%2Fb/instances/n1/id/health-checks", "service?dc=dc1&search=n1&name=a%2Fb"),
        ("_default/~default/dc1/nodes/n1/lock-sessions", "node?dc=dc1&name=n1"),
        ("dc1/kv/config/", "kv?dc=dc1&key=config%2F"),
        ("dc1/kv/config/create", "new-key?dc=dc1&key=config"),
        ("dc1/acls/policies/1234", "policy?dc=dc1&name=1234"),
        ("dc1/overview/server-status", "servers?dc=dc1"),
        ("dc1/intentions", "not-found?dc=dc1"),
    ] {
        let translated = page.eval(&format!(
            "import('{root}assets/consul-links.js').then(({{translatedAddress}}) => {{
                history.replaceState(null, '', '{root}{path}');
                return translatedAddress();
            }})"
        ));
        assert_eq!(translated, format!("{root}#/{view}"), "{path}");
    }
}

#[test]
fn it_reads_and_writes_behind_nginx_with_https_whether_or_not_that_passes_the_host_on() {
    let Some(nginx) = Program::Nginx.or_skip() else { return };
    let (agent, dir) = (dev(&json!({})), tempfile::tempdir().unwrap());
    let ip = agent.ip;
    Authority::new("proxy").issue(dir.path(), &["consul.example"], 2100);
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path {kind};"))
        .concat();
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
         http {{ {temporary} access_log off;
           server {{ listen {ip}:8443 ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem;
             location /with-host/ {{ proxy_pass http://{ip}:8500/; proxy_set_header Host $host; }}
             location /without-host/ {{ proxy_pass http://{ip}:8500/; }} }} }}"
    );
    let file = dir.path().join("nginx.conf");
    std::fs::write(&file, config).unwrap();
    let _nginx = Process::start(nginx.command().arg("-p").arg(dir.path()).arg("-c").arg(file));
    wait_for("nginx listens", || TcpStream::connect((ip, 8443)).ok());

    let names = format!("--host-resolver-rules=MAP consul.example {ip}, MAP * ~NOTFOUND");
    for path in ["with-host", "without-host"] {
        let url = format!("https://consul.example:8443/{path}/ui/");
        let flags = [&*names, "--ignore-certificate-errors"];
        let Some(page) = Page::open_with(&agent, &url, &flags) else { return };
        page.go("new-key", &json!({}));
        page.fill("[name=name]", path);
        page.click("Create");
        page.sees(&format!("Created {path}"));
    }
    assert_eq!(agent.get("/v1/kv/?keys"), json!(["with-host", "without-host"]));
}
