//! Random policies and links: as the API takes them, and as the manual says they count.

use serde_json::{Value, json};
use uwasa_sim_engine::fact::acl::{Grants, Level, Rule};

use super::super::Io;

/// The names in the rules of each resource. The first covers all.
const PATTERNS: [(&str, &[&str]); 10] = [
    ("key", &["*", "{p}*", "{p}a*", "{p}a/*", "{p}b*", "{p}b/x*", "{p}a", "{p}a/b", "{p}b/x"]),
    ("node", &["*", "acl-*", "acl-n1", "acl-n2"]),
    ("service", &["*", "acl-*", "acl-s1*", "acl-s1", "acl-s2"]),
    ("session", &["*", "acl-n1"]),
    ("agent", &["*", "acl-n1"]),
    ("event", &["*", "acl-e"]),
    ("query", &["*", "acl-*"]),
    ("acl", &[""]),
    ("operator", &[""]),
    ("keyring", &[""]),
];

/// The position and the name of a datacenter, or of one that does not exist.
fn datacenter(io: &mut Io<'_>) -> (usize, String) {
    let names = io
        .plan
        .federation
        .as_ref()
        .map_or(std::slice::from_ref(&io.context.datacenter), |it| &it.names);
    let position = io.rng.index(names.len() + 1);
    (position, names.get(position).map_or_else(|| format!("not-{}", names.concat()), Clone::clone))
}

/// Now and then limits a policy or service identity to one datacenter.
fn limit(body: &mut Value, io: &mut Io<'_>) -> Option<usize> {
    let (position, name) = (io.rng.below(5) == 0).then(|| datacenter(io))?;
    body["Datacenters"] = json!([name]);
    Some(position)
}

pub(super) fn policy(prefix: &str, io: &mut Io<'_>) -> (Value, Grants) {
    use Level::{Deny, List, Read, Write};
    let (mut body, mut grants) = (json!({}), Grants::default());
    let only_in = limit(&mut body, io);
    for (resource, patterns) in PATTERNS {
        for _ in 0..io.rng.index(2 + patterns.len() / 3) {
            let pattern = patterns[io.rng.index(patterns.len())].replace("{p}", prefix);
            let list = if resource == "key" && pattern.ends_with('*') { List } else { Read };
            let level = [Read, list, Write, Write, Deny][io.rng.index(5)];
            grants.rules.push((Rule::new(resource, &pattern, level), only_in));
        }
    }
    body["Rules"] =
        grants.rules.iter().map(|(rule, _)| rule.to_string()).collect::<Vec<_>>().join("\n").into();
    (body, grants)
}

/// What the service identity `acl-s1` gives.
pub(super) fn of_service(only_in: Option<usize>) -> Grants {
    let writes =
        ["acl-s1", "acl-s1-sidecar-proxy"].map(|it| Rule::new("service", it, Level::Write));
    let reads = ["service", "node"].map(|it| Rule::new(it, "*", Level::Read));
    Grants {
        rules: writes.into_iter().chain(reads).map(|it| (it, only_in)).collect(),
        links: Vec::new(),
    }
}

/// The links of a role or token. `targets` are the field, the number and the id of each object that it can link to.
pub(super) fn links(
    targets: &[(&str, u32, &str)],
    is_local: bool,
    io: &mut Io<'_>,
) -> (Value, Grants) {
    let (mut body, mut grants) = (json!({}), Grants::default());
    let mut add = |field: &str, link: Value| match body[field].as_array_mut() {
        Some(all) => all.push(link),
        None => body[field] = json!([link]),
    };
    for (field, number, id) in targets.iter().filter(|_| io.rng.below(3) > 0) {
        add(field, json!({"ID": id}));
        grants.links.push(*number);
    }
    let reads = |resource| Rule::new(resource, "*", Level::Read);
    let all =
        |level| PATTERNS.map(|(resource, names)| (Rule::new(resource, names[0], level), None));
    match io.rng.below(14) {
        0 => {
            add("Policies", json!({"Name": "global-management"}));
            grants.rules.extend(all(Level::Write));
        }
        // It is replicated only from its first link on, which the model does not follow.
        1 if io.plan.federation.is_none() => {
            add("Policies", json!({"Name": "builtin/global-read-only"}));
            grants.rules.extend(all(Level::List));
        }
        2 => {
            let mut identity = json!({"ServiceName": "acl-s1"});
            let only_in = if is_local { None } else { limit(&mut identity, io) };
            add("ServiceIdentities", identity);
            grants.rules.extend(of_service(only_in).rules);
        }
        3 => {
            let (position, name) = datacenter(io);
            add("NodeIdentities", json!({"NodeName": "acl-n1", "Datacenter": name}));
            let rules = [Rule::new("node", "acl-n1", Level::Write), reads("service")];
            grants.rules.extend(rules.map(|it| (it, Some(position))));
        }
        4..=6 => {
            for _ in 0..=io.rng.below(2) {
                let (mut link, rules) = template(io);
                let only_in = if is_local { None } else { limit(&mut link, io) };
                add("TemplatedPolicies", link);
                grants.rules.extend(rules.into_iter().map(|it| (it, only_in)));
            }
        }
        _ => {}
    }
    (body, grants)
}

/// A link to a random template, and its rules by the table under "Templated policies".
fn template(io: &mut Io<'_>) -> (Value, Vec<Rule>) {
    type Row = (&'static str, &'static str, &'static [[&'static str; 2]], &'static [&'static str]);
    const SERVICE: &[[&str; 2]] = &[["service", "acl-s2"], ["service", "acl-s2-sidecar-proxy"]];
    const TEMPLATES: [Row; 5] = [
        ("service", "acl-s2", SERVICE, &["service", "node"]),
        ("node", "acl-n2", &[["node", "acl-n2"]], &["service"]),
        ("dns", "", &[], &["service", "node", "query"]),
        ("nomad-client", "", &[["service", "*"]], &["agent", "node", "key"]),
        ("nomad-server", "", &[["service", "*"], ["acl", ""]], &["agent", "node"]),
    ];
    let (template, name, writes, reads) = TEMPLATES[io.rng.index(TEMPLATES.len())];
    let mut link = json!({"TemplateName": format!("builtin/{template}")});
    if !name.is_empty() {
        link["TemplateVariables"] = json!({"Name": name});
    }
    let writes = writes.iter().map(|[resource, name]| Rule::new(resource, name, Level::Write));
    (link, writes.chain(reads.iter().map(|it| Rule::new(it, "*", Level::Read))).collect())
}
