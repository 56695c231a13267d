//! The known servers: gossip supplies their health, and their greetings their identity.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::CollectTree as _;

use super::Member;
use crate::entry::{Membership, Peer, ServerId};
use crate::replica::{ClusterId, GossipMember, Health};
use crate::rpc::{Hello, LEVEL};

/// Autopilot keeps at least this many voters, even if they have failed.
const VOTERS_MIN: usize = 3;

#[derive(Default)]
pub(super) struct Roster {
    /// That of this server. The servers of another cluster may have the same ids.
    pub(super) cluster: Option<ClusterId>,
    members: Vec<Member>,
    /// The greetings, including this server's, by node name: a node that loses its disk returns with a new server id.
    met: BTreeMap<String, Hello>,
    /// What the replica knows of them.
    pub(super) told: Vec<GossipMember>,
    /// Every stored id that a moved server has announced.
    moved: BTreeSet<ServerId>,
    /// Whether [`Self::news`] may have any. Most batches change nothing, and need not ask.
    pub(super) is_changed: bool,
}

impl Roster {
    pub(super) fn set_members(&mut self, members: Vec<Member>) {
        (self.members, self.is_changed) = (members, true);
    }

    /// Records a greeting. Returns whether it is new or has changed.
    pub(super) fn meet(&mut self, hello: Hello) -> bool {
        if hello.id == 0 || self.met.get(&hello.name) == Some(&hello) {
            return false;
        }
        self.moved.extend(hello.stored_id);
        // The server may have been renamed.
        self.met.retain(|_, known| known.id != hello.id || known.is_stranger_to(hello.cluster));
        self.met.insert(hello.name.clone(), hello);
        self.is_changed = true;
        true
    }

    /// The fewest voters that autopilot keeps: the largest `bootstrap_expect` of any live server, since later ones may have
    /// none.
    pub(super) fn voters_min(&self, servers: &Membership) -> usize {
        let ours = self.peers().filter(|hello| servers.get(hello.id).is_some());
        ours.map(|hello| hello.expect).fold(VOTERS_MIN, usize::max)
    }

    fn is_alive(&self, name: &str) -> bool {
        self.members.iter().any(|member| member.name == name && member.health == Health::Alive)
    }

    /// The greetings of the live servers.
    pub(super) fn living(&self) -> impl Iterator<Item = &Hello> {
        self.met.values().filter(|hello| self.is_alive(&hello.name))
    }

    /// The greetings, except those of other clusters.
    fn ours(&self) -> impl Iterator<Item = &Hello> {
        self.met.values().filter(|hello| !hello.is_stranger_to(self.cluster))
    }

    /// The live servers among those, with this one.
    pub(super) fn peers(&self) -> impl Iterator<Item = &Hello> {
        self.ours().filter(|hello| self.is_alive(&hello.name))
    }

    /// Whether a server has announced the protocol level of this one.
    pub(super) fn has_own_level(&self, id: ServerId) -> bool {
        self.ours().any(|hello| hello.id == id && hello.level == LEVEL)
    }

    /// The servers that are alive in gossip, and have not greeted.
    pub(super) fn ungreeted(&self) -> Vec<&str> {
        let alive = self.members.iter().filter(|member| member.health == Health::Alive);
        alive.map(|member| &*member.name).filter(|name| !self.met.contains_key(*name)).collect()
    }

    pub(super) fn is_running(&self, id: ServerId) -> bool {
        self.peers().any(|hello| hello.id == id)
    }

    /// Two live servers with the same data directory.
    pub(super) fn twins(&self) -> Option<[String; 2]> {
        let mut names = BTreeMap::new();
        self.peers().find_map(|it| {
            Some([names.insert(it.stored_id.unwrap_or(it.id), &it.name)?.clone(), it.name.clone()])
        })
    }

    pub(super) fn has_moved(&self, id: ServerId) -> bool {
        self.moved.contains(&id)
    }

    /// Whether a server runs with its data: under its id, waiting after a move, or under a new id.
    pub(super) fn is_in_sight(&self, id: ServerId, peer: &Peer) -> bool {
        self.peers().any(|it| {
            it.stored_id.unwrap_or(it.id) == id
                || it.node_id == peer.node_id && it.cluster.is_some()
        })
    }

    /// One live server of each cluster other than `own`.
    pub(super) fn other_clusters(&self, own: Option<ClusterId>) -> BTreeMap<ClusterId, String> {
        let others = self.living().filter(|hello| hello.cluster != own);
        others.filter_map(|hello| Some((hello.cluster?, hello.name.clone()))).collect_tree()
    }

    /// The id of a running cluster that a live server belongs to.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        self.living().find_map(|hello| hello.cluster)
    }

    /// The other live servers with the same `bootstrap_expect`.
    pub(super) fn seekers(&self, me: ServerId, expect: usize) -> BTreeMap<ServerId, Peer> {
        let seeks =
            |hello: &&Hello| hello.id != me && hello.expect == expect && self.is_alive(&hello.name);
        let peer = |hello: &Hello| {
            let (node_id, name) = (hello.node_id.clone(), hello.name.clone());
            (hello.id, Peer { node_id, name, votes: false })
        };
        self.met.values().filter(seeks).map(peer).collect_tree()
    }

    /// The health of the servers, if it has changed. Servers of other clusters are left out.
    pub(super) fn news(
        &mut self,
        cluster: Option<ClusterId>,
        servers: &Membership,
    ) -> Option<Vec<GossipMember>> {
        let known = |hello: &Hello, health| GossipMember {
            id: hello.id,
            node_id: hello.node_id.clone(),
            name: hello.name.clone(),
            health,
        };
        let is_ours = |hello: &&Hello| hello.cluster.is_none() || hello.cluster == cluster;
        let listed = |(id, peer): (ServerId, &Peer), health| {
            let Peer { node_id, name, .. } = peer.clone();
            GossipMember { id, node_id, name, health }
        };
        let unheard = || servers.all().filter(|(id, _)| self.ours().all(|hello| hello.id != *id));
        let living = self.members.iter().filter_map(|member| {
            if let Some(hello) = self.met.get(&member.name) {
                return Some(hello).filter(is_ours).map(|hello| known(hello, member.health));
            }
            // No greeting since this server started: it may have been down for a long time.
            let server = unheard().find(|(_, peer)| peer.name == member.name)?;
            Some(listed(server, member.health))
        });
        // A server counts as failed when its node has returned with another server id, and leaves with that node.
        let has_left =
            |name: &str| self.members.iter().any(|it| it.name == name && it.health == Health::Left);
        let replaced = unheard().filter(|(_, peer)| self.met.contains_key(&peer.name));
        let replaced = replaced.map(|server| {
            listed(server, if has_left(&server.1.name) { Health::Left } else { Health::Failed })
        });
        let all: Vec<GossipMember> = living.chain(replaced).collect();
        (all != self.told).then(|| {
            self.told.clone_from(&all);
            all
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(id: ServerId, name: &str, cluster: Option<ClusterId>) -> Hello {
        Hello { id, name: name.to_owned(), cluster, expect: 3, ..Hello::default() }
    }

    fn roster(names: &[(&str, Health)]) -> Roster {
        let member = |&(name, health): &(&str, Health)| Member { name: name.to_owned(), health };
        Roster { members: names.iter().map(member).collect(), ..Roster::default() }
    }

    fn told(roster: &mut Roster, servers: &Membership) -> Vec<(ServerId, Health)> {
        let known = roster.news(Some(1), servers).expect("news");
        known.iter().map(|known| (known.id, known.health)).collect()
    }

    #[test]
    fn an_empty_disk_makes_a_new_server_and_the_old_one_is_gone() {
        let mut roster = roster(&[("a", Health::Alive)]);
        roster.meet(hello(7, "a", Some(1)));
        assert_eq!(told(&mut roster, &Membership::default()), [(7, Health::Alive)]);
        assert_eq!(roster.news(Some(1), &Membership::default()), None, "nothing has happened");
        roster.meet(hello(8, "a", None));
        let expected = [(8, Health::Alive), (7, Health::Failed)];
        assert_eq!(told(&mut roster, &only(7, "a")), expected);
    }

    #[test]
    fn a_former_id_leaves_with_its_node() {
        let mut roster = roster(&[("a", Health::Left)]);
        roster.meet(hello(8, "a", None));
        assert_eq!(told(&mut roster, &only(7, "a")), [(8, Health::Left), (7, Health::Left)]);
    }

    fn only(id: ServerId, name: &str) -> Membership {
        Membership::voting([(id, Peer { name: name.to_owned(), ..Peer::default() })])
    }

    #[test]
    fn a_server_that_was_replaced_before_this_one_began_is_gone_too() {
        let mut roster = roster(&[("a", Health::Alive)]);
        roster.meet(hello(8, "a", None));
        assert_eq!(told(&mut roster, &only(7, "a")), [(8, Health::Alive), (7, Health::Failed)]);
    }

    #[test]
    fn a_renamed_server_does_not_fail_with_its_old_name() {
        let mut roster = roster(&[("a", Health::Failed), ("b", Health::Alive)]);
        roster.meet(hello(7, "a", Some(1)));
        roster.meet(hello(7, "b", Some(1)));
        assert_eq!(told(&mut roster, &only(7, "a")), [(7, Health::Alive)]);
    }

    #[test]
    fn a_server_that_died_before_this_one_began_is_known_by_its_name() {
        let mut roster = roster(&[("a", Health::Failed), ("other", Health::Alive)]);
        roster.meet(hello(9, "other", Some(2)));
        let servers = only(7, "a");
        assert_eq!(told(&mut roster, &servers), [(7, Health::Failed)], "and no other cluster's");
    }

    #[test]
    fn only_servers_that_seek_as_many_begin_together() {
        let mut roster =
            roster(&[("a", Health::Alive), ("b", Health::Alive), ("c", Health::Failed)]);
        roster.meet(hello(1, "a", None));
        roster.meet(hello(3, "c", None));
        roster.meet(Hello { expect: 5, ..hello(2, "b", None) });
        roster.meet(hello(0, "client", None));
        assert_eq!(roster.seekers(4, 3).into_keys().collect::<Vec<_>>(), [1]);
        assert_eq!(roster.cluster(), None);
        roster.meet(hello(1, "a", Some(5)));
        assert_eq!(roster.cluster(), Some(5));
    }
}
