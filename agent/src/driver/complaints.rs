//! What is said about what others sent, in Serf's words and at a bounded rate.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tracing::Level;
use uwasa_core::msg::serf::SerfMessageType;
use uwasa_core::msg::swim::MessageType;
use uwasa_core::note::Fault;
use uwasa_core::stats::DropReason;
use uwasa_core::wire::stream::UNREADABLE;

use crate::rpc::unreadable;

/// Records that others can cause, written per second; what they are about is counted always.
const RECORDS_PER_SECOND: u32 = 10;
/// As many of them may be of the level `DEBUG`: chatter must not hide complaints.
const CHATTER_PER_SECOND: u32 = 7;
/// The number of a compressed message.
const COMPRESS: u8 = MessageType::Compress as u8;

/// How many records others may cause: strangers too, as long as a datagram or a connection of theirs gets here.
#[derive(Debug)]
pub(super) struct Complaints {
    second: Instant,
    written: u32,
    /// Records not written in this second, and whether one of them was more than chatter.
    silenced: u64,
    serious: bool,
}

impl Complaints {
    pub(super) fn new() -> Self {
        Self { second: Instant::now(), written: 0, silenced: 0, serious: false }
    }

    /// Whether a record of this level may be written now.
    pub(super) fn may_speak(&mut self, level: Level) -> bool {
        let now = Instant::now();
        if now.duration_since(self.second) >= Duration::from_secs(1) {
            let (silenced, serious) = (self.silenced, self.serious);
            *self = Self { second: now, ..Self::new() };
            if silenced > 0 {
                self.written = 1;
                tell_silenced(silenced, serious);
            }
        }
        let chatter = level >= Level::DEBUG;
        let most = if chatter { CHATTER_PER_SECOND } else { RECORDS_PER_SECOND };
        if self.written < most {
            self.written += 1;
            return true;
        }
        self.silenced += 1;
        self.serious |= !chatter;
        false
    }

    /// A message that was dropped.
    pub(super) fn fault(&mut self, fault: Fault, from: SocketAddr) {
        let level = if matches!(fault, Fault::SerfNumber(_)) { Level::WARN } else { Level::ERROR };
        if !self.may_speak(level) {
            return;
        }
        match fault {
            Fault::Number(COMPRESS) => {
                tracing::error!(
                    target: "memberlist",
                    address = %from,
                    "Failed to decompress payload from={from}"
                );
            }
            Fault::Number(number) => {
                tracing::error!(
                    target: "memberlist",
                    address = %from,
                    "msg type ({number}) not supported from={from}"
                );
            }
            Fault::Body { kind, first, error } => {
                let (what, why) = (swim_words(kind), unreadable(first, error));
                tracing::error!(
                    target: "memberlist",
                    address = %from,
                    "Failed to decode {what}: {why} from={from}"
                );
            }
            Fault::SerfNumber(number) => {
                tracing::warn!(
                    target: "serf",
                    address = %from,
                    "Received message of unknown type: {number} from={from}"
                );
            }
            Fault::SerfBody { kind, first, error } => {
                let (what, why) = (serf_words(kind), unreadable(first, error));
                tracing::error!(
                    target: "serf",
                    address = %from,
                    "Error decoding {what}: {why} from={from}"
                );
            }
            _ => {
                tracing::error!(target: "memberlist", address = %from, "Message dropped from={from}")
            }
        }
    }

    /// A ping for somebody else: a member that had this address before, mostly.
    pub(super) fn misdirected(&mut self, name: &str, from: SocketAddr) {
        if self.may_speak(Level::WARN) {
            tracing::warn!(
                target: "memberlist",
                address = %from,
                member = name,
                "Got ping for unexpected node '{name}' from={from}"
            );
        }
    }

    /// Something in a packet or on a stream was dropped.
    pub(super) fn dropped(&mut self, reason: DropReason, name: &str, from: SocketAddr) {
        let text = match reason {
            DropReason::Empty => "UDP packet too short (0 bytes)",
            DropReason::Decrypt => {
                "Decrypt packet failed: No installed keys could decrypt the message"
            }
            DropReason::Compound => "Failed to decode compound request: truncated len slice",
            DropReason::Label => "Discarding packet with a label that is not ours",
            DropReason::Checksum => {
                if self.may_speak(Level::WARN) {
                    tracing::warn!(
                        target: "memberlist",
                        address = %from,
                        "Got invalid checksum for UDP packet from={from}"
                    );
                }
                return;
            }
            DropReason::UnknownQuery => {
                if self.may_speak(Level::WARN) {
                    tracing::warn!(
                        target: "serf",
                        address = %from,
                        "reply for non-running query from={from}"
                    );
                }
                return;
            }
            // A late ack is ordinary, and Serf says nothing either.
            DropReason::UnknownSeqNo => return,
            // Old or too many: nothing is wrong with the sender.
            DropReason::Decompress
            | DropReason::MessageType
            | DropReason::Decode
            | DropReason::Invalid
            | DropReason::WrongName
            | DropReason::NotAllowed
            | DropReason::MembersFull
            | DropReason::Version
            | DropReason::StreamsFull
            | DropReason::RelaysFull
            | DropReason::EventTooOld
            | DropReason::EventsFull
            | DropReason::LamportTime
            | DropReason::SerfMessageType
            | DropReason::IntentsFull
            | DropReason::QueryTooOld
            | DropReason::QueriesFull
            | DropReason::Relay
            | DropReason::Coordinate => {
                if self.may_speak(Level::DEBUG) {
                    tracing::debug!(
                        target: "memberlist",
                        address = %from,
                        "Packet or part of it dropped ({name}) from={from}"
                    );
                }
                return;
            }
        };
        if self.may_speak(Level::ERROR) {
            tracing::error!(target: "memberlist", address = %from, "{text} from={from}");
        }
    }

    /// A stream that a peer opened ended before its time; `number` is that of the message on it, if one came.
    pub(super) fn broken(&mut self, number: Option<u8>, why: &str, from: SocketAddr) {
        let Some(number) = number else {
            // Whoever looks whether the port is open says nothing, and neither does Serf.
            if why != "EOF" && self.may_speak(Level::ERROR) {
                tracing::error!(
                    target: "memberlist",
                    address = %from,
                    "failed to receive: {why} from={from}"
                );
            }
            return;
        };
        if !self.may_speak(Level::ERROR) {
            return;
        }
        let what = match MessageType::from_byte(number) {
            Some(MessageType::Ping) => "Failed to decode ping",
            Some(MessageType::PushPull) => "Failed to read remote state",
            Some(MessageType::User) => "Failed to receive user message",
            Some(MessageType::Compress | MessageType::Encrypt) => "failed to receive",
            _ if why == UNREADABLE => {
                tracing::error!(
                    target: "memberlist",
                    address = %from,
                    "Received invalid msgType ({number}) from={from}"
                );
                return;
            }
            _ => "failed to receive",
        };
        tracing::error!(target: "memberlist", address = %from, "{what}: {why} from={from}");
    }
}

fn tell_silenced(records: u64, serious: bool) {
    if serious {
        tracing::warn!(
            target: "memberlist", "{records} more log lines about invalid messages were suppressed"
        );
    } else {
        tracing::debug!(
            target: "memberlist", "{records} more log lines about invalid messages were suppressed"
        );
    }
}

fn swim_words(kind: MessageType) -> &'static str {
    match kind {
        MessageType::Ping => "ping request",
        MessageType::IndirectPing => "indirect ping request",
        MessageType::Ack => "ack response",
        MessageType::Nack => "nack response",
        MessageType::Suspect => "suspect message",
        MessageType::Alive => "alive message",
        MessageType::Dead => "dead message",
        MessageType::PushPull
        | MessageType::Compound
        | MessageType::User
        | MessageType::Compress
        | MessageType::Encrypt
        | MessageType::HasCrc
        | MessageType::Err
        | MessageType::Label => "message",
    }
}

fn serf_words(kind: SerfMessageType) -> &'static str {
    match kind {
        SerfMessageType::Leave => "leave message",
        SerfMessageType::Join => "join message",
        SerfMessageType::UserEvent => "user event message",
        SerfMessageType::Query => "query message",
        SerfMessageType::QueryResponse => "query response message",
        SerfMessageType::Relay => "relay header",
        SerfMessageType::PushPull
        | SerfMessageType::ConflictResponse
        | SerfMessageType::KeyRequest
        | SerfMessageType::KeyResponse => "message",
    }
}
