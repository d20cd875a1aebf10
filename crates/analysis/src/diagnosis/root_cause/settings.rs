//! Names the settings that turn an event into harm, such as the missing disruption budget in a drain.

use gameday_loader::schema::Service;
use models::self_healing::{Affected, Cause};
use models::service::ServiceId;
use sim_core::root_cause::Evidence;
use sim_core::{Recordings, SimDuration};

use super::Analysis;

impl Analysis<'_> {
    /// The settings of a service that let its pods terminate for the reason `cause`.
    pub(super) fn settings_behind_terminations(&self, id: ServiceId, cause: Cause) -> Vec<Evidence> {
        let service = self.service(id);
        let seen = match cause {
            Cause::NodeLost | Cause::Reclaimed => vec![self.shared_placement(id)],
            Cause::Drained => {
                let lacks = match service.replica_count() {
                    1 => Some("it has one replica"),
                    _ => service.budget.is_none().then_some("it has no PodDisruptionBudget"),
                };
                vec![lacks.map(str::to_owned), self.shared_placement(id)]
            }
            Cause::NodePressure => vec![Some(match service.pod.memory.filter(|request| request.count() > 0) {
                Some(request) => format!("they request {request} of memory"),
                None => "they request no memory".to_owned(),
            })],
            Cause::LivenessProbe | Cause::StartupProbe if self.slow_start(id).is_none() => {
                vec![self.patience(id, cause)]
            }
            _ => Vec::new(),
        };
        seen.into_iter().flatten().chain(self.slow_start(id)).map(Evidence::Seen).collect()
    }

    /// Says that a probe restarts the new pods of a service before they have started, whatever ended the old ones.
    fn slow_start(&self, id: ServiceId) -> Option<String> {
        let Service { probes, pod, .. } = self.service(id);
        let probe = probes.startup.as_ref().or(probes.liveness.as_ref())?;
        let allowed = probe.initial_delay + probe.period.scale(f64::from(probe.failure_threshold.saturating_sub(1)));
        let startup = pod.startup.as_ref()?.mean(&Recordings::default())?;
        // The first probe can come up to one period late.
        (startup > (allowed + probe.period).as_secs_f64()).then(|| match probes.startup {
            Some(_) => format!("its startup probe allows {allowed} to start"),
            None => format!("its liveness probe allows {allowed} to start, and there is no startup probe"),
        })
    }

    /// Quotes the settings of the probe that restarts a service's pods.
    fn patience(&self, id: ServiceId, cause: Cause) -> Option<String> {
        let Service { probes, pod, .. } = self.service(id);
        let probe = if cause == Cause::StartupProbe { probes.startup.as_ref() } else { probes.liveness.as_ref() }?;
        let lacks =
            if probes.startup.is_none() && pod.warm_up.is_some() { ", and there is no startup probe" } else { "" };
        Some(format!("its timeout is {} and its failure threshold {}{lacks}", probe.timeout, probe.failure_threshold))
    }

    /// Says that one fault took all the replicas of a service, if they had the same node.
    fn shared_placement(&self, id: ServiceId) -> Option<String> {
        let replicas = self.service(id).replica_count() as usize;
        let (from, to) = (self.time(self.during.start), self.time(self.during.end));
        let mut of_one_node = self.measure.chaos.injections.iter().filter(|own| {
            let is_current = own.begun.as_secs_f64() <= to && own.ended.is_none_or(|ended| ended.as_secs_f64() >= from);
            is_current && own.reach.nodes.len() == 1
        });
        let is_own = |(set, serial): &&(_, _)| self.is_pod_of(Affected::Pod(*set, *serial), id);
        let is_shared = replicas > 1 && of_one_node.any(|own| own.reach.pods.iter().filter(is_own).count() >= replicas);
        is_shared.then(|| "they all ran on one node, which no required `spread` or `apart` rule prevents".to_owned())
    }

    /// Says that deleted pods stop before their load balancer stops sending them requests, if pods were deleted.
    pub(super) fn early_stop(&self, id: ServiceId) -> Option<Evidence> {
        let (service, cluster) = (self.service(id), self.layout.scenario.cluster());
        let lag = service.routing.endpoint_lag.as_ref().unwrap_or(&cluster.endpoint_lag).mean(&Recordings::default())?;
        let pre_stop = service.pod.termination.pre_stop;
        let within = self.time(self.during.start) - lag..=self.time(self.during.end);
        let is_own = |set: u16| self.layout.pods[usize::from(set)].service == id;
        let mut scalings = self.measure.cluster.scalings.0.iter().filter(|(at, _)| within.contains(&at.as_secs_f64()));
        let mut releases = self.measure.releases.releases.iter().filter(|(release, _)| {
            let settings = self.layout.scenario.releases.get(usize::from(release.0));
            settings.is_some_and(|own| self.layout.service(&own.service) == id)
        });
        let was_deleted = scalings.any(|(_, own)| is_own(own.replica_set.0) && own.to < own.from)
            || self.incidents(id, &self.during).iter().any(|(cause, _)| *cause == Cause::Drained)
            || releases.any(|(_, meter)| {
                meter.began.is_some_and(|began| began.as_secs_f64() <= *within.end())
                    && meter.ended.is_none_or(|(ended, _)| ended.as_secs_f64() >= *within.start())
            });
        let is_early = pre_stop.as_secs_f64() < lag && !self.layout.scenario.keeps_data(service);
        let lag = SimDuration::from_millis(100 * (10.0 * lag).round() as u64);
        (was_deleted && is_early)
            .then(|| Evidence::Seen(format!("deleted pods get requests for {lag}, but `pre_stop` is {pre_stop}")))
    }
}
