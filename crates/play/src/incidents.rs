//! The incidents of a session up to its current time, from the detector and root cause analysis of `gameday run`.
//!
//! The analysis copies all measurements so far, so the page requests it less often than a [view](Session::view).

use gameday_analysis::metrics::Replication;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use gameday_loader::text::key;
use serde_json::{Value, json};
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;
use sim_core::root_cause::Cause;
use sim_core::{SimDuration, Time};

use super::Session;

impl Session {
    /// The incidents of the displayed branch so far, worst first, as if the run ended now.
    ///
    /// Each has its causal chain, root cause first. A `path` identifies a part of the system, as in [`Session::view`].
    pub fn incidents(&self) -> Value {
        let sim = &self.shown.sim;
        let end = self.shown.now();
        // Analyse from time zero, because a play session also measures the warm-up. Incidents that end within the
        // warm-up are dropped afterwards, to match `gameday run`.
        let scenario = Scenario { warm_up: SimDuration::ZERO, ..self.branch().loaded.scenario.clone() };
        let layout = Layout::of(&scenario);
        let mut measure = sim.observer().0.clone();
        measure.finish(sim.world(), end);
        let replication = Replication {
            measure,
            end,
            replicas: Vec::new(),
            node_hours: sim.world().node_hours(end),
            on_demand_hours: sim.world().on_demand_hours(end),
            warm: (Time::ZERO, Vec::new()),
            unplaced: Vec::new(),
            alerts: None,
            telemetry: Default::default(),
            work: 0,
            incidents: Default::default(),
        };
        let incidents = gameday_analysis::diagnosis::explain(
            &layout,
            &replication,
            gameday_analysis::incidents::detect_incidents(&layout, &replication).to_vec(),
        );
        let warm_up_s = self.branch().loaded.scenario.warm_up.as_secs_f64();
        let is_reported = |incident: &&DegradedPeriod| incident.to_s.unwrap_or(end.as_secs_f64()) > warm_up_s;
        incidents.iter().filter(is_reported).map(|incident| describe(&layout, incident)).collect()
    }
}

fn describe(layout: &Layout<'_>, incident: &DegradedPeriod) -> Value {
    let harm = incident.harm();
    let subject = match (harm, incident.kind.as_str()) {
        (Harm::Requests, "region") => Some(format!("places.{}", incident.subject)),
        (Harm::Requests, _) => path(layout, &["workloads"], &incident.subject),
        _ => path(layout, &["components", "services", "workloads"], &incident.subject),
    };
    let link = |cause: &Cause| {
        let path = path(layout, &["services", "components", "workloads"], &cause.at);
        json!({ "name": cause.at, "path": path, "claim": cause.claim, "certain": cause.is_certain })
    };
    json!({
        "harm": harm.id(), "label": harm.label(), "size": incident.size(), "unit": harm.unit(),
        "name": incident.subject, "path": subject, "from": incident.from_s, "to": incident.to_s,
        "chain": incident.why.chain.iter().rev().map(link).collect::<Value>(),
    })
}

/// Returns the scenario path of `name`, such as `services.shop`. `maps` lists the scenario sections to search, in
/// order. For the name of a release, returns the path of the released service.
fn path(layout: &Layout<'_>, maps: &[&str], name: &str) -> Option<String> {
    let scenario = layout.scenario;
    let has = |map: &&&str| match **map {
        "services" => scenario.services.contains_key(name),
        "components" => scenario.components.contains_key(name),
        _ => scenario.workloads.contains_key(name),
    };
    let released = || {
        let index = layout.releases.iter().position(|release| release == name)?;
        Some(format!("services.{}", key(&scenario.releases[index].service)))
    };
    maps.iter().find(has).map(|map| format!("{map}.{}", key(name))).or_else(released)
}
