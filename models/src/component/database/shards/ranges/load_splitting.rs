//! Load-based range splitting, as in CockroachDB.
//!
//! The request rate of each range is measured every second. While it exceeds the threshold, keys are sampled, and the
//! requests to the left and right of each sample are counted. After ten seconds, the range splits at the sample that
//! balances the load best. If no sample balances it, as with a single hot key, the range does not split.
//!
//! Source: CockroachDB, `pkg/kv/kvserver/split`.
//!
//! Not modelled: multi-key scans, and the one-minute wait between split suggestions (the first suggestion is always
//! applied).

use sim_core::{Draw, Rate, RequestRng, SimDuration, Time};

const COUNTED_FOR: SimDuration = SimDuration::from_secs(1);
const SAMPLED_FOR: SimDuration = SimDuration::from_secs(10);
const SAMPLES: usize = 20;
/// A sampled key can become the split point only after this many requests have been counted to its left and right.
const REQUESTS_MIN: u64 = 100;

/// Measures the request rate of one range, and decides where to split it.
#[derive(Clone, Debug)]
pub(super) struct Decider {
    threshold: Rate,
    since: Time,
    requests: u64,
    finder: Option<Box<Finder>>,
}

/// Samples the keys of a hot range to find the split point that divides its requests most evenly.
#[derive(Clone, Debug)]
struct Finder {
    since: Time,
    requests: u64,
    samples: Vec<Sample>,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    position: u64,
    left: u64,
    right: u64,
}

impl Decider {
    pub(super) fn new(now: Time, threshold: Rate) -> Decider {
        Decider { threshold, since: now, requests: 0, finder: None }
    }

    pub(super) fn record(&mut self, now: Time, position: u64, rng: &mut RequestRng) {
        self.requests += 1;
        self.count(now);
        if let Some(finder) = &mut self.finder {
            finder.record(position, rng);
        }
    }

    fn count(&mut self, now: Time) {
        let span = now.since(self.since);
        if span < COUNTED_FOR {
            return;
        }
        if self.requests as f64 / span.as_secs_f64() < self.threshold.as_per_second() {
            self.finder = None;
        } else if self.finder.is_none() {
            self.finder = Some(Box::new(Finder { since: now, requests: 0, samples: Vec::with_capacity(SAMPLES) }));
        }
        (self.since, self.requests) = (now, 0);
    }

    /// If the range should split, returns the split point: the first position of the right half.
    pub(super) fn split_at(&mut self, now: Time) -> Option<u64> {
        self.count(now);
        self.finder.as_ref().filter(|finder| now.since(finder.since) > SAMPLED_FOR)?.best()
    }
}

impl Finder {
    /// Records a request. Reservoir sampling gives each request the same probability of being a sample.
    fn record(&mut self, position: u64, rng: &mut RequestRng) {
        let sample = Sample { position, left: 0, right: 0 };
        self.requests += 1;
        if self.samples.len() < SAMPLES {
            return self.samples.push(sample);
        }
        if let Some(replaced) = self.samples.get_mut(rng.below(self.requests as usize)) {
            *replaced = sample;
            return;
        }
        for sample in &mut self.samples {
            let side = if position < sample.position { &mut sample.left } else { &mut sample.right };
            *side += 1;
        }
    }

    fn best(&self) -> Option<u64> {
        let difference = |sample: &Sample| {
            let least = sample.left.min(sample.right);
            let most = sample.left.max(sample.right);
            // The imbalance in parts per million, as an integer so that it can be ordered.
            (most - least) * 1_000_000 / (most + least)
        };
        let counted = self.samples.iter().filter(|sample| sample.left + sample.right >= REQUESTS_MIN);
        let (difference, best) =
            counted.map(|sample| (difference(sample), sample.position)).min_by_key(|best| best.0)?;
        (difference < 250_000).then_some(best)
    }
}
