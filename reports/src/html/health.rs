//! The Service health section: each period in which a subject was degraded or down, with the evidence.

use sim_core::results::Results;

use super::table::{Column, table};
use crate::plot::display;
use crate::words;

/// Stretches that the page has; health.csv has all of them.
const STRETCHES_MAX: usize = 50;

/// Writes the table, if something was degraded or down.
pub(super) fn section(page: &mut String, results: &Results) {
    let stretches = results.entries("health", ["subject", "state", "from_s", "to_s", "evidence"]);
    let ill: Vec<_> = stretches.into_iter().filter(|[_, state, ..]| *state != "up").take(STRETCHES_MAX).collect();
    if ill.is_empty() {
        return;
    }
    let column = |of: &dyn Fn(&[&str; 5]) -> String| ill.iter().map(of).collect::<Vec<String>>();
    let clock = |text: &str| text.parse().map_or_else(|_| text.to_owned(), words::clock);
    let columns = [
        Column::names(
            "subject",
            column(&|one| if one[0].is_empty() { display::ALL_REQUESTS } else { one[0] }.to_owned()),
        ),
        Column::text("state", column(&|one| one[1].to_owned())),
        Column::numbers("start", column(&|one| clock(one[2]))),
        Column::numbers("end", column(&|one| clock(one[3]))),
        Column::words("worst observation", column(&|one| one[4].to_owned())),
    ];
    page.push_str("<section aria-labelledby=\"health\">\n<h2 id=\"health\">Service health</h2>\n");
    table(page, "Degraded and down periods: all requests first, then services, nodes and components", &columns);
    page.push_str("</section>\n");
}
