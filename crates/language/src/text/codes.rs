//! The codes of all diagnostics: stable, so that scripts can tell one mistake from another.

use std::fmt;

use serde::{Serialize, Serializer};

/// What kind of mistake a [`Diagnostic`](super::Diagnostic) is about; messages show the first as `E001`, warnings as `W018`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Code {
    /// A field that its struct does not have.
    UnknownField = 1,
    /// A variant that its enum does not have.
    UnknownVariant = 2,
    /// A field without a default is absent.
    MissingField = 3,
    /// A value of another type than expected: text for a number, a list for a map.
    WrongType = 4,
    /// A quantity without a unit, or with one that does not fit.
    Unit = 5,
    /// A field or key is given twice.
    Duplicate = 6,
    /// A value of the right type that makes no sense: zero replicas, all weights zero.
    InvalidValue = 7,
    /// A name that stands for nothing: an unknown service, region or endpoint.
    UnknownReference = 8,
    /// Calls that lead back to where they began.
    Cycle = 9,
    /// Text that is not RON: an unclosed bracket, a missing comma.
    Syntax = 10,
    /// Brackets nested deeper than any scenario needs.
    Nesting = 11,
    /// A file that cannot be read: missing, a folder, no permission.
    Io = 12,
    /// A file that is not UTF-8 text.
    Encoding = 13,
    /// A file too large to be a scenario.
    Size = 14,
    /// A file with nothing in it, or only comments.
    Empty = 15,
    /// A trace file that is missing, unsorted, or holds values that make no sense.
    TraceFile = 16,
    /// A `--set path=value` that fits nothing in the file.
    Override = 17,
    /// A service that is asked for more than it can do: a warning, since that may be what is rehearsed.
    Overload = 18,
    /// Services that need one another to start: a warning, since they run until all are lost at once.
    StartOrder = 19,
    /// Figures that nobody has given: a warning, since a run counts them too.
    Guess = 20,
    /// A rule that asks for what nothing here measures, or what nobody follows of Alertmanager's file: a warning, since all else
    /// goes on.
    Unmeasured = 21,
}

impl Code {
    /// Whether it is only a warning: the file can be run.
    pub fn is_warning(self) -> bool {
        matches!(self, Code::Overload | Code::StartOrder | Code::Guess | Code::Unmeasured)
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letter = if self.is_warning() { 'W' } else { 'E' };
        write!(f, "{letter}{:03}", *self as u8)
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
