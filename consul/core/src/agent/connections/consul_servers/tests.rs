//! Which kind of servers a client uses, and when it gives up.
#![allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]

use std::sync::Arc;

use uwasa_core::time::Instant;

use super::*;
use crate::agent::MemberStatus::{self, Alive, Failed};
use crate::agent::{Agent, ClusterError, ConsulServer, Input, Member, Settings, net};
use crate::api::{Operation, Operator, Request};
use crate::http;
use crate::local::Local;
use crate::rpc::{Hello, LEVEL, Message, RpcRequest, RpcResponse};
use crate::store::{Snapshot, Store};

fn client() -> Agent {
    let settings = Settings::new(net::context(net::CLIENT), "id".into(), [192, 0, 2, 99].into());
    let mut agent =
        Agent::open(settings, Local::new("n1", [0; 32], 0), None, [0; 32], Instant::ZERO).unwrap();
    agent.start(Instant::ZERO);
    agent
}

/// The server port of a cluster that awaits its restore.
const BLANK: u16 = 8_400;
/// The server `s9` has no leader.
const LEADERLESS: std::net::Ipv4Addr = std::net::Ipv4Addr::new(192, 0, 2, 9);

fn see(agent: &mut Agent, n: u8, is_consul: bool, status: MemberStatus) {
    see_at(agent, n, is_consul, status, 8_300);
}

fn see_at(agent: &mut Agent, n: u8, is_consul: bool, status: MemberStatus, port: u16) {
    let tags = [("role", "consul"), ("acls", "0"), ("build", "1.8.7:abc")].into_iter().collect();
    let name = format!("s{n}");
    let member = Member::new(&name, [192, 0, 2, n].into(), status, &name, Some(port));
    let member = member.with_consul(ConsulServer::of(&tags).filter(|_| is_consul));
    agent.handle(Input::Member(Arc::new(member)), agent.now());
}

fn rows() -> Option<RpcResponse> {
    Some(RpcResponse::Nodes(Snapshot::of(&Store::default()).encode().into()))
}

fn is_stranded(agent: &mut Agent, answer: Option<RpcResponse>) -> bool {
    run(agent, 60, answer).is_none()
}

/// Servers answer fetches so, or without an answer refuse connections. Returns the number of fetches, unless the agent gives up.
fn run(agent: &mut Agent, seconds: u64, answer: Option<RpcResponse>) -> Option<usize> {
    let (end, mut fetches) = (agent.now().plus_nanos(seconds * SECOND), 0);
    while agent.now() < end {
        let input = match (agent.next_output(), &answer) {
            (Some(Output::Stranded), _) => return None,
            (Some(Output::Dial(link, _) | Output::Send(link, _)), None) => Input::Closed(link),
            (Some(Output::Dial(link, to)), _) => {
                // The port tells the cluster of one of Uwasa's servers.
                let (cluster, awaits_restore) = (Some(to.port().into()), to.port() == BLANK);
                let own =
                    Hello { id: 1, cluster, awaits_restore, level: LEVEL, ..Hello::default() };
                let peer = agent.consul_server(link).map_or(own, |it| it.1);
                agent.handle(
                    Input::Connected { link, sent: agent.hello().clone(), peer },
                    agent.now(),
                );
                Input::Message(link, Message::Leaderless(to.ip() == LEADERLESS))
            }
            (Some(Output::Send(link, Message::Call(number, request, _))), Some(answer)) => {
                let is_fetch = matches!(*request, RpcRequest::Nodes(_));
                fetches += usize::from(is_fetch && number != 0);
                Input::Message(
                    link,
                    Message::Reply(
                        number,
                        if is_fetch { answer.clone() } else { RpcResponse::Done(Ok(())) },
                    ),
                )
            }
            (Some(_), _) => continue,
            (None, _) => {
                agent.shared().now = agent.now().max(agent.deadline().unwrap());
                Input::Timeout
            }
        };
        agent.handle(input, agent.now());
    }
    Some(fetches)
}

#[test]
fn a_client_gives_up_only_on_live_servers_that_it_has_never_used() {
    let refusal = Some(RpcResponse::Done(Err("unknown method".into())));
    for (status, answer, gives_up) in [
        (Alive, None, true),
        (Alive, refusal, true),
        (Alive, Some(RpcResponse::NotLeader), false),
        (Failed, None, false),
    ] {
        let mut agent = client();
        see(&mut agent, 1, true, Alive);
        see(&mut agent, 1, true, status);
        assert_eq!(is_stranded(&mut agent, answer), gives_up);
    }
    let mut agent = client();
    see(&mut agent, 1, true, Alive);
    assert_eq!([rows(), None, None].map(|it| is_stranded(&mut agent, it)), [false; 3]);
}

#[test]
fn a_stray_server_of_the_other_kind_gets_no_client() {
    for is_consul in [true, false] {
        let mut agent = client();
        see(&mut agent, 1, is_consul, Alive);
        assert!(!is_stranded(&mut agent, rows()));
        see(&mut agent, 2, !is_consul, Alive);
        assert!(!is_stranded(&mut agent, rows()));
        let (link, addr) = agent.current_server().unwrap();
        assert_eq!(addr, ([192, 0, 2, 1], 8300).into());
        assert_eq!(
            agent.consul_server(link).map(|it| it.0.version),
            is_consul.then_some([1, 8, 7])
        );
    }
}

#[test]
fn a_client_returns_to_consul_only_on_the_servers_that_it_has_used() {
    let mut agent = client();
    for (n, is_consul, status, is_used) in [
        (1, true, Alive, true),
        (1, true, Failed, false),
        (2, false, Alive, true),
        (2, false, Failed, false),
        (1, true, Alive, false),
        (2, true, Alive, true),
    ] {
        see(&mut agent, n, is_consul, status);
        run(&mut agent, 60, rows().filter(|_| status == Alive)).unwrap();
        assert_eq!(agent.current_server().is_some(), is_used, "s{n} {status:?}");
    }
}

#[test]
fn a_client_follows_to_servers_that_have_awaited_their_restore_beside_consul() {
    for (port, follows) in [(BLANK, true), (8_300, false)] {
        let mut agent = client();
        see(&mut agent, 1, true, Alive);
        run(&mut agent, 20, rows()).unwrap();
        see_at(&mut agent, 2, false, Alive, port);
        run(&mut agent, 20, rows()).unwrap();
        assert!(agent.uses_consul() && agent.current_server().is_some());
        see(&mut agent, 1, true, Failed);
        run(&mut agent, 5, None).unwrap();
        assert_eq!(agent.uses_consul(), !follows);
    }
}

#[test]
fn a_leaderless_server_that_stops_late_in_the_trial_does_not_end_the_client() {
    let mut agent = client();
    see(&mut agent, 1, true, Alive);
    run(&mut agent, 20, Some(RpcResponse::NotLeader)).unwrap();
    assert!(run(&mut agent, 20, None).is_some());
}

#[test]
fn a_client_that_returns_to_consul_syncs_often_while_a_restore_is_likely() {
    let mut agent = client();
    let fetches = [true, false, true, true].map(|is_consul| {
        see(&mut agent, 1, is_consul, Alive);
        run(&mut agent, 600, rows()).unwrap()
    });
    assert_eq!(fetches.map(|it| it > 100), [false, false, true, false], "{fetches:?}");
}

#[test]
fn only_a_new_client_leaves_servers_without_a_leader_for_the_other_kind() {
    for has_worked in [false, true] {
        let mut agent = client();
        if has_worked {
            see(&mut agent, 1, true, Alive);
            run(&mut agent, 1, rows());
        }
        see(&mut agent, 9, true, Alive);
        see(&mut agent, 1, true, MemberStatus::Left);
        see(&mut agent, 2, false, Alive);
        // A stale read needs no leader.
        run(&mut agent, 60, rows()).unwrap();
        assert_eq!(agent.current_server().is_none(), has_worked);
        assert_eq!(agent.shared().unavailable().to_string().contains("claim-clients"), has_worked);
        assert!(has_worked || !agent.uses_consul());
    }
}

#[test]
fn a_client_returns_to_consul_from_servers_that_never_got_their_restore() {
    let mut agent = client();
    see_at(&mut agent, 2, false, Alive, BLANK);
    run(&mut agent, 30, Some(RpcResponse::Done(Err(ClusterError::AwaitsRestore.to_string()))));
    see(&mut agent, 1, true, Alive);
    assert!(agent.uses_consul());
}

#[test]
fn a_server_without_data_is_not_ready_beside_a_live_server_of_consul() {
    let mut net = net::Net::new();
    let is_ready = |net: &mut net::Net, status| {
        see(net.agent(net::PRIMARY), 9, true, status);
        let request = Request::new(Operation::Operator(Operator::Ready));
        let reply = net.submit(net::PRIMARY, "", RpcRequest::Api(request)).unwrap().render();
        http::Response::from(reply.into_reply().unwrap()).status == 200
    };
    assert_eq!([Alive, Failed].map(|it| is_ready(&mut net, it)), [false, true]);
    net.ok(net::PRIMARY, net::ROOT, "kv/k", &1.into());
    assert!(is_ready(&mut net, Alive));
}
