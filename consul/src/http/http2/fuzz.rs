//! The body of the fuzz target `hpack`. That includes this file and the rewriter, and so need not build the whole agent.

use bytes::BytesMut;

use super::rewriter::{
    BLOCK_BYTES_MAX, CONTINUATION, END_HEADERS, FRAME_BYTES_MAX, HEADERS, PREFACE_BYTES, Rewriter,
};

/// A frame of stream 1.
pub(super) fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    let [low, high, ..] = payload.len().to_le_bytes();
    [&[0, high, low, kind, flags, 0, 0, 0, 1], payload].concat()
}

/// What the rewriter passes on if the frames arrive in pieces of this size, and whether the connection survives them.
fn rewrite(frames: &[u8], piece: usize) -> (BytesMut, bool) {
    let (mut rewriter, mut output) = (Rewriter::new(), BytesMut::new());
    let mut input = BytesMut::zeroed(PREFACE_BYTES);
    for piece in frames.chunks(piece).chain([&[][..]]) {
        input.extend_from_slice(piece);
        loop {
            let (before, available) = (output.len(), input.len());
            match rewriter.step(&mut input, &mut output) {
                None => return (output.split_off(PREFACE_BYTES), false),
                Some(false) => break,
                Some(true) => {}
            }
            let most = available.max(BLOCK_BYTES_MAX + FRAME_BYTES_MAX);
            assert!(output.len() - before <= most, "one step has expanded beyond the limit");
        }
        assert!(input.len() < 2 * FRAME_BYTES_MAX, "more than a frame is buffered");
    }
    (output.split_off(PREFACE_BYTES), true)
}

/// Returns whether the connection survives these frames.
fn check(frames: &[u8], piece: usize) -> bool {
    let whole = rewrite(frames, usize::MAX);
    assert!(rewrite(frames, piece) == whole, "the result depends on how the input is split");
    let (output, survives) = whole;
    // The heads of the new frames can take the longest blocks past the limit.
    if output.len() <= BLOCK_BYTES_MAX {
        let again = rewrite(&output, usize::MAX);
        assert!(
            again == (output, true),
            "the output has a table entry, or a byte that needs escaping"
        );
    }
    survives
}

/// Reads the bytes as frames, and then as header blocks that 0xFE separates, because random bytes are rarely a frame. The first
/// byte chooses where the input and the blocks are split. Returns whether the blocks are valid.
pub(super) fn run(bytes: &[u8]) -> bool {
    let Some((&first, bytes)) = bytes.split_first() else { return false };
    let piece = usize::from(first) + 1;
    check(bytes, piece);
    let blocks = bytes.split(|byte| *byte == 0xfe).flat_map(|block| {
        let (start, end) = block.split_at(block.len().min(piece));
        [frame(HEADERS, 0, start), frame(CONTINUATION, END_HEADERS, end)].concat()
    });
    check(&blocks.collect::<Vec<_>>(), piece)
}

#[cfg(test)]
mod tests {
    use uwasa_core::rng::Rng;

    /// Valid fields, some in Huffman's code. They fill the table, refer to it, shrink it, and end a block.
    const FIELDS: [&[u8]; 9] = [
        b"\x82",
        b"\x44\x05/?\"\xc3#",
        b"\x40\x03x-a\x01b",
        b"\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff",
        b"\x14\x02/<",
        b"\xbe",
        b"\x7e\x01`",
        b"\x3f\x41",
        b"\xfe",
    ];

    #[test]
    fn seeded_header_blocks_and_their_mutations_pass_the_fuzz_target() {
        let mut rng = Rng::from_seed([7; 32]);
        let mut below = |limit: usize| rng.index(limit);
        let mut valid = 0;
        for _ in 0..2_000 {
            let mut input = vec![below(20).to_le_bytes()[0]];
            (0..below(12)).for_each(|_| input.extend(FIELDS[below(FIELDS.len())]));
            for _ in 0..below(3) {
                let at = below(input.len());
                input[at] = below(256).to_le_bytes()[0];
            }
            valid += usize::from(super::run(&input));
        }
        assert!((400..1_800).contains(&valid), "{valid} inputs were valid: both kinds must occur");
    }
}
