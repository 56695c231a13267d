//! Templated policies in other datacenters, and with agents that do not know them.

use serde_json::{Value, json};
use uuid::Uuid;

use crate::acl::{DefaultPolicy, Object, TEMPLATES};
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT, SECONDARY};
use crate::agent::requests::task::Purpose;
use crate::api::{AclMutation, AclWrite, Operation, Request, TokenDraft};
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
fn an_older_agent_cannot_drop_the_templates_of_a_write() {
    let mut net = Net::new();
    let secret = token(&mut net, &json!({"TemplatedPolicies": [link("builtin/dns", "", &[])]}));
    let acls = acls(&mut net, PRIMARY);
    let stored = &acls.token_by_secret(&secret).unwrap().object;
    let kept = Some(stored.grants.templates.clone());
    for (templates, is_valid, level) in
        [(None, false, 4), (Some(Vec::new()), true, 4), (kept, true, 8)]
    {
        let mut draft = TokenDraft::default();
        draft.links.templates = templates;
        let write = AclWrite(Box::new(AclMutation::Token { id: Some(stored.accessor), draft }));
        assert_eq!(write.prepare(&acls, (None, 0), &mut Uuid::nil).is_ok(), is_valid);
        assert_eq!(Request::new(Operation::Acl(write)).level(), level);
    }
}

#[test]
fn synthetic_policies_have_the_rules_of_their_templates() {
    let mut net = Net::new();
    let links = TEMPLATES.each_ref().map(|it| link(it.name, "a", &["dc2"]));
    let secret = token(&mut net, &json!({"TemplatedPolicies": links}));
    let real = acls(&mut net, PRIMARY);
    let synthetic = real.with_synthetic_policies();
    assert!(synthetic.all_tokens().all(|row| row.object.grants.templates.is_empty()));
    for (datacenter, count) in [("dc1", 0), ("dc2", TEMPLATES.len())] {
        let rules = |acls: &Acls| {
            let token = &acls.token_by_secret(&secret).unwrap().object;
            let sets = acls.identity(token, datacenter, DefaultPolicy::Allow).sets;
            Vec::from_iter(sets.iter().map(|set| json!(set)["rules"].take()))
        };
        assert_eq!((rules(&real).len(), rules(&real)), (count, rules(&synthetic)));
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
    let old = acls(&mut net, PRIMARY).with_synthetic_policies();
    let policies = old.policies.all().map(|row| Object::Policy(row.object.clone()));
    let objects = policies.chain(old.roles.all().map(|row| Object::Role(row.object.clone())));
    net.agent(SECONDARY)
        .requests()
        .propose_own(Purpose::AclDuty, AclChange::Replace(Vec::new(), objects.collect()));
    for seconds in [1, 70] {
        net.pass(seconds);
        let acls = acls(&mut net, SECONDARY);
        let synthetic = acls.policies.all().filter(|row| row.object.is_synthetic()).count();
        counts.push((synthetic, acls.roles.named("r").unwrap().object.grants.templates.len()));
    }
    assert_eq!(counts, [(1, 0), (0, 1)]);
}
