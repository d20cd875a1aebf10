//! Reads, overrides and parses RON text, and reports errors in it.
//!
//! [`Source`] holds the text and [`Source::set`] overrides a value. [`parse()`] deserializes a typed value. [`Outline`]
//! locates each value, so that a [`Diagnostic`] can show the line, a caret and a suggested fix. Parsing is generic over
//! the target type.

mod format_version;
mod parse;
mod parse_diagnostics;
mod quantity_errors;
mod shorthand_expansion;
mod write;

#[cfg(test)]
mod tests;

pub use gameday_syntax::codes::Code;
pub use gameday_syntax::composition::Library;
pub use gameday_syntax::diagnostic::{Diagnostic, Diagnostics, Problem};
pub use gameday_syntax::document::Document;
pub use gameday_syntax::guess::Guess;
pub use gameday_syntax::outline::{Member, Outline};
pub use gameday_syntax::path::key;
pub use gameday_syntax::path::outside_quotes;
pub use gameday_syntax::path::{Path, Segment};
pub(crate) use gameday_syntax::set::overridden_path;
pub use gameday_syntax::source::{SIZE_MAX, Source};
pub use gameday_syntax::suggest::Suggestion;
pub use gameday_syntax::suggest::{closest, did_you_mean};
pub use gameday_syntax::tree::GUESS;
pub use parse::{deserialize, parse};
pub(crate) use write::compact;
pub use write::{inline, write, write_explained};
