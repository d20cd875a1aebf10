//! Studies: many runs that answer one question, with a figure for how sure the answer is.
//!
//! ```text
//! file, arguments ──▶ request ──▶ prepare ──▶ plan ──▶ execute ──▶ analyse ──▶ results
//!                                  (design, constraint)  (cell)
//! ```
//!
//! Points meet the same customers: replication 7 has the same seed at all of them, so what differs
//! between two points is what was varied, and differences are taken pair by pair. A run is a [`Cell`];
//! cells are independent, named after what was run, and kept by a [`Store`], so that work can be
//! stopped, shared and resumed without changing a byte of the results.

mod advise;
mod aims;
mod analyse;
mod cell;
mod constraint;
mod design;
mod execute;
mod factor;
mod plan;
mod prepare;
mod quantity;
mod request;
mod schema;
mod sobol;
mod store;
mod summary;
mod tune;
mod variants;

#[cfg(test)]
mod tests;

pub use advise::{Advice, INDIFFERENCE, Mitigation, Standing};
pub use aims::{Goal, Limit};
pub use analyse::{across, analyse, analyse_with_summaries};
pub use cell::{Cell, CellName, Fingerprint};
pub use execute::{Finished, Progress, Sample, Share, Work};
pub use factor::{Factor, Level, split_outside};
pub use plan::{Plan, PlannedPoint, Repeat};
pub use prepare::Prepared;
pub use request::{MARGIN, Request, Variant};
pub use schema::{Design, Precision, Replications, WarmUp};
pub use store::{Claim, ClaimResult, Piece, Store, gather, once};
pub use summary::Summary;
pub use tune::{Search, Tuned, tune};
pub use variants::variants;

#[doc(hidden)]
#[deprecated(note = "renamed to `Mitigation`")]
pub use self::Mitigation as Cure;

#[doc(hidden)]
#[deprecated(note = "renamed to `ClaimResult`")]
pub use self::ClaimResult as Got;
