//! Renders the report of `gameday search`.

use maud::html;
use sim_core::results::{Results, Verdict};

use super::page::Page;
use super::table::{Column, table};
use super::{parts, system_map};
use crate::answer::Answer;
use crate::plot::verdict_grid::{GridCell, GridChart};
use crate::plot::{Caption, Chart, PageCharts, RunCharts, on_page};

/// What a search reports besides its answer.
pub struct SearchPage<'a> {
    pub scenario: &'a str,
    /// The run of the finding, if there is one.
    pub run: Option<&'a Results>,
    /// Each goal with its verdict and a few words about it.
    pub goals: Vec<(String, Verdict, &'static str)>,
    /// The terminal's description of the outcome.
    pub outcome: String,
    /// What happened in the run of the finding, as pairs of a time and an event.
    pub timeline: &'a [(String, String)],
    /// What was tested and what was not, as sentences.
    pub remarks: Vec<String>,
    /// The command that reproduces the search.
    pub command: &'a str,
}

/// Renders the report of a search.
pub fn search(answer: &Answer, search: &SearchPage<'_>) -> String {
    let mut page = Page::new("search", search.scenario, answer);
    if let Some(results) = search.run {
        let PageCharts { lead, events, map, .. } = RunCharts::of(results).for_page();
        page.lead.extend(lead);
        page.section("map", "System map", map.map(|plot| system_map::section(results, &plot)).unwrap_or_default());
        let cells = |text: fn(&(String, String)) -> &String| search.timeline.iter().map(text).cloned().collect();
        let columns = [Column::names("time", cells(|own| &own.0)), Column::long_text("event", cells(|own| &own.1))];
        page.section(
            "events",
            "Timeline",
            html! { @for plot in &events { (parts::chart(plot)) } (table("", &columns)) },
        );
    }
    if page.lead.is_empty() && !search.goals.is_empty() {
        let row = |(goal, verdict, label): &(String, Verdict, &str)| {
            let cell =
                GridCell { verdict: *verdict, label: (*label).to_owned(), value: goal.clone(), is_chosen: false };
            (String::new(), vec![Some(cell)])
        };
        let subtitle = "under the fault schedules that were tested".to_owned();
        let caption = Caption::new("goals".to_owned(), "Result of each goal".to_owned(), subtitle);
        let rows = search.goals.iter().map(row).collect();
        page.lead = on_page(&[Chart::Grid(GridChart { caption, columns: vec![String::new()], rows })]);
    }
    page.section("more", "Findings", parts::preformatted(&search.outcome));
    page.section("scope", "What was tested", parts::list(&search.remarks));
    page.section("again", "Reproduce", parts::command(search.command));
    page.render()
}
