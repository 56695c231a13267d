//! Reads an HTTP response: its status, its headers, and the rows of the own namespace.

use std::str::FromStr;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value as Json;
use uwasa_consul_core::http::Response;
use uwasa_core::collections::Order as _;
use uwasa_core::time::MILLISECOND;
use uwasa_sim_engine::fact::api::{
    ApiCall, Data, End, Entry, Id, Index, KEYS, Mode, Query, Read, Reply, Request, Row, Session,
    Status, Value,
};
use uwasa_sim_scenario::ApiClients;

use super::encode::{CHECK_URL, bytes_of, status_name};
use super::namespace::Namespace;

/// How the errors begin after which a request has had no effect.
const NO_EFFECT: [&str; 5] = [
    "No cluster leader",
    "No known Consul servers",
    "nothing was changed",
    "not all servers run this version",
    "ACLs cannot be enforced",
];
/// How the errors begin that depend on the state.
const REFUSALS: [&str; 5] =
    ["invalid session", "Missing ", "Check '", "failed inserting check", "name '"];

fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    let found = response.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, value)| value.as_str())
}

/// Takes the headers of a read; `None`: one is missing or wrong.
fn read_headers(call: &mut ApiCall, response: &Response) -> Option<()> {
    let Request::Read(_) = call.request else { return Some(()) };
    let number = |name| header(response, name)?.parse::<u64>().ok();
    call.index = number("X-Consul-Index").filter(|index| *index > 0)?;
    call.last_contact = number("X-Consul-LastContact")?.saturating_mul(MILLISECOND);
    let is_leader = header(response, "X-Consul-KnownLeader")? == "true" && call.last_contact == 0;
    let mode = match call.mode {
        Mode::Default => "leader",
        Mode::Consistent => "consistent",
        Mode::Stale(_) => "stale",
    };
    let has_mode = ["/v1/catalog", "/v1/health", "/v1/query"]
        .iter()
        .any(|it| call.http.target.starts_with(it));
    let is_mode_right =
        header(response, "X-Consul-Effective-Consistency") == has_mode.then_some(mode);
    (is_mode_right && (is_leader || call.is_stale())).then_some(())
}

/// `null` is an empty list.
fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

/// The number that follows a prefix.
fn after<T: FromStr>(prefix: &str, json: &Json) -> Option<T> {
    json.as_str()?.strip_prefix(prefix)?.parse().ok()
}

/// A bit for each of these names.
fn bits<'a>(letter: &str, names: impl IntoIterator<Item = &'a Json>) -> Option<u8> {
    names.into_iter().try_fold(0, |bits, name| Some(bits | 1_u8.checked_shl(after(letter, name)?)?))
}

fn value(bytes: &[u8]) -> Option<Value> {
    if bytes.is_empty() {
        return Some(Value::default());
    }
    let number =
        str::from_utf8(bytes.get(..ApiClients::VALUE_SIZE_MIN as usize)?).ok()?.parse().ok()?;
    Some(Value(number, u32::try_from(bytes.len()).ok()?)).filter(|it| bytes_of(*it) == bytes)
}

fn row(id: Id, data: Data, json: &Json) -> Option<Row> {
    let index = |field: &str| json[field].as_u64().map(Index::Is);
    Some(Row { id, data, created: index("CreateIndex")?, modified: index("ModifyIndex")? })
}

impl Namespace {
    /// Completes a call with its response.
    pub(super) fn decode(&mut self, call: &mut ApiCall, response: &Response) {
        let begins =
            |texts: &[&str]| texts.iter().any(|it| response.body.starts_with(it.as_bytes()));
        let text = || String::from_utf8_lossy(&response.body);
        call.end = match response.status {
            500 if begins(&REFUSALS) => End::Replied(Reply::Refused),
            500 if begins(&NO_EFFECT) => End::Failed,
            500 => End::Unknown,
            // `rate_limits` judges whether the refusal is right.
            429 => End::Failed,
            // The agents' token is not valid until the first leader has stored it. Other checkers judge ACLs.
            403 => End::Failed,
            409 if text().contains("Permission denied") => End::Failed,
            _ if header(response, "X-Consul-Results-Filtered-By-ACLs").is_some() => End::Unknown,
            status => {
                let reply =
                    read_headers(call, response).and_then(|()| self.reply(&call.request, response));
                let shown = || format!("{status} {:?} {:.1000}", response.headers, text());
                End::Replied(reply.unwrap_or_else(|| Reply::Malformed(shown())))
            }
        };
    }

    fn reply(&mut self, request: &Request, response: &Response) -> Option<Reply> {
        let json = || serde_json::from_slice::<Json>(&response.body).ok();
        Some(match (request, response.status) {
            (Request::Limit(_), status) | (_, status @ 404) => Reply::Status(status),
            (Request::Txn(_) | Request::Read(Read::Txn(_)), status) => {
                self.txn_reply(status, &json()?)?
            }
            (Request::Read(Read::Raw(_)), 200) => Reply::Value(value(&response.body)?),
            (Request::Read(read), 200) => self.read_reply(read, &json()?)?,
            (Request::Renew(number), 200) => self.read_reply(&Read::Session(*number), &json()?)?,
            (
                Request::CreateSession(number, _) | Request::PutQuery { number, is_new: true, .. },
                200,
            ) => {
                self.identify(*number, &json()?)?;
                Reply::Done(true)
            }
            (Request::PutQuery { .. } | Request::Remove(Id::Query(_)), 200) => Reply::Done(true),
            (_, 200) => Reply::Done(json()?.as_bool()?),
            _ => return None,
        })
    }

    /// Notes the id of a session or query; `None`: it had another one, so it was created twice.
    fn identify(&mut self, number: u32, json: &Json) -> Option<()> {
        let uuid = json["ID"].as_str()?;
        (self.uuids.entry(number).or_insert_with(|| uuid.to_owned()) == uuid).then_some(())
    }

    fn txn_reply(&self, status: u16, json: &Json) -> Option<Reply> {
        let result = |json: &Json| match json.as_object()?.iter().next()? {
            (kind, json) if kind == "KV" => self.key_row(json),
            (kind, json) if kind == "Node" => self.node_row(json),
            (kind, json) if kind == "Service" => self.service_row(json, ""),
            (_, json) => self.check_row(json),
        };
        let position = |json: &Json| usize::try_from(json["OpIndex"].as_u64()?).ok();
        match (status, list(&json["Results"]), list(&json["Errors"])) {
            (200, rows, []) => rows.iter().map(result).collect::<Option<_>>().map(Reply::Rows),
            (409, [], errors) => {
                errors.iter().map(position).collect::<Option<_>>().map(Reply::RolledBack)
            }
            _ => None,
        }
    }

    fn read_reply(&mut self, read: &Read, json: &Json) -> Option<Reply> {
        let mut rows = Vec::new();
        match read {
            Read::Names { .. } => {
                let names = list(json).iter().map(|name| Some(self.own(name)?.to_owned()));
                return names.collect::<Option<_>>().map(Reply::Names);
            }
            Read::Services => {
                let all = json.as_object()?.iter();
                let own =
                    all.filter_map(|(name, tags)| Some((name.strip_prefix(&self.prefix)?, tags)));
                let own = own.map(|(name, tags)| {
                    Some((name.get(1..)?.parse().ok()?, bits("t", list(tags))?))
                });
                return own.collect::<Option<_>>().map(Reply::Services);
            }
            Read::Node(_) if json.is_null() => {}
            Read::Node(_) => {
                rows.push(self.node_row(&json["Node"])?);
                for service in json["Services"].as_object()?.values() {
                    rows.push(self.service_row(service, "")?);
                }
            }
            Read::Health { .. } => rows = self.health_rows(json)?,
            Read::Execute(_) => rows = self.health_rows(&json["Nodes"])?,
            _ => rows = self.listed_rows(read, json.as_array()?)?,
        }
        Some(Reply::Rows(rows))
    }

    fn listed_rows(&mut self, read: &Read, all: &[Json]) -> Option<Vec<Row>> {
        let mut rows = Vec::new();
        for json in all {
            rows.push(match read {
                Read::Sessions(None) | Read::Queries if self.own(&json["Name"]).is_none() => {
                    continue;
                }
                Read::Nodes | Read::Checks(_) if self.own(&json["Node"]).is_none() => continue,
                Read::Key(_) | Read::Tree(_) => self.key_row(json)?,
                Read::Session(_) | Read::Sessions(_) => self.session_row(json)?,
                Read::Query(_) | Read::Queries => self.query_row(json)?,
                Read::Nodes => self.node_row(json)?,
                Read::Instances(..) => self.service_row(json, "Service")?,
                _ => self.check_row(json)?,
            });
        }
        if matches!(read, Read::Sessions(_) | Read::Queries) {
            rows.order_by_key(|row| row.id);
        }
        Some(rows)
    }

    /// For each instance: its node, itself, and its checks.
    fn health_rows(&self, json: &Json) -> Option<Vec<Row>> {
        let mut instances = Vec::new();
        for json in json.as_array()? {
            let mut rows =
                vec![self.node_row(&json["Node"])?, self.service_row(&json["Service"], "")?];
            for check in list(&json["Checks"]) {
                rows.push(self.check_row(check)?);
            }
            instances.push(rows);
        }
        instances.order_by_key(|rows| rows[1].id);
        Some(instances.concat())
    }

    /// A name without the prefix of the namespace.
    fn own<'a>(&self, name: &'a Json) -> Option<&'a str> {
        name.as_str()?.strip_prefix(&self.prefix)
    }

    /// The number in the name of a node or service.
    fn numbered(&self, name: &Json) -> Option<u8> {
        self.own(name)?.get(1..)?.parse().ok()
    }

    /// The session that a row names; number 0 if no client knows it.
    fn session_in(&self, json: &Json) -> Option<u32> {
        let uuid = json["Session"].as_str().filter(|it| !it.is_empty())?;
        Some(self.uuids.iter().rfind(|(_, known)| *known == uuid).map_or(0, |(number, _)| *number))
    }

    fn key_row(&self, json: &Json) -> Option<Row> {
        let name = self.own(&json["Key"])?;
        let (key, _) = (0..).zip(KEYS).find(|(_, key)| *key == name)?;
        let entry = Entry {
            value: value(&BASE64_STANDARD.decode(json["Value"].as_str().unwrap_or("")).ok()?)?,
            flags: json["Flags"].as_u64()?,
            session: self.session_in(json),
            lock_index: json["LockIndex"].as_u64()?,
        };
        row(Id::Key(key), Data::Key(entry), json)
    }

    fn node_row(&self, json: &Json) -> Option<Row> {
        let (address, zone) =
            (after("192.0.2.", &json["Address"])?, after("z", &json["Meta"]["zone"])?);
        row(Id::Node(self.numbered(&json["Node"])?), Data::Node { address, zone }, json)
    }

    /// The names of its fields begin with `prefix`.
    fn service_row(&self, json: &Json, prefix: &str) -> Option<Row> {
        let field = |name: &str| &json[format!("{prefix}{name}")];
        let id = Id::Service(after("n", &field("Meta")["node"])?, after("s", field("ID"))?);
        let name = self.numbered(field(if prefix.is_empty() { "Service" } else { "Name" }))?;
        let port = u8::try_from(field("Port").as_u64()?).ok()?;
        (field("Weights")["Passing"] == port).then_some(())?;
        row(id, Data::Service { name, tags: bits("t", list(field("Tags")))?, port }, json)
    }

    fn check_row(&self, json: &Json) -> Option<Row> {
        let check: u8 = after("c", &json["CheckID"])?;
        (after("s", &json["ServiceID"]).unwrap_or(0_u8) == check).then_some(())?;
        ((json["Definition"]["HTTP"] == CHECK_URL) == (check == 1)).then_some(())?;
        let all = [Status::Passing, Status::Warning, Status::Critical];
        let status = all.into_iter().find(|it| json["Status"] == status_name(*it))?;
        let data = Data::Check { status, output: after("o", &json["Output"])? };
        row(Id::Check(self.numbered(&json["Node"])?, check), data, json)
    }

    fn session_row(&mut self, json: &Json) -> Option<Row> {
        let number = self.own(&json["Name"])?.parse().ok()?;
        self.identify(number, json)?;
        let checks = list(&json["ServiceChecks"]).iter().map(|check| &check["ID"]);
        let checks = checks.chain(list(&json["NodeChecks"])).chain(list(&json["Checks"]));
        let session = Session {
            node: self.numbered(&json["Node"])?,
            checks: bits("c", checks),
            ttl: json["TTL"].as_str()?.strip_suffix("ns").map_or(Some(0), |it| it.parse().ok())?,
            lock_delay: json["LockDelay"].as_u64()?,
            deletes: json["Behavior"] == "delete",
        };
        row(Id::Session(number), Data::Session(session), json)
    }

    fn query_row(&mut self, json: &Json) -> Option<Row> {
        let number = json["DNS"]["TTL"].as_str()?.strip_suffix('s')?.parse().ok()?;
        self.identify(number, json)?;
        let service = &json["Service"];
        let query = Query {
            name: u8::try_from(self.own(&json["Name"])?.len()).ok()?,
            is_template: json["Template"]["Type"] == "name_prefix_match",
            session: self.session_in(json),
            service: self.numbered(&service["Service"])?,
            only_passing: service["OnlyPassing"].as_bool()?,
            ignores_node_check: service["IgnoreCheckIDs"][0] == "c0",
            tag: list(&service["Tags"]).first().map(|tag| tag == "t0"),
        };
        row(Id::Query(number), Data::Query(query), json)
    }
}
