//! A caller of HTTP/1 or of HTTP/2, so that a test of the listener runs over both.
//!
//! Each request has a connection of its own. A caller of HTTP/2 reads its socket only while the test waits for something, so a
//! response that the test leaves unread stalls in both protocols.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{Ping, PingPong, SendStream};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio_rustls::TlsConnector;
use uwasa_testkit::wait::DEADLINE;

use super::agent::{Agent, Response};
use super::authority::{Authority, SERVER};

/// Values are bytes, because they need not be text. `Host` stands for `:authority` in HTTP/2.
pub(crate) type Headers<'a> = &'a [(&'a str, &'a [u8])];

#[derive(Clone, Debug)]
pub(crate) enum Caller {
    Http1(Ipv4Addr),
    /// With the file of the agent's CA.
    Http2(Ipv4Addr, PathBuf),
}

/// Makes an agent serve HTTPS beside HTTP from its next start.
pub(crate) fn offer_https(agent: &mut Agent) {
    agent.config["ports"]["https"] = json!(8501);
    Authority::new("ours").certify(agent, SERVER);
}

/// Starts an agent with `-dev`, and returns it with a caller of each protocol.
pub(crate) fn dev_with_callers(config: &Value) -> (Agent, [Caller; 2]) {
    let mut agent = Agent::new(config, true);
    offer_https(&mut agent);
    let callers = Caller::both(agent.start().ready());
    (agent, callers)
}

/// Opens a connection of HTTP/2, which runs as a task. `window`: how many bytes of each response it takes before that is read.
pub(crate) async fn connect_by_http2(
    ip: Ipv4Addr,
    ca: &Path,
    window: u32,
) -> io::Result<(SendRequest<Bytes>, PingPong)> {
    let mut known = RootCertStore::empty();
    known.add(CertificateDer::from_pem_file(ca).unwrap()).unwrap();
    #[expect(deprecated, reason = "the other provider needs a C library")]
    let config =
        ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap();
    let mut config = config.with_root_certificates(known).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let stream = tokio::net::TcpStream::connect((ip, 8501)).await?;
    stream.set_nodelay(true)?;
    let stream =
        TlsConnector::from(Arc::new(config)).connect(SERVER.try_into().unwrap(), stream).await?;
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(window).initial_connection_window_size(1 << 30);
    let (sender, mut connection) = builder.handshake(stream).await.map_err(io::Error::other)?;
    let pings = connection.ping_pong().unwrap();
    tokio::spawn(connection);
    Ok((sender, pings))
}

fn finish<T, E>(runtime: &Runtime, work: impl Future<Output = Result<T, E>>) -> io::Result<T>
where
    E: std::error::Error + Send + Sync + 'static,
{
    runtime
        .block_on(async { tokio::time::timeout(DEADLINE, work).await })?
        .map_err(io::Error::other)
}

impl Caller {
    pub(crate) fn both(agent: &Agent) -> [Self; 2] {
        [Self::Http1(agent.ip), Self::Http2(agent.ip, agent.dir.path().join("ca.pem"))]
    }

    /// The origin of the agent's own pages.
    pub(crate) fn origin(&self) -> String {
        match self {
            Self::Http1(ip) => format!("http://{ip}:8500"),
            Self::Http2(ip, _) => format!("https://{ip}:8501"),
        }
    }

    /// Sends the head of a request, such as `GET /v1/kv/a`, that announces a body of this length.
    pub(crate) fn begin(
        &self,
        line: &str,
        headers: Headers<'_>,
        length: usize,
    ) -> io::Result<Exchange> {
        let (method, target) = line.split_once(' ').unwrap();
        let announced = length.to_string();
        let headers = [headers, &[("Content-Length", announced.as_bytes())]].concat();
        let (ip, ca) = match self {
            Self::Http2(ip, ca) => (*ip, ca),
            Self::Http1(ip) => {
                let mut head = format!("{line} HTTP/1.1\r\nHost: {ip}:8500\r\n").into_bytes();
                for (name, value) in headers {
                    head.extend([name.as_bytes(), b": ", value, b"\r\n"].concat());
                }
                let mut stream = TcpStream::connect((*ip, 8500))?;
                stream.set_read_timeout(Some(DEADLINE))?;
                stream.write_all(&[&head[..], b"\r\n"].concat())?;
                return Ok(Exchange::Http1(BufReader::new(stream)));
            }
        };
        let request = hyper::Request::builder().method(method).uri(self.origin() + target);
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (sender, mut pings) = finish(&runtime, connect_by_http2(ip, ca, 1 << 30))?;
        let (response, body, sender) = finish(&runtime, async {
            let mut sender = sender.ready().await?;
            let (response, body) = sender.send_request(request.body(()).unwrap(), length == 0)?;
            // By the time that the answer is here, the request has left.
            pings.ping(Ping::opaque()).await?;
            Ok::<_, h2::Error>((response, body, sender))
        })?;
        Ok(Exchange::Http2(Box::new(Stream {
            response,
            body,
            unsent: length,
            pings,
            _sender: sender,
            runtime,
        })))
    }

    pub(crate) fn try_call(
        &self,
        line: &str,
        headers: Headers<'_>,
        body: &[u8],
    ) -> io::Result<Response> {
        let mut exchange = self.begin(line, headers, body.len())?;
        exchange.send(body);
        exchange.response()
    }

    pub(crate) fn call(&self, line: &str, headers: Headers<'_>, body: &[u8]) -> Response {
        self.try_call(line, headers, body)
            .unwrap_or_else(|error| panic!("{self:?}: {line}: {error}"))
    }

    pub(crate) fn status(&self, line: &str, headers: Headers<'_>, body: &[u8]) -> u16 {
        self.call(line, headers, body).status
    }
}

pub(crate) struct Stream {
    response: ResponseFuture,
    body: SendStream<Bytes>,
    unsent: usize,
    pings: PingPong,
    /// Keeps the connection open after the response.
    _sender: SendRequest<Bytes>,
    runtime: Runtime,
}

/// A request in progress. Dropping it closes its connection.
pub(crate) enum Exchange {
    Http1(BufReader<TcpStream>),
    Http2(Box<Stream>),
}

/// Reads a response of HTTP/1 that is not chunked.
fn read_response(stream: &mut BufReader<TcpStream>) -> io::Result<Response> {
    let lines = stream.by_ref().lines().take_while(|it| !it.as_ref().is_ok_and(String::is_empty));
    let lines: Vec<_> = lines.collect::<io::Result<_>>()?;
    let status = lines.first().and_then(|line| line.split(' ').nth(1)?.parse().ok());
    let headers = lines.iter().filter_map(|line| line.split_once(": "));
    let mut response = Response {
        status: status.ok_or(io::ErrorKind::UnexpectedEof)?,
        headers: headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect(),
        body: Vec::new(),
    };
    response.body.resize(response.header("content-length").map_or(0, |it| it.parse().unwrap()), 0);
    stream.read_exact(&mut response.body)?;
    Ok(response)
}

impl Exchange {
    /// Sends the body, or a part of it. A failure is ignored, because the agent may refuse a request before its body.
    pub(crate) fn send(&mut self, part: &[u8]) {
        match self {
            _ if part.is_empty() => {}
            Self::Http1(stream) => drop(stream.get_mut().write_all(part)),
            Self::Http2(it) => {
                it.unsent -= part.len();
                let _ = it.body.send_data(Bytes::copy_from_slice(part), it.unsent == 0);
                let _ = finish(&it.runtime, it.pings.ping(Ping::opaque()));
            }
        }
    }

    /// The status of the first response, which may be an interim one such as `100 Continue`.
    pub(crate) fn first_status(&mut self) -> io::Result<u16> {
        if let Self::Http2(it) = self {
            let interim = std::future::poll_fn(|cx| {
                it.response.poll_informational(cx).map(Option::transpose)
            });
            if let Some(interim) = finish(&it.runtime, interim)? {
                return Ok(interim.status().as_u16());
            }
        }
        Ok(self.response()?.status)
    }

    pub(crate) fn response(&mut self) -> io::Result<Response> {
        let Stream { response, runtime, .. } = match self {
            Self::Http1(stream) => return read_response(stream),
            Self::Http2(stream) => &mut **stream,
        };
        finish(runtime, async {
            let ((head, mut stream), mut body) = (response.await?.into_parts(), Vec::new());
            while let Some(data) = stream.data().await.transpose()? {
                body.extend(data);
            }
            let text = |it: &[u8]| String::from_utf8_lossy(it).into_owned();
            let headers =
                head.headers.iter().map(|(name, it)| (name.to_string(), text(it.as_bytes())));
            Ok::<_, h2::Error>(Response {
                status: head.status.as_u16(),
                headers: headers.collect(),
                body,
            })
        })
    }
}
