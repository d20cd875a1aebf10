//! DORA metrics: deployment frequency, lead time, change failure rate and time to restore.
//!
//! Lead time runs from a push until the change is in production. A change that needed a fix counts once, from its first
//! push. A deployment has failed if it was rolled back or did not complete, or if operators released another version
//! outside the pipeline. Service is restored when a good version is in production again. The metric `harmed` counts the
//! requests harmed by all releases of the pipeline.

use std::collections::{BTreeMap, BTreeSet};

use gameday_engine::measure::pipeline::Push;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Pipeline, Team};
use models::cluster::ReleaseId;
use models::pipeline::PipelineId;
use sim_core::metric_value::MetricValue;
use sim_core::order::Order;
use sim_core::{Time, logs, metric};

use super::{Replication, mean};

/// The metrics of each pipeline.
pub(super) fn metrics(layout: &Layout<'_>, replication: &Replication) -> Vec<MetricValue> {
    let pipelines = layout.scenario.pipelines.iter().enumerate();
    pipelines
        .flat_map(|(index, (name, pipeline))| pipeline_metrics(layout, replication, index, name, pipeline))
        .collect()
}

fn pipeline_metrics(
    layout: &Layout<'_>,
    replication: &Replication,
    index: usize,
    name: &str,
    pipeline: &Pipeline,
) -> Vec<MetricValue> {
    let measure = &replication.measure;
    let id = PipelineId(index as u16);
    let pushes: Vec<&Push> = measure.pushes.range((id, 0)..=(id, u32::MAX)).map(|(_, push)| push).collect();
    let seconds = |from: Option<Time>, to: Option<Time>| Some(to?.since(from?).as_secs_f64());
    let deployed: Vec<&&Push> = pushes.iter().filter(|push| push.deploying.is_some()).collect();
    // Exclude the last deployment if it is still in progress, because its outcome is unknown.
    let last = deployed.iter().max_by_key(|push| push.deploying);
    let concluded = deployed.len() - usize::from(last.is_some_and(|push| push.deployed.or(push.failed).is_none()));
    let failed = deployed.iter().filter(|push| push.failed.is_some()).count() as f64;
    // For each change, collect the time of its first push, and the time at which the change or a fix for it first
    // reached production.
    let mut changes: BTreeMap<u32, (Time, Option<Time>)> =
        (0..).zip(&pushes).map(|(number, push)| (number, (push.at, push.delivered))).collect();
    for rework in measure.cluster.reworked.iter().filter(|rework| rework.pipeline == id) {
        let delivered = changes.remove(&rework.push).and_then(|(_, delivered)| delivered);
        changes.entry(rework.original).and_modify(|(_, first)| *first = first.or(delivered));
    }
    let mut leads: Vec<f64> = changes.values().filter_map(|(at, delivered)| seconds(Some(*at), *delivered)).collect();
    let reworks = pushes.len() - changes.len();
    let undelivered = changes.len() - leads.len();
    leads.order_by(f64::total_cmp);
    let days = replication.end.as_secs_f64() / 86_400.0;
    let changes = pipeline.teams.values().flat_map(Team::releases);
    let changes: BTreeSet<usize> =
        changes.filter_map(|change| layout.releases.iter().position(|release| release == change)).collect();
    let harmed = changes.iter().filter_map(|index| measure.releases.releases.get(&ReleaseId(*index as u16)));
    let metric = |metric: &str, unit, value| MetricValue::new("pipeline", name, metric, unit, value);
    vec![
        metric("pushes", "pushes", pushes.len() as f64).counted(),
        metric("deployments", "deployments", deployed.len() as f64).counted().higher(),
        metric("deployments_a_day", "deployments", deployed.len() as f64 / days).higher(),
        metric(metric::LEAD_TIME, "s", leads.get(leads.len() / 2).copied().unwrap_or(f64::NAN)).lower(),
        metric(metric::CHANGE_FAILURE_RATE, "%", 100.0 * failed / concluded as f64).lower().headline(),
        metric("restore", "s", mean(deployed.iter().filter_map(|push| seconds(push.deploying, push.restored)))).lower(),
        metric("harmed", "requests", harmed.map(|meter| meter.harmed as f64).sum()).lower().headline(),
        metric("reworks", "pushes", reworks as f64).counted(),
        metric("undelivered", "changes", undelivered as f64).counted().lower(),
    ]
}

/// The pushes, with the outcome and timings of each.
pub(super) fn log(layout: &Layout<'_>, replication: &Replication) -> Vec<logs::Push> {
    let scenario = layout.scenario;
    let rows = replication.measure.pushes.iter().map(|((id, _), push)| {
        let (name, pipeline) = scenario.pipelines.get_index(usize::from(id.0)).expect("a pipeline of the scenario");
        let team = pipeline.teams.get_index(usize::from(push.team)).expect("a team of the pipeline").0;
        let job = push
            .stopped_by
            .map(|job| pipeline.jobs.get_index(usize::from(job.0)).expect("the job belongs to the pipeline").0);
        logs::Push {
            t_s: push.at.as_secs_f64(),
            pipeline: name.clone(),
            team: team.clone(),
            change: layout.releases[usize::from(push.release.0)].clone(),
            result: push.ended.map(|ended| ended.label()),
            stopped_by: job.cloned(),
            deploying_s: push.deploying.map(Time::as_secs_f64),
            deployed_s: push.deployed.or(push.restored).map(Time::as_secs_f64),
            failed_s: push.failed.map(Time::as_secs_f64),
            restored_s: push.restored.map(Time::as_secs_f64),
            delivered_s: push.delivered.map(Time::as_secs_f64),
        }
    });
    rows.collect()
}
