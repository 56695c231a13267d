//! The most likely cause of a verdict, from the evidence of one node.

use serde::{Deserialize, Serialize};

use super::View;
use super::evidence::{Entry, What};
use crate::note::StreamPing;
use crate::trace::ProbeOutcome;

/// A cause. JSON has its name in snake case.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Diagnosis {
    /// There is no evidence against the member.
    None,
    /// It has left, or was forced out.
    Left,
    /// It has no gossip key in common with the observer.
    WrongKey,
    /// Its host refuses connections.
    ProcessDown,
    /// Its host accepts connections or queues pings, and its process does not answer in time.
    ProcessPaused,
    /// Another node answers at its address.
    AddressReused,
    /// Nothing reaches it.
    Unreachable,
    /// The observer reached neither the member nor any relay.
    ObserverCutOff,
    /// The observer's own process stalled.
    ObserverPaused,
    /// TCP works, and UDP does not.
    UdpLost,
    /// Direct pings are lost or slow, and indirect ones succeed.
    PacketLoss,
    /// Another member has accused it, and the observer has seen no trouble itself.
    Hearsay,
}

impl Diagnosis {
    /// The cause of one episode. `is_stalled`: the observer stalled during it. `is_undecryptable`: so were the member's datagrams.
    pub(super) fn of(episode: &[Entry], is_stalled: bool, is_undecryptable: bool) -> Self {
        let has = |what: What| episode.iter().any(|entry| entry.what == what);
        let has_view = |view: View| episode.iter().any(|entry| entry.view == view);
        if is_undecryptable || has(What::StreamPinged(StreamPing::WrongKey)) {
            return Self::WrongKey;
        }
        if has_view(View::Leaving) || has_view(View::Left) && !has_view(View::Failed) {
            return Self::Left;
        }
        let is_verdict = episode.iter().any(|entry| entry.view.is_against());
        if !is_verdict && has(What::Probe(ProbeOutcome::Stream)) {
            return Self::UdpLost;
        }
        if !is_verdict {
            return if has(What::Probe(ProbeOutcome::Late)) {
                Self::PacketLoss
            } else {
                Self::None
            };
        }
        let nacks = |entry: &Entry| {
            let What::Probe(ProbeOutcome::Failed { nacks_expected, nacks_received }) = entry.what
            else {
                return None;
            };
            Some((nacks_expected, nacks_received))
        };
        let first_failure = episode.iter().find_map(nacks);
        let is_checked =
            has(What::Verifying) && !episode.iter().any(|it| matches!(it.what, What::Acked { .. }));
        // The first finding is nearest to the cause: a host that is down refuses connections once it has booted.
        match episode.iter().find_map(finding) {
            Some(Self::ProcessPaused) | None if is_stalled => Self::ObserverPaused,
            Some(Self::Unreachable) | None
                if first_failure.is_some_and(|(expected, got)| expected > 1 && got == 0) =>
            {
                Self::ObserverCutOff
            }
            Some(found) => found,
            None if first_failure.is_some() || is_checked => Self::Unreachable,
            None => Self::Hearsay,
        }
    }

    /// The cause as a sentence, with what to check.
    pub(super) fn summary(self, observer: &str, subject: &str) -> String {
        let cause = match self {
            Self::None => return format!("{observer} has no evidence against it."),
            Self::Left => "it has left gracefully, or was forced out".to_owned(),
            Self::WrongKey => format!("wrong key. {observer} and {subject} cannot decrypt each other; compare their keyrings"),
            Self::ProcessDown => "process down. Its host refused the connection, so no agent was listening".to_owned(),
            Self::ProcessPaused => "paused process. Its host took the ping and its agent did not answer in time; look for a \
                                    stopped process, swapping or CPU starvation"
                .to_owned(),
            Self::AddressReused => "address reused. Another program closed the connection, as a node of another name does".to_owned(),
            Self::Unreachable => "cut link or host down. Nothing that was sent to it was answered".to_owned(),
            Self::ObserverCutOff => format!("cut link at {observer}. It reached neither {subject} nor any relay"),
            Self::ObserverPaused => format!("{observer} was paused itself, and handled its timers late"),
            Self::UdpLost => "lost UDP. It answers over TCP only; check that firewalls pass UDP on the gossip port".to_owned(),
            Self::PacketLoss => "packet loss or delay. A direct ping timed out, and a later or indirect ack arrived".to_owned(),
            Self::Hearsay => format!("another member accused it, and {observer} saw no trouble itself; ask the accuser why"),
        };
        format!("Likely cause: {cause}.")
    }
}

/// What one observation says about the cause.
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
