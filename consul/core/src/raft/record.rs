//! WAL record framing. Each record has a length and a CRC-32, so that a torn or corrupt one is detected.

use bytes::Buf as _;

/// A record begins with a header (length and checksum), followed by a log id (index and term).
const HEADER: usize = 8;
const LOG_ID: usize = 16;
/// Largest accepted record length.
const RECORD_MAX: usize = 1 << 30;

/// Appends a record.
pub fn put(out: &mut Vec<u8>, index: u64, term: u64, content: &[u8]) {
    let start = out.len();
    out.extend([0; HEADER]);
    out.extend(index.to_le_bytes());
    out.extend(term.to_le_bytes());
    out.extend(content);
    let length = u32::try_from(out.len() - start - HEADER).unwrap_or(u32::MAX);
    let sum = crc32fast::hash(&out[start + HEADER..]);
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    out[start + 4..start + HEADER].copy_from_slice(&sum.to_le_bytes());
}

/// A decoded record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Record<'a> {
    /// The log index; 0 if the record is not an entry.
    pub index: u64,
    /// The Raft term.
    pub term: u64,
    /// The payload.
    pub content: &'a [u8],
}

/// What [`next`] finds at an offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Next<'a> {
    /// A valid record, and the offset of the following one.
    Record(Record<'a>, usize),
    /// The end of the file, or preallocated zeros.
    End,
    /// A truncated record, or one with a wrong checksum.
    Broken,
}

/// Decodes the record at offset `at`.
#[must_use]
pub fn next(bytes: &[u8], at: usize) -> Next<'_> {
    let rest = bytes.get(at..).unwrap_or_default();
    let number = |range: core::ops::Range<usize>| {
        rest.get(range).and_then(|bytes| bytes.try_into().ok()).map(u32::from_le_bytes)
    };
    let (Some(length), Some(sum)) = (number(0..4), number(4..HEADER)) else {
        return if rest.iter().all(|byte| *byte == 0) { Next::End } else { Next::Broken };
    };
    if length == 0 && sum == 0 {
        return Next::End;
    }
    let length = length as usize;
    let content = rest
        .get(HEADER..HEADER.saturating_add(length))
        .filter(|_| (LOG_ID..=RECORD_MAX).contains(&length));
    let Some(content) = content.filter(|content| crc32fast::hash(content) == sum) else {
        return Next::Broken;
    };
    let (log_id, content) = content.split_at(LOG_ID);
    let number = |range: core::ops::Range<usize>| {
        log_id.get(range).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_le_bytes)
    };
    let record = Record { index: number(0..8), term: number(8..LOG_ID), content };
    Next::Record(record, at + HEADER + length)
}

/// The record at `at` as its header describes it, and where it ends. The checksum is not verified.
pub(super) fn peek(bytes: &[u8], at: usize) -> Option<(Record<'_>, usize)> {
    let mut rest = bytes.get(at..)?;
    let length = rest.try_get_u32_le().ok()? as usize;
    let mut content = rest.get(4..length.checked_add(4)?)?;
    let (index, term) = (content.try_get_u64_le().ok()?, content.try_get_u64_le().ok()?);
    Some((Record { index, term, content }, at + HEADER + length))
}

/// Records that were just encoded, and need no verification.
pub(super) fn unchecked(bytes: &[u8]) -> impl Iterator<Item = Record<'_>> {
    std::iter::successors(peek(bytes, 0), |(_, next)| peek(bytes, *next)).map(|(record, _)| record)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_cut_anywhere_is_broken_and_never_another_one() {
        let mut bytes = Vec::new();
        put(&mut bytes, 7, 1, b"first");
        let first = bytes.len();
        put(&mut bytes, 8, 1, b"second");
        let record = Record { index: 7, term: 1, content: b"first" };
        assert_eq!(next(&bytes, 0), Next::Record(record, first));
        assert_eq!(next(&bytes, bytes.len()), Next::End);
        for end in first + 1..bytes.len() {
            assert_eq!(next(&bytes[..end], first), Next::Broken, "{end}");
            let mut zeroed = bytes.clone();
            zeroed[end..].fill(0);
            assert_eq!(next(&zeroed, first), Next::Broken, "{end}");
        }
        bytes.resize(bytes.len() + 100, 0);
        assert_eq!(next(&bytes, bytes.len() - 100), Next::End);
    }
}
