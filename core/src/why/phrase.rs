//! The parts of sentences about gossip that agents and the simulator have in common. Times come formatted.

use crate::trace::{Accusation, MemberState, MemberStatus};

fn by(accuser: Option<&str>) -> String {
    accuser.map_or_else(String::new, |name| format!(" by {name}"))
}

/// What is claimed about a member: `is suspected by host1, incarnation 2`.
#[must_use]
pub fn claim(state: Option<MemberState>, incarnation: u32, accuser: Option<&str>) -> String {
    match state {
        Some(MemberState::Suspect) => {
            format!("is suspected{}, incarnation {incarnation}", by(accuser))
        }
        Some(MemberState::Dead) => {
            format!("was declared dead{}, incarnation {incarnation}", by(accuser))
        }
        Some(MemberState::Left) => "has left".to_owned(),
        Some(MemberState::Alive) => format!("is alive, incarnation {incarnation}"),
        None => "is gone".to_owned(),
    }
}

/// A view that a checkpoint of a flight recording holds.
#[must_use]
pub fn held(subject: &str, view: &str) -> String {
    format!("sees {subject} as {view} at a checkpoint")
}

/// The timer of a new suspicion, as a clause that follows its claim.
#[must_use]
pub fn timer(confirmations_max: u32, deadline: &str) -> String {
    let shorter = match confirmations_max {
        0 => String::new(),
        1 => "; one confirmation shortens it".to_owned(),
        several => format!("; up to {several} confirmations shorten it"),
    };
    format!("; the suspicion expires at {deadline}{shorter}")
}

/// A deadline that has moved; `None`: into the past.
#[must_use]
pub fn expiry(deadline: Option<&str>) -> String {
    deadline.map_or("the suspicion expires at once".to_owned(), |at| {
        format!("the suspicion now expires at {at}")
    })
}

/// Confirmation `count` of `most`.
#[must_use]
pub fn confirmation((count, most): (u32, u32), deadline: Option<&str>) -> String {
    format!("confirmation {count} of {most}: {}", expiry(deadline))
}

/// A deadline that has moved for the node's own check of the suspect.
#[must_use]
pub fn rescheduled(subject: &str, deadline: Option<&str>) -> String {
    format!("reschedules its verdict on {subject}: {}", expiry(deadline))
}

/// What a node was accused of, and its answer.
#[must_use]
pub fn refutation(accusation: Accusation, accuser: Option<&str>, incarnation: u32) -> String {
    let claim = match accusation {
        Accusation::Suspect => "is suspected",
        Accusation::Dead => "was declared dead",
        Accusation::Alive => "is reported alive with outdated data",
    };
    format!("it {claim}{}, and refutes with incarnation {incarnation}", by(accuser))
}

/// How a probe has failed.
#[must_use]
pub fn probe_failure(nacks_expected: u32, nacks_received: u32) -> String {
    let relays = match nacks_expected {
        0 => String::new(),
        1 => format!("; {nacks_received} of 1 nack had arrived from the relays"),
        _ => format!("; {nacks_received} of {nacks_expected} nacks had arrived from the relays"),
    };
    format!("no ack before the timeout{relays}")
}

/// A new status of a member.
#[must_use]
pub const fn status(status: MemberStatus) -> &'static str {
    match status {
        MemberStatus::Alive => "has rejoined",
        MemberStatus::Leaving => "is leaving",
        MemberStatus::Left => "has left",
        MemberStatus::Failed => "has failed",
    }
}
