//! What the applications did last before a violation.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;
use std::time::Duration;

use uwasa_app::Event;
use uwasa_app::runtime::Effect;
use uwasa_core::command::Command;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use crate::outcome::Violation;

const LINES_PER_KIND: usize = 3;
const HOSTS_SHOWN: usize = 4;
const BYTES_SHOWN: usize = 24;

/// The kind of a line, and the rest of it.
pub(crate) type Line = (&'static str, String);

/// It keeps the last lines of each kind, so that timers do not displace a restart.
#[derive(Default)]
pub(crate) struct Journal {
    lines: Lines,
    count: u64,
    /// By the names of the eventual invariants.
    histories: BTreeMap<&'static str, History>,
}

type Lines = BTreeMap<(NodeIndex, &'static str), VecDeque<Entry>>;

#[derive(Default)]
struct History {
    /// When the condition last held, and the number of the last line by then.
    held: Option<(Nanos, u64)>,
    /// The lines between that sample and the next.
    then: Option<Lines>,
}

#[derive(Clone)]
struct Entry {
    number: u64,
    at: Nanos,
    text: String,
}

impl Journal {
    pub(crate) fn add(&mut self, at: Nanos, host: NodeIndex, (kind, text): Line) {
        let lines = self.lines.entry((host, kind)).or_default();
        self.count += 1;
        lines.push_back(Entry { number: self.count, at, text });
        if lines.len() > LINES_PER_KIND {
            lines.pop_front();
        }
    }

    /// Whether the condition of each eventual invariant holds at this time.
    pub(crate) fn add_samples(&mut self, at: Nanos, samples: &[(&'static str, bool)]) {
        for &(name, holds) in samples {
            let history = self.histories.entry(name).or_default();
            if holds {
                *history = History { held: Some((at, self.count)), then: None };
            } else if let History { held: Some((_, count)), then: then @ None } = history {
                let lines = then.insert(self.lines.clone());
                lines.values_mut().for_each(|it| it.retain(|it| it.number > *count));
                lines.retain(|_, it| !it.is_empty());
            }
        }
    }

    pub(crate) fn text(&self, scenario: &Scenario, violation: &Violation) -> String {
        let name = &*violation.invariant;
        let history = match self.histories.get(name) {
            Some(History { held: Some((at, _)), then: Some(lines) }) => {
                let at = Duration::from_nanos(*at).as_secs_f64();
                // A host that has started or stopped may be the cause, even if the violation does not name it.
                let lines = show(lines, scenario, &violation.text, "process");
                format!("`{name}` last held at {at:.0} s. In the second after that:\n{lines}\n")
            }
            Some(History { held: None, .. }) => format!("`{name}` has never held.\n\n"),
            Some(_) | None => String::new(),
        };
        format!(
            "{history}Before the violation (the last {LINES_PER_KIND} lines of each host and kind):\n{}",
            show(&self.lines, scenario, &violation.text, "")
        )
    }
}

/// The lines of the hosts that `violation` names or that have a line of this `kind`, or else of those that were active last.
fn show(lines: &Lines, scenario: &Scenario, violation: &str, kind: &str) -> String {
    let all =
        lines.iter().flat_map(|(key, lines)| lines.iter().map(move |it| (it.number, (*key, it))));
    let all = BTreeMap::from_iter(all);
    let named =
        lines.keys().filter(|it| names(violation, scenario.node_name(it.0)) || it.1 == kind);
    let named = Vec::from_iter(named.map(|it| it.0));
    let mut hosts = Vec::new();
    for ((host, _), _) in all.values().rev() {
        if hosts.len() < HOSTS_SHOWN
            && !hosts.contains(host)
            && (named.is_empty() || named.contains(host))
        {
            hosts.push(*host);
        }
    }
    let mut out = String::new();
    for ((host, kind), Entry { at, text, .. }) in all.values().filter(|it| hosts.contains(&it.0.0))
    {
        let (at, host) = (Duration::from_nanos(*at).as_secs_f64(), scenario.node_name(*host));
        _ = writeln!(out, "{}", format!("  {at:9.3} s  {host}  {kind:<10} {text}").trim_end());
    }
    out
}

/// Whether `host` is a word of `text`.
fn names(text: &str, host: &str) -> bool {
    text.match_indices(host).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + host.len()..].starts_with(char::is_alphanumeric)
    })
}

fn bytes(all: &[u8]) -> String {
    let shown = all[..all.len().min(BYTES_SHOWN)].escape_ascii();
    if all.len() > BYTES_SHOWN {
        format!("\"{shown}…\" ({} bytes)", all.len())
    } else {
        format!("\"{shown}\"")
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are short")]
pub(crate) fn of_event(event: &Event) -> Line {
    match event {
        Event::User { name, payload, .. } => ("event", format!("{name:?} {}", bytes(payload))),
        Event::Message { from, payload, .. } => {
            ("message", format!("from {from} {}", bytes(payload)))
        }
        Event::Query(it) => {
            ("query", format!("{:?} from {} {}", it.name, it.from, bytes(&it.payload)))
        }
        Event::Response(id, it) => {
            ("response", format!("{id} from {} {}", it.from, bytes(&it.payload)))
        }
        Event::QueryEnded(id) => ("response", format!("{id} has ended")),
        Event::BroadcastsLost { count, .. } => ("lost", format!("at least {count} broadcasts")),
        other => ("member", format!("{other:?}")),
    }
}

pub(crate) fn of_effect(effect: &Effect) -> Line {
    match effect {
        Effect::Store(all) => ("store", bytes(all)),
        Effect::Message { to, payload } => ("send", format!("to {to} {}", bytes(payload))),
        Effect::Tag { name, value, .. } => ("tag", format!("{name:?} {value:?}")),
        Effect::Query(id, it) => ("ask", format!("{id} {:?} {}", it.name, bytes(&it.payload))),
        Effect::Broadcast(Command::UserEvent { name, payload, .. }) => {
            ("broadcast", format!("{name:?} {}", bytes(payload)))
        }
        Effect::Command(Command::Respond { payload, .. }) => ("respond", bytes(payload)),
        Effect::Command(other) | Effect::Broadcast(other) => ("command", format!("{other:?}")),
    }
}
