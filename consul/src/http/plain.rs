//! Serves plain reads and small KV writes without hyper, whose buffers would take most of the memory of a blocking query, and whose
//! header maps cost more than a KV read. A connection goes to hyper with its first request that is in any way unusual.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Instant;

use bytes::{Buf as _, Bytes};
use hyper::{Method, StatusCode, Version};
use tokio::io::{AsyncRead as _, AsyncWriteExt as _, ReadBuf};
use uwasa_consul_core::http::Response;
use uwasa_consul_core::http::target::is_escaped;

use super::access::Caller;
use super::hangup::{Held, Holds};
use super::head::{Fields, Head, host_problem};
use super::upload::Upload;
use super::{HEADER_TIMEOUT, Outcome, headers, respond};
use crate::agent::RunningAgent;
use crate::config::Config;
use crate::egress::Paced;

/// The routes whose responses are never streamed.
const ROUTES: [&str; 7] =
    ["kv/", "health/", "catalog/", "session/", "query", "event/list", "coordinate/"];
/// The headers that concern the framing of a message or its connection.
const FRAMING: [&str; 6] =
    ["connection", "content-length", "date", "expect", "transfer-encoding", "upgrade"];
const HEADERS_MAX: usize = 32;
const READ_BYTES: usize = 4 << 10;
/// A body up to this size is written from the buffer of its head.
const JOINED_BYTES_MAX: usize = 4 << 10;

/// A complete request of HTTP/1.1: a `GET` without a body, or a `PUT` of a key whose body has arrived together with its head.
struct Plain<'a> {
    /// Of head and body.
    length: usize,
    method: Method,
    target: &'a str,
    headers: Vec<(&'a str, &'a [u8])>,
    body: &'a [u8],
}

fn is_framing(name: &str) -> bool {
    FRAMING.iter().any(|it| it.eq_ignore_ascii_case(name))
}

/// A `Content-Length` that has only digits.
fn decimal(value: &[u8]) -> Option<usize> {
    value.iter().all(u8::is_ascii_digit).then(|| str::from_utf8(value).ok()?.parse().ok())?
}

impl<'a> Plain<'a> {
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let method = match bytes.strip_prefix(b"GET /v1/") {
            Some(route) => {
                ROUTES.iter().any(|it| route.starts_with(it.as_bytes())).then_some(Method::GET)
            }
            None => bytes.starts_with(b"PUT /v1/kv/").then_some(Method::PUT),
        }?;
        let (mut request, mut slots) =
            (httparse::Request::new(&mut []), [MaybeUninit::uninit(); HEADERS_MAX]);
        let Ok(httparse::Status::Complete(length)) =
            request.parse_with_uninit_headers(bytes, &mut slots)
        else {
            return None;
        };
        let target = request.path.filter(|it| !it.bytes().any(is_escaped))?;
        (request.version == Some(1) && length <= READ_BYTES && bytes[..length].is_ascii())
            .then_some(())?;
        let (mut headers, mut announced) = (Vec::new(), None);
        for &mut httparse::Header { name, value } in request.headers {
            match (name, value) {
                ("Content-Length" | "content-length", _) if announced.is_none() => {
                    announced = Some(decimal(value)?);
                }
                ("Connection" | "connection", b"keep-alive" | b"Keep-Alive") => {}
                _ if is_framing(name) => return None,
                _ => headers.push((name, value)),
            }
        }
        let hosts = headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("host"));
        if host_problem(hosts.map(|(_, value)| *value), true).is_some() {
            return None;
        }
        let body = bytes[length..].get(..announced.unwrap_or(0))?;
        (body.is_empty() || method == Method::PUT).then_some(())?;
        let length = length + body.len();
        // Some clients send an empty line more, which is no request.
        let length = length + if bytes[length..].starts_with(b"\r\n") { 2 } else { 0 };
        Some(Self { length, method, target, headers, body })
    }

    fn head(&self) -> Head<'_> {
        Head { method: &self.method, target: self.target, fields: Fields::Borrowed(&self.headers) }
    }

    fn upload(&self) -> Option<Upload> {
        (!self.body.is_empty()).then(|| Upload::Whole(Bytes::copy_from_slice(self.body).into()))
    }
}

/// hyper interprets some of the headers that can be configured.
fn is_enabled(config: &Config) -> bool {
    !config.http.response_headers.keys().any(|name| is_framing(name))
}

/// The head of a blocking query that hyper has parsed, if [`serve`] can take it over.
pub(super) fn take_over<B>(request: &hyper::Request<B>, config: &Config) -> Option<Vec<u8>> {
    request.uri().query().filter(|it| it.contains("index="))?;
    (request.method() == Method::GET
        && request.version() == Version::HTTP_11
        && is_enabled(config))
    .then_some(())?;
    let mut head = format!("{} {} HTTP/1.1\r\n", request.method(), request.uri()).into_bytes();
    for (name, value) in request.headers() {
        head.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }
    head.extend(b"\r\n");
    Plain::parse(&head).is_some().then_some(head)
}

/// Waits for input, without a buffer meanwhile. Returns whether there is any.
fn fill(stream: &mut Held<Paced>) -> impl Future<Output = bool> {
    poll_fn(|cx| {
        if stream.unread.is_empty() {
            let mut space = [MaybeUninit::uninit(); READ_BYTES];
            let mut buffer = ReadBuf::uninit(&mut space);
            // `Held` reports an error as the end of the input.
            let _ = ready!(Pin::new(&mut *stream).poll_read(cx, &mut buffer));
            stream.unread = Bytes::copy_from_slice(buffer.filled());
        }
        Poll::Ready(!stream.unread.is_empty())
    })
}

/// Answers plain requests. `true`: the next request is another one, and is still unread. `false`: the caller has gone.
///
/// # Errors
/// The connection has failed, or was idle for too long.
pub(super) async fn serve(
    agent: &Arc<RunningAgent>,
    stream: &mut Held<Paced>,
    caller: Caller,
    holds: &Holds,
) -> io::Result<bool> {
    let (mut idle_since, mut timer) = (Instant::now(), pin!(tokio::time::sleep(HEADER_TIMEOUT)));
    while is_enabled(&agent.config) {
        tokio::select! {
            biased;
            has_input = fill(stream) => if !has_input {
                return Ok(false);
            },
            () = &mut timer => {
                if idle_since.elapsed() >= HEADER_TIMEOUT {
                    return Err(io::ErrorKind::TimedOut.into());
                }
                timer.as_mut().reset((idle_since + HEADER_TIMEOUT).into());
                continue;
            }
        }
        let input = std::mem::take(&mut stream.unread);
        let request = Plain::parse(&input);
        stream.unread = input.slice(request.as_ref().map_or(0, |it| it.length)..);
        let Some(request) = request else { break };
        let head = request.head();
        let Outcome { reply, is_admitted, .. } = tokio::select! {
            biased;
            outcome = respond(agent, &head, request.upload(), caller, holds) => outcome,
            false = fill(stream) => return Ok(false),
        };
        let (first, rest) = encode(reply.whole(), &agent.config, is_admitted);
        idle_since = Instant::now();
        holds.activity.set_waiting(idle_since);
        if rest.is_empty() {
            stream.write_all(&first).await?;
        } else {
            stream.write_all_buf(&mut first.chain(rest)).await?;
            idle_since = Instant::now();
        }
        stream.flush().await?;
    }
    Ok(true)
}

/// The bytes that hyper would write, in two parts.
fn encode(
    Response { status, headers, body }: Response,
    config: &Config,
    is_admitted: bool,
) -> (Vec<u8>, Bytes) {
    let (joined, rest) =
        if body.len() <= JOINED_BYTES_MAX { (body, Bytes::new()) } else { (Bytes::new(), body) };
    let mut out = Vec::with_capacity(400 + joined.len());
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    append(
        &mut out,
        ["HTTP/1.1 ", status.as_str(), " ", status.canonical_reason().unwrap_or_default(), "\r\n"],
    );
    headers::visit(&headers, config, is_admitted, |name, value| {
        append_name(&mut out, name);
        append(&mut out, [": ", value, "\r\n"]);
    });
    let mut digits = itoa::Buffer::new();
    append(&mut out, ["Content-Length: ", digits.format(joined.len() + rest.len()), "\r\nDate: "]);
    headers::with_date(|date| out.extend_from_slice(date.as_bytes()));
    append(&mut out, ["\r\n\r\n"]);
    out.extend_from_slice(&joined);
    (out, rest)
}

/// Appends the name of a header in title case, as Go does.
fn append_name(out: &mut Vec<u8>, name: &str) {
    if headers::usual_name(name).is_some() {
        return append(out, [name]);
    }
    let mut last = b'-';
    out.extend(name.bytes().map(|it| {
        if std::mem::replace(&mut last, it) == b'-' {
            it.to_ascii_uppercase()
        } else {
            it.to_ascii_lowercase()
        }
    }));
}

fn append<const N: usize>(out: &mut Vec<u8>, parts: [&str; N]) {
    for part in parts {
        out.extend_from_slice(part.as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::Plain;

    #[test]
    fn a_read_that_has_a_body_or_ends_its_connection_is_left_to_hyper() {
        let head = "GET /v1/kv/a?index=5 HTTP/1.1\r\nHost: h\r\nX-Consul-Token: t\r\nContent-Length: 0\r\n\r\n";
        let two = [head; 2].join("\r\n");
        let parsed = Plain::parse(two.as_bytes()).expect("a plain read");
        assert_eq!(
            (parsed.length, parsed.head().header("x-consul-token")),
            (head.len() + 2, Some("t"))
        );
        for (usual, unusual) in [
            ("GET", "HEAD"),
            ("kv/a", "agent/monitor"),
            ("?", "#"),
            ("1.1", "1.0"),
            (": t", ": é"),
            (": 0", ": 5"),
            (": 0", " : 0"),
            ("X-Consul-Token: t", "transfer-encoding: chunked"),
            ("X-Consul-Token: t", "Connection: close"),
            ("\r\n\r\n", "\r\n"),
        ] {
            assert!(Plain::parse(head.replace(usual, unusual).as_bytes()).is_none(), "{unusual}");
        }
    }

    #[test]
    fn a_write_is_plain_only_with_its_whole_body_and_one_exact_length() {
        let write = "PUT /v1/kv/a HTTP/1.1\r\nContent-Length: 4\r\nHost: h\r\n\r\né\r\n";
        let two = [write; 2].concat();
        let parsed = Plain::parse(two.as_bytes()).expect("a plain write");
        assert_eq!((parsed.length, parsed.body), (write.len(), "é\r\n".as_bytes()));
        for (usual, unusual) in [
            ("PUT", "GET"),
            ("kv/a", "snapshot"),
            (": 4", ": 5"),
            (": 4", ": +4"),
            (": 4", ": 4, 4"),
            (": 4", ":"),
            (": 4", ": 99999999999999999999999"),
            ("Host: h", "Host: h\r\nContent-Length: 0"),
            ("Host: h", "Host: h\r\nCONTENT-LENGTH: 0"),
            ("Host: h", "Host: h\r\nTransfer-Encoding: chunked"),
            ("Host: h", "Host: h\r\nExpect: 100-continue"),
        ] {
            assert!(Plain::parse(write.replace(usual, unusual).as_bytes()).is_none(), "{unusual}");
        }
    }
}
