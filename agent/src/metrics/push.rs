//! The two servers that are told every value: statsd by UDP, statsite by TCP.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::server::Server;
use super::store::{Kind, Store};

/// Counts what a server could not be told; only in memory and for Prometheus.
pub(super) const DROPPED: &str = "telemetry.dropped";

/// Bytes of a packet at most.
const PACKET: usize = 1400;

/// Bytes that wait for a server at most; further lines are dropped.
const PENDING_BYTES: usize = 1 << 16;

/// How long values are gathered.
const FLUSH: Duration = Duration::from_millis(100);

/// How long a server may take for a connection or a write, and its name to be looked up.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

/// Addresses of one server that are tried before a pause.
const ADDRESSES: usize = 4;

/// The pauses between attempts to connect grow from the first to the second.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// What stands before the value in the lines of a metric.
pub(super) fn head((program, host): (&str, Option<&str>), kind: Kind, name: &str) -> String {
    let clean = |c: char| if c == ' ' || c == ':' || c.is_control() { '_' } else { c };
    let mut out = format!("{program}.");
    if let (Kind::Gauge, Some(host)) = (kind, host) {
        out.extend(host.chars().map(clean));
        out.push('.');
    }
    out.extend(name.chars().map(clean));
    out
}

/// Appends `NAME:%f|c`, `|g` or `|ms` for each head and tail. A value that stands for several gets a sample rate.
pub(super) fn lines(
    out: &mut String,
    names: &[(String, String)],
    kind: Kind,
    value: f64,
    times: u64,
) {
    let mark = match kind {
        Kind::Gauge => "g",
        Kind::Counter => "c",
        Kind::Sample => "ms",
    };
    // Formatting is the slow part, so further lines copy the first.
    let mut written = None;
    for (head, tail) in names {
        out.push_str(head);
        if let Some((start, end)) = written {
            out.extend_from_within(start..end);
        } else {
            let start = out.len();
            let _ = write!(out, ":{value:.6}|{mark}");
            if times > 1 {
                let _ = write!(out, "|@{}", 1.0 / times as f64);
            }
            written = Some((start, out.len()));
        }
        out.push_str(tail);
        out.push('\n');
    }
}

/// Lines that wait for a server.
#[derive(Debug, Default)]
pub(super) struct Pending {
    text: Mutex<String>,
    wake: Notify,
}

impl Pending {
    /// Adds a line; false if there is no room.
    pub(super) fn push(&self, line: &str) -> bool {
        let mut text = self.text.lock().unwrap_or_else(PoisonError::into_inner);
        if text.len() + line.len() > PENDING_BYTES {
            return false;
        }
        if text.is_empty() {
            self.wake.notify_one();
        }
        text.push_str(line);
        true
    }

    /// All lines, a while after the first came.
    async fn gather(&self) -> String {
        loop {
            self.wake.notified().await;
            sleep(FLUSH).await;
            let text =
                std::mem::take(&mut *self.text.lock().unwrap_or_else(PoisonError::into_inner));
            if !text.is_empty() {
                return text;
            }
        }
    }
}

/// Parts of whole lines, each of at most [`PACKET`] bytes unless one line is longer.
fn packets(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let limit = rest.len().min(PACKET);
        let newline = |part: &[u8]| part.iter().rposition(|byte| *byte == b'\n');
        let end = match newline(&rest.as_bytes()[..limit]) {
            _ if rest.is_empty() => return None,
            Some(end) => end + 1,
            None => rest.find('\n').map_or(rest.len(), |end| end + 1),
        };
        let (packet, after) = rest.split_at(end);
        rest = after;
        Some(packet)
    })
}

/// Tells a statsd server. Each packet that cannot be sent is dropped.
pub(super) async fn statsd(store: Arc<Store>, pending: Arc<Pending>, address: String) {
    let mut server = Server::new(address);
    let mut socket = None;
    loop {
        let text = pending.gather().await;
        if server.look().await {
            socket = None;
        }
        if let (None, Some(to)) = (&socket, server.at) {
            socket = udp(to).await;
        }
        let mut failed = socket.is_none();
        if let Some(socket) = &socket {
            for packet in packets(&text) {
                failed |= socket.send(packet.as_bytes()).await.is_err();
            }
        }
        if failed {
            store.count_in_memory(DROPPED);
            socket = None;
            server.doubt();
        }
    }
}

async fn udp(server: SocketAddr) -> Option<UdpSocket> {
    let any = if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(any.parse::<SocketAddr>().ok()?).await.ok()?;
    socket.connect(server).await.ok()?;
    Some(socket)
}

/// Tells a statsite server, and connects again when the connection is lost. What could not be sent is dropped.
pub(super) async fn statsite(store: Arc<Store>, pending: Arc<Pending>, address: String) {
    let mut server = Server::new(address);
    let mut stream: Option<TcpStream> = None;
    let mut pause = PAUSES.0;
    loop {
        let text = pending.gather().await;
        if server.look().await || stream.as_ref().is_some_and(is_closed) {
            stream = None;
        }
        if stream.is_none() {
            stream = connect(&mut server).await;
        }
        let sent = match &mut stream {
            Some(stream) => timeout(PATIENCE, stream.write_all(text.as_bytes())).await,
            None => Ok(Err(std::io::ErrorKind::NotConnected.into())),
        };
        if matches!(sent, Ok(Ok(()))) {
            pause = PAUSES.0;
            continue;
        }
        stream = None;
        store.count_in_memory(DROPPED);
        server.doubt();
        sleep(pause).await;
        pause = (pause * 2).min(PAUSES.1);
    }
}

/// Connects to the first address of a server that answers.
async fn connect(server: &mut Server) -> Option<TcpStream> {
    for _ in 0..ADDRESSES {
        let connected = timeout(PATIENCE, TcpStream::connect(server.at?)).await;
        if let Ok(Ok(stream)) = connected {
            return Some(stream);
        }
        server.doubt();
        if !server.look().await {
            return None;
        }
    }
    None
}

/// A server sends nothing; the end of the stream is all there is to read, and a write would still succeed once.
fn is_closed(stream: &TcpStream) -> bool {
    !matches!(stream.try_read(&mut [0; 64]), Err(error) if error.kind() == std::io::ErrorKind::WouldBlock)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(out: &mut String, origin: (&str, Option<&str>), kind: Kind, name: &str, value: f64) {
        lines(out, &[(head(origin, kind, name), String::new())], kind, value, 1);
    }

    #[test]
    fn every_name_gets_the_value_and_its_sample_rate() {
        let mut out = String::new();
        let names = [("a".into(), String::new()), ("b".into(), "|#c:d".into())];
        lines(&mut out, &names, Kind::Sample, 2.0, 4);
        assert_eq!(out, "a:2.000000|ms|@0.25\nb:2.000000|ms|@0.25|#c:d\n");
    }

    #[test]
    fn lines_are_serfs() {
        let cases = [
            (Kind::Counter, "serf.member.join", 1.0, "serf-agent.serf.member.join:1.000000|c\n"),
            (
                Kind::Sample,
                "memberlist.gossip",
                0.040_28,
                "serf-agent.memberlist.gossip:0.040280|ms\n",
            ),
            (
                Kind::Gauge,
                "runtime.sys_bytes",
                12_958_736.0,
                "serf-agent.vm.runtime.sys_bytes:12958736.000000|g\n",
            ),
            (
                Kind::Counter,
                "serf.events.a b:c/d\nü|x",
                2.0,
                "serf-agent.serf.events.a_b_c/d_ü|x:2.000000|c\n",
            ),
        ];
        for (kind, name, value, expected) in cases {
            let mut out = String::new();
            line(&mut out, ("serf-agent", Some("vm")), kind, name, value);
            assert_eq!(out, expected);
        }
        let mut out = String::new();
        line(&mut out, ("serf-agent", None), Kind::Gauge, "x", 0.0);
        assert_eq!(out, "serf-agent.x:0.000000|g\n");
    }

    #[test]
    fn packets_hold_whole_lines() {
        let lines = format!("{}\n", "ü".repeat(299)).repeat(10);
        let all: Vec<&str> = packets(&lines).collect();
        assert_eq!(all.iter().map(|packet| packet.len()).collect::<Vec<_>>(), [1198; 5]);
        assert_eq!(all.concat(), lines);
        let long = format!("{}\nb\n", "a".repeat(2000));
        assert_eq!(packets(&long).map(str::len).collect::<Vec<_>>(), [2001, 2]);
        assert_eq!(packets("").count(), 0);
        let exact = "a".repeat(1399) + "\n";
        assert_eq!(packets(&exact).collect::<Vec<_>>(), [exact.as_str()]);
    }

    #[test]
    fn what_waits_is_bounded() {
        let pending = Pending::default();
        let line = "x".repeat(1023) + "\n";
        assert_eq!((0..100).filter(|_| pending.push(&line)).count(), 64);
    }
}
