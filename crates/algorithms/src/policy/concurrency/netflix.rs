//! The AIMD, Gradient2 and Vegas algorithms of Netflix's concurrency-limits library, with its defaults.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, Ratio, RequestRng, SettingsError, SimDuration, Time};

use super::{Estimate, EstimateSettings, Sample};
use crate::support::validation::refuse;

fn check_range(first: u32, min: u32, max: u32) -> Result<(), SettingsError> {
    refuse!(min == 0, "min", "must be at least 1");
    refuse!(min > max, "min", "{min} must be at most `max` ({max})");
    refuse!(!(min..=max).contains(&first), "first", "must be from {min} to {max}, found {first}");
    Ok(())
}

/// Additive increase, multiplicative decrease (AIMD) of the concurrency limit.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Aimd {
    /// Initial concurrency limit. Default: 20. Upstream: Netflix concurrency-limits `initialLimit`.
    pub first: u32,
    /// Minimum concurrency limit. Default: 20. Upstream: Netflix concurrency-limits `minLimit`.
    pub min: u32,
    /// Maximum concurrency limit. Default: 200. Upstream: Netflix concurrency-limits `maxLimit`.
    pub max: u32,
    /// Percentage of the limit that remains after a dropped call. Default: 90%. Upstream: Netflix concurrency-limits
    /// `backoffRatio`.
    pub backoff: Ratio,
    /// Latency above which a call counts as dropped. Default: 5s. Upstream: Netflix concurrency-limits `timeout`.
    pub slow: SimDuration,
}

impl Default for Aimd {
    fn default() -> Aimd {
        Aimd { first: 20, min: 20, max: 200, backoff: Ratio::new(0.9), slow: SimDuration::from_secs(5) }
    }
}

impl EstimateSettings for Aimd {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.backoff >= Ratio::ONE, "backoff", "must be less than 100%, found {}", self.backoff);
        check_range(self.first, self.min, self.max)
    }

    fn build(&self) -> Box<dyn Estimate> {
        Box::new(AimdLimit { settings: *self, limit: self.first })
    }
}

#[derive(Clone)]
struct AimdLimit {
    settings: Aimd,
    limit: u32,
}

impl Estimate for AimdLimit {
    fn limit(&mut self, _now: Time, _rng: &mut RequestRng) -> u32 {
        self.limit
    }

    fn ended(&mut self, _now: Time, sample: Sample, _rng: &mut RequestRng) {
        let Aimd { min, max, backoff, slow, .. } = self.settings;
        if sample.dropped || sample.latency > slow {
            self.limit = (f64::from(self.limit) * backoff.fraction()) as u32;
        } else if 2 * u64::from(sample.in_flight) >= u64::from(self.limit) {
            self.limit += 1;
        }
        self.limit = self.limit.clamp(min, max);
    }
}

/// Netflix's Gradient2: adjusts the concurrency limit by comparing current latency with its long-term average.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Gradient2 {
    /// Initial concurrency limit. Default: 20. Upstream: Netflix concurrency-limits `initialLimit`.
    pub first: u32,
    /// Minimum concurrency limit. Default: 20. Upstream: Netflix concurrency-limits `minLimit`.
    pub min: u32,
    /// Maximum concurrency limit. Default: 200. Upstream: Netflix concurrency-limits `maxConcurrency`.
    pub max: u32,
    /// Percentage of each computed change that is applied. Default: 20%. Upstream: Netflix concurrency-limits
    /// `smoothing`.
    pub smoothing: Ratio,
    /// Number of calls added to the limit as an allowance for queueing. Default: 4. Upstream: Netflix
    /// concurrency-limits `queueSize`.
    pub queue: u32,
    /// Ratio of current to long-term latency that is tolerated before the limit falls. Default: 1.5. Upstream: Netflix
    /// concurrency-limits `rttTolerance`.
    pub tolerance: f64,
    /// Number of calls in the long-term latency average. Default: 600. Upstream: Netflix concurrency-limits
    /// `longWindow`.
    pub long_run: u32,
}

impl Default for Gradient2 {
    fn default() -> Gradient2 {
        let smoothing = Ratio::new(0.2);
        Gradient2 { first: 20, min: 20, max: 200, smoothing, queue: 4, tolerance: 1.5, long_run: 600 }
    }
}

impl EstimateSettings for Gradient2 {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.smoothing == Ratio::ZERO, "smoothing", "must be greater than 0%");
        refuse!(self.smoothing > Ratio::ONE, "smoothing", "must be at most 100%");
        refuse!(!(self.tolerance.is_finite() && self.tolerance >= 1.0), "tolerance", "must be at least 1");
        refuse!(self.long_run == 0, "long_run", "must be at least 1");
        check_range(self.first, self.min, self.max)
    }

    fn build(&self) -> Box<dyn Estimate> {
        Box::new(GradientLimit { settings: *self, limit: self.first.into(), long: Mean::default() })
    }
}

/// The number of initial samples that are averaged without exponential weighting.
const WARM_UP: u32 = 10;

/// An exponentially weighted moving average.
#[derive(Clone, Copy, Default)]
struct Mean {
    count: u32,
    sum: f64,
    value: f64,
}

impl Mean {
    fn add(&mut self, sample: f64, calls: u32) -> f64 {
        if self.count < WARM_UP {
            self.count += 1;
            self.sum += sample;
            self.value = self.sum / f64::from(self.count);
        } else {
            let factor = 2.0 / (f64::from(calls) + 1.0);
            self.value = self.value * (1.0 - factor) + sample * factor;
        }
        self.value
    }
}

#[derive(Clone)]
struct GradientLimit {
    settings: Gradient2,
    limit: f64,
    long: Mean,
}

impl Estimate for GradientLimit {
    fn limit(&mut self, _now: Time, _rng: &mut RequestRng) -> u32 {
        self.limit as u32
    }

    fn ended(&mut self, _now: Time, sample: Sample, _rng: &mut RequestRng) {
        let Gradient2 { min, max, smoothing, queue, tolerance, long_run, .. } = self.settings;
        let short = (sample.latency.as_nanos() as f64).max(1.0);
        let long = self.long.add(short, long_run);
        // A long-term average far above the current latency stems from a past overload, so decay it faster.
        if long / short > 2.0 {
            self.long.value *= 0.95;
        }
        // Leave the limit unchanged while less than half of it is in use: such a sample says nothing about the
        // capacity.
        if f64::from(sample.in_flight) < self.limit / 2.0 {
            return;
        }
        let gradient = (tolerance * long / short).clamp(0.5, 1.0);
        let wanted = self.limit * gradient + f64::from(queue);
        let smoothing = smoothing.fraction();
        self.limit = (self.limit * (1.0 - smoothing) + wanted * smoothing).clamp(min.into(), max.into());
    }
}

/// TCP Vegas: adjusts the concurrency limit to the queue length estimated from the lowest observed latency.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Vegas {
    /// Initial concurrency limit. Default: 20. Upstream: Netflix concurrency-limits `initialLimit`.
    pub first: u32,
    /// Maximum concurrency limit. Default: 1000. Upstream: Netflix concurrency-limits `maxConcurrency`.
    pub max: u32,
    /// Percentage of each computed change that is applied. Default: 100%. Upstream: Netflix concurrency-limits
    /// `smoothing`.
    pub smoothing: Ratio,
    /// The number of calls between resets of the lowest observed latency, as a multiple of the concurrency limit. That
    /// number is multiplied by a random factor from 0.5 to 1. For example, a value of 30 and a limit of 20 give a reset
    /// after 300 to 600 calls. A value of 0 disables resets. Default: 30. Upstream: Netflix concurrency-limits
    /// `probeMultiplier`.
    pub forget: u32,
}

impl Default for Vegas {
    fn default() -> Vegas {
        Vegas { first: 20, max: 1_000, smoothing: Ratio::ONE, forget: 30 }
    }
}

impl EstimateSettings for Vegas {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.smoothing == Ratio::ZERO, "smoothing", "must be greater than 0%");
        refuse!(self.smoothing > Ratio::ONE, "smoothing", "must be at most 100%");
        check_range(self.first, 1, self.max)
    }

    fn build(&self) -> Box<dyn Estimate> {
        Box::new(VegasLimit { settings: *self, limit: self.first.into(), fastest: None, calls: 0, jitter: None })
    }
}

#[derive(Clone)]
struct VegasLimit {
    settings: Vegas,
    limit: f64,
    fastest: Option<SimDuration>,
    /// The number of calls since the lowest latency was reset.
    calls: u64,
    /// A random factor, from 0.5 to 1, that scales the interval until the lowest latency is next reset. It is sampled
    /// on demand.
    jitter: Option<f64>,
}

impl VegasLimit {
    fn reset_due(&mut self, rng: &mut RequestRng) -> bool {
        if self.settings.forget == 0 {
            return false;
        }
        self.calls += 1;
        let jitter = *self.jitter.get_or_insert_with(|| 0.5 + 0.5 * rng.unit());
        let is_over = jitter * f64::from(self.settings.forget) * self.limit <= self.calls as f64;
        if is_over {
            (self.calls, self.jitter) = (0, None);
        }
        is_over
    }
}

impl Estimate for VegasLimit {
    fn limit(&mut self, _now: Time, _rng: &mut RequestRng) -> u32 {
        self.limit as u32
    }

    fn ended(&mut self, _now: Time, sample: Sample, rng: &mut RequestRng) {
        let reset_due = self.reset_due(rng);
        let Some(fastest) = self.fastest.filter(|fastest| !reset_due && sample.latency >= *fastest) else {
            self.fastest = Some(sample.latency);
            return;
        };
        let queued_fraction = 1.0 - fastest.as_nanos() as f64 / (sample.latency.as_nanos() as f64).max(1.0);
        let queue_length = (self.limit * queued_fraction).ceil();
        let step = f64::from((self.limit as u32).max(1).ilog10().max(1));
        let wanted = if sample.dropped {
            self.limit - step
        } else if 2.0 * f64::from(sample.in_flight) < self.limit {
            return;
        } else if queue_length <= step {
            self.limit + 6.0 * step
        } else if queue_length < 3.0 * step {
            self.limit + step
        } else if queue_length > 6.0 * step {
            self.limit - step
        } else {
            return;
        };
        let smoothing = self.settings.smoothing.fraction();
        let wanted = wanted.clamp(1.0, self.settings.max.into());
        self.limit = (1.0 - smoothing) * self.limit + smoothing * wanted;
    }
}
