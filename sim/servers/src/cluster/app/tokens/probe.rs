//! One request to an endpoint, and the decisions that its response shows.

use bytes::Bytes;
use uuid::Uuid;
use uwasa_consul_core::acl::{Authorizer, Denied, Secret};
use uwasa_consul_core::agent::{ClusterError, Response};
use uwasa_consul_core::api::Reply;
use uwasa_consul_core::http::{self, Parsed};
use uwasa_consul_core::local::{Caller, Local};
use uwasa_consul_core::rpc::{RpcRequest, RpcResponse};
use uwasa_core::time::Instant;
use uwasa_sim_engine::fact::CallResult;
use uwasa_sim_engine::fact::acl::{Decision, Verdict};

use super::super::{Io, dns};
use super::endpoints::{Endpoint, LOCAL_SERVICE, NODE, OF_AGENTS, VARIABLES};

/// How many of its endpoints are tried with the rights that an agent has found for a token.
const LOCAL_REQUESTS: usize = 4;
pub(super) const UNMARKED: &str = "an answer without X-Consul-Results-Filtered-By-ACLs";

/// The texts for all values of the variables in a template.
pub(super) fn expand(template: &str) -> Vec<String> {
    let mut all = vec![template.to_owned()];
    for (name, values) in VARIABLES.iter().filter(|(name, _)| template.contains(name)) {
        all = all.iter().flat_map(|text| values.iter().map(|it| text.replace(name, it))).collect();
    }
    all
}

/// The method, the target and the body of a request.
fn parts(request: &str) -> (&str, String, Bytes) {
    let mut words = request.splitn(3, ' ');
    let [method, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
    (method, format!("/v1/{target}"), Bytes::copy_from_slice(body.as_bytes()))
}

/// A request to the servers, with more parameters, each after a `&`.
pub(super) fn parse(request: &str, more: &str, io: &mut Io<'_>) -> Result<RpcRequest, CallResult> {
    if let Some(service) = request.strip_prefix("DNS ") {
        return Ok(dns::query(&[service, "service"], io.context, io.plan));
    }
    let (method, target, body) = parts(request);
    let separator = if target.contains('?') { "" } else { "?" };
    let parsed = io.parse(method, &format!("{target}{separator}{more}"), body);
    assert!(parsed.is_ok(), "the agent rejects {request}: {parsed:?}");
    parsed
}

/// The HTTP response. That of a DNS query is a JSON list of its addresses.
pub(super) fn response(result: Result<Response, ClusterError>) -> http::Response {
    let failed = |error: ClusterError| http::Response::from(Reply::from(&error));
    match result.map(Response::render) {
        Ok(RpcResponse::Api(reply)) => reply.into(),
        Ok(RpcResponse::Dns(message)) => {
            let found = message.as_deref().and_then(dns::addresses);
            found.map_or(http::Response::empty(500), |(all, _)| http::Response::json(&all, false))
        }
        Ok(other) => failed(ClusterError::of_response(other)),
        Err(error) => failed(error),
    }
}

pub(super) fn header<'a>(response: &'a http::Response, name: &str) -> Option<&'a str> {
    response.headers.iter().find(|it| it.0 == name).map(|it| it.1.as_str())
}

/// The verdict, if a response refuses the token as such.
pub(super) fn refusal(response: &http::Response) -> Option<Verdict> {
    match Denied::recognize(
        str::from_utf8(&response.body).ok().filter(|_| response.status == 403)?,
    )? {
        Denied::UnknownToken => Some(Verdict::NotFound),
        Denied::Permission(why) if why.starts_with("the token cannot be checked") => {
            Some(Verdict::Unchecked)
        }
        Denied::Permission(_) => None,
    }
}

pub(super) struct Probe {
    pub(super) endpoint: &'static Endpoint,
    values: Vec<(&'static str, String)>,
    /// A caller without a token is not told of hidden rows.
    is_anonymous: bool,
}

impl Probe {
    pub(super) fn new(
        endpoint: &'static Endpoint,
        prefix: &str,
        id: &str,
        is_anonymous: bool,
        io: &mut Io<'_>,
    ) -> Self {
        let mut values = vec![
            ("{p}", prefix.to_owned()),
            ("{id}", id.to_owned()),
            ("{now}", io.now.to_string()),
        ];
        for (name, all) in VARIABLES.iter().filter(|(name, _)| endpoint.request.contains(name)) {
            values.push((name, all[io.rng.index(all.len())].to_owned()));
        }
        Self { endpoint, values, is_anonymous }
    }

    fn fill(&self, template: &str) -> String {
        let used = self.values.iter().filter(|(name, _)| template.contains(name));
        used.fold(template.to_owned(), |text, (name, value)| text.replace(name, value))
    }

    pub(super) fn request(&self) -> String {
        self.fill(self.endpoint.request)
    }

    /// The first is about the request itself. Empty if it has failed for another reason than ACLs.
    pub(super) fn decisions(&self, response: &http::Response) -> Vec<Decision> {
        let body = String::from_utf8_lossy(&response.body);
        let is_granted = match response.status {
            200 | 404 | 503 => true,
            403 => false,
            409 => !body.contains("Permission denied"),
            _ => return Vec::new(),
        };
        let mut all = vec![Decision {
            what: self.request(),
            needs: self.fill(self.endpoint.needs),
            is_granted,
        }];
        for (name, needs) in self.endpoint.rows.iter().filter(|_| is_granted) {
            for row in expand(&self.fill(&format!("\"{name}\"\n{needs}"))) {
                let (name, needs) = row.split_once('\n').unwrap_or_default();
                all.push(Decision {
                    what: format!("the row {name}"),
                    needs: needs.into(),
                    is_granted: body.contains(name),
                });
            }
        }
        if let Some(hidden) = all[1..].iter().find(|it| !it.is_granted)
            && self.endpoint.is_filtered
            && !self.is_anonymous
            && header(response, "X-Consul-Results-Filtered-By-ACLs").is_none()
        {
            let what = UNMARKED.into();
            all.push(Decision { what, needs: hidden.needs.clone(), is_granted: true });
        }
        all
    }
}

/// The handlers of an agent's own endpoints. They work on a local state of their own, so that the host's stays as it is.
pub(super) struct Handlers(Local);

impl Handlers {
    pub(super) fn new(io: &Io<'_>) -> Self {
        let mut local = Local::new(NODE, [0; 32], 0);
        for request in expand(LOCAL_SERVICE) {
            serve(&mut local, &request, Authorizer::open(), io);
        }
        Self(local)
    }

    pub(super) fn try_some(
        &mut self,
        caller: &Authorizer,
        is_anonymous: bool,
        io: &mut Io<'_>,
    ) -> Verdict {
        let mut all = Vec::new();
        for _ in 0..LOCAL_REQUESTS {
            let probe =
                Probe::new(&OF_AGENTS[io.rng.index(OF_AGENTS.len())], "", "", is_anonymous, io);
            // A staged edit is judged, and never applied.
            let (response, _) = self.0.stage(|local| serve(local, &probe.request(), caller, io));
            all.extend(probe.decisions(&response));
        }
        Verdict::Decided(all)
    }
}

/// An endpoint that needs the agent's process is only judged.
fn serve(local: &mut Local, request: &str, caller: &Authorizer, io: &Io<'_>) -> http::Response {
    let (method, target, body) = parts(request);
    match http::parse_with_acls(
        &http::Request { method, target: &target, body },
        io.context,
        None,
        &mut Uuid::nil,
    ) {
        Parsed::Local(call) => {
            local.as_caller(Caller::new(caller.clone(), Secret::NONE), |it| call(it, Instant::ZERO))
        }
        Parsed::Agent { request, .. } => request
            .need(NODE)
            .check(caller)
            .map_or_else(Into::into, |()| http::Response::empty(200)),
        Parsed::Response(_) | Parsed::Servers(_) => {
            unreachable!("the agent does not serve {request}")
        }
    }
}
