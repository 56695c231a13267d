//! One client against scripted servers, which answer only probes.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::*;
use crate::agent::net::context;
use crate::agent::{Agent, Input, Settings};
use crate::api::Body;
use crate::http::{self, Parsed};
use crate::local::Local;
use crate::rpc::{Hello, LEVEL, Message, RpcRequest, RpcResponse};

struct Client {
    agent: Agent,
    members: Vec<Arc<Member>>,
    /// The server of each open link.
    links: BTreeMap<LinkId, u16>,
    down: Option<u16>,
    dials: usize,
    calls: Vec<(LinkId, u64)>,
    results: Vec<bool>,
}

impl Client {
    /// Members 0 to 2 are the servers.
    fn new(n: u8, clients: u8) -> Self {
        let address = [192, 0, 2, 1].into();
        let member = |n: u8| {
            Arc::new(Member::new(
                &format!("n{n}"),
                address,
                MemberStatus::Alive,
                &n.to_string(),
                (n < 3).then_some(n.into()),
            ))
        };
        let members: Vec<_> = (0..3 + clients).map(member).collect();
        let (settings, local) =
            (Settings::new(context(n), n.to_string(), address), Local::new("n", [n; 32], 0));
        let mut agent = Agent::open(settings, local, None, [n; 32], Instant::ZERO).unwrap();
        agent.handle(Input::Members(members.clone()), Instant::ZERO);
        let mut client = Self {
            agent,
            members,
            links: BTreeMap::new(),
            down: None,
            dials: 0,
            calls: Vec::new(),
            results: Vec::new(),
        };
        client.pass(1);
        client
    }

    fn input(&mut self, input: Input) {
        self.agent.handle(input, self.agent.now());
    }

    fn pass(&mut self, seconds: u64) {
        let until = self.agent.now().plus_nanos(seconds * SECOND);
        loop {
            match self.agent.next_output() {
                Some(Output::Dial(link, to)) if self.down == Some(to.port()) => {
                    self.input(Input::Closed(link))
                }
                Some(Output::Dial(link, to)) => {
                    self.dials += 1;
                    self.links.insert(link, to.port());
                    let peer =
                        Hello { id: u64::from(to.port()) + 1, level: LEVEL, ..Hello::default() };
                    self.input(Input::Connected { link, sent: self.agent.hello().clone(), peer });
                }
                Some(Output::Close(link)) => _ = self.links.remove(&link),
                Some(Output::ReadMembers) => self.input(Input::Members(self.members.clone())),
                Some(Output::Send(link, Message::Call(number, request, _))) => {
                    if matches!(*request, RpcRequest::Api(_)) {
                        self.calls.push((link, number))
                    } else {
                        self.reply((link, number))
                    }
                }
                Some(Output::Done(_, result)) => self.results.push(result.is_ok()),
                Some(_) => {}
                None if self.agent.now() == until => return,
                None => {
                    let due = self.agent.deadline().unwrap_or(until);
                    self.agent.handle(Input::Timeout, due.clamp(self.agent.now(), until));
                }
            }
        }
    }

    fn reply(&mut self, (link, number): (LinkId, u64)) {
        self.input(Input::Message(
            link,
            Message::Reply(number, RpcResponse::Api(Body::Empty.into())),
        ));
    }

    fn restart(&mut self, server: u16, seconds: u64) {
        self.down = Some(server);
        for (link, _) in self.links.clone().into_iter().filter(|(_, to)| *to == server) {
            self.links.remove(&link);
            self.input(Input::Closed(link));
        }
        self.pass(seconds);
        self.down = None;
        self.pass(2);
    }

    fn server(&self) -> u16 {
        assert_eq!(self.links.len(), 1);
        *self.links.values().next().unwrap()
    }
}

#[test]
fn clients_spread_evenly_after_a_rolling_restart_and_never_move_otherwise() {
    for downtime in [2, 45] {
        let mut spread = [0; 3];
        for n in 3..15 {
            let mut client = Client::new(n, 12);
            client.pass(600);
            assert_eq!(client.dials, 1);
            (0..3).for_each(|server| client.restart(server, downtime));
            client.pass(30);
            spread[usize::from(client.server())] += 1;
            let dials = client.dials;
            client.pass(600);
            assert_eq!(client.dials, dials);
        }
        assert_eq!(spread, [4; 3]);
    }
}

#[test]
fn in_a_large_cluster_clients_return_to_a_server_whose_restart_gossip_has_missed() {
    for n in 3..9 {
        let mut client = Client::new(n, 200);
        let home = client.server();
        client.restart(home, 2);
        client.pass(30);
        assert_eq!(client.server(), home);
    }
}

#[test]
fn a_write_drains_and_a_blocking_query_moves() {
    let mut client = Client::new(3, 1);
    client.restart(0, 2);
    client.agent.connections().on_new_server();
    for (method, target) in [("PUT", "/v1/kv/a"), ("GET", "/v1/kv/a?index=9")] {
        let request = http::Request { method, target, body: "".into() };
        let Parsed::Servers(request) = http::parse(&request, &context(3), None, &mut Uuid::nil)
        else {
            panic!()
        };
        client.agent.submit(RpcRequest::Api(request), client.agent.now());
    }
    client.pass(40);
    let [write, _, moved] = client.calls[..] else { panic!("{:?}", client.calls) };
    assert_eq!((client.links.len(), client.links[&moved.0]), (2, 0));
    client.reply(write);
    client.pass(2);
    assert_eq!(client.server(), 0);
    client.reply(moved);
    client.pass(1);
    assert_eq!(client.results, [true; 2]);
}
