//! The files of a run that CI systems read: the checks as JUnit XML, and a summary in Markdown.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::Path;

use anyhow::Context;
use gameday_analysis::run::Run;
use sim_core::condition::is_judged;
use sim_core::results::{Results, Verdict};

use super::command;
use crate::args::RunArgs;
use crate::exit::Judgement;

/// The root element of a JUnit report begins within this many bytes.
const HEAD_BYTES: u64 = 1_024;
/// The JUnit report of a command that has not finished.
const UNFINISHED: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="gameday" tests="1" failures="0" errors="1" skipped="0">
  <testsuite name="gameday" tests="1" failures="0" errors="1" skipped="0">
    <testcase classname="gameday" name="the run comes to its end">
      <error type="unfinished" message="the command ended without a result; see its output"/>
    </testcase>
  </testsuite>
</testsuites>
"#;

/// Replaces an earlier JUnit report with one that reports an error. If this command then fails or is killed, CI does not
/// show the earlier results as current.
pub(crate) fn invalidate_junit(junit: Option<&Path>) -> anyhow::Result<()> {
    let Some(path) = junit.filter(|path| path.is_file()) else { return Ok(()) };
    check_replaceable(path)?;
    write_files(Some((path, UNFINISHED.to_owned())), None)
}

/// Checks before the run that the JUnit and Markdown files will be writable. `place` is the path of the results folder.
pub(super) fn check(args: &RunArgs, place: &Path) -> anyhow::Result<()> {
    check_files(args.junit.as_deref(), args.github_summary.as_deref(), place)
}

pub(crate) fn check_files(junit: Option<&Path>, summary: Option<&Path>, place: &Path) -> anyhow::Result<()> {
    let whole = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    // Skip files inside the results folder, which does not exist yet.
    junit
        .into_iter()
        .chain(summary)
        .filter(|path| !whole(path).starts_with(whole(place)))
        .try_for_each(check_writable)?;
    junit.map_or(Ok(()), check_replaceable)
}

/// Writes the files that `--junit` and `--github-summary` request.
pub(super) fn write(args: &RunArgs, run: &Run, explanation: &Results) -> anyhow::Result<()> {
    let undecided = Judgement::new(Verdict::Inconclusive, is_judged(&run.results.checks, &run.results.conditions()));
    let is_strict = !args.no_fail && args.gate.fail_on().rejects(undecided);
    let xml = if is_strict { reports::junit::strict_text } else { reports::junit::text };
    let junit = args.junit.as_deref().map(|path| (path, xml(&run.results, !run.interrupted)));
    let summary = |path| (path, reports::markdown::summary(explanation, &command(args)));
    write_files(junit, args.github_summary.as_deref().map(summary))
}

/// Overwrites the JUnit report, and appends to the Markdown summary. Each argument is a file's path and its text.
pub(crate) fn write_files(junit: Option<(&Path, String)>, summary: Option<(&Path, String)>) -> anyhow::Result<()> {
    if let Some((path, xml)) = junit {
        gameday_store::whole_file::replace(path, &xml).with_context(|| format!("cannot write {}", path.display()))?;
    }
    if let Some((path, text)) = summary {
        let file = File::options().create(true).append(true).open(path);
        let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// Fails if `path` is an existing file other than a JUnit report, because it would be overwritten.
fn check_replaceable(path: &Path) -> anyhow::Result<()> {
    let mut begins = Vec::new();
    if path.is_file() {
        File::open(path)?.take(HEAD_BYTES).read_to_end(&mut begins)?;
    }
    let head = String::from_utf8_lossy(&begins);
    let root = head.strip_prefix("<?xml").and_then(|rest| rest.split_once("?>")).map(|(_, root)| root.trim_start());
    let is_ours = head.is_empty() || root.is_some_and(|root| root.starts_with("<testsuite"));
    anyhow::ensure!(is_ours, "{} exists and is not a JUnit report; choose another file", path.display());
    Ok(())
}

/// Checks that the file at `path` is writable, without changing it or leaving a new file behind.
fn check_writable(path: &Path) -> anyhow::Result<()> {
    let is_new = !path.exists();
    // Do not open a pipe, because closing it again would signal the end of the input to its reader.
    if !is_new && !path.is_file() {
        return Ok(());
    }
    let opened = File::options().create(true).append(true).open(path);
    opened
        .and_then(|_| if is_new { fs::remove_file(path) } else { Ok(()) })
        .with_context(|| format!("cannot write {}", path.display()))
}
