//! A deterministic discrete-event simulation kernel, with random streams, distributions and statistics.
//!
//! This crate is the foundation of gameday, but knows nothing about clusters or services. Time is simulated, and all
//! randomness comes from a seed, so the same model and seed give identical results.
//!
//! # Main types
//!
//! - [`World`] is the model: its state and its event handler. [`Cx`] lets the handler schedule and cancel events.
//! - [`Sim`] runs a world, and an [`Observer`] measures it without affecting it.
//! - [`Time`] and [`SimDuration`] are simulated time, in whole nanoseconds.
//! - [`Seed`] derives named random streams ([`Rng`]), and [`Draw`] samples from them.
//! - [`Distribution`] and [`Keys`] describe random durations and request keys.
//! - [`stats`] has histograms, confidence intervals and hypothesis tests.
//! - [`results`], [`metric_value`] and [`study`] define the data that simulations produce and reports read.
//!
//! # Example
//!
//! A request arrives every 10 ms at a single worker that needs 15 ms for each, so a queue builds up.
//!
//! ```
//! use sim_core::{Cx, Sim, SimDuration, Time, World};
//!
//! #[derive(Clone, Copy, Hash)]
//! enum Event {
//!     Arrival,
//!     Completion,
//! }
//!
//! #[derive(Default)]
//! struct Server {
//!     in_flight: u32,
//!     completed: u32,
//! }
//!
//! impl World for Server {
//!     type Event = Event;
//!     type Fact = ();
//!
//!     fn handle(&mut self, cx: &mut Cx<'_, Self>, event: Event) {
//!         let starts_work = match event {
//!             Event::Arrival => {
//!                 cx.after(SimDuration::from_millis(10), Event::Arrival);
//!                 self.in_flight += 1;
//!                 self.in_flight == 1
//!             }
//!             Event::Completion => {
//!                 self.completed += 1;
//!                 self.in_flight -= 1;
//!                 self.in_flight > 0
//!             }
//!         };
//!         if starts_work {
//!             cx.after(SimDuration::from_millis(15), Event::Completion);
//!         }
//!     }
//! }
//!
//! let mut sim = Sim::new(Server::default(), ());
//! sim.prime(|_, cx| cx.at(Time::ZERO, Event::Arrival));
//! sim.run_until(Time::ZERO + SimDuration::from_secs(1));
//!
//! // 101 requests have arrived, at 0 ms, 10 ms, ..., 1,000 ms.
//! assert_eq!((sim.world().completed, sim.world().in_flight), (66, 35));
//! ```

pub mod alert;
pub mod cause_kind;
pub mod condition;
pub mod digest;
pub mod digits;
pub mod dist;
pub mod format;
pub mod harm;
pub mod keys;
pub mod logs;
pub mod metric;
pub mod metric_value;
pub mod miss;
pub mod order;
mod prefetch;
pub mod qualifications;
pub mod queue;
pub mod results;
pub mod rng;
pub mod root_cause;
pub mod sample;
pub mod search;
mod settings_error;
pub mod sim;
pub mod stats;
pub mod strategy;
pub mod study;
pub mod time;
pub mod trigger;
pub mod units;
pub mod work;
pub mod ziggurat;
pub mod zipf;

pub use dist::{Distribution, Recordings, Sampler};
pub use keys::{KeySampler, Keys};
pub use prefetch::prefetch;
pub use queue::EventHandle;
pub use rng::{Draw, RequestRng, Rng, Seed};
pub use settings_error::SettingsError;
pub use sim::{Cx, Observer, Sim, World};
pub use time::{SimDuration, Time};
pub use units::{Bytes, Cores, Rate, Ratio};
