//! Counts each request in the sampling interval in which its outcome was decided: when it ended, or when it exceeded
//! its latency threshold.
//!
//! A request that hangs for minutes harms its client from the moment it exceeds the threshold, not when it finally
//! ends. Slow requests are therefore logged, and moved to that earlier interval when the run ends. Requests that end
//! within the threshold need no logging.
//!
//! The default threshold is meaningless for a system that is slow by design, such as a language model. It is therefore
//! doubled until the healthy part of the run meets it, unless the backlog grows from the start of the run to its end.

use std::collections::BTreeMap;

use models::outcome::Outcome;
use models::place::RegionId;
use models::requests::attribution::{DegradationCause, Kind};
use sim_core::SimDuration;

use super::StepMetrics;
use super::objective::{Objective, SlowBudget};

/// A request is severely slow if its latency exceeds the threshold doubled this many times. Three doublings are a
/// factor of 8.
const SEVERE_DOUBLINGS: u32 = 3;
/// A default latency threshold is kept if less than this fraction of successful requests exceeds it.
const USUALLY_SLOW_MAX: f64 = 0.02;
/// A period without slow requests is significant only if it would be expected to have at least this many slow requests,
/// given the run's average rate.
const EXPECTED_MIN: f64 = 7.0;
/// A healthy start of the run counts only if it lasts at least this many sampling intervals. The first interval proves
/// little, because all queues start empty.
const QUIET_STEPS_MIN: usize = 3;
/// A backlog counts as growing without limit if its delay rises by more than this factor whenever the elapsed time
/// doubles.
const GROWTH_MIN: f64 = 1.3;
/// Backlog growth is significant if it reaches this multiple of sqrt(n), where n is the number of arrivals. A stable
/// queue fluctuates by about sqrt(n).
const SIGNIFICANT: f64 = 4.0;
/// If at least this fraction of requests fails, queueing is not treated as normal: the queue may be steady only because
/// it is full.
const OVERFLOWING: f64 = 0.05;
/// A backlog must reach this many requests to count as growing.
const BACKLOG_MIN: u64 = 20;

/// The number of slots in the cache of recently used groups of slow requests.
const RECENT: usize = 32;

/// The requests whose outcome was decided in one sampling interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// Requests that succeeded within the threshold.
    pub good: u64,
    /// Requests that failed, whether before or after they exceeded the latency threshold.
    pub failed: u64,
    /// Requests that exceeded the latency threshold, and then succeeded or never ended.
    pub late: u64,
    /// The `late` requests that took many times the threshold (see `SEVERE_DOUBLINGS`), or that hang.
    pub severe: u64,
    /// The requests that were over the latency threshold and still in flight at the end of this sampling interval,
    /// including those from earlier intervals.
    pub overdue: u64,
}

impl Outcomes {
    pub fn all(&self) -> u64 {
        self.good + self.failed + self.late
    }
}

/// How a slow request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ending {
    Succeeded,
    Failed,
    /// The request was in flight at the end of the run.
    Unfinished,
    /// The request was in flight at the end of the run, and had waited longer than any successful request took.
    Hanging,
}

impl Ending {
    pub(super) fn of(outcome: Outcome) -> Ending {
        if outcome.is_served() { Ending::Succeeded } else { Ending::Failed }
    }
}

/// The key by which slow requests are grouped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slow {
    /// The sampling interval in which the requests ended, or one past the last interval if they never did.
    pub(super) ended: usize,
    /// The sampling interval in which the requests exceeded the objective's latency threshold.
    pub(super) passed: usize,
    /// How slow the requests were, as the number of times that the latency threshold can be doubled and stay below
    /// their latency.
    pub(super) doublings: u32,
    pub(super) ending: Ending,
    /// For client requests, the region that they came from and the first cause of their delay or failure.
    pub(super) client: Option<(RegionId, DegradationCause)>,
}

impl Slow {
    #[inline(always)]
    fn place_among_recent(&self) -> usize {
        (self.passed * 4 + self.doublings as usize) % RECENT
    }
}

/// A group of slow requests, assigned to the sampling interval in which they exceeded the effective latency threshold.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placed {
    pub(super) slow: Slow,
    pub(super) count: u64,
    /// The sampling interval in which the requests exceeded the effective latency threshold, or `None` if they never
    /// exceeded it.
    pub(super) step: Option<usize>,
    is_severe: bool,
}

/// The requests of a workload, or the calls to a service, that exceeded its latency threshold.
#[derive(Clone, Debug)]
pub struct SlowLog {
    pub objective: Objective,
    /// Each group's index in `counts`.
    groups: BTreeMap<Slow, usize>,
    counts: Vec<u64>,
    /// A cache of recent groups. A request usually joins one of them.
    recent: Vec<Option<(Slow, usize)>>,
}

impl SlowLog {
    pub(super) fn new(objective: Objective) -> SlowLog {
        SlowLog { objective, groups: BTreeMap::new(), counts: Vec::new(), recent: Vec::new() }
    }

    /// Returns how many times the latency threshold can be doubled and still be below `latency`.
    pub(super) fn doublings(&self, latency: SimDuration) -> u32 {
        ((latency.as_nanos() - 1) / self.objective.threshold.as_nanos()).ilog2()
    }

    #[inline]
    pub(super) fn record(&mut self, slow: Slow) {
        let index = match self.recent.get(slow.place_among_recent()) {
            Some(&Some((recent, index))) if recent == slow => index,
            _ => self.find_or_add(slow),
        };
        self.counts[index] += 1;
    }

    #[inline(never)]
    fn find_or_add(&mut self, slow: Slow) -> usize {
        let index = *self.groups.entry(slow).or_insert(self.counts.len());
        self.counts.resize(self.groups.len(), 0);
        self.recent.resize(RECENT, None);
        self.recent[slow.place_among_recent()] = Some((slow, index));
        index
    }

    /// The groups of slow requests and their sizes, omitting requests that ended in the run's final instant, after its
    /// last sampling interval.
    fn counted(&self, steps: &[StepMetrics]) -> impl DoubleEndedIterator<Item = (&Slow, &u64)> {
        let steps = steps.len();
        let is_open = |slow: &Slow| matches!(slow.ending, Ending::Unfinished | Ending::Hanging);
        let counted = self.groups.iter().filter(move |(slow, _)| slow.ended < steps || is_open(slow));
        counted.map(|(slow, index)| (slow, &self.counts[*index]))
    }

    /// The effective latency threshold. A default threshold is raised if `steps` show that the system is slow by
    /// design.
    pub(crate) fn threshold(&self, steps: &[StepMetrics]) -> SimDuration {
        let base = self.objective.threshold;
        let is_stated = self.objective.slow_budget != SlowBudget::Unstated;
        if is_stated || steps.is_empty() || self.groups.is_empty() || backlog_grows(steps, base) {
            return base;
        }
        SimDuration::from_nanos(base.as_nanos().saturating_mul(1 << self.usual_doublings(steps).min(63)))
    }

    /// Assigns each group of slow requests that ended in sampling interval `first` or later to the interval in which it
    /// exceeded the effective [threshold](SlowLog::threshold).
    pub(super) fn place(&self, steps: &[StepMetrics], threshold: SimDuration, first: usize) -> Vec<Placed> {
        let Some(length) = steps.first().map(|step| step.length) else { return Vec::new() };
        let base = self.objective.threshold;
        let doublings = (threshold.as_nanos() / base.as_nanos()).ilog2();
        let delay = ((threshold - base).as_secs_f64() / length.as_secs_f64()).round() as usize;
        let place = |(&slow, &count): (&Slow, &u64)| Placed {
            slow,
            count,
            step: (slow.doublings >= doublings).then(|| (slow.passed + delay).min(slow.ended).min(steps.len() - 1)),
            is_severe: slow.ending == Ending::Hanging || slow.doublings >= doublings + SEVERE_DOUBLINGS,
        };
        self.counted(steps).rev().take_while(|(slow, _)| slow.ended >= first).map(place).collect()
    }

    /// How many times the default latency threshold must be doubled for requests to meet it in normal operation.
    fn usual_doublings(&self, steps: &[StepMetrics]) -> u32 {
        let last = steps.len() - 1;
        let quarter = steps.len() / 4;
        let step_of = |slow: &Slow| slow.passed.min(last);
        let spans = |is_in: &dyn Fn(usize) -> bool| self.groups.keys().any(|slow| is_in(step_of(slow)));
        let total = |of: fn(&StepMetrics) -> u64| steps.iter().map(of).sum::<u64>() as f64;
        let overflows = total(|step| step.failed) >= OVERFLOWING * total(|step| step.begun);
        let is_steady = !overflows && spans(&|step| step <= quarter) && spans(&|step| step >= last - quarter);
        // Decide which causes of slowness are normal for this system. Long processing is always normal, and a faulty
        // replica is never normal. Waiting is normal only if it is steady throughout the run.
        let is_usual = |slow: &Slow| match slow.client.map(|(_, cause)| cause.kind) {
            None | Some(Kind::LongWork) => true,
            Some(Kind::SlowServer | Kind::Paused | Kind::LostNode) => false,
            Some(_) => is_steady,
        };
        let (mut all, mut failed): (Vec<u64>, Vec<u64>) = steps.iter().map(|step| (step.ok, step.failed)).unzip();
        for (slow, count) in self.counted(steps) {
            let counts = match slow.ending {
                Ending::Succeeded => &mut all,
                Ending::Failed => &mut failed,
                Ending::Unfinished | Ending::Hanging => continue,
            };
            counts[slow.ended] -= count;
            counts[step_of(slow)] += if slow.ending == Ending::Failed || is_usual(slow) { *count } else { 0 };
        }
        // Ignore sampling intervals in which most requests fail, because the few successes during an outage do not show
        // normal latency.
        all.iter_mut().zip(failed).filter(|(all, failed)| *failed > **all).for_each(|(all, _)| *all = 0);
        let slower = |doublings: u32| {
            let mut counts = vec![0; steps.len()];
            for (slow, count) in self.counted(steps).filter(|(slow, _)| slow.ending == Ending::Succeeded) {
                if slow.doublings >= doublings && is_usual(slow) && all[step_of(slow)] > 0 {
                    counts[step_of(slow)] += count;
                }
            }
            counts
        };
        let doublings = (0..u64::BITS).find(|doublings| is_usually_met(&slower(*doublings), &all)).unwrap_or(0);
        // If most requests exceed the default threshold, add one more doubling to allow for their normal variation.
        let is_rule = doublings > 0 && 2 * slower(0).iter().sum::<u64>() > all.iter().sum();
        doublings + u32::from(is_rule)
    }
}

/// Whether the latency threshold is met in normal operation. That is the case if few requests are slow in one of these
/// periods: the whole run, its start, or any stretch of a quarter of its length.
fn is_usually_met(slow: &[u64], all: &[u64]) -> bool {
    let mut sums = vec![(0.0, 0.0)];
    for (at, (slow, all)) in slow.iter().zip(all).enumerate() {
        sums.push((sums[at].0 + *slow as f64, sums[at].1 + *all as f64));
    }
    let steps = slow.len();
    let (total_slow, total) = sums[slow.len()];
    let is_quiet = |from: usize, to: usize| {
        let slow = sums[to].0 - sums[from].0;
        let all = sums[to].1 - sums[from].1;
        slow < USUALLY_SLOW_MAX / 2.0 * all && all * total_slow / total >= EXPECTED_MIN
    };
    total_slow <= USUALLY_SLOW_MAX * total
        || (QUIET_STEPS_MIN..steps).any(|to| is_quiet(0, to))
        || (0..steps - steps / 4).any(|from| is_quiet(from, from + steps / 4))
}

/// Whether the backlog grows throughout the run and ends above `threshold`. The backlog is measured as the time needed
/// to complete the requests in flight.
fn backlog_grows(steps: &[StepMetrics], threshold: SimDuration) -> bool {
    let backlog = |until: usize| {
        let sum = |of: &dyn Fn(&StepMetrics) -> u64| steps[..until].iter().map(of).sum::<u64>();
        sum(&|step| step.begun).saturating_sub(sum(&|step| step.ok + step.failed))
    };
    // Convert the backlog to a delay by Little's law, so that a backlog that grows only in proportion to traffic does
    // not count.
    let delay = |until: usize| {
        let recent = &steps[until / 2..until];
        let seconds: f64 = recent.iter().map(|step| step.length.as_secs_f64()).sum();
        backlog(until) as f64 * seconds / recent.iter().map(|step| step.begun).sum::<u64>() as f64
    };
    let delays = [8, 4, 2, 1].map(|fraction| delay(steps.len() / fraction));
    let grows_by = |factor: f64| delays.windows(2).all(|pair| pair[1] > factor * pair[0]);
    // Accept growth below `GROWTH_MIN` too, if it clearly exceeds the fluctuation of a stable queue. After a warm-up
    // the delay is already high, so it may grow by only a small factor.
    let added = backlog(steps.len()).saturating_sub(backlog(steps.len() / 8)) as f64;
    let is_significant = added >= SIGNIFICANT * (steps.iter().map(|step| step.begun).sum::<u64>() as f64).sqrt();
    backlog(steps.len()) >= BACKLOG_MIN
        && delays[3] > threshold.as_secs_f64()
        && (grows_by(GROWTH_MIN) || (grows_by(1.0) && is_significant))
}

/// Counts the request outcomes of each sampling interval, moving the slow requests in `placed` to the interval in which
/// they exceeded the threshold.
pub(super) fn outcomes(steps: &[StepMetrics], placed: &mut dyn Iterator<Item = &Placed>) -> Vec<Outcomes> {
    let ended = |step: &StepMetrics| Outcomes { good: step.ok, failed: step.failed, ..Outcomes::default() };
    let mut outcomes: Vec<Outcomes> = steps.iter().map(ended).collect();
    let mut released = vec![0; steps.len() + 1];
    for &Placed { slow, count, step, is_severe } in placed {
        let Some(step) = step else { continue };
        match slow.ending {
            Ending::Succeeded => outcomes[slow.ended].good -= count,
            Ending::Failed => outcomes[slow.ended].failed -= count,
            Ending::Unfinished | Ending::Hanging => {}
        }
        let decided = &mut outcomes[step];
        if slow.ending == Ending::Failed {
            decided.failed += count;
        } else {
            decided.late += count;
            decided.severe += if is_severe { count } else { 0 };
        }
        decided.overdue += count;
        released[slow.ended] += count;
    }
    let mut overdue = 0;
    for (step, released) in outcomes.iter_mut().zip(released) {
        overdue = overdue + step.overdue - released;
        step.overdue = overdue;
    }
    outcomes
}
