//! The results of a run.

use std::fmt;
use std::sync::atomic::AtomicBool;

use gameday_analysis::Progress;
use gameday_analysis::assessment::Schedule;
use gameday_analysis::report::{self, Sampling};
use gameday_loader::Loaded;
use gameday_studies::scorecard;
use scripting::Failure;
use sim_core::metric_value::MetricValue;
use sim_core::results::{Results, Verdict};

use super::Error;

/// The width of the summary, in columns.
const WIDTH: usize = 100;

/// The metrics, checks and incidents of a run. It is displayed as the summary of `gameday run`.
#[derive(Clone, Debug)]
pub struct Run {
    loaded: Loaded,
    results: Results,
    /// The results that the summary shows.
    explanation: Results,
    verdict: Verdict,
}

impl Run {
    /// Simulates the replications that `schedule` asks for, and the scorecard if the scenario has one.
    ///
    /// # Errors
    ///
    /// If a script fails, or the run exceeds the size limit of the simulator.
    pub fn simulate(loaded: Loaded, schedule: Schedule, progress: &dyn Progress) -> Result<Run, Error> {
        let (report, verdict) = Failure::catch(|| {
            let never = AtomicBool::new(false);
            let sampling = Sampling { schedule, are_stated: false, keep: &|_, _| {} };
            let mut report = report::sample(&loaded, sampling, progress, &never);

            let mut verdict = report.assessment.verdict();
            if loaded.scenario.has_scorecard() && report.run.overload.is_none() {
                let scores = scorecard::score(&loaded, &report.run.results, &(), &never).unwrap_or_default();
                verdict = scorecard::verdict(&loaded, &report.assessment, &scores);
                scorecard::attach(&loaded, &mut report.explanation, scores.clone());
                scorecard::attach(&loaded, &mut report.run.results, scores);
            }
            (report, verdict)
        })?;

        match report.run.overload {
            Some(overload) => Err(Error::Run(overload)),
            None => Ok(Run { loaded, results: report.run.results, explanation: report.explanation, verdict }),
        }
    }

    /// The HTML report that `gameday run` writes for the scenario in `file`.
    pub fn page(&self, file: &str) -> String {
        let file = reports::shell_words::quoted(file);
        let texts = (self.loaded.text.as_str(), &*self.loaded.scenario.written());
        let charts = reports::RunCharts::of(&self.explanation);
        reports::html::run(&self.explanation, &charts, texts, (&format!("gameday run {file}"), &file))
    }

    /// Looks up a metric by the name that a check would use, such as `"error_rate"` or `"web.p99"`.
    /// The value is NaN if nothing was measured.
    ///
    /// # Errors
    ///
    /// If the name matches no metric, or several.
    pub fn metric(&self, name: &str) -> Result<MetricValue, Error> {
        gameday_analysis::derived_metrics::named(&self.loaded, &self.results, name).map_err(Error::Name)
    }

    /// The verdict. [`Results::conditions`] lists what counts towards it besides the checks.
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Whether the [verdict](Run::verdict) is a pass. An inconclusive run has not passed.
    pub fn passed(&self) -> bool {
        self.verdict() == Verdict::Pass
    }

    /// The digest and every metric, one per line, for a snapshot test. The text is the same on every machine.
    pub fn snapshot(&self) -> String {
        reports::snapshot::text(&self.results)
    }

    /// Everything that was measured, including time series and incidents.
    pub fn results(&self) -> &Results {
        &self.results
    }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&reports::terminal::summary(&self.explanation, WIDTH, false))
    }
}

/// Whether the scenario asks for an estimate, has an `sla`, or all its faults are too rare for its duration.
pub fn needs_estimate(scenario: &gameday_loader::schema::Scenario) -> bool {
    let shortest = scenario.faults.iter().map(|fault| fault.when.interval()).min().flatten();
    let has_sla = scenario.services.values().any(|service| service.sla.is_some());
    scenario.estimate_over.is_some() || has_sla || shortest.is_some_and(|interval| interval > scenario.duration)
}
