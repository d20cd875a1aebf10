//! Finds the configuration files below a folder.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::disk::DiskError;
use super::paths::{Position, file_name, holds_environments, parent, real};
use super::{Disk, SkipKind, Skipped};
use crate::format::{self, CHART, Format};

/// A folder scan skips files larger than this, assuming that they are data. A file that the user names has a higher
/// limit.
const MAX_BYTES: u64 = 64 << 20;
/// The syntax of an unrecognised YAML file is checked up to this size.
const MAX_CHECKED_BYTES: usize = 1 << 20;
const VENDORED: [&str; 9] = [
    "node_modules",
    "vendor",
    "third_party",
    "third-party",
    "bower_components",
    "site-packages",
    "venv",
    "target",
    "__pycache__",
];
const TESTS: [&str; 10] = [
    "test",
    "tests",
    "testdata",
    "test-data",
    "fixtures",
    "e2e",
    "__tests__",
    "__snapshots__",
    "integration-test",
    "integration-tests",
];
/// The hidden folders that are searched for deployments. Most others hold caches and credentials.
const HIDDEN: &str = ".chart .charts .deploy .deployment .helm .infra .k8s .kubernetes .kustomize .openshift";
/// The folders of CI pipelines. Only their Helm values are searched for, because their manifests are for tests.
pub(super) const PIPELINES: [&str; 3] = [".circleci", ".github", ".gitlab"];

/// A configuration file found by the folder search.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) path: PathBuf,
    pub(super) format: Format,
    pub(super) position: Position,
    /// The file's content, if its format can be read without running a tool such as Helm or Kustomize.
    pub(super) text: String,
}

struct Walk<'a> {
    disk: &'a Disk,
    root: &'a Path,
    real_root: PathBuf,
    /// The canonical paths of the targets of the links that were followed.
    followed: BTreeSet<PathBuf>,
    found: Vec<Found>,
    skipped: &'a mut Vec<Skipped>,
}

/// Lists the configuration files below `root`, sorted by path. Files and folders that the search skips are added to
/// `skipped`.
pub(super) fn walk(root: &Path, disk: &Disk, skipped: &mut Vec<Skipped>) -> Result<Vec<Found>, DiskError> {
    let entries = disk.entries(root)?;
    let mut walk = Walk { disk, root, real_root: real(root), followed: BTreeSet::new(), found: Vec::new(), skipped };
    walk.folder(root, entries);
    Ok(walk.found)
}

impl Walk<'_> {
    fn folder(&mut self, folder: &Path, entries: Vec<PathBuf>) {
        let is_chart = entries.iter().any(|path| file_name(path) == CHART);
        let position = Position::for_folder(folder, self.root);
        let mut names = folder.strip_prefix(self.root).unwrap_or(folder).iter();
        let is_in_pipeline = names.any(|name| PIPELINES.iter().any(|own| name == *own));
        for path in entries {
            let name = file_name(&path);
            let is_folder = path.is_dir();
            let is_hidden = name.starts_with('.') && !HIDDEN.split(' ').chain(PIPELINES).any(|own| own == name);
            let is_wanted = || format::is_candidate(&path) && (!is_in_pipeline || is_named_as_values(&path));
            if is_hidden || !is_folder && !is_wanted() {
                tracing::debug!(?path, rule = "hidden, or not named like configuration", "path skipped");
                continue;
            }
            if is_folder && is_chart && ["templates", "charts", "crds"].contains(&name) {
                tracing::debug!(?path, rule = "Helm reads this folder", "path skipped");
                continue;
            }
            if let Some(reason) = self.reason_to_skip(&path, is_folder) {
                tracing::debug!(?path, rule = reason, "path skipped");
                self.skip(&path, SkipKind::Ignored, reason);
            } else if !is_folder {
                self.file(path, &position);
            } else {
                match self.disk.entries(&path) {
                    Ok(entries) => self.folder(&path, entries),
                    // Build tools create such links, such as `bazel-out`. If Git ignores one, no commit deploys it.
                    Err(reason @ DiskError::LeavesRepository) if is_ignored_by_git(&path) => {
                        self.skip(&path, SkipKind::Ignored, &reason.to_string())
                    }
                    Err(reason) => self.skip(&path, SkipKind::Unreadable, &reason.to_string()),
                }
            }
        }
    }

    fn reason_to_skip(&mut self, path: &Path, is_folder: bool) -> Option<&'static str> {
        let name = file_name(path).to_lowercase();
        if is_folder && VENDORED.contains(&name.as_str()) {
            return Some("third-party or generated files");
        }
        if is_folder && is_auxiliary(path) {
            return Some("test data");
        }
        if path.is_symlink() && path.exists() {
            let target = real(path);
            let is_loop = self.real_root.starts_with(&target);
            // Environments often share a manifest through symbolic links. So treat a link to a file as a duplicate only
            // if its target is in the same folder.
            let is_duplicate = match is_folder {
                true => target.starts_with(&self.real_root) || !self.followed.insert(target),
                false => parent(&target) == real(parent(path)) && format::is_candidate(&target),
            };
            return (is_loop || is_duplicate).then_some("a symbolic link to files that are searched anyway");
        }
        None
    }

    fn file(&mut self, path: PathBuf, position: &Position) {
        let name = file_name(&path);
        let is_yaml = name.ends_with(".yaml") || name.ends_with(".yml");
        let text = match path.metadata() {
            Ok(metadata) if metadata.len() > MAX_BYTES => Err(DiskError::TooLarge { max_mib: MAX_BYTES >> 20 }),
            _ => self.disk.text(&path),
        };
        // Do not count an unreadable example file as an error, because the deployment does not need it.
        let problem = if position.is_example { SkipKind::Ignored } else { SkipKind::Unreadable };
        let text = match text {
            Ok(text) => text,
            Err(reason @ DiskError::LeavesRepository) if name.ends_with(".json") => {
                return self.skip(&path, problem, &reason.to_string());
            }
            Err(reason) if is_yaml || name.ends_with(".conf") => return self.skip(&path, problem, &reason.to_string()),
            Err(reason) => return self.skip(&path, SkipKind::Ignored, &reason.to_string()),
        };
        let format = format::detect(&path, &text);
        tracing::debug!(?path, format = format.name(), "format detected");
        let is_template = || ["{{", "{%", "%{"].iter().any(|action| text.contains(action));
        let is_manifest =
            is_yaml || name.ends_with(".json") && text.contains("\"apiVersion\"") && text.contains("\"kind\"");
        match &format {
            _ if format::is_bare_template(&path) && !matches!(format, Format::Manifests(_)) => return,
            Format::Unsupported { reason, .. } => self.skip(&path, SkipKind::Unsupported, reason),
            Format::Template => return self.skip(&path, problem, super::IS_TEMPLATE),
            Format::Manifests(objects) if objects.iter().all(|object| object.kind == "CustomResourceDefinition") => {
                return self.skip(&path, SkipKind::Ignored, "custom resource definitions");
            }
            Format::Other(_) if !is_manifest => return,
            // Check the syntax of unrecognised files, except values files and templates, which need not be valid YAML
            // for this parser.
            Format::Other(_) if !name.contains("values") && !is_template() && text.len() < MAX_CHECKED_BYTES => {
                if let Err(error) = crate::yaml::documents("", &text) {
                    let mut skipped = Skipped::new(&path, problem, &error.message);
                    skipped.line = Some(error.line).filter(|line| *line > 0);
                    return self.skipped.push(skipped);
                }
            }
            _ => {}
        }
        let text = if matches!(format, Format::Other(_) | Format::Unsupported { .. }) { String::new() } else { text };
        self.found.push(Found { path, format, position: position.clone(), text });
    }

    fn skip(&mut self, path: &Path, kind: SkipKind, reason: &str) {
        self.skipped.push(Skipped::new(path, kind, reason));
    }
}

/// Whether the name of `file`, or of its folder, says that it has Helm values. A workflow can have such a name too.
pub(super) fn is_named_as_values(file: &Path) -> bool {
    let folder = file_name(parent(file));
    folder != "workflows" && [file_name(file), folder].iter().any(|name| name.contains("values"))
}

/// Whether `folder` holds test data or third-party files.
pub(super) fn is_auxiliary(folder: &Path) -> bool {
    let name = file_name(folder).to_lowercase();
    let is_test = TESTS.contains(&name.as_str()) || TESTS.contains(&name.trim_start_matches('_'));
    VENDORED.contains(&name.as_str())
        || is_test
            && !holds_environments(file_name(&real(parent(folder))))
            && !super::paths::is_test_environment(folder)
}

fn is_ignored_by_git(path: &Path) -> bool {
    let mut git = std::process::Command::new("git");
    git.arg("-C").arg(real(parent(path))).args(["check-ignore", "-q", "--", file_name(path)]);
    git.output().is_ok_and(|output| output.status.success())
}
