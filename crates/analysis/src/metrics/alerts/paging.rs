//! Checks that every incident paged within a time limit. The metric `pager.delay` cannot show this, because it omits
//! incidents that never paged.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::layout::{Caller, Layout};
use gameday_loader::series::Exports;
use monitoring::rules::{Alert, Evaluability, Status};
use sim_core::SimDuration;
use sim_core::harm::Harm;
use sim_core::results::{DegradedPeriod, Verdict};

use super::check_reliability::AlertRun;
use super::detections::{Detections, Firing};
use super::production_differences;
use crate::incidents::call_paths::{Graph, Node};

/// The Prometheus labels whose value can identify a service, by its job name or its Kubernetes workload name.
const SERVICE_LABELS: &str = "job service service_name app application deployment statefulset daemonset \
                              horizontalpodautoscaler destination_workload destination_service_name destination_app";

/// Looks for an incident that did not, or might not, page within `limit_s`, and returns a verdict with its reason. A
/// failure takes precedence over an inconclusive verdict.
pub(super) fn objection(
    layout: &Layout<'_>,
    (alerts, incidents): AlertRun<'_>,
    limit_s: f64,
) -> Option<(Verdict, String)> {
    let graph = Graph::new(layout);
    let exports = Exports::of(layout.scenario);
    let mut doubt = None;
    let detections = Detections::new(alerts, incidents);
    let sources = sources(&detections, &exports);
    let check = PagingCheck { layout, graph: &graph, detections, sources, limit_s };
    for incident in incidents {
        let Some((verdict, what)) = check.incident(incident) else { continue };
        let start = SimDuration::from_secs(incident.from_s.unwrap_or(0.0) as u64);
        let found = (verdict, format!("the incident of {} at {start} {what}", incident.subject));
        if verdict == Verdict::Fail {
            return Some(found);
        }
        doubt.get_or_insert(found);
    }
    doubt
}

/// Returns the verdict and reason for an incident that never paged. If a rule could not be evaluated, the reason names
/// it, because it could have paged in production.
fn never_paged(statuses: &[Status]) -> (Verdict, String) {
    let Some(blind) = statuses.iter().find(|status| status.evaluability == Evaluability::NotEvaluable) else {
        return (Verdict::Fail, "never paged".to_owned());
    };
    let is_evaluated = |status: &Status| matches!(status.evaluability, Evaluability::Full | Evaluability::Partial);
    let verdict = if statuses.iter().any(is_evaluated) { Verdict::Fail } else { Verdict::Inconclusive };
    (verdict, format!("never paged; {} is not evaluable", blind.name))
}

/// The rule that produced an alert, with the rule's index, and the services that the alert's labels refer to.
struct Source<'a> {
    rule: (usize, &'a Status),
    services: BTreeSet<usize>,
}

/// Finds the rule and the services of each alert. The result is indexed like the list of all alerts.
fn sources<'a>(detections: &Detections<'a>, exports: &Exports) -> Vec<Option<Source<'a>>> {
    let mut by_name: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, service) in exports.services().iter().enumerate() {
        [&service.job, &service.workload].into_iter().for_each(|name| by_name.entry(name).or_default().push(index));
    }
    let seen = &detections.alerts.seen;
    let mut sources: Vec<_> = seen.all.iter().map(|_| None).collect();
    for rule @ (_, status) in seen.statuses.iter().enumerate() {
        for index in &status.alerts {
            let selected = status.selected.iter().map(|(label, value)| (label, value));
            let labels = seen.all[*index].labels.iter().chain(selected);
            let names = labels.filter(|(label, _)| SERVICE_LABELS.split_whitespace().any(|known| known == *label));
            let services = names.filter_map(|(_, name)| by_name.get(name.as_str())).flatten().copied().collect();
            sources[*index] = Some(Source { rule, services });
        }
    }
    sources
}

struct PagingCheck<'a> {
    layout: &'a Layout<'a>,
    graph: &'a Graph,
    detections: Detections<'a>,
    sources: Vec<Option<Source<'a>>>,
    limit_s: f64,
}

impl PagingCheck<'_> {
    /// Returns a verdict and a phrase, such as "never paged", if `incident` did not clearly page in time.
    fn incident(&self, incident: &DegradedPeriod) -> Option<(Verdict, String)> {
        let detections @ Detections { alerts, incidents, .. } = &self.detections;
        let start = incident.from_s.unwrap_or(0.0);
        let (earlier, new) = detections.alerts_of(incident);
        let waited = detections.first_page(&new).map(|sent| sent.at.as_secs_f64() - start);
        if waited.is_some_and(|waited| waited < self.limit_s) {
            let doubt = self.doubt(incident, &new)?;
            return Some((Verdict::Inconclusive, format!("may not page in time: {doubt}")));
        }
        // This page was late, but do not fail the check here. The delay is included in the metric `pager.delay`, which
        // the check already evaluates across replications.
        if waited.is_some() && detections.is_timed(incident) {
            return None;
        }
        if let Some(Firing { alert, .. }) = earlier.iter().find(|firing| detections.first_page(&[firing]).is_some()) {
            // An outage is an incident of failed or slow requests. Any other kind of incident needs no page of its own
            // if it starts during an outage. The outage is checked separately.
            let is_outage = |other: &DegradedPeriod| {
                other.harm() == Harm::Requests
                    && (other.from_s.unwrap_or(0.0)..other.to_s.unwrap_or(f64::INFINITY)).contains(&start)
            };
            let is_covered = incident.harm() != Harm::Requests && incidents.iter().any(is_outage);
            let what = format!("had no page of its own; {} was already firing", alert.labels["alertname"]);
            return (!is_covered).then_some((Verdict::Inconclusive, what));
        }
        Some(match waited {
            Some(waited) => (Verdict::Fail, format!("paged only after {}", SimDuration::from_secs(waited as u64))),
            None if alerts.end.as_secs_f64() - start < self.limit_s => {
                (Verdict::Inconclusive, "had not paged when the run ended".to_owned())
            }
            None => never_paged(&alerts.seen.statuses),
        })
    }

    /// Checks that at least one of the alerts in `new` is certain to page for `incident` within the limit. If none is,
    /// returns the reason.
    fn doubt(&self, incident: &DegradedPeriod, new: &[&Firing<'_>]) -> Option<String> {
        let alerts = self.detections.alerts;
        let deadline = incident.from_s.unwrap_or(0.0) + self.limit_s;
        let called = self.called(incident);
        let mut in_time = Vec::new();
        for firing in new {
            let paged = self.detections.first_page(&[firing]).map(|sent| sent.at.as_secs_f64());
            let Some((paged, source)) =
                paged.filter(|paged| *paged < deadline).zip(self.sources[firing.index].as_ref())
            else {
                continue;
            };
            let is_unrelated = called.as_ref().is_some_and(|called| source.services.is_disjoint(called));
            in_time.push((source, firing.alert, paged, source.services.first().filter(|_| is_unrelated)));
        }
        let doubt = |(source, alert, paged, unrelated): &(&Source<'_>, &Alert, f64, Option<&usize>)| {
            let status = source.rule.1;
            if let Some((name, _)) = unrelated.and_then(|index| self.layout.scenario.services.get_index(*index)) {
                return Some(format!("it is about {name}, which {} does not call", incident.subject));
            }
            let timing = match production_differences::confirmed(alerts, status, alert) {
                Ok(at) if paged + at.as_secs_f64() - alerts.span(alert).0 < deadline => None,
                Ok(_) => production_differences::incomplete(status, alert),
                Err(doubt) => Some(doubt),
            };
            timing.or(status.may_be_muted.clone())
        };
        if in_time.iter().any(|page| page.3.is_none() && doubt(page).is_none()) {
            return None;
        }
        let first = in_time.iter().min_by_key(|(source, ..)| source.rule.0)?;
        Some(format!("{}: {}", first.0.rule.1.name, doubt(first)?))
    }

    /// The services that the affected workload calls. `None` if the incident does not concern a workload.
    fn called(&self, incident: &DegradedPeriod) -> Option<BTreeSet<usize>> {
        let workloads = &self.layout.scenario.workloads;
        let (workload, _) = workloads.get_key_value(&incident.subject).filter(|_| incident.kind == "workload")?;
        let calls = self.graph.below(Node::Other(Caller::Workload(self.layout.workload(workload))));
        Some(
            calls.iter().filter_map(|edge| if let Node::Endpoint(to, _) = edge.to { Some(to) } else { None }).collect(),
        )
    }
}
