//! A client of the HTTP API of the agent on one host.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use uwasa_sim_engine::fact::CallResult;
use uwasa_sim_scenario::{Nanos, NodeIndex, ReadMode, short};

use crate::cluster::Cluster;

const PORT: u16 = 8_500;
const ERROR_CHARS_MAX: usize = 120;

pub(super) struct Api {
    pub(super) cluster: Rc<Cluster>,
    pub(super) host: NodeIndex,
    /// Whether the latest request got as far as a connection. If not, it cannot have had an effect.
    pub(super) has_sent: bool,
    /// The connection that is kept between two requests.
    idle: Option<SendRequest<Full<Bytes>>>,
}

pub(super) struct Response {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
    /// `X-Consul-Index`, or 0.
    pub(super) index: u64,
}

impl Response {
    pub(super) fn error(&self) -> CallResult {
        CallResult::Error(short(String::from_utf8_lossy(&self.body).trim(), ERROR_CHARS_MAX))
    }

    /// The body of a 200, and `null` for a 404.
    pub(super) fn json(&self) -> Result<Value, CallResult> {
        match self.status {
            StatusCode::OK => serde_json::from_slice(&self.body).map_err(|_| self.error()),
            StatusCode::NOT_FOUND => Ok(Value::Null),
            _ => Err(self.error()),
        }
    }
}

pub(super) const fn mode_parameter(mode: ReadMode) -> &'static str {
    match mode {
        ReadMode::Default => "",
        ReadMode::Consistent => "consistent",
        ReadMode::Stale => "stale",
    }
}

/// Runs a request of an application on `host`, which sends and receives nothing while that is paused.
pub(super) async fn timed<T>(
    cluster: &Cluster,
    host: NodeIndex,
    timeout: Nanos,
    request: impl Future<Output = Option<T>>,
) -> Result<T, CallResult> {
    cluster.unpaused(host).await;
    let result = tokio::time::timeout(Duration::from_nanos(timeout), request).await;
    cluster.unpaused(host).await;
    result.map_err(|_| CallResult::Timeout)?.ok_or(CallResult::NoAgent)
}

impl Api {
    pub(super) fn new(cluster: &Rc<Cluster>, host: NodeIndex) -> Self {
        Self { cluster: Rc::clone(cluster), host, has_sent: false, idle: None }
    }

    pub(super) async fn call(
        &mut self,
        method: &str,
        target: &str,
        body: Bytes,
        timeout: Nanos,
    ) -> Result<Response, CallResult> {
        self.has_sent = false;
        let request = Request::builder().method(method).uri(target).header("host", "127.0.0.1");
        let request =
            request.body(Full::new(body)).map_err(|error| CallResult::Error(error.to_string()))?;
        let cluster = Rc::clone(&self.cluster);
        timed(&cluster, self.host, timeout, self.exchange(request)).await
    }

    pub(super) async fn get(&mut self, target: &str, timeout: Nanos) -> Result<Value, CallResult> {
        self.call("GET", target, Bytes::new(), timeout).await?.json()
    }

    /// Cancelling it closes the connection. No request is sent twice.
    async fn exchange(&mut self, request: Request<Full<Bytes>>) -> Option<Response> {
        let mut kept = self.idle.take();
        if let Some(sender) = &mut kept
            && sender.ready().await.is_err()
        {
            kept = None;
        }
        let mut sender = match kept {
            Some(sender) => sender,
            None => {
                let stream = self.cluster.connect(self.host, PORT).await.ok()?;
                let (sender, connection) = handshake(TokioIo::new(stream)).await.ok()?;
                tokio::task::spawn_local(connection);
                sender
            }
        };
        self.has_sent = true;
        let (head, body) = sender.send_request(request).await.ok()?.into_parts();
        let body = body.collect().await.ok()?.to_bytes();
        self.idle = Some(sender);
        let index =
            head.headers.get("x-consul-index").and_then(|it| it.to_str().ok()?.parse().ok());
        Some(Response { status: head.status, body, index: index.unwrap_or(0) })
    }
}
