//! Formats the outcome of a fault search, as text and as JSON.

mod page;
mod scope;

use std::sync::atomic::{AtomicBool, Ordering};

pub use self::page::page;
use crate::{
    CounterexampleTrace, Finding, Goal, Incident, Measured, Missed, Outcome, ScheduledFault, Scope, SearchedScenario,
};
use reports::finding::{period, quantity, timeline, why};
use reports::terminal::wrapped;
use serde_json::{Value, json};
use sim_core::results::{Results, Verdict};
use sim_core::{SimDuration, Time};

/// The maximum number of steps shown from a request's trace. For a longer trace, only the first and the last `STEPS_MAX
/// / 2` steps are shown.
const STEPS_MAX: usize = 50;

/// The maximum number of service or component names listed in one sentence of the output.
const NAMES_MAX: usize = 30;

/// The causes, timeline and request trace of a goal violation, from a run of the scenario that reproduces it.
#[derive(Default)]
pub struct FindingAnalysis {
    why: Vec<String>,
    pub timeline: Vec<(String, String)>,
    pub results: Option<Results>,
    trace: CounterexampleTrace,
}

fn paragraph(text: &str, indent: &str, width: usize) -> String {
    wrapped(text, width.max(40) - indent.len()).iter().map(|line| format!("{indent}{line}\n")).collect()
}

fn listed(schedule: &[ScheduledFault]) -> String {
    schedule.iter().map(|fault| format!("  {}\n", fault.written())).collect()
}

pub(crate) fn format_measured(measured: &Measured) -> String {
    match measured.is_unrecovered() {
        true => format!("no recovery in {}", SimDuration::from_secs(measured.value as u64)),
        false => quantity(measured.value, &measured.unit),
    }
}

pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Joins up to `NAMES_MAX` names, followed by "and N more" if there are others. The JSON output lists them all.
pub(crate) fn first_few(names: &[String]) -> String {
    match names.split_at_checked(NAMES_MAX) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

/// Moves the incident at `index` to the front, so that the analysis starts with it even if another incident is larger.
fn move_to_front(results: &mut Results, index: usize) {
    let mut triggers = results.triggers.clone();
    for trigger in triggers.iter_mut().filter(|trigger| trigger.incident <= index) {
        trigger.incident = (trigger.incident + 1) % (index + 1);
    }
    results.troubles[..=index].rotate_right(1);
    results.set_triggers(&triggers);
}

impl FindingAnalysis {
    /// Analyses the failing scenario by running it as `gameday run` would. Returns `None` if that is interrupted.
    pub fn new(subject: &SearchedScenario, finding: &Finding, stop: &AtomicBool) -> Option<FindingAnalysis> {
        let loaded = (!stop.load(Ordering::Relaxed)).then(|| subject.load(&finding.text))?.ok()?;
        let mut run = Some(gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), stop))
            .filter(|run| !run.interrupted)?;
        if let Some(index) = finding.incident_in(subject, &run.results.troubles) {
            move_to_front(&mut run.results, index);
        }
        let trace = crate::trace_counterexample(subject, finding, stop).unwrap_or_default();
        Some(FindingAnalysis {
            why: why(&run.results),
            timeline: timeline(&run.results),
            results: Some(run.results),
            trace,
        })
    }

    pub fn text(&self, width: usize) -> String {
        let steps = &self.trace.steps;
        let begun = steps.first().map_or(Time::ZERO, |(at, ..)| *at);
        let step = |(at, depth, what): &(Time, usize, String)| {
            format!("  {:>+9.3} s  {}{what}\n", at.since(begun).as_secs_f64(), "  ".repeat(*depth))
        };
        let mut lines: Vec<String> = steps.iter().map(step).collect();
        if let more @ 1.. = lines.len().saturating_sub(STEPS_MAX) {
            lines.splice(STEPS_MAX / 2..STEPS_MAX / 2 + more, [format!("  ({more} more in search.json)\n")]);
        }
        let sections: [(String, String); 3] = [
            ("Analysis".to_owned(), self.why.iter().map(|sentence| paragraph(sentence, "  ", width)).collect()),
            ("Timeline".to_owned(), self.timeline.iter().map(|(at, what)| format!("  {at}  {what}\n")).collect()),
            (format!("First violating request (at {:.3} s)", begun.as_secs_f64()), lines.concat()),
        ];
        sections.iter().filter(|(_, body)| !body.is_empty()).map(|(title, body)| format!("{title}\n{body}\n")).collect()
    }
}

/// Everything that a search reports.
pub struct SearchReport<'a> {
    pub subject: &'a SearchedScenario,
    pub outcome: &'a Outcome,
    pub scope: &'a Scope,
    pub analysis: FindingAnalysis,
    /// Whether the search had enough time left to analyse the failing scenario and fill in `analysis`.
    pub is_analysed: bool,
    /// Whether the search was ended by its time budget or by Ctrl-C.
    pub was_stopped: bool,
    /// The file name under which the failing scenario is saved in the results folder.
    pub file: Option<String>,
}

impl SearchReport<'_> {
    pub fn text(&self, width: usize) -> String {
        let is_tested = self.outcome.finding.is_some() || !self.outcome.tried.is_empty();
        let remarks = if is_tested { self.remarks() } else { Vec::new() };
        self.describe_outcome(width) + &String::from_iter(remarks.iter().map(|text| paragraph(text, "", width)))
    }

    /// Describes the violated goals and their faults, or how close the search came.
    pub(crate) fn describe_outcome(&self, width: usize) -> String {
        let wrap = |text: String| paragraph(&text, "", width);
        let mut text = self.baseline(&wrap);
        for Missed { goal, calm, eased } in &self.outcome.missed {
            let then = eased
                .as_ref()
                .map(|eased| format!(" Searching instead for faults that make it twice as bad: {}.", eased.words()));
            text += &wrap(format!(
                "Goal violated without faults: {} (measured {}).{}",
                goal.words(),
                format_measured(calm),
                then.unwrap_or_default()
            ));
            text.push('\n');
        }
        text + &match &self.outcome.finding {
            Some(finding) => describe_violation(finding, &wrap) + "\n" + &self.analysis.text(width),
            None if self.outcome.tried.is_empty() => wrap(self.untried().to_owned()),
            None => self.describe_no_violation(&wrap) + "\n",
        }
    }

    /// Whether any fault had an effect.
    pub fn has_tested_faults(&self) -> bool {
        self.outcome.tried.values().sum::<u64>() > self.scope.without_effect
    }

    /// Formats the incidents that occur even when no fault is injected.
    fn baseline(&self, wrap: &dyn Fn(String) -> String) -> String {
        let describe = |Incident { harm, subject, from_s, to_s, size, .. }: &Incident| {
            let size = quantity(*size as f64, harm.unit());
            format!("{} in {subject} {} ({size})", harm.label(), period(*from_s, *to_s))
        };
        let incidents: Vec<String> = self.scope.baseline_incidents.iter().map(describe).collect();
        match incidents.is_empty() {
            true => String::new(),
            false => wrap(format!("The system is already harmed without faults: {}.", incidents.join("; "))) + "\n",
        }
    }

    pub(crate) fn untried(&self) -> &'static str {
        match (self.subject.goals.is_empty(), self.outcome.unjudged) {
            (true, _) => "No faults were tested, because every goal is already violated without them.",
            (_, 0) if self.outcome.runs < 2 => {
                "No faults were tested, because the search ended during its two baseline runs. Increase --runs or --budget."
            }
            (_, 0) => "No faults were tested, because the first two runs are baselines. Increase --runs or --budget.",
            _ => "No faults were tested, because the baseline already exceeds the simulation size limit.",
        }
    }

    fn describe_no_violation(&self, wrap: &dyn Fn(String) -> String) -> String {
        let Outcome { missed, known, doubtful, unjudged, closest, .. } = self.outcome;
        let verdict = match doubtful + unjudged {
            _ if self.scope.has_lost_data() => "Failed, because data was lost outside the goals",
            _ if !self.has_tested_faults() => "Undecided, because no fault had an effect",
            1.. => "No confirmed violation",
            0 if self.outcome.verdict(self.scope) == Verdict::Pass => "Goals met",
            0 if missed.is_empty() => "Inconclusive, although no goal was violated",
            0 => "Remaining goals met",
        };
        let mut text = wrap(format!("{verdict}: {}.", Goal::summary(&self.subject.goals).join("; ")));
        let oversized = self.scope.oversized.len() as u64;
        let counts = [
            (known, "from earlier searches ran first."),
            (
                doubtful,
                "had an unconfirmed violation: it was marginal, occurred on only one seed or also without faults, or \
                 no runs were left to confirm it.",
            ),
            (
                &(unjudged - oversized),
                "could not be evaluated: a goal had no data, or the faults were invalid together.",
            ),
        ];
        for (count, what) in counts.into_iter().filter(|(count, _)| **count > 0) {
            text += &wrap(format!("{} {what}", counted(*count, "schedule")));
        }
        if let Some(first) = self.scope.oversized.first() {
            text += &wrap(format!(
                "{} exceeded the simulation size limit and could not be evaluated. This usually means that a \
                 backlog or retries grew without bound. The first was:",
                counted(oversized, "schedule")
            ));
            text += &listed(first);
        }
        for (harm, count) in &self.scope.other_harm {
            let schedules = counted(*count, "schedule");
            text += &wrap(format!(
                "{schedules} caused lasting harm that no goal covers: {}. Add a goal for it.",
                harm.label()
            ));
        }
        for gap in &self.scope.gaps {
            let verdict = if gap.verdict == Verdict::Fail { "Failed" } else { "Inconclusive" };
            text += &wrap(format!("{verdict}: {}.", gap.describe()));
        }
        text + &match closest {
            Some((schedule, goal, measured)) => {
                wrap(format!("Closest to violating {} (measured {}):", goal.words(), format_measured(measured)))
                    + &listed(schedule)
            }
            None => wrap("No run used any of a goal's error budget.".to_owned()),
        }
    }

    /// Describes which fault schedules the search tested, and what it left untested.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let (subject, Outcome { tried, runs, .. }) = (self.subject, self.outcome);
        let scenario = &subject.given.scenario;
        let sizes: Vec<String> =
            tried.iter().map(|(faults, count)| format!("{count} with {}", counted(*faults as u64, "fault"))).collect();
        let all = counted(tried.values().sum(), "schedule");
        let point =
            |name: &String| format!("{name} ({})", counted(scenario.services[name].replica_count().into(), "replica"));
        let component = |name: &String| format!("{name} ({})", scenario.components[name].name());
        let components = subject.essential_components().into_iter().map(component);
        let points: Vec<String> = subject.single_points().iter().map(point).chain(components).collect();
        let mut tested = vec![format!("Tested {all} ({}) in {runs} runs.", sizes.join(", "))];
        if self.outcome.finding.is_none() {
            tested.extend(scope::sentences(self.scope));
        }
        let remarks = [
            (self.outcome.finding.is_some() && subject.goals.len() > 1)
                .then(|| "The search stops at its first finding, so the other goals are undecided.".to_owned()),
            (!points.is_empty()).then(|| {
                let limit = match &self.scope.unconfined[..] {
                    [] => "no schedule took one down completely".to_owned(),
                    kinds => format!("only these faults could take one down completely: {}", kinds.join(", ")),
                };
                format!("Single points of failure: {}. They have no fallback, so {limit}.", first_few(&points))
            }),
            (!scenario.faults.is_empty()).then(|| match subject.keeps_faults {
                true => {
                    "The scenario's own faults were injected in every run, including baselines, because other parts \
                     of the scenario depend on them."
                        .to_owned()
                }
                false => "The scenario's own faults were not injected.".to_owned(),
            }),
            (subject.duration > scenario.duration)
                .then(|| format!("Runs were extended to {} to allow time for recovery.", subject.duration)),
        ];
        tested.into_iter().chain(remarks.into_iter().flatten()).collect()
    }

    pub fn data(&self) -> Value {
        let outcome = self.outcome;
        let analysis = &self.analysis;
        let faults = |schedule: &[ScheduledFault]| schedule.iter().map(ScheduledFault::written).collect::<Vec<_>>();
        let step = |(at, depth, what): &(Time, usize, String)| json!({ "t_s": at.as_secs_f64(), "depth": depth, "what": what });
        let finding = |finding: &Finding| {
            json!({
                "goal": finding.goal.words(),
                "file": self.file,
                "faults": faults(&finding.schedule),
                "unshrunk": faults(&finding.unshrunk),
                "is_known": finding.is_known,
                "is_minimal": finding.is_minimal,
                "reduced": finding.reduced,
                "unit": finding.with[0].unit,
                "with_faults": finding.with.each_ref().map(|measured| measured.value),
                "without_faults": finding.without.each_ref().map(|measured| measured.value),
                "unrecovered": finding.with[0].is_unrecovered(),
                "analysed": self.is_analysed,
                "why": analysis.why,
                "timeline": analysis.timeline,
                "request": analysis.trace.steps.iter().map(step).collect::<Vec<_>>(),
            })
        };
        let missed = |Missed { goal, calm, eased }: &Missed| json!({ "goal": goal.words(), "value": calm.value, "unit": calm.unit, "eased": eased.as_ref().map(Goal::words) });
        let closest = |(schedule, goal, measured): &(Vec<ScheduledFault>, Goal, Measured)| json!({ "faults": faults(schedule), "goal": goal.words(), "value": measured.value, "unit": measured.unit });
        json!({
            "scenario": self.subject.given.scenario.name,
            "verdict": outcome.verdict(self.scope),
            "conditions": self.scope.gaps,
            "seed": self.subject.given.scenario.seed,
            "goals": self.subject.goals.iter().map(Goal::words).collect::<Vec<_>>(),
            "missed_without_faults": outcome.missed.iter().map(missed).collect::<Vec<_>>(),
            "single_points_of_failure": self.subject.single_points(),
            "essential_components": self.subject.essential_components(),
            "runs": outcome.runs,
            "stopped_early": self.was_stopped,
            "states": outcome.states,
            "tried": outcome.tried,
            "tried_from_before": outcome.known,
            "missed_a_goal": outcome.doubtful,
            "unjudged": outcome.unjudged,
            "scope": scope::data(self.scope),
            "closest": outcome.closest.as_ref().map(closest),
            "finding": outcome.finding.as_ref().map(finding),
        })
    }
}

fn describe_violation(finding: &Finding, wrap: &dyn Fn(String) -> String) -> String {
    let [with, without] = [&finding.with, &finding.without]
        .map(|[first, second]| format!("{} and {}", format_measured(first), format_measured(second)));
    let mut text = wrap(format!(
        "Goal violated{}: {}. Faults:",
        if finding.is_known { " again" } else { "" },
        finding.goal.words()
    ));
    text += &listed(&finding.schedule);
    text += &wrap(format!("Measured on two seeds: {with} with these faults, {without} without them."));
    if finding.unshrunk != finding.schedule {
        text += &format!("Shrunk from:\n{}", listed(&finding.unshrunk));
    }
    if !finding.is_minimal {
        text += &wrap("Shrinking did not finish. The next search resumes it.".to_owned());
    }
    if !finding.reduced.is_empty() {
        text += &wrap(format!(
            "The results below are for the saved scenario, which was reduced ({}).",
            finding.reduced.join(", ")
        ));
    }
    text
}
