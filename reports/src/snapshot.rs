//! Snapshot testing: stores a run's metrics as text, and reports which of them changed in a later run.
//!
//! Values have six significant digits, and two runs of the same version produce the same bytes. [`text`] can be passed
//! to `insta::assert_snapshot!`. `gameday snapshot` stores it in files and checks it with [`compare`], which accepts a
//! tolerance. The digest is recorded but not compared.

mod file;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use file::Snapshot;
pub use file::{check_format, file_text};
use sim_core::metric_value::Metric;
use sim_core::results::Results;

use crate::{failed_request_latency, format};

/// Snapshots omit metrics of this kind, which describe individual replicas, because there are too many of them.
const LEFT_OUT: &str = "server";

/// Formats the metrics of `results` as snapshot text: one per line, with a section for each service, workload or other
/// entity.
pub fn text(results: &Results) -> String {
    let Results { scenario, seed, replications, simulated_seconds, digest, .. } = results;
    let mut text = format!(
        "scenario: {}\nseed: {seed}\nreplications: {replications}\nsimulated_s: {simulated_seconds}\ndigest: {digest:016x}\n",
        format::printable(scenario)
    );
    let mut subject = None;
    for metric in results.figures.iter().filter(|metric| metric.metric.kind != LEFT_OUT) {
        let key = (&metric.metric.kind, &metric.metric.subject);
        if subject.replace(key) != Some(key) {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "\n[{}]", format::printable(format!("{} {}", key.0, key.1).trim_end()));
        }
        let _ = writeln!(text, "{} {} {}", metric.metric.name, six_digits(metric.value), metric.metric.unit);
    }
    text
}

/// `value` rounded to six significant digits.
fn six_digits(value: f64) -> f64 {
    format!("{value:.5e}").parse().unwrap_or(value)
}

/// A metric that changed.
#[derive(Clone, Debug, PartialEq)]
pub struct Difference {
    /// The metric's name, its stored value, its current value and the relative change.
    cells: [String; 4],
    /// Whether the change is within the tolerance.
    pub tolerated: bool,
}

/// The result of comparing two snapshots.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Comparison {
    /// The run settings that differ, such as "seed: 1, was 2". If there are any, the metrics are not comparable.
    pub settings: Vec<String>,
    /// The metrics that changed, in the order of the stored snapshot, followed by new metrics.
    pub differences: Vec<Difference>,
    /// The number of metrics that were compared.
    pub figures: usize,
}

/// Compares two texts made by [`text`]. A metric may change by the fraction `tolerance` (0.05 for 5%).
///
/// # Errors
///
/// If either text has a line that cannot be parsed.
pub fn compare(golden: &str, now: &str, tolerance: f64) -> Result<Comparison, String> {
    compare_across_releases(golden, now, tolerance, &[]).map(|(comparison, _)| comparison)
}

/// Compares two snapshots like [`compare`], and also returns the metrics that a newer gameday version has added. These
/// do not count as differences.
///
/// `possible` lists every metric that the scenario can report in this gameday version.
///
/// # Errors
///
/// If either text has a line that cannot be parsed, or uses the format of a newer gameday version.
pub fn compare_across_releases(
    golden: &str,
    now: &str,
    tolerance: f64,
    possible: &[Metric],
) -> Result<(Comparison, Vec<String>), String> {
    let golden = Snapshot::read(golden).map_err(|error| error.to_string())?;
    let now = Snapshot::read(now).map_err(|error| error.to_string())?;
    let mut comparison = Comparison { figures: golden.metrics.len(), ..Comparison::default() };
    for (name, was) in golden.settings.iter().filter(|(name, _)| **name != "digest") {
        let is = now.settings.get(name).copied().unwrap_or("not recorded");
        if is != *was {
            comparison.settings.push(format!("{name}: {is}, was {was}"));
        }
    }
    let replications = now.settings.get("replications").and_then(|count| count.parse().ok()).unwrap_or(1);
    let difference = |subject: &str, name: &str, unit: &str, was: Option<f64>, is: Option<f64>| {
        let change = was.zip(is).map(|(was, is)| (is - was) / was.abs());
        let placeholder = |value: Option<f64>| {
            failed_request_latency::text(name).filter(|_| {
                value.is_some_and(|mean| failed_request_latency::is_in_mean(name, mean, None, replications))
            })
        };
        let shown = |value: Option<f64>| match (placeholder(value), value) {
            (Some(text), _) => text.to_owned(),
            (None, Some(value)) => format::quantity(value, unit),
            (None, None) => "none".to_owned(),
        };
        let is_measured = placeholder(was).or(placeholder(is)).is_none();
        let relative = change.filter(|change| change.is_finite() && is_measured).map(|change| signed(100.0 * change));
        let cells = [format!("{subject}: {name}"), shown(was), shown(is), relative.unwrap_or_default()];
        Difference { cells, tolerated: change.is_some_and(|change| change.abs() <= tolerance) }
    };
    let mut rest: BTreeMap<(&str, &str), f64> =
        now.metrics.iter().map(|&(subject, name, value, _)| ((subject, name), value)).collect();
    for &(subject, name, was, unit) in &golden.metrics {
        let is = rest.remove(&(subject, name));
        if is != Some(was) {
            comparison.differences.push(difference(subject, name, unit, Some(was), is));
        }
    }
    let mut added = Vec::new();
    for &(subject, name, is, unit) in now.metrics.iter().filter(|entry| rest.contains_key(&(entry.0, entry.1))) {
        if golden.predates(subject, name, possible) {
            added.push(format!("{subject}: {name}"));
        } else {
            comparison.differences.push(difference(subject, name, unit, None, Some(is)));
        }
    }
    Ok((comparison, added))
}

impl Comparison {
    /// Whether the settings are equal and every change is within the tolerance.
    pub fn holds(&self) -> bool {
        self.settings.is_empty() && self.differences.iter().all(|difference| difference.tolerated)
    }

    /// The differences as a table, in which `!` marks those beyond the tolerance. Empty if there are none.
    pub fn text(&self) -> String {
        let mut text: String = self.settings.iter().map(|setting| format!("! {setting}\n")).collect();
        if self.differences.is_empty() {
            return text;
        }
        let header =
            Difference { cells: ["metric", "snapshot", "current", "change"].map(str::to_owned), tolerated: true };
        let rows = || std::iter::once(&header).chain(&self.differences);
        let width = |column: usize| rows().map(|row| row.cells[column].chars().count()).max().unwrap_or(0);
        let [a, b, c, d] = [0, 1, 2, 3].map(width);
        for Difference { cells: [metric, golden, now, change], tolerated } in rows() {
            let mark = if *tolerated { ' ' } else { '!' };
            let line = format!("{mark} {metric:a$}  {golden:>b$}  {now:>c$}  {change:>d$}");
            text.push_str(line.trim_end());
            text.push('\n');
        }
        text
    }
}

/// A signed percentage: "+17.9%", "−0.500%".
fn signed(percent: f64) -> String {
    let sign = if percent > 0.0 { "+" } else { "" };
    format!("{sign}{}%", format::significant(percent))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    #[test]
    fn snapshot_groups_metrics_by_service_or_workload() {
        insta::assert_snapshot!(text(&run_fixtures::quiet()), @r"
        scenario: hello
        seed: 1
        replications: 1
        simulated_s: 1800
        digest: 0000000000000007

        [workload visitors]
        requests 75600 requests
        ok 75600 requests
        failed 0 requests
        failed.timeout 0 requests
        failed.queue-full 0 requests
        latency.p50 0.8 ms
        latency.p95 2.48 ms
        latency.p99 4.24 ms
        latency.p999 16.8 ms
        ");
    }

    #[test]
    fn identical_snapshots_have_no_differences() {
        for results in [run_fixtures::outage(), run_fixtures::quiet(), run_fixtures::cluster()] {
            let text = text(&results);
            let comparison = compare(&text, &text, 0.0).expect("readable");
            assert!(comparison.holds() && comparison.figures > 5 && comparison.text().is_empty());
        }
    }

    #[test]
    fn differences_are_reported_per_metric() {
        let golden = text(&run_fixtures::quiet());
        let mut results = run_fixtures::quiet();
        results.digest += 1;
        let metric =
            |name: &str| results.figures.iter().position(|metric| metric.metric.name == name).expect("measured");
        let p50 = metric("latency.p50");
        let p99 = metric("latency.p99");
        let failed = metric("failed");
        let requests = metric("requests");
        results.figures[p50].value *= 1.02;
        results.figures[p99].value *= 0.9;
        results.figures[failed].value = 12.0;
        results.figures[requests].metric.name = "asked".to_owned();
        let comparison = compare(&golden, &text(&results), 0.05).expect("readable");
        assert!(!comparison.holds());
        insta::assert_snapshot!(comparison.text(), @"
          metric                                 snapshot          current  change
        ! workload visitors: requests     75,600 requests             none
        ! workload visitors: failed            0 requests      12 requests
          workload visitors: latency.p50           800 µs           816 µs  +2.00%
        ! workload visitors: latency.p99          4.24 ms          3.82 ms  −10.0%
        ! workload visitors: asked                   none  75,600 requests
        ");
        results.figures = run_fixtures::quiet().figures;
        assert!(
            compare(&golden, &text(&results), 0.0).expect("readable").holds(),
            "another digest alone is no difference"
        );
        results.seed = 7;
        let other = compare(&golden, &text(&results), 0.0).expect("readable");
        assert!(!other.holds());
        assert_eq!(other.text(), "! seed: 7, was 1\n");
    }

    #[test]
    fn malformed_snapshot_is_rejected() {
        assert_eq!(
            compare("scenario: x\n[run]\nlatency\n", "", 0.0).map_err(|message| message.contains("line 3")),
            Err(true)
        );
        assert!(compare("hello\n", "", 0.0).is_err());
    }

    #[test]
    fn snapshot_diff_shows_no_percentage_for_the_placeholder_latency_of_failed_requests() {
        let [was, is] =
            [5.22, 3_600_000.0].map(|value| format!("replications: 1\n[run]\nlatency_all.p99 {value} ms\n"));
        let comparison = compare(&was, &is, 0.05).expect("readable");
        assert!(!comparison.holds());
        assert_eq!(comparison.differences[0].cells[1..], ["5.22 ms", "n/a (over 1% failed)", ""]);
    }
}
