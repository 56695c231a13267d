//! A set of numbers within one page.

/// Numbers in a page.
const PAGE: u64 = u64::BITS as u64;

/// Some of 64 consecutive numbers. It iterates over them, lowest first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Group {
    pub(crate) page: u64,
    pub(crate) bits: u64,
}

impl Group {
    #[inline]
    pub(crate) const fn of(number: u64) -> Self {
        Self { page: number / PAGE, bits: 1 << (number % PAGE) }
    }

    #[inline]
    pub(crate) const fn len(self) -> usize {
        self.bits.count_ones() as usize
    }

    /// Those that are at most `max`.
    #[inline]
    pub(crate) const fn up_to(self, max: u64) -> Self {
        let mask = match max.checked_sub(self.page * PAGE) {
            Some(offset) => u64::MAX >> (PAGE - 1).saturating_sub(offset),
            None => 0,
        };
        Self { bits: self.bits & mask, ..self }
    }
}

impl Iterator for Group {
    type Item = u64;

    #[inline]
    fn next(&mut self) -> Option<u64> {
        let offset = self.bits.trailing_zeros();
        self.bits &= self.bits.checked_sub(1)?;
        Some(self.page * PAGE + u64::from(offset))
    }
}

impl DoubleEndedIterator for Group {
    #[inline]
    fn next_back(&mut self) -> Option<u64> {
        let offset = self.bits.checked_ilog2()?;
        self.bits ^= 1 << offset;
        Some(self.page * PAGE + u64::from(offset))
    }
}
