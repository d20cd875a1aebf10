//! Measures how much of an incident also occurs in another run, for counterfactual comparisons.

use gameday_loader::layout::Layout;
use sim_core::results::DegradedPeriod;

use super::requests;
use crate::incidents::detect_incidents;
use crate::incidents::requests::StepCounts;
use crate::metrics::Replication;

/// Two counts of bad requests are treated as equal unless they differ by at least this many standard deviations.
const NOISE_SIGMAS: f64 = 2.0;

/// The size of an incident in one run: how much its workload, service or component was harmed during the incident's
/// period.
pub struct Extent {
    /// The number of harmed requests, messages or other units, beyond the usual background.
    size: f64,
    /// The number of requests that the affected clients sent during the incident. `None` if the incident is not about
    /// failed or slow requests.
    sent: Option<f64>,
}

impl Extent {
    /// Returns this incident's size as a fraction of the size of `original`, from 0 to 1.
    ///
    /// If this run had less traffic, the original size is scaled down to match, because less traffic alone would mean
    /// fewer bad requests.
    pub fn relative_to(&self, original: &Extent) -> f64 {
        let traffic = match (self.sent, original.sent) {
            (Some(sent), Some(originally)) if sent > 0.0 && sent < originally => sent / originally,
            _ => 1.0,
        };
        let expected = (traffic * original.size).max(1.0);
        let fraction = (self.size / expected).min(1.0);
        // Treat the incident as fully reproduced if the two request counts differ only by sampling noise.
        if self.sent.is_some() && self.size > 0.0 && expected - self.size < NOISE_SIGMAS * (expected + self.size).sqrt()
        {
            return 1.0;
        }
        fraction
    }

    /// Whether the affected clients sent no requests during the incident's period.
    pub fn is_idle(&self) -> bool {
        self.sent == Some(0.0)
    }
}

/// Measures how large each of `incidents` is in `replication`. The incidents may come from another run.
///
/// If `follows_moves` is set, an incident of the same kind at a different time counts too, because the harm has only
/// shifted in time.
pub fn for_incidents(
    layout: &Layout<'_>,
    replication: &Replication,
    incidents: &[DegradedPeriod],
    follows_moves: bool,
) -> Vec<Extent> {
    let detected = detect_incidents(layout, replication);
    let is_new = |found: &&DegradedPeriod| {
        follows_moves && !incidents.iter().any(|known| known.harm() == found.harm() && overlap(known, found))
    };
    let extent = |incident: &DegradedPeriod| {
        let alike = || detected.iter().filter(|other| other.harm() == incident.harm());
        let own = || alike().filter(|other| other.subject == incident.subject);
        let moved = own().filter(is_new).map(DegradedPeriod::size).sum::<u64>() as f64;
        let Some(steps) = requests(layout, replication, incident) else {
            let size: u64 = own().filter(|other| overlap(incident, other)).map(DegradedPeriod::size).sum();
            return Extent { size: size as f64 + moved, sent: None };
        };
        // Count bad requests from the raw time series. The detected incidents are unsuitable, because they may list the
        // same requests under either a workload or a region.

        let is_in =
            |step: &StepCounts, other: &DegradedPeriod| step.to > period(other).0 && step.from < period(other).1;
        let totals = |keep: &dyn Fn(&StepCounts) -> bool| {
            steps.iter().filter(|step| keep(step)).fold((0.0, 0.0, 0.0), |(bad, ended, begun), step| {
                (bad + if incident.late > 0 { step.bad() } else { step.failed }, ended + step.ended, begun + step.begun)
            })
        };
        let (bad, ended, sent) = totals(&|step| is_in(step, incident));
        let (bad_outside, outside, _) = totals(&|step| !alike().chain([incident]).any(|other| is_in(step, other)));
        let background = ended * bad_outside / f64::max(outside, 1.0);
        let excess = if bad > background + NOISE_SIGMAS * background.sqrt() { bad - background } else { 0.0 };
        Extent { size: excess + moved, sent: Some(sent) }
    };
    incidents.iter().map(extent).collect()
}

fn overlap(a: &DegradedPeriod, b: &DegradedPeriod) -> bool {
    period(a).0 <= period(b).1 && period(b).0 <= period(a).1
}

fn period(incident: &DegradedPeriod) -> (f64, f64) {
    (incident.from_s.unwrap_or(0.0), incident.to_s.unwrap_or(f64::INFINITY))
}
