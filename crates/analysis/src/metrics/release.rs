//! Release metrics: the outcome, the requests and users harmed, and the time to detect and recover.

use std::collections::BTreeSet;

use gameday_engine::measure::release::{ReleaseMeter, VersionCount};
use gameday_loader::layout::Layout;
use models::cluster::ReleaseId;
use models::rollout::Phase;
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::harm::Harm;
use sim_core::logs::ReleaseEvent;
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::results::{DegradedPeriod, Group, Series};

use super::{PROBABILITY, Replication};
use crate::diagnosis::root_cause::PREEMPTION;
use crate::diagnosis::{explain, triggers};
use crate::incidents::detect_incidents;

/// The root causes of failures that a rollout can produce even if the new version is healthy and enough pods are ready.
/// The individual failed requests cannot be traced to the release, so their number is taken from the incidents.
const UNTRACED: [CauseKind; 7] = [
    CauseKind::WarmUp,
    CauseKind::StaleAddresses,
    CauseKind::PinnedConnections,
    CauseKind::UnevenLoad,
    CauseKind::ColdCache,
    CauseKind::ConnectionLimit,
    PREEMPTION,
];

/// The metrics of each release that no pipeline deploys.
pub(super) fn metrics(layout: &Layout<'_>, replication: &Replication) -> Vec<MetricValue> {
    let meters = &replication.measure.releases.releases;
    let blamed = if meters.is_empty() { Vec::new() } else { blamed(layout, replication) };
    let metrics_for = |(index, name): (usize, &String)| {
        let meter = meters.get(&ReleaseId(index as u16)).cloned().unwrap_or_default();
        let own = blamed.iter().filter(|(release, _)| release == name);
        release_metrics(name, &meter, &own.map(|(_, incident)| incident).collect::<Vec<_>>())
    };
    // Skip releases that a pipeline deploys. They can run repeatedly, so the pipeline's metrics report their outcomes.
    let alone = layout.releases.iter().enumerate().filter(|(_, name)| !layout.scenario.is_repeated(name));
    alone.flat_map(metrics_for).collect()
}

/// Each incident whose inferred trigger is a release, paired with the name of that release.
fn blamed(layout: &Layout<'_>, replication: &Replication) -> Vec<(String, DegradedPeriod)> {
    let incidents = explain(layout, replication, detect_incidents(layout, replication).to_vec());
    let suspects = triggers::suspects(layout, replication, &incidents).into_iter().zip(incidents);
    suspects.filter_map(|(event, incident)| Some((event?.release?, incident))).collect()
}

/// The number of failed requests in the incidents that have an [`UNTRACED`] cause.
fn untraced(incidents: &[&DegradedPeriod]) -> u64 {
    let is_untraced = |incident: &&&DegradedPeriod| {
        let mut kinds = incident.why.chain.iter().map(|cause| cause.kind);
        incident.harm() == Harm::Requests && kinds.any(|kind| UNTRACED.contains(&kind))
    };
    incidents.iter().filter(is_untraced).map(|incident| incident.failed).sum()
}

fn release_metrics(name: &str, meter: &ReleaseMeter, incidents: &[&DegradedPeriod]) -> Vec<MetricValue> {
    let harmed = meter.harmed.max(untraced(incidents));
    // Report NaN users if the harm is known only from incidents, which do not record the affected users.
    let users = if meter.harmed == 0 && harmed > 0 { f64::NAN } else { meter.users.len() as f64 };
    let metric = |metric: &str, unit, value| MetricValue::new("release", name, metric, unit, value);
    let ended = |phase| f64::from(meter.ended.is_some_and(|(_, end)| end == phase));
    let harmed_since = meter.harmed_first.or(meter.began);
    let seconds = |from: Option<sim_core::Time>, to: Option<sim_core::Time>| match (from, to) {
        (Some(from), Some(to)) if to >= from => to.since(from).as_secs_f64(),
        _ => f64::NAN,
    };
    // Detection and recovery times are reported only for a release that was rolled back.
    let rolled_back = meter.detected.is_some();
    // Recovery cannot precede detection, so take the later of the last harmed request and the detection.
    let recovered = meter.harmed_last.max(meter.detected).filter(|_| rolled_back);
    vec![
        metric("promoted", PROBABILITY, ended(Phase::Promoted)),
        metric(metric::ROLLED_BACK, PROBABILITY, ended(Phase::RolledBack)),
        metric("took", "s", seconds(meter.began, meter.ended.map(|(at, _)| at))),
        metric("harmed", "requests", harmed as f64).lower(),
        metric(metric::USERS_HARMED, "users", users).lower(),
        metric(metric::INCIDENTS, "incidents", incidents.len() as f64).counted().lower().rare(),
        metric("detect", "s", seconds(harmed_since, meter.detected)).lower(),
        metric("recover", "s", seconds(meter.harmed_first, recovered)).lower(),
        metric("judged", "requests", if meter.judged > 0 { meter.judged as f64 } else { f64::NAN }),
    ]
}

/// Each version's share of the traffic, its errors and its pods, over time.
pub(super) fn series(layout: &Layout<'_>, replication: &Replication) -> Option<Series> {
    let scenario = layout.scenario;
    if scenario.releases.is_empty() {
        return None;
    }
    let mut groups = Vec::new();
    let released: BTreeSet<&String> = scenario.releases.iter().map(|release| &release.service).collect();
    for (index, name) in scenario.services.keys().enumerate().filter(|(_, name)| released.contains(name)) {
        let mut counts: Vec<(String, Vec<VersionCount>)> = Vec::new();
        for id in layout.pods_of(ServiceId(index as u16)) {
            let version = format!("{name} {}", layout.pods[usize::from(id.0)].version);
            let samples = replication.measure.releases.versions.get(&id.0).cloned().unwrap_or_default();
            match counts.iter_mut().find(|(name, _)| *name == version) {
                // Sum the samples, because a version that is deployed repeatedly has two replica sets.
                Some((_, first)) => first.iter_mut().zip(&samples).for_each(|(sum, more)| sum.add(more)),
                None => counts.push((version, samples)),
            }
        }
        let all: Vec<u64> = (0..counts.first().map_or(0, |(_, first)| first.len()))
            .map(|at| counts.iter().map(|(_, samples)| samples[at].requests).sum())
            .collect();
        groups.extend(counts.into_iter().map(|(name, samples)| group(name, &samples, &all)));
    }
    let columns = [("share", "%"), ("error_rate", "%"), ("ready", "replicas"), ("accuracy", "%")];
    // The accuracy column applies only if a service makes predictions.
    let count = if scenario.predicts() { 4 } else { 3 };
    groups.iter_mut().for_each(|group| group.values.truncate(count));
    Some(Series::new("versions", "version", &columns[..count], groups))
}

fn group(subject: String, counts: &[VersionCount], all: &[u64]) -> Group {
    let mut values = vec![Vec::new(); 4];
    for (at, pair) in counts.windows(2).enumerate() {
        let requests = pair[1].requests - pair[0].requests;
        let errors = pair[1].errors - pair[0].errors;
        let share = 100.0 * requests as f64 / (all[at + 1] - all[at]) as f64;
        values[0].push(share);
        values[1].push(100.0 * errors as f64 / requests as f64);
        values[2].push(f64::from(pair[1].ready));
        let wrong = pair[1].wrong - pair[0].wrong;
        let responses = requests - errors;
        values[3].push(100.0 - 100.0 * wrong as f64 / responses as f64);
    }
    Group { subject, t_s: counts.iter().skip(1).map(|count| count.at.as_secs_f64()).collect(), values }
}

/// The event log of all releases.
pub(super) fn log(layout: &Layout<'_>, replication: &Replication) -> Vec<ReleaseEvent> {
    let mut events = Vec::new();
    for (time, id, entry) in &replication.measure.releases.log {
        let service = &layout.scenario.releases[usize::from(id.0)].service;
        let [old_errors_pct, new_errors_pct] = entry.error_rates.map(|rate| rate.map(|rate| 100.0 * rate));
        events.push(ReleaseEvent {
            t_s: time.as_secs_f64(),
            service: service.clone(),
            version: layout.releases[usize::from(id.0)][service.len() + 1..].to_owned(),
            phase: entry.phase.label(),
            share_pct: entry.share,
            old_errors_pct,
            new_errors_pct,
            reason: entry.reason.map(|reason| reason.label()),
        });
    }
    events
}
