//! Summarises a run in text: failed checks, incidents and their causes, request totals and other findings.
//!
//! The submodules turn results into labelled findings. The terminal lays them out in sections; [`summarise`] joins them
//! into sentences for the HTML report, Markdown and search findings. A value that was not measured is left out, never
//! estimated.

pub(crate) mod cluster;
pub(crate) mod data_anomalies;
pub(crate) mod incident;
pub(crate) mod monitoring;
pub(crate) mod releases_and_dora;
pub(crate) mod requests;
pub(crate) mod root_cause;
pub(crate) mod sample;
pub(crate) mod trigger;
pub(crate) mod verdict;

use sim_core::condition::{Condition, ConditionKind};
use sim_core::harm::Harm;
use sim_core::metric_value::MetricValue;
use sim_core::qualifications::{CalibrationVerdict, Caveat};
use sim_core::results::{Results, Series, Verdict};

use crate::{check_descriptions, format, metrics_by_subject};

/// A headline and the sentences that follow it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Summary {
    pub(crate) headline: String,
    pub(crate) details: Vec<String>,
    /// Sets the headline's [`colour`].
    pub(crate) verdict: Verdict,
}

/// The summary describes at most this many incidents, failed checks or other items of one kind, and counts the rest.
const LISTED_MAX: usize = 3;

/// The text appended to the verdict if the scenario disagrees with the production data that it
/// was calibrated against.
const UNRELIABLE: &str = "unreliable: the scenario does not match its recording";
const WARNING: &str = "Warning";

/// The text appended to the verdict if the run [was stopped early](is_incomplete).
pub(crate) const INCOMPLETE: &str = "incomplete: the run was stopped early";

/// Describes `results` in sentences, the most serious finding first.
pub(crate) fn summarise(results: &Results) -> Summary {
    let mut sentences: Vec<String> = violations(results).chain(failed_checks(results)).collect();
    let conditions = crate::verdict::counted_conditions(results).into_iter();
    let open = conditions.filter(|own| own.verdict != Verdict::Pass && own.kind != ConditionKind::Incomplete);
    let (failed, undecided): (Vec<Condition>, Vec<Condition>) = open.partition(|own| own.verdict == Verdict::Fail);
    let sentence = |label: &str, own: &Condition| format!("{label}: {}.", own.describe());
    let has_failed_check = !sentences.is_empty();
    let failed: Vec<String> = failed.iter().map(|own| sentence("Failed", own)).collect();
    let undecided = undecided.iter().map(|own| sentence("Inconclusive", own));
    // The incidents explain a failed check best, so the conditions then come after them.
    let mut objections: Vec<String> = failed.into_iter().chain(undecided).collect();
    if !has_failed_check {
        sentences.append(&mut objections);
    }
    let backlog = requests::backlog(results).map(|text| format!("{text}."));
    // Report a large backlog early in the summary, because it makes the metrics of completed requests misleading.
    let (large_backlog, small_backlog) = if requests::is_overrun(results) { (backlog, None) } else { (None, backlog) };
    sentences.extend(large_backlog);
    sentences.extend(incident::sentences(results));
    sentences.extend(objections);
    sentences.extend(sample::described(results));
    sentences.extend(data_anomalies::lost(results));
    sentences.push(requests::sentence(results));
    sentences.extend(crate::journeys::sentences(results));
    sentences.extend(first_causes(results).map(|text| format!("{}.", format::capitalised(&text))));
    sentences.extend(data_anomalies::anomalies(results));
    sentences.extend(monitoring::sentences(results));
    sentences.extend(small_backlog);
    if !results.checks.is_empty() && results.checked(Verdict::Fail) == 0 {
        sentences.push(format!("{}.", format::capitalised(&check_descriptions::totals(results))));
    }
    sentences.extend(releases_and_dora::sentences(results));
    sentences.extend(cluster::sentences(results));
    sentences.extend(warm_up(results));
    let doubts: Vec<&str> =
        is_incomplete(results).then_some(INCOMPLETE).into_iter().chain(unreliable(results)).collect();
    let headline =
        doubts.iter().map(|doubt| format::capitalised(doubt) + ". ").collect::<String>() + &sentences.remove(0);
    Summary { headline, details: warning_sentences(results).chain(sentences).collect(), verdict: colour(results) }
}

/// The verdict whose colour a headline gets. A pass with [`problems`] gets the colour of a warning.
pub(crate) fn colour(results: &Results) -> Verdict {
    match results.verdict() {
        Verdict::Pass if !problems(results).is_empty() => Verdict::Inconclusive,
        verdict => verdict,
    }
}

/// Lists the problems that make a run unhealthy even if no check failed: "2 incidents", "data loss", "backlog".
pub(crate) fn problems(results: &Results) -> Vec<String> {
    let problems = [
        (!results.troubles.is_empty()).then(|| format::plural(results.troubles.len() as f64, "incident")),
        data_anomalies::has_loss(results).then(|| "data loss".to_owned()),
        requests::is_overrun(results).then(|| "backlog".to_owned()),
    ];
    problems.into_iter().flatten().collect()
}

/// Describes the most frequent causes of failed or slow requests. Returns `None` if the run is healthy, or if an
/// incident's root cause already explains them.
pub(crate) fn first_causes(results: &Results) -> Option<String> {
    let mut of_requests = results.troubles.iter().filter(|incident| incident.harm() == Harm::Requests);
    let ignores_slow = root_cause::fails_only_availability(results);
    let is_explained =
        of_requests.any(|incident| !incident.why.chain.is_empty() && (incident.failed > 0 || !ignores_slow));
    let is_notable =
        results.checked(Verdict::Fail) > 0 || !problems(results).is_empty() || requests::has_bad_requests(results);
    root_cause::first_causes(results)
        .filter(|_| is_notable && !is_explained && root_cause::of_checks(results).is_empty())
}

fn calibration_verdict(results: &Results) -> Option<CalibrationVerdict> {
    Some(results.qualifications.calibration.as_ref()?.verdict)
}

/// Returns the text to append to the verdict if calibration found a mismatch with the recorded data, or did not
/// validate the scenario.
pub(crate) fn unreliable(results: &Results) -> Option<&'static str> {
    match calibration_verdict(results)? {
        CalibrationVerdict::Mismatch => Some(UNRELIABLE),
        CalibrationVerdict::Unvalidated => Some("unreliable: the scenario was not validated"),
        _ => None,
    }
}

/// Whether the run was stopped before its end.
pub(crate) fn is_incomplete(results: &Results) -> bool {
    results.conditions().iter().any(|condition| condition.kind == ConditionKind::Incomplete)
}

/// The warnings about faults that hit nothing, behaviour that is not simulated, and guessed inputs. Each is a label and
/// one or more sentences.
pub(crate) fn warnings(results: &Results) -> Vec<(&'static str, String)> {
    let mut warnings = Vec::from_iter(check_descriptions::misses(results).into_iter().map(|text| (WARNING, text)));
    warnings.extend(caveats(results));
    warnings.extend(guesses(results).map(|text| (WARNING, text)));
    warnings
}

/// The [`warnings`], each after its label.
pub(crate) fn warning_sentences(results: &Results) -> impl Iterator<Item = String> {
    warnings(results).into_iter().map(|(label, text)| format!("{label}: {text}"))
}

/// One warning for each way in which the simulation may be more optimistic than the real system, unless a condition
/// reports it.
fn caveats(results: &Results) -> Vec<(&'static str, String)> {
    let conditions = crate::verdict::counted_conditions(results);

    let mut caveats = Vec::new();
    for Caveat { path, message, help } in &results.qualifications.caveats {
        if conditions.iter().any(|condition| condition.has_message(message)) {
            continue;
        }

        // Show a `calibration` caveat as a note, not a warning. It only confirms that the run stays within the
        // conditions that calibration has validated. A `fencing` caveat repeats what the scenario's failover means.
        let label = if matches!(path.as_str(), "calibration" | "fencing") { "Note" } else { WARNING };
        let help = if help.is_empty() { String::new() } else { format!(" {}.", format::capitalised(help)) };
        caveats.push((label, format!("{message}.{help}")));
    }
    caveats
}

/// A warning if the scenario still has values marked `// guess`.
fn guesses(results: &Results) -> Option<String> {
    let (inputs, them) = match results.qualifications.guesses.len() {
        0 => return None,
        1 => ("1 input is a placeholder".to_owned(), "it with a measured value"),
        count => (format!("{count} inputs are placeholders"), "them with measured values"),
    };
    Some(format!("{inputs}, marked `// guess` in the scenario file. Replace {them}."))
}

/// The note on the warm-up, if there was one: "Metrics exclude a warm-up of 1 min."
pub(crate) fn warm_up(results: &Results) -> Option<String> {
    let seconds = results.warm_up_seconds;
    (seconds > 0.0).then(|| format!("Metrics exclude a warm-up of {}.", format::duration(seconds)))
}

/// One sentence for each consensus store that violated its guarantees.
fn violations(results: &Results) -> impl Iterator<Item = String> {
    let violations = results.checks.iter().filter(|check| check_descriptions::is_violation(check));
    violations.map(|check| {
        format!("{}: {}.", format::capitalised(&check_descriptions::describe(results, check, false)), check.reason)
    })
}

/// Describes the failed checks: "1 of 3 checks failed. crowd.latency.p99: 312 ms (target: below 250ms)."
fn failed_checks(results: &Results) -> Option<String> {
    let failed = results
        .checks
        .iter()
        .filter(|check| check.verdict == Verdict::Fail && !check_descriptions::is_violation(check));
    let failed: Vec<String> = failed.map(|check| check_descriptions::describe(results, check, false)).collect();
    let all = format::plural(results.checks.len() as f64, "check");
    (!failed.is_empty()).then(|| format!("{} of {all} failed. {}.", failed.len(), clauses(&failed)))
}

/// Joins the first [`LISTED_MAX`] items with semicolons, and appends a count of the rest.
fn clauses(all: &[String]) -> String {
    match all.len().saturating_sub(LISTED_MAX) {
        0 => all.join("; "),
        more => format!("{}; and {more} more", all[..LISTED_MAX].join("; ")),
    }
}

/// Returns a sentence such as "2 more services were scaled." if only `listed` of `all` items were described.
fn rest(all: usize, listed: usize, noun: &str, participle: &str) -> Option<String> {
    match all.saturating_sub(listed) {
        0 => None,
        1 => Some(format!("1 more {noun} was {participle}.")),
        more => Some(format!("{more} more {noun}s were {participle}.")),
    }
}

/// Returns " on average" if values are means over several replications, or else an empty string.
fn on_average(results: &Results) -> &'static str {
    if results.replications > 1 { " on average" } else { "" }
}

/// Returns the traffic time series of the whole run. If there is none and the run has only one workload, returns that
/// workload's series.
pub(crate) fn total_traffic(results: &Results) -> Option<&Series> {
    let of_kind = |kind: &str| results.series.iter().find(|series| series.name == "traffic" && series.kind == kind);
    of_kind("run").or_else(|| of_kind("workload").filter(|series| series.groups.len() == 1))
}

/// The note that explains ± and parentheses, if any metric has a confidence interval.
pub(crate) fn margins(results: &Results) -> Option<&'static str> {
    let with_interval = |metric: &MetricValue| Some((metric.value, metrics_by_subject::interval(metric)?));
    let known: Vec<(f64, (f64, f64))> = results.figures.iter().filter_map(with_interval).collect();
    let uneven = known.iter().any(|&(value, ends)| format::is_uneven(value, ends));
    (!known.is_empty()).then_some(match uneven {
        true => "± is the half-width of the 95% confidence interval; a range in parentheses is an asymmetric interval.",
        false => "± is the half-width of the 95% confidence interval.",
    })
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::run_fixtures;

    fn summary_text(results: &Results) -> String {
        let summary = summarise(results);
        std::iter::once(summary.headline).chain(summary.details).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn guessed_input_warning_follows_the_headline() {
        let mut results = run_fixtures::outage();
        results.qualifications.guesses.push(Default::default());
        assert_eq!(
            summarise(&results).details[0],
            "Warning: 1 input is a placeholder, marked `// guess` in the scenario file. Replace it with a measured value."
        );
    }

    #[test]
    fn summary_describes_an_outage() {
        insta::assert_snapshot!(summary_text(&run_fixtures::outage()), @"
        Incident from 0:10:00 to 0:15:00 (5 min), recovered: 30% error rate in workload crowd. Replications: 5 of 5 had an incident; replication 1 is described. Preceded by: the fault Crash stock.
        2.70% of 10,267,055 requests in 5 replications of 29 min failed (81% timeout, 19% queue full).
        Metrics exclude a warm-up of 1 min.
        ");
    }

    #[test]
    fn summary_describes_cluster_activity() {
        insta::assert_snapshot!(summary_text(&run_fixtures::cluster()), @"
        Incident from 0:10:00 to 0:15:00 (5 min), recovered: 30% error rate in workload crowd. Preceded by: the fault Crash stock.
        2.70% of 2,053,411 requests in 29 min failed (81% timeout, 19% queue full).
        shop: 40 to 70 replicas, 30.7 replica-hours, 16 scale-outs, 1 scale-in.
        Self-healing: 58 of 60 pods replaced (node lost), 1 in progress, 5 min 43 s on average; 4 of 4 pods restarted (out of memory), 12.3 s on average.
        Cost: $12.30 for 5.20 node-hours.
        Metrics exclude a warm-up of 1 min.
        ");
    }

    #[test]
    fn consistency_violation_becomes_the_headline() {
        let mut results = run_fixtures::checked();
        results.checks.push(sim_core::results::Check {
            figure: "promises of config".to_owned(),
            demand: "kept".to_owned(),
            value: None,
            verdict: Verdict::Fail,
            reason: "a write that was acknowledged is lost, first at 3min".to_owned(),
            ..results.checks[0].clone()
        });
        let first =
            "Consistency guarantees of config were violated: a write that was acknowledged is lost, first at 3min.";
        assert_eq!(summarise(&results).headline, first);
    }

    #[test]
    fn unrecovered_incident_lists_active_operator_actions() {
        let mut results = run_fixtures::outage();
        let incident = &mut results.troubles[0];
        (incident.to_s, incident.in_force) = (None, vec!["the action Throttle crowd to 90/s".to_owned()]);
        assert!(summarise(&results).headline.ends_with("Still active: the action Throttle crowd to 90/s."));
    }

    #[test]
    fn summary_of_a_healthy_run_is_one_sentence() {
        insta::assert_snapshot!(summary_text(&run_fixtures::quiet()), @"None of 75,600 requests in 30 min failed, p99 4.24 ms.");
    }

    #[test]
    fn summary_reports_a_run_without_requests() {
        let mut results = run_fixtures::quiet();
        results.requests = 0;
        results.figures.clear();
        results.series.clear();
        insta::assert_snapshot!(summary_text(&results), @"No requests in 30 min.");
    }
}
