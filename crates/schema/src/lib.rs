//! The types of a scenario, and their form as RON text.
//!
//! - [`schema`] defines every field of a scenario. These types are internal, so they can gain fields and variants.
//! - [`text`] reads RON, applies `--set` overrides and renders diagnostics.
//!
//! This is a crate of its own because the derived deserialisers and serialisers are slow to optimise, and run once.
//! They are generic, so the functions below compile them here. Other crates reach this one through `gameday-loader`.

pub mod bundles;
pub mod named_targets;
pub mod schema;
pub mod text;

use schema::{Fault, Scenario, Service};
use text::{Diagnostic, Source};

impl Fault {
    /// Parses a fault without validating it.
    ///
    /// # Errors
    ///
    /// The first syntax or type error.
    #[inline(never)]
    pub fn from_source(source: &Source) -> Result<Fault, Diagnostic> {
        text::deserialize(source)
    }
}

impl Service {
    /// Serialises the service to RON on one line.
    #[inline(never)]
    pub fn compact(&self) -> String {
        text::compact(self)
    }
}

impl Scenario {
    /// Parses a scenario without validating it.
    ///
    /// # Errors
    ///
    /// The first syntax or type error.
    #[inline(never)]
    pub fn from_source(source: &Source) -> Result<Scenario, Diagnostic> {
        text::deserialize(source)
    }

    /// Serialises the scenario to RON, including all defaults.
    #[inline(never)]
    pub fn written(&self) -> String {
        text::write("Scenario", self)
    }

    /// Serialises the scenario to RON on one line.
    #[inline(never)]
    pub fn compact(&self) -> String {
        text::compact(self)
    }

    /// Serialises the scenario to RON, and marks each value that `source` omits with `// default`. If `source` is
    /// composed, the other values are marked with their file and line.
    #[inline(never)]
    pub fn explained(&self, source: &Source) -> String {
        text::write_explained("Scenario", self, source)
    }
}
