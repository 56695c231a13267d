//! Recursors that work, fail and stay silent.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::thread;

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, Record, RecordType};
use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::{A, ask, data, question, server_and_client};
use crate::standalone::{dev, put};
use crate::support::agent::Agent;

/// A recursor that never answers. It exists as long as the returned socket.
fn silent() -> (UdpSocket, SocketAddr) {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket");
    let addr = socket.local_addr().expect("an address");
    (socket, addr)
}

/// A recursor that answers with this code; with NOERROR every name is at 10.1.1.1.
fn recursor(code: ResponseCode) -> SocketAddr {
    let (socket, addr) = silent();
    thread::spawn(move || {
        let mut buffer = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut buffer) {
            let mut answer = Message::from_vec(&buffer[..length]).unwrap().into_response();
            answer.metadata.response_code = code;
            if code == ResponseCode::NoError {
                let address = RData::A(Ipv4Addr::new(10, 1, 1, 1).into());
                answer.add_answer(Record::from_rdata(
                    answer.queries[0].name().clone(),
                    60,
                    address,
                ));
            }
            socket.send_to(&answer.to_vec().unwrap(), from).unwrap();
        }
    });
    addr
}

fn register(agent: &Agent, service: &str, address: &str) {
    let body = json!({"Node": service, "Address": address, "Service": {"Service": service}});
    put(agent, "/v1/catalog/register", &body);
}

#[test]
fn clients_and_servers_ask_the_next_recursor_and_follow_host_names() {
    let codes = [ResponseCode::ServFail, ResponseCode::Refused, ResponseCode::NoError];
    let config =
        json!({"recursors": codes.map(recursor), "dns_config": {"recursor_timeout": "15s"}});
    let (server, client) = server_and_client(&config);
    register(&server, "db", "db.test");
    register(&server, "own", "own.service.consul");
    for agent in [&client, &server] {
        let ask = |name, kind| ask(agent.ip, name, kind, None, false);
        assert_eq!(ask("own.service.consul.", A).response_code, ResponseCode::ServFail);
        assert_eq!(data(&ask("www.test.", A)), ["10.1.1.1"]);
        assert_eq!(data(&ask("db.service.consul.", A)), ["db.test.", "10.1.1.1"]);
        assert_eq!(ask("db.service.consul.", RecordType::SRV).additionals.len(), 1);
    }
}

#[test]
fn a_dead_recursor_neither_floods_the_log_nor_holds_up_the_zone() {
    let (_recursor, addr) = silent();
    let config = json!({"recursors": [addr], "dns_config": {"recursor_timeout": "10m"}});
    let (server, client) = server_and_client(&config);
    register(&server, "db", "db.test");
    let flood = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket");
    // More queries than the agent has recursor sockets, in batches that fit its receive buffer.
    for id in 0..1_500 {
        flood
            .send_to(&question(id, &format!("n{id}.test.")), (client.ip, 8600))
            .expect("it is sent");
        if id % 50 == 49 {
            assert_eq!(ask(client.ip, "golden.node.consul.", A, None, false).answers.len(), 1);
        }
    }
    let lines = || client.log().matches(&format!("DNS: {addr}")).count();
    wait_for("the log names the recursor", || (lines() > 0).then_some(()));
    assert_eq!(data(&ask(client.ip, "db.service.consul.", A, None, false)), ["db.test."]);
    assert_eq!(ask(client.ip, "www.test.", A, None, false).response_code, ResponseCode::ServFail);
    assert!(lines() <= 2, "{}", client.log());
}

#[test]
fn an_agent_that_is_its_own_recursor_fails_once_and_a_reload_fixes_it() {
    let mut agent = dev(&json!({"dns_config": {"recursor_timeout": "200ms"}}));
    let code = |agent: &Agent| ask(agent.ip, "www.test.", A, None, false).response_code;
    assert_eq!(code(&agent), ResponseCode::Refused);
    let own = SocketAddr::from((agent.ip, 8600));
    for (addr, wanted) in
        [(own, ResponseCode::ServFail), (recursor(ResponseCode::NoError), ResponseCode::NoError)]
    {
        agent.config["recursors"] = json!([addr]);
        agent.save();
        put(&agent, "/v1/agent/reload", &serde_json::Value::Null);
        wait_for("the new recursor is asked", || (code(&agent) == wanted).then_some(()));
    }
    assert!(!agent.log().contains("too many"), "{}", agent.log());
}
