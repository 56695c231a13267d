//! `tests/data/exchanges.jsonl` has requests to a client of Consul 1.8.7, the calls that it made of them with its server's results,
//! and its responses. Unset arguments are left out; bytes are in hex.
#![allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]

mod failures;
mod recorded;
mod transport;

use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use rmpv::Value;
use serde_json::Value as Json;
use uwasa_consul_core::rpc::{RpcRequest, RpcResponse};
use uwasa_consul_core::store::restore::consul::to_json;

use crate::{Adapter, Error, Server, Settings, TESTED_VERSION, serve, trial};

static CASES: LazyLock<Vec<Json>> = LazyLock::new(|| {
    include_str!("../../tests/data/exchanges.jsonl").lines().map(|it| it.parse().unwrap()).collect()
});

fn case(request: &str) -> &'static Json {
    CASES.iter().find(|it| it["request"] == request).unwrap()
}

fn text(value: &Json) -> &str {
    value.as_str().unwrap()
}

fn unhex(value: &Json) -> Bytes {
    let digits = text(value);
    (0..digits.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap())
        .collect()
}

fn call_of(case: &'static Json, method: &str) -> Option<&'static Json> {
    case["calls"].as_array()?.iter().rfind(|it| it["method"] == method)
}

fn result(call: &Json) -> Result<Bytes, Error> {
    match text(&call["error"]) {
        "" => Ok(unhex(&call["result"])),
        error => Err(Error::of_server(error)),
    }
}

struct Scripted<F>(F);

impl<F: Fn(&str, Json) -> Result<Bytes, Error> + Send + Sync> Server for Scripted<F> {
    fn call(&self, method: &'static str, arguments: Value) -> BoxFuture<'_, Result<Bytes, Error>> {
        std::future::ready(self.0(method, to_json(&arguments))).boxed()
    }

    fn pause(&self, _: Duration) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }
}

fn settings() -> Settings {
    Settings {
        datacenter: "dc1".into(),
        node: "c".into(),
        node_id: "id".into(),
        address: [127, 0, 0, 2].into(),
        version: TESTED_VERSION,
        has_acls: true,
        time_and_seed: Default::default,
    }
}

fn scripted(
    script: impl Fn(&str, Json) -> Result<Bytes, Error> + Send + Sync + 'static,
) -> Adapter {
    Adapter::new(settings(), Box::new(Scripted(script)))
}

fn request(adapter: &Adapter, line: &str, body: &str) -> Option<RpcRequest> {
    let (method, path) = line.split_once(' ')?;
    trial::parse(adapter, method, path, body.to_owned().into())
}

fn answer(adapter: &Adapter, request: RpcRequest, token: &str) -> RpcResponse {
    serve(adapter, &RpcRequest::with_token(request, &token.into())).now_or_never().unwrap()
}
