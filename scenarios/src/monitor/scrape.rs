//! Builds the samples of one scrape, with conventional Prometheus metric names.
//!
//! A target that does not respond has no samples, and its series end. As with real counters, a series appears only
//! after its first event. Deployment counters start at zero, so that the first rollback shows as an increase.

use std::collections::BTreeMap;

use language::schema::BOUNDS_MILLIS;
use models::cluster::ContainerStatus;
use models::outcome::Outcome;
use models::rollout::Reason;
use monitoring::series::{SeriesId, Store};
use sim_core::results::DEPLOYMENT_BOUNDS_S;

use super::{Deployed, Service};
use crate::count::Counts;

/// What a scrape has found.
pub(super) struct Scrape<'a> {
    pub(super) store: &'a mut Store,
    pub(super) found: Vec<(SeriesId, f64)>,
}

impl Scrape<'_> {
    pub(super) fn sample(&mut self, metric: &str, labels: &[(&str, &str)], value: f64) {
        self.found.push((self.store.series(metric, labels), value));
    }

    /// Calls to an endpoint, by how they ended; `own` says whose.
    pub(super) fn requests(&mut self, own: &[(&str, &str)], counts: &Counts) {
        let mut by_code = BTreeMap::new();
        for outcome in Outcome::ALL {
            *by_code.entry(code(outcome)).or_insert(0) += counts.ended[outcome as usize];
        }
        for (code, count) in by_code.into_iter().filter(|(_, count)| *count > 0) {
            let labels = [own, &[("code", code), ("status", code)]].concat();
            self.sample("http_requests_total", &labels, count as f64);
        }
        let answers: u64 = counts.buckets.iter().sum();
        if answers == 0 {
            return;
        }
        let mut within = 0;
        // As version 3 writes them: "1.0".
        let bounds =
            BOUNDS_MILLIS.iter().map(|millis| format!("{:?}", *millis as f64 / 1e3)).chain(["+Inf".to_owned()]);
        for (bound, count) in bounds.zip(counts.buckets) {
            within += count;
            let labels = [own, &[("le", &*bound)]].concat();
            self.sample("http_request_duration_seconds_bucket", &labels, within as f64);
        }
        self.sample("http_request_duration_seconds_sum", own, counts.sum_nanos as f64 / 1e9);
        self.sample("http_request_duration_seconds_count", own, answers as f64);
    }

    /// The restarts of a container and, unless it is the main container, its CPU usage.
    pub(super) fn container(&mut self, service: &Service, pod: &str, status: &ContainerStatus<'_>) {
        let own = [("container", status.name.unwrap_or(&service.container)), ("namespace", "default")];
        let restarts = match status.is_init {
            true => "kube_pod_init_container_status_restarts_total",
            false => "kube_pod_container_status_restarts_total",
        };
        self.sample(restarts, &[&own[..], &[("pod", pod)]].concat(), status.restarts.into());
        let Some(usage) = status.cpu else { return };
        let labels = [&own[..], &[("job", &*service.name), ("instance", pod)]].concat();
        self.sample("container_cpu_usage_seconds_total", &labels, usage.used);
        if usage.periods > 0 {
            self.sample("container_cpu_cfs_periods_total", &labels, usage.periods as f64);
            self.sample("container_cpu_cfs_throttled_periods_total", &labels, usage.throttled_periods as f64);
        }
    }

    /// How many pods there are and shall be.
    pub(super) fn deployment(&mut self, service: &Service) {
        let labels = [("deployment", &*service.name), ("namespace", "default")];
        let [wanted, there, ready] = [0, 1, 2].map(|which| service.sum(which));
        for (metric, value) in [
            ("kube_deployment_spec_replicas", wanted),
            ("kube_deployment_status_replicas", there),
            ("kube_deployment_status_replicas_available", ready),
            ("kube_deployment_status_replicas_unavailable", wanted.saturating_sub(ready)),
        ] {
            self.sample(metric, &labels, value as f64);
        }
    }

    /// Releases of a service that are over: how many came through, how long they took, and why others went back.
    pub(super) fn releases(&mut self, service: &str, ended: &[&Deployed]) {
        let own = [("service", service)];
        for bound in DEPLOYMENT_BOUNDS_S.into_iter().chain([f64::INFINITY]) {
            let le = if bound.is_finite() { format!("{bound:?}") } else { "+Inf".to_owned() };
            let within = ended.iter().filter(|deployed| deployed.took_s <= bound).count();
            self.sample("deployment_duration_seconds_bucket", &[own[0], ("le", &le)], within as f64);
        }
        let sum = ended.iter().fold(0.0, |sum, deployed| sum + deployed.took_s);
        self.sample("deployment_duration_seconds_sum", &own, sum);
        self.sample("deployment_duration_seconds_count", &own, ended.len() as f64);
        let good = ended.iter().filter(|deployed| deployed.back.is_none()).count();
        self.sample("deployment_success_total", &own, good as f64);
        for reason in Reason::ALL {
            let back = ended.iter().filter(|deployed| deployed.back == Some(reason)).count();
            self.sample("rollback_total", &[own[0], ("reason", reason.label())], back as f64);
        }
    }
}

/// The status that a proxy such as Envoy gives to how a call ended.
pub(crate) fn code(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok | Outcome::Degraded | Outcome::Wrong => "200",
        Outcome::Invalid => "400",
        Outcome::Throttled => "429",
        // Its caller has hung up.
        Outcome::Cancelled => "499",
        Outcome::Error | Outcome::Dependency => "500",
        Outcome::QueueFull | Outcome::Shed | Outcome::Refused | Outcome::Reset => "503",
        Outcome::NoBackend | Outcome::CircuitOpen => "503",
        Outcome::Timeout | Outcome::DeadlineExceeded | Outcome::Lost => "504",
    }
}
