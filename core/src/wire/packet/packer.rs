//! A datagram out: messages, compound, compression, checksum, encryption, label.

use smallvec::SmallVec;

use super::{CRC_HEADER_BYTES, PART_LEN_BYTES, PARTS_MAX, PacketRules};
use crate::base::rng::Rng;
use crate::config::LABEL_BYTES_MAX;
use crate::config::room::{COMPOUND_HEADER_BYTES, LABEL_HEADER_BYTES};
use crate::msg::swim::MessageType;
use crate::wire::lzw::{Cache, Compressor, may_fit};
use crate::wire::seal::{NONCE_BYTES, sealed_len};
use crate::wire::swim::encode_compress_head;

/// Shortest head of a compressed message: of one with up to 31 bytes.
const COMPRESS_HEAD_BYTES_MIN: usize = 13;
/// Largest packet of which is asked beforehand whether compressing can make it shorter: larger ones are gossip, and it does.
const ESTIMATED_BYTES_MAX: usize = 256;
/// Room kept in front of outgoing messages, so that every header can be put there without moving them.
const HEADROOM: usize = LABEL_HEADER_BYTES
    + LABEL_BYTES_MAX
    + CRC_HEADER_BYTES
    + COMPOUND_HEADER_BYTES
    + PARTS_MAX * PART_LEN_BYTES;

/// Builds one datagram from whole messages. Keep it and clear it for the next one: its buffers are reused.
#[derive(Debug, Default)]
pub struct Packer {
    /// `HEADROOM` bytes, then the messages back to back.
    messages: Vec<u8>,
    /// Where each message ends in `messages`.
    ends: SmallVec<[usize; 8]>,
    /// `HEADROOM` bytes, then the compressed message.
    compressed: Vec<u8>,
    /// What LZW makes of the messages.
    squeezed: Vec<u8>,
    sealed: Vec<u8>,
    compressor: Option<Compressor>,
}

impl Packer {
    /// Forgets all messages.
    pub fn clear(&mut self) {
        self.messages.truncate(HEADROOM);
        self.ends.clear();
    }

    /// Whether there are no messages.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Number of messages.
    #[must_use]
    pub fn count(&self) -> usize {
        self.ends.len()
    }

    /// Bytes of all messages together, without a compound header.
    #[must_use]
    pub fn bytes_len(&self) -> usize {
        self.messages.len().saturating_sub(HEADROOM)
    }

    /// Appends one whole message, type byte included. `encode` may only append to its vector, and must append 1 to
    /// 65,535 bytes. Panics at more than [`PARTS_MAX`] messages.
    pub fn push(&mut self, encode: impl FnOnce(&mut Vec<u8>)) {
        assert!(self.count() < PARTS_MAX, "at most {PARTS_MAX} messages fit into a packet");
        if self.messages.is_empty() {
            self.messages.resize(HEADROOM, 0);
        }
        let start = self.messages.len();
        encode(&mut self.messages);
        let end = self.messages.len();
        assert!(end > start, "a message is not empty");
        assert!(end - start <= usize::from(u16::MAX), "a message fits into a datagram");
        self.ends.push(end);
    }

    /// The finished datagram: one message as it is, several as a compound; compressed if that is shorter, with a
    /// checksum if `crc`, encrypted, labelled. Can be called again, for the next target: only the nonce will differ.
    /// Draws from `rng` only when encrypting. Panics without messages.
    pub fn seal(&mut self, rules: &PacketRules<'_>, crc: bool, rng: &mut Rng) -> &[u8] {
        self.seal_cached(rules, crc, &mut Cache::default(), rng)
    }

    /// As [`Packer::seal`]; messages that are in `cache` are not compressed again.
    pub(crate) fn seal_cached(
        &mut self,
        rules: &PacketRules<'_>,
        crc: bool,
        cache: &mut Cache,
        rng: &mut Rng,
    ) -> &[u8] {
        let label = rules.label_header();
        if rules.seals() {
            let mut sealed = core::mem::take(&mut self.sealed);
            sealed.clear();
            sealed.extend_from_slice(&label);
            let (buffer, start) = self.wrap(rules.compression, crc, cache);
            let (aad, message) =
                ([rules.label.as_bytes(), &[]], buffer.get(start..).unwrap_or_default());
            rules.sealer.seal(rules.seal_version, rng, aad, message, &mut sealed);
            self.sealed = sealed;
            return &self.sealed;
        }
        let (buffer, start) = self.wrap(rules.compression, crc, cache);
        let start = prepend(buffer, start, &label);
        buffer.get(start..).unwrap_or_default()
    }

    /// As [`Packer::seal`], with a nonce that was drawn earlier.
    pub(crate) fn seal_with_nonce(
        &mut self,
        rules: &PacketRules<'_>,
        crc: bool,
        nonce: [u8; NONCE_BYTES],
    ) -> Vec<u8> {
        let mut out = rules.label_header().to_vec();
        let (buffer, start) = self.wrap(rules.compression, crc, &mut Cache::default());
        let message = buffer.get(start..).unwrap_or_default();
        if rules.seals() {
            let aad = [rules.label.as_bytes(), &[]];
            rules.sealer.seal_with_nonce(rules.seal_version, nonce, aad, message, &mut out);
        } else {
            out.extend_from_slice(message);
        }
        out
    }

    /// Compound, compression and checksum. Returns a buffer, and where the result starts in it.
    fn wrap(&mut self, compression: bool, crc: bool, cache: &mut Cache) -> (&mut [u8], usize) {
        assert!(!self.is_empty(), "a packet needs a message");
        let mut start = if self.count() > 1 { self.prepend_compound_header() } else { HEADROOM };
        let mut buffer = &mut self.messages;
        if compression {
            let message = buffer.get(start..).unwrap_or_default();
            let (compressor, squeezed) = (&mut self.compressor, &mut self.squeezed);
            self.compressed.resize(HEADROOM, 0);
            self.compressed.truncate(HEADROOM);
            if let Some(limit) = worthwhile(message) {
                cache.compress(message, &mut self.compressed, |out| {
                    let compressor = compressor.get_or_insert_default();
                    compress_within(compressor, message, limit, squeezed, out);
                });
            }
            // Streams compress whatever they carry, so what is kept may be longer.
            if (1..message.len()).contains(&(self.compressed.len() - HEADROOM)) {
                buffer = &mut self.compressed;
                start = HEADROOM;
            }
        }
        if crc {
            let crc = crc32fast::hash(buffer.get(start..).unwrap_or_default());
            let [a, b, c, d] = crc.to_be_bytes();
            start = prepend(buffer, start, &[MessageType::HasCrc as u8, a, b, c, d]);
        }
        (buffer, start)
    }

    /// The length of the datagram without compression, with so many more `parts`. Their `bytes` include their lengths.
    pub(crate) fn plain_len(
        &self,
        parts: usize,
        bytes: usize,
        crc: bool,
        rules: &PacketRules<'_>,
    ) -> usize {
        let mut len = self.count() * PART_LEN_BYTES + self.bytes_len() + bytes;
        len = if self.count() + parts > 1 {
            len + COMPOUND_HEADER_BYTES
        } else {
            len - PART_LEN_BYTES
        };
        len += usize::from(crc) * CRC_HEADER_BYTES;
        rules.label_header().len()
            + if rules.seals() { sealed_len(rules.seal_version, len) } else { len }
    }

    pub(crate) fn messages(&self) -> impl Iterator<Item = &[u8]> {
        self.ends
            .iter()
            .scan(HEADROOM, |start, &end| self.messages.get(core::mem::replace(start, end)..end))
    }

    /// Moves the last `count` messages behind the first `at` ones.
    pub(crate) fn move_last(&mut self, count: usize, at: usize) {
        let end_of =
            |count: usize| self.ends.iter().take(count).next_back().map_or(HEADROOM, |it| *it);
        let (start, middle, end) = (end_of(at), end_of(self.count() - count), self.messages.len());
        if count == 0 || start == middle {
            return;
        }
        self.messages.split_at_mut(start).1.rotate_right(end - middle);
        let ends = self.ends.split_at_mut(at).1;
        ends.rotate_right(count);
        for it in ends {
            *it = if *it > middle { *it - (middle - start) } else { *it + (end - middle) };
        }
    }

    /// Returns where the header starts.
    fn prepend_compound_header(&mut self) -> usize {
        let count = u8::try_from(self.count()).expect("a packet has at most 127 messages");
        let lengths = HEADROOM - self.count() * PART_LEN_BYTES;
        let mut start = HEADROOM;
        for (at, &end) in (lengths + PART_LEN_BYTES..).step_by(PART_LEN_BYTES).zip(&self.ends) {
            let len = u16::try_from(end - start).expect("checked when it was pushed");
            prepend(&mut self.messages, at, &len.to_be_bytes());
            start = end;
        }
        prepend(&mut self.messages, lengths, &[MessageType::Compound as u8, count])
    }
}

/// Copies `header` into `buffer` so that it ends at `end`; returns where it starts.
fn prepend(buffer: &mut [u8], end: usize, header: &[u8]) -> usize {
    let start = end.checked_sub(header.len()).expect("the headroom fits every header");
    buffer.get_mut(start..end).expect("the headroom exists").copy_from_slice(header);
    start
}

/// Most bytes that LZW may make of `message` to be worth its head; `None`: it will not.
fn worthwhile(message: &[u8]) -> Option<usize> {
    let limit = message.len().checked_sub(COMPRESS_HEAD_BYTES_MIN + 1)?;
    let shrinks = message.len() > ESTIMATED_BYTES_MAX || may_fit(message, limit);
    shrinks.then_some(limit)
}

/// Appends `message` as a compressed message to `out`, if LZW makes at most `limit` bytes of it.
fn compress_within(
    compressor: &mut Compressor,
    message: &[u8],
    limit: usize,
    squeezed: &mut Vec<u8>,
    out: &mut Vec<u8>,
) {
    squeezed.clear();
    if compressor.compress_within(message, limit, squeezed) {
        encode_compress_head(squeezed.len(), out);
        out.extend_from_slice(squeezed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_head_is_that_of_no_bytes() {
        let mut head = Vec::new();
        encode_compress_head(0, &mut head);
        assert_eq!(head.len(), COMPRESS_HEAD_BYTES_MIN);
    }
}
