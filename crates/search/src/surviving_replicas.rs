//! Decides which schedules leave a system enough replicas to work with.
//!
//! An outage after losing the only database is not a useful finding. A schedule therefore does not take down every
//! replica of a single point of failure, though it may slow them all. Consensus groups lose at most a minority of their
//! members. A broker, shared cache or shared lock is a single point of failure if client requests fail without it.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::schema::{Scenario, Step, walk};

use crate::fault::{Effect, Extent, Kind, ScheduledFault};

/// The kinds of fault that often hit every replica of a service. They would never be tested if they always had to leave
/// a replica running.
pub(crate) const UNCONFINED: [Kind; 4] = [Kind::Drain, Kind::MemoryStress, Kind::DnsFailure, Kind::ExpiredCertificate];

/// The services and components that every generated fault schedule must leave running.
#[derive(Clone)]
pub(crate) struct Redundancy {
    /// The services that must keep a replica.
    pub(crate) single_points: Vec<String>,
    /// The remote components, such as brokers, that some kinds of client request cannot avoid using.
    pub(crate) used_components: Vec<String>,
    /// Whether [`UNCONFINED`] faults may take down all of a service in `single_points` or a component in
    /// `used_components`.
    pub(crate) allows_unconfined: bool,
    /// `single_points` as a set, for look-ups.
    is_single: BTreeSet<String>,
    /// One service from each group of similar single points of failure. Services are similar if they have the same
    /// replica count, regions and use of a disruption budget. A fault such as a zone loss affects them equally, so
    /// checking one is enough.
    representatives: Vec<String>,
}

impl Redundancy {
    pub(crate) fn new(
        scenario: &Scenario,
        (single_points, used_components): (Vec<String>, Vec<String>),
        allows_unconfined: bool,
    ) -> Redundancy {
        let mut seen = BTreeSet::new();
        let is_new = |name: &&String| {
            let service = &scenario.services[*name];
            seen.insert((serving(scenario, name), scenario.regions_with(service), service.budget.is_some()))
        };
        let typical = single_points.iter().filter(is_new).cloned().collect();
        let is_single = single_points.iter().cloned().collect();
        Redundancy { single_points, used_components, allows_unconfined, is_single, representatives: typical }
    }

    /// Rebuilds these requirements for `scenario`, which has different replica counts.
    pub(crate) fn with_sizes_of(&self, scenario: &Scenario) -> Redundancy {
        Redundancy::new(scenario, (self.single_points.clone(), self.used_components.clone()), self.allows_unconfined)
    }

    pub(crate) fn is_single_point(&self, service: &str) -> bool {
        self.is_single.contains(service)
    }

    /// Whether each single point of failure keeps a replica at all times, and each consensus group a majority.
    pub(crate) fn survives(&self, scenario: &Scenario, schedule: &[ScheduledFault]) -> bool {
        let is_exempt = |fault: &ScheduledFault| self.allows_unconfined && UNCONFINED.contains(&fault.kind);
        let harsh = || schedule.iter().filter(|fault| takes_down(scenario, fault) && !is_exempt(fault));
        harsh().all(|first| {
            if first.extent == Extent::Servers {
                return first.part.as_ref().is_none_or(|name| !self.needs(scenario, name, first.kind));
            }
            let concurrent = || harsh().filter(|fault| (fault.at..=fault.end()).contains(&first.at));
            let keeps_replica = |name: &String| {
                let replicas = serving(scenario, name);
                concurrent().map(|fault| pods_lost(scenario, fault, name, replicas)).sum::<u32>() < replicas.max(1)
            };
            let group =
                first.part.as_ref().map_or(scenario.raft_group(), |name| scenario.components.get(name)?.group());
            let members = |fault: &ScheduledFault| if let Extent::Members(count) = fault.extent { count } else { 0 };
            let lost: u32 = concurrent().filter(|fault| fault.part == first.part).map(members).sum();
            // Check each service that a fault names, not only one representative per group of similar services, because
            // a targeted service can lose more replicas than the others.
            let named = concurrent().filter_map(|fault| fault.part.as_ref()).filter(|name| self.is_single_point(name));
            named.chain(&self.representatives).all(keeps_replica) && group.is_none_or(|group| 2 * lost < group.members)
        })
    }

    /// The remote components whose outage fails client requests.
    pub(crate) fn essential_components<'a>(&'a self, scenario: &'a Scenario) -> impl Iterator<Item = &'a String> {
        self.used_components.iter().filter(|name| self.needs(scenario, name, Kind::LoseNodes))
    }

    /// Whether client requests have no fallback when a fault of this kind takes down a remote component.
    fn needs(&self, scenario: &Scenario, name: &String, kind: Kind) -> bool {
        if !self.used_components.contains(name) {
            return false;
        }

        let properties = scenario.components[name].properties();
        let counts_as_miss = properties.cache.is_some_and(|cache| !cache.is_required);
        // A publisher's buffer covers a broker outage, but not `Errors`: messages that the broker rejects are not
        // buffered.
        let is_buffered = properties.broker.is_some_and(|broker| broker.has_publisher_buffer) && kind != Kind::Errors;
        !counts_as_miss && !is_buffered
    }
}

/// The number of replicas of a service that can serve a given request.
fn serving(scenario: &Scenario, service: &str) -> u32 {
    scenario.services[service].replica_count() / u32::from(scenario.shards_of(service))
}

/// Returns the services and remote components that some client requests cannot succeed without, because no call on the
/// way to them has a fallback.
pub(crate) fn dependencies(scenario: &Scenario) -> (Vec<String>, Vec<String>) {
    let mut known = BTreeMap::new();
    let targets = scenario.workloads.values().flat_map(|workload| workload.targets());
    let all: BTreeSet<usize> = targets.flat_map(|(_, to)| needed(scenario, to, &mut known)).collect();
    let services = scenario.services.keys().enumerate().filter(|(at, _)| all.contains(at));
    let components = (scenario.services.len()..).zip(&scenario.components);
    let components = components.filter(|(at, (_, component))| all.contains(at) && component.location().is_some());
    (services.map(|(_, name)| name.clone()).collect(), components.map(|(_, (name, _))| name.clone()).collect())
}

/// Returns the indices of the services and components that the endpoint `to` depends on, with components numbered after
/// services. If a step has alternative calls, only the dependencies common to all alternatives count.
fn needed<'a>(scenario: &'a Scenario, to: &'a str, known: &mut BTreeMap<&'a str, BTreeSet<usize>>) -> BTreeSet<usize> {
    if let Some((service, endpoint)) = scenario.resolve(to).filter(|_| !known.contains_key(to)) {
        let mut all = BTreeSet::from([service]);
        known.insert(to, all.clone());
        walk("", &scenario.services[service].endpoints[endpoint], &mut |_, step| {
            let each = step.calls().iter().map(|call| needed(scenario, &call.to, known));
            match step {
                Step::Call(_) | Step::All(_) => all.extend(each.flatten()),
                Step::Use(usage) => {
                    all.extend(scenario.components.get_index_of(&usage.of).map(|at| scenario.services.len() + at));
                }
                Step::Fallback { or_default: true, .. } | Step::Mirror(_) => {}
                _ => all.extend(each.reduce(|a, b| &a & &b).unwrap_or_default()),
            }
        });
        known.insert(to, all);
    }
    known.get(to).cloned().unwrap_or_default()
}

/// Whether a fault makes its victims unavailable. Memory pressure does so only if it kills even an idle replica.
fn takes_down(scenario: &Scenario, fault: &ScheduledFault) -> bool {
    if fault.kind != Kind::MemoryStress {
        return fault.effect() != Effect::Slows;
    }
    let memory = fault.part.as_ref().and_then(|name| scenario.services.get(name)?.memory);
    memory.is_some_and(|memory| memory.base.count().saturating_add(fault.strength << 20) >= memory.limit.count())
}

/// The most replicas of `service` that `fault` can take down, out of the `replicas` that can serve a given request.
fn pods_lost(scenario: &Scenario, fault: &ScheduledFault, service: &str, replicas: u32) -> u32 {
    let regions = || scenario.regions_with(&scenario.services[service]);
    let zones = || regions().iter().map(|name| u32::from(scenario.regions[*name].zones)).sum::<u32>();
    match (fault.kind, fault.extent) {
        (Kind::LoseZone, _) => replicas.div_ceil(zones().max(1)),
        (Kind::LoseRegion, _) => replicas.div_ceil(regions().len().max(1) as u32),
        (Kind::Flush | Kind::Disconnect, _) | (_, Extent::Members(_) | Extent::Servers) => 0,
        // Count no lost pods if the service has a disruption budget, so that the drain is allowed and tests the budget.
        (Kind::Drain, _) if scenario.services[service].budget.is_some() => 0,
        (kind, _) if fault.part.as_deref() != Some(service) => {
            u32::from(matches!(kind, Kind::LoseNodes | Kind::Drain) && !scenario.nodes.is_empty())
        }
        (_, Extent::One | Extent::Pod(_)) => 1,
        (_, Extent::Percent(share)) => (replicas * share).div_ceil(100),
        (_, Extent::All) => replicas.max(1),
    }
}
