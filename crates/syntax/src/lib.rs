//! Scans and edits RON text, and locates diagnostics in it. Of the fields of a scenario, this crate knows
//! only what [`composition`] needs.
//!
//! A [`Source`](source::Source) is the text of a file, and its [`Outline`](outline::Outline) gives the position of each
//! value. [`set`] applies `--set` overrides to the text, and [`tree`] edits and prints it as a whole.
//! The built-in [`outages`] are in this crate because an outage's name can be given in place of a file path.
//!
//! This crate is internal to gameday. Programs use it through `gameday_loader::text`.

pub mod codes;
pub mod composition;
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
pub mod tree;

/// The Rust source text of [`codes`]. Its doc comments serve as the reference documentation of the diagnostic codes.
pub const CODES_SOURCE: &str = include_str!("codes.rs");
