//! Renders the report of `gameday verify`.

use maud::html;

use super::page::Page;
use super::parts;
use super::table::{Column, table};
use crate::answer::Answer;
use crate::plot::verification_for_page;
use crate::verification::{ComparedTest, HEADINGS};

/// Renders the comparison of the scenario `name` with load tests. The test with the index `deciding` has its chart
/// beside the answer, and `command` reproduces the comparison.
pub fn verification(name: &str, answer: &Answer, (tests, deciding): (&[ComparedTest], usize), command: &str) -> String {
    let mut page = Page::new("verify", name, answer);
    let anchor = format!("test-{}", deciding + 1);
    let (lead, others) = verification_for_page(tests).into_iter().partition(|plot| plot.wide.name == anchor);
    page.lead = lead;
    let content = html! {
        @for (index, test) in tests.iter().enumerate() {
            @let kinds = [Column::names, Column::numbers, Column::numbers, Column::numbers, Column::verdicts];
            @let column = |at: usize| kinds[at](HEADINGS[at], test.rows.iter().map(|row| row[at].clone()).collect());
            h3 id={ "file-" (index) } { (test.file) }
            (parts::list(&test.sentences))
            @if !test.rows.is_empty() { (table("", &Vec::from_iter((0..HEADINGS.len()).map(column)))) }
        }
    };
    page.section("tests", "Load tests", content);
    page.charts(others, 0);
    page.section("again", "Reproduce", parts::command(command));
    page.render()
}
