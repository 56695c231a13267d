//! RPC requests and responses.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Credential, ResolveCall};
use crate::acl::{Identity, Secret};
use crate::api::{self, Body};
use crate::dns;
use crate::entry::{AclCommand, Change, LocalDetails};
use crate::http::{self, Response};
use crate::query::Failover;
use crate::store::restore::Step;

/// A request to the servers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RpcRequest {
    /// A request of the HTTP API; answered by [`RpcResponse::Api`].
    Api(api::Request),
    /// A change that originates in an agent, such as an anti-entropy registration.
    #[serde(rename = "Tell")]
    Apply(Change),
    /// The same for a registration with details.
    Sync(Change, Box<LocalDetails>),
    /// Fetches the catalog entries of these nodes.
    Nodes(Vec<String>),
    /// A DNS query.
    #[serde(rename = "Name")]
    Dns(DnsQuestion),
    /// A step of a backup or restore.
    Backup(BackupCall),
    /// The same for the servers of the datacenter of this name.
    RemoteBackup(String, BackupCall),
    /// An operation on the gossip pools of a server; answered by [`RpcResponse::Gossip`].
    Gossip(GossipCall),
    /// Lists the known datacenters; answered by [`RpcResponse::Datacenters`].
    Datacenters,
    /// Looks up the caller's token; answered by [`RpcResponse::Identity`].
    Resolve(ResolveCall),
    /// A change of ACL objects that a leader makes by itself. It is never sent.
    #[serde(skip)]
    Acl(AclCommand),
    /// A request with its caller. On the wire, the caller is a field of the call.
    #[serde(skip)]
    As(Credential, Arc<Self>),
}

impl RpcRequest {
    /// The request of the caller with this token. Without one, the agent that takes it uses its default token.
    #[must_use]
    pub fn with_token(request: impl Into<Arc<Self>>, token: &Secret) -> Arc<Self> {
        Credential::Token(token.clone()).wrap(request.into())
    }

    /// The request without its caller.
    #[must_use]
    pub fn bare(&self) -> &Self {
        if let Self::As(_, request) = self { request.bare() } else { self }
    }

    /// The caller's token; empty if there is none.
    #[must_use]
    pub fn token(&self) -> &str {
        match self {
            Self::As(Credential::Token(token), _) => token.expose(),
            Self::Api(request) => &request.token,
            _ => "",
        }
    }

    /// The datacenter that it names; empty if it names none.
    #[must_use]
    pub fn datacenter(&self) -> &str {
        match self {
            Self::Api(api::Request { datacenter, .. })
            | Self::Dns(DnsQuestion { datacenter, .. })
            | Self::Gossip(GossipCall { datacenter, .. })
            | Self::Resolve(ResolveCall { datacenter, .. })
            | Self::RemoteBackup(datacenter, _) => datacenter,
            Self::As(_, request) => request.datacenter(),
            Self::Apply(_)
            | Self::Sync(..)
            | Self::Nodes(_)
            | Self::Backup(_)
            | Self::Acl(_)
            | Self::Datacenters => "",
        }
    }

    /// A step of a backup or restore in a datacenter; an empty name means the own one.
    #[must_use]
    pub fn backup(datacenter: &str, call: BackupCall) -> Self {
        if datacenter.is_empty() {
            Self::Backup(call)
        } else {
            Self::RemoteBackup(datacenter.to_owned(), call)
        }
    }

    /// The change that an agent makes with it.
    pub(crate) const fn change(&self) -> Option<&Change> {
        match self {
            Self::Apply(change) | Self::Sync(change, _) => Some(change),
            _ => None,
        }
    }

    /// The size of the HTTP body that it carries.
    pub(crate) fn body_bytes(&self) -> usize {
        match self.bare() {
            Self::Api(request) => request.body_bytes,
            _ => 0,
        }
    }
}

/// `dns_config.allow_stale` and `max_stale`: whose catalog may answer.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub enum Staleness {
    /// Any server may answer.
    #[default]
    Any,
    /// A server whose state is at most this old.
    AtMost(Duration),
    /// Only the leader.
    Leader,
}

/// A DNS query that an agent passes to a server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DnsQuestion {
    /// The DNS message.
    pub question: Bytes,
    /// The settings of the agent that was asked.
    pub settings: dns::Settings,
    /// It came over UDP, which limits the size of the answer.
    pub by_datagram: bool,
    /// The node name of the agent that was asked.
    #[serde(default)]
    pub agent: String,
    /// The address of its DNS client.
    #[serde(default)]
    pub source_ip: Option<IpAddr>,
    /// Whose catalog may answer.
    #[serde(default)]
    pub staleness: Staleness,
    /// `translate_wan_addrs` of the agent that was asked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub translate: bool,
    /// The datacenter that must answer; empty for that of the agent.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) datacenter: String,
    /// The prepared query that it names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) prepared: Option<String>,
    /// That query, if it has failed over from the datacenter that stores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failover: Option<Box<Failover>>,
}

/// The DNS message of `consul doctor`'s trials: the id 0, no flag, and a question for the A records of `consul.service.consul`.
const TRIAL: &[u8] = b"\0\0\0\0\0\x01\0\0\0\0\0\0\x06consul\x07service\x06consul\0\0\x01\0\x01";

impl DnsQuestion {
    /// The query with which `consul doctor` tries a datacenter; an empty name stands for that of the agent.
    pub(crate) fn trial(datacenter: &str, agent: &str, staleness: Staleness) -> Self {
        let settings = dns::Settings { domain: "consul".to_owned(), ..dns::Settings::default() };
        let question = Self::new(Bytes::from_static(TRIAL), settings, agent);
        Self { datacenter: datacenter.to_owned(), staleness, ..question }
    }

    /// Whether it is that query. No rate limit applies to it.
    #[must_use]
    pub fn is_trial(&self) -> bool {
        self.question == TRIAL
    }

    /// A query over UDP to the agent of this name, which any server may answer.
    #[must_use]
    pub fn new(question: Bytes, settings: dns::Settings, agent: &str) -> Self {
        let dns::Route { datacenter, prepared } =
            dns::Route::of(&question, &settings).unwrap_or_default();
        Self {
            question,
            settings,
            by_datagram: true,
            agent: agent.to_owned(),
            source_ip: None,
            staleness: Staleness::Any,
            translate: false,
            datacenter,
            prepared,
            failover: None,
        }
    }

    /// The address by which a prepared query sorts: the EDNS client subnet, or else the client's.
    #[must_use]
    pub fn client_ip(&self) -> Option<IpAddr> {
        dns::subject::subnet(&hickory_proto::op::Message::from_vec(&self.question).ok()?)
            .or(self.source_ip)
    }
}

/// A call that the driver of a server carries out in its gossip pools. Agents only route it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GossipCall {
    /// The datacenter of that server; empty for the caller's.
    pub datacenter: String,
    /// It may be sent again after its outcome became unknown.
    pub is_idempotent: bool,
    /// The operation, encrypted with the gossip key if there is one.
    pub payload: Bytes,
}

impl GossipCall {
    /// A call to a server of this datacenter.
    #[must_use]
    pub fn new(datacenter: &str, is_idempotent: bool, payload: Bytes) -> Self {
        Self { datacenter: datacenter.to_owned(), is_idempotent, payload }
    }
}

/// Backups and restores travel in chunks, one call per chunk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BackupCall {
    /// Begins a backup; answered by [`RpcResponse::Download`].
    Open {
        /// Any server may make it.
        stale: bool,
    },
    /// The next bytes of that download, on the same connection; answered by [`RpcResponse::Chunk`].
    Read(u64),
    /// A step of a restore, and the size of the state in the backup; answered by [`RpcResponse::Done`].
    Restore(Step, u64),
}

/// A server's response to an [`RpcRequest`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RpcResponse {
    /// The reply to a typed request.
    Api(api::Reply),
    /// An error of a backup, as its HTTP response.
    Http {
        /// Its status.
        status: u16,
        /// Its headers.
        headers: Vec<(String, String)>,
        /// Its body.
        body: Bytes,
    },
    /// The change was committed and applied, or the text of the error.
    Done(Result<(), String>),
    /// An encoded snapshot that holds only the requested nodes.
    Nodes(Bytes),
    /// The DNS response; `None` if the query is one for the recursors.
    #[serde(rename = "Name")]
    Dns(Option<Bytes>),
    /// This server is not the leader, or knows none. The request may be retried.
    NotLeader,
    /// A backup has started.
    Download {
        /// Its id, for [`BackupCall::Read`].
        id: u64,
        /// The modify index of its state.
        index: u64,
    },
    /// The next chunk of a backup; an empty chunk ends it.
    Chunk(Result<Bytes, String>),
    /// The server does not support this call: see [`Failed::Outdated`](crate::server::Failed::Outdated).
    Outdated,
    /// The result of a [`GossipCall`], encrypted as the call was.
    Gossip(Bytes),
    /// The server's own datacenter, then the others by distance.
    Datacenters(Vec<String>),
    /// A prepared query that has failed over finds no instance here.
    NoInstances,
    /// The caller with its rules; `None` if the server has ACLs off.
    Identity(Option<Box<Identity>>),
    /// The next step of a subscription.
    Delta(Box<api::DeltaReply>),
}

impl From<Response> for RpcResponse {
    fn from(response: Response) -> Self {
        let headers =
            response.headers.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        Self::Http { status: response.status, headers, body: response.body }
    }
}

impl RpcResponse {
    /// The reply to an API request, in whichever form it came; `None` for any other response.
    #[must_use]
    pub fn into_reply(self) -> Option<api::Reply> {
        match self {
            Self::Api(reply) => Some(reply),
            Self::Http { status, headers, body } => Some(http::reply_of(status, &headers, body)),
            _ => None,
        }
    }

    pub(crate) fn body_bytes(&self) -> usize {
        match self {
            Self::Api(api::Reply { result: Ok(Body::Json(body) | Body::Value(body)), .. })
            | Self::Http { body, .. }
            | Self::Nodes(body)
            | Self::Dns(Some(body))
            | Self::Chunk(Ok(body)) => body.len(),
            Self::Delta(reply) => reply.patches.len(),
            _ => 0,
        }
    }
}
