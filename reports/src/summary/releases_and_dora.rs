//! Describes releases, and the DORA metrics of delivery pipelines with their performance levels.
//!
//! The levels are those of the 2024 Accelerate State of DevOps report, page 13. In that report, the change failure rate
//! does not rise steadily from level to level: it is 20% for high performers and 10% for medium ones. A measured rate
//! therefore gets the level with the nearest published rate.

use sim_core::cause_kind::CauseKind;
use sim_core::metric;
use sim_core::results::{DegradedPeriod, Results};

use super::rest;
use crate::release_lookup::{self, Release};
use crate::{cluster_lookup, format};

/// One day in seconds.
const DAY: f64 = 86_400.0;
/// The summary describes at most this many releases individually.
const RELEASES_MAX: usize = 8;
/// The maximum number of incidents listed for one release.
const INCIDENTS_MAX: usize = 4;

/// The change failure rate of each DORA performance level, in percent.
const FAILURES: [(&str, f64); 4] = [("elite", 5.0), ("high", 20.0), ("medium", 10.0), ("low", 40.0)];

/// One sentence for each pipeline and each release.
pub(crate) fn sentences(results: &Results) -> Vec<String> {
    let pipelines = results.of_kind("pipeline").filter(|metric| metric.metric.name == metric::PUSHES);
    let pipelines = pipelines.map(|pushes| pipeline(results, &pushes.metric.subject, pushes.value));
    let releases = release_lookup::releases(results);
    let more = rest(releases.len(), RELEASES_MAX, "release", "attempted");
    let starved = super::cluster::decisions(results, &[CauseKind::CanaryWithoutTraffic]);
    pipelines.chain(releases.iter().take(RELEASES_MAX).map(outcome)).chain(more).chain(starved).collect()
}

/// Describes a release's outcome: "shop v2: rolled back (error rate), 217 requests affected; detected after 62 s."
fn outcome(release: &Release<'_>) -> String {
    let reason = release.reason.as_ref().map_or(String::new(), |reason| format!(" ({reason})"));
    let affected = match release.metrics[0] {
        Some(affected) if affected.value == 1.0 => ", 1 request affected".to_owned(),
        Some(affected) if affected.value > 0.0 => format!(", {} requests affected", cluster_lookup::count(affected)),
        _ if release.incidents.is_empty() && !release.is_suspected => ", no requests affected".to_owned(),
        _ => String::new(),
    };
    let detected = release.metrics[2].map_or(String::new(), |_| format!("; detected after {}", release.metric(2)));
    format!("{}: {}{reason}{affected}{}{detected}.", release.name, release.ending(), incidents(release))
}

/// Returns a clause about the incidents that a release triggered, or an empty string: "; probably triggered 1
/// incident: backlog in events (1,229 messages)".
fn incidents(release: &Release<'_>) -> String {
    if release.incidents.is_empty() {
        return if release.is_suspected { "; probably triggered incidents in some replications" } else { "" }
            .to_owned();
    }
    let describe = |(incident, _): &(&DegradedPeriod, bool)| {
        let harm = incident.harm();
        let size = incident.size() as f64;
        let size = format::plural(size, harm.unit().trim_end_matches('s'));
        format!("{} in {} ({size})", harm.label(), incident.subject)
    };
    let each: Vec<String> = release.incidents.iter().map(describe).collect();
    let count = format::plural(each.len() as f64, "incident");
    let list = format::list(&each, INCIDENTS_MAX);
    match release.incidents.iter().all(|(_, is_confirmed)| *is_confirmed) {
        true => format!("; triggered {count} (confirmed): {list}"),
        false => format!("; probably triggered {count}: {list}"),
    }
}

/// Describes a pipeline's DORA metrics: "shop: 7 deployments from 9 pushes, lead time 1 h 2 min (elite), change failure
/// rate 14.3% (medium), …"
fn pipeline(results: &Results, name: &str, pushes: f64) -> String {
    let value = |metric: &str| results.figure("pipeline", name, metric).map(|metric| metric.value);
    let deployments = format::plural(value(metric::DEPLOYMENTS).unwrap_or(0.0), "deployment");
    let pushes = format::plural(pushes, "push").replace("pushs", "pushes");
    let mut text = format!("{name}{}: {deployments} from {pushes}", super::on_average(results));
    if let Some(lead) = value(metric::LEAD_TIME) {
        let place = place(lead, [DAY, 7.0 * DAY, 30.0 * DAY]);
        text.push_str(&format!(", lead time {} ({place})", format::measured_duration(lead)));
    }
    if let Some(rate) = value(metric::CHANGE_FAILURE_RATE) {
        let distance = |(_, typical): &&(&str, f64)| (typical - rate).abs();
        let nearest = FAILURES.iter().min_by(|level, other| distance(level).total_cmp(&distance(other)));
        let place = nearest.expect("FAILURES is not empty").0;
        text.push_str(&format!(", change failure rate {} ({place})", format::percent(rate)));
    }
    if let Some(restore) = value("restore") {
        // The last two thresholds are equal, because DORA's high and medium performers both take up to a day to restore
        // service.
        text.push_str(&format!(
            ", time to restore {} ({})",
            format::measured_duration(restore),
            place(restore, [DAY / 24.0, DAY, DAY])
        ));
    }
    let harmed = value(metric::HARMED).filter(|harmed| *harmed > 0.0);
    text.push_str(&harmed.map_or(String::new(), |harmed| format!("; {} affected", format::plural(harmed, "request"))));
    text + ". Ratings are the DORA 2024 performance levels."
}

/// Returns the DORA performance level of a duration. `limits` holds the durations, in seconds, at which "high",
/// "medium" and "low" begin.
fn place(seconds: f64, limits: [f64; 3]) -> &'static str {
    ["elite", "high", "medium", "low"][limits.iter().filter(|limit| seconds >= **limit).count()]
}

#[cfg(test)]
mod tests {
    use sim_core::metric_value::MetricValue;

    use super::*;
    use crate::run_fixtures;

    #[test]
    fn pipeline_summary_includes_dora_levels() {
        let metric = |name: &str, unit: &str, value| MetricValue::new("pipeline", "shop", name, unit, value);
        let metrics = vec![
            metric("pushes", "pushes", 9.0),
            metric("deployments", "deployments", 7.0),
            metric("lead_time", "s", 3_720.0),
            metric("change_failure_rate", "%", 100.0 / 7.0),
            metric("restore", "s", 7_200.0),
            metric("harmed", "requests", 217.0),
        ];
        let lines = sentences(&Results { figures: metrics, ..run_fixtures::quiet() });
        insta::assert_snapshot!(lines.join("\n"), @"shop: 7 deployments from 9 pushes, lead time 1 h 2 min (elite), change failure rate 14.3% (medium), time to restore 2 h (high); 217 requests affected. Ratings are the DORA 2024 performance levels.");
    }
}
