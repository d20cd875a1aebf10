//! Prepares a scenario for an estimate: its failure processes, its load, and the times that it needs to settle.

use gameday_spec::inputs::Inputs;
use gameday_spec::layout::Layout;
use gameday_spec::schema::{Fault, Scenario};
use models::chaos::{Random, Times};
use models::spec::{CachedEntries, Prerequisite, Schedule, Trigger};
use sim_core::{Seed, SimDuration};

use crate::failure_process::FailureProcess;
use crate::load_cycle::LoadCycle;
use crate::{Effort, Indicator, minutes, quotas};

/// An autoscaler has settled after its default stabilisation window of five minutes.
pub(crate) const SCALING_TIME: SimDuration = minutes(6);
/// TCP gives up after 15 minutes, which is the longest delay that no setting states.
const STRAIN_TIME: SimDuration = minutes(20);
/// A connection can outlive its `max_age` by this factor.
const JITTER: f64 = 1.1;
/// A baseline may spend this many requests on ageing its caches and connections.
const WEAR_REQUESTS_MAX: f64 = 5e6;
const WARM_UP_MIN: SimDuration = SimDuration::from_secs(20);
const EXHAUSTION_MAX: SimDuration = minutes(60);
const CACHE_FILL_MAX: SimDuration = minutes(10);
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
    /// One indicator, or those of several workloads, which then count by their request rates.
    pub indicators: Vec<Indicator>,
    /// The fractions with which checks compare it.
    pub limits: Vec<f64>,
    /// Whether the sampling continues until this measure is precise.
    pub is_wanted: bool,
}

pub(crate) struct System<'a> {
    pub(crate) question: Question<'a>,
    pub(crate) layout: Layout<'a>,
    /// The scenario without what happens only once.
    pub(crate) recurring: Scenario,
    pub(crate) processes: Vec<FailureProcess>,
    pub(crate) load: LoadCycle,
    pub(crate) indicators: Vec<Indicator>,
    pub(crate) is_autoscaled: bool,
    /// Whether an alert starts or ends a fault or an action.
    pub(crate) awaits_alerts: bool,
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
    pub(crate) fn new(question: Question<'a>) -> System<'a> {
        let Question { scenario, inputs, .. } = question;
        let layout = Layout::of(scenario);
        let seed = Seed::new(scenario.seed).replication(question.replication);
        let process = |index| FailureProcess::new(&layout, index, &inputs.recordings, seed);
        let processes = Vec::from_iter((0..scenario.faults.len()).filter_map(process));

        let mut indicators = Vec::new();
        for indicator in question.measures.iter().flat_map(|measure| &measure.indicators) {
            if !indicators.contains(indicator) {
                indicators.push(*indicator);
            }
        }

        let load = LoadCycle::new(scenario, inputs);
        let rates = (0..scenario.workloads.len()).map(|index| load.mean_rate(index));
        let slowest = slowest_rate(question.measures, &load);
        let is_autoscaled = scenario.services.values().any(|service| scenario.is_scaled(service));
        let scaling = if is_autoscaled { SCALING_TIME } else { SimDuration::ZERO };
        let filling = cache_fill_time(scenario, rates.sum::<f64>().max(slowest)).max(visit_fill_time(scenario, inputs));
        let exhaustion = Some(quotas::exhaustion_time(scenario)).filter(|time| *time <= EXHAUSTION_MAX);
        let mut triggers = scenario.injections().flat_map(|spec| [spec.when.trigger(), spec.until]);

        System {
            question,
            recurring: recurring(scenario, &processes),
            is_autoscaled,
            awaits_alerts: triggers.any(|trigger| matches!(trigger, Some(Trigger::Alert(_)))),
            ramp: if load.length > SimDuration::ZERO { filling.max(scaling) } else { filling },
            warm_up: scenario.warm_up.max(WARM_UP_MIN).max(filling).max(scaling).max(exhaustion.unwrap_or_default()),
            quiet: SimDuration::from_secs_f64(QUIET_REQUESTS / slowest).clamp(QUIET_MIN, QUIET_MAX),
            expiry: STRAIN_TIME.max(longest_lifetime(scenario, |cache| cache.stale_for).scale(JITTER)),
            lifetime: longest_lifetime(scenario, |_| SimDuration::ZERO),
            exhaustion,
            layout,
            processes,
            load,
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

    /// The mean requests per second of an open workload.
    pub(crate) fn request_rate(&self, workload: usize) -> f64 {
        let visit = self.question.scenario.workloads[workload].visit.as_ref();
        self.load.mean_rate(workload) * visit.map_or(1.0, |visit| visit.mean_requests())
    }
}

/// The lowest mean rate of the open workloads that the wanted measures count.
fn slowest_rate(measures: &[Measure], load: &LoadCycle) -> f64 {
    let indicators = measures.iter().filter(|measure| measure.is_wanted).flat_map(|measure| &measure.indicators);
    let rates = indicators.filter_map(|indicator| match indicator {
        Indicator::Requests(workload, _) => Some(load.mean_rate(workload.0.into())),
        Indicator::Leader(_) => None,
    });
    rates.filter(|rate| *rate > 0.0).reduce(f64::min).unwrap_or(1.0)
}

/// The time after which nearly as many users are in the middle of a session as in the long run.
fn visit_fill_time(scenario: &Scenario, inputs: &Inputs) -> SimDuration {
    let mut longest: f64 = 0.0;
    for visit in scenario.workloads.values().filter_map(|workload| workload.visit.as_ref()) {
        longest = longest.max(3.0 * visit.think.mean(&inputs.recordings).unwrap_or(0.0) * visit.requests);
    }
    SimDuration::from_secs_f64(longest)
}

fn cache_fill_time(scenario: &Scenario, rate: f64) -> SimDuration {
    let mut longest = SimDuration::ZERO;
    for component in scenario.components.values() {
        if let Some(cache) = component.properties().cache {
            let by_size = cache.capacity.map(|count| SimDuration::from_secs_f64(3.0 * count as f64 / rate));
            longest = longest.max(by_size.into_iter().chain(cache.ttl).fold(CACHE_FILL_MAX, SimDuration::min));
        }
    }
    longest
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
    for action in scenario.actions.iter_mut().filter(|action| action.when.trigger().is_none()) {
        action.when = never.clone();
    }
    for release in &mut scenario.releases {
        release.when = None;
    }
    for team in scenario.pipelines.values_mut().flat_map(|pipeline| pipeline.teams.values_mut()) {
        team.pushes = never.clone();
    }

    for process in processes {
        let when = &mut scenario.faults[usize::from(process.id.0)].when;
        match when {
            Schedule::Random(random) => random.until = None,
            Schedule::Every(every) => every.until = None,
            Schedule::Monkey(monkey) => monkey.until = None,
            Schedule::BusinessHours(hours) => {
                let mean = hours.mean.scale(1.0 / process.duty);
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
