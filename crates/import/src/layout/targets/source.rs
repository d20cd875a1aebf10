//! The parts of a target, and how each is rendered.

use std::borrow::Cow;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::{LoadError, Target};
use crate::File;
use crate::layout::error_redaction::Vocabulary;
use crate::layout::external_tools::{Tool, ToolError};
use crate::layout::helm_release::{Release, RemoteChart, Values};
use crate::layout::helm_rendering::{self, HelmError};
use crate::layout::kustomize::{self, Closure, KustomizeError};
use crate::layout::paths::{real, shown};
use crate::layout::project::Kind;
use crate::layout::source_map::{Rendered, SourceMap};
use crate::layout::temporary_folder::PrivateFolder;
use crate::layout::{Disk, Inputs, Request, helm};
use crate::yaml::{Node, write};

#[derive(Clone, Debug)]
pub(in crate::layout) enum Source {
    Chart(PathBuf, Release),
    RemoteChart(RemoteChart, Release),
    /// A kustomization, with the fields that its deployer adds to it.
    Overlay(PathBuf, Vec<(String, Node)>),
    Manifest(PathBuf),
    /// A command that prints manifests, and the files and folders that it reads.
    Command {
        words: Vec<String>,
        inputs: Vec<PathBuf>,
    },
}

impl Source {
    pub(in crate::layout) fn release(&self) -> Option<&Release> {
        if let Source::Chart(_, release) | Source::RemoteChart(_, release) = self { Some(release) } else { None }
    }

    /// The chart, overlay or file, if it is in the repository.
    pub(super) fn path(&self) -> Option<&PathBuf> {
        if let Source::Chart(path, _) | Source::Overlay(path, _) | Source::Manifest(path) = self {
            Some(path)
        } else {
            None
        }
    }

    pub(super) fn values_files(&self) -> impl Iterator<Item = &PathBuf> {
        let values = self.release().into_iter().flat_map(|release| &release.values);
        values.filter_map(|values| if let Values::File(file) = values { Some(file) } else { None })
    }

    pub(super) fn watched(&self, disk: &Disk) -> Vec<PathBuf> {
        let mut paths = match self {
            Source::Chart(folder, _) => helm::folders(folder, disk, 0),
            Source::RemoteChart(..) => Vec::new(),
            Source::Overlay(folder, fields) => Closure::extended(folder, fields, disk).files().cloned().collect(),
            Source::Manifest(file) => vec![file.clone()],
            Source::Command { inputs, .. } => inputs.clone(),
        };
        paths.extend(self.values_files().cloned());
        paths
    }

    /// All that decides the rendering, except the contents of the watched files.
    pub(super) fn fingerprint(&self, target: &Target) -> String {
        let values = |values: &Values| match values {
            Values::File(file) => target.relative(file),
            values => values.text(&target.request.disk).unwrap_or_default(),
        };
        let release = self.release().map(|release| {
            let Release { name, namespace, options, replaces_defaults, .. } = release;
            (name, namespace, options, replaces_defaults, Vec::from_iter(release.values.iter().map(values)))
        });
        let rest = match self {
            Source::RemoteChart(chart, _) => format!("{chart:?}"),
            Source::Overlay(_, fields) => fields.iter().map(|(key, node)| key.clone() + &write::flow(node)).collect(),
            Source::Command { words, .. } => words.join(" "),
            Source::Chart(..) | Source::Manifest(_) => String::new(),
        };
        format!("{:?}", (self.path().map(|path| target.relative(path)), release, rest))
    }

    /// Adds the objects to `inputs`. Returns the name of the format, and the paths that were rendered.
    pub(super) fn render(
        &self,
        target: &Target,
        inputs: &mut Inputs,
    ) -> Result<(&'static str, Vec<String>), LoadError> {
        let request = &target.request;
        let (kind, rendered) = match self {
            Source::Chart(folder, release) => {
                (Kind::Helm, chart(folder, release, request).map_err(|error| of_helm(&shown(folder), &error))?)
            }
            Source::RemoteChart(remote, _) if !request.download => {
                let reason = format!("its chart {} is not in the repository; --download fetches it", remote.name);
                return Err(LoadError::Unavailable(reason));
            }
            Source::RemoteChart(remote, release) => {
                (Kind::Helm, downloaded(remote, release, request).map_err(|error| of_helm(&remote.name, &error))?)
            }
            Source::Overlay(folder, fields) => {
                let rendered = kustomize::render(folder, fields, request);
                (Kind::Kustomize, rendered.map_err(|error| of_kustomize(folder, &error))?)
            }
            Source::Manifest(file) => {
                let text =
                    request.disk.text(file).map_err(|error| LoadError::Unavailable(error.at(file).to_string()))?;
                inputs.rendered_from.push(file.clone());
                inputs.files.push(File { name: shown(file), text });
                return Ok((Kind::Manifests.name(), vec![shown(file)]));
            }
            Source::Command { words, inputs } => (Kind::Manifests, output_of(words, inputs, target)?),
        };
        inputs.has_chart |= kind == Kind::Helm;
        inputs.add_rendered(rendered);
        Ok((kind.name(), self.path().into_iter().chain(self.values_files()).map(|path| shown(path)).collect()))
    }
}

/// Renders a chart. If dependencies are missing, it renders the rest, provided that the chart has objects of its own.
fn chart(folder: &Path, release: &Release, request: &Request) -> Result<Rendered, HelmError> {
    let mut release = release.clone();
    release.values.extend(Release::with_files(&request.values).values);
    let mut request = Cow::Borrowed(request);
    if release.replaces_defaults {
        hide_defaults(folder, &mut release, &mut request.to_mut().disk)?;
    }

    let request = request.as_ref();
    match helm_rendering::render(folder, &release, request) {
        Err(error @ HelmError::MissingDependencies { .. }) => {
            let rest =
                helm_rendering::render(folder, &release, &Request { skip_missing_charts: true, ..request.clone() });
            match rest {
                Ok(own) if !crate::yaml_outline::outline(&own.file.text).objects.is_empty() => Ok(own),
                Err(HelmError::Failed { error: own, advice }) if is_of_own_templates(&own.to_string()) => {
                    Err(HelmError::Failed { error: own, advice })
                }
                _ => Err(error),
            }
        }
        result => result,
    }
}

/// Empties the `values.yaml` of the chart in `folder` on `disk`. If `release` lists that file, it keeps its values.
fn hide_defaults(folder: &Path, release: &mut Release, disk: &mut Disk) -> Result<(), HelmError> {
    let defaults = folder.join("values.yaml");
    for values in &mut release.values {
        if values.file().is_some_and(|file| real(file) == real(&defaults)) {
            *values = Values::Generated(values.text(disk)?);
        }
    }
    disk.edit(&defaults, "{}\n".to_owned());
    Ok(())
}

/// Whether an error of Helm would remain with the templates and values of the missing dependencies. An unset value has the type
/// `interface {}`.
fn is_of_own_templates(error: &str) -> bool {
    error.contains("parse error") || error.contains("wrong type for value") && !error.contains("interface")
}

fn downloaded(remote: &RemoteChart, release: &Release, request: &Request) -> Result<Rendered, HelmError> {
    let place = PrivateFolder::create(&request.disk)?;
    remote.download(place.path(), request)?;
    let folder = request.disk.entries(place.path())?.into_iter().find(|path| path.join(crate::format::CHART).is_file());
    let Rendered { file, mut read, unfollowed, .. } = chart(&folder.unwrap_or_default(), release, request)?;
    // Nothing may name the temporary folder, which is gone when the result is shown.
    read.retain(|file| !file.starts_with(place.path()));
    let command = format!("helm template {}{}", remote.name, release.shown());
    Ok(Rendered {
        read,
        unfollowed,
        ..Rendered::new(Path::new(&remote.name), command, file.text, SourceMap::default())
    })
}

/// A render command without its arguments, any of which can be a secret.
pub(super) fn redacted_command(words: &[String]) -> String {
    match words {
        [program] if is_program_name(program) => program.clone(),
        [program, ..] if is_program_name(program) => format!("{program} ..."),
        _ => "...".to_owned(),
    }
}

/// Whether the first word of a render command is only a name or a path, and so can be shown. By mistake, it can be a
/// whole command line, or a variable such as `TOKEN=value`.
pub fn is_program_name(word: &str) -> bool {
    word.chars().all(|letter| letter.is_alphanumeric() || r"._-/\".contains(letter))
}

fn output_of(words: &[String], inputs: &[PathBuf], target: &Target) -> Result<Rendered, LoadError> {
    let request = &target.request;
    let (program, arguments) = words.split_first().ok_or(LoadError::Empty)?;
    let arguments = Vec::from_iter(arguments.iter().map(OsString::from));
    let text = Tool::of_user(program, &target.root).run(&arguments, request.timeout, &Vocabulary::new);
    let text = text.map_err(|error| of_tool(error.to_string(), Some(&error)))?;
    let files = |path: &PathBuf| request.disk.tree(path).unwrap_or_else(|_| vec![path.clone()]);
    let rendered = Rendered::new(Path::new(&target.name), redacted_command(words), text, SourceMap::default());
    Ok(Rendered { read: inputs.iter().flat_map(files).collect(), ..rendered })
}

fn of_tool(message: String, error: Option<&ToolError>) -> LoadError {
    match error {
        Some(ToolError::Failed { .. }) => LoadError::Rejected(message),
        _ => LoadError::Unavailable(message),
    }
}

fn of_helm(chart: &str, error: &HelmError) -> LoadError {
    let cause = if let HelmError::Failed { error, .. } = error { Some(error) } else { None };
    of_tool(format!("cannot render the Helm chart in {chart}: {error}"), cause)
}

fn of_kustomize(folder: &Path, error: &KustomizeError) -> LoadError {
    let cause = if let KustomizeError::Failed { error, .. } = error { Some(error) } else { None };
    of_tool(format!("cannot render the kustomization in {}: {error}", shown(folder)), cause)
}
