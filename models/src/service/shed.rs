//! Load shedding: a replica rejects requests that have queued too long, so that it can serve the others in time.
//!
//! Behind a long queue, every response arrives after its caller has given up, so all work is wasted. The decision to
//! shed is made when a worker dequeues a request. [`Shedding::CoDel`] follows RFC 8289: a queue that drains regularly
//! is harmless, but if even the shortest wait in an interval exceeds the target, requests are dropped at an increasing
//! rate. Facebook's "Fail at Scale" (2015) applies a similar rule to requests.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

/// Load shedding: which queued requests a replica rejects instead of serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Shedding {
    /// Rejects requests that have queued for longer than this duration. A request is rejected when it reaches the front
    /// of the queue, so it counts as waiting until then.
    Waited(SimDuration),
    /// Controlled Delay (RFC 8289): rejects requests at an increasing rate while queueing delay stays above a target.
    CoDel {
        /// Acceptable standing queue delay. Default: 5ms. Upstream: Linux `tc codel target`.
        #[serde(default = "target")]
        target: SimDuration,
        /// Time for which the delay may exceed `target` before shedding starts. Use a few times the request latency.
        /// Default: 100ms. Upstream: Linux `tc codel interval`.
        #[serde(default = "interval")]
        interval: SimDuration,
    },
}

fn target() -> SimDuration {
    SimDuration::from_millis(5)
}

fn interval() -> SimDuration {
    SimDuration::from_millis(100)
}

impl Shedding {
    /// Returns an error if the settings are invalid.
    pub fn validate(&self) -> Result<(), SettingsError> {
        match *self {
            Shedding::Waited(span) => refuse!(span == SimDuration::ZERO, "", "must be longer than 0s"),
            Shedding::CoDel { target, interval } => {
                refuse!(target == SimDuration::ZERO, "target", "must be longer than 0s");
                refuse!(target >= interval, "target", "{target} must be less than `interval` ({interval})");
            }
        }
        Ok(())
    }
}

/// The load-shedding state of one replica's queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shedder {
    settings: Shedding,
    /// The time at which the delay will have been above the target for a whole interval (`first_above_time`).
    above_until: Option<Time>,
    /// `dropping` is whether CoDel is in its dropping state, `next` is the time of the next drop, and `count` is the
    /// drop count.
    dropping: bool,
    next: Time,
    count: u32,
    /// The drop count when the dropping state was last entered.
    last_count: u32,
    before: Before,
}

/// What happened to the previous request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Before {
    Served,
    /// The previous request was the first to be dropped after CoDel entered its dropping state.
    First,
    Dropped,
}

impl Shedder {
    pub(crate) fn new(settings: Shedding) -> Shedder {
        Shedder {
            settings,
            above_until: None,
            dropping: false,
            next: Time::ZERO,
            count: 0,
            last_count: 0,
            before: Before::Served,
        }
    }

    /// Whether to shed a request that has queued for `waited`. `is_last` means that the queue is now empty.
    pub(crate) fn drops(&mut self, now: Time, waited: SimDuration, is_last: bool) -> bool {
        let (target, interval) = match self.settings {
            Shedding::Waited(span) => return waited > span,
            Shedding::CoDel { target, interval } => (target, interval),
        };
        let is_late = if waited < target || is_last {
            self.above_until = None;
            false
        } else {
            now >= *self.above_until.get_or_insert(now + interval)
        };
        let later = |from: Time, count: u32| from + interval.scale(1.0 / f64::from(count).sqrt());
        match std::mem::replace(&mut self.before, Before::Served) {
            // The request after the first drop is always served.
            Before::First => return false,
            Before::Dropped if is_late => self.next = later(self.next, self.count),
            Before::Dropped | Before::Served => {}
        }
        if self.dropping {
            self.dropping = is_late;
            let drops = is_late && now >= self.next;
            if drops {
                self.count += 1;
                self.before = Before::Dropped;
            }
            return drops;
        }
        if is_late {
            self.dropping = true;
            // If CoDel was dropping recently, resume near its previous drop rate instead of starting again from the
            // lowest rate.
            let made = self.count - self.last_count;
            self.count = if made > 1 && now.since(self.next) < interval * 16 { made } else { 1 };
            self.last_count = self.count;
            self.next = later(now, self.count);
            self.before = Before::First;
        }
        is_late
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The queueing delays of served requests, when requests of 10 ms arrive at twice the capacity of one worker.
    fn waits(shedding: Option<Shedding>) -> Vec<SimDuration> {
        let mut shedder = shedding.map(Shedder::new);
        let mut now = Time::ZERO;
        let mut waits = Vec::new();
        let mut came = 0;
        while waits.len() < 2_000 {
            let arrived = Time::ZERO + SimDuration::from_millis(5) * came;
            came += 1;
            now = now.max(arrived);
            let waited = now.since(arrived);
            let is_last = now < arrived + SimDuration::from_millis(5);
            if !shedder.as_mut().is_some_and(|shedder| shedder.drops(now, waited, is_last)) {
                waits.push(waited);
                now = now + SimDuration::from_millis(10);
            }
        }
        waits.split_off(1_000)
    }

    #[test]
    fn shedding_bounds_the_queueing_delay_of_served_requests() {
        let longest = |shedding| waits(shedding).into_iter().max().expect("some requests were served");
        assert!(longest(None) > SimDuration::from_secs(5));
        assert!(longest(Some(Shedding::Waited(SimDuration::from_millis(50)))) <= SimDuration::from_millis(50));
    }

    /// A reference implementation of CoDel that follows the pseudocode in RFC 8289.
    #[derive(Default)]
    struct Rfc {
        first_above: u64,
        next: u64,
        count: u32,
        last_count: u32,
        dropping: bool,
    }

    const TARGET: u64 = 5_000_000;
    const INTERVAL: u64 = 100_000_000;

    impl Rfc {
        fn law(from: u64, count: u32) -> u64 {
            (Time::from_nanos(from) + SimDuration::from_nanos(INTERVAL).scale(1.0 / f64::from(count).sqrt())).as_nanos()
        }

        fn late(&mut self, now: u64, packet: (u64, bool)) -> bool {
            let (waited, is_last) = packet;
            if waited < TARGET || is_last {
                self.first_above = 0;
                return false;
            }
            if self.first_above == 0 {
                self.first_above = now + INTERVAL;
            }
            now >= self.first_above
        }

        /// Returns the number of packets dropped before one is served.
        fn dequeue(&mut self, now: u64, queue: &mut impl Iterator<Item = (u64, bool)>) -> Option<usize> {
            let mut dropped = 0;
            let mut late = self.late(now, queue.next()?);
            if self.dropping {
                self.dropping = late;
                while self.dropping && now >= self.next {
                    dropped += 1;
                    self.count += 1;
                    late = self.late(now, queue.next()?);
                    if late { self.next = Rfc::law(self.next, self.count) } else { self.dropping = false }
                }
            } else if late {
                dropped += 1;
                self.late(now, queue.next()?);
                self.dropping = true;
                let delta = self.count - self.last_count;
                self.count = if delta > 1 && now.saturating_sub(self.next) < 16 * INTERVAL { delta } else { 1 };
                self.next = Rfc::law(now, self.count);
                self.last_count = self.count;
            }
            Some(dropped)
        }
    }

    proptest::proptest! {
        #[test]
        fn codel_matches_the_rfc_8289_pseudocode(line in proptest::collection::vec((0u64..40, 0u64..30, 0u8..20), 0..2_000)) {
            let mut shedder = Shedder::new(Shedding::CoDel { target: target(), interval: interval() });
            let (mut rfc, mut now) = (Rfc::default(), 1_000_000_000);
            let mut packets = line.iter().map(|&(waited, _, last)| (waited * 1_000_000, last == 0)).peekable();
            let mut again = packets.clone();
            let mut steps = line.iter().map(|step| step.1 * 1_000_000);
            while let Some(dropped) = rfc.dequeue(now, &mut packets) {
                let verdicts: Vec<bool> = again.by_ref().take(dropped + 1)
                    .map(|(waited, last)| shedder.drops(Time::from_nanos(now), SimDuration::from_nanos(waited), last)).collect();
                let expected: Vec<bool> = (0..=dropped).map(|index| index < dropped).collect();
                proptest::prop_assert_eq!(verdicts, expected);
                now += steps.next().unwrap_or(1);
            }
        }
    }
}
