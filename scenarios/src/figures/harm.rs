//! Metrics that summarise the incidents of a replication, so that checks and studies can refer to harm.

use sim_core::figure::MetricValue;
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::results::DegradedPeriod;

/// The number of incidents, the number that did not end, and the total size of each kind of harm.
pub(super) fn figures(incidents: &[DegradedPeriod]) -> Vec<MetricValue> {
    let count = |name, unit, value: u64| MetricValue::new("run", "", name, unit, value as f64).counted().lower().rare();
    let size = |harm: &Harm| {
        let of_kind = incidents.iter().filter(|incident| incident.harm() == *harm);
        count(harm.metric(), harm.unit(), of_kind.map(DegradedPeriod::size).sum())
    };
    let unrecovered = incidents.iter().filter(|incident| incident.to_s.is_none()).count();
    let totals = [
        count(metric::INCIDENTS, "incidents", incidents.len() as u64),
        count(metric::INCIDENTS_UNRECOVERED, "incidents", unrecovered as u64),
    ];
    totals.into_iter().chain(Harm::ALL.iter().map(size)).collect()
}
