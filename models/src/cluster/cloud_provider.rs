//! The cloud provider: limited capacity per instance type, and a rate limit on launches.
//!
//! A request that exceeds the capacity fails immediately. The cluster autoscaler then backs off from that pool for five
//! minutes (ten the next time), and scales up another suitable pool if there is one. Launches above the rate limit are
//! delayed.
//!
//! Sources: Amazon EC2's `InsufficientInstanceCapacity` error and its `RunInstances` limit (a burst of 1,000 instances,
//! then 2/s); the cluster autoscaler's `clusterstate.go`.
//!
//! Not modelled: capacity per zone, and other tenants taking and releasing capacity, which
//! [`CapacityLoss`](crate::chaos::CapacityLoss) can approximate.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rate, SettingsError, SimDuration, Time};

use super::Pool;

/// The cloud provider's rate limit on launching nodes, a token bucket like that of Amazon EC2 `RunInstances`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ProviderSettings {
    /// The sustained launch rate, across all node pools. Default: 2/s.
    pub launches: Rate,
    /// The number of nodes that can launch at once after an idle period. Default: 1000.
    pub burst: u32,
}

impl Default for ProviderSettings {
    fn default() -> ProviderSettings {
        ProviderSettings { launches: Rate::per_second(2.0), burst: 1_000 }
    }
}

impl ProviderSettings {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.launches == Rate::default(), "launches", "must be greater than 0/s");
        refuse!(self.burst == 0, "burst", "must be at least 1");
        Ok(())
    }
}

/// The state of the provider's launch rate limiter.
#[derive(Clone, Debug)]
pub(crate) struct Provider {
    /// The time between launches at the sustained rate. In a burst, a launch may start up to `lead` earlier than that
    /// rate would allow.
    interval: SimDuration,
    lead: SimDuration,
    /// When the next launch would be due at the sustained rate.
    due: Time,
}

impl Provider {
    pub(super) fn new(settings: &ProviderSettings) -> Provider {
        let interval = SimDuration::from_secs_f64(1.0 / settings.launches.as_per_second());
        Provider { interval, lead: interval * u64::from(settings.burst - 1), due: Time::ZERO }
    }

    /// Requests a launch, and returns how long the rate limit delays it.
    pub(super) fn launch(&mut self, now: Time) -> SimDuration {
        self.due = self.due.max(now);
        let wait = self.due.since(now).saturating_sub(self.lead);
        self.due = self.due + self.interval;
        wait
    }
}

impl Pool {
    /// Returns how many of `wanted` nodes the provider can supply, given that `starting` nodes are already being
    /// provisioned.
    pub(super) fn available(&self, wanted: u32, starting: u32) -> u32 {
        let taken = self.size + starting;
        self.provision.capacity.map_or(wanted, |capacity| capacity.saturating_sub(taken).min(wanted))
    }

    /// Sets the pool's node count, after accounting for the on-demand hours so far.
    pub(super) fn resize(&mut self, now: Time, size: u32) {
        (self.on_demand, self.size, self.resized) = (self.on_demand_hours(now), size, now);
    }

    /// Returns the node-hours that this pool has used so far in excess of its reserved nodes.
    pub(super) fn on_demand_hours(&self, now: Time) -> f64 {
        let more = self.size.saturating_sub(self.provision.reserved);
        self.on_demand + f64::from(more) * now.since(self.resized).as_secs_f64() / 3_600.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn launches_beyond_the_burst_are_rate_limited() {
        let mut provider = Provider::new(&ProviderSettings { launches: Rate::per_second(0.5), burst: 3 });
        let mut waits = |at, count| {
            let now = Time::ZERO + SimDuration::from_secs(at);
            (0..count).map(|_| provider.launch(now).as_secs_f64()).collect::<Vec<_>>()
        };
        assert_eq!(waits(10, 5), [0.0, 0.0, 0.0, 2.0, 4.0]);
        assert_eq!(waits(12, 1), [4.0]);
        assert_eq!(waits(100, 4), [0.0, 0.0, 0.0, 2.0]);
    }
}
