//! The summary of a run that fits on one screen: the verdict, its cause, the workloads and the services involved.

use sim_core::results::{Results, Verdict};

use super::checks::Listed;
use super::overview::{Facts, Latency};
use super::{
    DIM, Pen, WIDTH_MIN, YELLOW, chaos, checks, joined, journeys, metric_tables, overview, scorecard, wrapped,
};
use crate::metrics_by_subject;

/// The most lines of a failed run, unless its checks and its cause need more. Up to four suggested commands follow.
const LINES_MAX: usize = 31;
/// The maximum numbers of passed checks, of workloads and of services that are listed.
const PASSED_MAX: usize = 3;
const WORKLOADS_MAX: usize = 4;
const SERVICES_MAX: usize = 3;

/// The parts that the long summary of a failed run leaves out, in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Nothing,
    Funnel,
    PassedChecks,
    Cluster,
    MoreFactsOfEffects,
    Workloads,
    Findings,
    Services,
    FactsOfEffects,
}

const PARTS: [Part; 9] = [
    Part::Nothing,
    Part::Funnel,
    Part::PassedChecks,
    Part::Cluster,
    Part::MoreFactsOfEffects,
    Part::Workloads,
    Part::Findings,
    Part::Services,
    Part::FactsOfEffects,
];

/// The short summary of a run in at most `width` columns (at least 40), with ANSI colours if `color` is set.
///
/// It has every warning and everything that decides the verdict, but fewer metrics than [`summary`](super::summary).
/// The last line is `Digest  <hex>` and ends with a line break.
pub fn brief(results: &Results, width: usize, color: bool) -> String {
    let width = width.max(WIDTH_MIN);
    if results.verdict() != Verdict::Fail {
        return without(results, Part::Nothing, width, Pen { color });
    }

    // A narrow terminal wraps more lines, but gets the same parts.
    let fits = |part: &Part| without(results, *part, width.max(100), Pen { color: false }).lines().count() <= LINES_MAX;
    without(results, PARTS.into_iter().find(fits).unwrap_or(Part::FactsOfEffects), width, Pen { color })
}

/// The summary without the part `last` and those before it.
fn without(results: &Results, last: Part, width: usize, pen: Pen) -> String {
    let has = |part: Part| part > last;

    let mut warnings = overview::warning(results, width, pen);
    let shortfalls = chaos::slowdowns(results).into_iter().filter(|(_, is_short)| *is_short);
    warnings.extend(shortfalls.flat_map(|(text, _)| wrapped(&text, width)).map(|line| pen.paint(YELLOW, &line)));
    let mut sections = vec![overview::title(results, width, pen), warnings];
    let passed = if has(Part::PassedChecks) { PASSED_MAX } else { 0 };
    sections.push(checks::section(results, Listed::Deciding(passed), width, pen));

    let of_effects = [Part::MoreFactsOfEffects, Part::FactsOfEffects].into_iter().filter(|part| has(*part)).count();
    let facts = Facts { of_root: 4, of_effects: if last == Part::Nothing { 4 } else { of_effects } };
    sections.extend(overview::causes(results, 1, facts, width, pen));

    let [lost, anomalies, releases, cluster, monitoring] = overview::findings(results, width, pen);
    sections.push(lost);
    for (part, section) in [
        (Part::Findings, anomalies),
        (Part::Findings, releases),
        (Part::Cluster, cluster),
        (Part::Findings, monitoring),
    ] {
        sections.extend(has(part).then_some(section));
    }
    sections.push(journeys::section(results, has(Part::Funnel), width, pen));
    sections.push(scorecard::section(results, width, pen));

    // The totals describe a single workload. Of several, a combined latency describes none.
    let has_several = metrics_by_subject::rows(results, "workload").len() > 1;
    sections.push(overview::requests(results, if has_several { Latency::None } else { Latency::Plain }, width, pen));
    if has_several && has(Part::Workloads) {
        sections.push(metric_tables::brief(results, "workload", WORKLOADS_MAX, width, pen));
    }
    if has(Part::Services) {
        sections.push(metric_tables::brief(results, "service", SERVICES_MAX, width, pen));
    }

    let more = pen.paint(DIM, "--verbose prints all details.");
    sections.push(vec![more, format!("Digest  {:016x}", results.digest)]);
    joined(sections)
}
