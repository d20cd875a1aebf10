//! Converts Kubernetes manifests, Docker Compose files, nginx configuration and Prometheus rules to a scenario.
//!
//! ```text
//! kubernetes ─┐
//! compose ────┼─▶ System ──▶ scenario
//! nginx, rules┘
//! ```
//!
//! [`read`] parses the files into a format-independent [`System`], applying each product's defaults.
//! [`System::scenario`] writes that as RON. Values that the files do not provide, such as service times and request
//! rates, become placeholders marked `// guess`. Only [`layout`], which imports folders, does I/O.
//!
//! The `measured` crate replaces placeholders with values from telemetry. See `docs/guides/import.md` for usage and
//! `docs/reference/import/` for what is not modelled.
//!
//! `RUST_LOG=import=debug` shows the decisions of the heuristics. Events have only names, locations and rules: never
//! the value of a variable, an address or other file content, any of which can be a secret.
//!
//! # Example
//!
//! ```
//! let text = "services: { web: { image: shop, deploy: { replicas: 3 } } }";
//! let file = import::File { name: "compose.yaml".to_owned(), text: text.to_owned() };
//! let scenario = import::read(&[file])?.scenario("Shop", &["compose.yaml"]);
//! assert!(scenario.contains("replicas: 3"));
//! assert!(scenario.contains("// guess"));
//! # Ok::<(), import::ImportError>(())
//! ```

mod applications;
mod calls;
pub mod changes;
pub mod chaos_mesh;
mod compose;
mod container_config_files;
mod dockerfile_variables;
mod draft_scenario;
mod field_accounting;
mod format;
mod haproxy;
mod image_sources;
mod kubernetes;
pub mod layout;
mod listen_address_mismatches;
mod nginx;
mod port_protocols;
mod prometheus_rules;
mod proxy;
mod reader_state;
mod referenced_files;
mod ron_output;
mod scenario;
mod stages;
pub mod summary;
mod system;
mod typo_detection;
mod units;
mod value_origin;
mod yaml;
mod yaml_outline;

use std::fmt;

pub use draft_scenario::Draft;
pub use field_accounting::Omission;
use reader_state::Reading;
pub use referenced_files::FileSystem;
pub use system::*;
pub use value_origin::{DraftValue, Location, Origin, Origins, Sourced};

/// An input file.
#[derive(Clone, Debug)]
pub struct File {
    /// The file name, used in messages and to recognise `.env` and nginx files.
    pub name: String,
    /// The content of the file.
    pub text: String,
}

/// An error in an input file, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportError {
    /// The file name; empty if the error concerns all files.
    pub file: String,
    /// The line number, from 1; 0 if there is none.
    pub line: u64,
    /// The error message.
    pub message: String,
}

impl ImportError {
    fn from_parse_error(file: &str, error: yaml::ParseError) -> ImportError {
        ImportError { file: file.to_owned(), line: error.line, message: error.message }
    }
}

impl fmt::Display for ImportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.file.as_str(), self.line) {
            ("", _) => f.write_str(&self.message),
            (file, 0) => write!(f, "{file}: {}", self.message),
            (file, line) => write!(f, "{file}:{line}: {}", self.message),
        }
    }
}

impl std::error::Error for ImportError {}

/// Import options that cannot be inferred from the files.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The Compose profiles to enable. Without any, `COMPOSE_PROFILES` of the `.env` file applies.
    pub profiles: Vec<String>,
    /// The variable files for Compose interpolation. They replace the `.env` beside the first Compose file.
    pub env_files: Vec<String>,
    /// The roots of the repositories in which to look for the Dockerfiles and the source code of images.
    pub repositories: Vec<String>,
}

/// Parses `files` into one system description. References to other files are resolved only within `files`, never on
/// disk.
///
/// # Errors
///
/// The first error in a file, or an error if no file has a supported format.
pub fn read(files: &[File]) -> Result<System, ImportError> {
    let system = read_with(files, &files, &Options::default())?;
    system.errors.first().cloned().map_or(Ok(system), Err)
}

/// Parses `inputs` into one system description, and opens the files that they refer to in `files`.
///
/// A file or object with an error is skipped, and listed in [`System::errors`].
///
/// # Errors
///
/// If no input can be read.
pub fn read_with(inputs: &[File], files: &dyn FileSystem, options: &Options) -> Result<System, ImportError> {
    stages::read(inputs, files, options, &|file| yaml::documents(&file.name, &file.text))
}
