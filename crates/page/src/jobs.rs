//! Work that can take minutes. The page runs it in a worker of its own, and cancels it by ending that worker.

use std::sync::atomic::AtomicBool;

use gameday_analysis::assessment::Schedule;
use gameday_analysis::{Template, built_in};
use gameday_answers::study::StudyVerdict;
use gameday_api::Run;
use gameday_loader::text::Diagnostics;
use gameday_studies::driver::{Driver, MemoryStore};
use gameday_studies::study::{Contrast, Finished, Request, Share, StudyAssessment, Work, analyse};
use serde_json::{Value, json};

use crate::progress::PostedProgress;

/// The verdict and the report of `gameday run FILE`, with notes on what they do not say.
pub(crate) fn checks(template: &Template, file: &str) -> Result<Value, Diagnostics> {
    let loaded = template.load(&[])?;
    let progress = PostedProgress::new(loaded.scenario.replications as usize);

    let mut notes = Vec::new();
    if loaded.scenario.task.is_some() {
        notes.push("These checks verify that the published outage is reproduced. To test a fix, press Check solution.");
    }
    if gameday_api::needs_estimate(&loaded.scenario) {
        notes.push("A run covers only the `duration`. For the long run, use `gameday availability`.");
    }

    Ok(match Run::simulate(loaded, Schedule::of_run(None), &progress) {
        Ok(run) => json!({ "verdict": run.verdict(), "report": run.page(file), "notes": notes }),
        Err(error) => json!({ "error": error.to_string() }),
    })
}

/// Whether a scenario fixes the outage of its exercise.
pub(crate) fn judge(template: &Template) -> Result<Value, Diagnostics> {
    Ok(
        json!({ "verdict": gameday_play::judge(template.load(&[])?, template.source().name(), &PostedProgress::new(0))? }),
    )
}

/// The verdict and the report of `gameday sweep`, for the built-in study `name`.
pub(crate) fn study(name: &str) -> Result<Value, Diagnostics> {
    if built_in::studies().iter().all(|(own, _)| *own != name) {
        return Ok(json!({ "error": format!("This release has no built-in study named {name:?}.") }));
    }

    let stop = &AtomicBool::new(false);
    let mut request = Request::read(name)?;
    request.command = format!("gameday sweep {name}");
    let study = request.study(stop)?.expect("the stop flag is never set");

    let plan = &study.plan;
    // The report shows the time series of the first replication.
    let store = MemoryStore::new(1);
    let progress = PostedProgress::new(0);
    let work = Work { plan, driver: Driver::new(&store, &progress, stop), share: Share::ALL };
    let Ok(Finished::Whole(samples)) = work.run_on(&study.configurations) else {
        unreachable!("a study in memory without a stop request always completes");
    };

    let results = analyse(plan, &samples);
    let assessed = StudyAssessment::new(plan, &samples, &results);
    let verdict = StudyVerdict::new(plan, &results, assessed, Some(Contrast::new(plan, &samples, &results)));
    let addition = verdict.addition("sweep", &results, plan);
    let report = addition.page(&results, plan, addition.variants(&results, plan, &store).as_ref());
    Ok(json!({ "verdict": verdict.verdict, "report": report }))
}
