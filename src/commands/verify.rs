//! `gameday verify`: compares a scenario with the results of load tests. See docs/guides/load-tests.md.

use std::cell::Cell;
use std::fs::File;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use gameday_analysis::Template;
use gameday_calibration::verification::{ComparedMetric, Prediction, Verification, verify as compare};
use gameday_loader::schema::Scenario;
use reports::answer::Answer;
use reports::terminal::{paragraph, quantity};
use reports::verification::{ComparedTest, HEADINGS};
use serde_json::json;
use sim_core::SimDuration;
use sim_core::results::Verdict;
use telemetry::load_tests::{LoadTest, run_name};

use crate::args::{Format, VerifyArgs};
use crate::console::Console;
use crate::exit::Exit;
use crate::progress::StepReporter;
use crate::shell_command;
use gameday_store::format::marked;
use gameday_store::results_folder::{Folder, Kind};
use reports::text_table;

/// The typical number of runs for one test, used to estimate progress.
const USUAL_RUNS: f64 = 15.0;

pub(crate) fn verify(args: &VerifyArgs, console: &Console) -> anyhow::Result<Exit> {
    let invalid = |errors| {
        console.diagnostics(&errors);
        Ok(Exit::Invalid)
    };
    let template = match Template::read(&args.file, &args.overrides.all()).and_then(|own| own.load(&[]).map(|_| own)) {
        Ok(template) => template,
        Err(errors) => return invalid(errors),
    };
    let workload = workload(template.scenario(), args.workload.as_deref())?;
    let mut tests = Vec::new();
    for path in &args.recordings {
        tests.extend(read(path)?);
    }
    let stem = args.overrides.selection.stem(&args.file);
    let place = args.out.clone().unwrap_or_else(|| Path::new("results").join(format!("{stem}-verify")));
    let mut folder = Folder::begin(&place, Kind::Verification)?;
    let (reporter, runs) = (StepReporter::new(console.is_quiet()), Cell::new(0.0));
    let progress = || {
        runs.set(runs.get() + 1.0);
        reporter.advanced(runs.get() / (runs.get() + USUAL_RUNS * tests.len() as f64 / 2.0), "replaying");
    };
    let results =
        tests.iter().map(|run| compare(&template, workload, &run.test, &progress)).collect::<Result<Vec<_>, _>>();
    drop(reporter);
    let results = match results {
        Ok(results) => results,
        Err(errors) => return invalid(errors),
    };
    let names = Vec::from_iter(args.recordings.iter().map(|path| path.display().to_string()));
    let all = || tests.iter().zip(&results);
    let verdict = results.iter().map(|result| result.verdict).fold(Verdict::Pass, Verdict::worse);
    let shown = Vec::from_iter(all().map(|(run, result)| shown(&run.name, &run.test, result)));
    let data = all().map(|(Run { file, number, test, .. }, result)| {
        let mut data = json!({
            "file": file,
            "run": number,
            "format": test.format,
            "requests": test.count(),
            "seconds": test.seconds(),
        });
        data.as_object_mut()
            .into_iter()
            .for_each(|own| own.extend(json!(result).as_object().cloned().unwrap_or_default()));
        data
    });
    let name = &template.scenario().name;
    let data =
        format!("{:#}\n", marked(json!({ "scenario": name, "verdict": verdict, "tests": Vec::from_iter(data) })));
    let headline = headline(verdict, &results);
    match args.format {
        Format::Json => console.result(&data)?,
        Format::Human => {
            console.result(&console.fit(|width, _| text(&format!("{name}: {headline}"), &shown, width)))?
        }
    }
    for plot in reports::verification::plots(&shown) {
        folder.write(&format!("plots/{}.png", plot.name), reports::png(&plot))?;
        folder.write(&format!("plots/{}.svg", plot.name), plot.svg)?;
    }
    let command = shell_command::command(&[std::slice::from_ref(&args.file), &names].concat());
    let deciding = results.iter().position(|result| result.verdict == verdict).unwrap_or(0);
    let answer = answer((verdict, &headline), &shown[deciding], &results[deciding]);
    folder.write("report.html", reports::html::verification(name, &answer, (&shown, deciding), &command))?;
    folder.write("verify.json", data)?;
    folder.finish(Kind::Verification.manifest(), &|text| console.warning(text))?;
    console.report(&place.join("report.html"));
    Ok(args.gate.exit(verdict, Exit::CheckFailed, console))
}

/// The workload whose load the tests replace.
fn workload<'a>(scenario: &'a Scenario, wanted: Option<&str>) -> anyhow::Result<&'a str> {
    let names = Vec::from_iter(scenario.workloads.keys().map(String::as_str));
    let name = match (wanted, &names[..]) {
        (None, [only]) => *only,
        (None, _) => bail!("choose the workload of the test with --workload: {}", names.join(", ")),
        (Some(wanted), _) => names
            .iter()
            .find(|name| **name == wanted)
            .with_context(|| format!("the scenario has no workload {wanted:?} (known: {})", names.join(", ")))?,
    };
    ensure!(
        scenario.workloads[name].clients.is_none(),
        "{name} has long-lived `clients`, which a load test does not record"
    );
    Ok(name)
}

/// One of the runs in a file.
struct Run {
    file: String,
    /// The position among the runs of the file, from 1.
    number: usize,
    name: String,
    test: LoadTest,
}

fn read(path: &Path) -> anyhow::Result<Vec<Run>> {
    let file = path.display().to_string();
    let cannot = || format!("cannot read {file}");
    let mut input = File::open(path).with_context(cannot)?;
    let tests = LoadTest::read(&mut input).map_err(anyhow::Error::msg).with_context(cannot)?;

    let count = tests.len();
    let run = |(index, test)| Run { file: file.clone(), number: index + 1, name: run_name(&file, index, count), test };
    Ok(tests.into_iter().enumerate().map(run).collect())
}

fn headline(verdict: Verdict, results: &[Verification]) -> String {
    let count = results.iter().filter(|result| result.verdict == verdict).count();
    let tests = if results.len() == 1 {
        "the load test".to_owned()
    } else {
        format!("{count} of {} load tests", results.len())
    };
    match verdict {
        Verdict::Pass => format!("The scenario predicts {tests}."),
        Verdict::Fail => format!("The scenario does not predict {tests}."),
        _ => format!("The comparison with {tests} is inconclusive."),
    }
}

/// The first screen of the report, for the test that decides the verdict.
fn answer((verdict, headline): (Verdict, &str), test: &ComparedTest, result: &Verification) -> Answer {
    let mut answer = Answer::of(verdict, headline);
    let (off, agreed): (Vec<_>, Vec<_>) = test.rows.iter().zip(&result.metrics).partition(|(_, own)| !own.agrees);
    if let Some(([name, measured, _, range, _], _)) = off.first() {
        answer.reason("Mismatch", &format!("{name} was measured at {measured}, but predicted at {range}"));
    }
    result.notes.iter().for_each(|note| answer.reason("Note", note));
    answer.reason(&test.file, &test.sentences[0]);
    for ([name, measured, predicted, _, result], _) in off.into_iter().chain(agreed) {
        answer.number(&format!("{name}, measured"), measured, &format!("{result}: predicted {predicted}"));
    }
    let next = match verdict {
        Verdict::Pass => "The scenario can be trusted at this load. Find its limit with `gameday capacity`.",
        Verdict::Fail => "Correct the scenario's service times or limits before you rely on it, and verify again.",
        _ => "Measure the scenario's unknowns or record a longer test, and verify again.",
    };
    answer.next(next, "");
    answer
}

fn shown(name: &str, test: &LoadTest, result: &Verification) -> ComparedTest {
    let length = SimDuration::from_secs(test.seconds().round().max(1.0) as u64);
    let rate = quantity(test.count() / test.seconds(), "1/s");
    let sent = format!("The test ({}) sent {} requests in {length}, at {rate}.", test.format, test.count());
    let row = |ComparedMetric { name, unit, measured, predicted, agrees }: &ComparedMetric| {
        let value = |value: f64| quantity(value, unit);
        let estimate = predicted.map_or("-".to_owned(), |own| value(own.estimate));
        let range = predicted.map_or("-".to_owned(), |own| format!("{} to {}", value(own.low), value(own.high)));
        [(*name).to_owned(), value(*measured), estimate, range, if *agrees { "agrees" } else { "off" }.to_owned()]
    };
    let sample = |(measured, predicted): (Option<f64>, Option<Prediction>)| {
        (measured, predicted.map(|own| [own.estimate, own.low, own.high]))
    };
    ComparedTest {
        file: name.to_owned(),
        sentences: std::iter::once(sent).chain(result.notes.iter().cloned()).collect(),
        rows: result.metrics.iter().map(row).collect(),
        has_totals_only: test.requests.is_empty(),
        timeline: result.timeline.iter().map(|own| (own.at_s, sample(own.goodput), sample(own.p50_ms))).collect(),
    }
}

fn text(headline: &str, tests: &[ComparedTest], width: usize) -> String {
    let mut text = paragraph("", headline, width);
    for test in tests {
        text += &format!("\n{}\n", test.file);
        text.extend(test.sentences.iter().map(|sentence| paragraph("  ", sentence, width)));
        let header = HEADINGS.map(str::to_owned).into();
        let table = text_table::aligned(header, test.rows.iter().map(|row| row.to_vec()).collect());
        text.extend(table.iter().map(|line| format!("  {line}\n")));
    }
    text
}
