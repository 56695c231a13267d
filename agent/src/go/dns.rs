//! Asks the name servers of `/etc/resolv.conf`, and tells in Go's words why they did not help.
//!
//! The system's own resolver reads `127.1` and `0xfab` as addresses, and calls a server that is down, one that refuses and
//! one that is silent the same.
//!
//! The crate `hickory-resolver` (0.26) cannot replace this module. After one lookup a process keeps 1 MiB more in memory, which is over a
//! tenth of an idle `serf`. A lookup waits 15 s for a server that ignores questions about IPv6, and a closed port reads as a timeout.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use hickory_proto::op::{Edns, Message, MessageType, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use resolv_conf::{Config, ScopedIp};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, timeout, timeout_at};

use super::errors::os_text;

/// Where the system names its servers.
const RESOLV_CONF: &str = "/etc/resolv.conf";
const PORT: u16 = 53;
/// The longest datagram that is asked for: it passes every network in one piece.
const DATAGRAM_BYTES: u16 = 1_232;
/// How long a server may take over a stream.
const STREAM_PATIENCE: Duration = Duration::from_secs(2);
/// How long the addresses of one family wait for those of the other: some servers never answer about IPv6.
const OTHER_FAMILY: Duration = Duration::from_secs(1);

/// Why a name has no address: which server says so, and what.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Failure {
    /// A server knows the name not to exist, or to have no address.
    pub(super) unknown: bool,
    text: String,
}

impl Failure {
    fn new(server: SocketAddr, text: &str) -> Self {
        Self { unknown: false, text: format!(" on {server}: {text}") }
    }

    fn unknown() -> Self {
        Self { unknown: true, text: ": no such host".to_owned() }
    }

    /// Go's text.
    pub(super) fn about(&self, host: &str) -> String {
        format!("lookup {host}{}", self.text)
    }
}

type Found = Result<Vec<IpAddr>, Failure>;

/// The name servers of this machine, and how they are asked.
#[derive(Debug)]
pub(super) struct Resolver {
    conf: Config,
    servers: Vec<SocketAddr>,
}

impl Resolver {
    /// As the system is configured now.
    pub(super) fn of_system() -> Self {
        // Without the file a server on this machine is asked.
        Self::new(&std::fs::read(RESOLV_CONF).unwrap_or_default(), PORT)
    }

    fn new(conf: &[u8], port: u16) -> Self {
        // Lines that say nothing do not spoil the others.
        let (mut conf, _) = Config::parse_with_errors(conf);
        conf.glibc_normalize();
        let server = |ip: ScopedIp| SocketAddr::new(IpAddr::from(ip), port);
        let servers = conf.get_nameservers_or_local().into_iter().map(server).collect();
        Self { conf, servers }
    }

    /// The addresses of a name that the first server tells over a stream. Datagrams are short, and some servers put only a
    /// few addresses into one without saying so.
    pub(super) async fn ask_by_stream(&self, host: &str) -> Vec<IpAddr> {
        let (Some(name), Some(&server)) = (name(host), self.servers.first()) else {
            return Vec::new();
        };
        let ask = async |kind| {
            let question = question(&name, kind);
            let reply = by_stream(server, &question).await;
            reply.map(|reply| addresses(&reply)).unwrap_or_default()
        };
        let (four, six) = tokio::join!(ask(RecordType::A), ask(RecordType::AAAA));
        [four, six].concat()
    }

    /// The addresses of a name, or of one that a search domain completes.
    pub(super) async fn look_up(&self, host: &str) -> Found {
        let mut failure: Option<Failure> = None;
        for name in self.candidates(host) {
            match self.ask_for_both(&name).await {
                Ok(found) => return Ok(found),
                // That a name does not exist says nothing about a server that was silent about another.
                Err(new) if new.unknown && failure.is_some() => {}
                Err(new) => failure = Some(new),
            }
        }
        Err(failure.unwrap_or_else(Failure::unknown))
    }

    fn candidates(&self, host: &str) -> Vec<Name> {
        let plain = name(host);
        if host.ends_with('.') {
            return plain.into_iter().collect();
        }
        let domains = self.conf.get_last_search_or_domain();
        let mut names: Vec<_> =
            domains.filter_map(|domain| name(&format!("{host}.{domain}"))).collect();
        let dots = u32::try_from(host.matches('.').count()).unwrap_or(u32::MAX);
        let at = if dots >= self.conf.ndots { 0 } else { names.len() };
        names.splice(at..at, plain);
        names
    }

    /// Asks for IPv4 and IPv6 side by side.
    async fn ask_for_both(&self, name: &Name) -> Found {
        let mut four = pin!(self.ask(name, RecordType::A));
        let mut six = pin!(self.ask(name, RecordType::AAAA));
        let (first, other) = tokio::select! {
            first = &mut four => (first, six),
            first = &mut six => (first, four),
        };
        let second = match first {
            Ok(_) => timeout(OTHER_FAMILY, other).await.unwrap_or(Ok(Vec::new())),
            Err(_) => other.await,
        };
        match (first, second) {
            (Ok(one), Ok(other)) => Ok([one, other].concat()),
            (Ok(found), Err(_)) | (Err(_), Ok(found)) => Ok(found),
            (Err(one), Err(other)) => Err(if one.unknown { other } else { one }),
        }
    }

    /// Asks one server after the other, several times. Who answers late is still heard.
    async fn ask(&self, name: &Name, kind: RecordType) -> Found {
        let mut asked = Asked { question: question(name, kind), open: Vec::new(), failure: None };
        let patience = Duration::from_secs(self.conf.timeout.into());
        for _ in 0..self.conf.attempts {
            for &server in &self.servers {
                asked.ask(server).await;
                if let Some(found) = asked.hear(patience).await {
                    return found;
                }
            }
        }
        match asked.hear(patience).await {
            Some(found) => found,
            None => Err(asked.failure.unwrap_or_else(Failure::unknown)),
        }
    }
}

/// A question on its way.
struct Asked {
    question: Message,
    /// Servers that have not answered.
    open: Vec<(SocketAddr, UdpSocket)>,
    failure: Option<Failure>,
}

impl Asked {
    async fn ask(&mut self, server: SocketAddr) {
        if let Err(text) = self.send(server).await {
            self.failure = Some(Failure::new(server, &text));
        }
    }

    async fn send(&mut self, server: SocketAddr) -> Result<(), String> {
        let packet = self.question.to_vec().map_err(|error| error.to_string())?;
        let known = self.open.iter().find(|(asked, _)| *asked == server);
        if let Some((_, socket)) = known {
            return socket.send(&packet).await.map(drop).map_err(|error| os_text(&error));
        }
        let refused = |error| format!("dial udp {server}: connect: {}", os_text(&error));
        let any: IpAddr = if server.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        let socket = UdpSocket::bind((any, 0)).await.map_err(refused)?;
        socket.connect(server).await.map_err(refused)?;
        socket.send(&packet).await.map_err(refused)?;
        self.open.push((server, socket));
        Ok(())
    }

    /// What a server says; `None` if all are silent, or did not help.
    async fn hear(&mut self, patience: Duration) -> Option<Found> {
        let until = Instant::now() + patience;
        while let Some((server, socket)) = self.open.last() {
            let way = format!("read udp {}->{server}", shown(socket.local_addr()));
            let Ok((place, received)) = timeout_at(until, receive(&self.open)).await else {
                self.failure = Some(Failure::new(*server, &format!("{way}: i/o timeout")));
                return None;
            };
            let reply = match received.map(|packet| Message::from_vec(&packet)) {
                Ok(Ok(reply)) if answers(&reply, &self.question) => reply,
                // Somebody else's, or damaged: the right one may still come.
                Ok(_) => continue,
                Err(error) => {
                    let (server, socket) = self.open.swap_remove(place);
                    let way = format!("read udp {}->{server}", shown(socket.local_addr()));
                    let text = format!("{way}: read: {}", os_text(&error));
                    self.failure = Some(Failure::new(server, &text));
                    continue;
                }
            };
            let (server, _) = self.open.swap_remove(place);
            match self.judge(server, reply).await {
                Err(failure) if !failure.unknown => self.failure = Some(failure),
                found => return Some(found),
            }
        }
        None
    }

    async fn judge(&self, server: SocketAddr, mut reply: Message) -> Found {
        if reply.metadata.truncation {
            reply = by_stream(server, &self.question).await.unwrap_or(reply);
        }
        let found = addresses(&reply);
        let code = reply.metadata.response_code;
        if code == ResponseCode::NoError && !found.is_empty() {
            Ok(found)
        } else if matches!(code, ResponseCode::NoError | ResponseCode::NXDomain) {
            Err(Failure { unknown: true, ..Failure::new(server, "no such host") })
        } else {
            Err(Failure::new(server, "server misbehaving"))
        }
    }
}

/// The next packet from any of the servers, or the news that there is none.
async fn receive(open: &[(SocketAddr, UdpSocket)]) -> (usize, io::Result<Vec<u8>>) {
    let mut bytes = vec![0; usize::from(DATAGRAM_BYTES)];
    // That a port is closed comes as an error and makes no socket readable.
    let wanted = Interest::READABLE | Interest::ERROR;
    loop {
        let mut waits: Vec<_> =
            open.iter().map(|(_, socket)| Box::pin(socket.ready(wanted))).collect();
        let (place, ready) = poll_fn(|cx| {
            let ended = waits.iter_mut().enumerate().find_map(|(place, wait)| {
                match wait.as_mut().poll(cx) {
                    Poll::Ready(ready) => Some((place, ready)),
                    Poll::Pending => None,
                }
            });
            ended.map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        let socket = &open[place].1;
        match socket.try_recv(&mut bytes) {
            Ok(length) => return (place, Ok(bytes[..length].to_vec())),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                if ready.is_ok_and(|ready| !ready.is_error()) {
                    // The system has thrown a damaged packet away.
                    continue;
                }
                return (place, Err(socket.take_error().ok().flatten().unwrap_or(error)));
            }
            Err(error) => return (place, Err(error)),
        }
    }
}

/// Asks a server over a stream; `None` if it does not answer in time.
async fn by_stream(server: SocketAddr, question: &Message) -> Option<Message> {
    let exchange = async {
        let packet = question.to_vec().map_err(io::Error::other)?;
        let length = u16::try_from(packet.len()).map_err(io::Error::other)?;
        let mut stream = TcpStream::connect(server).await?;
        stream.write_all(&[&length.to_be_bytes(), &packet[..]].concat()).await?;
        let mut reply = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut reply).await?;
        Message::from_vec(&reply).map_err(io::Error::other)
    };
    let reply = timeout(STREAM_PATIENCE, exchange).await.ok()?.ok()?;
    answers(&reply, question).then_some(reply)
}

fn name(text: &str) -> Option<Name> {
    let mut name = Name::from_ascii(text).ok()?;
    name.set_fqdn(true);
    Some(name)
}

fn question(name: &Name, kind: RecordType) -> Message {
    let mut message = Message::query();
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(name.clone(), kind));
    let mut edns = Edns::new();
    edns.set_max_payload(DATAGRAM_BYTES);
    message.set_edns(edns);
    message
}

fn answers(reply: &Message, question: &Message) -> bool {
    reply.metadata.message_type == MessageType::Response
        && reply.metadata.id == question.metadata.id
        && reply.queries == question.queries
}

/// Those of the name itself and of the names that it stands for.
fn addresses(reply: &Message) -> Vec<IpAddr> {
    reply.answers.iter().filter_map(|record| record.data.ip_addr()).collect()
}

fn shown(addr: io::Result<SocketAddr>) -> String {
    addr.map(|addr| addr.to_string()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use hickory_proto::rr::rdata::{A, AAAA};
    use hickory_proto::rr::{RData, Record};
    use tokio::net::TcpListener;

    use super::*;

    /// What a server says to a question that came over a stream or not; `None`: nothing.
    type Reply = Option<(ResponseCode, Vec<IpAddr>)>;

    /// A name server on this machine; its port, and the names that it was asked for.
    async fn server(
        reply: impl Fn(&str, RecordType, bool) -> Reply + Send + Sync + 'static,
    ) -> (u16, Arc<Mutex<Vec<String>>>) {
        let (listener, socket) = loop {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            if let Ok(socket) = UdpSocket::bind(listener.local_addr().unwrap()).await {
                break (listener, socket);
            }
        };
        let port = listener.local_addr().unwrap().port();
        let names = Arc::new(Mutex::new(Vec::new()));
        let asked = Arc::clone(&names);
        let reply = Arc::new(move |packet: &[u8], stream| {
            let mut message = Message::from_vec(packet).unwrap();
            let query = message.queries[0].clone();
            let name = query.name().to_ascii();
            asked.lock().unwrap().push(name.clone());
            let (code, ips) = reply(&name, query.query_type(), stream)?;
            message.metadata.message_type = MessageType::Response;
            message.metadata.response_code = code;
            for ip in ips {
                let data = match ip {
                    IpAddr::V4(ip) => RData::A(A(ip)),
                    IpAddr::V6(ip) => RData::AAAA(AAAA(ip)),
                };
                message.add_answer(Record::from_rdata(query.name().clone(), 5, data));
            }
            if !stream && message.answers.len() > 20 {
                message.answers.truncate(20);
                message.metadata.truncation = true;
            }
            Some(message.to_vec().unwrap())
        });
        let by_stream = Arc::clone(&reply);
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut packet = vec![0; stream.read_u16().await.unwrap().into()];
                stream.read_exact(&mut packet).await.unwrap();
                let Some(reply) = by_stream(&packet, true) else { continue };
                stream.write_u16(reply.len().try_into().unwrap()).await.unwrap();
                stream.write_all(&reply).await.unwrap();
            }
        });
        tokio::spawn(async move {
            let mut packet = [0; 512];
            loop {
                let (length, from) = socket.recv_from(&mut packet).await.unwrap();
                if let Some(reply) = reply(&packet[..length], false) {
                    socket.send_to(&reply, from).await.unwrap();
                }
            }
        });
        (port, names)
    }

    fn resolver(lines: &str, port: u16) -> Resolver {
        Resolver::new(
            format!("nameserver 127.0.0.1\noptions timeout:1\n{lines}\n").as_bytes(),
            port,
        )
    }

    fn many(count: u8) -> Vec<IpAddr> {
        (1..=count).map(|host| IpAddr::from([10, 0, 0, host])).collect()
    }

    fn only_v4(kind: RecordType, ips: Vec<IpAddr>) -> Reply {
        Some((ResponseCode::NoError, if kind == RecordType::A { ips } else { Vec::new() }))
    }

    #[tokio::test]
    async fn a_datagram_that_is_cut_hides_no_address() {
        let (port, _) = server(|_, kind, _| only_v4(kind, many(200))).await;
        assert_eq!(resolver("", port).look_up("seeds").await, Ok(many(200)));
    }

    #[tokio::test]
    async fn a_stream_tells_what_a_server_leaves_out_of_datagrams() {
        let reply = |_: &str, kind, stream| only_v4(kind, many(if stream { 200 } else { 3 }));
        let (port, _) = server(reply).await;
        assert_eq!(resolver("", port).ask_by_stream("seeds.example").await, many(200));
    }

    #[tokio::test]
    async fn addresses_of_both_families_are_found() {
        let both: [IpAddr; 2] = ["10.0.0.1".parse().unwrap(), "fd00::1".parse().unwrap()];
        let (port, _) = server(move |_, kind, _| {
            let ip = if kind == RecordType::A { both[0] } else { both[1] };
            Some((ResponseCode::NoError, vec![ip]))
        })
        .await;
        let mut found = resolver("", port).look_up("a_b.example").await.unwrap();
        found.sort();
        assert_eq!(found, both);
    }

    #[tokio::test]
    async fn failures_keep_their_cause() {
        let (port, _) = server(|name, _, _| match name {
            "gone.example." => Some((ResponseCode::NXDomain, Vec::new())),
            "empty.example." => Some((ResponseCode::NoError, Vec::new())),
            "broken.example." => Some((ResponseCode::ServFail, Vec::new())),
            _ => None,
        })
        .await;
        let resolver = resolver("options attempts:1", port);
        for (host, unknown, cause) in [
            ("gone.example", true, "no such host"),
            ("empty.example", true, "no such host"),
            ("broken.example", false, "server misbehaving"),
            ("silent.example", false, "i/o timeout"),
        ] {
            let failure = resolver.look_up(host).await.unwrap_err();
            let text = failure.about(host);
            assert!(text.starts_with(&format!("lookup {host} on 127.0.0.1:{port}: ")), "{text}");
            assert!(text.ends_with(cause), "{text}");
            assert_eq!(failure.unknown, unknown, "{host}");
        }
        let closed = std::net::UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let text = self::resolver("", closed).look_up("a").await.unwrap_err().about("a");
        assert!(text.ends_with("read: connection refused"), "{text}");
    }

    #[tokio::test]
    async fn an_answer_that_comes_after_the_last_question_counts() {
        let late = Mutex::new(0);
        let (port, _) = server(move |_, kind, _| {
            if kind != RecordType::A {
                return None;
            }
            let mut asked = late.lock().unwrap();
            *asked += 1;
            (*asked == 3).then(|| (ResponseCode::NoError, many(1)))
        })
        .await;
        assert_eq!(resolver("options attempts:3", port).look_up("slow").await, Ok(many(1)));
    }

    #[tokio::test]
    async fn search_domains_complete_short_names() {
        let (port, asked) = server(|name, kind, _| match name {
            "web.lab." => only_v4(kind, many(1)),
            _ => Some((ResponseCode::NXDomain, Vec::new())),
        })
        .await;
        let resolver = resolver("search corp lab", port);
        assert_eq!(resolver.look_up("web").await, Ok(many(1)));
        assert!(!asked.lock().unwrap().contains(&"web.".to_owned()));
        assert!(resolver.look_up("web.").await.is_err(), "a dot at the end: nothing is added");
    }
}
