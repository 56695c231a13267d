//! A catalog for tests, written and read through the HTTP API.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::acl::Authorizer;
use crate::api::{self, Format, Operation, Proposal, Reply};
use crate::entry::{self, Command, StoreCommand};
use crate::http::{self, Parsed, QueryMeta, Request, RequestContext, Response};
use crate::store::Store;

/// A value after its way over the server port or through the log.
fn over_the_wire<T: Serialize + DeserializeOwned>(value: &T) -> T {
    let mut bytes = Vec::new();
    entry::encode(value, &mut bytes);
    entry::decode(&bytes).unwrap()
}

/// Answers a request as a client agent and a leader with this store do together.
pub(crate) fn answer(
    store: &mut Store,
    request: &Request<'_>,
    context: &RequestContext,
    id: &mut dyn FnMut() -> Uuid,
) -> Response {
    answer_as((store, Authorizer::open()), request, context, id)
}

fn answer_as(
    (store, caller): (&mut Store, &Authorizer),
    request: &Request<'_>,
    context: &RequestContext,
    id: &mut dyn FnMut() -> Uuid,
) -> Response {
    let typed = match http::parse(request, context, None, id) {
        Parsed::Response(response) => return response,
        Parsed::Servers(typed) if !api::is_local(&typed.datacenter, &context.datacenter) => {
            return http::respond(&typed, Reply::no_path());
        }
        Parsed::Servers(typed) => typed,
        _ => panic!("{} needs an agent", request.target),
    };
    let received = over_the_wire(&typed);
    assert_eq!(received.validate(context), Ok(()), "a server with the same settings accepts it");
    let format = Format::new(&context.datacenter, received.pretty);
    let reply = match &received.operation {
        Operation::Read(read) => read.answer_as(store, format, QueryMeta::LEADER, caller),
        Operation::Renew(id) => api::renewed(store, *id, format),
        Operation::Write(write) => match write.prepare(store, id) {
            Ok(Proposal { mut change, mut details, pending }) => {
                details.guard = entry::Guard::of(caller, &context.datacenter.as_str().into());
                if let Err(denied) =
                    store.authorize(&StoreCommand::decode(&change, &details), caller)
                {
                    return denied.into();
                }
                if write.has_preconditions() && store.may_fail_precondition(&change) {
                    store.enforce_preconditions(&mut change, &mut details);
                }
                let command = over_the_wire(&Command::new(0, change, details));
                pending.reply(store.execute(store.index() + 1, &command), format)
            }
            Err(error) => Reply::from(error),
        },
        _ => panic!("{} needs an agent", request.target),
    };
    http::respond(&typed, over_the_wire(&reply))
}

pub(crate) fn context() -> RequestContext {
    RequestContext {
        datacenter: "dc1".into(),
        node: "agent".into(),
        pretty: false,
        value_bytes_max: 1 << 20,
        txn_bytes_max: 1 << 20,
        session_ttl_min: 0,
        remote_scripts: false,
        output_max: 100,
    }
}

/// The store of a server whose node is called `agent`.
#[derive(Default)]
pub(crate) struct Catalog {
    pub(crate) store: Store,
    pub(crate) caller: Authorizer,
    ids: u128,
}

impl Catalog {
    /// The status and the body, as JSON or else as a string.
    pub(crate) fn send(&mut self, method: &str, target: &str, body: &Value) -> (u16, Value) {
        let context = context();
        let request = Request { method, target, body: body.to_string().into() };
        let response = answer_as((&mut self.store, &self.caller), &request, &context, &mut || {
            self.ids += 1;
            Uuid::from_u128((0xabcd << 96) + self.ids)
        });
        let text = || String::from_utf8_lossy(&response.body).into();
        (response.status, serde_json::from_slice(&response.body).unwrap_or_else(|_| text()))
    }

    /// The body of a request that must succeed.
    pub(crate) fn ok(&mut self, method: &str, target: &str, body: &Value) -> Value {
        let (status, answer) = self.send(method, target, body);
        assert_eq!(status, 200, "{target} {body}: {answer}");
        answer
    }

    pub(crate) fn get(&mut self, target: &str) -> Value {
        self.ok("GET", target, &Value::Null)
    }

    pub(crate) fn register(&mut self, body: &Value) {
        self.ok("PUT", "/v1/catalog/register", body);
    }

    /// Registers a node with one instance of a service.
    pub(crate) fn node(&mut self, node: &str, address: &str, service: &str) {
        self.register(&json!({"Node": node, "Address": address, "Service": {"Service": service}}));
    }

    /// Registers an instance with an address of its own.
    pub(crate) fn instance(&mut self, service: &str, address: &str) {
        let id = format!("{service}@{address}");
        let service = json!({"ID": id, "Service": service, "Address": address, "Port": 80});
        self.register(&json!({"Node": "host", "Address": "10.255.0.1", "Service": service}));
    }

    /// Creates a prepared query and returns its ID.
    pub(crate) fn prepare(&mut self, body: &Value) -> String {
        self.ok("POST", "/v1/query", body)["ID"].as_str().unwrap().to_owned()
    }
}
