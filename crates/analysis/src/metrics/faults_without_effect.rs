//! Finds the faults and operator actions that had nothing to affect in a replication, for example because their target
//! was not in use.
//!
//! Whether a target was in use is decided per service, pair of services or component. A fault on an idle pod of a busy
//! service, or on a node without pods, is therefore not reported.

use gameday_engine::measure::chaos::AROUND;
use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::InjectionSpec;
use models::chaos::{FaultId, Hits, Named};
use models::metric_spec::Kind;
use models::requests::attribution::Mechanism;
use models::self_healing::Affected;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::Time;
use sim_core::metric_value::MetricValue;
use sim_core::miss::Miss;
use sim_core::results::DegradedPeriod;

use super::Replication;

/// One injection of a fault, or one execution of an action.
struct Firing<'a> {
    begun: Time,
    /// When the fault or action ended. Equal to `begun` if it was instantaneous.
    ended: Option<Time>,
    victims: u32,
    hit: &'a [Affected],
}

/// The `missed.*` metrics of the fault or action with this index in [`Layout::faults`].
pub(super) fn metrics(
    layout: &Layout<'_>,
    replication: &Replication,
    incidents: &[DegradedPeriod],
    (index, spec): (usize, &InjectionSpec<'_>),
) -> Vec<MetricValue> {
    let found = MissDetector { layout, replication, incidents, spec }.miss(index);
    let kind = if spec.people.is_some() { "action" } else { "fault" };
    let metric = |miss: &Miss| {
        let value = f64::from(found == Some(*miss));
        MetricValue::new(kind, &layout.faults[index], miss.metric(), "runs", value).counted().rare()
    };
    Miss::ALL.iter().map(metric).collect()
}

struct MissDetector<'a> {
    layout: &'a Layout<'a>,
    replication: &'a Replication,
    incidents: &'a [DegradedPeriod],
    spec: &'a InjectionSpec<'a>,
}

impl MissDetector<'_> {
    fn miss(&self, index: usize) -> Option<Miss> {
        let chaos = &self.replication.measure.chaos;
        // If the fault log is truncated, do not report that the fault hit nothing: an unrecorded injection may have hit
        // something.
        if chaos.is_truncated() {
            return None;
        }
        let faults = chaos.injections.iter().filter(|record| usize::from(record.fault.0) == index);
        let faults = faults.map(|record| Firing {
            begun: record.begun,
            ended: record.ended,
            victims: record.victims,
            hit: &record.hit,
        });
        let actions = chaos.actions.iter().filter(|record| usize::from(record.action.0) == index);
        let actions =
            actions.map(|record| Firing { begun: record.done, ended: record.ended, victims: record.victims, hit: &[] });
        let mut firings: Vec<Firing<'_>> = faults.chain(actions).collect();
        let pending = &self.replication.measure.cluster.pending_actions;
        if firings.is_empty() && pending.iter().any(|action| usize::from(action.0) == index) {
            return Some(Miss::NotApplied);
        }
        // Each test is a reason why an injection had no effect. Apply the tests in order, and discard the injections
        // that each one explains. If no injection is left, report the reason that explained the last ones.
        type Test<'t> = &'t dyn Fn(&Firing<'_>) -> bool;
        let tests: [(Miss, Test<'_>); 4] = [
            (Miss::NeverFired, &|firing| firing.begun >= self.replication.end || self.is_void(index, firing)),
            (Miss::NoTarget, &|firing| self.has_no_target(firing)),
            (Miss::WarmUp, &|firing| self.is_in_warm_up(firing)),
            (Miss::Unused, &|firing| self.is_unused(firing)),
        ];
        tests.into_iter().find_map(|(miss, explains)| {
            firings.retain(|firing| !explains(firing));
            firings.is_empty().then_some(miss)
        })
    }

    /// Whether a script has lifted its fault at once, or has kept it at the strength that has no effect.
    fn is_void(&self, index: usize, firing: &Firing<'_>) -> bool {
        if self.spec.when.is_scripted() && self.spec.what.at_once().is_none() && firing.ended == Some(firing.begun) {
            return true;
        }

        let Some(log) = self.replication.measure.chaos.strengths.get(&FaultId(index as u16)) else { return false };
        let Some(first) = log.partition_point(|(time, _)| *time <= firing.begun).checked_sub(1) else { return false };
        // Without an upper limit, as for a bandwidth, the lowest value is the strongest.
        let range = self.spec.what.build(&Default::default()).strengths().filter(|range| range.end().is_finite());
        let mut used = log[first..].iter().take_while(|(time, _)| *time < firing.ended.unwrap_or(self.replication.end));
        range.is_some_and(|range| used.all(|(_, strength)| strength == range.start()))
    }

    fn has_no_target(&self, firing: &Firing<'_>) -> bool {
        let has_members = !self.replication.measure.cluster.leaders.is_empty();
        firing.victims == 0
            && match self.spec.what.hits() {
                Hits::Messages | Hits::Calls | Hits::Named => {
                    self.spec.target.member.or(self.spec.from.member).is_some()
                }
                // If the scenario has Raft members, assume that a zone or region fault had a target. The members go
                // down with their zone, but are not counted among the fault's victims.
                Hits::Zones | Hits::Regions if has_members => false,
                // These faults can do harm even if they hit nothing at first, so report them as having no target only
                // if no incident followed. For example, an empty zone or region stays closed to new nodes, and a
                // brown-out also affects pods that start later.
                Hits::Zones | Hits::Regions | Hits::Nodes => !self.may_have_harmed(firing),
                Hits::Pods if self.spec.what.properties().always_hits_new_pods || self.affects_new_pods() => {
                    !self.may_have_harmed(firing)
                }
                Hits::Pods | Hits::Members | Hits::Seats => true,
            }
    }

    fn affects_new_pods(&self) -> bool {
        let scenario = self.layout.scenario;
        scenario.injections().zip(&scenario.faults).any(|(spec, fault)| spec.path == self.spec.path && fault.new_pods)
    }

    fn is_in_warm_up(&self, firing: &Firing<'_>) -> bool {
        let measured_from = self.replication.warm.0;
        let is_instant = firing.ended == Some(firing.begun);
        // A settings change or a release is instantaneous but remains in effect, so it does not count as having ended
        // during the warm-up.
        let remains = is_instant && (self.spec.people.is_some() || matches!(self.spec.what.names(), Named::Release(_)));
        let is_over = firing.begun < measured_from && firing.ended.is_some_and(|ended| ended <= measured_from);
        is_over && !remains && self.incidents.iter().all(|incident| incident.from_s.is_some())
    }

    fn is_unused(&self, firing: &Firing<'_>) -> bool {
        let (layout, InjectionSpec { target, from, .. }) = (self.layout, self.spec);
        // A target can matter even without requests, for example to other pods on its node. Do not report it as unused
        // if an incident followed, or if any workload has clients that stay connected.
        if self.may_have_harmed(firing) || layout.scenario.workloads.values().any(|workload| workload.clients.is_some())
        {
            return false;
        }
        let service = |name: &Option<String>| name.as_deref().map(|name| layout.service(name));
        let is_idle_pod = |victim: &Affected| match victim {
            Affected::Pod(set, _) => self.is_idle(layout.pods[usize::from(set.0)].service, firing),
            Affected::Node(_) => false,
        };
        match (self.spec.what.hits(), self.spec.what.names()) {
            (Hits::Named, Named::Emptied(component)) => self.is_idle_component(component),
            _ if target.component.as_deref().is_some_and(|name| self.is_idle_remote(name)) => true,
            // Stress in an idle pod is still taken from its node.
            (Hits::Pods, _) if self.spec.what.properties().stresses_node && !layout.scenario.nodes.is_empty() => false,
            (Hits::Pods, _) => {
                !firing.hit.is_empty()
                    && firing.hit.len() == firing.victims as usize
                    && firing.hit.iter().all(is_idle_pod)
            }
            (Hits::Messages | Hits::Calls, _) => match (service(&from.service), service(&target.service)) {
                (Some(a), Some(b)) if a != b && !self.are_connected(a, b) => true,
                (a, b) => a.into_iter().chain(b).any(|service| self.is_idle(service, firing)),
            },
            _ => false,
        }
    }

    /// Whether an incident began while this fault or action was in effect, or soon after.
    fn may_have_harmed(&self, firing: &Firing<'_>) -> bool {
        let from = firing.begun.as_secs_f64() - self.layout.scenario.step().as_secs_f64();
        let to = (firing.ended.unwrap_or(self.replication.end) + AROUND).as_secs_f64();
        let measured_from = self.replication.warm.0.as_secs_f64();
        self.incidents.iter().any(|incident| (from..=to).contains(&incident.from_s.unwrap_or(measured_from)))
    }

    /// Whether the service got no call and did no work while this fault or action was in effect.
    fn is_idle(&self, service: ServiceId, firing: &Firing<'_>) -> bool {
        let meter = &self.replication.measure.services[usize::from(service.0)];
        let until = firing.ended.filter(|ended| *ended > firing.begun).unwrap_or(self.replication.end);
        let overlaps = |end: Time| end > firing.begun && end < until + self.layout.scenario.step();
        // Never treat a consumer as idle: while it is down it gets no calls, although its queue has work for it.
        let consumes =
            self.layout.sites.iter().any(|site| site.callee == service && matches!(site.caller, Caller::Component(_)));
        let queries = self.replication.measure.cluster.mechanisms.get(&Mechanism::MetricQuery(service));
        let queries = queries.filter(|_| self.spec.what.properties().fails_metric_queries);
        !consumes
            && !queries.is_some_and(|times| times.iter().any(|at| overlaps(*at)))
            && !meter.calls.steps.iter().any(|step| overlaps(step.end) && step.begun > 0)
            && !meter.gauges[Gauge::Busy as usize].steps.iter().any(|(end, busy)| overlaps(*end) && *busy > 0.0)
    }

    /// Whether either service called the other directly, or may have done so through a component.
    fn are_connected(&self, a: ServiceId, b: ServiceId) -> bool {
        let sites = self.layout.sites.iter().zip(&self.replication.measure.sites);
        sites.filter(|(_, calls)| calls.begun > 0).any(|(site, _)| match site.caller {
            Caller::Service(caller) => [(a, b), (b, a)].contains(&(caller, site.callee)),
            Caller::Component(_) => [a, b].contains(&site.callee),
            Caller::Workload(_) | Caller::Probes => false,
        })
    }

    fn is_idle_remote(&self, name: &str) -> bool {
        self.layout.scenario.components[name].location().is_some() && self.is_idle_component(name)
    }

    fn is_idle_component(&self, name: &str) -> bool {
        let index = self.layout.scenario.components.get_index_of(name);
        let mut readings = index.iter().flat_map(|index| &self.replication.measure.components[*index]);
        readings.all(|meter| match meter.reading.kind {
            Kind::Level(_) => true,
            Kind::Count(_) | Kind::Loss(_) => meter.all.sum == 0,
            Kind::Share | Kind::Span => meter.all.mean().is_nan(),
        })
    }
}
