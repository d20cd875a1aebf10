//! Adds faults, operator actions and steady-state checks to a world, and locates the remote components that they affect.

use gameday_loader::schema::{Fault, SteadyState, Target};
use models::chaos::{self, BuildContext, Disruption, Role, SlowResponse};
use models::component::Host;
use models::place::{NodeId, RegionId, ZoneId};
use models::world::World;
use sim_core::SimDuration;

use super::Assembly;

impl Assembly<'_> {
    /// Adds the faults, followed by the operator actions, from the one with the index `first`.
    pub(super) fn add_faults(&self, world: &mut World, distances: &[Vec<SimDuration>], first: usize) {
        let changes = self.changes(distances);
        let context = BuildContext { changes, ..self.layout.chaos_context(self.inputs) };
        for (index, (spec, title)) in self.scenario.injections().zip(&self.layout.faults).enumerate().skip(first) {
            // A fault's random stream depends on its title, not its index, so adding another fault does not change it.
            let mut fault = chaos::Fault::new(title, spec.what, spec.when, &context, self.seed);
            (fault.target, fault.from) = (self.target(spec.target), self.target(spec.from));
            if fault.schedule.is_per_candidate() {
                fault.target.count = Some(1);
            }
            (fault.target_role, fault.from_role) = (role(spec.target), role(spec.from));
            fault.target_member = spec.target.member.filter(|_| spec.target.is_outside_pods());
            fault.from_member = spec.from.member.filter(|_| spec.from.is_outside_pods());
            fault.affects_new_pods = self.scenario.faults.get(index).is_some_and(|fault| fault.new_pods);
            fault.lasts = spec.lasts;
            if let Some(duration) = spec.random_duration {
                let rng = self.seed.stream(&format!("fault/{title}/durations"));
                fault.random_duration = Some((duration.sampler(&self.inputs.recordings), rng));
            }
            fault.until = spec.until.map(|trigger| trigger.resolve(&context));
            if let Some(Fault { what: Disruption::Slow(slow), whole: true, .. }) = self.scenario.faults.get(index) {
                fault.disruption = Box::new(SlowResponse::new(*slow));
            }
            if let Some(restart) = self.scenario.faults.get(index).and_then(Fault::restart_time) {
                fault.at_once = false;
                fault.lasts = Some(restart);
            }
            let id = world.add_fault(match spec.people {
                Some((act, takes)) => fault.by_operator(act, takes.sampler(&self.inputs.recordings)),
                None => fault,
            });
            if let Some(status) = self.scenario.faults.get(index).and_then(|fault| fault.status) {
                world.set_fault_status(id, status);
            }
            if let Some(action) = index.checked_sub(self.scenario.faults.len()).map(|at| &self.scenario.actions[at]) {
                let services = self.scenario.services_changed_by(action);
                world.set_action_services(id, services.iter().map(|name| self.layout.service(name)).collect());
                if let Some(name) = self.scenario.gitops_service_of(action) {
                    world.set_change_route(id, self.layout.service(&name), action.via.unwrap_or_default());
                }
            }
            if let Some(container) = &spec.target.container {
                world.set_target_container(id, container);
            }
        }
        if self.scenario.guard {
            world.guard_chaos();
        }
    }

    pub(super) fn locate_components(&self, world: &mut World) {
        for (name, component) in &self.scenario.components {
            if let Some(timeout) = component.client_timeout() {
                world.set_client_timeout(self.layout.component(name), timeout);
            }
            let Some(location) = component.location() else { continue };
            let mut host = Host::default();
            if let Some(region) = self.scenario.region_of_component(name) {
                host.region = self.layout.region(region);
                host.zones = self.layout.zones(host.region).into_iter().map(|(_, zone)| zone).collect();
            }
            if let Some(zone) = location.zone {
                host.zones = vec![host.zones.get(usize::from(zone)).copied().unwrap_or(ZoneId(zone))];
            }
            host.adds_distance = !location.is_default();
            world.locate_component(self.layout.component(name), host);
        }
    }

    pub(super) fn check(&self, check: &SteadyState) -> chaos::SteadyState {
        match &check.workload {
            Some(workload) => chaos::SteadyState::Requests {
                workload: self.layout.workload(workload),
                good: check.good.expect("a validated request check has a target").fraction(),
                within: check.within,
                window: check.window(),
            },
            None => chaos::SteadyState::Ready {
                service: self.layout.service(check.service.as_ref().expect("a validated check has a subject")),
                least: check.ready.expect("a validated replica check has a count"),
            },
        }
    }

    fn target(&self, target: &Target) -> chaos::Target {
        let layout = &self.layout;
        let region = target.region.as_ref().map(|name| layout.region(name));
        let zone = target.zone_number().map(|zone| match self.scenario.regions.is_empty() {
            true => ZoneId(zone),
            false => layout.zones(region.unwrap_or(RegionId(0)))[usize::from(zone)].1,
        });
        chaos::Target {
            service: target.service.as_ref().map(|name| layout.service(name)),
            replica_sets: (!target.labels.is_empty() || target.version.is_some()).then(|| layout.labelled(target)),
            pod: target.pod,
            workload: target.workload.as_ref().map(|name| layout.workload(name)),
            component: target.component.as_ref().map(|name| layout.component(name)),
            region,
            zone,
            pool: target.pool.as_ref().map(|name| layout.pool(name)),
            node: target.node_number().map(NodeId),
            count: target
                .count
                .or(target.member.filter(|_| target.percent.is_none() || target.is_outside_pods()).map(|_| 1)),
            share: target.percent.map(|percent| percent.fraction()),
        }
    }
}

/// The role in a database that one side of a fault asks for.
fn role(side: &Target) -> Role {
    Role { member: side.member.filter(|_| !side.is_outside_pods()), shard: side.shard }
}
