//! A generational arena for short-lived objects, such as calls and tasks.
//!
//! An id holds a slot index and a generation. Freeing a slot increments its generation, so a stale id finds nothing
//! instead of the slot's next occupant. The arena allocates only when the number of live objects reaches a new peak.

use std::marker::PhantomData;
use std::num::NonZeroU32;

/// The ID of a value in `Slots`. It becomes stale when the value is removed.
pub struct SlotId<T> {
    index: u32,
    generation: u32,
    marker: PhantomData<fn() -> T>,
}

impl<T> SlotId<T> {
    /// Returns the slot's index without its generation, for indexing side tables.
    pub fn index(self) -> usize {
        self.index as usize
    }

    /// Packs the ID's index and generation into one `u64`.
    pub fn word(self) -> u64 {
        u64::from(self.index) << 32 | u64::from(self.generation)
    }

    /// Unpacks an ID from the result of `word`.
    pub fn from_word(word: u64) -> SlotId<T> {
        SlotId { index: (word >> 32) as u32, generation: word as u32, marker: PhantomData }
    }
}

impl<T> Clone for SlotId<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for SlotId<T> {}

impl<T> PartialEq for SlotId<T> {
    fn eq(&self, other: &Self) -> bool {
        self.word() == other.word()
    }
}

impl<T> Eq for SlotId<T> {}

impl<T> PartialOrd for SlotId<T> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for SlotId<T> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.word().cmp(&other.word())
    }
}

impl<T> std::fmt::Debug for SlotId<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.index, self.generation)
    }
}

/// A generational arena that stores values under stable IDs. The separate `Tag` type lets other modules hold IDs
/// without importing `T`.
#[derive(Clone, Debug)]
pub struct Slots<T, Tag = T> {
    slots: Vec<Slot<T>>,
    /// The head of the free list: the index of the most recently freed slot, or `u32::MAX` if no slot is free.
    free: u32,
    tag: PhantomData<fn() -> Tag>,
}

#[derive(Clone, Debug)]
struct Slot<T> {
    /// Odd while the slot is occupied.
    generation: u32,
    next_free: u32,
    value: T,
}

impl<T, Tag> Default for Slots<T, Tag> {
    fn default() -> Slots<T, Tag> {
        Slots { slots: Vec::new(), free: u32::MAX, tag: PhantomData }
    }
}

impl<T, Tag> Slots<T, Tag> {
    /// Stores a value and returns its id.
    #[inline(always)]
    pub fn insert_with(&mut self, make: impl FnOnce() -> T) -> SlotId<Tag> {
        self.insert_and_get(make).0
    }

    /// Stores a value, and returns its id and a reference to it.
    ///
    /// The value comes from a closure so that it can be built directly in its slot. Building it elsewhere and moving it
    /// would read memory that was just written, which stalls the CPU.
    #[inline(always)]
    pub fn insert_and_get(&mut self, make: impl FnOnce() -> T) -> (SlotId<Tag>, &mut T) {
        if self.is_full() {
            return self.insert_in_new_slot(make());
        }
        let index = self.free;
        let slot = &mut self.slots[self.free as usize];
        let generation = slot.generation.wrapping_add(1);
        (self.free, slot.generation) = (slot.next_free, generation);
        slot.value = make();
        (SlotId { index, generation, marker: PhantomData }, &mut slot.value)
    }

    #[cold]
    fn insert_in_new_slot(&mut self, value: T) -> (SlotId<Tag>, &mut T) {
        let index = u32::try_from(self.slots.len()).expect("more than 2^32 slots are in use");
        self.slots.push(Slot { generation: 1, next_free: u32::MAX, value });
        (SlotId { index, generation: 1, marker: PhantomData }, &mut self.slots[index as usize].value)
    }

    /// The id that the next insertion returns.
    #[inline]
    pub fn next_id(&self) -> SlotId<Tag> {
        match self.slots.get(self.free as usize) {
            Some(slot) => SlotId { index: self.free, generation: slot.generation.wrapping_add(1), marker: PhantomData },
            None => SlotId { index: self.slots.len() as u32, generation: 1, marker: PhantomData },
        }
    }

    /// Whether all slots are occupied, so that the next insertion grows the arena.
    #[inline(always)]
    pub fn is_full(&self) -> bool {
        self.free as usize >= self.slots.len()
    }

    #[inline(always)]
    pub fn prefetch(&self, id: SlotId<Tag>) {
        sim_core::prefetch(&self.slots[id.index()]);
    }

    /// The value of `id`, unless it was removed.
    #[inline(always)]
    pub fn get(&self, id: SlotId<Tag>) -> Option<&T> {
        let slot = &self.slots[id.index()];
        (slot.generation == id.generation).then_some(&slot.value)
    }

    /// The value of `id`, unless it was removed.
    #[inline(always)]
    pub fn get_mut(&mut self, id: SlotId<Tag>) -> Option<&mut T> {
        let slot = &mut self.slots[id.index()];
        (slot.generation == id.generation).then_some(&mut slot.value)
    }

    /// Removes the value of `id`. Panics if it was removed before.
    #[inline(always)]
    pub fn remove(&mut self, id: SlotId<Tag>) {
        let slot = &mut self.slots[id.index()];
        assert!(slot.generation == id.generation, "the slot was already freed");
        (slot.generation, slot.next_free) = (id.generation.wrapping_add(1), self.free);
        self.free = id.index;
    }

    /// The number of slots, which is the peak number of live values. Iteration scans all of them.
    pub fn capacity(&self) -> usize {
        self.slots.len()
    }

    /// The live values, in slot order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.slots.iter().filter(|slot| slot.generation % 2 == 1).map(|slot| &slot.value)
    }

    /// The IDs of the live values, in slot order.
    pub fn ids(&self) -> impl Iterator<Item = SlotId<Tag>> {
        let alive = self.slots.iter().enumerate().filter(|(_, slot)| slot.generation % 2 == 1);
        alive.map(|(index, slot)| SlotId { index: index as u32, generation: slot.generation, marker: PhantomData })
    }
}

/// Indexing panics if the value was removed, so index only with IDs that are known to be live.
impl<T, Tag> std::ops::Index<SlotId<Tag>> for Slots<T, Tag> {
    type Output = T;
    #[inline(always)]
    fn index(&self, id: SlotId<Tag>) -> &T {
        self.get(id).expect("the id refers to a live slot")
    }
}

impl<T, Tag> std::ops::IndexMut<SlotId<Tag>> for Slots<T, Tag> {
    #[inline(always)]
    fn index_mut(&mut self, id: SlotId<Tag>) -> &mut T {
        self.get_mut(id).expect("the id refers to a live slot")
    }
}

/// The ID of a list in [`Lists`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListId(NonZeroU32);

/// A pool of lists. An object that rarely needs a list can store just an optional list ID. Freed lists are reused with
/// their allocations.
#[derive(Clone, Debug)]
pub struct Lists<T> {
    lists: Vec<Vec<T>>,
    free: Vec<ListId>,
}

impl<T> Default for Lists<T> {
    fn default() -> Lists<T> {
        Lists { lists: Vec::new(), free: Vec::new() }
    }
}

impl<T> Lists<T> {
    /// Returns the list with this ID, or an empty slice if `id` is `None`.
    #[inline]
    pub fn get(&self, id: Option<ListId>) -> &[T] {
        id.map_or(&[], |id| &self.lists[id.index()])
    }

    /// Appends to the list at `id`, allocating a list first if `id` is `None`.
    pub fn push(&mut self, id: &mut Option<ListId>, value: T) {
        let id = *id.get_or_insert_with(|| self.free.pop().unwrap_or_else(|| self.add()));
        self.lists[id.index()].push(value);
    }

    /// Clears the list and returns it to the pool.
    #[inline(always)]
    pub fn remove(&mut self, id: Option<ListId>) {
        if let Some(id) = id {
            self.lists[id.index()].clear();
            self.free.push(id);
        }
    }

    fn add(&mut self) -> ListId {
        self.lists.push(Vec::new());
        let number = u32::try_from(self.lists.len()).ok().and_then(NonZeroU32::new);
        ListId(number.expect("fewer than 2^32 lists are in use at once"))
    }
}

impl ListId {
    fn index(self) -> usize {
        // IDs count from 1, so that `Option<ListId>` needs no extra space.
        self.0.get() as usize - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_id_returns_none_after_its_slot_is_reused() {
        let mut slots: Slots<_> = Slots::default();
        let first = slots.insert_with(|| 'a');
        slots.remove(first);
        let second = slots.insert_with(|| 'b');
        assert_eq!(first.index(), second.index());
        assert_eq!((slots.get(first), slots.get(second)), (None, Some(&'b')));
        assert_eq!(slots.ids().count(), 1);
    }
}
