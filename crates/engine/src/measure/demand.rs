//! Estimates the requests that were never sent because their senders were blocked.
//!
//! For example, ten users who each wait for a response send 45 requests per second. While their database hangs for five
//! minutes, they send ten requests instead of 13,500. Counting only those ten would make the outage look like an error
//! rate of 0.07% (coordinated omission). Shares therefore count the missing requests as well:
//!
//! - **Closed-loop users** have the demand of the best tenth of the run. In a sampling interval that falls short of it
//!   while requests are bad, the missing requests fare like those that were sent, or like those that still hang. Errors
//!   and slow requests at a steady rate leave the shares as they are.
//! - **A session** whose request hangs does not send its remaining requests.
//! - **A consumer** did not take the messages that, at the end, have waited longer than any processed message.
//!
//! A stall that starts and ends within one sampling interval is underestimated.

use gameday_loader::layout::{Caller, Layout};
use models::component::HarmSignal;
use models::place::RegionId;
use models::world::World;
use sim_core::{SimDuration, Time};

use super::slow::{Ending, Placed};
use super::subject::Subject;
use super::{Measure, Meter};

/// The number of equal parts of a run. The part with the most good requests gives the demand.
const PARTS: usize = 10;
/// While no user is blocked, a shortfall counts only beyond this many standard deviations of a Poisson count.
const SIGNIFICANT: f64 = 4.0;

/// The requests that were not sent in one sampling interval, by the outcome that they would have had.
#[derive(Clone, Copy, Debug, Default)]
pub struct Unsent {
    pub good: u64,
    pub late: u64,
    pub failed: u64,
    /// A lower bound on the latency of the `late` requests.
    pub(super) latency: SimDuration,
}

impl Unsent {
    pub fn bad(&self) -> u64 {
        self.late + self.failed
    }

    pub fn add(&mut self, other: &Unsent) {
        self.good += other.good;
        self.late += other.late;
        self.failed += other.failed;
        self.latency = self.latency.max(other.latency);
    }
}

/// How the requests of a workload depend on earlier responses.
#[derive(Clone, Copy, Debug)]
enum Feedback {
    None,
    /// A fixed number of users.
    Users(f64),
    /// Sessions, with the mean number of requests that follow any one request and the think time in seconds.
    Sessions {
        remaining: f64,
        think_s: f64,
    },
}

/// The parts of a scenario that decide its demand, and the requests that began in the warm-up and outlasted it.
#[derive(Clone, Debug)]
pub(super) struct Demand {
    workloads: Vec<Feedback>,
    /// The index of each broker, the name of its delay metric, and the index of the service that consumes from it.
    consumers: Vec<(usize, &'static str, usize)>,
    /// For each slow request of a closed-loop user that began in the warm-up: its workload, its end and its outcome.
    from_warm_up: Vec<(usize, Time, Ending)>,
}

impl Demand {
    pub(super) fn new(layout: &Layout<'_>) -> Demand {
        let scenario = layout.scenario;
        let feedback = |workload: &gameday_loader::schema::Workload| match (&workload.users, &workload.visit) {
            (Some(users), _) => Feedback::Users(f64::from(users.count)),
            (_, Some(visit)) => {
                // A recorded think time is not available here. Zero gives the highest demand.
                let is_recorded = visit.think.recordings().into_iter().next().is_some();
                let think_s = if is_recorded { None } else { visit.think.mean(&Default::default()) };
                Feedback::Sessions { remaining: visit.mean_requests() - 1.0, think_s: think_s.unwrap_or(0.0) }
            }
            _ => Feedback::None,
        };
        let mut consumers = Vec::new();
        for site in &layout.sites {
            let Caller::Component(id) = site.caller else { continue };
            let index = usize::from(id.0);
            for signal in scenario.components[index].harms() {
                if let HarmSignal::Backlog { delay, .. } = signal {
                    consumers.push((index, delay, usize::from(site.callee.0)));
                }
            }
        }
        consumers.dedup_by_key(|(broker, ..)| *broker);
        Demand { workloads: scenario.workloads.values().map(feedback).collect(), consumers, from_warm_up: Vec::new() }
    }

    /// Notes a slow request that is not measured, because it began in the warm-up, but blocked its user until `end`.
    pub(super) fn record_from_warm_up(&mut self, workload: usize, end: Time, ending: Ending) {
        if matches!(self.workloads[workload], Feedback::Users(_)) {
            self.from_warm_up.push((workload, end, ending));
        }
    }
}

/// The requests that are over their latency threshold at the end of a sampling interval.
#[derive(Clone, Copy, Default)]
struct Blocked {
    /// Those that succeed later.
    late: f64,
    /// Those that fail, or never get a response.
    failed: f64,
}

impl Blocked {
    fn add(&mut self, ending: Ending, count: f64) {
        *(if matches!(ending, Ending::Failed | Ending::Hanging) { &mut self.failed } else { &mut self.late }) += count;
    }
}

/// The slow requests of one meter, by sampling interval.
struct Stalls {
    /// The state at the start of each interval, and at the end of the last.
    blocked: Vec<Blocked>,
    /// A lower bound on the latency of the slowest request that is over the threshold in each interval.
    latency: Vec<SimDuration>,
}

impl Stalls {
    fn new<'a>(steps: usize, base: SimDuration, groups: impl Iterator<Item = &'a Placed>) -> Stalls {
        let mut changes = vec![Blocked::default(); steps + 2];
        let mut latency = vec![SimDuration::ZERO; steps];
        for &Placed { slow, count, step, .. } in groups {
            let Some(step) = step else { continue };
            changes[step + 1].add(slow.ending, count as f64);
            changes[slow.ended.min(steps) + 1].add(slow.ending, -(count as f64));
            let least = base.as_nanos().saturating_mul(1 << slow.doublings.min(62));
            // Add a histogram bucket, so that the value stays above the threshold when it is rounded.
            let least = SimDuration::from_nanos(least.saturating_add(least / 64));
            latency[step..=slow.ended.min(steps - 1)].iter_mut().for_each(|known| *known = least.max(*known));
        }
        let mut sum = Blocked::default();
        let blocked = changes[..=steps].iter().map(|change| {
            sum = Blocked { late: sum.late + change.late, failed: sum.failed + change.failed };
            sum
        });
        Stalls { blocked: blocked.collect(), latency }
    }

    /// The mean number of blocked requests in the sampling interval `at`.
    fn mean(&self, at: usize) -> f64 {
        self.blocked[at..=at + 1].iter().map(|blocked| blocked.late + blocked.failed).sum::<f64>() / 2.0
    }
}

/// Estimates the requests that `users` closed-loop users did not send to `meter`.
fn of_users(meter: &Meter, stalls: &Stalls, users: f64) -> Vec<Unsent> {
    let steps = meter.steps.len();
    let seconds = |at: usize| meter.steps[at].length.as_secs_f64();
    let part = steps.div_ceil(PARTS).max(1);
    let parts = (0..steps).step_by(part).map(|from| from..(from + part).min(steps));
    let good = |part: &std::ops::Range<usize>| meter.outcomes[part.clone()].iter().map(|step| step.good).sum::<u64>();
    let best = parts.max_by_key(good).unwrap_or_default();
    let free_s: f64 = best.clone().map(|at| seconds(at) * (1.0 - stalls.mean(at) / users).max(0.0)).sum();
    let rate = match good(&best) {
        // Without a good request, assume the slowest pace that would still have been good.
        count if count == 0 || free_s == 0.0 => users / meter.threshold.as_secs_f64(),
        _ => meter.steps[best].iter().map(|step| step.begun).sum::<u64>() as f64 / free_s,
    };
    let mut carried = [0.0; 3];
    let unsent = |at: usize| {
        let outcomes = &meter.outcomes[at];
        let expected = rate * seconds(at);
        let shortfall = expected - meter.steps[at].begun as f64;
        let is_blocked = stalls.mean(at) > 0.0;
        let is_significant = outcomes.failed + outcomes.late > 0 && shortfall > SIGNIFICANT * expected.sqrt();
        if shortfall <= 0.0 || !(is_blocked || is_significant) {
            return Unsent::default();
        }
        let share = |observed: u64, blocked: fn(&Blocked) -> f64| {
            let blocked = stalls.blocked[at..=at + 1].iter().map(blocked).fold(0.0, f64::max);
            (observed as f64 / outcomes.all().max(1) as f64).max(blocked / users).min(1.0)
        };
        // A request that hangs until the end is among the late ones of its interval, although it never succeeds.
        let failed = share(outcomes.failed, |blocked| blocked.failed);
        let bad = share(outcomes.failed + outcomes.late, |blocked| blocked.failed + blocked.late);
        let mut counts = [0; 3];
        for ((count, carried), share) in counts.iter_mut().zip(&mut carried).zip([1.0 - bad, bad - failed, failed]) {
            *carried += share * shortfall;
            *count = *carried as u64;
            *carried -= *count as f64;
        }
        Unsent { good: counts[0], late: counts[1], failed: counts[2], latency: stalls.latency[at] }
    };
    (0..steps).map(unsent).collect()
}

/// Estimates the requests that sessions did not send while they waited for the slow requests in `groups`.
fn of_sessions(meter: &Meter, stalls: &Stalls, groups: &[Placed], remaining: f64, think_s: f64) -> Vec<Unsent> {
    let mut unsent = vec![Unsent::default(); meter.steps.len()];
    for &Placed { slow, count, step, .. } in groups {
        // A user who gets an error goes on with the session.
        let Some(step) = step.filter(|_| slow.ending != Ending::Failed) else { continue };
        let blocked_s = slow.ended.saturating_sub(step + 1) as f64 * meter.steps[step].length.as_secs_f64();
        let each = remaining.min(blocked_s / (think_s + meter.threshold.as_secs_f64()));
        let own = &mut unsent[step];
        *(if slow.ending == Ending::Hanging { &mut own.failed } else { &mut own.late }) +=
            (each * count as f64).round() as u64;
        own.latency = stalls.latency[step];
    }
    unsent
}

impl Measure {
    /// Counts the messages that wait at the end, and have waited longer than any processed message, as requests that
    /// their consumer failed. Call it before the brokers' meters record those messages.
    pub(super) fn count_untaken_messages(&mut self, world: &World, now: Time) {
        let steps = self.run.steps.len();
        if self.demand.consumers.is_empty() || steps == 0 {
            return;
        }
        for (broker, reading, waited) in world.unfinished(now) {
            let meter = &self.components[usize::from(broker.0)][usize::from(reading)];
            let found = self.demand.consumers.binary_search_by_key(&usize::from(broker.0), |(index, ..)| *index);
            let Some((_, delay, service)) = found.ok().map(|at| self.demand.consumers[at]) else { continue };
            let threshold = self.services[service].slow.objective.threshold;
            if meter.reading.name == delay && waited > threshold && waited.as_nanos() > meter.spans.max() {
                let at = self.step_at(Time::from_nanos(now.as_nanos() - waited.as_nanos())).min(steps - 1);
                let unsent = &mut self.services[service].calls.unsent;
                unsent.resize(steps, Unsent::default());
                unsent[at].failed += 1;
            }
        }
    }

    /// Adds the requests that blocked users did not send to every meter. `by_workload` and `by_service` are the groups
    /// of slow requests.
    pub(super) fn count_unsent_requests(&mut self, by_workload: &[Vec<Placed>], by_service: &[Vec<Placed>]) {
        let steps = self.run.steps.len();
        if steps == 0 {
            return;
        }
        let mut total = vec![Unsent::default(); steps];
        let mut of_closed = vec![0; steps];
        let mut users = 0.0;
        for (index, groups) in by_workload.iter().enumerate() {
            let unsent = self.unsent_by_workload(index, groups);
            total.iter_mut().zip(&unsent).for_each(|(sum, own)| sum.add(own));
            if let Feedback::Users(count) = self.demand.workloads[index] {
                users += count;
                of_closed.iter_mut().zip(&unsent).for_each(|(sum, own)| *sum += own.bad());
            }
            self.share_among_regions(&unsent, groups);
            self.workloads[index].unsent = unsent;
        }
        self.run.unsent = total;
        if of_closed.iter().any(|count| *count > 0) {
            for (service, groups) in self.services.iter_mut().zip(by_service) {
                let stalls = Stalls::new(steps, service.slow.objective.threshold, groups.iter());
                let unsent = of_users(&service.calls, &stalls, users);
                service.calls.unsent.resize(steps, Unsent::default());
                for at in (0..steps).filter(|at| of_closed[*at] > 0) {
                    service.calls.unsent[at].add(&unsent[at]);
                }
            }
        }
        self.add_unsent_to_tallies();
    }

    fn unsent_by_workload(&self, index: usize, groups: &[Placed]) -> Vec<Unsent> {
        let meter = &self.workloads[index];
        let stalls = || Stalls::new(meter.steps.len(), self.slow[index].objective.threshold, groups.iter());
        match self.demand.workloads[index] {
            Feedback::None => Vec::new(),
            Feedback::Sessions { remaining, think_s } => of_sessions(meter, &stalls(), groups, remaining, think_s),
            Feedback::Users(users) => {
                let mut stalls = stalls();
                let earlier = self.demand.from_warm_up.iter().filter(|(workload, ..)| *workload == index);
                for &(_, end, ending) in earlier {
                    // Skip a request that is only slow by design, and so ends within the effective threshold.
                    if self.measured(end) > meter.threshold {
                        let last = self.step_at(end);
                        stalls.blocked[..=last].iter_mut().for_each(|blocked| blocked.add(ending, 1.0));
                        let waited = self.measured(end);
                        stalls.latency.iter_mut().take(last + 1).for_each(|known| *known = waited.max(*known));
                    }
                }
                of_users(meter, &stalls, users)
            }
        }
    }

    /// Divides a workload's unsent requests among the regions, in proportion to their slow requests or, if there are
    /// none, to their failed ones.
    fn share_among_regions(&mut self, unsent: &[Unsent], groups: &[Placed]) {
        if unsent.iter().all(|step| step.bad() == 0) {
            return;
        }
        let mut weights = vec![0; self.regions.len()];
        for placed in groups {
            let (RegionId(region), _) = placed.slow.client.expect("a client request has a region");
            weights[usize::from(region)] += placed.count;
        }
        if groups.is_empty() {
            weights = self.regions.iter().map(|meter| meter.steps.iter().map(|step| step.failed).sum()).collect();
        }
        let all = weights.iter().sum::<u64>().max(1) as f64;
        for (meter, weight) in self.regions.iter_mut().zip(weights) {
            let part = |count: u64| (count as f64 * weight as f64 / all).round() as u64;
            meter.unsent.resize(unsent.len(), Unsent::default());
            for (sum, own) in meter.unsent.iter_mut().zip(unsent) {
                sum.add(&Unsent { good: part(own.good), late: part(own.late), failed: part(own.failed), ..*own });
            }
        }
    }

    fn add_unsent_to_tallies(&mut self) {
        let from = self.measured_from.unwrap_or(Time::ZERO);
        let sections: Vec<usize> = self.run.steps.iter().map(|step| self.section(from, step.start())).collect();
        let workloads = self.workloads.iter_mut().enumerate().map(|(index, meter)| (Subject::Workload(index), meter));
        let regions = self.regions.iter_mut().enumerate().map(|(index, meter)| (Subject::Region(index), meter));
        let services =
            self.services.iter_mut().enumerate().map(|(index, own)| (Subject::Service(index), &mut own.calls));
        for (subject, meter) in
            [(Subject::Run, &mut self.run)].into_iter().chain(workloads).chain(regions).chain(services)
        {
            for (at, unsent) in meter.unsent.iter().enumerate().filter(|(_, unsent)| unsent.good + unsent.bad() > 0) {
                meter.sections[sections[at]].add_unsent(unsent);
                self.windows.add_unsent(subject, &meter.steps[at], unsent);
            }
        }
    }
}
