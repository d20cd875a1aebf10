//! Prepares a scenario for an estimate: its failure processes, its load, and the times that it needs to settle.

use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Fault, Scenario, Workload};
use models::chaos::operator::OperatorAction;
use models::chaos::{FaultId, Prerequisite, Random, Schedule, Times, Trigger};
use models::component::CachedEntries;
use models::scale::{Autoscaler, Scheduled};
use sim_core::order::Order;
use sim_core::{Seed, SimDuration};

use crate::calendar::Calendar;
use crate::failure_process::FailureProcess;
use crate::settling::{Settling, WARM_UP_MIN};
use crate::tails::{self, SlowStarts, Tail};
use crate::{Effort, Indicator, minutes, quotas};

/// TCP gives up after 15 minutes, which is the longest delay that no setting states.
const STRAIN_TIME: SimDuration = minutes(20);
/// A connection can outlive its `max_age` by this factor.
const JITTER: f64 = 1.1;
/// A baseline may spend this many requests on ageing its caches and connections.
const WEAR_REQUESTS_MAX: f64 = 5e6;
const EXHAUSTION_MAX: SimDuration = minutes(60);
/// A workload has recovered after this many good requests, within these limits.
const QUIET_REQUESTS: f64 = 30.0;
const QUIET_MIN: SimDuration = SimDuration::from_secs(10);
const QUIET_MAX: SimDuration = minutes(2);

/// What to estimate.
#[derive(Clone, Copy)]
pub struct Question<'a> {
    /// A valid scenario.
    pub scenario: &'a Scenario,
    /// Its data files.
    pub inputs: &'a Inputs,
    /// The period, in which the system also drifts from its initial state.
    pub over: SimDuration,
    /// Each replication is an independent estimate.
    pub replication: u32,
    /// The quantities to estimate.
    pub measures: &'a [Measure],
    /// When to stop.
    pub effort: Effort,
}

/// A fraction of bad requests or of time.
#[derive(Clone, Debug, PartialEq)]
pub struct Measure {
    /// One indicator, or those of several workloads, which then count by their request rates. Several about data add up.
    pub indicators: Vec<Indicator>,
    /// The fractions with which checks compare it.
    pub limits: Vec<f64>,
    /// Whether the sampling continues until this measure is precise.
    pub is_wanted: bool,
}

impl Measure {
    /// Whether it counts harm to data instead of downtime.
    pub fn is_about_data(&self) -> bool {
        self.indicators[0].is_about_data()
    }
}

pub(crate) struct System<'a> {
    pub(crate) question: Question<'a>,
    pub(crate) layout: Layout<'a>,
    /// The scenario without what happens only once.
    pub(crate) recurring: Scenario,
    pub(crate) processes: Vec<FailureProcess>,
    pub(crate) tails: Vec<Tail>,
    pub(crate) slow_starts: SlowStarts,
    pub(crate) calendar: Calendar,
    pub(crate) indicators: Vec<Indicator>,
    /// For each step of each workload's journey, the chance that a user there completes it.
    pub(crate) completion_chances: Vec<Vec<f64>>,
    /// The faults that keep a pod down until a time which they set as they strike, so that none of it can be skipped.
    pub(crate) timed_crashes: Vec<FaultId>,
    pub(crate) write_rate: f64,
    pub(crate) is_autoscaled: bool,
    /// Whether an alert starts or ends a fault or an action.
    pub(crate) awaits_alerts: bool,
    pub(crate) settling: Settling,
    /// Whether the system has bad requests in some part of a long cycle without any fault.
    pub(crate) has_harmful_stretch: bool,
    /// The time after which nearly as many users are in the middle of a session as in the long run.
    pub(crate) visit_time: SimDuration,
    /// The time in which caches fill and autoscalers follow a load that starts from nothing.
    pub(crate) ramp: SimDuration,
    pub(crate) warm_up: SimDuration,
    /// The least time without harm that shows a recovery.
    pub(crate) quiet: SimDuration,
    /// The time after which cached entries and connections from before a fault are gone.
    pub(crate) expiry: SimDuration,
    /// The time after which they are renewed without a fault.
    pub(crate) lifetime: SimDuration,
    /// The time in which an excess of calls exhausts the rate limits. `None` if that is too long to wait for.
    pub(crate) exhaustion: Option<SimDuration>,
}

impl<'a> System<'a> {
    /// Prepares a system, whose [settling](crate::settling) has yet to be measured.
    pub(crate) fn new(question: Question<'a>) -> System<'a> {
        let Question { scenario, inputs, .. } = question;
        let layout = Layout::of(scenario);
        let seed = Seed::new(scenario.seed).replication(question.replication);
        let calendar = Calendar::new(scenario, inputs);
        let process = |index| FailureProcess::new(&question, &layout, &calendar, index);
        let mut processes: Vec<FailureProcess> = (0..layout.faults.len()).filter_map(process).collect();
        note_meetings(&mut processes);

        let mut indicators = Vec::new();
        for indicator in question.measures.iter().flat_map(|measure| &measure.indicators) {
            if !indicators.contains(indicator) {
                indicators.push(*indicator);
            }
        }
        indicators.order_by_key(|indicator| indicator.is_about_data());

        let slowest = slowest_rate(question.measures, &calendar);
        let visit_time = visit_fill_time(scenario, inputs);
        let exhaustion = Some(quotas::exhaustion_time(scenario)).filter(|time| *time <= EXHAUSTION_MAX);
        let mut triggers = scenario.injections().flat_map(|spec| [spec.when.trigger(), spec.until]);

        System {
            question,
            recurring: recurring(scenario, &processes),
            slow_starts: tails::slow_starts(scenario, &inputs.recordings, seed),
            tails: tails::find(&layout, &inputs.recordings, seed),
            completion_chances: scenario.workloads.values().map(completion_chances).collect(),
            timed_crashes: timed_crashes(scenario),
            write_rate: write_rate((0..scenario.workloads.len()).map(|index| calendar.mean_rate(index))),
            is_autoscaled: scenario.services.values().any(|service| scenario.is_scaled(service)),
            awaits_alerts: triggers.any(|trigger| matches!(trigger, Some(Trigger::Alert(_)))),
            settling: Settling::default(),
            has_harmful_stretch: false,
            visit_time,
            ramp: visit_time,
            warm_up: scenario.warm_up.max(WARM_UP_MIN).max(exhaustion.unwrap_or_default()),
            quiet: SimDuration::from_secs_f64(QUIET_REQUESTS / slowest).clamp(QUIET_MIN, QUIET_MAX),
            expiry: STRAIN_TIME.max(longest_lifetime(scenario, |cache| cache.stale_for).scale(JITTER)),
            lifetime: longest_lifetime(scenario, |_| SimDuration::ZERO),
            exhaustion,
            layout,
            processes,
            calendar,
            indicators,
        }
    }

    /// Whether it would take too long to let cached entries and connections reach the end of their lifetime.
    pub(crate) fn is_too_long_lived(&self) -> bool {
        let rate: f64 = (0..self.recurring.workloads.len()).map(|index| self.request_rate(index)).sum();
        self.lifetime > self.warm_up && rate.max(1.0) * self.lifetime.as_secs_f64() > WEAR_REQUESTS_MAX
    }

    /// The longest traffic before the warm-up. A random part of it gives entries, connections and quotas every age.
    pub(crate) fn wear_max(&self) -> SimDuration {
        let lifetime = if self.is_too_long_lived() { SimDuration::ZERO } else { self.lifetime };
        lifetime.max(self.exhaustion.unwrap_or_default() / 2)
    }

    /// The mean arrivals per second of an open workload, with its surges.
    pub(crate) fn arrival_rate(&self, workload: usize) -> f64 {
        let scenario = self.question.scenario;
        let mut factor = 1.0;
        for process in &self.processes {
            if let Some(index) = usize::from(process.id.0).checked_sub(scenario.faults.len())
                && let OperatorAction::Load(load) = &scenario.actions[index].deed
                && load.workload == scenario.workloads.keys()[workload]
            {
                factor += (process.rate * process.durations.mean()).min(1.0) * (load.to.fraction() - 1.0);
            }
        }
        self.calendar.mean_rate(workload) * factor.max(0.0)
    }

    /// The mean requests per second of an open workload.
    pub(crate) fn request_rate(&self, workload: usize) -> f64 {
        let visit = self.question.scenario.workloads[workload].visit.as_ref();
        self.arrival_rate(workload) * visit.map_or(1.0, |visit| visit.mean_requests())
    }

    /// The time in which the open workloads send this many requests.
    pub(crate) fn time_for(&self, requests: f64) -> SimDuration {
        let rate: f64 = (0..self.recurring.workloads.len()).map(|index| self.request_rate(index)).sum();
        SimDuration::from_secs_f64(requests / rate.max(1e-3))
    }

    /// The largest of the `values` of the indicators of a measure.
    pub(crate) fn worst_of(&self, measure: usize, values: &[f64]) -> f64 {
        let own = &self.question.measures[measure].indicators;
        let values = self.indicators.iter().zip(values).filter(|(indicator, _)| own.contains(indicator));
        values.map(|(_, value)| *value).fold(0.0, f64::max)
    }

    /// Whether a measure is about requests that are never sent.
    pub(crate) fn lacks_traffic(&self, measure: &Measure) -> bool {
        measure.indicators.iter().all(|indicator| match *indicator {
            Indicator::Requests(id, _) | Indicator::Journeys(id) | Indicator::Orders(id) => {
                let index = usize::from(id.0);
                self.recurring.workloads[index].users.is_none() && self.calendar.mean_rate(index) == 0.0
            }
            Indicator::Leader(_) | Indicator::Loss(..) | Indicator::Guarantees(_) => false,
        })
    }
}

fn timed_crashes(scenario: &Scenario) -> Vec<FaultId> {
    let is_timed = |(_, fault): &(u16, &Fault)| fault.restart_time().is_some() && !fault.target.is_outside_pods();
    (0..).zip(&scenario.faults).filter(is_timed).map(|(index, _)| FaultId(index)).collect()
}

fn note_meetings(processes: &mut [FailureProcess]) {
    for other in 0..processes.len() {
        let Some(grid) = processes[other].grid else { continue };
        let lasts = SimDuration::from_secs_f64(processes[other].durations.long_mean());
        for (_, process) in processes.iter_mut().enumerate().filter(|(index, _)| *index != other) {
            if let Some(timetable) = &mut process.timetable {
                timetable.note_meetings(grid, lasts);
            }
        }
    }
}

/// The lost writes, messages or other items of data that count as one second of downtime, given the mean rates of the workloads.
pub fn write_rate(rates: impl Iterator<Item = f64>) -> f64 {
    rates.sum::<f64>().max(1.0)
}

/// The lowest mean rate of the open workloads that the wanted measures count.
fn slowest_rate(measures: &[Measure], calendar: &Calendar) -> f64 {
    let indicators = measures.iter().filter(|measure| measure.is_wanted).flat_map(|measure| &measure.indicators);
    let rates = indicators.filter_map(|indicator| match indicator {
        Indicator::Requests(id, _) | Indicator::Journeys(id) | Indicator::Orders(id) => {
            Some(calendar.mean_rate(id.0.into()))
        }
        Indicator::Leader(_) | Indicator::Loss(..) | Indicator::Guarantees(_) => None,
    });
    rates.filter(|rate| *rate > 0.0).reduce(f64::min).unwrap_or(1.0)
}

fn completion_chances(workload: &Workload) -> Vec<f64> {
    match workload.journey() {
        Some(visit) if visit.has_end() => visit.completion_chances(),
        Some(visit) => vec![1.0; visit.steps.len()],
        None => Vec::new(),
    }
}

/// The time after which nearly as many users are in the middle of a session as in the long run.
fn visit_fill_time(scenario: &Scenario, inputs: &Inputs) -> SimDuration {
    let mut longest: f64 = 0.0;
    for visit in scenario
        .workloads
        .values()
        .filter_map(|workload| workload.visit.as_ref())
        .filter(|visit| visit.steps.is_empty() || visit.has_end())
    {
        longest = longest.max(3.0 * visit.think.mean(&inputs.recordings).unwrap_or(0.0) * visit.mean_requests());
    }
    SimDuration::from_secs_f64(longest)
}

/// The longest time for which a cached entry or an open connection can hide a fault. `grace` extends that of a cache.
fn longest_lifetime(scenario: &Scenario, grace: fn(CachedEntries) -> SimDuration) -> SimDuration {
    let spares_open_connections = |fault: &Fault| fault.what.properties().needs == Some(Prerequisite::NewCalls);
    let counts_connections = scenario.faults.iter().any(spares_open_connections);

    let of_servers =
        scenario.services.values().filter_map(|service| service.server.max_age).filter(|_| counts_connections);
    let of_components = scenario.components.values().filter_map(|component| {
        let properties = component.properties();
        let of_entries = properties.cache.and_then(|cache| Some(cache.ttl? + grace(cache)));
        let connections = properties.client_connections().filter(|_| counts_connections);
        of_entries.max(connections.map(|connections| connections.lifetime))
    });
    of_servers.chain(of_components).max().unwrap_or_default()
}

/// Disables whatever neither recurs nor waits for a trigger, and lets the recurring faults go on for ever.
fn recurring(original: &Scenario, processes: &[FailureProcess]) -> Scenario {
    let never = Schedule::Times(Times(Vec::new()));
    let mut scenario = Scenario { guard: false, sample_every: Some(minutes(60)), ..original.clone() };

    for fault in scenario.faults.iter_mut().filter(|fault| !fault.recurs() && fault.when.trigger().is_none()) {
        fault.when = never.clone();
    }
    for action in scenario.actions.iter_mut().filter(|action| !action.is_surge() && action.when.trigger().is_none()) {
        action.when = never.clone();
    }
    for release in &mut scenario.releases {
        release.when = None;
    }
    for service in scenario.services.values_mut() {
        let of_groups = service.groups.iter_mut().filter_map(|group| group.autoscaler.as_mut());
        for autoscaler in of_groups.chain([&mut service.autoscaler]) {
            // Each cycle follows another, whose last step still applies.
            if let Autoscaler::Scheduled(Scheduled { steps, every: Some(_), .. }) = autoscaler
                && let [(first, _), ..] = steps[..]
                && first > SimDuration::ZERO
            {
                steps.insert(0, (SimDuration::ZERO, steps[steps.len() - 1].1));
            }
        }
    }
    for team in scenario.pipelines.values_mut().flat_map(|pipeline| pipeline.teams.values_mut()) {
        team.pushes = never.clone();
    }

    for process in processes {
        let index = usize::from(process.id.0);
        let when = match index.checked_sub(scenario.faults.len()) {
            Some(action) => &mut scenario.actions[action].when,
            None => &mut scenario.faults[index].when,
        };
        match when {
            Schedule::Random(random) => random.until = None,
            Schedule::Every(every) => every.until = None,
            Schedule::Monkey(monkey) => monkey.until = None,
            Schedule::BusinessHours(_) => {
                let mean = SimDuration::from_secs_f64(1.0 / process.rate);
                *when = Schedule::Random(Random { mean, from: SimDuration::ZERO, until: None });
            }
            _ => {}
        }
    }
    if original.injections().all(|spec| spec.when.trigger().is_none() && spec.until.is_none()) {
        scenario.steady_state.clear();
    }
    scenario
}
