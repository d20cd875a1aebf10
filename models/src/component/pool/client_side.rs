//! The settings of a client-side connection pool.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration};

use super::runtime::{PoolConfig, Pools};
use super::{
    HOUSEKEEPING, HikariCp, READINGS, TIMEOUT_MIN, check_max, four, half_a_minute, half_an_hour, other_sizes, ten,
    ten_minutes,
};
use crate::component::properties::{HolderLimit, KeptConnections, Properties, Relief};
use crate::component::{BuildContext, ComponentModel, Reading, Settings, Use};

/// HikariCP's shortest `maxLifetime`.
const LIFETIME_MIN: SimDuration = SimDuration::from_secs(30);

/// A client-side connection pool, modelled on HikariCP. By default, each replica has its own.
///
/// Limitations: the parallel calls of a request share the connection that it holds. An idle connection to a lost node
/// is discarded at once, without the time that HikariCP needs to detect it. Keepalives on idle connections, and a
/// thread's preference for its previous connection, are not modelled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pool {
    /// Name of the service that the pool connects to.
    pub to: String,
    /// Maximum number of connections. Default: 10. Upstream: HikariCP `maximumPoolSize`.
    #[serde(default = "ten")]
    pub max: u32,
    /// Minimum number of idle connections. Default: `max`, so that idle connections are never closed.
    /// Upstream: HikariCP `minimumIdle`.
    #[serde(default)]
    pub min: Option<u32>,
    /// How long a request waits for a connection before it fails with a timeout, at least 250ms. Default: 30s.
    /// Upstream: HikariCP `connectionTimeout`.
    #[serde(default = "half_a_minute")]
    pub timeout: SimDuration,
    /// Idle time after which a connection is closed, at least 10s. Requires `min` to be less than `max`. Default:
    /// 10min. Upstream: HikariCP `idleTimeout`.
    #[serde(default)]
    pub idle_timeout: Option<SimDuration>,
    /// Age at which a connection is replaced, at least 30s. Jitter shortens it by up to 2.5%. Default: 30min.
    /// Upstream: HikariCP `maxLifetime`.
    #[serde(default = "half_an_hour")]
    pub lifetime: SimDuration,
    /// Network round trips needed to open a connection. Default: 4, as for PostgreSQL with a password (one for TCP and
    /// three to authenticate).
    #[serde(default = "four")]
    pub round_trips: u32,
    /// Endpoint called for each new connection, as "service/endpoint", to model the work of accepting it. Default:
    /// none.
    #[serde(default)]
    pub connect: Option<String>,
    /// Whether all replicas share one pool. Default: false.
    #[serde(default)]
    pub shared: bool,
    /// Whether a waiting request fails as soon as a connection cannot be opened, as in most drivers. Default: false,
    /// so it waits for up to `timeout` while the pool retries, as in HikariCP.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fail_fast: bool,
    /// Whether connections to a primary stay in use after a failover, until their `lifetime` ends. They do if the former
    /// primary keeps running, and the driver does not close a connection whose write is refused. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keeps_former_primary: Option<bool>,
}

impl Pool {
    /// Returns the configured idle timeout, or its default.
    pub fn effective_idle_timeout(&self) -> SimDuration {
        self.idle_timeout.unwrap_or_else(ten_minutes)
    }

    /// Returns the configured minimum number of idle connections, or its default.
    pub fn least(&self) -> u32 {
        self.min.unwrap_or(self.max)
    }
}

impl Settings for Pool {
    fn validate(&self) -> Result<(), SettingsError> {
        let min = self.least();
        check_max(self.max)?;
        refuse!(min > self.max, "min", "must not exceed `max` ({}), got {min}", self.max);
        refuse!(self.timeout < TIMEOUT_MIN, "timeout", "must be at least {TIMEOUT_MIN}, HikariCP's minimum");
        refuse!(self.lifetime < LIFETIME_MIN, "lifetime", "must be at least 30s, HikariCP's minimum");
        if let Some(idle_timeout) = self.idle_timeout {
            refuse!(
                idle_timeout < SimDuration::from_secs(10),
                "idle_timeout",
                "must be at least 10s, HikariCP's minimum"
            );
            refuse!(min == self.max, "idle_timeout", "has no effect unless `min` is less than `max`");
        }
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let mut changes = other_sizes(self.max);
        if self.timeout > TIMEOUT_MIN {
            changes.push(CandidateChange::new("timeout", format!("\"{TIMEOUT_MIN}\""), "a shorter connection timeout"));
        }
        changes
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::around("borrow")] }
    }

    fn calls(&self) -> Vec<(&'static str, &str)> {
        self.connect.iter().map(|to| ("connect", to.as_str())).collect()
    }

    fn connects_to(&self) -> Option<&str> {
        Some(&self.to)
    }

    fn readings(&self) -> &'static [Reading] {
        READINGS
    }

    fn properties(&self) -> Properties {
        let connections = KeptConnections {
            lifetime: self.lifetime,
            lifetime_min: LIFETIME_MIN,
            idle_timeout: (self.least() == 0).then(|| self.effective_idle_timeout()),
            min: self.min,
            keeps_former_primary: self.keeps_former_primary,
            is_proxy: false,
        };
        Properties {
            holders: Some(HolderLimit::new("max", self.max as usize, self.shared)),
            connections: Some(connections),
            rejects_after: Some(self.timeout),
            limits: vec![Relief::Raise(self.max).of("max", "pool size")],
            ..Properties::default()
        }
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        let plan = PoolConfig::new(context, self.round_trips, self.timeout, self.least(), self.shared);
        Box::new(Pools::new(plan.validating(), HikariCp::new(self, HOUSEKEEPING)))
    }
}
