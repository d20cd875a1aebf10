//! The Prometheus series of a run, for export to other tools.

use std::sync::atomic::AtomicBool;

use gameday_engine::monitor::{ScrapedSeries, record_series};
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use sim_core::Seed;

/// Runs the first replication again, and returns the Prometheus series that its rules can query, sorted by metric name.
///
/// They include the basic series of requests, CPU use, restarts and replicas, even if the scenario has no rules.
/// Returns `None` if `stop` is set before the end.
pub fn scraped_series(scenario: &Scenario, inputs: &Inputs, stop: &AtomicBool) -> Option<Vec<ScrapedSeries>> {
    let monitor = crate::simulation::monitor(&Layout::of(scenario), inputs, Seed::new(scenario.seed).replication(0));
    record_series(scenario, inputs, monitor, stop)
}
