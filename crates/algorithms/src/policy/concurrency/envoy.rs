//! Envoy's gradient controller for adaptive concurrency.
//!
//! The controller periodically lowers the limit to measure the latency without queueing (minRTT). Between measurements,
//! it multiplies the limit by the gradient, which is the ratio of minRTT to the current latency percentile (the median
//! by default). It then adds the square root of the result as headroom, so that the limit can grow.
//!
//! Source: Envoy's `gradient_controller.cc`. Envoy uses timers; this model catches up when the next call starts or
//! ends.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::stats::Histogram;
use sim_core::{Draw, Ratio, RequestRng, SettingsError, SimDuration, Time};

use super::{Estimate, EstimateSettings, Sample};
use crate::support::validation::refuse;

/// Envoy's gradient controller: adjusts the limit by comparing current latency with latency without queueing (minRTT).
///
/// Limitations: the limit is updated when a call starts or ends, not on a timer.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EnvoyGradient {
    /// Interval between updates of the limit. Default: 100ms. Upstream: Envoy `concurrency_update_interval`.
    pub interval: SimDuration,
    /// Interval between minRTT measurements, before jitter. Default: 60s. Upstream: Envoy
    /// `min_rtt_calc_params.interval`.
    pub measure_every: SimDuration,
    /// Maximum random delay of a minRTT measurement, as a percentage of `measure_every`. It keeps proxies from
    /// measuring at the same time. Default: 15%. Upstream: Envoy `min_rtt_calc_params.jitter`.
    pub jitter: Ratio,
    /// Number of calls sampled per minRTT measurement. Default: 50. Upstream: Envoy
    /// `min_rtt_calc_params.request_count`.
    pub measure_calls: u32,
    /// Minimum concurrency limit, which also applies while minRTT is measured. Default: 3. Upstream: Envoy
    /// `min_rtt_calc_params.min_concurrency`.
    pub min: u32,
    /// Maximum concurrency limit. Default: 1000. Upstream: Envoy `max_concurrency_limit`.
    pub max: u32,
    /// Tolerated latency increase, as a percentage of minRTT. Default: 25%. Upstream: Envoy
    /// `min_rtt_calc_params.buffer`.
    pub buffer: Ratio,
    /// Latency percentile that summarises the sampled calls. Default: 50%. Upstream: Envoy
    /// `sample_aggregate_percentile`.
    pub percentile: Ratio,
}

impl Default for EnvoyGradient {
    fn default() -> EnvoyGradient {
        EnvoyGradient {
            interval: SimDuration::from_millis(100),
            measure_every: SimDuration::from_secs(60),
            jitter: Ratio::new(0.15),
            measure_calls: 50,
            min: 3,
            max: 1_000,
            buffer: Ratio::new(0.25),
            percentile: Ratio::new(0.5),
        }
    }
}

impl EstimateSettings for EnvoyGradient {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.interval == SimDuration::ZERO, "interval", "must be longer than 0s");
        refuse!(self.measure_every == SimDuration::ZERO, "measure_every", "must be longer than 0s");
        refuse!(self.measure_calls == 0, "measure_calls", "must be at least 1");
        refuse!(self.min == 0, "min", "must be at least 1");
        refuse!(self.min > self.max, "min", "{} must be at most `max` ({})", self.min, self.max);
        refuse!(self.percentile > Ratio::ONE, "percentile", "must be at most 100%");
        Ok(())
    }

    fn build(&self) -> Box<dyn Estimate> {
        Box::new(Controller {
            settings: *self,
            limit: self.min,
            measurement: Some(Measuring { since: Time::ZERO, before: self.min }),
            min_rtt: SimDuration::ZERO,
            latencies: Histogram::default(),
            changes_at: Time::MAX,
            measures_at: Time::MAX,
            windows_at_min: 0,
        })
    }
}

/// The number of consecutive windows at the minimum limit after which minRTT is measured again.
const REMEASURE_AFTER_WINDOWS: u32 = 5;

/// A minRTT measurement in progress.
#[derive(Clone, Copy)]
struct Measuring {
    since: Time,
    /// The limit to restore after the measurement.
    before: u32,
}

#[derive(Clone)]
struct Controller {
    settings: EnvoyGradient,
    limit: u32,
    measurement: Option<Measuring>,
    min_rtt: SimDuration,
    /// The latencies sampled since the last update.
    latencies: Histogram,
    changes_at: Time,
    measures_at: Time,
    /// The number of consecutive windows at the minimum limit.
    windows_at_min: u32,
}

impl Controller {
    /// Catches up with the timers that have expired by `now`: performs the limit updates, and starts a minRTT
    /// measurement if one is due.
    fn catch_up(&mut self, now: Time) {
        while self.measurement.is_none() && self.changes_at.min(self.measures_at) <= now {
            if self.measures_at <= self.changes_at {
                self.measurement = Some(Measuring { since: self.measures_at, before: self.limit });
                self.limit = self.settings.min;
                self.windows_at_min = 0;
                self.latencies.clear();
            } else if self.latencies.is_empty() {
                // Skip empty windows, which do not change the limit.
                let interval = self.settings.interval;
                let windows = now.min(self.measures_at).since(self.changes_at).as_nanos() / interval.as_nanos() + 1;
                self.changes_at = self.changes_at + interval * windows;
            } else {
                self.update_limit();
                self.changes_at = self.changes_at + self.settings.interval;
            }
        }
    }

    fn take_sample_rtt(&mut self) -> SimDuration {
        let nanos = self.latencies.quantile(self.settings.percentile.fraction());
        self.latencies.clear();
        SimDuration::from_nanos(nanos.max(1))
    }

    fn update_limit(&mut self) {
        let EnvoyGradient { min, max, buffer, .. } = self.settings;
        let target_rtt = self.min_rtt.as_nanos() as f64 * (1.0 + buffer.fraction());
        let gradient = (target_rtt / self.take_sample_rtt().as_nanos() as f64).clamp(0.5, 2.0);
        let limit = f64::from(self.limit) * gradient;
        let limit = ((limit + limit.sqrt()) as u32).clamp(min, max);
        self.windows_at_min = if limit == min && self.limit == min { self.windows_at_min + 1 } else { 0 };
        self.limit = limit;
        if self.windows_at_min >= REMEASURE_AFTER_WINDOWS {
            self.measures_at = self.changes_at;
        }
    }
}

impl Estimate for Controller {
    fn heeds_errors(&self) -> bool {
        true
    }

    fn limit(&mut self, now: Time, _rng: &mut RequestRng) -> u32 {
        self.catch_up(now);
        self.limit
    }

    fn ended(&mut self, now: Time, sample: Sample, rng: &mut RequestRng) {
        self.catch_up(now);
        let Some(Measuring { since, before }) = self.measurement else {
            return self.latencies.record(sample.latency.as_nanos());
        };
        // Ignore calls that started before the measurement, because they may have queued.
        if now < since + sample.latency {
            return;
        }
        self.latencies.record(sample.latency.as_nanos());
        if self.latencies.count() >= u64::from(self.settings.measure_calls) {
            self.min_rtt = self.take_sample_rtt();
            (self.limit, self.measurement) = (before, None);
            let EnvoyGradient { interval, measure_every, jitter, .. } = self.settings;
            self.changes_at = now + interval;
            self.measures_at = now + measure_every + measure_every.scale(jitter.fraction() * rng.unit());
        }
    }
}
