//! gameday is a deterministic discrete-event simulator for distributed systems. This crate is its command line, and the
//! entry point for programs and tests.
//!
//! - [`Scenario`] loads a file, overrides its values, and [runs](Scenario::run) or [sweeps](Scenario::sweep) it.
//! - [`Registry`] adds your own strategies, and [`cli::main`] is the command line with them.
//! - [`contract`] tests such a strategy.
//!
//! # Example
//!
//! ```
//! # fn main() -> Result<(), gameday::Error> {
//! let scenario = gameday::Scenario::load("hello")?.set("duration", "2min");
//! let run = scenario.run()?;
//! assert!(run.metric("error_rate")?.value < 1.0);
//!
//! let sweep = scenario.sweep().vary("services.server.workers", [1, 2]).metric("p99").replications(2).run()?;
//! assert_eq!(sweep.points.len(), 2);
//! # Ok(())
//! # }
//! ```
//!
//! The traits of the strategies are in [`models`], and times and quantities in [`sim_core`]. The folder `tests/plugin`
//! of the source is a complete crate with one strategy of each kind.
#![deny(missing_docs)]

mod api;
mod args;
mod browser;
pub mod cli;
mod commands;
mod console;
mod exit;
mod export;
mod extension_file;
mod import_hints;
mod interrupt;
mod logging;
mod progress;
mod reference;
mod replication;
mod shell_command;
mod study;
mod threads;
mod trials;

pub use gameday_api::{Error, Registry, Run, Scenario, Sweep, contract};

pub use self::api::{models, sim_core};
