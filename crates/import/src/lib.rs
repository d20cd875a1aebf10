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
//! rates, become placeholders marked `// guess`. The crate does no I/O.
//!
//! The `measured` crate replaces placeholders with values from telemetry. See `docs/guides/import.md` for usage and
//! `docs/limitations.md` for what is not modelled.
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

mod addresses;
mod compose;
mod connections;
mod kubernetes;
mod nginx;
mod ron;
mod rules;
mod scenario;
mod system;
#[cfg(test)]
mod tests;
mod units;
mod variables;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use system::*;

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
    fn of(file: &str, wrong: yaml::Wrong) -> ImportError {
        ImportError { file: file.to_owned(), line: wrong.line, message: wrong.message }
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

/// What is known while files are read.
#[derive(Debug, Default)]
struct Reading {
    system: System,
    addresses: Vec<addresses::Address>,
    known: Vec<addresses::Known>,
    /// By namespace and name.
    config_maps: BTreeMap<(String, String), BTreeMap<String, String>>,
    storage_classes: Vec<kubernetes::StorageClass>,
    /// The namespaces of names that more than one has.
    namespaces: BTreeMap<String, BTreeSet<String>>,
    /// Those that Compose files may use.
    variables: BTreeMap<String, String>,
    /// The same by the file that they are from.
    variable_files: BTreeMap<String, BTreeMap<String, String>>,
}

impl Reading {
    /// What the scenario calls an object: its name, and its namespace where others have the same name.
    fn called(&self, name: &str, namespace: &str) -> String {
        let is_shared = self.namespaces.get(name).is_some_and(|all| all.contains(namespace));
        if is_shared { format!("{name}-{namespace}") } else { name.to_owned() }
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit(['/', '\\']).next().unwrap_or(path)
}

/// Parses `files` into one system description.
///
/// # Errors
///
/// The first error in a file, or an error if no file has a supported format.
pub fn read(files: &[File]) -> Result<System, ImportError> {
    let mut reading = Reading::default();
    let (variables, others): (Vec<&File>, Vec<&File>) = files.iter().partition(|file| {
        let name = file_name(&file.name);
        name == "env" || name.starts_with(".env") || name.ends_with(".env")
    });
    for file in variables {
        let mut own = BTreeMap::new();
        variables::read(&file.text, &mut own);
        reading.variable_files.insert(file_name(&file.name).to_owned(), own);
        variables::read(&file.text, &mut reading.variables);
    }
    let is_nginx = |file: &&File| file.name.ends_with(".conf") || file_name(&file.name).contains("nginx.conf");
    let (configurations, others): (Vec<&File>, Vec<&File>) = others.into_iter().partition(is_nginx);
    let mut documents = Vec::new();
    for file in others {
        let read = yaml::documents(&file.text).map_err(|wrong| ImportError::of(&file.name, wrong))?;
        documents.extend(read.into_iter().map(|document| (file.name.as_str(), document)));
    }
    let (mut objects, mut compose, mut rules) = (Vec::new(), Vec::new(), Vec::new());
    for (file, document) in &documents {
        if kubernetes::is_object(document) {
            objects.push((*file, document));
        } else if !document.key("services").is_null() {
            compose.push((*file, document));
        } else if !document.key("groups").is_null() {
            rules.push((*file, document));
        } else {
            let unknown = "was skipped: it is not a Kubernetes manifest, Compose file or Prometheus rule file";
            reading.system.note("", format!("{file} {unknown}"));
        }
    }
    kubernetes::read(&objects, &mut reading)?;
    compose::read(&compose, &mut reading)?;
    for file in &configurations {
        nginx::read(&file.text, &mut reading).map_err(|wrong| ImportError::of(&file.name, wrong))?;
    }
    for (file, document) in &rules {
        rules::groups(document.key("groups"), &mut reading.system).map_err(|wrong| ImportError::of(file, wrong))?;
    }
    if objects.is_empty() && compose.is_empty() && configurations.is_empty() && rules.is_empty() {
        let message =
            "nothing to import: found no Kubernetes manifest, Compose file, nginx.conf or Prometheus rule file";
        return Err(ImportError { file: String::new(), line: 0, message: message.to_owned() });
    }
    let has_rules = |file: &&File| documents.iter().any(|(name, one)| **name == file.name && rules::has_some(one));
    files.iter().filter(has_rules).for_each(|file| rules::follow(file, &mut reading.system));
    let Reading { mut system, addresses, known, .. } = reading;
    system.calls = addresses::calls(&addresses, &known, &system);
    addresses::egress(&known, &mut system);
    system.called_ports = addresses::ports(&addresses, &known, &system);
    if system.calls.is_empty() && system.workloads.len() > 1 {
        system.note("", "no calls between services were found in the files");
    }
    nginx::place(&mut system);
    Ok(system)
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ImportError`")]
pub use self::ImportError as Mistake;
