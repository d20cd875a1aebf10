//! A non-generic wrapper around the YAML parser's event stream.
//!
//! The parser is generic, so without this wrapper it would be compiled with each calling crate's optimisation settings.
//! In a crate that is optimised for size, it runs several times as slowly as here.

pub use serde_saphyr::granit_parser::{Event, Marker, ScalarStyle, ScanError, Span, Tag};
use serde_saphyr::granit_parser::{Parser, StrInput};

/// The events of a YAML stream.
pub struct Events<'a>(Parser<'a, StrInput<'a>>);

impl<'a> Events<'a> {
    /// Starts to parse `text`.
    #[inline(never)]
    pub fn new(text: &'a str) -> Events<'a> {
        Events(Parser::new_from_str(text))
    }
}

impl<'a> Iterator for Events<'a> {
    type Item = Result<(Event<'a>, Span), ScanError>;

    #[inline(never)]
    fn next(&mut self) -> Option<Self::Item> {
        self.0.next_event()
    }
}
