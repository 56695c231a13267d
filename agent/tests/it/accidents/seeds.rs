//! Clusters that are hard to find: dead seeds, late seeds, names that move.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, UdpSocket};
use std::thread;

use hickory_proto::op::{Message, MessageType};
use hickory_proto::rr::rdata::A;
use hickory_proto::rr::{RData, Record, RecordType};
use uwasa_testkit::namespace;
use uwasa_testkit::process::Process;
use uwasa_testkit::wait::wait_for;

use crate::accidents::hosts::{Lan, Machine, on_own_network};
use crate::world::Kind;

fn agent(machine: &Machine<'_>, words: &[&str]) -> Process {
    let agent = machine.agent(Kind::Ours, words);
    agent.wait_for_stdout("agent running");
    agent
}

fn sees(machine: &Machine<'_>, name: &str) {
    wait_for(name, || {
        let said = machine.serf(&["members", "-status=alive"]);
        let there = said.stdout.lines().any(|line| line.split_whitespace().next() == Some(name));
        if there { Ok(()) } else { Err(said) }
    });
}

/// Says in the hosts file, which only this test sees, where the name `seed.example` leads.
fn lead_to(lan: &Lan, ip: &str) {
    let own = lan.folder().join("hosts");
    let first = !own.exists();
    fs::write(&own, format!("127.0.0.1 localhost\n{ip} seed.example\n")).expect("a file");
    if first {
        namespace::bind(&own, "/etc/hosts");
    }
}

#[test]
fn a_seed_that_is_a_moment_late_does_not_cost_an_interval() {
    on_own_network(|lan| {
        let (one, two) = (lan.host("h1", "10.0.0.1/24"), lan.host("h2", "10.0.0.2/24"));
        let early = agent(&two, &["-node=early", "-retry-join=10.0.0.1", "-retry-interval=1h"]);
        early.wait_for_stdout("retrying in 1s");
        let _late = agent(&one, &["-node=late"]);
        sees(&two, "late");
    });
}

#[test]
fn silent_seeds_do_not_hold_up_the_one_that_lives() {
    on_own_network(|lan| {
        let (one, two) = (lan.host("h1", "10.0.0.1/24"), lan.host("h2", "10.0.0.2/24"));
        // As behind a firewall: packets vanish.
        two.does("ip route add 10.9.0.0/24 via 10.0.0.9; ip neigh add 10.0.0.9 lladdr 2:0:0:0:0:9 dev eth0");
        let _living = agent(&one, &["-node=living"]);
        let seeds: Vec<_> = (1..=20).map(|host| format!("-join=10.9.0.{host}")).collect();
        let mut words = vec!["-node=new"];
        words.extend(seeds.iter().map(String::as_str));
        words.push("-join=10.0.0.1");
        let _new = two.agent(Kind::Ours, &words);
        sees(&two, "living");
    });
}

#[test]
fn a_name_is_looked_up_again_when_its_machine_was_replaced() {
    on_own_network(|lan| {
        let hosts = [1, 2, 3].map(|n| lan.host(&format!("h{n}"), &format!("10.0.0.{n}/24")));
        let [one, two, three] = &hosts;
        lead_to(lan, "10.0.0.1");
        let first = agent(one, &["-node=first"]);
        let worker =
            agent(two, &["-node=worker", "-retry-join=seed.example", "-retry-interval=1s"]);
        sees(two, "first");
        first.kill();
        // By then it has recorded the seed's address, which takes a lookup after the join.
        worker.wait_for_stdout("Alone in the cluster");
        lead_to(lan, "10.0.0.3");
        let _second = agent(three, &["-node=second"]);
        sees(two, "second");
    });
}

#[test]
fn an_agent_that_reached_only_itself_goes_on() {
    on_own_network(|lan| {
        let (one, two) = (lan.host("h1", "10.0.0.1/24"), lan.host("h2", "10.0.0.2/24"));
        let seeds = ["-node=one", "-retry-join=10.0.0.1", "-retry-join=10.0.0.2"];
        let first = agent(&one, &seeds);
        first.wait_for_stdout("Join completed");
        let _second = agent(&two, &["-node=two"]);
        sees(&one, "two");
    });
}

/// Answers `count` questions that come over streams: `seeds.example` is at 10.0.0.1, no other name has an address.
fn answer(listener: &TcpListener, count: usize) {
    for stream in listener.incoming().take(count) {
        let mut stream = stream.expect("a question");
        let mut length = [0; 2];
        stream.read_exact(&mut length).expect("its length");
        let mut packet = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut packet).expect("all of it");
        let mut message = Message::from_vec(&packet).expect("a message");
        message.metadata.message_type = MessageType::Response;
        let query = message.queries[0].clone();
        if query.name().to_ascii() == "seeds.example." && query.query_type() == RecordType::A {
            let data = RData::A(A::new(10, 0, 0, 1));
            message.add_answer(Record::from_rdata(query.name().clone(), 5, data));
        }
        let packet = message.to_vec().expect("a packet");
        let length = u16::try_from(packet.len()).expect("a short one");
        stream.write_all(&[&length.to_be_bytes(), &packet[..]].concat()).expect("a listener");
    }
}

#[test]
fn a_name_server_that_is_down_or_silent_is_not_an_unknown_name() {
    on_own_network(|lan| {
        let (one, two) = (lan.host("h1", "10.0.0.1/24"), lan.host("h2", "10.0.0.2/24"));
        lan.does(
            "ip addr add 10.0.0.53/24 dev switch; ip addr add 10.0.0.54/24 dev switch; mkdir etc",
        );
        namespace::bind(&lan.folder().join("etc"), "/etc");
        let ask = |server: &str| {
            let text = format!("nameserver {server}\noptions timeout:1 attempts:1\n");
            lan.write("etc/resolv.conf", &text);
        };
        lan.write("etc/hosts", "127.0.0.1 localhost\n10.0.0.1 web.1\n");
        ask("10.0.0.53");
        // Over streams it answers, to datagrams it says nothing.
        let listener = TcpListener::bind("10.0.0.53:53").expect("a name server");
        let _silent = UdpSocket::bind("10.0.0.53:53").expect("a name server");
        // Two names, each asked for in both families.
        let server = thread::spawn(move || answer(&listener, 4));

        let _one = agent(&one, &["-node=one"]);
        let _two = agent(&two, &["-node=two"]);
        let joined = "Successfully joined cluster by contacting 1 nodes.\n";
        assert_eq!(two.serf(&["join", "web.1"]).well(), joined);
        assert_eq!(two.serf(&["join", "seeds.example"]).well(), joined);
        let fails = |host: &str, start: &str, cause: &str| {
            let said = two.serf(&["join", host]);
            let text = format!("{}{}", said.stdout, said.stderr);
            assert!(said.code == Some(1) && text.contains(start) && text.contains(cause), "{text}");
        };
        fails("other.example", "lookup other.example on 10.0.0.53:53: ", "i/o timeout");
        server.join().expect("every question answered");
        ask("10.0.0.54");
        fails("seeds.example", "lookup seeds.example on 10.0.0.54:53: ", "connection refused");
    });
}

#[test]
fn a_retired_seeds_address_in_another_cluster_is_listed_and_not_joined() {
    on_own_network(|lan| {
        let [one, two, three] =
            [1, 2, 3].map(|n| lan.host(&format!("h{n}"), &format!("10.0.0.{n}/24")));
        let seed = agent(&one, &["-node=seed"]);
        let worker = agent(&two, &["-node=worker", "-join=10.0.0.1", "-retry-interval=1s"]);
        let _theirs = agent(&three, &["-node=theirs"]);
        sees(&two, "seed");
        one.serf(&["leave"]).well();
        seed.wait();
        worker.wait_for_stdout("Alone in the cluster");
        let _stranger = agent(&one, &["-node=stranger", "-join=10.0.0.3"]);
        worker.wait_for_stdout("run the command: join 10.0.0.1:7946");
        assert!(!two.serf(&["members"]).well().contains("stranger"));
        assert!(two.serf(&["info"]).well().contains("dialing:\n\t10.0.0.1:7946 = seed"));
        two.serf(&["join", "10.0.0.1:7946"]).well();
        sees(&two, "theirs");
    });
}
