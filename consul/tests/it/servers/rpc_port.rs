//! Invalid input on port 8300.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

use nix::sys::signal::Signal;
use socket2::{Domain, Socket, Type};
use uwasa_core::rng::Rng;
use uwasa_testkit::wait::DEADLINE;

use super::keys::{write, write_with_retry};
use crate::support::agent::{Agent, address};
use crate::support::cluster::Cluster;

const PORT: u16 = 8300;
/// How many connections of each kind stay open.
const OPEN: usize = 40;

/// Captures the leader's handshake by listening at the address of a stopped server.
fn handshake(place: Ipv4Addr) -> Vec<u8> {
    let place = TcpListener::bind((place, PORT)).expect("it is free");
    let (mut stream, _) = place.accept().expect("the leader looks for its follower");
    stream.set_read_timeout(Some(DEADLINE)).expect("a limit");
    let mut said = vec![0; 4_096];
    let length = stream.read(&mut said).expect("it speaks first");
    assert!(length > 0, "it says nothing");
    said.truncate(length);
    said
}

/// Connects from an address without an agent, so that per-address limits do not affect the agents.
fn connect(from: Ipv4Addr, to: Ipv4Addr) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.bind(&SocketAddr::from((from, 0)).into()).expect("a free port");
    socket.connect(&SocketAddr::from((to, PORT)).into()).expect("a connection");
    socket.into()
}

/// Invalid and truncated handshakes.
fn nonsense(handshake: &[u8]) -> Vec<Vec<u8>> {
    let mut rng = Rng::from_seed([7; 32]);
    let mut noise = vec![0; 100_000];
    rng.fill(&mut noise);
    let half = &handshake[..handshake.len() / 2];
    let mut all = vec![
        Vec::new(),
        half.to_vec(),
        [half, &noise].concat(),
        handshake.to_vec(),
        [handshake, &noise].concat(),
        [handshake, &[0xff; 64]].concat(),
        b"GET / HTTP/1.1\r\nHost: a\r\n\r\n".to_vec(),
        vec![0; 1 << 20],
        vec![0xff; 1 << 20],
        noise.clone(),
    ];
    // The listener selects the protocol by the first byte.
    all.extend((0..=255).map(|first| [&[first], &noise[usize::from(first)..][..300]].concat()));
    all
}

#[test]
fn garbage_partial_handshakes_and_idle_connections_disturb_no_server() {
    let mut cluster = Cluster::with_stable_leader(3, 1);
    let (leader, follower) = (cluster.leader(), cluster.followers()[0]);
    cluster.agents[follower].stop(Signal::SIGKILL);
    let handshake = handshake(cluster.agents[follower].ip);
    cluster.start();
    cluster.settled();
    let before = cluster.leader();
    assert_eq!(before, leader, "one dead follower changes no leader");
    let (stranger, mut open) = (address(), Vec::new());
    for server in &cluster.agents[..3] {
        for (at, said) in nonsense(&handshake).iter().enumerate() {
            let mut stream = connect(stranger, server.ip);
            // The server may close the connection during the write.
            let _ = stream.write_all(said);
            if at < OPEN {
                open.push(stream);
            }
        }
        open.extend((0..OPEN).map(|_| connect(stranger, server.ip)));
        let all_write = |agent: &Agent| write(agent, &format!("{}/{}", server.ip, agent.ip));
        assert!(cluster.agents.iter().all(all_write), "a write is refused");
    }
    assert_eq!(cluster.leader(), before, "the leader has changed");
    // Real servers can still connect.
    cluster.kill(&[follower]);
    cluster.start();
    cluster.settled();
    write_with_retry(&cluster.agents[follower], "after");
    drop(open);
}
