//! The causes that `why` can name.

use serde::{Deserialize, Serialize};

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
    /// The observer reached neither other members nor any relay.
    ObserverCutOff,
    /// The observer's own process stalled.
    ObserverPaused,
    /// TCP works, and UDP does not.
    UdpLost,
    /// Some packets are lost or slow, and others get through.
    PacketLoss,
    /// Another member has accused it, and the observer has seen no trouble itself.
    Hearsay,
    /// Connections to it are refused while its datagrams arrive.
    Rejected,
    /// The evidence fits several causes.
    Unknown,
}

impl Diagnosis {
    /// Its name in JSON and in lists.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Left => "left",
            Self::WrongKey => "wrong_key",
            Self::ProcessDown => "process_down",
            Self::ProcessPaused => "process_paused",
            Self::AddressReused => "address_reused",
            Self::Unreachable => "unreachable",
            Self::ObserverCutOff => "observer_cut_off",
            Self::ObserverPaused => "observer_paused",
            Self::UdpLost => "udp_lost",
            Self::PacketLoss => "packet_loss",
            Self::Hearsay => "hearsay",
            Self::Rejected => "rejected",
            Self::Unknown => "unknown",
        }
    }

    /// The sentence about a member that was never suspected. It has no incident whose cause could be given.
    #[inline]
    pub(super) fn summary_of_trouble(self, observer: &str, subject: &str) -> String {
        let warning = if self == Self::UdpLost {
            " Some pings were answered only over TCP; if that goes on, check that firewalls pass UDP on the gossip port.".to_owned()
        } else if self == Self::WrongKey {
            format!(
                " {observer} and {subject} could not decrypt each other; compare their keyrings."
            )
        } else {
            String::new()
        };
        format!("{observer} has not suspected it.{warning}")
    }

    /// The cause as a sentence, with what to check.
    #[inline]
    pub(super) fn summary(self, observer: &str, subject: &str) -> String {
        let cause = match self {
            Self::None => return format!("{observer} has no evidence against it."),
            Self::Unknown => return format!("{observer} cannot tell why: its evidence fits several causes. Ask another member, or again in a moment."),
            Self::Rejected => "a firewall. Connections to it are refused, but its datagrams arrive".to_owned(),
            Self::Left => "it has left gracefully, or was forced out".to_owned(),
            Self::WrongKey => format!("wrong key. {observer} and {subject} cannot decrypt each other; compare their keyrings"),
            Self::ProcessDown => "process down. Its host refused the connection, so no agent was listening, or a firewall rejects all its traffic".to_owned(),
            Self::ProcessPaused => "paused process. Its host took the ping and its agent did not answer in time; look for a \
                                    stopped process, swapping or CPU starvation"
                .to_owned(),
            Self::AddressReused => "address reused. Another program closed the connection, as a node of another name does".to_owned(),
            Self::Unreachable => "cut link or host down. Nothing that was sent to it was answered".to_owned(),
            Self::ObserverCutOff => format!("cut link at {observer}. It reached neither the members that it probed nor any relay, unless all of them were down"),
            Self::ObserverPaused => format!("{observer} was paused itself, and handled its timers late"),
            Self::UdpLost => "lost UDP. It answers over TCP only; check that firewalls pass UDP on the gossip port".to_owned(),
            Self::PacketLoss => "packet loss or delay, as on a saturated link. Some pings timed out, and others were answered".to_owned(),
            Self::Hearsay => format!("another member accused it, and {observer} saw no trouble itself; ask the accuser why"),
        };
        format!("Likely cause: {cause}.")
    }
}
