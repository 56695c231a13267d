//! The HTTP form of a request, as the manual gives it.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value as Json, json};
use uwasa_sim_engine::fact::api::{
    ApiCall, Data, Entry, HttpRequest, Id, KEYS, Mode, Query, Read, Request, Select, Session,
    Status, Step, Value,
};

use super::namespace::Namespace;

/// Check 1 has a definition with this URL, which the store keeps apart from the row. Nothing requests it.
pub(super) const CHECK_URL: &str = "http://192.0.2.1/";

pub(super) fn bytes_of(Value(number, size): Value) -> Vec<u8> {
    let mut bytes = format!("{number:010}").into_bytes();
    bytes.resize(size as usize, b'a' + number.to_le_bytes()[0] % 26);
    bytes
}

pub(super) const fn status_name(status: Status) -> &'static str {
    match status {
        Status::Passing => "passing",
        Status::Warning => "warning",
        Status::Critical => "critical",
    }
}

/// A name for each bit that is set.
fn names(letter: &str, bits: u8) -> Vec<String> {
    (0..8).filter(|bit| bits & (1 << bit) != 0).map(|bit| format!("{letter}{bit}")).collect()
}

fn put(path: &str, body: &Json) -> HttpRequest {
    HttpRequest { body: body.to_string().into(), ..bare("PUT", path) }
}

fn bare(method: &'static str, path: &str) -> HttpRequest {
    HttpRequest { method, target: format!("/v1/{path}"), ..HttpRequest::default() }
}

fn selection(select: Select, port_field: &str) -> String {
    match select {
        // Tags match in any case.
        Select::Tags(tags) => names("tag=T", tags).join("&"),
        Select::Zone(zone) => format!("node-meta=zone:z{zone}"),
        Select::Port(port) => format!("filter={port_field}%3D%3D{port}"),
    }
}

impl Namespace {
    pub(super) fn encode(&self, call: &ApiCall) -> HttpRequest {
        let mut http = match &call.request {
            Request::Read(read) => self.read(read),
            Request::Kv(step) => self.key_write(*step),
            Request::Txn(steps) => self.transaction(steps),
            Request::Register { rows, skips_node_update } => {
                self.register(rows, *skips_node_update)
            }
            Request::Remove(id) => self.remove(*id),
            Request::CreateSession(number, session) => self.create_session(*number, *session),
            Request::Renew(number) => bare("PUT", &format!("session/renew/{}", self.uuid(*number))),
            Request::PutQuery { number, query, is_new } => self.put_query(*number, *query, *is_new),
            Request::Limit(_) => call.http.clone(),
        };
        let mode = match call.mode {
            Mode::Default => None,
            Mode::Consistent => Some("consistent".to_owned()),
            Mode::Stale(None) => Some("stale".to_owned()),
            Mode::Stale(Some(limit)) => Some(format!("max_stale={limit}ns")),
        };
        let blocking =
            call.blocking.as_ref().map(|it| format!("index={}&wait={}ns", it.index, it.wait));
        for parameter in mode.into_iter().chain(blocking) {
            http.target.push(if http.target.contains('?') { '&' } else { '?' });
            http.target.push_str(&parameter);
        }
        http
    }

    fn key(&self, key: u8) -> String {
        format!("{}{}", self.prefix, KEYS[usize::from(key)])
    }

    fn node(&self, node: u8) -> String {
        format!("{}n{node}", self.prefix)
    }

    fn read(&self, read: &Read) -> HttpRequest {
        let own = &self.prefix;
        let path = match *read {
            Read::Txn(ref steps) => return self.transaction(steps),
            Read::Key(key) => format!("kv/{}", self.key(key)),
            Read::Raw(key) => format!("kv/{}?raw", self.key(key)),
            Read::Tree(prefix) => format!("kv/{own}{prefix}?recurse"),
            Read::Names { prefix, has_separator: false } => format!("kv/{own}{prefix}?keys"),
            Read::Names { prefix, .. } => format!("kv/{own}{prefix}?keys&separator=/"),
            Read::Session(number) => format!("session/info/{}", self.uuid(number)),
            Read::Sessions(None) => "session/list".to_owned(),
            Read::Sessions(Some(node)) => format!("session/node/{own}n{node}"),
            Read::Query(number) => format!("query/{}", self.uuid(number)),
            Read::Queries => "query".to_owned(),
            // Names of queries, nodes and services match in any case.
            Read::Execute(name) => format!("query/{own}{}/execute", "Q".repeat(name.into())),
            Read::Nodes => "catalog/nodes".to_owned(),
            Read::Node(node) => format!("catalog/node/{own}n{node}"),
            Read::Services => "catalog/services".to_owned(),
            Read::Instances(service, select) => {
                format!("catalog/service/{own}V{service}?{}", selection(select, "ServicePort"))
            }
            Read::Health { service, select, only_passing } => {
                let passing = if only_passing { "passing&" } else { "" };
                format!(
                    "health/service/{own}v{service}?{passing}{}",
                    selection(select, "Service.Port")
                )
            }
            Read::NodeChecks(node) => format!("health/node/{own}N{node}"),
            Read::ServiceChecks(service) => format!("health/checks/{own}v{service}"),
            Read::Checks(status) => format!("health/state/{}", status.map_or("any", status_name)),
        };
        bare("GET", path.trim_end_matches(['?', '&']))
    }

    fn key_write(&self, step: Step) -> HttpRequest {
        let write = |key, entry: Entry, condition: &str| {
            let path = format!("kv/{}?flags={}{condition}", self.key(key), entry.flags);
            HttpRequest { body: bytes_of(entry.value).into(), ..bare("PUT", &path) }
        };
        match step {
            Step::Set(Id::Key(key), Data::Key(entry)) => write(key, entry, ""),
            Step::Cas(Id::Key(key), Data::Key(entry), index) => {
                write(key, entry, &format!("&cas={index}"))
            }
            Step::Lock(key, entry, by) => write(key, entry, &format!("&acquire={}", self.uuid(by))),
            Step::Unlock(key, entry, by) => {
                write(key, entry, &format!("&release={}", self.uuid(by)))
            }
            Step::Delete(id) => self.remove(id),
            Step::DeleteCas(Id::Key(key), index) => {
                bare("DELETE", &format!("kv/{}?cas={index}", self.key(key)))
            }
            Step::DeleteTree(prefix) => {
                bare("DELETE", &format!("kv/{}{prefix}?recurse", self.prefix))
            }
            _ => unreachable!("only a transaction has {step:?}"),
        }
    }

    fn transaction(&self, steps: &[Step]) -> HttpRequest {
        put("txn", &steps.iter().map(|step| self.step(*step)).collect())
    }

    fn step(&self, step: Step) -> Json {
        let tree =
            |verb, prefix| json!({"KV": {"Verb": verb, "Key": format!("{}{prefix}", self.prefix)}});
        let (verb, id, data, index) = match step {
            Step::GetTree(prefix) => return tree("get-tree", prefix),
            Step::DeleteTree(prefix) => return tree("delete-tree", prefix),
            Step::Set(id, data) => ("set", id, Some(data), 0),
            Step::Cas(id, data, index) => ("cas", id, Some(data), index),
            Step::Get(id) => ("get", id, None, 0),
            Step::Delete(id) => ("delete", id, None, 0),
            Step::DeleteCas(id, index) => ("delete-cas", id, None, index),
            Step::Lock(key, entry, _) => ("lock", Id::Key(key), Some(Data::Key(entry)), 0),
            Step::Unlock(key, entry, _) => ("unlock", Id::Key(key), Some(Data::Key(entry)), 0),
            Step::GetOrEmpty(key) => ("get-or-empty", Id::Key(key), None, 0),
            Step::CheckIndex(key, index) => ("check-index", Id::Key(key), None, index),
            Step::CheckSession(key, _) => ("check-session", Id::Key(key), None, 0),
            Step::CheckAbsent(key) => ("check-not-exists", Id::Key(key), None, 0),
        };
        let mut row = self.row_json(id, data, "Meta");
        row[if matches!(id, Id::Key(_)) { "Index" } else { "ModifyIndex" }] = index.into();
        if let Step::Lock(.., by) | Step::Unlock(.., by) | Step::CheckSession(_, by) = step {
            row["Session"] = self.uuid(by).into();
        }
        match id {
            Id::Node(_) => json!({"Node": {"Verb": verb, "Node": row}}),
            Id::Service(node, _) => {
                json!({"Service": {"Verb": verb, "Node": self.node(node), "Service": row}})
            }
            Id::Check(..) => json!({"Check": {"Verb": verb, "Check": row}}),
            _ => {
                row["Verb"] = verb.into();
                json!({"KV": row})
            }
        }
    }

    /// A key or a row of the catalog. `meta` is the field for a node's metadata.
    fn row_json(&self, id: Id, data: Option<Data>, meta: &str) -> Json {
        let mut row = match data {
            Some(Data::Key(entry)) => {
                json!({"Value": BASE64_STANDARD.encode(bytes_of(entry.value)), "Flags": entry.flags})
            }
            Some(Data::Node { address, zone }) => {
                json!({"Address": format!("192.0.2.{address}"), meta: {"zone": format!("z{zone}")}})
            }
            Some(Data::Service { name, tags, port }) => json!({
                "Service": format!("{}v{name}", self.prefix), "Tags": names("t", tags), "Port": port,
                "Weights": {"Passing": port, "Warning": 1},
            }),
            Some(Data::Check { status, output }) => {
                json!({"Status": status_name(status), "Output": format!("o{output}"), "Type": "http"})
            }
            _ => json!({}),
        };
        match id {
            Id::Key(key) => row["Key"] = self.key(key).into(),
            Id::Node(node) => row["Node"] = self.node(node).into(),
            Id::Service(node, instance) => {
                row["ID"] = format!("s{instance}").into();
                // The result of a transaction does not name the node.
                row["Meta"] = json!({"node": format!("n{node}")});
            }
            Id::Check(node, check) => {
                row["Node"] = self.node(node).into();
                row["CheckID"] = format!("c{check}").into();
                if check > 0 {
                    row["ServiceID"] = format!("s{check}").into();
                }
                if check == 1 {
                    row["Definition"] = json!({"HTTP": CHECK_URL});
                }
            }
            Id::Session(_) | Id::Query(_) => {}
        }
        row
    }

    fn register(&self, rows: &[(Id, Data)], skips_node_update: bool) -> HttpRequest {
        let (mut body, mut checks) = (Json::Null, Vec::new());
        for (id, data) in rows {
            let row = self.row_json(*id, Some(*data), "NodeMeta");
            match id {
                Id::Node(_) => body = row,
                Id::Service(..) => body["Service"] = row,
                _ => checks.push(row),
            }
        }
        body["Checks"] = checks.into();
        body["SkipNodeUpdate"] = skips_node_update.into();
        put("catalog/register", &body)
    }

    fn remove(&self, id: Id) -> HttpRequest {
        let body = match id {
            Id::Key(key) => return bare("DELETE", &format!("kv/{}", self.key(key))),
            Id::Session(it) => return bare("PUT", &format!("session/destroy/{}", self.uuid(it))),
            Id::Query(it) => return bare("DELETE", &format!("query/{}", self.uuid(it))),
            Id::Node(node) => json!({"Node": self.node(node)}),
            // `ServiceID` wins over `CheckID`.
            Id::Service(node, it) => {
                json!({"Node": self.node(node), "ServiceID": format!("s{it}"), "CheckID": "c0"})
            }
            Id::Check(node, it) => json!({"Node": self.node(node), "CheckID": format!("c{it}")}),
        };
        put("catalog/deregister", &body)
    }

    fn create_session(&self, number: u32, session: Session) -> HttpRequest {
        let mut body = json!({
            "Name": format!("{}{number}", self.prefix), "Node": self.node(session.node),
            "LockDelay": format!("{}ns", session.lock_delay),
        });
        if session.ttl > 0 {
            body["TTL"] = format!("{}ns", session.ttl).into();
        }
        if session.deletes {
            body["Behavior"] = "delete".into();
        }
        match session.checks {
            Some(checks) if number.is_multiple_of(3) => {
                body["NodeChecks"] = json!([]);
                body["Checks"] = names("c", checks).into();
            }
            Some(checks) => {
                body["NodeChecks"] = names("c", checks & 1).into();
                body["ServiceChecks"] =
                    names("c", checks & !1).iter().map(|id| json!({"ID": id})).collect();
            }
            None => {}
        }
        put("session/create", &body)
    }

    fn put_query(&self, number: u32, query: Query, is_new: bool) -> HttpRequest {
        let tag = query.tag.map(|is_wanted| if is_wanted { "t0" } else { "!t0" });
        let body = json!({
            "Name": format!("{}{}", self.prefix, "q".repeat(query.name.into())),
            "Session": query.session.map_or("", |session| self.uuid(session)),
            "Template": {"Type": if query.is_template { "name_prefix_match" } else { "" }},
            "Service": {
                "Service": format!("{}v{}", self.prefix, query.service), "OnlyPassing": query.only_passing,
                "Tags": tag.as_slice(), "IgnoreCheckIDs": names("c", query.ignores_node_check.into()),
            },
            // It identifies a query whose creation got no response.
            "DNS": {"TTL": format!("{number}s")},
        });
        if is_new {
            HttpRequest { method: "POST", ..put("query", &body) }
        } else {
            put(&format!("query/{}", self.uuid(number)), &body)
        }
    }
}
