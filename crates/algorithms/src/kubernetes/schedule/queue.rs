//! The scheduling queue: pending pods are active, in backoff, or parked as unschedulable.
//!
//! Models the three queues of `pkg/scheduler/backend/queue`. The active queue is ordered by priority, then by arrival.
//! A pod that fails to schedule is parked, together with a record of the filters that rejected it. It returns to the
//! active queue after a relevant cluster event or after five minutes, but not before its backoff expires. Parked pods
//! are grouped by class (pod template), so each event is evaluated once per class.
//!
//! Not modelled: scheduling gates and per-plugin queueing hints.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasherDefault, Hasher};

use priority_queue::PriorityQueue;
use sim_core::rng::mix;
use sim_core::{SimDuration, Time};

use super::pod_class::{ClassId, PodKey};

/// A hasher that gives the same hash on every machine. No result depends on the hash order.
#[derive(Clone, Debug, Default)]
struct KeyHasher(u64);

impl Hasher for KeyHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = mix(self.0 ^ u64::from(*byte));
        }
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = mix(self.0 ^ word);
    }
}

type Ordered<P> = PriorityQueue<PodKey, P, BuildHasherDefault<KeyHasher>>;

/// A pod for which no node was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unplaced {
    /// The pod.
    pub pod: PodKey,
    /// The pod's scheduling class, which it shares with all pods of the same template.
    pub class: ClassId,
    /// The time at which the pod became pending.
    pub since: Time,
}

#[derive(Clone, Copy, Debug)]
enum State {
    /// The pod is in the active queue, or the scheduler is trying to place it.
    Active,
    BackingOff,
    Parked {
        flush_at: Time,
    },
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    class: ClassId,
    priority: i32,
    attempts: u32,
    arrival: u64,
    since: Time,
    ready_at: Time,
    state: State,
}

/// The unschedulable pods of one class, which wait for a cluster event before they are retried.
#[derive(Clone, Debug, Default)]
struct Parked {
    pods: BTreeSet<PodKey>,
    refused_by: u32,
}

/// The pods that wait for a node.
#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    initial_backoff: SimDuration,
    max_backoff: SimDuration,
    flush: SimDuration,
    waiting: BTreeMap<PodKey, Waiting>,
    active: Ordered<(i32, Reverse<u64>)>,
    backoff: Ordered<Reverse<(Time, u64)>>,
    parked: BTreeMap<ClassId, Parked>,
    flushes: BTreeSet<(Time, PodKey)>,
    arrivals: u64,
}

impl Queue {
    pub(super) fn new(initial_backoff: SimDuration, max_backoff: SimDuration, flush: SimDuration) -> Queue {
        Queue { initial_backoff, max_backoff, flush, ..Queue::default() }
    }

    pub(super) fn push(&mut self, pod: PodKey, class: ClassId, priority: i32, now: Time) {
        let arrival = self.arrive();
        let waiting =
            Waiting { class, priority, attempts: 0, arrival, since: now, ready_at: now, state: State::Active };
        let before = self.waiting.insert(pod, waiting);
        assert!(before.is_none(), "pod {} is already queued", pod.0);
        self.active.push(pod, (priority, Reverse(arrival)));
    }

    /// Takes the next pod to schedule. The caller must then call `done` if it was placed, or `park` if not.
    pub(super) fn pop(&mut self) -> Option<(PodKey, ClassId)> {
        let (pod, _) = self.active.pop()?;
        let waiting = self.waiting.get_mut(&pod).expect("an active pod is queued");
        waiting.attempts += 1;
        Some((pod, waiting.class))
    }

    /// Whether a pod is pending.
    pub(super) fn contains(&self, pod: PodKey) -> bool {
        self.waiting.contains_key(&pod)
    }

    /// Removes a pod from the queue, and returns whether it was pending.
    pub(super) fn done(&mut self, pod: PodKey) -> bool {
        let Some(waiting) = self.waiting.get(&pod).copied() else { return false };
        self.leave(pod, &waiting);
        self.waiting.remove(&pod);
        true
    }

    /// Moves a pod to the unschedulable queue after a failed attempt. `refused_by` is the bit set of the filters that
    /// rejected it.
    pub(super) fn park(&mut self, pod: PodKey, now: Time, refused_by: u32) {
        let arrival = self.arrive();
        let flush_at = now + self.flush;
        let waiting = self.waiting.get_mut(&pod).expect("an attempted pod is still queued");
        waiting.arrival = arrival;
        waiting.ready_at = now + backoff(self.initial_backoff, self.max_backoff, waiting.attempts);
        waiting.state = State::Parked { flush_at };
        self.flushes.insert((flush_at, pod));
        let parked = self.parked.entry(waiting.class).or_default();
        parked.pods.insert(pod);
        parked.refused_by |= refused_by;
    }

    /// Returns the classes that have unschedulable pods, each with the bit set of the filters that rejected them.
    pub(super) fn parked(&self) -> impl Iterator<Item = (ClassId, u32)> + '_ {
        self.parked.iter().map(|(&class, parked)| (class, parked.refused_by))
    }

    /// The pods with at least one failed scheduling attempt, in key order.
    pub(super) fn tried(&self) -> impl Iterator<Item = Unplaced> + '_ {
        let tried = self.waiting.iter().filter(|(_, waiting)| waiting.attempts > 0);
        tried.map(|(&pod, waiting)| Unplaced { pod, class: waiting.class, since: waiting.since })
    }

    /// Requeues the unschedulable pods of a class, after an event that may let them fit.
    pub(super) fn wake_class(&mut self, class: ClassId, now: Time) {
        let parked: Option<Vec<PodKey>> = self.parked.get(&class).map(|parked| parked.pods.iter().copied().collect());
        for pod in parked.unwrap_or_default() {
            self.wake_pod(pod, now);
        }
    }

    /// Moves an unschedulable pod to the active queue, or to the backoff queue if its backoff has not expired.
    pub(super) fn wake_pod(&mut self, pod: PodKey, now: Time) {
        let Some(waiting) = self.waiting.get(&pod).copied() else { return };
        if !matches!(waiting.state, State::Parked { .. }) {
            return;
        }
        self.leave(pod, &waiting);
        let is_ready = waiting.ready_at <= now;
        let state = if is_ready { State::Active } else { State::BackingOff };
        self.waiting.insert(pod, Waiting { state, ..waiting });
        if is_ready {
            self.active.push(pod, (waiting.priority, Reverse(waiting.arrival)));
        } else {
            self.backoff.push(pod, Reverse((waiting.ready_at, waiting.arrival)));
        }
    }

    /// Requeues the pods whose backoff has expired, or that have been unschedulable for the `flush` interval.
    pub(super) fn wake(&mut self, now: Time) {
        while let Some((_, &Reverse((ready_at, _)))) = self.backoff.peek()
            && ready_at <= now
        {
            let (pod, _) = self.backoff.pop().expect("the back-off queue is not empty");
            let waiting = self.waiting.get_mut(&pod).expect("a pod in back-off is queued");
            waiting.state = State::Active;
            self.active.push(pod, (waiting.priority, Reverse(waiting.arrival)));
        }
        while let Some(&(flush_at, pod)) = self.flushes.first()
            && flush_at <= now
        {
            self.wake_pod(pod, now);
        }
    }

    /// When [`wake`](Queue::wake) would next move a pod.
    pub(super) fn wake_at(&self) -> Option<Time> {
        let ready_at = self.backoff.peek().map(|(_, &Reverse((ready_at, _)))| ready_at);
        let flush_at = self.flushes.first().map(|&(flush_at, _)| flush_at);
        ready_at.into_iter().chain(flush_at).min()
    }

    pub(super) fn has_active(&self) -> bool {
        !self.active.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    fn arrive(&mut self) -> u64 {
        self.arrivals += 1;
        self.arrivals
    }

    /// Takes a pod out of the queue that it is in.
    fn leave(&mut self, pod: PodKey, waiting: &Waiting) {
        match waiting.state {
            State::Active => {
                self.active.remove(&pod);
            }
            State::BackingOff => {
                self.backoff.remove(&pod);
            }
            State::Parked { flush_at } => {
                self.flushes.remove(&(flush_at, pod));
                let parked = self.parked.get_mut(&waiting.class).expect("a parked pod's class has parked pods");
                parked.pods.remove(&pod);
                if parked.pods.is_empty() {
                    self.parked.remove(&waiting.class);
                }
            }
        }
    }
}

/// The backoff after `attempts` failed attempts, which doubles from `initial` up to `max`.
fn backoff(initial: SimDuration, max: SimDuration, attempts: u32) -> SimDuration {
    let doublings = attempts.saturating_sub(1).min(32);
    SimDuration::from_nanos(initial.as_nanos().saturating_mul(1 << doublings)).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: SimDuration = SimDuration::from_secs(1);

    #[test]
    fn backoff_doubles_up_to_the_maximum() {
        let seconds = |attempts| backoff(SECOND, SimDuration::from_secs(10), attempts).as_secs_f64();
        assert_eq!([1, 2, 3, 4, 5, 40].map(seconds), [1.0, 2.0, 4.0, 8.0, 10.0, 10.0]);
    }

    #[test]
    fn pods_are_dequeued_by_priority_and_then_in_arrival_order() {
        let mut queue = Queue::new(SECOND, SECOND, SECOND);
        for (pod, priority) in [(1, 0), (2, 5), (3, 0), (4, 5)] {
            queue.push(PodKey(pod), ClassId(0), priority, Time::ZERO);
        }
        let order: Vec<u64> = std::iter::from_fn(|| queue.pop()).map(|(pod, _)| pod.0).collect();
        assert_eq!(order, [2, 4, 1, 3]);
    }

    #[test]
    fn an_unschedulable_pod_is_retried_after_a_cluster_event_and_its_backoff() {
        let mut queue = Queue::new(SECOND, SimDuration::from_secs(10), SimDuration::from_secs(300));
        queue.push(PodKey(1), ClassId(0), 0, Time::ZERO);
        queue.pop();
        queue.park(PodKey(1), Time::ZERO, 1);
        assert_eq!(queue.wake_at(), Some(Time::ZERO + SimDuration::from_secs(300)));
        queue.wake_class(ClassId(0), Time::ZERO);
        assert_eq!(queue.wake_at(), Some(Time::ZERO + SECOND));
        assert!(!queue.has_active());
        queue.wake(Time::ZERO + SECOND);
        assert_eq!(queue.pop(), Some((PodKey(1), ClassId(0))));
        queue.park(PodKey(1), Time::ZERO + SECOND, 1);
        queue.wake(Time::ZERO + SimDuration::from_secs(301));
        assert!(queue.has_active());
        assert!(queue.done(PodKey(1)));
        assert_eq!((queue.len(), queue.wake_at(), queue.has_active()), (0, None, false));
    }
}
