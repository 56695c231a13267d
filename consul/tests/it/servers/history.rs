//! A linearizability check for the history of one key.
//!
//! The Raft index orders the writes. A request that starts after another has ended must not read or write an earlier index.

use std::collections::BTreeMap;

use uwasa_core::time::Instant;

/// A completed request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Seen {
    pub(crate) began: Instant,
    pub(crate) ended: Instant,
    /// The Raft index of the write that was made or read; 0 if the key did not exist yet.
    pub(crate) index: u64,
    /// The value at that index.
    pub(crate) value: u64,
    pub(crate) is_write: bool,
}

/// Returns two requests that violate linearizability, if there are any.
pub(crate) fn contradiction(seen: &[Seen]) -> Option<(Seen, Seen)> {
    let mut values = BTreeMap::new();
    for one in seen {
        if let Some(other) = values.insert(one.index, *one)
            && other.value != one.value
        {
            return Some((other, *one));
        }
    }
    let (mut by_end, mut by_begin) = (seen.to_vec(), seen.to_vec());
    by_end.sort_by_key(|one| one.ended);
    by_begin.sort_by_key(|one| one.began);
    let mut ended = by_end.into_iter().peekable();
    let mut latest: Option<Seen> = None;
    for one in by_begin {
        while let Some(before) = ended.next_if(|before| before.ended < one.began) {
            if latest.is_none_or(|latest| latest.index < before.index) {
                latest = Some(before);
            }
        }
        if let Some(before) = latest
            && (one.index < before.index || (one.is_write && one.index == before.index))
        {
            return Some((before, one));
        }
    }
    None
}
