//! A scenario that is read once, and from which studies and searches derive their variants.

use std::path::{Path, PathBuf};

use gameday_loader::schema::Scenario;
use gameday_loader::text::{Diagnostics, Library, Source};
use gameday_loader::{DataFiles, Loaded, OpenedFiles};

use crate::cell::Fingerprint;
use crate::{built_in, metrics};

/// A scenario that is parsed once, so that variants with different overrides load quickly. Each variant equals the
/// result of [`load`](crate::load), but only the overridden parts are parsed again.
///
/// ```
/// let template = gameday_analysis::Template::read("hello", &[]).unwrap();
/// for seed in 1..=3 {
///     assert_eq!(template.load(&[format!("seed={seed}")]).unwrap().scenario.seed, seed);
/// }
/// ```
#[derive(Debug)]
pub struct Template(gameday_loader::Template);

impl Template {
    /// Reads a scenario file or a built-in scenario, with the `overrides` that all variants share.
    ///
    /// # Errors
    ///
    /// The first syntax or type error. Nothing is validated yet.
    pub fn read(path: &str, overrides: &[String]) -> Result<Template, Diagnostics> {
        Template::new(built_in::read(path)?.set_all(overrides)?, crate::folder_of(path))
    }

    /// Parses `source`, whose data files are relative to `folder`.
    ///
    /// # Errors
    ///
    /// Returns the first syntax or type error. Nothing is validated yet.
    pub fn new(source: Source, folder: &Path) -> Result<Template, Diagnostics> {
        let source = source.composed(folder, &built_in::all())?;
        let files = built_in::data_files(source.name(), folder);
        let files = if source.extends_built_in() { files.or_built_in(built_in::DATA) } else { files };
        Ok(Template(gameday_loader::Template::new(source, files)?))
    }

    /// Parses `source`, whose name is its path among the `opened` files. It can also use every built-in file.
    ///
    /// # Errors
    ///
    /// Returns the first syntax or type error. Nothing is validated yet.
    pub fn among(source: Source, opened: &OpenedFiles) -> Result<Template, Diagnostics> {
        let folder = crate::folder_of(source.name()).to_owned();
        let scenarios = opened.iter().filter(|(path, _)| path.to_lowercase().ends_with(".ron"));
        let unsaved: Vec<_> = scenarios.map(|(path, text)| (PathBuf::from(path), text.clone())).collect();
        let source = source.composed_in(&folder, &Library { built_in: &built_in::all(), unsaved: &unsaved })?;

        let files = DataFiles::in_folder(&folder).among(opened).or_built_in(built_in::DATA);
        Ok(Template(gameday_loader::Template::new(source, files)?))
    }

    /// The text that variants start from.
    pub fn source(&self) -> &Source {
        self.0.source()
    }

    /// The scenario as it is written, which has not been validated.
    pub fn scenario(&self) -> &Scenario {
        self.0.scenario()
    }

    /// The validated scenario with `overrides`, each written "path=value".
    ///
    /// # Errors
    ///
    /// The first error in an override, or else every validation error, each with its location.
    pub fn load(&self, overrides: &[String]) -> Result<Loaded, Diagnostics> {
        self.0.load(overrides, &|loaded| metrics::expectations(&loaded.scenario, &loaded.inputs))
    }

    /// Rebuilds the scenario with `overrides`, which [`load`](Template::load) must already have accepted.
    pub fn reload(&self, overrides: &[String]) -> Loaded {
        self.0.reload(overrides)
    }

    /// Computes [`Fingerprint::of`] for a `variant` that was loaded with `overrides`, reusing the hashes of unchanged
    /// services.
    pub fn fingerprint(&self, variant: &Loaded, overrides: &[String]) -> Fingerprint {
        Fingerprint(self.0.identity(variant, overrides))
    }
}
