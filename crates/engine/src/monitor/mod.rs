//! Models Prometheus monitoring: periodic scrapes, rule evaluation and alerts.
//!
//! ```text
//! world, facts ──▶ exporters ──▶ scrape ──▶ prometheus ──▶ alerts ──▶ operator actions
//! ```
//!
//! Only the series that the rules ask for are scraped; [`gameday_loader::series`] has their catalogue. The series of a target
//! that cannot be scraped end until it responds again.
//!
//! Prometheus runs in the first zone of the first region. Its own failure is not modelled.

mod error_budget;
mod exporters;
mod kube_workload_series;
mod nodes;
mod pods;
mod prometheus;
mod proxy_call_counters;
mod releases;
mod requests;
mod run_loop;
mod samples;
mod scrape;
mod series_recording;
mod series_registry;

use std::collections::BTreeSet;
use std::sync::Arc;

use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Monitoring, Scenario};
use gameday_loader::series::{Demand, Exports};
use models::chaos::{AlertId, Trigger};
use models::world::{Fact, World};
use monitoring::alertmanager::Notification;
use monitoring::promql::Selector;
use monitoring::rules::{Alert, Status};
use monitoring::watch::Watch;
use sim_core::order::Order;
use sim_core::sim::Observer;
use sim_core::{Seed, SimDuration, Time};

pub use self::error_budget::Budget;
use self::exporters::Exporters;
use self::prometheus::Prometheus;
pub(crate) use self::requests::code;
pub(crate) use self::run_loop::run_watched;
use self::scrape::Scrape;
pub use self::series_recording::{ScrapedSeries, record_series};
use crate::telemetry::{Telemetry, TelemetryStats};

/// The monitoring of one replication.
#[derive(Clone)]
pub struct Monitor {
    exporters: Exporters,
    /// The scrape state and the rule evaluator. This is `None` only during the simulation, when another thread may have
    /// taken them.
    server: Option<Box<Server>>,
    /// Whether any fault or operator action is started or ended by an alert.
    is_awaited: bool,
    /// The names of the alerts, by `AlertId`.
    alerts: Vec<String>,
    scrape_interval: SimDuration,
    scrape_next: Time,
    telemetry: Option<Telemetry>,
    first_change: Option<Time>,
}

/// The part of the monitoring that needs no access to the simulation between scrapes.
#[derive(Clone)]
struct Server {
    scrape: Scrape,
    prometheus: Prometheus,
}

impl Server {
    /// Evaluates the rules up to `end`, and returns the names of the alerts that start firing.
    fn evaluate_before(&mut self, end: Time) -> Vec<String> {
        self.prometheus.evaluate_before(end, self.scrape.registry())
    }
}

/// The alerts and notifications of one replication.
#[derive(Clone, Debug)]
pub struct Alerts {
    /// The names of all alerts that the rules define.
    pub names: Vec<String>,
    /// The status of each alerting rule and anomaly detector.
    pub statuses: Vec<Status>,
    /// The time of the first fault, operator action or release.
    pub first_change: Option<Time>,
    /// The alerts in order of their start, including those that stayed pending.
    pub all: Vec<Alert>,
    /// The notifications that Alertmanager sent.
    pub notifications: Vec<Notification>,
    /// The error budget of each SLO, in the scenario's order.
    pub budgets: Vec<Budget>,
    /// Problems and caveats, each with the name of its rule, or "alertmanager".
    pub warnings: Vec<(String, String)>,
}

/// Determines which series must be scraped for the Prometheus rules in `watch`.
fn demand(scenario: &Scenario, watch: &Watch, with_basics: bool) -> Demand {
    let selectors: Vec<&Selector> = watch.selectors().collect();
    Demand::of(Exports::of(scenario), &selectors, with_basics)
}

/// Enables request counters in the simulated processes and proxies, if the scenario's Prometheus rules query them.
pub(crate) fn instrument(world: &mut World, scenario: &Scenario, inputs: &Inputs) {
    if let Some((settings, watch)) = scenario.monitoring.as_ref().zip(inputs.watch.as_ref()) {
        requests::instrument(world, &demand(scenario, watch, false), settings);
    }
}

impl Monitor {
    /// Creates the monitoring of a replication. Traces and logs that begin before `from` are not counted.
    pub fn new(layout: &Layout<'_>, watch: Watch, settings: &Monitoring, seed: Seed, from: Time) -> Monitor {
        let demand = Arc::new(demand(layout.scenario, &watch, false));
        // `added_fault` lists the ways in which the monitor depends on the faults.
        let mut triggers = layout.scenario.triggers();
        Monitor {
            exporters: Exporters::new(layout, settings, Arc::clone(&demand), seed),
            is_awaited: triggers.any(|trigger| matches!(trigger, Trigger::Alert(_))),
            alerts: watch.names().map(str::to_owned).collect(),
            server: Some(Box::new(Server {
                scrape: Scrape::new(demand),
                prometheus: Prometheus::new(watch, settings.scrape_delay),
            })),
            scrape_interval: settings.scrape_interval,
            scrape_next: Time::ZERO + settings.scrape_interval,
            telemetry: Telemetry::new(layout, settings, from),
            first_change: None,
        }
    }

    /// Returns the Prometheus rules, with their time series store and the alerts raised so far.
    pub(crate) fn watch(&self) -> &Watch {
        self.server.as_ref().expect("the simulation is paused").prometheus.watch()
    }

    fn server_mut(&mut self) -> &mut Server {
        self.server.as_mut().expect("the simulation is paused")
    }

    /// Scrapes the targets if a scrape is due. If a fault or action waits for an alert, also evaluates the rules and
    /// returns the alerts that start firing.
    fn poll(&mut self, now: Time, world: &World) -> Vec<AlertId> {
        let server = self.server.as_mut().expect("the simulation is paused");
        if self.scrape_next <= now {
            server.prometheus.ingest(now, self.exporters.scrape(now, world, &mut server.scrape));
            self.scrape_next = now + self.scrape_interval;
        }
        let begun = if self.is_awaited { server.evaluate_before(now + SimDuration::from_nanos(1)) } else { Vec::new() };
        let id = |name: &String| self.alerts.iter().position(|other| other == name).map(|at| AlertId(at as u16));
        begun.iter().filter_map(id).collect()
    }

    /// The names of the alerts that are firing.
    pub fn firing(&self) -> BTreeSet<&String> {
        let is_firing = |alert: &&Alert| alert.firing_since.is_some() && alert.ended.is_none();
        self.watch().alerts().filter(is_firing).filter_map(|alert| alert.labels.get("alertname")).collect()
    }

    /// Ends the replication, and returns its alerts, traces and logs.
    pub fn finish(self, now: Time) -> (Alerts, TelemetryStats) {
        let (watch, caveats) = self.server.expect("the simulation has ended").prometheus.finish(now);
        let telemetry = self.telemetry.map(Telemetry::finish).unwrap_or_default();
        let mut names = self.alerts;
        names.order_by(Ord::cmp);
        names.dedup();
        let alerts = Alerts {
            names,
            statuses: watch.statuses(),
            first_change: self.first_change,
            all: watch.alerts().cloned().collect(),
            notifications: watch.notifications().to_vec(),
            warnings: [watch.flaws(), caveats].concat(),
            budgets: self.exporters.into_budgets(),
        };
        (alerts, telemetry)
    }
}

impl Observer<World> for Monitor {
    fn fact(&mut self, now: Time, fact: &Fact) {
        if let Some(telemetry) = &mut self.telemetry {
            telemetry.fact(now, fact);
        }
        if matches!(fact, Fact::Injected { .. } | Fact::Released { .. }) {
            self.first_change.get_or_insert(now);
        }
        self.exporters.fact(now, fact);
    }
}
