//! DNS, as resolvers and load balancers use it.

mod recursors;
mod transport;

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::str::FromStr as _;
use std::time::Duration;

use hickory_proto::op::{Edns, Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use serde_json::{Value, json};
use uwasa_testkit::campaign;
use uwasa_testkit::wait::wait_for;

use super::{dev, put};
use crate::support::agent::Agent;

pub(crate) const A: RecordType = RecordType::A;

/// Starts a server and a client agent that has joined it. Both get `config`.
pub(crate) fn server_and_client(config: &Value) -> (Agent, Agent) {
    let with = |mut own: Value| {
        own.as_object_mut().unwrap().extend(config.as_object().unwrap().clone());
        Agent::new(&own, false)
    };
    let mut server = with(json!({"server": true, "bootstrap_expect": 1}));
    server.start().ready();
    let mut client = with(json!({
        "node_name": "client", "node_id": "00000000-0000-4000-8000-0000000000bb", "retry_join": [server.ip],
    }));
    client.start();
    wait_for("the client has joined", || {
        client.get("/v1/catalog/node/client").is_object().then_some(())
    });
    (server, client)
}

/// The data of a response's answer records, as strings.
pub(crate) fn data(answer: &Message) -> Vec<String> {
    answer.answers.iter().map(|record| record.data.to_string()).collect()
}

/// Encodes an A query.
fn question(id: u16, name: &str) -> Vec<u8> {
    let mut message = Message::query();
    message.metadata.id = id;
    message.add_query(Query::query(Name::from_str(name).expect("a name"), A));
    message.to_vec().expect("a message")
}

/// Sends a query. `size` is the EDNS payload size.
pub(crate) fn ask(
    ip: Ipv4Addr,
    name: &str,
    kind: RecordType,
    size: Option<u16>,
    by_tcp: bool,
) -> Message {
    let mut message = Message::query();
    message.add_query(Query::query(Name::from_str(name).expect("a name"), kind));
    if let Some(size) = size {
        let mut edns = Edns::new();
        edns.set_max_payload(size);
        message.set_edns(edns);
    }
    let bytes = exchange(ip, &message.to_vec().expect("a message"), by_tcp);
    let most = if by_tcp { 65_535 } else { usize::from(size.unwrap_or(512).max(512)) };
    assert!(bytes.len() <= most, "{name} {kind}: {} bytes, {most} were asked for", bytes.len());
    Message::from_vec(&bytes).expect("an answer that can be read")
}

fn exchange(ip: Ipv4Addr, query: &[u8], by_tcp: bool) -> Vec<u8> {
    let timeout = Some(Duration::from_secs(20));
    let mut answer = vec![0; 65_535];
    if by_tcp {
        let mut stream = TcpStream::connect((ip, 8600)).expect("a connection");
        stream.set_read_timeout(timeout).expect("a limit");
        let length = u16::try_from(query.len()).expect("it is short").to_be_bytes();
        stream.write_all(&[&length, query].concat()).expect("it is sent");
        let mut length = [0; 2];
        stream.read_exact(&mut length).expect("a length");
        answer.truncate(usize::from(u16::from_be_bytes(length)));
        stream.read_exact(&mut answer).expect("a response");
    } else {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket");
        socket.set_read_timeout(timeout).expect("a limit");
        socket.send_to(query, (ip, 8600)).expect("it is sent");
        let length = socket.recv(&mut answer).expect("a response");
        answer.truncate(length);
    }
    answer
}

#[test]
fn where_instances_exist_the_answer_is_never_empty() {
    let agent = dev(&json!({}));
    let mut known = 0;
    for wanted in [1, 2, 5, 40, 300, campaign::size(400, 5_000)] {
        for number in known..wanted {
            let service =
                json!({"Service": "web", "ID": format!("web{number}"), "Port": number + 1});
            let address = format!("10.9.{}.{}", number / 250, number % 250 + 1);
            let node = format!("host-with-a-name-of-usual-length-{number}");
            let body = json!({"Node": node, "Address": address, "Service": service});
            put(&agent, "/v1/catalog/register", &body);
        }
        known = wanted;
        for kind in [A, RecordType::SRV] {
            for size in [None, Some(512), Some(1_232), Some(4_096)] {
                let answer = ask(agent.ip, "web.service.consul.", kind, size, false);
                assert!(!answer.answers.is_empty(), "{wanted} instances, {kind}, {size:?}");
            }
            let answer = ask(agent.ip, "web.service.consul.", kind, None, true);
            assert!(answer.answers.len() >= wanted.min(300), "{wanted} instances, {kind}, TCP");
        }
    }
}

#[test]
fn a_name_without_the_record_type_gets_nodata() {
    let agent = dev(&json!({}));
    put(&agent, "/v1/agent/service/register", &json!({"Name": "web", "Address": "10.1.1.1"}));
    let ask = |name: &str, kind| {
        let answer = ask(agent.ip, name, kind, None, false);
        let soa = answer.authorities.iter().any(|record| matches!(record.data, RData::SOA(_)));
        (answer.metadata.response_code, answer.answers.len(), soa)
    };
    wait_for("the service is synced", || (ask("web.service.consul.", A).1 == 1).then_some(()));
    assert_eq!(ask("web.service.consul.", RecordType::AAAA), (ResponseCode::NoError, 0, true));
    assert_eq!(ask("golden.node.consul.", RecordType::AAAA).0, ResponseCode::NoError);
    assert_eq!(ask("none.service.consul.", A), (ResponseCode::NXDomain, 0, true));
}

#[test]
fn each_srv_target_leads_to_its_own_instance() {
    let agent = dev(&json!({}));
    for (id, address) in [("a", "10.1.1.1"), ("b", "10.1.1.2")] {
        let body = json!({"Name": "web", "ID": id, "Address": address, "Port": 80});
        put(&agent, "/v1/agent/service/register", &body);
    }
    let answer = wait_for("both are synced", || {
        let answer = ask(agent.ip, "web.service.consul.", RecordType::SRV, None, false);
        (answer.answers.len() == 2).then_some(answer)
    });
    let mut found: Vec<String> = answer
        .answers
        .iter()
        .map(|record| {
            let RData::SRV(srv) = &record.data else { panic!("{record}") };
            let address = ask(agent.ip, &srv.target.to_string(), A, None, false);
            let [record] = &address.answers[..] else { panic!("{address}") };
            record.data.to_string()
        })
        .collect();
    found.sort();
    assert_eq!(found, ["10.1.1.1", "10.1.1.2"]);
}

#[test]
fn garbage_gets_one_clear_answer_or_none() {
    let agent = dev(&json!({}));
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket");
    let whole = {
        let mut message = Message::query();
        let name = Name::from_str("golden.node.consul.").expect("a name");
        message.add_query(Query::query(name, A));
        message.to_vec().expect("a message")
    };
    // Truncate the query at every length, and corrupt every byte.
    for length in 0..whole.len() {
        socket.send_to(&whole[..length], (agent.ip, 8600)).expect("it is sent");
        for with in [0, 0x3f, 0xc0, 0xff] {
            let mut bent = whole.clone();
            bent[length] = with;
            socket.send_to(&bent, (agent.ip, 8600)).expect("it is sent");
        }
    }
    // A compression pointer loop, and a name that is too long.
    let loops = [&whole[..12], &[0xc0, 12, 0, 1, 0, 1]].concat();
    let long = [&whole[..12], &[63; 4_000]].concat();
    for message in [loops, long] {
        let refused = Message::from_vec(&exchange(agent.ip, &message, false)).expect("a response");
        assert_eq!(refused.metadata.response_code, ResponseCode::FormErr);
    }
    let answer = ask(agent.ip, "golden.node.consul.", A, None, false);
    assert_eq!(answer.answers.len(), 1, "it goes on");
}

#[test]
fn without_allow_stale_only_a_leader_answers() {
    let config = json!({
        "server": true, "bootstrap_expect": 2, "performance": {"raft_multiplier": 1, "rpc_hold_timeout": "1s"},
    });
    let mut servers = [Agent::new(&config, false), Agent::new(&config, false)];
    servers[1].config["node_name"] = json!("second");
    servers[1].config["node_id"] = json!("00000000-0000-4000-8000-0000000000bb");
    servers[1].config["retry_join"] = json!([servers[0].ip]);
    servers[1].config["retry_interval"] = json!("1s");
    for server in &mut servers {
        server.config["dns_config"] = json!({"allow_stale": false});
        server.start();
    }
    let code = |server: &Agent| ask(server.ip, "golden.node.consul.", A, None, false).response_code;
    let becomes =
        |server: &Agent, wanted| wait_for("the code", || (code(server) == wanted).then_some(()));
    servers.iter_mut().for_each(|server| becomes(server.ready(), ResponseCode::NoError));
    let [mut left, gone] = servers;
    drop(gone);
    becomes(&left, ResponseCode::ServFail);
    for (stale, wanted) in [("87600h", ResponseCode::NoError), ("1ms", ResponseCode::ServFail)] {
        left.config["dns_config"] = json!({"max_stale": stale});
        left.save();
        put(&left, "/v1/agent/reload", &Value::Null);
        becomes(&left, wanted);
    }
}
