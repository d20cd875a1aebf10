//! A parsed scenario from which variants are derived by overrides.

use gameday_algorithms::released::{Released, to_released};

use crate::loaded::{new_variant, released_or_error};
use crate::schema::Scenario;
use crate::text::{Diagnostic, Diagnostics, Problem, Source};
use crate::{DataFiles, Loaded};

/// A scenario that has been parsed, but not yet validated.
#[derive(Debug)]
pub struct Template {
    internal: gameday_spec::Template,
    scenario: Scenario,
}

impl Template {
    /// Parses `source`, whose data files are in `files`.
    ///
    /// # Errors
    ///
    /// The first syntax or type error.
    pub fn new(source: Source, files: DataFiles<'_>) -> Result<Template, Diagnostic> {
        let internal = gameday_spec::Template::new(source, files)?;
        let scenario = Scenario::from_internal(internal.scenario());
        let scenario = scenario.map_err(|error| new_variant(&error, internal.source().name()))?;
        Ok(Template { internal, scenario })
    }

    /// The scenario's source text, before any overrides.
    pub fn source(&self) -> &Source {
        self.internal.source()
    }

    /// The scenario as it is written, without the defaults that depend on other fields.
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Applies `overrides` and validates the result. If it is valid, `check` can find further problems.
    ///
    /// # Errors
    ///
    /// The first error in an override, or else every validation error, each with its location.
    pub fn load(&self, overrides: &[String], check: fn(&Loaded) -> Vec<Problem>) -> Result<Loaded, Diagnostics> {
        let loaded = self.internal.load(overrides, &|loaded| {
            Loaded::from_internal(loaded).map(|released| check(&released)).unwrap_or_default()
        })?;
        released_or_error(&loaded, self.source().name())
    }

    /// Builds a variant again without validating it.
    ///
    /// # Panics
    ///
    /// If `overrides` are invalid. Pass only overrides that [`load`](Template::load) has accepted.
    pub fn reload(&self, overrides: &[String]) -> Loaded {
        to_released(&self.internal.reload(overrides))
    }

    #[doc(hidden)]
    pub fn identity(&self, variant: &Loaded, overrides: &[String]) -> u64 {
        self.internal.identity(&variant.to_internal(), overrides)
    }
}
