//! Checks that every incident paged within a limit. The metric `pager.delay` has only the incidents that paged.

use std::collections::BTreeSet;

use language::layout::{Caller, Layout};
use language::series::Exports;
use monitoring::rules::{Alert, Evaluability, Status};
use sim_core::SimDuration;
use sim_core::harm::Harm;
use sim_core::results::{DegradedPeriod, Verdict};

use super::limits::Run;
use super::{detections, doubts, first_page, is_timed};
use crate::alerting::Alerting;
use crate::figures::troubles::paths::{Graph, Node};

/// The labels whose value is the job or the workload of a service.
const SERVICE_LABELS: &str = "job service service_name app application deployment statefulset daemonset \
                              horizontalpodautoscaler destination_workload destination_service_name destination_app";

/// Why a `pager.delay` below `limit_s` does not show that every incident pages in time. A failure comes first.
pub(super) fn objection(layout: &Layout<'_>, runs: &[Run<'_>], limit_s: f64) -> Option<(Verdict, String)> {
    let judge = Judge { layout, graph: Graph::of(layout), exports: Exports::of(layout.scenario), limit_s };
    let mut doubt = None;
    for run in runs {
        for incident in run.1 {
            let Some((verdict, what)) = judge.incident(run, incident) else { continue };
            let start = SimDuration::from_secs(incident.from_s.unwrap_or(0.0) as u64);
            let found = (verdict, format!("the incident of {} at {start} {what}", incident.subject));
            if verdict == Verdict::Fail {
                return Some(found);
            }
            doubt.get_or_insert(found);
        }
    }
    doubt
}

/// The verdict on an incident without a page. It names a rule that could have paged in production.
fn never_paged(statuses: &[Status]) -> (Verdict, String) {
    let Some(blind) = statuses.iter().find(|status| status.evaluability == Evaluability::NotEvaluable) else {
        return (Verdict::Fail, "never paged".to_owned());
    };
    let is_evaluated = |status: &Status| matches!(status.evaluability, Evaluability::Full | Evaluability::Partial);
    let verdict = if statuses.iter().any(is_evaluated) { Verdict::Fail } else { Verdict::Inconclusive };
    (verdict, format!("never paged; {} is not evaluable", blind.name))
}

struct Judge<'a> {
    layout: &'a Layout<'a>,
    graph: Graph,
    exports: Exports,
    limit_s: f64,
}

impl Judge<'_> {
    /// What is wrong with the paging for one incident, as the end of a sentence about it.
    fn incident(&self, run: &Run<'_>, incident: &DegradedPeriod) -> Option<(Verdict, String)> {
        let (alerts, incidents) = run;
        let start = incident.from_s.unwrap_or(0.0);
        let (earlier, new) = detections(alerts, incident, incidents);
        let waited = first_page(alerts, &new).map(|sent| sent.at.as_secs_f64() - start);
        if waited.is_some_and(|waited| waited < self.limit_s) {
            let doubt = self.doubt(alerts, incident, &new)?;
            return Some((Verdict::Inconclusive, format!("may not page in time: {doubt}")));
        }
        // The metric has this delay, so the check judges it with those of the other replications.
        if waited.is_some() && is_timed(incident, incidents) {
            return None;
        }
        if let Some(alert) = earlier.iter().find(|alert| first_page(alerts, &[alert]).is_some()) {
            // Other harm that starts during an outage is part of it, and the outage is judged by itself.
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

    /// Why none of the alerts in `new` is certain to page for `incident` within the limit.
    fn doubt(&self, alerts: &Alerting, incident: &DegradedPeriod, new: &[&Alert]) -> Option<String> {
        let deadline = incident.from_s.unwrap_or(0.0) + self.limit_s;
        let (mut first, new) = (None, new.iter().map(|alert| std::ptr::from_ref(*alert)).collect::<BTreeSet<_>>());
        for status in &alerts.seen.statuses {
            for alert in alerts.of_rule(status).filter(|alert| new.contains(&std::ptr::from_ref(*alert))) {
                let paged = first_page(alerts, &[alert]).map(|sent| sent.at.as_secs_f64());
                let Some(paged) = paged.filter(|paged| *paged < deadline) else { continue };
                let timing = match doubts::confirmed(alerts, status, alert) {
                    Ok(at) if paged + at.as_secs_f64() - alerts.span(alert).0 < deadline => None,
                    Ok(_) => doubts::incomplete(status, alert),
                    Err(doubt) => Some(doubt),
                };
                let doubt = self.unrelated(status, alert, incident).or(timing).or(status.may_be_muted.clone())?;
                first.get_or_insert(format!("{}: {doubt}", status.name));
            }
        }
        first
    }

    /// Says so if an alert names services, and the affected workload calls none of them.
    fn unrelated(&self, status: &Status, alert: &Alert, incident: &DegradedPeriod) -> Option<String> {
        let scenario = self.layout.scenario;
        let workload = scenario.workloads.get_key_value(&incident.subject).filter(|_| incident.kind == "workload")?.0;
        let own = alert.labels.iter().chain(status.selected.iter().map(|(label, value)| (label, value)));
        let values: BTreeSet<&String> = own
            .filter(|(label, _)| SERVICE_LABELS.split_whitespace().any(|one| one == *label))
            .map(|own| own.1)
            .collect();
        let services = self.exports.services().iter().enumerate();
        let named: Vec<_> =
            services.filter(|(_, one)| values.contains(&one.job) || values.contains(&one.workload)).collect();
        let calls = self.graph.below(Node::Other(Caller::Workload(self.layout.workload(workload))));
        let is_called = |index: usize| calls.iter().any(|edge| matches!(edge.to, Node::Endpoint(to, _) if to == index));
        let (_, first) = named.first().filter(|_| !named.iter().any(|(index, _)| is_called(*index)))?;
        Some(format!("it is about {}, which {} does not call", first.name, incident.subject))
    }
}
