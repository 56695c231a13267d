//! DNS over TCP (RFC 7766): questions are pipelined, and each is answered as soon as its answer is known.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use uwasa_agent::task;

use super::Dns;
use super::resolve::{Deferred, Handling};

/// How long a connection may be without a question, or not take an answer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Questions of one connection that wait for servers or recursors; further ones are read when one is answered.
const PENDING_MAX: usize = 128;
/// Answers up to this size are bounded by [`PENDING_MAX`] alone.
const SMALL_BYTES_MAX: usize = 1_024;

/// What decides which connection is closed for a new one: the least goes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Activity {
    has_pending: bool,
    last: Instant,
}

/// An answer that waits to be written, and its share of the bytes that such answers may take.
type Unsent = (Option<Vec<u8>>, Option<OwnedSemaphorePermit>);

struct Connection {
    dns: Arc<Dns>,
    peer: IpAddr,
    activity: Arc<Mutex<Activity>>,
    unsent_bytes: Arc<Semaphore>,
}

/// A message behind its length.
pub(super) fn framed(message: &[u8]) -> Vec<u8> {
    [&u16::try_from(message.len()).unwrap_or(u16::MAX).to_be_bytes(), message].concat()
}

/// Takes the first message out of `buffer`, if it is complete.
fn next_message(buffer: &mut BytesMut) -> Option<BytesMut> {
    let length = usize::from(u16::from_be_bytes(*buffer.first_chunk()?));
    (buffer.len() >= 2 + length).then(|| {
        buffer.advance(2);
        buffer.split_to(length)
    })
}

/// Accepts connections for ever. At the limit the one that has been idle longest is closed, so silent clients lock nobody
/// out.
pub(super) async fn serve(dns: Arc<Dns>, listener: TcpListener, connections_max: usize) {
    // Larger answers that would exceed this on all connections together become SERVFAIL.
    let unsent_bytes = Arc::new(Semaphore::new(dns.driver.pool().budget_bytes()));
    let mut open: Vec<(Arc<Mutex<Activity>>, JoinHandle<()>)> = Vec::new();
    loop {
        let Ok((stream, peer)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        open.retain(|(_, task)| !task.is_finished());
        let activity = |at: &usize| *open[*at].0.lock().unwrap_or_else(PoisonError::into_inner);
        if open.len() >= connections_max
            && let Some(idlest) = (0..open.len()).min_by_key(activity)
        {
            let (_, task) = open.swap_remove(idlest);
            task.abort();
            // Its descriptor is free when it has ended.
            let _ = task.await;
        }
        let activity = Arc::new(Mutex::new(Activity { has_pending: false, last: Instant::now() }));
        let connection = Connection {
            dns: Arc::clone(&dns),
            peer: peer.ip().to_canonical(),
            activity: Arc::clone(&activity),
            unsent_bytes: Arc::clone(&unsent_bytes),
        };
        // A client that hangs up needs no answer.
        open.push((activity, task::spawn(async move { drop(connection.run(stream).await) })));
    }
}

impl Connection {
    async fn run(&self, mut stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let (answers, mut answered) = mpsc::channel::<Unsent>(PENDING_MAX);
        let (mut buffer, mut pending, mut is_reading) = (BytesMut::new(), 0, true);
        let mut last = Instant::now();
        loop {
            while pending < PENDING_MAX
                && let Some(message) = next_message(&mut buffer)
            {
                match self.dns.handle(&message, self.peer, None) {
                    Handling::Answer(answer) => write(&mut stream, &answer).await?,
                    Handling::Later(deferred) => {
                        self.start(deferred, answers.clone());
                        pending += 1;
                    }
                    // This is no DNS client.
                    Handling::Ignore => (buffer, is_reading) = (BytesMut::new(), false),
                }
                last = Instant::now();
                self.note(Activity { has_pending: pending > 0, last });
                // Large answers take time, and other tasks share this thread.
                tokio::task::yield_now().await;
            }
            // A client that has closed its half still gets what it asked for.
            if !is_reading && pending == 0 {
                return Ok(());
            }
            buffer.reserve(SMALL_BYTES_MAX);
            tokio::select! {
                biased;
                Some((answer, _share)) = answered.recv() => {
                    if let Some(answer) = answer {
                        write(&mut stream, &answer).await?;
                    }
                    (pending, last) = (pending - 1, Instant::now());
                    self.note(Activity { has_pending: pending > 0, last });
                }
                read = stream.read_buf(&mut buffer), if is_reading && pending < PENDING_MAX => {
                    is_reading = read? > 0;
                }
                () = sleep_until(last + IDLE_TIMEOUT), if pending == 0 => return Ok(()),
            }
        }
    }

    fn note(&self, activity: Activity) {
        *self.activity.lock().unwrap_or_else(PoisonError::into_inner) = activity;
    }

    fn start(&self, deferred: Box<Deferred>, answers: mpsc::Sender<Unsent>) {
        let unsent_bytes = Arc::clone(&self.unsent_bytes);
        task::spawn(async move {
            let unsent = match deferred.answer().await {
                Some(answer) if answer.len() > SMALL_BYTES_MAX => {
                    let bytes = u32::try_from(answer.len()).unwrap_or(u32::MAX);
                    match unsent_bytes.try_acquire_many_owned(bytes) {
                        Ok(share) => (Some(answer), Some(share)),
                        Err(_) => (deferred.failure(), None),
                    }
                }
                answer => (answer, None),
            };
            // The connection may have ended.
            let _ = answers.send(unsent).await;
        });
    }
}

async fn write(stream: &mut TcpStream, answer: &[u8]) -> io::Result<()> {
    timeout(IDLE_TIMEOUT, stream.write_all(&framed(answer))).await?
}
