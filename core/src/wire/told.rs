//! A cache of the encoded lists of a full state, for processes that run many nodes with equal states.

/// The lists of a full state.
#[derive(Debug, Default)]
pub(crate) struct Tables {
    /// Every member's entry.
    pub(crate) nodes: Told,
    /// Names and Lamport times of the members' states.
    pub(crate) statuses: Told,
}

/// One list.
#[derive(Debug, Default)]
pub(crate) struct Told {
    /// Absent before there are any bytes.
    hash: Option<u64>,
    bytes: Vec<u8>,
}

impl Told {
    /// The bytes with this hash, if they were the last.
    pub(crate) fn find(&self, hash: u64) -> Option<&[u8]> {
        (self.hash == Some(hash)).then_some(&self.bytes)
    }

    pub(crate) fn keep(&mut self, hash: u64, bytes: &[u8]) {
        self.hash = Some(hash);
        self.bytes.clear();
        self.bytes.extend_from_slice(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_list_is_found() {
        let mut told = Told::default();
        assert_eq!(told.find(0), None, "nothing was said");
        told.keep(7, b"one");
        told.keep(8, b"two");
        assert_eq!((told.find(7), told.find(8)), (None, Some(&b"two"[..])));
    }
}
