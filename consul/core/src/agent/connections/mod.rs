//! [`Connections`], the part that finds, dials and accepts peers.
//!
//! - **Decides** which servers to dial, in this datacenter and in others; when a link is closed or dialled again; when a client moves
//!   to another server; what the greeting says; and which messages and calls of a peer are accepted.
//! - **Owns** the probes of the seeds and the rounds of rebalancing. The tables of links are in `Shared`, because requests use them.
//! - **May call** `LocalSync`, `Membership`, `AclDuties`, `Requests` and `Shared`.

mod balance;
mod claims;
mod consul_servers;
mod discovery;
mod inbound;
mod resync;
mod seeds;
mod status;
mod wan;

use uwasa_core::time::Instant;

use balance::Balance;
use seeds::Seeds;
pub(super) use status::{consul_server, contact, hello_for, is_connected, screen};

use super::acl_duties::{AclDuties, Replication};
use super::io::LinkId;
use super::local_sync::{LocalSync, SyncState};
use super::membership::{Membership, MembershipState};
use super::requests::{RequestState, Requests};
use super::shared::Shared;

/// What [`Connections`] keeps between calls.
#[derive(Default)]
pub(super) struct ConnectionState {
    seeds: Seeds,
    balance: Balance,
}

impl ConnectionState {
    pub(super) fn is_seed(&self, link: LinkId) -> bool {
        self.seeds.has_link(link)
    }

    pub(super) fn needs_all_members(&self) -> bool {
        self.balance.is_counting()
    }
}

/// The state of the three middle parts. This part only passes it on when it calls one of them.
type Below<'a> = (&'a mut SyncState, &'a mut MembershipState, &'a mut Replication);

pub(super) struct Connections<'a> {
    now: Instant,
    seeds: &'a mut Seeds,
    balance: &'a mut Balance,
    below: Below<'a>,
    requests: &'a mut RequestState,
    shared: &'a mut Shared,
}

impl<'a> Connections<'a> {
    pub(super) fn new(
        state: &'a mut ConnectionState,
        below: Below<'a>,
        requests: &'a mut RequestState,
        shared: &'a mut Shared,
    ) -> Self {
        let ConnectionState { seeds, balance } = state;
        Self { now: shared.now, seeds, balance, below, requests, shared }
    }

    fn requests(&mut self) -> Requests<'_> {
        Requests::new(self.requests, self.shared)
    }

    fn local_sync(&mut self) -> LocalSync<'_> {
        LocalSync::new(self.below.0, self.requests, self.shared)
    }

    fn membership(&mut self) -> Membership<'_> {
        Membership::new(self.below.1, self.requests, self.shared)
    }

    fn acl_duties(&mut self) -> AclDuties<'_> {
        AclDuties::new(self.below.2, self.requests, self.shared)
    }
}
