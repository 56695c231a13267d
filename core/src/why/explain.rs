//! Puts evidence into words.

use core::net::SocketAddr;
use core::ops::Range;

use super::case::{Case, MEMORY};
use super::evidence::{Entry, Evidence, Source, What};
use super::link::Outage;
use super::observer::Observer;
use super::{Diagnosis, Explanation, Line, View, phrase};
use crate::collections::Order as _;
use crate::node::Node;
use crate::note::StreamPing;
use crate::pool::{NodeId, Pool};
use crate::time::{Instant, MILLISECOND, SECOND};
use crate::trace::{Cause, MemberState, ProbeOutcome};

/// Trouble that is closer than this to a verdict belongs to it.
const EPISODE_MARGIN: u64 = 10 * SECOND;

/// The summary in place of a cause whose evidence may be incomplete.
const WITHHELD: &str = "No cause is given: its evidence reaches into a period that is only listed.";

/// One piece of evidence.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Observation {
    /// The time of the observation.
    pub at: Instant,
    /// The member's id.
    pub subject: NodeId,
    /// The observer's view of the subject afterwards.
    pub view: View,
    /// A sentence without its first word, the name of the observer.
    pub text: String,
}

struct Writer<'a> {
    observer: &'a Observer,
    pool: &'a Pool,
    clock: &'a dyn Fn(Instant) -> String,
}

impl Evidence {
    /// Explains the latest verdict of `node` about the member `name`, or later trouble with it. `clock` formats times. Returns
    /// `None` for an unknown name.
    #[must_use]
    pub fn explain(
        &self,
        node: &Node,
        pool: &Pool,
        name: &str,
        clock: &dyn Fn(Instant) -> String,
    ) -> Option<Explanation> {
        let subject = pool.find(name)?;
        Some(self.explain_for(&Observer::of(node, pool, self, subject), pool, subject, clock))
    }

    pub(super) fn explain_for(
        &self,
        observer: &Observer,
        pool: &Pool,
        subject: NodeId,
        clock: &dyn Fn(Instant) -> String,
    ) -> Explanation {
        let (me, (addr, view)) = (observer.id, observer.member(subject));
        let (own_name, name) = (pool.name(me), pool.name(subject));
        let of = |id| self.members.get(&id).into_iter().flatten().copied();
        let entries: Vec<Entry> = of(subject).collect();
        let range = if subject == me { 0..entries.len() } else { latest_episode(&entries) };
        let episode = &entries[range.clone()];
        let start = episode.first().map_or(observer.now, |entry| entry.at);
        let end = episode.iter().map(|entry| entry.last).max().unwrap_or(start);
        let is_during = |at: Instant| {
            at.plus_nanos(EPISODE_MARGIN) >= start && at <= end.plus_nanos(EPISODE_MARGIN)
        };
        let mut stalls =
            of(me).filter(|it| matches!(it.what, What::Stalled(_)) && is_during(it.at));
        let stall = stalls.next_back().filter(|_| !episode.is_empty());
        let undecryptable = self
            .undecryptable
            .iter()
            .find(|it| Some(it.0) == addr && it.2.plus_nanos(EPISODE_MARGIN) >= start);
        let writer = Writer { observer, pool, clock };
        let mut lines =
            writer.lines(subject, episode, stall.filter(|_| subject != me), undecryptable);
        let outage =
            if subject == me { self.link.last_outage() } else { self.link.outage_at(start) };
        lines.extend(outage.filter(|it| it.is_shared()).map(|it| (it.from, writer.outage(it))));
        lines.order_by_key(|(at, _)| *at);
        let case = Case {
            earlier: &entries[..range.start],
            episode,
            own: &of(me).collect::<Vec<_>>(),
            link: &self.link,
            is_stalled: stall.is_some(),
            is_undecryptable: undecryptable.is_some(),
            is_silent: observer.silent.contains(&subject),
            now: observer.now,
            probe_interval: observer.probe_interval,
        };
        let cause = if subject == me {
            case.diagnose_self(observer.is_link_lossy)
        } else {
            case.diagnose()
        };
        let is_withheld = cause != Diagnosis::None
            && lacks_evidence(observer, start, if subject == me { observer.now } else { end });
        let (changes, line) = (changes(&entries), |at, text| Line { time: clock(at), text });
        Explanation {
            observer: own_name.to_owned(),
            subject: name.to_owned(),
            view,
            cause: if is_withheld { Diagnosis::Unknown } else { cause },
            summary: if is_withheld { WITHHELD.to_owned() } else { cause.summary(own_name, name) },
            explained: changes
                .iter()
                .rposition(|it| range.contains(it) && entries[*it].view.is_against()),
            changes: changes
                .iter()
                .map(|it| line(entries[*it].at, entries[*it].view.as_str().to_owned()))
                .collect(),
            evidence: lines
                .into_iter()
                .map(|(at, text)| line(at, format!("{own_name} {text}")))
                .collect(),
        }
    }

    /// All evidence, oldest first.
    pub(super) fn observations(
        &self,
        observer: &Observer,
        pool: &Pool,
        clock: &dyn Fn(Instant) -> String,
    ) -> Vec<Observation> {
        let (writer, mut all) = (Writer { observer, pool, clock }, Vec::new());
        for (subject, entries) in &self.members {
            all.extend(writer.observations(*subject, &entries.iter().copied().collect::<Vec<_>>()));
        }
        all.order_by_key(|observation| observation.at);
        all
    }
}

/// Whether the diagnosis of an episode would have weighed evidence from a period that was not replayed.
fn lacks_evidence(observer: &Observer, start: Instant, end: Instant) -> bool {
    observer.unreplayed.iter().any(|(from, until)| {
        *from <= end.plus_nanos(EPISODE_MARGIN) && until.plus_nanos(MEMORY) >= start
    })
}

/// The indexes of the entries that change the view.
fn changes(entries: &[Entry]) -> Vec<usize> {
    let before = |index: usize| index.checked_sub(1).map_or(View::Alive, |it| entries[it].view);
    (0..entries.len()).filter(|it| entries[*it].view != before(*it)).collect()
}

/// The entries of the latest verdict, from the trouble before it to the return of the member. A failure takes precedence over
/// the refuted suspicions that follow a return. Probes that succeed only over TCP are a later episode of their own.
fn latest_episode(entries: &[Entry]) -> Range<usize> {
    let is_against = |entry: &Entry| entry.view.is_against();
    let Some(mut last) = entries.iter().rposition(is_against) else { return 0..entries.len() };
    let is_recent_failure = |it: &Entry| {
        it.view == View::Failed && it.last.plus_nanos(6 * EPISODE_MARGIN) >= entries[last].at
    };
    if entries[last].view == View::Suspect && last + 1 < entries.len() {
        last = entries[..last].iter().rposition(is_recent_failure).unwrap_or(last);
    }
    let returned = entries.get(last + 1).map_or(Instant::MAX, |entry| entry.at);
    let is_later = |it: &Entry| {
        it.what == What::Probe(ProbeOutcome::Stream)
            && it.last > returned.plus_nanos(EPISODE_MARGIN)
    };
    if let Some(later) = entries[last..]
        .iter()
        .position(is_later)
        .filter(|it| !entries[last + it..].iter().any(is_against))
    {
        return last + later..entries.len();
    }
    let first = entries[..last].iter().rposition(|it| !is_against(it)).map_or(0, |it| it + 1);
    let is_prelude = |it: &&Entry| {
        matches!(it.what, What::Probe(_) | What::StreamPinged(_))
            && it.at.plus_nanos(EPISODE_MARGIN) >= entries[first].at
    };
    // The late ack of a paused member may follow its refutation.
    let is_postlude = |it: &&Entry| matches!(it.what, What::Acked { .. } | What::StreamPinged(_));
    let after = entries.iter().skip(last + 2).take_while(is_postlude).count();
    first - entries[..first].iter().rev().take_while(is_prelude).count()
        ..entries.len().min(last + 2 + after)
}

impl Writer<'_> {
    /// The sentences of an episode, with their times.
    fn lines(
        &self,
        subject: NodeId,
        episode: &[Entry],
        stall: Option<Entry>,
        undecryptable: Option<&(SocketAddr, u64, Instant)>,
    ) -> Vec<(Instant, String)> {
        let name = self.pool.name(subject);
        let observed = self.observations(subject, episode).into_iter().map(|it| (it.at, it.text));
        let undecryptable = undecryptable.map(|(_, count, at)| {
            (*at, format!("cannot decrypt the datagrams of {name}: {count} so far"))
        });
        observed
            .chain(stall.map(|it| (it.at, self.words(subject, &it, None))))
            .chain(undecryptable)
            .collect()
    }

    fn outage(&self, outage: &Outage) -> String {
        let end = match outage.until {
            Instant::MAX => "since then".to_owned(),
            until => format!("until {}", (self.clock)(until)),
        };
        format!("gets no reply from any member or relay {end}")
    }

    fn observations(&self, subject: NodeId, entries: &[Entry]) -> Vec<Observation> {
        let (mut all, mut confirmations) = (Vec::<Observation>::new(), None);
        for entry in entries {
            let text = self.words(subject, entry, confirmations);
            match (entry.what, all.last_mut()) {
                // The first timer completes the sentence of its suspicion.
                (What::Timer { count: (0, most), deadline }, Some(edge))
                    if confirmations.is_none() =>
                {
                    edge.text.push_str(&phrase::timer(most, &(self.clock)(deadline)));
                }
                _ => all.push(Observation { at: entry.at, subject, view: entry.view, text }),
            }
            if let What::Timer { count, .. } = entry.what {
                confirmations = Some(count.0);
            } else if let What::Edge { .. } = entry.what {
                confirmations = None;
            }
        }
        all
    }

    fn name_at(&self, addr: SocketAddr) -> String {
        self.observer.name_at(addr, self.pool)
    }

    fn told(&self, source: Source, what: &str) -> String {
        match source {
            Source::Datagram(from) => format!("hears from {} that {what}", self.name_at(from)),
            Source::Stream(peer) => {
                format!("learns from {} by push/pull that {what}", self.name_at(peer))
            }
            Source::Own => format!("notes that {what}"),
        }
    }

    /// `confirmations`: those of the running suspicion before this entry.
    fn words(&self, subject: NodeId, entry: &Entry, confirmations: Option<u32>) -> String {
        let (name, source) = (self.pool.name(subject), entry.source);
        let named = |id: Option<NodeId>| id.map(|id| self.pool.name(id));
        let text = match entry.what {
            What::Held => phrase::held(name, entry.view.as_str()),
            What::Unreplayed => format!("has an unknown view of {name}: the replay ends here"),
            What::Edge { cause: Cause::Probe { .. }, incarnation, .. } => {
                format!("suspects {name}, incarnation {incarnation}")
            }
            What::Edge { cause: Cause::SuspicionTimer, .. } => {
                format!("declares {name} dead: its suspicion expired")
            }
            What::Edge { to, incarnation, cause } => {
                let accuser = if let Cause::Gossip { from } = cause { named(from) } else { None };
                let accuser = accuser.filter(|_| to != Some(MemberState::Left));
                self.told(source, &format!("{name} {}", phrase::claim(to, incarnation, accuser)))
            }
            What::Timer { count, deadline } => {
                let deadline = (deadline > entry.at).then(|| (self.clock)(deadline));
                let confirmation = phrase::confirmation(count, deadline.as_deref());
                match source {
                    _ if count.0 <= confirmations.unwrap_or(0) => {
                        phrase::rescheduled(name, deadline.as_deref())
                    }
                    Source::Own => format!("suspects {name} by its own probe too, {confirmation}"),
                    Source::Datagram(_) | Source::Stream(_) => self
                        .told(source, &format!("another node suspects {name} too, {confirmation}")),
                }
            }
            What::Status(None) => format!("reaps {name}"),
            What::Status(Some(status)) => {
                self.told(source, &format!("{name} {}", phrase::status(status)))
            }
            What::Refuted { accusation, accuser, incarnation } => {
                let accuser = accuser.filter(|it| *it != self.observer.id);
                self.told(source, &phrase::refutation(accusation, named(accuser), incarnation))
            }
            What::Probe(outcome) => format!("probes {name}{}", probe_words(outcome)),
            What::Unsent => format!("cannot send its ping to {name}, and no relay answers"),
            What::Heard => format!("receives a datagram from {name}"),
            What::Verifying => format!("pings {name} to verify the suspicion"),
            What::Deferred { accuser } => {
                let accuser = named(accuser).unwrap_or("another node");
                self.told(
                    source,
                    &format!("{accuser} has declared {name} dead, and waits for its own ping"),
                )
            }
            What::Acked { after, .. } => {
                format!("receives the ack of {name} after {}", span(after))
            }
            What::StreamPinged(outcome) => {
                format!("pings {name} over TCP: {}", stream_words(outcome))
            }
            What::Stalled(late) => format!("handles its timers {} late", span(late)),
        };
        self.with_repeats(text, entry)
    }

    fn with_repeats(&self, text: String, entry: &Entry) -> String {
        match entry.repeats {
            0 => text,
            repeats => format!(
                "{text} ({} times, until {})",
                u64::from(repeats) + 1,
                (self.clock)(entry.last)
            ),
        }
    }
}

fn span(nanos: u64) -> String {
    format!("{}.{:03} s", nanos / SECOND, nanos % SECOND / MILLISECOND)
}

fn probe_words(outcome: ProbeOutcome) -> String {
    match outcome {
        ProbeOutcome::Failed { nacks_expected, nacks_received } => {
            format!(" and fails: {}", phrase::probe_failure(nacks_expected, nacks_received))
        }
        ProbeOutcome::Stream => {
            ": no ack over UDP, directly or through relays, but one over TCP".to_owned()
        }
        ProbeOutcome::Late | ProbeOutcome::Direct { .. } => {
            ": the ack comes late, or through a relay".to_owned()
        }
    }
}

const fn stream_words(outcome: StreamPing) -> &'static str {
    match outcome {
        StreamPing::Acked => "it answers",
        StreamPing::Unreachable => "no connection",
        StreamPing::Refused => "connection refused",
        StreamPing::Silent => "its host accepts the connection, and no ack follows",
        StreamPing::Closed => "the connection is closed without an ack",
        StreamPing::WrongKey => "one side cannot decrypt the other",
    }
}
