//! Stray servers: the originals of moved servers, and copies that were made for another purpose.
//!
//! A stray runs and gossips, but has no applications, and the checkers take its host for powered off. So they stay on, and
//! report a request that a stray has answered as they would any other wrong answer.

use std::collections::BTreeMap;

use uwasa_consul_core::storage::Files as _;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_engine::world::application::Effect;
use uwasa_sim_scenario::NodeIndex;

use super::Cluster;
use super::admin::image_of;
use super::host::Host;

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

/// The originals of moved servers whose cluster has had no leader since the move. If they ran, they could rightly be the
/// cluster, which the checkers do not watch.
#[derive(Default)]
pub(super) struct Originals {
    /// For each: whether the scenario has started it.
    not_retired: BTreeMap<NodeIndex, bool>,
}

/// The cluster that a client would use after a restart.
fn own_cluster(host: &Host) -> Option<u64> {
    let file = host.disk.files.read("known-servers.json").ok()?;
    serde_json::from_slice::<serde_json::Value>(&file).ok()?["cluster"].as_u64()
}

impl Cluster {
    /// Returns whether the start of this host's agent has to wait for a leader.
    pub(super) fn postpone_stray(&mut self, host: NodeIndex, notes: &mut Vec<String>) -> bool {
        let Some(is_due) = self.originals.not_retired.get_mut(&host) else { return false };
        *is_due = true;
        let (at, name) = (nanos_text(self.facts.now), &self.hosts[host as usize].context.node);
        notes.push(format!(
            "at {at} the stray server on {name} does not start yet: it waits until the moved servers have a leader, and their clients have followed."
        ));
        self.effects.push(Effect::Quit(host));
        true
    }

    /// The originals of moved servers are retired once this server leads, and every client that runs has stored its cluster.
    pub(super) fn retire_originals(&mut self, server: NodeIndex) {
        let Some(agent) = self.hosts[server as usize].agent() else { return };
        let has_followed = |it: &Host| {
            it.is_server || it.state != HostState::Up || own_cluster(it) == agent.hello().cluster
        };
        if !self.originals.not_retired.is_empty()
            && agent.view().status.leads
            && self.hosts.iter().all(has_followed)
        {
            let due = std::mem::take(&mut self.originals.not_retired).into_iter().filter(|it| it.1);
            self.effects.extend(due.map(|(host, _)| Effect::Restart(host)));
        }
    }

    pub(super) fn move_copy(&mut self, from: NodeIndex, to: NodeIndex) {
        let original = self.hosts[from as usize].disk.files.clone();
        let image = image_of(&original);
        self.move_disk(from, to);
        self.hosts[from as usize].disk.files = original;
        let copy = &mut self.hosts[to as usize].disk;
        (copy.files, copy.new_files) = (Default::default(), image);
        copy.files.mark_copied();
        self.make_stray(from);
        if self.leader().is_none() {
            self.originals.not_retired.insert(from, false);
        }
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
