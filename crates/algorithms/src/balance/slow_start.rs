//! Slow start: a backend's weight rises gradually after it enters service.
//!
//! The weight is multiplied by max(`min_weight`, (age / `window`)^(1 / `aggression`)), as in Envoy's
//! `EdfLoadBalancerBase::applySlowStartFactor`. Weights are relative, so slow start has no effect when all backends
//! are equally new. Backends that are in service when the run begins are warm.
//!
//! Envoy computes the weight at each pick. Here weights are integers, and are updated 100 times per window.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::{BackendId, Balancer, DeadlineRoundRobin, Sampling};
use crate::support::validation::refuse;

/// A backend's weight is raised in this many steps over the slow start window.
const STEPS: u32 = 100;

/// Slow start, as in Envoy 1.31 and Istio 1.28: the load balancer gives a newly ready replica a small share of traffic
/// and raises it gradually.
///
/// Limitations: the weight rises in 100 steps. `PeakEwma`, `Adaptive`, `JoinIdleQueue`, `ConsistentHash`, `CacheAware`
/// and `PowerOfChoices(sampling: Ring)` do not support slow start.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SlowStart {
    /// Time from joining the load balancer until a replica has its full weight. Default: 1min. Upstream: Envoy
    /// `slow_start_window`, Istio `warmup.duration`.
    pub window: SimDuration,
    /// Shape of the ramp: the weight is multiplied by (age / window)^(1 / aggression), so a value above 1 sends more
    /// traffic early. Default: 1.0, which is linear. Upstream: Envoy `aggression`.
    pub aggression: f64,
    /// Lowest weight of a new replica, from 1% to 99% of its full weight. Default: 10%. Upstream: Envoy
    /// `min_weight_percent`.
    pub min_weight: Ratio,
}

impl Default for SlowStart {
    fn default() -> SlowStart {
        SlowStart { window: SimDuration::from_secs(60), aggression: 1.0, min_weight: Ratio::new(0.1) }
    }
}

impl SlowStart {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.window == SimDuration::ZERO, "window", "must be longer than 0s");
        refuse!(
            !(self.aggression.is_finite() && self.aggression > 0.0),
            "aggression",
            "must be finite and greater than 0, found {}",
            self.aggression
        );
        refuse!(!(0.01..=0.99).contains(&self.min_weight.fraction()), "min_weight", "must be from 1% to 99%");
        Ok(())
    }

    /// The fraction of its weight that a backend has after `age` in service.
    pub fn factor(&self, age: SimDuration) -> f64 {
        let progress = (age.as_secs_f64() / self.window.as_secs_f64()).min(1.0);
        libm::pow(progress, 1.0 / self.aggression).max(self.min_weight.fraction())
    }
}

impl Balancer {
    /// Returns the balancer to use with [`SlowStart`], or the name of the algorithm that cannot honour it.
    ///
    /// Round robin becomes [`DeadlineRoundRobin`], as Envoy's does during slow start.
    pub fn with_slow_start(&self) -> Result<Balancer, &'static str> {
        let mut balancer = self.clone();
        let last = balancer.last_tier();
        match last {
            Balancer::RoundRobin(_) => *last = Balancer::DeadlineRoundRobin(DeadlineRoundRobin::default()),
            Balancer::PowerOfChoices(choices) if choices.sampling == Sampling::Ring => {
                return Err("PowerOfChoices(sampling: Ring)");
            }
            Balancer::Random(_)
            | Balancer::SmoothWeightedRoundRobin(_)
            | Balancer::DeadlineRoundRobin(_)
            | Balancer::FastWeightedRoundRobin(_)
            | Balancer::LeastConnections(_)
            | Balancer::PowerOfChoices(_) => {}
            other => return Err(other.name()),
        }
        Ok(balancer)
    }

    /// The name of the balancer that picks the replica, if it is known to ignore weights.
    pub fn ignores_weights(&self) -> Option<&'static str> {
        match self.clone().last_tier() {
            last @ (Balancer::RoundRobin(_)
            | Balancer::PeakEwma(_)
            | Balancer::CacheAware(_)
            | Balancer::BestModel(_)) => Some(last.name()),
            Balancer::Script(_) if !self.scripts().iter().any(|script| script.uses("weight")) => Some("Script"),
            _ => None,
        }
    }

    /// Returns the innermost nested balancer, which picks the individual replica.
    fn last_tier(&mut self) -> &mut Balancer {
        if matches!(self, Balancer::Tiers(tiers) if tiers.0.is_empty()) {
            return self;
        }
        match self {
            Balancer::Priorities(outer) => outer.inner.last_tier(),
            Balancer::Geographic(outer) => outer.inner.last_tier(),
            Balancer::GeoDns(outer) => outer.inner.last_tier(),
            Balancer::Anycast(outer) => outer.inner.last_tier(),
            Balancer::Tiers(tiers) => tiers.0.last_mut().expect("the list is not empty").balancer.last_tier(),
            other => other,
        }
    }
}

/// The slow start state of a pool's backends.
#[derive(Clone)]
pub(super) struct Ramp {
    settings: SlowStart,
    /// All weights are multiplied by this factor, so that even a configured weight of 1 can ramp up in integer steps.
    scale: u32,
    /// The configured weight of each backend.
    weights: Vec<u32>,
    /// The backends in slow start, and when each entered it.
    warming: Vec<(BackendId, Time)>,
    next_update: Time,
}

impl Ramp {
    /// Creates the state for backends whose configured weights are at most `max_weight`.
    pub(super) fn new(settings: SlowStart, max_weight: u32) -> Ramp {
        // Keep the scale factor as small as possible, because HAProxy's algorithms lose precision above a weight of
        // 256.
        let scale = STEPS.div_ceil(max_weight.max(1));
        Ramp { settings, scale, weights: Vec::new(), warming: Vec::new(), next_update: Time::MAX }
    }

    /// Records the configured weight of a backend, and returns its full weight for the balancer.
    pub(super) fn set_weight(&mut self, id: BackendId, weight: u32) -> u32 {
        self.weights.resize(self.weights.len().max(id.index() + 1), 0);
        self.weights[id.index()] = weight;
        self.next_update = Time::ZERO;
        weight.saturating_mul(self.scale)
    }

    /// Starts or restarts a backend's slow start period.
    pub(super) fn start(&mut self, now: Time, id: BackendId) {
        self.warming.retain(|(other, _)| *other != id);
        self.warming.push((id, now));
        self.next_update = now;
    }

    /// Whether [`update`](Self::update) must be called before the next pick.
    #[inline]
    pub(super) fn is_due(&self, now: Time) -> bool {
        now >= self.next_update
    }

    /// Writes the current weights of the backends in slow start, and returns whether any changed.
    #[cold]
    pub(super) fn update(&mut self, now: Time, weights: &mut [u32]) -> bool {
        let mut changed = false;
        for &(id, since) in &self.warming {
            let full = self.weights[id.index()].saturating_mul(self.scale);
            let reduced = libm::round(f64::from(full) * self.settings.factor(now.since(since))) as u32;
            let weight = reduced.max(1).min(full);
            changed |= std::mem::replace(&mut weights[id.index()], weight) != weight;
        }
        let window = self.settings.window;
        self.warming.retain(|(_, since)| now.since(*since) < window);
        self.next_update = if self.warming.is_empty() { Time::MAX } else { now + window / u64::from(STEPS) };
        changed
    }
}
