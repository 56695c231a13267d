//! A single server in memory, with ACLs that deny by default.

use std::net::Ipv4Addr;
use std::time::Duration;

use uuid::Uuid;
use uwasa_consul_core::acl::{Authorizer, DefaultPolicy, Secret};
use uwasa_consul_core::agent::{Agent, Input, Output, Settings};
use uwasa_consul_core::entry::Peer;
use uwasa_consul_core::http::{self, Parsed, Request, RequestContext, TokenKind};
use uwasa_consul_core::local::Local;
use uwasa_consul_core::rpc::{Message, RpcRequest, RpcResponse};
use uwasa_consul_core::server;
use uwasa_consul_core::store::Snapshot;
use uwasa_core::time::Instant;

use crate::input;

/// The management token, which is also the value of the key `secret`.
const ROOT: &str = "11111111-1111-4111-8111-111111111111";
const ROOT_IN_BASE64: &str = "MTExMTExMTEtMTExMS00MTExLTgxMTEtMTExMTExMTExMTEx";
pub const NOW: Instant = Instant::ZERO;

pub fn context() -> RequestContext {
    RequestContext {
        datacenter: "dc1".into(),
        node: "a".into(),
        pretty: false,
        value_bytes_max: 1 << 19,
        txn_bytes_max: 1 << 19,
        session_ttl_min: 0,
        remote_scripts: true,
        output_max: 4_096,
    }
}

fn contains(bytes: &[u8], text: &str) -> bool {
    String::from_utf8_lossy(bytes).contains(text)
}

pub struct Server {
    pub agent: Agent,
    /// The token of the caller.
    pub token: Secret,
    /// The state, as long as the caller has no right to change it.
    protected: Option<Snapshot>,
    ids: u128,
}

impl Server {
    pub fn start(caller_has_token: bool) -> Self {
        let node_id = Uuid::from_u128(1).to_string();
        let mut settings = Settings::new(context(), node_id.clone(), Ipv4Addr::LOCALHOST.into());
        let peer = Peer { node_id, name: "a".into(), votes: true };
        settings.server = Some(server::Settings::new(peer, 1, Duration::from_secs(1)));
        settings.body_max = 3 << 20;
        let acl = &mut settings.acl;
        (acl.is_enabled, acl.default_policy) = (true, DefaultPolicy::Deny);
        (acl.initial_management, acl.tokens) =
            (ROOT.into(), [(TokenKind::Agent, ROOT.into())].into());
        let mut agent = Agent::open(settings, Local::new("a", [0; 32], 0), None, [0; 32], NOW)
            .expect("it has no files");
        agent.start(NOW);
        let mut server = Self { agent, token: ROOT.into(), protected: None, ids: 100 };
        server.responses();
        let write = format!("PUT /v1/kv/secret {ROOT}");
        if let Parsed::Servers(write) =
            server.parse(&input::request(write.as_bytes()).expect("it is valid"))
        {
            server.agent.submit(RpcRequest::with_token(RpcRequest::Api(write), &server.token), NOW);
        }
        server.responses();
        assert_eq!(server.agent.view().store.keys().len(), 1, "the server works");
        if !caller_has_token {
            (server.token, server.protected) = (Secret::default(), Some(server.rows()));
        }
        server
    }

    fn rows(&self) -> Snapshot {
        let mut rows = Snapshot::of(&self.agent.view().store);
        // A write that is refused during apply has a log entry.
        (rows.index, rows.at) = (0, 0);
        rows
    }

    pub fn parse(&mut self, request: &Request<'_>) -> Parsed {
        http::parse_with_acls(request, &context(), Some(Ipv4Addr::LOCALHOST.into()), &mut || {
            self.ids += 1;
            Uuid::from_u128(self.ids)
        })
    }

    pub fn authorizer(&self, token: &Secret) -> Option<Authorizer> {
        self.agent.gate().resolve(&self.agent.view().store, token, Duration::default)
    }

    /// The fuzzer learns constants from comparisons, and so may send the token by itself.
    pub fn note_sent(&mut self, bytes: &[u8]) {
        self.protected.take_if(|_| contains(bytes, ROOT) || contains(bytes, ROOT_IN_BASE64));
    }

    /// Runs what is due, and checks that a caller without a token has neither learned a secret nor changed a row.
    pub fn responses(&mut self) -> Vec<RpcResponse> {
        self.agent.handle(Input::Timeout, NOW);
        let mut responses = Vec::new();
        while let Some(output) = self.agent.next_output() {
            match output {
                Output::Done(_, Ok(response)) | Output::Reply(_, _, response) => {
                    responses.push(response.render())
                }
                Output::Send(_, Message::Reply(_, response)) => responses.push(response),
                _ => {}
            }
        }
        let mut sent = Vec::new();
        responses.iter().for_each(|response| Message::Reply(0, response.clone()).encode(&mut sent));
        if let Some(before) = &self.protected {
            assert!(!contains(&sent, ROOT) && !contains(&sent, ROOT_IN_BASE64), "{responses:?}");
            assert_eq!(*before, self.rows());
        }
        responses
    }
}
