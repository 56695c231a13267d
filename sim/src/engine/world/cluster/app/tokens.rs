//! Clients that create ACL tokens, use their own and those of others, and revoke them.

use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Value, json};
use uwasa_catalog::acl::Denied;
use uwasa_catalog::rpc::{Credential, ResolveCall, RpcRequest};

use super::{Io, Outcome, Program, Slot, Timer};
use crate::engine::fact::{CallResult, ServerFact, TokenUse};
use crate::scenario::Nanos;

/// Most uses go to the latest tokens, around whose revocation the races are.
const RECENT: usize = 6;

#[derive(Clone, Copy)]
enum Step {
    Create,
    Revoke(usize),
    Write(usize),
    Read(usize, bool),
    /// What an agent does before it serves one of its own endpoints.
    Resolve(usize),
}

pub(super) struct TokenClient {
    /// Its position in the plan's `tokens`.
    group: usize,
    /// Its token that is not revoked yet, by its position in the ledger.
    own: Option<usize>,
    asked: Option<(Step, Nanos)>,
}

impl TokenClient {
    pub(super) const fn new(group: usize) -> Self {
        Self { group, own: None, asked: None }
    }

    fn choose(&self, io: &mut Io<'_>) -> Step {
        let Some(own) = self.own else { return Step::Create };
        let count = io.ledger.tokens.len();
        let among = if io.rng.below(4) == 0 { count } else { count.min(RECENT) };
        let token = count - 1 - io.rng.index(among);
        match io.rng.below(10) {
            0 => Step::Revoke(own),
            1..=4 => Step::Write(token),
            mode @ 5..=7 => Step::Read(token, mode > 5),
            _ => Step::Resolve(token),
        }
    }

    /// Tokens are created and revoked with the agent's default token.
    fn request(&self, step: Step, io: &mut Io<'_>) -> Result<RpcRequest, CallResult> {
        let key = format!("/v1/kv/.tokens/{}", io.plan.tokens[self.group].name);
        let (token, request) = match step {
            Step::Create => {
                let body = json!({"Policies": [{"Name": "global-management"}]});
                return io.parse("PUT", "/v1/acl/token", body.to_string().into());
            }
            Step::Revoke(token) => {
                let target = format!("/v1/acl/token/{}", io.ledger.tokens[token].0);
                let method = if token % 2 == 0 { "DELETE" } else { "PUT" };
                return io.parse(method, &target, Bytes::from_static(b"{}"));
            }
            Step::Write(token) => {
                (token, io.parse("PUT", &key, Bytes::copy_from_slice(&io.now.to_le_bytes()))?)
            }
            Step::Read(token, is_stale) => {
                let mode = if is_stale { "stale" } else { "consistent" };
                (token, io.parse("GET", &format!("{key}?raw&{mode}"), Bytes::new())?)
            }
            Step::Resolve(token) => (token, RpcRequest::Resolve(ResolveCall::for_agent())),
        };
        Ok(RpcRequest::As(Credential::Token(io.ledger.tokens[token].1.clone()), Arc::new(request)))
    }

    /// The token of a step and what it has done, if the outcome tells.
    fn learn(
        &mut self,
        step: Step,
        outcome: Outcome,
        io: &mut Io<'_>,
    ) -> Option<(usize, TokenUse)> {
        let body = match (outcome, step) {
            (Ok(answer), _) => answer.body,
            (
                Err(CallResult::Error(text)),
                Step::Write(token) | Step::Read(token, _) | Step::Resolve(token),
            ) => {
                return Denied::recognize(&text).map(|_| (token, TokenUse::Denied));
            }
            (Err(CallResult::Error(text)), Step::Revoke(_))
                if text.contains("not found") || text.contains("Cannot find") =>
            {
                // A restore has removed it.
                self.own = None;
                return None;
            }
            (Err(_), _) => return None,
        };
        Some(match step {
            Step::Create => {
                let created: Value = serde_json::from_slice(&body?).ok()?;
                let token = (
                    created["AccessorID"].as_str()?.to_owned(),
                    created["SecretID"].as_str()?.into(),
                );
                self.own = Some(io.ledger.tokens.len());
                io.ledger.tokens.push(token);
                return None;
            }
            Step::Revoke(token) => {
                self.own = None;
                (token, TokenUse::Revoked)
            }
            Step::Write(token) => (token, TokenUse::Wrote),
            Step::Read(token, is_stale) => {
                let written =
                    body.and_then(|it| it.first_chunk().copied()).map_or(0, Nanos::from_le_bytes);
                (token, TokenUse::Read { is_stale, written })
            }
            Step::Resolve(token) => (token, TokenUse::Admitted),
        })
    }
}

impl Program for TokenClient {
    fn wake(&mut self, _: Timer, io: &mut Io<'_>) {
        let group = &io.plan.tokens[self.group];
        if io.now < group.until {
            let step = self.choose(io);
            self.asked = Some((step, io.now));
            let request = self.request(step, io);
            io.send(Slot::Main, request, group.timeout);
        }
    }

    fn observe(&mut self, _: Slot, outcome: Outcome, io: &mut Io<'_>) {
        if let Some((step, began)) = self.asked.take()
            && let Some((token, used)) = self.learn(step, outcome, io)
        {
            io.emit(ServerFact::Token {
                token: u32::try_from(token).unwrap_or(u32::MAX),
                began,
                used,
            });
        }
        io.pause(io.plan.tokens[self.group].every);
    }

    fn interrupt(&mut self, _: bool, _: &mut Io<'_>) {
        self.asked = None;
    }
}
