//! Detects the incidents of a replication, for every kind of [harm](sim_core::harm).
//!
//! docs/reference/incidents.md outlines the rules for users. Each submodule has the exact thresholds of its kind.

mod backlog;
pub(crate) mod blocked_operations;
pub(crate) mod call_paths;
mod cold_starts;
pub(crate) mod component_signals;
mod harmful_event_counts;
pub(crate) mod queues;
pub(crate) mod replication_lag;
pub(crate) mod requests;
mod stuck_messages;

use gameday_loader::layout::Layout;
use sim_core::harm::Harm;
use sim_core::order::Order;
use sim_core::results::{DegradedPeriod, Notice};

use crate::metrics::{Replication, alerts};

/// An incident with at least this fraction of bad requests is major, and ranks above all other kinds of incident.
const MAJOR: f64 = 0.05;
/// At most this many incidents rank as major, so that a series of outages cannot push other harm out of the summary.
const MAJOR_MAX: usize = 2;

/// The incidents of a replication, worst first, before they are [explained](super::explain).
pub fn detect_incidents<'a>(layout: &Layout<'_>, replication: &'a Replication) -> &'a [DegradedPeriod] {
    replication.incidents.get_or_init(|| detect(layout, replication))
}

fn detect(layout: &Layout<'_>, replication: &Replication) -> Vec<DegradedPeriod> {
    let mut incidents = requests::incidents(layout, replication);
    let major =
        incidents.iter().take(MAJOR_MAX).rposition(|incident| incident.share() >= MAJOR).map_or(0, |last| last + 1);
    let minor = incidents.split_off(major);
    let mut others = component_signals::incidents(layout, &replication.measure);
    others.extend(replication_lag::incidents(layout, &replication.measure));
    others.extend(blocked_operations::drains(layout, replication).into_iter().map(|(incident, _)| incident));
    others.extend(blocked_operations::rollouts(layout, replication).into_iter().map(|(incident, _)| incident));
    // Both sorts are stable, so incidents of failed or slow requests stay in their worst-first order.
    others.order_by(|a, b| b.size().cmp(&a.size()));
    others.extend(minor);
    others.order_by_key(rank);
    incidents.extend(others);
    alerts::notice_all(replication, &mut incidents);
    for incident in &incidents {
        let _span = span(incident).entered();
        tracing::debug!(to_s = incident.to_s, size = incident.size(), share = incident.share(), "incident detected");
    }
    incidents
}

/// The span that identifies `incident` in log events.
pub(crate) fn span(incident: &DegradedPeriod) -> tracing::Span {
    tracing::debug_span!("incident", kind = incident.kind, subject = incident.subject, from_s = incident.from_s)
}

/// Returns an incident's sort rank: irreversible harm comes first, then ongoing harm, then harm that users notice, and
/// then the rest.
fn rank(incident: &DegradedPeriod) -> u8 {
    match incident.harm() {
        Harm::LostWrites => 0,
        Harm::RepeatedOperations => 1,
        Harm::DeadLetters => 2,
        Harm::Backlog if incident.to_s.is_none() => 3,
        Harm::Requests => 5,
        _ if incident.to_s.is_none() => 4,
        Harm::DegradedResponses => 6,
        Harm::Backlog => 7,
        Harm::StaleReads => 8,
        Harm::Redelivery => 9,
        _ => 10,
    }
}

/// Creates an incident on `subject` that affected `size` of `total` items, such as requests or writes. Its start and
/// end are left unset.
fn incident(harm: Harm, subject: &str, size: u64, total: u64) -> DegradedPeriod {
    DegradedPeriod {
        kind: harm.id().to_owned(),
        subject: subject.to_owned(),
        from_s: None,
        to_s: None,
        failed: size,
        late: 0,
        ended: total.max(size),
        limit_s: 0.0,
        worst: (1.0, 0.0),
        in_bursts: false,
        trigger: None,
        why: Default::default(),
        in_force: Vec::new(),
        notice: Notice::default(),
    }
}
