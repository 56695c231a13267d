//! The file of a flight recording. Numbers are little-endian.
//!
//! ```text
//! header  MAGIC | u32 version | u64 id | 9 bytes of zeros | 27 bytes build
//! frame   FRAME_MAGIC | u32 CRC-32 of id and the rest | u64 sequence number | u8 flags | u32 length | body
//! ```
//!
//! Frames follow each other after the header. One that does not fit before the end of the ring starts over behind the header,
//! and the unused end is zeroed. A reader scans for frames with a valid checksum and sorts them, so a torn write costs only the
//! frames that it touches. A restarted agent continues behind the newest frame.
//!
//! A body is a `why::Dated` in MessagePack, and a large one is compressed as an LZ4 block. Each frame names the members that it
//! mentions, so it can be read alone. A *roster* is a frame that only lists members: newcomers, and all of them once in each lap.
//! The build is text, padded with zeros: the release number, a space, and the start of the commit.
//!
//! The earlier formats have *checkpoints* of the node's state in place of rosters, and the node's inputs in the other frames. In place
//! of the zeros, their header has the u64 Unix time of the origin of the node's clock in ns, and whether they hold secrets. A body of
//! format 2, which 0.2.0 wrote, begins with the u32 length of its `why::Conclusions`, and those. Format 1 has no build and no conclusions.

use lz4_flex::block::{compress_prepend_size, decompress, uncompressed_size};
use thiserror::Error;

use crate::base::collections::Order as _;

/// Version of the format that is written. All earlier ones are read too.
pub const VERSION: u32 = 3;
/// Smallest file.
pub const RING_BYTES_MIN: usize = 64 << 10;
/// Largest file.
pub const RING_BYTES_MAX: usize = 1 << 30;

const MAGIC: &[u8; 16] = b"\x89uwasa-flight\r\n\0";
const HEADER_BYTES: usize = 64;
const BUILD_BYTES: usize = 27;
const FRAME_MAGIC: &[u8; 4] = b"\xf1rm\x0e";
const FRAME_HEADER_BYTES: usize = 21;
/// The flag of a roster or a checkpoint.
const LISTS_MEMBERS: u8 = 1;
const COMPRESSED: u8 = 2;
/// Smaller bodies hardly shrink.
const COMPRESS_BYTES_MIN: usize = 512;
/// Rosters may fill this fraction of a lap. Otherwise a restart loop in a large cluster would displace the incidents.
const ROSTER_DIVISOR: usize = 8;
/// Most bytes of one body after decompression.
const BODY_BYTES_MAX: usize = 256 << 20;

/// Why a file cannot be read.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum RecordingError {
    /// It does not begin with the header.
    #[error(
        "it is not a flight recording, or its header is cut short: copy the file in binary mode"
    )]
    Header,
    /// It has another version.
    #[error(
        "it has format {0}, and this version reads formats 1 to {VERSION}: use a version at least as new as the agent that wrote it"
    )]
    Version(u32),
    /// No frame is intact.
    #[error(
        "it ends before its first frame: if it is a partial copy, copy it again; otherwise the agent was killed as it started, \
         or its disk was full"
    )]
    Blank,
    /// It has format 1 or 2, and no checkpoint is intact.
    #[error("it has no intact checkpoint: the file is cut short or damaged, so copy it again")]
    NoCheckpoint,
    /// A frame has a valid checksum and invalid content.
    #[error("frame {frame} is corrupt: {reason}")]
    Corrupt {
        /// Its sequence number.
        frame: u64,
        /// What is wrong with it.
        reason: String,
    },
}

/// Bytes for the file.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Write {
    /// The offset in the file.
    pub offset: u64,
    /// The bytes.
    pub bytes: Vec<u8>,
}

impl Write {
    /// Applies this write to a file in memory.
    #[inline]
    pub fn apply(&self, file: &mut Vec<u8>) {
        let start = usize::try_from(self.offset).expect("a ring has at most a gibibyte");
        file.resize(file.len().max(start + self.bytes.len()), 0);
        file[start..][..self.bytes.len()].copy_from_slice(&self.bytes);
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    pub(super) version: u32,
    /// Random, so that bytes from the network or from an earlier recording never pass for a frame.
    pub(super) id: u64,
    pub(super) origin_unix_nanos: u64,
    pub(super) has_secrets: bool,
    pub(super) build: [u8; BUILD_BYTES],
}

impl Header {
    #[inline]
    pub(super) fn write(&self) -> Write {
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&self.version.to_le_bytes());
        bytes.extend_from_slice(&self.id.to_le_bytes());
        bytes.extend_from_slice(&self.origin_unix_nanos.to_le_bytes());
        bytes.push(self.has_secrets.into());
        bytes.extend_from_slice(&self.build);
        Write { offset: 0, bytes }
    }
}

/// How a header names the build of this release from `commit`.
#[inline]
pub(super) fn build(commit: &str) -> [u8; BUILD_BYTES] {
    let (text, mut build) = (format!("{} {commit}", env!("CARGO_PKG_VERSION")), [0; BUILD_BYTES]);
    build.iter_mut().zip(text.bytes()).for_each(|(place, byte)| *place = byte);
    build
}

/// Whether a file begins like a flight recording.
#[inline]
#[must_use]
pub fn is_recording(start: &[u8]) -> bool {
    start.starts_with(&MAGIC[..13])
}

#[inline]
fn checksum(id: u64, rest: &[u8]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&id.to_le_bytes());
    hasher.update(rest);
    hasher.finalize().to_le_bytes()
}

/// Places frames in the file.
#[derive(Debug)]
pub(super) struct Ring {
    pub(super) id: u64,
    bytes: usize,
    offset: usize,
    /// Where the previous lap ended.
    lap_end: usize,
    /// How often this process has started over behind the header.
    pub(super) laps: u64,
    /// The size of the rosters in this lap.
    roster_bytes: usize,
    /// The number of the next frame.
    pub(super) sequence: u64,
}

impl Ring {
    /// An empty ring.
    #[inline]
    pub(super) fn new(id: u64, bytes: usize) -> Self {
        let bytes = bytes.clamp(RING_BYTES_MIN, RING_BYTES_MAX);
        Self { id, bytes, offset: HEADER_BYTES, lap_end: 0, laps: 0, roster_bytes: 0, sequence: 0 }
    }

    /// The ring in `file`, if that has today's format and at most `bytes`.
    #[inline]
    pub(super) fn resume(file: &[u8], bytes: usize) -> Option<Self> {
        let (header, frames) = read(file).ok()?;
        let mut ring = Self { lap_end: file.len(), ..Self::new(header.id, bytes) };
        if let Some(newest) = frames.last() {
            (ring.offset, ring.sequence) = (newest.end, newest.sequence.checked_add(1)?);
        }
        let rosters = frames.iter().filter(|it| it.lists_members() && it.end <= ring.offset);
        ring.roster_bytes = rosters.map(|it| FRAME_HEADER_BYTES + it.body.len()).sum();
        (header.version == VERSION && file.len() <= ring.bytes).then_some(ring)
    }

    /// Adds the next frame to `writes`. A roster is left out if the rosters of this lap have used up their share. Any other frame
    /// is left out, and reads as a gap, if it would overwrite more than a quarter of the ring.
    #[inline]
    pub(super) fn frame(&mut self, is_roster: bool, body: &[u8], writes: &mut Vec<Write>) {
        let is_compressed = body.len() >= COMPRESS_BYTES_MIN;
        let mut bytes = vec![0; FRAME_HEADER_BYTES];
        if is_compressed {
            bytes.append(&mut compress_prepend_size(body));
        } else {
            bytes.extend_from_slice(body);
        }
        let room = if is_roster {
            (self.bytes / ROSTER_DIVISOR).saturating_sub(self.roster_bytes)
        } else {
            self.bytes / 4
        };
        let len = u32::try_from(bytes.len() - FRAME_HEADER_BYTES).ok();
        let Some(len) = len.filter(|_| bytes.len() <= room) else {
            self.sequence += u64::from(!is_roster);
            return;
        };
        bytes[..4].copy_from_slice(FRAME_MAGIC);
        bytes[8..16].copy_from_slice(&self.sequence.to_le_bytes());
        bytes[16] = u8::from(is_roster) * LISTS_MEMBERS + u8::from(is_compressed) * COMPRESSED;
        bytes[17..FRAME_HEADER_BYTES].copy_from_slice(&len.to_le_bytes());
        let checksum = checksum(self.id, &bytes[8..]);
        bytes[4..8].copy_from_slice(&checksum);
        if self.offset + bytes.len() > self.bytes {
            // Frames that this lap did not reach would outlive their successors, and read as a gap.
            if self.lap_end > self.offset {
                let bytes = vec![0; self.lap_end - self.offset];
                writes.push(Write { offset: self.offset as u64, bytes });
            }
            (self.lap_end, self.offset) = (self.offset, HEADER_BYTES);
            (self.laps, self.roster_bytes) = (self.laps + 1, 0);
        }
        let (offset, size) = (self.offset as u64, bytes.len());
        (self.offset, self.sequence) = (self.offset + size, self.sequence + 1);
        self.roster_bytes += if is_roster { size } else { 0 };
        writes.push(Write { offset, bytes });
    }
}

/// An intact frame of a file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frame<'a> {
    sequence: u64,
    flags: u8,
    body: &'a [u8],
    /// The offset of the byte behind it.
    end: usize,
}

impl<'a> Frame<'a> {
    /// The frame that begins at `offset`.
    #[inline]
    fn at(file: &'a [u8], offset: usize, id: u64) -> Option<Self> {
        let (crc, rest) = file[offset..].strip_prefix(FRAME_MAGIC)?.split_first_chunk::<4>()?;
        let (sequence, tail) = rest.split_first_chunk()?;
        let (&flags, tail) = tail.split_first()?;
        let (len, tail) = tail.split_first_chunk()?;
        let body = tail.get(..usize::try_from(u32::from_le_bytes(*len)).ok()?)?;
        let is_intact = checksum(id, &rest[..FRAME_HEADER_BYTES - 8 + body.len()]) == *crc;
        let end = offset + FRAME_HEADER_BYTES + body.len();
        is_intact.then_some(Self { sequence: u64::from_le_bytes(*sequence), flags, body, end })
    }

    /// Whether `next` was written directly after this frame.
    #[inline]
    pub(super) fn precedes(&self, next: &Self) -> bool {
        self.sequence.checked_add(1) == Some(next.sequence)
    }

    /// Whether it is a roster or a checkpoint.
    #[inline]
    pub(super) fn lists_members(&self) -> bool {
        self.flags & LISTS_MEMBERS != 0
    }

    #[inline]
    pub(super) fn body(&self) -> Result<Vec<u8>, RecordingError> {
        if self.flags & COMPRESSED == 0 {
            return Ok(self.body.to_vec());
        }
        let (size, block) = uncompressed_size(self.body).map_err(|error| self.corrupt(error))?;
        if size > BODY_BYTES_MAX {
            return Err(self.corrupt(format!("it declares {size} bytes")));
        }
        decompress(block, size).map_err(|error| self.corrupt(error))
    }

    #[inline]
    pub(super) fn corrupt(&self, reason: impl ToString) -> RecordingError {
        RecordingError::Corrupt { frame: self.sequence, reason: reason.to_string() }
    }
}

/// The header of a file, and its intact frames in the order in which they were written.
#[inline]
pub(super) fn read(file: &[u8]) -> Result<(Header, Vec<Frame<'_>>), RecordingError> {
    let head = file.get(..HEADER_BYTES).ok_or(RecordingError::Header)?;
    let fields = || {
        let (version, rest) = head.strip_prefix(MAGIC)?.split_first_chunk()?;
        let (id, rest) = rest.split_first_chunk()?;
        let (origin, rest) = rest.split_first_chunk()?;
        let (id, origin_unix_nanos) = (u64::from_le_bytes(*id), u64::from_le_bytes(*origin));
        let (has_secrets, build) = (*rest.first()? != 0, *rest.last_chunk()?);
        Some(Header {
            version: u32::from_le_bytes(*version),
            id,
            origin_unix_nanos,
            has_secrets,
            build,
        })
    };
    let header = fields().ok_or(RecordingError::Header)?;
    if !(1..=VERSION).contains(&header.version) {
        return Err(RecordingError::Version(header.version));
    }
    let (mut frames, mut offset) = (Vec::new(), HEADER_BYTES);
    while offset < file.len() {
        let frame = Frame::at(file, offset, header.id);
        offset = frame.map_or(offset + 1, |frame| frame.end);
        frames.extend(frame);
    }
    frames.order_by_key(|frame| frame.sequence);
    Ok((header, frames))
}

/// Whether `file` ends inside a frame. A ring that has wrapped ends with an intact frame, with the tail of an overwritten one, or with
/// zeros.
#[inline]
pub(super) fn is_truncated(file: &[u8], id: u64) -> bool {
    let (mut offset, mut is_aligned) = (HEADER_BYTES, true);
    while offset < file.len() {
        let (frame, rest) = (Frame::at(file, offset, id), &file[offset..]);
        if frame.is_none() && is_aligned && rest.starts_with(FRAME_MAGIC) {
            let len = rest.get(FRAME_HEADER_BYTES - 4..).and_then(<[u8]>::first_chunk);
            if len.is_none_or(|len| {
                u32::from_le_bytes(*len) as usize > rest.len() - FRAME_HEADER_BYTES
            }) {
                return true;
            }
        }
        is_aligned = frame.is_some();
        offset = frame.map_or(offset + 1, |frame| frame.end);
    }
    false
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

    use super::*;

    #[test]
    fn frames_behind_the_end_of_a_shorter_lap_do_not_read_as_a_gap() {
        let header = Header {
            version: VERSION,
            id: 7,
            origin_unix_nanos: 0,
            has_secrets: false,
            build: build(""),
        };
        let mut ring = Ring::new(header.id, RING_BYTES_MIN);
        let (mut file, mut rng) = (header.write().bytes, ChaCha8Rng::seed_from_u64(1));
        for sequence in 0..300 {
            let limit = if rng.next_u32() % 4 == 0 { 15_000 } else { 500 };
            let (mut writes, mut body) = (Vec::new(), vec![0; (rng.next_u32() % limit) as usize]);
            rng.fill_bytes(&mut body);
            if sequence % 7 == 0 {
                ring = Ring::resume(&file, RING_BYTES_MIN).expect("a ring");
            }
            ring.frame(false, &body, &mut writes);
            for write in writes {
                write.apply(&mut file);
            }
            let (_, frames) = read(&file).expect("a recording");
            assert_eq!(frames[0].sequence + frames.len() as u64, sequence + 1);
            assert!(!is_truncated(&file, header.id));
        }
    }
}
