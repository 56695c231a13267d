//! Connections to servers: this agent calls them and speaks, and they answer what they are asked.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::sync::{mpsc, oneshot};
use uwasa_agent::go::errors::os_text;
use uwasa_catalog::entry::{self, ServerId};

use super::calls::{Call, Said, What};
use super::door;
use super::frames::{self, Frame, Hello, Kind};
use crate::tls::{self, Settings, Tls};

/// Frames that wait for one server; more are dropped, and asked for again.
const FRAMES: usize = 16_384;
/// Bytes that are written at once, if more than one frame waits.
const BATCH_BYTES: usize = 1 << 20;
/// Memory that a way keeps while nothing is said.
const IDLE_BYTES: usize = 16 << 10;
/// The pause between two calls of a server that does not answer.
const PAUSE: Duration = Duration::from_millis(250);
/// After this time without a word a server is asked whether it is there, and after as much again it counts as silent.
pub(super) const DOUBT: Duration = Duration::from_millis(250);

type Waiting = Arc<Mutex<BTreeMap<u64, oneshot::Sender<Said>>>>;

/// A way to one server.
#[derive(Clone)]
struct Link {
    frames: mpsc::Sender<Frame>,
    waiting: Waiting,
    pulse: Arc<Mutex<Pulse>>,
}

/// Whether a server answers. The system of one that is frozen goes on taking what is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pulse {
    Heard,
    /// It was asked then whether it is there, and has said nothing since.
    Asked(Instant),
}

impl Link {
    fn is_silent(&self) -> bool {
        matches!(*lock(&self.pulse), Pulse::Asked(at) if at.elapsed() >= DOUBT)
    }
}

/// Servers that can be spoken to.
#[derive(Clone, Default)]
pub(crate) struct Links {
    links: Arc<Mutex<BTreeMap<ServerId, Link>>>,
    next: Arc<AtomicU64>,
    tls: Tls,
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Somebody who waits for an answer; if he goes, the server may forget him.
struct Asked {
    number: u64,
    link: Link,
}

impl Drop for Asked {
    fn drop(&mut self) {
        if lock(&self.link.waiting).remove(&self.number).is_some() {
            let number = Bytes::copy_from_slice(&self.number.to_le_bytes());
            // A server that does not hear it answers in vain.
            let _ = self.link.frames.try_send((Kind::Forget, number));
        }
    }
}

/// A way that others find as long as it is kept, however that ends.
struct Listed<'a> {
    links: &'a Links,
    id: ServerId,
    link: Link,
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        let mut links = lock(&self.links.links);
        if links.get(&self.id).is_some_and(|link| link.frames.same_channel(&self.link.frames)) {
            links.remove(&self.id);
        }
        drop(links);
        // Their senders are gone with this: whoever waits learns that no answer comes.
        lock(&self.link.waiting).clear();
    }
}

impl Links {
    pub(super) fn new(tls: Tls) -> Self {
        Self { tls, ..Self::default() }
    }

    /// Tells a server something, if there is a way to it. What is lost is sent again by those who need it.
    pub(super) fn send(&self, to: ServerId, frame: Frame) {
        if let Some(link) = lock(&self.links).get(&to) {
            let _ = link.frames.try_send(frame);
        }
    }

    /// Tells all servers.
    pub(super) fn send_all(&self, frame: &Frame) {
        lock(&self.links).values().for_each(|link| drop(link.frames.try_send(frame.clone())));
    }

    pub(super) fn has(&self, to: ServerId) -> bool {
        lock(&self.links).contains_key(&to)
    }

    /// A server that can be asked, if there is one.
    pub(crate) fn any(&self) -> Option<ServerId> {
        lock(&self.links).iter().find(|(_, link)| !link.is_silent()).map(|(id, _)| *id)
    }

    /// Asks a server whether it is there, once for all who doubt it.
    pub(super) fn probe(&self, to: ServerId) {
        let Some(link) = lock(&self.links).get(&to).cloned() else { return };
        let mut pulse = lock(&link.pulse);
        if *pulse == Pulse::Heard {
            *pulse = Pulse::Asked(Instant::now());
            // Nobody waits for the answer: that it comes is all.
            let nothing = Call { what: What::Nodes(Vec::new()), is_last: true };
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            let _ = link.frames.try_send((Kind::Call, frames::numbered(number, &nothing)));
        }
    }

    pub(super) fn is_silent(&self, to: ServerId) -> bool {
        lock(&self.links).get(&to).is_some_and(Link::is_silent)
    }

    /// Asks a server. `None`: there is no way to it, and nothing has happened.
    ///
    /// # Errors
    /// The way broke before the answer came.
    pub(crate) async fn call(&self, to: ServerId, call: &Call) -> Option<Result<Said, String>> {
        let link = lock(&self.links).get(&to).cloned()?;
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        lock(&link.waiting).insert(number, sender);
        let asked = Asked { number, link };
        asked.link.frames.send((Kind::Call, frames::numbered(number, call))).await.ok()?;
        Some(answer.await.map_err(|_| "the connection to the server broke".to_owned()))
    }

    /// Calls the server at an address again and again, and tells who answers; `met` says whether that one is wanted.
    pub(super) async fn keep(
        &self,
        addr: SocketAddr,
        own: impl Fn() -> Hello,
        met: impl Fn(Hello) -> bool,
    ) {
        let mut told = String::new();
        loop {
            // It ends well only to begin again by TLS.
            if let Err(error) = self.speak(addr, &own, &met).await {
                let refusal = tls::refusal(&error);
                if let Some(why) = &refusal {
                    let what = format!("there is no way to the server at {addr}");
                    self.tls.tell(addr.ip(), &what, why);
                }
                let error = os_text(&error);
                // Once for each reason: it may stay away for days.
                if refusal.is_none() && error != told {
                    tracing::debug!(target: "agent", "server {addr}: {error}");
                    told = error;
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    async fn speak(
        &self,
        addr: SocketAddr,
        own: &impl Fn() -> Hello,
        met: &impl Fn(Hello) -> bool,
    ) -> io::Result<()> {
        let settings = self.tls.settings();
        let mut stream = door::call(&settings, addr).await?;
        let other = frames::greet(&mut stream, &own()).await?;
        let id = other.id;
        let meet = |hello| {
            met(hello).then_some(()).ok_or_else(|| io::Error::other("it is of another cluster"))
        };
        meet(other)?;
        let (frames, mut queue) = mpsc::channel::<Frame>(FRAMES);
        let waiting = Waiting::default();
        let pulse = Arc::new(Mutex::new(Pulse::Heard));
        let link = Link { frames, waiting: Arc::clone(&waiting), pulse: Arc::clone(&pulse) };
        lock(&self.links).insert(id, link.clone());
        let _listed = Listed { links: self, id, link };
        let (reader, mut writer) = tokio::io::split(stream);
        let write = async {
            let mut out = Vec::new();
            while let Some(frame) = queue.recv().await {
                frames::put(&mut out, &frame);
                while out.len() < BATCH_BYTES
                    && let Ok(frame) = queue.try_recv()
                {
                    frames::put(&mut out, &frame);
                }
                writer.write_all(&out).await?;
                writer.flush().await?;
                out.clear();
                out.shrink_to(IDLE_BYTES);
            }
            Ok(())
        };
        let hear = async {
            let mut reader = BufReader::new(reader);
            loop {
                // A large answer counts from its first byte.
                reader.fill_buf().await?;
                *lock(&pulse) = Pulse::Heard;
                let (kind, bytes) = frames::next(&mut reader).await?;
                if kind == Kind::Hello
                    && let Ok(hello) = entry::decode::<Hello>(&bytes)
                    && hello.id == id
                {
                    meet(hello)?;
                }
                if let (Kind::Reply, Some((number, said))) = (kind, frames::number(&bytes))
                    && let Some(asked) = lock(&waiting).remove(&number)
                    && let Ok(said) = entry::decode(said)
                {
                    // Whoever asked may have gone.
                    let _ = asked.send(said);
                }
            }
        };
        tokio::select! {
            done = write => done,
            done = hear => done,
            () = self.tls.outgrows(&settings, Settings::encrypts) => Ok(()),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// A client that changes its server breaks off its way to the old one, and must not go on asking there.
    #[tokio::test]
    async fn a_way_that_is_broken_off_is_found_no_longer() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (links, addr) = (Links::default(), listener.local_addr().unwrap());
        let hello = |id| Hello {
            id,
            name: String::new(),
            node_id: String::new(),
            cluster: None,
            expect: 0,
        };
        let (met, mut told) = mpsc::channel(1);
        let ways = links.clone();
        let kept = tokio::spawn(async move {
            ways.keep(addr, || hello(0), |other| met.try_send(other.id).is_ok()).await;
        });
        let (mut stream, _) = listener.accept().await.unwrap();
        frames::greet(&mut stream, &hello(7)).await.unwrap();
        assert_eq!(told.recv().await, Some(7));
        assert_eq!(links.any(), Some(7));
        kept.abort();
        assert!(kept.await.unwrap_err().is_cancelled());
        assert_eq!(links.any(), None);
    }
}
