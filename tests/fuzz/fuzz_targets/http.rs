//! HTTP requests, parsed and executed as by a server with ACLs on.
#![no_main]

use libfuzzer_sys::fuzz_target;
use uwasa_consul_core::http::{self, Parsed};
use uwasa_consul_core::local::Caller;
use uwasa_consul_core::rpc::{RpcRequest, RpcResponse};
use uwasa_fuzz::input::{Choices, request};
use uwasa_fuzz::server::{NOW, Server};

fn ask(server: &mut Server, sample: &[u8]) -> Option<()> {
    server.note_sent(sample);
    let raw = request(sample)?;
    let token = http::tokens(raw.target, |_| None).next().unwrap_or_else(|| server.token.clone());
    match server.parse(&raw) {
        Parsed::Servers(request) => {
            server
                .agent
                .submit(RpcRequest::with_token(RpcRequest::Api(request.clone()), &token), NOW);
            let _ = http::respond(
                &request,
                server.responses().pop().and_then(RpcResponse::into_reply)?,
            );
        }
        Parsed::Local(call) => {
            let caller = Caller::new(server.authorizer(&token)?, token);
            server.agent.with_local(NOW, |local| local.as_caller(caller, |local| call(local, NOW)));
            server.responses();
        }
        Parsed::Agent { request, .. } => {
            request.need("a").check(&server.authorizer(&token)?).ok()?
        }
        _ => {}
    }
    Some(())
}

fuzz_target!(|bytes: &[u8]| {
    let mut choices = Choices(bytes);
    let mut server = Server::start(choices.byte() < 128);
    while !choices.0.is_empty() {
        let mut sample = choices.sample();
        choices.edit(&mut sample);
        ask(&mut server, &sample);
    }
});
