//! Measures a replication: request counts, latencies and gauges by workload, region and service.
//!
//! Each request is counted once at its origin (per workload and region) and once at the service that it called. All
//! other counts are sums of these. Latencies cover successful requests. Failures are counted by reason.
//!
//! Time is divided in two ways. Sampling intervals, which the code calls steps, form the time series. Batches, which
//! the code calls sections, give the confidence interval of a single replication by their variance (sectioning;
//! Asmussen and Glynn, Stochastic Simulation, III.5).
//!
//! A request is measured if it started after the warm-up, so successful, failed and unfinished requests add up to the
//! total. Time series count a request in the sampling interval in which it ends. Incident detection counts a slow
//! request in the interval in which it exceeds its latency threshold (see `slow`).

pub mod causes;
pub mod chaos;
pub mod cluster;
pub mod component_metrics;
mod connections;
mod containers;
mod cpu;
pub mod demand;
mod detection;
pub mod mix_entry;
pub mod objective;
mod observer;
pub mod pipeline;
pub mod release;
pub mod slow;
mod slow_and_open_requests;
pub mod subject;
mod tally;
pub mod windows;

use std::borrow::Cow;
use std::collections::BTreeMap;

use gameday_loader::layout::{Layout, each_call};
use gameday_loader::schema::{LIMIT_DEFAULT, Scenario, Workload};
use models::outcome::Outcome;
use models::place::RegionId;
use models::policy::Turn;
use models::requests::plan::{PolicyId, SiteId};
use models::requests::workload::{Funnel, WorkloadId};
use models::self_healing::Recovery;
use models::service::ServiceId;
use models::traffic::Clients;
use models::world::{Gauge, World};
use sim_core::sim::Observer;
use sim_core::stats::Histogram;
use sim_core::{SimDuration, Time};

use self::causes::{Attempts, StepCauses};
use self::chaos::ChaosMeter;
use self::cluster::{ClusterMeter, Log, MemberLog, RecoveryEnd};
use self::component_metrics::{PolicyMeter, ReadingMeter};
use self::demand::{Demand, Unsent};
use self::mix_entry::MixEntry;
use self::objective::Objective;
use self::pipeline::Pushes;
use self::release::ReleasesMeter;
use self::slow::{Outcomes, SlowLog};
pub use self::tally::Tally;
use self::windows::Windows;

/// The number of sections (batches for the confidence interval) into which a replication is divided.
const SECTIONS: u64 = 20;

/// The observer that collects the measurements of one replication.
#[derive(Clone)]
pub struct Measure {
    warm_up: Time,
    /// The latency threshold of each workload. A request must succeed within it to count towards the `good_share`
    /// metric.
    limits: Vec<SimDuration>,
    /// For each workload, its objective and the requests that exceeded its latency threshold.
    pub slow: Vec<SlowLog>,
    step: SimDuration,
    section_length: SimDuration,
    /// When measurement began, or `None` during the warm-up.
    measured_from: Option<Time>,
    /// Requests that started before this time belong to the warm-up and are never counted.
    counted_from: Time,
    stepped: Time,
    /// The client requests of the current sampling interval, indexed by workload, then region.
    cells: Vec<Tally>,
    pub run: Meter,
    pub workloads: Vec<Meter>,
    pub regions: Vec<Meter>,
    pub services: Vec<ServiceMeter>,
    /// Call counts, indexed by call site.
    pub sites: Vec<Calls>,
    /// The entries of each workload that has several, by call site.
    pub mix_entries: BTreeMap<usize, MixEntry>,
    pub cluster: ClusterMeter,
    pub windows: Windows,
    pub releases: ReleasesMeter,
    pub pushes: Pushes,
    pub chaos: ChaosMeter,
    /// Component metrics, indexed by component, then metric.
    pub components: Vec<Vec<ReadingMeter>>,
    /// Shard metrics, indexed by component, then shard, then metric.
    pub shards: Vec<Vec<Vec<ReadingMeter>>>,
    /// The metrics of each workload's persistently connected clients. Empty for a workload without such clients.
    pub clients: Vec<Vec<ReadingMeter>>,
    /// The funnel of each workload at each sample since the warm-up. Set when the run ends.
    pub funnels: Vec<Vec<(Time, Funnel)>>,
    /// Circuit breaker transitions to open, half-open or closed.
    pub breaker_transitions: Log<(PolicyId, Turn)>,
    /// The meters of the call policies that report metrics.
    pub policies: BTreeMap<PolicyId, PolicyMeter>,
    /// The root cause data of each completed sampling interval. `current_causes` holds that of the current interval.
    pub causes: Vec<StepCauses>,
    current_causes: StepCauses,
    pub onsets: causes::Onsets,
    cpu: cpu::CpuHistory,
    connections: connections::ConnectionHistory,
    containers: containers::ContainerHistory,
    demand: Demand,
}

/// The request counts and latencies of a workload, region, service or the whole run, per sampling interval and per
/// batch (section).
#[derive(Clone, Debug, Default)]
pub struct Meter {
    pub steps: Vec<StepMetrics>,
    pub sections: Vec<Tally>,
    /// The request outcomes of each sampling interval. This field and `threshold` are set when the run ends.
    pub outcomes: Vec<Outcomes>,
    /// The latency threshold used for `outcomes`. If the meter covers several workloads, it is the longest of their
    /// thresholds.
    pub threshold: SimDuration,
    /// The requests that were not sent in each sampling interval, because their senders were blocked. It may be empty
    /// if there are none.
    pub unsent: Vec<Unsent>,
}

/// The call counts of one call site.
#[derive(Clone, Copy, Debug, Default)]
pub struct Calls {
    pub begun: u64,
    pub ended: u64,
    pub failed: u64,
}

/// The request metrics of one sampling interval.
#[derive(Clone, Copy, Debug, Default)]
pub struct StepMetrics {
    pub end: Time,
    pub length: SimDuration,
    pub begun: u64,
    pub ok: u64,
    pub failed: u64,
    /// The successful requests that got a degraded response.
    pub degraded: u64,
    /// The successful requests that were rejected as invalid (HTTP 4xx).
    pub invalid: u64,
    /// p50, p95 and p99 in nanoseconds, if any request succeeded.
    pub quantiles: Option<[u64; 3]>,
    /// The mean latency of the successful requests in nanoseconds, or 0 if there are none.
    pub mean: f64,
}

/// The sampling interval that has just ended, and whose counts are being recorded.
struct Step {
    end: Time,
    length: SimDuration,
    section: usize,
}

/// The call statistics and gauges of one service.
#[derive(Clone, Debug)]
pub struct ServiceMeter {
    now: Tally,
    pub slow: SlowLog,
    pub calls: Meter,
    pub attempts: u64,
    pub waits: Histogram,
    /// The number of attempts in the current sampling interval that got a worker immediately. They are added to `waits`
    /// as zero waits when the interval ends.
    immediate: u64,
    /// One series per gauge, in the order of `GAUGES`.
    pub gauges: [Readings; GAUGES.len()],
}

/// The service gauges that are recorded.
pub(crate) const GAUGES: [Gauge; 4] = [Gauge::Busy, Gauge::Working, Gauge::Waiting, Gauge::Running];

/// The sampled values of a gauge.
#[derive(Clone, Debug, Default)]
pub struct Readings {
    first: Option<(Time, u64)>,
    last: Option<(Time, u64)>,
    /// The mean over each sampling interval.
    pub steps: Vec<(Time, f64)>,
}

impl ServiceMeter {
    fn new(objective: Objective) -> ServiceMeter {
        ServiceMeter {
            now: Tally::default(),
            slow: SlowLog::new(objective),
            calls: Meter::default(),
            attempts: 0,
            waits: Histogram::default(),
            immediate: 0,
            gauges: Default::default(),
        }
    }
}

impl StepMetrics {
    pub fn start(&self) -> Time {
        Time::from_nanos(self.end.as_nanos() - self.length.as_nanos())
    }
}

impl Calls {
    pub fn merge(&mut self, other: &Calls) {
        self.begun += other.begun;
        self.ended += other.ended;
        self.failed += other.failed;
    }
}

impl Meter {
    fn close_step(&mut self, step: &Step, tally: &Tally) {
        let &Step { end, length, section } = step;
        self.steps.push(StepMetrics {
            end,
            length,
            begun: tally.begun,
            ok: tally.ok(),
            failed: tally.failed(),
            degraded: tally.count(Outcome::Degraded),
            invalid: tally.count(Outcome::Invalid),
            quantiles: (tally.ok() > 0).then(|| tally.latency.quantiles([0.5, 0.95, 0.99])),
            mean: tally.latency.mean(),
        });
        if self.sections.len() <= section {
            self.sections.resize_with(section + 1, Tally::default);
        }
        self.sections[section].merge(tally);
    }

    /// Returns the request counts and latencies of the whole measured period, summed over its batches.
    pub fn total(&self) -> Tally {
        Tally::total(&self.sections)
    }
}

impl Readings {
    fn read(&mut self, now: Time, integral: u64, measured: bool) {
        if measured && let Some((before, integral_before)) = self.last.filter(|(before, _)| *before < now) {
            let mean = (integral - integral_before) as f64 / now.since(before).as_nanos() as f64;
            self.steps.push((now, mean));
        }
        self.last = Some((now, integral));
        if !measured || self.first.is_none() {
            self.first = self.last;
        }
    }

    /// Returns the gauge's readings for only the sampling intervals that end at one of the sorted times in `ends`.
    pub fn of_steps(&self, ends: &[Time]) -> Readings {
        let steps = self.steps.iter().filter(|(end, _)| ends.binary_search(end).is_ok());
        Readings { first: None, last: None, steps: steps.copied().collect() }
    }

    /// The time-weighted mean over the measured period.
    pub fn mean(&self) -> f64 {
        match (self.first, self.last) {
            (Some((from, before)), Some((to, after))) if to > from => {
                (after - before) as f64 / to.since(from).as_nanos() as f64
            }
            _ => 0.0,
        }
    }
}

/// Creates the meters for a workload's persistently connected clients, if it has any.
fn clients(workload: &Workload) -> Vec<ReadingMeter> {
    workload.clients.iter().flat_map(|_| &Clients::READINGS).map(ReadingMeter::new).collect()
}

/// Creates a meter for each policy that reports metrics, named after the call that the policy wraps.
fn policies(layout: &Layout<'_>) -> BTreeMap<PolicyId, PolicyMeter> {
    let mut meters = BTreeMap::<PolicyId, PolicyMeter>::new();
    let mut site = 0;
    let mut names = BTreeMap::<String, usize>::new();
    each_call(layout.scenario, &mut |caller, to, policies| {
        let reporting = policies.iter().zip(0..).filter(|(policy, _)| !policy.readings().is_empty());
        for (policy, layer) in reporting {
            let name = format!("{} from {} to {to}", policy.name(), layout.caller(caller));
            let duplicates = names.range(name.clone()..).take_while(|(other, _)| other.starts_with(&name));
            let duplicates: usize = duplicates.map(|(_, count)| count).sum();
            *names.entry(name.clone()).or_default() += 1;
            let name = if duplicates == 0 { name } else { format!("{name} ({})", duplicates + 1) };
            meters.insert(PolicyId { site: SiteId(site), layer }, PolicyMeter::new(name, policy.readings()));
        }
        site += 1;
    });
    meters
}

impl Measure {
    /// Creates the meters for one replication of a scenario.
    ///
    /// A sampling interval ends whenever the simulation samples its gauges. Measurement starts with the first such
    /// sample at or after the end of the warm-up.
    pub fn new(layout: &Layout<'_>) -> Measure {
        let scenario = layout.scenario;
        let Scenario { warm_up, duration, .. } = *scenario;
        let workloads = scenario.workloads.len();
        let regions = scenario.regions.len().max(1);
        let objectives = Objective::of_workloads(scenario);
        Measure {
            slow: objectives.iter().copied().map(SlowLog::new).collect(),
            step: scenario.step(),
            warm_up: Time::ZERO + warm_up,
            limits: scenario.workloads.keys().map(|name| scenario.limit(name).unwrap_or(LIMIT_DEFAULT)).collect(),
            section_length: (duration.saturating_sub(warm_up) / SECTIONS).max(scenario.step()),
            measured_from: None,
            counted_from: if warm_up == SimDuration::ZERO { Time::ZERO } else { Time::MAX },
            stepped: Time::ZERO,
            cells: vec![Tally::default(); workloads * regions],
            run: Meter::default(),
            workloads: vec![Meter::default(); workloads],
            regions: vec![Meter::default(); regions],
            services: Objective::of_services(layout, &objectives).into_iter().map(ServiceMeter::new).collect(),
            sites: vec![Calls::default(); layout.sites.len()],
            mix_entries: MixEntry::all(layout, &objectives),
            cluster: ClusterMeter { members: MemberLog::new(duration / 100), ..ClusterMeter::default() },
            windows: Windows::new(scenario),
            releases: ReleasesMeter::default(),
            pushes: Pushes::default(),
            chaos: ChaosMeter::new(layout),
            components: scenario
                .components
                .iter()
                .map(|(name, component)| ReadingMeter::of_component(scenario.metric_specs(name), &component.harms()))
                .collect(),
            shards: scenario.components.keys().map(|component| shards(scenario, component)).collect(),
            clients: scenario.workloads.values().map(clients).collect(),
            funnels: vec![Vec::new(); workloads],
            breaker_transitions: Log::default(),
            policies: policies(layout),
            causes: Vec::new(),
            onsets: causes::Onsets::new(),
            current_causes: StepCauses::default(),
            cpu: Vec::new(),
            connections: Vec::new(),
            containers: containers::ContainerHistory::new(),
            demand: Demand::new(layout),
        }
    }

    /// Takes the last readings at the end of the run.
    pub fn finish(&mut self, world: &World, now: Time) {
        for incident in world.incidents() {
            let recovery = Recovery { incident, success: false, took: now.since(incident.since) };
            self.cluster.record_recovery(now, recovery, RecoveryEnd::Unfinished);
        }
        self.cluster.finish(world, now);
        world.undecided().for_each(|decided| self.cluster.record_decision_wait(now.since(decided)));
        if now > self.stepped {
            for fact in world.reports() {
                self.fact(now, &fact);
            }
            self.end_step(now);
            for fact in world.gauges(now) {
                self.fact(now, &fact);
            }
        }
        self.count_immediate_starts();
        self.read_replica_states(world);
        self.read_observations(world, now);
        self.chaos.finish(world);
        for (id, funnels) in (0..).map(WorkloadId).zip(&mut self.funnels) {
            *funnels = world.funnels(id, now);
            funnels.retain(|(time, _)| *time >= self.measured_from.unwrap_or(now));
        }
        self.cpu = cpu::by_service(world);
        self.connections = connections::by_service(world);
        self.containers = containers::by_container(world, now);
        self.count_untaken_messages(world, now);
        for (component, reading, taken) in world.unfinished(now) {
            self.components[usize::from(component.0)][usize::from(reading)].record_unfinished(taken);
        }
        for (workload, away) in world.clients_away(now) {
            self.clients[usize::from(workload.0)].iter_mut().for_each(|meter| meter.record_unfinished(away));
        }
        self.count_open_requests(world, now);
        self.count_open_calls(world, now);
        self.windows.finish(&self.run.steps);
        self.finish_outcomes();
    }

    /// Returns the index of the batch (section) that contains `time`, given that the first batch starts at `from`.
    fn section(&self, from: Time, time: Time) -> usize {
        (time.since(from).as_nanos() / self.section_length.as_nanos()) as usize
    }

    /// The length of the measured period up to `now`.
    pub fn measured(&self, now: Time) -> SimDuration {
        self.measured_from.map_or(SimDuration::ZERO, |from| now.since(from))
    }

    fn count_immediate_starts(&mut self) {
        self.services.iter_mut().for_each(|meter| meter.waits.record_n(0, std::mem::take(&mut meter.immediate)));
    }

    fn end_step(&mut self, now: Time) {
        self.count_immediate_starts();
        match self.measured_from {
            Some(from) => {
                let section = self.section(from, self.stepped);
                self.close_step(&Step { end: now, length: now.since(self.stepped), section });
            }
            None => self.services.iter_mut().for_each(|service| {
                service.attempts = 0;
                service.waits.clear();
            }),
        }
        self.current_causes = StepCauses::default();
        let is_measured = self.measured_from.is_some();
        let policy_meters = self.policies.values_mut().flat_map(|policy| &mut policy.meters);
        let meters = self
            .components
            .iter_mut()
            .chain(&mut self.clients)
            .chain(self.shards.iter_mut().flatten())
            .flatten()
            .chain(policy_meters);
        meters.for_each(|reading| reading.end_step(now, is_measured));
        let services = self.services.iter_mut().map(|service| &mut service.now);
        self.cells.iter_mut().chain(services).for_each(Tally::clear);
        self.stepped = now;
        if self.measured_from.is_none() && now >= self.warm_up {
            self.measured_from = Some(now);
            // Start counting requests 1 ns from now, because some requests that started at this instant were already
            // skipped as warm-up.
            self.counted_from = self.counted_from.min(now + SimDuration::from_nanos(1));
        }
    }

    fn close_step(&mut self, step: &Step) {
        let regions = self.regions.len();
        for (index, cell) in self.cells.iter_mut().enumerate() {
            let limit = self.limits[index / regions].as_nanos();
            cell.late = (cell.latency.fraction_above(limit) * cell.ok() as f64).round() as u64;
        }
        for (meter, cells) in self.workloads.iter_mut().zip(self.cells.chunks(regions)) {
            meter.close_step(step, &Tally::sum(&mut cells.iter()));
        }
        let of_region = |index| Tally::sum(&mut self.cells.iter().skip(index).step_by(regions));
        let by_region = Vec::from_iter((0..regions).map(of_region));
        for (meter, tally) in self.regions.iter_mut().zip(&by_region) {
            meter.close_step(step, tally);
        }
        self.run.close_step(step, &Tally::sum(&mut by_region.iter().map(Cow::as_ref)));
        for service in &mut self.services {
            service.calls.close_step(step, &service.now);
        }
        self.mix_entries.iter_mut().for_each(|(site, entry)| entry.close_step(step, self.sites[*site]));
        let attempts =
            |service: &ServiceMeter| Attempts { sent: service.attempts, started: service.waits.count(), busy: 0 };
        self.causes.push(StepCauses {
            calls: self.sites.iter().map(|calls| calls.begun).collect(),
            services: self.services.iter().map(attempts).collect(),
            ..std::mem::take(&mut self.current_causes)
        });
    }

    fn read(&mut self, now: Time, service: ServiceId, gauge: Gauge, integral: u64) {
        // Each round of sampling starts with the first gauge of the first service. When that reading arrives, end the
        // previous sampling interval.
        if (service, gauge) == (ServiceId(0), GAUGES[0]) && (now > self.stepped || now == Time::ZERO) {
            self.end_step(now);
        }
        let measured = self.measured_from.is_some_and(|from| now > from);
        if let Some(index) = GAUGES.iter().position(|kept| *kept == gauge) {
            self.services[usize::from(service.0)].gauges[index].read(now, integral, measured);
        }
    }

    /// Whether a request that ends at `now` with this latency started after the warm-up.
    #[inline]
    fn counts(&self, now: Time, latency: SimDuration) -> bool {
        now >= self.counted_from + latency
    }

    #[inline]
    fn cell(&mut self, workload: WorkloadId, region: RegionId) -> &mut Tally {
        let index = usize::from(workload.0) * self.regions.len() + usize::from(region.0);
        &mut self.cells[index]
    }
}

/// Creates the meters for each shard of a component.
fn shards(scenario: &Scenario, name: &str) -> Vec<Vec<ReadingMeter>> {
    let component = &scenario.components[name];
    let count = scenario.division(name).map_or(0, |division| division.shards);
    (0..count).map(|_| ReadingMeter::of_component(component.readings_of_shards().iter(), &component.harms())).collect()
}
