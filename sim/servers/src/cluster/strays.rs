//! Stray servers: the originals of moved servers, and copies that were made for another purpose.
//!
//! A stray runs and gossips, but has no applications, and the checkers take its host for powered off. So they stay on, and
//! report a request that a stray has answered as they would any other wrong answer.

use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_scenario::NodeIndex;

use super::Cluster;
use super::admin::image_of;

/// Whether a fact would show a stray as a server of the cluster.
pub(super) const fn is_hidden(fact: &ServerFact) -> bool {
    matches!(
        fact,
        ServerFact::Host(_)
            | ServerFact::Paused
            | ServerFact::GoesOn
            | ServerFact::Ended
            | ServerFact::Votes { .. }
            | ServerFact::Synced { .. }
            | ServerFact::Final { .. }
    )
}

impl Cluster {
    pub(super) fn move_copy(&mut self, from: NodeIndex, to: NodeIndex) {
        let original = self.hosts[from as usize].disk.files.clone();
        let image = image_of(&original);
        self.move_disk(from, to);
        self.hosts[from as usize].disk.files = original;
        let copy = &mut self.hosts[to as usize].disk;
        (copy.files, copy.new_files) = (Default::default(), image);
        copy.files.mark_copied();
        self.make_stray(from);
    }

    pub(super) fn clone_to_stray(&mut self, original: NodeIndex, clone: NodeIndex) {
        self.clone_disk(original, clone);
        self.make_stray(clone);
    }

    fn make_stray(&mut self, host: NodeIndex) {
        self.set_state(host, HostState::Off);
        self.facts.strays.push(host);
    }

    /// Whether a server is still a stray. It is none once the cluster has added it, or its data directory is deleted.
    pub(super) fn review_stray(&mut self, host: NodeIndex) -> bool {
        let it = &mut self.hosts[host as usize];
        if !self.facts.strays.contains(&host) {
            return false;
        }
        if it
            .agent()
            .is_none_or(|it| it.hello().cluster.is_some() && !self.ledger.lists(it.hello()))
        {
            return true;
        }
        self.facts.strays.retain(|it| *it != host);
        let state = std::mem::replace(&mut it.state, HostState::Off);
        self.set_state(host, state);
        false
    }
}
