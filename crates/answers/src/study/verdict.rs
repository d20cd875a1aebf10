//! Describes the verdict of a sweep.

use gameday_analysis::assessment::Assessment;
use gameday_studies::study::{Answer, Contrast, Plan, StudyAssessment};
use reports::answer::Answer as PageAnswer;
use reports::ranking::Ranking;
use reports::terminal::{paragraph, ranked_study};
use serde_json::{Value, json};
use sim_core::results::Verdict;
use sim_core::study::StudyResults;

use super::{Addition, rank};
use crate::incident_facts::incident_facts;
use reports::shell_words;

/// The verdict of a study, with the ranking that explains it.
pub struct StudyVerdict {
    /// Whether the study has a configuration that passes.
    pub verdict: Verdict,
    /// False if the verdict is inconclusive only because the scenario has no checks.
    pub is_judged: bool,
    /// Why the study has that verdict, as a clause.
    reason: String,
    /// The same for JSON, with the full label of the winner.
    full_reason: String,
    assessments: Vec<Option<Assessment>>,
    answer: Answer,
    varies_demands: bool,
    ranking: Ranking,
}

impl StudyVerdict {
    /// Ranks and judges the `results` of `plan`. A search has no `contrast`.
    pub fn new(
        plan: &Plan,
        results: &StudyResults,
        mut assessed: StudyAssessment,
        contrast: Option<Contrast>,
    ) -> StudyVerdict {
        let ranking = rank(plan, results, &assessed, contrast);
        let label = |point: usize| ranking.label(point);
        let full_reason = reason(&assessed, &|point| reports::configuration_label(results, point));
        // Of several tied configurations, the ranking prefers the cheapest that is as sure to pass.
        if let Answer::Recommended(point) = assessed.answer
            && let Some(choice) = ranking.choice().filter(|_| !assessed.varies_demands)
            && ranking.verdicts.get(choice) == ranking.verdicts.get(point)
        {
            assessed.answer = Answer::Recommended(choice);
        }
        let reason = reason(&assessed, &label);

        StudyVerdict {
            verdict: assessed.verdict(),
            is_judged: assessed.is_judged(),
            reason,
            full_reason,
            assessments: assessed.points,
            answer: assessed.answer,
            varies_demands: assessed.varies_demands,
            ranking,
        }
    }

    /// The keys that the verdict adds to the JSON object of the results.
    pub fn json(&self) -> Value {
        json!({
            "verdict": self.verdict,
            "reason": self.full_reason,
            "choice": self.ranking.choice(),
            "claim": self.claim(),
            "assessments": self.assessments,
        })
    }

    fn headline(&self) -> String {
        let claim = self.claim().map(|claim| format!(" ({claim})")).unwrap_or_default();
        format!("Verdict: {}; {}{claim}.", self.verdict.label(), self.reason)
    }

    /// How rare a harm the replications of the winner could have missed, if the study passes.
    fn claim(&self) -> Option<String> {
        self.assessments.get(self.deciding())?.as_ref()?.claim().filter(|_| self.verdict == Verdict::Pass)
    }

    /// The overrides of the winner, if it has checks that a full sample could confirm.
    pub fn winner_to_confirm(&self, study: (&StudyResults, &Plan)) -> Option<Vec<String>> {
        match self.answer {
            Answer::Recommended(point) if self.has_checks() => Some(settings(study, point)),
            _ => None,
        }
    }

    /// The ranking and the verdict, for a terminal.
    pub fn text(&self, has_details: bool, width: usize, color: bool) -> String {
        let ranking = ranked_study(&self.ranking, has_details, width, color);
        format!("{ranking}\n{}", paragraph("", &self.headline(), width))
    }

    /// What the verdict adds to the results folder.
    pub fn addition(&self, subcommand: &'static str, results: &StudyResults, plan: &Plan) -> Addition {
        let verdicts = Vec::from_iter(self.assessments.iter().map(|own| own.as_ref().map(Assessment::verdict)));
        Addition {
            json: self.json(),
            answer: (subcommand, self.page_answer(results, plan)),
            verdicts,
            ranking: self.ranking.clone(),
            overlaid: Vec::new(),
            sentences: vec![self.headline()],
        }
    }

    fn has_checks(&self) -> bool {
        self.assessments.iter().flatten().any(Assessment::has_criteria)
    }

    /// The best configuration is the headline of the report, unless the verdict contradicts it.
    fn page_answer(&self, results: &StudyResults, plan: &Plan) -> PageAnswer {
        let count = |verdict| self.ranking.verdicts.iter().filter(|own| **own == Some(verdict)).count();
        let all = self.assessments.len();
        let ranking = self.ranking.headline();
        let mut answer = match (self.verdict, count(Verdict::Fail)) {
            (Verdict::Inconclusive, _) if !self.is_judged => {
                PageAnswer::new(Verdict::Inconclusive, "Inconclusive: ranked, but there are no checks", &ranking)
            }
            (Verdict::Pass, 0) => PageAnswer::of(Verdict::Pass, &ranking),
            (Verdict::Pass, failed) => {
                let label = format!("Passed with the best choice; {failed} of {all} configurations failed");
                PageAnswer::new(Verdict::Pass, &label, &ranking)
            }
            (Verdict::Fail, _) if self.ranking.results.winners.len() < self.ranking.groups.len() => {
                PageAnswer::of(Verdict::Fail, &ranking)
            }
            (Verdict::Fail, failed @ 1..) => {
                PageAnswer::of(Verdict::Fail, &format!("{failed} of {all} configurations failed: {}.", self.reason))
            }
            (verdict, _) => {
                let (first, rest) = self.reason.split_once(' ').unwrap_or((&self.reason, ""));
                let first =
                    ["With", "The", "No", "An"].into_iter().find(|word| word.to_lowercase() == first).unwrap_or(first);
                PageAnswer::of(verdict, &format!("{first} {rest}."))
            }
        };
        let deciding = self.assessments.get(self.deciding()).and_then(Option::as_ref);
        if let Some((point, reason)) = self.ranking.objections().iter().find(|(point, _)| *point == self.deciding()) {
            answer.reason("Not passing", &format!("{}: {reason}.", self.ranking.label(*point)));
        }
        let facts = deciding.map(incident_facts).unwrap_or_default();
        facts.iter().for_each(|(label, text)| answer.reason(label, text));
        if self.verdict != Verdict::Pass
            && self.has_checks()
            && self.ranking.results.winners.len() == self.ranking.groups.len()
        {
            answer.reason("Ranking", &ranking);
        }
        if let Some(claim) = self.claim() {
            answer.reason("Sample", &claim);
        }
        let (text, point) = self.next_step();
        let settings = point.map(|point| settings((results, plan), point)).unwrap_or_default();
        let mut text = text.to_owned();
        if self.verdict == Verdict::Pass && !facts.is_empty() {
            answer.note_incident();
            text.insert_str(0, "If this incident is not acceptable, add a check for it and repeat the sweep. ");
        }
        answer.next(&text, shell_words::options(&settings).trim_start());
        answer
    }

    /// The configuration that the verdict is about, or else the first.
    fn deciding(&self) -> usize {
        match self.answer {
            Answer::Recommended(point) | Answer::NearLimit(point, _) | Answer::UnequalDemands(point) => point,
            Answer::GroupUnacceptable(point) | Answer::AlternativesUntried(point) => point,
            _ => 0,
        }
    }

    /// The next step, and the configuration whose options it needs.
    fn next_step(&self) -> (&'static str, Option<usize>) {
        let needs_replications =
            |point: usize| self.assessments[point].as_ref().is_some_and(Assessment::needs_replications);
        match self.answer {
            Answer::GroupUnacceptable(point) => {
                ("To find a fix, run `gameday advise` with the same scenario and:", Some(point))
            }
            Answer::AlternativesUntried(_) => {
                ("Sweep every combination, or only the load and the faults that you expect.", None)
            }
            Answer::UnequalDemands(_) => ("To judge each load or fault separately, run `gameday sweep`.", None),
            Answer::NearLimit(..) => ("Repeat it with more replications (--reps).", None),
            Answer::Recommended(point) if self.verdict == Verdict::Fail => {
                ("To find a fix, run `gameday advise` with the same scenario and:", Some(point))
            }
            Answer::Recommended(_) if !self.is_judged => {
                ("Add an SLO to `expect`, so that each configuration can pass or fail.", None)
            }
            Answer::Recommended(point) if needs_replications(point) => {
                ("Repeat it with more replications (--reps).", None)
            }
            Answer::Recommended(point) if self.verdict != Verdict::Pass => {
                ("To see what is undecided, run `gameday run` with the same scenario and:", Some(point))
            }
            // The lightest load or the mildest fault always wins, but nobody can choose it.
            Answer::Recommended(_) if self.varies_demands || self.ranking.results.winners.len() != 1 => {
                ("Apply a configuration that passes at the load and with the faults that you expect.", None)
            }
            Answer::Recommended(point) => {
                ("Confirm the best configuration with `gameday test`, and apply it:", Some(point))
            }
            _ => (
                "None of these values helps enough. Run `gameday advise` on the scenario to find the root cause and a fix.",
                None,
            ),
        }
    }
}

/// The overrides of the configuration at the index `point` of the results.
fn settings((results, plan): (&StudyResults, &Plan), point: usize) -> Vec<String> {
    let planned = plan.points.iter().find(|planned| planned.label == results.points[point].label);
    planned.iter().flat_map(|planned| &planned.levels).flat_map(|level| level.settings.clone()).collect()
}

/// Why a study has its verdict, as a clause. `label` names a configuration.
fn reason(assessed: &StudyAssessment, label: &dyn Fn(usize) -> String) -> String {
    let first_reason =
        |found: &Assessment| reports::verdict::reasons(&found.check_results(), found.conditions()).into_iter().next();

    match &assessed.answer {
        Answer::Recommended(point) => match assessed.points[*point].as_ref().map(first_reason) {
            None => "an earlier release stored the runs, without their checks; run the sweep again".to_owned(),
            Some(None) if assessed.varies_demands => {
                format!("each load and fault has a configuration that passes, such as {}", label(*point))
            }
            Some(None) => format!("{} passes", label(*point)),
            Some(Some(reason)) => format!("with {}, {reason}", label(*point)),
        },
        Answer::GroupUnacceptable(point) => {
            format!("{} is not acceptable, and has no acceptable alternative", label(*point))
        }
        Answer::AlternativesUntried(point) => {
            format!("{} is not acceptable, and the sweep did not try all its alternatives", label(*point))
        }
        Answer::UnequalDemands(point) => {
            format!("{} is the best, but the candidates differ in their traffic, faults or checks", label(*point))
        }
        Answer::NearLimit(point, limit) => {
            format!("the interval of {} includes the limit {limit}; add replications", label(*point))
        }
        _ => "no configuration is acceptable".to_owned(),
    }
}
