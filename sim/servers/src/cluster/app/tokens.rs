//! Clients that create, change and delete policies, roles and tokens, and try their own and others' tokens on the API.

mod endpoints;
mod grants;
mod logins;
mod owner;
mod probe;

use std::sync::Arc;

use serde_json::Value;
use uwasa_consul_core::agent::{ClusterError, Response};
use uwasa_consul_core::http;
use uwasa_consul_core::rpc::{Credential, ResolveCall, RpcRequest};
use uwasa_sim_engine::fact::acl::{ANONYMOUS, AclEvent, Judge, Kind, Use, Verdict};
use uwasa_sim_engine::fact::{ServerFact, TokenUse};
use uwasa_sim_scenario::{Nanos, TokenClients};

use super::super::SECOND;
use super::super::acl::Token;
use super::{Io, Outcome, Program, Slot, Timer};
use endpoints::{Class, Endpoint, OF_PRIMARY, OF_SERVERS, OF_VIEWS, PLAIN, WAKE, WATCH};
use logins::Logins;
use owner::{Change, Owner};
use probe::{Handlers, Probe};

/// Most uses go to the latest tokens, around whose changes the races are.
const RECENT: usize = 6;
/// A token is used often for so long around its expiry.
const NEAR_EXPIRY: Nanos = 3 * SECOND;
/// Clients with shorter pauses than this write with a token for so long after its deletion began.
const RACE: Nanos = SECOND / 100;
const WAIT: Nanos = 3 * SECOND;
const MODES: [(&str, Judge); 3] =
    [("&consistent", Judge::Quorum), ("", Judge::Lease), ("&stale", Judge::Replica)];
/// The time is set when the response arrives.
const BY_AGENT: Judge = Judge::Agent { heard: 0 };
const LISTS: [(Kind, &str); 3] = [
    (Kind::Policy, "GET acl/policies"),
    (Kind::Role, "GET acl/roles"),
    (Kind::Token, "GET acl/tokens"),
];

enum Step {
    Change(Change),
    /// Writes the watched key after a change, so that blocking queries from before it answer.
    Wake,
    List(Kind),
    /// The use lacks its verdict.
    Probe(Probe, Use),
    /// What an agent does before it serves one of its own endpoints.
    Resolve(Use),
    Login(logins::Step),
}

pub(super) struct TokenClient {
    /// Its position in the plan's `tokens`.
    group: usize,
    /// That of its keys.
    prefix: String,
    owner: Owner,
    logins: Logins,
    handlers: Option<Handlers>,
    /// The step in each slot, and when it began. The second slot has the blocking query.
    asked: [Option<(Step, Nanos)>; 2],
    /// That of the watched key.
    index: u64,
    must_wake: bool,
    /// Its last request to the servers has failed, so the down policy may be in force.
    is_cut_off: bool,
    /// The numbers of the tokens that its agent has accepted, and may have cached.
    accepted: Vec<u32>,
}

impl TokenClient {
    pub(super) fn new(group: usize, clients: &TokenClients) -> Self {
        let (prefix, owner) = (format!(".tokens/{}/", clients.name), Owner::default());
        Self {
            group,
            prefix,
            owner,
            logins: Logins::default(),
            handlers: None,
            asked: [None, None],
            index: 0,
            must_wake: false,
            is_cut_off: false,
            accepted: Vec::new(),
        }
    }

    /// The token whose deletion this client races now.
    fn raced(&self, io: &Io<'_>) -> Option<Token> {
        let (tokens, is_fast) = (&io.ledger.tokens, io.plan.tokens[self.group].every < RACE);
        let (number, _) = tokens.deleting.filter(|(_, at)| is_fast && io.now < at + RACE)?;
        tokens.created.iter().rfind(|it| it.number == number).cloned()
    }

    fn token(&self, io: &mut Io<'_>) -> Token {
        if let Some(token) = self.raced(io) {
            return token;
        }
        let all = &io.ledger.tokens.created;
        let is_own =
            |it: &&Token| self.owner.all(Kind::Token).any(|(number, _)| number == it.number);
        let is_ending =
            |it: &&Token| it.expires.is_some_and(|at| at.abs_diff(io.now) < NEAR_EXPIRY);
        let wanted = match io.rng.below(25) {
            0 => return Token::unknown(),
            draw if draw < 3 || all.is_empty() => return Token::anonymous(),
            3..=21 if self.is_cut_off && !self.accepted.is_empty() => {
                let number = self.accepted[io.rng.index(self.accepted.len())];
                all.iter().find(|it| it.number == number)
            }
            3..=7 => all.get(io.rng.index(all.len())),
            8..=14 => all.iter().rev().filter(is_own).nth(io.rng.index(2)),
            15..=20 => all.iter().find(is_ending),
            _ => None,
        };
        wanted.unwrap_or_else(|| &all[all.len() - 1 - io.rng.index(all.len().min(RECENT))]).clone()
    }

    /// Sends a request with the agent's default token.
    fn manage(&mut self, step: Step, request: &str, io: &mut Io<'_>) {
        let request = probe::parse(
            request,
            if matches!(step, Step::List(_)) { "&consistent" } else { "" },
            io,
        );
        self.asked[Slot::Main as usize] = Some((step, io.now));
        io.send(Slot::Main, request, io.plan.tokens[self.group].timeout);
    }

    fn resolve(&mut self, io: &mut Io<'_>) {
        let token = self.token(io);
        let used = begin_use(&token, "its agent's own endpoints".into(), io);
        self.asked[Slot::Main as usize] = Some((Step::Resolve(used), io.now));
        let request = with_token(token, RpcRequest::Resolve(ResolveCall::for_agent()));
        io.send(Slot::Main, Ok(request), io.plan.tokens[self.group].timeout);
    }

    /// Half of the time, a client with `views` picks a read that a view answers.
    fn view_read(&self, io: &mut Io<'_>) -> Option<&'static Endpoint> {
        let has_rows = self.owner.all(Kind::Rows).next().is_some();
        (has_rows && io.plan.views.token_groups.contains(&self.group)).then_some(())?;
        OF_VIEWS.get(io.rng.index(2 * OF_VIEWS.len()))
    }

    fn asks_cache(&self, endpoint: &Endpoint, io: &mut Io<'_>) -> bool {
        io.plan.views.token_groups.contains(&self.group)
            && ["GET catalog/", "GET health/"].iter().any(|it| endpoint.request.starts_with(it))
            && (self.is_cut_off || io.rng.below(2) == 0)
    }

    fn probe(
        &mut self,
        slot: Slot,
        endpoint: &'static Endpoint,
        datacenter: usize,
        io: &mut Io<'_>,
    ) {
        let target = endpoint.aims_at.and_then(|kind| self.owner.all(kind).next());
        // A query finds its instances among the rows.
        let rows = self.owner.all(Kind::Rows).next().map(|(number, _)| number);
        if endpoint.aims_at.is_some() && (target.is_none() || rows.is_none()) {
            return self.resolve(io);
        }
        let token = self.token(io);
        let probe = Probe::new(
            endpoint,
            &self.prefix,
            target.map_or("", |it| it.1),
            token.number == ANONYMOUS,
            io,
        );
        let (mode, judge) = match endpoint.class {
            Class::Write => ("", Judge::Quorum),
            Class::Read if self.asks_cache(endpoint, io) => ("&cached", BY_AGENT),
            Class::Direct if io.plan.views.caches_dns && endpoint.request.starts_with("DNS") => {
                ("", BY_AGENT)
            }
            Class::Read => MODES[io.rng.index(MODES.len())],
            Class::Direct => ("", Judge::Replica),
        };
        let (mut more, mut timeout) = (mode.to_owned(), io.plan.tokens[self.group].timeout);
        if slot != Slot::Main {
            more += &format!("&index={}&wait={WAIT}ns", self.index);
            timeout = timeout.saturating_add(WAIT);
        }
        if let Some(federation) = io.plan.federation.as_ref().filter(|it| it.index != datacenter) {
            more += &format!("&dc={}", federation.names[datacenter]);
        }
        let (text, target) = (probe.request(), target.map(|(number, _)| number));
        let aims_at = target.zip(rows).map(<[u32; 2]>::from);
        let used =
            Use { judge, datacenter, aims_at, ..begin_use(&token, format!("{text}{more}"), io) };
        if let Some(number) =
            target.filter(|_| text.starts_with("DELETE") || text.contains("/destroy/"))
        {
            self.owner.forget(number);
        }
        if text.contains("?flags=") && datacenter == io.plan.position() {
            io.ledger.tokens.writing.insert(io.now, token.clone());
        }
        self.asked[slot as usize] = Some((Step::Probe(probe, used), io.now));
        let request = probe::parse(&text, &more, io).map(|it| with_token(token, it));
        io.send(slot, request, timeout);
    }

    /// Now and then begins a login in the second slot, and a change of what logins need in the main one. Returns whether it has taken that.
    fn begin_logins(&mut self, io: &mut Io<'_>) -> bool {
        let (plan, group) = (io.plan, &io.plan.tokens[self.group]);
        // A secondary datacenter needs token replication for local tokens.
        if !plan.logins.contains(&self.group)
            || plan.is_secondary() && !plan.acls().replicates_tokens
        {
            return false;
        }
        let change = (io.rng.below(5) == 0).then(|| self.logins.manage(group, io)).flatten();
        let may_log_in = self.asked[Slot::Renewal as usize].is_none()
            && (change.is_some() || io.rng.below(3) == 0);
        let login = may_log_in.then(|| self.logins.log_in(group, io)).flatten();
        let has_change = change.is_some();
        let login = login.map(|(step, request)| (Slot::Renewal, (step, request, None)));
        for (slot, (step, request, token)) in
            login.into_iter().chain(change.map(|it| (Slot::Main, it)))
        {
            let mut request = probe::parse(&request, "", io);
            if let Some(token) = token {
                request = request.map(|it| with_token(token, it));
            }
            self.asked[slot as usize] = Some((Step::Login(step), io.now));
            io.send(slot, request, group.timeout);
        }
        has_change
    }

    fn begin(&mut self, io: &mut Io<'_>) {
        let (plan, own) = (io.plan, io.plan.position());
        if self.is_cut_off && io.rng.below(8) > 0 {
            return match self.view_read(io) {
                Some(endpoint) => self.probe(Slot::Main, endpoint, own, io),
                None => self.resolve(io),
            };
        }
        if self.raced(io).is_some() {
            return self.probe(Slot::Main, &PLAIN[0], own, io);
        }
        if self.begin_logins(io) {
            return;
        }
        // A blocking query would keep logins from the second slot for most of the time.
        let watches_one_in = if plan.logins.contains(&self.group) { 40 } else { 3 };
        if self.asked[Slot::Renewal as usize].is_none() && io.rng.below(watches_one_in) == 0 {
            self.probe(Slot::Renewal, self.view_read(io).unwrap_or(WATCH), own, io);
        }
        if std::mem::take(&mut self.must_wake) {
            let request = WAKE.replace("{p}", &self.prefix).replace("{now}", &io.now.to_string());
            return self.manage(Step::Wake, &request, io);
        }
        if let Some((change, request)) =
            self.owner.begin(&plan.tokens[self.group], &self.prefix, io)
        {
            return self.manage(Step::Change(change), &request, io);
        }
        let (among, datacenter) = match io.rng.below(40) {
            draw if draw == 0 || draw < 5 && plan.is_secondary() => {
                let (kind, request) = LISTS[io.rng.index(LISTS.len())];
                return self.manage(Step::List(kind), request, io);
            }
            1..=2 => (OF_PRIMARY, own),
            5..=8 => {
                (PLAIN, plan.federation.as_ref().map_or(own, |it| io.rng.index(it.names.len())))
            }
            9..=11 => (PLAIN, own),
            12..=21 => return self.resolve(io),
            _ => (self.view_read(io).map_or(OF_SERVERS, std::slice::from_ref), own),
        };
        self.probe(Slot::Main, &among[io.rng.index(among.len())], datacenter, io);
    }

    fn give_up(&mut self, slot: Slot) {
        if let Some((Step::Login(step), _)) = self.asked[slot as usize].take() {
            self.logins.give_up(&step);
        }
    }

    fn on_resolved(&mut self, used: Use, result: Result<Response, ClusterError>, io: &mut Io<'_>) {
        let verdict = match result.map(Response::authorizer) {
            Ok(caller) => caller.map(|caller| {
                let handlers = self.handlers.get_or_insert_with(|| Handlers::new(io));
                handlers.try_some(&caller, used.token == ANONYMOUS, io)
            }),
            Err(error) => probe::refusal(&probe::response(Err(error))),
        };
        self.accepted.retain(|it| *it != used.token);
        self.accepted.extend(matches!(verdict, Some(Verdict::Decided(_))).then_some(used.token));
        let judge =
            Judge::Agent { heard: io.ledger.tokens.heard.get(&io.host).copied().unwrap_or(0) };
        if let Some(verdict) = verdict {
            report(Use { judge, verdict, ..used }, Some(TokenUse::Admitted), io);
        }
    }

    fn on_response(
        &mut self,
        step: Step,
        began: Nanos,
        response: &http::Response,
        io: &mut Io<'_>,
    ) {
        match step {
            Step::Change(change) => {
                self.owner.end(&change, response, io);
                self.must_wake = response.status == 200 && change.revision > 1;
                if response.status == 200 && change.deletes {
                    summarize(change.object.number, began, TokenUse::Revoked, io);
                }
            }
            Step::List(kind) if response.status == 200 => {
                io.emit(
                    AclEvent::Listed { kind, began, found: owner::revisions(&response.body) }
                        .into(),
                );
            }
            Step::Probe(probe, mut used) => {
                used.verdict = probe::refusal(response)
                    .unwrap_or_else(|| Verdict::Decided(probe.decisions(response)));
                if let Judge::Agent { heard } = &mut used.judge {
                    *heard = io.ledger.tokens.heard.get(&io.host).copied().unwrap_or(0);
                    if let Verdict::Decided(all) = &mut used.verdict {
                        // A cached answer may be older than a row, so only the rows that it shows tell of rights.
                        all.retain(|it| it.is_granted && it.what != probe::UNMARKED);
                    }
                }
                let mut summary = used.request.starts_with("PUT kv/").then_some(TokenUse::Wrote);
                if used.request.starts_with("GET kv/") {
                    let rows: Value = serde_json::from_slice(&response.body).unwrap_or_default();
                    used.written = rows[0]["Flags"].as_u64().unwrap_or(0);
                    summary = Some(TokenUse::Read {
                        is_stale: used.judge != Judge::Quorum,
                        written: used.written,
                    });
                }
                if summary == Some(TokenUse::Wrote)
                    && io.ledger.tokens.late.remove(&(began, used.token))
                    && response.status == 200
                {
                    io.emit(AclEvent::WroteAfterDeletion { token: used.token, began }.into());
                }
                if probe.endpoint.class == Class::Write && !used.verdict.grants_anything() {
                    // It has not reached the log, so a deposed leader may have refused it.
                    used.judge = Judge::Replica;
                }
                if used.verdict != Verdict::Decided(Vec::new()) {
                    report(used, summary, io);
                }
            }
            Step::Login(step) => self.logins.end(step, response, io),
            Step::List(_) | Step::Wake | Step::Resolve(_) => {}
        }
    }
}

fn with_token(token: Token, request: RpcRequest) -> RpcRequest {
    RpcRequest::As(Credential::Token(token.secret), Arc::new(request))
}

fn begin_use(token: &Token, request: String, io: &Io<'_>) -> Use {
    let (token, began, datacenter) = (token.number, io.now, io.plan.position());
    Use {
        token,
        began,
        request,
        judge: Judge::Replica,
        datacenter,
        aims_at: None,
        written: 0,
        verdict: Verdict::Unchecked,
    }
}

/// `success`: its summary, unless it was refused.
fn report(used: Use, success: Option<TokenUse>, io: &mut Io<'_>) {
    if let Some(summary) =
        if used.verdict.grants_anything() { success } else { Some(TokenUse::Denied) }
    {
        summarize(used.token, used.began, summary, io);
    }
    io.emit(AclEvent::Used(used).into());
}

/// Emits the fact that users of the library see.
fn summarize(number: u32, began: Nanos, used: TokenUse, io: &mut Io<'_>) {
    let place = io.ledger.tokens.created.iter().rposition(|it| it.number == number);
    if let Some(token) = place.and_then(|it| u32::try_from(it).ok()) {
        io.emit(ServerFact::Token { token, began, used });
    }
}

impl Program for TokenClient {
    fn wake(&mut self, _: Timer, io: &mut Io<'_>) {
        if io.now < io.plan.tokens[self.group].until {
            self.begin(io);
        }
    }

    fn receive(&mut self, slot: Slot, result: Result<Response, ClusterError>, io: &mut Io<'_>) {
        match self.asked[slot as usize].take() {
            Some((Step::Resolve(used), _)) => self.on_resolved(used, result, io),
            Some((step, began)) => {
                let response = probe::response(result);
                // A login with a wrong JWT has that status too.
                self.is_cut_off = response.status == 500 && !matches!(step, Step::Login(_));
                if let Some(index) =
                    probe::header(&response, "X-Consul-Index").filter(|_| slot != Slot::Main)
                {
                    self.index = index.parse().unwrap_or(0);
                }
                self.on_response(step, began, &response, io);
            }
            None => {}
        }
        if slot == Slot::Main {
            io.pause(io.plan.tokens[self.group].every);
        }
    }

    /// A request has ended without a response.
    fn observe(&mut self, slot: Slot, _: Outcome, io: &mut Io<'_>) {
        self.give_up(slot);
        self.is_cut_off = true;
        if slot == Slot::Main {
            io.pause(io.plan.tokens[self.group].every);
        }
    }

    fn interrupt(&mut self, _: bool, _: &mut Io<'_>) {
        [Slot::Main, Slot::Renewal].into_iter().for_each(|slot| self.give_up(slot));
    }
}
