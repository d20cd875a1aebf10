//! Adds up the replicas, CPU, memory and cost that a version uses.

use gameday_studies::trials::results::Trial;
use gameday_studies::trials::rounded;

use super::results::Resources;
use super::shared_conditions::Candidate;

impl Resources {
    /// The resources of the services of `version` that are counted, each in the first of `trials` that has it. A CPU request
    /// counts only if the file sets a request or a limit.
    pub(super) fn of(version: &Candidate, trials: &[&Trial], is_counted: &dyn Fn(&str) -> bool) -> Resources {
        let Some(scenario) = version.scenario() else { return Resources::default() };
        let metric = |kind, subject, name| trials.iter().find_map(|trial| trial.metric(kind, subject, name));
        let mut total = Resources::default();
        let written = version.tree();
        for (name, service) in scenario.services.iter().filter(|(name, _)| is_counted(name)) {
            let measured = metric("service", name, "replicas.mean").filter(|_| scenario.is_scaled(service));
            let replicas = measured.unwrap_or(service.replica_count().into());
            let pod = &service.pod;
            total.replicas += replicas;
            let has_request = pod.cpu_limit.is_some() || written.at(&["services", name, "pod", "cpu"]).is_some();
            let cores = pod.effective_cpu().filter(|_| has_request).map_or(0.0, |cores| cores.as_milli() as f64 / 1e3);
            total.cores += replicas * cores;
            total.memory_bytes += replicas * pod.memory.map_or(0.0, |size| size.count() as f64);
        }
        let hours =
            metric("cluster", "", "node_hours").zip(metric("cluster", "", "nodes")).map(|(all, nodes)| all / nodes);
        let cost = metric("cluster", "", "cost").filter(|cost| *cost > 0.0).zip(hours);
        Resources { dollars_per_hour: cost.map(|(cost, hours)| rounded(cost / hours)), ..total }
            .plus(&Resources::default())
    }

    /// The rounded totals with those of `other`, which runs on the same nodes and so adds no cost.
    pub(super) fn plus(&self, other: &Resources) -> Resources {
        Resources {
            replicas: rounded(self.replicas + other.replicas),
            cores: rounded(self.cores + other.cores),
            memory_bytes: (self.memory_bytes + other.memory_bytes).round(),
            dollars_per_hour: self.dollars_per_hour,
        }
    }
}
