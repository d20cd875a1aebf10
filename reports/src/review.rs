//! Formats the result of `gameday review` for a terminal, as a pull request comment and as JUnit XML.

use crate::format::printable;
use crate::junit::attribute;
use crate::terminal::paragraph;

/// The maximum number of entries shown per section. The first value applies to shortened sections in a terminal, and
/// the second to a pull request comment, which GitHub limits to 65,536 characters.
const ENTRIES_MAX: (usize, usize) = (10, 25);
/// The maximum number of details listed under one entry in a pull request comment.
const DETAILS_MAX: usize = 4;

/// The review of a change, as text that is ready to lay out.
#[derive(Clone, Debug)]
pub struct Report {
    verdict: &'static str,
    summary: String,
    sections: Vec<Section>,
    cases: Vec<(String, Outcome)>,
}

/// A titled list of entries in a review report.
#[derive(Clone, Debug)]
pub struct Section {
    title: &'static str,
    entries: Vec<Entry>,
    is_shortened: bool,
}

/// One item in a review report, such as a configuration change or a finding, with its details.
#[derive(Clone, Debug)]
pub struct Entry {
    place: String,
    text: String,
    /// The details, each with the command that reproduces it.
    details: Vec<(String, Option<String>)>,
}

/// The result of a test case.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// The test case passed.
    Passed,
    /// The test case failed, for this reason.
    Failed(String),
    /// The test case was inconclusive, for this reason.
    Inconclusive(String),
}

impl Entry {
    /// Creates an entry with `text`. `place` is the file and line that it refers to, and may be empty.
    pub fn new(place: &str, text: &str) -> Entry {
        Entry { place: printable(place).to_string(), text: printable(text).to_string(), details: Vec::new() }
    }

    /// Adds `detail`, if there is one, with the command that reproduces it.
    #[must_use]
    pub fn with(mut self, detail: Option<String>, command: Option<String>) -> Entry {
        self.details.extend(detail.map(|text| (printable(&text).to_string(), command)));
        self
    }
}

impl Section {
    /// Creates a section. The report omits it if it has no entries.
    pub fn new(title: &'static str, entries: Vec<Entry>) -> Section {
        Section { title, entries, is_shortened: false }
    }

    /// Marks this section as shortened, so that terminal output shows only its first few entries.
    #[must_use]
    pub fn shortened(self) -> Section {
        Section { is_shortened: true, ..self }
    }

    /// Returns the first `count` entries, and the number of entries left out.
    fn first(&self, count: usize) -> (&[Entry], usize) {
        (&self.entries[..count.min(self.entries.len())], self.entries.len().saturating_sub(count))
    }
}

impl Report {
    /// Creates a report. `summary` explains the `verdict`, and `cases` holds the name and result of each JUnit test
    /// case.
    pub fn new(
        (verdict, summary): (&'static str, &str),
        mut sections: Vec<Section>,
        cases: Vec<(String, Outcome)>,
    ) -> Report {
        sections.retain(|section| !section.entries.is_empty());
        Report { verdict, summary: printable(summary).to_string(), sections, cases }
    }

    /// Formats the report for a terminal of `width` columns. Unless `is_whole` is set, each entry shows only one
    /// reproduction command.
    pub fn text(&self, width: usize, is_whole: bool) -> String {
        let mut text = paragraph("", &format!("{}: {}", self.verdict.to_uppercase(), self.summary), width);
        for section in &self.sections {
            text += &format!("\n{}\n", section.title.to_uppercase());
            let (entries, more) =
                section.first(if section.is_shortened && !is_whole { ENTRIES_MAX.0 } else { usize::MAX });
            for Entry { place, text: statement, details } in entries {
                text += &paragraph(
                    "  ",
                    &if place.is_empty() { statement.clone() } else { format!("{place}: {statement}") },
                    width,
                );
                for (index, (detail, command)) in details.iter().enumerate() {
                    text += &paragraph("    - ", detail, width);
                    text.extend(
                        command.iter().filter(|_| is_whole || index == 0).map(|command| format!("      {command}\n")),
                    );
                }
            }
            text.extend((more > 0).then(|| format!("  and {more} more; --verbose lists all\n")));
        }
        text
    }

    /// The pull request comment. User-supplied names are escaped, so they cannot create mentions, links or formatting.
    pub fn markdown(&self) -> String {
        let (first, rest) = self.summary.split_at(self.summary.chars().next().map_or(0, char::len_utf8));
        let summary = prose(&(first.to_uppercase() + rest));
        let mut text = format!("## gameday review: {}\n\n{summary}\n", self.verdict);
        for section in &self.sections {
            text += &format!("\n### {}\n\n", section.title);
            let (entries, more) = section.first(ENTRIES_MAX.1);
            for Entry { place, text: statement, details } in entries {
                text += &format!("- {}\n", [code(place), prose(statement)].join(" ").trim());
                for (detail, command) in details.iter().take(DETAILS_MAX) {
                    text += &format!("  - {}\n", prose(detail));
                    text.extend(command.iter().map(|command| format!("    - Reproduce: {}\n", code(command))));
                }
                text.extend(
                    (details.len() > DETAILS_MAX).then(|| format!("  - and {} more\n", details.len() - DETAILS_MAX)),
                );
            }
            text.extend((more > 0).then(|| format!("- and {more} more, in `review.json`\n")));
        }
        text
    }

    /// The test cases as JUnit XML. An inconclusive case is skipped, or fails if `is_strict` is set.
    pub fn junit(&self, is_strict: bool) -> String {
        let element = |outcome: &Outcome| match outcome {
            Outcome::Passed => None,
            Outcome::Inconclusive(reason) if !is_strict => Some(("skipped", attribute(reason))),
            Outcome::Failed(reason) | Outcome::Inconclusive(reason) => Some(("failure", attribute(reason))),
        };
        let count =
            |name: &str| self.cases.iter().filter_map(|case| element(&case.1)).filter(|child| child.0 == name).count();
        let counts = format!(
            r#"tests="{}" failures="{}" errors="0" skipped="{}""#,
            self.cases.len(),
            count("failure"),
            count("skipped")
        );
        let case = |(name, outcome): &(String, Outcome)| {
            let inner =
                element(outcome).map(|(tag, message)| format!("<{tag} message=\"{message}\"/>")).unwrap_or_default();
            format!("    <testcase classname=\"review\" name=\"{}\">{inner}</testcase>\n", attribute(name))
        };
        let cases: String = self.cases.iter().map(case).collect();
        let suite = format!("  <testsuite name=\"review\" {counts}>\n{cases}  </testsuite>\n");
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"gameday\" {counts}>\n{suite}</testsuites>\n"
        )
    }
}

/// `text` as a Markdown code span.
fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{}`", printable(text).replace('`', "'")) }
}

/// Wraps in a code span each word of `text` that Markdown or GitHub could interpret as markup.
fn prose(text: &str) -> String {
    let word = |word: &str| {
        let opened = word.trim_start_matches('(');
        let inner = opened.trim_end_matches([')', '.', ',', ':', ';']);
        let is_number =
            inner.trim_end_matches('%').chars().all(|letter| letter.is_ascii_digit() || ".,".contains(letter));
        let is_word = inner.split(['-', '\'']).all(|part| !part.is_empty() && part.chars().all(char::is_alphabetic));
        let is_amount = inner.len() < 7 && inner.chars().all(char::is_alphanumeric);
        match is_number || is_word || is_amount {
            true => word.to_owned(),
            false => {
                [&word[..word.len() - opened.len()], &code(inner.trim_matches('`')), &opened[inner.len()..]].concat()
            }
        }
    };
    text.split_whitespace().map(word).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::prose;

    #[test]
    fn words_that_github_could_read_as_markup_are_wrapped_in_code_spans() {
        let plain = "If the start-up of web takes 30s: 9.20 failed requests (before: 0, or 1.5%).";
        assert_eq!(prose(plain), plain);
        let marked = "@team, #12 (www.example.com) GH-1 :smile: *a* `b` <i> a1b2c3d";
        assert_eq!(prose(marked), "`@team`, `#12` (`www.example.com`) `GH-1` `:smile`: `*a*` `b` `<i>` `a1b2c3d`");
    }
}
