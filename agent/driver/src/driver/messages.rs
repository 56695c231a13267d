//! The log records and metrics about application messages that are late or lost.

use metrics::counter;
use tracing::Level;
use uwasa_core::command::JoinFailure;
use uwasa_core::io::StreamFailure;

use super::narrate::Narrator;
use super::streams::words;

fn reason(failure: &JoinFailure) -> String {
    let text = match failure {
        JoinFailure::Stream(StreamFailure::Refused) => "its TCP port refuses connections",
        JoinFailure::Stream(StreamFailure::Reset) => "the connection was reset",
        JoinFailure::Stream(StreamFailure::Unreachable) => "it cannot be reached over TCP",
        JoinFailure::TimedOut => "the connection makes no progress",
        JoinFailure::Incompatible => "it accepts no connection for messages",
        JoinFailure::Closed | JoinFailure::Unreadable(_) | JoinFailure::Refused(_) => {
            return words(failure, None);
        }
    };
    text.into()
}

pub(super) fn delayed(to: &str, failure: &JoinFailure, narrator: &mut Narrator) {
    counter!("uwasa.messages.delayed").increment(1);
    if narrator.peer_errors.may_log(Level::WARN) {
        let reason = reason(failure);
        tracing::warn!(target: "uwasa", member = to, "The messages to {to} are delayed, and will be sent again: {reason}");
    }
}

pub(super) fn given_up(
    to: &str,
    count: usize,
    failure: Option<JoinFailure>,
    narrator: &mut Narrator,
) {
    counter!("uwasa.messages.given_up").increment(count as u64);
    if !narrator.peer_errors.may_log(Level::WARN) {
        return;
    }
    let reason = failure
        .map_or_else(|| "it is no longer listed, or this member stops".into(), |it| reason(&it));
    let noun = if count == 1 { "message" } else { "messages" };
    tracing::warn!(target: "uwasa", member = to, "Giving up {count} {noun} to {to}: {reason}");
}

pub(super) fn refused(from: &str, narrator: &mut Narrator) {
    counter!("uwasa.messages.refused").increment(1);
    if narrator.peer_errors.may_log(Level::WARN) {
        tracing::warn!(target: "uwasa", member = from, "The application is far behind, so the messages of {from} must wait");
    }
}
