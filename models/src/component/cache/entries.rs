//! Cache storage: entries indexed by key, and the lists in which an eviction policy orders them.
//!
//! An entry's data is spread over a few parallel vectors, at the same slot number in each. The vectors hold the links
//! to its neighbours, one byte for its list number and the policy's flags, and, where needed, its size and expiry time.
//! An entry takes 16 bytes in addition to the key, or 24 if it can expire.
//!
//! A lookup takes one or two probes of a hash index. Each word in the index holds a slot number and, in its spare bits,
//! part of the key's hash, so few other keys need to be compared. The index is never iterated, so no result depends on
//! its order.
//!
//! A policy may also keep the keys of evicted entries (ghosts). They are stored in the same vectors, in separate lists.

use sim_core::Time;
use sim_core::rng::mix;

use super::evict::IncomingEntry;

/// The slot of an entry. It is stable while the entry is cached or is a ghost, and may be reused afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryId(u32);

impl EntryId {
    const NONE: EntryId = EntryId(u32::MAX);

    /// Returns the slot number, for indexing a policy's own per-entry vectors.
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    fn some(self) -> Option<EntryId> {
        (self != EntryId::NONE).then_some(self)
    }
}

/// One of the lists in which a policy orders entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct List(u8);

const LISTS: usize = 8;
const GHOSTS: u8 = 6;

impl List {
    /// The list for policies that need only one.
    pub const ONLY: List = List(0);
    /// The number of lists available for cached entries.
    pub const COUNT: u8 = GHOSTS;

    /// Returns a list of cached entries. Panics unless `number` is below [`List::COUNT`].
    pub const fn held(number: u8) -> List {
        assert!(number < GHOSTS);
        List(number)
    }

    /// Returns a ghost list, which holds the keys of evicted entries. Panics unless `number` is 0 or 1.
    pub const fn ghosts(number: u8) -> List {
        assert!(number < LISTS as u8 - GHOSTS);
        List(GHOSTS + number)
    }

    const fn is_held(self) -> bool {
        self.0 < GHOSTS
    }
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    key: u64,
    ahead: EntryId,
    behind: EntryId,
}

#[derive(Clone, Copy, Debug)]
struct Ends {
    front: EntryId,
    back: EntryId,
    size: u64,
}

/// The layout of an entry's byte in `marks`. Bits 0 to 2 hold its list. Bits 3 and 4 hold its `EntryState`, or are both
/// set if the cached response is incorrect. Bits 5 to 7 are for the eviction policy's own use.
const LIST: u8 = 0b0000_0111;
const STATE: u8 = 0b0001_1000;
const STATE_SHIFT: u32 = 3;
const NOTE_SHIFT: u32 = 5;

/// The kind of result that an entry caches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryState {
    /// A successful response.
    Answer = 0,
    /// A "not found" response (negative caching).
    Nothing = 1,
    /// A failure of the origin (negative caching).
    Failure = 2,
}

/// The entries of a cache, indexed by key and ordered in lists.
///
/// Sizes are in bytes if the cache sets `bytes`. Otherwise every entry has size 1.
#[derive(Clone, Debug)]
pub struct Entries {
    slots: Vec<Slot>,
    marks: Vec<u8>,
    /// The expiry time of each entry. Empty while no entry expires.
    expires_at: Vec<Time>,
    /// The size of each entry. Empty while all sizes are 1.
    sizes: Vec<u32>,
    lists: [Ends; LISTS],
    /// The head of the linked list of free slots. Each free slot points to the next through its `behind` field.
    unused: EntryId,
    index: Vec<u32>,
    /// The bits of an index word that hold the slot number.
    id_bits: u32,
    capacity: u64,
    held: u64,
    evicted: u64,
}

/// Marks an empty position in the index.
const VACANT: u32 = u32::MAX;

impl Entries {
    /// Creates empty storage for entries with a total size of at most `capacity`.
    pub fn new(capacity: u64) -> Entries {
        Entries {
            slots: Vec::new(),
            marks: Vec::new(),
            expires_at: Vec::new(),
            sizes: Vec::new(),
            lists: [Ends { front: EntryId::NONE, back: EntryId::NONE, size: 0 }; LISTS],
            unused: EntryId::NONE,
            index: Vec::new(),
            id_bits: 0,
            capacity,
            held: 0,
            evicted: 0,
        }
    }

    /// Returns the maximum total size of the cached entries.
    pub fn capacity(&self) -> u64 {
        self.capacity
    }

    /// Returns the total size of the cached entries, excluding ghosts.
    pub fn held(&self) -> u64 {
        self.held
    }

    /// Returns the total size of the entries in a list.
    pub fn size_of_list(&self, list: List) -> u64 {
        self.lists[usize::from(list.0)].size
    }

    /// Returns the size of an entry.
    pub fn size(&self, id: EntryId) -> u64 {
        self.sizes.get(id.index()).map_or(1, |size| u64::from(*size))
    }

    /// Returns the key of an entry.
    pub fn key(&self, id: EntryId) -> u64 {
        self.slots[id.index()].key
    }

    /// Returns the list that contains an entry.
    pub fn list(&self, id: EntryId) -> List {
        List(self.marks[id.index()] & LIST)
    }

    /// Returns the small value that the eviction policy stores with an entry, such as a reference bit. It is 0 for a
    /// new entry.
    pub fn note(&self, id: EntryId) -> u8 {
        self.marks[id.index()] >> NOTE_SHIFT
    }

    /// Stores a small value of the eviction policy with an entry, such as a reference bit. `note` must be below 8.
    pub fn set_note(&mut self, id: EntryId, note: u8) {
        let mark = &mut self.marks[id.index()];
        *mark = *mark & (LIST | STATE) | note << NOTE_SHIFT;
    }

    /// Returns the front entry of a list, which is where [`put`](Entries::put) and [`add`](Entries::add) insert.
    pub fn front(&self, list: List) -> Option<EntryId> {
        self.lists[usize::from(list.0)].front.some()
    }

    /// Returns the back entry of a list.
    pub fn back(&self, list: List) -> Option<EntryId> {
        self.lists[usize::from(list.0)].back.some()
    }

    /// Returns the neighbour of an entry towards the front of its list.
    pub fn ahead(&self, id: EntryId) -> Option<EntryId> {
        self.slots[id.index()].ahead.some()
    }

    /// Moves an entry to the front of a list. Moving a cached entry to a ghost list evicts it.
    pub fn put(&mut self, id: EntryId, list: List) {
        let old = self.list(id);
        if old != list {
            self.evicted += u64::from(old.is_held() && !list.is_held());
            self.take_out(id);
            self.put_in(id, list, EntryId::NONE);
        } else if self.lists[usize::from(list.0)].front != id {
            self.unlink(id, list);
            self.link(id, list, EntryId::NONE);
        }
    }

    /// Moves an entry into the list of `other`, directly behind it.
    pub fn put_behind(&mut self, id: EntryId, other: EntryId) {
        self.take_out(id);
        self.put_in(id, self.list(other), other);
    }

    /// Evicts a cached entry, or removes a ghost entry (the remembered key of an evicted one).
    pub fn drop(&mut self, id: EntryId) {
        self.evicted += u64::from(self.is_held(id));
        self.remove(id);
    }

    /// [Drops](Entries::drop) the back entry of a list, if there is one.
    pub fn drop_back(&mut self, list: List) {
        if let Some(last) = self.back(list) {
            self.drop(last);
        }
    }

    /// Evicts an entry and keeps its key in the list `ghosts`, which is then trimmed from the back to size `room`.
    pub fn remember(&mut self, id: EntryId, ghosts: List, room: u64) {
        self.put(id, ghosts);
        while self.size_of_list(ghosts) > room {
            self.drop_back(ghosts);
        }
    }

    /// Removes an entry without counting it as an eviction.
    pub(super) fn remove(&mut self, id: EntryId) {
        self.take_out(id);
        let place = self.place(self.key(id)).expect("a listed entry is in the index");
        self.vacate(place);
        self.slots[id.index()].behind = self.unused;
        self.unused = id;
    }

    /// Returns the number of evictions since the last call.
    pub(super) fn take_evicted(&mut self) -> u64 {
        std::mem::take(&mut self.evicted)
    }

    /// Returns the entry for a key. It may be a ghost entry, which only remembers an evicted key.
    pub(super) fn find(&self, key: u64) -> Option<EntryId> {
        self.place(key).map(|place| self.at(place))
    }

    /// Whether the entry is cached, rather than a ghost that only remembers an evicted key.
    pub(super) fn is_held(&self, id: EntryId) -> bool {
        self.list(id).is_held()
    }

    /// Returns the expiry time of an entry.
    pub(super) fn expires_at(&self, id: EntryId) -> Time {
        self.expires_at.get(id.index()).copied().unwrap_or(Time::MAX)
    }

    /// Sets the expiry time of an entry.
    pub(super) fn set_expires_at(&mut self, id: EntryId, time: Time) {
        if self.expires_at.is_empty() && time < Time::MAX {
            self.expires_at = vec![Time::MAX; self.slots.len()];
        }
        if let Some(expires_at) = self.expires_at.get_mut(id.index()) {
            *expires_at = time;
        }
    }

    /// Returns the kind of result that an entry caches.
    pub(super) fn state(&self, id: EntryId) -> EntryState {
        match (self.marks[id.index()] & STATE) >> STATE_SHIFT {
            1 => EntryState::Nothing,
            2 => EntryState::Failure,
            _ => EntryState::Answer,
        }
    }

    /// Sets the kind of result that a new entry caches.
    pub(super) fn set_state(&mut self, id: EntryId, state: EntryState) {
        self.marks[id.index()] |= (state as u8) << STATE_SHIFT;
    }

    /// Whether the cached response is incorrect. Its [state](Entries::state) is still that of a successful response.
    pub(super) fn is_wrong(&self, id: EntryId) -> bool {
        self.marks[id.index()] & STATE == STATE
    }

    /// Marks the response in a new entry as incorrect.
    pub(super) fn set_wrong(&mut self, id: EntryId) {
        self.marks[id.index()] |= STATE;
    }

    /// Inserts an entry at the front of a list. The key must not have an entry yet.
    pub fn add(&mut self, &IncomingEntry { key, size, .. }: &IncomingEntry, list: List) -> EntryId {
        let id = self.unused.some().unwrap_or_else(|| self.grow());
        self.unused = self.slots[id.index()].behind;
        self.slots[id.index()].key = key;
        self.marks[id.index()] = 0;
        if self.sizes.is_empty() && size != 1 {
            self.sizes = vec![1; self.slots.len()];
        }
        if let Some(old) = self.sizes.get_mut(id.index()) {
            *old = u32::try_from(size).unwrap_or(u32::MAX);
        }
        self.put_in(id, list, EntryId::NONE);
        self.enter(id);
        id
    }

    fn take_out(&mut self, id: EntryId) {
        let list = self.list(id);
        let size = self.size(id);
        self.lists[usize::from(list.0)].size -= size;
        self.held -= if list.is_held() { size } else { 0 };
        self.unlink(id, list);
    }

    /// Inserts an unlinked entry into a list, behind `ahead`, or at the front if `ahead` is `NONE`.
    fn put_in(&mut self, id: EntryId, list: List, ahead: EntryId) {
        let size = self.size(id);
        self.lists[usize::from(list.0)].size += size;
        self.held += if list.is_held() { size } else { 0 };
        let mark = &mut self.marks[id.index()];
        *mark = *mark & !LIST | list.0;
        self.link(id, list, ahead);
    }

    fn unlink(&mut self, id: EntryId, list: List) {
        let Slot { ahead, behind, .. } = self.slots[id.index()];
        let ends = &mut self.lists[usize::from(list.0)];
        *ahead.some().map_or(&mut ends.front, |ahead| &mut self.slots[ahead.index()].behind) = behind;
        *behind.some().map_or(&mut ends.back, |behind| &mut self.slots[behind.index()].ahead) = ahead;
    }

    fn link(&mut self, id: EntryId, list: List, ahead: EntryId) {
        let ends = &mut self.lists[usize::from(list.0)];
        let behind = ahead.some().map_or(ends.front, |ahead| self.slots[ahead.index()].behind);
        *ahead.some().map_or(&mut ends.front, |ahead| &mut self.slots[ahead.index()].behind) = id;
        *behind.some().map_or(&mut ends.back, |behind| &mut self.slots[behind.index()].ahead) = id;
        let slot = &mut self.slots[id.index()];
        (slot.ahead, slot.behind) = (ahead, behind);
    }

    /// Adds a slot, and rebuilds the index if the vectors had to be reallocated.
    fn grow(&mut self) -> EntryId {
        let id = EntryId(u32::try_from(self.slots.len()).expect("fewer than 2^32 entries"));
        let has_room = self.slots.len() < self.slots.capacity();
        if !has_room {
            // Double the allocation, but stop at the cache's capacity, because most caches end up full.
            let more = self.slots.len().max(8);
            let fits = usize::try_from(self.capacity).unwrap_or(usize::MAX).saturating_sub(self.slots.len());
            self.slots.reserve_exact(if fits == 0 { more } else { more.min(fits) });
            self.marks.reserve_exact(self.slots.capacity() - self.marks.len());
        }
        self.slots.push(Slot { key: 0, ahead: EntryId::NONE, behind: EntryId::NONE });
        self.marks.push(0);
        if !self.expires_at.is_empty() {
            self.expires_at.reserve_exact(self.slots.capacity() - self.expires_at.len());
            self.expires_at.push(Time::MAX);
        }
        if !self.sizes.is_empty() {
            self.sizes.reserve_exact(self.slots.capacity() - self.sizes.len());
            self.sizes.push(1);
        }
        if !has_room {
            self.rebuild_index();
        }
        id
    }

    /// Rebuilds the index with a load factor of at most 4/7, so that a lookup takes one or two probes.
    fn rebuild_index(&mut self) {
        let places = self.slots.capacity();
        let old = std::mem::replace(&mut self.index, vec![VACANT; places * 7 / 4 + 1]);
        let old_mask = (1 << self.id_bits) - 1;
        self.id_bits = usize::BITS - places.leading_zeros();
        for at in old.into_iter().filter(|at| *at != VACANT) {
            self.enter(EntryId(at & old_mask));
        }
    }

    fn at(&self, place: usize) -> EntryId {
        EntryId(self.index[place] & ((1 << self.id_bits) - 1))
    }

    /// Returns the first index position to probe for a key, and the hash bits that tag its index word.
    fn home(&self, key: u64) -> (usize, u32) {
        let hash = mix(key);
        let home = ((hash >> 32) * self.index.len() as u64) >> 32;
        (home as usize, (hash as u32) << self.id_bits)
    }

    fn next(&self, place: usize) -> usize {
        if place + 1 == self.index.len() { 0 } else { place + 1 }
    }

    fn place(&self, key: u64) -> Option<usize> {
        if self.index.is_empty() {
            return None;
        }
        let (mut place, tag) = self.home(key);
        loop {
            let found = self.index[place];
            if found == VACANT {
                return None;
            }
            if (found ^ tag) >> self.id_bits == 0 && self.slots[self.at(place).index()].key == key {
                return Some(place);
            }
            place = self.next(place);
        }
    }

    fn enter(&mut self, id: EntryId) {
        let (mut place, tag) = self.home(self.key(id));
        while self.index[place] != VACANT {
            place = self.next(place);
        }
        self.index[place] = tag | id.0;
    }

    /// Frees an index position, and shifts back later entries that linear probing would otherwise no longer reach.
    fn vacate(&mut self, mut gap: usize) {
        let mut place = self.next(gap);
        while self.index[place] != VACANT {
            let (home, _) = self.home(self.key(self.at(place)));
            let is_behind_gap = if gap <= place { gap < home && home <= place } else { gap < home || home <= place };
            if !is_behind_gap {
                self.index[gap] = self.index[place];
                gap = place;
            }
            place = self.next(place);
        }
        self.index[gap] = VACANT;
    }
}
