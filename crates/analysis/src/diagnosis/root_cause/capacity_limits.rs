//! Finds the limit that constrains the capacity of a service or component.
//!
//! A limit is named only if the measurements show that it was reached.

use gameday_loader::schema::{Group, Service};
use models::cluster::ReplicaSetId;
use models::component::ComponentId;
use models::requests::attribution::{Held, Kind, Part};
use models::requests::plan::SiteId;
use models::scale::Limits;
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence};

use super::chain::Chain;
use super::{Analysis, LIKELY, REPLICA_PRESENT, name};
use sim_core::stats::mean;

impl<'a> Analysis<'a> {
    pub(super) fn service(&self, id: ServiceId) -> &'a Service {
        &self.layout.scenario.services[usize::from(id.0)]
    }

    /// Extends `chain` with the limit that keeps a service from getting more capacity, if there is one.
    pub(super) fn explain_limit(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let is_limited = self.limit(id).is_some_and(|limit| chain.push(limit, Part::Service(id)));
        self.blocked_autoscaler(id).is_some_and(|cause| chain.push(cause, Part::Service(id))) || is_limited
    }

    /// Extends `chain` with the deeper cause that `explain` finds. If the service has reached a capacity limit, that
    /// limit is added before the deeper cause.
    pub(super) fn behind_limit(&self, chain: &mut Chain, id: ServiceId, explain: &dyn Fn(&mut Chain) -> bool) -> bool {
        match self.limit(id) {
            // If the HPA could not scale, blame that and look no further, because it should have absorbed the load.
            _ if self.blocked_autoscaler(id).is_some() => self.explain_limit(chain, id),
            Some(limit) => chain.push_if(limit, Part::Service(id), explain),
            None => explain(chain),
        }
    }

    pub(super) fn blocked_autoscaler(&self, id: ServiceId) -> Option<Cause> {
        let misled = || self.misled_autoscaler(id).filter(|_| self.autoscaler_maximum(id).is_none());
        self.blocked_hpa(id).or_else(misled)
    }

    pub(super) fn limit(&self, id: ServiceId) -> Option<Cause> {
        let cpu = || self.starvation(id).or_else(|| self.throttling(id));
        let pods = self.stall(id).or_else(|| self.unschedulable(id));
        pods.or_else(cpu).or_else(|| self.autoscaler_maximum(id))
    }

    /// Returns a cause if the service has pods that cannot be scheduled.
    pub(super) fn unschedulable(&self, id: ServiceId) -> Option<Cause> {
        let pending = self.replicas(id, |states| states.pending);
        let at = Part::Service(id);
        let mut unplaced = self.replication.unplaced.iter();
        let reason = unplaced.find(|(set, ..)| self.layout.pods[usize::from(set.0)].service == id);
        let reason = reason.map(|(.., unfit)| unfit.to_string().trim_end_matches('.').to_owned());
        let evidence = [format!("{pending:.0} pending on average")].into_iter().chain(reason).map(Evidence::Seen);
        let claim = format!("pods of {} cannot be scheduled", name(self.layout, at));
        (pending > REPLICA_PRESENT).then(|| self.finding(CauseKind::Unschedulable, at, claim, evidence.collect()))
    }

    /// Returns a cause if the service's autoscaler is at its maximum for much of the period.
    pub(super) fn autoscaler_maximum(&self, id: ServiceId) -> Option<Cause> {
        let service = self.service(id);
        let at = Part::Service(id);
        let within = self.time(self.during.start)..=self.time(self.during.end);
        let at_maximum = |(group, set): (Group, ReplicaSetId)| {
            let Limits { max, .. } = group.autoscaler.as_ref().unwrap_or(&service.autoscaler).limits()?;
            let counts = self.measure.cluster.replica_sets.get(usize::from(set.0))?.counts.iter();
            let counts = counts.filter(|(time, ..)| within.contains(&time.as_secs_f64()));
            // Require the ready count to reach the maximum too: while new pods are still starting, the maximum is not
            // the constraint.
            let share = mean(counts.map(|(_, desired, ready)| f64::from(u8::from(*desired.min(ready) >= max))));
            (share >= LIKELY).then_some(max)
        };
        let max = service.all_groups().into_iter().zip(self.layout.pods_of(id)).find_map(at_maximum)?;
        let noun = if max == 1 { "replica" } else { "replicas" };
        let claim = format!("the autoscaler of {} is at its maximum of {max} {noun}", name(self.layout, at));
        Some(self.finding(CauseKind::AutoscalerMaximum, at, claim, Vec::new()))
    }

    /// The limit on a service's connections.
    pub(super) fn connection_limit(&self, id: ServiceId) -> Option<Evidence> {
        self.service(id).connections.map(|most| Evidence::Seen(format!("the limit is {most} per replica")))
    }

    /// Reports the size of a pool or lock as evidence, if enough of it was in use for the size to matter.
    pub(super) fn size_limit(&self, id: ComponentId) -> Option<Evidence> {
        let limit = self.properties_of(id).holders?;
        let size = limit.effective_size;
        let held: f64 = self.holders(Held::Place(Part::Component(id))).map(|(_, count)| count).sum();
        let each = if limit.is_shared { "" } else { " per replica" };
        let is_reached = held >= LIKELY * (size * self.during.len()) as f64;
        is_reached.then(|| Evidence::Seen(format!("its size is {size}{each}")))
    }

    /// Reports, as evidence of rate limiting, the rate of calls from the call site `site` and the rate that its limiter
    /// admits.
    pub(super) fn rate_limit(&self, site: SiteId) -> Option<Evidence> {
        let failures = self.steps().iter().flat_map(|step| &step.holders);
        let throttled = failures.filter(|(holder, _)| {
            holder.held == Held::Failure(site)
                && holder.kept_by.is_some_and(|cause| cause.kind == Kind::Throttled && cause.site == Some(site))
        });
        let rejected = throttled.map(|(_, count)| *count as f64).sum::<f64>() / self.seconds(&self.during);
        let demand = self.attempts(&[site], &self.during);
        (0.0 < rejected && rejected < demand).then_some(Evidence::Load { capacity: demand - rejected, demand })
    }
}
