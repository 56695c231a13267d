//! docs/protocol.md, "Streams" and "Push/pull".

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_core::io::StreamId;
use uwasa_core::msg::serf::LeaveIntent;
use uwasa_core::msg::swim::{Alive, MessageType, PushPullNode};
use uwasa_core::pool::{NodeId, Profile, Vsn};
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_core::trace::{MemberState, MemberStatus, Trace};
use uwasa_core::wire::serf::{State, decode_state};
use uwasa_core::wire::stream::{StreamMessage, StreamReader};
use uwasa_core::wire::swim::{self, PushPull};
use uwasa_sim_scenario::Nanos;

use super::arrival::OldEvents;
use super::conflict::Rival;
use super::healing::{STANDING, joins_remembered, seed_list};
use super::members::Change;
use super::messages::Inbox;
use super::process::{Duty, Process, witness};
use super::step::{Effect, Step, Transport};
use super::transfers::Transfers;
use super::{Stop, Verdict};

/// How far ahead of its clock a node refutes an intent that it finds in a state.
const UNHEARD_LEAVES: u64 = 64;
/// A node may refuse streams when it has so many.
const CROWD: usize = 127;
/// After so many returns of absent members, a push/pull may come early.
const MERGE_RETURNS: usize = 16;

#[derive(Clone, Copy)]
enum Role {
    Inbound,
    Dialed,
    Ping(u32),
    /// A ping by name that asks for the standing.
    Attempt(NodeId),
    /// The same ping to a member of the snapshot. One ordinary join follows it, unless the peer is a stranger.
    Retry(NodeId),
    PushPull {
        is_join: bool,
    },
    /// Its message has been handled.
    Over,
}

struct Stream {
    role: Role,
    reader: StreamReader,
    deadline: Nanos,
    to: Option<SocketAddr>,
    /// The check of seeds that waits for it.
    check: Option<u64>,
    /// The absent member whose answer it follows.
    found: Option<NodeId>,
    /// It was dialed before the next periodic push/pull was due, and not to fetch a refutation.
    is_early: bool,
    /// It tries a member of the snapshot.
    is_retry: bool,
    /// It is the TCP ping of a probe or a path test.
    is_ping: bool,
}

#[derive(Default)]
pub(super) struct Streams {
    open: BTreeMap<StreamId, Stream>,
    /// When one that this node has dialed last made progress.
    pub(super) active_at: Nanos,
    /// The absent member that has answered in this call.
    found: Option<NodeId>,
    /// The member of the snapshot that the node is about to dial.
    pub(super) retried: Option<SocketAddr>,
    /// The end of the period that began with the end of the last push/pull.
    period_end: Nanos,
    /// How many absent members have returned.
    pub(super) returns: usize,
    /// The streams that carry the application's messages are not among the open ones.
    pub(super) transfers: Transfers,
    pub(super) inbox: Inbox,
}

impl Stream {
    const fn new(role: Role, reader: StreamReader, deadline: Nanos) -> Self {
        Self {
            role,
            reader,
            deadline,
            to: None,
            check: None,
            found: None,
            is_early: false,
            is_retry: false,
            is_ping: false,
        }
    }
}

impl Streams {
    pub(super) fn has_dialed(&self) -> bool {
        self.open.keys().any(|it| is_dialed(*it))
    }

    pub(super) fn is_ping(&self, id: StreamId) -> bool {
        self.open.get(&id).is_some_and(|it| it.is_ping)
    }

    pub(super) fn is_open_to(&self, addr: SocketAddr) -> bool {
        self.open.values().any(|it| it.to == Some(addr))
    }

    fn renew(&mut self, id: StreamId, role: Role, step: &Step<'_>) {
        if let Some(it) = self.open.get_mut(&id) {
            (it.role, it.deadline) =
                (role, it.deadline.max(step.now + duration_nanos(step.config.tcp_timeout)));
        }
    }
}

const fn is_dialed(id: StreamId) -> bool {
    id.0.is_multiple_of(2)
}

/// The time between two push/pulls in a cluster of this size.
fn period(members: usize, step: &Step<'_>) -> Nanos {
    let doublings = members.div_ceil(32).next_power_of_two().ilog2();
    duration_nanos(step.config.push_pull_interval) * u64::from(doublings + 1)
}

fn serf_state<'a>(state: &PushPull<'a>) -> Option<State<'a>> {
    decode_state(state.user_state().get(1..)?).ok()
}

impl Process {
    pub(super) fn on_accepted(&mut self, id: StreamId, step: &Step<'_>) -> Verdict {
        if self.streams.open.len() >= CROWD {
            return Err(Stop::Undecided("more than 127 streams"));
        }
        let is_refused = step.has(&|it| matches!(it, Effect::Reset(it) if *it == id));
        let inbound = self.streams.open.keys().filter(|it| !is_dialed(**it)).count()
            + self.streams.inbox.len();
        ensure!(
            is_refused == (inbound >= step.config.streams_max),
            "{} a stream while peers hold {inbound} open",
            if is_refused { "refuses" } else { "accepts" }
        );
        self.streams.open.insert(id, Stream::new(Role::Inbound, StreamReader::inbound(), 0));
        self.streams.renew(id, Role::Inbound, step);
        Ok(())
    }

    pub(super) fn on_dial(&mut self, id: StreamId, to: SocketAddr, step: &Step<'_>) -> Verdict {
        if let Some(member) = step.node.messages().receiver_on(id) {
            return self.messaging().on_transfer_dial(id, member, to, step);
        }
        // The pings of absent members and of namesakes have limits of their own.
        let pinged_by = step.now + 2 * duration_nanos(step.config.probe_timeout).max(SECOND);
        let widens =
            |it: &Effect| matches!(it, Effect::Trace(Trace::ProbeIndirect { stream: true, .. }));
        let stream = Stream {
            is_ping: self.probes.tested.is_some()
                || self.probes.target() == Some(to) && step.has(&widens),
            to: Some(to),
            check: self.commands.take_seed(to),
            found: self.streams.found.take(),
            is_retry: self.streams.retried.take() == Some(to),
            is_early: step.now < self.streams.period_end
                && self.streams.returns < MERGE_RETURNS
                && self.table.changed_at < step.now
                && !self.table.iter().any(|it| it.suspicion.is_some() && it.addr() == to),
            ..Stream::new(
                Role::Dialed,
                StreamReader::outbound(),
                self.probes.window_end().max(pinged_by),
            )
        };
        let is_check = stream.check.is_some();
        self.streams.open.insert(id, stream);
        self.streams.renew(id, Role::Dialed, step);
        self.streams.active_at = step.now;
        self.fetch_refutation(to, step.now);
        self.healing.reconnects.on_dial(id);
        if is_check || self.probes.tested.take().is_some() {
            return Ok(());
        }
        let is_seed = self.commands.on_dial(to, step.now);
        let is_other_dial = !is_seed && self.commands.on_other_dial(to);
        if is_seed && self.commands.has_join(true) {
            self.events.on_join_attempt(step.now);
        } else if is_other_dial && self.commands.has_join(true) {
            self.events.on_possible_attempt(step.now)?;
        }
        let reasons = [
            is_seed || is_other_dial,
            self.count_attempt(to),
            self.try_remembered(to, step.now),
            self.table.iter().any(|it| it.is_live() && it.addr() == to),
            [self.probes.target(), self.contest.as_ref().map(|it| it.rival())].contains(&Some(to)),
            self.table.changed_at == step.now,
        ];
        ensure!(reasons.contains(&true), "dials {to}, where it expects no member");
        Ok(())
    }

    pub(super) fn on_finish(&mut self, id: StreamId, step: &mut Step<'_>) -> Verdict {
        self.streams.renew(id, Role::Over, step);
        if is_dialed(id) { self.on_closed(id, step) } else { Ok(()) }
    }

    pub(super) fn on_closed(&mut self, id: StreamId, step: &mut Step<'_>) -> Verdict {
        self.streams.transfers.on_closed(id, step.now);
        self.streams.inbox.on_closed(id);
        self.healing.reconnects.on_closed(id, step.now);
        let Some(stream) = self.streams.open.remove(&id).filter(|_| is_dialed(id)) else {
            return Ok(());
        };
        self.streams.active_at = step.now;
        stream.to.iter().for_each(|to| _ = self.try_remembered(*to, step.now));
        stream.check.map_or(Ok(()), |op| self.end_seed_ping(op, None, step))
    }

    /// An ack on a stream that this node has dialed.
    fn on_stream_ack(
        &mut self,
        id: StreamId,
        role: Role,
        body: &[u8],
        step: &mut Step<'_>,
    ) -> Verdict {
        let (Ok(ack), Some(stream)) = (swim::decode_ack(body), self.streams.open.get_mut(&id))
        else {
            return Ok(());
        };
        self.probes.take_report(ack.seq_no, Transport::Tcp, step)?;
        match (role, stream.check.take().zip(stream.to)) {
            (_, Some((op, to))) => {
                let trusted = self.trusts(to, ack.payload, seed_list(body), step).then_some(to);
                self.end_seed_ping(op, trusted, step)?;
            }
            (Role::Ping(seq_no), _) if seq_no == ack.seq_no => {
                self.probes.on_tcp_ack(seq_no);
                self.contest.iter_mut().for_each(|it| it.on_ack(seq_no));
            }
            (Role::Attempt(member) | Role::Retry(member), _) => {
                let (has_dialed, name) = (!step.outputs.dials.is_empty(), step.name(member));
                let is_retry = matches!(role, Role::Retry(_));
                let joins = if is_retry {
                    joins_remembered(ack.payload)
                } else {
                    self.on_found(member, ack.payload)
                };
                ensure!(
                    joins == has_dialed,
                    "{} {name}, which has answered with the standing {:?}",
                    if has_dialed { "joins" } else { "does not join" },
                    ack.payload.and_then(<[u8]>::first)
                );
                self.streams.found = (has_dialed && !is_retry).then_some(member);
            }
            _ => {}
        }
        Ok(())
    }

    /// The message that the node has sent on a stream.
    fn take_sent(&self, id: StreamId, step: &mut Step<'_>) -> Option<StreamMessage> {
        let Some(Effect::Send(_, bytes)) =
            step.take(&|it| matches!(it, Effect::Send(it, _) if *it == id))
        else {
            return None;
        };
        let mut reader =
            if is_dialed(id) { StreamReader::inbound() } else { StreamReader::outbound() };
        self.codec.read(&mut reader, &bytes, true, step.config).ok()?
    }

    pub(super) fn on_connected(&mut self, id: StreamId, step: &mut Step<'_>) -> Verdict {
        if !self.streams.open.contains_key(&id) {
            return Ok(());
        }
        let sent = self.take_sent(id, step);
        let ping = sent
            .as_ref()
            .filter(|it| it.kind() == MessageType::Ping)
            .and_then(|it| swim::decode_ping(it.body()).ok());
        let by_name = if self.streams.open[&id].is_retry { Role::Retry } else { Role::Attempt };
        let role = match ping {
            Some(ping) => (step.pool.find(ping.node))
                .filter(|_| ping.seq_no == STANDING)
                .map_or(Role::Ping(ping.seq_no), by_name),
            None => Role::PushPull { is_join: self.check_state(sent.as_ref(), step)? },
        };
        ensure!(
            !matches!(role, Role::PushPull { is_join: false }) || !self.streams.open[&id].is_early,
            "starts a push/pull before its period has passed"
        );
        self.streams.renew(id, role, step);
        self.streams.active_at = step.now;
        Ok(())
    }

    pub(super) fn on_data(&mut self, id: StreamId, bytes: &[u8], step: &mut Step<'_>) -> Verdict {
        self.streams.transfers.on_data(id, bytes, &self.codec, step);
        self.streams.inbox.on_data(id, bytes, &self.codec, step)?;
        let Some(stream) =
            self.streams.open.get_mut(&id).filter(|it| !matches!(it.role, Role::Over))
        else {
            return Ok(());
        };
        let Some(read) = self.codec.read(&mut stream.reader, bytes, false, step.config).transpose()
        else {
            return Ok(());
        };
        let (role, found) = (std::mem::replace(&mut stream.role, Role::Over), stream.found);
        let dialed = stream.to;
        self.note_sender(dialed, step);
        let reply = self.take_sent(id, step);
        if self.streams.inbox.follow_welcome(id, read.as_ref().ok(), reply.as_ref(), step)? {
            self.streams.open.remove(&id);
            return Ok(());
        }
        let Ok(message) = read else {
            ensure!(
                reply.is_none_or(|it| it.kind() == MessageType::Err),
                "answers a stream that it should not be able to read"
            );
            return Ok(());
        };
        match (role, message.kind()) {
            (Role::Inbound, MessageType::Ping) => {
                self.on_stream_ping(message.body(), reply.as_ref(), step)?
            }
            (Role::Inbound, MessageType::User) => {
                super::messages::check_unwelcomed(id, &message, reply.as_ref(), step)?
            }
            (Role::Ping(_) | Role::Attempt(_) | Role::Retry(_), MessageType::Ack) => {
                self.on_stream_ack(id, role, message.body(), step)?
            }
            (Role::Inbound, MessageType::PushPull) => {
                let Ok(state) = swim::decode_push_pull(message.body()) else { return Ok(()) };
                self.check_state(reply.as_ref(), step)?;
                if self.merge(&state, state.header.join, step)? {
                    step.has_answered_join = state.header.join;
                    if !self.commands.has_join(true) {
                        self.settle_in(step)?;
                    }
                }
            }
            (Role::PushPull { is_join }, MessageType::PushPull) => {
                let Ok(state) = swim::decode_push_pull(message.body()) else { return Ok(()) };
                if self.merge(&state, is_join, step)? {
                    self.on_answer_merged(is_join, found, step)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The node has merged the answer to its own push/pull. `found` is the absent member whose ack led to that push/pull.
    fn on_answer_merged(
        &mut self,
        is_join: bool,
        found: Option<NodeId>,
        step: &mut Step<'_>,
    ) -> Verdict {
        self.settle_in(step)?;
        self.commands.on_join_answered();
        self.restart.on_answer();
        if !is_join {
            self.streams.period_end = step.now + period(self.table.len(), step);
        }
        let absent = found.and_then(|it| self.absent_at(it));
        ensure!(
            absent.is_none_or(|to| step.outputs.dials.contains(&to)),
            "does not fetch the refutation of a member that it has found again"
        );
        Ok(())
    }

    fn on_stream_ping(
        &mut self,
        body: &[u8],
        reply: Option<&StreamMessage>,
        step: &Step<'_>,
    ) -> Verdict {
        let ping = swim::decode_ping(body).ok().filter(|it| {
            (it.node.is_empty() || it.node == step.name(self.me)) && !self.ignores(&it.source, step)
        });
        let ack = reply.and_then(|it| swim::decode_ack(it.body()).ok());
        ensure!(
            ack.as_ref().map(|it| it.seq_no) == ping.as_ref().map(|it| it.seq_no),
            "does not answer exactly the TCP pings for its name"
        );
        let seeds = reply.and_then(|it| seed_list(it.body()));
        ping.zip(ack)
            .map_or(Ok(()), |(ping, ack)| self.check_standing(&ping, ack.payload, seeds, step))
    }

    fn read_entry(
        &self,
        entry: &PushPullNode<'_>,
        step: &Step<'_>,
    ) -> Option<(Profile, MemberState)> {
        let &PushPullNode { name, addr, port, meta, incarnation, state, vsn } = entry;
        self.read_claim(&Alive { incarnation, node: name, addr, port, meta, vsn }, step)
            .zip(MemberState::from_wire(state))
    }

    /// Compares the state that the node has sent with the model. Returns whether it is that of a join.
    fn check_state(&self, sent: Option<&StreamMessage>, step: &Step<'_>) -> Verdict<bool> {
        let state = sent
            .filter(|it| it.kind() == MessageType::PushPull)
            .and_then(|it| swim::decode_push_pull(it.body()).ok());
        let Some((serf, state)) = state.as_ref().and_then(serf_state).zip(state.as_ref()) else {
            return Err(Stop::broken("does not send its state in a push/pull".into()));
        };
        let is_true = |entry: &PushPullNode<'_>| {
            let Some((profile, state)) = self.read_entry(entry, step) else { return false };
            self.table.get(profile.node).is_some_and(|it| {
                (&it.profile, it.state, it.incarnation)
                    == (&profile, Some(state), entry.incarnation)
            })
        };
        let count = |status: Option<MemberStatus>| {
            self.table.count(|it| it.status.is_some() && status.is_none_or(|_| it.status == status))
        };
        let times = serf
            .status_ltimes()
            .flatten()
            .filter(|(name, ltime)| self.record(name, step).is_some_and(|it| it.2 == *ltime));
        let left = serf.left_members().flatten().map(|name| self.record(name, step).map(|it| it.1));
        let events = serf.events().flatten().filter(|it| it.0 >= self.events.oldest(step.config));
        let mut events =
            Vec::from_iter(events.map(|(ltime, name, payload, age)| {
                (ltime, name, payload.unwrap_or_default(), age)
            }));
        events.order();
        let seen = self.events.seen.iter().filter(|it| it.0.0 >= self.events.oldest(step.config));
        let seen = seen.filter(|it| !self.arrival.has_skipped(it.0));
        let seen =
            seen.map(|(it, sent)| (it.0, &*it.1, &*it.2, sent.map(|it| self.moment().age_of(it))));
        let known = self.arrival.known.ages(step.pool, self.moment());
        let window = self.events.oldest(step.config)..self.events.clock;
        let clocks = [serf.clocks.member, serf.clocks.event, serf.clocks.query];
        for (is_right, what) in [
            (
                state.nodes().flatten().filter(is_true).count() == self.table.len()
                    && state.header.nodes as usize == self.table.len(),
                "members",
            ),
            (times.count() == count(None), "intent times"),
            (
                left.eq(vec![Some(MemberStatus::Left); count(Some(MemberStatus::Left))]),
                "left members",
            ),
            (seen.eq(events), "events"),
            (serf.marks().eq(self.arrival.losses.announced(&window)), "marks"),
            (serf.known().eq(known.into_iter().filter(|_| state.header.join)), "recent members"),
            (clocks == [self.members.clock, self.events.clock, self.queries.clock], "clocks"),
        ] {
            ensure!(is_right, "sends wrong {what} in a push/pull");
        }
        Ok(state.header.join)
    }

    fn understands(&self, state: &PushPull<'_>) -> bool {
        let theirs = state
            .nodes()
            .flatten()
            .map(|it| (it.vsn.and_then(|it| it.try_into().ok()).map(Vsn), it.state == 0));
        let ours = self
            .table
            .iter()
            .filter_map(|it| Some((Some(it.profile.vsn), it.state? == MemberState::Alive)));
        let all: BTreeSet<_> = theirs
            .chain(ours)
            .map(|(vsn, is_alive)| (vsn.unwrap_or_default().0, is_alive && vsn.is_some()))
            .collect_tree();
        all.iter().filter(|it| it.1).all(|(range, _)| {
            all.iter().all(|(it, _)| {
                (range[0]..=range[1]).contains(&it[2]) && (range[3]..=range[4]).contains(&it[5])
            })
        })
    }

    /// Returns whether the versions allow it.
    fn merge(&mut self, state: &PushPull<'_>, is_join: bool, step: &mut Step<'_>) -> Verdict<bool> {
        if !self.understands(state) {
            return Ok(false);
        }
        let serf = serf_state(state);
        let old = serf.as_ref().map(|it| self.old_events(it, is_join, step)).transpose()?;
        for entry in state.nodes().flatten() {
            let Some((profile, claimed)) = self.read_entry(&entry, step) else { continue };
            let (id, own) = (profile.node, self.own());
            let has_namesake =
                id == self.me && own.is_live() && profile.socket_addr() != own.addr();
            match claimed {
                MemberState::Alive => self.on_alive(profile, entry.incarnation, step)?,
                MemberState::Left => {
                    self.on_dead(id, entry.incarnation, entry.name, false, step)?
                }
                MemberState::Suspect | MemberState::Dead => {
                    let looks = step.rules.name_conflict_looks && claimed == MemberState::Suspect;
                    let rival =
                        Rival { addr: profile.socket_addr(), incarnation: entry.incarnation };
                    let contested =
                        (has_namesake && looks).then_some((id, Change::Contested(rival)));
                    self.members.changes.extend(contested);
                    self.on_suspect(id, entry.incarnation, step.name(self.me), step)?
                }
            }
        }
        self.report_changes(step)?;
        serf.zip(old)
            .map_or(Ok(()), |(it, old)| self.merge_serf(&it, is_join, old, step))
            .map(|()| true)
    }

    fn merge_serf(
        &mut self,
        state: &State<'_>,
        is_join: bool,
        old: OldEvents,
        step: &mut Step<'_>,
    ) -> Verdict {
        if is_join {
            self.recent.joined_at = Some(step.now);
        }
        let clocks = [&mut self.members.clock, &mut self.events.clock, &mut self.queries.clock];
        for (clock, next) in
            clocks.into_iter().zip([state.clocks.member, state.clocks.event, state.clocks.query])
        {
            witness(clock, next.saturating_sub(1))?;
        }
        let left: BTreeSet<&str> = state.left_members().flatten().collect_tree();
        for &node in &left {
            let ltime =
                state.status_ltimes().flatten().find(|it| it.0 == node).map_or(0, |it| it.1);
            self.on_leave_intent(&LeaveIntent { ltime: ltime + 1, node, prune: false }, step)?;
        }
        let mut is_unheard = false;
        for (name, ltime) in state.status_ltimes().flatten().filter(|it| !left.contains(it.0)) {
            let is_news = self.on_join_intent(name, ltime, step)?;
            is_unheard |= is_news && name == step.name(self.me);
        }
        if is_unheard
            && self.commands.is_alive()
            && step.rules.refute_unheard_leaves
            && !self.commands.has_join(false)
        {
            self.members.clock += if is_join { 0 } else { UNHEARD_LEAVES };
            self.announce_join(step)?;
        }
        self.merge_events(state, old, step)
    }

    pub(super) fn stream_duties(&self, duty: &mut Duty, step: &Step<'_>) {
        self.streams.open.values().for_each(|it| duty.add(it.deadline, "reset a stream"));
        self.streams.transfers.duties(duty, step);
        self.streams.inbox.duties(duty, step);
        let period = period(self.table.len_max, step);
        let peers = self
            .table
            .count(|it| it.state == Some(MemberState::Alive) && it.profile.node != self.me);
        // A small table may yield no peer at a tick, though hardly ever twelve times in a row.
        let ticks = if self.table.sure_choice(1, peers) > 0 { 2 } else { 12 };
        if period > 0 && peers > 0 && !self.streams.has_dialed() {
            duty.add(
                self.streams.active_at.max(self.table.changed_at).max(self.late_at)
                    + ticks * period,
                "start a push/pull",
            );
        }
    }
}
