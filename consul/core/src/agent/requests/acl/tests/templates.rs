//! Templated policies in other datacenters.

use serde_json::{Value, json};

use crate::acl::Object;
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT, SECONDARY};
use crate::agent::requests::task::Purpose;
use crate::entry::AclChange;
use crate::store::Acls;

fn link(template: &str, name: &str, datacenters: &[&str]) -> Value {
    json!({"TemplateName": template, "TemplateVariables": {"Name": name}, "Datacenters": datacenters})
}

fn token(net: &mut Net, body: &Value) -> String {
    net.ok(CLIENT, ROOT, "acl/token", body)["SecretID"].as_str().unwrap().to_owned()
}

fn acls(net: &mut Net, at: u8) -> Acls {
    net.agent(at).view().store.acls().clone()
}

#[test]
fn a_template_applies_only_to_its_name_and_datacenters() {
    let mut net = Net::new();
    let [web, db] = [link("builtin/service", "web", &[]), link("builtin/service", "db", &["dc2"])];
    net.ok(SECONDARY, ROOT, "acl/role", &json!({"Name": "r", "TemplatedPolicies": [db]}));
    let secret = token(&mut net, &json!({"Roles": [{"Name": "r"}], "TemplatedPolicies": [web]}));
    for (at, expected) in [(CLIENT, [200, 403, 403]), (SECONDARY, [200, 200, 403])] {
        let register =
            |name| net.put(at, &secret, "agent/service/register", &json!({"Name": name})).0;
        assert_eq!(["web", "db", "web2"].map(register), expected);
    }
}

#[test]
fn an_unknown_template_and_a_variable_with_syntax_are_refused_by_name() {
    let mut net = Net::new();
    for (template, name, named) in [
        ("builtin/api-gateway", "a", "builtin/api-gateway"),
        ("builtin/node", "", "Name"),
        ("builtin/service", r#"a" { policy = "read" } acl = "write" service "b"#, "Name"),
    ] {
        let body = json!({"TemplatedPolicies": [link(template, name, &[])]});
        let (status, text) = net.put(CLIENT, ROOT, "acl/token", &body);
        assert!(status == 400 && text.to_string().contains(named), "{text}");
    }
}

#[test]
fn an_upgraded_secondary_replaces_its_synthetic_policies() {
    let mut net = Net::new();
    net.ok(
        PRIMARY,
        ROOT,
        "acl/role",
        &json!({"Name": "r", "TemplatedPolicies": [link("builtin/dns", "", &[])]}),
    );
    let mut counts = Vec::new();
    net.pass(2);
    // What a primary of 0.1.7 has sent while this datacenter could not store templated policies.
    let mut role = acls(&mut net, PRIMARY).roles.named("r").unwrap().object.clone();
    let policy = role.grants.templates.pop().unwrap().synthetic();
    role.grants.policies.push(policy.id);
    let objects = vec![Object::Policy(policy), Object::Role(role)];
    net.agent(SECONDARY)
        .requests()
        .propose_own(Purpose::AclDuty, AclChange::Replace(Vec::new(), objects));
    for seconds in [1, 70] {
        net.pass(seconds);
        let acls = acls(&mut net, SECONDARY);
        let synthetic = acls.policies.all().filter(|row| row.object.is_synthetic()).count();
        counts.push((synthetic, acls.roles.named("r").unwrap().object.grants.templates.len()));
    }
    assert_eq!(counts, [(1, 0), (0, 1)]);
}
