//! Reads the entries of `monitoring.rules`, and finds the rule files in a folder.

use std::path::{Path, PathBuf};

use monitoring::promql::Settings;
use monitoring::rules::{self, Problem, Rules};
use walkdir::WalkDir;

use crate::csv_recordings;
use crate::data_files::DataFiles;

/// The maximum number of problems listed per file.
const PROBLEMS_MAX: usize = 20;

/// Whether an entry of `monitoring.rules` is inline rule text rather than a file path.
pub(super) fn is_inline(entry: &str) -> bool {
    entry.contains('\n')
}

/// Reads and parses one entry of `monitoring.rules`.
pub(super) fn read(entry: &str, folder: DataFiles<'_>, settings: Settings) -> Result<Rules, String> {
    folder.cached(format_args!("rules {settings:?} {entry}"), || parse(entry, folder, settings))
}

fn parse(entry: &str, folder: DataFiles<'_>, settings: Settings) -> Result<Rules, String> {
    let (name, (text, may_quote)) = match entry {
        text if is_inline(text) => ("inline rules", (text.to_owned(), true)),
        path if folder.path(path).is_dir() && rule_files(&folder.path(path)).is_empty() => {
            return Err(format!("{path}: the folder contains no rule files"));
        }
        path if folder.path(path).is_dir() => {
            return Err(format!("{path}: this is a folder; list its files here, or pass it to --rules"));
        }
        path => (path, csv_recordings::read_text(folder, path)?),
    };
    Rules::parse(&text, settings).map_err(|problems| {
        // Hide the details if the file is outside the scenario's folder and contains no rules. Otherwise an untrusted
        // scenario could read arbitrary files through error messages.
        if !may_quote && !rules::are_in(&text) {
            return super::hidden(name);
        }
        describe(entry, &problems)
    })
}

/// Formats the `problems` of a `monitoring.rules` entry, one per line.
pub(super) fn describe(entry: &str, problems: &[Problem]) -> String {
    let name = if is_inline(entry) { "inline rules" } else { entry };
    let lines =
        problems.iter().take(PROBLEMS_MAX).map(|problem| format!("{name}:{}: {}", problem.line, problem.message));
    let more = problems.len().checked_sub(PROBLEMS_MAX).filter(|more| *more > 0);
    lines.chain(more.map(|more| format!("{name}: {more} more problems"))).collect::<Vec<_>>().join("\n")
}

/// The files in `folder` and below it that contain Prometheus rules, in order of their paths.
///
/// Hidden entries and links to folders are skipped. A file that cannot be read is included, so that it is reported.
pub fn rule_files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let entries = WalkDir::new(folder).min_depth(1).sort_by_file_name().into_iter();
    for entry in entries.filter_entry(|entry| !entry.file_name().to_string_lossy().starts_with('.')).flatten() {
        let path = entry.into_path();
        let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        let may_have_rules = ["yaml", "yml", "json", "rules", "rule"].contains(&&*extension) && path.is_file();
        if may_have_rules && gameday_files::text::read(&path).map_or(true, |text| rules::are_in(&text)) {
            found.push(path);
        }
    }
    found
}
