//! Reads of the state store without a caller.

use crate::acl::Authorizer;
use crate::entry::{Details, Operation};
use crate::store::{ApplyError, Found, Snapshot, Store};

impl Store {
    /// Runs a transaction without changing the store.
    ///
    /// # Errors
    /// The position and error of each failed operation.
    #[doc(hidden)]
    pub fn read(&self, steps: &[Operation]) -> Result<Vec<Found>, Vec<(usize, ApplyError)>> {
        self.read_as(steps, &Details::default(), Authorizer::open()).map(|(rows, _)| rows)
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
