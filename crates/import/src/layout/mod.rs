//! Imports files, charts, overlays and whole repositories from disk. This is the only module that does I/O.
//!
//! A folder is split into projects. A project is a set of files that are deployed together in one environment: a Helm
//! chart with a values file, a Kustomize overlay, a stack of Compose files, or a set of plain manifests. Alternative
//! projects are never merged. The best project is imported, and the others are listed. If none is clearly best, the
//! import fails with an error that lists them. Charts and overlays are rendered by the real `helm` and `kustomize` or
//! `kubectl`, without a cluster or plug-ins. Nothing is downloaded unless the request allows it.
//!
//! # Example
//!
//! ```no_run
//! use import::layout::{Input, Request};
//!
//! let mut request = Request::default();
//! request.inputs.push(Input::Path("shop".into()));
//! let imported = import::layout::import(request)?;
//! let scenario = imported.draft("shop").text();
//! # Ok::<(), import::ImportError>(())
//! ```

mod application_names;
mod compose;
mod configuration_snapshot;
mod destination;
mod disk;
mod error_redaction;
mod explicit_files;
mod external_tools;
mod file_discovery;
mod helm;
mod helm_dependencies;
mod helm_placeholders;
mod helm_release;
mod helm_rendering;
mod helm_values_schema;
mod kustomize;
mod manifests;
mod paths;
mod pipelines;
mod project;
mod project_ranking;
mod project_selection;
mod remedies;
mod source_map;
pub mod targets;
mod temporary_folder;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use sim_core::order::Order;

pub use self::configuration_snapshot::Snapshot;
pub(crate) use self::destination::Namespace;
pub use self::disk::{Disk, read_to_end};
use self::paths::{join, shown};
use self::source_map::{Rendered, SourceMap};
pub use self::temporary_folder::remove_temporary_folders;
pub use crate::format::is_configuration;
use crate::format::is_nginx;
use crate::{Draft, File, FileSystem, ImportError, Omission, Options, System, yaml};

/// The maximum number of skipped files listed in the error for an empty import.
const MAX_REASONS: usize = 10;

/// Why a file with the actions of a template engine is not read.
pub const IS_TEMPLATE: &str = "it is a template; render it and import the output";

/// Something to import.
#[derive(Clone, Debug)]
pub enum Input {
    /// A file or folder.
    Path(PathBuf),
    /// A file that has been read already, such as standard input.
    Text(File),
}

/// What to import, and how.
#[derive(Clone, Debug)]
pub struct Request {
    /// The files and folders. All of them become one system.
    pub inputs: Vec<Input>,
    /// Helm values files, of which later ones take precedence.
    pub values: Vec<PathBuf>,
    /// Whether to render a chart without the dependencies that would have to be downloaded.
    pub skip_missing_charts: bool,
    /// Values for Helm's `--set`, such as `image.tag=1.2`.
    pub helm_set: Vec<String>,
    /// Further API versions that a chart finds in `.Capabilities`.
    pub api_versions: Vec<String>,
    /// The name of a chart's release. Default: the name of the chart.
    pub release: Option<String>,
    /// The namespace of a chart's release.
    pub namespace: Option<String>,
    /// Whether Helm and Kustomize may download charts and bases.
    pub download: bool,
    /// The options for the parsers of each configuration format.
    pub options: Options,
    /// The files that may be read.
    pub disk: Disk,
    /// How long Helm or Kustomize may run. Default: 60 s.
    pub timeout: Duration,
    /// Command-line options to append to any command that an error message suggests. The string must start with a
    /// space.
    pub command_suffix: String,
    /// Whether to map rendered lines to their sources, which takes longer than rendering does.
    maps_lines: bool,
}

impl Default for Request {
    fn default() -> Request {
        Request {
            inputs: Vec::new(),
            values: Vec::new(),
            skip_missing_charts: false,
            helm_set: Vec::new(),
            api_versions: Vec::new(),
            release: None,
            namespace: None,
            download: false,
            options: Options::default(),
            disk: Disk::default(),
            timeout: Duration::from_secs(60),
            command_suffix: String::new(),
            maps_lines: true,
        }
    }
}

impl Request {
    fn paths(&self) -> impl Iterator<Item = &Path> {
        self.inputs.iter().map(|input| match input {
            Input::Path(path) => path.as_path(),
            Input::Text(file) => Path::new(&file.name),
        })
    }
}

/// The project that was imported from a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Deployment {
    /// How the project is deployed, such as `Helm` or `Compose`.
    pub format: &'static str,
    /// The name of the project's environment, if it has one.
    pub environment: Option<String>,
    /// The project's files and folders.
    pub paths: Vec<String>,
}

/// A project that was found, but not imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Alternative {
    /// How the project is deployed, such as `Helm` or `Compose`.
    pub format: &'static str,
    /// The name of the project's environment, if it has one.
    pub environment: Option<String>,
    /// The shell command that imports this project.
    pub command: String,
}

/// Why a file was not imported, most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SkipKind {
    /// A chart or overlay that could not be rendered, or only in part.
    NotRendered,
    /// The file, or an object in it, could not be read.
    Unreadable,
    /// The file configures a product that the importer does not support.
    Unsupported,
    /// A readable file that is not part of the imported project.
    Unused,
    /// A file that is not part of any deployment, such as test data or a third-party file.
    Ignored,
}

impl SkipKind {
    /// Whether the scenario may lack a part of the system that was meant to be imported.
    pub fn is_error(self) -> bool {
        matches!(self, SkipKind::NotRendered | SkipKind::Unreadable)
    }
}

/// A file, folder or object that was not imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Skipped {
    /// The path of the file or folder.
    pub file: String,
    /// The line of the error, if there is one.
    pub line: Option<u64>,
    /// The category of the reason for skipping the file.
    pub kind: SkipKind,
    /// The reason, and what to do about it.
    pub reason: String,
}

impl Skipped {
    fn new(path: &Path, kind: SkipKind, reason: &str) -> Skipped {
        Skipped { file: shown(path), line: None, kind, reason: reason.to_owned() }
    }
}

/// A text that Helm or Kustomize produced.
#[derive(Clone, Debug, Serialize)]
pub struct Rendering {
    /// The file name used for the rendered text in source locations.
    pub name: String,
    /// The shell command that prints the rendered text.
    pub command: String,
    #[serde(skip)]
    pub(crate) map: SourceMap,
}

/// A setting that decides what is deployed, but that the rendering does not follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unfollowed {
    /// The setting, as a noun phrase.
    what: String,
    /// A hash of its value, which could be a secret.
    value: u64,
    /// Whether the rendering is incomplete without it. Otherwise only a change of it matters.
    is_missing: bool,
}

impl Unfollowed {
    fn pin(what: impl Into<String>, value: &str) -> Unfollowed {
        Unfollowed { what: what.into(), value: sim_core::rng::hash_name(value), is_missing: false }
    }

    fn missing(what: impl Into<String>, value: &str) -> Unfollowed {
        Unfollowed { is_missing: true, ..Unfollowed::pin(what, value) }
    }
}

/// The files selected for import, with a record of the projects and files that were chosen or skipped.
#[derive(Debug, Default)]
pub(crate) struct Inputs {
    files: Vec<File>,
    /// The files that the user named.
    pub(crate) named: Vec<String>,
    pub(crate) deployments: Vec<Deployment>,
    pub(crate) alternatives: Vec<Alternative>,
    pub(crate) skipped: Vec<Skipped>,
    pub(crate) renderings: Vec<Rendering>,
    /// Reports of files that affect the chosen project's traffic but have an unsupported format.
    unsupported: Vec<Omission>,
    env_files: Vec<String>,
    /// The result of [`kustomize::patches_near`] for the folder of each named file.
    patches: BTreeMap<PathBuf, BTreeMap<PathBuf, PathBuf>>,
    /// The files that Helm and Kustomize have read.
    rendered_from: Vec<PathBuf>,
    unfollowed: Vec<Unfollowed>,
    /// Whether objects without a workload are enough.
    may_lack_workloads: bool,
    pub(crate) has_chart: bool,
    has_compose: bool,
}

impl Inputs {
    fn add_rendered(&mut self, Rendered { mut file, command, map, read, unfollowed }: Rendered) {
        // Two releases can have the same chart.
        if self.renderings.iter().any(|own| own.name == file.name && own.command != command) {
            file.name += &format!(" {}", self.renderings.len() + 1);
        }
        self.rendered_from.extend(read);
        self.unfollowed.extend(unfollowed);
        self.renderings.push(Rendering { name: file.name.clone(), command, map });
        self.files.push(file);
    }

    fn append(&mut self, other: Inputs) {
        self.files.extend(other.files);
        self.deployments.extend(other.deployments);
        self.skipped.extend(other.skipped);
        self.renderings.extend(other.renderings);
        self.env_files.extend(other.env_files);
        self.rendered_from.extend(other.rendered_from);
        self.unfollowed.extend(other.unfollowed);
        self.has_chart |= other.has_chart;
        self.has_compose |= other.has_compose;
    }

    fn options(&self, request: &Request) -> Options {
        let mut options = request.options.clone();
        options.env_files.extend(self.env_files.iter().cloned());
        let roots: BTreeSet<String> = request.paths().flat_map(|path| request.disk.build_roots(path)).collect();
        options.repositories.extend(roots);
        options
    }

    /// Fails on an option that has no effect on these inputs.
    fn check_options(&self, request: &Request) -> Result<(), ImportError> {
        let options = [
            ("--values", !request.values.is_empty() && !self.has_chart, "a Helm chart"),
            ("--skip-missing-charts", request.skip_missing_charts && !self.has_chart, "a Helm chart"),
            ("--helm-set", !request.helm_set.is_empty() && !self.has_chart, "a Helm chart"),
            ("--api-versions", !request.api_versions.is_empty() && !self.has_chart, "a Helm chart"),
            ("--profile", !request.options.profiles.is_empty() && !self.has_compose, "a Compose file"),
            ("--env-file", !request.options.env_files.is_empty() && !self.has_compose, "a Compose file"),
        ];
        match options.iter().find(|(_, is_unused, _)| *is_unused) {
            Some((option, _, what)) => Err(failure(format!("{option} applies to {what}, but the inputs have none"))),
            None => Ok(()),
        }
    }

    /// Records in `system` the skipped files that could affect traffic, so that the scenario lists them.
    fn record_gaps(&mut self, system: &mut System) {
        self.unsupported.drain(..).for_each(|omission| system.ledger.report_as_is(omission));
        system.unread.extend(self.skipped.iter().filter(|skipped| skipped.kind.is_error()).map(|skipped| {
            ImportError { file: skipped.file.clone(), line: skipped.line.unwrap_or(0), message: skipped.reason.clone() }
        }));
    }

    /// Builds the error for an import that found no workload and no alert rule.
    fn empty_import_error(&self, mut reasons: Vec<String>) -> ImportError {
        let skipped =
            self.skipped.iter().filter(|skipped| skipped.kind != SkipKind::Unused).map(|skipped| match skipped.line {
                Some(line) => format!("{}:{line}: {}", skipped.file, skipped.reason),
                None => format!("{}: {}", skipped.file, skipped.reason),
            });
        reasons.extend(skipped);
        let mut message = "nothing to import: found no workload and no alert rule".to_owned();
        reasons.iter().take(MAX_REASONS).for_each(|reason| message += &format!("\n  {reason}"));
        if reasons.len() > MAX_REASONS {
            message += &format!("\n  and {} more", reasons.len() - MAX_REASONS);
        }
        if !self.alternatives.is_empty() {
            message += "\nOther deployments:";
            self.alternatives.iter().take(MAX_REASONS).for_each(|other| message += &format!("\n  {}", other.command));
        }
        failure(message)
    }
}

/// An imported system, with a record of the files that were used or skipped. [`Summary`](crate::summary::Summary)
/// formats it for the user.
#[derive(Debug)]
pub struct Imported {
    /// The description of the system.
    pub system: System,
    pub(crate) inputs: Inputs,
}

impl Imported {
    /// Writes a scenario called `name`.
    pub fn draft(&self, name: &str) -> Draft {
        let found = self.inputs.deployments.iter().flat_map(|deployment| &deployment.paths);
        let paths: Vec<&str> = found.chain(&self.inputs.named).map(String::as_str).collect();
        self.system.draft(name, &paths)
    }

    /// The settings that decide what is deployed, but that the rendering lacks.
    fn missing_settings(&self) -> Vec<&str> {
        let missing = self.inputs.unfollowed.iter().filter(|own| own.is_missing);
        Vec::from_iter(BTreeSet::from_iter(missing.map(|own| own.what.as_str())))
    }

    /// Lists what the rendering of `name` lacks as skipped, and so in the scenario's `not_modelled`.
    fn with_missing_settings(mut self, name: &str) -> Imported {
        for message in Vec::from_iter(self.missing_settings().iter().map(|what| format!("rendered without {what}"))) {
            self.inputs.skipped.push(Skipped::new(Path::new(name), SkipKind::NotRendered, &message));
            self.system.unread.push(ImportError { file: name.to_owned(), line: 0, message });
        }
        self
    }
}

fn failure(message: String) -> ImportError {
    ImportError { file: String::new(), line: 0, message }
}

/// Finds, renders and reads the inputs of `request`.
///
/// # Errors
///
/// If a named file cannot be read, if a folder has no clearly best project, if the best project cannot be rendered, or
/// if the inputs have neither a workload nor an alert rule. The message gives the commands to run instead.
pub fn import(mut request: Request) -> Result<Imported, ImportError> {
    let (inputs, files) = gather(&mut request, Inputs::default())?;
    let options = inputs.options(&request);
    let name = Vec::from_iter(request.paths().map(shown)).join(", ");
    Ok(interpret(inputs, &files, &request.disk, &options)?.with_missing_settings(&name))
}

/// Finds the files to import, and renders any Helm charts and Kustomize overlays. They are added to `inputs`.
fn gather(request: &mut Request, mut inputs: Inputs) -> Result<(Inputs, Vec<File>), ImportError> {
    let unreadable = |path: &Path, error: disk::DiskError| failure(error.at(path).to_string());
    for path in request.values.iter().map(PathBuf::as_path).chain(request.options.env_files.iter().map(Path::new)) {
        request.disk.text(path).map_err(|reason| unreadable(path, reason))?;
    }
    for index in 0..request.inputs.len() {
        let file = match &mut request.inputs[index] {
            Input::Text(file) => File { name: file.name.clone(), text: std::mem::take(&mut file.text) },
            Input::Path(path) if path.is_dir() => {
                project_selection::folder(&join(path, "."), request, &mut inputs)?;
                continue;
            }
            Input::Path(path) => {
                File { name: shown(path), text: request.disk.text(path).map_err(|reason| unreadable(path, reason))? }
            }
        };
        explicit_files::file(file, request, &mut inputs)?;
    }
    inputs.skipped.order_by_key(|skipped| skipped.kind);
    for skipped in &inputs.skipped {
        // Do not log the reason for skipping a file, because it can quote the file's contents.
        tracing::debug!(file = skipped.file, line = skipped.line, kind = ?skipped.kind, "not imported");
    }
    if inputs.files.is_empty() {
        return Err(inputs.empty_import_error(Vec::new()));
    }
    inputs.check_options(request)?;
    let mut names = BTreeSet::new();
    let mut files = std::mem::take(&mut inputs.files);
    files.retain(|file| names.insert(file.name.clone()));
    Ok((inputs, files))
}

fn interpret(
    mut inputs: Inputs,
    files: &[File],
    disk: &dyn FileSystem,
    options: &Options,
) -> Result<Imported, ImportError> {
    let mut system = crate::read_with(files, disk, options)?;
    let errors: BTreeMap<&str, &ImportError> =
        system.errors.iter().rev().map(|error| (error.file.as_str(), error)).collect();
    for (file, error) in files.iter().filter_map(|file| Some((file, errors.get(file.name.as_str())?))) {
        // Fail if a file that the user named has a syntax error. An error in a single object is not fatal, because the
        // rest of the file is usable.
        if inputs.named.contains(&file.name) && (is_nginx(file) || yaml::documents("", &file.text).is_err()) {
            return Err((*error).clone());
        }
    }
    let has_rules = system.groups.iter().any(|group| !group.rules.is_empty()) || !system.embedded_rules.is_empty();
    if system.workloads.is_empty() && !has_rules && !inputs.may_lack_workloads {
        return Err(inputs.empty_import_error(empty_import_reasons(&system)));
    }
    inputs.record_gaps(&mut system);
    Ok(Imported { system, inputs })
}

/// Explains why the files yielded no workloads.
fn empty_import_reasons(system: &System) -> Vec<String> {
    let mut reasons: Vec<String> = system.errors.iter().map(ToString::to_string).collect();
    if !system.not_started.is_empty() {
        reasons.push(format!("to enable {}, add `--profile NAME`", system.not_started.join(", ")));
    }
    let draft = system.draft("", &[]);
    reasons.extend(draft.omissions().iter().filter(|omission| omission.field.is_empty()).map(ToString::to_string));
    reasons
}

/// Whether `folder` holds anything that can be imported.
pub fn has_project(folder: &Path) -> bool {
    project_ranking::Repository::scan(&join(folder, "."), &Disk::default())
        .is_ok_and(|found| !found.projects.is_empty())
}
