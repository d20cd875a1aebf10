//! The index page of `gameday test`.

use std::fmt::Write as _;

use super::table::{Column, titled};
use super::{escape, page_layout};
use crate::check_descriptions;
use crate::suite::{Outcome, Suite};

/// The page with the totals, the failures and the checks of every test.
pub fn suite(suite: &Suite) -> String {
    let mut page = String::new();
    page_layout::begin(&mut page, "Tests");
    page_layout::opening(&mut page, "Tests", "", (&suite.headline(), suite.verdict), &[]);
    page.push_str("<main>\n");
    for test in suite.failures() {
        // Writing to a String cannot fail.
        let _ = writeln!(page, "<section>\n<h2>{}: {}</h2>\n<ul>", escape(&test.name), test.status.words().0);
        page.extend(test.findings().iter().map(|finding| format!("<li>{}</li>\n", escape(finding))));
        page.push_str("</ul>\n");
        if !test.command.is_empty() {
            let command = escape(&test.command);
            let _ = writeln!(page, "<pre tabindex=\"0\" aria-label=\"Command\"><code>{command}</code></pre>");
        }
        page.push_str("</section>\n");
    }
    let cells = |text: &dyn Fn(&Outcome) -> String| suite.tests.iter().map(text).collect::<Vec<_>>();
    let checks = |test: &Outcome| Vec::from_iter(test.checks.iter().map(check_descriptions::with_reason)).join(". ");
    let columns = [
        Column::names("test", cells(&|test| test.name.clone())),
        Column::verdicts("result", cells(&|test| test.status.words().0.to_owned())),
        Column::numbers("replications", cells(&|test| test.replications.to_string())),
        Column::long_text("checks", cells(&checks)),
    ];
    page.push_str("<section aria-labelledby=\"all\">\n<h2 id=\"all\">All tests</h2>\n");
    titled(&mut page, "All tests", &columns);
    page.push_str("</section>\n");
    page_layout::end(&mut page);
    page
}
