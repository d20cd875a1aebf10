//! Renders the report of a run.

use maud::html;
use sim_core::results::Results;

use super::page::Page;
use super::{alerts, causes, checks, cluster, health, journeys, metrics, parts, scorecard, system_map};
use crate::plot::{PageCharts, RunCharts};
use crate::summary::summarise;
use crate::{answer, format};

/// Renders the report of a run as an HTML document of less than 2 MB.
///
/// `written` is the scenario's source text, `resolved` is the scenario with all defaults filled in, and `command` is
/// the shell command that reproduces the run. All text is escaped.
pub fn report(results: &Results, written: &str, resolved: &str, command: &str) -> String {
    report_with(results, &RunCharts::of(results), written, resolved, command)
}

/// Renders a run's report like [`report`], reusing `charts` that were already drawn for these results.
pub fn report_with(results: &Results, charts: &RunCharts, written: &str, resolved: &str, command: &str) -> String {
    run(results, charts, (written, resolved), (command, "FILE"))
}

/// Renders a run's report like [`report_with`]. `scenario` is the file and the options in the command of the next step.
pub fn run(
    results: &Results,
    charts: &RunCharts,
    (written, resolved): (&str, &str),
    (command, scenario): (&str, &str),
) -> String {
    let answer = answer::of_run(results, scenario);
    let PageCharts { lead, events, map, others, cut } = charts.for_page();
    let summary = summarise(results);
    let sentences = [vec![summary.headline], summary.details].concat();
    let mut page = Page::new("run", &results.scenario, &answer);
    page.lead.extend(lead);
    page.section("map", "System map", map.map(|plot| system_map::section(results, &plot)).unwrap_or_default());
    page.section("events", "Timeline", html! { @for plot in &events { (parts::chart(plot)) } });
    page.section("more", "Findings", html! { (parts::list(&sentences)) (parts::note(&results.description)) });
    page.section("journeys", "Journeys", journeys::section(results));
    page.section("checks", "Checks", checks::section(results));
    page.section("causes", "Causes", causes::section(results));
    page.section("alerts", "Alerts", alerts::section(results));
    page.section("scorecard", "Scorecard", scorecard::section(results));
    page.charts(others, cut);
    page.folded("figures", "Metrics", html! { (metrics::key_metrics(results)) (metrics::all_metrics(results)) });
    page.folded("health", "Health", health::section(results));
    page.folded("cluster", "Cluster", cluster::section(results));
    let source = html! {
        (parts::command(command))
        (parts::facts(&facts(results)))
        (parts::file("file", "Scenario", written))
        (parts::file("resolved", "Scenario with defaults filled in", resolved))
    };
    page.section("again", "Reproduce", source);
    page.render()
}

fn facts(results: &Results) -> [(&'static str, String); 6] {
    let warm_up = format::duration(results.warm_up_seconds);
    [
        ("seed", results.seed.to_string()),
        ("replications", format::count(f64::from(results.sample().replications))),
        ("digest", format!("{:016x}", results.digest)),
        ("events", format::count(results.events as f64)),
        ("simulated time", format::duration(results.simulated_seconds)),
        ("warm-up", if results.warm_up_seconds > 0.0 { warm_up } else { "none".to_owned() }),
    ]
}
