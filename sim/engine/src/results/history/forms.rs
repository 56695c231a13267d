//! Records in words: the rows of the document.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use uwasa_core::trace::{Cause, EventPath, MemberState, MemberStatus};
use uwasa_core::why::{View, phrase};
use uwasa_sim_scenario::{Nanos, Scenario, happenings};

use super::causes::{self, Causes};
use super::document::{Document, view};
use super::probes::{Leg, Round, Step, Truth, milliseconds};
use super::record::{NOBODY, Record, Source, What};
use super::{Cut, History, Topic, messages};
use crate::fact::End;
use crate::net::Power;

const GOSSIP: usize = 0;
const PUSH_PULL: usize = 1;
const SUSPECTS: usize = 2;
const DECLARES: usize = 3;
const HEARS: usize = 4;
const LEARNS: usize = 5;
const PROBE: usize = 6;
const TOLD: usize = 7;
const TOLD_ON_STREAM: usize = 8;
const OWN: usize = 9;
const HOLDS: usize = 10;

/// Sentence templates. `{node}` and `{subject}` are names, `{via}` is the sender and the path.
const FORMS: [&str; 11] = [
    "{node} hears from {teller} that {subject} {text} (datagram {serial}, {delay} in transit)",
    "{node} learns from {teller} by push/pull that {subject} {text}",
    "{node} suspects {subject}{text}",
    "{node} declares {subject} dead{text}",
    "{node} hears from {teller} that {text} (datagram {serial}, {delay} in transit)",
    "{node} learns from {teller} by push/pull that {text}",
    "{node}’s probe of {subject} fails{text}",
    "{node} receives {text} from {teller} (datagram {serial}, {delay} in transit)",
    "{node} receives {text} from {teller} by push/pull",
    "{node} {text}",
    "{node} {text} {subject}",
];

/// `53.912 s`.
pub(crate) fn seconds(nanos: Nanos) -> String {
    let millis = nanos / 1_000_000;
    format!("{}.{:03} s", millis / 1_000, millis % 1_000)
}

impl Topic {
    /// `event deploy`.
    pub(crate) fn words(&self) -> String {
        match (self.query, self.name.as_str()) {
            (true, "") => format!("query {:08x}", self.id),
            (true, name) => format!("query {name}"),
            (false, name) => format!("event {name}"),
        }
    }
}

/// What an observer's record of a subject holds.
#[derive(Clone, Copy)]
struct Held {
    life: u32,
    state: Option<MemberState>,
    status: Option<MemberStatus>,
}

struct Writer<'a> {
    history: &'a History,
    causes: Causes,
    document: Document,
    texts: BTreeMap<String, u32>,
    held: BTreeMap<(u32, u32), Held>,
    lives: Vec<u32>,
    last: u64,
}

impl History {
    /// The whole history as a document.
    pub fn to_document(&self, scenario: &Scenario, seed: u64, trace_hash: u64) -> Document {
        let mut writer = Writer {
            history: self,
            causes: causes::find(&self.records),
            document: Document::new(),
            texts: BTreeMap::new(),
            held: BTreeMap::new(),
            lives: (0..)
                .take(self.names.len())
                .map(|it| u32::from(self.warm && !self.late.contains_key(&it)))
                .collect(),
            last: 0,
        };
        writer.text(String::new());
        for (index, record) in (0..).zip(&self.records) {
            writer.row(index, record);
        }
        let mut document = writer.document;
        document.scenario.clone_from(&scenario.name);
        document.seed = seed;
        document.trace_hash = format!("{trace_hash:016x}");
        document.duration = scenario.duration / 1_000;
        document.hosts = u32::try_from(scenario.nodes.len()).unwrap_or(u32::MAX);
        document.members = self.members;
        document.names.clone_from(&self.names);
        document.warm = self.warm;
        document.assumed = self.cut.contacts > 0;
        document.omitted = self.cut.words(self.records_max());
        document.omitted_since = self.cut.since.map(|at| at / 1_000);
        document.forms = FORMS.map(str::to_owned).to_vec();
        document.messages = messages::collect(&self.records, &self.topics, &self.names);
        document.happenings =
            happenings(scenario).into_iter().map(|(at, what)| (at / 1_000, what)).collect();
        self.fill_spans(&mut document);
        document
    }

    fn fill_spans(&self, document: &mut Document) {
        let micros = |nanos: Nanos| (nanos / 1_000).min(document.duration);
        document.lives = self
            .spans
            .lives
            .iter()
            .map(|it| {
                let how = it.end.map_or("", ended_words).to_owned();
                (it.node, micros(it.from), micros(it.until), how)
            })
            .collect();
        document.pauses = self
            .spans
            .pauses
            .iter()
            .map(|it| (it.node, micros(it.from), micros(it.until)))
            .collect();
        document.health =
            self.spans.health.iter().map(|(node, at, score)| (*node, at / 1_000, *score)).collect();
    }
}

impl Cut {
    fn words(self, limit: usize) -> String {
        let mut text = String::new();
        if self.contacts > 0 {
            let _ = write!(
                text,
                "The limit of {limit} records omitted {} first contacts; those pairs are shown as already knowing each \
                 other. ",
                self.contacts
            );
        }
        if self.others > 0 {
            let _ = write!(
                text,
                "The limit of {limit} records was reached at {}: {} later changes are omitted.",
                seconds(self.at),
                self.others
            );
        }
        text.trim_end().to_owned()
    }
}

const fn ended_words(end: End) -> &'static str {
    match end {
        End::Crashed => "was powered off",
        End::Killed => "was killed",
        End::Quit => "exited",
        End::ShutDown => "shut itself down after a name conflict",
    }
}

impl Writer<'_> {
    fn text(&mut self, text: String) -> u32 {
        let next = u32::try_from(self.document.texts.len()).expect("fewer than 2^32 texts");
        let texts = &mut self.document.texts;
        *self.texts.entry(text).or_insert_with_key(|text| {
            texts.push(text.clone());
            next
        })
    }

    fn name(&self, index: u32) -> &str {
        self.history.names.get(index as usize).map_or("somebody", String::as_str)
    }

    fn row(&mut self, index: u32, record: &Record) {
        let (form, text) = self.words(index, record);
        let text = self.text(text);
        let view = self.view(record);
        if let What::ProbeFailed { round, .. } = record.what
            && let Some(round) = self.history.probes.round(round)
        {
            let lines = self.probe_lines(round, record.at);
            let lines = lines.into_iter().map(|(at, line)| (at / 1_000, self.text(line))).collect();
            self.document.details.insert(index, lines);
        }
        let notes = self.causes.notes.get(&index).filter(|it| !it.is_empty()).cloned();
        if let Some(notes) = notes {
            self.document.notes.insert(index, notes);
        }
        let (serial, delay) = match record.source {
            Source::Datagram { serial, sent_at, .. } => (serial, (record.at - sent_at) / 1_000),
            Source::Timer | Source::Stream { .. } | Source::Command | Source::World => (0, 0),
        };
        let at = record.at / 1_000;
        let parent = self.causes.parents[index as usize];
        let rows = &mut self.document.rows;
        rows.at.push(at - std::mem::replace(&mut self.last, at));
        rows.node.push(record.node);
        rows.subject.push(record.subject.wrapping_add(1));
        rows.teller.push(record.source.teller().map_or(0, |it| it + 1));
        rows.serial.push(serial);
        rows.delay.push(delay);
        rows.cause.push(parent.map_or(0, |it| index - it));
        rows.form.push(u8::try_from(form).expect("a handful of forms"));
        rows.text.push(text);
        rows.view.push(view);
    }

    /// What the node thinks of the subject now.
    fn view(&mut self, record: &Record) -> u8 {
        let life = &mut self.lives[record.node as usize];
        match record.what {
            What::Started { .. } | What::Ended(_) => {
                *life += 1;
                return view::RESET;
            }
            What::Edge { .. } | What::LeaveIntent | What::Status => {}
            What::Confirmed { .. }
            | What::Rescheduled { .. }
            | What::Refuted { .. }
            | What::ProbeFailed { .. }
            | What::Told { .. } => return view::SAME,
        }
        if record.node == record.subject {
            return view::SAME;
        }
        let is_late =
            [record.node, record.subject].iter().any(|it| self.history.late.contains_key(it));
        let known =
            self.history.warm && *life == 1 && !is_late && record.subject < self.history.members;
        let fresh = Held {
            life: *life,
            state: known.then_some(MemberState::Alive),
            status: known.then_some(MemberStatus::Alive),
        };
        let held = self.held.entry((record.node, record.subject)).or_insert(fresh);
        if held.life != *life {
            *held = fresh;
        }
        if let What::Edge { to, .. } = record.what {
            held.state = to;
        }
        if let Some(status) = record.status {
            held.status = status;
        }
        View::of(held.status, held.state) as u8
    }

    /// Pattern and text of a row.
    fn words(&self, index: u32, record: &Record) -> (usize, String) {
        let accuser = self.causes.accusers.get(&index).map(|it| self.name(*it));
        let ahead = |deadline: Nanos| (deadline > record.at).then(|| seconds(deadline));
        match record.what {
            What::Rescheduled { deadline } => {
                (OWN, phrase::rescheduled(self.name(record.subject), ahead(deadline).as_deref()))
            }
            What::Edge { to, incarnation, cause, .. } => {
                self.edge_words(record, to, incarnation, cause, accuser)
            }
            What::Confirmed { count, deadline } => {
                let subject = self.name(record.subject);
                let who = accuser.unwrap_or("another node");
                let count = phrase::confirmation(count, ahead(deadline).as_deref());
                match record.source {
                    Source::Timer => {
                        (OWN, format!("suspects {subject} by its own probe too, {count}"))
                    }
                    Source::Stream { .. } => about(
                        record,
                        format!("is suspected, and counts that as its own accusation, {count}"),
                    ),
                    Source::Datagram { .. } | Source::Command | Source::World => {
                        told(record, format!("{who} suspects {subject} too, {count}"))
                    }
                }
            }
            What::Refuted { accusation, incarnation, .. } => {
                told(record, phrase::refutation(accusation, accuser, incarnation))
            }
            What::LeaveIntent => self.intent_words(record),
            What::Status => self.status_words(record),
            What::ProbeFailed { nacks: (expected, received), .. } => {
                (PROBE, format!(": {}", phrase::probe_failure(expected, received)))
            }
            What::Told { topic, path } => {
                let what =
                    self.history.topics.get(topic as usize).map_or_else(String::new, Topic::words);
                match path {
                    EventPath::Local => (OWN, format!("sends {what}")),
                    EventPath::Gossip => (TOLD, what),
                    EventPath::PushPull => (TOLD_ON_STREAM, what),
                }
            }
            What::Started { life: 1 } => (OWN, "starts".to_owned()),
            What::Started { life } => (OWN, format!("restarts (start number {life})")),
            What::Ended(end) => (OWN, ended_words(end).to_owned()),
        }
    }

    fn edge_words(
        &self,
        record: &Record,
        to: Option<MemberState>,
        incarnation: u32,
        cause: Cause,
        accuser: Option<&str>,
    ) -> (usize, String) {
        let timer = |(needed, deadline)| phrase::timer(needed, &seconds(deadline));
        let timer = record.timer.map_or_else(String::new, timer);
        let accuser = accuser.filter(|it| *it != self.name(record.node));
        let what = phrase::claim(to, incarnation, accuser) + &timer;
        match cause {
            Cause::Gossip { .. } | Cause::PushPull => about(record, what),
            Cause::Probe { .. } => (SUSPECTS, format!(", incarnation {incarnation}{timer}")),
            Cause::SuspicionTimer => (DECLARES, ": its suspicion expired".to_owned()),
            Cause::Local if to == Some(MemberState::Left) => (OWN, "leaves gracefully".to_owned()),
            Cause::Local => (OWN, what),
            Cause::Reap => (HOLDS, "drops its probe record of".to_owned()),
        }
    }

    fn intent_words(&self, record: &Record) -> (usize, String) {
        let subject = self.name(record.subject);
        match record.source {
            Source::Command if record.node == record.subject => {
                (OWN, "is asked to leave and announces it".to_owned())
            }
            Source::Command => (OWN, format!("is asked to force {subject} out and announces it")),
            Source::Datagram { .. } | Source::Stream { .. } | Source::Timer | Source::World => {
                about(record, "leaves or is forced out".to_owned())
            }
        }
    }

    fn status_words(&self, record: &Record) -> (usize, String) {
        let Some(what) = record.status.flatten().map(phrase::status) else {
            return (HOLDS, "reaps".to_owned());
        };
        match record.source {
            Source::Datagram { .. } | Source::Stream { .. } => about(record, what.to_owned()),
            Source::Timer | Source::Command | Source::World => {
                (OWN, format!("notes that {} {what}", self.name(record.subject)))
            }
        }
    }

    /// The story of a probe that failed, line by line, up to the end of its window.
    fn probe_lines(&self, round: &Round, end: Nanos) -> Vec<(Nanos, String)> {
        let (prober, target) = (self.name(round.prober), self.name(round.target));
        let mut lines = Vec::new();
        match round.truth {
            Truth::Well => {}
            Truth::Gone(at, end) => lines.push((at, format!("{target} {}", ended_words(end)))),
            Truth::Paused(at) => lines.push((at, format!("{target}’s process is paused"))),
            Truth::Blocked(at) => lines.push((
                at,
                format!(
                    "{target}’s process is blocked: its incoming and outgoing messages are queued"
                ),
            )),
            Truth::Slow => {
                lines.push((
                    round.started,
                    format!("{target} is short of CPU time and handles every input slowly"),
                ));
            }
            Truth::Never => lines.push((0, format!("{target} has never been started"))),
        }
        let leg = |step: Step| round.leg(step, end);
        match leg(Step::Ping) {
            Some(ping) => lines.push((
                ping.sent_at,
                format!("{prober} pings {target}: datagram {} {}", ping.serial, ping.words(end)),
            )),
            None => lines
                .push((round.started, format!("{prober} probes {target}; its ping was not sent"))),
        }
        if let Some(ack) = leg(Step::Ack) {
            let line =
                format!("{target} acks to {prober}: datagram {} {}", ack.serial, ack.words(end));
            lines.push((ack.sent_at, line));
        }
        let Some((at, stream)) = round.indirect else { return lines };
        let relays: Vec<&Leg> =
            round.legs.iter().filter(|it| matches!(it.step, Step::Ask(_))).collect();
        let asked = match relays.len() {
            0 => "has no relay for an indirect probe".to_owned(),
            count => format!("asks {} to ping it", counted(count, "relay")),
        };
        let dials = if stream { ", and tries TCP" } else { "" };
        lines.push((at, format!("no ack yet: {prober} {asked}{dials}")));
        for ask in relays {
            lines.push((at, self.relay_words(round, ask, end)));
        }
        if stream {
            lines.push((at, self.stream_words(round)));
        }
        lines
    }

    /// How far the way over one relay went until the end of the window.
    fn relay_words(&self, round: &Round, ask: &Leg, end: Nanos) -> String {
        let (relay, target) = (self.name(ask.receiver()), self.name(round.target));
        let Step::Ask(index) = ask.step else { return String::new() };
        let leg = |step: Step| round.leg(step, end);
        let last = [Step::Forward(index), Step::RelayAck(index), Step::RelayPing(index)]
            .into_iter()
            .find_map(leg);
        let Some(last) = last else {
            return format!(
                "via {relay}: the request, datagram {}, {}",
                ask.serial,
                ask.words(end)
            );
        };
        let what = match last.step {
            Step::Forward(_) => format!("the ack that {relay} forwarded"),
            Step::RelayAck(_) => format!("the ack of {target}"),
            Step::RelayPing(_) | Step::Ping | Step::Ack | Step::Ask(_) => {
                format!("its ping of {target}")
            }
        };
        let after = milliseconds(last.sent_at - ask.sent_at);
        format!(
            "via {relay}: {what}, datagram {}, sent {after} later, {}",
            last.serial,
            last.words(end)
        )
    }

    fn stream_words(&self, round: &Round) -> String {
        let target = self.name(round.target);
        if round.blocked {
            return "via TCP: blocked by a partition or a cut".into();
        }
        match round.power {
            Power::Off => format!("via TCP: {target} is powered off and does not respond"),
            Power::Down => {
                format!("via TCP: {target} has no running process, so the connection is refused")
            }
            Power::Paused => format!(
                "via TCP: {target}’s kernel accepts, but its paused process does not respond"
            ),
            Power::Up => "via TCP: timeout".into(),
        }
    }
}

/// News about the subject, by the way it came.
fn about(record: &Record, what: String) -> (usize, String) {
    match record.source {
        Source::Datagram { .. } => (GOSSIP, what),
        Source::Stream { peer } if peer != NOBODY => (PUSH_PULL, what),
        Source::Stream { .. } | Source::Timer | Source::Command | Source::World => {
            (HOLDS, format!("updates its view ({what}) of"))
        }
    }
}

/// The same for whole sentences.
fn told(record: &Record, what: String) -> (usize, String) {
    match record.source {
        Source::Datagram { .. } => (HEARS, what),
        Source::Stream { peer } if peer != NOBODY => (LEARNS, what),
        Source::Stream { .. } | Source::Timer | Source::Command | Source::World => {
            (OWN, format!("notes: {what}"))
        }
    }
}

fn counted(count: usize, noun: &str) -> String {
    if count == 1 { format!("1 {noun}") } else { format!("{count} {noun}s") }
}
