//! The verdict and the report of a study, for the command line and the page in the browser.

mod ranking;
mod verdict;

use gameday_studies::driver::Store;
use gameday_studies::study::{Plan, variants};
use reports::answer::Answer;
use reports::ranking::Ranking;
use sim_core::results::{Series, Verdict};
use sim_core::study::StudyResults;

pub use self::ranking::rank;
pub use self::verdict::StudyVerdict;

/// The verdict of a study and the findings behind it, for its report.
#[derive(Debug)]
pub struct Addition {
    /// The verdict of each configuration of a sweep. Empty for a comparison.
    pub verdicts: Vec<Option<Verdict>>,
    /// The configurations in the order of their merit.
    pub ranking: Ranking,
    /// The configurations whose time series are overlaid. Empty selects them by their rank.
    pub overlaid: Vec<usize>,
    /// An object with further keys of `study.json`.
    pub json: serde_json::Value,
    /// The subcommand that ran the study, and its answer.
    pub answer: (&'static str, Answer),
    /// The findings, for the summary of the report.
    pub sentences: Vec<String>,
}

impl Addition {
    /// The time series of the configurations that the report overlays, from their runs in `store`.
    pub fn variants(&self, results: &StudyResults, plan: &Plan, store: &dyn Store) -> Option<Series> {
        if self.overlaid.is_empty() {
            return variants(plan, results, store);
        }

        let points = self.overlaid.iter().map(|point| results.points[*point].clone()).collect();
        variants(plan, &StudyResults { points, ..results.clone() }, store)
    }

    /// The HTML report.
    pub fn page(&self, results: &StudyResults, plan: &Plan, variants: Option<&Series>) -> String {
        let source = (plan.text.as_str(), plan.command.as_str());
        let answer = (self.answer.0, &self.answer.1);
        reports::html::study_with_answer((results, &self.ranking), variants, source, answer, &self.sentences)
    }
}
