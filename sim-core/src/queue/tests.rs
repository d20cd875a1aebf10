use proptest::prelude::*;

use super::*;
use crate::SimDuration;

/// A reference implementation of the queue: a list that is searched for the lowest time and sequence number.
#[derive(Default)]
struct Naive {
    pending: Vec<(Time, u64)>,
}

impl Naive {
    fn cancel(&mut self, id: u64) -> bool {
        let before = self.pending.len();
        self.pending.retain(|&(_, other)| other != id);
        self.pending.len() < before
    }

    fn pop_until(&mut self, end: Time) -> Option<(Time, u64)> {
        let first = *self.pending.iter().min().filter(|(time, _)| *time <= end && *time < Time::MAX)?;
        self.pending.retain(|&other| other != first);
        Some(first)
    }
}

#[derive(Clone, Debug)]
enum Op {
    /// Schedules a number of events, with the given nanoseconds between them.
    Push(u64, u64),
    /// Schedules an event before the current time, which the queue allows when it is used outside a simulation.
    PushEarlier(u64),
    /// Pops a number of events that are due within the given nanoseconds.
    Pop(usize, u64),
    Peek,
    /// Cancels the event that was scheduled this many pushes ago, even if it has run.
    Cancel(usize),
    CancelAllBut(usize),
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        6 => (0u64..12).prop_map(|delay| Op::Push(1, delay)),
        1 => (0u64..3).prop_map(|short| Op::Push(1, u64::MAX >> short)),
        1 => (0u64..40).prop_map(|count| Op::Push(count, 0)),
        2 => (0u64..40, 0u32..40).prop_map(|(count, bits)| Op::Push(count, 1 << bits)),
        1 => (0u64..100).prop_map(Op::PushEarlier),
        6 => (0u64..12).prop_map(|within| Op::Pop(1, within)),
        3 => (0usize..60, 0u32..48).prop_map(|(count, bits)| Op::Pop(count, 1 << bits)),
        1 => Just(Op::Peek),
        3 => (0usize..40).prop_map(Op::Cancel),
        1 => (1usize..9).prop_map(Op::CancelAllBut),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn the_calendar_queue_agrees_with_a_naive_queue(ops in prop::collection::vec(op(), 0..400)) {
        let (mut queue, mut naive) = (Queue::default(), Naive::default());
        let (mut now, mut handles) = (Time::ZERO, Vec::new());
        for op in ops {
            let (mut times, mut cancelled) = (Vec::new(), Vec::new());
            match op {
                Op::Push(count, apart) => times.extend((1..=count).map(|n| now + SimDuration::from_nanos(apart) * n)),
                Op::PushEarlier(by) => times.push(Time::from_nanos(now.as_nanos().saturating_sub(by))),
                Op::Pop(count, within) => {
                    let end = now + SimDuration::from_nanos(within);
                    for _ in 0..count {
                        let popped = queue.pop_until(end);
                        prop_assert_eq!(popped, naive.pop_until(end));
                        now = popped.map_or(now, |(time, _)| time);
                    }
                }
                Op::Peek => {
                    prop_assert_eq!(queue.next_at(), naive.pending.iter().min().map_or(Time::MAX, |(time, _)| *time));
                }
                Op::Cancel(age) => cancelled.extend(handles.len().checked_sub(age + 1)),
                Op::CancelAllBut(modulus) => cancelled.extend((0..handles.len()).filter(|index| index % modulus > 0)),
            }
            for time in times {
                let id = handles.len() as u64;
                naive.pending.push((time, id));
                handles.push(queue.push(time, id));
            }
            for index in cancelled {
                let was_pending = naive.cancel(index as u64);
                prop_assert_eq!(queue.holds(handles[index].0.get()), was_pending);
                prop_assert_eq!(queue.cancel(handles[index]), was_pending);
            }
            prop_assert_eq!(queue.len(), naive.pending.len());
        }
        while let Some(popped) = naive.pop_until(Time::MAX) {
            prop_assert_eq!(queue.pop_until(Time::MAX), Some(popped));
        }
        prop_assert_eq!(queue.pop_until(Time::MAX), None);
    }
}

#[test]
fn the_memory_of_cancelled_events_is_reused() {
    let mut queue = Queue::default();
    let pinned = queue.push(Time::from_nanos(1_000_000), 0);
    assert_eq!(queue.next_at(), Time::from_nanos(1_000_000));
    for request in 1..100_000 {
        let near = queue.push(Time::from_nanos(request), request);
        let far = queue.push(Time::MAX, request);
        assert!(queue.cancel(near) && queue.cancel(far));
        assert!(queue.near.len() <= 20);
    }
    assert_eq!((queue.len(), queue.slots.len()), (1, 4));
    assert!(queue.cancel(pinned) && !queue.cancel(pinned));
}

#[test]
fn the_bucket_width_adapts_to_the_event_rate() {
    let mut queue = Queue::default();
    let mut now = Time::ZERO;
    for gap in [1_000, 1_000_000_000, 10, 100_000] {
        let gap = SimDuration::from_nanos(gap);
        (1..=100).for_each(|nth| _ = queue.push(now + gap * nth, ()));
        for _ in 0..2_000 {
            now = queue.pop_until(Time::MAX).unwrap().0;
            queue.push(now + gap * 100, ());
        }
        let per_bucket = (1u64 << queue.calendar.shift) as f64 / gap.as_nanos() as f64;
        assert!((0.75..=3.0).contains(&per_bucket), "{per_bucket} events in a bucket at a gap of {gap}");
        while let Some((time, ())) = queue.pop_until(Time::MAX) {
            now = time;
        }
    }
}

#[test]
fn a_large_queue_calls_the_preload_hook_for_events_before_they_are_due() {
    let mut queue = Queue::default();
    (0..1_000).for_each(|id| _ = queue.push(Time::from_nanos(id << 24), id));
    let announced = std::cell::RefCell::new(Vec::new());
    while let Some((_, id)) = queue.pop_preloading(Time::MAX, &|events, _| announced.borrow_mut().extend(events)) {
        assert!(id < 10 || announced.borrow().contains(&id), "{id}");
    }
}

#[test]
fn the_queue_halts_when_too_many_events_are_pending() {
    let mut queue = Queue::default();
    (0..PENDING_MAX).for_each(|_| _ = queue.push(Time::ZERO, ()));
    assert!(!queue.is_halted());
    queue.push(Time::ZERO, ());
    assert!(queue.is_halted());
}
