//! Chooses the datagrams and states of a large simulation that get their wire bytes, and estimates the length of the others.
//! See docs/sim/large-worlds.md.

use core::net::SocketAddr;

/// The most messages of a class between two samples. With the sample that is a prime number, which no fanout divides.
const GAP_MAX: u64 = 250;
/// The gap grows by one after so many messages at the earliest, so that a rare class still has many samples.
const STEP_MIN: u64 = 32;
/// A step of variance / (2 x 0.002²) messages gives the sum of a class a standard error of 0.2 %. This is that divisor, in millionths.
const VARIANCE_PER_STEP: u64 = 8;
/// The samples over which the variance is averaged.
const WINDOW: u64 = 32;
const FRACTION_BITS: u32 = 16;

/// Messages that compress alike.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Class {
    count: u64,
    /// How far the ratios of consecutive samples differ: [`WINDOW`] squares of thousandths.
    variance: u64,
    /// Messages until the next sample.
    gap: u64,
    /// The last sample's length on the wire per uncompressed byte, and what rounding has left over.
    ratio: u64,
    carry: u64,
}

impl Class {
    /// The length on the wire of a message that has `plain` bytes without compression. `None`: it is the next sample.
    pub(crate) fn estimate(&mut self, plain: usize) -> Option<usize> {
        self.count += 1;
        self.gap = self.gap.checked_sub(1)?;
        let scaled = plain as u64 * self.ratio + self.carry;
        self.carry = scaled % (1 << FRACTION_BITS);
        usize::try_from(scaled >> FRACTION_BITS).ok()
    }

    pub(crate) fn learn(&mut self, plain: usize, wire: usize) {
        let ratio = ((wire as u64) << FRACTION_BITS) / plain as u64;
        if self.ratio > 0 {
            let error = ratio.abs_diff(self.ratio) * 1_000 / ratio.max(self.ratio);
            self.variance = self.variance - self.variance / WINDOW + error * error;
        }
        self.ratio = ratio;
        self.gap =
            (self.count / (self.variance / WINDOW / VARIANCE_PER_STEP).max(STEP_MIN)).min(GAP_MAX);
    }
}

/// Four classes for each doubling of the length.
fn size_class(plain: usize) -> usize {
    let shift = plain.ilog2().saturating_sub(2) as usize;
    4 * shift + (plain >> shift)
}

#[derive(Debug)]
pub(crate) struct Sampler {
    /// The hosts that send and receive only wire bytes.
    exact: Vec<SocketAddr>,
    /// The stream of the current input leads to one of them.
    pub(crate) is_peer_exact: bool,
    /// By size, and then by the content of a datagram. States come last.
    classes: Vec<[Class; 9]>,
}

impl Sampler {
    pub(crate) fn new(exact: Vec<SocketAddr>) -> Self {
        Self {
            exact,
            is_peer_exact: false,
            classes: vec![Default::default(); size_class(usize::MAX) + 1],
        }
    }

    pub(crate) fn is_exact(&self, host: SocketAddr) -> bool {
        self.exact.contains(&host)
    }

    /// `content` is below 8.
    pub(crate) fn datagram(&mut self, plain: usize, content: usize) -> &mut Class {
        &mut self.classes[size_class(plain)][content]
    }

    pub(crate) fn state(&mut self, plain: usize) -> &mut Class {
        &mut self.classes[size_class(plain)][8]
    }
}
