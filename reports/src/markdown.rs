//! Formats a run as Markdown for a GitHub Actions job summary.

use std::fmt::Write as _;

use sim_core::metric_value::MetricValue;
use sim_core::order::Order;
use sim_core::results::{Check, Mark, Results, Score, Verdict};

use crate::metrics_by_subject::{self, PERCENTILES, Row};
use crate::summary::{margins, summarise};
use crate::{check_descriptions, format};

/// The maximum number of rows in each table of services, workloads and so on.
const SUBJECTS_MAX: usize = 20;

/// The summary of a run: its findings, checks and scorecard, and a collapsed section of metrics. `command` is the
/// command line that reproduces the run.
pub fn summary(results: &Results, command: &str) -> String {
    let summary = summarise(results);
    let mut text = format!("## {}\n\n**{}**\n", plain(&results.scenario), plain(&summary.headline));
    for detail in &summary.details {
        // Writing to a String cannot fail.
        let _ = write!(text, "{}{}", if text.ends_with("**\n") { "\n- " } else { "- " }, plain(detail) + "\n");
    }
    if !results.checks.is_empty() {
        text.push_str("\n| | Check | Target | Window | Observed |\n|---|---|---|---|---|\n");
        results.checks.iter().for_each(|check| text.push_str(&row(results, check)));
    }
    if !results.scorecard.is_empty() {
        text.push_str("\n| | Principle | Finding | Suggested change |\n|---|---|---|---|\n");
        results.scorecard.iter().for_each(|score| text.push_str(&scored(score)));
        text.extend(check_descriptions::resilience_score(results).map(|score| format!("\n{score}.\n")));
    }
    text.push_str("\n<details><summary>Metrics</summary>\n\n");
    for kind in std::iter::once("run").chain(metrics_by_subject::kinds(results)) {
        text.push_str(&table(kind, &metrics_by_subject::rows(results, kind)));
    }
    for kind in metrics_by_subject::FREE_FORM_KINDS {
        let subjects = metrics_by_subject::describe_subjects(results, kind);
        if subjects.is_empty() {
            continue;
        }
        let _ = writeln!(text, "| {kind} | metrics |\n|---|---|");
        for (name, values) in subjects.into_iter().take(SUBJECTS_MAX) {
            let _ = writeln!(text, "| {} | {} |", plain(name), plain(&values.join(" · ")));
        }
        // Add a blank line, which Markdown requires to end a table.
        text.push('\n');
    }
    if let Some(margins) = margins(results) {
        let _ = writeln!(text, "{margins}\n");
    }
    let _ = write!(
        text,
        "</details>\n\n`{}` · seed {} · {} · digest {:016x}\n",
        command.replace('`', "'"),
        results.seed,
        crate::summary::sample::text(results),
        results.digest
    );
    text
}

fn row(results: &Results, check: &Check) -> String {
    let sign = match check.verdict {
        Verdict::Pass => "✅",
        Verdict::Fail => "❌",
        Verdict::Inconclusive => "❔",
    };
    let because = if check.reason.is_empty() { String::new() } else { format!(" ({})", check.reason) };
    let cells = [&check_descriptions::name(check), check_descriptions::target(check), &check.during].map(plain);
    format!(
        "| {sign} {} | {} | {} |\n",
        check.verdict.label().to_uppercase(),
        cells.join(" | "),
        plain(&(check_descriptions::observed(results, check, true) + &because))
    )
}

fn scored(score: &Score) -> String {
    let sign = match score.mark {
        Mark::Kept => "✅",
        Mark::InPart => "🟡",
        Mark::Not => "❌",
        Mark::Void | Mark::Unmeasured => "➖",
    };
    let cells = [&format::capitalised(&score.principle), &score.finding, &score.advice].map(|cell| plain(cell));
    format!("| {sign} {} | {} |\n", check_descriptions::mark(score.mark), cells.join(" | "))
}

/// Formats a table of request counts, error rates and latencies, with failing rows first. Returns an empty string if no
/// row has requests.
fn table(kind: &str, rows: &[Row<'_>]) -> String {
    let mut rows: Vec<&Row<'_>> = rows.iter().filter(|row| row.requests.is_some()).collect();
    rows.order_by_key(|row| !row.is_failing());
    rows.truncate(SUBJECTS_MAX);
    if rows.is_empty() {
        return String::new();
    }
    let shown = |metric: Option<&MetricValue>| {
        metric.map_or(format::MISSING.to_owned(), |metric| {
            format::with_margin(metric.value, metrics_by_subject::interval(metric), &metric.metric.unit)
        })
    };
    let headings: Vec<&str> = PERCENTILES.iter().map(|(_, heading)| *heading).collect();
    let mut text =
        format!("| {kind} | requests | errors | {} |\n|---|--:|--:|--:|--:|--:|--:|\n", headings.join(" | "));
    for row in rows {
        let requests = row.requests.map_or(format::MISSING.to_owned(), |metric| format::count(metric.value));
        let errors = row.error_rate().map_or(format::MISSING.to_owned(), format::percent);
        let percentiles = row.percentiles.map(shown).join(" | ");
        let _ = writeln!(
            text,
            "| {} | {requests} | {errors} | {percentiles} |",
            plain(if kind == "run" { "total" } else { row.subject })
        );
    }
    text + "\n"
}

/// `text` on one line, with Markdown and HTML syntax escaped. `@team` becomes a code span, so that GitHub does not
/// notify that team.
pub(crate) fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let text = format::printable(text);
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '@' => {
                plain.push_str("`@");
                plain.extend(std::iter::from_fn(|| letters.next_if(|c| c.is_alphanumeric() || "@-_/".contains(*c))));
                plain.push('`');
            }
            '&' => plain.push_str("&amp;"),
            '<' => plain.push_str("&lt;"),
            '|' | '*' | '_' | '`' | '[' | ']' | '\\' | '#' => plain.extend(['\\', letter]),
            other => plain.push(other),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    #[test]
    fn a_mention_becomes_a_code_span() {
        assert_eq!(plain("ask @org/on_call, or @a@b|c"), "ask `@org/on_call`, or `@a@b`\\|c");
    }

    #[test]
    fn checks_come_first_and_metrics_are_collapsed() {
        insta::assert_snapshot!(summary(&run_fixtures::checked(), "gameday run x.ron"), @"
        ## Black Friday &lt;rehearsal>

        **1 of 4 checks failed. crowd SLO, during faults: 68.2% of requests succeeded within 250ms (target: at least 99.9%).**

        - Incident from 0:10:00 to 0:15:00 (5 min), recovered: 30% error rate in workload crowd. Replications: 5 of 5 had an incident; replication 1 is described. Preceded by: the fault Crash stock.
        - 2.70% of 10,267,055 requests in 5 replications of 29 min failed (81% timeout, 19% queue full).
        - Metrics exclude a warm-up of 1 min.

        | | Check | Target | Window | Observed |
        |---|---|---|---|---|
        | ✅ PASS | crowd.latency.p99 | below 250ms | whole run | 217.3 ± 6.5 ms |
        | ❌ FAIL | crowd SLO (within 250ms) | at least 99.9% | during faults | 68.2 ± 2.1% |
        | ❔ INCONCLUSIVE | shop.cpu | below 60% | whole run | 59.1 ± 1.3% (the interval crosses the limit; more replications narrow it) |
        | ✅ PASS | run.failed | below 60000 | whole run | 55,460 requests |

        <details><summary>Metrics</summary>

        | run | requests | errors | p50 | p95 | p99 | p99.9 |
        |---|--:|--:|--:|--:|--:|--:|
        | total | 2,053,411 | 2.70% | 40.0 ± 1.2 ms | 124.0 ± 3.7 ms | 212.0 ± 6.4 ms | 840 ± 25 ms |

        | workload | requests | errors | p50 | p95 | p99 | p99.9 |
        |---|--:|--:|--:|--:|--:|--:|
        | crowd | 1,853,411 | 2.97% | 41.0 ± 1.2 ms | 127.1 ± 3.8 ms | 217.3 ± 6.5 ms | 861 ± 26 ms |
        | partners &amp; friends | 200,000 | 0.230% | 22.00 ± 0.66 ms | 68.2 ± 2.0 ms | 116.6 ± 3.5 ms | 462 ± 14 ms |

        | service | requests | errors | p50 | p95 | p99 | p99.9 |
        |---|--:|--:|--:|--:|--:|--:|
        | shop | 2,053,411 | 1.52% | 39.0 ± 1.2 ms | 120.9 ± 3.6 ms | 206.7 ± 6.2 ms | 819 ± 25 ms |
        | stock | 15,702,555 | 0.0260% | 5.10 ± 0.15 ms | 15.81 ± 0.47 ms | 27.03 ± 0.81 ms | 107.1 ± 3.2 ms |
        | payments | 6,673,586 | 0.144% | 12.00 ± 0.36 ms | 37.2 ± 1.1 ms | 63.6 ± 1.9 ms | 252.0 ± 7.6 ms |

        ± is the half-width of the 95% confidence interval.

        </details>

        `gameday run x.ron` · seed 42 · 5 replications · digest 123456789abcdef0
        ");
    }
}
