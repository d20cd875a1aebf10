//! Detects harm to a part of a workload's requests that is too small for an incident of the whole workload.
//!
//! For example, checkout is 2% of a `mix` and starts to fail, or one shard of hundreds becomes slow.

use gameday_engine::measure::Meter;
use gameday_engine::measure::mix_entry::MixEntry;
use gameday_engine::measure::slow::Outcomes;
use sim_core::results::DegradedPeriod;

use super::elevated_rates::{self, Count};
use super::{FEW, Stream};

/// The smallest fraction of bad requests that is an incident of one entry. The error budgets of a scenario are for
/// whole workloads, so this is far above them.
const ENTRY_BAD: f64 = 0.25;
/// Bad requests have become more frequent if their rate is at least this multiple of the rate before.
const RISE: f64 = 10.0;

/// The incidents of one entry of the `mix` of `workload`.
pub(crate) fn entry_incidents(workload: &str, entry: &MixEntry) -> Vec<DegradedPeriod> {
    let stream = Stream::new(&entry.requests, entry.slow.objective, 0.0);
    let incidents = stream.periods().into_iter().map(|steps| stream.incident("workload", workload, steps));
    incidents.filter(|incident| incident.share() >= ENTRY_BAD).collect()
}

/// The fraction of requests that are `bad` from the sampling interval `first` on, if it is significantly higher than
/// before, and stays so until the end of the run.
pub(crate) fn lasting_rise(meter: &Meter, first: usize, bad: fn(&Outcomes) -> u64) -> Option<f64> {
    let count = |step: &Outcomes| Count { bad: bad(step) as f64, all: step.all() as f64 };
    let counts: Vec<Count> = meter.outcomes.iter().map(count).collect();
    let (before, after) = counts.split_at_checked(first)?;
    let before = Count::sum(before);
    // A burst at the beginning is a segment of its own, so it does not count.
    let last = elevated_rates::segments(after).last()?.count;
    let late = Count::sum(&after[after.len() / 2..]);
    let has_risen = |count: Count| count.rate() > RISE * before.rate();
    (last.bad >= FEW && has_risen(last) && has_risen(late) && elevated_rates::differ(before, last)).then(|| last.rate())
}
