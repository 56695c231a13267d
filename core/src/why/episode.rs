//! Divides the evidence about a member into incidents.

use core::ops::Range;

use super::View;
use super::case::MEMORY;
use super::evidence::{Entry, What};
use crate::base::time::{Instant, SECOND};
use crate::trace::{Accusation, ProbeOutcome};

/// Trouble that is closer than this to a verdict belongs to it.
pub(super) const MARGIN: u64 = 10 * SECOND;

/// One incident.
#[derive(Clone, Debug)]
pub(super) struct Episode {
    /// Its entries, with the trouble before it.
    pub(super) entries: Range<usize>,
    pub(super) from: Instant,
    /// `None` while it lasts.
    pub(super) until: Option<Instant>,
    /// The gravest view.
    pub(super) verdict: View,
}

/// The time that somebody asks about.
#[derive(Clone, Copy)]
pub(super) struct WallTime<'a> {
    /// A Unix time in nanoseconds.
    pub(super) at: u64,
    /// Gives the Unix time of an observation.
    pub(super) wall: &'a dyn Fn(Instant) -> u64,
}

impl Episode {
    /// The nanoseconds between a time and this incident.
    #[inline]
    pub(super) fn distance(&self, WallTime { at, wall }: WallTime<'_>) -> u64 {
        let from = wall(self.from);
        // The wall clock may have been set back during the incident.
        let until = self.until.map_or(u64::MAX, |until| wall(until).max(from));
        from.saturating_sub(at).max(at.saturating_sub(until))
    }
}

#[inline]
fn is_against(entry: &Entry) -> bool {
    entry.view.is_against()
}

#[inline]
fn gravest(views: impl Iterator<Item = View>) -> Option<View> {
    let order = [View::Suspect, View::Leaving, View::Left, View::Failed];
    views.max_by_key(|view| order.iter().position(|it| it == view)).filter(|it| it.is_against())
}

/// The incidents of another member, oldest first: each is a period in which it was not seen as alive.
#[inline]
pub(super) fn of_member(entries: &[Entry]) -> Vec<Episode> {
    let (mut episodes, mut end) = (Vec::new(), 0);
    for run in entries.chunk_by(|one, next| is_against(one) == is_against(next)) {
        end += run.len();
        let Some(verdict) = gravest(run.iter().map(|it| it.view)) else { continue };
        let (from, until) = (run[0].at, entries.get(end).map(|it| it.at));
        episodes.push(Episode { entries: around(entries, end - 1), from, until, verdict });
    }
    // The pings that lead up to an incident are no evidence for the one before it, unless that is explained in its place.
    let (latest, mut next_start) = (latest(entries), entries.len());
    for episode in episodes.iter_mut().rev() {
        if episode.entries != latest {
            episode.entries.end = episode.entries.end.min(next_start);
        }
        next_start = episode.entries.start;
    }
    episodes
}

/// The incidents of the observer itself, oldest first: each is a series of its troubles in which it refuted an accusation.
#[inline]
pub(super) fn of_observer(entries: &[Entry]) -> Vec<Episode> {
    let accusation = |entry: &Entry| {
        let What::Refuted { accusation, .. } = entry.what else { return View::Alive };
        match accusation {
            Accusation::Suspect => View::Suspect,
            Accusation::Dead => View::Failed,
            Accusation::Alive => View::Alive,
        }
    };
    let (mut episodes, mut end) = (Vec::new(), 0);
    for run in entries.chunk_by(|one, next| next.at <= one.last.plus_nanos(MEMORY)) {
        end += run.len();
        let Some(verdict) = gravest(run.iter().map(accusation)) else { continue };
        let (from, until) = (run[0].at, Some(entries[end - 1].last));
        episodes.push(Episode { entries: end - run.len()..end, from, until, verdict });
    }
    episodes
}

/// The entries of the latest verdict. A failure takes precedence over the refuted suspicions that follow a return. Probes that
/// succeed only over TCP are a later episode of their own.
#[inline]
pub(super) fn latest(entries: &[Entry]) -> Range<usize> {
    let Some(mut last) = entries.iter().rposition(is_against) else { return 0..entries.len() };
    let is_recent_failure =
        |it: &Entry| it.view == View::Failed && it.last.plus_nanos(6 * MARGIN) >= entries[last].at;
    if entries[last].view == View::Suspect && last + 1 < entries.len() {
        last = entries[..last].iter().rposition(is_recent_failure).unwrap_or(last);
    }
    let returned = entries.get(last + 1).map_or(Instant::MAX, |entry| entry.at);
    let is_later = |it: &Entry| {
        it.what == What::Probe(ProbeOutcome::Stream) && it.last > returned.plus_nanos(MARGIN)
    };
    let later = entries[last..].iter().position(is_later);
    match later.filter(|it| !entries[last + it..].iter().any(is_against)) {
        Some(later) => last + later..entries.len(),
        None => around(entries, last),
    }
}

/// The entries of the verdict that ends with the entry `last`, from the trouble before it to the return of the member.
#[inline]
fn around(entries: &[Entry], last: usize) -> Range<usize> {
    let first = entries[..last].iter().rposition(|it| !is_against(it)).map_or(0, |it| it + 1);
    let is_prelude = |it: &&Entry| {
        matches!(it.what, What::Probe(_) | What::StreamPinged(_))
            && it.at.plus_nanos(MARGIN) >= entries[first].at
    };
    // The late ack of a paused member may follow its refutation.
    let is_postlude = |it: &&Entry| matches!(it.what, What::Acked { .. } | What::StreamPinged(_));
    let after = entries.iter().skip(last + 2).take_while(is_postlude).count();
    first - entries[..first].iter().rev().take_while(is_prelude).count()
        ..entries.len().min(last + 2 + after)
}
