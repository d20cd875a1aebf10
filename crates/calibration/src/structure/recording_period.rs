//! Finds the time that the recording covers: whether its length is known, and where it has gaps.
//!
//! A gap is a period with no request at any entry point. A pause in only one workload is treated as normal traffic.

use std::ops::Range;

use sim_core::SimDuration;
use telemetry::Interval;

use super::Traced;
use super::logs_and_metrics::Counted;
use crate::inferred_model::Model;
use crate::pauses::{EXACT_S, pauses};
use crate::span_grouping::Request;

/// The minimum number of traces, over all workloads, needed to estimate the length of the recording.
pub(super) const TRACES_MIN: usize = 5;

pub(super) struct Coverage {
    /// The periods in which the recording has no requests, as Unix times in seconds.
    pub(super) gaps: Vec<Range<f64>>,
    /// The ratio of the recording's full length to its length without gaps.
    pub(super) factor: f64,
    pub(super) has_traced_rate: bool,
}

pub(super) fn arrival(root: &Request) -> Interval {
    Interval { start: root.start as f64 / 1e9, length: 0.0, count: f64::from(root.messages) }
}

impl Coverage {
    /// Determines the time that the recording covers, and corrects each endpoint's measured request rate for gaps in
    /// it. `roots` are the traced external requests.
    pub(super) fn new(traced: &Traced<'_>, roots: &[&Request], counted: &[Counted], model: &mut Model) -> Coverage {
        let timed = counted.iter().filter(|counts| counts.rate().is_some());
        let period =
            timed.clone().map(|counts| counts.period.clone()).reduce(|a, b| a.start.min(b.start)..a.end.max(b.end));
        let has_traced_rate = roots.len() >= TRACES_MIN;
        let has_rate = has_traced_rate || period.is_some();
        let traces = Vec::from_iter(roots.iter().map(|root| arrival(root)));
        let (arrivals, period): (Vec<Interval>, _) = match period {
            Some(period) => (timed.flat_map(|counts| &counts.stats.arrivals).copied().collect(), period),
            None => (traces.clone(), traced.period.clone()),
        };
        let logged = Vec::from_iter(arrivals.iter().filter(|own| own.length <= EXACT_S).copied());
        let gaps = pauses(&arrivals, if logged.is_empty() { &traces } else { &logged }, &period);
        let seconds = period.end - period.start;
        let idle = gaps.iter().map(|gap| gap.end - gap.start).sum::<f64>();
        let factor = if idle > 0.0 { seconds / (seconds - idle) } else { 1.0 };
        if idle > 0.0 {
            let idle = SimDuration::from_secs(idle.round() as u64);
            model.notes.push(format!(
                "there are no requests for {idle}, which is taken as a gap in the recording and left out"
            ));
        }
        for observed in model.endpoints.iter_mut().map(|endpoint| &mut endpoint.observed) {
            observed.rate = observed.rate.filter(|_| has_rate).map(|rate| rate * factor);
        }
        Coverage { gaps, factor, has_traced_rate }
    }
}
