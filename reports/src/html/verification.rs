//! Renders the report of `gameday verify`.

use std::fmt::Write as _;

use sim_core::results::Verdict;

use super::table::{Column, table};
use super::{escape, page_layout};
use crate::plot::verification_for_page;
use crate::verification::{ComparedTest, HEADINGS};

/// Renders the comparison of the scenario `name` with load tests. `command` reproduces it.
#[doc(hidden)]
pub fn verification(name: &str, headline: (&str, Verdict), tests: &[ComparedTest], command: &str) -> String {
    let mut page = String::new();
    page_layout::begin(&mut page, name);
    page_layout::opening(&mut page, name, "", headline, &[]);
    page.push_str("<main>\n");
    for (index, test) in tests.iter().enumerate() {
        // Writing to a String cannot fail.
        let _ = writeln!(
            page,
            "<section aria-labelledby=\"file-{index}\">\n<h2 id=\"file-{index}\">{}</h2>",
            escape(&test.file)
        );
        page.extend(test.sentences.iter().map(|sentence| format!("<p>{}</p>\n", escape(sentence))));
        let kinds = [Column::names, Column::numbers, Column::numbers, Column::numbers, Column::text];
        let column = |at: usize| kinds[at](HEADINGS[at], test.rows.iter().map(|row| row[at].clone()).collect());
        if !test.rows.is_empty() {
            table(
                &mut page,
                &format!("Metrics of test {}", index + 1),
                &Vec::from_iter((0..HEADINGS.len()).map(column)),
            );
        }
        page.push_str("</section>\n");
    }
    let charts = page.len();
    page_layout::reproduction(&mut page, "Reproduce this comparison", command, &[]);
    page_layout::end(&mut page);
    page_layout::charts(&mut page, charts, &verification_for_page(tests), 0);
    page
}
