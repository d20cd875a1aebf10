//! Describes the verdict of a sweep or a tuning search, and the configurations that their assessment rejects.

use gameday_analysis::assessment::Assessment;
use gameday_experiments::study::{Answer, StudyAssessment};
use reports::terminal::paragraph;
use serde_json::{Value, json};
use sim_core::results::Verdict;
use sim_core::study::StudyResults;

use super::Addition;

/// The maximum number of rejected configurations in the text. JSON has all of them.
const LISTED_MAX: usize = 10;

pub(crate) struct StudyVerdict {
    pub(crate) verdict: Verdict,
    /// Why the study has that verdict, as a clause.
    reason: String,
    /// A sentence for each rejected configuration.
    rejected: Vec<String>,
    assessments: Vec<Option<Assessment>>,
}

impl StudyVerdict {
    pub(crate) fn new(results: &StudyResults, assessed: StudyAssessment) -> StudyVerdict {
        let label = |point: usize| reports::configuration_label(results, point);
        let first_reason = |found: &Assessment| {
            reports::verdict::reasons(&found.check_results(), found.conditions()).into_iter().next()
        };
        let reason = match &assessed.answer {
            Answer::Recommended(point) => match assessed.points[*point].as_ref().map(first_reason) {
                None => "an earlier release stored the runs, without their checks; run the sweep again".to_owned(),
                Some(None) => format!("{} passes", label(*point)),
                Some(Some(reason)) => format!("with {}, {reason}", label(*point)),
            },
            Answer::GroupUnacceptable(point) => {
                format!("{} is not acceptable, and has no acceptable alternative", label(*point))
            }
            Answer::NearLimit(point, limit) => {
                format!("the interval of {} includes the limit {limit}; add replications", label(*point))
            }
            _ => "no configuration is acceptable".to_owned(),
        };
        let rejection = |(point, found): (usize, &Option<Assessment>)| {
            let found = found.as_ref().filter(|found| !found.is_eligible())?;
            let missed = found.checks().iter().filter(|own| !own.expects_harm && !own.is_acceptable());
            let missed: Vec<_> = missed.map(|own| own.check.clone()).collect();
            let objections: Vec<_> = found.objections().map(|(condition, ..)| condition.clone()).collect();
            Some(format!("{}: {}.", label(point), reports::verdict::reasons(&missed, &objections).first()?))
        };
        let rejected = assessed.points.iter().enumerate().filter_map(rejection).collect();
        StudyVerdict { verdict: assessed.verdict(), reason, rejected, assessments: assessed.points }
    }

    /// The keys that the verdict adds to the JSON object of the results.
    pub(crate) fn json(&self) -> Value {
        json!({ "verdict": self.verdict, "reason": self.reason, "assessments": self.assessments })
    }

    fn headline(&self) -> String {
        format!("Verdict: {}; {}.", self.verdict.label(), self.reason)
    }

    fn listed(&self) -> impl Iterator<Item = String> {
        let more = self.rejected.len().saturating_sub(LISTED_MAX);
        self.rejected.iter().take(LISTED_MAX).cloned().chain((more > 0).then(|| format!("{more} more.")))
    }

    /// The rejected configurations and the verdict, for a terminal.
    pub(crate) fn text(&self, width: usize) -> String {
        let heading = if self.rejected.is_empty() { "" } else { "\nNot passing\n" };
        let rejected: String = self.listed().map(|sentence| paragraph("  - ", &sentence, width)).collect();
        format!("{heading}{rejected}\n{}", paragraph("", &self.headline(), width))
    }

    /// What the verdict adds to the results folder.
    pub(crate) fn addition(&self) -> Addition {
        let rejected = self.listed().map(|sentence| format!("Not passing: {sentence}"));
        // The best configuration stays the headline of the report, unless the verdict contradicts it.
        let is_headline =
            self.verdict != Verdict::Pass && self.assessments.iter().flatten().any(Assessment::has_criteria);
        Addition {
            json: self.json(),
            verdicts: self.assessments.iter().map(|own| own.as_ref().map(Assessment::verdict)).collect(),
            headline: is_headline.then(|| (self.headline(), self.verdict)),
            sentences: (!is_headline).then(|| self.headline()).into_iter().chain(rejected).collect(),
        }
    }
}
