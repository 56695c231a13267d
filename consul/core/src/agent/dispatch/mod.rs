//! [`Agent`], the top part: it hands each input, timer and result to the part that handles it.
//!
//! - **Decides** only which part is called, and in which order if an event concerns several. All public methods are here.
//! - **Owns** the state of all other parts, and lends it to them for one call.
//! - **May call** every other part.
//!
//! Each of the five parts between `Agent` and `Shared` is a short-lived struct that borrows its own state and that of the parts below it,
//! so the compiler refuses a call on the state of a higher part. The parts are layered but not isolated: any part may change the fields of
//! `Shared` and the tables that `Requests` exposes.
//!
//! Calls between parts are synchronous, because the order of outputs matters. When a part makes a request of its own, `Requests` queues the
//! result with its `Purpose`, and `Agent::settle` delivers it.

mod calls;
mod events;
mod inspect;
mod metrics;
mod reporter;
#[cfg(test)]
mod testing;

use std::sync::Arc;

use uwasa_core::time::Instant;

pub use reporter::Reporter;

use super::acl_duties::{AclDuties, Replication};
use super::connections::{ConnectionState, Connections};
use super::io::{Input, Output, Settings};
use super::local_sync::{LocalSync, SyncState};
use super::membership::{Membership, MembershipState};
use super::requests::{RequestState, Requests, Trier, Views};
use super::shared::{Shared, Timer};
use crate::local::Local;
use crate::server::{self, Server, StartError};
use crate::storage::Files;

/// One agent.
pub struct Agent {
    connections: ConnectionState,
    local_sync: SyncState,
    membership: MembershipState,
    acl_duties: Replication,
    requests: RequestState,
    shared: Shared,
    /// The inputs for the server wait, as they do for a busy Raft thread.
    is_server_busy: bool,
}

impl Agent {
    /// Opens an agent. A server recovers its state from `files`, or keeps it in memory without them. A single server is the
    /// leader when this returns.
    ///
    /// # Errors
    /// The server's files cannot be read or written.
    pub fn open(
        settings: Settings,
        local: Local,
        files: Option<Arc<dyn Files>>,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, StartError> {
        let shared = Shared::open(settings, local, files, seed, now)?;
        let mut agent = Self {
            connections: ConnectionState::default(),
            local_sync: SyncState::default(),
            membership: MembershipState::default(),
            acl_duties: Replication::default(),
            requests: RequestState::new(&shared),
            shared,
            is_server_busy: false,
        };
        agent.take_server_outputs();
        Ok(agent)
    }

    /// Starts the periodic work: checks, anti-entropy, and reconciling the members. Checks run even without a server.
    pub fn start(&mut self, now: Instant) {
        self.shared.now = now;
        for timer in [Timer::Checks, Timer::AntiEntropy, Timer::Reconcile, Timer::Coordinate] {
            self.shared.timers.set(timer, now);
        }
        self.shared.members.is_started = true;
        self.shared.share_report();
        self.acl_duties().begin_acl_duties();
        self.settle();
    }

    /// Moves the server out, for a driver that runs Raft on a thread of its own. From then on the two talk through
    /// [`Output::Server`] and [`Input::Server`].
    pub fn take_server(&mut self) -> Option<Server> {
        self.shared.server.take().map(|server| *server)
    }

    /// When [`Input::Timeout`] is due next.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let server = self.shared.server.as_ref().and_then(|server| server.deadline());
        self.shared
            .timers
            .next()
            .into_iter()
            .chain(server)
            .chain(self.requests.views.deadline())
            .min()
    }

    /// Runs the server on the inputs that wait for it. If it `stays_busy`, further ones wait for the next call.
    pub fn run_server_batch(&mut self, stays_busy: bool, now: Instant) {
        (self.shared.now, self.is_server_busy) = (now, false);
        self.settle();
        self.is_server_busy = stays_busy;
    }

    /// Passes an input to the server, such as a frame that was read from a link before that closed.
    pub fn handle_at_server(&mut self, input: server::Input, now: Instant) {
        self.shared.now = now;
        self.shared.tell_server(input);
        self.settle();
    }

    /// The next effect to carry out.
    pub fn next_output(&mut self) -> Option<Output> {
        self.shared.outputs.pop_front()
    }

    /// Handles one input.
    pub fn handle(&mut self, input: Input, now: Instant) {
        self.shared.now = now;
        self.shared.obstacles.observe(&input, &self.shared.links, now, &mut self.shared.outputs);
        self.shared.note_troubles(&input);
        match input {
            Input::DialFailed(..) | Input::NoCertificate(_) => {}
            Input::Timeout => {
                self.requests().on_timeout();
                self.fire_timers();
                // A timer may end a round of anti-entropy whose successor is due at once.
                self.settle();
                self.fire_timers();
            }
            Input::Member(member) => self.on_member(member),
            Input::Members(members) => self.on_members(members),
            Input::SignerLacksLeader => self.shared.consul.unusable_since = None,
            Input::Reaped(name) => self.on_reaped(name),
            Input::Pruned(name) => self.connections().release_consul_server(&name),
            Input::Coordinate(coordinate) => self.local_sync().on_coordinate(coordinate),
            Input::WanMembers(members) => self.connections().on_wan_members(members),
            Input::Connected { link, peer, .. } if self.shared.wan.has_link(link) => {
                self.connections().on_wan_connected(link, &peer)
            }
            Input::Message(link, message) if self.shared.wan.has_link(link) => {
                self.connections().on_wan_message(link, message)
            }
            Input::Closed(link) if self.shared.wan.has_link(link) => {
                self.connections().on_wan_closed(link)
            }
            input if self.shared.discovery.chooser.observes(&input) => {
                self.connections().on_observer(&input)
            }
            Input::Seeds(seeds) => self.connections().probe_seeds(&seeds),
            Input::SeedsTried => self.connections().on_seeds_tried(),
            Input::Connected { link, peer, .. } if self.connections.is_seed(link) => {
                self.connections().on_seed_connected(link, peer)
            }
            Input::Closed(link) if self.connections.is_seed(link) => {
                self.connections().on_seed_closed(link)
            }
            Input::Connected { link, sent, peer } => {
                self.connections().on_connected(link, &sent, peer)
            }
            Input::Message(link, message) => self.connections().on_message(link, message),
            Input::Receiving(link) => self.connections().on_receiving(link),
            Input::Closed(link) => self.connections().on_closed(link),
            Input::Disk(done) => self.shared.tell_server(server::Input::Disk(done)),
            Input::Cancel(id) => self.requests().cancel(id),
            Input::BootstrapReset(id, index) => self.requests().on_bootstrap_reset(id, index),
            Input::Login(report) => self.requests().continue_logins(report),
            Input::Claim(payload) => self.connections().on_claim(&payload),
            Input::HostFacts(facts) => self.shared.note_host_facts(*facts),
            Input::Examined(staleness) => Trier(self.requests()).begin(staleness),
            Input::MemoryPressure => self.requests().with_views(|views, cx| views.drop_unused(cx)),
            Input::Leave => self.membership().begin_leave(),
            Input::GossipLeft => self.membership().on_gossip_left(),
            Input::Server(output) => self.on_server_output(output),
        }
        self.settle();
    }

    pub(super) fn connections(&mut self) -> Connections<'_> {
        let below = (&mut self.local_sync, &mut self.membership, &mut self.acl_duties);
        Connections::new(&mut self.connections, below, &mut self.requests, &mut self.shared)
    }

    fn local_sync(&mut self) -> LocalSync<'_> {
        LocalSync::new(&mut self.local_sync, &mut self.requests, &mut self.shared)
    }

    fn membership(&mut self) -> Membership<'_> {
        Membership::new(&mut self.membership, &mut self.requests, &mut self.shared)
    }

    fn acl_duties(&mut self) -> AclDuties<'_> {
        AclDuties::new(&mut self.acl_duties, &mut self.requests, &mut self.shared)
    }

    pub(super) fn requests(&mut self) -> Requests<'_> {
        Requests::new(&mut self.requests, &mut self.shared)
    }

    fn fire_timers(&mut self) {
        let now = self.shared.now;
        if let Some(server) = &mut self.shared.server
            && server.deadline().is_some_and(|due| due <= now)
        {
            server.handle_all([], now);
            self.take_server_outputs();
        }
        self.requests().with_views(Views::on_timeout);
        while let Some(timer) = self.shared.timers.pop(now) {
            match timer {
                Timer::Task(id) => self.requests().on_task_timeout(id),
                Timer::Redial(link) if self.shared.wan.has_link(link) => {
                    self.connections().redial_wan(link)
                }
                Timer::Heartbeat => self.connections().heartbeat(),
                Timer::FloodJoin => self.connections().flood_join(),
                Timer::Redial(link) => self.connections().redial(link),
                Timer::Resync(link) => self.connections().resync(link),
                Timer::ChooseServer => self.connections().choose_server(),
                Timer::Rebalance => self.connections().rebalance(),
                Timer::FailedServers => self.connections().probe_failed_servers(),
                Timer::CutOff => self.requests().leave_cut_off_servers(),
                Timer::Staleness => self.requests().review_tasks(),
                Timer::Checks => self.local_sync().run_checks(),
                Timer::AntiEntropy => self.local_sync().begin_sync(),
                Timer::Push => self.local_sync().abandon_waits(),
                Timer::VerifyWritten => self.local_sync().request_sync(false),
                Timer::VerifyAll => self.local_sync().verify_all(),
                Timer::ScanMembers => self.membership().scan_members(),
                Timer::Reconcile => self.membership().reconcile_periodically(),
                Timer::RetryReconcile => self.membership().request_reconcile(),
                Timer::Coordinate => self.local_sync().read_coordinate(),
                Timer::CoordinateBatch => self.requests().write_coordinates(),
                Timer::AclDuties => self.acl_duties().run_acl_duties(),
                Timer::Replicate => self.acl_duties().replicate(),
                Timer::RefreshTokens => self.requests().refresh_tokens(),
                Timer::OtherServers => self.connections().review_cluster(),
                Timer::ConsulTrial => self.connections().check_consul_trial(),
                Timer::Report => self.shared.share_report(),
                Timer::Trials => Trier(self.requests()).repeat(),
                Timer::Aliases => self.local_sync().read_aliases(),
                Timer::Leave | Timer::PollRemoval => self.membership().on_leave_timeout(timer),
            }
        }
    }

    /// Runs the server, and continues the agent's own work, until neither has anything left to do.
    pub(super) fn settle(&mut self) {
        loop {
            if let Some(effect) = self.requests.views.next_effect() {
                self.requests().on_view_effect(effect);
            } else if let Some((purpose, result)) = self.requests.tasks.finished.pop_front() {
                self.on_own_result(purpose, result);
            } else if self.requests.views.is_unsettled() {
                self.requests().with_views(Views::drive_next);
            } else if let Some(server) = &mut self.shared.server
                && !self.shared.for_server.is_empty()
                && !self.is_server_busy
            {
                server.handle_all(self.shared.for_server.drain(..), self.shared.now);
                self.take_server_outputs();
            } else {
                return;
            }
        }
    }
}
