//! Static capacity check: warns about services whose load exceeds their capacity, without running the simulation.
//!
//! A request occupies a worker, or a shared core, for the mean duration of its steps. That gives the service's capacity
//! in req/s; load above it queues or is rejected.
//!
//! The estimate is a lower bound on utilisation. It uses the mean rate over each interval of the run and the
//! autoscaler's maximum replica count, and a saturated service passes on only the load that it can handle. It ignores
//! retries, calls that a cache may avoid, and lock waits. The rates of recorded traffic and closed-loop users are
//! unknown and count as zero.
//!
//! Saturation is a warning, because many scenarios overload a service on purpose.

use std::collections::BTreeMap;

use indexmap::IndexSet;
use models::traffic::OnError;
use sim_core::{Distribution, SimDuration};

use super::dependency_cycles::{Endpoint, calls};
use super::rollout_analyses::rounded;
use super::stream_consumer_parallelism;
use crate::inputs::Inputs;
use crate::schema::replicas_max;
use crate::schema::{Call, Scenario, Service, Step, Way};
use crate::text::{Code, Problem, key};

/// The number of intervals into which the run is divided. Queues are assumed to absorb shorter peaks.
const INTERVALS: u64 = 100;
/// The utilisation above which a service counts as saturated.
const UTILISATION_MAX: f64 = 0.98;
/// The target utilisation for the suggested replica count.
const UTILISATION_GOOD: f64 = 0.8;

/// Returns a warning for each service whose load exceeds its capacity. The scenario must be valid.
pub fn overloads(scenario: &Scenario, inputs: &Inputs) -> Vec<Problem> {
    let order = callees_first(scenario);
    let interval = scenario.duration / INTERVALS;
    let mut worst = vec![(SimDuration::ZERO, Load::default()); scenario.services.len()];
    let mut polling = vec![0.0_f64; worst.len()];
    let mut peaks = polling.clone();
    let mut before = Vec::new();
    for begin in (0..INTERVALS).map(|index| interval * index) {
        let rates: Vec<f64> = scenario.workloads.values().map(|workload| workload.rate_from(begin, interval)).collect();
        if rates == before {
            continue;
        }
        let tokens = scenario.tokens(rates.iter().copied());
        let traffic = |share| Traffic { scenario, inputs, order: &order, rates: &rates, share, tokens };
        // The first pass assumes that every service keeps up, so it overestimates the load on downstream services. From
        // that follows a lower bound on the fraction of its load that each service handles, which the second pass uses.
        let most = traffic(vec![1.0; worst.len()]).loads();
        let share = most.iter().map(|load| (1.0 / load.utilisation).min(1.0)).collect();
        for (((worst, polling), peak), load) in
            worst.iter_mut().zip(&mut polling).zip(&mut peaks).zip(traffic(share).loads())
        {
            *peak = peak.max(load.offered);
            *polling = polling.max(load.polling);
            if load.utilisation > worst.1.utilisation {
                *worst = (begin, load);
            }
        }
        before = rates;
    }
    let overloaded = scenario.services.iter().zip(worst).filter(|(_, (_, load))| load.utilisation > UTILISATION_MAX);
    let saturated = overloaded.map(|((name, service), (begin, load))| warning(name, service, begin, load));
    saturated
        .chain(stream_consumer_parallelism::warnings(scenario, &polling))
        .chain(super::containers::warnings(scenario, inputs, &peaks))
        .chain(super::millicores::warnings(scenario))
        .collect()
}

/// The mean CPU time of a request to each endpoint of a service, and the mean time for which it holds a worker, in
/// seconds. Recorded durations count as zero.
pub fn endpoint_times(scenario: &Scenario, service: usize) -> Vec<(f64, f64)> {
    let rates = vec![1.0; scenario.workloads.len()];
    let traffic = Traffic {
        scenario,
        inputs: &Inputs::default(),
        order: &callees_first(scenario),
        rates: &rates,
        share: vec![1.0; scenario.services.len()],
        tokens: scenario.tokens(rates.iter().copied()),
    };

    let visits = traffic.visits();
    visits.range((service, 0)..(service + 1, 0)).map(|(_, visit)| (visit.work, visit.time)).collect()
}

fn warning(name: &str, service: &Service, begin: SimDuration, load: Load) -> Problem {
    // Round the time down to whole seconds, unless it is within the first minute.
    let grain = if begin < SimDuration::from_secs(60) { 1 } else { 1_000_000_000 };
    let shown = SimDuration::from_nanos(begin.as_nanos() / grain * grain);
    let when = if begin == SimDuration::ZERO { String::new() } else { format!(" at {shown}") };
    let rate = rounded(load.offered);
    let capacity = rounded(load.offered / load.utilisation);
    let message = format!("{name} is saturated{when}: load {rate} req/s, capacity {capacity} req/s");
    let replicas = f64::from(replicas_max(service));
    // Subtract a tiny amount before rounding up, so that floating-point error does not add a replica.
    let needed = (replicas * load.utilisation / UTILISATION_GOOD - 1e-6).ceil();
    let help = match load.waits_for_models {
        true => "the worker limit is the bottleneck, not the models; write `workers: None`".to_owned(),
        false => format!("for 20% headroom, use {needed} replicas instead of {replicas}"),
    };
    Problem::new(Code::Overload, format!("services.{}", key(name)), message).help(help)
}

/// All endpoints, each after those that it calls.
fn callees_first(scenario: &Scenario) -> IndexSet<Endpoint> {
    fn visit(scenario: &Scenario, at: Endpoint, order: &mut IndexSet<Endpoint>) {
        if !order.contains(&at) {
            calls(scenario, at).into_iter().for_each(|(callee, _)| visit(scenario, callee, order));
            order.insert(at);
        }
    }
    let mut order = IndexSet::new();
    for (service, settings) in scenario.services.values().enumerate() {
        (0..settings.endpoints.len()).for_each(|endpoint| visit(scenario, (service, endpoint), &mut order));
    }
    order
}

/// The load offered to a service.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    /// The offered load, in req/s.
    offered: f64,
    /// The offered load as a fraction of the service's capacity.
    utilisation: f64,
    /// Whether the service runs ML models that have spare capacity, because its worker limit is the bottleneck.
    waits_for_models: bool,
    /// The mean number of stream records in progress, over all replicas.
    polling: f64,
}

/// The mean cost and outcome of one request to an endpoint.
#[derive(Clone, Debug, Default)]
struct Visit<'a> {
    /// CPU time, in seconds.
    work: f64,
    /// The time for which a worker is occupied, including waits, in seconds.
    time: f64,
    /// The model inference time in seconds, for each set of GPUs. The sets are kept apart because they compute in
    /// parallel.
    models: BTreeMap<&'a str, f64>,
    /// The fraction of requests that succeed.
    succeeded: f64,
    /// The mean number of calls to each other endpoint.
    calls: Vec<(Endpoint, f64)>,
}

/// The mean per-request cost of each endpoint computed so far. Callees are computed before their callers.
type Known<'a> = BTreeMap<Endpoint, Visit<'a>>;

/// The flow of requests through the call graph while the workloads have the given `rates`.
struct Traffic<'a> {
    scenario: &'a Scenario,
    inputs: &'a Inputs,
    order: &'a IndexSet<Endpoint>,
    rates: &'a [f64],
    /// For each service, a lower bound on the fraction of its offered load that it handles.
    share: Vec<f64>,
    /// The mean numbers of prompt and output tokens per request.
    tokens: (f64, f64),
}

impl<'a> Traffic<'a> {
    fn visits(&self) -> Known<'a> {
        let mut visits = Known::new();
        for &at in self.order {
            visits.insert(at, self.visit(at, &visits));
        }
        visits
    }

    fn loads(&self) -> Vec<Load> {
        let visits = self.visits();
        let mut offered: BTreeMap<Endpoint, f64> = BTreeMap::new();
        for (workload, rate) in self.scenario.workloads.values().zip(self.rates) {
            let targets = workload.targets();
            let all: f64 = targets.iter().map(|(weight, _)| weight).sum();
            // A step that users repeat, such as a waiting room, can hold back the load of the following ones.
            let steps = Vec::from_iter(workload.visit.iter().flat_map(|visit| visit.steps.values()));
            let gate = steps.iter().position(|step| matches!(step.on_error, OnError::Repeat { .. }));
            let is_held_back = |to: &String| gate.is_some_and(|last| steps[..=last].iter().all(|step| step.to != *to));
            for (weight, to) in targets.into_iter().filter(|(_, to)| !is_held_back(to)) {
                *offered.entry(self.resolve(to)).or_default() += rate * weight / all;
            }
        }
        let mut needed = vec![(0.0, Visit::default()); self.share.len()];
        let mut polling = vec![0.0; self.share.len()];
        let consumers = stream_consumer_parallelism::consumers(self.scenario);
        for at in self.order.iter().rev() {
            let Some(&rate) = offered.get(at) else { continue };
            let visit = &visits[at];
            let (requests, all) = &mut needed[at.0];
            *requests += rate;
            if consumers.contains(at) {
                polling[at.0] += rate * visit.time;
            }
            all.work += rate * visit.work;
            all.time += rate * visit.time;
            for (gpus, time) in &visit.models {
                *all.models.entry(gpus).or_default() += rate * time;
            }
            for (callee, times) in &visit.calls {
                *offered.entry(*callee).or_default() += rate * self.share[at.0] * times;
            }
        }
        let load = |((service, (offered, all)), polling): ((&Service, (f64, Visit<'_>)), f64)| {
            let replicas = f64::from(replicas_max(service));
            let workers = service.workers.map_or(0.0, |workers| all.time / (replicas * f64::from(workers)));
            let cores = service.usable_cores().map_or(0.0, |cores| all.work / (replicas * cores));
            let models = all.models.into_values().fold(0.0, f64::max) / replicas;
            let utilisation = workers.max(cores).max(models);
            Load {
                offered,
                utilisation,
                polling,
                waits_for_models: models > 0.0 && models < utilisation && workers == utilisation,
            }
        };
        self.scenario.services.values().zip(needed).zip(polling).map(load).collect()
    }

    fn resolve(&self, to: &str) -> Endpoint {
        self.scenario.resolve(to).expect("references are validated first")
    }

    fn visit(&self, at: Endpoint, known: &Known<'a>) -> Visit<'a> {
        let service = &self.scenario.services[at.0];
        let mut visit = Visit::default();
        let done = self.steps(service, &service.endpoints[at.1], 1.0, &mut visit, known);
        visit.succeeded = self.share[at.0] * (visit.succeeded + done) * (1.0 - service.error_rate.fraction());
        visit
    }

    /// Adds the cost of `steps` to `visit`. `reach` is the fraction of requests that start these steps, and the result
    /// is the fraction that completes them.
    fn steps(&self, service: &Service, steps: &'a [Step], reach: f64, visit: &mut Visit<'a>, known: &Known<'a>) -> f64 {
        let mean = |time: &Distribution| time.mean(&self.inputs.recordings).unwrap_or(0.0);
        let speed = service.all_groups().iter().map(|group| group.speed).fold(0.0, f64::max);
        steps.iter().fold(reach, |reach, step| match step {
            Step::Work(work) => {
                visit.work += reach * mean(work) / speed;
                visit.time += reach * mean(work) / speed;
                reach
            }
            Step::Sleep(pause) => {
                visit.time += reach * mean(pause);
                reach
            }
            Step::RecordedWork | Step::Predict { .. } => reach,
            Step::Call(_) | Step::All(_) => {
                let (succeeded, slowest) = self.calls(step.calls(), reach, visit, known);
                visit.time += reach * slowest;
                reach * succeeded
            }
            Step::Mirror(_) => {
                self.calls(step.calls(), reach, visit, known);
                reach
            }
            // Count these calls but add no time, because the wait for only some of the responses cannot be estimated.
            Step::Any(calls) | Step::Quorum { of: calls, .. } | Step::Vote { of: calls, .. } => {
                reach * self.calls(calls, reach, visit, known).0
            }
            // Count only the first call, because the fallbacks may never be called.
            Step::Fallback { of, or_default } => {
                let (succeeded, _) = self.calls(&of[..1], reach, visit, known);
                if *or_default { reach } else { reach * succeeded }
            }
            Step::Cascade { of, .. } | Step::FallbackOn { of, .. } => {
                reach * self.calls(&of[..1], reach, visit, known).0
            }
            Step::Answer(outcome) => {
                visit.succeeded += if outcome.is_ok() { reach } else { 0.0 };
                0.0
            }
            Step::Fail(_) => 0.0,
            // Add no load for these steps: which branch or server a request takes is not known without simulating.
            Step::ByLength(_) | Step::Balance(_) => reach,
            Step::Branch(ways) | Step::ByDifficulty { ways, .. } => {
                let all: f64 = ways.iter().map(|way| way.weight).sum();
                let through = |way: &'a Way| self.steps(service, &way.steps, reach * way.weight / all, visit, known);
                ways.iter().map(through).sum()
            }
            Step::Use(usage) => {
                let component = &self.scenario.components[&usage.of];
                // Count the calls that the component makes itself, except for a pool. Its calls only open connections,
                // which are reused.
                let made = if component.connects_to().is_none() { component.calls() } else { Vec::new() };
                visit.calls.extend(made.into_iter().map(|(_, to)| (self.resolve(to), reach)));
                if let Some((most, least)) = component.capacity(self.tokens) {
                    let speed = if component.footprint().is_some() { speed } else { speed * service.cpu_share() };
                    let gpus = self.scenario.host(&usage.of).map_or(usage.of.as_str(), |(host, _)| host);
                    *visit.models.entry(gpus).or_default() += reach / most / speed;
                    visit.time += reach * least / speed;
                }
                // Count the cost of the nested steps only for a pool, because other components may skip them. Count
                // their failures in either case.
                let mut ignored = Visit::default();
                let inside = if component.connects_to().is_some() { &mut *visit } else { &mut ignored };
                self.steps(service, &usage.steps, reach, inside, known)
            }
        })
    }

    /// Adds parallel `calls` to `visit`, where `reach` is the fraction of requests that make them. Returns a lower
    /// bound on the probability that all succeed, and the slowest call's duration in seconds.
    fn calls(&self, calls: &[Call], reach: f64, visit: &mut Visit<'a>, known: &Known<'a>) -> (f64, f64) {
        let mut failed = 0.0;
        let mut slowest = 0.0_f64;
        for call in calls {
            let callee = self.resolve(&call.to);
            let times = f64::from(self.scenario.times(call));
            visit.calls.push((callee, reach * times));
            let Visit { time, succeeded, .. } = &known[&callee];
            failed += times * (1.0 - succeeded);
            // Count the callee's duration only for calls without policies, since a policy such as a timeout may end a
            // call early.
            if call.policies.is_empty() {
                slowest = slowest.max(time * succeeded);
            }
        }
        ((1.0 - failed).max(0.0), slowest)
    }
}
