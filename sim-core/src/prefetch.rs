//! A hint to the CPU that a value will be read soon. It never affects results.

const CACHE_LINE: usize = 64;

/// Starts loading all of `value` into the CPU cache, without waiting for it. It does nothing on a CPU without such an
/// instruction.
#[inline(always)]
pub fn prefetch<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<u8>();
    let size = size_of_val(value);
    for line in 0..size.div_ceil(CACHE_LINE) {
        branches::prefetch_read_data::<u8, 0>(start.wrapping_add(line * CACHE_LINE));
    }
    if align_of_val(value) < CACHE_LINE.min(size) {
        branches::prefetch_read_data::<u8, 0>(start.wrapping_add(size - 1));
    }
}
