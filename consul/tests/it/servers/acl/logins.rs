//! Logins with real signatures, a real issuer and the commands.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::issuer::issuer;
use super::{NONE, ROOT, cluster, ok};
use crate::support::agent::{Agent, Response, call, program};

/// Public keys as `pem` and as a key set, and for each algorithm a JWT of the service `web`.
pub(super) fn identities() -> Value {
    serde_json::from_str(include_str!("../../../data/jwt.json")).unwrap()
}

pub(super) fn method(source: &Value) -> Value {
    let algorithms = Value::from_iter(identities()["jwts"].as_object().unwrap().keys().cloned());
    let mut config = json!({"JWTSupportedAlgs": algorithms, "BoundAudiences": "consul.io", "ClaimMappings": {"app": "app"}});
    source.as_object().unwrap().iter().for_each(|(key, value)| config[key] = value.clone());
    json!({"Name": "jobs", "Type": "jwt", "Config": config})
}

fn with_pem() -> Value {
    method(&json!({"JWTValidationPubKeys": identities()["pem"]}))
}

fn bind(agent: &Agent) {
    let rule = json!({"AuthMethod": "jobs", "BindType": "service", "BindName": "${value.app}"});
    ok(&agent.put("/v1/acl/binding-rule", &rule));
}

fn log_in(agent: &Agent, jwt: &Value) -> Response {
    agent.send_as(
        "a token that is ignored",
        "POST",
        "/v1/acl/login",
        &json!({"AuthMethod": "jobs", "BearerToken": jwt}),
    )
}

fn secret(login: &Response) -> String {
    ok(login)["SecretID"].as_str().unwrap().to_owned()
}

#[test]
fn every_algorithm_is_verified_with_keys_from_pem_and_from_a_key_set() {
    let (cluster, url) = (cluster(1, 1, |_| {}), issuer());
    let (client, jwts) = (&cluster.agents[1], identities()["jwts"].take());
    ok(&client.put("/v1/acl/auth-method", &with_pem()));
    bind(client);
    let forged = |jwt: &Value| json!(jwt.as_str().unwrap().replacen(".e", ".f", 1));
    for (algorithm, jwt) in jwts.as_object().unwrap() {
        assert_eq!(
            ok(&log_in(client, jwt))["ServiceIdentities"][0]["ServiceName"],
            "web",
            "{algorithm}"
        );
        assert!(
            log_in(client, &forged(jwt)).text().contains("verifies its signature"),
            "{algorithm}"
        );
    }
    ok(&client.put("/v1/acl/auth-method", &method(&json!({"JWKSURL": format!("{url}/keys")}))));
    jwts.as_object().unwrap().values().for_each(|jwt| drop(ok(&log_in(client, jwt))));
    ok(&client.put("/v1/acl/auth-method", &method(&json!({"OIDCDiscoveryURL": url}))));
    assert!(log_in(client, &jwts["RS256"]).text().contains("iss differs"));
    for (source, told) in [
        (json!({"JWKSURL": format!("{url}/moved?key=private")}), "/moved: the status is 302"),
        (json!({"JWKSURL": format!("{url}/inflated")}), "larger than"),
        (
            json!({"JWKSURL": url.replace("http", "https"), "JWKSCACert": "/etc/ca.pem"}),
            "not the name of a file",
        ),
        (json!({"JWTValidationPubKeys": ["key.pem"]}), "JWTValidationPubKeys[0]"),
    ] {
        let text = client.put("/v1/acl/auth-method", &method(&source)).text();
        assert!(text.contains(told) && !text.contains("private"), "{text}");
    }
    let log = cluster.agents[0].log();
    assert!(log.contains("/moved: the status is 302") && !log.contains("private"), "{log}");
}

#[test]
fn a_new_token_works_at_once_on_every_agent_and_ends_with_its_logout_or_its_method() {
    let cluster = cluster(3, 1, |_| {});
    let (client, jwt) = (&cluster.agents[3], &identities()["jwts"]["ES256"]);
    ok(&client.put("/v1/acl/auth-method", &with_pem()));
    bind(client);
    let own =
        |agent: &Agent, token: &str| agent.send_as(token, "GET", "/v1/acl/token/self?stale", &NONE);
    let tokens = cluster.agents.iter().map(|agent| {
        let token = secret(&log_in(client, jwt));
        assert_eq!(ok(&own(agent, &token))["AuthMethod"], "jobs");
        token
    });
    let tokens: Vec<_> = tokens.collect();
    let mut token = ok(&own(client, &tokens[0]));
    let target = format!("/v1/acl/token/{}", token["AccessorID"].as_str().unwrap());
    token["Description"] = "changed".into();
    assert_eq!(ok(&client.put(&target, &token))["AuthMethod"], "jobs");
    assert_eq!(client.put(&format!("{target}/clone"), &NONE).status, 400);
    assert_eq!(client.put("/v1/acl/token", &json!({"AuthMethod": "jobs"})).status, 400);

    // The agent's default token is not the one of a caller without a token.
    ok(&client.put("/v1/agent/token/default", &json!({"Token": tokens[1]})));
    let log_out = |token| client.send_as(token, "POST", "/v1/acl/logout", &NONE).status;
    assert_eq!(["", ROOT, &tokens[0], &tokens[0]].map(log_out), [403, 403, 200, 403]);
    assert_eq!(client.get("/v1/acl/tokens?authmethod=jobs").as_array().map(Vec::len), Some(3));
    let register = || {
        client
            .send_as(&tokens[2], "PUT", "/v1/agent/service/register", &json!({"Name": "web"}))
            .status
    };
    assert_eq!(register(), 200);
    ok(&client.send("DELETE", "/v1/acl/auth-method/JOBS", &NONE));
    wait_for("the client has dropped the token", || (register() == 403).then_some(()));
    assert_eq!((client.get("/v1/acl/binding-rules"), log_in(client, jwt).status), (json!([]), 403));
}

#[test]
fn the_commands_manage_logins_which_pass_through_a_backup_for_consul() {
    let cluster = cluster(1, 0, |_| {});
    let (agent, dir) = (&cluster.agents[0], cluster.agents[0].dir.path());
    let run = |line: &str| {
        let mut command = Command::new(program());
        command.args(line.split(' ')).current_dir(dir).env("CONSUL_HTTP_TOKEN", ROOT);
        let done = command.env("CONSUL_HTTP_ADDR", format!("{}:8500", agent.ip)).output().unwrap();
        (done.status.success(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
    };
    // The files are saved as `>` does in Windows PowerShell.
    let save = |name: &str, text: &str| {
        let marked = format!("\u{feff}{text}\r\n");
        let bytes: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(dir.join(name), bytes).unwrap();
    };
    save("config.json", &with_pem()["Config"].to_string());
    save("jwt", identities()["jwts"]["RS256"].as_str().unwrap());
    save("rules.hcl", r#"key "噂" { policy = "read" }"#);
    std::fs::write(dir.join("unmarked.hcl"), b"a\0c\0l\0").unwrap();
    let login = "login -method=jobs -bearer-token-file=jwt -meta=job=shop -token-sink-file";
    for (line, succeeds, told) in [
        ("acl policy create -name=wide -rules=@rules.hcl", true, "Rules:\nkey \"噂\""),
        ("acl policy create -name=bad -rules=@unmarked.hcl", false, "unmarked.hcl: line 1 is not"),
        ("acl auth-method create -name=jobs -type=jwt -config=config.json", false, "-config=@FILE"),
        ("acl auth-method create -name=jobs -type=kubernetes -config={}", false, "use jwt"),
        (
            "acl auth-method create -name=jobs -type=jwt -config=@config.json",
            true,
            "Name:          jobs\nType:          jwt\n",
        ),
        (
            "acl auth-method update -name=JOBS -max-token-ttl=1h",
            true,
            "jobs\nType:          jwt\nDescription:   \nMaxTokenTTL:   1h0m0s\nConfig:\n{",
        ),
        ("acl auth-method list", true, "jobs:\n   Type:         jwt\n"),
        (
            "acl binding-rule create -method=jobs -bind-name=${value.app}",
            true,
            "BindType:     service\nBindName:     ${value.app}\n",
        ),
        ("acl binding-rule list -method=jobs", true, ":\n   AuthMethod:   jobs\n"),
        (&format!("{login}=nowhere/token"), false, "nowhere/token"),
        (&format!("{login}=token"), true, ""),
        ("snapshot save -format=consul theirs.snap", true, ""),
        ("acl auth-method delete -name=jobs", true, "Auth method \"jobs\" deleted successfully"),
        ("snapshot restore theirs.snap", true, ""),
        (
            "acl token read -self -token-file=token",
            true,
            "login: {\"job\":\"shop\"}\nLocal:            true\nAuth Method:      jobs\n",
        ),
        ("logout -token-file=token", true, ""),
        (
            "logout -token-file=token",
            false,
            "Error destroying token: Unexpected response code: 403 (ACL not found)",
        ),
        (&format!("{login}=token"), true, ""),
    ] {
        let (has_succeeded, text) = run(line);
        assert!(has_succeeded == succeeds && text.contains(told), "{line}: {text}");
    }
    assert_eq!(agent.get("/v1/acl/tokens?authmethod=jobs").as_array().map(Vec::len), Some(1));
    assert_eq!(agent.get("/v1/acl/auth-method/jobs")["Config"], with_pem()["Config"]);
    assert_eq!(dir.join("token").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let large = vec![b' '; 1 << 20];
    assert_eq!(call(agent.ip, ("POST", "/v1/acl/login"), &[], Some(&large)).unwrap().status, 403);
}
