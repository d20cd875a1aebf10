//! Reads scenarios as their released types.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use gameday_algorithms::released::Released;
use gameday_analysis::cell::Fingerprint;
use language::schema::Scenario;
use language::text::{Diagnostics, Source};
use language::{Loaded, released_or_error};
use sim_core::metric_value::Metric;

/// Reads and checks a scenario file, or the built-in scenario of that name. `overrides` are "path=value".
pub fn load(path: &str, overrides: &[String]) -> Result<Loaded, Diagnostics> {
    released_or_error(&gameday_analysis::load(path, overrides)?, path)
}

pub fn load_from(reader: &mut dyn Read, name: &str, overrides: &[String]) -> Result<Loaded, Diagnostics> {
    released_or_error(&gameday_analysis::load_from(reader, name, overrides)?, name)
}

pub fn parse(source: &Source, folder: &Path) -> Result<Loaded, Diagnostics> {
    released_or_error(&gameday_analysis::parse(source, folder)?, source.name())
}

pub fn metrics(scenario: &Scenario) -> Vec<Metric> {
    gameday_analysis::known_metrics(&scenario.to_internal())
}

#[derive(Debug)]
pub struct Template(pub(super) Arc<gameday_analysis::Template>);

impl Template {
    pub fn read(path: &str, overrides: &[String]) -> Result<Template, Diagnostics> {
        Ok(Template(Arc::new(gameday_analysis::Template::read(path, overrides)?)))
    }

    pub fn new(source: Source, folder: &Path) -> Result<Template, Diagnostics> {
        Ok(Template(Arc::new(gameday_analysis::Template::new(source, folder)?)))
    }

    pub fn source(&self) -> &Source {
        self.0.source()
    }

    pub fn load(&self, overrides: &[String]) -> Result<Loaded, Diagnostics> {
        released_or_error(&self.0.load(overrides)?, self.source().name())
    }

    pub fn fingerprint(&self, variant: &Loaded, overrides: &[String]) -> Fingerprint {
        self.0.fingerprint(&variant.to_internal(), overrides)
    }
}
