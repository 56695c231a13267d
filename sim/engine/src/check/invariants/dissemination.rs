//! `dissemination`: a user event reaches every process that has run since it was sent: first those on its side, and the others once the
//! sides have merged.
//!
//! An event is due at once after a push/pull with a node that has had it for 2 `tcp_timeout`. Otherwise it is due after the bound of
//! dissemination (`limits.rs`), which runs while the world is calm and all views are true. During a partial cut of up to 128 members, it
//! must follow the links that work in both directions, and reach a further host within the time of 25 such push/pulls. Source: SWIM 4.1;
//! docs/protocol.md, "Merge".
//!
//! These are exempt:
//!
//! - members that cannot find each other, as for `convergence`;
//! - nodes that were not in the sender's cluster, or were still in their first join;
//! - nodes that join without replay a peer with which they were not in one cluster when the event was sent;
//! - nodes that join anybody under Serf's rules, or without replay a peer that cannot tell the age of the event;
//! - an event that more later events have followed than the buffer holds;
//! - events that ask to be coalesced, and those that a push/pull brings after a newer such event of their name.

mod clusters;
mod foreign_joins;
mod paths;
mod shared;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use uwasa_core::command::{Command, OpError, Reply};
use uwasa_core::event::Event;
use uwasa_core::internal::knows_age;
use uwasa_core::pool::NodeId;
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_core::trace::{EventPath, MemberStatus, Trace};
use uwasa_sim_base::NodeSet;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::sides::Exemption;
use crate::check::{Finding, GossipChecker, Kind, Map, Set, Stage, views};
use crate::fact::{Arrived, Fact, Moment};
use clusters::Clusters;
use foreign_joins::{ForeignJoins, stranger_at};
use paths::Stall;
use shared::Shared;

/// The longest pause between two comparisons of the views with the truth.
const COMPARISON_MAX: Nanos = 10 * SECOND;

/// So many of the oldest events are followed through a partial cut.
const FOLLOWED_MAX: usize = 16;

/// The Lamport time, the name and the payload of an event.
type Id = (u64, Box<str>, Bytes);

/// An event that must reach all nodes.
#[derive(Debug)]
struct Sent {
    at: Nanos,
    /// The views had to be true already, so gossip alone is expected to spread it.
    is_prompt: bool,
    /// The processes that lack it.
    missing: NodeSet,
    /// The others on the side of its sender, until all of them have it.
    home: Option<NodeSet>,
    /// Those that were not in the sender's cluster, and may take it for an old one when they enter.
    outsiders: NodeSet,
    /// The start of the calm in which its deadline has passed.
    judged: Option<Nanos>,
    stall: Stall,
}

/// Events under way and who has had what.
#[derive(Debug, Default)]
pub(super) struct Checker {
    /// By operation: the name, the payload, and whether it may be coalesced.
    asked: Map<u64, (Box<str>, Bytes, bool)>,
    open: BTreeMap<Id, Sent>,
    /// When each host delivered each event that is still in the buffers.
    had: BTreeMap<Id, Map<NodeIndex, Nanos>>,
    /// The event, a host that lacked it, and a node that had it and whose state the host has since merged.
    offered: Vec<(Id, NodeIndex, NodeIndex)>,
    /// The Lamport time below which a process may ignore events.
    floors: Map<NodeIndex, u64>,
    /// The joins under way, with their hosts.
    joins: BTreeSet<(NodeIndex, u64)>,
    /// The joins that were under way at the first merge of a process. It is a member once they have ended.
    first_joins: BTreeSet<(NodeIndex, u64)>,
    foreign_joins: ForeignJoins,
    shared: Shared,
    clusters: Clusters,
    /// The Lamport times of the coalescable events of each name.
    coalesced: Map<Box<str>, BTreeSet<u64>>,
    /// The greatest Lamport time that each host has accepted outside a push/pull.
    heard: Map<NodeIndex, u64>,
    /// The greatest Lamport time that each host has accepted, or a host whose state it has merged.
    reached: Map<NodeIndex, u64>,
    /// The greatest Lamport time that a node has accepted.
    newest: u64,
    next_look: Nanos,
    /// The start of the calm in which all views were seen to be true, and when they were.
    agreed: Option<(Nanos, Nanos)>,
    next_comparison: Nanos,
    /// The last look at a partial cut.
    followed_at: Nanos,
}

impl Checker {
    fn sent(&mut self, Moment { at, node }: Moment, id: Id, coalesces: bool, stage: Stage<'_>) {
        if coalesces {
            self.coalesced.entry(id.1).or_default().insert(id.0);
            return;
        }
        let phase = stage.phase;
        if !phase.is_live(node) || !phase.members().contains(&node) {
            return;
        }
        let is_prompt = phase.calm().is_some_and(|(since, limits)| {
            phase.is_untouched()
                || !limits.is_lossy && at - since >= limits.convergence(phase.dead_len())
        });
        let mut missing = NodeSet::new(stage.scene.nodes.len());
        let (mut home, mut outsiders) = (missing.clone(), missing.clone());
        for host in phase.members().filter(|&it| it != node && phase.is_live(it)) {
            // If the sender's clock is behind, others may take the event for one from before their join or restart.
            let is_new = self.floors.get(&host).is_none_or(|floor| *floor <= id.0);
            if is_new || is_prompt && phase.connected(node, host) {
                missing.set(host, !self.had.get(&id).is_some_and(|it| it.contains_key(&host)));
                let is_entering = self
                    .joins
                    .range((host, 0)..=(host, u64::MAX))
                    .any(|it| self.first_joins.contains(it));
                outsiders.set(host, is_entering || !self.clusters.are_together(node, host));
                home.set(host, phase.common_side(node, host).is_some());
            }
        }
        let home = Some(home).filter(|it| !it.is_empty() || phase.members().len() == 1);
        self.open.entry(id).or_insert(Sent {
            at,
            is_prompt,
            missing,
            home,
            outsiders,
            judged: None,
            stall: Stall::default(),
        });
    }

    /// A command has ended: a join, or the sending of an event.
    fn done(&mut self, moment: Moment, op: u64, result: &Result<Reply, OpError>, stage: Stage<'_>) {
        let node = moment.node;
        if self.foreign_joins.end(node, op) && result.is_ok() {
            self.open.values_mut().for_each(|sent| _ = sent.outsiders.set(node, true));
        }
        if self.joins.remove(&(node, op)) && result.is_ok() {
            self.raise_floor(node, stage);
        } else if let (Some((name, payload, coalesces)), Ok(Reply::EventSent { ltime })) =
            (self.asked.remove(&op), result)
        {
            self.sent(moment, (*ltime, name, payload), coalesces, stage);
        }
    }

    /// From now on a process may ignore the events that can have reached its host, except those of its own cluster that it has missed.
    fn raise_floor(&mut self, host: NodeIndex, stage: Stage<'_>) {
        let bound = self.reached.get(&host).map_or(1, |it| it + 1);
        // The node's clock can only narrow the excuse.
        let floor = stage.scene.nodes[host as usize]
            .as_ref()
            .map_or(0, |it| it.info().event_time)
            .min(bound);
        self.floors.insert(host, floor);
        for (_, sent) in self.open.iter_mut().take_while(|(id, _)| id.0 < floor) {
            if sent.outsiders.contains(host) || !keeps_promise(host, stage) {
                sent.forget(host);
            }
        }
    }

    fn reach(&mut self, host: NodeIndex, ltime: u64) {
        let reached = self.reached.entry(host).or_default();
        *reached = ltime.max(*reached);
    }

    /// The greatest Lamport time that a peer's state can show. A peer in its own first join holds events back, and only its clock
    /// tells of those.
    fn reached_by(&self, peer: NodeIndex, stage: Stage<'_>) -> u64 {
        let is_joining = self.joins.range((peer, 0)..=(peer, u64::MAX)).next().is_some();
        let node = stage.scene.nodes[peer as usize].as_ref().filter(|_| is_joining);
        let held = node.map_or(0, |it| it.info().event_time.saturating_sub(1).min(self.newest));
        self.reached.get(&peer).copied().unwrap_or(0).max(held)
    }

    /// A process has merged the state of `peer`. If it has entered a cluster by that, it may have skipped events.
    fn allow_skip(
        &mut self,
        [host, peer]: [NodeIndex; 2],
        is_first: bool,
        is_join: bool,
        stage: Stage<'_>,
    ) {
        let joins = self.joins.range((host, 0)..=(host, u64::MAX));
        self.first_joins.extend(joins.clone().filter(|_| is_first));
        let is_own_join = is_join && joins.clone().next().is_some();
        let is_first_join = joins.clone().any(|it| self.first_joins.contains(it));
        if let Some(asked) = self.shared.plain_join(host, stage).filter(|_| is_own_join) {
            self.allow_plain_join([host, peer], asked, stage);
        }
        let peer = stage.scene.nodes[peer as usize].as_ref();
        // A host that has left is outside that peer's cluster, even if it has met others since.
        let has_left =
            peer.and_then(|it| it.member_status(NodeId(host))) == Some(MemberStatus::Left);
        // While a new process joins, other push/pulls may end first. Without the promise, they skip in place of the join.
        let is_entering = !keeps_promise(host, stage) && is_first_join;
        if (is_first || has_left) && keeps_promise(host, stage) || is_own_join || is_entering {
            self.raise_floor(host, stage);
        }
    }

    /// A join without replay skips what was sent before the two hosts were in one cluster, and the events whose age is not told.
    fn allow_plain_join(&mut self, [host, peer]: [NodeIndex; 2], asked: Nanos, stage: Stage<'_>) {
        let before = self.shared.skips_before([host, peer], asked, stage);
        let all_tell_ages = (0..).take(stage.scene.nodes.len()).all(|it| keeps_promise(it, stage));
        let peer_tells_age = |id: &Id| {
            let node = stage.scene.nodes[peer as usize].as_ref();
            self.had_at(id, peer, stage).is_some_and(|at| at < asked)
                && node.is_some_and(|it| knows_age(it, id.0, &id.1, &id.2))
        };
        let is_skipped =
            |id, sent: &Sent| sent.at < before || !all_tell_ages && !peer_tells_age(id);
        let skipped = self.open.iter().filter(|(id, sent)| is_skipped(id, sent));
        for id in Vec::from_iter(skipped.map(|it| it.0.clone())) {
            self.open.entry(id).and_modify(|sent| _ = sent.outsiders.set(host, true));
        }
    }

    /// A push/pull does not say whether an event is coalescable, so a newer coalescable one of its name may replace it, if a
    /// join would have skipped it under Serf's rules.
    fn accepted(&mut self, host: NodeIndex, ltime: u64, path: EventPath, stage: Stage<'_>) {
        self.newest = self.newest.max(ltime);
        self.reach(host, ltime);
        let heard = self.heard.entry(host).or_default();
        if path == EventPath::PushPull {
            let rules = stage.scene.scenario.config.rules_of(stage.host(host));
            let is_joining = self.joins.range((host, 0)..=(host, u64::MAX)).next().is_some();
            let may_be_added = is_joining || self.floors.get(&host).is_some_and(|it| ltime < *it);
            if rules.ordered_events && !may_be_added {
                return;
            }
            let first = |ltime| (ltime, Box::default(), Bytes::new());
            let same = self.open.range_mut(first(ltime)..first(ltime + 1));
            let next = |name: &str| self.coalesced.get(name)?.range(ltime + 1..).next().copied();
            let replaced = same.filter(|(id, _)| next(&id.1).is_some_and(|it| it <= *heard));
            replaced.for_each(|(_, sent)| sent.forget(host));
        } else {
            *heard = ltime.max(*heard);
        }
    }

    /// When the present process of a host delivered an event.
    fn had_at(&self, id: &Id, host: NodeIndex, stage: Stage<'_>) -> Option<Nanos> {
        let at = *self.had.get(id)?.get(&host)?;
        (at >= stage.phase.process(host).started_at).then_some(at)
    }

    fn merged(&mut self, moment: Moment, peer: NodeIndex, stage: Stage<'_>) {
        let over_link = || {
            let timeout = duration_nanos(stage.scene.scenario.config.tcp_timeout);
            let written = moment.at.checked_sub(2 * timeout)?;
            (paths::applies(stage) && stage.phase.exemptions.changed_at < written)
                .then_some(written)
        };
        let Some(written) = stage.phase.written_at(moment, peer).or_else(over_link) else { return };
        let lacked =
            self.open.iter().filter(|(_, it)| it.at < written && it.missing.contains(moment.node));
        let offered =
            lacked.filter(|(id, _)| self.had_at(id, peer, stage).is_some_and(|at| at < written));
        self.offered.extend(Vec::from_iter(offered.map(|(id, _)| (id.clone(), moment.node, peer))));
    }

    fn judge(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        let buffer = u64::from(stage.scene.scenario.config.event_buffer);
        let is_buffered = |id: &Id| self.newest + 1 < id.0.saturating_add(buffer);
        self.open.retain(|id, sent| {
            let is_home = sent.home.take_if(|home| home.common(&sent.missing) == 0);
            let is_done = sent.missing.is_empty();
            finding.exercised += u64::from(
                is_home.is_some() || is_done && self.had.get(id).is_some_and(|it| it.len() > 1),
            );
            !is_done && is_buffered(id)
        });
        self.had.retain(|id, _| is_buffered(id));
        let mut missed = Vec::new();
        for (id, host, peer) in std::mem::take(&mut self.offered) {
            if self.open.get(&id).is_some_and(|it| it.missing.contains(host)) {
                missed.push((
                    id,
                    host,
                    format!(", not even by its push/pull with {}", stage.host(peer)),
                ));
            }
        }
        missed.extend(
            self.overdue(at, stage).into_iter().map(|(id, host)| (id, host, String::new())),
        );
        let stalled = self.stalled(at, stage, finding);
        missed.extend(stalled.map(|(id, host)| (id, host, ", although it has a path".into())));
        for (id, host, how) in missed {
            if self.open.remove(&id).is_some() {
                finding.violate(at, || {
                    format!("{} never received event \"{}\"{how}", stage.host(host), id.1)
                });
            }
        }
    }

    /// During a partial cut: an event that has stopped spreading, and a host that it should have reached next.
    fn stalled(
        &mut self,
        at: Nanos,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) -> Option<(Id, NodeIndex)> {
        let time = at - std::mem::replace(&mut self.followed_at, at);
        if !paths::applies(stage) {
            let exempt =
                stage.phase.sides()?.exempt.iter().filter(|it| it.0 == Exemption::PartialCut);
            exempt.for_each(|(reason, share)| finding.excuse_share(reason.words(), time, *share));
            return None;
        }
        self.open.first_key_value()?;
        let links = paths::links(stage);
        for id in Vec::from_iter(self.open.keys().take(FOLLOWED_MAX).cloned()) {
            let missing = &self.open[&id].missing;
            let next = links.iter().flat_map(|&[one, other]| [(one, other), (other, one)]);
            let next =
                Vec::from_iter(next.filter(|it| {
                    missing.contains(it.1) && self.had_at(&id, it.0, stage).is_some()
                }));
            let stall = &mut self.open.get_mut(&id)?.stall;
            if stage.phase.since() + time >= at {
                *stall = Stall::default();
            } else if stall.extend(time, next.len(), stage) {
                return Some((id, next.first()?.1));
            }
        }
        None
    }

    /// The events whose deadline has passed, each with a host that lacks it.
    fn overdue(&mut self, at: Nanos, stage: Stage<'_>) -> Vec<(Id, NodeIndex)> {
        let (phase, since) = (stage.phase, stage.phase.since());
        let Some(sides) = phase.sides().filter(|_| phase.groups.is_some()) else {
            return Vec::new();
        };
        let is_prompt = |sent: &Sent| sent.is_prompt && (since < sent.at || phase.is_untouched());
        self.agreed.take_if(|(calm, _)| *calm != since);
        if self.agreed.is_none() && at >= self.next_comparison && !self.open.values().all(is_prompt)
        {
            self.next_comparison = at + (at - since).clamp(SECOND, COMPARISON_MAX);
            self.agreed = views::are_true(stage).then_some((since, at));
        }
        let limits = || sides.all.iter().filter(|it| it.len > 1).map(|it| &it.limits);
        let (mut due, gossip) = (Vec::new(), limits().map(|it| it.dissemination()).max());
        let Some((gossip, repair)) = gossip.zip(limits().map(|it| it.repair).max()) else {
            return Vec::new();
        };
        for (id, sent) in self.open.iter_mut().filter(|(_, it)| it.judged != Some(since)) {
            let (start, bound) = match self.agreed {
                _ if is_prompt(sent) => (sent.at, gossip),
                Some((_, agreed)) => (agreed.max(sent.at), repair),
                None => continue,
            };
            if at >= start.saturating_add(bound) {
                sent.judged = Some(since);
                due.push((id.clone(), start));
            }
        }
        due.into_iter()
            .filter_map(|(id, start)| self.first_owed(&id, start, stage).map(|it| (id, it)))
            .collect()
    }

    /// A host that lacks an event although a member of its group had it at `start`, and all others there pass it on.
    fn first_owed(&self, id: &Id, start: Nanos, stage: Stage<'_>) -> Option<NodeIndex> {
        let (missing, groups) = (&self.open[id].missing, stage.phase.groups.as_ref()?);
        let (mut holding, mut hindered) = (Set::default(), Set::default());
        for (host, _) in views::checked(stage).filter(|(host, _)| !missing.contains(*host)) {
            match self.had_at(id, host, stage) {
                Some(at) => holding.extend((at <= start).then(|| groups.of(host))),
                None => _ = hindered.insert(groups.of(host)),
            }
        }
        let is_owed = |host: &NodeIndex| {
            missing.contains(*host)
                && holding.contains(&groups.of(*host))
                && !hindered.contains(&groups.of(*host))
        };
        views::checked(stage).map(|(host, _)| host).find(is_owed)
    }
}

impl Sent {
    /// Nothing is demanded of this process any more.
    fn forget(&mut self, host: NodeIndex) {
        self.missing.set(host, false);
        self.stall = Stall::default();
    }
}

impl GossipChecker for Checker {
    fn kinds(&self) -> &'static [Kind] {
        &[
            Kind::Process,
            Kind::Input,
            Kind::Command,
            Kind::Event,
            Kind::Message,
            Kind::Status,
            Kind::Other,
        ]
    }

    fn observe(
        &mut self,
        moment: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        let Moment { at, node } = moment;
        let is_entering = self.clusters.observe(moment, fact, stage);
        self.shared.observe(moment, fact, is_entering);
        match fact {
            // An agent's own rejoin is no command, so every request counts as a join until it is known.
            Fact::Input(Arrived::Command { op }) => _ = self.joins.insert((node, *op)),
            Fact::Input(_) if at >= self.next_look => {
                self.next_look = at + SECOND;
                self.judge(at, stage, finding);
            }
            Fact::Started { restored: Some(_), .. } => self.raise_floor(node, stage),
            Fact::Ended(_) | Fact::LeaveAsked => {
                self.floors.remove(&node);
                self.joins.retain(|(host, _)| *host != node);
                self.open.values_mut().for_each(|sent| sent.forget(node));
            }
            Fact::Asked { op, command: Command::Join { seeds, replay_events } } => {
                let strangers = seeds.iter().filter_map(|it| stranger_at(*it, node, stage));
                self.foreign_joins.begin(node, *op, strangers.filter(|_| !replay_events));
            }
            Fact::Asked { op, command } => {
                self.joins.remove(&(node, *op));
                if let Command::UserEvent { name, payload, coalesce } = command {
                    let coalesces = *coalesce && is_coalescing(stage);
                    self.asked.insert(*op, (name.clone(), payload.clone(), coalesces));
                }
            }
            Fact::Done { op, result } => self.done(moment, *op, result, stage),
            Fact::Event(Event::User(event)) => {
                let id = (event.ltime, event.name.clone(), event.payload.clone());
                self.open.get_mut(&id).into_iter().for_each(|sent| sent.forget(node));
                self.had.entry(id).or_default().insert(node, at);
            }
            &Fact::Trace(&Trace::EventAccepted { ltime, path }) => {
                self.accepted(node, ltime, path, stage)
            }
            Fact::Trace(Trace::PushPullEnded { join, .. }) => {
                let Some(peer) = stage.phase.merged_from(fact) else { return };
                if *join {
                    self.foreign_joins.merged(node, peer);
                }
                self.reach(node, self.reached_by(peer, stage));
                self.allow_skip([node, peer], is_entering, *join, stage);
                self.merged(moment, peer, stage);
            }
            _ => {}
        }
    }

    fn is_waiting(&self, stage: Stage<'_>) -> bool {
        let (since, now) = (Some(stage.phase.since()), stage.scene.fabric.now);
        let mut open = self.open.iter().filter(|(_, it)| it.judged != since);
        open.any(|(id, _)| self.first_owed(id, now, stage).is_some())
    }

    fn finish(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        let mut unrest = Finding::default();
        stage.phase.excuse_unrest(at, &mut unrest);
        // `stalled` has counted the partial cuts that it could not follow.
        let others = unrest.excused.iter().filter(|it| it.0 != Exemption::PartialCut.words());
        others.for_each(|(reason, time)| finding.excuse(reason, *time));
        self.judge(at, stage, finding);
    }
}

/// Without `catch_up_events`, any join skips what a member has missed.
fn keeps_promise(host: NodeIndex, stage: Stage<'_>) -> bool {
    stage.scene.scenario.config.rules_of(stage.host(host)).catch_up_events
}

fn is_coalescing(stage: Stage<'_>) -> bool {
    let config = &stage.scene.scenario.config;
    !config.user_coalesce_period.is_zero() && !config.user_quiescent_period.is_zero()
}

#[cfg(test)]
mod tests {
    use uwasa_core::command::{Command, Reply};
    use uwasa_core::event::{Event, UserEvent};

    use crate::check::testing::Stand;
    use crate::fact::Fact;
    use bytes::Bytes;

    #[test]
    fn an_event_that_stays_with_its_sender_is_found() {
        let mut stand = Stand::new("dissemination", 3);
        let command =
            Command::UserEvent { name: "deploy".into(), payload: Bytes::new(), coalesce: false };
        stand.observe(0, &Fact::Asked { op: 1, command: &command });
        let event =
            UserEvent { ltime: 1, name: "deploy".into(), payload: Bytes::new(), coalesce: false };
        stand.observe(0, &Fact::Event(&Event::User(event)));
        stand.observe(0, &Fact::Done { op: 1, result: &Ok(Reply::EventSent { ltime: 1 }) });
        stand.wait(1_000_000_000_000);
        assert!(stand.fails_with("never received event \"deploy\""));
    }

    #[test]
    fn an_event_that_reaches_everybody_is_right() {
        let mut stand =
            Stand::run("dissemination", "[[work]]\nat = \"1s\"\nevent = \"deploy\"\n", 200);
        assert!(stand.passes());
    }

    #[test]
    fn an_event_soon_after_a_crash_is_judged_under_loss() {
        let rest = "network.loss = 0.05\nfault = [{ at = '1s', crash = ['host3'] }]\nwork = [{ at = '20s', event = 'deploy' }]";
        assert!(Stand::run("dissemination", rest, 25).passes());
    }
}
