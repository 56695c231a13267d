//! [`Node`], the state machine of one cluster member. It connects the wire format to the SWIM and Serf layers.

mod commands;
mod control;
mod facts;
mod fill_packet;
mod forget_members;
mod healing;
mod info;
pub(crate) mod large_worlds;
mod late_round;
pub(crate) mod message;
pub(crate) mod old_events;
mod path_check;
mod receive;
mod rejoin;
mod send;
mod sessions;
mod state;
mod streams;
#[cfg(test)]
mod tests;

use core::net::SocketAddr;
use std::sync::Arc;

use crate::base::ids::QueryId;
use crate::base::rng::Rng;
use crate::base::time::{Instant, Moment};
use crate::base::timers::{TimerKind, Timers};
use crate::command::OpError;
use crate::config::{Config, Identity, TimerPhase, is_strict_name};
use crate::coordinate::Coordinate;
use crate::event::{Event, ShutDownReason};
use crate::io::{Cx, Input, Outbox, Scratch};
use crate::keyring::Keyring;
use crate::layer::{Action, SwimCx};
use crate::note::Note;
use crate::pool::{NodeId, Pool, Profile};
use crate::serf::Serf;
use crate::snapshot::{Clocks, Restored};
use crate::stats::{Stats, bump, bump_by};
use crate::swim::{Record, Swim};
use crate::trace::{MemberState, MemberStatus, Trace};
use crate::wire::packet::PacketRules;
use crate::wire::seal::Sealer;
use commands::Joins;
use rejoin::Rejoin;
use sessions::Streams;
use state::Said;

pub use crate::swim::WarmView;
pub use info::Info;

/// The state machine of one cluster member.
#[derive(Debug)]
pub struct Node {
    now: Instant,
    config: Arc<Config>,
    swim: Swim,
    serf: Serf,
    timers: Timers,
    rng: Rng,
    /// Where nonces come from, if not from `rng`; see [`Node::renew_nonces`].
    nonces: Option<Box<Rng>>,
    stats: Stats,
    sealer: Sealer,
    streams: Streams,
    said: Said,
    joins: Joins,
    rejoin: Rejoin,
    /// The node has stopped itself and ignores all input.
    shut_down: bool,
}

/// A member as one observer sees it.
///
/// A record lives longer than the SWIM state below it: failed and left members are shown for a day.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberView<'a> {
    /// The member's id.
    pub id: NodeId,
    /// The member's name.
    pub name: &'a str,
    /// The member's address, versions and tags.
    pub profile: &'a Profile,
    /// Status this observer shows.
    pub status: MemberStatus,
    /// Lamport time of the newest intent about it; 0: none.
    pub status_ltime: u64,
    /// Incarnation this observer holds; 0 without a SWIM state.
    pub incarnation: u32,
    /// The SWIM state at this observer; `None` once SWIM has reaped it.
    pub state: Option<MemberState>,
}

/// What one call may touch besides the node itself.
struct Turn<'a> {
    pool: &'a mut Pool,
    out: &'a mut Outbox,
    scratch: &'a mut Scratch,
}

impl Node {
    /// Creates a node that knows only itself, and pushes its join event to `cx.out`. If its name is invalid under
    /// `Options::validate_node_names`, it also pushes `Event::ShutDown`.
    ///
    /// `seed` fixes every random choice, AES-GCM nonces included, so production must draw it from the operating
    /// system.
    pub fn new(config: Arc<Config>, me: Identity, seed: [u8; 32], cx: &mut Cx<'_>) -> Self {
        let mut node = Self::build(config, Clocks::default(), seed, cx, |cx| Swim::new(&me, cx));
        node.serf.arrive(node.now, false, &node.config);
        node
    }

    /// Creates a node from a snapshot. Its clocks continue after the recorded ones, earlier events and queries are not delivered
    /// again, and it joins the recorded members in random order until one responds.
    ///
    /// `Options::snapshot` should be set; otherwise only the members count.
    pub fn restore(
        config: Arc<Config>,
        me: &Identity,
        seed: [u8; 32],
        restored: &Restored,
        cx: &mut Cx<'_>,
    ) -> Self {
        let mut node = Self::build(config, restored.clocks, seed, cx, |cx| Swim::new(me, cx));
        let has_snapshot = node.config.snapshot && !restored.members.is_empty();
        node.serf.arrive(node.now, has_snapshot, &node.config);
        if has_snapshot && restored.members.len() > 1 && restored.members.contains_key(&*me.name) {
            // The snapshot is this member's. Even if Serf has written it, the events after its clock are wanted.
            node.serf.catch_up.membership.started = Moment::LONG_AGO;
        }
        if node.shut_down {
            return node;
        }
        let mut scratch = cx.out.take_scratch();
        node.rejoin(
            restored.seeds(&me.name),
            &mut Turn { pool: cx.pool, out: cx.out, scratch: &mut scratch },
        );
        cx.out.return_scratch(scratch);
        node
    }

    /// Creates a node of a converged cluster: it knows every member in `view`, its broadcast queues are empty, and its periodic
    /// timers are mid-period.
    ///
    /// `view` must contain `me`. No events are reported about the members already known.
    pub fn warm(
        config: Arc<Config>,
        me: &Identity,
        seed: [u8; 32],
        view: &WarmView,
        cx: &mut Cx<'_>,
    ) -> Self {
        let mut node =
            Self::build(config, Clocks::default(), seed, cx, |cx| Swim::warm(me, view, cx));
        if node.config.timer_phase == TimerPhase::Random {
            node.timers.set_phase(node.rng.next_u64());
        }
        node
    }

    fn build(
        config: Arc<Config>,
        restored: Clocks,
        seed: [u8; 32],
        cx: &mut Cx<'_>,
        start: impl FnOnce(&mut SwimCx<'_>) -> Swim,
    ) -> Self {
        let mut scratch = cx.out.take_scratch();
        let (mut rng, mut timers, mut stats) =
            (Rng::from_seed(seed), Timers::default(), Stats::default());
        let serf = Serf::new(&config, restored, &mut rng);
        let swim = start(&mut SwimCx {
            now: cx.now,
            config: &config,
            pool: cx.pool,
            rng: &mut rng,
            stats: &mut stats,
            timers: &mut timers,
            actions: &mut scratch.actions,
        });
        let mut node = Self {
            now: cx.now,
            serf,
            sealer: Sealer::new(&config.keyring),
            config,
            swim,
            timers,
            rng,
            nonces: None,
            stats,
            streams: Streams::default(),
            said: Said::default(),
            joins: Joins::default(),
            rejoin: Rejoin::default(),
            shut_down: false,
        };
        let mut turn = Turn { pool: cx.pool, out: cx.out, scratch: &mut scratch };
        node.settle(&mut turn);
        if node.config.validate_node_names && !is_strict_name(turn.pool.name(node.id())) {
            node.halt(&mut turn);
            turn.out.note(|| Note::NameRefused);
            turn.out
                .event(Event::ShutDown(ShutDownReason::NameConflict { responses: 0, matching: 0 }));
        }
        cx.out.return_scratch(scratch);
        node
    }

    /// Processes one input. It never blocks or fails, and panics only on a bug in this crate.
    pub fn handle(&mut self, input: Input<'_>, cx: &mut Cx<'_>) {
        if let Input::Control(control) = input {
            return self.on_control(control, cx);
        }
        debug_assert!(cx.out.is_empty(), "drain the outbox after every call");
        if self.shut_down {
            if let Input::Command { op, .. } = input {
                cx.out.done(op, Err(OpError::ShutDown));
            }
            return;
        }
        self.now = self.now.max(cx.now);
        let mut scratch = cx.out.take_scratch();
        let mut turn = Turn { pool: cx.pool, out: cx.out, scratch: &mut scratch };
        let (is_timeout, members) = (matches!(input, Input::Timeout), self.members_len());
        match input {
            Input::Timeout => self.on_timeout(&mut turn),
            Input::Datagram { from, bytes } => {
                bump(&mut self.stats.datagrams_in);
                bump_by(&mut self.stats.datagram_bytes_in, bytes.len());
                self.on_datagram(from, bytes, &mut turn);
            }
            Input::Stream { id, event } => self.on_stream(id, event, &mut turn),
            Input::Command { op, command } => self.on_command(op, command, &mut turn),
            Input::Control(_) => {}
        }
        self.settle(&mut turn);
        while is_timeout && self.deadline().is_some_and(|(at, _)| at <= self.now) {
            // An eager round. Drivers rely on nothing being due after a timeout.
            self.on_timeout(&mut turn);
            self.settle(&mut turn);
        }
        if self.members_len() > members {
            self.note_heard_members(turn.pool);
        }
        cx.out.return_scratch(scratch);
    }

    /// The system refused to send the ping of a probe that has just begun: there is no route, or the interface is down. The
    /// member is suspected only if a relay reports that it cannot reach it either.
    pub fn ping_unsent(&mut self) {
        self.swim.leave_probe_to_relays(self.now, &mut self.timers);
    }

    /// The clock of [`Cx::now`] has missed so many nanoseconds, because the machine was suspended. Call this before the next input.
    /// Only the ages of user events count that time. It is negative for a clock that has run ahead.
    pub fn add_lost_time(&mut self, nanos: i64) {
        let lost = &mut self.serf.catch_up.lost_time;
        *lost = lost.saturating_add(nanos);
    }

    /// Runs the work of a control input, and ends it like any other input.
    fn with_turn(&mut self, cx: &mut Cx<'_>, call: impl FnOnce(&mut Self, &mut Turn<'_>)) {
        self.now = self.now.max(cx.now);
        let mut scratch = cx.out.take_scratch();
        let mut turn = Turn { pool: cx.pool, out: cx.out, scratch: &mut scratch };
        call(self, &mut turn);
        self.settle(&mut turn);
        cx.out.return_scratch(scratch);
    }

    /// Changes the advertised address; the driver must already listen there. The node announces its departure from the old
    /// address, and the new address a few gossip intervals later. That lets Serf's agents accept the move, which they see as a
    /// failure and a join.
    pub fn move_to(&mut self, addr: SocketAddr, cx: &mut Cx<'_>) {
        if self.shut_down {
            return;
        }
        self.with_turn(cx, |node, turn| {
            let (serf, swim, mut cx) = node.serf(turn);
            serf.move_to(addr, swim, &mut cx);
        });
    }

    /// Stops without leaving. Flushes coalesced events and the snapshot's clock, and fails every pending command with
    /// [`OpError::ShutDown`]. Further input is ignored. Peers see a failure unless the node has left before.
    pub fn stop(&mut self, cx: &mut Cx<'_>) {
        if self.shut_down {
            return;
        }
        let mut scratch = cx.out.take_scratch();
        self.halt(&mut Turn { pool: cx.pool, out: cx.out, scratch: &mut scratch });
        cx.out.return_scratch(scratch);
    }

    fn halt(&mut self, turn: &mut Turn<'_>) {
        self.shut_down = true;
        self.abort_joins(turn);
        self.abandon_messages(turn);
        let (serf, _, mut cx) = self.serf(turn);
        serf.stop(&mut cx);
        self.carry_out(turn);
    }

    /// When to call with `Input::Timeout`, and which timer asks. `None`: not before another input.
    #[must_use]
    pub fn deadline(&self) -> Option<(Instant, TimerKind)> {
        if self.shut_down { None } else { self.timers.next() }
    }

    /// Sets whether sends block, for simulators that model memberlist's behavior in that case.
    ///
    /// memberlist runs probes, gossip and push/pull in one loop each. A blocked send stalls its loop, while suspicion timers keep
    /// running. The caller holds back what the node sends meanwhile. To unblock, it releases that, calls this with `false`, and
    /// passes [`Input::Timeout`].
    pub fn set_sends_block(&mut self, on: bool, now: Instant) {
        self.timers.set_sends_block(on, now);
    }

    /// A timer that sends when it fires has fired. A verdict about a probe sends nothing, unless the next probe follows.
    fn note_blocked(&mut self, kind: TimerKind) {
        let verdict = kind == TimerKind::ProbeWindow && !self.swim.is_probing();
        if !verdict {
            self.timers.sent(kind);
        }
    }

    /// This node's id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.swim.me()
    }

    /// Every known member, itself included, in every status, in order of id.
    pub fn members<'a>(&'a self, pool: &'a Pool) -> impl Iterator<Item = MemberView<'a>> {
        self.swim.records().map(|(id, record)| self.view(id, record, pool))
    }

    /// One known member, in every status; `None` if this node has no record of it.
    #[must_use]
    pub fn member<'a>(&'a self, id: NodeId, pool: &'a Pool) -> Option<MemberView<'a>> {
        self.swim.record(id).map(|record| self.view(id, record, pool))
    }

    fn view<'a>(&'a self, id: NodeId, record: Record, pool: &'a Pool) -> MemberView<'a> {
        let member = self.swim.member(id);
        MemberView {
            id,
            name: pool.name(id),
            profile: pool.profile(record.profile),
            status: record.status,
            status_ltime: record.ltime,
            incarnation: member.map_or(0, |member| member.incarnation),
            state: member.map(|member| member.state),
        }
    }

    /// The status this node shows for a member; `None` if it has no record of it.
    #[must_use]
    pub fn member_status(&self, id: NodeId) -> Option<MemberStatus> {
        self.swim.record(id).map(|record| record.status)
    }

    /// The SWIM state this node holds for a member; `None` if it does not know it, or has reaped it.
    #[must_use]
    pub fn member_state(&self, id: NodeId) -> Option<MemberState> {
        self.swim.member(id).map(|member| member.state)
    }

    /// Known members in every status, itself included.
    #[must_use]
    pub fn members_len(&self) -> usize {
        self.swim.records_len()
    }

    /// Members that SWIM counts as alive, suspects and this node included.
    #[must_use]
    pub fn alive_len(&self) -> usize {
        self.swim.alive_len()
    }

    /// The number of queued membership broadcasts.
    #[must_use]
    pub fn facts_len(&self) -> usize {
        self.swim.broadcasts_len()
    }

    /// Until when `Command::Respond` may answer a delivered query; `None` if it is over or answered.
    #[must_use]
    pub fn answer_deadline(&self, query: QueryId) -> Option<Instant> {
        self.serf.answer_deadline(query)
    }

    /// The keys in use.
    #[must_use]
    pub fn keyring(&self) -> &Keyring {
        &self.serf.keyring
    }

    /// The coordinate of this node, or of a member that it has probed. `None` for other members, or if coordinates are disabled.
    #[must_use]
    pub fn coordinate(&self, id: NodeId) -> Option<Coordinate> {
        let coordinates = self.serf.coordinates.as_ref()?;
        if id == self.swim.me() { Some(coordinates.own()) } else { coordinates.of(id) }
    }

    /// The estimated round-trip time between two members in nanoseconds, without a packet being sent; `None` unless the
    /// coordinates of both are known here. See [`Coordinate::distance`] for invalid coordinates.
    #[must_use]
    pub fn rtt(&self, one: NodeId, other: NodeId) -> Option<i64> {
        Some(self.coordinate(one)?.distance(&self.coordinate(other)?))
    }

    /// Reseeds the RNG that generates only nonces.
    ///
    /// A cloned or restored virtual machine repeats its RNG's output, and reusing a nonce with one key breaks AES-GCM. A driver
    /// on real sockets therefore passes fresh entropy from the operating system before each input. Otherwise nonces come from the
    /// node's main RNG.
    pub fn renew_nonces(&mut self, seed: [u8; 32]) {
        match &mut self.nonces {
            Some(nonces) => **nonces = Rng::from_seed(seed),
            None => self.nonces = Some(Box::new(Rng::from_seed(seed))),
        }
    }

    /// Counters since the start.
    #[must_use]
    pub fn stats(&self) -> &Stats {
        &self.stats
    }

    /// Splits off what the SWIM layer works with.
    fn swim<'a>(&'a mut self, turn: &'a mut Turn<'_>) -> (&'a mut Swim, SwimCx<'a>) {
        let (_, swim, cx) = self.serf(turn);
        (swim, cx)
    }

    /// Splits off what the Serf layer works with.
    fn serf<'a>(&'a mut self, turn: &'a mut Turn<'_>) -> (&'a mut Serf, &'a mut Swim, SwimCx<'a>) {
        let cx = SwimCx {
            now: self.now,
            config: &self.config,
            pool: turn.pool,
            rng: &mut self.rng,
            stats: &mut self.stats,
            timers: &mut self.timers,
            actions: &mut turn.scratch.actions,
        };
        (&mut self.serf, &mut self.swim, cx)
    }

    fn on_timeout(&mut self, turn: &mut Turn<'_>) {
        while let Some((due, kind)) = self.deadline().filter(|(due, _)| *due <= self.now) {
            // Fixed timers are set anew by whoever handles them; a keyed one is spent, whatever its handler does.
            self.timers.cancel(due, kind);
            if kind == TimerKind::Gossip {
                self.ripen_broadcasts();
            }
            match kind {
                TimerKind::Stream(message::TIMER) => self.on_message_timer(turn),
                TimerKind::Stream(id) => self.on_stream_timeout(id, turn),
                TimerKind::Broadcast(op) if self.joins.asked.contains_key(&op) => {
                    self.try_next_seed(op, turn);
                }
                TimerKind::Rejoin => self.look_again(turn),
                TimerKind::Gossip if !self.has_broadcasts() => {
                    self.timers.clear(TimerKind::Gossip);
                }
                TimerKind::ProbeWindow
                | TimerKind::ProbeTick
                | TimerKind::Gossip
                | TimerKind::PushPull
                | TimerKind::Suspicion(_)
                | TimerKind::Relay(_) => {
                    let (serf, swim, mut cx) = self.serf(turn);
                    swim.on_timer(due, kind, &mut cx);
                    if kind == TimerKind::ProbeTick {
                        serf.review_mass_failure(swim, &mut cx);
                        serf.expire_recent(&cx);
                    }
                    self.note_blocked(kind);
                }
                TimerKind::Reap
                | TimerKind::Reconnect
                | TimerKind::QueueCheck
                | TimerKind::Coalesce
                | TimerKind::UserCoalesce
                | TimerKind::SnapshotClock
                | TimerKind::Leave
                | TimerKind::Broadcast(_)
                | TimerKind::Prune(_)
                | TimerKind::QueryEnd(_)
                | TimerKind::QueryExpiry(_) => {
                    let (serf, swim, mut cx) = self.serf(turn);
                    serf.on_timer(kind, swim, &mut cx);
                }
            }
            self.carry_out(turn);
        }
    }

    /// Ends one input: carries out what is left and keeps gossip ticking while something is queued.
    fn settle(&mut self, turn: &mut Turn<'_>) {
        self.carry_out(turn);
        let (serf, swim, mut cx) = self.serf(turn);
        if swim.take_first_answer() {
            serf.resend_recent(swim, &mut cx);
        }
        serf.check_broadcasts(swim, &mut cx);
        serf.send_delayed_events(swim, &mut cx);
        self.carry_out(turn);
        if self.has_broadcasts() {
            self.plan_late_round(turn);
            let (serf, swim, mut cx) = self.serf(turn);
            swim.arm_gossip(&mut cx);
            swim.spread_new_broadcasts(serf.outgoing.pushed(), &mut cx);
        }
    }

    fn has_broadcasts(&self) -> bool {
        self.swim.has_broadcasts() || !self.serf.outgoing.is_empty()
    }

    /// Turns actions into effects, in order, until none is left.
    fn carry_out(&mut self, turn: &mut Turn<'_>) {
        while !turn.scratch.actions.is_empty() {
            let mut batch = core::mem::take(&mut turn.scratch.actions);
            for action in batch.drain(..) {
                match action {
                    Action::Trace(trace) => turn.out.trace(trace),
                    Action::Note(note) => turn.out.note(|| *note),
                    Action::Event(event) => {
                        if let Event::Members(change) = &event {
                            self.reroute_messages(change, turn);
                        }
                        turn.out.event(event);
                    }
                    Action::Send(send) => self.send(send, turn),
                    Action::Upcall(upcall) => {
                        let (serf, swim, mut cx) = self.serf(turn);
                        serf.on_upcall(upcall, swim, &mut cx);
                    }
                    Action::Persist(record) => turn.out.persist(record),
                    Action::KeyringChanged { keyring, answers } => {
                        self.on_keyring_changed(keyring, answers, turn);
                    }
                    Action::Reconnect { to } => self.dial_reconnect(to, turn),
                    Action::Seek { node, to } => self.dial_seek(node, to, turn),
                    Action::ShutDown(reason) => {
                        self.halt(turn);
                        turn.out.event(Event::ShutDown(reason));
                        // Whatever else was to happen does not.
                        return;
                    }
                    Action::Done { op, result } => turn.out.done(op, result),
                }
            }
            if turn.scratch.actions.is_empty() {
                // Keeps the capacity for the next input.
                turn.scratch.actions = batch;
            }
        }
    }

    fn on_keyring_changed(
        &mut self,
        keyring: Keyring,
        answers: Option<QueryId>,
        turn: &mut Turn<'_>,
    ) {
        self.sealer = Sealer::new(&keyring);
        if self.config.trace {
            let keys = u32::try_from(keyring.keys().len()).unwrap_or(u32::MAX);
            turn.out.trace(Trace::KeyringChanged { keys });
        }
        turn.out.event(Event::KeyringChanged { keyring, answers });
    }

    fn rules(&self) -> PacketRules<'_> {
        packet_rules(&self.config, &self.sealer)
    }
}

/// How packets are wrapped and unwrapped under these settings.
fn packet_rules<'a>(config: &'a Config, sealer: &'a Sealer) -> PacketRules<'a> {
    PacketRules {
        label: &config.label,
        skip_inbound_label_check: config.skip_inbound_label_check,
        sealer,
        seal_version: config.seal_version(),
        verify_incoming: config.verify_incoming,
        verify_outgoing: config.verify_outgoing,
        compression: config.compression,
    }
}
