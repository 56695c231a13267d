//! Byte streams of the node: one task each, which ends by itself, with a reset, or when the peer is silent too long.

mod links;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};
use uwasa_core::command::JoinFailure;
use uwasa_core::io::{StreamAction, StreamFailure, StreamId};

use super::narrate::Narrator;
use crate::sockets::canonical;
use crate::task;
use links::Links;
use uwasa_platform_runtime::errors::os_text;

/// Chunks that wait for the node over all streams; streams are not read further meanwhile.
const EVENTS: usize = 64;
/// What the node may ask of one stream in advance: a message and its end, twice.
const COMMANDS: usize = 4;
/// Most bytes of one chunk.
const CHUNK_BYTES: usize = 16 * 1_024;
/// How long one message may take to be written unless `tcp_timeout` is longer, and how long a peer may take to end a stream that we ended.
const PATIENCE: Duration = Duration::from_secs(10);
/// Pause after the system refused to accept (no descriptors left, mostly).
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The least time between two log records about that.
const COMPLAINT_INTERVAL: Duration = Duration::from_secs(1);
/// Accepted streams beyond those that the node keeps: it resets them, and their tasks let go of them a moment later.
const SURPLUS: usize = 16;

/// What happened to a stream.
#[derive(Debug)]
pub(super) enum StreamEvent {
    /// A peer opened one.
    Accepted { stream: TcpStream, from: SocketAddr },
    /// A dial succeeded.
    Connected { id: StreamId, local: Option<SocketAddr> },
    /// Bytes came.
    Data { id: StreamId, bytes: Bytes },
    /// Its task hands over the socket of a connection for application messages.
    Detached { id: StreamId, stream: TcpStream },
    /// Such a connection can be read or written.
    Ready { id: StreamId },
    /// The peer sends no more.
    Finished { id: StreamId },
    /// It is over, by an error of the system.
    Failed { id: StreamId, error: io::Error },
    /// Its task has ended; the last of a stream.
    Gone { id: StreamId },
}

#[derive(Debug)]
enum StreamCommand {
    Send(Bytes, Duration),
    Finish,
    Detach,
}

/// A stream with a task.
#[derive(Debug)]
struct Open {
    commands: mpsc::Sender<StreamCommand>,
    peer: SocketAddr,
    dialed: bool,
    since: Instant,
    /// Known when the stream is connected.
    local: Option<SocketAddr>,
    /// What the system said when it broke, in Go's words.
    trouble: Option<String>,
}

/// All streams of one node. Dropping it ends them.
#[derive(Debug)]
pub(super) struct Streams {
    listener: TcpListener,
    resume: Option<Instant>,
    /// When a failure to accept was last logged.
    complained: Option<Instant>,
    accepted: u64,
    /// Accepted streams whose tasks have not ended; they hold descriptors.
    held: usize,
    /// As many of them make it wait before it accepts another.
    held_max: usize,
    tcp_timeout: Duration,
    open: BTreeMap<StreamId, Open>,
    pub(super) links: Links,
    sender: mpsc::Sender<StreamEvent>,
    events: mpsc::Receiver<StreamEvent>,
    /// What went wrong with dialed streams, in Go's words, for the answer to a join.
    troubles: BTreeMap<SocketAddr, String>,
}

/// Troubles that are remembered.
const TROUBLES: usize = 256;

impl Streams {
    /// For a node that keeps at most `kept_max` streams that peers opened.
    pub(super) fn new(listener: TcpListener, kept_max: usize, tcp_timeout: Duration) -> Self {
        let (sender, events) = mpsc::channel(EVENTS);
        Self {
            listener,
            resume: None,
            complained: None,
            accepted: 0,
            held: 0,
            tcp_timeout,
            held_max: kept_max.saturating_add(SURPLUS),
            open: BTreeMap::new(),
            links: Links::new(),
            sender,
            events,
            troubles: BTreeMap::new(),
        }
    }

    /// The next thing that happens. Safe to cancel.
    pub(super) async fn next(&mut self) -> StreamEvent {
        loop {
            if let Some(resume) = self.resume {
                tokio::select! {
                    biased;
                    Some(event) = self.events.recv() => return event,
                    Some(id) = self.links.rung.recv() => return StreamEvent::Ready { id },
                    () = sleep_until(resume) => self.resume = None,
                }
            }
            tokio::select! {
                biased;
                Some(event) = self.events.recv() => return event,
                Some(id) = self.links.rung.recv() => return StreamEvent::Ready { id },
                accepted = self.listener.accept(), if self.held < self.held_max => match accepted {
                    Ok((stream, from)) => return StreamEvent::Accepted { stream, from: canonical(from) },
                    Err(error) => self.accept_failed(&error),
                },
            }
        }
    }

    fn accept_failed(&mut self, error: &io::Error) {
        let now = Instant::now();
        metrics::counter!("memberlist.tcp.accept_failed").increment(1);
        self.resume = Some(now + ACCEPT_PAUSE);
        if self.complained.is_none_or(|at| now - at >= COMPLAINT_INTERVAL) {
            self.complained = Some(now);
            tracing::error!(target: "memberlist", "Error accepting TCP connection: {error}");
        }
    }

    /// A stream that waits to be accepted. [`Self::next`] gets to those only while nothing else happens.
    pub(super) fn try_accept(&mut self) -> Option<StreamEvent> {
        if self.held >= self.held_max || self.resume.is_some_and(|at| Instant::now() < at) {
            return None;
        }
        // The loop polls the listener with its own waker before it sleeps.
        match self.listener.poll_accept(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok((stream, from))) => {
                return Some(StreamEvent::Accepted { stream, from: canonical(from) });
            }
            Poll::Ready(Err(error)) => self.accept_failed(&error),
            Poll::Pending => {}
        }
        None
    }

    /// What has happened already.
    pub(super) fn try_next(&mut self) -> Option<StreamEvent> {
        let event = self.events.try_recv().ok();
        event.or_else(|| Some(StreamEvent::Ready { id: self.links.rung.try_recv().ok()? }))
    }

    /// From now on peers open streams there.
    pub(super) fn listen_on(&mut self, listener: TcpListener) {
        self.listener = listener;
    }

    /// Takes in a stream that a peer opened; its number.
    pub(super) fn accept(&mut self, mut stream: TcpStream, from: SocketAddr) -> StreamId {
        let id = StreamId(2 * self.accepted + 1);
        self.accepted += 1;
        self.held += 1;
        let (commands, events) = self.enter(id, from, false);
        self.connected(id, stream.local_addr().ok().map(canonical));
        task::spawn(async move {
            if carry(id, &mut stream, commands, &events).await == Some(Wrote::Detach) {
                let _ = events.send(StreamEvent::Detached { id, stream }).await;
            } else {
                drop(stream);
            }
            let _ = events.send(StreamEvent::Gone { id }).await;
        });
        id
    }

    /// Carries out what the node wants of a stream.
    pub(super) fn act(&mut self, id: StreamId, action: &StreamAction<'_>, narrator: &Narrator) {
        let command = match *action {
            StreamAction::Dial { to } => return self.dial(id, to),
            StreamAction::Send(bytes) => {
                narrator.counters.tcp_sent.increment(bytes.len() as u64);
                StreamCommand::Send(Bytes::copy_from_slice(bytes), self.tcp_timeout.max(PATIENCE))
            }
            StreamAction::Finish => StreamCommand::Finish,
            StreamAction::Reset => {
                self.note_timeout(id);
                self.open.remove(&id);
                return;
            }
        };
        let refused =
            self.open.get(&id).is_some_and(|open| open.commands.try_send(command).is_err());
        if refused {
            // The task has ended or hangs: the node hears of it, or has given it up.
            self.open.remove(&id);
        }
    }

    /// The same for a connection that carries application messages.
    pub(super) fn act_on_link(
        &mut self,
        id: StreamId,
        action: &StreamAction<'_>,
        narrator: &Narrator,
    ) {
        match *action {
            StreamAction::Dial { to } => {
                self.links.entry(id);
                // It does not count as dialed, because its troubles are not those of a join.
                let (commands, events) = self.enter(id, to, false);
                task::spawn(async move {
                    if let Some((stream, _)) = connect(id, to, commands, &events).await {
                        let _ = events.send(StreamEvent::Detached { id, stream }).await;
                    }
                    let _ = events.send(StreamEvent::Gone { id }).await;
                });
            }
            StreamAction::Send(bytes) => {
                narrator.counters.tcp_sent.increment(bytes.len() as u64);
                if let Some(open) =
                    self.open.get(&id).filter(|_| !self.links.open.contains_key(&id))
                {
                    // The node has only now learned what this accepted stream is for. A task that has ended has reported why.
                    let _ = open.commands.try_send(StreamCommand::Detach);
                }
                self.links.entry(id).send(bytes);
            }
            // The node ends these connections only by a reset, because their frames carry the receipts.
            StreamAction::Finish | StreamAction::Reset => {
                self.links.open.remove(&id);
                self.open.remove(&id);
            }
        }
    }

    /// A task has handed over its socket. If the node has given up the connection meanwhile, that closes it.
    pub(super) fn attach(&mut self, id: StreamId, stream: TcpStream) {
        if let Some(link) = self.links.open.get_mut(&id) {
            link.attach(stream);
        }
    }

    /// Whatever ends a dialed stream before its time, in Go's words.
    pub(super) fn take_trouble(&mut self, to: SocketAddr) -> Option<String> {
        self.troubles.remove(&to)
    }

    /// Notes that a dial has succeeded.
    pub(super) fn connected(&mut self, id: StreamId, local: Option<SocketAddr>) {
        if let Some(open) = self.open.get_mut(&id) {
            open.local = local;
        }
    }

    /// Notes an error of a dialed stream, and what the node is to be told.
    pub(super) fn failed(&mut self, id: StreamId, error: &io::Error) -> StreamFailure {
        self.links.open.remove(&id);
        if let Some(Open { peer, local, .. }) = self.open.get(&id) {
            let reason = os_text(error);
            let text = match local {
                None => format!("dial tcp {peer}: connect: {reason}"),
                Some(local) => format!("read tcp {local}->{peer}: read: {reason}"),
            };
            self.note(id, text);
        }
        let kind = error.kind();
        if kind == io::ErrorKind::ConnectionRefused {
            StreamFailure::Refused
        } else if matches!(
            kind,
            io::ErrorKind::ConnectionReset
                | io::ErrorKind::ConnectionAborted
                | io::ErrorKind::BrokenPipe
        ) {
            StreamFailure::Reset
        } else {
            StreamFailure::Unreachable
        }
    }

    /// The task of a stream has ended.
    pub(super) fn gone(&mut self, id: StreamId) {
        self.open.remove(&id);
        if id.0 % 2 == 1 {
            self.held -= 1;
        }
    }

    fn note_timeout(&mut self, id: StreamId) {
        if let Some(open) = self.open.get(&id).filter(|open| open.dialed) {
            let text = timeout_text(open);
            self.note(id, text);
        }
    }

    fn note(&mut self, id: StreamId, text: String) {
        let Some(open) = self.open.get_mut(&id) else { return };
        if open.dialed {
            if self.troubles.len() >= TROUBLES && !self.troubles.contains_key(&open.peer) {
                self.troubles.pop_first();
            }
            self.troubles.insert(open.peer, text.clone());
        }
        open.trouble = Some(text);
    }

    /// The other end of a stream.
    pub(super) fn peer(&self, id: StreamId) -> Option<SocketAddr> {
        self.open.get(&id).map(|open| open.peer)
    }

    /// Whether a stream is connected, and how long ago it was begun.
    pub(super) fn progress(&self, id: StreamId) -> Option<(bool, Duration)> {
        self.open.get(&id).map(|open| (open.local.is_some(), open.since.elapsed()))
    }

    /// Why a stream ends before its time, in Go's words. To be asked before the node's reset is carried out.
    pub(super) fn why(&self, id: StreamId, failure: &JoinFailure) -> String {
        let Some(open) = self.open.get(&id) else { return words(failure, None) };
        let trouble = if *failure == JoinFailure::TimedOut {
            Some(timeout_text(open))
        } else {
            open.trouble.clone()
        };
        words(failure, trouble)
    }

    fn enter(
        &mut self,
        id: StreamId,
        peer: SocketAddr,
        dialed: bool,
    ) -> (mpsc::Receiver<StreamCommand>, mpsc::Sender<StreamEvent>) {
        let (sender, commands) = mpsc::channel(COMMANDS);
        let since = Instant::now();
        let open = Open { commands: sender, peer, dialed, since, local: None, trouble: None };
        self.open.insert(id, open);
        (commands, self.sender.clone())
    }

    fn dial(&mut self, id: StreamId, to: SocketAddr) {
        let (commands, events) = self.enter(id, to, true);
        task::spawn(async move {
            if let Some((mut stream, commands)) = connect(id, to, commands, &events).await {
                carry(id, &mut stream, commands, &events).await;
            }
            let _ = events.send(StreamEvent::Gone { id }).await;
        });
    }
}

fn timeout_text(Open { peer, local, .. }: &Open) -> String {
    match local {
        None => format!("dial tcp {peer}: i/o timeout"),
        Some(local) => format!("read tcp {local}->{peer}: i/o timeout"),
    }
}

/// A failure in Go's words; `trouble` is what the system said.
pub(super) fn words(failure: &JoinFailure, trouble: Option<String>) -> String {
    match failure {
        JoinFailure::Stream(_) | JoinFailure::TimedOut => {
            trouble.unwrap_or_else(|| "i/o timeout".to_owned())
        }
        JoinFailure::Closed => "EOF".to_owned(),
        JoinFailure::Unreadable(text) => (*text).to_owned(),
        JoinFailure::Refused(text) => format!("remote error: {text}"),
        JoinFailure::Incompatible => "remote state cannot be merged".to_owned(),
    }
}

/// Dials; `None` if it failed, or the node gave it up meanwhile.
async fn connect(
    id: StreamId,
    to: SocketAddr,
    mut commands: mpsc::Receiver<StreamCommand>,
    events: &mpsc::Sender<StreamEvent>,
) -> Option<(TcpStream, mpsc::Receiver<StreamCommand>)> {
    let dialed = tokio::select! {
        dialed = TcpStream::connect(to) => dialed,
        // The node asks nothing before it is connected: this is its reset.
        _ = commands.recv() => return None,
    };
    match dialed {
        Ok(stream) => {
            let local = stream.local_addr().ok();
            events.send(StreamEvent::Connected { id, local }).await.ok()?;
            Some((stream, commands))
        }
        Err(error) => {
            let _ = events.send(StreamEvent::Failed { id, error }).await;
            None
        }
    }
}

/// Moves bytes both ways until both directions ended, or one broke, or the node gave the stream up. Returns the command
/// that has ended it, if one has.
async fn carry(
    id: StreamId,
    stream: &mut TcpStream,
    mut commands: mpsc::Receiver<StreamCommand>,
    events: &mpsc::Sender<StreamEvent>,
) -> Option<Wrote> {
    // Small messages in both directions: waiting to fill a segment only delays them. Not every system can.
    let _ = stream.set_nodelay(true);
    // An owned half would finish the stream when it is dropped, even if the stream is to be reset.
    let (read, mut write) = stream.split();
    let (mut readable, mut give_up) = (true, None);
    while readable || give_up.is_none() {
        tokio::select! {
            biased;
            command = commands.recv(), if give_up.is_none() => {
                match act(&mut write, command).await {
                    Ok(Wrote::More) => {}
                    Ok(Wrote::All) => give_up = Some(Instant::now() + PATIENCE),
                    Ok(last @ (Wrote::Reset | Wrote::Detach)) => return Some(last),
                    Err(error) => {
                        let _ = events.send(StreamEvent::Failed { id, error }).await;
                        return None;
                    }
                }
            }
            chunk = chunk(&read), if readable => {
                let (event, more) = match chunk {
                    Ok(bytes) if bytes.is_empty() => (StreamEvent::Finished { id }, true),
                    Ok(bytes) => (StreamEvent::Data { id, bytes }, true),
                    Err(error) => (StreamEvent::Failed { id, error }, false),
                };
                readable = matches!(event, StreamEvent::Data { .. });
                if events.send(event).await.is_err() || !more {
                    return None;
                }
            }
            () = sleep_until(give_up.unwrap_or_else(Instant::now)), if give_up.is_some() => return None,
        }
    }
    None
}

#[derive(PartialEq, Eq)]
enum Wrote {
    More,
    All,
    Reset,
    Detach,
}

async fn act(write: &mut WriteHalf<'_>, command: Option<StreamCommand>) -> io::Result<Wrote> {
    match command {
        Some(StreamCommand::Send(bytes, patience)) => {
            timeout(patience, write.write_all(&bytes)).await??;
            Ok(Wrote::More)
        }
        Some(StreamCommand::Finish) => {
            write.shutdown().await?;
            Ok(Wrote::All)
        }
        Some(StreamCommand::Detach) => Ok(Wrote::Detach),
        None => {
            // Without this, a peer whose bytes are unread would get an error in place of the end of the stream.
            let _ = write.shutdown().await;
            Ok(Wrote::Reset)
        }
    }
}

/// The next bytes; none at the end. No buffer is kept while nothing comes. Safe to cancel.
async fn chunk(read: &ReadHalf<'_>) -> io::Result<Bytes> {
    loop {
        read.readable().await?;
        let mut buffer = BytesMut::with_capacity(CHUNK_BYTES);
        match read.try_read_buf(&mut buffer) {
            Ok(_) => return Ok(buffer.freeze()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
}
