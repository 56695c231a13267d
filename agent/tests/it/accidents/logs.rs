//! What the log tells, and of whom.

use std::io::{Read as _, Write as _};
use std::net::{TcpStream, UdpSocket};
use std::time::Duration;

use uwasa_testkit::wait::wait_for;

use crate::accidents::hosts::on_own_network;
use crate::world::{Kind, Wire, World};

/// What others write into names and tags to be taken for something else.
const FORGED: &str =
    "x\n    2026/01/02 03:04:05 [INFO] serf: EventMemberFailed: db 10.0.0.1\u{1b}[2J\r";

#[test]
fn names_and_tags_of_others_forge_no_lines() {
    let world = World::new(Wire::Plain);
    let one = world.agent(Kind::Ours, "one").start();
    let forger = world.agent(Kind::Ours, "forger").tag(&format!("role={FORGED}")).joining(&one);
    let forger = forger.start();
    one.sees_tags("forger", &[("role", FORGED)]);
    forger.does(&["event", FORGED]);

    let log = wait_for("the event stands in the log", || {
        let log = one.process.stdout();
        if log.contains("Received event: user-event: x") { Ok(log) } else { Err(log) }
    });
    let forged = |line: &str| line.starts_with("    2026/01/02") || line.contains(['\u{1b}', '\r']);
    assert!(!log.lines().any(forged), "{log}");
    assert!(log.contains(r"user-event: x\n    2026/01/02 03:04:05 [INFO]"), "{log}");

    let members = one.does(&["members"]);
    assert_eq!(members.lines().count(), 2, "{members}");
    assert!(
        members.contains(r"role=x\n    2026/01/02") && !members.contains('\u{1b}'),
        "{members}"
    );
}

#[test]
fn garbage_is_blamed_on_whoever_sent_it() {
    on_own_network(|lan| {
        let victim = lan.host("victim", "10.0.0.1/24");
        lan.does("ip addr add 10.0.0.8/24 dev switch; ip addr add 10.0.0.9/24 dev switch");
        let agent = victim.agent(Kind::Ours, &["-node=victim", "-log-level=debug"]);
        agent.wait_for_stdout("Received event: member-join");

        let datagrams = UdpSocket::bind("10.0.0.8:0").unwrap();
        let mut stream = TcpStream::connect("10.0.0.1:7946").unwrap();
        let from = stream.local_addr().unwrap();
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
        assert_eq!(stream.read(&mut [0; 8]).unwrap_or(0), 0, "the agent hangs up");
        // A nack that nobody waits for is nobody's fault.
        datagrams.send_to(b"\x0b\x81\xa5SeqNo\x01", "10.0.0.1:7946").unwrap();
        datagrams.send_to(b"hello", "10.0.0.1:7946").unwrap();

        agent.wait_for_stdout(&format!(
            "[ERR] memberlist: Received invalid msgType (71) from={from}\n"
        ));
        let sender = datagrams.local_addr().unwrap();
        let log = agent.wait_for_stdout(&format!(
            "[ERR] memberlist: msg type (104) not supported from={sender}\n"
        ));
        assert_eq!(log.matches(&format!("from={sender}")).count(), 1, "{log}");
    });
}

#[test]
fn a_network_that_is_gone_is_told() {
    on_own_network(|lan| {
        let (here, there) = (lan.host("here", "10.0.0.1/24"), lan.host("there", "10.0.0.2/24"));
        let agent = here.agent(Kind::Ours, &["-node=here"]);
        let other = there.agent(Kind::Ours, &["-node=there", "-retry-join=10.0.0.1"]);
        agent.wait_for_stdout("EventMemberJoin: there 10.0.0.2");
        other.wait_for_stdout("EventMemberJoin: here 10.0.0.1");
        here.does("ip link set eth0 down");
        let gone = "write udp 10.0.0.1:7946->10.0.0.2:7946: sendto: network is unreachable\n";
        agent.wait_for_stdout(&format!("[ERR] memberlist: Failed to send ping: {gone}"));
    });
}

#[test]
fn a_telemetry_server_that_moved_is_found() {
    on_own_network(|lan| {
        let host = lan.host("here", "10.0.0.1/24");
        lan.does("ip addr add 10.0.0.8/24 dev switch; ip addr add 10.0.0.9/24 dev switch");
        lan.does("cp /etc/hosts hosts; echo '10.0.0.8 stats.example' >> hosts");
        lan.does("mount --bind hosts /etc/hosts");
        let config = lan.write("config.json", r#"{"statsd_addr": "stats.example:8125"}"#);
        let config = format!("-config-file={}", config.display());
        let listen = |address: &str| {
            let socket = UdpSocket::bind(address).unwrap();
            socket.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
            socket
        };
        let before = listen("10.0.0.8:8125");
        let agent = host.agent(Kind::Ours, &["-node=here", &config]);
        before.recv(&mut [0; 2_000]).expect("figures");
        let after = listen("10.0.0.9:8125");
        lan.does("sed s/10.0.0.8/10.0.0.9/ hosts > new; cat new > hosts");
        drop(before);
        after.recv(&mut [0; 2_000]).expect("figures at the new address");
        agent.wait_for_stdout("Telemetry server stats.example:8125 is at 10.0.0.9:8125 now");
    });
}
