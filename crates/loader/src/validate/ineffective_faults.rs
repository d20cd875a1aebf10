//! Warns about faults that cannot affect their targets, and about traffic that a network fault does not reach.
//!
//! These warnings come from static checks of the scenario. Faults that matched no target at run time are reported after
//! the run.

use models::chaos::{Disruption, Hits, Impact, Prerequisite, Properties, ReplicationReach};
use models::component::Component;
use models::policy::CallPolicy;
use models::requests::attribution::Kind;
use sim_core::Distribution;

use super::late_heartbeats::{NO_FAILOVER, may_cause_failover, may_expel_consumers, worst_impacts};
use crate::inputs::Inputs;
use crate::layout::{Caller, Layout, each_call};
use crate::schema::{Fault, Scenario, Service, Step, Target, split_reference, walk};
use crate::text::{Code, Problem};

/// Up to this drift, a lease lasts about as long as it should.
const HARMLESS_DRIFT: f64 = 0.1;
/// Up to this slowdown, a modest server still handles 100 messages per second.
const HARMLESS_SLOWDOWN: f64 = 50.0;

/// Returns a warning for each fault that can have no effect, or whose effect is only partly modelled. The scenario must
/// be valid.
pub fn ineffective_faults(scenario: &Scenario) -> Vec<Problem> {
    by_fault(scenario, &Inputs::default()).into_iter().map(|(_, problem)| problem).collect()
}

/// The warnings of [`ineffective_faults`], each with the index of its fault.
pub(super) fn by_fault(scenario: &Scenario, inputs: &Inputs) -> Vec<(usize, Problem)> {
    if scenario.faults.is_empty() {
        return Vec::new();
    }
    let layout = Layout::of(scenario);
    let mut calls = Calls::default();
    each_call(scenario, &mut |caller, to, policies| {
        calls.links.push((caller, split_reference(to).0.to_owned()));
        calls.have_deadlines |= policies.iter().any(|policy| matches!(policy, CallPolicy::Deadline(_)));
    });
    let mut problems = Vec::new();
    for (index, fault) in scenario.faults.iter().enumerate() {
        let check =
            EffectCheck { scenario, layout: &layout, calls: &calls, fault, properties: fault.what.properties() };
        let path = format!("faults[{index}].what");
        let kind = fault.what.name();
        if let Some((reason, help)) = check.no_effect() {
            problems.push((
                index,
                Problem::new(Code::Unmeasured, path, format!("{kind} has no effect: {reason}")).help(help),
            ));
        } else if let Some((name, help)) = check.unaffected_replication() {
            let message = format!("the effect of {kind} on the replication of {name} is not modelled");
            problems.push((index, Problem::new(Code::Unmeasured, path, message).help(help)));
        } else if let Some(name) = check.unaffected_heartbeats() {
            let message =
                format!("the effect of {kind} on the heartbeats of the consumers of {name:?} is not modelled");
            let help = "use Partition to test consumers that time out";
            problems.push((index, Problem::new(Code::Unmeasured, path, message).help(help)));
        } else if let Some(name) = check.unaffected_leases() {
            let message = format!("the effect of a drifting clock on the leases in {name:?} is not modelled");
            let help = "change the store's `lease` by the same factor instead";
            problems.push((index, Problem::new(Code::Unmeasured, path, message).help(help)));
        } else if check.may_saturate_control_plane() {
            let message = format!("{kind} may saturate a member of the control plane, whose capacity is not modelled");
            let help = "use Pause for a member that cannot keep up, or Latency for one that can";
            problems.push((index, Problem::new(Code::Unmeasured, path, message).help(help)));
        } else if check.spares_waits(inputs) {
            let message = "Slow stretches only CPU time, but the target also waits, in its `Sleep` steps";
            let help = "to slow down the whole response, add `whole: true` to the fault";
            problems.push((index, Problem::new(Code::Unmeasured, path, message).help(help)));
        } else if let Some(name) = check.unaffected_pool() {
            let message = format!("{kind} does not affect calls on the open connections of {name:?}");
            let help = match check.properties.fails_calls_with(Kind::Unresolved) {
                true => "pools resolve no names in the model; use Partition to cut them off",
                false => "add a Disconnect fault to make the pool open new connections",
            };
            problems.push((index, Problem::new(Code::Unmeasured, path, message).help(help)));
        }
    }
    problems
}

/// Whether a component orders writes by the clocks of its replicas.
fn has_timestamps(component: &Component) -> bool {
    component.properties().data.is_some_and(|data| data.has_timestamps)
}

/// The calls of a scenario.
#[derive(Default)]
struct Calls {
    /// Each call as (caller, name of the called service).
    links: Vec<(Caller, String)>,
    have_deadlines: bool,
}

struct EffectCheck<'a> {
    scenario: &'a Scenario,
    layout: &'a Layout<'a>,
    calls: &'a Calls,
    fault: &'a Fault,
    properties: Properties,
}

impl EffectCheck<'_> {
    /// If the fault cannot have any effect, returns the reason and a suggested fix.
    fn no_effect(&self) -> Option<(&'static str, &'static str)> {
        let Fault { target, from, .. } = self.fault;
        if let Some(name) = target.component.as_ref().or(from.component.as_ref()) {
            return self.no_effect_on_component(name);
        }
        if target.is_outside_pods() || from.is_outside_pods() {
            return None;
        }
        // Do not warn about a fault that targets a sidecar: validation has already checked that it can affect that
        // sidecar.
        let is_named = |service: &Service| {
            service.pod.sidecars().any(|(_, sidecar)| target.container.as_ref() == Some(&sidecar.name))
        };
        if self.any_service(|_, service| is_named(service)) {
            return None;
        }
        let (is_inert, reason, help) = match self.properties.needs? {
            Prerequisite::Sleep if self.has_replicated_disks() => return None,
            Prerequisite::Sleep => (
                !self.has_step(|step| matches!(step, Step::Sleep(_))),
                "it slows down `Sleep` steps, and the target has none",
                "model disk I/O as a `Sleep` step, or use Slow",
            ),
            Prerequisite::Cpu if self.is_cpu_observed() => return None,
            Prerequisite::Work | Prerequisite::Cpu => (
                !self.has_step(|step| {
                    matches!(step, Step::Work(_) | Step::RecordedWork)
                        || self.fault.whole && matches!(step, Step::Sleep(_))
                }) && !self.uses(|used| used.footprint().is_some() || used.divides(1).is_some()),
                "it slows down `Work` steps, and the target has none",
                "for `Sleep` steps, use Slow with `whole: true`, or Latency",
            ),
            Prerequisite::Clock => (
                !self.calls.have_deadlines && !self.uses(has_timestamps),
                "the target's clock matters only for deadlines and writes to a `Quorum` database, and there are none",
                "add a `Deadline` policy to a call, or target a Store: `target: (component: …)`",
            ),
            Prerequisite::Connections => (
                !self.any_service(|name, _| self.has_connections(name)),
                "the target has no persistent connections",
                "add a Pool, or a workload with `clients`; use Crash to reset requests in flight",
            ),
            Prerequisite::Requests | Prerequisite::NewCalls if target.workload.is_some() => {
                (true, "it affects requests, and a workload receives only responses", "put the workload in `from`")
            }
            Prerequisite::Requests => (
                target.service.is_some() && !self.any_service(|name, _| self.is_called(name) || self.has_queue(name)),
                "no workload, service or queue sends requests to the target",
                "call the target, or use Crash, which also makes the consumers of a Stream process records again",
            ),
            Prerequisite::NewCalls => (
                target.service.is_some() && !self.any_service(|name, _| self.is_called(name)),
                "no workload or service calls the target",
                "consumers connect to their broker; use ExpiredCertificate or Partition with `target: (component: …)`",
            ),
            // Validation has rejected a fault that lacks this.
            Prerequisite::ApiCapacity | Prerequisite::Primary => return None,
        };
        is_inert.then_some((reason, help))
    }

    /// Whether the target is a whole zone or region in a scenario with Raft members.
    fn has_replicated_disks(&self) -> bool {
        let Target { region, zone, .. } = self.fault.target.clone();
        let has_store = self.scenario.components.values().any(|component| component.group().is_some());
        let is_located = region.is_some() || zone.is_some();
        has_store && is_located && self.fault.target == Target { region, zone, ..Target::default() }
    }

    /// Whether the target's CPU usage matters to other pods, an autoscaler or an alert.
    fn is_cpu_observed(&self) -> bool {
        !self.scenario.nodes.is_empty()
            || self.scenario.monitoring.is_some()
            || self.any_service(|_, service| service.autoscaler != Service::default().autoscaler)
    }

    fn no_effect_on_component(&self, name: &str) -> Option<(&'static str, &'static str)> {
        let uses = |steps: &Vec<Step>| self.scenario.uses(steps, name).next().is_some();
        let is_used = self.scenario.services.values().any(|service| service.endpoints.values().any(uses));
        if self.scenario.components[name].location().is_some() && !is_used {
            return Some(("no endpoint uses the component", "add a `Use` step, or remove the fault"));
        }
        let is_source = self.fault.from.component.is_some() && self.properties.needs == Some(Prerequisite::NewCalls);
        is_source.then_some(("a component opens no connections", "put the component in `target`"))
    }

    /// Whether this is a `Slow` fault on a service that spends most of its time in `Sleep` steps, which `Slow` does not
    /// lengthen. Any such step counts in a calibrated scenario, because the user did not choose the split.
    ///
    /// Returns false if a matching `DiskStress` fault accompanies it, because that fault does lengthen them.
    fn spares_waits(&self, inputs: &Inputs) -> bool {
        let Fault { what: Disruption::Slow(slow), target, when, lasts, until, .. } = self.fault else { return false };
        let slows_waits = |other: &Fault| {
            matches!(other.what, Disruption::DiskStress(disk) if disk.0 >= slow.0)
                && (&other.target, &other.when, &other.lasts, &other.until) == (target, when, lasts, until)
        };
        let mean = |time: &Distribution| {
            let is_known = !inputs.files.is_empty() || time.recordings().into_iter().next().is_none();
            is_known.then(|| time.mean(&inputs.recordings)).flatten().unwrap_or(0.0)
        };
        let mostly_waits = |steps: &Vec<Step>| {
            let mut surplus = 0.0;
            walk("", steps, &mut |_, step| match step {
                Step::Sleep(time) => surplus += mean(time),
                Step::Work(time) => surplus -= mean(time),
                _ => {}
            });
            surplus > 0.0
        };
        (self.scenario.calibration.is_some() || self.any_service(|_, own| own.endpoints.values().all(mostly_waits)))
            && !target.is_outside_pods()
            && !self.fault.whole
            && self.has_step(|step| matches!(step, Step::Sleep(_)))
            && !self.scenario.faults.iter().any(slows_waits)
    }

    /// Whether this fault takes nearly all CPU from a Raft member of the control plane.
    fn may_saturate_control_plane(&self) -> bool {
        let target = &self.fault.target;
        let is_severe = |impact: &Impact| matches!(impact, Impact::Slowdown(factor) if *factor > HARMLESS_SLOWDOWN);

        target.is_outside_pods()
            && target.component.is_none()
            && matches!(self.properties.needs, Some(Prerequisite::Work | Prerequisite::Cpu))
            && self.properties.impacts.iter().any(is_severe)
    }

    /// Finds a store with leases, if this fault makes the clocks of its members drift far.
    fn unaffected_leases(&self) -> Option<&String> {
        let Disruption::ClockSkew(skew) = &self.fault.what else { return None };
        let name = self.fault.target.component.as_ref().filter(|_| skew.drift.fraction() > HARMLESS_DRIFT)?;

        let elects = self
            .scenario
            .components
            .values()
            .any(|component| component.divides(1).is_some_and(|division| division.elected_by == Some(name)));
        let locks = self.has_step(
            |step| matches!(step, Step::Use(usage) if usage.of == *name && usage.to.as_deref() == Some("lock")),
        );
        (elects || locks).then_some(name)
    }

    /// Finds a connection pool to the target service, if this is a DNS or certificate fault. Pooled connections bypass
    /// such faults.
    fn unaffected_pool(&self) -> Option<&String> {
        let service = self.fault.target.service.as_deref()?;
        let (name, _) = self.scenario.components.iter().find(|(_, pool)| pool.connects_to() == Some(service))?;
        (self.properties.needs == Some(Prerequisite::NewCalls)).then_some(name)
    }

    /// Finds a component whose replication traffic this network fault selects but does not affect in the simulation.
    /// Returns the component with a suggested fix.
    fn unaffected_replication(&self) -> Option<(String, &'static str)> {
        let Fault { what, target, from, .. } = self.fault;
        let reaches = self.properties.reaches;
        if what.hits() != Hits::Messages || reaches == ReplicationReach::Everything {
            return None;
        }
        self.scenario.components.iter().find_map(|(name, component)| {
            let help = if let Some(group) = component.group() {
                let seats = self.layout.member_locations(group);
                let selects = |side: &Target| {
                    let others = Target { component: None, region: None, zone: None, ..side.clone() };
                    let region = side.region.as_deref().map(|region| self.layout.region(region));
                    others == Target::default()
                        && side.component.as_ref().is_none_or(|wanted| wanted == name)
                        && (region.is_none() || seats.iter().flatten().any(|seat| Some(seat.0) == region))
                };
                (reaches == ReplicationReach::Nothing && group.members > 1 && selects(target) && selects(from))
                    .then_some("only Latency, Loss, Reordering and Partition affect the messages between its members")
            } else {
                let selects = |side: &Target| {
                    let mut services = self.services(side).into_iter().map(|(_, service)| service);
                    side.workload.is_none()
                        && !side.is_outside_pods()
                        && services.any(|host| self.scenario.keeps(host, name) && self.is_replicated(host, name, side))
                };
                let help = if reaches == ReplicationReach::Nothing {
                    Some("only Latency, Loss, Reordering and Partition affect the messages between its replicas")
                } else {
                    may_cause_failover(component, &self.properties.impacts).then_some(NO_FAILOVER)
                };
                help.filter(|_| selects(target) && selects(from))
            };
            help.map(|help| (format!("{name:?}"), help))
        })
    }

    /// Finds a broker whose consumers this network fault may keep from sending heartbeats in time.
    fn unaffected_heartbeats(&self) -> Option<&String> {
        let Fault { what, target, from, .. } = self.fault;
        let mut brokers = self.scenario.components.iter().filter(|_| what.hits() == Hits::Messages);
        let (name, _) = brokers.find(|(name, component)| {
            let has_broker = |side: &Target| {
                let is_place = Target { region: None, zone: None, ..side.clone() } == Target::default();
                is_place || side.component.as_ref() == Some(name)
            };
            let has_consumer = |side: &Target| {
                let consumes = |service: &str| component.calls().iter().any(|(_, to)| split_reference(to).0 == service);
                side.workload.is_none()
                    && !side.is_outside_pods()
                    && self.services(side).iter().any(|(name, _)| consumes(name))
            };
            may_expel_consumers(component, &worst_impacts(what))
                && (has_broker(target) && has_consumer(from) || has_broker(from) && has_consumer(target))
        })?;
        Some(name)
    }

    /// Whether the service `host` keeps several copies of each shard of `database`. If the fault selector `side` names
    /// a region, the service must also run there.
    fn is_replicated(&self, host: &Service, database: &str, side: &Target) -> bool {
        let shards = self.scenario.division(database).map_or(1, |division| u32::from(division.shards));
        host.replica_count() > shards
            && side.region.as_deref().is_none_or(|region| self.scenario.regions_with(host).contains(&region))
    }

    /// The services whose pods a selector can match.
    fn services(&self, selector: &Target) -> Vec<(&String, &Service)> {
        let is_labelled = !selector.labels.is_empty() || selector.version.is_some();
        let sets = is_labelled.then(|| self.layout.labelled(selector));
        let is_in = |name: &String, sets: &Vec<_>| {
            self.layout.pods_of(self.layout.service(name)).any(|set| sets.contains(&set))
        };
        let named = self.scenario.services_named(selector.service.as_deref());
        named.filter(|(name, _)| sets.as_ref().is_none_or(|sets| is_in(name, sets))).collect()
    }

    fn any_service(&self, test: impl Fn(&str, &Service) -> bool) -> bool {
        self.services(&self.fault.target).into_iter().any(|(name, service)| test(name, service))
    }

    fn has_step(&self, test: impl Fn(&Step) -> bool) -> bool {
        self.any_service(|_, service| {
            let mut found = false;
            service.endpoints.values().for_each(|steps| walk("", steps, &mut |_, step| found |= test(step)));
            found
        })
    }

    fn uses(&self, test: impl Fn(&Component) -> bool) -> bool {
        self.has_step(|step| matches!(step, Step::Use(usage) if test(&self.scenario.components[&usage.of])))
    }

    fn is_called(&self, service: &str) -> bool {
        let mut links = self.calls.links.iter();
        links.any(|(caller, to)| to == service && matches!(caller, Caller::Workload(_) | Caller::Service(_)))
    }

    /// Whether a component other than a partitioned log sends requests to the service.
    fn has_queue(&self, service: &str) -> bool {
        let mut senders =
            self.scenario.components.values().filter(|component| component.properties().partitions().is_none());
        senders.any(|sender| sender.calls().iter().any(|(_, to)| split_reference(to).0 == service))
    }

    fn has_connections(&self, service: &str) -> bool {
        let mut clients = self.scenario.workloads.values().filter(|workload| workload.clients.is_some());
        self.scenario.components.values().any(|component| component.connects_to() == Some(service))
            || self.scenario.connection_uses().iter().any(|connection| connection.to == service)
            || clients.any(|workload| workload.targets().iter().any(|(_, to)| split_reference(to).0 == service))
    }
}
