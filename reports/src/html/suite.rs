//! The index page of `gameday test`.

use maud::html;
use sim_core::order::Order;
use sim_core::results::Verdict;

use super::page::Page;
use super::parts;
use super::table::{Column, table};
use crate::answer::Answer;
use crate::check_descriptions;
use crate::plot::verdict_grid::{GridCell, GridChart};
use crate::plot::{Caption, Chart, on_page};
use crate::suite::{Outcome, Status, Suite};

/// The maximum number of tests that the first screen explains, and that its chart shows.
const EXPLAINED_MAX: usize = 3;
const CHARTED_MAX: usize = 12;

/// The page with the totals, the failures and the checks of every test.
pub fn suite(suite: &Suite) -> String {
    let mut tests = Vec::from_iter(&suite.tests);
    tests.order_by_key(|test| {
        (test.status == Status::Pass, test.status.verdict() != Verdict::Fail, test.incident.is_empty())
    });
    let answer = answer(suite, &tests);
    let mut page = Page::new("test", "Tests", &answer);
    page.lead = on_page(chart(&tests).as_slice());
    let failures = html! {
        @for test in suite.failures() {
            h3 { (test.name) ": " (test.status.words().0) }
            (parts::list(&test.findings()))
            (parts::command(&test.command))
        }
    };
    page.section("failures", "Not passing", failures);
    let cells = |text: &dyn Fn(&Outcome) -> String| suite.tests.iter().map(text).collect::<Vec<_>>();
    let checks = |test: &Outcome| Vec::from_iter(test.checks.iter().map(check_descriptions::with_reason)).join(". ");
    let columns = [
        Column::names("test", cells(&|test| test.name.clone())),
        Column::verdicts("result", cells(&|test| test.status.words().0.to_owned())),
        Column::long_text("sample", cells(&Outcome::sample)),
        Column::long_text("checks", cells(&checks)),
    ];
    page.section("all", "All tests", table("", &columns));
    page.render()
}

/// The answer of a suite whose `tests` are sorted with the worst first.
fn answer(suite: &Suite, tests: &[&Outcome]) -> Answer {
    let mut answer = Answer::of(suite.verdict, &format!("{}.", suite.headline()));
    let failures = Vec::from_iter(tests.iter().filter(|test| test.status != Status::Pass));
    for test in failures.iter().take(EXPLAINED_MAX) {
        test.findings().first().into_iter().for_each(|finding| answer.reason(&test.name, finding));
        test.incident.iter().skip(1).take(1).for_each(|(label, text)| answer.reason(label, text));
    }
    // A test of a fault often has an incident that its checks accept, so the page stays green.
    let harmed = tests.first().filter(|test| failures.is_empty() && !test.incident.is_empty());
    if let Some(test) = harmed {
        answer.reason(&test.name, "passes, but has an incident that its checks accept");
        test.incident.iter().for_each(|(label, text)| answer.reason(label, text));
    }
    for status in Status::ALL.into_iter().filter(|status| suite.count(*status) > 0) {
        let label = crate::format::capitalised(status.words().1);
        answer.number(&label, &suite.count(status).to_string(), &format!("of {}", tests.len()));
    }
    match failures.first() {
        None if harmed.is_some() => answer.next(
            "If that incident is not acceptable, tighten the check. To run these tests on every pull request:",
            "gameday new --ci",
        ),
        None => answer.next("Nothing needs a fix. To run these tests on every pull request:", "gameday new --ci"),
        Some(test) if test.status == Status::Changed => {
            answer.next("If the change is intended, update the snapshot:", "gameday test --update");
        }
        Some(test) if test.command.is_empty() => answer.next(&format!("Correct {}, and test again.", test.file), ""),
        Some(test) => answer.next(&format!("See why {} does not pass, in its full report:", test.name), &test.command),
    }
    answer
}

/// A row for each test, with the value of the check that decides it.
fn chart(tests: &[&Outcome]) -> Option<Chart> {
    let row = |test: &&Outcome| {
        let verdict = test.status.verdict();
        let check = test.checks.iter().find(|check| check.verdict == verdict && check.value.is_some());
        let value = check.map(|own| {
            format!(
                "{} {}, target {}",
                check_descriptions::name(own),
                check_descriptions::format_value(own, false),
                own.demand
            )
        });
        let label = test.status.words().0.to_owned();
        (test.name.clone(), vec![Some(GridCell { verdict, label, value: value.unwrap_or_default(), is_chosen: false })])
    };
    let subtitle = match tests.len() {
        0 => return None,
        1..=CHARTED_MAX => "the worst first".to_owned(),
        all => format!("the worst {CHARTED_MAX} of {all} tests"),
    };
    let caption = Caption::new("tests".to_owned(), "Result of each test".to_owned(), subtitle);
    Some(Chart::Grid(GridChart {
        caption,
        columns: vec![String::new()],
        rows: tests.iter().take(CHARTED_MAX).map(row).collect(),
    }))
}
