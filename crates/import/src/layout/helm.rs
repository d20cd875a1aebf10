//! Reads Helm charts, and finds their values files and dependencies.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::Disk;
use super::application_names::{Applications, is_application, role};
use super::file_discovery::Found;
use super::paths::{environment_name, file_name, is_within, join, parent, real, shown};
use super::project::{Kind, Part, Project, Role};
use crate::format::{CHART, Format};
use crate::yaml;
use crate::yaml_outline::{Outline, outline};

/// The maximum nesting depth of local chart dependencies. Deeper nesting is assumed to be a cycle.
pub(super) const MAX_DEPTH: usize = 8;
/// Helm's limit on the length of a release name.
const RELEASE_NAME_LENGTH_MAX: usize = 53;
/// A file inside a chart's folder is treated as a values file if the chart knows more than this percentage of the
/// file's top-level keys.
const INSIDE_KEYS_PERCENT: usize = 50;
/// A file outside a chart's folder is treated as a values file only if the chart knows at least this percentage of the
/// file's top-level keys.
const OUTSIDE_KEYS_PERCENT: usize = 75;

pub(super) struct Dependency {
    pub(super) name: String,
    /// The dependency's name in values files and in rendered output.
    pub(super) alias: String,
    /// The folder of a `file://` dependency.
    pub(super) folder: Option<PathBuf>,
    /// Whether the dependency is in the chart's `charts` folder.
    pub(super) is_present: bool,
    pub(super) repository: String,
    /// The version in the lock file, or else the version or range in the chart.
    pub(super) version: String,
    /// The archives in `charts` that stand in for the dependency, although none is known to have that version.
    pub(super) other_versions: Vec<PathBuf>,
    /// The entry in the chart's list of dependencies.
    pub(super) declaration: yaml::Node,
}

pub(super) struct Chart {
    pub(super) folder: PathBuf,
    pub(super) name: String,
    is_library: bool,
    pub(super) dependencies: Vec<Dependency>,
}

impl Chart {
    pub(super) fn read(folder: &Path, disk: &Disk) -> Chart {
        // Ignore parse errors here. Helm reports them when the chart is rendered.
        let parse = |folder: &Path, name: &str| {
            yaml::documents("", &disk.text(&folder.join(name)).unwrap_or_default()).unwrap_or_default()
        };
        let text = |documents: &[yaml::Node], key| {
            documents.first().map(|chart| chart.key(key).text_or("")).unwrap_or_default()
        };
        let chart = parse(folder, CHART);
        let requirements = parse(folder, "requirements.yaml");
        let locks = [parse(folder, "Chart.lock"), parse(folder, "requirements.lock")].concat();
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
            let mut locked = locks.iter().flat_map(|lock| lock.key("dependencies").elements());
            let locked = locked.find(|own| own.word("name") == Some(&name)).and_then(|own| own.word("version"));
            let wanted = node.word("version").unwrap_or_default();
            let is_range = wanted.is_empty() || wanted.contains(['^', '~', '*', 'x', '<', '>', ' ']);
            let version = locked.filter(|_| is_range).unwrap_or(wanted).to_owned();
            let mut other_versions = Vec::from_iter(present.iter().filter(|path| is_archive(path)).cloned());
            let ending = format!("{}.tgz", version.trim_start_matches('v'));
            if other_versions.iter().any(|path| file_name(path)[name.len()..].trim_start_matches(['-', 'v']) == ending)
            {
                other_versions.clear();
            }
            dependencies.push(Dependency {
                repository: node.key("repository").text_or(""),
                version,
                other_versions,
                declaration: node.clone(),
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
    pub(super) fn release(&self) -> String {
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

    /// The top-level keys that a values file for this chart can have. A chart need not have defaults for all of them.
    fn value_keys(&self, disk: &Disk) -> BTreeSet<String> {
        let own = outline(&disk.text(&self.folder.join("values.yaml")).unwrap_or_default()).keys;
        let templates = disk.tree(&self.folder.join("templates")).unwrap_or_default();
        let templates = String::from_iter(templates.iter().filter_map(|file| disk.text(file).ok()));
        let key = |rest: &str| rest.chars().take_while(|own| own.is_alphanumeric() || *own == '_').collect();
        own.into_iter()
            .chain(templates.split(".Values.").skip(1).map(key))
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
pub(super) fn missing(chart: &Chart, disk: &Disk, depth: usize) -> (Vec<String>, bool) {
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

/// The folders of the chart in `folder` and of its local dependencies.
pub(super) fn folders(folder: &Path, disk: &Disk, depth: usize) -> Vec<PathBuf> {
    let local = Chart::read(folder, disk).dependencies.into_iter().filter_map(|dependency| dependency.folder);
    let inner = local.filter(|_| depth < MAX_DEPTH).flat_map(|folder| folders(&folder, disk, depth + 1));
    [folder.to_owned()].into_iter().chain(inner).collect()
}
