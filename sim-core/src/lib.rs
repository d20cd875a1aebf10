//! A deterministic discrete-event kernel: time, events, random streams, distributions, statistics.
//!
//! It knows nothing of clusters. A model implements [`World`]; [`Sim`] runs it; observers watch it.

pub mod digest;
pub mod dist;
pub mod figure;
pub mod format;
pub mod keys;
pub mod metric;
#[doc(hidden)]
pub mod order;
pub mod queue;
pub mod results;
pub mod rng;
pub mod search;
mod settings_error;
pub mod sim;
pub mod stats;
pub mod strategy;
pub mod study;
pub mod time;
pub mod units;
pub mod why;
pub mod ziggurat;
pub mod zipf;

pub use dist::{Distribution, Recordings, Sampler};
pub use keys::{KeySampler, Keys};
pub use queue::{EventHandle, Lane};
pub use rng::{Draw, RequestRng, Rng, Seed};
pub use settings_error::SettingsError;
pub use sim::{Cx, Observer, Sim, World};
pub use time::{SimDuration, Time};
pub use units::{Bytes, Cores, Rate, Ratio};

/// A hash of the sources of this crate that affect simulation results.
#[doc(hidden)]
pub const SOURCE_HASH: &str = env!("SOURCE_HASH");

#[doc(hidden)]
#[deprecated(note = "renamed to `SimDuration`")]
pub use self::SimDuration as Span;

#[doc(hidden)]
#[deprecated(note = "renamed to `RequestRng`")]
pub use self::RequestRng as Draws;

#[doc(hidden)]
#[deprecated(note = "renamed to `EventHandle`")]
pub use self::EventHandle as Ticket;
