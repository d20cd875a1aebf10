//! Validates cluster settings, Raft groups, and the pod settings, probes and disruption budget of each service.

use models::amount::Amount;
use models::pod::budget::DisruptionBudget;
use models::pod::probe::{ProbeKind, ProbeSettings};
use models::raft::Settings as RaftSettings;
use sim_core::{Cores, SimDuration};

use super::Check;
use crate::schema::{Cluster, ControlPlane, Pod, RaftGroup, Service};
use crate::text::{Code, did_you_mean, key};

// The maximum number of deployments. It is generous, and meant only to catch mistakes in a scenario.
const DEPLOYMENTS_MAX: usize = 10_000;
/// The maximum size of a Raft group. Real groups are no larger, because each member slows down commits.
const MEMBERS_MAX: u32 = 9;
/// The maximum election timeout, as in etcd.
const ELECTION_MAX: SimDuration = SimDuration::from_secs(50);
/// The minimum heartbeat interval. Shorter intervals slow the simulation down and add no information.
const HEARTBEAT_MIN: SimDuration = SimDuration::from_millis(10);
/// The maximum number of repetitions of any periodic activity in a run.
const ROUNDS_MAX: u64 = 10_000_000;
/// The maximum number of delayed metric samples in transit from one pod to the autoscalers.
const READINGS_MAX: u64 = 10_000;

impl Check<'_> {
    pub(super) fn cluster(&mut self, cluster: &Cluster) {
        let duration = self.scenario.duration;
        match &cluster.control_plane {
            ControlPlane::Delay(delay) if *delay >= duration => {
                let message =
                    format!("the control plane delay must be shorter than the run ({duration}), found {delay}");
                self.invalid("cluster.control_plane", message);
            }
            ControlPlane::Raft(group) => {
                let RaftSettings { reads, trailing, .. } = RaftSettings::default();
                for (field, is_set, why) in [
                    ("reads", group.raft.reads != reads, "controllers read from caches, not through the log"),
                    ("trailing", group.raft.trailing != trailing, "its log is never compacted"),
                ] {
                    if is_set {
                        let at = format!("cluster.control_plane.raft.{field}");
                        self.invalid(&at, format!("`{field}` is not supported for the control plane: {why}"));
                    }
                }
                self.raft_group("cluster.control_plane", group);
            }
            ControlPlane::Instant | ControlPlane::Delay(_) => {}
        }
        if cluster.per_region {
            self.cluster_per_region(cluster);
        }
        if let Some(api) = &cluster.api {
            self.model("cluster.api", api.validate());
        }
        if let Some(provider) = &cluster.provider {
            self.model("cluster.provider", provider.validate());
        }
        self.distribution("cluster.endpoint_lag", &cluster.endpoint_lag);
        let metrics = cluster.metrics;
        if metrics.every == SimDuration::ZERO {
            self.invalid("cluster.metrics.every", "`every` must be greater than 0s");
        } else if metrics.every >= self.scenario.duration
            && self.scenario.services.values().any(|service| self.scenario.is_scaled(service))
        {
            let message = format!(
                "`every` must be shorter than the run ({}), or autoscalers receive no metrics",
                self.scenario.duration
            );
            self.invalid("cluster.metrics.every", message);
        } else {
            let is_within_limit = self.period("cluster.metrics.every", metrics.every);
            if is_within_limit && metrics.delay.as_nanos() / metrics.every.as_nanos() > READINGS_MAX {
                let message = format!(
                    "`delay` must be at most {READINGS_MAX} times `every` ({}), found {}",
                    metrics.every, metrics.delay
                );
                self.invalid("cluster.metrics.delay", message);
            }
        }
        self.model("cluster.crash_loop", cluster.crash_loop.validate());
        self.model("cluster.node_lifecycle", cluster.node_lifecycle.validate());
        self.period("cluster.node_lifecycle.monitor_period", cluster.node_lifecycle.monitor_period);
        self.model("cluster.scheduler", cluster.scheduler.validate());
        self.model("cluster.node_autoscaler", cluster.node_autoscaler.validate());
        self.period("cluster.node_autoscaler.scan_interval", cluster.node_autoscaler.scan_interval);
        self.at_most("services", "deployments", self.layout.pods.len(), DEPLOYMENTS_MAX);
    }

    fn cluster_per_region(&mut self, cluster: &Cluster) {
        let scenario = self.scenario;
        if scenario.regions.len() < 2 {
            return self.invalid("cluster.per_region", "`per_region` requires at least two `regions`");
        }
        if cluster.api.is_some() {
            self.invalid(
                "cluster.api",
                "`api` is not supported with `per_region`: API servers are modelled for one cluster",
            );
        }
        if scenario.raft_group().is_some_and(|group| !group.regions.is_empty()) {
            let message = "with `per_region`, each region has its own members, so remove `regions`";
            self.invalid("cluster.control_plane.regions", message);
        }
        for (name, service) in &scenario.services {
            if service.all_groups().iter().any(|group| service.regions_of(group).len() != 1) {
                let message =
                    format!("with `cluster.per_region`, the replicas of {name:?} must be assigned to clusters");
                let help =
                    "set `regions` to one region, or add a group per region: `groups: [(replicas: 3, region: …), …]`";
                self.advise(Code::InvalidValue, format!("services.{}", key(name)), message, help);
            }
        }
        for (name, _) in scenario.nodes.iter().filter(|(_, pool)| pool.regions.len() != 1) {
            let message = format!("with `cluster.per_region`, node pool {name:?} must be in one region");
            self.advise(Code::InvalidValue, format!("nodes.{}", key(name)), message, "add a pool for each region");
        }
    }

    /// Validates the members, regions and timing of a Raft group.
    pub(super) fn raft_group(&mut self, path: &str, group: &RaftGroup) {
        let at = format!("{path}.members");
        match group.members {
            0 => self.advise(Code::InvalidValue, at, "`members` must be at least 1", "3 members tolerate one failure"),
            members if members > MEMBERS_MAX => {
                let message = format!("`members` must be at most {MEMBERS_MAX}, found {members}");
                self.advise(
                    Code::InvalidValue,
                    at,
                    message,
                    "every commit waits for a majority, and 5 members already tolerate two failures",
                );
            }
            _ => {}
        }
        for (index, region) in group.regions.iter().enumerate() {
            let at = format!("{path}.regions[{index}]");
            self.region(&at, region);
            if group.regions[..index].contains(region) {
                self.push(Code::Duplicate, &at, format!("region {region:?} is listed twice"));
            }
        }
        let at = format!("{path}.sync");
        match group.sync.recordings().is_empty() {
            true => self.distribution(&at, &group.sync),
            false => self.invalid(
                &at,
                "`sync` cannot use an `Empirical` distribution; use a duration or a parametric distribution",
            ),
        }
        let (at, (_, longest)) = (format!("{path}.raft"), group.raft.election_timeout);
        self.model(&at, group.raft.validate());
        if group.raft.chunk != RaftSettings::default().chunk {
            self.invalid(
                &format!("{at}.chunk"),
                "`chunk` is not supported here; the `snapshots` of a Store set their size and speed",
            );
        }
        if longest > ELECTION_MAX {
            let message = format!("`election_timeout` must be at most {ELECTION_MAX}, as in etcd, found {longest}");
            self.invalid(&format!("{at}.election_timeout"), message);
        }
        if SimDuration::ZERO < group.raft.heartbeat && group.raft.heartbeat < HEARTBEAT_MIN {
            let message = format!("`heartbeat` must be at least {HEARTBEAT_MIN}, found {}", group.raft.heartbeat);
            self.invalid(&format!("{at}.heartbeat"), message);
        }
    }

    /// Checks that a periodic cluster activity does not repeat too often, and returns whether it passes. A zero period
    /// is reported elsewhere.
    pub(super) fn period(&mut self, path: &str, period: SimDuration) -> bool {
        // Accept any period if no cluster is simulated, because the periodic activity then never runs.
        period == SimDuration::ZERO || !self.scenario.has_cluster() || self.rounds(path, period)
    }

    /// Limits the repetitions of a probe, unless it sleeps in a long run and has a period that Kubernetes accepts.
    pub(super) fn probe_period(&mut self, path: &str, settings: &ProbeSettings) {
        if settings.endpoint.is_some() || settings.period < SimDuration::from_secs(1) {
            self.period(&format!("{path}.period"), settings.period);
        }
    }

    /// Checks that `period` repeats at most [`ROUNDS_MAX`] times in the run, and returns whether it passes.
    pub(super) fn rounds(&mut self, path: &str, period: SimDuration) -> bool {
        let rounds = self.scenario.duration.as_nanos() / period.as_nanos().max(1);
        let is_within_limit = rounds <= ROUNDS_MAX;
        if !is_within_limit {
            self.invalid(
                path,
                format!("a period of {period} repeats {rounds} times in this run; the limit is {ROUNDS_MAX}"),
            );
        }
        is_within_limit
    }

    /// Validates a service's pod settings, placement, probes and disruption budget.
    pub(super) fn pods(&mut self, path: &str, service: &Service) {
        self.pod(&format!("{path}.pod"), service);
        self.placement(path, service);
        for (field, kind, settings) in service.probes() {
            if let Some(settings) = settings {
                self.probe(&format!("{path}.probes.{field}"), service, kind, settings);
            }
        }
        let kinds = service.probes().map(|(name, ..)| name);
        for (index, name) in service.exec_probes.iter().enumerate() {
            if !kinds.contains(&name.as_str()) {
                self.unknown(&format!("{path}.exec_probes[{index}]"), "probe", name, kinds.into_iter());
            }
        }
        if service.evict_unready && service.budget.is_none() {
            self.invalid(&format!("{path}.evict_unready"), "`evict_unready` requires a `budget`");
        }
        if let Some(DisruptionBudget::MinAvailable(amount) | DisruptionBudget::MaxUnavailable(amount)) = service.budget
            && matches!(amount, Amount::Percent(101..))
        {
            self.invalid(&format!("{path}.budget"), format!("must be at most 100%, found {amount}"));
        }
    }

    fn pod(&mut self, path: &str, service: &Service) {
        let Pod { cpu, cpu_limit, memory, pull, startup, needs, waits, .. } = &service.pod;
        self.machine(path, cpu.unwrap_or_default(), memory.unwrap_or_default());
        if let Some(warm_up) = &service.pod.warm_up {
            self.model(&format!("{path}.warm_up"), warm_up.validate());
        }
        if let Some(limit) = *cpu_limit {
            let at = format!("{path}.cpu_limit");
            if limit == Cores::default() {
                self.invalid(&at, "`cpu_limit` must be greater than 0; omit it for no limit");
            }
            if let Some(cpu) = cpu.filter(|cpu| Cores::default() < limit && limit < *cpu) {
                self.invalid(
                    &format!("{path}.cpu"),
                    format!("the CPU request must be at most `cpu_limit` ({limit}), found {cpu}"),
                );
            }
        }
        if let (Some(memory), Some(limits)) = (*memory, service.memory)
            && memory > limits.limit
        {
            let message = format!(
                "the memory request must be at most the service's `memory.limit` ({}), found {memory}",
                limits.limit
            );
            self.invalid(&format!("{path}.memory"), message);
        }
        for (index, name) in needs.iter().enumerate() {
            self.named(&format!("{path}.needs[{index}]"), "service", name, &self.scenario.services);
        }
        if *waits && needs.is_empty() {
            self.invalid(&format!("{path}.waits"), "`waits` requires at least one service in `needs`");
        }
        for (name, distribution) in [("pull", pull), ("startup", startup)] {
            if let Some(distribution) = distribution {
                self.distribution(&format!("{path}.{name}"), distribution);
            }
        }
    }

    fn probe(&mut self, path: &str, service: &Service, kind: ProbeKind, settings: &ProbeSettings) {
        self.model(path, settings.validate(kind));
        self.probe_period(path, settings);
        match &settings.endpoint {
            Some(endpoint) => {
                self.named(&format!("{path}.endpoint"), "probe endpoint", endpoint, &service.endpoints);
            }
            None if kind == ProbeKind::Deep => {
                let message = "a deep probe requires an `endpoint` that calls the service's dependencies";
                let help = did_you_mean("", service.endpoints.keys().map(String::as_str));
                self.advise(Code::MissingField, path, message, help);
            }
            _ => {}
        }
    }
}
