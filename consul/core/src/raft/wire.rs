//! The encoding of Raft messages and entries. It is Uwasa's own, so that peers' bytes never reach the protobuf parser.

use ::raft::eraftpb::{ConfChange, ConfChangeType, Entry, EntryType, Message, MessageType};
use bytes::{Buf as _, BufMut as _, Bytes};
use protobuf::Message as _;

use super::Content;
use crate::entry::ServerChange;

/// The first content byte of a membership change. Commands begin with their format version, which stays below it.
pub(super) const SERVERS: u8 = 0xf1;

/// The message types that are sent to peers. The position in this list is the number on the wire.
const KINDS: [MessageType; 9] = [
    MessageType::MsgAppend,
    MessageType::MsgAppendResponse,
    MessageType::MsgRequestVote,
    MessageType::MsgRequestVoteResponse,
    MessageType::MsgHeartbeat,
    MessageType::MsgHeartbeatResponse,
    MessageType::MsgTimeoutNow,
    MessageType::MsgRequestPreVote,
    MessageType::MsgRequestPreVoteResponse,
];

/// Encoded size of a message without context and entries.
const FIXED: usize = 2 + 7 * 8 + 1 + 4;
/// Encoded size of an entry without its content.
const ENTRY: usize = 8 + 4;

/// The content of an entry, as it is stored and sent.
pub(super) fn content(entry: &Entry) -> Bytes {
    if entry.get_entry_type() == EntryType::EntryNormal {
        entry.data.clone()
    } else {
        entry.context.clone()
    }
}

/// Builds an entry from its content; `None` for a malformed membership change.
pub(super) fn entry(index: u64, term: u64, content: Bytes) -> Option<Entry> {
    let mut entry = Entry::default();
    (entry.index, entry.term) = (index, term);
    if content.first() == Some(&SERVERS) {
        entry.set_entry_type(EntryType::EntryConfChange);
        entry.data =
            change(&ServerChange::decode(&content[1..]).ok()?).write_to_bytes().ok()?.into();
        entry.context = content;
    } else {
        entry.data = content;
    }
    Some(entry)
}

/// Converts a membership change to the `raft` crate's form.
pub(super) fn change(wanted: &ServerChange) -> ConfChange {
    let mut change = ConfChange::default();
    change.node_id = wanted.server();
    change.set_change_type(match wanted {
        ServerChange::Put(_, peer) if peer.votes => ConfChangeType::AddNode,
        ServerChange::Put(..) => ConfChangeType::AddLearnerNode,
        ServerChange::Remove(_) => ConfChangeType::RemoveNode,
    });
    change
}

/// The payload of an entry.
pub(super) fn decoded(entry: &Entry) -> Content {
    let content = content(entry);
    match content.first() {
        None => Content::Nothing,
        Some(&SERVERS) => {
            // The change was validated when the entry was received.
            ServerChange::decode(&content[1..]).map_or(Content::Nothing, Content::Servers)
        }
        Some(_) => Content::Entry(content),
    }
}

/// The type of an encoded message; `None` if it is unknown.
pub(super) fn kind(bytes: &[u8]) -> Option<MessageType> {
    KINDS.get(usize::from(*bytes.first()?)).copied()
}

/// Encodes a message; `None` for a type that is not sent to peers, and for entries that do not follow `message.index`,
/// because the receiver numbers them from there.
pub(super) fn encode(message: &Message) -> Option<Bytes> {
    let kind = KINDS.iter().position(|kind| *kind == message.get_msg_type())?;
    let length: usize =
        message.entries.iter().map(|entry| ENTRY + entry.data.len().max(entry.context.len())).sum();
    let mut out = Vec::with_capacity(FIXED + message.context.len() + length);
    out.put_u8(u8::try_from(kind).unwrap_or(u8::MAX));
    out.put_u8(message.reject.into());
    let numbers = [
        message.term,
        message.log_term,
        message.index,
        message.commit,
        message.commit_term,
        message.reject_hint,
        message.to,
    ];
    numbers.into_iter().for_each(|number| out.put_u64_le(number));
    out.put_u8(u8::try_from(message.context.len()).ok()?);
    out.put_slice(&message.context);
    out.put_u32_le(u32::try_from(message.entries.len()).ok()?);
    for (number, entry) in (1..).zip(message.entries.iter()) {
        (message.index.checked_add(number)? == entry.index).then_some(())?;
        let content = content(entry);
        out.put_u64_le(entry.term);
        out.put_u32_le(u32::try_from(content.len()).ok()?);
        out.put_slice(&content);
    }
    Some(out.into())
}

/// Decodes a peer's message; `None` if it is malformed.
pub(super) fn decode(from: u64, mut bytes: Bytes) -> Option<Message> {
    if bytes.len() < FIXED {
        return None;
    }
    let mut message = Message::default();
    message.from = from;
    message.set_msg_type(*KINDS.get(usize::from(bytes.get_u8()))?);
    message.reject = bytes.get_u8() != 0;
    message.term = bytes.get_u64_le();
    message.log_term = bytes.get_u64_le();
    message.index = bytes.get_u64_le();
    message.commit = bytes.get_u64_le();
    message.commit_term = bytes.get_u64_le();
    message.reject_hint = bytes.get_u64_le();
    message.to = bytes.get_u64_le();
    let length = usize::from(bytes.get_u8());
    if bytes.len() < length + 4 {
        return None;
    }
    message.context = bytes.split_to(length);
    let count = bytes.get_u32_le();
    let mut entries = Vec::new();
    for number in 0..u64::from(count) {
        if bytes.len() < ENTRY {
            return None;
        }
        let term = bytes.get_u64_le();
        let length = usize::try_from(bytes.get_u32_le()).ok()?;
        if bytes.len() < length {
            return None;
        }
        let index = message.index.checked_add(number + 1)?;
        entries.push(entry(index, term, bytes.split_to(length))?);
    }
    message.set_entries(entries.into());
    bytes.is_empty().then_some(message)
}
