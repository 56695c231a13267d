//! The port of a server: others take part in the agreement there, and agents ask.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::AbortHandle;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::{sockets, task};
use uwasa_catalog::entry;
use uwasa_catalog::http::Request;
use uwasa_catalog::store::{Applied, Image};

use super::door::{self, Caller};
use super::engine::Event;
use super::frames::{self, Frame, Kind};
use super::{Call, Failed, Said, Turn, What};
use crate::config::Config;
use crate::host::Host;
use crate::tls::{self, Settings};
use crate::{names, web};

/// Connections at once; further ones wait.
const CONNECTIONS_MAX: usize = 16_384;
/// Answers that wait for one connection; what is asked there waits with them.
const REPLIES: usize = 1_024;
/// The pause after a connection could not be accepted.
const PAUSE: Duration = Duration::from_millis(100);

/// What is being answered on one connection, by number.
type Tasks = Arc<Mutex<BTreeMap<u64, AbortHandle>>>;

/// Opens the port, if this agent is a server that has one.
///
/// # Errors
/// The address cannot be used.
pub(crate) fn listen(config: &Config) -> Result<Option<TcpListener>, String> {
    if !config.server || config.ports.server == 0 {
        return Ok(None);
    }
    let addr = SocketAddr::new(config.bind, config.ports.server);
    let listener = sockets::listen_tcp(addr).and_then(TcpListener::from_std);
    let failed = |error| format!("cannot listen on {addr} for servers: {}", os_text(&error));
    listener.map(Some).map_err(failed)
}

/// Hears others from now on, if there is a port.
pub(crate) fn serve(host: &Arc<Host>, listener: Option<TcpListener>) {
    let Some(listener) = listener else { return };
    let host = Arc::clone(host);
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    task::spawn(async move {
        loop {
            let Ok(place) = Arc::clone(&places).acquire_owned().await else { return };
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(target: "agent", "servers: cannot accept a connection: {}", os_text(&error));
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
            };
            let host = Arc::clone(&host);
            task::spawn(async move {
                let _place = place;
                let Err(error) = hear(&host, stream).await else { return };
                if let Some(why) = tls::refusal(&error) {
                    let what = format!("servers: refused the connection from {from}");
                    host.tls.tell(from.ip(), &what, &why);
                } else if error.kind() != io::ErrorKind::UnexpectedEof {
                    tracing::debug!(target: "agent", "servers: the connection from {from} ended: {}", os_text(&error));
                }
            });
        }
    });
}

/// Whatever is still being answered ends with the connection.
struct Answering(Tasks);

impl Drop for Answering {
    fn drop(&mut self) {
        let tasks = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        tasks.into_values().for_each(|task| task.abort());
    }
}

async fn hear(host: &Arc<Host>, stream: TcpStream) -> io::Result<()> {
    let (server, settings) = (&host.server, host.tls.settings());
    let Caller { mut stream, serves } = door::open(&settings, stream).await?;
    let mut own = server.shared.hello();
    let other = frames::greet(&mut stream, &own).await?;
    let from = other.id;
    if from != 0 {
        serves?;
    }
    server.tell(Event::Met(other));
    let (reader, writer) = tokio::io::split(stream);
    let (replies, waiting) = mpsc::channel::<Frame>(REPLIES);
    let answering = Answering(Tasks::default());
    let read = async {
        let mut reader = BufReader::new(reader);
        loop {
            let (kind, bytes) = frames::next(&mut reader).await?;
            match kind {
                Kind::Raft if from != 0 => server.hear(from, bytes),
                Kind::Word if from != 0 => {
                    if let Ok(word) = entry::decode(&bytes) {
                        server.tell(Event::Word(from, word));
                    }
                }
                Kind::Hello => {
                    if let Ok(hello) = entry::decode::<frames::Hello>(&bytes)
                        && hello.id == from
                    {
                        server.tell(Event::Met(hello));
                    }
                }
                Kind::Call => {
                    let Some((number, call)) = frames::number(&bytes) else { continue };
                    let call: Call = entry::decode(call).map_err(io::Error::other)?;
                    // A client that came before there was a cluster hears which one it has become.
                    if own.cluster.is_none() && from == 0 {
                        own = server.shared.hello();
                        if own.cluster.is_some() {
                            let _ = replies.send(own.frame()).await;
                        }
                    }
                    start(host, &answering.0, (number, call), replies.clone());
                }
                Kind::Forget => {
                    let Some((number, _)) = frames::number(&bytes) else { continue };
                    let mut tasks = answering.0.lock().unwrap_or_else(PoisonError::into_inner);
                    if let Some(task) = tasks.remove(&number) {
                        task.abort();
                    }
                }
                Kind::Raft | Kind::Word | Kind::Reply => {}
            }
        }
    };
    tokio::select! {
        done = reply(writer, waiting) => done,
        done = read => done,
        () = host.tls.outgrows(&settings, Settings::verifies) => Ok(()),
    }
}

/// Writes answers; those that wait go together.
async fn reply(
    mut writer: impl AsyncWrite + Unpin,
    mut waiting: mpsc::Receiver<Frame>,
) -> io::Result<()> {
    let mut out = Vec::new();
    while let Some(frame) = waiting.recv().await {
        frames::put(&mut out, &frame);
        while let Ok(frame) = waiting.try_recv() {
            frames::put(&mut out, &frame);
        }
        writer.write_all(&out).await?;
        writer.flush().await?;
        out = Vec::new();
    }
    Ok(())
}

/// Answers in a task of its own: some answers wait for news.
fn start(
    host: &Arc<Host>,
    tasks: &Tasks,
    (number, call): (u64, Call),
    replies: mpsc::Sender<Frame>,
) {
    let (host, done) = (Arc::clone(host), Arc::clone(tasks));
    // Held until the task is noted, so that it is not done before.
    let mut noted = tasks.lock().unwrap_or_else(PoisonError::into_inner);
    let task = task::spawn(async move {
        let said = answer(&host, call).await;
        let reply = (Kind::Reply, frames::numbered(number, &said));
        done.lock().unwrap_or_else(PoisonError::into_inner).remove(&number);
        // Whoever asked may have gone.
        let _ = replies.send(reply).await;
    });
    noted.insert(number, task.abort_handle());
}

async fn answer(host: &Arc<Host>, Call { what, is_last }: Call) -> Said {
    let server = &host.server;
    match what {
        What::Http { method, target, body, facts } => {
            let request = Request { method: &method, target: &target, body };
            web::answer_for(host, &request, &facts, is_last)
                .await
                .map_or(Said::NotLeader, Said::from)
        }
        What::Tell(change) if server.leads() => match server.change(change).await {
            Ok(Applied::Change(Err(refusal))) => Said::Done(Err(refusal.to_string())),
            Ok(_) => Said::Done(Ok(())),
            Err(Failed::Disk(error)) => Said::Done(Err(error)),
            Err(Failed::Later | Failed::Unknown) => Said::NotLeader,
        },
        What::Tell(_) if is_last => Said::NotLeader,
        What::Tell(change) => Said::Done(server.have_changed(change).await),
        What::Nodes(_) | What::Name { .. } if !server.has_tables() => {
            if !is_last
                && let Ok(Turn::There(said)) = server.search().next(|| what.clone(), true).await
            {
                return said;
            }
            Said::NotLeader
        }
        What::Nodes(nodes) => Said::Nodes(Image::of_nodes(&server.store(), &nodes).encode().into()),
        What::Name { question, settings, by_datagram } => {
            Said::Name(names::answer_for(&server.store(), &settings, &question, by_datagram))
        }
    }
}
