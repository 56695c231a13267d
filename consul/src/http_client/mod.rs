//! A client for HTTP and HTTPS: for checks, watches, the keys of issuers and the command line.

mod dial;
mod proxy;
mod request;

use std::io;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::Response;
use hyper::body::Incoming;
use hyper::ext::ReasonPhrase;
use hyper_util::rt::TokioIo;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::task;
use uwasa_consul_core::local::Diagnosis;
use uwasa_platform_runtime::local;

pub(crate) use crate::fetched::Fetched;
use crate::stream::Stream;
use crate::tls::{self, TlsClient, TlsError};
pub(crate) use dial::{DialError, connect, resolve};
pub(crate) use proxy::Proxy;
pub(crate) use request::redacted;
use request::{Request, RequestError};

/// Most redirects that are followed.
const REDIRECTS_MAX: usize = 10;
/// Most header lines of a response.
const HEADERS_MAX: usize = 1_000;
/// Largest body that is read.
const BODY_BYTES_MAX: usize = 1 << 30;

/// Why there is no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("invalid request: {0}")]
    Build(#[from] hyper::http::Error),
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("dial unix {socket}: connect: {}", os_text(error))]
    Unix { socket: String, error: io::Error },
    #[error(transparent)]
    Proxy(#[from] proxy::ProxyError),
    /// The proxy cannot be reached, or opens no tunnel.
    #[error("proxyconnect: {proxy}: {error}")]
    ProxyConnect { proxy: String, error: Box<Self> },
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("{}", describe(.0))]
    Http(#[from] hyper::Error),
    #[error("stopped after {REDIRECTS_MAX} redirects")]
    Redirects,
    #[error("the response body is incomplete: {0}")]
    Body(Box<dyn std::error::Error + Send + Sync>),
}

impl Error {
    /// The error for the log. Its own text may quote the URL, a header or a redirect.
    pub(crate) fn diagnosis(&self) -> Diagnosis {
        match self {
            Self::Request(_) | Self::Build(_) => {
                Diagnosis::Other("the request or a redirect is invalid")
            }
            Self::Dial(error) => error.diagnosis(),
            Self::Unix { error, .. } => Diagnosis::System(error.kind()),
            Self::Proxy(proxy::ProxyError::Invalid(_)) => {
                Diagnosis::Other("the proxy variable is no valid URL")
            }
            Self::Proxy(proxy::ProxyError::Refused(status)) => {
                Diagnosis::HttpStatus(status.as_u16())
            }
            Self::ProxyConnect { error, .. } => error.diagnosis(),
            Self::Tls(error) => error.diagnosis(),
            Self::Http(_) | Self::Body(_) => {
                Diagnosis::Other("the response is missing, cut off or invalid")
            }
            Self::Redirects => Diagnosis::Other("too many redirects"),
        }
    }
}

/// The cause of a hyper error.
pub(crate) fn describe(error: &hyper::Error) -> String {
    let Some(source) = std::error::Error::source(error) else { return error.to_string() };
    // In TLS 1.3, a server's rejection of the client certificate arrives only after the request is sent.
    source.downcast_ref().and_then(tls::refusal).unwrap_or_else(|| source.to_string())
}

/// A request.
#[derive(Clone, Debug)]
pub(crate) struct Fetch<'a> {
    pub(crate) method: &'a str,
    /// `http://…`, `https://…`, or `unix://` with the path of a socket before the request's own after a second colon.
    pub(crate) url: &'a str,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Bytes,
    /// Whether redirects are followed.
    pub(crate) follow: bool,
    /// Whether it goes through the proxy that the environment names.
    pub(crate) may_use_proxy: bool,
    pub(crate) tls: &'a TlsClient,
}

/// A response whose body is read as it comes.
pub(crate) type Streamed = Response<Incoming>;

/// The body of a request.
pub(crate) type Upload = http_body_util::combinators::BoxBody<Bytes, io::Error>;

/// A body that is in memory.
pub(crate) fn whole(body: Bytes) -> Upload {
    Full::new(body).map_err(|never| match never {}).boxed()
}

/// A method as errors name it: `Get`, `Put`.
pub(crate) fn verb(method: &str) -> String {
    let (first, rest) = method.split_at_checked(1).unwrap_or((method, ""));
    first.to_uppercase() + &rest.to_lowercase()
}

/// Sends a request and reads the whole response.
///
/// # Errors
/// No complete response arrived.
pub(crate) async fn fetch(fetch: &Fetch<'_>) -> Result<Fetched, Error> {
    let response = follow(fetch, "").await?;
    let status = response.status().as_u16();
    let index = response.headers().get("x-consul-index");
    let index = index.and_then(|index| index.to_str().ok()?.parse().ok());
    let is_filtered = response.headers().contains_key("x-consul-results-filtered-by-acls");
    let body = Limited::new(response.into_body(), BODY_BYTES_MAX).collect().await;
    let body = body.map_err(Error::Body)?.to_bytes();
    Ok(Fetched { status, index, is_filtered, body })
}

/// The response at the end of the redirects, with its body unread. `server_name`: the TLS name of the first host, if it is
/// not the one in the URL.
pub(crate) async fn follow(
    fetch: &Fetch<'_>,
    server_name: &str,
) -> Result<Response<Incoming>, Error> {
    let mut request = Request::new(fetch.method, fetch.url, &fetch.headers)?;
    let (mut body, first_host) = (fetch.body.clone(), request.host().to_owned());
    for _ in 0..=REDIRECTS_MAX {
        let is_named = !server_name.is_empty() && request.host() == first_host;
        let name = if is_named { server_name } else { request.host() };
        let response =
            open(&request, name, whole(body.clone()), fetch.tls, fetch.may_use_proxy).await?;
        let status = response.status().as_u16();
        let is_redirect = fetch.follow && matches!(status, 301 | 302 | 303 | 307 | 308);
        let Some(location) = response.headers().get("location").filter(|_| is_redirect) else {
            return Ok(response);
        };
        let location = String::from_utf8_lossy(location.as_bytes());
        if !request.redirect(status, &location, !body.is_empty())? {
            body.clear();
        }
    }
    Err(Error::Redirects)
}

/// The reason phrase of a response, as its server wrote it.
pub(crate) fn reason(response: &Response<Incoming>) -> String {
    match response.extensions().get::<ReasonPhrase>() {
        Some(phrase) => String::from_utf8_lossy(phrase.as_bytes()).into_owned(),
        None => response.status().canonical_reason().unwrap_or_default().to_owned(),
    }
}

/// Sends a request, if need be through a proxy, and returns the response with its body unread.
///
/// # Errors
/// No response arrived.
pub(crate) async fn stream(
    method: &str,
    url: &str,
    headers: &[(String, String)],
    body: Upload,
    tls: &TlsClient,
) -> Result<Streamed, Error> {
    let request = Request::new(method, url, headers)?;
    open(&request, request.host(), body, tls, true).await
}

/// Sends one request on a connection of its own.
async fn open(
    request: &Request,
    server_name: &str,
    body: Upload,
    tls: &TlsClient,
    may_use_proxy: bool,
) -> Result<Response<Incoming>, Error> {
    let built = request.build(body)?;
    // A redirect may lead to a host for which another proxy applies, or none.
    if may_use_proxy && let Some(proxy) = Proxy::of_url(&request.url, proxy::variable)? {
        return proxy.send(request, built, server_name, tls).await;
    }
    if let Some(socket) = &request.socket {
        let stream = local::connect(socket.as_ref()).await;
        let stream = stream.map_err(|error| Error::Unix { socket: socket.clone(), error })?;
        return send(Box::new(stream), built).await;
    }
    let stream = connect(&request.address()).await?;
    if request.url.scheme() == "https" {
        return send(Box::new(tls.connect(server_name, &[], stream).await?), built).await;
    }
    send(Box::new(stream), built).await
}

async fn send(
    stream: Box<dyn Stream>,
    request: hyper::Request<Upload>,
) -> Result<Response<Incoming>, Error> {
    // Small servers depend on the usual case of names, and write headers in ways that the RFC has retired or never allowed.
    let (mut sender, connection) = hyper::client::conn::http1::Builder::new()
        .title_case_headers(true)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(HEADERS_MAX)
        .handshake(TokioIo::new(stream))
        .await?;
    // Queued before the connection is polled: a server may answer without waiting for it.
    let response = sender.send_request(request);
    // Connection errors surface in the response. The upgrade is that of a proxy's tunnel.
    task::spawn(connection.with_upgrades());
    Ok(response.await?)
}
