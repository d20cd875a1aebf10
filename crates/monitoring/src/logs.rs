//! Logs on their way to where people read them. Whoever fails writes most, and so loses most of it, just when it is
//! needed.
//!
//! Each server has a [`Ship`] to itself, which takes the lines that there is room for; the rest is lost.
//!
//! Source: the programs that each strategy names. Left out: servers that share one, lines that wait on a disk, and
//! files that are turned over before they have been read.

use std::fmt::Debug;

use dyn_clone::DynClone;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, SimDuration, Time, strategies};

/// What services write about each request, and how it travels.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Logs {
    /// Lines about a request that went well. Default 1.
    pub ok: u32,
    /// Lines about one that failed: the message, and where in the program that was. Default 30.
    pub failed: u32,
    /// How long a line is. Default 200B.
    pub line: Bytes,
    /// What takes them along. Default Journald().
    pub by: Shipper,
}

impl Default for Logs {
    fn default() -> Logs {
        Logs { ok: 1, failed: 30, line: Bytes::new(200), by: Shipper::Journald(Journald::default()) }
    }
}

impl Logs {
    /// What is wrong with the settings, if anything is: "field: complaint".
    ///
    /// # Errors
    ///
    /// That.
    pub fn check(&self) -> Result<(), String> {
        if self.line == Bytes::new(0) {
            return Err("line: a line has at least 1B".to_owned());
        }
        self.by.check().map_err(|wrong| format!("by: {wrong}"))
    }
}

strategies! {
    /// What takes log lines along.
    pub enum Shipper: Settings {
        /// So many lines in a while, and no more until that is over, as systemd's journal has it for each service.
        Journald(Journald),
        /// A buffer that is emptied at a steady rate; what comes while it is full is lost (Fluent Bit, Vector).
        Buffer(Buffer),
    }
}

/// What a shipper is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String>;

    /// The running shipper, for lines of this length; the settings have been checked.
    fn build(&self, line: Bytes) -> Box<dyn Ship>;
}

/// Takes log lines along.
pub trait Ship: DynClone + Debug + Send + Sync {
    /// So many lines are written at once; how many of them it takes.
    fn take(&mut self, now: Time, lines: u32) -> u32;
}

dyn_clone::clone_trait_object!(Ship);

/// Systemd's limit on each service. Its burst grows with the room that a journal has left, which one that has been
/// there for long does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Journald {
    /// How long lines are counted. Default 30s.
    pub interval: SimDuration,
    /// Lines that are taken in that time. Default 10000.
    pub burst: u32,
}

impl Default for Journald {
    fn default() -> Journald {
        Journald { interval: SimDuration::from_secs(30), burst: 10_000 }
    }
}

impl Settings for Journald {
    fn check(&self) -> Result<(), String> {
        if self.interval > SimDuration::ZERO {
            Ok(())
        } else {
            Err("interval: lines are counted for some time".to_owned())
        }
    }

    fn build(&self, _line: Bytes) -> Box<dyn Ship> {
        Box::new(Window { settings: *self, began: None, taken: 0 })
    }
}

#[derive(Clone, Copy, Debug)]
struct Window {
    settings: Journald,
    /// When the first line was taken that counts.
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

/// A program that reads what is sent to it, and sends it on as fast as it is let.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Buffer {
    /// What it holds. Default 5MB, as Fluent Bit's chart for Kubernetes has it.
    pub room: Bytes,
    /// What it passes on in a second. Default 3MB, which is what Loki takes of one source.
    pub passes: Bytes,
}

impl Default for Buffer {
    fn default() -> Buffer {
        Buffer { room: Bytes::new(5_000_000), passes: Bytes::new(3_000_000) }
    }
}

impl Settings for Buffer {
    fn check(&self) -> Result<(), String> {
        if self.room > Bytes::new(0) { Ok(()) } else { Err("room: without any, nothing gets through".to_owned()) }
    }

    fn build(&self, line: Bytes) -> Box<dyn Ship> {
        Box::new(Buffered { settings: *self, line: u128::from(line.count()), held: 0, at: Time::ZERO })
    }
}

/// A byte, in what is passed on in a nanosecond by whoever passes on one a second.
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

    /// What is taken of so many lines of 100 bytes at these milliseconds.
    fn taken(shipper: &Shipper, lines: impl IntoIterator<Item = (u64, u32)>) -> Vec<u32> {
        let mut ship = shipper.build(Bytes::new(100));
        lines
            .into_iter()
            .map(|(millis, lines)| ship.take(Time::ZERO + SimDuration::from_millis(millis), lines))
            .collect()
    }

    #[test]
    fn the_journal_counts_from_the_first_line() {
        let journald = Shipper::Journald(Journald { interval: SimDuration::from_secs(1), burst: 10 });
        let lines = [(500, 4), (600, 4), (700, 4), (1_500, 1), (1_501, 12), (2_000, 1)];
        assert_eq!(taken(&journald, lines), [4, 4, 2, 0, 10, 0]);
    }

    #[test]
    fn a_buffer_has_room_as_it_empties() {
        let buffer = Shipper::Buffer(Buffer { room: Bytes::new(1_000), passes: Bytes::new(500) });
        assert_eq!(taken(&buffer, [(0, 8), (100, 8), (300, 8), (10_000, 30)]), [8, 2, 1, 10]);
    }
}
