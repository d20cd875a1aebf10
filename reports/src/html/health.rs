//! The Service health section: each period in which a service or other part of the system was degraded or down, with
//! the evidence.

use maud::Markup;
use sim_core::results::Results;

use super::table::{Column, table};
use crate::format;
use crate::metrics_by_subject::subject_ranking::{HealthPeriod, Ranking};
use crate::plot::display_names;

/// The maximum number of rows in the Service health table. health.csv has all periods.
const PERIODS_MAX: usize = 50;

/// The table of periods, if anything was degraded or down.
pub(super) fn section(results: &Results) -> Markup {
    let ranking = Ranking::new(results);
    let mut periods = ranking.health().concat();
    periods.retain(|[_, _, state, ..]| *state != "up");
    let all = periods.len();
    periods.truncate(PERIODS_MAX);
    if periods.is_empty() {
        return Markup::default();
    }
    let column =
        |cell_text: &dyn Fn(&HealthPeriod<'_>) -> String| periods.iter().map(cell_text).collect::<Vec<String>>();
    let clock = |text: &str| text.parse().map_or_else(|_| text.to_owned(), format::clock);
    let name = |name: &str| if name.is_empty() { display_names::ALL_REQUESTS } else { name }.to_owned();
    let mut columns = vec![Column::names("subject", column(&|period| name(period[1])))];
    columns.extend(super::metrics::role_column(
        periods.iter().map(|period| ranking.role((period[0], period[1]))).collect(),
    ));
    columns.extend([
        Column::text("state", column(&|period| period[2].to_owned())),
        Column::numbers("start", column(&|period| clock(period[3]))),
        Column::numbers("end", column(&|period| clock(period[4]))),
        Column::long_text("worst observation", column(&|period| period[5].to_owned())),
    ]);
    let cut = if all > PERIODS_MAX { format!(": {PERIODS_MAX} of {all}; health.csv has all") } else { String::new() };
    table(&format!("Degraded and down periods, root causes and the worst affected first{cut}"), &columns)
}
