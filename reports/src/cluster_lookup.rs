//! Looks up replica counts, self-healing and cluster resources for the HTML report, the terminal and the summary text.
//!
//! A service is listed only if it is autoscaled, has a release or blocked a drain, or if its replica count changed.
//! Results without a cluster yield nothing.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::order::Order;
use sim_core::results::Results;

use crate::metrics_by_subject::index::Index;
use crate::{format, metrics_by_subject};

/// The replica counts of one service.
#[derive(Clone, Debug)]
pub(crate) struct Fleet<'a> {
    pub(crate) service: &'a str,
    /// The desired replicas over time in the described replication; empty if they were not recorded.
    pub(crate) desired: &'a [f64],
    /// The metrics, in the order of [`FLEET`].
    pub(crate) values: [Option<&'a MetricValue>; FLEET.len()],
}

/// The replica metrics that tables show, with their headings.
pub(crate) const FLEET: [(&str, &str); 7] = [
    (metric::REPLICAS_MEAN, "mean"),
    (metric::REPLICAS_DESIRED_MAX, "max desired"),
    (metric::REPLICAS_READY_MAX, "max ready"),
    (metric::REPLICAS_DESIRED_END, "final desired"),
    (metric::REPLICA_HOURS, "replica-hours"),
    (metric::SCALED_OUT, "scale-outs"),
    (metric::SCALED_IN, "scale-ins"),
];

impl<'a> Fleet<'a> {
    /// The metric called `name`, if it was measured.
    pub(crate) fn metric(&self, name: &str) -> Option<&'a MetricValue> {
        let at = FLEET.iter().position(|(known, _)| *known == name)?;
        self.values[at]
    }
}

/// The services whose replicas can change, in the order of the results.
pub(crate) fn fleets<'a>(results: &'a Results) -> Vec<Fleet<'a>> {
    let known = results.of_kind("service").filter(|measured| measured.metric.name == FLEET[0].0);
    let metrics = Index::new(results);
    let groups = results.series("replicas").into_iter().flat_map(|series| &series.groups);
    let groups: BTreeMap<_, _> = groups.map(|group| (group.subject.as_str(), group)).collect();
    let released = results.logs.releases.iter().map(|event| event.service.as_str());
    let blocked = results.troubles.iter().filter(|incident| incident.harm() == Harm::BlockedDrain);
    let eventful: BTreeSet<&str> = released.chain(blocked.map(|incident| incident.subject.as_str())).collect();
    let fleet = |measured: &'a MetricValue| {
        let service = measured.metric.subject.as_str();
        let over_time = groups.get(service).copied();
        // The columns are the desired and the ready replicas.
        let columns = over_time.map_or(&[][..], |group| &group.values);
        let desired = columns.first().map_or(&[][..], Vec::as_slice);
        let values = FLEET.map(|(name, _)| metrics.metric(("service", service), name));
        let fleet = Fleet { service, desired, values };
        let can_change = fleet.metric(metric::SCALED_OUT).is_some() || columns.iter().any(|column| changes(column));
        (can_change || eventful.contains(service)).then_some(fleet)
    };
    known.filter_map(fleet).collect()
}

/// Whether `values` contains at least two different finite numbers.
pub(crate) fn changes(values: &[f64]) -> bool {
    let mut known = values.iter().filter(|value| value.is_finite());
    let first = known.next();
    known.any(|value| Some(value) != first)
}

/// The outcomes of one kind of self-healing action for one cause, such as replacing pods after a node was lost.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct HealingOutcomes {
    /// The cause, for display: "node lost".
    pub(crate) cause: String,
    /// The action, for display: "replace".
    pub(crate) action: String,
    pub(crate) succeeded: f64,
    pub(crate) failed: f64,
    /// The number of actions that were still in progress at the end of the run.
    pub(crate) unfinished: f64,
    /// The mean duration of the successful actions, in seconds; NaN if none succeeded.
    pub(crate) took_s: f64,
}

impl HealingOutcomes {
    pub(crate) fn tried(&self) -> f64 {
        self.succeeded + self.failed + self.unfinished
    }

    /// Turns these means over a number of `replications` into their totals.
    pub(crate) fn total(&self, replications: u32) -> HealingOutcomes {
        let [succeeded, failed, unfinished] =
            [self.succeeded, self.failed, self.unfinished].map(|mean| (mean * f64::from(replications.max(1))).round());
        HealingOutcomes { succeeded, failed, unfinished, ..self.clone() }
    }

    /// Returns a suffix such as ", 10 in progress" if any actions were unfinished at the end of the run, or else an
    /// empty string.
    pub(crate) fn in_progress_suffix(&self) -> String {
        match self.unfinished {
            some if some > 0.0 => format!(", {} in progress", format::count(some)),
            _ => String::new(),
        }
    }
}

/// Groups the self-healing metrics by cause and action, the most frequent first.
pub(crate) fn healing_outcomes(results: &Results) -> Vec<HealingOutcomes> {
    let mut all: Vec<HealingOutcomes> = Vec::new();
    for measured in results.of_kind("cluster") {
        let parts: Vec<&str> = measured.metric.name.split('.').collect();
        let ["healing", action, cause, what] = parts[..] else { continue };
        let cause = spaced(cause);
        let at = all.iter().position(|entry| entry.cause == cause && entry.action == action).unwrap_or_else(|| {
            let action = action.to_owned();
            all.push(HealingOutcomes { cause, action, succeeded: 0.0, failed: 0.0, unfinished: 0.0, took_s: f64::NAN });
            all.len() - 1
        });
        match what {
            "succeeded" => all[at].succeeded = measured.value,
            "failed" => all[at].failed = measured.value,
            "unfinished" => all[at].unfinished = measured.value,
            "mean" => all[at].took_s = measured.value,
            _ => {}
        }
    }
    all.retain(|entry| entry.tried() > 0.0);
    all.order_by(|a, b| b.tried().total_cmp(&a.tried()));
    all
}

/// The cluster's mean resource use and its totals, as pairs of a label and a text.
pub(crate) fn facts(results: &Results) -> Vec<(&'static str, String)> {
    let metric = |name: &str| results.figure("cluster", "", name).filter(|found| found.value.is_finite());
    let number = |name: &str| metric(name).map(count);
    let all_of = |parts: &[(&str, &str)]| {
        let part = |(name, what): &(&str, &str)| Some(format!("{} {what}", number(name)?));
        let parts: Vec<String> = parts.iter().filter_map(part).collect();
        (!parts.is_empty()).then(|| parts.join(" · "))
    };
    let facts = [
        ("nodes", all_of(&[(metric::NODES, "on average"), (metric::NODES_READY, "ready")])),
        (
            "pods",
            all_of(&[
                (metric::PODS_RUNNING, "running"),
                (metric::PODS_PENDING, "pending"),
                (metric::PODS_ENDING, "terminating"),
            ]),
        ),
        ("CPU", all_of(&[(metric::CPU_REQUESTED, "requested"), (metric::CPU_USED, "used")])),
        ("memory", all_of(&[(metric::MEMORY_REQUESTED, "requested"), ("memory.used", "used")])),
        ("node-hours", number(metric::NODE_HOURS)),
        ("cost", number(metric::COST)),
        ("control plane commands", number(metric::COMMANDS)),
    ];
    facts.into_iter().filter_map(|(name, fact)| Some((name, fact?))).collect()
}

/// Formats a value with its margin of error, omitting a zero margin. Only `%` and `$` are shown as units.
pub(crate) fn count(measured: &MetricValue) -> String {
    let unit = if matches!(measured.metric.unit.as_str(), "%" | "$") { measured.metric.unit.as_str() } else { "" };
    format::with_margin(measured.value, metrics_by_subject::interval(measured).filter(|(low, high)| high > low), unit)
}

/// Formats a `snake_case` label for display, by replacing underscores with spaces.
pub(crate) fn spaced(label: &str) -> String {
    label.replace('_', " ")
}
