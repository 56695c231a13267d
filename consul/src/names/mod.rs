//! The name server: what it knows, and how a question finds its answer.

mod others;
mod sockets;

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use hickory_proto::op::Message;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::task;
use uwasa_catalog::dns::{self, Came, Outcome, Settings};
use uwasa_catalog::store::Store;
use uwasa_core::rng::Rng;

use crate::chance;
use crate::config::Config;
use crate::server::Server;

/// The port of name servers.
const PORT: u16 = 53;
/// Questions that are passed on at once; further ones wait for nothing.
const FORWARDS_MAX: usize = 1_024;
/// Connections at once.
const STREAMS_MAX: usize = 1_024;
const SECOND: i64 = 1_000_000_000;

struct Names {
    server: Server,
    settings: Settings,
    recursors: Vec<SocketAddr>,
    patience: Duration,
    rng: Mutex<Rng>,
    forwards: Semaphore,
    streams: Arc<Semaphore>,
}

/// What the configuration says of names.
pub(crate) fn settings(config: &Config) -> Settings {
    let said = &config.said;
    let domain = |name: &str, default: &str| {
        let text = said.text(name).trim_matches('.');
        if text.is_empty() { default.to_owned() } else { text.to_owned() }
    };
    let seconds = |name: &str| u32::try_from(said.duration(name, 0) / SECOND).unwrap_or(0);
    let number = |name: &str, default: i64| u32::try_from(said.number(name, default)).unwrap_or(0);
    let count = |name: &str, default: i64| usize::try_from(said.number(name, default)).unwrap_or(0);
    Settings {
        domain: domain("domain", "consul"),
        alt_domain: domain("alt_domain", ""),
        datacenter: config.datacenter.clone(),
        node_ttl: seconds("dns_config.node_ttl"),
        service_ttl: said.service_ttl.clone(),
        soa: [
            number("dns_config.soa.refresh", 3_600),
            number("dns_config.soa.retry", 600),
            number("dns_config.soa.expire", 86_400),
            number("dns_config.soa.min_ttl", 0),
        ],
        only_passing: said.is("dns_config.only_passing"),
        enable_truncate: said.is("dns_config.enable_truncate"),
        disable_compression: said.is("dns_config.disable_compression"),
        udp_answer_limit: count("dns_config.udp_answer_limit", 3),
        a_record_limit: count("dns_config.a_record_limit", 0),
        node_meta_txt: said
            .switches
            .get("dns_config.enable_additional_node_meta_txt")
            .copied()
            .unwrap_or(true),
        recurses: !said.list("recursors").is_empty(),
    }
}

/// Answers questions from now on.
///
/// # Errors
/// An address cannot be used.
pub(crate) fn serve(config: &Config, server: &Server) -> Result<(), String> {
    if config.ports.dns == 0 {
        return Ok(());
    }
    let recursor = |text: &String| {
        let found =
            text.parse().or_else(|_| text.parse().map(|ip: IpAddr| SocketAddr::new(ip, PORT)));
        found.map_err(|_| format!("recursors: \"{text}\" is no address: use ip or ip:port"))
    };
    let names = Arc::new(Names {
        server: server.clone(),
        settings: settings(config),
        recursors: config.said.list("recursors").iter().map(recursor).collect::<Result<_, _>>()?,
        patience: Duration::from_nanos(
            config.said.duration("dns_config.recursor_timeout", 2 * SECOND).unsigned_abs(),
        ),
        rng: Mutex::new(Rng::from_seed(chance::bytes())),
        forwards: Semaphore::new(FORWARDS_MAX),
        streams: Arc::new(Semaphore::new(STREAMS_MAX)),
    });
    for ip in &config.dns {
        let addr = SocketAddr::new(*ip, config.ports.dns);
        let failed =
            |error: std::io::Error| format!("cannot listen on {addr} for DNS: {}", os_text(&error));
        let udp = uwasa_agent::sockets::bind_udp(addr).map_err(failed)?;
        let tcp = uwasa_agent::sockets::listen_tcp(addr).and_then(TcpListener::from_std);
        task::spawn(Arc::clone(&names).listen(tcp.map_err(failed)?));
        sockets::answer_datagrams(&names, udp).map_err(failed)?;
    }
    Ok(())
}

impl Names {
    /// What can be said at once.
    fn look(&self, bytes: &[u8], by_datagram: bool) -> Look {
        let Ok(request) = Message::from_vec(bytes) else {
            return dns::refuse(bytes).map_or(Look::Silence, Look::Answer);
        };
        if !self.server.has_tables() && dns::needs_tables(&request, &self.settings) {
            return Look::Ask(Box::new(request), None);
        }
        let came = came(by_datagram);
        let store = self.server.store();
        let outcome = {
            let mut rng = self.rng.lock().unwrap_or_else(PoisonError::into_inner);
            dns::answer(&store, &self.settings, &request, came, &mut rng)
        };
        match outcome {
            None => Look::Silence,
            Some(Outcome::Answer(reply)) if reply.outside.is_none() => {
                Look::Answer(reply.encode(&request, &self.settings, came))
            }
            Some(outcome) => Look::Ask(Box::new(request), Some(outcome)),
        }
    }
}

fn came(by_datagram: bool) -> Came {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs());
    Came { by_datagram, at: u32::try_from(now).unwrap_or(u32::MAX) }
}

/// The answer to a question that a client was asked. `None`: other name servers know.
pub(crate) fn answer_for(
    store: &Store,
    settings: &Settings,
    question: &[u8],
    by_datagram: bool,
) -> Option<Bytes> {
    let request = Message::from_vec(question).ok()?;
    let (came, mut rng) = (came(by_datagram), Rng::from_seed(chance::bytes()));
    match dns::answer(store, settings, &request, came, &mut rng)? {
        Outcome::Answer(reply) => Some(reply.encode(&request, settings, came).into()),
        Outcome::Forward => None,
    }
}

/// What can be done with a message.
#[expect(clippy::large_enum_variant, reason = "it lives as long as one question")]
enum Look {
    Answer(Vec<u8>),
    /// Other name servers are needed; `None`: a server that has the tables.
    Ask(Box<Message>, Option<Outcome>),
    Silence,
}
