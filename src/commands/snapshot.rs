//! `gameday snapshot`: compares the metrics of scenarios with stored snapshots (golden files). See docs/reference/ci.md.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use anyhow::Context;
use gameday_analysis::report::Report;
use gameday_suite::snapshot_file::{snapshot_path, write};
use reports::snapshot;
use serde::Serialize;
use serde_json::json;
use sim_core::format::FormatError;
use sim_core::metric_value::Metric;
use sim_core::results::Verdict;

use super::run::simulate;
use crate::args::{Format, ProgressStyle, SnapshotArgs};
use crate::console::Console;
use crate::exit::{Exit, FailOn};
use crate::interrupt;
use gameday_store::format::marked;

/// The result of comparing one scenario with its snapshot.
#[derive(Serialize)]
struct Compared<'a> {
    file: &'a str,
    /// A mismatch fails. A match passes only if the run does, because a snapshot can record an outage too.
    verdict: Verdict,
    /// The verdict of the run itself.
    run_verdict: Verdict,
    message: String,
}

pub(crate) fn snapshot(args: &SnapshotArgs, console: &Console) -> anyhow::Result<Exit> {
    let stop = interrupt::listen()?;
    let mut all = Vec::new();
    let mut is_invalid = false;
    for file in &args.files {
        match check_file(file, args, console, stop)? {
            Ok(compared) if args.format == Format::Json => all.push(compared),
            Ok(compared) => {
                console.result(&format!("{}\n", compared.message))?;
                all.push(compared);
            }
            Err(Exit::Invalid) => is_invalid = true,
            Err(exit) => return Ok(exit),
        }
    }
    let verdicts = all.iter().map(|compared| compared.verdict).chain(is_invalid.then_some(Verdict::Inconclusive));
    let verdict = verdicts.fold(Verdict::Pass, Verdict::worse);
    if args.format == Format::Json {
        console.result(&format!("{:#}\n", marked(json!({ "verdict": verdict, "files": all }))))?;
    }
    let exit = FailOn::Failure.or_strict(args.fail_on_inconclusive).exit(verdict, Exit::Regression);
    Ok(if is_invalid { Exit::Invalid } else { exit })
}

/// Compares a scenario with its snapshot, or updates it. Returns the exit code if the scenario could not be run.
fn check_file<'a>(
    file: &'a str,
    args: &SnapshotArgs,
    console: &Console,
    stop: &AtomicBool,
) -> anyhow::Result<Result<Compared<'a>, Exit>> {
    let loaded = match gameday_analysis::load(file, &args.selection.overrides()) {
        Ok(loaded) => loaded,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Err(Exit::Invalid));
        }
    };
    let place = snapshot_path(Path::new(file), &args.selection.combination(), "snap");
    let golden = match gameday_files::text::read(&place) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        read => Some(read.with_context(|| format!("cannot read {}", place.display()))?),
    };
    // Reject a snapshot written in a newer format, even with `--update`, so that it is not overwritten.
    if let Some(Err(newer @ FormatError::Newer(_))) = golden.as_deref().map(snapshot::check_format) {
        return Err(newer).context(place.display().to_string());
    }
    let Report { run, assessment, .. } = simulate(&loaded, &args.threads, ProgressStyle::Auto, console, stop)?;
    if let Some(overload) = &run.overload {
        anyhow::bail!("{file}: {overload}");
    }
    if run.interrupted {
        console.note(&format!("{file}: interrupted; the snapshot was not compared or updated"));
        return Ok(Err(Exit::Interrupted));
    }
    let possible = gameday_analysis::known_metrics(&loaded.scenario);
    let now = snapshot::file_text(&run.results, &possible);
    let (mut holds, mut message) = match &golden {
        None => (false, format!("{file}: no snapshot at {}", place.display())),
        Some(golden) => match compare(file, golden, &now, &possible, args) {
            Err(_) if args.update => (false, format!("{file}: the snapshot could not be read")),
            message => message.with_context(|| format!("{} is damaged", place.display()))?,
        },
    };
    if args.update {
        gameday_store::whole_file::remove_abandoned(&place)
            .with_context(|| format!("cannot update {}", place.display()))?;
    }
    if args.update && golden.as_deref() != Some(&now) {
        write(&place, &now).with_context(|| format!("cannot write {}", place.display()))?;
        (holds, message) = (true, format!("{message}\nwrote {}", place.display()));
    } else if golden.is_none() {
        message += "; create it with --update";
    }
    let run_verdict = assessment.verdict();
    if let Some(reason) = reports::verdict::reasons(&assessment.check_results(), assessment.conditions()).first() {
        console.note(&format!("{file}: the run does not pass: {reason}"));
    }
    let verdict = match (holds, run_verdict) {
        (false, _) => Verdict::Fail,
        (true, Verdict::Fail) => Verdict::Inconclusive,
        (true, verdict) => verdict,
    };
    Ok(Ok(Compared { file, verdict, run_verdict, message }))
}

/// Whether the metrics match the snapshot, and the text to print.
fn compare(
    file: &str,
    golden: &str,
    now: &str,
    possible: &[Metric],
    args: &SnapshotArgs,
) -> anyhow::Result<(bool, String)> {
    let (comparison, added) = snapshot::compare_across_releases(golden, now, args.tolerance.fraction(), possible)
        .map_err(anyhow::Error::msg)?;
    let beyond = comparison.differences.iter().filter(|difference| !difference.tolerated).count();
    let metrics = comparison.figures;
    let verdict = match (comparison.holds(), comparison.differences.len()) {
        (true, 0) => format!("{file}: all {metrics} metrics match the snapshot"),
        (true, changed) => {
            format!("{file}: {changed} of {metrics} metrics changed, none by more than {}", args.tolerance)
        }
        (false, _) if !comparison.settings.is_empty() => format!("{file}: the run settings differ from the snapshot"),
        (false, _) => format!("{file}: {beyond} metrics differ from the snapshot, which has {metrics}"),
    };
    let mut text = format!("{verdict}\n{}", comparison.text());
    if !added.is_empty() {
        text += &format!(
            "note: new metrics that the snapshot does not have yet (--update adds them):\n  {}",
            added.join("\n  ")
        );
    }
    Ok((comparison.holds(), text.trim_end().to_owned()))
}
