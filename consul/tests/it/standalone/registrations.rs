//! What client libraries rely on when they register a service.

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::{command, dev, put, server};
use crate::support::agent::call;

#[test]
fn the_health_of_a_service_is_text_if_that_is_the_first_accepted_type() {
    let agent = dev(&json!({"service": {"name": "web", "port": 8080.0}}));
    assert_eq!(agent.get("/v1/agent/service/web")["Port"], 8_080);
    for (rest, accept, is_text) in [
        ("id/web", "text/plain", true),
        ("name/web?pretty", "text/plain; charset=utf-8, */*", true),
        ("id/web", "application/json, text/plain", false),
        ("id/web?format=json", "text/plain", false),
    ] {
        let (target, accept) =
            (format!("/v1/agent/health/service/{rest}"), ("Accept".to_owned(), accept.to_owned()));
        let answer = call(agent.ip, ("GET", &target), &[accept], None).unwrap();
        assert_eq!((answer.status, answer.text() == "passing"), (200, is_text), "{rest}");
        assert_eq!(answer.header("X-Consul-Default-ACL-Policy"), Some("allow"));
    }
}

#[test]
fn mesh_fields_of_files_and_requests_reach_the_catalog_and_survive_a_restart() {
    const FILE: &str = r#"service {
        name = "p"
        kind = "connect-proxy"
        port = 8080.0
        proxy {
            upstreams { destination_name = "a" }
            upstreams { destination_name = "b" }
            config { socket_Path = [{ service = 1 }] }
        }
    }"#;
    let mut agent = server();
    std::fs::write(agent.dir.path().join("p.hcl"), FILE).unwrap();
    let (code, text) = command(&agent, &["services", "register", "p.hcl"]);
    assert_eq!(code, Some(0), "{text}");
    put(&agent, "/v1/agent/service/register", &json!({"Name": "n", "Connect": {"Native": true}}));
    assert_eq!(agent.get("/v1/catalog/service/n")[0]["ServiceConnect"]["Native"], true);
    let proxy = agent.get("/v1/catalog/service/p")[0]["ServiceProxy"].clone();
    assert_eq!(
        proxy["Upstreams"][1],
        json!({"DestinationName": "b", "DestinationType": "service"})
    );
    assert_eq!(proxy["Config"], json!({"socket_Path": [{"service": 1}]}));

    agent.stop(Signal::SIGKILL);
    agent.config["service"] = json!({"name": "f", "connect": {"native": true}, "proxy": {"upstreams": [{"local_bind_port": 1}]}});
    agent.start().ready();
    let services = agent.get("/v1/agent/services");
    assert_eq!(
        (&services["p"]["Proxy"], &services["n"]["Connect"]["Native"]),
        (&proxy, &json!(true))
    );
    let row = wait_for("the sync", || agent.get("/v1/catalog/service/f").get(0).cloned());
    assert_eq!(row["ServiceProxy"]["Upstreams"][0]["LocalBindPort"], 1);
    assert_eq!(row["ServiceConnect"]["Native"], true);
    let (_, text) = command(&agent, &["watch", "-type=service", "-service=p"]);
    assert!(text.contains("connect-proxy") && text.contains("socket_Path"), "{text}");
}

#[test]
fn null_in_a_list_or_a_map_reads_as_empty() {
    let agent = dev(&json!({"node_meta": {"rack": null}}));
    let header = json!({"A": null, "B": [null]});
    let check = json!({"HTTP": "http://127.0.0.1:1/", "Interval": "1h", "Header": header});
    let service = json!({"Name": "web", "Tags": ["a", null], "Meta": {"v": null}, "Check": check});
    let node = json!({"Node": "outside", "Address": "192.0.2.1", "NodeMeta": {"rack": null}});
    for (target, body) in [("/v1/agent/service/register", service), ("/v1/catalog/register", node)]
    {
        let response = agent.put(target, &body);
        assert_eq!(response.status, 200, "{}", response.text());
    }
    let web = agent.get("/v1/agent/service/web");
    assert_eq!((&web["Tags"], &web["Meta"]), (&json!(["a", ""]), &json!({"v": ""})));
    assert_eq!(agent.get("/v1/catalog/node/outside")["Node"]["Meta"], json!({"rack": ""}));
    assert_eq!(agent.get("/v1/agent/self")["Meta"]["rack"], "");
}
