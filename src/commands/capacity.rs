//! `gameday capacity`: finds the highest load that a scenario can take, or the cheapest way to size it for a target
//! load. See docs/guides/capacity-planning.md.

mod files;

use std::path::Path;

use gameday_capacity::{Capacity, Question, Status, Survive, text};
use gameday_studies::trials::runner::Error;
use serde_json::json;

use crate::args::{CapacityArgs, Format, Lost};
use crate::console::Console;
use crate::exit::Exit;
use crate::interrupt::{self};
use crate::{extension_file, shell_command, trials};
use gameday_store::Cells;
use gameday_store::format::marked;
use gameday_store::results_folder::Kind;

pub(crate) fn capacity(args: &CapacityArgs, console: &Console) -> anyhow::Result<Exit> {
    extension_file::check(args.save.as_deref())?;
    interrupt::listen()?;
    let overrides: Vec<String> = args.overrides.all().into_iter().chain(args.seed.setting()).collect();
    let question = match Question::read(&args.file, &overrides) {
        Ok(question) => with_options(question, args),
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    let cells = begin(args)?;
    let answer = trials::run(&args.trials, &cells, console, |driver, _| question.answer(driver))?;
    let capacity = match answer {
        Ok(capacity) => capacity,
        Err(error @ Error::Unsuitable(_)) => {
            console.error(&error.into());
            return Ok(Exit::Invalid);
        }
        Err(error) => return Err(error.into()),
    };
    let caveats = caveats(&question, &capacity);
    let summary = text::CapacitySummary::new(&capacity, &caveats);
    let mut data = marked(json!(capacity));
    data["verdict"] = json!(capacity.verdict());
    data["caveats"] = json!(caveats);
    let data = format!("{data:#}\n");
    let place = cells.folder.place().to_owned();
    // If the search stopped early, write its partial results only if they would not replace complete ones.
    let is_kept = !capacity.stopped_early || !cells.folder.has_complete_results();
    let written =
        is_kept.then(|| files::write(cells, (&question, &capacity), &summary, &data, args, console)).transpose();
    match args.format {
        Format::Json => console.result(&data)?,
        Format::Human => console.result(&console.fit(|width, _| summary.text(width)))?,
    }
    if written?.is_some() {
        console.report(&place.join("report.html"));
    }
    match (&args.save, capacity.sizing.as_ref().filter(|sizing| sizing.is_confirmed)) {
        (Some(path), Some(sizing)) => {
            let all = [&overrides[..], &sizing.load, &sizing.set, &evidence(&capacity)].concat();
            let changed = gameday_analysis::load(&args.file, &all)?.text;
            extension_file::save(
                path,
                (&args.file, &overrides),
                &changed,
                "The sizes that `gameday capacity` found, with their load and the replications that confirmed them.",
            )?;
            console.note(&format!("Saved   {}", path.display()));
        }
        (Some(_), None) => console.warning("nothing was saved, because no sizes pass"),
        (None, _) => {}
    }
    Ok(conclude(&capacity, (args, &overrides), &place, console))
}

/// The overrides that give a saved answer the checks, the seed and the replications that confirmed it. The cheapest
/// sizes pass narrowly, so other seeds may not decide the checks.
fn evidence(capacity: &Capacity) -> Vec<String> {
    let Some(run) = &capacity.recommended else { return Vec::new() };
    let is_evidence = |set: &&String| ["expect", "seed="].iter().any(|path| set.starts_with(path));
    run.set.iter().filter(is_evidence).cloned().chain([format!("replications={}", run.replications)]).collect()
}

fn with_options(mut question: Question, args: &CapacityArgs) -> Question {
    question.workload.clone_from(&args.workload);
    question.survive = args.survive.map(|lost| match lost {
        Lost::Pod => Survive::Pod,
        Lost::Node => Survive::Node,
        Lost::Zone => Survive::Zone,
    });
    question.replications = args.reps.times();
    (question.target, question.precision, question.cap) = (args.target, args.ci_width, args.cap);
    question
}

/// Opens the results folder, which keeps the completed runs.
fn begin(args: &CapacityArgs) -> anyhow::Result<Cells> {
    let stem = args.overrides.selection.stem(&args.file);
    let place = args.out.clone().unwrap_or_else(|| Path::new("results").join(format!("{stem}-capacity")));
    Cells::begin(&place, Kind::Capacity)
}

/// Collects the scenario's usual warnings, and adds one if the capacity result extrapolates beyond the calibrated load.
fn caveats(question: &Question, capacity: &Capacity) -> Vec<String> {
    let gameday_loader::Loaded { scenario, inputs, .. } = question.loaded();
    let found =
        gameday_loader::validate::caveats(scenario, inputs).into_iter().filter(|caveat| caveat.path != "calibration");
    let mut caveats: Vec<String> = found.map(|caveat| caveat.message).collect();
    let highest = capacity.sizing.as_ref().map(|sizing| sizing.rate).or(capacity.max_rate).unwrap_or(capacity.tried.1);
    if scenario.calibration.is_some() && highest > capacity.rate {
        caveats.insert(0, "the answer extrapolates from the calibrated load; confirm it with a load test".to_owned());
    }
    caveats.extend(scenario.min_resilience_score.map(|_| "`min_resilience_score` was not checked".to_owned()));
    caveats
}

/// Suggests the next command, and returns the exit code.
fn conclude(
    capacity: &Capacity,
    (args, overrides): (&CapacityArgs, &[String]),
    place: &Path,
    console: &Console,
) -> Exit {
    if capacity.stopped_early {
        console.note(&trials::how_to_resume(place));
    }
    if let Some(run) = capacity.fails_today.as_ref().or(capacity.recommended.as_ref()) {
        let command = shell_command::suggested("run", &args.file, &[overrides, &run.set].concat());
        console.next(&format!("{command} --reps {}", run.replications));
    } else if capacity.status == Status::FailsAtAnyLoad && args.survive.is_none() && capacity.sizing.is_none() {
        console.next(&shell_command::suggested("advise", &args.file, overrides));
    }
    match capacity.sizing {
        _ if interrupt::is_requested() => Exit::Interrupted,
        None if capacity.status == Status::Unknown || args.target.is_some() => Exit::Failure,
        _ => args.gate.exit(capacity.verdict(), Exit::CheckFailed, console),
    }
}
