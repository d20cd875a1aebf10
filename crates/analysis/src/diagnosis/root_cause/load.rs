//! Load analysis for root causes: a service's capacity, its load, retry amplification and metastable failure.
//!
//! All values are measured, using the operational laws (Denning and Buzen, 1978): capacity is throughput divided by
//! utilisation, and service time is requests in service divided by throughput. Capacity therefore applies to the
//! observed mix of requests.

use std::ops::Range;

use gameday_engine::measure::Measure;
use gameday_loader::layout::Caller;
use gameday_loader::text::key;
use models::chaos::Named;
use models::requests::attribution::{DegradationCause, Kind, Part, Repeat};
use models::self_healing::Cause;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::Time;
use sim_core::order::Order;
use sim_core::root_cause::Metastable;

use super::{Analysis, name, ranked, subject};

/// A service counts as saturated if the utilisation of its workers or cores is at least this fraction.
pub(super) const FULL: f64 = 0.9;
/// Load amplification is reported if there are at least this many attempts per request.
pub(super) const AMPLIFIED: f64 = 1.15;
/// The minimum duration of a metastable failure, as a number of sampling intervals and as a fraction of the incident.
/// Both must be reached.
const SUSTAINED: (usize, f64) = (5, 0.2);
/// The number of sampling intervals that are averaged to reduce noise.
const SMOOTHED: usize = 3;
/// A service counts as overloaded only if it is saturated in at least `1 / SATURATED_ONE_IN` of the sampling intervals.
const SATURATED_ONE_IN: usize = 4;
/// A source of repeated calls is reported if it accounts for at least this fraction of the load.
const AMPLIFIER_SHARE_MIN: f64 = 0.05;
/// A service is in a load-induced crash loop if it has more than this many pod kills per replica.
const CRASH_LOOP_KILLS: f64 = 2.0;
/// Offered load counts as back to normal if it is within this many standard deviations of its normal range.
const USUAL_LOAD_SIGMAS: f64 = 3.0;

impl Analysis<'_> {
    /// The fraction of a service's workers that are busy, or of its cores if that is more. NaN if neither is limited.
    pub(super) fn utilisation(&self, id: ServiceId, steps: &Range<usize>) -> f64 {
        let service = &self.layout.scenario.services[usize::from(id.0)];
        let workers = self.pushed_workers(id, steps).or(service.workers);
        let places = service.proxy.and_then(|proxy| proxy.maxconn).into_iter().chain(workers).min();
        let share = |gauge, each: Option<f64>| {
            self.gauge(id, gauge, steps) / (each.unwrap_or(f64::NAN) * self.gauge(id, Gauge::Running, steps))
        };
        share(Gauge::Busy, places.map(f64::from)).max(share(Gauge::Working, service.usable_cores()))
    }

    /// Returns the number of workers per replica, if an operator action overrides that setting at the midpoint of
    /// `steps`.
    fn pushed_workers(&self, id: ServiceId, steps: &Range<usize>) -> Option<u32> {
        let scenario = self.layout.scenario;
        let mut in_effect = self.measure.chaos.actions.iter().rev().filter(|action| {
            let middle = self.time(steps.start).midpoint(self.time(steps.end));
            action.done.as_secs_f64() <= middle && action.ended.is_none_or(|ended| ended.as_secs_f64() > middle)
        });
        in_effect.find_map(|action| {
            let Named::Values(set) = scenario.injections().nth(usize::from(action.action.0))?.what.names() else {
                return None;
            };
            let wanted = format!("services.{}.workers", key(name(self.layout, Part::Service(id))));
            let mut values = set.values.iter().rev().filter_map(|value| value.split_once('='));
            values.find(|(path, _)| path.trim() == wanted)?.1.trim().parse().ok()
        })
    }

    /// The attempts per second that are sent to a service, including those that wait in its proxy.
    pub(super) fn demand(&self, id: ServiceId, steps: &Range<usize>) -> f64 {
        let sent = self.rate(steps, |step| step.services[usize::from(id.0)].sent);
        let has_proxy = self.layout.scenario.services[usize::from(id.0)].proxy.is_some();
        if has_proxy { sent.max(self.callers(id, steps).iter().map(|(_, rate)| rate).sum()) } else { sent }
    }

    /// The attempts per second that a service completes.
    pub(super) fn throughput(&self, id: ServiceId, steps: &Range<usize>) -> f64 {
        let index = usize::from(id.0);
        self.rate(steps, |step| step.services[index].started.saturating_sub(step.services[index].busy))
    }

    /// The mean time in milliseconds that a request spends in the state that `gauge` counts, by Little's law.
    pub(super) fn ms_per_request(&self, id: ServiceId, gauge: Gauge, steps: &Range<usize>) -> f64 {
        1e3 * self.gauge(id, gauge, steps) / self.throughput(id, steps)
    }

    /// The attempts per second that a service can complete.
    pub(super) fn capacity(&self, id: ServiceId, steps: &Range<usize>) -> f64 {
        let measured = self.throughput(id, steps) / self.utilisation(id, steps).min(1.0);
        self.shared_cpu_capacity(id, steps).map_or(measured, |capacity| capacity.max(measured))
    }

    /// Estimates the capacity of a service whose requests are piling up on a shared CPU, from the CPU time per request
    /// before the incident.
    ///
    /// Throughput would underestimate the capacity, because most of the CPU goes to requests that have not finished.
    /// Returns `None` if the load is below the estimate, because the CPU time per request must then have changed.
    fn shared_cpu_capacity(&self, id: ServiceId, steps: &Range<usize>) -> Option<f64> {
        let cores = self.service(id).usable_cores()? * self.gauge(id, Gauge::Running, steps);
        let started = self.rate(steps, |step| step.services[usize::from(id.0)].started);
        let is_piling_up = self.throughput(id, steps) < FULL * started;
        if !is_piling_up || self.gauge(id, Gauge::Working, steps) < FULL * cores {
            return None;
        }
        let capacity = 1e3 * cores / self.before(|steps| self.ms_per_request(id, Gauge::Working, steps));
        (capacity < started).then_some(capacity)
    }

    /// The callers of a service with their calls per second, highest first.
    pub(super) fn callers(&self, id: ServiceId, steps: &Range<usize>) -> Vec<(Caller, f64)> {
        let sites = self.layout.sites.iter().enumerate().filter(|(_, site)| site.callee == id);
        ranked(sites.map(|(index, site)| (site.caller, self.rate(steps, |step| step.calls[index]))))
    }

    /// Whether a service is saturated. With unlimited workers and cores, that means that it falls behind its load.
    pub(super) fn is_saturated(&self, id: ServiceId, steps: &Range<usize>) -> bool {
        match self.utilisation(id, steps) {
            share if share.is_nan() => self.throughput(id, steps) < FULL * self.demand(id, steps),
            share => share >= FULL,
        }
    }

    /// The sampling intervals from the start of saturation to the peak of the backlog, or `None` if the service is not
    /// saturated.
    pub(super) fn overloaded(&self, id: ServiceId) -> Option<Range<usize>> {
        let is_saturated = |step: &usize| self.is_saturated(id, &(*step..step + 1));
        let first = self.during.clone().find(is_saturated)?;
        let onset = (0..first).rev().take_while(is_saturated).last().unwrap_or(first);
        let backlog =
            |steps: &Range<usize>| (self.demand(id, steps) - self.throughput(id, steps)) * self.seconds(steps);
        let saturated_steps = self.during.clone().filter(is_saturated).count();
        tracing::debug!(
            service = self.layout.caller(Caller::Service(id)),
            saturated_steps,
            steps_min = self.during.len().div_ceil(SATURATED_ONE_IN),
            utilisation_min = FULL,
            "tested for overload"
        );
        if SATURATED_ONE_IN * saturated_steps < self.during.len() {
            return None;
        }
        let mut ends: Vec<(usize, f64)> =
            (onset..self.during.end).filter(is_saturated).map(|last| (last + 1, backlog(&(onset..last + 1)))).collect();
        ends.order_by(|a, b| a.1.total_cmp(&b.1));
        // Choose a period that is saturated on average, because long unsaturated gaps would make the evidence show
        // spare capacity.
        ends.into_iter().rev().map(|(end, _)| onset..end).find(|steps| self.is_saturated(id, steps))
    }

    /// Returns the load amplification factor (attempts per request) along the busiest call path to a service. Also
    /// returns the sources of the extra attempts, such as retries, as (kind, description).
    pub(super) fn amplification(&self, id: ServiceId, steps: &Range<usize>) -> (f64, Vec<(Repeat, String)>) {
        let mut path = vec![(id, 1.0)];
        loop {
            let callers = self.callers(path[path.len() - 1].0, steps);
            let all: f64 = callers.iter().map(|(_, rate)| rate).sum();
            match callers.first() {
                Some(&(Caller::Service(next), rate)) if path.iter().all(|(known, _)| *known != next) => {
                    path.push((next, rate / all))
                }
                _ => break,
            }
        }
        let mut first = 1.0;
        let mut by = Vec::new();
        for (service, share) in path.into_iter().rev() {
            let sent = (self.demand(service, steps) * self.seconds(steps)).max(1.0);
            let all = self.measure.causes[steps.clone()].iter().flat_map(|step| &step.repeats);
            let all =
                all.map(|((site, how), count)| (self.layout.sites[usize::from(site.0)], *how, *count as f64 / sent));
            let repeats = ranked(
                all.filter(|(site, ..)| site.callee == service).map(|(site, how, of_all)| ((site.caller, how), of_all)),
            );
            let own = (1.0 - repeats.iter().map(|(_, of_all)| of_all).sum::<f64>()).max(1.0 / sent);
            first = share * first * own + (1.0 - share);
            by.extend(repeats.iter().filter(|(_, of_all)| *of_all >= AMPLIFIER_SHARE_MIN).map(
                |&((caller, how), _)| match how {
                    Repeat::Shadow => {
                        (how, format!("{} to {}", how.label(), self.layout.caller(Caller::Service(service))))
                    }
                    _ => (how, format!("{} from {}", how.label(), self.layout.caller(caller))),
                },
            ));
        }
        (1.0 / first, by)
    }

    pub(super) fn first_attempts(&self, id: ServiceId, steps: &Range<usize>) -> f64 {
        self.demand(id, steps) / self.amplification(id, steps).0
    }

    /// The offered load in requests per second, excluding the reconnects of clients with long-lived connections.
    fn offered(&self, steps: &Range<usize>) -> f64 {
        let all = self.layout.scenario.workloads.values().zip(&self.measure.workloads);
        let coming =
            all.filter(|(workload, _)| workload.clients.is_none()).flat_map(|(_, meter)| &meter.steps[steps.clone()]);
        coming.map(|step| step.begun).sum::<u64>() as f64 / self.seconds(steps)
    }

    /// Detects whether an incident with this root cause continued after all its possible triggers had ended.
    pub(super) fn metastable(&self, root: &DegradationCause) -> Option<Metastable> {
        match (subject(root).0, root.at) {
            (Kind::Queue, Part::Service(id)) => self.sustained_by_retries(id).or_else(|| self.outlasting(id)),
            (Kind::NoBackend, Part::Service(id)) => self.outlasting(id),
            _ => None,
        }
    }

    /// Detects a service that stays saturated by retries although it could serve all first attempts.
    fn sustained_by_retries(&self, id: ServiceId) -> Option<Metastable> {
        // Also estimate the rate of first attempts from the clients' offered load. The measured rate can be too low,
        // because a saturated caller forwards only part of that load.
        let each = self.before(|steps| self.first_attempts(id, steps) / self.offered(steps));
        let first = |steps: &Range<usize>| self.first_attempts(id, steps).max(each * self.offered(steps));
        // The baseline rate of retries would continue after a recovery, so the service needs capacity for that too.
        let usual = self.before(|steps| self.amplification(id, steps).0);
        let steps = self.sustained(&|steps| {
            let done = FULL * self.throughput(id, steps);
            self.is_saturated(id, steps) && usual * first(steps) < done && self.demand(id, steps) > done
        })?;
        // Do not report a metastable failure if mirrored (shadow) traffic amplifies the load: unlike retries, it does
        // not grow with saturation.
        let is_copied = self.amplification(id, &steps).1.iter().any(|(how, _)| *how == Repeat::Shadow);
        let is_fed = !is_copied && self.demand(id, &steps) > self.throughput(id, &steps);
        is_fed.then(|| Metastable { from_s: self.time(steps.start), first_attempts: Some(first(&steps)) })
    }

    /// Whether a service keeps falling behind, or its load keeps killing its pods, after the trigger has ended.
    fn outlasting(&self, id: ServiceId) -> Option<Metastable> {
        let steps = self.after_trigger()?;
        let running = |steps: &Range<usize>| self.gauge(id, Gauge::Running, steps);
        let is_behind = self.is_saturated(id, &steps)
            && self.throughput(id, &steps) < FULL * self.demand(id, &steps)
            && running(&steps) >= FULL * self.before(running);
        let kills = |(cause, count): &(Cause, f64)| {
            matches!(cause, Cause::OutOfMemory | Cause::LivenessProbe)
                && *count > CRASH_LOOP_KILLS * self.before(running)
        };
        let goes_on = is_behind || self.incidents(id, &steps).iter().any(kills);
        goes_on.then(|| Metastable { from_s: self.time(steps.start), first_attempts: None })
    }

    /// Returns the sampling intervals that follow the end of the surge or fault that started the incident. This applies
    /// only to an incident that lasts to the end of the run.
    pub(super) fn after_trigger(&self) -> Option<Range<usize>> {
        let usual = self.before(|steps| self.offered(steps));
        let is_usual = |steps: &Range<usize>| {
            self.offered(steps) <= usual / FULL + USUAL_LOAD_SIGMAS * (usual / self.seconds(steps)).sqrt()
        };
        let steps = self.sustained(&is_usual).filter(|_| self.during.end == self.measure.run.steps.len())?;
        let Measure { chaos, releases, .. } = self.measure;
        let is_earlier = |at: Time| at.as_secs_f64() < self.time(steps.start + 1);
        // Do not call the incident self-sustaining after a release or an operator action, which may be what sustains
        // it.
        let is_changed = releases.log.iter().any(|(at, ..)| is_earlier(*at))
            || chaos.actions.iter().any(|action| is_earlier(action.done));
        let was_triggered = chaos.injections.iter().any(|record| is_earlier(record.begun))
            || (self.during.start.saturating_sub(SMOOTHED)..steps.start).any(|step| !is_usual(&(step..step + 1)));
        (was_triggered && !is_changed).then_some(steps)
    }

    /// Returns the longest period of the incident in which no fault is active and `holds` returns true. Returns `None`
    /// if that period is too short to count as a metastable failure.
    fn sustained(&self, holds: &dyn Fn(&Range<usize>) -> bool) -> Option<Range<usize>> {
        let is_quiet = |step: usize| {
            let from = self.time(step);
            let to = self.time(step + 1);
            let mut all = self.measure.chaos.injections.iter();
            all.all(|record| {
                record.begun.as_secs_f64() >= to || record.ended.is_some_and(|ended| ended.as_secs_f64() <= from)
            })
        };
        let mut longest = 0..0;
        let mut from = self.during.start;
        for step in self.during.clone() {
            let is_first = from == step;
            let steps = if is_first { step..step + 1 } else { step..(step + SMOOTHED).min(self.during.end) };
            if !(is_quiet(step) && holds(&steps)) {
                from = step + 1;
            } else if step + 1 - from > longest.len() {
                longest = from..step + 1;
            }
        }
        (longest.len() >= SUSTAINED.0 && longest.len() as f64 >= SUSTAINED.1 * self.during.len() as f64)
            .then_some(longest)
    }
}
