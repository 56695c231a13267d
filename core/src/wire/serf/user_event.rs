//! User events (docs/protocol.md, "Serf messages").

use crate::msg::serf::{SerfMessageType, UserEventMessage};
use crate::wire::msgpack::{
    DecodeError, Dialect, Reader, Writer, bytes_len, fixed_len, key, raw_len, unsigned_len,
};

/// Fields of a user event in the order of their declaration.
const USER_EVENT: &[&str] = &["LTime", "Name", "Payload", "CC"];

/// The bytes of an age with its checksum. Their number is fixed, so that a queued event keeps its length while it grows older.
const CHECKED_AGE_BYTES: usize = 6;

/// Appends a user event: Serf type byte 3 and its map.
pub fn encode_user_event(event: &UserEventMessage<'_>, out: &mut Vec<u8>) {
    let mut writer = Writer::new(out, Dialect::Gossip);
    writer.message(SerfMessageType::UserEvent as u8, 4 + u8::from(event.age.is_some()));
    if let Some(age) = event.age {
        writer.literal(key!("A"));
        writer.bytes(Some(&checked_age(u32::try_from(age).unwrap_or(u32::MAX), event)));
    }
    writer.literal(key!("CC"));
    writer.boolean(event.coalesce);
    writer.literal(key!("LTime"));
    writer.unsigned(event.ltime);
    writer.literal(key!("Name"));
    writer.text(event.name);
    writer.literal(key!("Payload"));
    writer.bytes(event.payload);
}

/// Bytes that [`encode_user_event`] appends, the Serf type byte included: what the size limits count.
#[must_use]
pub fn user_event_len(event: &UserEventMessage<'_>) -> usize {
    const FIXED: usize = fixed_len(&["CC", "LTime", "Name", "Payload"]) + 1;
    let age = event.age.map_or(0, |_| key!("A").len() + raw_len(CHECKED_AGE_BYTES));
    FIXED + age + unsigned_len(event.ltime) + raw_len(event.name.len()) + bytes_len(event.payload)
}

/// Decodes a user event from what follows its Serf type byte; bytes after it are ignored.
///
/// # Errors
/// [`DecodeError`] if the body is malformed.
pub fn decode_user_event(body: &[u8]) -> Result<UserEventMessage<'_>, DecodeError> {
    let (mut event, mut age) = (UserEventMessage::default(), None);
    Reader::new(body).structure(USER_EVENT, |reader, key| {
        match key {
            b"CC" => event.coalesce = reader.boolean()?,
            b"LTime" => event.ltime = reader.unsigned()?,
            b"Name" => event.name = reader.text()?,
            b"Payload" => event.payload = reader.bytes()?,
            b"A" => {
                // A malformed age counts as unknown, because Serf's agents ignore the key and accept the event.
                age = reader.clone().bytes().ok().flatten();
                reader.skip()?;
            }
            _ => reader.skip()?,
        }
        Ok(())
    })?;
    event.age = age.and_then(|bytes| {
        let age = u32::from_be_bytes(*bytes.first_chunk()?);
        (bytes == checked_age(age, &event)).then_some(age.into())
    });
    Ok(event)
}

/// An age, and a checksum that ties it to its event.
///
/// A node that takes an event for older than it is may withhold it for good. The datagram's checksum cannot prevent that: gossip on pings
/// and acks has none, and Serf's agents pass a damaged message on as they got it.
///
/// The payload is left out, because the members of earlier releases compute the checksum without it.
fn checked_age(age: u32, event: &UserEventMessage<'_>) -> [u8; CHECKED_AGE_BYTES] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&age.to_be_bytes());
    hasher.update(&event.ltime.to_be_bytes());
    hasher.update(event.name.as_bytes());
    let ([a, b, c, d], [_, _, e, f]) = (age.to_be_bytes(), hasher.finalize().to_be_bytes());
    [a, b, c, d, e, f]
}
