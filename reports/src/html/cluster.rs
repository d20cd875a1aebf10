//! The Cluster section: node and pod totals, releases, scaling, self-healing, and the event logs.

use maud::{Markup, html};
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use super::metrics::{SUBJECTS_MAX, shown_of};
use super::table::{Column, table};
use super::{event_logs, parts};
use crate::cluster_lookup::{self, FLEET, Fleet, HealingOutcomes};
use crate::format;
use crate::metrics_by_subject::subject_ranking::Ranking;
use crate::release_lookup::{self, Release};

/// The Cluster section, if the results include a cluster.
pub(super) fn section(results: &Results) -> Markup {
    let facts = cluster_lookup::facts(results);
    let mut fleets = cluster_lookup::fleets(results);
    let healed = cluster_lookup::healing_outcomes(results);
    // If the table is truncated, services that were scaled come first.
    let is_long = fleets.len() > SUBJECTS_MAX;
    let was_scaled = |fleet: &Fleet<'_>| is_long && cluster_lookup::changes(fleet.desired);
    Ranking::new(results).sort(&mut fleets, |fleet| (("service", fleet.service), f64::from(was_scaled(fleet))));
    let releases = release_lookup::releases(results);
    html! {
        (parts::facts(&facts))
        @if !releases.is_empty() { (released(&releases)) }
        @if !fleets.is_empty() { (replicas(&fleets)) }
        @if !healed.is_empty() { (healings(&healed)) }
        (event_logs::section(results))
    }
}

fn released(releases: &[Release<'_>]) -> Markup {
    let column = |cell_text: &dyn Fn(&Release<'_>) -> String| releases.iter().map(cell_text).collect::<Vec<String>>();
    let mut columns = vec![
        Column::names("release", column(&|release| release.name.to_owned())),
        Column::text("outcome", column(&|release| release.outcome())),
        Column::text("reason", column(&|release| release.reason.clone().unwrap_or_default())),
    ];
    for (at, (_, heading)) in release_lookup::METRICS.iter().enumerate() {
        columns.push(Column::numbers(heading, column(&|release| release.metric(at))));
    }
    columns.retain(Column::has_content);
    table("Release outcomes and impact", &columns)
}

fn replicas(all: &[Fleet<'_>]) -> Markup {
    let fleets = &all[..all.len().min(SUBJECTS_MAX)];
    let metric = |metric: Option<&MetricValue>| metric.map_or(format::MISSING.to_owned(), cluster_lookup::count);
    let mut columns = vec![Column::names("service", fleets.iter().map(|fleet| fleet.service.to_owned()).collect())];
    for (at, (_, heading)) in FLEET.iter().enumerate() {
        columns.push(Column::numbers(heading, fleets.iter().map(|fleet| metric(fleet.values[at])).collect()));
    }
    columns.retain(Column::has_content);
    table(&format!("Replica counts of services that were scaled or changed{}", shown_of(all.len())), &columns)
}

fn healings(healed: &[HealingOutcomes]) -> Markup {
    let column = |cell_text: &dyn Fn(&HealingOutcomes) -> String| healed.iter().map(cell_text).collect::<Vec<String>>();
    let columns = [
        Column::names("cause", column(&|entry| entry.cause.clone())),
        Column::text("action", column(&|entry| cluster_lookup::spaced(&entry.action))),
        Column::numbers("succeeded", column(&|entry| format::count(entry.succeeded))),
        Column::numbers("failed", column(&|entry| format::count(entry.failed))),
        Column::numbers("in progress at end", column(&|entry| format::count(entry.unfinished))),
        Column::numbers("mean time to recover", column(&|entry| format::measured_duration(entry.took_s))),
    ];
    table("Self-healing, by cause and action", &columns)
}
