//! The HTTP server: connections, request bodies and their limits. `uwasa_consul_core::http` decides the responses.
//!
//! The plain reader, HTTP/1 and HTTP/2 differ only in how they frame a message. Each hands a request to [`respond`], which reads
//! its headers, applies the access control and the limits, and charges the response to the budget.

mod access;
mod acl;
mod dispatch;
mod endpoints;
mod escape;
mod hangup;
mod head;
mod headers;
mod host;
mod http2;
mod listener;
mod metrics;
mod monitor;
mod plain;
mod stop;
mod timers;
mod trail;
mod ui;
mod upload;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Either, Full, Limited};
use hyper::body::{Body, Frame};
use hyper::header::{CONNECTION, HeaderValue};
use tokio::sync::mpsc;
use upload::Upload;
use uwasa_agent::task;
use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::api::{self, Operation};
use uwasa_consul_core::egress::Refusal;
use uwasa_consul_core::headroom::{Headroom, UPLOAD_BYTES};
use uwasa_consul_core::http::{self, AgentRequest, Parsed, Request, Response};

use crate::agent::RunningAgent;
use crate::backup::{self, Download};
use crate::config::Config;
use crate::connections::{Activity, WaitOnDrop};
use crate::egress::{self, Recipient};
use crate::http_client::Fetched;
use crate::rng;
use access::{Caller, Presented};
use hangup::{Hold, Holds};
use head::Head;
pub(crate) use listener::{listen, serve};
pub(crate) use stop::Stop;
use trail::Trail;

/// The timeout for request headers, and for an idle connection. It is long because not all clients check that a pooled
/// connection is still open before they write.
const HEADER_TIMEOUT: Duration = Duration::from_secs(600);
/// The timeout for reading a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long an interrupted blocking query may take to read the current state.
const LAST_READ_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a request may continue after a reload has invalidated its client's certificate.
const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a refused connection may take to send its request, and any connection to stop sending after its last answer.
const LINGER: Duration = Duration::from_millis(500);
/// An upload is not idle while it brings this much each second.
const PROGRESS_BYTES: usize = 4 << 10;

type Answer = hyper::Response<Either<Full<Bytes>, Stream>>;

/// A response whose body is ready to be sent.
struct Outcome {
    reply: Reply,
    /// The request has passed the agent's access control.
    is_admitted: bool,
    /// The connection ends after it.
    is_last: bool,
}

/// A streamed response body.
pub(crate) enum Stream {
    Log(mpsc::Receiver<Bytes>),
    Backup { download: Download, _hold: Option<(Hold, WaitOnDrop)> },
}

impl Body for Stream {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        Poll::Ready(match &mut *self {
            Self::Log(lines) => ready!(lines.poll_recv(cx)).map(|line| Ok(Frame::data(line))),
            Self::Backup { download, .. } => match ready!(download.chunks.poll_recv(cx)) {
                Some(chunk) => (!chunk.is_empty()).then(|| Ok(Frame::data(chunk))),
                // The client must not take half an archive for a whole one.
                None => Some(Err(io::Error::other("the backup broke off"))),
            },
        })
    }
}

/// A complete or a streamed response.
pub(crate) enum Reply {
    Whole(Response),
    Stream(mpsc::Receiver<Bytes>),
    Backup(Download),
}

impl From<Response> for Reply {
    fn from(response: Response) -> Self {
        Self::Whole(response)
    }
}

impl Reply {
    /// The answer in one piece, for callers that cannot take a stream.
    fn whole(self) -> Response {
        match self {
            Self::Whole(response) => response,
            Self::Stream(_) | Self::Backup(_) => Response::text(500, "this answer is a stream"),
        }
    }
}

/// Largest body of a request, but for a restore.
pub(crate) fn body_limit(context: &http::RequestContext) -> usize {
    context.value_bytes_max.max(context.txn_bytes_max).saturating_mul(4).saturating_add(1 << 20)
}

async fn whole_body(
    agent: &RunningAgent,
    body: Option<Upload>,
    activity: &Activity,
) -> Result<Bytes, Response> {
    let Some(body) = body.filter(|it| !it.is_end_stream()) else { return Ok(Bytes::new()) };
    let limit = body_limit(&agent.context).min(agent.config.limits.http_max_request_body_size);
    Box::pin(read_body(body, limit, agent.driver.pool().headroom, activity)).await
}

async fn read_body(
    body: Upload,
    limit: usize,
    headroom: Headroom,
    activity: &Activity,
) -> Result<Bytes, Response> {
    let too_large =
        || Response::text(413, format!("the body is cut off, or larger than {limit} bytes"));
    if body.size_hint().lower() > limit as u64 {
        return Err(too_large());
    }
    let read = async {
        let mut body = Limited::new(body, limit);
        let mut pieces = Vec::new();
        let mut since_progress = 0;
        let mut since_check = 0;
        while let Some(frame) = body.frame().await {
            let piece = frame.map_err(|_| too_large())?.into_data().unwrap_or_default();
            since_progress += piece.len();
            since_check += piece.len();
            pieces.push(piece);
            if since_progress >= PROGRESS_BYTES {
                since_progress = 0;
                activity.set_waiting(Instant::now());
            }
            if since_check >= UPLOAD_BYTES {
                since_check = 0;
                headroom.admit_upload().map_err(|_| refused(Refusal::NoMemoryForBody))?;
            }
        }
        Ok(if pieces.len() == 1 { pieces.remove(0) } else { pieces.concat().into() })
    };
    let timed = tokio::time::timeout(BODY_TIMEOUT, read).await;
    timed.unwrap_or_else(|_| Err(Response::text(408, "the body took too long")))
}

/// The datacenter of a valid restore, whose body is streamed; empty for the own one. `None`: the request is none.
#[expect(clippy::wildcard_enum_match_arm, reason = "one request restores")]
fn restores_in(agent: &RunningAgent, method: &str, target: &str) -> Option<String> {
    (method == "PUT" && http::target::decode(target).starts_with(b"/v1/snapshot")).then_some(())?;
    let request = Request { method, target, body: Bytes::new() };
    match http::parse(&request, &agent.context, None, &mut rng::id) {
        Parsed::Agent { request: AgentRequest::Restore(_), .. } => Some(String::new()),
        Parsed::Agent { request: AgentRequest::In(datacenter, _), .. } => Some(datacenter),
        _ => None,
    }
}

/// Streams the body to a restore. The restore has its own task, because it must abort its steps if the upload breaks
/// off.
async fn restore(
    agent: &Arc<RunningAgent>,
    datacenter: String,
    mut body: Upload,
    token: &Secret,
    holds: &Holds,
) -> Response {
    if let Err(refusal) = acl::admit_restore(agent, &datacenter, token).await {
        return refusal;
    }
    let (agent, token, (sender, upload)) = (Arc::clone(agent), token.clone(), mpsc::channel(1));
    let mut restored =
        task::spawn(async move { backup::restore(&agent, &datacenter, upload, &token).await });
    let forward = async move {
        while let Some(Ok(frame)) = body.frame().await {
            let _hold = holds.hold();
            holds.activity.set_busy();
            if sender.send(frame.into_data().unwrap_or_default()).await.is_err() {
                break;
            }
            holds.activity.set_waiting(Instant::now());
        }
        holds.activity.set_busy();
    };
    let done = tokio::select! {
        done = &mut restored => done,
        () = forward => {
            let _hold = holds.hold();
            restored.await
        }
    };
    done.unwrap_or_else(|error| Response::text(500, error.to_string()))
}

/// Whether a request is a blocking query.
#[expect(clippy::wildcard_enum_match_arm, reason = "few requests block")]
fn is_blocking(parsed: &Parsed) -> bool {
    match parsed {
        Parsed::Servers(request) => {
            matches!(&request.operation, Operation::Read(read) if read.index > 0)
        }
        Parsed::Agent { request: AgentRequest::Events { index, .. }, .. } => *index > 0,
        Parsed::Agent { request: AgentRequest::Service { hash, .. }, .. } => !hash.is_empty(),
        _ => false,
    }
}

/// Answers an interrupted blocking query with the current state, as if its wait were over.
#[expect(clippy::wildcard_enum_match_arm, reason = "few requests block")]
async fn answer_now<F: Future<Output = Reply>>(
    mut parsed: Parsed,
    dispatch: impl FnOnce(Parsed) -> F,
    holds: &Holds,
) -> Reply {
    let _hold = holds.hold();
    match &mut parsed {
        Parsed::Servers(api::Request { operation: Operation::Read(read), .. }) => {
            (read.index, read.has_default_wait) = (0, false);
        }
        Parsed::Agent { request: AgentRequest::Events { index, .. }, .. } => *index = 0,
        Parsed::Agent { request: AgentRequest::Service { hash, .. }, .. } => hash.clear(),
        _ => {}
    }
    let text = "the agent stops or the connection was closed, and no server answered in time: repeat the query";
    let reply = tokio::time::timeout(LAST_READ_TIMEOUT, dispatch(parsed)).await;
    reply.unwrap_or_else(|_| Response::text(500, text).into())
}

/// Answers a request of HTTP/1 or HTTP/2, which may have a body and whose response may be streamed.
async fn answer(
    agent: &Arc<RunningAgent>,
    head: &Head<'_>,
    body: Upload,
    caller: Caller,
    holds: &Holds,
) -> Answer {
    holds.activity.note_progress();
    let mut answer = finish(respond(agent, head, Some(body), caller, holds).await, &agent.config);
    match answer.body_mut() {
        Either::Left(_) => holds.activity.set_waiting(Instant::now()),
        Either::Right(Stream::Backup { _hold: hold, .. }) => {
            *hold = Some((holds.hold(), WaitOnDrop(Arc::clone(&holds.activity))))
        }
        Either::Right(Stream::Log(_)) => {}
    }
    answer
}

/// Answers a request that breaks the rules of HTTP/1, and ends its connection.
fn refuse_malformed(problem: &str, config: &Config) -> Answer {
    let response = Response::text(400, format!("400 Bad Request: {problem}"));
    finish(Outcome { is_last: true, ..Outcome::refusal(response, false) }, config)
}

/// The response to a request that the agent's access control does not admit.
async fn refuse_head(
    agent: &RunningAgent,
    head: &Head<'_>,
    caller: Caller,
    presented: &Presented,
) -> Option<Response> {
    let (method, text) = (head.method.as_str(), |it: &str| head.header(it));
    let refusal = access::refusal(agent, caller, (method, head.target), text);
    match refusal.or_else(|| http::foreign_tenancy(text)) {
        None => presented.refusal(agent, method).await,
        refusal => refusal,
    }
}

/// The path of every request, whatever its protocol.
async fn respond(
    agent: &Arc<RunningAgent>,
    head: &Head<'_>,
    mut body: Option<Upload>,
    caller: Caller,
    holds: &Holds,
) -> Outcome {
    let (method, target, text) = (head.method.as_str(), head.target, |it: &str| head.header(it));
    let compress = text("accept-encoding").is_some_and(headers::accepts_gzip);
    let presented = Presented::of(agent, target, text);
    let token = &presented.token;
    let trail = Trail { agent, head, caller: &caller, token };
    // Before the body: a refused request costs no memory.
    if let Some(refusal) = refuse_head(agent, head, caller, &presented).await {
        return trail.turn_away(refusal, compress);
    }
    if let Some(file) = ui::respond(&agent.config, method, target) {
        let mut reply = file.into();
        trail.end(None, &reply, || Duration::ZERO);
        prepare(&mut reply, compress, holds).await;
        return Outcome { reply, is_admitted: true, is_last: false };
    }
    let (began, begun);
    let mut is_last = false;
    // Restores and bodies are boxed to keep this future small: hyper moves it for every request.
    let mut reply = if let Some(datacenter) = restores_in(agent, method, target)
        && let Some(body) = body.take()
    {
        (began, begun) = (Instant::now(), trail.begin_restore(&datacenter));
        Box::pin(restore(agent, datacenter, body, token, holds)).await.into()
    } else {
        let body = match whole_body(agent, body, &holds.activity).await {
            Ok(body) => body,
            Err(refusal) => return trail.turn_away(refusal, compress),
        };
        holds.activity.set_busy();
        began = Instant::now();
        let target = &*http::negotiated(target, text);
        let (raw, context) = (Request { method, target, body }, access::context(agent, caller.ip));
        let source_ip = caller.source_ip(text("x-forwarded-for"));
        let parse = if agent.config.has_acls() { http::parse_with_acls } else { http::parse };
        let parse = || parse(&raw, &context, Some(source_ip), &mut rng::id);
        let parsed = match acl::refuse_body(agent, &raw, token).await {
            Some(refusal) => Parsed::Response(refusal),
            None => metrics::negotiate(parse(), text),
        };
        is_last = matches!(parsed, Parsed::Agent { request: AgentRequest::Leave, .. });
        begun = trail.begin(&parsed);
        let (cache, sender) = (text("cache-control").unwrap_or_default(), (token, Some(&caller)));
        let dispatch =
            |it| dispatch::answer(agent, it, raw.target, sender, cache, &holds.recipient);
        if is_blocking(&parsed) {
            tokio::select! {
                biased;
                reply = dispatch(parsed) => reply,
                () = holds.interrupted() => Box::pin(answer_now(parse(), dispatch, holds)).await,
            }
        } else {
            let _hold = holds.hold();
            dispatch(parsed).await
        }
    };
    presented.explain(agent, &mut reply);
    trail.end(begun, &reply, || began.elapsed());
    prepare(&mut reply, compress, holds).await;
    metrics::record_request(head.method, target, &reply, began.elapsed());
    Outcome { reply, is_admitted: true, is_last }
}

/// Sends a request to this agent's own HTTP API, without a connection.
pub(crate) async fn ask(
    agent: &RunningAgent,
    method: &str,
    target: &str,
    body: Bytes,
    token: &Secret,
) -> Fetched {
    let request = Request { method, target, body };
    let parsed = http::parse(&request, &agent.context, None, &mut rng::id);
    let response =
        dispatch::answer(agent, parsed, target, (token, None), "", &own_recipient(agent))
            .await
            .whole();
    let index = response.headers.iter().find(|(name, _)| *name == "X-Consul-Index");
    let index = index.and_then(|(_, index)| index.parse().ok());
    Fetched {
        status: response.status,
        index,
        is_filtered: false,
        // A copy, because a watch keeps it, and must not hold the budget.
        body: Bytes::copy_from_slice(&response.body),
    }
}

fn own_recipient(agent: &RunningAgent) -> Recipient {
    Recipient::new(agent.driver.pool(), uwasa_consul_core::egress::Caller::Own)
}

fn refused(refusal: Refusal) -> Response {
    api::Error::from(refusal).into()
}

/// Counts a large body against the budget, and compresses any if `compress`.
async fn prepare(reply: &mut Reply, compress: bool, holds: &Holds) {
    let Reply::Whole(response) = reply else { return };
    if !Recipient::counts(&response.body) {
        return prepare_small(response, compress);
    }
    // Or the response to a half-closed caller would be dropped while it is compressed.
    let _hold = holds.hold();
    match Box::pin(holds.recipient.prepare(std::mem::take(&mut response.body), compress)).await {
        Ok((body, is_compressed)) => {
            response.body = body;
            response.headers.extend(is_compressed.then(|| ("Content-Encoding", "gzip".to_owned())));
        }
        Err(refusal) => *response = refused(refusal),
    }
}

fn prepare_small(response: &mut Response, compress: bool) {
    if compress
        && !response.body.is_empty()
        && let Some(body) = egress::compress(&response.body, Headroom::UNLIMITED)
    {
        response.headers.push(("Content-Encoding", "gzip".to_owned()));
        response.body = body;
    }
}

impl Outcome {
    fn refusal(mut response: Response, compress: bool) -> Self {
        prepare_small(&mut response, compress);
        Self { reply: response.into(), is_admitted: false, is_last: false }
    }
}

fn finish(Outcome { reply, is_admitted, is_last }: Outcome, config: &Config) -> Answer {
    let (Response { status, headers, body }, stream) = match reply {
        Reply::Whole(response) => (response, None),
        Reply::Stream(lines) => (Response::empty(200), Some(Stream::Log(lines))),
        Reply::Backup(download) => {
            (download.head(), Some(Stream::Backup { download, _hold: None }))
        }
    };
    let mut answer =
        hyper::Response::new(stream.map_or(Either::Left(Full::new(body)), Either::Right));
    *answer.status_mut() =
        hyper::StatusCode::from_u16(status).unwrap_or(hyper::StatusCode::INTERNAL_SERVER_ERROR);
    *answer.headers_mut() = headers::build(&headers, config, is_admitted);
    if is_last {
        answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    answer
}
