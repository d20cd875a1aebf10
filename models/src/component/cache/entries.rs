//! What a cache holds: entries that are found by their key, and the lists that a policy keeps them in.
//!
//! An entry is a place in a few vectors: links to its neighbours, a byte for its list and the policy's notes, and, where they are
//! used, its size and how long it is good. That is 16 bytes beside its key, or 24 if it can expire. To find one takes a step or two
//! through an index: what stands there says where an entry is and, with the bits that are left over, what its key looks like, so that
//! few others are looked at. The index is never read in its own order, so nothing depends on it.
//!
//! A policy may also remember keys whose entries are gone (ghosts). They are in the same vectors, in lists of their own.

use sim_core::Time;
use sim_core::rng::mix;

use super::evict::IncomingEntry;

/// The place of an entry: the same as long as it is there, or remembered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryId(u32);

impl EntryId {
    const NONE: EntryId = EntryId(u32::MAX);

    /// The index in a vector of what a policy notes of each.
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    fn some(self) -> Option<EntryId> {
        (self != EntryId::NONE).then_some(self)
    }
}

/// One of the lists that a policy keeps entries in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct List(u8);

const LISTS: usize = 8;
const GHOSTS: u8 = 6;

impl List {
    /// The one list of those policies that need no other.
    pub const ONLY: List = List(0);
    /// How many lists there are of what the cache holds.
    pub const COUNT: u8 = GHOSTS;

    /// A list of what the cache holds; below [`List::COUNT`].
    pub const fn held(number: u8) -> List {
        assert!(number < GHOSTS);
        List(number)
    }

    /// A list of keys that are remembered though their entries are gone; 0 or 1.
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

/// The bits of a mark: the list, what the entry says (all set: a wrong answer), and what a policy notes.
const LIST: u8 = 0b0000_0111;
const SAYS: u8 = 0b0001_1000;
const SAYS_SHIFT: u32 = 3;
const NOTE_SHIFT: u32 = 5;

/// What an entry says of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryState {
    /// The answer.
    Answer = 0,
    /// That there is no such thing.
    Nothing = 1,
    /// That whoever was asked has failed.
    Failure = 2,
}

/// Entries by key, in lists.
#[derive(Clone, Debug)]
pub struct Entries {
    slots: Vec<Slot>,
    marks: Vec<u8>,
    /// Empty as long as each is good for ever.
    good_until: Vec<Time>,
    /// Empty as long as each counts as one.
    sizes: Vec<u32>,
    lists: [Ends; LISTS],
    /// The first of the unused places, which are linked by `behind`.
    unused: EntryId,
    index: Vec<u32>,
    /// The bits of a place in the index that say where the entry is.
    id_bits: u32,
    capacity: u64,
    held: u64,
    evicted: u64,
}

/// Nothing is at this place of the index.
const VACANT: u32 = u32::MAX;

impl Entries {
    /// Room for entries of this size in all.
    pub fn new(capacity: u64) -> Entries {
        Entries {
            slots: Vec::new(),
            marks: Vec::new(),
            good_until: Vec::new(),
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

    /// The size of all that it may hold.
    pub fn capacity(&self) -> u64 {
        self.capacity
    }

    /// The size of all that it holds.
    pub fn held(&self) -> u64 {
        self.held
    }

    /// The size of all in a list.
    pub fn size_of_list(&self, list: List) -> u64 {
        self.lists[usize::from(list.0)].size
    }

    /// The size of an entry.
    pub fn size(&self, id: EntryId) -> u64 {
        self.sizes.get(id.index()).map_or(1, |size| u64::from(*size))
    }

    /// The key of an entry.
    pub fn key(&self, id: EntryId) -> u64 {
        self.slots[id.index()].key
    }

    /// The list that an entry is in.
    pub fn list(&self, id: EntryId) -> List {
        List(self.marks[id.index()] & LIST)
    }

    /// What the policy has noted of an entry; 0 for a new one.
    pub fn note(&self, id: EntryId) -> u8 {
        self.marks[id.index()] >> NOTE_SHIFT
    }

    /// Notes a number below 8.
    pub fn set_note(&mut self, id: EntryId, note: u8) {
        let mark = &mut self.marks[id.index()];
        *mark = *mark & (LIST | SAYS) | note << NOTE_SHIFT;
    }

    /// The first of a list: what was put there last.
    pub fn front(&self, list: List) -> Option<EntryId> {
        self.lists[usize::from(list.0)].front.some()
    }

    /// The last of a list.
    pub fn back(&self, list: List) -> Option<EntryId> {
        self.lists[usize::from(list.0)].back.some()
    }

    /// The next one towards the front of a list.
    pub fn ahead(&self, id: EntryId) -> Option<EntryId> {
        self.slots[id.index()].ahead.some()
    }

    /// Puts an entry in front of a list. What comes among the ghosts is held no longer.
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

    /// Puts an entry into the list of another, right behind it.
    pub fn put_behind(&mut self, id: EntryId, other: EntryId) {
        self.take_out(id);
        self.put_in(id, self.list(other), other);
    }

    /// Lets an entry go, or forgets the key of one that has gone.
    pub fn drop(&mut self, id: EntryId) {
        self.evicted += u64::from(self.is_held(id));
        self.remove(id);
    }

    /// [Drops](Entries::drop) the last of a list, if there is one.
    pub fn drop_back(&mut self, list: List) {
        if let Some(last) = self.back(list) {
            self.drop(last);
        }
    }

    /// Lets an entry go but remembers its key, in a list of ghosts with this room; the last there are forgotten.
    pub fn remember(&mut self, id: EntryId, ghosts: List, room: u64) {
        self.put(id, ghosts);
        while self.size_of_list(ghosts) > room {
            self.drop_back(ghosts);
        }
    }

    /// An entry goes that is not driven out by others.
    pub(super) fn remove(&mut self, id: EntryId) {
        self.take_out(id);
        let place = self.place(self.key(id)).expect("what is in a list is found");
        self.vacate(place);
        self.slots[id.index()].behind = self.unused;
        self.unused = id;
    }

    /// How many had to go since this was asked last.
    pub(super) fn take_evicted(&mut self) -> u64 {
        std::mem::take(&mut self.evicted)
    }

    /// The entry of a key, whatever list it is in.
    pub(super) fn find(&self, key: u64) -> Option<EntryId> {
        self.place(key).map(|place| self.at(place))
    }

    /// Whether the cache has an entry, rather than remembering its key.
    pub(super) fn is_held(&self, id: EntryId) -> bool {
        self.list(id).is_held()
    }

    /// Until when an entry is good.
    pub(super) fn good_until(&self, id: EntryId) -> Time {
        self.good_until.get(id.index()).copied().unwrap_or(Time::MAX)
    }

    /// Sets until when an entry is good.
    pub(super) fn set_good_until(&mut self, id: EntryId, time: Time) {
        if self.good_until.is_empty() && time < Time::MAX {
            self.good_until = vec![Time::MAX; self.slots.len()];
        }
        if let Some(good_until) = self.good_until.get_mut(id.index()) {
            *good_until = time;
        }
    }

    /// What an entry says of its key.
    pub(super) fn says(&self, id: EntryId) -> EntryState {
        match (self.marks[id.index()] & SAYS) >> SAYS_SHIFT {
            1 => EntryState::Nothing,
            2 => EntryState::Failure,
            _ => EntryState::Answer,
        }
    }

    /// Sets what a new entry says of its key.
    pub(super) fn set_says(&mut self, id: EntryId, says: EntryState) {
        self.marks[id.index()] |= (says as u8) << SAYS_SHIFT;
    }

    /// Whether an answer is wrong, which it does not [say](Entries::says).
    pub(super) fn is_wrong(&self, id: EntryId) -> bool {
        self.marks[id.index()] & SAYS == SAYS
    }

    /// A new answer is wrong.
    pub(super) fn set_wrong(&mut self, id: EntryId) {
        self.marks[id.index()] |= SAYS;
    }

    /// An entry for a key that has none, in front of a list.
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

    /// Puts an entry that is in no list into one: behind another, or in front.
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

    /// Adds a place, and makes the index longer as the vectors are.
    fn grow(&mut self) -> EntryId {
        let id = EntryId(u32::try_from(self.slots.len()).expect("fewer entries than an index has numbers"));
        let has_room = self.slots.len() < self.slots.capacity();
        if !has_room {
            // Twice as many, but no more than can be held: most caches are full.
            let more = self.slots.len().max(8);
            let fits = usize::try_from(self.capacity).unwrap_or(usize::MAX).saturating_sub(self.slots.len());
            self.slots.reserve_exact(if fits == 0 { more } else { more.min(fits) });
            self.marks.reserve_exact(self.slots.capacity() - self.marks.len());
        }
        self.slots.push(Slot { key: 0, ahead: EntryId::NONE, behind: EntryId::NONE });
        self.marks.push(0);
        if !self.good_until.is_empty() {
            self.good_until.reserve_exact(self.slots.capacity() - self.good_until.len());
            self.good_until.push(Time::MAX);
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

    /// The index has seven places for four entries, so that a key is found after a step or two.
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

    /// Where a key is looked for first, and what its places in the index look like.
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
        let (mut place, look) = self.home(key);
        loop {
            let found = self.index[place];
            if found == VACANT {
                return None;
            }
            if (found ^ look) >> self.id_bits == 0 && self.slots[self.at(place).index()].key == key {
                return Some(place);
            }
            place = self.next(place);
        }
    }

    fn enter(&mut self, id: EntryId) {
        let (mut place, look) = self.home(self.key(id));
        while self.index[place] != VACANT {
            place = self.next(place);
        }
        self.index[place] = look | id.0;
    }

    /// Frees a place, and moves up those behind it that would no longer be found.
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
