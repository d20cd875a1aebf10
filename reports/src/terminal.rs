//! Formats a run ([`brief()`] or [`summary`]) or a study ([`study()`]) as text for a terminal.
//!
//! A run summary has labelled sections: the verdict, checks, incidents, other findings, requests and latency, then
//! tables and sparklines. In a narrow terminal, tables drop margins first, then less important columns.

mod availability;
mod brief;
mod chaos;
mod checks;
mod cluster;
mod journeys;
mod metric_tables;
mod overview;
mod release;
mod scorecard;
mod sparklines;
mod study;
mod table;

pub use availability::{availability, next_nine};
pub use brief::brief;
use sim_core::results::{Results, Verdict};
pub use study::{ranked_study, study, study_with_constraints};

use crate::{format, metrics_by_subject, summary};

/// The smallest width at which tables are legible, in columns.
const WIDTH_MIN: usize = 40;
/// The maximum width of a name in a table, in characters.
const NAME_MAX: usize = 28;
/// The spaces between table columns.
const GAP: usize = 2;
/// The maximum number of rows in a table. More would push the verdict off the screen.
const ROWS_MAX: usize = 24;

/// The full summary of a run in at most `width` columns (at least 40), with ANSI colours if `color` is set.
///
/// The last line is `Digest  <hex>` and ends with a line break. Control characters in names are replaced by spaces.
pub fn summary(results: &Results, width: usize, color: bool) -> String {
    let width = width.max(WIDTH_MIN);
    let pen = Pen { color };
    let mut sections = vec![overview::title(results, width, pen), overview::warning(results, width, pen)];
    sections.push(checks::section(results, checks::Listed::All, width, pen));
    sections.extend(overview::causes(results, usize::MAX, overview::Facts::ALL, width, pen));
    sections.extend(overview::findings(results, width, pen));
    sections.push(journeys::section(results, true, width, pen));
    sections.push(scorecard::section(results, width, pen));
    sections.push(overview::requests(results, overview::Latency::WithMargins, width, pen));
    let kinds = metrics_by_subject::kinds(results).into_iter();
    let kinds = kinds.filter(|kind| !metrics_by_subject::repeats_totals(results, kind));
    sections.extend(kinds.map(|kind| metric_tables::table(results, kind, width, pen)));
    sections
        .extend(metrics_by_subject::FREE_FORM_KINDS.map(|kind| metric_tables::own_metrics(results, kind, width, pen)));
    sections.push(release::section(results, width, pen));
    sections.extend(cluster::sections(results, width, pen));
    sections.extend(chaos::sections(results, width, pen));
    sections.push(sparklines::section(results, width, pen));
    // Explain ± only if it appears in the output, because a narrow terminal drops the margins of error.
    let margins = summary::margins(results).filter(|_| sections.iter().flatten().any(|line| line.contains('±')));
    let events = format!("{} simulated.", format::plural(results.events as f64, "event"));
    let notes = [Some(events), summary::warm_up(results), margins.map(str::to_owned)];
    let notes = wrapped(&notes.into_iter().flatten().collect::<Vec<_>>().join(" "), width);
    sections.push(notes.iter().map(|line| pen.paint(DIM, line)).collect());
    sections.push(vec![format!("Digest  {:016x}", results.digest)]);
    joined(sections)
}

/// Formats `prefix` followed by `text`, wrapped to `width` columns (at least 40) with a hanging indent. The result ends
/// with a line break.
pub fn paragraph(prefix: &str, text: &str, width: usize) -> String {
    let lines = wrapped(text, width.max(WIDTH_MIN).saturating_sub(display_width(prefix)).max(1));
    format!("{prefix}{}\n", lines.join(&format!("\n{:1$}", "", display_width(prefix))))
}

/// Formats `value` with its unit, in the same way as run summaries.
pub fn quantity(value: f64, unit: &str) -> String {
    format::quantity(value, unit)
}

/// Formats a value like [`quantity`], with enough digits to tell it from a `target` such as "below 250ms".
pub fn against_target(value: f64, unit: &str, target: &str) -> String {
    crate::format::against_limits(value, None, unit, &crate::check_descriptions::limits(target, unit))
}

/// The observed value of a check, as summaries show it.
pub fn observed(check: &sim_core::results::Check) -> String {
    crate::check_descriptions::format_value(check, false)
}

/// Joins the non-empty sections with blank lines, and ends with a line break.
fn joined(sections: Vec<Vec<String>>) -> String {
    let sections = sections.into_iter().filter(|lines| !lines.is_empty());
    sections.map(|lines| lines.join("\n") + "\n").collect::<Vec<_>>().join("\n")
}

const BOLD: &str = "1";
const DIM: &str = "2";
const RED: &str = "31";
const GREEN: &str = "32";
const YELLOW: &str = "33";

/// The ANSI code of a verdict's colour.
fn color_of(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Pass => GREEN,
        Verdict::Fail => RED,
        Verdict::Inconclusive => YELLOW,
    }
}

/// Applies ANSI styles if colour is enabled.
#[derive(Clone, Copy)]
struct Pen {
    color: bool,
}

impl Pen {
    fn paint(self, code: &str, text: &str) -> String {
        if self.color { format!("\u{1b}[{code}m{text}\u{1b}[0m") } else { text.to_owned() }
    }

    /// Formats `label` in the ANSI style `code`, followed by `text` starting at column `indent` and wrapped to `width`.
    ///
    /// If the indent is more than half the width, the text goes below the label instead.
    fn labelled(self, (code, label): (&str, &str), text: &str, indent: usize, width: usize) -> Vec<String> {
        if 2 * indent > width {
            return std::iter::once(self.paint(code, &cut(label, width))).chain(indented(text, 4, width)).collect();
        }
        let mut lines = indented(text, indent, width).into_iter();
        let first = lines.next().unwrap_or_default();
        let first = format!("{}{}", self.paint(code, label), first.get(display_width(label)..).unwrap_or_default());
        std::iter::once(first).chain(lines).collect()
    }
}

/// The number of columns that `text` takes, counting every character as one.
fn display_width(text: &str) -> usize {
    text.chars().count()
}

/// `text` without control characters, truncated to `width` columns.
fn cut(text: &str, width: usize) -> String {
    let text = format::printable(text);
    if display_width(&text) <= width {
        return text;
    }
    text.chars().take(width.saturating_sub(1)).chain(['…']).collect()
}

/// `text` wrapped to `width` columns, with `indent` spaces at the start of every line.
fn indented(text: &str, indent: usize, width: usize) -> Vec<String> {
    wrapped(text, width - indent).iter().map(|line| format!("{:indent$}{line}", "")).collect()
}

/// `text` in lines of at most `width` columns, broken at spaces. A longer word is truncated.
pub fn wrapped(text: &str, width: usize) -> Vec<String> {
    let words = Vec::from_iter(format::printable(text).split_whitespace().map(|word| cut(word, width)));
    if words.is_empty() {
        Vec::new()
    } else {
        filled(&words.join(" "), width, ["", ""]).lines().map(str::to_owned).collect()
    }
}

/// `text` broken at spaces into lines of at most `width` columns, with one prefix for the first line and one for the
/// others. A longer word stays whole.
pub fn filled(text: &str, width: usize, [first, others]: [&str; 2]) -> String {
    let options = textwrap::Options::new(width).initial_indent(first).subsequent_indent(others);
    textwrap::fill(text, options.break_words(false).word_splitter(textwrap::WordSplitter::NoHyphenation))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    #[test]
    fn outage_summary_renders_at_full_width() {
        insta::assert_snapshot!(summary(&run_fixtures::outage(), 120, false), @"
        Black Friday <rehearsal>: DEGRADED (1 incident; no checks)    30 min simulated, seed 42, 5 replications

        INCIDENT  0:10:00 to 0:15:00 (5 min), recovered
          Impact        30% error rate in workload crowd
          Replications  5 of 5 had an incident; replication 1 is described
          Preceded by   the fault Crash stock

        REQUESTS  10,267,055 in 5 replications (1,180 req/s), 277,300 failed (2.70%)
                  errors: 81% timeout, 19% queue full
        LATENCY   p50 40.0 ± 1.2 ms, p95 124.0 ± 3.7 ms, p99 212.0 ± 6.4 ms (successful requests, all workloads)

        WORKLOAD             requests  errors              p50             p95             p99        p99.9  main error
        crowd               1,853,411   2.97%    41.0 ± 1.2 ms  127.1 ± 3.8 ms  217.3 ± 6.5 ms  861 ± 26 ms  timeout (44,550)
          other errors: queue-full (10,450)
        partners & friends    200,000  0.230%  22.00 ± 0.66 ms   68.2 ± 2.0 ms  116.6 ± 3.5 ms  462 ± 14 ms  timeout (372)
          other errors: queue-full (88)

        SERVICE     requests   errors              p50              p95              p99           p99.9  CPU  main error
        shop       2,053,411    1.52%    39.0 ± 1.2 ms   120.9 ± 3.6 ms   206.7 ± 6.2 ms     819 ± 25 ms  31%  timeout (25,272)
          other errors: queue-full (5,928)
        payments   6,673,586   0.144%  12.00 ± 0.36 ms    37.2 ± 1.1 ms    63.6 ± 1.9 ms  252.0 ± 7.6 ms  11%  timeout (7,776)
          other errors: queue-full (1,824)
        stock     15,702,555  0.0260%   5.10 ± 0.15 ms  15.81 ± 0.47 ms  27.03 ± 0.81 ms  107.1 ± 3.2 ms  39%  timeout (3,304)
          other errors: queue-full (776)

        offered        ████████████▇▇▇▇▇▇▇▇▇▇▇▇▆▇▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▇▆▇▇▇▇▇▇▇▇▇▇▇▇█████████████  max 1,449 req/s
        failed         ▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁██▇███▇▇██▇█▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁  max 323 req/s
        p99 crowd      ▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▇███████████▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁  max 8.45 s
        replicas shop  ▅▅▅▅▅▅▅▅▅▅▅▅▅▅▅▅▆▆▆▆▆▆▆▆▆▆▆▆▇▇▇▇▇▇▇▇▇▇██████████████████████████████████  max 70
                       0:00:00                                                          0:30:00

        41,000,321 events simulated. Metrics exclude a warm-up of 1 min. ± is the half-width of the 95% confidence interval.

        Digest  123456789abcdef0
        ");
    }

    #[test]
    fn cluster_summary_has_replica_and_self_healing_tables() {
        let text = summary(&run_fixtures::cluster(), 100, false);
        let from = text.find("REPLICAS ").unwrap_or(0);
        let to = text.find("offered  ").unwrap_or(0);
        insta::assert_snapshot!(text[from..to].trim_end(), @"
        REPLICAS  mean  max desired  max ready  final desired  replica-hours  scale-outs  scale-ins
        shop      61.4           72         70             70           30.7          16          1

        SELF-HEALING            succeeded  failed  in progress  mean duration
        node lost: replace             58       1            1     5 min 43 s
        out of memory: restart          4       –            –         12.3 s

        RESOURCES
          nodes: 10.4 on average · 9.90 ready
          pods: 71 running · 2.50 pending · 0.310 terminating
          CPU: 88.0% requested · 41.2% used
          node-hours: 5.20 · cost: $12.30 · control plane commands: 1,832
        ");
    }

    #[test]
    fn healthy_run_summary_fits_a_narrow_terminal() {
        insta::assert_snapshot!(summary(&run_fixtures::quiet(), 60, false), @"
        hello: NO INCIDENTS (no checks)
        30 min simulated, seed 1, 1 replication

        REQUESTS  75,600 (42 req/s), none failed
        LATENCY   p50 800 µs, p95 2.48 ms, p99 4.24 ms (successful
                  requests)

        WORKLOAD  requests  errors     p50      p99    p99.9
        visitors    75,600      0%  800 µs  4.24 ms  16.8 ms

        offered  ████████████████████████████████  max 43.9 req/s
        p99      ████████████████████████████████  max 4.40 ms
                 0:00:00                  0:30:00

        302,400 events simulated.

        Digest  0000000000000007
        ");
    }

    #[test]
    fn checks_come_first_and_keep_their_verdicts_in_a_narrow_terminal() {
        let checks = |width| {
            let text = summary(&run_fixtures::checked(), width, false);
            let from = text.find("\nCHECKS").unwrap_or(0);
            let to = text.find("\nINCIDENT").unwrap_or(0);
            text[from..to].trim().to_owned()
        };
        insta::assert_snapshot!(checks(100), @"
        CHECKS
          FAIL          crowd SLO, during faults: 68.2 ± 2.1% of requests succeeded within 250ms (target: at
                        least 99.9%)
          INCONCLUSIVE  shop.cpu: 59.1 ± 1.3% (target: below 60%)
                        the interval crosses the limit; more replications narrow it
          PASS          crowd.latency.p99: 217.3 ± 6.5 ms (target: below 250ms)
          PASS          run.failed: 55,460 requests (target: below 60000)
        ");
        insta::assert_snapshot!(checks(60), @"
        CHECKS
          FAIL          crowd SLO, during faults: 68.2 ± 2.1% of
                        requests succeeded within 250ms (target: at
                        least 99.9%)
          INCONCLUSIVE  shop.cpu: 59.1 ± 1.3% (target: below 60%)
                        the interval crosses the limit; more
                        replications narrow it
          PASS          crowd.latency.p99: 217.3 ± 6.5 ms (target:
                        below 250ms)
          PASS          run.failed: 55,460 requests (target: below
                        60000)
        ");
    }

    #[test]
    fn sparklines_show_replicas_and_fault_periods() {
        let text = summary(&run_fixtures::cluster(), 80, false);
        let from = text.find("\noffered ").unwrap_or(0);
        insta::assert_snapshot!(text[from..].trim(), @"
        offered        ████████▇▇▇▇▇▇▇▇▇▆▆▆▆▆▆▆▆▆▆▆▆▇▇▇▇▇▇▇▇▇████████  max 1,449 req/s
        failed         ▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁████████▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁  max 323 req/s
        p99 crowd      ▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▇███████▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁  max 8.45 s
        replicas shop  ▅▅▅▅▅▅▅▅▅▅▆▆▆▆▆▆▆▆▇▇▇▇▇▇██████████████████████  max 70
        faults         ·······▒·······▒▒▒▒▒▒▒▒·······················
                       0:00:00                                0:30:00

        41,000,321 events simulated. Metrics exclude a warm-up of 1 min. ± is the
        half-width of the 95% confidence interval.

        Digest  123456789abcdef0
        ");
    }

    #[test]
    fn no_line_exceeds_the_terminal_width() {
        for results in [
            run_fixtures::outage(),
            run_fixtures::quiet(),
            run_fixtures::cluster(),
            run_fixtures::checked(),
            run_fixtures::scored(),
            run_fixtures::explained(),
        ] {
            for width in 0..130 {
                let text = summary(&results, width, false);
                let widest = text.lines().map(display_width).max().unwrap_or(0);
                assert!(widest <= width.max(WIDTH_MIN), "{widest} > {width}:\n{text}");
            }
        }
    }

    #[test]
    fn colour_only_adds_escape_codes_and_names_cannot_inject_them() {
        let mut results = run_fixtures::checked();
        results
            .figures
            .iter_mut()
            .for_each(|metric| metric.metric.subject = metric.metric.subject.replace("crowd", "\u{1b}[31mred"));
        let plain = summary(&results, 100, false);
        assert!(!plain.contains('\u{1b}'));
        let mut stripped = summary(&results, 100, true);
        for code in ["\u{1b}[0m", "\u{1b}[1m", "\u{1b}[2m", "\u{1b}[31m", "\u{1b}[32m", "\u{1b}[33m"] {
            stripped = stripped.replace(code, "");
        }
        assert_eq!(stripped, plain);
    }

    #[test]
    fn incident_section_labels_the_root_cause_and_its_effects() {
        let text = summary(&run_fixtures::explained(), 100, false);
        insta::assert_snapshot!(text[..text.find("\nWORKLOAD").unwrap_or(0)].trim(), @r"
        Black Friday <rehearsal>: DEGRADED (1 incident and data loss; no checks)
        30 min simulated, seed 42, 1 replication

        Warning: 4 inputs are placeholders, marked `// guess` in the scenario file. Replace them with
        measured values.

        INCIDENT  0:10:00 to 0:15:00 (5 min), recovered
          Impact              30% error rate in workload crowd
          Preceded by         the fault Crash stock
          Root cause          replicas of stock are slow
                              - service time rose from 5.10 ms to 19.0 ms
          Effect              stock is saturated from 0:10:01
                              - load 2,460 req/s, capacity 1,600 req/s
                              - load amplified 3.0x by retries from shop
          Metastable failure  from 0:11:00 demand is only 702 req/s, but retries sustain the overload
          Alerts              HighErrorRate fired after 1 min 45 s; on-call was notified after 2 min 15 s

        DATA LOSS
          6,055 acknowledged writes to orders were lost.

        CLUSTER
          shop: 40 to 70 replicas, 30.7 replica-hours, 16 scale-outs, 1 scale-in.
          Self-healing: 58 of 60 pods replaced (node lost), 1 in progress, 5 min 43 s on average; 4 of 4
            pods restarted (out of memory), 12.3 s on average.
          Cost: $12.30 for 5.20 node-hours.

        REQUESTS  2,053,411 (1,180 req/s), 55,460 failed (2.70%)
                  errors: 81% timeout, 19% queue full
        LATENCY   p50 40.0 ± 1.2 ms, p95 124.0 ± 3.7 ms, p99 212.0 ± 6.4 ms (successful requests, all
                  workloads)
        ");
    }
}
