//! Renders the report of `gameday review` or `gameday audit`.

use maud::{Markup, html};
use sim_core::order::Order;
use sim_core::results::Verdict;

use super::page::Page;
use super::parts;
use super::table::{Column, table};
use crate::answer::Answer;
use crate::format;
use crate::plot::paired_bars::{Pair, PairChart};
use crate::plot::verdict_grid::{GridCell, GridChart};
use crate::plot::{Caption, Chart, on_page};
use crate::review::{Entry, Outcome, Report};

/// The maximum numbers of pairs of bars, and of test cases, in the chart.
const PAIRS_MAX: usize = 6;
const CASES_MAX: usize = 12;

pub(crate) fn review(report: &Report) -> String {
    let answer = answer(report);
    let name = if report.command == "audit" { "Audit of the system" } else { "Review of the change" };
    let mut page = Page::new(report.command, name, &answer);
    page.lead = on_page(harm(report).or_else(|| cases(report)).as_slice());
    if let Some((headings, rows)) = report.table.split_first() {
        let kinds = [Column::names, Column::text, Column::numbers, Column::numbers];
        let column = |at: usize| kinds[at](&headings[at], rows.iter().map(|row| row[at].clone()).collect());
        page.section("harm", "Harm", table("", &[0, 1, 2, 3].map(column)));
    }
    for (index, section) in report.sections.iter().enumerate() {
        page.section(&format!("part-{index}"), section.title, html! { @for own in &section.entries { (entry(own)) } });
    }
    page.render()
}

fn answer(report: &Report) -> Answer {
    let verdict = report.colour;
    let [label, headline] = [report.verdict, &report.summary].map(format::capitalised);
    let mut answer = Answer::new(verdict, &label, &headline);
    let level = if verdict == Verdict::Fail { "error" } else { "warning" };
    let deciding = report.sections.iter().find(|section| verdict != Verdict::Pass && section.level == Some(level));
    if let Some(first) = deciding.map(|section| &section.entries[0]).filter(|first| !headline.contains(&first.text)) {
        answer.reason(if first.place.is_empty() { "Cause" } else { &first.place }, &first.text);
        for detail in first.details.iter().take(2) {
            answer.reason(detail.label.unwrap_or("Effect"), &detail.text);
        }
    }
    report.numbers.iter().for_each(|(label, count)| answer.number(label, &format::count(*count as f64), ""));
    report.next.iter().for_each(|(text, command)| answer.next(text, command));
    answer
}

/// The harm of the first rows of the table, before and after.
fn harm(report: &Report) -> Option<Chart> {
    let ([.., before, after], rows) = report.table.split_first()?;
    let pair = |([name, measure, first, second], values): (&[String; 4], &[f64; 2])| Pair {
        name: format!("{name}: {measure}"),
        values: [(values[0], first.clone()), (values[1], second.clone())],
    };
    let pairs =
        Vec::from_iter(rows.iter().zip(&report.harm).filter(|(_, own)| own[0].is_finite()).map(pair).take(PAIRS_MAX));
    let shown = if rows.len() > pairs.len() { format!("{} of {} · ", pairs.len(), rows.len()) } else { String::new() };
    let subtitle = format!(
        "{shown}bars: the share of requests or runs with harm; for another harm, the larger value is 100% · \"of\" counts the requests of a run"
    );
    let caption = Caption::new("harm".to_owned(), "Harm in each drill".to_owned(), subtitle);
    (!pairs.is_empty()).then(|| Chart::Pairs(PairChart { caption, sides: [before.clone(), after.clone()], pairs }))
}

/// The result of each test case, the worst first.
fn cases(report: &Report) -> Option<Chart> {
    let row = |(name, outcome): &(String, Outcome)| {
        let (verdict, value) = match outcome {
            Outcome::Passed => (Verdict::Pass, String::new()),
            Outcome::Failed(reason) => (Verdict::Fail, reason.clone()),
            Outcome::Inconclusive(reason) => (Verdict::Inconclusive, reason.clone()),
        };
        (name.clone(), vec![Some(GridCell { verdict, label: verdict.label().to_owned(), value, is_chosen: false })])
    };
    let mut cases = Vec::from_iter(&report.cases);
    cases.order_by_key(|(_, outcome)| (*outcome == Outcome::Passed, !matches!(outcome, Outcome::Failed(_))));
    let subtitle = match cases.len() {
        0 => return None,
        1..=CASES_MAX => "the worst first".to_owned(),
        all => format!("the worst {CASES_MAX} of {all}"),
    };
    let caption = Caption::new("cases".to_owned(), "What was tested".to_owned(), subtitle);
    Some(Chart::Grid(GridChart {
        caption,
        columns: vec![String::new()],
        rows: cases.into_iter().take(CASES_MAX).map(row).collect(),
    }))
}

fn entry(entry: &Entry) -> Markup {
    html! {
        p.entry {
            @if !entry.place.is_empty() { code { (entry.place) } " " }
            @if entry.details.is_empty() { (entry.text) } @else { strong { (entry.text) } }
        }
        @if !entry.details.is_empty() {
            ul.details {
                @for detail in &entry.details {
                    li { (detail.sentence()) (parts::command(detail.command.as_deref().unwrap_or_default())) }
                }
            }
        }
        (parts::preformatted(&entry.diff.join("\n")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::review::Section;

    #[test]
    fn the_answer_takes_its_colour_and_labels_from_the_report_and_not_from_its_words() {
        let entry = Entry::new("", "web is slower")
            .with(Some("db: 5 failed requests".to_owned()), None)
            .with_labelled("Remedy", Some("revert it".to_owned()));
        let sections = vec![Section::new("Worse", vec![entry]).at_level("error")];
        let report = Report::new(("worse", "see below."), sections, Vec::new()).coloured(Verdict::Fail);

        let answer = answer(&report);
        let reasons = Vec::from_iter(answer.reasons.iter().map(|(label, text)| (label.as_str(), text.as_str())));
        assert_eq!(answer.verdict, Verdict::Fail);
        assert_eq!(reasons, [("Cause", "web is slower"), ("Effect", "db: 5 failed requests"), ("Remedy", "revert it")]);
        assert!(report.text(80, true).contains("- Remedy: revert it"));
    }
}
