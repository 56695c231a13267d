//! Processes: how the node on a host starts, and how it ends.

use std::collections::BTreeMap;
use std::sync::Arc;

use uwasa_core::config::StateRules;
use uwasa_core::config::{Config, Identity, Options};
use uwasa_core::event::ShutDownReason;
use uwasa_core::internal::{Past, set_baseline, with_replay};
use uwasa_core::io::{Control, Cx, Input};
use uwasa_core::node::{Node, WarmView};
use uwasa_core::rng::Rng;
use uwasa_core::snapshot::Restored;
use uwasa_core::tags::Tags;
use uwasa_core::time::Instant;
use uwasa_core::trace::MemberState;
use uwasa_core::why::Source;
use uwasa_core::wire;
use uwasa_sim_base::nanos_text;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::World;
use super::disk::Disk;
use super::guest::Notice;
use super::host::Alarm;
use crate::fact::{End, Fact, GroundTruth, Refusal};
use crate::net::streams::Delivered;
use crate::net::{Power, Presence, Waiting};
use crate::observer::Io;
use crate::totals::Totals;

/// Number of the first node stream.
const NODE_STREAMS: u64 = 1 << 32;
/// Number of the first stream of damage to snapshots; one per host follows. Link streams lie below.
const DISK_STREAMS: u64 = 3 << 32;

impl World<'_> {
    /// Builds every member that does not arrive later, in the middle of a cluster that has been there for long.
    pub(crate) fn start_warm(&mut self, arrivals: &BTreeMap<NodeIndex, Nanos>) {
        let count = self.scenario.members_len();
        let present = Vec::from_iter((0..count).filter(|node| !arrivals.contains_key(node)));
        let identities: Vec<_> = present.iter().map(|&node| self.identity(node)).collect();
        let view = WarmView::new(&self.scenario.config, &identities, &mut self.pool);
        if self.sampling.is_some() {
            set_baseline(&mut self.outbox, &view, &self.pool);
        }
        self.emit_truth(GroundTruth::StartedWarm);
        for (&node, identity) in present.iter().zip(&identities) {
            self.live.set(node, true);
            self.fabric.presence[node as usize] = Presence::running(1);
            self.fill_disk(node, &present);
            self.hosts[node as usize].tags = self.first_tags(node);
            let seed = self.node_seed(node, 1);
            let config = self.config_of(node);
            let mut cx = Cx { now: Instant::ZERO, pool: &mut self.pool, out: &mut self.outbox };
            let built = Node::warm(config, identity, seed, &view, &mut cx);
            self.nodes[node as usize] = Some(built);
            self.emit(node, &Fact::Started { life: 1, restored: None });
            let driver = self.driver_of(node);
            self.show_file(node, &|file| Io::Started { now: 0, file, is_warm: true, driver });
            self.notify_guest(node, Notice::Started { is_warm: true });
            self.after_input(node, Source::Own);
        }
    }

    pub(super) fn show_file(&mut self, node: NodeIndex, io: &dyn Fn(&[u8]) -> Io<'_>) {
        let file = self.hosts[node as usize].disk.as_ref().map_or(&[][..], Disk::file);
        self.observers.emit_io(node, io(file), view!(self));
    }

    /// The snapshot of a long-running process lists all members.
    fn fill_disk(&mut self, node: NodeIndex, present: &[NodeIndex]) {
        let rules = self.rules_of(node);
        if let Some(disk) = &mut self.hosts[node as usize].disk {
            let members = present.iter().map(|it| &self.scenario.nodes[*it as usize]);
            disk.fill(members.map(|spec| (spec.name.as_str(), spec.advertise)));
            if rules.catch_up_events {
                disk.add_event_clock(self.scenario.protocol_name(node));
            }
        }
        self.open_disk(node);
    }

    fn rules_of(&self, node: NodeIndex) -> StateRules {
        self.scenario.config.rules_of(self.scenario.node_name(node))
    }

    fn open_disk(&mut self, node: NodeIndex) -> Option<(Restored, Past)> {
        let (rules, rejoins) = (self.rules_of(node), self.scenario.config.rejoin_after_leave);
        let disk = self.hosts[node as usize].disk.as_mut()?;
        let past = Past::read(disk.file(), self.scenario.protocol_name(node), rejoins, &rules);
        let restored = disk.open(rejoins);
        if rules.catch_up_events {
            disk.sync_events(&past);
        }
        Some((restored, past))
    }

    /// Builds the node of a process that starts now, with what is on its disk; whether it finds members there to rejoin.
    pub(crate) fn start_node(&mut self, node: NodeIndex) -> bool {
        let presence = &mut self.fabric.presence[node as usize];
        *presence = Presence { slow: presence.slow, ..Presence::running(presence.life + 1) };
        let life = presence.life;
        self.live.set(node, true);
        self.emit_truth(GroundTruth::Started { node, life });
        self.note_process();
        let tags = self.first_tags(node);
        let host = &mut self.hosts[node as usize];
        host.tags = tags;
        let (restored, past) = self.open_disk(node).unzip();
        let restored = restored.filter(|it| *it != Restored::default());
        self.fabric.totals.snapshot_restarts += u64::from(restored.is_some());
        let (identity, seed) = (self.identity(node), self.node_seed(node, life));
        let config = self.config_of(node);
        let now = self.local_now(node);
        let mut cx = Cx { now, pool: &mut self.pool, out: &mut self.outbox };
        let mut built = match &restored {
            Some(restored) => Node::restore(config, &identity, seed, restored, &mut cx),
            None => Node::new(config, identity, seed, &mut cx),
        };
        if let Some(past) = &past {
            built.handle(Input::Control(Control::Recall(past)), &mut cx);
        }
        self.nodes[node as usize] = Some(built);
        self.hosts[node as usize].clock_lag = self.clock_lag(node);
        let clocks = restored.as_ref().map(|it| it.clocks);
        self.emit(node, &Fact::Started { life, restored: clocks });
        let (now, driver) = (now.as_nanos(), self.driver_of(node));
        self.show_file(node, &|file| Io::Started { now, file, is_warm: false, driver });
        self.notify_guest(node, Notice::Started { is_warm: false });
        self.after_input(node, Source::Own);
        let own_name = self.scenario.protocol_name(node);
        restored.is_some_and(|it| it.seeds(own_name).next().is_some())
    }

    /// A node has stopped itself: its process ends in good order, and others will find it dead.
    pub(crate) fn on_shut_down(&mut self, node: NodeIndex, reason: ShutDownReason) {
        let now = self.fabric.now;
        let ShutDownReason::NameConflict { responses, matching } = reason;
        let handle = self.scenario.node_name(node);
        let name = self.scenario.protocol_name(node);
        self.notes.push(format!(
            "at {} {handle} shut itself down: another host has the name {name}, and {matching} of {responses} members \
             voted for {handle}.",
            nanos_text(now)
        ));
        self.emit_truth(GroundTruth::ShutDown(node));
        self.depart(node, MemberState::Dead);
        self.quit(node, End::ShutDown);
    }

    /// A process ends in good order; its host stays on.
    pub fn quit(&mut self, node: NodeIndex, how: End) {
        if self.tell(node, Control::Stop) {
            // All hosts share the outbox, so the notes about abandoned messages would count for the next one that has an input.
            while self.outbox.take_note().is_some() {}
            self.drain(node);
            self.forget_answers();
        }
        self.streams.stop(node, &mut self.fabric);
        if let Some(disk) = &mut self.hosts[node as usize].disk {
            disk.close();
            self.show_file(node, &|file| Io::Stopped { now: Nanos::MAX, file });
        }
        self.end_node(node, Power::Down, how);
    }

    /// Ends a process: its node is dropped, its counters are kept.
    pub(crate) fn end_node(&mut self, node: NodeIndex, power: Power, how: End) {
        if let Some(old) = self.nodes[node as usize].take() {
            add_stats(&mut self.fabric.totals, &old);
            self.emit(node, &Fact::Ended(how));
            self.notify_guest(node, Notice::Stopped);
        }
        self.note_process();
        let presence = &mut self.fabric.presence[node as usize];
        (presence.power, presence.blocked) = (power, false);
        let host = &mut self.hosts[node as usize];
        (host.paused_until, host.blocked_until) = (0, 0);
        host.exit_overdue = false;
        host.held.clear();
        host.stuck = false;
        self.alarms[node as usize] = Alarm::OFF;
        host.processor.stop();
        for waiting in host.backlog.take(false) {
            match waiting {
                Waiting::Packet { packet, .. } => self.refuse(packet, Refusal::Down),
                Waiting::Stream(delivery) => {
                    if let Delivered::Data(buffer) = delivery.what {
                        self.streams.recycle(buffer);
                    }
                }
                Waiting::Command(operation) => {
                    self.operations.remove(&operation);
                }
            }
        }
    }

    fn note_process(&mut self) {
        if let Some(application) = &mut self.application {
            application.on_hosts_changed();
        }
    }

    /// The tags of a process that starts.
    fn first_tags(&self, node: NodeIndex) -> Tags {
        self.with_tags_of_agent(node, &self.scenario.nodes[node as usize].tags)
    }

    /// Adds the tags that a `consul` agent gives itself, as far as they fit. Those of the scenario take precedence, because its
    /// queries select by them. Only `id` stays the agent's, which tells the others that it has become another server.
    pub(super) fn with_tags_of_agent(&self, node: NodeIndex, given: &Tags) -> Tags {
        let of_application = self.application.as_ref().and_then(|it| it.tags(node));
        let own = of_application.as_ref().unwrap_or(&self.hosts[node as usize].agent_tags);
        let id = own.get("id").map(|id| ("id", id));
        let mut tags = given.clone();
        for (name, value) in id.into_iter().chain(own.iter().filter(|it| given.get(it.0).is_none()))
        {
            let mut more = tags.clone();
            more.insert(name, value);
            if wire::tags::encode(&more, self.scenario.config.serf_protocol_version).is_ok() {
                tags = more;
            }
        }
        tags
    }

    fn identity(&self, node: NodeIndex) -> Identity {
        let version = self.scenario.config.serf_protocol_version;
        let meta = wire::tags::encode(&self.first_tags(node), version)
            .expect("the scenario was validated: tags fit, in the older form too");
        Identity::new(self.scenario.protocol_name(node), self.fabric.topology.advertise(node))
            .and_then(|identity| identity.with_meta(meta))
            .expect("the scenario was validated: names and addresses are usable")
    }

    /// The settings of a process that starts: the scenario's, its own rules, and the keyring file if there is one.
    fn config_of(&mut self, node: NodeIndex) -> Arc<Config> {
        let replays = self.driver_of(node).replays;
        let (config, host) = (&self.scenario.config, &mut self.hosts[node as usize]);
        if !config.keyring_file {
            host.keyring = host.configured.clone();
        }
        let rules = config.rules_of(&self.scenario.nodes[node as usize].name);
        if host.keyring == config.keyring
            && rules == *config.rules()
            && !replays
            && self.guest.is_none()
        {
            return config.clone();
        }
        let options = Options { keyring: host.keyring.clone(), ..Options::clone(config) };
        let config = options.validate().expect("other keys of the same kind break no rule");
        let config = with_replay(config.with_rules(rules), replays);
        Arc::new(if self.guest.is_some() { uwasa_core::internal::embedded(config) } else { config })
    }

    /// The draws that damage the snapshot which the `life`th process on a host left behind.
    pub(crate) fn disk_rng(&self, node: NodeIndex, life: u32) -> Rng {
        let mut rng = Rng::from_seed_stream(self.key, DISK_STREAMS + u64::from(node));
        for _ in 1..life {
            rng.next_u64();
        }
        rng
    }

    /// The seed of one life of a node: draw number `life` of the node's own stream.
    fn node_seed(&self, node: NodeIndex, life: u32) -> [u8; 32] {
        let mut rng = Rng::from_seed_stream(self.key, NODE_STREAMS + u64::from(node));
        let mut seed = [0; 32];
        for _ in 0..life {
            rng.fill(&mut seed);
        }
        seed
    }
}

/// Adds the counters of one node to those of the run.
pub(crate) fn add_stats(totals: &mut Totals, node: &Node) {
    let stats = node.stats();
    totals.probes += stats.probes;
    totals.probes_indirect += stats.probes_indirect;
    totals.probes_failed += stats.probes_failed;
    totals.suspicions += stats.suspicions;
    totals.refutations += stats.refutations;
    totals.push_pulls += stats.push_pulls;
    totals.dropped_input += stats.dropped_total();
    totals.events_delivered += stats.events_delivered;
    totals.query_acks += stats.query_acks;
    totals.query_responses += stats.query_responses;
    totals.query_duplicates +=
        stats.query_duplicate_acks.saturating_add(stats.query_duplicate_responses);
    totals.relayed += stats.relayed;
    totals.intents_accepted += stats.intents_accepted;
    totals.intents_refuted += stats.intents_refuted;
    totals.member_reaps += stats.member_reaps;
    totals.flaps += stats.flaps;
    totals.conflict_votes += stats.conflict_votes;
    totals.deepest_queue = totals.deepest_queue.max(node.deepest_queue());
}
