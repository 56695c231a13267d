//! Hints to the CPU's cache. They change no result.

use std::ops::Range;

use prefetch_index::prefetch_index;

const CACHE_LINE: usize = 64;

/// Starts loading all of `value`.
#[inline]
pub fn prefetch<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).addr();
    prefetch_span(start..start + size_of_val(value));
}

/// Starts loading these addresses.
#[inline]
pub fn prefetch_span(span: Range<usize>) {
    // The hint takes any index, so an empty slice and a distance name any address without unsafe code here.
    let origin: &[u8] = &[];
    for line in (span.start / CACHE_LINE * CACHE_LINE..span.end).step_by(CACHE_LINE) {
        prefetch_index(origin, line.wrapping_sub(origin.as_ptr().addr()));
    }
}
