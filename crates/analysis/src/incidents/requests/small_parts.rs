//! Detects harm to a part of a workload's requests that is too small for an incident of the whole workload.
//!
//! For example, checkout is 2% of a `mix` and starts to fail, or one shard of hundreds becomes slow.

use gameday_engine::measure::StepMetrics;
use gameday_engine::measure::mix_entry::MixEntry;
use sim_core::SimDuration;
use sim_core::results::DegradedPeriod;

use super::elevated_rates::{self, Count};
use super::{FEW, Stream};

/// The smallest fraction of bad requests that is an incident of one entry. The error budgets of a scenario are for
/// whole workloads, so this is far above them.
const ENTRY_BAD: f64 = 0.25;
/// Bad requests have become more frequent if their rate is at least this multiple of the rate before.
const RISE: f64 = 10.0;
/// Requests have become slower if their mean latency has grown by this factor, to at least this value.
const SLOWDOWN: (u64, SimDuration) = (5, SimDuration::from_millis(100));

/// The incidents of one entry of the `mix` of `workload`.
pub(crate) fn entry_incidents(workload: &str, entry: &MixEntry) -> Vec<DegradedPeriod> {
    let stream = Stream::new(&entry.requests, entry.slow.objective, 0.0);
    let incidents = stream.periods().into_iter().map(|steps| stream.incident("workload", workload, steps));
    incidents.filter(|incident| incident.share() >= ENTRY_BAD).collect()
}

/// The fraction of bad requests from the sampling interval `first` on, if it is significantly higher than before, and
/// stays so until the end of the run. `counts` has the bad requests and all requests of each interval.
pub(crate) fn lasting_rise(counts: &mut dyn Iterator<Item = (u64, u64)>, first: usize) -> Option<f64> {
    let counts: Vec<Count> = counts.map(|(bad, all)| Count { bad: bad as f64, all: all as f64 }).collect();
    let (before, after) = counts.split_at_checked(first)?;
    let before = Count::sum(before);
    // A burst at the beginning is a segment of its own, so it does not count.
    let last = elevated_rates::segments(after).last()?.count;
    let late = Count::sum(&after[after.len() / 2..]);
    let has_risen = |count: Count| count.rate() > RISE * before.rate();
    (last.bad >= FEW && has_risen(last) && has_risen(late) && elevated_rates::differ(before, last)).then(|| last.rate())
}

/// The mean latency before the sampling interval `first`, and in the last quarter of the intervals from there, if
/// requests have become several times slower.
pub(crate) fn lasting_slowdown(steps: &[StepMetrics], first: usize) -> Option<[SimDuration; 2]> {
    let mean = |steps: &[StepMetrics]| {
        let count = steps.iter().map(|step| step.ok).sum::<u64>() as f64;
        let sum: f64 = steps.iter().map(|step| step.mean * step.ok as f64).sum();
        (count >= FEW).then(|| SimDuration::from_nanos_f64(sum / count))
    };
    let (before, after) = steps.split_at_checked(first)?;
    let usual = mean(before)?;
    // Both of the last two quarters must be slow, so that neither a burst nor a few slow requests count.
    let quarters = [mean(&after[after.len() / 2..after.len() * 3 / 4])?, mean(&after[after.len() * 3 / 4..])?];
    quarters.iter().all(|own| *own >= (usual * SLOWDOWN.0).max(SLOWDOWN.1)).then_some([usual, quarters[1]])
}
