//! The metrics of a run as one JSON object, for `--format json` and `summary.json`. See docs/reference/output.md.
//!
//! Counts are summed over the replications, so they are integers that add up. Other values are means over the
//! replications. Latency keys end in `_ms`, and percentages are written as fractions from 0 to 1.

use std::collections::BTreeMap;

use gameday_analysis::assessment::Assessment;
use gameday_analysis::run::Run;
use serde_json::{Map, Value, json};
use sim_core::alert::AlertRule;
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::miss::Missed;
use sim_core::results::{DegradedPeriod, Notice, Results};

/// The run as one JSON object. Metrics that were not measured are null.
pub fn object(run: &Run) -> Value {
    let results = &run.results;
    let of_kind = |kind: &str| -> Value {
        let subject = |metrics: Vec<&MetricValue>| {
            (metrics[0].metric.subject.clone(), subject_object(&metrics, results.replications))
        };
        by_subject(results, kind).into_iter().map(subject).collect::<Map<_, _>>().into()
    };
    let mut object = json!({
        "scenario": results.scenario,
        "verdict": results.verdict(),
        "conditions": results.conditions(),
        "seed": results.seed,
        "replications": results.replications,
        "interrupted": run.interrupted,
        "digest": format!("{:016x}", results.digest),
        "events": results.events,
        "requests": results.requests,
        "simulated_seconds": results.simulated_seconds,
        "services": of_kind("service"),
        "workloads": of_kind("workload"),
    });
    for range in &results.ranges {
        object["ranges"][range.metric] = json!([range.low, range.high]);
    }
    let optional_kinds =
        [("component", "components"), ("shard", "shards"), ("policy", "policies"), ("telemetry", "telemetry")];
    for (kind, kinds) in optional_kinds {
        if results.of_kind(kind).next().is_some() {
            object[kinds] = of_kind(kind);
        }
    }
    if !results.troubles.is_empty() {
        object["troubles"] = incident_objects(results);
    }
    if !results.checks.is_empty() {
        object["checks"] = json!(results.checks);
    }
    let alerts = &results.logs.alert_rules;
    if !alerts.is_empty() {
        object["alerts"] = alerts.iter().map(alert_object).collect();
    }
    let missed = results.missed();
    if !missed.is_empty() {
        object["missed"] = missed.iter().map(missed_object).collect();
    }
    if !results.qualifications.caveats.is_empty() {
        object["caveats"] = json!(results.qualifications.caveats);
    }
    if let Some(calibration) = &results.qualifications.calibration {
        object["calibration"] = json!({ "verdict": calibration.verdict.label(), "summary": calibration.summary });
    }
    if !results.scorecard.is_empty() {
        object["scorecard"] = json!(results.scorecard);
    }
    if results.figures.iter().any(|measured| measured.metric.kind == "cluster") {
        object["cluster"] = cluster_object(results);
    }
    object["format"] = json!(sim_core::format::CURRENT);
    object
}

/// The replications that the verdict of `assessment` rests on, and the one that `explanation` describes.
pub fn sample_object(assessment: &Assessment, explanation: &Results) -> Value {
    let misses: Vec<u32> = assessment.checks().iter().map(|check| check.misses).collect();
    json!({
        "replications": assessment.replications(),
        "harm_bound": sim_core::sample::harm_bound(assessment.replications()),
        "misses": misses,
        "with_incident": explanation.troubled,
        "described": explanation.sample().described + 1,
        "troubles": incident_objects(explanation),
        "check_causes": json!(explanation.check_causes),
    })
}

fn incident_objects(results: &Results) -> Value {
    let mut objects: Value = results.troubles.iter().map(incident_object).collect();
    for attribution in &results.triggers {
        objects[attribution.incident]["trigger"] = json!(attribution);
    }
    objects
}

/// An incident: its kind of harm, subject, period, size and cause.
///
/// `failed`, `late` and `requests` always count client requests, so they are zero for harm to anything else.
fn incident_object(incident: &DegradedPeriod) -> Value {
    let DegradedPeriod { kind, subject, from_s, to_s, trigger, why, .. } = incident;
    let harm = incident.harm();
    let (subject_kind, failed, late, requests) = match harm {
        Harm::Requests => (kind.as_str(), incident.failed, incident.late, incident.ended),
        Harm::DegradedResponses => ("workload", 0, 0, incident.ended),
        Harm::BlockedDrain => ("service", 0, 0, 0),
        Harm::BlockedRollout => ("release", 0, 0, 0),
        _ => ("component", 0, 0, 0),
    };
    let mut object = json!({
        subject_kind: subject, "from_s": from_s, "to_s": to_s, "failed": failed, "late": late, "requests": requests,
        "just_before": trigger, "why": why, "harm": harm.id(), "size": incident.size(), "unit": harm.unit(),
    });
    match &incident.notice {
        Notice::Unwatched => {}
        Notice::None(_) => object["detected"] = Value::Null,
        Notice::By(by) => {
            object["detected"] = json!({ "alert": by.alert, "after_s": by.after_s, "paged_after_s": by.paged_after_s });
        }
    }
    object
}

/// An alerting rule and its outcome.
fn alert_object(rule: &AlertRule) -> Value {
    json!({
        "alert": rule.alert, "group": rule.group, "severity": rule.severity, "outcome": rule.outcome.id(),
        "fired_s": rule.fired_s, "partial": rule.partial, "reason": rule.reason,
    })
}

/// The cluster's metrics. Self-healing metrics are nested under `healing`, by action and cause.
fn cluster_object(results: &Results) -> Value {
    let mut object = Map::new();
    let mut healing = Map::new();
    for measured in results.of_kind("cluster") {
        let value = value(measured, results.replications);
        match measured.metric.name.strip_prefix("healing.").and_then(|kind| kind.rsplit_once('.')) {
            Some((kind, what)) => {
                let unit = if measured.metric.unit == "s" { "_s" } else { "" };
                healing.entry(kind.replace('.', "_")).or_insert_with(|| json!({}))[format!("{what}{unit}")] = value;
            }
            None => drop(object.insert(measured.metric.name.replace('.', "_"), value)),
        }
    }
    object.insert("healing".to_owned(), healing.into());
    object.into()
}

/// The metrics of one service, workload or component. Failures are nested under `failed`, by reason.
fn subject_object(metrics: &[&MetricValue], replications: u32) -> Value {
    let mut object = Map::new();
    let mut failed = Map::new();
    for measured in metrics {
        let value = value(measured, replications);
        match measured.metric.name.split_once('.') {
            Some((metric::FAILED, reason)) => drop(failed.insert(reason.to_owned(), value)),
            _ if measured.metric.name == metric::FAILED => drop(failed.insert("total".to_owned(), value)),
            // Convert the name to a JSON key: "latency.p99" becomes "p99_ms", and "wait.mean" becomes "wait_mean_ms".
            _ => {
                let unit = if measured.metric.unit == "ms" { "_ms" } else { "" };
                let name =
                    measured.metric.name.strip_prefix("latency.").unwrap_or(&measured.metric.name).replace('.', "_");
                object.insert(format!("{name}{unit}"), value);
            }
        }
    }
    if !failed.is_empty() {
        object.insert("failed".to_owned(), failed.into());
    }
    object.into()
}

/// A metric's value in JSON: counts as totals, percentages as fractions, and null if it was not measured.
fn value(measured: &MetricValue, replications: u32) -> Value {
    match measured.metric.unit.as_str() {
        _ if measured.metric.counted => json!((measured.value * f64::from(replications)).round() as u64),
        "%" => json!(measured.value / 100.0),
        _ => json!(measured.value),
    }
}

/// Groups the metrics of `kind`, such as "service", by the entity that they measure, in the order of the results.
fn by_subject<'a>(results: &'a Results, kind: &str) -> Vec<Vec<&'a MetricValue>> {
    let mut subjects = Vec::<Vec<_>>::new();
    let mut places = BTreeMap::new();
    let runs = results.figures.chunk_by(|a, b| a.metric.subject == b.metric.subject && a.metric.kind == b.metric.kind);
    for metrics in runs.filter(|metrics| metrics[0].metric.kind == kind) {
        let at = *places.entry(&metrics[0].metric.subject).or_insert(subjects.len());
        subjects.resize_with(places.len(), Vec::new);
        subjects[at].extend(metrics);
    }
    subjects
}

/// The JSON object for a fault or an operator action that affected nothing.
pub fn missed_object(missed: &Missed) -> Value {
    json!({ "kind": missed.kind, "name": missed.name, "reason": missed.reason.id() })
}
