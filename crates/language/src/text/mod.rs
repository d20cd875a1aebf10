//! The scenario file as text: read, overridden, parsed, and every mistake in it explained.
//!
//! [`Source`] holds the text, [`parse`] reads a typed value from it, [`Outline`] knows where each
//! value stands, [`Source::set`] overrides one, and a [`Diagnostic`] shows what is wrong with the
//! line, a caret and a suggestion. Nothing here knows the scenario's schema.

mod codes;
mod diagnostic;
mod edit;
mod explain;
mod guess;
mod marker;
mod outline;
mod parse;
mod path;
mod repair;
mod scan;
mod set;
mod source;
mod suggest;
mod write;

#[cfg(test)]
mod tests;

pub use codes::Code;
pub use diagnostic::{Diagnostic, Diagnostics, Problem};
pub use guess::{GUESS, Guess};
pub use outline::Outline;
pub use parse::{deserialize, parse};
pub use path::key;
pub(crate) use path::{Path, Segment};
pub use source::{SIZE_MAX, Source};
pub use suggest::{closest, did_you_mean};
pub(crate) use write::inline;
pub use write::{write, write_explained};
