//! Hints that load memory into the processor's cache before it is used. They change no result.
//!
//! A node with thousands of groups finds each replica outside of that cache. It knows which groups come next, so it loads their state
//! while it works on the present one.

/// The length of a cache line on most processors.
const LINE_BYTES: usize = 64;

/// Loads so many bytes from an address on. The address is never read, so it need not be valid.
#[inline(always)]
pub fn prefetch_bytes<T: ?Sized>(start: *const T, bytes: usize) {
    let load = |offset| branches::prefetch_read_data::<u8, 0>(start.cast::<u8>().wrapping_add(offset));
    (0..bytes.div_ceil(LINE_BYTES)).for_each(|line| load(line * LINE_BYTES));
    load(bytes.saturating_sub(1)); // The range may begin in the middle of a line.
}

/// Loads a value, but nothing that it points to.
#[inline(always)]
pub fn prefetch<T: ?Sized>(value: &T) {
    prefetch_bytes(value, size_of_val(value));
}
