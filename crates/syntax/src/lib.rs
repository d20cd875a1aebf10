//! Scans and edits RON text, and locates diagnostics in it. Nothing here knows the fields of a scenario.
//!
//! A [`Source`](source::Source) is the text of a file, and its [`Outline`](outline::Outline) gives the position of each
//! value. [`set`] applies `--set` overrides to the text. The [`outages`] are here because a source can be read by the
//! name of one.
//!
//! This crate is internal to gameday. Programs use it through `language::text`.

pub mod codes;
pub mod diagnostic;
pub mod document;
mod edit;
pub mod guess;
pub mod outages;
pub mod outline;
pub mod path;
pub mod scan;
pub mod set;
pub mod source;
pub mod suggest;

/// The Rust source text of [`codes`]. Its doc comments serve as the reference documentation of the diagnostic codes.
pub const CODES_SOURCE: &str = include_str!("codes.rs");
