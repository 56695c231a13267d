//! The model of one process: routes each input to its rules, and compares the result with the node.

use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::command::Command;
use uwasa_core::event::Event;
use uwasa_core::pool::NodeId;
use uwasa_core::snapshot::Clocks;
use uwasa_core::time::{Instant, MILLISECOND, Moment, duration_nanos};
use uwasa_core::trace::{self, EventPath, IntentKind, MemberState, MemberStatus, Trace};
use uwasa_core::wire::stream::abridged_len;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::WorldView;
use uwasa_sim_engine::observer::Driver;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::ages::take_ages;
use super::arrival::Arrival;
use super::commands::Commands;
use super::conflict::Contest;
use super::coordinates::Coordinates;
use super::events::Events;
use super::gossip::Queues;
use super::healing::Healing;
use super::keys::Keys;
use super::late_acks::LateAcks;
use super::loss::Loss;
use super::mass_failure::MassFailure;
use super::members::Members;
use super::nonces::Nonces;
use super::pipeline::Pipeline;
use super::probe::Probes;
use super::queries::{INTERNAL, Queries};
use super::reach::Reach;
use super::requests::Requests;
use super::resend::Recent;
use super::retries::Retries;
use super::snapshot::{Journal, Restart, Saved};
use super::step::{Call, Cause, Effect, Step};
use super::streams::Streams;
use super::table::Table;
use super::wire::{Codec, Message};
use super::{FORGED, Stop, Verdict, messages};

/// With a lower limit, the names and profiles that all simulated nodes share decide which member is refused.
const MEMBERS_MAX_MIN: usize = 4_096;
/// From this Lamport time on, a node may reject a message as forged.
const LTIME_PLAUSIBLE: u64 = 1 << 55;

pub(super) struct Process {
    pub(super) me: NodeId,
    pub(super) started_at: Nanos,
    pub(super) now: Nanos,
    /// The nanoseconds that its clock has not counted.
    pub(super) lost_time: i64,
    /// The node's next timer, and when one last fired late, so that periodic ones lost their rhythm.
    timer: Nanos,
    pub(super) late_at: Nanos,
    pub(super) codec: Codec,
    nonces: Nonces,
    pub(super) table: Table,
    pub(super) probes: Probes,
    pub(super) late_acks: LateAcks,
    pub(super) loss: Loss,
    pub(super) reach: Reach,
    pub(super) recent: Recent,
    pub(super) coordinates: Coordinates,
    pub(super) members: Members,
    pub(super) queues: Queues,
    pub(super) events: Events,
    pub(super) queries: Queries,
    pub(super) requests: Requests,
    pub(super) keys: Keys,
    pub(super) commands: Commands,
    pub(super) streams: Streams,
    pub(super) pipeline: Pipeline,
    pub(super) contest: Option<Contest>,
    pub(super) healing: Healing,
    pub(super) journal: Journal,
    pub(super) restart: Restart,
    pub(super) arrival: Arrival,
    pub(super) mass_failure: MassFailure,
    pub(super) retries: Retries,
    pub(super) driver: Driver,
}

/// Advances a Lamport clock past a time.
pub(super) fn witness(clock: &mut u64, ltime: u64) -> Verdict {
    if ltime >= LTIME_PLAUSIBLE {
        return Err(FORGED);
    }
    *clock = (ltime + 1).max(*clock);
    Ok(())
}

/// The earliest thing that a node must do without further input.
pub(super) struct Duty(Nanos, &'static str);

impl Duty {
    pub(super) const fn add(&mut self, at: Nanos, what: &'static str) {
        if at < self.0 {
            *self = Self(at, what);
        }
    }
}

impl Process {
    pub(super) fn start(
        host: NodeIndex,
        now: Nanos,
        file: &[u8],
        (is_warm, driver): (bool, Driver),
        world: WorldView<'_>,
    ) -> Verdict<Self> {
        let config = &world.scenario.config;
        let node = world.nodes[host as usize].as_ref().expect("it has started");
        if config.members_max < MEMBERS_MAX_MIN {
            return Err(Stop::Undecided("a low `members_max`"));
        }
        let (saved, none) = (Saved::read(file, config.rejoin_after_leave), Saved::default());
        let (restored, mut next) = (if is_warm { &none } else { &saved }, [1; 3]);
        for (clock, last) in next.iter_mut().zip(restored.clocks) {
            witness(clock, last)?;
        }
        let [member, event, query] = restored.clocks;
        let own = world.fabric.topology.advertise(host);
        let names = [world.scenario.node_name(host), world.pool.name(node.id())];
        let started =
            (!is_warm && !driver.replays).then_some(Moment::of(Instant::from_nanos(now), 0));
        Ok(Self {
            me: node.id(),
            started_at: now,
            now,
            lost_time: 0,
            timer: Nanos::MAX,
            late_at: now,
            codec: Codec::new(node.keyring()),
            nonces: Nonces::default(),
            table: Table::of(node, world.pool, now),
            probes: Probes::default(),
            late_acks: LateAcks::default(),
            loss: Loss::default(),
            reach: Reach::default(),
            recent: Recent::default(),
            coordinates: Coordinates::default(),
            members: Members::new(if is_warm { node.info().member_time } else { next[0] }),
            queues: Queues::default(),
            events: Events::new(next[1], (!is_warm).then_some(now), config),
            queries: Queries::new(next[2], config.snapshot),
            requests: Requests::default(),
            keys: Keys::new(node.keyring()),
            commands: Commands::default(),
            streams: Streams::default(),
            pipeline: Pipeline::new(Clocks { member, event, query }, is_warm),
            contest: None,
            healing: Healing::default(),
            restart: Restart::new(restored, world.pool.name(node.id()), own),
            arrival: Arrival::new(restored, (is_warm, started), names, config),
            journal: Journal::new(saved, names, config),
            mass_failure: MassFailure::default(),
            retries: Retries::default(),
            driver,
        })
    }

    pub(super) fn step(&mut self, host: NodeIndex, call: Call, world: WorldView<'_>) -> Verdict {
        let (Call { now, cause, outputs }, scenario) = (call, world.scenario);
        let Some(node) = &world.nodes[host as usize] else { return Ok(()) };
        self.now = now.max(self.now);
        if self.now.saturating_sub(self.timer) > MILLISECOND {
            self.late_at = self.now;
        }
        self.timer = node.deadline().map_or(Nanos::MAX, |it| it.0.as_nanos());
        let step = &mut Step {
            now: self.now,
            is_timeout: matches!(cause, Cause::Timeout),
            config: &scenario.config,
            rules: scenario.config.rules_of(&scenario.nodes[host as usize].name),
            pool: world.pool,
            node,
            outputs,
            told: Vec::new(),
            has_answered_join: false,
        };
        let is_abridged =
            |it: &Effect| matches!(it, Effect::Send(_, bytes) if abridged_len(bytes).is_some());
        if step.has(&is_abridged) {
            return Err(Stop::Undecided("abridged push/pulls"));
        }
        let rekeyed = self.open_datagrams(step)?;
        let aged = take_ages(step);
        self.nonces.check(step)?;
        self.begin_transmissions(step);
        self.events.note_wait(step.now);
        self.messaging().note_messages(&cause, step);
        self.on_input(cause, step)?;
        ensure!(step.outputs.acked.is_empty(), "reports an ack that it has not received");
        self.report_changes(step)?;
        self.resend_if_due(step);
        for index in 0..step.outputs.effects.len() {
            self.follow(index, step)?;
            self.report_changes(step)?;
        }
        self.drop_unsent(step)?;
        self.messaging().check_given_up(step)?;
        self.advance_search(step.now + 1, step)?;
        self.end_forced_leaves(step);
        self.allow_internal_replies(step)?;
        self.check_transmissions(step)?;
        self.events.check_ages(&aged, self.moment(), step)?;
        self.check_waits(step)?;
        self.check_pipeline(step)?;
        self.compare(step)?;
        self.check_pace(step)?;
        self.check_restart(step)?;
        self.check_attempts(step)?;
        // A node that leaves forgets its reaped members at a time that it does not show.
        if self.commands.is_alive() {
            self.mass_failure.check((&self.table, &self.healing), self.late_at, step)?;
        }
        rekeyed.into_iter().for_each(|codec| self.codec = codec);
        self.check_duties(step)
    }

    /// Returns the new keys, if the call has changed them.
    fn open_datagrams(&mut self, step: &mut Step<'_>) -> Verdict<Option<Codec>> {
        let keyring = step.node.keyring();
        let mut rekeyed = (self.codec.keyring != *keyring).then(|| Codec::new(keyring));
        for datagram in &mut step.outputs.datagrams {
            for codec in rekeyed.iter_mut().chain([&mut self.codec]) {
                if datagram.messages.is_empty() {
                    datagram.messages = codec.open(&datagram.bytes, true, step.config);
                }
            }
            ensure!(
                !datagram.messages.is_empty(),
                "sends a datagram that cannot be read with its label and its primary key"
            );
        }
        Ok(rekeyed)
    }

    fn on_input(&mut self, cause: Cause, step: &mut Step<'_>) -> Verdict {
        match cause {
            Cause::Start => self.on_start(step),
            Cause::Timeout => {
                self.expire_relays(step)?;
                self.expire_intents(step);
                self.flush_coalescers(step);
                self.release_events_if_due(step)?;
                self.advance_contest(step)
            }
            Cause::Datagram(from, bytes) => self.on_datagram(from, &bytes, step),
            Cause::Accepted(id) => self.on_accepted(id, step),
            Cause::Connected(id) => self.on_connected(id, step),
            Cause::Data(id, bytes) => self.on_data(id, &bytes, step),
            Cause::Finished(id) | Cause::Failed(id) => self.on_closed(id, step),
            Cause::Refused(id) => {
                // A refused ping counts as a join for the messages that are sent again.
                if self.streams.is_ping(id) {
                    self.recent.joined_at = Some(step.now);
                }
                self.on_closed(id, step)
            }
            Cause::Command(op, command) => {
                if let Command::Join { seeds, replay_events } = &command {
                    self.on_seed_list(seeds, false, step);
                    if *replay_events && self.commands.is_alive() && !seeds.is_empty() {
                        self.replay_withheld(step)?;
                    }
                }
                self.on_command(op, command, step)
            }
            Cause::RejoinSeeds(op, seeds) => {
                self.on_seed_list(&seeds, true, step);
                self.on_rejoin_seeds(op, &seeds, step)
            }
            Cause::Message(to, payload) => self.messaging().on_own_datagram(&to, &payload, step),
            Cause::Send(to, payload) => self.messaging().on_send(to, payload, step),
            Cause::Drained => Ok(()),
            Cause::TestPath(member) => self.test_path(member, step),
            Cause::PingUnsent => self.probes.on_unsent(step.now),
            Cause::MoveTo(addr) => self.move_to(addr, step),
        }
    }

    fn on_datagram(&mut self, from: SocketAddr, bytes: &Bytes, step: &mut Step<'_>) -> Verdict {
        let (messages, mut last) = (self.codec.open(bytes, false, step.config), Vec::new());
        if self.driver.listens {
            messages::check_received(&messages, step)?;
        }
        for bytes in &messages {
            match Message::read(bytes) {
                Some(Message::Event(it)) if step.rules.ordered_events => {
                    last.push((0, it.ltime, bytes))
                }
                Some(Message::Query(it)) if step.rules.ordered_events => {
                    last.push((1, it.ltime, bytes))
                }
                Some(message) => self.on_message(from, message, bytes, step)?,
                None => {}
            }
        }
        last.sort_by_key(|(kind, ltime, _)| (*kind, *ltime));
        for (message, bytes) in last.iter().filter_map(|it| Some((Message::read(it.2)?, it.2))) {
            self.on_message(from, message, bytes, step)?;
        }
        Ok(())
    }

    fn on_message(
        &mut self,
        from: SocketAddr,
        message: Message<'_>,
        bytes: &Bytes,
        step: &mut Step<'_>,
    ) -> Verdict {
        match message {
            Message::Ping(it) => self.on_ping(from, &it, step).map(|()| {
                step.outputs.datagrams.iter_mut().for_each(|it| it.is_early = it.explained > 0);
            }),
            Message::IndirectPing(it) => self.on_indirect_ping(from, &it, step),
            Message::Ack(it) => self.on_ack(from, &it, step),
            Message::Nack(seq_no) => self.on_nack(seq_no),
            Message::Alive(it) => self.on_alive_message(from, &it, step),
            Message::Suspect(it) => step
                .pool
                .find(it.node)
                .map_or(Ok(()), |id| self.on_suspect(id, it.incarnation, it.from, step)),
            Message::Dead(it) => step
                .pool
                .find(it.node)
                .map_or(Ok(()), |id| self.on_dead(id, it.incarnation, it.from, true, step)),
            Message::Join(it) => self.on_join_intent(it.node, it.ltime, step).map(|is_new| {
                self.pass_on(is_new, bytes, step);
                if is_new {
                    self.recent.joined_at = Some(step.now);
                }
                if is_new && step.rules.skip_old_queries {
                    self.drop_late_queries(step);
                }
            }),
            Message::Leave(it) => {
                self.on_leave_intent(&it, step).map(|is_news| self.pass_on(is_news, bytes, step))
            }
            Message::Event(it) => self.on_event_message(&it, bytes, step),
            Message::Query(it)
                if self.is_old_query(&it, step) && !it.name.starts_with(INTERNAL) =>
            {
                Ok(())
            }
            Message::Query(it) => self.on_query(&it, bytes, step),
            Message::Response(it) => self.on_reply(&it, step),
            Message::Relay(header, inner) => Self::on_relay(&header, inner, step),
        }
    }

    /// Checks and applies what the node has chosen to do.
    fn follow(&mut self, index: usize, step: &mut Step<'_>) -> Verdict {
        let is_choice = |effect: &mut Effect| match effect {
            Effect::Event(event) => matches!(event, Event::Query(_)),
            Effect::Done(op, _) => self.commands.is_joining(*op) || self.events.is_waiting(*op),
            _ => true,
        };
        match step.outputs.effects[index].take_if(is_choice) {
            Some(Effect::Trace(trace)) => self.follow_trace(&trace, step),
            Some(Effect::Datagram(index)) if step.is_timeout => self.follow_datagram(index, step),
            Some(Effect::Dial(id, to)) => self.on_dial(id, to, step),
            Some(Effect::Send(id, bytes)) => self.messaging().follow_frames(id, &bytes, step),
            Some(Effect::Finish(id)) => self.on_finish(id, step),
            Some(Effect::Reset(id)) => self.on_closed(id, step),
            Some(Effect::Event(Event::Query(query))) => self.follow_delivery(&query, step),
            Some(Effect::Done(op, result)) if self.commands.is_joining(op) => {
                self.end_join(op, &result, step)
            }
            Some(Effect::Done(op, result)) => self.send_event(op, &result, step),
            _ => Ok(()),
        }
    }

    pub(super) fn follow_trace(&mut self, trace: &Trace, step: &mut Step<'_>) -> Verdict {
        match *trace {
            Trace::ProbeStarted { target, seq_no } => self.start_probe(target, seq_no, step),
            Trace::Edge { subject, to: None, .. } => self.forget(subject, step),
            Trace::Edge { to: Some(MemberState::Left), cause: trace::Cause::Local, .. } => {
                self.depart(step)
            }
            Trace::KeyQuery { query, .. } => self.follow_key_query(query, step),
            Trace::RejoinStarted { to } => {
                self.streams.retried = Some(to);
                Ok(())
            }
            _ if !step.is_timeout => Ok(()),
            Trace::Reconnecting { .. } if !step.rules.heal_partitions => {
                self.healing.reconnects.begin(step)
            }
            Trace::ProbeIndirect { .. } => self.widen_probe(step),
            Trace::ProbeEnded { .. } => self.judge_probe(step),
            Trace::Edge { subject, cause: trace::Cause::SuspicionTimer, .. } => {
                self.expire_suspicion(subject, step)
            }
            Trace::Record { subject, .. } => self.apply_new_address(subject, step),
            Trace::Status { subject, to: None, .. } => self.reap(subject, step),
            Trace::Status { subject, from: None, to: Some(MemberStatus::Failed), .. } => {
                self.miss(subject, step)
            }
            Trace::IntentAccepted {
                subject: Some(id),
                kind: IntentKind::Leave,
                path: EventPath::Local,
                ..
            } => self.repeat_forced_leave(id, step),
            Trace::QueryEnded { query, .. } => self.expire_request(query.ltime, step),
            _ => Ok(()),
        }
    }

    fn compare(&self, step: &mut Step<'_>) -> Verdict {
        self.compare_table(step)?;
        let info = step.node.info();
        for (what, found, expected) in [
            ("member clock", info.member_time, self.members.clock),
            ("event clock", info.event_time, self.events.clock),
            ("query clock", info.query_time, self.queries.clock),
            ("health score", info.health_score.into(), self.probes.health.into()),
        ] {
            ensure!(found == expected, "has a {what} of {found} instead of {expected}");
        }
        ensure!(
            self.keys.equal(step.node.keyring()),
            "has other keys than the key queries gave it"
        );
        let done = step.take(&|it| matches!(it, Effect::Done(..)));
        if let Some(Effect::Done(_, result)) = done {
            return Err(Stop::broken(format!("completes a command too early, with {result:?}")));
        }
        Ok(())
    }

    /// The node must have a timer that is due no later than its next duty. After a timeout none is due.
    fn check_duties(&self, step: &Step<'_>) -> Verdict {
        let mut duty = Duty(Nanos::MAX, "");
        self.table_duties(&mut duty, step);
        self.probe_duties(&mut duty, step);
        self.stream_duties(&mut duty, step);
        self.restart_duties(&mut duty, step);
        self.contest.iter().for_each(|it| it.duties(&mut duty));
        self.reach.duties(&mut duty);
        self.queues.duties(&mut duty);
        self.events.duties(&mut duty);
        self.queries.duties(&mut duty);
        self.requests.duties(&mut duty);
        self.pipeline.duties(&mut duty);
        self.commands
            .duties(&mut duty, self.streams.active_at + duration_nanos(step.config.tcp_timeout));
        let Duty(at, what) = duty;
        ensure!(
            self.timer <= at.max(step.now),
            "does not {what} by {} on its clock",
            nanos_text(at)
        );
        Ok(())
    }
}
