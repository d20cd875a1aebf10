//! Builds the scorecard's trials: identical traffic, each time with a different fault.
//!
//! The scenario's own faults, releases and operator actions are removed, so any difference is due to the trial.

use gameday_loader::layout::{Caller, each_call};
use gameday_loader::schema::{During, Fault, Scenario, Target};
use gameday_loader::text::{self, Source};
use gameday_loader::{Loaded, validate};
use models::chaos::{At, Disruption, ExpiredCertificate, Flush, LoseMembers, LoseZone, Schedule};
use models::component::Component;
use models::service::ServiceId;
use sim_core::SimDuration;
use sim_core::order::Order;

use super::call_counter::{FAULT_DURATION, OBSERVED_DURATION, TrialObserver, TrialStats};
use super::goodput::name;
use crate::drills::{Injection, Kind, Part};

/// The longest warm-up of a trial. The system is assumed to be steady by then, whatever the scenario specifies.
const WARM_UP_MAX: SimDuration = SimDuration::from_secs(300);
/// The extra time between the warm-up and the fault, in which start-up effects can settle.
const SETTLE_TIME: SimDuration = SimDuration::from_secs(30);
/// The load multiplier of the overload trial.
pub(super) const OVERLOAD_FACTOR: usize = 5;

/// The fault that a trial injects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TrialFault {
    /// No fault: the baseline for all other trials.
    Baseline,
    /// Five times the normal load.
    Overload,
    /// A service rejects all requests.
    Down(usize),
    /// All pods of a service are paused.
    Paused(usize),
    /// One of a service's pods is paused.
    OnePaused(usize),
    /// The nodes of a service are drained.
    Drain(usize),
    /// A healthy version of a service is released.
    Rollout(usize),
    /// One zone is down.
    Zone,
    /// A fault on the component with this index. A replicated store loses its leader, and any other component is
    /// flushed.
    Component(usize),
}

/// All trials of a system.
pub(super) struct Trials<'a> {
    pub(super) scenario: &'a Scenario,
    /// The caller and the target endpoint of each call site.
    pub(super) sites: Vec<(Caller, String)>,
    pub(super) baseline: TrialStats,
    pub(super) others: Vec<(TrialFault, TrialStats)>,
}

impl TrialFault {
    /// The service that the fault targets.
    pub(super) fn service(&self) -> Option<usize> {
        match *self {
            TrialFault::Down(service) | TrialFault::Paused(service) | TrialFault::OnePaused(service) => Some(service),
            TrialFault::Drain(service) | TrialFault::Rollout(service) => Some(service),
            TrialFault::Baseline | TrialFault::Overload | TrialFault::Zone | TrialFault::Component(_) => None,
        }
    }

    /// Whether something breaks, as opposed to more load or a planned operation.
    pub(super) fn is_failure(&self) -> bool {
        !matches!(self, TrialFault::Baseline | TrialFault::Overload | TrialFault::Drain(_) | TrialFault::Rollout(_))
    }

    /// The drill of `review` and `audit` that this trial runs, if it is one.
    fn drill(&self, scenario: &Scenario) -> Option<Kind> {
        match self {
            TrialFault::Paused(_) => Some(Kind::Stall),
            TrialFault::OnePaused(_) => Some(Kind::PodHang),
            // Declared nodes may leave the pods nowhere to go if all are drained.
            TrialFault::Drain(_) => Some(if scenario.nodes.is_empty() { Kind::Drain } else { Kind::OneDrain }),
            TrialFault::Rollout(_) => Some(Kind::Rollout),
            _ => None,
        }
    }

    /// Describes this fault as a phrase that can start a sentence, such as "with payment down".
    pub(super) fn describe(&self, scenario: &Scenario) -> String {
        let name = |index: usize| name(scenario, index);
        match *self {
            TrialFault::Baseline => "without faults".to_owned(),
            TrialFault::Overload => format!("at {OVERLOAD_FACTOR}x load"),
            TrialFault::Down(service) => format!("with {} down", name(service)),
            TrialFault::Paused(service) => format!("with {} paused", name(service)),
            TrialFault::OnePaused(service) => format!("with one replica of {} paused", name(service)),
            TrialFault::Drain(service) if scenario.nodes.is_empty() => {
                format!("with the nodes of {} drained", name(service))
            }
            TrialFault::Drain(service) => format!("with a node of {} drained", name(service)),
            TrialFault::Rollout(service) => format!("with a healthy version of {} rolling out", name(service)),
            TrialFault::Zone => "with one zone down".to_owned(),
            TrialFault::Component(index) => {
                let (name, component) = scenario.components.get_index(index).expect("a component of the scenario");
                if component.group().is_some() {
                    format!("with the leader of {name} down")
                } else {
                    format!("with {name} flushed")
                }
            }
        }
    }

    /// The disruption to inject and its target, for the faults that are no [drill](TrialFault::drill).
    fn fault(&self, scenario: &Scenario) -> Option<(Disruption, Target)> {
        Some(match *self {
            TrialFault::Down(service) => {
                let target = Target { service: Some(name(scenario, service).to_owned()), ..Target::default() };
                (Disruption::ExpiredCertificate(ExpiredCertificate::default()), target)
            }
            TrialFault::Zone => (Disruption::LoseZone(LoseZone::default()), Target::default()),
            TrialFault::Component(index) => {
                let (name, component) = scenario.components.get_index(index)?;
                match component.group() {
                    Some(_) => {
                        let target = Target { component: Some(name.clone()), ..Target::default() };
                        (Disruption::LoseMembers(LoseMembers::default()), target)
                    }
                    None => (Disruption::Flush(Flush(name.clone())), Target::default()),
                }
            }
            _ => return None,
        })
    }

    /// Builds the scenario with only this fault, and returns it with the injection time. Returns `None` if the fault is
    /// invalid for the scenario.
    pub(super) fn variant(&self, loaded: &Loaded) -> Option<(Loaded, SimDuration)> {
        let mut variant = loaded.uneventful();
        let Loaded { scenario, inputs, .. } = &mut variant;
        let injected_at = scenario.warm_up.min(WARM_UP_MAX) + SETTLE_TIME;
        (scenario.warm_up, scenario.duration, scenario.guard) =
            (SimDuration::ZERO, injected_at + OBSERVED_DURATION, false);
        // Keep the SLOs, because they define the latency threshold of a good request.
        scenario.expect.retain(|expect| expect.slo.is_some());
        scenario.expect.iter_mut().for_each(|expect| expect.during = During::Whole);
        if *self == TrialFault::Overload {
            for (name, workload) in &loaded.scenario.workloads {
                for copy in 1..OVERLOAD_FACTOR {
                    let flood = format!("{name} (flood {copy})");
                    scenario.workloads.insert(flood, workload.clone());
                }
            }
        }
        if let Some((what, target)) = self.fault(&loaded.scenario) {
            let lasts = (!matches!(what, Disruption::Flush(_))).then_some(FAULT_DURATION);
            let when = Schedule::At(At(injected_at));
            scenario.faults.push(Fault {
                name: None,
                what,
                target,
                from: Target::default(),
                when,
                lasts: lasts.map(Into::into),
                until: None,
                status: None,
                whole: false,
                new_pods: false,
            });
        }
        if let Some((drill, service)) = self.drill(scenario).zip(self.service()) {
            let subject = Part::Service(name(scenario, service).to_owned());
            let injection = Injection { lasts: Some(FAULT_DURATION), ..Injection::new(subject, injected_at) };
            let (field, events) = drill.events(loaded, &injection);
            let events = Source::new(field, events);
            match field {
                "releases" => scenario.releases = text::deserialize(&events).expect("a drill's release is valid RON"),
                _ => scenario.faults = text::deserialize(&events).expect("a drill's faults are valid RON"),
            }
        }
        let problems = validate::validate(scenario, inputs);
        let is_of_trial = |path: &str| path.starts_with("faults") || path.starts_with("releases");
        (!problems.iter().any(|problem| is_of_trial(&problem.path))).then_some((variant, injected_at))
    }

    /// Creates the observer for a trial of this fault on `variant`.
    pub(super) fn observer<'a>(&self, variant: &'a Scenario, injected_at: SimDuration) -> TrialObserver<'a> {
        TrialObserver::new(variant, injected_at, self.service().map(|index| ServiceId(index as u16)))
    }

    /// Lists the faults to test. Service faults target only the busiest services, ranked by their `attempts` in the
    /// baseline. `most` is the maximum number of such services.
    pub(super) fn all(scenario: &Scenario, attempts: &[u64], most: usize) -> Vec<TrialFault> {
        let mut busiest: Vec<usize> = (0..attempts.len()).filter(|service| attempts[*service] > 0).collect();
        busiest.order_by_key(|service| std::cmp::Reverse(attempts[*service]));
        busiest.truncate(most);
        let mut faults = vec![TrialFault::Overload];
        if scenario.regions.values().map(|region| region.zones).sum::<u16>() > 1 {
            faults.push(TrialFault::Zone);
        }
        for service in busiest {
            faults.extend([TrialFault::Down(service), TrialFault::Paused(service)]);
            if pods(scenario, service) > 1 {
                faults.push(TrialFault::OnePaused(service));
            }
            // Without a start-up time, a scenario does not describe how its replicas are replaced.
            if scenario.services[service].pod.startup.is_some() {
                faults.extend([TrialFault::Drain(service), TrialFault::Rollout(service)]);
            }
        }
        // Flush only components that refill through use. Dropping a database's tables is not a realistic test.
        let refills = |component: &Component| component.has_contents() && component.divides(1).is_none();
        let fragile = scenario.components.values().enumerate();
        let fragile = fragile.filter(|(_, component)| component.group().is_some() || refills(component));
        faults.extend(fragile.take(most).map(|(index, _)| TrialFault::Component(index)));
        faults
    }
}

/// The initial number of pods of a service.
pub(super) fn pods(scenario: &Scenario, service: usize) -> u32 {
    scenario.services[service].all_groups().iter().map(|group| group.replicas).sum()
}

/// Lists the caller and the target endpoint of each call site.
pub(super) fn sites(scenario: &Scenario) -> Vec<(Caller, String)> {
    let mut sites = Vec::new();
    each_call(scenario, &mut |caller, to, _| sites.push((caller, to.to_owned())));
    sites
}
