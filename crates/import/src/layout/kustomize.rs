//! Follows the references of Kustomize overlays, and renders the overlays with `kustomize build` or `kubectl
//! kustomize`.
//!
//! The fields are those of `kustomize.config.k8s.io/v1beta1`, as of Kustomize 5.8. Kustomize would download any
//! reference that is a URL, so all references are checked here before it runs. It also unpacks charts into the overlay,
//! so an overlay with `helmCharts` is rendered from a temporary copy.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use gameday_files::paths::mirrored;

use super::disk::DiskError;
use super::error_redaction::Vocabulary;
use super::external_tools::{Tool, ToolError};
use super::file_discovery::Found;
use super::paths::{Stage, file_name, identity, is_within, join, parent, quoted, real, repository_of, shown, stage};
use super::project::{Kind, Part, Project, Role};
use super::source_map::{Rendered, SourceMap};
use super::temporary_folder::{CopyError, PrivateFolder};
use super::{Disk, Request, Unfollowed, helm_values_schema};
use crate::format::{CHART, KUSTOMIZATIONS};
use crate::yaml::{self, Node, write};
use crate::yaml_outline::{Object, outline};

/// The fields of generators, patches and charts that name files, in lower case.
const FILE_FIELDS: &str = "path paths files envs env targetfilepath valuesfile additionalvaluesfiles";
/// The kinds of the plug-ins that only decrypt Secrets.
const DECRYPTERS: [&str; 2] = ["ksops", "SopsSecretGenerator"];

/// Why a kustomization cannot be rendered.
#[derive(Debug, thiserror::Error)]
pub(super) enum KustomizeError {
    #[error("{obstacle}. To render it yourself, run:\n  {command}")]
    Blocked { obstacle: String, command: String },
    #[error("neither kustomize nor kubectl is on PATH. Install one, or run one of:\n  {kustomize}\n  {kubectl}")]
    NotInstalled { kustomize: String, kubectl: String },
    #[error("{error}\nFor the full message, run:\n  {command}")]
    Failed { error: ToolError, command: String },
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error(transparent)]
    Read(#[from] DiskError),
}

/// The kind of file that a kustomization refers to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Resource,
    Patch,
    /// The configuration of a generator or transformer, which can name further files.
    Plugin,
    /// A source of a generated Secret, which often only the deployment pipeline has.
    Secret,
    Data,
}

/// Everything that a kustomization refers to, directly or not.
#[derive(Debug, Default)]
pub(super) struct Closure {
    /// The canonical folder paths of the root kustomization and of all kustomizations that it refers to.
    pub(super) folders: BTreeSet<PathBuf>,
    /// The resource manifests, in the order in which they are listed.
    pub(super) resources: Vec<PathBuf>,
    /// The files of patches, in the order in which they apply.
    patches: Vec<PathBuf>,
    /// All other files.
    data: Vec<PathBuf>,
    /// The sources of Secrets that are absent or encrypted. An empty file stands in for each.
    secrets: Vec<PathBuf>,
    pub(super) is_component: bool,
    /// Why the kustomization cannot be rendered.
    obstacle: Option<String>,
    /// Why the kustomization cannot be rendered offline.
    download: Option<String>,
    needs_helm: bool,
    has_plugin: bool,
    /// Whether a kustomization names a file outside its folder, which Flux allows and Kustomize by default does not.
    has_outer_file: bool,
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

/// The files of the `charts` of a kustomization, if all are in the folder `home` and rendering them downloads nothing.
/// Kustomize pulls a chart only from its `repo`.
fn local_charts(charts: &Node, home: &Path, disk: &Disk) -> Option<Vec<PathBuf>> {
    let mut files = Vec::new();
    for chart in charts.elements() {
        let has_repository = chart.fields().iter().any(|(key, _)| key.eq_ignore_ascii_case("repo"));
        let folder = join(home, chart.word("name")?);
        if has_repository || disk.allow(&folder).is_err() || !folder.join(CHART).is_file() {
            return None;
        }
        files.extend(disk.tree(&folder).ok()?);
    }

    (!files.is_empty() && helm_values_schema::may_download(&files, disk).is_none()).then_some(files)
}

impl Closure {
    pub(super) fn collect(folder: &Path, disk: &Disk) -> Closure {
        let mut closure = Closure::default();
        closure.folder(folder, Use::Resource, disk);
        closure
    }

    /// The closure of `folder` with the further `fields` that a deployer gives its kustomization.
    pub(super) fn extended(folder: &Path, fields: &[(String, Node)], disk: &Disk) -> Closure {
        let mut closure = Closure::collect(folder, disk);
        let from = folder.join(KUSTOMIZATIONS[0]);
        for (name, node) in fields {
            match name.as_str() {
                "components" => node.elements().iter().filter_map(Node::peek).for_each(|component| {
                    closure.reference(component, (&from, 0), Use::Resource, disk);
                }),
                "patches" => closure.paths(node, &from, Use::Patch, disk),
                _ => {}
            }
        }
        closure
    }

    /// Copies the files to a temporary folder, and adds the `fields` to the kustomization in `folder`. Returns the copy
    /// and the path of that folder in it.
    fn copy(
        &self,
        folder: &Path,
        fields: &[(String, Node)],
        disk: &Disk,
    ) -> Result<(PrivateFolder, PathBuf), KustomizeError> {
        let copy = PrivateFolder::create(disk)?;
        let here = real(Path::new("."));
        let inner = |path: &Path| mirrored(&join(&here, path));
        for file in self.files() {
            copy.write(inner(file), disk.bytes(file).map_err(|error| error.at(file))?)?;
        }
        for file in &self.secrets {
            copy.write(inner(file), "")?;
        }
        if let Some(file) = file_in(folder).filter(|_| !fields.is_empty()) {
            let mut root = Node::first_of(&disk.text(&file)?);
            for (name, node) in fields {
                // A deployer's override of an image replaces that of the kustomization.
                let is_replaced = |old: &Node| {
                    name == "images" && node.elements().iter().any(|new| new.word("name") == old.word("name"))
                };
                let kept = root.key(name).elements().iter().filter(|old| !is_replaced(old));
                let items = Vec::from_iter(kept.chain(node.elements()).cloned());
                let value = if items.is_empty() { node.clone() } else { Node::list(items) };
                root.overlay(&Node::map([(name.as_str(), value)]));
            }
            copy.write(inner(&file), write::flow(&root))?;
        }
        let path = copy.join(inner(folder))?;
        Ok((copy, path))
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
            let is_set = |name: &str| field(name).is_some_and(|node| !node.is_null());
            self.has_plugin |= ["generators", "transformers", "validators"].into_iter().any(is_set);
            if is_set("helmCharts") || is_set("helmChartInflationGenerator") {
                self.needs_helm = true;
                let home = field("helmGlobals").and_then(|own| own.word("chartHome")).unwrap_or("charts");
                let charts = field("helmCharts").filter(|_| !is_set("helmChartInflationGenerator"));
                if let Some(files) = charts.and_then(|charts| local_charts(charts, &join(folder, home), disk)) {
                    self.has_outer_file |= files.iter().any(|file| !real(file).starts_with(real(folder)));
                    self.data.extend(files);
                } else {
                    let reason = format!("{} has `helmCharts`, which Kustomize downloads", shown(&file));
                    self.download.get_or_insert(reason);
                    self.data.extend(disk.tree(&join(folder, home)).unwrap_or_default());
                }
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
                (&["secretGenerator"], Use::Secret),
                (&["configMapGenerator", "replacements", "openapi", "helmCharts"], Use::Data),
            ] {
                names.iter().filter_map(|name| field(name)).for_each(|node| self.paths(node, &file, purpose, disk));
            }
        }

        if self.needs_helm && self.has_plugin {
            self.download.get_or_insert("it uses both Helm and a plug-in, which can download a chart".to_owned());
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
            } else if FILE_FIELDS.split(' ').any(|own| own == key) {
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
        let is_data = matches!(purpose, Use::Data | Use::Secret);
        let name = if is_data || reference.contains([':', '=', '@']) { "a file" } else { reference };
        let from_line = format!("{}:{line}", shown(from));
        if is_remote(reference) {
            self.download.get_or_insert(format!("{from_line} refers to a URL, which would be downloaded"));
            return;
        }
        let path = join(parent(from), reference);
        if let Err(reason) = disk.allow(&path) {
            self.block(format!("{from_line} refers to {name}, but {reason}"));
        } else if !path.exists() && purpose == Use::Secret {
            self.secrets.push(path);
        } else if !path.exists() && disk.edited(&path).is_none() {
            let advice = if purpose == Use::Data { "; create it, for example from its sample" } else { "" };
            self.block(format!("{from_line} refers to {name}, which does not exist{advice}"));
        } else if path.is_dir() {
            self.folder(&path, purpose, disk);
        } else {
            self.has_outer_file |= !real(&path).starts_with(real(parent(from))) && disk.edited(&path).is_none();
            if purpose == Use::Plugin {
                let documents = self.documents(&path, disk);
                documents.iter().for_each(|document| self.paths(document, from, Use::Data, disk));
                let decrypts = |own: &Node| own.word("kind").is_some_and(|kind| DECRYPTERS.contains(&kind));
                self.secrets.extend(documents.iter().all(decrypts).then(|| path.clone()));
            }
            match purpose {
                Use::Resource => self.resources.push(path),
                Use::Patch => self.patches.push(path),
                Use::Plugin | Use::Secret | Use::Data => self.data.push(path),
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

    pub(super) fn files(&self) -> impl Iterator<Item = &PathBuf> {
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
        if project.workloads == 0 && (closure.obstacle.is_some() || closure.download.is_some()) {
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

/// Renders the kustomization in `folder`, with the further `fields` that a deployer gives it.
///
/// # Errors
///
/// If the kustomization cannot be rendered. The error includes a command to run instead.
pub(super) fn render(folder: &Path, fields: &[(String, Node)], request: &Request) -> Result<Rendered, KustomizeError> {
    let closure = Closure::extended(folder, fields, &request.disk);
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
    if let Some(download) = closure.download.as_ref().filter(|_| !request.download) {
        return Err(KustomizeError::Blocked {
            obstacle: format!("{download}; --download allows that"),
            command: import_command,
        });
    }
    let Some(mut tool) = tool else {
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
    let mut arguments = vec![OsString::from(subcommand), Path::new(".").join(folder).into()];
    let is_edited = closure.files().any(|file| request.disk.edited(file).is_some());
    let lacks_secrets = !closure.secrets.is_empty();
    let needs_copy = is_edited || lacks_secrets || closure.needs_helm || !fields.is_empty();
    let copy = needs_copy.then(|| closure.copy(folder, fields, &request.disk)).transpose()?;
    copy.iter().for_each(|(_, path)| arguments[1] = path.into());
    arguments.extend(closure.needs_helm.then(|| "--enable-helm".into()));
    if closure.has_outer_file
        && repository_of(folder).is_some_and(|top| closure.files().all(|file| is_in_work_tree(file, &top)))
    {
        arguments.push("--load-restrictor=LoadRestrictionsNone".into());
    }
    tool.may_download = request.download;
    let text = tool.run(&arguments, request.timeout, &vocabulary);
    let text = text.map_err(|error| KustomizeError::Failed { error, command: command.clone() })?;
    let rendered = match request.maps_lines {
        true => {
            Rendered::from_overlay(folder, command, text, &texts(&mut closure.resources.iter().chain(&closure.patches)))
        }
        false => Rendered::new(folder, command, text, SourceMap::default()),
    };
    let what = "the generated Secrets whose files are absent or encrypted";
    // Another absent file may be a typo, and a decrypter that lists other files supplies other Secrets.
    let source = |file: &PathBuf| file_name(file).to_owned() + &request.disk.text(file).unwrap_or_default();
    let sources = String::from_iter(closure.secrets.iter().map(source));
    let unfollowed = Vec::from_iter(lacks_secrets.then(|| Unfollowed::missing(what, &sources)));
    Ok(Rendered { read: closure.files().cloned().collect(), unfollowed, ..rendered })
}

/// Whether `file` is in the work tree of the repository at `top`.
fn is_in_work_tree(file: &Path, top: &Path) -> bool {
    identity(file).strip_prefix(top).is_ok_and(|inner| !inner.starts_with(".git"))
}
