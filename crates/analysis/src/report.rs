//! Runs the replications of a scenario, and adds their verdict and qualifications to the [`Results`].

use std::sync::atomic::AtomicBool;

use gameday_loader::{Loaded, schema};
use sim_core::qualifications::{Calibration, CalibrationVerdict, Caveat, Guess};
use sim_core::results::Results;

use crate::Progress;
use crate::assessment::{Assessment, Schedule};
use crate::record::RunRecord;
pub use crate::run::Report;
use crate::run::{self, INTERRUPTED, Replications, Run, Task};

/// Runs all replications of a scenario on rayon's current threads. Setting `stop` ends the run early.
pub fn report(loaded: &Loaded, progress: &dyn Progress, stop: &AtomicBool) -> Report {
    let Loaded { scenario, inputs, .. } = loaded;
    let mut report = run::run_all(Task { scenario, inputs, prepare: &|_| {}, progress, stop });
    qualify(&mut report.run.results, loaded, report.run.interrupted);
    report
}

/// How a run adds replications to those that its scenario states.
#[derive(Clone, Copy)]
pub struct Sampling<'a> {
    /// Decides their number.
    pub schedule: Schedule,
    /// Whether they count as stated too, as with `--reps auto`. Otherwise they serve only the verdict.
    pub are_stated: bool,
    /// Receives the record of each stated replication with its index, from any thread.
    pub keep: &'a (dyn Fn(u32, RunRecord) + Sync),
}

/// The outcome of a run whose verdict rests on a sample of replications.
#[derive(Clone, Debug)]
pub struct SampledReport {
    /// The measurements of the stated replications, with the checks and conditions of the sample. It has no cells.
    pub run: Run,
    /// The assessment of the sample.
    pub assessment: Assessment,
    /// The results that people see. They describe one replication, which [`Results::sample`] names.
    pub explanation: Results,
    /// The events of all replications.
    pub events: u64,
}

/// Runs the replications of a scenario like [`report`], and adds more until its sample is complete.
pub fn sample(loaded: &Loaded, sampling: Sampling<'_>, progress: &dyn Progress, stop: &AtomicBool) -> SampledReport {
    let Loaded { scenario, inputs, .. } = loaded;
    let Sampling { schedule, are_stated, keep } = sampling;

    let mut replications = Replications::new(Task { scenario, inputs, prepare: &|_| {}, progress, stop });
    replications.add_stated(scenario.replications, keep);
    let mut assessment = replications.assess();
    while let Some(count) = schedule.next(&assessment).filter(|_| !replications.is_interrupted()) {
        progress.replanned(schedule.planned(&assessment) as usize);
        if are_stated {
            replications.add_stated(count, keep);
        } else {
            replications.add_for_verdict(count);
        }
        assessment = replications.assess();
    }

    let mut run = replications.run(&assessment);
    let mut explanation = replications.explanation(&run.results, &assessment);
    for results in [&mut run.results, &mut explanation] {
        qualify(results, loaded, run.interrupted);
    }
    SampledReport { run, assessment, explanation, events: replications.events }
}

/// Adds to `results` what says how far they can be trusted.
fn qualify(results: &mut Results, Loaded { scenario, inputs, guesses, .. }: &Loaded, is_interrupted: bool) {
    let qualifications = &mut results.qualifications;
    for guess in guesses {
        qualifications.guesses.push(Guess { line: guess.line, text: guess.text.clone() });
    }

    if is_interrupted {
        let (message, help) = INTERRUPTED;
        let caveat = Caveat { path: "interrupted".to_owned(), message: message.to_owned(), help: help.to_owned() };
        qualifications.caveats.push(caveat);
    }
    for problem in gameday_loader::validate::caveats(scenario, inputs) {
        let help = problem.help.unwrap_or_default();
        qualifications.caveats.push(Caveat { path: problem.path, message: problem.message, help });
    }

    qualifications.calibration = scenario.calibration.as_ref().map(|calibration| Calibration {
        verdict: match calibration.verdict {
            schema::CalibrationVerdict::Matches => CalibrationVerdict::Matches,
            schema::CalibrationVerdict::Mismatch => CalibrationVerdict::Mismatch,
            schema::CalibrationVerdict::Unvalidated => CalibrationVerdict::Unvalidated,
        },
        summary: calibration.summary.clone(),
    });
}
