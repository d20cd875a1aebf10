//! Maps for keys that are looked up in nearly the same order at every scrape or evaluation.
//!
//! Entries stay in the order of their insertion, and the hash function has no seed, so nothing varies between runs.

use std::borrow::Borrow;
use std::hash::{BuildHasherDefault, Hash, Hasher};

use indexmap::IndexMap;

/// A fast multiplicative hash function.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mixer(u64);

/// The hasher for an `IndexMap` or `IndexSet` in a hot loop.
pub type Mixed = BuildHasherDefault<Mixer>;

impl Hasher for Mixer {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        words.iter().for_each(|word| self.write_u64(u64::from_le_bytes(*word)));
        self.write_u64(rest.iter().fold(1, |word, byte| word << 8 | u64::from(*byte)));
    }

    #[inline]
    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    #[inline]
    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0 ^ self.0 >> 32
    }
}

/// A map optimised for lookups in insertion order. It first checks the entry after the previous hit, and so rarely
/// needs to hash.
#[derive(Clone, Debug)]
pub struct Memo<K, V> {
    entries: IndexMap<K, V, Mixed>,
    next: usize,
}

impl<K, V> Default for Memo<K, V> {
    fn default() -> Memo<K, V> {
        Memo { entries: IndexMap::default(), next: 0 }
    }
}

impl<K: Hash + Eq, V> Memo<K, V> {
    /// The value of `key`, if it has one.
    #[inline]
    pub fn get<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let is_next = self.entries.get_index(self.next).is_some_and(|(next, _)| next.borrow() == key);
        let at = if is_next { self.next } else { self.entries.get_index_of(key)? };
        Some(self.take(at))
    }

    /// Returns the value of `key`, inserting the result of `make` if the key is absent.
    #[inline]
    pub fn get_or(&mut self, key: K, make: impl FnOnce() -> V) -> &mut V {
        let is_next = self.entries.get_index(self.next).is_some_and(|(next, _)| *next == key);
        let at = if is_next { self.next } else { self.find_or_insert(key, make) };
        self.take(at)
    }

    #[inline(never)]
    fn find_or_insert(&mut self, key: K, make: impl FnOnce() -> V) -> usize {
        let entry = self.entries.entry(key);
        let at = entry.index();
        entry.or_insert_with(make);
        at
    }

    #[inline]
    fn take(&mut self, at: usize) -> &mut V {
        self.next = if at + 1 < self.entries.len() { at + 1 } else { 0 };
        &mut self.entries[at]
    }
}

/// A map from keys to indices that clears in constant time. It is fastest when refilled with nearly the same keys.
#[derive(Clone, Debug)]
pub(crate) struct Positions<K> {
    /// For each key, the generation (`round`) in which it was last inserted, and its index. Entries of earlier
    /// generations count as cleared.
    entries: Memo<K, (u64, usize)>,
    round: u64,
}

impl<K> Default for Positions<K> {
    fn default() -> Positions<K> {
        Positions { entries: Memo::default(), round: 1 }
    }
}

impl<K: Hash + Eq> Positions<K> {
    pub(crate) fn clear(&mut self) {
        self.round += 1;
    }

    /// Sets the position of `key`. Returns true if the key had not been inserted since the last `clear`.
    pub(crate) fn insert(&mut self, key: K, position: usize) -> bool {
        let (round, _) = std::mem::replace(self.entries.get_or(key, || (0, 0)), (self.round, position));
        round != self.round
    }

    pub(crate) fn get(&mut self, key: K) -> Option<usize> {
        let (round, position) = *self.entries.get_or(key, || (0, 0));
        (round == self.round).then_some(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn get_or_computes_each_value_once_in_any_lookup_order() {
        let mut memo = Memo::default();
        let mut made = Vec::new();
        for key in [1, 2, 3, 1, 2, 3, 1, 3, 4, 2, 2, 4, 1_u32] {
            let make = || {
                made.push(key);
                key * 10
            };
            assert_eq!(*memo.get_or(key, make), key * 10);
        }
        assert_eq!(made, [1, 2, 3, 4]);
        assert_eq!([2, 5].map(|key| memo.get(&key).copied()), [Some(20), None]);
    }

    #[test]
    fn positions_are_forgotten_when_cleared() {
        let mut positions = Positions::default();
        assert_eq!([(7_u32, 0), (8, 1), (7, 2)].map(|(key, at)| positions.insert(key, at)), [true, true, false]);
        positions.clear();
        assert!(positions.insert(8, 5));
        assert_eq!([7, 8, 9].map(|key| positions.get(key)), [None, Some(5), None]);
    }
}
