//! One request on a connection of HTTP/2, from its head to the last byte of its response.

use std::future::poll_fn;
use std::sync::{Arc, OnceLock};
use std::task::Poll;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Either};
use hyper::body::{Body as _, Incoming};
use hyper::header::{CONTENT_LENGTH, HOST};
use hyper::{Method, Request};
use uwasa_agent::task;
use uwasa_catalog::egress;
use uwasa_catalog::http::Response;

use super::Connection;
use super::body::{Body, Progress};
use super::shares::{PER_CONNECTION, Share};
use crate::connections::Full;
use crate::egress::{Recipient, STALL_CHECK_INTERVAL, STALL_TIME};
use crate::http::hangup::{Hold, Holds};
use crate::http::upload::Upload;
use crate::http::{Answer, Outcome, finish};

tokio::task_local! {
    /// hyper wraps the future of a request in one of its own, and this is how the inner one finds its stream.
    static CURRENT: Arc<Stream>;
}

pub(super) struct Stream {
    pub(super) holds: Holds,
    pub(super) progress: Progress,
    /// Empty if the stream is refused.
    share: OnceLock<Share>,
    /// Keeps a connection that ends open for this response.
    _open: Hold,
}

impl Stream {
    /// Returns when the connection ends, and this request has nothing left that it must finish.
    async fn give_way(&self, connection: &Connection) {
        connection.ending.wait().await;
        if connection.server.stop.is_set() {
            return self.holds.drain().await;
        }
        tokio::task::yield_now().await;
        poll_fn(|cx| self.holds.poll_released(cx)).await;
    }

    /// Returns when the caller does not take its response, and others need that memory.
    async fn stall(&self) {
        // It needs no waker, because the request is polled before it in the same task.
        poll_fn(|_| self.progress.since().map_or(Poll::Pending, Poll::Ready)).await;
        loop {
            Box::pin(tokio::time::sleep(STALL_CHECK_INTERVAL)).await;
            if self.progress.since().is_none_or(|it| it.elapsed() < STALL_TIME) {
                continue;
            }
            // A refusal counts against no limit, so it must not wait for ever.
            if self.share.get().is_none() {
                return;
            }
            if self.holds.recipient.holds_up_others() {
                return metrics::counter!("responses.evicted").increment(1);
            }
        }
    }
}

/// Runs hyper's future for a stream, and returns whether the caller has reset the stream before its response. To drop that future
/// resets the stream.
pub(super) async fn run(connection: &Connection, future: BoxFuture<'static, ()>) -> bool {
    let (pool, ip) = (connection.agent.driver.pool(), connection.caller.ip);
    let recipient = Recipient::new(pool, egress::Caller::Http(ip));
    let stream = Arc::new(Stream {
        holds: Holds::new(connection.streams.activity.of_stream(), recipient),
        progress: Progress::default(),
        share: OnceLock::new(),
        _open: connection.streams.hold(),
    });
    tokio::select! {
        biased;
        () = stream.give_way(connection) => false,
        () = CURRENT.scope(Arc::clone(&stream), future) => stream.progress.since().is_none(),
        () = stream.stall() => false,
    }
}

/// The head of a request, copied: its original would keep a read buffer of the connection alive while a query blocks.
struct Head {
    method: Method,
    target: Box<str>,
    headers: Vec<(hyper::header::HeaderName, Box<str>)>,
}

impl Head {
    /// With its size in bytes.
    fn of(request: &Request<Incoming>) -> (Self, u64) {
        let (uri, all) = (request.uri(), request.headers());
        let target = uri.path_and_query().map_or("/", |it| it.as_str());
        // `:authority` takes the place of `Host`, with which `Origin` is compared.
        let host = uri.authority().map(|it| (HOST, it.as_str().into()));
        let texts =
            all.iter().filter_map(|(name, it)| Some((name.clone(), it.to_str().ok()?.into())));
        let mut headers: Vec<(_, Box<str>)> = Vec::with_capacity(all.len() + 1);
        headers.extend(host.into_iter().chain(texts));
        let sizes = headers.iter().map(|(name, value)| 64 + name.as_str().len() + value.len());
        let bytes = target.len() + sizes.sum::<usize>();
        (Self { method: request.method().clone(), target: target.into(), headers }, bytes as u64)
    }

    fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(own, _)| own.as_str().eq_ignore_ascii_case(name));
        found.map(|(_, value)| &**value)
    }
}

/// A request in progress. If its stream is reset, a read ends at once, but a write that has begun to act finishes.
struct Running<'a> {
    future: Option<BoxFuture<'static, Answer>>,
    write: Option<(&'a Connection, &'a Stream)>,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        if let Some((connection, _)) = self.write.filter(|(_, stream)| stream.holds.is_held())
            && let Some(future) = self.future.take()
        {
            let exit = Arc::clone(&connection.agent.exit).try_read_owned();
            task::spawn(async move { drop((future.await, exit)) });
        }
    }
}

fn refusal(connection: &Connection, full: &Full) -> Answer {
    let (ip, config) = (connection.caller.ip, &connection.agent.config);
    let text = match *full {
        Full::Client(limit) => format!(
            "more requests from {ip} than {limit} connections may carry, which is {PER_CONNECTION} small ones each: \
             see limits.http_max_conns_per_client"
        ),
        Full::All(limit) => format!(
            "more requests than {limit} connections may carry: raise the agent's limit of open files"
        ),
    };
    finish(Outcome::refusal(Response::text(429, text), false), config)
}

async fn admit(
    connection: &Connection,
    stream: &Arc<Stream>,
    (head, bytes): (Head, u64),
    body: Upload,
) -> Answer {
    let announced = if body.is_end_stream() { Some(0) } else { body.size_hint().exact() };
    let bytes = bytes.saturating_add(announced.unwrap_or(u64::MAX));
    match connection.server.shares.take(connection.caller.ip, bytes) {
        Ok(share) => drop(stream.share.set(share)),
        Err(full) => return refusal(connection, &full),
    }
    let write = (head.method != Method::GET).then_some((connection, &**stream));
    let (agent, caller, stream) =
        (Arc::clone(&connection.agent), connection.caller, Arc::clone(stream));
    let future = Box::pin(async move {
        let header = |name: &str| head.header(name);
        crate::http::answer_head(
            &agent,
            (&head.method, &head.target, &header),
            body,
            caller,
            &stream.holds,
        )
        .await
    });
    let mut running = Running { future: Some(future), write };
    let answer =
        poll_fn(|cx| running.future.as_mut().map_or(Poll::Pending, |it| it.as_mut().poll(cx)))
            .await;
    running.future = None;
    answer
}

/// The future that hyper runs for a request.
pub(super) fn answer(
    connection: Arc<Connection>,
    request: Request<Incoming>,
) -> impl Future<Output = Result<hyper::Response<Body>, h2::Error>> + Send + use<> {
    let (head, body) = (Head::of(&request), Upload::of_stream(request.into_body()));
    async move {
        if connection.ending.is_set() {
            // The caller may repeat such a request elsewhere.
            return Err(h2::Reason::REFUSED_STREAM.into());
        }
        let (stream, is_head) = (CURRENT.with(Arc::clone), head.0.method == Method::HEAD);
        let (mut head, body) = admit(&connection, &stream, head, body).await.into_parts();
        stream.progress.begin();
        let body = match body {
            Either::Right(streamed) => Body::Streamed(streamed),
            Either::Left(mut whole) => {
                let frame = futures_util::FutureExt::now_or_never(whole.frame()).flatten();
                let mut bytes: Bytes =
                    frame.and_then(|it| it.ok()?.into_data().ok()).unwrap_or_default();
                if is_head {
                    head.headers.insert(CONTENT_LENGTH, std::mem::take(&mut bytes).len().into());
                }
                Body::whole(bytes, stream)
            }
        };
        Ok(hyper::Response::from_parts(head, body))
    }
}
