//! `gameday compare`: compares scenarios, variants or recorded results with a baseline, in paired runs.
//!
//! With `--fail-on-regression` it is a CI gate. See docs/guides/ci.md.

mod recorded;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::bail;
use scenarios::study::{MARGIN, Replications, Request, Variant, across_metrics, split_outside};
use scenarios::text::Diagnostics;
use sim_core::figure::Metric;
use sim_core::study::{StudyResults, Verdict};

use crate::args::{CompareArgs, StudyArgs};
use crate::command;
use crate::console::Console;
use crate::exit::Exit;
use crate::folder::{self, Kind};
use crate::importable;
use crate::stored::sweep;
use crate::study::{Ended, Place, Session, hand_over, show};
use recorded::Recordings;

pub(crate) fn compare(args: &CompareArgs, console: &Console) -> anyhow::Result<Exit> {
    let places: Vec<PathBuf> = args.files.iter().map(PathBuf::from).collect();
    places.iter().try_for_each(|path| folder::check_format(path))?;
    if let Some(search) = places.iter().find(|path| folder::kind(path) == Some(Kind::Search)) {
        bail!("{} contains a search; compare its finding-N.ron files instead", search.display());
    }
    let folders = args.files.iter().filter(|file| is_folder(file) && folder::kind(Path::new(file)).is_none());
    let manifests = Diagnostics(folders.filter_map(|folder| importable::hint(folder)).collect());
    if !manifests.0.is_empty() {
        console.diagnostics(&manifests);
        return Ok(Exit::Invalid);
    }
    let kept = places.iter().filter(|path| folder::kind(path) == Some(Kind::Study)).count();
    if kept == 0 {
        return compare_runs(args, console);
    }
    if kept < places.len() || !args.set.is_empty() || !args.common.is_empty() {
        bail!("a study's results can be compared only with another study's, without --set or --common");
    }
    let studies = places.iter().map(|path| Ok((path.display().to_string(), sweep::results(path)?)));
    let studies: Vec<(String, StudyResults)> = studies.collect::<anyhow::Result<_>>()?;
    let margin = args.fail_on_regression.map_or(MARGIN, |threshold| threshold.fraction());
    let results = across_metrics(&studies, &args.study.metric, margin).map_err(anyhow::Error::msg)?;
    warn_unused_options(&args.study, console);
    let is_dropped = |metric: &&Metric| {
        args.study.metric.is_empty() && !results.metrics.iter().any(|compared| compared.measures_same(metric))
    };
    warn_not_compared(studies.iter().flat_map(|(_, study)| &study.metrics).filter(is_dropped), console);
    show(&results, &[], args.study.format, console)?;
    Ok(verdict(args, &results, console))
}

/// Whether `file` names a folder. One that contains no results does not hide the built-in scenario of its name.
fn is_folder(file: &str) -> bool {
    let path = Path::new(file);
    path.is_dir() && (path.join("scenario.ron").exists() || scenarios::built_in::text(file).is_none())
}

/// Sweep folders are compared as recorded, so the options that plan or store runs do not apply.
fn warn_unused_options(args: &StudyArgs, console: &Console) {
    let given = [
        ("--reps", args.reps.is_some()),
        ("--ci-width", args.ci_width.is_some()),
        ("--cap", args.cap.is_some()),
        ("--warm-up", args.warm_up.is_some()),
        ("--goal", args.goal.is_some()),
        ("--subject-to", !args.subject_to.is_empty()),
        ("--out", args.out.is_some()),
    ];
    for (option, _) in given.iter().filter(|(_, is_given)| *is_given) {
        console.warning(&format!("{option} has no effect, because sweep folders are compared as they were recorded"));
    }
}

fn warn_not_compared<'a>(metrics: impl Iterator<Item = &'a Metric>, console: &Console) {
    let labels = Vec::from_iter(metrics.map(Metric::label).collect::<BTreeSet<_>>());
    if !labels.is_empty() {
        console.warning(&format!("not compared, because not every folder recorded them: {}", labels.join(", ")));
    }
}

/// Compares scenario files, which are simulated, and results folders, which are read.
fn compare_runs(args: &CompareArgs, console: &Console) -> anyhow::Result<Exit> {
    let mut request = Request::of_scenario(&args.files[0]);
    request.variants = variants(args)?;
    request.set.clone_from(&args.common);
    request.margin = args.fail_on_regression.map_or(MARGIN, |threshold| threshold.fraction());
    args.study.out.iter().try_for_each(|path| folder::check(path, Kind::Study))?;
    let session = Session::begin(&args.study, console)?;
    let mut recordings = Recordings::read(args, console)?;
    let prepared = recordings.load_scenarios(&request).and_then(|scenarios| {
        request.replications = Replications::Constant(recordings.default_replications());
        let request = session.with_options(request, &args.files);
        recordings.choose(&request.replications)?;
        session.threads.install(|| request.prepare_variants(scenarios, session.stop))
    });
    let mut prepared = match prepared {
        Ok(prepared) => prepared,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    session.note_unsettled(&prepared);
    warn_not_compared(recordings.adapt(&mut prepared.plan)?.iter(), console);
    let plan = prepared.plan.clone();
    let place = args.study.out.as_ref().map(|path| Place::begin(path, &plan, false, console)).transpose()?;
    let results = match recordings.run(&session, prepared, place.as_ref())? {
        Ended::Results(results) => results,
        Ended::Missing(missing) => bail!("{missing} runs are missing"),
        Ended::Stopped => return Ok(session.stopped(place.as_ref())),
    };
    hand_over(&results, &plan, place, console, || show(&results, &plan.limits, args.study.format, console))?;
    Ok(verdict(args, &results, console))
}

/// What is compared: the files, and variants of the first.
fn variants(args: &CompareArgs) -> anyhow::Result<Vec<Variant>> {
    let mut variants = Vec::new();
    let mut known = BTreeMap::new();
    for file in &args.files {
        // The results folder of a run holds its scenario, and the replications that were run.
        let path = Path::new(file);
        let scenario =
            if is_folder(file) { path.join("scenario.ron").to_string_lossy().into_owned() } else { file.clone() };
        let label = path.file_stem().map_or(file.clone(), |stem| stem.to_string_lossy().into_owned());
        *known.entry(label.clone()).or_insert(0) += 1;
        variants.push(Variant { label, file: scenario, set: Vec::new() });
    }
    // Files of one name in several folders are told apart by their paths.
    for (variant, name) in variants.iter_mut().zip(command::names(&args.files)) {
        if known[&variant.label] > 1 {
            variant.label = name;
        }
    }
    let file = variants[0].file.clone();
    variants.extend(args.set.iter().map(|text| {
        let set: Vec<String> = split_outside(text, ';').into_iter().map(|one| one.trim().to_owned()).collect();
        Variant { label: label(&set), file: file.clone(), set }
    }));
    if variants.len() < 2 {
        bail!("nothing to compare: pass a second scenario, or add a variant with --set");
    }
    Ok(variants)
}

/// What a variant sets, without the way there: `balancer=Random, queue=20`.
fn label(set: &[String]) -> String {
    let short = |one: &String| match one.split_once('=') {
        Some((path, value)) => format!("{}={value}", split_outside(path, '.').last().unwrap_or(&path)),
        None => one.clone(),
    };
    set.iter().map(short).collect::<Vec<_>>().join(", ")
}

/// Reports each metric that is significantly worse by at least the `--fail-on-regression` threshold.
fn verdict(args: &CompareArgs, results: &StudyResults, console: &Console) -> Exit {
    let Some(threshold) = args.fail_on_regression else { return Exit::Pass };
    let regressed = results.comparisons.iter().filter(|one| {
        let by = one.relative.map_or(f64::INFINITY, |(share, ..)| share.abs());
        one.verdict == Verdict::Worse && by >= threshold.fraction()
    });
    let mut exit = Exit::Pass;
    for one in regressed {
        console.note(&format!("regression: {}", reports::describe_regression(results, one)));
        exit = Exit::Regression;
    }
    exit
}
