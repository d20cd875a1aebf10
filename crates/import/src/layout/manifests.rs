//! Groups plain Kubernetes manifests into projects, which are sets of files that are deployed together.
//!
//! Files are merged into one project folder by folder, unless they define the same object or are for different
//! environments.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use sim_core::order::Order;

use super::file_discovery::Found;
use super::paths::{Position, Stage, environment_of_file, file_name, holds_examples, parent, real, shown, stage};
use super::project::{Kind, Part, Project};
use crate::format::Format;

/// The maximum number of alternative projects built by merging the manifests of one folder. Any remaining alternatives
/// become projects without being merged.
const MAX_COMBINATIONS: usize = 12;

/// Groups the manifest `files` under `root` into projects: sets of files that are deployed together.
pub(super) fn projects(files: &[&Found], root: &Path) -> Vec<Project> {
    let mut siblings = BTreeMap::<&Path, Vec<&Found>>::new();
    for file in files {
        siblings.entry(parent(&file.path)).or_default().push(file);
    }
    // Key the folders by depth, so that each is processed after its subfolders.
    let depth = |folder: &Path| if folder == root { 0 } else { folder.components().count() };
    let mut pending: BTreeMap<(usize, PathBuf), Vec<Project>> = BTreeMap::new();
    for (folder, files) in siblings {
        pending.insert((depth(folder), folder.to_owned()), single_files(&files));
    }
    let mut finished = Vec::new();
    let mut divided = BTreeSet::new();
    while let Some(((level, folder), members)) = pending.pop_last() {
        let mut combined = combine(members.clone());
        let environments: BTreeSet<_> = combined.iter().map(|project| &project.environment).collect();
        let has_conflicts = environments.len() < combined.len() || divided.contains(&folder);
        if has_conflicts && !is_deployment_folder(&folder, root) {
            // Subfolders that define the same objects, such as a book's chapters, are separate projects, so do not
            // merge them into the parent.
            let is_own = |member: &Project| matches!(&member.parts[..], [part] if parent(part.path()) == folder);
            let (own, nested): (Vec<Project>, Vec<Project>) = members.into_iter().partition(is_own);
            finished.extend(nested);
            divided.insert(parent(&folder).to_owned());
            combined = combine(own);
        }
        let outer = parent(&folder);
        let is_apart = holds_examples(file_name(&folder)) || outer != root && holds_examples(file_name(outer));
        if level == 0 || is_apart && Position::for_folder(&folder, root).is_example {
            finished.extend(combined);
        } else {
            pending.entry((depth(outer), outer.to_owned())).or_default().extend(combined);
        }
    }
    for project in &mut finished {
        project.parts.order_by(|a, b| a.path().cmp(b.path()));
    }
    finished
}

/// Removes and returns the files that look like patches: their workloads have no image and are fully defined in other
/// files.
pub(super) fn take_patches<'a>(files: &mut Vec<&'a Found>) -> Vec<&'a Found> {
    let names = |file: &'a Found| {
        let objects = if let Format::Manifests(objects) = &file.format { objects.as_slice() } else { &[] };
        objects.iter().filter(|object| object.is_workload()).map(|object| object.name.as_str())
    };
    let is_complete = |file: &Found| file.text.contains("image") || file.text.contains("workloadRef");
    let complete: BTreeSet<&str> = files.iter().copied().filter(|file| is_complete(file)).flat_map(names).collect();
    files.extract_if(.., |file| !is_complete(file) && names(file).any(|name| complete.contains(name))).collect()
}

/// Whether the path from `root` to `folder` contains a word such as `k8s` or `deploy`.
fn is_deployment_folder(folder: &Path, root: &Path) -> bool {
    const WORDS: [&str; 6] = ["k8s", "kube", "manifest", "deploy", "openshift", "cluster"];
    let path = Path::new(file_name(&real(root))).join(folder.strip_prefix(root).unwrap_or(folder));
    let path = shown(&path).to_lowercase();
    WORDS.iter().any(|word| path.contains(word))
}

/// One project for each file of a folder.
fn single_files(files: &[&Found]) -> Vec<Project> {
    // A word such as `local` in a file name denotes an environment only if another file in the folder has the same name
    // apart from such a word. For example, `api-local.yaml` beside `api.yaml` is for the `local` environment, but
    // `local-storage.yaml` alone is not.
    let names: Vec<_> = files.iter().map(|file| environment_of_file(&file.path)).collect();
    let mut counts = BTreeMap::<&str, usize>::new();
    for (_, rest) in &names {
        *counts.entry(rest).or_default() += 1;
    }
    let in_use: BTreeSet<&str> = names
        .iter()
        .filter(|(_, rest)| counts[rest.as_str()] > 1)
        .filter_map(|(environment, _)| *environment)
        .collect();
    let project = |(file, (environment, _)): (&&Found, &(Option<&str>, String))| {
        let mut project = Project::new(Kind::Manifests, vec![Part::File(file.path.clone())], &file.position);
        if project.environment.is_none() {
            project.environment = environment.filter(|name| in_use.contains(name)).map(str::to_owned);
        }
        if let Format::Manifests(objects) = &file.format {
            project.define(objects);
        }
        project.definitions.add("file", &shown(&file.path), "");
        project
    };
    files.iter().zip(&names).map(project).collect()
}

/// Merges `members` into projects that are as large as possible without containing conflicting members. Each member
/// ends up in at least one project.
fn combine(mut members: Vec<Project>) -> Vec<Project> {
    if members.len() < 2 {
        return members;
    }
    let key = |member: &Project| (member.environment.is_none(), std::cmp::Reverse(member.workloads));
    members.order_by_key(key);
    let has_production = members.iter().any(|member| stage(member.environment.as_deref()) < Stage::Default);
    // If no environment is production, also form a project from just the shared files, as the best approximation of
    // production.
    let shared =
        members.iter().position(|member| member.environment.is_none() && member.workloads > 0 && !has_production);
    let mut combined = Vec::new();
    let mut is_used = vec![false; members.len()];
    for (first, seed) in members.iter().enumerate() {
        if is_used[first] && shared != Some(first) {
            continue;
        }
        let mut project = seed.clone();
        is_used[first] = true;
        for (index, member) in members.iter().enumerate().take_while(|_| combined.len() < MAX_COMBINATIONS) {
            let fits = member.environment.is_none() || member.environment == project.environment;
            // Do not merge a folder that repeats the project's workloads: it is a copy for another namespace.
            let is_copy = member.workloads > 1
                && parent(member.path()) != parent(project.path())
                && project.definitions.has_workloads_of(&member.definitions);
            // If both `project` and `member` have workloads, they conflict only if they define the same workload. Other
            // shared objects are allowed, because the files of different workloads often repeat a ConfigMap.
            let is_conflict = match member.workloads > 0 && project.workloads > 0 {
                true => project.definitions.shares_workload(&member.definitions),
                false => project.definitions.overlaps(&member.definitions),
            };
            if fits && !is_copy && !is_conflict {
                project.absorb(member);
                is_used[index] = true;
            }
        }
        combined.push(project);
    }
    combined
}
