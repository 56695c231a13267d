//! Explains one incident of a member, and lists the others.

use core::net::SocketAddr;
use core::ops::Range;

use super::case::{Case, MEMORY};
use super::episode::{self, Episode, MARGIN, WallTime};
use super::evidence::{ENTRIES_MAX, Entry, Evidence, What};
use super::link::Outage;
use super::observer::Observer;
use super::writer::{Observation, Writer};
use super::{Diagnosis, Explanation, Incident, Line, View};
use crate::base::collections::Order as _;
use crate::base::time::Instant;
use crate::node::Node;
use crate::pool::{NodeId, Pool};

/// The most incidents that an explanation lists.
const INCIDENTS_MAX: usize = 100;

pub(crate) const NOT_AT_THAT_TIME: &str =
    "No incident is known at that time, so the nearest is explained.";

/// The evidence about one member.
struct Dossier<'a> {
    evidence: &'a Evidence,
    observer: &'a Observer,
    subject: NodeId,
    entries: Vec<Entry>,
    /// The observer's entries about itself.
    own: Vec<Entry>,
    /// The entries that are explained unless a time is given.
    latest: Range<usize>,
}

/// The cause of an episode, and the evidence for it that is not among the member's entries.
struct Finding<'a> {
    cause: Diagnosis,
    stall: Option<Entry>,
    undecryptable: Option<&'a (SocketAddr, u64, Instant)>,
    outage: Option<&'a Outage>,
}

impl Evidence {
    /// Explains the latest verdict of `node` about the member `name`, or later trouble with it. `clock` formats times. Returns
    /// `None` for an unknown name.
    #[inline]
    #[must_use]
    pub fn explain(
        &self,
        node: &Node,
        pool: &Pool,
        name: &str,
        clock: &dyn Fn(Instant) -> String,
    ) -> Option<Explanation> {
        self.explain_at(node, pool, name, None, 0, clock)
    }

    /// Like [`Evidence::explain`]. With `at`, it explains the incident that is nearest to that Unix time in nanoseconds.
    /// `origin` is the Unix time at which the node's clock showed zero.
    #[inline]
    #[must_use]
    pub fn explain_at(
        &self,
        node: &Node,
        pool: &Pool,
        name: &str,
        at: Option<u64>,
        origin: u64,
        clock: &dyn Fn(Instant) -> String,
    ) -> Option<Explanation> {
        let subject = pool.find(name)?;
        let wall = |at: Instant| origin.saturating_add(at.as_nanos());
        let at = at.map(|at| WallTime { at, wall: &wall });
        Some(self.explain_for(&Observer::of(node, pool, self, subject), pool, subject, at, clock))
    }

    #[inline]
    pub(super) fn explain_for(
        &self,
        observer: &Observer,
        pool: &Pool,
        subject: NodeId,
        at: Option<WallTime<'_>>,
        clock: &dyn Fn(Instant) -> String,
    ) -> Explanation {
        let (dossier, is_own) = (Dossier::new(self, observer, subject), subject == observer.id);
        let entries = &dossier.entries;
        let episodes =
            if is_own { episode::of_observer(entries) } else { episode::of_member(entries) };
        let asked = at.and_then(|at| episodes.iter().min_by_key(|it| it.distance(at)));
        let range = asked.map_or(&dossier.latest, |it| &it.entries);
        let finding = dossier.weigh(range);
        let (own_name, name) = (pool.name(observer.id), pool.name(subject));
        let line = |at, text| Line { time: clock(at), text };
        let evidence = dossier.sentences(range, &finding, &Writer { observer, pool, clock });
        let changes = changes(entries);
        let is_explained = |it: &usize| range.contains(it) && entries[*it].view.is_against();
        let changes = &changes[window(&changes, ENTRIES_MAX, is_explained)];
        let listed = &episodes[window(&episodes, INCIDENTS_MAX, |it| it.entries == *range)];
        let incident = |it: &Episode| Incident {
            time: clock(it.from),
            until: it.until.map(clock),
            verdict: it.verdict,
            cause: dossier.weigh(&it.entries).cause,
            is_explained: it.entries == *range,
        };
        let mut notes = Vec::new();
        if listed.len() < episodes.len() {
            let (listed, all) = (listed.len(), episodes.len());
            notes.push(format!("{listed} of {all} incidents are listed: give a time for others."));
        }
        if asked.zip(at).is_some_and(|(it, at)| it.distance(at) > MEMORY) {
            notes.push(NOT_AT_THAT_TIME.to_owned());
        }
        Explanation {
            observer: own_name.to_owned(),
            subject: name.to_owned(),
            view: observer.member(subject).1,
            cause: finding.cause,
            summary: if episodes.is_empty() && !is_own && !evidence.is_empty() {
                finding.cause.summary_of_trouble(own_name, name)
            } else if episodes.is_empty() && finding.cause == Diagnosis::ObserverPaused {
                format!(
                    "{own_name} knows of no suspicion against itself. It has handled its timers late."
                )
            } else {
                finding.cause.summary(own_name, name)
            },
            explained: changes.iter().rposition(is_explained),
            changes: changes
                .iter()
                .map(|it| line(entries[*it].at, entries[*it].view.as_str().to_owned()))
                .collect(),
            evidence: evidence
                .into_iter()
                .map(|(at, text)| line(at, format!("{own_name} {text}")))
                .collect(),
            incidents: listed.iter().map(incident).collect(),
            notes,
        }
    }

    /// All evidence, oldest first.
    #[inline]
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

impl<'a> Dossier<'a> {
    #[inline]
    fn new(evidence: &'a Evidence, observer: &'a Observer, subject: NodeId) -> Self {
        let of = |id| Vec::from_iter(evidence.members.get(&id).into_iter().flatten().copied());
        let (entries, own) = (of(subject), of(observer.id));
        let latest = if subject == observer.id {
            entries.len().saturating_sub(ENTRIES_MAX)..entries.len()
        } else {
            episode::latest(&entries)
        };
        Self { evidence, observer, subject, entries, own, latest }
    }

    /// Finds the cause of the episode with these entries. What happened after it counts only if it is the latest.
    #[inline]
    fn weigh(&self, range: &Range<usize>) -> Finding<'a> {
        let Self { evidence, observer, subject, .. } = *self;
        let (episode, is_own) = (&self.entries[range.clone()], subject == observer.id);
        let start = episode.first().map_or(observer.now, |entry| entry.at);
        let end = episode.iter().map(|entry| entry.last).max().unwrap_or(start).plus_nanos(MARGIN);
        let is_latest = *range == self.latest;
        let horizon = if is_latest { Instant::MAX } else { end };
        let is_between = |at: Instant, end| at.plus_nanos(MARGIN) >= start && at <= end;
        let is_stall = |it: &&Entry| matches!(it.what, What::Stalled(_)) && is_between(it.at, end);
        let stall = self.own.iter().rfind(is_stall).filter(|_| !episode.is_empty()).copied();
        let addr = observer.member(subject).0;
        let mut senders = evidence.undecryptable.iter();
        let undecryptable = senders.rfind(|it| Some(it.0) == addr && is_between(it.2, horizon));
        let link = &evidence.link;
        let outage = if is_own { link.last_outage(horizon) } else { link.outage_at(start) };
        let case = Case {
            earlier: &self.entries[..range.start],
            episode,
            own: if is_own { &self.own[..range.end] } else { &self.own },
            link,
            is_stalled: stall.is_some(),
            is_undecryptable: undecryptable.is_some(),
            is_silent: is_latest && observer.silent.contains(&subject),
            now: observer.now,
            probe_interval: observer.probe_interval,
        };
        let cause = if is_own {
            case.diagnose_self(outage, is_latest && observer.is_link_lossy)
        } else {
            case.diagnose()
        };
        Finding { cause, stall: stall.filter(|_| !is_own), undecryptable, outage }
    }

    /// The evidence of an episode with its times, oldest first.
    #[inline]
    fn sentences(
        &self,
        range: &Range<usize>,
        finding: &Finding<'_>,
        writer: &Writer<'_>,
    ) -> Vec<(Instant, String)> {
        let episode = &self.entries[range.clone()];
        let mut lines = writer.lines(self.subject, episode, finding.stall, finding.undecryptable);
        let outage = finding.outage.filter(|it| it.is_shared());
        lines.extend(outage.map(|it| (it.from, writer.outage(it))));
        lines.order_by_key(|(at, _)| *at);
        lines
    }
}

/// The indexes of the entries that change the view.
#[inline]
fn changes(entries: &[Entry]) -> Vec<usize> {
    let before = |index: usize| index.checked_sub(1).map_or(View::Alive, |it| entries[it].view);
    (0..entries.len()).filter(|it| entries[*it].view != before(*it)).collect()
}

/// The place of at most `len` items: the last ones, or else those around the last item that `is_wanted`.
fn window<T>(items: &[T], len: usize, is_wanted: impl Fn(&T) -> bool) -> Range<usize> {
    let wanted = items.iter().rposition(is_wanted).unwrap_or(items.len());
    let start = wanted.saturating_sub(len / 2).min(items.len().saturating_sub(len));
    start..items.len().min(start + len)
}
