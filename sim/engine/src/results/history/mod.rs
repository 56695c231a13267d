//! The history of a run: each change of a node's view, with its time and its source.
//!
//! A [`History`] observes a run and keeps one small record per change of a view, received rumour and failed probe. At the
//! end it becomes a [`Document`]: a file for `sim why`, and the data of the page. Memory is bounded by a limit of records;
//! what is left out is counted and said.

mod causes;
pub mod document;
mod forms;
pub mod leaders;
pub mod locks;
mod messages;
mod probes;
mod record;
pub mod replayed;
mod servers;
mod spans;

use std::collections::BTreeMap;

use uwasa_core::event::Event;
use uwasa_core::paged::PagedMap;
use uwasa_core::pool::NodeId;
use uwasa_core::trace::{Cause, EventPath, IntentKind, MemberState, ProbeOutcome, Trace};
use uwasa_sim_scenario::{Nanos, Scenario, Start};

pub use self::document::Document;
use self::probes::Probes;
use self::record::{NOBODY, Record, Source, What};
use self::spans::Spans;
use crate::fact::{Arrived, Fact, Moment, ServerFact, WorldView};
use crate::results::metrics::servers::ServerHistory;

/// The default limit of records. A history that reaches it takes a few megabytes.
pub const LIMIT: usize = 300_000;

/// What is left out because of the limit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cut {
    /// First contacts.
    pub(crate) contacts: u64,
    /// Everything else, from this moment on.
    pub(crate) others: u64,
    /// When the first record of the other kinds was left out.
    pub(crate) at: Nanos,
    /// When the first record of any kind was left out.
    since: Option<Nanos>,
}

/// A user event or a query, as nodes accept it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Topic {
    pub(crate) query: bool,
    pub(crate) ltime: u64,
    /// Number of a query, 0 for an event.
    pub(crate) id: u32,
    /// Name; empty until a node delivers it.
    pub(crate) name: String,
}

/// Records one run.
#[derive(Debug)]
pub struct History {
    pub limit: usize,
    warm: bool,
    /// The members that arrive later.
    late: BTreeMap<u32, Nanos>,
    members: u32,
    records: Vec<Record>,
    contacts: usize,
    cut: Cut,
    probes: Probes,
    spans: Spans,
    topics: Vec<Topic>,
    /// The names of hosts, then other names from messages.
    names: Vec<String>,
    /// Names in the protocol beyond those of members, by their id.
    others: BTreeMap<u32, u32>,
    /// The newest datagram so far.
    serial: u64,
    /// The newest datagram that cannot carry the change being traced.
    sealed: u64,
    source: Source,
    /// Number of the current input.
    input: u64,
    /// By subject: the record of the current input that a status may follow from. The layers trace one after the other.
    touched: BTreeMap<u32, usize>,
    /// Paths of what was accepted in the current input: Lamport time and way.
    accepted: Vec<(u64, EventPath)>,
    /// By subject and observer: the confirmations of each running suspicion.
    confirmations: Vec<PagedMap<u32>>,
    /// The only subject of its records, apart from starts and ends of processes.
    only: Option<u32>,
    servers: Option<servers::Recorder>,
}

impl History {
    /// `limit`: the maximum of records, raised to 1,000 for those of gossip.
    pub fn of(scenario: &Scenario, limit: usize) -> Self {
        Self {
            limit,
            warm: matches!(scenario.start, Start::Warm),
            late: scenario.arrivals.clone(),
            members: scenario.members_len(),
            records: Vec::new(),
            contacts: 0,
            cut: Cut::default(),
            probes: Probes::new(scenario.nodes.len()),
            spans: Spans::new(scenario.nodes.len()),
            topics: Vec::new(),
            names: scenario.nodes.iter().map(|spec| spec.name.clone()).collect(),
            others: BTreeMap::new(),
            serial: 0,
            sealed: 0,
            source: Source::World,
            input: 0,
            touched: BTreeMap::new(),
            accepted: Vec::new(),
            confirmations: Vec::new(),
            only: None,
            servers: servers::Recorder::new(scenario, limit),
        }
    }

    pub fn only_about(self, subject: u32) -> Self {
        Self { only: Some(subject), ..self }
    }

    /// When the limit first left out a record.
    pub fn full_since(&self) -> Option<Nanos> {
        self.cut.since
    }

    fn records_max(&self) -> usize {
        self.limit.max(1_000)
    }

    pub fn observe(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        self.spans.look(
            moment.at,
            matches!(fact, Fact::FaultBegan(_) | Fact::FaultEnded(_)),
            world,
        );
        match fact {
            Fact::Input(arrived) => self.on_input(moment, *arrived),
            Fact::Trace(trace) => self.on_trace(moment, trace, world),
            Fact::Event(event) => self.on_event(moment, event),
            Fact::Sent { serial, to, fate, damage, .. } => {
                self.serial = *serial;
                // A relay applies a whole datagram before it forwards the ping or ack, which then carries changes that are
                // traced later. A direct ack is sent before the rest is read.
                let is_relayed =
                    matches!(self.source, Source::Datagram { from, .. } if *to != Some(from));
                if !is_relayed {
                    self.sealed = *serial;
                }
                self.probes.sent(moment, *serial, *to, (*fate, !damage.is_none()));
            }
            Fact::Dropped { serial, why, .. } => self.probes.dropped(*serial, *why),
            Fact::Started { life, .. } => {
                self.begin(Source::World);
                self.spans.started(moment);
                // Those that were there from the start begin with a full view, not with an empty one.
                if !(self.warm && *life == 1 && moment.at == 0) {
                    self.add(moment, moment.node, What::Started { life: *life });
                }
            }
            Fact::Ended(end) => {
                self.spans.ended(moment, *end);
                self.begin(Source::World);
                self.add(moment, moment.node, What::Ended(*end));
            }
            Fact::LeaveAsked
            | Fact::Asked { .. }
            | Fact::Done { .. }
            | Fact::FaultBegan(_)
            | Fact::FaultEnded(_) => {}
        }
    }

    pub fn observe_server(&mut self, moment: Moment, fact: &ServerFact) {
        if let Some(servers) = &mut self.servers {
            servers.observe(moment, fact);
        }
    }

    /// What servers did until the run ended at `at`; `None`: there were none, or it was taken already.
    pub fn take_servers(&mut self, at: Nanos) -> Option<ServerHistory> {
        self.servers.take().map(|servers| servers.finish(at))
    }

    fn begin(&mut self, source: Source) {
        self.source = source;
        self.sealed = self.serial;
        self.input += 1;
        self.accepted.clear();
        self.touched.clear();
    }

    fn on_input(&mut self, moment: Moment, arrived: Arrived) {
        self.begin(match arrived {
            Arrived::Timeout => Source::Timer,
            Arrived::Datagram { from, serial, sent_at, .. } => {
                Source::Datagram { from, serial, sent_at }
            }
            Arrived::Stream { peer } => Source::Stream { peer: peer.unwrap_or(NOBODY) },
            Arrived::Command { .. } => Source::Command,
        });
        self.probes.input(moment, self.source);
    }

    /// Keeps a record unless the limit is reached.
    fn add(&mut self, moment: Moment, subject: u32, what: What) -> Option<&mut Record> {
        let is_process = matches!(what, What::Started { .. } | What::Ended(_));
        if self.only.is_some_and(|only| only != subject) && !is_process {
            return None;
        }
        let contact = matches!(what, What::Edge { from: None, to: Some(MemberState::Alive), .. });
        let room = self.records.len() < self.records_max();
        if contact && (!room || self.contacts >= self.records_max() / 2) {
            self.cut.contacts += 1;
            self.cut.since.get_or_insert(moment.at);
            return None;
        }
        if !room {
            if self.cut.others == 0 {
                self.cut.at = moment.at;
            }
            self.cut.others += 1;
            self.cut.since.get_or_insert(moment.at);
            return None;
        }
        self.contacts += usize::from(contact);
        if what.may_carry_status() {
            self.touched.insert(subject, self.records.len());
        }
        self.records.push(Record {
            at: moment.at,
            after: self.sealed,
            input: self.input,
            node: moment.node,
            subject,
            source: self.source,
            what,
            status: None,
            timer: None,
        });
        self.records.last_mut()
    }

    /// The index of a name in the document: that of the host, or of a name that no host of its own carries.
    fn index(&mut self, id: NodeId, world: WorldView<'_>) -> u32 {
        if id.0 < self.members {
            return id.0;
        }
        if let Some(known) = self.others.get(&id.0) {
            return *known;
        }
        let name = world.pool.name(id);
        let known = self.names.iter().position(|it| it == name);
        let index = known.unwrap_or_else(|| {
            self.names.push(name.to_owned());
            self.names.len() - 1
        });
        let index = u32::try_from(index).expect("fewer than 2^32 names");
        self.others.insert(id.0, index);
        index
    }

    fn on_trace(&mut self, moment: Moment, trace: &Trace, world: WorldView<'_>) {
        match *trace {
            Trace::Edge { subject, from, to, incarnation, cause } => {
                let subject = self.index(subject, world);
                let accuser = self.accuser(cause, world);
                self.on_edge(moment, subject, What::Edge { from, to, incarnation, cause, accuser });
            }
            Trace::Suspicion { subject, confirmations, confirmations_max, deadline } => {
                let subject = self.index(subject, world);
                self.on_suspicion(
                    moment,
                    subject,
                    (confirmations, confirmations_max),
                    deadline.as_nanos(),
                );
            }
            Trace::Refuted { accusation, from, incarnation, .. } => {
                let accuser = from.map(|id| self.index(id, world));
                self.add(moment, moment.node, What::Refuted { accusation, accuser, incarnation });
            }
            Trace::Status { subject, from, to, .. } => {
                let subject = self.index(subject, world);
                self.on_status(moment, subject, from, to);
            }
            Trace::IntentAccepted { subject: Some(subject), kind: IntentKind::Leave, .. } => {
                let subject = self.index(subject, world);
                self.on_intent(moment, subject);
            }
            Trace::EventAccepted { ltime, path } => self.accepted.push((ltime, path)),
            Trace::QueryAccepted { query, path, .. } => {
                let topic =
                    Topic { query: true, ltime: query.ltime, id: query.id, name: String::new() };
                self.tell(moment, topic, path);
            }
            Trace::Health { score } => self.spans.health(moment, score),
            Trace::ProbeStarted { target, .. } => {
                let target = self.index(target, world);
                self.probes.started(moment, target, &self.spans, world);
            }
            Trace::ProbeIndirect { relays, stream, .. } => {
                self.probes.indirect(moment, relays, stream, world);
            }
            Trace::ProbeEnded { target, outcome, .. } => {
                let target = self.index(target, world);
                self.on_probe_end(moment, target, outcome);
            }
            Trace::Record { .. }
            | Trace::Accused { .. }
            | Trace::IntentAccepted { .. }
            | Trace::Conflict { .. }
            | Trace::RejoinStarted { .. }
            | Trace::RejoinEnded { .. }
            | Trace::RejoinFailed
            | Trace::Reconnecting { .. }
            | Trace::KeyQuery { .. }
            | Trace::PushPullEnded { .. }
            | Trace::Member { .. }
            | Trace::IntentRefuted { .. }
            | Trace::QueryAnswered { .. }
            | Trace::QueryReplied { .. }
            | Trace::QueryEnded { .. }
            | Trace::Relayed
            | Trace::KeyringChanged { .. }
            | Trace::ConflictVote { .. }
            | Trace::Flapped { .. }
            | Trace::QueueDeep { .. } => {}
        }
    }

    fn accuser(&mut self, cause: Cause, world: WorldView<'_>) -> Option<u32> {
        let Cause::Gossip { from } = cause else { return None };
        from.map(|id| self.index(id, world))
    }

    fn on_probe_end(&mut self, moment: Moment, target: u32, outcome: ProbeOutcome) {
        let failed = match outcome {
            ProbeOutcome::Failed { nacks_expected, nacks_received } => {
                Some((nacks_expected, nacks_received))
            }
            ProbeOutcome::Direct { .. } | ProbeOutcome::Late | ProbeOutcome::Stream => None,
        };
        let round = self.probes.ended(moment.node, failed.is_some());
        if let (Some(nacks), Some(round)) = (failed, round) {
            let kept = self.add(moment, target, What::ProbeFailed { nacks, round }).is_some();
            if !kept {
                self.probes.forget(round);
            }
        }
    }

    fn confirmations(&mut self, subject: u32) -> &mut PagedMap<u32> {
        self.confirmations.resize_with(self.names.len(), PagedMap::default);
        &mut self.confirmations[subject as usize]
    }

    fn on_edge(&mut self, moment: Moment, subject: u32, what: What) {
        self.confirmations(subject).remove(&NodeId(moment.node));
        // A node's own record is of interest only where it says goodbye.
        let goodbye = matches!(what, What::Edge { to: Some(MemberState::Left), .. });
        if subject != moment.node || goodbye {
            self.add(moment, subject, what);
        }
    }

    fn on_suspicion(&mut self, moment: Moment, subject: u32, count: (u32, u32), deadline: Nanos) {
        let input = self.input;
        match self.confirmations(subject).insert(NodeId(moment.node), count.0) {
            Some(before) if count.0 > before => {
                self.add(moment, subject, What::Confirmed { count, deadline });
            }
            Some(_) => {
                self.add(moment, subject, What::Rescheduled { deadline });
            }
            None => {
                if let Some(record) =
                    self.records.last_mut().filter(|it| it.is_of(moment.node, subject, input))
                {
                    record.timer = Some((count.1, deadline));
                }
            }
        }
    }

    /// A status that follows from what was recorded in the same input belongs to that record.
    fn on_status(
        &mut self,
        moment: Moment,
        subject: u32,
        from: Option<uwasa_core::trace::MemberStatus>,
        to: Option<uwasa_core::trace::MemberStatus>,
    ) {
        if subject == moment.node {
            return;
        }
        let touched = self.touched.get(&subject).copied();
        if let Some(record) = touched.and_then(|index| self.records.get_mut(index)) {
            record.status = Some(to);
        } else if from.is_some() || to.is_none() {
            // A first contact that was left out has no record to belong to.
            if let Some(record) = self.add(moment, subject, What::Status) {
                record.status = Some(to);
            }
        }
    }

    /// An intent that was accepted after the status followed from it is the reason for that.
    fn on_intent(&mut self, moment: Moment, subject: u32) {
        let touched = self.touched.get(&subject).copied();
        if let Some(record) = touched.and_then(|index| self.records.get_mut(index))
            && matches!(record.what, What::Status)
        {
            record.what = What::LeaveIntent;
            return;
        }
        self.add(moment, subject, What::LeaveIntent);
    }

    fn on_event(&mut self, moment: Moment, event: &Event) {
        match event {
            Event::User(event) => {
                let path = self.accepted.iter().find(|(ltime, _)| *ltime == event.ltime);
                let Some(&(_, path)) = path else { return };
                let name = event.name.to_string();
                let topic = Topic { query: false, ltime: event.ltime, id: 0, name };
                self.tell(moment, topic, path);
            }
            Event::Query(query) => {
                let same = |it: &&mut Topic| {
                    it.query && it.ltime == query.id.ltime && it.id == query.id.id
                };
                if let Some(topic) = self.topics.iter_mut().rev().find(same)
                    && topic.name.is_empty()
                {
                    topic.name = query.name.to_string();
                }
            }
            Event::Members(_)
            | Event::QueryAck { .. }
            | Event::QueryResponse { .. }
            | Event::KeyringChanged { .. }
            | Event::ShutDown(_) => {}
        }
    }

    fn tell(&mut self, moment: Moment, topic: Topic, path: EventPath) {
        let same = |it: &Topic| {
            it.ltime == topic.ltime
                && it.id == topic.id
                && it.query == topic.query
                && (topic.query || it.name == topic.name)
        };
        let index = self.topics.iter().rposition(same).unwrap_or_else(|| {
            self.topics.push(topic);
            self.topics.len() - 1
        });
        let topic = u32::try_from(index).expect("fewer than 2^32 messages");
        self.add(moment, NOBODY, What::Told { topic, path });
    }
}
