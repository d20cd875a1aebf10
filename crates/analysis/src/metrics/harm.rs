//! Metrics that summarise the incidents of a replication, so that checks and studies can refer to the harm done, such
//! as failed requests or lost writes.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::schema::Scenario;
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::results::DegradedPeriod;

/// The `kind` of the per-component and per-workload incident metrics that `by_subject` returns.
pub const SUBJECT_KIND: &str = "incident";

/// Builds the run's incident metrics: the number of incidents, the number that never recovered, and a total for each
/// kind of harm, such as lost writes.
pub(super) fn metrics<'a>(incidents: impl IntoIterator<Item = &'a DegradedPeriod>) -> Vec<MetricValue> {
    let count = |name, unit, value: u64| MetricValue::new("run", "", name, unit, value as f64).counted().lower().rare();
    let mut sizes = BTreeMap::<Harm, u64>::new();
    let mut all = 0;
    let mut unrecovered = 0;
    for incident in incidents {
        *sizes.entry(incident.harm()).or_default() += incident.size();
        all += 1;
        unrecovered += u64::from(incident.to_s.is_none());
    }
    let size = |harm: &Harm| count(harm.metric(), harm.unit(), sizes.get(harm).copied().unwrap_or(0));
    let totals =
        [count(metric::INCIDENTS, "incidents", all), count(metric::INCIDENTS_UNRECOVERED, "incidents", unrecovered)];
    totals.into_iter().chain(Harm::ALL.iter().map(size)).collect()
}

/// Reports the size of each kind of harm separately for each component and workload, so that a total cannot hide which
/// one was harmed.
pub(super) fn by_subject(scenario: &Scenario, incidents: &[DegradedPeriod]) -> Vec<MetricValue> {
    let mut subjects = BTreeSet::new();
    for (name, component) in &scenario.components {
        let harms = component.harms().into_iter().map(|signal| signal.harm());
        subjects.extend(harms.filter(|harm| *harm != Harm::DegradedResponses).map(|harm| (name, harm)));
    }
    for name in scenario.workloads.keys() {
        subjects.insert((name, Harm::DegradedResponses));
        // Omit the per-workload count of bad requests if there are several regions, because an incident may then be
        // attributed to a region instead of a workload.
        subjects.extend((scenario.regions.len() <= 1).then_some((name, Harm::Requests)));
    }
    let mut sizes: BTreeMap<(&String, Harm), u64> = BTreeMap::new();
    incidents
        .iter()
        .for_each(|incident| *sizes.entry((&incident.subject, incident.harm())).or_default() += incident.size());
    let size = |(name, harm): (&String, Harm)| {
        let size = sizes.get(&(name, harm)).copied().unwrap_or(0);
        MetricValue::new(SUBJECT_KIND, name, harm.metric(), harm.unit(), size as f64).counted().lower().rare()
    };
    subjects.into_iter().map(size).collect()
}
