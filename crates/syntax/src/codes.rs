//! Diagnostic codes. They are stable across releases, so scripts can rely on them.

use std::fmt;

use serde::{Serialize, Serializer};

/// The kind of a [`Diagnostic`](crate::diagnostic::Diagnostic). Errors are displayed as `E001`, warnings as `W018`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Code {
    /// A field name is unknown.
    UnknownField = 1,
    /// A variant name is unknown, such as a misspelt fault or load balancer.
    UnknownVariant = 2,
    /// A required field is missing.
    MissingField = 3,
    /// A value has the wrong type, such as a string instead of a number, or a list instead of a map.
    WrongType = 4,
    /// A quantity has a missing or invalid unit.
    Unit = 5,
    /// A field or map key appears twice.
    Duplicate = 6,
    /// A value has the right type but is not allowed, such as zero replicas or weights that are all zero.
    InvalidValue = 7,
    /// A name refers to something that is not defined, such as a service, region or endpoint.
    UnknownReference = 8,
    /// Calls between endpoints form a cycle, or a scenario extends itself.
    Cycle = 9,
    /// The file is not valid RON, for example because of an unclosed bracket or a missing comma.
    Syntax = 10,
    /// Brackets are nested more than 64 levels deep, or a chain of `extends` is more than 16 files long.
    Nesting = 11,
    /// A file cannot be read: it is missing, is a folder, or permission is denied.
    Io = 12,
    /// A file is not valid UTF-8.
    Encoding = 13,
    /// A scenario file is larger than 32 MiB, or its composition is too large.
    Size = 14,
    /// A file is empty or contains only comments.
    Empty = 15,
    /// A data file, such as a traffic recording or a rule file, is missing, unsorted or invalid.
    TraceFile = 16,
    /// A `--set path=value` override is malformed, or its path does not exist.
    Override = 17,
    /// The load on a service exceeds its capacity. This is a warning, because the overload may be intended.
    Overload = 18,
    /// A deadlock is possible, because services have a circular startup dependency, a pool or lock is too small for the
    /// nested uses that requests make of it, or a disruption budget never allows an eviction. This code also reports
    /// idle timeouts that allow a keep-alive race. This is a warning, because the system works until the deadlock or
    /// race occurs.
    StartOrder = 19,
    /// The scenario contains placeholder values marked `// guess`. This is a warning; the run uses them as written.
    Guess = 20,
    /// Part of the scenario may not behave as intended. Something may not be simulated: a metric that a rule queries,
    /// an Alertmanager setting, or the effect of a fault on its target. A default may be more optimistic than the named
    /// product, as for a proxy that holds requests or a stream consumer with several threads. A setting may have no
    /// effect or an implausible value. This is a warning; the rest of the scenario still works.
    Unmeasured = 21,
}

impl Code {
    /// Whether the code is a warning, which does not prevent a run.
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
