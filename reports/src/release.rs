//! Looks up the outcome and impact of each release for the HTML report, the terminal and the summary text.

use std::collections::BTreeMap;

use sim_core::figure::MetricValue;
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::results::{DegradedPeriod, Results};
use sim_core::trigger::Role;

use crate::figures::index::Index;
use crate::{cluster, words};

/// The outcome and metrics of one release.
#[derive(Clone, Debug)]
pub(crate) struct Release<'a> {
    /// The service and the version: "shop v2".
    pub(crate) name: &'a str,
    /// The metrics, in the order of [`METRICS`].
    pub(crate) figures: [Option<&'a MetricValue>; FIGURES.len()],
    promoted: Option<&'a MetricValue>,
    rolled_back: Option<&'a MetricValue>,
    replications: u32,
    /// Why it was rolled back or stalled in the first replication, if known.
    pub(crate) reason: Option<String>,
    /// The described incidents that it triggered, each with whether that is confirmed.
    pub(crate) incidents: Vec<(&'a DegradedPeriod, bool)>,
    /// Whether it is the inferred trigger of an incident in any of several replications.
    pub(crate) is_suspected: bool,
}

/// The release metrics that tables show, with their headings.
pub(crate) const FIGURES: [(&str, &str); 6] = [
    (metric::HARMED, "affected requests"),
    (metric::USERS_HARMED, "affected users"),
    ("detect", "time to detect"),
    ("recover", "time to recover"),
    ("judged", "analysed requests"),
    (metric::TOOK, "duration"),
];

/// The releases of the results, in their order.
pub(crate) fn releases(results: &Results) -> Vec<Release<'_>> {
    let known = results.of_kind("release").filter(|figure| figure.metric.name == metric::PROMOTED);
    let (metrics, triggers, reasons) = (Index::of(results), results.triggers(), reasons(results));
    let incidents = |name: &str| {
        let blamed = triggers.iter().filter_map(|found| {
            let event = found.blamed().find(|event| event.release.as_deref() == Some(name))?;
            Some((&results.troubles[found.incident], event.role == Role::Cause))
        });
        blamed.collect()
    };
    known
        .map(|figure| {
            let name = figure.metric.subject.as_str();
            Release {
                name,
                figures: FIGURES.map(|(figure, _)| metrics.figure(("release", name), figure)),
                promoted: Some(figure),
                rolled_back: metrics.figure(("release", name), metric::ROLLED_BACK),
                replications: results.replications,
                reason: reasons.get(name).copied().map(cluster::spaced),
                incidents: incidents(name),
                is_suspected: results.replications > 1
                    && metrics.figure(("release", name), metric::INCIDENTS).is_some(),
            }
        })
        .collect()
}

/// The last reason that the table of releases records for each release.
fn reasons(results: &Results) -> BTreeMap<String, &str> {
    let log = results.entries("releases", ["service", "release", "reason"]).into_iter();
    let with_reason = log.filter(|[.., reason]| !reason.is_empty());
    with_reason.map(|[service, release, reason]| (format!("{service} {release}"), reason)).collect()
}

impl Release<'_> {
    /// How the rollout ended and whether it triggered incidents, for tables: "promoted, 2 incidents".
    pub(crate) fn outcome(&self) -> String {
        match self.incidents.len() {
            0 if self.is_suspected => format!("{}, incidents", self.ending()),
            0 => self.ending(),
            count => format!("{}, {}", self.ending(), words::plural(count as f64, "incident")),
        }
    }

    /// "promoted", "rolled back" or "not completed", with a count if there are several replications: "rolled back in 28
    /// of 30 replications".
    pub(crate) fn ending(&self) -> String {
        let happened = |figure: &&MetricValue| figure.value > 0.0;
        // A rollback takes precedence if replications differ.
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
    pub(crate) fn figure(&self, at: usize) -> String {
        let Some(figure) = self.figures[at] else { return words::NOTHING.to_owned() };
        // These metrics leave out slow requests by default, so a zero would contradict an incident that counts them.
        let is_harm = [metric::HARMED, metric::USERS_HARMED].contains(&FIGURES[at].0);
        if is_harm && figure.value == 0.0 && self.incidents.iter().any(|(one, _)| one.harm() == Harm::Requests) {
            return words::NOTHING.to_owned();
        }
        if figure.metric.unit == "s" { words::lasting(figure.value) } else { cluster::count(figure) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    fn told(replications: u32, promoted: f64, rolled_back: f64) -> String {
        let figure = |name: &str, value| MetricValue::new("release", "shop v2", name, "of 1", value);
        let figures = vec![figure("promoted", promoted), figure("rolled_back", rolled_back)];
        let results = Results { replications, figures, ..sample::quiet() };
        releases(&results)[0].outcome()
    }

    #[test]
    fn how_often_is_said() {
        assert_eq!(told(1, 0.0, 1.0), "rolled back");
        assert_eq!(told(1, 0.0, 0.0), "not completed");
        assert_eq!(told(30, 1.0, 0.0), "promoted in all 30 replications");
        assert_eq!(told(30, 2.0 / 30.0, 28.0 / 30.0), "rolled back in 28 of 30 replications");
    }
}
