//! Builds the scenario overrides that simulate losing a pod, node or zone during a capacity analysis.

use gameday_loader::schema::{During, Scenario};
use gameday_loader::text::key;
use gameday_studies::trials::runner::Error;
use sim_core::SimDuration;

use crate::capacity_settings::Survive;

/// The time allowed for a lost node to be detected and its pods to leave the load balancers. It is excluded from the
/// metrics.
pub(crate) const SETTLING: SimDuration = SimDuration::from_secs(90);
/// The longest period that is measured after [`SETTLING`]. In a longer run, Kubernetes would replace the pods of the
/// lost nodes.
pub(crate) const MEASURED_MAX: SimDuration = SimDuration::from_secs(180);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Nothing,
    /// One replica of the named service. If the service has replica groups, the index says which group loses it.
    Pod(String, Option<usize>),
    /// The node of a replica of a service.
    Node(String),
    /// A zone of a region.
    Zone(String, u16),
}

impl Loss {
    /// Lists each pod, node or zone that `scenario` could lose. `survive` selects which of the three kinds.
    pub(crate) fn all(scenario: &Scenario, survive: Option<Survive>) -> Result<Vec<Loss>, Error> {
        let mut all = Vec::new();
        match survive {
            None => all.push(Loss::Nothing),
            Some(Survive::Pod) => {
                for (name, service) in &scenario.services {
                    all.extend(service.groups.is_empty().then(|| Loss::Pod(name.clone(), None)));
                    all.extend((0..service.groups.len()).map(|group| Loss::Pod(name.clone(), Some(group))));
                }
            }
            Some(Survive::Node) => all.extend(scenario.services.keys().cloned().map(Loss::Node)),
            Some(Survive::Zone) => {
                for (name, region) in &scenario.regions {
                    all.extend((0..region.zones).map(|zone| Loss::Zone(name.clone(), zone)));
                }
                if all.len() < 2 {
                    let example = r#"--set 'regions={"main": (zones: 3)}'"#;
                    return Err(Error::Unsuitable(format!("the scenario has only one zone; add some with {example}")));
                }
            }
        }
        Ok(all)
    }

    /// What is lost, such as "a replica of web". `None` if nothing is.
    pub(crate) fn describe(&self) -> Option<String> {
        Some(match self {
            Loss::Nothing => return None,
            Loss::Pod(service, None) => format!("a replica of {service}"),
            Loss::Pod(service, Some(group)) => format!("a replica of {service}[{group}]"),
            Loss::Node(service) => format!("a node of {service}"),
            Loss::Zone(region, zone) => format!("zone {zone} of {region}"),
        })
    }

    /// Whether the loss is injected as a fault, which takes time to be detected.
    pub(crate) fn is_fault(&self) -> bool {
        matches!(self, Loss::Node(_) | Loss::Zone(..))
    }

    /// The overrides that apply the loss to `scenario` from the start of the run.
    pub(crate) fn overrides(&self, scenario: &Scenario) -> Vec<String> {
        let (what, target) = match self {
            Loss::Nothing => return Vec::new(),
            Loss::Pod(service, group) => return one_replica_less(scenario, service, *group),
            Loss::Node(service) => ("LoseNodes", format!("service: {service:?}, count: 1")),
            Loss::Zone(region, zone) => ("LoseZone", format!("region: {region:?}, zone: {zone}")),
        };
        let fault = format!("(what: {what}, target: ({target}), when: At(\"0s\"))");
        vec![match scenario.faults.len() {
            0 => format!("faults=[{fault}]"),
            count => format!("faults[{count}]={fault}"),
        }]
    }
}

/// Whether a scenario has no faults, actions or releases, and no check that applies only to a time window. Only then
/// can the run be lengthened by [`SETTLING`] without changing its meaning.
pub(crate) fn can_settle(scenario: &Scenario) -> bool {
    scenario.faults.is_empty()
        && scenario.actions.is_empty()
        && scenario.releases.is_empty()
        && scenario.expect.iter().all(|check| check.during == During::Whole)
}

/// Returns overrides that extend the warm-up to cover the time taken to detect a lost node or zone.
pub(crate) fn settling(scenario: &Scenario) -> Vec<String> {
    let warm_up = scenario.warm_up.max(SETTLING);
    let measured = scenario.duration - scenario.warm_up;
    vec![format!("warm_up={warm_up}"), format!("duration={}", warm_up + measured.min(MEASURED_MAX))]
}

fn one_replica_less(scenario: &Scenario, name: &str, group: Option<usize>) -> Vec<String> {
    let service = &scenario.services[name];
    let path = format!("services.{}", key(name));
    let own = group.map_or_else(|| path.clone(), |group| format!("{path}.groups[{group}]"));
    let group = group.map(|group| &service.groups[group]);
    let replicas = group.map_or(service.replica_count(), |group| group.replicas);
    let (autoscaler, owner) = match group.and_then(|group| group.autoscaler.as_ref()) {
        Some(autoscaler) => (autoscaler, &own),
        None => (&service.autoscaler, &path),
    };
    let fewer = |count: u32| count.saturating_sub(1).max(1);
    match autoscaler.limits() {
        Some(limits) if limits.max > 1 => {
            let min = fewer(limits.min).min(limits.min);
            let max = limits.max - 1;
            let start = fewer(replicas).clamp(min.max(1), max);
            vec![
                format!("{owner}.autoscaler.min={min}"),
                format!("{owner}.autoscaler.max={max}"),
                format!("{own}.replicas={start}"),
            ]
        }
        None if replicas > 1 => vec![format!("{own}.replicas={}", replicas - 1)],
        _ => vec![format!("{own}.down=true")],
    }
}
