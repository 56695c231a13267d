//! The sans-IO HTTP API. [`parse`] turns a request into a typed one, and [`respond`] turns a server's reply into a
//! response.

mod accept;
mod acl;
#[cfg(test)]
mod acl_tests;
mod agent;
mod agent_request;
mod autopilot;
mod body;
mod ca;
mod catalog;
mod coordinate;
mod health;
#[cfg(test)]
mod identity_tests;
mod kv;
mod login;
#[cfg(test)]
mod newer_tests;
mod query;
pub(crate) mod read;
mod registration;
mod response;
mod rights;
mod route;
mod session;
mod summary;
pub mod target;
mod tenancy;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod token;
mod txn;

/// JSON as Go writes it.
pub mod json {
    pub use crate::json::{indented, write};
}

use std::net::IpAddr;

use bytes::Bytes;
use uuid::Uuid;
use uwasa_core::time::Instant;

pub use crate::api::shape::{CoordShape, CoordinateShape};
use crate::api::{self, Mutation, Operation, Operator};
pub use crate::api::{Consistency, QueryMeta, RequestContext, Wait};
use crate::local::Local;
pub use accept::negotiated;
pub use agent::{filter_members, filtered, listed, service_with_hash};
pub use agent_request::{AgentRequest, Event};
pub(crate) use read::is_discovery;
pub use response::{Response, reply_of};
pub use rights::LargeBody;
pub use rights::Need;
pub use route::{metric_name, route_of, routes};
use target::Params;
pub use tenancy::foreign_tenancy;
pub use token::{TokenKind, tokens};

/// No listener takes a longer request target.
pub const TARGET_BYTES_MAX: usize = 64 << 10;

/// A raw HTTP request.
#[derive(Clone, Debug)]
pub struct Request<'a> {
    /// The method.
    pub method: &'a str,
    /// The path and query, still percent-encoded.
    pub target: &'a str,
    /// The body.
    pub body: Bytes,
}

/// A handler that reads or changes the agent's local state.
pub type LocalCall = Box<dyn FnOnce(&mut Local, Instant) -> Response + Send>;

/// A parsed request.
pub enum Parsed {
    /// It needs no state, or is invalid.
    Response(Response),
    /// A server must execute it.
    Servers(api::Request),
    /// It reads or changes the services and checks of this agent.
    Local(LocalCall),
    /// It needs I/O or the runtime state of this agent.
    Agent {
        /// What to do.
        request: AgentRequest,
        /// Indents the response.
        pretty: bool,
    },
}

/// Routes and parses a request. `source_ip` is the client's address, and `id` generates a new UUID on each call.
pub fn parse(
    request: &Request<'_>,
    context: &RequestContext,
    source_ip: Option<IpAddr>,
    id: &mut dyn FnMut() -> Uuid,
) -> Parsed {
    route::parse(request, (context, false), source_ip, id).unwrap_or_else(Parsed::Response)
}

/// [`parse`] for an agent that has ACLs on, and so serves their endpoints.
pub fn parse_with_acls(
    request: &Request<'_>,
    context: &RequestContext,
    source_ip: Option<IpAddr>,
    id: &mut dyn FnMut() -> Uuid,
) -> Parsed {
    route::parse(request, (context, true), source_ip, id).unwrap_or_else(Parsed::Response)
}

/// The HTTP response for a server's reply to a request.
#[must_use]
pub fn respond(request: &api::Request, reply: api::Reply) -> Response {
    match &request.operation {
        Operation::Read(read) => read::respond(read, reply),
        _ if request.health.is_some() => health::respond(reply),
        _ => reply.into(),
    }
}

/// A routed request, as handlers see it.
struct Ask<'a> {
    context: &'a RequestContext,
    method: &'a str,
    /// The decoded path after the route's prefix.
    rest: Bytes,
    params: Params,
    body: Bytes,
    source_ip: Option<IpAddr>,
    id: &'a mut dyn FnMut() -> Uuid,
}

/// The result of a handler. An early response is its error, so that `?` returns it.
type Outcome = Result<Parsed, Response>;

impl Ask<'_> {
    /// The rest of the path as a string.
    fn name(&self) -> String {
        String::from_utf8_lossy(&self.rest).into_owned()
    }

    /// The rest of the path, which must not be empty.
    fn name_or(&self, missing: &str) -> Result<String, Response> {
        if self.rest.is_empty() { Err(Response::text(400, missing)) } else { Ok(self.name()) }
    }

    fn pretty(&self) -> bool {
        self.context.pretty || self.params.has("pretty")
    }

    /// The datacenter in `?dc`, unless it is the own one.
    fn foreign_dc(&self) -> Option<&str> {
        self.params.get("dc").filter(|wanted| !api::is_local(wanted, &self.context.datacenter))
    }

    /// The node name of this agent, unless the request is for another datacenter, where that would mean a namesake.
    fn own_node(&self) -> Option<String> {
        self.foreign_dc().is_none().then(|| self.context.node.clone())
    }

    /// A parameter that is not empty.
    fn given(&self, name: &str) -> Option<String> {
        self.params.get(name).filter(|text| !text.is_empty()).map(str::to_owned)
    }

    /// A request to the servers of the datacenter in `?dc`.
    fn request(&self, operation: Operation) -> Outcome {
        Ok(self.request_in(self.given("dc").unwrap_or_default(), operation))
    }

    fn request_in(&self, datacenter: String, operation: Operation) -> Parsed {
        Parsed::Servers(api::Request {
            datacenter,
            pretty: self.pretty(),
            body_bytes: self.body.len(),
            ..api::Request::new(operation)
        })
    }

    /// A write whose body may name the datacenter too.
    fn write_in(&self, datacenter: String, mutation: Mutation) -> Outcome {
        match self.given("dc") {
            _ if datacenter.is_empty() => self.write(mutation),
            Some(dc) if !dc.eq_ignore_ascii_case(&datacenter) => Err(Response::text(
                400,
                format!(
                    "Datacenter {datacenter:?} in the body differs from ?dc={dc}: name one datacenter"
                ),
            )),
            _ => Ok(self.request_in(datacenter, Operation::Write(api::Write(Box::new(mutation))))),
        }
    }

    fn write(&self, mutation: Mutation) -> Outcome {
        self.request(Operation::Write(api::Write(Box::new(mutation))))
    }

    fn operator(&self, operator: Operator) -> Outcome {
        self.request(Operation::Operator(operator))
    }

    fn readiness(&self) -> Outcome {
        if let Some(dc) = self.given("dc").filter(|dc| !api::is_local(dc, &self.context.datacenter))
        {
            return Err(Response::text(
                400,
                format!("A server reports only its own readiness: ask one in {dc:?}"),
            ));
        }
        self.operator(Operator::Ready)
    }

    /// A request to this agent.
    fn agent(&self, request: AgentRequest) -> Outcome {
        Ok(Parsed::Agent { request, pretty: self.pretty() })
    }

    /// The same for an endpoint that heeds `?dc`.
    fn agent_in_dc(&self, request: AgentRequest) -> Outcome {
        self.agent(match self.foreign_dc() {
            Some(datacenter) => AgentRequest::In(datacenter.to_owned(), Box::new(request)),
            None => request,
        })
    }
}

/// A boolean as Go parses it.
fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}
