//! Records the scraped series of a replication, so that other tools can evaluate rules on them.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::world::World;
use monitoring::promql::Settings;
use monitoring::watch::Watch;
use sim_core::order::Order;
use sim_core::sim::Sim;
use sim_core::{Seed, Time};

use super::exporters::Exporters;
use super::scrape::Scrape;
use super::series_registry::Names;
use super::{Monitor, Server, demand, requests, run_watched};
use crate::assemble::assemble;
use crate::measure::Measure;

/// A series as Prometheus has scraped it.
#[derive(Clone, Debug, PartialEq)]
pub struct ScrapedSeries {
    /// The metric name of the series.
    pub metric: String,
    /// The label names and values.
    pub labels: Vec<(String, String)>,
    /// The time in seconds and the value of each sample. A scrape that did not find the series has no sample.
    pub samples: Vec<(f64, f64)>,
}

/// Runs the first replication and returns the scraped series. If `monitor` is `None`, a monitor without rules is used.
pub fn record_series(
    scenario: &Scenario,
    inputs: &Inputs,
    monitor: Option<Box<Monitor>>,
    stop: &AtomicBool,
) -> Option<Vec<ScrapedSeries>> {
    let layout = Layout::of(scenario);
    let seed = Seed::new(scenario.seed).replication(0);
    let settings = scenario.monitoring.clone().unwrap_or_default();
    let mut monitor = monitor.unwrap_or_else(|| {
        let config = "{ route: { receiver: none }, receivers: [{ name: none }] }"
            .parse()
            .expect("the default Alertmanager configuration is valid");
        let watch = Watch::new(Settings::default(), Vec::new(), Vec::new(), config);
        Box::new(Monitor::new(&layout, watch, &settings, seed, Time::ZERO))
    });
    let mut world = assemble(scenario, inputs, seed);
    let demand = Arc::new(demand(scenario, monitor.watch(), true));
    requests::instrument(&mut world, &demand, &settings);
    monitor.exporters = Exporters::new(&layout, &settings, Arc::clone(&demand), seed);
    monitor.server_mut().scrape = Scrape::new(demand);
    monitor.server_mut().prometheus.recording = Some(Default::default());
    let mut sim = Sim::new(world, (Measure::new(&layout), Some(monitor), ()));
    sim.prime(World::start);
    if !run_watched(&mut sim, Time::ZERO + scenario.duration, stop, &|_| {}) {
        return None;
    }
    let (_, (_, monitor, ())) = sim.into_parts();
    let Server { scrape, prometheus } = *monitor?.server?;
    let mut all = Vec::new();
    for (group, recorded) in prometheus.recording?.into_iter().enumerate() {
        let Names { metric, labels, bounds } = scrape.registry().names(group);
        for (column, samples) in recorded.into_iter().enumerate() {
            let labels = labels.iter().copied().chain(bounds.get(column).map(|bound| ("le", *bound)));
            let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            all.push(ScrapedSeries { metric: metric.to_owned(), labels, samples });
        }
    }
    all.order_by(|left, right| left.metric.cmp(&right.metric));
    Some(all)
}
