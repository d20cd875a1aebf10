//! Groups the files below a folder into projects, and ranks the projects.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use sim_core::order::Order;

use super::disk::DiskError;
use super::file_discovery::{Found, walk};
use super::paths::{Stage, environment_of_file, file_name, is_within, parent, quoted, real, shown, stage};
use super::project::{Kind, Part, Project, Role};
use super::{Alternative, Disk, SkipKind, Skipped, application_names, compose, helm, kustomize, manifests};
use crate::format::Format;
use crate::{Location, Omission};

const PROXIES: [&str; 3] = ["nginx", "openresty", "haproxy"];
/// A project counts as clearly larger than another if it has at least this many times as many applications.
const LARGER_RATIO: usize = 2;
/// A project needs this many applications to be chosen for its size alone.
const LARGER_APPLICATIONS_MIN: usize = 3;

/// The configuration below a folder.
pub(super) struct Repository {
    pub(super) root: PathBuf,
    pub(super) found: Vec<Found>,
    /// The projects, best first.
    pub(super) projects: Vec<Project>,
    pub(super) skipped: Vec<Skipped>,
    /// The files that belong to a chart or kustomization.
    rendered: BTreeSet<PathBuf>,
    /// The number of configuration files below each folder.
    counts: BTreeMap<PathBuf, usize>,
    most_applications: usize,
    /// The words in the name of the repository.
    title: BTreeSet<String>,
}

/// The sort key for projects, most significant field first. Lower is better.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_empty: bool,
    is_example: bool,
    lacks_application: bool,
    role: Role,
    is_fragment: bool,
    stage: Stage,
    is_small: bool,
    is_variant: bool,
    kind: Kind,
    is_nested: bool,
}

impl Repository {
    pub(super) fn scan(root: &Path, disk: &Disk) -> Result<Repository, DiskError> {
        let mut skipped = Vec::new();
        let found = walk(root, disk, &mut skipped)?;
        let with_format =
            |is_format: fn(&Format) -> bool| found.iter().filter(|file| is_format(&file.format)).collect::<Vec<_>>();
        let overlays = with_format(|format| matches!(format, Format::Kustomization));
        let (mut projects, used) = kustomize::projects(&overlays, &found, disk);
        projects.retain(|project| project.workloads > 0 || project.path() == root);
        projects.extend(helm::projects(&with_format(|format| matches!(format, Format::Chart)), &found, disk));
        let mut projects = with_groups(projects);
        let (plain, rendered) = plain_manifests(&found, &used, root, disk, &mut skipped);
        projects.extend(manifests::projects(&plain, root));
        projects.extend(compose::projects(&with_format(|format| matches!(format, Format::Compose)), disk));
        projects.extend(proxies(&with_format(|format| matches!(format, Format::Nginx))));
        if let Some(file) = with_format(|format| matches!(format, Format::Rules)).first() {
            projects.push(Project::new(Kind::Rules, Vec::new(), &file.position));
        }
        let is_monitoring =
            |part: &Part| application_names::is_monitoring(part.path().strip_prefix(root).unwrap_or(part.path()));
        for project in projects.iter_mut().filter(|project| project.parts.iter().all(is_monitoring)) {
            project.applications = Default::default();
        }
        let mut counts = BTreeMap::new();
        for file in found.iter().filter(|file| {
            !matches!(file.format, Format::Other(_) | Format::Rules | Format::Unsupported { .. } | Format::Misspelt(_))
        }) {
            folders(&file.path, root).for_each(|folder| *counts.entry(folder.to_owned()).or_default() += 1);
        }
        let deployments = projects.iter().filter(|project| project.role == Role::Deployment);
        let most_applications = deployments.map(|project| project.applications.count).max().unwrap_or(0);
        let mut repository = Repository {
            root: root.to_owned(),
            found,
            projects: Vec::new(),
            skipped,
            rendered,
            counts,
            most_applications,
            title: application_names::title(root, disk),
        };
        projects.order_by_key(|project| {
            (repository.rank(project), Reverse((project.applications.count, project.workloads)))
        });
        repository.projects = projects;
        Ok(repository)
    }

    fn rank(&self, project: &Project) -> Rank {
        let stage = stage(project.environment.as_deref());
        // A project with far fewer applications than the largest project is probably incomplete, so it ranks lower. The
        // threshold is a half, or a quarter for a production project, which lacks development mocks and tools.
        let fragment_ratio = if stage < Stage::Default { 4 } else { 2 };
        Rank {
            is_empty: project.workloads == 0,
            is_example: project.role == Role::Example,
            lacks_application: project.applications.count == 0,
            role: project.role,
            is_fragment: project.applications.count * fragment_ratio < self.most_applications
                || project.kind == Kind::Nginx,
            stage,
            is_small: project.applications.count * LARGER_RATIO < self.most_applications,
            is_variant: project.is_variant,
            kind: project.kind,
            is_nested: project.kind == Kind::Compose && parent(project.path()) != self.root,
        }
    }

    /// Whether `best` is clearly a better choice than the `others`, which follow it in the ranking.
    ///
    /// With an equal rank, `best` must have all workloads of the next project and more, or be clearly larger. It is
    /// never clear if a project of a similar size shares no word of a name or an image with it, unless only `best` is
    /// named after the repository.
    pub(super) fn is_clear(&self, best: &Project, others: &[Project]) -> bool {
        let Some(next) = others.first() else { return true };
        let own = best.applications.count;
        let theirs = next.applications.count;
        // For Compose, extra workloads count only if they are applications, because Compose files often differ only in
        // stores and tools.
        let has_more = own > theirs || best.kind != Kind::Compose && best.workloads > next.workloads;
        let is_superset = has_more && best.definitions.has_workloads_of(&next.definitions);
        let is_larger = is_superset || own >= theirs * LARGER_RATIO && own >= LARGER_APPLICATIONS_MIN;
        let is_named = |project: &Project| project.applications.is_named_in(&self.title);
        // The choice is ambiguous if another candidate looks like a different system: the ranking only compares ways to
        // deploy the same system.
        let is_other_system = |other: &Project| {
            let is_sibling =
                [best.kind, other.kind] == [Kind::Compose; 2] && parent(best.path()) == parent(other.path());
            let is_candidate = other.role == Role::Deployment && stage(other.environment.as_deref()) <= Stage::Default;
            let is_comparable =
                other.applications.count > 0 && (other.applications.count * LARGER_RATIO >= own || is_named(other));
            let is_outranked = is_sibling || is_named(best) && !is_named(other);
            is_candidate && is_comparable && !is_outranked && !best.applications.resembles(&other.applications)
        };
        !best.is_uncertain
            && (self.rank(best) != self.rank(next) || is_larger && best.role != Role::Example)
            && !others.iter().any(is_other_system)
    }

    /// Returns a warning phrase if the top-ranked project `best` may not be what the user wants, because it is only an
    /// example or has no application. There is no warning if `best` is the whole folder or has no workloads.
    pub(super) fn doubt(&self, best: &Project) -> Option<&'static str> {
        let is_whole = self.is_root(best) || self.paths(best) == [self.root.as_path()];
        if is_whole || best.workloads == 0 {
            None
        } else if best.role == Role::Example {
            Some("only examples, tests or tools")
        } else {
            (best.applications.count == 0 && best.kind != Kind::Nginx)
                .then_some("no deployment of an application, only data stores, monitoring or operators")
        }
    }

    /// Whether `project` is the root folder's own kustomization, or its own chart with default values.
    pub(super) fn is_root(&self, project: &Project) -> bool {
        match &project.parts[..] {
            [Part::Chart { folder, values }] => *folder == self.root && values.is_empty(),
            [Part::Kustomization(folder)] => *folder == self.root,
            _ => false,
        }
    }

    /// Returns a short list of paths that selects exactly the files of `project`. If all the configuration in a folder
    /// belongs to the project, the folder is listed instead of its files.
    pub(super) fn paths<'a>(&'a self, project: &'a Project) -> Vec<&'a Path> {
        if project.kind != Kind::Manifests {
            return project.parts.iter().map(Part::path).collect();
        }
        let mut counts = BTreeMap::<&Path, usize>::new();
        for part in &project.parts {
            folders(part.path(), &self.root).for_each(|folder| *counts.entry(folder).or_default() += 1);
        }
        let shortest = |part: &'a Part| {
            let whole =
                folders(part.path(), &self.root).take_while(|folder| self.counts.get(*folder) == counts.get(folder));
            // Of the folders that hold the most project files and no other configuration, use the deepest, because it
            // is the most specific.
            let whole: Vec<&Path> = whole.collect();
            let most = whole.last().map(|folder| counts[folder]);
            whole.into_iter().find(|folder| Some(counts[folder]) == most).unwrap_or(part.path())
        };
        let mut paths: Vec<&Path> = project.parts.iter().map(shortest).collect();
        paths.dedup();
        paths
    }

    pub(super) fn alternative(&self, project: &Project) -> Alternative {
        Alternative {
            format: project.kind.name(),
            environment: project.environment.clone(),
            command: project.command(&self.paths(project)),
        }
    }

    /// The rule files and proxy configurations that belong with `project`, although it does not refer to them.
    pub(super) fn companions<'a>(&'a self, project: &'a Project) -> Vec<&'a Found> {
        let fits = |file: &&Found| project.kind == Kind::Rules || goes_with(file, project);
        let mut companions: Vec<&Found> = self.proxy_files(project).filter(fits).collect();
        // If there are several top-level proxy configurations, include no proxy files: they are alternatives, and
        // nothing shows which is used.
        if companions.iter().filter(|file| is_main_configuration(file)).count() > 1 {
            companions.clear();
        }
        companions.extend(self.rule_files(project).filter(fits));
        companions
    }

    /// Reports the files that can affect the traffic of `project` but have an unsupported format.
    pub(super) fn unsupported(&self, project: &Project) -> Vec<Omission> {
        let omission = |file: &Found| match &file.format {
            Format::Unsupported { reason, affects_traffic: true } if goes_with(file, project) => {
                Some(Omission::new(Location::new(&shown(&file.path), 0, 0), "file", "", "").reason(reason))
            }
            _ => None,
        };
        self.found.iter().filter_map(omission).collect()
    }

    /// Lists the proxy configuration files in the root folder and, if `project` runs a proxy, in folders such as
    /// `nginx/`.
    fn proxy_files<'a>(&'a self, project: &'a Project) -> impl Iterator<Item = &'a Found> {
        let names_proxy = |text: &str| PROXIES.iter().any(|name| text.contains(name));
        let is_part =
            |file: &&Found| project.kind == Kind::Compose && project.parts.iter().any(|part| part.path() == file.path);
        let texts: Vec<&str> = self.found.iter().filter(is_part).map(|file| file.text.as_str()).collect();
        let runs_proxy = texts.iter().any(|text| names_proxy(text));
        self.found.iter().filter(move |file| {
            // Skip a folder that a Compose service mounts from, because the mounts already determine which of its files
            // are used.
            let is_mounted = |name: &str| texts.iter().any(|text| text.contains(&format!("- ./{name}/")));
            let is_named = |folder: &Path| {
                runs_proxy
                    && (names_proxy(file_name(folder)) || folder.ends_with("conf.d"))
                    && !is_mounted(file_name(folder))
            };
            matches!((&file.format, project.kind), (Format::Nginx, Kind::Compose | Kind::Manifests))
                && folders(&file.path, &self.root).all(|folder| folder == self.root || is_named(folder))
        })
    }

    /// Lists the Prometheus rule files for `project`. It omits files that are part of a chart or overlay, and files in
    /// another project's manifest folder.
    fn rule_files<'a>(&'a self, project: &'a Project) -> impl Iterator<Item = &'a Found> {
        let manifest_folders = |project: &'a Project| {
            let parts = project.parts.iter().filter(|_| project.kind == Kind::Manifests && project.workloads > 0);
            parts.map(|part| parent(part.path()))
        };
        let own: BTreeSet<&Path> = manifest_folders(project).collect();
        let mut others: BTreeSet<&Path> = self.projects.iter().flat_map(manifest_folders).collect();
        others.retain(|folder| *folder != self.root && !own.contains(folder));
        self.found.iter().filter(move |file| {
            let in_chart =
                project.kind == Kind::Helm && project.parts.iter().any(|part| is_within(&file.path, part.path()));
            let is_taken = in_chart || self.rendered.contains(&file.path) || others.contains(parent(&file.path));
            matches!(file.format, Format::Rules) && (project.kind == Kind::Rules || !is_taken)
        })
    }

    /// Lists the importable files that would otherwise go unreported. These are the files that are not in `used`, nor
    /// in a project with workloads, nor in a chart or kustomization.
    pub(super) fn unused(&self, used: &BTreeSet<&Path>) -> Vec<Skipped> {
        let projects = self.projects.iter().filter(|project| project.workloads > 0);
        let listed: BTreeSet<&Path> = projects.flat_map(|project| &project.parts).map(Part::path).collect();
        let skip = |file: &Found| {
            let path = file.path.as_path();
            let is_read = matches!(file.format, Format::Manifests(_) | Format::Rules | Format::Compose);
            let kind = if file.position.is_example { SkipKind::Ignored } else { SkipKind::Unused };
            (is_read && !used.contains(path) && !listed.contains(path) && !self.rendered.contains(path))
                .then(|| Skipped::new(path, kind, "not part of this deployment; add it to the command to import it"))
        };
        self.found.iter().filter_map(skip).collect()
    }
}

/// Whether `file` is for the environment of `project`, and not an example.
fn goes_with(file: &Found, project: &Project) -> bool {
    let environment = file.position.environment.as_deref().or(environment_of_file(&file.path).0);
    let is_same_environment = environment.is_none_or(|name| match project.environment.as_deref() {
        Some(own) => own == name,
        None => stage(Some(name)) == Stage::Production,
    });
    is_same_environment && !file.position.is_example
}

/// Returns a pair: the standalone manifests in `found`, and the paths of the files that make sense only as part of a
/// kustomization.
///
/// `used` holds the canonical paths of the files that kustomizations refer to.
fn plain_manifests<'a>(
    found: &'a [Found],
    used: &BTreeSet<PathBuf>,
    root: &Path,
    disk: &Disk,
    skipped: &mut Vec<Skipped>,
) -> (Vec<&'a Found>, BTreeSet<PathBuf>) {
    let overlays = found.iter().filter(|file| matches!(file.format, Format::Kustomization));
    let overlay_folders: BTreeSet<&Path> = overlays.map(|file| parent(&file.path)).collect();
    let outer_patches = kustomize::patches_near(root, disk);
    let mut plain = Vec::new();
    let mut rendered = BTreeSet::new();
    for file in
        found.iter().filter(|file| matches!(file.format, Format::Manifests(_) | Format::Rules | Format::Misspelt(_)))
    {
        let identity = real(&file.path);
        if used.contains(&identity) {
            rendered.insert(file.path.clone());
        } else if matches!(file.format, Format::Rules) {
            continue;
        } else if let Some(overlay) = outer_patches.get(&identity) {
            rendered.insert(file.path.clone());
            let reason = format!("it is a Kustomize patch; run `gameday import {}`", quoted(overlay));
            skipped.push(Skipped::new(&file.path, SkipKind::NotRendered, &reason));
        } else if overlay_folders.contains(parent(&file.path)) {
            rendered.insert(file.path.clone());
            skipped.push(Skipped::new(&file.path, SkipKind::Ignored, "the kustomization beside it does not use it"));
        } else if let Format::Misspelt(mistake) = &file.format {
            let kind = if file.position.is_example { SkipKind::Ignored } else { SkipKind::Unreadable };
            skipped.push(Skipped::new(&file.path, kind, mistake));
        } else {
            plain.push(file);
        }
    }
    for patch in manifests::take_patches(&mut plain) {
        let kind = if patch.position.is_example { SkipKind::Ignored } else { SkipKind::NotRendered };
        let reason = "it is a patch for a workload of another file, and no kustomization applies it";
        skipped.push(Skipped::new(&patch.path, kind, reason));
        rendered.insert(patch.path.clone());
    }
    (plain, rendered)
}

/// The folders that contain `path`, from its own up to `root`.
fn folders<'a>(path: &'a Path, root: &'a Path) -> impl Iterator<Item = &'a Path> {
    let outer = move |folder: &&'a Path| Some(parent(folder)).filter(|outer| *folder != root && is_within(outer, root));
    std::iter::successors(Some(parent(path)), outer)
}

/// Merges Helm charts or Kustomize overlays into one project, for repositories that have a separate chart or overlay
/// per service.
///
/// Folders with the same name and environment, such as `*/overlays/prod`, are merged. Sibling folders such as
/// `charts/*` stay separate, but are also offered as one merged project that is marked `is_uncertain`.
fn with_groups(projects: Vec<Project>) -> Vec<Project> {
    let mut same_name = BTreeMap::<_, Vec<Project>>::new();
    let mut single = Vec::new();
    for project in projects {
        let name = super::paths::environment_name(file_name(project.path()));
        same_name.entry((project.kind, project.role, project.environment.clone(), name)).or_default().push(project);
    }
    for members in same_name.into_values() {
        single.extend(group(&members).map_or(members, |group| vec![group]));
    }
    let mut neighbours = BTreeMap::<_, Vec<Project>>::new();
    for project in single.iter().filter(|project| project.parts.len() == 1 && project.applications.count > 0) {
        let key = (project.kind, project.role, project.environment.clone(), parent(project.path()).to_owned());
        neighbours.entry(key).or_default().push(project.clone());
    }
    let groups = neighbours.values().filter_map(|members| group(members));
    single.extend(groups.map(|group| Project { is_uncertain: true, ..group }));
    single
}

/// Merges `members` into one project. Returns `None` if any two define the same object.
fn group(members: &[Project]) -> Option<Project> {
    let (first, others) =
        members.split_first().filter(|(first, others)| first.role == Role::Deployment && !others.is_empty())?;
    others.iter().try_fold(first.clone(), |mut group, other| {
        (!group.definitions.overlaps(&other.definitions)).then(|| {
            group.absorb(other);
            group
        })
    })
}

/// Creates a project for each main proxy configuration, such as `nginx.conf`, with the files in its folder and
/// subfolders. The remaining files form one project per folder.
fn proxies(files: &[&Found]) -> Vec<Project> {
    let (mains, others): (Vec<&Found>, Vec<&Found>) =
        files.iter().copied().partition(|file| is_main_configuration(file));
    let mut groups: Vec<Vec<&Found>> = mains.iter().map(|main| vec![*main]).collect();
    let mut rest = BTreeMap::<&Path, Vec<&Found>>::new();
    for file in others.into_iter().filter(|file| !parent(&file.path).ends_with("sites-available") || mains.is_empty()) {
        let mut owners = groups.iter_mut().filter(|group| is_within(&file.path, parent(&group[0].path))).peekable();
        if owners.peek().is_none() {
            rest.entry(parent(&file.path)).or_default().push(file);
        }
        owners.for_each(|group| group.push(file));
    }
    let project = |group: Vec<&Found>| {
        let parts = group.iter().map(|file| Part::File(file.path.clone())).collect();
        let mut project = Project::new(Kind::Nginx, parts, &group[0].position);
        project.environment = project.environment.or(environment_of_file(&group[0].path).0.map(str::to_owned));
        Project { workloads: 1, ..project }
    };
    groups.into_iter().chain(rest.into_values()).map(project).collect()
}

/// Whether `file` is a whole proxy configuration, and not a part for `include`.
fn is_main_configuration(file: &Found) -> bool {
    let is_top_level = |line: &str| matches!(line.split([' ', '{']).next(), Some("http" | "events" | "frontend"));
    matches!(file.format, Format::Nginx) && file.text.lines().any(is_top_level)
}
