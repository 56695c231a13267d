//! Fields of definitions take effect or are refused by name.

use super::*;

fn problems(definition: Value) -> String {
    let mut fields = Fields::new(Style::Request, "", definition).unwrap();
    ServiceSpec::read(&mut fields);
    fields.finish_strictly(str::to_owned).unwrap_err().join("; ")
}

#[test]
fn an_empty_check_is_no_check() {
    let zeroes = json!({
        "CheckID": "", "Name": "", "Args": null, "Interval": "0s", "HTTP": "", "Header": {}, "GRPC": "", "GRPCUseTLS": false,
        "Shell": "", "DockerContainerID": "", "H2PING": "", "H2PingUseTLS": true, "TLSServerName": "", "OSService": "",
    });
    for empty in [json!({}), zeroes] {
        assert_eq!(spec(json!({"Name": "a", "Check": empty})).checks, []);
        let checks = spec(json!({"Name": "a", "Check": empty, "Checks": [{"TTL": "1s"}]})).checks;
        assert_eq!(checks.iter().map(|it| &*it.definition.id).collect::<Vec<_>>(), ["service:a"]);
    }
}

#[test]
fn what_cannot_take_effect_is_refused_by_name() {
    for (definition, name) in [
        (
            json!({"Check": {"DockerContainerID": "x"}}),
            "'check.docker_container_id' is not supported",
        ),
        (json!({"Checks": [{"OSService": "a"}]}), "'checks.os_service' is not supported"),
        (json!({"Connect": {"SidecarService": {}}}), "'connect' is not supported"),
        (json!({"SocketPath": "/s", "Port": 1}), "'socket_path' stands in place"),
        (json!({"Ports": [{"Name": "a", "Port": 1}]}), "has 0 default ports"),
        (
            json!({"Ports": [{"Name": "a", "Port": 1}, {"Name": "A", "Port": 1}]}),
            "a name of its own",
        ),
        (
            json!({"Port": 2, "Ports": [{"Name": "a", "Port": 1, "Default": true}]}),
            "in place of port",
        ),
    ] {
        let problems = problems(definition);
        assert!(problems.contains(name), "{problems}");
    }
    spec(
        json!({"Name": "a", "Connect": {"Native": false}, "Namespace": "", "Weights": {"Warning": 0}}),
    );
}

#[test]
fn a_second_kind_of_check_is_named() {
    let conflict = |check: Value| spec(json!({"Name": "a", "Check": check})).checks[0].conflict();
    let both = conflict(json!({"HTTP": "http://a/", "GRPC": "a:1", "Interval": "1s"}));
    assert!(both.is_some_and(|text| text.contains("type http, so 'grpc' has no effect")));
    assert!(conflict(json!({"AliasService": "b", "TTL": "1s"})).is_some());
    assert_eq!(conflict(json!({"AliasService": "b", "AliasNode": "n"})), None);
}

#[test]
fn the_agents_output_limit_is_default_and_bound() {
    for (given, limit, kept) in [(0, 10_000, 10_000), (5_000, 10_000, 5_000), (5_000, 100, 100)] {
        let mut spec = spec(json!({"Name": "a", "Check": {"TTL": "1s", "OutputMaxSize": given}}));
        spec.checks[0].limit_output(limit);
        assert_eq!(spec.checks[0].definition.output_max, kept);
    }
}
