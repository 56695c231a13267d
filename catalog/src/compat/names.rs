//! Former names of modules, types, functions and methods.

use bytes::Bytes;
use hickory_proto::rr::Record;
use uwasa_core::time::Instant;

use crate::dns::Reply;
use crate::entry::{Change, Membership, ServerId};
use crate::local::{CheckKind, Local};
use crate::raft::{LogId, RecoveredState};
use crate::replica::bootstrap::{Bootstrap, BootstrapMessage, Step};
use crate::replica::{Replica, SnapshotView};
use crate::store::{Sessions, Snapshot, Store, Topic};

pub use crate::dns::{ExternalName as Outside, QueryContext as Came, needs_store as needs_tables};
pub use crate::entry::Membership as Servers;
pub use crate::http::{QueryMeta as Fresh, RequestContext as Facts, metric_name as figure};
pub use crate::local::{
    CheckKind as Way, LocalCheckDefinition as Definition, ServiceDefinition as Wanted,
};
pub use crate::raft as consensus;
pub use crate::raft::{LogCorruption as Damage, LogId as Place, RecoveredState as Past};
pub use crate::replica::bootstrap::{Bootstrap as Founding, BootstrapMessage as Word};
pub use crate::replica::{GossipMember as Known, SnapshotView as Moment, bootstrap as founding};
pub use crate::store::{ApplyError as Refusal, Chunks as Pieces, Snapshot as Image};

impl Replica {
    #[doc(hidden)]
    pub fn leads(&self) -> bool {
        self.is_leader()
    }

    #[doc(hidden)]
    pub fn stands(&self) -> bool {
        self.is_candidate()
    }

    #[doc(hidden)]
    pub fn is_alone(&self) -> bool {
        self.is_sole_voter()
    }

    #[doc(hidden)]
    pub fn written(&self) -> LogId {
        self.last_log_id()
    }

    #[doc(hidden)]
    pub fn current_until(&self) -> Option<Instant> {
        self.lease_expiry()
    }

    #[doc(hidden)]
    pub fn moment(&self) -> Option<SnapshotView> {
        self.snapshot_view()
    }

    #[doc(hidden)]
    pub fn begin_again(&mut self, seed: [u8; 32], now: Instant) -> Result<(), String> {
        self.reset_to_applied(seed, now)
    }

    #[doc(hidden)]
    pub fn give_way(&mut self, now: Instant) {
        self.step_down(now);
    }

    #[doc(hidden)]
    pub fn shorten(&mut self) {
        self.compact();
    }
}

impl SnapshotView {
    #[doc(hidden)]
    pub fn image(&self) -> Snapshot {
        self.snapshot()
    }
}

impl Bootstrap {
    #[doc(hidden)]
    pub fn hear(&mut self, from: ServerId, message: BootstrapMessage) -> Step {
        self.receive(from, message)
    }
}

impl RecoveredState {
    #[doc(hidden)]
    pub fn written(&self) -> LogId {
        self.last_log_id()
    }
}

impl Snapshot {
    #[doc(hidden)]
    pub fn founding(servers: Membership) -> Self {
        Self::bootstrap(servers)
    }
}

impl Store {
    #[doc(hidden)]
    pub fn take_news(&mut self) -> Vec<Topic> {
        self.take_changes()
    }
}

impl Sessions {
    #[doc(hidden)]
    pub fn resting(&self) -> impl Iterator<Item = (&Bytes, u64)> {
        self.lock_delays()
    }

    #[doc(hidden)]
    pub fn is_resting(&self, key: &[u8], at: u64) -> bool {
        self.has_lock_delay(key, at)
    }
}

impl Local {
    #[doc(hidden)]
    pub fn has_news(&self) -> bool {
        self.has_changes()
    }

    #[doc(hidden)]
    pub fn take_news(&mut self, store: &Store) -> Vec<Change> {
        self.take_changes(store)
    }

    #[doc(hidden)]
    pub fn untold(&mut self, change: &Change) {
        self.mark_unsynced(change);
    }
}

impl CheckKind {
    #[doc(hidden)]
    pub fn word(&self) -> &'static str {
        self.as_str()
    }
}

impl Reply {
    #[doc(hidden)]
    pub fn add_outside(&mut self, records: Vec<Record>) {
        self.add_external(records);
    }
}
