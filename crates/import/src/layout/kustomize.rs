//! Follows the references of Kustomize overlays, and renders the overlays with `kustomize build` or `kubectl
//! kustomize`.
//!
//! The fields are those of `kustomize.config.k8s.io/v1beta1`, as of Kustomize 5.8. Kustomize would download any
//! reference that is a URL, so all references are checked here before it runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::error_redaction::Vocabulary;
use super::external_tools::{Tool, ToolError};
use super::file_discovery::Found;
use super::paths::{Stage, is_within, join, parent, quoted, real, shown, stage};
use super::project::{Kind, Part, Project, Role};
use super::source_map::Rendered;
use super::{Disk, Request};
use crate::format::KUSTOMIZATIONS;
use crate::yaml::{self, Node};
use crate::yaml_outline::{Object, outline};

/// Why a kustomization cannot be rendered.
#[derive(Debug, thiserror::Error)]
pub(super) enum KustomizeError {
    #[error("{obstacle}. To render it yourself, run:\n  {command}")]
    Blocked { obstacle: String, command: String },
    #[error("neither kustomize nor kubectl is on PATH. Install one, or run one of:\n  {kustomize}\n  {kubectl}")]
    NotInstalled { kustomize: String, kubectl: String },
    #[error("{error}\nFor the full message, run:\n  {command}")]
    Failed { error: ToolError, command: String },
}

/// The kind of file that a kustomization refers to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Resource,
    Patch,
    /// The configuration of a generator or transformer, which can name further files.
    Plugin,
    Data,
}

/// Everything that a kustomization refers to, directly or not.
#[derive(Debug, Default)]
pub(super) struct Closure {
    /// The canonical folder paths of the root kustomization and of all kustomizations that it refers to.
    folders: BTreeSet<PathBuf>,
    /// The resource manifests, in the order in which they are listed.
    resources: Vec<PathBuf>,
    /// The files of patches, in the order in which they apply.
    patches: Vec<PathBuf>,
    /// All other files.
    data: Vec<PathBuf>,
    is_component: bool,
    /// Why the kustomization cannot be rendered offline.
    obstacle: Option<String>,
    needs_helm: bool,
}

/// The kustomization file of `folder`.
pub(super) fn file_in(folder: &Path) -> Option<PathBuf> {
    KUSTOMIZATIONS.iter().map(|name| join(folder, name)).find(|path| path.is_file())
}

fn is_remote(reference: &str) -> bool {
    let host = reference.split('/').next().unwrap_or_default();
    let is_known_host = ["github.com", "gitlab.com", "bitbucket.org"].iter().any(|known| host.starts_with(known));
    reference.contains("://")
        || reference.starts_with("git::")
        || host.contains('@') && host.contains(':')
        || is_known_host
}

impl Closure {
    pub(super) fn collect(folder: &Path, disk: &Disk) -> Closure {
        let mut closure = Closure::default();
        closure.folder(folder, Use::Resource, disk);
        closure
    }

    fn folder(&mut self, folder: &Path, purpose: Use, disk: &Disk) {
        let Some(file) = file_in(folder).filter(|_| self.folders.insert(real(folder))) else { return };
        let is_root = self.folders.len() == 1;
        self.data.push(file.clone());
        for document in self.documents(&file, disk) {
            // Kustomize matches field names in any case.
            let field = |name: &str| {
                let mut entries = document.entries().unwrap_or_default().iter();
                entries.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, node)| node)
            };
            self.is_component |= is_root && field("kind").and_then(Node::text) == Some("Component");
            if ["helmCharts", "helmChartInflationGenerator"]
                .iter()
                .filter_map(|name| field(name))
                .any(|node| !node.is_null())
            {
                self.needs_helm = true;
                self.block(format!("{} has `helmCharts`, which Kustomize downloads", shown(&file)));
            }
            for (names, purpose) in [
                (&["resources", "bases", "components"][..], purpose),
                (&["patchesStrategicMerge"], Use::Patch),
                (&["generators", "transformers", "validators"], Use::Plugin),
                (&["crds", "configurations"], Use::Data),
            ] {
                for item in
                    names.iter().filter_map(|name| field(name)).flat_map(|list| list.items().unwrap_or_default())
                {
                    self.reference(item.text().unwrap_or_default(), (&file, item.line()), purpose, disk);
                }
            }
            for (names, purpose) in [
                (&["patches", "patchesJson6902"][..], Use::Patch),
                (&["configMapGenerator", "secretGenerator", "replacements", "openapi"], Use::Data),
            ] {
                names.iter().filter_map(|name| field(name)).for_each(|node| self.paths(node, &file, purpose, disk));
            }
        }
    }

    /// Follows every file reference in the fields of the YAML `node`, or of its items if it is a list.
    fn paths(&mut self, node: &Node, from: &Path, purpose: Use, disk: &Disk) {
        for item in node.items().unwrap_or_default() {
            self.paths(item, from, purpose, disk);
        }
        for (key, value) in node.entries().unwrap_or_default() {
            let key = key.to_lowercase();
            if key == "replacements" {
                self.paths(value, from, purpose, disk);
            } else if ["path", "paths", "files", "envs", "env", "targetfilepath"].contains(&key.as_str()) {
                for text in value.items().unwrap_or_default().iter().chain([value]).filter_map(Node::text) {
                    let path = text.split_once('=').filter(|(name, _)| key == "files" && !name.contains('/'));
                    self.reference(path.map_or(text, |(_, path)| path), (from, value.line()), purpose, disk);
                }
            }
        }
    }

    fn reference(&mut self, reference: &str, (from, line): (&Path, u64), purpose: Use, disk: &Disk) {
        if reference.is_empty() || reference.contains('\n') || reference.starts_with('{') {
            let inline =
                if purpose == Use::Plugin { yaml::documents("", reference).unwrap_or_default() } else { Vec::new() };
            return inline.iter().for_each(|document| self.paths(document, from, Use::Data, disk));
        }
        // Avoid echoing secrets: a URL can contain a token, and a generator's literal may be listed as a file by
        // mistake.
        let name = if purpose == Use::Data || reference.contains([':', '=', '@']) { "a file" } else { reference };
        let from_line = format!("{}:{line}", shown(from));
        if is_remote(reference) {
            return self.block(format!("{from_line} refers to a URL, which would be downloaded"));
        }
        let path = join(parent(from), reference);
        if let Err(reason) = disk.allow(&path) {
            self.block(format!("{from_line} refers to {name}, but {reason}"));
        } else if !path.exists() {
            let advice = if purpose == Use::Data { "; create it, for example from its sample" } else { "" };
            self.block(format!("{from_line} refers to {name}, which does not exist{advice}"));
        } else if path.is_dir() {
            self.folder(&path, purpose, disk);
        } else {
            if purpose == Use::Plugin {
                self.documents(&path, disk).iter().for_each(|document| self.paths(document, from, Use::Data, disk));
            }
            match purpose {
                Use::Resource => self.resources.push(path),
                Use::Patch => self.patches.push(path),
                Use::Plugin | Use::Data => self.data.push(path),
            }
        }
    }

    /// Parses a file that may refer to other files. A failure blocks rendering, because the file's references cannot be
    /// checked.
    fn documents(&mut self, file: &Path, disk: &Disk) -> Vec<Node> {
        let text = disk.text(file).map_err(|reason| format!("cannot read {}: {reason}", shown(file)));
        let parse = |text: String| {
            yaml::documents("", &text).map_err(|error| format!("{}:{}: {}", shown(file), error.line, error.message))
        };
        text.and_then(parse).map_err(|reason| self.block(reason)).unwrap_or_default()
    }

    fn block(&mut self, reason: String) {
        self.obstacle.get_or_insert(reason);
    }

    fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.resources.iter().chain(&self.patches).chain(&self.data)
    }
}

/// Maps each patch's canonical path to the folder of the kustomization that uses it. Looks for kustomizations in
/// `folder`, its parent and its grandparent.
pub(super) fn patches_near(folder: &Path, disk: &Disk) -> BTreeMap<PathBuf, PathBuf> {
    let mut patches = BTreeMap::new();
    for overlay in ["../..", "..", "."].map(|up| join(folder, up)) {
        patches.extend(Closure::collect(&overlay, disk).patches.iter().map(|patch| (real(patch), overlay.clone())));
    }
    patches
}

/// A project for each of the `kustomizations`, and the canonical paths of all files that they use.
pub(super) fn projects(kustomizations: &[&Found], found: &[Found], disk: &Disk) -> (Vec<Project>, BTreeSet<PathBuf>) {
    let closures: Vec<Closure> = kustomizations.iter().map(|file| Closure::collect(parent(&file.path), disk)).collect();
    let texts: BTreeMap<&Path, &str> = found.iter().map(|file| (file.path.as_path(), file.text.as_str())).collect();
    let mut objects = BTreeMap::<&Path, Vec<Object>>::new();
    let mut users = BTreeMap::<&Path, Vec<&Found>>::new();
    for (file, closure) in kustomizations.iter().zip(&closures) {
        if !file.position.is_example && !closure.is_component {
            closure.folders.iter().for_each(|folder| users.entry(folder).or_default().push(file));
        }
        for path in closure.resources.iter().chain(&closure.patches) {
            objects.entry(path).or_insert_with(|| {
                let text = texts.get(path.as_path()).map_or_else(|| disk.text(path), |text| Ok((*text).to_owned()));
                outline(&text.unwrap_or_default()).objects.into_iter().map(|(_, object)| object).collect()
            });
        }
    }
    let mut projects = Vec::new();
    for (file, closure) in kustomizations.iter().zip(&closures).filter(|(_, closure)| !closure.is_component) {
        let folder = parent(&file.path);
        let mut project = Project::new(Kind::Kustomize, vec![Part::Kustomization(folder.to_owned())], &file.position);
        closure.resources.iter().for_each(|path| project.define(&objects[path.as_path()]));
        if project.workloads == 0 && closure.obstacle.is_some() {
            // The workloads are in remote bases, so estimate their number from the local patches.
            let patched =
                closure.patches.iter().flat_map(|path| &objects[path.as_path()]).filter(|object| object.is_workload());
            project.workloads = patched.map(|object| &object.name).collect::<BTreeSet<_>>().len().max(1);
            project.applications.count = project.workloads;
        }
        let is_named_base = folder.iter().any(|name| ["base", "bases", "common"].iter().any(|base| name == *base));
        let builds_on_it = |user: &&Found| {
            let is_environment = stage(user.position.environment.as_deref()) != Stage::Default;
            let is_other =
                is_environment && (project.environment.is_none() || user.position.environment == project.environment);
            user.path != file.path && (is_named_base || is_other || is_within(folder, parent(&user.path)))
        };
        if users.get(real(folder).as_path()).is_some_and(|users| users.iter().any(builds_on_it)) {
            project.role = project.role.max(Role::Base);
        }
        projects.push((project, closure));
    }
    let deployments = projects.iter().filter(|(project, _)| project.role == Role::Deployment);
    let deployments: BTreeSet<PathBuf> = deployments.map(|(project, _)| real(project.path())).collect();
    for (project, closure) in &mut projects {
        let own = real(project.path());
        project.is_variant = closure.folders.iter().any(|folder| *folder != own && deployments.contains(folder));
    }
    let used: BTreeSet<&PathBuf> = closures.iter().flat_map(Closure::files).collect();
    (projects.into_iter().map(|(project, _)| project).collect(), used.into_iter().map(|path| real(path)).collect())
}

/// Renders the kustomization in `folder`.
///
/// # Errors
///
/// If the kustomization cannot be rendered. The error includes a command to run instead.
pub(super) fn render(folder: &Path, request: &Request) -> Result<Rendered, KustomizeError> {
    let closure = Closure::collect(folder, &request.disk);
    let tool = Tool::find("kustomize").or_else(|| Tool::find("kubectl"));
    let (program, subcommand) = match &tool {
        Some(tool) if tool.name == "kubectl" => ("kubectl", "kustomize"),
        _ => ("kustomize", "build"),
    };
    let flag = if closure.needs_helm { " --enable-helm" } else { "" };
    let command = format!("{program} {subcommand}{flag} {}", quoted(folder));
    let import_command = format!("{command} | gameday import -{}", request.command_suffix);
    if let Some(obstacle) = &closure.obstacle {
        return Err(KustomizeError::Blocked { obstacle: obstacle.clone(), command: import_command });
    }
    let Some(tool) = tool else {
        let other = format!("kubectl kustomize {} | gameday import -{}", quoted(folder), request.command_suffix);
        return Err(KustomizeError::NotInstalled { kustomize: import_command, kubectl: other });
    };
    let texts = |paths: &mut dyn Iterator<Item = &PathBuf>| -> Vec<(String, String)> {
        paths.filter_map(|path| Some((shown(path), request.disk.text(path).ok()?))).collect()
    };
    let vocabulary = || {
        let mut vocabulary = Vocabulary::new();
        closure.files().for_each(|file| vocabulary.add_file(file, &request.disk.text(file).unwrap_or_default()));
        vocabulary
    };
    // The leading `./` keeps a folder such as `github.com/x` from being taken for a URL.
    let arguments = [OsString::from(subcommand), Path::new(".").join(folder).into()];
    let text = tool.run(&arguments, request.timeout, &vocabulary);
    let text = text.map_err(|error| KustomizeError::Failed { error, command: command.clone() })?;
    let sources = texts(&mut closure.resources.iter().chain(&closure.patches));
    Ok(Rendered::from_overlay(folder, command, text, &sources))
}
