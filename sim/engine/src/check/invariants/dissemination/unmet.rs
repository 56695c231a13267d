//! The members that each process has neither seen join nor met by a join of its own, and the joins that may skip events because of
//! them (docs/agent/events.md, "Rare cases"). A member's join without replay may do that only if all of these conditions hold:
//!
//! - The peer lists an unmet member. If the host has dialed the peer, and the peer has an event for it, then that member must not
//!   have joined later than the peer.
//! - The host lacks one of the oldest events that it would accept from the peer, or the peer has none.
//! - The host is not returning to members that it has lost, or that its snapshot remembers.
//!
//! Once a peer has met all three, only the last condition applies to the remaining seeds of the same join.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use uwasa_core::command::Command;
use uwasa_core::node::Node;
use uwasa_core::pool::NodeId;
use uwasa_core::trace::{EventPath, IntentKind, MemberStatus, Trace};
use uwasa_sim_base::NodeSet;
use uwasa_sim_scenario::NodeIndex;

use crate::check::{Map, Stage};
use crate::fact::Fact;

#[derive(Debug, Default)]
pub(super) struct Unmet {
    by_host: Map<NodeIndex, NodeSet>,
    /// The joins without replay that are under way, by host and operation.
    plain_joins: BTreeMap<(NodeIndex, u64), PlainJoin>,
    /// The Lamport time below which each process refused events after its last merge, or at its start.
    floors: Map<NodeIndex, u64>,
    /// The members that the current input has added, and those that it has taken for alive again after they had failed.
    added: BTreeSet<NodeId>,
    revived: BTreeSet<NodeId>,
    /// In the current input, a peer without history has introduced a member that was unmet until then.
    has_introduced: bool,
}

#[derive(Debug)]
struct PlainJoin {
    seeds: Vec<SocketAddr>,
    /// The seeds whose events looked like history when the join began. When a seed's answer arrives, the seed has already merged
    /// the host's state, so it no longer shows what it has answered.
    with_history: Vec<NodeIndex>,
    /// The host may have skipped for an unmet member at an earlier seed.
    skips_rest: bool,
}

/// The circumstances of a push/pull that is marked as a join, and that ends while the host has a join under way.
#[derive(Clone, Copy)]
pub(super) struct OwnJoin {
    /// Otherwise the peer is joining the host at the same time.
    pub(super) has_dialed: bool,
    pub(super) is_first: bool,
    /// The host has left before, so its checks of seeds are joins without replay too.
    pub(super) is_returning: bool,
}

/// The place of a member in a set. All forged names share the last one.
fn place(id: NodeId, stage: Stage<'_>) -> NodeIndex {
    id.0.min(NodeIndex::try_from(stage.scene.nodes.len()).unwrap_or(NodeIndex::MAX))
}

fn node_of(host: NodeIndex, stage: Stage<'_>) -> Option<&Node> {
    stage.scene.nodes[host as usize].as_ref()
}

impl Unmet {
    pub(super) fn observe(&mut self, host: NodeIndex, fact: &Fact<'_>, stage: Stage<'_>) {
        match *fact {
            Fact::Input(_) => {
                self.added.clear();
                self.revived.clear();
                self.has_introduced = false;
            }
            Fact::Ended(_) => {
                self.by_host.remove(&host);
                self.floors.remove(&host);
                self.plain_joins.retain(|it, _| it.0 != host);
            }
            Fact::Asked { op, command: Command::Join { seeds, replay_events: false } } => {
                self.begin_join((host, op), seeds, stage);
            }
            Fact::Done { op, .. } => _ = self.plain_joins.remove(&(host, op)),
            Fact::Trace(&Trace::Status { subject, from: None, ltime, .. }) => {
                let empty = || NodeSet::new(stage.scene.nodes.len() + 1);
                if ltime == 0 {
                    let unmet = self.by_host.entry(host).or_insert_with(empty);
                    unmet.set(place(subject, stage), true);
                }
                self.added.insert(subject);
            }
            Fact::Trace(&Trace::Status {
                subject,
                from: Some(MemberStatus::Failed),
                to: Some(MemberStatus::Alive),
                ..
            }) => _ = self.revived.insert(subject),
            Fact::Trace(&Trace::IntentAccepted {
                subject: Some(subject),
                kind: IntentKind::Join,
                path,
                ..
            }) => {
                // After the merge, the host's event clock is at least that of the peer.
                let has_no_history = |own: &Node| own.info().event_time <= self.floor(host).max(1);
                if path == EventPath::Gossip || node_of(host, stage).is_some_and(has_no_history) {
                    self.has_introduced |=
                        path != EventPath::Gossip && self.is_noted(host, subject, stage);
                    self.meet(host, subject, stage);
                }
            }
            _ => {}
        }
    }

    fn floor(&self, host: NodeIndex) -> u64 {
        self.floors.get(&host).copied().unwrap_or(0)
    }

    fn is_noted(&self, host: NodeIndex, member: NodeId, stage: Stage<'_>) -> bool {
        self.by_host.get(&host).is_some_and(|it| it.contains(place(member, stage)))
    }

    fn meet(&mut self, host: NodeIndex, member: NodeId, stage: Stage<'_>) {
        let is_real = (member.0 as usize) < stage.scene.nodes.len();
        if let Some(unmet) = self.by_host.get_mut(&host).filter(|_| is_real) {
            unmet.set(member.0, false);
        }
    }

    fn begin_join(&mut self, key: (NodeIndex, u64), seeds: &[SocketAddr], stage: Stage<'_>) {
        let (host, topology) = (key.0, &stage.scene.fabric.topology);
        self.floors.extend(node_of(host, stage).map(|it| (host, it.event_floor())));
        let with_history = seeds.iter().filter_map(|&seed| {
            let peer = topology.resolve(host, seed)?.node;
            let has_events = node_of(peer, stage)?.info().event_time > 1;
            let is_seed = seed == topology.advertise(peer);
            (has_events && self.looks_like_history([host, peer], is_seed, stage)).then_some(peer)
        });
        let join = PlainJoin {
            seeds: seeds.to_vec(),
            with_history: with_history.collect(),
            skips_rest: false,
        };
        self.plain_joins.insert(key, join);
    }

    /// The first two conditions of this module. `is_seed`: the host can tell which member of the state is the peer.
    fn looks_like_history(
        &self,
        [host, peer]: [NodeIndex; 2],
        is_seed: bool,
        stage: Stage<'_>,
    ) -> bool {
        let Some(own) = node_of(host, stage) else { return false };
        let is_unmet = |id| {
            id != own.id() && (self.is_noted(host, id, stage) || own.member_status(id).is_none())
        };
        let (pool, buffer) = (stage.scene.pool, stage.scene.scenario.config.event_buffer);
        // The peer may have ended since it wrote its state.
        let Some(peer) = node_of(peer, stage) else {
            return own.members(pool).any(|it| is_unmet(it.id));
        };
        let floor = self.floor(host).max(own.info().event_time.saturating_sub(buffer.into()));
        let oldest = peer.buffered_events().map(|it| it.0).filter(|it| *it >= floor).min();
        let mut oldest_events = peer.buffered_events().filter(|it| Some(it.0) == oldest);
        if oldest.is_some() && oldest_events.all(|it| own.buffered_events().any(|had| had == it)) {
            return false;
        }
        let seed = peer.member(peer.id(), pool).filter(|_| is_seed && oldest.is_some());
        let latest = seed.map_or(u64::MAX, |it| it.status_ltime);
        peer.members(pool).any(|it| it.status_ltime <= latest && is_unmet(it.id))
    }

    /// Whether the peer lists a member that the host had lost, or that the host knew after a restart from its snapshot.
    fn is_back_in_own_cluster(&self, own: &Node, peer: &Node, stage: Stage<'_>) -> bool {
        let mut common = own
            .members(stage.scene.pool)
            .filter(|it| it.id != own.id() && peer.member_status(it.id).is_some());
        common.any(|it| {
            it.status == MemberStatus::Failed
                || self.revived.contains(&it.id)
                || own.has_resumed_events() && !self.added.contains(&it.id)
        })
    }

    /// A host has merged the state of `peer` during a join of its own. Returns whether it may have skipped events for an unmet
    /// member.
    pub(super) fn joined(
        &mut self,
        [host, peer]: [NodeIndex; 2],
        join: OwnJoin,
        stage: Stage<'_>,
    ) -> bool {
        let (scene, its) = (stage.scene, node_of(peer, stage));
        let Some(own) = node_of(host, stage) else { return false };
        let plain = || self.plain_joins.range((host, 0)..=(host, u64::MAX)).map(|it| it.1);
        let is_plain = join.is_returning || plain().next().is_some();
        let live =
            own.member(NodeId(peer), scene.pool).filter(|it| it.status == MemberStatus::Alive);
        let is_seed = join.has_dialed
            && live.is_some_and(|peer| {
                plain().any(|it| it.seeds.contains(&peer.profile.socket_addr()))
            });
        let is_back = its.is_some_and(|it| self.is_back_in_own_cluster(own, it, stage));
        let applies = is_plain
            && !is_back
            && scene.scenario.config.rules_of(stage.host(host)).catch_up_events;
        let may_skip = applies
            && (plain().any(|it| it.skips_rest || it.with_history.contains(&peer))
                || self.looks_like_history([host, peer], is_seed, stage));
        // A peer without history has introduced its members by now. Nothing is lost there, but the next seed is skipped too.
        if may_skip || applies && self.has_introduced {
            let joins = self.plain_joins.range_mut((host, 0)..=(host, u64::MAX));
            joins.for_each(|it| it.1.skips_rest = true);
        }
        let has_skipped = self.floor(host) < own.event_floor();
        self.floors.insert(host, own.event_floor());
        if is_seed {
            self.meet(host, NodeId(peer), stage);
        }
        // A later join without replay that has skipped nothing introduces none of the peer's other members.
        if join.is_first || !is_plain || is_back || has_skipped {
            let lists = |id| its.is_none_or(|it| it.member_status(id).is_some());
            let listed = own.members(scene.pool).filter(|it| it.id != own.id() && lists(it.id));
            let listed = Vec::from_iter(listed.map(|it| (it.id, it.status_ltime > 0)));
            let has_one_founder = listed.iter().filter(|it| !it.1).count() == 1;
            for (id, _) in listed.into_iter().filter(|it| it.1 || has_one_founder) {
                self.meet(host, id, stage);
            }
        }
        may_skip
    }
}

#[cfg(test)]
mod tests {
    use crate::check::testing::Stand;

    /// `host3` is cut off for `cut` seconds. Meanwhile `host6` joins, and `host1` sends `deploy`. `host3` then joins `seed`.
    fn missed(cut: u64, seed: &str, other_work: &str) -> String {
        format!(
            "title = 't'\nnodes = 6\nduration = '200s'\nstart = {{ kind = 'cold', join = ['host1'] }}
            node = [{{ name = 'host6', at = '20.05s' }}]
            fault = [{{ at = '20s', for = '{cut}s', partition = 'host3' }}]
            work = [{other_work}
                {{ at = '20.2s', event = 'deploy', from = 'host1', coalesce = false }},
                {{ at = '{}.001s', join = 'host3', to = ['{seed}'] }}]",
            20 + cut
        )
    }

    /// The product runs the event. One that skips events at every join, as Serf does, must be found out.
    fn assert_demands_the_event(text: &str) {
        assert!(Stand::with_secret("dissemination", text, "").passes());
        let mut skips = Stand::with_secret("dissemination", text, "config.catch_up_events = false");
        assert!(skips.fails_with("host3 never received event \"deploy\""));
    }

    #[test]
    fn a_member_that_has_joined_later_than_the_seed_excuses_no_skip() {
        assert_demands_the_event(&missed(3, "host1", ""));
    }

    #[test]
    fn an_unmet_member_excuses_no_skip_if_the_host_has_the_oldest_event_of_the_seed() {
        // The second join of `host1` is later than that of `host6`.
        let work = "{ at = '10s', event = 'earlier', from = 'host1' },
            { at = '21s', join = 'host1', to = ['host2'] },";
        assert_demands_the_event(&missed(3, "host1", work));
    }

    #[test]
    fn an_unmet_seed_excuses_no_skip_if_it_lists_a_member_that_the_host_has_lost() {
        assert_demands_the_event(&missed(40, "host6", ""));
    }

    #[test]
    fn a_second_seed_excuses_no_skip_if_the_first_lists_no_unmet_member_that_counts() {
        assert_demands_the_event(&missed(3, "host1', 'host2", ""));
    }

    /// `host3` and `host6` miss the event together, and `host3` has not seen `host6` join.
    #[test]
    fn an_unmet_seed_without_events_excuses_the_skip_at_the_next_seed() {
        let text = "title = 't'\nnodes = 6\nduration = '200s'\nstart = { kind = 'cold', join = ['host1'] }
            node = [{ name = 'host6', at = '20.05s' }]
            fault = [{ at = '20s', for = '4s', partition = 'host3' }, { at = '21s', for = '3s', partition = 'host6' }]
            work = [{ at = '21.2s', event = 'deploy', from = 'host1', coalesce = false },
                { at = '24.001s', join = 'host3', to = ['host6', 'host1'] }]";
        assert_eq!(Stand::with_secret("dissemination", text, "").violations(), 0);
    }

    #[test]
    fn an_unmet_seed_excuses_the_skip_of_its_oldest_event() {
        let text = missed(3, "host6", "");
        assert_eq!(Stand::with_secret("dissemination", &text, "").violations(), 0);
    }
}
