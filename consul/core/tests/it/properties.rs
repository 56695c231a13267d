//! Every HTTP or DNS request gets a response, and leaves a state store that survives a snapshot round trip.

use bytes::Bytes;
use hickory_proto::op::Message;
use proptest::prelude::*;
use uuid::Uuid;
use uwasa_consul_core::acl::Authorizer;
use uwasa_consul_core::api::{self, Format, Operation, Proposal};
use uwasa_consul_core::dns::{self, Outcome, QueryContext, Settings, Source};
use uwasa_consul_core::entry::{self, Change, Command, Entry, Node, Registration, Service};
use uwasa_consul_core::http::{self, Parsed, QueryMeta, Request, RequestContext, target};
use uwasa_consul_core::local::Local;
use uwasa_consul_core::store::{Snapshot, Store};
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant;

const PATHS: &str = "/v1/kv/ /v1/txn /v1/session/create /v1/session/info/ /v1/session/destroy/ /v1/catalog/register \
    /v1/catalog/deregister /v1/catalog/nodes /v1/catalog/service/ /v1/health/service/ /v1/health/state/ \
    /v1/coordinate/update /v1/query /v1/query/ /v1/agent/service/register /v1/agent/check/register \
    /v1/agent/check/update/ /v1/agent/services /v1/agent/checks /v1/event/fire/ /v1/operator/keyring /";
const RESTS: &str = "a web any a%00 % ../.. 噂 a/execute";
const PARAMETERS: &str = "recurse keys&separator=/ raw cas=1 acquire=1 flags=-1 passing near=a filter=Node==a filter=( \
    index=9&wait=1s wait=x dc=dc2 stale&consistent tag=a&tag=b %zz=%";
const FIELDS: &str = "ID Name Node Address Service Check Checks TTL HTTP Args Interval Status LockDelay Behavior NodeChecks \
    Port Tags Meta Weights CheckID ServiceID Coord";
const VALUES: &str = r#"null 1 -1 1e400 "" "a" "10s" [] {} true "passing" ["a"] {"a":"b"}
    [{"KV":{"Verb":"set","Key":"a","Value":"YQ=="}}]"#;

pub(crate) fn request_context() -> RequestContext {
    RequestContext {
        datacenter: "dc1".into(),
        node: "a".into(),
        pretty: false,
        value_bytes_max: 64,
        txn_bytes_max: 4_096,
        session_ttl_min: 10_000_000_000,
        remote_scripts: true,
        output_max: 100,
    }
}

fn settings() -> Settings {
    Settings {
        domain: "consul".into(),
        alt_domain: String::new(),
        datacenter: "dc1".into(),
        node_ttl: 0,
        service_ttl: std::collections::BTreeMap::new(),
        soa: [1; 4],
        only_passing: false,
        enable_truncate: true,
        disable_compression: false,
        udp_answer_limit: 3,
        a_record_limit: 0,
        node_meta_txt: true,
        recurses: false,
    }
}

/// A state store with a node `a` and its service `web`.
fn store() -> Store {
    let mut store = Store::default();
    let node = Node { name: "a".into(), address: "10.0.0.1".into(), ..Node::default() };
    let service = Service { id: "web".into(), name: "web".into(), port: 80, ..Service::default() };
    let change = Registration { node, service: Some(service), ..Registration::default() };
    store.apply(1, &Entry { at: 0, change: Change::Register(change) });
    store
}

/// `None` if the request needs a running server.
fn execute(
    store: &mut Store,
    request: &api::Request,
    id: impl FnOnce() -> Uuid,
) -> Option<api::Reply> {
    let format = Format::new("dc1", request.pretty);
    Some(match &request.operation {
        Operation::Read(read) => read.answer(store, format, QueryMeta::LEADER),
        Operation::Renew(id) => api::renewed(store, *id, format),
        Operation::Write(write) => match write.prepare(store, id) {
            Ok(Proposal { change, details, pending, .. }) => {
                let (command, mut bytes) = (Command::new(0, change, details), Vec::new());
                entry::encode(&command, &mut bytes);
                assert_eq!(entry::decode(&bytes).as_ref(), Ok(&command));
                pending.reply(store.execute(store.index() + 1, &command), format)
            }
            Err(error) => error.into(),
        },
        _ => return None,
    })
}

fn word(words: &'static str) -> impl Strategy<Value = &'static str> {
    prop::sample::select(words.split_whitespace().collect::<Vec<_>>())
}

fn any_json() -> impl Strategy<Value = String> {
    let text = "\\PC{0,8}".prop_map(|text| serde_json::Value::from(text).to_string());
    let value = prop_oneof![4 => word(VALUES).prop_map(str::to_owned), 1 => text];
    let fields = prop::collection::vec((word(FIELDS), value.clone()), 0..6).prop_map(|fields| {
        let fields: Vec<String> =
            fields.iter().map(|(name, value)| format!("\"{name}\":{value}")).collect();
        format!("{{{}}}", fields.join(","))
    });
    prop_oneof![3 => fields, 1 => value]
}

fn any_request() -> impl Strategy<Value = (&'static str, String, String)> {
    let target = (word(PATHS), word(RESTS), word(PARAMETERS))
        .prop_map(|(path, rest, parameter)| format!("{path}{rest}?{parameter}"));
    let bare = word(PATHS).prop_map(str::to_owned);
    (word("GET PUT POST DELETE HEAD"), prop_oneof![target, bare], any_json())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_request_has_an_answer(requests in prop::collection::vec(any_request(), 1..12)) {
        let (mut store, mut local) = (store(), Local::new("a", [0; 32], 0));
        let mut next = 0;
        for (method, target, body) in requests {
            let request = Request { method, target: &target, body: Bytes::from(body) };
            let mut id = || {
                next += 1;
                Uuid::from_u128(next)
            };
            let parsed = http::parse(&request, &request_context(), None, &mut id);
            let response = match parsed {
                Parsed::Response(response) => response,
                Parsed::Local(call) => call(&mut local, Instant::ZERO),
                Parsed::Servers(request) => {
                    let Some(reply) = execute(&mut store, &request, id) else { continue };
                    http::respond(&request, reply)
                }
                _ => continue,
            };
            prop_assert!((200..600).contains(&response.status), "{method} {target}: {}", response.status);
        }
        let snapshot = Snapshot::of(&store).encode();
        let again = Snapshot::decode(&snapshot).map(|snapshot| Snapshot::of(&snapshot.store(store.index())).encode());
        prop_assert_eq!(again, Ok(snapshot));
    }

    #[test]
    fn every_dns_query_gets_a_valid_response_or_none(
        name in "((web|a|consul|service|node|_web|_tcp|10|1|addr|arpa)\\.){0,6}", kind in any::<u16>(),
        bytes in prop::collection::vec(any::<u8>(), 0..80), cut in 12..60_usize,
    ) {
        let mut question = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name.split_terminator('.') {
            question.push(u8::try_from(label.len()).unwrap_or(63));
            question.extend(label.as_bytes());
        }
        question.extend([&[0][..], &kind.to_be_bytes(), &[0, 1]].concat());
        let mut corrupt = question.clone();
        corrupt.truncate(cut);
        corrupt.extend(&bytes);
        let (store, context) = (store(), QueryContext { by_datagram: true, at: 0 });
        for message in [question, corrupt, bytes] {
            let Ok(request) = Message::from_vec(&message) else {
                let _ = dns::refuse(&message);
                continue;
            };
            let mut rng = Rng::from_seed([0; 32]);
            let (view, source) = ((&store, Authorizer::open()), Source::default());
            if let Some(Outcome::Answer(reply)) = dns::answer_as(view, &settings(), &request, context, source, &mut rng) {
                let answer = reply.encode(&request, &settings(), context);
                prop_assert!(Message::from_vec(&answer).is_ok(), "{answer:?}");
            }
        }
    }

    #[test]
    fn bytes_from_a_disk_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = Entry::decode(&bytes);
        let _ = Snapshot::decode(&[&[1], &bytes[..]].concat());
    }

    #[test]
    fn targets_are_read_back(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
        prop_assert_eq!(&target::decode(&target::encode(&bytes, false)), &bytes);
    }
}
