//! The push/pull user state of the Serf layer (docs/protocol.md, "Serf state").
//!
//! It is written piece by piece from what the sender keeps, and read by iterators over the received bytes: it names every
//! member, so neither side holds it as a structure.

use crate::msg::serf::{EventMark, SerfMessageType, StateClocks};
use crate::wire::msgpack::{DecodeError, Dialect, Reader, Writer, key};
use crate::wire::swim::usize_from;

/// One buffered user event: its Lamport time, name, payload, and age in milliseconds.
pub type StateEvent<'a> = (u64, &'a str, Option<&'a [u8]>, Option<u64>);

/// The name, payload and age of an event in a slot.
type SlotEvent<'a> = (&'a str, Option<&'a [u8]>, Option<u64>);

/// Writes the push/pull user state (Serf type 2) piece by piece, in the order of its keys: [`StateEncoder::start`],
/// then for each slot [`StateEncoder::empty_slot`] or [`StateEncoder::slot`], then [`StateEncoder::member_clock`],
/// [`StateEncoder::left_members`], [`StateEncoder::query_clock`] and last [`StateEncoder::status_ltimes`].
///
/// Panics if the order is broken or a count is not the number of items given.
#[derive(Debug)]
pub struct StateEncoder<'o> {
    writer: Writer<'o>,
    slots_left: usize,
    next: Piece,
}

/// The piece that a [`StateEncoder`] expects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Piece {
    Slots,
    LeftMembers,
    QueryClock,
    StatusLTimes,
}

impl<'o> StateEncoder<'o> {
    /// Writes the type byte, the event clock (the next value to be used) and the start of `slots` event slots. `known` has
    /// recent members, each with the milliseconds for which the sender has known it. `marks` stand for events that have
    /// left the sender's buffer.
    pub fn start(
        out: &'o mut Vec<u8>,
        known: &[(&str, u64)],
        marks: &[EventMark],
        event_ltime: u64,
        slots: usize,
    ) -> Self {
        let mut writer = Writer::new(out, Dialect::Gossip);
        let keys = 6 + u8::from(!known.is_empty()) + u8::from(!marks.is_empty());
        writer.message(SerfMessageType::PushPull as u8, keys);
        if !known.is_empty() {
            writer.literal(key!("Known"));
            writer.map(known.len());
            for (name, age) in known {
                writer.text(name);
                writer.unsigned(*age);
            }
        }
        if !marks.is_empty() {
            writer.literal(key!("Marks"));
            writer.array(marks.len());
            for mark in marks {
                writer.array(2);
                writer.unsigned(mark.ltime);
                writer.unsigned(mark.digest.into());
            }
        }
        writer.literal(key!("EventLTime"));
        writer.unsigned(event_ltime);
        writer.literal(key!("Events"));
        writer.array(slots);
        Self { writer, slots_left: slots, next: Piece::Slots }
    }

    /// A slot without events.
    pub fn empty_slot(&mut self) {
        self.take_slot();
        self.writer.nil();
    }

    /// A slot with `count` events of one Lamport time, each a name, a payload and an age.
    pub fn slot<'e>(
        &mut self,
        ltime: u64,
        count: usize,
        events: impl IntoIterator<Item = SlotEvent<'e>>,
    ) {
        self.take_slot();
        self.writer.fixed_map(2);
        self.writer.literal(key!("Events"));
        self.writer.array(count);
        let mut written = 0;
        for (name, payload, age) in events {
            self.writer.fixed_map(2 + u8::from(age.is_some()));
            if let Some(age) = age {
                self.writer.literal(key!("Age"));
                self.writer.unsigned(age);
            }
            self.writer.literal(key!("Name"));
            self.writer.text(name);
            self.writer.literal(key!("Payload"));
            self.writer.bytes(payload);
            written += 1;
        }
        assert_eq!(written, count, "events of one slot");
        self.writer.literal(key!("LTime"));
        self.writer.unsigned(ltime);
    }

    /// The member clock (the next value to be used).
    pub fn member_clock(&mut self, ltime: u64) {
        assert_eq!(self.slots_left, 0, "slots not written");
        self.expect(Piece::Slots, Piece::LeftMembers);
        self.writer.literal(key!("LTime"));
        self.writer.unsigned(ltime);
    }

    /// Names of the `count` members that left.
    pub fn left_members<'e>(&mut self, count: usize, names: impl IntoIterator<Item = &'e str>) {
        self.expect(Piece::LeftMembers, Piece::QueryClock);
        self.writer.literal(key!("LeftMembers"));
        self.writer.array(count);
        let mut written = 0;
        for name in names {
            self.writer.text(name);
            written += 1;
        }
        assert_eq!(written, count, "left members");
    }

    /// The query clock (the next value to be used).
    pub fn query_clock(&mut self, ltime: u64) {
        self.expect(Piece::QueryClock, Piece::StatusLTimes);
        self.writer.literal(key!("QueryLTime"));
        self.writer.unsigned(ltime);
    }

    /// The Lamport times of the `count` members' states, the local one and those that left included; ends the state. Returns how
    /// many bytes they take at its end, the header of their map not counted.
    pub fn status_ltimes<'e>(
        mut self,
        count: usize,
        entries: impl IntoIterator<Item = (&'e str, u64)>,
    ) -> usize {
        self.start_status_ltimes(count);
        let (start, mut written) = (self.writer.len(), 0);
        for (name, ltime) in entries {
            self.writer.text(name);
            self.writer.unsigned(ltime);
            written += 1;
        }
        assert_eq!(written, count, "status Lamport times");
        self.writer.len() - start
    }

    /// As [`StateEncoder::status_ltimes`], with the bytes that it has written for these `count` members.
    pub(crate) fn known_status_ltimes(mut self, count: usize, bytes: &[u8]) {
        self.start_status_ltimes(count);
        self.writer.literal(bytes);
    }

    /// Continues a state that `out` holds up to its query clock.
    pub(crate) fn resume(out: &'o mut Vec<u8>) -> Self {
        Self { writer: Writer::new(out, Dialect::Gossip), slots_left: 0, next: Piece::StatusLTimes }
    }

    fn start_status_ltimes(&mut self, count: usize) {
        assert_eq!(self.next, Piece::StatusLTimes, "piece out of order");
        self.writer.literal(key!("StatusLTimes"));
        self.writer.map(count);
    }

    fn take_slot(&mut self) {
        assert_eq!(self.next, Piece::Slots, "piece out of order");
        self.slots_left = self.slots_left.checked_sub(1).expect("more slots than announced");
    }

    fn expect(&mut self, now: Piece, next: Piece) {
        assert_eq!(self.next, now, "piece out of order");
        self.next = next;
    }
}

/// A decoded push/pull user state. Its framing is checked; the values in its collections are read by the iterators,
/// which yield an error in place of a malformed one and go on.
#[derive(Clone, Debug, Default)]
pub struct State<'a> {
    /// The three clocks.
    pub clocks: StateClocks,
    events: Items<'a>,
    left_members: Items<'a>,
    status_ltimes: Items<'a>,
    knows_statuses: bool,
    known: Items<'a>,
    marks: Items<'a>,
}

impl<'a> State<'a> {
    /// All buffered user events, slot by slot.
    #[must_use]
    pub fn events(&self) -> StateEvents<'a> {
        StateEvents { slots: self.events.clone(), ltime: 0, events: Items::default() }
    }

    /// The members that the sender has learned of lately, each with the milliseconds since then. Malformed entries are left out.
    pub fn known(&self) -> impl Iterator<Item = (&'a str, u64)> {
        StatusLTimes(self.known.clone()).flatten()
    }

    /// The marks of events that have left the sender's buffer, and that others may have missed. Malformed ones are left out.
    pub fn marks(&self) -> impl Iterator<Item = EventMark> {
        let mut items = self.marks.clone();
        core::iter::from_fn(move || items.next_with(1, read_mark)).flatten().flatten()
    }

    /// Names of the members that left.
    #[must_use]
    pub fn left_members(&self) -> LeftMembers<'a> {
        LeftMembers(self.left_members.clone())
    }

    /// Whether the names and Lamport times of the members' states were known to whoever had this decoded.
    pub(crate) fn knows_statuses(&self) -> bool {
        self.knows_statuses
    }

    /// Names and Lamport times of the members' states.
    #[must_use]
    pub fn status_ltimes(&self) -> StatusLTimes<'a> {
        StatusLTimes(self.status_ltimes.clone())
    }
}

/// Fields of the state in the order of their declaration.
const STATE: &[&str] =
    &["LTime", "StatusLTimes", "LeftMembers", "EventLTime", "Events", "QueryLTime"];

/// Decodes the push/pull user state from what follows its Serf type byte. Keys may come in any order and may be
/// missing; bytes after the map are ignored.
///
/// # Errors
/// [`DecodeError`] if the framing or a clock is malformed.
pub fn decode_state(body: &[u8]) -> Result<State<'_>, DecodeError> {
    decode_state_knowing(body, |_| false)
}

/// As [`decode_state`] for somebody who has written such states: `is_known` tells whether these bytes are all names and
/// Lamport times of one of them. Those are not walked over, which is most of the work.
pub(crate) fn decode_state_knowing(
    body: &[u8],
    is_known: impl Fn(&[u8]) -> bool,
) -> Result<State<'_>, DecodeError> {
    let mut state = State::default();
    Reader::new(body).structure(STATE, |reader, key| {
        match key {
            b"LTime" => state.clocks.member = reader.unsigned()?,
            b"EventLTime" => state.clocks.event = reader.unsigned()?,
            b"QueryLTime" => state.clocks.query = reader.unsigned()?,
            b"Events" => state.events = Items::array(reader)?,
            b"Known" => {
                // Serf's agents ignore this key, so a malformed value must not cost the whole state.
                state.known = Items::map(&mut reader.clone()).unwrap_or_default();
                reader.skip()?;
            }
            b"Marks" => {
                state.marks = Items::array(&mut reader.clone()).unwrap_or_default();
                reader.skip()?;
            }
            b"LeftMembers" => state.left_members = Items::array(reader)?,
            b"StatusLTimes" => {
                let mut ahead = reader.clone();
                let left = ahead.map()?;
                state.knows_statuses = is_known(ahead.rest());
                if state.knows_statuses {
                    state.status_ltimes = Items { reader: ahead.clone(), left };
                    ahead.take(ahead.rest().len())?;
                    *reader = ahead;
                } else {
                    state.status_ltimes = Items::map(reader)?;
                }
            }
            _ => reader.skip()?,
        }
        Ok(())
    })?;
    Ok(state)
}

/// The items of one container: elements of an array, or pairs of a map.
#[derive(Clone, Debug)]
struct Items<'a> {
    reader: Reader<'a>,
    left: u32,
}

impl Default for Items<'_> {
    fn default() -> Self {
        Self { reader: Reader::new(&[]), left: 0 }
    }
}

impl<'a> Items<'a> {
    /// The elements of the array that comes next; steps over it.
    fn array(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let mut left = reader.array()?;
        let items = Self { reader: reader.clone(), left };
        while let Some(rest) = (left - reader.skip_nils(left)).checked_sub(1) {
            reader.skip()?;
            left = rest;
        }
        Ok(items)
    }

    /// The pairs of the map that comes next; steps over it.
    fn map(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let left = reader.map()?;
        let items = Self { reader: reader.clone(), left };
        for _ in 0..left {
            reader.skip()?;
            reader.skip()?;
        }
        Ok(items)
    }

    /// Reads the next item, of `values` values, with `read`. If that fails, steps over it.
    fn next_with<T>(
        &mut self,
        values: usize,
        read: impl FnOnce(&mut Reader<'a>) -> Result<T, DecodeError>,
    ) -> Option<Result<T, DecodeError>> {
        self.left = self.left.checked_sub(1)?;
        let start = self.reader.clone();
        let item = read(&mut self.reader);
        if item.is_err() {
            self.reader = start;
            for _ in 0..values {
                // The framing was checked, so this cannot fail; if it did, there would be nothing left to read.
                if self.reader.skip().is_err() {
                    self.left = 0;
                }
            }
        }
        Some(item)
    }
}

/// Buffered user events of a [`State`].
#[derive(Clone, Debug)]
pub struct StateEvents<'a> {
    slots: Items<'a>,
    /// Lamport time of the current slot.
    ltime: u64,
    /// Events of the current slot that are still to come.
    events: Items<'a>,
}

impl<'a> Iterator for StateEvents<'a> {
    type Item = Result<StateEvent<'a>, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(event) = self.events.next_with(1, read_event) {
                return Some(event.map(|(name, payload, age)| (self.ltime, name, payload, age)));
            }
            self.slots.left -= self.slots.reader.skip_nils(self.slots.left);
            match self.slots.next_with(1, read_slot)? {
                Ok((ltime, events)) => (self.ltime, self.events) = (ltime, events),
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

/// Names of the members that left, of a [`State`].
#[derive(Clone, Debug)]
pub struct LeftMembers<'a>(Items<'a>);

impl<'a> Iterator for LeftMembers<'a> {
    type Item = Result<&'a str, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next_with(1, Reader::text)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (usize_from(self.0.left), Some(usize_from(self.0.left)))
    }
}

/// Names and Lamport times of members' states, of a [`State`].
#[derive(Clone, Debug)]
pub struct StatusLTimes<'a>(Items<'a>);

impl StatusLTimes<'_> {
    /// The Lamport time of the next entry, if the entry is about `name`; otherwise stays. For the entries that come as
    /// expected, which are almost all.
    pub(crate) fn next_about(&mut self, name: &str) -> Option<u64> {
        let header = u8::try_from(name.len()).ok().filter(|len| *len < 32)?;
        let mut reader = self.0.reader.clone();
        if self.0.left == 0 || !reader.literal(&[0xa0 | header]) || !reader.piece(name.as_bytes()) {
            return None;
        }
        let ltime = reader.unsigned().ok()?;
        self.0.reader = reader;
        self.0.left -= 1;
        Some(ltime)
    }
}

impl<'a> Iterator for StatusLTimes<'a> {
    type Item = Result<(&'a str, u64), DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next_with(2, |reader| Ok((reader.text()?, reader.unsigned()?)))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (usize_from(self.0.left), Some(usize_from(self.0.left)))
    }
}

/// One slot: its Lamport time and events; nil has none.
fn read_slot<'a>(reader: &mut Reader<'a>) -> Result<(u64, Items<'a>), DecodeError> {
    let (mut ltime, mut events) = (0, Items::default());
    for _ in 0..reader.map()? {
        match reader.key()? {
            b"LTime" => ltime = reader.unsigned()?,
            b"Events" => events = Items::array(reader)?,
            _ => reader.skip()?,
        }
    }
    Ok((ltime, events))
}

fn read_event<'a>(reader: &mut Reader<'a>) -> Result<SlotEvent<'a>, DecodeError> {
    let (mut name, mut payload, mut age) = ("", None, None);
    for _ in 0..reader.map()? {
        match reader.key()? {
            b"Name" => name = reader.text()?,
            b"Payload" => payload = reader.bytes()?,
            b"Age" => age = read_age(reader)?,
            _ => reader.skip()?,
        }
    }
    Ok((name, payload, age))
}

/// Reads an array that begins with a Lamport time and a digest.
fn read_mark(reader: &mut Reader<'_>) -> Result<Option<EventMark>, DecodeError> {
    let mut fields = Items::array(reader)?;
    let mut next = || fields.next_with(1, Reader::unsigned)?.ok();
    let ltime = next();
    let digest = next().and_then(|it| u32::try_from(it).ok());
    Ok(ltime.zip(digest).map(|(ltime, digest)| EventMark { ltime, digest }))
}

/// A malformed age counts as unknown, because Serf's agents ignore the key and accept the event.
fn read_age(reader: &mut Reader<'_>) -> Result<Option<u64>, DecodeError> {
    let mut ahead = reader.clone();
    let is_nil = ahead.skip_nils(1) == 1;
    reader.skip()?;
    Ok(if is_nil { None } else { ahead.unsigned().ok() })
}
