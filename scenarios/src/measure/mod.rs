//! Measures a replication: request counts, latencies and gauges by workload, region and service.
//!
//! Each request is counted once at its origin (per workload and region) and once at the service that it called. All
//! other counts are sums of these. Time is divided into steps, which form the time series, and into sections, whose
//! variance gives the confidence interval of a single replication (sectioning; Asmussen and Glynn, Stochastic
//! Simulation, III.5). Latencies cover successful requests. Failures are counted by reason.
//!
//! A request is measured if it started after the warm-up, so successful, failed and unfinished requests add up to the
//! total.

pub(crate) mod chaos;
pub(crate) mod cluster;
pub(crate) mod pipeline;
pub(crate) mod reading;
pub(crate) mod release;
pub(crate) mod setbacks;
pub(crate) mod windows;

use std::collections::BTreeMap;

use language::layout::{Layout, each_call};
use language::schema::{LIMIT_DEFAULT, Scenario, Workload};
use models::incident::Recovery;
use models::outcome::Outcome;
use models::place::RegionId;
use models::policy::Turn;
use models::requests::plan::{PolicyId, SiteId};
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use models::traffic::Clients;
use models::world::{Fact, Gauge, World};
use sim_core::sim::{self, Observer};
use sim_core::stats::Histogram;
use sim_core::{SimDuration, Time};

use self::chaos::ChaosMeter;
use self::cluster::{ClusterMeter, Log, MemberLog, RecoveryEnd};
use self::pipeline::Pushes;
use self::reading::{PolicyMeter, ReadingMeter};
use self::release::ReleasesMeter;
use self::setbacks::{Attempts, SetbackStep};
use self::windows::{Part, Stretches, Windows};

/// Sections of a replication.
const SECTIONS: u64 = 20;

/// Number of [`Outcome`]s.
const OUTCOMES: usize = Outcome::ALL.len();

/// Watches one replication.
#[derive(Clone)]
pub struct Measure {
    warm_up: Time,
    /// By workload: how soon a good answer comes.
    limits: Vec<SimDuration>,
    section_length: SimDuration,
    /// When the current step began; `None` while warming up.
    measured_from: Option<Time>,
    /// What began earlier belongs to the warm-up, and is never counted.
    counted_from: Time,
    stepped: Time,
    /// Customers' requests in the current step, by workload, then region.
    cells: Vec<Tally>,
    pub(crate) run: Meter,
    pub(crate) workloads: Vec<Meter>,
    pub(crate) regions: Vec<Meter>,
    pub(crate) services: Vec<ServiceMeter>,
    /// By call site.
    pub(crate) sites: Vec<Calls>,
    pub(crate) cluster: ClusterMeter,
    pub(crate) windows: Windows,
    pub(crate) releases: ReleasesMeter,
    pub(crate) pushes: Pushes,
    pub(crate) chaos: ChaosMeter,
    /// By component, then reading.
    pub(crate) components: Vec<Vec<ReadingMeter>>,
    /// By component, then shard, then reading.
    pub(crate) shards: Vec<Vec<Vec<ReadingMeter>>>,
    /// By workload: what is told of clients who stay connected, if they do.
    pub(crate) clients: Vec<Vec<ReadingMeter>>,
    /// Breakers that have opened, tried again or closed.
    pub(crate) turns: Log<(PolicyId, Turn)>,
    /// Of those policies that tell something.
    pub(crate) policies: BTreeMap<PolicyId, PolicyMeter>,
    /// By step, and of the current one.
    pub(crate) setbacks: Vec<SetbackStep>,
    setbacks_now: SetbackStep,
}

/// Counts and latencies of one stream of requests, cut into steps and sections.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter {
    pub(crate) steps: Vec<StepFigures>,
    pub(crate) sections: Vec<Tally>,
    /// By part of the run that a check looks at.
    pub(crate) windows: Vec<Stretches>,
}

/// Calls from one place.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Calls {
    pub(crate) begun: u64,
    pub(crate) ended: u64,
    pub(crate) failed: u64,
}

/// What was counted in a stretch of time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) begun: u64,
    pub(crate) ended: [u64; OUTCOMES],
    pub(crate) latency: Histogram,
    /// Answers to customers that took longer than their workload's limit.
    pub(crate) late: u64,
    /// How long customers who asked here have waited for an answer when the run ends.
    pub(crate) waiting: Histogram,
    /// Those of them who have waited for longer than the limit.
    pub(crate) overdue: u64,
}

/// A step's figures, for the series.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StepFigures {
    pub(crate) end: Time,
    pub(crate) length: SimDuration,
    pub(crate) begun: u64,
    pub(crate) ok: u64,
    pub(crate) failed: u64,
    /// Of the answers, those that took too long.
    pub(crate) late: u64,
    /// Of those that began in it, those that were not answered until the end, though they waited for longer than the limit
    /// and than any answer took.
    pub(crate) never: u64,
    /// The successful requests that got a degraded response.
    pub(crate) degraded: u64,
    /// p50, p95 and p99 in nanoseconds, if any request was answered.
    pub(crate) quantiles: Option<[u64; 3]>,
}

/// A step that ends.
struct Step {
    end: Time,
    length: SimDuration,
    section: usize,
    parts: Vec<Part>,
}

/// A service's stream of calls and its gauges.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServiceMeter {
    now: Tally,
    pub(crate) calls: Meter,
    pub(crate) attempts: u64,
    pub(crate) waits: Histogram,
    /// One series a gauge, in the order of [`GAUGES`].
    pub(crate) gauges: [Readings; GAUGES.len()],
}

/// The gauges that are kept.
pub(crate) const GAUGES: [Gauge; 4] = [Gauge::Busy, Gauge::Working, Gauge::Waiting, Gauge::Running];

/// Readings of a gauge.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readings {
    first: Option<(Time, u64)>,
    last: Option<(Time, u64)>,
    /// The mean over each step.
    pub(crate) steps: Vec<(Time, f64)>,
}

impl Calls {
    pub(crate) fn merge(&mut self, other: &Calls) {
        self.begun += other.begun;
        self.ended += other.ended;
        self.failed += other.failed;
    }
}

impl Tally {
    pub(crate) fn ok(&self) -> u64 {
        self.of(Outcome::Ok) + self.of(Outcome::Degraded) + self.of(Outcome::Invalid) + self.of(Outcome::Wrong)
    }

    /// How many ended so.
    pub(crate) fn of(&self, outcome: Outcome) -> u64 {
        self.ended[outcome as usize]
    }

    pub(crate) fn ended(&self) -> u64 {
        self.ended.iter().sum()
    }

    pub(crate) fn failed(&self) -> u64 {
        self.ended() - self.ok()
    }

    pub(crate) fn merge(&mut self, other: &Tally) {
        self.begun += other.begun;
        for (mine, theirs) in self.ended.iter_mut().zip(other.ended) {
            *mine += theirs;
        }
        self.late += other.late;
        self.overdue += other.overdue;
        self.latency.merge(&other.latency);
        self.waiting.merge(&other.waiting);
    }

    /// The share of requests that were answered well, and within a limit if there is one; `None` without requests.
    ///
    /// Who still waits counts as badly served once it has taken too long: longer than the limit, or else longer
    /// than any answer took.
    pub(crate) fn served(&self, within: Option<SimDuration>) -> Option<f64> {
        let late = within.map_or(0.0, |within| self.latency.fraction_above(within.as_nanos()));
        let patience = within.map_or_else(|| self.latency.max(), SimDuration::as_nanos);
        let in_vain = self.waiting.count() as f64 * self.waiting.fraction_above(patience);
        let all = self.ended() as f64 + in_vain;
        (all > 0.0).then(|| self.ok() as f64 * (1.0 - late) / all)
    }

    /// The share of customers' requests that were answered within their workload's limit, of those that were answered,
    /// failed, or have waited for longer than that or than any answer took.
    pub(crate) fn good(&self) -> Option<f64> {
        let in_vain = self.waiting.count() as f64 * self.waiting.fraction_above(self.latency.max());
        let all = self.ended() as f64 + in_vain.max(self.overdue as f64);
        (all > 0.0).then(|| (self.ok() - self.late) as f64 / all)
    }

    /// The latency that the share `q` of all requests does not exceed: who got no answer waited for longer than
    /// anybody, and `endless` is what that counts as.
    pub(crate) fn latency_of_all(&self, q: f64, endless: SimDuration) -> Option<SimDuration> {
        let all = self.ended() + self.overdue;
        let of_answered = q * all as f64 / self.ok() as f64;
        (all > 0).then(|| match of_answered <= 1.0 {
            true => SimDuration::from_nanos(self.latency.quantile(of_answered)),
            false => endless.max(SimDuration::from_nanos(self.latency.max())),
        })
    }

    /// All of `parts` together.
    pub(crate) fn total(parts: &[Tally]) -> Tally {
        let mut total = Tally::default();
        parts.iter().for_each(|part| total.merge(part));
        total
    }

    #[inline(always)]
    fn end(&mut self, outcome: Outcome, latency: SimDuration) {
        self.ended[outcome as usize] += 1;
        if outcome.is_served() {
            self.latency.record(latency.as_nanos());
        }
    }

    /// Empties it, keeping its memory.
    fn clear(&mut self) {
        self.begun = 0;
        self.ended = [0; OUTCOMES];
        self.late = 0;
        self.latency.clear();
    }
}

impl Meter {
    fn close_step(&mut self, step: &Step, tally: &Tally) {
        let &Step { end, length, section, ref parts } = step;
        self.steps.push(StepFigures {
            end,
            length,
            begun: tally.begun,
            ok: tally.ok(),
            failed: tally.failed(),
            late: tally.late,
            never: 0,
            degraded: tally.of(Outcome::Degraded),
            quantiles: (tally.ok() > 0).then(|| tally.latency.quantiles([0.5, 0.95, 0.99])),
        });
        if self.sections.len() <= section {
            self.sections.resize_with(section + 1, Tally::default);
        }
        self.sections[section].merge(tally);
        self.windows.resize_with(parts.len(), Stretches::default);
        for (stretches, part) in self.windows.iter_mut().zip(parts) {
            stretches.end_step(*part, tally);
        }
    }

    /// At the end of the run a customer has waited so long, who asked in this section and in these steps of parts.
    fn wait(&mut self, waited: SimDuration, limit: SimDuration, section: usize, parts: &[(usize, usize)]) {
        let mut wait = |tally: &mut Tally| {
            tally.waiting.record(waited.as_nanos());
            tally.overdue += u64::from(waited > limit);
        };
        self.sections.get_mut(section).into_iter().for_each(&mut wait);
        for &(part, step) in parts {
            let tally = self.windows.get_mut(part).and_then(|stretches| stretches.with_step(step));
            tally.into_iter().for_each(&mut wait);
        }
    }

    /// All sections together.
    pub(crate) fn total(&self) -> Tally {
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

    /// The means of those steps alone that end at one of `ends`, which are in order.
    pub(crate) fn of_steps(&self, ends: &[Time]) -> Readings {
        let steps = self.steps.iter().filter(|(end, _)| ends.binary_search(end).is_ok());
        Readings { first: None, last: None, steps: steps.copied().collect() }
    }

    /// The mean over all that was measured.
    pub(crate) fn mean(&self) -> f64 {
        match (self.first, self.last) {
            (Some((from, before)), Some((to, after))) if to > from => {
                (after - before) as f64 / to.since(from).as_nanos() as f64
            }
            _ => 0.0,
        }
    }
}

/// What is told of a workload's clients, if they stay connected.
fn clients(workload: &Workload) -> Vec<ReadingMeter> {
    workload.clients.iter().flat_map(|_| &Clients::READINGS).map(ReadingMeter::new).collect()
}

/// A meter for each policy that tells something of itself, named after the call that it is around.
fn policies(layout: &Layout<'_>) -> BTreeMap<PolicyId, PolicyMeter> {
    let (mut meters, mut site) = (BTreeMap::<PolicyId, PolicyMeter>::new(), 0);
    each_call(layout.scenario, &mut |caller, to, policies| {
        let telling = policies.iter().zip(0..).filter(|(policy, _)| !policy.readings().is_empty());
        for (policy, layer) in telling {
            let name = format!("{} from {} to {to}", policy.name(), layout.caller(caller));
            let alike = meters.values().filter(|meter| meter.name.starts_with(&name)).count();
            let name = if alike == 0 { name } else { format!("{name} ({})", alike + 1) };
            meters.insert(PolicyId { site: SiteId(site), layer }, PolicyMeter::new(name, policy.readings()));
        }
        site += 1;
    });
    meters
}

impl Measure {
    /// Prepares to watch a replication of a scenario.
    ///
    /// Steps end when the world samples its gauges; what happens before the first of these at or
    /// after the end of the warm-up is left out.
    pub fn new(layout: &Layout<'_>) -> Measure {
        let scenario = layout.scenario;
        let Scenario { warm_up, duration, .. } = *scenario;
        let (workloads, regions) = (scenario.workloads.len(), scenario.regions.len().max(1));
        Measure {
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
            services: vec![ServiceMeter::default(); scenario.services.len()],
            sites: vec![Calls::default(); layout.sites.len()],
            cluster: ClusterMeter { members: MemberLog::new(duration / 100), ..ClusterMeter::default() },
            windows: Windows::of(scenario),
            releases: ReleasesMeter::default(),
            pushes: Pushes::default(),
            chaos: ChaosMeter::of(scenario),
            components: scenario
                .components
                .keys()
                .map(|component| scenario.readings(component).map(ReadingMeter::new).collect())
                .collect(),
            shards: scenario.components.keys().map(|component| shards(scenario, component)).collect(),
            clients: scenario.workloads.values().map(clients).collect(),
            turns: Log::default(),
            policies: policies(layout),
            setbacks: Vec::new(),
            setbacks_now: SetbackStep::default(),
        }
    }

    /// Takes the last readings at the end of the run.
    pub fn finish(&mut self, world: &World, now: Time) {
        for incident in world.incidents() {
            let recovery = Recovery { incident, success: false, took: now.since(incident.since) };
            self.cluster.heal(now, recovery, RecoveryEnd::Unfinished);
        }
        self.cluster.finish(world);
        world.undecided().for_each(|decided| self.cluster.wait_for_effect(now.since(decided)));
        if now > self.stepped {
            for fact in world.reports() {
                self.fact(now, &fact);
            }
            self.end_step(now);
            for fact in world.gauges(now) {
                self.fact(now, &fact);
            }
        }
        self.read_replica_states(world);
        for (component, reading, taken) in world.unfinished(now) {
            self.components[usize::from(component.0)][usize::from(reading)].conclude(taken);
        }
        for (workload, away) in world.clients_away(now) {
            self.clients[usize::from(workload.0)].iter_mut().for_each(|meter| meter.conclude(away));
        }
        let patience = self.run.total().latency.max();
        let open = world.open_requests().zip(world.open_setbacks(now));
        for ((workload, region, began), setback) in open.filter(|((.., began), _)| *began >= self.counted_from) {
            let customer = (workload, region);
            let section = self.section(self.measured_from.unwrap_or(began), began);
            let parts = self.windows.at(began);
            let (workload, region) = (usize::from(workload.0), usize::from(region.0));
            let limit = self.limits[workload];
            let is_in_vain = now.since(began).as_nanos() > patience.max(limit.as_nanos());
            if is_in_vain {
                self.chaos.never_answered(began);
                let step = self.run.steps.partition_point(|step| step.end < began);
                self.setbacks.get_mut(step).into_iter().for_each(|step| step.count(customer, setback, false));
            }
            for meter in [&mut self.run, &mut self.workloads[workload], &mut self.regions[region]] {
                meter.wait(now.since(began), limit, section, &parts);
                let step = meter.steps.partition_point(|step| step.end < began);
                if let Some(step) = meter.steps.get_mut(step).filter(|_| is_in_vain) {
                    step.never += 1;
                }
            }
        }
    }

    /// The number of the section that a time is in, of those that begin at `from`.
    fn section(&self, from: Time, time: Time) -> usize {
        (time.since(from).as_nanos() / self.section_length.as_nanos()) as usize
    }

    /// How much time was measured, until `now`.
    pub(crate) fn measured(&self, now: Time) -> SimDuration {
        self.measured_from.map_or(SimDuration::ZERO, |from| now.since(from))
    }

    fn end_step(&mut self, now: Time) {
        let parts = self.windows.end_step(self.stepped, now, self.measured_from.is_some());
        match self.measured_from {
            Some(from) => {
                let section = self.section(from, self.stepped);
                self.close_step(&Step { end: now, length: now.since(self.stepped), section, parts });
            }
            None => self.services.iter_mut().for_each(|service| {
                service.attempts = 0;
                service.waits.clear();
            }),
        }
        self.setbacks_now = SetbackStep::default();
        let is_measured = self.measured_from.is_some();
        let told_by_policies = self.policies.values_mut().flat_map(|policy| &mut policy.meters);
        let told = self
            .components
            .iter_mut()
            .chain(&mut self.clients)
            .chain(self.shards.iter_mut().flatten())
            .flatten()
            .chain(told_by_policies);
        told.for_each(|reading| reading.end_step(now, is_measured));
        let services = self.services.iter_mut().map(|service| &mut service.now);
        self.cells.iter_mut().chain(services).for_each(Tally::clear);
        self.stepped = now;
        if self.measured_from.is_none() && now >= self.warm_up {
            self.measured_from = Some(now);
            // Of what begins at this very instant some has gone by: all of it belongs to the warm-up.
            self.counted_from = self.counted_from.min(now + SimDuration::from_nanos(1));
        }
    }

    fn close_step(&mut self, step: &Step) {
        let regions = self.regions.len();
        for (index, cell) in self.cells.iter_mut().enumerate() {
            let limit = self.limits[index / regions].as_nanos();
            cell.late = (cell.latency.fraction_above(limit) * cell.ok() as f64).round() as u64;
        }
        let sum = |keep: &dyn Fn(usize) -> bool| {
            let mut sum = Tally::default();
            let kept = self.cells.iter().enumerate().filter(|(index, _)| keep(*index));
            kept.for_each(|(_, cell)| sum.merge(cell));
            sum
        };
        for (index, meter) in self.workloads.iter_mut().enumerate() {
            meter.close_step(step, &sum(&|cell| cell / regions == index));
        }
        for (index, meter) in self.regions.iter_mut().enumerate() {
            meter.close_step(step, &sum(&|cell| cell % regions == index));
        }
        self.run.close_step(step, &sum(&|_| true));
        for service in &mut self.services {
            service.calls.close_step(step, &service.now);
        }
        let attempts =
            |service: &ServiceMeter| Attempts { sent: service.attempts, started: service.waits.count(), busy: 0 };
        self.setbacks.push(SetbackStep {
            calls: self.sites.iter().map(|calls| calls.begun).collect(),
            services: self.services.iter().map(attempts).collect(),
            ..std::mem::take(&mut self.setbacks_now)
        });
    }

    fn read(&mut self, now: Time, service: ServiceId, gauge: Gauge, integral: u64) {
        // The gauges of the first service come first: a new step begins.
        if (service, gauge) == (ServiceId(0), GAUGES[0]) && (now > self.stepped || now == Time::ZERO) {
            self.end_step(now);
        }
        let measured = self.measured_from.is_some_and(|from| now > from);
        if let Some(index) = GAUGES.iter().position(|kept| *kept == gauge) {
            self.services[usize::from(service.0)].gauges[index].read(now, integral, measured);
        }
    }

    /// Whether what took so long until `now` began in the measured part.
    #[inline]
    fn counts(&self, now: Time, latency: SimDuration) -> bool {
        now >= self.counted_from + latency
    }

    #[inline]
    fn cell(&mut self, workload: WorkloadId, region: RegionId) -> &mut Tally {
        &mut self.cells[usize::from(workload.0) * self.regions.len() + usize::from(region.0)]
    }
}

impl Observer<World> for Measure {
    #[inline(always)]
    fn fact(&mut self, now: Time, fact: &<World as sim::World>::Fact) {
        match *fact {
            Fact::Called { site, service, customer, .. } => {
                if self.counts(now, SimDuration::ZERO) {
                    if let Some((workload, region)) = customer {
                        self.cell(workload, region).begun += 1;
                    }
                    self.sites[usize::from(site.0)].begun += 1;
                    self.services[usize::from(service.0)].now.begun += 1;
                }
            }
            Fact::Sent { service, .. } => self.services[usize::from(service.0)].attempts += 1,
            Fact::Started { service, waited, .. } => {
                self.services[usize::from(service.0)].waits.record(waited.as_nanos());
            }
            Fact::Returned { site, service, customer, outcome, latency, .. } => {
                if let Some((workload, _)) = customer {
                    self.chaos.answered(now, usize::from(workload.0), outcome.is_served(), latency);
                }
                if self.counts(now, latency) {
                    if let Some((workload, region)) = customer {
                        self.cell(workload, region).end(outcome, latency);
                    }
                    let calls = &mut self.sites[usize::from(site.0)];
                    calls.ended += 1;
                    calls.failed += u64::from(!outcome.is_served());
                    self.services[usize::from(service.0)].now.end(outcome, latency);
                }
            }
            _ => self.rarer(now, fact),
        }
    }
}

/// What is told of each shard of a component.
fn shards(scenario: &Scenario, name: &str) -> Vec<Vec<ReadingMeter>> {
    let component = &scenario.components[name];
    let count = scenario.division(name).map_or(0, |division| division.shards);
    (0..count).map(|_| component.readings_of_shards().iter().map(ReadingMeter::new).collect()).collect()
}

impl Measure {
    /// What does not come with every request: apart, so that the others need no room for it.
    #[inline(never)]
    fn rarer(&mut self, now: Time, fact: &Fact) {
        match *fact {
            Fact::Sampled { service, gauge, value, integral } => {
                self.read(now, service, gauge, integral);
                if let Some(step) = self.setbacks.last_mut().filter(|_| gauge == Gauge::Busy) {
                    step.services[usize::from(service.0)].busy = value;
                }
            }
            Fact::ServedBadly { customer, failed, latency, setback } => {
                if self.counts(now, latency) {
                    self.setbacks_now.count(customer, setback, failed);
                }
            }
            Fact::Repeated { site, by } => *self.setbacks_now.repeats.entry((site, by)).or_default() += 1,
            Fact::Holding { holder, count } => self.setbacks_now.holders.push((holder, count)),
            Fact::Lined { service, lines } => self.setbacks_now.lines.push((service, lines)),
            Fact::Injected { .. } | Fact::Reverted { .. } => {
                self.windows.fact(fact);
                self.chaos.fact(now, fact);
            }
            Fact::Turned { policy, turn } => self.turns.push(now, (policy, turn)),
            Fact::Policy { policy, ref report } => {
                if let Some(meter) = self.policies.get_mut(&policy) {
                    meter.tell(now, report);
                }
            }
            Fact::Component { component, reading, value } => {
                self.components[usize::from(component.0)][usize::from(reading)].tell(now, value);
            }
            Fact::Shard { component, shard, reading, value } => {
                self.shards[usize::from(component.0)][usize::from(shard)][usize::from(reading)].tell(now, value);
            }
            Fact::Client { workload, reading, value } => {
                self.clients[usize::from(workload.0)][usize::from(reading)].tell(now, value);
            }
            Fact::Pipeline { pipeline, run, news } => pipeline::tell(&mut self.pushes, now, pipeline, run, news),
            Fact::Released { .. } | Fact::Harmed { .. } | Fact::Versioned { .. } => self.releases.fact(now, fact),
            _ => {
                self.cluster.fact(now, fact, self.measured_from.is_some_and(|from| now > from));
                self.chaos.fact(now, fact);
            }
        }
    }
}
