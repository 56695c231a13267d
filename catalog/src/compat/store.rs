//! Reads of the state store without a caller.

use crate::acl::Authorizer;
use crate::entry::{Operation, TxnOp};
use crate::store::{ApplyError, Found, Rollback, Snapshot, Store};

impl Store {
    /// Runs a transaction without changing the store.
    ///
    /// # Errors
    /// The position and error of each failed operation.
    #[doc(hidden)]
    pub fn read(&self, steps: &[Operation]) -> Result<Vec<Found>, Vec<(usize, ApplyError)>> {
        let ops: Vec<_> = steps.iter().map(TxnOp::from).collect();
        self.read_as(&ops, Authorizer::open()).map(|(rows, _)| rows).map_err(Rollback::report)
    }
}

impl Snapshot {
    /// A partial snapshot: these nodes with their services and checks.
    #[must_use]
    #[doc(hidden)]
    pub fn of_nodes(store: &Store, names: &[String]) -> Self {
        Self::of_nodes_for(store, names, Authorizer::open())
    }
}
