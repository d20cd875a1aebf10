//! Golden summaries: a run's figures as a text to keep beside the scenario, and what has changed
//! since, figure by figure.
//!
//! The text has six significant digits, so that it can be read; two runs of the same version give
//! the same bytes. [`text`] suits `insta::assert_snapshot!` as it is; `gameday snapshot` keeps it in
//! files and compares with [`compare`], which knows of tolerances. The digest is stated, but does
//! not count: figures do.

mod file;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use sim_core::figure::Metric;
use sim_core::results::Results;

use crate::words;
use file::Snapshot;
pub use file::{check_format, file_text};

/// Kinds of subjects that are left out: there are too many of them for a summary.
const LEFT_OUT: &str = "server";

/// The figures of `results`, grouped by subject, a line each.
pub fn text(results: &Results) -> String {
    let Results { scenario, seed, replications, simulated_seconds, digest, .. } = results;
    let mut text = format!(
        "scenario: {}\nseed: {seed}\nreplications: {replications}\nsimulated_s: {simulated_seconds}\ndigest: {digest:016x}\n",
        words::printable(scenario)
    );
    let mut subject = None;
    for figure in results.figures.iter().filter(|figure| figure.metric.kind != LEFT_OUT) {
        let of = (&figure.metric.kind, &figure.metric.subject);
        if subject.replace(of) != Some(of) {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "\n[{}]", words::printable(format!("{} {}", of.0, of.1).trim_end()));
        }
        let _ = writeln!(text, "{} {} {}", figure.metric.name, six_digits(figure.value), figure.metric.unit);
    }
    text
}

/// Six significant digits, as short as they can be written.
fn six_digits(value: f64) -> f64 {
    format!("{value:.5e}").parse().unwrap_or(value)
}

/// A figure that is not what it was.
#[derive(Clone, Debug, PartialEq)]
pub struct Difference {
    /// Whose, and which; what it was, what it is, by how much it changed.
    cells: [String; 4],
    /// Whether that is within the tolerance.
    pub tolerated: bool,
}

/// Two snapshots side by side.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Comparison {
    /// Settings that are not the same, as "seed: 1, was 2": the rest cannot be compared then.
    pub settings: Vec<String>,
    /// What changed, in the order of the golden snapshot, new figures last.
    pub differences: Vec<Difference>,
    /// Figures that were compared.
    pub figures: usize,
}

/// Compares two texts made by [`text`]; figures may differ by the share `tolerance` (0.05 for 5 %).
///
/// # Errors
///
/// A line in either that cannot be read.
pub fn compare(golden: &str, now: &str, tolerance: f64) -> Result<Comparison, String> {
    compare_across_releases(golden, now, tolerance, &[]).map(|(comparison, _)| comparison)
}

/// As [`compare`], but also returns the metrics that an upgrade added, which are not differences.
///
/// `possible` lists every metric that the scenario can report in this release.
///
/// # Errors
///
/// A line in either that cannot be read, or a format of a newer release.
pub fn compare_across_releases(
    golden: &str,
    now: &str,
    tolerance: f64,
    possible: &[Metric],
) -> Result<(Comparison, Vec<String>), String> {
    let (golden, now) = (Snapshot::read(golden)?, Snapshot::read(now)?);
    let mut comparison = Comparison { figures: golden.figures.len(), ..Comparison::default() };
    for (name, was) in golden.settings.iter().filter(|(name, _)| **name != "digest") {
        let is = now.settings.get(name).copied().unwrap_or("not stated");
        if is != *was {
            comparison.settings.push(format!("{name}: {is}, was {was}"));
        }
    }
    let difference = |subject: &str, name: &str, unit: &str, was: Option<f64>, is: Option<f64>| {
        let change = was.zip(is).map(|(was, is)| (is - was) / was.abs());
        let shown = |value: Option<f64>| value.map_or("none".to_owned(), |value| words::quantity(value, unit));
        let told = change.filter(|change| change.is_finite()).map(|change| signed(100.0 * change));
        let cells = [format!("{subject}: {name}"), shown(was), shown(is), told.unwrap_or_default()];
        Difference { cells, tolerated: change.is_some_and(|change| change.abs() <= tolerance) }
    };
    let mut rest: BTreeMap<(&str, &str), f64> =
        now.figures.iter().map(|&(subject, name, value, _)| ((subject, name), value)).collect();
    for &(subject, name, was, unit) in &golden.figures {
        let is = rest.remove(&(subject, name));
        if is != Some(was) {
            comparison.differences.push(difference(subject, name, unit, Some(was), is));
        }
    }
    let mut added = Vec::new();
    for &(subject, name, is, unit) in now.figures.iter().filter(|one| rest.contains_key(&(one.0, one.1))) {
        if golden.predates(subject, name, possible) {
            added.push(format!("{subject}: {name}"));
        } else {
            comparison.differences.push(difference(subject, name, unit, None, Some(is)));
        }
    }
    Ok((comparison, added))
}

impl Comparison {
    /// Whether nothing differs by more than is tolerated.
    pub fn holds(&self) -> bool {
        self.settings.is_empty() && self.differences.iter().all(|difference| difference.tolerated)
    }

    /// The differences as a table, a line each, those that are not tolerated marked; empty if there are none.
    pub fn text(&self) -> String {
        let mut text: String = self.settings.iter().map(|setting| format!("! {setting}\n")).collect();
        if self.differences.is_empty() {
            return text;
        }
        let header = Difference { cells: ["figure", "golden", "now", "change"].map(str::to_owned), tolerated: true };
        let rows = || std::iter::once(&header).chain(&self.differences);
        let width = |column: usize| rows().map(|row| row.cells[column].chars().count()).max().unwrap_or(0);
        let [a, b, c, d] = [0, 1, 2, 3].map(width);
        for Difference { cells: [figure, golden, now, change], tolerated } in rows() {
            let mark = if *tolerated { ' ' } else { '!' };
            let line = format!("{mark} {figure:a$}  {golden:>b$}  {now:>c$}  {change:>d$}");
            text.push_str(line.trim_end());
            text.push('\n');
        }
        text
    }
}

/// "+17.9 %", "−0.50 %".
fn signed(percent: f64) -> String {
    let sign = if percent > 0.0 { "+" } else { "" };
    format!("{sign}{} %", words::figure(percent))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn a_text_that_can_be_read() {
        insta::assert_snapshot!(text(&sample::quiet()), @r"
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
    fn nothing_differs_from_itself() {
        for results in [sample::outage(), sample::quiet(), sample::cluster()] {
            let text = text(&results);
            let comparison = compare(&text, &text, 0.0).expect("readable");
            assert!(comparison.holds() && comparison.figures > 5 && comparison.text().is_empty());
        }
    }

    #[test]
    fn what_changed_is_told_figure_by_figure() {
        let golden = text(&sample::quiet());
        let mut results = sample::quiet();
        results.digest += 1;
        let metric =
            |name: &str| results.figures.iter().position(|figure| figure.metric.name == name).expect("measured");
        let (p50, p99, failed, requests) =
            (metric("latency.p50"), metric("latency.p99"), metric("failed"), metric("requests"));
        results.figures[p50].value *= 1.02;
        results.figures[p99].value *= 0.9;
        results.figures[failed].value = 12.0;
        results.figures[requests].metric.name = "asked".to_owned();
        let comparison = compare(&golden, &text(&results), 0.05).expect("readable");
        assert!(!comparison.holds());
        insta::assert_snapshot!(comparison.text(), @r"
          figure                                   golden              now   change
        ! workload visitors: requests     75,600 requests             none
        ! workload visitors: failed            0 requests      12 requests
          workload visitors: latency.p50           800 µs           816 µs  +2.00 %
        ! workload visitors: latency.p99          4.24 ms          3.82 ms  −10.0 %
        ! workload visitors: asked                   none  75,600 requests
        ");
        results.figures = sample::quiet().figures;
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
    fn what_is_no_snapshot_is_said_so() {
        assert_eq!(
            compare("scenario: x\n[run]\nlatency\n", "", 0.0).map_err(|said| said.contains("line 3")),
            Err(true)
        );
        assert!(compare("hello\n", "", 0.0).is_err());
    }
}
