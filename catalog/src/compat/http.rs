//! [`plan`]: the first interface to the HTTP API, in which reads and writes carry their own response builders.
//!
//! It is built on [`parse`]. A [`Plan`] cannot travel between agents, and its [`Write`] has no room for
//! [`Details`](crate::entry::Details). It knows one datacenter.

use bytes::Bytes;
use uuid::Uuid;

use crate::api::{self, Format, Operation, Operator, Proposal};
use crate::entry::{Change, PreparedQuery};
use crate::http::{
    AgentRequest, Consistency, Event, LocalCall, Parsed, QueryMeta, Request, RequestContext,
    Response, Wait, parse, read,
};
use crate::store::{Applied, NodeRow, ServiceRow, Store, Topic};

/// A read of the state store.
#[derive(Debug)]
pub struct Read {
    /// The topic whose index the response carries.
    pub topic: Topic,
    /// `?index`: the query blocks until the topic's index exceeds it. 0: it does not block.
    pub index: u64,
    /// The longest time to block.
    pub wait: Wait,
    /// The consistency mode.
    pub consistency: Consistency,
    typed: api::Read,
    datacenter: String,
    pretty: bool,
}

impl Read {
    /// Builds the response from the current state, with the `X-Consul-*` headers.
    #[must_use]
    pub fn answer(&self, store: &Store, meta: QueryMeta) -> Response {
        let reply = self.typed.answer(store, Format::new(&self.datacenter, self.pretty), meta);
        read::respond(&self.typed, reply)
    }
}

/// A change to propose through Raft.
pub struct Write {
    /// The change.
    pub change: Change,
    /// Builds the response from the result of applying the change.
    pub answer: Box<dyn FnOnce(Applied) -> Response + Send>,
}

/// What the driver must do for a request.
pub enum Plan {
    /// Send this response.
    Answer(Response),
    /// Read the state store, possibly as a blocking query.
    Read(Read),
    /// Propose a change.
    Write(Write),
    /// Renew a session on the leader.
    Renew {
        /// The session id.
        id: Uuid,
        /// Indents the response.
        pretty: bool,
    },
    /// Call a handler on the local state.
    Local(LocalCall),
    /// Run a task that needs I/O or the agent's runtime state.
    Program(Program),
}

/// A request that only the agent process can serve. Strings are as the client sent them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Program {
    /// Reads a local service, and blocks while its content has this hash.
    Service {
        /// The service id.
        id: String,
        /// The hash that the client knows; may be empty.
        hash: String,
        /// The longest time to block.
        wait: Wait,
        /// Indents the response.
        pretty: bool,
    },
    /// `/v1/agent/self`.
    Myself,
    /// Lists the members of the gossip pool.
    Members {
        /// Selects the WAN pool.
        wan: bool,
    },
    /// Joins a gossip pool.
    Join {
        /// The address of a member.
        address: String,
        /// Selects the WAN pool.
        wan: bool,
    },
    /// Leaves the cluster gracefully and shuts down.
    Leave,
    /// Forces a member into the left state.
    ForceLeave {
        /// The node name.
        node: String,
        /// Also removes it from the member list.
        prune: bool,
    },
    /// Reloads the configuration.
    Reload,
    /// Streams the log.
    Monitor {
        /// The lowest log level.
        level: String,
        /// Formats lines as JSON.
        json: bool,
    },
    /// Reports metrics.
    Metrics {
        /// Uses the Prometheus text format.
        prometheus: bool,
    },
    /// `/v1/agent/host`: information about the machine.
    Host,
    /// Fires a user event.
    Fire {
        /// Name, payload and filters.
        event: Event,
        /// Indents the response.
        pretty: bool,
    },
    /// Lists the user events that this agent has received.
    Events {
        /// The filters that events must match.
        filter: Event,
        /// The index that the client knows.
        index: u64,
        /// The longest time to block.
        wait: Wait,
        /// Indents the response.
        pretty: bool,
    },
    /// Reports the Raft leader.
    Leader,
    /// Lists the Raft peers.
    Peers,
    /// Reports the Raft configuration.
    Servers,
    /// Removes a Raft peer, by id or address.
    RemovePeer {
        /// The id.
        id: Option<String>,
        /// The address.
        address: Option<String>,
    },
    /// Transfers leadership.
    Transfer {
        /// The id of the new leader; `None`: any voter.
        id: Option<String>,
    },
    /// Reports the autopilot configuration.
    Autopilot,
    /// Sets the autopilot configuration.
    SetAutopilot {
        /// The new settings.
        settings: Bytes,
    },
    /// Reports autopilot's server health.
    Health,
    /// Manages the gossip keyring.
    Keys {
        /// The HTTP method, which selects list, install, use or remove.
        method: String,
        /// The request body.
        body: Bytes,
    },
    /// Saves a snapshot.
    Save {
        /// Any server may take it from its own state.
        stale: bool,
    },
    /// Restores a snapshot.
    Restore {
        /// The snapshot archive.
        archive: Bytes,
    },
    /// Reports the coordinates of the datacenters.
    Datacenters,
    /// Serves the web UI.
    Page,
}

/// Routes and parses a request. `id` generates a new UUID on each call.
pub fn plan(request: &Request<'_>, context: &RequestContext, id: &mut dyn FnMut() -> Uuid) -> Plan {
    let typed = match parse(request, context, None, id) {
        Parsed::Response(response) => return Plan::Answer(response),
        Parsed::Local(call) => return Plan::Local(call),
        Parsed::Agent { request: typed, pretty } => {
            return program(typed, pretty, request, context);
        }
        Parsed::Servers(typed) if !api::is_local(&typed.datacenter, &context.datacenter) => {
            return Plan::Answer(api::Reply::no_path().into());
        }
        Parsed::Servers(typed) => typed,
    };
    let (datacenter, pretty) = (context.datacenter.clone(), typed.pretty);
    match typed.operation {
        Operation::Read(typed) => {
            let api::Read { index, wait, consistency, .. } = typed;
            Plan::Read(Read {
                topic: typed.topic(),
                index,
                wait,
                consistency,
                typed,
                datacenter,
                pretty,
            })
        }
        Operation::Write(write) if matches!(*write.0, api::Mutation::SetAutopilot(..)) => {
            Plan::Program(Program::SetAutopilot { settings: request.body.clone() })
        }
        Operation::Write(write) => match write.prepare(&Store::default(), id) {
            Ok(Proposal { change, pending, .. }) => {
                let answer =
                    move |applied| pending.reply(applied, Format::new(&datacenter, pretty)).into();
                Plan::Write(Write { change, answer: Box::new(answer) })
            }
            Err(error) => Plan::Answer(error.into()),
        },
        Operation::Renew(id) => Plan::Renew { id, pretty },
        Operation::Changes | Operation::Acl(_) | Operation::Replication => {
            Plan::Answer(Response::empty(404))
        }
        Operation::Operator(operator) => {
            operator_program(operator).map_or(Plan::Answer(Response::empty(404)), Plan::Program)
        }
    }
}

fn program(
    typed: AgentRequest,
    pretty: bool,
    request: &Request<'_>,
    context: &RequestContext,
) -> Plan {
    Plan::Program(match typed {
        AgentRequest::Datacenters => {
            return Plan::Answer(Response::json(&[&context.datacenter], pretty));
        }
        AgentRequest::In(..) => return Plan::Answer(api::Reply::no_path().into()),
        AgentRequest::LeaveWan
        | AgentRequest::Why { .. }
        | AgentRequest::SetToken(..)
        | AgentRequest::Version
        | AgentRequest::FilteredMembers { .. }
        | AgentRequest::ClaimClients
        | AgentRequest::AclReport => {
            return Plan::Answer(Response::empty(404));
        }
        AgentRequest::ForceLeaveWan { .. } => {
            return Plan::Answer(Response::text(400, "Bad request: ?wan is not supported here"));
        }
        AgentRequest::Service { id, hash, wait } => Program::Service { id, hash, wait, pretty },
        AgentRequest::Describe => Program::Myself,
        AgentRequest::Members { wan } => Program::Members { wan },
        AgentRequest::Join { address, wan } => Program::Join { address, wan },
        AgentRequest::Leave => Program::Leave,
        AgentRequest::ForceLeave { node, prune } => Program::ForceLeave { node, prune },
        AgentRequest::Reload => Program::Reload,
        AgentRequest::Monitor { level, json } => Program::Monitor { level, json },
        AgentRequest::Metrics { prometheus } => Program::Metrics { prometheus },
        AgentRequest::Host => Program::Host,
        AgentRequest::Fire(event) => Program::Fire { event, pretty },
        AgentRequest::Events { name, index, wait } => {
            Program::Events { filter: Event { name, ..Event::default() }, index, wait, pretty }
        }
        AgentRequest::ListKeys
        | AgentRequest::ListLocalKeys
        | AgentRequest::InstallKey(_)
        | AgentRequest::UseKey(_)
        | AgentRequest::RemoveKey(_) => {
            Program::Keys { method: request.method.to_owned(), body: request.body.clone() }
        }
        AgentRequest::Save { stale } => Program::Save { stale },
        AgentRequest::Restore(archive) => Program::Restore { archive },
        AgentRequest::WanCoordinates => Program::Datacenters,
        AgentRequest::Ui => Program::Page,
    })
}

/// `None` for an endpoint that is newer than [`Program`], which cannot grow.
fn operator_program(operator: Operator) -> Option<Program> {
    #[allow(unreachable_patterns, reason = "a new endpoint needs no change here")]
    Some(match operator {
        Operator::Leader => Program::Leader,
        Operator::Peers => Program::Peers,
        Operator::Configuration { .. } => Program::Servers,
        Operator::RemoveById(id) => Program::RemovePeer { id: Some(id), address: None },
        Operator::RemoveByAddress(address) => {
            Program::RemovePeer { id: None, address: Some(address) }
        }
        Operator::Transfer(id) => Program::Transfer { id },
        Operator::Autopilot => Program::Autopilot,
        Operator::Health => Program::Health,
        _ => return None,
    })
}

/// The response to a renewal.
#[must_use]
pub fn renewed(store: &Store, id: Uuid, pretty: bool) -> Response {
    api::renewed(store, id, Format::new("", pretty)).into()
}

/// The healthy instances that a query finds, by node and service ID.
#[must_use]
pub fn execute_query<'a>(
    store: &'a Store,
    query: &PreparedQuery,
) -> Vec<(&'a NodeRow, &'a ServiceRow)> {
    let options = store.queries().options(query.id);
    let ignored = options.map_or(&[][..], |options| &options.ignore_check_ids);
    let instances = crate::query::execute(store, query, ignored).instances;
    instances.into_iter().map(|instance| (instance.node, instance.row)).collect()
}
