//! A calendar of the events that are not due yet (Brown, "Calendar queues", 1988).
//!
//! Time is divided into buckets of equal width, which wrap around like the days of a year. A bucket is an unordered,
//! doubly linked list of slots, so adding and removing an event take constant time. An event that is due more than one
//! full cycle ahead stays in its bucket, and is skipped once per cycle until it is due.

use super::due_soon::Near;
use super::{Slot, key};
use crate::prefetch;

/// The slot index that marks the end of a linked list. Slot 0 never holds an event, so its links can be written without
/// first checking for the end of the list.
pub(super) const NONE: u32 = 0;

/// A calendar with at least this many buckets uses prefetching, because its events and their data no longer fit in the
/// CPU caches.
const LARGE: usize = if cfg!(test) { 64 } else { 1 << 16 };
/// The number of buckets that each call of `advance` empties. A large calendar empties `WINDOW_LARGE` buckets instead,
/// so that the CPU can wait for several cache misses at once.
const WINDOW: u64 = 8;
const WINDOW_LARGE: u64 = 32;
/// The maximum base-2 logarithm of a bucket's width in nanoseconds. With wider buckets, the time covered by one call of
/// `advance` would overflow.
pub(super) const SHIFT_MAX: u32 = 57;

#[derive(Clone, Debug)]
pub(super) struct Calendar {
    /// The first slot of each bucket. The length is a power of two.
    buckets: Vec<u32>,
    /// The base-2 logarithm of a bucket's width in nanoseconds.
    pub(super) shift: u32,
    /// The calendar holds only events that are due at or after this time.
    pub(super) horizon: u64,
}

impl Calendar {
    pub(super) fn new(buckets: usize, shift: u32) -> Calendar {
        Calendar { buckets: vec![NONE; buckets], shift, horizon: 0 }
    }

    /// Empties the calendar and sets its bucket count and width, ready for events that are due at or after `from`.
    pub(super) fn reset(&mut self, buckets: usize, shift: u32, from: u64) {
        self.buckets.clear();
        self.buckets.resize(buckets, NONE);
        (self.shift, self.horizon) = (shift, from >> shift << shift);
    }

    pub(super) fn buckets(&self) -> usize {
        self.buckets.len()
    }

    pub(super) fn is_large(&self) -> bool {
        self.buckets.len() >= LARGE
    }

    /// The time by which [`Calendar::advance`] moves the horizon.
    pub(super) fn window(&self) -> u64 {
        (if self.is_large() { WINDOW_LARGE } else { WINDOW }) << self.shift
    }

    #[inline(always)]
    fn bucket(&mut self, time: u64) -> &mut u32 {
        let mask = self.buckets.len() - 1;
        &mut self.buckets[(time >> self.shift) as usize & mask]
    }

    /// Adds the event in slot `index`.
    #[inline(always)]
    pub(super) fn link<E>(&mut self, slots: &mut [Slot<E>], index: u32, time: u64) {
        push_front(self.bucket(time), slots, index);
    }

    /// Removes an event, given the fields of its slot.
    #[inline(always)]
    pub(super) fn unlink<E>(&mut self, slots: &mut [Slot<E>], time: u64, previous: u32, next: u32) {
        slots[next as usize].previous = previous;
        if previous == NONE {
            *self.bucket(time) = next;
        } else {
            slots[previous as usize].next = next;
        }
    }

    /// Advances `horizon` by one window of buckets. Events that are due before the new horizon move to `near`, which
    /// must be empty. Returns the scanning cost: the number of buckets visited plus the number of later events skipped.
    #[inline]
    pub(super) fn advance<E>(&mut self, slots: &mut [Slot<E>], near: &mut Near) -> usize {
        let first = (self.horizon >> self.shift) as usize;
        let mask = self.buckets.len() - 1;
        let count = (self.window() >> self.shift) as usize;
        let horizon = self.horizon.saturating_add(self.window());
        self.horizon = horizon;
        if self.is_large() {
            self.preload(slots, first);
        }
        let mut scanned = count;
        // Visit the buckets in reverse, because `near` keeps its keys in descending order.
        for offset in (0..count).rev() {
            let bucket = &mut self.buckets[first.wrapping_add(offset) & mask];
            let mut index = std::mem::replace(bucket, NONE);
            while index != NONE {
                let Slot { time, stamp, next, .. } = slots[index as usize];
                if time < horizon {
                    near.collect(key(time, stamp));
                } else {
                    push_front(bucket, slots, index);
                    scanned += 1;
                }
                index = next;
            }
        }
        near.finish_collecting();
        scanned
    }

    /// Prefetches the second and third events of each bucket that `advance` is about to empty, and the first event of
    /// each bucket that its next call will empty.
    #[inline(never)]
    fn preload<E>(&self, slots: &[Slot<E>], first: usize) {
        const COUNT: usize = WINDOW_LARGE as usize;
        let head = |offset: usize| self.buckets[first.wrapping_add(offset) & (self.buckets.len() - 1)];
        let mut indices: [u32; COUNT] = std::array::from_fn(head);
        for _ in 0..2 {
            for index in &mut indices {
                *index = slots[*index as usize].next;
                prefetch(&slots[*index as usize]);
            }
        }
        (COUNT..2 * COUNT).for_each(|offset| prefetch(&slots[head(offset) as usize]));
    }
}

#[inline(always)]
fn push_front<E>(bucket: &mut u32, slots: &mut [Slot<E>], index: u32) {
    let next = std::mem::replace(bucket, index);
    let slot = &mut slots[index as usize];
    (slot.previous, slot.next) = (NONE, next);
    slots[next as usize].previous = index;
}
