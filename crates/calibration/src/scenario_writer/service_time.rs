//! Writes the time that an endpoint spends outside its calls as `Work` and `Sleep` steps.
//!
//! The larger of the two has the measured distribution and the other is constant, so that their sum keeps its variance.

use super::Writer;
use super::ron::{Item, group, quoted};
use crate::base_scenario::PROXY_TIME;
use crate::distribution_fit::{SHORTEST, Shape};
use crate::formatting::time;
use crate::inferred_model::{Body, Cpu};

/// A `Work` or `Sleep` step shorter than this many seconds is omitted.
const NEGLIGIBLE: f64 = 1e-5;
/// `RESUME` is the CPU time, in seconds, that an event loop takes to resume a request after a call. It is modelled only
/// if the service's CPU utilisation exceeds `RESUME_UTILISATION`.
const RESUME: f64 = 1e-4;
const RESUME_UTILISATION: f64 = 0.03;
/// Resuming a request on an event loop after its calls takes at most this fraction of the request's CPU time.
const RESUME_SHARE_MAX: f64 = 0.3;
/// A `// measured:` comment mentions the subtracted queueing time only if that time exceeds this fraction of the
/// measured time.
const NOTED_QUEUEING_SHARE: f64 = 0.02;
/// A `// measured:` comment mentions the subtracted queueing time only if that time exceeds this many seconds.
const NOTED_QUEUEING_S: f64 = 1e-4;
/// A `// measured:` comment says that time in calls was subtracted if less than this fraction of the latency remains.
const NOTED_OWN_SHARE: f64 = 0.9;
/// If at least this fraction of an endpoint's time is CPU time, the comment on its `Work` step also cites the source of
/// the latency.
const MOSTLY_CPU: f64 = 0.5;
/// When sizing a locked section, at least this fraction of an endpoint's time is treated as its own work instead of
/// call overhead.
const LOCKABLE_SHARE_MIN: f64 = 0.05;
/// A lock held for more than this fraction of an endpoint's time is written as covering all of that time.
const FULLY_LOCKED: f64 = 0.98;
/// A `Work` or `Sleep` step is omitted if it is below this fraction of the two steps' combined duration.
const NEGLIGIBLE_SHARE: f64 = 0.002;

pub(super) fn step(name: &str, shape: &Shape) -> Item {
    match &shape.components()[..] {
        [(_, only)] => Item::new(format!("{name}({only})")),
        all => {
            let parts = all.iter().map(|(weight, part)| Item::new(format!("({weight}, {part})"))).collect();
            group(&format!("{name}(Mixture(["), parts)
        }
    }
}

impl Writer<'_, '_> {
    /// The CPU time that an event loop takes to resume a request after each call. It is 0 unless the endpoint is traced
    /// and runs on a busy event loop.
    pub(super) fn resume_time(&self, endpoint: usize) -> f64 {
        let service = &self.model.services[self.model.endpoints[endpoint].service];
        let is_busy = service.cores.is_some_and(|cores| service.used_cores > RESUME_UTILISATION * cores);
        let turns = self.model.sum_over_calls(endpoint, &|_| 1.0);
        let is_traced = matches!(self.model.endpoints[endpoint].body, Body::Traced(_));
        match service.is_event_loop && is_busy && is_traced && turns > 0.0 {
            true => RESUME.min(RESUME_SHARE_MAX * self.model.cpu_outside_holds(endpoint) / turns),
            false => 0.0,
        }
    }

    /// Simplifies a distribution whose variation is negligible compared with the endpoint's latency.
    pub(super) fn simplified(&self, endpoint: usize, shape: &Shape) -> Shape {
        shape.simplified(self.model.endpoints[endpoint].observed.latency.as_ref().map_or(0.0, |latency| latency.mean))
    }

    /// Writes the steps for an endpoint's time outside calls, minus the `elsewhere` seconds of CPU time that other
    /// steps already cover.
    pub(super) fn own_time(&self, index: usize, elsewhere: f64) -> Vec<Item> {
        let endpoint = &self.model.endpoints[index];
        let (Some(own), service) = (&endpoint.time, &self.model.services[endpoint.service]) else { return Vec::new() };
        let cpu = (self.model.cpu_outside_holds(index) - elsewhere).max(0.0);
        let total = (self.model.planned_time(index) - elsewhere).max(cpu).max(SHORTEST);
        let queueing = own.measured.mean() - own.mean + own.known_wait;
        let mut source = match endpoint.body {
            Body::Forward(_) => format!("{PROXY_TIME} and network"),
            _ => own.source.clone(),
        };
        if !own.is_whole_latency && queueing > NOTED_QUEUEING_SHARE * own.measured.mean() && queueing > NOTED_QUEUEING_S
        {
            source += &format!(", minus {} of queueing", time(queueing));
        }
        if own.is_whole_latency && own.mean < NOTED_OWN_SHARE * own.measured.mean() {
            source += ", minus calls and queueing";
        }
        let cpu_source = match (&service.cpu, &endpoint.body) {
            (Cpu::Measured { source, .. }, Body::Forward(_)) => format!("{PROXY_TIME}, {source}"),
            (Cpu::Measured { source: metric, .. }, _) if cpu < MOSTLY_CPU * total || source.is_empty() => {
                metric.clone()
            }
            (Cpu::Measured { source: metric, .. }, _) => format!("{source}; {metric}"),
            _ => source.clone(),
        };
        let shape = self.simplified(index, &own.measured).moved(own.spread, total);
        let Some(lock) = service.lock.as_ref().filter(|_| !matches!(endpoint.body, Body::Forward(_))) else {
            // Mark the `Work` step as a guess if calibration had to reduce the service's CPU time, because the reduced
            // value is only an upper bound.
            let is_guess = |item: &Item| service.refuted_cpu > 0.0 && item.head() == "Work";
            let steps = split(&shape, cpu, [&cpu_source, &source]).into_iter();
            return steps.map(|item| if is_guess(&item) { item.guessed() } else { item }).collect();
        };
        // Scale down the locked fraction, because `total` includes the network overhead of calls, which is not spent
        // under the lock.
        let share = lock.share * (own.mean / total).clamp(LOCKABLE_SHARE_MIN, 1.0).max(cpu / total);
        let share = if share > FULLY_LOCKED { 1.0 } else { share };
        let inside = split(&shape.scaled(share), cpu * share, [&cpu_source, &source]);
        let of = Item::new(quoted(&lock_name(&service.name))).named("of");
        let held = group("Use(", vec![of, group("[", inside).named("steps")]).measured(&lock.evidence);
        let rest = 1.0 - share;
        let outside = (rest > 0.0).then(|| split(&shape.scaled(rest), cpu * rest, [&cpu_source, &source]));
        std::iter::once(held).chain(outside.into_iter().flatten()).collect()
    }
}

pub(super) fn lock_name(service: &str) -> String {
    format!("{service}-lock")
}

/// Splits the duration distribution `shape` into a `Work` step of `cpu` seconds and a `Sleep` step for the rest.
/// `sources` holds their `// measured:` comments.
pub(super) fn split(shape: &Shape, cpu: f64, sources: [&str; 2]) -> Vec<Item> {
    let total = shape.mean();
    let waiting = shape.mean() - cpu;
    let is_small = |part: f64| part < NEGLIGIBLE.max(NEGLIGIBLE_SHARE * total);
    let (work, sleep) = match cpu >= waiting {
        true if is_small(waiting) => (Some(shape.clone()), None),
        true => (Some(shape.moved(1.0, cpu)), Some(Shape::constant(waiting))),
        false if cpu < NEGLIGIBLE => (None, Some(shape.clone())),
        false => (Some(Shape::constant(cpu)), Some(shape.moved(1.0, waiting))),
    };
    let work = work.map(|shape| step("Work", &shape).measured(sources[0]));
    work.into_iter().chain(sleep.map(|shape| step("Sleep", &shape).measured(sources[1]))).collect()
}
