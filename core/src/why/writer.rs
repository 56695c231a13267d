//! Puts evidence into words.

use core::net::SocketAddr;

use super::evidence::{Entry, Source, What};
use super::link::Outage;
use super::observer::Observer;
use super::{View, phrase};
use crate::base::time::{Instant, MILLISECOND, SECOND};
use crate::note::StreamPing;
use crate::pool::{NodeId, Pool};
use crate::trace::{Cause, MemberState, ProbeOutcome};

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

pub(super) struct Writer<'a> {
    pub(super) observer: &'a Observer,
    pub(super) pool: &'a Pool,
    pub(super) clock: &'a dyn Fn(Instant) -> String,
}

impl Writer<'_> {
    /// The sentences of an episode, with their times.
    #[inline]
    pub(super) fn lines(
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

    #[inline]
    pub(super) fn outage(&self, outage: &Outage) -> String {
        let end = match outage.until {
            Instant::MAX => "since then".to_owned(),
            until => format!("until {}", (self.clock)(until)),
        };
        format!("gets no reply from any member or relay {end}")
    }

    #[inline]
    pub(super) fn observations(&self, subject: NodeId, entries: &[Entry]) -> Vec<Observation> {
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

    #[inline]
    fn told(&self, entry: &Entry, what: &str) -> String {
        let sender = |addr| match entry.sender {
            Some(sender) => self.pool.name(sender).to_owned(),
            None => self.observer.name_at(addr, self.pool),
        };
        match entry.source {
            Source::Datagram(from) => format!("hears from {} that {what}", sender(from)),
            Source::Stream(peer) => {
                format!("learns from {} by push/pull that {what}", sender(peer))
            }
            Source::Own => format!("notes that {what}"),
        }
    }

    /// `confirmations`: those of the running suspicion before this entry.
    #[inline]
    fn words(&self, subject: NodeId, entry: &Entry, confirmations: Option<u32>) -> String {
        let (name, source) = (self.pool.name(subject), entry.source);
        let named = |id: Option<NodeId>| id.map(|id| self.pool.name(id));
        let text = match entry.what {
            What::Held => phrase::held(name, entry.view.as_str()),
            What::Seen => format!("sees {name} as {}", entry.view.as_str()),
            What::Restarted => "starts again".to_owned(),
            What::Edge { cause: Cause::Probe { .. }, incarnation, .. } => {
                format!("suspects {name}, incarnation {incarnation}")
            }
            What::Edge { cause: Cause::SuspicionTimer, .. } => {
                format!("declares {name} dead: its suspicion expired")
            }
            What::Edge { cause: Cause::Reap, .. } => format!("forgets {name}"),
            What::Edge { to, incarnation, cause } => {
                let accuser = if let Cause::Gossip { from } = cause { named(from) } else { None };
                let accuser = accuser.filter(|_| to != Some(MemberState::Left));
                self.told(entry, &format!("{name} {}", phrase::claim(to, incarnation, accuser)))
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
                        .told(entry, &format!("another node suspects {name} too, {confirmation}")),
                }
            }
            What::Status(None) => format!("reaps {name}"),
            What::Status(Some(status)) => {
                self.told(entry, &format!("{name} {}", phrase::status(status)))
            }
            What::Refuted { accusation, accuser, incarnation } => {
                let accuser = accuser.filter(|it| *it != self.observer.id);
                self.told(entry, &phrase::refutation(accusation, named(accuser), incarnation))
            }
            What::Probe(outcome) => format!("probes {name}{}", probe_words(outcome)),
            What::Unsent => format!("cannot send its ping to {name}, and no relay answers"),
            What::Heard => format!("receives a datagram from {name}"),
            What::Verifying => format!("pings {name} to verify the suspicion"),
            What::Deferred { accuser } => {
                let accuser = named(accuser).unwrap_or("another node");
                self.told(
                    entry,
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

    #[inline]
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

#[inline]
fn span(nanos: u64) -> String {
    format!("{}.{:03} s", nanos / SECOND, nanos % SECOND / MILLISECOND)
}

#[inline]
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
