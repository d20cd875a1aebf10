//! Finds what explains each failed check: an incident, which then comes before larger ones, or else a cause of its own.

use gameday_engine::measure::subject::possible_names;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{During, Expect, Scenario};
use sim_core::condition::{Condition, ConditionKind};
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::order::Order;
use sim_core::results::{DegradedPeriod, Verdict};
use sim_core::root_cause::Why;

use crate::assessment::Assessment;
use crate::diagnosis::root_cause::explain_check;
use crate::diagnosis::root_cause::failed_checks::{Checked, Counted, READY_REPLICAS};
use crate::metrics::{Replication, check_samples};

/// The most checks that get a cause of their own.
const EXPLAINED_MAX: usize = 3;

impl Checked {
    /// `value` is the metric of `expect`, unless that is an SLO.
    fn new(expect: &Expect, value: Option<MetricValue>) -> Option<Checked> {
        let period = match expect.during {
            During::Between(from, to) => (Some(from.as_secs_f64()), Some(to.as_secs_f64())),
            _ => (None, None),
        };
        if let Some(workload) = &expect.slo {
            return Some(Checked { period, ..Checked::of_workload(workload, expect.within.is_some()) });
        }

        let Metric { kind, subject, name, .. } = value?.metric;
        let counted = match name.split('.').next().unwrap_or_default() {
            metric::OK_SHARE | metric::ERROR_RATE | metric::AVAILABILITY | metric::FAILED => Some(Counted::Failed),
            metric::GOOD_SHARE | "latency_all" | "journeys" => Some(Counted::Both),
            // The slow requests say nothing about a typical one.
            "latency" if name != metric::LATENCY_P50 && name != metric::LATENCY_MEAN => Some(Counted::Slow),
            _ => None,
        };
        Some(Checked { kind, subject, name, counted, period })
    }

    fn of_workload(workload: &str, has_threshold: bool) -> Checked {
        Checked {
            kind: "workload".to_owned(),
            subject: workload.to_owned(),
            name: metric::GOOD_SHARE.to_owned(),
            counted: Some(if has_threshold { Counted::Both } else { Counted::Failed }),
            period: (None, None),
        }
    }

    /// Whether the metric measures the requests of `incident`, or something on its causal chain.
    fn involves(&self, incident: &DegradedPeriod) -> bool {
        self.counted.is_some()
            || !["service", "cluster"].contains(&self.kind.as_str())
            || incident.why.chain.iter().any(|cause| cause.at == self.subject)
    }
}

pub(crate) fn put_first(scenario: &Scenario, assessment: &Assessment, incidents: &mut [DegradedPeriod]) {
    let failed = scenario.expect.iter().enumerate().filter(|(index, _)| {
        assessment.expectation(*index).is_some_and(|assessed| assessed.check.verdict == Verdict::Fail)
    });
    let of_requests = incidents.iter().filter(|incident| incident.harm() == Harm::Requests);
    let largest = of_requests.map(DegradedPeriod::size).max().unwrap_or(0);

    incidents.order_by_key(|incident| {
        let fails_check = failed.clone().any(|(_, expect)| can_fail(scenario, incident, expect));
        let fails_condition = failed_conditions(assessment, ConditionKind::Unrecovered)
            .any(|condition| condition.harm == Some(incident.harm()) && condition.subject == incident.subject);
        // An incident that merely began shortly before the end of the run is not the one that failed the check.
        let is_cut_short = fails_check
            && !fails_condition
            && incident.harm() == Harm::Requests
            && incident.to_s.is_none()
            && incident.size() < largest;
        (!fails_check, !fails_check && !fails_condition, is_cut_short)
    });
}

fn failed_conditions(assessment: &Assessment, kind: ConditionKind) -> impl Iterator<Item = &Condition> {
    assessment.conditions().iter().filter(move |condition| condition.kind == kind && condition.verdict == Verdict::Fail)
}

/// The name and the cause of each failed check or steady state that none of the `incidents` explains.
pub(crate) fn unexplained(
    layout: &Layout<'_>,
    (replication, metrics): (&Replication, &[MetricValue]),
    assessment: &Assessment,
    incidents: &[DegradedPeriod],
) -> Vec<(String, Why)> {
    if assessment.verdict() != Verdict::Fail {
        return Vec::new();
    }

    let scenario = layout.scenario;
    let mut failed = Vec::new();
    let samples = check_samples::samples(layout, replication, metrics);
    for (index, (expect, (sample, value))) in scenario.expect.iter().zip(samples).enumerate() {
        let Some(assessed) = assessment.expectation(index).filter(|assessed| assessed.check.verdict == Verdict::Fail)
        else {
            continue;
        };
        // A replication that meets a check cannot show why others miss it.
        if sample.observation.value().is_some_and(|value| !sample.rule.is_missed_by(value)) {
            continue;
        }
        let Some(checked) = Checked::new(expect, value) else { continue };
        if !incidents.iter().any(|incident| can_fail(scenario, incident, expect) && checked.involves(incident)) {
            failed.push((assessed.name.clone(), checked));
        }
    }
    let harms_requests = incidents.iter().any(|incident| incident.harm() == Harm::Requests);
    for condition in failed_conditions(assessment, ConditionKind::SteadyState).filter(|_| !harms_requests) {
        let Some(steady) = scenario.steady_state.get(&condition.subject) else { continue };
        let mut checked = Checked::of_workload(steady.workload.as_deref().unwrap_or_default(), steady.within.is_some());
        if let Some(service) = &steady.service {
            checked = Checked { kind: "service".to_owned(), subject: service.clone(), counted: None, ..checked };
            checked.name = READY_REPLICAS.to_owned();
        }
        failed.push((format!("the steady state {}", condition.subject), checked));
    }

    let mut found: Vec<(String, Why)> = Vec::new();
    for (name, checked) in failed.into_iter().take(EXPLAINED_MAX) {
        let why = explain_check(layout, replication, &checked, !incidents.is_empty());
        if !why.chain.is_empty() && found.iter().all(|(_, known)| known.chain != why.chain) {
            found.push((name, why));
        }
    }
    found
}

/// Whether an incident has the subject, the time and the kind of harm that a check measures.
fn can_fail(scenario: &Scenario, incident: &DegradedPeriod, expect: &Expect) -> bool {
    if let During::Between(from, to) = expect.during
        && (incident.from_s >= Some(to.as_secs_f64()) || incident.to_s.is_some_and(|to_s| to_s <= from.as_secs_f64()))
    {
        return false;
    }

    let metric = expect.metric.as_deref().unwrap_or_default();
    let names = Vec::from_iter(possible_names(metric).chain(expect.slo.as_deref()));
    let is_named = names.contains(&incident.subject.as_str());
    if incident.harm() != Harm::Requests {
        return is_named && expect.slo.is_none();
    }

    let is_of_other = names.iter().any(|name| {
        scenario.components.contains_key(*name) || incident.kind == "workload" && scenario.workloads.contains_key(*name)
    });
    let counts_only_failures = expect.slo.is_some() && expect.within.is_none()
        || [metric::ERROR_RATE, metric::OK_SHARE, metric::AVAILABILITY].iter().any(|name| metric.ends_with(name));
    (is_named || !is_of_other) && (incident.failed > 0 || !counts_only_failures)
}
