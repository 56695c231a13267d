//! UDP and TCP.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpStream, UdpSocket};

use hickory_proto::op::Message;
use serde_json::json;
use uwasa_testkit::portable::is_free;
use uwasa_testkit::wait::{DEADLINE, wait_for};

use super::{A, ask, question};
use crate::standalone::dev;
use crate::support::agent::Agent;

#[test]
fn an_answer_comes_from_the_address_that_was_asked() {
    // Below the ephemeral ports, which other tests' connections take at any time.
    let first = 20_000 + u16::try_from(std::process::id() % 10_000).unwrap();
    let port = (first..).find(|port| is_free((Ipv4Addr::UNSPECIFIED, *port).into())).unwrap();
    let _agent = dev(&json!({"addresses": {"dns": "0.0.0.0"}, "ports": {"dns": port}}));
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket");
    socket.set_read_timeout(Some(DEADLINE)).expect("a timeout");
    for ip in [Ipv4Addr::new(127, 0, 0, 2), Ipv4Addr::new(127, 0, 0, 3)] {
        socket.send_to(&question(1, "golden.node.consul."), (ip, port)).expect("it is sent");
        assert_eq!(socket.recv_from(&mut [0; 512]).expect("a response").1, (ip, port).into());
    }
}

#[test]
fn a_slow_tcp_query_blocks_no_later_one_and_survives_a_half_close() {
    // The kernel accepts the connection to the recursor, but nothing reads from it.
    let recursor = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a listener");
    let addr = recursor.local_addr().expect("an address");
    let agent = dev(&json!({"recursors": [addr], "dns_config": {"recursor_timeout": "10m"}}));
    let mut stream = TcpStream::connect((agent.ip, 8600)).expect("a connection");
    stream.set_read_timeout(Some(DEADLINE)).expect("a timeout");
    for (id, name) in [(1, "slow.test."), (2, "golden.node.consul."), (3, "none.node.consul.")] {
        let question = question(id, name);
        let length = u16::try_from(question.len()).expect("it is short").to_be_bytes();
        stream.write_all(&[&length, &question[..]].concat()).expect("it is sent");
    }
    stream.shutdown(Shutdown::Write).expect("a half close");
    let mut next_id = || {
        let mut length = [0; 2];
        stream.read_exact(&mut length).expect("a length");
        let mut answer = vec![0; usize::from(u16::from_be_bytes(length))];
        stream.read_exact(&mut answer).expect("a response");
        Message::from_vec(&answer).expect("a message").id
    };
    assert_eq!([next_id(), next_id()], [2, 3]);
    drop(recursor);
    assert_eq!(next_id(), 1);
}

#[test]
fn silent_connections_lock_nobody_out() {
    let mut agent = Agent::new(&json!({}), true);
    agent.prefix = ["sh", "-c", "ulimit -n 128 && exec \"$@\"", "sh"].map(str::to_owned).into();
    agent.start().ready();
    let connect = |_| TcpStream::connect((agent.ip, 8600)).expect("a connection");
    let silent: Vec<TcpStream> = (0..200).map(connect).collect();
    assert_eq!(ask(agent.ip, "golden.node.consul.", A, None, true).answers.len(), 1);
    wait_for("HTTP answers", || agent.get("/v1/status/leader").is_string().then_some(()));
    silent[0].set_read_timeout(Some(DEADLINE)).expect("a timeout");
    assert_eq!((&silent[0]).read(&mut [0]).expect("the end"), 0);
}
