//! The outcome of `gameday test`, as terminal text, JUnit XML and Markdown. [`html::suite`](crate::html::suite) has the
//! page.

use std::fmt::Write as _;

use serde::Serialize;
use sim_core::condition::{self, Condition};
use sim_core::results::{Check, Verdict};

use crate::junit::attribute;
use crate::markdown::plain;
use crate::terminal::paragraph;
use crate::{check_descriptions, format, verdict};

/// The most tests that the Markdown summary explains, and the most that its table lists. GitHub limits its size.
const MARKDOWN_MAX: (usize, usize) = (50, 1_000);

/// The outcomes of all tests.
#[derive(Clone, Debug, Serialize)]
pub struct Suite {
    /// The worst verdict. A changed snapshot fails, and an invalid file is inconclusive.
    pub verdict: Verdict,
    /// The tests, in the order of their files.
    pub tests: Vec<Outcome>,
    /// The files that were not tested, because others only extend them.
    pub extended: Vec<String>,
}

/// The outcome of one test.
#[derive(Clone, Debug, Serialize)]
pub struct Outcome {
    /// The file and the combination, as in `shop.ron::staging::zone`.
    pub name: String,
    /// The scenario file.
    pub file: String,
    /// The result.
    pub status: Status,
    /// The number of replications. It is 0 if the test did not run.
    pub replications: u32,
    /// How rare a harm the replications could have missed, if the scenario passes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// The results of the checks.
    pub checks: Vec<Check>,
    /// Why the test does not pass, as clauses.
    pub reasons: Vec<String>,
    /// How the test differs from its snapshot.
    pub changes: Vec<String>,
    /// The command that repeats the test with a full report. Empty if the test did not run.
    pub command: String,
    /// Labelled facts about its typical incident, such as the root cause.
    #[serde(skip)]
    pub incident: Vec<(&'static str, String)>,
}

/// The result of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The scenario passes, and agrees with its snapshot if it has one.
    Pass,
    /// The scenario fails.
    Fail,
    /// The scenario is inconclusive.
    Inconclusive,
    /// The scenario passes, but differs from its snapshot.
    Changed,
    /// The scenario cannot be run.
    Invalid,
}

impl Status {
    pub(crate) const ALL: [Status; 5] =
        [Status::Pass, Status::Fail, Status::Inconclusive, Status::Changed, Status::Invalid];

    /// The status as a label, and as it is counted in a sentence.
    pub(crate) fn words(self) -> (&'static str, &'static str) {
        match self {
            Status::Pass => ("pass", "passed"),
            Status::Fail => ("fail", "failed"),
            Status::Inconclusive => ("inconclusive", "inconclusive"),
            Status::Changed => ("changed", "with a changed snapshot"),
            Status::Invalid => ("invalid", "invalid"),
        }
    }

    pub(crate) fn verdict(self) -> Verdict {
        match self {
            Status::Pass => Verdict::Pass,
            Status::Fail | Status::Changed => Verdict::Fail,
            Status::Inconclusive | Status::Invalid => Verdict::Inconclusive,
        }
    }
}

/// What a check requires: "users SLO (within 1s) at least 99%".
pub fn requirement(check: &Check) -> String {
    format!("{} {}, {}", check_descriptions::name(check), check.demand, check.during)
}

impl Outcome {
    /// The number of replications, with the bound of a pass.
    pub(crate) fn sample(&self) -> String {
        self.claim.clone().unwrap_or_else(|| self.replications.to_string())
    }

    /// The outcome of a test that has not run.
    pub fn new(name: &str, file: &str) -> Outcome {
        Outcome {
            name: name.to_owned(),
            file: file.to_owned(),
            status: Status::Inconclusive,
            replications: 0,
            claim: None,
            checks: Vec::new(),
            reasons: Vec::new(),
            changes: Vec::new(),
            command: String::new(),
            incident: Vec::new(),
        }
    }

    /// Takes the status and its reasons from the checks and conditions of an assessment.
    pub fn set_assessment(&mut self, checks: &[Check], conditions: &[Condition], replications: u32) {
        self.status = match condition::verdict(checks, conditions) {
            Verdict::Pass => Status::Pass,
            Verdict::Fail => Status::Fail,
            _ => Status::Inconclusive,
        };
        self.reasons = verdict::reasons(checks, conditions);
        (self.checks, self.replications) = (checks.to_vec(), replications);
    }

    /// The reasons, followed by the differences from the snapshot.
    pub(crate) fn findings(&self) -> Vec<String> {
        self.reasons.iter().cloned().chain(self.changes.iter().map(|change| format!("snapshot: {change}"))).collect()
    }
}

impl Suite {
    /// Collects the outcomes of `tests`.
    pub fn new(tests: Vec<Outcome>, extended: Vec<String>) -> Suite {
        let verdict = tests.iter().map(|test| test.status.verdict()).fold(Verdict::Pass, Verdict::worse);
        Suite { verdict, tests, extended }
    }

    pub(crate) fn count(&self, status: Status) -> usize {
        self.tests.iter().filter(|test| test.status == status).count()
    }

    pub(crate) fn failures(&self) -> impl Iterator<Item = &Outcome> {
        self.tests.iter().filter(|test| test.status != Status::Pass)
    }

    /// The totals: "6 tests: 5 passed, 1 failed".
    pub(crate) fn headline(&self) -> String {
        let shown = Status::ALL.into_iter().filter(|status| *status == Status::Pass || self.count(*status) > 0);
        let counts: Vec<String> = shown.map(|status| format!("{} {}", self.count(status), status.words().1)).collect();
        format!("{}: {}", format::plural(self.tests.len() as f64, "test"), counts.join(", "))
    }

    /// A line for each test, then the failures and the totals.
    pub fn text(&self, width: usize, color: bool) -> String {
        let widest = self.tests.iter().map(|test| test.status.words().0.len()).max().unwrap_or(0);
        let title = |test: &Outcome| {
            let label = format!("{:>widest$}", test.status.words().0.to_uppercase());
            let code = if test.status == Status::Pass { 32 } else { 31 };
            let label = if color { format!("\x1b[1;{code}m{label}\x1b[0m") } else { label };
            format!("{label}  {}", format::printable(&test.name))
        };
        let mut text = String::new();
        for test in &self.tests {
            let runs = match &test.claim {
                Some(claim) => format!(" ({claim})"),
                None if test.replications > 1 => format!(" ({} replications)", test.replications),
                None => String::new(),
            };
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{}{runs}", title(test));
        }
        for test in self.failures() {
            let _ = writeln!(text, "\n{}", title(test));
            text.extend(test.findings().iter().map(|finding| paragraph("  - ", &format::printable(finding), width)));
            let causes = test.incident.iter().filter(|_| test.status == Status::Fail);
            text.extend(causes.map(|(label, fact)| paragraph("  ", &format!("{label}: {fact}"), width)));
            text.extend((!test.command.is_empty()).then(|| format!("  {}\n", format::printable(&test.command))));
        }
        format!("{text}\n{}\n", self.headline())
    }

    /// The tests as JUnit XML, with a test case each.
    pub fn junit(&self) -> String {
        let errors = self.count(Status::Invalid);
        let failures = self.failures().count() - errors;
        let counts = format!(r#"tests="{}" failures="{failures}" errors="{errors}" skipped="0""#, self.tests.len());
        let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
        let _ = writeln!(xml, "<testsuites name=\"gameday\" {counts}>\n  <testsuite name=\"gameday test\" {counts}>");
        for test in &self.tests {
            let _ =
                write!(xml, r#"    <testcase classname="{}" name="{}""#, attribute(&test.file), attribute(&test.name));
            if test.status == Status::Pass {
                xml.push_str("/>\n");
                continue;
            }
            let element = if test.status == Status::Invalid { "error" } else { "failure" };
            let lines: Vec<String> =
                test.findings().iter().chain([&test.command]).map(|line| attribute(line)).collect();
            let (kind, message) = (test.status.words().0, &lines[0]);
            let _ = writeln!(
                xml,
                ">\n      <{element} type=\"{kind}\" message=\"{message}\">{}</{element}>\n    </testcase>",
                lines.join("\n")
            );
        }
        xml + "  </testsuite>\n</testsuites>\n"
    }

    /// The totals, the failures and a table of all tests, as Markdown for GitHub.
    pub fn markdown(&self) -> String {
        let mut text = format!("## gameday: {}\n\n", self.headline());
        for test in self.failures().take(MARKDOWN_MAX.0) {
            let _ = writeln!(text, "### {}: {}\n", plain(&test.name), test.status.words().0);
            text.extend(test.findings().iter().map(|finding| format!("- {}\n", plain(finding))));
            let _ = writeln!(text, "\n{}\n", plain(&test.command));
        }
        if !self.extended.is_empty() {
            let files = plain(&self.extended[..self.extended.len().min(MARKDOWN_MAX.0)].join(", "));
            let _ = writeln!(text, "These files are not tests, because others only extend them: {files}\n");
        }
        text.push_str("<details><summary>Tests</summary>\n\n| Test | Result | Replications |\n|---|---|---|\n");
        for test in self.tests.iter().take(MARKDOWN_MAX.1) {
            let _ = writeln!(text, "| {} | {} | {} |", plain(&test.name), test.status.words().0, test.sample());
        }
        let more = self.tests.len().saturating_sub(MARKDOWN_MAX.1);
        text.extend((more > 0).then(|| format!("| {more} more | | |\n")));
        text + "\n</details>\n\n"
    }
}
