//! An LRU cache with a time to live: a circular list in an array indexed by key. Keys start at 1, so 0 is its head.

use crate::system::{KEYS, SECOND};

const CAPACITY: usize = 5_000;
const TIME_TO_LIVE: u64 = 300 * SECOND;

#[derive(Clone, Copy, Default)]
struct Entry {
    /// Zero if the key is absent.
    expires: u64,
    older: usize,
    newer: usize,
}

pub(crate) struct Cache {
    entries: Vec<Entry>,
    len: usize,
}

impl Cache {
    pub(crate) fn new() -> Cache {
        Cache { entries: vec![Entry::default(); KEYS + 1], len: 0 }
    }

    pub(crate) fn lookup(&mut self, now: u64, key: usize) -> bool {
        let expires = self.entries[key].expires;
        self.remove(key);
        if now < expires {
            self.insert(key, expires);
        }
        now < expires
    }

    pub(crate) fn store(&mut self, now: u64, key: usize) {
        self.remove(key);
        if self.len == CAPACITY {
            self.remove(self.entries[0].newer);
        }
        self.insert(key, now + TIME_TO_LIVE);
    }

    fn insert(&mut self, key: usize, expires: u64) {
        let older = std::mem::replace(&mut self.entries[0].older, key);
        self.entries[older].newer = key;
        self.entries[key] = Entry { expires, older, newer: 0 };
        self.len += 1;
    }

    fn remove(&mut self, key: usize) {
        let Entry { expires, older, newer } = std::mem::take(&mut self.entries[key]);
        if expires > 0 {
            self.entries[older].newer = newer;
            self.entries[newer].older = older;
            self.len -= 1;
        }
    }
}
