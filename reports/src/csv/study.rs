//! Writes a study as CSV: the estimates, every replication, the differences and the best configurations.

use sim_core::results::Verdict;
use sim_core::study::{Comparison, StudyResults};

use super::{Table, number};
use crate::failed_request_latency;

/// Formats a sweep or comparison as CSV files, and returns (file name, text) pairs. Empty files are omitted.
pub fn study(results: &StudyResults) -> Vec<(String, String)> {
    let mut files = vec![("sweep.csv", sweep(results)), ("replications.csv", replications(results))];
    if !results.comparisons.is_empty() {
        files.push(("differences.csv", differences(results)));
    }
    if !results.winners.is_empty() {
        files.push(("winners.csv", winners(results)));
    }
    files.into_iter().map(|(name, text)| (name.to_owned(), text)).collect()
}

/// Writes `sweep.csv`, with one row per configuration (point) and metric: `point,<factors or
/// label>,metric,unit,mean,half_width,n,median,median_low,median_high`.
fn sweep(results: &StudyResults) -> String {
    let mut table = header(results, "point", "metric,unit,mean,half_width,n,median,median_low,median_high");
    for (index, point) in results.points.iter().enumerate() {
        for (metric, estimate) in results.metrics.iter().zip(&point.estimates) {
            let n = match &estimate.samples[..] {
                // If only the mean was stored, without samples, use the replication count as the sample size.
                [] if !estimate.mean.is_nan() => point.replications as usize,
                samples => samples.iter().filter(|value| !value.is_nan()).count(),
            };
            let half_width = number(estimate.half_width.unwrap_or(f64::NAN));
            let cells = [metric.label(), metric.unit.clone(), number(estimate.mean), half_width, n.to_string()];
            let median = estimate.median.unwrap_or([f64::NAN; 3]).map(number);
            let point = std::iter::once(index.to_string()).chain(settings(results, index));
            table.row(point.chain(cells).chain(median));
        }
    }
    table.text()
}

/// Writes `replications.csv`, with one row per replication and metric: `point,<factors or
/// label>,replication,metric,unit,value`.
fn replications(results: &StudyResults) -> String {
    let mut table = header(results, "point", "replication,metric,unit,value");
    for (index, point) in results.points.iter().enumerate() {
        for (metric, estimate) in results.metrics.iter().zip(&point.estimates) {
            for (replication, value) in estimate.samples.iter().enumerate() {
                let point = std::iter::once(index.to_string()).chain(settings(results, index));
                let run = [replication.to_string(), metric.label(), metric.unit.clone(), number(*value)];
                table.row(point.chain(run));
            }
        }
    }
    table.text()
}

/// Writes `configurations.csv`, with one row per configuration: `point,<factors or label>,verdict,<metrics>`.
///
/// A parameter that is a quantity is a number in its base unit. A cell is empty if its value was not measured, which
/// includes a latency that stands in for failed requests. `verdicts` has one entry per configuration.
pub fn configurations(results: &StudyResults, verdicts: &[Option<Verdict>]) -> String {
    let factors = results.factors.iter().map(|factor| factor.name.clone());
    let label = results.factors.is_empty().then(|| "label".to_owned());
    let metrics = results.metrics.iter().map(|metric| metric.label());
    let header =
        ["point".to_owned()].into_iter().chain(factors).chain(label).chain(["verdict".to_owned()]).chain(metrics);
    let mut table = Table::new(Vec::from_iter(header).iter().map(String::as_str));
    for (index, (point, verdict)) in results.points.iter().zip(verdicts).enumerate() {
        let mut cells = settings(results, index);
        for ((cell, factor), level) in cells.iter_mut().zip(&results.factors).zip(&point.levels) {
            let is_numeric = factor.levels.iter().all(|level| level.magnitude.is_some());
            factor.levels[*level].magnitude.filter(|_| is_numeric).into_iter().for_each(|value| *cell = number(value));
        }
        cells.insert(0, index.to_string());
        cells.push(verdict.map_or("", Verdict::label).to_owned());
        for (metric, estimate) in point.estimates.iter().enumerate() {
            let is_measured =
                estimate.mean.is_finite() && !failed_request_latency::is_in_estimate(results, index, metric);
            cells.push(if is_measured { number(estimate.mean) } else { String::new() });
        }
        table.row(cells);
    }
    table.text()
}

const DIFFERENCE: &str =
    "metric,unit,difference,low,high,relative,relative_low,relative_high,p_holm,pairs,gain,verdict";

/// Writes `differences.csv`, with one row per comparison: `baseline,point,<factors or label of the point>` and then the
/// `DIFFERENCE` columns.
fn differences(results: &StudyResults) -> String {
    let mut table = header(results, "baseline,point", DIFFERENCE);
    for comparison in &results.comparisons {
        table.row(
            [comparison.baseline.to_string(), comparison.other.to_string()]
                .into_iter()
                .chain(difference(results, comparison)),
        );
    }
    table.text()
}

/// Writes `winners.csv`, which has one row for each comparison of a winner with another configuration (a rival):
/// `winner,winner_label,rival,<factors or label of the rival>` and then the `DIFFERENCE` columns.
fn winners(results: &StudyResults) -> String {
    let mut table = header(results, "winner,winner_label,rival", DIFFERENCE);
    for winner in &results.winners {
        for comparison in &winner.comparisons {
            let best = &results.points[winner.best];
            let names = [winner.best.to_string(), best.label.clone(), comparison.other.to_string()];
            table.row(names.into_iter().chain(difference(results, comparison)));
        }
    }
    table.text()
}

/// Returns the CSV cells of a comparison: the compared configuration's parameter values, then its difference from the
/// baseline.
fn difference(results: &StudyResults, comparison: &Comparison) -> Vec<String> {
    let metric = &results.metrics[comparison.metric];
    let (low, high) = comparison.interval.unwrap_or((f64::NAN, f64::NAN));
    let (relative, relative_low, relative_high) = comparison.relative.unwrap_or((f64::NAN, f64::NAN, f64::NAN));
    let mut cells = settings(results, comparison.other);
    cells.extend([metric.label(), metric.unit.clone()]);
    let p = comparison.p.unwrap_or(f64::NAN);
    cells.extend([comparison.difference, low, high, relative, relative_low, relative_high, p].map(number));
    cells.extend([
        comparison.pairs.to_string(),
        number(comparison.gain.unwrap_or(f64::NAN)),
        comparison.verdict.as_str().to_owned(),
    ]);
    cells
}

/// Creates a table whose columns are those in `before`, one per swept parameter (or `label` if there are none), and
/// those in `after`.
fn header(results: &StudyResults, before: &str, after: &str) -> Table {
    let factors = results.factors.iter().map(|factor| factor.name.as_str());
    let label = results.factors.is_empty().then_some("label");
    Table::new(before.split(',').chain(factors).chain(label).chain(after.split(',')))
}

/// Returns a configuration's parameter values, or its label if the study sweeps no parameters.
fn settings(results: &StudyResults, point: usize) -> Vec<String> {
    let point = &results.points[point];
    if results.factors.is_empty() {
        return vec![point.label.clone()];
    }
    let level = |(factor, level): (&sim_core::study::Factor, &usize)| factor.levels[*level].label.clone();
    results.factors.iter().zip(&point.levels).map(level).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::study_fixtures::balancers;

    #[test]
    fn csv_headers_are_stable() {
        let files = study(&balancers());
        let begin = |(name, text): &(String, String)| {
            let lines: Vec<&str> = text.lines().take(2).collect();
            format!("{name}\n{}\n", lines.join("\n"))
        };
        insta::assert_snapshot!(files.iter().map(begin).collect::<String>(), @r#"
        sweep.csv
        point,rate,balancer,metric,unit,mean,half_width,n,median,median_low,median_high
        0,100/s,Random,latency.p99,ms,51,1.02,2,,,
        replications.csv
        point,rate,balancer,replication,metric,unit,value
        0,100/s,Random,0,latency.p99,ms,50
        differences.csv
        baseline,point,rate,balancer,metric,unit,difference,low,high,relative,relative_low,relative_high,p_holm,pairs,gain,verdict
        0,1,100/s,LeastConnections,latency.p99,ms,-1,-2,0,-0.01,-0.02,0,0.4,2,12,inconclusive
        winners.csv
        winner,winner_label,rival,rate,balancer,metric,unit,difference,low,high,relative,relative_low,relative_high,p_holm,pairs,gain,verdict
        1,"100/s, LeastConnections",0,100/s,Random,latency.p99,ms,1,0,2,0.01,0,0.02,0.4,2,12,inconclusive
        "#);
    }
}
