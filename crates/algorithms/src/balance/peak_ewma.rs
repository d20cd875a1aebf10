//! Peak EWMA: picks the backend with the lowest expected latency, given its calls in flight.
//!
//! A backend's cost jumps to any higher latency sample and then decays. Its load is cost * (calls in flight + 1), and
//! the call goes to the least loaded of a few random backends. One slow response is enough to shift traffic away. The
//! cost also decays without traffic, so the backend is tried again later. A backend with no samples and a call in
//! flight is avoided until it responds. Costs are tracked per caller region, and weights are ignored.
//!
//! Failures count with their latency, so a backend that fails fast attracts traffic unless passive health checks eject
//! it.
//!
//! Source: Finagle's `PeakEwma.scala` and P2C.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use super::exponential_decay::decay_factor;
use super::power_of_choices::{Sample, check_choices};
use super::regional_stats::RegionalStats;
use super::{BackendId, Backends, Balance, BuildContext, Choice, Picked, Sampling, Settings, Settled};

/// The load of a backend that has a call in flight but no latency samples yet. The value is so high that the backend is
/// avoided until it responds. Finagle uses the same value, 2^63 / 2^16.
const PENALTY: f64 = (1u64 << 47) as f64;

/// Peak EWMA, as in Finagle: picks the replica with the lowest expected latency, given its calls in flight.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PeakEwma {
    /// Time constant in which the latency estimate decays to 1/e. Default: 10s. Upstream: Finagle `decayTime`.
    pub tau: SimDuration,
    /// Number of distinct replicas sampled and compared per call, 1 to 16. Default: 2, as in Finagle.
    pub choices: u32,
}

impl Default for PeakEwma {
    fn default() -> PeakEwma {
        PeakEwma { tau: SimDuration::from_secs(10), choices: 2 }
    }
}

/// Validates a decay time constant.
pub(crate) fn check_tau(tau: SimDuration) -> Result<(), SettingsError> {
    if tau > SimDuration::ZERO { Ok(()) } else { Err(SettingsError::new(format_args!("tau must be longer than 0s"))) }
}

impl Settings for PeakEwma {
    fn validate(&self) -> Result<(), SettingsError> {
        check_tau(self.tau)?;
        check_choices(self.choices)
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        let sample = Sample::new(self.choices, Sampling::Distinct);
        Box::new(PeakEwmaBalancer { tau: self.tau, costs: RegionalStats::new(context), sample })
    }
}

#[derive(Clone)]
struct PeakEwmaBalancer {
    tau: SimDuration,
    costs: RegionalStats<Cost>,
    sample: Sample,
}

#[derive(Clone, Copy, Default)]
struct Cost {
    /// The latency estimate in nanoseconds, as of `at`.
    nanos: f64,
    at: Time,
}

impl Cost {
    fn at(self, now: Time, tau: SimDuration) -> f64 {
        if self.nanos == 0.0 { 0.0 } else { self.nanos * decay_factor(now.since(self.at), tau) }
    }

    fn observe(&mut self, now: Time, latency: SimDuration, tau: SimDuration) {
        let latency = latency.as_nanos() as f64;
        let left = decay_factor(now.since(self.at), tau);
        let decayed = self.nanos * left;
        self.nanos = if latency > decayed { latency } else { decayed + latency * (1.0 - left) };
        self.at = now;
    }
}

impl Balance for PeakEwmaBalancer {
    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let costs = &self.costs;
        let tau = self.tau;
        let from = choice.region;
        self.sample.least(choice, backends, |id| {
            let cost = costs.get(id, from).at(now, tau);
            let calls = f64::from(backends.connections[id.index()]);
            if cost == 0.0 && calls > 0.0 { PENALTY + calls } else { cost * (calls + 1.0) }
        })
    }

    fn settled(&mut self, now: Time, picked: Picked, settled: &Settled, _: &Backends) {
        self.costs.get_mut(picked.backend, settled.from).observe(now, settled.latency, self.tau);
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.costs.resize(backends.len());
    }

    fn renewed(&mut self, backend: BackendId) {
        self.costs.forget(backend);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
