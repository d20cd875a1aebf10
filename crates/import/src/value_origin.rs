//! Tracks where each imported value came from: an input file, a product's default, a measurement or a guess.

use std::fmt;
use std::sync::Arc;

use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

/// The text that stands in for a value of a Helm chart that only its deployment pipeline has.
pub(crate) const PLACEHOLDER: &str = "placeholder";

/// A position in an input file.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    // This is an `Arc<String>` because that is half the size of an `Arc<str>`. Size matters, because every YAML node
    // has a location.
    file: Arc<String>,
    line: u32,
    column: u32,
}

impl Location {
    /// The position in `file`. Lines and columns count from 1; 0 stands for the whole file or line.
    pub fn new(file: &str, line: u32, column: u32) -> Location {
        Location { file: Arc::new(file.to_owned()), line, column }
    }

    /// Another position in the same file.
    pub(crate) fn at(&self, line: u32, column: u32) -> Location {
        Location { file: Arc::clone(&self.file), line, column }
    }

    /// The name of the file.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// The line, from 1; 0 for the whole file.
    pub fn line(&self) -> u32 {
        self.line
    }

    /// The column, from 1; 0 for the whole line.
    pub fn column(&self) -> u32 {
        self.column
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => f.write_str(&self.file),
            line => write!(f, "{}:{line}", self.file),
        }
    }
}

impl Serialize for Location {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Location", 2)?;
        fields.serialize_field("file", self.file())?;
        fields.serialize_field("line", &self.line)?;
        fields.end()
    }
}

/// The origin of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The value is stated in an input file.
    File(Location),
    /// The value is the default of the named product, such as "Kubernetes" or "nginx".
    Default(&'static str),
    /// The value was measured in the named recording.
    Measurement(String),
    /// The value is not in the input. The text gives the reason for the chosen value.
    Guess(String),
}

impl Origin {
    /// A guess, with the reason for it.
    pub fn guess(reason: impl Into<String>) -> Origin {
        Origin::Guess(reason.into())
    }

    /// Whether the value is a guess.
    pub fn is_guess(&self) -> bool {
        matches!(self, Origin::Guess(_))
    }

    /// The origin for log events. It omits the reason for a guess, which can quote the input.
    pub(crate) fn redacted(&self) -> String {
        match self {
            Origin::File(location) => location.to_string(),
            Origin::Default(product) => format!("default of {product}"),
            Origin::Measurement(_) => "measurement".to_owned(),
            Origin::Guess(_) => "guess".to_owned(),
        }
    }

    /// Returns the value's location in an input file, or `None` if the value did not come from a file.
    pub fn location(&self) -> Option<&Location> {
        match self {
            Origin::File(location) => Some(location),
            _ => None,
        }
    }
}

/// A value of unknown origin counts as a guess.
impl Default for Origin {
    fn default() -> Origin {
        Origin::guess("not in the files")
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::File(location) => location.fmt(f),
            Origin::Default(product) => write!(f, "default of {product}"),
            Origin::Measurement(recording) => write!(f, "measured in {recording}"),
            Origin::Guess(reason) => write!(f, "guess: {reason}"),
        }
    }
}

impl Serialize for Origin {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (kind, key, text) = match self {
            Origin::File(location) => ("file", "file", location.file()),
            Origin::Default(product) => ("default", "product", *product),
            Origin::Measurement(recording) => ("measurement", "recording", recording.as_str()),
            Origin::Guess(reason) => ("guess", "reason", reason.as_str()),
        };
        let mut fields = serializer.serialize_struct("Origin", 2 + usize::from(self.location().is_some()))?;
        fields.serialize_field("kind", kind)?;
        fields.serialize_field(key, text)?;
        if let Some(location) = self.location() {
            fields.serialize_field("line", &location.line)?;
        }
        fields.end()
    }
}

/// A value with its origin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Sourced<T> {
    /// The value.
    pub value: T,
    /// Where the value comes from.
    pub origin: Origin,
}

impl<T> Sourced<T> {
    /// A value from `origin`.
    pub fn new(value: T, origin: Origin) -> Sourced<T> {
        Sourced { value, origin }
    }

    /// Wraps `value` and marks it as a default of `product`.
    pub fn default_of(product: &'static str, value: T) -> Sourced<T> {
        Sourced { value, origin: Origin::Default(product) }
    }

    /// Wraps `value` and marks it as a guess made for `reason`.
    pub fn guess(value: T, reason: impl Into<String>) -> Sourced<T> {
        Sourced { value, origin: Origin::guess(reason) }
    }

    /// Converts the value, and keeps its origin.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Sourced<U> {
        Sourced { value: convert(self.value), origin: self.origin }
    }

    /// Wraps a different `value` with the same origin as `self`.
    pub fn with<U>(&self, value: U) -> Sourced<U> {
        Sourced { value, origin: self.origin.clone() }
    }
}

/// The origins of an object's fields that are not wrapped in [`Sourced`], keyed by field name.
#[derive(Clone, Debug, Default)]
pub struct Origins(Vec<(String, Origin)>);

impl Origins {
    /// Records the origin of `field`, and returns the plain value.
    pub(crate) fn keep<T>(&mut self, field: &str, sourced: Sourced<T>) -> T {
        self.0.push((field.to_owned(), sourced.origin));
        sourced.value
    }

    /// The origins of `field`: more than one if it was derived from several values.
    pub fn of<'a>(&'a self, field: &'a str) -> impl Iterator<Item = &'a Origin> {
        self.0.iter().filter(move |(name, _)| name == field).map(|(_, origin)| origin)
    }

    /// Each field with its origin.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Origin)> {
        self.0.iter().map(|(name, origin)| (name.as_str(), origin))
    }
}

/// One setting of the generated scenario, with its path and origins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DraftValue {
    /// The value's path, in the syntax of `--set`.
    pub path: String,
    /// The value in RON.
    pub value: String,
    /// The sources of the value. Empty only for structural values, such as the name of the scenario.
    pub origins: Vec<Origin>,
    /// Whether the value appears in the scenario file. A value is left out if it equals the scenario language's
    /// default.
    pub is_written: bool,
}

impl DraftValue {
    /// Whether any part of the value is a guess.
    pub fn is_guess(&self) -> bool {
        self.origins.iter().any(Origin::is_guess)
    }
}
