//! Chooses which deployment in a folder to import, renders it if necessary, and lists the alternatives.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::file_discovery::Found;
use super::helm_release::Release;
use super::paths::{is_within, quoted, real, shown};
use super::project::{Kind, Part, Project, Role};
use super::project_ranking::Repository;
use super::{Deployment, Inputs, Request, SkipKind, Skipped, failure, helm, helm_rendering, kustomize};
use crate::yaml_outline::{Outline, missing_config_maps};
use crate::{File, ImportError};

/// The maximum number of projects tried per folder, and of values files tried when suggesting a working Helm command.
const MAX_ATTEMPTS: usize = 8;
/// The maximum number of commands or files listed in an error.
const MAX_LISTED: usize = 20;

/// Why a project cannot be imported.
#[derive(Debug, thiserror::Error)]
enum ProjectError {
    #[error("cannot render the Helm chart in {folder}: {error}")]
    Helm { folder: String, error: helm_rendering::HelmError },
    #[error("cannot render the kustomization in {folder}: {error}")]
    Kustomize { folder: String, error: kustomize::KustomizeError },
    #[error("the output of `{command}` has no workloads")]
    NoWorkloads { command: String },
    #[error("{file} starts its application only with a profile. Choose one:{commands}")]
    NeedsProfile { file: String, commands: String },
    #[error(transparent)]
    Invalid(#[from] ImportError),
}

impl ProjectError {
    fn kind(&self) -> SkipKind {
        match self {
            ProjectError::Helm { .. } | ProjectError::Kustomize { .. } => SkipKind::NotRendered,
            ProjectError::NoWorkloads { .. } => SkipKind::Unused,
            ProjectError::NeedsProfile { .. } | ProjectError::Invalid(_) => SkipKind::Unreadable,
        }
    }
}

/// A project that could not be imported.
struct Failure {
    project: Project,
    kind: SkipKind,
    reason: String,
}

/// Adds the best project below `root` to `inputs`.
pub(super) fn folder(root: &Path, request: &Request, inputs: &mut Inputs) -> Result<(), ImportError> {
    let repository = Repository::scan(root, &request.disk).map_err(|error| failure(error.at(root).to_string()))?;
    let mut candidates = candidates(&repository, request);
    for (rank, project) in candidates.iter().enumerate() {
        tracing::debug!(rank, path = ?project.path(), kind = ?project.kind, role = ?project.role, "candidate project");
    }
    let mut failures: Vec<Failure> = Vec::new();
    while !candidates.is_empty() && failures.len() < MAX_ATTEMPTS {
        // Ask the user to choose if the folder has several deployments. Also ask if the folder has no application,
        // unless there are other inputs that may contain one.
        let question = match repository.doubt(&candidates[0]).filter(|_| request.inputs.len() == 1) {
            Some(found) => Some(format!("{} has {found}. To import one of these, run:", shown(root))),
            None if repository.is_clear(&candidates[0], &candidates[1..]) => None,
            None => Some(format!("{} has several deployments. Choose one:", shown(root))),
        };
        if let Some(question) = question {
            return Err(failure(report(&failures) + &question + &commands(&repository, &candidates, request)));
        }
        let project = candidates.remove(0);
        match gather(&project, &repository, request) {
            Ok(gathered) => {
                let missing = missing_config_maps(&gathered.files);
                let completes = |other: &Project| {
                    other.role == Role::Deployment
                        && missing.iter().all(|name| other.definitions.has("ConfigMap", name))
                };
                let is_open = !missing.is_empty() && request.inputs.len() == 1;
                if let Some(complete) = candidates.iter().find(|other| is_open && completes(other)).cloned() {
                    let names = Vec::from_iter(missing).join(", ");
                    let choices = commands(&repository, &[complete, project], request);
                    return Err(failure(format!(
                        "the deployment closest to production lacks the ConfigMaps {names}. Choose another that has \
                         them, or import it without their settings:{choices}"
                    )));
                }
                tracing::debug!(path = ?project.path(), "project chosen");
                inputs.append(gathered);
                record_unused(&project, &failures, repository, inputs);
                return Ok(());
            }
            Err(error) => {
                let kind = error.kind();
                tracing::debug!(path = ?project.path(), ?kind, "project rejected");
                // Fall back to another project only if this one turned out to have no workloads.
                candidates
                    .retain(|other| kind == SkipKind::Unused && other.workloads > 0 && other.path() != project.path());
                let hint = working_command(&project, &repository, request).unwrap_or_default();
                failures.push(Failure { project, kind, reason: format!("{error}{hint}") });
            }
        }
    }
    if failures.is_empty() {
        // A folder with nothing to import is not an error yet, because other inputs may have workloads.
        inputs.skipped.extend(repository.skipped);
        return Ok(());
    }
    let is_other = |project: &&Project| {
        project.workloads > 0 && failures.iter().all(|failed| failed.project.path() != project.path())
    };
    let others: Vec<Project> = repository.projects.iter().filter(is_other).cloned().collect();
    let list = if others.is_empty() {
        String::new()
    } else {
        format!("Other deployments:{}", commands(&repository, &others, request))
    };
    Err(failure((report(&failures) + &list).trim_end().to_owned()))
}

/// Lists the repository's projects that fit the command-line options, best first.
fn candidates(repository: &Repository, request: &Request) -> Vec<Project> {
    let mut projects = repository.projects.clone();
    let wants_compose = !request.options.profiles.is_empty() || !request.options.env_files.is_empty();
    let mut narrow = |is_wanted: &dyn Fn(&Project) -> bool| {
        if projects.iter().any(is_wanted) {
            projects.retain(is_wanted);
        }
    };
    narrow(&|project| wants_compose && project.kind == Kind::Compose);
    let has_defaults = |part: &Part| matches!(part, Part::Chart { values, .. } if values.is_empty());
    narrow(&|project| !request.values.is_empty() && project.parts.iter().all(has_defaults));
    narrow(&|project| repository.is_root(project));
    narrow(&|project| project.workloads > 0);
    narrow(&|project| project.kind != Kind::Rules);
    projects
}

fn report(failures: &[Failure]) -> String {
    failures.iter().map(|failure| format!("{}\n", failure.reason)).collect()
}

fn commands(repository: &Repository, projects: &[Project], request: &Request) -> String {
    let line = |project: &Project| {
        let options = options(project, request);
        format!("\n  {}{options}{}", repository.alternative(project).command, request.command_suffix)
    };
    // List projects formed by merging neighbouring Helm charts last, because it is only a guess that the charts belong
    // together.
    let (merges, others): (Vec<&Project>, Vec<&Project>) = projects.iter().partition(|project| project.is_uncertain);
    let mut text: String = others.into_iter().chain(merges).take(MAX_LISTED).map(line).collect();
    if projects.len() > MAX_LISTED {
        text += &format!("\n  and {} more; import a subfolder to see its deployments", projects.len() - MAX_LISTED);
    }
    text
}

/// Formats the command-line options of `request` that apply to `project`, each with a leading space.
fn options(project: &Project, request: &Request) -> String {
    let option = |name: &str, value: &Path| format!(" --{name} {}", quoted(value));
    let profiles = request.options.profiles.iter().map(|name| option("profile", Path::new(name)));
    let env_files = request.options.env_files.iter().map(|file| option("env-file", Path::new(file)));
    let skip = request.skip_missing_charts.then(|| " --skip-missing-charts".to_owned());
    match project.kind {
        Kind::Helm => request.values.iter().map(|file| option("values", file)).chain(skip).collect(),
        Kind::Compose => profiles.chain(env_files).collect(),
        _ => String::new(),
    }
}

/// Selects the `--values` files that apply to the chart in `folder`, omitting files inside another chart that is being
/// imported.
fn values_for(folder: &Path, project: &Project, request: &Request) -> Vec<PathBuf> {
    let charts = project.parts.iter().map(Part::path).chain(request.paths());
    let others: Vec<PathBuf> = charts.filter(|path| path.join(crate::format::CHART).is_file()).map(real).collect();
    let applies = |file: &&PathBuf| {
        let file = real(file);
        is_within(&file, &real(folder)) || !others.iter().any(|chart| is_within(&file, chart))
    };
    request.values.iter().filter(applies).cloned().collect()
}

/// Reads or renders the parts of `project`, and adds the files that go with it.
fn gather(project: &Project, repository: &Repository, request: &Request) -> Result<Inputs, ProjectError> {
    let mut inputs = Inputs::default();
    let mut paths: Vec<String> = repository.paths(project).into_iter().map(shown).collect();
    paths.extend(render(project, request, &mut inputs)?);
    let has_workload =
        |file: &File| Outline::from_text(&file.text).objects.iter().any(|(_, object)| object.is_workload());
    if let Some(rendering) = inputs.renderings.first()
        && !repository.is_root(project)
        && !inputs.files.iter().any(has_workload)
    {
        return Err(ProjectError::NoWorkloads { command: rendering.command.clone() });
    }
    let found: BTreeMap<&Path, &Found> = repository.found.iter().map(|file| (file.path.as_path(), file)).collect();
    let file = |found: &Found| File { name: shown(&found.path), text: found.text.clone() };
    inputs.files.extend(project.parts.iter().filter_map(|part| found.get(part.path()).copied()).map(file));
    if project.kind == Kind::Compose {
        inputs.has_compose = true;
        inputs
            .env_files
            .extend(project.env_file.as_deref().filter(|_| request.options.env_files.is_empty()).map(shown));
        check_compose(project, &inputs, request)?;
    }
    let companions = repository.companions(project);
    paths.extend(companions.iter().map(|found| shown(&found.path)).chain(inputs.env_files.iter().cloned()));
    inputs.files.extend(companions.into_iter().map(file));
    let environment = project.environment.clone();
    inputs.deployments.push(Deployment { format: project.kind.name(), environment, paths });
    Ok(inputs)
}

/// Fails if the Compose files of `project` have no usable service, or start none of its applications.
fn check_compose(project: &Project, inputs: &Inputs, request: &Request) -> Result<(), ProjectError> {
    let system = crate::read_with(&inputs.files, &request.disk, &inputs.options(request))?;
    if let Some(error) = system.errors.first().filter(|_| system.workloads.is_empty()) {
        return Err(error.clone().into());
    }
    let is_off = project.profiles.iter().all(|(service, _)| system.not_started.contains(service));
    if project.profiles.is_empty() || !is_off || !request.options.profiles.is_empty() {
        return Ok(());
    }
    let command =
        project.command(&project.parts.iter().map(Part::path).collect::<Vec<_>>()) + &options(project, request);
    let profiles: BTreeSet<String> = project.profiles.iter().map(|(_, profile)| quoted(Path::new(profile))).collect();
    let line = |profile: &String| format!("\n  {command} --profile {profile}{}", request.command_suffix);
    let lines: String = profiles.iter().take(MAX_LISTED).map(line).collect();
    Err(ProjectError::NeedsProfile { file: shown(project.path()), commands: lines })
}

/// Renders the charts and overlays of `project`, and returns the names of the values files that were used.
fn render(project: &Project, request: &Request, inputs: &mut Inputs) -> Result<Vec<String>, ProjectError> {
    let mut used = Vec::new();
    for part in &project.parts {
        let rendered = match part {
            Part::File(_) => continue,
            Part::Kustomization(folder) => kustomize::render(folder, &[], request)
                .map_err(|error| ProjectError::Kustomize { folder: shown(folder), error })?,
            Part::Chart { folder, values } => {
                let values = [values.clone(), values_for(folder, project, request)].concat();
                used.extend(values.iter().map(|file| shown(file)));
                inputs.has_chart = true;
                helm_rendering::render(folder, &Release::with_files(&values), request)
                    .map_err(|error| ProjectError::Helm { folder: shown(folder), error })?
            }
        };
        inputs.add_rendered(rendered);
    }
    Ok(used)
}

/// Suggests a command that renders the failed chart, by adding a values file or skipping missing dependencies.
fn working_command(failed: &Project, repository: &Repository, request: &Request) -> Option<String> {
    let [Part::Chart { folder, values }] = &failed.parts[..] else { return None };
    let skip_missing_charts = !helm::missing_dependencies(folder, &request.disk).is_empty();
    let relaxed =
        Request { skip_missing_charts, disk: request.disk.clone(), timeout: request.timeout, ..Request::default() };
    let mut attempts = vec![[values.clone(), request.values.clone()].concat()];
    if attempts[0].is_empty() {
        attempts.extend(repository.projects.iter().filter_map(|project| match &project.parts[..] {
            [Part::Chart { folder: same, values }] if same == folder && !values.is_empty() => Some(values.clone()),
            _ => None,
        }));
    }
    let is_new = usize::from(skip_missing_charts == request.skip_missing_charts || !skip_missing_charts);
    let values = attempts
        .into_iter()
        .skip(is_new)
        .take(MAX_ATTEMPTS)
        .find(|values| helm_rendering::render(folder, &Release::with_files(values), &relaxed).is_ok())?;
    let project = Project { parts: vec![Part::Chart { folder: folder.clone(), values }], ..failed.clone() };
    let (how, flag) = match skip_missing_charts {
        true => ("To import it without its dependencies", " --skip-missing-charts"),
        false => ("To import it with a values file of the repository", ""),
    };
    Some(format!("\n{how}, run:\n  {}{flag}{}", project.command(&[folder]), request.command_suffix))
}

/// Records everything in the repository that `chosen` does not include.
fn record_unused(chosen: &Project, failures: &[Failure], repository: Repository, inputs: &mut Inputs) {
    for Failure { project, kind, reason } in failures {
        inputs.skipped.push(Skipped::new(project.path(), *kind, reason));
    }
    let is_other = |project: &&Project| {
        project.workloads > 0
            && project.parts != chosen.parts
            && failures.iter().all(|failed| failed.project.parts != project.parts)
    };
    let names: BTreeSet<&Path> = inputs.files.iter().map(|file| Path::new(&file.name)).collect();
    let is_included =
        |project: &Project| project.kind == Kind::Nginx && project.parts.iter().all(|part| names.contains(part.path()));
    let others = repository.projects.iter().filter(is_other).filter(|project| !is_included(project));
    inputs.alternatives.extend(others.map(|project| repository.alternative(project)));
    inputs.unsupported.extend(repository.unsupported(chosen));
    inputs.skipped.extend(repository.unused(&names));
    inputs.skipped.extend(repository.skipped);
}
