//! Pools of connections: what is opened once and used by many, one after the other.
//!
//! Opening a connection takes messages back and forth, and a database bears only so many. So programs keep some open and
//! lend them out: steps inside of a [`Use`] of a pool have a connection, and their calls to its service go over that, to
//! the replica at its other end. Whoever finds none waits, and that is what runs out first when a database is slow. Each
//! open connection takes a place there (`connections` of a service), in use or not.
//!
//! Two programs' rules are here, as state machines that know no world ([`Rules`]): [`HikariCp`] within each server, and
//! [`Bouncer`] in front of a database. `bracket` puts them into the world.
//!
//! Left out: pools in front of pools, statements that a connection remembers, names that have to be resolved to open one,
//! and that a database learns late of clients whose machine is dead.

mod bracket;
mod hikari;
mod pgbouncer;
mod shelf;
#[cfg(test)]
mod tests;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time, forward_check};

use self::bracket::{Plan, Pools};
pub use self::hikari::HikariCp;
pub use self::pgbouncer::{Bouncer, Mode};
pub use self::shelf::{Act, PoolState};
use super::{BuildContext, ComponentModel, Kind, Reading, Settings, Use};
use crate::support::refuse::refuse;

/// What happens to a pool.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Event {
    /// The program that has it has started.
    Begins,
    /// A client connects to it. If that is one too many it is turned away at once.
    Comes(u64),
    /// A client wants a connection; it connects to the pool with this, if it had not before.
    Asks {
        /// Who.
        client: u64,
        /// For more than one statement.
        for_transaction: bool,
    },
    /// A client needs its connection no longer, for now.
    GivesBack {
        /// Who.
        client: u64,
        /// Whether others can use it.
        is_sound: bool,
    },
    /// A client leaves, also one that was turned away.
    Leaves {
        /// Who.
        client: u64,
        /// Whether others can use the connection that it may have.
        is_sound: bool,
    },
    /// The connection that was to be opened is.
    Opened {
        /// What its lifetime goes by as far as that is chance, from 0 to 1.
        luck: f64,
    },
    /// It could not be opened.
    Failed,
    /// The other end has closed this one.
    Lost(u32),
    /// The time has come that the pool asked for, or it passes anyway.
    Passes,
}

/// The rules by which a pool works: told what happens and when, it says what it wants done ([`PoolState::next_act`]).
pub trait Rules: Clone {
    /// Something happens.
    fn happen(&mut self, now: Time, event: Event);

    /// When [`Event::Passes`] is due, if nothing else happens before.
    fn next(&self) -> Option<Time>;

    /// What it has, and wants done.
    fn shelf(&mut self) -> &mut PoolState;
}

/// How often HikariCP's housekeeper comes.
const HOUSEKEEPING: SimDuration = SimDuration::from_secs(30);
/// The least time for which HikariCP lets one wait.
const TIMEOUT_MIN: SimDuration = SimDuration::from_millis(250);
/// How long PgBouncer waits for a server that does not answer.
const CONNECT_TIMEOUT: SimDuration = SimDuration::from_secs(15);

/// Connections that a program keeps open, as HikariCP does. Each of its servers has its own pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pool {
    /// The service to whose servers they lead.
    pub to: String,
    /// The most connections. Default 10.
    #[serde(default = "ten")]
    pub max: u32,
    /// So many are kept idle, for those who come next. Default as many as there may be: then none is ever closed for being idle.
    #[serde(default)]
    pub min: Option<u32>,
    /// How long one waits for a connection before it fails with a timeout. Default 30 s.
    #[serde(default = "half_a_minute")]
    pub timeout: SimDuration,
    /// After how long one that nobody uses is closed. Default 10 min.
    #[serde(default)]
    pub idle_timeout: Option<SimDuration>,
    /// After how long one is closed and opened anew; up to 2.5 % earlier. Default 30 min.
    #[serde(default = "half_an_hour")]
    pub lifetime: SimDuration,
    /// Messages there and back that opening one takes. Default 4, as PostgreSQL with a password: one for TCP, three to log in.
    #[serde(default = "four")]
    pub round_trips: u32,
    /// What the server does besides when one is opened, "service/endpoint". Default nothing.
    #[serde(default)]
    pub connect: Option<String>,
    /// Whether all replicas share one pool. Default false.
    #[serde(default)]
    pub shared: bool,
}

/// A pool between programs and a database, as PgBouncer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PgBouncer {
    /// The service to whose servers its connections lead.
    pub to: String,
    /// How long a client keeps a connection. Default `Session`.
    #[serde(default)]
    pub mode: Mode,
    /// The most connections. Default 20.
    #[serde(default = "twenty")]
    pub max: u32,
    /// Whether the one that has rested longest is lent, rather than the one used last. Default false.
    #[serde(default)]
    pub round_robin: bool,
    /// So many are kept, used or not. Default 0.
    #[serde(default)]
    pub min: u32,
    /// More connections for those who have waited for long. Default none.
    #[serde(default)]
    pub reserve: Option<Reserve>,
    /// The most clients; more are refused. Default 100.
    #[serde(default = "hundred")]
    pub clients: u32,
    /// How long one waits for a connection before it is cut off. Default 2 min.
    #[serde(default = "two_minutes")]
    pub timeout: SimDuration,
    /// After how long one that nobody uses is closed. Default 10 min.
    #[serde(default = "ten_minutes")]
    pub idle_timeout: SimDuration,
    /// After how long one is closed. Default 1 h.
    #[serde(default = "an_hour")]
    pub lifetime: SimDuration,
    /// Messages there and back that opening one takes. Default 4, as PostgreSQL with a password: one for TCP, three to log in.
    #[serde(default = "four")]
    pub round_trips: u32,
    /// What the server does besides when one is opened, "service/endpoint". Default nothing.
    #[serde(default)]
    pub connect: Option<String>,
    /// Whether all replicas share one, or each has its own beside it. Default true.
    #[serde(default = "yes")]
    pub shared: bool,
}

/// Connections for those who have waited for long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reserve {
    /// How many.
    pub size: u32,
    /// For how long. Default 5 s.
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

impl Pool {
    /// How many connections are kept idle.
    pub fn least(&self) -> u32 {
        self.min.unwrap_or(self.max)
    }
}

impl Settings for Pool {
    fn validate(&self) -> Result<(), SettingsError> {
        let min = self.least();
        check_max(self.max)?;
        refuse!(min > self.max, "min", "{min} connections are more than there may be, which is {}", self.max);
        refuse!(self.timeout < TIMEOUT_MIN, "timeout", "HikariCP takes no less than {TIMEOUT_MIN}");
        refuse!(self.lifetime < SimDuration::from_secs(30), "lifetime", "HikariCP takes no less than 30s");
        if let Some(idle_timeout) = self.idle_timeout {
            refuse!(idle_timeout < SimDuration::from_secs(10), "idle_timeout", "HikariCP takes no less than 10s");
            refuse!(min == self.max, "idle_timeout", "without a smaller `min` no connection is closed for being idle");
        }
        Ok(())
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let mut levers = other_sizes(self.max);
        if self.timeout > TIMEOUT_MIN {
            levers.push(CandidateChange::new(
                "timeout",
                format!("\"{TIMEOUT_MIN}\""),
                "less patience for a connection",
            ));
        }
        levers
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

    fn build(&self, surroundings: BuildContext) -> Box<dyn ComponentModel> {
        let plan = Plan::new(surroundings, self.round_trips, self.timeout, self.least(), self.shared);
        Box::new(Pools::new(plan, HikariCp::new(self, HOUSEKEEPING)))
    }
}

impl Settings for PgBouncer {
    fn validate(&self) -> Result<(), SettingsError> {
        check_max(self.max)?;
        refuse!(self.clients == 0, "clients", "nobody would be let in");
        refuse!(
            self.min > self.max,
            "min",
            "{} connections are more than there may be, which is {}",
            self.min,
            self.max
        );
        refuse!(self.reserve.is_some_and(|reserve| reserve.size == 0), "reserve.size", "no connection at all");
        refuse!(self.lifetime < SimDuration::from_secs(1), "lifetime", "PgBouncer takes no less than 1s");
        Ok(())
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let mut levers = other_sizes(self.max);
        if self.mode == Mode::Session {
            levers.push(CandidateChange::new("mode", "Transaction", "connections lent for a transaction"));
        }
        levers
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

    fn build(&self, surroundings: BuildContext) -> Box<dyn ComponentModel> {
        let plan = Plan::new(surroundings, self.round_trips, CONNECT_TIMEOUT, self.min, self.shared);
        Box::new(Pools::new(plan, Bouncer::new(self)))
    }
}

/// More connections than any database bears; a backstop against typing errors.
const CONNECTIONS_MAX: u32 = 100_000;

fn check_max(max: u32) -> Result<(), SettingsError> {
    refuse!(max == 0, "max", "nobody would ever get a connection");
    refuse!(max > CONNECTIONS_MAX, "max", "{max} connections are more than {CONNECTIONS_MAX}");
    Ok(())
}

fn other_sizes(max: u32) -> Vec<CandidateChange> {
    // Fewer may be what a database can bear.
    [max.saturating_mul(2), (max / 2).max(1)]
        .map(|max| CandidateChange::new("max", max, format!("{max} connections")))
        .to_vec()
}

#[doc(hidden)]
#[deprecated(note = "renamed to `PoolState`")]
pub use self::PoolState as Shelf;
