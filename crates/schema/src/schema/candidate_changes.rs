//! Collects the candidate changes that `gameday advise` evaluates.
//!
//! Each part of a scenario proposes its own changes. This module adds the full path, and names the service, call or
//! component that each one applies to.

mod connections;
mod late_and_missing_state;
mod limits;
mod pod_rules;
mod quorum_protection;
mod retries;

use models::rollout::Rollout;
use models::traffic::Clients;
use sim_core::strategy::CandidateChange;
use sim_core::{SimDuration, Time};

use super::stateful_set::stateful_rollouts;
use super::steps::{added_policy_changes, policy_changes};
use super::{LIMIT_DEFAULT, Monitoring, Scenario, Service, split_reference, walk};
use crate::text::key;

impl Scenario {
    /// Returns every candidate change, with its full path and an imperative description. The changed scenario is not
    /// validated.
    pub fn candidate_changes(&self) -> Vec<CandidateChange> {
        let mut all = Vec::new();
        // `offer` adds `changes` to the list. It prefixes their paths with `path`, and appends `scope` (such as "for
        // shop") to their descriptions. `scope` is empty if the descriptions already say what they apply to.
        let mut offer = |path: &str, scope: &str, changes: Vec<CandidateChange>| {
            all.extend(changes.into_iter().map(|change| {
                let about = format!("{} {scope}", change.about).trim_end().to_owned();
                CandidateChange { about, ..change.below(path) }
            }));
        };
        self.offer_service_changes(&mut offer);
        for (name, component) in &self.components {
            offer(&format!("components.{}", key(name)), &format!("for {name}"), component.levers());
        }
        for (name, workload) in &self.workloads {
            let to = workload.to.as_deref().map_or("", |to| split_reference(to).0);
            // Propose no timeout below the workload's latency threshold, since it would fail requests that could still
            // meet the SLO.
            let within = self.limit(name).unwrap_or(LIMIT_DEFAULT).max(LIMIT_DEFAULT);
            let mut changes = self.retain_applicable(policy_changes(&workload.policies, within), to);
            changes.extend(
                workload.clients.iter().flat_map(Clients::candidate_changes).map(|change| change.below("clients")),
            );
            offer(&format!("workloads.{}", key(name)), &format!("for {name}"), changes);
        }
        for (name, policies) in &self.bundles {
            for (at, policy) in policies.iter().enumerate() {
                offer(&format!("bundles.{}[{at}]", key(name)), &format!("in bundle {name}"), policy.levers());
            }
        }
        self.offer_cluster_changes(&mut offer);
        for (index, release) in self.releases.iter().enumerate() {
            let changes =
                release.version.migration.iter().flat_map(|migration| migration.change().candidate_changes()).collect();
            let migration_scope = format!("in {} {}", release.service, release.version.name);
            offer(&format!("releases[{index}].version.migration"), &migration_scope, changes);
            let is_stateful = self.services.get(&release.service).is_some_and(|service| service.stateful.is_some());
            let rollouts = release.rollout.iter().flat_map(|rollout| other_rollouts(rollout, is_stateful)).collect();
            let scope = format!("for {} {}", release.service, release.version.name);
            offer(&format!("releases[{index}].rollout"), &scope, rollouts);
        }
        for (index, action) in self.actions.iter().enumerate() {
            offer(&format!("actions[{index}]"), &format!("for {}", action.title()), action.candidate_changes());
        }
        offer(
            "monitoring",
            "in the trace collector",
            self.monitoring.iter().flat_map(Monitoring::candidate_changes).collect(),
        );
        all.extend(self.connection_changes());
        all.retain(|change| !self.outgrows_budget(change));
        all
    }

    fn offer_service_changes(&self, offer: &mut impl FnMut(&str, &str, Vec<CandidateChange>)) {
        let has_cluster = self.has_cluster();
        let peak_period = self.peak_period();
        for (name, service) in &self.services {
            let path = format!("services.{}", key(name));
            let below = |field: &str| format!("{path}.{field}");
            let at = format!("for {name}");
            offer(&path, "", self.retain_applicable(service.candidate_changes(name), name));
            offer(&below("autoscaler"), &at, service.autoscaler.levers());
            if let Some((limits, (from, until))) = service.autoscaler.limits().zip(peak_period) {
                offer(&below("autoscaler"), &at, vec![limits.schedule_for_peak(from, until)]);
            }
            let balancers = service.balancer.others().into_iter().map(CandidateChange::of_choice).collect();
            offer(&below("balancer"), &at, self.retain_applicable(balancers, name));
            if has_cluster {
                offer(&below("probes"), &at, probe_changes(service));
                offer(&below("pod"), &at, service.pod.candidate_changes());
            }
            if self.releases.iter().any(|release| release.service == *name) {
                offer(&below("rollout"), &at, other_rollouts(&service.filled_rollout(), service.stateful.is_some()));
            }
            offer(&path, "", self.stateful_changes(name, service));
            for (endpoint, steps) in &service.endpoints {
                walk(&below(&format!("endpoints.{}", key(endpoint))), steps, &mut |path, step| {
                    for (index, call) in step.calls().iter().enumerate() {
                        let to = split_reference(&call.to).0;
                        let scope = format!("on calls from {name} to {to}");
                        let changes = [
                            policy_changes(&call.policies, LIMIT_DEFAULT),
                            added_policy_changes(&call.policies, service.workers),
                        ]
                        .concat();
                        offer(&step.path_of_call(path, index), &scope, self.retain_applicable(changes, to));
                    }
                });
            }
        }
    }

    fn offer_cluster_changes(&self, offer: &mut impl FnMut(&str, &str, Vec<CandidateChange>)) {
        // Propose three zones. With only two, one zone holds at least half of the members of any quorum, so losing that
        // zone causes an outage.
        for (name, _) in self.regions.iter().filter(|(_, region)| region.zones < 3) {
            offer(
                &format!("regions.{}", key(name)),
                &format!("in {name}"),
                vec![CandidateChange::new("zones", 3, "use 3 availability zones")],
            );
        }
        for (name, pool) in &self.nodes {
            let changes = pool.scale.iter().flat_map(|scale| scale.candidate_changes()).collect();
            offer(&format!("nodes.{}.scale", key(name)), &format!("in pool {name}"), changes);
            offer(&format!("nodes.{}", key(name)), &format!("in pool {name}"), self.spare_node_changes(pool));
        }
        if !self.nodes.is_empty() {
            offer("cluster", "", self.cluster().candidate_changes());
        }
        offer("cluster", "", self.remediation_changes());
        if let Some(api) = self.api() {
            offer("cluster.api", "in the control plane", api.candidate_changes());
            offer(
                "cluster.api.dns",
                "in cluster DNS",
                api.dns.iter().flat_map(|dns| dns.candidate_changes()).collect(),
            );
        }
    }

    /// Filters `changes` for `service`. If it has a single replica and no autoscaler, drops the changes that only
    /// affect which replica is selected.
    fn retain_applicable(&self, changes: Vec<CandidateChange>, service: &str) -> Vec<CandidateChange> {
        let is_alone = self.services.get(service).is_some_and(|service| {
            !self.is_scaled(service) && service.all_groups().iter().map(|group| group.replicas).sum::<u32>() <= 1
        });
        changes.into_iter().filter(|change| !(change.is_choice && is_alone)).collect()
    }

    /// Returns the start and end of peak traffic, with the start moved one minute earlier. Traffic counts as peak while
    /// its rate is above the lowest 5% of its range, such as above 105 req/s for a range of 100 to 200 req/s. Returns
    /// `None` if there is no peak, or if it starts within the first minute.
    fn peak_period(&self) -> Option<(SimDuration, SimDuration)> {
        let step = self.step();
        let profiles = || self.workloads.values().filter_map(|workload| workload.rate.as_ref());
        let rate = |at: u64| profiles().map(|profile| profile.rate_at(Time::ZERO + step * at)).sum::<f64>();
        let rates: Vec<f64> = (0..self.duration.as_nanos() / step.as_nanos().max(1)).map(rate).collect();
        let min = rates.iter().copied().fold(f64::MAX, f64::min);
        let max = rates.iter().copied().fold(0.0, f64::max);
        let busy = |rate: &f64| *rate > min + (max - min) / 20.0;
        let first = rates.iter().position(busy)?;
        let last = rates.iter().rposition(busy)?;
        let from = (step * first as u64).saturating_sub(SimDuration::from_secs(60));
        (from > SimDuration::ZERO).then(|| (from, step * (last as u64 + 1)))
    }
}

/// Proposes changes to the probes of `service`. Fixes for a slow start come first, so that they win a tie.
fn probe_changes(service: &Service) -> Vec<CandidateChange> {
    let probes = &service.probes;
    let mut changes = service.probes.candidate_changes();
    if service.pod.startup.is_none() {
        return changes;
    }
    // Propose no change to a liveness probe without an endpoint. It cannot fail under load, and the startup probe
    // proposed below handles a slow start.
    if probes.liveness.as_ref().is_some_and(|probe| probe.endpoint.is_none()) {
        changes.retain(|change| change.path != "liveness");
    }
    let startup = match &probes.startup {
        Some(probe) => {
            let failures = probe.failure_threshold.saturating_mul(10);
            let about = format!("raise the startup probe's failure threshold to {failures}");
            Some(CandidateChange::new("startup.failure_threshold", failures, about))
        }
        None => probes.liveness.is_some().then(|| {
            CandidateChange::new("startup", "(period: \"1s\", failure_threshold: 600)", "add a startup probe")
        }),
    };
    startup.into_iter().chain(changes).collect()
}

/// Proposes alternative rollout strategies. A strategy that proposes no alternatives itself gets those of a rolling
/// update, because even one that checks the new version can miss a defect or stall. An A/B test is an experiment, so it
/// is not replaced.
fn other_rollouts(rollout: &Rollout, is_stateful: bool) -> Vec<CandidateChange> {
    match rollout.levers() {
        _ if is_stateful => stateful_rollouts(),
        own if own.is_empty() && !matches!(rollout, Rollout::AbTest(_)) => Rollout::default().levers(),
        own => own,
    }
}
