//! Lists what a scenario does not model although it can turn a failure into a pass, with the events that expose it.
//!
//! A gap is declared in `not_modelled`, or is a known limitation of the simulator that the scenario runs into. A run
//! that exposes a gap is inconclusive, and other runs do not mention it.

use std::collections::BTreeSet;

use models::chaos::Hits;

use crate::layout::{Caller, Layout};
use crate::schema::{Exposure, Gap, InjectionSpec, Scenario};
use crate::text::{Code, Problem};

/// A gap of a scenario.
#[derive(Clone, Debug)]
pub struct KnownGap {
    /// Where the gap is, what is missing and what to add.
    pub problem: Problem,
    /// The service that the gap belongs to. `None` if events of any service expose it.
    pub service: Option<String>,
    /// The events that expose the gap. Every run exposes it if there are none.
    pub exposed_by: Vec<Exposure>,
    /// Whether the scenario schedules one of those events. Others, such as an autoscaler's decision, show only in a run.
    pub is_scheduled: bool,
}

/// The gaps of a valid scenario.
pub fn gaps(scenario: &Scenario) -> Vec<KnownGap> {
    let declared = scenario.not_modelled.iter().map(|entry| entry.0.clone()).enumerate().map(declared);
    let mut gaps: Vec<KnownGap> = declared.chain(super::limitations::gaps(scenario)).collect();
    if !gaps.is_empty() {
        let layout = Layout::of(scenario);
        for gap in &mut gaps {
            // A service that was renamed or removed must not hide its gap.
            gap.service.take_if(|name| !scenario.services.contains_key(name));
            let service = gap.service.as_deref();
            gap.is_scheduled =
                gap.exposed_by.is_empty() || gap.exposed_by.iter().any(|event| schedules(&layout, *event, service));
        }
    }
    gaps
}

impl KnownGap {
    /// A gap of `service` that the events `exposed_by` expose.
    pub(super) fn new(problem: Problem, service: Option<&str>, exposed_by: &[Exposure]) -> KnownGap {
        KnownGap { problem, service: service.map(str::to_owned), exposed_by: exposed_by.to_vec(), is_scheduled: false }
    }
}

fn declared((index, gap): (usize, Gap)) -> KnownGap {
    let message = format!("a setting of the real system is not modelled, and can change the result: {}", gap.what);
    let help = match &gap.add {
        Some(addition) => format!("{addition}, then delete its entry in `not_modelled`"),
        None => "model it or rule it out, then delete its entry in `not_modelled`".to_owned(),
    };
    let problem = Problem::new(Code::Unmeasured, format!("not_modelled[{index}]"), message).help(help);
    KnownGap::new(problem, gap.service.as_deref(), &gap.exposed_by)
}

/// Whether the scenario schedules `event` for `service`, or for any service if that is `None`.
fn schedules(layout: &Layout<'_>, event: Exposure, service: Option<&str>) -> bool {
    let scenario = layout.scenario;
    let mut injections = scenario.injections();
    match (event, service) {
        (Exposure::Scaling, _) => false,
        (Exposure::Release, _) => {
            !scenario.pipelines.is_empty()
                || scenario.releases.iter().any(|release| service.is_none_or(|name| name == release.service))
        }
        (Exposure::Drain, _) => injections.any(|spec| {
            spec.what.properties().evicts_pods && service.is_none_or(|name| can_affect(scenario, &spec, name))
        }),
        (Exposure::Deletion, _) => injections.any(|spec| {
            spec.what.properties().deletes_pods && service.is_none_or(|name| can_affect(scenario, &spec, name))
        }),
        (Exposure::Fault | Exposure::DependencyFault, None) => injections.next().is_some(),
        (Exposure::Fault, Some(name)) => injections.any(|spec| can_affect(scenario, &spec, name)),
        (Exposure::DependencyFault, Some(name)) => {
            let callees = dependencies(layout, name);
            injections.any(|spec| {
                spec.target.component.is_some() || callees.iter().any(|callee| can_affect(scenario, &spec, callee))
            })
        }
    }
}

/// Whether a fault or an operator action can affect the pods or the traffic of `service`.
fn can_affect(scenario: &Scenario, spec: &InjectionSpec<'_>, service: &str) -> bool {
    let InjectionSpec { target, from, .. } = spec;
    let is_named = [target, from].iter().any(|side| side.service.as_deref() == Some(service));
    let is_narrowed = target.service.is_some() || target.component.is_some() || target.workload.is_some();
    match spec.what.hits() {
        _ if is_named => true,
        Hits::Named | Hits::Members | Hits::Seats => false,
        // The nodes of one service also run the pods of others, unless each pod has a node of its own.
        Hits::Nodes => !is_narrowed || !scenario.nodes.is_empty(),
        Hits::Zones | Hits::Regions => true,
        Hits::Pods | Hits::Messages | Hits::Calls => !is_narrowed,
    }
}

/// The names of the services that `service` calls, directly or through others.
fn dependencies<'a>(layout: &Layout<'a>, service: &str) -> Vec<&'a str> {
    let mut reached = BTreeSet::new();
    let mut open = vec![layout.service(service)];
    while let Some(caller) = open.pop() {
        let sites = layout.sites.iter().filter(|site| site.caller == Caller::Service(caller));
        open.extend(sites.map(|site| site.callee).filter(|callee| reached.insert(*callee)));
    }
    let services = &layout.scenario.services;
    reached.into_iter().filter_map(|id| Some(services.get_index(usize::from(id.0))?.0.as_str())).collect()
}
