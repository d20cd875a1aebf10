//! Finds the periods in which messages are expected to wait, because their consumers are scaling up from zero.
//!
//! KEDA notices messages at its next poll. A pod must then start and process the messages that have arrived meanwhile.
//! The wait is no longer expected if the start takes longer than the settings imply, or if the backlog stops shrinking.

use gameday_engine::measure::Measure;
use gameday_loader::layout::Layout;
use models::scale::Autoscaler;
use models::service::ServiceId;
use sim_core::Time;

use super::backlog::Backlog;
use super::blocked_operations::startup;

/// The time allowed for a pod to start, as (multiple of its mean start-up time, extra seconds for scheduling and
/// subscribing).
const START: (f64, f64) = (2.0, 5.0);

#[derive(Clone, Copy)]
enum Phase {
    Running,
    /// The service is scaled to zero, or its first replica is starting. Holds the time since which a scale-up has been
    /// needed, if one is needed.
    Cold(Option<f64>),
    /// Scaling from zero has taken longer than the autoscaler's polling interval plus the allowed start-up time.
    Overdue,
    Draining,
}

/// The sampling intervals in which the consumer `id` of `queue` is scaled to zero, is starting within the expected
/// time, or is draining the resulting backlog.
pub(super) fn steps(layout: &Layout<'_>, measure: &Measure, id: ServiceId, queue: &Backlog<'_>) -> Vec<usize> {
    let service = &layout.scenario.services[usize::from(id.0)];
    let Autoscaler::QueueLength(scaler) = &service.autoscaler else { return Vec::new() };
    let allowed = scaler.polling.as_secs_f64() + START.0 * startup(service, None) + START.1;
    let is_zero = at_zero(layout, measure, id, queue.times);
    let mut phase = Phase::Running;
    let mut found = Vec::new();
    let mut stalled_since: Option<f64> = None;
    for (at, &(start, end)) in queue.times.iter().enumerate() {
        let level = queue.waiting[at];
        let has_progress = queue.delays[at].0 > 0.0;
        let is_active = level > scaler.activation;
        stalled_since = (level > 0.0 && !has_progress).then(|| stalled_since.unwrap_or(end));
        phase = match phase {
            Phase::Running | Phase::Draining if is_zero[at] => Phase::Cold(is_active.then_some(end)),
            Phase::Cold(Some(since)) if start - since > allowed => Phase::Overdue,
            // Mark the scale-up as overdue if the queue has stalled for too long, even with too few messages to
            // activate the autoscaler.
            Phase::Cold(None) if stalled_since.is_some_and(|since| start - since > allowed) => Phase::Overdue,
            Phase::Cold(_) if has_progress => Phase::Draining,
            Phase::Cold(since) => Phase::Cold((is_active || !is_zero[at]).then(|| since.unwrap_or(end))),
            Phase::Overdue if !has_progress => Phase::Overdue,
            // Compare with the two previous sampling intervals, because the mean backlog can still rise just after the
            // consumer starts.
            Phase::Draining if has_progress && level < peak(&queue.waiting[..at]) => Phase::Draining,
            Phase::Running | Phase::Overdue | Phase::Draining => Phase::Running,
        };
        found.extend(matches!(phase, Phase::Cold(_) | Phase::Draining).then_some(at));
    }
    found
}

/// Returns the size that a backlog must stay below to count as draining, given its `earlier` sizes. Returns zero once
/// the backlog is empty.
fn peak(earlier: &[f64]) -> f64 {
    match *earlier {
        [.., last] if last < 1.0 => 0.0,
        // Take the higher of the last two sizes, because the backlog still grows during part of the sampling interval
        // in which the consumer starts.
        [.., before, last] => before.max(last),
        _ => 0.0,
    }
}

/// Returns, for each sampling interval, whether the service is scaled to zero at the interval's start or end.
fn at_zero(layout: &Layout<'_>, measure: &Measure, id: ServiceId, times: &[(f64, f64)]) -> Vec<bool> {
    // Read only the first version's replica sets, because their counts include all later versions.
    let sets = layout.pods_of(id).take(layout.scenario.services[usize::from(id.0)].groups.len().max(1));
    let sets: Vec<_> = sets.filter_map(|set| measure.cluster.replica_sets.get(usize::from(set.0))).collect();
    let is_zero = |time: f64| {
        let desired = |counts: &[(Time, u32, u32)]| {
            counts[..counts.partition_point(|count| count.0.as_secs_f64() <= time)].last().map(|count| count.1)
        };
        !sets.is_empty() && sets.iter().all(|set| desired(&set.counts) == Some(0))
    };
    times.iter().map(|&(start, end)| is_zero(start) || is_zero(end)).collect()
}
