//! The results of a run.

use std::fmt;

use gameday_spec::Loaded;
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
    pub(super) fn new(loaded: Loaded, results: Results, explanation: Results, verdict: Verdict) -> Run {
        Run { loaded, results, explanation, verdict }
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
