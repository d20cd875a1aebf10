//! Measures how much of an incident also occurs in another run, for counterfactual comparisons.

use language::layout::Layout;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use super::meter;
use crate::figures::troubles::requests::served;
use crate::figures::{Replication, troubles};

/// The harm of one kind to one subject during the period of an incident.
pub(crate) struct Extent {
    /// The number of harmed requests, messages or other units.
    size: f64,
    /// Whether an incident of this kind was detected in the period.
    is_incident: bool,
    /// The number of requests that the subject's clients sent in the period. `None` for harm to anything but requests.
    sent: Option<f64>,
}

impl Extent {
    /// The fraction of `original`, from 0 to 1, that this amounts to.
    ///
    /// Requests are compared by their percentage, because less traffic alone would lower their number.
    pub(crate) fn relative_to(&self, original: &Extent) -> f64 {
        let traffic = match (self.sent, original.sent) {
            (Some(sent), Some(originally)) if sent > 0.0 && sent < originally => sent / originally,
            _ => 1.0,
        };
        let expected = (traffic * original.size).max(1.0);
        let fraction = (self.size / expected).min(1.0);
        // Two counts of requests that differ by less than two standard deviations are the same incident.
        if self.sent.is_some() && self.size > 0.0 && expected - self.size < 2.0 * (expected + self.size).sqrt() {
            return 1.0;
        }
        // A small remainder is the usual background of errors. A large one merely fell below the detection threshold.
        if !self.is_incident && fraction < 0.5 { 0.0 } else { fraction }
    }

    /// Whether the subject had no traffic in the period.
    pub(crate) fn is_idle(&self) -> bool {
        self.sent == Some(0.0)
    }
}

/// The extent in `replication` of each of `incidents`, which were detected in this run or another.
pub(crate) fn of(layout: &Layout<'_>, replication: &Replication, incidents: &[DegradedPeriod]) -> Vec<Extent> {
    let detected = troubles(layout, replication);
    let extent = |incident: &DegradedPeriod| {
        let (from, to) = period(incident);
        let overlaps = |other: &&DegradedPeriod| period(other).0 <= to && from <= period(other).1;
        let alike = || detected.iter().filter(|other| other.harm() == incident.harm()).filter(overlaps);
        let Some(meter) = meter(layout, replication, incident).filter(|_| incident.harm() == Harm::Requests) else {
            let size: u64 = alike().filter(|other| other.subject == incident.subject).map(DegradedPeriod::size).sum();
            return Extent { size: size as f64, is_incident: size > 0, sent: None };
        };
        // The detector reports the same requests under either their workload or their region, so they are counted here.
        let is_incident = alike().any(|other| other.kind != incident.kind || other.subject == incident.subject);
        let steps = served(meter);
        let inside = || steps.iter().filter(|step| step.to > from && step.from < to);
        let sent = inside().map(|step| step.begun).sum();
        let size = inside().map(|step| if incident.late > 0 { step.bad() } else { step.failed }).sum();
        Extent { size, is_incident, sent: Some(sent) }
    };
    incidents.iter().map(extent).collect()
}

fn period(incident: &DegradedPeriod) -> (f64, f64) {
    (incident.from_s.unwrap_or(0.0), incident.to_s.unwrap_or(f64::INFINITY))
}
