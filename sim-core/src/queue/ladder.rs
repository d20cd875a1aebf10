//! A ladder queue: a heap that moves later keys into buckets when very many keys are pending.
//!
//! A heap slows down once it outgrows the CPU caches. This one then keeps only the keys that are due soon, and stores
//! the rest unsorted in buckets (Tang, Goh and Thng, "Ladder queue: an O(1) priority queue structure for large-scale
//! discrete event simulation", 2005).
//!
//! A key's bucket is determined by the first digit in which it differs from the last key that the heap accepts, as in a
//! radix heap (Ahuja, Mehlhorn, Orlin and Tarjan, "Faster algorithms for the shortest path problem", 1990). Each key
//! therefore moves only a few times, however many are pending, and keys with the same time stay ordered.
//!
//! Bucket memory is not released until the ladder is dismantled.

use super::heap::{HOLE, Heap, is_hole};

/// Up to about this many keys a heap alone is as fast (PHOLD, measured). Tests must get there too.
const HEAP_MAX: usize = if cfg!(test) { 32 } else { 100_000 };
/// With this few keys left above the heap they all go back to it: far fewer than it takes to part
/// them, so that a world between the two does not move them to and fro.
const ABOVE_MIN: usize = HEAP_MAX / 8;
/// The heap gets about this many keys at a time. They fit the first cache.
const REFILL: usize = if cfg!(test) { 2 } else { 1_024 };

const DIGIT_BITS: u32 = 4;
const DIGITS: usize = (u128::BITS / DIGIT_BITS) as usize;
/// How many values a digit has.
const RADIX: usize = 1 << DIGIT_BITS;

#[derive(Clone, Debug)]
pub(super) struct Ladder {
    /// The keys up to `until`, and all keys while there are no buckets.
    heap: Heap,
    until: u128,
    /// The keys after `until`: [`RADIX`] buckets for each digit, the lowest digit first. So every key
    /// in a bucket sorts before those in the buckets behind it. Empty while the heap does alone.
    buckets: Vec<Vec<u128>>,
    /// How many keys are in buckets.
    above: usize,
}

impl Ladder {
    pub(super) fn new() -> Ladder {
        Ladder { heap: Heap::new(), until: HOLE, buckets: Vec::new(), above: 0 }
    }

    /// The least key, or [`HOLE`] if there is none.
    #[inline]
    pub(super) fn least(&mut self) -> u128 {
        let least = self.heap.least();
        if is_hole(least) && !self.buckets.is_empty() {
            self.refill();
            return self.heap.least();
        }
        least
    }

    /// Removes what [`Ladder::least`] has just returned.
    #[inline]
    pub(super) fn remove_least(&mut self) {
        self.heap.remove_least();
    }

    #[inline]
    pub(super) fn push(&mut self, key: u128) {
        if !self.buckets.is_empty() {
            self.push_parted(key);
        } else if self.heap.push(key) && self.heap.len > HEAP_MAX {
            self.part();
        }
    }

    /// [`Ladder::push`] while there are buckets; apart, so that small worlds do not carry its code.
    #[inline(never)]
    fn push_parted(&mut self, key: u128) {
        if key > self.until {
            self.lay_aside(key);
        } else if self.heap.push(key) && self.heap.len > HEAP_MAX {
            self.part();
        }
    }

    /// Drops the keys that `keep` refuses.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(u128) -> bool) {
        self.heap.retain(&mut keep);
        self.buckets.iter_mut().for_each(|keys| keys.retain(|&key| keep(key)));
        self.above = self.buckets.iter().map(Vec::len).sum();
    }

    fn lay_aside(&mut self, key: u128) {
        self.buckets[bucket(self.until, key)].push(key);
        self.above += 1;
    }

    /// Leaves the heap its least key alone. The next refill brings back what is due soon.
    #[cold]
    #[inline(never)]
    fn part(&mut self) {
        self.buckets.resize_with(DIGITS * RADIX, Vec::new);
        let least = self.heap.least();
        // Keys that differed from the old `until` only in lower digits now all differ from the new
        // one in the digit in which the old one does.
        let shared = bucket(least, self.until);
        for lower in 0..shared / RADIX * RADIX {
            let keys = std::mem::take(&mut self.buckets[lower]);
            self.buckets[shared].extend(keys);
        }
        self.until = least;
        // A new heap, since one tells that it is too large only when it grows beyond its memory.
        std::mem::replace(&mut self.heap, Heap::new()).retain(|key| {
            if key > least {
                self.lay_aside(key);
            }
            false
        });
        self.heap.push(least);
    }

    /// Fills the empty heap from the first buckets. One that holds too many keys is spread over the
    /// buckets of lower digits first.
    #[cold]
    #[inline(never)]
    fn refill(&mut self) {
        if self.above <= ABOVE_MIN {
            let keys = std::mem::take(&mut self.buckets).into_iter().flatten();
            keys.for_each(|key| _ = self.heap.push(key));
            (self.until, self.above) = (HOLE, 0);
        }
        while self.above > 0 && self.heap.len < REFILL {
            let first = self.buckets.iter().position(|keys| !keys.is_empty()).expect("some bucket is not empty");
            let keys = std::mem::take(&mut self.buckets[first]);
            self.above -= keys.len();
            let least = keys.iter().copied().min().expect("the bucket is not empty");
            let bucket_last = least | ((1 << (first / RADIX * DIGIT_BITS as usize)) - 1);
            self.until = if keys.len() > REFILL { least } else { bucket_last };
            keys.into_iter().for_each(|key| self.push_parted(key));
        }
    }
}

/// Where `key` waits: by the highest digit in which it differs from `until`, and by its value there.
fn bucket(until: u128, key: u128) -> usize {
    let digit = (key ^ until).ilog2() / DIGIT_BITS;
    let value = (key >> (digit * DIGIT_BITS)) as usize % RADIX;
    digit as usize * RADIX + value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_come_with_many_keys_and_go_with_them() {
        let mut ladder = Ladder::new();
        (0..HEAP_MAX as u128).for_each(|key| ladder.push(key << 60));
        assert!(ladder.buckets.is_empty());
        (0..2 * HEAP_MAX as u128).for_each(|key| ladder.push(key << 60 | 1));
        assert!(ladder.above > HEAP_MAX);
        while !is_hole(ladder.least()) {
            ladder.remove_least();
        }
        assert!(ladder.buckets.is_empty());
    }
}
