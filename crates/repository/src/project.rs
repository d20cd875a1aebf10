//! `gameday.ron`: the targets of a repository, their assumptions, and the accepted findings. See docs/guides/targets.md.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, bail, ensure};
use gameday_files::paths::stays_inside;
use gameday_loader::text::{self, Code, Diagnostic, Source};
use gameday_syntax::composition::is_scenario;
use gameday_syntax::scan::root_name;
use import::layout::targets::Target;
use serde::Deserialize;

use crate::boundary::check_links;

pub const FILE: &str = "gameday.ron";
/// The folder, at the root of a repository, with the copy of gameday that its CI builds.
pub const SOURCE_FOLDER: &str = ".gameday";

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Project {
    /// The targets by name. Without any, those that are discovered apply.
    pub(crate) targets: BTreeMap<String, Entry>,
    /// The assumptions of the targets that have none of their own.
    pub assume: Option<String>,
    /// The files and folders that are not deployed, although they look as if they were.
    pub ignore: Vec<String>,
    /// Patterns such as `DB_*`. A review is inconclusive if a change touches a setting whose name matches one.
    pub watch: Vec<String>,
    /// The reason for each accepted finding, by its id.
    pub(crate) accepted: BTreeMap<String, String>,
}

/// The settings of one target. Without `paths` and `render`, they add to the discovered target of that name.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Entry {
    pub paths: Vec<String>,
    pub values: Vec<String>,
    pub set: Vec<String>,
    pub api_versions: Vec<String>,
    pub release: Option<String>,
    pub namespace: Option<String>,
    pub profiles: Vec<String>,
    pub env_files: Vec<String>,
    pub render: Vec<String>,
    pub assume: Option<String>,
}

impl Project {
    /// Reads the project file in `folder`. `None` if there is none; a scenario may have that name too.
    pub fn read(folder: &Path) -> anyhow::Result<Option<Project>> {
        let path = joined(folder, FILE);
        if !path.is_file() {
            return Ok(None);
        }
        check_links([&path])?;
        let text = std::fs::read(&path).and_then(gameday_files::text::decode);
        let text = text.with_context(|| format!("cannot read {}", path.display()))?;
        ensure!(!text.trim().is_empty(), "{} is empty; delete it, or write `Project()` in it", path.display());
        if root_name(&text) != "Project" && (is_scenario(&text) || ["Study", "Assumptions"].contains(&root_name(&text)))
        {
            return Ok(None);
        }
        let project: Project = match text::deserialize(&Source::new(path.to_string_lossy(), text)) {
            Ok(project) => project,
            Err(error) => bail!("{}", without_values(&error)),
        };
        project.check().with_context(|| path.display().to_string())?;
        Ok(Some(project))
    }

    fn check(&self) -> anyhow::Result<()> {
        let entries = self.targets.values();
        let paths =
            entries.flat_map(|own| [&own.paths, &own.values, &own.env_files].into_iter().flatten().chain(&own.assume));
        for path in paths.chain(&self.assume) {
            // The file can come from a pull request. On macOS and Windows, `.GIT` is the folder `.git`.
            let is_in_git = Path::new(path).iter().any(|name| name.eq_ignore_ascii_case(".git"));
            let is_inside = stays_inside(Path::new(path)) && !is_in_git;
            ensure!(is_inside, "{path} must be a path inside the folder of this file");
        }
        ensure!(self.watch.iter().all(|pattern| !pattern.trim().is_empty()), "a pattern under `watch` is empty");
        for (id, reason) in &self.accepted {
            ensure!(!reason.trim().is_empty(), "the accepted finding {id} needs a reason");
        }
        Ok(())
    }

    /// The assumptions file of the target `name`, relative to the project's folder.
    pub fn assumptions(&self, name: &str) -> Option<&String> {
        self.targets.get(name).and_then(|entry| entry.assume.as_ref()).or(self.assume.as_ref())
    }

    /// Whether `file`, relative to the project's folder, is ignored.
    pub(crate) fn ignores(&self, file: &Path) -> bool {
        self.ignore.iter().any(|own| file.starts_with(own.trim_start_matches("./")))
    }

    /// The text of a project file that lists `targets`.
    pub fn text(targets: &[Target]) -> String {
        let line = |target: &Target| format!("        {:?}: (), // {}\n", target.name, target.description);
        format!(
            "// The deployments that `gameday audit` and `gameday review` test.\nProject(\n    targets: {{\n{}    }},\n    \
             // Files and folders that are not deployed.\n    ignore: [],\n    \
             // The settings whose changes make a review inconclusive, such as \"DB_*\".\n    watch: [],\n    \
             // The id of each accepted finding, and the reason.\n    accepted: {{}},\n)\n",
            String::from_iter(targets.iter().map(line))
        )
    }
}

/// Describes an error in the project file without quoting its line or a value, because `set` can hold secrets.
fn without_values(error: &Diagnostic) -> String {
    let Diagnostic { code, message, file, line, column, help, .. } = error;
    let place = format!("{file}:{}:{}", line.unwrap_or(1), column.unwrap_or(1));

    match (code, help) {
        (Code::UnknownField, Some(help)) => format!("{place}: {message}; {help}"),
        (Code::Duplicate | Code::Empty, _) => format!("{place}: {message}"),
        (Code::Syntax, _) => format!("{place}: invalid RON; check the commas, quotes and brackets"),
        _ => format!("{place}: the value has the wrong type; a list needs brackets, and a string needs quotes"),
    }
}

/// `name` in `folder`, without a leading `./`.
pub fn joined(folder: &Path, name: impl AsRef<Path>) -> PathBuf {
    let path = PathBuf::from_iter(folder.join(name).components().filter(|part| *part != Component::CurDir));
    if path.as_os_str().is_empty() { PathBuf::from(".") } else { path }
}
