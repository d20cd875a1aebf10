//! Models log shipping and log loss. Failing requests write the most lines, so logs are dropped during incidents.
//!
//! Each replica has its own [`Ship`], which accepts lines up to its limit and drops the rest.
//!
//! Source: the products that each strategy names. Not modelled: shippers shared between replicas, disk buffering, and
//! log files that are rotated before they are read.

use std::fmt::Debug;

use dyn_clone::DynClone;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, SettingsError, SimDuration, Time, strategies};

/// Log volume per request, and the log shipper that forwards it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Logs {
    /// Number of log lines per successful request. Default: 1.
    pub ok: u32,
    /// Number of log lines per failed request, including the stack trace. Default: 30.
    pub failed: u32,
    /// Size of one log line, in bytes with a unit. Default: 200B.
    pub line: Bytes,
    /// The log shipper of each replica. Default: Journald().
    pub by: Shipper,
}

impl Default for Logs {
    fn default() -> Logs {
        Logs { ok: 1, failed: 30, line: Bytes::new(200), by: Shipper::Journald(Journald::default()) }
    }
}

impl Logs {
    /// Validates the settings.
    ///
    /// # Errors
    ///
    /// Returns the first invalid field.
    pub fn validate(&self) -> Result<(), SettingsError> {
        if self.line == Bytes::new(0) {
            return Err(SettingsError::at("line", format_args!("must be at least 1B")));
        }
        self.by.validate().map_err(|error| error.under("by"))
    }
}

strategies! {
    /// Log shipper: forwards log lines, and drops those over its limit.
    ///
    /// Limitations: replicas do not share a shipper. Disk buffering and log rotation are not modelled.
    pub enum Shipper: Settings {
        /// Per-service rate limit of systemd-journald: accepts `burst` lines per `interval` and drops the rest.
        Journald(Journald),
        /// A buffer that drains at a constant rate and drops lines while it is full (Fluent Bit, Vector).
        Buffer(Buffer),
    }
}

/// The settings of a log shipper.
pub trait Settings {
    /// Validates the settings.
    fn validate(&self) -> Result<(), SettingsError>;

    /// Builds a shipper for log lines of size `line`. The settings have been validated.
    fn build(&self, line: Bytes) -> Box<dyn Ship>;
}

/// A running log shipper.
pub trait Ship: DynClone + Debug + Send + Sync {
    /// Offers `lines` log lines at time `now`, and returns how many are accepted.
    fn take(&mut self, now: Time, lines: u32) -> u32;
}

dyn_clone::clone_trait_object!(Ship);

/// The per-service rate limit of systemd-journald. The real burst limit grows with the journal's free disk space; this
/// models a long-running journal with little space left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Journald {
    /// Length of the rate limit window. Default: 30s. Upstream: systemd `RateLimitIntervalSec`.
    pub interval: SimDuration,
    /// Number of log lines accepted per window. Default: 10000. Upstream: systemd `RateLimitBurst`.
    pub burst: u32,
}

impl Default for Journald {
    fn default() -> Journald {
        Journald { interval: SimDuration::from_secs(30), burst: 10_000 }
    }
}

impl Settings for Journald {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.interval == SimDuration::ZERO {
            return Err(SettingsError::at("interval", format_args!("must be greater than 0s")));
        }
        Ok(())
    }

    fn build(&self, _line: Bytes) -> Box<dyn Ship> {
        Box::new(Window { settings: *self, began: None, taken: 0 })
    }
}

#[derive(Clone, Copy, Debug)]
struct Window {
    settings: Journald,
    /// The start of the current rate limit window, which opens with its first line.
    began: Option<Time>,
    taken: u32,
}

impl Ship for Window {
    fn take(&mut self, now: Time, lines: u32) -> u32 {
        if self.began.is_none_or(|began| began + self.settings.interval < now) {
            (self.began, self.taken) = (Some(now), 0);
        }
        let taken = lines.min(self.settings.burst - self.taken);
        self.taken += taken;
        taken
    }
}

/// A log agent with a memory buffer that drains at a constant rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Buffer {
    /// Buffer size, in bytes with a unit. Default: 5MB, as in Fluent Bit's Helm chart. Upstream: Fluent Bit
    /// `Mem_Buf_Limit`.
    pub room: Bytes,
    /// Bytes forwarded per second. Default: 3MB, which is Loki's rate limit per stream.
    pub passes: Bytes,
}

impl Default for Buffer {
    fn default() -> Buffer {
        Buffer { room: Bytes::new(5_000_000), passes: Bytes::new(3_000_000) }
    }
}

impl Settings for Buffer {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.room == Bytes::new(0) {
            return Err(SettingsError::at("room", format_args!("must be at least 1B")));
        }
        Ok(())
    }

    fn build(&self, line: Bytes) -> Box<dyn Ship> {
        Box::new(Buffered { settings: *self, line: u128::from(line.count()), held: 0, at: Time::ZERO })
    }
}

/// Buffered bytes are counted in billionths of a byte, and this is one byte in that unit. A rate of N bytes per second
/// then drains exactly N units per nanosecond.
const BYTE: u128 = 1_000_000_000;

#[derive(Clone, Copy, Debug)]
struct Buffered {
    settings: Buffer,
    line: u128,
    held: u128,
    at: Time,
}

impl Ship for Buffered {
    fn take(&mut self, now: Time, lines: u32) -> u32 {
        let Buffer { room, passes } = self.settings;
        let passed = u128::from(now.since(self.at).as_nanos()) * u128::from(passes.count());
        (self.held, self.at) = (self.held.saturating_sub(passed), now);
        let fit = (u128::from(room.count()) * BYTE).saturating_sub(self.held) / (self.line * BYTE);
        let taken = u128::from(lines).min(fit);
        self.held += taken * self.line * BYTE;
        taken as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Offers batches of 100-byte lines, as (time in ms, count), and returns the number accepted from each.
    fn taken(shipper: &Shipper, lines: impl IntoIterator<Item = (u64, u32)>) -> Vec<u32> {
        let mut ship = shipper.build(Bytes::new(100));
        lines
            .into_iter()
            .map(|(millis, lines)| ship.take(Time::ZERO + SimDuration::from_millis(millis), lines))
            .collect()
    }

    #[test]
    fn journald_rate_limit_window_starts_at_the_first_line() {
        let journald = Shipper::Journald(Journald { interval: SimDuration::from_secs(1), burst: 10 });
        let lines = [(500, 4), (600, 4), (700, 4), (1_500, 1), (1_501, 12), (2_000, 1)];
        assert_eq!(taken(&journald, lines), [4, 4, 2, 0, 10, 0]);
    }

    #[test]
    fn buffer_accepts_more_lines_as_it_drains() {
        let buffer = Shipper::Buffer(Buffer { room: Bytes::new(1_000), passes: Bytes::new(500) });
        assert_eq!(taken(&buffer, [(0, 8), (100, 8), (300, 8), (10_000, 30)]), [8, 2, 1, 10]);
    }
}
