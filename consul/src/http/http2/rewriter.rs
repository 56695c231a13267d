//! Percent-encodes the same bytes of a request target as the listener does for HTTP/1.
//!
//! curl chooses HTTP/2 by itself, and sends `?filter=Service=="web"` as it stands, at which `h2` would reset the stream. Headers are
//! compressed against a table of earlier ones (HPACK, RFC 7541), so one cannot be changed alone. The rewriter keeps that table in
//! place of `h2`, and passes every header on uncompressed. All other frames pass unchanged, and `h2` validates everything.
//!
//! The fuzz target `hpack` includes this file, so it must import nothing from this crate.

use std::collections::VecDeque;
use std::io::Write as _;

use bytes::{Buf as _, BytesMut};
use httlib_huffman::DecoderSpeed;
use uwasa_consul_core::http::target::is_escaped;

/// The most bytes of a request's target and headers.
pub(super) const HEAD_BYTES_MAX: u32 = 96 << 10;
pub(super) const PREFACE_BYTES: usize = 24;
const HEAD_BYTES: usize = 9;
/// The defaults of the protocol, which this server does not change.
pub(super) const FRAME_BYTES_MAX: usize = 16 << 10;
const TABLE_BYTES_MAX: usize = 4 << 10;
/// The most bytes of one request's header frames, compressed or not. Below that, `h2` answers 431 to a head that is too large.
pub(super) const BLOCK_BYTES_MAX: usize = HEAD_BYTES_MAX as usize + FRAME_BYTES_MAX;

pub(super) const HEADERS: u8 = 1;
pub(super) const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 0x1;
pub(super) const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// The names in HPACK's static table, from index 1.
#[rustfmt::skip]
pub(super) const STATIC_NAMES: [&str; 61] = [
    ":authority", ":method", ":method", ":path", ":path", ":scheme", ":scheme", ":status", ":status", ":status", ":status", ":status",
    ":status", ":status", "accept-charset", "accept-encoding", "accept-language", "accept-ranges", "accept",
    "access-control-allow-origin", "age", "allow", "authorization", "cache-control", "content-disposition", "content-encoding",
    "content-language", "content-length", "content-location", "content-range", "content-type", "cookie", "date", "etag", "expect",
    "expires", "from", "host", "if-match", "if-modified-since", "if-none-match", "if-range", "if-unmodified-since", "last-modified",
    "link", "location", "max-forwards", "proxy-authenticate", "proxy-authorization", "range", "referer", "refresh", "retry-after",
    "server", "set-cookie", "strict-transport-security", "transfer-encoding", "user-agent", "vary", "via", "www-authenticate",
];

/// Reads an integer that begins in the low `bits` of the next byte.
fn read_integer(input: &mut &[u8], bits: u8) -> Option<usize> {
    let most = (1 << bits) - 1;
    let mut value = usize::from(input.try_get_u8().ok()?) & most;
    if value < most {
        return Some(value);
    }
    for shift in [0, 7, 14, 21] {
        let byte = input.try_get_u8().ok()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

fn read_string(input: &mut &[u8]) -> Option<Vec<u8>> {
    let is_huffman = *input.first()? >= 0x80;
    let length = read_integer(input, 7)?;
    let bytes = input.split_off(..length)?;
    if !is_huffman {
        return Some(bytes.to_vec());
    }
    let mut text = Vec::with_capacity(2 * length);
    httlib_huffman::decode(bytes, &mut text, DecoderSpeed::FiveBits).ok().map(|_| text)
}

fn write_string(out: &mut Vec<u8>, text: &[u8]) {
    out.push(text.len().min(0x7f).to_le_bytes()[0]);
    let mut rest = text.len().checked_sub(0x7f);
    while let Some(value) = rest {
        rest = Some(value >> 7).filter(|more| *more > 0);
        out.push(value.to_le_bytes()[0] & 0x7f | if rest.is_some() { 0x80 } else { 0 });
    }
    out.extend_from_slice(text);
}

struct Field {
    name: Vec<u8>,
    value: Vec<u8>,
}

impl Field {
    /// What it counts in the table.
    const fn size(&self) -> usize {
        32 + self.name.len() + self.value.len()
    }

    /// Appends it as a literal that enters no table.
    fn write(&self, out: &mut Vec<u8>) {
        out.push(0);
        write_string(out, &self.name);
        if self.name != b":path" || !self.value.iter().copied().any(is_escaped) {
            return write_string(out, &self.value);
        }
        let mut escaped = Vec::new();
        for &byte in &self.value {
            // Writing to memory cannot fail.
            let _ = if is_escaped(byte) {
                write!(escaped, "%{byte:02X}")
            } else {
                escaped.write_all(&[byte])
            };
        }
        write_string(out, &escaped);
    }
}

/// HPACK's dynamic table, the newest field first.
struct Table {
    fields: VecDeque<Field>,
    size: usize,
    capacity: usize,
}

impl Table {
    fn get(&self, index: usize) -> Option<&Field> {
        self.fields.get(index.checked_sub(STATIC_NAMES.len() + 1)?)
    }

    fn evict(&mut self) {
        while self.size > self.capacity
            && let Some(oldest) = self.fields.pop_back()
        {
            self.size -= oldest.size();
        }
    }

    /// Reads a literal, whose name is an index in the low `bits` of its first byte, or follows that.
    fn read_literal(&self, block: &mut &[u8], bits: u8) -> Option<Field> {
        let name = match read_integer(block, bits)? {
            0 => read_string(block)?,
            index if index <= STATIC_NAMES.len() => STATIC_NAMES[index - 1].into(),
            index => self.get(index)?.name.clone(),
        };
        Some(Field { name, value: read_string(block)? })
    }

    /// A header block that needs no dynamic table. `None`: it is invalid or too large.
    fn expand(&mut self, mut block: &[u8]) -> Option<Vec<u8>> {
        let mut out = Vec::with_capacity(256);
        while let Some(&first) = block.first() {
            match first {
                0x80.. => match read_integer(&mut block, 7)? {
                    index if index <= STATIC_NAMES.len() => out.push(first),
                    index => self.get(index)?.write(&mut out),
                },
                0x40.. => {
                    let field = self.read_literal(&mut block, 6)?;
                    field.write(&mut out);
                    self.size += field.size();
                    self.fields.push_front(field);
                }
                0x20.. => {
                    self.capacity =
                        read_integer(&mut block, 5).filter(|it| *it <= TABLE_BYTES_MAX)?;
                }
                _ => self.read_literal(&mut block, 4)?.write(&mut out),
            }
            self.evict();
            (out.len() <= BLOCK_BYTES_MAX).then_some(())?;
        }
        Some(out)
    }
}

/// The header frames of a request that have arrived so far.
struct Block {
    /// The head of the first frame.
    head: [u8; HEAD_BYTES],
    fragments: Vec<u8>,
    /// It counts the heads of the frames too, so that empty frames cannot go on for ever.
    received: usize,
}

pub(super) struct Rewriter {
    table: Table,
    /// The bytes of the preface or of the current frame that have yet to pass unchanged.
    passing: usize,
    block: Option<Block>,
}

/// The part of a `HEADERS` frame that belongs to the header block.
fn fragment(flags: u8, mut payload: &[u8]) -> Option<&[u8]> {
    let padding = if flags & PADDED == 0 { 0 } else { payload.try_get_u8().ok()? };
    let start = if flags & PRIORITY == 0 { 0 } else { 5 };
    payload.get(start..payload.len().checked_sub(padding.into())?)
}

impl Rewriter {
    pub(super) const fn new() -> Self {
        let table = Table { fields: VecDeque::new(), size: 0, capacity: TABLE_BYTES_MAX };
        Self { table, passing: PREFACE_BYTES, block: None }
    }

    /// Takes at most one frame, and returns whether it could take anything. `None`: the connection must end.
    pub(super) fn step(&mut self, input: &mut BytesMut, output: &mut BytesMut) -> Option<bool> {
        if self.passing > 0 {
            let length = self.passing.min(input.len());
            output.extend_from_slice(&input[..length]);
            input.advance(length);
            self.passing -= length;
            return Some(length > 0);
        }
        let Some(&head) = input.first_chunk::<HEAD_BYTES>() else { return Some(false) };
        let length = usize::from(head[0]) << 16 | usize::from(head[1]) << 8 | usize::from(head[2]);
        let (kind, flags, end) = (head[3], head[4], HEAD_BYTES + length);
        if kind != HEADERS && self.block.is_none() {
            self.passing = end;
            return Some(true);
        }
        (length <= FRAME_BYTES_MAX).then_some(())?;
        let Some(payload) = input.get(HEAD_BYTES..end) else { return Some(false) };
        let mut block = match self.block.take() {
            None => Block { head, fragments: fragment(flags, payload)?.to_vec(), received: 0 },
            Some(mut block) => {
                (kind == CONTINUATION && head[5..] == block.head[5..]).then_some(())?;
                block.fragments.extend_from_slice(payload);
                block
            }
        };
        input.advance(end);
        block.received += end;
        (block.received <= BLOCK_BYTES_MAX).then_some(())?;
        if flags & END_HEADERS == 0 {
            self.block = Some(block);
        } else {
            write_frames(block.head, &self.table.expand(&block.fragments)?, output);
        }
        Some(true)
    }
}

fn write_frames(mut head: [u8; HEAD_BYTES], mut block: &[u8], output: &mut BytesMut) {
    head[4] &= END_STREAM;
    loop {
        let (part, rest) = block.split_at(block.len().min(FRAME_BYTES_MAX));
        let [low, high, ..] = part.len().to_le_bytes();
        head[..3].copy_from_slice(&[0, high, low]);
        head[4] |= if rest.is_empty() { END_HEADERS } else { 0 };
        output.extend_from_slice(&head);
        output.extend_from_slice(part);
        if rest.is_empty() {
            return;
        }
        (block, head[3], head[4]) = (rest, CONTINUATION, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::super::fuzz::frame;
    use super::*;

    fn rewrite(frames: &[u8]) -> Option<BytesMut> {
        let (mut rewriter, mut output) =
            (Rewriter { passing: 0, ..Rewriter::new() }, BytesMut::new());
        let mut input = BytesMut::from(frames);
        while rewriter.step(&mut input, &mut output)? {}
        Some(output)
    }

    #[test]
    fn a_quote_in_a_target_is_encoded_also_when_it_comes_from_the_table() {
        let expected = frame(HEADERS, END_HEADERS, b"\x82\x00\x05:path\x05/?%22");
        let frames = [
            frame(HEADERS, PADDED, b"\x03\x82\x44..."),
            frame(CONTINUATION, END_HEADERS, b"\x03/?\""),
            frame(HEADERS, END_HEADERS | PRIORITY, b"12345\x82\xbe"),
        ];
        assert_eq!(
            rewrite(&frames.concat()).as_deref(),
            Some(&[&*expected, &expected].concat()[..])
        );
    }

    #[test]
    fn endless_and_exploding_header_frames_end_the_connection() {
        let endless = [frame(HEADERS, 0, b""), frame(CONTINUATION, 0, b"").repeat(20_000)];
        assert!(rewrite(&endless.concat()).is_none());
        let mut bomb = b"\x40\x01a".to_vec();
        write_string(&mut bomb, &[b'a'; 4_000]);
        bomb.extend([0xbe; 100]);
        assert!(rewrite(&frame(HEADERS, END_HEADERS, &bomb)).is_none());
    }
}
