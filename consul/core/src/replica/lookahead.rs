//! The state at the end of a leader's log. An entry that is appended now is applied to exactly that state, or never.

use crate::mutant::Planted;
use crate::raft::{self, RaftNode};
use crate::store::Store;

/// The last such state with its term. It is kept so that a burst of writes applies no entry more than twice.
#[derive(Default)]
pub(super) struct Lookahead(Option<(u64, Box<Store>)>);

impl Lookahead {
    pub(super) fn state(&mut self, applied: &Store, raft: &RaftNode, mutant: Planted) -> &Store {
        self.release(applied, raft);
        let (_, store) = self.0.get_or_insert_with(|| (raft.term(), Box::new(applied.clone())));
        for index in store.index() + 1..=raft.last() {
            if let Some(content) = raft.content(index) {
                raft::apply(store, index, &content, mutant);
            }
        }
        store.take_changed();
        store
    }

    /// Drops the state once the applied one has caught up, or another leader may have replaced entries.
    pub(super) fn release(&mut self, applied: &Store, raft: &RaftNode) {
        self.0.take_if(|(term, store)| *term != raft.term() || store.index() <= applied.index());
    }
}
