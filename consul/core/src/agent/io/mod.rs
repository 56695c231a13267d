//! The types that pass between an [`Agent`](super::Agent) and its driver: settings, inputs, outputs, errors and responses.
//!
//! This is not a part of the agent. All parts use these types, and nothing here calls a part.

mod acl;
mod deferral;
mod error;
mod extract;
mod feed;
mod member;
mod response;
mod viewed;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

pub use acl::{AclSettings, AgentTokens, DownPolicy, Gate};
pub(super) use error::NodeConflict;
pub use error::{CallError, ClusterError};
pub(super) use feed::Feed;
pub use member::{ConsulServer, Datacenter, Member, WanMember};
pub(super) use response::{Content, HealthSource, Reading, Writing};
pub use response::{Response, answer_dns, outcome};
pub(super) use viewed::{CacheStatus, Proof, Viewed};
pub use viewed::{SharedSnapshot, ViewState};

use crate::api::RequestContext;
use crate::cache_sizes::CacheSizes;
use crate::doctor::HostFacts;
use crate::entry::Coordinate;
use crate::mutant::Planted;
use crate::rpc::{Hello, Message};
use crate::server::{self, SessionEnd};
use crate::{local, login, storage};

/// The Consul version that an agent reports to clients.
pub const VERSION: &str = "1.22.0";

/// A connection on the server port. Each dial gets a new id.
pub type LinkId = u64;

/// A request that was submitted to this agent.
pub type RequestId = u64;

/// The settings of an agent.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The node name, the datacenter and the limits of requests.
    pub context: RequestContext,
    /// The node id.
    pub node_id: String,
    /// The advertised address.
    pub address: IpAddr,
    /// The address that is advertised to other datacenters, if it differs.
    pub wan_address: Option<IpAddr>,
    /// The metadata of the node.
    pub node_meta: BTreeMap<String, String>,
    /// `rpc_hold_timeout`: how long a request waits for a leader.
    pub hold: Duration,
    /// `None` on a client.
    pub server: Option<server::Settings>,
    /// The port on which a server listens.
    pub server_port: u16,
    /// The memory of the process, in bytes. A leader refuses data and backups that would not fit.
    pub memory: u64,
    /// How much of that memory the caches may take.
    pub caches: CacheSizes,
    /// The largest HTTP body that a forwarded request may have been parsed from.
    pub body_max: usize,
    /// The time since 1970 at the time zero of the agent, until [`Agent::set_wall_clock`](crate::agent::Agent::set_wall_clock) corrects it. A single
    /// server needs it while it opens.
    pub epoch: Duration,
    /// Formats a time since 1970 for the API.
    pub timestamp: fn(Duration) -> String,
    /// A planted bug.
    pub mutant: Planted,
    /// ACLs.
    pub acl: AclSettings,
    /// Tagged addresses of the node. They replace those that follow from its addresses.
    pub tagged_addresses: BTreeMap<String, String>,
    /// How long a server lets a query block that names no wait.
    pub default_query_time: Duration,
    /// How long it lets any query block.
    pub max_query_time: Duration,
    /// This server's data directory holds Consul's Raft log. While its own state is blank it refuses requests for data,
    /// which clients would take for lost.
    pub awaits_restore: bool,
    /// The operator has moved Consul's Raft log out of this server's data directory, so it waits for no server of Consul.
    pub begins_empty: bool,
    /// `use_streaming_backend`: a client answers reads of the API from subscriptions.
    pub subscribes: bool,
    /// Saves memory where many agents run in one process.
    pub shared_snapshot: Option<Arc<SharedSnapshot>>,
    /// `rpc.enable_streaming`.
    pub serves_subscriptions: bool,
}

impl Settings {
    /// The defaults for a client.
    #[must_use]
    pub fn new(context: RequestContext, node_id: String, address: IpAddr) -> Self {
        Self {
            context,
            node_id,
            address,
            wan_address: None,
            node_meta: BTreeMap::new(),
            hold: Duration::from_secs(7),
            server: None,
            server_port: 8300,
            memory: u64::MAX,
            caches: CacheSizes::FULL,
            body_max: usize::MAX,
            epoch: Duration::ZERO,
            timestamp: |time| time.as_secs().to_string(),
            mutant: Planted::default(),
            acl: AclSettings::default(),
            tagged_addresses: BTreeMap::new(),
            default_query_time: Duration::from_secs(300),
            max_query_time: Duration::from_secs(600),
            awaits_restore: false,
            begins_empty: false,
            subscribes: true,
            shared_snapshot: None,
            serves_subscriptions: true,
        }
    }
}

/// An event for an agent.
#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation per frame")]
pub enum Input {
    /// The deadline has passed.
    Timeout,
    /// Gossip reports a change of this member.
    Member(Arc<Member>),
    /// All members that gossip knows, this agent included.
    Members(Vec<Arc<Member>>),
    /// Gossip has forgotten the member of this name.
    Reaped(String),
    /// An operator has run `force-leave -prune` on this agent with this name, which gossip need not list.
    Pruned(String),
    /// The answer to [`Output::ReadCoordinate`].
    Coordinate(Coordinate),
    /// A dial has succeeded, and both ends have greeted.
    Connected {
        /// The link that was dialled.
        link: LinkId,
        /// The greeting of this agent, which may have changed since.
        sent: Hello,
        /// The greeting of the server.
        peer: Hello,
    },
    /// A message has arrived.
    Message(LinkId, Message),
    /// Some bytes of a long message have arrived, which proves that the peer runs.
    Receiving(LinkId),
    /// A link has ended, or its dial has failed.
    Closed(LinkId),
    /// A disk job has ended.
    Disk(storage::Done),
    /// The caller has gone, so its request needs no answer.
    Cancel(RequestId),
    /// Begins a graceful leave.
    Leave,
    /// The answer to [`Output::LeaveGossip`].
    GossipLeft,
    /// An output of the server that [`Agent::take_server`](super::Agent::take_server) has moved out.
    Server(server::Output),
    /// All members of the WAN pool, this server included; none if it is not in the pool.
    WanMembers(Vec<WanMember>),
    /// The answer to [`Output::ReadBootstrapReset`]; 0 if there is no such file.
    BootstrapReset(RequestId, u64),
    /// The hosts in the join list of a server that has no cluster.
    Seeds(Vec<IpAddr>),
    /// Gossip has tried to join through each of them, and [`Self::Members`] has brought the result.
    SeedsTried,
    /// The servers sign no certificate for this client until they have a leader.
    SignerLacksLeader,
    /// Why a dial has failed. [`Self::Closed`] follows.
    DialFailed(LinkId, DialFailure),
    /// Why this client gets no certificate from `auto_encrypt`; `None` once that no longer keeps it from the servers.
    NoCertificate(Option<String>),
    /// The answer to [`Output::Login`].
    Login(login::Report),
    /// Gossip has delivered the event of a [`Claim`](super::Claim) with this payload.
    Claim(Vec<u8>),
    /// On a server, every few seconds: what the driver has read of the host, for the report that the other servers get.
    HostFacts(Box<HostFacts>),
    /// `consul doctor` asks: the agent tries its work, and puts the results into its report. The value says how stale its DNS answers may be.
    Examined(crate::rpc::Staleness),
    /// The process is short of memory, so the agent drops the views that nobody reads.
    MemoryPressure,
}

/// An effect for the driver to carry out. The order of outputs matters.
pub enum Output {
    /// Connects to a server and greets it with [`Agent::hello_for`](super::Agent::hello_for). It ends with [`Input::Connected`] or [`Input::Closed`].
    Dial(LinkId, SocketAddr),
    /// Ends a link or its dial.
    Close(LinkId),
    /// Sends a message.
    Send(LinkId, Message),
    /// Renders a response, and sends it as [`Message::Reply`] with this call number.
    Reply(LinkId, u64, Response),
    /// A submitted request has ended.
    Done(RequestId, Result<Response, ClusterError>),
    /// Runs a check. Its result goes to [`local::Local::finish`].
    Check(local::Job),
    /// Runs a disk job. Its result goes to [`Input::Disk`].
    Disk(storage::Job),
    /// Reads all members from gossip, for [`Input::Members`].
    ReadMembers,
    /// Reads this node's network coordinate from gossip.
    ReadCoordinate,
    /// On the leader: a session has ended.
    SessionEnded(Uuid, SessionEnd),
    /// Leaves the gossip pools.
    LeaveGossip,
    /// The graceful leave is complete.
    Left,
    /// An input for the server that [`Agent::take_server`](super::Agent::take_server) has moved out.
    Server(server::Input),
    /// Joins the WAN pool through this gossip address. A failure needs no input: the agent asks again.
    JoinWan(SocketAddr),
    /// Reads the index in `acl-bootstrap-reset` of the data directory, for this request.
    ReadBootstrapReset(RequestId),
    /// Replaces the file of this name in the data directory. A failure needs no input.
    Save(&'static str, String),
    /// This client can use none of Consul's servers. It must leave, or they would keep offering its services unchecked.
    Stranded,
    /// Loads the keys of an auth method, or verifies a signature. It ends with [`Input::Login`].
    Login(Box<login::Job>),
}

/// How far a failed dial has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DialStage {
    /// Nothing has answered.
    Unreachable,
    /// The server has closed the connection without a reason.
    HungUp,
    /// One side has refused the other, as in a failed TLS handshake.
    Refused,
}

/// Why a dial has failed.
#[derive(Clone, Debug)]
pub struct DialFailure {
    pub stage: DialStage,
    pub why: String,
}
