//! Why a leader was lost and when the next one came: the chain of causes behind a change of who leads, as text.

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_core::text::shown;
use uwasa_sim_base::last_micro;
use uwasa_sim_engine::results::history::document::Document;
use uwasa_sim_engine::results::history::leaders::{self, Lead};
use uwasa_sim_engine::results::metrics::servers::{
    Ballot, Change, Election, Event, Role, ServerHistory, State,
};

use super::chain::{self, Run};
use super::{Line, seconds};

/// Most elections and slow disks that are listed.
const TOLD_MAX: usize = 24;
/// How long before the loss of a leader something counts that may have caused it.
const CAUSES_WITHIN: u64 = 10_000_000;
/// The same for a slow disk or a change of the membership, which do no harm for long.
const DISKS_WITHIN: u64 = 2_000_000;

/// Reads what servers did for questions.
#[derive(Debug)]
pub struct WhyLeader<'a> {
    document: &'a Document,
    servers: &'a ServerHistory,
}

impl<'a> WhyLeader<'a> {
    /// Ready for questions.
    #[must_use]
    pub const fn new(document: &'a Document, servers: &'a ServerHistory) -> Self {
        Self { document, servers }
    }

    fn name(&self, server: u32) -> String {
        shown(self.document.names.get(server as usize).map_or("", String::as_str), "").into_owned()
    }

    fn names(&self, servers: &[u32]) -> String {
        let names: Vec<String> = servers.iter().map(|it| self.name(*it)).collect();
        match &names[..] {
            [] => String::new(),
            [only] => only.clone(),
            [rest @ .., last] => format!("{} and {last}", rest.join(", ")),
        }
    }

    /// Who led, and why that changed; `only`: when this server led. Without a moment: the latest loss of a leader.
    #[must_use]
    pub fn text(&self, only: Option<u32>, at: Option<u64>) -> String {
        let duration = self.document.duration;
        let leads = leaders::of(self.servers, duration, only);
        let lost = |it: &Lead| it.leader.is_none() && it.at > 0;
        let explained = match at {
            Some(at) => leads.iter().rposition(|it| it.at <= last_micro(at)),
            None => leads.iter().rposition(lost),
        };
        let explained = explained.unwrap_or(leads.len() - 1);
        let mut text = match only {
            None => "Leaders:\n".to_owned(),
            Some(server) => format!("Leadership of {}:\n", self.name(server)),
        };
        for (index, lead) in leads.iter().enumerate() {
            let mark = if index == explained { "   <- why?" } else { "" };
            let until = leads.get(index + 1).map_or(duration, |next| next.at);
            let time = seconds(until - lead.at);
            let words = match (lead.leader, only) {
                (Some((_, term)), Some(_)) => format!("leader for {time} in term {term}"),
                (Some((server, term)), None) => {
                    format!("{} for {time} in term {term}", self.name(server))
                }
                (None, Some(_)) => format!("not leader for {time}"),
                (None, None) => format!("no leader for {time}"),
            };
            text.push_str(&format!("  {:>10}  {words}{mark}\n", seconds(lead.at)));
        }
        text.push('\n');
        for line in self.lines(&leads, explained) {
            text.push_str(&format!("  {:>10}  {}\n", seconds(line.at), line.text));
        }
        if !self.servers.omitted.is_empty() {
            text.push_str(&format!("\n{}\n", shown(&self.servers.omitted, "")));
        }
        text
    }

    /// The causes of a change: how the leader before was lost, who asked for votes, and who leads next.
    #[must_use]
    pub fn lines(&self, leads: &[Lead], index: usize) -> Vec<Line> {
        let all = leaders::of(self.servers, self.document.duration, None);
        // How a server came to lead is a story of all of them.
        let led = leads[index].leader;
        let (leads, index) = match all.iter().position(|it| led.is_some() && it.leader == led) {
            Some(index) => (&all[..], index),
            None => (leads, index),
        };
        // Both ends of a time without a leader have the same story.
        let since = index.checked_sub(1).filter(|it| led.is_some() && leads[*it].leader.is_none());
        let loss = since.unwrap_or(index);
        let (lost, at) = (loss.checked_sub(1).and_then(|it| leads[it].leader), leads[loss].at);
        let term = lost.map_or(0, |(_, term)| term);
        let mut lines = lost.map_or_else(Vec::new, |(server, term)| self.causes(server, term, at));
        let next = all.iter().find_map(|it| {
            // A paused leader may go on in its term, and a new cluster starts with a low one.
            let (server, later) = it.leader.filter(|(_, later)| *later > term || it.at > at)?;
            Some((it.at, later, format!("{} is leader in term {later}", self.name(server))))
        });
        let end = self.document.duration;
        let (until, later, text) =
            next.unwrap_or_else(|| (end, term, "the run ends without a new leader".to_owned()));
        self.add_elections(at, until, if later < term { 0 } else { term }, &mut lines);
        self.add_cluster_events(at, until, &mut lines);
        lines.push(Line { at: until, text });
        lines.order_by_key(|line| line.at);
        lines
    }

    fn role(&self, server: u32, at: u64) -> Option<&Role> {
        let holds = |it: &&Role| it.server == server && it.from <= at && at < it.until;
        self.servers.roles.iter().find(holds)
    }

    /// Why a server ceased to lead, or to be followed, at a moment.
    fn causes(&self, server: u32, term: u64, loss: u64) -> Vec<Line> {
        let name = self.name(server);
        let line = |at: u64, text: String| Line { at, text };
        let ends =
            |it: &&(u32, u64, u64, String)| (it.0, it.2) == (server, loss) && !it.3.is_empty();
        if let Some((.., how)) = self.document.lives.iter().find(ends) {
            return vec![line(loss, format!("the leader {name} {}", shown(how, "")))];
        }
        let state = self.role(server, loss).map(|it| it.state);
        if state == Some(State::Paused) {
            return vec![line(loss, format!("the process of the leader {name} is paused"))];
        }
        let mut lines = self.missing(server, loss);
        let missing: usize = lines.iter().map(|(_, others, _)| others.len()).sum();
        let voters = self.servers.voters_at(loss);
        let has_majority = 2 * (voters.len() - missing) > voters.len();
        if has_majority {
            lines.clear();
        }
        let mut causes: Vec<Line> = lines.into_iter().map(|(at, _, text)| line(at, text)).collect();
        let later = self
            .servers
            .elections
            .iter()
            .find(|it| it.server != server && !it.trial && it.term > term && it.at <= loss);
        let hangs = |(whose, at, takes): &(u32, u64, u64)| {
            *whose == server && (*at..at.saturating_add(*takes)).contains(&loss)
        };
        let gives_up = if !voters.contains(&server) {
            format!("{name} steps down because it is no voter any more")
        } else if !has_majority {
            format!("{name} loses its quorum and steps down")
        } else if let Some(later) = later {
            format!("{name} sees term {} and steps down", later.term)
        } else if self.servers.slow_syncs.iter().any(hangs) {
            format!("{name} steps down because its fsync has stalled")
        } else {
            let recent = loss.saturating_sub(CAUSES_WITHIN);
            let of_late = self.document.happenings.iter();
            let of_late = of_late.filter(|(at, _)| (recent..=loss).contains(at));
            causes.extend(of_late.map(|(at, what)| line(*at, shown(what, "").into_owned())));
            format!("{name} steps down: too few followers responded in time")
        };
        let still = self.role(server, loss).filter(|it| it.state == State::Leader);
        causes.push(match still {
            Some(role) => line(
                loss,
                format!("{name} still considers itself leader until {}", seconds(role.until)),
            ),
            None => line(loss, gives_up),
        });
        causes
    }

    /// Which others a server could not talk with: since when, who, and that in words.
    fn missing(&self, server: u32, at: u64) -> Vec<(u64, Vec<u32>, String)> {
        let mut groups: BTreeMap<(u64, u8), Vec<u32>> = BTreeMap::new();
        for other in self.servers.voters_at(at).into_iter().filter(|other| *other != server) {
            let cut = self.servers.cuts.iter().find(|cut| {
                let between = |one, two: &u32| cut.server == one && cut.to.contains(two);
                cut.from <= at
                    && at <= cut.until
                    && (between(server, &other) || between(other, &server))
            });
            let away =
                self.role(other, at).filter(|it| matches!(it.state, State::Down | State::Paused));
            let found = match (away, cut) {
                (Some(role), _) => (role.from, u8::from(role.state == State::Paused)),
                (None, Some(cut)) => (cut.from, 2),
                (None, None) => continue,
            };
            groups.entry(found).or_default().push(other);
        }
        let words = |((since, kind), others): ((u64, u8), Vec<u32>)| {
            let (who, several) = (self.names(&others), others.len() > 1);
            let text = match kind {
                0 => format!("{who} {} down", if several { "are" } else { "is" }),
                1 => format!("{who} {} paused", if several { "are" } else { "is" }),
                _ => format!("{} is cut off from {who}", self.name(server)),
            };
            (since, others, text)
        };
        groups.into_iter().map(words).collect()
    }

    /// Changes of the membership, faults that hit a role and servers that exit, from shortly before a loss on.
    fn add_cluster_events(&self, loss: u64, until: u64, lines: &mut Vec<Line>) {
        let run = Run { document: self.document, servers: self.servers };
        let line = |event: &Event| {
            let text = if let Change::Voters(voters) = &event.change {
                format!("the voters are {}", self.names(voters))
            } else if let Change::Cluster(text) = &event.change {
                shown(text, "").into_owned()
            } else {
                return None;
            };
            Some(Line { at: event.at, text })
        };
        let events = run.events(&(loss.saturating_sub(DISKS_WITHIN)..=until));
        lines.splice(0..0, chain::first(events.iter().filter_map(line)));
    }

    /// Who asked for votes from about the loss of a leader on, with what came of it, and whose disk was slow.
    fn add_elections(&self, loss: u64, until: u64, term: u64, lines: &mut Vec<Line>) {
        let (since, slow_since) =
            (loss.saturating_sub(CAUSES_WITHIN), loss.saturating_sub(DISKS_WITHIN));
        let mut told: Vec<Line> = self
            .servers
            .elections
            .iter()
            .filter(|it| it.term > term && it.at <= until && it.until >= since)
            .map(|it| Line { at: it.at, text: self.election(it) })
            .collect();
        let slow =
            self.servers.slow_syncs.iter().filter(|(_, at, _)| (slow_since..=until).contains(at));
        told.extend(slow.map(|(server, at, takes)| {
            let whose = self.name(*server);
            let text = if at.saturating_add(*takes) < self.document.duration {
                format!("an fsync on {whose} takes {}", seconds(*takes))
            } else {
                format!("the disk of {whose} hangs until the run ends")
            };
            Line { at: *at, text }
        }));
        told.order_by_key(|line| line.at);
        // The last ones decide.
        if let Some(more) = told.len().checked_sub(TOLD_MAX).filter(|more| *more > 0) {
            let at = told[more].at;
            told.drain(..more);
            lines.push(Line {
                at,
                text: format!("({more} earlier elections and slow fsyncs are omitted)"),
            });
        }
        lines.extend(told);
    }

    fn election(&self, it: &Election) -> String {
        let (who, term) = (self.name(it.server), it.term);
        let often = match it.times {
            1 => String::new(),
            times => format!(", {times} times until {}", seconds(it.until)),
        };
        let what = if it.trial { "pre-votes" } else { "votes" };
        let ballots: Vec<String> = it
            .ballots
            .iter()
            .map(|(voter, ballot)| self.ballot(*voter, *ballot, it.trial))
            .collect();
        format!("candidate {who} requests {what} for term {term}{often}: {}", ballots.join("; "))
    }

    fn ballot(&self, voter: u32, ballot: Ballot, trial: bool) -> String {
        let who = self.name(voter);
        match ballot {
            Ballot::Granted if trial => format!("{who} grants it"),
            Ballot::Granted => format!("{who} grants it"),
            Ballot::NewerLog => format!("{who} rejects it (its log is more up to date)"),
            Ballot::GivenAway => format!("{who} has voted for another candidate"),
            Ballot::LaterTerm => format!("{who} rejects it (it has a higher term)"),
            Ballot::HearsLeader(leader) => {
                format!("{who} still follows {}", self.name(leader))
            }
            Ballot::JustBegun => format!("{who} has just started and does not vote yet"),
            Ballot::Unreachable => format!("{who} is unreachable"),
            Ballot::AnswerLost => format!("the response of {who} is lost"),
            Ballot::Down => format!("{who} is down"),
            Ballot::Paused => format!("{who} is paused"),
            Ballot::Silent => format!("{who} does not respond in time"),
        }
    }
}
