//! The sort keys of the events that are due next, in order.
//!
//! There are usually few, so they are kept in a sorted vector. If inserting a key would move many others, as in a burst
//! of simultaneous events, the key goes to a heap instead.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The maximum number of keys that an insertion may shift in the sorted vector. Beyond that, the new key goes to the
/// overflow heap.
const MOVES_MAX: usize = if cfg!(test) { 4 } else { 32 };
/// If the calendar hands over more keys than this at once, they are sorted in one pass instead of inserted one by one.
const INSERTED_MAX: usize = 4 * MOVES_MAX;

#[derive(Clone, Debug, Default)]
pub(super) struct Near {
    /// The keys in descending order, so that the earliest can be popped from the end.
    sorted: Vec<u128>,
    overflow: BinaryHeap<Reverse<u128>>,
}

impl Near {
    pub(super) fn len(&self) -> usize {
        self.sorted.len() + self.overflow.len()
    }

    pub(super) fn clear(&mut self) {
        self.sorted.clear();
        self.overflow.clear();
    }

    /// Returns the keys that `collect` has just moved here from the calendar.
    pub(super) fn collected(&self) -> &[u128] {
        &self.sorted
    }

    /// Returns the earliest key if the overflow heap is empty. Otherwise, use [`Near::find_first`].
    #[inline(always)]
    pub(super) fn first(&self) -> Option<u128> {
        self.sorted.last().copied().filter(|_| self.overflow.is_empty())
    }

    /// Returns the earliest key, first moving it from the overflow heap to the sorted vector if necessary.
    #[inline]
    pub(super) fn find_first(&mut self) -> Option<u128> {
        if let Some(&Reverse(key)) = self.overflow.peek()
            && self.sorted.last().is_none_or(|first| key < *first)
        {
            self.overflow.pop();
            self.sorted.push(key);
        }
        self.sorted.last().copied()
    }

    /// Removes the key that [`Near::first`] or [`Near::find_first`] has just returned.
    #[inline(always)]
    pub(super) fn remove_first(&mut self) {
        self.sorted.pop();
    }

    /// Whether the sorted vector is short enough for [`Near::insert`] to be fast for any key, and need not grow.
    #[inline(always)]
    pub(super) fn is_short(&self) -> bool {
        self.sorted.len() < MOVES_MAX && self.sorted.len() < self.sorted.capacity()
    }

    /// Inserts a key into the sorted vector, regardless of how many keys must shift.
    #[inline(always)]
    pub(super) fn insert(&mut self, key: u128) {
        self.sorted.push(key);
        let mut keys = self.sorted.as_mut_slice();
        while let [.., other, own] = keys
            && *other < key
        {
            (*own, *other) = (*other, key);
            keys.split_off_last_mut();
        }
    }

    /// Adds a key in logarithmic time.
    pub(super) fn insert_among_many(&mut self, key: u128) {
        match self.sorted.len().checked_sub(MOVES_MAX) {
            Some(at) if self.sorted[at] < key => self.overflow.push(Reverse(key)),
            _ => self.insert(key),
        }
    }

    /// Adds one key of a batch that arrives in roughly descending order. Call [`Near::finish_collecting`] after the
    /// last.
    #[inline(always)]
    pub(super) fn collect(&mut self, key: u128) {
        if self.sorted.len() < INSERTED_MAX { self.insert(key) } else { self.sorted.push(key) }
    }

    #[inline]
    pub(super) fn finish_collecting(&mut self) {
        if self.sorted.len() > INSERTED_MAX {
            self.sort();
        }
    }

    #[cold]
    fn sort(&mut self) {
        self.sorted.sort_unstable_by_key(|key| Reverse(*key));
    }
}
