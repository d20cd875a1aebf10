//! Loads a Compose project: interpolates its files, follows `extends` and `include`, and merges them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::mem;
use std::rc::Rc;

use super::merge::{drop_resets, merge, normalise, resolve};
use super::variables::{self, Scope, Variables};
use super::{entries_mut, key_mut, one_or_more, take};
use crate::field_accounting::Omission;
use crate::referenced_files::{folder, join};
use crate::value_origin::Location;
use crate::yaml::{self, Node, ParseError, Value};
use crate::{File, Reading};

/// The maximum depth of nested `extends` or `include` references.
const DEPTH_MAX: usize = 32;
/// Suffixes of the example file that a repository keeps in place of a file with secrets, as in `.env.example`.
const SAMPLES: [&str; 4] = [".example", ".sample", ".template", ".dist"];

/// Why an `extends` or `include` cannot be followed.
#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error("it names no service")]
    NoService,
    #[error("it names no file")]
    NoFile,
    #[error("the service {name} does not exist")]
    UnknownService { name: String },
    #[error("a remote file is not fetched; import the output of `docker compose config`")]
    Remote,
    #[error("it leads back to itself")]
    Cycle,
    #[error("it is nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("cannot read {path}: {error}")]
    Read { path: String, error: std::io::Error },
    #[error("{path}:{}: {}", .error.line, .error.message)]
    Syntax { path: String, error: ParseError },
}

/// A Compose project after its files have been merged.
pub(super) struct Project {
    pub(super) root: Node,
    pub(super) variables: Variables,
    /// The original text of the values that refer to variables, before interpolation, with one value per line.
    pub(super) templates: String,
}

/// A file with variables.
pub(super) struct EnvFile {
    pub(super) path: String,
    pub(super) text: String,
    /// Whether this is a sample, such as `.env.example`, read in place of a missing file.
    pub(super) is_sample: bool,
}

/// Loads the project whose files are `documents`. Paths are relative to the first of them.
pub(super) fn load(documents: &[(&str, &Node)], env_files: &[&File], reading: &mut Reading<'_>) -> Option<Project> {
    let home = folder(documents.first()?.0);
    let mut variables = Variables::new();
    for file in env_files {
        variables::define(&file.name, &file.text, &mut variables, &mut reading.system.ledger);
    }
    for path in &reading.options.env_files {
        match reading.files.read(path) {
            Ok(text) => variables::define(path, &text, &mut variables, &mut reading.system.ledger),
            Err(error) => reading.check(path, Err(ParseError { line: 0, message: format!("cannot be read: {error}") })),
        }
    }
    if env_files.is_empty()
        && reading.options.env_files.is_empty()
        && let Some(file) = env_file(&join(home, ".env"), reading)
    {
        variables::define(&file.path, &file.text, &mut variables, &mut reading.system.ledger);
    }
    let mut loader = Loader {
        reading,
        open: Vec::new(),
        included: BTreeSet::new(),
        bases: BTreeMap::new(),
        templates: String::new(),
    };
    let root = loader.project(documents.iter().map(|(_, document)| (*document).clone()).collect(), home, &variables);
    Some(Project { root, variables, templates: loader.templates })
}

/// Reads the variable file at `path`. If it is missing, falls back to an example file such as `.env.example`.
pub(super) fn env_file(path: &str, reading: &mut Reading<'_>) -> Option<EnvFile> {
    match reading.files.read(path) {
        Ok(text) => return Some(EnvFile { path: path.to_owned(), text, is_sample: false }),
        // Treat a folder as a missing file: a folder called `.env` is a Python virtual environment.
        Err(error) if error.kind() == ErrorKind::NotFound || !reading.files.list(path).is_empty() => {}
        Err(error) => {
            reading.check(path, Err(ParseError { line: 0, message: format!("cannot be read: {error}") }));
            return None;
        }
    }
    let read = |name: String| reading.files.read(&name).ok().map(|text| (name, text));
    let (sample, text) = SAMPLES.iter().find_map(|ending| read(format!("{path}{ending}")))?;
    reading.system.note("", format!("{path} does not exist, so its variables were read from {sample}"));
    Some(EnvFile { path: sample, text, is_sample: true })
}

fn is_remote(path: &str) -> bool {
    path.contains("://") || path.starts_with("git@")
}

struct Loader<'a, 'b> {
    reading: &'a mut Reading<'b>,
    /// The files and services that are being loaded, to detect cycles.
    open: Vec<String>,
    /// The files included so far, so that each is loaded only once, as in Compose.
    included: BTreeSet<String>,
    /// The files that `extends` refers to, keyed by path. They are interpolated with the current project's variables.
    bases: BTreeMap<String, Rc<Node>>,
    templates: String,
}

impl Loader<'_, '_> {
    fn project(&mut self, documents: Vec<Node>, home: &str, variables: &Variables) -> Node {
        let mut whole = Node::new(Location::default(), Value::Null);
        let outer_bases = mem::take(&mut self.bases);
        for mut document in documents {
            self.prepare(&mut document, home, variables);
            let original = document.key("services").clone();
            for (name, service) in key_mut(&mut document, "services").map_or(&mut [][..], entries_mut) {
                if !service.key("extends").is_null() {
                    *service = self.extended(&original, name, home, variables);
                }
            }
            if let Some(includes) = take(&mut document, "include") {
                for include in one_or_more(&includes).unwrap_or_default() {
                    match self.include(include, home, variables) {
                        Ok(included) => merge(&mut whole, included, ""),
                        Err(reason) => self.omit(include, "", "include", reason.to_string()),
                    }
                }
            }
            merge(&mut whole, document, "");
            drop_resets(&mut whole);
        }
        self.bases = outer_bases;
        whole
    }

    /// Interpolates a file, and normalises its services.
    fn prepare(&mut self, document: &mut Node, home: &str, variables: &Variables) {
        let mut missing = Vec::new();
        variables::interpolate(document, &mut Scope::new(variables), &mut self.templates, &mut missing);
        for (location, problem) in missing {
            self.reading.system.ledger.report_as_is(Omission::new(location, super::KIND, "", "").reason(problem));
        }
        for (_, service) in key_mut(document, "services").map_or(&mut [][..], entries_mut) {
            normalise(service, home);
        }
        for (_, config) in key_mut(document, "configs").map_or(&mut [][..], entries_mut) {
            resolve(key_mut(config, "file"), home);
        }
    }

    /// Returns the service `name`, with its settings merged over those of the service that its `extends` refers to.
    fn extended(&mut self, services: &Node, name: &str, home: &str, variables: &Variables) -> Node {
        let mut service = services.key(name).clone();
        let Some(extends) = take(&mut service, "extends") else { return service };
        let id = format!("{}: {name}", services.location.file());
        let base = self.nested(id, |loader| loader.base(&extends, services, home, variables));
        match base {
            Ok(mut base) => {
                base.location = service.location.clone();
                merge(&mut base, service, "");
                base
            }
            Err(reason) => {
                self.omit(&extends, name, "extends", reason.to_string());
                service
            }
        }
    }

    fn base(&mut self, extends: &Node, services: &Node, home: &str, variables: &Variables) -> Result<Node, LoadError> {
        let name = extends.peek().or(extends.key("service").peek()).ok_or(LoadError::NoService)?;
        let missing = || LoadError::UnknownService { name: name.to_owned() };
        let Some(path) = extends.key("file").peek() else {
            return if services.key(name).is_null() {
                Err(missing())
            } else {
                Ok(self.extended(services, name, home, variables))
            };
        };
        if is_remote(path) {
            return Err(LoadError::Remote);
        }
        let path = join(home, path);
        if !self.bases.contains_key(&path) {
            let mut document = self.documents(&path)?.into_iter().next().ok_or_else(missing)?;
            self.prepare(&mut document, folder(&path), variables);
            self.bases.insert(path.clone(), Rc::new(document));
        }
        let document = Rc::clone(&self.bases[&path]);
        if document.key("services").key(name).is_null() {
            return Err(missing());
        }
        Ok(self.extended(document.key("services"), name, folder(&path), variables))
    }

    /// Loads an included project with its own folder and variables. The including project's variables take precedence.
    fn include(&mut self, include: &Node, home: &str, outer: &Variables) -> Result<Node, LoadError> {
        let paths = |node: &Node| -> Vec<String> {
            one_or_more(node).unwrap_or_default().iter().filter_map(Node::peek).map(str::to_owned).collect()
        };
        let files = paths(if include.peek().is_some() { include } else { include.key("path") });
        if files.iter().any(|path| is_remote(path)) {
            return Err(LoadError::Remote);
        }
        let files: Vec<String> = files.iter().map(|path| join(home, path)).collect();
        let first = files.first().ok_or(LoadError::NoFile)?;
        let directory =
            include.key("project_directory").peek().map_or_else(|| folder(first).to_owned(), |path| join(home, path));
        let mut env_files: Vec<String> = paths(include.key("env_file")).iter().map(|path| join(home, path)).collect();
        if env_files.iter().any(|path| self.reading.files.read(path).is_err()) {
            self.omit(include.key("env_file"), "", "include.env_file", "the file cannot be read".to_owned());
        }
        if env_files.is_empty() {
            env_files.push(join(&directory, ".env"));
        }
        let mut variables = outer.clone();
        for path in &env_files {
            if let Some(file) = env_file(path, self.reading) {
                variables::define(&file.path, &file.text, &mut variables, &mut self.reading.system.ledger);
            }
        }
        variables.extend(outer.clone());
        self.nested(first.clone(), |loader| {
            let mut documents = Vec::new();
            if loader.included.insert(files.join("\n")) {
                for path in &files {
                    documents.extend(loader.documents(path)?);
                }
            }
            Ok(loader.project(documents, &directory, &variables))
        })
    }

    fn nested(
        &mut self,
        id: String,
        load: impl FnOnce(&mut Self) -> Result<Node, LoadError>,
    ) -> Result<Node, LoadError> {
        if self.open.contains(&id) {
            return Err(LoadError::Cycle);
        }
        if self.open.len() >= DEPTH_MAX {
            return Err(LoadError::TooDeep);
        }
        self.open.push(id);
        let loaded = load(self);
        self.open.pop();
        loaded
    }

    fn documents(&self, path: &str) -> Result<Vec<Node>, LoadError> {
        let text = self.reading.files.read(path).map_err(|error| LoadError::Read { path: path.to_owned(), error })?;
        yaml::documents(path, &text).map_err(|error| LoadError::Syntax { path: path.to_owned(), error })
    }

    fn omit(&mut self, node: &Node, name: &str, field: &str, reason: String) {
        self.reading
            .system
            .ledger
            .report(Omission::new(node.location.clone(), super::KIND, name, field).reason(reason));
    }
}
