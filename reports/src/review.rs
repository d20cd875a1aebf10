//! Formats the result of `gameday review` or `gameday audit` for a terminal, as a pull request comment, and as JUnit XML,
//! SARIF and HTML.

mod sarif;

use sim_core::results::Verdict;

use crate::format::printable;
use crate::junit::attribute;
use crate::terminal::paragraph;

/// The maximum number of entries shown per section. The first value applies to shortened sections in a terminal, and
/// the second to a pull request comment, which GitHub limits to 65,536 characters.
const ENTRIES_MAX: (usize, usize) = (10, 25);
/// The maximum number of details listed under one entry in a pull request comment.
const DETAILS_MAX: usize = 6;

/// The review of a change, as text that is ready to lay out.
#[derive(Clone, Debug)]
pub struct Report {
    /// The subcommand that made the report.
    pub(crate) command: &'static str,
    /// The verdict in a few words.
    pub(crate) verdict: &'static str,
    /// The verdict that sets the colour of the page.
    pub(crate) colour: Verdict,
    pub(crate) summary: String,
    /// The headings of the table of before and after, and then its rows.
    pub(crate) table: Vec<[String; 4]>,
    pub(crate) sections: Vec<Section>,
    pub(crate) cases: Vec<(String, Outcome)>,
    /// The last two columns of each row of the table, as fractions from 0 to 1. NaN stands for a missing one.
    pub(crate) harm: Vec<[f64; 2]>,
    /// The labelled counts on the first screen of the page, and its next step with a command.
    pub(crate) numbers: Vec<(&'static str, usize)>,
    pub(crate) next: Option<(String, String)>,
}

/// A titled list of entries in a review report.
#[derive(Clone, Debug)]
pub struct Section {
    pub(crate) title: &'static str,
    pub(crate) entries: Vec<Entry>,
    is_shortened: bool,
    /// The SARIF level of the entries, if they are results.
    pub(crate) level: Option<&'static str>,
}

/// One item in a review report, such as a configuration change or a finding, with its details.
#[derive(Clone, Debug)]
pub struct Entry {
    pub(crate) place: String,
    pub(crate) text: String,
    pub(crate) details: Vec<Detail>,
    /// The lines of a diff.
    pub(crate) diff: Vec<String>,
    /// The file and line, for tools.
    location: Option<(String, Option<u64>)>,
    /// The kind of finding and its id, for tools.
    identity: Option<(&'static str, String)>,
}

/// A remark on an [`Entry`].
#[derive(Clone, Debug)]
pub(crate) struct Detail {
    pub(crate) label: Option<&'static str>,
    pub(crate) text: String,
    /// The command that reproduces it.
    pub(crate) command: Option<String>,
}

impl Detail {
    /// The text after its label.
    pub(crate) fn sentence(&self) -> String {
        self.label.map_or_else(|| self.text.clone(), |label| format!("{label}: {}", self.text))
    }
}

/// The result of a test case.
#[derive(Clone, Debug, PartialEq, Eq)]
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
        Entry {
            place: printable(place).to_string(),
            text: printable(text).to_string(),
            details: Vec::new(),
            diff: Vec::new(),
            location: None,
            identity: None,
        }
    }

    /// Adds the file and line that the entry is about.
    #[must_use]
    pub fn at(self, file: &str, line: Option<u64>) -> Entry {
        Entry { location: Some((file.to_owned(), line)), ..self }
    }

    /// Adds the kind of finding, and an id that stays the same from one run to the next.
    #[must_use]
    pub fn identified(self, kind: &'static str, id: &str) -> Entry {
        Entry { identity: Some((kind, id.to_owned())), ..self }
    }

    /// Adds the lines of a diff.
    #[must_use]
    pub fn with_diff<'a>(self, lines: impl IntoIterator<Item = &'a str>) -> Entry {
        Entry { diff: lines.into_iter().map(printable).collect(), ..self }
    }

    /// Adds `detail`, if there is one, with the command that reproduces it.
    #[must_use]
    pub fn with(mut self, detail: Option<String>, command: Option<String>) -> Entry {
        self.details.extend(detail.map(|text| Detail { label: None, text: printable(&text), command }));
        self
    }

    /// Adds `detail`, if there is one, after a `label` such as "Remedy".
    #[must_use]
    pub fn with_labelled(mut self, label: &'static str, detail: Option<String>) -> Entry {
        self.details.extend(detail.map(|text| Detail { label: Some(label), text: printable(&text), command: None }));
        self
    }
}

impl Section {
    /// Creates a section. The report omits it if it has no entries.
    pub fn new(title: &'static str, entries: Vec<Entry>) -> Section {
        Section { title, entries, is_shortened: false, level: None }
    }

    /// Makes the entries SARIF results of this `level`: `error`, `warning` or `note`.
    #[must_use]
    pub fn at_level(self, level: &'static str) -> Section {
        Section { level: Some(level), ..self }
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
        Report {
            command: "review",
            verdict,
            colour: Verdict::Inconclusive,
            summary: printable(summary).to_string(),
            table: Vec::new(),
            sections,
            cases,
            harm: Vec::new(),
            numbers: Vec::new(),
            next: None,
        }
    }

    /// Makes this the report of another subcommand than `review`.
    #[must_use]
    pub fn of_command(self, command: &'static str) -> Report {
        Report { command, ..self }
    }

    /// Sets the verdict that gives the page its colour.
    #[must_use]
    pub fn coloured(self, colour: Verdict) -> Report {
        Report { colour, ..self }
    }

    /// Adds a table whose last two columns are the harm before and after. Each row has its cells and those two as fractions.
    /// Without `rows`, there is no table.
    #[must_use]
    pub fn with_table(self, headings: [&str; 4], rows: Vec<([String; 4], [f64; 2])>) -> Report {
        let headings = (!rows.is_empty()).then(|| headings.map(str::to_owned));
        let (rows, harm): (Vec<_>, _) = rows.into_iter().unzip();
        let table = headings.into_iter().chain(rows).map(|row| row.map(|cell| printable(&cell))).collect();
        Report { table, harm, ..self }
    }

    /// Adds labelled counts to the page, and its next step: a sentence, and a command that may be empty.
    #[must_use]
    pub fn with_answer(self, numbers: Vec<(&'static str, usize)>, (text, command): (&str, &str)) -> Report {
        Report { numbers, next: Some((text.to_owned(), command.to_owned())), ..self }
    }

    /// The report as a self-contained page.
    pub fn html(&self) -> String {
        crate::html::review(self)
    }

    fn aligned_table(&self) -> String {
        let width = |column: usize| self.table.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let [first, second, third, fourth] = [0, 1, 2, 3].map(width);
        let line = |[name, measure, before, after]: &[String; 4]| {
            format!("  {name:first$}  {measure:second$}  {before:>third$}  {after:>fourth$}\n")
        };
        self.table.first().map(|_| "\n".to_owned()).into_iter().chain(self.table.iter().map(line)).collect()
    }

    fn markdown_table(&self) -> String {
        let line = |row: &[String; 4]| {
            format!("| {} |\n", row.each_ref().map(|cell| prose(cell).replace('|', "\\|")).join(" | "))
        };
        let Some((headings, rows)) = self.table.split_first() else { return String::new() };
        let more = (rows.len() > ENTRIES_MAX.1).then(|| format!("| and {} more | | | |\n", rows.len() - ENTRIES_MAX.1));
        let rows: String = rows.iter().take(ENTRIES_MAX.1).map(line).chain(more).collect();
        format!("\n{}|---|---|---:|---:|\n{rows}", line(headings))
    }

    /// Formats the report for a terminal of `width` columns. Unless `is_whole` is set, each entry shows only one
    /// reproduction command.
    pub fn text(&self, width: usize, is_whole: bool) -> String {
        let mut text = paragraph("", &format!("{}: {}", self.verdict.to_uppercase(), self.summary), width);
        text += &self.aligned_table();
        for section in &self.sections {
            text += &format!("\n{}\n", section.title.to_uppercase());
            let (entries, more) =
                section.first(if section.is_shortened && !is_whole { ENTRIES_MAX.0 } else { usize::MAX });
            for Entry { place, text: statement, details, diff, .. } in entries {
                text += &paragraph(
                    "  ",
                    &if place.is_empty() { statement.clone() } else { format!("{place}: {statement}") },
                    width,
                );
                for (index, detail) in details.iter().enumerate() {
                    text += &paragraph("    - ", &detail.sentence(), width);
                    text.extend(
                        detail
                            .command
                            .iter()
                            .filter(|_| is_whole || index == 0)
                            .map(|command| format!("      {command}\n")),
                    );
                }
                text.extend(diff.iter().map(|line| format!("      {line}\n")));
            }
            text.extend((more > 0).then(|| format!("  and {more} more; --verbose lists all\n")));
        }
        text
    }

    /// The pull request comment. User-supplied names are escaped, so they cannot create mentions, links or formatting.
    pub fn markdown(&self) -> String {
        let (first, rest) = self.summary.split_at(self.summary.chars().next().map_or(0, char::len_utf8));
        let summary = prose(&(first.to_uppercase() + rest));
        let mut text = format!("## gameday {}: {}\n\n{summary}\n{}", self.command, self.verdict, self.markdown_table());
        for section in &self.sections {
            text += &format!("\n### {}\n\n", section.title);
            let (entries, more) = section.first(ENTRIES_MAX.1);
            for Entry { place, text: statement, details, diff, .. } in entries {
                text += &format!("- {}\n", [code(place), prose(statement)].join(" ").trim());
                for detail in details.iter().take(DETAILS_MAX) {
                    text += &format!("  - {}\n", prose(&detail.sentence()));
                    text.extend(detail.command.iter().map(|command| format!("    - Reproduce: {}\n", code(command))));
                }
                text.extend(
                    (details.len() > DETAILS_MAX).then(|| format!("  - and {} more\n", details.len() - DETAILS_MAX)),
                );
                text += &fenced(diff);
            }
            text.extend((more > 0).then(|| format!("- and {more} more, in `{}.json`\n", self.command)));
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

/// The `lines` of a diff as a code block in a list item. Its fence is longer than any run of backticks in it.
fn fenced(lines: &[String]) -> String {
    let runs = lines.iter().flat_map(|line| line.split(|letter| letter != '`')).map(str::len);
    let Some(fence) = runs.max().map(|longest| "`".repeat(longest.max(2) + 1)) else { return String::new() };
    format!("\n  {fence}diff\n{}  {fence}\n", String::from_iter(lines.iter().map(|line| format!("  {line}\n"))))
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
