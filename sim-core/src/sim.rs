//! The event loop: a [`World`] handles events one at a time in simulated time, and [`Observer`]s watch it.
//!
//! An event is a plain value of the world's own type. Its handler can change the world, and can schedule events, cancel
//! them and emit facts through [`Cx`]. Observers receive the facts immediately after the event. They cannot change the
//! world, so adding one never changes a run.
//!
//! The loop uses no threads or wall clock, and knows nothing about what is simulated.
//!
//! ```
//! use sim_core::{Cx, Sim, SimDuration, Time, World};
//!
//! /// Counts down once per second.
//! struct Countdown(u32);
//!
//! impl World for Countdown {
//!     type Event = ();
//!     type Fact = ();
//!     fn handle(&mut self, cx: &mut Cx<'_, Self>, (): ()) {
//!         self.0 -= 1;
//!         if self.0 > 0 {
//!             cx.after(SimDuration::from_secs(1), ());
//!         }
//!     }
//! }
//!
//! let mut sim = Sim::new(Countdown(10), ());
//! sim.prime(|_, cx| _ = cx.after(SimDuration::from_secs(1), ()));
//! sim.run_until(Time::ZERO + SimDuration::from_secs(4));
//! assert_eq!(sim.world().0, 6);
//! ```

use std::hash::{Hash, Hasher};

use crate::digest::Digest;
use crate::queue::{EventHandle, Queue, Reservation};
use crate::time::{SimDuration, Time};

/// A simulation model: its state, and the handler that applies each event to that state.
///
/// To be deterministic, a world must take time only from [`Cx::now`], and randomness only from seeded streams.
pub trait World: Sized {
    /// The event type, usually an enum. Keep it small, because pending events are stored by value. Its hash is part of
    /// the run's digest.
    type Event: Copy + Hash;
    /// The type of the records that the world reports to observers with [`Cx::emit`].
    type Fact;

    /// Handles `event` at time `cx.now`. Use `cx` to schedule or cancel events and to emit facts.
    fn handle(&mut self, cx: &mut Cx<'_, Self>, event: Self::Event);

    /// A hook that receives the next few dozen events before they run. It is called only while tens of thousands of
    /// events are pending. The default does nothing.
    ///
    /// A world that large spends most of its time on cache misses, so it can use this hook to
    /// [prefetch](crate::prefetch()) the data that the events will need. The events are in no particular order, and
    /// some may still be cancelled.
    fn preload(&self, _events: &[Self::Event], _queue: &Queue<Self::Event>) {}
}

/// A read-only listener on a run, such as a metrics collector, an invariant checker or a tracer.
///
/// Both methods do nothing by default. Use `()` for no observer, or a tuple to call several in order.
pub trait Observer<W: World> {
    /// Called before the world handles an event, with the event's time.
    fn event(&mut self, _now: Time, _event: &W::Event) {}

    /// Called for each fact in the order of emission, after the handler that emitted it has returned.
    fn fact(&mut self, _now: Time, _fact: &W::Fact) {}
}

/// The context of an event handler: the current time, the event queue and the output to observers.
pub struct Cx<'a, W: World> {
    /// The current simulated time.
    pub now: Time,
    queue: &'a mut Queue<W::Event>,
    facts: &'a mut Vec<W::Fact>,
}

impl<W: World> Cx<'_, W> {
    /// Schedules `event` to run after `delay`, and returns a handle for [`Cx::cancel`].
    ///
    /// Events with the same time run in the order in which they were scheduled, even with zero delay. With
    /// [`SimDuration::MAX`] the event never runs.
    #[inline]
    pub fn after(&mut self, delay: SimDuration, event: W::Event) -> EventHandle {
        self.queue.push(self.now + delay, event)
    }

    /// Schedules `event` to run at `time`. With [`Time::MAX`] the event never runs.
    ///
    /// # Panics
    ///
    /// Panics if `time` is in the past.
    #[inline(always)]
    pub fn at(&mut self, time: Time, event: W::Event) -> EventHandle {
        assert!(time >= self.now, "an event cannot be scheduled in the past: {time} is before {}", self.now);
        self.queue.push(time, event)
    }

    /// Reserves `count` places in the order of simultaneous events, for [`Cx::at_reserved`].
    pub fn reserve(&mut self, count: u32) -> Reservation {
        self.queue.reserve(count)
    }

    /// Schedules `event` like [`Cx::at`], but as if that had happened when its `place` was reserved. A place is a
    /// reservation and an index into it. Use each at most once.
    ///
    /// # Panics
    ///
    /// Panics if `time` is in the past, or if the index is outside the reservation.
    pub fn at_reserved(&mut self, place: (Reservation, u32), time: Time, event: W::Event) -> EventHandle {
        assert!(time >= self.now, "an event cannot be scheduled in the past: {time} is before {}", self.now);
        self.queue.push_reserved(place, time, event)
    }

    /// Cancels a pending event, even one that is due now. Returns false if it has already run or been cancelled.
    #[inline]
    pub fn cancel(&mut self, handle: EventHandle) -> bool {
        self.queue.cancel(handle)
    }

    /// Cancels the pending events that `is_unwanted` selects. It looks at every one of them.
    pub fn cancel_all(&mut self, is_unwanted: impl Fn(&W::Event) -> bool) {
        self.queue.cancel_all(is_unwanted);
    }

    /// Ends the run after the current event. Pending events never run.
    pub fn halt(&mut self) {
        self.queue.halt();
    }

    /// Whether the run ends after the current event, because of [`Cx::halt`] or because too many events are pending.
    #[inline]
    pub fn is_halted(&self) -> bool {
        self.queue.is_halted()
    }

    /// Sends `fact` to the observers.
    #[inline]
    pub fn emit(&mut self, fact: W::Fact) {
        self.facts.push(fact);
    }

    /// The facts that the current event has emitted so far.
    #[inline]
    pub fn facts(&self) -> &[W::Fact] {
        self.facts
    }
}

/// A simulation: a world, its observer and the pending events. A clone continues exactly as the original does.
#[derive(Clone)]
pub struct Sim<W: World, O> {
    world: W,
    observer: O,
    queue: Queue<W::Event>,
    /// The records that the current event has emitted for observers. The buffer is reused between events.
    facts: Vec<W::Fact>,
    now: Time,
    events: u64,
    digest: Digest,
}

impl<W: World, O: Observer<W>> Sim<W, O> {
    /// Creates a simulation at [`Time::ZERO`] with no pending events. Schedule the first ones with [`Sim::prime`].
    pub fn new(world: W, observer: O) -> Sim<W, O> {
        Sim {
            world,
            observer,
            queue: Queue::default(),
            facts: Vec::new(),
            now: Time::ZERO,
            events: 0,
            digest: Digest::default(),
        }
    }

    /// Calls `act` with the world and a context at the current time, and returns its result.
    ///
    /// Use it to schedule the first events, or to inject one while the run is paused. Direct changes to the world are
    /// not part of the digest, but the scheduled events are.
    pub fn prime<R>(&mut self, act: impl FnOnce(&mut W, &mut Cx<'_, W>) -> R) -> R {
        let mut cx = Cx { now: self.now, queue: &mut self.queue, facts: &mut self.facts };
        let result = act(&mut self.world, &mut cx);
        self.deliver_facts();
        result
    }

    /// Runs all events that are due at or before `end`, including newly scheduled ones, then advances the time to
    /// `end`.
    ///
    /// Does nothing if `end` is in the past, and stops early if the world [halts](Cx::halt).
    pub fn run_until(&mut self, end: Time) {
        while self.run_some(end, usize::MAX) {}
    }

    /// Runs the events that are due by `end`, like [`Sim::run_until`], but pauses after `work` units of work. Each
    /// event run and each fact emitted is one unit. Returns true if there may be more to do.
    pub fn run_some(&mut self, end: Time, work: usize) -> bool {
        let mut done = 0;
        while done < work {
            if self.queue.is_halted() {
                return false;
            }
            let preload = |events: &[W::Event], queue: &Queue<W::Event>| self.world.preload(events, queue);
            let Some((time, event)) = self.queue.pop_preloading(end, &preload) else {
                self.now = self.now.max(end);
                return false;
            };
            done += 1 + self.execute(time, event);
        }
        true
    }

    /// Runs events for as long as `go_on` returns true. It is called before each event. Returns false if the events ran
    /// out or the world halted first.
    pub fn run_while(&mut self, mut go_on: impl FnMut(&Self) -> bool) -> bool {
        while go_on(self) {
            if self.step().is_none() {
                return false;
            }
        }
        true
    }

    /// Runs the next event and returns its time, or `None` if there is none or the world has halted.
    pub fn step(&mut self) -> Option<Time> {
        if self.queue.is_halted() {
            return None;
        }
        let (time, event) = self.queue.pop_until(Time::MAX)?;
        self.execute(time, event);
        Some(time)
    }

    /// Runs one event, and returns the number of facts that it emitted.
    #[inline(always)]
    fn execute(&mut self, time: Time, event: W::Event) -> usize {
        self.now = time;
        self.events += 1;
        self.digest.write_u64(time.as_nanos());
        self.digest.add(&event);
        self.observer.event(time, &event);
        self.world.handle(&mut Cx { now: time, queue: &mut self.queue, facts: &mut self.facts }, event);
        self.deliver_facts()
    }

    #[inline(always)]
    fn deliver_facts(&mut self) -> usize {
        let count = self.facts.len();
        for fact in &self.facts {
            self.observer.fact(self.now, fact);
        }
        self.facts.clear();
        count
    }
}

impl<W: World, O> Sim<W, O> {
    /// The current simulated time.
    pub fn now(&self) -> Time {
        self.now
    }

    /// The number of events that have run.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Whether the world has halted the run, or has exceeded the limit on pending events.
    pub fn is_halted(&self) -> bool {
        self.queue.is_halted()
    }

    /// The number of pending events.
    pub fn pending(&self) -> usize {
        self.queue.len()
    }

    /// The digest of the run so far: a hash of all executed events, their times and their order.
    pub fn digest(&self) -> u64 {
        self.digest.finish()
    }

    /// Returns the simulated model in its current state.
    pub fn world(&self) -> &W {
        &self.world
    }

    /// Returns the observer that receives this simulation's events and facts.
    pub fn observer(&self) -> &O {
        &self.observer
    }

    /// Returns the world and the mutable observer, so that the observer can inspect the world while the run is paused.
    pub fn look(&mut self) -> (&W, &mut O) {
        (&self.world, &mut self.observer)
    }

    /// Consumes the simulation, and returns the world and the observer.
    pub fn into_parts(self) -> (W, O) {
        (self.world, self.observer)
    }
}

impl<W: World, O: Observer<W> + ?Sized> Observer<W> for &mut O {
    fn event(&mut self, now: Time, event: &W::Event) {
        (**self).event(now, event);
    }

    fn fact(&mut self, now: Time, fact: &W::Fact) {
        (**self).fact(now, fact);
    }
}

/// An optional observer.
impl<W: World, O: Observer<W>> Observer<W> for Option<Box<O>> {
    fn event(&mut self, now: Time, event: &W::Event) {
        if let Some(observer) = self {
            observer.event(now, event);
        }
    }

    #[inline(always)]
    fn fact(&mut self, now: Time, fact: &W::Fact) {
        if let Some(observer) = self {
            observer.fact(now, fact);
        }
    }
}

/// No observer.
impl<W: World> Observer<W> for () {}

/// Implements `Observer` for a tuple, whose elements are called in order. Tuples can be nested.
macro_rules! observe_in_turn {
    ($($name:ident)+) => {
        impl<W: World, $($name: Observer<W>),+> Observer<W> for ($($name,)+) {
            fn event(&mut self, now: Time, event: &W::Event) {
                #[expect(non_snake_case, reason = "the type parameters name the fields too")]
                let ($($name,)+) = self;
                $($name.event(now, event);)+
            }

            #[inline(always)]
            fn fact(&mut self, now: Time, fact: &W::Fact) {
                #[expect(non_snake_case, reason = "the type parameters name the fields too")]
                let ($($name,)+) = self;
                $($name.fact(now, fact);)+
            }
        }
    };
}

observe_in_turn!(A);
observe_in_turn!(A B);
observe_in_turn!(A B C);
observe_in_turn!(A B C D);
observe_in_turn!(A B C D E);
observe_in_turn!(A B C D E F);

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    enum Event {
        Note(u32),
        /// Schedules a `Note` event with zero delay.
        NoteNow(u32),
        /// Schedules a `Note` event with zero delay, and cancels it.
        NoteNowAndCancel(u32),
        /// Ends the run.
        Halt,
    }

    /// A test world that records the time and ID of each `Note` event, and emits the ID to observers.
    #[derive(Default)]
    struct Notes(Vec<(u64, u32)>);

    impl World for Notes {
        type Event = Event;
        type Fact = u32;

        fn handle(&mut self, cx: &mut Cx<'_, Self>, event: Event) {
            match event {
                Event::Note(id) => {
                    self.0.push((cx.now.as_nanos(), id));
                    cx.emit(id);
                }
                Event::NoteNow(id) => _ = cx.after(SimDuration::ZERO, Event::Note(id)),
                Event::NoteNowAndCancel(id) => {
                    let handle = cx.after(SimDuration::ZERO, Event::Note(id));
                    assert!(cx.cancel(handle) && !cx.cancel(handle));
                }
                Event::Halt => cx.halt(),
            }
        }
    }

    fn at(nanos: u64) -> Time {
        Time::from_nanos(nanos)
    }

    fn sim(events: &[(u64, Event)]) -> Sim<Notes, ()> {
        sim_observed(events, ())
    }

    fn sim_observed<O: Observer<Notes>>(events: &[(u64, Event)], observer: O) -> Sim<Notes, O> {
        let mut sim = Sim::new(Notes::default(), observer);
        sim.prime(|_, cx| events.iter().for_each(|&(nanos, event)| _ = cx.at(at(nanos), event)));
        sim
    }

    #[test]
    fn events_of_one_instant_run_in_the_order_of_scheduling() {
        let mut sim = sim(&[(5, Event::NoteNow(1)), (5, Event::Note(2)), (3, Event::Note(3))]);
        sim.prime(|_, cx| _ = cx.after(SimDuration::from_nanos(5), Event::Note(4)));
        sim.prime(|_, cx| _ = cx.at(at(5), Event::Note(5)));
        sim.run_until(at(5));
        assert_eq!(sim.world().0, [(3, 3), (5, 2), (5, 4), (5, 5), (5, 1)]);
    }

    #[test]
    fn an_event_in_a_reserved_place_runs_as_if_it_had_been_scheduled_then() {
        let mut whole = sim(&[1, 2, 3, 4].map(|id| (5, Event::Note(id))));
        whole.run_until(at(9));
        let mut late = sim(&[(5, Event::Note(1))]);
        let places = late.prime(|_, cx| cx.reserve(2));
        late.prime(|_, cx| _ = cx.at(at(5), Event::Note(4)));
        late.run_until(at(4));
        late.prime(|_, cx| _ = cx.at_reserved((places, 1), at(5), Event::Note(3)));
        late.prime(|_, cx| _ = cx.at_reserved((places, 0), at(5), Event::Note(2)));
        late.run_until(at(9));
        assert_eq!((&late.world().0, late.digest()), (&whole.world().0, whole.digest()));
    }

    #[test]
    fn run_until_runs_events_due_at_the_end_time_and_advances_the_clock_to_it() {
        let mut sim = sim(&[(10, Event::Note(1)), (10, Event::NoteNow(2)), (11, Event::Note(3))]);
        sim.run_until(at(9));
        assert_eq!((sim.now(), sim.events()), (at(9), 0));
        sim.run_until(at(10));
        assert_eq!((sim.now(), sim.events(), sim.pending()), (at(10), 3, 1));
        sim.run_until(at(2));
        assert_eq!(sim.now(), at(10));
        sim.run_until(at(100));
        assert_eq!((sim.now(), sim.events()), (at(100), 4));
    }

    #[test]
    fn step_runs_one_event_and_events_scheduled_at_the_maximum_time_never_run() {
        let mut sim = sim(&[(1, Event::Note(1)), (4, Event::Note(2)), (u64::MAX, Event::Note(3))]);
        assert_eq!([sim.step(), sim.step(), sim.step()], [Some(at(1)), Some(at(4)), None]);
        assert_eq!(sim.now(), at(4));
        sim.run_until(Time::MAX);
        assert_eq!(sim.world().0, [(1, 1), (4, 2)]);
    }

    #[test]
    fn run_while_stops_at_the_predicate_or_when_events_run_out() {
        let mut sim = sim(&[(1, Event::Note(1)), (2, Event::Note(2)), (3, Event::Note(3))]);
        assert!(sim.run_while(|sim| sim.world().0.len() < 2));
        assert_eq!((sim.now(), sim.events()), (at(2), 2));
        assert!(!sim.run_while(|_| true));
        assert_eq!(sim.events(), 3);
    }

    #[test]
    fn running_in_slices_gives_the_same_digest() {
        let events = [(1, Event::Note(1)), (1, Event::Note(2)), (2, Event::Note(3))];
        let mut parts = sim(&events);
        let mut whole = sim(&events);
        whole.run_until(at(9));
        // An event and the fact that it emits count as two units of work.
        assert!(parts.run_some(at(9), 3) && parts.now() == at(1));
        assert!(!parts.run_some(at(9), 3) && parts.now() == at(9));
        assert_eq!(parts.digest(), whole.digest());
    }

    #[test]
    fn no_event_runs_after_a_halt() {
        let mut sim = sim(&[(1, Event::Note(1)), (2, Event::Halt), (2, Event::Note(2))]);
        sim.run_until(at(9));
        assert!(sim.is_halted() && sim.step().is_none());
        assert_eq!((sim.world().0.as_slice(), sim.now()), ([(1, 1)].as_slice(), at(2)));
    }

    #[test]
    fn an_event_that_is_due_now_can_be_cancelled() {
        let mut sim = sim(&[(1, Event::NoteNowAndCancel(1)), (1, Event::Note(2))]);
        sim.run_until(at(9));
        assert_eq!((sim.world().0.as_slice(), sim.pending()), ([(1, 2)].as_slice(), 0));
    }

    #[test]
    #[should_panic(expected = "an event cannot be scheduled in the past")]
    fn scheduling_in_the_past_panics() {
        let mut sim = sim(&[]);
        sim.run_until(at(2));
        sim.prime(|_, cx| _ = cx.at(at(1), Event::Note(1)));
    }

    /// An observer that writes events and facts to a shared log.
    struct Log<'a>(&'a std::cell::RefCell<Vec<String>>, &'static str);

    impl Observer<Notes> for Log<'_> {
        fn event(&mut self, now: Time, event: &Event) {
            self.0.borrow_mut().push(format!("{} {now} {event:?}", self.1));
        }

        fn fact(&mut self, now: Time, fact: &u32) {
            self.0.borrow_mut().push(format!("{} {now} fact {fact}", self.1));
        }
    }

    #[test]
    fn all_observers_are_notified_of_an_event_before_any_output_that_it_emits() {
        let log = std::cell::RefCell::default();
        let mut second = Log(&log, "b");
        sim_observed(&[(1, Event::Note(7))], (Log(&log, "a"), &mut second)).run_until(at(9));
        assert_eq!(*log.borrow(), ["a 1ns Note(7)", "b 1ns Note(7)", "a 1ns fact 7", "b 1ns fact 7"]);
    }

    #[test]
    fn the_digest_depends_on_events_times_and_order_but_not_on_observers() {
        let digest = |events: &[(u64, Event)]| {
            let mut sim = sim(events);
            sim.run_until(at(99));
            sim.digest()
        };
        let [first, second] = [(5, Event::Note(1)), (5, Event::Note(2))];
        let log = std::cell::RefCell::default();
        let mut observed = sim_observed(&[first, second], Log(&log, "a"));
        observed.run_until(at(99));
        assert_eq!(observed.digest(), digest(&[first, second]));
        assert_ne!(digest(&[second, first]), digest(&[first, second]));
        assert_ne!(digest(&[first, (6, Event::Note(2))]), digest(&[first, second]));
        assert_ne!(digest(&[first]), digest(&[first, second]));
    }
}
