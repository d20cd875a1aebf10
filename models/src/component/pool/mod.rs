//! Connection pools.
//!
//! Opening a connection takes several round trips, and a database accepts only a limited number, so applications reuse
//! them. The steps nested in a [`Use`] of a pool hold a connection, and their calls to the pool's service go to the
//! replica at its other end. Requests wait when the pool is exhausted, which is usually the first effect of a slow
//! database. Every open connection, idle or not, counts towards the target service's `connections` limit.
//!
//! Two pools are modelled as pure state machines ([`Rules`]): [`HikariCp`] inside each replica, and [`Bouncer`]
//! (PgBouncer) in front of a database. `runtime` connects them to the simulation.
//!
//! Not modelled: chained pools, prepared statements, DNS lookups when connecting, and a database's delay in detecting
//! dead clients.

pub(crate) mod client_side;
mod hikari;
mod pgbouncer;
mod runtime;
mod state;
#[cfg(test)]
mod tests;

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

pub use self::client_side::Pool;
pub use self::hikari::HikariCp;
pub use self::pgbouncer::{Bouncer, Mode};
use self::runtime::{PoolConfig, Pools};
pub use self::state::{Act, PoolState};
use super::properties::{HolderLimit, KeptConnections, Properties, Relief};
use super::{BuildContext, ComponentModel, Kind, Reading, Settings, Use};

/// An input to a pool's state machine. Clients are identified by a `u64`, and connections by a `u32` counted from 1.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Event {
    /// The process that owns the pool has started.
    Begins,
    /// A client connects to the pool. It is rejected immediately if it exceeds the client limit.
    Comes(u64),
    /// A client requests a connection. This also connects the client to the pool if necessary.
    Asks {
        /// The id of the client.
        client: u64,
        /// Whether the connection is for a transaction, as opposed to a single statement.
        for_transaction: bool,
    },
    /// A client has finished using its connection, but stays connected to the pool.
    GivesBack {
        /// The id of the client.
        client: u64,
        /// Whether the connection can be reused.
        is_sound: bool,
    },
    /// A client disconnects. This is also sent for a rejected client.
    Leaves {
        /// The id of the client.
        client: u64,
        /// Whether the client's connection, if it has one, can be reused.
        is_sound: bool,
    },
    /// The connection requested with [`Act::Open`] is open.
    Opened {
        /// A uniform random number from 0 to 1, for jitter on the connection's lifetime.
        luck: f64,
    },
    /// The connection requested with [`Act::Open`] could not be opened.
    Failed,
    /// The remote end has closed this connection.
    Lost(u32),
    /// Time has advanced. Sent at the time returned by [`Rules::next`], and possibly at other times.
    Passes,
}

/// The state machine of a connection pool. It consumes [`Event`]s and queues actions for [`PoolState::next_act`].
pub trait Rules: Clone {
    /// Handles an event at time `now`.
    fn happen(&mut self, now: Time, event: Event);

    /// Returns the time at which [`Event::Passes`] is next due, unless another event comes first.
    fn next(&self) -> Option<Time>;

    /// Returns the pool's connections, waiting clients and pending actions.
    fn shelf(&mut self) -> &mut PoolState;
}

/// The interval of HikariCP's housekeeping task.
const HOUSEKEEPING: SimDuration = SimDuration::from_secs(30);
/// HikariCP's minimum `connectionTimeout`.
const TIMEOUT_MIN: SimDuration = SimDuration::from_millis(250);
/// How long PgBouncer waits for a server that does not answer.
const CONNECT_TIMEOUT: SimDuration = SimDuration::from_secs(15);
/// PgBouncer's shortest `server_lifetime`.
const SERVER_LIFETIME_MIN: SimDuration = SimDuration::from_secs(1);

/// A connection pooler between services and a database, modelled on PgBouncer.
///
/// Limitations: per-user pools, limits across databases, the reset query after a session and client authentication are
/// not modelled. Connections to a lost node are kept, as in PgBouncer without `tcp_user_timeout`. Two components that
/// connect to one database do not share `max_db_connections`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PgBouncer {
    /// Name of the service that the pooler connects to.
    pub to: String,
    /// Pool mode: how long a client keeps a server connection. Default: `Session`. Upstream: PgBouncer `pool_mode`.
    #[serde(default)]
    pub mode: Mode,
    /// Maximum number of server connections, excluding the reserve. Default: 20.
    /// Upstream: PgBouncer `default_pool_size`.
    #[serde(default = "twenty")]
    pub max: u32,
    /// Whether the longest-idle connection is reused first, instead of the most recently used. Default: false.
    /// Upstream: PgBouncer `server_round_robin`.
    #[serde(default)]
    pub round_robin: bool,
    /// Minimum number of server connections, whether in use or idle. Default: 0. Upstream: PgBouncer `min_pool_size`.
    #[serde(default)]
    pub min: u32,
    /// Reserve pool: extra connections for clients that have waited too long. Default: none.
    #[serde(default)]
    pub reserve: Option<Reserve>,
    /// Maximum number of server connections to the database, including the reserve. It applies to each pooler
    /// separately, so to each sidecar if `shared` is false. Default: no limit.
    /// Upstream: PgBouncer 1.18 `max_db_connections`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_db_connections: Option<u32>,
    /// Maximum number of client connections. Further clients are rejected. Default: 100.
    /// Upstream: PgBouncer `max_client_conn`.
    #[serde(default = "hundred")]
    pub clients: u32,
    /// How long a client waits for a server connection before it is disconnected. Default: 2min.
    /// Upstream: PgBouncer `query_wait_timeout`.
    #[serde(default = "two_minutes")]
    pub timeout: SimDuration,
    /// Idle time after which a server connection is closed. Default: 10min. Upstream: PgBouncer `server_idle_timeout`.
    #[serde(default = "ten_minutes")]
    pub idle_timeout: SimDuration,
    /// Age at which an unused server connection is closed, at least 1s. Default: 1h.
    /// Upstream: PgBouncer `server_lifetime`.
    #[serde(default = "an_hour")]
    pub lifetime: SimDuration,
    /// Network round trips needed to open a connection. Default: 4, as for PostgreSQL with a password (one for TCP and
    /// three to authenticate).
    #[serde(default = "four")]
    pub round_trips: u32,
    /// Endpoint called for each new connection, as "service/endpoint", to model the work of accepting it. Default:
    /// none.
    #[serde(default)]
    pub connect: Option<String>,
    /// Whether all replicas share one pooler, instead of each having its own sidecar. Default: true.
    #[serde(default = "yes")]
    pub shared: bool,
}

/// PgBouncer's reserve pool: extra connections for clients that have waited too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reserve {
    /// Number of extra connections. Upstream: PgBouncer `reserve_pool_size`.
    pub size: u32,
    /// How long a client must wait before the reserve is used. Default: 5s. Upstream: PgBouncer `reserve_pool_timeout`.
    #[serde(default = "five_seconds")]
    pub after: SimDuration,
}

fn yes() -> bool {
    true
}

fn four() -> u32 {
    4
}

fn ten() -> u32 {
    10
}

fn twenty() -> u32 {
    20
}

fn hundred() -> u32 {
    100
}

fn five_seconds() -> SimDuration {
    SimDuration::from_secs(5)
}

fn half_a_minute() -> SimDuration {
    SimDuration::from_secs(30)
}

fn two_minutes() -> SimDuration {
    SimDuration::from_secs(120)
}

fn ten_minutes() -> SimDuration {
    SimDuration::from_secs(600)
}

fn half_an_hour() -> SimDuration {
    SimDuration::from_secs(1_800)
}

fn an_hour() -> SimDuration {
    SimDuration::from_secs(3_600)
}

const READINGS: &[Reading] = &[
    Reading { name: "active", kind: Kind::Level("connections"), better: Better::Neither },
    Reading { name: "idle", kind: Kind::Level("connections"), better: Better::Neither },
    Reading { name: "waiting", kind: Kind::Level("requests"), better: Better::Lower },
    Reading { name: "wait", kind: Kind::Span, better: Better::Lower },
    Reading { name: "gave_up", kind: Kind::Count("requests"), better: Better::Lower },
    Reading { name: "opened", kind: Kind::Count("connections"), better: Better::Neither },
];

impl PgBouncer {
    /// Returns the maximum number of server connections, excluding the reserve. It is capped at `max_db_connections`.
    pub fn pool_size(&self) -> u32 {
        self.capped(self.max)
    }

    /// Limits a number of server connections to `max_db_connections`.
    fn capped(&self, connections: u32) -> u32 {
        self.max_db_connections.map_or(connections, |limit| connections.min(limit))
    }

    /// Returns the pool size plus the reserve, regardless of `max_db_connections`.
    fn with_reserve(&self) -> u32 {
        self.max.saturating_add(self.reserve.map_or(0, |reserve| reserve.size))
    }
}

impl Settings for PgBouncer {
    fn validate(&self) -> Result<(), SettingsError> {
        check_max(self.max)?;
        refuse!(self.clients == 0, "clients", "must be at least 1");
        refuse!(self.min > self.max, "min", "must not exceed `max` ({1}), got {0}", self.min, self.max);
        refuse!(self.reserve.is_some_and(|reserve| reserve.size == 0), "reserve.size", "must be at least 1");
        refuse!(self.lifetime < SERVER_LIFETIME_MIN, "lifetime", "must be at least 1s, PgBouncer's minimum");
        if let Some(limit) = self.max_db_connections {
            let most = self.with_reserve();
            refuse!(limit == 0, "max_db_connections", "must be at least 1; omit it for no limit");
            refuse!(
                limit > most,
                "max_db_connections",
                "has no effect above `max` plus the reserve ({most}), got {limit}"
            );
            refuse!(self.min > limit, "min", "must not exceed `max_db_connections` ({limit}), got {}", self.min);
            refuse!(
                self.reserve.is_some() && limit <= self.max,
                "reserve",
                "has no effect unless `max_db_connections` ({limit}) exceeds `max` ({})",
                self.max
            );
        }
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let mut changes = other_sizes(self.max);
        let most = self.with_reserve();
        if self.capped(most) < most {
            changes.push(CandidateChange::new(
                "max_db_connections",
                most,
                format!("a database connection limit of {most}"),
            ));
        }
        if self.mode == Mode::Session {
            changes.push(CandidateChange::new("mode", "Transaction", "transaction pooling"));
        }
        changes
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::around("transaction"), Use::around("statement"), Use::around("session")] }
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
        let holders = HolderLimit {
            effective_size: self.pool_size() as usize,
            reserve: self.reserve.map_or(0, |reserve| reserve.size),
            ..HolderLimit::new("max", self.max as usize, self.shared)
        };
        let connections = KeptConnections {
            lifetime: self.lifetime,
            lifetime_min: SERVER_LIFETIME_MIN,
            idle_timeout: (self.min == 0).then_some(self.idle_timeout),
            min: Some(self.min),
            keeps_former_primary: None,
            is_proxy: true,
        };

        Properties {
            holders: Some(holders),
            connections: Some(connections),
            rejects_after: Some(self.timeout),
            limits: vec![
                Relief::Raise(self.max).of("max", "pool size"),
                Relief::Raise(self.clients).of("clients", "client limit"),
            ],
            ..Properties::default()
        }
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        let plan = PoolConfig::new(context, self.round_trips, CONNECT_TIMEOUT, self.min, self.shared);
        Box::new(Pools::new(plan, Bouncer::new(self)))
    }
}

/// An upper limit on the pool size, far above what any database supports, to catch typing errors.
const CONNECTIONS_MAX: u32 = 100_000;

fn check_max(max: u32) -> Result<(), SettingsError> {
    refuse!(max == 0, "max", "must be at least 1");
    refuse!(max > CONNECTIONS_MAX, "max", "must be at most {CONNECTIONS_MAX}, got {max}");
    Ok(())
}

fn other_sizes(max: u32) -> Vec<CandidateChange> {
    // Suggest halving the pool as well as doubling it, because a smaller pool can protect an overloaded database.
    [max.saturating_mul(2), (max / 2).max(1)]
        .map(|max| CandidateChange::new("max", max, format!("a pool size of {max}")))
        .to_vec()
}
