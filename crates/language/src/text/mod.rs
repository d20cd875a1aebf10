//! Reads, overrides and parses RON text, and reports errors in it.
//!
//! [`Source`] holds the text and [`Source::set`] overrides a value. [`parse()`] deserializes a typed value. [`Outline`]
//! locates each value, so that a [`Diagnostic`] can show the line, a caret and a suggested fix. Parsing is generic over
//! the target type.

mod codes;
mod diagnostic;
mod document;
mod edit;
mod explain;
mod guess;
mod marker;
mod outline;
mod parse;
mod path;
mod quantity;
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
pub(crate) use document::Document;
pub use guess::{GUESS, Guess};
pub use outline::{Member, Outline};
pub use parse::{deserialize, parse};
pub use path::key;
pub(crate) use path::{Path, Segment};
pub(crate) use set::overridden_path;
pub use source::{SIZE_MAX, Source};
pub use suggest::{closest, did_you_mean};
pub(crate) use write::{compact, inline};
pub use write::{write, write_explained};
