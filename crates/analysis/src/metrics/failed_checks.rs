//! Puts the incident that made a check fail before larger ones that did not.

use gameday_engine::measure::subject::possible_names;
use gameday_spec::schema::{During, Expect, Scenario};
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::order::Order;
use sim_core::results::{DegradedPeriod, Verdict};

use crate::assessment::Assessment;

pub(crate) fn put_first(scenario: &Scenario, assessment: &Assessment, incidents: &mut [DegradedPeriod]) {
    let failed = scenario.expect.iter().enumerate().filter(|(index, _)| {
        assessment.expectation(*index).is_some_and(|assessed| assessed.check.verdict == Verdict::Fail)
    });
    incidents.order_by_key(|incident| !failed.clone().any(|(_, expect)| can_fail(scenario, incident, expect)));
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
