//! Runs a scenario at the recorded rates, and measures each endpoint as the telemetry does.
//!
//! The run has a compressed or stretched timeline, so that a long recording stays cheap and a short one still gives
//! tail latencies. Faults, operator actions, releases and monitoring are off.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;

use gameday_analysis::simulation::observe;
use gameday_loader::Loaded;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::requests::call::CallId;
use models::requests::plan::EndpointId;
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use models::traffic::{Arrivals, Deterministic, Profile};
use models::world::{Fact, World};
use sim_core::sim::Observer;
use sim_core::stats::Histogram;
use sim_core::{Rate, SimDuration, Time};

use crate::inferred_model::{Body, Model};

/// The target number of client requests in a calibration run. If the scenario has an autoscaler, the recording's
/// timeline should not be compressed, so the run may have up to `REQUESTS_MAX` requests.
const REQUESTS: f64 = 30_000.0;
const REQUESTS_MAX: f64 = 500_000.0;
/// A run is shortened if it would make more calls than this, but keeps at least `REQUESTS_MIN` requests.
const CALLS_MAX: f64 = 1_500_000.0;
const REQUESTS_MIN: f64 = 30.0;
/// The maximum simulated duration of a calibration run. `PLAIN_SECONDS_MAX` applies to a scenario with no background
/// activity to simulate, `SCALED_SECONDS_MAX` to one with an autoscaler, and `SECONDS_MAX` to all others.
const PLAIN_SECONDS_MAX: f64 = 100.0 * SECONDS_MAX;
const SECONDS_MAX: f64 = 86_400.0;
const SCALED_SECONDS_MAX: f64 = 7_200.0;

/// The results of a run.
#[derive(Debug, Default)]
pub(crate) struct Simulation {
    pub(crate) seconds: f64,
    /// The results of each endpoint, keyed by "service/endpoint". `workloads` has those of each workload, keyed by its
    /// name.
    pub(crate) endpoints: BTreeMap<String, Simulated>,
    pub(crate) workloads: BTreeMap<String, Simulated>,
}

/// The simulated results of the attempts to one endpoint, or of the requests of one workload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Simulated {
    pub(crate) attempts: f64,
    pub(crate) failed: f64,
    /// The latency of successful attempts. `after_queue` excludes the wait for a worker.
    pub(crate) latency: Histogram,
    pub(crate) after_queue: Histogram,
    /// The time spent waiting for a worker. `own` is the time spent in the service, outside downstream calls. Both
    /// cover only the calls that succeeded at the first attempt.
    pub(crate) queued: Moments,
    pub(crate) own: Moments,
    /// The number of downstream calls that this endpoint made, keyed by the called endpoint. Only its requests that
    /// succeeded at the first attempt are counted.
    pub(crate) calls: BTreeMap<String, f64>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Moments {
    pub(crate) count: f64,
    sum: f64,
    squares: f64,
}

impl Moments {
    fn add(&mut self, nanoseconds: u64) {
        let seconds = nanoseconds as f64 / 1e9;
        *self = Moments { count: self.count + 1.0, sum: self.sum + seconds, squares: self.squares + seconds * seconds };
    }

    pub(crate) fn mean(&self) -> f64 {
        self.sum / self.count.max(1.0)
    }

    pub(crate) fn variance(&self) -> f64 {
        (self.squares / self.count.max(1.0) - self.mean() * self.mean()).max(0.0)
    }
}

impl Simulated {
    fn add(&mut self, attempts: u32, is_served: bool, latency: u64, queued: u64) {
        self.attempts += f64::from(attempts);
        self.failed += f64::from(attempts - u32::from(is_served));
        if is_served {
            self.latency.record(latency);
            self.after_queue.record(latency.saturating_sub(queued));
        }
    }
}

/// A call in flight. Times are in nanoseconds.
#[derive(Clone, Debug, Default)]
struct OpenCall {
    number: u64,
    /// The parent call's ID and sequence number. The number is needed because IDs are reused.
    parent: Option<(CallId, u64)>,
    attempts: u32,
    sent: u64,
    queued: u64,
    /// If this call is to a proxy, the time that the forwarded call waited for a worker in the backend.
    queued_behind: Option<u64>,
    children: u32,
    waiting_since: u64,
    waited: u64,
    callees: Vec<usize>,
}

struct CallObserver<'a> {
    layout: Layout<'a>,
    proxies: BTreeSet<ServiceId>,
    open: BTreeMap<CallId, OpenCall>,
    /// The index of each endpoint in `endpoints`.
    indices: BTreeMap<(ServiceId, EndpointId), usize>,
    endpoints: Vec<(String, Simulated, BTreeMap<usize, f64>)>,
    workloads: BTreeMap<WorkloadId, Simulated>,
}

impl Observer<World> for CallObserver<'_> {
    fn fact(&mut self, now: Time, fact: &Fact) {
        let now = now.as_nanos();
        match *fact {
            Fact::Called { call, parent, number, .. } => {
                let parent = parent.and_then(|id| {
                    let parent = self.open.get_mut(&id)?;
                    parent.waiting_since = if parent.children == 0 { now } else { parent.waiting_since };
                    parent.children += 1;
                    Some((id, parent.number))
                });
                self.open.insert(call, OpenCall { number, parent, sent: now, ..OpenCall::default() });
            }
            Fact::Sent { call, .. } => {
                if let Some(open) = self.open.get_mut(&call) {
                    // Reset the send time only for retries. The first attempt's latency includes its wait for a
                    // connection or a proxy.
                    (open.sent, open.attempts) = (if open.attempts == 0 { open.sent } else { now }, open.attempts + 1);
                }
            }
            Fact::Started { call, waited, .. } => {
                if let Some(open) = self.open.get_mut(&call) {
                    open.queued = waited.as_nanos();
                }
            }
            Fact::Returned { service, endpoint, outcome, latency, call, customer, .. } => {
                let Some(mut open) = self.open.remove(&call) else { return };
                open.queued_behind = open.queued_behind.filter(|_| self.proxies.contains(&service));
                let index = *self.indices.entry((service, endpoint)).or_insert_with(|| {
                    self.endpoints.push((
                        self.layout.endpoint_name(service, endpoint),
                        Simulated::default(),
                        BTreeMap::new(),
                    ));
                    self.endpoints.len() - 1
                });
                self.end(&open, index, outcome.is_served(), now);
                if let Some((workload, _)) = customer {
                    let queued = open.queued + open.queued_behind.unwrap_or(0);
                    self.workloads.entry(workload).or_default().add(1, outcome.is_served(), latency.as_nanos(), queued);
                }
            }
            _ => {}
        }
    }
}

impl CallObserver<'_> {
    fn end(&mut self, open: &OpenCall, index: usize, is_served: bool, now: u64) {
        let (_, endpoint, calls) = &mut self.endpoints[index];
        endpoint.add(open.attempts.max(1), is_served, now - open.sent, open.queued);
        if is_served && open.attempts <= 1 {
            let waited = open.waited + if open.children > 0 { now - open.waiting_since } else { 0 };
            endpoint.queued.add(open.queued);
            endpoint.own.add((now - open.sent).saturating_sub(open.queued + waited));
            open.callees.iter().for_each(|callee| *calls.entry(*callee).or_default() += 1.0);
        }
        let parent =
            open.parent.and_then(|(id, number)| self.open.get_mut(&id).filter(|parent| parent.number == number));
        if let Some(parent) = parent.filter(|parent| parent.children > 0) {
            parent.children -= 1;
            parent.waited += if parent.children == 0 { now - parent.waiting_since } else { 0 };
            parent.queued_behind = Some(open.queued + open.queued_behind.unwrap_or(0));
            parent.callees.push(index);
        }
    }
}

/// Runs a scenario with the workloads of `model`; `None` if it had to stop with too many requests in flight.
pub(crate) fn simulate(loaded: &Loaded, model: &Model) -> Option<Simulation> {
    let scenario = prepared(&loaded.scenario, model);
    let layout = Layout::of(&scenario);
    let proxies = model.endpoints.iter().filter(|endpoint| matches!(endpoint.body, Body::Forward(_)));
    let proxies = proxies
        .map(|endpoint| &model.services[endpoint.service].name)
        .filter(|name| scenario.services.contains_key(*name));
    let proxies = proxies.map(|name| layout.service(name)).collect();
    let (open, indices, endpoints, by_workload) = Default::default();
    let watch = CallObserver { layout, proxies, open, indices, endpoints, workloads: by_workload };
    let mut watch = observe(&scenario, &loaded.inputs, watch, &AtomicBool::new(false))?;
    let mut simulation = Simulation { seconds: scenario.duration.as_secs_f64(), ..Simulation::default() };
    for (name, endpoint, calls) in &watch.endpoints {
        let calls = calls.iter().map(|(callee, count)| (watch.endpoints[*callee].0.clone(), *count)).collect();
        simulation.endpoints.insert(name.clone(), Simulated { calls, ..endpoint.clone() });
    }
    for name in scenario.workloads.keys() {
        simulation
            .workloads
            .extend(watch.workloads.remove(&watch.layout.workload(name)).map(|results| (name.clone(), results)));
    }
    Some(simulation)
}

fn prepared(scenario: &Scenario, model: &Model) -> Scenario {
    let mut scenario = scenario.uneventful();
    scenario.expect.clear();
    (scenario.monitoring, scenario.sample_every, scenario.warm_up) = (None, None, SimDuration::ZERO);
    let profiles = model.workloads.iter().filter_map(|workload| Some((workload, workload.profile.as_ref()?)));
    let seconds = profiles
        .clone()
        .map(|(_, profile)| profile.seconds)
        .reduce(f64::max)
        .unwrap_or(scenario.duration.as_secs_f64());
    for (measured, profile) in profiles {
        let Some(workload) = scenario.workloads.get_mut(&measured.name).filter(|workload| workload.rate.is_some())
        else {
            continue;
        };
        let step = |(start, rate): &(f64, f64)| (SimDuration::from_secs_f64(*start), Rate::per_second(*rate));
        workload.rate = Some(Profile::Steps(profile.steps.iter().map(step).collect()));
        if measured.is_even && matches!(workload.arrivals, Arrivals::Poisson(_)) {
            workload.arrivals = Arrivals::Deterministic(Deterministic::default());
        }
    }
    let end = Time::ZERO + SimDuration::from_secs_f64(seconds);
    let rates = scenario.workloads.values().filter_map(|workload| workload.rate.as_ref());
    let requests = rates.map(|rate| rate.rate_mean(Time::ZERO, end)).sum::<f64>() * seconds;
    let is_recorded = scenario.workloads.values().any(|workload| workload.arrivals.have_own_times());
    let size = (CALLS_MAX / model.calls_per_request() / REQUESTS).clamp(REQUESTS_MIN / REQUESTS, 1.0);
    let mut pace = if requests > 0.0 && !is_recorded { size * REQUESTS / requests } else { 1.0 };
    match scenario.services.values().any(|service| scenario.is_scaled(service)) {
        true => pace = pace.max((size * REQUESTS_MAX / requests).min(1.0)).min(SCALED_SECONDS_MAX / seconds),
        // Remove the probes: without faults they would only slow down the simulation.
        false => scenario.services.values_mut().for_each(|service| service.probes = Default::default()),
    }
    let is_plain = scenario.components.is_empty() && !scenario.has_cluster() && !is_recorded;
    let pace = pace.min(if is_plain { PLAIN_SECONDS_MAX } else { SECONDS_MAX } / seconds);
    scenario.workloads.values_mut().filter_map(|workload| workload.rate.as_mut()).for_each(|rate| rate.stretch(pace));
    scenario.duration = SimDuration::from_secs_f64((seconds * pace).max(1.0));
    scenario
}
