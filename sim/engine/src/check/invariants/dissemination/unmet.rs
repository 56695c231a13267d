//! The members that each process has neither seen join nor met by a join of its own. When it joins a peer that lists one of them,
//! it cannot be told from a new host, and may skip that peer's events (docs/agent/events.md, "Rare cases").

use std::collections::BTreeSet;

use uwasa_core::command::Command;
use uwasa_core::internal::Correction;
use uwasa_core::pool::NodeId;
use uwasa_core::trace::{EventPath, IntentKind, Trace};
use uwasa_sim_base::NodeSet;
use uwasa_sim_scenario::NodeIndex;

use crate::check::{Map, Stage};
use crate::fact::Fact;

#[derive(Debug, Default)]
pub(super) struct Unmet {
    by_host: Map<NodeIndex, NodeSet>,
    /// The joins without replay that are under way, with their hosts.
    plain_joins: BTreeSet<(NodeIndex, u64)>,
}

/// The place of a member in a set. All forged names share the last one.
fn place(id: NodeId, stage: Stage<'_>) -> NodeIndex {
    id.0.min(NodeIndex::try_from(stage.scene.nodes.len()).unwrap_or(NodeIndex::MAX))
}

impl Unmet {
    pub(super) fn observe(&mut self, host: NodeIndex, fact: &Fact<'_>, stage: Stage<'_>) {
        match *fact {
            Fact::Ended(_) => {
                self.by_host.remove(&host);
                self.plain_joins.retain(|it| it.0 != host);
            }
            Fact::Asked { op, command: Command::Join { replay_events: false, .. } } => {
                self.plain_joins.insert((host, op));
            }
            Fact::Done { op, .. } => _ = self.plain_joins.remove(&(host, op)),
            Fact::Trace(&Trace::Status { subject, from: None, ltime: 0, .. }) => {
                let empty = || NodeSet::new(stage.scene.nodes.len() + 1);
                self.by_host.entry(host).or_insert_with(empty).set(place(subject, stage), true);
            }
            Fact::Trace(&Trace::IntentAccepted {
                subject: Some(subject),
                kind: IntentKind::Join,
                path: EventPath::Gossip,
                ..
            }) => self.meet(host, subject, stage),
            _ => {}
        }
    }

    fn meet(&mut self, host: NodeIndex, member: NodeId, stage: Stage<'_>) {
        let is_real = (member.0 as usize) < stage.scene.nodes.len();
        if let Some(unmet) = self.by_host.get_mut(&host).filter(|_| is_real) {
            unmet.set(member.0, false);
        }
    }

    /// A host has merged the state of `peer` during a join of its own. Returns whether it may have skipped events for an unmet
    /// member. `is_returning`: it has left before, so its checks of seeds are joins without replay too.
    pub(super) fn joined(
        &mut self,
        [host, peer]: [NodeIndex; 2],
        is_first_join: bool,
        is_returning: bool,
        stage: Stage<'_>,
    ) -> bool {
        let scene = stage.scene;
        let Some(own) = &scene.nodes[host as usize] else { return false };
        // The peer may have ended since it wrote its state.
        let lists = |id| {
            scene.nodes[peer as usize].as_ref().is_none_or(|it| it.member_status(id).is_some())
        };
        let listed = own.members(scene.pool).filter(|it| it.id != own.id() && lists(it.id));
        let listed = Vec::from_iter(listed.map(|it| (it.id, it.status_ltime > 0)));
        let is_unmet = |id| self.by_host.get(&host).is_some_and(|it| it.contains(place(id, stage)));
        let has_unmet = listed.iter().any(|it| is_unmet(it.0));
        let is_plain = self.plain_joins.range((host, 0)..=(host, u64::MAX)).next().is_some();
        // A later join without replay may deliver the peer's events, and then it introduces none of the peer's members.
        let introduces = is_first_join || !(is_plain || is_returning);
        let has_one_founder = listed.iter().filter(|it| !it.1).count() == 1;
        for (id, _) in listed.into_iter().filter(|it| introduces && (it.1 || has_one_founder)) {
            self.meet(host, id, stage);
        }
        has_unmet
            && (is_plain || is_returning)
            && Correction::Strangers.holds(&scene.scenario.config.rules_of(stage.host(host)))
    }
}
