//! `gameday compare`: compares scenarios, variants or recorded results with a baseline, in paired runs.
//!
//! With `--fail-on-regression` it is a CI gate. See docs/reference/ci.md.

mod stored_results;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::bail;
use gameday_analysis::record::RunRecord;
use gameday_answers::compare::answer;
use gameday_answers::compare::gate::Gate;
use gameday_loader::text::Diagnostics;
use gameday_studies::driver::Record;
use gameday_studies::paired::relative_change;
use gameday_studies::study::gate::{Change, Observed, REPLICATIONS_MAX};
use gameday_studies::study::{
    CellName, Contrast, MARGIN, Replications, Request, StudyAssessment, Variant, across_metrics, split_outside,
};
use reports::ranking::Ranking;
use reports::terminal::ranked_study;
use serde_json::json;
use sim_core::metric_value::Metric;
use sim_core::results;
use sim_core::study::{StudyResults, Verdict};
use stored_results::Recordings;

use crate::args::{CompareArgs, Format, Selection, StudyArgs};
use crate::console::Console;
use crate::exit::{Exit, FailOn};
use crate::study::{Addition, Ended, Session, StudyFolder, rank, save_and_print};
use crate::{import_hints, shell_command};
use gameday_store::Simulator;
use gameday_store::cell_files;
use gameday_store::format::{marked, merged};
use gameday_store::results_folder::{self, Kind};
use gameday_store::stored_sweep::{self, StoredPlan};

/// A comparison cannot pass if a metric is worse by this fraction, unless `--fail-on-regression` allows more.
const FAR_WORSE: f64 = 0.5;

pub(crate) fn compare(args: &CompareArgs, console: &Console) -> anyhow::Result<Exit> {
    let places: Vec<PathBuf> = args.files.iter().map(PathBuf::from).collect();
    places.iter().try_for_each(|path| results_folder::check_format(path))?;
    if let Some(search) = places.iter().find(|path| results_folder::kind(path) == Some(Kind::Search)) {
        bail!("{} contains a search; compare its finding-N.ron files instead", search.display());
    }
    if let Some(plan) = places.iter().find(|path| results_folder::kind(path) == Some(Kind::Capacity)) {
        bail!("{} contains a capacity plan; compare scenarios, runs or sweeps instead", plan.display());
    }
    if let Some(estimate) = places.iter().find(|path| results_folder::kind(path) == Some(Kind::Availability)) {
        bail!("{} contains a downtime estimate; compare the scenarios with --over 1y instead", estimate.display());
    }
    if let Some(review) = places.iter().find(|path| results_folder::kind(path) == Some(Kind::Review)) {
        bail!("{} contains a review; compare its finding-N-old.ron and finding-N-new.ron instead", review.display());
    }
    if let Some(audit) = places.iter().find(|path| results_folder::kind(path) == Some(Kind::Audit)) {
        bail!("{} contains an audit; compare its finding-N.ron files instead", audit.display());
    }
    let folders = args.files.iter().filter(|file| is_folder(file) && results_folder::kind(Path::new(file)).is_none());
    let manifests = Diagnostics(folders.filter_map(|folder| import_hints::hint(folder)).collect());
    if !manifests.0.is_empty() {
        console.diagnostics(&manifests);
        return Ok(Exit::Invalid);
    }
    let kept = places.iter().filter(|path| results_folder::kind(path) == Some(Kind::Study)).count();
    if kept == 0 {
        return compare_runs(args, console);
    }
    if kept < places.len() || !args.set.is_empty() || !args.common().is_empty() || !args.experiment.is_empty() {
        bail!("a study's results can be compared only with another study's, without --set or --common");
    }
    let studies = places.iter().map(|path| Ok((path.display().to_string(), stored_sweep::results(path)?)));
    let studies: Vec<(String, StudyResults)> = studies.collect::<anyhow::Result<_>>()?;
    let margin = args.fail_on_regression.map_or(MARGIN, |threshold| threshold.fraction());
    let results = across_metrics(&studies, &args.study.metric, margin).map_err(anyhow::Error::msg)?;
    warn_unused_options(&args.study, console);
    let is_dropped = |metric: &&Metric| {
        args.study.metric.is_empty() && !results.metrics.iter().any(|compared| compared.measures_same(metric))
    };
    warn_not_compared(studies.iter().flat_map(|(_, study)| &study.metrics).filter(is_dropped), console);
    let gate = sweep_gate(&places, margin)?;
    show(&results, &Ranking::new(&results), &gate, args, console)?;
    Ok(exit(args, &results, &gate, console))
}

/// Compares the checks, conditions and harm in each sweep folder with those in the first folder.
/// Only configurations that are in both folders are compared.
fn sweep_gate(places: &[PathBuf], margin: f64) -> anyhow::Result<Gate> {
    let mut gate = Gate::default();
    let baselines = sweep_points(&places[0])?;
    for place in &places[1..] {
        for (label, other) in sweep_points(place)? {
            if let Some(baseline) = baselines.get(&label) {
                let [base, name] = [&places[0], place].map(|place| format!("{} ({label})", place.display()));
                gate.compare_stored((&base, baseline), (&name, &other), margin);
            }
        }
    }
    Ok(gate)
}

/// The recorded replications of each configuration of a sweep, by label.
fn sweep_points(place: &Path) -> anyhow::Result<BTreeMap<String, Observed>> {
    let files = cell_files(place)?;
    let stored = StoredPlan::find(place)?;
    let cell = |name: CellName| {
        let (_, body) = Simulator::decode(&fs::read_to_string(files.get(&name)?).ok()?).ok()??;
        RunRecord::parse(&body)
    };
    let points = stored.iter().flat_map(|stored| &stored.plan.points);
    let by_label: BTreeMap<_, _> = points.rev().map(|point| (point.label.clone(), point)).collect();
    let observed = |label: String| {
        let planned = by_label.get(&label);
        let most = stored.as_ref().map_or(0, |stored| stored.plan.repeat.most().min(REPLICATIONS_MAX));
        let cells = (0..most).map_while(|replication| cell(CellName { point: planned?.fingerprint, replication }));
        let records = cells.collect();
        (label, Observed::of_records(records))
    };
    Ok(stored_sweep::results(place)?.points.into_iter().map(|point| observed(point.label)).collect())
}

fn show(
    results: &StudyResults,
    ranking: &Ranking,
    gate: &Gate,
    args: &CompareArgs,
    console: &Console,
) -> anyhow::Result<()> {
    console.result(&match args.study.format {
        Format::Json => format!("{:#}\n", marked(merged(json!(results), gate_json(args, results, gate)))),
        Format::Human => console.fit(|width, color| {
            gate.terminal(&ranked_study(ranking, true, width, color), is_choice(args, ranking), width)
        }),
    })
}

/// Whether the user is choosing among several alternatives. The answer is then the best one, not the faults of the rest.
fn is_choice(args: &CompareArgs, ranking: &Ranking) -> bool {
    let is_gate = args.fail_on_regression.is_some() || args.fail_on_inconclusive;
    !is_gate
        && ranking.results.points.len() > 2
        && ranking.choice().is_some_and(|choice| choice > 0 || args.experiment.len() > 1)
}

/// Whether `file` should be read as a results folder. A built-in scenario takes precedence over a folder of the same
/// name that has no results.
fn is_folder(file: &str) -> bool {
    let path = Path::new(file);
    path.is_dir() && (path.join("scenario.ron").exists() || gameday_analysis::built_in::text(file).is_none())
}

/// Warns about options that plan or store runs. They have no effect on sweep folders, which are compared as recorded.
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
    request.set = args.common();
    request.margin = args.fail_on_regression.map_or(MARGIN, |threshold| threshold.fraction());
    args.study.out.iter().try_for_each(|path| results_folder::check(path, Kind::Study))?;
    let session = Session::begin(&args.study, console)?;
    let mut recordings = Recordings::read(args, console)?;
    let prepared = recordings.load_scenarios(&request).and_then(|scenarios| {
        let Some(scenarios) = scenarios else { return Ok(None) };
        request.replications = Replications::Constant(recordings.default_replications());
        let request = session.with_options(request, &args.files);
        recordings.choose(&request.replications)?;
        session.threads.install(|| request.study_of_variants(scenarios, session.stop))
    });
    let mut prepared = match session.accept(prepared) {
        Ok(prepared) => prepared,
        Err(exit) => return Ok(exit),
    };
    warn_not_compared(recordings.adapt(&mut prepared.plan)?.iter(), console);
    let plan = &prepared.plan;
    let place = args.study.out.as_ref().map(|path| StudyFolder::begin(path, plan, false, console)).transpose()?;
    let (results, samples, observed) = match recordings.run(&session, &prepared, place.as_ref())? {
        (Ended::Results(results, samples), observed) => (results, samples, observed),
        (Ended::Missing(missing), _) => bail!("{missing} runs are missing"),
        (Ended::Stopped, _) => return Ok(session.stopped(place.as_ref())),
    };
    let sides = plan.points.iter().map(|point| point.label.as_str()).zip(&observed);
    let sides: Vec<_> = sides.collect();
    let mut gate = Gate::default();
    gate.check_disruption(&sides, &prepared.configurations);
    sides[1..].iter().for_each(|other| gate.compare(sides[0], *other, plan.margin));

    let assessed = StudyAssessment::new(plan, &samples, &results);
    let mut ranking = rank(plan, &results, &assessed, Some(Contrast::new(plan, &samples, &results)));
    ranking.baseline = Some(0);
    // A stored run can have failed on a larger sample than the replications that are ranked.
    for ((verdict, reason), observed) in ranking.verdicts.iter_mut().zip(&mut ranking.reasons).zip(&observed) {
        if *verdict == Some(results::Verdict::Pass) {
            *verdict = observed.verdict().or(*verdict);
            *reason = reports::verdict::reasons(&observed.checks, observed.conditions.as_deref().unwrap_or_default())
                .into_iter()
                .next();
        }
    }
    let mut answer = if is_choice(args, &ranking) {
        answer::choice(&ranking, &gate)
    } else {
        answer::answer(&ranking, &gate, (verdict(args, &results, &gate), &worse_metrics(args, &results)))
    };
    if let Some(claim) = gate.claim() {
        answer.reason("Sample", &claim);
    }
    let addition = Addition {
        verdicts: Vec::new(),
        ranking: ranking.clone(),
        overlaid: Vec::new(),
        json: gate_json(args, &results, &gate),
        answer: ("compare", answer),
        sentences: gate.sentences(),
    };
    let print = || show(&results, &ranking, &gate, args, console);
    if let exit @ Exit::Interrupted = save_and_print(&results, (plan, addition), place, console, print)? {
        return Ok(exit);
    }

    // The baseline wins a tie, but then it is the proposed changes that need a larger sample.
    let winner = ranking.choice().filter(|choice| *choice > 0 || gate.verdict() == results::Verdict::Fail);
    for (index, Variant { file, set, .. }) in variants(args)?.iter().enumerate() {
        if winner.map_or(index > 0, |winner| index == winner) && !observed[index].checks.is_empty() {
            console.note(&crate::study::confirmation(file, &[args.common(), set.clone()].concat()));
        }
    }
    Ok(exit(args, &results, &gate, console))
}

/// The variants to compare: each file, followed by the `--set` variants of the first.
fn variants(args: &CompareArgs) -> anyhow::Result<Vec<Variant>> {
    if args.experiment.len() > 1 {
        return experiments(args);
    }

    let mut variants = Vec::new();
    let mut known = BTreeMap::new();
    for file in &args.files {
        // If the argument is a results folder, use the copy of the scenario that is stored in it.
        let path = Path::new(file);
        let scenario =
            if is_folder(file) { path.join("scenario.ron").to_string_lossy().into_owned() } else { file.clone() };
        let label = path.file_stem().map_or(file.clone(), |stem| stem.to_string_lossy().into_owned());
        *known.entry(label.clone()).or_insert(0) += 1;
        variants.push(Variant { label, file: scenario, set: Vec::new() });
    }
    // Files with the same name are distinguished by their paths.
    for (variant, name) in variants.iter_mut().zip(shell_command::names(&args.files)) {
        if known[&variant.label] > 1 {
            variant.label = name;
        }
    }
    let file = variants[0].file.clone();
    variants.extend(args.set.iter().map(|text| {
        let set: Vec<String> = split_outside(text, ';').into_iter().map(|setting| setting.trim().to_owned()).collect();
        Variant { label: label(&set), file: file.clone(), set }
    }));
    if variants.len() < 2 {
        bail!("nothing to compare: pass a second scenario, or add a variant with --set");
    }
    Ok(variants)
}

/// One variant for each `--experiment`.
fn experiments(args: &CompareArgs) -> anyhow::Result<Vec<Variant>> {
    let file = &args.files[0];
    if args.files.len() > 1 || is_folder(file) || !args.set.is_empty() {
        bail!("several experiments need one scenario file, and no --set; change all of them with --common");
    }

    let variant = |name: &String| {
        let set = Selection { env: None, experiment: Some(name.clone()) }.overrides();
        Variant { label: name.clone(), file: file.clone(), set }
    };
    Ok(args.experiment.iter().map(variant).collect())
}

/// A variant's label: its overrides with only the last part of each path, as in `balancer=Random, queue=20`.
fn label(set: &[String]) -> String {
    let short = |setting: &String| match setting.split_once('=') {
        Some((path, value)) => format!("{}={value}", split_outside(path, '.').last().unwrap_or(&path)),
        None => setting.clone(),
    };
    set.iter().map(short).collect::<Vec<_>>().join(", ")
}

/// Describes each metric that is significantly worse by at least the threshold of `--fail-on-regression`, or by
/// [`FAR_WORSE`] without that option.
fn worse_metrics(args: &CompareArgs, results: &StudyResults) -> Vec<String> {
    let threshold = args.fail_on_regression.map_or(FAR_WORSE, |threshold| threshold.fraction());
    let regressed = results.comparisons.iter().filter(|comparison| {
        let baseline = results.points[comparison.baseline].estimates[comparison.metric].mean;
        let by = relative_change(&results.metrics[comparison.metric], baseline, comparison.difference);
        comparison.verdict == Verdict::Worse && by >= threshold
    });
    regressed.map(|comparison| reports::describe_regression(results, comparison)).collect()
}

fn verdict(args: &CompareArgs, results: &StudyResults, gate: &Gate) -> results::Verdict {
    match args.fail_on_regression {
        _ if worse_metrics(args, results).is_empty() => gate.verdict(),
        Some(_) => results::Verdict::Fail,
        None => gate.verdict().worse(results::Verdict::Inconclusive),
    }
}

fn gate_json(args: &CompareArgs, results: &StudyResults, gate: &Gate) -> serde_json::Value {
    json!({ "verdict": verdict(args, results, gate), "gate": gate.json() })
}

/// Reports everything that makes the comparison fail under the `--fail-on-*` options, and returns the exit code.
fn exit(args: &CompareArgs, results: &StudyResults, gate: &Gate, console: &Console) -> Exit {
    let fail_on = if args.fail_on_regression.is_some() { FailOn::Failure } else { FailOn::Nothing };
    let fail_on = fail_on.or_strict(args.fail_on_inconclusive);
    if fail_on != FailOn::Nothing {
        gate.with(Change::Regression).iter().for_each(|text| console.note(&format!("regression: {text}")));
    }
    if fail_on == FailOn::AnythingButPass {
        gate.with(Change::Inconclusive).iter().for_each(|text| console.note(&format!("inconclusive: {text}")));
    }
    for text in worse_metrics(args, results).iter().filter(|_| fail_on != FailOn::Nothing) {
        console.note(&match args.fail_on_regression {
            Some(_) => format!("regression: {text}"),
            None => format!("inconclusive: {text}; say how much is acceptable with --fail-on-regression"),
        });
    }
    fail_on.exit(verdict(args, results, gate), Exit::Regression)
}
