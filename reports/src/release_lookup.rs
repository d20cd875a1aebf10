//! Looks up the outcome and impact of each release for the HTML report, the terminal and the summary text.

use std::collections::BTreeMap;

use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::results::{DegradedPeriod, Results};
use sim_core::trigger::Role;

use crate::metrics_by_subject::index::Index;
use crate::{cluster_lookup, format};

/// The outcome and metrics of one release.
#[derive(Clone, Debug)]
pub(crate) struct Release<'a> {
    /// The service and the version: "shop v2".
    pub(crate) name: &'a str,
    /// The metrics, in the order of [`METRICS`].
    pub(crate) metrics: [Option<&'a MetricValue>; METRICS.len()],
    promoted: Option<&'a MetricValue>,
    rolled_back: Option<&'a MetricValue>,
    replications: u32,
    /// Why the release was rolled back or stalled in the described replication, if known.
    pub(crate) reason: Option<String>,
    /// The reported incidents that this release triggered. The flag is true if the trigger is confirmed rather than
    /// inferred.
    pub(crate) incidents: Vec<(&'a DegradedPeriod, bool)>,
    /// Whether this release is the inferred trigger of an incident in any replication. Always false if the run has only
    /// one replication.
    pub(crate) is_suspected: bool,
}

/// The release metrics that tables show, with their headings.
pub(crate) const METRICS: [(&str, &str); 6] = [
    (metric::HARMED, "affected requests"),
    (metric::USERS_HARMED, "affected users"),
    ("detect", "time to detect"),
    ("recover", "time to recover"),
    ("judged", "analysed requests"),
    (metric::TOOK, "duration"),
];

/// Collects the outcome and metrics of each release, in the order of the results.
pub(crate) fn releases(results: &Results) -> Vec<Release<'_>> {
    let known = results.of_kind("release").filter(|metric| metric.metric.name == metric::PROMOTED);
    let metrics = Index::new(results);
    let triggers = &results.triggers;
    let reasons = reasons(results);
    let incidents = |name: &str| {
        let blamed = triggers.iter().filter_map(|found| {
            let event = found.blamed().find(|event| event.release.as_deref() == Some(name))?;
            Some((&results.troubles[found.incident], event.role == Role::Cause))
        });
        blamed.collect()
    };
    known
        .map(|metric| {
            let name = metric.metric.subject.as_str();
            Release {
                name,
                metrics: METRICS.map(|(metric, _)| metrics.metric(("release", name), metric)),
                promoted: Some(metric),
                rolled_back: metrics.metric(("release", name), metric::ROLLED_BACK),
                replications: results.replications,
                reason: reasons.get(name).copied().map(cluster_lookup::spaced),
                incidents: incidents(name),
                is_suspected: results.replications > 1
                    && metrics.metric(("release", name), metric::INCIDENTS).is_some(),
            }
        })
        .collect()
}

/// Maps each release to the last rollback or stall reason in its log.
fn reasons(results: &Results) -> BTreeMap<String, &str> {
    let log = results.logs.releases.iter();
    log.filter_map(|event| Some((format!("{} {}", event.service, event.version), event.reason?))).collect()
}

impl Release<'_> {
    /// How the rollout ended and whether it triggered incidents, for tables: "promoted, 2 incidents".
    pub(crate) fn outcome(&self) -> String {
        match self.incidents.len() {
            0 if self.is_suspected => format!("{}, incidents", self.ending()),
            0 => self.ending(),
            count => format!("{}, {}", self.ending(), format::plural(count as f64, "incident")),
        }
    }

    /// Describes how the rollout ended: "promoted", "rolled back" or "not completed". With several replications, adds a
    /// count: "rolled back in 28 of 30 replications".
    pub(crate) fn ending(&self) -> String {
        let happened = |metric: &&MetricValue| metric.value > 0.0;
        // If the release was rolled back in some replications and promoted in others, report the rollback.
        let (what, share) = match (self.rolled_back.filter(happened), self.promoted.filter(happened)) {
            (Some(rolled_back), _) => ("rolled back", rolled_back.value),
            (None, Some(promoted)) => ("promoted", promoted.value),
            (None, None) => return "not completed".to_owned(),
        };
        let times = (share * f64::from(self.replications)).round();
        match self.replications {
            0 | 1 => what.to_owned(),
            all if times == f64::from(all) => format!("{what} in all {all} replications"),
            all => format!("{what} in {times} of {all} replications"),
        }
    }

    /// Formats the metric with the index `at` in [`METRICS`].
    pub(crate) fn metric(&self, at: usize) -> String {
        let Some(metric) = self.metrics[at] else { return format::MISSING.to_owned() };
        // If the release triggered an incident of failed or slow requests, do not show "0 affected" for requests or
        // users. These counts exclude slow requests by default, so a zero would seem to contradict the incident.
        let is_harm = [metric::HARMED, metric::USERS_HARMED].contains(&METRICS[at].0);
        if is_harm
            && metric.value == 0.0
            && self.incidents.iter().any(|(incident, _)| incident.harm() == Harm::Requests)
        {
            return format::MISSING.to_owned();
        }
        if metric.metric.unit == "s" { format::measured_duration(metric.value) } else { cluster_lookup::count(metric) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    fn outcome_text(replications: u32, promoted: f64, rolled_back: f64) -> String {
        let metric = |name: &str, value| MetricValue::new("release", "shop v2", name, "of 1", value);
        let metrics = vec![metric("promoted", promoted), metric("rolled_back", rolled_back)];
        let results = Results { replications, figures: metrics, ..run_fixtures::quiet() };
        releases(&results)[0].outcome()
    }

    #[test]
    fn outcome_includes_the_number_of_replications() {
        assert_eq!(outcome_text(1, 0.0, 1.0), "rolled back");
        assert_eq!(outcome_text(1, 0.0, 0.0), "not completed");
        assert_eq!(outcome_text(30, 1.0, 0.0), "promoted in all 30 replications");
        assert_eq!(outcome_text(30, 2.0 / 30.0, 28.0 / 30.0), "rolled back in 28 of 30 replications");
    }
}
