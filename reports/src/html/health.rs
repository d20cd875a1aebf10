//! The Service health section: each period in which a service or other part of the system was degraded or down, with
//! the evidence.

use maud::Markup;
use sim_core::logs::{Health, HealthPeriod};
use sim_core::results::Results;

use super::table::{Column, table};
use crate::format;
use crate::metrics_by_subject::subject_ranking::Ranking;
use crate::plot::display_names;

/// The maximum number of rows in the Service health table. health.csv has all periods.
const PERIODS_MAX: usize = 50;

/// The table of periods, if anything was degraded or down.
pub(super) fn section(results: &Results) -> Markup {
    let ranking = Ranking::new(results);
    let mut periods =
        Vec::from_iter(ranking.health().into_iter().flatten().filter(|period| period.state != Health::Up));
    let all = periods.len();
    periods.truncate(PERIODS_MAX);
    if periods.is_empty() {
        return Markup::default();
    }
    let column =
        |cell_text: &dyn Fn(&HealthPeriod) -> String| periods.iter().copied().map(cell_text).collect::<Vec<String>>();
    let name = |name: &str| if name.is_empty() { display_names::ALL_REQUESTS } else { name }.to_owned();
    let mut columns = vec![Column::names("subject", column(&|period| name(&period.subject)))];
    columns.extend(super::metrics::role_column(
        periods.iter().map(|period| ranking.role((period.kind, &period.subject))).collect(),
    ));
    columns.extend([
        Column::text("state", column(&|period| period.state.label().to_owned())),
        Column::numbers("start", column(&|period| format::clock(period.from_s))),
        Column::numbers("end", column(&|period| format::clock(period.to_s))),
        Column::long_text("worst observation", column(&|period| period.evidence.clone())),
    ]);
    let cut = if all > PERIODS_MAX { format!(": {PERIODS_MAX} of {all}; health.csv has all") } else { String::new() };
    table(&format!("Degraded and down periods, root causes and the worst affected first{cut}"), &columns)
}
