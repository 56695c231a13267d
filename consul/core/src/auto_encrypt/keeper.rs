//! When a server creates the CA.

use uwasa_core::time::{Instant, SECOND};

use crate::api::{self, Mutation, Operation, Write};
use crate::entry::{Ca, CaChange};
use crate::rpc::{Credential, RpcRequest};
use crate::server::View;

/// The pause after a creation has failed.
const RETRY_INTERVAL: u64 = 2 * SECOND;

/// The schedule by which the leader creates a CA while there is none.
#[derive(Debug, Default)]
pub struct Keeper {
    next_attempt: Instant,
}

impl Keeper {
    /// Whether to submit [`Self::creation`] now. A server that `awaits_restore` gets its CA with the backup.
    pub fn is_due(&mut self, view: &View, awaits_restore: bool, now: Instant) -> bool {
        let is_wanted = view.store.ca().is_none() && view.status.leads && !awaits_restore;
        let is_due = is_wanted && now >= self.next_attempt;
        if is_due {
            self.next_attempt = now.plus_nanos(RETRY_INTERVAL);
        }
        is_due
    }

    /// The request that stores this CA. It has no effect if another leader was faster.
    #[must_use]
    pub fn creation(ca: Ca) -> std::sync::Arc<RpcRequest> {
        let write = Write(Box::new(Mutation::Ca(CaChange::Create(ca))));
        Credential::Server.wrap(RpcRequest::Api(api::Request::new(Operation::Write(write))).into())
    }
}
