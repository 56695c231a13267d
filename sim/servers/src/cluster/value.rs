//! The values that `put` and `swap` write: a number that identifies the write, then padding up to `value_size`.

use bytes::Bytes;

/// No text ends in a run of this byte, so the values of other clients are not taken for these.
const PADDING: u8 = 0xff;

pub(super) fn encode(number: u64, padding: usize) -> Bytes {
    let mut value = vec![PADDING; 8 + padding];
    value[..8].copy_from_slice(&number.to_le_bytes());
    value.into()
}

/// `None`: it is no such value, or a damaged one.
pub(super) fn decode(value: &[u8]) -> Option<u64> {
    let (number, padding) = value.split_first_chunk()?;
    let is_intact = padding.chunks(1_024).all(|it| [PADDING; 1_024].starts_with(it));
    is_intact.then(|| u64::from_le_bytes(*number))
}
