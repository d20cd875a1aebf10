//! Classifies how an event can cause harm, and judges whether an incident shows the symptoms of that mechanism.

use gameday_loader::schema::{Scenario, Version};
use models::chaos::{Impact, Named, Settings};
use models::component::ComponentId;
use models::requests::attribution::{Kind, Part};
use models::service::ServiceId;
use sim_core::harm::Harm;

use super::search_scope::{Involvement, Scope};

/// Symptoms of replicas that are missing or not ready.
const DOWN: &[Kind] = &[Kind::LostNode, Kind::Refused, Kind::Reset, Kind::NoBackend, Kind::Paused];
/// Symptoms of too little capacity.
pub(super) const OVERLOAD: &[Kind] =
    &[Kind::Queue, Kind::FullQueue, Kind::Shed, Kind::Contention, Kind::NoConnection, Kind::Wait, Kind::Throttled];

/// A slowdown or load increase counts as severe if it multiplies the service time or traffic by at least this factor.
const SEVERE_FACTOR: f64 = 1.5;
/// An error or loss rate counts as severe if it is at least this fraction.
const SEVERE_RATE: f64 = 0.05;
/// An added network delay counts as severe if it is at least this many seconds.
const SEVERE_DELAY: f64 = 0.1;
/// A service counts as close to saturation if its utilisation is at least this fraction.
const BUSY: f64 = 0.85;
/// A mild slowdown is not blamed for saturating a service that already had this utilisation.
const ALREADY_SATURATED: f64 = 0.98;
/// A mild injected error rate explains an incident only if it reaches this fraction of the incident's rate of bad
/// requests.
const ERRORS_EXPLAINED_MIN: f64 = 0.1;
/// The utilisation before an event is averaged over this many sampling intervals.
const UTILISATION_STEPS: usize = 10;

/// A way in which an event can cause harm.
#[derive(Clone, Copy)]
pub(super) enum Mechanism {
    /// Work takes longer by this factor.
    Slowdown(f64),
    /// Traffic grows by this factor.
    Load(f64),
    /// This fraction of calls fails with this symptom.
    Failures(Kind, f64),
    /// Messages are delayed or lost. The flag is set if the delay or loss is severe.
    Network(bool),
    /// Replicas or members stop working.
    Outage,
    /// Replicas are removed or replaced in an orderly way, which is normally harmless.
    Churn,
    /// Replicas are added. They can get traffic before they are ready, exhaust connections or cause a rebalance.
    ScaleOut,
    /// Nodes are drained. This is like `Churn`, but a disruption budget can block it.
    Drain,
    /// A change whose symptoms cannot be predicted, such as new settings or lost data.
    Other,
}

/// How well a mechanism matches an incident.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fit {
    /// Whether the incident showed this mechanism's symptoms.
    pub(super) explains: bool,
    /// Whether the event is strong enough to harm a system that has normal headroom.
    pub(super) is_severe: bool,
}

/// The ways in which a fault or operator action can cause harm. `index` counts the faults first, then the actions.
pub(super) fn of_injection(scenario: &Scenario, index: usize) -> Vec<Mechanism> {
    let settings: &dyn Settings = match scenario.faults.get(index) {
        Some(fault) => &*fault.what,
        None => &*scenario.actions[index - scenario.faults.len()].deed,
    };
    settings.properties().impacts.into_iter().map(|impact| of_impact(impact, settings, scenario)).collect()
}

fn of_impact(impact: Impact, settings: &dyn Settings, scenario: &Scenario) -> Mechanism {
    match impact {
        Impact::Slowdown(factor) => Mechanism::Slowdown(factor),
        Impact::Load(factor) => Mechanism::Load(factor),
        Impact::Failures(kind, rate) => Mechanism::Failures(kind, rate),
        Impact::Delay(seconds) => Mechanism::Network(seconds >= SEVERE_DELAY),
        Impact::PacketLoss(rate) => Mechanism::Network(rate >= SEVERE_RATE),
        Impact::Partition => Mechanism::Network(true),
        Impact::Outage => Mechanism::Outage,
        Impact::Resize => match settings.names() {
            Named::Scaled(service, to) if to >= scenario.services[service].replica_count() => Mechanism::ScaleOut,
            _ => Mechanism::Outage,
        },
        Impact::Drain => Mechanism::Drain,
        Impact::Other => Mechanism::Other,
    }
}

/// The ways in which a version's defects can cause harm.
pub(super) fn of_version(version: &Version) -> Vec<Mechanism> {
    let errors = version.error_rate.fraction() + version.bad_keys.fraction();
    let has_template = version.pod.is_some() || version.probes.is_some();
    let is_unpredictable =
        has_template || version.under_load.is_some() || !version.endpoints.is_empty() || version.migration.is_some();
    let all = [
        (version.latency > 1.0).then_some(Mechanism::Slowdown(version.latency)),
        (errors > 0.0).then_some(Mechanism::Failures(Kind::Error, errors)),
        (version.leak.is_some() || version.crash_after.is_some()).then_some(Mechanism::Outage),
        is_unpredictable.then_some(Mechanism::Other),
    ];
    all.into_iter().flatten().collect()
}

impl Mechanism {
    /// Rates how well this mechanism explains the incident, for an event at `at_s` that affected `services`. `place`
    /// says how closely the event's targets are involved in the incident.
    pub(super) fn fit(self, scope: &Scope<'_>, place: Involvement, services: &[ServiceId], at_s: f64) -> Fit {
        let harm = scope.incident.harm();
        let is_in_chain = place >= Involvement::Chain;
        let is_overloaded = || harm == Harm::Backlog || scope.shows_anywhere(OVERLOAD);
        let takes_resources = || scope.shows_anywhere(&[Kind::NoConnection]) || scope.preempts(services);
        let is_disrupted = || is_in_chain && (scope.shows(services, DOWN) || takes_resources());
        let (explains, is_severe) = match self {
            Mechanism::Slowdown(factor) => {
                let is_severe = factor >= SEVERE_FACTOR;
                // A mild slowdown explains saturation only if the service was not already saturated, and its earlier
                // utilisation times `factor` reaches `BUSY`.
                let tips = |id: &ServiceId| (BUSY / factor..ALREADY_SATURATED).contains(&utilisation(scope, *id, at_s));
                let saturates = is_in_chain && is_overloaded() && (is_severe || services.iter().any(tips));
                let is_slow = scope.shows(services, &[Kind::SlowServer]) && (is_severe || place == Involvement::Root);
                (saturates || is_slow || (is_severe && is_in_chain && harm != Harm::Requests), is_severe)
            }
            Mechanism::Load(factor) => {
                (factor > 1.0 && (place == Involvement::Root || is_overloaded()), factor >= SEVERE_FACTOR)
            }
            Mechanism::Failures(kind, rate) => {
                let is_enough =
                    harm != Harm::Requests || rate >= SEVERE_RATE.min(ERRORS_EXPLAINED_MIN * scope.incident.share());
                let is_seen = scope.shows(services, &[kind]) || (place == Involvement::Root && harm != Harm::Requests);
                (is_enough && is_seen, rate >= SEVERE_RATE)
            }
            Mechanism::Network(is_severe) => {
                let is_seen = scope.shows(services, &[Kind::Network]) && (is_severe || place == Involvement::Root);
                (is_seen || (is_severe && is_in_chain && scope.shows_anywhere(&[Kind::Network])), is_severe)
            }
            Mechanism::Outage => (is_in_chain || scope.shows(services, DOWN), true),
            Mechanism::Drain if harm == Harm::BlockedDrain => (true, true),
            Mechanism::Churn | Mechanism::Drain => {
                // Pod churn harms requests if it overloads the root-cause service, by leaving it with too few replicas
                // or with cold ones. It harms messages and data by causing rebalances and failovers.
                let is_exposed = match harm {
                    Harm::Requests | Harm::DegradedResponses => place == Involvement::Root && is_overloaded(),
                    _ => place == Involvement::Root || (is_in_chain && scope.incident.why.chain.len() <= 1),
                };
                (scope.incident.from_s.is_some() && (is_disrupted() || is_exposed), false)
            }
            Mechanism::ScaleOut => {
                let rebalances = is_in_chain && matches!(harm, Harm::Redelivery | Harm::RepeatedOperations);
                (scope.incident.from_s.is_some() && (is_disrupted() || rebalances), false)
            }
            Mechanism::Other => (is_in_chain, true),
        };
        Fit { explains, is_severe }
    }

    /// Whether the incident shows the symptoms of this mechanism at a component.
    pub(super) fn shows_at(self, scope: &Scope<'_>, id: ComponentId) -> bool {
        let is_root = scope.place(Part::Component(id)) == Involvement::Root;
        // Detect a lost leader lease. If this component stores a database's lease, `NoBackend` errors here mean that
        // the database has no primary.
        let has_lost_lease = scope.shows_at(id, &[Kind::NoBackend]);
        match self {
            // If this component is the root cause, accept even a mild network delay as the explanation: it lengthens
            // the time for which a lock is held, which can saturate the lock.
            Mechanism::Network(is_severe) => {
                (is_root && scope.shows_at(id, &[Kind::Network, Kind::Wait])) || (is_severe && has_lost_lease)
            }
            Mechanism::Failures(kind, rate) => rate >= SEVERE_RATE && (has_lost_lease || scope.shows_at(id, &[kind])),
            Mechanism::Slowdown(factor) => factor >= SEVERE_FACTOR && has_lost_lease,
            _ => false,
        }
    }
}

/// The utilisation of a service's workers or cores, whichever is higher, in the sampling intervals before `at_s`.
fn utilisation(scope: &Scope<'_>, id: ServiceId, at_s: f64) -> f64 {
    let service = &scope.layout.scenario.services[usize::from(id.0)];
    let [busy, working, _, running] = &scope.replication.measure.services[usize::from(id.0)].gauges;
    let end = running.steps.partition_point(|(end, _)| end.as_secs_f64() <= at_s);
    let sum = |steps: &[(_, f64)]| {
        steps.iter().take(end).skip(end.saturating_sub(UTILISATION_STEPS)).map(|(_, mean)| mean).sum::<f64>()
    };
    let used = |steps, each: Option<f64>| each.map_or(0.0, |each| sum(steps) / (each * sum(&running.steps)));
    used(&busy.steps, service.workers.map(f64::from)).max(used(&working.steps, service.usable_cores()))
}
