//! The greeting and the frames of port 8300, from a client agent or another datacenter to a server with ACLs on. The target
//! `catalog` has the Raft messages between servers.
#![no_main]

use libfuzzer_sys::fuzz_target;
use uuid::Uuid;
use uwasa_consul_core::agent::{Input, LinkId};
use uwasa_consul_core::entry::{self, Change};
use uwasa_consul_core::http::Parsed;
use uwasa_consul_core::replica::bootstrap::BootstrapMessage;
use uwasa_consul_core::rpc::{
    BackupCall, Credential, Hello, Invalidation, Message, ResolveCall, RpcRequest, RpcResponse,
    Screened,
};
use uwasa_consul_core::store::restore::Step;
use uwasa_consul_core::store::{Snapshot, Store};
use uwasa_fuzz::input::{Choices, request};
use uwasa_fuzz::server::{NOW, Server};

fn call(server: &mut Server, choices: &mut Choices<'_>) -> Option<RpcRequest> {
    let restore = |step| RpcRequest::Backup(BackupCall::Restore(step, 1));
    let empty = || Snapshot::of(&Store::default()).encode().into();
    Some(match choices.byte() % 24 {
        0 => RpcRequest::Apply(server.agent.own_registration(true)),
        1 => RpcRequest::Sync(server.agent.own_registration(true), Box::default()),
        2 => RpcRequest::Apply(Change::Restore(empty())),
        3 => RpcRequest::Nodes(vec!["a".into()]),
        4 => RpcRequest::Datacenters,
        5 => RpcRequest::Resolve(ResolveCall::for_agent()),
        6 => RpcRequest::backup("dc1", BackupCall::Open { stale: true }),
        7 => restore(Step::Begin(Uuid::nil())),
        8 => restore(Step::Chunk(Uuid::nil(), 0, empty())),
        9 => restore(Step::Commit(Uuid::nil(), 1)),
        _ => {
            let Parsed::Servers(typed) = server.parse(&request(&choices.sample())?) else {
                return None;
            };
            RpcRequest::Api(typed)
        }
    })
}

fn message(server: &mut Server, choices: &mut Choices<'_>) -> Option<Message> {
    Some(match choices.byte() % 32 {
        0 => Message::Raft(vec![0; 32].into()),
        1 => Message::Bootstrap(BootstrapMessage::Yes(1)),
        2 => Message::Hello(server.agent.hello().clone()),
        3 => Message::Reply(0, RpcResponse::Done(Ok(()))),
        4 => Message::Cancel(0),
        5 => Message::Leaderless(true),
        6 => Message::Ping(1),
        7 => Message::Pong(1),
        8 => Message::Invalidate(Invalidation::default()),
        9 | 10 => Message::Call(0, Credential::Server.wrap(call(server, choices)?.into()), true),
        kind => Message::Call(
            0,
            RpcRequest::with_token(call(server, choices)?, &server.token),
            kind < 16,
        ),
    })
}

fn send(server: &mut Server, link: LinkId, choices: &mut Choices<'_>) -> Option<()> {
    let mut frame = Vec::new();
    message(server, choices)?.encode(&mut frame);
    let mut frame = frame.split_off(Message::HEADER_BYTES - 1);
    choices.edit(&mut frame);
    server.note_sent(&frame);
    let (&kind, payload) = frame.split_first()?;
    // Frames from a server are decoded without screening.
    let decoded = Message::decode(kind, payload.to_vec().into());
    match server.agent.screen(link)?.judge(kind, payload) {
        Screened::Decode => {}
        Screened::Authorize(_, call) => call.authorize(&server.authorizer(&call.token)?).ok()?,
        Screened::Skip | Screened::Refuse(..) => return None,
    }
    server.agent.handle(Input::Message(link, decoded.ok()??), NOW);
    server.responses();
    Some(())
}

fuzz_target!(|bytes: &[u8]| {
    let mut choices = Choices(bytes);
    let mut server = Server::start(choices.byte() < 128);
    let (own, mut greeting) = (server.agent.hello().clone(), Vec::new());
    entry::encode(&own, &mut greeting);
    choices.edit(&mut greeting);
    let mut peer: Hello = entry::decode(&greeting).unwrap_or_else(|_| own.clone());
    // A server is trusted: only TLS tells it from an impostor.
    peer.id = 0;
    let link = server.agent.accept(&own, peer, NOW);
    while !choices.0.is_empty() {
        send(&mut server, link, &mut choices);
    }
    server.agent.handle(Input::Closed(link), NOW);
});
