//! Validates services: replicas, groups, workers, load balancing and the reachability of endpoint steps.

use models::scale::Autoscaler;

use super::{Check, REPLICAS_MAX};
use crate::schema::{Group, Service, Step, walk};
use crate::text::{Code, key};

impl Check<'_> {
    pub(super) fn service(&mut self, path: &str, service: &Service) {
        self.replicas(path, service);
        if service.sla.is_some_and(|sla| !sla.is_valid()) {
            self.invalid(&format!("{path}.sla"), "`uptime` must be above 0% and below 100%, and `outage` above 0s");
        }
        if service.workers == Some(0) {
            let path = format!("{path}.workers");
            let help = "write `workers: None` for no limit";
            self.advise(Code::InvalidValue, path, "`workers` must be at least 1", help);
        }
        if service.discipline == (models::service::Discipline::Sharing { cores: 0 }) {
            self.invalid(&format!("{path}.discipline"), "`cores` must be at least 1");
        }
        if let Some(order) = service.discipline.order() {
            self.model(&format!("{path}.discipline"), order.validate());
            if service.workers.is_none() {
                self.invalid(
                    &format!("{path}.discipline"),
                    "has no effect, because no request waits if `workers` is None",
                );
            }
        }
        if service.cores == Some(0) {
            self.invalid(&format!("{path}.cores"), "`cores` must be at least 1");
        } else if service.cores.is_some() && matches!(service.discipline, models::service::Discipline::Sharing { .. }) {
            self.invalid(&format!("{path}.cores"), "set either `cores` or `discipline: Sharing(cores: …)`, not both");
        }
        self.model(&format!("{path}.statuses"), service.statuses.validate());
        if let Some(health) = &service.health {
            self.model(&format!("{path}.health"), health.validate());
        }
        if let Some(outliers) = &service.outliers {
            let path = format!("{path}.outliers");
            self.model(&path, outliers.validate());
            if service.health.is_some() {
                self.invalid(&path, "`outliers` and `health` cannot both be set, because both eject backends");
            }
        }
        if let Some(proxy) = service.filled_proxy() {
            self.model(&format!("{path}.proxy"), proxy.validate());
        }
        self.routing(&format!("{path}.routing"), service);
        if let Some(shedding) = service.shedding {
            self.model(&format!("{path}.shedding"), shedding.validate());
        }
        self.share(&format!("{path}.error_rate"), service.error_rate);
        self.model(&format!("{path}.balancer"), service.balancer.validate());
        for region in service.balancer.regions() {
            self.region(&format!("{path}.balancer"), region);
        }
        if let Some(memory) = &service.memory {
            self.model(&format!("{path}.memory"), memory.validate());
            self.memory(&format!("{path}.memory.limit"), memory.limit);
        }
        for (index, region) in service.regions.iter().enumerate() {
            self.region(&format!("{path}.regions[{index}]"), region);
        }
        self.autoscaler(&format!("{path}.autoscaler"), service, &service.autoscaler);
        self.pods(path, service);
        self.stateful(path, service);
        if service.endpoints.is_empty() {
            self.invalid(path, "a service must have at least one endpoint");
        }
        for (name, steps) in &service.endpoints {
            // The path of the step that follows the most recent `Answer` or `Fail`. If a step has this path, it is
            // unreachable.
            let mut behind = String::new();
            let mut last = "";
            walk(&format!("{path}.endpoints.{}", key(name)), steps, &mut |path, step| {
                if path == behind {
                    self.invalid(path, format!("unreachable step: the preceding `{last}` ends the request"));
                }
                if matches!(step, Step::Answer(_) | Step::Fail(_)) {
                    behind = following(path);
                    last = if let Step::Fail(_) = step { "Fail" } else { "Answer" };
                }
                self.step(path, step);
            });
        }
    }

    fn replicas(&mut self, path: &str, service: &Service) {
        if service.replicas == Some(0) && !service.running.as_ref().is_some_and(Vec::is_empty) {
            self.zero_replicas(&format!("{path}.replicas"), &service.autoscaler);
        }
        if service.replicas.is_some() && !service.groups.is_empty() {
            self.invalid(
                &format!("{path}.replicas"),
                "`replicas` and `groups` cannot both be set; set `replicas` in each group",
            );
        }
        for (index, group) in service.groups.iter().enumerate() {
            self.group(&format!("{path}.groups[{index}]"), service, group);
        }
        if !service.groups.is_empty() && service.groups.iter().all(|group| group.weight == 0) {
            self.invalid(
                &format!("{path}.groups"),
                "at least one weight must be greater than 0, or no replica is ever selected",
            );
        }
        let replicas = service.replica_count();
        if replicas > REPLICAS_MAX {
            self.invalid(path, format!("too many replicas: the limit per service is {REPLICAS_MAX}, found {replicas}"));
        }
    }

    /// Checks that a service or group with zero replicas has an autoscaler that can scale from zero.
    fn zero_replicas(&mut self, path: &str, autoscaler: &Autoscaler) {
        if !autoscaler.wakes() {
            self.invalid(path, "`replicas` must be at least 1, unless an autoscaler can scale from zero");
        }
    }

    fn group(&mut self, path: &str, service: &Service, group: &Group) {
        if let Some(autoscaler) = &group.autoscaler {
            self.autoscaler(&format!("{path}.autoscaler"), service, autoscaler);
        }
        if group.replicas == 0 {
            self.zero_replicas(&format!("{path}.replicas"), group.autoscaler.as_ref().unwrap_or(&service.autoscaler));
        }
        if !(group.speed.is_finite() && group.speed > 0.0) {
            let message = format!("`speed` must be finite and greater than 0, found {}", group.speed);
            self.invalid(&format!("{path}.speed"), message);
        }
        if let Some(error_rate) = group.error_rate {
            self.share(&format!("{path}.error_rate"), error_rate);
        }
        if let Some(region) = &group.region {
            self.region(&format!("{path}.region"), region);
        }
    }
}

/// Returns the field path of the next step by incrementing the index at the end of `path`: `get[2]` becomes `get[3]`.
fn following(path: &str) -> String {
    let (list, number) = path.rsplit_once('[').expect("the path of a step ends in its index");
    let number: usize = number.trim_end_matches(']').parse().expect("the path of a step ends in its index");
    format!("{list}[{}]", number + 1)
}
