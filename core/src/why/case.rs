//! Weighs the evidence of one node, and names the most likely cause.
//!
//! `sim audit why` scores these rules against the simulator's true causes.

use super::evidence::{Entry, What};
use super::link::{Link, Outage};
use super::{Diagnosis, View};
use crate::base::time::{Instant, SECOND};
use crate::note::StreamPing;
use crate::trace::{Accusation, MemberState, ProbeOutcome};

/// How long trouble is taken to have the same cause.
pub(super) const MEMORY: u64 = 60 * SECOND;

/// The evidence about one verdict.
pub(super) struct Case<'a> {
    /// The subject's entries before the episode.
    pub(super) earlier: &'a [Entry],
    pub(super) episode: &'a [Entry],
    /// The observer's entries about itself.
    pub(super) own: &'a [Entry],
    pub(super) link: &'a Link,
    /// The observer stalled during the episode.
    pub(super) is_stalled: bool,
    /// The subject's datagrams could not be decrypted.
    pub(super) is_undecryptable: bool,
    /// The subject's host has accepted a connection on which the ack is overdue.
    pub(super) is_silent: bool,
    pub(super) now: Instant,
    pub(super) probe_interval: u64,
}

impl Case<'_> {
    #[inline]
    pub(super) fn diagnose(&self) -> Diagnosis {
        let has_view = |view: View| self.episode.iter().any(|entry| entry.view == view);
        if self.is_undecryptable || self.has(What::StreamPinged(StreamPing::WrongKey)) {
            return Diagnosis::WrongKey;
        }
        if has_view(View::Leaving) || has_view(View::Left) && !has_view(View::Failed) {
            return Diagnosis::Left;
        }
        if !self.episode.iter().any(|entry| entry.view.is_against()) {
            // A single late ack needs no cause. A member that answers only over TCP is never suspected, but its fault lasts.
            let is_udp_lost = self.has(What::Probe(ProbeOutcome::Stream));
            return if is_udp_lost { Diagnosis::UdpLost } else { Diagnosis::None };
        }
        // The first finding is nearest to the cause: a host that is down refuses connections once it has booted.
        let found = self.episode.iter().find_map(finding);
        let found = found.or(self.is_silent.then_some(Diagnosis::ProcessPaused));
        self.own_fault(found).unwrap_or_else(|| self.fault_of_subject(found))
    }

    /// The cause of the observer's own latest trouble. `outage` is its last one.
    #[inline]
    pub(super) fn diagnose_self(&self, outage: Option<&Outage>, is_lossy: bool) -> Diagnosis {
        let last =
            |is_it: fn(&What) -> bool| self.own.iter().rfind(|it| is_it(&it.what)).map(|it| it.at);
        let stall =
            last(|it| matches!(it, What::Stalled(_))).map(|at| (at, Diagnosis::ObserverPaused));
        let outage = outage.map(|it| (it.until, Diagnosis::ObserverCutOff));
        // After each restart a node refutes its own outdated data, which is no accusation.
        let accused = last(|it| {
            matches!(it, What::Refuted { accusation: Accusation::Suspect | Accusation::Dead, .. })
        });
        let explains =
            |(at, _): &(Instant, _)| accused.is_none_or(|it| it <= at.plus_nanos(MEMORY));
        match stall.into_iter().chain(outage).max_by_key(|(at, _)| *at).filter(explains) {
            Some((_, cause)) => cause,
            None if is_lossy || self.own.last().is_some_and(|it| it.is_link_lossy) => {
                Diagnosis::PacketLoss
            }
            None if accused.is_some() => Diagnosis::Hearsay,
            None => Diagnosis::None,
        }
    }

    #[inline]
    fn has(&self, what: What) -> bool {
        self.episode.iter().any(|entry| entry.what == what)
    }

    /// A cause at the observer, which makes its findings about the subject worthless.
    #[inline]
    fn own_fault(&self, found: Option<Diagnosis>) -> Option<Diagnosis> {
        if self.is_stalled && matches!(found, Some(Diagnosis::ProcessPaused) | None) {
            return Some(Diagnosis::ObserverPaused);
        }
        let is_attempt = |it: &&Entry| {
            matches!(it.what, What::Probe(ProbeOutcome::Failed { .. }) | What::Verifying)
        };
        let outage = self.episode.iter().find(is_attempt).and_then(|it| self.link.outage_at(it.at));
        let is_cut_off = match found {
            Some(Diagnosis::Unreachable) | None => outage.is_some_and(|it| it.is_shared()),
            // A firewall on this host rejects connections as a closed port does.
            Some(Diagnosis::ProcessDown) => outage.is_some_and(|it| it.is_general()),
            Some(_) => return None,
        };
        if is_cut_off {
            return Some(Diagnosis::ObserverCutOff);
        }
        let is_lossy = self.episode.iter().filter(is_attempt).any(|it| it.is_link_lossy);
        (is_lossy && found != Some(Diagnosis::ProcessDown)).then_some(Diagnosis::PacketLoss)
    }

    #[inline]
    fn fault_of_subject(&self, found: Option<Diagnosis>) -> Diagnosis {
        let is_unanswered = self
            .episode
            .iter()
            .any(|it| matches!(it.what, What::Probe(ProbeOutcome::Failed { .. })));
        let is_checked = self.has(What::Verifying)
            && !self.episode.iter().any(|it| matches!(it.what, What::Acked { .. }));
        let is_heard = self.lasting(|what| what == What::Heard);
        let is_refused = self.has(What::StreamPinged(StreamPing::Refused));
        match found {
            // A firewall's refusals are rate-limited, so some attempts only time out.
            _ if is_heard && is_refused && found != Some(Diagnosis::ProcessPaused) => {
                Diagnosis::Rejected
            }
            Some(Diagnosis::ProcessPaused) if is_heard => Diagnosis::PacketLoss,
            Some(Diagnosis::ProcessPaused)
                if self.has(What::StreamPinged(StreamPing::Unreachable)) =>
            {
                Diagnosis::PacketLoss
            }
            Some(Diagnosis::Unreachable) | None if self.is_intermittent() => Diagnosis::PacketLoss,
            Some(found) => found,
            None if is_unanswered || is_checked => Diagnosis::Unknown,
            // The recording has lost the beginning of this incident.
            None if self.episode.first().is_some_and(|it| it.what == What::Seen) => {
                Diagnosis::Unknown
            }
            None => Diagnosis::Hearsay,
        }
    }

    /// Whether such an observation was made, and the verdict still stood a probe interval later. So it was not the member's return.
    #[inline]
    fn lasting(&self, is_it: fn(What) -> bool) -> bool {
        let verdict = self.episode.iter().rposition(|it| it.view.is_against());
        let end = verdict.and_then(|at| self.episode.get(at + 1)).map_or(self.now, |it| it.at);
        self.episode.iter().any(|it| is_it(it.what) && it.at.plus_nanos(self.probe_interval) < end)
    }

    /// Whether the subject answered now and then.
    #[inline]
    fn is_intermittent(&self) -> bool {
        let start = self.episode.first().map_or(self.now, |entry| entry.at);
        let recent = self.earlier.iter().filter(|it| it.last.plus_nanos(MEMORY) >= start);
        let is_sign = |it: &&Entry| {
            matches!(
                it.what,
                What::Probe(ProbeOutcome::Stream)
                    | What::Edge { to: Some(MemberState::Suspect), .. }
            )
        };
        let is_late_ack = |it: &Entry| matches!(it.what, What::Acked { is_late: true, .. });
        recent.clone().any(|it| is_sign(&it))
            || self.episode.iter().any(is_late_ack)
            || self.lasting(|what| {
                matches!(
                    what,
                    What::Acked { .. } | What::Probe(ProbeOutcome::Stream | ProbeOutcome::Late)
                )
            })
    }
}

/// What one observation says about the cause.
#[inline]
fn finding(entry: &Entry) -> Option<Diagnosis> {
    if let What::Acked { is_late: true, .. } = entry.what {
        return Some(Diagnosis::ProcessPaused);
    }
    let What::StreamPinged(outcome) = entry.what else { return None };
    match outcome {
        StreamPing::Acked => None,
        StreamPing::Unreachable => Some(Diagnosis::Unreachable),
        StreamPing::Refused => Some(Diagnosis::ProcessDown),
        StreamPing::Silent => Some(Diagnosis::ProcessPaused),
        StreamPing::Closed => Some(Diagnosis::AddressReused),
        StreamPing::WrongKey => Some(Diagnosis::WrongKey),
    }
}
