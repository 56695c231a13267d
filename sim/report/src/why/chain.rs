//! The links that the chains of causes for locks and for services have in common.

use std::ops::RangeInclusive;

use uwasa_core::collections::Order as _;
use uwasa_core::text::shown;
use uwasa_sim_engine::results::history::document::{Document, view};
use uwasa_sim_engine::results::history::leaders::{self, Lead};
use uwasa_sim_engine::results::metrics::servers::{Change, Event, ServerHistory, Status};

use super::{Line, Why, seconds};

/// How long before its effect an action of the scenario is shown as a possible cause, in microseconds.
const LOOK_BACK: u64 = 30_000_000;
/// Most actions of the scenario, and most changes of the leader, in one chain.
const CONTEXT_MAX: usize = 12;
/// Most entries in the list above a chain.
const LISTED_MAX: usize = 30;

/// A recorded run with servers.
#[derive(Clone, Copy, Debug)]
pub struct Run<'a> {
    pub document: &'a Document,
    pub servers: &'a ServerHistory,
}

/// Which loss or outage to explain.
#[derive(Clone, Copy, Debug)]
pub struct Choice {
    /// Only those in the zone at this position.
    pub zone: Option<u16>,
    /// The one at this time, or else the last before it.
    pub at: Option<u64>,
}

impl<'a> Run<'a> {
    pub(super) fn name(self, host: u32) -> &'a str {
        self.document.names.get(host as usize).map_or("", String::as_str)
    }

    fn leads(self) -> Vec<Lead> {
        leaders::of(self.servers, self.document.duration, None)
    }

    pub(super) fn events(self, period: &RangeInclusive<u64>) -> &'a [Event] {
        let events = &self.servers.events;
        let from = events.partition_point(|it| it.at < *period.start());
        &events[from..events.partition_point(|it| it.at <= *period.end()).max(from)]
    }

    /// The period that explains an effect from `from` to `until`. It starts at the scenario's last action before the
    /// effect, or at an earlier one that is still recent.
    pub(super) fn period(self, from: u64, until: u64) -> RangeInclusive<u64> {
        let before = self.document.happenings.iter().map(|(at, _)| *at).filter(|at| *at <= from);
        let recent = before.clone().find(|at| from - at <= LOOK_BACK);
        recent.or_else(|| before.max()).unwrap_or(from)..=until
    }

    /// What the scenario did, and what happened to the servers.
    pub(super) fn context(self, period: &RangeInclusive<u64>) -> Vec<Line> {
        let actions = self.document.happenings.iter().filter(|(at, _)| period.contains(at));
        let actions = actions.map(|(at, what)| Line { at: *at, text: format!("scenario: {what}") });
        let cluster = self.events(period).iter().filter_map(|event| {
            let Change::Cluster(text) = &event.change else { return None };
            Some(Line { at: event.at, text: text.clone() })
        });
        let leads = self.leads().into_iter().filter(|it| it.at > 0 && period.contains(&it.at));
        let leads = leads.map(|Lead { at, leader }| {
            let text = leader.map_or("the cluster has no leader".to_owned(), |(server, term)| {
                format!("{} is leader in term {term}", self.name(server))
            });
            Line { at, text }
        });
        [first(actions), first(cluster), first(leads)].concat()
    }

    /// What happened to `host`: its power and agent, and its path to a quorum.
    pub(super) fn host_lines(self, host: u32, period: &RangeInclusive<u64>) -> Vec<Line> {
        let name = self.name(host);
        let line = |event: &Event| {
            let text = if let Change::Host(words) = &event.change {
                format!("{name} {words}")
            } else if let Change::ReachesQuorum(reaches) = event.change {
                let does = if reaches { "can reach" } else { "cannot reach" };
                format!("{name} {does} a quorum of servers")
            } else {
                return None;
            };
            Some(Line { at: event.at, text })
        };
        first(self.events(period).iter().filter(|it| it.host == host && it.at > 0).filter_map(line))
    }

    /// The changes of the `serfHealth` check of `host`. The first failure comes with the gossip that led to it.
    pub(super) fn serf_health(self, host: u32, period: &RangeInclusive<u64>) -> Vec<Line> {
        let (name, leads) = (self.name(host), self.leads());
        let mut gossip = None;
        let line = |event: &Event| {
            let Change::SerfHealth(status) = event.change else { return None };
            let leader = leads.iter().rev().filter(|it| it.at <= event.at).find_map(|it| it.leader);
            let (leader, _) = leader?;
            if status == Some(Status::Critical) {
                gossip.get_or_insert_with(|| self.gossip(leader, host, event.at));
            }
            let does = status.map_or(format!("deregisters {name}"), |status| {
                format!("sets serfHealth of {name} to {}", status.word())
            });
            Some(Line { at: event.at, text: format!("the leader {} {does}", self.name(leader)) })
        };
        let changes =
            first(self.events(period).iter().filter(|it| it.host == host).filter_map(line));
        [gossip.unwrap_or_default(), changes].concat()
    }

    /// Why `observer` took `subject` for failed at `at`.
    fn gossip(self, observer: u32, subject: u32, at: u64) -> Vec<Line> {
        let answer = Why::new(self.document).answer(observer, subject, Some(at));
        if answer.changes[answer.explained].view != view::FAILED {
            return Vec::new();
        }
        let line = |line: Line| Line { text: format!("  gossip: {}", line.text), ..line };
        answer.lines.into_iter().map(line).collect()
    }

    /// The answer: a list in which one entry is marked, and the causes of that entry.
    pub(super) fn text(
        self,
        heading: &str,
        list: &[Line],
        marked: Option<usize>,
        mut causes: Vec<Line>,
    ) -> String {
        let row = |line: &Line, mark: &str| {
            format!("  {:>10}  {}{mark}\n", seconds(line.at), shown(&line.text, ""))
        };
        let mut text = format!("{}\n", shown(heading, ""));
        let from = marked.unwrap_or(0).saturating_sub(LISTED_MAX / 2);
        let from = from.min(list.len().saturating_sub(LISTED_MAX));
        for (index, line) in list.iter().enumerate().skip(from).take(LISTED_MAX) {
            text.push_str(&row(line, if marked == Some(index) { "   <- why?" } else { "" }));
        }
        if list.len() > LISTED_MAX {
            text.push_str(&format!("  ({} more; choose with --at)\n", list.len() - LISTED_MAX));
        }
        causes.order_by_key(|line| line.at);
        if !causes.is_empty() {
            text.push('\n');
        }
        causes.iter().for_each(|line| text.push_str(&row(line, "")));
        for omitted in [&self.servers.omitted, &self.document.omitted] {
            if !omitted.is_empty() {
                text.push_str(&format!("\n{}\n", shown(omitted, "")));
            }
        }
        text
    }
}

/// The first of some lines of one kind, and a line that counts the rest.
pub(super) fn first(mut lines: impl Iterator<Item = Line>) -> Vec<Line> {
    let mut kept: Vec<Line> = lines.by_ref().take(CONTEXT_MAX).collect();
    if let Some(next) = lines.next() {
        let text = format!("{} (and {} more of this kind)", next.text, lines.count());
        kept.push(Line { text, ..next });
    }
    kept
}
