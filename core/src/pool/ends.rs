//! Compares short names without following a pointer.

/// The length of a name, and bytes from both of its ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(C, packed(4))]
pub(super) struct Ends {
    head: u64,
    tail: u64,
    len: u32,
}

impl Ends {
    #[inline]
    pub(super) fn of(name: &str) -> Self {
        let bytes = name.as_bytes();
        let (head, tail) = if let Some((head, tail)) = bytes.first_chunk().zip(bytes.last_chunk()) {
            (u64::from_le_bytes(*head), u64::from_le_bytes(*tail))
        } else if let Some((head, tail)) = bytes.first_chunk().zip(bytes.last_chunk()) {
            (u32::from_le_bytes(*head).into(), u32::from_le_bytes(*tail).into())
        } else {
            (bytes.iter().fold(0, |all, byte| all << 8 | u64::from(*byte)), 0)
        };
        Self { head, tail, len: bytes.len().try_into().unwrap_or(u32::MAX) }
    }

    /// Whether no other name has these ends.
    pub(super) const fn is_whole(self) -> bool {
        self.len <= 16
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_ends_cover_every_byte() {
        for len in 0..40 {
            let ends = Ends::of(&"\0".repeat(len));
            let changed = |at: usize| format!("{}x{}", "\0".repeat(at), "\0".repeat(len - at - 1));
            assert_eq!((0..len).all(|at| Ends::of(&changed(at)) != ends), ends.is_whole(), "{len}");
            assert_ne!(Ends::of(&"\0".repeat(len + 1)), ends);
        }
    }
}
