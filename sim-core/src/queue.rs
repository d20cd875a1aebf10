//! The queue of pending events, ordered by time and then by the order in which they were scheduled.
//!
//! Each event is stored in a slot. Most slots are linked into a calendar queue, which is an array of time buckets where
//! scheduling and cancelling take constant time. The events of the next few buckets move to a short sorted list of
//! keys, from which they are popped. A key packs an event's time, sequence number and slot index into 128 bits, so
//! ordering takes one comparison.
//!
//! A distant event is only stored in its slot, until a sweep of the slots adds it to the calendar. Most timeouts are
//! cancelled before that.
//!
//! The calendar adapts to the number and the rate of events. That affects only the speed, never the order.
//!
//! To bound memory use, the queue [halts](Queue::halt) when too many events are pending, and its owner ends the run.
//!
//! Rescheduling is not supported: cancel the event and schedule another.

use std::num::NonZeroU64;

use crate::prefetch;
use crate::time::Time;

mod calendar;
mod due_soon;
#[cfg(test)]
mod tests;

use calendar::{Calendar, NONE, SHIFT_MAX};
use due_soon::Near;

/// The number of bits in a slot index. A sort key packs the time (64 bits), sequence number (40 bits) and slot index
/// (24 bits). The key's lower 64 bits identify the event, and are called its stamp.
const SLOT_BITS: u32 = 24;
const SLOTS_MAX: usize = 1 << SLOT_BITS;
/// The value of `Slot::stamp` that marks a slot as empty.
const VACANT: u64 = 0;
/// The queue halts if more events than this are pending. The limit leaves room for the running event handler to
/// schedule more.
const PENDING_MAX: usize = SLOTS_MAX / 4;
const BUCKETS_MIN: usize = if cfg!(test) { 8 } else { 1_024 };
/// A sweep fills this many buckets for each slot that it reads.
const SWEPT_PER_SLOT: u64 = 4;
/// The base-2 logarithm of the initial bucket width in nanoseconds, which makes buckets about a millisecond wide.
const FIRST_SHIFT: u32 = 20;

/// Identifies a pending event, so that it can be cancelled. It has no effect once the event has run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct EventHandle(NonZeroU64);

/// Consecutive places in the order of simultaneous events, kept for events that are scheduled later.
#[derive(Clone, Copy, Debug)]
pub struct Reservation {
    first: NonZeroU64,
    count: u32,
}

/// The pending events of a simulation.
#[derive(Clone, Debug)]
pub struct Queue<E> {
    slots: Vec<Slot<E>>,
    /// The first vacant slot, or an index beyond the last slot if there is none.
    vacant: u32,
    /// The next event's sequence number, shifted left by `SLOT_BITS` to leave room for its slot index.
    sequence: NonZeroU64,
    pending: usize,
    /// The sort keys of the events that are due before `calendar.horizon`. A cancelled event's key stays until it
    /// reaches the front.
    near: Near,
    calendar: Calendar,
    /// The events from this time on are not in the calendar yet. It is never before the calendar's horizon.
    distant: u64,
    tuning: Tuning,
    /// A buffer for the events that are passed to a [`Preload`].
    upcoming: Vec<E>,
    halted: bool,
}

#[derive(Clone, Debug)]
struct Slot<E> {
    stamp: u64,
    time: u64,
    /// The previous and next slots in the bucket's linked list. For a vacant slot, `next` is the next vacant slot.
    previous: u32,
    next: u32,
    event: E,
}

/// Counters that measure the event rate, which determines the calendar's size. With N buckets, the size is reviewed
/// after N events have been popped, or after 2N buckets and events have been scanned. Rebuilding the calendar therefore
/// takes amortised constant time.
#[derive(Clone, Debug)]
struct Tuning {
    since: u64,
    pops_left: usize,
    scanned: usize,
}

/// A callback that receives the events due next, so that it can prefetch their data. It is called only when very many
/// events are pending.
pub(crate) type Preload<'a, E> = &'a dyn Fn(&[E], &Queue<E>);

impl<E> Default for Queue<E> {
    fn default() -> Queue<E> {
        Queue {
            slots: Vec::new(),
            vacant: u32::MAX,
            sequence: NonZeroU64::MIN.saturating_add((1 << SLOT_BITS) - 1),
            pending: 0,
            near: Near::default(),
            calendar: Calendar::new(BUCKETS_MIN, FIRST_SHIFT),
            distant: 0,
            tuning: Tuning { since: 0, pops_left: BUCKETS_MIN, scanned: 0 },
            upcoming: Vec::new(),
            halted: false,
        }
    }
}

impl<E: Copy> Queue<E> {
    /// The number of pending events.
    pub fn len(&self) -> usize {
        self.pending
    }

    /// Whether no event is pending.
    pub fn is_empty(&self) -> bool {
        self.pending == 0
    }

    /// Whether [`Queue::halt`] was called, or more than four million events were pending.
    #[inline]
    pub fn is_halted(&self) -> bool {
        self.halted
    }

    /// Marks the queue as halted, which tells its owner to stop popping events.
    #[cold]
    pub fn halt(&mut self) {
        self.halted = true;
    }

    /// [Prefetches](prefetch()) a pending event that will probably be cancelled soon.
    #[inline]
    pub fn prefetch(&self, handle: EventHandle) {
        self.slots.get(slot_of(handle.0.get())).into_iter().for_each(prefetch);
    }

    /// Schedules `event` at `time`. An event at [`Time::MAX`] never runs.
    ///
    /// # Panics
    ///
    /// Panics with more than 16 million pending events, or after 2^40 events.
    // Inline this function, so that an event's fields are written straight to its slot. Otherwise, the caller would
    // write the fields one by one and this function would immediately copy the whole event, which stalls the CPU.
    #[inline(always)]
    pub fn push(&mut self, time: Time, event: E) -> EventHandle {
        if self.vacant as usize >= self.slots.len() {
            self.add_slot(event);
        }
        let index = self.vacant;
        let time = time.as_nanos();
        let slots = self.slots.as_mut_slice();
        let stamp = self.sequence | u64::from(index);
        let slot = &mut slots[index as usize];
        self.sequence = self.sequence.checked_add(1 << SLOT_BITS).expect("at most 2^40 events can be scheduled");
        self.pending += 1;
        self.vacant = slot.next;
        (slot.stamp, slot.time, slot.event) = (stamp.get(), time, event);
        if time < self.calendar.horizon {
            self.push_near(key(time, stamp.get()));
        } else if time < self.distant {
            self.calendar.link(slots, index, time);
        }
        EventHandle(stamp)
    }

    pub(crate) fn reserve(&mut self, count: u32) -> Reservation {
        let first = self.sequence;
        self.sequence = first.checked_add(u64::from(count) << SLOT_BITS).expect("at most 2^40 events can be scheduled");
        Reservation { first, count }
    }

    pub(crate) fn push_reserved(
        &mut self,
        (reservation, index): (Reservation, u32),
        time: Time,
        event: E,
    ) -> EventHandle {
        assert!(index < reservation.count, "only {} places were reserved", reservation.count);
        let next =
            std::mem::replace(&mut self.sequence, reservation.first.saturating_add(u64::from(index) << SLOT_BITS));
        let handle = self.push(time, event);
        self.sequence = next;
        handle
    }

    /// Removes a pending event. Returns false if it has already run or been cancelled.
    #[inline(always)]
    pub fn cancel(&mut self, handle: EventHandle) -> bool {
        let Some(Slot { time, previous, next, .. }) = self.vacate(handle.0.get()) else { return false };
        if time < self.distant && time >= self.calendar.horizon {
            self.calendar.unlink(&mut self.slots, time, previous, next);
        }
        true
    }

    /// Removes the pending events that `is_unwanted` selects. It looks at every one of them.
    pub(crate) fn cancel_all(&mut self, is_unwanted: impl Fn(&E) -> bool) {
        for index in 0..self.slots.len() {
            if let Some(stamp) = NonZeroU64::new(self.slots[index].stamp)
                && is_unwanted(&self.slots[index].event)
            {
                self.cancel(EventHandle(stamp));
            }
        }
    }

    /// The time of the next event, or [`Time::MAX`] if there is none.
    #[inline]
    pub fn next_at(&mut self) -> Time {
        while let Some(key) = self.near.first().or_else(|| self.find_first(u64::MAX, &|_, _| {})) {
            if self.holds(key as u64) {
                return Time::from_nanos(time_of(key));
            }
            self.near.remove_first();
        }
        Time::MAX
    }

    /// Removes and returns the first event, if it is due at `end` or before.
    #[inline(always)]
    pub fn pop_until(&mut self, end: Time) -> Option<(Time, E)> {
        self.pop_preloading(end, &|_, _| {})
    }

    /// Removes and returns the first event that is due by `end`. A large queue also passes most events to `preload`
    /// shortly before they are due.
    #[inline(always)]
    pub(crate) fn pop_preloading(&mut self, end: Time, preload: Preload<'_, E>) -> Option<(Time, E)> {
        loop {
            let key = match self.near.first() {
                Some(key) => key,
                None => self.find_first(end.as_nanos(), preload)?,
            };
            let time = time_of(key);
            if time > end.as_nanos() {
                return None;
            }
            self.near.remove_first();
            if let Some(Slot { event, .. }) = self.vacate(key as u64) {
                self.tuning.pops_left -= 1;
                if self.tuning.pops_left == 0 {
                    self.tune(time, time);
                }
                return Some((Time::from_nanos(time), event));
            }
        }
    }

    /// Returns the sort key of the earliest event, searching the calendar only up to the time `end`.
    #[inline(never)]
    fn find_first(&mut self, end: u64, preload: Preload<'_, E>) -> Option<u128> {
        loop {
            if let Some(key) = self.near.find_first() {
                return Some(key);
            }
            if self.pending == 0 || self.calendar.horizon > end.min(u64::MAX - 1) {
                return None;
            }
            if self.tuning.scanned > 2 * self.calendar.buckets() {
                self.tune(self.calendar.horizon, end);
            }
            if self.distant - self.calendar.horizon < self.calendar.window() {
                self.sweep();
            }
            self.tuning.scanned += self.calendar.advance(&mut self.slots, &mut self.near);
            if self.calendar.is_large() {
                self.upcoming.clear();
                self.upcoming.extend(self.near.collected().iter().map(|key| self.slots[slot_of(*key as u64)].event));
                preload(&self.upcoming, self);
            }
        }
    }

    #[inline(never)]
    fn push_near(&mut self, key: u128) {
        if self.near.is_short() { self.near.insert(key) } else { self.push_among_many(key) }
    }

    #[inline(never)]
    fn push_among_many(&mut self, key: u128) {
        self.near.insert_among_many(key);
        if self.near.len() > self.slots.len() + self.calendar.buckets() {
            // Most of the keys belong to cancelled events, so rebuild the queue to discard them.
            self.rebuild(self.calendar.shift, self.calendar.horizon);
        }
    }

    #[inline(always)]
    fn holds(&self, stamp: u64) -> bool {
        self.slots.get(slot_of(stamp)).is_some_and(|slot| slot.stamp == stamp)
    }

    /// Adds a vacant slot. `filler` only initialises the slot's `event` field, and is not scheduled.
    #[cold]
    fn add_slot(&mut self, filler: E) {
        let vacant = |next| Slot { stamp: VACANT, time: 0, previous: NONE, next, event: filler };
        if self.slots.is_empty() {
            self.slots.push(vacant(NONE));
        }
        assert!(self.slots.len() < SLOTS_MAX, "more than 16 million events are pending");
        if self.slots.len() > PENDING_MAX {
            self.halt();
        }
        self.vacant = self.slots.len() as u32;
        self.slots.push(vacant(u32::MAX));
    }

    /// Frees the slot of a pending event, and returns what it held.
    #[inline(always)]
    fn vacate(&mut self, stamp: u64) -> Option<Slot<E>> {
        let slot = self.slots.get_mut(slot_of(stamp)).filter(|slot| slot.stamp == stamp)?;
        let held = Slot { ..*slot };
        (slot.stamp, slot.next) = (VACANT, self.vacant);
        self.vacant = slot_of(stamp) as u32;
        self.pending -= 1;
        Some(held)
    }

    /// Rebuilds the calendar if it no longer suits the event rate measured up to `now`. The aim is one or two events
    /// per bucket, and at least twice as many buckets as slots. The new calendar may skip idle time up to `end`.
    #[cold]
    fn tune(&mut self, now: u64, end: u64) {
        let popped = self.calendar.buckets() - self.tuning.pops_left;
        let gap = now.saturating_sub(self.tuning.since) / popped.max(1) as u64;
        let shift = gap.checked_ilog2().map_or(0, |log| (log + 1).min(SHIFT_MAX));
        let width = 1 << self.calendar.shift;
        let is_suitable = shift == self.calendar.shift || (gap - gap / 4..=gap.saturating_mul(3)).contains(&width);
        let is_far_ahead = self.calendar.horizon.saturating_sub(now) > self.calendar.window();
        if !is_suitable || is_far_ahead || self.calendar.buckets() < 2 * self.slots.len() {
            self.rebuild(shift, end);
        }
        self.tuning = Tuning { since: now, pops_left: self.calendar.buckets(), scanned: 0 };
    }

    /// Moves all pending events to a new calendar, which starts at the earliest event or at `latest`, whichever comes
    /// first.
    #[cold]
    fn rebuild(&mut self, shift: u32, latest: u64) {
        let times = self.slots.iter().filter(|slot| slot.stamp != VACANT).map(|slot| slot.time);
        let buckets = (2 * self.slots.len()).next_power_of_two().max(BUCKETS_MIN);
        self.calendar.reset(buckets, shift, times.fold(latest, u64::min));
        self.near.clear();
        self.distant = self.calendar.horizon;
        self.sweep();
    }

    /// Adds the next distant events to the calendar. It looks further ahead if there are more slots, so that sweeping
    /// takes amortised constant time.
    #[cold]
    fn sweep(&mut self) {
        let ahead = (SWEPT_PER_SLOT * self.slots.len() as u64).saturating_mul(1 << self.calendar.shift);
        let from = self.distant;
        self.distant = from.saturating_add(ahead.max(self.calendar.window()));

        for index in 0..self.slots.len() {
            let Slot { stamp, time, .. } = self.slots[index];
            if stamp != VACANT && (from..self.distant).contains(&time) {
                self.calendar.link(&mut self.slots, index as u32, time);
            }
        }
    }
}

#[inline(always)]
fn key(time: u64, stamp: u64) -> u128 {
    (u128::from(time) << 64) | u128::from(stamp)
}

#[inline(always)]
fn time_of(key: u128) -> u64 {
    (key >> 64) as u64
}

#[inline(always)]
fn slot_of(stamp: u64) -> usize {
    stamp as usize % SLOTS_MAX
}
