//! Finds the values files and dependencies of Helm charts, and renders the charts with `helm template` (Helm 3 or 4).
//!
//! Helm needs every dependency in the chart's `charts` folder. If a dependency is elsewhere in the repository instead,
//! the chart is assembled in a temporary folder, so that the repository is never modified.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use super::application_names::{Applications, is_application, role};
use super::disk::DiskError;
use super::error_redaction::Vocabulary;
use super::external_tools::{Tool, ToolError};
use super::file_discovery::Found;
use super::paths::{environment_name, file_name, is_within, join, parent, quoted, real, shown};
use super::project::{Kind, Part, Project, Role};
use super::source_map::Rendered;
use super::temporary_folder::PrivateFolder;
use super::{Disk, Request, helm_values_schema};
use crate::format::{CHART, Format};
use crate::yaml;
use crate::yaml_outline::{Outline, outline};

/// The maximum nesting depth of local chart dependencies. Deeper nesting is assumed to be a cycle.
const MAX_DEPTH: usize = 8;
/// Helm's limit on the length of a release name.
const RELEASE_NAME_LENGTH_MAX: usize = 53;
/// A file inside a chart's folder is treated as a values file if the chart knows more than this percentage of the
/// file's top-level keys.
const INSIDE_KEYS_PERCENT: usize = 50;
/// A file outside a chart's folder is treated as a values file only if the chart knows at least this percentage of the
/// file's top-level keys.
const OUTSIDE_KEYS_PERCENT: usize = 75;

/// Why a chart cannot be rendered.
#[derive(Debug, thiserror::Error)]
pub(super) enum HelmError {
    #[error("helm is not on PATH. Install it, or run:\n  {commands}")]
    NotInstalled { commands: String },
    #[error("its dependencies are not downloaded: {}. To download them, run:\n  {command}", .names.join(", "))]
    MissingDependencies { names: Vec<String>, command: String },
    #[error("{file} may refer to a schema that Helm before 3.16 would download. Upgrade Helm, or run:\n  {command}")]
    RemoteSchema { file: String, command: String },
    #[error("cannot create a folder in {}: {kind}", shown(.place))]
    CreateFolder { place: PathBuf, kind: std::io::ErrorKind },
    #[error("cannot write {}: {error}", shown(.path))]
    Write { path: PathBuf, error: std::io::Error },
    #[error(transparent)]
    Read(#[from] DiskError),
    #[error("{error}\n{advice}")]
    Failed { error: ToolError, advice: String },
}

struct Dependency {
    name: String,
    /// The dependency's name in values files and in rendered output.
    alias: String,
    /// The folder of a `file://` dependency.
    folder: Option<PathBuf>,
    /// Whether the dependency is in the chart's `charts` folder.
    is_present: bool,
}

struct Chart {
    folder: PathBuf,
    name: String,

    is_library: bool,
    dependencies: Vec<Dependency>,
}

impl Chart {
    fn read(folder: &Path, disk: &Disk) -> Chart {
        // Ignore parse errors here. Helm reports them when the chart is rendered.
        let parse = |folder: &Path, name: &str| {
            yaml::documents("", &disk.text(&folder.join(name)).unwrap_or_default()).unwrap_or_default()
        };
        let text = |documents: &[yaml::Node], key| {
            documents.first().map(|chart| chart.key(key).text_or("")).unwrap_or_default()
        };
        let chart = parse(folder, CHART);
        let requirements = parse(folder, "requirements.yaml");
        let present = disk.entries(&folder.join("charts")).unwrap_or_default();
        let names: Vec<String> = present.iter().map(|path| text(&parse(path, CHART), "name")).collect();
        let mut dependencies = Vec::new();
        for node in chart
            .iter()
            .chain(&requirements)
            .flat_map(|document| document.key("dependencies").items().unwrap_or_default())
        {
            let name = node.key("name").text_or("");
            let is_archive = |path: &PathBuf| {
                let version = file_name(path).strip_prefix(&name).and_then(|rest| rest.strip_suffix(".tgz"));
                version.is_some_and(|rest| {
                    rest.trim_start_matches(['-', 'v']).chars().next().is_none_or(|first| first.is_ascii_digit())
                })
            };
            let local = node.key("repository").text().and_then(|url| url.strip_prefix("file://"));
            dependencies.push(Dependency {
                alias: node.key("alias").text_or(&name),
                folder: local.map(|path| join(folder, path)).filter(|path| path.join(CHART).is_file()),
                is_present: names.contains(&name) || present.iter().any(is_archive),
                name,
            });
        }
        let is_library = text(&chart, "type") == "library";
        Chart { folder: folder.to_owned(), name: text(&chart, "name"), is_library, dependencies }
    }

    /// The Helm release name. Using the chart's own name gives the shortest object names in most charts.
    fn release(&self) -> String {
        let name: String = self
            .name
            .to_lowercase()
            .chars()
            .map(|letter| if letter.is_ascii_alphanumeric() { letter } else { '-' })
            .take(RELEASE_NAME_LENGTH_MAX)
            .collect();
        Some(name.trim_matches('-')).filter(|name| !name.is_empty()).unwrap_or("release").to_owned()
    }

    /// Estimates the chart's workload names from its template paths and subcharts, so that it can be ranked without
    /// rendering.
    fn workloads(&self, disk: &Disk) -> Vec<String> {
        let templates = join(&self.folder, "templates");
        let mut names = Vec::new();
        for path in disk.tree(&templates).unwrap_or_default().iter().filter(|path| !parent(path).ends_with("tests")) {
            let objects = Outline::from_text(&disk.text(path).unwrap_or_default()).objects;
            let name = shown(path.strip_prefix(&templates).unwrap_or(path));
            names.extend(objects.iter().filter(|(_, object)| object.is_workload()).map(|_| name.clone()));
        }
        let subcharts = match self.dependencies.is_empty() {
            true => disk.entries(&self.folder.join("charts")).unwrap_or_default(),
            false => self.dependencies.iter().map(|dependency| PathBuf::from(&dependency.alias)).collect(),
        };
        // Count each subchart as a workload, except `common`, which by convention holds only template helpers.
        names.extend(subcharts.iter().map(|path| file_name(path).to_owned()).filter(|name| name != "common"));
        if names.is_empty() {
            names.push(self.name.clone());
        }
        names
    }

    /// Picks out the applications among the chart's `workloads`. A chart named after a data store or a tool has none.
    fn applications(&self, workloads: &[String]) -> Applications {
        let mut applications = Applications::default();
        if is_application(role(&self.name, "")) {
            applications.add_name(&self.name);
            workloads.iter().filter(|name| is_application(role(name, ""))).for_each(|name| applications.add(name, ""));
            // Count at least one application if the chart has templates. The estimate from template paths misses the
            // workloads that helper templates generate.
            applications.count = applications.count.max(usize::from(self.folder.join("templates").is_dir()));
        }
        applications
    }

    /// The top-level keys that a values file for this chart can have.
    fn value_keys(&self, disk: &Disk) -> BTreeSet<String> {
        let own = outline(&disk.text(&self.folder.join("values.yaml")).unwrap_or_default()).keys;
        own.into_iter()
            .chain(self.dependencies.iter().map(|dependency| dependency.alias.clone()))
            .chain(["global".to_owned()])
            .collect()
    }
}

/// Creates a project for each chart with its default values, and another for each matching values file in `found`.
pub(super) fn projects(charts: &[&Found], found: &[Found], disk: &Disk) -> Vec<Project> {
    let read: Vec<Chart> = charts.iter().map(|file| Chart::read(parent(&file.path), disk)).collect();
    let users = charts.iter().zip(&read).filter(|(file, _)| !file.position.is_example);
    let used: BTreeSet<PathBuf> = users
        .flat_map(|(_, chart)| &chart.dependencies)
        .filter_map(|dependency| dependency.folder.as_deref().map(real))
        .collect();
    let mut defaults = Vec::new();
    for (file, chart) in charts.iter().zip(&read).filter(|(_, chart)| !chart.is_library) {
        let part = Part::Chart { folder: chart.folder.clone(), values: Vec::new() };
        let mut project = Project::new(Kind::Helm, vec![part], &file.position);
        let workloads = chart.workloads(disk);
        (project.workloads, project.applications) = (workloads.len(), chart.applications(&workloads));
        project.definitions.add("workload", &chart.name, "");
        if used.contains(&real(&chart.folder)) {
            project.role = project.role.max(Role::Base);
        }
        defaults.push((project, chart.value_keys(disk)));
    }
    let with_values: Vec<Project> = found.iter().filter_map(|file| with_values(file, &defaults)).collect();
    defaults.into_iter().map(|(project, _)| project).chain(with_values).collect()
}

/// If `file` is a values file for one of `charts`, returns a project that renders that chart with it.
fn with_values(file: &Found, charts: &[(Project, BTreeSet<String>)]) -> Option<Project> {
    let Format::Other(keys) = &file.format else { return None };
    let stem = file.path.file_stem()?.to_str()?;
    let folder = parent(&file.path);
    if keys.is_empty() || stem == "values" && folder.join(CHART).is_file() {
        return None;
    }
    let words: Vec<&str> = stem.split(['-', '_', '.']).filter(|word| *word != "values").collect();
    let own_name = Some(words.join("-")).filter(|name| !name.is_empty());
    let is_named = stem.contains("values") || folder.ends_with("values");
    let is_environment =
        file.position.environment.is_some() || super::paths::environment_of_file(&file.path).0.is_some();
    let fits = |(chart, known): &&(Project, BTreeSet<String>)| {
        let count = keys.iter().filter(|key| known.contains(*key)).count();
        match is_within(folder, chart.path()) {
            true => is_named && (count > 0 || folder == chart.path()) || count * 100 > keys.len() * INSIDE_KEYS_PERCENT,
            false => (is_named || is_environment) && count * 100 >= keys.len() * OUTSIDE_KEYS_PERCENT,
        }
    };
    // If several charts fit the values file, prefer the nearest, and then the chart whose name appears in the file's
    // path.
    let nearness = |(chart, _): &&(Project, BTreeSet<String>)| {
        let shared = chart.path().iter().zip(folder).take_while(|(a, b)| a == b).count();
        (is_within(folder, chart.path()), shared, shown(&file.path).contains(file_name(chart.path())))
    };
    let mut project = charts.iter().filter(fits).max_by_key(nearness)?.0.clone();
    project.parts = vec![Part::Chart { folder: project.path().to_owned(), values: vec![file.path.clone()] }];
    let name = file.position.environment.clone().or(own_name).unwrap_or_else(|| file_name(folder).to_owned());
    project.environment = Some(environment_name(&name));
    if file.position.is_example {
        project.role = Role::Example;
    }
    Some(project)
}

/// The folder of the chart that a template or values file belongs to.
pub(super) fn chart_of(file: &Path) -> Option<PathBuf> {
    let folders = [".", "..", "../..", "../../.."].map(|up| join(parent(file), up));
    folders.into_iter().find(|folder| folder.join(CHART).is_file())
}

/// Returns the names of the chart's dependencies that need downloading, and whether a local dependency is missing from
/// its `charts` folder.
fn missing(chart: &Chart, disk: &Disk, depth: usize) -> (Vec<String>, bool) {
    let mut remote = Vec::new();
    let mut has_local = false;
    for dependency in chart.dependencies.iter().filter(|dependency| !dependency.is_present) {
        match dependency.folder.as_deref().filter(|_| depth < MAX_DEPTH) {
            Some(folder) => {
                has_local = true;
                remote.extend(missing(&Chart::read(folder, disk), disk, depth + 1).0);
            }
            None if remote.contains(&dependency.name) => {}
            None => remote.push(dependency.name.clone()),
        }
    }
    (remote, has_local)
}

/// The dependencies of the chart in `folder` that would have to be downloaded.
pub(super) fn missing_dependencies(folder: &Path, disk: &Disk) -> Vec<String> {
    missing(&Chart::read(folder, disk), disk, 0).0
}

fn private_folder(disk: &Disk) -> Result<PrivateFolder, HelmError> {
    let place = disk.boundary().map_or_else(std::env::temp_dir, Path::to_owned);
    let folder = PrivateFolder::create_in(&place);
    folder.map_err(|error| HelmError::CreateFolder { place, kind: error.kind() })
}

/// Collects the files for a self-contained copy of `chart`. Local dependencies go into `charts/`, and each remote
/// dependency is replaced by an empty chart.
fn assemble(
    chart: &Chart,
    to: &Path,
    disk: &Disk,
    depth: usize,
    files: &mut Vec<(PathBuf, Vec<u8>)>,
) -> Result<(), HelmError> {
    for path in disk.tree(&chart.folder)? {
        let bytes = fs::read(&path).map_err(|error| DiskError::Io(error).at(&path))?;
        files.push((to.join(path.strip_prefix(&chart.folder).unwrap_or(&path)), bytes));
    }
    for dependency in chart.dependencies.iter().filter(|dependency| !dependency.is_present) {
        let to = to.join("charts").join(file_name(Path::new(&dependency.name)));
        match dependency.folder.as_deref().filter(|_| depth < MAX_DEPTH) {
            Some(folder) => assemble(&Chart::read(folder, disk), &to, disk, depth + 1, files)?,
            None => {
                let empty = format!("apiVersion: v2\nname: {:?}\nversion: 0.0.0\n", dependency.name);
                files.push((to.join(CHART), empty.into_bytes()));
            }
        }
    }
    Ok(())
}

fn assembled(chart: &Chart, disk: &Disk) -> Result<PrivateFolder, HelmError> {
    let mut files = Vec::new();
    assemble(chart, Path::new(""), disk, 0, &mut files)?;
    let temporary = private_folder(disk)?;
    for (path, bytes) in files {
        let path = temporary.path().join(path);
        let written = fs::create_dir_all(parent(&path)).and_then(|()| fs::write(&path, bytes));
        written.map_err(|error| HelmError::Write { path, error })?;
    }
    Ok(temporary)
}

/// Maps the path prefix of each chart and subchart in Helm's `# Source:` comments to its folder on disk.
fn source_folders(chart: &Chart, prefix: String, disk: &Disk, depth: usize, folders: &mut BTreeMap<String, PathBuf>) {
    for dependency in chart.dependencies.iter().filter(|_| depth < MAX_DEPTH) {
        let folder =
            dependency.folder.clone().unwrap_or_else(|| join(&chart.folder, format!("charts/{}", dependency.name)));
        source_folders(
            &Chart::read(&folder, disk),
            format!("{prefix}charts/{}/", dependency.alias),
            disk,
            depth + 1,
            folders,
        );
    }
    folders.insert(prefix, chart.folder.clone());
}

/// Returns the Helm option that prevents schema downloads, if a schema among the chart's `files` may refer to a remote
/// one.
fn schema_option(
    helm: &Tool,
    files: &[PathBuf],
    import_command: &str,
    request: &Request,
) -> Result<Option<&'static str>, HelmError> {
    const OPTION: &str = "--skip-schema-validation";
    let Some(file) = helm_values_schema::may_download(files, &request.disk) else { return Ok(None) };
    match helm.run(&["template".into(), OPTION.into(), "--help".into()], request.timeout, &Vocabulary::new) {
        Ok(_) => Ok(Some(OPTION)),
        Err(_) => Err(HelmError::RemoteSchema { file: file_name(file).to_owned(), command: import_command.to_owned() }),
    }
}

/// Suggests how to fix an `error` from the Helm `command`, which ran without the `skipped` chart dependencies.
fn advice(error: &str, skipped: &[String], build: &str, command: &str) -> String {
    let values = format!("Pass the values that it needs with `--values FILE`. For the full message, run:\n  {command}");
    let names = skipped.join(", ");
    if skipped.is_empty() {
        values
    } else if error.contains("no template") {
        format!(
            "It needs templates of dependencies that are not downloaded: {names}. To download them, run:\n  {build}"
        )
    } else {
        format!("{values}\nIt may also need its dependencies: {names}. To download them, run:\n  {build}")
    }
}

/// Renders the chart in `folder` with the `values` files, of which later ones take precedence.
///
/// # Errors
///
/// If the chart cannot be rendered. The error includes a command to run instead.
pub(super) fn render(folder: &Path, values: &[PathBuf], request: &Request) -> Result<Rendered, HelmError> {
    let disk = &request.disk;
    let chart = Chart::read(folder, disk);
    let options: String = values.iter().map(|file| format!(" --values {}", quoted(file))).collect();
    let command = format!("helm template {} {} --skip-tests{options}", chart.release(), quoted(folder));
    let (remote, has_local) = missing(&chart, disk, 0);
    let build = format!("helm dependency build {}", quoted(folder));
    let import_command = format!("{command} | gameday import -{}", request.command_suffix);
    let Some(helm) = Tool::find("helm") else {
        let first = if remote.is_empty() && !has_local { String::new() } else { format!("{build}\n  ") };
        return Err(HelmError::NotInstalled { commands: first + &import_command });
    };
    if !remote.is_empty() && !request.skip_missing_charts {
        return Err(HelmError::MissingDependencies { names: remote, command: build });
    }
    // Listing the files also rejects symbolic links that form a loop or lead outside the allowed folder. Helm would
    // follow such links.
    let mut files = disk.tree(folder)?;
    let temporary = (has_local || !remote.is_empty()).then(|| assembled(&chart, disk)).transpose()?;
    let path = temporary.as_ref().map_or_else(|| Path::new(".").join(folder), |temporary| temporary.path().to_owned());
    if temporary.is_some() {
        files.extend(disk.tree(&path)?);
    }
    let option = schema_option(&helm, &files, &import_command, request)?;
    let command = option.map_or(command.clone(), |option| format!("{command} {option}"));
    let mut arguments: Vec<OsString> =
        vec!["template".into(), chart.release().into(), path.into(), "--skip-tests".into()];
    arguments.extend(option.map(OsString::from));
    for file in values {
        disk.text(file).map_err(|error| error.at(file))?;
        // Quote the path, because Helm parses `--values` as CSV. Prefix it with `./` so that Helm cannot mistake it for
        // a URL.
        arguments
            .push(format!("--values=\"{}\"", Path::new(".").join(file).to_string_lossy().replace('"', "\"\"")).into());
    }
    let vocabulary = || {
        let mut vocabulary = Vocabulary::new();
        vocabulary.add(&chart.name);
        files.iter().chain(values).for_each(|file| vocabulary.add_file(file, &disk.text(file).unwrap_or_default()));
        vocabulary
    };
    let text = helm.run(&arguments, request.timeout, &vocabulary);
    let text = text
        .map_err(|error| HelmError::Failed { advice: advice(&error.to_string(), &remote, &build, &command), error })?;
    let mut folders = BTreeMap::new();
    source_folders(&chart, format!("{}/", chart.name), disk, 0, &mut folders);
    let template = |source: &str| {
        let (prefix, folder) = folders.iter().rev().find(|(prefix, _)| source.starts_with(*prefix))?;
        let path = join(folder, &source[prefix.len()..]);
        Some((shown(&path), disk.text(&path).unwrap_or_default()))
    };
    Ok(Rendered::from_chart(folder, command, text, &template))
}
