//! The requests that tokens are tried on, with the rights that `docs/consul/acl.md` asks for.
//!
//! `{p}` is the prefix of the group's keys, and `{id}` the session or query that a request aims at. No request removes a row
//! that another one looks for: such writes have a condition that fails.

use uwasa_sim_engine::fact::acl::Kind;

/// The variables of keys, nodes and services. A request has one value of each; its rows have all values of those that it lacks.
pub(super) const VARIABLES: [(&str, &[&str]); 3] =
    [("{k}", &["a", "ab", "a/b", "b"]), ("{n}", &["1", "2"]), ("{s}", &["1", "2"])];

/// The steps of the transaction that creates the rows.
pub(super) const ROWS: [&str; 5] = [
    r#"{"KV":{"Verb":"set","Key":"{p}{k}"}}"#,
    r#"{"Node":{"Verb":"set","Node":{"Node":"acl-n{n}","Address":"192.0.2.{n}"}}}"#,
    r#"{"Service":{"Verb":"set","Node":"acl-n{n}","Service":{"ID":"acl-i{n}{s}","Service":"acl-s{s}","Address":"192.0.2.{n}{s}"}}}"#,
    r#"{"Check":{"Verb":"set","Check":{"Node":"acl-n{n}","CheckID":"acl-c{n}{s}","ServiceID":"acl-i{n}{s}","Status":"passing"}}}"#,
    r#"{"Check":{"Verb":"set","Check":{"Node":"acl-n{n}","CheckID":"acl-h{n}","Status":"passing"}}}"#,
];
/// The node whose agent endpoints are tried, and its services.
pub(super) const NODE: &str = "acl-n1";
pub(super) const LOCAL_SERVICE: &str = r#"PUT agent/service/register {"ID":"acl-i1{s}","Name":"acl-s{s}","Check":{"CheckID":"acl-c1{s}","TTL":"9s"}}"#;

/// A JSON string that shows a row, and what it needs.
type Row = (&'static str, &'static str);

const BOTH: &str = "node:read:acl-n{n} service:read:acl-s{s}";
const KEYS: Row = ("{p}{k}", "key:read:{p}{k}");
const NODES: Row = ("acl-n{n}", "node:read:acl-n{n}");
const INSTANCES: Row = ("acl-i{n}{s}", BOTH);
const CHECKS: Row = ("acl-c{n}{s}", BOTH);
const NODE_CHECKS: Row = ("acl-h{n}", "node:read:acl-n{n}");
const SESSION: Row = ("{id}", "session:read:acl-n1");
const READ_QUERY: &str = "query:read:acl-q | acl:write:";
const READ_SERVICE: &str = "service:read:acl-s{s}";
const WRITE_SERVICE: &str = "service:write:acl-s{s}";
const WRITE_SERVICES: &str = "service:write:acl-s1 service:write:acl-s2";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// It goes through the log.
    Write,
    /// It has a consistency mode.
    Read,
    /// Whoever gets it answers at once.
    Direct,
}

pub(super) struct Endpoint {
    /// The method, the target under `/v1/`, and the body if there is one.
    pub(super) request: &'static str,
    pub(super) needs: &'static str,
    pub(super) class: Class,
    pub(super) aims_at: Option<Kind>,
    pub(super) rows: &'static [Row],
    /// A header tells that rows are hidden.
    pub(super) is_filtered: bool,
}

const fn direct(request: &'static str, needs: &'static str) -> Endpoint {
    Endpoint { request, needs, class: Class::Direct, aims_at: None, rows: &[], is_filtered: false }
}

const fn write(request: &'static str, needs: &'static str) -> Endpoint {
    Endpoint { class: Class::Write, ..direct(request, needs) }
}

const fn read(request: &'static str, needs: &'static str) -> Endpoint {
    Endpoint { class: Class::Read, ..direct(request, needs) }
}

const fn list(request: &'static str, rows: &'static [Row]) -> Endpoint {
    Endpoint { rows, is_filtered: true, ..read(request, "").on(Kind::Rows) }
}

impl Endpoint {
    const fn on(self, kind: Kind) -> Self {
        Self { aims_at: Some(kind), ..self }
    }
}

/// The blocking query, and the write that wakes it. The flags of a key say when its write began.
pub(super) const WATCH: &Endpoint = &read("GET kv/{p}a", "key:read:{p}a");
/// The reads that a view answers.
pub(super) const OF_VIEWS: &[Endpoint] = &[
    Endpoint { needs: "key:list:{p}", ..list("GET kv/{p}?recurse", &[KEYS]) },
    list("GET catalog/nodes", &[NODES]),
    list("GET catalog/services", &[("acl-s{s}", READ_SERVICE)]),
    list("GET health/service/acl-s{s}?passing", &[INSTANCES]),
];
pub(super) const WAKE: &str = "PUT kv/{p}a?flags={now}";

/// The most frequent ones. They also go to other datacenters.
pub(super) const PLAIN: &[Endpoint] = &[
    write("PUT kv/{p}{k}?flags={now}", "key:write:{p}{k}"),
    read("GET kv/{p}{k}", "key:read:{p}{k}"),
];

#[rustfmt::skip]
pub(super) const OF_SERVERS: &[Endpoint] = &[
    read("GET kv/{p}{k}?raw", "key:read:{p}{k}"),
    write("DELETE kv/{p}{k}?cas=1", "key:write:{p}{k}"),
    write("DELETE kv/{p}b/?recurse", "key:tree:{p}b/"),
    write("PUT kv/{p}b/x?acquire={id}", "key:write:{p}b/x").on(Kind::Session),
    Endpoint { needs: "key:list:{p}", ..list("GET kv/{p}?recurse", &[KEYS]) },
    Endpoint { needs: "key:list:{p}", ..list("GET kv/{p}?keys", &[KEYS]) },
    write(r#"PUT txn [{"KV":{"Verb":"set","Key":"{p}b/x"}},{"KV":{"Verb":"set","Key":"{p}{k}"}}]"#, "key:write:{p}b/x key:write:{p}{k}"),
    write(r#"PUT txn [{"KV":{"Verb":"delete-tree","Key":"{p}b/"}}]"#, "key:tree:{p}b/"),
    read(r#"PUT txn [{"KV":{"Verb":"check-index","Key":"{p}{k}","Index":1}}]"#, "key:read:{p}{k}"),
    list(r#"PUT txn [{"KV":{"Verb":"get","Key":"{p}{k}"}}]"#, &[KEYS]),
    list(r#"PUT txn [{"KV":{"Verb":"get-tree","Key":"{p}"}}]"#, &[KEYS]),
    list(r#"PUT txn [{"Node":{"Verb":"get","Node":{"Node":"acl-n{n}"}}}]"#, &[NODES]),
    list(r#"PUT txn [{"Service":{"Verb":"get","Node":"acl-n1","Service":{"ID":"acl-i1{s}"}}}]"#, &[("acl-i1{s}", READ_SERVICE)]),
    list(r#"PUT txn [{"Check":{"Verb":"get","Check":{"Node":"acl-n1","CheckID":"acl-c1{s}"}}}]"#, &[("acl-c1{s}", READ_SERVICE)]),
    write(r#"PUT txn [{"Node":{"Verb":"delete-cas","Node":{"Node":"acl-n{n}","ModifyIndex":1}}}]"#, "node:write:acl-n{n}"),
    write(r#"PUT txn [{"Service":{"Verb":"cas","Node":"acl-n1","Service":{"ID":"acl-i11","Service":"acl-s2","ModifyIndex":1}}}]"#, WRITE_SERVICES).on(Kind::Rows),
    write(r#"PUT txn [{"Service":{"Verb":"delete-cas","Node":"acl-n1","Service":{"ID":"acl-i1{s}","ModifyIndex":1}}}]"#, WRITE_SERVICE).on(Kind::Rows),
    write(r#"PUT txn [{"Service":{"Verb":"cas","Node":"acl-n1","Service":{"ID":"consul","Service":"acl-s1","ModifyIndex":1}}}]"#, "service:write:acl-s1 service:write:consul"),
    write(r#"PUT txn [{"Check":{"Verb":"cas","Check":{"Node":"acl-n1","CheckID":"acl-c11","ServiceID":"acl-i12","ModifyIndex":1}}}]"#, WRITE_SERVICES).on(Kind::Rows),
    write(r#"PUT txn [{"Check":{"Verb":"cas","Check":{"Node":"acl-n1","CheckID":"serfHealth","ServiceID":"acl-i11","ModifyIndex":1}}}]"#, "service:write:acl-s1 node:write:acl-n1").on(Kind::Rows),
    write(r#"PUT catalog/register {"Node":"acl-n{n}","Address":"192.0.2.{n}","NodeMeta":{"at":"{now}"}}"#, "node:write:acl-n{n}"),
    write(r#"PUT catalog/register {"Node":"acl-n{n}","SkipNodeUpdate":true,"Service":{"Service":"acl-s{s}"}}"#, WRITE_SERVICE).on(Kind::Rows),
    write(r#"PUT catalog/register {"Node":"acl-n{n}","SkipNodeUpdate":true,"Check":{"CheckID":"acl-h{n}","Status":"passing"}}"#, "node:write:acl-n{n}").on(Kind::Rows),
    write(r#"PUT catalog/deregister {"Node":"acl-n{n}","ServiceID":"acl-s{s}"}"#, "service:write:acl-s{s} | node:write:acl-n{n}"),
    write(r#"PUT catalog/deregister {"Node":"acl-n3"}"#, "node:write:acl-n3"),
    write(r#"PUT coordinate/update {"Node":"acl-n{n}","Coord":{"Vec":[0,0,0,0,0,0,0,0]}}"#, "node:write:acl-n{n}"),
    read("GET coordinate/node/acl-n{n}", "node:read:acl-n{n}"),
    list("GET catalog/nodes", &[NODES]),
    list("GET catalog/services", &[("acl-s{s}", READ_SERVICE)]),
    list("GET catalog/service/acl-s{s}", &[INSTANCES]),
    list("GET catalog/node/acl-n{n}", &[NODES, INSTANCES]),
    list("GET health/service/acl-s{s}", &[INSTANCES]),
    list("GET health/checks/acl-s{s}", &[CHECKS]),
    list("GET health/node/acl-n{n}", &[CHECKS, NODE_CHECKS]),
    list("GET health/state/passing", &[CHECKS, NODE_CHECKS]),
    Endpoint { rows: &[("192.0.2.{n}{s}", BOTH)], ..direct("DNS acl-s{s}", "").on(Kind::Rows) },
    write(r#"PUT session/create {"Node":"acl-n{n}","Checks":[]}"#, "session:write:acl-n{n}"),
    direct("PUT session/renew/{id}", "session:write:acl-n1").on(Kind::Session),
    write("PUT session/destroy/{id}", "session:write:acl-n1").on(Kind::Session),
    list("GET session/info/{id}", &[SESSION]).on(Kind::Session),
    list("GET session/node/acl-n1", &[SESSION]).on(Kind::Session),
    list("GET session/list", &[SESSION]).on(Kind::Session),
    write(r#"POST query {"Name":"acl-q-{now}","Service":{"Service":"acl-s1"}}"#, "query:write:acl-q"),
    write("DELETE query/{id}", "query:write:acl-q").on(Kind::Query),
    read("GET query/{id}", READ_QUERY).on(Kind::Query),
    list("GET query", &[("{id}", READ_QUERY)]).on(Kind::Query),
    list("GET query/{id}/execute", &[("acl-i{n}1", "node:read:acl-n{n} service:read:acl-s1")]).on(Kind::Query),
    direct("GET operator/raft/configuration", "operator:read:"),
    direct("GET operator/autopilot/configuration", "operator:read:"),
    write("PUT operator/autopilot/configuration?cas=999999999 {}", "operator:write:"),
    read("GET operator/usage", "operator:read:"),
    read("GET acl/roles", "acl:read:"),
    direct("GET operator/load", "operator:read:"),
    direct("GET operator/autopilot/health", "operator:read:"),
    read("GET acl/templated-policies", "acl:read:"),
    read("GET connect/ca/roots", ""),
];

/// A secondary datacenter would pass these on.
#[rustfmt::skip]
pub(super) const OF_PRIMARY: &[Endpoint] = &[
    read("GET acl/token/00000000-0000-0000-0000-000000000002?expanded", "acl:read:"),
    write("DELETE acl/role/11111111-1111-4111-8111-111111111111", "acl:write:"),
    Endpoint { rows: &[("anonymous", "acl:write:")], ..read("GET acl/token/00000000-0000-0000-0000-000000000002", "acl:read:") },
];

#[rustfmt::skip]
pub(super) const OF_AGENTS: &[Endpoint] = &[
    direct(r#"PUT agent/service/register {"Name":"acl-s{s}"}"#, WRITE_SERVICE),
    direct(r#"PUT agent/service/register {"Name":"ACL-S{s}"}"#, "service:write:ACL-S{s}"),
    direct(r#"PUT agent/service/register {"Name":"acl-s{s}-sidecar-proxy"}"#, "service:write:acl-s{s}-sidecar-proxy"),
    direct(r#"PUT agent/service/register {"ID":"acl-i11","Name":"acl-s2"}"#, WRITE_SERVICES),
    direct(r#"PUT agent/service/register {"ID":"consul","Name":"acl-s1"}"#, "service:write:acl-s1 service:write:consul"),
    direct("PUT agent/service/deregister/acl-i1{s}", WRITE_SERVICE),
    direct("PUT agent/service/maintenance/acl-i1{s}?enable=true", WRITE_SERVICE),
    direct("PUT agent/maintenance?enable=true", "node:write:acl-n1"),
    direct(r#"PUT agent/check/register {"Name":"c","TTL":"9s"}"#, "node:write:acl-n1"),
    direct(r#"PUT agent/check/register {"Name":"acl-c11","ServiceID":"acl-i12","TTL":"9s"}"#, WRITE_SERVICES),
    direct(r#"PUT agent/check/register {"Name":"_node_maintenance","ServiceID":"acl-i11","TTL":"9s"}"#, "service:write:acl-s1 node:write:acl-n1"),
    direct(r#"PUT agent/check/register {"Name":"c","ServiceID":"acl-i11","AliasNode":"acl-n2","AliasService":"acl-s2"}"#, "service:write:acl-s1 node:read:acl-n2 service:read:acl-s2"),
    direct("PUT agent/check/deregister/acl-c1{s}", WRITE_SERVICE),
    direct("PUT agent/check/pass/acl-c1{s}", WRITE_SERVICE),
    direct("GET agent/health/service/id/acl-i1{s}", READ_SERVICE),
    direct("GET agent/health/service/name/acl-s{s}", READ_SERVICE),
    list("GET agent/services", &[("acl-i1{s}", READ_SERVICE)]),
    list("GET agent/checks", &[("acl-c1{s}", READ_SERVICE)]),
    direct("GET agent/self", "agent:read:acl-n1"),
    direct("GET agent/metrics", "agent:read:acl-n1"),
    direct("PUT agent/reload", "agent:write:acl-n1"),
    direct("PUT agent/leave", "agent:write:acl-n1"),
    direct("GET agent/host", "operator:read:"),
    direct("PUT agent/force-leave/acl-n2", "operator:write:"),
    direct("PUT event/fire/acl-e", "event:write:acl-e"),
    direct("GET operator/keyring", "keyring:read:"),
    direct(r#"POST operator/keyring {"Key":"AAAAAAAAAAAAAAAAAAAAAA=="}"#, "keyring:write:"),
    direct("PUT snapshot x", "acl:write:"),
    direct("GET acl/report", "acl:read:"),
];
