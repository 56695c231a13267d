//! Which cluster a client uses. Gossip can show it several: retired servers that have booted again, a copy of its cluster, the
//! servers of HashiCorp's Consul, or a cluster whose gossip pool has merged with its own. Each has other data.
//!
//! [`rules::choose`] decides, from what the client remembers and what the [`Survey`] has heard. A [`Chooser`] keeps those two up to
//! date, and observes the servers that the client does not call.

mod claim;
mod doubt;
mod rules;
mod survey;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};

use uwasa_core::time::{Instant, SECOND};

use claim::HeardClaims;
pub use claim::{Claim, ClaimError};
use rules::{Choice, Scene, Sighting};
use survey::{LEADER_TIMEOUT, Survey};

use super::known_servers::{Cluster, KnownServers};
use super::links::Links;
use crate::agent::io::{Input, LinkId, Member, Output};
use crate::rpc::{Hello, Message};

/// How often the choice is reviewed, and an observer dialled again, while there is more than one cluster.
pub(in crate::agent) const REVIEW_INTERVAL: u64 = SECOND;
/// Anti-entropy runs each minute. After a longer gap than this the client may have been suspended, and have missed a move.
const SYNC_GAP_MAX: u64 = 150 * SECOND;
/// A doubt is logged once it has lasted this long, because an ordinary move causes a short one. Then it is repeated.
const FIRST_WARNING: u64 = 5 * SECOND;
const WARNING_INTERVAL: u64 = 60 * SECOND;

/// What the agent must do after a review.
pub(in crate::agent) struct Review {
    /// The client now uses another cluster, or none.
    pub(in crate::agent) is_changed: bool,
    /// Another cluster has appeared. A sync shows whether the client's own runs beside it.
    pub(in crate::agent) needs_sync: bool,
    /// Time alone may change the choice.
    pub(in crate::agent) is_open: bool,
}

#[derive(Default)]
pub(in crate::agent) struct Chooser {
    pub(in crate::agent) memory: KnownServers,
    survey: Survey,
    scene: Scene,
    choice: Choice,
    /// The first and the last sync with the client's own cluster since its service last had a break.
    served: Option<(Instant, Instant)>,
    /// The other clusters that the log has named, each with whether it had restored a backup of the client's own.
    logged: BTreeSet<(Cluster, bool)>,
    warn_at: Option<Instant>,
    claims: HeardClaims,
}

impl Chooser {
    pub(super) fn new(memory: KnownServers) -> Self {
        Self { memory, ..Self::default() }
    }

    /// Whether the client calls Consul's servers; `None` while it calls no server of either kind.
    pub(in crate::agent) fn uses_consul(&self) -> Option<bool> {
        let is_idle = matches!(self.choice, Choice::Wait(_)) || self.survey.servers.is_empty();
        (!is_idle).then(|| self.choice.cluster() == Some(Cluster::Consul))
    }

    /// Whether the client may call the server of this name.
    pub(in crate::agent) fn admits(&self, name: &str) -> bool {
        !matches!(self.choice, Choice::Wait(_))
            && self.survey.servers.get(name).is_some_and(|it| it.suits(self.choice.cluster()))
    }

    /// Why the client does not use a cluster that runs, and the remedy.
    pub(super) fn doubt(&self) -> Option<String> {
        self.choice.doubt().map(ToString::to_string)
    }

    /// Whether the client has a [`Self::doubt`].
    pub(in crate::agent) const fn is_waiting(&self) -> bool {
        self.choice.doubt().is_some()
    }

    /// The name of the server that this link observes.
    pub(in crate::agent) fn observed(&self, link: LinkId) -> Option<&String> {
        self.survey.servers.iter().find(|(_, it)| it.observer == Some(link)).map(|(name, _)| name)
    }

    /// Whether this link only observes another cluster, while the client's own serves it.
    pub(in crate::agent) fn is_dispensable(&self, link: LinkId) -> bool {
        self.served.is_some() && self.observed(link).is_some()
    }

    /// Whether this input concerns a link that only observes its server.
    pub(in crate::agent) fn observes(&self, input: &Input) -> bool {
        link_of(input).is_some_and(|link| self.observed(link).is_some())
    }

    /// Takes an input for which [`Self::observes`] holds.
    pub(in crate::agent) fn on_observer(&mut self, input: &Input, datacenter: &str) {
        let Some(name) = link_of(input).and_then(|link| self.observed(link)).cloned() else {
            return;
        };
        match input {
            Input::Connected { peer, .. } | Input::Message(_, Message::Hello(peer))
                if peer.is_foreign(datacenter) => {}
            Input::Connected { peer, .. } | Input::Message(_, Message::Hello(peer)) => {
                self.on_greeting(&name, peer);
            }
            Input::Message(_, Message::Leaderless(it)) => self.on_leaderless(&name, *it),
            Input::Closed(_) => {
                self.survey.servers.get_mut(&name).into_iter().for_each(|it| it.observer = None);
            }
            _ => {}
        }
    }

    pub(in crate::agent) fn on_greeting(&mut self, name: &str, hello: &Hello) {
        self.survey.greet(name, hello);
    }

    pub(in crate::agent) fn on_leaderless(&mut self, name: &str, is_leaderless: bool) {
        if let Some(server) = self.survey.servers.get_mut(name) {
            server.has_leader = !is_leaderless;
        }
    }

    /// Chooses again, and opens and closes the observers.
    pub(in crate::agent) fn review<'a>(
        &mut self,
        members: impl Iterator<Item = &'a Member>,
        links: &mut Links,
        outputs: &mut VecDeque<Output>,
        now: Instant,
    ) -> Review {
        outputs.extend(self.survey.update(members, links).into_iter().map(Output::Close));
        self.scene = self.survey.scene(&self.memory, now);
        let own = self.scene.clusters.iter().find(|it| Some(it.cluster) == self.memory.own);
        let is_up = own.is_some_and(|it| !it.is_down);
        self.served = self.served.filter(|it| is_up && now.nanos_since(it.1) <= SYNC_GAP_MAX);
        self.scene.is_steady =
            self.served.is_some_and(|it| now.nanos_since(it.0) >= LEADER_TIMEOUT);
        let before = std::mem::replace(&mut self.choice, rules::choose(&self.memory, &self.scene));
        let is_served = is_up && self.choice.cluster() == self.memory.own;
        self.served = self.served.filter(|_| is_served);
        let is_observing = self.place_observers(is_served, links, outputs, now);
        self.warn_of_doubt(now);
        let is_waiting = |it: &Choice| matches!(it, Choice::Wait(_));
        Review {
            is_changed: before.cluster() != self.choice.cluster()
                || is_waiting(&before) != is_waiting(&self.choice),
            needs_sync: self.log_other_clusters(),
            is_open: is_observing
                || self.scene.clusters.len() > 1
                || !self.scene.unheard.is_empty(),
        }
    }

    /// Returns whether any server is to be observed. While its own cluster serves it, a client leaves alone the clusters that it
    /// has weighed already, so that these do not carry the connections of its whole datacenter. It keeps observing a retired
    /// cluster, because a restore would make that a copy.
    fn place_observers(
        &mut self,
        is_served: bool,
        links: &mut Links,
        outputs: &mut VecDeque<Output>,
        now: Instant,
    ) -> bool {
        let unheard = self.survey.unheard(&self.memory);
        let is_wanted = |(name, server): (&String, &survey::Server)| {
            let is_weighed = server.cluster().is_some_and(|it| self.memory.is_settled(it));
            unheard.contains(name) || !(self.admits(name) || is_served && is_weighed)
        };
        let wanted = Vec::from_iter(self.survey.servers.iter().map(is_wanted));
        for (server, is_wanted) in self.survey.servers.values_mut().zip(&wanted) {
            if !is_wanted {
                outputs.extend(server.observer.take().map(Output::Close));
            } else if server.observer.is_none() && server.next_dial <= now {
                let link = links.new_id();
                (server.observer, server.next_dial) = (Some(link), now.plus_nanos(REVIEW_INTERVAL));
                outputs.push_back(Output::Dial(link, server.addr));
            }
        }
        wanted.contains(&true)
    }

    fn warn_of_doubt(&mut self, now: Instant) {
        let first = now.plus_nanos(FIRST_WARNING);
        self.warn_at = self.choice.doubt().map(|_| self.warn_at.unwrap_or(first));
        if let Some(doubt) = self.choice.doubt().filter(|_| self.warn_at <= Some(now)) {
            tracing::warn!(target: "agent", "{doubt}");
            self.warn_at = Some(now.plus_nanos(WARNING_INTERVAL));
        }
    }

    /// The clusters with data beside `chosen` and the client's own, each with the name of one of its servers.
    fn others(&self, chosen: Option<Cluster>) -> Vec<(Cluster, String)> {
        let seen = self.scene.clusters.iter().filter(|it| !it.awaits_restore);
        let seen = seen.filter_map(|it| Some((it.cluster, it.servers.first()?)));
        let reported = self.survey.reported().map(|(id, name)| (Cluster::Uwasa(id), name));
        let is_other =
            |cluster| chosen.is_some_and(|it| it != cluster) && Some(cluster) != self.memory.own;
        let others = reported.chain(seen).filter(|(cluster, _)| is_other(*cluster));
        others.map(|(cluster, name)| (cluster, name.clone())).collect()
    }

    /// Returns whether there was a new one.
    fn log_other_clusters(&mut self) -> bool {
        let known = self.logged.len();
        for (cluster, name) in self.others(self.choice.cluster()) {
            let is_copy =
                |it: &Sighting| it.cluster == cluster && it.has_restored_own(&self.memory);
            if self.logged.insert((cluster, self.scene.clusters.iter().any(is_copy))) {
                tracing::warn!(
                    target: "agent",
                    "server {name} belongs to another cluster, and is not used: stop it if it is retired, or else keep the gossip of \
                     the two apart. See docs/consul/two-clusters.md"
                );
            }
        }
        self.logged.len() > known
    }

    /// The chosen cluster has answered a sync, and has a leader. That makes it the client's own.
    pub(super) fn confirm(&mut self, now: Instant) {
        let Some(chosen) = self.choice.cluster() else { return };
        self.bind(chosen);
        self.served = Some((self.served.map_or(now, |it| it.0), now));
    }

    /// Takes an event of a claim. Returns whether the client has made the claimed cluster its own.
    pub(in crate::agent) fn on_claim(&mut self, claim: Claim, now: Instant) -> bool {
        if !self.is_waiting() || !self.claims.is_confirmed_by(claim, now) {
            return false;
        }
        let (claimed, former) = (claim.cluster(), self.memory.own);
        let Some(found) = self.scene.clusters.iter().find(|it| it.cluster == claimed) else {
            tracing::warn!(target: "agent", "a cluster has claimed this agent, which reaches none of its servers: open their server port, and repeat the command");
            return false;
        };
        let servers = found.servers.join(", ");
        tracing::info!(target: "agent", "the cluster of {servers} has claimed this agent, which refuses the other clusters from now on");
        self.memory.rivals.extend(former.and_then(Cluster::id));
        self.bind(claimed);
        true
    }

    /// Makes a cluster the client's own, and remembers the clusters that it refuses from now on.
    fn bind(&mut self, chosen: Cluster) {
        let others = self.others(Some(chosen));
        let (memory, survey) = (&mut self.memory, &self.survey);
        let Some(sighting) = self.scene.clusters.iter().find(|it| it.cluster == chosen) else {
            return;
        };
        if memory.own != Some(chosen) {
            // If the operator has put a refused cluster in the place of the client's own, that one is the wrong one now.
            let replaced = memory.own.filter(|_| sighting.is_wrong(memory));
            memory.rivals.extend(replaced.and_then(Cluster::id));
            if !memory
                .own
                .and_then(Cluster::id)
                .is_some_and(|it| sighting.predecessors.contains(&it))
            {
                // The predecessors of the former cluster stay refused, but are not related to the new one.
                memory.rivals.append(&mut memory.predecessors);
                memory.restored_at = None;
            }
            memory.addresses.clear();
            (memory.own, self.served) = (Some(chosen), None);
        }
        memory.restored_at = memory.restored_at.max(Some(sighting.restored_at));
        // A predecessor is refused only until a fail-back. It is a rival too if it runs beside this cluster after its fail-back.
        for id in &sighting.predecessors {
            if memory.predecessors.insert(*id) {
                memory.rivals.remove(id);
            }
        }
        let others = others.iter().filter_map(|(cluster, _)| cluster.id());
        let copies = self.scene.clusters.iter().filter(|it| it.has_restored_own(memory));
        let rivals = others.filter(|id| !memory.predecessors.contains(id));
        let rivals = Vec::from_iter(rivals.chain(copies.filter_map(|it| it.cluster.id())));
        memory.rivals.extend(rivals);
        for refused in [&mut memory.rivals, &mut memory.predecessors] {
            refused.retain(|id| Some(*id) != chosen.id());
        }
        memory.origin_servers.extend(sighting.origin_servers.iter().cloned());
        memory.origin_servers.retain(|id| !sighting.node_ids.contains(id));
        if chosen == Cluster::Consul {
            memory.consul_servers.clear();
        } else {
            let retired = survey.consul_servers.iter().chain(&sighting.consul_servers);
            memory.consul_servers.extend(retired.cloned());
        }
        let suits =
            |name: &String| survey.servers.get(name).is_some_and(|it| it.suits(Some(chosen)));
        memory.addresses.retain(|name, _| suits(name));
        memory
            .addresses
            .extend(survey.members_of(chosen).map(|(name, it)| (name.clone(), it.addr)));
    }
}

const fn link_of(input: &Input) -> Option<LinkId> {
    match input {
        Input::Connected { link, .. } | Input::Message(link, _) | Input::Closed(link) => {
            Some(*link)
        }
        _ => None,
    }
}
