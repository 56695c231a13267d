//! Recursors: the name servers that resolve other zones. They are asked in the order of the configuration.
//!
//! Every limit here fails at once and concerns recursion only, so a dead recursor delays nothing else.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use hickory_proto::op::{Header, ResponseCode};
use hickory_proto::serialize::binary::BinDecodable as _;
use thiserror::Error;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::{OnceCell, Semaphore};
use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::dns::Verdict;

use crate::rng;

/// Questions that wait for recursors at once.
const WAITING_MAX: usize = 4_096;
/// The log has at most one line per recursor in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The transport (true: UDP), and a question without its ID.
type Key = (bool, Vec<u8>);
type SharedAnswer = Arc<OnceCell<Option<Vec<u8>>>>;

/// All recursors.
pub(super) struct Recursors {
    all: Vec<Recursor>,
    timeout: Duration,
    waiting: Semaphore,
    /// Equal questions share one exchange. That also ends the loop if a recursor forwards back to this agent.
    in_flight: Mutex<BTreeMap<Key, SharedAnswer>>,
}

struct Recursor {
    addr: SocketAddr,
    /// Its own, so that the next recursor is still asked while this one is stuck.
    sockets: Semaphore,
    /// When a failure was last logged, and how many have not been since.
    logged: Mutex<(Option<Instant>, u64)>,
}

/// Why a recursor gave no usable answer.
#[derive(Debug, Error)]
enum Failure {
    #[error("does not answer: {}", os_text(.0))]
    Io(#[from] io::Error),
    #[error("does not answer within {0:?}")]
    Timeout(Duration),
    #[error("has too many unanswered questions")]
    Busy,
    #[error("answers another question")]
    Mismatch,
    #[error("answers \"{0}\"")]
    Code(ResponseCode),
    #[error("answers \"{}\"", ResponseCode::FormErr)]
    Fallback(Vec<u8>),
}

/// Removes an exchange from [`Recursors::in_flight`], however it ends.
struct InFlight<'a> {
    recursors: &'a Recursors,
    key: Key,
    answer: SharedAnswer,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        let mut in_flight = lock(&self.recursors.in_flight);
        if in_flight.get(&self.key).is_some_and(|answer| Arc::ptr_eq(answer, &self.answer)) {
            in_flight.remove(&self.key);
        }
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Recursors {
    pub(super) fn new(addresses: &[SocketAddr], timeout: Duration) -> Self {
        let recursor = |addr: &SocketAddr| Recursor {
            addr: *addr,
            sockets: Semaphore::new(super::socket_limit().div_ceil(addresses.len())),
            logged: Mutex::default(),
        };
        Self {
            all: addresses.iter().map(recursor).collect(),
            timeout,
            waiting: Semaphore::new(WAITING_MAX),
            in_flight: Mutex::default(),
        }
    }

    /// The answer to a question of this agent: over UDP, and over TCP if that is truncated.
    pub(super) async fn resolve(&self, question: &[u8]) -> Option<Vec<u8>> {
        let answer = self.forward(question, true).await?;
        if Header::from_bytes(&answer).is_ok_and(|header| header.metadata.truncation) {
            return self.forward(question, false).await.or(Some(answer));
        }
        Some(answer)
    }

    /// The answer of the first recursor that has one, with the ID of `question`.
    pub(super) async fn forward(&self, question: &[u8], by_datagram: bool) -> Option<Vec<u8>> {
        let _slot = self.waiting.try_acquire().ok()?;
        let (id, rest) = question.split_at_checked(2)?;
        let key = (by_datagram, rest.to_vec());
        let answer = Arc::clone(lock(&self.in_flight).entry(key.clone()).or_default());
        let shared = InFlight { recursors: self, key, answer };
        let answer = shared.answer.get_or_init(|| self.ask_in_turn(rest, by_datagram)).await;
        Some([id, answer.as_ref()?.get(2..)?].concat())
    }

    async fn ask_in_turn(&self, without_id: &[u8], by_datagram: bool) -> Option<Vec<u8>> {
        // An ID that the client chose could be guessed by an attacker who forges answers.
        let question = [&rng::bytes::<2>(), without_id].concat();
        let mut fallback = None;
        for recursor in &self.all {
            let answer = tokio::time::timeout(self.timeout, recursor.ask(&question, by_datagram));
            let failure = match answer.await {
                Ok(Ok(answer)) => return Some(answer),
                Ok(Err(failure)) => failure,
                Err(_) => Failure::Timeout(self.timeout),
            };
            recursor.log(&failure);
            if let Failure::Fallback(answer) = failure {
                fallback = Some(answer);
            }
        }
        fallback
    }
}

impl Recursor {
    async fn ask(&self, question: &[u8], by_datagram: bool) -> Result<Vec<u8>, Failure> {
        let _socket = self.sockets.try_acquire().map_err(|_| Failure::Busy)?;
        let answer = if by_datagram {
            over_udp(self.addr, question).await?
        } else {
            over_tcp(self.addr, question).await?
        };
        match Verdict::of(question, &answer) {
            Verdict::Final => Ok(answer),
            Verdict::Fallback => Err(Failure::Fallback(answer)),
            Verdict::Failed(code) => Err(Failure::Code(code)),
            Verdict::Mismatch => Err(Failure::Mismatch),
        }
    }

    fn log(&self, failure: &Failure) {
        let mut logged = lock(&self.logged);
        let (last, skipped) = *logged;
        if last.is_some_and(|last| last.elapsed() < LOG_INTERVAL) {
            logged.1 += 1;
            return;
        }
        *logged = (Some(Instant::now()), 0);
        drop(logged);
        let more = match skipped {
            0 => String::new(),
            count => format!(" ({count} more failures of this recursor since the last message)"),
        };
        tracing::warn!(target: "agent", "DNS: {} {failure}{more}", self.addr);
    }
}

async fn over_udp(to: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let any: SocketAddr = if to.is_ipv4() {
        (Ipv4Addr::UNSPECIFIED, 0).into()
    } else {
        (Ipv6Addr::UNSPECIFIED, 0).into()
    };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(to).await?;
    socket.send(question).await?;
    let mut buffer = Vec::with_capacity(usize::from(u16::MAX));
    loop {
        buffer.clear();
        socket.recv_buf(&mut buffer).await?;
        if Verdict::of(question, &buffer) != Verdict::Mismatch {
            return Ok(buffer);
        }
    }
}

async fn over_tcp(to: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(to).await?;
    stream.write_all(&super::tcp::framed(question)).await?;
    let mut answer = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut answer).await?;
    Ok(answer)
}
