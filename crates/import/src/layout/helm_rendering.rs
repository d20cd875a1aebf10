//! Renders a chart with `helm template` (Helm 3 or 4).
//!
//! Helm needs every dependency in the chart's `charts` folder. If one is elsewhere in the repository, or has to be
//! downloaded, the chart is assembled in a temporary folder, so that the repository is never modified.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::disk::DiskError;
use super::error_redaction::Vocabulary;
use super::external_tools::{Tool, ToolError};
use super::helm::{self, Chart, MAX_DEPTH, missing};
use super::helm_dependencies::{left_out, other_versions};
use super::helm_release::{Release, RemoteChart, Values};
use super::paths::{environment_of_file, file_name, join, quoted, shown};
use super::source_map::{Rendered, SourceMap};
use super::temporary_folder::{CopyError, PrivateFolder};
use super::{Disk, Request, helm_placeholders, helm_values_schema};
use crate::format::CHART;

/// Kinds of Kubernetes 1.34 that charts ask `.Capabilities.APIVersions` for. Without a cluster, Helm lists only the
/// groups and versions.
const API_VERSIONS: &str = "apps/v1/Deployment,apps/v1/StatefulSet,apps/v1/DaemonSet,batch/v1/CronJob,\
    autoscaling/v2/HorizontalPodAutoscaler,policy/v1/PodDisruptionBudget,networking.k8s.io/v1/Ingress,\
    networking.k8s.io/v1/IngressClass,networking.k8s.io/v1/NetworkPolicy,scheduling.k8s.io/v1/PriorityClass";

/// Why a chart cannot be rendered.
#[derive(Debug, thiserror::Error)]
pub(super) enum HelmError {
    #[error("helm is not on PATH. Install it, or run:\n  {commands}")]
    NotInstalled { commands: String },
    #[error("its dependencies are not downloaded: {}. Add --download, or run:\n  {command}", .names.join(", "))]
    MissingDependencies { names: Vec<String>, command: String },
    #[error("cannot download the chart {name}: {reason}")]
    Download { name: String, reason: String },
    #[error("{file} may refer to a schema that Helm before 3.16 would download. Upgrade Helm, or run:\n  {command}")]
    RemoteSchema { file: String, command: String },
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error(transparent)]
    Read(#[from] DiskError),
    #[error("{error}\n{advice}")]
    Failed { error: ToolError, advice: String },
}

/// Writes a self-contained copy of `chart` to the path `to` in `copy`. Local dependencies go into `charts/`. A remote
/// one is downloaded if `request` allows that, and otherwise replaced by an empty chart.
fn assemble(chart: &Chart, copy: &PrivateFolder, to: &Path, request: &Request, depth: usize) -> Result<(), HelmError> {
    let disk = &request.disk;
    let is_replaced = |path: &PathBuf| chart.dependencies.iter().any(|own| own.other_versions.contains(path));
    for path in disk.tree(&chart.folder)?.iter().filter(|path| !request.download || !is_replaced(path)) {
        let bytes = disk.bytes(path).map_err(|error| error.at(path))?;
        copy.write(to.join(path.strip_prefix(&chart.folder).unwrap_or(path)), bytes)?;
    }
    for own in
        chart.dependencies.iter().filter(|own| !own.is_present || request.download && !own.other_versions.is_empty())
    {
        let charts = to.join("charts");
        let to = charts.join(file_name(Path::new(&own.name)));
        match own.folder.as_deref().filter(|_| depth < MAX_DEPTH) {
            Some(folder) => assemble(&Chart::read(folder, disk), copy, &to, request, depth + 1)?,
            // Several aliases can name one chart.
            None if copy.join(&to)?.exists() => {}
            None if request.download => {
                let (name, repository, version) = (own.name.clone(), own.repository.clone(), own.version.clone());
                RemoteChart { name, repository, version }.download(&copy.join(charts)?, request)?;
            }
            None => {
                _ = copy.write(to.join(CHART), format!("apiVersion: v2\nname: {:?}\nversion: 0.0.0\n", own.name))?
            }
        }
    }
    Ok(())
}

/// Whether `file`, in the chart `folder`, is a values file that Helm reads only if it is named.
fn is_optional_values(file: &Path, folder: &Path) -> bool {
    let inner = file.strip_prefix(folder).unwrap_or(file);
    let is_fixed = ["values.yaml", "templates", "charts", "crds"].iter().any(|own| inner.starts_with(own));
    let is_yaml = file.extension().is_some_and(|own| own == "yaml" || own == "yml" || own == "gotmpl");
    !is_fixed && is_yaml && (shown(inner).contains("values") || environment_of_file(file).0.is_some())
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
    let values = format!(
        "Pass the values that it needs with `--values FILE` or `--helm-set`. For the full message, run:\n  {command}"
    );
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

/// Renders the chart in `folder`, with placeholders for any secrets that it lacks.
///
/// # Errors
///
/// If the chart cannot be rendered. The error includes a command to run instead.
pub(super) fn render(folder: &Path, release: &Release, request: &Request) -> Result<Rendered, HelmError> {
    let error = match render_as_given(folder, release, request) {
        Err(error @ HelmError::Failed { .. }) => error,
        result => return result,
    };
    let given = release.clone().with_options(request);
    let (stand_ins, unfollowed) = helm_placeholders::options(folder, &given, &request.disk).ok_or(error)?;
    let mut release = release.clone();
    release.options.extend(stand_ins.into_iter().map(|own| ("--set", own)));
    let mut rendered = render_as_given(folder, &release, request)?;
    rendered.unfollowed.push(unfollowed);
    Ok(rendered)
}

fn render_as_given(folder: &Path, release: &Release, request: &Request) -> Result<Rendered, HelmError> {
    let disk = &request.disk;
    let chart = Chart::read(folder, disk);
    let charts = helm::folders(folder, disk, 0);
    // Listing the files also rejects symbolic links that form a loop or lead outside the allowed folder. Helm would
    // follow such links.
    let mut files = Vec::new();
    for folder in &charts {
        files.extend(disk.tree(folder)?.into_iter().filter(|file| !is_optional_values(file, folder)));
    }
    let read = Vec::from_iter(files.iter().chain(release.values.iter().filter_map(Values::file)).cloned());
    let mut release = release.clone().with_options(request);
    let (remote, has_local) = missing(&chart, disk, 0);
    let may_ask = |file: &PathBuf| {
        file_name(file).ends_with(".tgz") || disk.text(file).is_ok_and(|text| text.contains(".APIVersions"))
    };
    if request.download || files.iter().any(may_ask) {
        release.options.push(("--api-versions", API_VERSIONS.to_owned()));
    }
    let name = release.name.clone().unwrap_or_else(|| chart.release());
    let command =
        format!("helm template {} {} --skip-tests{}", quoted(Path::new(&name)), quoted(folder), release.shown());
    let build = format!("helm dependency build {}", quoted(folder));
    let import_command = format!("{command} | gameday import -{}", request.command_suffix);
    let Some(helm) = Tool::find("helm") else {
        let first = if remote.is_empty() && !has_local { String::new() } else { format!("{build}\n  ") };
        return Err(HelmError::NotInstalled { commands: first + &import_command });
    };
    if !remote.is_empty() && !request.skip_missing_charts && !request.download {
        return Err(HelmError::MissingDependencies { names: remote, command: build });
    }
    let is_edited = files.iter().any(|file| disk.edited(file).is_some());
    let mut copy = None;
    let mut path = Path::new(".").join(folder);
    if has_local || !remote.is_empty() || is_edited || request.download {
        let copy = copy.insert(PrivateFolder::create(disk)?);
        assemble(&chart, copy, Path::new("chart"), request, 0)?;
        path = copy.join("chart")?;
        files.extend(disk.tree(&path)?);
    }
    let option = schema_option(&helm, &files, &import_command, request)?;
    let command = option.map_or(command.clone(), |option| format!("{command} {option}"));
    let mut arguments: Vec<OsString> = vec!["template".into(), "--skip-tests".into()];
    arguments.extend(option.map(OsString::from));
    arguments.extend(release.arguments(disk, &mut copy)?);
    // The name can come from a pull request, and must not be taken for an option.
    arguments.extend(["--".into(), name.into(), path.into()]);
    let vocabulary = || {
        let mut vocabulary = Vocabulary::new();
        vocabulary.add(&chart.name);
        files.iter().chain(&read).for_each(|file| vocabulary.add_file(file, &disk.text(file).unwrap_or_default()));
        vocabulary
    };
    let skipped = if request.download { &[][..] } else { &remote };
    let text = helm.run(&arguments, request.timeout, &vocabulary);
    let text = text
        .map_err(|error| HelmError::Failed { advice: advice(&error.to_string(), skipped, &build, &command), error })?;
    let mut folders = BTreeMap::new();
    source_folders(&chart, format!("{}/", chart.name), disk, 0, &mut folders);
    let template = |source: &str| {
        let (prefix, folder) = folders.iter().rev().find(|(prefix, _)| source.starts_with(*prefix))?;
        let path = join(folder, &source[prefix.len()..]);
        Some((shown(&path), disk.text(&path).unwrap_or_default()))
    };
    let unfollowed = match request.download {
        true => Vec::new(),
        false => [other_versions(&charts, disk), left_out(&chart, &release, disk)].concat(),
    };
    let rendered = match request.maps_lines {
        true => Rendered::from_chart(folder, command, text, &template),
        false => Rendered::new(folder, command, text, SourceMap::default()),
    };
    Ok(Rendered { read, unfollowed, ..rendered })
}
