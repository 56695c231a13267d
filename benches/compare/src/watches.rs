//! A blocking query for each of many services, over HTTPS with HTTP/2. A further connection opens only when the agent allows no
//! more streams on the last one.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::failure::Failure;
use crate::server::Server;

/// How long an answer may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);

type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;
/// The number of a service, and an answer about it.
type Answer = Fallible<(usize, Vec<u8>)>;

pub(crate) struct Watches {
    /// The watches run only while a method of this type does.
    runtime: Runtime,
    answers: mpsc::UnboundedReceiver<Answer>,
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::Cluster(format!("watching over HTTP/2: {error}"))
}

async fn connect(agent: &Server) -> Fallible<SendRequest<Bytes>> {
    let mut known = RootCertStore::empty();
    known.add(CertificateDer::from_pem_file(agent.authority())?)?;
    #[expect(deprecated, reason = "the other provider needs a C library")]
    let config =
        ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = config.with_safe_default_protocol_versions()?;
    let mut config = config.with_root_certificates(known).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let stream = TcpStream::connect((agent.ip(), 8501)).await?;
    stream.set_nodelay(true)?;
    let stream =
        TlsConnector::from(Arc::new(config)).connect("localhost".try_into()?, stream).await?;
    let (mut sender, connection) = h2::client::handshake(stream).await?;
    tokio::spawn(connection);
    // After an answer, the agent's limit of streams is known.
    get(&mut sender, "", "status/leader").await?;
    Ok(sender)
}

/// The index and the body of an answer.
async fn get(
    sender: &mut SendRequest<Bytes>,
    token: &str,
    target: &str,
) -> Fallible<(String, Vec<u8>)> {
    let request = http::Request::get(format!("https://localhost/v1/{target}"))
        .header("x-consul-token", token);
    std::future::poll_fn(|cx| sender.poll_ready(cx)).await?;
    let (head, mut stream) = sender.send_request(request.body(())?, true)?.0.await?.into_parts();
    let mut body = Vec::new();
    while let Some(data) = stream.data().await.transpose()? {
        stream.flow_control().release_capacity(data.len())?;
        body.extend(data);
    }
    if head.status != 200 {
        return Err(format!("status {}: {}", head.status, String::from_utf8_lossy(&body)).into());
    }
    let index = head.headers.get("x-consul-index").and_then(|it| it.to_str().ok());
    Ok((index.unwrap_or_default().to_owned(), body))
}

async fn watch(
    mut sender: SendRequest<Bytes>,
    token: &str,
    number: usize,
    answers: mpsc::UnboundedSender<Answer>,
) {
    let mut index = "0".to_owned();
    loop {
        let target = format!("health/service/s{number}?stale&wait=2m&index={index}");
        match get(&mut sender, token, &target).await {
            Ok((next, body)) => {
                index = next;
                drop(answers.send(Ok((number, body))));
            }
            Err(error) => return drop(answers.send(Err(error))),
        }
    }
}

impl Watches {
    /// Watches the services `s0` and up. Each watch has its first answer before the next begins.
    pub(crate) fn open(agent: &Server, token: &'static str, count: usize) -> Result<Self, Failure> {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let (sender, answers) = mpsc::unbounded_channel();
        let (mut watches, mut next) = (Self { runtime, answers }, 0);
        while next < count {
            let connection = watches.runtime.block_on(connect(agent)).map_err(failed)?;
            let end = count.min(next.saturating_add(connection.current_max_send_streams().max(1)));
            for number in next..end {
                watches.runtime.spawn(watch(connection.clone(), token, number, sender.clone()));
                watches.wait_for(number, b"[")?;
            }
            next = end;
        }
        Ok(watches)
    }

    pub(crate) fn idle(&self, time: Duration) {
        self.runtime.block_on(async { tokio::time::sleep(time).await });
    }

    /// Waits for an answer about a service that has these bytes in it.
    pub(crate) fn wait_for(&mut self, service: usize, wanted: &[u8]) -> Result<(), Failure> {
        let answers = &mut self.answers;
        let wait = async {
            loop {
                let (number, body) = timeout(ANSWER_WITHIN, answers.recv())
                    .await?
                    .ok_or("all watches have ended")??;
                if number == service && body.windows(wanted.len()).any(|it| it == wanted) {
                    return Fallible::Ok(());
                }
            }
        };
        self.runtime.block_on(wait).map_err(failed)
    }
}
