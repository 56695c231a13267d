//! [`Shared`], the bottom part: the state that several other parts use.
//!
//! - **Decides** only what follows from that state alone, such as which cluster a client uses (`choice/`), which open link is best,
//!   and why no leader is available. It starts no request.
//! - **Owns** the time, the settings, the server and its published state, the local services and checks, the members, the links, the
//!   timers and the outputs.
//! - **May call** no other part.

mod awaited;
mod choice;
mod consul_servers;
mod credentials;
mod discovery;
mod exchange;
mod holders;
mod known_servers;
mod lag;
mod links;
mod members;
mod obstacles;
mod readiness;
mod report;
mod servers;
mod timers;
mod trials;
mod troubles;
mod wan;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use uuid::{Builder, Uuid};
use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, duration_nanos};

use awaited::Awaited;
pub(super) use awaited::former_servers;
pub(super) use choice::REVIEW_INTERVAL;
pub use choice::{Claim, ClaimError};
use consul_servers::ConsulServers;
pub(super) use discovery::Discovery;
use exchange::Exchange;
pub use known_servers::{FILE, known_servers_after_consul};
pub(super) use links::{Caller, ELECTION_GRACE, Link, Links, Open, PROBE_TIMEOUT};
pub(super) use members::{
    CHECK, Members, alive, ensure_free, health, holds, may_register, node_of,
};
use obstacles::Obstacles;
pub(super) use readiness::NotReady;
pub(super) use servers::{is_server_node, is_unused};
pub(super) use timers::{Timer, Timers};
use trials::Trials;
use troubles::Troubles;
pub(super) use wan::{HEARTBEAT, Health, Wan, WanLink};

use super::io::{Gate, LinkId, Output, Settings};
use crate::local::Local;
use crate::rpc::{Hello, LEVEL, Message};
use crate::server::{self, Server, StartError, View};
use crate::storage::Files;
use crate::store::Store;

pub(super) struct Shared {
    pub(super) settings: Settings,
    pub(super) datacenter: Arc<str>,
    /// The ACL settings with the current tokens.
    pub(super) gate: Arc<Gate>,
    pub(super) hello: Hello,
    pub(super) rng: Rng,
    /// A random number that tells this run of the agent from all others.
    pub(super) process_id: u64,
    /// The time of the input that is being handled, and that of the start.
    pub(super) now: Instant,
    pub(super) started: Instant,
    /// The time since 1970 at [`Instant::ZERO`].
    pub(super) epoch: Duration,
    /// `None` on a client, and after a driver has taken the server.
    pub(super) server: Option<Box<Server>>,
    pub(super) for_server: Vec<server::Input>,
    /// What the server has published; empty on a client.
    pub(super) view: Arc<View>,
    /// An entry of this server's log that is not applied yet, and when it was the last one.
    unapplied: Option<(u64, Instant)>,
    /// On a client: the rows of its own node, and of those that its alias checks follow.
    pub(super) fetched: Arc<Store>,
    pub(super) local: Local,
    pub(super) members: Members,
    pub(super) leave: Leave,
    pub(super) links: Links,
    pub(super) wan: Wan,
    pub(super) discovery: Discovery,
    pub(super) consul: ConsulServers,
    pub(super) awaited: Awaited,
    pub(super) obstacles: Obstacles,
    pub(super) troubles: Troubles,
    pub(super) trials: Trials,
    exchange: Exchange,
    pub(super) timers: Timers,
    pub(super) outputs: VecDeque<Output>,
}

/// How far the graceful leave of this agent has come.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Leave {
    #[default]
    NotBegun,
    Transferring,
    LeavingGossip,
    AwaitingRemoval,
    Left,
}

impl Leave {
    pub(super) fn has_left_gossip(self) -> bool {
        !matches!(self, Self::NotBegun | Self::Transferring)
    }
}

impl Shared {
    pub(super) fn open(
        settings: Settings,
        mut local: Local,
        files: Option<Arc<dyn Files>>,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, StartError> {
        let (mut rng, mut server_seed) = (Rng::from_seed(seed), [0; 32]);
        rng.fill(&mut server_seed);
        let discovery = Discovery::new(files.as_deref(), &settings);
        let awaited = files.as_deref().filter(|_| settings.server.is_some()).map(Awaited::read);
        let open = |server| {
            let address = SocketAddr::new(settings.address, settings.server_port).to_string();
            let Settings { mutant, memory, .. } = settings;
            let server = server::Settings { mutant, address, memory, ..server };
            Server::open(server, files, server_seed, now).map(Box::new)
        };
        let server = settings.server.clone().map(open).transpose()?;
        let (name, node_id) = (settings.context.node.clone(), settings.node_id.clone());
        let datacenter = settings.context.datacenter.clone();
        let gate = Arc::new(Gate::new(settings.acl.clone(), datacenter.as_str().into()));
        if settings.acl.is_enabled {
            local.expect_hidden_rows();
        }
        Ok(Self {
            datacenter: datacenter.as_str().into(),
            hello: Hello {
                name,
                node_id,
                level: LEVEL,
                datacenter,
                acl: gate.policy(),
                ..Hello::default()
            },
            gate,
            members: Members::new(&settings),
            epoch: settings.epoch,
            settings,
            rng,
            process_id: xxhash_rust::xxh3::xxh3_64(&seed),
            now,
            started: now,
            server,
            for_server: Vec::new(),
            view: Arc::default(),
            unapplied: None,
            fetched: Arc::default(),
            local,
            leave: Leave::default(),
            links: Links::default(),
            wan: Wan::default(),
            discovery,
            consul: ConsulServers::default(),
            awaited: awaited.unwrap_or_default(),
            obstacles: Obstacles::default(),
            troubles: Troubles::default(),
            trials: Trials::default(),
            exchange: Exchange::default(),
            timers: Timers::default(),
            outputs: VecDeque::new(),
        })
    }

    pub(super) fn is_server(&self) -> bool {
        self.settings.server.is_some()
    }

    pub(super) fn is_leader(&self) -> bool {
        self.view.status.leads
    }

    /// The state that holds at least this node's rows.
    pub(super) fn store(&self) -> Arc<Store> {
        Arc::clone(if self.is_server() { &self.view.store } else { &self.fetched })
    }

    pub(super) fn hold(&self) -> u64 {
        duration_nanos(self.settings.hold)
    }

    pub(super) fn wall(&self, at: Instant) -> Duration {
        self.epoch + Duration::from_nanos(at.as_nanos())
    }

    pub(super) fn new_id(&mut self) -> Uuid {
        let mut bytes = [0; 16];
        self.rng.fill(&mut bytes);
        Builder::from_random_bytes(bytes).into_uuid()
    }

    pub(super) fn emit(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    pub(super) fn send(&mut self, link: LinkId, message: Message) {
        self.outputs.push_back(Output::Send(link, message));
    }

    pub(super) fn set_timer(&mut self, timer: Timer, after: u64) {
        self.timers.set(timer, self.now.plus_nanos(after));
    }

    /// Sets a timer, unless it fires sooner already.
    pub(super) fn advance_timer(&mut self, timer: Timer, after: u64) {
        self.timers.advance(timer, self.now.plus_nanos(after));
    }

    pub(super) fn tell_server(&mut self, input: server::Input) {
        if self.server.is_some() {
            self.for_server.push(input);
        } else if self.is_server() {
            self.outputs.push_back(Output::Server(input));
        }
    }

    pub(super) fn wall_nanos(&self) -> u64 {
        duration_nanos(self.wall(self.now))
    }

    /// `default_query_time` and `max_query_time`.
    pub(super) fn waits(&self) -> (u64, u64) {
        (
            duration_nanos(self.settings.default_query_time),
            duration_nanos(self.settings.max_query_time),
        )
    }
}
