//! Validates a service's `routing`, and rejects settings that could have no effect.

use std::collections::BTreeSet;

use models::balance::Locality;

use super::Check;
use crate::schema::replicas_max;
use crate::schema::{Scenario, Service, split_reference, walk};
use crate::text::{Code, Problem, key};

impl Check<'_> {
    pub(super) fn routing(&mut self, path: &str, service: &Service) {
        if let Some(locality) = service.routing.locality {
            self.locality(&format!("{path}.locality"), service, locality);
        }
        if let Some(slow_start) = service.routing.slow_start {
            let path = format!("{path}.slow_start");
            self.model(&path, slow_start.validate());
            self.slow_start_balancer(&path, service);
        }
        if let Some(lag) = &service.routing.endpoint_lag {
            let path = format!("{path}.endpoint_lag");
            self.distribution(&path, lag);
            if service.proxy.is_some_and(|proxy| proxy.check.is_some()) {
                self.invalid(&path, "`endpoint_lag` has no effect with `proxy.check`, which detects replicas itself");
            }
        }
    }

    fn locality(&mut self, path: &str, service: &Service, locality: Locality) {
        let regions = &self.scenario.regions;
        let is_failover = locality == Locality::Failover;
        let (message, help) = if regions.values().map(|region| u64::from(region.zones)).sum::<u64>() < 2 {
            ("same-zone routing has no effect with a single zone", "add `regions: { \"main\": (zones: 3) }`")
        } else if is_failover && service.outliers.is_none() && service.health.is_none() {
            (
                "`Failover` requires `outliers` or `health`; without outlier detection, Istio ignores locality",
                "set the service's `outliers`, or use `PreferClose`",
            )
        } else if !(self.is_called_by_service(service) || is_failover && regions.len() > 1) {
            (
                "same-zone routing has no effect, because no service calls this one and workloads have no zone",
                "add the calling service or ingress gateway to the scenario",
            )
        } else {
            return;
        };
        self.advise(Code::InvalidValue, path, message, help);
    }

    /// Whether any service in the scenario calls `service`, directly or through a connection pool.
    fn is_called_by_service(&self, service: &Service) -> bool {
        let called = self.called_by_services.get_or_init(|| {
            let Scenario { services, components, .. } = self.scenario;
            let mut called: BTreeSet<&str> =
                components.values().filter_map(|component| component.connects_to()).collect();
            for steps in services.values().flat_map(|caller| caller.endpoints.values()) {
                walk("", steps, &mut |_, step| {
                    called.extend(step.calls().iter().map(|call| split_reference(&call.to).0))
                });
            }
            called.into_iter().filter_map(|name| services.get(name)).map(std::ptr::from_ref).collect()
        });
        called.contains(&std::ptr::from_ref(service))
    }

    fn slow_start_balancer(&mut self, path: &str, service: &Service) {
        let has_weights = service.groups.windows(2).any(|pair| pair[0].weight != pair[1].weight);
        match service.balancer.with_slow_start() {
            Err(name) => {
                let message = format!("the balancer {name} does not support slow start");
                let help = "use `RoundRobin`, `LeastConnections`, `PowerOfChoices`, `Random` or a weighted round robin";
                self.advise(Code::InvalidValue, path, message, help);
            }
            Ok(adapted) if has_weights && adapted != service.balancer => {
                let message = "slow start changes weights, but RoundRobin ignores the weights of `groups`";
                self.advise(Code::InvalidValue, path, message, "use `DeadlineRoundRobin`, or equal weights");
            }
            Ok(_) => {}
        }
    }
}

/// Returns a warning for each service whose outlier detection can eject no replica. Envoy's and Istio's default limit of
/// 10% has this effect below ten replicas.
pub fn blocked_ejections(scenario: &Scenario) -> Vec<Problem> {
    let warning = |(name, service): (&String, &Service)| {
        let most = service.outliers.as_ref()?.share_max;
        let replicas = replicas_max(service);
        (most.fraction() * f64::from(replicas) < 1.0).then(|| {
            let message = format!("no replica of {name} can be ejected, because {most} of {replicas} is less than one");
            Problem::new(Code::Unmeasured, format!("services.{}.outliers.share_max", key(name)), message)
                .help("raise the limit (Istio's `maxEjectionPercent`), for example `share_max: \"50%\"`")
        })
    };
    scenario.services.iter().filter_map(warning).collect()
}
