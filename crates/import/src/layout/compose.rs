//! Groups Compose files into projects, with the default file names and their precedence as in Docker Compose v2.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::Disk;
use super::application_names::{is_application, role};
use super::file_discovery::Found;
use super::paths::{environment_name, environment_of_file, file_name, is_for_tests, join, parent, real};
use super::project::{Kind, Part, Project, Role};
use crate::system::Role as Runs;
use crate::yaml::{self, Node};

const DEFAULTS: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];
const SAMPLES: [&str; 6] = [".env.example", ".env.sample", ".env.template", "env.example", "example.env", "sample.env"];
/// A Compose file that fully defines at least this percentage of a base file's services is treated as a replacement for
/// it, not an override.
const REPLACEMENT_PERCENT_MIN: usize = 75;

/// The facts about a Compose file that are needed to group files into projects.
struct Summary<'a> {
    found: &'a Found,
    services: BTreeSet<String>,
    /// The services that this file defines in full, because they have `image`, `build` or `extends`.
    complete: BTreeSet<String>,
    /// The image of each service that has one, and is not built from source.
    images: BTreeMap<String, String>,
    /// A (service, profile) pair for each profile of each service.
    profiles: Vec<(String, String)>,
    /// The canonical paths of the files that this Compose file includes or extends.
    uses: Vec<PathBuf>,
}

impl<'a> Summary<'a> {
    fn from_file(found: &'a Found) -> Summary<'a> {
        let mut summary = Summary {
            found,
            services: BTreeSet::new(),
            complete: BTreeSet::new(),
            images: BTreeMap::new(),
            profiles: Vec::new(),
            uses: Vec::new(),
        };
        // Ignore syntax errors here. The Compose reader reports them if this file is chosen for import.
        for document in yaml::documents("", &found.text).unwrap_or_default() {
            let mut paths: Vec<&Node> = Vec::new();
            for (name, service) in document.key("services").entries().unwrap_or_default() {
                summary.services.insert(name.to_string());
                if ["image", "build", "extends"].iter().any(|key| !service.key(key).is_null()) {
                    summary.complete.insert(name.to_string());
                }
                let image = service.key("image").text().filter(|_| service.key("build").is_null());
                summary.images.extend(image.map(|image| (name.to_string(), image.to_owned())));
                let profiles = service.key("profiles").items().unwrap_or_default().iter().filter_map(Node::text);
                summary.profiles.extend(profiles.map(|profile| (name.to_string(), profile.to_owned())));
                paths.push(service.at("extends.file"));
            }
            for include in document.key("include").items().unwrap_or_default() {
                paths.extend([include, include.key("path")]);
                paths.extend(include.key("path").items().unwrap_or_default());
            }
            let paths = paths.into_iter().filter_map(Node::text);
            summary.uses.extend(paths.map(|path| real(&join(parent(&found.path), path))));
        }
        summary
    }

    /// Whether the file repeats `base` in full, instead of adding to it.
    fn replaces(&self, base: &Summary<'_>) -> bool {
        let shared = self.services.intersection(&base.services).count();
        self.complete == self.services && shared > 1 && shared * 100 >= base.services.len() * REPLACEMENT_PERCENT_MIN
    }
}

/// The projects that the Compose `files` of a repository form.
pub(super) fn projects(files: &[&Found], disk: &Disk) -> Vec<Project> {
    let summaries: Vec<Summary<'_>> = files.iter().map(|file| Summary::from_file(file)).collect();
    let by_path: BTreeMap<PathBuf, &Summary<'_>> =
        summaries.iter().map(|summary| (real(&summary.found.path), summary)).collect();
    let users = summaries.iter().filter(|summary| !summary.found.position.is_example);
    let used: BTreeSet<&PathBuf> =
        users.flat_map(|summary| summary.uses.iter().filter(|path| **path != real(&summary.found.path))).collect();
    let mut folders = BTreeMap::<&Path, Vec<&Summary<'_>>>::new();
    for summary in &summaries {
        folders.entry(parent(&summary.found.path)).or_default().push(summary);
    }
    let mut projects = Vec::new();
    for (folder, siblings) in folders {
        for (layers, environment) in stacks(&siblings, folder, &by_path, disk) {
            let Some(top) = layers.last() else { continue };
            let parts = layers.iter().map(|layer| Part::File(layer.found.path.clone())).collect();
            let mut project = Project::new(Kind::Compose, parts, &top.found.position);
            let all = with_included(&layers, &by_path);
            describe(&mut project, &all);
            // If the default Compose file has no readable services, pretend that it has one workload. The file is then
            // still chosen, and the user sees its error.
            if project.workloads == 0 && environment.is_none() {
                project.workloads = 1;
                project.applications.count = usize::from(all.iter().all(|file| file.services.is_empty()));
            }
            if is_for_tests(&suffix(&top.found.path)) {
                project.role = Role::Example;
            }
            let is_only_used = layers.iter().all(|layer| used.contains(&real(&layer.found.path)));
            if is_only_used || environment.is_some() && used.contains(&real(&top.found.path)) {
                project.role = project.role.max(Role::Base);
            }
            let named = environment_of_file(&top.found.path).0.filter(|_| siblings.len() == 1).map(str::to_owned);
            project.environment = environment.or(named).or(project.environment);
            if !folder.join(".env").exists() {
                project.env_file = SAMPLES.iter().map(|name| join(folder, name)).find(|path| path.is_file());
            }
            projects.push(project);
        }
    }
    projects
}

/// Returns the Compose files in `layers`, and all files that they include or extend, directly or indirectly.
fn with_included<'a>(layers: &[&'a Summary<'a>], by_path: &BTreeMap<PathBuf, &'a Summary<'a>>) -> Vec<&'a Summary<'a>> {
    let mut all = layers.to_vec();
    let mut next = 0;
    while let Some(file) = all.get(next).copied() {
        for used in file.uses.iter().filter_map(|path| by_path.get(path).copied()) {
            if all.iter().all(|known| !std::ptr::eq(*known, used)) {
                all.push(used);
            }
        }
        next += 1;
    }
    all
}

/// Records the services that `files` define.
fn describe(project: &mut Project, files: &[&Summary<'_>]) {
    let names: BTreeSet<&str> = files.iter().flat_map(|file| &file.complete).map(String::as_str).collect();
    let image = |name: &str| files.iter().rev().find_map(|file| file.images.get(name)).cloned().unwrap_or_default();
    let roles: Vec<(&str, Runs)> = names.iter().map(|name| (*name, role(name, &image(name)))).collect();
    // Count an off-the-shelf proxy as an application only if the project has nothing but proxies.
    let has_only_proxies = roles.iter().all(|(_, role)| *role == Runs::Proxy);
    let mut is_gated = true;
    for (name, role) in roles {
        project.definitions.add("workload", name, "");
        project.workloads += 1;
        if is_application(role) && (role != Runs::Proxy || has_only_proxies) {
            project.applications.add(name, &image(name));
            let before = project.profiles.len();
            let profiles = files.iter().flat_map(|file| &file.profiles);
            project.profiles.extend(profiles.filter(|(service, _)| service == name).cloned());
            is_gated &= project.profiles.len() > before;
        }
    }
    if !is_gated {
        project.profiles.clear();
    }
}

/// A list of Compose files in merge order, and the name of the environment that they deploy.
type Stack<'a> = (Vec<&'a Summary<'a>>, Option<String>);

/// Lists the combinations of one folder's Compose files that can be run together.
fn stacks<'a>(
    siblings: &[&'a Summary<'a>],
    folder: &Path,
    by_path: &BTreeMap<PathBuf, &'a Summary<'a>>,
    disk: &Disk,
) -> Vec<Stack<'a>> {
    let first = |names: &[&str]| {
        names.iter().find_map(|name| siblings.iter().copied().find(|summary| file_name(&summary.found.path) == *name))
    };
    let base =
        first(&DEFAULTS).or_else(|| siblings.iter().copied().find(|summary| suffix(&summary.found.path) == "base"));
    let mut default: Vec<&Summary<'_>> =
        listed_files(folder, disk).iter().filter_map(|path| by_path.get(&real(path)).copied()).collect();
    if default.is_empty() {
        default.extend(base.into_iter().chain(base.and(first(&OVERRIDES))));
    }
    let mut stacks = vec![(default.clone(), None)];
    for other in siblings.iter().copied().filter(|summary| !default.iter().any(|used| std::ptr::eq(*used, *summary))) {
        let name = file_name(&other.found.path);
        let stands_alone = |base: &&Summary<'_>| {
            DEFAULTS.contains(&name) || other.replaces(base) || other.uses.contains(&real(&base.found.path))
        };
        // Leave the default override file out of these combinations, as `docker compose -f` does.
        let layers = base.filter(|base| !stands_alone(base) && !std::ptr::eq(*base, other)).into_iter().chain([other]);
        let environment = Some(suffix(&other.found.path)).filter(|_| siblings.len() > 1);
        stacks.push((layers.collect(), environment.map(|suffix| environment_name(&suffix))));
    }
    stacks
}

/// The part of a file's name that distinguishes it: `prod` for `docker-compose.prod.yml`.
fn suffix(path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let words: Vec<&str> = stem.split(['.', '-', '_']).filter(|word| !["docker", "compose"].contains(word)).collect();
    if words.is_empty() { file_name(path).to_owned() } else { words.join("-") }
}

/// The files that `COMPOSE_FILE` lists in the folder's `.env`.
fn listed_files(folder: &Path, disk: &Disk) -> Vec<PathBuf> {
    let text = disk.text(&folder.join(".env")).unwrap_or_default();
    let variable = |name: &str| {
        let value = text.lines().rev().find_map(|line| line.trim().trim_start_matches("export ").strip_prefix(name));
        value.map(|value| value.trim().trim_matches(['"', '\'']))
    };
    let separator = variable("COMPOSE_PATH_SEPARATOR=").unwrap_or(":");
    variable("COMPOSE_FILE=")
        .into_iter()
        .flat_map(|list| list.split(separator))
        .map(|file| join(folder, file))
        .collect()
}

/// Finds the override file, such as `compose.override.yaml`, that Compose merges into `file` when it runs without `-f`.
pub(super) fn override_of(file: &Path) -> Option<PathBuf> {
    let candidates = OVERRIDES.iter().filter(|_| DEFAULTS.contains(&file_name(file)));
    candidates.map(|name| join(parent(file), name)).find(|path| path.is_file())
}
