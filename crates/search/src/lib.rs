//! What else would break it: schedules of faults are tried on a scenario until one breaks a goal, and that one is made small.
//!
//! ```text
//! goal, faults ──▶ subject ──▶ hunt ──▶ witness
//! ```
//!
//! Every run is of a scenario's text and the number of a replication, and of nothing else; the finding is one of those texts.
//! Which case comes next is decided by [`sim_core::search`].

mod faults;
mod goal;
mod hunt;
mod states;
mod subject;
mod trial;
mod witness;

pub use faults::ScheduledFault;
pub use goal::{Goal, Measured};
pub use hunt::{Finding, Limits, Missed, Outcome, hunt};
pub use subject::Subject;
pub use witness::{CounterexampleTrace, testimony};

#[doc(hidden)]
#[deprecated(note = "renamed to `ScheduledFault`")]
pub use self::ScheduledFault as Blow;

#[doc(hidden)]
#[deprecated(note = "renamed to `CounterexampleTrace`")]
pub use self::CounterexampleTrace as Testimony;
