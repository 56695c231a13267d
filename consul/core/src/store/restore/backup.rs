//! The state in a backup: one encoded [`Snapshot`], which is written and read as a stream.

use std::cell::Cell;
use std::{fmt, io};

use serde::de::{
    self, DeserializeOwned, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor,
};

use crate::entry::EncodingError;
use crate::store::snapshot::deserializer;
use crate::store::{Snapshot, Store};

/// Encoded bytes after which a chunk is complete.
const CHUNK_BYTES: usize = 1 << 20;
/// Largest chunk, and so largest row. It bounds what a length in damaged data can allocate.
const CHUNK_BYTES_MAX: usize = 120 << 20;

/// The state of a store, to be written to a backup.
pub struct Backup(Snapshot);

impl Backup {
    /// All rows of a store. Values are shared with it, not copied.
    #[must_use]
    pub fn of(store: &Store) -> Self {
        let mut snapshot = Snapshot::of(store);
        (snapshot.index, snapshot.restored, snapshot.staged) = (store.modify_index(), None, None);
        snapshot.origins.clear();
        Self(snapshot)
    }

    /// Writes the backup as a stream.
    ///
    /// # Errors
    /// The writer's errors.
    pub fn write(&self, out: impl io::Write) -> io::Result<()> {
        self.0.write(out)
    }
}

/// Counts the bytes of the current chunk.
struct Counted<'a, R> {
    input: R,
    count: &'a Cell<usize>,
}

impl<R: io::Read> io::Read for Counted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.count.get() > CHUNK_BYTES_MAX {
            return Err(io::Error::other(format!("a row is larger than {CHUNK_BYTES_MAX} bytes")));
        }
        let read = self.input.read(buffer)?;
        self.count.set(self.count.get() + read);
        Ok(read)
    }
}

/// Collects rows, and hands them on chunk by chunk.
struct Chunker<'a> {
    chunk: Snapshot,
    count: &'a Cell<usize>,
    sink: &'a mut dyn FnMut(Snapshot) -> bool,
}

impl Chunker<'_> {
    fn flush<E: de::Error>(&mut self) -> Result<(), E> {
        let mut next = Snapshot::none_of(&Store::default());
        (next.index, next.at) = (self.chunk.index, self.chunk.at);
        self.count.set(0);
        let goes_on = (self.sink)(std::mem::replace(&mut self.chunk, next));
        if goes_on { Ok(()) } else { Err(E::custom("the restore has ended")) }
    }

    fn table<'de, T: DeserializeOwned, A: MapAccess<'de>>(
        &mut self,
        fields: &mut A,
        rows: fn(&mut Snapshot, T),
    ) -> Result<(), A::Error> {
        fields.next_value_seed(Table { chunker: self, rows })
    }
}

impl<'de> Visitor<'de> for Chunker<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the tables of a backup")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<(), A::Error> {
        let mut missing =
            vec!["index", "keys", "sessions", "nodes", "services", "checks", "queries"];
        while let Some(name) = fields.next_key::<String>()? {
            missing.retain(|wanted| *wanted != name);
            let fields = &mut fields;
            match name.as_str() {
                "index" => self.chunk.index = fields.next_value()?,
                "at" => self.chunk.at = fields.next_value()?,
                "term" | "servers" | "resting" => _ = fields.next_value::<IgnoredAny>()?,
                "keys" => self.table(fields, |chunk, (key, row)| chunk.keys.insert(&key, row))?,
                "sessions" => self.table(fields, |chunk, row| chunk.sessions.push(row))?,
                "nodes" => self.table(fields, |chunk, row| chunk.nodes.push(row))?,
                "services" => self.table(fields, |chunk, row| chunk.services.push(row))?,
                "checks" => self.table(fields, |chunk, row| chunk.checks.push(row))?,
                "check_definitions" => {
                    self.table(fields, |chunk, row| chunk.check_definitions.push(row))?
                }
                "check_timings" => {
                    self.table(fields, |chunk, row| chunk.check_timings.push(row))?
                }
                "coordinates" => self.table(fields, |chunk, row| chunk.coordinates.push(row))?,
                "queries" => self.table(fields, |chunk, row| chunk.queries.push(row))?,
                "query_options" => {
                    self.table(fields, |chunk, row| chunk.query_options.push(row))?
                }
                "listeners" => self.table(fields, |chunk, row| chunk.listeners.push(row))?,
                "ca" => self.chunk.ca = fields.next_value()?,
                "autopilot" => self.chunk.autopilot = fields.next_value()?,
                "acls" => self.table(fields, |chunk, row| chunk.acls.push(row))?,
                _ => {
                    let name: String = name.chars().take(64).collect();
                    let text = format!(
                        "table {name:?} is of a later version: restore it with that version"
                    );
                    return Err(de::Error::custom(text));
                }
            }
        }
        match missing.first() {
            Some(name) => Err(de::Error::missing_field(name)),
            None => self.flush(),
        }
    }
}

/// The rows of one table.
struct Table<'a, 'b, T> {
    chunker: &'a mut Chunker<'b>,
    rows: fn(&mut Snapshot, T),
}

impl<'de, T: DeserializeOwned> DeserializeSeed<'de> for Table<'_, '_, T> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_seq(self)
    }
}

impl<'de, T: DeserializeOwned> Visitor<'de> for Table<'_, '_, T> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the rows of a table")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<(), A::Error> {
        while let Some(row) = rows.next_element()? {
            (self.rows)(&mut self.chunker.chunk, row);
            if self.chunker.count.get() >= CHUNK_BYTES {
                self.chunker.flush()?;
            }
        }
        Ok(())
    }
}

/// Reads what [`Backup::write`] wrote, and hands the rows to `sink` in chunks of about 1 MiB while that returns `true`.
/// Lock delays are left out.
///
/// # Errors
/// [`EncodingError`]. The chunks passed so far are then incomplete.
pub fn read_backup(
    mut input: impl io::Read,
    sink: &mut dyn FnMut(Snapshot) -> bool,
) -> Result<(), EncodingError> {
    read_chunks(&mut input, sink)
}

/// Not generic, so that callers share one decoder.
fn read_chunks(
    input: &mut dyn io::Read,
    sink: &mut dyn FnMut(Snapshot) -> bool,
) -> Result<(), EncodingError> {
    let count = &Cell::new(0);
    let chunker = Chunker { chunk: Snapshot::none_of(&Store::default()), count, sink };
    let mut input = Counted { input, count };
    let mut from = deserializer(&mut input)?;
    de::Deserializer::deserialize_map(&mut from, chunker)
        .map_err(|error| EncodingError::Damaged(error.to_string()))
}
