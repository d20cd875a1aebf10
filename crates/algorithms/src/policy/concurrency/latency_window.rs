//! Aggregates the calls of a time window into one sample with their mean latency. Source: Netflix's `WindowedLimit`.

use sim_core::{RequestRng, SimDuration, Time};

use super::{Estimate, Sample};

/// The minimum number of calls for a window to produce a sample.
const MIN_CALLS: u32 = 10;
/// Calls faster than this are ignored, because they did no real work.
const MIN_LATENCY: SimDuration = SimDuration::from_micros(100);

/// Wraps an estimator, and passes it one aggregated sample per window.
#[derive(Clone)]
pub(super) struct Windowed {
    estimate: Box<dyn Estimate>,
    length: SimDuration,
    ends: Time,
    calls: u32,
    took: SimDuration,
    in_flight: u32,
    dropped: bool,
}

impl Windowed {
    pub(super) fn new(estimate: Box<dyn Estimate>, length: SimDuration) -> Windowed {
        Windowed { estimate, length, ends: Time::ZERO, calls: 0, took: SimDuration::ZERO, in_flight: 0, dropped: false }
    }
}

impl Estimate for Windowed {
    fn limit(&mut self, now: Time, rng: &mut RequestRng) -> u32 {
        self.estimate.limit(now, rng)
    }

    fn ended(&mut self, now: Time, sample: Sample, rng: &mut RequestRng) {
        if sample.latency < MIN_LATENCY {
            return;
        }
        self.in_flight = self.in_flight.max(sample.in_flight);
        if sample.dropped {
            self.dropped = true;
        } else {
            self.calls += 1;
            self.took += sample.latency;
        }
        if now <= self.ends {
            return;
        }
        if self.calls >= MIN_CALLS {
            let latency = self.took / u64::from(self.calls);
            let sample = Sample { latency, in_flight: self.in_flight, dropped: self.dropped };
            self.estimate.ended(now, sample, rng);
        }
        self.ends = now + self.length;
        (self.calls, self.took, self.in_flight, self.dropped) = (0, SimDuration::ZERO, 0, false);
    }
}
